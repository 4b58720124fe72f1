//! A removed leader answers a `Safe` read without asking anybody, if exactly one voter remains.

mod cluster;

use cluster::{Cluster, among};
use raft::prelude::*;

#[test]
fn bug() {
    scenario(&[1, 2]);
}

#[test]
fn control() {
    scenario(&[1, 2, 3]);
}

fn scenario(voters: &[u64]) {
    // 1. n1 leads and removes itself. All nodes apply the change, and n1 goes on leading.
    let mut cluster = Cluster::new(voters, Config { check_quorum: true, ..Config::default() });
    let change = ConfChange { change_type: ConfChangeType::RemoveNode, node_id: 1, ..Default::default() };
    cluster.node(1).raw.propose_conf_change(vec![], change).unwrap();
    cluster.deliver(among(voters));

    // 2. n1 is cut off. The election timer of n2 expires, and n2 acknowledges a write.
    for _ in 0..12 {
        for &id in voters {
            cluster.node(id).raw.tick();
        }
        cluster.deliver(among(&[2, 3]));
    }
    cluster.propose(2, "a");
    cluster.deliver(among(&[2, 3]));
    assert_eq!(cluster.node(2).applied, ["a"]);

    // 3. A client reads at n1. It must get the write, or no answer.
    cluster.node(1).raw.read_index("read".into());
    cluster.deliver(among(&[2, 3]));
    if let Some(answer) = cluster.node(1).answers.get("read") {
        assert!(*answer == ["a"], "BUG: n2 acknowledged \"a\", but a later read at n1 gave {answer:?}");
    }
}
