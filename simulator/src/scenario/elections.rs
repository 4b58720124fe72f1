//! Lab 2A: elections.

use super::lab::{ELECTION, Lab, ensure};
use super::{CUT, Scenario, Script};
use crate::switch::Switch;

pub(super) const SCENARIOS: [Scenario; 3] = [
    Scenario {
        name: "initial-election",
        source: "MIT 2A InitialElection",
        summary: "a new cluster elects one leader, all nodes have the same term, and both stay the same",
        script: Script(3, &[], initial),
    },
    Scenario {
        name: "re-election",
        source: "MIT 2A ReElection",
        summary: "leaders are partitioned and come back; without a quorum there is no leader",
        script: Script(3, &[CUT], again),
    },
    Scenario {
        name: "many-elections",
        source: "MIT 2A ManyElections",
        summary: "three of seven nodes are partitioned, nine times; the other four always have a leader",
        script: Script(7, &[CUT], many),
    },
];

fn initial(lab: &mut Lab<'_>) -> Result<(), String> {
    if lab.promises(Switch::Serves) {
        lab.one(3)?;
    } else {
        // The first part of the lab has no commands.
        lab.one_leader()?;
        lab.wait(ELECTION);
    }
    let leader = lab.one_leader()?;
    let term = lab.term(leader);
    ensure(term != Some(0), || "the term is 0".into())?;
    ensure((0..lab.nodes).all(|node| lab.term(node) == term), || "terms differ".into())?;
    lab.wait(2 * ELECTION);
    ensure(lab.term(leader) == term, || "the term changed without a reason".into())?;
    lab.one_leader().map(drop)
}

fn again(lab: &mut Lab<'_>) -> Result<(), String> {
    let first = lab.one_leader()?;
    lab.disconnect(first);
    let second = lab.one_leader()?;
    lab.connect(first);
    lab.wait(ELECTION);
    let kept = lab.one_leader()?;
    let may_change = !lab.promises(Switch::PreVote) || !lab.promises(Switch::CheckQuorum);
    ensure(may_change || kept == second, || "the return of the old leader replaced the new one".into())?;
    let (second, other) = (kept, (kept + 1) % 3);
    lab.disconnect(second);
    lab.disconnect(other);
    lab.wait(2 * ELECTION);
    lab.no_leader()?;
    lab.connect(other);
    lab.one_leader()?;
    lab.connect(second);
    lab.one_leader().map(drop)
}

fn many(lab: &mut Lab<'_>) -> Result<(), String> {
    lab.one_leader()?;
    for _ in 0..9 {
        let mut away = Vec::new();
        while away.len() < 3 {
            let node = lab.random(7) as usize;
            if !away.contains(&node) {
                away.push(node);
                lab.disconnect(node);
            }
        }
        lab.one_leader()?;
        away.into_iter().for_each(|node| lab.connect(node));
    }
    lab.one_leader().map(drop)
}
