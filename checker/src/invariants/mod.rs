//! Checks the traces of all nodes against the invariants of Raft (Ongaro & Ousterhout 2014, Figure 3).
//!
//! No rule compares the clocks of different nodes. Each rule uses only terms and indexes, or the order of lines in one file. So a
//! violation is certain, whatever the network and the clocks did. A trace may miss the last changes before a kill, and no rule relies on
//! such a line.
//!
//! `cluster` combines the traces of all nodes, `replay` follows the disk of one node, and `progress` says whether it catches up.
//! `final_logs` looks for the acknowledged entries in the files that the nodes left.

mod cluster;
mod final_logs;
mod progress;
mod replay;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::{Deserialize, Serialize};

pub use crate::old_names::invariants::*;
use crate::trace::{Role, Trace, TraceBody};
use crate::verdict::Verdict;
use cluster::{Cluster, Source};
pub use final_logs::FinalLog;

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
    pub violations: Vec<Violation>,
}

/// A violation of an invariant.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Violation {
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
    /// 1: a term has at most one leader.
    ElectionSafety,
    /// 2: a node votes at most once in a term, and term, vote and log survive a restart.
    DurableState,
    /// 3: if two entries have the same index and term, they and all entries before them are equal.
    LogMatching,
    /// 4: the log of each leader contains all entries that earlier leaders committed.
    LeaderCompleteness,
    /// 5: all nodes apply the same entry at the same index.
    StateMachineSafety,
    /// 6: a node never overwrites an entry that it has applied.
    CommittedImmutable,
    /// 7: each step of a node follows the protocol: its terms, votes, timers, commits and answers.
    CorrectSteps,
    /// 8: every healthy node gets all entries.
    Progress,
    /// 9: at the end, each entry that was applied is on the disks of a majority.
    FinalLogs,
}

impl Invariant {
    /// Its number, from 1.
    pub fn number(self) -> u8 {
        self as u8 + 1
    }
}

#[derive(Default)]
struct Violations(Vec<Violation>);

impl Violations {
    /// The first source is the node that violated the invariant.
    fn add(&mut self, invariant: Invariant, sources: &[Source<'_>], sentence: String) {
        let same = |violation: &&Violation| violation.invariant == invariant;
        // A node may make the same mistake again and again.
        let is_new = !self.0.iter().any(|violation| violation.sentence == sentence);
        if is_new && self.0.iter().filter(same).count() < VIOLATIONS_MAX {
            self.0.push(Violation {
                invariant,
                nodes: sources.iter().map(|source| source.node.to_owned()).collect(),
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

/// Checks the traces of nodes, by their names, against all invariants.
pub fn check<T: Trace>(traces: &BTreeMap<String, T>, circumstances: &Circumstances) -> Outcome {
    let mut violations = Violations::default();
    let cluster = Cluster::of(traces, circumstances, &mut violations);
    for (node, trace) in traces {
        let has_data_loss = circumstances.nodes_with_data_loss.contains(node);
        replay::replay(node, trace, &cluster, has_data_loss, &mut violations);
    }
    final_logs::check(&cluster, &circumstances.final_logs, &mut violations);
    let Violations(mut violations) = violations;
    violations.sort_by_key(|violation| violation.invariant);
    let events = cluster.events;
    let verdict = match (violations.is_empty(), events) {
        (false, _) => Verdict::Invalid,
        (true, 0) => Verdict::Unknown,
        (true, _) => Verdict::Valid,
    };
    Outcome { verdict, events, violations }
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
    changes.sort_by_key(|&(time, ..)| time);
    changes
}
