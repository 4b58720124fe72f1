//! Membership changes through the library's public interface, which is the same in openraft 0.9 and 0.10.

use std::collections::{BTreeMap, BTreeSet};

use openraft::{ChangeMembers, EmptyNode, Membership};
use rafture_adaptor::{Change, Failure, NodeId, Start};

use crate::client::Client;
use crate::{RaftError, WriteError};

/// A refusal becomes `None`. A fatal error is a finding.
pub fn unless_refused<T, E>(result: Result<T, RaftError<E>>) -> Result<Option<T>, Failure> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(RaftError::APIError(_)) => Ok(None),
        Err(RaftError::Fatal(error)) => Err(error.into()),
    }
}

/// Whether this node calls `initialize`. The other first voters wait for a leader.
pub fn initializes(node: NodeId, start: &Start) -> bool {
    match start.text("initialize") {
        "first" => start.voters.first() == Some(&node),
        _ => start.voters.contains(&node),
    }
}

/// The library's method for this has different names in different versions.
pub fn learners_of(members: &Membership<NodeId, EmptyNode>) -> impl Iterator<Item = NodeId> {
    let is_learner = |node: &NodeId| !members.get_joint_config().iter().any(|voters| voters.contains(node));
    members.nodes().map(|(&node, _)| node).filter(is_learner)
}

pub fn nodes(ids: impl IntoIterator<Item = NodeId>) -> BTreeMap<NodeId, EmptyNode> {
    ids.into_iter().map(|id| (id, EmptyNode {})).collect()
}

impl Client {
    pub async fn change(self, change: Change) -> Result<(), Failure> {
        unless_refused(match self.settings.direct_changes {
            true => self.change_directly(change).await,
            false => self.try_change(change).await,
        })
        .map(drop)
    }

    /// Uses the kinds of changes that name whole nodes. A new voter need not be a learner first.
    async fn change_directly(
        &self,
        Change { add, learners, remove }: Change,
    ) -> Result<(), RaftError<WriteError>> {
        let (raft, retain) = (&self.raft, self.settings.retain);
        if !learners.is_empty() {
            raft.change_membership(ChangeMembers::SetNodes(nodes(learners)), retain).await?;
        }
        if !add.is_empty() {
            raft.change_membership(ChangeMembers::AddVoters(nodes(add)), retain).await?;
        }
        if !remove.is_empty() {
            raft.change_membership(ChangeMembers::RemoveVoters(remove.iter().copied().collect()), retain)
                .await?;
            let staying = nodes(
                self.members()
                    .membership()
                    .nodes()
                    .map(|(&node, _)| node)
                    .filter(|node| !remove.contains(node)),
            );
            raft.change_membership(ChangeMembers::ReplaceAllNodes(staying), retain).await?;
        }
        Ok(())
    }

    /// A new voter must be a learner first. The first refusal ends the change.
    async fn try_change(
        &self,
        Change { add, learners, remove }: Change,
    ) -> Result<(), RaftError<WriteError>> {
        let (raft, settings) = (&self.raft, self.settings);
        for &node in add.iter().chain(&learners) {
            raft.add_learner(node, EmptyNode {}, settings.wait_for_learners).await?;
        }
        let voters = self.members().membership().get_joint_config().last().cloned().unwrap_or_default();
        let (add, remove) = (BTreeSet::from_iter(add), BTreeSet::from_iter(remove));
        let change = match (add.is_empty(), remove.is_disjoint(&voters)) {
            (true, true) => None,
            (false, true) => Some(ChangeMembers::AddVoterIds(add)),
            (true, false) => Some(ChangeMembers::RemoveVoters(&remove & &voters)),
            (false, false) => Some(ChangeMembers::ReplaceAllVoters(&(&voters | &add) - &remove)),
        };
        if let Some(change) = change {
            raft.change_membership(change, settings.retain).await?;
        }
        let leaving = &remove & &learners_of(self.members().membership()).collect();
        if !leaving.is_empty() {
            raft.change_membership(ChangeMembers::RemoveNodes(leaving), false).await?;
        }
        Ok(())
    }
}
