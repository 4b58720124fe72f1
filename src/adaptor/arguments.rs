//! The flags of `rafture sim`.

use std::path::PathBuf;

use clap::Args;
use rafture_node::rules::Defect;
use rafture_simulated_node::adaptor::NAME;
use rafture_simulator::Subject;
use regex::Regex;

use super::Instance;
use crate::command_line::quoted;
use crate::duration::{Span, time_limit};
use crate::error::Error;
use crate::run::pairs;
use crate::workers;

const THREADS_MAX: usize = 256;

/// Simulate any library with --adaptor, or the built-in node, deterministically: thousands of runs in a minute
#[derive(Debug, Args)]
pub(crate) struct SimArguments {
    /// A shipped adaptor such as `etcd-raft` or `raft-rs@0.6.0`, a command such as `python3 adaptor.py`, or `rafture` for the built-in node
    #[arg(long, value_name = "COMMAND", default_value = NAME)]
    pub(super) adaptor: String,
    /// A solution of MIT's Raft lab (6.5840 or 6.824), unchanged: runs the lab's scenarios, then searches
    #[arg(long, value_name = "FOLDER", conflicts_with_all = ["adaptor", "defect"])]
    pub(super) lab: Option<String>,
    /// Planted bug of the built-in node to switch on (see `rafture defects`)
    #[arg(long, value_name = "ID")]
    pub(super) defect: Option<Defect>,
    /// Search for this long [default: 1m, or no limit with --seeds or --cpu-time]
    #[arg(long, value_name = "DURATION", value_parser = time_limit, conflicts_with = "scenario")]
    pub(super) budget: Option<Span>,
    /// Search until rafture and the adaptor have used this much CPU time, however busy the machine is
    #[arg(long, value_name = "DURATION", value_parser = time_limit, conflicts_with = "scenario")]
    pub(super) cpu_time: Option<Span>,
    /// Number of runs [default: as many as --budget allows]
    #[arg(long, value_name = "COUNT", conflicts_with = "scenario")]
    pub(super) seeds: Option<u64>,
    /// Seed of all random choices
    #[arg(long, default_value_t = 1)]
    pub(super) seed: u64,
    /// Number of initial members [default: the seed decides]
    #[arg(long)]
    pub(super) nodes: Option<usize>,
    /// Kinds of faults, such as `kill,partition`; `all`; or `none` [default: the seed decides]
    #[arg(long)]
    faults: Option<String>,
    /// Turn faults, features, calls or checks off, such as `kill,match-index`
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    without: Vec<String>,
    /// Give a setting of the adaptor one value in all runs; repeatable
    #[arg(long, value_name = "NAME=VALUE")]
    option: Vec<String>,
    /// Fail also for a rule that is stricter than safety, such as a next index behind the match index; otherwise that is a warning
    #[arg(long)]
    strict: bool,
    /// Go on until a signature matches this regular expression; other violations still fail the search; repeatable
    #[arg(long, value_name = "PATTERN", value_parser = pattern, conflicts_with_all = ["scenario", "keep_going"])]
    pub(super) look_for: Vec<Regex>,
    /// Go on after a finding, and keep the smallest case of each signature
    #[arg(long, conflicts_with = "scenario")]
    pub(super) keep_going: bool,
    /// A file with one accepted finding on each line, such as `fresh-read with lease=true`; only other findings fail
    #[arg(long, value_name = "FILE", conflicts_with = "scenario")]
    pub(super) known: Option<PathBuf>,
    /// Repeat a case that a search has saved
    #[arg(
        long,
        value_name = "FILE",
        conflicts_with_all = ["budget", "cpu_time", "keep_going", "option", "seed", "seeds", "nodes", "faults", "scenario"]
    )]
    pub(super) case: Option<PathBuf>,
    /// Simulate a scenario by its name, `all`, or print their `list`
    #[arg(long, value_name = "NAME")]
    pub(super) scenario: Option<String>,
    /// Print every event of a --case or a --scenario
    #[arg(long)]
    pub(super) trace: bool,
    /// Runs at the same time [default: one for each CPU]
    #[arg(long, value_name = "COUNT")]
    jobs: Option<usize>,
    /// Folder of all runs; the case and the page of each finding go into STORE/NAME/findings
    #[arg(long, default_value = "runs", value_name = "FOLDER")]
    pub(super) store: PathBuf,
    /// Name of the folder in the store
    #[arg(long, default_value = "sim", value_name = "NAME")]
    pub(super) name: String,
    /// Print one JSON object on one line for each finding, or one for all scenarios
    #[arg(long)]
    pub(super) json: bool,
}

impl SimArguments {
    pub(super) fn jobs(&self) -> usize {
        self.jobs.unwrap_or_else(workers::processors).clamp(1, THREADS_MAX)
    }

    /// The flags that change a scenario, each after a space.
    pub(super) fn narrowing(&self) -> String {
        let flags = [("option", &self.option), ("without", &self.without)];
        let flags = flags.into_iter().flat_map(|(name, values)| {
            values.iter().map(move |value| format!(" --{name} {}", quoted(value)))
        });
        flags.chain(self.strict.then(|| " --strict".into())).collect()
    }

    /// The library as the flags narrow it.
    pub(super) fn subject(&self, instance: &mut Instance) -> Result<Subject, Error> {
        let mut subject = instance.subject().map_err(|error| match &self.lab {
            // Go's own words are on the terminal already, with their line breaks.
            Some(folder) if instance.nodes.program().is_some_and(|program| program.has_died()) => {
                Error::Cluster(format!("cannot run the solution in `{folder}`; the lines above say why"))
            }
            _ => error,
        })?;
        let mut narrow = || {
            self.without.iter().try_for_each(|name| subject.turn_off(name.trim()))?;
            self.nodes.map_or(Ok(()), |nodes| subject.fix_nodes(nodes))?;
            match self.faults.as_deref() {
                None | Some("all") => Ok(()),
                Some("none") => subject.keep_faults(&[]),
                Some(list) => subject.keep_faults(&list.split(',').map(str::trim).collect::<Vec<_>>()),
            }
        };
        narrow().map_err(Error::Argument)?;
        for (name, value) in pairs("option", &self.option)? {
            subject.fix_setting(&name, &value).map_err(Error::Argument)?;
        }
        Ok(if self.strict { subject.strict() } else { subject })
    }
}

/// A regular expression, or what is wrong with it in one line.
pub fn pattern(text: &str) -> Result<Regex, String> {
    Regex::new(text).map_err(|error| {
        let error = error.to_string();
        let last = error.lines().last().unwrap_or_default();
        format!("`{text}` is no regular expression: {}", last.trim_start_matches("error: "))
    })
}
