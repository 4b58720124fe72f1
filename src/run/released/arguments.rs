//! The flags of `rafture run` as release 0.4.0 has them. This list is frozen: a new flag goes only into `run/arguments.rs`.

use std::path::PathBuf;

use clap::Parser;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::duration::{Range, Span, time_limit};
use crate::run::arguments::{Arguments, Keep, random_seed};
use crate::run::flags::OnOrOff;

/// Make one run: start a cluster, inject faults, check the history, write a report
#[derive(Debug, Clone, Parser)]
pub struct RunArguments {
    /// System under test (see `rafture systems`); NAME@VERSION installs that version
    #[arg(long, default_value = "rafture", value_name = "NAME")]
    pub system: String,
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
    pub faults: Option<String>,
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
    #[arg(long, default_value = "2s", value_name = "DURATION", alias = "quiet", value_parser = time_limit)]
    pub recovery_time: Span,
    /// Number of clients; `2n` is two per node
    #[arg(long, default_value = "10", value_name = "COUNT")]
    pub concurrency: String,
    /// Operations per second (open loop) [default: closed loop]
    #[arg(long, value_name = "PER SECOND")]
    pub rate: Option<f64>,
    /// Time until an operation without answer is `info` [default: 200ms, or more while answers are slow]
    #[arg(long, value_name = "DURATION", alias = "patience")]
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
    /// Record the run in a deterministic VM, so that `rafture replay` repeats it exactly
    #[arg(long, on_or_off(), action = clap::ArgAction::Set, default_value_t, hide_default_value = true)]
    pub exact: bool,
    /// Give the threads of that VM random priorities, which explores more interleavings
    #[arg(long, value_name = "SEED", value_parser = clap::value_parser!(u64).range(1..))]
    pub disturb: Option<u64>,
    /// Write a file that repeats the run on any machine with QEMU: `rafture replay FILE`
    #[arg(long, on_or_off())]
    pub pack: bool,
    /// Further file or folder for that VM; repeatable
    #[arg(long, value_name = "PATH")]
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
    /// End the run as soon as a node crashes, or its trace says that it broke a rule
    #[arg(long, on_or_off())]
    pub fail_fast: bool,
    /// The built-in nodes check all the time that they would survive a power loss [default: with `power-loss` in --faults]
    #[arg(long = "trial-crashes", alias = "audit-disks", on_or_off())]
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
    pub json: bool,
}

/// Makes a `$to` from these fields, and from those that both types have in common.
macro_rules! convert {
    ($from:ident => $to:ident { $($own:tt)* }) => {
        convert!($from => $to { $($own)* }
            program nodes workload consistency schedule_file interval time_limit recovery_time concurrency rate operation_timeout
            hosts checks seed network store exact disturb pack with kernel name keep labels election_timeout heartbeat defect
            fail_fast audit_disks late_messages serve_within files upgrade_to check_time_limit json)
    };
    ($from:ident => $to:ident { $($own:tt)* } $($common:ident)+) => {
        $to { $($common: $from.$common,)+ $($own)* }
    };
}

impl RunArguments {
    pub(super) fn of(from: Arguments) -> RunArguments {
        let (system, options) = (from.system.to_string(), from.stored_options());
        convert!(from => RunArguments { system, options, faults: from.faults.map(|list| list.to_string()) })
    }

    pub(super) fn current(&self) -> Arguments {
        let from = self.clone();
        let (system, faults) = (from.system.as_str().into(), from.faults.as_deref().map(Into::into));
        convert!(from => Arguments { system, faults, ..Arguments::default() })
            .with_stored_options(from.options)
    }
}

impl Default for RunArguments {
    /// `rafture run` without any flags.
    fn default() -> RunArguments {
        RunArguments::parse_from(["run"])
    }
}

impl Serialize for RunArguments {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.current().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for RunArguments {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<RunArguments, D::Error> {
        Arguments::deserialize(deserializer).map(RunArguments::of)
    }
}
