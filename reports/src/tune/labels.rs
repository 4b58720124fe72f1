//! Texts for timings, rates, shares and intervals, the same on the terminal, in Markdown and on the page.
//! Durations are written by `crate::wording`.

use super::{FailureKind, LongerStalls, Recommendation, Setting, Target, Timing, Tuning};
use crate::wording::{duration, frequency, measured_frequency, number};

/// `50 ms`.
pub(crate) fn heartbeat(timing: &Timing) -> String {
    format!("{} ms", milliseconds(timing.heartbeat_ms))
}

/// `150–300 ms`.
pub(crate) fn timeout(timing: &Timing) -> String {
    let [low, high] = timing.election_timeout_ms.map(milliseconds);
    format!("{low}–{high} ms")
}

/// `election timeout 150–300 ms, heartbeat 50 ms`.
pub fn timing(timing: &Timing) -> String {
    format!("election timeout {}, heartbeat {}", timeout(timing), heartbeat(timing))
}

/// Rounded, since the exact values are in the lines to configure.
fn milliseconds(ms: f64) -> String {
    let parts = if ms < 10.0 { 100.0 } else { 10.0 };
    number((ms * parts).round() / parts)
}

/// A short name for each setting: its range, and its heartbeat only if another setting has the same range.
pub(super) fn names(settings: &[Setting]) -> Vec<String> {
    let name = |setting: &Setting| {
        let (range, beat) = (timeout(&setting.timing), heartbeat(&setting.timing));
        let is_twin = |other: &Setting| timeout(&other.timing) == range && heartbeat(&other.timing) != beat;
        if settings.iter().any(is_twin) { format!("{range}, heartbeat {beat}") } else { range }
    };
    settings.iter().map(name).collect()
}

/// A share as a percentage, with more digits if it is small.
pub(super) fn percent(share: f64) -> String {
    let percent = share * 100.0;
    match percent {
        0.0 => "0 %".to_owned(),
        large if large >= 1.0 => format!("{large:.1} %"),
        small if small >= 0.1 => format!("{small:.2} %"),
        tiny => format!("{tiny:.3} %"),
    }
}

/// An interval of durations: `380 ms to 430 ms`, `380 ms or more`.
pub(super) fn interval(bounds: [Option<f64>; 2]) -> String {
    match bounds {
        [Some(low), Some(high)] => format!("{} to {}", duration(low), duration(high)),
        [Some(low), None] => format!("{} or more", duration(low)),
        [None, Some(high)] => format!("{} or less", duration(high)),
        [None, None] => "unknown: too few trials".to_owned(),
    }
}

/// The rate of false elections of a setting: `3 per day`, `none seen` or `not measured`.
pub(super) fn false_elections(setting: &Setting) -> String {
    match setting.false_elections_per_hour_interval {
        Some(_) => measured_frequency(setting.false_elections_per_hour),
        None => "not measured".to_owned(),
    }
}

/// An interval of rates: `once in 10 days to 3 per day`.
pub(super) fn frequency_interval([low, high]: [f64; 2]) -> String {
    match (frequency(low), frequency(high)) {
        (_, high) if low <= 0.0 => format!("at most {high}"),
        (low, high) if low == high => high,
        (low, high) => format!("{low} to {high}"),
    }
}

/// `writes succeed again within 500 ms after 99 of 100 leader failures`.
pub(super) fn target(target: Target) -> String {
    match target {
        Target::OutageMs(ms) => {
            format!("writes succeed again within {} after 99 of 100 leader failures", duration(ms))
        }
        Target::FalseElectionsPerHour(per_hour) => {
            format!("false elections at most {}", frequency(per_hour))
        }
    }
}

/// A result in the unit of the target.
pub(super) fn measured(target: Target, value: f64) -> String {
    match target {
        Target::FalseElectionsPerHour(_) => frequency(value),
        Target::OutageMs(_) => duration(value),
    }
}

/// Outage and false elections of the recommended setting, in two sentences.
pub(super) fn outcome(recommendation: &Recommendation) -> String {
    let (p50, p99) = (duration(recommendation.outage_p50_ms), duration(recommendation.outage_p99_ms));
    let often = about(recommendation.false_elections_per_hour);
    format!("Outage after a leader failure: {p50} (median), {p99} (p99). False elections: {often}.")
}

/// A measured rate: `about once in 26 days`.
pub(super) fn about(per_hour: f64) -> String {
    match per_hour {
        none if none <= 0.0 => "none were seen".to_owned(),
        often => format!("about {}", frequency(often)),
    }
}

/// The same figures for the default of the system, to compare with.
pub(super) fn default(tuning: &Tuning) -> Option<String> {
    if tuning.default.is_some() && tuning.default == tuning.recommended() {
        return Some(format!("This is the default of {}.", tuning.system));
    }
    let default = tuning.other_default()?;
    let outage = match [default.outage_p50_ms, default.outage_p99_ms] {
        [p50, _] if !p50.is_finite() => "no leader is stable with it".to_owned(),
        outage => {
            let [p50, p99] = outage.map(duration);
            format!("{p50} (median), {p99} (p99)")
        }
    };
    Some(format!(
        "The default of {} is {}. Outage: {outage}. False elections: {}.",
        tuning.system,
        timing(&default.timing),
        about(default.false_elections_per_hour)
    ))
}

/// What the recommendation assumes about stalls, and what changes if they take longer.
pub(super) fn longer_stalls(recommendation: &Recommendation) -> Option<String> {
    let LongerStalls { per_hour, assumed_ms, longer_ms, false_elections_per_hour, timing: other } =
        recommendation.longer_stalls.as_ref()?;
    let rate = match *false_elections_per_hour {
        none if none <= 0.0 => "no false election was seen either".to_owned(),
        often => format!("there are more false elections: about {}", frequency(often)),
    };
    let advice = match other {
        Some(other) if *other == recommendation.timing => "The recommendation stays the same.".to_owned(),
        Some(other) => format!("The recommendation is then {}.", timing(other)),
        None => "Then no setting meets the target.".to_owned(),
    };
    let [assumed, longer] = [assumed_ms, longer_ms].map(|ms| number(*ms));
    Some(format!(
        "This assumes that each process stalls {} times per hour, for {assumed} ms on average (`--stalls`, `--stall`). With stalls of {longer} ms \
         {rate}. {advice}",
        number(*per_hour)
    ))
}

/// How many checks met the target; `None` without checks.
pub(super) fn checks(tuning: &Tuning) -> Option<String> {
    let met = tuning.checks.iter().filter(|check| check.met).count();
    let all = tuning.checks.len();
    let noun = if all == 1 { "check" } else { "checks" };
    (all > 0).then(|| format!("{met} of {all} {noun} with other seeds met the target."))
}

/// All settings as a table with a header row, for the terminal and for Markdown.
pub(super) fn table(tuning: &Tuning) -> Vec<Vec<String>> {
    let header = ["timeout", "heartbeat", "outage p50", "p99", "false elections", ""];
    let rows = tuning.settings.iter().enumerate().map(|(index, setting)| {
        let note = match index {
            recommended if tuning.recommended() == Some(recommended) => "recommended",
            default if tuning.default == Some(default) => "default",
            _ if !setting.warnings.is_empty() => "warning",
            _ => "",
        };
        vec![
            timeout(&setting.timing),
            heartbeat(&setting.timing),
            duration(setting.outage_p50_ms),
            duration(setting.outage_p99_ms),
            false_elections(setting),
            note.to_owned(),
        ]
    });
    std::iter::once(header.map(str::to_owned).to_vec()).chain(rows).collect()
}

/// What happened to the leader.
pub(super) fn failure(failure: FailureKind) -> &'static str {
    match failure {
        FailureKind::Kill => "killed",
        FailureKind::Pause => "paused",
        FailureKind::CutOff => "partitioned",
        FailureKind::Slow => "slow links",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_shares_have_more_digits() {
        let shares = [0.0, 0.000_4, 0.004, 0.052, 0.181].map(percent);
        assert_eq!(shares, ["0 %", "0.040 %", "0.40 %", "5.2 %", "18.1 %"]);
    }

    #[test]
    fn the_heartbeat_is_part_of_a_name_only_if_ranges_are_equal() {
        let [one, other] = [150.0, 300.0].map(super::super::sample::setting);
        let mut twin = one.clone();
        twin.timing.heartbeat_ms = 75.0;
        let expected = ["150–300 ms, heartbeat 50 ms", "150–300 ms, heartbeat 75 ms", "300–600 ms"];
        assert_eq!(names(&[one.clone(), twin, other]), expected);
        assert_eq!(names(&[one.clone(), one]), ["150–300 ms", "150–300 ms"]);
    }

    #[test]
    fn an_open_interval_says_so() {
        assert_eq!(interval([Some(380.0), None]), "380 ms or more");
        assert_eq!(interval([None, None]), "unknown: too few trials");
        assert_eq!(frequency_interval([0.0, 1.0 / 24.0]), "at most once per day");
        let rate = |false_elections_per_hour, false_elections_per_hour_interval| {
            false_elections(&Setting {
                false_elections_per_hour,
                false_elections_per_hour_interval,
                ..crate::tune::sample::setting(150.0)
            })
        };
        assert_eq!(
            [rate(2.0, Some([1.0, 3.0])), rate(0.0, Some([0.0, 60.0])), rate(0.0, None)],
            ["2 per hour", "none seen", "not measured"]
        );
    }
}
