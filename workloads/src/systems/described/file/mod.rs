//! The keys of a description, as its file has them. `docs/descriptions.md` explains each.
//!
//! A value that is wrong by itself is refused here. What the keys mean together is the job of `plan`.

pub(super) mod expression;
pub(super) mod facts;
pub(super) mod kinds;
pub(super) mod probe;
pub(super) mod request;
pub(super) mod start;
pub(super) mod status;
pub(super) mod timing;
pub(super) mod values;
pub(super) mod workload;

use std::collections::BTreeMap;

use rafture_checker::raft::samples::Promises;
use serde::Deserialize;
use serde_json::Value;

use crate::systems::AdminCommand;
use crate::systems::built_in::BuiltIn;
use crate::systems::guarantees::GivesUp;
use crate::systems::package::Recipe;
use crate::systems::rafture::Dialect;
use expression::{Expression, Pattern};
use facts::LogFacts;
use kinds::{Kind, Setup};
use probe::Probe;
use request::Requests;
use start::{Choices, Node, Preparation, Start, Words};
use status::StatusDescription;
use timing::TimingDescription;
use values::{InOrder, Texts, Time};
use workload::WorkloadDescription;

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Description {
    /// The plan requires it.
    pub(crate) client: Option<Speaks>,
    /// The built-in client also takes the status and the samples of nodes.
    pub(crate) built_in_status: bool,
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
    /// `false` if it does not guarantee to serve, or to keep its data, when any minority fails.
    pub(crate) safe_failover: Option<bool>,
    /// The only workload that a campaign draws.
    pub(crate) campaign_workload: Option<String>,
    /// The usual flags of `rafture run`.
    pub(crate) flags: String,
    /// A command that prints the version.
    pub(crate) version: Vec<String>,
    /// How to get the programs.
    pub(crate) install: Option<String>,
    /// Where they are without a version. A `*` stands for the highest number.
    pub(crate) program_folder: Option<String>,
    /// Further programs and files that nodes need without a version.
    pub(crate) needs: Vec<String>,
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
    pub(crate) kinds: InOrder<Kind>,
    pub(crate) groups: InOrder<StatusDescription>,
    pub(crate) workloads: InOrder<WorkloadDescription>,
    /// The sizes of a cluster that the kinds allow, each with the count of each kind. The first is the usual one.
    #[serde(skip)]
    pub(crate) sizes: Vec<(usize, Vec<usize>)>,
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
    Galera,
    Sentinel,
}

impl Speaks {
    pub(crate) fn built_in(self) -> Option<BuiltIn> {
        Some(match self {
            Speaks::Http | Speaks::Resp | Speaks::Exec | Speaks::Grpc => return None,
            Speaks::Etcd => BuiltIn::Etcd,
            Speaks::Zookeeper => BuiltIn::Zookeeper,
            Speaks::Nats => BuiltIn::Nats,
            Speaks::Postgres => BuiltIn::Postgres,
            Speaks::Mysql => BuiltIn::Mysql,
            Speaks::Galera => BuiltIn::Galera,
            Speaks::Sentinel => BuiltIn::Sentinel,
        })
    }
}

/// `[leader]`: the page on which a node says that it leads. It is a short form of `status.role`.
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
    pub(crate) fn described(&self) -> Vec<AdminCommand> {
        use AdminCommand::{Add, Remove, Snapshot, Transfer};
        [Remove, Add, Transfer, Snapshot].into_iter().filter(|&command| self.get(command).is_some()).collect()
    }
}

impl Description {
    /// The built-in client, if it has one.
    pub(crate) fn built_in(&self) -> Option<BuiltIn> {
        self.client?.built_in()
    }

    /// The same with `built-in-status`.
    pub(crate) fn status_client(&self) -> Option<BuiltIn> {
        self.built_in().filter(|_| self.built_in_status)
    }

    /// The name of the table that has the requests for operations.
    pub(crate) fn table(&self) -> &'static str {
        if self.client == Some(Speaks::Grpc) { "grpc" } else { "http" }
    }

    /// Whether it has kinds of nodes or groups.
    pub(crate) fn has_parts(&self) -> bool {
        !self.kinds.0.is_empty() || !self.groups.0.is_empty()
    }

    /// The place of the table whose groups have the data: the one with `of-key`, or else the last one.
    pub(crate) fn data_table(&self) -> Option<usize> {
        let tables = &self.groups.0;
        tables.iter().position(|(_, table)| table.of_key.is_some()).or(tables.len().checked_sub(1))
    }

    /// The place of the kind whose nodes a table asks.
    pub(crate) fn kind_of_table(&self, table: usize) -> usize {
        let name = self.groups.0[table].1.kind.as_ref();
        self.kinds.0.iter().position(|(kind, _)| Some(kind) == name).unwrap_or(0)
    }

    /// The places of the tables that ask the nodes of a kind.
    pub(crate) fn tables_of(&self, kind: usize) -> impl Iterator<Item = usize> {
        (0..self.groups.0.len()).filter(move |&table| self.kind_of_table(table) == kind)
    }

    /// The keys of the kind that has the data, or else of the last one. Its program is the one under test.
    pub(crate) fn data_setup(&self) -> Setup<'_> {
        let last = self.kinds.0.len().saturating_sub(1);
        self.setup(self.data_table().map_or(last, |table| self.kind_of_table(table)))
    }

    /// `[status]`, or the table of groups at this place.
    pub(crate) fn status_of(&self, table: Option<usize>) -> Option<&StatusDescription> {
        table.map_or(self.status.as_ref(), |table| Some(&self.groups.0[table].1))
    }

    /// The strings that a node is started with.
    pub(crate) fn texts(&self) -> impl Iterator<Item = &String> {
        self.setups().flat_map(|setup| {
            let words = setup.command.iter().flat_map(|words| words.then.iter().chain(&words.otherwise));
            let before = setup.before_node.iter().flat_map(|step| &step.command);
            words
                .chain(setup.environment.values())
                .chain(setup.files.values())
                .chain(before)
                .chain(&self.node.setup)
        })
    }

    /// The expressions on which the start of a node depends.
    pub(crate) fn conditions(&self) -> impl Iterator<Item = &Expression> {
        let of_kinds = self.setups().flat_map(|setup| {
            let of_words = setup.command.iter().flat_map(|words| &words.condition);
            of_words.chain(setup.before_node.iter().flat_map(|step| &step.condition))
        });
        of_kinds.chain(&self.start.founders)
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
        let statuses = self.status.iter_mut().chain(self.groups.0.iter_mut().map(|(_, table)| table));
        let probes = probes.chain(statuses.flat_map(|status| &mut status.ask));
        let commands = [&mut self.exec, &mut self.local_exec, &mut self.version].into_iter();
        let own = words_of(
            &mut self.node.command,
            before_node,
            commands.chain(probes.flat_map(Probe::commands_mut)),
        );
        own.chain(self.kinds.0.iter_mut().flat_map(|(_, kind)| kind.words_mut()))
    }

    /// The probes outside of `[http]`, each with its place. The steps come in the order in which they run.
    pub(crate) fn probes(&self) -> impl Iterator<Item = (Place<'_>, &Probe)> {
        let Description { start, status, commands, kinds, groups, .. } = self;
        let mut lists: Vec<(Place<'_>, &[Probe])> = Vec::new();
        let at = |key: [&'static str; 2]| Place { key, path: key.into() };
        let of_kind = |name, key| Place { key: ["start", key], path: vec!["kinds", name, key] };
        lists.push((at(["start", "ready"]), start.ready.as_slice()));
        lists.push((at(["start", "before-cluster"]), &start.before_cluster));
        lists.extend(
            kinds.0.iter().map(|(name, kind)| (of_kind(&**name, "after-cluster"), &*kind.after_cluster)),
        );
        lists.push((at(["start", "after-cluster"]), &start.after_cluster));
        lists.push((at(["start", "after-node"]), &start.after_node));
        lists.push((at(["start", "after-each-start"]), &start.after_each_start));
        for (name, kind) in &kinds.0 {
            lists.push((of_kind(name, "after-node"), kind.after_node.as_deref().unwrap_or_default()));
            lists.push((
                of_kind(name, "after-each-start"),
                kind.after_each_start.as_deref().unwrap_or_default(),
            ));
            lists.push((of_kind(name, "ready"), kind.ready.as_slice()));
        }
        lists.extend(status.iter().map(|status| (at(["status", "ask"]), status.ask.as_slice())));
        for (name, table) in &groups.0 {
            lists.push((
                Place { key: ["status", "ask"], path: vec!["groups", name, "ask"] },
                table.ask.as_slice(),
            ));
        }
        let Commands { remove, add, transfer, snapshot, .. } = commands;
        for (key, probe) in [("remove", remove), ("add", add), ("transfer", transfer), ("snapshot", snapshot)]
        {
            lists.push((at(["commands", key]), probe.as_slice()));
        }
        for (name, FaultDescription { apply, proof, undo, .. }) in &self.faults {
            let place = Place { key: ["faults", name], path: vec!["faults", name] };
            lists.extend(
                [std::slice::from_ref(apply), proof.as_slice(), undo.as_slice()]
                    .map(|one| (place.clone(), one)),
            );
        }
        lists.into_iter().flat_map(|(place, probes)| probes.iter().map(move |probe| (place.clone(), probe)))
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

/// Where a file has a probe.
#[derive(Clone)]
pub(crate) struct Place<'f> {
    /// The table and the key that say what it is for. A kind has the keys of `[start]`, and a group those of `[status]`.
    pub(crate) key: [&'f str; 2],
    pub(crate) path: Vec<&'f str>,
}

impl Kind {
    /// As [`Description::words_mut`].
    pub(crate) fn words_mut(&mut self) -> impl Iterator<Item = (bool, &mut String)> {
        let steps = self.after_node.iter_mut().chain(&mut self.after_each_start).flatten();
        let probes = self.ready.iter_mut().chain(&mut self.after_cluster).chain(steps);
        let (command, before) = (self.command.as_deref_mut(), self.before_node.as_deref_mut());
        words_of(
            command.unwrap_or_default(),
            before.unwrap_or_default(),
            probes.flat_map(Probe::commands_mut),
        )
    }
}

fn words_of<'f>(
    command: &'f mut [Words],
    before_node: &'f mut [Preparation],
    others: impl Iterator<Item = &'f mut Vec<String>>,
) -> impl Iterator<Item = (bool, &'f mut String)> {
    let of_node = command.iter_mut().flat_map(|words| [&mut words.then, &mut words.otherwise]);
    let others = others.chain(before_node.iter_mut().map(|step| &mut step.command));
    let words = of_node.flatten().enumerate().chain(others.flat_map(|words| words.iter_mut().enumerate()));
    words.map(|(place, word)| (place == 0, word))
}
