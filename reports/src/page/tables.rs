//! The tables of `report.html`: faults, operations, checkers.

use maud::{Markup, PreEscaped, html};
use serde_json::{Value, json};

use super::Column::{Number, Text};
use super::{overview, prose, table};
use crate::fault::FaultSpan;
use crate::figures;
use crate::recovery_time::{Phases, RecoveryTimes};
use crate::results::{Figures, Results, StoredCheck};
use crate::wording::{duration, duration_or_dash, seconds, self_checks};
use crate::write::RunView;

pub(super) fn faults(run: &RunView<'_>, times: &RecoveryTimes) -> Markup {
    let figures = match times.are_outages {
        true => ["outage", "new leader after", "recovered after heal"],
        false => ["recovery time", "forced", "caught up after"],
    };
    let columns = [Number("at"), Text("fault"), Text("took effect"), Number("active for")];
    let columns = [&columns[..], &figures.map(Number)].concat();
    // A fault that never began has no time, so it comes last.
    let mut faults: Vec<&FaultSpan> = run.faults.iter().collect();
    faults.sort_by_key(|fault| began_ns(fault).unwrap_or(u64::MAX));
    let rows = html! { @for fault in faults { (fault_row(fault, run.results, times)) } };
    html! {
        section {
            h2 { "Faults" }
            @if run.faults.is_empty() {
                p { "No fault was injected." }
            } @else {
                (super::figures("Faults by kind", &figures::faults(run.results, times)))
                h3 { "All faults" }
                (table("All faults", &columns, &rows))
                @if times.are_outages {
                    p.note {
                        b { "New leader after: " } "the time from the fault to the first election of a leader during the outage. "
                        b { "Recovered after heal: " } "the time from the end of the fault to the first success of an operation that started after it."
                    }
                } @else if times.each.iter().any(|time| time.phases.is_some() || time.catch_up_ms.is_some()) {
                    p.note {
                        b { "Detection: " } "until the next leader is a candidate or has a higher term. "
                        b { "Election: " } "until that node leads. "
                        b { "First commit: " } "until a write is acknowledged. "
                        b { "Caught up after: " } "from the end of the fault until its nodes have all entries that the cluster had then. "
                        @if let Some(ms) = times.status_resolution_ms { "These times come from the status of each node, which was read every " (duration(ms)) "." }
                    }
                }
            }
        }
    }
}

fn began_ns(fault: &FaultSpan) -> Option<u64> {
    fault.applied_ns.or((fault.planned_ns > 0).then_some(fault.planned_ns))
}

fn fault_row(fault: &FaultSpan, results: &Results, times: &RecoveryTimes) -> Markup {
    let applied = |id| results.recovery.each.iter().find(|outage| outage.id == id);
    let recovery = applied(fault.id);
    let until_ns = fault.undone_ns.or(recovery.map(|recovery| recovery.outage_ended_ns));
    let detail = if fault.detail.is_empty() { fault.nodes.join(" ") } else { fault.detail.clone() };
    let active = match (fault.applied_ns, fault.undone_ns) {
        (Some(applied_ns), Some(undone_ns)) => duration(undone_ns.saturating_sub(applied_ns) as f64 / 1e6),
        (Some(_), None) => "until the end".to_owned(),
        (None, _) => "–".to_owned(),
    };
    html! {
        tr {
            td.number {
                @match fault.applied_ns {
                    Some(from_ns) => a href=(overview::link_around(from_ns as i64, until_ns.unwrap_or(from_ns) as i64)) { (seconds(from_ns)) },
                    None => (began_ns(fault).map_or_else(|| "–".to_owned(), seconds)),
                }
            }
            td { (fault.label) small { (detail) } }
            td { (proof(fault)) }
            td.number { (active) }
            @match (recovery, times.each.iter().find(|time| time.id == fault.id)) {
                (Some(outage), Some(time)) if times.are_outages => {
                    td.number { (time.time()) }
                    td.number { (duration_or_dash(outage.new_leader_ms)) }
                    td.number { (duration_or_dash(outage.after_heal_ms)) }
                }
                (_, Some(time)) => {
                    td.number {
                        @if let Some(cause) = &time.cause {
                            (time.time())
                            @if *cause != fault.kind { small { (cause) } }
                        } @else if let Some(other) = time.counted_with.and_then(applied) {
                            small { "see " (other.kind) " at " (seconds(other.applied_ns)) }
                        } @else {
                            small { "no client disturbed" }
                        }
                        @for (name, ms) in time.phases.into_iter().flat_map(Phases::named) { small { (name) " " (polled(ms, times)) } }
                    }
                    td.number { (duration_or_dash(Some(time.forced_ms).filter(|&ms| ms > 0.0))) }
                    td.number { (time.catch_up_ms.map_or_else(|| "–".to_owned(), |ms| polled(ms, times))) }
                }
                (_, None) => { td.number { "–" } td.number { "–" } td.number { "–" } }
            }
        }
    }
}

/// A time that comes from statuses. Below the time between two of them, only that bound is known.
fn polled(ms: f64, times: &RecoveryTimes) -> String {
    let bound_ms = times.status_resolution_ms.filter(|&resolution_ms| ms < resolution_ms);
    bound_ms.map_or_else(|| duration(ms), |bound_ms| format!("< {}", duration(bound_ms)))
}

fn proof(fault: &FaultSpan) -> Markup {
    html! {
        @if let Some(error) = &fault.error {
            (if fault.applied_ns.is_some() { "injected, with an error" } else { "could not be injected" })
            small { (prose(error)) }
        }
        @else if fault.proven() {
            "proven"
            @if let Some(evidence) = &fault.evidence { small { (prose(evidence)) } }
        }
        @else if fault.is_declined { "declined by the cluster" }
        @else if fault.applied_ns.is_some() { "applied, but not proven" }
        @else { "not injected" }
    }
}

pub(super) fn operations(results: &Results) -> Markup {
    html! {
        section {
            h2 { "Operations" }
            (super::figures("Outcomes and latency of operations", &figures::operations(results)))
            p.note {
                b { "fail: " } "the operation certainly did not take effect. "
                b { "info: " } "the outcome is unknown. The operation may have taken effect, or may still do so. "
                b { "Latency: " } "of successful operations, from their intended start."
                @if let Some(sentence) = self_checks(results) { " " b { (sentence) } }
            }
        }
    }
}

pub(super) fn checkers(results: &Results) -> Markup {
    let rows = html! {
        @for (name, checker) in &results.checkers {
            tr {
                th scope="row" { (name) }
                td { span class=(format!("verdict {}", checker.verdict)) { (checker.verdict) } }
                td { (prose(checker.seen.as_deref().unwrap_or("–"))) }
                td { (details(checker)) }
            }
        }
    };
    html! {
        section {
            h2 { "Checkers" }
            (table("Verdicts of the checkers", &[Text("checker"), Text("verdict"), Text("seen"), Text("details")], &rows))
        }
    }
}

/// Its reasons, remarks and figures, without those that the page shows elsewhere.
fn details(checker: &StoredCheck) -> Markup {
    let obstacle = checker.obstacle.as_ref().filter(|one| Some(&one.sentence) != checker.reason.as_ref());
    let figures = json!(Figures {
        crash_points: None,
        images: None,
        image: None,
        times: None,
        work: None,
        ..checker.figures.clone()
    });
    html! {
        @if let Some(obstacle) = obstacle { span { "could not judge: " (prose(&obstacle.sentence)) } (PreEscaped(" &nbsp; ")) }
        @for sentence in checker.sentences().iter().chain(&checker.remarks) { span { (prose(sentence)) } (PreEscaped(" &nbsp; ")) }
        @if let Some(work) = checker.figures.work { span { (format!("{:.0} % of the planned work", 100.0 * work)) } (PreEscaped(" &nbsp; ")) }
        @for (name, value) in figures.as_object().into_iter().flatten() {
            @if let Some(words) = words(value) { span { (name.replace('_', " ")) ": " (prose(&words)) } (PreEscaped(" &nbsp; ")) }
        }
    }
}

/// A figure without the signs of JSON. `None` if it is empty.
fn words(value: &Value) -> Option<String> {
    let listed = |all: Vec<String>| (!all.is_empty()).then(|| all.join(", "));
    let inner = |value: &Value| {
        words(value).map(|all| if value.is_object() || value.is_array() { format!("({all})") } else { all })
    };
    match value {
        Value::Null => None,
        Value::Bool(is_so) => Some(if *is_so { "yes" } else { "no" }.into()),
        Value::Number(number) => Some(
            number
                .as_f64()
                .filter(|_| number.is_f64())
                .map_or_else(|| number.to_string(), |exact| ((exact * 1e3).round() / 1e3).to_string()),
        ),
        Value::String(text) => Some(text.clone()),
        Value::Array(all) => listed(all.iter().filter_map(inner).collect()),
        Value::Object(all) => listed(
            all.iter()
                .filter_map(|(name, value)| Some(format!("{} {}", name.replace('_', " "), inner(value)?)))
                .collect(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measure::RunHistory;
    use crate::sample;

    #[test]
    fn a_figure_is_shown_without_the_signs_of_json() {
        let figure = json!({"by_node": {"n1": [1, 0.123_456], "n2": []}, "overloaded": false, "note": null});
        assert_eq!(words(&figure).as_deref(), Some("by node (n1 (1, 0.123)), overloaded no"));
    }

    #[test]
    fn a_fault_that_never_began_has_no_time_and_comes_last() {
        let fault =
            |label: &str, planned_ns| FaultSpan { label: label.into(), planned_ns, ..FaultSpan::default() };
        let all = [fault("first", 1_000_000_000), fault("skipped", 0), fault("second", 2_000_000_000)];
        let (results, history) = (sample::results(), RunHistory::default());
        let page = faults(
            &RunView { results: &results, history: &history, checked: None, faults: &all, leaders: &[] },
            &RecoveryTimes::default(),
        );
        let rows = page.0.split_once("All faults").expect("a table").1;
        let places = [">first<", ">second<", ">skipped<"].map(|label| rows.find(label).expect(label));
        assert!(places.is_sorted() && !rows.contains("0.00 s"), "{rows}");
    }
}
