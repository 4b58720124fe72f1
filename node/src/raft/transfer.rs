//! Leadership transfer (dissertation, 3.10). The leader refuses new proposals, brings its target up to date, and then
//! tells it to start an election.

use rafture_decision::decision;

use super::message::Body;
use super::types::{Index, NodeId, Time};
use super::{Output, Raft, Refusal, RequestId, State};

/// A transfer in progress.
#[derive(Debug, Clone)]
pub(super) struct Transfer {
    request: RequestId,
    target: NodeId,
    pub(super) deadline: Time,
    /// Whether the target was told to start an election.
    is_sent: bool,
}

impl Raft {
    pub(super) fn transfer(&mut self, request: RequestId, target: Option<NodeId>) {
        let (me, deadline) = (self.config.id, self.now + self.config.election_timeout.1);
        let voters = self.configuration().voters.clone();
        let State::Leader(leader) = &mut self.state else {
            return self.refuse(request, Refusal::NotLeader);
        };
        if leader.transfer.is_some() {
            return self.refuse(request, Refusal::Transferring);
        }
        let matched =
            |node: &NodeId| leader.followers.get(node).map_or(Index(0), |follower| follower.matched);
        let others = voters.iter().copied().filter(|&voter| voter != me);
        let target = target.or_else(|| others.max_by_key(matched));
        match target {
            Some(target) if target == me => self.ready.outputs.push(Output::Done(request)),
            Some(target) if voters.contains(&target) => {
                // The election of the target ignores leases, and its messages may be late. So this term has no leases
                // from now on.
                leader.lease_disabled = true;
                leader.transfer = Some(Transfer { request, target, deadline, is_sent: false });
                self.maybe_replicate(target);
                self.maybe_send_timeout_now();
            }
            Some(_) | None => self.refuse(request, Refusal::NotAVoter),
        }
    }

    /// A leader refuses writes during a transfer. Otherwise the target would never catch up.
    #[decision]
    pub(super) fn stops_writes(&self) -> bool {
        matches!(&self.state, State::Leader(leader) if leader.transfer.is_some())
    }

    /// The target needs the whole log, or it may lose its election.
    #[decision]
    fn may_take_over(&self, target: NodeId) -> bool {
        let follower = self.followers().and_then(|followers| followers.get(&target));
        follower.is_some_and(|follower| follower.matched == self.log.last().index)
    }

    /// Tells the target to start an election as soon as it is ready.
    pub(super) fn maybe_send_timeout_now(&mut self) {
        let State::Leader(leader) = &self.state else {
            return;
        };
        let waiting = leader.transfer.as_ref().filter(|transfer| !transfer.is_sent);
        if waiting.is_some_and(|transfer| self.may_take_over(transfer.target))
            && let State::Leader(leader) = &mut self.state
            && let Some(transfer) = &mut leader.transfer
        {
            transfer.is_sent = true;
            let target = transfer.target;
            self.send(target, Body::TimeoutNow);
        }
    }

    /// Aborts a transfer whose target does not take over. Otherwise the cluster could not be written to.
    pub(super) fn maybe_abort_transfer(&mut self) {
        let now = self.now;
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        if let Some(transfer) = leader.transfer.take_if(|transfer| now >= transfer.deadline) {
            self.refuse(transfer.request, Refusal::TransferTimeout);
        }
    }

    /// This node lost leadership.
    pub(super) fn end_transfer(&mut self, transfer: &Transfer) {
        if transfer.is_sent {
            self.ready.outputs.push(Output::Done(transfer.request));
        } else {
            self.refuse(transfer.request, Refusal::LeadershipLost);
        }
    }

    /// The leader transfers leadership to this node. It starts an election at once, without PreVote.
    pub(super) fn timeout_now(&mut self) {
        if self.is_voter() && matches!(self.state, State::Follower) {
            self.become_candidate(true);
        }
    }
}
