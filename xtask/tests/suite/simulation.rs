//! The simulation: correct nodes survive every seed, planted bugs are found, and a seed repeats its run.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::thread;

use rafture_node::rules::{Defect, Rules};
use rafture_world::{Outcome, Plan, PlanOptions, Problem, Search, Strategy, run, scenario, shrink};

/// How long the test searches for each planted bug.
const RUNS_FOR_A_BUG: usize = 2000;

fn plan(seed: u64, rules: Rules) -> Plan {
    Plan::of_seed(seed, rules)
}

fn search(strategy: Strategy, rules: Rules) -> impl Iterator<Item = (Plan, Outcome)> {
    Search::new(1, strategy).runs(move |seed| plan(seed, rules))
}

/// The seeds of a test, from 1. `SEED=17` chooses one.
fn seeds(count: u64) -> std::ops::Range<u64> {
    match std::env::var("SEED").ok().and_then(|seed| seed.parse().ok()) {
        Some(seed) => seed..seed + 1,
        None => 1..count + 1,
    }
}

#[test]
#[ignore = "second tier: a long search"]
fn correct_nodes_survive_every_seed() {
    let mut acknowledged = 0;
    for seed in seeds(60) {
        let outcome = run(&plan(seed, Rules::ALL), false);
        assert_eq!(outcome.problem, None, "SEED={seed}");
        acknowledged += outcome.acknowledged;
    }
    assert!(acknowledged > 100, "{acknowledged} operations");
}

#[test]
#[ignore = "second tier: a long search"]
fn legal_changes_are_never_reported() {
    for change in Defect::LEGAL {
        let mut has_effect = false;
        for (mut plan, outcome) in search(Strategy::Guided, change.rules).take(100) {
            assert_eq!(outcome.problem, None, "{change}, seed {}, {:?}", plan.seed, plan.variations);
            if !has_effect {
                let changed = run(&plan, true).trace;
                plan.options.rules = Rules::ALL;
                has_effect = changed != run(&plan, true).trace;
            }
        }
        assert!(has_effect, "{change} changes no run");
    }
}

/// Events measure the work without a clock.
#[test]
#[ignore = "second tier: a long search"]
fn a_guided_search_reaches_more_situations_with_the_same_work() {
    let [plain, guided] = [Strategy::Plain, Strategy::Guided].map(|strategy| {
        let (mut events, mut situations) = (0, BTreeSet::new());
        for (plan, outcome) in search(strategy, Rules::ALL) {
            assert_eq!(outcome.problem, None, "seed {}, {:?}", plan.seed, plan.variations);
            situations.extend(outcome.situations.into_keys());
            events += outcome.events;
            if events > 2_000_000 {
                break;
            }
        }
        situations.len()
    });
    assert!(guided > plain * 5 / 4, "{guided} situations, and {plain} with plain seeds");
}

#[test]
fn a_node_with_a_wiped_disk_catches_up() {
    let mut wipes = 0;
    for seed in seeds(3) {
        let faults = vec!["wipe".parse().expect("a fault")];
        let plan = Plan::new(seed, PlanOptions { faults, ..PlanOptions::of_seed(seed, Rules::ALL) });
        let outcome = run(&plan.expect("a schedule"), true);
        assert_eq!(outcome.problem, None, "SEED={seed}");
        wipes += outcome.trace.iter().filter(|line| line.contains("gets an empty disk")).count();
    }
    assert!(wipes > 0);
}

/// The first seed that finds a planted bug, its plan and the problem.
fn find(defect: &Defect) -> Option<(u64, Plan, Problem)> {
    let mut runs = search(Strategy::Guided, defect.rules).take(RUNS_FOR_A_BUG);
    runs.find_map(|(plan, outcome)| Some((plan.seed, plan, outcome.problem.filter(Problem::is_violation)?)))
}

#[test]
#[ignore = "second tier: a long search"]
fn a_smaller_schedule_still_shows_a_bug() {
    let mut removed = 0;
    for defect in Defect::ALL.iter().step_by(10) {
        let (seed, plan, problem) = find(defect).unwrap_or_else(|| panic!("{defect} is not found"));
        let small = shrink(&plan, &problem, 5);
        let again = run(&small, false).problem;
        assert_eq!(again.map(|again| again.check()), Some(problem.check()), "{defect}: SEED={seed}");
        removed += plan.schedule.faults.len() - small.schedule.faults.len();
    }
    assert!(removed > 0, "no schedule got smaller");
}

/// Bugs of tier 5 can need longer. Their saved scenarios keep them caught.
#[test]
#[ignore = "second tier: a long search"]
fn planted_bugs_are_found_soon() {
    let bugs = Mutex::new(Defect::ALL.iter().filter(|defect| defect.tier < 5));
    let missed = Mutex::new(Vec::new());
    let search = || {
        while let Some(defect) = { bugs.lock().expect("no panic").next() } {
            match find(defect) {
                Some((seed, _, problem)) => println!("{defect}: SEED={seed}: {problem}"),
                None => missed.lock().expect("no panic").push(defect.id),
            }
        }
    };
    thread::scope(|scope| (0..2).for_each(|_| drop(scope.spawn(search))));
    let missed = missed.into_inner().expect("no panic");
    assert!(missed.is_empty(), "not found in {RUNS_FOR_A_BUG} runs: {missed:?}");
}

#[test]
fn a_seed_repeats_a_run_to_the_byte() {
    for seed in seeds(3) {
        let plan = plan(seed, Rules::ALL);
        let again = |traced| -> Outcome { run(&plan, traced) };
        let (one, other, silent) = (again(true), again(true), again(false));
        assert!(one.trace == other.trace, "SEED={seed}");
        assert!(one.trace.len() > 1000);
        let figures = |outcome: &Outcome| (outcome.events, outcome.messages, outcome.acknowledged);
        assert_eq!(figures(&one), figures(&silent), "SEED={seed}: a trace changes nothing");
    }
    assert!(run(&plan(1, Rules::ALL), true).trace != run(&plan(2, Rules::ALL), true).trace);
}

#[test]
fn every_scenario_succeeds() {
    for scenario in scenario::all() {
        for seed in seeds(5) {
            let outcome = scenario::run(&scenario, seed, Rules::ALL, false);
            assert_eq!(outcome.problem, None, "{}: SEED={seed}", scenario.name);
        }
    }
}
