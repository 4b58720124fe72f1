//! The named scenarios of the built-in node.
//!
//! Most are [those for any library](rafture_simulator::scenario), which it runs through its adaptor. `own` has those that need more of the
//! node, and `deep_bugs` has saved plans that show the planted bugs of tiers 4 and 5.

mod deep_bugs;
mod own;

use std::time::Duration;

use rafture_adaptor::host::Host;
use rafture_node::rules::Rules;
use rafture_simulator::Subject;
use rafture_simulator::scenario::{self as general, Ending};

use crate::broken::Broken;
use crate::run::catch_panic;
use crate::world::World;
use crate::{Outcome, Plan, Problem};
pub use deep_bugs::saved;
use rafture_simulated_node::adaptor::BuiltIn;

/// A scenario.
#[derive(Clone, Copy)]
pub struct Scenario {
    /// The name that `--scenario` takes.
    pub name: &'static str,
    /// Where it comes from.
    pub source: &'static str,
    /// What happens, and what the result must be.
    pub summary: &'static str,
    script: Script,
}

#[derive(Clone, Copy)]
enum Script {
    /// It is the same for any library.
    General(general::Scenario),
    /// A number of nodes, and what to do with them.
    Steps(usize, fn(&mut World) -> Result<(), String>),
    /// A plan that a search has found.
    Saved(&'static Plan),
}

/// Every scenario.
pub fn all() -> Vec<Scenario> {
    let of = |scenario: general::Scenario| {
        let general::Scenario { name, source, summary, .. } = scenario;
        Scenario { name, source, summary, script: Script::General(scenario) }
    };
    general::all().into_iter().map(of).chain(own::SCENARIOS).chain(deep_bugs::scenarios()).collect()
}

/// The scenario with this name.
///
/// # Errors
/// A message that says how to list them.
pub fn find(name: &str) -> Result<Scenario, String> {
    let found = all().into_iter().find(|scenario| scenario.name == name);
    found.ok_or_else(|| {
        format!("unknown scenario `{name}` (hint: `cargo xtask world --scenario list` has all)")
    })
}

/// Runs a scenario with nodes that follow `rules`. The seed decides the timing; a saved plan has its own timing with seed 1. If `traced`,
/// the outcome has a line for each event.
pub fn run(scenario: &Scenario, seed: u64, rules: Rules, traced: bool) -> Outcome {
    match scenario.script {
        Script::General(scenario) => run_general(&scenario, seed, rules, traced),
        Script::Steps(nodes, steps) => {
            let mut world = own::cluster(nodes, seed, rules, traced);
            let problem = match catch_panic(|| steps(&mut world)) {
                Ok(result) => {
                    world.broken.take().map(Problem::Invariant).or(result.err().map(Problem::Scenario))
                }
                Err(panic) => Some(Problem::Crash(panic)),
            };
            Outcome::of(world, problem)
        }
        Script::Saved(saved) => {
            let mut plan = Plan { seed: saved.seed.wrapping_add(seed).wrapping_sub(1), ..saved.clone() };
            plan.options.rules = rules;
            crate::run(&plan, traced)
        }
    }
}

fn run_general(scenario: &general::Scenario, seed: u64, rules: Rules, traced: bool) -> Outcome {
    let mut host = Host::new(BuiltIn::new(rules));
    let ending = Subject::of(&mut host)
        .and_then(|subject| general::run(scenario, &mut host, &subject.strict(), seed, traced));
    let (outcome, expected) = match ending {
        Ok(Ending::Played(outcome, expected)) => (*outcome, expected),
        Ok(Ending::Skipped(lack)) => unreachable!("the built-in node has {lack}"),
        Err(error) => (Default::default(), Some(error.message)),
    };
    let broken = outcome.violation.map(|violation| Problem::Invariant(Broken::general(&violation)));
    Outcome {
        problem: broken.or(expected.map(Problem::Scenario)),
        acknowledged: outcome.acknowledged,
        committed: outcome.committed,
        events: outcome.steps,
        messages: (outcome.messages, host.adaptor().bytes()),
        simulated: Duration::from_micros(outcome.time),
        situations: Default::default(),
        trace: outcome.events.iter().map(ToString::to_string).collect(),
    }
}
