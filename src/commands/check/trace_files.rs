//! Finds the traces among the arguments of `rafture check`, and the name of the node of each.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use rafture_checker::raft::traces::recorded::is_trace;

use crate::error::{Error, require, shown};
use crate::history_reader::{history_of_run, unpack};

/// The name of a trace in the folder of its node, without the endings.
const TRACE: &str = "trace";

/// The deepest trace of a run is `nodes/n1/replaced-1/trace.jsonl`.
const DEPTH_MAX: usize = 3;

/// Whether the arguments are traces. The first file that has a line decides.
pub(super) fn are_traces(arguments: &[PathBuf]) -> bool {
    let of_argument = |path: &PathBuf| {
        if !path.is_dir() {
            return begins_as_trace(path);
        }
        let has_trace = || in_folder(path).0.iter().any(|file| begins_as_trace(file) == Some(true));
        Some(history_of_run(path).is_none() && has_trace())
    };
    arguments.iter().find_map(of_argument).unwrap_or(false)
}

/// `None` if the file is empty. A pipe is not opened, because its text can be read only once.
pub(super) fn begins_as_trace(file: &Path) -> Option<bool> {
    match file.is_file().then(|| unpack::open(file).map(|mut pieces| pieces.next())) {
        Some(Ok(None)) => None,
        Some(Ok(Some(Ok(head)))) => is_trace(&head),
        _ => Some(false),
    }
}

/// The file of each node, by the name of the node. `notices` gets the files that are left out.
pub(super) fn by_node(
    arguments: &[PathBuf],
    notices: &mut Vec<String>,
) -> Result<BTreeMap<String, PathBuf>, Error> {
    let mut files = Vec::new();
    for path in arguments {
        if !path.is_dir() {
            files.push(path.clone());
            continue;
        }
        let (traces, others) = in_folder(path);
        let hint = "one file `NAME.jsonl` or `NAME/trace.jsonl` for each node";
        require(!traces.is_empty(), &format!("`{}` is a folder without traces (hint: {hint})", shown(path)))?;
        notices
            .extend(others.iter().map(|file| format!("`{}` is not a trace, and was left out", shown(file))));
        files.extend(traces);
    }
    let mut seen = BTreeSet::new();
    for file in &files {
        // It would be two nodes that agree on everything, and that lead the same terms.
        let is_new = seen.insert(file.canonicalize().unwrap_or_else(|_| file.clone()));
        require(is_new, &format!("`{}` is given twice (hint: one file for each node)", shown(file)))?;
    }
    let names: Vec<String> = files.iter().map(|file| node_name(file)).collect();
    let is_unique = |name: &String| names.iter().filter(|other| *other == name).count() == 1;
    let named =
        |(name, file): (&String, PathBuf)| (if is_unique(name) { name.clone() } else { shown(&file) }, file);
    Ok(names.iter().zip(files).map(named).collect())
}

/// The traces of a folder, and the other files that lie among them.
fn in_folder(folder: &Path) -> (Vec<PathBuf>, Vec<PathBuf>) {
    let (mut traces, mut all) = (Vec::new(), entries(folder));
    for _ in 0..=DEPTH_MAX {
        traces.extend(all.iter().filter(|file| is_json_lines(file) && stem(file) == TRACE).cloned());
        all = all.iter().flat_map(|folder| entries(folder)).collect();
    }
    // In and beside the folders of nodes, as in a run, files of other kinds are usual.
    let is_flat = traces.is_empty();
    let is_wanted = |file: &PathBuf| {
        is_flat && is_json_lines(file) || !traces.contains(file) && begins_as_trace(file) == Some(true)
    };
    let (own, others): (Vec<_>, _) =
        entries(folder).into_iter().filter(|path| path.is_file()).partition(is_wanted);
    traces.extend(own);
    (traces, if is_flat { others } else { Vec::new() })
}

/// What a folder has, in order, without hidden files.
fn entries(folder: &Path) -> Vec<PathBuf> {
    let all = folder.read_dir().into_iter().flatten().flatten();
    let visible = all.filter(|entry| !entry.file_name().to_string_lossy().starts_with('.'));
    let mut paths: Vec<PathBuf> = visible.map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

/// The name of a file without the ending of a compression.
fn unpacked_name(file: &Path) -> String {
    let name = shown(Path::new(file.file_name().unwrap_or_default()));
    name.trim_end_matches(".gz").trim_end_matches(".zst").to_owned()
}

fn is_json_lines(file: &Path) -> bool {
    unpacked_name(file).ends_with(".jsonl")
}

fn stem(file: &Path) -> String {
    unpacked_name(file).trim_end_matches(".jsonl").to_owned()
}

/// `n1.jsonl` and `n1/trace.jsonl` both belong to `n1`.
fn node_name(file: &Path) -> String {
    match file.parent().and_then(Path::file_name) {
        Some(folder) if stem(file) == TRACE => shown(Path::new(folder)),
        _ => stem(file),
    }
}
