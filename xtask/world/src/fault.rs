//! Injects the faults of a schedule into the simulated cluster, and undoes them.

use std::collections::{BTreeMap, BTreeSet};

use rafture_nemesis::fault::{HALVES, ISOLATE, MOVING, Simulated, Target};
use rafture_nemesis::grudge::{Roles, choose, describe, grudge, largest_whole};
use rafture_nemesis::hosts::Link;
use rafture_nemesis::schedule::PlannedFault;
use rafture_node::raft::{Change, NodeId};
use rafture_node::replica::Request;
use rafture_simulated_node::disk::Full;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::network::Impairment;
use crate::plan::SPARES;
use crate::world::World;
use rafture_simulated_node::disk::Crash;
use rafture_simulated_node::node::address;

/// What a sync takes at most longer on a slow disk, in microseconds.
pub(crate) const LONGEST_SYNC_US: u64 = 2_000_000;

/// A partition that follows the leadership.
#[derive(Debug)]
pub(crate) struct MovingPartition {
    id: u64,
    /// Decides who is on the side of the leader.
    seed: u64,
    leader: Option<usize>,
}

fn simulated(planned: &PlannedFault) -> Simulated {
    planned.fault.kind.simulated.expect("a plan for a simulation is checked before it starts")
}

impl World {
    /// Injects a fault. Returns the names of the nodes that cannot be relied on until it is undone.
    pub(crate) fn inject(&mut self, planned: &PlannedFault) -> Vec<String> {
        let mut random = ChaCha8Rng::seed_from_u64(planned.seed);
        let mut order = ChaCha8Rng::seed_from_u64(self.order_seed(planned.seed));
        let members = self.plan.options.nodes;
        let roles = Roles { leader: self.leader(), ..Roles::default() };
        let available: Vec<usize> = match simulated(planned) {
            Simulated::Kill
            | Simulated::Pause
            | Simulated::PowerLoss
            | Simulated::TornWrite
            | Simulated::BitFlip
            | Simulated::IoError => {
                (0..self.nodes.len()).filter(|&node| self.nodes[node].running.is_some()).collect()
            }
            _ => (0..self.nodes.len()).collect(),
        };
        let available = self.members_among(available);
        let nodes = choose(planned.fault.target, members, &available, roles, &mut order);
        let names = nodes.iter().map(|node| format!("n{}", node + 1)).collect::<Vec<_>>().join(" ");
        self.trace_nemesis(|| format!("{} {names}", planned.fault.kind));
        self.wake_clients(roles.leader);
        let id = planned.id;
        let mut affected = nodes.clone();
        match simulated(planned) {
            Simulated::Kill => self.crash_all(id, &nodes, Crash::Process, &mut random),
            Simulated::Pause => nodes.iter().for_each(|&node| self.pause(node)),
            Simulated::Partition => {
                let shape = match planned.fault.shape.expect("a partition has a shape") {
                    HALVES | ISOLATE
                        if self.plan.moves_partitions
                            && nodes.len() == 1
                            && roles.leader == Some(nodes[0]) =>
                    {
                        MOVING
                    }
                    shape => shape,
                };
                if self.plan.holds_messages {
                    self.network.holds_until = self.now + planned.lasts_ms * 1_000_000;
                }
                if shape == MOVING {
                    let seed = self.order_seed(planned.seed);
                    self.moving = Some(MovingPartition { id, seed, leader: None });
                    nodes.iter().take(1).for_each(|&node| self.move_partition(node));
                    affected = (0..members).collect();
                } else {
                    let links = grudge(shape, self.nodes.len(), &nodes, &mut random);
                    let connected = largest_whole(members, &links);
                    affected = (0..members).filter(|node| !connected.contains(node)).collect();
                    self.cut(id, links);
                }
            }
            Simulated::Delay => {
                let delay_us = random.random_range(5_000..150_000);
                self.impair_links(id, &nodes, Impairment { delay_us, ..Impairment::default() });
            }
            Simulated::Loss => {
                let loss = random.random_range(0.05..0.6);
                self.impair_links(id, &nodes, Impairment { loss, ..Impairment::default() });
            }
            Simulated::Duplicate => {
                self.impair_links(id, &nodes, Impairment { duplicates: 0.3, ..Impairment::default() });
            }
            Simulated::Reorder => {
                self.impair_links(id, &nodes, Impairment { reordered: 0.3, ..Impairment::default() });
            }
            Simulated::Clock => nodes.iter().for_each(|&node| self.change_clock(node, &mut random)),
            Simulated::PowerLoss => self.crash_all(id, &nodes, Crash::Power, &mut random),
            Simulated::TornWrite => self.crash_all(id, &nodes, Crash::Torn, &mut random),
            Simulated::SlowDisk => {
                // Some disks need longer than an election for each sync, and some end no sync before the fault is over.
                let delay_us =
                    if random.random_bool(0.5) { 10_000..200_000 } else { 200_000..LONGEST_SYNC_US };
                let hangs_until = random.random_bool(0.25).then(|| self.now + planned.lasts_ms * 1_000_000);
                for &node in &nodes {
                    self.nodes[node].disk_delay_us = random.random_range(delay_us.clone());
                    self.nodes[node].disk_hangs_until = hangs_until.unwrap_or(0);
                }
            }
            Simulated::IoError => {
                for &node in &nodes {
                    if let Some(running) = &mut self.nodes[node].running {
                        running.storage.disk().inner().fails = true;
                        self.nodes[node].failing = Some(id);
                    }
                }
            }
            Simulated::DiskFull => {
                let full = if random.random_bool(0.5) { Full::Growth } else { Full::Writes };
                for &node in &nodes {
                    self.nodes[node].filled_by.insert(id, full);
                    self.nodes[node].update_disk_space();
                }
            }
            Simulated::BitFlip => {
                for &node in &nodes {
                    if self.nodes[node].running.is_some() && !self.restart_damaged(node, &mut random) {
                        self.nodes[node].downed_by.insert(id);
                    }
                }
            }
            Simulated::Membership => {
                self.change_members(&mut random);
                affected = (0..members).collect();
            }
            Simulated::Wipe => {
                let remove = nodes.iter().take(1).map(|&node| self.nodes[node].id).collect();
                self.administer(Request::Change(Change { remove, ..Change::default() }));
                affected = (0..members).collect();
            }
            Simulated::Transfer => {
                for &node in &nodes {
                    self.administer(Request::Transfer(Some(NodeId(node as u32 + 1))));
                }
            }
        }
        affected.iter().map(|node| format!("n{}", node + 1)).collect()
    }

    /// The node that most faults prefer, if the plan has weak nodes.
    pub(crate) fn weakest_node(&self) -> usize {
        let all: Vec<usize> = (0..self.plan.options.nodes).collect();
        let mut order = ChaCha8Rng::seed_from_u64(self.plan.seed);
        choose(Target::One, all.len(), &all, Roles::default(), &mut order)[0]
    }

    /// Makes all disks fast again, except that of the weakest node, whose syncs take `weak_disk_us` longer.
    pub(crate) fn repair_disks(&mut self, weak_disk_us: u64) {
        self.nodes.iter_mut().for_each(|node| node.disk_delay_us = 0);
        let weakest = self.weakest_node();
        self.nodes[weakest].disk_delay_us = weak_disk_us;
    }

    /// Those of the `nodes` that are members, or all if none is.
    fn members_among(&self, nodes: Vec<usize>) -> Vec<usize> {
        let Some((_, raft)) = self.leading() else { return nodes };
        let members = raft.configuration().members();
        let (members, others): (Vec<usize>, Vec<usize>) =
            nodes.into_iter().partition(|&node| members.contains(&self.nodes[node].id));
        if members.is_empty() { others } else { members }
    }

    /// The seed that decides which nodes a fault prefers.
    fn order_seed(&self, fault_seed: u64) -> u64 {
        if self.plan.has_weak_nodes { self.plan.seed } else { fault_seed }
    }

    fn cut(&mut self, id: u64, links: BTreeSet<Link>) {
        let count = self.nodes.len();
        self.trace_nemesis(|| format!("the partition is {}", describe(count, &links)));
        self.network.cuts.insert(id, links);
    }

    /// Moves the partition that follows the leadership, if there is one, to a new leader. The leader's first messages reach only its side.
    pub(crate) fn move_partition(&mut self, leader: usize) {
        let members = self.plan.options.nodes;
        let Some(moving) = self.moving.as_mut().filter(|moving| moving.leader != Some(leader)) else {
            return;
        };
        moving.leader = Some(leader);
        let (id, mut random) = (moving.id, ChaCha8Rng::seed_from_u64(moving.seed));
        self.cut(id, grudge(MOVING, members, &[leader], &mut random));
    }

    fn impair_links(&mut self, id: u64, nodes: &[usize], impairment: Impairment) {
        self.network.impairments.insert(id, (nodes.iter().copied().collect(), impairment));
    }

    pub(crate) fn undo(&mut self, planned: &PlannedFault) {
        let id = planned.id;
        let now = self.now;
        self.trace_nemesis(|| format!("{} is over", planned.fault.kind));
        match simulated(planned) {
            Simulated::Kill
            | Simulated::PowerLoss
            | Simulated::TornWrite
            | Simulated::BitFlip
            | Simulated::IoError => {
                for node in 0..self.nodes.len() {
                    if self.nodes[node].failing.take_if(|failing| *failing == id).is_some()
                        && let Some(running) = &mut self.nodes[node].running
                    {
                        running.storage.disk().inner().fails = false;
                    }
                    if self.nodes[node].downed_by.remove(&id) && self.nodes[node].downed_by.is_empty() {
                        self.nodes[node].crashes_in_write = None;
                        self.nodes[node].crashes_in_removal = None;
                        self.start(node);
                    }
                }
            }
            Simulated::Pause => (0..self.nodes.len()).for_each(|node| self.resume(node)),
            Simulated::Partition => {
                self.network.cuts.remove(&id);
                self.moving = None;
            }
            Simulated::Delay | Simulated::Loss | Simulated::Duplicate | Simulated::Reorder => {
                drop(self.network.impairments.remove(&id));
            }
            Simulated::Clock => {
                for node in &mut self.nodes {
                    let ahead = node.clock.read(now).wall_ms - node.clock.read(now).now.0 / 1_000_000;
                    node.clock.change(now, 1_000_000, ahead);
                }
            }
            Simulated::SlowDisk => self.repair_disks(self.plan.weak_disk_us),
            Simulated::DiskFull => {
                for node in &mut self.nodes {
                    node.filled_by.remove(&id);
                    node.update_disk_space();
                }
            }
            Simulated::Membership => self.restore_members(),
            Simulated::Wipe => {
                if let Some(node) = (0..self.nodes.len()).find(|&node| self.may_lose_disk(node)) {
                    self.wipe(node);
                }
                self.restore_members();
            }
            Simulated::Transfer => {}
        }
    }

    fn crash_all(&mut self, id: u64, nodes: &[usize], crash: Crash, random: &mut ChaCha8Rng) {
        for &node in nodes {
            self.nodes[node].downed_by.insert(id);
            // Many bugs need a crash in the middle of a write.
            let operations = random.random_range(0..6);
            match random.random_range(0..10) {
                0..4 => self.crash(node, crash, operations),
                4..9 => self.nodes[node].crashes_in_write = Some((crash, operations)),
                _ => self.nodes[node].crashes_in_removal = Some((crash, operations)),
            }
        }
    }

    fn change_clock(&mut self, node: usize, random: &mut ChaCha8Rng) {
        let drift = self.plan.drift_ppm;
        let rate = random.random_range(1_000_000 - drift..=1_000_000 + drift);
        // The wall clock is up to a day ahead. The log never lets its time go back.
        let ahead = random.random_range(0..86_400_000);
        let now = self.now;
        self.nodes[node].clock.change(now, rate, ahead);
    }

    /// Adds or removes a random node, or both in one change.
    fn change_members(&mut self, random: &mut ChaCha8Rng) {
        let Some((_, raft)) = self.leading() else { return };
        let configuration = raft.configuration();
        let members = configuration.members();
        let others = (1..=self.nodes.len() as u32).map(NodeId).filter(|id| !members.contains(id));
        let others: Vec<NodeId> = others.collect();
        let mut change = Change::default();
        if let Some(&added) = others.get(random.random_range(0..others.len().max(1))) {
            let to = if random.random_bool(0.8) { &mut change.voters } else { &mut change.learners };
            to.insert(added, address(added));
        }
        let voters: Vec<NodeId> = configuration.voters.iter().copied().collect();
        if voters.len() + SPARES > self.plan.options.nodes && random.random_bool(0.7) {
            change.remove.insert(voters[random.random_range(0..voters.len())]);
        }
        if change != Change::default() {
            self.administer(Request::Change(change));
        }
    }

    /// Whether Raft stays safe if this node returns with its name and an empty disk. All that ever were members must have stored its
    /// removal. Otherwise one of them could win an election with its vote.
    fn may_lose_disk(&self, node: usize) -> bool {
        let (own, configurations) = (&self.nodes[node], &self.records.configurations);
        let Some((_, leader)) = self.leading() else { return false };
        let Some((&index, (latest, entry))) = configurations.last_key_value() else { return false };
        let first = (1..=self.plan.options.nodes as u32).map(NodeId);
        let members: BTreeSet<NodeId> =
            configurations.values().flat_map(|(known, _)| known.members()).chain(first).collect();
        let has_stored = |id: &NodeId| self.nodes[id.0 as usize - 1].synced.holds(index, *entry);
        members.contains(&own.id)
            && !latest.members().contains(&own.id)
            // An old leader may be adding it again.
            && self.nodes.iter().filter_map(|other| other.replica()?.raft().followers()).all(|known| !known.contains_key(&own.id))
            && leader.configuration() == latest
            && own.replica().is_some_and(|replica| replica.raft().status().term <= leader.status().term)
            && members.iter().filter(|&&id| id != own.id).all(has_stored)
            // While it catches up, it uses the old configurations again.
            && !configurations.values().any(|(known, _)| known.is_quorum(|voter| voter == own.id))
    }

    /// Makes exactly those nodes voters that were members at the start.
    fn restore_members(&mut self) {
        let first = 1..=self.plan.options.nodes as u32;
        let voters: BTreeMap<NodeId, String> =
            first.clone().map(|id| (NodeId(id), address(NodeId(id)))).collect();
        let remove = (1..=self.nodes.len() as u32).filter(|id| !first.contains(id)).map(NodeId).collect();
        self.administer(Request::Change(Change { voters, remove, learners: BTreeMap::new() }));
    }

    fn trace_nemesis(&mut self, what: impl FnOnce() -> String) {
        self.trace.add(self.now, "nemesis", what);
    }
}
