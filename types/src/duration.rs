//! Reads durations such as `150ms`, `10s` and `2m`. Flags, schedules and descriptions of systems share this parser, so they accept the same texts.

use std::time::Duration;

/// The units with their nanoseconds, from short to long.
pub const UNITS: [(&str, u64); 7] = [
    // `ms` must come before `s`, which it ends with.
    ("ns", 1),
    ("us", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60_000_000_000),
    ("h", 3_600_000_000_000),
    ("d", 86_400_000_000_000),
];

/// The duration that `text` names with a number and a unit. `None` for any other text, and for a negative or huge number.
pub fn parse(text: &str) -> Option<Duration> {
    let (number, unit) = UNITS.iter().find_map(|(name, unit)| Some((text.strip_suffix(name)?, unit)))?;
    let nanoseconds = number.parse::<f64>().ok()? * *unit as f64;
    (0.0..=1e18).contains(&nanoseconds).then(|| Duration::from_nanos(nanoseconds.round() as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_a_number_with_a_unit() {
        for (text, ms) in [("150ms", 150), ("2000us", 2), ("4.1s", 4100), ("1m", 60_000), ("0.5h", 1_800_000)]
        {
            assert_eq!(parse(text), Some(Duration::from_millis(ms)), "{text}");
        }
        for text in ["", "10", "ms", "-1s", "1e99s", "10 parsecs", "nans"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
