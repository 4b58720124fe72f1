//! `rafture bench`: throughput and latency without faults, for several systems side by side.
//!
//! All clusters run from start to end, and only one of them has load at a time, in turns. So whatever else the machine does
//! slows all systems in the same way. Nodes are plain processes on loopback addresses; their data is on one disk.

use std::fmt::Write as _;
use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::{Args, ValueEnum};
use nix::sys::statfs::{TMPFS_MAGIC, statfs};
use procfs::ProcResult;
use rafture_checker::verdict::Verdict;
use rafture_nemesis::disk::{self, Disks};
use rafture_nemesis::hosts::ports;
use rafture_nemesis::process::{Process, Spawner};
use rafture_reports::measure::median;
use rafture_runner::launcher::{self, layout, node_spec};
use rafture_workloads::bench::{BenchConnection, BenchLoad, Mix, Slice, connect, drive, fill};
use rafture_workloads::systems::{self, Layout, Options, Status, System};
use serde_json::{Map, Value, json};

use crate::duration::{Range, Span};
use crate::error::{Error, require};
use crate::interrupt;

const LEADER_TIMEOUT: Duration = Duration::from_secs(20);
/// Share of each turn that is not measured, at its start.
const WARM_UP: f64 = 0.1;
const WARM_UP_MIN: Duration = Duration::from_millis(200);
/// Most operations that an open loop has under way at once.
const OPEN_LOOP_CLIENTS: usize = 512;
/// Connections that write the first value of every key.
const FILL_CLIENTS: usize = 64;

/// Measure throughput and latency without faults, for several systems side by side
#[derive(Debug, Args)]
pub(crate) struct BenchArguments {
    /// Systems to measure, comma-separated
    #[arg(long, default_value = "rafture", value_delimiter = ',', value_name = "NAMES")]
    system: Vec<String>,
    /// Kind of operations
    #[arg(long, default_value = "write")]
    f: F,
    /// Number of clients, each with one operation at a time
    #[arg(long, default_value_t = 32, value_name = "COUNT")]
    concurrency: usize,
    /// Operations per second (open loop) [default: closed loop]
    #[arg(long, value_name = "PER SECOND")]
    rate: Option<f64>,
    /// Size of a value
    #[arg(long, default_value_t = 256, value_name = "BYTES")]
    value_size: usize,
    /// Number of keys
    #[arg(long, default_value_t = 10_000, value_name = "COUNT")]
    keys: usize,
    /// Measured time for each system
    #[arg(long, default_value = "10s", value_name = "DURATION")]
    time_limit: Span,
    /// Number of turns into which this time is divided
    #[arg(long, default_value_t = 5, value_name = "COUNT")]
    rounds: u32,
    /// Nodes of each cluster
    #[arg(long, default_value_t = 3)]
    nodes: usize,
    /// Seed of the operations, their times and the election timeouts
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Range of election timeouts; the default is long, so that load alone does not cause an election
    #[arg(long, default_value = "1s..2s", value_name = "RANGE")]
    election_timeout: Range,
    /// Time between two heartbeats of a leader
    #[arg(long, default_value = "100ms", value_name = "DURATION")]
    heartbeat: Span,
    /// Measure each system also on the file system that injects disk faults
    #[arg(long)]
    mounted: bool,
    /// Folder for temporary data, on the disk to measure
    #[arg(long, default_value = ".")]
    folder: PathBuf,
    /// Print one JSON object on one line
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum F {
    Write,
    Read,
    Mixed,
}

struct BenchCluster {
    name: String,
    system: Box<dyn System>,
    layout: Layout,
    /// None before it is started.
    processes: Vec<Process>,
    connections: Vec<Arc<dyn BenchConnection>>,
    /// One for each turn.
    slices: Vec<Slice>,
    /// CPU seconds that the nodes used during the turns.
    nodes_cpu_s: f64,
    clients_cpu_s: f64,
    /// The last field, because the processes must end before the disks are unmounted.
    _disks: Option<Disks>,
}

/// Measures all systems and prints the results.
pub(crate) fn bench(arguments: &BenchArguments) -> Result<Verdict, Error> {
    check(arguments)?;
    let folder = arguments.folder.canonicalize().map_err(|source| {
        let hint = " (hint: --folder names a folder for the nodes' data)";
        Error::UnreadableFile(arguments.folder.clone(), source, hint)
    })?;
    if statfs(&folder).is_ok_and(|found| found.filesystem_type() == TMPFS_MAGIC) {
        tracing::warn!("`{}` is in memory, where a sync costs nothing (hint: --folder)", folder.display());
    }
    let folder = tempfile::Builder::new().prefix(".rafture-bench-").tempdir_in(folder)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let clusters = runtime.block_on(async {
        tokio::select! {
            clusters = measure(arguments, folder.path()) => clusters,
            () = interrupt::interrupted() => Err(Error::Interrupted),
        }
    })?;
    match arguments.json {
        true => println!("{}", as_json(&clusters)),
        false => print!("{}", as_table(arguments, &clusters)),
    }
    Ok(Verdict::Valid)
}

fn check(arguments: &BenchArguments) -> Result<(), Error> {
    let in_range = |name: &str, value: usize, max: usize, hint: &str| {
        let message = format!("`--{name}` must be 1 to {max} (hint: --{name} {hint})");
        require((1..=max).contains(&value), &message)
    };
    in_range("concurrency", arguments.concurrency, 4096, "32")?;
    in_range("value-size", arguments.value_size, 1 << 20, "256")?;
    in_range("keys", arguments.keys, 10_000_000, "10000")?;
    in_range("rounds", arguments.rounds as usize, 1000, "5")?;
    in_range("nodes", arguments.nodes, 50, "3")?;
    let rate = arguments.rate.unwrap_or(1.0);
    require(rate > 0.0 && rate.is_finite(), "`--rate` must be more than 0 (hint: --rate 1000)")?;
    let is_long_enough = arguments.time_limit.0 >= Duration::from_millis(100);
    require(is_long_enough, "`--time-limit` must be at least 100ms (hint: --time-limit 10s)")?;
    require(
        !arguments.heartbeat.0.is_zero() && arguments.heartbeat.0 < arguments.election_timeout.low,
        "`--heartbeat` must be shorter than the election timeout (hint: a tenth of it)",
    )?;
    if let Some(missing) = disk::missing_requirement().filter(|_| arguments.mounted) {
        return Err(Error::MissingRequirement(format!("`--mounted` cannot run here: {missing}")));
    }
    for name in &arguments.system {
        crate::run::packages::install_system(name)?;
        let system = systems::named(name).map_err(Error::Argument)?;
        crate::run::warn(system.profile().warnings.clone());
        if let Some(missing) = system.missing_requirement() {
            return Err(Error::MissingRequirement(format!("`{name}` cannot run here: {missing}")));
        }
    }
    Ok(())
}

async fn measure(arguments: &BenchArguments, folder: &Path) -> Result<Vec<BenchCluster>, Error> {
    let load = BenchLoad {
        mix: match arguments.f {
            F::Write => Mix::Write,
            F::Read => Mix::Read,
            F::Mixed => Mix::Mixed,
        },
        rate: arguments.rate,
        value_size: arguments.value_size,
        keys: arguments.keys,
        seed: arguments.seed,
    };
    // Mount before the spawner starts its thread: nodes see only what is mounted by then.
    let mut clusters = set_up(arguments, folder)?;
    let spawner = Spawner::start()?;
    for cluster in &mut clusters {
        cluster.start(arguments, &spawner).await?;
    }
    for cluster in &mut clusters {
        cluster.prepare(arguments, &load).await?;
    }
    let turn = arguments.time_limit.0 / arguments.rounds;
    let warm_up = turn.mul_f64(WARM_UP).max(WARM_UP_MIN);
    for round in 1..=arguments.rounds {
        for cluster in &mut clusters {
            let throughput = cluster.measure_turn(&load, warm_up, turn).await?;
            tracing::info!("round {round} of {}: {} {throughput:.0}/s", arguments.rounds, cluster.name);
        }
    }
    Ok(clusters)
}

/// One cluster for each system, or two with `--mounted`. A system that is named twice is measured twice.
fn set_up(arguments: &BenchArguments, folder: &Path) -> Result<Vec<BenchCluster>, Error> {
    let mut clusters: Vec<BenchCluster> = Vec::new();
    for system in &arguments.system {
        for is_mounted in [true, false].into_iter().filter(|is_mounted| arguments.mounted || !is_mounted) {
            let base = if is_mounted { format!("{system}-mounted") } else { system.clone() };
            let numbered = (2..).map(|number| format!("{base}-{number}"));
            let is_free = |name: &String| clusters.iter().all(|cluster| cluster.name != *name);
            let name = std::iter::once(base.clone()).chain(numbered).find(is_free).expect("it is endless");
            let layout = loopback_layout(arguments.nodes, &folder.join(clusters.len().to_string()))?;
            let folders: Vec<PathBuf> = layout.nodes.iter().map(|place| place.folder.clone()).collect();
            let disks = is_mounted.then(|| Disks::open(&folders)).transpose()?;
            let system = systems::configured(system, &Options::new()).map_err(Error::Argument)?;
            clusters.push(BenchCluster {
                name,
                system,
                layout,
                processes: Vec::new(),
                connections: Vec::new(),
                slices: Vec::new(),
                nodes_cpu_s: 0.0,
                clients_cpu_s: 0.0,
                _disks: disks,
            });
        }
    }
    Ok(clusters)
}

/// Free loopback addresses for a cluster. If another program takes one before the node does, the node reports it.
fn loopback_layout(nodes: usize, folder: &Path) -> std::io::Result<Layout> {
    let held = ports::hold(2 * nodes)?;
    let addresses: Vec<SocketAddr> = held.iter().map(TcpListener::local_addr).collect::<Result<_, _>>()?;
    let (clients, peers) = addresses.split_at(nodes);
    Ok(layout(nodes, folder, |node| (clients[node], peers[node], peers.to_vec())))
}

impl BenchCluster {
    async fn start(&mut self, arguments: &BenchArguments, spawner: &Spawner) -> Result<(), Error> {
        let timeout = (arguments.election_timeout.low, arguments.election_timeout.high);
        let rafture = std::env::current_exe()?;
        let settings = launcher::settings(&rafture, timeout, arguments.heartbeat.0, arguments.seed);
        let start = |node| {
            let spec = node_spec(&*self.system, node, &self.layout, &settings);
            self.processes.push(Process::start(&spec, "", None, None, spawner)?);
            Ok(())
        };
        launcher::start_nodes(&*self.system, &self.layout, start).await
    }

    /// Waits for a leader, writes every key, and connects the clients to the leader.
    async fn prepare(&mut self, arguments: &BenchArguments, load: &BenchLoad) -> Result<(), Error> {
        let find_leader = |statuses: &[Option<Status>]| {
            check_alive(&mut self.processes).map(|()| systems::leader_of(statuses))
        };
        let ready = launcher::await_ready(&*self.system, &self.layout, None, LEADER_TIMEOUT, find_leader);
        let (leader, _) = ready.await.map_err(|error| self.failure(&error.to_string()))?;
        let place = &self.layout.nodes[leader];
        let connect = async |clients| {
            let connected = connect(&*self.system, place, clients).await;
            connected.map_err(|error| self.failure(&format!("cannot connect: {error}")))
        };
        let filled = fill(&connect(FILL_CLIENTS).await?, load).await;
        filled.map_err(|error| self.failure(&format!("cannot write: {error}")))?;
        let clients = if arguments.rate.is_some() { OPEN_LOOP_CLIENTS } else { arguments.concurrency };
        self.connections = connect(clients).await?;
        Ok(())
    }

    /// Applies the load for one turn. Returns the operations per second.
    async fn measure_turn(
        &mut self,
        load: &BenchLoad,
        warm_up: Duration,
        duration: Duration,
    ) -> Result<f64, Error> {
        // Write what other clusters left in the page cache now, not during this turn.
        let folder = std::fs::File::open(&self.layout.nodes[0].folder)?;
        nix::unistd::syncfs(&folder).map_err(std::io::Error::from)?;
        let before = (self.read_nodes_cpu_s(), cpu_seconds(procfs::process::Process::myself()));
        let slice = drive(&self.connections, load, warm_up, duration).await;
        let measured_share = duration.as_secs_f64() / (warm_up + duration).as_secs_f64();
        self.nodes_cpu_s += (self.read_nodes_cpu_s() - before.0) * measured_share;
        self.clients_cpu_s += (cpu_seconds(procfs::process::Process::myself()) - before.1) * measured_share;
        check_alive(&mut self.processes).map_err(|error| self.failure(&error.to_string()))?;
        if slice.ok == 0 {
            let error = slice.error.as_deref().unwrap_or("no answer");
            return Err(self.failure(&format!("no operation succeeded: {error}")));
        }
        let throughput = slice.throughput();
        self.slices.push(slice);
        Ok(throughput)
    }

    fn failure(&self, message: &str) -> Error {
        Error::Cluster(format!("{}: {message}", self.name))
    }

    fn read_nodes_cpu_s(&self) -> f64 {
        let process = |process: &Process| procfs::process::Process::new(process.id().cast_signed());
        self.processes.iter().map(process).map(cpu_seconds).sum()
    }

    /// All turns together.
    fn total(&self) -> Slice {
        let mut total = Slice::empty();
        self.slices.iter().for_each(|slice| total.add(slice));
        total
    }

    fn throughputs(&self) -> Vec<f64> {
        self.slices.iter().map(Slice::throughput).collect()
    }

    /// How many times as fast this cluster was as another, for each turn.
    fn ratios(&self, other: &BenchCluster) -> Vec<f64> {
        self.throughputs().iter().zip(other.throughputs()).map(|(own, other)| own / other).collect()
    }
}

fn check_alive(nodes: &mut [Process]) -> Result<(), Error> {
    let Some(node) = nodes.iter_mut().position(|node| node.ended().is_some()) else { return Ok(()) };
    Err(Error::Cluster(format!("n{} exited unexpectedly: {}", node + 1, nodes[node].log_tail())))
}

/// CPU seconds that a process has used; 0 if it has ended.
fn cpu_seconds(process: ProcResult<procfs::process::Process>) -> f64 {
    let stat = process.and_then(|process| process.stat());
    stat.map_or(0.0, |stat| (stat.utime + stat.stime) as f64 / procfs::ticks_per_second() as f64)
}

fn latency_ms(slice: &Slice, quantile: f64) -> f64 {
    slice.latency_us.value_at_quantile(quantile) as f64 / 1000.0
}

fn as_json(clusters: &[BenchCluster]) -> Value {
    let mut object = Map::new();
    for cluster in clusters {
        let total = cluster.total();
        let thousands = total.ok as f64 / 1000.0;
        let figures = json!({
            "throughput": total.throughput(),
            "p50_ms": latency_ms(&total, 0.5),
            "p99_ms": latency_ms(&total, 0.99),
            "p999_ms": latency_ms(&total, 0.999),
            "max_ms": total.latency_us.max() as f64 / 1000.0,
            "ok": total.ok,
            "errors": total.errors,
            "throughputs": cluster.throughputs(),
            "nodes_core_s_per_1000": cluster.nodes_cpu_s / thousands,
            "load_core_s_per_1000": cluster.clients_cpu_s / thousands,
        });
        object.insert(cluster.name.clone(), figures);
    }
    if let [first, others @ ..] = clusters {
        let ratio = |other: &BenchCluster| (other.name.clone(), json!(median(&first.ratios(other))));
        object.insert("ratio".into(), Value::Object(others.iter().map(ratio).collect()));
    }
    Value::Object(object)
}

fn as_table(arguments: &BenchArguments, clusters: &[BenchCluster]) -> String {
    let load = match arguments.rate {
        Some(rate) => format!("{rate} operations per second"),
        None => format!("{} clients", arguments.concurrency),
    };
    let BenchArguments { f, value_size, nodes, rounds, .. } = arguments;
    let mut text = format!("{f:?}, {load}, values of {value_size} bytes, {nodes} nodes, {rounds} turns\n");
    let range = |values: &[f64]| {
        values.iter().fold((f64::MAX, 0.0_f64), |(low, high), &value| (low.min(value), high.max(value)))
    };
    // Writing to a string cannot fail.
    let _ = writeln!(
        text,
        "{:<12} {:>9} {:>19} {:>8} {:>8} {:>8} {:>7}  CPU s per 1000 operations (nodes, clients)",
        "system", "ok/s", "turns min..max", "p50 ms", "p99 ms", "p99.9", "errors"
    );
    for cluster in clusters {
        let total = cluster.total();
        let (low, high) = range(&cluster.throughputs());
        let thousands = total.ok as f64 / 1000.0;
        let _ = writeln!(
            text,
            "{:<12} {:>9.0} {:>19} {:>8.2} {:>8.2} {:>8.2} {:>7}  {:.3}, {:.3}",
            cluster.name,
            total.throughput(),
            format!("{low:.0}..{high:.0}"),
            latency_ms(&total, 0.5),
            latency_ms(&total, 0.99),
            latency_ms(&total, 0.999),
            total.errors,
            cluster.nodes_cpu_s / thousands,
            cluster.clients_cpu_s / thousands,
        );
        if let Some(error) = &total.error {
            let _ = writeln!(text, "{:<12} first error: {error}", "");
        }
    }
    if let [first, others @ ..] = clusters {
        for other in others {
            let ratios = first.ratios(other);
            let (low, high) = range(&ratios);
            let _ = writeln!(
                text,
                "{} is {:.2} times as fast as {} (median of the turns, {low:.2} to {high:.2})",
                first.name,
                median(&ratios).unwrap_or_default(),
                other.name
            );
        }
    }
    text
}
