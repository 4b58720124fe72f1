//! Operations that start on schedule. Free clients take turns, so that even a low rate reaches every node.

use std::collections::VecDeque;
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

use super::{CLIENTS_MAX, Worker};
use crate::recorder::{Counts, Recorder};

/// An operation that has waited this long for a client is left out. Otherwise the queue could grow without end, and
/// a cluster that has recovered would get only operations from the time of its outage.
const WAITING_MAX: Duration = Duration::from_secs(2);
/// The same if the clients are few.
const FEW_WAITING_MAX: Duration = Duration::from_millis(250);
/// A client that holds something comes before all others after this many of its pauses.
const URGENT_PAUSES: u32 = 3;
/// Only so many clients take turns. An outage can leave a thousand, and each of them would know only values that are long overwritten.
const REGULARS: usize = 64;
/// Each of them gets about so many operations a second. A client that is idle from one fault to the next must connect anew for each
/// operation, and that costs the node and us more than the operation.
const REGULAR_RATE: f64 = 4.0;

/// The [`Brake`] acts after this time, unless the load is sparing. It looks at the outcomes of each interval, and then leaves this gap.
const BRAKE_DELAY: Duration = Duration::from_secs(3);
const BRAKE_INTERVAL: Duration = Duration::from_millis(200);
const BRAKED_GAP: Duration = Duration::from_millis(25);

/// When operations start, and how many clients there are for them.
pub(super) struct Schedule {
    /// Operations per second.
    pub(super) rate: f64,
    pub(super) seed: u64,
    /// The clients that exist from the start.
    pub(super) clients_min: usize,
    /// More clients are made while all are busy, up to this number.
    pub(super) clients_max: usize,
    /// See [`super::Load::is_sparing`].
    pub(super) is_sparing: bool,
}

/// Limits the operations while nearly all of them fail. Each timeout costs a connection, and on a busy machine these connections alone
/// can keep a correct cluster from recovering.
struct Brake {
    /// How long most operations must fail before it acts.
    delay: Duration,
    /// When the outcomes were last counted, and their numbers then.
    counted: (Instant, Counts),
    failing_since: Option<Instant>,
    admitted: Instant,
}

impl Brake {
    fn new(delay: Duration, now: Instant) -> Brake {
        Brake { delay, counted: (now, Counts::default()), failing_since: None, admitted: now }
    }

    fn admits(&mut self, now: Instant, counts: impl FnOnce() -> Counts) -> bool {
        if now - self.counted.0 >= BRAKE_INTERVAL {
            let (counts, (since, before)) = (counts(), self.counted);
            let (ok, others) = (counts.ok - before.ok, counts.fail + counts.info - before.fail - before.info);
            // While it acts, there are so few outcomes that one success says little.
            let ratio = if self.failing_since.is_some() { 2 } else { 10 };
            self.failing_since =
                (ok == 0 || ratio * ok < others).then(|| self.failing_since.unwrap_or(since));
            self.counted = (now, counts);
        }
        let is_braking = self.failing_since.is_some_and(|since| now - since >= self.delay);
        let is_admitted = !is_braking || now - self.admitted >= BRAKED_GAP;
        self.admitted = if is_admitted { now } else { self.admitted };
        is_admitted
    }
}

/// Runs until `stop` is true and every open operation has ended. Returns all clients.
pub(super) async fn run(
    Schedule { rate, seed, clients_min, clients_max, is_sparing }: Schedule,
    recorder: &Recorder,
    new_worker: impl Fn(usize) -> Worker,
    mut stop: watch::Receiver<bool>,
) -> Vec<Worker> {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let (free, mut freed) = mpsc::channel(CLIENTS_MAX);
    let (mut count, are_few) = (clients_min, clients_max < CLIENTS_MAX);
    let mut idle = Idle {
        holders: VecDeque::new(),
        others: (0..clients_min).map(&new_worker).collect(),
        regulars: if are_few {
            clients_max
        } else {
            clients_min.max(REGULARS.min((rate / REGULAR_RATE) as usize))
        },
        spares: Vec::new(),
    };
    let waiting_max = if are_few { FEW_WAITING_MAX } else { WAITING_MAX };
    // The thread can be preempted between the two clocks. In this order, no operation starts before its scheduled time.
    let (mut next_ns, mut next) = (recorder.now(), Instant::now());
    // Whether the loop is behind its schedule because it had to wait for a client.
    let mut is_behind = false;
    let mut brake = Brake::new(if is_sparing { Duration::ZERO } else { BRAKE_DELAY }, next);
    loop {
        is_behind &= next < Instant::now();
        let (is_extra, should_write) = tokio::select! {
            biased;
            _ = stop.wait_for(|&stop| stop) => break,
            () = sleep_until(next) => (false, false),
            Ok(permit) = recorder.extra.acquire() => {
                permit.forget();
                (true, false)
            }
            Ok(permit) = recorder.extra_writes.acquire() => {
                permit.forget();
                (true, true)
            }
        };
        let (due, due_ns) = if is_extra { (Instant::now(), recorder.now()) } else { (next, next_ns) };
        if !is_extra {
            // Independent arrivals: exponential gaps.
            let gap = Duration::from_secs_f64(-(1.0 - random.random::<f64>()).ln() / rate);
            (next, next_ns) = (due + gap, due_ns + gap.as_nanos() as u64);
        }
        if recorder.is_load_paused() {
            continue;
        } else if !is_extra && !brake.admits(Instant::now(), || recorder.counts()) {
            recorder.note_gap(|gaps| gaps.left_out += u64::from(!is_sparing));
            continue;
        }
        while let Ok(worker) = freed.try_recv() {
            idle.add(worker);
        }
        let mut worker = match if should_write { idle.take_writer() } else { idle.take(due_ns) } {
            Some(worker) => worker,
            None if count < clients_max => {
                count += 1;
                new_worker(count - 1)
            }
            None if is_extra => continue,
            None => {
                is_behind = true;
                freed.recv().await.expect("there is a sender")
            }
        };
        if is_behind && due.elapsed() > waiting_max {
            recorder.note_gap(|gaps| gaps.left_out += 1);
            idle.add(worker);
            continue;
        }
        if is_behind {
            recorder.note_gap(|gaps| gaps.late += 1);
        }
        // Few clients are often late. As new processes, they would hide most of what one process sees.
        let due_ns = if are_few { due_ns.max(worker.free_since_ns) } else { due_ns };
        if worker.free_since_ns > due_ns {
            // In a history, the operations of one process do not overlap. This one is late, and counts from its scheduled
            // start, when the worker's last operation was still open. So it gets a new process number.
            worker.use_new_process();
        }
        let free = free.clone();
        tokio::spawn(async move {
            worker.operate(Some(due_ns), should_write).await;
            // The loop may have ended.
            let _ = free.send(worker).await;
        });
    }
    // Each open operation has a sender, so the channel closes when all have ended.
    drop(free);
    while let Some(worker) = freed.recv().await {
        idle.add(worker);
    }
    idle.others.into_iter().chain(idle.holders).chain(idle.spares).collect()
}

/// The clients without an open operation. In each queue, the first has waited longest.
struct Idle {
    /// They hold something that expires, such as a lease. A high rate must not use it up at once, and a low rate must not let it expire.
    holders: VecDeque<Worker>,
    others: VecDeque<Worker>,
    /// Clients from this number on are spares.
    regulars: usize,
    /// They work only while all regular clients are busy, and the latest comes first.
    spares: Vec<Worker>,
}

impl Idle {
    fn add(&mut self, worker: Worker) {
        if worker.generator.is_holding() {
            self.holders.push_back(worker);
        } else if worker.process % worker.stride < self.regulars as u64 {
            self.others.push_back(worker);
        } else {
            self.spares.push(worker);
        }
    }

    /// The first client that may write, and holds nothing.
    fn take_writer(&mut self) -> Option<Worker> {
        match self.others.iter().position(|worker| !worker.reads_only) {
            Some(place) => self.others.remove(place),
            None => self
                .spares
                .iter()
                .rposition(|worker| !worker.reads_only)
                .map(|place| self.spares.remove(place)),
        }
    }

    /// The client whose turn it is.
    fn take(&mut self, now_ns: u64) -> Option<Worker> {
        let Some(holder) = self.holders.front() else {
            return self.others.pop_front().or_else(|| self.spares.pop());
        };
        let (waited, pause) =
            (Duration::from_nanos(now_ns.saturating_sub(holder.free_since_ns)), holder.generator.pause());
        let is_its_turn = self.others.front().is_none_or(|other| {
            waited >= URGENT_PAUSES * pause || waited >= pause && holder.free_since_ns <= other.free_since_ns
        });
        if is_its_turn { self.holders.pop_front() } else { self.others.pop_front() }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use serde_json::Value;
    use tokio::time::{sleep, timeout};

    use super::*;
    use crate::operation::{Completion, Operation};
    use crate::operation_timeout::OperationTimeout;
    use crate::systems::{Boxed, Client, Layout, NodeLayout};
    use crate::workload::{self, Chooser};

    struct SlowClient;

    impl Client for SlowClient {
        fn node(&self) -> usize {
            0
        }

        fn invoke<'a>(&'a mut self, _: &'a Operation, _: Instant) -> Boxed<'a, (Completion, usize)> {
            Box::pin(async {
                sleep(Duration::from_millis(500)).await;
                (Completion::Ok(Value::Null), 0)
            })
        }
    }

    fn worker(number: usize, recorder: &Recorder) -> Worker {
        let address = ([127, 0, 0, 1], 1).into();
        let node = NodeLayout {
            name: "n1".into(),
            client: address,
            peer: address,
            peers: vec![],
            folder: "".into(),
            tokens: Arc::default(),
        };
        let register = workload::find("register").expect("a workload");
        Worker {
            reads_only: false,
            pin: Default::default(),
            process: number as u64,
            stride: CLIENTS_MAX as u64,
            free_since_ns: 0,
            timeout: Arc::new(OperationTimeout::new(None)),
            layout: Arc::new(Layout { nodes: vec![node] }),
            client: Box::new(SlowClient),
            workload: 0,
            generator: register.generator(Chooser::new(number % CLIENTS_MAX, false, 1)),
            recorder: recorder.clone(),
            keys: BTreeMap::new(),
            made_ns: 0,
        }
    }

    #[test]
    fn the_clients_of_an_outage_work_only_while_the_regular_ones_are_busy() {
        let recorder = Recorder::new(Arc::new(|| 0));
        let mut idle =
            Idle { holders: VecDeque::new(), others: VecDeque::new(), regulars: 2, spares: Vec::new() };
        [2, 3, 0, CLIENTS_MAX + 1].into_iter().for_each(|number| idle.add(worker(number, &recorder)));
        let order = std::iter::from_fn(|| idle.take(0)).map(|worker| worker.process);
        assert_eq!(Vec::from_iter(order), [0, 1001, 3, 2]);
    }

    #[test]
    fn few_operations_start_while_nearly_all_fail_and_all_again_when_they_succeed() {
        let (began, mut counts) = (Instant::now(), Counts::default());
        let mut brake = Brake::new(Duration::from_secs(1), began);
        // One operation is due in each millisecond. In the seconds 1 to 3, only one in a hundred succeeds.
        let of_second = |second: u64| {
            let is_started = |ms: &u64| {
                let is_started = brake.admits(began + Duration::from_millis(*ms), || counts);
                let is_ok = !(1..4).contains(&second) || (counts.ok + counts.info) % 100 == 0;
                *(if is_ok { &mut counts.ok } else { &mut counts.info }) += u64::from(is_started);
                is_started
            };
            (1000 * second..1000 * (second + 1)).filter(is_started).count()
        };
        let started = Vec::from_iter((0..6).map(of_second));
        assert!(started[..2] == [1000, 1000] && started[2] <= 40 && started[5] == 1000, "{started:?}");
    }

    #[tokio::test]
    async fn extra_operations_do_not_wait_for_the_schedule() {
        let (recorder, (stop, stopped)) = (Recorder::new(Arc::new(|| 0)), watch::channel(false));
        recorder.add_operations(7);
        let served = async {
            while recorder.counts().ok < 7 {
                sleep(Duration::from_millis(10)).await;
            }
            stop.send_replace(true);
        };
        let schedule =
            Schedule { rate: 1e-6, seed: 1, clients_min: 2, clients_max: CLIENTS_MAX, is_sparing: false };
        let both = async {
            tokio::join!(run(schedule, &recorder, |number| worker(number, &recorder), stopped), served)
        };
        timeout(Duration::from_secs(60), both).await.expect("they succeed");
        assert_eq!(recorder.counts().ok, 1 + 7);
    }

    /// The clients manage a tenth of the rate.
    #[tokio::test]
    async fn a_backlog_does_not_hold_up_later_operations() {
        let begin = Instant::now();
        let recorder = Recorder::new(Arc::new(move || begin.elapsed().as_nanos() as u64));
        let worker = |number| worker(number, &recorder);
        let (stop, stopped) = watch::channel(false);
        let served = async {
            while !recorder.has_served(1_000_000_000) {
                recorder.take();
                sleep(Duration::from_millis(10)).await;
            }
            stop.send_replace(true);
        };
        let schedule =
            Schedule { rate: 20_000.0, seed: 1, clients_min: 2, clients_max: CLIENTS_MAX, is_sparing: false };
        let both = async { tokio::join!(run(schedule, &recorder, worker, stopped), served) };
        timeout(Duration::from_secs(60), both)
            .await
            .expect("an operation from after the first second succeeds");
        assert!(recorder.gaps().left_out > recorder.counts().ok, "{:?}", recorder.gaps());
    }
}
