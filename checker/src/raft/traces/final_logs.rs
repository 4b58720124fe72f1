//! Compares the acknowledged entries with the logs that are on disk after the run.
//!
//! A write is acknowledged when its entry is applied. Its loss shows here even if no client reads it, and even if the traces claim that it
//! was synced.

use std::collections::BTreeMap;

use rafture_types::topology::Topology;

use super::cluster::{Applied, Cluster};
use super::{Invariant, Violations};

/// The log that a node would recover from its disk.
#[derive(Debug, Clone, Default)]
pub struct FinalLog {
    /// Index of the first of `entries`. A snapshot covers all before it.
    pub first: u64,
    /// Term and chained checksum of each entry.
    pub entries: Vec<(u64, u32)>,
}

impl FinalLog {
    fn lacks(&self, index: u64, applied: &Applied) -> bool {
        let offset = index.checked_sub(self.first);
        offset.is_some_and(|offset| self.entries.get(offset as usize) != Some(&(applied.term, applied.chain)))
    }
}

/// An entry is lost if a majority lacks it, because that majority can elect a leader.
pub(super) fn check(
    cluster: &Cluster,
    logs: &BTreeMap<String, Option<FinalLog>>,
    violations: &mut Violations,
) {
    let lacking = |index: u64, applied| {
        logs.iter().filter(move |(_, log)| log.as_ref().is_some_and(|log| log.lacks(index, applied)))
    };
    let quorum = Topology::new(logs.len()).quorum();
    let lost = cluster.applied.iter().filter(|&(&index, applied)| lacking(index, applied).count() >= quorum);
    let Some((&index, applied)) = lost.clone().min_by_key(|(index, _)| **index) else { return };
    let nodes: Vec<String> = lacking(index, applied).map(|(node, _)| format!("`{node}`")).collect();
    let sentence = format!(
        "`{}` applied entry {index}, but the final logs of {} do not have it ({} of {} applied entries are lost)",
        violations.name(applied.source),
        nodes.join(", "),
        lost.count(),
        cluster.applied.len()
    );
    violations.add(Invariant::FinalLogs, &[applied.source], sentence);
}
