//! With `batch_append`, a leader acknowledges a write that no follower has.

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

fn scenario(batch_append: bool) {
    // 1. n1 leads. n2 saves "a" as entry 2, but its reply is lost. n3 gets nothing.
    let mut cluster =
        Cluster::new(&[1, 2, 3], Config { batch_append, max_size_per_msg: 1024, ..Config::default() });
    cluster.propose(1, "a");
    cluster.deliver(|message| message.to == 2);

    // 2. n2 answers a heartbeat. So n1 queues an empty append that follows entry 2.
    cluster.node(1).raw.tick();
    let held = cluster.deliver(|message| message.to == 2);
    let reply = held.into_iter().find(|message| message.from == 2).unwrap();
    cluster.node(1).raw.step(reply).unwrap();

    // 3. Two more calls come before the next `Ready`. They put the entries 2 and 3 into that append.
    cluster.node(1).raw.report_unreachable(2);
    cluster.propose(1, "b");

    // 4. n2 counts two entries after entry 2. It confirms entry 4, which does not exist yet.
    cluster.deliver(among(&[1, 2]));

    // 5. n1 is cut off, and gets "c" as entry 4.
    cluster.propose(1, "c");
    cluster.deliver(among(&[2, 3]));
    let acknowledged = cluster.node(1).applied.clone();

    // 6. n2 is elected and commits "d". It must have all that n1 has acknowledged.
    cluster.node(2).raw.campaign().unwrap();
    cluster.deliver(among(&[2, 3]));
    cluster.propose(2, "d");
    cluster.deliver(among(&[2, 3]));
    let state = &cluster.node(2).applied;
    assert_eq!(state.last().unwrap(), "d");
    assert!(state.starts_with(&acknowledged), "BUG: n1 acknowledged {acknowledged:?}, but n2 has {state:?}");
}
