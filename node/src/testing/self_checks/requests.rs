//! Requests of administrators, and the reasons for which a node refuses any request (dissertation, 3.10 and chapter 4).
//!
//! A refusal is always safe, so no history shows a wrong one. But a node that refuses without a reason may do so for ever.

use std::collections::BTreeMap;

use super::leader::Followers;
use super::members::Members;
use super::step::{Kind, Received, Step};
use crate::raft::{
    Body, Change, Configuration, Entry, Index, Input, Message, NodeId, Output, Raft, Recovered, Refusal,
    RequestId, Role, Time,
};

/// A leader aborts a membership change if a new member is silent for this many election timeouts. The dissertation suggests ten (4.2.1).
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
        step: &Step<'_>,
        members: &Members,
        followers: &Followers,
    ) {
        match *output {
            Output::Write(ref write) => {
                self.entry_bytes_max =
                    write.entries.iter().map(Entry::size).fold(self.entry_bytes_max, usize::max);
            }
            Output::Send(Message { to, body: Body::TimeoutNow, .. }) => {
                let open =
                    self.transfers.first_mut().filter(|open| open.target.is_none_or(|target| target == to));
                step.check("transfer-requested", open.map(|open| open.is_sent = true).is_some(), || {
                    format!("transfers its leadership to {to}, but nobody has asked for that")
                });
            }
            Output::Proposed(..) => step.check(
                "transfer-stops-writes",
                self.transfers.is_empty(),
                || "accepts a write while it transfers its leadership",
            ),
            Output::Done(request) => {
                let (Some(open), _) = self.end(request) else { return };
                step.check(
                    "change-committed",
                    members.is_committed(step.raft),
                    || "acknowledges a membership change before it is committed",
                );
                step.check(
                    "change-made",
                    is_made(&open.change, step.raft.configuration()),
                    || "acknowledges a membership change that it has not made",
                );
            }
            Output::Refused(request, why) => self.check_refusal(request, why, step, members, followers),
            _ => {}
        }
    }

    fn check_refusal(
        &mut self,
        request: RequestId,
        why: Refusal,
        step: &Step<'_>,
        members: &Members,
        followers: &Followers,
    ) {
        let (raft, (change, transfer)) = (step.raft, self.end(request));
        let voters = &raft.configuration().voters;
        let has_waited = |arrived: Time| step.now >= arrived + step.settings.shortest;
        let untrue = |reason: &'static str| {
            move || format!("refuses a request because {reason}, but that is not true")
        };
        match why {
            Refusal::Busy => {
                let waiting = raft.last().index.0 - raft.commit().min(raft.durable()).0;
                let may_be_full =
                    (waiting + 1) * self.entry_bytes_max as u64 > step.settings.uncommitted_bytes_max;
                step.check("refusal-busy", waiting > 0 && may_be_full, untrue("too many writes wait"));
            }
            Refusal::Transferring => {
                step.check(
                    "refusal-transferring",
                    !self.transfers.is_empty(),
                    untrue("it transfers its leadership"),
                );
            }
            Refusal::ChangeInProgress => {
                let is_true =
                    !self.changes.is_empty() || !members.is_committed(raft) || !step.has_committed();
                step.check("refusal-changing", is_true, untrue("a membership change is in progress"));
            }
            // A learner may have been silent before the request.
            Refusal::TooSlow => {
                let is_true = change.is_none_or(|OpenChange { change, arrived, .. }| {
                    has_waited(arrived)
                        || change.voters.keys().any(|&node| has_waited(followers.replied(node)))
                });
                step.check("refusal-too-slow", is_true, untrue("a new member is too slow"));
            }
            Refusal::TransferTimeout => {
                let is_true = transfer.is_none_or(|open| has_waited(open.arrived));
                step.check("refusal-timeout", is_true, untrue("a transfer takes too long"));
            }
            Refusal::NotAVoter => {
                let is_true =
                    transfer.and_then(|open| open.target).is_none_or(|target| !voters.contains(&target));
                step.check("refusal-not-a-voter", is_true, untrue("its target is not a voter"));
            }
            Refusal::NoVoters => {
                let is_true = change.is_none_or(|OpenChange { change, .. }| {
                    voters
                        .iter()
                        .all(|voter| change.remove.contains(voter) || change.learners.contains_key(voter))
                });
                step.check("refusal-no-voters", is_true, untrue("no voter would be left"));
            }
            Refusal::NotLeader | Refusal::LeadershipLost => {}
        }
    }

    /// Forgets a request that has its answer. The transfers that a node begins itself all have the same id.
    fn end(&mut self, request: RequestId) -> (Option<OpenChange>, Option<OpenTransfer>) {
        let change = self.changes.iter().rposition(|open| open.request == request);
        let transfer = self.transfers.iter().rposition(|open| open.request == request);
        (change.map(|at| self.changes.remove(at)), transfer.map(|at| self.transfers.remove(at)))
    }

    /// Checks a step after which the node does not lead.
    pub(super) fn check_follower(&mut self, step: &Step<'_>) {
        let open = self.changes.drain(..).count() + self.transfers.drain(..).count();
        step.check(
            "requests-end-with-leadership",
            open == 0,
            || "does not lead, but an administrator still waits for its answer",
        );
        let Some(&Received { from, term, kind: Kind::TimeoutNow }) = step.received() else { return };
        let is_due = step.before.status.role == Role::Follower
            && term >= step.before.status.term
            && step.raft.configuration().voters.contains(&step.raft.id());
        step.check("take-over", !is_due || step.status.term > term, || {
            format!("does not begin an election, although {from} has told it to")
        });
    }

    /// A leader does what administrators have asked for, and ends it.
    pub(super) fn check_leader(&self, step: &Step<'_>, followers: &Followers) {
        let (raft, members, goal, longest) =
            (step.raft, step.raft.configuration(), self.goal, step.settings.longest);
        if !step.led() {
            return;
        }
        if step.has_new_members() {
            for &voter in members.voters.difference(&step.before.configuration.voters) {
                let stored = followers.stored(voter);
                step.check("catch-up", stored >= goal, || {
                    format!("makes {voter} a voter, which has only {stored} of {goal} entries")
                });
            }
        }
        let is_half_done = members.is_joint() && raft.configurations_after(raft.commit()) == 0;
        step.check(
            "leave-joint",
            !(is_half_done && step.has_committed()),
            || "has committed the first half of a membership change, and does not begin the second",
        );
        if let Some(OpenChange { change, arrived, .. }) = self.changes.first() {
            for node in change.voters.keys().filter(|node| !members.voters.contains(node)) {
                step.check("learner-first", members.learners.contains(node), || {
                    format!("sends no entries to the new member {node}")
                });
                let end = followers.silent_since(*node).max(*arrived) + CATCH_UP_TIMEOUTS * longest;
                step.check("change-timeout", !step.is_tick() || step.now <= end, || {
                    format!("waits without end for the new member {node}, and refuses other changes")
                });
            }
        }
        let Some(&OpenTransfer { target, arrived, is_sent, .. }) = self.transfers.first() else { return };
        if let Some(target) = target.filter(|&target| followers.stored(target) == raft.last().index) {
            step.check("transfer-due", is_sent, || {
                format!("does not tell {target} to take over, although it has all entries")
            });
        }
        step.check(
            "transfer-timeout",
            raft.deadline() <= arrived + longest,
            || "waits without end for another node to take over",
        );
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
