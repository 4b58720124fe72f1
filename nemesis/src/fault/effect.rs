//! What exactly an injected fault does, as data. All random choices are made, and nothing has happened to the cluster yet.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::{Duration, Instant};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::grudge::{self, CLIENTS, FROM, MOVING, TO, grudge_within, largest_whole, names};
use super::{Fault, Target};
use crate::admin::{AdminCommand, OwnFault};
use crate::clocks::ClockChange;
use crate::disk::{DiskCondition, Hang, Loss, Promise};
use crate::hosts::Condition;
use crate::topology::Link;

/// A fault with its targets.
#[derive(Debug, Clone)]
pub(crate) struct Injection {
    /// Its number in the ledger.
    pub(crate) id: u64,
    pub(crate) fault: Fault,
    /// The target nodes.
    pub(crate) nodes: Vec<usize>,
    /// Nodes of the whole cluster.
    pub(crate) cluster_size: usize,
    /// The nodes of its scope, or all.
    pub(crate) members: Vec<usize>,
    /// Of a partition that cuts its targets off from some kinds only: the nodes of those kinds.
    pub(crate) lost: Vec<usize>,
    /// Seed for what is decided while the fault is active.
    pub(crate) seed: u64,
    /// Steps that were taken after the fault was applied.
    pub(crate) steps: u64,
    /// How long it is planned to last.
    pub(crate) lasts: Duration,
    /// Whether it is a step of a situation.
    pub(crate) is_steered: bool,
    pub(crate) progress: Progress,
}

/// What has happened to a fault since it was applied.
#[derive(Debug, Clone, Default)]
pub(crate) struct Progress {
    /// Proofs that the ledger does not have yet, one line each.
    pub(crate) facts: Vec<String>,
    /// Whether the ledger has any.
    pub(crate) is_proven: bool,
    /// Why there is none, if more is known than [`Effect::miss`] says.
    pub(crate) miss: Option<String>,
    /// Nodes that it has turned out to affect, beside its targets.
    pub(crate) others: BTreeSet<usize>,
    /// The leader at its beginning, if it waits for another one.
    pub(crate) leader: Option<usize>,
    /// Nodes that it has ended, and when each is started again.
    pub(crate) restarts: Vec<(usize, Instant)>,
}

/// What a fault does to the nodes of its [`Injection`]. An effect does not change; the injection records its progress.
#[derive(Debug, Clone)]
pub(crate) enum Effect {
    Kill,
    /// SIGTERM first, and SIGKILL only if the process does not end.
    Terminate,
    /// The nodes are killed again and again, soon after each start.
    KillStorm,
    /// One node after the other is killed.
    KillRolling,
    Pause,
    /// Each process gets this share of one processor.
    Quota(f64),
    /// The kernel refuses every further page of memory.
    Memory,
    /// A second process of each node runs beside the first.
    Twin,
    /// The nodes go on with another program, one after the other. With `rolls_back`, they get their first one again at the end.
    Upgrade {
        rolls_back: bool,
    },
    /// These two nodes are started with each other's address.
    Swap(Vec<usize>),
    /// These links carry nothing.
    Cut(BTreeSet<Link>),
    /// The links around the target carry nothing. The target is always the present leader.
    CutLeader,
    /// These links are in a bad condition.
    Degrade(Degradation, Condition, BTreeSet<Link>),
    /// The connections of the nodes are closed with a TCP reset.
    Reset,
    /// The data of one connection in each set of links is held back.
    Hold(Vec<BTreeSet<Link>>, Release),
    /// The processes are killed at operations on their disks, lose this, and are started again. With `in_start`, they never run for longer
    /// than their start.
    CrashPoints {
        loss: Option<Loss>,
        in_start: bool,
    },
    /// Syncs hang.
    Hang(Hang),
    /// The processes are killed, and lose data that was not synced.
    PowerOff(Loss, Promise),
    /// The processes are killed, and find their folders as they were a while ago.
    Rollback,
    /// The processes are killed, and find their folders empty.
    Amnesia,
    /// The disks do something wrong for a while.
    Disk(DiskCondition),
    /// The change of each node's clocks.
    Clocks(BTreeMap<usize, ClockChange>),
    /// The nodes leave the cluster, and join it again with no data.
    Remove,
    /// The nodes lose all data, and empty ones replace them.
    Wipe,
    /// The cluster executes this command, and nothing has to be undone.
    Ask(AdminCommand),
    /// The system gets the requests that it has defined.
    Own(OwnFault),
}

/// When the data of a held connection arrives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Release {
    /// When the fault ends.
    Healing,
    /// When another node leads, or else when the fault ends.
    Election,
    /// When the fault ends. The sender had to open a new connection meanwhile.
    Overtaken,
}

/// What a degraded link does to packets.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Degradation {
    Delay,
    Loss,
    Duplicate,
    Reorder,
    /// One byte changes, and the checksums of the network do not show it.
    Corrupt,
    Bandwidth,
}

impl Injection {
    /// A random time until the next step, in milliseconds.
    pub(crate) fn random_delay(&self, range_ms: Range<u64>) -> Duration {
        let mut random = ChaCha8Rng::seed_from_u64(self.seed ^ self.steps);
        Duration::from_millis(random.random_range(range_ms))
    }
}

impl Effect {
    /// What it does, in one line.
    pub(crate) fn describe(&self, injection: &Injection) -> String {
        let nodes = names(&injection.nodes);
        let partition = || grudge::describe(injection.cluster_size, &self.cut_links(injection));
        match self {
            Effect::Kill => format!("kill -9 {nodes}"),
            Effect::Terminate => format!("kill -15 {nodes}"),
            Effect::KillStorm => format!("kill -9 {nodes} again and again"),
            Effect::KillRolling => format!("kill -9 {nodes}, one after the other"),
            Effect::Pause => format!("kill -STOP {nodes}"),
            Effect::Quota(share) => format!("{:.1} % of a processor for {nodes}", 100.0 * share),
            Effect::Memory => format!("no more memory for {nodes}"),
            Effect::Twin => format!("start a second process of {nodes}"),
            Effect::Upgrade { rolls_back } => {
                let back = if *rolls_back { ", and later the first one again" } else { "" };
                format!("start another program on {nodes}, one after the other{back}")
            }
            Effect::Swap(pair) => format!("start {} with each other's address", names(pair)),
            Effect::Cut(_) => partition(),
            Effect::CutLeader => format!("{}; moves to each new leader", partition()),
            Effect::Degrade(_, condition, _) => match (injection.fault.target, injection.fault.shape) {
                (Target::Link(link), _) => format!("{link}: {condition}"),
                (_, Some(FROM)) => format!("from {nodes}: {condition}"),
                (_, Some(TO)) => format!("to {nodes}: {condition}"),
                (_, Some(CLIENTS)) => format!("between {nodes} and clients: {condition}"),
                _ => format!("from and to {nodes}: {condition}"),
            },
            Effect::Reset => format!("reset the connections of {nodes}"),
            Effect::Hold(_, release) => {
                let until = match release {
                    Release::Healing => "",
                    Release::Election => " until another node leads",
                    Release::Overtaken => ", and reset it for its sender",
                };
                match injection.fault.target {
                    Target::Link(link) => format!("hold a connection on {link}{until}"),
                    _ => format!("hold a connection of {nodes}{until}"),
                }
            }
            Effect::CrashPoints { loss, in_start } => {
                let (verb, torn) = match loss {
                    None => ("kill -9", ""),
                    Some(Loss::Torn(_)) => ("power off", ", with torn writes"),
                    Some(_) => ("power off", ""),
                };
                format!(
                    "{verb} {nodes} at crash points{}{torn}",
                    if *in_start { " of the start" } else { "" }
                )
            }
            Effect::Hang(hang) => format!("disk of {nodes}: {hang}"),
            Effect::PowerOff(Loss::Recent | Loss::All | Loss::Names, _) => format!("power off {nodes}"),
            Effect::PowerOff(Loss::Torn(_), _) => format!("power off {nodes}, in the middle of writes"),
            Effect::PowerOff(Loss::OneFile(_), _) => {
                format!("power off {nodes}, with all files but one on the disk")
            }
            Effect::Rollback => format!("kill -9 {nodes}, and set the data folder back"),
            Effect::Amnesia => format!("kill -9 {nodes}, and empty the data folder"),
            Effect::Disk(condition) => format!("disk of {nodes}: {condition}"),
            Effect::Clocks(changes) => {
                let changes = changes.iter().map(|(node, change)| format!("n{}: {change}", node + 1));
                changes.collect::<Vec<_>>().join("; ")
            }
            Effect::Remove => format!("remove {nodes} from the members"),
            Effect::Wipe => format!("kill -9 {nodes}, and remove all data"),
            Effect::Ask(AdminCommand::Transfer) => format!("transfer the leadership to {nodes}"),
            Effect::Ask(_) => format!("write a snapshot on {nodes}"),
            Effect::Own(fault) => format!("{} for {nodes}", fault.apply),
        }
    }

    /// What happened after it was applied, for the ledger.
    pub(crate) fn summary(&self, Injection { nodes, steps, .. }: &Injection) -> Option<String> {
        match self {
            Effect::KillStorm | Effect::KillRolling => Some(format!("killed {} times", 1 + steps / 2)),
            Effect::Upgrade { rolls_back } => {
                let back = if *rolls_back { " and rolled back" } else { "" };
                Some(format!("{} nodes upgraded{back}", (1 + steps).min(nodes.len() as u64)))
            }
            Effect::Reset => Some(format!("reset {} times", 1 + steps)),
            _ => None,
        }
    }

    /// For an effect that is proven by what nodes do while it is active: why it has no proof if they do nothing. `None` for all others.
    pub(crate) fn miss(&self) -> Option<&'static str> {
        match self {
            Effect::CrashPoints { .. } => Some("no target changed a chosen file in its data folder"),
            Effect::Hang(_) => Some("no target synced a chosen file in its data folder"),
            Effect::Hold(..) => Some("no TCP connection of the target carried data"),
            Effect::Own(fault) if fault.has_proof => Some("its proof failed"),
            _ => None,
        }
    }

    /// Whether it fails if a process ends while it is applied or undone.
    pub(crate) fn needs_processes(&self) -> bool {
        matches!(
            self,
            Effect::Pause | Effect::Quota(_) | Effect::Memory | Effect::Upgrade { .. } | Effect::Clocks(_)
        )
    }

    /// Whether anything is left that it could affect.
    pub(crate) fn has_target(&self, injection: &Injection) -> bool {
        match self {
            Effect::Cut(links) | Effect::Degrade(_, _, links) => !links.is_empty(),
            Effect::Swap(pair) => pair.len() == 2,
            _ => !injection.nodes.is_empty(),
        }
    }

    /// Nodes that cannot be relied on while it is active.
    pub(crate) fn affected(&self, injection: &Injection) -> Vec<usize> {
        match self {
            Effect::Twin | Effect::Ask(_) => Vec::new(),
            Effect::Own(fault) if fault.affects_cluster => (0..injection.cluster_size).collect(),
            Effect::Own(fault) if !fault.affects_targets => Vec::new(),
            Effect::Swap(pair) => pair.clone(),
            Effect::Cut(links) => cut_off(injection.cluster_size, links),
            // Whoever leads is cut off.
            Effect::CutLeader => (0..injection.cluster_size).collect(),
            Effect::Hold(..) => {
                Vec::from_iter(&injection.progress.others | &injection.nodes.iter().copied().collect())
            }
            _ => injection.nodes.clone(),
        }
    }

    /// The links that it cuts at present.
    pub(crate) fn cut_links(
        &self,
        Injection { nodes, members, cluster_size, seed, .. }: &Injection,
    ) -> BTreeSet<Link> {
        match self {
            Effect::Cut(links) => links.clone(),
            // With the same seed, the other nodes on the leader's side stay the same, if possible.
            Effect::CutLeader => {
                grudge_within(members, MOVING, *cluster_size, nodes, &mut ChaCha8Rng::seed_from_u64(*seed))
            }
            _ => BTreeSet::new(),
        }
    }

    /// Whether it takes further steps after it was applied.
    pub(crate) fn has_steps(&self) -> bool {
        matches!(
            self,
            Effect::KillStorm
                | Effect::KillRolling
                | Effect::Upgrade { .. }
                | Effect::CutLeader
                | Effect::Reset
        ) || self.miss().is_some()
            || matches!(self, Effect::Disk(condition) if condition.corrupts_data())
    }

    /// Whether a target node may end because of it, without a bug.
    pub(crate) fn may_end_nodes(&self) -> bool {
        matches!(self, Effect::Memory | Effect::Rollback | Effect::Amnesia)
            || matches!(self, Effect::Disk(condition) if condition.may_end_programs())
    }

    /// Whether its target nodes must stay down until it is undone.
    pub(crate) fn keeps_nodes_down(&self) -> bool {
        matches!(self, Effect::Kill | Effect::Terminate | Effect::KillStorm | Effect::KillRolling)
            || matches!(self, Effect::PowerOff(..) | Effect::Rollback | Effect::Amnesia)
            || self.removes_members()
    }

    /// Whether the cluster has fewer members while it is active. Only one such fault is active at a time, and it is undone last.
    pub(crate) fn removes_members(&self) -> bool {
        matches!(self, Effect::Remove | Effect::Wipe)
    }
}

/// All nodes but the largest set of those that still reach each other and the clients while `links` are cut.
fn cut_off(count: usize, links: &BTreeSet<Link>) -> Vec<usize> {
    let connected = largest_whole(count, links);
    let is_hidden = |node: usize| {
        let link = Link { from: node, to: Link::clients(count) };
        links.contains(&link) || links.contains(&link.reversed())
    };
    (0..count).filter(|&node| !connected.contains(&node) || is_hidden(node)).collect()
}
