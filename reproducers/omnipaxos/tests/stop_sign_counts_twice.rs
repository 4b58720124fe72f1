//! After a leader change during a reconfiguration, the decided log lacks its commands.

use omnipaxos::macros::UniCacheEntry;
use omnipaxos::storage::Entry;
use omnipaxos::unicache::UniCache;
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, ServerConfig};
use omnipaxos_reproducers::Cluster;
use serde::{Deserialize, Serialize};

#[test]
fn bug() {
    scenario(true);
}

#[test]
fn control() {
    scenario(false);
}

fn scenario(leader_changes: bool) {
    // 1. n1 leads. All have decided command 1.
    let mut cluster = Cluster::new(ServerConfig::default());
    cluster.write(Command { value: 1 });

    // 2. n1 proposes a reconfiguration. n2 and n3 accept the stop sign.
    let next = ClusterConfig { configuration_id: 2, nodes: vec![2, 3, 4], flexible_quorum: None };
    cluster.node(1).reconfigure(next, None).expect("n1 takes the reconfiguration");
    cluster.send(1);

    // 3. n1 is cut off, and n2 is elected. It sends the stop sign again, and n3 counts it twice.
    //    So does n1 when it connects again.
    if leader_changes {
        cluster.isolate(1);
        cluster.elect(2);
        cluster.heal();
    }
    cluster.settle();

    // 4. n3 reads the decided log, to hand it to the next configuration.
    assert!(cluster.node(3).is_reconfigured().is_some());
    let log = cluster.node(3).read_decided_suffix(0).expect("n3 has decided entries");
    assert!(
        matches!(log[..], [LogEntry::Decided(Command { value: 1 }), LogEntry::StopSign(_, true)]),
        "BUG: command 1 and the stop sign are decided, but n3 reads {log:?}"
    );
}

/// No field is cached. With the feature `unicache`, which another test needs, this macro replaces `Entry`.
#[derive(Clone, Debug, UniCacheEntry)]
pub struct Command {
    value: u64,
}
