//! Durations one by one: the output of `ping`, and a column of a spreadsheet.

use super::Problem;

/// Longer durations are a mistake, such as a column of dates. In seconds.
const SECONDS_MAX: f64 = 3600.0;

/// The unit that a word names, in seconds.
pub(super) fn unit(word: &str) -> Option<f64> {
    match word.to_lowercase().as_str() {
        "s" | "sec" | "secs" | "seconds" => Some(1.0),
        "ms" | "msec" | "millis" | "milliseconds" => Some(1e-3),
        "us" | "µs" | "μs" | "usec" | "micros" | "microseconds" => Some(1e-6),
        "ns" | "nsec" | "nanos" | "nanoseconds" => Some(1e-9),
        _ => None,
    }
}

/// The round trips in seconds, and the share of lost packets. `None` if it is not the output of `ping`.
pub(super) fn ping(text: &str) -> Option<(Vec<f64>, f64)> {
    // The word for the time depends on the language. It is the last `=` or `<` of a reply, or on Windows the one before the TTL.
    let time = |line: &str| {
        let line = line.to_lowercase();
        let (before, _) =
            line.rsplit_once("ms").filter(|_| line.contains("ttl=") && !line.contains("dup!"))?;
        let ms: f64 = before.rsplit(['=', '<']).next()?.trim().replace(',', ".").parse().ok()?;
        Some(ms / 1e3).filter(|seconds| (0.0..=SECONDS_MAX).contains(seconds))
    };
    let times: Vec<f64> = text.lines().filter_map(time).collect();
    let percent =
        |line: &str| line.split_once('%')?.0.rsplit([' ', '(']).next()?.replace(',', ".").parse::<f64>().ok();
    let loss = text.lines().rev().find_map(percent).filter(|percent| (0.0..=100.0).contains(percent));
    (!times.is_empty()).then(|| (times, loss.unwrap_or(0.0) / 100.0))
}

/// The durations in seconds. Each has a unit, or the heading has one.
pub(super) fn column(text: &str) -> Result<Vec<f64>, Problem> {
    let cells = (1..)
        .zip(text.lines())
        .map(|(line, cell)| (line, cell.trim_matches([' ', '\t', '\u{a0}', '"', ',', ';'])));
    let mut cells = cells
        .filter(|(_, cell)| !cell.is_empty() && !cell.starts_with("# ") && !cell.starts_with("sep="))
        .peekable();
    let heading = cells.next_if(|(_, cell)| {
        cell.starts_with(|first: char| !first.is_ascii_digit() && !"-.".contains(first))
    });
    let common =
        heading.and_then(|(_, cell)| cell.split(|letter: char| !letter.is_alphabetic()).rev().find_map(unit));
    if let Some((line, _)) = heading.filter(|(_, cell)| cell.contains([',', ';', '\t'])) {
        return Err((line, "it has several columns (hint: keep only that of the durations)".into()));
    }
    let cells: Vec<(usize, &str)> = cells.collect();
    let after_comma =
        |cell: &str| Some(cell.split_once(',')?.1.chars().take_while(char::is_ascii_digit).count());
    let has_decimal_commas = cells
        .iter()
        .any(|(_, cell)| after_comma(cell).is_some_and(|digits| digits != 3) || cell.starts_with("0,"));
    let duration = |&(line, cell): &(usize, &str)| {
        let wrong = |what: &str| (line, format!("`{}` {what}", cell.chars().take(40).collect::<String>()));
        if cell.contains(',') && !has_decimal_commas {
            return Err(wrong(
                "has a comma that may separate thousands or decimals (hint: write 1234 or 1.234)",
            ));
        }
        let number = cell.trim_end_matches(char::is_alphabetic);
        let own = &cell[number.len()..];
        let number = number.trim().replace(',', ".").parse::<f64>();
        let number = number.map_err(|_| wrong("is no duration (hint: one on each line, such as 3.5ms)"))?;
        let unit = if own.is_empty() { common } else { unit(own) };
        let unit =
            unit.ok_or_else(|| wrong("has no known unit (hint: a first line such as `ms` or `seconds`)"))?;
        Some(number * unit)
            .filter(|seconds| (0.0..=SECONDS_MAX).contains(seconds))
            .ok_or_else(|| wrong("is not between 0 and an hour"))
    };
    if cells.is_empty() {
        Err((1, "it has no durations".into()))
    } else {
        cells.iter().map(duration).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pings_of_linux_and_windows_are_read() {
        let linux = "PING a\n64 bytes from a: icmp_seq=1 ttl=64 time=2.5 ms\n64 bytes from a: icmp_seq=1 ttl=64 time=9 ms (DUP!)\n\
                     2 packets transmitted, 1 received, 50% packet loss, time 1001ms\nrtt min/avg/max/mdev = 2.5/2.5/2.5/0.0 ms";
        assert_eq!(ping(linux), Some((vec![0.0025], 0.5)));
        let windows = "Antwort von a: Bytes=32 Zeit<1ms TTL=128\nReply from a: bytes=32 time=4ms TTL=128\n    (0% Verlust),";
        assert_eq!((ping(windows), ping("3ms\n4ms")), (Some((vec![0.001, 0.004], 0.0)), None));
    }

    #[test]
    fn a_column_needs_a_unit_and_clear_commas() {
        for text in ["2.5ms\n\n1 s", "sync (ms)\n\"2,5\"\n1000;", "# a note\nfsync_seconds\n2.5E-3\n1"] {
            assert_eq!(column(text), Ok(vec![0.0025, 1.0]), "{text}");
        }
        for (text, message) in [
            ("2.5\n3", "no known unit"),
            ("ms\n1,234", "thousands or decimals"),
            ("time,ms\n1,2", "several columns"),
            ("ms\n1;2", "is no duration"),
            ("ms\n-1", "not between"),
            ("ms\n#DIV/0!", "is no duration"),
            ("ms", "no durations"),
        ] {
            assert!(column(text).is_err_and(|problem| problem.1.contains(message)), "{text}");
        }
    }
}
