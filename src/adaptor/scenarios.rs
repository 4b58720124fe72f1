//! `rafture sim --scenario`: runs the named scenarios with an adaptor or with the built-in node, and prints their results.

use std::collections::BTreeSet;
use std::time::Instant;

use rafture_checker::verdict::Verdict;
use rafture_reports::text_drawing::plain;
use rafture_simulated_node::scenario as built_in;
use rafture_simulator::Subject;
use rafture_simulator::scenario::{self, Ending, Scenario};
use serde_json::{Value, json};

use super::program::Instance;
use super::{Shared, findings};
use crate::error::Error;

/// The results so far, as text and as JSON.
#[derive(Default)]
struct Results {
    /// A scenario that was skipped has none.
    verdicts: Vec<Verdict>,
    objects: Vec<Value>,
    lines: Vec<String>,
}

/// A scenario that has just ended.
struct Played {
    name: &'static str,
    began: Instant,
    finding: Option<String>,
    simulated_s: f64,
    messages: u64,
}

/// The scenario for adaptors with this name, or all.
pub(super) fn named(name: &str) -> Result<Vec<Scenario>, Error> {
    let is_chosen = |scenario: &Scenario| ["all", "list", scenario.name].contains(&name);
    let chosen: Vec<Scenario> = scenario::all().into_iter().filter(is_chosen).collect();
    let unknown =
        || Error::Argument(format!("no scenario for adaptors is named `{name}` (hint: --scenario list)"));
    if chosen.is_empty() { Err(unknown()) } else { Ok(chosen) }
}

/// Prints the name, the source and the summary of each scenario.
pub(super) fn list(all: impl Iterator<Item = [&'static str; 3]>, as_json: bool) -> Verdict {
    if as_json {
        let object = |[name, source, summary]: [&str; 3]| json!({ "scenario": name, "source": source, "summary": summary });
        println!("{}", json!({ "scenarios": Vec::from_iter(all.map(object)) }));
    } else {
        all.for_each(|[name, source, summary]| println!("{name:<28} {source}\n{:<28} {summary}", ""));
    }
    Verdict::Valid
}

/// Lists or runs scenarios without an adaptor. The built-in node has more of them, and knows the size of its messages.
pub(crate) fn run_built_in(name: &str, shared: &Shared) -> Result<Verdict, Error> {
    let all = built_in::all();
    let chosen = match name {
        "list" => return Ok(list(all.iter().map(|one| [one.name, one.source, one.summary]), shared.json)),
        "all" => all,
        name => vec![built_in::find(name).map_err(Error::Argument)?],
    };
    let mut results = Results::default();
    for scenario in chosen {
        let (name, began) = (scenario.name, Instant::now());
        let outcome = built_in::run(&scenario, shared.seed.unwrap_or(1), shared.rules(), shared.trace);
        let (messages, bytes) = outcome.messages;
        let finding = outcome.finding.map(|finding| finding.to_string());
        let played = Played { name, began, finding, simulated_s: outcome.simulated.as_secs_f64(), messages };
        results.lines.extend(outcome.trace);
        results.add(played, ("bytes", json!(bytes)), &format!(", {bytes} bytes"));
    }
    Ok(results.print(shared))
}

/// Runs scenarios with an adaptor.
pub(super) fn run(
    scenarios: &[Scenario],
    mut instance: Instance,
    subject: &Subject,
    shared: &Shared,
) -> Result<Verdict, Error> {
    let (mut results, mut warned) = (Results::default(), BTreeSet::new());
    for scenario in scenarios {
        let (name, began, seed) = (scenario.name, Instant::now(), shared.first_seed());
        let ending = scenario::run(scenario, &mut *instance.nodes, subject, seed, shared.trace);
        let ending = match ending {
            Ok(ending) => ending,
            Err(error) => {
                // Ctrl-C also ends here, and the results so far must not be lost.
                drop(instance);
                if !results.objects.is_empty() {
                    results.verdicts.push(Verdict::Harness);
                    results.print(shared);
                }
                return Err(Error::Cluster(format!("{name}: {error}")));
            }
        };
        let (outcome, expected) = match ending {
            Ending::Played(outcome, expected) => (outcome, expected),
            Ending::Skipped(lack) => {
                results.lines.push(format!("{name:<28} skipped: it needs {lack}"));
                results.objects.push(json!({ "scenario": name, "verdict": Verdict::Vacuous, "needs": lack }));
                continue;
            }
        };
        let finding = outcome.violation.as_ref().map(ToString::to_string).or(expected);
        let (simulated_s, messages) = (outcome.time as f64 / 1e6, outcome.messages);
        let warnings = outcome.warnings.iter().map(ToString::to_string).collect();
        results.lines.extend(outcome.trace());
        results.lines.extend(findings::stacks(&outcome.stacks).filter(|_| shared.trace));
        results.add(Played { name, began, finding, simulated_s, messages }, ("warnings", warnings), "");
        let new = outcome.warnings.iter().filter(|warning| warned.insert(warning.signature().to_owned()));
        results.lines.extend(new.map(|warning| format!("  warning: {warning}")));
    }
    // A closed output ends this process at once, so the program must be gone before that.
    drop(instance);
    Ok(results.print(shared))
}

impl Results {
    /// Each world has one more key in its object, and may have a `suffix` for its line.
    fn add(&mut self, played: Played, (key, value): (&str, Value), suffix: &str) {
        let Played { name, began, finding, simulated_s, messages } = played;
        let (seconds, result) = (began.elapsed().as_secs_f64(), finding.as_deref().unwrap_or("valid"));
        let verdict = if finding.is_some() { Verdict::Invalid } else { Verdict::Valid };
        self.verdicts.push(verdict);
        let figures = format!("{simulated_s:.1} s in {seconds:.2} s, {messages} messages{suffix}");
        self.lines.push(format!("{name:<28} {result}: {figures}"));
        self.objects.push(json!({
            "scenario": name, "verdict": verdict, "finding": finding, "simulated_s": simulated_s,
            "seconds": seconds, "messages": messages, key: value,
        }));
    }

    /// If all scenarios were skipped, that proves nothing.
    fn print(self, shared: &Shared) -> Verdict {
        let verdict = if self.verdicts.is_empty() { Verdict::Vacuous } else { Verdict::worst(self.verdicts) };
        if shared.json {
            println!("{}", json!({ "verdict": verdict, "scenarios": self.objects }));
            return verdict;
        }
        self.lines.iter().for_each(|line| println!("{}", plain(line)));
        if verdict == Verdict::Invalid && !shared.trace {
            println!("\nto see all events of a scenario, use --scenario NAME --trace");
        }
        verdict
    }
}
