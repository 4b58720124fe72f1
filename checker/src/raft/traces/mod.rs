//! Checks the traces of all nodes against the invariants of Raft (Ongaro & Ousterhout 2014, Figure 3).
//!
//! No rule compares the clocks of different nodes. Each rule uses only terms and indexes, or the order of lines in one file. So a
//! violation is certain, whatever the network and the clocks did. A trace may miss the last changes before a kill, and no rule relies on
//! such a line.
//!
//! The traces can come from any system. [`check`] reads them from files, and a [`Monitor`] follows them while they are written.
//!
//! `cluster` combines the traces of all nodes, `replay` follows the disk of one node, and `progress` says whether it catches up.
//! `final_logs` looks for the acknowledged entries in the files that the nodes left. `kinds` knows which events a system leaves out.
//! [`recorded`] is for traces without a run.

mod cluster;
mod final_logs;
mod kinds;
mod progress;
pub mod recorded;
mod replay;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::rules::TRACES;
use crate::sorting::SharedSort;
use crate::trace::{Role, Trace, TraceBody};
use crate::verdict::Verdict;
use cluster::{Cluster, Source};
pub use final_logs::FinalLog;
use kinds::Kinds;
use progress::Progress;
use replay::{Disk, Replay};

/// One bug can cause thousands of violations. This many of each invariant are reported.
const VIOLATIONS_MAX: usize = 5;

/// The result of a check.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Outcome {
    /// `valid`, `invalid`, or `unknown` if there are no events.
    pub verdict: Verdict,
    /// The number of events in all traces.
    pub events: usize,
    /// The first few violations of each invariant.
    pub violations: Vec<BrokenInvariant>,
}

/// A violation of an invariant.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct BrokenInvariant {
    /// The invariant.
    pub invariant: Invariant,
    /// The nodes that are involved. The first one violated the invariant.
    pub nodes: Vec<String>,
    /// Times of their trace lines, in the same order: nanoseconds of the monotonic clock.
    pub times_ns: Vec<u64>,
    /// What happened, for the report.
    pub sentence: String,
}

/// The invariants that are checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Invariant {
    /// A term has at most one leader.
    ElectionSafety,
    /// A node votes at most once in a term, and term, vote and log survive a restart.
    DurableState,
    /// If two entries have the same index and term, they and all entries before them are equal.
    LogMatching,
    /// The log of each leader contains all entries that earlier leaders committed.
    LeaderCompleteness,
    /// All nodes apply the same entry at the same index.
    StateMachineSafety,
    /// A node never overwrites an entry that it has applied.
    CommittedImmutable,
    /// No self-check of a node fails.
    CorrectSteps,
    /// Every healthy node gets all entries.
    Progress,
    /// At the end, each entry that was applied is on the disks of a majority.
    FinalLogs,
}

impl Invariant {
    /// Its id, which programs may compare.
    pub const fn name(self) -> &'static str {
        TRACES.0[self as usize].1
    }

    /// Its name for people, from the catalogue of rules.
    pub fn title(self) -> &'static str {
        TRACES.title(self.name())
    }
}

/// For each invariant, how often the traces could have violated it.
type Comparisons = [u64; Invariant::FinalLogs as usize + 1];

#[derive(Default)]
struct Violations {
    /// The names of the nodes.
    names: Vec<String>,
    found: Vec<BrokenInvariant>,
    comparisons: Comparisons,
}

impl Violations {
    fn name(&self, source: Source) -> &str {
        &self.names[source.node]
    }

    /// Counts a comparison, if one was made.
    fn count(&mut self, invariant: Invariant, is_compared: bool) {
        self.comparisons[invariant as usize] += u64::from(is_compared);
    }

    /// The first source is the node that violated the invariant.
    fn add(&mut self, invariant: Invariant, sources: &[Source], sentence: String) {
        let same = |violation: &&BrokenInvariant| violation.invariant == invariant;
        // A node may make the same mistake again and again.
        let is_new = !self.found.iter().any(|violation| violation.sentence == sentence);
        if is_new && self.found.iter().filter(same).count() < VIOLATIONS_MAX {
            self.found.push(BrokenInvariant {
                invariant,
                nodes: sources.iter().map(|source| self.name(*source).to_owned()).collect(),
                times_ns: sources.iter().map(|source| source.time).collect(),
                sentence,
            });
        }
    }
}

/// What happened to the nodes, as far as it decides what they may do.
#[derive(Debug, Clone, Default)]
pub struct Circumstances {
    /// A fault may have destroyed synced data of these nodes. Then loss of data in a restart is not a violation.
    pub nodes_with_data_loss: BTreeSet<String>,
    /// For each node, the times in which it and a majority were healthy, in nanoseconds of the monotonic clock. Each is long enough to catch up.
    /// At its end, the node must have applied what any node had applied at its start. Or it must still apply entries.
    pub healthy: BTreeMap<String, Vec<Range<u64>>>,
    /// For every member, the log on its disk after the run; `None` if it is not known.
    pub final_logs: BTreeMap<String, Option<FinalLog>>,
}

/// Checks the events of all nodes in the order in which they happen, so that a violation is found at once.
#[derive(Default)]
pub struct Monitor {
    cluster: Cluster,
    disks: Vec<Disk>,
    violations: Violations,
}

impl Monitor {
    /// Adds a node with an empty disk, and returns its number. A node that has lost its disk is a new one.
    pub fn add_node(&mut self, name: &str) -> usize {
        self.violations.names.push(name.to_owned());
        self.disks.push(Disk::default());
        self.disks.len() - 1
    }

    /// Checks the next event of a node.
    ///
    /// # Panics
    /// If no node has this number.
    pub fn add(&mut self, node: usize, time_ns: u64, event: &TraceBody) {
        let source = Source { node, time: time_ns };
        self.cluster.add(source, event, &mut self.violations);
        self.replay(source, event);
    }

    /// Checks that most of these logs, one for each voter, have all entries that were applied.
    pub fn check_final_logs(&mut self, logs: &BTreeMap<String, Option<FinalLog>>) {
        final_logs::check(&self.cluster, logs, &mut self.violations);
    }

    /// The first few violations of each invariant, in the order in which they were found.
    pub fn violations(&self) -> &[BrokenInvariant] {
        &self.violations.found
    }

    fn replay(&mut self, source: Source, event: &TraceBody) {
        let Monitor { cluster, disks, violations } = self;
        Replay { disk: &mut disks[source.node], cluster, violations, source }.add(event);
    }
}

/// Checks the traces of nodes, by their names, against all invariants.
pub fn check<T: Trace>(traces: &BTreeMap<String, T>, circumstances: &Circumstances) -> Outcome {
    examine(traces, circumstances).0
}

fn examine<T: Trace>(
    traces: &BTreeMap<String, T>,
    circumstances: &Circumstances,
) -> (Outcome, Comparisons, Kinds) {
    let (mut kinds, mut nodes_with_roles) = (Kinds::default(), 0);
    let (mut monitor, mut progress, mut events) = (Monitor::default(), Progress::new(circumstances), 0);
    // Files do not say in which order different nodes acted. So all are combined first, and then each disk is followed.
    for (name, trace) in traces {
        let node = monitor.add_node(name);
        kinds.add_node(name);
        monitor.disks[node].has_data_loss = circumstances.nodes_with_data_loss.contains(name);
        let mut own = Progress::of_node(node, name, circumstances);
        let mut has_role = false;
        for event in trace.events() {
            events += 1;
            has_role |= matches!(event.body, TraceBody::Role { .. });
            monitor.disks[node].foresee(&event.body, own.highest());
            kinds.add(&event.body, own.highest());
            monitor.cluster.add(Source { node, time: event.time }, &event.body, &mut monitor.violations);
            progress.add(&mut own, event.time, &event.body);
        }
        progress.end_before(&mut own, u64::MAX);
        nodes_with_roles += usize::from(has_role);
    }
    if nodes_with_roles < 2 {
        monitor.violations.comparisons[Invariant::ElectionSafety as usize] = 0;
    }
    progress.check(&kinds, &mut monitor.violations);
    for (node, trace) in traces.values().enumerate() {
        monitor.disks[node].hides_appends = !kinds.has_appends;
        monitor.disks[node].is_zero_no_vote = kinds.is_zero_no_vote();
        trace.events().for_each(|event| monitor.replay(Source { node, time: event.time }, &event.body));
    }
    monitor.check_final_logs(&circumstances.final_logs);
    let mut violations = monitor.violations.found;
    violations.order_by_key(|violation| violation.invariant);
    let verdict = match (violations.is_empty(), events) {
        (false, _) => Verdict::Invalid,
        (true, 0) => Verdict::Unknown,
        (true, _) => Verdict::Valid,
    };
    (Outcome { verdict, events, violations }, monitor.violations.comparisons, kinds)
}

/// All elections that a node won, in order of time: nanoseconds of the monotonic clock, the new leader, and its term.
pub fn leader_changes<T: Trace>(traces: &BTreeMap<String, T>) -> Vec<(u64, &str, u64)> {
    let mut changes = Vec::new();
    for (node, trace) in traces {
        for event in trace.events() {
            if let TraceBody::Role { role: Role::Leader, term, .. } = event.body {
                changes.push((event.time, node.as_str(), term));
            }
        }
    }
    changes.order_by_key(|&(time, ..)| time);
    changes
}
