//! `rafture hunt`: a search with exact runs, until one fails. The failure repeats, so it can be shrunk and looked at.

use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

use clap::Args;
use rafture_checker::verdict::Verdict;
use rafture_reports::Results;
use rafture_reports::terminal;

use super::search::Search;
use crate::command_line::as_started;
use crate::commands::shrink;
use crate::duration::{Span, time_limit};
use crate::error::Error;
use crate::run::{Plan, RunArguments, exact};
use crate::screen::screen;

const NO_PANIC: &str = "no worker panics";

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
    let run = RunArguments { exact: true, ..arguments.run.clone() };
    let plan = Plan::new(&run)?;
    let rafture = std::env::current_exe()?;
    // All runs begin with the same machine.
    exact::prepare(&plan, &*run.configured_system()?, &rafture)?;
    let jobs = arguments.jobs.unwrap_or_else(|| thread::available_parallelism().map_or(1, usize::from));
    let end = Instant::now() + arguments.budget.0;
    let hunt = Hunt { search: Search::new(run), end, verdicts: Mutex::default(), found: Mutex::default() };
    let began = Instant::now();
    thread::scope(|scope| {
        let workers: Vec<_> = (0..jobs.max(1)).map(|_| scope.spawn(|| hunt.work())).collect();
        workers.into_iter().try_for_each(|worker| worker.join().expect(NO_PANIC))
    })?;
    let (verdicts, seconds) = (hunt.verdicts.into_inner().expect(NO_PANIC), began.elapsed().as_secs_f64());
    let runs = verdicts.len();
    let Some(mut results) = hunt.found.into_inner().expect(NO_PANIC) else {
        let valid = verdicts.iter().filter(|&&verdict| verdict == Verdict::Valid).count();
        println!("no failure in {runs} runs, of which {valid} are valid ({seconds:.0} s)");
        // Runs that prove nothing are no success.
        return Ok(if valid > 0 { Verdict::Valid } else { Verdict::worst(verdicts) });
    };
    let folder = arguments.run.store.join(&results.name).join(&results.run);
    if arguments.run.json {
        println!("{}", serde_json::to_string(&results).expect("results are plain data"));
        return Ok(results.verdict);
    }
    results.command = as_started(&results.command);
    println!("report: {}", folder.join("report.html").display());
    print!("{}", terminal::summary(&results, screen()));
    println!("found in {runs} runs after {seconds:.0} s");
    let left = end.saturating_duration_since(Instant::now());
    if left > Duration::ZERO {
        shrink::shrink_run(folder, Span(left))?;
    }
    Ok(results.verdict)
}

struct Hunt {
    search: Search,
    end: Instant,
    /// Those of all runs that have ended.
    verdicts: Mutex<Vec<Verdict>>,
    found: Mutex<Option<Box<Results>>>,
}

impl Hunt {
    fn work(&self) -> Result<(), Error> {
        while Instant::now() < self.end && self.found.lock().expect(NO_PANIC).is_none() {
            let (results, _) = self.search.run_next(Duration::MAX)?;
            let situations = match self.search.situations() {
                0 => String::new(),
                count => format!(", {count} situations so far"),
            };
            tracing::info!(
                "seed {}: {} in {:.1} s{situations}",
                results.seed,
                results.verdict,
                results.seconds
            );
            self.verdicts.lock().expect(NO_PANIC).push(results.verdict);
            if results.verdict == Verdict::Invalid {
                self.found.lock().expect(NO_PANIC).get_or_insert(results);
            }
        }
        Ok(())
    }
}
