//! Syncs and round trips as an operator has measured them in a running cluster.
//!
//! | module | content |
//! |---|---|
//! | `prometheus`, `scrape` | a file of `/metrics`, and the names under which each system has its durations |
//! | `lists` | the output of `ping`, and a column of durations |
//! | `durations` | all of these in one form |
//! | `report` | what the reports say about them |

mod durations;
mod lists;
mod prometheus;
pub(super) mod report;
mod scrape;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use clap::{ArgGroup, Args};
use rafture_nemesis::duration::{Range, Span, time_limit};
use rafture_reports::text_drawing::plain;
use rafture_sim::elections::Distribution;

use crate::error::{Error, require};
pub(super) use durations::Durations;
use prometheus::Timer;
use scrape::{Period, Product, Scrape};

const BYTES_MAX: u64 = 64 << 20;
/// Durations in an open last bucket are taken to be up to this many times its bound. The second factor shows how much that matters.
pub(super) const OPEN_FACTORS: [f64; 2] = [2.0, 10.0];

/// A line of a file, and what is wrong with it.
type Problem = (usize, String);

#[derive(Debug, Args)]
#[command(next_help_heading = "From measurements", group = ArgGroup::new("measurements").multiple(true))]
pub(super) struct MeasuredArguments {
    /// Files saved from `/metrics` of the nodes, or from `ping`. Two files of one node give the time between them
    #[arg(long, num_args = 1.., value_name = "FILE", group = "measurements")]
    metrics: Vec<PathBuf>,
    /// Files with the duration of one sync on each line
    #[arg(long, num_args = 1.., value_name = "FILE", group = "measurements")]
    syncs: Vec<PathBuf>,
    /// Files with one round trip on each line, or from `ping`
    #[arg(long, num_args = 1.., value_name = "FILE", group = "measurements")]
    round_trips: Vec<PathBuf>,
    /// The histogram or summary of syncs [default: that of etcd, TiKV, Consul, Nomad or rafture]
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
    pub(super) current: Option<Range>,
}

/// The measurements of all nodes together.
#[derive(Debug, Clone, Default)]
pub(super) struct Measurements {
    product: Option<&'static Product>,
    pub(super) syncs: Durations,
    pub(super) round_trips: Durations,
    /// The share of lost pings.
    pub(super) loss: f64,
    /// Whether the version that the files name uses PreVote by default.
    pub(super) pre_vote: Option<bool>,
    /// Whether only quantiles are known of some durations.
    has_summaries: bool,
    /// The time that the syncs of each node cover, if it is known.
    seconds: Vec<Option<f64>>,
    /// The most that a node has counted, and the seconds in which it did.
    leader_changes: Option<(f64, f64)>,
}

impl MeasuredArguments {
    /// `None` without any file.
    pub(super) fn read(&self) -> Result<Option<Measurements>, Error> {
        let (mut all, mut periods, mut nodes) =
            (Measurements::default(), Vec::new(), BTreeMap::<_, Vec<Scrape>>::new());
        let flags = [
            (Kind::Metrics, &self.metrics),
            (Kind::Syncs, &self.syncs),
            (Kind::RoundTrips, &self.round_trips),
        ];
        let files = flags.into_iter().flat_map(|(kind, files)| files.iter().map(move |file| (file, kind)));
        for (number, (file, kind)) in files.enumerate() {
            let (text, saved) = read(file).map_err(|source| Error::UnreadableFile(file.clone(), source))?;
            let invalid = |(line, problem): Problem| {
                Error::InvalidFile(file.clone(), format!("{line}:1: {}", plain(&problem)))
            };
            let refuse = |problem: &str| Err(invalid((1, problem.into())));
            let timer = |values| {
                Some(Timer { durations: Durations::of_values(values), is_summary: false, sum: None })
            };
            let column = || lists::column(&text).map(timer).map_err(invalid);
            match (kind, lists::ping(&text), prometheus::is_metrics(&text)) {
                (Kind::Metrics, _, true) => {
                    let scrape =
                        Scrape::of(file.display().to_string(), &text, saved, self).map_err(invalid)?;
                    if *all.product.get_or_insert(scrape.product) != scrape.product {
                        return refuse("it is of another system than the files before it");
                    }
                    all.pre_vote = all.pre_vote.or(scrape.pre_vote);
                    nodes.entry(scrape.node.clone().ok_or(number)).or_default().push(scrape);
                }
                (_, _, true) => return refuse("it has metrics of Prometheus (hint: --metrics)"),
                (Kind::Metrics | Kind::RoundTrips, Some((times, loss)), _) => {
                    all.loss = all.loss.max(loss);
                    periods.push(Period { round_trips: timer(times), ..Period::default() });
                }
                (Kind::Metrics, None, _) => {
                    return refuse(
                        "it has neither metrics in the text format of Prometheus, nor replies to `ping` \
                         (hint: for a column of durations, use --syncs or --round-trips)",
                    );
                }
                (Kind::Syncs, ..) => periods.push(Period { syncs: column()?, ..Period::default() }),
                (Kind::RoundTrips, ..) => {
                    periods.push(Period { round_trips: column()?, ..Period::default() });
                }
            }
        }
        for mut scrapes in nodes.into_values() {
            scrapes.sort_by(|one, other| one.progress().total_cmp(&other.progress()));
            let last = scrapes.pop().expect("a node has a file");
            periods.push(match scrapes.first() {
                Some(first) => last.since(first).map_err(Error::Argument)?,
                None => last.since_start(),
            });
        }
        if periods.is_empty() {
            return Ok(None);
        }
        periods.into_iter().for_each(|period| all.add(period, self.interval));
        let has_durations = all.syncs.count() + all.round_trips.count() > 0.0;
        require(
            has_durations,
            "the files have no sync and no round trip (hint: save them while clients write)",
        )?;
        require(
            !all.stall_leader() || all.syncs_per_hour().is_some(),
            "the files do not say how long the syncs were measured; a copy of a file loses its time (hint: --interval 10m)",
        )?;
        Ok(Some(all))
    }
}

#[derive(Clone, Copy)]
enum Kind {
    Metrics,
    Syncs,
    RoundTrips,
}

/// The text of a file as shells and spreadsheets save it, and its time in seconds since 1970.
fn read(file: &Path) -> io::Result<(String, Option<f64>)> {
    let all = |source: &mut dyn Read| {
        let mut bytes = Vec::new();
        source.take(BYTES_MAX + 1).read_to_end(&mut bytes)?;
        if bytes.len() as u64 > BYTES_MAX {
            Err(io::Error::other("it has more than 64 MiB"))
        } else {
            Ok(bytes)
        }
    };
    let mut file = File::open(file)?;
    let mut bytes = all(&mut file)?;
    if bytes.starts_with(&[0x1f, 0x8b]) {
        bytes = all(&mut flate2::read::MultiGzDecoder::new(&bytes[..]))?;
    }
    let wide = |unit: fn([u8; 2]) -> u16| {
        String::from_utf16_lossy(&bytes.as_chunks().0.iter().copied().map(unit).collect::<Vec<_>>())
    };
    let text = match bytes[..] {
        [0xff, 0xfe, ..] | [1..=0xff, 0, ..] => wide(u16::from_le_bytes),
        [0xfe, 0xff, ..] | [0, 1..=0xff, ..] => wide(u16::from_be_bytes),
        _ => String::from_utf8_lossy(&bytes).into_owned(),
    };
    let saved = file.metadata()?.modified().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
    Ok((
        text.replace("\r\n", "\n").replace('\r', "\n").replace('\u{feff}', ""),
        saved.map(|time| time.as_secs_f64()),
    ))
}

impl Measurements {
    fn add(&mut self, period: Period, interval: Option<Span>) {
        // Two files that were copied together are less than a second apart.
        let seconds =
            interval.map(|span| span.0.as_secs_f64()).or(period.seconds.filter(|seconds| *seconds >= 1.0));
        self.seconds.extend(period.syncs.iter().map(|_| seconds));
        for (all, timer) in [(&mut self.syncs, period.syncs), (&mut self.round_trips, period.round_trips)] {
            self.has_summaries |= timer.as_ref().is_some_and(|timer| timer.is_summary);
            timer.iter().for_each(|timer| all.add(&timer.all_durations()));
        }
        let both = self.leader_changes.into_iter().chain(period.leader_changes.zip(seconds));
        self.leader_changes = both.max_by(|one, other| one.0.total_cmp(&other.0));
    }

    /// The system that the metrics are from, if rafture can run it.
    pub(super) fn system(&self) -> Option<&'static str> {
        self.product?.system
    }

    /// Whether syncs were measured, and a long one keeps the leader from sending.
    pub(super) fn stall_leader(&self) -> bool {
        self.syncs.count() > 0.0 && self.product.is_none_or(|product| product.waits_for_syncs)
    }

    /// The syncs in each measured duration.
    pub(super) fn syncs_each(&self) -> f64 {
        self.product.map_or(1.0, |product| product.syncs_each)
    }

    /// The hours of all nodes together.
    fn hours(&self) -> Option<f64> {
        let seconds = self.seconds.iter().copied().sum::<Option<f64>>()?;
        (seconds > 0.0).then_some(seconds / 3600.0)
    }

    /// The syncs of one node.
    pub(super) fn syncs_per_hour(&self) -> Option<f64> {
        Some(self.syncs.count() / self.hours()?)
    }

    /// Syncs and round trips.
    pub(super) fn distributions(&self, open_factor: f64) -> [Option<Distribution>; 2] {
        [&self.syncs, &self.round_trips].map(|durations| durations.distribution(open_factor))
    }

    /// Whether the lengths of some durations that can cause elections are not known.
    pub(super) fn has_open_bucket(&self) -> bool {
        self.stall_leader() && self.syncs.open().is_some() || self.round_trips.open().is_some()
    }

    /// The longest duration that can cause an election, in milliseconds.
    pub(super) fn longest_ms(&self) -> f64 {
        let [syncs, round_trips] = self.distributions(OPEN_FACTORS[0]);
        let all = syncs.filter(|_| self.stall_leader()).into_iter().chain(round_trips);
        all.map(|durations| durations.exceeded_by(0.0) / 1e6).fold(0.0, f64::max)
    }
}
