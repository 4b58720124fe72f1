//! `rafture campaign merge`: copies the runs of several machines into one store.
//!
//! A run is copied completely or not at all, and only if the store does not have it yet. Nights with the same name become one.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::{Canary, StoredEntry};
use rafture_reports::{RunFolder, Store};

use super::night_folder::{self, Record, names, read_json, write};
use crate::adaptor::findings;
use crate::error::{Error, require};

/// Prefix of a folder while its run is copied. The process id follows.
const PART: &str = ".merging-";
/// The folder in which `rafture record` keeps its attempts to find each bug.
pub(crate) const ATTEMPTS: &str = "attempts";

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
    let mut changed: Vec<PathBuf> = Vec::new();
    for store in &arguments.stores {
        for name in names(store).into_iter().filter(|name| store.join(name).is_dir()) {
            let runs = copy_runs(&store.join(&name), &out.path().join(&name))?;
            (copied, known) = (copied + runs.0, known + runs.1);
            for folder in [findings::FOLDER, ATTEMPTS] {
                copy_folders(&store.join(&name).join(folder), &out.path().join(&name).join(folder))?;
            }
            for night in names(&store.join(&name).join("nights")) {
                let to = out.path().join(&name).join("nights").join(&night);
                merge_night(&store.join(&name).join("nights").join(&night), &to)?;
                if !changed.contains(&to) {
                    changed.push(to);
                }
            }
        }
    }
    println!("{copied} runs copied, {known} were there already");
    changed.sort();
    let mut verdicts = Vec::new();
    for path in changed {
        let stored = night_folder::night(&path, &record(&path)?)?;
        night_folder::write_summaries(&path, &stored)?;
        verdicts.push(stored.night.verdict());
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
        if fs::symlink_metadata(&source).is_ok_and(|entry| entry.is_symlink())
            || RunFolder::open(&source).is_err()
        {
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

fn record(night: &Path) -> Result<Record, Error> {
    read_json(&night.join("night.json"))
}

/// Adds the entries of one night to another.
fn merge_night(from: &Path, to: &Path) -> Result<(), Error> {
    let new = record(from)?;
    let merged = match to.join("night.json").exists() {
        false => new,
        true => {
            let mut merged = record(to)?;
            let (one, other) = (from.display(), to.display());
            let hint = "(hint: start all shards of a night with the same `--night NAME`)";
            let message = format!("`{one}` and `{other}` have different campaign files {hint}");
            require(merged.file == new.file && merged.cells == new.cells, &message)?;
            // A shard can be merged again after it has continued.
            let is_known = new.shards.iter().all(|shard| merged.shards.contains(shard));
            if !is_known {
                merged.shards.extend(new.shards);
                merged.spent_s += new.spent_s;
            }
            merged.ended &= new.ended || is_known;
            merged.stopped = merged.stopped.or(new.stopped);
            merged
        }
    };
    for name in names(&from.join("cells")).iter().filter(|name| name.ends_with(".json")) {
        let (source, target) = (from.join("cells").join(name), to.join("cells").join(name));
        let entry: StoredEntry = read_json(&source)?;
        if !target.exists() {
            write(&target, &entry)?;
        }
    }
    let mut canaries: Vec<Canary> = read_json(&to.join("canaries.json")).unwrap_or_default();
    let more: Vec<Canary> = read_json(&from.join("canaries.json")).unwrap_or_default();
    canaries.extend(more.into_iter().filter(|canary| !canaries.contains(canary)).collect::<Vec<_>>());
    write(&to.join("canaries.json"), &canaries)?;
    write(&to.join("night.json"), &merged)
}
