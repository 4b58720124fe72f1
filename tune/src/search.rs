//! Finds the settings around the answer in simulation. Each gets few trials, and more only while they could change the answer.

use rafture_reports::tune::{Setting, Target, Timing};

use crate::Error;
use crate::progress::Progress;
use crate::results::{MODEL_ERROR, Results};
use crate::simulated::Simulator;
use crate::variations::Variation;
use crate::work::Work;

/// The timeouts of the ladder that are shown below the answer, and above it.
const SHORTER: usize = 3;
const LONGER: usize = 2;
/// An undecided setting gets this many times its trials, and at most so many times its first ones.
const MORE: u64 = 4;
const EFFORT_MAX: u64 = 64;
/// The trials of a library are slow.
const LIBRARY_EFFORT_MAX: u64 = 4;

impl Work<'_> {
    /// The settings to show: the candidates, then the default and the current setting.
    pub(super) fn search(&self) -> Result<Vec<Results>, Error> {
        let (plan, mut tried) = (&self.plan, Vec::new());
        let progress = (!self.arguments.real).then(|| Progress::start("simulation"));
        let mut timings = plan.candidates.clone();
        if !plan.is_named {
            let answer = self.walk(None, None, &mut tried)?;
            let bounds =
                tried.iter().map(|results| (self.setting(results).bound(plan.target), results.timing));
            let answer = answer.or_else(|| Some(bounds.min_by(|one, other| one.0.total_cmp(&other.0))?.1));
            let place =
                timings.iter().position(|timing| Some(*timing) == answer).unwrap_or(timings.len() - 1);
            timings = timings[place.saturating_sub(SHORTER)..timings.len().min(place + 1 + LONGER)].to_vec();
        }
        for other in [plan.default, plan.current].into_iter().flatten() {
            if !timings.contains(&other) {
                timings.push(other);
            }
        }
        let results = |(done, timing): (u64, &Timing)| {
            progress.iter().for_each(|progress| progress.show(done, timings.len() as u64));
            match tried.iter().position(|results| results.timing == *timing) {
                Some(place) => Ok(tried.swap_remove(place)),
                None => self.simulate(timing, None),
            }
        };
        (0..).zip(&timings).map(results).collect()
    }

    /// Simulates the candidates from the most attractive one on, or from `first`, until one meets the target.
    pub(super) fn walk(
        &self,
        first: Option<&Timing>,
        variation: Option<Variation>,
        tried: &mut Vec<Results>,
    ) -> Result<Option<Timing>, Error> {
        let mut order = self.plan.candidates.clone();
        // The recommended setting may be the default or the current one, and so no candidate.
        order.extend(first.filter(|first| !order.contains(first)));
        order.sort_by(|one, other| one.election_timeout_ms[0].total_cmp(&other.election_timeout_ms[0]));
        if let Target::OutageMs(ms) = self.plan.target {
            // No outage is shorter than the shortest timeout. Without a simulation, the longest one is the better guess.
            let end = usize::from(self.arguments.real);
            order.truncate(order.partition_point(|timing| timing.election_timeout_ms[end] <= ms).max(1));
            order.reverse();
        }
        let start = order.iter().position(|timing| Some(timing) == first).unwrap_or(0);
        for timing in order[start..].iter().filter(|timing| self.is_allowed(timing, variation)) {
            let results = self.simulate(timing, variation)?;
            let is_answer = self.arguments.real || self.meets_target(&self.setting(&results));
            tried.push(results);
            if is_answer {
                return Ok(Some(*timing));
            }
        }
        Ok(None)
    }

    /// The results with their marks and warnings.
    pub(super) fn setting(&self, results: &Results) -> Setting {
        let mut setting = results.setting(self.plan.network.round_trip_ms_max());
        setting.warnings.extend(self.obstacle(&setting.timing, None).map(str::to_owned));
        Setting { is_below_limit: self.plan.floor.is_above(&setting.timing), ..setting }
    }

    /// Simulates one setting until it is clear whether it meets the target. A number of trials that the user has given stays.
    pub(super) fn simulate(&self, timing: &Timing, variation: Option<Variation>) -> Result<Results, Error> {
        let (plan, arguments, mut results) = (&self.plan, self.arguments, Results::new(*timing));
        if arguments.real {
            return Ok(results);
        }
        let simulator = Simulator::new(self, &self.real_timing(timing)?, arguments.seed, variation);
        let causes = simulator.causes();
        results.simulated = simulator.fail_all(plan.simulated_trials)?;
        results.simulated_steady = simulator.steady_all()?;
        let is_free =
            self.is_allowed(timing, variation) && !(plan.is_simulated_only && arguments.trials.is_some());
        let most = if self.library.is_some() { LIBRARY_EFFORT_MAX } else { EFFORT_MAX };
        let mut efforts = vec![1; causes.len()];
        loop {
            let setting = self.setting(&results);
            let is_open =
                |estimate: f64, target: f64| is_free && estimate <= target && !self.meets_target(&setting);
            match plan.target {
                Target::OutageMs(ms) => {
                    let is_open = is_open((1.0 + MODEL_ERROR) * setting.outage_p99_ms, ms);
                    if !is_open || arguments.simulated_trials.is_some() || efforts[0] >= most {
                        return Ok(results);
                    }
                    efforts[0] *= MORE;
                    results.simulated = simulator.fail_all(efforts[0] * plan.simulated_trials)?;
                }
                Target::FalseElectionsPerHour(per_hour) => {
                    let doubt = |place: &usize| {
                        let steady = &results.simulated_steady[*place];
                        steady.per_hour_interval[1] - steady.per_hour
                    };
                    let widest = (0..causes.len()).max_by(|one, other| doubt(one).total_cmp(&doubt(other)));
                    let widest = widest.filter(|place| efforts[*place] < most);
                    let Some(place) = widest.filter(|_| is_open(setting.false_elections_per_hour, per_hour))
                    else {
                        return Ok(results);
                    };
                    efforts[place] *= MORE;
                    results.simulated_steady[place] = simulator.steady(causes[place], efforts[place])?;
                }
            }
        }
    }
}
