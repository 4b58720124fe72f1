//! The keys of a description, as its file has them. `docs/descriptions.md` explains each.
//!
//! A value that is wrong by itself is refused here. What the keys mean together is the job of `plan`.

pub(super) mod expression;
pub(super) mod facts;
pub(super) mod probe;
pub(super) mod request;
pub(super) mod start;
pub(super) mod status;
pub(super) mod timing;
pub(super) mod values;

use std::collections::BTreeMap;

use rafture_checker::samples::Promises;
use serde::Deserialize;
use serde_json::Value;

use crate::systems::AdminCommand;
use crate::systems::guarantees::GivesUp;
use crate::systems::package::Recipe;
use crate::systems::rafture::Dialect;
use expression::{Expression, Pattern};
use facts::LogFacts;
use probe::Probe;
use request::Requests;
use start::{Choices, Node, Start};
use status::StatusDescription;
use timing::TimingDescription;
use values::{Texts, Time};

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Description {
    /// The plan requires it.
    pub(crate) client: Option<Speaks>,
    pub(crate) node: Node,
    /// A path that answers with success as soon as the node is ready.
    pub(crate) ready: Option<String>,
    pub(crate) leader: Option<LeaderPage>,
    /// The requests of clients that speak HTTP, by function.
    pub(crate) http: Requests,
    /// The same for gRPC. The plan moves them to `http`, because all but their transport is the same.
    pub(crate) grpc: Requests,
    /// The `.proto` files. Without them, the server's reflection service is asked.
    pub(crate) proto: Vec<std::path::PathBuf>,
    /// Further arguments of the command-line client of a database.
    pub(crate) sql_arguments: Vec<String>,
    /// What clients that speak RESP must know.
    pub(crate) resp: Dialect,
    /// The command of a client process.
    pub(crate) exec: Vec<String>,
    /// That of a client process which reads the copy of its node.
    pub(crate) local_exec: Vec<String>,
    /// One client process serves all clients and all nodes.
    pub(crate) one_process: bool,
    /// The operations that client processes know. By default all.
    pub(crate) operations: Option<Vec<String>>,
    /// A rate does not add clients during an outage.
    pub(crate) few_clients: bool,
    /// Faults that a run has only if they are asked for.
    pub(crate) avoid_faults: Vec<String>,
    /// The numbers of nodes that a campaign may draw. By default 1 to 7.
    pub(crate) cluster_sizes: Vec<usize>,
    /// The usual flags of `rafture run`.
    pub(crate) flags: String,
    /// A command that prints the version.
    pub(crate) version: Vec<String>,
    /// How to get the programs.
    pub(crate) install: Option<String>,
    /// How `NAME@VERSION` installs them.
    pub(crate) package: Option<Recipe>,
    /// The longest one.
    pub(crate) election_timeout: Option<Time>,
    pub(crate) timing: Option<TimingDescription>,
    /// Patterns for the log files that are not found by their names and their content.
    pub(crate) logs: Vec<String>,
    /// Lines that a correct node never logs.
    pub(crate) fatal: Vec<Pattern>,
    /// Dead threads that are no violation.
    pub(crate) harmless: Vec<Harmless>,
    pub(crate) facts: LogFacts,
    pub(crate) start: Start,
    pub(crate) settings: Choices,
    pub(crate) status: Option<StatusDescription>,
    pub(crate) commands: Commands,
    pub(crate) promises: Promises,
    /// Those of all requests over HTTP.
    pub(crate) headers: Texts,
    pub(crate) tls: Option<Tls>,
    pub(crate) options: BTreeMap<String, OptionDescription>,
    pub(crate) faults: BTreeMap<String, FaultDescription>,
}

/// An entry of `harmless`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with `pattern` and `reason`")]
pub(crate) struct Harmless {
    pub(crate) pattern: Pattern,
    pub(crate) reason: String,
}

/// `[tls]`: the run makes certificates.
#[derive(Debug, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case", expecting = "a table, which may be empty")]
pub(crate) struct Tls {
    /// The names of the ports at which our requests use TLS.
    pub(crate) ports: Vec<String>,
    /// Further host names in the certificates of the nodes.
    pub(crate) names: Vec<String>,
    /// The common name of the client certificate.
    pub(crate) client_name: String,
}

impl Default for Tls {
    fn default() -> Tls {
        Tls { ports: vec!["client".into()], names: Vec::new(), client_name: "rafture".into() }
    }
}

/// `[options.NAME]`: what `--option` can change.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with `values` and `summary`")]
pub(crate) struct OptionDescription {
    /// The first is the default.
    pub(crate) values: Vec<Value>,
    #[serde(default)]
    pub(crate) summary: String,
    /// By value.
    #[serde(default, rename = "gives-up")]
    pub(crate) gives_up: BTreeMap<String, GivesUp>,
}

/// `[faults.NAME]`: a fault or a maintenance action that only this system has.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a table with `apply`")]
pub(crate) struct FaultDescription {
    pub(crate) apply: Probe,
    pub(crate) proof: Option<Probe>,
    pub(crate) undo: Option<Probe>,
    /// The default target. The plan of a run checks it.
    pub(crate) target: Option<String>,
    #[serde(default)]
    pub(crate) affects: Affects,
}

/// Which nodes may stop serving while such a fault is active.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Affects {
    /// All must serve as before.
    Nothing,
    /// Its targets.
    #[default]
    Target,
    /// All of them.
    Cluster,
}

/// What clients speak.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Speaks {
    Http,
    Resp,
    Etcd,
    Exec,
    Grpc,
    Zookeeper,
    Nats,
    Postgres,
    Mysql,
}

/// `[leader]`: the page on which a node says that it leads. It is older than `status.role`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct LeaderPage {
    pub(crate) path: String,
    /// JSON pointer into the response.
    #[serde(default)]
    pub(crate) value: String,
    /// What is there if this node leads.
    pub(crate) is: String,
}

/// `[commands]`: what an administrator can do to the cluster.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Commands {
    pub(crate) remove: Option<Probe>,
    pub(crate) add: Option<Probe>,
    pub(crate) transfer: Option<Probe>,
    pub(crate) snapshot: Option<Probe>,
    /// A node starts before `add`, and not after it.
    pub(crate) add_needs_running_node: bool,
}

impl Commands {
    pub(crate) fn get(&self, command: AdminCommand) -> Option<&Probe> {
        match command {
            AdminCommand::Remove => self.remove.as_ref(),
            AdminCommand::Add => self.add.as_ref(),
            AdminCommand::Transfer => self.transfer.as_ref(),
            AdminCommand::Snapshot => self.snapshot.as_ref(),
        }
    }

    /// Those that are described.
    pub(crate) fn described(&self) -> &'static [AdminCommand] {
        use AdminCommand::{Add, Remove, Snapshot, Transfer};
        // `add` and `remove` come only together.
        match (self.add.is_some(), self.transfer.is_some(), self.snapshot.is_some()) {
            (false, false, false) => &[],
            (false, false, true) => &[Snapshot],
            (false, true, false) => &[Transfer],
            (false, true, true) => &[Transfer, Snapshot],
            (true, false, false) => &[Remove, Add],
            (true, false, true) => &[Remove, Add, Snapshot],
            (true, true, false) => &[Remove, Add, Transfer],
            (true, true, true) => &[Remove, Add, Transfer, Snapshot],
        }
    }
}

impl Description {
    /// The name of the table that has the requests for operations.
    pub(crate) fn table(&self) -> &'static str {
        if self.client == Some(Speaks::Grpc) { "grpc" } else { "http" }
    }

    /// The first word of the command of a node.
    pub(crate) fn program(&self) -> Option<&String> {
        self.node.command.first().filter(|words| words.condition.is_none())?.then.first()
    }

    /// The strings that a node is started with.
    pub(crate) fn texts(&self) -> impl Iterator<Item = &String> {
        let words = self.node.command.iter().flat_map(|words| words.then.iter().chain(&words.otherwise));
        let before = self.start.before_node.iter().flat_map(|step| &step.command);
        words.chain(self.node.environment.values()).chain(self.node.files.values()).chain(before)
    }

    /// The expressions on which the start of a node depends.
    pub(crate) fn conditions(&self) -> impl Iterator<Item = &Expression> {
        let of_words = self.node.command.iter().flat_map(|words| &words.condition);
        let of_steps = self.start.before_node.iter().flat_map(|step| &step.condition);
        of_words.chain(of_steps).chain(&self.start.founders)
    }

    /// Those on which it depends whether a probe is sent.
    pub(crate) fn probe_conditions(&self) -> impl Iterator<Item = &Expression> {
        let before = self.http.values().flat_map(|request| &request.before);
        self.probes().map(|(_, probe)| probe).chain(before).flat_map(|probe| &probe.condition)
    }

    /// The words of all commands, each with whether it names the program.
    pub(crate) fn words_mut(&mut self) -> impl Iterator<Item = (bool, &mut String)> {
        let Start { ready, before_cluster, before_node, after_cluster, after_node, after_each_start, .. } =
            &mut self.start;
        let Commands { remove, add, transfer, snapshot, .. } = &mut self.commands;
        let probes = [ready, remove, add, transfer, snapshot].into_iter().flatten();
        let probes =
            probes.chain(before_cluster).chain(after_cluster).chain(after_node).chain(after_each_start);
        let of_faults =
            self.faults.values_mut().map(|one| [Some(&mut one.apply), one.proof.as_mut(), one.undo.as_mut()]);
        let probes = probes.chain(of_faults.flatten().flatten());
        let probes = probes.chain(self.status.iter_mut().flat_map(|status| &mut status.ask));
        let of_node = self.node.command.iter_mut().flat_map(|words| [&mut words.then, &mut words.otherwise]);
        let commands = [&mut self.exec, &mut self.local_exec, &mut self.version].into_iter();
        let commands = commands.chain(before_node.iter_mut().map(|step| &mut step.command));
        let commands = commands.chain(probes.flat_map(Probe::commands_mut));
        let words =
            of_node.flatten().enumerate().chain(commands.flat_map(|words| words.iter_mut().enumerate()));
        words.map(|(place, word)| (place == 0, word))
    }

    /// The probes outside of `[http]`, each with the path of its key.
    pub(crate) fn probes(&self) -> impl Iterator<Item = ([&str; 2], &Probe)> {
        let Description { start, status, commands, .. } = self;
        let lists = [
            (["start", "ready"], start.ready.as_slice()),
            (["start", "before-cluster"], &start.before_cluster),
            (["start", "after-cluster"], &start.after_cluster),
            (["start", "after-node"], &start.after_node),
            (["start", "after-each-start"], &start.after_each_start),
            (["status", "ask"], status.as_ref().map_or(&[], |status| status.ask.as_slice())),
            (["commands", "remove"], commands.remove.as_slice()),
            (["commands", "add"], commands.add.as_slice()),
            (["commands", "transfer"], commands.transfer.as_slice()),
            (["commands", "snapshot"], commands.snapshot.as_slice()),
        ];
        let of_faults = self.faults.iter().flat_map(|(name, FaultDescription { apply, proof, undo, .. })| {
            [apply].into_iter().chain(proof).chain(undo).map(move |probe| (["faults", name], probe))
        });
        lists
            .into_iter()
            .flat_map(|(path, probes)| probes.iter().map(move |probe| (path, probe)))
            .chain(of_faults)
    }

    /// The names of the values that probes keep.
    pub(crate) fn kept_names(&self) -> impl Iterator<Item = &String> {
        self.probes().flat_map(|(_, probe)| probe.keep.keys())
    }

    /// The probe that is sent again and again during a run. `start.ready` serves for that if there is no `[status]`.
    pub(crate) fn status_probe(&self) -> Option<&Probe> {
        self.status.as_ref().map_or(self.start.ready.as_ref(), |status| status.ask.as_ref())
    }
}
