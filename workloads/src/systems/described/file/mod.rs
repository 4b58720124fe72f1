//! The keys of a description, as its file has them. `docs/descriptions.md` explains each.
//!
//! A value that is wrong by itself is refused here. What the keys mean together is the job of `plan`.

pub(super) mod expression;
pub(super) mod probe;
pub(super) mod request;
pub(super) mod start;
pub(super) mod status;
pub(super) mod timing;
pub(super) mod values;

use rafture_checker::samples::Promises;
use serde::Deserialize;

use crate::systems::AdminCommand;
use crate::systems::package::Recipe;
use crate::systems::rafture::Dialect;
use expression::{Expression, Pattern};
use probe::Probe;
use request::Requests;
use start::{Choices, Node, Start};
use status::StatusDescription;
use timing::TimingDescription;
use values::Time;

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
    /// What clients that speak RESP must know.
    pub(crate) resp: Dialect,
    /// The command of a client process.
    pub(crate) exec: Vec<String>,
    /// That of a client process which reads the copy of its node.
    pub(crate) local_exec: Vec<String>,
    /// The operations that client processes know. By default all.
    pub(crate) operations: Option<Vec<String>>,
    /// A rate does not add clients during an outage.
    pub(crate) few_clients: bool,
    /// Faults that a run has only if they are asked for.
    pub(crate) avoid_faults: Vec<String>,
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
    /// Lines that a correct node never logs.
    pub(crate) fatal: Vec<Pattern>,
    pub(crate) start: Start,
    pub(crate) settings: Choices,
    pub(crate) status: Option<StatusDescription>,
    pub(crate) commands: Commands,
    pub(crate) promises: Promises,
}

/// What clients speak.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Speaks {
    Http,
    Resp,
    Etcd,
    Exec,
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

    /// The words of all commands, each with whether it names the program.
    pub(crate) fn words_mut(&mut self) -> impl Iterator<Item = (bool, &mut String)> {
        let Start { ready, before_cluster, before_node, after_cluster, after_node, .. } = &mut self.start;
        let Commands { remove, add, transfer, snapshot, .. } = &mut self.commands;
        let probes = [ready, remove, add, transfer, snapshot].into_iter().flatten();
        let probes = probes.chain(before_cluster).chain(after_cluster).chain(after_node);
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
    pub(crate) fn probes(&self) -> impl Iterator<Item = ([&'static str; 2], &Probe)> {
        let Description { start, status, commands, .. } = self;
        let lists = [
            (["start", "ready"], start.ready.as_slice()),
            (["start", "before-cluster"], &start.before_cluster),
            (["start", "after-cluster"], &start.after_cluster),
            (["start", "after-node"], &start.after_node),
            (["status", "ask"], status.as_ref().map_or(&[], |status| status.ask.as_slice())),
            (["commands", "remove"], commands.remove.as_slice()),
            (["commands", "add"], commands.add.as_slice()),
            (["commands", "transfer"], commands.transfer.as_slice()),
            (["commands", "snapshot"], commands.snapshot.as_slice()),
        ];
        lists.into_iter().flat_map(|(path, probes)| probes.iter().map(move |probe| (path, probe)))
    }

    /// The probe that is sent again and again during a run. `start.ready` serves for that if there is no `[status]`.
    pub(crate) fn status_probe(&self) -> Option<&Probe> {
        self.status.as_ref().map_or(self.start.ready.as_ref(), |status| status.ask.as_ref())
    }
}
