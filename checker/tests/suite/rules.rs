//! The catalogue of rules agrees with the manual, and with the spelling in JSON.

use rafture_checker::raft::rules::{Checks, Entry, RULES, SAMPLES, STEPS, TRACES};
use rafture_checker::raft::traces::Invariant;

/// The checks of one engine for a rule. An id is shown only if it differs from the name of the rule.
fn cell<E: Copy>(checks: &Checks<E>, name: &str, text: fn(E) -> String) -> String {
    let own = checks.0.iter().filter(|(rule, ..)| rule.entry().name == name);
    let texts = own.map(|&(_, id, evidence)| match id == name {
        true => text(evidence),
        false => format!("**{id}**: {}", text(evidence)),
    });
    Vec::from_iter(texts).join("; ")
}

#[test]
fn the_table_in_the_manual_is_the_catalogue() {
    let row = |&Entry { name, source, statement, .. }: &Entry| {
        let traces = cell(&TRACES, name, str::to_owned);
        let samples =
            cell(&SAMPLES, name, |all| Vec::from_iter(all.iter().map(|one| one.join("/"))).join(", "));
        let steps =
            cell(&STEPS, name, |parts| if parts.is_empty() { "yes".into() } else { parts.join(", ") });
        format!("| `{name}` | {source} | {statement} | {traces} | {samples} | {steps} |\n").replace("  ", " ")
    };
    let rows: String = RULES.iter().map(row).collect();
    let page = include_str!("../../../docs/raft-rules.md");
    assert!(page.contains(&format!("---|\n{rows}\n")), "docs/raft-rules.md needs these rows:\n{rows}");
}

#[test]
fn the_checks_of_traces_are_in_the_order_of_their_enum() {
    for &(_, id, _) in TRACES.0 {
        let stored = id.replace("self-check", "correct-steps");
        let invariant: Invariant = serde_json::from_value(stored.into()).expect("an invariant");
        assert_eq!(invariant.name(), id);
    }
    assert_eq!((Invariant::Progress.title(), STEPS.title("progress")), ("catch-up", "match-index"));
}
