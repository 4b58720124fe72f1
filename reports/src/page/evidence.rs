//! The violation of an invalid run: the few operations that show it, and why no order of them works.

use maud::{Markup, html};
use rafture_checker::consistency::Consistency;
use rafture_checker::counterexample::{Counterexample, ShownOperation};
use rafture_checker::verdict::Verdict;

use super::Column::{Number, Text};
use super::board::{self, Board};
use super::{overview, prose, table};
use crate::results::Results;
use crate::violation::ViolationSpan;
use crate::wording::{self, capitalized};
use crate::write::COUNTEREXAMPLE;

/// All violations of a run: those in client histories with their operations, the others with their sentences.
pub(super) fn section(results: &Results, span: Option<ViolationSpan>) -> Markup {
    let failures = results.failures();
    let others = results.checkers.iter().filter(|(_, checker)| checker.counterexample.is_none());
    let others: Vec<_> = others.filter(|(_, checker)| checker.verdict == Verdict::Invalid).collect();
    html! {
        @if !failures.is_empty() || !others.is_empty() {
            section {
                h2 { "The violation" }
                @for (number, (checker, failure)) in failures.iter().enumerate() {
                    h3 {
                        (capitalized(&failure.anomaly.to_string())) " "
                        span.note { @if let Some(key) = &failure.key { "of key " code { (key) } ", " } "found by " (results.finder(checker)) }
                    }
                    // The top of the page has the sentence of the first violation.
                    @if number > 0 {
                        p.lead { (prose(&capitalized(&failure.sentence))) }
                        // The script of the page can show the orders of only one drawing.
                        (explanation(&Counterexample { orders: Vec::new(), ..failure.clone() }, |_| None))
                    }
                    @else { (explanation(failure, |_| None)) }
                }
                @for (name, checker) in others {
                    @let sentences = checker.sentences();
                    h3 { (capitalized(name)) }
                    @if sentences.is_empty() { p { "The checker found a violation but did not describe it. Its details are below." } }
                    ul { @for sentence in &sentences { li { (prose(sentence)) } } }
                }
                @if let Some(span) = span {
                    p.ways { a href=(overview::link_around(span.from_ns, span.until_ns)) { "Show the violation on the time axis" } }
                }
                // The link has the name of the file, because this page may have been sent to someone without it.
                @if !failures.is_empty() {
                    p.note { "The file " a href=(COUNTEREXAMPLE) { (COUNTEREXAMPLE) } " in the folder of the run shows the whole history around the violation." }
                }
            }
        }
    }
}

/// Which node answered, and what the system has promised. For the top of a page, below the sentence of the violation.
pub(super) fn background(answer: Option<&str>, guarantee: Option<Consistency>) -> Markup {
    html! {
        @if let Some(answer) = answer { p.answer { (prose(answer)) "." } }
        @if let Some(promise) = guarantee.and_then(wording::promise) { p.note { (promise) } }
    }
}

/// The drawing of a counterexample, the attempts to order its operations, and the operations as a table.
///
/// `index` returns the position of an operation in the history of the page, if the page has one.
pub(super) fn explanation(
    failure: &Counterexample,
    index: impl Fn(&ShownOperation) -> Option<usize>,
) -> Markup {
    let is_untimed = failure.operations.iter().any(|operation| operation.is_untimed);
    let has_unknown = failure.operations.iter().any(|operation| operation.completed_ns.is_none());
    html! {
        figure.board { (Board::of(failure).svg(index)) }
        p.note {
            (wording::CLIENT)
            "Each bar is one operation, from its invocation to its completion. The operation took effect at some moment in between. "
            "The drawing is not to scale: only the order of the events is correct. "
            @if is_untimed { "The numbers below it are the positions of the events in the history. " }
            @else { "Times are in seconds since the start of the run. " }
            @if has_unknown {
                "A bar that fades out has an unknown outcome: the operation may have taken effect at any later time, or never."
            }
        }
        @if !failure.necessity.is_empty() { p { (prose(&failure.necessity)) } }
        @if let Some(before) = &failure.before { p { (prose(before)) } }
        @if !failure.relations.is_empty() {
            h3 { "The required order is a contradiction" }
            ul { @for relation in &failure.relations { li { b { (relation.kind) } " " (prose(&relation.sentence)) } } }
        }
        @if !failure.orders.is_empty() {
            h3 { "Why no order works" }
            div.orders { @for (number, order) in failure.orders.iter().enumerate() { (board::order_card(failure, number, order)) } }
        }
        details {
            summary { "These operations as a table" }
            (operations(failure))
        }
    }
}

fn operations(failure: &Counterexample) -> Markup {
    let has_lines = failure.operations.iter().any(|operation| operation.line.is_some());
    let columns = [
        Number("client"),
        Text("operation"),
        Number("invoked"),
        Number("completed"),
        Text("node"),
        Number("line"),
    ];
    // A violation may depend on nanoseconds.
    let time = |operation: &ShownOperation, time_ns: u64| match operation.is_untimed {
        true => format!("event {time_ns}"),
        false => format!("{:.9} s", time_ns as f64 / 1e9),
    };
    let rows = html! {
        @for operation in &failure.operations {
            tr.culprit[operation.culprit] {
                td.number { (operation.process) }
                td { (operation.label) @if operation.culprit { " (" (failure.accusation("this result")) ")" } }
                td.number { (time(operation, operation.invoked_ns)) }
                td.number { (operation.completed_ns.map_or_else(|| "unknown".to_owned(), |time_ns| time(operation, time_ns))) }
                td { (operation.node.as_deref().unwrap_or("–")) }
                @if let Some(line) = operation.line { td.number { (line) } } @else if has_lines { td.number { "–" } }
            }
        }
    };
    table("Operations of the violation", &columns[..5 + usize::from(has_lines)], &rows)
}
