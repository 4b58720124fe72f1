//! From the plan to a recommendation: simulates settings, tries the best ones with real clusters, and says what the advice depends on.

use rafture_measured::report;
use rafture_reports::tune::{
    Check, Elections, Recommendation, Section, Setting, Source, Target, Timing, Trial, Tuning, WhatIf,
};
use serde_json::json;

use super::progress::Progress;
use super::results::{Results, outage};
use super::simulated::{Simulator, split_votes};
use super::variations::Variation;
use super::work::Work;
use super::{Error, TrialPlan, real, remote_site};

impl Work<'_> {
    /// Tries the settings and recommends one.
    pub(super) fn recommend(&self, tuning: &mut Tuning) -> Result<Vec<Trial>, Error> {
        let mut results = self.search()?;
        tuning.settings = self.confirm(&mut results)?;
        let place = |timing| results.iter().position(|results| Some(results.timing) == timing);
        (tuning.default, tuning.current) = (place(self.plan.default), place(self.plan.current));
        let mut open_bucket = None;
        if let Some(index) = self.choose(&tuning.settings) {
            let setting = &tuning.settings[index];
            let what_if = self.what_if(&setting.timing)?;
            let of =
                |wanted| what_if.iter().find(|(variation, _)| *variation == wanted).map(|(_, found)| found);
            open_bucket = of(Variation::OpenBucket).cloned();
            tuning.checks = self.checks(&setting.timing)?;
            tuning.recommendation = Some(Recommendation {
                timing: setting.timing,
                outage_p50_ms: setting.outage_p50_ms,
                outage_p99_ms: setting.outage_p99_ms,
                false_elections_per_hour: setting.false_elections_per_hour,
                setting: index,
                reason: self.reason(),
                longer_stalls: of(Variation::Stalls).map(|found| self.longer_stalls(found)),
                what_if: what_if.into_iter().map(|(_, found)| found).collect(),
                configuration: self.configurations(&setting.timing),
            });
        } else {
            tuning.unmet = Some(self.unmet(&tuning.settings));
            let assumes_stalls = !self.arguments.real && self.plan.stalls.per_hour > 0.0;
            tuning.warnings.extend(assumes_stalls.then(|| self.plan.stalls.assumption()));
        }
        tuning.warnings.extend(self.model_warning(tuning));
        if let (Some(measurements), Some(best)) = (&self.plan.measurements, &tuning.recommendation) {
            tuning.warnings.extend(report::too_short(measurements, best.false_elections_per_hour));
        }
        (tuning.sections, tuning.split_votes) = (self.sections(tuning, open_bucket)?, split_votes(self));
        let trials = results.into_iter().enumerate().flat_map(|(setting, one)| {
            one.measured
                .trials
                .into_iter()
                .chain(one.simulated.trials)
                .map(move |trial| Trial { setting, ..trial })
        });
        Ok(trials.collect())
    }

    /// The simulation has three kinds of elections, and a described system may have another.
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
            self.plan.system.profile().timing_limits.is_none_or(|system| system.election.is_some());
        (is_simulated && !is_modelled).then(|| {
            format!(
                "simulated figures come from the Raft of rafture with the timeouts of {}, so real outages can be much longer",
                self.plan.system_name
            )
        })
    }

    /// What follows the recommendation, in the reports and in the record.
    fn sections(&self, tuning: &Tuning, open_bucket: Option<WhatIf>) -> Result<Vec<Section>, Error> {
        let (mut sections, recommendation) = (Vec::new(), tuning.recommendation.as_ref());
        let mut add = |key, (section, record)| sections.push(Section { key, record, ..section });
        add("diagnosis", self.diagnosis(tuning));
        if let Some(measurements) = &self.plan.measurements {
            add("readings", report::readings(measurements));
            add("assumptions", self.assumptions(measurements));
            let current =
                tuning.current.filter(|_| !self.arguments.real).map(|index| &tuning.settings[index]);
            let (section, mut record) = report::report(measurements, current);
            if let Some(WhatIf { false_elections_per_hour, timing, .. }) = open_bucket {
                record["longer_open_bucket"] =
                    json!({ "false_elections_per_hour": false_elections_per_hour, "timing": timing });
            }
            add("measurements", (section, record));
        }
        let Some(Recommendation { timing, .. }) = recommendation else { return Ok(sections) };
        if !self.plan.remote.is_empty() {
            let timing = self.real_timing(timing)?;
            let simulator = Simulator::new(self, &timing, self.arguments.seed, None);
            add("remote_site", remote_site::report(&simulator, &timing, &self.plan.remote));
        }
        let rounds = self.arguments.restarts.unwrap_or(self.plan.group.is_none().into());
        if rounds > 0 && !self.plan.is_simulated_only {
            let _progress = Progress::start("restarts");
            let restarts = real::measure_restarts(&self.trial_plan(&[*timing])?, rounds, &self.stop)?;
            add("restarts", restarts.report());
        }
        Ok(sections)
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
        let simulator = Simulator::new(self, &self.real_timing(timing)?, seed, None);
        let (source, measured, target) = match self.plan.target {
            Target::OutageMs(target) if self.plan.is_simulated_only => {
                let trials = simulator.fail_all(self.plan.simulated_trials)?.trials;
                (Source::Simulated, outage(Some(&Elections::of(&trials)))[1], target)
            }
            Target::OutageMs(target) => {
                let plan = TrialPlan { seed, ..self.trial_plan(&[*timing])? };
                let measured = real::measure(&plan, &self.stop, &|_, _| {})?;
                let trials = measured.iter().flat_map(|measured| &measured.trials);
                (Source::Real, outage(Some(&Elections::of(trials)))[1], target)
            }
            Target::FalseElectionsPerHour(target) => {
                let steady = simulator.steady_all()?;
                (Source::Simulated, steady.iter().map(|steady| steady.per_hour).sum(), target)
            }
        };
        Ok(Check { seed, source, measured, met: measured <= target })
    }

    /// Real trials can only make a setting look worse. So a setting that is not the best without them needs none, unless the user has named it.
    fn confirm(&self, results: &mut [Results]) -> Result<Vec<Setting>, Error> {
        loop {
            let settings: Vec<Setting> = results.iter().map(|results| self.setting(results)).collect();
            let best = self.choose(&settings);
            let is_wanted = |(index, one): &(usize, &mut Results)| {
                let is_named = self.plan.is_named && self.plan.candidates.contains(&one.timing);
                !one.is_measured
                    && (self.arguments.real || best == Some(*index) || best.is_some() && is_named)
            };
            let wanted: Vec<_> = results.iter_mut().enumerate().filter(is_wanted).collect();
            if wanted.is_empty() || self.plan.is_simulated_only {
                return Ok(settings);
            }
            let progress = Progress::start("real clusters");
            let timings: Vec<Timing> = wanted.iter().map(|(_, results)| results.timing).collect();
            let plan = TrialPlan { steady: self.arguments.steady.0, ..self.trial_plan(&timings)? };
            let measured = real::measure(&plan, &self.stop, &|done, total| progress.show(done, total))?;
            for ((_, results), measured) in wanted.into_iter().zip(measured) {
                (results.measured, results.is_measured) = (measured, true);
            }
        }
    }
}
