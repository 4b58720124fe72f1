//! Terms, timers and votes (paper, 5.2 and 5.4.1; dissertation, 4.2.3 and 9.6).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::members::is_quorum;
use super::{Before, Cause, Check, Kind, Received, Settings, ensure, limit};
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
/// Votes of so many terms are remembered.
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
        let (shortest, longest) = settings.election_timeout;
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
    pub(super) fn before_send(&self, message: &Message) -> Check {
        let (term, is_pre_vote, granted) = match message.body {
            Body::PreVoteReply { next, granted } => (next, true, granted),
            Body::RequestVoteReply { granted } => (message.term, false, granted),
            _ => return Ok(()),
        };
        let (me, candidate) = (message.from, message.to);
        match self.answers.get(&Question { term, candidate, is_pre_vote }) {
            Some(Answer::No(why)) if granted => {
                Err(format!("{me} votes for {candidate} in term {term} {why}"))
            }
            Some(Answer::Yes) if !granted => {
                Err(format!("{me} refuses to vote for {candidate} in term {term} without a reason"))
            }
            _ => Ok(()),
        }
    }

    pub(super) fn after_step(&mut self, before: &Before, raft: &Raft, settings: &Settings) -> Check {
        let (me, status) = (raft.id(), raft.status());
        if let Cause::Message(message) = &before.cause {
            check_term(before, message, raft)?;
            check_leader(before, message, raft, settings)?;
        }
        check_vote(before, raft)?;
        let hard_state = raft.hard_state();
        if let Some(new) = self.new.take() {
            let (candidate, has_voted) =
                (new.candidate, (hard_state.term, hard_state.vote) == (new.term, Some(new.candidate)));
            ensure(has_voted || self.answers.get(&new) != Some(&Answer::Yes), || {
                format!("{me} refuses to vote for {candidate} in term {} without a reason", new.term)
            })?;
            if has_voted {
                // From now on, it repeats its vote if it is asked again.
                self.answers.insert(new, Answer::Yes);
            }
        }
        let is_new_vote = hard_state.vote.is_some() && hard_state != before.hard_state;
        ensure(!is_new_vote || raft.election_deadline() >= before.now + settings.election_timeout.0, || {
            format!("{me} votes in term {}, but does not reset its election timer", status.term)
        })?;
        if matches!(before.cause, Cause::Tick) {
            // One timer may make another one due.
            let was_overdue = std::mem::replace(&mut self.is_overdue, raft.deadline() <= before.now);
            ensure(!(was_overdue && self.is_overdue), || {
                format!("{me} has a timer that has expired, but does not handle it")
            })?;
        }
        let has = |votes: &Votes| {
            let voters = votes.get(&status.term);
            before.is_quorum(raft, |node| node == me || voters.is_some_and(|voters| voters.contains(&node)))
        };
        let is_new = status.term > before.status.term;
        let was_told = matches!(&before.cause, Cause::Message(Received { kind: Kind::TimeoutNow, .. }));
        ensure(
            !(is_new && status.role == Role::Candidate && settings.pre_vote)
                || was_told
                || has(&self.pre_votes),
            || format!("{me} begins term {} without the pre-votes of a majority", status.term),
        )?;
        if status.role == Role::Leader {
            ensure(before.led(status.term) || has(&self.votes), || {
                format!("{me} leads term {} without the votes of a majority", status.term)
            })?;
            return ensure(raft.last().term == status.term, || {
                format!("{me} leads term {} without an entry of this term", status.term)
            });
        }
        self.check_timer(before, raft, settings)
    }

    /// A node with the support of a majority wins its round. Its own vote counts when its disk `is_idle`.
    pub(super) fn check_victory(&mut self, before: &Before, raft: &Raft, is_idle: bool) -> Check {
        let (me, status, members) = (raft.id(), raft.status(), raft.configuration());
        if status != before.status
            || raft.election_deadline() != before.deadline
            || *members != before.configuration
        {
            self.supporters.clear();
        }
        let is_due = is_idle && !self.supporters.is_empty();
        ensure(!is_due || !is_quorum(members, |node| node == me || self.supporters.contains(&node)), || {
            format!("{me} has the support of a majority, but does not win its election")
        })
    }

    fn check_timer(&mut self, before: &Before, raft: &Raft, settings: &Settings) -> Check {
        let (me, now, deadline) = (raft.id(), before.now, raft.election_deadline());
        let (shortest, longest) = settings.election_timeout;
        ensure(deadline <= now + longest + settings.heartbeat, || format!("{me} has no election timer"))?;
        if matches!(before.cause, Cause::Tick) && now >= before.deadline && before.status.role != Role::Leader
        {
            // A candidate must give up its term, or a split vote never ends (paper, 5.2).
            let is_new = raft.status().role == Role::PreCandidate || raft.status().term > before.status.term;
            let has_begun = is_new || !raft.configuration().voters.contains(&me);
            ensure(has_begun && deadline > now, || {
                format!("{me} does not begin an election after its timeout")
            })?;
        }
        if before.status.role == Role::Leader || deadline == before.deadline {
            return Ok(());
        }
        let has_voted_for = |node| raft.hard_state().vote == Some(node);
        let may_wait = match &before.cause {
            Cause::Message(message) => match message.kind {
                Kind::Entries(_) | Kind::Snapshot { .. } | Kind::TimeoutNow => true,
                Kind::RequestVote(_) => has_voted_for(message.from),
                Kind::PreVote | Kind::PreVoteReply | Kind::Other => false,
            },
            Cause::Tick => now >= before.deadline,
            Cause::Proposals | Cause::Saved(_) | Cause::Other => false,
        };
        let is_campaign = raft.status().role != Role::Follower && raft.status() != before.status;
        ensure(may_wait || is_campaign || deadline < before.deadline, || {
            format!("{me} resets its election timer, but has neither heard from a leader nor voted")
        })?;
        let timeout = deadline - now;
        self.timeout = (timeout, if timeout == self.timeout.0 { self.timeout.1 + 1 } else { 1 });
        ensure(shortest == longest || self.timeout.1 < EQUAL_TIMEOUTS, || {
            format!("{me} does not choose its election timeouts at random: {timeout:?} again")
        })
    }
}

fn count(votes: &mut Votes, term: Term, from: NodeId) {
    votes.entry(term).or_default().insert(from);
    if votes.len() > TERMS_MAX {
        votes.pop_first();
    }
}

/// A node adopts every later term, except that of a candidate while it has a leader. A pre-vote and an old message change nothing.
fn check_term(before: &Before, message: &Received, raft: &Raft) -> Check {
    let (me, term, earlier) = (raft.id(), raft.status().term, before.status.term);
    if let Kind::PreVote = message.kind {
        return ensure(term == earlier, || format!("{me} begins term {term} because of a pre-vote"));
    }
    // A node that grants a pre-vote may be in an earlier term.
    if message.term < earlier && !matches!(message.kind, Kind::PreVoteReply) {
        let state = (raft.status(), raft.last(), raft.commit(), raft.election_deadline());
        return ensure(state == (before.status, before.last, before.commit, before.deadline), || {
            format!(
                "{me} is in term {earlier}, but accepts a message of term {} from {}",
                message.term, message.from
            )
        });
    }
    let may_ignore = matches!(message.kind, Kind::RequestVote(false));
    ensure(may_ignore || term >= message.term, || {
        format!("{me} stays in term {term} after a message of term {} from {}", message.term, message.from)
    })
}

/// A node follows the leader of its term, and gives it a whole election timeout for the next message.
fn check_leader(before: &Before, message: &Received, raft: &Raft, settings: &Settings) -> Check {
    let (me, status, leader) = (raft.id(), raft.status(), message.from);
    if message.term != status.term || !matches!(message.kind, Kind::Entries(_) | Kind::Snapshot { .. }) {
        return Ok(());
    }
    ensure(status.role == Role::Follower && status.leader == Some(leader), || {
        format!("{me} does not follow {leader}, the leader of term {}", status.term)
    })?;
    ensure(raft.election_deadline() >= before.now + settings.election_timeout.0, || {
        format!("{me} hears from its leader {leader}, but does not reset its election timer")
    })
}

/// A node has one vote in each term. It gives it to itself as a candidate, or to the candidate that asks.
fn check_vote(before: &Before, raft: &Raft) -> Check {
    let (me, old, new) = (raft.id(), before.hard_state, raft.hard_state());
    let term = new.term;
    ensure(term >= old.term, || format!("{me} goes back from term {} to term {term}", old.term))?;
    if let Some(vote) = old.vote.filter(|_| term == old.term) {
        ensure(new.vote == old.vote, || format!("{me} forgets its vote for {vote} in term {term}"))?;
    }
    if matches!(raft.status().role, Role::Candidate | Role::Leader) {
        return ensure(new.vote == Some(me), || {
            format!("{me} is a candidate in term {term}, but has not voted for itself")
        });
    }
    let Some(vote) = new.vote.filter(|_| new != old) else { return Ok(()) };
    let has_asked = matches!(before.cause, Cause::Message(Received { from, kind: Kind::RequestVote(_), term: asked }) if (from, asked) == (vote, term));
    ensure(has_asked, || format!("{me} votes for {vote} in term {term}, which has not asked for it"))
}

/// In each round of pre-votes, a node asks every voter again. One that refused before may agree now.
pub(super) fn check_round(before: &Before, raft: &Raft, outputs: &[Output]) -> Check {
    let me = raft.id();
    if !matches!(before.cause, Cause::Tick)
        || before.now < before.deadline
        || raft.status().role != Role::PreCandidate
    {
        return Ok(());
    }
    let request = Body::PreVote { next: raft.status().term.next(), last: raft.last() };
    let is_asked = |node| {
        outputs
            .iter()
            .any(|output| matches!(output, Output::Send(sent) if sent.to == node && sent.body == request))
    };
    let configuration = raft.configuration();
    configuration.voters.union(&configuration.outgoing).try_for_each(|&node| {
        ensure(node == me || is_asked(node), || {
            format!("{me} begins an election, but does not send {node} a correct request for its pre-vote")
        })
    })
}
