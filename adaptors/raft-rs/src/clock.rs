//! The ticks of a node. Most of them do nothing, so they are made up for at the next input and cost no step.

use raft::{RawNode, StateRole};
use rafture_adaptor::Micros;

use crate::store::Store;

pub const TICK: Micros = 10_000;
pub const HEARTBEAT_TICKS: usize = 3;
/// The shortest election timeout. The longest is twice as long.
pub const ELECTION_TICKS: usize = 12;

pub struct Clock {
    last_tick: Micros,
    /// The election timeout in ticks. The library would take it from a random source that does not repeat.
    timeout: usize,
    timeout_min: usize,
    /// The term and the role for which the timeout was drawn.
    drawn_for: Option<(u64, StateRole)>,
}

impl Clock {
    pub fn new(now: Micros, timeout_min: usize) -> Clock {
        Clock { last_tick: now, timeout: timeout_min, timeout_min, drawn_for: None }
    }

    /// Gives the idle ticks up to `now` to the library. With `fires`, it also gives the one that acts, if that is due.
    ///
    /// Later ticks are lost, as those of a ticker are when its process stands still.
    pub fn catch_up(&mut self, raw: &mut RawNode<Store>, now: Micros, fires: bool) {
        let passed = ((now - self.last_tick) / TICK) as usize;
        if passed == 0 {
            return;
        }
        raw.raft.set_randomized_election_timeout(self.timeout);
        let (ticks, spent) = match self.due(raw) {
            None => (passed.min(2 * ELECTION_TICKS), passed),
            Some(due) if passed < due => (passed, passed),
            Some(due) if !fires => (due - 1, due - 1),
            Some(due) => {
                self.drawn_for = None;
                (due, passed)
            }
        };
        self.last_tick += spent as Micros * TICK;
        for _ in 0..ticks {
            raw.tick();
        }
    }

    /// The time of the next tick that acts.
    pub fn deadline(&mut self, raw: &RawNode<Store>, random: u32) -> Option<Micros> {
        let state = Some((raw.raft.term, raw.raft.state));
        if self.drawn_for != state {
            let spread = 2 * ELECTION_TICKS - self.timeout_min;
            (self.drawn_for, self.timeout) = (state, self.timeout_min + random as usize % spread);
        }
        Some(self.last_tick + self.due(raw)? as Micros * TICK)
    }

    /// The number of ticks up to the next one that acts.
    fn due(&self, raw: &RawNode<Store>) -> Option<usize> {
        let raft = &raw.raft;
        let left = match raft.state {
            StateRole::Leader => (HEARTBEAT_TICKS.saturating_sub(raft.heartbeat_elapsed()))
                .min(raft.election_timeout().saturating_sub(raft.election_elapsed)),
            _ if raft.promotable() => self.timeout.saturating_sub(raft.election_elapsed),
            _ => return None,
        };
        Some(left.max(1))
    }
}
