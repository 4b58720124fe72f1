//! Each saved plan still shows its planted bug. `REWRITE=1` searches for the plans that are missing.

use rafture_node::rules::Defect;
use rafture_world::scenario::saved;
use rafture_world::{Plan, Problem, Search, Strategy, run, shrink};

fn shows(plan: &Plan, defect: &Defect) -> bool {
    let mut plan = plan.clone();
    plan.options.rules = defect.rules;
    run(&plan, false).problem.is_some_and(|problem| problem.is_violation())
}

fn search(defect: &Defect) -> Plan {
    let runs = Search::new(1_000_000, Strategy::Guided).runs(|seed| Plan::of_seed(seed, defect.rules));
    let found = runs
        .take(100_000)
        .find_map(|(plan, outcome)| Some((plan, outcome.problem.filter(Problem::is_violation)?)));
    let (plan, problem) = found.unwrap_or_else(|| panic!("the search does not find `{defect}`"));
    shrink(&plan, &problem, 300)
}

#[test]
fn each_deep_bug_fails_its_scenario() {
    let rewrites = std::env::var_os("REWRITE").is_some();
    let mut lines = String::new();
    for defect in Defect::ALL.iter().filter(|defect| defect.tier >= 4) {
        let plan = saved(defect).filter(|plan| shows(plan, defect)).cloned();
        assert!(
            plan.is_some() || rewrites,
            "no saved plan shows `{defect}` (hint: REWRITE=1 searches for one)"
        );
        let plan = plan.unwrap_or_else(|| search(defect));
        lines += &(serde_json::to_string(&(defect.id, plan)).expect("plain data") + "\n");
    }
    if rewrites {
        std::fs::write(concat!(env!("CARGO_MANIFEST_DIR"), "/world/src/scenario/deep_bugs.jsonl"), lines)
            .expect("a file");
    }
}
