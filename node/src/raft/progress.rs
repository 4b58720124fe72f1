//! A leader's view of one follower, with the states that etcd/raft uses.
//!
//! - *Probe*: the last matching entry is unknown. The leader sends one message at a time.
//! - *Replicate*: the logs match. The leader sends entries without waiting for replies, up to the limits.
//! - *Snapshot*: the follower needs entries that were compacted. The leader sends a snapshot.

use std::collections::VecDeque;

use super::Limits;
use super::types::{EntryId, Index, Snapshot, Time};

/// A leader's view of a follower (paper, Figure 2, "Volatile state on leaders").
#[derive(Debug, Clone)]
pub struct Progress {
    /// The follower's log matches the leader's up to here.
    pub matched: Index,
    /// The next entry to send.
    pub next: Index,
    /// The latest round that the follower has returned.
    pub(super) round: u64,
    /// When it last replied.
    pub last_reply: Time,
    state: State,
}

#[derive(Debug, Clone)]
enum State {
    /// The last matching entry is unknown.
    Probe { waiting: bool },
    /// The logs match. `next` runs ahead of the replies.
    Replicate(InFlight),
    /// The follower needs compacted entries. `reported` is the number of bytes in its latest reply.
    Snapshot { snapshot: Snapshot, offset: u64, reported: u64, waiting: bool },
}

/// Messages that were sent and not acknowledged: the last index and the bytes of each.
#[derive(Debug, Clone, Default)]
struct InFlight {
    messages: VecDeque<(Index, usize)>,
    bytes: usize,
}

/// What may be sent to a follower now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Sendable {
    /// Entries from `next` on.
    Entries,
    /// A chunk of a snapshot, from this offset on.
    Chunk(Snapshot, u64),
    /// Nothing until it replies.
    Nothing,
}

impl Progress {
    pub(super) fn new(last: Index, now: Time) -> Progress {
        let state = State::Probe { waiting: false };
        Progress { matched: Index(0), next: last.next(), round: 0, last_reply: now, state }
    }

    pub(crate) fn sendable(&self, limits: &Limits) -> Sendable {
        match &self.state {
            State::Probe { waiting: false } => Sendable::Entries,
            State::Replicate(window) if window.has_room(limits) => Sendable::Entries,
            State::Snapshot { snapshot, offset, waiting: false, .. } => {
                Sendable::Chunk(snapshot.clone(), *offset)
            }
            State::Probe { .. } | State::Replicate(_) | State::Snapshot { .. } => Sendable::Nothing,
        }
    }

    /// `probe`, `replicate` or `snapshot`, as in etcd.
    pub fn state_name(&self) -> &'static str {
        match self.state {
            State::Probe { .. } => "probe",
            State::Replicate(_) => "replicate",
            State::Snapshot { .. } => "snapshot",
        }
    }

    /// Messages, and bytes of entries, that were sent and not acknowledged.
    pub fn in_flight(&self) -> (usize, usize) {
        match &self.state {
            State::Replicate(window) => (window.messages.len(), window.bytes),
            State::Probe { waiting } | State::Snapshot { waiting, .. } => (usize::from(*waiting), 0),
        }
    }

    /// The snapshot that is being sent.
    pub(super) fn snapshot(&self) -> Option<&Snapshot> {
        match &self.state {
            State::Snapshot { snapshot, .. } => Some(snapshot),
            State::Probe { .. } | State::Replicate(_) => None,
        }
    }

    /// A message with entries up to `last` was sent.
    pub(super) fn sent(&mut self, last: Index, bytes: usize) {
        match &mut self.state {
            State::Probe { waiting } => *waiting = true,
            State::Replicate(window) => {
                window.messages.push_back((last, bytes));
                window.bytes += bytes;
                self.next = last.next();
            }
            State::Snapshot { .. } => unreachable!("a follower that needs a snapshot gets no entries"),
        }
    }

    /// A snapshot chunk was sent.
    pub(super) fn sent_chunk(&mut self) {
        if let State::Snapshot { waiting, .. } = &mut self.state {
            *waiting = true;
        }
    }

    /// A heartbeat is due. The last probe, chunk or reply may have been lost, so another one may be sent.
    pub(super) fn allow_retry(&mut self) {
        match &mut self.state {
            State::Probe { waiting } => *waiting = false,
            // A late reply from before a restart of the follower may have moved the offset too far.
            State::Snapshot { offset, reported, waiting, .. } => (*offset, *waiting) = (*reported, false),
            State::Replicate(_) => {}
        }
    }

    /// Sends a snapshot from its start.
    pub(super) fn become_snapshot(&mut self, snapshot: Snapshot) {
        self.state = State::Snapshot { snapshot, offset: 0, reported: 0, waiting: false };
    }

    /// The follower's log matches up to `index`. `matched` never decreases, because replies may arrive late. `base` is
    /// the entry before the first one in the leader's log: a follower that has it does not need a snapshot.
    pub(super) fn accepted(&mut self, index: Index, base: Index) {
        self.matched = self.matched.max(index);
        self.next = self.next.max(self.matched.next());
        match &mut self.state {
            State::Probe { .. } => self.become_replicate(),
            State::Replicate(window) => window.answered(index),
            // The snapshot is installed. If the log was compacted further meanwhile, another snapshot follows.
            State::Snapshot { snapshot, .. } if self.matched >= snapshot.last.index.min(base) => {
                self.become_replicate();
            }
            State::Snapshot { .. } => {}
        }
    }

    fn become_replicate(&mut self) {
        self.next = self.matched.next();
        self.state = State::Replicate(InFlight::default());
    }

    /// The follower does not have the entry `previous`. If this is news, the leader probes after `hint`. Returns
    /// whether it was news.
    pub(super) fn maybe_rejected(&mut self, previous: Index, hint: Index) -> bool {
        let stale = match self.state {
            State::Probe { .. } => self.next.previous() != previous,
            State::Replicate(_) => previous <= self.matched,
            State::Snapshot { .. } => true,
        };
        if !stale {
            let before = hint.min(previous.previous()).max(self.matched);
            self.next = before.next();
            self.state = State::Probe { waiting: false };
        }
        !stale
    }

    /// The follower has the first `received` bytes of the snapshot.
    pub(super) fn received(&mut self, id: EntryId, received: u64) {
        let State::Snapshot { snapshot, offset, reported, waiting } = &mut self.state else { return };
        if snapshot.last != id || received > snapshot.size {
            return;
        }
        *reported = received;
        // The same reply again must not send the same chunk again. With duplicated messages, their number would grow without
        // end. A follower that has restarted has nothing.
        if received > *offset || received == 0 {
            // The follower is installing the snapshot. Ask again with the next heartbeat, not earlier.
            *waiting = received == snapshot.size;
            *offset = received;
        }
    }
}

impl InFlight {
    fn has_room(&self, limits: &Limits) -> bool {
        let is_full = self.messages.len() >= limits.in_flight_messages_max
            || self.bytes >= limits.in_flight_bytes_max && !self.messages.is_empty();
        !is_full
    }

    fn answered(&mut self, index: Index) {
        while let Some(&(last, bytes)) = self.messages.front()
            && last <= index
        {
            self.messages.pop_front();
            self.bytes -= bytes;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: Limits = Limits { in_flight_messages_max: 4, in_flight_bytes_max: 100, ..Limits::DEFAULT };

    fn has_room(progress: &Progress) -> bool {
        progress.sendable(&LIMITS) == Sendable::Entries
    }

    #[test]
    fn messages_and_bytes_in_flight_are_limited() {
        let mut progress = Progress::new(Index(0), Time(0));
        progress.accepted(Index(0), Index(0));
        for message in 1..=4 {
            assert!(has_room(&progress));
            progress.sent(Index(message), 1);
        }
        assert!(!has_room(&progress));
        progress.accepted(Index(3), Index(0));
        assert!(has_room(&progress));
        assert_eq!((progress.matched, progress.next), (Index(3), Index(5)));
        progress.sent(Index(5), 200);
        assert!(!has_room(&progress), "a long message may exceed the limit alone");
        progress.accepted(Index(5), Index(0));
        assert_eq!((has_room(&progress), progress.in_flight()), (true, (0, 0)));
    }

    #[test]
    fn a_rejection_returns_to_probing() {
        let mut progress = Progress::new(Index(9), Time(0));
        progress.accepted(Index(4), Index(0));
        progress.sent(Index(9), 1);
        assert!(progress.maybe_rejected(Index(9), Index(2)));
        assert_eq!(progress.next, Index(5), "never below the matching entries");
        assert!(has_room(&progress) && progress.state_name() == "probe");
    }

    #[test]
    fn late_replies_are_ignored() {
        let mut progress = Progress::new(Index(9), Time(0));
        progress.accepted(Index(7), Index(0));
        assert!(!progress.maybe_rejected(Index(6), Index(0)), "the rejection is older than the match");
        progress.accepted(Index(5), Index(0));
        assert_eq!(progress.matched, Index(7));
    }

    #[test]
    fn snapshot_chunks_continue_where_the_follower_is() {
        let id = EntryId { index: Index(50), ..EntryId::default() };
        let snapshot = Snapshot { last: id, chain: 0, configuration: Default::default(), size: 30 };
        let mut progress = Progress::new(Index(90), Time(0));
        progress.become_snapshot(snapshot.clone());
        assert_eq!(progress.sendable(&LIMITS), Sendable::Chunk(snapshot.clone(), 0));
        progress.sent_chunk();
        assert_eq!(progress.sendable(&LIMITS), Sendable::Nothing);
        assert!(!progress.maybe_rejected(Index(90), Index(0)), "a rejected heartbeat is not news");
        progress.received(EntryId::default(), 20);
        assert_eq!(progress.sendable(&LIMITS), Sendable::Nothing, "a reply about another snapshot");
        progress.received(id, 10);
        assert_eq!(progress.sendable(&LIMITS), Sendable::Chunk(snapshot.clone(), 10));
        progress.sent_chunk();
        progress.received(id, 10);
        assert_eq!(progress.sendable(&LIMITS), Sendable::Nothing, "the same reply again");
        progress.received(id, 20);
        progress.sent_chunk();
        progress.received(id, 10);
        progress.allow_retry();
        assert_eq!(
            progress.sendable(&LIMITS),
            Sendable::Chunk(snapshot.clone(), 10),
            "it had 20 before a restart"
        );
        progress.received(id, 30);
        assert_eq!(progress.sendable(&LIMITS), Sendable::Nothing);
        progress.allow_retry();
        assert_eq!(progress.sendable(&LIMITS), Sendable::Chunk(snapshot, 30), "the reply may have been lost");
        progress.accepted(Index(40), Index(45));
        assert_eq!((progress.next, progress.state_name()), (Index(91), "snapshot"));
        progress.accepted(Index(50), Index(45));
        assert_eq!((progress.next, progress.state_name()), (Index(51), "replicate"));
    }
}
