//! The second try of a run that has missed a time limit while it was starved.
//!
//! The machine is empty for it, and that has cost much time. But a bug seldom shows in each run. So a light run gets several copies at once.

use std::sync::Mutex;
use std::time::Instant;

use rafture_checker::verdict::Verdict;

use super::agenda::Task;
use super::space::Settings;
use super::{Explorer, Made, Purpose};
use crate::error::Error;
use crate::workers::{self, NO_PANIC};

const COPIES_MAX: usize = 3;
/// The copies have at most this load on each core.
const CORE_LOAD: f64 = 1.3;

impl Explorer<'_> {
    /// Returns the line for the user.
    pub(super) fn retry(&self, settings: &Settings) -> Result<String, Error> {
        let (began, load) =
            (Instant::now(), Task::Run(settings.clone()).load(self.state().measured.capacity));
        let count = ((CORE_LOAD * workers::processors() as f64 / load) as usize)
            .clamp(1, COPIES_MAX.min(self.night.runner.jobs));
        let copies = Mutex::new(Vec::new());
        workers::for_each(0..count, count, |_| {
            self.make(settings, Purpose::Trial).map(|made| copies.lock().expect(NO_PANIC).push(made))
        })?;
        let mut copies = copies.into_inner().expect(NO_PANIC);
        copies.sort_by_key(|made: &Made| {
            (made.stored.entry.verdict == Verdict::Invalid && !made.is_doubtful(), made.is_doubtful())
        });
        // If the copies have starved each other, one more must be all alone.
        let telling = copies.pop_if(|made| count == 1 || !made.is_doubtful());
        copies.iter().try_for_each(|made| self.discard(made))?;
        let made = telling.map_or_else(|| self.make(settings, Purpose::Drawn), Ok)?;
        // The wait for the other runs takes about half as long.
        self.state().agenda.alone_s += 1.5 * began.elapsed().as_secs_f64();
        self.announce(made)
    }
}
