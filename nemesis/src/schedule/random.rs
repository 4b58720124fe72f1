//! Makes a schedule from a seed. Each kind comes once in every round, and targets are dealt from decks, so that every run has the
//! important cases.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use rafture_types::topology::Topology;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use thiserror::Error;

use super::{PlannedFault, Schedule};
use crate::fault::{
    ELECTION, Fault, FaultError, FaultKind, FaultSpec, HALVES, ISOLATE, MOVING, NodeNumber, Simulated, Target,
};
use crate::trigger::{RaftEvent, Trigger, TriggerEvent};

/// Why the faults do not fit into a run.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum ScheduleError {
    /// A fault is not possible.
    #[error(transparent)]
    Fault(#[from] FaultError),
    /// The run is too short.
    #[error("{faults} kinds of faults do not fit into {limit:?} (hint: at least {needed:?})")]
    TooShort {
        /// Number of faults.
        faults: usize,
        /// The time limit.
        limit: Duration,
        /// The shortest run that is long enough.
        needed: Duration,
    },
}

/// Time without faults at the start, so that every run has some healthy seconds.
pub(super) const LEAD_MS: u64 = 1000;
/// Shortest duration of a fault, and shortest time between two of one kind.
pub const SHORTEST_MS: u64 = 150;
/// How long a fault waits for an event, such as the next leader.
pub(super) const EVENT_MS: u64 = 2000;
/// How long a node is away that is struck when it matters most.
const STRIKE_MS: Range<u64> = 300..1500;
/// Longest time between the starts of two faults that belong together.
const PAIR_MS: u64 = 100;
/// Among so many kinds of faults, partitions would be too rare.
pub(super) const MANY_KINDS: usize = 8;
/// Time that each kind of fault needs in the shortest run.
const ROOM_MS: u64 = 500;

impl Schedule {
    /// Makes a schedule of rounds. Each round has every one of `specs` once, in random order, with `interval` between them on average.
    /// Faults of different kinds may overlap, those of one kind do not. All are over before `limit`.
    ///
    /// # Errors
    /// When a fault is not possible with `nodes`, or `limit` is too short for all of them.
    pub fn random(
        seed: u64,
        specs: &[FaultSpec],
        interval: Duration,
        limit: Duration,
        nodes: usize,
    ) -> Result<Schedule, ScheduleError> {
        specs.iter().try_for_each(|spec| spec.check(nodes))?;
        if specs.is_empty() {
            return Ok(Schedule::default());
        }
        let limit_ms = limit.as_millis() as u64;
        let longest_ms = specs.iter().filter_map(FaultSpec::length_ms).max().unwrap_or(0);
        let needed_ms = (ROOM_MS * specs.len() as u64).max(longest_ms * 10 / 9);
        if limit_ms < needed_ms {
            let needed = Duration::from_millis(needed_ms);
            return Err(ScheduleError::TooShort { faults: specs.len(), limit, needed });
        }
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let lead_ms = LEAD_MS.min(limit_ms / 10);
        // A short run has shorter intervals, so that it has room for the first round.
        let fair_ms = (limit_ms - lead_ms) * 2 / 3 / specs.len() as u64;
        let interval_ms = (interval.as_millis() as u64).clamp(1, fair_ms.max(1));
        let mut faults: Vec<PlannedFault> = Vec::new();
        // The end of the last fault of each kind.
        let mut ends: BTreeMap<FaultKind, u64> = BTreeMap::new();
        let mut at_ms = lead_ms;
        let mut round: Vec<FaultSpec> = Vec::new();
        let mut decks: BTreeMap<FaultSpec, Vec<Fault>> = BTreeMap::new();
        while at_ms + SHORTEST_MS < limit_ms {
            if round.is_empty() {
                round = specs.to_vec();
            }
            let spec = round.swap_remove(random.random_range(0..round.len()));
            let deck = decks.entry(spec).or_default();
            if deck.is_empty() {
                *deck = spec.deck(nodes, &mut random);
            }
            // A card comes again only when all others were dealt, so every run has the rare cases as well as the frequent ones.
            let fault = deck.swap_remove(random.random_range(0..deck.len()));
            let kind = fault.kind.anywhere();
            if !ends.contains_key(&kind) {
                // At least one fault of each kind must find its target.
                at_ms = majority_from(&faults, nodes, at_ms);
            }
            let begins_ms = ends.get(&kind).map_or(0, |end| end + SHORTEST_MS).max(at_ms);
            let (lasts_ms, seed) = (random_length(interval_ms, &mut random), random.random());
            let lasts_ms = spec.length_ms().unwrap_or(lasts_ms);
            // The first one of a length that was asked for is not cut short.
            let begins_ms = match (spec.length_ms(), ends.contains_key(&kind)) {
                (Some(length_ms), false) => begins_ms.min(limit_ms.saturating_sub(length_ms)),
                _ => begins_ms,
            };
            let room_ms = limit_ms.saturating_sub(begins_ms);
            if room_ms > SHORTEST_MS {
                let lasts_ms = lasts_ms.min(room_ms);
                ends.insert(kind, begins_ms + lasts_ms);
                faults.push(PlannedFault::at(0, begins_ms, lasts_ms, fault, seed));
            }
            at_ms += random.random_range(interval_ms / 2..=interval_ms * 3 / 2).max(1);
        }
        Ok(Schedule { faults, end: None }.in_order())
    }
}

impl Schedule {
    /// Adds faults that take a node away when it matters most:
    ///
    /// - When the leader is cut off, and half of the times when it is killed or paused, its successor is struck as soon as it is elected.
    ///   The old leader comes back in the middle of the next election, so the candidates have different logs.
    /// - While disks or links are bad, the leader is struck, so there is an election under these conditions.
    /// - In the middle of a membership change, the leader is struck, and in a transfer, the next one.
    /// - A schedule with many kinds of faults gets more partitions of the leader.
    /// - Some transfers go to a node that was just paused.
    /// - When other nodes come back, they are struck while they start, or as soon as they have installed a snapshot.
    ///
    /// `specs` are the faults that the schedule was made from, and the added ones have the same kinds. If a person has chosen a target, a
    /// variant or a strength, nothing is added. `election` is the longest election timeout. A fault that waits for an event
    /// is skipped if neither a trace nor an observer reports it.
    #[must_use]
    pub(super) fn with_strikes(
        mut self,
        specs: &[FaultSpec],
        election: Duration,
        limit: Duration,
        nodes: usize,
    ) -> Schedule {
        if !are_open(specs) {
            return self;
        }
        let room =
            Room { lasts_ms: 3 * election.as_millis() as u64, limit_ms: limit.as_millis() as u64, nodes };
        let interval_ms = room.limit_ms / self.faults.len().max(1) as u64;
        if specs.len() >= MANY_KINDS {
            self.add_leader_partitions(3 * interval_ms / 2, room);
        }
        for number in 0..self.faults.len() {
            let planned = self.faults[number].clone();
            let mut random = ChaCha8Rng::seed_from_u64(planned.seed);
            let strike = planned.moment(&mut random).and_then(|moment| self.strike(moment, &mut random));
            let Some(strike) = strike.filter(|strike| strike.latest_end() <= room.limit_ms) else {
                continue;
            };
            if planned.takes_leader() {
                let lasts_ms = election.as_millis() as f64 * random.random_range(0.6..1.8);
                self.faults[number].lasts_ms = lasts_ms as u64;
            }
            self.faults.push(strike);
        }
        self.add_failing_transfers(5 * interval_ms, room);
        self.in_order()
    }

    /// The schedule for a system that does not report its leader: where the seed has chosen a role, a random node takes its place.
    /// What `specs` name stays.
    #[must_use]
    pub fn without_roles(mut self, specs: &[FaultSpec]) -> Schedule {
        for PlannedFault { fault, .. } in &mut self.faults {
            let of_kind = || specs.iter().filter(|spec| spec.kind.anywhere() == fault.kind.anywhere());
            if of_kind().all(|spec| spec.shape != fault.shape) {
                fault.shape = fault.without_role().shape;
            }
            let is_named = of_kind().any(|spec| spec.target == Some(fault.target));
            if fault.target.is_role() && !is_named && fault.shape != Some(MOVING) {
                fault.target = Target::One;
            }
        }
        self
    }

    /// The same faults in pairs: every second one begins just after the one before it, unless an earlier fault of its kind is still active.
    /// Some bugs need two faults at the same time.
    #[must_use]
    pub fn in_pairs(mut self, seed: u64) -> Schedule {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        for second in (1..self.faults.len()).step_by(2) {
            let at_ms = self.faults[second - 1].at_ms + random.random_range(0..PAIR_MS);
            let kind = self.faults[second].fault.kind.anywhere();
            let same = self.faults[..second].iter().filter(|other| other.fault.kind.anywhere() == kind);
            if same.map(|other| other.latest_end() + SHORTEST_MS).max().is_none_or(|free_ms| free_ms <= at_ms)
            {
                self.faults[second].at_ms = at_ms.min(self.faults[second].at_ms);
            }
        }
        self.in_order()
    }

    /// A fault that takes a node away at this moment. `None` if the schedule has no such kind of fault, or the kinds that it has are in use.
    fn strike(&self, Moment { at_ms, event }: Moment, random: &mut ChaCha8Rng) -> Option<PlannedFault> {
        let when =
            event.map(|event| Trigger { event: TriggerEvent::Event(event), node: None, within_ms: EVENT_MS });
        let lasts_ms = random.random_range(STRIKE_MS);
        let latest_end = at_ms + when.as_ref().map_or(0, |when| when.within_ms) + lasts_ms + SHORTEST_MS;
        let kinds: BTreeSet<FaultKind> = self.faults.iter().map(|planned| planned.fault.kind).collect();
        let kinds: Vec<FaultKind> = kinds
            .into_iter()
            .filter(|kind| kind.takes_nodes() && self.is_free(*kind, at_ms..latest_end))
            .collect();
        let kind = *kinds.choose(random)?;
        // With a trigger, the node that reports the event is the target.
        let target = if when.is_some() { Target::One } else { Target::Leader };
        let fault = Fault { kind, shape: None, strength: None, target };
        Some(PlannedFault {
            there: when.is_some(),
            when,
            ..PlannedFault::at(0, at_ms, lasts_ms, fault, random.random())
        })
    }

    /// Whether no fault of this kind can be active in this time, or just before it.
    fn is_free(&self, kind: FaultKind, time_ms: Range<u64>) -> bool {
        let mut same = self.faults.iter().filter(|other| other.fault.kind == kind);
        same.all(|other| other.latest_end() + SHORTEST_MS <= time_ms.start || other.at_ms >= time_ms.end)
    }

    /// The first fault that does this.
    fn first(&self, what: Simulated) -> Option<PlannedFault> {
        self.faults.iter().find(|planned| planned.fault.kind.simulated == Some(what)).cloned()
    }

    /// Times that are at least `apart_ms` apart, at which a majority is healthy, and there is room for faults of these kinds.
    fn gaps(&self, kinds: &[FaultKind], apart_ms: u64, room: Room) -> Vec<u64> {
        let mut gaps: Vec<u64> = Vec::new();
        let needed_ms = PAIR_MS + room.lasts_ms + SHORTEST_MS;
        for at_ms in (LEAD_MS..room.limit_ms.saturating_sub(needed_ms)).step_by(ROOM_MS as usize) {
            if gaps.last().is_none_or(|last| at_ms >= last + apart_ms.max(needed_ms))
                && kinds.iter().all(|&kind| self.is_free(kind, at_ms..at_ms + needed_ms))
                && majority_from(&self.faults, room.nodes, at_ms) == at_ms
            {
                gaps.push(at_ms);
            }
        }
        gaps
    }

    /// Adds short partitions of the leader, if the schedule has partitions. They leave logs that conflict, and leaders of old terms.
    fn add_leader_partitions(&mut self, apart_ms: u64, room: Room) {
        let Some(partition) = self.first(Simulated::Partition) else { return };
        let mut random = ChaCha8Rng::seed_from_u64(partition.seed);
        for at_ms in self.gaps(&[partition.fault.kind], apart_ms, room) {
            let shape = [HALVES, ISOLATE].choose(&mut random).copied();
            let fault = Fault { shape, target: Target::Leader, ..partition.fault };
            let lasts_ms = random.random_range(room.lasts_ms / 5..=room.lasts_ms / 2).max(1);
            self.faults.push(PlannedFault::at(0, at_ms, lasts_ms, fault, random.random()));
        }
    }

    /// Adds transfers of the leadership to a paused node, if the schedule has both kinds of faults. The leader must abort them.
    fn add_failing_transfers(&mut self, apart_ms: u64, room: Room) {
        let Some((pause, transfer)) = self.first(Simulated::Pause).zip(self.first(Simulated::Transfer))
        else {
            return;
        };
        let mut random = ChaCha8Rng::seed_from_u64(transfer.seed);
        for at_ms in self.gaps(&[pause.fault.kind, transfer.fault.kind], apart_ms, room) {
            let target = Target::Node(NodeNumber(random.random_range(1..=room.nodes)));
            for (fault, at_ms) in [(pause.fault, at_ms), (transfer.fault, at_ms + PAIR_MS)] {
                self.faults.push(PlannedFault::at(
                    0,
                    at_ms,
                    room.lasts_ms,
                    Fault { target, ..fault },
                    random.random(),
                ));
            }
        }
    }

    /// The same faults in the order of their times.
    pub fn in_order(mut self) -> Schedule {
        self.faults.sort_by_key(|planned| planned.at_ms);
        self.faults.iter_mut().zip(0..).for_each(|(planned, id)| planned.id = id);
        self
    }
}

/// What limits the faults that are added to a schedule.
#[derive(Clone, Copy)]
struct Room {
    /// The longest one.
    lasts_ms: u64,
    /// The end of the schedule.
    limit_ms: u64,
    nodes: usize,
}

/// When a node is struck.
struct Moment {
    at_ms: u64,
    /// The node that reports this event first is struck. Without an event, it is the leader.
    event: Option<RaftEvent>,
}

impl Fault {
    /// The same fault for a random node, if it is aimed at a role.
    #[must_use]
    pub fn without_role(self) -> Fault {
        let shape = if self.shape == Some(MOVING) { Some(HALVES) } else { self.shape };
        let shape = shape.filter(|&shape| shape != ELECTION);
        Fault { shape, target: if self.target.is_role() { Target::One } else { self.target }, ..self }
    }
}

impl FaultKind {
    /// Whether its targets do nothing while it is active.
    fn takes_nodes(self) -> bool {
        matches!(self.simulated, Some(Simulated::Kill | Simulated::Pause | Simulated::PowerLoss))
    }

    /// Whether messages or votes may be lost or late.
    fn disturbs_elections(self) -> bool {
        use Simulated::{Delay, Duplicate, Loss, Reorder, SlowDisk};
        matches!(self.simulated, Some(SlowDisk | Loss | Delay | Duplicate | Reorder))
    }
}

impl PlannedFault {
    /// The moment, if there is one, at which another fault can show most together with this one.
    fn moment(&self, random: &mut ChaCha8Rng) -> Option<Moment> {
        use RaftEvent::{ConfigurationChanged, ElectionBegun, LeaderElected, NodeStarted, SnapshotInstalled};
        let (kind, begin_ms, end_ms) = (self.fault.kind, self.at_ms, self.at_ms + self.lasts_ms);
        let on = |at_ms, event| Some(Moment { at_ms, event: Some(event) });
        match kind.simulated? {
            _ if kind.disturbs_elections() => {
                Some(Moment { at_ms: begin_ms + self.lasts_ms / 4, event: None })
            }
            Simulated::Partition if self.takes_leader() => on(begin_ms + 1, LeaderElected),
            // The wait begins before the change, which takes some milliseconds only.
            Simulated::Membership => {
                let change_ms = if random.random_bool(0.5) { begin_ms } else { end_ms };
                on(change_ms - 1, ConfigurationChanged)
            }
            Simulated::Transfer => {
                on(begin_ms - 1, if random.random_bool(0.5) { ElectionBegun } else { LeaderElected })
            }
            _ if !kind.takes_nodes() || random.random_bool(0.5) => None,
            _ if self.takes_leader() => on(begin_ms + 1, LeaderElected),
            _ => on(end_ms - 1, if random.random_bool(0.5) { NodeStarted } else { SnapshotInstalled }),
        }
    }

    /// Whether it takes the leader away from the others, who elect another one.
    fn takes_leader(&self) -> bool {
        let kind = self.fault.kind;
        self.fault.target == Target::Leader
            && (kind.takes_nodes() || kind.simulated == Some(Simulated::Partition))
    }

    /// When the fault has ended at the latest, in milliseconds since the start of the run.
    pub fn latest_end(&self) -> u64 {
        self.at_ms + self.when.as_ref().map_or(0, |trigger| trigger.within_ms) + self.lasts_ms
    }
}

/// Whether the seed decides all targets, variants and strengths.
pub(super) fn are_open(specs: &[FaultSpec]) -> bool {
    specs.iter().all(|spec| spec.kind.is_own() || *spec == FaultSpec::of(spec.kind))
}

/// How long a fault lasts, in milliseconds. Some are shorter than an election timeout.
fn random_length(interval_ms: u64, random: &mut ChaCha8Rng) -> u64 {
    match random.random_bool(0.25) {
        true => random.random_range(SHORTEST_MS..=2 * SHORTEST_MS),
        false => random.random_range(interval_ms * 3 / 10..=interval_ms * 12 / 10).max(SHORTEST_MS),
    }
}

/// The first time from `at_ms` on at which the active faults leave a majority healthy. Then there are running nodes, and a leader.
fn majority_from(faults: &[PlannedFault], nodes: usize, at_ms: u64) -> u64 {
    let end = |planned: &PlannedFault| planned.at_ms + planned.lasts_ms;
    let ends = faults.iter().map(|planned| end(planned) + 1);
    let times: BTreeSet<u64> = ends.filter(|&end| end > at_ms).chain([at_ms]).collect();
    let is_healthy = |time: &u64| {
        let active = faults.iter().filter(|&planned| (planned.at_ms..=end(planned)).contains(time));
        let affected: usize = active.map(|planned| planned.fault.affected_max(nodes)).sum();
        affected <= Topology::new(nodes).tolerated_failures()
    };
    times.into_iter().find(is_healthy).expect("after the last end, no fault is active")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::parse;

    fn schedule(seed: u64, faults: &str, interval_s: u64, limit_s: u64) -> Vec<PlannedFault> {
        let (interval, limit) = (Duration::from_secs(interval_s), Duration::from_secs(limit_s));
        let specs = parse(faults).expect("faults");
        Schedule::random(seed, &specs, interval, limit, 5).expect("a schedule").faults
    }

    #[test]
    fn the_seed_decides_the_schedule() {
        let one = schedule(7, "kill,pause,partition", 3, 60);
        assert_eq!(one, schedule(7, "kill,pause,partition", 3, 60));
        assert_ne!(one, schedule(8, "kill,pause,partition", 3, 60));
        let text = serde_json::to_string(&one).expect("plain data");
        assert_eq!(serde_json::from_str::<Vec<PlannedFault>>(&text).expect("a schedule"), one);
    }

    #[test]
    fn every_fault_comes_at_least_once_and_ends_in_time() {
        for seed in 0..200 {
            for (interval, limit) in [(3, 30), (3, 60), (10, 10), (60, 5), (1, 120)] {
                let faults = "kill,pause@leader,partition:ring,partition";
                let faults = schedule(seed, faults, interval, limit);
                let kinds: BTreeSet<FaultKind> = faults.iter().map(|planned| planned.fault.kind).collect();
                assert_eq!(kinds.len(), 3, "seed {seed}, {interval} s in {limit} s: {faults:?}");
                assert!(faults.iter().all(|planned| planned.at_ms + planned.lasts_ms <= limit * 1000));
            }
        }
    }

    /// Otherwise such a run would prove nothing, through no fault of the system.
    #[test]
    fn the_first_fault_of_each_kind_finds_a_healthy_majority() {
        let specs = parse("kill,pause,partition@leader,kill@all").expect("faults");
        for seed in 0..500 {
            for nodes in 2..=7 {
                let (interval, limit) = (Duration::from_secs(1), Duration::from_secs(5));
                let faults =
                    Schedule::random(seed, &specs, interval, limit, nodes).expect("a schedule").faults;
                let mut kinds = BTreeSet::new();
                for planned in faults.iter().filter(|planned| kinds.insert(planned.fault.kind)) {
                    let active = faults.iter().filter(|other| {
                        other.id != planned.id
                            && other.at_ms <= planned.at_ms
                            && other.at_ms + other.lasts_ms >= planned.at_ms
                    });
                    let affected: usize = active.map(|other| other.fault.affected_max(nodes)).sum();
                    assert!(affected <= (nodes - 1) / 2, "seed {seed}, {nodes} nodes: {faults:?}");
                }
                assert_eq!(kinds.len(), 3, "seed {seed}, {nodes} nodes: {faults:?}");
            }
        }
    }

    #[test]
    fn successors_are_struck_and_faults_of_one_kind_still_do_not_overlap() {
        let specs = parse("kill,pause,partition,partition,power-loss").expect("faults");
        let (interval, limit) = (Duration::from_secs(3), Duration::from_secs(60));
        let mut waiting = 0;
        for seed in 0..200 {
            let chosen = Schedule::random(seed, &specs, interval, limit, 5).expect("a schedule");
            let faults = chosen.with_strikes(&specs, Duration::from_millis(300), limit, 5).faults;
            let mut ends: BTreeMap<FaultKind, u64> = BTreeMap::new();
            let mut certain = BTreeSet::new();
            for (planned, id) in faults.iter().zip(0..) {
                let before = ends.insert(planned.fault.kind, planned.latest_end());
                assert!(before.is_none_or(|end| end < planned.at_ms), "seed {seed}: {planned:?}");
                assert!(planned.id == id && planned.latest_end() <= 60_000, "seed {seed}: {planned:?}");
                if planned.when.is_none() {
                    certain.insert(planned.fault.kind);
                }
                waiting += usize::from(planned.when.is_some());
            }
            assert_eq!(certain.len(), 4, "seed {seed}: one of each kind must surely find its target");
        }
        assert!(waiting > 500, "only {waiting}");
        // What a person has chosen stays as it is.
        let specs = parse("kill@follower,partition:isolate=8s@leader").expect("faults");
        let chosen = Schedule::random(1, &specs, interval, limit, 5).expect("a schedule");
        assert_eq!(chosen.clone().with_strikes(&specs, Duration::from_millis(300), limit, 5), chosen);
    }

    #[test]
    fn without_roles_only_named_ones_stay() {
        let specs = parse("kill,partition,twin,pause@follower").expect("faults");
        for seed in 0..50 {
            let (interval, limit) = (Duration::from_secs(1), Duration::from_secs(60));
            let schedule = Schedule::random(seed, &specs, interval, limit, 5).expect("a schedule");
            for PlannedFault { fault, .. } in schedule.without_roles(&specs).faults {
                assert_eq!(fault.needs_leader(), fault.kind.name == "pause", "seed {seed}: {fault}");
            }
        }
    }

    #[test]
    fn some_transfers_go_to_a_paused_node() {
        let specs = parse("kill,pause,transfer").expect("faults");
        let (interval, limit) = (Duration::from_secs(2), Duration::from_secs(60));
        for seed in 0..100 {
            let chosen = Schedule::random(seed, &specs, interval, limit, 5).expect("a schedule");
            let faults = chosen.with_strikes(&specs, Duration::from_millis(300), limit, 5).faults;
            let mut named = faults.iter().filter(|planned| matches!(planned.fault.target, Target::Node(_)));
            let (pause, transfer) = named.next().zip(named.next()).unwrap_or_else(|| panic!("seed {seed}"));
            assert_eq!(pause.text().replace("pause", "transfer"), transfer.text(), "seed {seed}");
            assert!((pause.at_ms..pause.latest_end()).contains(&transfer.at_ms), "seed {seed}");
        }
    }

    #[test]
    fn faults_in_pairs_begin_together_and_those_of_one_kind_still_do_not_overlap() {
        let mut pairs = 0;
        for seed in 0..200 {
            let specs = parse("kill,pause,partition").expect("faults");
            let (interval, limit) = (Duration::from_secs(3), Duration::from_secs(60));
            let schedule = Schedule::random(seed, &specs, interval, limit, 5).expect("a schedule");
            let faults = schedule.clone().in_pairs(seed).faults;
            assert_eq!(faults.len(), schedule.faults.len());
            let mut ends: BTreeMap<FaultKind, u64> = BTreeMap::new();
            for planned in &faults {
                let before = ends.insert(planned.fault.kind, planned.latest_end());
                assert!(before.is_none_or(|end| end < planned.at_ms), "seed {seed}: {planned:?}");
            }
            pairs += faults.windows(2).filter(|two| two[1].at_ms - two[0].at_ms < PAIR_MS).count();
        }
        assert!(pairs > 1000, "only {pairs}");
    }

    #[test]
    fn a_fault_lasts_as_long_as_it_says() {
        for seed in 0..200 {
            let faults = schedule(seed, "pause=6s,kill", 3, 12);
            let pause = faults.iter().find(|planned| planned.fault.kind.to_string() == "pause");
            let pause = pause.expect("every kind comes once");
            assert_eq!((pause.lasts_ms, pause.fault.strength), (6000, None), "seed {seed}: {faults:?}");
        }
        let specs = parse("pause=6s").expect("a fault");
        let (interval, limit) = (Duration::from_secs(1), Duration::from_secs(6));
        assert!(Schedule::random(1, &specs, interval, limit, 3).is_err());
    }

    #[test]
    fn faults_of_one_kind_do_not_overlap() {
        for seed in 0..200 {
            let mut ends: BTreeMap<FaultKind, u64> = BTreeMap::new();
            for planned in schedule(seed, "kill,pause,partition", 1, 60) {
                let before = ends.insert(planned.fault.kind, planned.at_ms + planned.lasts_ms);
                assert!(before.is_none_or(|end| end < planned.at_ms), "seed {seed}");
            }
        }
    }

    /// The interval is a mean. Leaders are targets often, and whole clusters sometimes.
    #[test]
    fn targets_have_the_frequencies_that_find_bugs() {
        let all: Vec<PlannedFault> =
            (0..200).flat_map(|seed| schedule(seed, "kill,pause,partition", 3, 60)).collect();
        let mean_s = 200.0 * 59.0 / all.len() as f64;
        assert!((2.5..4.5).contains(&mean_s), "every {mean_s} s");
        let share = |target| {
            all.iter().filter(|planned| planned.fault.target == target).count() as f64 / all.len() as f64
        };
        assert!(share(Target::Leader) > 0.25, "{}", share(Target::Leader));
        assert!(share(Target::All) > 0.08 && share(Target::Majority) > 0.05);
    }

    #[test]
    fn an_error_says_what_would_be_possible() {
        let specs = parse("kill,pause,partition").expect("faults");
        let random = |limit_ms, nodes| {
            let limit = Duration::from_millis(limit_ms);
            Schedule::random(1, &specs, Duration::from_secs(3), limit, nodes)
                .map(|_| ())
                .map_err(|error| error.to_string())
        };
        assert_eq!(
            random(900, 5),
            Err("3 kinds of faults do not fit into 900ms (hint: at least 1.5s)".into())
        );
        assert_eq!(
            random(9000, 1),
            Err("`partition` is not possible with 1 nodes (hint: at least 2)".into())
        );
        assert_eq!(random(1500, 5), Ok(()));
    }
}
