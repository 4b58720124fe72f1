//! What a run has, as words that a night can count, and that a user can write after `with`.

use std::collections::BTreeSet;

use rafture_checker::verdict::Verdict;
use rafture_nemesis::fault::FaultSpec;
use rafture_reports::campaign::failures::{Features, POWER_LOSS};
use rafture_reports::fault::{FaultSpan, restarts_nodes};
use rafture_workloads::systems::System;
use rafture_workloads::systems::package;

use crate::run::{KEEP_GOING, Plan, RunArguments};

/// The features of a run with these faults.
pub(crate) fn of_run(arguments: &RunArguments, faults: impl Iterator<Item = String>) -> Features {
    let cluster =
        [format!("system={}", package::split(&arguments.system).0), format!("nodes={}", arguments.nodes)];
    let workloads = arguments.workload.split(',').map(|name| format!("workload={name}"));
    let options = arguments.options.iter().filter(|option| kind(option) != KEEP_GOING).cloned();
    let faults = faults.flat_map(|fault| of_fault(&fault));
    cluster.into_iter().chain(workloads).chain(options).chain(faults).collect()
}

/// The labels of the faults that may have had an effect. A command that the cluster has not completed can still cause a failure.
pub(crate) fn effective(faults: &[FaultSpan], verdict: Verdict) -> impl Iterator<Item = String> {
    let counts = move |fault: &&FaultSpan| {
        fault.applied_ns.is_some() || fault.is_declined && verdict == Verdict::Invalid
    };
    faults.iter().filter(counts).map(|fault| fault.label.clone())
}

pub(super) fn of_plan(plan: &Plan) -> Features {
    of_run(&plan.arguments, plan.schedule.injected().map(|fault| fault.to_string()))
}

/// Its kind, and the simpler kinds that it includes. A bug that needs a kill also shows in a power loss.
pub(super) fn of_fault(fault: &str) -> Vec<String> {
    let kind = kind(fault);
    let loses_power = kind == "torn-write" || kind == "crash-point" && !fault.starts_with("crash-point:kill");
    let included = [
        restarts_nodes(kind).then_some("kill"),
        loses_power.then_some(POWER_LOSS),
        (kind == "wipe").then_some("membership"),
    ];
    included.into_iter().flatten().chain([kind]).map(str::to_owned).collect()
}

pub(super) fn kind(fault: &str) -> &str {
    fault.split([':', '=', '@', '+']).next().unwrap_or_default()
}

/// Those of these faults that a situation may aim at any node.
pub(crate) fn faults_for_situations<'f>(
    faults: impl Iterator<Item = &'f str>,
    system: &dyn System,
) -> Vec<FaultSpec> {
    let has_any_target = |fault: &&str| {
        system
            .avoided_faults()
            .iter()
            .all(|one| one != fault && !(one.contains('@') && kind(one) == kind(fault)))
    };
    BTreeSet::from_iter(faults.filter(has_any_target))
        .into_iter()
        .filter_map(|fault| fault.parse().ok())
        .filter(|spec: &FaultSpec| spec.target.is_none() && spec.strength.is_none() && !spec.steers())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_declined_command_counts_only_for_a_failure() {
        let faults = [("pause", Some(1), false), ("transfer", None, true), ("kill", None, false)].map(
            |(label, applied_ns, is_declined)| FaultSpan {
                label: label.into(),
                applied_ns,
                is_declined,
                ..FaultSpan::default()
            },
        );
        assert_eq!(Vec::from_iter(effective(&faults, Verdict::Invalid)), ["pause", "transfer"]);
        assert_eq!(Vec::from_iter(effective(&faults, Verdict::Valid)), ["pause"]);
    }
}
