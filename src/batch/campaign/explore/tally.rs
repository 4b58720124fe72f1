//! What a night has learned from its runs so far, and what a further run is therefore worth.

use std::collections::{BTreeMap, BTreeSet};

use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::coverage::Coverage;
use rafture_reports::campaign::{Entry, Feature, Features, is_conclusive};
use rafture_reports::results::violations::Kind;

/// A failure with so many runs needs no further example.
pub(super) const EXAMPLES: usize = 3;
/// A frequent failure is in at least this share of the runs with one of its features.
const FREQUENT_SHARE: f64 = 0.25;
/// No kind of run is given up entirely, because another bug may be behind the frequent one.
const WORTH_MIN: f64 = 0.02;
/// A run is chosen among only a few candidates. So a feature that wastes half of its runs must lose much more than half of its worth.
const WORTH_POWER: i32 = 3;
/// The worth of a run that has all the features of a frequent failure. It does not always fail, so it keeps a part.
const REPETITION_WORTH: f64 = 0.3;
/// Each feature begins as if it had so many average runs.
const PRIOR_RUNS: f64 = 2.5;

/// The violations that end a run although its cluster still works. A crash is not among them: a run could then only wait for the dead node.
const PASSABLE: [Kind; 3] = [Kind::History, Kind::Rule, Kind::Checks];

/// A signature, and the line of the known failures that accepts it.
pub(super) type Key = (String, Option<usize>);

#[derive(Default)]
pub(super) struct Tally {
    /// The number of its runs, and the features that all of them have.
    failures: BTreeMap<Key, (usize, Features)>,
    features: BTreeMap<Feature, Usage>,
    /// The runs with a [`PASSABLE`] violation.
    passable_runs: usize,
    /// By [`workload`]: its runs, and those of them that did not only repeat failures.
    workloads: BTreeMap<String, (f64, f64)>,
    /// Also of earlier nights.
    pub(super) coverage: Coverage,
    /// The words of the features with which a cluster has served.
    pub(super) working: BTreeSet<String>,
}

/// The runs that have one feature.
#[derive(Default)]
struct Usage {
    /// By [`workload`].
    runs: BTreeMap<String, f64>,
    useful: f64,
}

/// The seconds of all its nodes.
pub(super) fn cost(run: &Entry) -> u64 {
    (run.seconds * run.facts.example.features.nodes().unwrap_or(1) as f64) as u64
}

/// All mixes count as one workload, because the same mix is seldom drawn twice.
fn workload(features: &Features) -> &str {
    match Vec::from_iter(features.workloads())[..] {
        [only] => only,
        _ => "",
    }
}

impl Tally {
    pub(super) fn runs_with(&self, key: &Key) -> usize {
        self.failures.get(key).map_or(0, |(runs, _)| *runs)
    }

    /// Whether further runs should continue past a violation, because the night has enough runs that end at one.
    pub(super) fn should_keep_going(&self) -> bool {
        self.passable_runs >= EXAMPLES
    }

    /// `keys` are the failures of the run, and `verdict` is without the accepted ones.
    pub(super) fn add(&mut self, run: &Entry, verdict: Verdict, keys: &[Key]) {
        let features = &run.facts.example.features;
        let has = |kind| run.facts.violations.iter().any(|one| one.kind == kind);
        self.passable_runs += usize::from(PASSABLE.into_iter().any(has));
        let is_repetition = !keys.is_empty() && keys.iter().all(|key| self.runs_with(key) >= EXAMPLES);
        for key in keys {
            let (runs, common) = self.failures.entry(key.clone()).or_insert_with(|| (0, features.clone()));
            *runs += 1;
            common.retain(|one| features.contains(one));
        }
        self.note_features(features, is_conclusive(verdict), is_repetition);
        if run.throughput > 0.0 {
            // Only a valid run shows that its faults had an effect.
            self.working.extend(
                features
                    .iter()
                    .filter(|one| one.is_setting() || verdict == Verdict::Valid)
                    .map(Feature::to_string),
            );
        }
        self.coverage.add(&run.facts.reached);
    }

    fn note_features(&mut self, features: &Features, is_conclusive: bool, is_repetition: bool) {
        let workload = workload(features);
        let (runs, fresh) = self.workloads.entry(workload.into()).or_default();
        (*runs, *fresh) = (*runs + 1.0, *fresh + f64::from(!is_repetition));
        for name in features.iter() {
            let feature = self.features.entry(name.clone()).or_default();
            *feature.runs.entry(workload.into()).or_default() += 1.0;
            feature.useful += f64::from(is_conclusive && !is_repetition);
        }
    }

    /// Between 0 and 1. It is low if such runs prove nothing, or have what a frequent failure needs.
    pub(super) fn worth(&self, features: &Features) -> f64 {
        // A feature is compared with other runs of the same workloads, so no fault is blamed for a workload that always fails.
        // Nor is that workload: often no other one can show the remaining bugs.
        let shares = features.iter().filter_map(|name| self.features.get(name)).map(|feature| {
            let expected = feature.runs.iter().map(|(workload, runs)| {
                let (all, fresh) = self.workloads[workload];
                runs * fresh / all
            });
            (feature.useful + PRIOR_RUNS) / (expected.sum::<f64>() + PRIOR_RUNS)
        });
        let is_avoidable =
            |need: &Feature| !matches!(need, Feature::Workload(_) | Feature::System(_) | Feature::Nodes(3));
        let mut frequent = self.failures.values().filter(|(runs, needs)| self.is_frequent(*runs, needs));
        let repeats = frequent.any(|(_, needs)| needs.is_subset(features) && needs.iter().any(is_avoidable));
        (shares.fold(1.0, f64::min).powi(WORTH_POWER) * if repeats { REPETITION_WORTH } else { 1.0 })
            .max(WORTH_MIN)
    }

    /// A rare failure also gets its examples in time. But it hides little, and other bugs are often near it.
    fn is_frequent(&self, runs: usize, needs: &Features) -> bool {
        let mut features = needs.iter().filter_map(|name| self.features.get(name));
        runs >= EXAMPLES && features.any(|one| runs as f64 >= FREQUENT_SHARE * one.runs.values().sum::<f64>())
    }
}

#[cfg(test)]
mod tests {
    use rafture_reports::results::violations::Violation;

    use super::*;

    impl Tally {
        fn note(&mut self, run: &Entry, keys: &[Key]) {
            self.add(run, run.verdict, keys);
        }
    }

    fn run(verdict: Verdict, features: &str) -> Entry {
        let mut run =
            Entry { verdict, ..Entry::broken(0, String::new(), "", String::new(), String::new(), 0.0) };
        run.facts.example.features = features.split(' ').collect();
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
            tally.note(&run(Verdict::Invalid, features), &[("a/b".into(), None)]);
            tally.note(&run(Verdict::Vacuous, "hold"), &[]);
        }
        assert!(
            worth(&tally, "kill delay") < 0.5
                && worth(&tally, "hold") < 0.1
                && worth(&tally, "pause loss") > 0.99
        );
    }

    #[test]
    fn runs_keep_going_after_three_violations_that_ended_a_working_cluster() {
        let after_each_run = |kind| {
            let (mut tally, mut failed) = (Tally::default(), run(Verdict::Invalid, "kill"));
            failed.facts.violations = Violation::distinct(vec![Violation::new(kind, "name", "evidence")]);
            [(); 3].map(|()| {
                tally.note(&failed, &[]);
                tally.should_keep_going()
            })
        };
        for kind in [Kind::History, Kind::Rule, Kind::Checks] {
            assert_eq!(after_each_run(kind), [false, false, true], "{kind:?}");
        }
        for kind in [Kind::Crash, Kind::Start, Kind::Assertions, Kind::Liveness] {
            assert_eq!(after_each_run(kind), [false; 3], "{kind:?}");
        }
    }

    #[test]
    fn a_failure_that_needs_no_feature_does_not_drive_the_night_to_rare_ones() {
        let mut tally = Tally::default();
        for features in ["kill", "pause"].repeat(20) {
            tally.note(&run(Verdict::Invalid, features), &[("a/b".into(), None)]);
            tally.note(&run(Verdict::Valid, features), &[]);
        }
        assert!(
            tally.worth(&Features::from_iter(["kill"]))
                > 0.8 * tally.worth(&Features::from_iter(["nodes=7"]))
        );
    }

    #[test]
    fn a_fault_is_not_avoided_for_a_rare_failure_or_for_a_workload_that_always_fails() {
        let mut tally = Tally::default();
        let mut add = |count, features, signature: Option<&str>| {
            let verdict = signature.map_or(Verdict::Valid, |_| Verdict::Invalid);
            let keys = Vec::from_iter(signature.map(|signature| (signature.into(), None)));
            (0..count).for_each(|_| tally.note(&run(verdict, features), &keys));
        };
        add(20, "workload=set kill", None);
        add(3, "workload=set kill", Some("rare"));
        add(20, "workload=log pause", Some("always"));
        add(5, "workload=log", Some("always"));
        for feature in ["kill", "pause", "workload=log"] {
            assert!(tally.worth(&Features::from_iter(["workload=set", feature])) > 0.9, "{feature}");
        }
    }
}
