//! Keys whose last write is never overwritten, so that the end of a run can tell a lost write from a late read.
//!
//! A register of the workload is soon overwritten. If a read has missed one of its writes, nobody can ask for that write again. So one more
//! client writes keys of its own during the whole run, and reads them at the end. They are not in the history.
//! Half of the keys get another value first, because a store may lose only the writes that replace a value.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{LocalBoxFuture, join_all};
use rafture_checker::sorting::SharedSort;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use crate::operation::{Completion, Operation};
use crate::operation_timeout::OperationTimeout;
use crate::recorder::Recorder;
use crate::systems::{Boxed, Client, Layout, Route, System};

/// The shortest time between two keys. Then 15 s of load give 500 keys, which show a loss of 1 % in 99 of 100 runs.
const INTERVAL: Duration = Duration::from_millis(30);
/// The same for a system that bears few connections.
const SPARING_INTERVAL: Duration = Duration::from_millis(60);
/// A long run spreads so many keys over its time, so that it needs only a moment to read them.
const KEYS_MAX: u32 = 1000;
/// So many keys follow a write of the workload. None comes by itself, because some bugs need an idle cluster.
const KEYS_PER_CHANGE: u64 = 2;
/// After a burst of the workload, at most so many keys follow.
const DUE_MAX: u64 = 8;
/// A run with a wrong answer adds keys until it has this many, for at most [`ADDING_TIME`].
const KEYS_ENOUGH: usize = 500;
const ADDING_TIME: Duration = Duration::from_secs(2);
/// The keys look like those of the workloads, which a server may parse. Their numbers are far beyond those.
const FIRST_KEY: u64 = 1000;
/// The first value of a key that gets two. All values are below those of the workloads, so none can be taken for one of theirs.
const REPLACED: u64 = 999;
/// If so many keys were tried in vain, the report says that the system did not take them.
const REFUSALS_MIN: u64 = 10;
/// A pause of this length may have been an outage.
const PAUSE_MIN: Duration = Duration::from_millis(150);
/// The timeout of the reads at the end.
const TIMEOUT: Duration = Duration::from_secs(2);
/// The pause before the keys that are missing are read again.
const PAUSE: Duration = Duration::from_millis(40);
/// A missing key is read for this long even if its limit is over, because a store may give stale answers at random.
const WATCH_TIME_MIN: Duration = Duration::from_secs(3);
/// So many clients read at once, unless each of them would be a process.
const READERS: usize = 4;
/// So many of the missing keys are read again and again at each node.
const WATCHED_MAX: usize = 20;

/// The client that writes the keys.
pub struct WriteOnce<'a> {
    system: &'a dyn System,
    layout: &'a Arc<Layout>,
    recorder: &'a Recorder,
    client: Box<dyn Client>,
    /// As for the load, so that a node that hangs costs few keys.
    timeout: OperationTimeout,
    /// How many keys were begun.
    count: u64,
    /// When a request has last succeeded.
    answered_ns: u64,
    /// Whether there was a pause or a failed request since the latest key was read.
    has_paused: bool,
    written: Vec<Written>,
}

/// The last write of a key, which the system has acknowledged.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Written {
    /// The key.
    pub key: String,
    /// Its value.
    pub value: u64,
    /// When the write was acknowledged, in nanoseconds since the start of the run.
    pub time_ns: u64,
    /// The node that acknowledged it.
    pub node: String,
    /// What a read has returned instead, if one has missed the write.
    pub instead: Option<Value>,
}

impl Written {
    /// Whether a read has returned a value that the key never had.
    pub fn has_phantom(&self) -> bool {
        self.instead.as_ref().is_some_and(|value| !value.is_null() && *value != REPLACED)
    }
}

/// What the reads at the end have shown.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Durability {
    /// The number of keys that a node has returned.
    pub kept: usize,
    /// Those of them that an earlier read had missed.
    pub late: Vec<Written>,
    /// The writes that no node has returned within the limit, in order.
    pub lost: Vec<Written>,
    /// The number of further writes that were missing. One lost write is enough, so the run has not waited for their limits.
    pub missing: usize,
    /// The number of keys whose reads got no answer.
    pub open: usize,
}

impl<'a> WriteOnce<'a> {
    /// Whether the system has registers.
    pub fn is_possible(system: &dyn System) -> bool {
        let key = format!("k{FIRST_KEY}");
        system.supports(&Operation::write(&key, 1)) && system.supports(&Operation::read(&key))
    }

    /// A client that has written nothing yet. `timeout` is that of the load, if it has a fixed one.
    pub fn new(
        system: &'a dyn System,
        layout: &'a Arc<Layout>,
        recorder: &'a Recorder,
        timeout: Option<Duration>,
    ) -> WriteOnce<'a> {
        let mut client = system.client(Arc::clone(layout), Route::Leader(0));
        client.allow_backoff();
        WriteOnce {
            system,
            layout,
            recorder,
            client,
            timeout: OperationTimeout::new(timeout),
            count: 0,
            answered_ns: 0,
            has_paused: false,
            written: Vec::new(),
        }
    }

    /// The same with keys that an earlier client has written. It should write no further ones.
    #[must_use]
    pub fn having(self, written: Vec<Written>) -> WriteOnce<'a> {
        WriteOnce { written, ..self }
    }

    /// Its keys so far, in the order of their writes.
    pub fn written(&self) -> &[Written] {
        &self.written
    }

    /// Writes keys beside a load of about this `length`, until `stop` is true.
    pub fn write(&mut self, length: Duration, mut stop: watch::Receiver<bool>) -> Boxed<'_, ()> {
        // The future is boxed so that it is compiled in this crate.
        Box::pin(async move {
            let shortest = if self.system.profile().needs_few_clients { SPARING_INTERVAL } else { INTERVAL };
            let mut ticks = interval(shortest.max(length / KEYS_MAX));
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            let writing = async {
                let (mut changes, mut due) = (0, 0);
                loop {
                    ticks.tick().await;
                    let earlier = std::mem::replace(&mut changes, self.recorder.changes());
                    due = DUE_MAX.min(due + KEYS_PER_CHANGE * (changes - earlier));
                    // It does not wait for a write of the workload, because a wrong read can end the run before that.
                    if due > 0 || self.recorder.has_served(self.answered_ns) {
                        self.look_back().await;
                    }
                    if due > 0 {
                        due -= 1;
                        self.write_key().await;
                    }
                }
            };
            tokio::select! {
                _ = writing => {}
                _ = stop.wait_for(|&stop| stop) => {}
            }
        })
    }

    /// Writes more keys at once. A run that ends at its first wrong answer may have too few to show a rare loss.
    pub fn add_keys(&mut self) -> Boxed<'_, ()> {
        Box::pin(async move {
            let deadline = Instant::now() + ADDING_TIME;
            self.look_back().await;
            for _ in (self.written.len()..KEYS_ENOUGH).take_while(|_| Instant::now() < deadline) {
                self.write_key().await;
            }
        })
    }

    /// A key with an unknown outcome is given up, because that write may take effect at any time.
    async fn write_key(&mut self) {
        let number = self.count;
        self.count += 1;
        let (key, mut last) = (format!("k{}", FIRST_KEY + number), None);
        // The choice has no period, so a store that drops each third write cannot always hit a first value.
        let replaced = (number.count_ones() % 2 == 1).then_some(REPLACED);
        for value in replaced.into_iter().chain([1 + number % (REPLACED - 1)]) {
            match self.send(&Operation::write(&key, value)).await {
                (Completion::Ok(_), node) => last = Some((value, self.answered_ns, node)),
                _ => return,
            }
            // The write may have waited for the end of an outage.
            self.look_back().await;
        }
        let Some((value, time_ns, node)) = last else { return };
        let node = self.layout.nodes[node].name.clone();
        self.written.push(Written { key, value, time_ns, node, instead: None });
    }

    /// A node may be late only just after a fault. So each pause is followed by reads of the latest key, until one gets an answer.
    async fn look_back(&mut self) {
        self.note_pause();
        let latest = self.written.last().filter(|_| self.has_paused);
        let Some(read) = latest.map(|write| Operation::read(&write.key)) else { return };
        if let ((Completion::Ok(value), _), Some(latest)) = (self.send(&read).await, self.written.last_mut())
        {
            self.has_paused = false;
            if value != latest.value {
                latest.instead = Some(value);
            }
        }
    }

    fn note_pause(&mut self) {
        self.has_paused |= self.recorder.now() > self.answered_ns + PAUSE_MIN.as_nanos() as u64;
    }

    async fn send(&mut self, operation: &Operation) -> (Completion, usize) {
        let began = Instant::now();
        let ended = self.client.invoke(operation, began + self.timeout.at(self.recorder.now())).await;
        self.note_pause();
        if let Completion::Ok(_) = ended.0 {
            self.answered_ns = self.recorder.now();
            self.timeout.learn(began.elapsed(), self.answered_ns);
        } else {
            self.has_paused = true;
        }
        ended
    }

    /// Reads all keys. `None` if no write was acknowledged, and too few were tried to say that the system refuses them.
    ///
    /// A write is lost if no node returns it within `limit` after both its acknowledgement and `calm_ns`, the end of the last fault.
    /// Reads that get no answer are repeated for `patience`.
    pub fn read(
        mut self,
        calm_ns: u64,
        limit: Duration,
        patience: Duration,
    ) -> LocalBoxFuture<'a, Option<Durability>> {
        Box::pin(async move {
            if self.written.is_empty() {
                return (self.count >= REFUSALS_MIN).then(Durability::default);
            }
            let (count, mut missing) = (self.written.len(), self.read_each(patience).await);
            // What is left there has got no answer.
            let mut found = Durability { open: self.written.len(), ..Durability::default() };
            missing.order_by_key(|write| write.time_ns);
            let nodes = 0..if missing.is_empty() { 0 } else { self.layout.nodes.len() };
            let mut clients = Vec::from_iter(nodes.map(|node| self.new_client(Route::Fixed(node))));
            let earliest_ns = self.recorder.now() + limit.min(WATCH_TIME_MIN).as_nanos() as u64;
            let due_ns =
                |write: &Written| earliest_ns.max(write.time_ns.max(calm_ns) + limit.as_nanos() as u64);
            let mut answered = Instant::now();
            while !missing.is_empty() && found.lost.is_empty() && answered.elapsed() < patience {
                let oldest = Vec::from_iter(missing.drain(..missing.len().min(WATCHED_MAX)));
                let began_ns = self.recorder.now();
                let answers =
                    join_all(clients.iter_mut().map(|client| read_all(&mut **client, &oldest))).await;
                let (late, mut watched) = (found.late.len(), Vec::new());
                for (place, write) in oldest.into_iter().enumerate() {
                    let values = Vec::from_iter(answers.iter().filter_map(|values| values.get(place)));
                    if !values.is_empty() {
                        answered = Instant::now();
                    }
                    match values.iter().any(|value| **value == write.value) {
                        true => found.late.push(write),
                        false if !values.is_empty() && began_ns >= due_ns(&write) => found.lost.push(write),
                        false => watched.push(write),
                    }
                }
                missing.splice(..0, watched);
                if found.late.len() == late && found.lost.is_empty() {
                    sleep(PAUSE).await;
                }
            }
            found.missing = missing.len();
            found.kept = count - found.open - found.missing - found.lost.len();
            Some(found)
        })
    }

    /// Reads each key until it gets one answer. Returns the writes that this read or an earlier one has missed.
    async fn read_each(&mut self, patience: Duration) -> Vec<Written> {
        let are_few =
            self.system.profile().needs_few_clients || !self.system.profile().client_command.is_empty();
        let (more, route) = (if are_few { 0 } else { READERS - 1 }, Route::Leader(self.client.node()));
        let mut others = Vec::from_iter((0..more).map(|_| self.new_client(route)));
        // The latest writes come first, because they are the most likely ones to be late.
        let unread = RefCell::new(VecDeque::from(std::mem::take(&mut self.written)));
        let read = async |client: &mut Box<dyn Client>| {
            let (mut missing, mut wasted) = (Vec::new(), Duration::ZERO);
            while wasted < patience {
                let Some(write) = unread.borrow_mut().pop_back() else { break };
                let began = Instant::now();
                match client.invoke(&Operation::read(&write.key), began + TIMEOUT.min(patience)).await.0 {
                    Completion::Ok(value) if value == write.value => {
                        missing.extend(write.instead.is_some().then_some(write));
                    }
                    Completion::Ok(value) => missing.push(Written { instead: Some(value), ..write }),
                    Completion::Fail(_) | Completion::Info(_) => {
                        sleep(INTERVAL).await;
                        unread.borrow_mut().push_front(write);
                        wasted += began.elapsed();
                    }
                }
            }
            missing
        };
        let missing = join_all(others.iter_mut().chain([&mut self.client]).map(read)).await.concat();
        self.written = unread.take().into();
        missing
    }

    fn new_client(&self, route: Route) -> Box<dyn Client> {
        self.system.client(Arc::clone(self.layout), route)
    }
}

/// The values of these keys, until the first one that gets no answer.
async fn read_all(client: &mut dyn Client, writes: &[Written]) -> Vec<Value> {
    let mut values = Vec::new();
    for write in writes {
        match client.invoke(&Operation::read(&write.key), Instant::now() + TIMEOUT).await.0 {
            Completion::Ok(value) => values.push(value),
            Completion::Fail(_) | Completion::Info(_) => break,
        }
    }
    values
}
