//! Recovery times and latencies of two builds.
//!
//! The times within one run share its noise, so they are not independent. A pair of runs therefore gives each figure only one value: the
//! logarithm of the ratio of the two runs.

use std::collections::BTreeMap;

use rafture_checker::sorting::SharedSort;
use serde::Serialize;

use super::statistics::{QUESTION_ERROR_RATE, interval, mean};
use super::{Answer, time_needed};
use crate::measure::RunHistory;
use crate::recovery_time::RecoveryTimes;
use crate::results::Results;
use crate::wording::duration;

/// A smaller ratio is no difference, even if it is certain.
const RATIO_MIN: f64 = 1.05;
/// If an interval still includes this ratio at the end, the answer is unknown.
const RATIO_MAX: f64 = 2.0;
/// With the usual noise, this many pairs of runs give an answer.
const USUAL_PAIRS: usize = 16;
/// The first operations of a run open the connections, so their latency does not count.
const WARM_UP_NS: u64 = 500_000_000;

/// What is compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Measure {
    Recovery,
    Kill,
    Pause,
    Partition,
    Read,
    Write,
}

/// The times of one run, in milliseconds.
#[derive(Debug, Clone, Default)]
pub struct Samples(pub BTreeMap<Measure, Vec<f64>>);

/// The times of all pairs of runs.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Times {
    pub(super) figures: BTreeMap<Measure, Figure>,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Figure {
    pub(super) old_ms: f64,
    pub(super) new_ms: f64,
    /// New by old.
    pub(super) ratio: f64,
    /// Of that ratio.
    pub(super) interval: Option<[f64; 2]>,
    pub(super) pairs: usize,
    /// All times of the old build, and of the new one.
    #[serde(skip)]
    pub(super) samples: [Vec<f64>; 2],
    #[serde(skip)]
    log_ratios: Vec<f64>,
}

impl Measure {
    /// All of them.
    pub const ALL: [Measure; 6] =
        [Measure::Recovery, Measure::Kill, Measure::Pause, Measure::Partition, Measure::Read, Measure::Write];

    pub(super) fn name(self) -> &'static str {
        match self {
            Measure::Recovery => "recovery time",
            Measure::Kill => "recovery time after a kill",
            Measure::Pause => "recovery time after a pause",
            Measure::Partition => "recovery time after a partition",
            Measure::Read => "latency of reads",
            Measure::Write => "latency of writes",
        }
    }

    /// A comparison goes on until it has ruled out this ratio. The recovery time after all faults has the least noise.
    pub(super) fn tolerance(self) -> f64 {
        if self == Measure::Recovery { 1.1 } else { 1.25 }
    }
}

impl Samples {
    /// The recovery time after each fault, and the latencies before the first one.
    pub fn of(results: &Results, history: &RunHistory) -> Samples {
        let (mut all, times) =
            (BTreeMap::<Measure, Vec<f64>>::new(), RecoveryTimes::of(results).unwrap_or_default());
        let by_id = times.by_id();
        for fault in &results.recovery.each {
            let Some(time) = by_id.get(&fault.id).filter(|time| time.cause.is_some() || time.is_harmless())
            else {
                continue;
            };
            let own = match &*fault.kind {
                "kill" => Some(Measure::Kill),
                "pause" => Some(Measure::Pause),
                "partition" => Some(Measure::Partition),
                _ => None,
            };
            for measure in own.into_iter().chain([Measure::Recovery]) {
                // A shorter gap cannot be seen.
                all.entry(measure).or_default().push(time.recovery_ms.max(times.threshold_ms));
            }
        }
        let calm_ns = results.recovery.each.iter().map(|fault| fault.applied_ns).min().unwrap_or(u64::MAX);
        let mut writes = BTreeMap::new();
        for request in history
            .requests()
            .filter(|one| one.is_ok && WARM_UP_NS < one.invoked_ns && one.completed_ns < calm_ns)
        {
            let measure = if *writes.entry(request.f).or_insert_with(|| results.writes(request.f)) {
                Measure::Write
            } else {
                Measure::Read
            };
            all.entry(measure)
                .or_default()
                .push((request.completed_ns - request.invoked_ns).max(1) as f64 / 1e6);
        }
        Samples(all)
    }
}

impl Times {
    /// Adds a pair of runs with the same plan.
    pub fn add(&mut self, old: Samples, mut new: Samples) {
        for (measure, old) in old.0 {
            let figure = self.figures.entry(measure).or_default();
            new.0.remove(&measure).into_iter().for_each(|new| figure.add([old.clone(), new]));
        }
    }

    /// One figure that is worse decides. Any other answer needs all figures, because one of them may still turn out to be worse.
    pub fn is_decided(&self) -> bool {
        match self.answer() {
            Answer::Worse => true,
            Answer::Better => {
                self.figures.iter().all(|(measure, one)| one.bounds()[1] <= measure.tolerance())
            }
            Answer::Same => {
                self.figures.iter().all(|(measure, one)| one.largest_ratio() <= measure.tolerance())
            }
            _ => false,
        }
    }

    /// Whether more runs may well prove a figure worse.
    pub fn is_suspect(&self) -> bool {
        self.figures.iter().any(|(measure, figure)| figure.ratio > measure.tolerance())
    }

    /// What the figures alone say.
    pub fn answer(&self) -> Answer {
        let has = |answer: &Answer| self.figures.values().any(|figure| figure.answer() == *answer);
        [Answer::Worse, Answer::Unknown, Answer::Better, Answer::Same]
            .into_iter()
            .find(has)
            .unwrap_or_default()
    }

    /// The numbers behind the answer. The runs so far have taken `seconds`.
    pub fn reason(&self, seconds: f64) -> String {
        let answer = self.answer();
        let Some((measure, figure)) = self.figures.iter().find(|(_, figure)| figure.answer() == answer)
        else {
            return "no pair of runs was complete in this time (hint: a longer --time-budget)".into();
        };
        let (name, percent) = (measure.name(), |ratio: f64| (100.0 * (ratio - 1.0)).ceil());
        match answer {
            Answer::Same => format!(
                "a change of more than {} % in the {name} is ruled out, and one of more than {} % in any other figure",
                percent(figure.largest_ratio()),
                percent(self.figures.values().map(Figure::largest_ratio).fold(1.0, f64::max))
            ),
            Answer::Unknown if figure.pairs == 0 => format!("no pair of runs has measured the {name}"),
            Answer::Unknown => {
                let factor = (USUAL_PAIRS as f64 / figure.pairs as f64).max(2.0);
                format!("the {name} may still differ by a factor of two; {}", time_needed(seconds * factor))
            }
            _ => format!(
                "the {name} went from {} to {}, a change of {}",
                duration(figure.old_ms),
                duration(figure.new_ms),
                figure.interval_text()
            ),
        }
    }
}

impl Figure {
    fn add(&mut self, mut runs: [Vec<f64>; 2]) {
        let [old, new] = runs.each_mut().map(|times| typical_logarithm(times));
        let earlier = if self.pairs == 0 { 0.0 } else { self.pairs as f64 * self.old_ms.ln() };
        self.log_ratios.push(new - old);
        self.pairs += 1;
        (self.old_ms, self.ratio) =
            (((earlier + old) / self.pairs as f64).exp(), mean(&self.log_ratios).exp());
        self.new_ms = self.old_ms * self.ratio;
        self.interval = interval(&self.log_ratios, QUESTION_ERROR_RATE / Measure::ALL.len() as f64)
            .map(|ends| ends.map(f64::exp));
        self.samples.iter_mut().zip(runs).for_each(|(all, times)| all.extend(times));
    }

    fn bounds(&self) -> [f64; 2] {
        self.interval.unwrap_or([0.0, f64::INFINITY])
    }

    /// The largest change in either direction that is not ruled out.
    fn largest_ratio(&self) -> f64 {
        self.bounds()[1].max(self.bounds()[0].recip())
    }

    pub(super) fn answer(&self) -> Answer {
        match self.bounds() {
            [low, _] if low > 1.0 && self.ratio >= RATIO_MIN => Answer::Worse,
            [_, high] if high < 1.0 && self.ratio <= RATIO_MIN.recip() => Answer::Better,
            _ if self.largest_ratio() < RATIO_MAX => Answer::Same,
            _ => Answer::Unknown,
        }
    }

    pub(super) fn interval_text(&self) -> String {
        self.interval.map_or_else(|| "–".into(), |[low, high]| format!("{} to {}", change(low), change(high)))
    }
}

pub(super) fn change(ratio: f64) -> String {
    format!("{:+.0} %", 100.0 * (ratio - 1.0))
}

/// The interquartile mean of the logarithms. One split vote should not decide a run.
fn typical_logarithm(times: &mut [f64]) -> f64 {
    times.order_by(f64::total_cmp);
    let middle = &times[times.len() / 4..times.len() - times.len() / 4];
    middle.iter().map(|time| time.ln()).sum::<f64>() / middle.len() as f64
}
