//! `rafture tune`: measures election timeouts and recommends one.
//!
//! `arguments` makes the plan, with the network from `network` and the disks from `sync`. `real` runs trials with real processes, `simulated` in
//! simulation, while `progress` tells the user how far they are. `results` combines what they found for each setting. `rafture_reports::tune`
//! chooses a setting and writes the reports. `figure16` and `studies` are experiments without a recommendation.

mod arguments;
mod figure16;
mod network;
mod progress;
mod real;
mod results;
mod simulated;
mod studies;
mod sync;

use std::path::Path;
use std::time::{Duration, Instant, SystemTime};

use rafture_checker::verdict::Verdict;
use rafture_nemesis::disk;
use rafture_reports::Store;
use rafture_reports::store::UtcTime;
use rafture_reports::tune::recommend::{self, Choice};
use rafture_reports::tune::{
    Check, Configuration, Elections, Experiment, LongerStalls, Recommendation, Setting, Source, Target,
    Timing, Trial, Tuning, json, terminal, write_experiment, write_with_record,
};
use rafture_workloads::systems::{self, System, timing};
use serde_json::Value;
use tokio::sync::watch;

pub(crate) use arguments::TuneArguments;
pub use real::{Measured, TrialPlan, measure};
pub use simulated::{seed, simulate};

use crate::command_line::quoted;
use crate::error::Error;
use crate::interrupt;
use crate::run::hand_over;
use crate::run::process::prepare_run;
use crate::screen;
use arguments::Plan;
use progress::Progress;
use results::{Results, outage, record};
use simulated::{Simulator, Stalls};
use sync::Syncs;

/// Split votes are counted for ranges that begin at least here, so that only their width matters.
const SPLIT_VOTES_LOW_MS: f64 = 150.0;

/// What all steps need.
struct Work<'a> {
    arguments: &'a TuneArguments,
    plan: Plan,
    system: Box<dyn System>,
    /// The folder for temporary data of nodes.
    workplace: &'a Path,
    syncs: Syncs,
    stop: watch::Receiver<bool>,
}

/// The results that are not part of a [`Tuning`].
struct Found {
    trials: Vec<Trial>,
    /// The key of the record that lists `values`.
    key: &'static str,
    values: Vec<Value>,
    /// What the reports show instead of a recommendation.
    experiment: Option<Experiment>,
}

/// Runs the command.
pub(crate) fn tune(arguments: &TuneArguments) -> Result<Verdict, Error> {
    let (began, started) = (Instant::now(), SystemTime::now());
    let plan = arguments.plan()?;
    let system = plan.deployment.system(&arguments.system)?;
    for timing in &plan.timings {
        let impossible =
            |why| Error::Argument(format!("{why} (hint: other --candidates, or another --heartbeat)"));
        system.timing_config(&system_timing(timing)).map_err(impossible)?;
    }
    if !arguments.sim && arguments.study.is_empty() {
        prepare_run(arguments.network);
    }
    let store = Store::open(&arguments.store).map_err(Error::from)?;
    let workplace = store.tunings().map_err(Error::from)?;
    let syncs = Syncs::measure(&workplace, [arguments.sync, arguments.sync_jitter])?;
    if let Some(missing) =
        disk::missing_requirement().filter(|_| !arguments.sim && syncs.disk_condition().is_some())
    {
        return Err(Error::Cluster(format!(
            "--sync is not possible here: {missing} (hint: --sim, or omit --sync)"
        )));
    }
    let stop = interrupt::watch("all clusters are stopped and removed")?;
    let work = Work { arguments, plan, system, workplace: &workplace, syncs, stop };
    let mut tuning = work.without_results(started);
    let found = if arguments.figure16 {
        figure16::run(&work, &mut tuning)?
    } else if arguments.study.is_empty() {
        work.recommend(&mut tuning)?
    } else {
        studies::run(&work, &mut tuning)?
    };
    tuning.seconds = began.elapsed().as_secs_f64();
    let mut record = json::record(&tuning, &found.trials);
    record[found.key] = found.values.into();
    let folder = store.create_tuning(arguments.seed, started).map_err(Error::from)?;
    let text = match found.experiment {
        Some(experiment) => {
            record["target"] = Value::Null;
            write_experiment(&folder, &tuning, &record, &found.trials, &experiment)?;
            experiment.text
        }
        None => {
            write_with_record(&folder, &tuning, &record, &found.trials)?;
            terminal(&tuning, screen::screen())
        }
    };
    hand_over(&store, &folder);
    if arguments.json {
        println!("{record}");
    } else {
        print!("report: {}\n{text}", folder.join("report.html").display());
    }
    match tuning.unmet {
        Some(unmet) => Err(Error::Argument(unmet)),
        None => Ok(Verdict::Valid),
    }
}

impl Work<'_> {
    fn without_results(&self, started: SystemTime) -> Tuning {
        let mut network = self.plan.network.facts();
        network.description += &format!(", {}", sync::description(self.syncs.wanted));
        Tuning {
            command: command(),
            seed: self.arguments.seed,
            started: UtcTime::from(started).to_string(),
            seconds: 0.0,
            system: self.arguments.system.clone(),
            nodes: self.plan.network.nodes(),
            network,
            target: self.plan.target,
            recommendation: None,
            unmet: None,
            warnings: self.syncs.warning().filter(|_| !self.arguments.sim).into_iter().collect(),
            settings: Vec::new(),
            default: None,
            checks: Vec::new(),
        }
    }

    /// Tries all settings and recommends one.
    fn recommend(&self, tuning: &mut Tuning) -> Result<Found, Error> {
        let mut results: Vec<Results> = self.plan.timings.iter().map(|_| Results::default()).collect();
        (tuning.settings, tuning.default) = (self.try_all(&mut results)?, self.plan.default);
        match recommend::recommend(&tuning.settings, self.plan.target) {
            Choice::Unmet(why) => {
                tuning.unmet = Some(why);
                tuning.warnings.extend((!self.arguments.real).then(|| self.plan.stalls.assumption()));
            }
            Choice::Best(index, reason) => {
                let setting = &tuning.settings[index];
                tuning.recommendation = Some(Recommendation {
                    timing: setting.timing,
                    outage_p50_ms: setting.outage_p50_ms,
                    outage_p99_ms: setting.outage_p99_ms,
                    false_elections_per_hour: setting.false_elections_per_hour,
                    setting: index,
                    reason,
                    longer_stalls: self.longer_stalls(index, &tuning.settings, &results),
                    configuration: self.configuration(&setting.timing),
                });
                tuning.checks = self.checks(&tuning.settings[index].timing)?;
            }
        }
        let trials = results.into_iter().flat_map(|one| one.measured.trials.into_iter().chain(one.simulated));
        Ok(Found {
            trials: trials.collect(),
            key: "split_votes",
            values: self.split_votes(),
            experiment: None,
        })
    }

    fn split_votes(&self) -> Vec<Value> {
        if self.arguments.real {
            return Vec::new();
        }
        let lows = self.plan.timings.iter().map(|timing| timing.election_timeout_ms[0]);
        // In a narrow range a trial has many elections, so it costs as much as dozens of others.
        let count = (self.plan.simulated_trials * self.plan.failures.len() as u64 / 100).max(20);
        self.simulator(self.arguments.seed).split_votes(lows.fold(SPLIT_VOTES_LOW_MS, f64::max), count)
    }

    /// An error if the user has interrupted the command.
    fn check_stop(&self) -> Result<(), Error> {
        if *self.stop.borrow() {
            Err(Error::Cluster("stopped before it was finished".into()))
        } else {
            Ok(())
        }
    }

    /// What would be recommended if stalls took longer; `None` if none were simulated.
    fn longer_stalls(
        &self,
        recommended: usize,
        settings: &[Setting],
        results: &[Results],
    ) -> Option<LongerStalls> {
        let longer = self.plan.stalls.longer();
        let changed =
            settings.iter().zip(results).map(|(setting, results)| results.with_longer_stalls(setting));
        let changed: Vec<Setting> = changed.collect::<Option<_>>()?;
        let ms = |stalls: Stalls| stalls.mean.as_secs_f64() * 1e3;
        Some(LongerStalls {
            per_hour: longer.per_hour,
            assumed_ms: ms(self.plan.stalls),
            longer_ms: ms(longer),
            false_elections_per_hour: changed[recommended].false_elections_per_hour,
            timing: match recommend::recommend(&changed, self.plan.target) {
                Choice::Best(index, _) => Some(changed[index].timing),
                Choice::Unmet(_) => None,
            },
        })
    }

    fn checks(&self, timing: &Timing) -> Result<Vec<Check>, Error> {
        let count = self.arguments.checks;
        let progress = (count > 0).then(|| Progress::start("checks"));
        let check = |number: u64| {
            let check = self.check(timing, self.arguments.seed.wrapping_add(1000 * number));
            progress.iter().for_each(|progress| progress.show(number, count));
            check
        };
        (1..=count).map(check).collect()
    }

    /// Measures the recommended setting with another seed, to see whether it meets the target again. Outages are measured with real
    /// processes unless only simulation is allowed; false elections are too rare for that and are simulated.
    fn check(&self, timing: &Timing, seed: u64) -> Result<Check, Error> {
        let simulator = self.simulator(seed);
        let (source, measured, target) = match self.plan.target {
            Target::OutageMs(target) if self.arguments.sim => {
                let timing = self.real_timing(timing)?;
                let trials = self.plan.failures.iter();
                let trials: Vec<Trial> =
                    trials.flat_map(|&failure| simulator.fail(0, &timing, failure)).collect();
                (Source::Simulated, outage(Some(&Elections::of(&trials)))[1], target)
            }
            Target::OutageMs(target) => {
                let measured =
                    self.measure(std::slice::from_ref(timing), Duration::ZERO, seed, &|_, _| {})?;
                let trials = measured.iter().flat_map(|measured| &measured.trials);
                (Source::Real, outage(Some(&Elections::of(trials)))[1], target)
            }
            Target::FalseElectionsPerHour(target) => {
                let steady = simulator.steady(0, &self.real_timing(timing)?);
                (Source::Simulated, steady.iter().map(|steady| steady.per_hour).sum(), target)
            }
        };
        Ok(Check { seed, source, measured, met: measured <= target })
    }

    /// Simulates first. If no setting meets the target there, real clusters are not started.
    fn try_all(&self, results: &mut [Results]) -> Result<Vec<Setting>, Error> {
        let round_trip_ms = self.plan.network.round_trip_ms_max();
        let settings = |results: &[Results]| -> Vec<Setting> {
            let all = self.plan.timings.iter().zip(results);
            all.map(|(timing, results)| results.setting(timing, round_trip_ms)).collect()
        };
        if !self.arguments.real {
            self.simulate(results)?;
            let simulated = settings(results);
            let is_unmet = matches!(recommend::recommend(&simulated, self.plan.target), Choice::Unmet(_));
            if self.arguments.sim || is_unmet {
                return Ok(simulated);
            }
        }
        let progress = Progress::start("real clusters");
        let report = |done, total| progress.show(done, total);
        let measured =
            self.measure(&self.plan.timings, self.arguments.steady.0, self.arguments.seed, &report)?;
        results.iter_mut().zip(measured).for_each(|(results, measured)| results.measured = measured);
        Ok(settings(results))
    }

    fn simulate(&self, results: &mut [Results]) -> Result<(), Error> {
        let simulator = self.simulator(self.arguments.seed);
        let progress = Progress::start("simulation");
        // Each kind of failure, and the time without failures.
        let steps = self.plan.failures.len() + 1;
        let mut done = 0;
        let mut step_ended = || {
            done += 1;
            progress.show(done, (self.plan.timings.len() * steps) as u64);
            self.check_stop()
        };
        for (index, (timing, results)) in self.plan.timings.iter().zip(results).enumerate() {
            let timing = self.real_timing(timing)?;
            for &failure in &self.plan.failures {
                results.add_simulated(simulator.fail(index, &timing, failure), simulator.trials);
                step_ended()?;
            }
            results.simulated_steady = simulator.steady(index, &timing);
            results.longer_stalls = simulator.longer_stalls(index, &timing);
            step_ended()?;
        }
        Ok(())
    }

    /// Runs trials with real processes. `report` gets the number of finished steps and of all steps.
    fn measure(
        &self,
        timings: &[Timing],
        steady: Duration,
        seed: u64,
        report: &(dyn Fn(u64, u64) + Sync),
    ) -> Result<Vec<Measured>, Error> {
        let plan = TrialPlan { steady, seed, ..self.trial_plan(timings)? };
        real::measure_deployed(&plan, &self.plan.deployment, &self.stop, report)
    }

    /// Trials as the arguments describe them, without time in which nothing fails.
    fn trial_plan(&self, timings: &[Timing]) -> Result<TrialPlan, Error> {
        Ok(TrialPlan {
            system: self.arguments.system.clone(),
            nodes: self.plan.network.nodes(),
            timings: timings.to_vec(),
            failures: self.plan.failures.clone(),
            trials: self.plan.trials,
            steady: Duration::ZERO,
            seed: self.arguments.seed,
            disks: self.syncs.disk_condition(),
            links: self.plan.network.conditions(),
            jobs: self.arguments.jobs,
            folder: self.workplace.to_path_buf(),
            program: std::env::current_exe()?,
            pre_vote: self.arguments.pre_vote,
            short_logs: 0,
        })
    }

    fn simulator(&self, seed: u64) -> Simulator {
        Simulator {
            network: self.plan.network.clone(),
            sync: self.syncs.wanted,
            stalls: self.plan.stalls,
            pre_vote: self.arguments.pre_vote.unwrap_or(true),
            trials: self.plan.simulated_trials,
            steady_trials: self.plan.steady_trials,
            seed,
        }
    }

    /// The timing that the system really has if it is configured with this one.
    fn real_timing(&self, timing: &Timing) -> Result<Timing, Error> {
        let config = self.system.timing_config(&system_timing(timing)).map_err(Error::Argument)?;
        Ok(reported_timing(&config.effective))
    }

    /// How to configure the timing: first in the measured system, then in others.
    fn configuration(&self, timing: &Timing) -> Vec<Configuration> {
        let timing = system_timing(timing);
        let others = systems::all();
        let others = others.iter().filter(|other| other.name() != self.system.name());
        let all = std::iter::once(&self.system)
            .chain(others)
            .map(|system| (system.name(), system.timing_config(&timing)));
        all.chain(timing::others(&timing))
            .map(|(system, told)| match told {
                Ok(told) => Configuration { system: system.into(), lines: told.lines, note: told.note },
                Err(why) => Configuration { system: system.into(), lines: Vec::new(), note: Some(why) },
            })
            .collect()
    }
}

/// The timing in the type that systems use.
fn system_timing(timing: &Timing) -> timing::Timing {
    let time = |ms: f64| Duration::from_secs_f64(ms / 1e3);
    let [low, high] = timing.election_timeout_ms;
    timing::Timing { election_timeout: (time(low), time(high)), heartbeat: time(timing.heartbeat_ms) }
}

/// The timing of a system in the type that reports use.
fn reported_timing(timing: &timing::Timing) -> Timing {
    let ms = |time: Duration| time.as_secs_f64() * 1e3;
    let (low, high) = timing.election_timeout;
    Timing { heartbeat_ms: ms(timing.heartbeat), election_timeout_ms: [ms(low), ms(high)] }
}

/// The command line that repeats this.
fn command() -> String {
    let arguments = std::env::args().skip(1).map(|argument| quoted(&argument));
    std::iter::once("rafture".to_owned()).chain(arguments).collect::<Vec<_>>().join(" ")
}
