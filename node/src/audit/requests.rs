//! Requests of administrators, and the reasons for which a node refuses any request (dissertation, 3.10 and chapter 4).
//!
//! A refusal is always safe, so no history shows a wrong one. But a node that refuses without a reason may do so for ever.

use std::collections::BTreeMap;

use super::members::Members;
use super::replication::Followers;
use super::{Before, Cause, Check, Kind, Received, Settings, ensure, has_committed};
use crate::raft::{
    Body, Change, Configuration, Entry, Index, Input, NodeId, Output, Raft, Recovered, Refusal, RequestId,
    Role, Time,
};

/// A leader aborts a membership change if a new member is silent for so many election timeouts. The dissertation suggests ten (4.2.1).
const CATCH_UP_TIMEOUTS: u32 = 12;
/// More than an entry needs beside its command, in bytes.
const ENTRY_HEAD_BYTES: usize = 64;

/// The requests that have no answer. The oldest one of each kind was accepted. Others are refused in the step in which they arrive.
#[derive(Debug, Default)]
pub(super) struct Requests {
    changes: Vec<OpenChange>,
    transfers: Vec<OpenTransfer>,
    /// The end of the log when the latest change was accepted. New voters must have all entries up to there.
    goal: Index,
    /// No entry so far had more bytes.
    entry_bytes_max: usize,
}

#[derive(Debug)]
struct OpenChange {
    request: RequestId,
    change: Change,
    arrived: Time,
}

#[derive(Debug)]
struct OpenTransfer {
    request: RequestId,
    /// `None`: the leader chooses.
    target: Option<NodeId>,
    arrived: Time,
    /// Whether the target was told to start an election.
    is_sent: bool,
}

impl Requests {
    pub(super) fn new(recovered: &Recovered) -> Requests {
        let entry_bytes_max = recovered.log.entries.iter().map(Entry::size).max().unwrap_or(0);
        Requests { entry_bytes_max, ..Requests::default() }
    }

    /// Notes a request that the node handles next.
    pub(super) fn asked(&mut self, input: &Input, raft: &Raft, arrived: Time) {
        match *input {
            Input::Reconfigure(request, ref change) => {
                if self.changes.is_empty() {
                    self.goal = raft.last().index;
                }
                self.changes.push(OpenChange { request, change: change.clone(), arrived });
            }
            Input::Transfer(request, target) => {
                self.transfers.push(OpenTransfer { request, target, arrived, is_sent: false });
            }
            Input::Propose(ref proposals) => {
                let sizes = proposals.iter().map(|(_, command)| command.len() + ENTRY_HEAD_BYTES);
                self.entry_bytes_max = sizes.fold(self.entry_bytes_max, usize::max);
            }
            _ => {}
        }
    }

    /// Checks an output that accepts or ends a request.
    pub(super) fn check_output(
        &mut self,
        output: &Output,
        before: &Before,
        raft: &Raft,
        (members, followers): (&Members, &Followers),
        settings: &Settings,
    ) -> Check {
        let me = raft.id();
        match *output {
            Output::Write(ref write) => {
                self.entry_bytes_max =
                    write.entries.iter().map(Entry::size).fold(self.entry_bytes_max, usize::max);
                Ok(())
            }
            Output::Send(ref message) if message.body == Body::TimeoutNow => {
                let transfer = self
                    .transfers
                    .first_mut()
                    .filter(|open| open.target.is_none_or(|target| target == message.to));
                transfer.map(|transfer| transfer.is_sent = true).ok_or_else(|| {
                    format!("{me} transfers its leadership to {}, but nobody has asked for that", message.to)
                })
            }
            Output::Proposed(..) => ensure(self.transfers.is_empty(), || {
                format!("{me} accepts a write while it transfers its leadership")
            }),
            Output::Done(request) => self.end(request).0.map_or(Ok(()), |open| {
                ensure(members.is_committed(raft), || {
                    format!("{me} acknowledges a membership change before it is committed")
                })?;
                ensure(is_made(&open.change, raft.configuration()), || {
                    format!("{me} acknowledges a membership change that it has not made")
                })
            }),
            Output::Refused(request, why) => {
                let (change, transfer) = self.end(request);
                let (voters, timeout) = (&raft.configuration().voters, settings.election_timeout.0);
                let has_waited = |arrived: Time| before.now >= arrived + timeout;
                let waiting = raft.last().index.0 - raft.commit().min(raft.durable()).0;
                let (is_true, reason) = match why {
                    Refusal::Busy => (
                        waiting > 0
                            && (waiting + 1) * self.entry_bytes_max as u64 > settings.uncommitted_bytes_max,
                        "too many writes wait",
                    ),
                    Refusal::Transferring => (!self.transfers.is_empty(), "it transfers its leadership"),
                    Refusal::ChangeInProgress => (
                        !self.changes.is_empty() || !members.is_committed(raft) || !has_committed(raft),
                        "a membership change is in progress",
                    ),
                    // A learner may have been silent before the request.
                    Refusal::TooSlow => (
                        change.is_none_or(|OpenChange { change, arrived, .. }| {
                            has_waited(arrived)
                                || change.voters.keys().any(|&node| has_waited(followers.replied(node)))
                        }),
                        "a new member is too slow",
                    ),
                    Refusal::TransferTimeout => {
                        (transfer.is_none_or(|open| has_waited(open.arrived)), "a transfer takes too long")
                    }
                    Refusal::NotAVoter => (
                        transfer.and_then(|open| open.target).is_none_or(|target| !voters.contains(&target)),
                        "its target is not a voter",
                    ),
                    Refusal::NoVoters => (
                        change.is_none_or(|OpenChange { change, .. }| {
                            voters.iter().all(|voter| {
                                change.remove.contains(voter) || change.learners.contains_key(voter)
                            })
                        }),
                        "no voter would be left",
                    ),
                    Refusal::NotLeader | Refusal::LeadershipLost => return Ok(()),
                };
                ensure(is_true, || format!("{me} refuses a request because {reason}, but that is not true"))
            }
            _ => Ok(()),
        }
    }

    /// Forgets a request that has its answer. The transfers that a node begins itself all have the same id.
    fn end(&mut self, request: RequestId) -> (Option<OpenChange>, Option<OpenTransfer>) {
        let change = self.changes.iter().rposition(|open| open.request == request);
        let transfer = self.transfers.iter().rposition(|open| open.request == request);
        (change.map(|at| self.changes.remove(at)), transfer.map(|at| self.transfers.remove(at)))
    }

    /// Checks a step after which the node does not lead.
    pub(super) fn check_follower(&mut self, before: &Before, raft: &Raft) -> Check {
        let (me, open) = (raft.id(), self.changes.drain(..).count() + self.transfers.drain(..).count());
        ensure(open == 0, || format!("{me} does not lead, but an administrator still waits for its answer"))?;
        let Cause::Message(Received { from, term, kind: Kind::TimeoutNow }) = before.cause else {
            return Ok(());
        };
        let is_due = before.status.role == Role::Follower
            && term >= before.status.term
            && raft.configuration().voters.contains(&me);
        ensure(!is_due || raft.status().term > term, || {
            format!("{me} does not begin an election, although {from} has told it to")
        })
    }

    /// A leader does what administrators have asked for, and ends it.
    pub(super) fn check_leader(
        &self,
        before: &Before,
        raft: &Raft,
        followers: &Followers,
        settings: &Settings,
    ) -> Check {
        let (me, configuration, goal) = (raft.id(), raft.configuration(), self.goal);
        let fresh = configuration.voters.difference(&before.configuration.voters);
        for (voter, stored) in fresh.map(|&voter| (voter, followers.stored(voter))) {
            ensure(stored >= goal, || {
                format!("{me} makes {voter} a voter, which has only {stored} of {goal} entries")
            })?;
        }
        let is_done = configuration.is_joint() && raft.configurations_after(raft.commit()) == 0;
        ensure(!(is_done && has_committed(raft)), || {
            format!("{me} has committed the first half of a membership change, and does not begin the second")
        })?;
        let longest = settings.election_timeout.1;
        if let Some(OpenChange { change, arrived, .. }) = self.changes.first() {
            for node in change.voters.keys().filter(|node| !configuration.voters.contains(node)) {
                ensure(configuration.learners.contains(node), || {
                    format!("{me} sends no entries to the new member {node}")
                })?;
                let silent_since = followers.silent_since(*node).max(*arrived);
                ensure(
                    !matches!(before.cause, Cause::Tick)
                        || before.now <= silent_since + CATCH_UP_TIMEOUTS * longest,
                    || format!("{me} waits without end for the new member {node}, and refuses other changes"),
                )?;
            }
        }
        let Some(&OpenTransfer { target, arrived, is_sent, .. }) = self.transfers.first() else {
            return Ok(());
        };
        if let Some(target) = target.filter(|&target| followers.stored(target) == raft.last().index) {
            ensure(is_sent, || {
                format!("{me} does not tell {target} to take over, although it has all entries")
            })?;
        }
        ensure(raft.deadline() <= arrived + longest, || {
            format!("{me} waits without end for another node to take over")
        })
    }
}

/// Whether these members are what the change asks for.
fn is_made(Change { voters, learners, remove }: &Change, members: &Configuration) -> bool {
    let stay = |nodes: &BTreeMap<NodeId, String>| {
        nodes.keys().copied().filter(|node| !remove.contains(node)).collect::<Vec<_>>()
    };
    remove.is_disjoint(&members.members())
        && stay(learners).iter().all(|node| members.learners.contains(node))
        && stay(voters).iter().all(|node| learners.contains_key(node) || members.voters.contains(node))
}
