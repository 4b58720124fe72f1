//! Adds short sequences of faults to a long run. They lead to rare situations, such as a leader that inherits half of a membership change.
//!
//! Among random faults, such a sequence rarely works: a leader or a member is missing at the wrong moment. So each one waits until the
//! cluster has recovered from the one before it. The wait is a test, too. Random faults hide a node that is stuck, because the next
//! restart or election frees it. Here the faults stop until the checkers of liveness have seen it.

use std::time::Duration;

use rand::seq::SliceRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::catalogue::{ELECTION_MS, FIXED, Pace, Step, play, step};
use super::random::{LEAD_MS, MANY_KINDS, are_open};
use super::{PlannedFault, Schedule, ScheduleError};
use crate::fault::{Fault, FaultSpec, NodeNumber, Requirement, Simulated, Target};

/// Shorter runs have no sequences of faults.
pub const SEQUENCES_FROM: Duration = Duration::from_secs(45);
/// A fault waits so long at most for the recovery. The checkers report a stuck node before that.
const RECOVERY_MS: u64 = 7000;
/// How long a correct cluster needs to recover, roughly.
const USUAL_RECOVERY_MS: u64 = 250;
/// Time between two sequences, so that one has ended before the next one begins.
const GAP_MS: u64 = 10;
/// Random faults get all the time of a long run, except for so many rounds of all sequences.
const ROUNDS_MAX: u64 = 3;

/// A schedule while sequences are added to it.
struct Draft<'s> {
    faults: Vec<PlannedFault>,
    /// The end of its last fault.
    end_ms: u64,
    specs: &'s [FaultSpec],
    nodes: usize,
    /// A longer sequence would take the room of too many others.
    longest_ms: u64,
    /// All times of the sequences are so many times longer.
    scale: f64,
    random: ChaCha8Rng,
}

impl Schedule {
    /// A schedule for nodes whose state is known: [`Schedule::random`], with faults at the moments that matter. `election` is the longest
    /// election timeout.
    ///
    /// A long schedule with many kinds of faults begins and ends with sequences. Its last faults are usually skipped, because the waits
    /// for the recovery postpone them.
    ///
    /// # Errors
    /// As [`Schedule::random`].
    pub fn targeted(
        seed: u64,
        specs: &[FaultSpec],
        interval: Duration,
        limit: Duration,
        nodes: usize,
        election: Duration,
    ) -> Result<Schedule, ScheduleError> {
        let random_part = |limit| {
            let schedule = Schedule::random(seed, specs, interval, limit, nodes)?;
            Ok(schedule.with_strikes(specs, election, limit, nodes))
        };
        if limit < SEQUENCES_FROM || specs.len() < MANY_KINDS || nodes < 3 || !are_open(specs) {
            return random_part(limit);
        }
        let limit_ms = limit.as_millis() as u64;
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        random.set_stream(1);
        let scale = (election.as_millis() as f64 / ELECTION_MS as f64).max(1.0);
        let mut draft = Draft {
            faults: Vec::new(),
            end_ms: LEAD_MS,
            specs,
            nodes,
            longest_ms: limit_ms / 20,
            scale,
            random,
        };

        draft.add_round(limit_ms * 11 / 20);
        let round_ms = draft.end_ms + draft.usual_waits_ms();
        let random_ms = (limit_ms / 3).max(limit_ms.saturating_sub(ROUNDS_MAX * round_ms));
        let mut faults = random_part(Duration::from_millis(random_ms))?.faults;
        let lead_ms = faults.first().map_or(0, |first| first.at_ms);
        faults.iter_mut().for_each(|planned| planned.at_ms -= lead_ms);
        draft.add(faults, limit_ms);
        draft.add_transfers(limit_ms);
        for _ in 1..ROUNDS_MAX {
            draft.add_round(limit_ms);
        }
        Ok(Schedule { faults: draft.faults, end: None }.in_order())
    }
}

impl Draft<'_> {
    /// Adds each sequence once, if it ends before `limit_ms`. The first one finds most bugs, and the others come in random order.
    fn add_round(&mut self, limit_ms: u64) {
        let mut sequences = Vec::from_iter(FIXED.iter().map(|&(_, steps)| steps));
        sequences.retain(|steps| steps.iter().all(|&Step(_, to_ms, ..)| to_ms <= self.longest_ms));
        sequences[1..].shuffle(&mut self.random);
        for steps in sequences {
            // Not exactly the same times in each round.
            let (scale, seed) = (self.scale * self.random.random_range(1.0..1.1), self.random.random());
            let faults = self.plan(steps, scale).into_iter().map(|planned| PlannedFault { seed, ..planned });
            self.add(faults.collect(), limit_ms);
        }
    }

    /// Makes each node the leader once. That shows whether it can still lead, and whether all others still hear it.
    fn add_transfers(&mut self, limit_ms: u64) {
        for node in 1..=self.nodes {
            let mut transfer = self.plan(&[step(0, 50, "transfer@one")], self.scale);
            transfer.iter_mut().for_each(|planned| planned.fault.target = Target::Node(NodeNumber(node)));
            self.add(transfer, limit_ms);
        }
    }

    /// Adds these faults after the recovery from all others, if they end before `limit_ms`. Their times count from then.
    fn add(&mut self, mut faults: Vec<PlannedFault>, limit_ms: u64) {
        let start_ms = self.end_ms + GAP_MS;
        faults.iter_mut().for_each(|planned| planned.at_ms += start_ms);
        let end_ms = faults.iter().map(PlannedFault::latest_end).max();
        if let Some(end_ms) = end_ms.filter(|&end_ms| end_ms <= limit_ms) {
            faults[0].recovery_ms = Some(self.recovery_ms());
            self.faults.extend(faults);
            self.end_ms = end_ms;
        }
    }

    /// The faults of a sequence. There are none if one of them is not possible.
    fn plan(&mut self, steps: &[Step], stretch: f64) -> Vec<PlannedFault> {
        let pace = Pace { stretch, recovery_ms: self.recovery_ms(), wait_ms: &|_| 0 };
        let chosen: Option<Vec<_>> = steps.iter().map(|step| self.choose(step).map(Some)).collect();
        chosen.map_or_else(Vec::new, |chosen| play(steps, &chosen, &pace))
    }

    /// The fault of a step. `None` if it was not asked for, or needs more than the faults that were.
    fn choose(&mut self, step: &Step) -> Option<Fault> {
        let spec = step.alternatives().next().flatten().expect("a step with fixed times has one fault");
        let fault = spec.deck(self.nodes, &mut self.random)[0];
        let is_asked = self.specs.iter().any(|asked| asked.kind == fault.kind);
        // Lossy links need namespaces, too.
        let has_namespaces = self.specs.iter().any(|asked| asked.kind.simulated == Some(Simulated::Loss));
        let needs_namespaces = (fault.kind.needs)(&fault).contains(&Requirement::Namespaces);
        (is_asked && (has_namespaces || !needs_namespaces)).then_some(fault)
    }

    fn recovery_ms(&self) -> u64 {
        (RECOVERY_MS as f64 * self.scale) as u64
    }

    /// How long a correct cluster postpones the faults so far.
    fn usual_waits_ms(&self) -> u64 {
        USUAL_RECOVERY_MS * self.faults.iter().filter(|planned| planned.recovery_ms.is_some()).count() as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::parse;
    use crate::schedule::file::{Settings, read};
    use crate::schedule::{Anchor, record};

    const FAULTS: &str = "kill,pause,partition,power-loss,slow-disk,transfer,membership,loss,io-error,disk-full,snapshot,crash-point,hold";

    fn schedule(seed: u64, faults: &str, limit_s: u64, nodes: usize, election_ms: u64) -> Schedule {
        let (specs, limit) = (parse(faults).expect("faults"), Duration::from_secs(limit_s));
        let (interval, election) = (Duration::from_secs(3), Duration::from_millis(election_ms));
        Schedule::targeted(seed, &specs, interval, limit, nodes, election).expect("a schedule")
    }

    fn texts(schedule: &Schedule) -> Vec<String> {
        schedule.faults.iter().map(PlannedFault::text).collect()
    }

    #[test]
    fn a_run_of_two_minutes_has_every_sequence_after_a_wait_for_the_recovery() {
        for seed in 0..50 {
            let schedule = schedule(seed, FAULTS, 120, 5, 300);
            let texts = texts(&schedule);
            assert_eq!(texts[0], "partition:moving@leader", "seed {seed}");
            for (_, steps) in FIXED {
                let text = |Step(_, _, text, _): &Step| text.replace("@one", "@there");
                let wanted: Vec<String> = steps.iter().map(text).collect();
                let mut places = texts.windows(steps.len()).zip(&schedule.faults);
                let is_there = places.any(|(found, first)| found == wanted && first.recovery_ms.is_some());
                assert!(is_there, "seed {seed}: {wanted:?}");
            }
            for node in 1..=5 {
                assert!(texts.contains(&format!("transfer@n{node}")), "seed {seed}");
            }
        }
    }

    /// The reader refuses faults that exclude each other.
    #[test]
    fn every_schedule_has_all_kinds_in_time_and_can_be_read_again() {
        for seed in 0..20 {
            for (limit_s, nodes, election_ms) in [(45, 3, 300), (60, 5, 30), (60, 4, 2000), (600, 7, 300)] {
                let end = Some(Anchor { at_ms: limit_s * 1000, after: None });
                let schedule = Schedule { end, ..schedule(seed, FAULTS, limit_s, nodes, election_ms) };
                let has = |kind: &str| schedule.faults.iter().any(|planned| planned.fault.kind.name == kind);
                assert!(FAULTS.split(',').all(has), "seed {seed}, {limit_s} s");
                assert!(schedule.faults.iter().all(|planned| planned.latest_end() <= limit_s * 1000));
                let again =
                    read(&record::write(&schedule, ""), Settings::new(nodes, 1, Duration::from_secs(1)));
                assert_eq!(again.map(|file| file.schedule).map_err(|error| error.to_string()), Ok(schedule));
            }
        }
    }

    #[test]
    fn sequences_have_only_faults_that_were_asked_for() {
        let asked = "kill,pause,partition,power-loss,torn-write,slow-disk,transfer,wipe";
        let texts = texts(&schedule(1, asked, 120, 5, 300));
        assert!(texts.iter().all(|text| asked.split(',').any(|kind| text.starts_with(kind))), "{texts:?}");
        assert!(
            texts.contains(&"transfer@follower".into()) && !texts.contains(&"partition:clients@all".into())
        );
        for (faults, limit_s) in
            [(FAULTS, 30), ("kill,pause", 120), (&FAULTS.replace("kill", "kill@n1"), 120)]
        {
            let faults = schedule(1, faults, limit_s, 5, 300).faults;
            assert!(faults.iter().all(|planned| planned.recovery_ms.is_none()), "{faults:?}");
        }
    }
}
