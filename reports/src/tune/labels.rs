//! Texts for timings, rates, shares and intervals, the same on the terminal, in Markdown and on the page.
//! Durations are written by `crate::wording`.

use super::{FailureKind, Recommendation, Setting, Source, Target, Timing, Tuning, WhatIf};
use crate::wording::{duration, frequency, number};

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

/// The rate of false elections of a setting: `3 per day`, `at most 3 per day` if hardly any was seen, or `not measured`.
pub(super) fn false_elections(setting: &Setting) -> String {
    let Some([_, high]) = setting.false_elections_per_hour_interval else { return "not measured".to_owned() };
    let [rate, most] = [setting.false_elections_per_hour, high].map(frequency);
    if rate != most && 10.0 * setting.false_elections_per_hour < high {
        format!("at most {most}")
    } else {
        rate
    }
}

/// An interval of rates: `once in 10 days to 3 per day`.
pub(super) fn frequency_interval([low, high]: [f64; 2]) -> String {
    match (frequency(low), frequency(high)) {
        (low, high) if low == high => high,
        (low, high) if low == frequency(0.0) => format!("at most {high}"),
        (low, high) => format!("{low} to {high}"),
    }
}

/// A result in the unit of the target.
pub(super) fn measured(target: Target, value: f64) -> String {
    match target {
        Target::FalseElectionsPerHour(_) => frequency(value),
        Target::OutageMs(_) => duration(value),
    }
}

/// The figures of the recommended setting with their intervals, and beside them those of the present one.
pub(super) fn outcome(tuning: &Tuning, best: &Setting) -> Vec<Vec<String>> {
    let source = if best.source == Source::Real { "measured" } else { "simulated" };
    let figures =
        |one: &Setting| [duration(one.outage_p50_ms), duration(one.outage_p99_ms), false_elections(one)];
    let rates = best
        .false_elections_per_hour_interval
        .map(frequency_interval)
        .filter(|rates| *rates != false_elections(best));
    let mut columns = vec![
        (String::new(), [format!("median outage, {source}"), "p99 outage".into(), "false elections".into()]),
        ("recommended".into(), figures(best)),
        (
            "interval".into(),
            [
                interval(best.outage_p50_interval_ms),
                interval(best.outage_p99_interval_ms),
                rates.unwrap_or_default(),
            ],
        ),
    ];
    columns.extend(tuning.present().map(|(name, present)| (name.into(), figures(present))));
    let headings = columns.iter().map(|(heading, _)| heading.clone()).collect();
    std::iter::once(headings)
        .chain((0..3).map(|row| columns.iter().map(|(_, cells)| cells[row].clone()).collect()))
        .collect()
}

/// What would be recommended under a worse input.
pub(super) fn other_advice(best: &Recommendation, other: &WhatIf) -> String {
    match other.timing {
        Some(timing) if timing == best.timing => "the same".into(),
        Some(timing) => timeout(&timing),
        None => "none of these settings".into(),
    }
}

/// The assumption that matters most; `None` without a simulation.
pub(super) fn assumption(best: &Recommendation) -> Option<String> {
    let first = best.what_if.first()?;
    Some(match first.timing {
        Some(timing) if timing == best.timing => {
            format!("The advice stays the same even if {}.", first.condition)
        }
        Some(timing) => format!("If {}, choose {}.", first.condition, timeout(&timing)),
        None => format!("If {}, none of these settings meets the target.", first.condition),
    })
}

/// How many checks met the target; `None` without checks.
pub(super) fn checks(tuning: &Tuning) -> Option<String> {
    let met = tuning.checks.iter().filter(|check| check.met).count();
    let all = tuning.checks.len();
    let noun = if all == 1 { "check" } else { "checks" };
    (all > 0).then(|| format!("{met} of {all} {noun} with other seeds met the target."))
}

/// What is special about a setting: `default, recommended`.
pub(super) fn marks(tuning: &Tuning, index: usize) -> String {
    let marks = [
        (tuning.default == Some(index), "default"),
        (tuning.current == Some(index) && tuning.current != tuning.default, "current"),
        (tuning.recommended() == Some(index), "recommended"),
        (tuning.settings[index].is_below_limit, "below limit"),
    ];
    Vec::from_iter(marks.into_iter().filter_map(|(holds, mark)| holds.then_some(mark))).join(", ")
}

/// All settings as a table with a header row, for the terminal and for Markdown.
pub(super) fn table(tuning: &Tuning) -> Vec<Vec<String>> {
    let header = ["timeout", "heartbeat", "outage p50", "p99", "false elections", "note"];
    let rows = tuning.ascending().into_iter().map(|index| {
        let setting = &tuning.settings[index];
        // Other rows are simulated, and need not fit a measured one.
        let is_special =
            setting.source == Source::Real && tuning.settings.iter().any(|one| one.source != Source::Real);
        let [p50, p99] = [setting.outage_p50_ms, setting.outage_p99_ms].map(duration);
        let p50 = if is_special { format!("real: {p50}") } else { p50 };
        vec![
            timeout(&setting.timing),
            heartbeat(&setting.timing),
            p50,
            p99,
            false_elections(setting),
            marks(tuning, index),
        ]
    });
    std::iter::once(header.map(str::to_owned).to_vec()).chain(rows).collect()
}

/// The warnings about the whole tuning and about the recommended setting. The page has those of the other settings too.
pub(super) fn warnings(tuning: &Tuning) -> impl Iterator<Item = &String> {
    tuning
        .recommended()
        .into_iter()
        .flat_map(|index| &tuning.settings[index].warnings)
        .chain(&tuning.warnings)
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
            ["2 per hour", "at most 60 per hour", "not measured"]
        );
    }
}
