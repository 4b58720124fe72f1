//! What `--option` changes about etcd.

use crate::systems::{Options, SystemOption, quoted};

pub(super) const READ: SystemOption = SystemOption {
    name: "read",
    values: &["linearizable", "serializable"],
    summary: "whether a node asks the leader before it answers a read",
};

pub(super) const FSYNC: SystemOption = SystemOption {
    name: "fsync",
    values: &["on", "off"],
    summary: "whether a node syncs its writes to disk (`off` is `--unsafe-no-fsync`)",
};

pub(super) const SNAPSHOTS: SystemOption = SystemOption {
    name: "snapshots",
    values: &["rare", "frequent"],
    summary: "whether a node makes a snapshot after 100,000 entries (10,000 since version 3.6) or after 50",
};

pub(super) const WATCHES: SystemOption = SystemOption {
    name: "watches",
    values: &["past", "future"],
    summary: "whether a client that watches also has a watch from a revision far in the future, as etcd's gRPC proxy has",
};

/// The value of a threshold that leaves it to the version.
const DEFAULT: &str = "default";

/// The thresholds at the end make rare work frequent. None of them gives up a guarantee.
pub(super) const ALL: &[SystemOption] = &[
    READ,
    FSYNC,
    SNAPSHOTS,
    WATCHES,
    SystemOption {
        name: "snapshot-catchup-entries",
        values: &[DEFAULT, "100", "10", "1"],
        summary: "the entries that a node keeps behind its snapshot, 5,000 by default; since version 3.5.14",
    },
    SystemOption {
        name: "compaction-batch-limit",
        values: &[DEFAULT, "100", "10", "1"],
        summary: "the revisions that a compaction removes in one commit, 1,000 by default",
    },
    SystemOption {
        name: "compaction-sleep-interval",
        values: &[DEFAULT, "100ms", "1ms"],
        summary: "the pause between two such commits, 10 ms by default; since version 3.6",
    },
    SystemOption {
        name: "backend-batch-interval",
        values: &[DEFAULT, "1s", "10ms", "1ms", "10us"],
        summary: "the time after which the backend commits, 100 ms by default",
    },
    SystemOption {
        name: "backend-batch-limit",
        values: &[DEFAULT, "100", "10", "1"],
        summary: "the changes after which the backend commits, 10,000 by default",
    },
    SystemOption {
        name: "watch-progress-notify-interval",
        values: &[DEFAULT, "1s", "100ms"],
        summary: "how often an idle watch gets a progress notification, 10 minutes by default",
    },
];

/// A script for [`crate::systems::Launch::setup`] that adds the flags of these thresholds.
///
/// All but those of the backend begin with `experimental-` in 3.5, have both names in 3.6, and only the plain one in 3.7. An upgrade changes
/// the version during a run, so the script asks the program at each start. `--version` fails after an unknown flag. Each question costs a
/// fifth of a start, so one covers all flags.
pub(super) fn script(thresholds: &Options) -> String {
    let flags = |prefix: &str| {
        let chosen = thresholds.iter().filter(|(_, value)| *value != DEFAULT);
        let flags = chosen.map(|(name, value)| {
            quoted(&format!("--{}{name}={value}", if name.starts_with("backend-") { "" } else { prefix }))
        });
        Vec::from_iter(flags).join(" ")
    };
    let (old, new) = (flags("experimental-"), flags(""));
    if new.is_empty() {
        return String::new();
    }
    format!(
        r#"if "$0" {old} --version >/dev/null 2>&1; then set -- "$@" {old}
elif "$0" {new} --version >/dev/null 2>&1; then set -- "$@" {new}
else echo this version of etcd lacks one of the flags {new} "(hint: leave its option out)" >&2; exit 2
fi"#
    )
}
