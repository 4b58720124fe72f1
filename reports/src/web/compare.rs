//! Compares two runs, with the ratio of every figure. Single runs also differ randomly.

use std::collections::BTreeSet;

use axum::extract::{Query, State};
use axum::http::StatusCode;
use axum::response::Response;
use maud::{Markup, html};

use super::frame::{self, parameter};
use super::run_page::missing;
use super::{Parameters, Server, Shared, blocking};
use crate::index::recipe;
use crate::page::Column::{Number, Text};
use crate::page::table;
use crate::recovery_time::{RecoveryTimes, Summary, supports};
use crate::results::Results;
use crate::store::RunFolder;
use crate::wording;

/// Larger relative differences are highlighted.
const LARGE: f64 = 0.10;

pub(super) async fn page(State(server): Shared, Query(query): Parameters) -> Response {
    blocking(move || {
        let Some(paths) = paths(&query) else {
            return Ok(frame::failure(StatusCode::BAD_REQUEST, "Select two runs in the list of runs to compare them."));
        };
        let mut both = Vec::new();
        for path in paths {
            match read(&server, &path) {
                Ok(results) => both.push((path, results)),
                Err(response) => return Ok(*response),
            }
        }
        // The list has the newer run first, and a change is read from old to new.
        if parameter(&query, "a").is_none() && both[0].1.started_at > both[1].1.started_at {
            both.reverse();
        }
        let (a, b) = (&both[0], &both[1]);
        let content = html! {
            h1.plain { "Comparison of two runs" }
            @for doubt in doubts(&a.1, &b.1) { p.warning role="note" { (doubt) } }
            (facts(a, b))
            (figures(&a.1, &b.1))
            p.note { "The ratio is the second run divided by the first. Equal runs also differ randomly; the page “Trends” shows which changes are significant." }
        };
        Ok(frame::page("Comparison", "", &content))
    })
    .await
}

/// The two runs selected in the list, or the parameters `a` and `b`.
fn paths(query: &[(String, String)]) -> Option<[String; 2]> {
    let selected: Vec<&String> =
        query.iter().filter(|(name, _)| name == "run").map(|(_, path)| path).collect();
    match selected[..] {
        [a, b] => Some([a.clone(), b.clone()]),
        _ => Some([parameter(query, "a")?.to_owned(), parameter(query, "b")?.to_owned()]),
    }
}

fn read(server: &Server, path: &str) -> Result<Results, Box<Response>> {
    let folder = path.split_once('/').and_then(|(name, run)| server.folder(name, run));
    let folder = folder.filter(|folder| server.access.allows_pages(folder));
    let folder = folder.ok_or_else(|| Box::new(missing(path)))?;
    let results = RunFolder::open(folder).and_then(|folder| folder.results());
    results.map_err(|error| {
        let why = format!(
            "{path} cannot be compared: {}",
            error.to_string().replace(&*server.store.to_string_lossy(), "…")
        );
        Box::new(frame::failure(StatusCode::CONFLICT, &why))
    })
}

/// Why a difference may not be one of the system.
fn doubts(a: &Results, b: &Results) -> Vec<String> {
    let disturbed =
        [("first", a), ("second", b)].into_iter().filter(|(_, run)| run.is_overloaded() || run.has_images());
    let disturbed = disturbed.map(|(which, _)| {
        format!("An overloaded machine or crash images have disturbed the {which} run, so its times may be too long.")
    });
    let differ =
        "The runs have different flags, so their figures can differ without any change of the system.";
    disturbed.chain((recipe(&a.command) != recipe(&b.command)).then(|| differ.into())).collect()
}

fn facts((a_path, a): &(String, Results), (b_path, b): &(String, Results)) -> Markup {
    let label =
        |results: &Results, name: &str| results.labels.get(name).cloned().unwrap_or_else(|| "–".to_owned());
    let kinds = |results: &Results| results.faults.keys().cloned().collect::<Vec<_>>().join(", ");
    let rows = [
        ("system", a.system.clone(), b.system.clone()),
        ("workload", a.workload.clone(), b.workload.clone()),
        ("faults", kinds(a), kinds(b)),
        ("nodes", a.nodes.to_string(), b.nodes.to_string()),
        ("network", a.network.clone(), b.network.clone()),
        ("seed", a.seed.to_string(), b.seed.to_string()),
        ("commit", label(a, "commit"), label(b, "commit")),
        ("started", frame::date(Some(&a.started_at)), frame::date(Some(&b.started_at))),
        ("time limit", format!("{} s", a.time_limit_s), format!("{} s", b.time_limit_s)),
        ("flags", recipe(&a.command), recipe(&b.command)),
    ];
    let rows = html! {
        tr { td { "run" } @for path in [a_path, b_path] { td { a href=(frame::run_url(path)) { (path) } } } td {} }
        tr { td { "verdict" } @for results in [a, b] { td { (frame::verdict(&results.verdict.to_string())) } } td {} }
        @for (name, of_a, of_b) in &rows {
            tr { td { (name) } td { (of_a) } td { (of_b) } td.quiet { @if of_a != of_b { "different" } } }
        }
    };
    let columns = [Text("fact"), Text("first run"), Text("second run"), Text("difference")];
    html! { div.compare { (table("The two runs", &columns, &rows)) } }
}

fn figures(a: &Results, b: &Results) -> Markup {
    let both = |of: &dyn Fn(&Results) -> Option<f64>| [of(a), of(b)];
    let mut durations = Vec::new();
    let operations: BTreeSet<&String> = a.latency.keys().chain(b.latency.keys()).collect();
    for f in operations {
        for (place, (name, part)) in [("p50", 0.5), ("p99", 0.99), ("p99.9", 0.999)].into_iter().enumerate() {
            let values = both(&|run| {
                let latency = run
                    .latency
                    .get(f)
                    .filter(|_| run.operations.get(f).is_some_and(|count| supports(count.ok, part)))?;
                Some([latency.p50_ms, latency.p99_ms, latency.p999_ms][place])
            });
            durations.extend((values != [None; 2]).then(|| (format!("latency {name}, {f}"), values)));
        }
    }
    let columns = [Text("figure"), Number("first run"), Number("second run"), Number("ratio")];
    let per_second = |value| format!("{} ok/s", wording::rate(Some(value)));
    let rows = html! {
        (recovery_rows(a, b))
        (row("throughput", both(&|run| Some(run.throughput)), false, per_second))
        @for (name, values) in durations { (row(&name, values, true, wording::duration)) }
    };
    html! { h2 { "Figures" } div.compare { (table("Figures", &columns, &rows)) } }
}

/// If one run has only outages, those of both are compared.
fn recovery_rows(a: &Results, b: &Results) -> Markup {
    let both = match [a, b].map(RecoveryTimes::of) {
        [Some(a), Some(b)] => [a, b],
        _ => [a, b].map(RecoveryTimes::outages),
    };
    let (name, by_cause) = (both[0].name(), both.each_ref().map(RecoveryTimes::by_cause));
    let mut summaries = vec![(name.to_owned(), both.each_ref().map(|times| times.summary))];
    for cause in by_cause.iter().flat_map(|causes| causes.keys()).collect::<BTreeSet<_>>() {
        let faults = by_cause.each_ref().map(|causes| causes.get(cause).map_or(&[][..], Vec::as_slice));
        summaries.push((format!("{name} after {cause}"), faults.map(Summary::of_faults)));
    }
    html! {
        @for (name, [a, b]) in summaries {
            @for ((figure, of_a), (_, of_b)) in a.named().into_iter().zip(b.named()) {
                @if of_a.or(of_b).is_some() {
                    @let name = format!("{name}, {figure} of {} and of {}", a.count, b.count);
                    (written_row(&name, [of_a, of_b], true, [a.text(of_a), b.text(of_b)]))
                }
            }
        }
    }
}

/// One figure of both runs. `unit` formats a value with its unit.
fn row(name: &str, [a, b]: [Option<f64>; 2], more_is_worse: bool, unit: fn(f64) -> String) -> Markup {
    let written = |value: Option<f64>| value.map_or_else(|| "–".to_owned(), unit);
    written_row(name, [a, b], more_is_worse, [a, b].map(written))
}

fn written_row(name: &str, [a, b]: [Option<f64>; 2], more_is_worse: bool, texts: [String; 2]) -> Markup {
    let ratio = a.zip(b).filter(|(a, _)| *a > 0.0).map(|(a, b)| b / a);
    let class = match ratio {
        Some(ratio) if (ratio - 1.0).abs() < LARGE => "number",
        Some(ratio) if (ratio > 1.0) == more_is_worse => "number verdict invalid",
        Some(_) => "number verdict valid",
        None => "number",
    };
    html! {
        tr {
            td { (name) } @for text in texts { td.number { (text) } }
            td class=(class) { (ratio.map_or_else(|| "–".to_owned(), |ratio| format!("{ratio:.2}×"))) }
        }
    }
}
