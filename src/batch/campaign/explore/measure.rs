//! The first runs of a night: what the system bears, and how soon it recovers. They are tests too, and run beside the others.
//! Until one of them has ended, the night uses a guess for its figure.

use std::collections::BTreeMap;

use rafture_checker::verdict::Verdict;
use rafture_nemesis::cluster::SLOW_START;
use rafture_nemesis::fault::{FaultSpec, Target};
use rafture_reports::Results;
use rafture_reports::campaign::Untested;
use rafture_workloads::systems::guarantees;
use serde::{Deserialize, Serialize};

use super::draw::time;
use super::settings::Settings;
use super::{Explorer, MEASURED_FILE, Made, Purpose};
use crate::batch::journal::write_json;
use crate::error::Error;
use crate::run::{Arguments, FaultList, ListedFault};

/// Below this election timeout, the scheduler of a shared machine decides the elections.
const ELECTION_MS_MIN: u64 = 100;
/// If a short run stalls, the system may need this long to warm up, as a JVM does.
const WARM_UP: &str = "15s";
/// The capacity is sought up to this multiple of the described rate.
const RATE_FACTOR: f64 = 8.0;
/// Nodes compete if one of them waits for a CPU for this share of a run. Restarts give about 0.9 on a JVM, and under 0.5 in Go.
const BUSY_WAIT_SHARE: f64 = 0.7;
/// A wait has time for several failovers. With this share of a restart as the time of a failover, it also has time for a restart.
const RESTART_SHARE: f64 = 0.4;
/// The time before such a fault. An outage of the writes alone counts only if many have succeeded before it.
const LEAD_MS: u64 = 1500;
/// A quick cluster loses its leader this often in the test of its failover.
const FAILOVERS: u64 = 2;

/// One of these runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Step {
    /// Without faults. No drawn run begins before it has ended.
    Plain,
    /// Pauses the leader until the cluster serves without it.
    Failover,
    /// Kills all nodes, and waits until they serve.
    Restart,
    /// A longer run for a system that has stalled, or more load for one that has kept up.
    Capacity,
}

/// `measured.json` in the folder of a night. A night that continues does not measure again.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Measured {
    /// The steps that have not ended.
    pub(super) missing: Vec<Step>,
    /// The time of a run without its load: start, stop and report.
    pub(super) overhead_s: f64,
    /// Successful operations a second.
    pub(super) capacity: f64,
    pub(super) has_stalled: bool,
    /// The longest election timeout, or a guess.
    pub(super) election_s: f64,
    pub(super) failover_s: Option<f64>,
    /// From the kill of all nodes until they serve.
    pub(super) restart_s: Option<f64>,
    /// The nodes of one cluster compete for the CPUs while they restart.
    pub(super) has_busy_restarts: bool,
    /// A safe election timeout, if that is shorter than the usual one.
    pub(super) election_ms: Option<u64>,
    /// The settings with which no cluster starts, and the faults that the system refuses, each with its error.
    pub(super) refused: BTreeMap<String, String>,
}

impl Step {
    pub(super) const ALL: [Step; 4] = [Step::Plain, Step::Failover, Step::Restart, Step::Capacity];

    /// Whether it begins with the night. The others wait for the first drawn run.
    pub(super) fn comes_first(self) -> bool {
        matches!(self, Step::Plain | Step::Failover)
    }
}

impl Measured {
    pub(super) fn failover_s(&self) -> f64 {
        self.failover_s.unwrap_or(self.election_s).max(0.5 * self.election_s).max(0.2)
    }

    pub(super) fn restart_s(&self) -> f64 {
        self.restart_s.unwrap_or(self.overhead_s + self.election_s)
    }

    /// The unit of time of a storm.
    pub(super) fn pace_s(&self) -> f64 {
        self.failover_s().max(RESTART_SHARE * (self.restart_s() - 1.0))
    }

    /// A cluster that starts slowly, as on a JVM, can keep several cores busy meanwhile.
    pub(super) fn starts_slowly(&self) -> bool {
        self.overhead_s >= 4.0 || self.has_busy_restarts && self.restart_s() > SLOW_START.as_secs_f64()
    }

    /// For the summary of the night.
    pub(super) fn note(&self) -> Option<String> {
        let shown = |name: &str, seconds: Option<f64>| {
            seconds.map(|seconds| format!(", {name} of {seconds:.1} s")).unwrap_or_default()
        };
        let (failover, restart) = (shown("a failover", self.failover_s), shown("a restart", self.restart_s));
        (self.capacity > 0.0)
            .then(|| format!("Measured first: {:.0} operations a second{failover}{restart}.", self.capacity))
    }
}

impl Explorer<'_> {
    pub(super) fn measure(&self, step: Step) -> Result<(), Error> {
        match step {
            Step::Plain => self.run_plain().inspect_err(|_| _ = self.works.set(false)),
            Step::Failover => self.measure_failover(),
            Step::Restart => self.measure_restart(),
            Step::Capacity => self.measure_capacity(),
        }?;
        if self.works.get() == Some(&true) {
            let measured = &mut self.state().measured;
            measured.missing.retain(|other| *other != step);
            write_json(&self.night.folder.path.join(MEASURED_FILE), measured)?;
        }
        Ok(())
    }

    /// A client process spends its first seconds on its start.
    fn described(&self) -> Settings {
        let limit = if self.space.system.profile().client_command.is_empty() { "2s" } else { WARM_UP };
        self.space.plain().with("time-limit", limit).with_seed(self.seed(1))
    }

    pub(super) fn light(&self) -> Settings {
        self.space.plain().with_rate(self.space.usual.rate.unwrap_or(100.0)).with_seed(self.seed(1))
    }

    /// The night ends if no operation succeeds, also in a longer run.
    fn run_plain(&self) -> Result<(), Error> {
        let served = |made: &Made| made.results.clone().filter(|results| results.throughput > 0.0);
        let mut first = self.make(&self.described(), Purpose::Reference)?;
        if served(&first).is_none() && !self.is_over() {
            self.end_trial(first)?;
            first = self.make(&self.described().with("time-limit", WARM_UP), Purpose::Reference)?;
        }
        if first.has_not_started() && !self.night.folder.record.setup.started.is_empty() {
            first.blame_start("cluster");
        }
        let results = served(&first);
        if let Some(results) = &results {
            self.note_speed(results);
            let too_old = |(name, _): &(String, usize)| {
                Some((format!("workload={name}"), guarantees::too_old(results.version.as_ref()?, name)?))
            };
            self.state().measured.refused.extend(self.space.workloads.iter().filter_map(too_old));
        } else {
            self.night.progress.note("the system does not work without faults");
            self.state().untested.push(Untested {
                name: "the system works without faults".into(),
                sentence: "The system does not work without faults, so the night has ended at once.".into(),
                advice:
                    "Make the run without faults pass. For a description, `rafture doctor` shows which part does not work."
                        .into(),
                command: first.stored.command.clone(),
                verdict: Verdict::Harness,
            });
        }
        self.count(first)?;
        if results.is_some() {
            self.try_add()?;
        }
        let _ = self.works.set(results.is_some());
        Ok(())
    }

    /// All rates of the night follow from its fastest run without faults.
    fn note_speed(&self, results: &Results) {
        let (space, usual, default) = (&self.space, &self.space.usual, Arguments::default());
        let slowest_ms = results.latency.values().map(|latency| latency.p99_ms).fold(0.0, f64::max);
        let safe_ms = ELECTION_MS_MIN.max(10 * (slowest_ms / 2.0).ceil() as u64);
        let is_open = (usual.election_timeout.low, usual.heartbeat.0)
            == (default.election_timeout.low, default.heartbeat.0)
            && !space.is_given("election-timeout")
            && !space.is_given("heartbeat");
        let measured = &mut self.state().measured;
        if measured.capacity == 0.0 {
            measured.overhead_s = (results.seconds - results.time_limit_s - 1.0).max(0.0);
        } else if results.throughput <= measured.capacity {
            return;
        }
        measured.capacity = results.throughput.max(10.0);
        measured.election_ms =
            (is_open && u128::from(safe_ms) < usual.election_timeout.low.as_millis()).then_some(safe_ms);
        measured.has_stalled = results.operations.values().any(|counts| counts.info > 0)
            || results.latency.values().any(|latency| latency.max_ms / 1e3 > results.time_limit_s / 5.0);
    }

    fn measure_capacity(&self) -> Result<(), Error> {
        let has_stalled = self.state().measured.has_stalled;
        let settings =
            if has_stalled { self.described().with("time-limit", WARM_UP) } else { self.described() };
        let rate = self.space.usual.rate.filter(|_| !self.space.is_given("rate"));
        let higher = rate.map(|rate| settings.clone().with_rate((RATE_FACTOR * rate).min(100_000.0)));
        let Some(settings) = higher.or(has_stalled.then_some(settings)).filter(|one| self.fits(one)) else {
            return Ok(());
        };
        let made = self.make(&settings.with_seed(self.seed(4)), Purpose::Trial)?;
        made.results.iter().for_each(|results| self.note_speed(results));
        self.end_trial(made)
    }

    /// If nobody reports the leader, each node has its turn.
    fn measure_failover(&self) -> Result<(), Error> {
        // If one failure ends the night, it should be one without faults, and the last run of the store.
        if self.night.runner.failures_max == Some(1) && !*self.works.wait() {
            return Ok(());
        }
        let rounds =
            if self.space.knows_leader() && self.state().measured.election_s < 1.0 { FAILOVERS } else { 1 };
        let targets = match self.space.knows_leader() {
            true => vec!["pause@leader".to_owned()],
            false => (1..=self.space.plain_size()).map(|node| format!("pause@n{node}")).collect(),
        };
        let Some(made) = self.until_served(&targets, rounds, 2)? else { return Ok(()) };
        // The run without faults is the simpler example of a failure that both have.
        if !*self.works.wait() || !self.keys(&made.stored).is_empty() {
            return self.end_trial(made);
        }
        let outages = self.outages_s(&made);
        // Only the pause of the leader shows a failover.
        let place =
            if self.space.knows_leader() { outages.len() / 2 } else { outages.len().saturating_sub(1) };
        self.state().measured.failover_s = outages.get(place).copied();
        self.count(made)
    }

    fn measure_restart(&self) -> Result<(), Error> {
        let Some(made) = self.until_served(&["kill@all".into()], 1, 3)? else { return Ok(()) };
        let waited =
            made.results.as_ref().and_then(|results| results.figure(|figures| figures.node_cpu_wait));
        let (restart_s, mut state) = (self.outages_s(&made).pop(), self.state());
        (state.measured.restart_s, state.measured.has_busy_restarts) =
            (restart_s, waited > Some(BUSY_WAIT_SHARE));
        drop(state);
        self.count(made)
    }

    /// A run in which a wait for service follows each of these faults. A fault of one node lasts through its wait. `None` if the night has
    /// no such fault.
    fn until_served(&self, faults: &[String], rounds: u64, seed: usize) -> Result<Option<Made>, Error> {
        // The waits of a healthy cluster must fit into the time limit.
        let wait_ms = 1000 * self.space.usual.longest_outage().as_secs().max(2);
        let (mut steps, first) = (Vec::new(), FaultSpec::recorded(&faults[0]));
        let is_for_all = first.target == Some(Target::All);
        for (fault, at_ms) in faults.iter().zip((0..).step_by(wait_ms as usize)) {
            // The node before gets a moment to catch up.
            let (begin_ms, end_ms) = (at_ms + at_ms.min(1000), at_ms + wait_ms);
            let (fault_ms, wait_ms) =
                if is_for_all { (0..200, 200..end_ms) } else { (begin_ms..end_ms, begin_ms..end_ms) };
            steps.push(ListedFault::during(FaultSpec::recorded(fault), fault_ms));
            steps.push(ListedFault::during(FaultSpec::recorded("wait:service"), wait_ms));
        }
        let is_open = self.space.has_open(first.kind.name)
            && !self.space.avoids(&first)
            && (is_for_all || self.space.plain_size() > 2);
        let limit_ms = rounds * (LEAD_MS + wait_ms * faults.len() as u64);
        let settings = self.light().with_seed(self.seed(seed)).with_faults(FaultList::from_iter(steps));
        // A run that is nearly all outage has done too little of its work.
        let settings = settings.with("recovery-time", time(self.state().measured.election_s.clamp(1.0, 5.0)));
        let settings = settings
            .with("interval", time(LEAD_MS as f64 / 1e3))
            .with("time-limit", time(limit_ms as f64 / 1e3));
        (is_open && self.space.plan(&settings).is_ok() && !self.is_over())
            .then(|| self.make(&settings, Purpose::Reference))
            .transpose()
    }

    /// In ascending order. There are none if the cluster has not recovered.
    fn outages_s(&self, made: &Made) -> Vec<f64> {
        let has_recovered = matches!(self.triage(&made.stored).verdict(), Verdict::Valid | Verdict::Vacuous);
        let Some(results) = made.results.as_ref().filter(|_| has_recovered) else { return Vec::new() };
        // Other groups serve while one is out, so the clients see hardly any outage.
        let groups = results.figure(|figures| figures.groups.as_ref());
        let worst_ms = groups.and_then(|groups| Some(groups.each.first()?.worst.as_ref()?.recovery_ms));
        let outages =
            results.recovery.each.iter().map(|one| one.outage_ms.max(worst_ms.unwrap_or(0.0)) / 1e3);
        let mut outages = Vec::from_iter(outages.chain(worst_ms.map(|ms| ms / 1e3)));
        outages.sort_by(f64::total_cmp);
        outages
    }
}
