//! `counterexample.html`: explains why a history is invalid, in one self-contained file.
//!
//! First the verdict, then the few operations that are enough to show the violation, then the whole history around them as bars.
//! For a history that is valid or undecided, there is only the verdict and the bars.

use maud::{Markup, PreEscaped, html};
use rafture_checker::consistency::Consistency;
use rafture_checker::counterexample::Counterexample;
use rafture_checker::history::History;
use rafture_checker::verdict::Verdict;

use super::document::{command, document, facts, json, prose};
use super::report::{SCRIPT as COMMON_SCRIPT, STYLE};
use super::timeline::DrawnHistory;
use super::{board, evidence};
use crate::fault::FaultSpan;
use crate::plot;
use crate::wording::{capitalized, ended, grouped, verdict_meaning};

const OWN_STYLE: &str = include_str!("counterexample.css");
const SCRIPT: &str = include_str!("counterexample.js");

/// The data of the page.
#[derive(Debug, Clone, Copy)]
pub struct CounterexamplePage<'a> {
    /// The source of the history: a file, or a run.
    pub title: &'a str,
    /// The verdict on the history.
    pub verdict: Verdict,
    /// Further facts by name: model, operations, …
    pub facts: &'a [(&'a str, String)],
    /// Why the verdict is unknown.
    pub reason: Option<&'a str>,
    /// What the history was checked for.
    pub consistency: Consistency,
    /// The violation, if the verdict is invalid.
    pub failure: Option<&'a Counterexample>,
    /// The node that answered the operation that no order explains, if it is known.
    pub answer: Option<&'a str>,
    /// All operations.
    pub history: &'a History,
    /// The faults during the history.
    pub faults: &'a [FaultSpan],
    /// The command that repeats the run or the check.
    pub command: Option<&'a str>,
    /// Whether the page lies beside the report of a run.
    pub has_report: bool,
}

/// The page.
pub fn counterexample_html(of: &CounterexamplePage<'_>) -> String {
    page(of, Some(of.consistency))
}

/// The page for a workload that a description defines. It names no guarantee, because only the user knows it.
pub fn own_counterexample_html(of: &CounterexamplePage<'_>) -> String {
    page(of, None)
}

fn page(of: &CounterexamplePage<'_>, guarantee: Option<Consistency>) -> String {
    let timeline = DrawnHistory::of(of.history, of.failure, of.faults);
    let main = html! {
        (header(of, guarantee))
        @if let Some(failure) = of.failure {
            section {
                h2 { "The violation" }
                (evidence::explanation(failure, |operation| timeline.index_of(of.history, operation)))
            }
        }
        (history(of, &timeline))
        section.facts {
            (facts(of.facts.iter().map(|(name, value)| (*name, value.clone()))))
            @if let Some(line) = of.command { (command("command", line)) }
        }
    };
    let data = html! { script type="application/json" id="history" { (PreEscaped(json(&timeline))) } };
    let title = format!("{} · {}", of.verdict, of.title);
    document(&title, &[STYLE, board::STYLE, OWN_STYLE], &main, &data, &[COMMON_SCRIPT, SCRIPT])
}

fn header(of: &CounterexamplePage<'_>, guarantee: Option<Consistency>) -> Markup {
    html! {
        header class=(of.verdict) {
            p.eyebrow { (of.title) @if of.has_report { " · " a href="report.html" { "report of the run" } } }
            h1 { (capitalized(&of.verdict.to_string())) " " span { (verdict_meaning(of.verdict)) } }
            @if let Some(failure) = of.failure {
                p.anomaly { (capitalized(&failure.anomaly.to_string())) @if let Some(key) = &failure.key { " of key " code { (key) } } }
                p.why { (prose(&ended(&capitalized(&failure.sentence)))) }
                (evidence::background(of.answer, guarantee))
            }
            @if let Some(reason) = of.reason { p.why { (prose(&capitalized(reason))) } }
        }
    }
}

fn history(of: &CounterexamplePage<'_>, timeline: &DrawnHistory) -> Markup {
    let key = of.failure.and_then(|failure| failure.key.as_ref());
    let key = key.map(|key| key.as_str().map_or_else(|| key.to_string(), str::to_owned));
    html! {
        section {
            h2 { @if of.failure.is_some() { "The history around it" } @else { "The history" } }
            div.tools {
                @if of.failure.is_some() { button.strong type="button" id="violation" { "Violation" } }
                button type="button" id="all" { "All" }
                button type="button" id="in" aria-label="zoom in" { "+" }
                button type="button" id="out" aria-label="zoom out" { "−" }
                button type="button" id="earlier" aria-label="earlier" { "←" }
                button type="button" id="later" aria-label="later" { "→" }
                output id="tally" {}
                span.spring {}
                @if !timeline.keys.all.is_empty() {
                    label { "key" input id="key" list="keys" value=[key] placeholder="all" autocomplete="off"; }
                    datalist id="keys" { @for key in &timeline.keys.all { option value=(key) {} } }
                }
                label { "find" input id="find" placeholder="write 3" autocomplete="off"; }
            }
            div.stage id="stage" {
                canvas id="overview" aria-hidden="true" {}
                div.lanes id="lanes" {
                    canvas id="timeline" tabindex="0" role="application" aria-label="operations as bars over time, one row for each client; use the arrow keys to move, plus and minus to zoom, comma and full stop to go from operation to operation" {}
                }
                canvas id="axis" aria-hidden="true" {}
                div id="tip" role="status" aria-live="polite" hidden {}
            }
            (legend(of, timeline))
            @if timeline.len() < timeline.of {
                p.note { "This shows " (grouped(timeline.len() as u64)) " of " (grouped(timeline.of as u64)) " operations: those around the violation." }
            }
            p.note {
                "Use the wheel to zoom and drag to move. Keys: " kbd { "+" } " " kbd { "−" } " zoom, " kbd { "←" } " " kbd { "→" } " move, "
                kbd { "0" } " shows all, " kbd { "v" } " shows the violation, " kbd { "," } " and " kbd { "." } " go from operation to operation. "
                "In the field “find”, " kbd { "Enter" } " goes to the next match."
            }
        }
    }
}

fn legend(of: &CounterexamplePage<'_>, timeline: &DrawnHistory) -> Markup {
    html! {
        ul.legend {
            @if let Some(failure) = of.failure {
                li { i style="background:var(--culprit);border-color:var(--culprit)" {} (failure.accusation("this result")) }
                li { i {} "part of the violation" }
                @if timeline.shrunk.len() < timeline.len() { li { i style="background:var(--other)" {} "other operations" } }
            }
            li { i style="background:linear-gradient(90deg,var(--bar),transparent);border-right:0" {} "unknown outcome" }
            li { i style="background:var(--fail)" {} "failed: did not take effect" }
            @for (kind, color) in plot::fault_colors(of.faults) {
                li { i style=(format!("background:{color};border-color:{color}")) {} "fault: " (kind) }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;
    use rafture_checker::check::{Limits, Question, check};
    use rafture_checker::history::{Event, EventKind};
    use rafture_checker::models::ModelKind;
    use serde_json::json;

    const EVIL: &str = "</script><script>alert(1)</script>&\u{1b}\u{2028}<img src=x onerror=alert(2)>";

    /// A stale read with names and values that look like HTML.
    fn evil_page(copies: u64) -> String {
        let mut events: Vec<Event> = Vec::new();
        let mut push = |process, f: &'static str, value: serde_json::Value| {
            for kind in [EventKind::Invoke, EventKind::Ok] {
                let time = events.len() as u64 * 1_000_000;
                let value =
                    if f == "read" && kind == EventKind::Invoke { json!(null) } else { value.clone() };
                events.push(Event {
                    key: Some(json!(EVIL)),
                    value,
                    node: Some(EVIL.into()),
                    ..sample::event(time, process, kind, f)
                });
            }
        };
        push(0, "write", json!(EVIL));
        (0..copies).for_each(|number| push(number % 10, "write", json!(number)));
        push(1, "read", json!(EVIL));
        let history = History::of(&events).expect("a history");
        let outcome =
            check(&history, &Question::strongest(ModelKind::Register), &Limits::NONE).expect("a register");
        counterexample_html(&CounterexamplePage {
            title: EVIL,
            verdict: outcome.verdict,
            facts: &[("model", EVIL.to_owned())],
            reason: Some(EVIL),
            consistency: Consistency::Linearizable,
            answer: Some(EVIL),
            failure: outcome.failure.as_ref(),
            history: &history,
            faults: &sample::faults(),
            command: Some(EVIL),
            has_report: false,
        })
    }

    #[test]
    fn texts_of_a_history_cannot_become_elements_of_the_page() {
        let page = evil_page(3);
        assert!(!page.contains("<img"), "an element came from a value");
        assert!(!page.contains("<script>alert"), "a script came from a value");
        assert_eq!(page.matches("</script>").count(), 3, "{page}");
        let data = page.split(r#"id="history">"#).nth(1).and_then(|rest| rest.split("</script>").next());
        let data: serde_json::Value = serde_json::from_str(data.expect("the data")).expect("JSON");
        assert_eq!(data["keys"], json!([EVIL]));
        assert_eq!(data["invoked"].as_array().map(Vec::len), Some(5));
        assert_eq!(data["shrunk"].as_array().map(Vec::len), Some(3), "{data}");
        assert_eq!(data["culprit"], 4);
    }

    #[test]
    fn the_page_loads_nothing_from_outside() {
        let page = evil_page(3).replace("src=x", "");
        for outside in ["http://", "https://", "src=", "href=", "@import", "<link", "fetch(", "XMLHttp"] {
            assert!(!page.contains(outside), "the page contains `{outside}`");
        }
        assert!(page.contains("url(#fade)") && page.matches("url(").count() == 1, "only its own gradient");
    }

    #[test]
    fn ten_thousand_operations_make_a_small_page() {
        let page = evil_page(10_000);
        assert!(page.len() < 1_000_000, "{} bytes", page.len());
    }
}
