//! Delivers some messages late or twice.
//!
//! Raft must tolerate messages that come twice, late or out of order. TCP hides all of that, whatever a fault does to its packets.

use std::mem::discriminant;
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::raft::{AppendResult, Body, Message, Status, Time};
use crate::replica::{Clock, Replica};

/// Most copies that wait.
const COPIES_MAX: usize = 256;
/// Time between two copies of frequent messages.
const INTERVAL: Duration = Duration::from_millis(20);
/// No frequent message is held back so soon after another message. Several in a row would look like a partition.
const HOLD_INTERVAL: Duration = Duration::from_millis(300);
/// A copy waits up to 2 to the power of this, in milliseconds.
const DELAY_EXPONENT_MAX: u32 = 13;

/// Copies of the messages that a node has received.
pub(crate) struct LateMessages {
    random: ChaCha8Rng,
    /// Each copy, and the time from which it is due.
    copies: Vec<(Time, Message)>,
    /// When the next frequent message is copied.
    next: Time,
    /// When the next frequent message may be held back.
    next_hold: Time,
    status: Option<Status>,
}

impl LateMessages {
    pub(crate) fn new(seed: u64) -> LateMessages {
        LateMessages {
            random: ChaCha8Rng::seed_from_u64(seed),
            copies: Vec::new(),
            next: Time(0),
            next_hold: Time(0),
            status: None,
        }
    }

    /// Passes a message that has arrived to the replica, now or later. Copies of earlier ones may follow it.
    pub(crate) fn deliver(&mut self, message: Message, replica: &mut Replica, clock: Clock) {
        if self.holds(&message, clock.now) {
            return;
        }
        replica.receive(message.clone(), clock);
        for copy in self.after(&message, replica.raft().status(), clock.now) {
            replica.receive(copy, clock);
        }
    }

    /// The copies that arrive right after `message`. `status` is that of the node after it has handled the message.
    fn after(&mut self, message: &Message, status: Status, now: Time) -> Vec<Message> {
        // An old message does most harm in a new role or term.
        let has_changed = self.status.replace(status) != Some(status);
        let arrives = |(due, copy): &mut (Time, Message)| match copy.term < status.term {
            true => *due <= now || has_changed && self.random.random_bool(0.25),
            false => *due <= now && may_follow(copy, message),
        };
        self.copies.extract_if(.., arrives).map(|(_, copy)| copy).collect()
    }

    /// Drops all copies. A new member may have the name of an old one, and must not answer for its messages.
    pub(crate) fn clear(&mut self) {
        self.copies.clear();
    }

    /// Keeps a copy of some messages. Returns whether the message itself is dropped, so that only the copy arrives.
    fn holds(&mut self, message: &Message, now: Time) -> bool {
        let is_frequent = matches!(
            message.body,
            Body::AppendEntries { .. }
                | Body::AppendEntriesReply { result: AppendResult::Accepted { .. }, .. }
                | Body::InstallSnapshot { offset: 1.., .. }
                | Body::InstallSnapshotReply { installed: false, .. }
                | Body::ReadIndex { .. }
                | Body::ReadIndexReply { .. }
        );
        if is_frequent && (now < self.next || self.random.random_bool(0.5)) {
            return false;
        }
        self.next = now + INTERVAL;
        if self.copies.len() == COPIES_MAX {
            self.copies.swap_remove(self.random.random_range(0..COPIES_MAX));
        }
        let longest_ms = 1 << self.random.random_range(0..=DELAY_EXPONENT_MAX);
        let delay = Duration::from_millis(self.random.random_range(0..longest_ms));
        self.copies.push((now + delay, message.clone()));
        let share = match message.body {
            _ if is_frequent && now < self.next_hold => 0.0,
            // A run has only a few of these.
            Body::TimeoutNow => 0.4,
            _ => 0.05,
        };
        let is_held = self.random.random_bool(share);
        if is_held {
            self.next_hold = now + HOLD_INTERVAL;
        }
        is_held
    }
}

/// A copy of the current term is a sign of life. It may only follow a real one, or a dead leader would delay the election.
fn may_follow(copy: &Message, real: &Message) -> bool {
    let is_replication = matches!(real.body, Body::AppendEntries { .. } | Body::AppendEntriesReply { .. });
    (copy.from, copy.term) == (real.from, real.term)
        && (is_replication || discriminant(&copy.body) == discriminant(&real.body))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::{EntryId, Index, NodeId, Role, Term};

    #[test]
    fn heartbeats_of_a_dead_leader_come_again_only_in_a_later_term() {
        const SEED: u64 = 1;
        let mut late = LateMessages::new(SEED);
        let mut count = |body: &Body, term, at_ms: u64| {
            let message = Message { from: NodeId(1), to: NodeId(2), term: Term(1), body: body.clone() };
            let status = Status { role: Role::Follower, term: Term(term), leader: None };
            late.holds(&message, Time(at_ms * 1_000_000));
            let copies = late.after(&message, status, Time(at_ms * 1_000_000));
            copies.iter().filter(|copy| matches!(copy.body, Body::AppendEntries { .. })).count()
        };
        let previous = EntryId::default();
        let heartbeat = Body::AppendEntries { previous, entries: Vec::new(), commit: Index(0), round: 1 };
        let repeated: usize = (0..2000).map(|at_ms| count(&heartbeat, 1, at_ms)).sum();
        assert!((20..=100).contains(&repeated), "seed {SEED}: {repeated}");
        let pre_vote = Body::PreVote { next: Term(2), last: previous };
        assert_eq!(count(&pre_vote, 1, 20_000), 0, "seed {SEED}");
        assert!(count(&pre_vote, 2, 20_000) > 0, "seed {SEED}");
    }
}
