//! At a new leader, the four steps in the documentation of `Node::heartbeat` give a stale read.

mod cluster;

use cluster::{Cluster, among, votes_among};
use noraft::Message;

#[test]
fn bug() {
    scenario(false);
}

#[test]
fn control() {
    scenario(true);
}

fn scenario(waits_for_own_commit: bool) {
    // 1. n1 commits a write with n2. It acknowledges the write, and fails before n2 learns of the commit.
    let mut cluster = Cluster::new();
    let write = cluster.node(1).propose_command();
    cluster.deliver(|to, message| match message {
        Message::AppendEntriesCall { commit_index, .. } => to == 2 && *commit_index < write.index,
        _ => true,
    });
    assert!(cluster.node(1).get_commit_status(write).is_committed());

    // 2. n2 is elected. Its first append is lost.
    cluster.node(2).handle_election_timeout();
    cluster.deliver(votes_among(&[2, 3]));

    // 3. A client reads at n2. n3 answers this very heartbeat, so a majority has confirmed the leader.
    assert!(cluster.node(2).heartbeat());
    let (_, reply) = cluster.deliver(|to, _| to == 3).into_iter().find(|(to, _)| *to == 2).unwrap();
    let term = cluster.node(2).current_term();
    assert!(matches!(reply, Message::AppendEntriesReply { .. }) && reply.term() == term);
    cluster.node(2).handle_message(&reply).unwrap();

    // 4. The documentation lacks this step: wait until an entry of the current term is committed.
    if waits_for_own_commit {
        cluster.deliver(among(&[2, 3]));
        let n2 = cluster.node(2);
        assert_eq!(n2.log().entries().get_term(n2.commit_index()), Some(term));
    }

    // 5. n2 carries out the query on its committed entries.
    let (seen, written) = (cluster.node(2).commit_index().get(), write.index.get());
    assert!(seen >= written, "BUG: n1 acknowledged entry {written}, but a later read ends at entry {seen}");
}
