//! Lets as many clusters run at once as leave none starved. The limit follows the runs, as the window of TCP follows a network.

use std::sync::{Condvar, Mutex};

use crate::workers::NO_PANIC;

/// A run that was starved for a larger share of its time lowers the limit.
const STARVED_MAX: f64 = 0.25;

/// Loads are in clusters of three nodes at a moderate rate.
pub(super) struct Gate {
    /// The limit, and the loads of the current runs.
    state: Mutex<(f64, Vec<f64>)>,
    limit_max: f64,
    freed: Condvar,
}

pub(super) struct Permit<'g>(&'g Gate, f64);

impl Gate {
    /// The load of a run that must be alone.
    pub(super) const ALONE: f64 = f64::INFINITY;

    pub(super) fn new(limit: f64, limit_max: f64) -> Gate {
        Gate { state: Mutex::new((limit, Vec::new())), limit_max, freed: Condvar::new() }
    }

    /// Waits until there is room. A run may go beyond the limit, or the machine would stand idle before each large one.
    pub(super) fn enter(&self, load: f64) -> Permit<'_> {
        let is_full = |(limit, loads): &mut (f64, Vec<f64>)| {
            !loads.is_empty() && loads.iter().sum::<f64>() + load / 2.0 > *limit
        };
        self.freed.wait_while(self.state.lock().expect(NO_PANIC), is_full).expect(NO_PANIC).1.push(load);
        Permit(self, load)
    }

    pub(super) fn learn(&self, starved: f64) {
        let limit = &mut self.state.lock().expect(NO_PANIC).0;
        *limit = if starved > STARVED_MAX { 0.85 * *limit } else { *limit + 0.15 }.clamp(1.0, self.limit_max);
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        let loads = &mut self.0.state.lock().expect(NO_PANIC).1;
        loads.remove(loads.iter().position(|load| *load == self.1).expect("it has entered"));
        self.0.freed.notify_all();
    }
}
