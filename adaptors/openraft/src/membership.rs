//! Membership changes through the library's public interface, which is the same in openraft 0.9 and 0.10.

use std::collections::BTreeSet;

use openraft::{ChangeMembers, EmptyNode};
use rafture_adaptor::{Change, Failure};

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

impl Client {
    pub async fn change(self, change: Change) -> Result<(), Failure> {
        unless_refused(self.try_change(change).await).map(drop)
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
        let leaving = &remove & &self.members().membership().learner_ids().collect();
        if !leaving.is_empty() {
            raft.change_membership(ChangeMembers::RemoveNodes(leaving), false).await?;
        }
        Ok(())
    }
}
