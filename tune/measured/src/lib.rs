//! Syncs and round trips as an operator has measured them in a running cluster.
//!
//! This crate is internal. It is apart from `rafture-tune`, because only its parsers are worth the time of an optimized build.
//!
//! | module | content |
//! |---|---|
//! | `text` | encodings, and the prompts of a paste |
//! | `prometheus`, `json`, `grafana`, `fio`, `ping`, `lists` | one format each |
//! | `products`, `scrape` | the metrics of each system, and the node and the moment of each series |
//! | `reading`, `durations` | all of these in one form |
//! | `findings`, `report` | what the reports say about them |

mod durations;
mod findings;
mod fio;
mod grafana;
mod json;
mod lists;
mod ping;
mod products;
mod prometheus;
mod reading;
pub mod report;
mod scrape;
#[cfg(test)]
mod tests;
pub mod text;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::{ArgGroup, Args};
use rafture_nemesis::duration::{Range, Span, time_limit};
use rafture_reports::text_drawing::plain;
use rafture_simulated_node::elections::Distribution;
use rafture_types::text::REPLACEMENT;

pub use durations::{Durations, stretched};
use products::Product;
use reading::{INTERVAL_HINT, Kind, Reading};
use scrape::Scrapes;

/// A new probe has an eighth of the weight in the moving average of etcd.
const SPIKE_FACTOR: f64 = 8.0;
/// Durations in an open last bucket are taken to be up to this many times its bound. The second factor shows how much that matters.
pub(crate) const OPEN_FACTORS: [f64; 2] = [2.0, 10.0];

/// A line of a file, and what is wrong with it.
type Problem = (usize, String);

/// Why the files give no measurements.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The files do not fit each other or the flags.
    #[error("{0}")]
    Argument(String),
    /// A file has an error, whose message begins with `line:column: `.
    #[error("{0}:{1}")]
    InvalidFile(PathBuf, String),
    /// A file cannot be read.
    #[error("cannot read `{0}`: {1}")]
    UnreadableFile(PathBuf, std::io::Error),
}

/// The flags of `rafture tune` that name the files.
#[derive(Debug, Args)]
#[command(about = None, next_help_heading = "From measurements", group = ArgGroup::new("measurements").multiple(true))]
pub struct MeasuredArguments {
    /// Files saved from `/metrics`, the API of Prometheus, or `ping`. Two files of one node give the time between them; NODE=FILE names the node
    #[arg(long, num_args = 1.., value_name = "FILE", group = "measurements")]
    metrics: Vec<PathBuf>,
    /// Files with the duration of one sync on each line, or from fio or Grafana
    #[arg(long, num_args = 1.., value_name = "FILE", group = "measurements")]
    syncs: Vec<PathBuf>,
    /// Files with one round trip on each line, or from `ping` or Grafana
    #[arg(long, num_args = 1.., value_name = "FILE", group = "measurements")]
    round_trips: Vec<PathBuf>,
    /// The histogram or summary of syncs [default: that of etcd, TiKV, CockroachDB, Consul, Nomad, Vault or rafture]
    #[arg(long, value_name = "NAME[:UNIT]", value_parser = scrape::metric, requires = "metrics")]
    sync_metric: Option<(String, f64)>,
    /// The histogram or summary of round trips
    #[arg(long, value_name = "NAME[:UNIT]", value_parser = scrape::metric, requires = "metrics")]
    rtt_metric: Option<(String, f64)>,
    /// The counter of leader changes
    #[arg(long, value_name = "NAME", requires = "metrics")]
    leader_changes_metric: Option<String>,
    /// The time that the measurements of each node cover [default: from the files and their times]
    #[arg(long, value_name = "DURATION", value_parser = time_limit, requires = "measurements")]
    interval: Option<Span>,
    /// The election timeouts with which the cluster ran [default: those of the system]
    #[arg(long, value_name = "LOW..HIGH", requires = "measurements")]
    pub current: Option<Range>,
}

/// The measurements of all nodes.
#[derive(Debug, Clone, Default)]
pub struct Measurements {
    product: Option<&'static Product>,
    /// The version of the system, if its metrics have it.
    pub version: Option<String>,
    has_wal: bool,
    readings: Vec<Reading>,
    /// The nodes with syncs, each with the seconds that they cover.
    disks: BTreeMap<String, Option<f64>>,
    /// The syncs of all readings together.
    pub syncs: Durations,
    /// The round trips of all readings together.
    pub round_trips: Durations,
    /// The syncs of an average node.
    pub syncs_per_hour: Option<f64>,
    /// The highest share of lost pings.
    pub loss: Option<f64>,
    /// One for each of `OPEN_FACTORS`.
    pub models: [Model; 2],
}

/// What the simulation draws from.
#[derive(Debug, Clone, Default)]
pub struct Model {
    /// The syncs of all nodes, each with its rate.
    pub syncs: Option<Distribution>,
    /// Those of the slowest link.
    pub round_trips: Option<Distribution>,
    /// The same with the spikes that averages hide.
    pub spikes: Option<Distribution>,
}

/// A file on the command line.
struct Input {
    number: usize,
    path: PathBuf,
    name: String,
    node: Option<String>,
    /// What its flag says that it has.
    kind: Option<Kind>,
}

impl Input {
    /// `argument` is `FILE` or `NODE=FILE`.
    fn new(number: usize, argument: &Path, kind: Option<Kind>) -> Input {
        let named = argument.to_str().and_then(|text| text.split_once('=')).filter(|_| !argument.exists());
        let path = named.map_or(argument, |(_, file)| Path::new(file));
        Input {
            number,
            path: path.into(),
            name: path.display().to_string(),
            node: named.map(|(node, _)| node.into()),
            kind,
        }
    }
}

impl MeasuredArguments {
    /// `None` without any file.
    pub fn read(&self) -> Result<Option<Measurements>, Error> {
        let flags = [
            (None, &self.metrics),
            (Some(Kind::Syncs), &self.syncs),
            (Some(Kind::RoundTrips), &self.round_trips),
        ];
        let files = flags.into_iter().flat_map(|(kind, files)| files.iter().map(move |file| (file, kind)));
        let inputs: Vec<Input> =
            files.enumerate().map(|(number, (file, kind))| Input::new(number, file, kind)).collect();
        if inputs.is_empty() {
            return Ok(None);
        }
        let (mut scrapes, mut readings) = (Scrapes::default(), Vec::new());
        for input in &inputs {
            let (text, saved) = text::read(&input.path)
                .map_err(|source| Error::UnreadableFile(input.path.clone(), source))?;
            let invalid = |(line, problem): Problem| {
                Error::InvalidFile(input.path.clone(), format!("{line}:1: {}", plain(&problem)))
            };
            let mut metrics = self.wanted();
            let own = parse(&text, input.kind, &mut metrics).map_err(invalid)?;
            drop(text);
            match input.kind {
                None if own.is_empty() => scrapes.add(input, &metrics, saved, self).map_err(invalid)?,
                Some(kind) if own.first().is_none_or(|first| first.kind != kind) => {
                    return Err(invalid((1, format!("it is no list of {} (hint: --metrics)", kind.name()))));
                }
                _ => {}
            }
            for mut reading in own {
                if reading.node.is_empty() || input.node.is_some() {
                    let heading = std::mem::replace(
                        &mut reading.node,
                        input.node.as_ref().unwrap_or(&input.name).clone(),
                    );
                    reading.series += &heading;
                }
                readings.push(Reading { files: vec![input.name.clone()], ..reading });
            }
        }
        let mut all = Measurements {
            product: scrapes.product,
            version: scrapes.version.take(),
            has_wal: scrapes.has_wal,
            ..Measurements::default()
        };
        let refused = |why: String| Error::Argument(plain(&why));
        all.readings = scrapes.readings().map_err(refused)?;
        all.readings.extend(readings);
        for reading in &mut all.readings {
            self.interval.into_iter().for_each(|interval| reading.cover(interval));
            reading.check(all.product.map_or(1.0, |product| product.writers)).map_err(refused)?;
        }
        all.combine();
        let has_durations = all.models[0].syncs.is_some() || all.models[0].round_trips.is_some();
        if !has_durations {
            return Err(refused(
                "the files have no sync and no round trip (hint: save them while clients write)".into(),
            ));
        }
        if let Some(untimed) =
            all.of(Kind::Syncs).find(|one| one.seconds.is_none()).filter(|_| all.stall_leader())
        {
            return Err(refused(format!(
                "`{}` does not say how long its syncs were measured (hint: {INTERVAL_HINT})",
                untimed.files[0]
            )));
        }
        Ok(Some(all))
    }
}

/// Finds the format of a file. Series of Prometheus go into `metrics`, because other files may have other moments of them.
fn parse(
    text: &str,
    kind: Option<Kind>,
    metrics: &mut prometheus::Metrics<'_>,
) -> Result<Vec<Reading>, Problem> {
    // `ping` speaks the language of the machine, and only its numbers are read.
    if (text.contains(REPLACEMENT) || text.contains('\0')) && !ping::is_ping(text) {
        text::require_utf8(text)?;
    }
    if json::start(text).is_some() {
        json::read(text, metrics)
    } else if prometheus::is_metrics(text) {
        metrics.parse(text).map(|()| Vec::new())
    } else if let Some(table) = grafana::Table::of(text) {
        match kind.filter(|_| !table.has_buckets()) {
            Some(kind) => table.readings(kind),
            None => table.add_to(metrics).map(|()| Vec::new()),
        }
    } else if fio::is_fio(text) {
        fio::read(text)
    } else if ping::is_ping(text) {
        ping::read(text)
    } else if let Some(kind) = kind {
        let (values, has_decimal_commas) = lists::column(text)?;
        let notes =
            Vec::from_iter(has_decimal_commas.then(|| "Commas were read as decimal points.".to_owned()));
        Ok(vec![Reading { notes, ..Reading::of_values(kind, values) }])
    } else {
        let hint = "for a column of durations, use --syncs or --round-trips";
        Err((
            1,
            format!("it has neither metrics of Prometheus, nor the output of `ping` or fio (hint: {hint})"),
        ))
    }
}

impl Measurements {
    /// The readings of a kind that have counted something.
    fn of(&self, kind: Kind) -> impl Iterator<Item = &Reading> {
        self.readings.iter().filter(move |one| one.kind == kind && one.count() > 0.0)
    }

    /// Computes all that follows from the readings.
    fn combine(&mut self) {
        // Each node counts with its rate. Otherwise a month of a healthy node would hide an hour of a slow one.
        let (mut hourly, mut links) = (Some(Durations::default()), Vec::new());
        for reading in self.readings.iter().filter(|one| one.kind != Kind::LeaderChanges && one.count() > 0.0)
        {
            let durations = reading.timer.modelled();
            if reading.kind == Kind::RoundTrips {
                self.round_trips.add(&durations);
                links.push(durations);
                continue;
            }
            self.syncs.add(&durations);
            self.disks.entry(reading.node.clone()).or_insert(reading.seconds);
            match (&mut hourly, reading.seconds) {
                (Some(hourly), Some(seconds)) => {
                    hourly.add(&durations.scaled_to(durations.count() * 3600.0 / seconds));
                }
                _ => hourly = None,
            }
        }
        self.syncs_per_hour =
            self.hours().and(hourly.as_ref()).map(|all| all.count() / self.disks.len() as f64);
        self.loss = self.readings.iter().filter_map(|one| one.loss).reduce(f64::max);
        let spike_factor = if self.has_only_averages() { SPIKE_FACTOR } else { 1.0 };
        self.models = OPEN_FACTORS.map(|factor| {
            let round_trips = durations::slowest(links.iter().filter_map(|link| link.distribution(factor)));
            // Half of the probes of etcd open a connection first, so twice the median is no spike yet.
            let spikes =
                round_trips.as_ref().and_then(|all| stretched(all, 2.0 * all.exceeded_by(0.5), spike_factor));
            Model { syncs: hourly.as_ref().unwrap_or(&self.syncs).distribution(factor), round_trips, spikes }
        });
    }

    fn has_only_averages(&self) -> bool {
        self.round_trips.count() > 0.0 && self.of(Kind::RoundTrips).all(|one| one.is_smoothed)
    }

    /// The system that the metrics are from.
    pub fn system(&self) -> Option<&'static str> {
        self.product?.system
    }

    /// Whether syncs were measured, and a long one keeps the leader from sending.
    pub fn stall_leader(&self) -> bool {
        self.syncs.count() > 0.0 && self.product.is_none_or(|product| product.waits_for_syncs)
    }

    /// The syncs in each measured duration.
    pub fn syncs_each(&self) -> f64 {
        self.product.filter(|_| !self.has_wal).map_or(1.0, |product| product.syncs_each)
    }

    /// The hours of all nodes together.
    fn hours(&self) -> Option<f64> {
        let seconds = self.disks.values().copied().sum::<Option<f64>>()?;
        (seconds > 0.0).then_some(seconds / 3600.0)
    }

    /// The most that a node has counted, and the seconds in which it did.
    fn leader_changes(&self) -> Option<(f64, f64)> {
        let all = self.readings.iter().filter(|one| one.kind == Kind::LeaderChanges);
        all.filter_map(|one| Some((one.count().round(), one.seconds?)))
            .max_by(|one, other| one.0.total_cmp(&other.0))
    }

    /// Whether the lengths of some durations that can cause elections are not known.
    pub fn has_open_bucket(&self) -> bool {
        self.stall_leader() && self.syncs.open().is_some() || self.round_trips.open().is_some()
    }

    /// The estimated longest sync of the files that can miss a stall with this rate. Of an event that happens three times on average, one
    /// of twenty measurements has none.
    pub fn longest_unproven_ms(&self, per_hour: f64) -> f64 {
        let can_miss =
            |one: &&Reading| one.is_smoothed || one.seconds.unwrap_or(0.0) / 3600.0 * per_hour < 3.0;
        let longest = |one: &Reading| {
            Some(one.timer.modelled().distribution(OPEN_FACTORS[0])?.exceeded_by(0.5 / one.count()) / 1e6)
        };
        if self.stall_leader() {
            self.of(Kind::Syncs).filter(can_miss).filter_map(longest).fold(0.0, f64::max)
        } else {
            0.0
        }
    }
}
