//! Draws how the time and the memory of checkers grow, from the measurements in `benches/checking`.
//!
//! `cargo run --release -p rafture-reports --example growth -- benches/checking`
//!
//! It reads one file `growth-NAME.csv` for each checker, as the benchmark `checking` of the checker writes them, and writes
//! `length.svg`, `clients.svg` and `info.svg` into the same folder. A picture has a row for each kind of history, with time at the left
//! and memory at the right. Where a checker gave up, its line ends in a cross at the upper edge.

use std::error::Error;
use std::fs;
use std::path::Path;

use rafture_reports::plot::{Chart, Line, LineStyle, draw_charts};

const CHECKERS: [&str; 6] = ["rafture", "porcupine", "porcupine-rust", "todc-utils", "stateright", "adya"];

/// A picture and the series that it shows, each with its title.
struct Picture {
    name: &'static str,
    title: &'static str,
    /// The horizontal axis, and whether it is logarithmic.
    x: (&'static str, bool),
    series: &'static [(&'static str, &'static str)],
}

const PICTURES: [Picture; 3] = [
    Picture {
        name: "length",
        title: "Growth with the number of operations",
        x: ("operations", true),
        series: &[
            ("length-register", "register, five values, 5 clients"),
            ("length-cas-register", "compare-and-set, five values, 10 clients"),
            ("length-unique", "register, every value once, 10 clients"),
            ("length-queue", "queue, every value once, 5 clients"),
            ("length-append", "transactions, 20 clients, 0.1 % unknown"),
        ],
    },
    Picture {
        name: "clients",
        title: "Growth with the number of clients, 10,000 operations",
        x: ("clients", true),
        series: &[
            ("clients-register", "register, five values"),
            ("clients-cas-register", "compare-and-set, five values"),
            ("clients-unique", "register, every value once"),
        ],
    },
    Picture {
        name: "info",
        title: "Growth with the share of writes whose outcome is unknown, 5 clients",
        x: ("unknown outcomes, %", false),
        series: &[
            ("info-register", "register, five values, 10,000 operations"),
            ("info-cas-register", "compare-and-set, five values, 10,000 operations"),
            ("info-stale", "one stale read among 1,000, every value once"),
        ],
    },
];

/// The result of a checker for one history. A checker that crashed has no figures.
struct Row {
    checker: &'static str,
    series: String,
    x: f64,
    has_given_up: bool,
    /// Seconds and mebibytes.
    measures: [Option<f64>; 2],
}

fn main() -> Result<(), Box<dyn Error>> {
    let folder = std::env::args().nth(1).ok_or("usage: growth FOLDER")?;
    let folder = Path::new(&folder);
    let mut rows = Vec::new();
    for checker in CHECKERS {
        let path = folder.join(format!("growth-{checker}.csv"));
        if path.exists() {
            rows.extend(parse(checker, &fs::read_to_string(path)?)?);
        }
    }
    for picture in &PICTURES {
        let charts: Vec<Chart> = picture
            .series
            .iter()
            .flat_map(|series| [0, 1].map(|measure| chart(picture, *series, &rows, measure)))
            .collect();
        fs::write(folder.join(format!("{}.svg", picture.name)), draw_charts(picture.title, 2, &charts))?;
    }
    Ok(())
}

/// Parses the rows of a file. Columns after the memory are ignored.
fn parse(checker: &'static str, text: &str) -> Result<Vec<Row>, Box<dyn Error>> {
    let row = |line: &str| {
        let cells: Vec<&str> = line.split(',').collect();
        let &[series, x, verdict, seconds, mebibytes, ..] = &cells[..] else {
            return Err(format!("`{line}` has too few columns").into());
        };
        Ok(Row {
            checker,
            series: series.to_owned(),
            x: x.parse()?,
            has_given_up: verdict == "unknown",
            measures: [seconds, mebibytes].map(|figure| figure.parse().ok()),
        })
    };
    text.lines().skip(1).map(row).collect()
}

/// The time (0) or the memory (1) of all checkers for one series.
fn chart(picture: &Picture, (series, title): (&str, &str), rows: &[Row], measure: usize) -> Chart {
    let mut lines = Vec::new();
    for checker in CHECKERS {
        let rows = || rows.iter().filter(|row| row.checker == checker && row.series == series);
        let point = |x: f64, y: f64| [x, y, y, y];
        let decided = rows().filter(|row| !row.has_given_up);
        let points: Vec<[f64; 4]> =
            decided.filter_map(|row| Some(point(row.x, row.measures[measure]?))).collect();
        if let Some(row) = rows().find(|row| row.has_given_up) {
            let points = points.last().copied().into_iter().chain([point(row.x, f64::INFINITY)]).collect();
            lines.push(Line { name: checker.into(), style: LineStyle::Stopped, points });
        }
        if !points.is_empty() {
            lines.push(Line { name: checker.into(), style: LineStyle::Marked, points });
        }
    }
    Chart {
        title: if measure == 0 { title.into() } else { String::new() },
        x: picture.x.0.into(),
        y: ["time, s", "memory, MiB"][measure].into(),
        is_log: [picture.x.1, true],
        lines,
    }
}
