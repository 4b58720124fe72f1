//! Which files of a valid run are kept. All other runs keep everything.
//!
//! Most of a run's space is the data of its nodes: a database reserves up to 60 MB for an empty log. It is of no use after a valid run.
//! The history and the logs of the nodes are needed to look into a run again, which people do soon or never.

use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use nix::fcntl::{FallocateFlags, fallocate};
use rafture_checker::verdict::Verdict;
use rafture_nemesis::core_dumps;
use rafture_reports::results::images;
use rafture_reports::store::{RunFolder, Store, StoreError};
use rafture_workloads::observer::SAMPLES;

use super::arguments::Keep;
use super::plan::RunPlan;

/// The number of valid runs with the same name that keep their history under [`Keep::Recent`].
const RECENT_RUNS: usize = 3;

/// What is large in the folder of a node: its data, the messages of a program for Maelstrom, and a core dump that was left there.
const NODE_DATA: [&str; 3] = ["data", "messages.jsonl", core_dumps::CORE];
/// What reports are made of.
const RAW_DATA: [&str; 4] = ["history.jsonl", "nodes", SAMPLES, images::FOLDER];
const REPORTS: [&str; 4] = ["report.html", "plots", "summary.md", "junit.xml"];
const HOLE_BYTES: usize = 256 << 10;

/// Deletes the files that `run` does not keep. Under [`Keep::Recent`], also those of earlier runs with the same name.
pub fn apply(store: &Store, run: &RunFolder, name: &str, keep: Keep) -> Result<(), StoreError> {
    match keep {
        Keep::All => Ok(()),
        Keep::Reports => keep_reports(run),
        Keep::Results => keep_results(run),
        Keep::Recent => {
            delete_node_data(run)?;
            let recent = store.runs_of(name).into_iter().rev().filter(is_recent);
            recent.skip(RECENT_RUNS).try_for_each(|old| delete(&old, &RAW_DATA))
        }
    }
}

/// Whether this is a valid run under [`Keep::Recent`] that still has its history.
fn is_recent(run: &RunFolder) -> bool {
    // Most runs of a store have none, and reading files takes much longer.
    run.path().join(RAW_DATA[0]).exists()
        && run.results().is_ok_and(|results| results.verdict == Verdict::Valid)
        && RunPlan::read(run).is_ok_and(|plan| plan.arguments.keep == Keep::Recent)
}

pub fn keep_reports(run: &RunFolder) -> Result<(), StoreError> {
    delete_node_data(run).and_then(|()| delete(run, &RAW_DATA))
}

pub fn keep_results(run: &RunFolder) -> Result<(), StoreError> {
    keep_reports(run).and_then(|()| delete(run, &REPORTS))
}

pub fn delete_node_data(run: &RunFolder) -> Result<(), StoreError> {
    let nodes = fs::read_dir(run.path().join("nodes")).into_iter().flatten().flatten();
    // Steps of a description may leave files and links beside the folders of the nodes.
    let nodes = nodes.filter(|node| node.file_type().is_ok_and(|kind| kind.is_dir()));
    let data =
        |node: PathBuf| NODE_DATA.map(|name| node.join(name)).into_iter().chain([core_dumps::note(&node)]);
    nodes.flat_map(|node| data(node.path())).try_for_each(|data| remove(&data))?;
    core_dumps::remove_unused();
    Ok(())
}

/// Frees the preallocated space of the files below a folder. Their content stays the same, so a failure costs only space.
pub fn make_sparse(folder: &Path) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        match entry.metadata() {
            Ok(own) if own.is_dir() => make_sparse(&entry.path()),
            // A file that is sparse already can have any length. One with a second name can be a file of the user.
            Ok(own) if own.is_file() && own.nlink() == 1 && own.len() <= 1024 * own.blocks() => {
                _ = punch_holes(&entry.path(), &own);
            }
            _ => {}
        }
    }
}

fn punch_holes(path: &Path, metadata: &fs::Metadata) -> io::Result<()> {
    let (file, mut block) = (fs::File::options().read(true).write(true).open(path)?, vec![0; HOLE_BYTES]);
    let (zeros, mode) =
        (block.clone(), FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_KEEP_SIZE);
    for start in (0..metadata.len() / HOLE_BYTES as u64).map(|number| number * HOLE_BYTES as u64) {
        file.read_exact_at(&mut block, start)?;
        if block == zeros {
            fallocate(&file, mode, start as _, HOLE_BYTES as _)?;
        }
    }
    file.set_modified(metadata.modified()?)
}

fn delete(run: &RunFolder, files: &[&str]) -> Result<(), StoreError> {
    files.iter().try_for_each(|file| remove(&run.path().join(file)))
}

/// Deletes a file or a folder, if it exists. Another run with the same name may delete it at the same time.
fn remove(path: &Path) -> Result<(), StoreError> {
    let is_gone = |error: &io::Error| error.kind() == ErrorKind::NotFound;
    let removed = if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) };
    match removed {
        Err(source) if !is_gone(&source) => Err(StoreError::Write(path.to_path_buf(), source)),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_preallocated_log_keeps_its_content_in_less_space() {
        let (folder, mut content) = (tempfile::tempdir().expect("a folder"), vec![0; 8_000_001]);
        (content[7], content[4_000_000], content[8_000_000]) = (1, 2, 3);
        let log = folder.path().join("wal/0.wal");
        fs::create_dir(folder.path().join("wal")).and_then(|()| fs::write(&log, &content)).expect("a file");
        make_sparse(folder.path());
        assert!(fs::read(&log).expect("a file") == content);
        assert!(512 * log.metadata().expect("a file").blocks() < 1_000_000);
    }
}
