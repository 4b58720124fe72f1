//! What a run may choose: the configuration of the library, and the way in which its caller works.

use raft::{Config, NO_LIMIT, ReadOnlyOption};
use rafture_adaptor::{Description, NodeId, Start};

use crate::clock::{ELECTION_TICKS, HEARTBEAT_TICKS, TICK};
use crate::options::Options;
use crate::version;

pub fn describe() -> Description {
    let name = std::env::var("VERSION").map_or("raft-rs".into(), |version| format!("raft-rs {version}"));
    let mut description = Description::new(&name, 2 * ELECTION_TICKS as u64 * TICK)
        .drift(0.05)
        .features(&["read", "snapshot", "transfer", "change", "joint-change", "learners", "rejoin", "retry"])
        .features(&["single-voter"])
        .calls(&["campaign", "campaign-unchecked", "ping", "unreachable", "request-snapshot"])
        .calls(&["set-options"])
        .calls(version::CALLS)
        .promises(&["pre-vote", "check-quorum", "handover"])
        // The configuration of the library. A size of -1 means no limit.
        .setting("pre_vote", [true, false])
        .setting("check_quorum", [true, false])
        .setting("read_only_option", ["safe", "safe", "lease"])
        .setting("priorities", [false, false, true])
        .setting("negative_priorities", [false, true])
        .setting("ticks", ["usual", "usual", "by-node", "short-lease"])
        .setting("batch_append", [false, true])
        .setting("skip_bcast_commit", [false, true])
        .setting("group_commit", [false, false, false, true])
        .setting("max_size_per_msg", [1 << 20, 0, 40, -1, 0, 40])
        .setting("max_inflight_msgs", [256, 1, 2, 4])
        .setting("max_uncommitted_size", [-1, -1, 8, 40])
        .setting("max_committed_size_per_ready", [-1, 0, 40])
        // The caller. `Habits` explains these.
        .setting("bootstrap", ["snapshot", "snapshot", "empty"])
        .setting("async_ready", [false, true])
        .setting("gather", [false, true])
        .setting("apply", ["before-advance", "after-advance", "later"])
        .setting("slow_storage", [false, true])
        .setting("kept_entries", [0, 2])
        .setting("conf_change", ["auto", "v1", "implicit", "explicit"])
        .setting("demote", [false, false, true])
        .setting("removed_leader", ["steps-down", "steps-down", "stays"])
        .setting("reject_changes", [false, false, false, true])
        .setting("tell_applied", [true, true, false])
        // A removed node that runs on disturbs the others, unless both guards are on.
        .except("pre_vote", false, &["pre-vote", "rejoin"])
        .except("check_quorum", false, &["check-quorum", "rejoin"])
        // The library says that a lease is not safe if a clock jumps or stands still.
        .except("read_only_option", "lease", &["clock", "pause"])
        // Voters are meant to refuse a successor with a lower priority.
        .except("priorities", true, &["handover"])
        // A commit is meant to wait for a second group.
        .except("group_commit", true, &["majority"])
        .except("conf_change", "v1", &["joint-change"]);
    description.nodes = vec![3, 5, 3, 4, 3, 2, 1];
    description
}

pub fn config(start: &Start, id: NodeId, applied: u64) -> Config {
    let size = |name: &str| start.settings[name].as_u64().unwrap_or(NO_LIMIT);
    let check_quorum = start.flag("check_quorum");
    // The library refuses a lease without check-quorum, and a message that is larger than all uncommitted entries.
    let has_lease = check_quorum && start.text("read_only_option") == "lease";
    let max_uncommitted_size = size("max_uncommitted_size");
    let (election_tick, min_election_tick, max_election_tick) = match start.text("ticks") {
        // The ranges overlap. Otherwise a node with an old log could always campaign first.
        "by-node" => (ELECTION_TICKS, ELECTION_TICKS + 2 * (id as usize % 3), 0),
        "short-lease" => (2 * HEARTBEAT_TICKS + 1, ELECTION_TICKS, 2 * ELECTION_TICKS),
        _ => (ELECTION_TICKS, 0, 0),
    };
    Config {
        id,
        applied: if start.flag("tell_applied") { applied } else { 0 },
        election_tick,
        min_election_tick,
        max_election_tick,
        heartbeat_tick: HEARTBEAT_TICKS,
        pre_vote: start.flag("pre_vote"),
        check_quorum,
        read_only_option: if has_lease { ReadOnlyOption::LeaseBased } else { ReadOnlyOption::Safe },
        priority: Options::of(start).priority(id),
        batch_append: start.flag("batch_append"),
        skip_bcast_commit: start.flag("skip_bcast_commit"),
        max_size_per_msg: size("max_size_per_msg").min(max_uncommitted_size),
        max_inflight_msgs: start.number("max_inflight_msgs") as usize,
        max_uncommitted_size,
        max_committed_size_per_ready: size("max_committed_size_per_ready"),
    }
}

/// The way in which the caller works. The library allows each of these.
pub struct Habits {
    /// It goes on while a write is under way.
    pub async_ready: bool,
    /// It gives several inputs to the library before it asks for a `Ready`.
    pub gathers: bool,
    pub apply: Apply,
    /// How many entries stay in the log before a new snapshot.
    pub kept_entries: u64,
    pub conf_change: ConfChangeForm,
    /// A voter that is to leave becomes a learner. A second request removes it.
    pub demotes: bool,
    /// It makes a follower of a leader that is no voter any more. The library neither does that nor asks for it.
    pub steps_down: bool,
    /// Its state machine rejects some committed changes of the members.
    pub rejects_changes: bool,
    pub options: Options,
}

/// When committed entries are applied.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Apply {
    /// As the documentation of the crate shows it.
    BeforeAdvance,
    AfterAdvance,
    /// In a later step, as if by another thread.
    Later,
}

/// How a change of the members is proposed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ConfChangeForm {
    V1,
    V2(raft::eraftpb::ConfChangeTransition),
}

impl Habits {
    pub fn of(start: &Start) -> Habits {
        use raft::eraftpb::ConfChangeTransition::{Auto, Explicit, Implicit};
        Habits {
            async_ready: start.flag("async_ready"),
            gathers: start.flag("gather"),
            apply: match start.text("apply") {
                "later" => Apply::Later,
                "after-advance" => Apply::AfterAdvance,
                _ => Apply::BeforeAdvance,
            },
            kept_entries: start.number("kept_entries"),
            conf_change: match start.text("conf_change") {
                "v1" => ConfChangeForm::V1,
                "implicit" => ConfChangeForm::V2(Implicit),
                "explicit" => ConfChangeForm::V2(Explicit),
                _ => ConfChangeForm::V2(Auto),
            },
            demotes: start.flag("demote"),
            steps_down: start.text("removed_leader") == "steps-down",
            rejects_changes: start.flag("reject_changes"),
            options: Options::of(start),
        }
    }
}
