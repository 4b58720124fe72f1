//! The syncs that fio has measured, from its usual output or from its JSON. Each job stays apart.

use serde_json::Value;

use super::durations::{Durations, Timer};
use super::{Problem, Reading, lists};

pub(super) fn is_fio(text: &str) -> bool {
    text.contains("sec): min=") || text.contains("sync percentiles (")
}

pub(super) fn read(text: &str) -> Result<Vec<Reading>, Problem> {
    let jobs = text.split("(groupid=").filter(|job| job.contains("sync percentiles ("));
    numbered(jobs.map(text_job).collect())
}

pub(super) fn read_json(jobs: &[Value]) -> Result<Vec<Reading>, Problem> {
    numbered(
        jobs.iter().filter(|job| job["sync"]["lat_ns"]["max"].as_f64() > Some(0.0)).map(json_job).collect(),
    )
}

fn numbered(jobs: Option<Vec<Reading>>) -> Result<Vec<Reading>, Problem> {
    let problem = "this output of fio lacks the percentiles of syncs or their count (hint: run fio with --fdatasync=1, and save all that it prints)";
    let mut jobs = jobs.filter(|jobs| !jobs.is_empty()).ok_or((1, problem.to_owned()))?;
    if jobs.len() > 1 {
        jobs.iter_mut().zip(1..).for_each(|(job, number)| job.series = format!("job {number}"));
    }
    Ok(jobs)
}

fn between<'a>(text: &'a str, before: &str, after: char) -> Option<&'a str> {
    text.split_once(before)?.1.split(after).next()
}

/// fio shortens large numbers: `1234.5k`.
fn number(text: &str) -> Option<f64> {
    text.trim().replace('k', "e3").replace('M', "e6").parse().ok()
}

fn text_job(job: &str) -> Option<Reading> {
    let (before, table) =
        job.split_once("sync percentiles (").filter(|(_, rest)| !rest.contains("sync percentiles ("))?;
    let (_, extremes) = before.rsplit_once("sync (")?;
    let unit = |text: &str| lists::unit(text.split(')').next()?);
    let rows = table
        .lines()
        .skip(1)
        .map(str::trim)
        .filter(|row| !row.is_empty())
        .map_while(|row| row.strip_prefix('|'));
    let percentile = |cell: &str| {
        let (percent, value) = cell.trim().strip_suffix(']')?.split_once("th=[")?;
        Some((number(percent)?, number(value)? * unit(table)?))
    };
    let percentiles =
        rows.flat_map(|row| row.split_terminator(',')).map(percentile).collect::<Option<_>>()?;
    let longest = number(between(extremes, "max=", ',')?)? * unit(extremes)?;
    // Reads, writes, trims and syncs. fio leaves the last one at 0 for `fdatasync`, which the usual test calls after each write.
    let issued: Vec<f64> = between(table, "total=", ' ')?.split(',').filter_map(number).collect();
    let count = issued.get(3).filter(|syncs| **syncs > 0.0).or(issued.get(1))?;
    let ms = between(before, "write: IOPS", '\n')
        .and_then(|line| number(line.split_once("msec)")?.0.rsplit('/').next()?));
    reading(percentiles, longest, *count, ms)
}

fn json_job(job: &Value) -> Option<Reading> {
    let syncs = &job["sync"]["lat_ns"];
    let percentile = |(percent, ns): (&String, &Value)| Some((number(percent)?, ns.as_f64()? / 1e9));
    let percentiles = syncs["percentile"].as_object()?.iter().map(percentile).collect::<Option<_>>()?;
    let count = syncs["N"].as_f64().or(job["write"]["total_ios"].as_f64())?;
    reading(percentiles, syncs["max"].as_f64()? / 1e9, count, job["write"]["runtime"].as_f64())
}

fn reading(percentiles: Vec<(f64, f64)>, longest: f64, count: f64, ms: Option<f64>) -> Option<Reading> {
    // A percentile is the middle of a bucket, so it can be above the longest sync.
    let quantiles = percentiles.into_iter().map(|(percent, seconds)| (percent / 100.0, seconds.min(longest)));
    let durations = Durations::of_quantiles(&quantiles.chain([(1.0, longest)]).collect::<Vec<_>>(), count)?;
    Some(Reading {
        timer: Timer { durations, is_summary: true, sum: None },
        seconds: ms.filter(|ms| *ms > 0.0).map(|ms| ms / 1e3),
        is_timed: ms.is_some(),
        notes: vec![
            "The node is assumed to sync as often as fio did, and to share its disk with nothing else."
                .into(),
        ],
        ..Reading::default()
    })
}
