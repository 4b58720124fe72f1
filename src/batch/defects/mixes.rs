//! `rafture defects --measure`: compares mixes of faults. Each planted bug runs under each mix, with the same seeds.
//!
//! This was the first form of the benchmark. `rafture defects measure` is the better one, so the flags are hidden.

use std::fs;
use std::path::{Path, PathBuf};

use clap::Args;
use rafture_checker::verdict::Verdict;
use rafture_nemesis::hosts::NetworkChoice;
use rafture_node::rules::Defect;
use rafture_reports::Results;
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::batch::runner::{Done, Runner};
use crate::duration::{Span, time_limit};
use crate::error::Error;
use crate::run::{self, Arguments, RunPlan};

#[derive(Debug, Args)]
#[group(requires = "measure")]
pub(super) struct MixArguments {
    #[arg(long, hide = true)]
    pub(super) measure: bool,
    #[arg(long, hide = true, default_value = "kill,pause,partition")]
    mix: Vec<String>,
    #[arg(long, hide = true, value_delimiter = ',')]
    only: Vec<Defect>,
    /// Each seed from 1 on is one run.
    #[arg(long, hide = true, default_value_t = 3)]
    seeds: u64,
    #[arg(long, hide = true, default_value = "30s", value_parser = time_limit)]
    time_limit: Span,
    #[arg(long, hide = true, default_value = "1s", value_parser = time_limit)]
    interval: Span,
    #[arg(long, hide = true)]
    rate: Option<f64>,
    #[arg(long, hide = true, default_value = "runs")]
    store: PathBuf,
    /// Without it, each run is deleted when it has its verdict.
    #[arg(long, hide = true)]
    keep: bool,
}

/// Makes the runs, and prints how many found their bug. A bug that was missed is only a figure.
pub(super) fn measure(
    arguments: &MixArguments,
    is_json: bool,
    stop: impl FnOnce() -> Result<watch::Receiver<bool>, Error>,
) -> Result<Verdict, Error> {
    let defects = if arguments.only.is_empty() { Defect::ALL } else { &arguments.only };
    for mix in &arguments.mix {
        defects.iter().try_for_each(|defect| arguments.plan(mix, defect, 1, &arguments.store).map(drop))?;
    }
    run::process::prepare_run(NetworkChoice::Auto);
    let (stop, mut rows) = (stop()?, Vec::new());
    // The runs are made in this process, so only one at a time.
    let runner = Runner { interrupt: Some(stop.clone()), ..Runner::new(1) };
    for mix in &arguments.mix {
        let (mut all, mut cells, mut lines) = (Vec::new(), Vec::new(), String::new());
        for defect in defects {
            let runs = runner.run(1..=arguments.seeds, |seed| arguments.run(mix, defect, seed, &stop))?;
            let (mut cell, line) = figures(&runs);
            cell["id"] = defect.id.into();
            cells.push(cell);
            lines += &format!("  {:<18} {line}\n", defect.id);
            all.extend(runs);
        }
        let (mut row, line) = figures(&all);
        (row["faults"], row["defects"]) = (json!(mix), json!(cells));
        rows.push(row);
        if !is_json {
            print!("{mix}: {line}\n{lines}");
        }
    }
    if is_json {
        println!("{}", json!({ "mixes": rows }));
    }
    Ok(Verdict::Valid)
}

impl MixArguments {
    fn plan(&self, mix: &str, defect: &Defect, seed: u64, store: &Path) -> Result<RunPlan, Error> {
        RunPlan::new(&Arguments {
            faults: Some(mix.into()),
            defect: Some(defect.id.into()),
            seed,
            time_limit: Some(self.time_limit),
            interval: self.interval,
            rate: self.rate,
            store: store.to_owned(),
            name: Some("defects".into()),
            keep: run::Keep::All,
            ..Arguments::default()
        })
    }

    fn run(&self, mix: &str, defect: &Defect, seed: u64, stop: &watch::Receiver<bool>) -> Done<Results> {
        let scratch = self.store.join(format!(".rafture-defects-{}", std::process::id()));
        let plan = self.plan(mix, defect, seed, if self.keep { &self.store } else { &scratch })?;
        let finished = run::make(&plan, std::env::current_exe()?, stop.clone());
        // With `--keep` it does not exist.
        let _ = fs::remove_dir_all(scratch);
        let results = finished?.into_results()?;
        let Results { verdict, seconds, .. } = results;
        Ok((results, format!("{mix}: {defect} with seed {seed}: {verdict} after {seconds:.1} s")))
    }
}

/// How many of the runs found their bug and how soon, as JSON and as text. Of two middle times, the later one is the median.
fn figures(runs: &[Results]) -> (Value, String) {
    let found = runs.iter().filter(|run| run.verdict == Verdict::Invalid);
    let mut seconds: Vec<f64> = found.map(|run| run.seconds).collect();
    seconds.sort_by(f64::total_cmp);
    let (found, runs, median) = (seconds.len(), runs.len(), seconds.get(seconds.len() / 2));
    let time = median.map(|seconds| format!(", median {seconds:.1} s")).unwrap_or_default();
    (json!({ "found": found, "runs": runs, "median_s": median }), format!("{found} of {runs} found{time}"))
}
