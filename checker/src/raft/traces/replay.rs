//! Follows the trace of one node and compares its disk before and after each restart.
//!
//! The traced log contains only synced entries. A node may become leader, commit and apply with entries that are still in memory. So
//! leader completeness is checked later, when the first entry of the leader's own term is synced: all earlier entries are synced then.

use hashbrown::HashMap;

use super::cluster::{Cluster, Source};
use super::kinds::ZERO;
use super::{Invariant, Violations};
use crate::trace::{Role, TraceBody};

/// What is known of the disk of one node.
#[derive(Default)]
pub(super) struct Disk {
    /// Whether a fault destroyed synced data of this node.
    pub(super) has_data_loss: bool,
    /// Whether the system writes no `append` events. Then only the ends of its logs are known.
    pub(super) hides_appends: bool,
    /// Whether the system writes a vote for 0 if it has not voted.
    pub(super) is_zero_no_vote: bool,
    saved: Option<(u64, Option<String>)>,
    /// Term and chain of each known entry, by index.
    log: HashMap<u64, (u64, u32)>,
    last_index: u64,
    /// The highest applied index. It stays after a restart, although the node applies all entries again.
    applied: u64,
    /// Up to this index, a snapshot may have replaced the entries in `log` without an `install` event.
    covered: u64,
    /// The term in which the node is leader, until the first entry of that term is synced.
    new_leader_of: Option<u64>,
}

impl Disk {
    /// Looks at an event before the replay. A node that skips entries after `applied` got them in a snapshot.
    pub(super) fn foresee(&mut self, event: &TraceBody, applied: u64) {
        if let TraceBody::Apply { first, .. } = *event
            && first.saturating_sub(1) > applied
        {
            self.covered = first - 1;
        }
    }
}

/// One event, applied to the disk of its node.
pub(super) struct Replay<'a> {
    pub(super) disk: &'a mut Disk,
    pub(super) cluster: &'a Cluster,
    pub(super) violations: &'a mut Violations,
    pub(super) source: Source,
}

impl Replay<'_> {
    pub(super) fn add(&mut self, event: &TraceBody) {
        match event {
            TraceBody::Start { term, vote, last_index, last_term, last_chain } => {
                self.disk.new_leader_of = None;
                self.save(*term, vote.as_ref(), true);
                self.restart(*term, *last_index, (*last_term, *last_chain));
            }
            TraceBody::Save { term, vote } => self.save(*term, vote.as_ref(), false),
            TraceBody::Append { first, entries } => self.append(*first, entries),
            TraceBody::Role { role, term, .. } => {
                self.disk.new_leader_of = (*role == Role::Leader).then_some(*term);
            }
            TraceBody::Commit { .. }
            | TraceBody::Snapshot { .. }
            | TraceBody::Receive { .. }
            | TraceBody::Configuration { .. }
            | TraceBody::Mistake { .. } => {}
            TraceBody::Apply { first, entries } => {
                let last = first.saturating_sub(1).saturating_add(entries.len() as u64);
                self.disk.applied = self.disk.applied.max(last);
            }
            TraceBody::Install { index, term, chain } => {
                self.disk.log.clear();
                self.disk.log.insert(*index, (*term, *chain));
                self.disk.last_index = *index;
            }
            TraceBody::Restore { index, .. } => {
                self.disk.applied = self.disk.applied.max(*index);
                self.disk.covered = self.disk.covered.max(*index);
            }
        }
    }

    fn save(&mut self, term: u64, vote: Option<&String>, is_restart: bool) {
        let vote = vote.filter(|vote| !(self.disk.is_zero_no_vote && *vote == ZERO));
        self.violations.count(Invariant::DurableState, self.disk.saved.is_some());
        let when = if is_restart { " after a restart" } else { "" };
        let node = self.violations.name(self.source);
        let sentence = match &self.disk.saved {
            Some((before, _)) if term < *before => {
                Some(format!("`{node}` went back from term {before} to term {term}{when}"))
            }
            Some((before, Some(voted))) if term == *before && vote != Some(voted) => Some(match vote {
                Some(vote) => format!("`{node}` voted for both `{voted}` and `{vote}` in term {term}{when}"),
                None => format!("`{node}` lost its vote for `{voted}` in term {term}{when}"),
            }),
            _ => None,
        };
        if let Some(sentence) = sentence.filter(|_| !(is_restart && self.disk.has_data_loss)) {
            self.violations.add(Invariant::DurableState, &[self.source], sentence);
        }
        self.disk.saved = Some((term, vote.cloned()));
    }

    /// Compares the end of the recovered log with the traced log. If the node was killed after a sync and before it wrote the line, the
    /// recovered log may be longer, and a leader of a later term may have replaced traced entries.
    fn restart(&mut self, term: u64, index: u64, last: (u64, u32)) {
        let traced = match index {
            0 => Some(last),
            index => self.disk.log.get(&index).copied(),
        };
        let is_known = traced == Some(last);
        let is_shorter = is_known && index < self.disk.last_index;
        let is_changed =
            index <= self.disk.last_index && traced.is_some_and(|traced| traced != last && term <= traced.0);
        let removed = if self.disk.hides_appends { self.disk.last_index } else { index.saturating_add(1) };
        let is_lost = is_shorter && !self.may_be_removed(removed, term);
        if (is_lost || is_changed) && !self.disk.has_data_loss {
            let entries = match is_shorter {
                true => format!("entries {} to {}", index + 1, self.disk.last_index),
                false => format!("entry {index}"),
            };
            let sentence = format!(
                "`{}` lost synced {entries} of its log in a restart",
                self.violations.name(self.source)
            );
            self.violations.add(Invariant::DurableState, &[self.source], sentence);
        }
        if !is_known || is_shorter {
            let applied = self.disk.applied.min(index);
            self.disk.log.retain(|&at, _| at <= applied);
        }
        if index > 0 {
            self.disk.log.insert(index, last);
        }
        self.disk.last_index = index;
    }

    /// Whether a node in `term` may have removed its entry at `index`, to replace it next. A later leader can ask for that, unless the
    /// entry is committed.
    fn may_be_removed(&self, index: u64, term: u64) -> bool {
        let applied = self.cluster.applied.get(&index).map(|applied| (applied.term, applied.chain));
        self.disk.log.get(&index).is_some_and(|&entry| entry.0 < term && applied != Some(entry))
    }

    fn append(&mut self, first: u64, entries: &[(u64, u32)]) {
        let end = first.saturating_add(entries.len() as u64);
        if first.saturating_sub(1) > self.disk.last_index {
            self.disk.covered = self.disk.covered.max(first - 1);
        }
        // After a snapshot or a start, few of the indexes are known.
        if self.disk.last_index.saturating_sub(end) > self.disk.log.len() as u64 {
            self.disk.log.retain(|&at, _| at < end);
        } else {
            for removed in end..=self.disk.last_index {
                self.disk.log.remove(&removed);
            }
        }
        self.violations.count(Invariant::CommittedImmutable, self.disk.applied > 0);
        self.disk.last_index = end.saturating_sub(1);
        for (index, &(term, chain)) in (first..).zip(entries) {
            let before = self.disk.log.insert(index, (term, chain));
            if index <= self.disk.applied {
                self.check_overwrite(index, before, (term, chain));
            }
            if self.disk.new_leader_of == Some(term) {
                self.disk.new_leader_of = None;
                self.check_completeness(index, term);
            }
        }
    }

    /// A node may apply an entry before it is synced, while older writes are still on their way to the disk. So an overwrite is a
    /// violation only if the applied entry itself was synced before.
    fn check_overwrite(&mut self, index: u64, before: Option<(u64, u32)>, entry: (u64, u32)) {
        let Some(applied) = self.cluster.applied.get(&index) else {
            return;
        };
        let was_synced = before == Some((applied.term, applied.chain));
        if was_synced && before != Some(entry) {
            let sentence = format!(
                "`{}` overwrote entry {index} of term {}, which it had applied, with an entry of term {}",
                self.violations.name(self.source),
                applied.term,
                entry.0
            );
            self.violations.add(Invariant::CommittedImmutable, &[self.source, applied.source], sentence);
        }
    }

    /// The first entry of the leader's own term was synced at `index`, after all entries that the leader had when it was elected.
    fn check_completeness(&mut self, index: u64, term: u64) {
        let earlier = self.cluster.commits.range(..term).map(|(_, commit)| commit);
        let Some(commit) = earlier.max_by_key(|commit| commit.index) else {
            return;
        };
        let applied = self.cluster.applied.get(&commit.index);
        self.violations.count(Invariant::LeaderCompleteness, true);
        let own = self.disk.log.get(&commit.index).filter(|_| commit.index > self.disk.covered);
        let is_missing = index <= commit.index;
        let is_other = own.zip(applied).is_some_and(|(own, applied)| *own != (applied.term, applied.chain));
        if is_missing || is_other {
            let reason = match is_missing {
                true => format!("its log ended at {}", index - 1),
                false => "its log had another entry there".to_owned(),
            };
            let sentence = format!(
                "`{}` became leader of term {term} without entry {}, which `{}` had committed in term {}: {reason}",
                self.violations.name(self.source),
                commit.index,
                self.violations.name(commit.source),
                commit.term
            );
            self.violations.add(Invariant::LeaderCompleteness, &[self.source, commit.source], sentence);
        }
    }
}
