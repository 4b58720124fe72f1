//! The tables of a run's figures. Terminal, Markdown and pages show the same ones.

use crate::recovery_time::{FaultTime, RecoveryTimes, Summary, supports};
use crate::results::Results;
use crate::wording::{counted, duration, duration_or_dash, grouped, number};

/// One line of a table: a name, then figures.
pub(crate) type Row = Vec<String>;

/// A cell without a value.
const NONE: &str = "–";

/// The tables of a summary, without the empty ones.
pub(crate) fn all(results: &Results, times: &RecoveryTimes) -> impl Iterator<Item = Vec<Row>> {
    let tables = [recovery(times), faults(results, times), operations(results), checkers(results)];
    tables.into_iter().filter(|table| table.len() > 1)
}

/// Whether the column with this heading has words, which stand at its left edge.
pub(crate) fn has_words(heading: &str) -> bool {
    ["seen", "note"].contains(&heading)
}

/// How operations ended, and the latency of those that succeeded. The first row is the heading.
pub(crate) fn operations(results: &Results) -> Vec<Row> {
    let heading = row(["operation", "ok", "fail", "info", "latency p50", "p99", "p99.9", "max"]);
    let rows = results.operations.iter().map(|(f, count)| {
        let latency = results.latency.get(f).map_or([None; 4], |latency| {
            let shown = |ms, part| supports(count.ok, part).then_some(ms);
            [
                shown(latency.p50_ms, 0.5),
                shown(latency.p99_ms, 0.99),
                shown(latency.p999_ms, 0.999),
                Some(latency.max_ms),
            ]
        });
        let counts = [count.ok, count.fail, count.info].map(grouped);
        let latency = latency.map(duration_or_dash);
        [f.clone()].into_iter().chain(counts).chain(latency).collect()
    });
    std::iter::once(heading).chain(rows).collect()
}

/// The recovery times of a run in one line. `None` if it had no fault.
pub(crate) fn recovery_headline(times: &RecoveryTimes) -> Option<String> {
    times.each.first()?;
    let (summary, faults) = (times.summary, counted(times.each.len() as u64, "fault"));
    let gaps = counted(summary.count, "gap");
    let harmless = match times.each.iter().filter(|fault| fault.is_harmless()).count() {
        0 => String::new(),
        some => format!(" {some} of {faults} disturbed no client."),
    };
    let left_out = match times.machine_gaps {
        0 => String::new(),
        some => format!(" Not counted: {} during a stall of this machine.", counted(some, "gap")),
    };
    let headline = match summary.count {
        _ if times.are_outages => {
            format!("Outage: {summary} ({faults}), with the time that the faults forced.")
        }
        0 => format!(
            "Recovery time: none. No fault stopped the writes for {} or more.",
            duration(times.threshold_ms)
        ),
        _ => format!("Recovery time: {summary} ({gaps} in the writes).{harmless}"),
    };
    Some(headline + &left_out)
}

/// How exact the recovery times are, if there are any.
pub(crate) fn recovery_resolution(times: &RecoveryTimes) -> Option<String> {
    times.counted().next().filter(|_| !times.are_outages)?;
    Some(match times.resolution_ms {
        Some(ms) => format!(
            "recovery times have a resolution of {} ms, and leave out the forced time without a majority",
            number(ms)
        ),
        None => {
            "this run had no probe writes, so its recovery times can include timeouts of the clients".into()
        }
    })
}

/// The recovery times of each cause. The first row is the heading.
pub(crate) fn recovery(times: &RecoveryTimes) -> Vec<Row> {
    let first = format!("{} after", times.name());
    let heading = row([&first, "count", "median", "p90", "p99", "longest", "forced in all"]);
    let of_cause = |(cause, faults): (&str, Vec<FaultTime>)| {
        let summary = Summary::of_faults(&faults);
        let figures = summary.named().map(|(_, figure)| summary.text(figure));
        let forced_ms: f64 = faults.iter().map(|fault| fault.forced_ms).sum();
        let forced = duration_or_dash((forced_ms > 0.0).then_some(forced_ms));
        [cause.to_owned(), grouped(summary.count)].into_iter().chain(figures).chain([forced]).collect()
    };
    table(heading, times.by_cause().into_iter().map(of_cause).collect())
}

/// How many faults of each kind took effect, and how many of them no client noticed. The first row is the heading.
pub(crate) fn faults(results: &Results, times: &RecoveryTimes) -> Vec<Row> {
    let by_id = times.by_id();
    let rows = results.faults.iter().map(|(kind, count)| {
        let of_kind = results.recovery.each.iter().filter(|fault| fault.kind == *kind);
        let harmless = of_kind.filter_map(|fault| by_id.get(&fault.id)).filter(|time| time.is_harmless());
        let harmless = if times.are_outages { NONE.to_owned() } else { grouped(harmless.count() as u64) };
        let counts = [count.planned, count.applied, count.proven].map(grouped);
        [kind.clone()].into_iter().chain(counts).chain([harmless]).collect()
    });
    table(row(["fault", "planned", "applied", "proven", "disturbed no client"]), rows.collect())
}

/// The verdict of each checker, and how much it has seen. The first row is the heading.
fn checkers(results: &Results) -> Vec<Row> {
    let rows = results.checkers.iter().map(|(name, checker)| {
        let seen = checker.seen.as_deref();
        row([name, &checker.verdict.to_string(), seen.unwrap_or(NONE)])
    });
    table(row(["checker", "verdict", "seen"]), rows.collect())
}

/// The heading and the rows, without the columns in which no row has a value.
pub(crate) fn table(heading: Row, rows: Vec<Row>) -> Vec<Row> {
    let has_value = |&column: &usize| column == 0 || rows.iter().any(|row| row[column] != NONE);
    let columns: Vec<usize> = (0..heading.len()).filter(has_value).collect();
    let narrowed = |row: &Row| columns.iter().map(|&column| row[column].clone()).collect();
    std::iter::once(&heading).chain(&rows).map(narrowed).collect()
}

fn row<const N: usize>(cells: [&str; N]) -> Row {
    cells.map(str::to_owned).to_vec()
}
