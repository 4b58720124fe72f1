//! Syncs that hang until a fault lets them go. Unlike those of a slow disk, they end with their fault or their node, and probes never hang.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Condvar, Mutex};
use std::time::{Duration, Instant};

use super::catalog::Wait;
use super::locked;

/// The controller may end a fault later than planned. If it does not within this time, the sync goes on by itself.
const OVERTIME_MAX: Duration = Duration::from_secs(10);

/// Which syncs of a node hang.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Hang {
    /// The next one, for this long.
    Next(Duration),
    /// One that is a rare crash point, until the fault ends.
    Rare,
    /// All, until another node leads or the fault ends.
    UntilElection,
}

/// The hanging syncs of one disk. Faults are known by their numbers.
#[derive(Debug, Default)]
pub(crate) struct Hangs {
    /// Whether there are any traps. If not, syncs need no lock.
    is_armed: AtomicBool,
    state: Mutex<State>,
    ended: Condvar,
}

#[derive(Debug, Default)]
struct State {
    traps: BTreeMap<u64, Trap>,
    /// The node is being killed, and can end only when its syncs do.
    is_spared: bool,
}

#[derive(Debug)]
struct Trap {
    hang: Hang,
    begun: Instant,
    lasts: Duration,
    /// Whether it takes another sync.
    is_open: bool,
    /// The first sync that hangs at the moment, and since when.
    hanging: Option<(String, Instant)>,
    /// One line for each hang that has ended.
    facts: Vec<String>,
}

impl Hangs {
    /// Begins a fault with this duration.
    pub(crate) fn arm(&self, id: u64, hang: Hang, lasts: Duration) {
        let trap =
            Trap { hang, begun: Instant::now(), lasts, is_open: true, hanging: None, facts: Vec::new() };
        let mut state = locked(&self.state);
        state.traps.insert(id, trap);
        self.is_armed.store(true, Ordering::Relaxed);
    }

    /// Whether a sync hangs because of this fault.
    pub(crate) fn is_hanging(&self, id: u64) -> bool {
        locked(&self.state).traps.get(&id).is_some_and(|trap| trap.hanging.is_some())
    }

    /// The fault takes no further sync. Returns whether one still hangs.
    pub(crate) fn close(&self, id: u64) -> bool {
        locked(&self.state).traps.get_mut(&id).is_some_and(|trap| {
            trap.is_open = false;
            trap.hanging.is_some()
        })
    }

    /// The hangs of a fault that have ended since the last call, one line each.
    pub(crate) fn take_facts(&self, id: u64) -> Vec<String> {
        locked(&self.state).traps.get_mut(&id).map(|trap| std::mem::take(&mut trap.facts)).unwrap_or_default()
    }

    /// Ends a fault and its hangs. Returns the facts that were not taken yet.
    pub(crate) fn end(&self, id: u64) -> Vec<String> {
        let mut state = locked(&self.state);
        let Some(mut trap) = state.traps.remove(&id) else {
            return Vec::new();
        };
        trap.finish("");
        self.is_armed.store(!state.traps.is_empty(), Ordering::Relaxed);
        self.ended.notify_all();
        trap.facts
    }

    /// Ends all hangs and lets no sync hang, or lets syncs hang again.
    pub(crate) fn spare(&self, is_spared: bool) {
        let mut state = locked(&self.state);
        state.is_spared = is_spared;
        state.traps.values_mut().for_each(|trap| trap.finish(", until the node ended"));
        self.ended.notify_all();
    }

    pub(super) fn is_armed(&self) -> bool {
        self.is_armed.load(Ordering::Relaxed)
    }

    /// Blocks a sync while a fault lets it hang. `is_rare` says whether a fault that looks for a rare sync takes this one.
    pub(super) fn wait(&self, sync: &str, mut is_rare: impl FnMut(Wait) -> bool) {
        let mut state = locked(&self.state);
        if state.is_spared {
            return;
        }
        let Some((&id, trap)) = state.traps.iter_mut().find(|(_, trap)| {
            let wait = Wait { waited: trap.begun.elapsed(), lasts: trap.lasts };
            trap.is_open && (trap.hang != Hang::Rare || is_rare(wait))
        }) else {
            return;
        };
        trap.is_open = trap.hang == Hang::UntilElection;
        let since = trap.hanging.get_or_insert_with(|| (sync.to_owned(), Instant::now())).1;
        let limit = if let Hang::Next(limit) = trap.hang { limit } else { trap.lasts + OVERTIME_MAX };
        let hangs = |state: &mut State| {
            let hanging = state.traps.get(&id).and_then(|trap| trap.hanging.as_ref());
            hanging.is_some_and(|(_, first)| *first == since)
        };
        let woken = self.ended.wait_timeout_while(state, limit.saturating_sub(since.elapsed()), hangs);
        let (mut state, time) = woken.expect("no thread panics while it holds a lock");
        if time.timed_out()
            && let Some(trap) = state.traps.get_mut(&id)
        {
            trap.finish("");
            self.ended.notify_all();
        }
    }
}

impl Trap {
    fn finish(&mut self, reason: &str) {
        if let Some((sync, since)) = self.hanging.take() {
            self.facts.push(format!("{sync} hung for {:.2} s{reason}", since.elapsed().as_secs_f64()));
        }
    }
}

impl fmt::Display for Hang {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Hang::Next(time) => write!(f, "the next sync hangs for {:.2} s", time.as_secs_f64()),
            Hang::Rare => f.write_str("a rare sync hangs"),
            Hang::UntilElection => f.write_str("all syncs hang until another node leads"),
        }
    }
}
