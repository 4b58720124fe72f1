//! What the reports say about the measurements: their distributions, what they leave open, and whether the model fits them.

use std::collections::BTreeMap;

use rafture_reports::plot::{Chart, Line, LineStyle};
use rafture_reports::tune::statistics::rate_interval;
use rafture_reports::tune::{Section, Setting, Timing, duration, frequency, timing_label};
use serde_json::{Value, json};

use super::reading::span;
use super::{Durations, Kind, Measurements, OPEN_FACTORS, Reading};

/// The columns of the table, each with the share of durations that are longer.
const QUANTILES: [(&str, f64); 4] = [("median", 0.5), ("p99", 0.01), ("p99.9", 0.001), ("longest", 0.0)];
/// A prediction fits the counter if it is within this factor of it, or within its confidence interval.
const FIT: f64 = 2.0;
/// Further readings are only in the JSON record.
const ROWS_MAX: usize = 60;
/// More points of a line cannot be told apart.
const POINTS_MAX: usize = 300;

/// One row for each disk, link and counter; and the same for the JSON record.
pub fn readings(measurements: &Measurements) -> (Section, Value) {
    let all = &measurements.readings;
    let mut table =
        vec![["node", "count", "of", "time", "median", "p99", "files"].map(str::to_owned).to_vec()];
    let mut notes = BTreeMap::<&str, Vec<String>>::new();
    for one in all.iter().take(ROWS_MAX) {
        let has_durations = one.kind != Kind::LeaderChanges && one.count() > 0.0;
        let [median, p99] = [0.5, 0.01]
            .map(|share| if has_durations { quantile(&one.timer.durations, share) } else { "–".into() });
        let files = match &one.files[..] {
            [first, _, _, .., last] => format!("{first} … {last} ({})", one.files.len()),
            files => files.join(", "),
        };
        let what = if one.is_smoothed && one.metric.is_empty() { "rows" } else { one.kind.name() };
        table.push(vec![
            one.name(),
            format!("{:.0}", one.count()),
            what.into(),
            one.seconds.map_or("unknown".into(), span),
            median,
            p99,
            files,
        ]);
        one.notes.iter().for_each(|note| notes.entry(note).or_default().push(format!("`{}`", one.files[0])));
    }
    let note = |(note, mut files): (&str, Vec<String>)| {
        files.dedup();
        format!("{}: {note}", files.join(", "))
    };
    let more =
        (all.len() > ROWS_MAX).then(|| format!("{} more rows are in `tune.json`.", all.len() - ROWS_MAX));
    let paragraphs = more.into_iter().chain(notes.into_iter().map(note)).collect();
    let record = |one: &Reading| {
        json!({
            "node": one.node, "series": one.series, "kind": one.kind.name(), "metric": one.metric, "files": one.files,
            "seconds": one.seconds, "count": one.count().round(), "loss": one.loss, "notes": one.notes,
        })
    };
    (
        Section { title: "What was read".into(), table, paragraphs, ..Section::default() },
        all.iter().map(record).collect(),
    )
}

/// The section, and the same for the JSON record. `current` is the setting with which the cluster ran.
pub fn report(measurements: &Measurements, current: Option<&Setting>) -> (Section, Value) {
    let mut section =
        Section { title: "Measurements of all nodes together".into(), is_brief: true, ..Section::default() };
    section
        .table
        .push(["", "count"].into_iter().chain(QUANTILES.map(|(name, _)| name)).map(str::to_owned).collect());
    let mut record = json!({ "syncs_per_hour": measurements.syncs_per_hour, "hours": measurements.hours(), "loss": measurements.loss.unwrap_or(0.0) });
    let mut lines = Vec::new();
    for (kind, durations) in
        [(Kind::Syncs, &measurements.syncs), (Kind::RoundTrips, &measurements.round_trips)]
    {
        let Some(distribution) = durations.distribution(OPEN_FACTORS[0]) else { continue };
        let (name, mut measured) = (kind.name(), Durations::default());
        measurements.of(kind).for_each(|one| measured.add(&one.timer.durations));
        let quantiles = QUANTILES.map(|(_, share)| quantile(&measured, share));
        section.table.push(
            [name.to_owned(), format!("{:.0}", measured.count())].into_iter().chain(quantiles).collect(),
        );
        let is_estimated = measurements.of(kind).any(|one| one.timer.is_summary);
        section
            .paragraphs
            .extend(is_estimated.then(|| estimate(measurements, kind, distribution.exceeded_by(0.0) / 1e6)));
        section.paragraphs.extend(durations.open().filter(|_| !is_estimated).map(|(ns, count)| {
            let bound = duration(ns / 1e6);
            format!("Of {count:.0} {name} it is known only that they took more than {bound}. The simulation gives them up to twice as long.")
        }));
        let points: Vec<[f64; 2]> =
            distribution.points().iter().map(|(ns, share)| [ns / 1e6, *share]).collect();
        let open = durations.open().map(|(ns, count)| json!({ "above_ms": ns / 1e6, "count": count }));
        record[name.replace(' ', "_")] = json!({ "count": durations.count(), "share_above_ms": points, "open": open, "estimated": is_estimated });
        let shown = points
            .iter()
            .step_by(points.len().div_ceil(POINTS_MAX))
            .filter(|[ms, share]| *ms > 0.0 && *share > 1e-10)
            .map(|&[ms, share]| [ms, 100.0 * share, 100.0 * share, 100.0 * share]);
        let name = if is_estimated { format!("{name} (estimated)") } else { name.into() };
        lines.push(Line { name, style: LineStyle::Marked, points: shown.collect() });
    }
    let (x, y) = ("duration (ms)".into(), "share that took longer (%)".into());
    section.charts.push(Chart {
        title: "How long syncs and round trips took".into(),
        x,
        y,
        is_log: [true; 2],
        lines,
    });
    if let Some((setting, (count, seconds))) = current.zip(measurements.leader_changes()) {
        let predicted = setting.false_elections_per_hour * seconds / 3600.0;
        section.paragraphs.push(comparison(&setting.timing, predicted, count));
        record["leader_changes"] =
            json!({ "timing": setting.timing, "seconds": seconds, "counted": count, "predicted": predicted });
    }
    (section, record)
}

/// A warning if the files are too short to prove a rate of false elections.
pub fn too_short(measurements: &Measurements, per_hour: f64) -> Option<String> {
    let proven = 3.0 / measurements.hours().filter(|_| measurements.stall_leader())?;
    (per_hour < proven).then(|| {
        format!(
            "the files may miss a longer sync that happens up to {}, and causes an election (hint: measure for longer)",
            frequency(proven)
        )
    })
}

/// Only what the files prove about the duration that this share exceed. Of a histogram, that is a bucket.
pub(super) fn quantile(durations: &Durations, share: f64) -> String {
    match durations.bounds_ms(share) {
        [0.0, f64::INFINITY] => "unknown".into(),
        [low, f64::INFINITY] => format!("over {}", duration(low)),
        [0.0, high] => format!("≤ {}", duration(high)),
        [low, high] if high < 1.03 * low => duration((low + high) / 2.0),
        [low, high] => {
            let unit = if high < 1000.0 { " ms" } else { " s" };
            format!("{}–{}", duration(low).trim_end_matches(unit), duration(high))
        }
    }
}

fn estimate(measurements: &Measurements, kind: Kind, longest_ms: f64) -> String {
    let start = format!(
        "The files have only quantiles of the {}, so the durations between them are estimated.",
        kind.name()
    );
    let Some(sum) = measurements.of(kind).map(|one| one.timer.sum).sum::<Option<f64>>() else { return start };
    let mean_ms = 1e3 * sum / measurements.of(kind).map(Reading::count).sum::<f64>();
    format!(
        "{start} The quantiles cover only the last seconds, but the mean of {} covers all the time. To fit it, the simulation assumes durations of up to {}.",
        duration(mean_ms),
        duration(longest_ms)
    )
}

/// A sentence if the nodes have counted more leader changes than both the model and this rate allow.
pub fn unexplained(measurements: &Measurements, current: &Setting, per_hour: f64) -> Option<String> {
    let (counted, seconds) = measurements.leader_changes()?;
    let allowed = per_hour.max(FIT * current.false_elections_per_hour) * seconds / 3600.0;
    (counted > 1.0 && rate_interval(counted as u64, 1.0)[0] > allowed).then(|| {
        format!(
            "The nodes have counted {counted:.0} leader changes in {}, and the files do not explain them. Look for restarts, a lack of CPU time and \
             network outages before you trust any timeout.",
            span(seconds)
        )
    })
}

fn comparison(timing: &Timing, predicted: f64, counted: f64) -> String {
    let [low, high] = rate_interval(counted as u64, 1.0);
    let judgement = if predicted < low.min(counted / FIT) {
        "The model misses most of them. They may come from restarts, from stalls that the files do not show, or from other timeouts (`--current`)."
    } else if predicted > high.max(counted * FIT) {
        "The model is too pessimistic here. Nodes that stall at the same time elect nobody, or the cluster has other timeouts (`--current`)."
    } else {
        "That fits."
    };
    format!(
        "With {}, the model predicts {predicted:.1} false elections in the time of the files. The nodes have counted {counted:.0} leader changes. {judgement}",
        timing_label(timing)
    )
}
