//! Durations and ranges of them as text: `150ms`, `10s`, `2m`, `14d`, `150ms..300ms`. And random durations.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use rafture_types::duration::UNITS;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

/// A duration.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Span(pub Duration);

/// A range of durations.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Range {
    /// The shortest.
    pub low: Duration,
    /// The longest, which is not less than the shortest.
    pub high: Duration,
}

impl FromStr for Span {
    type Err = String;

    fn from_str(text: &str) -> Result<Span, String> {
        rafture_types::duration::parse(text).map(Span).ok_or_else(|| error(text))
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nanoseconds = self.0.as_nanos() as u64;
        let whole = UNITS[..5].iter().rev().find(|(_, unit)| nanoseconds.is_multiple_of(*unit));
        let (name, unit) = whole.expect("every duration is a whole number of nanoseconds");
        match nanoseconds {
            0 => f.write_str("0s"),
            _ => write!(f, "{}{name}", nanoseconds / unit),
        }
    }
}

impl FromStr for Range {
    type Err = String;

    fn from_str(text: &str) -> Result<Range, String> {
        let (low, high) = text.split_once("..").unwrap_or((text, text));
        let (Span(low), Span(high)) = (low.parse()?, high.parse()?);
        match low <= high {
            true => Ok(Range { low, high }),
            false => Err(format!("`{text}` goes from high to low (hint: {}..{})", Span(high), Span(low))),
        }
    }
}

impl fmt::Display for Range {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}..{}", Span(self.low), Span(self.high))
    }
}

/// Reads a time limit: a duration, or a plain number of seconds. Users often leave out the unit here, and nothing else makes sense.
///
/// # Errors
/// If the text is neither.
pub fn time_limit(text: &str) -> Result<Span, String> {
    let is_number = text.ends_with(|last: char| last.is_ascii_digit() || last == '.');
    if is_number { format!("{text}s").parse().map_err(|_| error(text)) } else { text.parse() }
}

fn error(text: &str) -> String {
    format!("`{text}` is not a duration (hint: a number with a unit, such as 150ms, 10s or 2m)")
}

/// Serde reads and writes these types as text. They also need `#[serde(try_from = "String", into = "String")]`.
macro_rules! as_text {
    ($($kind:ty),*) => {$(
        impl TryFrom<String> for $kind {
            type Error = <$kind as std::str::FromStr>::Err;
            fn try_from(text: String) -> Result<$kind, Self::Error> {
                text.parse()
            }
        }

        impl From<$kind> for String {
            fn from(value: $kind) -> String {
                value.to_string()
            }
        }
    )*};
}

pub(crate) use as_text;

as_text!(Span, Range);

/// A random duration with an exponential distribution, at most ten times the mean.
pub(crate) fn exponential(mean: Duration, random: &mut ChaCha8Rng) -> Duration {
    if mean.is_zero() { mean } else { mean.mul_f64((-(1.0 - random.random::<f64>()).ln()).min(10.0)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_printed_as_they_are_written() {
        for text in ["150ms", "10s", "2m", "1500ms", "7us", "0s", "61s"] {
            assert_eq!(text.parse::<Span>().map(|span| span.to_string()), Ok(text.to_owned()));
        }
        assert_eq!("1.5s".parse(), Ok(Span(Duration::from_millis(1500))));
        assert_eq!("1h".parse(), Ok(Span(Duration::from_secs(3600))));
        assert_eq!("2d".parse(), Ok(Span(Duration::from_secs(2 * 86_400))));
    }

    #[test]
    fn a_time_limit_without_a_unit_is_in_seconds() {
        for (text, ms) in [("60", 60_000), ("1.5", 1500), ("60s", 60_000), ("200ms", 200)] {
            assert_eq!(time_limit(text), Ok(Span(Duration::from_millis(ms))), "{text}");
        }
        for text in ["", "-1", "6 0", "s", "1e99"] {
            assert!(time_limit(text).is_err(), "{text}");
        }
    }

    #[test]
    fn invalid_durations_are_refused() {
        for text in ["", "10", "ms", "-1s", "1e99s", "10 parsecs", "nans"] {
            assert!(text.parse::<Span>().is_err(), "{text}");
        }
        assert!("300ms..150ms".parse::<Range>().is_err());
        let range = Range { low: Duration::from_millis(150), high: Duration::from_millis(300) };
        assert_eq!("150ms..300ms".parse(), Ok(range));
    }
}
