//! Planted changes that need more than a condition. A correct node uses only what the first line of each function returns.

use std::borrow::Cow;

use super::configuration::Configuration;
use super::log::Log;
use super::types::{Entry, EntryId, Index, NodeId, Term};
use super::{Output, Raft, Write};
use crate::rules::Rule;

impl Raft {
    /// The configuration whose voters decide: the one in force.
    pub(super) fn electorate(&self) -> Cow<'_, Configuration> {
        let configuration = &**self.configuration();
        if self.follows(Rule::BothMajoritiesDecide) || !configuration.is_joint() {
            return Cow::Borrowed(configuration);
        }
        let voters = configuration.voters.union(&configuration.outgoing).copied().collect();
        Cow::Owned(Configuration { voters, outgoing: Default::default(), ..configuration.clone() })
    }

    /// The last entry that is stored by a quorum, if this node counts wrong; otherwise `None`.
    pub(super) fn miscounted(&self, stored: impl Fn(NodeId) -> Index) -> Option<Index> {
        let [majority, learners, sorted] =
            [Rule::CommitNeedsMajority, Rule::LearnersDoNotCount, Rule::MatchesAreSorted]
                .map(|rule| self.follows(rule));
        if majority && learners && sorted {
            return None;
        }
        let configuration = self.configuration();
        let learners = configuration.learners.iter().filter(|_| !learners);
        let mut values: Vec<Index> =
            configuration.voters.iter().chain(learners).map(|&node| stored(node)).collect();
        if sorted {
            values.sort_unstable_by(|a, b| b.cmp(a));
        }
        let needed = if majority { values.len() / 2 + 1 } else { (values.len() / 2).max(1) };
        values.get(needed - 1).copied()
    }

    /// Shortens the log on disk one entry at a time, if `entries` conflict with it. To write an entry again removes those after it.
    pub(super) fn maybe_cut_from_the_end(&mut self, entries: &[Entry]) {
        if self.follows(Rule::LogsAreCutAtOnce) {
            return;
        }
        let Some(first) = entries.iter().find(|entry| !self.log.contains(entry.id)) else { return };
        // The term of the leader must reach the disk first.
        self.flush();
        for index in (first.id.index.0..self.log.last().index.0).rev().map(Index) {
            let (id, entries) = (self.unsynced.begin(false, None, None), self.log.range(index, index));
            self.ready.outputs.push(Output::Write(Write { id, hard_state: None, entries, chunk: None }));
        }
    }

    /// Whether this node accepts entries after `previous`, although it does not have that entry.
    pub(super) fn mistakes(&self, previous: EntryId) -> bool {
        let is_unknown = self.log.term_at(previous.index).is_none();
        !self.follows(Rule::PreviousEntryMustMatch) && !is_unknown
            || !self.follows(Rule::RemovedEntriesDoNotMatch) && is_unknown && previous.term == Term(0)
            || !self.follows(Rule::SnapshotsCoverTheirEnd) && previous.term == Term(0)
    }
}

/// The entries after the snapshot, each in the place of the one before it.
pub(super) fn shifted(log: &Log, bytes: usize) -> Vec<Entry> {
    let entries = log.slice(log.base().index.next(), bytes).into_iter();
    let shift = |entry: Entry| {
        let id = EntryId { index: entry.id.index.previous(), ..entry.id };
        Entry::new(id, entry.payload, entry.chain)
    };
    entries.map(shift).collect()
}
