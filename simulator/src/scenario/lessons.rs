//! Scenarios that teach Raft. Run them with `--trace`, and read what happens.

use super::cluster::{ELECTION, TestCluster, ensure};
use super::{Scenario, Script};

pub(super) const SCENARIOS: [Scenario; 6] = [
    Scenario {
        name: "minority-leader",
        source: "paper, 5.4; dissertation, 6.4",
        summary: "a leader in the minority answers no client, and steps down when it notices",
        script: Script::Steps(5, minority_leader),
    },
    Scenario {
        name: "half-sent",
        source: "paper, 5.3",
        summary: "a leader crashes after only one follower has its entry: the entry may survive, and its client gets no answer",
        script: Script::Steps(5, half_sent),
    },
    Scenario {
        name: "slow-network",
        source: "paper, 5.6",
        summary: "messages take longer than election timeouts, which causes one false election after another",
        script: Script::Steps(5, slow_network),
    },
    Scenario {
        name: "split-votes",
        source: "paper, 5.2 and 9.3",
        summary: "all nodes are candidates at the same time and none wins, until their timeouts differ",
        script: Script::Steps(5, split_votes),
    },
    Scenario {
        name: "majority-gone",
        source: "paper, 5.5",
        summary: "without a majority nothing is committed, and with it the cluster works again",
        script: Script::Steps(5, majority_gone),
    },
    Scenario {
        name: "log-repair",
        source: "paper, 5.3 and Figure 7",
        summary: "a new leader finds where other logs differ from its own, and repairs them",
        script: Script::Steps(5, log_repair),
    },
];

fn minority_leader(cluster: &mut TestCluster) -> Result<(), String> {
    let old = cluster.one_leader()?;
    cluster.one("before", 5)?;
    cluster.partition(&[old, (old + 1) % 5]);
    let write = cluster.submit(old, &["RPUSH", "log", "in vain"]);
    let read = cluster.submit(old, &["LRANGE", "log", "0", "-1"]);
    cluster
        .wait_for(ELECTION, "a new leader", |cluster| cluster.leaders().iter().any(|&node| node != old))?;
    cluster.wait_for(ELECTION, "the old leader steps down", |cluster| !cluster.leaders().contains(&old))?;
    ensure(!cluster.succeeded(write) && !cluster.succeeded(read), || "the minority answered".into())?;
    cluster.heal();
    cluster.one("after", 5)?;
    ensure(cluster.agreed(old) == ["before", "after"], || format!("{:?}", cluster.agreed(old)))
}

fn half_sent(cluster: &mut TestCluster) -> Result<(), String> {
    let old = cluster.one_leader()?;
    cluster.one("before", 5)?;
    let (with, without): (Vec<usize>, Vec<usize>) =
        (0..5).filter(|&node| node != old).partition(|&node| node == (old + 1) % 5);
    without.iter().for_each(|&node| cluster.disconnect(node));
    let write = cluster.submit(old, &["RPUSH", "log", "half sent"]);
    let last = cluster.last(old);
    cluster.wait_for(100, "one follower has the entry", |cluster| cluster.last(with[0]) >= last)?;
    cluster.crash(old);
    without.iter().for_each(|&node| cluster.connect(node));
    cluster.one("after", 4)?;
    ensure(!cluster.succeeded(write), || "it was acknowledged by a minority".into())?;
    cluster.start(old);
    cluster.one("last", 5)?;
    let logs: Vec<Vec<String>> = (0..5).map(|node| cluster.agreed(node)).collect();
    ensure(logs.iter().all(|log| *log == logs[0]), || format!("{logs:?}"))
}

fn slow_network(cluster: &mut TestCluster) -> Result<(), String> {
    let leader = cluster.one_leader()?;
    cluster.one("before", 5)?;
    let term = cluster.term(leader);
    cluster.note("messages now take up to 600 ms; all nodes are running");
    cluster.slow(600);
    cluster.wait(10 * ELECTION);
    let latest = (0..5).map(|node| cluster.term(node)).max().unwrap_or(term);
    ensure(latest.0 > term.0, || "there was no false election, although the network is slow".into())?;
    cluster.reliable();
    cluster.one("after", 5).map(drop)
}

fn split_votes(cluster: &mut TestCluster) -> Result<(), String> {
    let leader = cluster.one_leader()?;
    cluster.note("all election timeouts are now the same and messages are slow, so all nodes become candidates at once");
    let options = &mut cluster.world.plan.options;
    let wide = options.election_timeout;
    options.election_timeout = (wide.0, wide.0);
    cluster.slow(40);
    (0..5).for_each(|node| cluster.crash(node));
    (0..5).for_each(|node| cluster.start(node));
    cluster.wait(3 * ELECTION);
    let term = (0..5).map(|node| cluster.term(node)).max().unwrap_or_default();
    cluster.note("election timeouts are random again");
    cluster.world.plan.options.election_timeout = wide;
    cluster.reliable();
    (0..5).for_each(|node| cluster.crash(node));
    (0..5).for_each(|node| cluster.start(node));
    let next = cluster.one_leader()?;
    cluster.one("after", 5)?;
    let won = cluster.term(next).0 - term.0;
    ensure(won <= 4, || format!("it took {won} terms after n{} to elect n{}", leader + 1, next + 1))
}

fn majority_gone(cluster: &mut TestCluster) -> Result<(), String> {
    let before = cluster.one("before", 5)?;
    let leader = cluster.one_leader()?;
    let gone: Vec<usize> = (0..3).map(|step| (leader + step) % 5).collect();
    gone.iter().for_each(|&node| cluster.crash(node));
    cluster.wait(5 * ELECTION);
    cluster.no_leader()?;
    let left = (leader + 3) % 5;
    ensure(cluster.commit(left) <= before, || "something was committed without a majority".into())?;
    ensure(cluster.term(left).0 < 3, || {
        format!("PreVote did not keep the term from growing: {}", cluster.term(left))
    })?;
    cluster.start(gone[0]);
    cluster.one("after", 3)?;
    gone.iter().for_each(|&node| cluster.start(node));
    cluster.one("last", 5).map(drop)
}

fn log_repair(cluster: &mut TestCluster) -> Result<(), String> {
    cluster.one("common", 5)?;
    for round in 0..3 {
        let leader = cluster.one_leader()?;
        cluster.partition(&[leader]);
        for number in 0..3 {
            cluster.submit(leader, &["RPUSH", "log", &format!("of n{} alone, {round}.{number}", leader + 1)]);
        }
        cluster.wait_for(5 * ELECTION, "another leader", |cluster| {
            cluster.leaders().iter().any(|&node| node != leader)
        })?;
        let next = cluster.leaders().into_iter().find(|&node| node != leader).unwrap_or(leader);
        let number = cluster.submit(next, &["RPUSH", "log", &format!("agreed {round}")]);
        cluster.wait_for_reply(number)?;
        cluster.heal();
    }
    cluster.one("last", 5)?;
    let logs: Vec<Vec<String>> = (0..5).map(|node| cluster.agreed(node)).collect();
    ensure(logs.iter().all(|log| *log == logs[0]), || format!("{logs:?}"))?;
    ensure(logs[0].iter().all(|value| !value.contains("alone")), || format!("{:?}", logs[0]))
}
