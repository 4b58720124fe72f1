//! The follower's side of replication: which entries it stores, commits and acknowledges (paper, Figures 2 and 13).

use std::collections::BTreeSet;

use super::persistence::Persistence;
use super::step::{Entries, Kind, Received, Step, has_entry};
use crate::raft::{AppendResult, Body, Index, Message, NodeId, Output, Raft, Term};

/// What a node has heard from leaders.
#[derive(Debug, Default)]
pub(super) struct Leaders {
    /// The leaders, also of earlier terms, that wait for a reply.
    unanswered: BTreeSet<NodeId>,
    /// How far the log certainly matches that of the leader of a term.
    matches: (Term, Index),
    /// The end of the latest snapshot of which a chunk has arrived.
    offered: Index,
}

impl Leaders {
    pub(super) fn before_receipt(&mut self, raft: &Raft, message: &Received) {
        if let Kind::Entries(Entries { is_known: true, end, .. }) = message.kind {
            // What is before the base is committed.
            self.matches = self.matches.max((message.term, end.max(raft.base().index)));
        }
        if message.is_from_leader() {
            self.unanswered.insert(message.from);
        }
    }

    pub(super) fn before_send(&mut self, message: &Message, step: &Step<'_>) {
        match message.body {
            Body::AppendEntriesReply { result: AppendResult::Accepted { matched }, .. } => {
                step.check("ack-matches", (message.term, matched) <= self.matches, || {
                    format!("acknowledges entry {matched}, but does not know that it matches its leader's")
                });
            }
            Body::InstallSnapshotReply { last, installed: true, .. } => {
                step.check("ack-snapshot", has_entry(step.raft, last), || {
                    format!("acknowledges a snapshot at entry {}, which it has not installed", last.index)
                });
            }
            Body::AppendEntriesReply { .. } | Body::InstallSnapshotReply { .. } => {}
            _ => return,
        }
        self.unanswered.remove(&message.to);
    }

    pub(super) fn after_step(&mut self, step: &Step<'_>, persistence: &Persistence) {
        // A reply may wait for the disk.
        if persistence.is_idle()
            && let Some(leader) = self.unanswered.pop_first()
        {
            step.check("reply-to-leader", false, || format!("does not answer a message from {leader}"));
        }
        if !step.leads() {
            self.check_chunk(step, persistence.is_installing());
            check_entries(step, persistence.is_installing());
        }
    }

    /// A follower begins to receive each newer snapshot that it needs, and no other. The sender of an older one may be gone.
    fn check_chunk(&mut self, step: &Step<'_>, is_installing: bool) {
        let Some(&Received { from, term, kind: Kind::Snapshot { last, is_known, is_first_chunk } }) =
            step.received()
        else {
            return;
        };
        let is_needed = last > self.offered && !is_known && term == step.status.term;
        self.offered = self.offered.max(last);
        let is_written =
            step.outputs.iter().any(|output| matches!(output, Output::Write(write) if write.chunk.is_some()));
        step.check("old-snapshot", !(is_known && is_written), || {
            format!("accepts a snapshot at entry {last}, although it already has that entry")
        });
        step.check("first-chunk", !(is_needed && is_first_chunk) || is_written || is_installing, || {
            format!("needs the snapshot of {from} at entry {last}, but refuses its first chunk")
        });
    }
}

fn check_entries(step: &Step<'_>, is_installing: bool) {
    let &Step { raft, before, .. } = step;
    let (commit, kind) = (raft.commit(), step.received().map(|message| &message.kind));
    let has_restored = step.outputs.iter().any(|output| matches!(output, Output::Restore(_)));
    let has_new_entries =
        matches!(kind, Some(Kind::Entries(entries)) if entries.last.is_some() && !entries.was_stored);
    step.check("keep-entries", has_restored || has_new_entries || has_entry(raft, before.last), || {
        format!("removes entry {} from its log without a conflict", before.last.index)
    });
    let limit = match kind {
        Some(Kind::Entries(entries)) if entries.is_known => entries.commit,
        Some(Kind::Snapshot { last, is_known: true, .. }) => *last,
        _ => before.commit,
    };
    // A leader that has removed itself steps down when it commits that.
    step.check("follower-commit", commit <= limit.max(before.commit) || step.led() || has_restored, || {
        format!("commits entry {commit}, but its log is known to match its leader's only up to {limit}")
    });
    let Some(Received { term, kind: Kind::Entries(entries), .. }) = step.received() else { return };
    if *term != step.status.term {
        return;
    }
    step.check("follower-commit-due", is_installing || commit >= limit.min(raft.durable()), || {
        format!("has committed only entry {commit}, although its leader has told it to commit {limit}")
    });
    let Some((last, chain)) = entries.last else { return };
    let is_stored = raft.term_and_chain_at(last.index) == Some((last.term, chain));
    step.check("previous-entry", entries.is_known || entries.was_stored || !is_stored, || {
        format!("stores entries up to {last}, but does not have the entry before them")
    });
    step.check(
        "store-entries",
        !entries.is_known || is_stored || is_installing || last.index <= raft.base().index,
        || format!("does not store the entries of its leader up to {last}"),
    );
}
