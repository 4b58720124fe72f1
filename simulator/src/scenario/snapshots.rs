//! Lab 2D: snapshots keep logs short. A node that needs removed entries gets a snapshot.

use super::lab::{ELECTION, Lab, ensure};
use super::{CUT, KILL, LOSS, Need, SNAPSHOT, Scenario, Script};

pub(super) const SCENARIOS: [Scenario; 6] = [
    Scenario {
        name: "snapshot-basic",
        source: "MIT 2D SnapshotBasic",
        summary: "all nodes remove the entries that their snapshots cover",
        script: Script(3, &[SNAPSHOT], |lab| install(lab, Harm::None, false)),
    },
    Scenario {
        name: "snapshot-install",
        source: "MIT 2D SnapshotInstall",
        summary: "a node that was partitioned for a long time catches up with a snapshot",
        script: Script(3, &[SNAPSHOT, CUT], |lab| install(lab, Harm::Disconnect, false)),
    },
    Scenario {
        name: "snapshot-install-unreliable",
        source: "MIT 2D SnapshotInstallUnreliable",
        summary: "the same, over a network that loses messages",
        script: Script(3, &[SNAPSHOT, CUT, LOSS, Need::Datagrams], |lab| {
            install(lab, Harm::Disconnect, true)
        }),
    },
    Scenario {
        name: "snapshot-install-crash",
        source: "MIT 2D SnapshotInstallCrash and SnapshotInstallUnCrash",
        summary: "a node that was down for a long time catches up with a snapshot, also over a network that loses messages",
        script: Script(3, &[SNAPSHOT, KILL, LOSS, Need::Datagrams], |lab| {
            install(lab, Harm::Crash, false)?;
            install(lab, Harm::Crash, true)
        }),
    },
    Scenario {
        name: "snapshot-all-crash",
        source: "MIT 2D SnapshotAllCrash",
        summary: "all nodes crash, and no index ever goes back",
        script: Script(3, &[SNAPSHOT, KILL], all_crash),
    },
    Scenario {
        name: "snapshot-init",
        source: "MIT 3D SnapshotInit",
        summary: "entries after a snapshot and a restart survive the next restart",
        script: Script(3, &[SNAPSHOT, KILL], init),
    },
];

#[derive(PartialEq)]
enum Harm {
    None,
    Disconnect,
    Crash,
}

/// The most entries of a log with regular snapshots. Some may be kept for followers that are slightly behind.
const LOG_MAX: usize = 100;

fn install(lab: &mut Lab<'_>, harm: Harm, unreliable: bool) -> Result<(), String> {
    lab.snapshot_regularly();
    if unreliable {
        lab.unreliable(false);
    }
    lab.one(3)?;
    for round in 0..30 {
        let leader = lab.one_leader()?;
        let (victim, sender) = match round % 3 {
            1 => (leader, (leader + 1) % 3),
            _ => ((leader + 1) % 3, leader),
        };
        match harm {
            Harm::None => {}
            Harm::Disconnect => lab.disconnect(victim),
            Harm::Crash => lab.crash(victim),
        }
        if harm != Harm::None {
            lab.one(2)?;
        }
        for _ in 0..5 + lab.random(10) {
            lab.submit(sender);
            lab.one(if harm == Harm::None { 3 } else { 2 })?;
        }
        let longest = (0..3).map(|node| lab.world.status(node).terms.len()).max().unwrap_or(0);
        ensure(longest <= LOG_MAX, || format!("a log has {longest} entries in spite of snapshots"))?;
        match harm {
            Harm::None => {}
            Harm::Disconnect => lab.connect(victim),
            Harm::Crash => lab.start(victim),
        }
        lab.one(3)?;
    }
    lab.reliable();
    Ok(())
}

fn all_crash(lab: &mut Lab<'_>) -> Result<(), String> {
    lab.snapshot_regularly();
    for _ in 0..5 {
        let commands = 6 + lab.random(10) as usize;
        lab.many(commands, 3)?;
        (0..3).for_each(|node| lab.crash(node));
        (0..3).for_each(|node| lab.start(node));
        lab.one(3)?;
    }
    Ok(())
}

fn init(lab: &mut Lab<'_>) -> Result<(), String> {
    lab.snapshot_regularly();
    lab.many(22, 3)?;
    for _ in 0..2 {
        (0..3).for_each(|node| lab.crash(node));
        (0..3).for_each(|node| lab.start(node));
        lab.wait(ELECTION);
        lab.one(3)?;
    }
    Ok(())
}
