//! Without `save_committed`, a restarted leader gives a stale read, even after its first commit.

mod cluster;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use cluster::{Cluster, keys, pass_ms, put};
use openraft_memstore::MemStore;

#[tokio::test(start_paused = true)]
async fn bug() {
    scenario(false).await;
}

#[tokio::test(start_paused = true)]
async fn control() {
    scenario(true).await;
}

const WRITES: usize = 100;

async fn scenario(saves_committed: bool) {
    // 1. n1 leads three nodes. Short appends keep the test fast; the default of 300 needs more writes.
    let mut cluster = Cluster::default();
    cluster.config.max_payload_entries = 1;
    let stores: [Arc<MemStore>; 3] = Default::default();
    stores[0].enable_saving_committed.store(saves_committed, Ordering::Relaxed);
    let n1 = cluster.start(1, &stores[0]).await;
    cluster.start(2, &stores[1]).await;
    cluster.start(3, &stores[2]).await;
    cluster.connect(&[&[1, 2, 3]]);
    n1.initialize(BTreeSet::from([1, 2, 3])).await.unwrap();
    pass_ms(100).await;

    // 2. n1 acknowledges the writes, and all nodes have them.
    for key in 0..WRITES {
        n1.client_write(put(key)).await.unwrap();
    }
    pass_ms(100).await;

    // 3. n1 restarts. It keeps its log and its vote, so it still leads. Its state machine was in memory.
    n1.shutdown().await.unwrap();
    stores[0].clear_state_machine().await;
    let n1 = cluster.start(1, &stores[0]).await;

    // 4. The caller serves no read before the next commit, as `RaftLogStorage::save_committed` advises.
    n1.wait(None).metrics(|metrics| metrics.last_applied.is_some(), "a commit").await.unwrap();

    // 5. A client reads at n1, while n1 still commits its old entries part by part.
    n1.ensure_linearizable().await.unwrap();
    let count = keys(&stores[0]).await.len();
    assert!(count == WRITES, "BUG: n1 acknowledged {WRITES} writes, but a later read has {count}");
}
