//! For each planted bug of tiers 4 and 5, a small plan that shows it. A search can need minutes to find one, and a test repeats it at once.
//!
//! Each line of `deep_bugs.jsonl` has the id of a bug and its plan. No search uses them. A change of the node or of the simulator can change
//! the timing of a plan. Then `REWRITE=1 cargo test -p rafture-sim deep_bugs` searches for new ones.

use std::sync::LazyLock;

use rafture_node::rules::Defect;

use super::{Scenario, Script};
use crate::Plan;

static PLANS: LazyLock<Vec<(String, Plan)>> = LazyLock::new(|| {
    // The test replaces a line that no longer fits the type.
    include_str!("deep_bugs.jsonl").lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
});

fn saved(defect: &Defect) -> Option<&'static Plan> {
    PLANS.iter().find(|(id, _)| id == defect.id).map(|(_, plan)| plan)
}

/// Each scenario has the name of its bug.
pub(super) fn scenarios() -> Vec<Scenario> {
    let summary = "a correct node survives these faults, and one with the planted bug of this name does not";
    let scenario = |defect: &Defect| {
        Some(Scenario {
            name: defect.id,
            source: defect.source,
            summary,
            script: Script::Saved(saved(defect)?),
        })
    };
    Defect::ALL.iter().filter_map(scenario).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Finding, Search, Strategy, run, shrink};

    fn shows(plan: &Plan, defect: &Defect) -> bool {
        let mut plan = plan.clone();
        plan.options.rules = defect.rules;
        run(&plan, false).finding.is_some_and(|finding| finding.is_violation())
    }

    fn search(defect: &Defect) -> Plan {
        let runs = Search::new(1_000_000, Strategy::Guided).runs(|seed| Plan::of_seed(seed, defect.rules));
        let found = runs
            .take(100_000)
            .find_map(|(plan, outcome)| Some((plan, outcome.finding.filter(Finding::is_violation)?)));
        let (plan, finding) = found.unwrap_or_else(|| panic!("the search does not find `{defect}`"));
        shrink(&plan, &finding, 300)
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
            std::fs::write(concat!(env!("CARGO_MANIFEST_DIR"), "/src/scenario/deep_bugs.jsonl"), lines)
                .expect("a file");
        }
    }
}
