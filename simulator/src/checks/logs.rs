//! The rules of Figure 3 of the Raft paper that follow from the terms of the entries.

use std::collections::BTreeMap;

use super::{Transition, committed, same, term_at};
use crate::node_set::NodeSet;
use crate::switch::Switch;
use crate::violation::Violation;

#[derive(Default)]
pub(crate) struct Logs {
    /// The committed entries, from index 1.
    entries: Vec<Committed>,
    /// For each term: the index of its first entry, the term of the entry before, and the first node that had both.
    beginnings: BTreeMap<u64, (u64, u64, usize)>,
}

#[derive(Clone, Copy)]
struct Committed {
    /// Unknown as long as all nodes that have committed it had it in a snapshot.
    term: Option<u64>,
    /// The first node that knew it to be committed, and its term then.
    node: usize,
    node_term: u64,
}

impl Logs {
    /// The highest commit index so far.
    pub(crate) fn committed(&self) -> u64 {
        self.entries.len() as u64
    }

    /// With `is_alone`, the node is the only voter.
    pub(super) fn step(&mut self, step: &Transition<'_>, is_alone: bool, found: &mut Vec<Violation>) {
        let Transition { before, after, .. } = step;
        let has_new_log = before.last != after.last || !same(&before.terms, &after.terms);
        if step.becomes_leader() && !after.terms.is_empty() {
            found.extend(self.check_complete(step));
        }
        if has_new_log {
            found.extend(check_kept(step));
            // The only voter can lose a term that nobody has heard of, and use it again.
            if !is_alone {
                found.extend(self.check_matching(step));
            }
        }
        let unchanged = if has_new_log { 0 } else { committed(before) };
        found.extend(self.check_committed(step, unchanged + 1));
    }

    fn check_complete(&self, step: &Transition<'_>) -> Option<Violation> {
        let (after, term) = (step.after, step.after.term?);
        let is_missing = |&(index, entry): &(u64, &Committed)| {
            let differs = term_at(after.last, &after.terms, index)
                .zip(entry.term)
                .is_some_and(|(own, other)| own != other);
            entry.node_term < term && (differs || Some(index) > after.last)
        };
        let (index, entry) = (1..).zip(&self.entries).find(is_missing)?;
        let (leader, other) = (step.name(), NodeSet::only(entry.node));
        let sentence = format!(
            "{leader} became the leader of term {term} without entry {index}, which {other} had committed in term {}",
            entry.node_term
        );
        Some(Violation::new(Switch::Completeness, "", leader | other, sentence))
    }

    /// The leader of a term appends its first entry at one place, so all logs must change to that term there.
    fn check_matching(&mut self, step: &Transition<'_>) -> Option<Violation> {
        let terms = &step.after.terms;
        let second = step.after.last? + 2 - terms.len() as u64;
        for (index, pair) in (second..).zip(terms.windows(2)).filter(|(_, pair)| pair[0] != pair[1]) {
            let (before, term) = (pair[0], pair[1]);
            let (other_index, other_before, other) =
                *self.beginnings.entry(term).or_insert((index, before, step.node));
            if (other_index, other_before) != (index, before) {
                let (node, other) = (step.name(), NodeSet::only(other));
                let sentence = format!(
                    "in the log of {node}, term {term} begins at entry {index} after term {before}, \
                     but in that of {other} it began at entry {other_index} after term {other_before}"
                );
                return Some(
                    Violation::new(Switch::Log, "mismatch", node | other, sentence).after(step.input),
                );
            }
        }
        None
    }

    /// Compares the committed entries of a node from the index `from` on with those of all others.
    fn check_committed(&mut self, step: &Transition<'_>, from: u64) -> Option<Violation> {
        let Transition { node, after, .. } = *step;
        let commit = committed(after);
        let new = Committed { term: None, node, node_term: after.term.unwrap_or(0) };
        self.entries.resize(self.entries.len().max(commit as usize), new);
        let first = after.last? + 1 - after.terms.len() as u64;
        for (index, &term) in (first..=commit).zip(&after.terms).skip(from.saturating_sub(first) as usize) {
            let entry = &mut self.entries[index as usize - 1];
            let known = *entry.term.get_or_insert(term);
            if known != term {
                let (node, other) = (step.name(), NodeSet::only(entry.node));
                let sentence = format!(
                    "the committed entry {index} of {node} has term {term}, but {other} had committed one of term {known} there"
                );
                return Some(
                    Violation::new(Switch::Log, "committed", node | other, sentence).after(step.input),
                );
            }
        }
        None
    }
}

fn check_kept(step: &Transition<'_>) -> Option<Violation> {
    let (kept, last) = (committed(step.before).min(step.before.last?), step.after.last?);
    (last < kept).then(|| {
        let sentence = format!(
            "{} had committed entry {kept}, and then truncated its log after entry {last}",
            step.name()
        );
        Violation::new(Switch::Log, "cut", step.name(), sentence).after(step.input)
    })
}
