//! `rafture hunt`: a search with exact runs, until one fails. The failure repeats, so it can be shrunk and looked at.

mod search;

use std::iter::repeat;
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};

use clap::Args;
use rafture_checker::verdict::Verdict;
use rafture_reports::Results;

use crate::commands::run::print_results;
use crate::commands::shrink;
use crate::duration::{Span, time_limit};
use crate::error::Error;
use crate::run::{Plan, RunArguments, exact};
use crate::workers::{self, NO_PANIC};

pub(crate) use search::Search;

/// Make exact runs until one fails
#[derive(Debug, Args)]
pub(crate) struct HuntArguments {
    /// Time limit of the search
    #[arg(long, default_value = "30m", value_name = "DURATION", value_parser = time_limit)]
    budget: Span,
    /// Runs at the same time [default: one for each processor]
    #[arg(long, value_name = "COUNT")]
    jobs: Option<usize>,
    #[command(flatten)]
    pub(crate) run: RunArguments,
}

/// Makes runs until one fails or the time is over.
pub(crate) fn hunt(arguments: &HuntArguments) -> Result<Verdict, Error> {
    // Only the run that fails is packed.
    let run = RunArguments { exact: true, pack: false, ..arguments.run.clone() };
    let plan = Plan::new(&run)?;
    let rafture = std::env::current_exe()?;
    // All runs begin with the same machine.
    exact::prepare(&plan, &*run.configured_system()?, &rafture)?;
    let (began, jobs) = (Instant::now(), arguments.jobs.unwrap_or_else(workers::processors));
    let (end, search) = (began + arguments.budget.0, Search::new(run));
    let ended: Mutex<Vec<Verdict>> = Mutex::default();
    let found: OnceLock<Box<Results>> = OnceLock::new();
    let turns = repeat(()).take_while(|()| Instant::now() < end && found.get().is_none());
    workers::for_each(turns, jobs, |()| {
        let (results, _) = search.run_next(Duration::MAX)?;
        let situations = match search.situations() {
            0 => String::new(),
            count => format!(", {count} situations so far"),
        };
        tracing::info!("seed {}: {} in {:.1} s{situations}", results.seed, results.verdict, results.seconds);
        ended.lock().expect(NO_PANIC).push(results.verdict);
        if results.verdict == Verdict::Invalid {
            found.get_or_init(|| results);
        }
        Ok(())
    })?;
    let (verdicts, seconds) = (ended.into_inner().expect(NO_PANIC), began.elapsed().as_secs_f64());
    let runs = verdicts.len();
    let Some(results) = found.into_inner() else {
        let valid = verdicts.iter().filter(|&&verdict| verdict == Verdict::Valid).count();
        println!("no failure in {runs} runs, of which {valid} are valid ({seconds:.0} s)");
        // Runs that prove nothing are no success.
        return Ok(if valid > 0 { Verdict::Valid } else { Verdict::worst(verdicts) });
    };
    let folder = arguments.run.store.join(&results.name).join(&results.run);
    if arguments.run.pack {
        exact::pack(&folder)?;
    }
    let verdict = print_results(&folder, *results, arguments.run.json);
    if !arguments.run.json {
        println!("found in {runs} runs after {seconds:.0} s");
        let left = end.saturating_duration_since(Instant::now());
        if left > Duration::ZERO {
            shrink::shrink_run(folder, Span(left))?;
        }
    }
    Ok(verdict)
}
