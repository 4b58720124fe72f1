//! Tries each part of a description by itself on a running cluster, and says what the parts would add that it does not have.

mod one_cluster;
mod operations;
mod own_operations;

use std::sync::Arc;
use std::time::Duration;

use rafture_checker::raft::samples::Promise;
use serde_json::json;
use tokio::time::{Instant, sleep};

pub use super::clients::inferred_leader::HEARD_TIME;
use super::file::status::StatusDescription;
use super::groups::Subject;
use super::operator::{DescribedFault, FaultStep, Operator};
use super::plan::Clients;
use super::{Described, read};
use crate::systems::outcome::excerpt;
use crate::systems::{AdminCommand, Layout, Leadership, Options, System, transcript};

/// How long a healthy cluster has for each part.
const PATIENCE: Duration = Duration::from_secs(10);
/// How long it has for one attempt.
const ATTEMPT: Duration = Duration::from_secs(3);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// A result shows this many of the last requests and answers.
const LINES_MAX: usize = 6;

/// The description that `rafture doctor` tries.
pub struct SmokeTest(Arc<Described>);

/// What one part has shown.
#[derive(Debug)]
pub struct PartResult {
    /// The name of the part.
    pub part: String,
    /// Requests, which begin with `>`, and answers, which begin with `<`.
    pub transcript: Vec<String>,
    /// How the response was understood, or what is wrong with it.
    pub understood: Result<String, String>,
}

impl PartResult {
    /// One without requests.
    pub fn new(part: impl Into<String>, understood: Result<String, String>) -> PartResult {
        PartResult { part: part.into(), transcript: Vec::new(), understood }
    }

    /// Repeats an attempt until it succeeds, or a healthy cluster has had enough time. The result is that of the last attempt,
    /// and also has the first error: a request that works only once gets another one later.
    pub async fn of(
        part: impl Into<String>,
        attempt: impl AsyncFnMut() -> Result<String, String>,
    ) -> PartResult {
        PartResult::within(ATTEMPT, part, attempt).await
    }

    /// The same with another time for each attempt.
    async fn within(
        limit: Duration,
        part: impl Into<String>,
        mut attempt: impl AsyncFnMut() -> Result<String, String>,
    ) -> PartResult {
        let (deadline, mut first) = (Instant::now() + PATIENCE, None);
        loop {
            let (understood, transcript) = transcript::of(tokio::time::timeout(limit, attempt())).await;
            let understood = understood.unwrap_or_else(|_| Err(format!("no answer within {limit:.0?}")));
            let understood = understood.map_err(|error| match first.get_or_insert_with(|| error.clone()) {
                first if *first == error => error,
                first => format!("{first}; in the end: {error}"),
            });
            if understood.is_ok() || Instant::now() > deadline {
                return PartResult::with(part, understood, transcript);
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    fn with(
        part: impl Into<String>,
        understood: Result<String, String>,
        mut transcript: Vec<String>,
    ) -> PartResult {
        transcript.drain(..transcript.len().saturating_sub(LINES_MAX));
        PartResult { part: part.into(), transcript, understood }
    }
}

impl SmokeTest {
    /// The description in this file, or the shipped one with this name.
    ///
    /// # Errors
    /// What is wrong with the file, and where.
    pub fn new(name: &str) -> Result<SmokeTest, String> {
        read(name, &Options::new()).map(|described| SmokeTest(Arc::new(described)))
    }

    /// The system that it describes.
    pub fn system(&self) -> Arc<dyn System> {
        Arc::clone(&self.0) as _
    }

    /// Sets the options, which were checked, and lists all that the description has.
    pub fn options(&self, chosen: &Options) -> Vec<PartResult> {
        let mut results = Vec::new();
        for option in &self.0.profile().options {
            let value = chosen.get(&option.name).unwrap_or(&option.values[0]);
            self.0.plan.set_option(&option.name, value);
            let line = format!(
                "{value} now; --option {}={}: {}",
                option.name,
                option.values.join("|"),
                option.summary
            );
            results.push(PartResult::new(
                format!("option {}", option.name),
                Ok(line.trim_end_matches(": ").into()),
            ));
        }
        results
    }

    /// What a cluster that is starting still lacks.
    pub async fn waiting(&self, layout: &Layout) -> String {
        if !self.0.is_set_up.load(std::sync::atomic::Ordering::Relaxed) {
            return "the steps of `start.before-cluster` still run".into();
        }
        let latest = self.0.waiting.lock().expect("no panic with the lock").clone();
        // An attempt that hangs leaves the message of the one before it.
        if let Some((step, _)) = latest.filter(|(_, time)| time.elapsed() < ATTEMPT / 2) {
            return step;
        }
        for node in &layout.nodes {
            let asked = tokio::time::timeout(ATTEMPT, self.0.health.ask(node)).await;
            if let Err(why) = asked.unwrap_or_else(|_| Err("no answer".into())) {
                return format!("{}: {why}", node.name);
            }
        }
        "all nodes answer, and none leads".into()
    }

    /// The values that the steps have kept for the first node.
    pub fn kept(&self, layout: &Layout) -> Vec<PartResult> {
        let kept = self.0.plan.kept(&layout.nodes[0]).into_iter();
        kept.map(|(name, value)| PartResult::new(format!("kept {{{name}}}"), Ok(excerpt(&value)))).collect()
    }

    /// Applies, proves and undoes a fault of the description.
    pub async fn fault(
        operator: &Operator,
        fault: &DescribedFault,
        (node, group): (usize, Option<&Subject>),
        mut show: impl FnMut(PartResult),
    ) {
        let name = &fault.name;
        let send = async |step| operator.execute(name, step, node, group).await;
        // Each request has its own time limit, which may be longer than that of other parts.
        let repeat = async |step| {
            let deadline = Instant::now() + PATIENCE;
            loop {
                match send(step).await {
                    Err(_) if Instant::now() < deadline => sleep(RETRY_INTERVAL).await,
                    sent => return sent,
                }
            }
        };
        let holds_before = fault.proof.is_some() && send(FaultStep::Prove).await.is_ok();
        let applied = repeat(FaultStep::Apply).await;
        let is_applied = applied.is_ok();
        show(PartResult::new(format!("fault {name}"), applied));
        if is_applied && fault.proof.is_some() {
            let blind = "it also succeeds without the fault, so it proves nothing (hint: a stricter `ok`)";
            let proven = if holds_before { Err(blind.into()) } else { repeat(FaultStep::Prove).await };
            show(PartResult::new(format!("proof of {name}"), proven));
        }
        if fault.undo.is_some() {
            let mut undone = repeat(FaultStep::Undo).await;
            // A run would blame the system for a fault that stays.
            let deadline = Instant::now() + PATIENCE;
            while undone.is_ok()
                && fault.proof.is_some()
                && !holds_before
                && send(FaultStep::Prove).await.is_ok()
            {
                if Instant::now() > deadline {
                    undone = Err("it succeeds, but the proof still holds, so the fault has not ended".into());
                }
                sleep(RETRY_INTERVAL).await;
            }
            show(PartResult::new(format!("undo of {name}"), undone));
            // In a run, a restart or an undo whose response was lost may have ended the fault.
            show(PartResult::new(format!("undo of {name} again"), repeat(FaultStep::Undo).await));
        }
    }

    /// Runs `version`, if there is one.
    pub fn version(&self) -> Option<PartResult> {
        let command = &self.0.plan.file.version;
        let version = self.0.version().ok_or_else(|| "the command fails, or prints nothing".to_owned());
        (!command.is_empty())
            .then(|| PartResult::with("version", version, vec![format!("> {}", command.join(" "))]))
    }

    /// Asks a node for its status, as the observer does.
    pub async fn status(&self, layout: &Arc<Layout>, node: usize) -> PartResult {
        let (place, mut sampler) = (&layout.nodes[node], self.0.sampler(Arc::clone(layout), node));
        let attempt = async || match &mut sampler {
            Some(sampler) if self.0.plan.file.status.is_some() || self.0.plan.file.built_in_status => {
                sampler.sample().await.map(|sample| json!(sample).to_string())
            }
            _ => match self.0.health.ask(place).await? {
                _ if self.0.plan.file.has_parts() => Ok(format!(
                    "it answers, as a node of the kind `{}`",
                    self.0.plan.file.setup_of(place).name
                )),
                _ if self.0.profile().leadership == Leadership::Inferred => {
                    Ok("it can be reached; the description does not say who leads".into())
                }
                _ if self.0.profile().leadership != Leadership::Reported => Ok("it is ready".into()),
                (status, _) if status.leads => Ok("it leads".into()),
                (_, why) => Ok(why.unwrap_or_else(|| "it does not lead".into())),
            },
        };
        PartResult::of(format!("status of {}", place.name), attempt).await
    }

    /// Whether the other nodes name the same members after `removed` has left. `None` if the status has no members.
    pub async fn members(&self, layout: &Arc<Layout>, removed: usize) -> Option<PartResult> {
        self.0.plan.file.status.as_ref().filter(|status| {
            status.parts().contains(&"members") && self.0.plan.file.promises.has(Promise::Members)
        })?;
        let attempt = async || {
            let mut lists = Vec::new();
            for node in (0..layout.nodes.len()).filter(|&node| node != removed) {
                if let Some(mut members) = self
                    .0
                    .sampler(Arc::clone(layout), node)
                    .ok_or("there is no status")?
                    .sample()
                    .await?
                    .members
                {
                    members.sort();
                    lists.push((&layout.nodes[node].name, members.join(", ")));
                }
            }
            let all = Vec::from_iter(lists.iter().map(|(node, members)| format!("{node} names {members}")))
                .join("; ");
            match lists.windows(2).all(|two| two[0].1 == two[1].1) {
                true if lists.is_empty() => Ok("no node names them at the moment".into()),
                true => Ok(all),
                false => Err(format!(
                    "the nodes disagree after the removal: {all} (hint: if `members` in `[status]` is right, this is a bug)"
                )),
            }
        };
        Some(PartResult { transcript: Vec::new(), ..PartResult::of("members", attempt).await })
    }

    /// Sends a command about a node until the cluster accepts it, as a fault does.
    pub async fn command(&self, layout: &Layout, command: AdminCommand, node: usize) -> PartResult {
        self.command_in(layout, command, node, None).await
    }

    /// The same in a group, which the operator of the cluster needs.
    pub async fn command_in(
        &self,
        layout: &Layout,
        command: AdminCommand,
        node: usize,
        group: Option<(&Operator, &Subject)>,
    ) -> PartResult {
        let part = format!("{command:?} {}", layout.nodes[node].name).to_lowercase();
        let attempt = async || match group {
            Some((operator, group)) => {
                operator.command(command, node, group).await.map(|_| "accepted".into())
            }
            None => self.0.administer(command, node, layout).await.map(|_| "accepted".into()),
        };
        let stated = self.0.plan.file.commands.get(command).and_then(|probe| probe.timeout);
        let mut result =
            PartResult::within(stated.map_or(ATTEMPT, |time| time.0.max(ATTEMPT)), part, attempt).await;
        // The others have asked who leads.
        result.transcript.drain(..result.transcript.len().saturating_sub(2));
        result
    }

    /// The keys that the description does not have, each with what it would add.
    pub fn missing(&self) -> Vec<(String, String)> {
        let (system, plan, description) = (&*self.0, &self.0.plan, &self.0.plan.file);
        let (table, promised) = (description.data_table(), plan.promises(description.data_table()));
        let parts = description.status_of(table).map(StatusDescription::parts).unwrap_or_default();
        let status =
            table.map_or("status".into(), |table| format!("groups.{}", description.groups.0[table].0));
        let promised = if table.is_some() { &promised } else { &description.promises };
        let mut missing = Vec::new();
        let usual_parts = ["term", "role", "vote", "last", "commit", "applied", "members", "hash"];
        for part in usual_parts.into_iter().filter(|_| !description.built_in_status) {
            let is_lacking = |group: &[&str]| !group.iter().any(|part| parts.contains(part));
            let check = |&(promise, _): &(Promise, &str)| {
                let lacking: Vec<&[&str]> =
                    promise.needs().iter().copied().filter(|group| is_lacking(group)).collect();
                let others: Vec<&str> =
                    lacking.iter().filter(|group| !group.contains(&part)).map(|group| group[0]).collect();
                let with = if others.is_empty() {
                    String::new()
                } else {
                    format!(" (with {})", others.join(" and "))
                };
                (promised.has(promise) && others.len() < lacking.len())
                    .then(|| format!("{}{with}", promise.title()))
            };
            let checks: Vec<String> = Promise::ALL.iter().filter_map(check).collect();
            let mut adds =
                Vec::from_iter((!checks.is_empty()).then(|| format!("checks: {}", checks.join(", "))));
            if part == "role" && !plan.reports_leader() {
                adds.push("faults at the leader, which is only inferred now".into());
            }
            missing.extend((!adds.is_empty()).then(|| (format!("{status}.{part}"), adds.join("; "))));
        }
        let has = |command| system.profile().admin_commands.contains(&command);
        let local = match plan.clients {
            Clients::Http(_) if plan.speaks_grpc() => "grpc.read.local-body",
            Clients::Http(_) => "http.read.local-path",
            Clients::Resp(_) => "resp.local-reads",
            Clients::Exec { .. } | Clients::BuiltIn(_) => "local-exec",
        };
        // Local reads and `cas` add nothing to own workloads.
        let has_built_in = description.workloads.0.is_empty() || system.has_built_in_workloads();
        let has_local =
            !has_built_in || matches!(plan.clients, Clients::BuiltIn(_)) || plan.clients.has_local_reads();
        let lacks_cas =
            has_built_in && matches!(&plan.clients, Clients::Http(requests) if !requests.contains_key("cas"));
        let has_timeout = system.election_timeout(ATTEMPT).is_some();
        let has_settings = description.settings.lists().next().is_some();
        let has_traces = system.profile().writes_traces;
        let unpromised = Promise::ALL.iter().filter(|(promise, _)| !description.promises.has(*promise));
        let unpromised = unpromised.map(|(promise, _)| promise.title()).collect::<Vec<_>>().join(", ");
        let promises = format!("stricter checks, if the system promises: {unpromised}");
        for (is_missing, key, adds) in [
            (!has(AdminCommand::Snapshot), "commands.snapshot", "the fault snapshot"),
            (!has(AdminCommand::Transfer), "commands.transfer", "the fault transfer"),
            (!has(AdminCommand::Add), "commands.add, commands.remove", "the faults membership and wipe"),
            (
                description.faults.is_empty(),
                "faults",
                "faults and maintenance actions that only this system has",
            ),
            (
                lacks_cas,
                &format!("{}.cas", description.table()),
                "the workload cas-register, which finds lost updates",
            ),
            (
                description
                    .operations
                    .as_ref()
                    .is_some_and(|all| all.contains(&"write".into()) && !all.contains(&"cas".into())),
                "`cas` in operations",
                "the workload cas-register, which finds lost updates",
            ),
            (
                description.status_of(table).is_some_and(|own| own.each.is_some() && own.of_key.is_none()),
                &format!("{status}.of-key"),
                "a judgement of each group while others are down",
            ),
            (
                !parts.contains(&"snapshot") && !description.built_in_status,
                &format!("{status}.snapshot"),
                "faults at the moment of a snapshot",
            ),
            (!has_local && !description.has_parts(), local, "a comparison of the copies of all nodes"),
            (!has_timeout, "election-timeout", "time limits that fit the system"),
            (!has_settings, "settings", "snapshots and other rare paths in short runs"),
            (description.fatal.is_empty(), "fatal", "a check of the logs for more than panics"),
            (
                description.facts.kinds().next().is_none(),
                "facts",
                "proof that a night has reached snapshots, conflicts and split votes",
            ),
            (
                !has_traces && !description.has_parts(),
                "{trace-file}",
                "the invariants of Raft at every step, not only in samples",
            ),
            (!unpromised.is_empty(), "promises", &promises),
        ] {
            missing.extend(is_missing.then(|| (key.to_owned(), adds.to_owned())));
        }
        missing
    }
}
