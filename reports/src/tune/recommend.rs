//! Chooses a setting, and explains the choice.
//!
//! Longer timeouts make outages longer and false elections rarer. So the user gives a target for one of them, and the other is minimized.

use super::labels::timing as label;
use super::{Setting, Source, Spread, Target, Timing};
use crate::wording::{capitalized, duration, frequency, number};

/// With fewer heartbeats in the shortest timeout, one late heartbeat causes an election.
const HEARTBEATS_MIN: f64 = 3.0;

/// The result of [`recommend`].
#[derive(Debug, Clone, PartialEq)]
pub enum Choice {
    /// The index of the best setting, and why it is the best.
    Best(usize, String),
    /// No setting meets the target: why, and which one comes closest.
    Unmet(String),
}

/// Chooses the best setting that meets the target. Settings without a finished trial are never chosen.
pub fn recommend(settings: &[Setting], target: Target) -> Choice {
    let best = |meets: &dyn Fn(&Setting) -> bool, cost: &dyn Fn(&Setting) -> [f64; 2]| {
        let meeting = settings.iter().enumerate();
        let meeting = meeting.filter(|(_, setting)| setting.outage_p99_ms.is_finite() && meets(setting));
        meeting.min_by(|(_, one), (_, other)| cost(one).partial_cmp(&cost(other)).expect("no NaN"))
    };
    match target {
        Target::OutageMs(target) => {
            let meets = |setting: &Setting| outage_bound(setting) <= target;
            // Of settings with equally few false elections, the longest timeout has the largest reserve.
            let cost = |setting: &Setting| {
                let is_known = setting.false_elections_per_hour_interval.is_some();
                let rate = if is_known { setting.false_elections_per_hour } else { f64::INFINITY };
                [rate, -setting.timing.election_timeout_ms[0]]
            };
            let Some((index, setting)) = best(&meets, &cost) else {
                return Choice::Unmet(outage_unmet(settings, target));
            };
            let may_meet = |setting: &Setting| !meets(setting) && may_be_below(setting, target);
            let better = best(&may_meet, &cost).filter(|(_, other)| cost(other)[0] < cost(setting)[0]);
            let reason = format!(
                "Of the settings with a p99 outage below {}, this one has the fewest false elections.",
                duration(target)
            );
            let undecided = better.map(|(_, other)| undecided(other, target));
            Choice::Best(index, reason + &undecided.unwrap_or_default())
        }
        Target::FalseElectionsPerHour(target) => {
            let meets = |setting: &Setting| rate_bound(setting) <= target;
            let cost = |setting: &Setting| [outage_bound(setting), setting.false_elections_per_hour];
            let Some((index, setting)) = best(&meets, &cost) else {
                return Choice::Unmet(rate_unmet(settings, target));
            };
            let reason = format!(
                "Of the settings with false elections at most {}, this one has the shortest outages.",
                frequency(target)
            );
            let may_meet = |other: &Setting| other.false_elections_per_hour <= target && !meets(other);
            let better = best(&may_meet, &cost).filter(|(_, other)| cost(other)[0] < cost(setting)[0]);
            let undecided = better.map(|(_, other)| {
                let (name, more) = (capitalized(&label(&other.timing)), more_trials(other, target));
                format!(" {name} has shorter outages, but too few trials to prove that it meets the target (hint: {more}).")
            });
            Choice::Best(index, reason + &undecided.unwrap_or_default())
        }
    }
}

/// Problems of a timing on a network with this longest round trip, one sentence each.
pub fn warnings(timing: &Timing, round_trip_ms: f64) -> Vec<String> {
    let [low, high] = timing.election_timeout_ms;
    let (heartbeat, round_trip) = (duration(timing.heartbeat_ms), duration(round_trip_ms));
    let mut found = Vec::new();
    if timing.heartbeat_ms * HEARTBEATS_MIN > low {
        found.push(format!(
            "the heartbeat of {heartbeat} is too long for a timeout of {}: one late heartbeat causes a false election",
            duration(low)
        ));
    }
    if high - low < round_trip_ms {
        found.push(format!(
            "the range is {} wide, less than a round trip of {round_trip}: several nodes time out together and split the vote",
            duration(high - low)
        ));
    }
    if low < round_trip_ms + timing.heartbeat_ms {
        found.push(format!(
            "the shortest timeout of {} is less than a heartbeat of {heartbeat} plus a round trip of {round_trip}: healthy leaders are replaced",
            duration(low)
        ));
    }
    found
}

/// The p99 outage that a setting is judged by.
///
/// A 95 % confidence interval of a p99 needs about 600 trials, and real clusters rarely have that many: the longest of 200 outages says little about
/// the p99. So the simulation gives the interval, and the p99 of the real trials shows if real processes are slower. Without a simulation,
/// the real trials must give the interval, or else their longest outage counts.
fn outage_bound(setting: &Setting) -> f64 {
    let upper_end = |spread: &Spread| spread.p99_interval[1].unwrap_or(spread.max);
    match (setting.outage(Source::Simulated), setting.outage(Source::Real)) {
        (Some(simulated), Some(real)) => upper_end(simulated).max(real.p99),
        (Some(only), None) | (None, Some(only)) => upper_end(only),
        (None, None) => f64::INFINITY,
    }
}

/// Whether the p99 outage may be below the target, as far as the trials show.
fn may_be_below(setting: &Setting, target: f64) -> bool {
    let mut outages = Source::ALL.into_iter().filter_map(|source| setting.outage(source));
    outages.all(|spread| spread.p99_interval[0].is_none_or(|low| low <= target))
}

/// The upper end of the interval for the rate of false elections.
fn rate_bound(setting: &Setting) -> f64 {
    setting.false_elections_per_hour_interval.map_or(f64::INFINITY, |[_, high]| high)
}

/// Names a setting with fewer false elections that was not chosen because there are too few trials.
fn undecided(setting: &Setting, target: f64) -> String {
    format!(
        " {} has fewer false elections ({}), but there are too few trials to know whether its p99 outage is below {} (`--trials`).",
        capitalized(&label(&setting.timing)),
        super::labels::false_elections(setting),
        duration(target)
    )
}

fn outage_unmet(settings: &[Setting], target: f64) -> String {
    let nearest = settings.iter().min_by(|one, other| outage_bound(one).total_cmp(&outage_bound(other)));
    let Some(nearest) = nearest.filter(|nearest| nearest.outage_p99_ms.is_finite()) else {
        return "no candidate wins an election on this network (hint: longer timeouts in --candidates)"
            .into();
    };
    format!(
        "no setting has a p99 outage below {}; the nearest is {} with {} (hint: --target-outage {}ms, or shorter --candidates)",
        duration(target),
        label(&nearest.timing),
        duration(outage_bound(nearest)),
        outage_bound(nearest).ceil()
    )
}

fn rate_unmet(settings: &[Setting], target: f64) -> String {
    let nearest = settings.iter().min_by(|one, other| rate_bound(one).total_cmp(&rate_bound(other)));
    let Some(nearest) = nearest.filter(|nearest| rate_bound(nearest).is_finite()) else {
        return "no candidate has a stable leader on this network (hint: longer timeouts in --candidates)"
            .into();
    };
    let (why, hint) = if nearest.false_elections_per_hour <= target {
        ("the measurement was too short to prove it", more_trials(nearest, target))
    } else {
        ("stalls and late packets cause more", "longer --candidates".into())
    };
    format!(
        "no setting has false elections at most {}: {why}; the nearest is {} with at most {} (hint: {hint}, or --target-false-elections {})",
        frequency(target),
        label(&nearest.timing),
        frequency(rate_bound(nearest)),
        rate_argument(rate_bound(nearest))
    )
}

/// What would prove that a setting meets a target for false elections.
///
/// If none was seen, the upper bound falls in proportion to the time. Otherwise it approaches the measured rate only with the square root.
fn more_trials(setting: &Setting, target: f64) -> String {
    let rate = setting.false_elections_per_hour;
    let factor = ((rate_bound(setting) - rate) / (target - rate)).powi(if rate > 0.0 { 2 } else { 1 }).ceil();
    if !factor.is_finite() {
        "a higher target".into()
    } else if setting.simulated.is_empty() && !setting.real.is_empty() {
        format!("a --steady that is {factor} times as long")
    } else {
        format!("--sim with {factor} times as many --trials")
    }
}

/// The lowest rate with two digits that is not below `per_hour`, as `--target-false-elections` takes it: `2900/hour`, `1.5/day`.
fn rate_argument(per_hour: f64) -> String {
    let units = [("hour", 1.0), ("day", 24.0), ("year", 8_760.0)];
    let (unit, hours) = units.into_iter().find(|(_, hours)| per_hour * hours >= 1.0).unwrap_or(units[2]);
    // Rarer events are not told apart.
    let count = (per_hour * hours).max(0.001);
    let digit = 10f64.powf(count.log10().floor() - 1.0);
    format!("{}/{unit}", number((count / digit).ceil() * digit))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::super::{Elections, Source, Spread};
    use super::*;

    fn setting(low: f64, outage: f64, per_hour: f64) -> Setting {
        let spread =
            Spread { p50: outage / 2.0, p99: outage, p99_interval: [None, Some(outage * 1.01)], max: outage };
        let elections = Elections { write: Some(spread), ..Elections::of([]) };
        Setting {
            timing: Timing { heartbeat_ms: low / 5.0, election_timeout_ms: [low, 2.0 * low] },
            outage_p50_ms: outage / 2.0,
            outage_p99_ms: outage,
            false_elections_per_hour: per_hour,
            false_elections_per_hour_interval: Some([0.0, per_hour * 1.5]),
            source: Source::Simulated,
            all_failures: BTreeMap::from([(Source::Simulated, elections)]),
            real: BTreeMap::new(),
            simulated: BTreeMap::new(),
            steady: Vec::new(),
            warnings: Vec::new(),
        }
    }

    /// A simulated setting that was also measured with 200 real trials: too few for the upper end of an interval.
    fn measured(simulated: Setting, p99: f64, max: f64) -> Setting {
        let spread = Spread { p50: p99 / 1.5, p99, p99_interval: [Some(0.95 * p99), None], max };
        let elections = Elections { write: Some(spread), ..Elections::of([]) };
        let all_failures = simulated.all_failures.into_iter().chain([(Source::Real, elections)]).collect();
        Setting { outage_p99_ms: p99, source: Source::Real, all_failures, ..simulated }
    }

    fn settings() -> Vec<Setting> {
        vec![setting(50.0, 120.0, 40.0), setting(150.0, 350.0, 0.5), setting(500.0, 1100.0, 0.001)]
    }

    fn best(settings: &[Setting], target: Target) -> Option<usize> {
        match recommend(settings, target) {
            Choice::Best(index, _) => Some(index),
            Choice::Unmet(_) => None,
        }
    }

    fn chosen(target: Target) -> Option<usize> {
        best(&settings(), target)
    }

    fn explained(settings: &[Setting], target: Target) -> String {
        let (Choice::Best(_, text) | Choice::Unmet(text)) = recommend(settings, target);
        text
    }

    fn text(target: Target) -> String {
        explained(&settings(), target)
    }

    #[test]
    fn a_target_for_outages_is_met_with_the_fewest_false_elections() {
        let targets = [130.0, 353.5, 353.0, 5000.0, 100.0].map(Target::OutageMs);
        assert_eq!(targets.map(chosen), [Some(0), Some(1), Some(0), Some(2), None]);
    }

    /// Of 200 real outages with timeouts of 210–420 ms, the longest took 481 ms. That says little about the p99, which the simulation knows.
    #[test]
    fn one_long_outage_of_a_few_real_ones_does_not_rule_out_a_setting() {
        let target = Target::OutageMs(500.0);
        let short = measured(setting(140.0, 231.0, 1.1 / 24.0), 240.0, 290.0);
        let long = |simulated: f64, p99: f64, max: f64| {
            [short.clone(), measured(setting(210.0, simulated, 1.0 / (26.0 * 24.0)), p99, max)]
        };
        assert_eq!(best(&long(341.0, 355.0, 481.0), target), Some(1));
        assert_eq!(best(&long(341.0, 355.0, 900.0), target), Some(1));
        assert_eq!(best(&long(341.0, 501.0, 520.0), target), Some(0), "real processes are slower");
        assert_eq!(best(&long(499.0, 355.0, 481.0), target), Some(0), "the interval ends above the target");
        let only_real = long(341.0, 355.0, 501.0).map(|mut setting| {
            setting.all_failures.remove(&Source::Simulated);
            setting
        });
        assert_eq!(best(&only_real, target), Some(0), "without a simulation the longest outage counts");
    }

    #[test]
    fn a_better_setting_with_too_few_trials_is_named() {
        let reason = |p99: f64| {
            let settings = [setting(50.0, 120.0, 40.0), measured(setting(150.0, 350.0, 0.5), p99, p99)];
            explained(&settings, Target::OutageMs(370.0))
        };
        let undecided = "Election timeout 150–300 ms, heartbeat 30 ms has fewer false elections (12 per day), but there are too few trials to know \
                         whether its p99 outage is below 370 ms";
        assert!(reason(375.0).contains(undecided), "{}", reason(375.0));
        assert!(!reason(370.0).contains("has fewer"), "it is chosen: {}", reason(370.0));
        assert!(!reason(400.0).contains("has fewer"), "its outages are too long: {}", reason(400.0));
    }

    #[test]
    fn a_target_for_false_elections_is_met_by_its_upper_bound_with_the_shortest_outages() {
        let targets = [60.0, 0.75, 0.74, 0.001].map(Target::FalseElectionsPerHour);
        assert_eq!(targets.map(chosen), [Some(0), Some(1), Some(2), None]);
    }

    #[test]
    fn an_unmet_target_comes_with_the_nearest_setting() {
        let outage = text(Target::OutageMs(100.0));
        assert!(outage.contains("election timeout 50–100 ms, heartbeat 10 ms with 121 ms"), "{outage}");
        assert!(outage.contains("--target-outage 122ms"), "{outage}");
        let rate = text(Target::FalseElectionsPerHour(0.001_2));
        assert!(
            rate.contains("too short to prove it; the nearest is election timeout 500–1000 ms"),
            "{rate}"
        );
        assert!(
            rate.contains("(hint: --sim with 7 times as many --trials, or --target-false-elections 14/year)"),
            "{rate}"
        );
        let longer = text(Target::FalseElectionsPerHour(0.6));
        assert!(
            longer.contains("150–300 ms, heartbeat 30 ms has shorter outages, but too few trials"),
            "{longer}"
        );
        let rate = text(Target::FalseElectionsPerHour(0.000_9));
        assert!(rate.contains("stalls and late packets cause more"), "{rate}");
    }

    #[test]
    fn a_rate_close_to_the_target_needs_many_more_trials() {
        let hint = |rate| {
            let false_elections_per_hour_interval = Some([0.0, 2.0]);
            more_trials(&Setting { false_elections_per_hour_interval, ..setting(50.0, 120.0, rate) }, 1.0)
        };
        for (rate, words) in
            [(0.0, " 2 times"), (0.5, " 9 times"), (0.75, " 25 times"), (1.0, "higher target")]
        {
            assert!(hint(rate).contains(words), "{rate}: {}", hint(rate));
        }
    }

    #[test]
    fn a_rate_to_type_is_short_and_not_below_the_exact_one() {
        let rates = [2814.3, 60.0, 0.99, 1.0 / 24.0, 0.001, 1e-5, 1e-12].map(rate_argument);
        let expected = ["2900/hour", "60/hour", "24/day", "1/day", "8.8/year", "0.088/year", "0.001/year"];
        assert_eq!(rates, expected);
    }

    #[test]
    fn warnings_give_the_reason() {
        let timing = |heartbeat_ms, low, high| Timing { heartbeat_ms, election_timeout_ms: [low, high] };
        assert_eq!(warnings(&timing(30.0, 150.0, 300.0), 10.0), [""; 0]);
        assert!(warnings(&timing(60.0, 150.0, 300.0), 10.0)[0].contains("too long"));
        assert!(warnings(&timing(30.0, 150.0, 155.0), 10.0)[0].contains("less than a round trip"));
        assert_eq!(warnings(&timing(30.0, 100.0, 120.0), 80.0).len(), 2);
    }
}
