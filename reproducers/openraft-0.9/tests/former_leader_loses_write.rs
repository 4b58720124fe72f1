//! A replication task outlives its leadership, and sends an entry of the next leader under the old vote.

mod cluster;

use std::collections::BTreeSet;
use std::sync::Arc;

use cluster::{Cluster, keys, pass_ms, put};
use openraft_memstore::MemStore;

#[tokio::test(start_paused = true)]
async fn bug() {
    scenario(true).await;
}

#[tokio::test(start_paused = true)]
async fn control() {
    scenario(false).await;
}

async fn scenario(former_leader_reaches_n2: bool) {
    // 1. n1 leads five nodes.
    let cluster = Cluster::default();
    let stores: [Arc<MemStore>; 5] = Default::default();
    let n1 = cluster.start(1, &stores[0]).await;
    let n2 = cluster.start(2, &stores[1]).await;
    let n3 = cluster.start(3, &stores[2]).await;
    cluster.start(4, &stores[3]).await;
    cluster.start(5, &stores[4]).await;
    cluster.connect(&[&[1, 2, 3, 4, 5]]);
    n1.initialize(BTreeSet::from([1, 2, 3, 4, 5])).await.unwrap();
    pass_ms(100).await;

    // 2. n1 and n2 are cut off. Both append the entries 2 and 3, which no quorum gets.
    cluster.connect(&[&[1, 2], &[3, 4, 5]]);
    n1.client_write_ff(put("x")).await.unwrap();
    n1.client_write_ff(put("y")).await.unwrap();
    pass_ms(1000).await;

    // 3. n3 is elected, and acknowledges "a" and "b" as the entries 3 and 4.
    n3.trigger().elect().await.unwrap();
    pass_ms(100).await;
    n3.client_write(put("a")).await.unwrap();
    n3.client_write(put("b")).await.unwrap();
    pass_ms(200).await;

    // 4. n1 loses n2 too, and appends its own entry 4. Its task for n2 will try again in 500 ms.
    cluster.connect(&[&[3, 4, 5]]);
    n1.client_write_ff(put("z")).await.unwrap();
    pass_ms(10).await;

    // 5. Within that time, n1 becomes a follower and takes the log of n3.
    cluster.connect(&[&[1, 3, 4, 5]]);
    pass_ms(400).await;
    assert!(keys(&stores[0]).await.contains("b"));

    // 6. n3 fails. The old task of n1 reads entry 4, which is "b" now. n2 appends it after "x" and "y".
    cluster.connect(if former_leader_reaches_n2 { &[&[1, 2]] } else { &[] });
    pass_ms(1000).await;

    // 7. n2 campaigns twice, to get past the term of n3. Its log looks up to date. If it loses, n1 campaigns.
    cluster.connect(&[&[2, 4, 5], &[1, 4, 5]]);
    for (node, store) in [(&n2, &stores[1]), (&n2, &stores[1]), (&n1, &stores[0])] {
        node.trigger().elect().await.unwrap();
        pass_ms(100).await;
        if node.ensure_linearizable().await.is_ok() {
            let state = keys(store).await;
            assert!(state.contains("a"), "BUG: n3 acknowledged \"a\", but the next leader has {state:?}");
            return;
        }
    }
    panic!("no leader was elected");
}
