//! How long nodes take from the start of their process until they answer.
//!
//! The cluster records each start. The program that drives the run asks the nodes, and reports which of them are ready. It does so
//! while the injector has the cluster, so this state is shared.

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant, SystemTime};

/// A start that takes longer than this is slow: the usual faults would leave the node no time to serve.
pub const SLOW_START: Duration = Duration::from_secs(3);
/// A node that does not answer after this time is not starting any more, but stuck. [`Starts::allow`] can give it longer.
const START_MAX: Duration = Duration::from_secs(30);

/// The starts of the nodes of one cluster. All clones share one state.
#[derive(Debug, Clone)]
pub struct Starts(Arc<Mutex<State>>);

#[derive(Debug)]
struct State {
    /// For each node that runs and has not answered yet.
    pending: Vec<Option<Pending>>,
    /// For each node, how often it was started, and the number of its disk while it runs at its own address.
    lives: Vec<(u64, Option<u64>)>,
    /// For each node, when its latest process has first answered. Files have their times from the same clock.
    ready: Vec<Option<SystemTime>>,
    /// The longest of all starts that came to an end.
    longest: Duration,
    longest_restart: Option<Restart>,
    /// Until then, nodes that were slow to start get time to serve.
    calm_until: Option<Instant>,
    /// A start that takes longer is stuck.
    limit: Duration,
}

#[derive(Debug, Clone, Copy)]
struct Pending {
    since: Instant,
    is_restart: bool,
}

/// A start of a node after its first one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Restart {
    /// The number of the node.
    pub node: usize,
    /// The time until it answered.
    pub took: Duration,
}

impl Starts {
    pub(super) fn new(nodes: usize) -> Starts {
        let (pending, longest) = (vec![None; nodes], Duration::ZERO);
        let lives = vec![(0, None); nodes];
        Starts(Arc::new(Mutex::new(State {
            pending,
            lives,
            ready: vec![None; nodes],
            longest,
            longest_restart: None,
            calm_until: None,
            limit: START_MAX,
        })))
    }

    /// The number of a node's process, which grows with each start, and that of its disk, which grows when it is wiped. `None` if it was
    /// killed, or runs at another address. An answer is from that process if this is the same before the question and after the answer.
    pub fn life(&self, node: usize) -> Option<(u64, u64)> {
        let (life, disk) = self.state().lives[node];
        Some((life, disk?))
    }

    /// The next process of a node is about to start with this disk, or none will answer at its address.
    pub(super) fn set_life(&self, node: usize, disk: Option<u64>) {
        let life = &mut self.state().lives[node];
        *life = (life.0 + u64::from(disk.is_some()), disk);
    }

    /// The numbers of all processes come after this one.
    pub(super) fn continue_after(&self, life: u64) {
        self.state().lives.fill((life, None));
    }

    /// The system says that a start can take this long.
    pub fn allow(&self, time: Duration) {
        self.state().limit = time.max(START_MAX);
    }

    /// The nodes that have not answered since their start.
    pub fn pending(&self) -> Vec<usize> {
        let state = self.state();
        (0..state.pending.len()).filter(|&node| state.pending[node].is_some()).collect()
    }

    /// Records that a node has answered a question that was asked at this time.
    pub fn set_ready(&self, node: usize, asked: Instant) {
        let mut state = self.state();
        // Otherwise an earlier process has answered.
        let Some(Pending { since, is_restart }) = state.pending[node].take_if(|start| start.since <= asked)
        else {
            return;
        };
        state.ready[node] = Some(SystemTime::now());
        let took = asked - since;
        if took > state.limit {
            return;
        }
        state.longest = state.longest.max(took);
        if is_restart && state.longest_restart.is_none_or(|longest| longest.took < took) {
            state.longest_restart = Some(Restart { node, took });
        }
        if is_restart && took > SLOW_START {
            state.calm_until = state.calm_until.max(Some(asked + took / 2));
        }
    }

    /// The longest restart after which the node answered.
    pub fn longest_restart(&self) -> Option<Restart> {
        self.state().longest_restart
    }

    /// Whether a node of a system that starts slowly is starting, or has had too little time to serve since.
    pub(crate) fn needs_time(&self, now: Instant) -> bool {
        let state = self.state();
        let is_slow = |age: Duration| age < state.limit && age.max(state.longest) > SLOW_START;
        let mut restarts = state.pending.iter().flatten().filter(|start| start.is_restart);
        state.calm_until > Some(now) || restarts.any(|start| is_slow(now - start.since))
    }

    /// Whether a node may still be in its restart. One that listens for clients and does not answer may lack a quorum instead, so it gets
    /// only twice the time of the longest start.
    pub(super) fn is_starting(&self, node: usize, now: Instant, listens: impl FnOnce() -> bool) -> bool {
        let state = self.state();
        let restart = state.pending[node].filter(|start| start.is_restart);
        let age = restart.map(|start| now - start.since).filter(|&age| age < state.limit);
        age.is_some_and(|age| age < 2 * state.longest || !listens())
    }

    pub(super) fn begin(&self, node: usize, since: Instant, is_restart: bool) {
        self.state().pending[node] = Some(Pending { since, is_restart });
    }

    /// When the latest process of a node has first answered.
    pub(super) fn ready_since(&self, node: usize) -> Option<SystemTime> {
        self.state().ready[node]
    }

    /// That process has ended. What changes its files from now on is a fault.
    pub(super) fn end_service(&self, node: usize) {
        self.state().ready[node] = None;
    }

    /// The process has ended, or it was paused, so that its time would say nothing. Returns whether it had not answered yet.
    pub(super) fn cancel(&self, node: usize) -> bool {
        self.state().pending[node].take().is_some()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no thread panics while it holds the lock")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_restart_gets_its_time_and_half_as_much_to_serve() {
        let (starts, zero) = (Starts::new(2), Instant::now());
        let at = |seconds| zero + Duration::from_secs(seconds);
        starts.begin(0, at(0), false);
        starts.set_ready(0, at(1));
        starts.begin(0, at(10), true);
        starts.set_ready(0, at(9));
        assert_eq!(starts.pending(), [0], "the answer came from the process before");
        assert_eq!([11, 14].map(|time| starts.needs_time(at(time))), [false, true]);
        starts.set_ready(0, at(20));
        assert_eq!(starts.longest_restart(), Some(Restart { node: 0, took: Duration::from_secs(10) }));
        assert_eq!([24, 26].map(|time| starts.needs_time(at(time))), [true, false]);
        // Now the system is known to be slow. But a node that is stuck does not stop the faults for ever.
        starts.begin(1, at(30), true);
        assert_eq!([31, 61].map(|time| starts.needs_time(at(time))), [true, false]);
        starts.allow(Duration::from_secs(120));
        starts.set_ready(1, at(70));
        assert_eq!(starts.longest_restart(), Some(Restart { node: 1, took: Duration::from_secs(40) }));
    }
}
