//! Attempts with real processes: one run after the other, until each bug has shown itself or the time is over.

use std::io::{self, Read};
use std::time::Instant;

use nix::sys::wait::{Id, WaitPidFlag, waitid};
use nix::unistd::Pid;
use rafture::error::Error;
use rafture::for_xtask::{RunProcess, child};
use rafture_checker::verdict::Verdict;
use rafture_reports::Results;
use rafture_reports::campaign::is_conclusive;
use rafture_reports::migrate::first_wording;

use super::attempts::{Find, Task};
use super::benchmark::Made;
use super::packages::{Prepared, prepare};

/// After this many runs in a row that did not work, the system does not run here.
const FAILURES_MAX: usize = 3;
/// The seeds of two searches are this far apart.
const SEEDS: u64 = 100_000;

/// Makes attempts that differ only in their signatures. The budget is in seconds.
pub(super) fn make(group: &[Task<'_>], budget: f64) -> Result<Made, Error> {
    let first = &group[0];
    let runs: Vec<Prepared> = match first.runs().iter().map(|flags| prepare(flags, first)).collect() {
        Ok(runs) => runs,
        Err(reason) => return Ok(Err(reason)),
    };
    let unfinished = || group.iter().filter(|task| !task.is_done(budget));
    let open = || unfinished().map(|task| (task, task.stored().unwrap_or_default()));
    let mut failures = 0;
    while let Some(number) = open().map(|(_, attempt)| attempt.runs).min() {
        let prepared = &runs[number as usize % runs.len()];
        let mut arguments = prepared.arguments.clone();
        arguments.extend([
            format!("--seed={}", first.seed().unwrap_or(0) * SEEDS + number),
            format!("--store={}", first.store.display()),
            "--keep=results".into(),
        ]);
        let process = child("run", arguments, first.log()?)?;
        let began = Instant::now();
        let (results, processor_seconds) = run(&process, prepared)?;
        let has_worked = results.as_ref().is_some_and(|results| results.verdict != Verdict::Harness);
        failures = if has_worked { 0 } else { failures + 1 };
        if failures == FAILURES_MAX {
            let reason = results.and_then(|results| results.reasons.into_iter().next());
            return Ok(Err(reason.unwrap_or_else(|| process.last_message())));
        }
        let Some(results) = results else { continue };
        for (task, mut attempt) in open().filter(|(_, attempt)| attempt.runs == number) {
            attempt.runs += 1;
            attempt.verdicts += u64::from(is_conclusive(results.verdict));
            attempt.seconds += began.elapsed().as_secs_f64();
            attempt.processor_seconds += processor_seconds;
            attempt.find = find(task, &results);
            task.save(attempt)?;
        }
    }
    Ok(Ok(()))
}

/// Makes a run. Returns its results, and the CPU time of the run and its nodes in seconds.
fn run(process: &RunProcess, prepared: &Prepared) -> io::Result<(Option<Results>, f64)> {
    let mut child = process.process()?.env("PATH", prepared.search_path()).spawn()?;
    let mut output = Vec::new();
    child.stdout.take().expect("it is a pipe").read_to_end(&mut output)?;
    // The times of a process and its children can be read until its exit status is taken.
    let id = child.id() as i32;
    waitid(Id::Pid(Pid::from_raw(id)), WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT)?;
    let times = procfs::process::Process::new(id).and_then(|process| process.stat());
    child.wait()?;
    let times = times.map_err(io::Error::other)?;
    let ticks = (times.utime + times.stime) as f64 + (times.cutime + times.cstime) as f64;
    Ok((serde_json::from_slice(&output).ok(), ticks / procfs::ticks_per_second() as f64))
}

fn find(task: &Task<'_>, results: &Results) -> Option<Find> {
    let reasons = results.reasons.iter().filter(|_| results.verdict == Verdict::Invalid);
    let matches =
        |reason: &str| task.signature.is_match(reason) || task.signature.is_match(&first_wording(reason));
    let sentence = reasons.into_iter().find(|reason| matches(reason))?.clone();
    let checks = results.checkers.iter().filter(|(_, checker)| checker.verdict == Verdict::Invalid);
    let check = checks.map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(", ");
    Some(Find { check, sentence, command: results.command.clone(), case: None })
}
