//! What becomes of a run that has ended: whether it counts, and which of its files stay.
//!
//! Only [`Explorer::end_trial`] deletes a run, and only one whose violations the night has already.

use std::fs;

use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::coverage::Coverage;
use rafture_reports::campaign::{Entry, Facts, Feature};

use super::tally::EXAMPLES;
use super::{Explorer, Made};
use crate::batch::journal::unwritable;
use crate::error::Error;
use crate::run::{retention, seen_leaders, traces};

/// At most this many causes of inconclusive runs get examples. A cause that quotes a log can be new each time.
const OBSTACLES_MAX: usize = 50;
/// Runs that did not work get more examples, because two different failed starts can have one cause.
const BROKEN_EXAMPLES: usize = 10;

impl Explorer<'_> {
    /// Makes a run part of the night. Only the first examples of each outcome keep their large files.
    pub(super) fn count(&self, Made { mut stored, results }: Made) -> Result<(), Error> {
        if let Some((folder, results)) = self.folder(&stored)?.zip(results) {
            let traced =
                traces::leader_changes(&traces::of_run(folder.path(), results.nodes), results.clock_start_ns);
            let leaders = seen_leaders::shown(folder.path(), traced);
            // A run that proves nothing has covered nothing.
            let obstacle = self.obstacle(&stored);
            if obstacle.is_none() {
                stored.facts.reached = Coverage::of(folder.path(), &results, &folder.faults()?, &leaders);
            }
            let settings = stored.facts.example.features.settings();
            let settings = settings.filter(|one| !matches!(one, Feature::System(_)) && obstacle.is_none());
            stored.facts.reached.settings.extend(settings.map(|one| (one.to_string(), 1)));
            let state = self.state();
            stored.facts.reached.reduce(&state.tally.coverage);
            let examples = self.keys(&stored).iter().map(|key| state.tally.runs_with(key)).min();
            let leads_first = self.leading_keys(&stored).iter().any(|key| !state.led.contains(key));
            let is_early = obstacle.is_some_and(|obstacle| {
                let most = if obstacle.0 == Verdict::Harness { BROKEN_EXAMPLES } else { EXAMPLES };
                state
                    .obstacles
                    .get(&obstacle)
                    .map_or(state.obstacles.len() < OBSTACLES_MAX, |runs| *runs < most)
            });
            drop(state);
            match examples {
                _ if self.space.is_given("keep") => {}
                // The data of a node can be hundreds of megabytes, but only it shows a damaged log.
                _ if leads_first || examples == Some(0) => {
                    retention::make_sparse(&folder.path().join("nodes"));
                }
                Some(0..EXAMPLES) => retention::delete_node_data(&folder)?,
                // The logs explain a `harness`, and the history of an `unknown` may hold a violation.
                _ if is_early => retention::delete_node_data(&folder)?,
                _ if !stored.facts.is_drawn => retention::keep_reports(&folder)?,
                _ => {
                    retention::keep_results(&folder)?;
                    stored.run = None;
                    stored.facts.violations.iter_mut().for_each(|one| one.story = None);
                }
            }
        }
        self.night.count(self.journal, &stored)?;
        self.learn(&mut self.state(), &stored);
        Ok(())
    }

    /// A trial counts if it has a violation that no run has, or that no run has without another one before it. Otherwise it is deleted.
    pub(super) fn end_trial(&self, made: Made) -> Result<(), Error> {
        let mut state = self.state();
        state.agenda.trial_s += made.stored.seconds;
        let new_doubts = self.doubts(&made.stored).into_iter().filter(|key| !state.doubted.contains(key));
        let has_news =
            self.keys(&made.stored).into_iter().chain(new_doubts).any(|key| state.tally.runs_with(&key) == 0)
                || self.leading_keys(&made.stored).iter().any(|key| !state.led.contains(key));
        drop(state);
        if has_news {
            return self.count(made);
        }
        let Some(folder) = self.folder(&made.stored)? else { return Ok(()) };
        fs::remove_dir_all(folder.path()).map_err(unwritable(folder.path()))
    }

    /// A run that counts.
    pub(super) fn stored(&self, cell: usize) -> Result<Entry, Error> {
        self.journal.get(&cell.to_string()).ok_or_else(|| {
            let night = self.night.folder.path.display();
            Error::Cluster(format!(
                "cannot read `{night}/cells/{cell}.json` (hint: the same command continues the night)"
            ))
        })
    }

    /// Adds to such a run what later trials have shown.
    pub(super) fn amend(&self, cell: usize, change: impl FnOnce(&mut Facts)) -> Result<(), Error> {
        // Under the lock, because another job may shrink another failure of the same run.
        let (_state, mut run) = (self.state(), self.stored(cell)?);
        change(&mut run.facts);
        self.journal.put(cell.to_string(), run)
    }
}
