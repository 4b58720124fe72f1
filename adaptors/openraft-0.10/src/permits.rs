//! `allow_next_revert`: each leader must allow it before a follower starts with an empty disk. One permit is for one such start.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use rafture_adaptor::{Failure, NodeId};

use crate::leader::{ballot, candidate};
use crate::{Raft, Vote};

/// What the operator knows of each node that leads or may soon lead.
#[derive(Clone, Default)]
pub struct Permits(Rc<RefCell<BTreeMap<NodeId, Leader>>>);

struct Leader {
    ballot: u64,
    /// The followers whose next revert this leader has allowed.
    allows: BTreeSet<NodeId>,
}

impl Permits {
    /// Notes the vote of a node after a step. Permits end with the leadership.
    pub fn note(&self, node: NodeId, vote: Option<Vote>) {
        let mut leaders = self.0.borrow_mut();
        let earlier = leaders.remove(&node);
        if let Some(ballot) = vote.filter(|vote| candidate(vote) == Some(node)).as_ref().map(ballot) {
            let same = earlier.filter(|leader| leader.ballot == ballot);
            leaders.insert(node, same.unwrap_or(Leader { ballot, allows: BTreeSet::new() }));
        }
    }

    /// A new instance of the library has given no permit.
    pub fn forget(&self, node: NodeId) {
        self.0.borrow_mut().entry(node).and_modify(|leader| leader.allows.clear());
    }

    /// Uses up the permits for a follower. Returns whether all leaders had given one.
    pub fn take(&self, follower: NodeId) -> bool {
        let mut leaders = self.0.borrow_mut();
        let is_allowed = leaders.values().all(|leader| leader.allows.contains(&follower));
        if is_allowed {
            leaders.values_mut().for_each(|leader| _ = leader.allows.remove(&follower));
        }
        is_allowed
    }

    /// Asks an instance of the library for permits, each time that it becomes the leader.
    pub async fn collect(self, raft: Raft) -> Result<(), Failure> {
        let (node, mut asked) = (*raft.node_id(), None);
        loop {
            let metrics = raft
                .metrics()
                .wait_until(|metrics| metrics.state == ServerState::Leader && Some(metrics.vote) != asked)
                .await?;
            asked = Some(metrics.vote);
            for (&follower, _) in metrics.membership_config.nodes().filter(|&(&other, _)| other != node) {
                if raft.trigger().allow_next_revert(&follower, true).await?.is_ok()
                    && let Some(leader) = self.0.borrow_mut().get_mut(&node)
                    && leader.ballot == ballot(&metrics.vote)
                {
                    leader.allows.insert(follower);
                }
            }
        }
    }
}
