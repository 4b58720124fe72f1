//! Terms, timers and votes (paper, 5.2 and 5.4.1; PreVote: dissertation, 9.6; CheckQuorum: dissertation, 6.2).

use std::collections::BTreeMap;
use std::time::Duration;

use rand::RngExt;

use super::message::{AppendResult, Body, Message};
use super::progress::Progress;
use super::read::Reads;
use super::types::{EntryId, HardState, NodeId, Payload, Term, Time};
use super::{Leader, Raft, Refusal, State};
use crate::rules::Rule;

/// What a candidate knows of its election.
#[derive(Debug, Clone)]
pub(super) struct Campaign {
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
            match self.may_campaign() {
                true if self.config.pre_vote && self.follows(Rule::ElectionsBeginWithPreVote) => {
                    self.become_pre_candidate();
                }
                true => self.become_candidate(false),
                // A learner cannot lead.
                false => self.reset_election_timer(),
            }
        }
    }

    /// A voter that was removed may be the only node with the entry that says so. It must be able to lead until that entry is committed,
    /// or no node can (dissertation, 4.2.2). Its own vote does not count.
    pub(super) fn may_campaign(&self) -> bool {
        let since = self.log.configuration_index();
        self.is_voter()
            || since > self.commit && self.log.configuration_at(since.previous()).is_voter(self.config.id)
    }

    /// Handles every message. A later term makes this node a follower. A request of an earlier term is refused, which
    /// tells its sender the current term. A reply of an earlier term is ignored.
    pub(super) fn receive(&mut self, message: Message) {
        let Message { from, to, term, body } = message;
        // The sender may be a member that this node does not know yet. Otherwise a new node could never receive the
        // entry that adds its leader (dissertation, 4.1).
        assert_eq!(to, self.config.id, "a message for another node");
        if !self.follows(Rule::OnlyLeadersPostponeElections) {
            self.reset_election_timer();
        }
        if term > self.term() {
            match body {
                // A pre-vote does not change the receiver, whatever the sender's term.
                Body::PreVote { .. } => {}
                Body::PreVoteReply { .. } if !self.follows(Rule::PreVoteRepliesTellTheTerm) => {}
                Body::AppendEntriesReply { .. } if !self.follows(Rule::LaterTermEndsLeadership) => {}
                // A node that has a leader does not vote for others, unless the leader transfers its leadership
                // (dissertation, 4.2.3).
                Body::RequestVote { transfer, .. }
                    if !(transfer && self.follows(Rule::TransfersIgnoreTheLeader))
                        && self.heard_leader_recently() =>
                {
                    return;
                }
                Body::AppendEntries { .. } | Body::InstallSnapshot { .. } | Body::TimeoutNow => {
                    self.become_follower(term, Some(from));
                }
                _ => self.become_follower(term, None),
            }
        }
        let is_stale = term < self.term();
        match body {
            Body::PreVote { next, last } => self.handle_pre_vote(from, next, last),
            Body::RequestVote { .. } if is_stale => {
                self.send_after_sync(from, Body::RequestVoteReply { granted: false });
            }
            Body::AppendEntries { previous, round, .. } if is_stale => {
                let result = AppendResult::Rejected { previous: previous.index, hint: EntryId::default() };
                self.send_after_sync(from, Body::AppendEntriesReply { round, result });
            }
            Body::InstallSnapshot { snapshot, round, .. } if is_stale => {
                let body =
                    Body::InstallSnapshotReply { last: snapshot.last, received: 0, installed: false, round };
                self.send_after_sync(from, body);
            }
            Body::RequestVoteReply { granted } if is_stale && !self.follows(Rule::OldVotesDoNotCount) => {
                self.handle_vote_reply(from, granted);
            }
            // A reply to a request of an earlier term. A reply to a PreVote names its own term, and its sender's term
            // may be earlier.
            Body::RequestVoteReply { .. }
            | Body::AppendEntriesReply { .. }
            | Body::InstallSnapshotReply { .. }
            | Body::TimeoutNow
            | Body::ReadIndexReply { .. }
                if is_stale => {}
            Body::PreVoteReply { next, granted } => self.handle_pre_vote_reply(from, next, granted),
            // The node may have learned this term from another message. The lease of the old leader is still valid.
            Body::RequestVote { transfer: false, .. } if self.now < self.no_votes_until => {}
            Body::RequestVote { last, .. } => self.handle_request_vote(from, last),
            Body::RequestVoteReply { granted } => self.handle_vote_reply(from, granted),
            Body::AppendEntries { previous, entries, commit, round } => {
                self.handle_append_entries(from, previous, entries, commit, round);
            }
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

    fn handle_pre_vote(&mut self, from: NodeId, next: Term, last: EntryId) {
        let granted = next > self.term() && !self.heard_leader_recently() && self.may_vote_for(last);
        self.send_after_sync(from, Body::PreVoteReply { next, granted });
        let is_removed = !self.configuration().members().contains(&from);
        if next > self.term()
            && (!self.follows(Rule::PreVotesChangeNothing)
                || is_removed && !self.follows(Rule::RemovedNodesAreHarmless))
        {
            self.become_follower(next, None);
        }
    }

    /// Whether a candidate whose log ends with `last` can get this node's vote. This ensures that a leader has all committed
    /// entries (paper, 5.4.1).
    fn may_vote_for(&self, last: EntryId) -> bool {
        let own = self.log.last();
        let is_up_to_date = match self.follows(Rule::LaterTermWins) {
            true => last >= own,
            false => last.term >= own.term && last.index >= own.index,
        };
        (is_up_to_date || !self.follows(Rule::VotersCompareLogs))
            && (self.is_voter() || self.follows(Rule::EveryNodeVotes))
    }

    fn handle_request_vote(&mut self, from: NodeId, last: EntryId) {
        let is_same = |vote| vote == from && self.follows(Rule::VotesCanBeRepeated);
        let is_free = self.hard_state.vote.is_none_or(is_same);
        let granted = is_free && self.may_vote_for(last) && self.leader.is_none();
        if granted {
            self.set_hard_state(HardState { term: self.term(), vote: Some(from) });
            self.reset_election_timer();
        }
        self.send_vote(from, Body::RequestVoteReply { granted });
    }

    /// Sends a message that contains this node's vote.
    fn send_vote(&mut self, to: NodeId, body: Body) {
        match self.follows(Rule::VotesWaitForTheDisk) {
            true => self.send_after_sync(to, body),
            false => self.send(to, body),
        }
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
        let is_candidate = matches!(self.state, State::Candidate(_));
        let configuration = self.electorate().into_owned();
        let votes_min = match self.config.rules.has(Rule::ElectionNeedsMajority) {
            true => usize::MAX,
            false => (configuration.voters.len() / 2).max(1),
        };
        let (State::PreCandidate(Campaign { votes, .. }) | State::Candidate(Campaign { votes, .. })) =
            &mut self.state
        else {
            return;
        };
        votes.insert(from, granted);
        let has_won = configuration.is_quorum(|node| votes.get(&node) == Some(&true))
            || votes.values().filter(|granted| **granted).count() >= votes_min;
        // Even the missing replies may not be enough.
        let may_win = configuration.is_quorum(|node| votes.get(&node) != Some(&false));
        match (has_won, may_win) {
            (true, _) if is_candidate => self.become_leader(),
            (true, _) => self.become_candidate(false),
            (false, true) => {}
            (false, false) => self.become_follower(self.term(), None),
        }
    }

    /// Follows in `term`. Does not reset the election timer. Only a vote, a message from the leader or a new election
    /// may do that. Otherwise a node with an old log could stop others from becoming candidates.
    pub(super) fn become_follower(&mut self, term: Term, leader: Option<NodeId>) {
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
    pub(super) fn become_candidate(&mut self, transfer: bool) {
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
            match is_real {
                true => self.send_vote(peer, body.clone()),
                false => self.send(peer, body.clone()),
            }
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
        let rules = self.config.rules;
        let followers =
            self.peers().into_iter().map(|peer| (peer, Progress::new(last, self.now, rules))).collect();
        self.state = State::Leader(Box::new(Leader {
            followers,
            heartbeat_due: self.now,
            reads: Reads::default(),
            pending_change: None,
            transfer: None,
            lease_disabled: false,
        }));
        self.leader = Some(self.config.id);
        self.report_status();
        // Entries of earlier terms are committed together with an entry of this term (paper, 5.4.2 and 8).
        if self.follows(Rule::LeadersBeginWithAnEntry) {
            self.log.push(self.term(), Payload::Noop);
        }
        self.maybe_heartbeat();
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
    pub(super) fn quorum_deadline(&self, leader: &Leader) -> Option<Time> {
        // A member without a `Progress` is this node itself.
        let last_reply = |node| leader.followers.get(&node).map_or(self.now, |follower| follower.last_reply);
        let last_contact = self.electorate().reached_by(last_reply)?;
        if !self.follows(Rule::LeadersNeedContact) {
            return None;
        }
        Some(last_contact + self.config.election_timeout.1)
    }

    /// Whether a leader accepts requests. It may refuse them before it steps down, when no majority has replied for half of the time.
    pub(super) fn accepts_requests(&self, leader: &Leader) -> bool {
        let half = self.config.election_timeout.1 / 2;
        self.follows(Rule::LeadersTryUntilTheyStepDown)
            || self.quorum_deadline(leader).is_none_or(|deadline| self.now + half < deadline)
    }

    fn heard_leader_recently(&self) -> bool {
        let is_fresh = self.now < self.leader_heard + self.config.election_timeout.0;
        self.follows(Rule::VotersKeepTheirLeader)
            && (matches!(self.state, State::Leader(_))
                || (self.leader.is_some() && is_fresh)
                || self.now < self.no_votes_until)
    }

    fn set_hard_state(&mut self, hard_state: HardState) {
        assert!(hard_state.term >= self.hard_state.term, "{hard_state:?} after {:?}", self.hard_state);
        self.ready.hard_state_changed |= hard_state != self.hard_state;
        self.hard_state = hard_state;
    }

    pub(super) fn reset_election_timer(&mut self) {
        let (low, mut high) = self.config.election_timeout;
        if !self.follows(Rule::TimeoutsAreRandom) {
            high = low;
        }
        let nanoseconds = self.random.random_range(low.as_nanos() as u64..=high.as_nanos() as u64);
        self.election_deadline = self.now + Duration::from_nanos(nanoseconds);
    }
}
