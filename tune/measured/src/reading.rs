//! What the files say about one disk, one link or one counter.

use rafture_nemesis::duration::Span;
use rafture_reports::tune::duration;

use super::durations::{Durations, Timer};

/// No cluster works if half of its syncs or round trips take longer.
const MEDIAN_MS_MAX: f64 = 60_000.0;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    #[default]
    Syncs,
    RoundTrips,
    LeaderChanges,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Reading {
    pub(super) kind: Kind,
    pub(super) node: String,
    /// The peer, or what else tells it from other readings of its node. It may be empty, and so may the metric.
    pub(super) series: String,
    pub(super) metric: String,
    pub(super) files: Vec<String>,
    pub(super) timer: Timer,
    /// The time that it covers, and whether the file itself decides that.
    pub(super) seconds: Option<f64>,
    pub(super) is_timed: bool,
    /// Its values are averages or quantiles, which hide single long durations.
    pub(super) is_smoothed: bool,
    /// The share of lost pings.
    pub(super) loss: Option<f64>,
    /// How it was read, in whole sentences.
    pub(super) notes: Vec<String>,
}

impl Kind {
    pub(super) fn name(self) -> &'static str {
        match self {
            Kind::Syncs => "syncs",
            Kind::RoundTrips => "round trips",
            Kind::LeaderChanges => "leader changes",
        }
    }
}

/// A time that files cover: `25.0 s`, `3.5 h`.
pub(super) fn span(seconds: f64) -> String {
    let units = [("days", 86_400.0), ("h", 3600.0), ("min", 60.0)];
    let (name, unit) = units.into_iter().find(|(_, unit)| seconds >= *unit).unwrap_or(("s", 1.0));
    format!("{:.1} {name}", seconds / unit)
}

/// Long paths and series differ at their ends.
fn end(name: &str) -> String {
    name.char_indices().nth_back(60).map_or_else(|| name.to_owned(), |(at, _)| format!("…{}", &name[at..]))
}

impl Reading {
    /// From single durations in seconds.
    pub(super) fn of_values(kind: Kind, values: impl IntoIterator<Item = f64>) -> Reading {
        Reading {
            kind,
            timer: Timer { durations: Durations::of_values(values), ..Timer::default() },
            ..Reading::default()
        }
    }

    pub(super) fn count(&self) -> f64 {
        self.timer.durations.count()
    }

    pub(super) fn name(&self) -> String {
        let [node, series] = [&self.node, &self.series].map(|name| end(name));
        match self.kind {
            _ if series.is_empty() => node,
            Kind::RoundTrips => format!("{node} → {series}"),
            Kind::Syncs | Kind::LeaderChanges => format!("{node} {series}"),
        }
    }

    /// Applies `--interval`.
    pub(super) fn cover(&mut self, interval: Span) {
        let given = interval.0.as_secs_f64();
        if let Some(own) = self.seconds.filter(|own| (own / given - 1.0).abs() > 0.1) {
            let used = if self.is_timed { "files" } else { "flag" };
            self.notes.push(format!(
                "The files say {}, and `--interval` says {interval}. The time of the {used} is used.",
                span(own)
            ));
        }
        if !self.is_timed {
            self.seconds = Some(given);
        }
    }

    /// Refuses what cannot have happened on a node that has at most `writers` syncs at a time.
    pub(super) fn check(&self, writers: f64) -> Result<(), String> {
        let Timer { durations, is_summary, sum } = &self.timer;
        let subject = || format!("the {} of `{}`", self.kind.name(), self.name());
        let [median_ms, _] = durations.bounds_ms(0.5);
        if median_ms > MEDIAN_MS_MAX {
            return Err(format!(
                "half of {} took over {} (hint: check their unit)",
                subject(),
                duration(median_ms)
            ));
        }
        // The quantiles of a summary are those of a short window, so they prove nothing about the whole time.
        let busy = sum.unwrap_or(0.0).max(if *is_summary { 0.0 } else { durations.least_seconds() });
        let is_too_short = |seconds: &f64| {
            self.kind == Kind::Syncs && !self.is_timed && busy > writers * (1.1 * seconds + 1.0)
        };
        match self.seconds.filter(is_too_short) {
            Some(seconds) => Err(format!(
                "{} took at least {} together, which does not fit into {} (hint: {INTERVAL_HINT})",
                subject(),
                span(busy),
                span(seconds)
            )),
            None => Ok(()),
        }
    }
}

pub(super) const INTERVAL_HINT: &str =
    "give --interval; one file of metrics covers the uptime of its node, and two cover the time between them";
