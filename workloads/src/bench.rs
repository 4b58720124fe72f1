//! Load without faults and without a history: the throughput and latency of a system.
//!
//! The clients share the machine with the system, so they do as little as possible: bytes out, bytes in, one number into a
//! histogram. Loops are closed or open, as in [`crate::load`].

use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{LocalBoxFuture, try_join_all};
use hdrhistogram::Histogram;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::task::{JoinSet, LocalSet};
use tokio::time::{Instant, sleep_until};

use crate::systems::{Boxed, NodeLayout, System};

/// Longer latencies count as this one, in microseconds.
const LATENCY_MAX_US: u64 = 60_000_000;

/// Clients that share a connection, in every system. Programs that want speed send the requests of many users over few
/// connections.
const CLIENTS_PER_CONNECTION: usize = 16;

/// The resolution of the runtime's timers.
const TIMER_TICK: Duration = Duration::from_millis(1);

/// A connection to the leader that several clients share.
pub trait BenchConnection: Send + Sync {
    /// Writes a value.
    ///
    /// # Errors
    /// The error of the system, or of the connection.
    fn put<'a>(&'a self, key: &'a str, value: &'a Bytes) -> Boxed<'a, Result<(), String>>;
    /// Reads a value with a linearizable read.
    ///
    /// # Errors
    /// The error of the system or of the connection, or that the key has no value.
    fn get<'a>(&'a self, key: &'a str) -> Boxed<'a, Result<(), String>>;
}

/// The kinds of operations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mix {
    /// Only writes.
    Write,
    /// Only reads.
    Read,
    /// Half reads, half writes.
    Mixed,
}

/// The load on a system.
#[derive(Debug, Clone)]
pub struct BenchLoad {
    /// The kinds of operations.
    pub mix: Mix,
    /// Operations per second. If set, the loop is open.
    pub rate: Option<f64>,
    /// Bytes of a value.
    pub value_size: usize,
    /// Number of keys. Each is equally likely.
    pub keys: usize,
    /// Decides which operations are sent, and when.
    pub seed: u64,
}

/// The results of one slice of time.
#[derive(Debug, Clone)]
pub struct Slice {
    /// Successful operations that ended within the slice.
    pub ok: u64,
    /// Failed operations.
    pub errors: u64,
    /// The first error.
    pub error: Option<String>,
    /// Latencies of successful operations in microseconds.
    pub latency_us: Histogram<u64>,
    /// The length of the slice.
    pub lasted: Duration,
}

impl Slice {
    /// A slice without results.
    pub fn empty() -> Slice {
        let latency_us = Histogram::new_with_bounds(1, LATENCY_MAX_US, 3).expect("the bounds are in order");
        Slice { ok: 0, errors: 0, error: None, latency_us, lasted: Duration::ZERO }
    }

    /// Adds the results of another slice.
    pub fn add(&mut self, other: &Slice) {
        self.ok += other.ok;
        self.errors += other.errors;
        self.error = self.error.take().or_else(|| other.error.clone());
        self.latency_us.add(&other.latency_us).expect("both have the same bounds");
        self.lasted += other.lasted;
    }

    /// Successful operations per second.
    pub fn throughput(&self) -> f64 {
        self.ok as f64 / self.lasted.as_secs_f64().max(1e-9)
    }

    fn count(&mut self, started: Instant, result: Result<(), String>) {
        match result {
            Ok(()) => {
                self.ok += 1;
                self.latency_us.saturating_record((started.elapsed().as_micros() as u64).max(1));
            }
            Err(error) => {
                self.errors += 1;
                self.error.get_or_insert(error);
            }
        }
    }
}

/// Connects `count` clients to one node.
///
/// # Errors
/// If the node cannot be reached, or the system has no connections for benchmarks.
pub async fn connect(
    system: &dyn System,
    node: &NodeLayout,
    count: usize,
) -> Result<Vec<Arc<dyn BenchConnection>>, String> {
    let missing = || format!("`{}` has no client for benchmarks", system.name());
    let system = system.measurable().ok_or_else(missing)?;
    let needed = count.div_ceil(CLIENTS_PER_CONNECTION);
    let connections = try_join_all((0..needed).map(|_| system.bench_connection(node))).await?;
    Ok(connections.iter().cycle().take(count).cloned().collect())
}

fn key(number: usize) -> String {
    format!("key:{number:010}")
}

/// Writes a value to every key, so that reads find one.
///
/// # Errors
/// The first write that fails.
pub async fn fill(connections: &[Arc<dyn BenchConnection>], load: &BenchLoad) -> Result<(), String> {
    let value = Bytes::from(vec![b'v'; load.value_size]);
    let count = connections.len();
    let shares = connections.iter().enumerate().map(|(share, connection)| {
        let value = value.clone();
        async move {
            for number in (share..load.keys).step_by(count) {
                connection.put(&key(number), &value).await?;
            }
            Ok(())
        }
    });
    try_join_all(shares).await.map(drop)
}

/// Sends operations to a system: first for `warm_up`, which is not counted, then for `lasts`.
pub async fn drive(
    connections: &[Arc<dyn BenchConnection>],
    load: &BenchLoad,
    warm_up: Duration,
    lasts: Duration,
) -> Slice {
    let start = Instant::now() + warm_up;
    let counted = start..start + lasts;
    let slice = Rc::new(RefCell::new(Slice::empty()));
    let clients = connections.iter().enumerate();
    let clients = clients.map(|(number, connection)| BenchClient::new(connection, load, number)).collect();
    run(clients, load, counted, &slice).await;
    let slice = Rc::try_unwrap(slice).expect("every client has ended").into_inner();
    Slice { lasted: lasts, ..slice }
}

/// The future is boxed so that it is compiled in this crate. An `async fn` is compiled in the crate that awaits it, which may not be
/// optimized.
fn run<'a>(
    clients: Vec<BenchClient>,
    load: &'a BenchLoad,
    counted: Range<Instant>,
    slice: &'a Rc<RefCell<Slice>>,
) -> LocalBoxFuture<'a, ()> {
    let run = async move {
        match load.rate {
            None => closed(clients, counted, slice).await,
            Some(rate) => open(clients, load.seed, rate, counted, slice).await,
        }
    };
    Box::pin(async { LocalSet::new().run_until(run).await })
}

struct BenchClient {
    connection: Arc<dyn BenchConnection>,
    mix: Mix,
    keys: usize,
    value: Bytes,
    random: ChaCha8Rng,
}

impl BenchClient {
    fn new(connection: &Arc<dyn BenchConnection>, load: &BenchLoad, number: usize) -> BenchClient {
        let mut random = ChaCha8Rng::seed_from_u64(load.seed);
        random.set_stream(number as u64 + 1);
        let value = Bytes::from(vec![b'v'; load.value_size]);
        let connection = Arc::clone(connection);
        BenchClient { connection, mix: load.mix, keys: load.keys, value, random }
    }

    async fn operate(&mut self) -> Result<(), String> {
        let key = key(self.random.random_range(0..self.keys));
        let writes = match self.mix {
            Mix::Write => true,
            Mix::Read => false,
            Mix::Mixed => self.random.random_bool(0.5),
        };
        match writes {
            true => self.connection.put(&key, &self.value).await,
            false => self.connection.get(&key).await,
        }
    }
}

/// Operations that end within `counted` count.
async fn closed(clients: Vec<BenchClient>, counted: Range<Instant>, slice: &Rc<RefCell<Slice>>) {
    let mut tasks = JoinSet::new();
    for mut client in clients {
        let (counted, slice) = (counted.clone(), Rc::clone(slice));
        tasks.spawn_local(async move {
            while Instant::now() < counted.end {
                let started = Instant::now();
                let result = client.operate().await;
                let failed = result.is_err();
                if counted.contains(&Instant::now()) {
                    slice.borrow_mut().count(started, result);
                }
                if failed {
                    // A broken connection fails again at once.
                    tokio::time::sleep(Duration::from_millis(1)).await;
                }
            }
        });
    }
    tasks.join_all().await;
}

async fn open(
    clients: Vec<BenchClient>,
    seed: u64,
    rate: f64,
    counted: Range<Instant>,
    slice: &Rc<RefCell<Slice>>,
) {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let (free, mut idle) = tokio::sync::mpsc::unbounded_channel();
    clients.into_iter().for_each(|client| drop(free.send(client)));
    let mut due = Instant::now();
    while due < counted.end {
        wait_until(due).await;
        // If all are busy, the operation waits, and its waiting counts.
        let mut client = idle.recv().await.expect("there is a sender");
        let (started, free, slice) = (due, free.clone(), Rc::clone(slice));
        let is_counted = counted.contains(&started);
        tokio::task::spawn_local(async move {
            let result = client.operate().await;
            // The scheduled start decides whether an operation counts.
            if is_counted {
                slice.borrow_mut().count(started, result);
            }
            let _ = free.send(client);
        });
        // Independent arrivals: exponential gaps.
        due += Duration::from_secs_f64(-(1.0 - random.random::<f64>()).ln() / rate);
    }
    // Each open operation has a sender, so the channel closes when all have ended.
    drop(free);
    while idle.recv().await.is_some() {}
}

/// Waits until `due`, exact to the microsecond. The runtime's timers are exact to the millisecond only, and the latency of a
/// fast system is less than that.
async fn wait_until(due: Instant) {
    if due.saturating_duration_since(Instant::now()) > 2 * TIMER_TICK {
        sleep_until(due - 2 * TIMER_TICK).await;
    }
    while Instant::now() < due {
        tokio::task::yield_now().await;
        std::thread::yield_now();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;

    /// A connection on which one write is slow: the one that brings the counter to 0.
    struct Stalling(AtomicU32);

    impl BenchConnection for Stalling {
        fn put<'a>(&'a self, _: &'a str, _: &'a Bytes) -> Boxed<'a, Result<(), String>> {
            let stalls = self.0.fetch_sub(1, Ordering::Relaxed) == 1;
            Box::pin(async move {
                tokio::time::sleep(Duration::from_millis(if stalls { 300 } else { 1 })).await;
                Ok(())
            })
        }

        fn get<'a>(&'a self, key: &'a str) -> Boxed<'a, Result<(), String>> {
            Box::pin(async move { Err(format!("there is no {key}")) })
        }
    }

    fn load(rate: Option<f64>, mix: Mix) -> BenchLoad {
        BenchLoad { mix, rate, value_size: 8, keys: 10, seed: 1 }
    }

    fn measure(load: &BenchLoad) -> Slice {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        let connections: Vec<Arc<dyn BenchConnection>> = vec![Arc::new(Stalling(AtomicU32::new(20)))];
        runtime.block_on(drive(&connections, load, Duration::ZERO, Duration::from_millis(800)))
    }

    /// A single client stalls once, for 300 ms. A closed loop sees one slow operation. An open loop also sees those that
    /// should have started in the meantime.
    #[test]
    fn an_open_loop_counts_operations_that_had_to_wait() {
        let slow = |slice: &Slice| {
            let all = slice.latency_us.iter_recorded();
            all.filter(|value| value.value_iterated_to() > 50_000)
                .map(|value| value.count_at_value())
                .sum::<u64>()
        };
        let closed = measure(&load(None, Mix::Write));
        // The machine may stall too.
        assert!((1..=10).contains(&slow(&closed)), "{} were slow", slow(&closed));
        let open = measure(&load(Some(200.0), Mix::Write));
        assert!(slow(&open) > 20, "{} of {} were slow", slow(&open), open.ok);
    }

    #[test]
    fn failed_operations_do_not_count_as_throughput() {
        let failing = measure(&load(None, Mix::Read));
        assert_eq!(failing.ok, 0);
        assert!(
            failing.errors > 10 && failing.error.is_some_and(|error| error.starts_with("there is no key:"))
        );
    }
}
