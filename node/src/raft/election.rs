//! Terms, timers and votes (paper, 5.2 and 5.4.1; PreVote: dissertation, 9.6; CheckQuorum: dissertation, 6.2).

use std::collections::BTreeMap;
use std::time::Duration;

use rafture_decision::decision;
use rand::RngExt;

use super::message::{AppendResult, Body, Message};
use super::progress::Progress;
use super::read::Reads;
use super::types::{EntryId, HardState, NodeId, Payload, Term, Time};
use super::{Leader, Raft, Refusal, State};

/// What a candidate knows of its election.
#[derive(Debug, Clone)]
pub(crate) struct Campaign {
    /// The replies to its request.
    votes: BTreeMap<NodeId, bool>,
    /// When it repeats the request to those that have not replied.
    pub(super) repeat_due: Time,
    /// The leader has asked for this election.
    is_transfer: bool,
}

impl Raft {
    pub(super) fn tick(&mut self) {
        if matches!(self.state, State::Leader(_)) {
            self.maybe_step_down();
            self.maybe_abort_transfer();
            self.maybe_abort_change();
            self.maybe_promote();
            self.maybe_heartbeat();
        } else if self.now < self.election_deadline {
            self.maybe_repeat_requests();
        } else {
            self.fail_forwarded_reads();
            if self.may_campaign() {
                self.begin_election();
            } else {
                // A learner cannot lead.
                self.reset_election_timer();
            }
        }
    }

    /// A node asks whether it could win before it begins a term (dissertation, 9.6).
    #[decision]
    fn begin_election(&mut self) {
        if self.config.pre_vote { self.become_pre_candidate() } else { self.become_candidate(false) }
    }

    /// A voter that was removed may be the only node with the entry that says so. It must be able to lead until that entry is committed,
    /// or no node can (dissertation, 4.2.2). Its own vote does not count.
    pub(super) fn may_campaign(&self) -> bool {
        let since = self.log.configuration_index();
        self.is_voter()
            || since > self.commit && self.log.configuration_at(since.previous()).is_voter(self.config.id)
    }

    /// Handles every message (paper, Figure 2, "Rules for Servers"). A message by itself does not postpone an election.
    #[decision]
    pub(super) fn receive(&mut self, message: Message) {
        // The sender may be a member that this node does not know yet. Otherwise a new node could never receive the
        // entry that adds its leader (dissertation, 4.1).
        assert_eq!(message.to, self.config.id, "a message for another node");
        if message.term > self.term() {
            if self.keeps_leader(&message.body) {
                return;
            }
            self.adopt_term(&message);
        }
        if self.is_stale(&message) { self.refuse_stale(&message) } else { self.handle(message) }
    }

    /// A node that has a leader ignores other candidates, unless the leader transfers its leadership (dissertation, 4.2.3).
    #[decision]
    fn keeps_leader(&self, body: &Body) -> bool {
        matches!(body, Body::RequestVote { transfer: false, .. }) && self.heard_leader_recently()
    }

    /// A later term makes this node a follower (paper, 5.1). A pre-vote does not change its receiver.
    #[decision]
    fn adopt_term(&mut self, message: &Message) {
        match message.body {
            Body::PreVote { .. } => {}
            Body::AppendEntries { .. } | Body::InstallSnapshot { .. } | Body::TimeoutNow => {
                self.become_follower(message.term, Some(message.from));
            }
            _ => self.become_follower(message.term, None),
        }
    }

    /// A message counts only in its own term (paper, 5.1). Pre-votes name the term that they are about, and any node may ask for
    /// a read index.
    #[decision]
    fn is_stale(&self, message: &Message) -> bool {
        message.term < self.term()
            && !matches!(
                message.body,
                Body::PreVote { .. } | Body::PreVoteReply { .. } | Body::ReadIndex { .. }
            )
    }

    /// A request of an earlier term is refused, which tells its sender the current term. A reply of an earlier term is ignored.
    fn refuse_stale(&mut self, message: &Message) {
        let reply = match message.body {
            Body::RequestVote { .. } => Body::RequestVoteReply { granted: false },
            Body::AppendEntries { previous, round, .. } => {
                let result = AppendResult::Rejected { previous: previous.index, hint: EntryId::default() };
                Body::AppendEntriesReply { round, result }
            }
            Body::InstallSnapshot { ref snapshot, round, .. } => {
                Body::InstallSnapshotReply { last: snapshot.last, received: 0, installed: false, round }
            }
            _ => return,
        };
        self.send_after_sync(message.from, reply);
    }

    fn handle(&mut self, Message { from, body, .. }: Message) {
        match body {
            Body::PreVote { next, last } => self.handle_pre_vote(from, next, last),
            Body::PreVoteReply { next, granted } => self.handle_pre_vote_reply(from, next, granted),
            // The node may have learned this term from another message. The lease of the old leader is still valid.
            Body::RequestVote { transfer: false, .. } if self.now < self.no_votes_until => {}
            Body::RequestVote { last, .. } => self.handle_request_vote(from, last),
            Body::RequestVoteReply { granted } => self.handle_vote_reply(from, granted),
            Body::AppendEntries { previous, entries, commit, round } => {
                self.handle_append_entries(from, previous, entries, commit, round);
            }
            Body::AppendEntriesReply { round, .. } | Body::InstallSnapshotReply { round, .. }
                if self.is_before_removal(from, round) => {}
            Body::AppendEntriesReply { round, result } => self.handle_append_reply(from, round, result),
            Body::InstallSnapshot { snapshot, offset, data, round } => {
                self.handle_install_snapshot(from, snapshot, offset, data, round);
            }
            Body::InstallSnapshotReply { last, received, installed, round } => {
                self.handle_install_reply(from, last, received, installed, round);
            }
            Body::TimeoutNow => self.timeout_now(),
            Body::ReadIndex { read_id } => self.handle_read_index(from, read_id),
            Body::ReadIndexReply { read_id, index } => self.handle_read_index_reply(read_id, index),
        }
    }

    /// Says whether this node would vote for the sender. Its term, vote and timer stay as they are (dissertation, 9.6).
    #[decision]
    fn handle_pre_vote(&mut self, from: NodeId, next: Term, last: EntryId) {
        let granted = next > self.term() && !self.heard_leader_recently() && self.may_vote_for(last);
        self.send_after_sync(from, Body::PreVoteReply { next, granted });
    }

    /// The voter's side (paper, Figure 2, "RequestVote RPC").
    fn handle_request_vote(&mut self, from: NodeId, last: EntryId) {
        let granted = self.has_vote_for(from) && self.may_vote_for(last) && self.leader.is_none();
        if granted {
            self.set_hard_state(HardState { term: self.term(), vote: Some(from) });
            self.reset_election_timer();
        }
        self.send_vote(from, Body::RequestVoteReply { granted });
    }

    /// A node has one vote in each term. It repeats the vote if the same candidate asks again (paper, Figure 2).
    #[decision]
    fn has_vote_for(&self, candidate: NodeId) -> bool {
        self.hard_state.vote.is_none_or(|vote| vote == candidate)
    }

    /// The log of a candidate must be at least as up to date as the voter's, so that a leader has all committed entries (paper,
    /// 5.4.1). A node votes even if it does not know yet that it is a voter (dissertation, 4.1).
    #[decision]
    fn may_vote_for(&self, last: EntryId) -> bool {
        last >= self.log.last()
    }

    /// A vote is on disk before it is sent (paper, Figure 2, "Persistent state").
    #[decision]
    fn send_vote(&mut self, to: NodeId, body: Body) {
        self.send_after_sync(to, body);
    }

    fn handle_pre_vote_reply(&mut self, from: NodeId, next: Term, granted: bool) {
        if matches!(self.state, State::PreCandidate(_)) && next == self.term().next() {
            self.count_vote(from, granted);
        }
    }

    fn handle_vote_reply(&mut self, from: NodeId, granted: bool) {
        if matches!(self.state, State::Candidate(_)) {
            self.count_vote(from, granted);
        }
    }

    fn count_vote(&mut self, from: NodeId, granted: bool) {
        let (State::PreCandidate(campaign) | State::Candidate(campaign)) = &mut self.state else {
            return;
        };
        campaign.votes.insert(from, granted);
        let votes = campaign.votes.clone();
        if self.has_won(&votes) {
            match self.state {
                State::Candidate(_) => self.become_leader(),
                _ => self.become_candidate(false),
            }
        } else if !self.electorate().is_quorum(|node| votes.get(&node) != Some(&false)) {
            // Even the missing replies would not be enough.
            self.become_follower(self.term(), None);
        }
    }

    /// A candidate needs the votes of a majority (paper, 5.2).
    #[decision]
    fn has_won(&self, votes: &BTreeMap<NodeId, bool>) -> bool {
        self.electorate().is_quorum(|node| votes.get(&node) == Some(&true))
    }

    /// Follows in `term`. Does not reset the election timer. Only a vote, a message from the leader or a new election
    /// may do that. Otherwise a node with an old log could stop others from becoming candidates.
    pub(crate) fn become_follower(&mut self, term: Term, leader: Option<NodeId>) {
        let was_leader = match std::mem::replace(&mut self.state, State::Follower) {
            State::Leader(previous) => {
                self.fail_leader_requests(*previous);
                true
            }
            State::Follower | State::PreCandidate(_) | State::Candidate(_) => false,
        };
        if term > self.term() {
            self.set_hard_state(HardState { term, vote: None });
        }
        if self.leader != leader {
            self.fail_forwarded_reads();
        }
        self.leader = leader;
        if was_leader {
            self.reset_election_timer();
        }
        self.report_status();
    }

    /// Reports to all waiting clients that this node is no longer the leader.
    fn fail_leader_requests(&mut self, previous: Leader) {
        self.refuse_reads(previous.reads);
        if let Some(pending_change) = previous.pending_change {
            self.refuse(pending_change.request, Refusal::LeadershipLost);
        }
        if let Some(transfer) = previous.transfer {
            self.end_transfer(&transfer);
        }
    }

    fn become_pre_candidate(&mut self) {
        self.state = State::PreCandidate(self.new_campaign(false));
        self.leader = None;
        self.reset_election_timer();
        self.report_status();
        self.request_votes();
        self.handle_pre_vote_reply(self.config.id, self.term().next(), true);
    }

    /// `transfer`: the leader started this election.
    pub(crate) fn become_candidate(&mut self, transfer: bool) {
        self.state = State::Candidate(self.new_campaign(transfer));
        self.leader = None;
        self.fail_forwarded_reads();
        self.set_hard_state(HardState { term: self.term().next(), vote: Some(self.config.id) });
        self.reset_election_timer();
        self.report_status();
        self.request_votes();
        // The node's vote for itself also counts only after it is synced.
        self.send_vote(self.config.id, Body::RequestVoteReply { granted: true });
    }

    fn new_campaign(&self, is_transfer: bool) -> Campaign {
        Campaign { votes: BTreeMap::new(), repeat_due: self.now + self.config.heartbeat, is_transfer }
    }

    /// Asks all peers that have not replied yet for their votes.
    fn request_votes(&mut self) {
        let last = self.log.last();
        let (is_real, body, votes) = match &self.state {
            State::PreCandidate(campaign) => {
                (false, Body::PreVote { next: self.term().next(), last }, &campaign.votes)
            }
            State::Candidate(campaign) => {
                (true, Body::RequestVote { last, transfer: campaign.is_transfer }, &campaign.votes)
            }
            State::Follower | State::Leader(_) => return,
        };
        let silent: Vec<NodeId> =
            self.peers.iter().copied().filter(|peer| !votes.contains_key(peer)).collect();
        for peer in silent {
            if is_real { self.send_vote(peer, body.clone()) } else { self.send(peer, body.clone()) }
        }
    }

    /// A request or its reply may have been lost (paper, 5.1).
    fn maybe_repeat_requests(&mut self) {
        let next = self.now + self.config.heartbeat;
        if let State::PreCandidate(campaign) | State::Candidate(campaign) = &mut self.state
            && self.now >= campaign.repeat_due
        {
            campaign.repeat_due = next;
            self.request_votes();
        }
    }

    fn become_leader(&mut self) {
        let last = self.log.last().index;
        let followers = self.peers.iter().map(|&peer| (peer, Progress::new(last, self.now))).collect();
        self.state = State::Leader(Box::new(Leader {
            followers,
            heartbeat_due: self.now,
            reads: Reads::default(),
            pending_change: None,
            transfer: None,
            lease_disabled: false,
            removed: Default::default(),
        }));
        self.leader = Some(self.config.id);
        self.report_status();
        self.append_first_entry();
        self.maybe_heartbeat();
    }

    /// Entries of earlier terms are committed together with an entry of this term, so a leader begins with one (paper, 5.4.2 and 8).
    #[decision]
    fn append_first_entry(&mut self) {
        self.log.push(self.term(), Payload::Noop);
    }

    /// CheckQuorum: a leader steps down if no quorum has replied within an election timeout. Then its clients look for
    /// another leader (dissertation, 6.2).
    fn maybe_step_down(&mut self) {
        let State::Leader(leader) = &self.state else {
            return;
        };
        if self.quorum_deadline(leader).is_some_and(|deadline| self.now >= deadline) {
            self.become_follower(self.term(), None);
        }
    }

    /// The time at which the leader loses contact to a quorum.
    #[decision]
    pub(crate) fn quorum_deadline(&self, leader: &Leader) -> Option<Time> {
        // A member without a `Progress` is this node itself.
        let last_reply = |node| leader.followers.get(&node).map_or(self.now, |follower| follower.last_reply);
        Some(self.electorate().reached_by(last_reply)? + self.config.election_timeout.1)
    }

    /// A leader accepts requests until it steps down (dissertation, 6.2).
    #[decision]
    pub(super) fn accepts_requests(&self) -> bool {
        matches!(self.state, State::Leader(_))
    }

    /// A node believes in its leader for the shortest election timeout after each message (dissertation, 4.2.3).
    #[decision]
    pub(crate) fn heard_leader_recently(&self) -> bool {
        let is_fresh = self.now < self.leader_heard + self.config.election_timeout.0;
        matches!(self.state, State::Leader(_))
            || (self.leader.is_some() && is_fresh)
            || self.now < self.no_votes_until
    }

    fn set_hard_state(&mut self, hard_state: HardState) {
        assert!(hard_state.term >= self.hard_state.term, "{hard_state:?} after {:?}", self.hard_state);
        self.ready.hard_state_changed |= hard_state != self.hard_state;
        self.hard_state = hard_state;
    }

    /// Election timeouts are random, so that one node wins before the others begin (paper, 5.2).
    #[decision]
    pub(crate) fn reset_election_timer(&mut self) {
        let (low, high) = self.config.election_timeout;
        let nanoseconds = self.random.random_range(low.as_nanos() as u64..=high.as_nanos() as u64);
        self.election_deadline = self.now + Duration::from_nanos(nanoseconds);
    }
}
