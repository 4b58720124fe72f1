//! Changes the options of a running node.

use raft::NO_LIMIT;
use rafture_adaptor::Start;

use crate::node::Node;
use crate::version::{self, Priority};

/// What may change in this run. Exceptions and known findings are tied to settings, so a change stays within those.
pub struct Options {
    /// The lowest of the three priorities, if nodes have any.
    priority_min: Option<Priority>,
    batch_append: bool,
    group_commit: bool,
    check_quorum: bool,
}

impl Options {
    pub fn of(start: &Start) -> Options {
        let below_zero = Priority::from(start.flag("negative_priorities"));
        Options {
            priority_min: start.flag("priorities").then_some(Priority::saturating_sub(0, below_zero)),
            batch_append: start.flag("batch_append"),
            group_commit: start.flag("group_commit"),
            // A run that begins with it relies on it. And a node with neither guard never tells a leader of its later term.
            check_quorum: !start.flag("check_quorum") && start.flag("pre_vote"),
        }
    }

    /// The priority that this number chooses.
    pub fn priority(&self, number: u64) -> Priority {
        self.priority_min.map_or(0, |lowest| lowest + Priority::from((number % 3) as u8))
    }
}

impl Node {
    /// Draws all options again.
    pub(crate) fn set_options(&mut self, random: u32) {
        let (options, bit) = (&self.habits.options, |place: u32| random >> place & 1 == 1);
        self.raw.skip_bcast_commit(bit(0));
        self.raw.set_batch_append(options.batch_append && bit(1));
        self.raw.set_priority(options.priority((random >> 8).into()));
        self.raw.raft.set_max_committed_size_per_ready(if bit(2) { 0 } else { NO_LIMIT });
        if options.check_quorum {
            version::set_check_quorum(&mut self.raw, bit(3));
        }
        // These calls may commit, and the library panics if a removed leader does that.
        if options.group_commit && self.raw.raft.promotable() {
            self.raw.raft.clear_commit_group();
            self.raw.raft.enable_group_commit(bit(4));
            self.assign_groups();
        }
    }
}
