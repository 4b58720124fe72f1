//! The axes of plots: their range, linear or logarithmic, the positions of values, and the labels of ticks.

use crate::wording::{frequency, number, trimmed};

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Axis {
    pub(crate) from: f64,
    pub(crate) until: f64,
    is_log: bool,
    unit: Unit,
}

/// How values are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unit {
    /// Milliseconds; from a thousand on, seconds.
    Time,
    /// Nanoseconds since the start of a run, written in seconds.
    RunTime,
    /// A share, as a percentage.
    Share,
    /// Events per hour, as people say it: `once per day`.
    Frequency,
    Plain,
    /// No values: the plot has rows of its own.
    Rows,
}

/// If the largest value is this many times the smallest one, the axis is logarithmic.
const LOG_FROM: f64 = 15.0;
/// Ticks of a frequency axis, per hour: each second, minute, hour, day, month and year.
const FREQUENCIES: [f64; 6] = [3600.0, 60.0, 1.0, 1.0 / 24.0, 1.0 / 720.0, 1.0 / 8_766.0];

impl Axis {
    pub(crate) const SHARES: Axis = Axis { from: 0.0, until: 1.0, is_log: false, unit: Unit::Share };
    pub(crate) const ROWS: Axis = Axis { from: 0.0, until: 1.0, is_log: false, unit: Unit::Rows };

    pub(crate) fn linear((from, until): (f64, f64), unit: Unit) -> Axis {
        let until = if until > from { until } else { from + 1.0 };
        Axis { from, until, is_log: false, unit }
    }

    /// A logarithmic axis, for positive values.
    pub(crate) fn logarithmic((from, until): (f64, f64), unit: Unit) -> Axis {
        let from = from.max(f64::MIN_POSITIVE);
        let until = if until > from * 1.01 { until } else { from * 10.0 };
        Axis { from, until, is_log: true, unit }
    }

    /// Logarithmic if the values differ much, otherwise linear from 0.
    pub(crate) fn suiting((least, most): (f64, f64), unit: Unit) -> Axis {
        match least > 0.0 && most / least > LOG_FROM {
            true => Axis::logarithmic((least, most), unit),
            false => Axis::linear((least.min(0.0), most), unit),
        }
    }

    /// The position of `value` between the pixels of both ends. A value outside the axis is at its end.
    pub(crate) fn place(&self, value: f64, (from_px, until_px): (f64, f64)) -> f64 {
        let scaled = |value: f64| if self.is_log { value.max(f64::MIN_POSITIVE).log10() } else { value };
        let (from, until) = (scaled(self.from), scaled(self.until));
        from_px + ((scaled(value) - from) / (until - from)).clamp(0.0, 1.0) * (until_px - from_px)
    }

    pub(crate) fn contains(&self, value: f64) -> bool {
        (self.from..=self.until).contains(&value)
    }

    /// About `count` round values.
    pub(crate) fn ticks(&self, count: f64) -> Vec<f64> {
        match (self.unit, self.is_log) {
            (Unit::Rows, _) => Vec::new(),
            (Unit::Frequency, _) => FREQUENCIES.into_iter().filter(|tick| self.contains(*tick)).collect(),
            (_, true) => log_ticks(self.from, self.until, count),
            (_, false) => linear_ticks(self.from, self.until, count),
        }
    }

    pub(crate) fn label(&self, value: f64) -> String {
        match self.unit {
            Unit::Time if value < 1_000.0 => format!("{} ms", number(value)),
            Unit::Time => format!("{} s", number(value / 1e3)),
            // An axis can be as short as a microsecond.
            Unit::RunTime => format!("{} s", trimmed(&format!("{:.9}", value / 1e9))),
            Unit::Share => format!("{} %", number(value * 100.0)),
            Unit::Frequency => frequency(value),
            Unit::Plain | Unit::Rows => number(value),
        }
    }
}

/// The smallest and the largest finite value. `None` if there is none.
pub(crate) fn extent(values: impl Iterator<Item = f64>) -> Option<[f64; 2]> {
    let mut finite = values.filter(|value| value.is_finite());
    let first = finite.next()?;
    Some(finite.fold([first; 2], |[least, most], value| [least.min(value), most.max(value)]))
}

/// About `count` round values in `from..=until`. Their distance is 1, 2 or 5 times a power of ten.
pub(crate) fn linear_ticks(from: f64, until: f64, count: f64) -> Vec<f64> {
    let step = round_step((until - from) / count);
    let first = (from / step).ceil() as i64;
    let last = (until / step + 1e-9).floor() as i64;
    (first..=last).map(|number| number as f64 * step).collect()
}

/// The powers of ten in `from..=until`.
fn decades(from: f64, until: f64) -> Vec<f64> {
    let first = (from.log10() - 1e-9).ceil() as i32;
    let last = (until.log10() + 1e-9).floor() as i32;
    (first..=last).map(|power| 10f64.powi(power)).collect()
}

/// The smallest value of at least `wanted` that is 1, 2 or 5 times a power of ten.
fn round_step(wanted: f64) -> f64 {
    let wanted = wanted.max(1e-9);
    let power = 10f64.powf(wanted.log10().floor());
    let factors = [1.0, 2.0, 5.0, 10.0];
    let factor = factors.into_iter().find(|factor| factor * power >= wanted * (1.0 - 1e-9));
    factor.unwrap_or(10.0) * power
}

/// Powers of ten; with values between them if there is room, or only every second or third power if there is not.
fn log_ticks(from: f64, until: f64, count: f64) -> Vec<f64> {
    let powers = decades(from, until);
    if powers.len() as f64 > count {
        let every = (powers.len() as f64 / count).ceil() as usize;
        return powers.into_iter().step_by(every).collect();
    }
    let factors: &[f64] = match count / (until / from).log10() {
        wide if wide >= 3.0 => &[1.0, 2.0, 5.0],
        middle if middle >= 2.0 => &[1.0, 3.0],
        _ => &[1.0],
    };
    let (first, last) = (from.log10().floor() as i32, until.log10().ceil() as i32);
    let all = (first..=last).flat_map(|power| factors.iter().map(move |factor| factor * 10f64.powi(power)));
    all.filter(|tick| (from * 0.999..=until * 1.001).contains(tick)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_that_differ_much_get_a_logarithmic_axis() {
        assert_eq!(Axis::suiting((100.0, 600.0), Unit::Time), Axis::linear((0.0, 600.0), Unit::Time));
        assert_eq!(Axis::suiting((10.0, 600.0), Unit::Time), Axis::logarithmic((10.0, 600.0), Unit::Time));
        assert_eq!(Axis::suiting((0.0, 0.0), Unit::Plain).until, 1.0);
    }

    #[test]
    fn there_are_as_many_ticks_as_fit() {
        let axis = Axis::logarithmic((10.0, 1_000.0), Unit::Time);
        assert_eq!(axis.ticks(7.0), [10.0, 20.0, 50.0, 100.0, 200.0, 500.0, 1_000.0]);
        assert_eq!(axis.ticks(4.0), [10.0, 30.0, 100.0, 300.0, 1_000.0]);
        assert_eq!(axis.ticks(3.0), [10.0, 100.0, 1_000.0]);
        let wide = Axis::logarithmic((1e-6, 1e6), Unit::Plain);
        assert_eq!(wide.ticks(5.0).len(), 5);
    }

    #[test]
    fn labels_have_the_unit_that_a_person_would_use() {
        let axis = Axis::linear((0.0, 2_000.0), Unit::Time);
        assert_eq!([0.0, 250.0, 1_500.0].map(|ms| axis.label(ms)), ["0 ms", "250 ms", "1.5 s"]);
        let rates = Axis::logarithmic((1e-4, 2.0), Unit::Frequency);
        let labels: Vec<String> = rates.ticks(9.0).into_iter().map(|tick| rates.label(tick)).collect();
        assert_eq!(labels, ["once per hour", "once per day", "once in 30 days", "once a year"]);
    }

    /// The span of a counterexample can be a few microseconds.
    #[test]
    fn ticks_of_a_short_time_differ() {
        let axis = Axis::linear((779_106_000.0, 779_109_000.0), Unit::RunTime);
        let mut labels: Vec<String> = axis.ticks(15.0).into_iter().map(|tick| axis.label(tick)).collect();
        let count = labels.len();
        labels.dedup();
        assert_eq!((labels.len(), labels[1].as_str()), (count, "0.7791062 s"));
    }

    #[test]
    fn linear_ticks_are_round() {
        assert_eq!(linear_ticks(0.0, 30.0, 6.0), [0.0, 5.0, 10.0, 15.0, 20.0, 25.0, 30.0]);
        assert_eq!(
            linear_ticks(1.15, 1.45, 3.0),
            [1.2, 1.3, 1.4].map(|tick: f64| (tick * 10.0).round() * 0.1)
        );
        assert_eq!(decades(0.1, 2000.0), [0.1, 1.0, 10.0, 100.0, 1000.0]);
    }

    #[test]
    fn a_value_outside_the_axis_is_at_its_end() {
        let axis = Axis::logarithmic((1.0, 100.0), Unit::Plain);
        assert_eq!([10.0, 0.0, 1e9].map(|value| axis.place(value, (300.0, 100.0))), [200.0, 300.0, 100.0]);
    }
}
