//! UTC for folder names and headings, in whole seconds.

use std::fmt;
use std::time::SystemTime;

use chrono::{DateTime, NaiveDateTime, Utc};

/// How folder names spell a time.
const COMPACT: &str = "%Y%m%dT%H%M%S";

/// A second of UTC.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct UtcTime(DateTime<Utc>);

impl UtcTime {
    /// `20260724T091502`. The order of these texts is the order of the times.
    pub fn compact(self) -> String {
        self.0.format(COMPACT).to_string()
    }

    /// The time that [`UtcTime::compact`] wrote. `None` if `text` has any other form.
    pub(crate) fn parse_compact(text: &str) -> Option<UtcTime> {
        let time = UtcTime(NaiveDateTime::parse_from_str(text, COMPACT).ok()?.and_utc());
        // This also refuses times before 1970 and leap seconds.
        (UtcTime::from_seconds(time.seconds()) == time && time.compact() == text).then_some(time)
    }

    /// Seconds since 1970.
    pub fn seconds(self) -> u64 {
        self.0.timestamp().unsigned_abs()
    }

    /// The time so many seconds after the start of 1970.
    pub(crate) fn from_seconds(seconds: u64) -> UtcTime {
        let time = i64::try_from(seconds).ok().and_then(|seconds| DateTime::from_timestamp(seconds, 0));
        UtcTime(time.unwrap_or(DateTime::<Utc>::MAX_UTC))
    }
}

/// RFC 3339: `2026-07-24T09:15:02Z`.
impl fmt::Display for UtcTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0.format("%Y-%m-%dT%H:%M:%SZ"))
    }
}

/// A clock that is set before 1970 counts as 1970.
impl From<SystemTime> for UtcTime {
    fn from(time: SystemTime) -> UtcTime {
        let seconds = time.duration_since(SystemTime::UNIX_EPOCH).map_or(0, |since| since.as_secs());
        UtcTime::from_seconds(seconds)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Expected values from `date -u -d @N +%Y%m%dT%H%M%S`, with both kinds of century.
    #[test]
    fn seconds_become_dates_and_dates_become_seconds() {
        for (seconds, expected) in [
            (0, "19700101T000000"),
            (951_782_399, "20000228T235959"),
            (951_782_400, "20000229T000000"),
            (951_868_800, "20000301T000000"),
            (1_735_689_599, "20241231T235959"),
            (4_107_542_400, "21000301T000000"),
        ] {
            let time = SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
            assert_eq!(UtcTime::from(time).compact(), expected, "{seconds}");
            assert_eq!(UtcTime::parse_compact(expected).expect("a time").seconds(), seconds, "{expected}");
        }
    }

    #[test]
    fn texts_that_are_not_a_time_are_refused() {
        for text in [
            "",
            "20260229T000000",
            "20261301T000000",
            "20260101T240000",
            "20260101T000060",
            "20260101 000000",
            " 2026101T000000",
            "19690101T000000",
            "é0260101T00000",
        ] {
            assert_eq!(UtcTime::parse_compact(text), None, "{text}");
        }
    }

    #[test]
    fn a_time_is_displayed_as_rfc_3339() {
        let time = SystemTime::UNIX_EPOCH + Duration::from_secs(1_735_689_599);
        assert_eq!(UtcTime::from(time).to_string(), "2024-12-31T23:59:59Z");
    }
}
