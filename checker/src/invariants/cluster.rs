//! Combines the traces of all nodes: leaders, entries, commits and applied entries.
//!
//! Election safety, log matching and state machine safety are checked here, because they compare nodes with each other.

use std::collections::{BTreeMap, HashMap};

use super::progress::Progress;
use super::{Circumstances, Invariant, Violations};
use crate::trace::{Role, Trace, TraceBody, TraceEvent};

/// The node that wrote a line of a trace, and the time of that line.
#[derive(Clone, Copy)]
pub(super) struct Source<'t> {
    pub(super) node: &'t str,
    pub(super) time: u64,
}

/// An applied entry, and the state machine after it.
pub(super) struct Applied<'t> {
    pub(super) term: u64,
    pub(super) chain: u32,
    digest: u64,
    pub(super) source: Source<'t>,
}

/// A commit index of a leader in its own term.
#[derive(Clone, Copy)]
pub(super) struct Commit<'t> {
    pub(super) term: u64,
    pub(super) index: u64,
    pub(super) source: Source<'t>,
}

#[derive(Default)]
pub(super) struct Cluster<'t> {
    /// The number of events in all traces.
    pub(super) events: usize,
    /// The first leader of each term.
    leaders: BTreeMap<u64, Source<'t>>,
    /// The chain of each entry by index and term, and the first trace that contains it.
    entries: HashMap<(u64, u64), (u32, Source<'t>)>,
    pub(super) applied: HashMap<u64, Applied<'t>>,
    /// For each term, the highest commit of its leader or of an earlier leader.
    pub(super) commits: BTreeMap<u64, Commit<'t>>,
}

impl<'t> Cluster<'t> {
    pub(super) fn of<T: Trace>(
        traces: &'t BTreeMap<String, T>,
        circumstances: &'t Circumstances,
        violations: &mut Violations,
    ) -> Cluster<'t> {
        let (mut cluster, mut progress) = (Cluster::default(), Progress::new(circumstances));
        for (node, trace) in traces {
            let (mut leads, mut own) = (None, Progress::of_node(node, circumstances));
            for event in trace.events() {
                let time = event.time;
                cluster.events += 1;
                cluster.add(Source { node, time }, &event, &mut leads, violations);
                progress.add(&mut own, time, &event.body);
            }
            progress.end_before(&mut own, u64::MAX);
        }
        progress.check(violations);
        let mut highest: Option<Commit<'t>> = None;
        for commit in cluster.commits.values_mut() {
            match highest {
                Some(before) if before.index > commit.index => *commit = before,
                _ => highest = Some(*commit),
            }
        }
        cluster
    }

    /// `leads` is the term in which the node is leader.
    fn add(
        &mut self,
        source: Source<'t>,
        event: &TraceEvent,
        leads: &mut Option<u64>,
        violations: &mut Violations,
    ) {
        match &event.body {
            TraceBody::Start { last_index, last_term, last_chain, .. } => {
                *leads = None;
                if *last_index > 0 {
                    self.add_entry(source, (*last_index, *last_term), *last_chain, violations);
                }
            }
            TraceBody::Save { .. }
            | TraceBody::Snapshot { .. }
            | TraceBody::Receive { .. }
            | TraceBody::Configuration { .. } => {}
            TraceBody::Mistake { sentence } => {
                violations.add(Invariant::CorrectSteps, &[source], sentence.clone());
            }
            TraceBody::Append { first, entries } => {
                for (index, &(term, chain)) in (*first..).zip(entries) {
                    self.add_entry(source, (index, term), chain, violations);
                }
            }
            TraceBody::Role { role, term, .. } => {
                *leads = (*role == Role::Leader).then_some(*term);
                if *role == Role::Leader {
                    self.add_leader(source, *term, violations);
                }
            }
            TraceBody::Commit { term, index } => {
                if *leads == Some(*term) {
                    let commit = Commit { term: *term, index: *index, source };
                    let highest = self.commits.entry(*term).or_insert(commit);
                    if commit.index > highest.index {
                        *highest = commit;
                    }
                }
            }
            TraceBody::Apply { first, entries } => {
                for (index, &(term, chain, digest)) in (*first..).zip(entries) {
                    self.add_applied(index, Applied { term, chain, digest, source }, violations);
                }
            }
            TraceBody::Install { index, term, chain } => {
                self.add_entry(source, (*index, *term), *chain, violations);
            }
            &TraceBody::Restore { index, term, chain, digest } => {
                self.add_applied(index, Applied { term, chain, digest, source }, violations);
            }
        }
    }

    fn add_leader(&mut self, source: Source<'t>, term: u64, violations: &mut Violations) {
        let first = *self.leaders.entry(term).or_insert(source);
        if first.node != source.node {
            let sentence = format!("`{}` and `{}` were both leader of term {term}", source.node, first.node);
            violations.add(Invariant::ElectionSafety, &[source, first], sentence);
        }
    }

    fn add_entry(&mut self, source: Source<'t>, id: (u64, u64), chain: u32, violations: &mut Violations) {
        let (known, first) = *self.entries.entry(id).or_insert((chain, source));
        if known != chain {
            let (index, term) = id;
            let sentence = format!(
                "entry {index} of term {term} has the checksum {chain:08x} on `{}`, but {known:08x} on `{}`",
                source.node, first.node
            );
            violations.add(Invariant::LogMatching, &[source, first], sentence);
        }
    }

    fn add_applied(&mut self, index: u64, applied: Applied<'t>, violations: &mut Violations) {
        let source = applied.source;
        self.add_entry(source, (index, applied.term), applied.chain, violations);
        let (term, chain, digest) = (applied.term, applied.chain, applied.digest);
        let known = self.applied.entry(index).or_insert(applied);
        let (node, other) = (source.node, known.source.node);
        let sentence = if term != known.term {
            let other_term = known.term;
            format!(
                "`{node}` applied an entry of term {term} at index {index}, but `{other}` one of term {other_term}"
            )
        } else if chain != known.chain {
            format!("`{node}` and `{other}` applied different entries at index {index}")
        } else if digest != known.digest && node == other {
            format!("`{node}` has another state at index {index} than before its restart")
        } else if digest != known.digest {
            format!(
                "`{node}` and `{other}` applied the same entry at index {index}, but have different states after it"
            )
        } else {
            return;
        };
        violations.add(Invariant::StateMachineSafety, &[source, known.source], sentence);
    }
}
