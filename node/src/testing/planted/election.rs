//! Planted bugs in elections, leadership transfers, membership changes and reads.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Variants;
use crate::raft::{
    Body, Configuration, EntryId, Leader, Message, NodeId, Raft, ReadSource, State, Term, Time,
};
use crate::rules::Rule::*;

pub(crate) const begin_election: Variants<fn(&mut Raft)> =
    &[(ElectionsBeginWithPreVote, |raft| raft.become_candidate(false))];

pub(crate) const reset_election_timer: Variants<fn(&mut Raft)> =
    &[(TimeoutsAreRandom, |raft| raft.election_deadline = raft.now + raft.config.election_timeout.0)];

pub(crate) const receive: Variants<fn(&mut Raft, Message)> =
    &[(OnlyLeadersPostponeElections, |raft, message| {
        raft.reset_election_timer();
        raft.correct_receive(message);
    })];

pub(crate) const keeps_leader: Variants<fn(&Raft, &Body) -> bool> =
    &[(TransfersIgnoreTheLeader, |raft, body| {
        matches!(body, Body::RequestVote { .. }) && raft.heard_leader_recently()
    })];

pub(crate) const heard_leader_recently: Variants<fn(&Raft) -> bool> = &[(VotersKeepTheirLeader, |_| false)];

pub(crate) const adopt_term: Variants<fn(&mut Raft, &Message)> = &[
    (PreVoteRepliesTellTheTerm, |raft, message| match message.body {
        Body::PreVoteReply { .. } => {}
        _ => raft.correct_adopt_term(message),
    }),
    (LaterTermEndsLeadership, |raft, message| match message.body {
        Body::AppendEntriesReply { .. } => {}
        _ => raft.correct_adopt_term(message),
    }),
];

pub(crate) const is_stale: Variants<fn(&Raft, &Message) -> bool> =
    &[(OldVotesDoNotCount, |raft, message| {
        raft.correct_is_stale(message) && !matches!(message.body, Body::RequestVoteReply { .. })
    })];

pub(crate) const handle_pre_vote: Variants<fn(&mut Raft, NodeId, Term, EntryId)> = &[
    (PreVotesChangeNothing, adopt_term_of_pre_vote),
    (RemovedNodesAreHarmless, |raft, from, next, last| {
        if raft.configuration().members().contains(&from) {
            return raft.correct_handle_pre_vote(from, next, last);
        }
        adopt_term_of_pre_vote(raft, from, next, last);
    }),
];

fn adopt_term_of_pre_vote(raft: &mut Raft, from: NodeId, next: Term, last: EntryId) {
    raft.correct_handle_pre_vote(from, next, last);
    if next > raft.term() {
        raft.become_follower(next, None);
    }
}

pub(crate) const has_vote_for: Variants<fn(&Raft, NodeId) -> bool> =
    &[(VotesCanBeRepeated, |raft, _| raft.hard_state.vote.is_none())];

pub(crate) const may_vote_for: Variants<fn(&Raft, EntryId) -> bool> = &[
    (VotersCompareLogs, |_, _| true),
    (LaterTermWins, |raft, last| last.term >= raft.last().term && last.index >= raft.last().index),
    (EveryNodeVotes, |raft, last| raft.is_voter() && raft.correct_may_vote_for(last)),
];

pub(crate) const send_vote: Variants<fn(&mut Raft, NodeId, Body)> = &[(VotesWaitForTheDisk, Raft::send)];

pub(crate) const has_won: Variants<fn(&Raft, &BTreeMap<NodeId, bool>) -> bool> =
    &[(ElectionNeedsMajority, |raft, votes| {
        let half = (raft.configuration().voters.len() / 2).max(1);
        raft.correct_has_won(votes) || votes.values().filter(|granted| **granted).count() >= half
    })];

pub(crate) const append_first_entry: Variants<fn(&mut Raft)> = &[(LeadersBeginWithAnEntry, |_| {})];

pub(crate) const quorum_deadline: Variants<fn(&Raft, &Leader) -> Option<Time>> =
    &[(LeadersNeedContact, |_, _| None)];

/// A legal change: the leader refuses requests when no majority has replied for half of the time after which it steps down.
pub(crate) const accepts_requests: Variants<fn(&Raft) -> bool> = &[(LeadersTryUntilTheyStepDown, |raft| {
    let State::Leader(leader) = &raft.state else { return false };
    raft.quorum_deadline(leader)
        .is_none_or(|deadline| raft.now + raft.config.election_timeout.1 / 2 < deadline)
})];

pub(crate) const stops_writes: Variants<fn(&Raft) -> bool> = &[(TransfersStopWrites, |_| false)];

pub(crate) const may_take_over: Variants<fn(&Raft, NodeId) -> bool> = &[(TransfersStopWrites, |_, _| true)];

pub(crate) const may_change_members: Variants<fn(&Raft) -> bool> =
    &[(ChangesWaitForOwnTerm, |raft| raft.log.configuration_index() <= raft.commit)];

pub(crate) const needs_joint: Variants<fn(&Raft, &Configuration, &Configuration) -> bool> =
    &[(ChangesWaitForOwnTerm, |_, current, target| {
        current.voters.symmetric_difference(&target.voters).count() > 1
    })];

pub(crate) const update_peers: Variants<fn(&mut Raft)> = &[(BothMajoritiesDecide, |raft| {
    raft.correct_update_peers();
    let members = Configuration::clone(raft.configuration());
    let voters = members.voters.union(&members.outgoing).copied().collect();
    raft.planted.electorate = Configuration { voters, outgoing: BTreeSet::new(), ..members };
})];

pub(crate) const electorate: Variants<fn(&Raft) -> &Configuration> =
    &[(BothMajoritiesDecide, |raft| &raft.planted.electorate)];

pub(crate) const serve_reads: Variants<fn(&mut Raft, Vec<ReadSource>)> =
    &[(OnlyLeadersAnswer, |raft, sources| raft.answer_reads(sources, Some(raft.commit)))];

pub(crate) const knows_committed: Variants<fn(&Raft) -> bool> = &[(ReadsWaitForOwnTerm, |_| true)];

pub(crate) const has_lease: Variants<fn(&Raft, &Leader) -> bool> = &[
    (ReadsConfirmLeadership, |_, _| true),
    (TransfersStopWrites, |raft, leader| {
        raft.lease().is_some_and(|duration| raft.now < leader.reads.lease_end(duration))
    }),
];

pub(crate) const lease_start: Variants<fn(&Raft, u64) -> u64> =
    &[(LeasesAllowForDrift, |raft, round| round.max(raft.now.0))];

pub(crate) const lease: Variants<fn(&Raft) -> Option<Duration>> =
    &[(LeasesAllowForDrift, |raft| raft.config.lease_drift.map(|_| raft.config.election_timeout.0))];

pub(crate) const next_read_id: Variants<fn(&mut Raft) -> u128> = &[(ReadIdsAreUnique, |_| 0)];
