//! What actions work on: the cluster, and the faults that are active in it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use thiserror::Error;
use tokio::time::sleep;

use crate::admin::{Boxed, ClusterAdmin};
use crate::cluster::Cluster;
use crate::error::ClusterError;
use crate::fault::FaultKind;
use crate::fault::effect::{Effect, Injection};
use crate::topology::NodeState;

/// How often the state of nodes is checked.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Time before another attempt to undo a fault that could not be undone yet.
pub(crate) const RETRY_INTERVAL: Duration = Duration::from_millis(300);

/// How long a proof waits for a node that is starting.
const START_TIMEOUT: Duration = Duration::from_secs(1);

/// An injection that has not been undone.
#[derive(Debug, Clone)]
pub(crate) struct Active {
    pub(crate) injection: Injection,
    pub(crate) effect: Effect,
    /// When it was decided.
    pub(crate) begun: Instant,
    /// Whether it was applied, successfully or not. Until then, the next step goes on with it.
    pub(crate) is_applied: bool,
    /// When its next step is due, if there is one.
    pub(crate) next: Option<Instant>,
    /// The progress of the cluster at which it ends early.
    pub(crate) until_progress: Option<u64>,
    /// Its time is over, but it could not be undone yet. The next step tries again.
    pub(crate) is_overdue: bool,
}

/// What can be seen of a fault as soon as it is applied, one line each.
pub(crate) type Facts = Vec<String>;

/// What a probe saw: `Ok` if the fault took effect, and otherwise `Err`.
pub(crate) type Proof = Result<String, String>;

/// Why a fault was not injected or undone.
#[derive(Debug, Error)]
pub(crate) enum InjectionError {
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    #[error("the cluster did not do it: {0}")]
    Declined(String),
    #[error("the cluster has not finished it")]
    Unfinished,
    #[error("`faults.{0}.undo` does not succeed: {1} (hint: `rafture doctor` tries it)")]
    NoUndo(FaultKind, String),
    #[error("there is no program to upgrade to")]
    NoUpgrade,
    #[error("{0} runs {1} after its upgrade")]
    WrongProgram(String, PathBuf),
}

pub(crate) struct Context<'a> {
    pub(crate) cluster: &'a mut Cluster,
    pub(crate) admin: &'a dyn ClusterAdmin,
    /// The run ends, and nothing but healing is left to do.
    pub(crate) is_healing: bool,
    /// Commands that the cluster is executing, by the numbers of their faults. Other faults are injected meanwhile.
    pub(crate) commands: BTreeMap<u64, Boxed<'a, Result<Facts, InjectionError>>>,
    /// By their numbers in the ledger.
    pub(crate) active: BTreeMap<u64, Active>,
    /// Nodes that lost data which they had synced. They may notice at any time, and end.
    pub(crate) damaged: BTreeSet<usize>,
    /// The programs that nodes had before their first upgrade.
    pub(crate) first_programs: BTreeMap<usize, PathBuf>,
}

impl Context<'_> {
    /// The target nodes of all active faults for which `matches` holds.
    pub(crate) fn targets(&self, matches: fn(&Effect) -> bool) -> BTreeSet<usize> {
        let active = self.active.values().filter(|active| matches(&active.effect));
        active.flat_map(|active| &active.injection.nodes).copied().collect()
    }

    /// Those of these nodes that may be started, because no active fault keeps them down.
    pub(super) fn not_kept_down(&self, nodes: &[usize]) -> Vec<usize> {
        let down = self.targets(Effect::keeps_nodes_down);
        nodes.iter().copied().filter(|node| !down.contains(node)).collect()
    }

    /// Waits until none of these nodes is up, at most for `limit`.
    pub(super) async fn await_ends(&mut self, nodes: &[usize], limit: Duration) {
        let deadline = Instant::now() + limit;
        while nodes.iter().any(|&node| self.cluster.state(node) == NodeState::Up) && Instant::now() < deadline
        {
            sleep(POLL_INTERVAL).await;
            self.cluster.notice_crashes();
        }
    }

    /// Waits a moment until the program of each node runs. Before that, a node may be only a start script, on which a fault proves
    /// nothing. The error names a node that is still starting.
    pub(super) async fn await_programs(&mut self, nodes: &[usize]) -> Result<(), String> {
        let deadline = Instant::now() + START_TIMEOUT;
        for &node in nodes {
            while self.cluster.starts().pending().contains(&node)
                && !self.cluster.listens(node)
                && !self.admin.is_ready(node).await
            {
                if Instant::now() > deadline {
                    return Err(format!("{} does not serve yet", self.cluster.name(node)));
                }
                sleep(POLL_INTERVAL).await;
                self.cluster.notice_crashes();
                self.cluster.settle_clocks();
            }
        }
        Ok(())
    }

    /// Records the present leader for a fault that waits for another one.
    pub(super) async fn note_leader(&mut self, id: u64) {
        let scope = self.active.get(&id).and_then(|active| active.injection.fault.kind.scope());
        let leader = self.admin.roles_in(scope).await.leader;
        self.active.entry(id).and_modify(|active| active.injection.progress.leader = leader);
    }

    /// Whether another node leads than at [`Context::note_leader`].
    pub(super) async fn has_new_leader(&self, injection: &Injection) -> bool {
        let leader = self.admin.roles_in(injection.fault.kind.scope()).await.leader;
        leader.is_some() && leader != injection.progress.leader
    }

    /// Tells the cluster which nodes may end without a bug, by the faults that are active now.
    pub(crate) fn allow_exits(&mut self) {
        let mut nodes = self.targets(Effect::may_end_nodes);
        nodes.extend(&self.damaged);
        self.cluster.allow_exits(&nodes);
    }

    /// Starts the nodes that ended because of a fault, except those for which another such fault is still active.
    pub(crate) fn restart_ended(&mut self) -> Result<(), ClusterError> {
        self.allow_exits();
        let waiting = self.targets(Effect::may_end_nodes);
        let ended = self.cluster.ended_by_fault().into_iter().filter(|node| !waiting.contains(node));
        self.start(&ended.collect::<Vec<_>>())
    }

    /// Starts the nodes that ended only after the repair of their disks.
    pub(crate) fn restart_late(&mut self) -> Result<(), ClusterError> {
        self.start(&self.not_kept_down(&self.cluster.ended_in_grace()))
    }

    /// Waits until no node may still exit because of its disk.
    pub(crate) async fn await_late_exits(&mut self) {
        while self.cluster.awaits_exit() {
            sleep(POLL_INTERVAL).await;
            self.cluster.notice_crashes();
        }
    }

    /// Starts all of these nodes that can be started; returns the first error.
    pub(crate) fn start(&mut self, nodes: &[usize]) -> Result<(), ClusterError> {
        let started: Vec<_> = nodes.iter().map(|&node| self.cluster.start(node)).collect();
        started.into_iter().collect()
    }
}
