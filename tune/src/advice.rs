//! From the plan to a recommendation: simulates all settings, tries the best ones with real clusters, and says what the advice depends on.

use rafture_measured::report::{self, Longer};
use rafture_reports::tune::recommend::Choice;
use rafture_reports::tune::{
    Check, Elections, LongerStalls, Recommendation, Section, Setting, Source, Steady, Target, Timing, Trial,
    Tuning,
};

use super::progress::Progress;
use super::results::{Results, outage};
use super::simulated::{Simulator, split_votes};
use super::timing::{milliseconds, reported_timing};
use super::work::Work;
use super::{Error, TrialPlan, real, remote_site};

impl Work<'_> {
    /// Tries all settings and recommends one.
    pub(super) fn recommend(&self, tuning: &mut Tuning) -> Result<Vec<Trial>, Error> {
        let mut results: Vec<Results> = self.plan.timings.iter().map(|_| Results::default()).collect();
        (tuning.settings, tuning.default) = (self.try_all(&mut results)?, self.plan.default);
        match self.choose(&tuning.settings) {
            Choice::Unmet(why) => {
                tuning.unmet = Some(why);
                let assumes_stalls = !self.arguments.real && self.plan.stalls.per_hour > 0.0;
                tuning.warnings.extend(assumes_stalls.then(|| self.plan.stalls.assumption()));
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
                    configuration: self.configurations(&setting.timing),
                });
                tuning.checks = self.checks(&tuning.settings[index].timing)?;
            }
        }
        tuning.warnings.extend(self.model_warning(tuning));
        if let (Some(measurements), Some(best)) = (&self.plan.measurements, &tuning.recommendation) {
            tuning.warnings.extend(report::too_short(measurements, best.false_elections_per_hour));
        }
        (tuning.sections, tuning.split_votes) = (self.sections(tuning, &results)?, split_votes(self));
        let trials = results.into_iter().flat_map(|one| one.measured.trials.into_iter().chain(one.simulated));
        Ok(trials.collect())
    }

    /// The simulation has two kinds of elections, and a described system may have a third.
    fn model_warning(&self, tuning: &Tuning) -> Option<String> {
        if let Some(name) = self.plan.stood_for() {
            let source = if self.plan.is_simulated_only { "a simulation" } else { "real nodes" };
            return Some(format!(
                "no cluster of {name} was started: the figures come from {source} of {} with its timeouts, and real outages can be much longer",
                self.plan.system_name
            ));
        }
        let is_simulated = tuning.settings.iter().any(|setting| setting.source == Source::Simulated);
        let is_modelled =
            self.plan.system.profile().timing_limits.is_none_or(|system| system.elects_like_hashicorp);
        (is_simulated && !is_modelled).then(|| {
            format!(
                "simulated figures come from the Raft of rafture with the timeouts of {}; that model was compared only with rafture and etcd, and \
                 real outages can be much longer",
                self.plan.system_name
            )
        })
    }

    /// What follows the recommendation, in the reports and in the record.
    fn sections(&self, tuning: &Tuning, results: &[Results]) -> Result<Vec<Section>, Error> {
        let (mut sections, recommendation) = (Vec::new(), tuning.recommendation.as_ref());
        let mut add = |key, (section, record)| sections.push(Section { key, record, ..section });
        add("diagnosis", self.diagnosis(tuning, results)?);
        if let Some(measurements) = &self.plan.measurements {
            add("readings", report::readings(measurements));
            add("assumptions", self.assumptions(measurements));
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
            let simulator = self.simulator(timing, 0, self.arguments.seed)?;
            add(
                "remote_site",
                remote_site::report(&simulator, &self.real_timing(timing)?, &self.plan.remote),
            );
        }
        let rounds = self.arguments.restarts.unwrap_or(self.plan.group.is_none().into());
        if rounds > 0 && !self.plan.is_simulated_only {
            let _progress = Progress::start("restarts");
            let restarts = real::measure_restarts(&self.trial_plan(&[*timing])?, rounds, &self.stop)?;
            add("restarts", restarts.report());
        }
        Ok(sections)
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
        let longer = self.plan.stalls.longer();
        Some(LongerStalls {
            per_hour: longer.per_hour,
            assumed_ms: milliseconds(self.plan.stalls.mean),
            longer_ms: milliseconds(longer.mean),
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
        let timing = match self.choose(&changed) {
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
        let simulator = self.simulator(timing, 0, seed)?;
        let (source, measured, target) = match self.plan.target {
            Target::OutageMs(target) if self.plan.is_simulated_only => {
                let trials = self.plan.failures.iter().map(|&failure| simulator.fail(failure));
                let trials: Vec<Vec<Trial>> = trials.collect::<Result<_, _>>()?;
                (Source::Simulated, outage(Some(&Elections::of(trials.iter().flatten())))[1], target)
            }
            Target::OutageMs(target) => {
                let plan = TrialPlan { seed, ..self.trial_plan(&[*timing])? };
                let measured = real::measure(&plan, &self.stop, &|_, _| {})?;
                let trials = measured.iter().flat_map(|measured| &measured.trials);
                (Source::Real, outage(Some(&Elections::of(trials)))[1], target)
            }
            Target::FalseElectionsPerHour(target) => {
                let steady = simulator.steady()?;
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
            let mut setting = results[index].setting(&self.plan.timings[index], round_trip_ms);
            setting.warnings.extend(self.obstacle(&setting.timing).map(str::to_owned));
            setting
        };
        let mut settings: Vec<Setting> = (0..results.len()).map(|index| setting(index, results)).collect();
        if self.plan.is_simulated_only {
            return Ok(settings);
        }
        loop {
            let mut wanted: Vec<usize> = match self.choose(&settings) {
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
            let plan = TrialPlan { steady: self.arguments.steady.0, ..self.trial_plan(&timings)? };
            let measured = real::measure(&plan, &self.stop, &|done, total| progress.show(done, total))?;
            for (index, mut measured) in wanted.into_iter().zip(measured) {
                measured.trials.iter_mut().for_each(|trial| trial.setting = index);
                (results[index].measured, results[index].is_measured) = (measured, true);
                settings[index] = setting(index, results);
            }
        }
        Ok(settings)
    }

    fn simulate(&self, results: &mut [Results]) -> Result<(), Error> {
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
            let simulator = self.simulator(timing, index, self.arguments.seed)?;
            for &failure in &self.plan.failures {
                results.add_simulated(simulator.fail(failure)?, self.plan.simulated_trials);
                step_ended()?;
            }
            results.simulated_steady = simulator.steady()?;
            results.longer_stalls = simulator.longer_stalls()?;
            results.longer_open = simulator.longer_open()?;
            step_ended()?;
        }
        Ok(())
    }

    pub(super) fn simulator(
        &self,
        timing: &Timing,
        setting: usize,
        seed: u64,
    ) -> Result<Simulator<'_>, Error> {
        Ok(Simulator::new(self, &self.real_timing(timing)?, setting, seed))
    }

    /// The timing that the system really has if it is configured with this one.
    fn real_timing(&self, timing: &Timing) -> Result<Timing, Error> {
        if self.library.is_some() {
            return Ok(*timing);
        }
        let config = self.plan.timing_config(timing).map_err(Error::Argument)?;
        Ok(reported_timing(&config.effective))
    }
}
