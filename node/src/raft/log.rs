//! The log in memory: the entries after a base, and which of them are written and synced.
//!
//! This file answers questions about the log; `replication.rs` acts on the answers. Of the entries up to the base, only
//! the last id is known. A snapshot covers them.

use std::collections::VecDeque;
use std::sync::Arc;

use super::configuration::Configuration;
use super::types::{Entry, EntryId, Index, Payload, Snapshot, Term};

/// The log. Its entries follow the base without a gap.
#[derive(Debug, Clone)]
pub(crate) struct Log {
    /// The entry before the first one in memory. Everything up to it is committed.
    base: EntryId,
    base_chain: u32,
    entries: VecDeque<Entry>,
    /// For each entry, the size of the log up to its end in bytes, counted since the start of the node. The size of a
    /// range is a difference, so no counter can go wrong.
    ends: VecDeque<u64>,
    base_end: u64,
    /// The configurations in the log with their index. The first one is in force at the base.
    configurations: Vec<(Index, Arc<Configuration>)>,
    /// The first entry that was not passed to the disk yet.
    unwritten: Index,
    /// Everything up to here is synced.
    durable: Index,
}

/// The start of a log, as recovered from disk.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LogStart {
    /// The entry before the first one.
    pub base: EntryId,
    /// Its chained checksum.
    pub chain: u32,
    /// The entries after the base.
    pub entries: Vec<Entry>,
}

impl LogStart {
    /// The end of the log, and its chained checksum.
    pub(crate) fn last(&self) -> (EntryId, u32) {
        self.entries.last().map_or((self.base, self.chain), |entry| (entry.id, entry.chain))
    }
}

impl Log {
    /// Creates the log from recovered data, which are durable. `configuration` is the one in force at the snapshot, or
    /// at the base if there is no snapshot.
    pub(super) fn recovered(start: LogStart, configuration: (Index, Arc<Configuration>)) -> Log {
        let mut log = Log {
            base: start.base,
            base_chain: start.chain,
            entries: VecDeque::new(),
            ends: VecDeque::new(),
            base_end: 0,
            configurations: vec![configuration],
            unwritten: Index(0),
            durable: Index(0),
        };
        for entry in start.entries {
            log.append(entry);
        }
        log.durable = log.last().index;
        log.unwritten = log.durable.next();
        log
    }

    pub(crate) fn base(&self) -> EntryId {
        self.base
    }

    pub(crate) fn last(&self) -> EntryId {
        self.entries.back().map_or(self.base, |entry| entry.id)
    }

    pub(super) fn last_chain(&self) -> u32 {
        self.entries.back().map_or(self.base_chain, |entry| entry.chain)
    }

    pub(super) fn durable(&self) -> Index {
        self.durable
    }

    pub(crate) fn get(&self, index: Index) -> Option<&Entry> {
        self.entries.get(self.offset(index)?)
    }

    /// The position of entry `index` in memory; `None` up to the base.
    fn offset(&self, index: Index) -> Option<usize> {
        index.0.checked_sub(self.base.index.0 + 1).map(|offset| offset as usize)
    }

    /// Term and chained checksum of entry `index`; `None` before the base and after the end.
    pub(super) fn term_and_chain_at(&self, index: Index) -> Option<(Term, u32)> {
        if index == self.base.index {
            return Some((self.base.term, self.base_chain));
        }
        self.get(index).map(|entry| (entry.id.term, entry.chain))
    }

    pub(crate) fn term_at(&self, index: Index) -> Option<Term> {
        self.term_and_chain_at(index).map(|(term, _)| term)
    }

    pub(crate) fn contains(&self, id: EntryId) -> bool {
        self.term_at(id.index) == Some(id.term)
    }

    /// The last entry up to `index` whose term is at most `term`, but not before the base. Leader and follower use it
    /// to skip whole terms when they search for the last matching entry (paper, end of 5.3).
    pub(super) fn last_at_most(&self, index: Index, term: Term) -> EntryId {
        let upper = self.offset(index.next()).unwrap_or(0).min(self.entries.len());
        // Terms never decrease along the log.
        let within = self.entries.partition_point(|entry| entry.id.term <= term).min(upper);
        within.checked_sub(1).map_or(self.base, |offset| self.entries[offset].id)
    }

    /// The entries from `first` on that fit into `bytes`, but at least one if there is any.
    pub(crate) fn slice(&self, first: Index, bytes: usize) -> Vec<Entry> {
        let from = self.offset(first).expect("after the base").min(self.entries.len());
        let limit = self.end_before(from) + bytes as u64;
        let fitting = self.ends.partition_point(|&end| end <= limit).max(from + 1).min(self.entries.len());
        self.entries.range(from..fitting).cloned().collect()
    }

    /// The entries from `first` to `last`, inclusive.
    pub(crate) fn range(&self, first: Index, last: Index) -> Vec<Entry> {
        let offset = |index| self.offset(index).expect("after the base");
        self.entries.range(offset(first)..=offset(last)).cloned().collect()
    }

    /// Bytes of the entries after `index`.
    pub(crate) fn bytes_after(&self, index: Index) -> u64 {
        let offset = self.offset(index.next()).unwrap_or(0).min(self.entries.len());
        self.end_before(self.entries.len()) - self.end_before(offset)
    }

    fn end_before(&self, offset: usize) -> u64 {
        offset.checked_sub(1).map_or(self.base_end, |offset| self.ends[offset])
    }

    /// The configuration in force: the latest one in the log, committed or not (paper, 6).
    pub(super) fn configuration(&self) -> &Arc<Configuration> {
        &self.configurations.last().expect("there is always a configuration").1
    }

    /// The index of the configuration in force.
    pub(crate) fn configuration_index(&self) -> Index {
        self.configurations.last().expect("there is always a configuration").0
    }

    /// The number of configurations after `index`.
    pub(super) fn configurations_after(&self, index: Index) -> usize {
        self.configurations.iter().filter(|(since, _)| *since > index).count()
    }

    /// The configuration that was in force at `index`.
    pub(super) fn configuration_at(&self, index: Index) -> &Arc<Configuration> {
        let known = self.configurations.iter().rev().find(|(since, _)| *since <= index);
        &known.unwrap_or(&self.configurations[0]).1
    }

    /// Appends a new entry, as leader.
    pub(crate) fn push(&mut self, term: Term, payload: Payload) -> EntryId {
        let id = EntryId { term, index: self.last().index.next() };
        self.append(Entry::new(id, payload, self.last_chain()));
        id
    }

    fn append(&mut self, entry: Entry) {
        assert_eq!(entry.id.index, self.last().index.next(), "a gap in the log");
        if let Payload::Configuration(configuration) = &entry.payload {
            // The snapshot already contains this configuration.
            if entry.id.index > self.configuration_index() {
                self.configurations.push((entry.id.index, Arc::clone(configuration)));
            }
        }
        let end = self.end_before(self.entries.len()) + entry.size() as u64;
        self.entries.push_back(entry);
        self.ends.push_back(end);
    }

    /// Stores entries from the leader. They follow an entry that this log contains, and replace all after it. Returns the index of
    /// the first entry that was removed, if there was one.
    pub(super) fn replace(&mut self, entries: Vec<Entry>) -> Option<Index> {
        let fresh = entries.first()?.id.index;
        let cut = (fresh <= self.last().index).then_some(fresh);
        if cut.is_some() {
            let offset = self.offset(fresh).expect("a conflict is after the base");
            self.entries.truncate(offset);
            self.ends.truncate(offset);
            while self.configurations.len() > 1 && self.configuration_index() >= fresh {
                self.configurations.pop();
            }
            self.unwritten = self.unwritten.min(fresh);
            self.durable = self.durable.min(fresh.previous());
        }
        entries.into_iter().for_each(|entry| self.append(entry));
        cut
    }

    /// Returns the entries that were not passed to the disk yet.
    pub(super) fn take_unwritten(&mut self) -> Vec<Entry> {
        if self.unwritten > self.last().index {
            return Vec::new();
        }
        let fresh = self.range(self.unwritten, self.last().index);
        self.unwritten = self.last().index.next();
        fresh
    }

    /// Entries up to `index` are synced.
    pub(crate) fn became_durable(&mut self, index: Index) {
        assert!(index < self.unwritten, "entry {index} synced before it was written");
        self.durable = self.durable.max(index);
    }

    /// Removes entries up to `index`, which a snapshot covers. Keeps the last `keep` bytes of the log for slow
    /// followers.
    pub(super) fn compact(&mut self, index: Index, keep: u64) {
        let upto = self.end_before(self.entries.len()).saturating_sub(keep);
        let old = self.ends.partition_point(|&end| end <= upto);
        // Entries that were not passed to the disk stay.
        let last = index.min(self.unwritten.previous()).min(Index(self.base.index.0 + old as u64));
        let Some(count) = self.offset(last.next()).filter(|&count| count > 0) else {
            return;
        };
        let configuration = Arc::clone(self.configuration_at(last));
        (self.base, self.base_chain) = (self.entries[count - 1].id, self.entries[count - 1].chain);
        self.base_end = self.ends[count - 1];
        self.entries.drain(..count);
        self.ends.drain(..count);
        self.configurations.retain(|(since, _)| *since > last);
        self.configurations.insert(0, (last, configuration));
    }

    /// Replaces the log by an installed snapshot (paper, Figure 13, step 7).
    pub(super) fn reset(&mut self, snapshot: &Snapshot) {
        let base_end = self.end_before(self.entries.len());
        let start = LogStart { base: snapshot.last, chain: snapshot.chain, entries: Vec::new() };
        let configuration = (snapshot.last.index, Arc::clone(&snapshot.configuration));
        *self = Log { base_end, ..Log::recovered(start, configuration) };
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::raft::NodeId;

    fn empty() -> Log {
        Log::recovered(LogStart::default(), (Index(0), Arc::default()))
    }

    fn log(terms: &[u64]) -> Log {
        let mut log = empty();
        for &term in terms {
            log.push(Term(term), Payload::Noop);
        }
        log
    }

    fn tail(terms: &[u64], first: u64) -> Vec<Entry> {
        log(terms).slice(Index(first), usize::MAX >> 1)
    }

    fn members(node: u32) -> Arc<Configuration> {
        Arc::new(Configuration::of(BTreeMap::from([(NodeId(node), String::new())])))
    }

    #[test]
    fn new_entries_replace_all_from_the_first_one_on() {
        let mut mine = log(&[1, 1, 2]);
        assert_eq!(mine.replace(tail(&[1, 1, 2, 2], 4)), None);
        assert_eq!(mine.last().index, Index(4));
        assert_eq!(mine.replace(tail(&[1, 1, 3], 3)), Some(Index(3)));
        assert_eq!(mine.last(), EntryId { term: Term(3), index: Index(3) });
    }

    #[test]
    fn a_conflict_reverts_durability_and_configuration() {
        let mut mine = log(&[1, 1]);
        mine.push(Term(2), Payload::Configuration(members(7)));
        mine.push(Term(2), Payload::Noop);
        assert_eq!(mine.take_unwritten().len(), 4);
        mine.became_durable(Index(4));
        assert_eq!(*mine.configuration(), members(7));
        mine.replace(tail(&[1, 1, 3], 3));
        assert_eq!(mine.durable(), Index(2));
        assert_eq!(mine.take_unwritten().len(), 1);
        assert_eq!(*mine.configuration(), Arc::default(), "the previous one is in force again");
    }

    #[test]
    fn last_at_most_skips_later_terms() {
        let mut mine = log(&[1, 1, 4, 4, 6]);
        let at = |log: &Log, index, term| log.last_at_most(Index(index), Term(term)).index.0;
        assert_eq!((at(&mine, 5, 6), at(&mine, 5, 5), at(&mine, 3, 4)), (5, 4, 3));
        assert_eq!((at(&mine, 9, 3), at(&mine, 2, 0)), (2, 0));
        mine.take_unwritten();
        mine.compact(Index(3), 0);
        assert_eq!((at(&mine, 5, 5), at(&mine, 2, 9), at(&mine, 5, 1)), (4, 3, 3), "not before the base");
    }

    #[test]
    fn a_slice_has_at_least_one_entry() {
        let mine = log(&[1, 1, 1]);
        let size = mine.get(Index(1)).expect("an entry").size();
        assert_eq!(mine.slice(Index(2), 0).len(), 1);
        assert_eq!(mine.slice(Index(1), 2 * size).len(), 2);
        assert_eq!(mine.slice(Index(4), 64).len(), 0);
    }

    #[test]
    fn compaction_keeps_recent_and_unwritten_entries() {
        let mut mine = log(&[1, 1, 2]);
        let size = mine.get(Index(1)).expect("an entry").size() as u64;
        mine.compact(Index(2), 0);
        assert_eq!(mine.base().index, Index(0), "no entry was passed to the disk yet");
        mine.take_unwritten();
        mine.compact(Index(2), 2 * size);
        assert_eq!((mine.base().index, mine.bytes_after(Index(1))), (Index(1), 2 * size));
        mine.compact(Index(2), 0);
        assert_eq!(mine.base(), EntryId { term: Term(1), index: Index(2) });
        assert_eq!((mine.term_at(Index(1)), mine.term_at(Index(3))), (None, Some(Term(2))));
        assert_eq!(mine.bytes_after(Index(0)), size);
        assert_eq!(mine.push(Term(2), Payload::Noop).index, Index(4));
    }

    #[test]
    fn compaction_keeps_the_configuration_at_the_base() {
        let mut mine = log(&[1]);
        mine.push(Term(1), Payload::Configuration(members(1)));
        mine.push(Term(1), Payload::Configuration(members(2)));
        mine.push(Term(1), Payload::Noop);
        assert_eq!(*mine.configuration_at(Index(1)), Arc::default());
        mine.take_unwritten();
        mine.compact(Index(2), 0);
        assert_eq!(*mine.configuration_at(Index(2)), members(1));
        assert_eq!(*mine.configuration_at(Index(4)), members(2));
    }
}
