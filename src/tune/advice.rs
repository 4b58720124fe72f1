//! From the plan to a recommendation: simulates all settings, tries the best ones with real clusters, and says what the advice depends on.

use std::time::Duration;

use rafture_reports::tune::recommend::{self, Choice};
use rafture_reports::tune::{
    Check, Configuration, Elections, LongerStalls, Recommendation, Section, Setting, Source, Steady, Target,
    Timing, Trial, Tuning,
};
use rafture_workloads::systems::{self, timing};
use serde_json::Value;

use super::measured::report::{self, Longer};
use super::progress::Progress;
use super::results::{Results, outage};
use super::simulated::{Simulator, Stalls};
use super::{Found, Measured, TrialPlan, Work, real, remote_site, reported_timing, system_timing};
use crate::error::Error;

/// Split votes are counted for ranges that begin at least here, so that only their width matters.
const SPLIT_VOTES_LOW_MS: f64 = 150.0;

impl Work<'_> {
    /// Tries all settings and recommends one.
    pub(super) fn recommend(&self, tuning: &mut Tuning) -> Result<Found, Error> {
        let mut results: Vec<Results> = self.plan.timings.iter().map(|_| Results::default()).collect();
        (tuning.settings, tuning.default) = (self.try_all(&mut results)?, self.plan.default);
        match recommend::recommend(&tuning.settings, self.plan.target) {
            Choice::Unmet(why) => {
                tuning.unmet = Some(why);
                tuning.warnings.extend(
                    (!self.arguments.real && self.plan.stalls.per_hour > 0.0)
                        .then(|| self.plan.stalls.assumption()),
                );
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
        tuning.warnings.extend(self.model_warning(tuning));
        let advised = self.plan.measurements.as_ref().zip(tuning.recommendation.as_ref());
        tuning.warnings.extend(
            advised.and_then(|(measured, best)| report::too_short(measured, best.false_elections_per_hour)),
        );
        let sections = self.sections(tuning, &results)?;
        let trials = results.into_iter().flat_map(|one| one.measured.trials.into_iter().chain(one.simulated));
        Ok(Found {
            trials: trials.collect(),
            key: "split_votes",
            values: self.split_votes(),
            experiment: None,
            sections,
        })
    }

    /// The simulation has two kinds of elections, and a described system may have a third.
    fn model_warning(&self, tuning: &Tuning) -> Option<String> {
        let is_simulated = tuning.settings.iter().any(|setting| setting.source == Source::Simulated);
        let is_modelled = self.system.timing_limits().is_none_or(|system| system.elects_like_hashicorp);
        (is_simulated && !is_modelled).then(|| {
            format!(
                "simulated figures come from the Raft of rafture with the timeouts of {}; that model was compared only with rafture and etcd, and \
                 real outages can be much longer",
                self.plan.system
            )
        })
    }

    /// The further results, each with its key and its value in the record.
    fn sections(
        &self,
        tuning: &Tuning,
        results: &[Results],
    ) -> Result<Vec<(&'static str, Section, Value)>, Error> {
        let (mut sections, recommendation) = (Vec::new(), tuning.recommendation.as_ref());
        let mut add = |key, (section, value)| sections.push((key, section, value));
        if let Some(measurements) = &self.plan.measurements {
            let longer = recommendation.and_then(|best| {
                let (per_hour, recommended) =
                    self.with_other(best.setting, &tuning.settings, results, |one| &one.longer_open)?;
                Some((&best.timing, Longer { per_hour, recommended }))
            });
            let current =
                self.plan.current.filter(|_| !self.arguments.real).map(|index| &tuning.settings[index]);
            add("measurements", report::report(measurements, current, longer));
        }
        let Some(Recommendation { timing, .. }) = recommendation else { return Ok(sections) };
        if !self.plan.remote.is_empty() {
            add(
                "remote_site",
                remote_site::report(
                    &self.simulator(self.arguments.seed),
                    &self.real_timing(timing)?,
                    &self.plan.remote,
                ),
            );
        }
        let rounds = self.arguments.restarts.unwrap_or(1);
        if rounds > 0 && !self.arguments.is_simulated_only() {
            let (_progress, plan) =
                (Progress::start("restarts"), self.trial_plan(std::slice::from_ref(timing))?);
            add(
                "restarts",
                real::measure_restarts(&plan, &self.plan.deployment, rounds, &self.stop)?.report(),
            );
        }
        Ok(sections)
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

    /// What would be recommended if stalls took longer; `None` if none were simulated.
    fn longer_stalls(
        &self,
        recommended: usize,
        settings: &[Setting],
        results: &[Results],
    ) -> Option<LongerStalls> {
        let (false_elections_per_hour, timing) =
            self.with_other(recommended, settings, results, |one| &one.longer_stalls)?;
        let (longer, ms) = (self.plan.stalls.longer(), |stalls: Stalls| stalls.mean.as_secs_f64() * 1e3);
        Some(LongerStalls {
            per_hour: longer.per_hour,
            assumed_ms: ms(self.plan.stalls),
            longer_ms: ms(longer),
            false_elections_per_hour,
            timing,
        })
    }

    /// With `other` rates of false elections: the rate of the recommended setting, and what would be recommended. `None` without such rates.
    fn with_other(
        &self,
        recommended: usize,
        settings: &[Setting],
        results: &[Results],
        other: fn(&Results) -> &[Steady],
    ) -> Option<(f64, Option<Timing>)> {
        let changed = settings
            .iter()
            .zip(results)
            .map(|(setting, results)| results.with_other(setting, other(results)));
        let changed: Vec<Setting> = changed.collect::<Option<_>>()?;
        let timing = match recommend::recommend(&changed, self.plan.target) {
            Choice::Best(index, _) => Some(changed[index].timing),
            Choice::Unmet(_) => None,
        };
        Some((changed[recommended].false_elections_per_hour, timing))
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
            Target::OutageMs(target) if self.arguments.is_simulated_only() => {
                let timing = self.real_timing(timing)?;
                let trials = self.plan.failures.iter().map(|&failure| simulator.fail(0, &timing, failure));
                let trials: Vec<Vec<Trial>> = trials.collect::<Result<_, _>>()?;
                (Source::Simulated, outage(Some(&Elections::of(trials.iter().flatten())))[1], target)
            }
            Target::OutageMs(target) => {
                let measured =
                    self.measure(std::slice::from_ref(timing), Duration::ZERO, seed, &|_, _| {})?;
                let trials = measured.iter().flat_map(|measured| &measured.trials);
                (Source::Real, outage(Some(&Elections::of(trials)))[1], target)
            }
            Target::FalseElectionsPerHour(target) => {
                let steady = simulator.steady(0, &self.real_timing(timing)?)?;
                (Source::Simulated, steady.iter().map(|steady| steady.per_hour).sum(), target)
            }
        };
        Ok(Check { seed, source, measured, met: measured <= target })
    }

    /// Simulates first. Real trials can only make a setting look worse. So a setting that is not the best without them needs none, unless the
    /// user has named it.
    fn try_all(&self, results: &mut [Results]) -> Result<Vec<Setting>, Error> {
        if !self.arguments.real {
            self.simulate(results)?;
        }
        let round_trip_ms = self.plan.network.round_trip_ms_max();
        let setting = |index: usize, results: &[Results]| {
            results[index].setting(&self.plan.timings[index], round_trip_ms)
        };
        let mut settings: Vec<Setting> = (0..results.len()).map(|index| setting(index, results)).collect();
        while !self.arguments.is_simulated_only() {
            let mut wanted: Vec<usize> = match recommend::recommend(&settings, self.plan.target) {
                Choice::Unmet(_) if !self.arguments.real => Vec::new(),
                Choice::Best(best, _) if self.arguments.candidates.is_empty() => vec![best],
                Choice::Best(..) | Choice::Unmet(_) => (0..settings.len()).collect(),
            };
            wanted.retain(|&index| !results[index].is_measured);
            if wanted.is_empty() {
                break;
            }
            let progress = Progress::start("real clusters");
            let timings: Vec<Timing> = wanted.iter().map(|&index| self.plan.timings[index]).collect();
            let measured =
                self.measure(&timings, self.arguments.steady.0, self.arguments.seed, &|done, total| {
                    progress.show(done, total);
                })?;
            for (index, mut measured) in wanted.into_iter().zip(measured) {
                measured.trials.iter_mut().for_each(|trial| trial.setting = index);
                (results[index].measured, results[index].is_measured) = (measured, true);
                settings[index] = setting(index, results);
            }
        }
        Ok(settings)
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
                results.add_simulated(simulator.fail(index, &timing, failure)?, simulator.trials);
                step_ended()?;
            }
            results.simulated_steady = simulator.steady(index, &timing)?;
            results.longer_stalls = simulator.longer_stalls(index, &timing)?;
            results.longer_open = simulator.longer_open(index, &timing)?;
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

    fn simulator(&self, seed: u64) -> Simulator<'_> {
        let (described, measurements) = (self.system.timing_limits(), self.plan.measurements.as_ref());
        let own = described.map(|system| system.pre_vote).or(measurements.and_then(|all| all.pre_vote));
        Simulator {
            library: self.library.as_ref(),
            measurements,
            described,
            network: self.plan.network.clone(),
            sync: self.syncs.wanted,
            stalls: self.plan.stalls,
            pre_vote: self.arguments.pre_vote.or(own).unwrap_or(true),
            trials: self.plan.simulated_trials,
            steady_trials: self.plan.steady_trials,
            seed,
        }
    }

    /// The timing that the system really has if it is configured with this one.
    fn real_timing(&self, timing: &Timing) -> Result<Timing, Error> {
        if self.library.is_some() {
            return Ok(*timing);
        }
        let config = self.system.timing_config(&system_timing(timing)).map_err(Error::Argument)?;
        Ok(reported_timing(&config.effective))
    }

    /// How to configure the timing: first in the measured system, then in others.
    fn configuration(&self, timing: &Timing) -> Vec<Configuration> {
        if let Some(library) = &self.library {
            return vec![library.borrow().configuration(timing)];
        }
        let timing = system_timing(timing);
        let others = systems::all();
        let others = others.iter().filter(|other| other.name() != self.system.name());
        let all = std::iter::once(&self.system)
            .chain(others)
            .map(|system| (system.name(), system.timing_config(&timing)));
        // The timing of a described system is its own, and says nothing about others.
        all.chain(timing::others(&timing))
            .take(if self.system.timing_limits().is_some() { 1 } else { usize::MAX })
            .map(|(system, told)| match told {
                Ok(told) => Configuration { system: system.into(), lines: told.lines, note: told.note },
                Err(why) => Configuration { system: system.into(), lines: Vec::new(), note: Some(why) },
            })
            .collect()
    }
}
