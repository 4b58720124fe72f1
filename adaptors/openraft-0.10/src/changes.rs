//! The membership changes that 0.9 does not have: several edits at once, with conditions, or as entries that the caller makes.

use std::collections::BTreeSet;

use openraft::async_runtime::WatchReceiver;
use openraft::{ChangeMembers, EntryPayload, Membership, Precondition};
use rafture_adaptor::{Change, Failure, NodeId};

use crate::client::Client;
use crate::executor::pick;
use crate::membership::{nodes, unless_refused};

impl Client {
    pub async fn change_conditionally(self, change: Change) -> Result<(), Failure> {
        if pick([false, true]) { self.edit_in_batch(change).await } else { self.append_members(change).await }
    }

    async fn edit_in_batch(&self, Change { add, learners, remove }: Change) -> Result<(), Failure> {
        let Ok(leader) = self.raft.as_leader() else { return Ok(()) };
        let mut conditions = vec![
            Precondition::CommittedLeaderId { committed_leader_id: leader.to_committed_leader_id() },
            Precondition::LastLogId { last_log_id: self.disk.contents().last() },
            Precondition::LastMembershipLogId { last_membership_log_id: *self.members().log_id() },
        ];
        conditions.retain(|_| pick([false, true]));
        let remove = BTreeSet::from_iter(remove);
        let edits = ChangeMembers::Batch(vec![
            ChangeMembers::AddNodes(nodes(learners)),
            ChangeMembers::AddVoters(nodes(add)),
            ChangeMembers::RemoveVoters(remove.clone()),
            ChangeMembers::RemoveNodes(remove),
        ]);
        unless_refused(self.raft.change_membership_if(edits, self.settings.retain, conditions).await)
            .map(drop)
    }

    /// Goes through a joint configuration, or tries without one. The library must refuse a step that is not safe.
    async fn append_members(&self, Change { add, learners, remove }: Change) -> Result<(), Failure> {
        let members = self.members();
        let Some(old) = members.get_joint_config().last() else { return Ok(()) };
        let stays = |node: &NodeId| !remove.contains(node);
        let new: BTreeSet<_> = old.iter().copied().chain(add).filter(stays).collect();
        let others: Vec<_> = members.nodes().map(|(&node, _)| node).chain(learners).filter(stays).collect();
        let joint = pick([false, true]).then(|| vec![old.clone(), new.clone()]);
        let mut last_membership_log_id = *members.log_id();
        for voters in joint.into_iter().chain([vec![new]]) {
            let next = Membership::new_with_defaults(voters, others.clone());
            let condition = Precondition::LastMembershipLogId { last_membership_log_id };
            let result = self.raft.append_membership(next, EntryPayload::Blank, [condition]).await;
            let Some(response) = unless_refused(result)? else { break };
            last_membership_log_id = Some(response.log_id);
        }
        Ok(())
    }

    /// Makes a removed leader step down. The caller must wait until the removal is committed.
    pub async fn refresh(&self) -> Result<(), Failure> {
        let (vote, entry) = (self.raft.metrics().borrow_watched().vote, *self.members().log_id());
        if entry <= self.disk.contents().state.applied {
            self.raft.trigger().refresh_server_state(pick([Some(vote), None]), entry).await?;
        }
        Ok(())
    }
}
