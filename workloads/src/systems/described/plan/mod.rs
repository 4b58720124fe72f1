//! What a description means. Its keys are checked and combined once, before anything starts.
//!
//! A file has several ways to say when a node is ready and which node leads. They all end here as one list of [`Readiness`]
//! probes and one [`Leader`], so no other code knows which keys a file has used.

mod access;
mod certificates;
mod launch;
mod lint;
pub(super) mod logs;
mod package;
mod placeholders;
mod schemas;

use std::mem::take;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};

use rafture_checker::raft::samples::{Promise, Promises};
use serde::Deserialize;

use super::file::expression::Pattern;
use super::file::probe::{At, Probe};
use super::file::request::Requests;
use super::file::{Commands, Description, LeaderPage, Speaks};
use super::secrets;
use crate::systems::built_in::BuiltIn;
use crate::systems::client_process::Processes;
use crate::systems::package::Package;
use crate::systems::rafture::Dialect;
pub use access::Kept;
pub(super) use launch::variable;
use lint::located;

const KINDS_MAX: usize = 50;

#[derive(Debug)]
pub(crate) struct Plan {
    /// The keys that mean something by themselves. The keys for clients have moved from it into `clients`.
    pub(crate) file: Description,
    pub(crate) clients: Clients,
    /// The packages of the kinds, if the system has a version.
    pub(crate) packages: Vec<Package>,
    /// A node is ready if it passes all of them, in this order.
    pub(crate) readiness: Vec<Readiness>,
    pub(crate) leader: Leader,
    /// A line for each key that has no effect.
    pub(crate) warnings: Vec<String>,
    /// A script that comes with rafture, and is a word in the commands of client processes. Its braces are no placeholders.
    pub(crate) script: Option<&'static str>,
    /// Other files that come with rafture, each with its name. A run writes them into `{cluster-folder}`.
    pub(crate) sources: &'static [(&'static str, &'static str)],
    pub(crate) processes: Arc<Processes>,
    /// The first expression of an own workload that had no value during the run.
    pub(crate) mistake: OnceLock<String>,
    schemas: schemas::Schemas,
    /// The placeholders for the timing with which the nodes were launched. Steps after the start need them too.
    launched: Mutex<Vec<(String, String)>>,
    access: Mutex<access::Access>,
}

/// What clients speak, with all that they need for it.
#[derive(Debug)]
pub(crate) enum Clients {
    /// Also gRPC.
    Http(Arc<Requests>),
    Resp(Arc<Dialect>),
    Exec {
        command: Vec<String>,
        local_command: Vec<String>,
        operations: Option<Vec<String>>,
    },
    BuiltIn(BuiltIn),
}

/// Where the status of a node comes from.
pub(crate) enum StatusSource<'p> {
    Probe(&'p Probe),
    Log(&'p Pattern),
}

/// A sign that a node is ready.
#[derive(Debug, PartialEq)]
pub(crate) enum Readiness {
    /// It responds to the probe of [`Plan::status_source`].
    Status,
    /// It responds with success to the path `ready`. Without that key, any response in HTTP is enough.
    Http,
    /// It responds to the request for the status that its protocol has.
    BuiltIn(BuiltIn),
    /// It accepts a connection.
    Tcp,
    /// The same for a node without clients, which may listen only for other nodes.
    AnyPort,
}

/// How the leader is known.
#[derive(Debug)]
pub(crate) enum Leader {
    /// From `role` in `[status]`, or in the groups that have the data.
    Role,
    Page(LeaderPage),
    /// From the response to [`Readiness::BuiltIn`].
    BuiltIn,
    /// It is the node that accepts the writes of clients.
    Inferred,
}

impl Plan {
    #[cfg(test)]
    pub(crate) fn parse(text: &str, folder: &Path) -> Result<Plan, String> {
        Plan::parse_with(text, folder, None)
    }

    /// Parses a description. Programs and scripts in commands can be relative to `folder`. An error begins with `line:column`.
    pub(crate) fn parse_with(text: &str, folder: &Path, package: Option<Package>) -> Result<Plan, String> {
        let at_offset = |(offset, message): (usize, String)| located(text, offset, &message);
        let (tables, _) = secrets::parse(text).map_err(at_offset)?;
        let mut file = Description::deserialize(toml::de::Deserializer::from(tables))
            .map_err(|error| at_offset(secrets::problem(&error)))?;
        if file.client == Some(Speaks::Grpc) {
            file.http = take(&mut file.grpc);
        }
        if file.kinds.0.len() > KINDS_MAX {
            let problem = format!(
                "there are more than {KINDS_MAX} kinds, which is the limit (hint: `count` gives a kind several nodes)"
            );
            return Err(located(text, text.find("kinds").unwrap_or(0), &problem));
        }
        file.combine_kinds();
        file.proto.iter_mut().for_each(|path| *path = folder.join(&*path));
        let speaks = required(&file).map_err(|problem| located(text, 0, problem))?;
        // A node makes its own snapshots. Everything else is up to the leader.
        let Commands { remove, add, transfer, .. } = &mut file.commands;
        for probe in [remove, add, transfer].into_iter().flatten() {
            probe.at.get_or_insert(At::Leader);
        }
        let of_kinds = file.kinds.0.iter_mut().flat_map(|(_, kind)| &mut kind.after_cluster);
        for step in file.start.before_cluster.iter_mut().chain(&mut file.start.after_cluster).chain(of_kinds)
        {
            step.keeps_for_all = true;
        }
        let leader = match file.leader.take() {
            _ if file.status_of(file.data_table()).is_some_and(|status| status.role.is_some()) => {
                Leader::Role
            }
            Some(page) => Leader::Page(page),
            None if file.built_in_status => Leader::BuiltIn,
            // A database may have other users and roles than those that the built-in status knows.
            None if speaks.built_in().is_some_and(|one| one.dialect().is_none())
                && file.groups.0.is_empty() =>
            {
                Leader::BuiltIn
            }
            None => Leader::Inferred,
        };
        let warnings = lint::check(&mut file, &leader, text)?;
        access::add_value_sizes(&mut file);
        // A node has another working directory.
        for (_, word) in file.words_mut().filter(|(_, word)| word.contains(['/', '.'])) {
            if let Some(path) =
                crate::systems::absolute(&folder.join(&word)).ok().filter(|path| path.is_file())
            {
                *word = path.display().to_string();
            }
        }
        let packages =
            package::use_programs(&mut file, package.as_ref()).map_err(|error| located(text, 0, &error))?;
        if let Some((size, _)) = file.sizes.first().filter(|_| !file.flags.contains("--nodes")) {
            file.flags += &format!(" --nodes {size}");
        }
        if let Some((name, _)) = file.workloads.0.first().filter(|_| !file.flags.contains("--workload")) {
            file.flags += &format!(" --workload {name}");
        }
        for (_, workload) in &mut file.workloads.0 {
            workload.model.iter_mut().chain(&mut workload.check).for_each(|program| program.resolve(folder));
        }
        let clients = match speaks {
            Speaks::Http | Speaks::Grpc => Clients::Http(take(&mut file.http).into()),
            Speaks::Resp => {
                let mut dialect = take(&mut file.resp);
                // Probes need it too.
                file.resp.auth = take(&mut dialect.auth);
                Clients::Resp(dialect.into())
            }
            Speaks::Exec => Clients::Exec {
                command: take(&mut file.exec),
                local_command: take(&mut file.local_exec),
                operations: file.operations.take(),
            },
            _ => Clients::BuiltIn(speaks.built_in().expect("all others are built in")),
        };
        let readiness = readiness(&file, speaks, &leader);
        Ok(Plan {
            file,
            clients,
            packages,
            readiness,
            leader,
            warnings,
            script: None,
            sources: &[],
            processes: Arc::default(),
            mistake: OnceLock::new(),
            schemas: schemas::Schemas::default(),
            launched: Mutex::default(),
            access: Mutex::default(),
        })
    }

    /// Whether a node says that it leads.
    pub(crate) fn reports_leader(&self) -> bool {
        !matches!(self.leader, Leader::Inferred)
    }

    /// That of `[status]`, or of the table of groups at this place.
    pub(crate) fn status_source(&self, table: Option<usize>) -> Option<StatusSource<'_>> {
        let Some(status) = self.file.status_of(table) else {
            return self.file.status_probe().map(StatusSource::Probe);
        };
        status.ask.as_ref().map(StatusSource::Probe).or(status.log.as_ref().map(StatusSource::Log))
    }

    pub(crate) fn has_status_in_log(&self, table: Option<usize>) -> bool {
        matches!(self.status_source(table), Some(StatusSource::Log(_)))
    }

    /// What the system promises, or the groups of the table at this place.
    pub(crate) fn promises(&self, table: Option<usize>) -> Promises {
        use Promise::{
            AtomicStatus, Calm, CatchUp, CheckQuorum, Commit, Durable, Members, PreVote, State, Term, Vote,
        };
        let status = self.file.status_of(table);
        let mut promises =
            status.and_then(|own| own.promises.clone()).unwrap_or_else(|| self.file.promises.clone());
        if status.is_some_and(|own| own.raft == Some(false)) {
            promises = promises.without(&[
                Term,
                Vote,
                Commit,
                Durable,
                State,
                Members,
                CatchUp,
                Calm,
                PreVote,
                CheckQuorum,
            ]);
        }
        if let Some(built_in) = self.file.status_client() {
            // The file can only turn off more, or turn on what it names.
            let (own, asked) = (built_in.promises(&self.options_by_name()), Vec::from_iter(promises.asked()));
            let turned_off = Promise::ALL.iter().map(|&(promise, _)| promise);
            let turned_off = turned_off.filter(|&one| Promises::default().has(one) && !promises.has(one));
            promises = own.without(&Vec::from_iter(turned_off)).with(&asked);
        }
        if self.has_status_in_log(table) {
            // A line is from one moment, but that moment may be long ago. These checks need to know how a node is now.
            promises =
                promises.without(&[Durable, Members, CatchUp, PreVote, CheckQuorum]).with(&[AtomicStatus]);
        }
        promises
    }

    /// The command of a client process. It is empty if clients need none.
    pub(crate) fn client_command(&self) -> &[String] {
        if let Clients::Exec { command, .. } = &self.clients { command } else { &[] }
    }
}

/// What clients speak, if the file has the keys without which nothing can run.
fn required(file: &Description) -> Result<Speaks, &'static str> {
    match file.client.ok_or("missing field `client` (hint: client = \"http\")")? {
        _ if file.kinds.0.is_empty() && file.setup(0).program().is_none() => Err(
            "`node.command` is empty, or does not begin with a program (hint: [\"my-server\", \"--listen\", \"{client}\"])",
        ),
        Speaks::Http if file.http.is_empty() => Err("no request is described (hint: [http.read])"),
        Speaks::Grpc if file.http.is_empty() => Err("no request is described (hint: [grpc.read])"),
        Speaks::Exec if file.exec.is_empty() => {
            Err("the client process is missing (hint: exec = [\"python3\", \"client.py\"])")
        }
        speaks => Ok(speaks),
    }
}

fn readiness(file: &Description, speaks: Speaks, leader: &Leader) -> Vec<Readiness> {
    if let Some(built_in) = file.status_client() {
        return vec![Readiness::BuiltIn(built_in)];
    }
    let has_status = file.status_probe().is_some();
    let has_page = matches!(leader, Leader::Page(_));
    let speaks_http = speaks == Speaks::Http || file.ready.is_some();
    let mut probes = Vec::from_iter(has_status.then_some(Readiness::Status));
    // A status probe replaces `ready`. But the page of `[leader]` is read after `ready`, and replaces the request of etcd.
    probes.extend((has_page || speaks_http && !has_status).then_some(Readiness::Http));
    let needs_own_status = matches!(leader, Leader::BuiltIn) || speaks == Speaks::Etcd && !has_page;
    probes.extend(speaks.built_in().filter(|_| needs_own_status).map(Readiness::BuiltIn));
    if probes.is_empty() { vec![Readiness::Tcp] } else { probes }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::systems::described::EXAMPLE;
    use crate::systems::described::file::values::Time;
    use crate::systems::described::tests::described;

    fn error(text: &str) -> String {
        Plan::parse(text, Path::new("")).expect_err(text)
    }

    #[test]
    fn the_example_is_a_description() {
        let example = Plan::parse(EXAMPLE, Path::new("")).expect("a description");
        assert_eq!((example.file.client, example.warnings), (Some(Speaks::Http), vec![]));
    }

    #[test]
    fn the_keys_become_readiness_probes_and_one_leader() {
        use Readiness::{Http, Status, Tcp};
        const ETCD: Readiness = Readiness::BuiltIn(BuiltIn::Etcd);
        let (ready, start, page) =
            ("ready = '/'", "start.ready.path = '/'", "leader = { path = '/', is = 'x' }");
        let role = "status = { ask.path = '/', role = 'answer' }";
        let log = "status = { log = 'x', term = 'answer' }";
        for (client, keys, readiness, leader) in [
            ("http", &[][..], &[Http][..], "Inferred"),
            ("http", &[ready, start], &[Status], "Inferred"),
            ("http", &[start, page], &[Status, Http], "Page"),
            ("resp", &[ready], &[Tcp], "Inferred"),
            ("resp", &[start, log], &[Tcp], "Inferred"),
            ("exec", &[ready], &[Http], "Inferred"),
            ("etcd", &[ready], &[Http, ETCD], "BuiltIn"),
            ("etcd", &[page], &[Http], "Page"),
            ("etcd", &[ready, role], &[Status, ETCD], "Role"),
            ("zookeeper", &[role], &[Status], "Role"),
            ("postgres", &[], &[Tcp], "Inferred"),
            ("galera", &[start, "built-in-status = true"], &[Readiness::BuiltIn(BuiltIn::Galera)], "BuiltIn"),
        ] {
            let common = "node.command = ['a']\nexec = ['b']\nhttp.read.path = '/'";
            let plan = described(&format!("client = '{client}'\n{common}\n{}", keys.join("\n")));
            assert_eq!(plan.readiness, readiness, "{client} {keys:?}");
            assert!(format!("{:?}", plan.leader).starts_with(leader), "{client} {keys:?}");
        }
    }

    #[test]
    fn durations_have_the_units_of_the_flags() {
        let text = |time| format!("client = 'resp'\nnode.command = ['a']\nstart.timeout = '{time}'");
        for (time, ms) in [("1m", 60_000), ("1.5s", 1500), ("1ms", 1), ("1h", 3_600_000)] {
            let description = Plan::parse(&text(time), Path::new("")).expect(time);
            assert_eq!(description.file.start.timeout.map(|Time(limit)| limit.as_millis()), Some(ms));
        }
        for time in ["0s", "61m", "5"] {
            assert!(error(&text(time)).contains("is no duration from 1ms to 1h"), "{time}");
        }
    }

    #[test]
    fn errors_have_a_position() {
        assert_eq!(error("client = \"ftp\"").split(',').next(), Some("1:10: unknown variant `ftp`"));
        assert!(error("client = \"resp\"\n[node]\ncomand = []").starts_with("3:1: unknown field `comand`"));
        assert!(
            error("client = \"http\"\n[node]\ncommand = [\"a\"]").starts_with("1:1: no request is described")
        );
        assert!(error("client = \"resp\"\n[node]\ncommand = []").starts_with("1:1: `node.command` is empty"));
    }
}
