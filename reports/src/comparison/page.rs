//! A comparison for people: for the terminal, as a page, as Markdown for a pull request, and as JUnit.

use maud::html;
use rafture_checker::sorting::SharedSort;

use super::shares::percent;
use super::times::{Measure, change};
use super::{Answer, Build, Comparison, Role, Sighting};
use crate::figures::Row;
use crate::junit::{self, Case};
use crate::measure::quantile;
use crate::page::{self, SCRIPT, STYLE, markdown, prose};
use crate::plot::{Chart, Line, LineStyle, draw_charts};
use crate::text_drawing::plain;
use crate::wording::{capitalized, counted, duration, ended, shortened_prose};

const PLOT_TITLE: &str = "Distributions of both builds. A line further to the right is slower";
const FOR_FAILURE: &str =
    "If the new build fails as often as the old one, the chance of the answer \"fixed\" is at most 1 %.";
const FOR_TIMES: &str = "If both builds behave the same, the chance of the answer \"worse\" or \"better\" is at most 1 %. The times are typical ones, without the slowest and the quickest quarter of each run.";
const FOR_CALM_SHARES: &str = "The shares leave out the operations that a fault may have hit, because a correct build may have to refuse those.";
/// The report of the example has the whole sentence of a violation.
const SENTENCE_MAX: usize = 300;

impl Comparison {
    /// The answer is the last line.
    pub fn terminal(&self) -> String {
        let mut text = String::new();
        for table in self.tables() {
            crate::terminal::push_table(&mut text, &table, false);
            text.push('\n');
        }
        for one in &self.violations {
            text += &format!("  {}\n    {}/{}\n\n", plain(&one.line()), plain(&self.folder), one.example);
        }
        text.extend(self.notes().map(|note| format!("  {}\n", plain(&note))));
        text + "\n" + &plain(&self.sentence) + "\n"
    }

    /// The names and the contents of its files.
    pub fn files(&self) -> Vec<(&'static str, String)> {
        let json = serde_json::to_string_pretty(self).expect("plain data") + "\n";
        let files = [
            ("comparison.json", json),
            ("summary.md", self.markdown()),
            ("junit.xml", self.junit()),
            ("comparison.html", self.html()),
        ];
        self.plot().map(|svg| ("distributions.svg", svg)).into_iter().chain(files).collect()
    }

    fn subject(&self) -> &str {
        self.signature.as_deref().unwrap_or("recovery time and latency")
    }

    fn builds(&self) -> impl Iterator<Item = (&'static str, &Build)> {
        [("old", &self.old), ("new", &self.new)].into_iter().skip(self.is_alone().into())
    }

    /// The first row of each table is its heading.
    fn tables(&self) -> Vec<Vec<Row>> {
        let builds = self.builds().map(|(side, Build { name, repeats, .. })| {
            let failed = self.signature.as_ref().map_or_else(|| "–".into(), |_| repeats.failed.to_string());
            vec![format!("{side}: {}", plain(name)), repeats.runs.to_string(), failed]
        });
        let figures = self.times.figures.iter().filter(|(_, one)| one.pairs > 0).map(|(measure, one)| {
            vec![
                measure.name().into(),
                duration(one.old_ms),
                duration(one.new_ms),
                change(one.ratio),
                one.interval_text(),
                // Beside a large change with a wide interval, "no difference" would claim too much.
                match one.answer() {
                    Answer::Same => "no proven change".into(),
                    answer => answer.words().into(),
                },
            ]
        });
        let shares = self.shares.kinds.iter().map(|((figure, kind), share)| {
            let result = match (share.is_worse(), share.is_suspect()) {
                (true, _) => Answer::Worse.words(),
                (false, true) => Answer::Unknown.words(),
                (false, false) => "no proven fall",
            };
            vec![plain(kind), figure.words().into(), percent(share.old), percent(share.new), result.into()]
        });
        let table = |heading: &[&str], rows| {
            crate::figures::table(heading.iter().map(|&name| name.into()).collect(), rows)
        };
        let all = [
            table(&["build", "runs", "failed"], builds.collect()),
            table(&["figure", "old", "new", "change", "interval", "result"], figures.collect()),
            table(&["operations", "that", "in old", "in new", "result"], shares.collect()),
        ];
        all.into_iter().filter(|rows| rows.len() > 1).collect()
    }

    fn notes(&self) -> impl Iterator<Item = String> {
        let obstacles = self.builds().filter_map(|(side, build)| {
            let obstacle = build.obstacle.as_ref().filter(|obstacle| !self.sentence.ends_with(*obstacle))?;
            Some(format!(
                "{} of the {side} build proved nothing. {}",
                counted(build.inconclusive, "run"),
                ended(obstacle)
            ))
        });
        let is_calm = self.signature.is_some() && !self.shares.kinds.is_empty();
        obstacles.chain(is_calm.then(|| FOR_CALM_SHARES.into())).chain([if self.signature.is_some() {
            FOR_FAILURE
        } else {
            FOR_TIMES
        }
        .into()])
    }

    fn markdown(&self) -> String {
        let cell = |text: &str| markdown::cell(&plain(text));
        let mut text = format!(
            "## {}: **{}**\n\n{}\n",
            cell(self.subject()),
            self.answer.words(),
            cell(&ended(&capitalized(&self.reason)))
        );
        text.extend(self.tables().iter().map(|rows| markdown::table(rows)));
        let lines = self.violations.iter().map(Sighting::line).chain(self.notes());
        lines.fold(text + "\n", |text, line| text + "- " + &cell(&line) + "\n")
    }

    fn junit(&self) -> String {
        let case = Case {
            name: self.subject().into(),
            seed: None,
            seconds: self.seconds,
            verdict: self.answer.verdict(),
            reasons: [self.sentence.clone()]
                .into_iter()
                .chain(self.violations.iter().map(Sighting::line))
                .collect(),
            command: self.new.command.clone(),
        };
        junit::xml("compare", &[case])
    }

    fn html(&self) -> String {
        let main = html! {
            header class=(self.answer.verdict()) {
                p.eyebrow { "comparison · " (self.subject()) }
                h1 { (capitalized(self.answer.words())) }
                p.why { (prose(&ended(&capitalized(&self.reason)))) }
            }
            section {
                h2 { "Evidence" }
                @for rows in self.tables() { (page::figures(&format!("Results for each {}", rows[0][0]), &rows)) }
                @for note in self.notes() { p.note { (prose(&note)) } }
                @if let Some(svg) = self.plot() { (page::picture(PLOT_TITLE, &svg)) }
            }
            @if !self.violations.is_empty() { section {
                h2 { "Violations" }
                p.note { "This list counts all runs. The first table counts only the pairs of runs that prove something, so its numbers can be lower." }
                ul { @for one in &self.violations { li { (prose(&one.line())) " " a href={ (one.example) "/report.html" } { "Report" } } } }
            } }
            section {
                h2 { "Repeat one run" }
                @for (side, build) in self.builds() { p { "The " (side) " build:" } (page::command(side, &build.command)) }
            }
        };
        page::document(
            &format!("{} · {}", self.answer.words(), self.subject()),
            &[STYLE],
            &main,
            &html! {},
            &[SCRIPT],
        )
    }

    fn plot(&self) -> Option<String> {
        let line = |(name, times): (&str, &Vec<f64>)| {
            let mut sorted = times.clone();
            sorted.order_by(f64::total_cmp);
            let points =
                (1..100).map(f64::from).filter_map(|y| Some([quantile(&sorted, y / 100.0)?, y, y, y]));
            Line { name: name.into(), style: LineStyle::Solid, points: points.collect() }
        };
        let charts = Vec::from_iter(self.times.figures.iter().map(|(&measure, figure)| Chart {
            title: capitalized(measure.name()),
            x: if measure < Measure::Read { "recovery time, ms" } else { "latency, ms" }.into(),
            y: "percentile".into(),
            is_log: [true, false],
            lines: ["old", "new"].into_iter().zip(&figure.samples).map(line).collect(),
        }));
        (!charts.is_empty()).then(|| draw_charts(PLOT_TITLE, 2, &charts))
    }
}

impl Sighting {
    fn line(&self) -> String {
        let (runs, sentence) = (counted(self.runs, "run"), ended(&self.sentence));
        let doubt = if self.is_starved { ", perhaps because the machine was overloaded" } else { "" };
        let accepted = if self.role == Role::Accepted { " (accepted)" } else { "" };
        format!(
            "The {} build had `{}` in {runs}{doubt}{accepted}. {}",
            self.side.name(),
            self.signature,
            shortened_prose(&sentence, SENTENCE_MAX)
        )
    }
}
