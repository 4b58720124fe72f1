//! `report.html`: one self-contained file that explains a run.
//!
//! The order is that of a reader's questions: the verdict and its reason, how to repeat the run, the violation, the recovery
//! times, the run on a time axis, the faults. A table has the same data as each drawing. Without JavaScript, the page shows
//! the plots of the run's folder.
//!
//! Texts of other programs (names, values, errors, logs) are escaped twice: the templates prevent HTML elements, and the frame of
//! the page makes invisible characters visible.

use maud::{Markup, PreEscaped, html};
use rafture_checker::verdict::Verdict;

use super::document::{command, document, facts, folder_of_command, json, prose};
use super::series::Series;
use super::{board, crash_points, evidence, groups, images, messages, node_logs, overview, recovery, tables};
use crate::figures;
use crate::messages::Messages;
use crate::node_log::{NodeLog, TermChange};
use crate::plot::Plot;
use crate::recovery_time::RecoveryTimes;
use crate::results::Results;
use crate::timeline::Timeline;
use crate::violation::ViolationSpan;
use crate::wording::{self, capitalized};
use crate::write::RunView;

/// The style sheet of a report.
pub const STYLE: &str = include_str!("report.css");
/// Needed by every page with a command or a counterexample.
pub const SCRIPT: &str = include_str!("report.js");

const FIRST_STEP: &str =
    "This run gives no verdict on your system. Remove the cause above, and repeat the run.";

pub(crate) struct ReportPage<'a> {
    pub(crate) run: &'a RunView<'a>,
    /// The plots of the folder, for readers without JavaScript.
    pub(crate) plots: &'a [Plot],
    pub(crate) violation: Option<ViolationSpan>,
    /// Lines of the nodes around the violation, or before a node stopped.
    pub(crate) logs: &'a [NodeLog],
    /// The messages that explain the violation, if the nodes recorded them.
    pub(crate) messages: &'a Messages,
    /// When the nodes reached each term, if their traces say so.
    pub(crate) terms: &'a [TermChange],
}

pub(crate) fn report_html(page: &ReportPage<'_>) -> String {
    let results = page.run.results;
    let times = &RecoveryTimes::or_outages(results);
    let title = format!("{} · {} · {}", results.verdict, results.name, results.run);
    // After a cluster did not start, there is nothing to draw or to measure.
    if page.run.history.is_empty() {
        let main = html! {
            (verdict(results, times))
            (images::failures(results))
            (node_logs::section(page))
            (what_was_run(results))
            (evidence::section(results, None))
            @if !page.run.faults.is_empty() { (tables::faults(page.run, times)) }
            (tables::checkers(results))
        };
        return document(&title, &[STYLE, board::STYLE, overview::STYLE], &main, &html! {}, &[SCRIPT]);
    }
    let main = html! {
        (verdict(results, times))
        (images::failures(results))
        (evidence::section(results, page.violation))
        (stories(results))
        (messages::section(page.messages))
        (what_was_run(results))
        (recovery::section(page.run, times))
        (groups::section(results, page.run.faults))
        (overview::section(page))
        (node_logs::section(page))
        (tables::faults(page.run, times))
        (crash_points::section(results))
        (tables::operations(results))
        (overview::slowest(page))
        (tables::checkers(results))
    };
    let data = html! { script type="application/json" id="series" { (PreEscaped(json(&Series::of(page)))) } };
    let scripts = [&[SCRIPT][..], &overview::SCRIPTS].concat();
    document(&title, &[STYLE, board::STYLE, overview::STYLE], &main, &data, &scripts)
}

fn verdict(results: &Results, times: &RecoveryTimes) -> Markup {
    let (violations, further) = wording::further_violations_and_remarks(results);
    // A user can give these labels too, and then no such folder exists.
    let is_of_night =
        results.labels.get("campaign") == Some(&results.name) && results.labels.contains_key("cell");
    let night = results.labels.get("night").filter(|_| is_of_night);
    html! {
        header class=(results.verdict) {
            p.eyebrow {
                (results.name) " · " (results.run)
                @if let Some(night) = night { " · " a href={ "../nights/" (night) "/night.html" } { "night " (night) } }
            }
            h1 { (capitalized(&results.verdict.to_string())) " " span { (wording::verdict_meaning(results.verdict)) } }
            p.why { (prose(&wording::ended(&wording::verdict_sentence(results)))) }
            @if results.verdict == Verdict::Harness { p {
                (FIRST_STEP)
                @if results.system.ends_with(".toml") { " " code { "rafture doctor " (results.system) } " tests the set-up step by step." }
            } }
            @if let Some((checker, _)) = results.failures().first() {
                (evidence::background(results.answer.as_deref(), (!results.is_own(checker)).then(|| results.consistency())))
            }
            @for violation in violations { p.why { b { "Also: " } (prose(&wording::ended(violation))) } }
            @if let Some(headline) = figures::recovery_headline(times).filter(|_| results.failures().is_empty()) { p { (headline) } }
            @if !further.is_empty() {
                ul { @for reason in further { li { (prose(reason)) } } }
            }
        }
    }
}

/// The story of each violation that follows from no other one.
fn stories(results: &Results) -> Markup {
    let leading = results.violations().into_iter().filter(|one| one.follows.is_none());
    let all = Vec::from_iter(
        leading.filter_map(|one| Some((one.signature(), one.story.filter(Timeline::has_content)?))),
    );
    html! {
        @if !all.is_empty() { section {
            h2 { "What led to it" }
            @for (signature, story) in &all { @if all.len() > 1 { h3 { code { (signature) } } } (story.html()) }
        } }
    }
}

fn what_was_run(results: &Results) -> Markup {
    let run = [
        ("system", results.system.clone()),
        ("workload", results.workload.clone()),
        ("nodes", results.nodes.to_string()),
        ("network", results.network.clone()),
        ("seed", results.seed.to_string()),
        ("started", results.started_at.clone()),
        ("time limit", format!("{} s", results.time_limit_s)),
        ("whole run", format!("{:.1} s", results.seconds)),
    ];
    let throughput = format!("{} ok/s", wording::rate(Some(results.throughput)));
    let throughput = (!results.operations.is_empty()).then_some(("throughput", throughput));
    let version = results.version.clone().map(|version| ("version", version));
    let labels = results.labels.iter().map(|(name, value)| (name.as_str(), value.clone()));
    html! {
        section.facts aria-label="what was run" {
            (facts(run.into_iter().chain(version).chain(throughput).chain(labels)))
            (command("command", &results.command))
            (folder_of_command(&results.system, Some("")))
            @if !results.note.is_empty() { p.note { (prose(&results.note)) } }
        }
    }
}

#[cfg(test)]
mod tests {
    use rafture_checker::history::{Event, EventKind};
    use serde_json::{Value, json};

    use super::*;
    use crate::fault::FaultSpan;
    use crate::measure::{RunHistory, SLOWEST_MAX, measure};
    use crate::node_log::Line;
    use crate::page::{axis_tables, series};
    use crate::results::Lateness;
    use crate::{plot, sample, violation};

    const MS: u64 = 1_000_000;
    const EVIL: &str = "</script><img src=x onerror=alert(1)>\0\u{1b}[31m\u{202e}../../etc";

    fn page_of(results: &Results, history: &[Event], faults: &[FaultSpan], logs: &[NodeLog]) -> String {
        let history = &RunHistory::of(history);
        let run = RunView { results, history, checked: None, faults, leaders: &sample::leaders() };
        report_html(&ReportPage {
            run: &run,
            plots: &plot::draw(&run).expect("plots"),
            violation: violation::span(results),
            logs,
            messages: &Messages::default(),
            terms: &[TermChange { time_ns: 5, term: 3 }],
        })
    }

    fn data(page: &str) -> Value {
        let data = page.split(r#"id="series">"#).nth(1).and_then(|rest| rest.split("</script>").next());
        serde_json::from_str(data.expect("the data")).expect("JSON")
    }

    /// One operation every 0.1 ms, with varying latency. One of them takes 2.5 s.
    fn many(count: u64) -> Vec<Event> {
        let mut events: Vec<Event> = (0..count)
            .flat_map(|number| {
                let begin_ns = number * MS / 10;
                let latency_ns =
                    if number == count / 3 { 2_500 * MS } else { MS + number * 7_919 % (20 * MS) };
                [(begin_ns, EventKind::Invoke), (begin_ns + latency_ns, EventKind::Ok)].map(|(time, kind)| {
                    Event {
                        key: Some(json!(format!("k{}", number % 9))),
                        value: json!(number),
                        node: Some(["n1", "n2"][number as usize % 2].into()),
                        ..sample::event(time, number, kind, "write")
                    }
                })
            })
            .collect();
        events.sort_by_key(|event| event.time);
        events
    }

    /// 60,000 operations are many more than the page draws.
    #[test]
    fn a_long_run_has_a_small_page_that_shows_the_slowest_operation() {
        let page = page_of(&sample::results(), &many(60_000), &sample::faults(), &[]);
        let data = data(&page);
        let points = &data["points"];
        let count = points["lasted"].as_array().map_or(0, Vec::len);
        assert!((1_000..=series::POINTS_MAX + SLOWEST_MAX).contains(&count), "{count} points");
        let worst = points["lasted"].as_array().into_iter().flatten().position(|us| *us == json!(2_500_000));
        let worst = worst.expect("the worst operation is drawn");
        assert_eq!(points["details"][worst.to_string()], json!({"key": "k2", "argument": "20000"}));
        assert_eq!(points["process"][worst], 20_000);
        let represented: u64 =
            points["count"].as_array().into_iter().flatten().filter_map(Value::as_u64).sum();
        assert!(represented >= 60_000, "{represented}");
        let table = page.split(r#"aria-label="The slowest operations""#).nth(1).expect("a table");
        assert!(table.contains("2.50 s") && table.contains("k2"), "the worst is in the table, too");
        assert!(page.len() < 1_500_000, "{} bytes", page.len());
    }

    #[test]
    fn counts_of_slices_and_of_nodes_add_up_to_all_operations() {
        let data = data(&page_of(&sample::results(), &many(6_000), &[], &[]));
        let sum =
            |column: &Value| column.as_array().into_iter().flatten().filter_map(Value::as_u64).sum::<u64>();
        assert_eq!(sum(&data["ok"]), 6_000);
        let of_nodes: Vec<_> =
            data["nodes"].as_array().into_iter().flatten().map(|node| sum(&node["served"])).collect();
        assert_eq!(of_nodes, [3_000, 3_000, 0, 0, 0]);
        assert!(data["ok"].as_array().map_or(0, Vec::len) <= 1_500);
    }

    #[test]
    fn tables_of_the_time_axis_have_a_maximum_length() {
        let page = page_of(&sample::results(), &many(60_000), &sample::faults(), &[]);
        for name in
            ["Latency and throughput over time", "Successes per second of each node", "Leaders and terms"]
        {
            let table = page.split(&format!(r#"aria-label="{name}""#)).nth(1).expect(name);
            let rows = table.split("</table>").next().unwrap_or_default().matches("<tr>").count();
            assert!((2..=axis_tables::ROWS_MAX as usize + 2).contains(&rows), "{name}: {rows} rows");
        }
        assert!(page.contains("kill@leader") && page.contains("n2, term 3"));
    }

    #[test]
    fn texts_of_other_programs_cannot_become_elements_or_be_invisible() {
        let mut history = many(2_000);
        for event in &mut history {
            (event.f, event.node) = (EVIL.into(), Some(EVIL.into()));
            (event.key, event.value, event.error) = (Some(json!(EVIL)), json!(EVIL), Some(EVIL.into()));
        }
        let mut faults = sample::faults();
        (faults[0].kind, faults[0].label, faults[0].detail) = (EVIL.into(), EVIL.into(), EVIL.into());
        (faults[0].nodes, faults[0].evidence, faults[0].error) =
            (vec![EVIL.into()], Some(EVIL.into()), Some(EVIL.into()));
        let leaders = sample::leaders();
        let measures = measure(&RunHistory::of(&history), &faults, &leaders);
        let results = Results {
            name: EVIL.into(),
            run: EVIL.into(),
            reasons: vec![EVIL.into()],
            command: EVIL.into(),
            labels: [(EVIL.to_owned(), EVIL.to_owned())].into(),
            recovery: measures.recovery,
            operations: measures.operations,
            latency: measures.latency,
            faults: measures.faults,
            ..sample::invalid_results()
        };
        let line = Line { time_ns: None, source: "stderr", text: EVIL.into() };
        let logs = [NodeLog { node: EVIL.into(), lines: vec![line], is_cut: false }];
        let page = page_of(&results, &history, &faults, &logs);
        assert!(!page.contains("<img"), "a text became an element");
        let own = 2 + overview::SCRIPTS.len();
        assert_eq!(page.matches("</script>").count(), own, "a text ended a script");
        let is_invisible =
            |character: char| (character.is_control() && character != '\n') || character == '\u{202e}';
        assert!(
            !page.contains(is_invisible),
            "{:?}",
            page.chars().find(|character| is_invisible(*character))
        );
        let shown = data(&page)["names"][0]["f"].as_str().map(str::to_owned).unwrap_or_default();
        assert!(shown.contains(r"\u0000\u001b[31m\u202e"), "{shown}");
    }

    #[test]
    fn the_page_shows_labels_and_warns_about_an_overloaded_machine() {
        let calm = page_of(&sample::results(), &sample::history(), &sample::faults(), &[]);
        assert!(calm.contains("<dt>commit</dt><dd>4f2a9c1</dd>"));
        assert!(!calm.contains("overloaded"));
        let lateness = Some(Lateness { p99_ms: 40.0, max_ms: 900.0 });
        let late = Results { lateness, ..sample::results() };
        let late = page_of(&late, &sample::history(), &sample::faults(), &[]);
        assert!(late.contains("woke up at least 40.0 ms late in 1 % of cases, and up to 900 ms late"));
    }

    /// Screen readers navigate by headings, and need captions and scopes to read tables.
    #[test]
    fn headings_are_in_order_and_tables_have_captions_and_scopes() {
        let line = Line { time_ns: Some(7), source: "trace", text: "became leader".into() };
        let logs = [NodeLog { node: "n1".into(), lines: vec![line], is_cut: false }];
        let page = page_of(&sample::invalid_results(), &sample::history(), &sample::faults(), &logs);
        assert!(crate::page::document::check_structure(&page) > 0);
        assert!(page.contains("Logs of the nodes around the violation") && page.contains("became leader"));
    }

    #[test]
    fn after_a_failed_start_the_page_shows_the_reason_then_the_logs() {
        let reason = "`n3` did not start: the port is in use";
        let checker = json!({"verdict": "harness", "reason": reason});
        let results = Results {
            verdict: Verdict::Harness,
            checkers: [("harness".to_owned(), serde_json::from_value(checker).expect("a checker"))].into(),
            recovery: Default::default(),
            operations: Default::default(),
            faults: Default::default(),
            latency: Default::default(),
            ..sample::results()
        };
        let line = Line { time_ns: None, source: "stderr", text: "bind: address in use".into() };
        let logs = [NodeLog { node: "n3".into(), lines: vec![line], is_cut: false }];
        let page = page_of(&results, &[], &[], &logs);
        crate::page::document::check_structure(&page);
        let texts =
            ["the test suite itself failed", "did not start: the port", "bind: address in use", "--seed 7"];
        let positions = texts.map(|text| page.find(text).unwrap_or_else(|| panic!("`{text}` is missing")));
        assert!(positions.is_sorted(), "{positions:?}");
        assert!(!page.contains("time axis") && !page.contains("NaN"), "there is nothing to draw");
    }
}
