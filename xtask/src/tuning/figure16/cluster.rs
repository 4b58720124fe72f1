//! Measures the curves of Figure 16 with real processes, on links and disks like those in the paper.

use std::time::Duration;

use rafture::error::Error;
use rafture::for_xtask::{unwritable, watch_interrupt};
use rafture_nemesis::disk;
use rafture_nemesis::duration::Span;
use rafture_reports::store::create_folders;
use rafture_reports::tune::{FailureKind, Timing, Trial};
use rafture_simulated_node::elections::Delay;
use rafture_tune::{Measured, Network, Progress, TrialPlan, slower_disk};

use super::Figure16Arguments;
use super::published::{CURVES, LINK, NODES, SYNC};

/// Leader crashes to find out how fast this machine is.
const CALIBRATION_TRIALS: u64 = 15;
/// From the first timeout to the first heartbeat there are three messages and two syncs.
const STEPS: f64 = 5.0;
/// The shortest delay that uses the same code as longer ones.
const SHORTEST: Delay = Delay { base_ns: 1_000, tail_ns: 0 };

/// The delays of links and of disks: those of the paper, unless the user has chosen others.
pub(super) fn delays(arguments: &Figure16Arguments) -> [Delay; 2] {
    let ns = |span: Option<Span>, published| span.map_or(published, |span| span.0.as_nanos() as u64);
    [
        Delay {
            base_ns: ns(arguments.rtt, 2 * LINK.base_ns) / 2,
            tail_ns: ns(arguments.jitter, LINK.tail_ns),
        },
        Delay { base_ns: ns(arguments.sync, SYNC.base_ns), tail_ns: ns(arguments.sync_jitter, SYNC.tail_ns) },
    ]
}

/// The network in which every link has this delay.
pub(super) fn network(link: Delay) -> Network {
    Network::uniform(NODES, Duration::from_nanos(2 * link.base_ns), Duration::from_nanos(link.tail_ns), 0.0)
}

/// Measures the curves with these indexes. The `setting` of each trial is the index of its curve.
pub(super) fn measure(
    arguments: &Figure16Arguments,
    curves: &[usize],
    warnings: &mut Vec<String>,
) -> Result<Vec<Trial>, Error> {
    let (folder, program) = (&arguments.flags.output, std::env::current_exe()?);
    create_folders(folder).map_err(unwritable(folder))?;
    let stop = watch_interrupt("all clusters are stopped and removed")?;
    let missing = disk::missing_requirement();
    let warning = |missing| format!("the real nodes use the disk of this machine: {missing}");
    warnings.extend(missing.as_ref().map(warning));
    let run = |phase, timings: &[Timing], [link, sync]: [Delay; 2], (trials, short_logs)| {
        let plan = TrialPlan {
            system: "rafture".into(),
            nodes: NODES,
            timings: timings.to_vec(),
            failures: vec![FailureKind::Kill],
            trials,
            disks: missing.is_none().then(|| slower_disk(sync)),
            links: network(link).conditions(NODES),
            pre_vote: Some(false),
            short_logs,
            steady: Duration::ZERO,
            seed: arguments.flags.seed,
            jobs: arguments.jobs.into(),
            folder: folder.clone(),
            program: program.clone(),
            options: Default::default(),
            network: arguments.network,
            group: None,
        };
        let progress = Progress::start(phase);
        rafture_tune::measure(&plan, &stop, &|done, total| progress.show(done, total))
    };
    let timing = Timing { heartbeat_ms: 50.0, election_timeout_ms: [100.0, 200.0] };
    let overhead_ns = overhead_ns(&run("calibration", &[timing], [SHORTEST; 2], (CALIBRATION_TRIALS, 0))?);
    tracing::info!("this machine needs {:.2} ms for each message and each sync", overhead_ns as f64 / 1e6);
    let timings: Vec<Timing> = curves.iter().map(|&index| CURVES[index].timing()).collect();
    let delays = delays(arguments).map(|delay| without(delay, overhead_ns));
    let mut trials = Vec::new();
    for (&setting, measured) in
        curves.iter().zip(run("real clusters", &timings, delays, (arguments.trials, 2))?)
    {
        let name = CURVES[setting].name();
        warnings.extend(measured.warnings.iter().map(|warning| format!("{name}: {warning}")));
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
