//! `[timing]`: the one number with which an operator sets the election timeout of a described system, and what follows from it.

use std::time::Duration;

use serde::Deserialize;

use super::values::{Time, filled};
use crate::systems::timing::{Election, Timing, TimingConfig, TimingLimits, format_duration, format_range};

/// The placeholders of a timing. The first one is the operator's number.
pub(crate) const PLACEHOLDERS: [&str; 4] =
    ["timing-value", "election-min-ms", "election-max-ms", "heartbeat-ms"];
/// No timeout is longer.
const TIMEOUT_MAX: Duration = Duration::from_secs(3600);

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct TimingDescription {
    /// The lowest and the highest number that the system accepts.
    values: [u32; 2],
    /// The number if nobody sets one.
    default: Option<u32>,
    /// The shortest election timeout is the number times this. By default a millisecond.
    unit: Option<Time>,
    /// The longest one is this many times the shortest, and `longest_plus` more.
    #[serde(default = "one")]
    longest: f64,
    longest_plus: Option<Time>,
    /// Shares of the shortest election timeout.
    heartbeat: f64,
    lease: Option<f64>,
    election: Option<Election>,
    pre_vote: Option<bool>,
    takeover: Option<Time>,
    /// What the operator writes, with placeholders.
    #[serde(default)]
    lines: Vec<String>,
    note: Option<String>,
}

fn one() -> f64 {
    1.0
}

impl TimingDescription {
    fn unit(&self) -> Duration {
        self.unit.map_or(Duration::from_millis(1), |Time(unit)| unit)
    }

    /// Whether the operator has a choice.
    pub(crate) fn is_variable(&self) -> bool {
        self.values[0] != self.values[1]
    }

    /// The first key that is wrong, with the rest of its sentence.
    pub(crate) fn problem(&self) -> Option<(&'static str, &'static str)> {
        let [lowest, highest] = self.values;
        let is_default_outside = self.default.is_some_and(|value| !(lowest..=highest).contains(&value));
        let is_range =
            (1.0..=100.0).contains(&self.longest) && (self.longest > 1.0 || self.longest_plus.is_some());
        let is_share = |share: f64| (0.001..1.0).contains(&share);
        if lowest == 0 || lowest > highest {
            Some(("values", "must be the lowest and the highest number, from 1 on"))
        } else if highest * self.unit() > TIMEOUT_MAX {
            Some(("values", "allows a timeout of more than an hour (hint: see `unit`)"))
        } else if is_default_outside {
            Some(("default", "is not within `values`"))
        } else if !is_range {
            Some(("values", "needs a range of timeouts (hint: longest = 2, or longest-plus = \"1s\")"))
        } else if !is_share(self.heartbeat) {
            Some(("heartbeat", "must be a share of the shortest timeout (hint: 0.1)"))
        } else if !self.lease.is_none_or(is_share) {
            Some(("lease", "must be a share of the shortest timeout (hint: 0.5)"))
        } else if self.is_variable() && self.lines.is_empty() {
            Some(("values", "needs `lines`, which say how to set the number"))
        } else {
            None
        }
    }

    /// The accepted number that comes nearest to this shortest timeout.
    fn value(&self, shortest: Duration) -> u32 {
        (shortest.div_duration_f64(self.unit()).round() as u32).clamp(self.values[0], self.values[1])
    }

    fn timing(&self, value: u32) -> Timing {
        let shortest = value * self.unit();
        let times =
            |factor: f64| Duration::from_micros((shortest.as_micros() as f64 * factor).round() as u64);
        let longest = times(self.longest) + self.longest_plus.map_or(Duration::ZERO, |Time(more)| more);
        Timing { election_timeout: (shortest, longest), heartbeat: times(self.heartbeat) }
    }

    /// The timing that comes nearest to this shortest timeout.
    pub(crate) fn nearest(&self, shortest: Duration) -> Timing {
        self.timing(self.value(shortest))
    }

    pub(crate) fn default(&self) -> Option<Timing> {
        self.default.map(|value| self.timing(value))
    }

    pub(crate) fn limits(&self) -> TimingLimits {
        let [lowest, highest] = self.values.map(|value| value * self.unit());
        TimingLimits {
            shortest: (lowest, highest),
            lease_share: self.lease,
            election: self.election,
            takeover: self.takeover.map_or(Duration::ZERO, |Time(time)| time),
            pre_vote: self.pre_vote.unwrap_or(true),
        }
    }

    pub(crate) fn config(&self, name: &str, requested: &Timing) -> Result<TimingConfig, String> {
        let (shortest, (lowest, highest)) = (requested.election_timeout.0, self.limits().shortest);
        if !(lowest..=highest).contains(&shortest) {
            let (asked, possible) = (format_duration(shortest), format_range(lowest, highest));
            return Err(format!(
                "`{name}` does not support a shortest election timeout of {asked}, only {possible}"
            ));
        }
        let values = placeholders(Some(self), requested);
        Ok(TimingConfig {
            lines: self.lines.iter().map(|line| filled(line, &values)).collect(),
            note: self.note.as_ref().map(|note| filled(note, &values)),
            effective: self.nearest(shortest),
        })
    }
}

/// The values of the placeholders when a run asks for this timing.
pub(crate) fn placeholders(described: Option<&TimingDescription>, asked: &Timing) -> Vec<(String, String)> {
    let shortest = asked.election_timeout.0;
    let value = described.map(|described| described.value(shortest).to_string());
    let timing = described.map_or(*asked, |described| described.nearest(shortest));
    let times = [timing.election_timeout.0, timing.election_timeout.1, timing.heartbeat];
    let values = [value].into_iter().chain(times.map(|time| Some(time.as_millis().to_string())));
    values.zip(PLACEHOLDERS).filter_map(|(value, name)| Some((name.into(), value?))).collect()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::systems::Settings;
    use crate::systems::described::plan::Plan;
    use crate::systems::described::tests::{described, layout, settings};

    const TEXT: &str = "client = 'etcd'\nnode.command = ['a', '{timing-value}', '{heartbeat-ms}']\n[timing]\nvalues = [1, 10]\n\
                        unit = '1s'\nlongest = 3\nheartbeat = 0.2\nlines = ['multiplier = {timing-value}']\n";

    #[test]
    fn a_node_and_the_advice_get_the_nearest_number() {
        let description = described(TEXT);
        let timing = |ms| (Duration::from_millis(ms), Duration::from_millis(2 * ms));
        let arguments = |ms| {
            description
                .launch(0, &layout(1), &Settings { election_timeout: timing(ms), ..settings(1) })
                .arguments
        };
        assert_eq!([150, 2600, 60_000].map(arguments), [["1", "200"], ["3", "600"], ["10", "2000"]]);
        let config = |ms| {
            let asked = Timing { election_timeout: timing(ms), heartbeat: Duration::from_millis(1) };
            description.file.timing.as_ref().expect("a timing").config("a", &asked)
        };
        let advice = config(2600).expect("it is within the limits");
        assert_eq!(
            (advice.lines, advice.effective.election_timeout.1.as_secs()),
            (vec!["multiplier = 3".into()], 9)
        );
        assert!(config(150).is_err_and(|error| error.ends_with("only 1000ms..10000ms")));
    }

    #[test]
    fn a_timing_that_cannot_work_is_refused() {
        for (old, new, message) in [
            ("[1, 10]", "[10, 1]", "4:1: `timing.values` must be the lowest"),
            ("longest = 3", "", "needs a range of timeouts"),
            ("0.2", "200", "7:1: `timing.heartbeat` must be a share"),
        ] {
            let error = Plan::parse(&TEXT.replace(old, new), Path::new("")).expect_err(new);
            assert!(error.contains(message), "{error}");
        }
    }

    #[test]
    fn a_timing_that_reaches_no_node_cannot_be_tuned() {
        let text = TEXT.replace(", '{timing-value}', '{heartbeat-ms}'", "");
        let description = Plan::parse(&text, Path::new("")).expect("a description");
        assert!(
            description.file.timing.is_none() && description.warnings[0].contains("`timing` has no effect")
        );
    }
}
