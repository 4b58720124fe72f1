//! Entries, commits, heartbeats and reads (paper, 5.3 and 5.4.2; dissertation, 6.2 and 6.4).

use std::collections::BTreeMap;

use super::members::{is_quorum, reached_by};
use super::{Before, Cause, Check, Kind, Settings, ensure, has_committed, has_entry};
use crate::raft::{AppendResult, Body, Configuration, Index, Message, NodeId, Output, Raft, Time};

/// What a leader has sent to its followers and heard from them in this term.
#[derive(Debug, Default)]
pub(super) struct Followers {
    followers: BTreeMap<NodeId, Follower>,
    /// When the leadership began, or the members changed.
    changed_at: Time,
    /// The latest round that a majority has returned. The members may have changed since.
    confirmed: Time,
    /// Whether another node was told to take over. Its election ignores leases.
    has_transferred: bool,
    /// When it last sent a heartbeat to all members.
    beat: Time,
    /// The follower that has just acknowledged entries. The leader sends it the next ones at once.
    acknowledged: Option<NodeId>,
}

#[derive(Debug, Default, Clone, Copy)]
struct Follower {
    replied: Time,
    /// Whether it has answered a message that was sent since it is a member.
    has_answered: bool,
    sent: Time,
    /// The latest round that it has returned.
    round: u64,
    /// It has synced the log up to here.
    stored: Index,
    /// What may be on the way to it.
    offered: Offered,
    /// The entry before those in the latest message.
    previous: Index,
    /// Whether it has answered that it does not have this entry.
    lacks_previous: bool,
    /// The bytes of the offered snapshot that it had in its latest reply.
    received: u64,
    /// Since when it needs entries, and none are on the way.
    neglected: Option<Time>,
    /// When it last had all entries, or got a message that it must refuse if it lacks some.
    probed: Time,
}

/// What a leader has sent to a follower, and not heard of again.
#[derive(Debug, Default, Clone, Copy)]
enum Offered {
    #[default]
    Nothing,
    /// Entries up to here.
    Entries(Index),
    /// A part of a snapshot that ends here, and when. It is sent again until it arrives.
    Snapshot(Index, Time),
}

impl Follower {
    /// Whether it has answered, needs entries up to `last`, and none are on the way.
    fn is_neglected(&self, last: Index) -> bool {
        let offered = match self.offered {
            Offered::Nothing => Index(0),
            Offered::Entries(index) | Offered::Snapshot(index, _) => index,
        };
        self.has_answered && self.stored < last && offered <= self.stored
    }

    /// It does not have the entry `previous`, so it has not stored what came after it either. A leader goes back after a refusal. So
    /// refusals of later entries are old.
    fn refuses(&mut self, previous: Index) {
        let is_news = previous > self.stored && previous <= self.previous;
        if is_news && !matches!(self.offered, Offered::Snapshot(..)) {
            self.lacks_previous |= previous == self.previous;
            self.offered = Offered::Nothing;
        }
    }
}

impl Followers {
    pub(super) fn since(now: Time) -> Followers {
        Followers { changed_at: now, beat: now, ..Followers::default() }
    }

    pub(super) fn before_receipt(&mut self, raft: &Raft, message: &Message, now: Time) {
        let (round, stored) = match message.body {
            Body::AppendEntriesReply { round, result: AppendResult::Accepted { matched } } => {
                (round, matched)
            }
            Body::AppendEntriesReply { round, .. } => (round, Index(0)),
            Body::InstallSnapshotReply { round, last, installed: true, .. } => (round, last.index),
            Body::InstallSnapshotReply { round, .. } => (round, Index(0)),
            _ => return,
        };
        let is_follower = raft.followers().is_some_and(|followers| followers.contains_key(&message.from));
        if message.term != raft.status().term || !is_follower {
            return;
        }
        let follower = self.followers.entry(message.from).or_default();
        follower.replied = now;
        follower.round = follower.round.max(round);
        follower.stored = follower.stored.max(stored);
        if let (&Body::InstallSnapshotReply { last, received, .. }, Offered::Snapshot(end, _)) =
            (&message.body, follower.offered)
            && last.index == end
        {
            follower.received = received;
        }
        if round < self.changed_at.0 {
            // It may be from a time before the follower was removed and added again, and then the leader ignores it.
            return;
        }
        follower.has_answered = true;
        match message.body {
            Body::AppendEntriesReply { result: AppendResult::Rejected { previous, .. }, .. } => {
                follower.refuses(previous);
            }
            _ => self.acknowledged = Some(message.from),
        }
    }

    /// A node that is removed and added again starts from zero.
    pub(super) fn members_changed(&mut self, configuration: &Configuration, now: Time) {
        let members = configuration.members();
        self.followers.retain(|node, _| members.contains(node));
        self.changed_at = now;
    }

    pub(super) fn before_send(&mut self, message: &Message, before: &Before, raft: &Raft) -> Check {
        let (me, to) = (message.from, message.to);
        match &message.body {
            Body::AppendEntries { previous, entries, commit, .. } => {
                let follower = self.followers.entry(to).or_default();
                follower.sent = before.now;
                if !entries.is_empty()
                    || previous.index > follower.stored
                    || follower.stored >= raft.last().index
                {
                    follower.probed = before.now;
                }
                follower.lacks_previous &=
                    previous.index == follower.previous && previous.index > follower.stored;
                // A heartbeat names the base if the entry that the leader asks about was compacted.
                let is_substitute = entries.is_empty() && *previous == raft.base();
                follower.previous =
                    if is_substitute { follower.previous.min(previous.index) } else { previous.index };
                if let Some(last) = entries.last() {
                    follower.offered = Offered::Entries(last.id.index);
                }
                ensure(entries.is_empty() || !follower.lacks_previous, || {
                    format!(
                        "{me} sends the entries after {previous} again, although {to} does not have that entry"
                    )
                })?;
                ensure(*commit <= raft.commit(), || {
                    format!("{me} tells {to} that entry {commit} is committed before it is")
                })?;
                let end = Index(previous.index.0 + entries.len() as u64);
                let is_whole = entries.last().is_none_or(|last| last.id.index == end);
                ensure(is_whole, || format!("{me} sends entries with a gap after {previous}"))
            }
            Body::InstallSnapshot { snapshot, offset, .. } => {
                let follower = self.followers.entry(to).or_default();
                follower.sent = before.now;
                follower.probed = before.now;
                follower.offered = Offered::Snapshot(snapshot.last.index, before.now);
                // The reply may be a late one. But the follower may also have restarted.
                ensure(!matches!(before.cause, Cause::Tick) || *offset <= follower.received, || {
                    format!(
                        "{me} sends its snapshot again from byte {offset}, but {to} has only {} bytes",
                        follower.received
                    )
                })
            }
            Body::TimeoutNow => {
                self.has_transferred = true;
                let (stored, last) = (self.stored(to), raft.last().index);
                ensure(stored >= last, || {
                    format!(
                        "{me} transfers its leadership to {to}, which has only {stored} of {last} entries"
                    )
                })
            }
            _ => Ok(()),
        }
    }

    /// When a node last replied in this term.
    pub(super) fn replied(&self, node: NodeId) -> Time {
        self.followers.get(&node).map_or(Time(0), |follower| follower.replied)
    }

    /// When a node last replied, or the members changed.
    pub(super) fn silent_since(&self, node: NodeId) -> Time {
        self.replied(node).max(self.changed_at)
    }

    /// Whether a majority has answered a message that was sent at `since` or later.
    pub(super) fn is_confirmed(&self, since: Time, raft: &Raft) -> bool {
        is_quorum(raft.configuration(), |node| node == raft.id() || self.round(node) >= since.0)
    }

    fn round(&self, node: NodeId) -> u64 {
        self.followers.get(&node).map_or(0, |follower| follower.round)
    }

    pub(super) fn stored(&self, node: NodeId) -> Index {
        self.followers.get(&node).map_or(Index(0), |follower| follower.stored)
    }

    /// A leader answers a read after it has committed an entry of its term, and if it still leads (dissertation, 6.4).
    pub(super) fn check_read(
        &self,
        arrived: Time,
        before: &Before,
        raft: &Raft,
        settings: &Settings,
    ) -> Check {
        let (me, term, now) = (raft.id(), raft.status().term, before.now);
        ensure(has_committed(raft), || {
            format!("{me} answers a read before it has committed an entry of term {term}")
        })?;
        let has_confirmed = before.is_quorum(raft, |node| node == me || self.round(node) >= arrived.0);
        let lease = settings.lease.filter(|_| !self.has_transferred);
        let has_lease = lease.is_some_and(|lease| now < self.confirmed + lease);
        ensure(has_lease || has_confirmed, || {
            format!("{me} answers a read before a majority has confirmed that it still leads")
        })
    }

    /// Notes how long the lease of a leader lasts. A reply can extend it, and then change the members. That is safe: the new members
    /// decide alone only after a majority of them has heard from this leader again.
    pub(super) fn note_lease(&mut self, me: NodeId, now: Time, before_and_after: [&Configuration; 2]) {
        let round = |node| if node == me { now } else { Time(self.round(node)) };
        let confirmed = before_and_after.into_iter().filter_map(|members| reached_by(members, round));
        self.confirmed = confirmed.fold(self.confirmed, Time::max);
    }

    /// A leader steps down in its own term only if it was removed, or if no majority answers (dissertation, 4.2.2 and 6.2).
    pub(super) fn check_step_down(&self, before: &Before, raft: &Raft, settings: &Settings) -> Check {
        let (me, configuration) = (raft.id(), raft.configuration());
        let has_answered = |node| {
            let asked = Time(self.round(node));
            node == me || asked > self.changed_at && before.now < asked + settings.election_timeout.0
        };
        ensure(!configuration.voters.contains(&me) || !is_quorum(configuration, has_answered), || {
            format!("{me} steps down in term {}, although a majority answers", before.status.term)
        })
    }

    /// Checks a step of a leader.
    pub(super) fn after_step(&mut self, before: &Before, raft: &Raft, settings: &Settings) -> Check {
        let (me, now, commit) = (raft.id(), before.now, raft.commit());
        let is_own =
            |index| raft.term_and_chain_at(index).is_some_and(|(term, _)| term == raft.status().term);
        let stored = |node| if node == me { raft.durable() } else { self.stored(node) };
        if commit > before.commit && before.led(raft.status().term) {
            ensure(is_own(commit), || {
                format!("{me} commits entry {commit} of an earlier term, without one of its own term")
            })?;
            ensure(before.is_quorum(raft, |node| stored(node) >= commit), || {
                format!("{me} commits entry {commit}, which no majority has stored")
            })?;
        }
        for (&node, progress) in raft.followers().into_iter().flatten() {
            let (matched, stored) = (progress.matched, self.stored(node));
            ensure(matched <= stored, || {
                format!(
                    "{me} believes that {node} has entry {matched}, but {node} has acknowledged only {stored}"
                )
            })?;
        }
        let possible = reached_by(raft.configuration(), stored).filter(|&index| is_own(index));
        // The members may have changed just now.
        let is_stable = *raft.configuration() == before.configuration;
        ensure(possible.is_none_or(|index| index <= commit) || !is_stable, || {
            let possible = possible.unwrap_or_default();
            format!("{me} has committed only entry {commit}, although a majority has stored entry {possible}")
        })?;
        let (acknowledged, last) = (self.acknowledged.take(), raft.last().index);
        for (node, follower) in &mut self.followers {
            let is_neglected = follower.is_neglected(last);
            follower.neglected = follower.neglected.or(Some(now)).filter(|_| is_neglected);
            let is_late = match before.cause {
                Cause::Tick => follower.neglected.is_some_and(|since| now > since + settings.heartbeat),
                Cause::Proposals => is_neglected && follower.stored == before.last.index,
                _ => is_neglected && acknowledged == Some(*node),
            };
            if let (Cause::Tick, Offered::Snapshot(end, sent)) = (&before.cause, follower.offered) {
                ensure(follower.stored >= end || now <= sent + 2 * settings.election_timeout.1, || {
                    format!("{me} has stopped sending its snapshot to {node}, which still needs it")
                })?;
            }
            let is_probed = now <= follower.probed.max(self.changed_at) + 2 * settings.heartbeat;
            ensure(is_probed || follower.stored >= last || !matches!(before.cause, Cause::Tick), || {
                format!(
                    "{me} neither sends {node} its missing entries again, nor asks whether they have arrived"
                )
            })?;
            ensure(!is_late, || {
                let stored = follower.stored;
                format!("{me} sends no entries to {node}, which has only {stored} of {last}")
            })?;
        }
        let oldest = self.followers.iter().map(|(node, one)| (one.sent.max(self.changed_at), node)).min();
        ensure(oldest.is_none_or(|(sent, _)| raft.deadline() <= sent + settings.heartbeat), || {
            let node = oldest.map_or(me, |(_, node)| *node);
            format!("{me} leads, but does not plan to send {node} a heartbeat in time")
        })?;
        if !matches!(before.cause, Cause::Tick) {
            return Ok(());
        }
        let replied = |node| if node == me { now } else { self.silent_since(node) };
        let contact = reached_by(raft.configuration(), replied).unwrap_or(now);
        ensure(now <= contact + 2 * settings.election_timeout.1, || {
            format!("{me} leads although no majority has answered for {:?}", now - contact)
        })?;
        let members = raft.configuration().members();
        let sent = |node: &NodeId| self.followers.get(node).map_or(self.changed_at, |one| one.sent);
        let silent = members.iter().find(|node| **node != me && sent(node) < now);
        match silent {
            None => self.beat = now,
            Some(node) => ensure(now <= self.beat + settings.heartbeat, || {
                format!("{me} leads, but sends no heartbeat to {node} when it is time")
            })?,
        }
        Ok(())
    }
}

/// Checks a step of a node that does not lead.
pub(super) fn check_follower(before: &Before, raft: &Raft, is_installing: bool, outputs: &[Output]) -> Check {
    let (me, commit) = (raft.id(), raft.commit());
    let has_restored = outputs.iter().any(|output| matches!(output, Output::Restore(_)));
    let has_new_entries = matches!(&before.cause, Cause::Message(message)
        if matches!(&message.kind, Kind::Entries(entries) if entries.last.is_some() && !entries.was_stored));
    ensure(has_restored || has_new_entries || has_entry(raft, before.last), || {
        format!("{me} removes entry {} from its log without a conflict", before.last.index)
    })?;
    // A leader that has removed itself steps down when it commits that.
    let may_commit = before.led(raft.status().term) || has_restored;
    let Cause::Message(message) = &before.cause else {
        return ensure(commit == before.commit || may_commit, || {
            format!("{me} commits entry {commit}, but no leader has told it to")
        });
    };
    let limit = match &message.kind {
        Kind::Entries(entries) if entries.is_known => entries.commit,
        Kind::Snapshot { last, is_known: true, .. } => *last,
        _ => before.commit,
    };
    ensure(commit == before.commit || may_commit || commit <= limit, || {
        format!("{me} commits entry {commit}, but its log is known to match its leader's only up to {limit}")
    })?;
    let Kind::Entries(entries) = &message.kind else { return Ok(()) };
    if message.term != raft.status().term {
        return Ok(());
    }
    ensure(is_installing || commit >= limit.min(raft.durable()), || {
        format!("{me} has committed only entry {commit}, although its leader has told it to commit {limit}")
    })?;
    let Some((last, chain)) = entries.last else { return Ok(()) };
    let is_stored = raft.term_and_chain_at(last.index) == Some((last.term, chain));
    ensure(entries.is_known || entries.was_stored || !is_stored, || {
        format!("{me} stores entries up to {last}, but does not have the entry before them")
    })?;
    ensure(!entries.is_known || is_stored || is_installing || last.index <= raft.base().index, || {
        format!("{me} does not store the entries of its leader up to {last}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_members_before_a_change_can_extend_a_lease() {
        let members = |count| Configuration::of((1..=count).map(|id| (NodeId(id), String::new())).collect());
        for (before, after, expected) in [(4, 4, 0), (3, 4, 70), (4, 3, 70), (1, 2, 90)] {
            let mut followers = Followers::default();
            followers.followers.insert(NodeId(2), Follower { round: 70, ..Follower::default() });
            followers.note_lease(NodeId(1), Time(90), [&members(before), &members(after)]);
            assert_eq!(followers.confirmed, Time(expected), "from {before} to {after} members");
        }
    }
}
