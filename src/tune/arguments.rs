//! The arguments of `rafture tune`, and the plan that they make. Everything is checked before anything starts.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::builder::{BoolishValueParser, PossibleValuesParser, TypedValueParser};
use rafture_nemesis::hosts::NetworkChoice;
use rafture_reports::tune::{Failure, Target, Timing};
use rafture_workloads::systems;

use super::network::Network;
use super::real::Deployment;
use super::simulated::Stalls;
use super::{figure16, reported_timing, studies};
use crate::duration::{Range, Span};
use crate::error::{Error, require};
use crate::run::pairs;

const RTT: Duration = Duration::from_millis(1);
const NODES: usize = 5;
/// Real trials for each setting and kind of failure.
const TRIALS: u64 = 50;
/// The same in simulation.
const SIMULATED_TRIALS: u64 = 25_000;
/// Flags that mean nothing for Figure 16 and for studies, which bring their own clusters.
const FOR_RECOMMENDATIONS: [&str; 15] = [
    "system",
    "option",
    "nodes",
    "loss",
    "matrix",
    "hosts",
    "heartbeat",
    "failures",
    "steady",
    "stalls",
    "stall",
    "target_outage",
    "target_false_elections",
    "checks",
    "pre_vote",
];

/// Measure election timeouts and recommend one
///
/// Leaders fail again and again, in real clusters and in simulation. For each candidate setting this shows how long outages last (shorter timeouts
/// are better) and how often healthy leaders are replaced (longer timeouts are better). The results are in the folder that is printed at the end.
#[derive(Debug, Args)]
pub(crate) struct TuneArguments {
    /// System to measure
    #[arg(long, default_value = "rafture")]
    pub(super) system: String,
    /// Option of the system (see `rafture systems`); may be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    pub(super) option: Vec<String>,
    /// Number of nodes [default: 5, or as many as the network has]
    #[arg(long)]
    pub(super) nodes: Option<usize>,
    /// Round trip between any two nodes [default: 1ms]
    #[arg(long)]
    pub(super) rtt: Option<Span>,
    /// Mean random delay of one way, with an exponential distribution [default: 0ms]
    #[arg(long)]
    pub(super) jitter: Option<Span>,
    /// Share of lost packets: `1%` or 0.01
    #[arg(long, default_value = "0", value_parser = share)]
    pub(super) loss: f64,
    /// Duration of a disk sync [default: measured on the disk of --store]
    #[arg(long)]
    pub(super) sync: Option<Span>,
    /// Mean random addition to a disk sync, with an exponential distribution
    #[arg(long)]
    pub(super) sync_jitter: Option<Span>,
    /// Round trips between nodes: a file with a matrix in milliseconds, or us-eu, us-eu-5, availsim
    #[arg(long, value_name = "FILE|NAME", conflicts_with_all = ["rtt", "hosts"])]
    pub(super) matrix: Option<String>,
    /// Measure round trips from this machine to these servers, one for each node
    #[arg(long, value_delimiter = ',', value_name = "HOST:PORT", conflicts_with = "rtt")]
    pub(super) hosts: Vec<String>,
    /// Ranges of election timeouts to try, besides the system's default [default: 12 ranges that suit the network]
    #[arg(long, value_delimiter = ',', value_name = "LOW..HIGH")]
    pub(super) candidates: Vec<Range>,
    /// Time between heartbeats [default: a fifth of the shortest timeout]
    #[arg(long)]
    pub(super) heartbeat: Option<Span>,
    /// How leaders fail
    #[arg(long, value_delimiter = ',', default_value = "kill,pause,cut-off,slow", value_parser = failure())]
    pub(super) failures: Vec<Failure>,
    /// Leader failures of each kind, for each candidate [default: 50 real ones, or 25000 with --sim]
    #[arg(long)]
    pub(super) trials: Option<u64>,
    /// Simulated failures for each candidate, of all kinds together; a fifth of it for each curve or point of a study [default: 100000]
    #[arg(long, value_name = "COUNT")]
    pub(super) simulated_trials: Option<u64>,
    /// How long to observe real clusters without failures, under each kind of disturbance
    #[arg(long, default_value = "3s")]
    pub(super) steady: Span,
    /// In simulation: how often per hour each process stalls, because of its machine, garbage collection or disk
    #[arg(long, default_value_t = 60.0, value_name = "PER HOUR")]
    pub(super) stalls: f64,
    /// In simulation: mean duration of a stall, with an exponential distribution
    #[arg(long, default_value = "20ms")]
    pub(super) stall: Span,
    /// Recommend the fewest false elections with a p99 outage below this
    #[arg(long, conflicts_with = "target_false_elections")]
    pub(super) target_outage: Option<Span>,
    /// Recommend the shortest outages with at most this many false elections [default: 1/day]
    #[arg(long, value_name = "COUNT/TIME", value_parser = per_hour)]
    pub(super) target_false_elections: Option<f64>,
    /// Repeat the measurement of the recommended setting this often, with other seeds
    #[arg(long, default_value_t = 0)]
    pub(super) checks: u64,
    /// Only measure real clusters
    #[arg(long, conflicts_with = "sim")]
    pub(super) real: bool,
    /// Only simulate
    #[arg(long)]
    pub(super) sim: bool,
    /// Reproduce Figure 16 of the Raft paper instead; --candidates chooses some of its curves
    #[arg(long, conflicts_with_all = FOR_RECOMMENDATIONS, conflicts_with = "study")]
    pub(super) figure16: bool,
    /// Simulate questions that the Raft dissertation leaves open instead: their names, or `all`
    #[arg(long, value_delimiter = ',', value_name = "NAME", conflicts_with_all = FOR_RECOMMENDATIONS,
        conflicts_with_all = ["rtt", "jitter", "sync", "sync_jitter", "candidates", "trials", "real", "jobs", "network"])]
    pub(super) study: Vec<String>,
    /// Where real nodes run: auto, netns or proxy
    #[arg(long, default_value = "auto")]
    pub(super) network: NetworkChoice,
    /// Whether nodes use PreVote [default: on in simulation, otherwise as in the system]
    #[arg(long, value_name = "on|off", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    pub(super) pre_vote: Option<bool>,
    /// Real clusters at a time; fewer if timeouts are below 150ms, more from 300ms on
    #[arg(long, default_value_t = 4)]
    pub(super) jobs: usize,
    /// Seed of all random choices
    #[arg(long, default_value_t = 1)]
    pub(super) seed: u64,
    /// Folder of all runs; the results go into its subfolder `tunings`
    #[arg(long, default_value = "runs")]
    pub(super) store: PathBuf,
    /// Print the results as one JSON object on one line
    #[arg(long)]
    pub(super) json: bool,
}

#[derive(Debug, Clone)]
pub(super) struct Plan {
    pub(super) network: Network,
    pub(super) timings: Vec<Timing>,
    /// The index of the system's default in `timings`.
    pub(super) default: Option<usize>,
    pub(super) failures: Vec<Failure>,
    pub(super) target: Target,
    pub(super) stalls: Stalls,
    pub(super) trials: u64,
    /// Simulated leader failures of each kind.
    pub(super) simulated_trials: u64,
    /// Simulated stalls.
    pub(super) steady_trials: u64,
    pub(super) deployment: Deployment,
}

impl TuneArguments {
    pub(super) fn plan(&self) -> Result<Plan, Error> {
        let at_most =
            |span: Option<Span>, seconds| span.is_none_or(|span| span.0 <= Duration::from_secs(seconds));
        require(
            self.trials.is_none_or(|trials| (1..=1_000_000).contains(&trials)),
            "--trials must be between 1 and 1000000 (hint: --trials 50)",
        )?;
        require(
            self.simulated_trials.is_none_or(|trials| (100..=10_000_000).contains(&trials)),
            "--simulated-trials must be between 100 and 10000000 (hint: --simulated-trials 100000)",
        )?;
        require((1..=64).contains(&self.jobs), "--jobs must be between 1 and 64 (hint: --jobs 4)")?;
        require(
            !(self.real && self.steady.0.is_zero()),
            "--real needs time without failures to find false elections (hint: --steady 3s)",
        )?;
        require(self.checks <= 100, "--checks must be at most 100 (hint: --checks 10)")?;
        require(
            (0.0..=1e6).contains(&self.stalls) && !self.stall.0.is_zero(),
            "--stalls must be between 0 and 1000000, and --stall above 0 (hint: --stalls 60 --stall 20ms)",
        )?;
        require(at_most(self.jitter, 10), "--jitter must be at most 10s (hint: --jitter 1ms)")?;
        require(at_most(self.sync, 1), "--sync must be at most 1s (hint: --sync 2ms)")?;
        require(at_most(self.sync_jitter, 1), "--sync-jitter must be at most 1s (hint: --sync-jitter 1ms)")?;
        require(at_most(self.rtt, 60), "--rtt must be at most 60s (hint: --rtt 1ms)")?;
        require(
            self.target_outage.is_none_or(|target| !target.0.is_zero()),
            "--target-outage must be above 0 (hint: --target-outage 500ms)",
        )?;
        let network = self.network()?;
        studies::named(&self.study)?;
        let mut timings = if self.figure16 {
            figure16::chosen(&self.candidates).map(|_| Vec::new())?
        } else {
            self.timings(&network)?
        };
        let options = pairs("option", &self.option)?;
        let system = systems::configured(&self.system, &options).map_err(Error::Argument)?;
        let default = system.default_timing().as_ref().map(reported_timing).map(|default| {
            timings.iter().position(|timing| *timing == default).unwrap_or_else(|| {
                timings.push(default);
                timings.len() - 1
            })
        });
        let failures: Vec<Failure> =
            Failure::ALL.into_iter().filter(|failure| self.failures.contains(failure)).collect();
        let each = self.simulated_trials.map(|all| all.div_ceil(failures.len() as u64));
        let steady_trials = self.trials.filter(|_| self.sim).unwrap_or(SIMULATED_TRIALS);
        Ok(Plan {
            timings,
            default,
            network,
            failures,
            target: match (self.target_outage, self.target_false_elections) {
                (Some(Span(outage)), _) => Target::OutageMs(outage.as_secs_f64() * 1e3),
                (None, rate) => Target::FalseElectionsPerHour(rate.unwrap_or(1.0 / 24.0)),
            },
            stalls: Stalls { per_hour: self.stalls, mean: self.stall.0 },
            trials: self.trials.unwrap_or(TRIALS),
            simulated_trials: each.unwrap_or(steady_trials),
            steady_trials,
            deployment: Deployment { options, network: self.network },
        })
    }

    /// Simulated failures for each curve of Figure 16, and for each point of a study.
    pub(super) fn trials_per_point(&self) -> u64 {
        self.simulated_trials.map_or(figure16::TRIALS, |all| (all / 5).max(100))
    }

    fn network(&self) -> Result<Network, Error> {
        let jitter = self.jitter.map(|jitter| jitter.0);
        let network = match (&self.matrix, &self.hosts[..]) {
            (Some(matrix), _) => Network::matrix(matrix, jitter.unwrap_or_default(), self.loss)?,
            (None, []) => Network::uniform(
                self.nodes.unwrap_or(NODES),
                self.rtt.map_or(RTT, |rtt| rtt.0),
                jitter.unwrap_or_default(),
                self.loss,
            ),
            (None, hosts) if hosts.len() < 3 => {
                return Err(Error::Argument(format!(
                    "--hosts has {} servers (hint: one for each node, at least 3)",
                    hosts.len()
                )));
            }
            (None, hosts) => Network::measured(hosts, jitter, self.loss)?,
        };
        let count = network.nodes();
        match self.nodes {
            Some(nodes) if nodes != count => Err(Error::Argument(format!(
                "--nodes {nodes} does not fit: the network has {count} nodes (hint: omit --nodes)"
            ))),
            _ if !(3..=50).contains(&count) => Err(Error::Argument(format!(
                "a cluster of {count} nodes is not possible here: 3 to 50 (hint: --nodes 5)"
            ))),
            _ => Ok(network),
        }
    }

    fn timings(&self, network: &Network) -> Result<Vec<Timing>, Error> {
        let ranges = match &self.candidates[..] {
            [] => default_ranges(network.round_trip_ms_max()),
            ranges => ranges.to_vec(),
        };
        ranges.iter().map(|range| self.timing(*range)).collect()
    }

    fn timing(&self, range: Range) -> Result<Timing, Error> {
        let ms = |duration: Duration| duration.as_secs_f64() * 1e3;
        if range.low == range.high {
            return Err(Error::Argument(format!(
                "the range `{range}` is empty, so all nodes would time out together again and again (hint: {}..{})",
                Span(range.low),
                Span(2 * range.low)
            )));
        }
        if range.low < Duration::from_millis(1) || range.high > Duration::from_secs(600) {
            return Err(Error::Argument(format!(
                "the range `{range}` is not between 1ms and 10m (hint: 150ms..300ms)"
            )));
        }
        let heartbeat = self.heartbeat.map_or(range.low / 5, |heartbeat| heartbeat.0);
        if heartbeat.is_zero() || heartbeat >= range.low {
            return Err(Error::Argument(format!(
                "a heartbeat of {} is not shorter than the election timeout of {range} (hint: --heartbeat {})",
                Span(heartbeat),
                Span(range.low / 5)
            )));
        }
        Ok(Timing { heartbeat_ms: ms(heartbeat), election_timeout_ms: [ms(range.low), ms(range.high)] })
    }
}

/// Twelve ranges [T, 2T]. The first one is almost too short for the network, the last one nearly a hundred times as long. For a local cluster the
/// last one is about the default of etcd.
fn default_ranges(round_trip_ms: f64) -> Vec<Range> {
    let first = (5.0 * round_trip_ms).max(12.0);
    let low = |step: i32| {
        let exact = first * 1.5_f64.powi(step);
        // Two digits are easier to remember.
        let unit = 10_f64.powf(exact.log10().floor() - 1.0);
        Duration::from_millis(((exact / unit).round() * unit) as u64)
    };
    (0..12).map(low).map(|low| Range { low, high: 2 * low }).collect()
}

/// Accepts the names of all kinds of failures.
fn failure() -> impl TypedValueParser<Value = Failure> {
    let find = |name: String| Failure::ALL.into_iter().find(|failure| failure.name() == name);
    PossibleValuesParser::new(Failure::ALL.map(Failure::name))
        .try_map(move |name| find(name).ok_or("unknown"))
}

fn share(text: &str) -> Result<f64, String> {
    let (number, per) = text.strip_suffix('%').map_or((text, 1.0), |number| (number, 100.0));
    let share = number.trim().parse::<f64>().ok().map(|number| number / per);
    share
        .filter(|share| (0.0..=0.9).contains(share))
        .ok_or_else(|| format!("`{text}` is not a share of packets (hint: 1% or 0.01, at most 90%)"))
}

fn per_hour(text: &str) -> Result<f64, String> {
    let invalid =
        || format!("`{text}` is not a rate (hint: a count and a time, such as 1/day, 0.5/h, 10/year)");
    let (count, time) = text.split_once('/').ok_or_else(invalid)?;
    let hours = match time.trim() {
        "m" | "minute" => 1.0 / 60.0,
        "h" | "hour" => 1.0,
        "d" | "day" => 24.0,
        "w" | "week" => 168.0,
        "month" => 730.0,
        "y" | "year" => 8760.0,
        _ => return Err(invalid()),
    };
    let count = count.trim().parse::<f64>().map_err(|_| invalid())?;
    if (0.0..=1e9).contains(&count) { Ok(count / hours) } else { Err(invalid()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_and_shares_are_parsed() {
        assert_eq!(per_hour("1/day"), Ok(1.0 / 24.0));
        assert_eq!(per_hour("0.5 / h"), Ok(0.5));
        for bad in ["1", "1/fortnight", "x/h", "-1/h", "NaN/h"] {
            assert!(per_hour(bad).expect_err(bad).contains("hint"), "{bad}");
        }
        assert_eq!((share("1%"), share("0.01"), share("0")), (Ok(0.01), Ok(0.01), Ok(0.0)));
        assert!(share("95%").is_err() && share("-1%").is_err() && share("x").is_err());
    }

    #[test]
    fn there_are_twelve_default_ranges_for_any_network() {
        for round_trip_ms in [0.0, 1.0, 70.0, 400.0] {
            let ranges = default_ranges(round_trip_ms);
            assert_eq!(ranges.len(), 12);
            assert!(ranges.windows(2).all(|pair| pair[0].low < pair[1].low), "{ranges:?}");
            assert!(ranges[0].low.as_secs_f64() * 1e3 >= 4.9 * round_trip_ms);
        }
        let first: Vec<String> = default_ranges(1.0).iter().take(4).map(ToString::to_string).collect();
        assert_eq!(first, ["12ms..24ms", "18ms..36ms", "27ms..54ms", "41ms..82ms"]);
    }
}
