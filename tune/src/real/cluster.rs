//! A cluster for trials on hosts of its own, and whether it has a stable leader.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rafture_nemesis::cluster::Cluster;
use rafture_nemesis::disk::DiskCondition;
use rafture_nemesis::hosts::{Condition, Hosts, Link};
use rafture_runner::launcher::{self, node_spec};
use rafture_workloads::systems::described::operator::Operator;
use rafture_workloads::systems::timing::Timing;
use rafture_workloads::systems::{self, Layout, Settings, System};
use tempfile::TempDir;
use tokio::task::LocalSet;
use tokio::time::sleep;

use super::TrialPlan;
use super::elections::ElectionLogs;
use super::groups::Followed;
use super::tasks::Task;
use crate::error::{Error, stopped};
use crate::parallel::Halt;
use crate::timing::system_timing;

const STATUS_TIMEOUT: Duration = Duration::from_millis(200);
/// A look at a cluster costs CPU time, and other clusters are electing meanwhile. So there are only so many in the shortest timeout.
const LOOKS_PER_TIMEOUT: u32 = 40;
const POLL_INTERVAL_MIN: Duration = Duration::from_millis(2);
/// Some programs take seconds to start.
const START_TIMEOUT: Duration = Duration::from_secs(15);

pub(super) struct TestCluster {
    pub(super) system: Arc<dyn System>,
    pub(super) layout: Arc<Layout>,
    pub(super) nodes: Cluster,
    pub(super) logs: ElectionLogs,
    /// The groups that are tuned, if the system has some.
    pub(super) followed: Option<Followed>,
    /// The real timing of the system, which may differ from the configured one.
    pub(super) timing: Timing,
    /// The usual state of the network.
    links: BTreeMap<Link, Condition>,
    /// The usual state of simulated disks.
    disks: DiskCondition,
    pub(super) settings: Settings,
    /// How often each node was started.
    starts: Vec<u64>,
    /// How often the network was changed.
    changes: u64,
    /// The last field: it is removed when the nodes are gone and nothing is mounted.
    folder: TempDir,
}

/// A stable leader: all nodes follow it in one term, have all of its log, and are connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Leadership {
    pub(super) leader: usize,
    pub(super) term: u64,
}

/// Starts a cluster on this thread with its data in `folder`, runs `act` with it, and stops it. Ends early if `halt` is requested.
pub(super) fn with_cluster<R>(
    plan: &TrialPlan,
    task: &Task,
    folder: &Path,
    halt: Halt,
    act: impl AsyncFnOnce(&mut TestCluster) -> Result<R, Error>,
) -> Result<R, Error> {
    let mut cluster = TestCluster::open(plan, task, folder)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let work = async {
        let (system, layout) = (Arc::clone(&cluster.system), Arc::clone(&cluster.layout));
        launcher::start_nodes(&*system, &layout, |node| cluster.start(node)).await?;
        if cluster.is_seen_from_outside() {
            // It needs no leader yet: a setting without one is a result, which the trials report.
            let limit = cluster.recovery_timeout();
            launcher::await_ready(&*system, &layout, None, limit, |_| cluster.check_alive().map(Some))
                .await?;
            let starts = cluster.nodes.starts().clone();
            if let Some(operator) = Operator::new(&system, &layout, move |node| Some(starts.life(node)?.0)) {
                // It ends with the runtime.
                tokio::spawn(operator.follow_restarts());
            }
            if let Some(table) = &plan.group {
                cluster.followed = Followed::start(&cluster, table, cluster.folder.path())?;
            }
            return act(&mut cluster).await;
        }
        let leader = cluster.await_stable_leader(START_TIMEOUT + cluster.timeout()).await?;
        // A cluster whose leaders do not last gives results. One without any leader does not work at all.
        if leader.is_none() && !cluster.logs.has_led() {
            let (low, high) = cluster.timing.election_timeout;
            return Err(Error::Cluster(format!(
                "no node becomes leader with election timeouts of {low:?}..{high:?} (hint: timeouts of at least ten round trips; the log of n1 ends with: {})",
                cluster.nodes.log_tail(0)
            )));
        }
        act(&mut cluster).await
    };
    runtime.block_on(LocalSet::new().run_until(async {
        tokio::select! {
            done = work => done,
            () = halt.requested() => Err(stopped()),
        }
    }))
}

impl TestCluster {
    /// Prepares the hosts and all nodes. Moves this thread to the host of the clients.
    fn open(plan: &TrialPlan, task: &Task, folder: &Path) -> Result<TestCluster, Error> {
        let system: Arc<dyn System> = Arc::from(plan.configured_system()?);
        let timing = system_timing(&task.timing);
        let told = system.timing_config(&timing).map_err(Error::Argument)?;
        let hosts = Hosts::open(plan.network, plan.nodes)?;
        if !hosts.has_namespaces() && !system.profile().supports_proxies {
            return Err(Error::Cluster(format!(
                "`{}` needs network namespaces: {} (hint: run as root, or see `rafture doctor`)",
                plan.system,
                hosts.reason().trim_start_matches("proxy: ")
            )));
        }
        let scratch = tempfile::tempdir_in(folder)?;
        let layout = launcher::layout_on(&hosts, plan.nodes, scratch.path());
        let seed = plan.seed.wrapping_add((task.part * plan.timings.len() + task.setting) as u64);
        let usual = launcher::settings(&plan.program, timing.election_timeout, timing.heartbeat, seed);
        // The trace of the built-in node is its election log.
        let settings = Settings { pre_vote: plan.pre_vote, traced: true, ..usual };
        let specs = (0..plan.nodes).map(|node| node_spec(&*system, node, &layout, &settings)).collect();
        let disk_condition = plan.disks.or(task.has_slow_disks.then(DiskCondition::default));
        let nodes = launcher::cluster::<Error>(hosts, specs, disk_condition.is_some())?;
        let logs = ElectionLogs::open(&*system, &layout);
        let mut cluster = TestCluster {
            system,
            layout: Arc::new(layout),
            nodes,
            logs,
            followed: None,
            timing: told.effective,
            links: plan.links.clone(),
            disks: disk_condition.unwrap_or_default(),
            settings,
            starts: vec![0; plan.nodes],
            changes: 0,
            folder: scratch,
        };
        cluster.set_links(&BTreeSet::new(), Condition::default())?;
        cluster.set_disks(Duration::ZERO);
        Ok(cluster)
    }

    /// Whether its nodes have no election logs.
    pub(super) fn is_seen_from_outside(&self) -> bool {
        self.system.profile().timing_limits.is_some()
    }

    /// An error if a node has exited unexpectedly.
    pub(super) fn check_alive(&mut self) -> Result<(), Error> {
        self.nodes.notice_crashes();
        let Some(crash) = self.nodes.unexpected_end() else { return Ok(()) };
        Err(Error::Cluster(format!("a node has exited: {crash}")))
    }

    /// Starts a node that is down. Its random choices differ from those of its last start.
    pub(super) fn start(&mut self, node: usize) -> Result<(), Error> {
        let settings = Settings { restarts: Some(self.starts[node]), ..self.settings.clone() };
        let launch = self.system.launch(node, &self.layout, &settings);
        self.starts[node] += 1;
        self.nodes.spec(node).arguments = launch.arguments.into_iter().map(Into::into).collect();
        self.logs.forget_node(node);
        self.nodes.start(node).map_err(Error::from)
    }

    /// Sets the network to its usual state, with `more` added on the given links.
    pub(super) fn set_links(&mut self, on: &BTreeSet<Link>, more: Condition) -> Result<(), Error> {
        self.changes += 1;
        let seed = self.settings.seed.wrapping_add(self.changes);
        self.nodes.hosts.condition(added(&self.links, on, more), seed).map_err(Error::from)
    }

    /// Sets simulated disks to their usual state, with syncs that take this much longer.
    pub(super) fn set_disks(&mut self, more: Duration) {
        let count = self.nodes.len();
        let disk_condition = DiskCondition { slow_sync: self.disks.slow_sync + more, ..self.disks };
        let seed = self.settings.seed.wrapping_mul(count as u64);
        if let Some(disks) = &mut self.nodes.disks {
            (0..count).for_each(|node| disks.set(node, disk_condition, seed.wrapping_add(node as u64)));
        }
    }

    /// How long to wait for an election. In narrow ranges votes are split many times.
    pub(super) fn timeout(&self) -> Duration {
        let (low, high) = self.timing.election_timeout;
        let timeouts = if high - low < low / 10 { 200 } else { 20 };
        timeouts * high + Duration::from_secs(5)
    }

    /// How long to wait for the start of a node and an election.
    pub(super) fn recovery_timeout(&self) -> Duration {
        self.system.profile().start_timeout + self.timeout()
    }

    /// The longest usual delay of a packet, one way.
    pub(super) fn longest_delay(&self) -> Duration {
        let delay = |condition: &Condition| condition.delay + 5 * condition.jitter;
        self.links.values().map(delay).max().unwrap_or_default()
    }

    /// Waits for a stable leader; `None` after `timeout`.
    pub(super) async fn await_stable_leader(
        &mut self,
        timeout: Duration,
    ) -> Result<Option<Leadership>, Error> {
        let deadline = Instant::now() + timeout;
        loop {
            self.check_alive()?;
            self.read_logs();
            if let Some(leadership) = self.logs.stable_leader()
                && self.is_connected()?
                && self.is_caught_up(leadership).await
                && self.still_leads(leadership)
            {
                return Ok(Some(leadership));
            }
            if Instant::now() > deadline {
                return Ok(None);
            }
            sleep(POLL_INTERVAL_MIN.max(self.timing.election_timeout.0 / LOOKS_PER_TIMEOUT)).await;
        }
    }

    /// Whether all nodes still follow this leader.
    pub(super) fn still_leads(&mut self, leadership: Leadership) -> bool {
        self.read_logs();
        self.logs.stable_leader() == Some(leadership)
    }

    pub(super) fn read_logs(&mut self) {
        self.logs.read(&*self.system);
    }

    /// Whether each node is connected to every other one. After a fault some nodes reconnect only seconds later, and the next leader could not
    /// reach them.
    fn is_connected(&mut self) -> Result<bool, Error> {
        let connected = self.nodes.hosts.connected()?;
        Ok(connected
            .is_none_or(|connected| Link::all(self.nodes.len()).all(|link| connected.contains(&link))))
    }

    /// Whether all nodes have the leader's term and log.
    async fn is_caught_up(&self, leadership: Leadership) -> bool {
        let statuses = systems::statuses(&*self.system, &self.layout, STATUS_TIMEOUT).await;
        let Some(Some(leader)) = statuses.get(leadership.leader) else { return false };
        let is_same = |status: &Option<systems::Status>| {
            status.is_some_and(|status| status.term == leader.term && status.progress == leader.progress)
        };
        leader.leads && statuses.iter().all(is_same)
    }
}

/// All links, with `more` added on some of them.
fn added(
    links: &BTreeMap<Link, Condition>,
    on: &BTreeSet<Link>,
    more: Condition,
) -> BTreeMap<Link, Condition> {
    let mut links = links.clone();
    for &link in on {
        let condition = links.entry(link).or_default();
        *condition = condition.and(more);
    }
    links
}

#[cfg(test)]
mod tests {
    use super::super::failure::links_of;
    use super::*;

    #[test]
    fn only_the_links_of_the_leader_get_slower_and_keep_their_usual_condition() {
        let links = links_of(0, 3);
        assert_eq!(links.len(), 4);
        assert!(!links.contains(&Link { from: 1, to: 2 }));
        let [usual, delay] = [2, 300].map(Duration::from_millis);
        let base = Condition { delay: usual, loss: 0.1, ..Condition::default() };
        let all = Link::all(3).map(|link| (link, base)).collect();
        let slow = added(&all, &links, Condition { delay, ..Condition::default() });
        assert_eq!(slow[&Link { from: 0, to: 1 }], Condition { delay: usual + delay, ..base });
        assert_eq!(slow[&Link { from: 1, to: 2 }], base);
    }
}
