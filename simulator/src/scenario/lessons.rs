//! Scenarios that teach Raft. Run them with `--trace`, and read what happens.

use super::lab::{ELECTION, Lab, ensure};
use super::{CUT, KILL, Need, Scenario, Script};
use crate::node_set::NodeSet;
use crate::switch::Switch;

pub(super) const SCENARIOS: [Scenario; 5] = [
    Scenario {
        name: "minority-leader",
        source: "paper, 5.4; dissertation, 6.4",
        summary: "a leader in the minority answers no client, and steps down when it notices",
        script: Script(5, &[CUT, Need::On(Switch::CheckQuorum)], minority_leader),
    },
    Scenario {
        name: "half-sent",
        source: "paper, 5.3",
        summary: "a leader crashes after only one follower has its entry: the entry may survive, and its client gets no answer",
        script: Script(5, &[CUT, KILL], half_sent),
    },
    Scenario {
        name: "slow-network",
        source: "paper, 5.6",
        summary: "messages take longer than election timeouts, which can depose a healthy leader; afterwards the cluster serves again",
        script: Script(5, &[Need::On(Switch::Delay), Need::Datagrams], slow_network),
    },
    Scenario {
        name: "majority-gone",
        source: "paper, 5.5",
        summary: "without a majority nothing is committed, and with it the cluster works again",
        script: Script(5, &[KILL], majority_gone),
    },
    Scenario {
        name: "log-repair",
        source: "paper, 5.3 and Figure 7",
        summary: "a new leader finds where other logs differ from its own, and repairs them",
        script: Script(5, &[CUT], log_repair),
    },
];

fn minority_leader(lab: &mut Lab<'_>) -> Result<(), String> {
    lab.one(5)?;
    let old = lab.one_leader()?;
    let minority = [old, (old + 1) % 5];
    lab.partition(&minority);
    let write = lab.submit(old);
    lab.leader_among(lab.world.cluster - NodeSet::from_iter(minority))?;
    let read = lab.promises(Switch::Read).then(|| lab.world.read(old));
    lab.wait_for(ELECTION, "the old leader steps down", |world| !world.leaders().has(old))?;
    ensure(!lab.succeeded(write) && !read.is_some_and(|read| lab.succeeded(read)), || {
        "the minority answered".into()
    })?;
    lab.heal();
    lab.one(5)
}

fn half_sent(lab: &mut Lab<'_>) -> Result<(), String> {
    lab.one(5)?;
    let old = lab.one_leader()?;
    lab.partition(&[old, (old + 1) % 5]);
    let write = lab.submit(old);
    lab.wait(100);
    lab.crash(old);
    ensure(!lab.succeeded(write), || "it was acknowledged by a minority".into())?;
    lab.heal();
    lab.one(4)?;
    lab.start(old);
    lab.one(5)
}

fn slow_network(lab: &mut Lab<'_>) -> Result<(), String> {
    lab.one(5)?;
    let leader = lab.one_leader()?;
    let term = lab.term(leader);
    lab.note("messages now take up to four election timeouts; all nodes are running");
    lab.slow(1200);
    lab.wait(10 * ELECTION);
    let is_deposed = !lab.leaders().contains(&leader) || lab.term(leader) != term;
    lab.note(if is_deposed { "the leader has lost its term" } else { "the leader has kept its term" });
    lab.reliable();
    lab.one(5)
}

fn majority_gone(lab: &mut Lab<'_>) -> Result<(), String> {
    lab.one(5)?;
    let leader = lab.one_leader()?;
    let (gone, left) = ([0, 1, 2].map(|step| (leader + step) % 5), (leader + 3) % 5);
    let term = lab.term(left);
    gone.iter().for_each(|&node| lab.crash(node));
    lab.submit(left);
    lab.nothing_is_committed()?;
    lab.no_leader()?;
    ensure(!lab.promises(Switch::PreVote) || lab.term(left) == term, || {
        "PreVote did not keep the term from growing".into()
    })?;
    lab.start(gone[0]);
    lab.one(3)?;
    gone.iter().for_each(|&node| lab.start(node));
    lab.one(5)
}

fn log_repair(lab: &mut Lab<'_>) -> Result<(), String> {
    for _ in 0..3 {
        lab.one(5)?;
        let leader = lab.one_leader()?;
        lab.disconnect(leader);
        (0..3).for_each(|_| _ = lab.submit(leader));
        lab.one(4)?;
        lab.heal();
    }
    lab.one(5)
}
