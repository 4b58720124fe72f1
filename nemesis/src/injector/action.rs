//! The interface between the injector and the families of faults: an [`Action`] does what is particular to a family.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::{Duration, Instant};

use thiserror::Error;

use super::DECLINED;
use crate::admin::{Boxed, ClusterAdmin};
use crate::cluster::Cluster;
use crate::error::ClusterError;
use crate::fault::Fault;
use crate::grudge::names;

/// A fault with its targets, as far as all families have them in common.
#[derive(Debug, Clone)]
pub(crate) struct Injection {
    /// Its number in the ledger.
    pub(crate) id: u64,
    pub(crate) fault: Fault,
    /// The target nodes.
    pub(crate) nodes: Vec<usize>,
    /// Nodes of the whole cluster.
    pub(crate) cluster_size: usize,
    /// Seed for what is decided while the fault is active.
    pub(crate) seed: u64,
    /// Steps that were taken after the fault was applied.
    pub(crate) steps: u64,
}

impl Injection {
    /// The names of its target nodes: `n1 n3`.
    pub(crate) fn names(&self) -> String {
        names(&self.nodes)
    }
}

/// An injection that has not been undone.
#[derive(Debug, Clone)]
pub(crate) struct Active {
    pub(crate) injection: Injection,
    pub(crate) action: Rc<dyn Action>,
    /// When it was decided.
    pub(super) begun: Instant,
    /// Whether it was applied, successfully or not. Until then, the next step goes on with it.
    pub(super) is_applied: bool,
    /// When its next step is due, if there is one.
    pub(super) next: Option<Instant>,
    /// The progress of the cluster at which it ends early.
    pub(super) until_progress: Option<u64>,
    /// Its time is over, but it could not be undone yet. The next step tries again.
    pub(super) is_overdue: bool,
}

/// What can be seen of a fault as soon as it is applied, one line each.
pub(crate) type Facts = Vec<String>;

/// An operation on the cluster that takes time.
pub(crate) type Pending<'a, T> = Boxed<'a, Result<T, InjectionError>>;

/// A probe that returns evidence: `Ok` if the fault took effect, and otherwise `Err`.
pub(crate) type Proof<'a> = Boxed<'a, Result<String, String>>;

/// What one fault does to the cluster. An action does not change; what happens to it is in its [`Injection`].
pub(crate) trait Action: Any + fmt::Debug {
    /// What it does, in one line.
    fn describe(&self, injection: &Injection) -> String;

    /// Whether anything is left that it could affect.
    fn has_target(&self, injection: &Injection) -> bool {
        !injection.nodes.is_empty()
    }

    /// Nodes that cannot be relied on while it is active.
    fn affected(&self, injection: &Injection) -> Vec<usize> {
        injection.nodes.clone()
    }

    /// Whether a target node may end because of it, without a bug.
    fn may_end_nodes(&self) -> bool {
        false
    }

    /// Whether its target nodes must stay down until it is undone.
    fn keeps_nodes_down(&self) -> bool {
        false
    }

    /// Whether the cluster has fewer members while it is active. Only one such fault is active at a time, and it is undone last.
    fn removes_members(&self) -> bool {
        false
    }

    /// Whether [`Action::step`] is to be called after it was applied.
    fn has_steps(&self) -> bool {
        false
    }

    /// What happened after it was applied, for the ledger.
    fn summary(&self, _: &Injection) -> Option<String> {
        None
    }

    /// Injects the fault. If it waits for the cluster, it returns [`InjectionError::Unfinished`] to be called again soon, and other faults are
    /// injected meanwhile.
    fn apply<'a>(&'a self, injection: &'a Injection, context: &'a mut Context<'_>) -> Pending<'a, Facts>;

    /// Checks that the fault took effect. `facts` are what [`Action::apply`] returned.
    fn prove<'a>(&'a self, _: &'a Injection, _: &'a mut Context<'_>, facts: &'a Facts) -> Proof<'a> {
        Box::pin(async move {
            match facts.is_empty() {
                true => Err("no process was running".into()),
                false => Ok(facts.join(", ")),
            }
        })
    }

    /// Takes the next step. Returns the time until the one after it, if there is one. If the step chooses other target nodes, the fault is
    /// applied again.
    fn step<'a>(&'a self, _: &'a mut Injection, _: &'a mut Context<'_>) -> Pending<'a, Option<Duration>> {
        Box::pin(async { Ok(None) })
    }

    /// Undoes the fault, which is not among the active ones any more. If this takes long, it returns [`InjectionError::Unfinished`] to be
    /// called again soon, or [`InjectionError::Declined`] to be called again later, except at the end of the run
    /// ([`Context::is_healing`]).
    fn undo<'a>(&'a self, injection: &'a mut Injection, context: &'a mut Context<'_>) -> Pending<'a, ()>;
}

/// Why a fault was not injected or undone.
#[derive(Debug, Error)]
pub(crate) enum InjectionError {
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    #[error("{DECLINED}{0}")]
    Declined(String),
    #[error("the cluster has not finished it")]
    Unfinished,
    #[error("there is no program to upgrade to")]
    NoUpgrade,
    #[error("{0} runs {1} after its upgrade")]
    WrongProgram(String, PathBuf),
}

/// What actions work on: the cluster, and the faults that are active in it.
pub(crate) struct Context<'a> {
    pub(crate) cluster: &'a mut Cluster,
    pub(crate) admin: &'a dyn ClusterAdmin,
    /// The run ends, and nothing but healing is left to do.
    pub(crate) is_healing: bool,
    /// Commands that the cluster is executing, by the numbers of their faults. Other faults are injected meanwhile.
    pub(crate) commands: BTreeMap<u64, Pending<'a, Facts>>,
    /// By their numbers in the ledger.
    pub(super) active: BTreeMap<u64, Active>,
    /// Nodes that lost data which they had synced. They may notice at any time, and end.
    pub(super) damaged: BTreeSet<usize>,
}

impl Context<'_> {
    /// The active faults whose action has the type `A`, which is how the faults of one family find each other.
    pub(crate) fn active<A: Action>(&self) -> impl Iterator<Item = (&Injection, &A)> {
        self.active.values().filter_map(|Active { injection, action, .. }| {
            let action: &dyn Any = &**action;
            Some((injection, action.downcast_ref::<A>()?))
        })
    }

    /// The target nodes of all active faults for which `matches` holds.
    pub(crate) fn targets(&self, matches: impl Fn(&dyn Action) -> bool) -> BTreeSet<usize> {
        let active = self.active.values().filter(|active| matches(&*active.action));
        active.flat_map(|active| &active.injection.nodes).copied().collect()
    }

    /// Tells the cluster which nodes may end without a bug, by the faults that are active now.
    pub(crate) fn allow_exits(&mut self) {
        let mut nodes = self.targets(Action::may_end_nodes);
        nodes.extend(&self.damaged);
        self.cluster.allow_exits(&nodes);
    }

    /// Starts the nodes that ended because of a fault, except those for which another such fault is still active.
    pub(crate) fn restart_ended(&mut self) -> Result<(), ClusterError> {
        self.allow_exits();
        let waiting = self.targets(Action::may_end_nodes);
        let ended = self.cluster.ended_by_fault().into_iter().filter(|node| !waiting.contains(node));
        self.start(&ended.collect::<Vec<_>>())
    }

    /// Starts all of these nodes that can be started; returns the first error.
    pub(crate) fn start(&mut self, nodes: &[usize]) -> Result<(), ClusterError> {
        let started: Vec<_> = nodes.iter().map(|&node| self.cluster.start(node)).collect();
        started.into_iter().collect()
    }
}
