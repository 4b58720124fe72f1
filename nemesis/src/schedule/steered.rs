//! The schedule for a list such as `situation:old-log,situation:restart,partition,kill`. It visits the situations in turn, and uses only
//! the other faults of the list for that.
//!
//! The seed ranks the sequences of a situation and the alternatives of each step, and the first possible one is taken. So a situation
//! keeps its faults if shrinking removes other situations from the list, or faults that it does not use.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::catalogue::{Compaction, ELECTION_MS, Pace, SEQUENCES, Sequence, Step, Wait, play};
use super::phases::span;
use super::timed::FAULTS_MAX;
use super::{Anchor, PlannedFault, Schedule};
use crate::fault::grudge::CLIENTS;
use crate::fault::steering::{Fact, Situation, Steering};
use crate::fault::{Fault, FaultSpec, NamedLink, NodeNumber, Requirement, Strength, Target, Vocabulary};

/// The checkers compare with the time before the first fault.
const LEAD_MS: u64 = 500;
/// A wait has time for this many failovers, because votes can split.
const WAIT_FAILOVERS: u64 = 3;
/// It also has time for a restart, or for TCP to retransmit after a partition.
const WAIT_MS: u64 = 2000;
/// A wait for writes expects at least 25 of them in a second,
const WRITE_MS: u64 = 40;
/// and 200 after the first [`USUAL_WRITES`], because the clients send more and more.
const LATER_WRITE_MS: u64 = 5;
/// The time limit for the writes that fill a file of the log.
const LOG_FILE_MS: u64 = 20_000;
/// The time limit of a burst, for each of its operations.
const BURST_MS: u64 = 5;
/// Delays grow with the time of a failover, but only by this factor. Otherwise each request would time out.
const DELAY_SCALE_MAX: f64 = 4.0;
/// How often a first attempt uses each way. A restart works best, but it repairs much.
const COMPACTIONS: [Compaction; 5] = [
    Compaction::ByItself,
    Compaction::Transfer,
    Compaction::Transfer,
    Compaction::Restart,
    Compaction::Restart,
];
/// In a second attempt, the follower misses this many times as many writes.
const RETRY_FACTOR: u64 = 4;
/// The writes that it misses in a usual first attempt.
const USUAL_WRITES: u64 = 160;

/// The situations of a list, and the faults that they may use.
#[derive(Clone)]
pub struct Tour {
    /// Each with its entry in the list. That may have a scope, and the writes that a follower must miss.
    pub(super) situations: Vec<(Situation, FaultSpec)>,
    allowed: Vec<FaultSpec>,
    /// The shapes and targets that no step may have.
    avoided: Vec<FaultSpec>,
    pub(super) names: Vocabulary,
    nodes: usize,
    pub(super) failover_ms: u64,
    pub(super) seed: u64,
    has_retries: bool,
    /// The time limits of all waits are divided by this.
    haste: u64,
}

/// The attempts at one situation, each with times from 0.
type Visit = Vec<Vec<PlannedFault>>;

/// How one attempt makes a follower need a snapshot.
#[derive(Clone, Copy)]
struct Effort {
    compaction: Compaction,
    /// `None` leaves the missed writes to the sequence.
    writes: Option<u64>,
}

impl Tour {
    /// `failover` is the time that the cluster needs to replace a leader.
    ///
    /// # Errors
    /// A line for the user, if the list has anything but situations and kinds of faults.
    pub fn new(list: &[FaultSpec], nodes: usize, failover: Duration, seed: u64) -> Result<Tour, String> {
        let (mut situations, mut allowed) = (Vec::new(), Vec::new());
        for spec in list {
            match spec.steering() {
                Some(Steering::Situation(situation)) => situations.push((situation, *spec)),
                Some(Steering::Retry(situation)) => {
                    return Err(format!(
                        "a situation adds `{spec}` by itself (hint: `{}`)",
                        situation.spec()
                    ));
                }
                Some(Steering::Wait(_)) => {
                    return Err(format!(
                        "`{spec}` needs a sequence with times (hint: as in `kill@leader+0s..3s,{spec}+0s..3s`)"
                    ));
                }
                None if spec.target.is_none() && spec.strength.is_none() => allowed.push(*spec),
                None => {
                    return Err(format!(
                        "a situation chooses the target and the strength of `{spec}` (hint: `{}`)",
                        spec.kind
                    ));
                }
            }
        }
        let failover_ms = failover.as_millis().min(u32::MAX.into()) as u64;
        Ok(Tour {
            situations,
            allowed,
            avoided: Vec::new(),
            names: Vocabulary::default(),
            nodes,
            failover_ms,
            seed,
            has_retries: true,
            haste: 1,
        })
    }

    /// The situations of a storm. They choose targets and strengths by themselves, so they use no fault for which the list or the system
    /// limits those.
    ///
    /// # Errors
    /// As [`Tour::new`].
    pub fn within_storm(
        list: &[FaultSpec],
        mut avoided: Vec<FaultSpec>,
        nodes: usize,
        failover: Duration,
        seed: u64,
    ) -> Result<Tour, String> {
        // The user may ask for a whole kind that the system avoids.
        avoided.retain(|one| one.shape.is_some() || one.target.is_some());
        let is_open = |spec: &FaultSpec| {
            spec.target.is_none()
                && spec.strength.is_none()
                && avoided.iter().all(|one| one.target.is_none() || one.kind.anywhere() != spec.kind)
        };
        let open = Vec::from_iter(list.iter().copied().filter(|spec| spec.steers() || is_open(spec)));
        Ok(Tour { avoided, ..Tour::new(&open, nodes, failover, seed)? })
    }

    /// The same tour for a system whose own faults have default scopes.
    #[must_use]
    pub fn with_names(self, names: Vocabulary) -> Tour {
        Tour { names, ..self }
    }

    /// The same tour with other sequences.
    pub(super) fn in_round(&self, round: usize) -> Tour {
        Tour { seed: self.seed.wrapping_add((round as u64) << 32), ..self.clone() }
    }

    pub(super) fn avoids(&self, fault: &Fault) -> bool {
        self.avoided.iter().any(|one| one.covers(&(*fault).into()))
    }

    /// The numbers of the sequences of a situation that are possible with these nodes and faults.
    pub fn choices(&self, situation: Situation) -> Vec<usize> {
        let ((mut all, random), effort) =
            (ranked(situation, self.seed), Effort { compaction: Compaction::ByItself, writes: None });
        all.retain(|&number| {
            self.expand(&SEQUENCES[number], situation.spec(), effort, random.clone()).is_some()
        });
        all
    }

    /// The one of these [`Tour::choices`] that the first visit takes if the tour has this seed.
    pub fn first_choice(situation: Situation, choices: &[usize], seed: u64) -> Option<usize> {
        ranked(situation, seed).0.into_iter().find(|number| choices.contains(number))
    }

    /// The longest time for one visit of each situation.
    fn length(&self) -> Result<Duration, String> {
        Ok(Duration::from_millis(LEAD_MS + self.visits()?.iter().map(length_ms).sum::<u64>()))
    }

    /// As many visits as fit into `limit` if each wait takes its whole time. A short limit leaves out the second attempts, and then
    /// halves the waits.
    ///
    /// # Errors
    /// A line for the user, if a situation is not possible or does not fit.
    pub fn schedule(&self, limit: Duration) -> Result<Schedule, String> {
        let (needed, single) = (self.length()?, Tour { has_retries: false, ..self.clone() });
        let hasty = Tour { haste: 2, ..single.clone() };
        match [self, &single, &hasty]
            .into_iter()
            .find(|tour| tour.length().is_ok_and(|length| length <= limit))
        {
            Some(tour) => tour.fill(limit.as_millis() as u64),
            None => Err(format!(
                "the situations may need more than {} (hint: --time-limit {}s)",
                span(limit.as_millis() as u64),
                needed.as_secs() + 1
            )),
        }
    }

    fn fill(&self, limit_ms: u64) -> Result<Schedule, String> {
        let (mut faults, mut at_ms, mut random) = (Vec::new(), LEAD_MS, ChaCha8Rng::seed_from_u64(self.seed));
        for visit in self.visits()?.iter().cycle() {
            if at_ms + length_ms(visit) > limit_ms {
                break;
            } else if faults.len() > FAULTS_MAX {
                return Err(format!(
                    "the run would have more than {FAULTS_MAX} faults (hint: a shorter --time-limit)"
                ));
            }
            for attempt in visit {
                let seed = random.random();
                let attempt =
                    Vec::from_iter(attempt.iter().map(|planned| PlannedFault { seed, ..planned.clone() }));
                at_ms = append(&mut faults, &attempt, at_ms, limit_ms);
            }
        }
        Ok(Schedule { faults, end: Some(Anchor { at_ms, after: None }) }.in_order())
    }

    fn visits(&self) -> Result<Vec<Visit>, String> {
        self.situations.iter().map(|&(situation, entry)| self.attempts(situation, entry)).collect()
    }

    pub(super) fn attempts(&self, situation: Situation, entry: FaultSpec) -> Result<Visit, String> {
        let writes = entry.count();
        let scoped = |spec: FaultSpec| FaultSpec { kind: spec.kind.within(entry.kind.scope()), ..spec };
        let (own, mut random) = ranked(situation, self.seed);
        let own = Vec::from_iter(own.into_iter().map(|number| &SEQUENCES[number]));
        let drawn = COMPACTIONS[random.random_range(0..COMPACTIONS.len())];
        let first = Effort { compaction: writes.map_or(drawn, |_| Compaction::Restart), writes };
        let second = Effort {
            compaction: Compaction::Restart,
            writes: Some(RETRY_FACTOR * writes.unwrap_or(USUAL_WRITES)),
        };
        let visit = |sequence: &&Sequence| {
            let mut attempts =
                vec![self.expand(sequence, scoped(situation.spec()), first, random.clone())?];
            if self.has_retries && situation.needs_snapshot() {
                attempts.extend(self.expand(sequence, scoped(situation.retry()), second, random.clone()));
            }
            Some(attempts)
        };
        own.iter().find_map(visit).ok_or_else(|| {
            let steps = own.iter().flat_map(|sequence| &sequence.1).flat_map(Step::alternatives).flatten();
            let kinds = BTreeSet::from_iter(steps.filter(|spec| !spec.steers()).map(|spec| spec.kind.to_string()));
            let nodes = own.iter().map(|sequence| sequence.nodes_min()).min().unwrap_or_default();
            let (spec, kinds) = (situation.spec(), Vec::from_iter(kinds).join(","));
            format!("`{spec}` is not possible with these nodes and faults (hint: --nodes {nodes} --faults {spec},{kinds})")
        })
    }

    /// The entries of one attempt, with times from 0. The first one is `heading`.
    fn expand(
        &self,
        sequence: &Sequence,
        heading: FaultSpec,
        effort: Effort,
        mut random: ChaCha8Rng,
    ) -> Option<Vec<PlannedFault>> {
        let steps = &sequence.1;
        if self.nodes < sequence.nodes_min() {
            return None;
        }
        let scale = (self.failover_ms as f64 / ELECTION_MS as f64).max(1.0);
        let chosen =
            steps.iter().map(|step| Some(effort.applied(step, self.choose(step, scale, &mut random)?)));
        let chosen: Vec<_> = chosen.collect::<Option<_>>()?;
        // The right moment differs from system to system, so the times between the waits vary.
        let stretch = scale * random.random_range(1.0..1.5);
        let pace = Pace { stretch, recovery_ms: self.usual_wait_ms(), wait_ms: &|fault| self.wait_ms(fault) };
        let mut faults = Vec::new();
        for planned @ PlannedFault { at_ms, fault, .. } in play(steps, &chosen, &pace) {
            // A node that is down has no connections.
            let is_down = |other: &PlannedFault| {
                other.fault.kind.name == "kill"
                    && other.fault.target == fault.target
                    && at_ms < other.latest_end()
            };
            if fault.kind.name != "reset" || !faults.iter().any(is_down) {
                let aimed = |target| PlannedFault { fault: Fault { target, ..fault }, ..planned.clone() };
                faults.extend(self.targets(sequence, &fault).into_iter().map(aimed));
            }
        }
        let (length_ms, recovery) = (end_ms(&faults), "wait:recovery".parse::<FaultSpec>().expect("a wait"));
        faults.insert(0, PlannedFault::at(0, 0, length_ms + 1, heading.as_steering(), 0));
        faults.push(PlannedFault::at(0, length_ms + 1, self.usual_wait_ms(), recovery.as_steering(), 0));
        let seed = random.random();
        Some(faults.into_iter().map(|planned| PlannedFault { seed, ..planned }).collect())
    }

    /// `None` if the list allows no alternative of the step, and `Some(None)` if the step is left out.
    #[expect(clippy::option_option, reason = "leaving a step out is one of its alternatives")]
    fn choose(&self, step: &Step, scale: f64, random: &mut ChaCha8Rng) -> Option<Option<Fault>> {
        let mut all = Vec::from_iter(
            step.alternatives()
                .map(|spec| Some(self.names.completed(spec?).deck(self.nodes.max(3), random)[0])),
        );
        all.shuffle(random);
        all.extend(step.is_optional().then_some(None));
        let is_possible = |fault: &Fault| {
            let has_nodes = (fault.kind.nodes_min)(fault.shape) <= self.nodes;
            fault.steers()
                || has_nodes && !self.avoids(fault) && self.allowed.iter().any(|spec| allows(spec, fault))
        };
        let mut fault = all.into_iter().find(|fault| fault.iter().all(is_possible))?;
        if let Some(Fault { strength: Some(Strength::Micros(micros)), .. }) = &mut fault {
            *micros = (*micros as f64 / 1e3 * scale.min(DELAY_SCALE_MAX)) as u64 * 1000;
        }
        Some(fault)
    }

    /// In a sequence for three nodes, further nodes share the parts `n2` and `n3`. So any two parts are still a majority.
    fn targets(&self, sequence: &Sequence, fault: &Fault) -> Vec<Target> {
        let is_command =
            (fault.kind.needs)(fault).iter().any(|need| matches!(need, Requirement::Commands(_)));
        let group = |NodeNumber(part)| {
            let is_single = part == 1 || is_command || sequence.nodes_min() > 3;
            let last = if is_single { part } else { self.nodes - usize::from(self.nodes.is_multiple_of(2)) };
            (part..=last).step_by(2).map(NodeNumber)
        };
        match fault.target {
            Target::Node(part) => group(part).map(Target::Node).collect(),
            Target::Link(NamedLink { from: Some(from), to: Some(to) }) => {
                let link = |from, to| Target::Link(NamedLink { from: Some(from), to: Some(to) });
                group(from).flat_map(|from| group(to).map(move |to| link(from, to))).collect()
            }
            target => vec![target],
        }
    }

    fn usual_wait_ms(&self) -> u64 {
        (WAIT_MS + WAIT_FAILOVERS * self.failover_ms) / self.haste
    }

    /// The time limit of a wait, and 0 for a fault.
    pub(super) fn wait_ms(&self, fault: &Fault) -> u64 {
        match fault.steering() {
            Some(Steering::Wait(Fact::Writes(count))) => {
                let first = count.min(USUAL_WRITES);
                self.usual_wait_ms() + (first * WRITE_MS + (count - first) * LATER_WRITE_MS) / self.haste
            }
            Some(Steering::Wait(Fact::Burst(count) | Fact::WriteBurst(count))) => count * BURST_MS,
            Some(Steering::Wait(Fact::LogFile)) => LOG_FILE_MS,
            Some(_) => self.usual_wait_ms(),
            None => 0,
        }
    }
}

impl Effort {
    /// What becomes of the fault that was chosen for a step.
    fn applied(self, step: &Step, fault: Option<Fault>) -> Option<Fault> {
        match (step.3, self.writes) {
            (Wait::Only(ways), _) if !ways.contains(&self.compaction) => None,
            (Wait::MissedWrites, Some(count)) => {
                Some(Fault { strength: Some(Strength::Operations(count)), ..fault? })
            }
            _ => fault,
        }
    }
}

/// The numbers of the sequences of a situation in the order of this seed, and the source of the further choices.
fn ranked(situation: Situation, seed: u64) -> (Vec<usize>, ChaCha8Rng) {
    let mut own = Vec::from_iter((0..SEQUENCES.len()).filter(|&number| SEQUENCES[number].0 == situation));
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    random.set_stream(1 + own[0] as u64);
    own.shuffle(&mut random);
    (own, random)
}

/// A kind allows all its shapes. Only `partition:clients` must be named, because it needs more of the machine.
fn allows(spec: &FaultSpec, fault: &Fault) -> bool {
    spec.kind == fault.kind.anywhere()
        && (spec.shape == fault.shape || spec.shape.is_none() && fault.shape != Some(CLIENTS))
}

/// Adds a part of a schedule that begins at `at_ms`, and returns its end. It first waits until the cluster has recovered: another fault
/// would free a node that is stuck, before the checkers have seen it.
pub(super) fn append(
    faults: &mut Vec<PlannedFault>,
    part: &[PlannedFault],
    at_ms: u64,
    recovery_ms: u64,
) -> u64 {
    let first = faults.len();
    faults
        .extend(part.iter().map(|planned| PlannedFault { at_ms: at_ms + planned.at_ms, ..planned.clone() }));
    faults[first].recovery_ms = Some(recovery_ms);
    at_ms + end_ms(part)
}

fn length_ms(visit: &Visit) -> u64 {
    visit.iter().map(|attempt| end_ms(attempt)).sum()
}

pub(super) fn end_ms(faults: &[PlannedFault]) -> u64 {
    faults.iter().map(PlannedFault::latest_end).max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::parse;
    use crate::fault::steering::SITUATIONS;
    use crate::schedule::file::{Settings, read};
    use crate::schedule::record;

    const FAULTS: &str = "kill,pause,partition,partition:clients,power-loss,torn-write,slow-disk,transfer,membership,loss,delay,reset,snapshot,crash-point,hold";

    fn tour(list: &str, nodes: usize, seed: u64) -> Result<Tour, String> {
        Tour::new(&parse(list).map_err(|error| error.to_string())?, nodes, Duration::from_millis(300), seed)
    }

    /// The reader refuses faults that exclude each other.
    #[test]
    fn each_situation_can_be_recorded_and_read_again() {
        let names = Vocabulary::new(&[], vec!["controller".into(), "broker".into()], Vec::new());
        let names = names.expect("free names");
        for (situation, seed) in SITUATIONS.iter().flat_map(|one| (0..40).map(move |seed| (one.spec(), seed)))
        {
            let needs_five = ["missed", "minority"].iter().any(|name| situation.to_string().ends_with(name));
            let nodes = if needs_five { 5 } else { 3 + seed as usize % 3 };
            let tour = tour(&format!("{situation},{FAULTS}"), nodes, seed).expect("a list");
            let schedule = tour.schedule(tour.length().expect("it is possible")).expect("it fits");
            let settings =
                Settings { names: names.clone(), ..Settings::new(nodes, 1, Duration::from_secs(1)) };
            let again = read(&record::write(&schedule, ""), settings);
            assert_eq!(
                again.map(|file| file.schedule).map_err(|error| error.to_string()),
                Ok(schedule.clone())
            );
            assert_eq!(serde_json::from_value::<Schedule>(serde_json::json!(schedule)).ok(), Some(schedule));
        }
    }

    #[test]
    fn a_situation_keeps_its_faults_in_a_shorter_list() {
        for seed in 0..50 {
            let long =
                tour(&format!("situation:restart,situation:conflict,{FAULTS}"), 3, seed).expect("a list");
            let mut short = tour(&format!("situation:conflict,{FAULTS}"), 3, seed).expect("a list");
            let steps = short.visits().expect("visits").concat().concat();
            short.allowed.retain(|spec| steps.iter().any(|planned| allows(spec, &planned.fault)));
            assert!(short.allowed.len() < long.allowed.len());
            assert_eq!(short.visits().expect("visits")[0], long.visits().expect("visits")[1], "seed {seed}");
        }
    }

    #[test]
    fn a_second_attempt_has_restarts_and_more_writes_if_the_time_limit_has_room() {
        for seed in 0..20 {
            let tour = tour(&format!("situation:far-behind=200ops,{FAULTS}"), 3, seed).expect("a list");
            let entries = |tour_for_limit: Tour, share| {
                let limit = tour_for_limit.length().expect("it is possible").mul_f64(share);
                let faults = tour.schedule(limit).expect("it fits").faults;
                let texts = Vec::from_iter(faults.iter().map(PlannedFault::text));
                ["retry:far-behind", "wait:writes=200ops", "wait:writes=800ops", "kill:gentle"]
                    .map(|start| texts.iter().any(|text| text.starts_with(start)))
            };
            assert_eq!(entries(tour.clone(), 1.0), [true; 4], "seed {seed}");
            for share in [1.0, 0.6] {
                assert_eq!(
                    entries(Tour { has_retries: false, ..tour.clone() }, share),
                    [false, true, false, true]
                );
            }
        }
    }

    #[test]
    fn a_wrong_list_is_refused_with_a_hint() {
        for (list, nodes, message) in [
            ("situation:old-lgo", 3, "hint: one of old-log, "),
            ("situation:old-log", 3, "--faults situation:old-log,kill,partition,snapshot"),
            ("situation:old-log,partition", 1, "--nodes 3"),
            ("situation:old-log,kill@n1", 3, "(hint: `kill`)"),
            ("situation:old-log@n1", 3, "unknown target"),
            ("wait:recovery=3s", 3, "unknown strength"),
            ("situation:old-log=5ops", 3, "unknown strength"),
            ("retry:far-behind", 3, "(hint: `situation:far-behind`)"),
            ("wait:recovery", 3, "needs a sequence with times"),
            ("situation:old-log,partition", 3, "(hint: --time-limit "),
        ] {
            let error =
                tour(list, nodes, 1).and_then(|tour| tour.schedule(Duration::from_secs(1))).expect_err(list);
            assert!(error.contains(message), "{error}");
        }
    }
}
