//! If the network repeats one forwarded read request, an old leader answers a later `Safe` read.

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

fn scenario(is_repeated: bool) {
    // 1. n1 leads. n2 forwards an early read to it.
    let mut cluster = Cluster::new(&[1, 2, 3], Config::default());
    cluster.node(2).raw.read_index("early".into());
    let request = cluster.deliver(|_| false).remove(0);
    cluster.node(1).raw.step(request.clone()).unwrap();

    // 2. n1 sends heartbeats. The reply of n2 completes the read, and that of n3 is delayed.
    let reply = cluster.deliver(|message| message.from != 3).remove(0);
    assert!(cluster.node(2).answers.contains_key("early"));

    // 3. n1 is cut off. n2 is elected, and acknowledges a write.
    cluster.node(2).raw.campaign().unwrap();
    cluster.deliver(among(&[2, 3]));
    cluster.propose(2, "a");
    cluster.deliver(among(&[2, 3]));
    assert_eq!(cluster.node(2).applied, ["a"]);

    // 4. A client reads at n1. A copy of the early request arrives, and is queued behind that read.
    cluster.node(1).raw.read_index("read".into());
    if is_repeated {
        cluster.node(1).raw.step(request).unwrap();
    }

    // 5. The delayed reply releases the whole queue. The client must get the write, or no answer.
    cluster.node(1).raw.step(reply).unwrap();
    cluster.deliver(among(&[2, 3]));
    if let Some(answer) = cluster.node(1).answers.get("read") {
        assert!(*answer == ["a"], "BUG: n2 acknowledged \"a\", but a later read at n1 gave {answer:?}");
    }
}
