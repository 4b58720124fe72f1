//! What faults need to know of the system under test, and what they ask it to do, such as a change of members.
//!
//! All requests are sent from a host of their own, which no fault affects. So the controller finds the leader even if
//! clients cannot reach it.

use std::cell::{Cell, RefCell};
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::OptionFuture;
use rafture_nemesis::admin::{AdminCommand, Boxed, COMMAND_TIMEOUT, ClusterAdmin, OwnFault, OwnStep, Parts};
use rafture_nemesis::cluster::Starts;
use rafture_nemesis::grudge::Roles;
use rafture_nemesis::hosts::Hosts;
use rafture_nemesis::trigger::{RaftEvent, TriggerEvent};
use rafture_workloads::load::fill_log;
use rafture_workloads::observer::Observer;
use rafture_workloads::recorder::Recorder;
use rafture_workloads::systems::described::groups::{Groups, Outline, Subject};
use rafture_workloads::systems::described::operator::{Affects, FaultStep, NodeFact, Operator};
use rafture_workloads::systems::{self, Layout, Leadership, Status, System};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::time::sleep;

use super::cluster::TestCluster;
use super::parts::ClusterParts;
use super::{Arguments, RunPlan, STATUS_TIMEOUT};

/// A node counts as up to date if it is missing at most so many log entries: about one second of load.
const ENTRIES_MISSING_MAX: u64 = 5000;
/// How often a node that is starting is asked whether it is ready.
const START_INTERVAL: Duration = Duration::from_millis(100);
/// How long it may take to answer.
const READY_TIMEOUT: Duration = Duration::from_millis(200);
/// The next fault must not wait longer for a command.
const COMMAND_TIME_MAX: Duration = Duration::from_secs(5);
/// The undo of a described fault may have to wait for the start of its node. But all healing must end in three minutes.
const UNDO_TIME_MAX: Duration = Duration::from_secs(60);

/// The administrator of one cluster. It remembers which nodes were leaders.
pub(super) struct SystemAdmin {
    system: Arc<dyn System>,
    layout: Arc<Layout>,
    control: Handle,
    operator: Option<Arc<Operator>>,
    observer: Option<Observer>,
    parts: Option<ClusterParts>,
    /// What the clients got done is the progress of a system that reports none.
    recorder: Recorder,
    /// The times in which the clients were paused. The last one may have no end yet.
    pub(super) load_pauses: RefCell<Vec<Range<u64>>>,
    command_time: Duration,
    /// Whether the run may fill the log with writes outside of its history.
    may_fill_log: bool,
    has_traces: bool,
    /// Whether a fault names a role that no node reports.
    has_unknown_role: bool,
    /// The last known leader, and the leader before it.
    leaders: Cell<(Option<usize>, Option<usize>)>,
    /// If the leader is inferred: how much more often all nodes agreed on one than several nodes served.
    agreement: Cell<i64>,
}

/// The runtime for a [`SystemAdmin`]. Its thread is on the host of the controller.
pub(super) fn control_runtime(hosts: &Hosts) -> io::Result<Runtime> {
    let host = hosts.control_host()?;
    let enter = move || host.enter().expect("a process may enter the namespaces that it has made");
    Builder::new_multi_thread()
        .worker_threads(1)
        .thread_name("control")
        .on_thread_start(enter)
        .enable_all()
        .build()
}

/// The operator of a described cluster that has started. It takes the steps after each restart until the runtime of the controller ends.
pub(super) fn start_operator(cluster: &TestCluster) -> Option<Arc<Operator>> {
    let starts = cluster.cluster.starts().clone();
    let operator = Operator::new(&cluster.system, &cluster.layout, move |node| Some(starts.life(node)?.0))?;
    cluster.control.spawn(Arc::clone(&operator).follow_restarts());
    Some(operator)
}

/// How long a system may take for a transfer or a snapshot.
pub(super) fn command_time(arguments: &Arguments, system: &dyn System) -> Duration {
    (2 * arguments.election_timeout_of(system).unwrap_or_default()).clamp(COMMAND_TIMEOUT, COMMAND_TIME_MAX)
}

/// The name that systems have for a command.
pub(super) fn system_command(command: AdminCommand) -> systems::AdminCommand {
    match command {
        AdminCommand::Remove => systems::AdminCommand::Remove,
        AdminCommand::Add => systems::AdminCommand::Add,
        AdminCommand::Transfer => systems::AdminCommand::Transfer,
        AdminCommand::Snapshot => systems::AdminCommand::Snapshot,
    }
}

impl SystemAdmin {
    pub(super) fn new(
        plan: &RunPlan,
        cluster: &TestCluster,
        observer: Option<Observer>,
        groups: Option<Groups>,
        recorder: Recorder,
    ) -> SystemAdmin {
        let (nodes, system) = (cluster.layout.nodes.len(), &*cluster.system);
        SystemAdmin {
            system: Arc::clone(&cluster.system),
            layout: Arc::clone(&cluster.layout),
            control: cluster.control.clone(),
            operator: start_operator(cluster),
            has_unknown_role: plan.unknown_role(&*cluster.system).is_some(),
            may_fill_log: plan.may_fill_log(&*cluster.system),
            has_traces: plan.arguments.reads_traces(&*cluster.system),
            observer,
            parts: groups.map(|groups| ClusterParts::new(groups, &Outline::of(system, nodes), nodes)),
            recorder,
            load_pauses: RefCell::default(),
            command_time: command_time(&plan.arguments, &*cluster.system),
            leaders: Cell::default(),
            agreement: Cell::default(),
        }
    }

    /// The parts of the cluster, if the statuses of its groups say who leads. Then they answer all questions about leaders and progress.
    fn led_parts(&self) -> Option<&ClusterParts> {
        self.parts.as_ref().filter(|parts| parts.groups.know_leaders())
    }

    fn subject(&self, scope: Option<&str>) -> Option<Subject> {
        self.parts.as_ref()?.groups.subject(scope?)
    }

    /// The observer, if it knows how many entries the nodes have applied.
    fn counting_observer(&self) -> Option<&Observer> {
        self.observer.as_ref().filter(|observer| observer.progress().is_some())
    }

    fn line_of(&self, fact: NodeFact) -> Option<TriggerEvent> {
        Some(TriggerEvent::Log(self.system.profile().log_facts.line_of(fact)?.into()))
    }

    async fn statuses(&self) -> Vec<Option<Status>> {
        let (system, layout) = (Arc::clone(&self.system), Arc::clone(&self.layout));
        let statuses = async move { systems::statuses(&*system, &layout, STATUS_TIMEOUT).await };
        self.control.spawn(statuses).await.unwrap_or_else(|_| vec![None; self.layout.nodes.len()])
    }

    /// The node that leads. If several nodes say so in the latest term, it is not known which of them does.
    fn leader(&self, statuses: &[Option<Status>]) -> Option<usize> {
        let (node, leader) = systems::leader_of(statuses)?;
        let mut leading = statuses.iter().flatten().filter(|status| status.leads);
        if self.system.profile().leadership == Leadership::Reported {
            return (leading.filter(|status| status.term == leader.term).count() == 1).then_some(node);
        }
        // Where every node serves, one of them may seem to be alone for a moment, because the others are slow or idle.
        let is_alone = leading.nth(1).is_none();
        let vote = if is_alone { i64::from(statuses.iter().all(Option::is_some)) } else { -1 };
        self.agreement.set(self.agreement.get() + vote);
        (is_alone && self.agreement.get() > 0).then_some(node)
    }

    async fn find_roles(&self) -> Roles {
        let has_no_roles =
            self.layout.nodes.len() > 1 && matches!(self.system.profile().leadership, Leadership::Unknown(_));
        if has_no_roles || self.has_unknown_role {
            return Roles::default();
        }
        let statuses = self.statuses().await;
        // A busy leader may answer too late here, and the observer waits longer.
        let leader = self.leader(&statuses).or_else(|| self.observer.as_ref()?.leader());
        self.note_leader(leader);
        let progress =
            statuses.iter().enumerate().filter_map(|(node, status)| Some((status.as_ref()?.progress, node)));
        // A system that does not report its progress has 0 everywhere.
        let is_reported = progress.clone().any(|(progress, _)| progress > 0);
        let least = progress.filter(|&(_, node)| is_reported && Some(node) != leader).min();
        Roles { leader, leader_before: self.leaders.get().1, behind: least.map(|(_, node)| node) }
    }

    fn note_leader(&self, leader: Option<usize>) {
        let (last, _) = self.leaders.get();
        if leader.is_some() && leader != last {
            self.leaders.set((leader, last));
        }
    }

    /// Asks the nodes that are starting whether they are ready, again and again. Never ends.
    pub(super) async fn watch_starts(&self, starts: &Starts) {
        starts.allow(self.system.profile().start_timeout);
        loop {
            for node in starts.pending() {
                let asked = Instant::now();
                if self.is_ready(node).await {
                    starts.set_ready(node, asked);
                }
            }
            sleep(START_INTERVAL).await;
        }
    }

    /// See [`Operator::unfinished`].
    pub(super) fn unfinished_steps(&self, node: usize) -> Option<String> {
        self.operator.as_ref()?.unfinished(node)
    }

    pub(super) async fn leader_name(&self) -> Option<String> {
        if let Some(parts) = self.led_parts() {
            let leader = parts.roles(Some(&parts.groups.main()?)).leader?;
            return Some(self.layout.nodes[leader].name.clone());
        }
        let leader =
            match self.observer.as_ref().and_then(|observer| Some((observer, observer.leaders().pop()?))) {
                Some((observer, (_, node, _))) => {
                    Some(node).filter(|_| observer.has_leader_among(&[node]) == Some(true))
                }
                None => self.find_roles().await.leader,
            };
        self.note_leader(leader);
        leader.map(|node| self.layout.nodes[node].name.clone())
    }

    /// How many groups have a leader, if the data is in several.
    pub(super) fn led_groups(&self) -> Option<String> {
        let groups = &self.led_parts().filter(|parts| parts.groups.main().is_none())?.groups;
        let (led, all) = groups.count_led();
        Some(format!("in {led} of {all} groups"))
    }
}

impl ClusterAdmin for SystemAdmin {
    fn roles(&self) -> Boxed<'_, Roles> {
        self.roles_in(None)
    }

    fn parts(&self) -> Option<&dyn Parts> {
        self.parts.as_ref().map(|parts| parts as _)
    }

    fn roles_in(&self, scope: Option<&'static str>) -> Boxed<'_, Roles> {
        match self.led_parts() {
            Some(parts) => Box::pin(std::future::ready(parts.roles(scope))),
            None => Box::pin(self.find_roles()),
        }
    }

    fn latest_leader(&self) -> Boxed<'_, Option<(usize, u64)>> {
        Box::pin(async move {
            if let Some(parts) = self.led_parts() {
                self.observer.iter().for_each(Observer::hurry);
                return parts.latest_leader();
            }
            match self.observer.as_ref().and_then(Observer::latest_leader) {
                None => Some((self.find_roles().await.leader?, 0)),
                observed => observed,
            }
        })
    }

    fn acknowledged_writes(&self) -> u64 {
        let in_group = self.parts.as_ref().and_then(|parts| parts.groups.writes_in_focus());
        in_group.unwrap_or_else(|| self.recorder.changes())
    }

    fn add_operations(&self, count: u64) {
        self.recorder.add_operations(count as usize);
    }

    fn add_writes(&self, count: u64) {
        self.recorder.add_writes(count as usize);
    }

    fn learners(&self) -> Vec<usize> {
        self.observer.as_ref().map(Observer::learners_now).unwrap_or_default()
    }

    fn set_load(&self, is_on: bool) {
        let (mut pauses, now_ns) = (self.load_pauses.borrow_mut(), self.recorder.now());
        match pauses.last_mut().filter(|pause| pause.end == u64::MAX) {
            Some(open) if is_on => open.end = now_ns,
            None if !is_on => pauses.push(now_ns..u64::MAX),
            _ => {}
        }
        self.recorder.pause_load(!is_on);
    }

    fn fill_log(&self) -> Boxed<'_, Option<bool>> {
        Box::pin(OptionFuture::from(self.may_fill_log.then(|| fill_log(&*self.system, &self.layout))))
    }

    fn snapshot_report(&self) -> Option<TriggerEvent> {
        let has_events = self.has_traces || self.observer.as_ref().is_some_and(Observer::sees_snapshots);
        let event = has_events.then_some(TriggerEvent::Event(RaftEvent::SnapshotInstalled));
        self.line_of(NodeFact::InstalledSnapshot).or(event)
    }

    fn truncation_report(&self) -> Option<TriggerEvent> {
        self.line_of(NodeFact::TruncatedLog)
    }

    fn progress(&self) -> Boxed<'_, Option<u64>> {
        Box::pin(async move {
            // The indexes of different groups cannot be compared.
            if self.parts.is_some() {
                return Some(self.recorder.changes());
            } else if let Some(observer) = self.counting_observer() {
                return observer.progress();
            }
            let highest = self.statuses().await.iter().flatten().map(|status| status.progress).max()?;
            Some(if highest > 0 { highest } else { self.recorder.changes() })
        })
    }

    fn common_progress<'a>(&'a self, nodes: &'a [usize]) -> Boxed<'a, Option<u64>> {
        Box::pin(async move {
            if let Some(ClusterParts { groups, .. }) = &self.parts {
                let all_answer = groups.know_leaders()
                    || self
                        .statuses()
                        .await
                        .iter()
                        .enumerate()
                        .all(|(node, status)| status.is_some() || !nodes.contains(&node));
                return (all_answer && groups.have_recovered(nodes)).then(|| self.recorder.changes());
            }
            // This is asked fifty times a second, and each status would cost a new connection.
            if let Some(observer) = self.counting_observer()
                && let Some(is_led) = observer.has_leader_among(nodes)
            {
                return observer.common_progress(nodes).filter(|_| is_led);
            }
            let statuses = self.statuses().await;
            let leader = systems::leader_of(&statuses).filter(|(leader, _)| nodes.contains(leader));
            if self.reports_leader() && leader.is_none() {
                return None;
            }
            if let Some(observer) = self.counting_observer() {
                return observer.common_progress(nodes);
            }
            // An inferred leader has no term that others could share.
            let leader = leader.filter(|_| self.reports_leader());
            let follows = |status: &Status| leader.is_none_or(|(_, leader)| status.term == leader.term);
            let least = nodes
                .iter()
                .map(|&node| statuses[node].filter(follows).map(|status| status.progress))
                .min()??;
            let is_reported = statuses.iter().flatten().any(|status| status.progress > 0);
            Some(if is_reported { least } else { self.recorder.changes() })
        })
    }

    fn is_up_to_date(&self, node: usize) -> Boxed<'_, bool> {
        Box::pin(async move {
            if let Some(parts) = &self.parts {
                return parts.groups.is_up_to_date(node) && self.is_ready(node).await;
            }
            let statuses = self.statuses().await;
            let leader =
                systems::likeliest_leader(&*self.system, &statuses).map(|(_, status)| status.progress);
            let own = statuses[node].as_ref().map(|status| status.progress);
            // Without an index in the status, it is enough that the node answers while another one serves.
            if leader == Some(0) && self.counting_observer().is_none() {
                return own.is_some() && self.unfinished_steps(node).is_none();
            }
            // A busy node may answer too late here, and the observer waits longer.
            let observed = || {
                let observer = self.counting_observer()?;
                observer.progress().zip(observer.common_progress(&[node, observer.leader()?]))
            };
            let both = leader.zip(own).or_else(observed);
            both.is_some_and(|(leader, own)| own > 0 && own + ENTRIES_MISSING_MAX >= leader)
        })
    }

    fn is_ready(&self, node: usize) -> Boxed<'_, bool> {
        let (system, layout) = (Arc::clone(&self.system), Arc::clone(&self.layout));
        let answers = async move { system.status(&layout.nodes[node], READY_TIMEOUT).await.is_some() };
        Box::pin(async move {
            self.unfinished_steps(node).is_none() && self.control.spawn(answers).await.unwrap_or(false)
        })
    }

    fn reports_leader(&self) -> bool {
        self.system.profile().leadership == Leadership::Reported
    }

    fn command_time(&self) -> Duration {
        self.command_time
    }

    fn adds_running_nodes(&self) -> bool {
        self.system.profile().adds_running_nodes
    }

    fn own_fault(&self, name: &str) -> Option<OwnFault> {
        let (number, fault) =
            self.system.profile().own_faults.iter().enumerate().find(|(_, fault)| fault.name == name)?;
        Some(OwnFault {
            number,
            apply: fault.apply.clone(),
            undo: fault.undo.clone(),
            has_proof: fault.proof.is_some(),
            affects_targets: fault.affects != Affects::Nothing,
            affects_cluster: fault.affects == Affects::Cluster,
            healing_time: self.system.profile().start_timeout.min(UNDO_TIME_MAX),
        })
    }

    fn execute_own(
        &self,
        name: &str,
        scope: Option<&str>,
        step: OwnStep,
        node: usize,
    ) -> Boxed<'_, Result<String, String>> {
        let (operator, name, group) = (self.operator.clone(), name.to_owned(), self.subject(scope));
        let step = match step {
            OwnStep::Apply => FaultStep::Apply,
            OwnStep::Prove => FaultStep::Prove,
            OwnStep::Undo => FaultStep::Undo,
        };
        let answer = async move {
            operator.ok_or("the system has no such fault")?.execute(&name, step, node, group.as_ref()).await
        };
        Box::pin(
            async move { self.control.spawn(answer).await.unwrap_or_else(|error| Err(error.to_string())) },
        )
    }

    fn execute(&self, command: AdminCommand, node: usize) -> Boxed<'_, Result<String, String>> {
        self.execute_in(None, command, node)
    }

    fn execute_in(
        &self,
        scope: Option<&str>,
        command: AdminCommand,
        node: usize,
    ) -> Boxed<'_, Result<String, String>> {
        let (system, layout) = (Arc::clone(&self.system), Arc::clone(&self.layout));
        let (in_group, command) = (self.operator.clone().zip(self.subject(scope)), system_command(command));
        let answer = async move {
            match in_group {
                Some((operator, group)) => operator.command(command, node, &group).await,
                None => system.administer(command, node, &layout).await,
            }
        };
        Box::pin(
            async move { self.control.spawn(answer).await.unwrap_or_else(|error| Err(error.to_string())) },
        )
    }
}
