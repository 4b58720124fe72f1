//! Named scenarios: the tests of MIT's Raft labs (6.5840, labs 3 and 4), and situations that teach Raft.
//!
//! A scenario is a function that works on a `TestCluster`: it cuts links, crashes nodes, sends commands, waits, and
//! checks the result. The limits of the labs on messages, bytes and time apply. Time is virtual.
//!
//! | module | scenarios |
//! |---|---|
//! | `elections`, `agreement`, `persistence`, `snapshots` | labs 2A to 2D |
//! | `service` | the key-value service of labs 3 and 4 |
//! | `lessons` | what teaches Raft |
//! | `deep_bugs` | saved plans that show the planted bugs of tiers 4 and 5 |

mod agreement;
mod cluster;
mod deep_bugs;
mod elections;
mod lessons;
mod persistence;
mod service;
mod snapshots;

use rafture_node::rules::Rules;

use crate::{Finding, Outcome, Plan, panics};
use cluster::TestCluster;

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
    /// A number of nodes, and what to do with them.
    Steps(usize, fn(&mut TestCluster) -> Result<(), String>),
    /// A plan that a search has found.
    Saved(&'static Plan),
}

/// Every scenario.
pub fn all() -> Vec<Scenario> {
    [
        &elections::SCENARIOS[..],
        &agreement::SCENARIOS,
        &persistence::SCENARIOS,
        &snapshots::SCENARIOS,
        &service::SCENARIOS,
        &lessons::SCENARIOS,
        &deep_bugs::scenarios(),
    ]
    .concat()
}

/// The scenario with this name.
///
/// # Errors
/// A message that says how to list them.
pub fn find(name: &str) -> Result<Scenario, String> {
    let found = all().into_iter().find(|scenario| scenario.name == name);
    found.ok_or_else(|| format!("unknown scenario `{name}` (hint: `rafture sim --scenario list` has all)"))
}

/// Runs a scenario with nodes that follow `rules`. The seed decides the timing; a saved plan has its own timing with seed 1. If `traced`,
/// the outcome has a line for each event.
pub fn run(scenario: &Scenario, seed: u64, rules: Rules, traced: bool) -> Outcome {
    match scenario.script {
        Script::Steps(nodes, steps) => {
            let mut cluster = TestCluster::new(nodes, seed, rules, traced);
            match panics::catch(|| steps(&mut cluster)) {
                Ok(result) => cluster.finish(result),
                Err(panic) => Outcome::of(cluster.world, Some(Finding::Crash(panic))),
            }
        }
        Script::Saved(saved) => {
            let mut plan = Plan { seed: saved.seed.wrapping_add(seed).wrapping_sub(1), ..saved.clone() };
            plan.options.rules = rules;
            crate::run(&plan, traced)
        }
    }
}
