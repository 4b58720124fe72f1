//! For each planted bug of tiers 4 and 5, a small plan that shows it. A search can need minutes to find one, and a test repeats it at once.
//!
//! Each line of `deep_bugs.jsonl` has the id of a bug and its plan. No search uses them. A change of the node or of the simulator can change
//! the timing of a plan. Then `REWRITE=1 cargo test --workspace --test suite deep_bugs` searches for new ones.

use std::sync::LazyLock;

use rafture_node::rules::Defect;

use super::{Scenario, Script};
use crate::Plan;

static PLANS: LazyLock<Vec<(String, Plan)>> = LazyLock::new(|| {
    // The test replaces a line that no longer fits the type.
    include_str!("deep_bugs.jsonl").lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
});

/// The plan that shows a planted bug, if there is one.
pub fn saved(defect: &Defect) -> Option<&'static Plan> {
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
