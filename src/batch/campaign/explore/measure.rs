//! The first runs of a night: what the system bears, how soon it recovers, and whether the set-up can see a loss at all.

use std::collections::BTreeMap;

use rafture_checker::verdict::Verdict;
use rafture_reports::Results;
use rafture_reports::campaign::Canary;
use rafture_workloads::systems::guarantees;
use serde::{Deserialize, Serialize};

use super::draw::time;
use super::space::Settings;
use super::{Explorer, Made, Purpose};
use crate::batch::campaign::night_folder;
use crate::duration::Span;
use crate::error::Error;
use crate::run::RunArguments;

/// Below this election timeout, the scheduler of a shared machine decides the elections.
const ELECTION_MS_MIN: u64 = 100;
/// No system survives it, so it needs no planted code.
const CANARY_FAULT: &str = "amnesia@all";
const CANARY_TRIES: usize = 3;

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
    /// A safe election timeout, if that is shorter than the usual one.
    pub(super) election_ms: Option<u64>,
    /// The settings with which no cluster starts, and the faults that the system refuses, each with its error.
    pub(super) refused: BTreeMap<String, String>,
    pub(super) notes: Vec<String>,
}

impl Explorer<'_> {
    /// These runs are alone on the machine, and the same in each night. So their figures can be compared.
    pub(super) fn measure(&self) -> Result<Measured, Error> {
        let (space, usual) = (&self.space, &self.space.usual);
        // A client process spends its first seconds on its start.
        let limit = if space.system.client_command().is_empty() { "2s" } else { "15s" };
        let mut loaded = space.plain().with("time-limit", limit).with("seed", self.seed(1));
        usual.rate.iter().for_each(|rate| loaded.set("rate", (8.0 * rate).min(100_000.0)));
        let first = self.make(&loaded, Purpose::Reference)?;
        let Some(results) = first
            .results
            .clone()
            .filter(|results| results.throughput > 0.0 || results.verdict == Verdict::Invalid)
        else {
            let (sentence, command) = (&first.stored.entry.sentence, &first.stored.entry.command);
            return Err(Error::Cluster(format!(
                "the system does not work without faults: {sentence} (hint: try `{command}`)"
            )));
        };
        self.count(first)?;
        let stated = space.system.election_timeout(usual.election_timeout.high);
        let election_s = stated.map_or(1.0, |longest| longest.as_secs_f64());
        let (leader, pause_s) = (if space.knows_leader() { "leader" } else { "one" }, 2.0 * election_s);
        let failover_s = self.outage_s("pause", &format!("={}@{leader}", time(pause_s)), 1.2 * pause_s)?;
        let restart_s = self.outage_s("kill", "=200ms@all", (3.0 * election_s).min(6.0))?;
        let results = self.without_stall(results, &loaded)?;
        let slowest_ms = results.latency.values().map(|latency| latency.p99_ms).fold(0.0, f64::max);
        let (safe_ms, default) =
            (ELECTION_MS_MIN.max(10 * (slowest_ms / 2.0).ceil() as u64), RunArguments::default());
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
            election_ms: (is_open && u128::from(safe_ms) < usual.election_timeout.low.as_millis())
                .then_some(safe_ms),
            refused: space.workloads.iter().filter_map(too_old).collect(),
            notes: vec![format!(
                "Measured first: {:.0} operations a second{failover}{restart}.",
                results.throughput
            )],
        };
        if !space.has_fault("power-loss") {
            measured.notes.push("No run has a power loss: the file, the system or this machine rules it out (see `rafture doctor`).".into());
        }
        Ok(measured)
    }

    /// All rates of the night follow from one short run. If that run has stalled, the faster of two runs counts.
    fn without_stall(&self, first: Results, settings: &Settings) -> Result<Results, Error> {
        let has_stalled = first.operations.values().any(|counts| counts.info > 0)
            || first.latency.values().any(|latency| latency.max_ms / 1e3 > first.time_limit_s / 5.0);
        if !has_stalled || self.is_over() {
            return Ok(first);
        }
        let second = self.make(settings, Purpose::Trial)?;
        let faster = second.results.clone().filter(|second| second.throughput > first.throughput);
        self.end_trial(second).map(|()| faster.unwrap_or(first))
    }

    pub(super) fn light(&self) -> Settings {
        self.space.plain().with("rate", self.space.usual.rate.unwrap_or(100.0)).with("seed", self.seed(1))
    }

    /// The median outage under one fault. `None` if the night has no such fault, or the cluster has not recovered.
    fn outage_s(&self, kind: &str, details: &str, interval_s: f64) -> Result<Option<f64>, Error> {
        let limit = Span(std::time::Duration::from_secs_f64(interval_s.ceil().max(4.0)));
        let settings = self
            .light()
            .with("faults", format!("{kind}{details}"))
            .with("interval", time(interval_s))
            .with("time-limit", limit);
        if !self.space.faults.iter().any(|fault| fault == kind)
            || self.space.plan(&settings).is_err()
            || self.is_over()
        {
            return Ok(None);
        }
        let made = self.make(&settings, Purpose::Reference)?;
        // A long outage leaves so short a run `vacuous`.
        let has_recovered = matches!(made.stored.entry.verdict, Verdict::Valid | Verdict::Vacuous);
        let outages = made.results.iter().flat_map(|results| &results.recovery.each);
        let outage_ms = upper_median(outages.map(|one| one.outage_ms).collect()).filter(|_| has_recovered);
        self.count(made).map(|()| outage_ms.map(|ms| ms / 1e3))
    }

    pub(super) fn has_own_canary(&self) -> bool {
        night_folder::canaries(&self.night.folder.path).iter().any(|canary| canary.defect == CANARY_FAULT)
    }

    /// Takes the data from all nodes. If the run is valid all the same, the data is elsewhere, or the clients do not read it.
    /// Returns the line for the user.
    pub(super) fn find_own_canary(&self) -> Result<String, Error> {
        let mut canary = Canary { defect: CANARY_FAULT.into(), ..Canary::default() };
        let limit = time(4.0 + self.state().measured.restart_s);
        let settings =
            self.light().with("faults", CANARY_FAULT).with("time-limit", &limit).with("interval", "1s");
        while !canary.is_found && canary.tries < CANARY_TRIES {
            canary.tries += 1;
            let settings = settings.clone().with("seed", canary.tries);
            let unknown = |why: &str| {
                self.state().canary_obstacle = Some(why.into());
                Ok(format!("no canary: {why}"))
            };
            if self.space.plan(&settings).is_err() || self.is_over() {
                return unknown("the night has no room for one");
            }
            let made = self.make(&settings, Purpose::Trial)?;
            self.discard(&made)?;
            let Made { stored, .. } = made;
            canary.is_found =
                stored.facts.symptoms.iter().any(|symptom| symptom.signature.starts_with("history/"));
            if !canary.is_found && stored.entry.verdict != Verdict::Valid {
                return unknown(&format!(
                    "`{CANARY_FAULT}` is not possible here, or leaves no cluster that serves"
                ));
            }
            canary.sentence = "This fault erases the data of all nodes, so the run must be invalid.".into();
            canary.command = stored.entry.command;
        }
        let line = format!("canary {CANARY_FAULT}: {}", if canary.is_found { "found" } else { "not found" });
        let path = &self.night.folder.path;
        let others = night_folder::canaries(path).into_iter().filter(|other| other.defect != CANARY_FAULT);
        night_folder::put_canaries(path, &Vec::from_iter(others.chain([canary]))).map(|()| line)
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
