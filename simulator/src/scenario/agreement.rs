//! Lab 2B: logs agree, with no more messages and bytes than necessary.

use super::cluster::{ELECTION, TestCluster, ensure};
use super::{Scenario, Script};
use rafture_node::raft::Index;

pub(super) const SCENARIOS: [Scenario; 9] = [
    Scenario {
        name: "basic-agree",
        source: "MIT 2B BasicAgree",
        summary: "three commands get consecutive indexes, and none is committed before it is sent",
        script: Script::Steps(3, basic),
    },
    Scenario {
        name: "rpc-bytes",
        source: "MIT 2B RPCBytes",
        summary: "every command is sent to every node only once",
        script: Script::Steps(3, bytes),
    },
    Scenario {
        name: "follower-failure",
        source: "MIT 2B FollowerFailure",
        summary: "commands are committed without one follower, but not without both",
        script: Script::Steps(3, follower_failure),
    },
    Scenario {
        name: "leader-failure",
        source: "MIT 2B LeaderFailure",
        summary: "commands are committed after one leader is cut off, but not after the second",
        script: Script::Steps(3, leader_failure),
    },
    Scenario {
        name: "fail-agree",
        source: "MIT 2B FailAgree",
        summary: "a follower that was cut off catches up after it is connected again",
        script: Script::Steps(3, fail_agree),
    },
    Scenario {
        name: "fail-no-agree",
        source: "MIT 2B FailNoAgree",
        summary: "nothing is committed while three of five nodes are cut off",
        script: Script::Steps(5, fail_no_agree),
    },
    Scenario {
        name: "concurrent-starts",
        source: "MIT 2B ConcurrentStarts",
        summary: "five concurrent commands are all committed",
        script: Script::Steps(3, concurrent),
    },
    Scenario {
        name: "rejoin",
        source: "MIT 2B Rejoin",
        summary: "a leader that was cut off comes back with uncommitted entries, and removes them",
        script: Script::Steps(3, rejoin),
    },
    Scenario {
        name: "backup",
        source: "MIT 2B Backup and Count",
        summary: "long logs that differ are repaired quickly, and an idle cluster sends few messages",
        script: Script::Steps(5, backup),
    },
];

fn basic(cluster: &mut TestCluster) -> Result<(), String> {
    let leader = cluster.one_leader()?;
    cluster.wait(100);
    for number in 0..3_u64 {
        // The first entry is the leader's own.
        let before = cluster.commit(leader);
        ensure(before == Index(1 + number), || format!("{before} entries before command {number}"))?;
        let index = cluster.one(&number.to_string(), 3)?;
        ensure(index == before.next(), || format!("command {number} has index {index}"))?;
    }
    Ok(())
}

fn bytes(cluster: &mut TestCluster) -> Result<(), String> {
    cluster.one("first", 3)?;
    let long = "x".repeat(5000);
    cluster.reset_message_count();
    for _ in 0..10 {
        cluster.one(&long, 3)?;
    }
    let (_, bytes) = cluster.calls();
    ensure(bytes <= 3 * 50_000 + 50_000, || format!("{bytes} bytes for 50000 to two followers"))
}

fn follower_failure(cluster: &mut TestCluster) -> Result<(), String> {
    cluster.one("101", 3)?;
    let leader = cluster.one_leader()?;
    cluster.disconnect((leader + 1) % 3);
    cluster.one("102", 2)?;
    cluster.wait(ELECTION);
    let last = cluster.one("103", 2)?;
    let leader = cluster.one_leader()?;
    cluster.disconnect((leader + 1) % 3);
    cluster.disconnect((leader + 2) % 3);
    let number = cluster.submit(leader, &["RPUSH", "log", "104"]);
    cluster.wait(2 * ELECTION);
    ensure(!cluster.succeeded(number), || "a write was answered without a quorum".into())?;
    ensure((0..3).all(|node| cluster.commit(node) <= last), || {
        "something was committed without a quorum".into()
    })
}

fn leader_failure(cluster: &mut TestCluster) -> Result<(), String> {
    cluster.one("101", 3)?;
    let first = cluster.one_leader()?;
    cluster.disconnect(first);
    cluster.one("102", 2)?;
    let last = cluster.one("103", 2)?;
    let second = cluster.one_leader()?;
    cluster.disconnect(second);
    for node in 0..3 {
        cluster.submit(node, &["RPUSH", "log", "104"]);
    }
    cluster.wait(2 * ELECTION);
    ensure((0..3).all(|node| cluster.commit(node) <= last), || {
        "something was committed without a quorum".into()
    })
}

fn fail_agree(cluster: &mut TestCluster) -> Result<(), String> {
    cluster.one("101", 3)?;
    let leader = cluster.one_leader()?;
    let away = (leader + 1) % 3;
    cluster.disconnect(away);
    for command in ["102", "103", "104", "105"] {
        cluster.one(command, 2)?;
    }
    cluster.connect(away);
    cluster.one("106", 3)?;
    cluster.one("107", 3)?;
    let expected = ["101", "102", "103", "104", "105", "106", "107"];
    ensure(cluster.agreed(away) == expected, || format!("n{} has {:?}", away + 1, cluster.agreed(away)))
}

fn fail_no_agree(cluster: &mut TestCluster) -> Result<(), String> {
    let before = cluster.one("10", 5)?;
    let leader = cluster.one_leader()?;
    for step in 1..4 {
        cluster.disconnect((leader + step) % 5);
    }
    let number = cluster.submit(leader, &["RPUSH", "log", "20"]);
    cluster.wait(2 * ELECTION);
    ensure(!cluster.succeeded(number), || "a write was answered without a quorum".into())?;
    ensure((0..5).all(|node| cluster.commit(node) <= before), || {
        "something was committed without a quorum".into()
    })?;
    for step in 1..4 {
        cluster.connect((leader + step) % 5);
    }
    cluster.one_leader()?;
    cluster.one("30", 5)?;
    cluster.one("1000", 5).map(drop)
}

fn concurrent(cluster: &mut TestCluster) -> Result<(), String> {
    let leader = cluster.one_leader()?;
    let numbers: Vec<u64> =
        (0..5).map(|number| cluster.submit(leader, &["RPUSH", "log", &number.to_string()])).collect();
    cluster.wait_for(2000, "all five answers", |cluster| {
        numbers.iter().all(|&number| cluster.succeeded(number))
    })?;
    let mut agreed = cluster.agreed(leader);
    agreed.sort();
    ensure(agreed == ["0", "1", "2", "3", "4"], || format!("{agreed:?}"))
}

fn rejoin(cluster: &mut TestCluster) -> Result<(), String> {
    cluster.one("101", 3)?;
    let first = cluster.one_leader()?;
    cluster.disconnect(first);
    for command in ["102", "103", "104"] {
        cluster.submit(first, &["RPUSH", "log", command]);
    }
    cluster.one("103", 2)?;
    let second = cluster.one_leader()?;
    cluster.disconnect(second);
    cluster.connect(first);
    cluster.one("104", 2)?;
    cluster.connect(second);
    cluster.one("105", 3)?;
    let expected = ["101", "103", "104", "105"];
    ensure(cluster.agreed(first) == expected, || format!("n{} has {:?}", first + 1, cluster.agreed(first)))
}

fn backup(cluster: &mut TestCluster) -> Result<(), String> {
    cluster.one("first", 5)?;
    let first = cluster.one_leader()?;
    let with_first = (first + 1) % 5;
    let others: Vec<usize> = (2..5).map(|step| (first + step) % 5).collect();
    others.iter().for_each(|&node| cluster.disconnect(node));
    for number in 0..50 {
        cluster.submit(first, &["RPUSH", "log", &format!("dead {number}")]);
    }
    cluster.wait(ELECTION / 2);
    cluster.disconnect(first);
    cluster.disconnect(with_first);
    others.iter().for_each(|&node| cluster.connect(node));
    for number in 0..50 {
        cluster.one(&format!("good {number}"), 3)?;
    }
    let second = cluster.one_leader()?;
    let away = *others.iter().find(|&&node| node != second).expect("there are three");
    cluster.disconnect(away);
    for number in 50..100 {
        cluster.submit(second, &["RPUSH", "log", &format!("dead {number}")]);
    }
    cluster.wait(ELECTION / 2);
    (0..5).for_each(|node| cluster.disconnect(node));
    [first, with_first, away].iter().for_each(|&node| cluster.connect(node));
    for number in 50..100 {
        cluster.one(&format!("good {number}"), 3)?;
    }
    (0..5).for_each(|node| cluster.connect(node));
    cluster.reset_message_count();
    cluster.one("last", 5)?;
    let agreed = cluster.agreed(first);
    let good = agreed.iter().filter(|value| value.starts_with("good")).count();
    ensure(good == 100, || format!("{good} of 100 commands are there"))?;
    // Count: ten commands in at most (10 + 1 + 3) × 3 calls, and at most 60 calls in an idle second among three;
    // five nodes have twice as many followers.
    cluster.wait(ELECTION);
    cluster.reset_message_count();
    let leader = cluster.one_leader()?;
    let numbers: Vec<u64> =
        (0..10).map(|number| cluster.submit(leader, &["RPUSH", "log", &number.to_string()])).collect();
    cluster
        .wait_for(2000, "ten answers", |cluster| numbers.iter().all(|&number| cluster.succeeded(number)))?;
    let (calls, _) = cluster.calls();
    ensure(calls <= 2 * 42, || format!("{calls} calls for ten commands"))?;
    cluster.wait(100);
    cluster.reset_message_count();
    cluster.wait(ELECTION);
    let (calls, _) = cluster.calls();
    ensure(calls <= 2 * 60, || format!("{calls} calls in an idle second"))
}
