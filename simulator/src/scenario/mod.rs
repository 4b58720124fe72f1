//! Named scenarios: the tests of MIT's Raft labs (6.5840, labs 3 and 4), and situations that teach Raft.
//!
//! A scenario is a function that works on a `Lab`: it cuts links, crashes nodes, proposes commands, waits, and checks the result. The
//! general checks of safety run all the time, so a scenario checks only that something happens, or that nothing does.
//!
//! | module | scenarios |
//! |---|---|
//! | `elections`, `agreement`, `persistence`, `snapshots` | labs 2A to 2D |
//! | `service` | the key-value service of labs 3 and 4 |
//! | `lessons` | what teaches Raft |
//!
//! `course` explains failures in the terms of the labs.

mod agreement;
pub mod course;
mod elections;
mod lab;
mod lessons;
mod persistence;
mod service;
mod snapshots;

use rafture_adaptor::Network;
use rafture_adaptor::host::Nodes;

use crate::switch::Switch;
use crate::world::World;
use crate::{Case, Outcome, ProtocolError, Subject};
use lab::Lab;

/// A scenario.
#[derive(Debug, Clone, Copy)]
pub struct Scenario {
    /// The name that `--scenario` takes.
    pub name: &'static str,
    /// Where it comes from.
    pub source: &'static str,
    /// What happens, and what the result must be.
    pub summary: &'static str,
    script: Script,
}

/// A number of nodes, what the library must have, and what to do with it.
#[derive(Debug, Clone, Copy)]
struct Script(usize, &'static [Need], fn(&mut Lab<'_>) -> Result<(), String>);

#[derive(Debug, Clone, Copy)]
enum Need {
    On(Switch),
    Datagrams,
}

const KILL: Need = Need::On(Switch::Kill);
const CUT: Need = Need::On(Switch::Partition);
const LOSS: Need = Need::On(Switch::Loss);
const SNAPSHOT: Need = Need::On(Switch::Snapshot);

/// How a scenario has ended.
#[derive(Debug, Clone)]
pub enum Ending {
    /// It was not run, because the adaptor lacks this.
    Skipped(String),
    /// It was run. The text is what it has expected in vain, if anything. A violation in the outcome comes before that.
    Played(Box<Outcome>, Option<String>),
}

/// Every scenario.
pub fn all() -> Vec<Scenario> {
    let labs =
        [&elections::SCENARIOS[..], &agreement::SCENARIOS, &persistence::SCENARIOS, &snapshots::SCENARIOS];
    [&labs.concat()[..], &service::SCENARIOS, &lessons::SCENARIOS].concat()
}

/// Runs a scenario with the first value of each setting, unless it needs another. The seed decides the timing.
///
/// # Errors
/// If the adaptor does not follow the protocol.
pub fn run(
    scenario: &Scenario,
    nodes: &mut dyn Nodes,
    subject: &Subject,
    seed: u64,
    is_recorded: bool,
) -> Result<Ending, ProtocolError> {
    let Script(count, needs, script) = scenario.script;
    let mut case = Case::plain(subject, count, (seed ^ seed >> 32) as u32);
    let names =
        needs.iter().filter_map(|need| if let Need::On(switch) = need { Some(switch.name()) } else { None });
    case.settings = subject.settings_with(&names.collect::<Vec<_>>()).unwrap_or(case.settings);
    let switches = subject.switches(&case.settings, &[]);
    for need in needs {
        match *need {
            Need::On(switch) if !switches.has(switch) => {
                return Ok(Ending::Skipped(format!("`{}`", switch.name())));
            }
            Need::Datagrams if subject.description.network != Network::Datagrams => {
                return Ok(Ending::Skipped("datagrams".into()));
            }
            Need::On(_) | Need::Datagrams => {}
        }
    }
    let ending = play(World::new(nodes, subject, &case, is_recorded), script)?;
    if let Ending::Played(outcome, _) = &ending {
        outcome.confirm(|| match play(World::new(nodes, subject, &case, false), script) {
            Ok(Ending::Played(again, _)) => Some(*again),
            _ => None,
        })?;
    }
    Ok(ending)
}

fn play(world: World<'_>, script: fn(&mut Lab<'_>) -> Result<(), String>) -> Result<Ending, ProtocolError> {
    let mut lab = Lab::new(world);
    if !lab.has_roles() {
        return Outcome::of(lab.world).map(|_| Ending::Skipped("`role` in the status".into()));
    }
    let (expected, mut world) = (script(&mut lab).err(), lab.world);
    let stacks =
        if expected.is_some() && world.end.is_none() { world.stacks(world.cluster) } else { Vec::new() };
    let mut outcome = Outcome::of(world)?;
    outcome.stacks.extend(stacks);
    Ok(Ending::Played(Box::new(outcome), expected))
}
