//! The first runs of a night: what the system bears, and how soon it recovers.

use std::collections::BTreeMap;
use std::panic::resume_unwind;
use std::thread;

use rafture_checker::verdict::Verdict;
use rafture_nemesis::cluster::SLOW_START;
use rafture_nemesis::fault::{FaultSpec, Target};
use rafture_reports::Results;
use rafture_reports::campaign::Untested;
use rafture_reports::text_drawing::plain;
use rafture_workloads::systems::guarantees;
use serde::{Deserialize, Serialize};

use super::draw::{lasting, time};
use super::settings::Settings;
use super::{Explorer, Made, Purpose};
use crate::duration::Span;
use crate::error::Error;
use crate::run::{Arguments, FaultList};

/// Below this election timeout, the scheduler of a shared machine decides the elections.
const ELECTION_MS_MIN: u64 = 100;
/// From this election timeout on, the two runs with faults are long and mostly wait. They share the machine, unless the nodes start slowly.
const SLOW_ELECTION_S: f64 = 6.0;
/// If a short run stalls, the system may need this long to warm up, as a JVM does.
const WARM_UP: &str = "15s";
/// The capacity is sought up to this multiple of the described rate.
const RATE_FACTOR: f64 = 8.0;
/// Nodes compete if one of them waits for a CPU for this share of a run. Restarts give about 0.9 on a JVM, and under 0.5 in Go.
pub(super) const BUSY_WAIT_SHARE: f64 = 0.7;

/// `measured.json` in the folder of a night. A night that continues does not measure again.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Measured {
    /// The time of a run without its load: start, stop and report.
    pub(super) overhead_s: f64,
    /// Successful operations a second.
    pub(super) capacity: f64,
    pub(super) failover_s: f64,
    /// From the kill of all nodes until they serve.
    pub(super) restart_s: f64,
    /// The nodes of one cluster compete for the CPUs while they restart.
    #[serde(default)]
    pub(super) has_busy_restarts: bool,
    /// A safe election timeout, if that is shorter than the usual one.
    pub(super) election_ms: Option<u64>,
    /// The settings with which no cluster starts, and the faults that the system refuses, each with its error.
    pub(super) refused: BTreeMap<String, String>,
    pub(super) notes: Vec<String>,
}

impl Measured {
    /// A cluster that starts slowly, as on a JVM, can keep several cores busy meanwhile.
    pub(super) fn starts_slowly(&self) -> bool {
        self.overhead_s >= 4.0 || self.has_busy_restarts && self.restart_s > SLOW_START.as_secs_f64()
    }
}

impl Explorer<'_> {
    /// No drawn run disturbs these runs, and they are the same in each night. So their figures can be compared.
    /// `None` if the system does not work without faults.
    pub(super) fn measure(&self) -> Result<Option<Measured>, Error> {
        let (space, usual) = (&self.space, &self.space.usual);
        // A client process spends its first seconds on its start.
        let limit = if space.system.profile().client_command.is_empty() { "2s" } else { WARM_UP };
        let described = space.plain().with("time-limit", limit).with_seed(self.seed(1));
        let Some(first) = self.first_run(&described)? else { return Ok(None) };
        let stated = space.system.election_timeout(usual.election_timeout.high);
        let election_s = stated.map_or(1.0, |longest| longest.as_secs_f64());
        let (leader, pause_s) =
            (if space.knows_leader() { Target::Leader } else { Target::One }, 2.0 * election_s);
        let failover = || self.outage_s(lasting("pause", pause_s, leader), 1.2 * pause_s, 0.0);
        // With slow elections, clients get through only after this short run, so they need time then.
        let (interval_s, after_s) = ((3.0 * election_s).min(6.0), (3.0 * election_s - 6.0).min(15.0));
        let restart = || self.outage_s(lasting("kill", 0.2, Target::All), interval_s, after_s);
        let only_waits = election_s >= SLOW_ELECTION_S && first.seconds - first.time_limit_s < election_s;
        let (failover, restart) = match only_waits && self.night.runner.jobs > 1 {
            true => thread::scope(|scope| {
                let other = scope.spawn(restart);
                (failover(), other.join().unwrap_or_else(|panic| resume_unwind(panic)))
            }),
            false => (failover(), restart()),
        };
        let ((failover_s, _), (restart_s, has_busy_restarts)) = (failover?, restart?);
        let results = self.fastest(first, described)?;
        let slowest_ms = results.latency.values().map(|latency| latency.p99_ms).fold(0.0, f64::max);
        let (safe_ms, default) =
            (ELECTION_MS_MIN.max(10 * (slowest_ms / 2.0).ceil() as u64), Arguments::default());
        let is_open = (usual.election_timeout.low, usual.heartbeat.0)
            == (default.election_timeout.low, default.heartbeat.0)
            && !space.is_given("election-timeout")
            && !space.is_given("heartbeat");

        let shown = |name: &str, seconds: Option<f64>| {
            seconds.map(|seconds| format!(", {name} of {seconds:.1} s")).unwrap_or_default()
        };
        let (failover, restart) = (shown("a failover", failover_s), shown("a restart", restart_s));
        let too_old = |(name, _): &(String, usize)| {
            Some((format!("workload={name}"), guarantees::too_old(results.version.as_ref()?, name)?))
        };
        let mut measured = Measured {
            overhead_s: (results.seconds - results.time_limit_s - 1.0).max(0.0),
            capacity: results.throughput.max(10.0),
            failover_s: failover_s.unwrap_or(election_s).clamp(0.5 * election_s, pause_s).max(0.3),
            restart_s: restart_s.unwrap_or(election_s),
            has_busy_restarts,
            election_ms: (is_open && u128::from(safe_ms) < usual.election_timeout.low.as_millis())
                .then_some(safe_ms),
            refused: space.workloads.iter().filter_map(too_old).collect(),
            notes: vec![format!(
                "Measured first: {:.0} operations a second{failover}{restart}.",
                results.throughput
            )],
        };
        if !space.faults.has("power-loss") {
            measured.notes.push("No run has a power loss: the file, the system or this machine rules it out (see `rafture doctor`).".into());
        }
        Ok(Some(measured))
    }

    /// A run without faults, at the described rate. `None` if no operation succeeds, also in a longer one.
    fn first_run(&self, settings: &Settings) -> Result<Option<Results>, Error> {
        let served = |made: &Made| made.results.clone().filter(|results| results.throughput > 0.0);
        let mut first = self.make(settings, Purpose::Reference)?;
        if served(&first).is_none() && !self.is_over() {
            self.end_trial(first)?;
            first = self.make(&settings.clone().with("time-limit", WARM_UP), Purpose::Reference)?;
        }
        let results = served(&first);
        if first.has_not_started() && !self.night.folder.record.setup.started.is_empty() {
            first.blame_start("cluster");
        }
        if results.is_none() {
            let entry = &first.stored;
            tracing::warn!("the system does not work without faults: {}", plain(&entry.sentence));
            self.state().untested.push(Untested {
                name: "the system works without faults".into(),
                sentence: "The system does not work without faults, so the night has ended at once.".into(),
                advice:
                    "Make this run pass. For a description, `rafture doctor` shows which part does not work."
                        .into(),
                command: entry.command.clone(),
                verdict: Verdict::Harness,
            });
        }
        self.count_measured(first).map(|()| results)
    }

    /// All rates of the night follow from one run. A system that has stalled gets time to warm up, and one that keeps up gets more load.
    fn fastest(&self, mut best: Results, mut settings: Settings) -> Result<Results, Error> {
        let has_stalled = best.operations.values().any(|counts| counts.info > 0)
            || best.latency.values().any(|latency| latency.max_ms / 1e3 > best.time_limit_s / 5.0);
        if has_stalled {
            settings.set("time-limit", WARM_UP);
        }
        let rate = self.space.usual.rate.filter(|_| !self.space.is_given("rate"));
        let higher = rate.map(|rate| settings.clone().with_rate((RATE_FACTOR * rate).min(100_000.0)));
        // In a short night, the canary and the drawn runs need the time more.
        let fits = |settings: &Settings| {
            let length_s = self.space.plan(settings).map_or(0.0, |(plan, _)| plan.time_limit().as_secs_f64());
            !self.is_over() && 2.0 * length_s <= self.left_s()
        };
        if let Some(settings) = higher.or(has_stalled.then_some(settings)).filter(fits) {
            let made = self.make(&settings, Purpose::Trial)?;
            tracing::info!(
                "{:5.0} s  measured the most operations a second",
                self.night.runner.spent().as_secs_f64()
            );
            best = made.results.clone().filter(|other| other.throughput > best.throughput).unwrap_or(best);
            self.end_trial(made)?;
        }
        Ok(best)
    }

    /// On a JVM these runs take a minute together, so the user gets a line for each.
    fn count_measured(&self, made: Made) -> Result<(), Error> {
        self.announce(made).map(|line| tracing::info!("{line}"))
    }

    pub(super) fn light(&self) -> Settings {
        self.space.plain().with_rate(self.space.usual.rate.unwrap_or(100.0)).with_seed(self.seed(1))
    }

    /// The median outage under one fault. `None` if the night has no such fault, or the cluster has not recovered.
    /// The second value says whether the nodes have competed for the CPUs.
    fn outage_s(
        &self,
        fault: FaultSpec,
        interval_s: f64,
        after_s: f64,
    ) -> Result<(Option<f64>, bool), Error> {
        let limit = Span(std::time::Duration::from_secs_f64(interval_s.ceil().max(4.0)));
        let mut settings = self
            .light()
            .with_faults(FaultList::from_iter([fault]))
            .with("interval", time(interval_s))
            .with("time-limit", limit);
        if after_s > 1.0 {
            settings.set("recovery-time", time(after_s));
        }
        if !self.space.has_open(&fault.kind.to_string())
            || self.space.plan(&settings).is_err()
            || self.is_over()
        {
            return Ok((None, false));
        }
        let made = self.make(&settings, Purpose::Reference)?;
        // A long outage leaves so short a run `vacuous`.
        let has_recovered = matches!(self.triage(&made.stored).verdict(), Verdict::Valid | Verdict::Vacuous);
        let outages = made.results.iter().flat_map(|results| &results.recovery.each);
        // Other groups serve while one is out, so the clients see hardly any outage.
        let groups =
            made.results.as_ref().and_then(|results| results.figure(|figures| figures.groups.as_ref()));
        let worst_ms = groups.and_then(|groups| Some(groups.each.first()?.worst.as_ref()?.recovery_ms));
        let median_ms = upper_median(outages.map(|one| one.outage_ms).collect());
        let outage_ms = median_ms.into_iter().chain(worst_ms).reduce(f64::max).filter(|_| has_recovered);
        let waited =
            made.results.as_ref().and_then(|results| results.figure(|figures| figures.node_cpu_wait));
        self.count_measured(made).map(|()| (outage_ms.map(|ms| ms / 1e3), waited > Some(BUSY_WAIT_SHARE)))
    }
}

/// A slow system gets two faults, and the end of the run cuts the second one short. So the lower median would miss the failover.
fn upper_median(mut outages: Vec<f64>) -> Option<f64> {
    outages.sort_by(f64::total_cmp);
    outages.get(outages.len() / 2).copied()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_fault_that_was_cut_short_does_not_set_the_pace() {
        let medians = [vec![], vec![2870.0, 400.0], vec![180.0, 900.0, 140.0]].map(super::upper_median);
        assert_eq!(medians, [None, Some(2870.0), Some(180.0)]);
    }
}
