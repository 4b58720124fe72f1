//! What a night has learned from its runs so far, and what a further run is therefore worth.

use std::collections::BTreeMap;

use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::StoredEntry;
use rafture_reports::campaign::coverage::Coverage;
use rafture_reports::campaign::failures::{Example, Features};

/// A failure with so many runs needs no further example.
pub(super) const EXAMPLES: usize = 3;
/// No kind of run is given up entirely, because another bug may be behind the frequent one.
const WORTH_MIN: f64 = 0.02;
/// Each feature begins as if it had so many average runs.
const PRIOR_RUNS: f64 = 2.5;

/// How often the night aims at one file. Some points exist only once in the life of a node.
const AIMS_MAX: u32 = 4;

/// A signature, and the line of the known failures that accepts it.
pub(super) type Key = (String, Option<usize>);

#[derive(Default)]
pub(super) struct Tally {
    /// The number of its runs, and the features that all of them have.
    failures: BTreeMap<Key, (usize, Features)>,
    /// By feature: its runs, and those of them that were of use.
    runs: BTreeMap<String, (f64, f64)>,
    /// The same for all runs.
    all: (f64, f64),
    /// Also of earlier nights.
    pub(super) coverage: Coverage,
    /// By the pattern of their name.
    files: BTreeMap<String, File>,
    /// The features with which a cluster has served.
    pub(super) working: Features,
}

/// A file with crash points.
#[derive(Default)]
struct File {
    /// The cheapest run that has used it, and the cost of that run.
    example: Option<(Example, u64)>,
    aims: u32,
}

/// The seconds of all its nodes.
pub(super) fn cost(run: &StoredEntry) -> u64 {
    let nodes = run.facts.example.features.iter().find_map(|one| one.strip_prefix("nodes=")?.parse().ok());
    (run.entry.seconds * nodes.unwrap_or(1.0)) as u64
}

fn flag<'a>(example: &'a Example, name: &str) -> Option<&'a String> {
    example.flags.iter().find(|flag| flag.0 == name).map(|flag| &flag.1)
}

impl Tally {
    pub(super) fn runs_with(&self, key: &Key) -> usize {
        self.failures.get(key).map_or(0, |(runs, _)| *runs)
    }

    /// `keys` are the failures of the run.
    pub(super) fn add(&mut self, run: &StoredEntry, keys: &[Key]) {
        let features = &run.facts.example.features;
        let is_repetition = !keys.is_empty() && keys.iter().all(|key| self.runs_with(key) >= EXAMPLES);
        for key in keys {
            let (runs, common) = self.failures.entry(key.clone()).or_insert_with(|| (0, features.clone()));
            (*runs, *common) = (*runs + 1, &*common & features);
        }
        self.all = (self.all.0 + 1.0, self.all.1 + f64::from(run.entry.is_conclusive() && !is_repetition));
        for feature in features {
            // A workload that shows one bug in most runs is often the only one that can show others.
            let is_useful = run.entry.is_conclusive() && (!is_repetition || feature.starts_with("workload="));
            let (runs, useful) = self.runs.entry(feature.clone()).or_default();
            (*runs, *useful) = (*runs + 1.0, *useful + f64::from(u8::from(is_useful)));
        }
        if run.entry.throughput > 0.0 {
            // Only a valid run shows that its faults had an effect.
            self.working.extend(
                features
                    .iter()
                    .filter(|one| one.contains('=') || run.entry.verdict == Verdict::Valid)
                    .cloned(),
            );
        }
        self.coverage.add(&run.facts.reached);
        self.note_files(run);
    }

    fn note_files(&mut self, run: &StoredEntry) {
        let example = &run.facts.example;
        match (flag(example, "files"), run.entry.is_conclusive()) {
            // An aimed run is no example for other files, or all aimed runs would descend from a few.
            (Some(_), true) | (None, false) => {}
            // Its example does not repeat well, so the other files also wait for a new one.
            (Some(aimed), false) => {
                for (name, file) in &mut self.files {
                    file.aims += u32::from(name == aimed) * AIMS_MAX / 2;
                    file.example.take_if(|(other, _)| flag(other, "seed") == flag(example, "seed"));
                }
            }
            (None, true) => {
                for name in run.facts.reached.crash_points.keys() {
                    let file = self.files.entry(name.clone()).or_default();
                    if file.example.as_ref().is_none_or(|(_, least)| cost(run) <= *least) {
                        file.example = Some((example.clone(), cost(run)));
                    }
                }
            }
        }
    }

    /// Between 0 and 1. It is low if such runs prove nothing, or have what a frequent failure needs.
    pub(super) fn worth(&self, features: &Features) -> f64 {
        // A failure that needs no feature lowers all shares alike. Without the mean, each untried feature would then look better.
        let mean = (self.all.1 + PRIOR_RUNS) / (self.all.0 + PRIOR_RUNS);
        let shares = features
            .iter()
            .filter_map(|feature| self.runs.get(feature))
            .map(|(runs, useful)| (useful / mean + PRIOR_RUNS) / (runs + PRIOR_RUNS));
        let is_avoidable = |need: &String| {
            !need.starts_with("workload=") && !need.starts_with("system=") && need != "nodes=3"
        };
        let mut frequent = self.failures.values().filter(|(runs, _)| *runs >= EXAMPLES);
        let repeats = frequent.any(|(_, needs)| needs.is_subset(features) && needs.iter().any(is_avoidable));
        (shares.fold(1.0, f64::min).powi(3) * if repeats { 0.3 } else { 1.0 }).max(WORTH_MIN)
    }

    /// The next file with a crash point that was never hit, and a run that uses it. The files take turns.
    pub(super) fn next_file(&mut self) -> Option<(String, Example)> {
        let unhit = |file: &str| self.coverage.crash_points[file].values().filter(|hits| **hits == 0).count();
        let open = self.files.iter_mut().filter(|(name, file)| {
            file.example.is_some() && file.aims < AIMS_MAX && unhit(name) > 0 && *name != "."
        });
        let (name, file) = open.min_by_key(|(name, file)| (file.aims, std::cmp::Reverse(unhit(name))))?;
        file.aims += 1;
        let (example, cost) = file.example.as_mut()?;
        // Any later run replaces it, because other settings reach other points.
        *cost = u64::MAX;
        Some((name.clone(), example.clone()))
    }
}

#[cfg(test)]
mod tests {
    use rafture_reports::campaign::Entry;

    use super::*;

    fn run(verdict: Verdict, features: &str) -> StoredEntry {
        let entry =
            Entry { verdict, ..Entry::broken(0, String::new(), "", String::new(), String::new(), 0.0) };
        let mut run = StoredEntry::new(entry, None);
        run.facts.example.features = features.split(' ').map(Into::into).collect();
        run
    }

    #[test]
    fn a_night_draws_around_a_frequent_failure_only_after_some_examples() {
        let mut tally = Tally::default();
        let worth = |tally: &Tally, features: &str| {
            tally.worth(&run(Verdict::Valid, features).facts.example.features)
        };
        for features in ["kill pause", "kill loss", "kill"] {
            assert!(worth(&tally, "kill") > 0.99);
            tally.add(&run(Verdict::Invalid, features), &[("a/b".into(), None)]);
            tally.add(&run(Verdict::Vacuous, "hold"), &[]);
        }
        assert!(
            worth(&tally, "kill delay") < 0.5
                && worth(&tally, "hold") < 0.1
                && worth(&tally, "pause loss") > 0.99
        );
    }

    #[test]
    fn a_failure_that_needs_no_feature_does_not_drive_the_night_to_rare_ones() {
        let mut tally = Tally::default();
        for features in ["kill", "pause"].repeat(20) {
            tally.add(&run(Verdict::Invalid, features), &[("a/b".into(), None)]);
            tally.add(&run(Verdict::Valid, features), &[]);
        }
        assert!(tally.worth(&["kill".into()].into()) > 0.8 * tally.worth(&["nodes=7".into()].into()));
    }

    #[test]
    fn an_aim_repeats_the_cheapest_run_until_that_proves_nothing() {
        let mut tally = Tally::default();
        for nodes in ["5", "1", "7"] {
            let mut run = run(Verdict::Valid, &format!("nodes={nodes}"));
            (run.entry.seconds, run.facts.example.flags) = (10.0, vec![("seed".into(), nodes.into())]);
            run.facts.reached.crash_points =
                ["a", "b"].map(|file| (file.into(), [("sync".into(), 0)].into())).into();
            tally.add(&run, &[]);
        }
        let (file, example) = tally.next_file().expect("an aim");
        assert!(example.features.contains("nodes=1"));
        let mut futile = run(Verdict::Vacuous, "nodes=1");
        futile.facts.example.flags = [example.flags, vec![("files".into(), file)]].concat();
        tally.add(&futile, &[]);
        assert!(tally.next_file().is_none());
    }

    #[test]
    fn files_take_turns_until_their_crash_points_are_hit() {
        let mut tally = Tally::default();
        let reach = |tally: &mut Tally, file: &str, hits| {
            let mut run = run(Verdict::Valid, "crash-point");
            run.facts.reached.crash_points.insert(file.into(), [(format!("sync {file}"), hits)].into());
            tally.add(&run, &[]);
            tally.next_file().map(|(file, _)| file).unwrap_or_default()
        };
        let aimed =
            [("a", 0), ("b", 0), ("a", 1), ("b", 1)].map(|(file, hits)| reach(&mut tally, file, hits));
        assert_eq!(aimed, ["a", "b", "b", ""]);
    }
}
