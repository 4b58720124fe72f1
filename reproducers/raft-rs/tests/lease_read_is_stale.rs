//! A `LeaseBased` read is stale although all nodes tick at the same rate.

mod cluster;

use cluster::{Cluster, among};
use raft::{Config, ReadOnlyOption};

#[test]
fn bug() {
    scenario(ReadOnlyOption::LeaseBased);
}

#[test]
fn control() {
    scenario(ReadOnlyOption::Safe);
}

fn scenario(read_only_option: ReadOnlyOption) {
    // 1. n1 leads, and has just heard from both followers.
    let config = Config { read_only_option, check_quorum: true, ..Config::default() };
    let mut cluster = Cluster::new(&[1, 2, 3], config);

    // 2. n1 is cut off. Its quorum check at tick 10 still counts those replies. n2 is elected at tick 12.
    for _ in 0..12 {
        for id in 1..=3 {
            cluster.node(id).raw.tick();
        }
        cluster.deliver(among(&[2, 3]));
    }

    // 3. n2 acknowledges a write.
    cluster.propose(2, "a");
    cluster.deliver(among(&[2, 3]));
    assert_eq!(cluster.node(2).applied, ["a"]);

    // 4. A client reads at n1. It must get the write, or no answer.
    cluster.node(1).raw.read_index("read".into());
    cluster.deliver(among(&[2, 3]));
    if let Some(answer) = cluster.node(1).answers.get("read") {
        assert!(*answer == ["a"], "BUG: n2 acknowledged \"a\", but a later read at n1 gave {answer:?}");
    }
}
