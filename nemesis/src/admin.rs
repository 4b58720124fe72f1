//! What faults need to ask the system under test: which node leads, and changes that only the cluster itself can make.
//!
//! The program that drives a run implements [`ClusterAdmin`]. Nothing in this crate knows a particular system.

use std::future::Future;
use std::pin::Pin;
use std::time::Duration;

use crate::trigger::TriggerEvent;

/// How long a quick cluster under faults may take to execute a command.
pub const COMMAND_TIMEOUT: Duration = Duration::from_millis(600);

/// A future that can be stored.
pub type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

/// The roles of nodes, as far as they are known.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Roles {
    /// The node that leads.
    pub leader: Option<usize>,
    /// The node that led before.
    pub leader_before: Option<usize>,
    /// The node that has applied the fewest entries.
    pub behind: Option<usize>,
}

/// A change that a cluster makes to itself. Each concerns one node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AdminCommand {
    /// Remove the node from the members.
    Remove,
    /// Add the node, which has no data, as a member on its old address.
    Add,
    /// Make the node the leader.
    Transfer,
    /// Make the node write a snapshot.
    Snapshot,
}

/// A fault that the system under test defines.
#[derive(Debug, Clone, Default)]
pub struct OwnFault {
    /// Its place among those of the system.
    pub number: usize,
    /// What applies it, for the ledger.
    pub apply: String,
    /// What undoes it. A maintenance action needs nothing.
    pub undo: Option<String>,
    /// Without a step for the proof, the response to [`OwnStep::Apply`] is the proof.
    pub has_proof: bool,
    /// Whether its targets may stop serving.
    pub affects_targets: bool,
    /// Whether all nodes may.
    pub affects_cluster: bool,
    /// How long the undo is repeated at the end of a run.
    pub healing_time: Duration,
}

/// A step of an [`OwnFault`].
#[derive(Debug, Clone, Copy)]
pub enum OwnStep {
    Apply,
    Prove,
    Undo,
}

/// What a fault or a situation needs of its scope.
#[derive(Debug, Clone, Copy, Default)]
pub struct Wish<'a> {
    /// A kind, a table of groups or one group, if the fault names one.
    pub scope: Option<&'a str>,
    /// A kind of node without a group is of no use.
    pub needs_group: bool,
    /// It should have the data. The commands of a description are written for those nodes.
    pub needs_data: bool,
    /// A node that should be a member.
    pub node: Option<usize>,
    /// The fewest members that it should have.
    pub size: usize,
    /// A group that it must not be. It should have another leader, too.
    pub other_than: Option<&'a str>,
    /// It decides among the scopes that fit.
    pub seed: u64,
}

/// The kinds of nodes and the groups of a cluster that has them. Each has a name, which is its scope.
pub trait Parts {
    /// A scope that fits, and its nodes. `None` if there is none at the moment.
    fn choose(&self, wish: Wish<'_>) -> Option<(String, Vec<usize>)>;

    /// The name of the kind of a node.
    fn kind_of(&self, node: usize) -> &str;

    /// The nodes to which clients go.
    fn client_nodes(&self) -> &[usize];

    /// From now on, the load and the questions of [`ClusterAdmin`] are about this group, or about all again.
    fn focus(&self, group: Option<&str>);

    /// Whether these healthy nodes are enough for that group, or for all.
    fn can_serve(&self, healthy: &[usize]) -> bool;

    /// The scope that has the nodes with the program under test, if other nodes run another one.
    fn under_test(&self) -> Option<String>;
}

/// Sends questions and commands to a cluster. Nodes have their numbers from 0.
pub trait ClusterAdmin {
    /// Which node leads, which one led before, and which one is behind. A role that cannot be found out soon is `None`.
    fn roles(&self) -> Boxed<'_, Roles>;

    /// How many operations the cluster has carried out, roughly. `None` if no node says so soon.
    fn progress(&self) -> Boxed<'_, Option<u64>>;

    /// The least [`progress`](ClusterAdmin::progress) among these nodes. `None` unless one of them leads, and all answer in its term.
    fn common_progress<'a>(&'a self, nodes: &'a [usize]) -> Boxed<'a, Option<u64>>;

    /// Whether a node's log has nearly reached that of the leader.
    fn is_up_to_date(&self, node: usize) -> Boxed<'_, bool>;

    /// Whether a node has finished its start, and answers. By default every node has.
    fn is_ready(&self, _node: usize) -> Boxed<'_, bool> {
        Box::pin(std::future::ready(true))
    }

    /// Whether [`roles`](ClusterAdmin::roles) can be expected to name a leader while the cluster is healthy. By default it can.
    fn reports_leader(&self) -> bool {
        true
    }

    /// How long the cluster may take for a transfer or a snapshot. By default [`COMMAND_TIMEOUT`].
    fn command_time(&self) -> Duration {
        COMMAND_TIMEOUT
    }

    /// Whether a node must already run when it is added as a member. If not, it must be down.
    fn adds_running_nodes(&self) -> bool;

    /// Has the cluster execute a command; returns what it did, or why it refused.
    fn execute(&self, command: AdminCommand, node: usize) -> Boxed<'_, Result<String, String>>;

    /// `None` if the cluster is one group of equal nodes.
    fn parts(&self) -> Option<&dyn Parts> {
        None
    }

    /// [`roles`](ClusterAdmin::roles) within the scope of a fault.
    fn roles_in(&self, _scope: Option<&'static str>) -> Boxed<'_, Roles> {
        self.roles()
    }

    /// [`execute`](ClusterAdmin::execute) within the scope of a fault.
    fn execute_in(
        &self,
        _scope: Option<&str>,
        command: AdminCommand,
        node: usize,
    ) -> Boxed<'_, Result<String, String>> {
        self.execute(command, node)
    }

    /// The latest leader, and its term or 0. It is asked often while a schedule waits for an election.
    fn latest_leader(&self) -> Boxed<'_, Option<(usize, u64)>> {
        Box::pin(async move { Some((self.roles().await.leader?, 0)) })
    }

    /// How many writes of the clients have succeeded so far.
    fn acknowledged_writes(&self) -> u64 {
        0
    }

    /// Asks the clients to begin this many operations now, beyond their rate.
    fn add_operations(&self, _count: u64) {}

    /// The same with operations that write.
    fn add_writes(&self, _count: u64) {}

    /// The nodes whose latest status says that they do not vote.
    fn learners(&self) -> Vec<usize> {
        Vec::new()
    }

    /// Pauses the clients, or lets them go on.
    fn set_load(&self, _is_on: bool) {}

    /// Sends large writes until a node has a further file of its log, and says whether one came. `None` if the run may have no such writes.
    fn fill_log(&self) -> Boxed<'_, Option<bool>> {
        Box::pin(std::future::ready(None))
    }

    /// How a node reports that it has got a snapshot from another one. `None` if it does not.
    fn snapshot_report(&self) -> Option<TriggerEvent> {
        None
    }

    /// The same for entries that it has removed, because they conflict with those of its leader.
    fn truncation_report(&self) -> Option<TriggerEvent> {
        None
    }

    /// The fault with this name, if the system defines it.
    fn own_fault(&self, _name: &str) -> Option<OwnFault> {
        None
    }

    /// Takes a step of such a fault for a node, once and with a time limit.
    fn execute_own(
        &self,
        name: &str,
        _scope: Option<&str>,
        _: OwnStep,
        _node: usize,
    ) -> Boxed<'_, Result<String, String>> {
        Box::pin(std::future::ready(Err(format!("the system has no fault `{name}`"))))
    }
}
