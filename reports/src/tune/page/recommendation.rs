//! The top of the page: the recommended setting or why there is none, the plot of all settings, and the lines to configure.

use maud::{Markup, html};

use super::{Pictures, folded};
use crate::page::Column::{Number, Text};
use crate::page::{figures, prose};
use crate::tune::{Configuration, Recommendation, Tuning, labels};
use crate::wording::{duration, frequency};

pub(super) fn section(tuning: &Tuning, diagnosis: &[String], pictures: &Pictures<'_>) -> Markup {
    let best = tuning.recommendation.as_ref();
    html! {
        header.valid[best.is_some()].invalid[best.is_none()] {
            p.eyebrow {
                "Election timeouts of " (tuning.system) " · " (tuning.nodes) " nodes · " (prose(&tuning.network.description))
            }
            @match best {
                Some(best) => h1 {
                    "Election timeout " (labels::timeout(&best.timing)) " "
                    span { "heartbeat " (labels::heartbeat(&best.timing)) }
                },
                None => h1 { "No recommendation " span { "no setting meets the target" } },
            }
            @for sentences in tuning.unmet.iter().chain(diagnosis.first()) { p.why { (prose(sentences)) } }
        }
        (pictures.show("frontier"))
        @for finding in diagnosis.iter().skip(1) { p.lead { (prose(finding)) } }
        @for warning in labels::warnings(tuning) { p.warning role="note" { (prose(warning)) } }
        @if let Some((best, index)) = best.zip(tuning.recommended()) {
            section {
                h2 { "What it gives" }
                p { (prose(&best.reason)) }
                (figures("Outages and false elections", &labels::outcome(tuning, &tuning.settings[index])))
                (checks(tuning))
                h2 { "Configuration" }
                @if let Some(own) = best.configuration.first() { div.advice { (lines(0, own)) } }
                @if best.configuration.len() > 1 {
                    details {
                        summary { "For other systems" }
                        div.advice { @for (number, other) in best.configuration.iter().enumerate().skip(1) { (lines(number, other)) } }
                    }
                }
                (what_if(best))
            }
        }
        (terms())
    }
}

fn what_if(best: &Recommendation) -> Markup {
    let columns = [Text("if"), Number("p99 outage"), Number("false elections"), Text("advice")];
    let rows = html! {
        @for one in &best.what_if {
            tr {
                td { (prose(&one.condition)) } td.number { (duration(one.outage_p99_ms)) }
                td.number { (frequency(one.false_elections_per_hour)) } td { (labels::other_advice(best, one)) }
            }
        }
    };
    html! {
        @if !best.what_if.is_empty() {
            h2 { "What it depends on" }
            p { "Each row simulates the recommended setting with one input that is worse than assumed." }
            (crate::page::table("The recommended setting with worse inputs", &columns, &rows))
        }
    }
}

/// The lines for one system, in a block that can be copied.
fn lines(number: usize, configuration: &Configuration) -> Markup {
    let id = format!("lines-{number}");
    html! {
        div {
            h3 { (configuration.system) }
            @if !configuration.lines.is_empty() {
                div.command {
                    pre { code id=(id) { (unbroken(&configuration.lines.join("\n"))) } }
                    button type="button" data-copy=(id) aria-label=(format!("Copy the lines for {}", configuration.system)) hidden { "Copy" }
                }
            }
            @if let Some(note) = &configuration.note { p.note { (prose(note)) } }
        }
    }
}

/// Text that wraps at spaces only, never at hyphens. Copying gives the plain text.
fn unbroken(text: &str) -> Markup {
    let is_gap = |letter: char| letter == ' ' || letter == '\n';
    html! {
        @for part in text.split_inclusive(is_gap) {
            @let word = part.trim_end_matches(is_gap);
            span.whole { (word) } (part[word.len()..])
        }
    }
}

fn checks(tuning: &Tuning) -> Markup {
    let rows = html! {
        @for check in &tuning.checks {
            tr {
                th.number scope="row" { (check.seed) } td { (check.source.name()) }
                td.number { (labels::measured(tuning.target, check.measured)) }
                td { @if check.met { span.met { "met" } } @else { span.unmet { "not met" } } }
            }
        }
    };
    let columns = [Number("seed"), Text("source"), Number("result"), Text("target")];
    html! {
        @if let Some(sentence) = labels::checks(tuning) {
            p.lead { (sentence) }
            (folded("All checks", &columns, &rows))
        }
    }
}

fn terms() -> Markup {
    let terms = [
        ("heartbeat", "the message that a leader sends at this interval to show that it is alive"),
        (
            "election timeout",
            "a node that receives no heartbeat for this long becomes a candidate; each node chooses its timeout randomly from the range",
        ),
        (
            "outage",
            "time from the failure of a leader until a write succeeds again; p99: 99 of 100 outages are shorter",
        ),
        ("split vote", "an election that no candidate wins, so that another one must follow"),
        ("false election", "an election although the leader is healthy, because its heartbeats were late"),
    ];
    html! {
        details {
            summary { "Terms" }
            dl.terms { @for (term, meaning) in terms { div { dt { (term) } dd { (meaning) } } } }
        }
    }
}
