//! The top of the page: the recommended setting with its results and the lines to configure, or why there is none.

use maud::{Markup, html};

use super::folded;
use crate::page::Column::{Number, Text};
use crate::page::prose;
use crate::tune::labels;
use crate::tune::{Configuration, DIAGNOSIS, Recommendation, Setting, Tuning};
use crate::wording::duration;

pub(super) fn diagnosis(paragraphs: &[String]) -> Markup {
    html! {
        @if !paragraphs.is_empty() {
            section.diagnosis aria-label=(DIAGNOSIS) {
                p.eyebrow { (DIAGNOSIS) }
                ul.lead { @for paragraph in paragraphs { li { (prose(paragraph)) } } }
            }
        }
    }
}

pub(super) fn section(tuning: &Tuning) -> Markup {
    html! {
        @match &tuning.recommendation {
            Some(recommendation) => (recommended(tuning, recommendation)),
            None => {
                header.vacuous {
                    (eyebrow(tuning))
                    h1 { "No recommendation " span { "no setting meets the target" } }
                    p.why { (prose(tuning.unmet.as_deref().unwrap_or_default())) }
                    (target(tuning))
                }
            }
        }
        @for warning in &tuning.warnings { p.warning role="note" { (prose(warning)) } }
        (terms())
    }
}

fn eyebrow(tuning: &Tuning) -> Markup {
    html! {
        p.eyebrow {
            "Election timeouts of " (tuning.system) " · " (tuning.nodes) " nodes · " (tuning.network.description)
        }
    }
}

fn target(tuning: &Tuning) -> Markup {
    html! { p.note { "Target: " (labels::target(tuning.target)) "." } }
}

fn recommended(tuning: &Tuning, recommendation: &Recommendation) -> Markup {
    html! {
        header.valid {
            (eyebrow(tuning))
            h1 {
                "Election timeout " (labels::timeout(&recommendation.timing)) " "
                span { "heartbeat " (labels::heartbeat(&recommendation.timing)) }
            }
            p.why { (prose(&recommendation.reason)) }
            (target(tuning))
        }
        section aria-label="results and configuration" {
            (results(tuning, recommendation))
            @if let Some(sentences) = labels::longer_stalls(recommendation) { p.lead { (prose(&sentences)) } }
            (checks(tuning))
            h2 { "Configuration" }
            div.advice {
                @for (number, configuration) in recommendation.configuration.iter().enumerate() {
                    @if number == 0 || !configuration.lines.is_empty() { (lines(number, configuration)) }
                }
            }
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

fn results(tuning: &Tuning, recommendation: &Recommendation) -> Markup {
    let setting = tuning.settings.get(recommendation.setting);
    let p99 = setting.map(Setting::outage_p99_interval).filter(|ends| *ends != [None, None]);
    let rate = setting.and_then(|setting| setting.false_elections_per_hour_interval);
    let default = tuning.other_default();
    let beside = |value: fn(&Setting) -> String| {
        html! { @if let Some(default) = default { small { "default: " (value(default)) } } }
    };
    html! {
        dl.bill {
            div {
                dt { "Outage, median" }
                dd { (duration(recommendation.outage_p50_ms)) (beside(|default| duration(default.outage_p50_ms))) }
            }
            div {
                dt { "Outage, p99" }
                dd {
                    (duration(recommendation.outage_p99_ms))
                    @if let Some(ends) = p99 { small { "95 % confidence: " (labels::interval(ends)) } }
                    (beside(|default| duration(default.outage_p99_ms)))
                }
            }
            div {
                dt { "False elections" }
                dd {
                    (labels::about(recommendation.false_elections_per_hour))
                    @if let Some(ends) = rate { small { "95 % confidence: " (labels::frequency_interval(ends)) } }
                    (beside(|default| labels::about(default.false_elections_per_hour)))
                }
            }
        }
        @if let Some(default) = default {
            p.note { "The default of " (tuning.system) " is " (labels::timing(&default.timing)) "." }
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
