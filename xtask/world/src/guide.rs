//! A search guided by coverage: it returns to a situation that few runs have reached, and injects other faults from there on.
//!
//! The idea is that of Go-Explore (Ecoffet and others, Nature 2021). Mallory (Meng and others, CCS 2023) also chooses faults by the state of
//! a cluster. The caller decides what a situation is, and makes the runs.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use rafture_nemesis::fault::{FaultKind, FaultSpec, NodeNumber, Target};
use rafture_nemesis::schedule::random::SHORTEST_MS;
use rafture_nemesis::schedule::{Anchor, PlannedFault, Schedule};
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

/// Time between the starts of two new faults, in milliseconds. Most come before the cluster has recovered from the last one.
const GAP_MS: Range<u64> = 1..400;
/// How long a new fault lasts, in milliseconds.
const LASTS_MS: Range<u64> = SHORTEST_MS..1200;
/// What a variation costs after its situation, in milliseconds of a run.
const REST_MS: u64 = 2000;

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
}

/// How a schedule continues from some time on. Its text is `milliseconds/fault/seed`, such as `1250/kill@n2/77`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Variation {
    /// The start of the first new fault, in milliseconds since the start of the run.
    pub at_ms: u64,
    /// That fault.
    pub fault: FaultSpec,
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
        let Place { at_ms, node } = chosen.place;
        fault.target = fault.target.or(node.filter(|_| random.random_bool(0.5)).map(Target::Node));
        Some((chosen.run.clone(), Variation { at_ms, fault, seed: random.random() }))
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

impl Variation {
    /// The same schedule until the time of the variation. Then its fault comes, and more of `specs` follow closely for `length_ms`.
    ///
    /// The schedule must be a random or a varied one, and all faults must be possible with `nodes`.
    #[must_use]
    pub fn apply(&self, schedule: &Schedule, specs: &[FaultSpec], nodes: usize, length_ms: u64) -> Schedule {
        let mut random = ChaCha8Rng::seed_from_u64(self.seed.into());
        let &Variation { mut at_ms, fault: mut spec, .. } = self;
        let mut faults: Vec<PlannedFault> =
            schedule.faults.iter().filter(|planned| planned.at_ms < at_ms).cloned().collect();
        let end_ms = at_ms + length_ms;
        while at_ms < end_ms {
            let fault = *spec.deck(nodes, &mut random).choose(&mut random).expect("a deck has cards");
            let lasts_ms = spec.length_ms().unwrap_or_else(|| random.random_range(LASTS_MS));
            let planned = PlannedFault::at(0, at_ms, lasts_ms, fault, random.random());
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
            Some(Variation { at_ms, fault: fault.parse().ok()?, seed: seed.parse().ok()? })
        };
        parse().ok_or_else(|| {
            format!("`{text}` is not a mutation (hint: milliseconds/fault/seed, as in 1250/kill@n2/77)")
        })
    }
}
