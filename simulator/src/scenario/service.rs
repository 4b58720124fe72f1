//! Labs 3 and 4: the key-value service.

use super::lab::{ELECTION, Lab, ensure};
use super::{CUT, Need, SNAPSHOT, Scenario, Script};
use crate::node_set::NodeSet;
use crate::switch::Switch;

pub(super) const SCENARIOS: [Scenario; 4] = [
    Scenario {
        name: "speed",
        source: "MIT 3A Speed",
        summary: "one client appends a thousand times, faster than three times per heartbeat",
        script: Script(3, &[Need::On(Switch::LabLimits)], speed),
    },
    Scenario {
        name: "one-partition",
        source: "MIT 3A OnePartition",
        summary: "a write and a read in the minority do not complete before the partition is healed",
        script: Script(5, &[CUT], one_partition),
    },
    Scenario {
        name: "snapshot-rpc",
        source: "MIT 3B SnapshotRPC",
        summary: "the majority removes old entries; the node that was partitioned needs a snapshot",
        script: Script(3, &[SNAPSHOT, CUT], snapshot_rpc),
    },
    Scenario {
        name: "submit-in-minority",
        source: "MIT 4A",
        summary: "a leader that is partitioned acknowledges none of its hundred pending commands",
        script: Script(3, &[CUT], submit_in_minority),
    },
];

fn speed(lab: &mut Lab<'_>) -> Result<(), String> {
    lab.one(3)?;
    let (leader, began) = (lab.one_leader()?, lab.world.now);
    for _ in 0..1000 {
        let request = lab.submit(leader);
        lab.wait_for_success(&[request])?;
    }
    let each = (lab.world.now - began) / 1000;
    ensure(each <= lab.time(33), || format!("{} for each append", crate::case::duration(each)))
}

fn one_partition(lab: &mut Lab<'_>) -> Result<(), String> {
    lab.one(5)?;
    let leader = lab.one_leader()?;
    let minority = [leader, (leader + 1) % 5];
    lab.partition(&minority);
    let mut requests = vec![lab.submit(leader)];
    let next = lab.leader_among(lab.world.cluster - NodeSet::from_iter(minority))?;
    let write = lab.submit(next);
    lab.wait_for_success(&[write])?;
    if lab.promises(Switch::Read) {
        requests.push(lab.world.read(leader));
    }
    lab.wait(ELECTION);
    ensure(!requests.iter().any(|&request| lab.succeeded(request)), || "the minority answered".into())?;
    lab.heal();
    lab.one(5)
}

fn snapshot_rpc(lab: &mut Lab<'_>) -> Result<(), String> {
    lab.snapshot_regularly();
    lab.one(3)?;
    let leader = lab.one_leader()?;
    let away = (leader + 1) % 3;
    lab.disconnect(away);
    lab.many(100, 2)?;
    let kept = lab.world.status(leader).terms.len();
    ensure(kept < 100, || format!("the leader still has {kept} entries"))?;
    lab.heal();
    lab.one(3)
}

fn submit_in_minority(lab: &mut Lab<'_>) -> Result<(), String> {
    lab.one(3)?;
    let leader = lab.one_leader()?;
    lab.disconnect(leader);
    let requests: Vec<u64> = (0..100).map(|_| lab.submit(leader)).collect();
    lab.one(2)?;
    lab.wait(ELECTION);
    ensure(!requests.iter().any(|&request| lab.succeeded(request)), || "the minority answered".into())?;
    lab.connect(leader);
    lab.one(3)?;
    let is_answered = |&request: &u64| lab.world.checks.lists.answer_of(request).is_some();
    ensure(!lab.promises(Switch::Replies) || requests.iter().all(is_answered), || {
        "a client never got an answer".into()
    })
}
