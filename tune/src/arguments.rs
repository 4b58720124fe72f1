//! The arguments of `rafture tune`, and the plan that they make. Everything is checked before anything starts.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::builder::{BoolishValueParser, PossibleValue, PossibleValuesParser, TypedValueParser};
use rafture_measured::{MeasuredArguments, Measurements};
use rafture_nemesis::duration::{Range, Span};
use rafture_nemesis::hosts::NetworkChoice;
use rafture_reports::tune::{FailureKind, Target, Timing};
use rafture_workloads::systems::timing::TimingConfig;
use rafture_workloads::systems::{self, Options, System, package};

use super::candidates;
use super::group::Tuned;
use super::limits::Floor;
use super::lines;
use super::network::Network;
use super::simulated::Stalls;
use super::timing::{milliseconds, reported_timing, system_timing};
use super::vendor::Vendor;
use crate::error::{Error, require};

const RTT: Duration = Duration::from_millis(1);
const NODES: usize = 5;
/// Real trials for each setting and kind of failure. They decide only with a target for outages, and otherwise confirm the median.
const TRIALS: u64 = 12;
const DECIDING_TRIALS: u64 = 50;
/// The first simulated trials. A setting near the target gets more.
const SIMULATED_TRIALS: u64 = 2000;
/// Fewer are affordable for a described system or an adaptor.
const DESCRIBED_TRIALS: u64 = 8;
const ADAPTOR_TRIALS: u64 = 150;
/// Stalls of each process per hour.
const STALLS: f64 = 60.0;

/// Measure election timeouts and recommend one
///
/// Leaders fail again and again, in real clusters and in simulation. For each candidate setting this shows how long outages last (shorter timeouts
/// are better) and how often healthy leaders are replaced (longer timeouts are better). The exit code is 1 if no setting meets the target.
#[derive(Debug, Args)]
pub struct TuneArguments {
    /// System to measure, or a description with `[timing]` [default: that of the metrics, or rafture]
    #[arg(long)]
    system: Option<String>,
    /// Simulate the Raft of this adaptor, and start no real clusters
    #[arg(long, value_name = "COMMAND", conflicts_with_all = ["system", "option", "real", "matrix", "hosts", "loss", "heartbeat", "pre_vote", "remote", "restarts"])]
    pub adaptor: Option<String>,
    /// For a description with `[groups.NAME]`: the name of the groups whose leaders fail
    #[arg(long, value_name = "NAME", requires = "system", conflicts_with_all = ["matrix", "hosts", "remote", "restarts"])]
    group: Option<String>,
    /// Option of the system (see `rafture systems`); may be repeated
    #[arg(long, value_name = "NAME=VALUE")]
    pub option: Vec<String>,
    /// Number of nodes [default: 5, or as many as the network has]
    #[arg(long)]
    pub(super) nodes: Option<usize>,
    /// Round trip between any two nodes [default: 1ms]
    #[arg(long)]
    pub(super) rtt: Option<Span>,
    /// Mean random delay of one way, with an exponential distribution [default: 0ms]
    #[arg(long)]
    pub(super) jitter: Option<Span>,
    /// Share of lost packets: `1%` or 0.01 [default: 0]
    #[arg(long, value_parser = share)]
    pub(super) loss: Option<f64>,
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
    /// Ranges of election timeouts to try, besides the system's default. Each gets real trials [default: ranges around the best one, which alone gets real trials]
    #[arg(long, value_delimiter = ',', value_name = "LOW..HIGH")]
    pub(super) candidates: Vec<Range>,
    /// Time between heartbeats [default: a fifth of the shortest timeout; a tenth for the default ranges of etcd]
    #[arg(long)]
    pub(super) heartbeat: Option<Span>,
    /// How leaders fail
    #[arg(long, value_delimiter = ',', default_value = "kill,pause,partition,slow", value_parser = failure())]
    pub(super) failures: Vec<FailureKind>,
    /// Leader failures of each kind, for each candidate [default: 12 real ones, 50 with --target-outage, 8 for a description; in simulation, until the result is clear]
    #[arg(long)]
    pub(super) trials: Option<u64>,
    /// Simulated failures for each candidate, of all kinds together [default: until the result is clear]
    #[arg(long, value_name = "COUNT")]
    pub(super) simulated_trials: Option<u64>,
    /// How long to observe real clusters without failures, under each kind of disturbance
    #[arg(long, default_value = "3s")]
    pub(super) steady: Span,
    /// In simulation: how often per hour each process stalls, because of its machine, garbage collection or disk [default: 60]
    #[arg(long, value_name = "PER HOUR")]
    stalls: Option<f64>,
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
    /// Rounds in which each real node is restarted, with the recommended setting [default: 1]
    #[arg(long, value_name = "COUNT", conflicts_with = "sim")]
    pub(super) restarts: Option<u64>,
    /// The nodes of a remote site, such as `n4,n5`: simulate what longer timeouts there would change
    #[arg(long, value_delimiter = ',', value_name = "NODES", conflicts_with = "real")]
    remote: Vec<String>,
    /// Only measure real clusters
    #[arg(long, conflicts_with = "sim")]
    pub(super) real: bool,
    /// Only simulate
    #[arg(long)]
    pub(super) sim: bool,
    /// Where real nodes run: auto, netns or proxy
    #[arg(long, default_value = "auto")]
    pub network: NetworkChoice,
    /// Whether nodes use PreVote [default: as in the system; in simulation on, unless a description or the metrics say otherwise]
    #[arg(long, value_name = "on|off", value_parser = BoolishValueParser::new(), hide_possible_values = true)]
    pub(super) pre_vote: Option<bool>,
    /// Real clusters at a time; fewer if timeouts are below 150ms, more from 300ms on. Too many make outages longer [default: half of the CPUs]
    #[arg(long)]
    pub(super) jobs: Option<usize>,
    /// Seed of all random choices
    #[arg(long, default_value_t = 1)]
    pub(super) seed: u64,
    /// Folder of all runs; the results go into its subfolder `tunings`
    #[arg(long, default_value = "runs")]
    pub store: PathBuf,
    /// Print the results as one JSON object on one line
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    measured: MeasuredArguments,
}

/// What the arguments mean.
pub struct Plan {
    /// The system, with its options.
    pub system: Box<dyn System>,
    /// As `--system` has it, which may be a path.
    pub system_name: String,
    pub(super) group: Option<Tuned>,
    /// Whether no real clusters are started.
    pub is_simulated_only: bool,
    /// If it has a stand-in, that is `system`.
    pub(super) vendor: Option<&'static Vendor>,
    pub(super) floor: Floor,
    /// Whether simulated nodes use PreVote.
    pub(super) pre_vote: bool,
    pub(super) measurements: Option<Measurements>,
    /// The setting with which the cluster runs.
    pub(super) current: Option<Timing>,
    /// The numbers of the nodes at a remote site, from 0.
    pub(super) remote: Vec<usize>,
    pub(super) network: Network,
    /// Those of `--candidates` if `is_named`, or else the ladder.
    pub(super) candidates: Vec<Timing>,
    pub(super) is_named: bool,
    pub(super) default: Option<Timing>,
    pub(super) failures: Vec<FailureKind>,
    pub(super) target: Target,
    pub(super) stalls: Stalls,
    pub(super) trials: u64,
    /// Simulated leader failures of each kind.
    pub(super) simulated_trials: u64,
    /// Simulated stalls.
    pub(super) steady_trials: u64,
    pub(super) options: Options,
}

impl Plan {
    /// The system that the advice is for, if another one stands in for it.
    pub(super) fn stood_for(&self) -> Option<&'static str> {
        self.vendor.filter(|vendor| vendor.stand_in.is_some()).map(|vendor| vendor.name)
    }

    pub(super) fn timing_config(&self, timing: &Timing) -> Result<TimingConfig, String> {
        match self.stood_for() {
            Some(name) => lines::advised(name, &system_timing(timing), Duration::ZERO),
            None => self.system.timing_config(&system_timing(timing)),
        }
    }
}

impl TuneArguments {
    fn check_ranges(&self) -> Result<(), Error> {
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
        require(
            self.jobs.is_none_or(|jobs| (1..=64).contains(&jobs)),
            "--jobs must be between 1 and 64 (hint: --jobs 4)",
        )?;
        require(
            !(self.real && self.steady.0.is_zero()),
            "--real needs time without failures to find false elections (hint: --steady 3s)",
        )?;
        require(self.restarts <= Some(100), "--restarts must be at most 100 (hint: --restarts 5)")?;
        require(self.checks <= 100, "--checks must be at most 100 (hint: --checks 10)")?;
        require(
            self.stalls.is_none_or(|stalls| (0.0..=1e6).contains(&stalls)) && !self.stall.0.is_zero(),
            "--stalls must be between 0 and 1000000, and --stall above 0 (hint: --stalls 60 --stall 20ms)",
        )?;
        require(at_most(self.jitter, 10), "--jitter must be at most 10s (hint: --jitter 1ms)")?;
        let usual = "--sync must be at most 1s, because it is the usual duration of a sync";
        let long = self.sync.unwrap_or(Span(Duration::ZERO));
        require(
            at_most(self.sync, 1),
            &format!("{usual} (hint: for rare long ones, --stall {long} --stalls 1, or --metrics)"),
        )?;
        require(at_most(self.sync_jitter, 1), "--sync-jitter must be at most 1s (hint: --sync-jitter 1ms)")?;
        require(at_most(self.rtt, 60), "--rtt must be at most 60s (hint: --rtt 1ms)")?;
        require(
            self.target_outage.is_none_or(|target| !target.0.is_zero()),
            "--target-outage must be above 0 (hint: --target-outage 500ms)",
        )
    }

    /// Checks the arguments and reads their files. `options` are those of `--option`.
    pub fn plan(&self, options: Options) -> Result<Plan, Error> {
        self.check_ranges()?;
        let measurements = self.measured.read().map_err(crate::error::of_measured)?;
        let has_syncs = measurements.as_ref().is_some_and(|all| all.syncs.count() > 0.0);
        require(
            !has_syncs || self.sync.or(self.sync_jitter).is_none(),
            "the files have syncs (hint: omit --sync and --sync-jitter)",
        )?;
        let measured_system =
            measurements.as_ref().and_then(Measurements::system).filter(|_| self.adaptor.is_none());
        let name = self.system.as_deref().or(measured_system).unwrap_or("rafture");
        let (bare_name, version) = package::split(name);
        let vendor = Vendor::of(bare_name);
        let stand_in = vendor.and_then(|vendor| vendor.stand_in);
        let name = stand_in.unwrap_or(name);
        let system = systems::configured(name, &options).map_err(Error::Argument)?;
        let usual_nodes = system.profile().guarantees.cluster_sizes.first().copied().unwrap_or(NODES);
        let group =
            Tuned::of(&*system, self.group.as_deref(), self.nodes.unwrap_or(usual_nodes), !self.real)?;
        let network =
            self.network(measurements.as_ref(), group.as_ref().map(|group| group.members).or(self.nodes))?;
        let limits = system.profile().timing_limits;
        require(
            !self.real || stand_in.is_none() || limits.is_none(),
            &format!(
                "`{bare_name}` can only be simulated (hint: omit --real, or give a description with `[timing]`)"
            ),
        )?;
        let is_simulated_only = self.sim || self.adaptor.is_some() || stand_in.is_some() && !self.real;
        let version = version.or(measurements.as_ref().and_then(|all| all.version.as_deref()));
        let versioned = vendor.or(measured_system.and_then(Vendor::of)).zip(version);
        let usual_pre_vote = versioned
            .map(|(vendor, version)| vendor.has_pre_vote(version))
            .or(limits.map(|limits| limits.pre_vote));
        let target = match (self.target_outage, self.target_false_elections) {
            (Some(Span(outage)), _) => Target::OutageMs(milliseconds(outage)),
            (None, rate) => Target::FalseElectionsPerHour(rate.unwrap_or(1.0 / 24.0)),
        };
        let highest_ms = limits.map(|limits| milliseconds(limits.shortest.1));
        let floor =
            Floor::new(vendor, network.round_trip_ms_max(), measurements.as_ref(), target, highest_ms);
        let timing = |range: &Range| candidates::timing(&*system, self.heartbeat, *range);
        let mut candidates = match &self.candidates[..] {
            [] => candidates::ladder(&*system, self.heartbeat, floor)?,
            ranges => ranges.iter().map(timing).collect::<Result<_, _>>()?,
        };
        candidates.dedup();
        let default = system.profile().default_timing.filter(|_| self.adaptor.is_none());
        let default =
            stand_in.and(vendor).map(|vendor| vendor.default).or(default.as_ref().map(reported_timing));
        let current = self.measured.current.as_ref().map(timing).transpose()?;
        let failures: Vec<FailureKind> =
            FailureKind::ALL.into_iter().filter(|failure| self.failures.contains(failure)).collect();
        let each = self.simulated_trials.map(|all| all.div_ceil(failures.len() as u64));
        // The cost of a trial grows with the square of the nodes.
        let affordable = (SIMULATED_TRIALS * NODES.pow(2) as u64 / network.nodes().pow(2) as u64)
            .clamp(ADAPTOR_TRIALS, SIMULATED_TRIALS);
        let usual = if self.adaptor.is_some() { ADAPTOR_TRIALS } else { affordable };
        let steady_trials = self.trials.filter(|_| is_simulated_only).unwrap_or(usual);
        let usual_trials = match target {
            _ if limits.is_some() => DESCRIBED_TRIALS,
            Target::OutageMs(_) => DECIDING_TRIALS,
            Target::FalseElectionsPerHour(_) => TRIALS,
        };
        let plan = Plan {
            is_simulated_only,
            group,
            vendor,
            floor,
            is_named: !self.candidates.is_empty(),
            pre_vote: self.pre_vote.or(usual_pre_vote).unwrap_or(true),
            system_name: name.to_owned(),
            current: current.or(default),
            remote: self.remote(network.nodes())?,
            measurements,
            candidates,
            default,
            network,
            failures,
            target,
            stalls: Stalls { per_hour: self.stalls.unwrap_or(STALLS), mean: self.stall.0 },
            trials: self.trials.unwrap_or(usual_trials),
            simulated_trials: each.unwrap_or(steady_trials),
            steady_trials,
            options,
            system,
        };
        for timing in plan.candidates.iter().chain(&plan.current) {
            let impossible =
                |why| Error::Argument(format!("{why} (hint: other --candidates, or another --heartbeat)"));
            plan.timing_config(timing).map_err(impossible)?;
        }
        Ok(plan)
    }

    pub(super) fn names_system(&self) -> bool {
        self.system.is_some() || self.adaptor.is_some()
    }

    pub(super) fn gives_network(&self) -> bool {
        self.rtt.is_some() || self.matrix.is_some() || !self.hosts.is_empty()
    }

    fn remote(&self, nodes: usize) -> Result<Vec<usize>, Error> {
        let number = |name: &String| {
            let number: usize = name.trim().trim_start_matches('n').parse().unwrap_or(0);
            let hint = format!("n2 to n{nodes}; n1 is the leader that fails");
            require((2..=nodes).contains(&number), &format!("`{name}` cannot be remote (hint: {hint})"))?;
            Ok(number - 1)
        };
        self.remote.iter().map(number).collect()
    }

    fn network(&self, measurements: Option<&Measurements>, asked: Option<usize>) -> Result<Network, Error> {
        let (jitter, loss) = (self.jitter.map(|jitter| jitter.0), self.loss.unwrap_or(0.0));
        let measured =
            measurements.and_then(|all| Some((all.models[0].round_trips.as_ref()?, all.loss.unwrap_or(0.0))));
        let is_given = self.gives_network() || self.jitter.is_some();
        require(
            measured.is_none() || !is_given,
            "the files have round trips (hint: omit --rtt, --jitter, --matrix and --hosts)",
        )?;
        let nodes = asked.unwrap_or(NODES);
        let network = if let Some((round_trips, lost)) = &measured {
            Network::like(nodes, round_trips, loss.max(lost.min(0.9)))
        } else if let Some(matrix) = &self.matrix {
            Network::matrix(matrix, jitter.unwrap_or_default(), loss)?
        } else if self.hosts.is_empty() {
            Network::uniform(nodes, self.rtt.map_or(RTT, |rtt| rtt.0), jitter.unwrap_or_default(), loss)
        } else {
            let count = self.hosts.len();
            let too_few = format!("--hosts has {count} servers (hint: one for each node, at least 3)");
            require(count >= 3, &too_few)?;
            Network::measured(&self.hosts, jitter, loss)?
        };
        let count = network.nodes();
        require(
            asked.is_none() || nodes == count,
            &format!("--nodes {nodes} does not fit: the network has {count} nodes (hint: omit --nodes)"),
        )?;
        require(
            (3..=50).contains(&count),
            &format!("a cluster of {count} nodes is not possible here: 3 to 50 (hint: --nodes 5)"),
        )?;
        Ok(network)
    }
}

/// Accepts the names of all kinds of failures.
fn failure() -> impl TypedValueParser<Value = FailureKind> {
    // The JSON record calls a partition `cut-off`.
    let value = |failure: FailureKind| match failure {
        FailureKind::CutOff => PossibleValue::new("partition"),
        FailureKind::Kill | FailureKind::Pause | FailureKind::Slow => PossibleValue::new(failure.name()),
    };
    let find = move |name: String| FailureKind::ALL.into_iter().find(|&one| value(one).matches(&name, false));
    PossibleValuesParser::new(FailureKind::ALL.map(value)).try_map(move |name| find(name).ok_or("unknown"))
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
}
