//! `rafture defects`: lists the planted bugs, and measures how soon each is found, and by what.
//!
//! A measurement is a number of searches for each bug. Each result is a line of `defects.jsonl` in the store, so an interrupted measurement
//! continues where it stopped. `trial` makes one search, `outside` describes the node for one without traces, and
//! `table` shows the results. `mixes` is an older kind of measurement.

mod mixes;
mod outside;
mod table;
mod trial;

use std::fs;
use std::io::Write as _;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use rafture_checker::verdict::Verdict;
use rafture_node::rules::{Defect, Rules};
use serde_json::json;
use tokio::sync::watch;

use super::journal::{Journal, Layout, unwritable};
use super::runner::Runner;
use crate::duration::{Span, time_limit};
use crate::error::{Error, require};
use crate::{git, workers};
use mixes::MixArguments;
use table::Row;
use trial::{Method, Task, Trial};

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

/// List the planted bugs of the built-in node, or measure how soon each is found
#[derive(Debug, Args)]
pub struct DefectsArguments {
    #[command(subcommand)]
    command: Option<DefectsCommand>,
    #[command(flatten)]
    mixes: MixArguments,
    /// Print one JSON object for each bug, each on one line
    #[arg(long, global = true)]
    json: bool,
}

#[derive(Debug, Subcommand)]
enum DefectsCommand {
    /// Search for planted bugs, and print how soon each is found
    Measure(MeasureArguments),
}

#[derive(Debug, Args)]
struct MeasureArguments {
    /// Planted bugs, legal changes, `ok-all` for all legal changes at once, or `correct` for the node without a change [default: all bugs]
    #[arg(value_name = "ID")]
    ids: Vec<String>,
    /// Search for the bugs of these tiers; 0 stands for the legal changes and the correct node
    #[arg(long, value_delimiter = ',', conflicts_with = "ids", value_parser = clap::value_parser!(u8).range(..=5))]
    tier: Vec<u8>,
    /// Where and how to search
    #[arg(long, value_enum, default_value = "sim", group = "methods")]
    method: Method,
    /// Short for `--method sim`
    // It is not in the group, because `--sim --plain` is a released spelling.
    #[arg(long, conflicts_with_all = ["method", "real", "exact", "outside", "bare", "general"])]
    sim: bool,
    /// Short for `--method real`
    #[arg(long, group = "methods")]
    real: bool,
    /// Short for `--method exact`
    #[arg(long, group = "methods")]
    exact: bool,
    /// Short for `--method outside`
    #[arg(long, group = "methods")]
    outside: bool,
    #[arg(long, group = "methods", hide = true)]
    plain: bool,
    #[arg(long, group = "methods", hide = true)]
    bare: bool,
    #[arg(long, group = "methods", hide = true)]
    general: bool,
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
}

/// Lists or measures the planted bugs.
pub(crate) fn defects(
    arguments: &DefectsArguments,
    stop: impl FnOnce() -> Result<watch::Receiver<bool>, Error>,
) -> Result<Verdict, Error> {
    if arguments.mixes.measure {
        require(
            arguments.command.is_none(),
            "`--measure` and `measure` exclude each other (hint: leave one out)",
        )?;
        return mixes::measure(&arguments.mixes, arguments.json, stop);
    }
    let Some(DefectsCommand::Measure(measured)) = &arguments.command else {
        // The reader, such as `head`, may not want all of it.
        let _ = std::io::stdout().write_all(list(arguments.json).as_bytes());
        return Ok(Verdict::Valid);
    };
    measure(measured, arguments.json)
}

fn list(is_json: bool) -> String {
    let describe = |defect: &Defect| {
        let Defect { id, tier, change, symptom, faults, source, file, .. } = defect;
        let file = format!("node/src/{file}");
        if is_json {
            let object = json!({
                "id": id, "tier": tier, "change": change, "symptom": symptom, "faults": faults, "source": source,
                "file": file, "benign": !defect.is_bug(),
            });
            return format!("{object}\n");
        }
        let effect = match defect.is_bug() {
            true => format!("{symptom}; needs {faults}; tier {tier}"),
            false if defect.rules == Rules::ALL => "no bug; the node always does this".into(),
            false => "no bug; no check may report it".into(),
        };
        format!("{id:<18} {change}\n{0:18} {effect}\n{0:18} {source}; {file}\n", "")
    };
    let hint = format!("\nto find one: rafture run --defect {} --time-limit 60s\n", Defect::ALL[0]);
    Defect::listed().map(describe).chain((!is_json).then_some(hint)).collect()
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

    fn method(&self) -> Method {
        let flags = [
            (self.plain, Method::Plain),
            (self.sim, Method::Sim),
            (self.real, Method::Real),
            (self.exact, Method::Exact),
            (self.outside, Method::Outside),
            (self.bare, Method::Bare),
            (self.general, Method::General),
        ];
        flags.into_iter().find_map(|(is_given, method)| is_given.then_some(method)).unwrap_or(self.method)
    }
}

fn measure(arguments: &MeasureArguments, is_json: bool) -> Result<Verdict, Error> {
    let (defects, method, budget) = (arguments.defects()?, arguments.method(), arguments.budget);
    require((1..=10_000).contains(&arguments.seeds), "`--seeds` must be 1 to 10000 (hint: --seeds 3)")?;
    table::PAGE.require_replaceable(arguments.output.as_deref())?;
    let task = |defect: &Defect, seed| Task { id: defect.id.into(), method, budget, seed };
    let round = |seed| defects.iter().map(move |defect| (defect, task(defect, seed)));
    // One search of every bug before the second of any.
    let tasks: Vec<(&Defect, Task)> = (1..=arguments.seeds).flat_map(round).collect();
    let store = &arguments.store;
    fs::create_dir_all(store).map_err(unwritable(store))?;
    let journal = || Journal::open(store.join(RESULTS), Layout::Lines(|trial: &Trial| trial.task.key()));
    // Clusters on the real clock would change each other's timing.
    let is_real_time = matches!(method, Method::Real | Method::Outside | Method::Bare);
    let jobs = arguments.jobs.unwrap_or(if is_real_time { 1 } else { workers::processors() });
    let commit = git::commit_before("now");
    let keyed = tasks.iter().map(|(defect, task)| (task.key(), (defect, task)));
    Runner::new(jobs).resume(&journal()?, keyed, |(defect, task)| {
        let trial = Trial::make(defect, task, store, arguments.shrink, commit.clone())?;
        let found = trial.finding.as_ref().map_or("nothing found", |found| &found.sentence);
        let line = format!("{defect}, search {}, after {:.2} s: {found}", task.seed, trial.seconds);
        Ok((trial, line))
    })?;
    // Read again, because other measurements may share the store.
    let trials = journal()?.all()?;
    if let Some(output) = &arguments.output {
        fs::write(output, table::page(&trials)).map_err(unwritable(output))?;
    }
    let asked = trials.iter().filter(|trial| tasks.iter().any(|(_, task)| *task == trial.task));
    let rows = Row::all(&asked.collect::<Vec<_>>());
    match is_json {
        true => rows.iter().for_each(|row| println!("{}", row.json())),
        false => print!("{}", table::terminal(&rows)),
    }
    Ok(Verdict::worst(rows.iter().map(Row::verdict)))
}
