//! Which situations a night visits next, and what it has learned about their cost on this system.

use std::collections::BTreeMap;

use rafture_nemesis::fault::steering::{Proof, Situation};
use rafture_nemesis::fault::{FaultSpec, Strength};
use rafture_nemesis::schedule::steered::{RETRY_FACTOR, SequenceId, USUAL_WRITES};
use rafture_reports::campaign::coverage::Visits;
use rand::{Rng, RngExt};

use super::weights::{FIRST_TOUR_SHARE, TOUR_SHARE};

/// A situation that was never reached comes before the others for so many runs.
const URGENT_RUNS: u32 = 2;
/// If a fact has never come in so many attempts that worked, the system cannot have it. A full log costs much, and is no matter of luck.
const FUTILE_ATTEMPTS: u64 = 4;
const FUTILE_LOG_FILES: u64 = 1;
/// A first attempt lets a follower miss at most so many writes. Its second attempt then has 10,240.
const WRITES_MAX: u64 = 2560;
/// A visit that [is costly](is_costly) counts for this many. Its first one waits until the other sequences have had two.
const COSTLY_VISIT: u32 = 3;

#[derive(Default)]
pub(super) struct Itinerary {
    /// In the order of their first visits.
    possible: Vec<Situation>,
    /// By name: the runs that were drawn for it, and the attempts of those that have ended.
    situations: BTreeMap<&'static str, (u32, Visits)>,
    /// The runs that were drawn for each. A situation with many sequences gets many runs.
    sequences: BTreeMap<SequenceId, u32>,
    /// Whether the latest tour has found no sequence that was still untried.
    has_repeated: bool,
    snapshot: SnapshotCost,
}

/// What it takes until a follower gets a snapshot.
#[derive(Default)]
struct SnapshotCost {
    /// The visits that had one in their first attempt, only in their second one, and in neither.
    first: u32,
    second: u32,
    neither: u32,
    /// The writes that it must miss, if the usual ones are too few.
    writes: Option<u64>,
    is_futile: bool,
}

impl SnapshotCost {
    /// `writes` is the number that the list of the run gave.
    fn note(&mut self, writes: Option<u64>, visits: &Visits) {
        let (tried, is_known) = (writes.unwrap_or(USUAL_WRITES), self.first + self.second > 0);
        if visits.proved == visits.provable && visits.proved > 0 {
            self.first += u32::from(writes.is_none() || !is_known);
            self.is_futile = false;
        } else if visits.proved > 0 {
            self.second += 1;
            self.is_futile = false;
            // Without a number, the second attempt also differs by its restarts.
            self.writes = self.writes.max(writes.map(|_| (RETRY_FACTOR * tried).min(WRITES_MAX)));
        } else if visits.provable > 1 && visits.reached > 1 && !is_known {
            self.neither += 1;
            self.is_futile = tried >= WRITES_MAX;
            self.writes = self.writes.max(Some((RETRY_FACTOR * RETRY_FACTOR * tried).min(WRITES_MAX)));
        }
    }

    /// `None` leaves it to the seed whether the other nodes restart. That is chosen about as often as it has worked.
    fn writes(&self, random: &mut impl Rng) -> Option<u64> {
        let needs_restart = random.random_ratio(self.second, self.first + self.second + 1);
        self.writes.filter(|_| !self.is_futile).or(needs_restart.then_some(USUAL_WRITES))
    }
}

/// A sequence with fixed times often misses its situation, and a full log takes many seconds of CPU time.
fn is_costly(situation: Situation, sequence: SequenceId) -> bool {
    !sequence.is_steered() || situation.proof() == Some(Proof::NewLogFile)
}

impl Itinerary {
    pub(super) fn new(possible: Vec<Situation>) -> Itinerary {
        Itinerary { possible, ..Itinerary::default() }
    }

    /// Notes a run that was drawn.
    pub(super) fn plan(&mut self, stops: &[(Situation, SequenceId)]) {
        // If no run is possible for a situation, it must not keep the night in its first round.
        if stops.iter().all(|(one, _)| self.situations.contains_key(&one.name)) {
            let open = self.possible.iter().find(|one| !self.situations.contains_key(&one.name));
            self.situations.extend(open.map(|one| (one.name, (1, Visits::default()))));
        }
        if let Some((_, sequence)) = stops.first() {
            self.has_repeated = self.sequences.contains_key(sequence) || !sequence.is_steered();
        }
        for &(situation, sequence) in stops {
            self.situations.entry(situation.name).or_default().0 += 1;
            *self.sequences.entry(sequence).or_default() +=
                if is_costly(situation, sequence) { COSTLY_VISIT } else { 1 };
        }
    }

    /// Notes a run that has ended. `listed` is its list of faults.
    pub(super) fn note(&mut self, listed: &[FaultSpec], attempts: &BTreeMap<String, Visits>) {
        for situation in &self.possible {
            let Some(visits) = attempts.get(situation.name) else { continue };
            let (runs, all) = self.situations.entry(situation.name).or_default();
            // The night may have drawn it before an interruption.
            *runs = (*runs).max(1);
            all.add(visits);
            if situation.needs_snapshot() {
                let own =
                    listed.iter().find(|spec| FaultSpec { strength: None, ..**spec } == situation.spec());
                self.snapshot.note(own.and_then(FaultSpec::count), visits);
            }
        }
    }

    /// The chance that the next run is a tour.
    pub(super) fn tour_share(&self) -> f64 {
        match self.has_repeated {
            _ if self.has_unvisited() => 1.0,
            false => FIRST_TOUR_SHARE,
            true => TOUR_SHARE,
        }
    }

    /// A night begins with each situation once, because its budget may be short.
    pub(super) fn has_unvisited(&self) -> bool {
        self.possible.iter().any(|one| !self.situations.contains_key(&one.name))
    }

    /// The situations to visit, the most urgent first. `sequence` says which of its sequences the seed takes, if one is possible.
    pub(super) fn wanted(&self, sequence: impl Fn(Situation) -> Option<SequenceId>) -> Vec<Situation> {
        let open = self.possible.iter().copied().filter(|&one| !self.is_futile(one));
        let mut all = Vec::from_iter(open.filter_map(|one| Some((one, sequence(one)?))));
        all.sort_by_cached_key(|(one, sequence)| {
            let (runs, visits) = self.situations.get(&one.name).cloned().unwrap_or_default();
            let is_missed = visits.tried > 0 && !visits.is_reached() && runs <= URGENT_RUNS;
            let turns = self.sequences.get(sequence).copied().unwrap_or(if is_costly(*one, *sequence) {
                COSTLY_VISIT - 1
            } else {
                0
            });
            (runs > 0, !is_missed, turns, runs)
        });
        all.into_iter().map(|(one, _)| one).collect()
    }

    /// Whether the attempts so far show that this system cannot have the fact of a situation.
    fn is_futile(&self, situation: Situation) -> bool {
        let of = |one: &Situation| self.situations.get(&one.name).map(|(_, visits)| visits);
        let mut alike = self.possible.iter().filter(|one| one.proof() == situation.proof()).filter_map(of);
        let worked = of(&situation).map_or(0, |visits| visits.reached.min(visits.provable));
        let is_tried_enough = match situation.proof() {
            Some(Proof::InstalledSnapshot) => self.snapshot.is_futile && worked >= FUTILE_ATTEMPTS,
            Some(Proof::NewLogFile) => worked >= FUTILE_LOG_FILES,
            _ => worked >= FUTILE_ATTEMPTS,
        };
        is_tried_enough && alike.all(|visits| visits.proved == 0)
    }

    /// The entry of a situation in the list of a run, with what the night has learned.
    pub(super) fn entry(&self, situation: Situation, random: &mut impl Rng) -> FaultSpec {
        let writes = self.snapshot.writes(random).filter(|_| situation.needs_snapshot());
        FaultSpec { strength: writes.map(Strength::Operations), ..situation.spec() }
    }

    /// Whether the options that are about snapshots should differ from their plain values. Most make snapshots frequent, but one may turn them off.
    pub(super) fn trusts_snapshot_options(&self) -> bool {
        self.snapshot.first + self.snapshot.second > 0 || self.snapshot.neither.is_multiple_of(2)
    }

    /// What the night has learned, for its summary.
    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        let futile = self.possible.iter().filter(|&&one| self.is_futile(one));
        let futile = futile.map(|one| format!("`{}`", one.name)).reduce(|all, next| format!("{all}, {next}"));
        let stopped = futile
            .map(|all| format!("The night stopped trying {all}: the steps worked, but the fact never came."));
        let writes = self.snapshot.writes.filter(|_| self.snapshot.first + self.snapshot.second > 0);
        let cost = writes.map(|count| {
            format!("The night lets a follower miss {count} writes, so that it needs a snapshot.")
        });
        stopped.into_iter().chain(cost)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::time::Duration;

    use rafture_nemesis::fault::parse;
    use rafture_nemesis::fault::steering::SITUATIONS;
    use rafture_nemesis::schedule::steered::Tour;
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;

    fn named(name: &str) -> Situation {
        *SITUATIONS.iter().find(|one| one.name == name).expect(name)
    }

    fn tour(seed: u64) -> Tour {
        let faults =
            parse("kill,pause,partition,partition:clients,power-loss,delay,transfer").expect("a list");
        Tour::new(&faults, 3, Duration::from_millis(300), seed).expect("a tour")
    }

    impl Itinerary {
        fn of(names: &[&str]) -> Itinerary {
            Itinerary::new(names.iter().map(|name| named(name)).collect())
        }

        /// Notes a run with this entry, whose attempts have all worked.
        fn ended(&mut self, entry: &str, attempts: u64, proved: u64) {
            let (spec, mut visits) = (FaultSpec::recorded(&format!("situation:{entry}")), Visits::default());
            (visits.tried, visits.reached, visits.provable, visits.proved) =
                (attempts, attempts, attempts, proved);
            self.note(&[spec], &[(crate::run::features::name(entry).to_owned(), visits)].into());
        }

        fn names(&self) -> Vec<&str> {
            self.wanted(|one| tour(1).sequence(one)).iter().map(|one| one.name).collect()
        }

        fn far_behind(&self) -> BTreeSet<Option<u64>> {
            let mut random = ChaCha8Rng::seed_from_u64(1);
            (0..50).map(|_| self.entry(named("far-behind"), &mut random).count()).collect()
        }
    }

    #[test]
    fn each_situation_comes_once_and_then_each_sequence() {
        let (mut itinerary, mut stops) = (Itinerary::of(&["conflict", "partial-network"]), Vec::new());
        for tour in (0..12).map(tour) {
            let first = itinerary.wanted(|one| tour.sequence(one))[0];
            stops.push((first, tour.sequence(first).expect("it is possible")));
            itinerary.plan(&stops[stops.len() - 1..]);
        }
        assert_eq!([stops[0].0.name, stops[1].0.name], ["conflict", "partial-network"]);
        let conflicts = stops.iter().filter(|(one, _)| one.name == "conflict").count();
        assert!(conflicts >= 8, "it has many more sequences: {stops:?}");
    }

    #[test]
    fn a_situation_is_given_up_only_if_its_fact_has_never_come() {
        let mut itinerary = Itinerary::of(&["split-vote", "rivals"]);
        itinerary.ended("rivals", 3, 0);
        assert_eq!(itinerary.names().len(), 2);
        itinerary.ended("rivals", 1, 0);
        assert_eq!(itinerary.names(), ["split-vote"]);
        assert!(itinerary.notes().any(|note| note.contains("stopped trying `rivals`")));
        itinerary.ended("split-vote", 1, 1);
        assert_eq!((itinerary.names().len(), itinerary.notes().count()), (2, 0));
    }

    #[test]
    fn the_writes_grow_until_a_snapshot_comes_and_then_stay() {
        let mut itinerary = Itinerary::of(&["far-behind"]);
        assert_eq!(itinerary.far_behind(), [None].into());
        itinerary.ended("far-behind", 2, 0);
        assert_eq!(itinerary.far_behind(), [Some(2560)].into());
        itinerary.ended("far-behind=2560ops", 2, 1);
        itinerary.ended("far-behind=2560ops", 2, 0);
        assert_eq!((itinerary.far_behind(), itinerary.names()), ([Some(2560)].into(), vec!["far-behind"]));
    }

    #[test]
    fn a_system_without_snapshots_gets_no_further_visit() {
        let mut itinerary = Itinerary::of(&["far-behind"]);
        itinerary.ended("far-behind", 2, 0);
        itinerary.ended("far-behind=2560ops", 2, 0);
        assert!(itinerary.names().is_empty());
    }

    #[test]
    fn restarts_become_more_frequent_where_they_were_needed_and_one_miss_costs_nothing() {
        let mut itinerary = Itinerary::of(&["far-behind"]);
        itinerary.ended("far-behind", 1, 1);
        itinerary.ended("far-behind", 2, 0);
        assert_eq!(itinerary.far_behind(), [None].into());
        itinerary.ended("far-behind", 2, 1);
        assert_eq!(itinerary.far_behind(), [None, Some(160)].into());
    }
}
