//! Lets a follower start without its log and its state. The feature `loosen-follower-log-revert` of 0.9 allows that, and
//! `allow_log_reversion` in 0.10.
//!
//! The caller must see to it that no committed entry is lost. So this happens only if all other nodes have applied the whole log of the
//! follower, and the follower keeps its vote.

use std::collections::BTreeMap;

use rafture_adaptor::{NodeId, Step};

use crate::disk::{Contents, Disk, Write};
use crate::leader::candidate;
use crate::{LogId, OpenRaft};

/// The last entry that each node has applied since it was last emptied. The node has that entry on disk.
#[derive(Default)]
pub struct Amnesia(BTreeMap<NodeId, Option<LogId>>);

impl Amnesia {
    /// Notes what a node has applied after a step.
    pub fn note(&mut self, node: NodeId, disk: &Disk) {
        let applied = self.0.entry(node).or_default();
        *applied = disk.contents().state.applied.max(*applied);
    }

    /// Empties the disk of a node that starts, if that is safe. Returns the writes that are left.
    pub fn empty(&mut self, saved: Vec<Write>, step: &mut Step<OpenRaft>) -> Vec<Write> {
        let contents = Contents::recover(saved.clone());
        let last = contents.last().max(contents.state.applied);
        let is_safe = self.0.iter().all(|(&other, &applied)| other == step.node || applied >= last);
        // A leader that starts again goes on leading.
        let Some(vote) = contents.vote.filter(|vote| is_safe && candidate(vote) != Some(step.node)) else {
            return saved;
        };
        self.0.remove(&step.node);
        step.replace_sync(Write::Vote(vote));
        vec![Write::Vote(vote)]
    }
}
