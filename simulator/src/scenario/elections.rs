//! Lab 2A: elections.

use super::cluster::{ELECTION, TestCluster, ensure};
use super::{Scenario, Script};

pub(super) const SCENARIOS: [Scenario; 3] = [
    Scenario {
        name: "initial-election",
        source: "MIT 2A InitialElection",
        summary: "a new cluster elects one leader, all nodes have the same term, and both stay the same",
        script: Script::Steps(3, initial),
    },
    Scenario {
        name: "re-election",
        source: "MIT 2A ReElection",
        summary: "leaders are cut off and come back; without a quorum there is no leader",
        script: Script::Steps(3, again),
    },
    Scenario {
        name: "many-elections",
        source: "MIT 2A ManyElections",
        summary: "three of seven nodes are cut off, nine times; the other four always have a leader",
        script: Script::Steps(7, many),
    },
];

fn initial(cluster: &mut TestCluster) -> Result<(), String> {
    let leader = cluster.one_leader()?;
    cluster.wait(50);
    let term = cluster.term(leader);
    ensure(term.0 >= 1, || "the term is 0".into())?;
    ensure((0..cluster.nodes).all(|node| cluster.term(node) == term), || "terms differ".into())?;
    cluster.wait(2 * ELECTION);
    ensure(cluster.term(leader) == term, || format!("term {term} changed without a reason"))?;
    cluster.one_leader().map(drop)
}

fn again(cluster: &mut TestCluster) -> Result<(), String> {
    let first = cluster.one_leader()?;
    cluster.disconnect(first);
    let second = cluster.one_leader()?;
    cluster.connect(first);
    cluster.wait(ELECTION);
    let kept = cluster.one_leader()?;
    ensure(kept == second, || "the return of the old leader replaced the new one".into())?;
    let other = (0..3).find(|&node| node != second).expect("there are three");
    cluster.disconnect(second);
    cluster.disconnect(other);
    cluster.wait(2 * ELECTION);
    cluster.no_leader()?;
    cluster.connect(other);
    cluster.one_leader()?;
    cluster.connect(second);
    cluster.one_leader().map(drop)
}

fn many(cluster: &mut TestCluster) -> Result<(), String> {
    cluster.one_leader()?;
    for _ in 0..9 {
        let mut away = Vec::new();
        while away.len() < 3 {
            let node = cluster.random(7) as usize;
            if !away.contains(&node) {
                away.push(node);
                cluster.disconnect(node);
            }
        }
        cluster.one_leader()?;
        away.into_iter().for_each(|node| cluster.connect(node));
    }
    cluster.one_leader().map(drop)
}
