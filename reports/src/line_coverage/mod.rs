//! Which lines of a server have run: the summary for JSON, the terminal and Markdown. `page` has the page with the source.
//!
//! The crate `rafture-coverage` collects the counts and fills these types.

mod page;

use std::fmt;

use serde::{Deserialize, Serialize};

pub use page::{Details, Excerpt, FaultGroup, FileRow, Mark, page};

use crate::page::markdown;
use crate::text_drawing::plain;
use crate::wording::{counted, grouped};

/// The page, relative to the folder of a run or a night.
pub const PAGE: &str = "coverage/index.html";
/// The terminal and Markdown name this many gaps,
const GAPS_MAX: usize = 5;
/// and this many places of a change.
const CHANGES_MAX: usize = 30;

/// The key `line_coverage` in JSON. Only lines with code count, and generated files do not.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct LineCoverage {
    /// The runs whose counts are added up.
    pub runs: u64,
    /// All lines.
    pub lines: u64,
    /// Those that ran.
    pub ran: u64,
    /// Those of them that no run without faults has reached.
    pub only_under_faults: u64,
    /// How often a node was started.
    pub starts: u64,
    /// How often a node has ended before its last counts were saved.
    pub lost: u64,
    /// The first of the branches that never ran in functions that did.
    pub gaps: Vec<Place>,
    /// What else is missing from the counts, one sentence each.
    pub notes: Vec<String>,
    /// Only with `--changed-since`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changes: Option<ChangedLines>,
}

/// What became of the lines that have changed since a git revision.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct ChangedLines {
    /// As the user has named it.
    pub revision: String,
    /// The changed lines that have a counter.
    pub lines: u64,
    /// Those that ran.
    pub ran: u64,
    /// The others.
    pub never_ran: Vec<Place>,
    /// Changed source files that have no counters.
    pub not_counted: Vec<String>,
}

/// Some lines of one function.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// The name of the file.
    pub file: String,
    /// Empty if it is not known.
    pub function: String,
    /// The number of the first line, from 1.
    pub first: u32,
    /// The number of the last line.
    pub last: u32,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file, self.first)?;
        if self.last > self.first {
            write!(f, "-{}", self.last)?;
        }
        if self.function.is_empty() { Ok(()) } else { write!(f, " in {}", self.function) }
    }
}

impl ChangedLines {
    fn sentence(&self) -> String {
        let (revision, lines) = (&self.revision, counted(self.lines, "line"));
        match self.lines - self.ran {
            _ if self.lines == 0 => format!("No line with a counter has changed since `{revision}`."),
            0 => format!("{lines} with a counter changed since `{revision}`, and each has run."),
            never => format!(
                "{lines} with a counter changed since `{revision}`, and {} never ran:",
                grouped(never)
            ),
        }
    }

    fn sentence_on_files(&self) -> Option<&'static str> {
        let sentence =
            "These changed files have no counters. They have no code in this build, or were never loaded:";
        (!self.not_counted.is_empty()).then_some(sentence)
    }
}

impl LineCoverage {
    fn sentence(&self) -> String {
        if self.lines == 0 {
            return "No counts have arrived.".into();
        }
        // Rounded down, so that 100 % means all.
        let (percent, runs) = (100 * self.ran / self.lines, counted(self.runs, "run"));
        let [ran, lines, only] = [self.ran, self.lines, self.only_under_faults].map(grouped);
        format!("{ran} of {lines} lines ran in {runs} ({percent} %), {only} of them only under faults.")
    }

    fn warnings(&self) -> Vec<String> {
        let lost = format!(
            "In {} of {}, the node ended before its last counts were saved, as after a panic. So some lines may have run and do not count.",
            grouped(self.lost),
            counted(self.starts, "start")
        );
        (self.lost > 0).then_some(lost).into_iter().chain(self.notes.clone()).collect()
    }

    /// Sentences, each with the places or files that it is about.
    fn paragraphs(&self) -> Vec<(String, Vec<String>)> {
        let shortened = |mut items: Vec<String>| {
            if items.len() > CHANGES_MAX {
                let more = items.split_off(CHANGES_MAX).len();
                items.push(format!("and {more} more; see {PAGE}"));
            }
            items
        };
        let texts = |places: &[Place]| Vec::from_iter(places.iter().map(Place::to_string));
        let sentences = [self.sentence()].into_iter().chain(self.warnings());
        let mut all = Vec::from_iter(sentences.map(|sentence| (sentence, Vec::new())));
        match &self.changes {
            Some(changes) => {
                all.push((changes.sentence(), shortened(texts(&changes.never_ran))));
                all.extend(
                    changes
                        .sentence_on_files()
                        .map(|one| (one.into(), shortened(changes.not_counted.clone()))),
                );
            }
            None if self.gaps.is_empty() => {}
            None => {
                let first = texts(&self.gaps[..self.gaps.len().min(GAPS_MAX)]);
                all.push(("The first branches that never ran in functions that did:".into(), first));
            }
        }
        all
    }

    /// A part of the output for the terminal.
    pub fn terminal(&self) -> String {
        let mut text = "\n  line coverage\n".to_owned();
        for (sentence, items) in self.paragraphs() {
            text += &format!("    {}\n", plain(&sentence));
            text.extend(items.iter().map(|item| format!("      {}\n", plain(item))));
        }
        text
    }

    /// A section of `summary.md`.
    pub fn markdown(&self) -> String {
        let mut text = "\n### Line coverage\n".to_owned();
        for (sentence, items) in self.paragraphs() {
            text += &format!("\n{}\n{}", markdown::cell(&sentence), if items.is_empty() { "" } else { "\n" });
            text.extend(items.iter().map(|item| format!("- {}\n", markdown::inline(item))));
        }
        text
    }
}
