//! What a run has, as words that a night can count, and that a user can write after `with`.

use rafture_checker::verdict::Verdict;
use rafture_nemesis::fault::FaultSpec;
use rafture_reports::Results;
use rafture_reports::campaign::{Feature, Features, POWER_LOSS};
use rafture_reports::fault::{FaultSpan, restarts_nodes};
use rafture_workloads::systems::System;
use rafture_workloads::systems::guarantees::GivesUp;

use crate::run::{Arguments, FaultList, RunPlan};

/// The features of a run with these faults.
pub fn of_run(arguments: &Arguments, faults: impl Iterator<Item = FaultSpec>) -> Features {
    let cluster =
        [Feature::System(arguments.system.without_version().into()), Feature::Nodes(arguments.nodes)];
    let workloads = arguments.workload.split(',').map(|name| Feature::Workload(name.into()));
    let options = arguments.options.iter().cloned().chain(arguments.option_like_flags());
    let (options, faults) =
        (options.map(|option| Feature::from(&*option)), faults.flat_map(of_fault).map(Feature::Fault));
    cluster.into_iter().chain(workloads).chain(options).chain(faults).collect()
}

/// The faults of a run that may have had an effect, with the crashes of its failed images.
pub fn effective(faults: &[FaultSpan], results: &Results) -> impl Iterator<Item = FaultSpec> {
    let failed =
        results.figure(|figures| figures.images.as_ref()).into_iter().flat_map(|images| &images.failed);
    let crashes = failed.map(|image| FaultSpec::recorded(&format!("crash-point:{}", image.form)));
    injected(faults, results.verdict).chain(crashes)
}

/// The same without images. A command that the cluster has not completed can still cause a failure.
pub fn injected(faults: &[FaultSpan], verdict: Verdict) -> impl Iterator<Item = FaultSpec> {
    let counts = move |fault: &&FaultSpan| {
        fault.applied_ns.is_some() || fault.is_declined && verdict == Verdict::Invalid
    };
    faults.iter().filter(counts).map(|fault| FaultSpec::recorded(&fault.label))
}

pub fn of_plan(plan: &RunPlan) -> Features {
    of_run(&plan.arguments, plan.schedule.injected().map(FaultSpec::from))
}

/// Its kind, and the simpler kinds that it includes. A bug that needs a kill also shows in a power loss.
pub fn of_fault(fault: FaultSpec) -> Vec<String> {
    let kind = fault.kind.to_string();
    let loses_power =
        fault.is("torn-write") || fault.is("crash-point") && !killing_crash_point().covers(&fault);
    let included = [
        restarts_nodes(&kind).then_some("kill"),
        loses_power.then_some(POWER_LOSS),
        fault.is("wipe").then_some("membership"),
    ];
    included.into_iter().flatten().map(str::to_owned).chain([kind]).collect()
}

/// Whether a fault is unfair to a system that does not sync its writes.
pub fn needs_durability(fault: FaultSpec) -> bool {
    fault.is("io-error") || of_fault(fault).iter().any(|kind| kind == POWER_LOSS)
}

/// The crash points that lose no data.
pub fn killing_crash_point() -> FaultSpec {
    FaultSpec::recorded("crash-point:kill")
}

/// The name of an option or of a kind of fault, without what follows it.
pub fn name(feature: &str) -> &str {
    feature.split([':', '=', '@', '+']).next().unwrap_or_default()
}

/// The faults that a system gets only if the user asks for them.
pub fn avoided(system: &dyn System) -> Vec<FaultSpec> {
    system.profile().avoided_faults.iter().map(|text| FaultSpec::recorded(text)).collect()
}

/// Whether a power loss may take acknowledged writes, with the options of a run and the defaults of the others.
pub fn gives_up_durability(arguments: &Arguments, system: &dyn System) -> bool {
    system.profile().options.iter().any(|option| {
        let chosen = arguments.options.iter().find(|one| one.starts_with(&format!("{}=", option.name)));
        let value = chosen.cloned().unwrap_or_else(|| format!("{}={}", option.name, option.values[0]));
        system.profile().guarantees.options.get(&value) == Some(&GivesUp::Durability)
    })
}

/// Those of these faults that a situation may aim at any node.
pub fn faults_for_situations(faults: &FaultList, system: &dyn System) -> Vec<FaultSpec> {
    let avoided = avoided(system);
    let has_any_target = |spec: &FaultSpec| {
        avoided.iter().all(|one| one != spec && !(one.target.is_some() && one.kind.anywhere() == spec.kind))
    };
    let is_open = |spec: &FaultSpec| spec.target.is_none() && spec.strength.is_none() && !spec.steers();
    let faults = FaultList::sorted(faults.to_vec());
    let untimed = faults.iter().filter(|fault| fault.time_ms.is_none());
    untimed.map(|fault| fault.spec).filter(has_any_target).filter(is_open).collect()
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
        let list = |verdict| FaultList::from_iter(injected(&faults, verdict)).to_string();
        assert_eq!([Verdict::Invalid, Verdict::Valid].map(list), ["pause,transfer", "pause"]);
    }
}
