//! Lab 2D: snapshots keep logs short. A node that needs removed entries gets a snapshot.

use super::cluster::{ELECTION, TestCluster, ensure};
use super::{Scenario, Script};
use rafture_node::raft::Index;

pub(super) const SCENARIOS: [Scenario; 6] = [
    Scenario {
        name: "snapshot-basic",
        source: "MIT 2D SnapshotBasic",
        summary: "all nodes remove the entries that their snapshots cover",
        script: Script::Steps(3, |cluster| install(cluster, Harm::None, false)),
    },
    Scenario {
        name: "snapshot-install",
        source: "MIT 2D SnapshotInstall",
        summary: "a node that was cut off for a long time catches up with a snapshot",
        script: Script::Steps(3, |cluster| install(cluster, Harm::Disconnect, false)),
    },
    Scenario {
        name: "snapshot-install-unreliable",
        source: "MIT 2D SnapshotInstallUnreliable",
        summary: "the same, over a network that loses messages",
        script: Script::Steps(3, |cluster| install(cluster, Harm::Disconnect, true)),
    },
    Scenario {
        name: "snapshot-install-crash",
        source: "MIT 2D SnapshotInstallCrash and SnapshotInstallUnCrash",
        summary: "a node that was down for a long time catches up with a snapshot, also over a network that loses messages",
        script: Script::Steps(3, |cluster| {
            install(cluster, Harm::Crash, false)?;
            install(cluster, Harm::Crash, true)
        }),
    },
    Scenario {
        name: "snapshot-all-crash",
        source: "MIT 2D SnapshotAllCrash",
        summary: "all nodes crash, and no index ever goes back",
        script: Script::Steps(3, all_crash),
    },
    Scenario {
        name: "snapshot-init",
        source: "MIT 3D SnapshotInit",
        summary: "entries after a snapshot and a restart survive the next restart",
        script: Script::Steps(3, init),
    },
];

#[derive(PartialEq)]
enum Harm {
    None,
    Disconnect,
    Crash,
}

/// About ten commands of the labs.
const SNAPSHOT_BYTES: u64 = 1000;
/// The longest log with regular snapshots. It includes entries that are kept for followers that are slightly behind.
const LOG_BYTES: u64 = 2000 + super::cluster::LIMITS.keep_bytes;

fn install(cluster: &mut TestCluster, harm: Harm, unreliable: bool) -> Result<(), String> {
    cluster.snapshot_every(SNAPSHOT_BYTES);
    if unreliable {
        cluster.unreliable(false);
    }
    cluster.one("first", 3)?;
    for round in 0..30 {
        let leader = cluster.one_leader()?;
        let (victim, sender) = match round % 3 {
            1 => (leader, (leader + 1) % 3),
            _ => ((leader + 1) % 3, leader),
        };
        match harm {
            Harm::None => {}
            Harm::Disconnect => cluster.disconnect(victim),
            Harm::Crash => cluster.crash(victim),
        }
        if harm != Harm::None {
            cluster.one(&format!("{round} alone"), 2)?;
        }
        let commands = 5 + cluster.random(10);
        for number in 0..commands {
            cluster.submit(sender, &["SET", &format!("k{number}"), &round.to_string()]);
            cluster.one(&format!("{round}.{number}"), if harm == Harm::None { 3 } else { 2 })?;
        }
        let long = (0..3).find(|&node| cluster.is_up(node) && cluster.log_bytes(node) > LOG_BYTES);
        ensure(long.is_none(), || format!("a log has {} bytes", cluster.log_bytes(long.unwrap_or(0))))?;
        match harm {
            Harm::None => {}
            Harm::Disconnect => cluster.connect(victim),
            Harm::Crash => cluster.start(victim),
        }
        cluster.one(&format!("{round} all"), 3)?;
    }
    cluster.reliable();
    Ok(())
}

fn all_crash(cluster: &mut TestCluster) -> Result<(), String> {
    cluster.snapshot_every(SNAPSHOT_BYTES);
    cluster.one("first", 3)?;
    for round in 0..5 {
        let commands = 5 + cluster.random(10);
        let mut last = Index(0);
        for number in 0..commands {
            last = cluster.one(&format!("{round}.{number}"), 3)?;
        }
        (0..3).for_each(|node| cluster.crash(node));
        (0..3).for_each(|node| cluster.start(node));
        let next = cluster.one(&format!("{round} again"), 3)?;
        ensure(next > last, || format!("the index went from {last} to {next}"))?;
    }
    Ok(())
}

fn init(cluster: &mut TestCluster) -> Result<(), String> {
    cluster.snapshot_every(SNAPSHOT_BYTES);
    for number in 0..20 {
        cluster.one(&number.to_string(), 3)?;
    }
    for round in 0..2 {
        (0..3).for_each(|node| cluster.crash(node));
        (0..3).for_each(|node| cluster.start(node));
        cluster.wait(ELECTION);
        cluster.one(&format!("after {round}"), 3)?;
    }
    let agreed = cluster.agreed(0);
    ensure(agreed.len() == 22, || format!("{} of 22 values are there", agreed.len()))
}
