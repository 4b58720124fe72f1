//! Membership changes by joint consensus (paper, 6; dissertation, chapter 4).
//!
//! New voters first catch up as learners. Then one joint configuration leads from the old voters to the new ones,
//! however different they are. A new leader that finds a joint configuration completes the change. Learners of an
//! interrupted change stay learners until the change is requested again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rafture_decision::decision;

use super::configuration::Configuration;
use super::progress::Progress;
use super::types::{Index, NodeId, Payload, Time};
use super::{Output, Raft, Refusal, RequestId, State};

/// Rounds in which a learner may catch up before the change is aborted (dissertation, 4.2.1).
const ROUNDS_MAX: u32 = 10;

/// A requested change of the members.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Change {
    /// Nodes that become voters, with their addresses.
    pub voters: BTreeMap<NodeId, String>,
    /// Nodes that become learners, with their addresses.
    pub learners: BTreeMap<NodeId, String>,
    /// Nodes that leave the cluster.
    pub remove: BTreeSet<NodeId>,
}

/// The change that the leader is carrying out.
#[derive(Debug, Clone)]
pub(super) struct PendingChange {
    pub(super) request: RequestId,
    /// The final configuration.
    target: Configuration,
    stage: Stage,
}

#[derive(Debug, Clone)]
enum Stage {
    /// New voters catch up as learners, in rounds. Each round replicates the entries that the leader had at its start.
    /// When a round takes less than an election timeout, the rest will not delay the cluster for longer.
    CatchUp { goal: Index, began: Time, rounds: u32 },
    /// The joint configuration is in the log.
    Joint,
    /// The final configuration is in the log.
    Final,
}

impl Change {
    /// The configuration after this change. Nodes that the change does not name stay as they are.
    fn applied_to(&self, configuration: &Configuration) -> Configuration {
        let mut target = configuration.clone();
        for (node, address) in &self.voters {
            target.voters.insert(*node);
            target.learners.remove(node);
            target.addresses.insert(*node, address.clone());
        }
        for (node, address) in &self.learners {
            target.voters.remove(node);
            target.learners.insert(*node);
            target.addresses.insert(*node, address.clone());
        }
        for node in &self.remove {
            target.voters.remove(node);
            target.learners.remove(node);
            target.addresses.remove(node);
        }
        target
    }
}

impl Raft {
    pub(super) fn reconfigure(&mut self, request: RequestId, change: &Change) {
        let State::Leader(leader) = &self.state else {
            return self.refuse(request, Refusal::NotLeader);
        };
        let current = Arc::clone(self.configuration());
        if leader.pending_change.is_some() || current.is_joint() || !self.may_change_members() {
            return self.refuse(request, Refusal::ChangeInProgress);
        }
        if leader.transfer.is_some() {
            return self.refuse(request, Refusal::Transferring);
        }
        let target = change.applied_to(&current);
        if target.voters.is_empty() {
            return self.refuse(request, Refusal::NoVoters);
        }
        if target == *current {
            return self.ready.outputs.push(Output::Done(request));
        }
        let mut learning = (*current).clone();
        for node in target.voters.difference(&current.voters) {
            learning.learners.insert(*node);
            learning.addresses.insert(*node, target.addresses[node].clone());
        }
        let (goal, began) = (self.log.last().index, self.now);
        let stage = Stage::CatchUp { goal, began, rounds: 1 };
        self.set_pending_change(PendingChange { request, target, stage });
        if learning != *current {
            self.push_configuration(learning);
        }
        self.maybe_promote();
    }

    /// A leader makes one change at a time, and only after it has committed an entry of its own term. Until then, its latest
    /// configuration may be reverted, and another leader may have committed a different change (the bug in single-server changes,
    /// found in 2015).
    #[decision]
    fn may_change_members(&self) -> bool {
        self.has_committed() && self.log.configuration_index() <= self.commit
    }

    /// Every change of the voters goes through a joint configuration. A change of the learners does not (paper, 6).
    #[decision]
    fn needs_joint(&self, current: &Configuration, target: &Configuration) -> bool {
        current.voters != target.voters
    }

    fn set_pending_change(&mut self, pending_change: PendingChange) {
        if let State::Leader(leader) = &mut self.state {
            leader.pending_change = Some(pending_change);
        }
    }

    /// Appends a configuration. It is in force at once.
    fn push_configuration(&mut self, configuration: Configuration) {
        let id = self.log.push(self.term(), Payload::Configuration(Arc::new(configuration)));
        self.configuration_changed();
        let (peers, now) = (self.peers(), self.now);
        if let State::Leader(leader) = &mut self.state {
            let removed = leader.followers.extract_if(.., |follower, _| !peers.contains(follower));
            leader.removed.extend(removed.map(|(follower, _)| (follower, leader.reads.round)));
            for &peer in &*peers {
                leader.followers.entry(peer).or_insert_with(|| Progress::new(id.index, now));
            }
        }
        self.replicate();
    }

    /// Whether a reply may be older than a removal of its sender. The node may have been added again with an empty disk. Its old
    /// acknowledgement would then raise the match index, which never decreases, and the node would never get those entries.
    pub(crate) fn is_before_removal(&self, from: NodeId, round: u64) -> bool {
        matches!(&self.state, State::Leader(leader) if leader.removed.get(&from).is_some_and(|last| round <= *last))
    }

    /// Continues a change when all new voters have caught up.
    pub(super) fn maybe_promote(&mut self) {
        let (now, last, timeout) = (self.now, self.log.last().index, self.config.election_timeout.0);
        let (settled, current) =
            (self.log.configuration_index() <= self.commit, Arc::clone(self.configuration()));
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(PendingChange { request, target, stage: Stage::CatchUp { goal, began, rounds } }) =
            &mut leader.pending_change
        else {
            return;
        };
        let mut fresh = target.voters.difference(&current.voters);
        let has_caught_up =
            |node| leader.followers.get(node).is_some_and(|follower| follower.matched >= *goal);
        // The configuration with the new learners must also be committed: one change at a time. And the target of a transfer needs the
        // whole log, so nothing is added to it.
        if !settled || leader.transfer.is_some() || !fresh.all(has_caught_up) {
            return;
        }
        if current.voters != target.voters && now - *began > timeout && *goal < last {
            if *rounds >= ROUNDS_MAX {
                let request = *request;
                leader.pending_change = None;
                return self.refuse(request, Refusal::TooSlow);
            }
            (*goal, *began, *rounds) = (last, now, *rounds + 1);
            return;
        }
        self.begin_change(&current);
    }

    /// Aborts a change if a new voter does not reply. Otherwise it would block all later changes.
    pub(super) fn maybe_abort_change(&mut self) {
        let (now, timeout) = (self.now, self.config.election_timeout.1 * ROUNDS_MAX);
        let current = Arc::clone(self.configuration());
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(PendingChange { request, target, stage: Stage::CatchUp { .. } }) = &leader.pending_change
        else {
            return;
        };
        let is_silent = |node: &NodeId| {
            leader.followers.get(node).is_none_or(|follower| now >= follower.last_reply + timeout)
        };
        if target.voters.difference(&current.voters).any(is_silent) {
            let request = *request;
            leader.pending_change = None;
            self.refuse(request, Refusal::TooSlow);
        }
    }

    /// All new voters have caught up.
    fn begin_change(&mut self, current: &Configuration) {
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        let Some(PendingChange { request, target, .. }) = leader.pending_change.take() else {
            return;
        };
        let stage = if self.needs_joint(current, &target) {
            let mut joint = target.clone();
            joint.outgoing.clone_from(&current.voters);
            // A voter that becomes a learner does so only with the final configuration.
            joint.learners.retain(|learner| !joint.outgoing.contains(learner));
            joint
                .addresses
                .extend(current.voters.iter().map(|node| (*node, current.addresses[node].clone())));
            self.push_configuration(joint);
            Stage::Joint
        } else {
            self.push_configuration(target.clone());
            Stage::Final
        };
        self.set_pending_change(PendingChange { request, target, stage });
        self.maybe_commit();
    }

    /// After a commit: a joint configuration is followed by the final one, and a leader that is not in the final one
    /// steps down (paper, 6).
    pub(super) fn configuration_committed(&mut self) {
        if self.log.configuration_index() > self.commit || !self.has_committed() {
            return;
        }
        let current = Arc::clone(self.configuration());
        let State::Leader(leader) = &mut self.state else {
            return;
        };
        if current.is_joint() {
            let target = match &leader.pending_change {
                Some(pending_change) => pending_change.target.clone(),
                // A previous leader started the change. The learners that it planned are unknown, so they are removed.
                None => without_outgoing(&current),
            };
            self.push_configuration(target);
            if let State::Leader(leader) = &mut self.state
                && let Some(pending_change) = &mut leader.pending_change
            {
                pending_change.stage = Stage::Final;
            }
            return self.maybe_commit();
        }
        if let Some(pending_change) =
            leader.pending_change.take_if(|pending_change| matches!(pending_change.stage, Stage::Final))
        {
            self.ready.outputs.push(Output::Done(pending_change.request));
        } else {
            self.maybe_promote();
        }
        if !self.is_voter() {
            // Send the commit index first, so that the others know that the change is complete.
            self.broadcast();
            self.become_follower(self.term(), None);
        }
    }
}

fn without_outgoing(joint: &Configuration) -> Configuration {
    let mut target = joint.clone();
    target.outgoing.clear();
    let members = target.members();
    target.addresses.retain(|node, _| members.contains(node));
    target
}
