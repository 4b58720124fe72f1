//! Attempts that are nights: campaigns that get only a server, a time budget and an empty store. A night never sees the file of bugs.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use rafture::error::Error;
use rafture::for_xtask::{Triaged, child, runs_of_nights, unwritable};
use rafture_reports::campaign::Entry;
use rafture_reports::results::violations::Violation;

use super::attempts::{Attempt, Find, Kind, Task};
use super::benchmark::Made;
use super::bugs::Words;
use super::packages::{Prepared, prepare};

/// The folder in the store that has the store of each night.
const STORES: &str = ".nights";
/// How often the finished runs are read. The measurement should leave the CPUs to the night.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The exit codes of a night whose set-up has worked, from `valid` to `vacuous`.
pub(super) const VERDICT_CODES: std::ops::Range<i32> = 0..4;

/// Makes one night for all these bugs. It ends as soon as it has shown them all. The budget is in seconds.
pub(super) fn make(group: &[Task<'_>], budget: f64) -> Result<Made, Error> {
    let first = &group[0];
    let (prepared, store) = match prepared(first, budget)? {
        Ok(night) => night,
        Err(reason) => return Ok(Err(reason)),
    };
    let process = child("campaign", prepared.arguments.clone(), first.log()?)?;
    let mut night = process.process()?.env("PATH", prepared.search_path()).stdout(Stdio::null()).spawn()?;
    while night.try_wait()?.is_none() {
        if attempts(group, &store, budget)?.iter().all(|attempt| attempt.find.is_some()) {
            kill(Pid::from_raw(night.id().cast_signed()), Signal::SIGTERM).map_err(std::io::Error::from)?;
            break;
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    let has_verdict = night.wait()?.code().is_some_and(|code| VERDICT_CODES.contains(&code));
    let mut made = Ok(());
    for (task, attempt) in group.iter().zip(attempts(group, &store, budget)?) {
        if attempt.find.is_some() || has_verdict && attempt.verdicts > 0 {
            task.save(attempt)?;
        } else {
            made =
                Err(format!("the night in `{}` has no verdict: {}", store.display(), process.last_message()));
        }
    }
    Ok(made)
}

/// The night of a task with its emptied store, or why this machine cannot make it.
pub(super) fn prepared(first: &Task<'_>, budget: f64) -> Result<Result<(Prepared, PathBuf), String>, Error> {
    let system = Words(Vec::from_iter(first.row.server().map(|name| format!("--system={name}"))));
    let mut prepared = match prepare(&system, first) {
        Ok(prepared) => prepared,
        Err(reason) => return Ok(Err(reason)),
    };
    let store = first.store.join(STORES).join(first.key());
    // A night learns from earlier ones in its store.
    if store.exists() {
        fs::remove_dir_all(&store).map_err(unwritable(&store))?;
    }
    prepared.arguments.extend([format!("--time-budget={budget}s"), format!("--store={}", store.display())]);
    Ok(Ok((prepared, store)))
}

/// What the night in `store` has shown so far, for each task.
fn attempts(group: &[Task<'_>], store: &Path, budget: f64) -> Result<Vec<Attempt>, Error> {
    let mut runs = runs_of_nights(store)?;
    runs.sort_by(|one, other| one.facts.after_s.total_cmp(&other.facts.after_s));
    let failures =
        || runs.iter().flat_map(|run| failures_of(run).into_iter().map(move |violation| (run, violation)));
    let attempt = |task: &Task<'_>| {
        let found = failures().find(|(run, violation)| shows(task, run, violation));
        Attempt {
            seconds: found.map_or(budget, |(run, _)| run.facts.after_s),
            is_late: found.is_some_and(|(run, _)| run.facts.after_s > budget),
            runs: runs.len() as u64,
            verdicts: runs.iter().filter(|run| Triaged::alone(run, &[]).is_conclusive()).count() as u64,
            signatures: failures().map(|(_, violation)| violation.signature()).collect(),
            find: found.map(|(run, violation)| Find {
                check: violation.signature(),
                sentence: violation.sentence(),
                command: run.command.clone(),
                case: None,
            }),
            ..Attempt::default()
        }
    };
    Ok(group.iter().map(attempt).collect())
}

/// Whether a failure counts for the bug of `task`.
fn shows(task: &Task<'_>, run: &Entry, violation: &Violation) -> bool {
    let bug = task.row.bug;
    if bug.is_regression() {
        // The edit is the only difference. So each failure counts that the unchanged server does not have.
        return task.kind != Kind::GoodNight && task.unchanged_server_lacks(&violation.signature());
    }
    let pattern = bug.night.signature.as_ref().map_or(task.signature, |pattern| &pattern.0);
    let signatures = Vec::from_iter(failures_of(run).into_iter().map(Violation::signature));
    // The sentence of a night begins with a capital letter, and the reason of a run does not.
    let sentence = violation.sentence();
    let (first, rest) = sentence.split_at_checked(1).unwrap_or(("", &sentence));
    (pattern.is_match(&sentence) || pattern.is_match(&(first.to_lowercase() + rest)))
        && bug.night.fits(
            &run.facts.example.features.words().into_iter().collect(),
            signatures.iter().map(String::as_str),
        )
}

fn failures_of(run: &Entry) -> Vec<&Violation> {
    Triaged::alone(run, &[]).failures().map(|(found, _)| found).collect()
}
