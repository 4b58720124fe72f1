//! The page of a finding: the broken rule, the schedule, and a time-space diagram. It is one file without scripts.

use maud::{DOCTYPE, PreEscaped, html};

use crate::diagram::diagram;
use crate::play::Outcome;
use crate::violation::Violation;
use crate::{Case, Subject};

/// The page has so many of the last lines of the trace.
const TRACE_LINES: usize = 2000;

/// The page of the recorded run of a case. `command` repeats that run.
pub fn page(
    subject: &Subject,
    violation: &Violation,
    case: &Case,
    outcome: &Outcome,
    command: &str,
) -> String {
    let lines = outcome.trace();
    let trace = lines.iter().skip(lines.len().saturating_sub(TRACE_LINES));
    let markup = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (violation.signature()) }
                style { (PreEscaped(include_str!("page.css"))) }
            }
            body { main {
                header {
                    p.note { (subject.name()) " in simulation, with " (case.cluster(subject)) }
                    h1 { (violation.signature()) }
                    p.why { (violation.sentence()) "." }
                    p { b { "The rule " (violation.broken_rule().entry().name) ": " } (violation.rule()) }
                    @if let Some(reason) = violation.stricter_than_safety() {
                        p { b { "Here, this rule is stricter than safety: " } (reason) "." }
                    }
                    @for passed in &outcome.passed {
                        p { b { "It may be a consequence of " (passed.signature()) ": " } (passed.sentence()) "." }
                    }
                }
                h2 { "What it takes" }
                @let schedule = outcome.schedule();
                @if schedule.is_empty() { p { "No fault and no request." } }
                ol { @for line in schedule { li { (line) } } }
                h2 { "What happens" }
                p.note { "The legend is below the picture. Point at a step to see all of it." }
                figure { (PreEscaped(diagram(violation, outcome))) }
                @if !outcome.stacks.is_empty() {
                    h2 { "Where the threads wait" }
                    pre { @for stack in &outcome.stacks { (stack) "\n" } }
                }
                h2 { "Repeat it" }
                pre { (command) }
                details {
                    summary { "The last " (trace.len()) " of " (lines.len()) " lines of the trace" }
                    pre { @for event in trace { (event) "\n" } }
                }
            } }
        }
    };
    markup.into_string()
}
