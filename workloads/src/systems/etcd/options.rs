//! What `--option` changes about etcd.

use crate::systems::{Options, SystemOption, quoted};

/// The name, the values and the summary of an option.
type Row = (&'static str, &'static [&'static str], &'static str);

const MODES: &[Row] = &[
    ("read", &["linearizable", "serializable"], "whether a node asks the leader before it answers a read"),
    ("fsync", &["on", "off"], "whether a node syncs its writes to disk (`off` is `--unsafe-no-fsync`)"),
    (
        "snapshots",
        &["rare", "frequent"],
        "whether a node makes a snapshot after 100,000 entries (10,000 since version 3.6) or after 50",
    ),
    (
        "verify",
        &["off", "on"],
        "whether a node checks its own assertions (`ETCD_VERIFY=all`); since version 3.5",
    ),
    (
        "watches",
        &["past", "future"],
        "whether a client that watches also has a watch from a revision far in the future, as etcd's gRPC proxy has",
    ),
];

/// The value of a threshold that leaves it to the version.
const DEFAULT: &str = "default";

/// Each is the flag of etcd with its name, and makes rare work frequent. None of them gives up a guarantee.
const THRESHOLDS: &[Row] = &[
    (
        "snapshot-catchup-entries",
        &[DEFAULT, "100", "10", "1"],
        "the entries that a node keeps behind its snapshot, 5,000 by default; since version 3.5.14",
    ),
    (
        "compaction-batch-limit",
        &[DEFAULT, "100", "10", "1"],
        "the revisions that a compaction removes in one commit, 1,000 by default",
    ),
    (
        "compaction-sleep-interval",
        &[DEFAULT, "100ms", "1ms"],
        "the pause between two such commits, 10 ms by default; since version 3.6",
    ),
    (
        "backend-batch-interval",
        &[DEFAULT, "1s", "10ms", "1ms", "10us"],
        "the time after which the backend commits, 100 ms by default",
    ),
    (
        "backend-batch-limit",
        &[DEFAULT, "100", "10", "1"],
        "the changes after which the backend commits, 10,000 by default",
    ),
    (
        "watch-progress-notify-interval",
        &[DEFAULT, "1s", "100ms"],
        "how often an idle watch gets a progress notification, 10 minutes by default",
    ),
];

pub(super) fn all() -> Vec<SystemOption> {
    let option = |&(name, values, summary): &Row| SystemOption {
        name: name.into(),
        values: values.iter().map(ToString::to_string).collect(),
        summary: summary.into(),
    };
    MODES.iter().chain(THRESHOLDS).map(option).collect()
}

/// A script for [`crate::systems::Launch::setup`] that adds the flags of the thresholds among these options.
///
/// All but those of the backend begin with `experimental-` in 3.5, have both names in 3.6, and only the plain one in 3.7. An upgrade changes
/// the version during a run, so the script asks the program at each start. `--version` fails after an unknown flag. Each question costs a
/// fifth of a start, so one covers all flags.
pub(super) fn script(options: &Options) -> String {
    let flags = |prefix: &str| {
        let is_threshold = |name: &str| THRESHOLDS.iter().any(|row| row.0 == name);
        let chosen = options.iter().filter(|(name, value)| is_threshold(name) && *value != DEFAULT);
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
