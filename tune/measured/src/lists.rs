//! Durations one by one: a column of a spreadsheet.

use super::{Problem, text};

/// Longer durations are a mistake, such as a column of dates. In seconds.
pub(super) const SECONDS_MAX: f64 = 3600.0;

/// The unit that a word names, in seconds.
pub(super) fn unit(word: &str) -> Option<f64> {
    match word.to_lowercase().as_str() {
        "mins" | "minutes" => Some(60.0),
        "s" | "sec" | "secs" | "seconds" => Some(1.0),
        "ms" | "msec" | "millis" | "milliseconds" => Some(1e-3),
        "us" | "µs" | "μs" | "usec" | "micros" | "microseconds" => Some(1e-6),
        "ns" | "nsec" | "nanos" | "nanoseconds" => Some(1e-9),
        _ => None,
    }
}

/// Whether a cell has a comma that cannot separate thousands.
pub(super) fn has_decimal_comma(cell: &str) -> bool {
    cell.split_once(',').is_some_and(|(before, after)| {
        before == "0" || !matches!(after.chars().take_while(char::is_ascii_digit).count(), 0 | 3)
    })
}

/// One duration in seconds. `common` is the unit of its heading.
pub(super) fn duration(cell: &str, common: Option<f64>, has_decimal_commas: bool) -> Result<f64, String> {
    let wrong = |what: &str| format!("`{}` {what}", text::start(cell));
    if !has_decimal_commas && cell.contains(',') {
        return Err(wrong("has a comma that may separate thousands or decimals (hint: write 1234 or 1.234)"));
    }
    let number = cell.trim_end_matches(char::is_alphabetic);
    let own = &cell[number.len()..];
    let number = number.trim().parse::<f64>().or_else(|_| number.trim().replace(',', ".").parse());
    let number = number.map_err(|_| wrong("is no duration (hint: one on each line, such as 3.5ms)"))?;
    let unit = if own.is_empty() { common } else { unit(own) };
    let unit = unit
        .ok_or_else(|| wrong("has no known unit (hint: a heading that ends with `(ms)` or `(seconds)`)"))?;
    Some(number * unit)
        .filter(|seconds| (0.0..=SECONDS_MAX).contains(seconds))
        .ok_or_else(|| wrong("is not between 0 and an hour"))
}

/// The durations in seconds, and whether they have decimal commas. Each has a unit, or the heading has one.
pub(super) fn column(text: &str) -> Result<(Vec<f64>, bool), Problem> {
    // A value such as `>5s` must be refused, although it looks like a prompt.
    let is_prompt = |cell: &str| !cell.starts_with(['>', '~']) && text::is_prompt(cell);
    let cells =
        (1..).zip(text.lines()).map(|(line, cell)| (line, cell.trim_matches([' ', '\t', '"', ',', ';'])));
    let mut cells = cells
        .filter(|(_, cell)| {
            !cell.is_empty() && !cell.starts_with("# ") && !cell.starts_with("sep=") && !is_prompt(cell)
        })
        .peekable();
    let heading = cells.next_if(|(_, cell)| {
        cell.starts_with(|first: char| !first.is_ascii_digit() && !"+-.<>".contains(first))
    });
    let common = heading
        .and_then(|(_, cell)| cell.split(|letter: char| !letter.is_alphanumeric()).rev().find_map(unit));
    let Some(&(first, _)) = cells.peek() else { return Err((1, "it has no durations".into())) };
    // In `40,3ms`, a number that rises from row to row is a column of its own.
    let before_commas = cells.clone().map(|(_, cell)| cell.split_once(',')?.0.parse::<u64>().ok());
    let is_numbered = before_commas.clone().nth(2).is_some()
        && before_commas.is_sorted_by(|one, next| one.is_some() && one < next);
    if is_numbered || heading.is_some_and(|(_, cell)| cell.contains([',', ';', '\t'])) {
        let line = heading.map_or(first, |(line, _)| line);
        return Err((
            line,
            "it has several columns (hint: keep only that of the durations, with decimal points)".into(),
        ));
    }
    let has_decimal_commas = text.contains(',') && cells.clone().any(|(_, cell)| has_decimal_comma(cell));
    let all = cells
        .map(|(line, cell)| duration(cell, common, has_decimal_commas).map_err(|problem| (line, problem)));
    Ok((all.collect::<Result<_, _>>()?, has_decimal_commas))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_needs_a_unit_and_clear_commas() {
        for text in ["2.5ms\n\n1 s", "sync (ms)\n\"2,5\"\n1000;", "# a note\nfsync_seconds\n2.5E-3\n1"] {
            assert_eq!(column(text), Ok((vec![0.0025, 1.0], text.contains(','))), "{text}");
        }
        for (text, message) in [
            ("2.5\n3", "no known unit"),
            ("ms\n1,234", "thousands or decimals"),
            ("time,ms\n1,2", "several columns"),
            ("1,4ms\n2,5ms\n3,3ms", "several columns"),
            ("ms\n1;2", "is no duration"),
            ("ms\n-1", "not between"),
            ("ms\n#DIV/0!", "is no duration"),
            ("ms", "no durations"),
        ] {
            assert!(column(text).is_err_and(|problem| problem.1.contains(message)), "{text}");
        }
    }
}
