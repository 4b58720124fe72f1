//! `rafture sim --adaptor … --scenario`: the named scenarios, for any library that has what they need.

use std::collections::BTreeSet;
use std::time::Instant;

use rafture_checker::verdict::Verdict;
use rafture_reports::text_drawing::plain;
use rafture_simulator::scenario::{self, Ending, Scenario};
use rafture_simulator::{Subject, Violation};
use serde_json::json;

use super::Shared;
use super::program::Instance;
use crate::error::Error;

/// The scenario with this name, or all.
pub(super) fn named(name: &str) -> Result<Vec<Scenario>, Error> {
    let is_chosen = |scenario: &Scenario| ["all", "list", scenario.name].contains(&name);
    let chosen: Vec<Scenario> = scenario::all().into_iter().filter(is_chosen).collect();
    let unknown =
        || Error::Argument(format!("no scenario for adaptors is named `{name}` (hint: --scenario list)"));
    if chosen.is_empty() { Err(unknown()) } else { Ok(chosen) }
}

pub(super) fn list() -> Verdict {
    for Scenario { name, source, summary, .. } in scenario::all() {
        println!("{name:<28} {source}\n{:<28} {summary}", "");
    }
    Verdict::Valid
}

/// Runs scenarios. If all are skipped, that proves nothing.
pub(super) fn run(
    scenarios: &[Scenario],
    mut instance: Instance,
    subject: &Subject,
    shared: &Shared<'_>,
) -> Result<Verdict, Error> {
    let (mut verdicts, mut objects, mut lines) = (Vec::new(), Vec::new(), Vec::new());
    let mut warned = BTreeSet::new();
    for scenario in scenarios {
        let (name, began) = (scenario.name, Instant::now());
        let ending = scenario::run(scenario, &mut *instance.nodes, subject, shared.seed, shared.trace);
        let (outcome, expected) =
            match ending.map_err(|trouble| Error::Cluster(format!("{name}: {trouble}")))? {
                Ending::Played(outcome, expected) => (outcome, expected),
                Ending::Skipped(lack) => {
                    lines.push(format!("{name:<28} skipped: it needs {lack}"));
                    objects.push(json!({ "scenario": name, "verdict": Verdict::Vacuous, "needs": lack }));
                    continue;
                }
            };
        let broken = outcome.violation.as_ref().map(ToString::to_string);
        let warnings: Vec<String> = outcome.warnings.iter().map(ToString::to_string).collect();
        let (finding, seconds) = (broken.or(expected), began.elapsed().as_secs_f64());
        let (simulated, messages) = (outcome.time as f64 / 1e6, outcome.messages);
        let verdict = if finding.is_some() { Verdict::Invalid } else { Verdict::Valid };
        verdicts.push(verdict);
        lines.extend(outcome.events.iter().map(ToString::to_string));
        let result = finding.as_deref().unwrap_or("valid");
        lines.push(format!("{name:<28} {result}: {simulated:.1} s in {seconds:.2} s, {messages} messages"));
        let is_first = |warning: &&Violation| warned.insert(warning.signature().to_owned());
        lines.extend(outcome.warnings.iter().filter(is_first).map(|warning| format!("  warning: {warning}")));
        objects.push(json!({
            "scenario": name, "verdict": verdict, "finding": finding, "simulated_s": simulated, "seconds": seconds, "messages": messages,
            "warnings": warnings,
        }));
    }
    if verdicts.contains(&Verdict::Invalid) && !shared.trace {
        lines.push("\nto see all events of a scenario, use --scenario NAME --trace".into());
    }
    // A closed output ends this process at once, so the program must be gone before that.
    drop(instance);
    let verdict = if verdicts.is_empty() { Verdict::Vacuous } else { Verdict::worst(verdicts) };
    if shared.json {
        println!("{}", json!({ "verdict": verdict, "scenarios": objects }));
    } else {
        lines.iter().for_each(|line| println!("{}", plain(line)));
    }
    Ok(verdict)
}
