//! The flags and the files that Figure 16 and the studies have in common.

use std::path::PathBuf;

use clap::Args;
use maud::html;
use rafture::error::Error;
use rafture::for_xtask::{quoted, unwritable};
use rafture_checker::verdict::Verdict;
use rafture_reports::ReportError;
use rafture_reports::page::{SCRIPT, STYLE, command, document, picture};
use rafture_reports::plot::{Chart, charts_png, draw_chart, draw_charts};
use rafture_reports::store::replace;
use rafture_reports::tune::{Source, Timing, Trial, write_csv};
use serde_json::Value;

// A doc comment would replace the description of the command in `--help`.
#[derive(Debug, Args)]
pub(super) struct ExperimentFlags {
    /// Simulated leader failures for each curve or point
    #[arg(long, default_value_t = SIMULATED_TRIALS, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(100..=2_000_000))]
    pub(super) simulated_trials: u64,
    /// Seed of all random choices
    #[arg(long, default_value_t = 1)]
    pub(super) seed: u64,
    /// Folder for the page, the pictures and all results
    #[arg(long, default_value = "target/elections", value_name = "FOLDER")]
    pub(super) output: PathBuf,
    /// Print the results as one JSON object on one line
    #[arg(long)]
    json: bool,
}

pub(super) const SIMULATED_TRIALS: u64 = 20_000;

/// The results of an experiment.
#[derive(Default)]
pub(super) struct Experiment {
    /// The heading.
    pub(super) title: &'static str,
    /// The links and disks of its clusters, in words.
    pub(super) network: String,
    /// The figures, as lines for a terminal.
    pub(super) text: String,
    /// The same as a JSON object.
    pub(super) record: Value,
    /// The name of each file in `plots/`, and the charts in it.
    pub(super) pictures: Vec<(String, Vec<Chart>)>,
    pub(super) trials: Vec<Trial>,
    /// The timing for each value of [`Trial::setting`].
    pub(super) timings: Vec<Timing>,
}

impl Experiment {
    /// Writes all files, and prints the results.
    pub(super) fn report(mut self, flags: &ExperimentFlags) -> Result<Verdict, Error> {
        let words = Vec::from_iter(std::env::args().skip(1).map(|argument| quoted(&argument)));
        let line = format!("cargo xtask {}", words.join(" "));
        (self.record["command"], self.record["network"]) = (line.clone().into(), self.network.clone().into());
        let write = |name: &str, bytes: &[u8]| {
            let path = flags.output.join(name);
            replace(&path, bytes).map_err(unwritable(&path))
        };
        write("experiment.json", format!("{:#}\n", self.record).as_bytes())?;
        for source in Source::ALL {
            let mut table = Vec::new();
            write_csv(&mut table, &self.timings, &self.trials, source)?;
            write(&format!("{}.csv", source.name()), &table)?;
        }
        for (name, charts) in &self.pictures {
            write(&format!("plots/{name}.svg"), draw_charts("", 1, charts).as_bytes())?;
            write(&format!("plots/{name}.png"), &charts_png("", 1, charts).map_err(ReportError::from)?)?;
        }
        write("summary.md", format!("## {}\n\n```\n{}```\n", self.title, self.text).as_bytes())?;
        write("report.html", self.page(&line).as_bytes())?;
        match flags.json {
            true => println!("{}", self.record),
            false => print!("report: {}\n{}", flags.output.join("report.html").display(), self.text),
        }
        Ok(Verdict::Valid)
    }

    fn page(&self, line: &str) -> String {
        let main = html! {
            h1.plain { (self.title) }
            p { (self.network) }
            @for chart in self.pictures.iter().flat_map(|(_, charts)| charts) {
                (picture(&chart.title, &draw_chart(chart)))
            }
            div.scroll { pre { (self.text) } }
            (command("command", line))
            p { a href="experiment.json" { "experiment.json" } " has all results." }
        };
        document(self.title, &[STYLE], &main, &html! {}, &[SCRIPT])
    }
}
