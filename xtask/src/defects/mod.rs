//! `cargo xtask defects measure`: how soon each planted bug is found, and by what.
//!
//! A measurement is a number of searches for each bug. Each result is a line of `defects.jsonl` in the store, so an interrupted measurement
//! continues where it stopped. `search` makes one search, `outside` describes the node for one without traces, and
//! `table` shows the results.

mod outside;
mod search;
mod table;

use std::fs;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use rafture::error::Error;
use rafture::for_xtask::{Journal, Layout, Runner, processors, require, unwritable};
use rafture_checker::verdict::Verdict;
use rafture_nemesis::duration::{Span, time_limit};
use rafture_node::rules::{Defect, Rules};

use crate::git;
use search::{Method, Searched, Task};
use table::Row;

/// The file with all results, in the store.
const RESULTS: &str = "defects.jsonl";
/// The node without a change.
const CORRECT: Defect = Defect {
    id: "correct",
    tier: 0,
    change: "the node without any change",
    symptom: "nothing",
    faults: "none",
    source: "",
    file: "",
    rules: Rules::ALL,
};

/// Measure the search for the planted bugs that `rafture defects` lists
#[derive(Debug, Subcommand)]
pub(crate) enum DefectsCommand {
    /// Search for planted bugs, and print how soon each is found
    Measure(MeasureArguments),
}

#[derive(Debug, Args)]
pub(crate) struct MeasureArguments {
    /// Planted bugs, legal changes, `ok-all` for all legal changes at once, or `correct` for the node without a change [default: all bugs]
    #[arg(value_name = "ID")]
    ids: Vec<String>,
    /// Search for the bugs of these tiers; 0 stands for the legal changes and the correct node
    #[arg(long, value_delimiter = ',', conflicts_with = "ids", value_parser = clap::value_parser!(u8).range(..=5))]
    tier: Vec<u8>,
    /// Where and how to search
    #[arg(long, value_enum, default_value = "sim")]
    method: Method,
    /// Searches for each bug
    #[arg(long, default_value_t = 3, value_name = "COUNT")]
    seeds: u64,
    /// Longest search: CPU time in simulation, or the time with faults of all its runs
    #[arg(long, default_value = "1m", value_name = "DURATION", value_parser = time_limit)]
    budget: Span,
    /// With real processes: shrink each finding for this long. Simulation always shrinks
    #[arg(long, value_name = "DURATION", value_parser = time_limit)]
    shrink: Option<Span>,
    /// Searches at the same time [default: one for each CPU; 1 for the methods real, outside and bare]
    #[arg(long, value_name = "COUNT")]
    jobs: Option<usize>,
    /// Folder of all runs and results; searches that it already has are not made again
    #[arg(long, default_value = "runs", value_name = "FOLDER")]
    store: PathBuf,
    /// Also write a page with all results in the store
    #[arg(long, value_name = "FILE.md")]
    output: Option<PathBuf>,
    /// Print one JSON object for each bug, each on one line
    #[arg(long)]
    json: bool,
}

impl MeasureArguments {
    fn defects(&self) -> Result<Vec<Defect>, Error> {
        if !self.ids.is_empty() {
            let parse = |id: &String| if id == CORRECT.id { Ok(CORRECT) } else { id.parse() };
            return self.ids.iter().map(parse).collect::<Result<_, _>>().map_err(Error::Argument);
        }
        let is_chosen =
            |defect: &&Defect| self.tier.contains(&defect.tier) || self.tier.is_empty() && defect.is_bug();
        let all = Defect::ALL.iter().chain(Defect::LEGAL).chain([&Defect::ALL_LEGAL, &CORRECT]);
        Ok(all.filter(is_chosen).copied().collect())
    }
}

pub(crate) fn measure(arguments: &MeasureArguments) -> Result<Verdict, Error> {
    let (defects, method, budget) = (arguments.defects()?, arguments.method, arguments.budget);
    require((1..=10_000).contains(&arguments.seeds), "`--seeds` must be 1 to 10000 (hint: --seeds 3)")?;
    let is_simulated = matches!(method, Method::Sim | Method::Plain | Method::General);
    require(
        !is_simulated || arguments.shrink.is_none(),
        "`--shrink` is for real processes, because simulation always shrinks (hint: --method real)",
    )?;
    table::PAGE.require_replaceable(arguments.output.as_deref())?;
    let task = |defect: &Defect, seed| Task { id: defect.id.into(), method, budget, seed };
    let round = |seed| defects.iter().map(move |defect| (defect, task(defect, seed)));
    // One search of every bug before the second of any.
    let tasks: Vec<(&Defect, Task)> = (1..=arguments.seeds).flat_map(round).collect();
    let store = &arguments.store;
    fs::create_dir_all(store).map_err(unwritable(store))?;
    let journal = || Journal::open(store.join(RESULTS), Layout::Lines(|search: &Searched| search.task.key()));
    // Clusters on the real clock would change each other's timing.
    let is_real_time = matches!(method, Method::Real | Method::Outside | Method::Bare);
    let jobs = arguments.jobs.unwrap_or(if is_real_time { 1 } else { processors() });
    let commit = git::commit_before("now");
    let keyed = tasks.iter().map(|(defect, task)| (task.key(), (defect, task)));
    Runner::new(jobs).resume(&journal()?, keyed, |(defect, task)| {
        let search = Searched::make(defect, task, store, arguments.shrink, commit.clone())?;
        let found = search.finding.as_ref().map_or("nothing found", |found| &found.sentence);
        let line = format!("{defect}, search {}, after {:.2} s: {found}", task.seed, search.seconds);
        Ok((search, line))
    })?;
    // Read again, because other measurements may share the store.
    let searches = journal()?.all()?;
    if let Some(output) = &arguments.output {
        fs::write(output, table::page(&searches)).map_err(unwritable(output))?;
    }
    let asked = searches.iter().filter(|search| tasks.iter().any(|(_, task)| *task == search.task));
    let rows = Row::all(&asked.collect::<Vec<_>>());
    match arguments.json {
        true => rows.iter().for_each(|row| println!("{}", row.json())),
        false => print!("{}", table::terminal(&rows)),
    }
    Ok(Verdict::worst(rows.iter().map(Row::verdict)))
}
