//! `rafture shrink`: searches for the smallest part of a failed run's schedule that still fails.
//!
//! Real processes do not behave the same twice. So a schedule that does not fail is tried several times before it is dropped, and
//! the result says how often it failed.

use std::path::{Path, PathBuf};
use std::time::Instant;

use clap::Args;
use rafture_checker::verdict::Verdict;
use rafture_nemesis::hosts;
use rafture_nemesis::schedule::reduce::{cut_short, reduce};
use rafture_nemesis::schedule::window::latest_ms;
use rafture_nemesis::schedule::{Schedule, record};
use rafture_reports::RunFolder;
use rafture_reports::campaign::is_conclusive;
use rafture_reports::results::Results;
use serde::Serialize;
use serde_json::json;
use tokio::sync::watch;

use crate::command_line::as_started;
use crate::duration::{Span, time_limit};
use crate::error::{Error, require};
use crate::interrupt;
use crate::run::{self, Arguments, Finished, RunPlan, SHRUNK_FILE, flags};
use crate::trials::{Goal, Outcome, REPEATS, Trials};

/// How often the whole schedule is tried at least, before the failure counts as not repeatable.
const FIRST_TRIES: u32 = 5;

/// Search for the smallest schedule that makes a failed run fail again
#[derive(Debug, Args)]
pub(crate) struct ShrinkArguments {
    /// Folder of the run, or a link to it
    #[arg(default_value = "runs/latest")]
    run: PathBuf,
    /// Most runs to make
    #[arg(long, default_value_t = 40, value_name = "COUNT")]
    runs: u32,
    /// Time limit of the search
    #[arg(long, default_value = "15m", value_name = "DURATION", value_parser = time_limit)]
    time_limit: Span,
    /// How often to try a schedule that does not fail
    #[arg(long, default_value_t = 3, value_name = "COUNT")]
    tries: u32,
    /// Print one JSON object on one line
    #[arg(long)]
    json: bool,
}

/// What identifies a failure: the checker that found it, and the anomaly, if that has a name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct FailureName {
    checker: String,
    anomaly: String,
}

struct Search<'a> {
    arguments: &'a ShrinkArguments,
    plan: RunPlan,
    failures: Vec<FailureName>,
    rafture: PathBuf,
    stop: watch::Receiver<bool>,
    began: Instant,
    runs: u32,
    /// Those of them that have proved nothing.
    futile_runs: u32,
    /// Other failures that the same checkers found.
    related: Vec<FailureName>,
    /// The number of runs that had only these.
    related_runs: u32,
    /// Of the latest schedule that has failed, which is the smallest.
    best: Tally,
    /// Why no more runs can be made.
    error: Option<Error>,
}

/// How often a schedule was tried, and with which results.
#[derive(Debug, Clone, Copy, Default)]
struct Tally {
    trials: Trials,
    related: u32,
    /// How the scheduler of an exact run was disturbed when it failed.
    disturb: Option<u64>,
}

/// Shrinks the schedule of a run, and prints the result.
pub(crate) fn shrink_run(run: PathBuf, time_limit: Span) -> Result<Verdict, Error> {
    shrink(&ShrinkArguments { run, runs: u32::MAX, time_limit, tries: 3, json: false }, watch_interrupt)
}

/// How the user stops the search.
pub(crate) fn watch_interrupt() -> Result<watch::Receiver<bool>, Error> {
    interrupt::watch("the current run ends, then the best schedule so far is printed")
}

/// Shrinks the schedule of a run. Returns `invalid` if there is a schedule that fails, and `unknown` if the failure did not come
/// again.
pub(crate) fn shrink(
    arguments: &ShrinkArguments,
    stop: impl FnOnce() -> Result<watch::Receiver<bool>, Error>,
) -> Result<Verdict, Error> {
    let folder = RunFolder::open(&arguments.run)?;
    let (plan, start, failures) = read_failed_run(&folder)?;
    let has_runs = arguments.runs > 0 && arguments.tries > 0;
    require(has_runs, "`--runs` and `--tries` must be at least 1 (hint: --runs 40 --tries 3)")?;
    plan.arguments.install()?;
    // Before there are threads. If it is not allowed, the runs use another network.
    let _ = hosts::seek_privilege(plan.arguments.local_network()?);
    let mut search = Search {
        arguments,
        plan,
        failures,
        rafture: std::env::current_exe()?,
        stop: stop()?,
        began: Instant::now(),
        runs: 0,
        futile_runs: 0,
        related: Vec::new(),
        related_runs: 0,
        best: Tally::default(),
        error: None,
    };
    tracing::info!(
        "{} of {} faults were injected before the run failed ({}); searching for fewer that are enough",
        start.faults.len(),
        search.plan.schedule.faults.len(),
        search.describe_failures()
    );
    let is_repeatable = search.fails(&start, FIRST_TRIES.max(arguments.tries)) == Some(true);
    if is_repeatable || search.accept_related() {
        let tries = arguments.tries;
        let best = reduce(&start, |candidate| search.fails(candidate, tries));
        search.confirm(&best);
        if let Some(error) = search.error.take() {
            tracing::warn!("{error}");
        }
        return search.print_schedule(&folder, &best);
    }
    match search.error.take() {
        Some(error) => Err(error),
        None => {
            search.print_not_repeatable();
            Ok(Verdict::Unknown)
        }
    }
}

/// Reads the plan of a failed run, the part of its schedule that came before the failure, and the failures.
fn read_failed_run(folder: &RunFolder) -> Result<(RunPlan, Schedule, Vec<FailureName>), Error> {
    let path = folder.path();
    let mut plan = RunPlan::read(folder)?;
    let results = folder.results()?;
    let (run, verdict) = (path.display(), results.verdict);
    let message = format!("the run `{run}` is {verdict}, and only invalid runs can be shrunk");
    require(verdict == Verdict::Invalid, &message)?;
    let injected: Vec<u64> =
        folder.faults()?.iter().filter(|fault| fault.planned_ns > 0).map(|fault| fault.id).collect();
    // Situations and waits are not in the ledger. They stay up to the end of the last fault that is.
    let schedule = plan.postponed_schedule(folder)?;
    let ends = schedule
        .faults
        .iter()
        .filter(|planned| injected.contains(&planned.id))
        .map(|planned| planned.at_ms + planned.lasts_ms);
    let end_ms = ends.max().unwrap_or(0);
    let mut start = schedule.without(|planned| {
        if planned.fault.steers() { planned.at_ms > end_ms } else { !injected.contains(&planned.id) }
    });
    // The time after the violation is not needed either. If its time is not known, it was found at the end of the run.
    if let Some(found_s) = results.figure(|figures| figures.found_at_s) {
        let short = cut_short(&start);
        if latest_ms(&short) as f64 > found_s * 1e3 {
            start = short;
        }
    }
    let store = path.parent().and_then(Path::parent).unwrap_or(path);
    plan.arguments.store = relative(store).to_path_buf();
    Ok((plan, start, failures(&results)))
}

/// The path from the current folder, if it is below that.
fn relative(path: &Path) -> &Path {
    std::env::current_dir().ok().and_then(|here| path.strip_prefix(here).ok()).unwrap_or(path)
}

fn failures(results: &Results) -> Vec<FailureName> {
    let mut failures: Vec<FailureName> = Vec::new();
    for (checker, result) in &results.checkers {
        if result.verdict != Verdict::Invalid {
            continue;
        }
        let invariants = result.broken_rules().map(|rule| rule.name.clone());
        let mut anomalies: Vec<String> = result
            .counterexample
            .clone()
            .map(|failure| failure.anomaly.to_string())
            .into_iter()
            .chain(invariants)
            .collect();
        if anomalies.is_empty() {
            // Some checkers find only one kind of failure, such as a node that crashed.
            anomalies.push(String::new());
        }
        for anomaly in anomalies {
            let failure = FailureName { checker: checker.clone(), anomaly };
            if !failures.contains(&failure) {
                failures.push(failure);
            }
        }
    }
    failures
}

impl Search<'_> {
    /// Tries a schedule until it fails, at most `tries` times. Returns whether it failed, or `None` when no more runs can be made.
    fn fails(&mut self, schedule: &Schedule, tries: u32) -> Option<bool> {
        let mut trials = Trials::default();
        let has_failed = self.repeat(&mut trials, Goal::Failure(tries), schedule)?;
        if has_failed {
            self.best = Tally { trials, related: 0, disturb: self.disturb() };
        }
        Some(has_failed)
    }

    /// An error ends the search, but must not lose its result. So it is kept for later.
    fn repeat(&mut self, trials: &mut Trials, goal: Goal, schedule: &Schedule) -> Option<bool> {
        let prefix = if matches!(goal, Goal::Rate(_)) { "again: " } else { "" };
        trials.repeat(goal, || self.run(schedule, prefix)).map_err(|error| self.error = Some(error)).ok()?
    }

    /// One bug can cause several anomalies. If the original failure did not come again, look for the other failures that the same
    /// checkers found. Returns false if there were none.
    fn accept_related(&mut self) -> bool {
        let related = std::mem::take(&mut self.related);
        if related.is_empty() || self.error.is_some() {
            return false;
        }
        let trials = Trials {
            failed: self.related_runs,
            tries: self.runs - self.futile_runs,
            futile: self.futile_runs,
        };
        self.best = Tally { trials, related: 0, disturb: self.disturb() };
        let before = self.describe_failures();
        self.failures.extend(related);
        tracing::info!("{before} did not come again; searching for any of: {}", self.describe_failures());
        true
    }

    /// Tries the result again, to know how often it fails.
    fn confirm(&mut self, best: &Schedule) {
        // The disturbance of an exact run decides whether it fails.
        if self.plan.arguments.exact {
            return;
        }
        let (mut trials, related_before) = (self.best.trials, self.related_runs);
        self.repeat(&mut trials, Goal::Rate(REPEATS), best);
        self.best = Tally { trials, related: self.related_runs - related_before, ..self.best };
    }

    /// The disturbance of the latest run. An exact run repeats, so each try needs another one.
    fn disturb(&self) -> Option<u64> {
        self.plan.arguments.exact.then_some(u64::from(self.runs))
    }

    /// Makes one run. Returns `None` when no more runs can be made.
    fn run(&mut self, schedule: &Schedule, prefix: &str) -> Result<Option<Outcome>, Error> {
        let is_over = self.runs == self.arguments.runs
            || self.began.elapsed() >= self.arguments.time_limit.0
            || *self.stop.borrow()
            || self.error.is_some();
        if is_over {
            return Ok(None);
        }
        self.runs += 1;
        let finished = run::make(&self.plan_for(schedule), self.rafture.clone(), self.stop.clone());
        let results = finished.and_then(Finished::into_results)?;
        let found = failures(&results);
        let has_failed = found.iter().any(|failure| self.failures.contains(failure));
        let is_related =
            |failure: &&FailureName| self.failures.iter().any(|known| known.checker == failure.checker);
        let related: Vec<FailureName> = found.iter().filter(is_related).cloned().collect();
        self.related_runs += u32::from(!has_failed && !related.is_empty());
        for failure in related {
            if !self.related.contains(&failure) {
                self.related.push(failure);
            }
        }
        let outcome = match (has_failed, found.first()) {
            (true, _) => "the same failure".to_owned(),
            (false, Some(other)) => format!("another failure: {}", other.describe()),
            (false, None) => results.verdict.to_string(),
        };
        tracing::info!("run {}: {prefix}{} faults: {outcome}", self.runs, schedule.faults.len());
        let outcome = match has_failed {
            true => Outcome::Failed,
            false if is_conclusive(results.verdict) => Outcome::Passed,
            false => Outcome::Futile,
        };
        self.futile_runs += u32::from(outcome == Outcome::Futile);
        // A run that was stopped early had no time to fail.
        Ok((has_failed || !*self.stop.borrow()).then_some(outcome))
    }

    fn plan_for(&self, schedule: &Schedule) -> RunPlan {
        // The run replaces the name by that of the file in its own folder.
        let arguments = self.plan.arguments.with_schedule(Path::new(run::SCHEDULE_FILE));
        let arguments = Arguments { disturb: self.disturb(), ..arguments };
        // With the labels of the run, each trial would count as a further failure of its commit and its night.
        let labels = [("trial".to_owned(), "shrink".to_owned())].into();
        RunPlan { arguments, labels, schedule: schedule.clone(), ..self.plan.clone() }
    }

    fn describe_failures(&self) -> String {
        self.failures.iter().map(FailureName::describe).collect::<Vec<_>>().join(", ")
    }

    /// Writes the best schedule to the folder of the run, and prints it.
    fn print_schedule(&self, folder: &RunFolder, best: &Schedule) -> Result<Verdict, Error> {
        let path = folder.path().join(SHRUNK_FILE);
        let path = relative(&path);
        let Tally { trials: Trials { failed: failures, tries, .. }, related, disturb } = self.best;
        let arguments = Arguments { disturb, ..self.plan.arguments.with_schedule(path) };
        let (file, command) = (path.display(), flags::command_line(&arguments));
        let (before, left) = (self.plan.schedule.faults.len(), best.faults.len());
        let also = match related {
            0 => String::new(),
            related => format!(", and {related} times with another anomaly of the same checker"),
        };
        let sentence = format!(
            "{left} of {before} faults are enough; the run failed {failures} of {tries} times with {}{also}",
            self.describe_failures()
        );
        let comment = format!("The part of this run's schedule that still fails: {sentence}.\n{command}");
        folder.write_atomic(SHRUNK_FILE, record::write(best, &comment).as_bytes())?;
        let seconds = self.began.elapsed().as_secs_f64();
        if self.arguments.json {
            let object = json!({
                "verdict": Verdict::Invalid,
                "failures": self.failures,
                "faults_before": before,
                "faults_left": left,
                "episodes": best.faults,
                "length_ms": latest_ms(best),
                "failed": failures,
                "failed_otherwise": related,
                "tries": tries,
                "runs": self.runs,
                "seconds": seconds,
                "schedule": path,
                "command": command,
            });
            println!("{object}");
            return Ok(Verdict::Invalid);
        }
        for planned in &best.faults {
            println!("  {}", planned.describe());
        }
        println!("{sentence} ({} runs in {seconds:.0} s)", self.runs);
        println!("schedule: {file}\nrepeat: {}", as_started(&command));
        Ok(Verdict::Invalid)
    }

    fn print_not_repeatable(&self) {
        let (runs, seconds) = (self.runs, self.began.elapsed().as_secs_f64());
        let tries = runs - self.futile_runs;
        if self.arguments.json {
            let (verdict, failures) = (Verdict::Unknown, &self.failures);
            let object = json!({ "verdict": verdict, "failures": failures, "failed": 0, "tries": tries, "runs": runs, "seconds": seconds });
            println!("{object}");
            return;
        }
        let hint = match self.plan.arguments.exact {
            true => "`rafture replay` repeats the whole run",
            false => "more `--tries`, or shrink a run with a higher `--concurrency`",
        };
        let futile = if tries < runs {
            format!(", but {} of them proved nothing", runs - tries)
        } else {
            String::new()
        };
        println!(
            "unknown: the failure ({}) did not come again in {runs} runs of the same schedule{futile} (hint: {hint})",
            self.describe_failures()
        );
    }
}

impl FailureName {
    fn describe(&self) -> String {
        match &*self.anomaly {
            "" => self.checker.clone(),
            anomaly => format!("{}: {anomaly}", self.checker),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_identified_by_checker_and_anomaly() {
        let results = json!({
            "linearizability": { "verdict": "invalid", "failure": { "key": "k", "anomaly": "stale read", "sentence": "s", "operations": [] } },
            "raft-invariants": { "verdict": "invalid", "found": [
                { "kind": "rule", "name": "log-matching", "node": "n1", "evidence": "s" },
                { "kind": "rule", "name": "log-matching", "node": "n2", "evidence": "t" },
            ] },
            "crashes": { "verdict": "invalid", "found": [{ "kind": "crash", "name": "exit", "evidence": "n1 ended by itself" }] },
            "recovery": { "verdict": "valid" },
        });
        let empty = json!({
            "verdict": "invalid", "name": "x", "run": "x", "system": "rafture", "workload": "register", "nodes": 3,
            "network": "proxy", "seed": 1, "command": "c", "started_at": "t", "time_limit_s": 1.0, "seconds": 1.0,
            "throughput": 1.0, "checkers": results, "faults": {}, "latency": {}, "operations": {},
            "recovery": { "count": 0, "p50_ms": null, "p99_ms": null, "max_ms": null, "by_fault": {}, "each": [] },
        });
        let results: Results = serde_json::from_value(empty).expect("results");
        let found: Vec<String> = failures(&results).iter().map(FailureName::describe).collect();
        assert_eq!(found, ["crashes", "linearizability: stale read", "raft-invariants: log-matching"]);
    }
}
