//! Chooses a setting, and explains the choice.
//!
//! Longer timeouts make outages longer and false elections rarer. So the user gives a target for one of them, and the other is minimized.

use rafture_reports::tune::{Elections, Setting, Target, duration, frequency, timing_label};

use crate::work::Work;

/// A library must have a stable leader in this share of its trials.
const STABLE_SHARE: f64 = 0.9;

impl Work<'_> {
    /// Whether the whole interval of its prediction meets the target.
    pub(crate) fn meets_target(&self, setting: &Setting) -> bool {
        // A library can have limits that only its trials show: those without a leader that writes are missing.
        let has_most =
            |found: &Elections| found.trials as f64 >= STABLE_SHARE * self.plan.simulated_trials as f64;
        let is_stable =
            self.library.is_none() || self.plan.is_named || setting.simulated.values().all(has_most);
        let (Target::OutageMs(target) | Target::FalseElectionsPerHour(target)) = self.plan.target;
        is_stable && setting.outage_p99_ms.is_finite() && setting.bound(self.plan.target) <= target
    }

    /// The index of the best setting that may be recommended and meets the target.
    pub(crate) fn choose(&self, settings: &[Setting]) -> Option<usize> {
        let cost = |setting: &Setting| match (self.plan.target, setting.timing.election_timeout_ms[0]) {
            // Of settings with equally few false elections, the longest timeout has the largest reserve.
            (Target::OutageMs(_), low) => {
                [if self.plan.is_named { setting.false_elections_per_hour } else { 0.0 }, -low]
            }
            _ if self.plan.is_named => [setting.outage_p99_ms, setting.false_elections_per_hour],
            // The p99 has much noise. That must not move an operator to a longer timeout than the target needs.
            (_, low) => [low, setting.false_elections_per_hour],
        };
        let meeting = settings.iter().enumerate();
        let meeting = meeting.filter(|(_, one)| self.is_allowed(&one.timing, None) && self.meets_target(one));
        let best =
            meeting.min_by(|(_, one), (_, other)| cost(one).partial_cmp(&cost(other)).expect("no NaN"));
        best.map(|(index, _)| index)
    }

    /// Why the chosen setting is the best.
    pub(crate) fn reason(&self) -> String {
        match self.plan.target {
            Target::OutageMs(ms) => {
                format!(
                    "Of the settings with a p99 outage below {}, this one has the fewest false elections.",
                    duration(ms)
                )
            }
            Target::FalseElectionsPerHour(per_hour) => format!(
                "Of the allowed settings with false elections at most {}, this one has the shortest outages.",
                frequency(per_hour)
            ),
        }
    }

    /// Why no setting was chosen, which one comes nearest, and what to try.
    pub(crate) fn unmet(&self, settings: &[Setting]) -> String {
        let (target, arguments) = (self.plan.target, self.arguments);
        let working =
            settings.iter().filter(|one| self.is_allowed(&one.timing, None) && one.outage_p99_ms.is_finite());
        let nearest = working.min_by(|one, other| one.bound(target).total_cmp(&other.bound(target)));
        let Some(nearest) = nearest.filter(|nearest| nearest.bound(target).is_finite()) else {
            return "no candidate has a stable leader on this network (hint: longer timeouts in --candidates)".into();
        };
        let (name, bound) = (timing_label(&nearest.timing), nearest.bound(target));
        let other = |hint: &str| {
            if self.plan.is_named { format!("leave out --candidates, or {hint}") } else { hint.into() }
        };
        match target {
            Target::OutageMs(ms) => format!(
                "no setting has a p99 outage below {}; the nearest is {name} with up to {} (hint: {})",
                duration(ms),
                duration(bound),
                other(&format!("--target-outage {}ms", bound.ceil()))
            ),
            Target::FalseElectionsPerHour(per_hour) => {
                let higher = format!("--target-false-elections {}", rate_argument(bound));
                let hint = match nearest.false_elections_per_hour <= per_hour {
                    true if arguments.real => {
                        "leave out --real, because only a simulation runs for long enough".into()
                    }
                    true if arguments.trials.is_some() => "leave out --trials".into(),
                    _ => other(&higher),
                };
                format!(
                    "no setting is proved to have false elections at most {}; the nearest is {name} with up to {} (hint: {hint})",
                    frequency(per_hour),
                    frequency(bound)
                )
            }
        }
    }
}

/// The lowest rate with two digits that is not below `per_hour`, as `--target-false-elections` takes it: `2900/hour`, `1.5/day`.
fn rate_argument(per_hour: f64) -> String {
    let units = [("hour", 1.0), ("day", 24.0), ("year", 8_760.0)];
    let (unit, hours) = units.into_iter().find(|(_, hours)| per_hour * hours >= 1.0).unwrap_or(units[2]);
    let count = crate::limits::two_digits((per_hour * hours).max(1.0), f64::ceil);
    format!("{}/{unit}", count as f32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_to_type_is_short_and_not_below_the_exact_one() {
        let rates = [2814.3, 60.0, 0.99, 1.0 / 24.0, 0.001, 1e-12].map(rate_argument);
        assert_eq!(rates, ["2900/hour", "60/hour", "24/day", "1/day", "8.8/year", "1/year"]);
    }
}
