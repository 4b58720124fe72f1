//! A series of runs with the same flags and new seeds. Unless the user has chosen the faults, every second run steers the cluster into
//! one of the situations that a night visits.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rafture_nemesis::fault::steering::SITUATIONS;
use rafture_reports::{Results, RunFolder};

use crate::batch::runner::child;
use crate::duration::Span;
use crate::error::Error;
use crate::run::features::faults_for_situations;
use crate::run::{Arguments, FaultList, RunPlan, flags};

/// The state of a search. Several threads can make its runs.
pub struct Search {
    arguments: Arguments,
    /// The number of runs that were started.
    started: AtomicU64,
}

impl Search {
    /// A search whose first run has these arguments.
    pub(crate) fn new(arguments: Arguments) -> Search {
        Search { arguments, started: AtomicU64::new(0) }
    }

    /// A search whose first run has these arguments of `rafture run`.
    pub fn parse(words: &[String]) -> Result<Search, Error> {
        let line = flags::all().no_binary_name(true).try_get_matches_from(words);
        let arguments = line.and_then(|line| flags::meaning(&flags::typed(&line)?));
        arguments.map(Search::new).map_err(|error| Error::Argument(error.to_string()))
    }

    /// Refuses a search whose first run is not possible. It starts nothing.
    pub fn check(&self) -> Result<(), Error> {
        RunPlan::new(&self.arguments).map(drop)
    }

    /// Makes the next run. It injects faults for `longest` at most.
    pub fn run_next(&self, longest: Duration) -> Result<(Box<Results>, RunFolder), Error> {
        let (store, arguments) = (&self.arguments.store, self.choose(longest)?);
        // If the search is killed, it uses and removes the same folder when it is started again.
        let scratch = store.join(format!(".rafture-search-{}-{}", arguments.run_name(), arguments.seed));
        rafture_reports::store::create_folders(&scratch)
            .map_err(|source| Error::UnwritableFile(store.clone(), source))?;
        let ended = child("run", flags::words(&flags::of(&arguments)), scratch.join("log"))?.run();
        let _ = std::fs::remove_dir_all(scratch);
        let results = ended?.0.map_err(Error::Cluster)?;
        let folder = RunFolder::open(store.join(&results.name).join(&results.run))?;
        Ok((results, folder))
    }

    fn choose(&self, longest: Duration) -> Result<Arguments, Error> {
        let number = self.started.fetch_add(1, Ordering::Relaxed);
        let seed = self.arguments.seed.wrapping_add(number);
        let plain = Arguments {
            seed,
            disturb: self.arguments.exact.then_some(seed.max(1)),
            time_limit: self.arguments.time_limit.map(|limit| Span(limit.0.min(longest))),
            ..self.arguments.clone()
        };
        if number.is_multiple_of(2) || plain.faults.is_some() || plain.schedule_file.is_some() {
            return Ok(plain);
        }
        let usual = RunPlan::new(&plain)?.arguments.faults.unwrap_or_else(FaultList::none);
        let allowed = faults_for_situations(&usual, &*plain.configured_system()?);
        let steered = SITUATIONS.iter().map(|one| Arguments {
            faults: Some([one.spec()].into_iter().chain(allowed.clone()).collect()),
            ..plain.clone()
        });
        // A situation may need more nodes, other faults or more time than the run has.
        let possible = Vec::from_iter(steered.filter(|run| RunPlan::new(run).is_ok()));
        Ok(possible.iter().cycle().nth(number as usize / 2).cloned().unwrap_or(plain))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn faults(given: Option<&str>) -> [Option<String>; 4] {
        let search = Search::new(Arguments { faults: given.map(Into::into), ..Arguments::default() });
        [(); 4].map(|()| search.choose(Duration::MAX).expect("a run").faults.map(|list| list.to_string()))
    }

    #[test]
    fn every_second_run_has_a_new_situation_unless_the_user_has_chosen_the_faults() {
        let [None, Some(one), None, Some(other)] = faults(None) else { panic!("{:?}", faults(None)) };
        assert!(one.starts_with("situation:") && other.starts_with("situation:") && one != other);
        assert!(faults(Some("kill")).iter().all(|list| list.as_deref() == Some("kill")));
    }
}
