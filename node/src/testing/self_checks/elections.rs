//! Terms, timers and votes (paper, 5.2 and 5.4.1; dissertation, 4.2.3 and 9.6).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::limit;
use super::members::is_quorum;
use super::step::{Kind, Received, Settings, Step};
use crate::raft::{Body, EntryId, Message, NodeId, Output, Raft, Role, Term, Time};

/// Equal timeouts in a row that cannot be an accident.
const EQUAL_TIMEOUTS: u32 = 3;

#[derive(Debug)]
pub(super) struct Elections {
    /// When the node started. With leases, it may have confirmed one before that.
    started: Time,
    /// When it last heard from a leader.
    heard: Time,
    /// The last leader that it heard from, and its term.
    leader: Option<(Term, NodeId)>,
    /// What the answer to a request for a vote must be.
    answers: BTreeMap<Question, Answer>,
    /// The request for a vote that the node handles, if this candidate did not ask before.
    new: Option<Question>,
    /// The nodes that would vote for this one in a term, and those that did.
    pre_votes: Votes,
    votes: Votes,
    /// The nodes whose latest reply in the present round of pre-votes or votes was a yes.
    supporters: BTreeSet<NodeId>,
    /// The last election timeout, and how often it came in a row.
    timeout: (Duration, u32),
    /// Whether a timer was still due after the latest tick.
    is_overdue: bool,
}

/// Votes by their term. A late one may be for a later term than the next election, if the node has restarted.
type Votes = BTreeMap<Term, BTreeSet<NodeId>>;
/// Votes of this many terms are remembered.
const TERMS_MAX: usize = 8;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Question {
    term: Term,
    candidate: NodeId,
    is_pre_vote: bool,
}

/// The answers that are correct.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Answer {
    Yes,
    No(&'static str),
    Either,
}

impl Elections {
    pub(super) fn new(now: Time) -> Elections {
        Elections {
            started: now,
            heard: now,
            leader: None,
            answers: BTreeMap::new(),
            new: None,
            pre_votes: Default::default(),
            votes: Default::default(),
            supporters: BTreeSet::new(),
            timeout: Default::default(),
            is_overdue: false,
        }
    }

    /// The leader of a term, if the node has heard from it.
    pub(super) fn leader_of(&self, term: Term) -> Option<NodeId> {
        self.leader.filter(|(known, _)| *known == term).map(|(_, leader)| leader)
    }

    pub(super) fn before_receipt(&mut self, raft: &Raft, message: &Message, now: Time, settings: &Settings) {
        let (status, own) = (raft.status(), raft.last());
        let &Settings { shortest, longest, .. } = settings;
        let answer = |next: Term, last: EntryId| {
            let is_recent = now < self.heard + shortest;
            let is_free = !is_recent && now >= self.started + 2 * longest;
            match status.role {
                _ if last < own => Answer::No("although its log is older"),
                Role::Leader => Answer::Either,
                _ if is_recent && status.leader.is_some_and(|leader| leader != message.from) => {
                    Answer::No("although it hears from its leader")
                }
                _ if is_recent && settings.lease.is_some() => {
                    Answer::No("although a leader may still have a lease")
                }
                // Also a node that does not know yet that it is a voter (dissertation, 4.1).
                _ if is_free && next > status.term => Answer::Yes,
                _ => Answer::Either,
            }
        };
        let granted = match (status.role, &message.body) {
            (Role::PreCandidate, &Body::PreVoteReply { next, granted }) if next == status.term.next() => {
                Some(granted)
            }
            (Role::Candidate, &Body::RequestVoteReply { granted }) if message.term == status.term => {
                Some(granted)
            }
            _ => None,
        };
        match granted {
            Some(true) => drop(self.supporters.insert(message.from)),
            Some(false) => drop(self.supporters.remove(&message.from)),
            None => {}
        }
        let has_voted = message.term == status.term && raft.hard_state().vote == Some(message.from);
        let (term, is_pre_vote, answer) = match message.body {
            Body::AppendEntries { .. } | Body::InstallSnapshot { .. } if message.term >= status.term => {
                (self.heard, self.leader) = (now, Some((message.term, message.from)));
                return;
            }
            Body::PreVoteReply { next, granted: true } => {
                return count(&mut self.pre_votes, next, message.from);
            }
            Body::RequestVoteReply { granted: true } => {
                return count(&mut self.votes, message.term, message.from);
            }
            Body::PreVote { next, last } => (next, true, answer(next, last)),
            // The answer to an old request names the current term.
            Body::RequestVote { .. } if message.term < status.term => (status.term, false, Answer::Either),
            Body::RequestVote { last, .. } if has_voted && status.leader.is_none() && last >= own => {
                (message.term, false, Answer::Yes)
            }
            Body::RequestVote { last, transfer: false } => (message.term, false, answer(message.term, last)),
            Body::RequestVote { last, .. } if last < own => (message.term, false, answer(message.term, last)),
            Body::RequestVote { .. } => (message.term, false, Answer::Either),
            _ => return,
        };
        // The answer to the same request before may still be on its way.
        let question = Question { term, candidate: message.from, is_pre_vote };
        let is_new =
            !is_pre_vote && message.term == term && !has_voted && !self.answers.contains_key(&question);
        self.new = is_new.then(|| question.clone());
        let known = self.answers.entry(question).or_insert(answer);
        if *known != answer {
            *known = Answer::Either;
        }
        limit(&mut self.answers);
    }

    /// A node gives its vote if nothing speaks against it, and only then.
    pub(super) fn before_send(&self, message: &Message, step: &Step<'_>) {
        let (term, is_pre_vote, granted) = match message.body {
            Body::PreVoteReply { next, granted } => (next, true, granted),
            Body::RequestVoteReply { granted } => (message.term, false, granted),
            _ => return,
        };
        self.check_answer(&Question { term, candidate: message.to, is_pre_vote }, granted, step);
    }

    fn check_answer(&self, question: &Question, granted: bool, step: &Step<'_>) {
        let Question { term, candidate, .. } = question;
        match self.answers.get(question) {
            Some(Answer::No(why)) => {
                step.check("vote-allowed", !granted, || {
                    format!("votes for {candidate} in term {term} {why}")
                });
            }
            Some(Answer::Yes) => step.check("vote-due", granted, || {
                format!("refuses to vote for {candidate} in term {term} without a reason")
            }),
            Some(Answer::Either) | None => {}
        }
    }

    pub(super) fn after_step(&mut self, step: &Step<'_>) {
        if let Some(message) = step.received() {
            check_term(message, step);
            check_leader(message, step);
        }
        check_vote(step);
        if let Some(new) = self.new.take() {
            let hard_state = step.raft.hard_state();
            let has_voted = (hard_state.term, hard_state.vote) == (new.term, Some(new.candidate));
            self.check_answer(&new, has_voted, step);
            if has_voted {
                // From now on, it repeats its vote if it is asked again.
                self.answers.insert(new, Answer::Yes);
            }
        }
        if step.is_tick() {
            // One timer may make another one due.
            let was_overdue = std::mem::replace(&mut self.is_overdue, step.raft.deadline() <= step.now);
            step.check(
                "timer-handled",
                !(was_overdue && self.is_overdue),
                || "has a timer that has expired, but does not handle it",
            );
        }
        self.check_support(step);
        if !step.leads() {
            self.check_timer(step);
        }
    }

    /// A candidate needs the pre-votes of a majority, and a leader its votes.
    fn check_support(&self, step: &Step<'_>) {
        let (me, term) = (step.raft.id(), step.status.term);
        let has = |votes: &Votes| {
            step.is_quorum(|node| node == me || votes.get(&term).is_some_and(|voters| voters.contains(&node)))
        };
        if step.status.role == Role::Candidate && term > step.before.status.term && step.settings.pre_vote {
            let was_told = matches!(step.received(), Some(Received { kind: Kind::TimeoutNow, .. }));
            step.check("pre-vote-quorum", was_told || has(&self.pre_votes), || {
                format!("begins term {term} without the pre-votes of a majority")
            });
        }
        if step.leads() {
            step.check("vote-quorum", step.led() || has(&self.votes), || {
                format!("leads term {term} without the votes of a majority")
            });
            step.check("first-entry", step.raft.last().term == term, || {
                format!("leads term {term} without an entry of this term")
            });
        }
    }

    /// A node with the support of a majority wins its round. Its own vote counts when its disk `is_idle`.
    pub(super) fn check_victory(&mut self, step: &Step<'_>, is_idle: bool) {
        let &Step { raft, before, .. } = step;
        if self.supporters.is_empty() {
            return;
        }
        if step.status != before.status || raft.election_deadline != before.deadline || step.has_new_members()
        {
            return self.supporters.clear();
        }
        let has_won =
            is_quorum(raft.configuration(), |node| node == raft.id() || self.supporters.contains(&node));
        step.check(
            "victory",
            !(is_idle && has_won),
            || "has the support of a majority, but does not win its election",
        );
    }

    fn check_timer(&mut self, step: &Step<'_>) {
        let &Step { raft, before, status, now, settings, .. } = step;
        let deadline = raft.election_deadline;
        step.check(
            "election-timer",
            deadline <= now + settings.longest + settings.heartbeat,
            || "has no election timer",
        );
        if step.is_timeout() {
            // A candidate must give up its term, or a split vote never ends (paper, 5.2).
            let is_new = status.role == Role::PreCandidate || status.term > before.status.term;
            let has_begun = is_new || !raft.configuration().voters.contains(&raft.id());
            step.check(
                "election-due",
                has_begun && deadline > now,
                || "does not begin an election after its timeout",
            );
            check_round(step);
        }
        if before.status.role == Role::Leader || deadline == before.deadline {
            return;
        }
        let may_wait = step.received().map_or(step.is_timeout(), |message| match message.kind {
            Kind::Entries(_) | Kind::Snapshot { .. } | Kind::TimeoutNow => true,
            Kind::RequestVote(_) => raft.hard_state().vote == Some(message.from),
            Kind::PreVote | Kind::PreVoteReply | Kind::Other => false,
        });
        let is_campaign = status.role != Role::Follower && status != before.status;
        step.check(
            "timer-reset",
            may_wait || is_campaign || deadline < before.deadline,
            || "resets its election timer, but has neither heard from a leader nor voted",
        );
        let timeout = deadline - now;
        self.timeout = (timeout, if timeout == self.timeout.0 { self.timeout.1 + 1 } else { 1 });
        step.check(
            "random-timeout",
            settings.shortest == settings.longest || self.timeout.1 < EQUAL_TIMEOUTS,
            || format!("does not choose its election timeouts at random: {timeout:?} again"),
        );
    }
}

fn count(votes: &mut Votes, term: Term, from: NodeId) {
    votes.entry(term).or_default().insert(from);
    if votes.len() > TERMS_MAX {
        votes.pop_first();
    }
}

/// A node adopts every later term, except that of a candidate while it has a leader. A pre-vote and an old message change nothing.
fn check_term(message: &Received, step: &Step<'_>) {
    let &Step { raft, before, .. } = step;
    let (term, earlier, &Received { from, term: sent, .. }) = (step.status.term, before.status.term, message);
    match message.kind {
        Kind::PreVote => {
            step.check("pre-vote-changes-nothing", term == earlier, || {
                format!("begins term {term} because of a pre-vote")
            });
        }
        // A node that grants a pre-vote may be in an earlier term.
        _ if sent < earlier && !matches!(message.kind, Kind::PreVoteReply) => {
            let state = (step.status, raft.last(), raft.commit(), raft.election_deadline);
            step.check(
                "old-term",
                state == (before.status, before.last, before.commit, before.deadline),
                || format!("is in term {earlier}, but accepts a message of term {sent} from {from}"),
            );
        }
        Kind::RequestVote(false) => {}
        _ => step.check("later-term", term >= sent, || {
            format!("stays in term {term} after a message of term {sent} from {from}")
        }),
    }
}

/// A node follows the leader of its term, and gives it a whole election timeout for the next message.
fn check_leader(message: &Received, step: &Step<'_>) {
    let (status, leader) = (step.status, message.from);
    if message.term != status.term || !message.is_from_leader() {
        return;
    }
    step.check("follow-leader", status.role == Role::Follower && status.leader == Some(leader), || {
        format!("does not follow {leader}, the leader of term {}", status.term)
    });
    step.check("leader-resets-timer", has_whole_timeout(step), || {
        format!("hears from its leader {leader}, but does not reset its election timer")
    });
}

fn has_whole_timeout(step: &Step<'_>) -> bool {
    step.raft.election_deadline >= step.now + step.settings.shortest
}

/// A node gives its vote to itself as a candidate, or to the candidate that asks.
fn check_vote(step: &Step<'_>) {
    let (me, new) = (step.raft.id(), step.raft.hard_state());
    let (term, is_candidate) = (new.term, matches!(step.status.role, Role::Candidate | Role::Leader));
    step.check("own-vote", !is_candidate || new.vote == Some(me), || {
        format!("is a candidate in term {term}, but has not voted for itself")
    });
    let Some(vote) = new.vote.filter(|_| new != step.before.hard_state) else { return };
    let has_asked = |message: &Received| {
        matches!(message.kind, Kind::RequestVote(_)) && (message.from, message.term) == (vote, term)
    };
    step.check("vote-requested", is_candidate || step.received().is_some_and(has_asked), || {
        format!("votes for {vote} in term {term}, which has not asked for it")
    });
    step.check("vote-resets-timer", has_whole_timeout(step), || {
        format!("votes in term {term}, but does not reset its election timer")
    });
}

/// In each round of pre-votes, a node asks every voter again. One that refused before may agree now.
fn check_round(step: &Step<'_>) {
    let (raft, members) = (step.raft, step.raft.configuration());
    if step.status.role != Role::PreCandidate {
        return;
    }
    let request = Body::PreVote { next: step.status.term.next(), last: raft.last() };
    for &node in members.voters.union(&members.outgoing).filter(|&&node| node != raft.id()) {
        let is_request =
            |output: &Output| matches!(output, Output::Send(sent) if sent.to == node && sent.body == request);
        step.check("ask-all-voters", step.outputs.iter().any(is_request), || {
            format!("begins an election, but does not send {node} a correct request for its pre-vote")
        });
    }
}
