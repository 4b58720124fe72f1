//! Quantiles of recovery times: only those that the number of samples supports, and marked if they are lower bounds.

use std::fmt;

use rafture_checker::sorting::SharedSort;
use serde::{Deserialize, Serialize};

use super::FaultTime;
use crate::measure::quantile;
use crate::wording::duration;

/// One recovery time.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct Time {
    pub(crate) ms: f64,
    /// The measurement ended before the recovery.
    pub(crate) at_least: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Summary {
    pub(crate) count: u64,
    pub(crate) p50_ms: Option<f64>,
    pub(crate) p90_ms: Option<f64>,
    pub(crate) p99_ms: Option<f64>,
    pub(crate) max_ms: Option<f64>,
    /// The shortest time without a recovery. Each quantile from there on is a lower bound.
    pub(crate) at_least_from_ms: Option<f64>,
}

/// Whether the quantile `part` of so many samples is neither simply the largest nor the smallest of them.
pub(crate) fn supports(count: u64, part: f64) -> bool {
    let rank = (part * count as f64).ceil() as u64;
    1 < rank && rank < count
}

impl Summary {
    pub(crate) fn of(times: &[Time]) -> Summary {
        let mut sorted: Vec<f64> = times.iter().map(|time| time.ms).collect();
        sorted.order_by(f64::total_cmp);
        let count = sorted.len() as u64;
        let [p50_ms, p90_ms, p99_ms] =
            [0.5, 0.9, 0.99].map(|part| quantile(&sorted, part).filter(|_| supports(count, part)));
        let at_least_from_ms = times.iter().filter(|time| time.at_least).map(|time| time.ms).reduce(f64::min);
        Summary { count, p50_ms, p90_ms, p99_ms, max_ms: sorted.last().copied(), at_least_from_ms }
    }

    /// Of those faults for which a gap is counted.
    pub(crate) fn of_faults(faults: &[FaultTime]) -> Summary {
        let counted = faults.iter().filter(|fault| fault.cause.is_some());
        Summary::of(&counted.map(FaultTime::time).collect::<Vec<_>>())
    }

    /// Its figures with their names, the longest time last.
    pub(crate) fn named(&self) -> [(&'static str, Option<f64>); 4] {
        [("median", self.p50_ms), ("p90", self.p90_ms), ("p99", self.p99_ms), ("longest", self.max_ms)]
    }

    /// One of its figures as text.
    pub(crate) fn text(&self, figure: Option<f64>) -> String {
        let time = |ms| Time { ms, at_least: self.at_least_from_ms.is_some_and(|from| from <= ms) };
        figure.map_or_else(|| "–".to_owned(), |ms| time(ms).to_string())
    }
}

/// `median 210 ms, longest at least 3.00 s`.
impl fmt::Display for Summary {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.count < 2 {
            return out.write_str(&self.text(self.max_ms));
        }
        let known = self.named().into_iter().filter(|(_, figure)| figure.is_some());
        let parts: Vec<String> =
            known.map(|(name, figure)| format!("{name} {}", self.text(figure))).collect();
        out.write_str(&parts.join(", "))
    }
}

impl fmt::Display for Time {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}{}", if self.at_least { "at least " } else { "" }, duration(self.ms))
    }
}
