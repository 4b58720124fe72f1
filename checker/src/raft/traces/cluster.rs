//! Combines the traces of all nodes: leaders, entries, commits and applied entries.
//!
//! Election safety, log matching and state machine safety are checked here, because they compare nodes with each other.

use std::collections::BTreeMap;

use hashbrown::HashMap;

use super::{Invariant, Violations};
use crate::trace::{Role, TraceBody};

/// The node that wrote a line of a trace, and the time of that line.
#[derive(Clone, Copy)]
pub(super) struct Source {
    /// Its position in the list of names.
    pub(super) node: usize,
    pub(super) time: u64,
}

/// An applied entry, and the state machine after it.
pub(super) struct Applied {
    pub(super) term: u64,
    pub(super) chain: u32,
    digest: u64,
    pub(super) source: Source,
}

/// A commit index of a leader in its own term.
#[derive(Clone, Copy)]
pub(super) struct Commit {
    pub(super) term: u64,
    pub(super) index: u64,
    pub(super) source: Source,
}

#[derive(Default)]
pub(super) struct Cluster {
    /// For each node, the term in which it is leader.
    leads: HashMap<usize, u64>,
    /// The first leader of each term.
    leaders: HashMap<u64, Source>,
    /// The chain of each entry by index and term, and the first trace that contains it.
    entries: HashMap<(u64, u64), (u32, Source)>,
    pub(super) applied: HashMap<u64, Applied>,
    /// For each term, the highest commit of its leader.
    pub(super) commits: BTreeMap<u64, Commit>,
}

impl Cluster {
    pub(super) fn add(&mut self, source: Source, event: &TraceBody, violations: &mut Violations) {
        match event {
            TraceBody::Start { last_index, last_term, last_chain, .. } => {
                self.leads.remove(&source.node);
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
                self.leads.remove(&source.node);
                if *role == Role::Leader {
                    self.leads.insert(source.node, *term);
                    self.add_leader(source, *term, violations);
                }
            }
            TraceBody::Commit { term, index } => {
                if self.leads.get(&source.node) == Some(term) {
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

    fn add_leader(&mut self, source: Source, term: u64, violations: &mut Violations) {
        violations.count(Invariant::ElectionSafety, !self.leaders.contains_key(&term));
        let first = *self.leaders.entry(term).or_insert(source);
        if first.node != source.node {
            let sentence = format!(
                "`{}` and `{}` were both leader of term {term}",
                violations.name(source),
                violations.name(first)
            );
            violations.add(Invariant::ElectionSafety, &[source, first], sentence);
        }
    }

    fn add_entry(&mut self, source: Source, id: (u64, u64), chain: u32, violations: &mut Violations) {
        let (known, first) = *self.entries.entry(id).or_insert((chain, source));
        // A system without checksums writes 0 for each.
        violations.count(Invariant::LogMatching, first.node != source.node && chain != 0);
        if known != chain {
            let (index, term) = id;
            let sentence = format!(
                "entry {index} of term {term} has the checksum {chain:08x} on `{}`, but {known:08x} on `{}`",
                violations.name(source),
                violations.name(first)
            );
            violations.add(Invariant::LogMatching, &[source, first], sentence);
        }
    }

    fn add_applied(&mut self, index: u64, applied: Applied, violations: &mut Violations) {
        let source = applied.source;
        self.add_entry(source, (index, applied.term), applied.chain, violations);
        let (term, chain, digest) = (applied.term, applied.chain, applied.digest);
        let known = self.applied.entry(index).or_insert(applied);
        violations.count(Invariant::StateMachineSafety, known.source.node != source.node);
        let (node, other) = (violations.name(source), violations.name(known.source));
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
