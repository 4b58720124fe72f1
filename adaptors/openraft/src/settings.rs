//! The description of the library, and the meaning of its settings.

use openraft::{Config, SnapshotPolicy};
use rafture_adaptor::{Description, Start};

/// With the library's defaults, a follower waits for a lease of 300 ms and then for a timeout of up to 300 ms.
const ELECTION_TIMEOUT: u64 = 600_000;
/// An append times out after the interval of heartbeats. It needs two messages and up to four writes, and may wait for earlier ones.
const LATENCY: u64 = 5_000;
const CHUNK_SIZES: &[u64] = if cfg!(feature = "generic-snapshot-data") { &[4096] } else { &[4096, 8, 16] };

pub fn describe() -> Description {
    let version = std::env::var("VERSION").unwrap_or_else(|_| "0.9".into());
    let mut description = Description::new(&format!("openraft {version}"), ELECTION_TIMEOUT)
        .drift(0.1)
        .features(&["read", "snapshot", "change", "joint-change", "learners", "rejoin", "single-voter"])
        .calls(&["elect", "heartbeat", "build-snapshot", "purge-log", "stop-ticks"])
        .calls(&["purge-part", "get-snapshot", "stop-heartbeats", "stop-elections"])
        .promises(&["replies"])
        .setting("heartbeat_interval", [50, 100])
        .setting("election_timeout_min", [150, 150, 101, 250])
        .setting("install_snapshot_timeout", [200, 200, 50, 1000])
        .setting("max_payload_entries", [300, 1, 3])
        .setting("snapshot_logs_since_last", [5000, 2, 10, 1, 0])
        .setting("snapshot_max_chunk_size", CHUNK_SIZES.iter().copied())
        .setting("max_in_snapshot_log_to_keep", [1000, 0, 2])
        .setting("purge_batch_size", [1, 4, 0])
        .setting("replication_lag_threshold", [5000, 1, 0])
        .setting("persist", ["committed", "machine", "snapshot", "machine-only"])
        .setting("storage", ["plain", "plain", "slow-reads", "stepwise"])
        .setting("initialize", ["all", "all", "first"])
        // The others may not have heard of the cluster yet, so they cannot elect without the first node.
        .except("initialize", "first", &["majority"])
        .setting("changes", ["learners-first", "learners-first", "direct"])
        .setting("long_appends", ["whole", "too-large", "partial"])
        .setting("unreachable", [false, true])
        .setting("wait_for_learners", [true, false])
        .setting("retain", [false, true])
        .setting("amnesia", [false, false, false, cfg!(not(feature = "no-log-revert"))])
        // An emptied node does not know the members for a while. Its log gets shorter, and its match index falls.
        .except("amnesia", true, &["change", "joint-change", "learners", "rejoin", "progress", "durable"]);
    if cfg!(not(feature = "whole-reads")) {
        description = description.setting("limited_reads", [false, true]);
    }
    description.latency = Some(LATENCY);
    description.nodes = vec![3, 5, 6, 3, 4, 5, 7, 2, 1];
    description
}

/// The settings that are the library's own.
pub fn config(start: &Start, defaults: &Config) -> Config {
    Config {
        heartbeat_interval: start.number("heartbeat_interval"),
        election_timeout_min: start.number("election_timeout_min"),
        install_snapshot_timeout: start.number("install_snapshot_timeout"),
        max_payload_entries: start.number("max_payload_entries"),
        snapshot_policy: match start.number("snapshot_logs_since_last") {
            0 => SnapshotPolicy::Never,
            entries => SnapshotPolicy::LogsSinceLast(entries),
        },
        snapshot_max_chunk_size: start.number("snapshot_max_chunk_size"),
        max_in_snapshot_log_to_keep: start.number("max_in_snapshot_log_to_keep"),
        purge_batch_size: start.number("purge_batch_size"),
        replication_lag_threshold: start.number("replication_lag_threshold"),
        ..defaults.clone()
    }
}

/// The choices that the library leaves to its caller.
#[derive(Clone, Copy)]
pub struct Settings {
    pub long_appends: LongAppends,
    /// Whether the log returns at most two of the entries that a leader wants to send.
    pub limited_reads: bool,
    /// Whether a lost request fails with `Unreachable`. Otherwise it times out.
    pub unreachable: bool,
    /// Whether a new node must catch up before it becomes a voter.
    pub wait_for_learners: bool,
    /// Whether a voter becomes a learner before it leaves.
    pub retain: bool,
    /// Whether changes go without `add_learner`.
    pub direct_changes: bool,
    /// Whether a follower starts with an empty disk whenever that is safe.
    pub amnesia: bool,
}

/// What the transport does with an append of several entries.
#[derive(Clone, Copy, PartialEq)]
pub enum LongAppends {
    Whole,
    /// It refuses with `PayloadTooLarge`.
    TooLarge,
    /// It sends the first ones, and returns `PartialSuccess`.
    Partial,
}

impl Settings {
    pub fn of(start: &Start) -> Settings {
        Settings {
            long_appends: match start.text("long_appends") {
                "too-large" => LongAppends::TooLarge,
                "partial" => LongAppends::Partial,
                _ => LongAppends::Whole,
            },
            limited_reads: cfg!(not(feature = "whole-reads")) && start.flag("limited_reads"),
            unreachable: start.flag("unreachable"),
            wait_for_learners: start.flag("wait_for_learners"),
            retain: start.flag("retain"),
            direct_changes: start.text("changes") == "direct",
            amnesia: start.flag("amnesia"),
        }
    }
}
