//! `rafture sim --scenario`: runs the named scenarios, and prints their results.

use std::collections::BTreeSet;
use std::time::Instant;

use rafture_checker::verdict::Verdict;
use rafture_reports::text_drawing::plain;
use rafture_simulator::Subject;
use rafture_simulator::scenario::{self, Ending, Scenario};
use serde_json::{Value, json};

use super::program::Instance;
use super::{SimArguments, findings};
use crate::error::Error;

/// The results so far, as text and as JSON.
#[derive(Default)]
pub struct ScenarioResults {
    /// A scenario that was skipped has none.
    verdicts: Vec<Verdict>,
    objects: Vec<Value>,
    lines: Vec<String>,
}

/// A scenario that has just ended.
pub struct Played {
    /// The name that `--scenario` takes.
    pub name: &'static str,
    /// When it was started.
    pub began: Instant,
    /// What is wrong, if anything.
    pub finding: Option<String>,
    /// Virtual time that passed, in seconds.
    pub simulated_s: f64,
    /// Messages between nodes.
    pub messages: u64,
    /// The lines that come before its result.
    pub trace: Vec<String>,
}

/// The scenario with this name, or all.
pub(super) fn named(name: &str) -> Result<Vec<Scenario>, Error> {
    let is_chosen = |scenario: &Scenario| ["all", "list", scenario.name].contains(&name);
    let chosen: Vec<Scenario> = scenario::all().into_iter().filter(is_chosen).collect();
    let unknown = || Error::Argument(format!("no scenario is named `{name}` (hint: --scenario list)"));
    if chosen.is_empty() { Err(unknown()) } else { Ok(chosen) }
}

/// Prints the name, the source and the summary of each scenario.
pub fn list(all: impl Iterator<Item = [&'static str; 3]>, as_json: bool) -> Verdict {
    if as_json {
        let object = |[name, source, summary]: [&str; 3]| json!({ "scenario": name, "source": source, "summary": summary });
        println!("{}", json!({ "scenarios": Vec::from_iter(all.map(object)) }));
    } else {
        all.for_each(|[name, source, summary]| println!("{name:<28} {source}\n{:<28} {summary}", ""));
    }
    Verdict::Valid
}

/// Runs scenarios with an adaptor.
pub(super) fn run(
    scenarios: &[Scenario],
    mut instance: Instance,
    subject: &Subject,
    arguments: &SimArguments,
) -> Result<Verdict, Error> {
    let (mut results, mut warned) = (ScenarioResults::default(), BTreeSet::new());
    for scenario in scenarios {
        let (name, began, seed) = (scenario.name, Instant::now(), arguments.seed);
        let ending = scenario::run(scenario, &mut *instance.nodes, subject, seed, arguments.trace);
        let ending = match ending {
            Ok(ending) => ending,
            Err(error) => {
                // Ctrl-C also ends here, and the results so far must not be lost.
                drop(instance);
                if !results.objects.is_empty() {
                    results.verdicts.push(Verdict::Harness);
                    results.print(arguments.json, arguments.trace);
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
        let mut trace = Vec::from_iter(outcome.trace());
        trace.extend(findings::stacks(&outcome.stacks).filter(|_| arguments.trace));
        results.add(
            Played { name, began, finding, simulated_s, messages, trace },
            ("warnings", warnings),
            "",
        );
        let new = outcome.warnings.iter().filter(|warning| warned.insert(warning.signature().to_owned()));
        results.lines.extend(new.map(|warning| format!("  warning: {warning}")));
    }
    // A closed output ends this process at once, so the program must be gone before that.
    drop(instance);
    Ok(results.print(arguments.json, arguments.trace))
}

impl ScenarioResults {
    /// Each world has one more key in its object, and may have a `suffix` for its line.
    pub fn add(&mut self, played: Played, (key, value): (&str, Value), suffix: &str) {
        let Played { name, began, finding, simulated_s, messages, trace } = played;
        self.lines.extend(trace);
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
    pub fn print(self, as_json: bool, is_traced: bool) -> Verdict {
        let verdict = if self.verdicts.is_empty() { Verdict::Vacuous } else { Verdict::worst(self.verdicts) };
        if as_json {
            println!("{}", json!({ "verdict": verdict, "scenarios": self.objects }));
            return verdict;
        }
        self.lines.iter().for_each(|line| println!("{}", plain(line)));
        if verdict == Verdict::Invalid && !is_traced {
            println!("\nto see all events of a scenario, use --scenario NAME --trace");
        }
        verdict
    }
}
