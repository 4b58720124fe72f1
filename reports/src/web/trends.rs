//! Figures over commits, with the commits that changed them for good.

use std::collections::BTreeMap;

use axum::extract::{Query, State};
use axum::response::Response;
use maud::{Markup, html};

use super::chart::{Chart, Line};
use super::frame::{self, encoded, parameter};
use super::{Parameters, Shared, blocking};
use crate::index::{Sample, Setting};
use crate::measure;
use crate::plot::axis::extent;
use crate::trend::{self, Change};
use crate::wording;

/// A figure with its own chart.
struct Figure {
    name: &'static str,
    of: fn(&Sample) -> Option<f64>,
    /// Formats a value with its unit.
    unit: fn(f64) -> String,
    more_is_worse: bool,
}

impl Figure {
    /// A time in milliseconds, for which less is better.
    const fn time(name: &'static str, of: fn(&Sample) -> Option<f64>) -> Figure {
        Figure { name, of, unit: wording::duration, more_is_worse: true }
    }
}

const FIGURES: [Figure; 4] = [
    Figure::time("Median recovery time", |run| run.recovery_time_p50_ms),
    Figure::time("Longest recovery time", |run| run.recovery_time_max_ms),
    Figure { name: "Throughput", of: |run| run.throughput, unit: per_second, more_is_worse: false },
    Figure::time("Latency p99", |run| run.latency_p99_ms),
];

/// For runs that have no recovery times. An outage is another measure, so it never shares a chart with them.
const OUTAGES: [Figure; 2] = [
    Figure::time("Median outage", |run| run.recovery_p50_ms),
    Figure::time("Longest outage", |run| run.recovery_max_ms),
];

fn per_second(value: f64) -> String {
    format!("{} ok/s", wording::rate(Some(value)))
}

/// The runs of one commit. Runs without a commit are grouped by day.
struct Point<'a> {
    commit: &'a str,
    is_commit: bool,
    runs: Vec<&'a Sample>,
}

pub(super) async fn page(State(server): Shared, Query(query): Parameters) -> Response {
    blocking(move || {
        let (settings, chosen, samples, overloaded) = server.ask(|index| {
            let settings = index.settings()?;
            let chosen = chosen(&settings, &query);
            let samples = chosen.as_ref().map(|setting| index.samples(setting)).transpose()?;
            let overloaded = chosen.as_ref().map(|setting| index.overloaded(setting)).transpose()?;
            Ok((settings, chosen, samples.unwrap_or_default(), overloaded.unwrap_or(0)))
        })?;
        let points = points(&samples);
        let content = html! {
            h1.plain { "Trends" }
            (choice(&settings, chosen.as_ref()))
            @match &chosen {
                None => p.lead { "There are no runs to compare. A trend needs runs with the verdict valid or unknown, without crash images, on a machine that was not overloaded." },
                Some(_) => {
                    p.note {
                        (wording::counted(samples.len() as u64, "run")) " of " (period(&points))
                        ". Each point is the median of its runs, and the bar behind it their range."
                        @if overloaded > 0 { " Left out because of crash images or an overloaded machine: " (wording::counted(overloaded, "run")) "." }
                    }
                    @for figure in &FIGURES { (section(figure, &points)) }
                    @if samples.iter().any(|run| run.recovery_time_count.is_none()) {
                        @for figure in &OUTAGES { (section(figure, &points)) }
                    }
                    (method())
                },
            }
        };
        Ok(frame::page("Trends", "/trends", &content))
    })
    .await
}

/// The setting of the query. Without one, the most frequent setting.
fn chosen(settings: &[Setting], query: &[(String, String)]) -> Option<Setting> {
    let matches = |setting: &&Setting| {
        let of = |name: &str, value: &str| {
            query.iter().rev().find(|(key, _)| key == name).is_none_or(|(_, wanted)| wanted == value)
        };
        of("system", &setting.system)
            && of("workload", &setting.workload)
            && of("faults", &setting.faults)
            && of("recipe", &setting.recipe)
            && parameter(query, "nodes").is_none_or(|nodes| nodes == setting.nodes.to_string())
    };
    settings.iter().find(matches).cloned()
}

fn choice(settings: &[Setting], chosen: Option<&Setting>) -> Markup {
    let others = settings.len() - usize::from(chosen.is_some());
    html! {
        @if let Some(setting) = chosen { p.lead { (title(setting)) } p.note { code { (setting.recipe) } } }
        @if others > 0 {
            details open[chosen.is_none()] {
                summary { "Other settings (" (others) ")" }
                ul.choice {
                    @for setting in settings {
                        li { a href=(url(setting)) aria-current=[(chosen == Some(setting)).then_some("true")] {
                            (title(setting)) small { (wording::counted(setting.runs, "run")) " of " (setting.recipe) }
                        } }
                    }
                }
            }
        }
    }
}

fn title(setting: &Setting) -> String {
    let faults = frame::spaced(Some(&setting.faults));
    let nodes = wording::counted(setting.nodes.cast_unsigned(), "node");
    format!("{} · {} · {nodes} · faults: {faults}", setting.system, setting.workload)
}

fn url(setting: &Setting) -> String {
    let Setting { system, workload, faults, nodes, recipe, .. } = setting;
    let [system, workload, faults, recipe] = [system, workload, faults, recipe].map(|text| encoded(text));
    format!("/trends?system={system}&workload={workload}&faults={faults}&nodes={nodes}&recipe={recipe}")
}

/// The commits in the order of their first runs.
fn points(samples: &[Sample]) -> Vec<Point<'_>> {
    let mut indexes = BTreeMap::<&str, usize>::new();
    let mut points: Vec<Point<'_>> = Vec::new();
    for sample in samples {
        let index = *indexes.entry(&sample.commit).or_insert(points.len());
        if index == points.len() {
            points.push(Point { commit: &sample.commit, is_commit: sample.is_commit, runs: Vec::new() });
        }
        points[index].runs.push(sample);
    }
    points
}

/// `3 commits`, `1 day`.
fn period(points: &[Point<'_>]) -> String {
    let commits = points.iter().filter(|point| point.is_commit).count() as u64;
    let parts = [(commits, "commit"), (points.len() as u64 - commits, "day")]
        .into_iter()
        .filter(|(count, _)| *count > 0);
    Vec::from_iter(parts.map(|(count, unit)| wording::counted(count, unit))).join(" and ")
}

fn section(figure: &Figure, points: &[Point<'_>]) -> Markup {
    let values: Vec<Vec<f64>> =
        points.iter().map(|point| point.runs.iter().filter_map(|run| (figure.of)(run)).collect()).collect();
    let changes = trend::changes(&values);
    let labels: Vec<String> = points.iter().map(|point| frame::short(point.commit).to_owned()).collect();
    let medians = values.iter().map(|values| measure::median(values)).collect();
    let ranges: Vec<_> = values.iter().map(|values| extent(values.iter().copied())).collect();
    let marks: Vec<(usize, bool)> =
        changes.iter().map(|change| (change.at, is_worse(figure, change))).collect();
    let chart = Chart {
        caption: figure.name,
        labels: &labels,
        lines: &[Line { name: figure.name, class: "a", values: medians }],
        ranges: &ranges,
        marks: &marks,
        bands: &[],
        unit: figure.unit,
    };
    html! {
        section.trend {
            h2 { (figure.name) }
            @if values.iter().all(Vec::is_empty) {
                p.note { "No run has this figure." }
            } @else {
                (chart.svg())
                @if changes.is_empty() { p.note { "No significant change." } }
                @else { ul.changes { @for change in &changes { (sentence(figure, change, points)) } } }
            }
        }
    }
}

fn is_worse(figure: &Figure, change: &Change) -> bool {
    (change.ratio() > 1.0) == figure.more_is_worse
}

fn sentence(figure: &Figure, change: &Change, points: &[Point<'_>]) -> Markup {
    let worse = is_worse(figure, change);
    let percent = (change.ratio() - 1.0) * 100.0;
    let commit = |index: usize| {
        let commit = points[index].commit;
        html! { code title=(commit) { (frame::short(commit)) } }
    };
    html! {
        li {
            span class=(if worse { "verdict invalid" } else { "verdict valid" }) { (if worse { "Worse" } else { "Better" }) }
            " since " (commit(change.at)) ": " (format!("{percent:+.0} %")) ", from " ((figure.unit)(change.before)) " to "
            ((figure.unit)(change.after)) ". The last commit before the change is " (commit(change.at.saturating_sub(1))) ". "
            span.quiet { "Equal commits differ this much only once in " (once_in(change.chance)) " tests. The change became significant with " (commit(change.found)) "." }
        }
    }
}

fn once_in(chance: f64) -> String {
    match 1.0 / chance {
        many if many < 1e9 => wording::grouped(many.round() as u64),
        _ => "a billion".to_owned(),
    }
}

fn method() -> Markup {
    html! {
        p.note {
            "How it works: a rank test compares the last 3, 5 or 8 points with those before them. A change is reported if equal commits would differ this much at most once in "
            (once_in(trend::ALPHA)) " tests, and if it is at least " (format!("{:.0}", trend::EFFECT_MIN * 100.0)) " %. "
            "In " (trend::NIGHTS) " points of equal commits, this gives at most " (trend::FALSE_ALARMS) " false alarms on average for each figure. "
            "A change of the machine looks like a change of the system. docs/stored-runs.md says how many runs are needed to find a slower recovery."
        }
    }
}
