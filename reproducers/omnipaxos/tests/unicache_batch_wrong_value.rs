//! With UniCache and batches, a follower decides a wrong value.

use omnipaxos::ServerConfig;
use omnipaxos::macros::UniCacheEntry;
use omnipaxos::storage::Entry;
use omnipaxos::unicache::{MaybeEncoded, UniCache};
use omnipaxos::util::LogEntry;
use omnipaxos_reproducers::Cluster;
use serde::{Deserialize, Serialize};

#[test]
fn bug() {
    scenario(2);
}

#[test]
fn control() {
    scenario(1);
}

fn scenario(batch_size: usize) {
    // 1. n1 leads. It takes A into its batch, and its cache gives A the code 1.
    let mut cluster = Cluster::new(ServerConfig { batch_size, ..ServerConfig::default() });
    cluster.write(Command { value: 'A' });

    // 2. n2 reconnects. It gets a copy of the cache with A, and the log without A.
    cluster.isolate(2);
    cluster.heal();

    // 3. n1 sends A and B in full. n2 gives A a second code, 2. At n1, that is the code of B.
    cluster.write(Command { value: 'B' });

    // 4. n1 sends the code 2 for each further B. n2 reads it as A.
    cluster.write(Command { value: 'B' });
    cluster.write(Command { value: 'B' });

    // The last entry may still wait in a batch, so only three are compared.
    assert_eq!(&decided(&mut cluster, 1)[..3], "ABB");
    let values = &decided(&mut cluster, 2)[..3];
    assert!(values == "ABB", "BUG: ABB is decided, but n2 reads {values}");
}

fn decided(cluster: &mut Cluster<Command>, node: u64) -> String {
    let entries = cluster.node(node).read_decided_suffix(0).expect("the node has decided entries");
    let value = |entry| match entry {
        LogEntry::Decided(Command { value }) => value,
        other => panic!("n{node} reads {other:?}"),
    };
    entries.into_iter().map(value).collect()
}

#[derive(Clone, Debug, UniCacheEntry)]
pub struct Command {
    #[unicache(encoding(u8))]
    value: char,
}
