//! The bugs of `tests/server/server.py`, and a copy of that server with some of them.

use std::collections::BTreeSet;
use std::fs;
use std::ops::Deref;

use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use crate::command::Folder;

/// One misbehaviour of the server.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Switch {
    pub(super) name: &'static str,
    pub(super) signature: &'static str,
}

pub(super) const SWITCHES: [Switch; 25] = [
    switch("rust", "crash/unexpected-message-node-rs"),
    switch("metrics", "crash/no-such-counter-metrics-rs"),
    switch("java", "crash/illegalstateexception-no-term-node-java-run"),
    switch("python", "crash/keyerror-throw"),
    switch("go", "crash/http-panic-serving-lease-is-nil-lease-go-renew"),
    switch("race", "crash/data-race-node-go-tick"),
    switch("sanitizer", "crash/threadsanitizer-lock-order-inversion-node-cc-vote"),
    switch("assertion", "crash/assertion-index-last-failed-log-c-gt"),
    switch("fatal", "crash/snapshot-checksum-mismatch"),
    switch("exit", "crash/nothing-left-to-do"),
    switch("signal", "crash/signal-8"),
    switch("lost-write", LOST_WRITE),
    switch("rare-lost-write", LOST_WRITE),
    switch("lost-overwrite", LOST_WRITE),
    switch("stale", STALE_READ),
    switch("rare-stale", STALE_READ),
    switch("stale-after-restart", STALE_READ),
    switch("lost-update", "history/lost-update"),
    switch("foreign", "history/phantom-read"),
    switch("denied-write", "history/aborted-read"),
    switch("dead-key", "liveness/key-outage"),
    switch("hanging-key", "liveness/key-outage"),
    switch("refused-writes", "liveness/write-outage"),
    switch("refused-reads", "liveness/read-outage"),
    switch("hang", "liveness/no-recovery"),
];
/// The bugs of the groups and the gateway of `parts.toml`.
pub(super) const OF_CLUSTER: [Switch; 5] = [
    switch("lossy-group", LOST_WRITE),
    switch("dead-group", "liveness/key-outage"),
    switch("missing-group", "liveness/key-outage"),
    switch("two-leaders", "rule/one-leader"),
    switch("stale-gateway", STALE_READ),
];
/// The bugs of its own workload.
pub(super) const OF_LOCKS: [Switch; 2] =
    [switch("repeated-token", "history/old-token"), switch("forgotten-token", "history/forgotten-token")];
const LOST_WRITE: &str = "history/lost-write";
const STALE_READ: &str = "history/stale-read";
pub(super) const DOUBTFUL: &str = "history/lost-or-stale";

/// A copy of the server, its description and a night, in a folder of its own.
pub(super) struct Server(Folder);

const fn switch(name: &'static str, signature: &'static str) -> Switch {
    Switch { name, signature }
}

/// All bugs. The place of one is the seed that draws others beside it.
pub(super) fn all() -> impl Iterator<Item = Switch> {
    SWITCHES.into_iter().chain(OF_CLUSTER).chain(OF_LOCKS)
}

/// The switches with these names, which are separated by spaces.
pub(super) fn named(names: &str) -> Vec<Switch> {
    let find = |name| all().find(|switch| switch.name == name).expect(name);
    names.split_whitespace().map(find).collect()
}

/// The words that turn these switches on. An outage among the `accepted` ones begins late, because nothing can show a bug after a hang.
pub(super) fn words(new: &[Switch], accepted: &[Switch]) -> String {
    let late = |one: &Switch| format!("{}{}", one.name, if one.is_outage() { "=2.6" } else { "" });
    Vec::from_iter(new.iter().map(|one| one.name.to_owned()).chain(accepted.iter().map(late))).join(" ")
}

/// The flags of a run in which all these switches can show, as keys of a campaign file.
pub(super) fn keys(switches: &[Switch]) -> [(&'static str, String); 3] {
    let count = |names: &[&str]| switches.iter().filter(|one| names.contains(&one.name)).count();
    // A majority must outlive the nodes that end, or no outage is a violation.
    let nodes = if switches.len() == 1 { 1 } else { 1 + 2 * count(&["exit", "signal"]) };
    let faults = if count(&["stale-after-restart"]) > 0 { "kill=100ms@all" } else { "none" };
    let workload = if switches.iter().any(|one| OF_LOCKS.contains(one)) { "locks" } else { "cas-register" };
    match switches.iter().all(|one| SWITCHES.contains(one)) {
        true => [("system", "store.toml".into()), ("nodes", nodes.to_string()), ("faults", faults.into())],
        false => [("system", "parts.toml".into()), ("workload", workload.into()), ("faults", faults.into())],
    }
}

impl Switch {
    pub(super) fn is_outage(&self) -> bool {
        self.signature.starts_with("liveness/")
    }

    /// Whether a failure with this signature shows this bug beside others. Then a missed write may lack the evidence for its name, and
    /// two outages may add up to a third one.
    pub(super) fn explains(&self, signature: &str) -> bool {
        let misses_writes = [LOST_WRITE, STALE_READ].contains(&self.signature);
        signature == self.signature
            || misses_writes && signature == DOUBTFUL
            || self.is_outage() && signature.starts_with("liveness/")
    }

    /// The further signatures that this bug can have beside others.
    pub(super) fn consequences(&self) -> &'static [&'static str] {
        match self.signature.split_once('/') {
            Some(("history", _)) => &[DOUBTFUL, "history/non-linearizable", "history/lost-update"],
            Some(("liveness", _)) => {
                &["liveness/outage", "liveness/no-recovery", "liveness/node-does-not-come-back"]
            }
            _ => &[],
        }
    }

    /// One to five switches with other signatures.
    pub(super) fn draw_others(&self, seed: u64) -> Vec<Switch> {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let mut others = Vec::from_iter(SWITCHES.into_iter().filter(|one| one.signature != self.signature));
        // Each store of `parts.toml` is needed, so none may end.
        others.retain(|one| SWITCHES.contains(self) || !["exit", "signal"].contains(&one.name));
        others.shuffle(&mut random);
        others.truncate(random.random_range(1..=5));
        others
    }
}

impl Deref for Server {
    type Target = Folder;

    fn deref(&self) -> &Folder {
        &self.0
    }
}

impl Server {
    /// It has all these switches, and a line in `known-failures.txt` for each accepted one. `more` are further keys of `[run]`.
    pub(super) fn new(new: &[Switch], accepted: &[Switch], more: &str) -> Server {
        let server = Server(Folder::copy_of(&["server"]));
        let run = String::from_iter(
            keys(&[new, accepted].concat()).map(|(key, value)| format!("{key} = '{value}'\n")),
        );
        let night = "name = 'n'\nexplore = true\nseed = 1\njobs = 2\n[run]\nrate = 100";
        server.write("night.toml", format!("{night}\n{run}{more}"));
        server.write("switches", words(new, accepted));
        server.accept(accepted.iter().map(|one| one.signature));
        server
    }

    pub(super) fn accept<'s>(&self, signatures: impl Iterator<Item = &'s str>) {
        let old = fs::read_to_string(self.path().join("known-failures.txt")).unwrap_or_default();
        let lines = BTreeSet::from_iter(signatures).into_iter().map(|one| format!("{one} # a switch\n"));
        self.write("known-failures.txt", &(old + &String::from_iter(lines)));
    }

    /// A file of the night with the name `a`.
    pub(super) fn night_file(&self, file: &str) -> String {
        self.read(&format!("runs/n/nights/a/{file}"))
    }

    /// The signatures of that night that are not accepted.
    pub(super) fn new_failures(&self) -> Vec<String> {
        let summary: Value = serde_json::from_str(&self.night_file("summary.json")).expect("JSON");
        let new = summary["failures"].as_array().expect("a list").iter().filter(|one| one["status"] == "new");
        new.map(|one| one["signature"].as_str().expect("a signature").to_owned()).collect()
    }
}
