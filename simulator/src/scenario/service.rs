//! Labs 3 and 4: the key-value service.

use super::cluster::{ELECTION, TestCluster, ensure};
use super::{Scenario, Script};
use rafture_node::resp::Reply;

pub(super) const SCENARIOS: [Scenario; 5] = [
    Scenario {
        name: "speed",
        source: "MIT 3A Speed",
        summary: "one client appends a thousand times, faster than three times per heartbeat",
        script: Script::Steps(3, speed),
    },
    Scenario {
        name: "one-partition",
        source: "MIT 3A OnePartition",
        summary: "a write and a read in the minority do not complete before the partition is healed",
        script: Script::Steps(5, one_partition),
    },
    Scenario {
        name: "snapshot-rpc",
        source: "MIT 3B SnapshotRPC",
        summary: "the majority removes old entries; the node that was cut off needs a snapshot",
        script: Script::Steps(3, snapshot_rpc),
    },
    Scenario {
        name: "snapshot-size",
        source: "MIT 3B SnapshotSize",
        summary: "a snapshot contains the state, not its history",
        script: Script::Steps(3, snapshot_size),
    },
    Scenario {
        name: "submit-in-minority",
        source: "MIT 4A",
        summary: "a leader that is cut off acknowledges none of its hundred pending commands",
        script: Script::Steps(3, submit_in_minority),
    },
];

fn speed(cluster: &mut TestCluster) -> Result<(), String> {
    let leader = cluster.one_leader()?;
    cluster.wait(100);
    let began = cluster.world.now;
    for number in 0..1000 {
        let asked = cluster.submit(leader, &["APPEND", "x", &format!("{number},")]);
        cluster.wait_for_reply(asked)?;
        ensure(cluster.succeeded(asked), || format!("append {number} failed"))?;
    }
    let each = (cluster.world.now - began) as f64 / 1e6 / 1000.0;
    ensure(each <= 33.3, || format!("{each:.1} ms for each append"))
}

fn one_partition(cluster: &mut TestCluster) -> Result<(), String> {
    cluster.one("first", 5)?;
    let leader = cluster.one_leader()?;
    let written = cluster.submit(leader, &["SET", "1", "13"]);
    cluster.wait_for_reply(written)?;
    let minority = [leader, (leader + 1) % 5];
    cluster.partition(&minority);
    let write = cluster.submit(leader, &["SET", "1", "15"]);
    let read = cluster.submit(leader, &["GET", "1"]);
    let other = (0..5).find(|node| !minority.contains(node)).expect("there are five");
    cluster.wait_for(5 * ELECTION, "a leader of the majority", |cluster| {
        cluster.leaders().iter().any(|node| !minority.contains(node))
    })?;
    let next = cluster.leaders().into_iter().find(|node| !minority.contains(node)).unwrap_or(other);
    let good = cluster.submit(next, &["SET", "1", "14"]);
    cluster.wait_for_reply(good)?;
    ensure(cluster.succeeded(good), || "the majority cannot write".into())?;
    cluster.wait(ELECTION);
    ensure(!cluster.succeeded(write) && !cluster.succeeded(read), || "the minority answered".into())?;
    cluster.heal();
    cluster.one("healed", 5)?;
    let leader = cluster.one_leader()?;
    let read = cluster.submit(leader, &["GET", "1"]);
    cluster.wait_for_reply(read)?;
    ensure(cluster.reply(read) == Some(&Reply::Bulk("14".into())), || format!("{:?}", cluster.reply(read)))
}

fn snapshot_rpc(cluster: &mut TestCluster) -> Result<(), String> {
    cluster.snapshot_every(1000);
    cluster.one("first", 3)?;
    let leader = cluster.one_leader()?;
    let away = (leader + 1) % 3;
    cluster.partition(&[away]);
    for number in 0..50 {
        cluster.one(&number.to_string(), 2)?;
    }
    let start = cluster.world.nodes[leader].replica().map_or(0, |replica| replica.raft().base().index.0);
    ensure(start > cluster.last(away).index.0, || "the log was not compacted".into())?;
    cluster.heal();
    cluster.one("healed", 3)?;
    ensure(cluster.agreed(away).len() == 52, || format!("{} values of 52", cluster.agreed(away).len()))
}

fn snapshot_size(cluster: &mut TestCluster) -> Result<(), String> {
    cluster.snapshot_every(1000);
    let leader = cluster.one_leader()?;
    for round in 0..200 {
        for value in ["a", "b"] {
            let asked = cluster.submit(leader, &["SET", "x", &format!("{value}{}", round % 10)]);
            cluster.wait_for_reply(asked)?;
        }
    }
    let size = |cluster: &TestCluster| {
        let replica = cluster.world.nodes[leader].replica()?;
        Some(replica.raft().snapshot()?.size)
    };
    cluster.wait_for(1000, "a snapshot", |cluster| size(cluster).is_some())?;
    let bytes = size(cluster).unwrap_or(u64::MAX);
    ensure(bytes <= 500, || format!("the snapshot has {bytes} bytes"))
}

fn submit_in_minority(cluster: &mut TestCluster) -> Result<(), String> {
    cluster.one("first", 3)?;
    let leader = cluster.one_leader()?;
    cluster.disconnect(leader);
    let numbers: Vec<u64> =
        (0..100).map(|number| cluster.submit(leader, &["RPUSH", "log", &format!("lost {number}")])).collect();
    cluster.one("kept", 2)?;
    cluster.wait(ELECTION);
    cluster.connect(leader);
    cluster.one("last", 3)?;
    ensure(numbers.iter().all(|&number| !cluster.succeeded(number)), || {
        "a lost command was acknowledged".into()
    })?;
    ensure(numbers.iter().all(|&number| cluster.reply(number).is_some()), || {
        "a client never got a reply".into()
    })?;
    ensure(cluster.agreed(leader) == ["first", "kept", "last"], || format!("{:?}", cluster.agreed(leader)))
}
