//! The CSV of a panel of Grafana: a column of times, and one column for each series. Old versions have the columns `Series`, `Time` and `Value`.
//! A spreadsheet has the same form, but it may lack the times and have notes.

use std::collections::BTreeMap;

use chrono::{DateTime, NaiveDateTime};
use csv_core::{ReadFieldResult, Reader, ReaderBuilder};

use super::prometheus::{self, Metrics, RAW_QUERY};
use super::{Kind, Problem, Reading, lists, text};

pub(super) struct Table<'a> {
    text: &'a str,
    reader: Reader,
    /// The line of the headings.
    line: usize,
    headings: Vec<String>,
    /// The column of the times.
    time: Option<usize>,
    /// The columns that have notes.
    notes: Vec<usize>,
}

/// The times and the values of each series, by its heading and its column. A time that cannot be read is NaN.
type Columns = BTreeMap<(String, usize), Vec<(f64, f64)>>;

fn cells(reader: &mut Reader, line: &str) -> Vec<String> {
    let (mut rest, mut cell, mut length, mut cells) =
        (line.as_bytes(), vec![0; line.len() + 1], 0, Vec::new());
    reader.reset();
    loop {
        let (result, read, written) = reader.read_field(rest, &mut cell[length..]);
        (rest, length) = (&rest[read..], length + written);
        match result {
            ReadFieldResult::InputEmpty => {}
            ReadFieldResult::Field { .. } => {
                cells.push(String::from_utf8_lossy(&cell[..std::mem::take(&mut length)]).trim().to_owned());
            }
            ReadFieldResult::OutputFull | ReadFieldResult::End => return cells,
        }
    }
}

fn is_gap(cell: &str) -> bool {
    matches!(cell, "" | "-" | "NaN" | "n/a" | "null" | "undefined")
}

/// Seconds since 1970. A date such as `01/02/2026` has two meanings, so it has none here.
fn time(cell: &str) -> Option<f64> {
    if let Ok(number) = cell.parse() {
        return Some(prometheus::seconds(number)).filter(|seconds| (1e9..1e10).contains(seconds));
    }
    let local = |format: &&str| Some(NaiveDateTime::parse_from_str(cell, format).ok()?.and_utc());
    let zoned = DateTime::parse_from_rfc3339(cell).ok().map(|time| time.to_utc());
    let time = zoned.or_else(|| ["%F %T%.f", "%FT%T%.f", "%F %R"].iter().find_map(local))?;
    Some(time.timestamp_millis() as f64 / 1e3)
}

/// `db1 (ms)` and `fsync_seconds` name a unit. `us-east` and `db_us` do not.
fn unit(heading: &str) -> Option<f64> {
    let bracketed = heading.trim_end_matches([')', ']']).rsplit(['(', '[']).next().and_then(lists::unit);
    let mut words = heading.split(['_', ' ', '{']).skip(1).filter(|word| word.len() > 2 || *word == "ms");
    bracketed.or_else(|| words.find_map(lists::unit))
}

impl<'a> Table<'a> {
    /// `None` if no early line has the headings of such a table.
    pub(super) fn of(text: &'a str) -> Option<Table<'a>> {
        let is_time =
            |cell: &String| ["time", "timestamp", "date"].iter().any(|name| cell.eq_ignore_ascii_case(name));
        b",;\t|".iter().find_map(|delimiter| {
            let mut reader = ReaderBuilder::new().delimiter(*delimiter).build();
            let (line, time, headings) = text::lines(text).take(10).find_map(|(number, line)| {
                let headings = cells(&mut reader, line);
                let has_series =
                    headings.iter().filter(|cell| !cell.is_empty()).count() > 1 && !line.starts_with('#');
                let is_word = |cell: &String| cell.starts_with(char::is_alphabetic) && !cell.contains('=');
                let time = headings.iter().position(is_time);
                let is_sheet =
                    headings.iter().all(is_word) && headings.iter().any(|cell| unit(cell).is_some());
                (has_series && (time.is_some() || is_sheet && number == 1))
                    .then_some((number, time, headings))
            })?;
            Some(Table { text, reader, line, headings, time, notes: Vec::new() })
        })
    }

    /// The column that says which series a row belongs to.
    fn names(&self) -> Option<usize> {
        let is_name = |cell: &String| {
            ["series", "metric", "instance"].iter().any(|name| cell.eq_ignore_ascii_case(name))
        };
        self.headings.iter().position(is_name)
    }

    /// `value` gets a cell, and the unit of its heading.
    fn columns(
        &mut self,
        value: impl Fn(&str, Option<f64>) -> Result<f64, String>,
    ) -> Result<Columns, Problem> {
        let names = self.names();
        let units: Vec<_> = self.headings.iter().map(|heading| unit(heading)).collect();
        let mut by_name = BTreeMap::<String, BTreeMap<usize, Vec<(f64, f64)>>>::new();
        for (number, line) in
            text::lines(self.text).filter(|(number, line)| *number > self.line && !line.starts_with("# "))
        {
            let row = cells(&mut self.reader, line);
            if row == self.headings || row.iter().all(String::is_empty) {
                continue;
            }
            let has_digit = |cell: &String| cell.contains(|letter: char| letter.is_ascii_digit());
            let has_time = self.time.is_none_or(|column| row.get(column).is_some_and(has_digit));
            if !has_time || row.iter().skip(units.len()).any(|cell| !cell.is_empty()) {
                return Err((number, "this row has no time, or more cells than there are headings (hint: export the panel again)".into()));
            }
            let time = self.time.and_then(|column| time(&row[column])).unwrap_or(f64::NAN);
            let name = names.and_then(|column| row.get(column)).cloned().unwrap_or_default();
            let (named_unit, columns) = (unit(&name), by_name.entry(name).or_default());
            for (column, cell) in row.iter().enumerate() {
                let is_padding = is_gap(cell) && self.headings.get(column).is_none_or(String::is_empty);
                if [self.time, names].contains(&Some(column)) || self.notes.contains(&column) || is_padding {
                    continue;
                }
                // A series without any value gets its row in the report too.
                let samples = columns.entry(column).or_default();
                if !is_gap(cell) {
                    let value =
                        value(cell, units[column].or(named_unit)).map_err(|problem| (number, problem))?;
                    samples.push((time, value));
                }
            }
        }
        let mut all = Columns::new();
        for (name, columns) in by_name {
            let heading =
                |column: usize| if name.is_empty() { &self.headings[column] } else { &name }.clone();
            all.extend(columns.into_iter().map(|(column, samples)| ((heading(column), column), samples)));
        }
        if all.is_empty() { Err((self.line, "no row follows these headings".into())) } else { Ok(all) }
    }

    /// Whether its columns have counts and no durations.
    pub(super) fn has_buckets(&self) -> bool {
        self.headings.iter().any(|heading| {
            heading.contains("+Inf") || heading.contains("le=\"") && heading.contains("_bucket")
        })
    }

    /// For headings that are whole series, such as `name_bucket{le="1"}`.
    pub(super) fn add_to(mut self, metrics: &mut Metrics<'_>) -> Result<(), Problem> {
        let hint = if self.has_buckets() {
            format!("{RAW_QUERY}, and export it without a legend and without formatted data")
        } else {
            "for a panel of durations, use --syncs or --round-trips".into()
        };
        let wrong = |text: &str, what: &str| format!("`{}` {what} (hint: {hint})", text::start(text));
        for ((heading, _), samples) in
            self.columns(|cell, _| cell.parse().map_err(|_| wrong(cell, "is no count")))?
        {
            let mut labels = Vec::new();
            let series = prometheus::series(&heading, &mut labels)
                .filter(|(name, rest)| name.contains('_') && rest.is_empty());
            let (name, _) = series.ok_or_else(|| (self.line, wrong(&heading, "names no metric")))?;
            if samples.iter().any(|(time, _)| time.is_nan()) {
                return Err((self.line, "a time cannot be read (hint: write 2026-01-31 12:00:00)".into()));
            }
            metrics.add(name, &mut labels, &samples, self.line)?;
        }
        Ok(())
    }

    /// For a panel of durations, such as the p99 of each node.
    pub(super) fn readings(mut self, kind: Kind) -> Result<Vec<Reading>, Problem> {
        let rows = text::lines(self.text).filter(|(number, _)| *number > self.line).take(1000);
        let rows = Vec::from_iter(rows.map(|(_, line)| cells(&mut self.reader, line)));
        // A column without a unit has notes if its heading says so, or if it has words and no duration.
        let has_notes = |column: &usize| {
            let cells = || rows.iter().filter_map(|row| row.get(*column)).filter(|cell| !is_gap(cell));
            let is_figure = |cell: &String| lists::duration(cell, Some(1e-9), true).is_ok();
            let heading = self.headings[*column].to_lowercase();
            let is_named =
                ["note", "comment", "remark"].iter().any(|name| heading.trim_end_matches('s') == *name);
            is_named || unit(&heading).is_none() && cells().next().is_some() && !cells().any(is_figure)
        };
        let others =
            (0..self.headings.len()).filter(|column| ![self.time, self.names()].contains(&Some(*column)));
        let (notes, figures): (Vec<usize>, Vec<usize>) = others.partition(has_notes);
        // Without any figure, the first cell gets its own error.
        self.notes = if figures.is_empty() { Vec::new() } else { notes };
        let has_decimal_commas = rows
            .iter()
            .flat_map(|row| figures.iter().filter_map(|column| row.get(*column)))
            .any(|cell| lists::has_decimal_comma(cell));
        let panel = "Each row counts as one duration. A panel of quantiles or averages hides the longest ones, so the buckets of the histogram are better.";
        let left_out = |column: &usize| {
            format!(
                "The column `{}` has no durations, and was left out.",
                text::start(&self.headings[*column])
            )
        };
        let is_smoothed = self.time.is_some();
        let notes = Vec::from_iter(
            is_smoothed.then(|| panel.to_owned()).into_iter().chain(self.notes.iter().map(left_out)),
        );
        let reading = |((heading, _), samples): ((String, usize), Vec<(f64, f64)>)| {
            let (times, rows) = (|| samples.iter().map(|(time, _)| *time), samples.len() as f64);
            let span = times().fold(f64::MIN, f64::max) - times().fold(f64::MAX, f64::min);
            // The first row stands for a step too.
            let seconds = (span > 0.0 && times().all(f64::is_finite)).then(|| span * rows / (rows - 1.0));
            let reading = Reading::of_values(kind, samples.iter().map(|(_, seconds)| *seconds));
            Reading {
                node: heading,
                seconds,
                is_timed: seconds.is_some(),
                is_smoothed,
                notes: notes.clone(),
                ..reading
            }
        };
        Ok(self
            .columns(|cell, unit| lists::duration(cell, unit, has_decimal_commas))?
            .into_iter()
            .map(reading)
            .collect())
    }
}
