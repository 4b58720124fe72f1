//! What is known about a system before it runs, as plain data. A description fills it from its keys.

use std::path::PathBuf;
use std::time::Duration;

use rafture_checker::raft::samples::{Promise, Promises};

use super::AdminCommand;
use super::described::operator::{DescribedFault, LogFacts};
use super::guarantees::Guarantees;
use super::timing::{Timing, TimingLimits};

/// How long a new cluster may usually take until it serves.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(15);

/// The properties of a system with the options that were chosen for it.
#[derive(Debug, Default)]
pub struct Profile {
    /// The name that `--system` takes.
    pub name: String,
    /// One line for `rafture systems`.
    pub summary: &'static str,
    /// Flags of `rafture run` that suit the system, such as `--nodes 3 --workload set`. Those on the command line replace them.
    pub usual_run: String,
    /// What `--option NAME=VALUE` can change.
    pub options: Vec<SystemOption>,
    /// The lists from which the seed chooses. `--option` can fix each to one of its values.
    pub(super) settings: Vec<SystemOption>,
    /// A line for each key of its description that has no effect.
    pub warnings: Vec<String>,

    /// The program that its nodes run, if it prints its version with `--version`.
    pub program: Option<PathBuf>,
    /// Whether `--program` can replace the program of its nodes.
    pub takes_program: bool,
    /// How long a new cluster may take until it serves.
    pub start_timeout: Duration,
    /// If the leader of a new cluster is silent for so long although other nodes answer, the silent nodes are started again. Most
    /// systems have no such limit: a node may take long to start.
    pub restarts_silent_nodes_after: Option<Duration>,
    /// Whether a node can have another address for each of its peers. Then proxies can stand between nodes, and `--network proxy` works.
    pub supports_proxies: bool,
    /// Whether a run makes certificates for it. They are files on this machine.
    pub has_certificates: bool,

    /// Whether a description says what its responses mean and when a node is ready. Such a description can be wrong, and its server
    /// may know no other requests than those of the workload.
    pub has_described_responses: bool,
    /// The command of the process that each client starts. It is empty if clients need none.
    pub client_command: Vec<String>,
    /// Whether a rate must do with a fixed number of clients, for example because each is a process.
    pub needs_few_clients: bool,
    /// Whether one request of its description would have to serve both a counter and a set.
    pub has_ambiguous_add: bool,

    /// What [`super::Status::leads`] says.
    pub leadership: Leadership,
    /// What the observer can demand of it.
    pub promises: Promises,
    /// The promises that its description turns on by name, for the system or for a table of groups.
    pub asked_promises: Vec<Promise>,
    /// Where its guarantees end.
    pub guarantees: Guarantees,
    /// The lines in its logs that prove situations.
    pub log_facts: LogFacts,
    /// Patterns for the log files that are not found by their names and their content.
    pub log_files: Vec<String>,
    /// Whether nodes write `trace.jsonl` into their folders, which is checked against the invariants of Raft.
    pub writes_traces: bool,
    /// Whether nodes have the bugs that `--defect` plants.
    pub has_planted_bugs: bool,

    /// Whether a node that is killed loses its data, so that the default faults must not kill any.
    pub forgets_when_killed: bool,
    /// Whether a power loss may keep unsynced changes in any order, and not only in that of ext4.
    pub has_strict_disk: bool,
    /// The names of faults that a run has only if they are asked for.
    pub avoided_faults: Vec<String>,
    /// The faults that its description defines.
    pub own_faults: Vec<DescribedFault>,
    /// What [`super::System::administer`] can do, for the faults `membership`, `wipe`, `transfer` and `snapshot`.
    pub admin_commands: Vec<AdminCommand>,
    /// Whether a node must run before it is added to the cluster.
    pub adds_running_nodes: bool,

    /// The timing that it has if nobody configures one, if that is known.
    pub default_timing: Option<Timing>,
    /// Its timings, if its operator sets them with one number. `rafture tune` measures such a system through its status and its clients
    /// alone, so it need not be [`super::Measurable`].
    pub timing_limits: Option<TimingLimits>,
}

/// How the leader of a system is known. Faults that are aimed at a role depend on it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Leadership {
    /// Each node says whether it leads.
    #[default]
    Reported,
    /// A node leads if it is the only one that answers clients. In many systems no node is.
    Inferred,
    /// There is no leader, or no way to ask for it. The text is a hint for a user who aims a fault at a role.
    Unknown(&'static str),
}

/// Something that `--option NAME=VALUE` changes about a system.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SystemOption {
    /// Its name.
    pub name: String,
    /// The possible values. The first is the default.
    pub values: Vec<String>,
    /// One line for `rafture systems`.
    pub summary: String,
}

impl Profile {
    /// The profile of a system that can do nothing special, and promises what Raft itself does.
    pub fn new(name: &str, summary: &'static str) -> Profile {
        Profile { name: name.into(), summary, start_timeout: START_TIMEOUT, ..Profile::default() }
    }
}
