//! Describes a judged run for people and scripts: what it was, its figures, and what led to each violation.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::Command;
use std::time::{Instant, SystemTime};

use rafture_checker::history::History;
use rafture_checker::verdict::Verdict;
use rafture_reports::measure::measure;
use rafture_reports::results::{Results, StoredChecks};
use rafture_reports::store::UtcTime;
use rafture_reports::timeline;
use rafture_workloads::systems::package::Package;
use rafture_workloads::systems::{System, described};

use super::history::read_checked;
use super::verdict::{self, Evidence};
use super::{RunPlan, exact, maelstrom, observation, plan, seen_leaders, sensitive};
use crate::error::Error;

/// Where and when a run has begun.
pub(super) struct Origin {
    /// How its nodes are connected.
    pub(super) network: String,
    pub(super) started: SystemTime,
    /// The same moment by the monotonic clock.
    pub(super) began: Instant,
}

/// All that the files of a run say about it.
pub(super) struct Described {
    pub(super) results: Results,
    /// The history of the first counterexample.
    pub(super) checked: Option<History>,
    /// A panic while the timelines were made. Such a bug must not lose the verdict, so it waits until the results are written.
    pub(super) timelines: std::thread::Result<()>,
}

/// `run` is the name of its folder.
///
/// # Errors
/// If a password cannot be kept out of the results.
pub(super) fn describe(
    plan: &RunPlan,
    system: &dyn System,
    run: String,
    origin: Origin,
    evidence: &Evidence,
    checkers: StoredChecks,
) -> Result<Described, Error> {
    let (arguments, record) = (&plan.arguments, &evidence.record);
    let mut figures = measure(&record.history, &evidence.faults, &evidence.traced_leaders);
    if let Some(times) = checkers.values().find_map(|checker| checker.figures.times.as_ref()) {
        times.add_to(&mut figures.recovery);
    }
    let verdict = verdict::of(&checkers);
    let mut results = Results {
        format: rafture_reports::migrate::Format,
        verdict,
        reasons: verdict::reasons(&checkers),
        name: arguments.run_name(),
        run,
        system: arguments.system.to_string(),
        version: version(plan, system),
        workload: arguments.workload.clone(),
        nodes: arguments.nodes,
        network: origin.network,
        seed: arguments.seed,
        command: plan.command.clone(),
        answer: answer(evidence, &checkers),
        note: note(evidence, system, verdict),
        labels: plan.labels.clone(),
        started_at: UtcTime::from(origin.started).to_string(),
        clock_start_ns: record.clock.start_ns(),
        wall_start_ns: record.wall_start_ns(),
        time_limit_s: plan.time_limit().as_secs_f64(),
        seconds: origin.began.elapsed().as_secs_f64(),
        lateness: record.machine.lateness,
        throughput: figures.throughput,
        checkers,
        faults: figures.faults,
        // The outage of a fork is mostly our own wait before its start.
        recovery: if record.start.is_some() { Default::default() } else { figures.recovery },
        latency: figures.latency,
        operations: figures.operations,
    };
    let checked = read_checked(&evidence.folder.join("history.jsonl"), &results);
    let timelines =
        catch_unwind(AssertUnwindSafe(|| add_timelines(&mut results, evidence, checked.as_ref())));
    Ok(Described { results: sensitive::masked(results)?, checked, timelines })
}

/// What the program of the system says about its version, in one line.
pub(super) fn version(plan: &RunPlan, system: &dyn System) -> Option<String> {
    let Some(usual) = system.profile().program.clone() else {
        let named = || Some(Package::named(&plan.arguments.system).ok()??.title());
        return system
            .described()
            .and_then(described::Described::version)
            .or_else(named)
            .filter(|_| plan.arguments.program.is_none());
    };
    let program = plan.arguments.program.clone().unwrap_or(usual);
    let output = Command::new(program).arg("--version").output().ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    text.lines().find(|line| !line.is_empty()).map(str::to_owned)
}

/// See [`Results::answer`].
fn answer(evidence: &Evidence, checkers: &StoredChecks) -> Option<String> {
    let counterexample = checkers.values().find_map(|checker| checker.counterexample.as_ref())?;
    let is_certain = seen_leaders::are_certain(&evidence.leaders, counterexample);
    let leaders = if is_certain { &evidence.leaders } else { &evidence.traced_leaders };
    rafture_reports::answer(counterexample, &evidence.faults, leaders, &evidence.record.losses)
}

/// What a reader must know about the options, the names and the leaders of the run, and what its seed repeats.
fn note(evidence: &Evidence, system: &dyn System, verdict: Verdict) -> String {
    let arguments = &evidence.arguments;
    let given_up = system.profile().guarantees.options.clone().into_iter();
    let given_up =
        given_up.filter(|(option, _)| verdict == Verdict::Invalid && arguments.options.contains(option));
    let given_up = given_up.map(|(option, what)| {
        format!("the option `{option}` gives up {}", format!("{what:?}").to_lowercase())
    });
    let is_inferred = plan::has_inferred_leader(arguments, system) && !evidence.leaders.is_empty();
    let inferred = is_inferred.then(|| "the leader was inferred from the answers to clients".to_owned());
    let repeated = match arguments.exact {
        true => exact::note(&evidence.folder),
        false => "the seed repeats the plan, not the timing of real processes".into(),
    };
    let notes = given_up.chain(maelstrom::note_on_names(arguments)).chain(inferred).chain([repeated]);
    Vec::from_iter(notes).join("; ")
}

fn add_timelines(results: &mut Results, evidence: &Evidence, checked: Option<&History>) {
    let samples = || {
        let group = evidence.parts.as_ref().and_then(|parts| parts.groups.of_interest());
        let answers = observation::answers_in(&evidence.folder, group).into_iter().flatten();
        Box::new(answers) as Box<dyn Iterator<Item = _>>
    };
    let Evidence { folder: run, faults, leaders, .. } = evidence;
    timeline::add_timelines(results, &timeline::Sources { run, faults, leaders, checked, samples: &samples });
}
