//! The description of the library, and the meaning of its settings.

use openraft::{Config, SnapshotPolicy};
use rafture_adaptor::{Description, Start};

/// With the library's defaults, a follower waits for a lease of 300 ms and then for a timeout of up to 300 ms.
const ELECTION_TIMEOUT: u64 = 600_000;
/// In milliseconds. The library's ticks follow from it, and are most of the steps of a run. So it is twice the default.
const HEARTBEAT_INTERVAL: u64 = 100;
/// An append times out after 75 ms. It needs two messages and up to four writes, and may wait for earlier ones.
const LATENCY: u64 = 8_000;

pub fn describe() -> Description {
    let version = std::env::var("VERSION").unwrap_or_else(|_| "0.10".into());
    let mut description = Description::new(&format!("openraft {version}"), ELECTION_TIMEOUT)
        .drift(0.1)
        .features(&["read", "snapshot", "transfer", "change", "joint-change", "learners", "rejoin"])
        .calls(&["elect", "heartbeat", "build-snapshot", "purge-log", "fail-read", "stop-ticks"])
        .promises(&["replies", "handover"])
        .setting("max_payload_entries", [300, 1, 3])
        .setting("max_append_entries", [4096, 1])
        .setting("snapshot_logs_since_last", [5000, 2, 10])
        .setting("max_in_snapshot_log_to_keep", [1000, 0, 2])
        .setting("purge_batch_size", [1, 4])
        .setting("replication_lag_threshold", [5000, 1])
        .setting("persist", ["committed", "machine", "snapshot"])
        .setting("storage", ["plain"])
        .setting("initialize", ["all"])
        .setting("changes", ["learners-first"])
        .setting("appends", ["whole", "partial", "pipeline"])
        .setting("lease_reads", [false, true])
        .setting("unreachable", [false, true])
        .setting("wait_for_learners", [true, false])
        .setting("retain", [false, true])
        .setting("follower_reads", [false, true])
        .setting("amnesia", [false, false, false, true])
        // An emptied node does not know the members for a while. Its log gets shorter, and its match index falls.
        .except("amnesia", true, &["change", "joint-change", "learners", "rejoin", "progress", "durable"])
        // Leases assume that the clocks neither jump nor drift.
        .except("lease_reads", true, &["clock"]);
    description.latency = Some(LATENCY);
    description.nodes = vec![3, 5, 3, 4, 5, 2, 1];
    if cfg!(feature = "alpha-21") {
        // In all these versions, a change to a single voter makes lease reads stale (known.txt). That would hide other causes.
        return description.except("persist", "snapshot", &["read"]).except("lease_reads", true, &["change"]);
    }
    description = description
        .promises(&["pre-vote"])
        .setting("enable_pre_vote", [false, true])
        .setting("enable_leader_restore", [true, false])
        .setting("removed_leader_step_down", [150, 0])
        .except("enable_pre_vote", false, &["pre-vote"]);
    if cfg!(feature = "alpha-25") {
        return description;
    }
    description = description
        .calls(&["write-blank", "reset-backoff"])
        .promises(&["check-quorum"])
        .setting("api_batch_linger_ms", [0, 0, 2])
        .setting("heartbeat_min_interval", [0, 25])
        .setting("quorum_loss_probe_interval", [0, 600])
        .setting("broadcast_submitted_on_append", [false, true])
        .setting("api_channel_size", [65536, 1])
        .setting("state_machine_channel_size", [1024, 1])
        .setting("allow_next_revert", [false, true]);
    if cfg!(feature = "alpha-37") { description } else { describe_stable(description) }
}

/// Adds the uses that only the stable versions draw. A list of values replaces an earlier one.
fn describe_stable(description: Description) -> Description {
    description
        .features(&["single-voter"])
        .calls(&["purge-part", "get-snapshot", "stop-heartbeats", "stop-elections", "shutdown"])
        .calls(&["elect-otherwise", "reset-all-backoffs", "tick", "refresh"])
        .setting("election_timeout_min", [150, 150, 126, 250])
        .setting("install_snapshot_timeout", [200, 100, 1000])
        .setting("snapshot_logs_since_last", [5000, 2, 10, 1, 0])
        .setting("purge_batch_size", [1, 4, 0])
        .setting("replication_lag_threshold", [5000, 1, 0])
        .setting("quorum_loss_probe_interval", [0, 600, 900])
        // The shortest pause that the library accepts has no margin: a follower with a slow clock never times out in it.
        .except("quorum_loss_probe_interval", 600, &["clock"])
        .setting("api_batch_capacity", [4096, 1, 2])
        .setting("notification_channel_size", [65536, 65536, 1])
        .setting("backoff", ["200ms", "20ms 40ms 60ms ...200ms"])
        .setting("reset_backoff_on_transfer_leader", [true, false])
        .setting("enable_unbounded_state_machine_buffer", [false, true])
        .setting("enable_local_lease_read", [false, true])
        .setting("enable_relaxed_read", [false, true])
        .setting("manual_step_down", [false, false, true])
        .setting("persist", ["committed", "machine", "snapshot", "machine-only"])
        .setting("storage", ["plain", "slow-reads", "stepwise", "blocking"])
        .setting("initialize", ["all", "all", "first"])
        // The others may not have heard of the cluster yet, so they cannot elect without the first node.
        .except("initialize", "first", &["majority"])
        .setting("changes", ["learners-first", "direct", "conditional"])
        .setting("limited_reads", [false, true])
        .setting("defer_snapshots", [false, true])
        .setting("batch_writes", [false, true])
        .setting("read_options", [false, true])
        .setting("drop_hints", [false, true])
}

/// The settings that are the library's own.
///
/// In the alpha versions, the channel for notifications keeps its size. The core sends to it too, so a small one stops a node in most runs.
pub fn config(start: &Start) -> Config {
    let config = Config {
        heartbeat_interval: HEARTBEAT_INTERVAL,
        max_payload_entries: start.number("max_payload_entries"),
        max_append_entries: Some(start.number("max_append_entries")),
        snapshot_policy: match start.number("snapshot_logs_since_last") {
            0 => SnapshotPolicy::Never,
            entries => SnapshotPolicy::LogsSinceLast(entries),
        },
        max_in_snapshot_log_to_keep: start.number("max_in_snapshot_log_to_keep"),
        purge_batch_size: start.number("purge_batch_size"),
        replication_lag_threshold: start.number("replication_lag_threshold"),
        allow_log_reversion: Some(Settings::of(start).reverts == Reverts::Always),
        ..Config::default()
    };
    #[cfg(not(feature = "alpha-21"))]
    let config = Config {
        enable_pre_vote: Some(start.flag("enable_pre_vote")),
        enable_leader_restore: Some(start.flag("enable_leader_restore")),
        removed_leader_step_down: openraft::StepDownPolicy::After(start.number("removed_leader_step_down")),
        ..config
    };
    #[cfg(not(feature = "alpha-25"))]
    let config = Config {
        heartbeat_min_interval: Some(start.number("heartbeat_min_interval")),
        quorum_loss_probe_interval: Some(start.number("quorum_loss_probe_interval")).filter(|&time| time > 0),
        broadcast_submitted_on_append: Some(start.flag("broadcast_submitted_on_append")),
        #[cfg(feature = "alpha-37")]
        api_batch_linger_ms: start.number("api_batch_linger_ms"),
        api_channel_size: Some(start.number("api_channel_size")),
        state_machine_channel_size: Some(start.number("state_machine_channel_size")),
        ..config
    };
    #[cfg(not(feature = "alpha-37"))]
    let config = Config {
        election_timeout_min: start.number("election_timeout_min"),
        install_snapshot_timeout: start.number("install_snapshot_timeout"),
        api_batch_linger_ms: Some(start.number("api_batch_linger_ms")),
        api_batch_capacity: Some(start.number("api_batch_capacity")),
        notification_channel_size: Some(start.number("notification_channel_size")),
        reset_backoff_on_transfer_leader: Some(start.flag("reset_backoff_on_transfer_leader")),
        enable_unbounded_state_machine_buffer: Some(start.flag("enable_unbounded_state_machine_buffer")),
        enable_local_lease_read: Some(start.flag("enable_local_lease_read")),
        enable_relaxed_read: Some(start.flag("enable_relaxed_read")),
        backoff: Some(start.text("backoff").into()),
        removed_leader_step_down: match start.flag("manual_step_down") {
            true => openraft::StepDownPolicy::Never,
            false => config.removed_leader_step_down,
        },
        ..config
    };
    config
}

/// The choices that the library leaves to its caller.
#[derive(Clone, Copy)]
#[cfg_attr(feature = "alpha-37", expect(dead_code, reason = "only the stable versions have some uses"))]
pub struct Settings {
    pub appends: Appends,
    /// Whether reads rely on the lease of the leader. Otherwise they ask a quorum.
    pub lease_reads: bool,
    /// Whether a follower answers a read itself, after it has asked the leader. Otherwise it refuses.
    pub follower_reads: bool,
    /// Whether a lost request fails with `Unreachable`. Otherwise it times out.
    pub unreachable: bool,
    /// Whether a new node must catch up before it becomes a voter.
    pub wait_for_learners: bool,
    /// Whether a voter becomes a learner before it leaves.
    pub retain: bool,
    /// Whether changes go without `add_learner`.
    pub direct_changes: bool,
    /// Whether changes use `change_membership_if` and `append_membership`.
    pub conditional_changes: bool,
    /// Whether the log returns at most two of the entries that a leader wants to send.
    pub limited_reads: bool,
    /// Whether the state machine declines some snapshots.
    pub defer_snapshots: bool,
    /// Whether writes use `client_write_many`.
    pub batch_writes: bool,
    /// Whether reads use `get_local_read_linearizer` with random options.
    pub read_options: bool,
    /// Whether the transport loses the hint of a conflict.
    pub drop_hints: bool,
    pub reverts: Reverts,
}

/// When a follower may start with an empty disk.
#[derive(Clone, Copy, PartialEq)]
pub enum Reverts {
    Never,
    /// Whenever that is safe, with `allow_log_reversion`.
    Always,
    /// Only after `allow_next_revert`.
    WithPermit,
}

/// How the transport sends entries.
#[derive(Clone, Copy, PartialEq)]
pub enum Appends {
    /// One request at a time.
    Whole,
    /// The same, but it sends only the first entries of a long request, and returns `PartialSuccess`.
    Partial,
    /// Several requests at a time, in order.
    Pipeline,
}

impl Settings {
    pub fn of(start: &Start) -> Settings {
        let stable_flag = |name| cfg!(not(feature = "alpha-37")) && start.flag(name);
        Settings {
            appends: match start.text("appends") {
                "partial" => Appends::Partial,
                "pipeline" => Appends::Pipeline,
                _ => Appends::Whole,
            },
            lease_reads: start.flag("lease_reads"),
            follower_reads: start.flag("follower_reads"),
            unreachable: start.flag("unreachable"),
            wait_for_learners: start.flag("wait_for_learners"),
            retain: start.flag("retain"),
            direct_changes: start.text("changes") == "direct",
            conditional_changes: start.text("changes") == "conditional",
            limited_reads: stable_flag("limited_reads"),
            defer_snapshots: stable_flag("defer_snapshots"),
            batch_writes: stable_flag("batch_writes"),
            read_options: stable_flag("read_options"),
            drop_hints: stable_flag("drop_hints"),
            reverts: match start.flag("amnesia") {
                false => Reverts::Never,
                true if cfg!(not(feature = "alpha-25")) && start.flag("allow_next_revert") => {
                    Reverts::WithPermit
                }
                true => Reverts::Always,
            },
        }
    }
}
