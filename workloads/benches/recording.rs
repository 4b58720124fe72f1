//! Measures the suite itself: how many operations per second its clients generate, dispatch and record if the system
//! answers at once. It uses the same clients, recorder, file and online check as `rafture run`.
//!
//! ```sh
//! cargo bench -p rafture-workloads --bench recording -- [--operations COUNT] [--clients COUNT] [--rounds COUNT] [--workload NAME]
//! ```

use std::collections::HashMap;
use std::error::Error;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use rafture_checker::online::OnlineChecker;
use rafture_workloads::history_writer::HistoryWriter;
use rafture_workloads::load::{Load, drive};
use rafture_workloads::operation::{Completion, Operation};
use rafture_workloads::recorder::Recorder;
use rafture_workloads::systems::{
    Boxed, Client, Launch, Layout, NodeLayout, Profile, Route, Settings, Status, System,
};
use rafture_workloads::workload;
use serde_json::Value;
use tokio::sync::watch;

const NODES: usize = 5;

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = std::env::args().collect();
    let value = |name: &str| {
        arguments.iter().position(|argument| argument == name).and_then(|at| arguments.get(at + 1))
    };
    let number = |name: &str, default: u64| value(name).map_or(Ok(default), |text| text.parse());
    let (operations, clients) = (number("--operations", 1_000_000)?, number("--clients", 64)?);
    let workload = value("--workload").map_or("register", String::as_str);
    let mut rates = Vec::new();
    for _ in 0..number("--rounds", 5)? {
        let rate = measure(operations, clients as usize, workload)?;
        println!("{rate:>9.0} operations per second, {} MiB at most", peak_memory_mib()?);
        rates.push(rate);
    }
    rates.sort_by(f64::total_cmp);
    println!("{:>9.0} is the median", rates[rates.len() / 2]);
    Ok(())
}

/// Operations per second, until all of them are in the file.
fn measure(operations: u64, clients: usize, workload: &str) -> Result<f64, Box<dyn Error>> {
    let folder = tempfile::tempdir()?;
    let workload = workload::find(workload)?;
    let start = Instant::now();
    let (halt, halted) = watch::channel(false);
    let online = OnlineChecker::for_model(workload.model());
    let recorder = Recorder::new(Arc::new(move || start.elapsed().as_nanos() as u64));
    let (path, checks) = (folder.path().join("history.jsonl"), vec![(workload.name().into(), online)]);
    let writer = HistoryWriter::start(&path, recorder.clone(), checks, halt)?;
    let load = Load { concurrency: clients, rate: None, operation_timeout: None, seed: 1, is_sparing: false };
    let (stop, stopped) = watch::channel(false);
    let layout = Arc::new(layout());
    let system = Ready { profile: Profile::new("ready", "answers at once"), stored: Arc::default() };
    let enough = async {
        while recorder.counts().ok < operations {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        stop.send_replace(true);
    };
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    runtime.block_on(async {
        tokio::join!(
            drive(&load, &system, &layout, std::slice::from_ref(&workload), &recorder, stopped),
            enough
        )
    });
    let done = recorder.counts().ok;
    writer.finish()?;
    let rate = done as f64 / start.elapsed().as_secs_f64();
    assert!(!*halted.borrow(), "the online check found a violation in a correct history");
    Ok(rate)
}

/// The most memory that this process ever had.
fn peak_memory_mib() -> Result<u64, Box<dyn Error>> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).ok_or("`VmHWM` is missing")?;
    Ok(line.trim().trim_end_matches(" kB").parse::<u64>()? / 1024)
}

fn layout() -> Layout {
    let nobody = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let node = |number: usize| NodeLayout {
        name: format!("n{number}"),
        client: nobody,
        peer: nobody,
        peers: vec![nobody; NODES],
        folder: PathBuf::new(),
        tokens: Arc::default(),
    };
    Layout { nodes: (1..=NODES).map(node).collect() }
}

/// A store in the memory of this process. Its clients answer without waiting.
struct Ready {
    profile: Profile,
    stored: Arc<Mutex<HashMap<String, Value>>>,
}

impl System for Ready {
    fn profile(&self) -> &Profile {
        &self.profile
    }

    fn missing_requirement(&self) -> Option<String> {
        None
    }

    fn supports(&self, operation: &Operation) -> bool {
        !operation.steps.is_empty()
    }

    fn launch(&self, _: usize, _: &Layout, _: &Settings) -> Launch {
        Launch::default()
    }

    fn status<'a>(&'a self, _: &'a NodeLayout, _: Duration) -> Boxed<'a, Option<Status>> {
        Box::pin(std::future::ready(None))
    }

    fn client(&self, _: Arc<Layout>, route: Route) -> Box<dyn Client> {
        let (Route::Leader(node) | Route::Fixed(node)) = route;
        Box::new(ReadyClient { node, stored: Arc::clone(&self.stored) })
    }
}

struct ReadyClient {
    node: usize,
    stored: Arc<Mutex<HashMap<String, Value>>>,
}

impl ReadyClient {
    fn carry_out(&self, operation: &Operation) -> Completion {
        let mut stored = self.stored.lock().unwrap_or_else(PoisonError::into_inner);
        let mut results = Vec::with_capacity(operation.steps.len());
        for step in &operation.steps {
            let value = match stored.get_mut(&step.key) {
                Some(value) => value,
                None => stored.entry(step.key.clone()).or_default(),
            };
            match step.access.apply(value) {
                Ok(result) => results.push(result),
                Err(_) => return Completion::Fail("another value".into()),
            }
        }
        operation.succeed(results)
    }
}

impl Client for ReadyClient {
    fn node(&self) -> usize {
        self.node
    }

    fn invoke<'a>(
        &'a mut self,
        operation: &'a Operation,
        _: tokio::time::Instant,
    ) -> Boxed<'a, (Completion, usize)> {
        Box::pin(std::future::ready((self.carry_out(operation), self.node)))
    }
}
