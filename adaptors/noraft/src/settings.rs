//! What a run may choose. The library has no configuration, so each setting is a way in which its caller works.

use rafture_adaptor::{Description, Micros, Start};

use crate::version::CRATE;

/// The timeout of a leader.
pub const HEARTBEAT: Micros = 50_000;
/// The shortest timeout of the other nodes. The longest is twice as long.
pub const ELECTION: Micros = 150_000;

/// The features and the settings.
pub fn describe() -> Description {
    let name = std::env::var("VERSION").map_or(CRATE.into(), |version| format!("{CRATE} {version}"));
    let mut description = Description::new(&name, 2 * ELECTION)
        .drift(0.05)
        .features(&["read", "snapshot", "change", "joint-change", "learners", "rejoin", "single-voter"])
        .calls(&["campaign", "heartbeat"])
        .setting("creator", ["all", "first"])
        .setting("gather", [false, true])
        .setting("max_entries", [1 << 20, 1, 2])
        .setting("split", [false, true])
        .setting("vote_filter", [false, false, true])
        .setting("reads", ["after-own-commit", "after-own-commit", "as-documented"])
        .setting("skip_in_flight", [false, false, true])
        .setting("kept_entries", [0, 0, 1, 3])
        .setting("old_snapshots", [false, true])
        .setting("follower_timeout", ["random", "random", "shortest"])
        .setting("append_suffix", [false, true])
        // No other node knows the members before it has heard from the first one.
        .except("creator", "first", &["majority"])
        // A removed node that runs on disturbs the others.
        .except("vote_filter", false, &["rejoin"]);
    description.nodes = vec![3, 5, 3, 4, 3, 2, 1];
    description
}

/// The way in which the caller works. The documentation of the library allows each of these.
pub struct Habits {
    /// All first voters call `create_cluster` with the same list, and not only one.
    pub all_create: bool,
    /// It gives several inputs to the library before it carries out the actions.
    pub gathers: bool,
    /// The most entries of one message.
    pub max_entries: usize,
    /// It sends the other entries in further messages at once. Otherwise it drops them.
    pub splits: bool,
    /// It drops the requests for a vote that the library calls disruptive.
    pub filters_votes: bool,
    /// A read also waits until the leader has committed an entry of its term. The library does not ask for that.
    pub reads_wait: bool,
    /// It leaves out the entries that it has just sent to a peer.
    pub skips_in_flight: bool,
    /// How many applied entries stay in the log after a snapshot.
    pub kept_entries: u64,
    /// It also installs a leader's snapshot of entries that it has applied.
    pub takes_old_snapshots: bool,
    /// Only a candidate has a random timeout.
    pub fixes_follower_timeout: bool,
}

impl Habits {
    /// The habits of this run.
    pub fn of(start: &Start) -> Habits {
        Habits {
            all_create: start.text("creator") == "all",
            gathers: start.flag("gather"),
            max_entries: start.number("max_entries") as usize,
            splits: start.flag("split"),
            filters_votes: start.flag("vote_filter"),
            reads_wait: start.text("reads") == "after-own-commit",
            skips_in_flight: start.flag("skip_in_flight"),
            kept_entries: start.number("kept_entries"),
            takes_old_snapshots: start.flag("old_snapshots"),
            fixes_follower_timeout: start.text("follower_timeout") == "shortest",
        }
    }
}
