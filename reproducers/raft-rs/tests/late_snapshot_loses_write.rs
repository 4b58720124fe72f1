//! After `request_snapshot`, an older snapshot erases an acknowledged write. No message arrives twice.

mod cluster;

use cluster::{Cluster, among};
use raft::prelude::*;

#[test]
fn bug() {
    scenario(true);
}

#[test]
fn control() {
    scenario(false);
}

fn scenario(requests_snapshot: bool) {
    // 1. n1 leads, and commits "a" as entry 2 with n3. The append to n2 is delayed.
    let mut cluster = Cluster::new(&[1, 2, 3], Config::default());
    cluster.propose(1, "a");
    let append = cluster.deliver(among(&[1, 3])).remove(0);
    cluster.node(1).raw.report_unreachable(2);

    // 2. n1 compacts its log, and sends n2 a snapshot at entry 2. That is delayed too.
    cluster.node(1).raw.store().wl().compact(2).unwrap();
    cluster.node(1).raw.tick();
    let snapshot = cluster.deliver(|message| message.msg_type != MessageType::MsgSnapshot).remove(0);

    // 3. The append arrives, so n2 catches up without the snapshot.
    cluster.node(2).raw.step(append).unwrap();
    cluster.deliver(among(&[1, 2, 3]));

    // 4. n1 commits "b" as entry 3 with n2. It acknowledges "b", and fails before n2 learns of the commit.
    cluster.propose(1, "b");
    cluster.deliver(|message| message.to != 3 && message.commit < 3);
    assert_eq!(cluster.node(1).applied, ["a", "b"]);

    // 5. n2 asks for a snapshot at entry 3. The one at entry 2 arrives, and replaces its log.
    if requests_snapshot {
        cluster.node(2).raw.request_snapshot().unwrap();
    }
    cluster.node(2).raw.step(snapshot).unwrap();
    cluster.deliver(among(&[2, 3]));

    // 6. n2 is elected and commits "c".
    cluster.node(2).raw.campaign().unwrap();
    cluster.deliver(among(&[2, 3]));
    cluster.propose(2, "c");
    cluster.deliver(among(&[2, 3]));
    let state = &cluster.node(2).applied;
    assert_eq!(state.last().unwrap(), "c");
    assert!(*state == ["a", "b", "c"], "BUG: n1 acknowledged \"b\", but n2 has {state:?}");
}
