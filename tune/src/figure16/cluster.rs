//! Measures the curves of Figure 16 with real processes, on links and disks like those in the paper.

use std::time::Duration;

use rafture_nemesis::disk;
use rafture_reports::tune::{Failure, Timing, Trial, Tuning};
use rafture_simulated_node::elections::Delay;

use super::published::{CURVES, LINK, NODES, SYNC};
use crate::error::Error;
use crate::network::Network;
use crate::progress::Progress;
use crate::work::Work;
use crate::{Measured, TrialPlan, real, sync};

/// Leader crashes to find out how fast this machine is.
const CALIBRATION_TRIALS: u64 = 15;
/// From the first timeout to the first heartbeat there are three messages and two syncs.
const STEPS: f64 = 5.0;
/// The shortest delay that uses the same code as longer ones.
const SHORTEST: Delay = Delay { base_ns: 1_000, tail_ns: 0 };

/// The delays of links and of disks: those of the paper, unless the user has chosen others.
pub(super) fn delays(work: &Work<'_>) -> [Delay; 2] {
    let arguments = work.arguments;
    let link = Delay {
        base_ns: arguments.rtt.map_or(LINK.base_ns, |rtt| rtt.0.as_nanos() as u64 / 2),
        tail_ns: arguments.jitter.map_or(LINK.tail_ns, |jitter| jitter.0.as_nanos() as u64),
    };
    let is_chosen = arguments.sync.is_some() || arguments.sync_jitter.is_some();
    [link, if is_chosen { work.syncs.wanted } else { SYNC }]
}

/// The network in which every link has this delay.
pub(super) fn network(link: Delay) -> Network {
    Network::uniform(NODES, Duration::from_nanos(2 * link.base_ns), Duration::from_nanos(link.tail_ns), 0.0)
}

/// Measures the curves with these indexes. The `setting` of each trial is the index of its curve.
pub(super) fn measure(work: &Work<'_>, curves: &[usize], tuning: &mut Tuning) -> Result<Vec<Trial>, Error> {
    let missing = disk::missing_requirement();
    let warning = |missing| format!("the real nodes use the disk of this machine: {missing}");
    tuning.warnings.extend(missing.as_ref().map(warning));
    let run = |phase, timings: &[Timing], [link, sync]: [Delay; 2], (trials, short_logs)| {
        let plan = TrialPlan {
            failures: vec![Failure::Kill],
            trials,
            disks: missing.is_none().then(|| sync::slower_disk(sync)),
            links: network(link).conditions(network(link).nodes()),
            pre_vote: Some(false),
            short_logs,
            ..work.trial_plan(timings)?
        };
        let progress = Progress::start(phase);
        real::measure(&plan, &work.stop, &|done, total| progress.show(done, total))
    };
    let timing = Timing { heartbeat_ms: 50.0, election_timeout_ms: [100.0, 200.0] };
    let overhead_ns = overhead_ns(&run("calibration", &[timing], [SHORTEST; 2], (CALIBRATION_TRIALS, 0))?);
    tracing::info!("this machine needs {:.2} ms for each message and each sync", overhead_ns as f64 / 1e6);
    let timings: Vec<Timing> = curves.iter().map(|&index| CURVES[index].timing()).collect();
    let delays = delays(work).map(|delay| without(delay, overhead_ns));
    let mut trials = Vec::new();
    for (&setting, measured) in
        curves.iter().zip(run("real clusters", &timings, delays, (work.plan.trials, 2))?)
    {
        let name = CURVES[setting].name();
        tuning.warnings.extend(measured.warnings.iter().map(|warning| format!("{name}: {warning}")));
        trials.extend(measured.trials.into_iter().map(|trial| Trial { setting, ..trial }));
    }
    Ok(trials)
}

/// The median duration of a message or sync, from elections with one candidate.
fn overhead_ns(measured: &[Measured]) -> u64 {
    let trials = measured.iter().flat_map(|measured| &measured.trials).filter(|trial| trial.elections == 1);
    let mut times: Vec<f64> =
        trials.filter_map(|trial| Some((trial.heartbeat_ms? - trial.detected_ms?) / STEPS)).collect();
    times.sort_by(f64::total_cmp);
    times.get(times.len() / 2).map_or(0, |ms| (ms * 1e6) as u64)
}

/// What must be added to the overhead to get this delay.
fn without(delay: Delay, overhead_ns: u64) -> Delay {
    let rest = overhead_ns.saturating_sub(delay.base_ns);
    Delay { base_ns: delay.base_ns.saturating_sub(overhead_ns), tail_ns: delay.tail_ns.saturating_sub(rest) }
}
