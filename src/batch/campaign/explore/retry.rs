//! The second try of a run that has missed a time limit while it was starved.
//!
//! The machine is empty for it, and that has cost much time. But a bug seldom shows in each run. So a light run gets several copies at once.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Instant;

use super::agenda::{Retry, Task};
use super::{Explorer, Made, Purpose};
use crate::batch::triage::Triage;
use crate::error::Error;
use crate::workers;

const COPIES_MAX: usize = 3;
/// The copies have at most this load on each core.
const CORE_LOAD: f64 = 1.3;

impl Explorer<'_> {
    /// Returns the line for the user.
    pub(super) fn retry(&self, retry: &Retry) -> Result<String, Error> {
        let (began, load) = (Instant::now(), Task::Run(retry.settings.clone()).load(&self.state().measured));
        let most =
            if self.has_time_for(2.0 * retry.seconds) { COPIES_MAX.min(self.night.runner.jobs) } else { 1 };
        let (copies, passed) =
            (((CORE_LOAD * workers::processors() as f64 / load) as usize).min(most), AtomicUsize::new(0));
        let starved = self.stored(retry.cell)?;
        let starved = self.triage(&starved);
        let refutes = |made: &Made| {
            let mut doubts = starved.with(Triage::NeedsRetry);
            made.stored
                .facts
                .proof
                .as_ref()
                .is_some_and(|proof| doubts.all(|doubt| proof.refutes(&doubt.check)))
        };
        let is_confirmed = || retry.doubts.iter().all(|key| self.state().tally.runs_with(key) > 0);
        workers::for_each((0..copies).filter(|_| copies > 1), copies, |_| {
            let made = self.make(&retry.settings, Purpose::Trial)?;
            let is_first = refutes(&made) && passed.fetch_add(1, Relaxed) == 0;
            if is_first { self.count(made) } else { self.end_trial(made) }
        })?;
        // If the copies have starved each other, one more must be all alone.
        let mut is_refuted = copies > 1 && passed.into_inner() == copies;
        if !is_refuted && !is_confirmed() && self.has_time_for(retry.seconds) {
            let made = self.make(&retry.settings, Purpose::Alone)?;
            is_refuted = refutes(&made);
            tracing::info!("{}", self.announce(made)?);
        }
        // The wait for the other runs takes about half as long.
        self.state().agenda.alone_s += 1.5 * began.elapsed().as_secs_f64();
        self.amend(retry.cell, |facts| facts.has_passed_alone = is_refuted)?;
        let outcome = match (is_refuted, is_confirmed()) {
            (_, true) => "failed again",
            (true, false) => "passed",
            (false, false) => "undecided",
        };
        Ok(format!("second try of a starved run: {outcome}"))
    }

    /// The budget holds to within the length of one run.
    pub(super) fn has_time_for(&self, seconds: f64) -> bool {
        !self.night.runner.is_interrupted() && seconds <= self.left_s() + self.state().agenda.longest_s
    }
}
