//! Replays the trace of one node and compares its disk before and after each restart.
//!
//! The traced log contains only synced entries. A node may become leader, commit and apply with entries that are still in memory. So
//! leader completeness is checked later, when the first entry of the leader's own term is synced: all earlier entries are synced then.

use std::collections::HashMap;

use super::cluster::{Cluster, Source};
use super::{Invariant, Violations};
use crate::trace::{Role, Trace, TraceBody};

struct Replay<'t, 'c, 'v> {
    cluster: &'c Cluster<'t>,
    violations: &'v mut Violations,
    /// The node, and the time of the current event.
    source: Source<'t>,
    /// Whether a fault destroyed synced data of this node.
    has_data_loss: bool,
    saved: Option<(u64, Option<String>)>,
    /// Term and chain of each known entry, by index.
    log: HashMap<u64, (u64, u32)>,
    last_index: u64,
    /// The highest applied index. It stays after a restart, although the node applies all entries again.
    applied: u64,
    /// The term in which the node is leader, until the first entry of that term is synced.
    new_leader_of: Option<u64>,
}

pub(super) fn replay<'t>(
    node: &'t str,
    trace: &impl Trace,
    cluster: &Cluster<'t>,
    has_data_loss: bool,
    violations: &mut Violations,
) {
    let mut replay = Replay {
        cluster,
        violations,
        source: Source { node, time: 0 },
        has_data_loss,
        saved: None,
        log: HashMap::new(),
        last_index: 0,
        applied: 0,
        new_leader_of: None,
    };
    for event in trace.events() {
        replay.source.time = event.time;
        match &event.body {
            TraceBody::Start { term, vote, last_index, last_term, last_chain } => {
                replay.new_leader_of = None;
                replay.save(*term, vote.as_ref(), true);
                replay.restart(*term, *last_index, (*last_term, *last_chain));
            }
            TraceBody::Save { term, vote } => replay.save(*term, vote.as_ref(), false),
            TraceBody::Append { first, entries } => replay.append(*first, entries),
            TraceBody::Role { role, term, .. } => {
                replay.new_leader_of = (*role == Role::Leader).then_some(*term);
            }
            TraceBody::Commit { .. }
            | TraceBody::Snapshot { .. }
            | TraceBody::Receive { .. }
            | TraceBody::Configuration { .. }
            | TraceBody::Mistake { .. } => {}
            TraceBody::Apply { first, entries } => {
                let last = first.saturating_sub(1).saturating_add(entries.len() as u64);
                replay.applied = replay.applied.max(last);
            }
            TraceBody::Install { index, term, chain } => {
                replay.log.clear();
                replay.log.insert(*index, (*term, *chain));
                replay.last_index = *index;
            }
            TraceBody::Restore { index, .. } => replay.applied = replay.applied.max(*index),
        }
    }
}

impl Replay<'_, '_, '_> {
    fn save(&mut self, term: u64, vote: Option<&String>, is_restart: bool) {
        let when = if is_restart { " after a restart" } else { "" };
        let node = self.source.node;
        let sentence = match &self.saved {
            Some((before, _)) if term < *before => {
                Some(format!("`{node}` went back from term {before} to term {term}{when}"))
            }
            Some((before, Some(voted))) if term == *before && vote != Some(voted) => Some(match vote {
                Some(vote) => format!("`{node}` voted for both `{voted}` and `{vote}` in term {term}{when}"),
                None => format!("`{node}` lost its vote for `{voted}` in term {term}{when}"),
            }),
            _ => None,
        };
        if let Some(sentence) = sentence.filter(|_| !(is_restart && self.has_data_loss)) {
            self.violations.add(Invariant::DurableState, &[self.source], sentence);
        }
        self.saved = Some((term, vote.cloned()));
    }

    /// Compares the end of the recovered log with the traced log. If the node was killed after a sync and before it wrote the line, the
    /// recovered log may be longer, and a leader of a later term may have replaced traced entries.
    fn restart(&mut self, term: u64, index: u64, last: (u64, u32)) {
        let traced = match index {
            0 => Some(last),
            index => self.log.get(&index).copied(),
        };
        let is_known = traced == Some(last);
        let is_shorter = is_known && index < self.last_index;
        let is_changed =
            index <= self.last_index && traced.is_some_and(|traced| traced != last && term <= traced.0);
        let is_lost = is_shorter && !self.may_be_removed(index + 1, term);
        if (is_lost || is_changed) && !self.has_data_loss {
            let entries = match is_shorter {
                true => format!("entries {} to {}", index + 1, self.last_index),
                false => format!("entry {index}"),
            };
            let sentence = format!("`{}` lost synced {entries} of its log in a restart", self.source.node);
            self.violations.add(Invariant::DurableState, &[self.source], sentence);
        }
        if !is_known || is_shorter {
            let applied = self.applied.min(index);
            self.log.retain(|&at, _| at <= applied);
        }
        if index > 0 {
            self.log.insert(index, last);
        }
        self.last_index = index;
    }

    /// Whether a node in `term` may have removed its entry at `index`, to replace it next. A later leader can ask for that, unless the
    /// entry is committed.
    fn may_be_removed(&self, index: u64, term: u64) -> bool {
        let applied = self.cluster.applied.get(&index).map(|applied| (applied.term, applied.chain));
        self.log.get(&index).is_some_and(|&entry| entry.0 < term && applied != Some(entry))
    }

    fn append(&mut self, first: u64, entries: &[(u64, u32)]) {
        let end = first.saturating_add(entries.len() as u64);
        for removed in end..=self.last_index {
            self.log.remove(&removed);
        }
        self.last_index = end.saturating_sub(1);
        for (index, &(term, chain)) in (first..).zip(entries) {
            let before = self.log.insert(index, (term, chain));
            if index <= self.applied {
                self.check_overwrite(index, before, (term, chain));
            }
            if self.new_leader_of == Some(term) {
                self.new_leader_of = None;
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
                self.source.node, applied.term, entry.0
            );
            self.violations.add(Invariant::CommittedImmutable, &[self.source, applied.source], sentence);
        }
    }

    /// The first entry of the leader's own term was synced at `index`, after all entries that the leader had when it was elected.
    fn check_completeness(&mut self, index: u64, term: u64) {
        let Some((_, commit)) = self.cluster.commits.range(..term).next_back() else {
            return;
        };
        let applied = self.cluster.applied.get(&commit.index);
        let own = self.log.get(&commit.index);
        let is_missing = index <= commit.index;
        let is_other = own.zip(applied).is_some_and(|(own, applied)| *own != (applied.term, applied.chain));
        if is_missing || is_other {
            let reason = match is_missing {
                true => format!("its log ended at {}", index - 1),
                false => "its log had another entry there".to_owned(),
            };
            let sentence = format!(
                "`{}` became leader of term {term} without entry {}, which `{}` had committed in term {}: {reason}",
                self.source.node, commit.index, commit.source.node, commit.term
            );
            self.violations.add(Invariant::LeaderCompleteness, &[self.source, commit.source], sentence);
        }
    }
}
