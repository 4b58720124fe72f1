//! The leader's side of replication: entries, commits, heartbeats and reads (paper, 5.3 and 5.4.2; dissertation, 6.2 and 6.4).

use std::collections::BTreeMap;

use super::members::{is_quorum, reached_by};
use super::step::{Cause, Step};
use crate::raft::{AppendResult, Body, Configuration, Index, Message, NodeId, Raft, Time};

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
    /// What the leader believed of that after its last step.
    matched: Index,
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
    /// The leader knows what this follower has, and sends it the rest. `has_acknowledged`: the step handled its reply.
    fn check_progress(&mut self, node: NodeId, step: &Step<'_>, has_acknowledged: bool, changed_at: Time) {
        let (stored, last, now) = (self.stored, step.raft.last().index, step.now);
        if let Some(matched) = step.raft.followers().and_then(|all| Some(all.get(&node)?.matched)) {
            step.check("match-is-acknowledged", matched <= stored, || {
                format!("believes that {node} has entry {matched}, but {node} has acknowledged only {stored}")
            });
            let earlier = std::mem::replace(&mut self.matched, matched);
            step.check("match-never-decreases", matched >= earlier, || {
                format!("sets the matched index of {node} to {matched}, after {earlier}")
            });
        }
        let is_neglected = self.is_neglected(last);
        self.neglected = self.neglected.or(Some(now)).filter(|_| is_neglected);
        let is_late = match step.before.cause {
            Cause::Tick => self.neglected.is_some_and(|since| now > since + step.settings.heartbeat),
            Cause::Proposals => is_neglected && stored == step.before.last.index,
            _ => is_neglected && has_acknowledged,
        };
        step.check("send-entries", !is_late, || {
            format!("sends no entries to {node}, which has only {stored} of {last}")
        });
        if !step.is_tick() {
            return;
        }
        if let Offered::Snapshot(end, sent) = self.offered {
            step.check("send-snapshot", stored >= end || now <= sent + 2 * step.settings.longest, || {
                format!("has stopped sending its snapshot to {node}, which still needs it")
            });
        }
        step.check(
            "probe",
            stored >= last || now <= self.probed.max(changed_at) + 2 * step.settings.heartbeat,
            || format!("neither sends {node} its missing entries again, nor asks whether they have arrived"),
        );
    }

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
    /// Begins a new leadership, and extends the lease.
    pub(super) fn before_outputs(&mut self, step: &Step<'_>) {
        if step.leads() && !step.led() {
            *self = Followers { changed_at: step.now, beat: step.now, ..Followers::default() };
        }
        if step.leads() && step.settings.lease.is_some() {
            self.note_lease(
                step.raft.id(),
                step.now,
                [&step.before.configuration, step.raft.configuration()],
            );
        }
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
        if message.term != raft.status().term || !is_follower || raft.is_before_removal(message.from, round) {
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
            // The reply may be about a message from before the latest membership change.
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

    pub(super) fn before_send(&mut self, message: &Message, step: &Step<'_>) {
        let (to, raft, now) = (message.to, step.raft, step.now);
        match &message.body {
            Body::AppendEntries { previous, entries, commit, .. } => {
                let follower = self.followers.entry(to).or_default();
                follower.sent = now;
                if !entries.is_empty()
                    || previous.index > follower.stored
                    || follower.stored >= raft.last().index
                {
                    follower.probed = now;
                }
                follower.lacks_previous &=
                    previous.index == follower.previous && previous.index > follower.stored;
                // A heartbeat names the base if the entry that the leader asks about was compacted.
                let is_substitute = entries.is_empty() && *previous == raft.base();
                follower.previous =
                    if is_substitute { follower.previous.min(previous.index) } else { previous.index };
                step.check("sent-commit", *commit <= raft.commit(), || {
                    format!("tells {to} that entry {commit} is committed before it is")
                });
                let Some(last) = entries.last() else { return };
                follower.offered = Offered::Entries(last.id.index);
                step.check("back-off", !follower.lacks_previous, || {
                    format!(
                        "sends the entries after {previous} again, although {to} does not have that entry"
                    )
                });
                step.check("no-gap", last.id.index.0 == previous.index.0 + entries.len() as u64, || {
                    format!("sends entries with a gap after {previous}")
                });
            }
            Body::InstallSnapshot { snapshot, offset, .. } => {
                let follower = self.followers.entry(to).or_default();
                (follower.sent, follower.probed) = (now, now);
                follower.offered = Offered::Snapshot(snapshot.last.index, now);
                // The reply may be a late one. But the follower may also have restarted.
                let received = follower.received;
                step.check("chunk-offset", !step.is_tick() || *offset <= received, || {
                    format!("sends its snapshot again from byte {offset}, but {to} has only {received} bytes")
                });
            }
            Body::TimeoutNow => {
                self.has_transferred = true;
                let (stored, last) = (self.stored(to), raft.last().index);
                step.check("transfer-log", stored >= last, || {
                    format!("transfers its leadership to {to}, which has only {stored} of {last} entries")
                });
            }
            _ => {}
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
    pub(super) fn check_read(&self, arrived: Time, step: &Step<'_>) {
        step.check("read-own-term", step.has_committed(), || {
            format!("answers a read before it has committed an entry of term {}", step.status.term)
        });
        let lease = step.settings.lease.filter(|_| !self.has_transferred);
        let is_leader = lease.is_some_and(|lease| step.now < self.confirmed + lease)
            || step.is_quorum(|node| node == step.raft.id() || self.round(node) >= arrived.0);
        step.check(
            "read-quorum",
            is_leader,
            || "answers a read before a majority has confirmed that it still leads",
        );
    }

    /// Notes how long the lease of a leader lasts. A reply can extend it, and then change the members. That is safe: the new members
    /// decide alone only after a majority of them has heard from this leader again.
    fn note_lease(&mut self, me: NodeId, now: Time, before_and_after: [&Configuration; 2]) {
        let round = |node| if node == me { now } else { Time(self.round(node)) };
        let confirmed = before_and_after.into_iter().filter_map(|members| reached_by(members, round));
        self.confirmed = confirmed.fold(self.confirmed, Time::max);
    }

    /// A leader steps down in its own term only if it was removed, or if no majority answers (dissertation, 4.2.2 and 6.2).
    pub(super) fn check_step_down(&self, step: &Step<'_>) {
        let (me, members) = (step.raft.id(), step.raft.configuration());
        let has_answered = |node| {
            let asked = Time(self.round(node));
            node == me || asked > self.changed_at && step.now < asked + step.settings.shortest
        };
        step.check(
            "keep-leading",
            !step.led() || !members.voters.contains(&me) || !is_quorum(members, has_answered),
            || format!("steps down in term {}, although a majority answers", step.status.term),
        );
    }

    /// Checks a step after which the node leads.
    pub(super) fn after_step(&mut self, step: &Step<'_>) {
        self.check_commit(step);
        let (acknowledged, deadline) = (self.acknowledged.take(), step.raft.deadline());
        for (&node, follower) in &mut self.followers {
            follower.check_progress(node, step, acknowledged == Some(node), self.changed_at);
            step.check(
                "heartbeat-timer",
                deadline <= follower.sent.max(self.changed_at) + step.settings.heartbeat,
                || format!("leads, but does not plan to send {node} a heartbeat in time"),
            );
        }
        if step.is_tick() {
            self.check_contact(step);
        }
    }

    fn check_commit(&self, step: &Step<'_>) {
        let (raft, commit) = (step.raft, step.raft.commit());
        let is_own = |index| raft.term_and_chain_at(index).is_some_and(|(term, _)| term == step.status.term);
        let stored = |node| if node == raft.id() { raft.durable() } else { self.stored(node) };
        if commit > step.before.commit && step.led() {
            step.check("commit-own-term", is_own(commit), || {
                format!("commits entry {commit} of an earlier term, without one of its own term")
            });
            step.check("commit-quorum", step.is_quorum(|node| stored(node) >= commit), || {
                format!("commits entry {commit}, which no majority has stored")
            });
        }
        if commit < raft.last().index && !step.has_new_members() {
            let possible = reached_by(raft.configuration(), stored).unwrap_or_default();
            step.check("commit-due", possible <= commit || !is_own(possible), || {
                format!("has committed only entry {commit}, although a majority has stored entry {possible}")
            });
        }
    }

    /// A leader needs the replies of a majority, and sends a heartbeat to all members.
    fn check_contact(&mut self, step: &Step<'_>) {
        let (me, members, now) = (step.raft.id(), step.raft.configuration(), step.now);
        let replied = |node| if node == me { now } else { self.silent_since(node) };
        let contact = reached_by(members, replied).unwrap_or(now);
        step.check("check-quorum", now <= contact + 2 * step.settings.longest, || {
            format!("leads although no majority has answered for {:?}", now - contact)
        });
        let sent = |node: &NodeId| self.followers.get(node).map_or(self.changed_at, |one| one.sent);
        match members.addresses.keys().find(|node| **node != me && sent(node) < now) {
            None => self.beat = now,
            Some(node) => step.check("heartbeat", now <= self.beat + step.settings.heartbeat, || {
                format!("leads, but sends no heartbeat to {node} when it is time")
            }),
        }
    }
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
