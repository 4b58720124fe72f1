//! What `--lab` adds to a failure: its excerpt, the rules of the paper, and whether MIT's tester could have met it.

use rafture_simulator::scenario::course;
use rafture_simulator::{Outcome, Violation};

/// The excerpt has so many of the last events that matter.
const EVENTS: usize = 14;

/// The lines for the terminal. `extras` are what the run does and MIT's tester does not.
pub(super) fn of(violation: &Violation, outcome: &Outcome, extras: &[&str]) -> Vec<String> {
    let excerpt = outcome.excerpt(violation);
    let mut lines =
        vec!["  how it ends (n1 is peer 0; --trace shows all events, with your debug prints):".to_owned()];
    lines.extend(excerpt.iter().skip(excerpt.len().saturating_sub(EVENTS)).map(|event| format!("  {event}")));
    lines.extend(course::rules(violation).map(|rules| format!("  check against {rules}")));
    lines.push(match extras.is_empty() {
        true => "  MIT's tester has these kinds of faults too".to_owned(),
        false => format!("  this goes beyond MIT's tester, but Raft must tolerate it: {}", extras.join(", ")),
    });
    lines
}
