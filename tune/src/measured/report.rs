//! What the reports say about the measurements: their distributions, what they leave open, and whether the model fits them.

use rafture_reports::plot::{Chart, Line, LineStyle};
use rafture_reports::tune::statistics::rate_interval;
use rafture_reports::tune::{Section, Setting, Timing, duration, frequency, timing_label};
use rafture_sim::elections::Distribution;
use serde_json::{Value, json};

use super::{Durations, Measurements, OPEN_FACTORS};

/// The columns of the table, each with the share of durations that are longer.
const QUANTILES: [(&str, f64); 4] = [("median", 0.5), ("p99", 0.01), ("p99.9", 0.001), ("longest", 0.0)];
/// A prediction fits the counter if it is within this factor of it, or within its confidence interval.
const FIT: f64 = 2.0;

/// What the advice would be if the durations in an open bucket were longer.
pub(crate) struct Longer {
    /// The false elections per hour of the recommended setting.
    pub(crate) per_hour: f64,
    pub(crate) recommended: Option<Timing>,
}

/// The section, and the same for the JSON record. `current` is the setting with which the cluster ran.
pub(crate) fn report(
    measurements: &Measurements,
    current: Option<&Setting>,
    advice: Option<(&Timing, Longer)>,
) -> (Section, Value) {
    let mut section = Section { title: "Measurements".into(), ..Section::default() };
    section
        .table
        .push(["", "count"].into_iter().chain(QUANTILES.map(|(name, _)| name)).map(str::to_owned).collect());
    let mut record = json!({ "syncs_per_hour": measurements.syncs_per_hour(), "hours": measurements.hours(), "loss": measurements.loss });
    let mut lines = Vec::new();
    for (name, durations) in [("syncs", &measurements.syncs), ("round trips", &measurements.round_trips)] {
        let Some(distribution) = durations.distribution(OPEN_FACTORS[0]) else { continue };
        section.table.push(row(name, durations, &distribution));
        section.paragraphs.extend(durations.open().map(|(ns, count)| {
            let bound = duration(ns / 1e6);
            format!("Of {count:.0} {name} it is known only that they took more than {bound}. The simulation gives them up to twice as long.")
        }));
        let points: Vec<[f64; 2]> =
            distribution.points().iter().map(|(ns, share)| [ns / 1e6, *share]).collect();
        let open = durations.open().map(|(ns, count)| json!({ "above_ms": ns / 1e6, "count": count }));
        record[name.replace(' ', "_")] =
            json!({ "count": durations.count(), "share_above_ms": points, "open": open });
        let shown = points
            .iter()
            .filter(|[ms, share]| *ms > 0.0 && *share > 0.0)
            .map(|&[ms, share]| [ms, 100.0 * share, 100.0 * share, 100.0 * share]);
        lines.push(Line { name: name.into(), style: LineStyle::Marked, points: shown.collect() });
    }
    let (x, y) = ("duration (ms)".into(), "share that took longer (%)".into());
    section.charts.push(Chart {
        title: "How long syncs and round trips took".into(),
        x,
        y,
        is_log: [true; 2],
        lines,
    });
    if let Some((timing, Longer { per_hour, recommended })) = advice {
        let then = match &recommended {
            Some(other) if other == timing => "The recommendation stays the same.".into(),
            Some(other) => format!("The recommendation is then {}.", timing_label(other)),
            None => "Then no setting meets the target.".into(),
        };
        let rate = if per_hour > 0.0 { format!("about {}", frequency(per_hour)) } else { "none".into() };
        section.paragraphs.push(format!("If they took up to ten times as long, the false elections of the recommended setting are: {rate}. {then}"));
        record["longer_open_bucket"] = json!({ "false_elections_per_hour": per_hour, "timing": recommended });
    }
    section.paragraphs.extend(remarks(measurements));
    if let Some((setting, (count, seconds))) = current.zip(measurements.leader_changes) {
        let predicted = setting.false_elections_per_hour * seconds / 3600.0;
        section.paragraphs.push(comparison(&setting.timing, predicted, count));
        record["leader_changes"] =
            json!({ "timing": setting.timing, "seconds": seconds, "counted": count, "predicted": predicted });
    }
    (section, record)
}

/// A warning if the files are too short to prove a rate of false elections. Of an event that happens three times on average, one of
/// twenty measurements has none.
pub(crate) fn too_short(measurements: &Measurements, per_hour: f64) -> Option<String> {
    let proven = 3.0 / measurements.hours().filter(|_| measurements.stall_leader())?;
    (per_hour < proven).then(|| {
        format!(
            "the rates and their intervals count only syncs like those in the files; a longer sync that happens up to {} may be missing there, \
             and would cause an election (hint: measure for longer)",
            frequency(proven)
        )
    })
}

fn row(name: &str, durations: &Durations, distribution: &Distribution) -> Vec<String> {
    let quantiles = QUANTILES.map(|(_, share)| match (distribution.exceeded_by(share), durations.open()) {
        (ns, Some((bound, _))) if ns > bound * 1.001 => format!("over {}", duration(bound / 1e6)),
        (ns, _) => duration(ns / 1e6),
    });
    [name.to_owned(), format!("{:.0}", durations.count())].into_iter().chain(quantiles).collect()
}

fn remarks(measurements: &Measurements) -> Vec<String> {
    let mut remarks = Vec::new();
    if measurements.has_summaries {
        remarks.push("The files have only quantiles, so the durations between them are estimated. If the files also have the sum of all durations, the estimate is fitted to it.".into());
    }
    if measurements.stall_leader() {
        remarks.push("The leader is taken to send nothing while it waits for a sync.".into());
    } else if measurements.syncs.count() > 0.0 {
        remarks.push("This system sends heartbeats while it waits for a sync. So slow syncs make elections longer, but cause none.".into());
    }
    remarks.push(
        "The model was compared with etcd and Consul on disks that stall. Real outages were longer than predicted, and much longer if stalls were frequent (see docs/tuning-own.md).".into(),
    );
    remarks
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
