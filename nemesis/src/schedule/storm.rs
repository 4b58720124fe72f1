//! A storm: phases of dense and overlapping faults, with the situations of the list between them.
//!
//! Each phase has only a few kinds of faults, so each of them comes often (swarm testing: Groce and others, ISSTA 2012). Between its faults,
//! a phase waits for writes. So a slow cluster gets fewer faults in the same time, and still does its work.
//!
//! Nobody knows beforehand how long these waits take. The schedule therefore has enough phases for a cluster that never waits, and the run
//! leaves it at its time limit. A shorter limit gives the beginning of the same schedule.

use std::ops::Range;
use std::time::Duration;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::phases::span;
use super::steered::{Tour, append, end_ms};
use super::timed::FAULTS_MAX;
use super::{Anchor, PlannedFault, Schedule};
use crate::fault::steering::Proof;
use crate::fault::{Fault, FaultSpec, HALVES, ISOLATE, NodeNumber, Strength, Target};

/// The checkers compare with the time before the first fault.
const LEAD_MS: u64 = 500;
/// A phase lasts about this long without its waits, or [`PHASE_FAILOVERS`] if that is longer.
const PHASE_MS: f64 = 1500.0;
const PHASE_FAILOVERS: f64 = 3.0;
/// The number of kinds in a phase.
const KINDS: [usize; 6] = [1, 2, 2, 3, 3, 4];
/// The time from one fault to the next, and the length of a fault, in failovers. Some end before an election, and some after several.
const GAPS: Range<f64> = 0.1..4.0;
const LENGTHS: Range<f64> = 0.15..6.0;
/// A fault that only slows a node down is this many times as long, because it matters through the faults that meet it.
const MILD_STRETCH: f64 = 3.0;
/// The chance of a wait between two faults. After [`UNPACED_MAX`] faults without one, the phase heals all of them and waits.
const PACED: f64 = 0.6;
const UNPACED_MAX: usize = 4;
/// The writes of one wait. A few leave the logs almost equal, and many bring snapshots.
const WRITES: Range<f64> = 1.0..40.0;
/// The time limit of a wait under faults that may stop the service, in failovers.
const HOPEFUL_FAILOVERS: u64 = 3;
/// The length of `wait:service` in the schedule. It takes as long as it needs.
const SERVICE_MS: u64 = 100;
/// The run ends a wait for the recovery by its own limit, before this one.
const RECOVERY_MS: u64 = 3_600_000;
/// The situations before each phase. They reach most of the rare states, and a phase finds what nobody has thought of.
const SITUATIONS_PER_PHASE: usize = 3;

/// The storm for one list of faults.
pub struct Storm {
    tour: Tour,
    /// The entries of the list that are no situations, each once.
    kinds: Vec<FaultSpec>,
    nodes: usize,
}

/// The entries of one phase while it is drawn, with times from 0.
struct Phase<'s> {
    storm: &'s Storm,
    entries: Vec<PlannedFault>,
    now_ms: u64,
    random: ChaCha8Rng,
}

/// How often a kind comes, and the shapes that it gets if the list leaves them open. `""` leaves the shape to the deck of the kind.
fn habits(spec: &FaultSpec) -> (u32, &'static [&'static str]) {
    match spec.kind.name {
        // Restarts and elections run most of the code for recovery.
        "kill" => (8, &["", "", "", "", "gentle", "storm"]),
        "partition" if spec.shape.is_none() => (8, &["", "isolate"]),
        "pause" | "power-loss" => (6, &[]),
        // Each of its many restarts costs CPU time, and crash images test more points in that time.
        "crash-point" => (2, &["", "kill", "start"]),
        "slow-disk" => (4, &["", "", "stall", "rare"]),
        // TCP hides most of these from the server.
        "loss" | "reorder" | "duplicate" | "reset" | "hold" => (1, &[]),
        _ if spec.kind.is_own() => (4, &[]),
        _ => (2, &[]),
    }
}

/// Whether the other nodes must serve without its targets. A leader that is only slow, or that can still send, may lead for ever.
fn takes_nodes_away(fault: &Fault) -> bool {
    match fault.kind.name {
        "kill" => fault.shape.is_none(),
        "pause" | "power-loss" | "torn-write" => true,
        "partition" => matches!(fault.shape, Some(ISOLATE | HALVES)),
        _ => false,
    }
}

/// Whether it only slows its targets down.
fn is_mild(fault: &Fault) -> bool {
    ["delay", "duplicate", "reorder"].contains(&fault.kind.name)
        || fault.kind.name == "slow-disk" && fault.shape.is_none()
}

fn log_uniform(range: Range<f64>, random: &mut ChaCha8Rng) -> f64 {
    random.random_range(range.start.ln()..range.end.ln()).exp()
}

impl Storm {
    /// `tour` has the situations of `list`. `nodes` are those of all kinds.
    ///
    /// # Errors
    /// A line for the user, if a fault needs a larger cluster, or a situation is not possible.
    pub fn new(tour: Tour, list: &[FaultSpec], nodes: usize) -> Result<Storm, String> {
        let mut kinds = Vec::from_iter(list.iter().copied().filter(|spec| !spec.steers()));
        kinds.iter().try_for_each(|spec| spec.check(nodes)).map_err(|error| error.to_string())?;
        // Without this, a list of situations alone would give a storm without faults.
        tour.situations.iter().try_for_each(|&(one, entry)| tour.attempts(one, entry).map(drop))?;
        kinds.sort();
        kinds.dedup();
        Ok(Storm { tour, kinds, nodes })
    }

    /// # Errors
    /// A line for the user, if a situation is not possible or the storm is too long.
    pub fn schedule(&self, limit: Duration) -> Result<Schedule, String> {
        let limit_ms = limit.as_millis() as u64;
        let (mut faults, mut at_ms, mut least_ms) = (Vec::new(), LEAD_MS, 0);
        // A full log makes all later snapshots slow, so it comes only once.
        let situations = self.tour.situations.iter();
        let repeated = situations.clone().filter(|(one, _)| one.proof() != Some(Proof::NewLogFile));
        let mut situations = situations
            .map(|one| (one, 0))
            .chain((1..=FAULTS_MAX).flat_map(|round| repeated.clone().map(move |one| (one, round))))
            .fuse();
        for number in (0..).take_while(|_| !self.kinds.is_empty()) {
            if least_ms >= limit_ms {
                break;
            } else if faults.len() > FAULTS_MAX {
                return Err(format!(
                    "the storm would have more than {FAULTS_MAX} faults (hint: --time-limit {})",
                    span(least_ms)
                ));
            }
            let visits = situations.by_ref().take(SITUATIONS_PER_PHASE);
            let visits = visits.map(|(&(one, entry), round)| self.tour.in_round(round).attempts(one, entry));
            for attempts in visits.chain([Ok(vec![self.phase(number)])]) {
                // A second attempt is usually left out.
                let attempts = attempts?;
                let waits = attempts[0].iter().filter(|one| one.fault.steers() && !one.fault.is_situation());
                least_ms += end_ms(&attempts[0]) - waits.map(|wait| wait.lasts_ms).sum::<u64>()
                    + self.tour.failover_ms;
                for part in &attempts {
                    at_ms = append(&mut faults, part, at_ms, RECOVERY_MS);
                }
            }
        }
        Ok(Schedule { end: Some(Anchor { at_ms: at_ms.max(limit_ms), after: None }), faults }.in_order())
    }

    fn phase(&self, number: u64) -> Vec<PlannedFault> {
        let mut random = ChaCha8Rng::seed_from_u64(self.tour.seed);
        random.set_stream(u64::MAX - number);
        let (ranks, count) = (random.random::<u64>(), *KINDS.choose(&mut random).expect("a number"));
        // Each kind has a lot of its own. So a phase keeps its faults if shrinking removes a kind that it does not use.
        let lot = |spec: &FaultSpec| {
            let name =
                spec.to_string().bytes().fold(ranks, |hash, byte| hash.wrapping_mul(31) ^ u64::from(byte));
            ChaCha8Rng::seed_from_u64(name).random::<f64>().powf(1.0 / f64::from(habits(spec).0))
        };
        let mut kinds = self.kinds.clone();
        kinds.sort_by_cached_key(|spec| std::cmp::Reverse(lot(spec).to_bits()));
        kinds.truncate(count);

        let failover_ms = self.tour.failover_ms as f64;
        let mut left_ms = PHASE_MS.max(PHASE_FAILOVERS * failover_ms) * random.random_range(0.5..1.5);
        let mut phase = Phase { storm: self, entries: Vec::new(), now_ms: 0, random };
        phase.wait("wait:writes", None);
        let mut unpaced = 0;
        for spec in kinds.iter().cycle() {
            if left_ms <= 0.0 {
                break;
            }
            phase.inject(spec);
            let gap_ms = (log_uniform(GAPS, &mut phase.random) * failover_ms).ceil();
            (phase.now_ms, left_ms, unpaced) = (phase.now_ms + gap_ms as u64, left_ms - gap_ms, unpaced + 1);
            if unpaced >= UNPACED_MAX && !phase.has_majority() {
                phase.now_ms = end_ms(&phase.entries);
            }
            // A single node serves only between its faults.
            if phase.has_majority()
                && (self.nodes == 1 || unpaced >= UNPACED_MAX || phase.random.random_bool(PACED))
            {
                phase.await_progress();
                unpaced = 0;
            }
        }
        phase.entries
    }
}

impl Phase<'_> {
    fn active(&self) -> impl Iterator<Item = &Fault> {
        self.entries.iter().filter(|one| one.latest_end() > self.now_ms).map(|one| &one.fault)
    }

    /// Whether the active faults surely leave enough nodes, and let the clients reach them.
    fn has_majority(&self) -> bool {
        let (harmful, nodes) = (self.active().filter(|fault| !is_mild(fault)), self.storm.nodes);
        2 * harmful.map(|fault| fault.affected_max(nodes)).sum::<usize>() < nodes
    }

    fn await_progress(&mut self) {
        let writes = log_uniform(WRITES, &mut self.random) as u64;
        let wait = format!("wait:writes={writes}ops");
        if self.active().all(takes_nodes_away) {
            self.wait("wait:service", Some(SERVICE_MS));
            self.wait(&wait, None);
        } else {
            // The cluster need not serve under these faults, so the wait may be in vain.
            self.wait(&wait, Some(HOPEFUL_FAILOVERS * self.storm.tour.failover_ms));
        }
    }

    /// The time stands still during a wait, so the active faults last longer by its limit.
    fn wait(&mut self, text: &str, limit_ms: Option<u64>) {
        let wait = text.parse::<FaultSpec>().expect("a wait").as_steering();
        let limit_ms = limit_ms.unwrap_or_else(|| self.storm.tour.wait_ms(&wait));
        for active in self.entries.iter_mut().filter(|one| one.latest_end() > self.now_ms) {
            // The restart after a disk error has not begun yet.
            *(if active.at_ms > self.now_ms { &mut active.at_ms } else { &mut active.lasts_ms }) += limit_ms;
        }
        self.entries.push(PlannedFault::at(0, self.now_ms, limit_ms, wait, 0));
        self.now_ms += limit_ms;
    }

    /// It adds nothing if an active fault excludes this one.
    fn inject(&mut self, spec: &FaultSpec) {
        let Storm { tour, nodes, kinds } = self.storm;
        let Some(mut fault) = self.draw(spec) else { return };
        let mut length = log_uniform(LENGTHS, &mut self.random);
        if is_mild(&fault) {
            length *= MILD_STRETCH;
        } else if fault.kind.stops_nodes
            && !spec.is("crash-point")
            && 2 * fault.affected_max(*nodes) >= *nodes
        {
            // Nothing happens in a cluster without a majority.
            length = length.min(1.0);
        }
        let lasts_ms = spec.length_ms().unwrap_or((length * tour.failover_ms as f64).ceil() as u64);
        let mut faults = Vec::new();
        // A node may stay out of service after a disk error, until its operator restarts it.
        let restart = kinds.iter().find(|other| **other == FaultSpec::recorded("kill"));
        if let Some(kill) = restart.filter(|_| spec.is("io-error") && spec.target.is_none()) {
            fault.target = Target::Node(NodeNumber(self.random.random_range(1..=*nodes)));
            let kill = Fault { kind: kill.kind, shape: None, strength: None, ..fault };
            faults.push(PlannedFault::at(0, self.now_ms + lasts_ms, 1, kill, self.random.random()));
        }
        faults.insert(0, PlannedFault::at(0, self.now_ms, lasts_ms, fault, self.random.random()));
        let excludes = |old: &Fault, new: &Fault| {
            old.kind.anywhere() == new.kind.anywhere()
                && (new.kind.conflict)(old, new).or((new.kind.conflict)(new, old)).is_some()
        };
        if !faults.iter().any(|new| self.active().any(|old| excludes(old, &new.fault))) {
            self.entries.extend(faults);
        }
    }

    /// `None` if the system avoids what was drawn.
    fn draw(&mut self, given: &FaultSpec) -> Option<Fault> {
        let Storm { tour, nodes, .. } = self.storm;
        let mut spec = tour.names.completed(*given);
        let is_link = matches!(spec.target, Some(Target::Link(_)));
        if spec.shape.is_none() && !is_link && !matches!(spec.strength, Some(Strength::Operations(_))) {
            spec.shape = habits(given).1.choose(&mut self.random).and_then(|name| name.parse().ok());
            spec.shape = spec.shape.filter(|_| spec.strength.is_none());
        }
        let deck = spec.deck(*nodes, &mut self.random);
        // A fault that takes the majority away stops all progress, so it must be drawn twice.
        let mut cards = [(); 2].map(|()| *deck.choose(&mut self.random).expect("a deck has cards"));
        cards.sort_by_key(|card| 2 * card.affected_max(*nodes) >= *nodes);
        // Only just after a wait, the cluster surely has a leader.
        let has_leader = self.entries.last().is_some_and(|last| last.fault.steers());
        let keeps_role =
            spec.target.is_some() || given.shape.is_some() || has_leader && self.random.random_bool(0.7);
        Some(if keeps_role { cards[0] } else { cards[0].without_role() }).filter(|fault| !tour.avoids(fault))
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::fault::parse;
    use crate::schedule::file::{Settings, read};
    use crate::schedule::record;

    const FAULTS: &str = "kill,pause,partition,power-loss,torn-write,crash-point,slow-disk,transfer,membership,loss,delay,hold,io-error";

    fn storm(list: &str, avoided: &str, nodes: usize, seed: u64, limit_s: u64) -> Schedule {
        let (list, avoided) = (parse(list).expect("a list"), parse(avoided).expect("a list"));
        let tour =
            Tour::within_storm(&list, avoided, nodes, Duration::from_millis(300), seed).expect("a tour");
        Storm::new(tour, &list, nodes)
            .and_then(|storm| storm.schedule(Duration::from_secs(limit_s)))
            .expect("a storm")
    }

    fn texts(schedule: &Schedule) -> Vec<String> {
        schedule.faults.iter().map(PlannedFault::text).collect()
    }

    /// The reader refuses faults that exclude each other.
    #[test]
    fn a_storm_has_all_its_kinds_and_can_be_read_again() {
        let mut kinds = BTreeSet::new();
        for seed in 0..40 {
            let (nodes, list) = match seed % 4 {
                0 => (1, "kill,power-loss,crash-point,slow-disk,situation:restart".into()),
                size => (2 + size as usize, format!("{FAULTS},situation:conflict,situation:far-behind")),
            };
            let schedule = storm(&list, "none", nodes, seed, 15);
            kinds.extend(schedule.injected().map(|fault| fault.kind.name));
            let again = read(&record::write(&schedule, ""), Settings::new(nodes, 1, Duration::from_secs(1)));
            assert_eq!(again.map(|file| file.schedule).map_err(|error| error.to_string()), Ok(schedule));
        }
        assert_eq!(kinds, FAULTS.split(',').collect());
    }

    #[test]
    fn a_shorter_storm_without_the_unused_kinds_begins_in_the_same_way() {
        for seed in 0..20 {
            let (long, short) = (storm(FAULTS, "none", 3, seed, 30), storm(FAULTS, "none", 3, seed, 1));
            assert!(long.faults.len() > 100 && long.faults.starts_with(&short.faults), "seed {seed}");
            let unused =
                FAULTS.split(',').rev().find(|kind| short.injected().all(|fault| fault.kind.name != *kind));
            let fewer = Vec::from_iter(FAULTS.split(',').filter(|kind| Some(*kind) != unused)).join(",");
            assert_eq!(texts(&storm(&fewer, "none", 3, seed, 1))[..2], texts(&short)[..2], "seed {seed}");
        }
    }

    #[test]
    fn service_is_demanded_only_without_nodes_that_are_clearly_away() {
        let mut during_faults = 0;
        for seed in 0..40 {
            let faults = storm(FAULTS, "none", 3, seed, 10).faults;
            for wait in faults.iter().filter(|one| one.text() == "wait:service") {
                let is_active = |one: &&PlannedFault| (one.at_ms..one.latest_end()).contains(&wait.at_ms);
                let active =
                    Vec::from_iter(faults.iter().filter(is_active).filter(|one| !one.fault.steers()));
                assert!(
                    active.len() <= 1 && active.iter().all(|one| takes_nodes_away(&one.fault)),
                    "{active:?}"
                );
                during_faults += active.len();
            }
        }
        assert!(during_faults > 20, "only {during_faults}");
    }

    #[test]
    fn what_the_list_fixes_and_what_the_system_avoids_holds_for_each_fault() {
        for seed in 0..20 {
            let list = "pause=2s@follower,kill,partition,situation:old-log";
            let all = texts(&storm(list, "kill@all,partition:halves,kill:gentle", 3, seed, 20));
            for (text, is_there) in [
                ("pause@follower", true),
                ("kill@all", false),
                ("halves", false),
                ("gentle", false),
                ("pause@n", false),
            ] {
                assert_eq!(all.iter().any(|one| one.contains(text)), is_there, "seed {seed}: {text}");
            }
        }
    }

    #[test]
    fn a_situation_without_its_faults_is_refused() {
        let list = parse("situation:restart").expect("a list");
        let tour = Tour::within_storm(&list, Vec::new(), 3, Duration::from_secs(1), 1).expect("a tour");
        assert!(Storm::new(tour, &list, 3).is_err_and(|error| error.contains("is not possible")));
    }

    #[test]
    fn a_node_with_a_disk_error_is_restarted() {
        let faults = storm("kill,io-error", "none", 3, 1, 60).faults;
        let errors = Vec::from_iter(faults.iter().filter(|one| one.fault.kind.name == "io-error"));
        assert!(errors.len() > 3);
        for error in errors {
            let restart = format!("kill@{}", error.fault.target);
            assert!(
                faults.iter().any(|one| one.text() == restart && one.at_ms == error.latest_end()),
                "{error:?}"
            );
        }
    }
}
