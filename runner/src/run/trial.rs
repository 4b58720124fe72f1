//! `rafture doctor FILE.toml`: starts the cluster of a description, and tries each part of it by itself. It injects only the faults
//! that the description defines.

mod own_workloads;
mod parts;

use std::panic::resume_unwind;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rafture_checker::trace::Trace;
use rafture_checker::verdict::Verdict;
use rafture_nemesis::clock::RunClock;
use rafture_reports::text_drawing::plain;
use rafture_workloads::systems::described::Described;
use rafture_workloads::systems::described::groups::Groups;
use rafture_workloads::systems::described::operator::Operator;
use rafture_workloads::systems::described::own::OwnWorkload;
use rafture_workloads::systems::described::smoke_test::{HEARD_TIME, PartResult, SmokeTest};
use rafture_workloads::systems::{self, AdminCommand, Layout, Leadership, System};
use rafture_workloads::workload::Workload;
use tokio::time::sleep;

use super::cluster::TestCluster;
use super::cluster_admin::{control_runtime, start_operator};
use super::deaths::Deaths;
use super::flags::{self, Flag};
use super::machine_monitor::MachineMonitor;
use super::{RunPlan, check_requirements, process, traces};
use crate::command_line::{as_started, quoted};
use crate::error::Error;
use crate::interrupt;

/// How long a node may take to answer.
const STATUS_TIMEOUT: Duration = Duration::from_secs(2);
/// How often a node that starts is asked.
const START_INTERVAL: Duration = Duration::from_millis(50);
/// How often a start that takes long says what it waits for.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);
/// A command is shown up to this many characters.
const COMMAND_MAX: usize = 600;

/// Tries the description `name`, with this workload or its usual one, and prints what each part has shown.
pub fn examine(name: &str, workload: Option<&str>) -> Result<Verdict, Error> {
    let trial = SmokeTest::new(name).map_err(Error::Argument)?;
    super::warn(trial.system().profile().warnings.clone());
    let folder = tempfile::Builder::new().prefix("rafture-doctor-").tempdir()?;
    let plan = plan(&*trial.system(), workload, folder.path(), &[])?;
    let mut own = trial.system().described().map_or_else(Vec::new, Described::workloads);
    own.retain(|one| workload.is_none_or(|names| names.split(',').any(|name| name == one.name())));
    process::prepare_run(plan.arguments.local_network()?);
    let mut stop = interrupt::watch("the cluster is stopped")?;
    let mut examination = Examination {
        trial: &trial,
        plan: &plan,
        start: Duration::ZERO,
        first_failure: None,
        operator: None,
        groups: None,
    };
    let examine = || {
        let hosts = check_requirements(&plan, &*trial.system())?;
        let control = control_runtime(&hosts)?;
        let (rafture, handle) = (std::env::current_exe()?, control.handle().clone());
        let mut cluster =
            TestCluster::new(&plan, (folder.path(), None), hosts, trial.system(), rafture, handle)?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let nodes = cluster.cluster.cpu_times().clone();
        let monitor = MachineMonitor::start(nodes, folder.path(), RunClock::start())?;
        let examined = runtime.block_on(async {
            tokio::select! {
                examined = examination.try_all(&mut cluster, &own, folder.path()) => examined,
                Ok(_) = stop.wait_for(|stop| *stop) => Err(Error::Interrupted),
            }
        });
        let machine = monitor.stop();
        cluster.cluster.stop()?;
        examined.map(|()| machine)
    };
    // A thread of its own, because the hosts may move it to another network namespace.
    let machine =
        std::thread::scope(|scope| scope.spawn(examine).join().unwrap_or_else(|panic| resume_unwind(panic)))?;
    for workload in &own {
        if examination.first_failure.is_none() {
            examination.try_workload(workload, &folder.path().join("runs"), &stop)?;
        }
    }
    // After a failed start, this list would only hide the reason.
    let missing = if examination.operator.is_some() { trial.missing() } else { Vec::new() };
    if !missing.is_empty() {
        println!("\nnot described, and what it would add");
    }
    for (key, adds) in missing {
        println!("    {key:<30} {adds}");
    }
    if let Some(part) = examination.first_failure {
        super::sensitive::remove_from_files(folder.path(), &systems::described::Secrets::known())?;
        println!(
            "\nsome parts do not work; the logs of the nodes are in {}",
            folder.keep().join("nodes").display()
        );
        if let Some(cause) = machine.overload() {
            let hint = "if a part was only too slow, first repeat this on a quieter machine";
            println!("the machine was overloaded during this test: {cause} (hint: {hint})");
        }
        println!(
            "next: correct the first of them, `{part}`, and repeat: {}",
            as_started(&format!("rafture doctor {}", quoted(name)))
        );
        return Ok(Verdict::Harness);
    }
    let has_size = trial.system().profile().usual_run.contains("--nodes");
    let nodes = if has_size { String::new() } else { format!(" --nodes {}", plan.arguments.nodes) };
    println!(
        "\nall parts work; next: {}",
        as_started(&format!("rafture run --system {}{nodes}", quoted(name)))
    );
    let minutes = night_minutes(
        examination.start,
        plan.arguments.election_timeout_of(&*trial.system()).unwrap_or_default(),
    );
    let night = as_started(&format!("rafture campaign --system {} --time-budget {minutes}m", quoted(name)));
    println!("that run has one workload and the usual faults; a night tries all that you have described");
    println!("with the start and the elections of this server, it needs about {minutes} minutes: {night}");
    Ok(Verdict::Valid)
}

/// About the time in which a night on two cores gives each situation an attempt. Most of it goes into restarts and elections.
fn night_minutes(start: Duration, election: Duration) -> u64 {
    (Duration::from_secs(240) + 40 * start + 60 * election).as_secs().div_ceil(300) * 5
}

/// The flags for a small cluster of this system, with `workload` or one that the system supports.
pub fn fitting_flags(system: &dyn System, workload: Option<&str>) -> Vec<Flag> {
    let mut flags = Vec::new();
    if !system.profile().usual_run.contains("--nodes") {
        flags.push(Flag::new(
            "nodes",
            if system.described().and_then(|one| one.missing_connection(3)).is_some() { 1 } else { 3 },
        ));
    }
    let supported = systems::supported_workloads(system);
    let needs_other =
        !system.profile().usual_run.contains("--workload") && supported.iter().all(|name| name != "register");
    let workload = workload.or(supported.first().map(String::as_str).filter(|_| needs_other));
    flags.extend(workload.map(|name| Flag::new("workload", name)));
    flags
}

fn plan(
    system: &dyn System,
    workload: Option<&str>,
    store: &Path,
    further: &[Flag],
) -> Result<RunPlan, Error> {
    let mut typed = vec![
        Flag::new("system", system.name()),
        Flag::new("faults", "none"),
        Flag::new("store", store.display()),
    ];
    typed.extend(fitting_flags(system, workload).into_iter().chain(further.iter().cloned()));
    let refused = |error: clap::Error| {
        Error::Argument(error.to_string().trim_start_matches("error: ").trim_end().into())
    };
    RunPlan::new(&flags::meaning(&typed).map_err(refused)?)
}

struct Examination<'a> {
    trial: &'a SmokeTest,
    plan: &'a RunPlan,
    /// The time until the cluster was ready.
    start: Duration,
    /// The first part that does not work. The later failures often follow from it.
    first_failure: Option<String>,
    /// `None` until the cluster has started.
    operator: Option<Arc<Operator>>,
    /// The same, and for a cluster that is one group of equal nodes.
    groups: Option<Groups>,
}

impl Examination<'_> {
    fn show(&mut self, PartResult { part, transcript, understood, .. }: PartResult) {
        if understood.is_err() {
            self.first_failure.get_or_insert_with(|| part.clone());
        }
        let (mark, text) = understood.map_or_else(|problem| ("no ", problem), |text| ("yes", text));
        println!("{mark} {part:<20} {}", plain(&text));
        for line in transcript {
            println!("    {:<20} {}", "", plain(&line));
        }
    }

    async fn try_all(
        &mut self,
        cluster: &mut TestCluster,
        own: &[OwnWorkload],
        folder: &Path,
    ) -> Result<(), Error> {
        let (trial, layout, began) = (self.trial, Arc::clone(&cluster.layout), Instant::now());
        trial.version().into_iter().for_each(|finding| self.show(finding));
        trial
            .options(&self.plan.arguments.system_options()?)
            .into_iter()
            .for_each(|finding| self.show(finding));
        let started =
            self.with_progress(&layout, 0, cluster.start()).await.map_err(|error| error.to_string());
        let is_up = started.is_ok();
        self.start = began.elapsed();
        let mut start =
            PartResult::new("start", started.map(|()| format!("it is ready after {:.1?}", self.start)));
        start.transcript.push(command(cluster));
        self.show(start);
        if !is_up {
            return Ok(());
        }
        self.operator = start_operator(cluster);
        trial.kept(&layout).into_iter().for_each(|finding| self.show(finding));
        trial.client_process(&layout).await.into_iter().for_each(|finding| self.show(finding));
        for node in 0..layout.nodes.len() {
            self.show(trial.status(&layout, node).await);
        }
        self.try_parts(cluster, folder).await?;
        let built_in =
            Vec::from_iter(self.plan.arguments.workloads()?.into_iter().filter(|one| one.as_own().is_none()));
        if let Some(workload) = built_in.first() {
            trial.first_write(&layout, &**workload).await.into_iter().for_each(|late| self.show(late));
        }
        for workload in &built_in {
            trial.operations(&layout, &**workload, |finding| self.show(finding)).await;
        }
        // The built-in workloads have the first keys.
        let has_others =
            !built_in.is_empty() || cluster.system.described().is_some_and(Described::has_built_in_workloads);
        for (place, workload) in (usize::from(has_others)..).zip(own) {
            trial
                .own_operations(&layout, workload, place)
                .await
                .into_iter()
                .for_each(|finding| self.show(finding));
        }
        // Wrong requests would fail here too.
        if layout.nodes.len() > 1 && self.first_failure.is_none() {
            self.show(trial.cluster(&layout, &*self.plan.arguments.workloads()?[0]).await);
        }
        trial
            .further_operations(&layout, &self.plan.arguments.workloads()?, |finding| self.show(finding))
            .await;
        self.try_commands(cluster).await?;
        self.try_faults(cluster).await;
        self.try_fault_in_group(cluster).await?;
        if cluster.system.profile().writes_traces {
            let counts: Vec<usize> = traces::of_run(folder, layout.nodes.len())
                .values()
                .map(|trace| trace.events().count())
                .collect();
            let is_complete = counts.len() >= layout.nodes.len() && !counts.contains(&0);
            let missing =
                || "a node has written no event that can be read (hint: docs/trace-format.md)".to_owned();
            let events = is_complete.then(|| format!("{} events", counts.iter().sum::<usize>()));
            self.show(PartResult::new("trace", events.ok_or_else(missing)));
        }
        if let Some(failure) = cluster.system.described().and_then(Described::client_failure) {
            self.show(PartResult::new("client process", Err(failure)));
        }
        let Deaths { found, remarks, .. } = Deaths::of(cluster, RunClock::start(), None)?;
        if cluster.cluster.named_logs() == 0 && !cluster.system.profile().log_files.is_empty() {
            self.show(PartResult::new("logs", Err(super::verdict::NO_NAMED_LOG.into())));
        }
        for sentence in found.into_iter().map(|death| Err(death.evidence)).chain(remarks.into_iter().map(Ok))
        {
            self.show(PartResult::new("logs", sentence));
        }
        Ok(())
    }

    /// Says again and again what a start waits for, and what `node` has logged last.
    async fn with_progress<T>(&self, layout: &Layout, node: usize, start: impl Future<Output = T>) -> T {
        let (began, limit, place) =
            (Instant::now(), self.trial.system().profile().start_timeout, &layout.nodes[node]);
        let progress = async {
            let mut shown = None;
            loop {
                sleep(PROGRESS_INTERVAL).await;
                let waiting = match self.unfinished_steps(node) {
                    Some(steps) => steps,
                    None if self.operator.is_some() => format!("{} has no status yet", place.name),
                    None => self.trial.waiting(layout).await,
                };
                tracing::info!("starting, {} s of {limit:?}: {}", began.elapsed().as_secs(), plain(&waiting));
                let end =
                    ["stderr", "stdout"].iter().find_map(|log| crate::launcher::log_end(&place.folder, log));
                if let Some(end) = end.filter(|end| shown.as_ref() != Some(end)) {
                    tracing::info!(
                        "    {} logs: {}",
                        place.name,
                        plain(end.rsplit(" / ").next().unwrap_or(&end))
                    );
                    shown = Some(end);
                }
            }
        };
        tokio::select! {
            started = start => started,
            () = progress => unreachable!("the progress never ends"),
        }
    }

    fn unfinished_steps(&self, node: usize) -> Option<String> {
        self.operator.as_ref()?.unfinished(node)
    }

    async fn try_return(&mut self, part: &str, cluster: &mut TestCluster, node: usize) {
        let layout = Arc::clone(&cluster.layout);
        let answering = answers_again(part, cluster, node, || self.unfinished_steps(node));
        let finding = self.with_progress(&layout, node, answering).await;
        self.show(finding);
    }

    /// A fault is tried at a node that does not lead, unless its target is the leader.
    async fn try_faults(&mut self, TestCluster { system, layout, .. }: &TestCluster) {
        let Some(operator) = self.operator.clone() else { return };
        for fault in &system.profile().own_faults {
            // The fault before may have caused an election.
            let deadline = Instant::now() + system.profile().start_timeout;
            let scope =
                fault.target.as_ref().and_then(|target| target.split_once(':')).map(|(_, scope)| scope);
            let group = scope.map_or_else(|| self.data_group(), |scope| self.group_in(scope));
            let leader = loop {
                match self.leader(&**system, layout, group.as_ref()).await {
                    None if system.profile().leadership == Leadership::Reported
                        && Instant::now() < deadline =>
                    {
                        sleep(START_INTERVAL).await;
                    }
                    found => break found.unwrap_or(0),
                }
            };
            let is_at_leader = fault.target.as_ref().is_some_and(|target| target.starts_with("leader"));
            let node = if is_at_leader { leader } else { after(leader, layout, group.as_ref()) };
            let subject = group.and_then(|(name, _)| self.groups.as_ref()?.subject(&name));
            SmokeTest::fault(&operator, fault, (node, subject.as_ref()), |finding| self.show(finding)).await;
        }
    }

    /// The leader of a group, or of a cluster without groups.
    async fn leader(&self, system: &dyn System, layout: &Layout, group: Option<&Group>) -> Option<usize> {
        match self.groups.as_ref().filter(|groups| groups.know_leaders()).zip(group) {
            Some((groups, (name, _))) => groups.roles(name)[0],
            None => systems::leader(system, layout, STATUS_TIMEOUT).await.map(|(node, _)| node),
        }
    }

    /// A node that does not lead, in the group with data if there is one.
    async fn follower(&self, cluster: &TestCluster) -> usize {
        let group = self.data_group();
        let leader = self.leader(&*cluster.system, &cluster.layout, group.as_ref()).await;
        after(leader.unwrap_or(0), &cluster.layout, group.as_ref())
    }

    /// Sends a command, in that group.
    async fn command(&self, layout: &Layout, command: AdminCommand, node: usize) -> PartResult {
        let subject = self.data_group().and_then(|(name, _)| self.groups.as_ref()?.subject(&name));
        self.trial.command_in(layout, command, node, self.operator.as_deref().zip(subject.as_ref())).await
    }

    /// Each step is about a node that does not lead, so that it needs no election.
    async fn try_commands(&mut self, cluster: &mut TestCluster) -> Result<(), Error> {
        let (system, layout, group) =
            (Arc::clone(&cluster.system), Arc::clone(&cluster.layout), self.data_group());
        let has = |command| system.profile().admin_commands.contains(&command);
        if has(AdminCommand::Snapshot) {
            self.show(self.command(&layout, AdminCommand::Snapshot, self.follower(cluster).await).await);
        }
        if has(AdminCommand::Transfer) && layout.nodes.len() > 1 {
            let node = self.follower(cluster).await;
            let mut finding = self.command(&layout, AdminCommand::Transfer, node).await;
            if finding.understood.is_ok() {
                let leads = async || match self.leader(&*system, &layout, group.as_ref()).await {
                    Some(leader) if leader == node => Ok("accepted, and the node leads".into()),
                    _ => Err("accepted, but the node does not lead".into()),
                };
                finding.understood = PartResult::of("", leads).await.understood;
            }
            self.show(finding);
        }
        if has(AdminCommand::Remove) && layout.nodes.len() > 2 {
            let node = self.follower(cluster).await;
            self.try_replacement(cluster, node).await?;
        }
        if !system.profile().forgets_when_killed {
            let node = self.follower(cluster).await;
            cluster.cluster.kill(&[node])?;
            cluster.cluster.start(node)?;
            self.try_return("restart", cluster, node).await;
        }
        Ok(())
    }

    /// Removes a member, and adds it again without its data.
    async fn try_replacement(&mut self, cluster: &mut TestCluster, node: usize) -> Result<(), Error> {
        let (nodes, layout) = (&mut cluster.cluster, &cluster.layout);
        nodes.expect_end(node, true);
        let removed = self.command(layout, AdminCommand::Remove, node).await;
        let is_removed = removed.understood.is_ok();
        self.show(removed);
        if !is_removed {
            return Ok(());
        }
        self.trial.members(layout, node).await.into_iter().for_each(|finding| self.show(finding));
        // The fault repeats the command before it adds the node, because it may not have seen the first answer.
        let mut again = self.command(layout, AdminCommand::Remove, node).await;
        again.part += " again";
        self.show(again);
        nodes.kill(&[node])?;
        nodes.wipe(node)?;
        nodes.allow_start(node);
        let starts_first = cluster.system.profile().adds_running_nodes;
        if starts_first {
            nodes.start(node)?;
        }
        self.show(self.command(layout, AdminCommand::Add, node).await);
        if !starts_first {
            nodes.start(node)?;
        }
        self.try_return("join", cluster, node).await;
        Ok(())
    }
}

/// The name and the members of a group.
type Group = (String, Vec<usize>);

/// The next member of a group after this node, or the next node of a cluster without groups.
fn after(node: usize, layout: &Layout, group: Option<&Group>) -> usize {
    let members = group.map_or_else(|| (0..layout.nodes.len()).collect(), |(_, members)| members.clone());
    members.iter().copied().find(|&other| other > node).unwrap_or(members[0])
}

/// Waits until a node that was just started is ready.
async fn answers_again(
    part: &str,
    cluster: &mut TestCluster,
    node: usize,
    unfinished_steps: impl Fn() -> Option<String>,
) -> PartResult {
    let (system, place, began) = (&cluster.system, &cluster.layout.nodes[node], Instant::now());
    let understood = loop {
        // A new sampler has no answer of the old process.
        let silent = || "it does not answer".to_owned();
        let answer = match system.sampler(Arc::clone(&cluster.layout), node) {
            Some(mut sampler) => tokio::time::timeout(STATUS_TIMEOUT, sampler.sample())
                .await
                .map_or_else(|_| Err(silent()), |sample| sample.map(drop)),
            // Without a status, an answer of the old process to a client would still count.
            None if system.profile().leadership == Leadership::Inferred && began.elapsed() < HEARD_TIME => {
                Err(silent())
            }
            None => system.status(place, STATUS_TIMEOUT).await.map(drop).ok_or_else(silent),
        };
        cluster.cluster.notice_crashes();
        if let Some(end) = cluster.cluster.unexpected_end() {
            break Err(end.to_owned());
        } else if answer.is_ok() && unfinished_steps().is_none() {
            break Ok(format!("it answers within {:.1?}", began.elapsed()));
        } else if began.elapsed() > system.profile().start_timeout {
            let late = || {
                format!(
                    "it has no status within {:?}: {}",
                    system.profile().start_timeout,
                    answer.err().unwrap_or_default()
                )
            };
            break Err(unfinished_steps().unwrap_or_else(late));
        }
        sleep(START_INTERVAL).await;
    };
    PartResult::new(format!("{part} of {}", place.name), understood)
}

/// The command of the first node.
fn command(cluster: &mut TestCluster) -> String {
    let spec = cluster.cluster.spec(0);
    // The first argument of a node with steps before its start is for the script that takes them.
    let (steps, arguments) = spec.arguments.split_at(usize::from(spec.setup.starts_with("eval")));
    let words =
        [spec.program.as_os_str()].into_iter().chain(arguments.iter().map(std::ffi::OsString::as_os_str));
    let words: Vec<String> = words.map(|word| quoted(&word.to_string_lossy())).collect();
    let steps: String = steps.iter().map(|steps| format!("{}; ", steps.to_string_lossy())).collect();
    format!("> {steps}{}", words.join(" ")).chars().take(COMMAND_MAX).collect()
}
