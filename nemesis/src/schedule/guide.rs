//! A search guided by coverage: it returns to a situation that few runs have reached, and injects other faults from there on.
//!
//! The idea is that of Go-Explore (Ecoffet and others, Nature 2021). Mallory (Meng and others, CCS 2023) also chooses faults by the state of
//! a cluster. The caller decides what a situation is, and makes the runs.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::random::{EVENT_MS, SHORTEST_MS};
use super::{Anchor, PlannedFault, Schedule};
use crate::fault::{FaultKind, FaultSpec, NodeNumber, Target};
use crate::trigger::{RaftEvent, Trigger, TriggerEvent};

/// Time between the starts of two new faults, in milliseconds. Most come before the cluster has recovered from the last one.
const GAP_MS: Range<u64> = 1..400;
/// How long a new fault lasts, in milliseconds.
const LASTS_MS: Range<u64> = SHORTEST_MS..1200;
/// What a variation costs after its situation, in milliseconds of a run.
const REST_MS: u64 = 2000;
/// Real processes do not repeat their timing. So a fault begins to wait this long before its event came in the earlier run.
const EARLY_MS: u64 = 300;

/// The situations that a search has reached. `S` is a situation, and `R` says how to repeat a run.
#[derive(Debug)]
pub struct Coverage<S, R> {
    situations: BTreeMap<S, Reached<R>>,
    /// How often a variation began with each kind of fault.
    tried: BTreeMap<FaultKind, u32>,
}

#[derive(Debug)]
struct Reached<R> {
    /// The number of runs that reached the situation.
    runs: u32,
    /// The faults that variations injected in it.
    tried: Vec<FaultKind>,
    /// The run that reached it soonest, and where.
    run: R,
    place: Place,
}

/// Where a run reached a situation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Place {
    /// Milliseconds since the start of the run.
    pub at_ms: u64,
    /// The node that was in the situation, if a fault can name it.
    pub node: Option<NodeNumber>,
    /// The event that shows the situation in a run with other timing.
    pub event: Option<RaftEvent>,
}

/// How a schedule continues from some time on. Its text is `milliseconds/fault/seed`, such as `1250/kill@n2/77`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Variation {
    /// The start of the first new fault, in milliseconds since the start of the run.
    pub at_ms: u64,
    /// That fault.
    pub fault: FaultSpec,
    /// The event that it waits for. The text has none.
    pub event: Option<RaftEvent>,
    /// Decides the faults after it.
    pub seed: u32,
}

impl<S, R> Default for Coverage<S, R> {
    fn default() -> Self {
        Coverage { situations: BTreeMap::new(), tried: BTreeMap::new() }
    }
}

impl<S: Ord, R: Clone> Coverage<S, R> {
    /// The number of different situations.
    pub fn count(&self) -> usize {
        self.situations.len()
    }

    /// Adds the situations of a run.
    pub fn add(&mut self, run: &R, situations: impl IntoIterator<Item = (S, Place)>) {
        for (situation, place) in situations {
            let new = || Reached { runs: 0, tried: Vec::new(), run: run.clone(), place };
            let known = self.situations.entry(situation).or_insert_with(new);
            known.runs += 1;
            if place.at_ms < known.place.at_ms {
                (known.run, known.place) = (run.clone(), place);
            }
        }
    }

    /// A run to vary, and how. It prefers situations that are rare and early in their run. Of the `faults` that are possible in that run,
    /// it takes the one that was tried least in the situation. `None` if there is no situation or no fault.
    pub fn choose(
        &mut self,
        faults: impl Fn(&R) -> Vec<FaultSpec>,
        random: &mut ChaCha8Rng,
    ) -> Option<(R, Variation)> {
        let total: f64 = self.situations.values().map(Reached::weight).sum();
        let mut left = random.random::<f64>() * total;
        let chosen = self.situations.values_mut().find(|reached| {
            left -= reached.weight();
            left <= 0.0
        })?;
        let mut fault = faults(&chosen.run).into_iter().min_by_key(|spec| {
            let here = chosen.tried.iter().filter(|&&kind| kind == spec.kind).count();
            (here, self.tried.get(&spec.kind).copied(), random.random::<u32>())
        })?;
        chosen.tried.push(fault.kind);
        *self.tried.entry(fault.kind).or_default() += 1;
        let Place { at_ms, node, event } = chosen.place;
        // A node that the user has named stays the target, whichever node reports the event.
        let event = event.filter(|_| !matches!(fault.target, Some(Target::Node(_))));
        fault.target = fault.target.or(node.filter(|_| random.random_bool(0.5)).map(Target::Node));
        Some((chosen.run.clone(), Variation { at_ms, fault, event, seed: random.random() }))
    }
}

impl<R> Reached<R> {
    /// A variation must first repeat the run up to the situation, so a late one costs more.
    fn weight(&self) -> f64 {
        let (visits, cost) =
            (f64::from(self.runs) + self.tried.len() as f64, (self.place.at_ms + REST_MS) as f64);
        1.0 / (visits * visits * cost * cost)
    }
}

impl Schedule {
    /// The same schedule until the time of the variation. Then its fault comes, and more of `specs` follow closely for `length_ms`.
    ///
    /// The schedule must be a random or a varied one, and all faults must be possible with `nodes`.
    #[must_use]
    pub fn varied(
        &self,
        variation: &Variation,
        specs: &[FaultSpec],
        nodes: usize,
        length_ms: u64,
    ) -> Schedule {
        let mut random = ChaCha8Rng::seed_from_u64(variation.seed.into());
        let &Variation { mut at_ms, fault: mut spec, mut event, .. } = variation;
        let mut faults: Vec<PlannedFault> =
            self.faults.iter().filter(|planned| planned.at_ms < at_ms).cloned().collect();
        let end_ms = at_ms + length_ms;
        while at_ms < end_ms {
            let fault = *spec.deck(nodes, &mut random).choose(&mut random).expect("a deck has cards");
            let lasts_ms = spec.length_ms().unwrap_or_else(|| random.random_range(LASTS_MS));
            let mut planned = PlannedFault::at(0, at_ms, lasts_ms, fault, random.random());
            if let Some(event) = event.take() {
                planned.wait_for(event);
            }
            if make_room(&mut faults, &planned) {
                faults.push(planned);
            }
            spec = specs.choose(&mut random).copied().unwrap_or(spec);
            at_ms += random.random_range(GAP_MS);
        }
        let at_ms = faults.iter().map(PlannedFault::latest_end).fold(end_ms, u64::max);
        Schedule { faults, end: Some(Anchor { at_ms, after: None }) }.in_order()
    }
}

impl PlannedFault {
    /// Lets the fault wait for an event. In another run, another node may report it, so that node replaces a named target.
    fn wait_for(&mut self, event: RaftEvent) {
        self.at_ms = self.at_ms.saturating_sub(EARLY_MS);
        self.when = Some(Trigger { event: TriggerEvent::Event(event), node: None, within_ms: EVENT_MS });
        if matches!(self.fault.target, Target::Node(_)) {
            (self.there, self.fault.target) = (true, Target::One);
        }
    }
}

/// Ends the active fault of the same kind before `next` begins. Returns false if that fault would be too short.
fn make_room(faults: &mut [PlannedFault], next: &PlannedFault) -> bool {
    let before = faults.iter_mut().rfind(|other| other.fault.kind == next.fault.kind);
    let Some(before) = before.filter(|before| before.latest_end() > next.at_ms) else { return true };
    let lasts_ms = before.lasts_ms.saturating_sub(before.latest_end() - next.at_ms);
    if lasts_ms >= SHORTEST_MS {
        before.lasts_ms = lasts_ms;
    }
    lasts_ms >= SHORTEST_MS
}

impl fmt::Display for Variation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.at_ms, self.fault, self.seed)
    }
}

impl FromStr for Variation {
    type Err = String;

    fn from_str(text: &str) -> Result<Variation, String> {
        let parse = || {
            let (at_ms, rest) = text.split_once('/')?;
            let (fault, seed) = rest.rsplit_once('/')?;
            let at_ms = at_ms.parse::<u32>().ok()?.into();
            Some(Variation { at_ms, fault: fault.parse().ok()?, event: None, seed: seed.parse().ok()? })
        };
        parse().ok_or_else(|| {
            format!("`{text}` is not a mutation (hint: milliseconds/fault/seed, as in 1250/kill@n2/77)")
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::time::Duration;

    use super::*;
    use crate::fault::parse;
    use crate::schedule::{file, record};

    #[test]
    fn a_rare_situation_is_varied_first_and_gets_each_fault_once() {
        let specs = parse("kill,pause,partition").expect("faults");
        let (mut coverage, random) = (Coverage::default(), &mut ChaCha8Rng::seed_from_u64(1));
        assert!(coverage.choose(|_| specs.clone(), random).is_none());
        let at = |at_ms| Place { at_ms, node: Some(NodeNumber(2)), event: None };
        (0..1000).for_each(|run| coverage.add(&run, [("usual", at(100))]));
        coverage.add(&1001, [("rare", at(900))]);
        coverage.add(&1002, [("rare", at(700))]);
        let mut kinds = BTreeSet::new();
        for _ in &specs {
            let (run, variation) = coverage.choose(|_| specs.clone(), random).expect("a variation");
            assert_eq!((run, variation.at_ms), (1002, 700));
            assert_eq!(variation.to_string().parse(), Ok(variation));
            assert!(kinds.insert(variation.fault.kind));
        }
    }

    /// The reader of schedules refuses faults that exclude each other.
    #[test]
    fn a_variation_keeps_the_earlier_faults_and_is_a_valid_schedule() {
        let specs = parse("kill,pause,partition,power-loss,membership,transfer,loss,delay").expect("faults");
        let (interval, limit) = (Duration::from_secs(1), Duration::from_secs(20));
        for seed in 0..300_u32 {
            let schedule = Schedule::random(seed.into(), &specs, interval, limit, 5).expect("a schedule");
            let schedule = schedule.with_strikes(&specs, Duration::from_millis(300), limit, 5);
            let fault =
                FaultSpec { target: Some(Target::Node(NodeNumber(2))), ..specs[seed as usize % specs.len()] };
            let event = seed.is_multiple_of(2).then_some(RaftEvent::LeaderElected);
            let varied = schedule.varied(&Variation { at_ms: 9000, fault, event, seed }, &specs, 5, 3000);
            let kept = |old: &PlannedFault| {
                varied.faults.iter().any(|new| (new.seed, new.at_ms) == (old.seed, old.at_ms))
            };
            assert!(schedule.faults.iter().all(|old| kept(old) == (old.at_ms < 9000)), "seed {seed}");
            assert!(varied.faults.iter().any(|new| new.at_ms >= 9000), "seed {seed}");
            let read = file::read(&record::write(&varied, ""), file::Settings::new(5, 1, interval));
            let read = read.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
            assert_eq!(read.schedule.faults.len(), varied.faults.len(), "seed {seed}");
        }
    }
}
