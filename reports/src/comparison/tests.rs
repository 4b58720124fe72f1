//! Whole comparisons on simulated outcomes. `--nocapture` shows the error rates.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::times::Measure;
use super::*;

const TRIALS: usize = 10_000;

fn of_failure([old, new]: [(u64, u64); 2]) -> Comparison {
    let build = |(failed, runs)| Build { repeats: Repeats { failed, runs }, ..Build::default() };
    Comparison {
        signature: Some("a/b".into()),
        old: build(old),
        new: build(new),
        seconds: 60.0,
        ..Comparison::default()
    }
}

/// The share of the trials that are wrong.
fn wrong_share(name: &str, trials: usize, is_wrong: impl Fn(&mut ChaCha8Rng) -> bool) -> f64 {
    let mut random = ChaCha8Rng::seed_from_u64(1);
    let wrong = (0..trials).filter(|_| is_wrong(&mut random)).count();
    println!("{name}: {wrong} of {trials} wrong");
    wrong as f64 / trials as f64
}

#[test]
fn an_unchanged_build_is_called_fixed_in_less_than_one_percent() {
    for (rate, is_bisecting) in
        [0.03, 0.1, 0.2, 0.33, 0.5, 0.9].into_iter().flat_map(|rate| [(rate, false), (rate, true)])
    {
        let share = wrong_share(&format!("rate {rate}, bisecting {is_bisecting}"), TRIALS, |random| {
            let mut both = of_failure([(0, 0); 2]);
            while is_bisecting && both.old.repeats.failed < Repeats::ENOUGH_FAILURES {
                both.old.repeats.count(random.random_bool(rate));
            }
            while !both.is_decided() {
                if !is_bisecting {
                    both.old.repeats.count(random.random_bool(rate));
                }
                both.new.repeats.count(random.random_bool(rate));
            }
            both.answer_for_failure() == Answer::Fixed
        });
        assert!(share <= 0.01, "{rate}: {share}");
    }
}

/// All times of a run share a slowdown of up to `noise`. One time in ten is doubled, as by a split vote.
fn of_times(random: &mut ChaCha8Rng, ratio: f64, noise: f64) -> Comparison {
    let mut run = |ratio: f64| {
        let slowdown = ratio * noise.powf(random.random::<f64>().powi(4));
        let mut time =
            || slowdown * random.random_range(150.0..300.0) * if random.random_bool(0.1) { 2.0 } else { 1.0 };
        Samples(Measure::ALL.map(|measure| (measure, vec![time(), time()])).into())
    };
    let mut both = Comparison::default();
    while !both.is_decided() && both.new.repeats.runs < 100 {
        both.times.add(run(1.0), run(ratio));
        both.new.repeats.count(false);
    }
    both.conclude();
    both
}

fn check_times(trials: usize) {
    for (ratio, noise, right) in [
        (1.0, 1.0, Answer::Same),
        (1.0, 4.0, Answer::Same),
        (1.3, 1.5, Answer::Worse),
        (0.7, 1.5, Answer::Better),
    ] {
        let share = wrong_share(&format!("ratio {ratio}, noise {noise}"), trials, |random| {
            of_times(random, ratio, noise).answer != right
        });
        assert!(share <= 0.01, "{ratio} {noise}: {share}");
    }
}

#[test]
fn times_get_the_right_answer() {
    check_times(300);
}

#[test]
#[ignore = "second tier: it takes minutes"]
fn times_get_a_wrong_answer_in_less_than_one_percent() {
    check_times(TRIALS);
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
fn a_quicker_build_with_a_violation_of_its_own_does_not_pass() {
    let mut both = of_times(&mut ChaCha8Rng::seed_from_u64(1), 0.5, 1.0);
    both.new.name = "<b>|".into();
    for (side, answer) in [(Side::New, Answer::Unknown), (Side::Old, Answer::Better)] {
        both.violations.push(Sighting {
            side,
            signature: "a/b".into(),
            sentence: "<b>".into(),
            is_starved: false,
            runs: 1,
            example: "x".into(),
        });
        both.conclude();
        assert_eq!(both.answer, answer);
    }
    for (name, text) in both.files() {
        assert!(name == "comparison.json" || !text.replace("\\<", "").contains("<b>"), "{name}");
    }
}

#[test]
fn a_failure_on_an_overloaded_machine_leaves_the_answer_open() {
    let (mut both, (sentence, example)) = (of_failure([(9, 14), (0, 14)]), Default::default());
    both.violations.push(Sighting {
        side: Side::New,
        signature: "a/b".into(),
        sentence,
        is_starved: true,
        runs: 1,
        example,
    });
    both.conclude();
    assert!(both.answer == Answer::Unknown && both.sentence.contains("overloaded"), "{}", both.sentence);
}

#[test]
fn the_row_of_a_figure_does_not_claim_that_the_builds_are_equal() {
    let mut both = of_times(&mut ChaCha8Rng::seed_from_u64(1), 1.0, 1.0);
    both.conclude();
    let (_, summary) = both.files().into_iter().find(|(name, _)| *name == "summary.md").expect("a summary");
    let row = summary.lines().find(|line| line.contains("after a pause |")).expect("a row");
    assert!(row.contains("no proven change"), "{summary}");
}
