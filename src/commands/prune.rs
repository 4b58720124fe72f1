//! `rafture prune`: deletes old runs.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use clap::Args;
use rafture_checker::verdict::Verdict;
use rafture_nemesis::clean;
use rafture_reports::campaign::unlink_deleted_runs;
use rafture_reports::store::{RunFolder, Store, UtcTime, disk_bytes};
use serde_json::{Value, json};

use crate::duration::Span;
use crate::error::{Error, require};

/// Delete old runs
///
/// A run is deleted if it exceeds any of the limits. Active runs are kept, and so are the summaries of campaigns, the runs
/// of a later rafture, and all folders that rafture has not made.
#[derive(Debug, Args)]
pub(crate) struct PruneArguments {
    /// Delete runs that are older than this, such as `14d`
    #[arg(long, value_name = "DURATION")]
    older_than: Option<Span>,
    /// Keep only this many runs of each name, the latest
    #[arg(long, value_name = "COUNT")]
    keep_last: Option<usize>,
    /// Delete the oldest runs until the store is not larger, in megabytes
    #[arg(long, value_name = "MB")]
    max_size: Option<u64>,
    /// Delete only runs with this verdict; repeatable
    #[arg(long = "verdict", value_name = "VERDICT", value_parser = VERDICTS)]
    verdicts: Vec<String>,
    /// Print what would be deleted, and delete nothing
    #[arg(long)]
    dry_run: bool,
    /// Folder of all runs
    #[arg(long, default_value = "runs", value_name = "FOLDER")]
    store: PathBuf,
    /// Print one JSON object on one line
    #[arg(long)]
    json: bool,
}

const UNFINISHED: &str = "unfinished";
const VERDICTS: [&str; 6] = ["valid", "invalid", "unknown", "vacuous", "harness", UNFINISHED];

/// A run that may be deleted.
struct Candidate {
    run: RunFolder,
    verdict: String,
    bytes: u64,
    /// The number of runs with the same name that are newer.
    newer: usize,
}

/// Deletes the runs that exceed a limit, and prints them.
pub(crate) fn prune(arguments: &PruneArguments) -> Result<Verdict, Error> {
    let PruneArguments { older_than, keep_last, max_size, .. } = arguments;
    let has_limit = older_than.is_some() || keep_last.is_some() || max_size.is_some();
    require(
        has_limit || !arguments.verdicts.is_empty(),
        "no limit is given, so nothing is old (hint: --older-than 14d, --keep-last 20, --max-size 5000 or --verdict valid)",
    )?;
    let path = &arguments.store;
    require(path.is_dir(), &format!("`{}` is not a store (hint: --store FOLDER)", path.display()))?;
    let store = Store::open(path)?;
    let (candidates, mut left) = candidates(&store)?;
    let oldest = older_than.map(|Span(age)| oldest_name(age));
    let max_bytes = max_size.map(|megabytes| megabytes.saturating_mul(1_000_000));
    let mut deleted = Vec::new();
    for candidate in candidates {
        let is_chosen = arguments.verdicts.is_empty() || arguments.verdicts.contains(&candidate.verdict);
        let is_beyond = !has_limit
            || oldest.as_ref().is_some_and(|oldest| candidate.run.name() < *oldest)
            || keep_last.is_some_and(|count| candidate.newer >= count)
            || max_bytes.is_some_and(|max| left > max);
        if is_chosen && is_beyond {
            left -= candidate.bytes;
            deleted.push(candidate);
        }
    }
    if !arguments.dry_run {
        let runs: Vec<RunFolder> = deleted.iter().map(|candidate| candidate.run.clone()).collect();
        store.delete_runs(&runs)?;
        rafture_nemesis::core_dumps::remove_unused();
        unlink_deleted_runs(&store)?.iter().for_each(|night| crate::run::hand_over(&store, night));
    }
    print(arguments, &deleted, left);
    Ok(Verdict::Valid)
}

/// All runs that are neither active nor of a later format, the oldest first, and the size of the store.
fn candidates(store: &Store) -> Result<(Vec<Candidate>, u64), Error> {
    let (mut candidates, mut total) = (Vec::new(), 0);
    for name in store.names()? {
        for (newer, run) in store.runs_of(&name).into_iter().rev().enumerate() {
            let bytes = disk_bytes(run.path());
            total += bytes;
            let verdict = match run.results() {
                Ok(results) => results.verdict.to_string(),
                Err(_) if run.is_of_later_format() || is_active(&run) => continue,
                Err(_) => UNFINISHED.to_owned(),
            };
            candidates.push(Candidate { run, verdict, bytes, newer });
        }
    }
    candidates.sort_by_key(|candidate| candidate.run.name());
    Ok((candidates, total))
}

fn is_active(run: &RunFolder) -> bool {
    run.plan().is_ok_and(|plan| plan["controller"].as_str().is_some_and(clean::is_alive))
}

/// Runs with a lower name are older than this, because their names begin with the time of their start.
fn oldest_name(age: Duration) -> String {
    UtcTime::from(SystemTime::now().checked_sub(age).unwrap_or(SystemTime::UNIX_EPOCH)).compact()
}

fn print(arguments: &PruneArguments, deleted: &[Candidate], left: u64) {
    let freed: u64 = deleted.iter().map(|candidate| candidate.bytes).sum();
    if arguments.json {
        let runs: Vec<Value> = deleted
            .iter()
            .map(|Candidate { run, verdict, bytes, .. }| json!({ "run": run.path(), "verdict": verdict, "bytes": bytes }))
            .collect();
        println!(
            "{}",
            json!({ "deleted": runs, "dry_run": arguments.dry_run, "freed_bytes": freed, "left_bytes": left })
        );
        return;
    }
    let megabytes = |bytes: u64| format!("{:.1} MB", bytes as f64 / 1e6);
    for Candidate { run, verdict, bytes, .. } in deleted {
        println!("{:>10}  {verdict:<10}  {}", megabytes(*bytes), run.path().display());
    }
    let done = if arguments.dry_run { "would be deleted" } else { "deleted" };
    println!("{} runs {done}: {}; {} are left", deleted.len(), megabytes(freed), megabytes(left));
}
