//! Converts the wall clock of log lines to the time axis of a run.

use chrono::{DateTime, NaiveDateTime, NaiveTime};

const MINUTE_NS: i64 = 60_000_000_000;
/// Any two time zones differ by a multiple of this.
const ZONE_STEP_NS: i64 = 15 * MINUTE_NS;
/// A node can log this long before the time axis begins.
const LEAD_NS: i64 = 2 * MINUTE_NS;

/// The wall clock of one run.
#[derive(Debug, Clone, Copy)]
pub struct WallClock {
    /// The start of the time axis, in nanoseconds since 1970. Without it, no line has a time.
    pub start_ns: Option<i64>,
    /// How long the run took.
    pub length_ns: u64,
}

impl WallClock {
    /// When a line was written, in nanoseconds since the start of the run. `None` if the line has no time.
    ///
    /// Only one zone puts a line into a short run, so the line need not name it. In a longer run, a time without a zone counts as UTC.
    pub fn time_ns(self, line: &str) -> Option<i64> {
        let start_ns = self.start_ns?;
        let within = |period_ns, time_ns: i64| (time_ns - start_ns + LEAD_NS).rem_euclid(period_ns) - LEAD_NS;
        let is_short = self.length_ns < (ZONE_STEP_NS - LEAD_NS).cast_unsigned();
        match find_time(line) {
            Some((time_ns, false)) if is_short => Some(within(ZONE_STEP_NS, time_ns)),
            Some((time_ns, _)) => Some(time_ns - start_ns),
            None if is_short => Some(within(ZONE_STEP_NS, time_of_day_ns(line)?)),
            None => Some(within(24 * 60 * MINUTE_NS, time_of_day_ns(line)?))
                .filter(|&at| at <= self.length_ns.cast_signed()),
        }
    }
}

/// For a line whose date has another form than that of ISO 8601, or is missing.
fn time_of_day_ns(line: &str) -> Option<i64> {
    let start = &line.as_bytes()[..line.len().min(48)];
    let at = start.windows(8).position(|text| has_shape(text, b"dd:dd:dd"))?;
    let text = line[at..line.floor_char_boundary(at + 18)].replacen(',', ".", 1);
    let (time, _) = NaiveTime::parse_and_remainder(&text, "%H:%M:%S%.f").ok()?;
    (time - NaiveTime::MIN).num_nanoseconds()
}

/// The first RFC 3339 or ISO 8601 time in `text`, such as `2026-07-24T09:15:02.25+02:00`, in nanoseconds since 1970, and whether it
/// names its zone.
fn find_time(text: &str) -> Option<(i64, bool)> {
    let bytes = text.as_bytes();
    (0..bytes.len().saturating_sub(18)).find_map(|at| {
        let is_start = at == 0 || !bytes[at - 1].is_ascii_digit();
        (is_start && has_shape(&bytes[at..], b"dddd-dd-ddTdd:dd:dd"))
            .then(|| parse_time(&text[at..]))
            .flatten()
    })
}

/// A quick test, because most positions of a line do not start a time.
fn has_shape(text: &[u8], shape: &[u8]) -> bool {
    let fits = |(&byte, &wanted): (&u8, &u8)| match wanted {
        b'd' => byte.is_ascii_digit(),
        b'T' => byte == b'T' || byte == b' ',
        other => byte == other,
    };
    text.iter().zip(shape).all(fits)
}

fn parse_time(text: &str) -> Option<(i64, bool)> {
    // Some programs write a comma before the fraction of a second, or a blank before the time of day.
    let text = text.replacen(' ', "T", 1).replacen(',', ".", 1);
    let (time, rest) = NaiveDateTime::parse_and_remainder(&text, "%Y-%m-%dT%H:%M:%S%.f").ok()?;
    let with_zone = || DateTime::parse_and_remainder(&text, "%Y-%m-%dT%H:%M:%S%.f%#z").ok();
    let zoned = rest.starts_with(['+', '-']).then(with_zone).flatten();
    let time = zoned.map_or_else(|| time.and_utc(), |(time, _)| time.to_utc());
    Some((time.timestamp_nanos_opt()?, zoned.is_some() || rest.starts_with('Z')))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NS_PER_S: i64 = 1_000_000_000;

    /// 1,784,884,502 is the output of `date -u -d 2026-07-24T09:15:02Z +%s`.
    #[test]
    fn times_are_found_in_the_formats_that_programs_write() {
        let second = 1_784_884_502 * NS_PER_S;
        for (text, expected) in [
            (r#"{"level":"info","ts":"2026-07-24T09:15:02.250Z","msg":"m"}"#, Some(second + 250_000_000)),
            ("2026-07-24 09:15:02,5 INFO m", Some(second + 500_000_000)),
            ("[2026-07-24T11:15:02+02:00] m", Some(second)),
            ("2026-07-24T04:15:02.000000001-0500", Some(second + 1)),
            ("12026-07-24T09:15:02Z", None),
            ("n1: 2026-07-24", None),
            ("2024-02-29T00:00:00Z", Some(1_709_164_800 * NS_PER_S)),
        ] {
            assert_eq!(find_time(text).map(|(time_ns, _)| time_ns), expected, "{text}");
        }
    }

    #[test]
    fn times_of_lines_count_from_the_start_of_the_run_in_any_zone() {
        let clock = |seconds: u64| WallClock {
            start_ns: Some(1_784_884_502 * NS_PER_S),
            length_ns: seconds * 1_000_000_000,
        };
        for (seconds, line, expected_ms) in [
            (60, "2026-07-24T09:15:04.5Z leader", Some(2_500)),
            (60, "2026-07-24T09:15:01Z start", Some(-1_000)),
            (60, "2026-07-24T10:15:04Z an hour late", Some(3_602_000)),
            (60, "[7] 2026/07/24 09:15:03.5 [WRN] slow", Some(1_500)),
            (60, "I0724 09:15:01.000000 7 a.go:1] start", Some(-1_000)),
            (60, "2026-07-24 10:15:03,5 ERROR in Berlin", Some(1_500)),
            (60, "2026-07-23 23:15:03,5 ERROR in Honolulu", Some(1_500)),
            (60, "[2026/07/24 18:15:03.500 +09:00] [WARN] in Tokyo", Some(1_500)),
            (700, "15:11:02 INFO in Kathmandu", Some(660_000)),
            (7_200, "2026-07-24 10:15:03,5 ERROR in a long run", Some(3_601_500)),
            (7_200, "10:15:03,5 ERROR in a long run", Some(3_601_500)),
            (7_200, "18:15:03,5 ERROR in a long run in Tokyo", None),
            (60, "no time", None),
        ] {
            assert_eq!(clock(seconds).time_ns(line).map(|ns| ns / 1_000_000), expected_ms, "{line}");
        }
        assert_eq!(WallClock { start_ns: None, length_ns: 0 }.time_ns("2026-07-24T09:15:04Z"), None);
    }
}
