//! Reproduces Figure 16 of the Raft paper: how long it takes until a crashed leader is replaced, for different election timeouts.
//!
//! `published` has the curves of the paper and their simulation, and `cluster` measures real processes. This file compares all three.

mod cluster;
mod published;

use std::time::Duration;

use clap::Args;
use rafture::error::Error;
use rafture_checker::verdict::Verdict;
use rafture_nemesis::duration::{Range, Span};
use rafture_nemesis::hosts::{self, NetworkChoice};
use rafture_reports::plot::{Chart, Line, LineStyle};
use rafture_reports::tune::statistics::{quantile, quantile_interval};
use rafture_reports::tune::{Elections, Source, Trial};
use rafture_tune::sync_description;
use serde_json::{Value, json};

use super::experiment::{Experiment, ExperimentFlags};
use published::{CURVES, Curve, PERCENTILES};

/// The name of each panel in the record, and its title.
const PANELS: [(&str, &str); 2] =
    [("randomness", "How much randomness is needed"), ("timeout", "How short timeouts can be")];

/// Reproduce Figure 16 of the Raft paper, in simulation and with real processes
#[derive(Debug, Args)]
pub(crate) struct Figure16Arguments {
    /// Ranges of election timeouts whose curves are made [default: all of the figure]
    #[arg(long, value_delimiter = ',', value_name = "LOW..HIGH")]
    candidates: Vec<Range>,
    /// Only measure real clusters
    #[arg(long, conflicts_with = "simulated_trials")]
    real: bool,
    /// Only simulate
    #[arg(long, conflicts_with_all = ["real", "trials", "jobs", "network", "rtt", "jitter", "sync", "sync_jitter"])]
    sim: bool,
    /// Real leader crashes for each curve
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    trials: u64,
    /// Real clusters at a time
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u8).range(1..=64))]
    jobs: u8,
    /// Where real nodes run: auto, netns or proxy
    #[arg(long, default_value = "auto")]
    network: NetworkChoice,
    /// Round trip between two real nodes [default: as in the paper]
    #[arg(long)]
    rtt: Option<Span>,
    /// Mean random delay of one way [default: as in the paper]
    #[arg(long)]
    jitter: Option<Span>,
    /// Duration of a real disk sync [default: as in the paper]
    #[arg(long)]
    sync: Option<Span>,
    /// Mean random addition to a disk sync [default: as in the paper]
    #[arg(long)]
    sync_jitter: Option<Span>,
    #[command(flatten)]
    flags: ExperimentFlags,
}

/// A curve with its trials, in the order of [`Source::ALL`].
struct Compared<'a> {
    curve: &'a Curve,
    /// The index that its trials have.
    setting: usize,
    trials: [Vec<&'a Trial>; 2],
    /// The times of these trials, sorted.
    ms: [Vec<f64>; 2],
}

/// The curves with these ranges; all of them if there is no range.
fn chosen(ranges: &[Range]) -> Result<Vec<usize>, Error> {
    let has =
        |curve: &Curve, range: &Range| curve.range.map(Duration::from_millis) == [range.low, range.high];
    if let Some(range) = ranges.iter().find(|range| !CURVES.iter().any(|curve| has(curve, range))) {
        let names = CURVES.map(|Curve { range: [low, high], .. }| format!("{low}ms..{high}ms"));
        let hint = names[..names.len() - 1].join(", ");
        return Err(Error::Argument(format!("Figure 16 has no curve for {range} (hint: some of {hint})")));
    }
    let is_chosen =
        |&index: &usize| ranges.is_empty() || ranges.iter().any(|range| has(&CURVES[index], range));
    Ok((0..CURVES.len()).filter(is_chosen).collect())
}

/// Simulates and measures the curves that the arguments choose.
pub(crate) fn figure16(arguments: &Figure16Arguments) -> Result<Verdict, Error> {
    let (flags, mut warnings) = (&arguments.flags, Vec::new());
    if !arguments.sim {
        // It must come before the first thread. If it is not allowed, opening the hosts finds another way or reports it.
        let _ = hosts::seek_privilege(arguments.network);
    }
    let [link, sync] = cluster::delays(arguments);
    let network = format!("{}, {}", cluster::network(link).facts().description, sync_description(sync));
    if [link, sync] != [published::LINK, published::SYNC] {
        warnings.push("the simulation has the links and disks of the paper, not those of the flags".into());
    }
    let chosen = chosen(&arguments.candidates)?;
    // Both panels have the curve for 150 to 300 ms. Its trials are made once.
    let first =
        |index: usize| CURVES.iter().position(|curve| curve.range == CURVES[index].range).unwrap_or(index);
    let distinct = chosen.iter().copied().filter(|&index| first(index) == index);
    let mut trials = Vec::new();
    for index in distinct.clone().filter(|_| !arguments.real) {
        trials.extend(CURVES[index].simulate(index, flags.seed, flags.simulated_trials));
    }
    // Without randomness, real elections would take hours.
    let measured: Vec<usize> = distinct.filter(|&index| CURVES[index].is_random()).collect();
    if !arguments.sim && !measured.is_empty() {
        trials.extend(cluster::measure(arguments, &measured, &mut warnings)?);
    }
    let compared: Vec<Compared<'_>> =
        chosen.iter().map(|&index| Compared::new(&CURVES[index], first(index), &trials)).collect();
    let header = PERCENTILES.map(|percentile| format!("{:>7}", format!("p{percentile}"))).concat();
    let mut text = format!(
        "Milliseconds until a follower hears from the new leader, by percentile\n{:<23}{header}\n",
        "timeout"
    );
    text.extend(compared.iter().map(Compared::rows));
    text.extend(warnings.iter().map(|warning| format!("warning: {warning}\n")));
    let charts =
        (0..PANELS.len()).map(|panel| chart(panel, &compared)).filter(|chart| !chart.lines.is_empty());
    let pictures = vec![("figure16".into(), charts.collect())];
    let record =
        json!({ "figure16": Vec::from_iter(compared.iter().map(Compared::record)), "warnings": warnings });
    let (title, timings) = ("Figure 16 of the Raft paper", CURVES.iter().map(Curve::timing).collect());
    Experiment { title, network, text, record, pictures, trials, timings }.report(flags)
}

impl<'a> Compared<'a> {
    fn new(curve: &'a Curve, setting: usize, all: &'a [Trial]) -> Compared<'a> {
        let of =
            |source| all.iter().filter(|trial| (trial.setting, trial.source) == (setting, source)).collect();
        let trials: [Vec<&Trial>; 2] = Source::ALL.map(of);
        let ms = trials.each_ref().map(|trials| sorted_ms(trials.iter().copied()));
        Compared { curve, setting, trials, ms }
    }

    /// The published percentiles, and below them those of each source.
    fn rows(&self) -> String {
        let row = |name: &str, source: &str, ms: [Option<f64>; 6]| {
            let cells = ms.map(|ms| ms.map_or(format!("{:>7}", "–"), |ms| format!("{ms:>7.0}")));
            format!("{name:<12} {source:<10}{}\n", cells.concat())
        };
        let mut text = row(&self.curve.name(), "published", self.curve.ms);
        for (source, ms) in Source::ALL.into_iter().zip(&self.ms).filter(|(_, ms)| !ms.is_empty()) {
            text += &row("", source.name(), PERCENTILES.map(|percentile| quantile(ms, percentile / 100.0)));
        }
        text
    }

    fn record(&self) -> Value {
        let point = |(percentile, published_ms): (f64, Option<f64>)| {
            let published_ms = published_ms?;
            let [real, simulated] =
                [0, 1].map(|at| deviation(Source::ALL[at], &self.ms[at], percentile, published_ms));
            Some(
                json!({ "percentile": percentile, "published_ms": published_ms, "real": real, "simulated": simulated }),
            )
        };
        let mut record = json!(self.curve.timing());
        record["panel"] = PANELS[self.curve.panel].0.into();
        record["candidate"] = self.setting.into();
        record["points"] = PERCENTILES.into_iter().zip(self.curve.ms).filter_map(point).collect();
        for (source, trials) in Source::ALL.into_iter().zip(&self.trials) {
            record[source.name()] =
                json!((!trials.is_empty()).then(|| Elections::of(trials.iter().copied())));
        }
        record
    }
}

/// The times until a follower hears from the new leader. A trial that did not end is infinitely long.
fn sorted_ms<'a>(trials: impl IntoIterator<Item = &'a Trial>) -> Vec<f64> {
    let mut ms: Vec<f64> =
        trials.into_iter().map(|trial| trial.heartbeat_ms.unwrap_or(f64::INFINITY)).collect();
    ms.sort_by(f64::total_cmp);
    ms
}

/// A percentile of sorted times beside the published one. Near is within 10 % or 10 ms in simulation. For real processes it is within
/// 15 % at the median, and 30 % elsewhere.
fn deviation(source: Source, sorted: &[f64], percentile: f64, published_ms: f64) -> Option<Value> {
    let ms = quantile(sorted, percentile / 100.0).filter(|ms| ms.is_finite())?;
    let [low, high] = quantile_interval(sorted, percentile / 100.0);
    let off = ms / published_ms - 1.0;
    let is_near = match source {
        Source::Simulated => off.abs() <= 0.1 || (ms - published_ms).abs() <= 10.0,
        Source::Real => off.abs() <= if percentile == 50.0 { 0.15 } else { 0.3 },
    };
    let reason = if low.is_none_or(|low| low <= published_ms) && high.is_none_or(|high| published_ms <= high)
    {
        "there are too few trials: the confidence interval contains the published time"
    } else {
        "chance does not explain it; the paper does not describe its links and disks"
    };
    Some(
        json!({ "ms": ms, "interval_ms": [low, high], "off": off, "is_near": is_near, "reason": (!is_near).then_some(reason) }),
    )
}

fn chart(panel: usize, compared: &[Compared<'_>]) -> Chart {
    let mut lines = Vec::new();
    for Compared { curve, ms, .. } in compared.iter().filter(|compared| compared.curve.panel == panel) {
        let line = |style, points: Vec<(f64, f64)>| Line {
            name: curve.name(),
            style,
            points: points.into_iter().map(|(ms, percent)| [ms, percent, percent, percent]).collect(),
        };
        for (style, ms) in
            [LineStyle::Solid, LineStyle::Dashed].into_iter().zip(ms).filter(|(_, ms)| !ms.is_empty())
        {
            let point = |percent: f64| Some((quantile(ms, percent / 100.0)?, percent));
            lines.push(line(style, (1..=99).map(f64::from).filter_map(point).collect()));
        }
        let published =
            curve.ms.into_iter().zip(PERCENTILES).filter_map(|(ms, percentile)| Some((ms?, percentile)));
        lines.push(line(LineStyle::Dots, published.collect()));
    }
    Chart {
        title: format!("{} (dots: published, dashed: simulated, solid: real)", PANELS[panel].1),
        x: "ms until a follower hears from the new leader".into(),
        y: "% of leader crashes".into(),
        is_log: [true, false],
        lines,
    }
}
