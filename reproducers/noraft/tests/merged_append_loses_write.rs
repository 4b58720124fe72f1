//! A caller pipelines as `Actions` describes. The merged action saves a wrong log, and a write is lost.

mod cluster;

use cluster::{Cluster, among, votes_among};
use noraft::Node;

#[test]
fn bug() {
    scenario(true);
}

#[test]
fn control() {
    scenario(false);
}

fn scenario(pipelines: bool) {
    // 1. n1 leads in term 1. It saves entry 3, which nobody else gets.
    let mut cluster = Cluster::new();
    cluster.node(1).propose_command();
    cluster.deliver(among(&[]));

    // 2. n2 wins term 2 with the vote of n3, and takes a write as entry 4. Its two appends are delayed.
    cluster.node(2).handle_election_timeout();
    let mut held = cluster.deliver(votes_among(&[2, 3]));
    let write = cluster.node(2).propose_command();
    held.extend(cluster.deliver(among(&[])));

    // 3. n1 takes its own entry 4. The messages of n2 arrive before n1 has carried out its actions.
    cluster.node(1).propose_command();
    if !pipelines {
        cluster.deliver(among(&[]));
    }
    for (_, message) in held.iter().filter(|(to, _)| *to == 1) {
        cluster.node(1).handle_message(message).unwrap();
    }

    // 4. n1 saves what its action says, and confirms entry 4 of term 2. n2 acknowledges the write.
    cluster.deliver(among(&[1, 2]));
    assert!(cluster.node(2).get_commit_status(write).is_committed());

    // 5. n2 fails. n1 restarts from its disk and is elected.
    let (disk, n1) = (cluster.disks[0].clone(), cluster.node(1));
    *n1 = Node::restart(n1.id(), n1.current_term(), n1.voted_for(), disk);
    n1.handle_election_timeout();
    cluster.deliver(among(&[1, 3]));
    assert!(cluster.node(1).commit_index() > write.index);
    let status = cluster.node(1).get_commit_status(write);
    assert!(status.is_committed(), "BUG: n2 acknowledged the write, but at the next leader it is {status:?}");
}
