//! Proposes and applies changes of the members.

use protobuf::Message as _;
use raft::eraftpb::{ConfChange, ConfChangeSingle, ConfChangeType, ConfChangeV2, Entry, EntryType};
use raft::{Error, INVALID_ID, StateRole};
use rafture_adaptor::{Change, Failure};

use crate::node::Node;
use crate::settings::ConfChangeForm;

/// Group commit spreads the nodes over so many groups.
const GROUPS: u64 = 2;

impl Node {
    pub(crate) fn propose_change(&mut self, change: &Change) -> raft::Result<()> {
        let voters = &self.raw.store().machine.members.voters;
        let leave = |node| match self.habits.demotes && voters.contains(node) {
            true => ConfChangeType::AddLearnerNode,
            false => ConfChangeType::RemoveNode,
        };
        let parts = (change.add.iter().map(|&node| (node, ConfChangeType::AddNode)))
            .chain(change.learners.iter().map(|&node| (node, ConfChangeType::AddLearnerNode)))
            .chain(change.remove.iter().map(|node| (*node, leave(node))));
        let parts = Vec::from_iter(parts.map(|(node_id, change_type)| ConfChangeSingle {
            node_id,
            change_type,
            ..Default::default()
        }));
        match self.habits.conf_change {
            ConfChangeForm::V1 => {
                let ConfChangeSingle { node_id, change_type, .. } = parts[0];
                self.raw.propose_conf_change(
                    Vec::new(),
                    ConfChange { node_id, change_type, ..Default::default() },
                )
            }
            ConfChangeForm::V2(transition) => {
                let change = ConfChangeV2 { transition, changes: parts.into(), ..Default::default() };
                self.raw.propose_conf_change(Vec::new(), change)
            }
        }
    }

    /// The caller must end a joint change that the library does not end itself.
    pub(crate) fn leave_joint(&mut self) -> raft::Result<()> {
        let (raft, members) = (&self.raw.raft, &self.raw.store().machine.members);
        let is_open = !members.voters_outgoing.is_empty() && !members.auto_leave;
        if is_open && raft.state == StateRole::Leader && !raft.has_pending_conf() {
            self.raw.propose_conf_change(Vec::new(), ConfChangeV2::default())?;
        }
        Ok(())
    }

    pub(crate) fn apply_change(&mut self, entry: &Entry) -> Result<(), Failure> {
        // All nodes must reject the same entries. The one that ends a joint change has no data, and is always taken.
        if self.habits.rejects_changes && !entry.data.is_empty() && entry.index.is_multiple_of(3) {
            return Ok(());
        }
        let result = match entry.get_entry_type() {
            EntryType::EntryConfChange => {
                self.raw.apply_conf_change(&ConfChange::parse_from_bytes(&entry.data)?)
            }
            _ => self.raw.apply_conf_change(&ConfChangeV2::parse_from_bytes(&entry.data)?),
        };
        match result {
            Ok(members) => self.raw.mut_store().machine.members = members,
            // Several requests together can ask for that. All nodes refuse the same entry.
            Err(Error::ConfChangeError(text)) if text == "removed all voters" => {}
            Err(error) => return Err(error.into()),
        }
        self.raw.mut_store().drop_prepared();
        self.assign_groups();
        Ok(())
    }

    /// The library forgets the group of a node with its progress, so each snapshot and each change of the members needs this.
    pub(crate) fn assign_groups(&mut self) {
        // The call may commit, and the library panics if a removed leader does that.
        if self.raw.raft.group_commit() && !self.must_step_down() {
            let groups =
                Vec::from_iter(self.raw.raft.prs().iter().map(|(&node, _)| (node, 1 + node % GROUPS)));
            self.raw.raft.assign_commit_groups(&groups);
        }
    }

    /// Whether this node leads, is no voter any more, and its caller ends that.
    pub(crate) fn must_step_down(&self) -> bool {
        self.habits.steps_down && self.raw.raft.state == StateRole::Leader && !self.raw.raft.promotable()
    }

    pub(crate) fn step_down_if_removed(&mut self) {
        if self.must_step_down() {
            let term = self.raw.raft.term;
            self.raw.raft.become_follower(term, INVALID_ID);
        }
    }
}
