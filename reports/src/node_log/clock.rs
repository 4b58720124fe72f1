//! Converts the wall clock of log lines to the time axis of a run.

use chrono::{DateTime, NaiveDateTime, NaiveTime};

/// When a line was written, in nanoseconds since the start of the run. `None` if the line has no time, or if the wall clock at the start
/// of the run is unknown.
pub fn time_ns(line: &str, wall_start_ns: Option<i64>) -> Option<i64> {
    let wall_start_ns = wall_start_ns?;
    find_time(line).map(|time_ns| time_ns - wall_start_ns).or_else(|| by_time_of_day(line, wall_start_ns))
}

/// For a line whose date has another form, or is missing. Its zone is not known either, so the time must fit the run.
fn by_time_of_day(line: &str, wall_start_ns: i64) -> Option<i64> {
    const MINUTE_NS: i64 = 60_000_000_000;
    let start = &line.as_bytes()[..line.len().min(48)];
    let at = start.windows(8).position(|text| has_shape(text, b"dd:dd:dd"))?;
    let text = line[at..line.floor_char_boundary(at + 18)].replacen(',', ".", 1);
    let (time, _) = NaiveTime::parse_and_remainder(&text, "%H:%M:%S%.f").ok()?;
    let of_day_ns = (time - NaiveTime::MIN).num_nanoseconds()?;
    // Two zones are at least half an hour apart.
    let since_ns = (of_day_ns - wall_start_ns + 5 * MINUTE_NS).rem_euclid(24 * 60 * MINUTE_NS);
    (since_ns < 30 * MINUTE_NS).then_some(since_ns - 5 * MINUTE_NS)
}

/// The first RFC 3339 or ISO 8601 time in `text`, such as `2026-07-24T09:15:02.25+02:00`, in nanoseconds since 1970.
///
/// A time without a zone counts as UTC.
fn find_time(text: &str) -> Option<i64> {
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

fn parse_time(text: &str) -> Option<i64> {
    // Some programs write a comma before the fraction of a second, or a blank before the time of day.
    let text = text.replacen(' ', "T", 1).replacen(',', ".", 1);
    let (time, rest) = NaiveDateTime::parse_and_remainder(&text, "%Y-%m-%dT%H:%M:%S%.f").ok()?;
    let has_zone = rest.starts_with(['+', '-']);
    let with_zone = || DateTime::parse_and_remainder(&text, "%Y-%m-%dT%H:%M:%S%.f%#z").ok();
    let time = has_zone.then(with_zone).flatten().map_or_else(|| time.and_utc(), |(time, _)| time.to_utc());
    time.timestamp_nanos_opt()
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
            assert_eq!(find_time(text), expected, "{text}");
        }
    }

    #[test]
    fn times_of_lines_count_from_the_start_of_the_run() {
        let second = Some(1_784_884_502 * NS_PER_S);
        assert_eq!(time_ns("2026-07-24T09:15:04.5Z leader", second), Some(2_500_000_000));
        assert_eq!(time_ns("2026-07-24T09:15:01Z start", second), Some(-NS_PER_S));
        assert_eq!(time_ns("[7] 2026/07/24 09:15:03.5 [WRN] slow", second), Some(1_500_000_000));
        assert_eq!(time_ns("I0724 09:15:01.000000 7 a.go:1] start", second), Some(-NS_PER_S));
        assert_eq!(time_ns("11:15:03,5 INFO in another zone", second), None);
        assert_eq!(time_ns("no time", second), None);
        assert_eq!(time_ns("2026-07-24T09:15:04Z", None), None);
    }
}
