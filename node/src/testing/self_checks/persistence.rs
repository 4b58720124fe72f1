//! Term, vote, log and snapshots: what the node has in memory, what it has written, and what is synced (paper, Figure 2).

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::step::{Cause, Step};
use crate::raft::{
    AppendResult, Body, Chunk, EntryId, HardState, Index, Message, Output, Raft, Recovered, Snapshot, Term,
    Write, WriteId,
};
use crate::testing::findings::Findings;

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
    /// The last entry that the state machine has received.
    applied: Index,
    /// The snapshots that the latest compaction has kept: all from this one on, and some earlier ones.
    kept: (EntryId, BTreeSet<EntryId>),
    /// Whether the latest attempt to write has found the disk full.
    pub(super) is_full: bool,
    /// A snapshot is due when the log has grown by this many bytes.
    snapshot_bytes: u64,
    /// The bytes of the log at the end of the last attempt to save a snapshot; `None` during an attempt.
    log_bytes: Option<u64>,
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
    pub(super) fn new(
        Recovered { hard_state, snapshot, log }: &Recovered,
        snapshot_bytes: u64,
    ) -> Persistence {
        let applied = snapshot.as_ref().map_or(Index(0), |snapshot| snapshot.last.index);
        let mut persistence = Persistence {
            written: *hard_state,
            synced: *hard_state,
            applied,
            snapshot_bytes,
            log_bytes: Some(0),
            ..Persistence::default()
        };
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

    /// A snapshot describes the state machine as it is now.
    pub(super) fn begin_snapshot(&mut self, snapshot: &Snapshot, raft: &Raft, found: &Findings) {
        self.log_bytes = None;
        let (last, commit) = (snapshot.last, raft.commit());
        let is_applied =
            last.index == commit && raft.term_and_chain_at(commit) == Some((last.term, snapshot.chain));
        found.check("snapshot-entry", is_applied, || {
            format!("makes a snapshot at {last}, which is not its last applied entry")
        });
    }

    pub(super) fn end_snapshot(&mut self, raft: &Raft) {
        self.log_bytes = Some(raft.bytes_after_snapshot());
    }

    pub(super) fn check_log_size(&self, raft: &Raft, found: &Findings) {
        let grown = self.log_bytes.map_or(0, |earlier| raft.bytes_after_snapshot().saturating_sub(earlier));
        found.check("snapshot-due", grown <= self.snapshot_bytes, || {
            format!(
                "makes no snapshot, although its log has grown by more than {} bytes",
                self.snapshot_bytes
            )
        });
    }

    /// Checks that a step writes all that it changes, and applies each committed entry once.
    pub(super) fn after_step(&mut self, step: &Step<'_>) {
        for output in step.outputs {
            match output {
                Output::Write(write) => self.begin(write, step),
                Output::Restore(snapshot) => {
                    self.push(snapshot.last);
                    self.applied = snapshot.last.index;
                }
                Output::Commit(entries) => {
                    for index in entries.iter().map(|entry| entry.id.index) {
                        let applied = std::mem::replace(&mut self.applied, index);
                        step.check("apply-in-order", index == applied.next(), || {
                            format!("applies entry {index} after entry {applied}")
                        });
                    }
                }
                _ => {}
            }
        }
        let raft = step.raft;
        let (hard_state, last, commit, durable) =
            (raft.hard_state(), raft.last(), raft.commit(), raft.durable());
        let (term, base) = (hard_state.term, raft.base().index);
        let covered = raft.snapshot().map_or(Index(0), |snapshot| snapshot.last.index);
        step.check("apply-committed", commit == self.applied, || {
            format!("has the commit index {commit}, but has applied the entries up to {}", self.applied)
        });
        step.check("compact-covered", base <= covered, || {
            format!("has removed the entries up to {base}, but its snapshot ends at {covered}")
        });
        if let Cause::Saved(saved) = step.before.cause {
            step.check("use-snapshot", covered >= saved, || {
                format!("has saved a snapshot at entry {saved}, but does not use it")
            });
        }
        step.check("term-of-log", last.term <= term, || format!("has {last}, but is in term {term}"));
        step.check("write-vote", hard_state == self.written, || {
            format!("does not write its term and vote of term {term} to disk")
        });
        step.check("write-log", last == self.last, || {
            format!("has a log that ends with {last} in memory, but with {} on disk", self.last)
        });
        step.check("durable-is-synced", durable == step.before.durable || self.is_synced(durable), || {
            format!("counts entry {durable} as synced before it is")
        });
        step.check("synced-is-durable", !self.is_idle() || durable == last.index, || {
            format!("has synced entry {}, but counts only entry {durable}", last.index)
        });
        step.check("lead-after-sync", !step.leads() || self.synced == hard_state, || {
            format!("leads term {term} before its own vote is synced")
        });
    }

    fn begin(&mut self, write: &Write, step: &Step<'_>) {
        let (raft, end) = (step.raft, self.last.index);
        let first = write.entries.first().map(|entry| entry.id.index);
        self.unsynced.push_back(Unsynced { id: write.id, hard_state: write.hard_state, first });
        self.written = write.hard_state.unwrap_or(self.written);
        write.entries.iter().for_each(|entry| self.push(entry.id));
        if write.chunk.as_ref().is_some_and(Chunk::is_last) {
            self.installing = Some(write.id);
        }
        // Earlier writes of the same step may only shorten the log.
        let Some(first) = first.filter(|_| self.last == raft.last()) else { return };
        let previous = raft.term_and_chain_at(first.previous()).map(|(term, _)| term);
        let has_previous =
            first <= end.next() && (previous.is_none() || previous == self.term_at(first.previous()));
        step.check("write-in-order", has_previous, || {
            format!("writes entry {first} to disk, but not the entry before it")
        });
        step.check("replaced-is-not-durable", raft.durable() < first, || {
            format!("counts entry {first} as synced while it writes that entry")
        });
    }

    /// A node promises only what is synced, and will not be replaced by a write on its way.
    pub(super) fn before_send(&self, message: &Message, step: &Step<'_>) {
        let &Message { from, to, term, .. } = message;
        let check_vote = |candidate| {
            let is_synced =
                self.synced.term > term || self.synced == HardState { term, vote: Some(candidate) };
            step.check("vote-after-sync", is_synced, || {
                format!("sends its vote for {candidate} in term {term} before it is synced")
            });
        };
        let matched = match message.body {
            Body::RequestVote { .. } => return check_vote(from),
            Body::RequestVoteReply { granted: true } => return check_vote(to),
            Body::InstallSnapshot { snapshot: Snapshot { last, .. }, .. } => {
                return step.check(
                    "snapshot-in-use",
                    last >= self.kept.0 || self.kept.1.contains(&last),
                    || {
                        format!(
                            "has removed the snapshot at entry {}, but still sends it to {to}",
                            last.index
                        )
                    },
                );
            }
            Body::AppendEntriesReply { result: AppendResult::Accepted { matched }, .. } => matched,
            Body::InstallSnapshotReply { last, installed: true, .. } => last.index,
            _ => return,
        };
        step.check("term-after-sync", term <= self.synced.term, || {
            format!("accepts the leader of term {term} before this term is synced")
        });
        step.check("ack-after-sync", term != step.status.term || self.is_synced(matched), || {
            format!("acknowledges entry {matched} before it is synced")
        });
    }
}
