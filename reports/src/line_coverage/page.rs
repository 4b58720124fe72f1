//! `coverage/index.html`: what a maintainer wants to know of the lines that ran. A viewer of LCOV shows every line.

use maud::{Markup, html};

use super::{LineCoverage, PAGE, Place};
use crate::page::Column::{Number, Text};
use crate::page::{STYLE, document, prose, table};
use crate::wording::{counted, grouped};

/// This many excerpts of a list are shown at once,
const OPEN_MAX: usize = 8;
/// and this many groups of faults.
const GROUPS_MAX: usize = 15;

const OWN_STYLE: &str = "
header { --tone: var(--focus); } h1 { font-size: 34px; }
.excerpt { background: var(--card); border: 1px solid var(--line); border-radius: 8px; margin: 0 0 12px; overflow: hidden; }
.excerpt p { margin: 0; padding: 6px 12px; border-bottom: 1px solid var(--line); font-size: 14px; overflow-wrap: anywhere; }
.excerpt small { color: var(--quiet); margin-left: 10px; }
.excerpt pre { margin: 0; padding: 4px 0; overflow-x: auto; tab-size: 4; font-size: 13px; }
.excerpt pre span { display: block; min-width: max-content; padding-right: 12px; color: var(--quiet); border-left: 4px solid transparent; }
.excerpt i { display: inline-block; width: 4.5em; padding-right: 1em; text-align: right; font-style: normal; user-select: none; }
.excerpt pre .never { color: var(--ink); border-color: var(--bad); background: #c8102e18; }
.excerpt pre .ran { color: var(--ink); border-color: var(--good); background: #00795a18; }
details details { margin: 8px 0 8px 16px; } details > summary { margin-bottom: 8px; } summary strong { color: var(--ink); }
li, td { overflow-wrap: anywhere; } h2 + .note { margin: 0 0 14px; }";

/// What the page has beyond the summary.
#[derive(Debug, Default)]
pub struct Details {
    /// The changed lines that never ran.
    pub changed: Vec<Excerpt>,
    /// The first of the branches that never ran in functions that did, and the number of all.
    pub gaps: (Vec<Excerpt>, usize),
    /// The same for the branches that only log, pass an error on, or end the program.
    pub error_paths: (Vec<Excerpt>, usize),
    /// The code that ran only under faults.
    pub groups: Vec<FaultGroup>,
    /// The runs without faults, apart from the trials before the first run.
    pub calm_runs: u64,
    /// The longest functions of consensus and recovery that never ran.
    pub functions: Vec<Place>,
    /// All files with counters.
    pub files: Vec<FileRow>,
}

/// A place with its source.
#[derive(Debug)]
pub struct Excerpt {
    /// Where it is.
    pub place: Place,
    /// What else is known of it.
    pub remark: String,
    /// The number and the text of each line.
    pub lines: Vec<(u32, Mark, String)>,
}

/// How a line of an excerpt is shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mark {
    /// It only stands beside the place.
    Context,
    /// It belongs to the place, and ran.
    Ran,
    /// It belongs to the place, and never ran.
    Never,
}

/// The code that ran only in runs which had all of some faults.
#[derive(Debug)]
pub struct FaultGroup {
    /// Empty if the runs have no fault in common.
    pub faults: Vec<String>,
    /// The number of its lines.
    pub lines: u64,
    /// Its first places, and the number of all.
    pub places: (Vec<Excerpt>, usize),
}

/// One file in the table.
#[derive(Debug)]
pub struct FileRow {
    /// Its name.
    pub name: String,
    /// Its lines, those that ran, and those that ran only under faults.
    pub counts: [u64; 3],
    /// Its functions that never ran.
    pub unused: Vec<String>,
}

/// The whole page. `subject` names the run or the night.
pub fn page(subject: &str, summary: &LineCoverage, details: &Details) -> String {
    let main = html! {
        header {
            p.eyebrow { (subject) }
            h1 { "Line coverage" }
            p.why { (summary.sentence()) }
            p { a href="#gaps" { "Branches that never ran" } " · " a href="#faults" { "Only under faults" } " · " a href="#functions" { "Functions that never ran" } }
            p.note { "Generated files are left out. " a href="lcov.info" { "lcov.info" } " has every line, for other viewers." }
        }
        @for warning in summary.warnings() { p.warning { (prose(&warning)) } }
        @if let Some(changes) = &summary.changes { section {
            h2 { "Changed lines" }
            p { (prose(&changes.sentence())) }
            (excerpts(&details.changed, changes.never_ran.len()))
            @if let Some(sentence) = changes.sentence_on_files() {
                p { (sentence) }
                ul { @for file in &changes.not_counted { li { code { (file) } } } }
            }
        } }
        section {
            h2 #gaps { "Branches that never ran in functions that did" }
            p.note { "Code comes first if its names speak of consensus and recovery, or if its function ran only under faults." }
            @if details.gaps.1 == 0 { p { "There are none, apart from error paths." } }
            (excerpts(&details.gaps.0, details.gaps.1))
            @if details.error_paths.1 > 0 { details {
                summary { (counted(details.error_paths.1 as u64, "short error path")) ": they only log, pass an error on, or end the program" }
                (excerpts(&details.error_paths.0, details.error_paths.1))
            } }
        }
        (under_faults(details))
        (files(details))
    };
    document(&format!("Line coverage · {subject}"), &[STYLE, OWN_STYLE], &main, &html! {}, &[])
}

fn under_faults(Details { groups, calm_runs, .. }: &Details) -> Markup {
    let group = |group: &FaultGroup| {
        let title = if group.faults.is_empty() { "various faults".into() } else { group.faults.join(" + ") };
        html! { details {
            summary { strong { (title) } ": " (counted(group.lines, "line")) }
            (excerpts(&group.places.0, group.places.1))
        } }
    };
    let (first, rest) = groups.split_at(groups.len().min(GROUPS_MAX));
    html! { section {
        h2 #faults { "Code that ran only under faults" }
        p.note {
            "It did not run in a short trial of each workload without faults"
            @if *calm_runs > 0 { ", nor in " (counted(*calm_runs, "other run")) " without faults" }
            ". A group names the faults that all runs had which reached its code. With few runs, these can be more than the code needs. "
            "Code that needs only time or an option is here too."
        }
        @if groups.is_empty() { p { "There is none." } }
        @for one in first { (group(one)) }
        @if !rest.is_empty() { details {
            summary { (counted(rest.len() as u64, "smaller group")) }
            @for one in rest { (group(one)) }
        } }
    } }
}

fn files(Details { functions, files, .. }: &Details) -> Markup {
    let columns = [
        Text("file, and its functions that never ran"),
        Number("lines"),
        Number("ran"),
        Number("only under faults"),
    ];
    let rows = html! { @for file in files { tr {
        td { (file.name) @if !file.unused.is_empty() { small { (file.unused.join(", ")) } } }
        @for count in file.counts { td.number { (grouped(count)) } }
    } } };
    html! { section {
        h2 #functions { "Functions that never ran" }
        p.note { "The list has the longest ones whose names speak of consensus and recovery. The table of the files has all." }
        ul { @for function in functions { li { code { (function) } } } }
        details { summary { (counted(files.len() as u64, "file")) } (table("Files", &columns, &rows)) }
    } }
}

/// The first of `total` places.
fn excerpts(shown: &[Excerpt], total: usize) -> Markup {
    let (first, rest) = shown.split_at(shown.len().min(OPEN_MAX));
    html! {
        @for one in first { (excerpt(one)) }
        @if !rest.is_empty() { details { summary { (rest.len()) " more" } @for one in rest { (excerpt(one)) } } }
        @if total > shown.len() { p.note { "The page leaves out " (counted((total - shown.len()) as u64, "further place")) "." } }
    }
}

fn excerpt(Excerpt { place, remark, lines }: &Excerpt) -> Markup {
    html! { div.excerpt {
        p { code { (place) } @if !remark.is_empty() { small { (remark) } } }
        pre tabindex="0" { @for (number, mark, text) in lines {
            span.never[*mark == Mark::Never].ran[*mark == Mark::Ran] { i { (number) } (text) }
        } }
    } }
}

impl LineCoverage {
    /// A section of the page of a night.
    pub(crate) fn section(&self) -> Markup {
        html! { section {
            h2 { "Line coverage" }
            @for (sentence, items) in self.paragraphs() {
                p { (prose(&sentence)) }
                @if !items.is_empty() { ul { @for item in items { li { code { (item) } } } } }
            }
            p { a href=(PAGE) { "The page with the source" } }
        } }
    }
}
