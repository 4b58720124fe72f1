//! `trigger().elect(false)` ignores the lease that the follower has granted, so a `LeaseRead` is stale.
//! All nodes share the paused clock of tokio. So all times are virtual, and no clock drifts.

mod cluster;

use std::collections::BTreeSet;
use std::time::Duration;

use cluster::Cluster;
use openraft::ReadPolicy;
use tokio::time::sleep;

#[tokio::test(start_paused = true)]
async fn bug() {
    scenario(false).await;
}

#[tokio::test(start_paused = true)]
async fn control() {
    scenario(true).await;
}

async fn scenario(pre_vote: bool) {
    // 1. n1 leads three nodes.
    let cluster = Cluster::default();
    let (n1, store) = cluster.start(1).await;
    let (n2, _) = cluster.start(2).await;
    cluster.start(3).await;
    n1.initialize(BTreeSet::from([1, 2, 3])).await.unwrap();
    sleep(Duration::from_secs(1)).await;

    // 2. n1 loses n3, where its lease of 300 ms ends. The replies of n2 keep the lease valid at n1.
    cluster.cut(1, 3);
    sleep(Duration::from_millis(330)).await;
    n1.ensure_linearizable(ReadPolicy::LeaseRead).await.unwrap();

    // 3. n1 loses n2 too. n2 is asked to campaign until it acknowledges a write.
    cluster.cut(1, 2);
    for attempt in 0.. {
        n2.trigger().elect(pre_vote).await.unwrap();
        sleep(Duration::from_millis(10)).await;
        if n2.client_write("a".into()).await.is_ok() {
            break;
        }
        assert!(attempt < 100, "n2 was not elected");
    }

    // 4. A client reads at n1. It must get the write, or an error.
    if n1.ensure_linearizable(ReadPolicy::LeaseRead).await.is_ok() {
        let answer = store.applied.lock().unwrap().clone();
        assert!(answer == ["a"], "BUG: n2 acknowledged \"a\", but a later read at n1 gave {answer:?}");
    }
}
