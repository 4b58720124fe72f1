//! How much each checker has seen, in a few words. A checker that passes says nothing about the rest.

use rafture_reports::counted;
use rafture_reports::measure::operation_counts;
use rafture_reports::results::{CheckerResult, SHORTFALL};
use serde_json::Value;

use super::{Checkers, Evidence, INVARIANTS, SEEN};
use crate::run::history::check_name;

/// Adds the words to each result that has none of its own.
pub(super) fn add(evidence: &Evidence<'_>, checkers: &mut Checkers) {
    for (name, checker) in checkers {
        if let Some(words) = words(name, checker, evidence) {
            checker.details.entry(SEEN).or_insert(words.into());
        }
    }
}

fn words(name: &str, checker: &CheckerResult, evidence: &Evidence<'_>) -> Option<String> {
    let count = |detail: &str, noun| Some(counted(checker.details.get(detail)?.as_u64()?, noun));
    let seconds = |ns: u64| format!("{:.1} s", ns as f64 / 1e9);
    let (end_ns, faults) = (evidence.history.last_event_ns(), evidence.faults);
    Some(match name {
        "load" if checker.details.contains_key(SHORTFALL) => checker.details[SHORTFALL].as_str()?.to_owned(),
        "operations" | "availability" | "load" => {
            let counts = operation_counts(evidence.history);
            let (ok, invoked) =
                counts.values().fold((0, 0), |sum, one| (sum.0 + one.ok, sum.1 + one.invoked));
            format!("{}, and {} % succeeded", counted(invoked, "operation"), 100 * ok / invoked.max(1))
        }
        "faults" => {
            let proven = faults.iter().filter(|fault| fault.proven()).count();
            let rest = if proven < faults.len() { "; `faults.jsonl` says why the rest did not" } else { "" };
            format!("{proven} of {} took effect{rest}", counted(faults.len() as u64, "fault"))
        }
        "crashes" => format!("{} for {}", counted(evidence.nodes.len() as u64, "node"), seconds(end_ns)),
        "recovery" => {
            format!(
                "{} after the healing",
                seconds(end_ns.saturating_sub(evidence.healed_ns.unwrap_or(end_ns)))
            )
        }
        INVARIANTS => format!("{} in {}", count("events", "event")?, count("nodes", "trace")?),
        "assertions" => count("assertions", "assertion")?,
        "checks" => {
            let runs = checker.details.get("runs")?.as_object()?.values().filter_map(Value::as_u64);
            counted(runs.sum(), "call")
        }
        _ if name.starts_with(&check_name(None)) => {
            format!("{} on {}", count("operations", "operation")?, count("keys", "key")?)
        }
        _ => return None,
    })
}
