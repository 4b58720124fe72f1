//! Term, vote and log: what the node has in memory, what it has written, and what is synced (paper, Figure 2).

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::{Before, Cause, Check, Kind, Received, ensure};
use crate::raft::{
    AppendResult, Body, Chunk, EntryId, HardState, Index, Message, Output, Raft, Recovered, Role, Term,
    Write, WriteId,
};

#[derive(Debug, Default)]
pub(super) struct Persistence {
    /// The hard state of the latest write, and of the latest one that is synced.
    written: HardState,
    synced: HardState,
    /// The end of the log when all writes are synced.
    last: EntryId,
    /// The first index of each term in that log.
    terms: BTreeMap<Index, Term>,
    unsynced: VecDeque<Unsynced>,
    /// The write that installs a snapshot.
    installing: Option<WriteId>,
    /// How far the log certainly matches that of the leader of a term.
    matches: (Term, Index),
    /// The last entry that the state machine has received.
    applied: Index,
    /// The snapshots that the latest compaction has kept: all from this one on, and some earlier ones.
    kept: (EntryId, BTreeSet<EntryId>),
    /// Whether the latest attempt to write has found the disk full.
    pub(super) is_full: bool,
}

/// A write that is not synced.
#[derive(Debug)]
struct Unsynced {
    id: WriteId,
    hard_state: Option<HardState>,
    /// Its first entry.
    first: Option<Index>,
}

impl Persistence {
    pub(super) fn new(Recovered { hard_state, snapshot, log }: &Recovered) -> Persistence {
        let applied = snapshot.as_ref().map_or(Index(0), |snapshot| snapshot.last.index);
        let mut persistence =
            Persistence { written: *hard_state, synced: *hard_state, applied, ..Persistence::default() };
        persistence.push(log.base);
        log.entries.iter().for_each(|entry| persistence.push(entry.id));
        persistence
    }

    /// Notes that this entry is now the last one.
    fn push(&mut self, entry: EntryId) {
        if entry.index <= self.last.index {
            self.terms.split_off(&entry.index);
        }
        if self.term_at(entry.index) != Some(entry.term) {
            self.terms.insert(entry.index, entry.term);
        }
        self.last = entry;
    }

    fn term_at(&self, index: Index) -> Option<Term> {
        self.terms.range(..=index).next_back().map(|(_, term)| *term)
    }

    /// Notes that this write and all before it are synced.
    pub(super) fn note_sync(&mut self, id: WriteId) {
        self.is_full = false;
        self.installing.take_if(|installing| *installing <= id);
        let count = self.unsynced.partition_point(|write| write.id <= id);
        self.synced =
            self.unsynced.drain(..count).rev().find_map(|write| write.hard_state).unwrap_or(self.synced);
    }

    /// Notes that the log matches that of the leader of `term` up to `index`.
    pub(super) fn note_match(&mut self, term: Term, index: Index) {
        self.matches = self.matches.max((term, index));
    }

    pub(super) fn is_installing(&self) -> bool {
        self.installing.is_some()
    }

    /// Whether all writes are synced.
    pub(super) fn is_idle(&self) -> bool {
        self.unsynced.is_empty()
    }

    /// Notes that the snapshots before `last` are removed, except those `in_use`.
    pub(super) fn note_compaction(&mut self, last: EntryId, in_use: &BTreeSet<EntryId>) {
        self.kept = (last, in_use.clone());
    }

    fn is_synced(&self, index: Index) -> bool {
        self.unsynced.iter().filter_map(|write| write.first).all(|first| index < first)
    }

    /// Checks that a step writes all that it changes, and applies each committed entry once.
    pub(super) fn after_step(&mut self, before: &Before, raft: &Raft, outputs: &[Output]) -> Check {
        let (me, mut checked) = (raft.id(), Ok(()));
        for output in outputs {
            match output {
                Output::Write(write) => checked = checked.and(self.begin(write, before, raft)),
                Output::Restore(snapshot) => {
                    self.push(snapshot.last);
                    self.applied = snapshot.last.index;
                }
                Output::Commit(entries) => {
                    for index in entries.iter().map(|entry| entry.id.index) {
                        let applied = std::mem::replace(&mut self.applied, index);
                        checked = checked.and(ensure(index == applied.next(), || {
                            format!("{me} applies entry {index} after entry {applied}")
                        }));
                    }
                }
                _ => {}
            }
        }
        checked?;
        let (hard_state, last, commit, durable) =
            (raft.hard_state(), raft.last(), raft.commit(), raft.durable());
        ensure(commit == self.applied, || {
            format!("{me} has the commit index {commit}, but has applied the entries up to {}", self.applied)
        })?;
        let (base, covered) =
            (raft.base().index, raft.snapshot().map_or(Index(0), |snapshot| snapshot.last.index));
        ensure(base <= covered, || {
            format!("{me} has removed the entries up to {base}, but its snapshot ends at {covered}")
        })?;
        if let Cause::Saved(saved) = before.cause {
            ensure(covered >= saved, || {
                format!("{me} has saved a snapshot at entry {saved}, but does not use it")
            })?;
        }
        ensure(last.term <= hard_state.term, || {
            format!("{me} has {last}, but is in term {}", hard_state.term)
        })?;
        ensure(hard_state == self.written, || {
            format!("{me} does not write its term and vote of term {} to disk", hard_state.term)
        })?;
        ensure(last == self.last, || {
            format!("the log of {me} ends with {last} in memory, but with {} on disk", self.last)
        })?;
        ensure(durable == before.durable || self.is_synced(durable), || {
            format!("{me} counts entry {durable} as synced before it is")
        })?;
        ensure(!self.is_idle() || durable == last.index, || {
            format!("{me} has synced entry {}, but counts only entry {durable}", last.index)
        })?;
        ensure(raft.status().role != Role::Leader || self.synced == hard_state, || {
            format!("{me} leads term {} before its own vote is synced", hard_state.term)
        })
    }

    fn begin(&mut self, write: &Write, before: &Before, raft: &Raft) -> Check {
        let (me, end) = (raft.id(), self.last.index);
        let first = write.entries.first().map(|entry| entry.id.index);
        self.unsynced.push_back(Unsynced { id: write.id, hard_state: write.hard_state, first });
        self.written = write.hard_state.unwrap_or(self.written);
        write.entries.iter().for_each(|entry| self.push(entry.id));
        if write.chunk.as_ref().is_some_and(Chunk::is_last) {
            self.installing = Some(write.id);
        }
        if let Some(chunk) = &write.chunk {
            let is_known = matches!(
                before.cause,
                Cause::Message(Received { kind: Kind::Snapshot { is_known: true, .. }, .. })
            );
            ensure(!is_known, || {
                format!(
                    "{me} accepts a snapshot at entry {}, although it already has that entry",
                    chunk.snapshot.last.index
                )
            })?;
        }
        // Earlier writes of the same step may only shorten the log.
        let Some(first) = first.filter(|_| self.last == raft.last()) else { return Ok(()) };
        let previous = raft.term_and_chain_at(first.previous()).map(|(term, _)| term);
        ensure(
            first <= end.next() && (previous.is_none() || previous == self.term_at(first.previous())),
            || format!("{me} writes entry {first} to disk, but not the entry before it"),
        )?;
        ensure(raft.durable() < first, || format!("{me} counts entry {first} as synced before it is"))
    }

    /// A node promises only what is synced, and will not be replaced by a write on its way.
    pub(super) fn before_send(&self, message: &Message, raft: &Raft) -> Check {
        let &Message { from: me, to, term, .. } = message;
        let matched = match message.body {
            Body::RequestVoteReply { granted: true } => {
                return ensure(
                    self.synced.term > term || self.synced == HardState { term, vote: Some(to) },
                    || format!("{me} sends its vote for {to} in term {term} before it is synced"),
                );
            }
            Body::InstallSnapshot { ref snapshot, .. } => {
                let ((oldest, in_use), last) = (&self.kept, snapshot.last);
                return ensure(last >= *oldest || in_use.contains(&last), || {
                    format!(
                        "{me} has removed the snapshot at entry {}, but still sends it to {to}",
                        last.index
                    )
                });
            }
            Body::AppendEntriesReply { result: AppendResult::Accepted { matched }, .. } => {
                ensure((term, matched) <= self.matches, || {
                    format!(
                        "{me} acknowledges entry {matched}, but does not know that it matches its leader's"
                    )
                })?;
                matched
            }
            Body::InstallSnapshotReply { last, installed: true, .. } => {
                ensure(super::has_entry(raft, last), || {
                    format!(
                        "{me} acknowledges a snapshot at entry {}, which it has not installed",
                        last.index
                    )
                })?;
                last.index
            }
            _ => return Ok(()),
        };
        ensure(term <= self.synced.term, || {
            format!("{me} accepts the leader of term {term} before this term is synced")
        })?;
        ensure(term != raft.status().term || self.is_synced(matched), || {
            format!("{me} acknowledges entry {matched} before it is synced")
        })
    }
}
