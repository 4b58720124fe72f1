//! Decides how many clusters run at once: as many as the [`Capacity`] of the machine allows, and a few even if other programs keep it busy.
//!
//! A system with slow elections mostly waits, so it gets many clusters. Their number cannot follow finished runs, because few runs end.
//! But a starved run shows that there were too many, so the night starts fewer after it.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Condvar, Mutex};

use super::capacity::Capacity;
use crate::workers::NO_PANIC;

/// After this many runs in a row that were not starved, one more cluster may run.
const CALM_RUNS: usize = 8;

/// Loads are in clusters of three nodes at a moderate rate.
pub(super) struct Gate {
    /// The loads of the current runs.
    loads: Mutex<Vec<f64>>,
    /// So much may run unless it would need all CPUs by itself. In a container, the busy CPUs may be those of others.
    limit: f64,
    /// The user has said how many runs go at once, so only a run that must be alone waits.
    is_open: bool,
    /// The most runs at once, times [`CALM_RUNS`].
    credit: AtomicUsize,
    freed: Condvar,
    /// Nothing passes a run that waits.
    turn: Mutex<Capacity>,
}

pub(super) struct Permit<'g>(&'g Gate, f64);

impl Gate {
    /// The load of a run that must be alone.
    pub(super) const ALONE: f64 = f64::INFINITY;

    pub(super) fn new(limit: f64, is_open: bool) -> Gate {
        Gate {
            loads: Mutex::default(),
            limit,
            is_open,
            credit: (usize::MAX / 2).into(),
            freed: Condvar::new(),
            turn: Mutex::default(),
        }
    }

    /// Notes the end of a run that still has its permit. Returns the new limit, if the run has lowered it.
    pub(super) fn note(&self, was_starved: bool) -> Option<usize> {
        if !was_starved || self.is_open {
            self.credit.fetch_add(1, Relaxed);
            return None;
        }
        let fewer = (2 * self.loads.lock().expect(NO_PANIC).len() / 3).max(1);
        (self.credit.fetch_min(fewer * CALM_RUNS, Relaxed) / CALM_RUNS > fewer).then_some(fewer)
    }

    fn most(&self) -> usize {
        self.credit.load(Relaxed) / CALM_RUNS
    }

    /// Waits until there is room. A run may go beyond the limit, or the machine would stand idle before each large one.
    pub(super) fn enter(&self, load: f64) -> Permit<'_> {
        let mut capacity = self.turn.lock().expect(NO_PANIC);
        let load = if self.is_open && load.is_finite() { 0.0 } else { load };
        let mut loads = self.loads.lock().expect(NO_PANIC);
        loop {
            let next_look = capacity.observe(loads.len());
            let total = loads.iter().sum::<f64>() + load / 2.0;
            let is_shut = loads.len() >= self.most();
            let is_within_limit =
                total <= self.limit && (self.is_open || loads.len() < capacity.of_all_cpus());
            let has_room = is_within_limit || total.is_finite() && loads.len() < capacity.of_free_cpus();
            if !is_shut && (loads.is_empty() || has_room) {
                break;
            }
            loads = self.freed.wait_timeout(loads, next_look).expect(NO_PANIC).0;
        }
        loads.push(load);
        Permit(self, load)
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        let loads = &mut *self.0.loads.lock().expect(NO_PANIC);
        loads.remove(loads.iter().position(|load| *load == self.1).expect("it has entered"));
        self.0.freed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn a_starved_run_lowers_the_number_of_clusters_and_calm_runs_raise_it() {
        let gate = Gate::new(10.0, false);
        let _permits = [(); 6].map(|()| gate.enter(1.0));
        assert_eq!([false, true, true].map(|was_starved| gate.note(was_starved)), [None, Some(4), None]);
        (0..CALM_RUNS).for_each(|_| _ = gate.note(false));
        assert_eq!(gate.most(), 5);
    }

    #[test]
    fn a_run_that_must_be_alone_comes_between_two_trials() {
        let (gate, order) = (Gate::new(10.0, false), Mutex::new(Vec::new()));
        let enter = |name, load| {
            let _permit = gate.enter(load);
            order.lock().expect(NO_PANIC).push(name);
        };
        let first = gate.enter(1.0);
        thread::scope(|scope| {
            let alone = scope.spawn(|| enter("alone", Gate::ALONE));
            while gate.turn.try_lock().is_ok() && !alone.is_finished() {
                thread::yield_now();
            }
            order.lock().expect(NO_PANIC).push("first");
            drop(first);
            enter("second", 1.0);
        });
        assert_eq!(*order.lock().expect(NO_PANIC), ["first", "alone", "second"]);
    }
}
