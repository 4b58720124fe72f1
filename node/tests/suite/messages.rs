//! One follower that gets messages in an order which a script cannot produce.

use std::sync::Arc;
use std::time::Duration;

use rafture_node::raft::{
    Body, Config, Configuration, Entry, EntryId, Index, Input, Limits, Message, NodeId, Output, Payload,
    Raft, Recovered, Role, Snapshot, Term, Time, WriteId,
};
use rafture_node::rules::Rules;

fn members(ids: [u32; 3]) -> Configuration {
    Configuration::of(ids.map(|id| (NodeId(id), String::new())).into())
}

/// `n2` of three nodes that use leases.
fn follower() -> Raft {
    let ms = Duration::from_millis;
    let config = Config {
        id: NodeId(2),
        configuration: members([1, 2, 3]),
        election_timeout: (ms(150), ms(300)),
        heartbeat: ms(50),
        pre_vote: true,
        limits: Limits::DEFAULT,
        lease_drift: Some(0.1),
        seed: 1,
        life: 1,
        rules: Rules::ALL,
    };
    Raft::new(config, Recovered::default(), Time(0))
}

fn receive(raft: &mut Raft, at_ms: u64, (from, term): (u32, u64), body: Body) -> Vec<Output> {
    let message = Message { from: NodeId(from), to: raft.id(), term: Term(term), body };
    raft.step(Input::Receive(message), Time(at_ms * 1_000_000))
}

fn append(entries: Vec<Entry>) -> Body {
    Body::AppendEntries { previous: EntryId::default(), entries, commit: Index(0), round: 1 }
}

/// The node confirms the lease of `n1`. It learns of term 2 from a late reply, and then `n3` asks for its vote.
#[test]
fn a_node_does_not_vote_while_a_lease_of_an_earlier_term_is_valid() {
    let raft = &mut follower();
    receive(raft, 1000, (1, 1), append(Vec::new()));
    receive(raft, 1010, (3, 2), Body::PreVoteReply { next: Term(2), granted: false });
    for (at_ms, vote) in [(1020, None), (1150, Some(NodeId(3)))] {
        receive(raft, at_ms, (3, 2), Body::RequestVote { last: EntryId::default(), transfer: false });
        assert_eq!(raft.hard_state().vote, vote, "at {at_ms} ms");
    }
}

#[test]
fn a_configuration_that_replaces_another_at_the_same_index_is_noticed() {
    let raft = &mut follower();
    for (leader, term, ids) in [(1, 1, [1, 2, 4]), (3, 2, [2, 3, 5])] {
        let (id, configuration) = (EntryId { term: Term(term), index: Index(1) }, Arc::new(members(ids)));
        let entry = Entry::new(id, Payload::Configuration(Arc::clone(&configuration)), 0);
        let outputs = receive(raft, 1000, (leader, term), append(vec![entry]));
        assert!(outputs.contains(&Output::ConfigurationChanged(configuration)), "term {term}: {outputs:?}");
    }
}

/// One byte of a snapshot of two bytes. Its members do not include `n2`.
fn chunk(index: u64, offset: u64) -> Body {
    let last = EntryId { term: Term(1), index: Index(index) };
    let snapshot = Snapshot { last, chain: 0, configuration: Arc::new(members([1, 3, 4])), size: 2 };
    Body::InstallSnapshot { snapshot, offset, data: vec![0].into(), round: 1 }
}

#[test]
fn only_a_new_leader_interrupts_a_snapshot_with_an_older_one() {
    let raft = &mut follower();
    receive(raft, 1000, (1, 1), chunk(9, 0));
    for (sender, is_accepted) in [((1, 1), false), ((3, 2), true)] {
        let outputs = receive(raft, 1000, sender, chunk(5, 0));
        let has_chunk =
            outputs.iter().any(|output| matches!(output, Output::Write(write) if write.chunk.is_some()));
        assert_eq!(has_chunk, is_accepted, "{outputs:?}");
    }
}

#[test]
fn an_election_ends_if_a_snapshot_says_that_the_node_is_not_a_voter() {
    let (raft, later) = (&mut follower(), Time(2_000_000_000));
    receive(raft, 1000, (1, 1), chunk(9, 0));
    receive(raft, 1000, (1, 1), chunk(9, 1));
    raft.step(Input::Tick, later);
    assert_eq!(raft.status().role, Role::PreCandidate);
    raft.step(Input::Written(WriteId(2)), later);
    assert_eq!(raft.status().role, Role::Follower);
}
