//! `rafture campaign merge`: copies the runs of several machines into one store.
//!
//! A run is copied completely or not at all, and only if the store does not have it yet. Nights with the same name become one.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::verdict::NO_CANARY;
use rafture_reports::{RunFolder, Store};

use super::night_folder::{Record, canaries, journal, put_canaries, record, write_summaries};
use crate::adaptor::findings;
use crate::batch::journal::{names, write_json};
use crate::batch::record::ATTEMPTS;
use crate::error::{Error, require};

/// Prefix of a folder while its run is copied. The process id follows.
const PART: &str = ".merging-";

/// Copy the runs of several stores into one
#[derive(Debug, Args)]
pub struct MergeArguments {
    /// Stores to copy from; they do not change
    #[arg(required = true, value_name = "STORE")]
    stores: Vec<PathBuf>,
    /// Store to copy to
    #[arg(long, value_name = "STORE")]
    store: PathBuf,
}

/// Merges stores and writes the summaries of their nights. Returns the worst verdict of the nights.
pub(super) fn merge(arguments: &MergeArguments) -> Result<Verdict, Error> {
    let out = Store::open(&arguments.store)?;
    for store in &arguments.stores {
        let name = store.display();
        require(store.is_dir(), &format!("`{name}` is not a store (hint: a folder such as `runs`)"))?;
        let is_other = store.canonicalize().ok() != out.path().canonicalize().ok();
        require(is_other, &format!("cannot merge `{name}` with itself"))?;
    }
    let (mut copied, mut known) = (0, 0);
    let mut changed = BTreeSet::new();
    for store in &arguments.stores {
        for name in names(store).into_iter().filter(|name| store.join(name).is_dir()) {
            let (from, to) = (store.join(&name), out.path().join(&name));
            let runs = copy_runs(&from, &to)?;
            (copied, known) = (copied + runs.0, known + runs.1);
            for folder in [findings::FOLDER, ATTEMPTS] {
                copy_folders(&from.join(folder), &to.join(folder))?;
            }
            for night in names(&from.join("nights")) {
                let merged = to.join("nights").join(&night);
                let source = from.join("nights").join(&night);
                // A CI job restores only the summary of an earlier night, as the memory of this one.
                if !source.join("cells").exists()
                    && !source.join("lock").exists()
                    && source.join("summary.json").exists()
                {
                    if !merged.exists() {
                        copy_whole(&source, &to.join("nights"), &night)?;
                    }
                    continue;
                }
                merge_night(&source, &merged)?;
                changed.insert(merged);
            }
        }
    }
    println!("{copied} runs copied, {known} were there already");
    let mut verdicts = Vec::new();
    for path in changed {
        super::lines::write_reports(&path);
        let stored = write_summaries(&path)?;
        verdicts.push(stored.verdict());
        super::print_summary(&path, stored);
    }
    Ok(Verdict::worst(verdicts))
}

/// Returns how many runs were copied, and how many the store had already.
fn copy_runs(from: &Path, to: &Path) -> Result<(usize, usize), Error> {
    let (mut copied, mut known) = (0, 0);
    remove_parts(to);
    for run in names(from) {
        let source = from.join(&run);
        if source.is_symlink() || RunFolder::open(&source).is_err() {
            continue;
        }
        let target = to.join(&run);
        if target.exists() {
            // Two machines can start different runs with the same seed in the same second.
            let (one, other) = (source.display(), target.display());
            let message =
                format!("`{one}` and `{other}` are different runs (hint: rename the folder of one of them)");
            require(plan(&source)? == plan(&target)?, &message)?;
            known += 1;
            continue;
        }
        copy_whole(&source, to, &run)?;
        copied += 1;
    }
    Ok((copied, known))
}

/// Findings with the same name have the same case, and attempts with the same name have the same seed.
fn copy_folders(from: &Path, to: &Path) -> Result<(), Error> {
    remove_parts(to);
    let missing = names(from).into_iter().filter(|name| from.join(name).is_dir() && !to.join(name).exists());
    missing.into_iter().try_for_each(|name| copy_whole(&from.join(&name), to, &name))
}

/// Copies a folder into `to`. It gets its name only when it is complete.
fn copy_whole(source: &Path, to: &Path, name: &str) -> Result<(), Error> {
    let (part, target) = (to.join(format!("{PART}{}-{name}", std::process::id())), to.join(name));
    fs::create_dir_all(to)
        .and_then(|()| copy(source, &part))
        .and_then(|()| fs::rename(&part, &target))
        .map_err(|source| {
            let _ = fs::remove_dir_all(&part);
            Error::UnwritableFile(target, source)
        })
}

/// Removes partly copied runs of a merge that was killed.
fn remove_parts(folder: &Path) {
    for name in names(folder) {
        let process = name.strip_prefix(PART).and_then(|rest| rest.split('-').next());
        if process.is_some_and(|process| !Path::new("/proc").join(process).exists()) {
            // If it fails, the next merge tries again.
            let _ = fs::remove_dir_all(folder.join(name));
        }
    }
}

/// The plan of a run. Two copies of a run have the same plan, and different runs do not.
fn plan(run: &Path) -> Result<Vec<u8>, Error> {
    let path = run.join("plan.json");
    fs::read(&path).map_err(|source| Error::UnreadableFile(path, source, ""))
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (kind, target) = (entry.file_type()?, to.join(entry.file_name()));
        if kind.is_dir() {
            copy(&entry.path(), &target)?;
        } else if kind.is_file() {
            fs::copy(entry.path(), &target)?;
        }
    }
    Ok(())
}

/// Adds the entries of one night to another.
fn merge_night(from: &Path, to: &Path) -> Result<(), Error> {
    let new = record(from)?;
    let mut merged = if to.join("night.json").exists() { record(to)? } else { new.clone() };
    let (one, other) = (from.display(), to.display());
    let hint = "(hint: start all shards of a night with the same `--night NAME`)";
    let message = format!("`{one}` and `{other}` have different campaign files {hint}");
    require(merged.file == new.file && merged.cells == new.cells, &message)?;
    rafture_coverage::check_merge(from, to).map_err(Error::Argument)?;
    rafture_coverage::merge(from, to).map_err(Error::Cluster)?;
    // A shard can be merged again after it has continued.
    merged.unfinished.retain(|shard| !new.shards.contains(shard));
    merged.unfinished.extend(new.shards.iter().filter(|_| !new.ended));
    merged.ended = merged.unfinished.is_empty();
    merge_canaries(&mut merged, &new, from, to)?;
    let gaps = new.setup.gaps.into_iter().filter(|gap| {
        (gap.verdict != Verdict::Valid || gap.name == NO_CANARY) && !merged.setup.gaps.contains(gap)
    });
    merged.setup.gaps.extend(Vec::from_iter(gaps));
    if !new.shards.iter().all(|shard| merged.shards.contains(shard)) {
        merged.shards.extend(new.shards);
        merged.spent_s += new.spent_s;
    }
    merged.stopped = merged.stopped.or(new.stopped);
    journal(to)?.merge(&journal(from)?)?;
    write_json(&to.join("night.json"), &merged)
}

/// Each shard has a machine of its own, so the canary of one does not answer for another.
fn merge_canaries(merged: &mut Record, new: &Record, from: &Path, to: &Path) -> Result<(), Error> {
    let (known, mut more) = (canaries(to), canaries(from));
    let shards = Vec::from_iter(new.shards.iter().map(ToString::to_string));
    let has_answers = new.setup.planned_canaries.iter().all(|planned| planned.is_answered(&more));
    let lacking = &mut merged.setup.shards_without_canary;
    lacking.retain(|shard| !shards.contains(shard));
    lacking.extend(if has_answers { new.setup.shards_without_canary.clone() } else { shards });
    more.retain(|canary| !known.contains(canary));
    put_canaries(to, &[known, more].concat())
}
