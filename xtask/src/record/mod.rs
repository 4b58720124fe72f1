//! `cargo xtask record`: finds known bugs of real systems again, and writes a page with the results.
//!
//! | module | content |
//! |---|---|
//! | `bugs` | the benchmark as data: bugs with a bad and a good version, and regressions that we put into a good one |
//! | `benchmark` | which attempts are missing, and in which order they are made |
//! | `attempts` | one attempt to find a bug, and its file |
//! | `simulated`, `real`, `nights` | make attempts: in the simulator, with aimed runs, and with nights |
//! | `marks` | counts how often runs get to where a regression would do harm |
//! | `packages` | installs a version of a server |
//! | `table`, `night_table` | judge the attempts, and write their parts of the page |
//! | `controlled` | findings that one aimed command shows, each with a control |

mod attempts;
mod benchmark;
mod bugs;
mod controlled;
mod marks;
mod night_table;
mod nights;
mod packages;
mod real;
mod simulated;
mod table;

use std::fs;
use std::path::PathBuf;

use clap::Args;
use rafture::error::Error;
use rafture::for_xtask::{OutputKind, Shard, require};
use rafture_checker::verdict::Verdict;
use rafture_nemesis::duration::{Span, time_limit};
use rafture_reports::Store;

use bugs::Row;

const TITLE: &str = "# Track record\n";
/// The parts of the page that are measured.
const HEADINGS: [&str; 5] = [
    "## Published bugs",
    "## Findings with a control",
    "## Published bugs in nights",
    "## Regressions in nights",
    "## Marks of regressions",
];
const PAGE: OutputKind = OutputKind {
    flag: "--output",
    // People write the title and the method.
    starts: &[""],
    is_own: |page| page.lines().any(|line| HEADINGS.contains(&line)) || page == TITLE,
};
/// The name that chooses all bugs of the benchmark.
const ALL_BUGS: &str = "bugs";
/// The name that chooses all regressions.
const ALL_REGRESSIONS: &str = "regressions";

/// The text of a part of the page, and its verdict.
type Part = (String, Verdict);

/// Find known bugs of real systems again, and write the page about them
#[derive(Debug, Args)]
pub(crate) struct RecordArguments {
    /// Findings or bugs to look for; a system such as `pysyncobj`; `bugs`; or `regressions` [default: all but the regressions]
    #[arg(value_name = "ID")]
    only: Vec<String>,
    /// Runs that look for each finding with a control
    #[arg(long, default_value_t = 10, value_name = "COUNT")]
    runs: usize,
    /// Runs of each control
    #[arg(long, default_value_t = 20, value_name = "COUNT")]
    controls: usize,
    /// Searches for each bug of the benchmark. With 0, the page shows what the store has, whatever the budgets are
    #[arg(long, default_value_t = 3, value_name = "COUNT")]
    searches: u64,
    /// CPU time of one search in the simulator
    #[arg(long, default_value = "5m", value_name = "DURATION", value_parser = time_limit)]
    budget: Span,
    /// Time of one search with real processes
    #[arg(long, default_value = "15m", value_name = "DURATION", value_parser = time_limit)]
    real_budget: Span,
    /// Search the servers with nights that choose their own runs, instead of aimed runs
    #[arg(long, conflicts_with_all = ["runs", "controls", "budget"])]
    nights: bool,
    /// Leave the regressions off, and count how often the runs get to where they would do harm
    #[arg(long, conflicts_with_all = ["runs", "controls", "budget"])]
    marks: bool,
    /// Take the bugs from this file, and no others; repeatable
    #[arg(long, value_name = "FILE.toml", conflicts_with_all = ["runs", "controls"])]
    bugs: Vec<PathBuf>,
    /// Make only the I-th of N parts; `rafture campaign merge` joins the stores
    #[arg(long, default_value = "1/1", value_name = "I/N")]
    shard: Shard,
    /// Runs at the same time
    #[arg(long, default_value_t = 1, value_name = "COUNT")]
    jobs: usize,
    /// Folder of all runs. Those that are there already count
    #[arg(long, default_value = "runs", value_name = "FOLDER")]
    store: PathBuf,
    /// File for the page; only the sections that are measured change [default: print it]
    #[arg(long, value_name = "FILE.md")]
    output: Option<PathBuf>,
}

impl RecordArguments {
    /// Whether something with these names is chosen.
    fn has(&self, names: &[&str]) -> bool {
        self.only.is_empty() || self.only.iter().any(|name| names.contains(&name.as_str()))
    }

    fn has_row(&self, row: &Row<'_>) -> bool {
        let Row { system, bug } = row;
        if self.marks {
            return !bug.marks.is_empty() && self.has(&[ALL_REGRESSIONS, &system.id, &bug.id]);
        }
        if bug.is_regression() {
            let is_default = self.only.is_empty() && self.bugs.is_empty();
            return !is_default && self.has(&[ALL_REGRESSIONS, &system.id, &bug.id]);
        }
        let suits_nights = row.server().is_some() && bug.missed.is_none();
        self.has(&[ALL_BUGS, &system.id, &bug.id]) && (suits_nights || !self.nights)
    }
}

/// Makes the missing runs, and writes the page. Returns `invalid` if a control or a good version failed, and `unknown` if a bug was not found.
pub(crate) fn record(arguments: &RecordArguments) -> Result<Verdict, Error> {
    let systems = bugs::systems(&arguments.bugs)?;
    let findings = if arguments.bugs.is_empty() { controlled::ids() } else { Vec::new() };
    let mut names: Vec<&str> =
        findings.iter().map(String::as_str).chain([ALL_BUGS, ALL_REGRESSIONS]).collect();
    names.extend(systems.iter().map(|system| system.id.as_str()));
    let mut rows = bugs::rows(&systems);
    let unknown =
        |name: &&String| !names.contains(&name.as_str()) && rows.iter().all(|row| row.bug.id != **name);
    if let Some(name) = arguments.only.iter().find(unknown) {
        let hint = format!("one of {}, or a bug of benches/published-bugs.md", names.join(", "));
        return Err(Error::Argument(format!("there is no finding `{name}` (hint: {hint})")));
    }
    rows.retain(|row| arguments.has_row(row));
    require(
        !arguments.marks || !rows.is_empty(),
        "only regressions with a `mark` have marks (hint: `cargo xtask record regressions --marks`)",
    )?;
    require(
        !arguments.nights || !rows.is_empty(),
        "nights search only for bugs of servers that aimed runs find (hint: leave out --nights)",
    )?;

    PAGE.require_replaceable(arguments.output.as_deref())?;
    let store = Store::open(&arguments.store)?;
    let has_findings =
        !arguments.nights && !arguments.marks && findings.iter().any(|id| arguments.has(&[id]));
    let controlled = has_findings.then(|| controlled::record(arguments, &store)).transpose()?;
    let (regressions, published): (Vec<_>, Vec<_>) = rows.iter().partition(|row| row.bug.is_regression());
    let measure = |rows: &[Row<'_>]| {
        (!rows.is_empty()).then(|| benchmark::record(rows, arguments, store.path())).transpose()
    };
    let (published, regressions) = (measure(&published)?, measure(&regressions)?);
    let parts = match arguments.nights {
        _ if arguments.marks => [None, None, None, None, regressions],
        true => [None, controlled, published, regressions, None],
        false => [published, controlled, None, regressions, None],
    };
    let verdict = Verdict::worst(parts.iter().flatten().map(|(_, verdict)| *verdict));
    let parts = parts.map(|part| part.map(|(text, _)| text));
    match &arguments.output {
        None => print!("{}", page(&parts, "")),
        Some(file) => {
            let earlier = file.is_file().then(|| fs::read_to_string(file).ok()).flatten();
            // No rename: that would replace a link or a device.
            rafture_reports::store::create_folders(file.parent().unwrap_or(file))
                .and_then(|()| fs::write(file, page(&parts, &earlier.unwrap_or_default())))
                .map_err(|source| Error::UnwritableFile(file.clone(), source))?;
        }
    }
    Ok(verdict)
}

/// The `earlier` page with these parts. Its other sections stay, because people write the method there.
fn page(parts: &[Option<String>], earlier: &str) -> String {
    let mut page = if earlier.is_empty() { TITLE.into() } else { earlier.to_owned() };
    for (heading, part) in HEADINGS.iter().zip(parts) {
        let Some(text) = part else { continue };
        let heading = format!("\n{heading}\n\n");
        let (before, rest) = page.split_once(&heading).unwrap_or((&page, ""));
        let after = rest.find("\n## ").map_or("", |next| &rest[next..]);
        page = format!("{before}{heading}{text}{after}");
    }
    page
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_that_is_not_measured_stays() {
        let [old, new, other] = ["old\n\n### a\n", "new\n", "other\n"].map(|text| Some(text.to_owned()));
        let earlier = page(&[old.clone(), other.clone()], "");
        assert_eq!(page(&[new.clone(), None], &earlier), page(&[new.clone(), other], ""));
        assert_eq!(page(&[None, new.clone()], &earlier), page(&[old, new], ""));
        assert_eq!(page(&[None, None], &earlier), earlier);
    }

    #[test]
    fn a_measurement_replaces_the_results_in_the_manual_and_keeps_the_method() {
        let manual = include_str!("../../../benches/server-failures.md");
        let new = page(&[None, Some("two\n".into())], manual);
        let headings = |page: &str| page.matches("\n## ").count();
        assert_eq!(headings(&new), headings(manual));
        assert!(!new.contains("### etcd-leases") && new.contains("`cargo xtask record ID"), "{new}");
    }
}
