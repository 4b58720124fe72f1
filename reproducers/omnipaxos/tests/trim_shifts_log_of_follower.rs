//! After a trim, a follower decides commands at wrong indexes.

use omnipaxos::ServerConfig;
use omnipaxos::macros::UniCacheEntry;
use omnipaxos::storage::Entry;
use omnipaxos::unicache::UniCache;
use omnipaxos::util::LogEntry;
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

fn scenario(trims: bool) {
    // 1. n1 leads. All accept command 1, and n1 decides it. n2 is cut off before it learns of that.
    let mut cluster = Cluster::new(ServerConfig::default());
    cluster.node(1).append(Command { value: 1 }).expect("n1 takes the entry");
    cluster.send(1);
    cluster.send(2);
    cluster.isolate(2);
    cluster.settle();

    // 2. n1 trims command 1. A refusal would be correct too, because n2 has not decided it.
    if trims {
        _ = cluster.node(1).trim(Some(1));
    }

    // 3. The leader changes twice without n2.
    cluster.elect(3);
    cluster.elect(1);

    // 4. n2 connects again. n1 replaces its log from index 0 on, with no entries.
    cluster.heal();

    // 5. n2 puts command 2 at the index of command 1.
    cluster.write(Command { value: 2 });
    let Some(LogEntry::Decided(Command { value })) = cluster.node(2).read(0) else {
        panic!("n2 has no decided entry");
    };
    assert!(value == 1, "BUG: command 1 is decided at index 0, but n2 reads command {value} there");
}

/// No field is cached. With the feature `unicache`, which another test needs, this macro replaces `Entry`.
#[derive(Clone, Debug, UniCacheEntry)]
pub struct Command {
    value: u64,
}
