//! `rafture campaign merge`: copies the runs of several machines into one store.
//!
//! A run is copied completely or not at all, and only if the store does not have it yet. Nights with the same name become one.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use clap::Args;
use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::Night;
use rafture_reports::{RunFolder, Store};
use walkdir::WalkDir;

use super::attempts;
use super::night_folder::{Record, is_memory, lock, record, require_night, write_summaries};
use crate::adaptor::findings;
use crate::batch::ATTEMPTS;
use crate::batch::journal::{names, write_json};
use crate::error::{Error, require};

/// Prefix of a folder while its run is copied. The process id follows.
const PART: &str = ".merging-";

/// Copy the runs of several stores into one
#[derive(Debug, Args)]
pub(crate) struct MergeArguments {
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
    let mut nights = BTreeMap::<PathBuf, Vec<PathBuf>>::new();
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
                if !is_memory(&source) {
                    nights.entry(merged).or_default().push(source);
                } else if !merged.exists() {
                    copy_whole(&source, &to.join("nights"), &night)?;
                }
            }
        }
    }
    println!("{copied} runs copied, {known} were there already");
    let mut verdicts = Vec::new();
    for (path, sources) in nights {
        let stored = merge_night(&sources, &path)?;
        verdicts.push(stored.verdict);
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
        let process = name.strip_prefix(PART).and_then(|rest| rest.split_once('-')?.0.parse::<u32>().ok());
        if process.is_some_and(|process| !Path::new(&format!("/proc/{process}")).exists()) {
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
    for entry in WalkDir::new(from).min_depth(1) {
        let entry = entry?;
        let (kind, target) = (entry.file_type(), to.join(entry.relative_path()));
        if kind.is_dir() {
            fs::create_dir(target)?;
        } else if kind.is_file() {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

/// Adds the attempts of several nights to another, and writes its summaries.
pub(super) fn merge_night(sources: &[PathBuf], to: &Path) -> Result<Night, Error> {
    require_night(to)?;
    let own = (to.join("night.json").exists() && !is_memory(to)).then_some(to);
    let all = Vec::from_iter(own.into_iter().chain(sources.iter().map(PathBuf::as_path)));
    let first = record(all[0])?;
    for night in &all {
        require_night(night)?;
        let (one, other, record) = (night.display(), all[0].display(), record(night)?);
        let hint = "(hint: start all shards of a night with the same `--night NAME`)";
        let message = format!("`{one}` and `{other}` have different campaign files {hint}");
        require(record.file == first.file && record.cells == first.cells, &message)?;
    }
    // The memory of this night has no runs. With a lock beside it, a killed merge would leave it as an attempt.
    if own.is_none() {
        write_json(&to.join("night.json"), &Record { is_merged: true, ..first })?;
    }
    let _lock = lock(to)?;
    for source in sources {
        rafture_coverage::check_merge(source, to).map_err(Error::Argument)?;
        rafture_coverage::merge(source, to).map_err(Error::Cluster)?;
    }
    all.iter().try_for_each(|night| attempts::collect(night, to))?;
    let hint = "(hint: merge the stores that the shards have written)";
    let empty = || Error::Argument(format!("`{}` has no shard {hint}", all[0].display()));
    attempts::merged(&attempts::kept(to)?).ok_or_else(empty)?.write(to)?;
    super::lines::write_reports(to);
    write_summaries(to)
}
