//! What the runs of a night say about the cause of one failure: what it comes with, and what only its runs log.

use std::collections::{BTreeMap, BTreeSet};

use rafture_checker::sorting::SharedSort;
use rafture_checker::verdict::Verdict;
use serde::{Deserialize, Serialize};

use super::failures::Shrunk;
use super::{Entry, Feature, Features};
use crate::timeline::Timeline;
use crate::timeline::logs::{Level, LoggedError};
use crate::wording::counted;

/// The most lines that are quoted for one failure, or for the whole night.
const ERRORS_MAX: usize = 3;
/// So many copies of a run are the load under which a failure is repeated.
const COPIES: usize = 4;

/// What each passed run has logged, if its logs were read.
fn passed_errors(all: &[Entry]) -> impl Iterator<Item = &Vec<LoggedError>> + Clone {
    all.iter().filter(|run| run.verdict == Verdict::Valid).filter_map(|run| run.facts.errors.as_ref())
}

/// An error that passed runs log too explains nothing.
pub fn without_usual_errors(mut story: Timeline, all: &[Entry]) -> Timeline {
    story.errors.retain(|error| passed_errors(all).flatten().all(|usual| usual.shape != error.shape));
    story
}

/// The same for all runs with one signature.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Circumstances {
    /// What all of these runs have, and some other run of the night lacks.
    always: Features,
    /// Their cluster sizes, such as `nodes=3`.
    sizes: Features,
    /// What the first of them has, and a trial with the same failure lacks.
    ruled_out: Features,
    /// What they log, and no passed run does.
    pub(super) errors: Vec<SharedError>,
    /// The passed runs whose logs were read.
    passed_runs: usize,
    /// Whether it came only on an overloaded machine, and not in each trial.
    may_need_load: bool,
}

/// An error or a warning that several runs may have logged. Its count is their sum.
#[derive(Debug, Serialize, Deserialize)]
pub struct SharedError {
    #[serde(flatten)]
    pub(super) error: LoggedError,
    pub(super) runs: u64,
}

impl Circumstances {
    /// `own` are the runs with the failure. `shrunk` is its smallest run, with the run from which the trials began.
    pub fn of(own: &[&Entry], all: &[Entry], shrunk: Option<(&Entry, &Shrunk)>) -> Circumstances {
        let features = || own.iter().map(|run| &run.facts.example.features);
        let is_shared = |feature: &&Feature| features().all(|other| other.contains(*feature));
        let is_telling =
            |feature: &&Feature| all.iter().any(|run| !run.facts.example.features.contains(*feature));
        let passed = passed_errors(all);
        let usual = BTreeSet::from_iter(passed.clone().flatten().map(|error| error.shape));
        let repeated = shrunk.filter(|(_, shrunk)| shrunk.failed > 0);
        let ruled_out = repeated
            .map(|(first, shrunk)| {
                Features::from_iter(
                    first.facts.example.features.difference(&shrunk.example.features).cloned(),
                )
            })
            .unwrap_or_default();
        let passed_runs = passed.count();
        Circumstances {
            always: features()
                .take(1)
                .flat_map(|first| first.iter())
                .filter(is_shared)
                .filter(is_telling)
                .filter(|one| !ruled_out.contains(*one))
                .cloned()
                .collect(),
            sizes: features()
                .chain(repeated.map(|(_, shrunk)| &shrunk.example.features))
                .filter_map(Features::nodes)
                .map(Feature::Nodes)
                .collect(),
            ruled_out,
            errors: shared_errors(own.iter().copied(), |error| {
                passed_runs > 0 && !usual.contains(&error.shape)
            }),
            passed_runs,
            may_need_load: own.iter().all(|run| run.is_overloaded)
                && shrunk.is_some_and(|(_, shrunk)| shrunk.failed < shrunk.tries),
        }
    }

    /// One sentence for each thing that is known. `command` repeats the failure.
    pub(super) fn notes(&self, runs: usize, command: &str) -> Vec<String> {
        let listed = |all: &Features| (!all.is_empty()).then(|| format!("`{}`", all.words().join("`, `")));
        // One run has much that has nothing to do with its failure.
        let always = listed(&self.always)
            .filter(|_| runs > 1)
            .map(|all| format!("All {runs} runs with it had {all}."));
        let sizes =
            listed(&self.sizes).filter(|_| self.sizes.len() > 1).map(|all| format!("It came with {all}."));
        let ruled_out =
            listed(&self.ruled_out).map(|all| format!("Trials have shown that it does not need {all}."));
        let needs =
            [always, sizes, ruled_out].into_iter().flatten().reduce(|all, next| format!("{all} {next}"));
        let load = self.may_need_load.then(|| {
            format!("Each run with it was on an overloaded machine, so it may need load. To repeat it under load: `seq {COPIES} | xargs -P {COPIES} -I @@ {command}`")
        });
        needs.into_iter().chain(load).collect()
    }

    /// For each of the errors: a sentence that counts it, and the line.
    pub(super) fn quotes(&self, runs: usize) -> Vec<(String, &str)> {
        let passed = counted(self.passed_runs as u64, "passed run");
        let sentence = |SharedError { error, runs: own }: &SharedError| {
            format!(
                "Logged {} in {own} of {} with it, and in none of {passed}",
                counted(error.count, "time"),
                counted(runs as u64, "run")
            )
        };
        self.errors.iter().map(|one| (sentence(one), &*one.error.line)).collect()
    }
}

/// The errors that most runs of a night have, without the warnings.
pub fn frequent_errors(all: &[Entry]) -> Vec<SharedError> {
    shared_errors(all.iter(), |error| error.level == Level::Error)
}

/// The errors that most of these runs have.
fn shared_errors<'r>(
    runs: impl Iterator<Item = &'r Entry>,
    is_wanted: impl Fn(&LoggedError) -> bool,
) -> Vec<SharedError> {
    let mut all = BTreeMap::new();
    for error in runs.filter_map(|run| run.facts.errors.as_ref()).flatten().filter(|error| is_wanted(error)) {
        let first = || SharedError { error: LoggedError { count: 0, ..error.clone() }, runs: 0 };
        let sum = all.entry(error.shape).or_insert_with(first);
        (sum.runs, sum.error.count) = (sum.runs + 1, sum.error.count + error.count);
        if sum.error.line.is_empty() {
            sum.error.line.clone_from(&error.line);
        }
    }
    let mut all = Vec::from_iter(all.into_values().filter(|one| !one.error.line.is_empty()));
    all.order_by_key(|one| {
        (std::cmp::Reverse(one.runs), one.error.level, std::cmp::Reverse(one.error.count))
    });
    all.truncate(ERRORS_MAX);
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::failures::Example;
    use crate::sample;

    fn example(features: &str) -> Example {
        Example { features: features.split(' ').collect(), ..Example::default() }
    }

    /// Each letter of `errors` is one error.
    fn run(verdict: Verdict, features: &str, errors: &str) -> Entry {
        let mut run = Entry { verdict, ..Entry::of(0, String::new(), &sample::results()) };
        let error = |letter: char| LoggedError {
            shape: letter.into(),
            level: Level::Error,
            count: 5,
            line: letter.into(),
            node: "n1".into(),
        };
        (run.facts.example, run.facts.errors) =
            (example(features), Some(errors.chars().map(error).collect()));
        run
    }

    #[test]
    fn a_failure_has_what_its_runs_share_and_the_passed_ones_lack() {
        let all = [
            run(Verdict::Invalid, "system=a nodes=3 kill pause loss", "ab"),
            run(Verdict::Invalid, "system=a nodes=5 kill pause", "abc"),
            run(Verdict::Valid, "system=a nodes=3 delay", "a"),
            run(Verdict::Harness, "system=a nodes=3", "b"),
        ];
        let shrunk =
            Shrunk { example: example("system=a nodes=3 kill"), failed: 2, tries: 3, ..Shrunk::default() };
        let found = Circumstances::of(&[&all[0], &all[1]], &all, Some((&all[0], &shrunk)));
        assert_eq!(
            found.notes(2, "run"),
            [
                "All 2 runs with it had `kill`. It came with `nodes=3`, `nodes=5`. Trials have shown that it does not need `loss`, `pause`."
            ]
        );
        assert_eq!(
            found.quotes(2)[0],
            ("Logged 10 times in 2 of 2 runs with it, and in none of 1 passed run".into(), "b")
        );
        assert!(
            Circumstances::of(&[&all[0]], &all[..2], None).errors.is_empty(),
            "without a passed run, nothing is special"
        );
        let story = Timeline { errors: all[1].facts.errors.clone().expect("errors"), ..Timeline::default() };
        assert_eq!(
            String::from_iter(without_usual_errors(story, &all).errors.into_iter().map(|one| one.line)),
            "bc"
        );
    }
}
