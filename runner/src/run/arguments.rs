//! The flags of `rafture run`, each with its value. `flags` makes them from what was typed, and `plan` checks them.

use std::collections::BTreeMap;
use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::{Parser, ValueEnum};
use rafture_checker::consistency::Consistency;
use rafture_checker::models::ModelKind;
use rafture_nemesis::hosts::NetworkChoice;
use rafture_workloads::load::CLIENTS_MAX;
use rafture_workloads::systems::{self, System};
use rafture_workloads::workload::{self, Workload};
use serde::{Deserialize, Serialize};

use super::flags::{OBSERVER, OnOrOff, SELF_CHECKS, Switch};
use super::{FaultList, SystemName};
use crate::duration::{Range, Span, time_limit};
use crate::error::{Error, require};

/// The default of `--serve-within`.
const SERVE_WITHIN: Duration = Duration::from_secs(10);
/// The default of `--time-limit`, if there is no schedule.
pub(super) const TIME_LIMIT: Span = Span(Duration::from_secs(30));
/// A larger file is neither a schedule nor a campaign.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// Make one run: start a cluster, inject faults, check the history, write a report
// The fields are also the keys of `plan.json`. The plan has the labels as a map. `pack` and `json` concern one command, and not the runs
// that `shrink` or `replay` make from its plan. A new field needs a default, because stored plans do not have it.
#[derive(Debug, Clone, Parser, Serialize, Deserialize)]
pub struct Arguments {
    /// System under test (see `rafture systems`); NAME@VERSION installs that version
    #[arg(long, default_value = "rafture", value_name = "NAME")]
    pub system: SystemName,
    /// Option of the system (see `rafture systems`); repeatable
    #[arg(long = "option", value_name = "NAME=VALUE")]
    pub options: Vec<String>,
    /// Another program of the same system, such as an older etcd, or its unpacked archive
    #[arg(long, value_name = "PATH")]
    pub program: Option<PathBuf>,
    /// Number of nodes
    #[arg(long, default_value_t = 5)]
    pub nodes: usize,
    /// What clients do (see `rafture systems`); several at once: `bank,set`
    #[arg(long, default_value = "register", value_name = "NAME")]
    pub workload: String,
    /// What the history must satisfy, such as `sequential` or `snapshot-isolation` [default: the strongest for the workload]
    #[arg(long, value_name = "NAME")]
    pub consistency: Option<String>,
    /// Faults, such as `kill@leader,partition`, or `none` [default: kill,pause,partition, power-loss if possible, and more in runs of 45s]
    #[arg(long)]
    pub faults: Option<FaultList>,
    /// Inject these faults densely, a few kinds at a time, as fast as the cluster makes progress
    #[arg(long, on_or_off(), action = clap::ArgAction::Set, default_value_t, hide_default_value = true)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub storm: bool,
    /// Take the faults from this file; each run stores its own as `schedule.toml`
    #[arg(long = "schedule", value_name = "FILE.toml")]
    pub schedule_file: Option<PathBuf>,
    /// Mean time between faults
    #[arg(long, default_value = "2s", value_name = "DURATION", value_parser = time_limit)]
    pub interval: Span,
    /// How long faults are injected [default: 30s, or as scheduled]
    #[arg(long, value_name = "DURATION", value_parser = time_limit)]
    pub time_limit: Option<Span>,
    /// How long the load continues without faults
    #[arg(long, default_value = "2s", value_name = "DURATION", value_parser = time_limit)]
    pub recovery_time: Span,
    /// Number of clients; `2n` is two per node
    #[arg(long, default_value = "10", value_name = "COUNT")]
    pub concurrency: String,
    /// Operations per second (open loop) [default: closed loop]
    #[arg(long, value_name = "PER SECOND")]
    pub rate: Option<f64>,
    /// Time until an operation without answer is `info` [default: 200ms, or more while answers are slow]
    #[arg(long, value_name = "DURATION")]
    pub operation_timeout: Option<Span>,
    /// File with the machines for the nodes, one in each line as for ssh: `root@node1`
    #[arg(long, value_name = "FILE")]
    pub hosts: Option<PathBuf>,
    /// Folder with checks of your own: programs named `anytime_*`, `eventually_*` or `finally_*`, which exit with 1 for a violation
    #[arg(long, value_name = "FOLDER")]
    pub checks: Option<PathBuf>,
    /// Seed of operations, schedule and targets [default: random]
    #[arg(long, default_value_t = random_seed(), hide_default_value = true)]
    pub seed: u64,
    /// Network of the nodes: auto, netns or proxy
    #[arg(long, default_value = "auto")]
    pub network: String,
    /// Folder of all runs
    #[arg(long, default_value = "runs", value_name = "FOLDER")]
    pub store: PathBuf,
    /// Also try the crashes that could have happened: restart the nodes on their data of many instants, for up to this time [default: 30s]
    #[arg(long, value_name = "DURATION", value_parser = time_limit, num_args = 0..=1, default_missing_value = "30s")]
    pub crash_images: Option<Span>,
    /// Record the run in a deterministic VM, so that `rafture replay` repeats it exactly
    #[arg(long, on_or_off(), action = clap::ArgAction::Set, default_value_t, hide_default_value = true)]
    #[serde(default)]
    pub exact: bool,
    /// Give the threads of that VM random priorities, which explores more interleavings
    #[arg(long, value_name = "SEED", value_parser = clap::value_parser!(u64).range(1..))]
    pub disturb: Option<u64>,
    /// With --exact or --crash-images: write a file that repeats the run or its failed image on another machine: `rafture replay FILE`
    #[arg(long, on_or_off())]
    #[serde(skip)]
    pub pack: bool,
    /// Further file or folder for that VM; repeatable
    #[arg(long, value_name = "PATH")]
    #[serde(default)]
    pub with: Vec<PathBuf>,
    /// Linux kernel of that VM [default: the installed one, or that of the distribution]
    #[arg(long, value_name = "PATH")]
    pub kernel: Option<PathBuf>,
    /// Name of the run in the store [default: system and workload]
    #[arg(long)]
    pub name: Option<String>,
    /// Files to keep of a valid run; any other run keeps all files
    #[arg(long, value_enum, default_value_t)]
    pub keep: Keep,
    /// Label for reports, such as `commit=4f2a9c1`; repeatable
    #[arg(long = "label", value_name = "NAME=VALUE")]
    #[serde(skip)]
    pub labels: Vec<String>,
    /// Range of election timeouts
    #[arg(long, default_value = "150ms..300ms", value_name = "RANGE")]
    pub election_timeout: Range,
    /// Time between two heartbeats of a leader
    #[arg(long, default_value = "50ms", value_name = "DURATION")]
    pub heartbeat: Span,
    /// Planted bug to switch on (see `rafture defects`)
    #[arg(long, value_name = "ID")]
    pub defect: Option<String>,
    /// End the run as soon as a node crashes, a thread dies, or a trace shows a broken rule. Without it, the run goes on after these
    #[arg(long, on_or_off())]
    #[serde(default)]
    pub fail_fast: bool,
    /// The built-in nodes check all the time that they would survive a power loss [default: with `power-loss` in --faults]
    #[arg(long = "trial-crashes", on_or_off())]
    pub audit_disks: Option<bool>,
    /// The built-in nodes get some messages late or twice [default: with `loss`, `duplicate` or `reorder` in --faults]
    #[arg(long, on_or_off())]
    pub late_messages: Option<bool>,
    /// Longest outage while a majority is healthy [default: 10s; less for a system that promises `quick-recovery`]
    #[arg(long, value_name = "DURATION", value_parser = time_limit)]
    pub serve_within: Option<Span>,
    /// Files that disk faults corrupt or crash at, such as `*.wal`
    #[arg(long, default_value = "*", value_name = "PATTERN")]
    pub files: String,
    /// New program for the fault `upgrade`, or NAME@VERSION
    #[arg(long, value_name = "PROGRAM")]
    pub upgrade_to: Option<PathBuf>,
    /// Time limit of each checker
    #[arg(long, default_value = "60s", value_name = "DURATION", value_parser = time_limit)]
    pub check_time_limit: Span,
    /// Print one JSON object on one line
    #[arg(long)]
    #[serde(skip)]
    pub json: bool,
    /// A program with your own model, which must explain the history
    #[arg(long, value_name = "PROGRAM")]
    pub model: Option<String>,
    /// Ask each node for its state during the run, and check the answers [default: on]
    #[arg(long, switch())]
    pub observer: Option<Switch>,
    /// Built-in nodes check each of their steps, which adds latency [default: on; with --rate, on only if another flag needs them]
    #[arg(long, switch())]
    pub self_checks: Option<Switch>,
    /// Go on after a violation, so that a known one hides no other. Without it, a wrong answer usually ends the run. It overrides --fail-fast [default: off]
    #[arg(long, switch())]
    pub keep_going: Option<Switch>,
}

/// The files that are kept of a valid run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Keep {
    /// All files
    All,
    /// All but the data of the nodes; after three more valid runs, only the reports
    #[default]
    Recent,
    /// Reports and results
    Reports,
    /// Results: enough for lists and trends
    Results,
}

impl Default for Arguments {
    /// `rafture run` without any flags.
    fn default() -> Arguments {
        Arguments::parse_from(["run"])
    }
}

impl Arguments {
    /// The longest outage that any fault may cause while a majority is healthy.
    pub fn longest_outage(&self) -> Duration {
        self.serve_within.map_or(SERVE_WITHIN, |limit| limit.0)
    }

    /// The name of the run. By default that of the system and the workload; for a program, the name of its file.
    pub fn run_name(&self) -> String {
        let (system, version) = (self.system.without_version(), self.system.version());
        let file = system.rsplit([':', '/']).next().unwrap_or_default();
        let file = file
            .rsplit_once('.')
            .filter(|(_, ending)| ending.eq_ignore_ascii_case("toml"))
            .map_or(file, |(stem, _)| stem);
        let is_separator = |letter: char| !letter.is_alphanumeric() && !matches!(letter, '_' | '.');
        let words = [file].into_iter().chain(version).flat_map(|text| text.split(is_separator));
        let words = words.filter(|word| !word.is_empty()).chain(self.workload.split(','));
        let name = words.collect::<Vec<_>>().join("-");
        self.name.clone().unwrap_or_else(|| name.trim_start_matches('.').to_owned())
    }

    /// What the history of a workload with this model must satisfy. `--consistency` may name something that only fits another workload.
    pub(crate) fn consistency_of(&self, model: ModelKind) -> Consistency {
        let asked = self.consistency.as_deref().and_then(|name| name.parse::<Consistency>().ok());
        asked.filter(|asked| asked.fits(model)).unwrap_or_else(|| Consistency::strongest(model))
    }

    /// The system under test, with its options.
    pub fn configured_system(&self) -> Result<Box<dyn System>, Error> {
        systems::configured(&self.system, &self.system_options()?).map_err(Error::Argument)
    }

    pub(super) fn system_options(&self) -> Result<BTreeMap<String, String>, Error> {
        pairs("option", &self.options)
    }

    /// The switches and the model that were given, as in `observer=off`. They tell runs apart as options do.
    pub(super) fn option_like_flags(&self) -> impl Iterator<Item = String> {
        let switches = [(OBSERVER, &self.observer), (SELF_CHECKS, &self.self_checks)].into_iter();
        let switches = switches.filter_map(|(name, switch)| Some(format!("{name}={}", switch.as_ref()?)));
        self.model.iter().map(|program| format!("model={program}")).chain(switches)
    }

    pub(super) fn workloads(&self) -> Result<Vec<Box<dyn Workload>>, Error> {
        // A night makes thousands of plans, so the description is read only if it is needed.
        let own = |_| systems::workloads(&*systems::named(&self.system)?, &self.workload);
        workload::named(&self.workload).or_else(own).map_err(Error::Argument)
    }

    pub(super) fn has_default_interval(&self) -> bool {
        self.interval.0 == Arguments::default().interval.0
    }

    /// Whether the nodes are asked for their state, if the system can tell it.
    pub fn has_observer(&self) -> bool {
        Switch::value(&self.observer) != Some(false)
    }

    /// `None` if the user has left that to the other flags.
    pub fn wants_self_checks(&self) -> Option<bool> {
        Switch::value(&self.self_checks)
    }

    pub(super) fn keeps_going(&self) -> bool {
        Switch::value(&self.keep_going) == Some(true)
    }

    pub(super) fn fails_fast(&self) -> bool {
        self.fail_fast && !self.keeps_going()
    }

    /// Whether the nodes write traces that are read during the run. Those of other machines would have to be copied here.
    pub(super) fn reads_traces(&self, system: &dyn System) -> bool {
        system.profile().writes_traces && self.hosts.is_none()
    }

    /// The longest election timeout of the system in this run, if it is known.
    pub(super) fn election_timeout_of(&self, system: &dyn System) -> Option<Duration> {
        system.election_timeout(self.election_timeout.high)
    }

    /// The network that this process needs privileges for. With `--hosts` it needs none, and must stay the user who started it: in a user
    /// namespace, OpenSSH would look for the files of root.
    pub fn local_network(&self) -> Result<NetworkChoice, Error> {
        let choice = self.network.parse().map_err(Error::Argument)?;
        Ok(if self.hosts.is_some() { NetworkChoice::Proxy } else { choice })
    }

    /// The machines in the file of `--hosts`. Empty lines and comments are left out.
    pub fn machines(&self) -> Result<Option<Vec<String>>, Error> {
        let Some(file) = &self.hosts else {
            return Ok(None);
        };
        let text = read_text(file, " (hint: a file with a machine in each line, such as `root@node1`)")?;
        let mut machines = Vec::new();
        for (line, number) in text.replace("\r\n", "\n").split(['\n', '\r']).zip(1..) {
            let line = line.split('#').next().unwrap_or_default().trim();
            let words: Vec<&str> = line.split_whitespace().collect();
            require(
                words.len() <= 2 && !words.iter().any(|word| word.starts_with('-')),
                &format!(
                    "{}:{number}: `{}` is not a machine with an optional address (hint: options belong into `~/.ssh/config`, or write `ssh://user@node1:2222`)",
                    file.display(),
                    line.escape_debug()
                ),
            )?;
            machines.extend((!line.is_empty()).then(|| line.to_owned()));
        }
        require(!machines.is_empty(), &format!("`{}` names no machine", file.display()))?;
        Ok(Some(machines))
    }

    /// Number of clients of a closed loop.
    pub fn clients(&self) -> Result<usize, Error> {
        let text = &self.concurrency;
        let number = match text.strip_suffix('n') {
            Some(per_node) => per_node.parse::<usize>().map(|per_node| per_node * self.nodes),
            None => text.parse(),
        };
        number.ok().filter(|count| (1..=CLIENTS_MAX).contains(count)).ok_or_else(|| {
            Error::Argument(format!(
                "invalid number of clients `{text}` (hint: 1 to {CLIENTS_MAX}, or `2n` for two per node)"
            ))
        })
    }

    /// The same arguments with the faults from `file`, which also decides how long the run lasts.
    pub fn with_schedule(&self, file: &Path) -> Arguments {
        let (schedule_file, interval) = (Some(file.to_owned()), Arguments::default().interval);
        Arguments { schedule_file, faults: None, storm: false, time_limit: None, interval, ..self.clone() }
    }
}

/// A seed of at most nine digits: short enough to type, and unlikely to come twice.
pub(super) fn random_seed() -> u64 {
    1 + RandomState::new().hash_one(std::process::id()) % 999_999_999
}

/// Reads arguments of the form `NAME=VALUE`. `flag` is the name of their flag.
pub fn pairs(flag: &str, texts: &[String]) -> Result<BTreeMap<String, String>, Error> {
    let mut pairs = BTreeMap::new();
    for text in texts {
        let Some((name, value)) = text.split_once('=').filter(|(name, _)| !name.is_empty()) else {
            return Err(Error::Argument(format!("invalid {flag} `{text}` (hint: --{flag} NAME=VALUE)")));
        };
        if pairs.insert(name.into(), value.into()).is_some() {
            return Err(Error::Argument(format!("the {flag} `{name}` is given twice (hint: leave one out)")));
        }
    }
    Ok(pairs)
}

/// Reads a file that a person has written.
pub fn read_text(file: &Path, hint: &'static str) -> Result<String, Error> {
    let mut bytes = Vec::new();
    let read = File::open(file).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes));
    if read.as_ref().is_ok_and(|&count| count as u64 <= FILE_BYTES_MAX) {
        let text = rafture_types::text::decode_with_comments(&bytes);
        return text.map_err(|source| Error::UnreadableFile(file.to_owned(), source, ""));
    }
    let source = read.err().unwrap_or_else(|| io::Error::other("it is too large"));
    Err(Error::UnreadableFile(file.to_owned(), source, hint))
}
