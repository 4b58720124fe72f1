//! What a toolchain says of one file, and whether that fits the source on this machine.

use std::collections::BTreeMap;
use std::path::PathBuf;

use crate::counts::{File, Problem, RunCounts};
use crate::source::{self, Code};

#[derive(Debug)]
pub(crate) struct FileProfile {
    /// It is the same on each machine.
    pub(crate) name: String,
    /// Empty if the file was not found.
    pub(crate) path: PathBuf,
    /// Whether each line ran.
    pub(crate) lines: BTreeMap<u32, bool>,
    /// Lines and columns at which the compiler has seen code begin. After an edit, some of them fall on a comment or behind a line.
    pub(crate) anchors: Vec<(u32, u32)>,
    /// By their first lines, if the toolchain has names that people can read.
    pub(crate) functions: BTreeMap<u32, String>,
}

impl FileProfile {
    pub(crate) fn new(name: String, path: PathBuf) -> FileProfile {
        FileProfile { name, path, lines: BTreeMap::new(), anchors: Vec::new(), functions: BTreeMap::new() }
    }
}

/// Adds the files that fit their sources and are not generated. The others become problems.
pub(crate) fn add(files: Vec<FileProfile>, counts: &mut RunCounts) {
    for FileProfile { name, path, mut lines, anchors, mut functions } in files {
        let Some(text) = source::text(&path) else {
            counts.problems.insert(Problem::NoSource(name));
            continue;
        };
        // Cargo's build scripts write into such a folder.
        if source::is_generated(&text) || name.contains("/build/") && name.contains("/out/") {
            continue;
        }
        let code = Code::new(&text);
        let last = lines.keys().next_back().filter(|&&last| !anchors.is_empty() && code.line(last).is_none());
        if let Some(line) =
            anchors.iter().find(|&&place| !code.has_place(place)).map(|(line, _)| line).or(last)
        {
            counts.problems.insert(Problem::OtherSource(path, *line));
            continue;
        }
        if name.ends_with(".go") || name.ends_with(".rs") {
            functions = code.declared_functions();
        } else if functions.is_empty() {
            functions.extend(anchors.iter().filter_map(|&(line, _)| Some((line, code.name_before(line)?))));
        }
        lines.retain(|&line, _| code.has_statement(line));
        let file =
            counts.files.entry(name).or_insert_with(|| File { path, functions, lines: BTreeMap::new() });
        lines.into_iter().for_each(|(line, has_run)| *file.lines.entry(line).or_default() |= has_run);
    }
}
