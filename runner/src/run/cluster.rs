//! The cluster under test: what the plan of a run asks of the launcher.

use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

pub(super) use crate::launcher::layout;
use crate::launcher::{self, node_spec};
use rafture_nemesis::cluster::Cluster;
use rafture_nemesis::fault::Requirement;
use rafture_nemesis::fixed_path::FixedPath;
use rafture_nemesis::hosts::Hosts;
use rafture_nemesis::process::NodeSpec;
use rafture_nemesis::short_path::ShortPath;
use rafture_workloads::systems::described::groups::Outline;
use rafture_workloads::systems::described::{Described, Kept};
use rafture_workloads::systems::{self, Layout, Settings, Status, System};
use tokio::runtime::Handle;
use tokio::time::timeout;

use super::{RunPlan, program};
use crate::command_line::quoted;
use crate::error::Error;

pub(super) struct TestCluster {
    pub(super) system: Arc<dyn System>,
    pub(super) layout: Arc<Layout>,
    pub(super) cluster: Cluster,
    /// The folders of the nodes, at the paths that they have after the run.
    folders: Vec<PathBuf>,
    /// For requests of the controller, which no fault affects.
    pub(super) control: Handle,
    /// After the cluster, whose nodes use it.
    _short_path: Option<ShortPath>,
}

impl TestCluster {
    /// Sets up the cluster of `plan` below `folder`. No node runs yet. With a fixed path, that must show the folder of the nodes already.
    pub(super) fn new(
        plan: &RunPlan,
        (folder, fixed): (&Path, Option<&FixedPath>),
        hosts: Hosts,
        system: Arc<dyn System>,
        rafture: PathBuf,
        control: Handle,
    ) -> Result<TestCluster, Error> {
        let nodes = folder.canonicalize()?.join("nodes");
        let mut layout =
            launcher::layout_on(&hosts, plan.arguments.nodes, fixed.map_or(&nodes, FixedPath::path));
        let real_folders = layout.nodes.iter().map(|node| nodes.join(&node.name)).collect();
        let may_have_sockets =
            system.described().is_some() && !hosts.is_remote() && !plan.arguments.exact && fixed.is_none();
        let short_path = may_have_sockets.then(|| ShortPath::of(&nodes)).flatten();
        std::fs::create_dir_all(&nodes).map_err(|source| Error::UnwritableFile(nodes, source))?;
        let folders: Vec<PathBuf> = layout.nodes.iter().map(|node| node.folder.clone()).collect();
        for (number, node) in layout.nodes.iter_mut().enumerate() {
            if let Some(shell) = hosts.shell(number) {
                node.folder = shell.folder().into();
            } else if let Some(short) = &short_path {
                node.folder = short.path().join(&node.name);
            }
        }
        let settings = Settings { traced: !hosts.is_remote(), ..settings(plan, &rafture) };
        let mut specs: Vec<NodeSpec> =
            (0..plan.arguments.nodes).map(|node| node_spec(&*system, node, &layout, &settings)).collect();
        if system.profile().has_planted_bugs && settings.traced && !plan.has_self_checks() {
            for arguments in specs.iter_mut().flat_map(|spec| [&mut spec.arguments, &mut spec.joining]) {
                arguments.extend(["--self-checks", "off"].map(Into::into));
            }
        }
        if let Some(program) = &plan.arguments.program {
            // On other machines, it may be elsewhere than here.
            let program = if hosts.is_remote() { program.clone() } else { systems::absolute(program)? };
            let has_package = plan.arguments.system.without_version() != &*plan.arguments.system;
            for node in Outline::of(&*system, specs.len()).tested {
                program::replace(&mut specs[node], &program, has_package);
            }
        }
        for (number, (spec, folder)) in specs.iter_mut().zip(folders).enumerate() {
            // The logs are here in any case.
            spec.folder = folder;
            if let Some(shell) = hosts.shell(number).filter(|_| spec.program == rafture) {
                spec.program = shell.upload(&rafture)?;
            }
        }
        let line = |spec: &NodeSpec| {
            let words =
                [spec.program.as_os_str()].into_iter().chain(spec.arguments.iter().map(AsRef::as_ref));
            Vec::from_iter(words.map(|word| quoted(&word.to_string_lossy()))).join(" ") + "\n"
        };
        let file = folder.join("commands.txt");
        std::fs::write(&file, String::from_iter(specs.iter().map(line)))
            .map_err(|source| Error::UnwritableFile(file, source))?;
        let mut cluster = launcher::cluster::<Error>(
            hosts,
            specs,
            fixed.is_some() || plan.schedule.needs(Requirement::Fuse),
        )?;
        if !system.profile().has_planted_bugs {
            cluster.read_log_files(&system.profile().log_files)?;
        }
        if let Some(disks) = &mut cluster.disks {
            if system.profile().has_strict_disk {
                disks.set_unordered();
            }
            (0..plan.arguments.nodes).for_each(|node| disks.select_files(node, &plan.arguments.files));
        }
        if let Some(program) = plan.arguments.upgrade_program()? {
            cluster.upgrade = Some(systems::absolute(&program)?);
        }
        Ok(TestCluster {
            system,
            layout: Arc::new(layout),
            cluster,
            folders: real_folders,
            control,
            _short_path: short_path,
        })
    }

    /// Takes the place of [`TestCluster::start`] if the nodes have the files of an earlier cluster. It starts none of them.
    pub(super) fn resume(&self, kept: Kept) -> Result<(), Error> {
        self.control.spawn(self.system.accompany(Arc::clone(&self.layout)));
        self.system
            .described()
            .map_or(Ok(()), |system| system.resume(&self.layout, kept).map_err(Error::Cluster))
    }

    /// Starts all nodes and waits until one of them leads.
    pub(super) async fn start(&mut self) -> Result<(), Error> {
        let (system, layout, cluster) = (&*self.system, &self.layout, &mut self.cluster);
        // It ends with the runtime.
        self.control.spawn(system.accompany(Arc::clone(layout)));
        start_nodes(system, layout, cluster).await?;
        let (began, mut first_response) = (Instant::now(), None);
        let mut restart_after = system.profile().restarts_silent_nodes_after;
        let find_leader = |statuses: &[Option<Status>]| {
            check_alive(cluster)?;
            system.described().and_then(Described::client_failure).map(Error::Cluster).map_or(Ok(()), Err)?;
            let leader = systems::leader_of(statuses);
            if leader.is_none() && statuses.iter().any(Option::is_some) {
                let waited = first_response.get_or_insert_with(Instant::now).elapsed();
                // Only once, so that a node that is just slow gets to the end of its start.
                if restart_after.take_if(|limit| waited > *limit).is_some() {
                    for node in (0..statuses.len()).filter(|&node| statuses[node].is_none()) {
                        cluster.kill(&[node])?;
                        cluster.start(node)?;
                    }
                }
            }
            // A node that fails later in its first start would look like a crash. But a witness may never listen for clients.
            let is_late = |node: usize| {
                let is_early = began.elapsed() < system.profile().start_timeout / 2;
                statuses[node].is_none() && (cluster.is_in_setup(node) || is_early && !cluster.listens(node))
            };
            Ok::<_, Error>(
                leader.filter(|_| {
                    !(system.profile().has_described_responses && (0..statuses.len()).any(is_late))
                }),
            )
        };
        launcher::await_ready(
            system,
            layout,
            Some(&self.folders),
            system.profile().start_timeout,
            find_leader,
        )
        .await?;
        // In production, the kernel has written the first files of a cluster long before the first fault.
        cluster.disks.as_ref().map_or(Ok(()), |disks| Ok(disks.write_back()?))
    }
}

/// Some systems start one node after the other. The wait for a node ends as soon as that node has exited.
async fn start_nodes(system: &dyn System, layout: &Layout, cluster: &mut Cluster) -> Result<(), Error> {
    let cluster = RefCell::new(cluster);
    let mut starting =
        pin!(launcher::start_nodes(system, layout, |node| Ok(cluster.borrow_mut().start(node)?)));
    loop {
        match timeout(Duration::from_millis(100), &mut starting).await {
            Ok(started) => return started,
            Err(_) => {
                check_alive(&mut cluster.borrow_mut())?;
                system
                    .described()
                    .and_then(Described::client_failure)
                    .map(Error::Cluster)
                    .map_or(Ok(()), Err)?;
            }
        }
    }
}

/// An error if a node has exited during the start.
fn check_alive(cluster: &mut Cluster) -> Result<(), Error> {
    cluster.notice_crashes();
    let Some(crash) = cluster.unexpected_end() else { return Ok(()) };
    // Many programs log to `stdout`, which the sentence about the crash may not quote.
    let node = cluster.crash_times().first().map(|crash| crash.node);
    let end = node.and_then(|node| launcher::log_end(&cluster.folders()[node], "stdout"));
    let output = end.filter(|end| !crash.contains(end)).map(|end| format!("; its stdout ends with: {end}"));
    Err(Error::Cluster(format!("the cluster did not start: {crash}{}", output.unwrap_or_default())))
}

/// How the nodes of a run are configured.
pub(super) fn settings(plan: &RunPlan, rafture: &Path) -> Settings {
    let timeout = (plan.arguments.election_timeout.low, plan.arguments.election_timeout.high);
    Settings {
        defect: plan.arguments.defect.clone(),
        workload: plan.arguments.workload.clone(),
        traced: true,
        changes_members: plan.schedule.changes_members(),
        is_emulated: plan.arguments.exact,
        varies: true,
        audits_disks: plan.arguments.audit_disks == Some(true),
        has_late_messages: plan.arguments.late_messages == Some(true),
        has_correct_clocks: !plan.schedule.changes_clocks(),
        ..launcher::settings(rafture, timeout, plan.arguments.heartbeat.0, plan.arguments.seed)
    }
}
