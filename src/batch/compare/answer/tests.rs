//! Whole comparisons of simulated builds. `--nocapture` shows the error rates.

use rafture_reports::comparison::{Build, Measure, Samples, Served, Service};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;

const TRIALS: usize = 2000;
const FAILURE: &str = "a/b";
const OTHERS: [&str; 3] = ["crash/x", "history/y", "liveness/z"];
const KINDS: [&str; 3] = ["cas", "read", "write"];
/// Of each kind in one run.
const OPERATIONS: usize = 40;

/// How a build behaves.
#[derive(Debug, Clone, Copy)]
struct Model {
    /// The chance of the failure in a run.
    failure: f64,
    /// The same for each of the [`OTHERS`].
    others: [f64; 3],
    role_of_others: Role,
    /// The chance that a run proves nothing.
    obstacle: f64,
    /// The mean share of each of the [`KINDS`] that gets no service. A run has between half of it and one and a half times as much.
    refused: [f64; 3],
    /// The factor for all times.
    slowdown: f64,
    /// All times of a run share a further factor of up to this.
    noise: f64,
}

const CORRECT: Model = Model {
    failure: 0.0,
    others: [0.0; 3],
    role_of_others: Role::Open,
    obstacle: 0.0,
    refused: [0.0; 3],
    slowdown: 1.0,
    noise: 1.0,
};
/// Like a real server on a busy machine.
const ROUGH: Model =
    Model { others: [0.01, 0.05, 0.2], obstacle: 0.05, refused: [0.02, 0.1, 0.3], noise: 1.5, ..CORRECT };

#[derive(Debug, Clone, Copy, PartialEq)]
enum Mode {
    Failure,
    /// The old build has run before, until it had enough failures.
    Bisection,
    Times,
}

fn sighting(side: Side, signature: &str, role: Role) -> Sighting {
    let (signature, sentence, example) = (signature.into(), "<b>".into(), "x".into());
    Sighting { side, signature, sentence, is_starved: false, role, has_moved: false, runs: 1, example }
}

impl Model {
    fn run(&self, side: Side, mode: Mode, random: &mut ChaCha8Rng) -> Observation {
        let others =
            OTHERS.iter().zip(self.others).map(|(&name, chance)| (name, chance, self.role_of_others));
        let all = others.chain([(FAILURE, self.failure, Role::Failure)]);
        let violations = Vec::from_iter(
            all.filter(|(_, chance, _)| random.random_bool(*chance))
                .map(|(name, _, role)| sighting(side, name, role)),
        );
        let burst = random.random_range(0.5..1.5);
        let service = KINDS.iter().zip(self.refused).map(|(&kind, refused)| {
            let mut draws = [0_u8; OPERATIONS];
            random.fill(&mut draws);
            let served = draws.iter().filter(|&&draw| f64::from(draw) / 256.0 >= refused * burst).count();
            (
                kind.to_owned(),
                Served { served, carried_out: served, stalled: 0, asked: OPERATIONS, is_blamed: false },
            )
        });
        let service = Service(service.collect());
        // A run with an outage is slow as well. One time in ten is doubled, as by a split vote.
        let outage = if violations.iter().any(|one| one.signature == OTHERS[2]) { 3.0 } else { 1.0 };
        let slowdown = outage * self.slowdown * self.noise.powf(random.random::<f64>().powi(4));
        let mut time =
            || slowdown * random.random_range(150.0..300.0) * if random.random_bool(0.1) { 2.0 } else { 1.0 };
        let measures = Measure::ALL.into_iter().filter(|_| mode == Mode::Times);
        let samples = Samples(measures.map(|measure| (measure, vec![time(), time()])).collect());
        let obstacle = random.random_bool(self.obstacle).then(|| "a fault has failed".into());
        Observation { has_started: true, violations, obstacle, samples, service }
    }
}

/// The time budget ends after `pairs_max` pairs.
fn compare(mode: Mode, [old, new]: [Model; 2], pairs_max: usize, random: &mut ChaCha8Rng) -> Evidence {
    let mut both = Evidence::default();
    (both.signature, both.is_bisecting) =
        ((mode != Mode::Times).then(|| FAILURE.into()), mode == Mode::Bisection);
    if both.is_alone() {
        both.reference.service = old.run(Side::Old, mode, random).service;
        while both.old.repeats.failed < Repeats::ENOUGH_FAILURES {
            both.old.repeats.count(random.random_bool(old.failure));
        }
    }
    for _ in 0..pairs_max {
        let mut run = |side, model: Model| {
            let run = model.run(side, mode, random);
            both.note_obstacle(side, &run);
            both.note_violations(&run);
            run
        };
        let (old, new) = ((mode != Mode::Bisection).then(|| run(Side::Old, old)), run(Side::New, new));
        both.add_pair(old, new);
        if !both.needs_more_runs() {
            break;
        }
    }
    both.conclude();
    both
}

fn compare_once(mode: Mode, builds: [Model; 2], pairs_max: usize) -> Evidence {
    compare(mode, builds, pairs_max, &mut ChaCha8Rng::seed_from_u64(1))
}

/// Checks that at most one in a hundred comparisons gives none of the `right` answers. Returns how many are `unknown`.
fn check(mode: Mode, builds: [Model; 2], right: &[Answer], trials: usize) -> usize {
    let (mut random, pairs_max) = (ChaCha8Rng::seed_from_u64(1), if mode == Mode::Times { 100 } else { 300 });
    let answers = (0..trials).map(|_| compare(mode, builds, pairs_max, &mut random).answer);
    let answers = Vec::from_iter(answers);
    let wrong = answers.iter().filter(|answer| !right.contains(answer)).count();
    let unknown = answers.iter().filter(|answer| **answer == Answer::Unknown).count();
    println!("{wrong} of {trials} wrong, {unknown} unknown: {mode:?} {builds:?}");
    assert!(100 * wrong <= trials, "{wrong} of {trials}: {mode:?} {builds:?}");
    unknown
}

fn check_equal_builds(rates: &[f64], trials: usize) {
    for (mode, failure) in rates.iter().flat_map(|&rate| [(Mode::Failure, rate), (Mode::Bisection, rate)]) {
        for build in [CORRECT, ROUGH] {
            check(mode, [Model { failure, ..build }; 2], &[Answer::StillThere, Answer::Unknown], trials);
        }
    }
    for noise in [1.0, 4.0] {
        check(Mode::Times, [Model { noise, ..CORRECT }; 2], &[Answer::Same], trials);
    }
    for build in [ROUGH, Model { others: [0.5; 3], ..ROUGH }] {
        check(Mode::Times, [build; 2], &[Answer::Same, Answer::Unknown], trials);
    }
    // Without the failure, only the budget ends the runs. That gives the other tests the most chances to be wrong.
    check(Mode::Failure, [ROUGH; 2], &[Answer::Unknown], trials / 2);
}

fn check_different_builds(trials: usize) {
    let noisy = Model { noise: 1.5, ..CORRECT };
    for (slowdown, right) in [(1.3, Answer::Worse), (0.7, Answer::Better)] {
        check(Mode::Times, [noisy, Model { slowdown, ..noisy }], &[right], trials);
    }
    let (bad, quick) = (Model { failure: 1.0, ..CORRECT }, Model { slowdown: 0.5, ..CORRECT });
    for new in [
        Model { others: [0.0, 1.0, 0.0], ..quick },
        Model { others: [0.7, 0.0, 0.0], ..quick },
        Model { refused: [0.0, 0.0, 0.7], ..quick },
        Model { refused: [0.0, 0.25, 0.0], ..quick },
    ] {
        check(Mode::Failure, [bad, new], &[Answer::Worse], trials);
        check(Mode::Times, [CORRECT, new], &[Answer::Worse], trials);
        check(Mode::Bisection, [bad, new], &[Answer::Unknown], trials);
    }
    // The budget can end while only the new build has shown the rarest violation.
    let unknown = check(
        Mode::Failure,
        [Model { failure: 0.3, ..ROUGH }, ROUGH],
        &[Answer::Fixed, Answer::Unknown],
        trials,
    );
    assert!(10 * unknown <= trials, "{unknown} of {trials}");
}

#[test]
fn equal_builds_get_the_right_answer() {
    check_equal_builds(&[0.33], 100);
}

#[test]
fn different_builds_get_the_right_answer() {
    check_different_builds(100);
}

#[test]
#[ignore = "second tier: many trials"]
fn the_answer_is_wrong_in_less_than_one_percent() {
    check_equal_builds(&[0.03, 0.1, 0.2, 0.33, 0.5, 0.9], TRIALS);
    check_different_builds(TRIALS);
}

#[test]
fn no_budget_is_so_short_that_a_worse_build_passes() {
    let (bad, quick) = (Model { failure: 1.0, ..CORRECT }, Model { slowdown: 0.5, ..CORRECT });
    for new in [Model { others: [1.0, 0.0, 0.0], ..quick }, Model { refused: [0.3, 0.0, 0.0], ..quick }] {
        for (mode, old) in [(Mode::Failure, bad), (Mode::Bisection, bad), (Mode::Times, CORRECT)] {
            for pairs in 0..20 {
                let both = compare_once(mode, [old, new], pairs);
                assert!(matches!(both.answer, Answer::Unknown | Answer::Worse), "{}", both.sentence);
            }
        }
    }
}

#[test]
fn the_sentence_says_what_speaks_against_the_new_build() {
    let bad = Model { failure: 1.0, ..CORRECT };
    let crashing = |build| Model { others: [1.0, 0.0, 0.0], ..build };
    let accepted = |build| Model { role_of_others: Role::Accepted, ..crashing(build) };
    let (rare, slow) = (Model { others: [0.3, 0.0, 0.0], ..CORRECT }, Model { slowdown: 3.0, ..CORRECT });
    for (mode, builds, pairs, start) in [
        (Mode::Failure, [accepted(bad), accepted(CORRECT)], 99, "fixed: the old build failed 5 of 5 runs"),
        (Mode::Failure, [crashing(bad), CORRECT], 99, "fixed: the old build failed 5 of 5 runs"),
        (
            Mode::Failure,
            [bad, crashing(CORRECT)],
            99,
            "worse: the new build had `crash/x` in 7 of 7 runs, the old one in 0 (hint",
        ),
        (
            Mode::Failure,
            [bad, crashing(CORRECT)],
            3,
            "cannot tell: only the new build had `crash/x`, but 3 runs",
        ),
        (
            Mode::Failure,
            [crashing(bad), crashing(CORRECT)],
            99,
            "cannot tell: both builds had `crash/x`, so 6 runs",
        ),
        (
            Mode::Failure,
            [bad, Model { obstacle: 1.0, ..CORRECT }],
            99,
            "cannot tell: 6 runs of the new build proved nothing",
        ),
        (Mode::Bisection, [bad, rare], 99, "cannot tell: this build had another violation"),
        (
            Mode::Times,
            [CORRECT, Model { refused: [0.0, 0.0, 2.0], ..CORRECT }],
            99,
            "worse: the share of `write` operations that succeed went from 100.0 % to 0.0 %",
        ),
        (Mode::Times, [crashing(CORRECT), crashing(slow)], 99, "worse: the recovery time"),
        (Mode::Times, [crashing(CORRECT), CORRECT], 99, "no difference"),
        (Mode::Times, [CORRECT, Model { obstacle: 0.4, ..CORRECT }], 99, "cannot tell: "),
    ] {
        let Comparison { sentence, .. } = compare_once(mode, builds, pairs).comparison;
        assert!(sentence.starts_with(start), "{sentence}");
        assert_eq!(
            sentence.contains("`crash/x`") && !sentence.contains("also had"),
            sentence.contains("the line `crash/x  # WHY`"),
            "{sentence}"
        );
    }
    let Comparison { sentence, .. } = compare_once(Mode::Times, [rare; 2], 99).comparison;
    assert!(
        sentence.starts_with("no difference") && sentence.ends_with("both builds also had `crash/x`"),
        "{sentence}"
    );
}

fn of_failure([old, new]: [(u64, u64); 2]) -> Evidence {
    let build = |(failed, runs)| Build { repeats: Repeats { failed, runs }, ..Build::default() };
    let comparison = Comparison {
        signature: Some(FAILURE.into()),
        old: build(old),
        new: build(new),
        seconds: 60.0,
        ..Comparison::default()
    };
    Evidence { comparison, ..Evidence::default() }
}

#[test]
fn the_sentence_has_the_numbers() {
    for (counts, expected) in [
        ([(9, 14), (0, 14)], "fixed: the old build failed 9 of 14 runs, the new one 0 of 14"),
        ([(9, 14), (1, 14)], "still there: the old build failed 9 of 14 runs, the new one 1 of 14"),
        (
            [(2, 14), (0, 14)],
            "cannot tell: the old build failed 2 of 14 runs, the new one 0 of 14; an answer would take about 4 minutes",
        ),
        ([(0, 900), (0, 900)], "cannot tell: the old build failed 0 of 900 runs"),
    ] {
        let mut both = of_failure(counts);
        both.conclude();
        assert!(both.sentence.starts_with(expected), "{}", both.sentence);
    }
}

#[test]
fn one_violation_that_only_the_new_build_has_opens_the_answer_again() {
    let mut both = compare_once(Mode::Times, [CORRECT, Model { slowdown: 0.5, ..CORRECT }], 99);
    both.new.name = "<b>|".into();
    for (side, answer) in [(Side::New, Answer::Unknown), (Side::Old, Answer::Better)] {
        both.violations.push(sighting(side, OTHERS[0], Role::Open));
        both.conclude();
        assert_eq!((both.answer, both.needs_more_runs()), (answer, answer == Answer::Unknown));
    }
    for (name, text) in both.files() {
        assert!(name == "comparison.json" || !text.replace("\\<", "").contains("<b>"), "{name}");
    }
}

#[test]
fn a_failure_on_an_overloaded_machine_leaves_the_answer_open() {
    let mut both = of_failure([(9, 14), (0, 14)]);
    both.violations.push(Sighting { is_starved: true, ..sighting(Side::New, FAILURE, Role::Failure) });
    both.conclude();
    assert!(both.answer == Answer::Unknown && both.sentence.contains("overloaded"), "{}", both.sentence);
}

#[test]
fn the_row_of_a_figure_does_not_claim_that_the_builds_are_equal() {
    let both = compare_once(Mode::Times, [CORRECT; 2], 99);
    let (_, summary) = both.files().into_iter().find(|(name, _)| *name == "summary.md").expect("a summary");
    let row = summary.lines().find(|line| line.contains("after a pause |")).expect("a row");
    assert!(row.contains("no proven change"), "{summary}");
}

#[test]
fn the_json_has_its_keys() {
    let json = serde_json::json!(compare_once(Mode::Times, [ROUGH; 2], 20).comparison);
    for (place, keys) in [
        ("", "answer sentence signature old new is_bisecting figures violations seconds folder"),
        ("/new", "name command failed runs inconclusive obstacle"),
        ("/figures/write", "old_ms new_ms ratio interval pairs"),
        ("/violations/0", "side signature sentence is_starved runs example"),
    ] {
        for key in keys.split(' ') {
            assert!(json.pointer(&format!("{place}/{key}")).is_some(), "{place}/{key}: {json:#}");
        }
    }
}
