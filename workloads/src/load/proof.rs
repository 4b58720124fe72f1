//! The proof of service at the end of a run: each kind of operation that has ever got service must get it again, on each key in use.
//!
//! The load itself has usually given that proof already. For the rest, some clients go on, with their generators pinned to one key.
//! So no workload needs code for the proof, and an operation that needs an earlier one is asked only when its generator can ask it.
//! But a kind is never left out if its latest request has failed, or if it is an own one that has not succeeded yet. Then the proof goes
//! on, also on unused keys, until a client can ask it.
//! In a cluster with many groups, a sweep over its further keys comes first. Those that get no service in it are then part of the proof.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use futures_util::future::{LocalBoxFuture, join_all};
use rafture_checker::models::ModelKind;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::{Clients, Worker};
use crate::footprint::{Footprint, Kind};
use crate::operation::{Completion, Operation};
use crate::recorder::Recorder;
use crate::service::{Place, Streak, is_service};
use crate::systems::described::own::OwnWorkload;
use crate::systems::{Layout, Route, System};
use crate::workload::{Workload, spare_key};

/// The proof takes this many keys whose last request got no service, and as many other keys.
const KEYS_MAX: usize = 16;
/// So many clients of each workload take part.
const CLIENTS_MAX: usize = 5;
const SWEEPING_CLIENTS_MAX: usize = 20;
/// A kind is left out if its generator has not drawn it among so many operations in a row that got service.
const DRAWS: u32 = 64;
/// An operation on another key counts as so many, and so does one that finds a lock held. More of them would hardly bring the missing kind.
const FUTILE_DRAW: u32 = 8;
/// So many operations are drawn to find one that the proof needs.
const CHOICES: usize = 8;
/// The pause after a request without service.
const PAUSE: Duration = Duration::from_millis(20);
/// The pause between two rounds that look for a kind which no client could ask, and the number of unused keys that take turns in them.
const ROUND_PAUSE: Duration = Duration::from_millis(100);
const SPARE_KEYS: usize = 16;
/// The timeout of the load follows the usual latency. One key may be slower, so each miss doubles its timeout, up to this time.
const PATIENCE_MAX: Duration = Duration::from_secs(2);

/// What the proof has shown.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ServiceProof {
    /// The kinds of operations that have got service, each with whether it only reads, and with the number of keys.
    pub served: Vec<(String, bool, usize)>,
    /// The number of keys on which an operation has got service.
    pub keys: usize,
    /// What has got no service until the end.
    pub unserved: Vec<Streak>,
    /// The kinds whose latest request has failed, and that got no service on any key afterwards. Each comes with what that request got.
    #[serde(default)]
    pub failing: Vec<(String, String)>,
    /// How long it has taken, in nanoseconds since the start of the run.
    pub time: Range<u64>,
}

/// One key, and all kinds of its workload.
struct Target {
    place: Place,
    /// Each with the draws that are left for it. They are restored whenever it is asked.
    kinds: BTreeMap<Kind, u32>,
    /// How often the proof has asked for a kind in vain.
    asked: BTreeMap<Kind, u32>,
    needs_read: bool,
    patience: Duration,
}

/// The proof of one workload.
struct Part<'a> {
    workload: &'a dyn Workload,
    recorder: &'a Recorder,
    /// Only operations that begin at this time or later count.
    since_ns: u64,
    /// In a sweep, a key is given up at its first request without service.
    is_sweep: bool,
    given_up: Cell<usize>,
    /// The kinds whose latest request had failed when the proof began, each with what it got.
    failing: BTreeMap<Kind, String>,
    open: RefCell<VecDeque<Target>>,
    done: RefCell<Vec<Target>>,
}

impl Clients {
    /// Asks for service on each of the further keys that reach all groups, until `is_over`. Returns the number of keys that still lack it.
    pub fn sweep<'a>(
        &'a mut self,
        workloads: &'a [Box<dyn Workload>],
        healed_ns: u64,
        is_over: &'a AtomicBool,
    ) -> LocalBoxFuture<'a, usize> {
        Box::pin(async move {
            let parts =
                workloads.iter().zip(&self.recorders).enumerate().map(|(number, (workload, recorder))| {
                    let used =
                        || recorder.service(|account| account.keys_in_use(recorder.workload(), usize::MAX));
                    let keys = recorder
                        .groups
                        .iter()
                        .flat_map(|groups| groups.keys_for_all(number, used().concat()));
                    let keys = keys.collect();
                    Part { is_sweep: true, ..Part::on_keys(&**workload, recorder, healed_ns, keys) }
                });
            let parts = Vec::from_iter(parts);
            work_on(&mut self.workers, &parts, SWEEPING_CLIENTS_MAX, is_over).await;
            parts.iter().map(|part| part.open.borrow().len() + part.given_up.get()).sum()
        })
    }

    /// A workload with fixed keys cannot reach all groups. Then each other group gets a plain read, which is not in the history.
    /// After reads have failed for `patience`, the rest is left out.
    pub fn read_other_groups<'a>(
        &'a self,
        system: &'a dyn System,
        layout: &'a Arc<Layout>,
        healed_ns: u64,
        patience: Duration,
    ) -> LocalBoxFuture<'a, ()> {
        Box::pin(async move {
            let recorder = &self.recorders[0];
            let Some(groups) = &recorder.groups else { return };
            let reads = groups.keys_beside_workloads(healed_ns).into_iter().map(Operation::read);
            let mut reads = VecDeque::from_iter(reads.filter(|read| system.supports(read)));
            let (mut client, mut answered) =
                (system.client(Arc::clone(layout), Route::Leader(0)), Instant::now());
            while let Some(read) = reads.pop_front().filter(|_| answered.elapsed() < patience) {
                let began_ns = recorder.now();
                let (completion, _) = client.invoke(&read, Instant::now() + PATIENCE_MAX).await;
                groups.note_operation(&read, &completion, began_ns..recorder.now());
                if is_service(&completion) {
                    answered = Instant::now();
                } else {
                    reads.push_back(read);
                    sleep(PAUSE).await;
                }
            }
        })
    }

    /// Sends operations until all have got service since `healed_ns`, or until `is_over`.
    pub fn prove_service<'a>(
        &'a mut self,
        workloads: &'a [Box<dyn Workload>],
        healed_ns: u64,
        is_over: &'a AtomicBool,
    ) -> LocalBoxFuture<'a, ServiceProof> {
        // The future is boxed so that it is compiled in this crate.
        Box::pin(async move {
            let began_ns = self.recorders[0].now();
            let parts = workloads.iter().zip(&self.recorders);
            let parts = Vec::from_iter(parts.map(|(one, recorder)| Part::new(&**one, recorder, healed_ns)));
            work_on(&mut self.workers, &parts, CLIENTS_MAX, is_over).await;
            let is_lacking = || parts.iter().any(|part| !part.lacking().is_empty());
            for round in (0..).take_while(|_| is_lacking() && !is_over.load(Relaxed)) {
                let again = parts.iter().enumerate().map(|(number, part)| part.again(number, round));
                work_on(&mut self.workers, &Vec::from_iter(again), CLIENTS_MAX, is_over).await;
                sleep(ROUND_PAUSE).await;
            }
            let time = began_ns..self.recorders[0].now();
            let mut proof = ServiceProof { time, ..ServiceProof::default() };
            parts.into_iter().for_each(|part| part.add_to(&mut proof));
            proof
        })
    }
}

/// Whether a write of this workload can hide that the one before it is lost.
pub(super) fn may_overwrite(workload: &dyn Workload) -> bool {
    matches!(workload.model(), ModelKind::Register | ModelKind::CasRegister | ModelKind::RwRegister)
        || workload.as_own().is_some()
}

/// Lets so many clients of each workload work on its part.
async fn work_on(workers: &mut [Worker], parts: &[Part<'_>], most: usize, is_over: &AtomicBool) {
    let mut taken = vec![0; parts.len()];
    let writers = workers.iter_mut().filter(|worker| !worker.reads_only).filter(|worker| {
        taken[worker.workload] += 1;
        taken[worker.workload] <= most
    });
    join_all(writers.map(|worker| parts[worker.workload].work(worker, is_over))).await;
}

impl<'a> Part<'a> {
    fn new(workload: &'a dyn Workload, recorder: &'a Recorder, healed_ns: u64) -> Part<'a> {
        let [failing, others] =
            recorder.service(|account| account.keys_in_use(recorder.workload(), KEYS_MAX));
        // If one key has just stopped, the others may have stopped too, before the load could notice that.
        let since_ns = if failing.is_empty() { healed_ns } else { recorder.now() };
        let mut kinds = recorder.service(|account| account.failing_kinds(recorder.workload()));
        // An error can be the right answer to a request of etcd's API.
        kinds.retain(|kind, _| {
            workload.model() != ModelKind::Etcd && workload.operations().contains(&&*kind.f)
        });
        Part { failing: kinds, ..Part::on_keys(workload, recorder, since_ns, [failing, others].concat()) }
    }

    fn still_failing(&self) -> impl Iterator<Item = (&Kind, &String)> {
        let (name, since_ns) = (self.recorder.workload(), self.since_ns);
        let has_served =
            move |kind: &Kind| self.recorder.service(|account| account.has_served_kind(name, kind, since_ns));
        self.failing.iter().filter(move |&(kind, _)| !has_served(kind))
    }

    /// The kinds that need another round.
    fn lacking(&self) -> BTreeMap<Kind, u32> {
        let is_untested = |kind: &Kind| {
            !self.recorder.service(|account| account.has_succeeded(self.recorder.workload(), kind))
        };
        let untested =
            self.workload.as_own().into_iter().flat_map(OwnWorkload::drawn_kinds).filter(is_untested);
        self.still_failing().map(|(kind, _)| kind.clone()).chain(untested).map(|kind| (kind, DRAWS)).collect()
    }

    /// Another round for those kinds. A lock may expire meanwhile. If it never does, only an unused key has a free one.
    fn again(&self, workload: usize, round: usize) -> Part<'a> {
        let has_spare = !self.workload.as_own().is_some_and(OwnWorkload::has_counted_keys);
        let mut keys = Vec::from_iter(self.done.borrow().iter().map(|target| target.place.1.clone()));
        keys.extend(has_spare.then(|| spare_key(workload, round % SPARE_KEYS)));
        let part =
            Part { is_sweep: true, ..Part::on_keys(self.workload, self.recorder, self.recorder.now(), keys) };
        let lacking = self.lacking();
        part.open.borrow_mut().iter_mut().for_each(|target| target.kinds.clone_from(&lacking));
        part
    }

    fn on_keys(
        workload: &'a dyn Workload,
        recorder: &'a Recorder,
        since_ns: u64,
        keys: Vec<String>,
    ) -> Part<'a> {
        let name = recorder.workload();
        let mut kinds = recorder.service(|account| account.kinds(name));
        // Other requests of etcd's API are rare, and an error can be their right answer.
        kinds.retain(|kind| workload.operations().contains(&&*kind.f));
        let target = |key| Target {
            place: (name.into(), key),
            kinds: kinds.iter().map(|kind| (kind.clone(), DRAWS)).collect(),
            asked: BTreeMap::new(),
            needs_read: may_overwrite(workload),
            patience: Duration::ZERO,
        };
        let open = RefCell::new(keys.into_iter().map(target).collect());
        let (is_sweep, given_up, failing, done) = Default::default();
        Part { workload, recorder, since_ns, is_sweep, given_up, failing, open, done }
    }

    /// The keys take turns, so one without service does not hold up the others.
    async fn work(&self, worker: &mut Worker, is_over: &AtomicBool) {
        while !is_over.load(Relaxed) {
            let Some(mut target) = self.open.borrow_mut().pop_front() else { return };
            if !self.is_open(&target) {
                self.done.borrow_mut().push(target);
            } else if self.ask(worker, &mut target).await {
                self.open.borrow_mut().push_front(target);
            } else if self.is_sweep {
                self.given_up.update(|count| count + 1);
            } else {
                sleep(PAUSE).await;
                self.open.borrow_mut().push_back(target);
            }
        }
    }

    fn is_open(&self, target: &Target) -> bool {
        target.kinds.iter().any(|(kind, &draws_left)| draws_left > 0 && !self.has_served(target, kind))
    }

    /// Sends one operation. Returns whether the next one on this key should follow at once.
    async fn ask(&self, worker: &mut Worker, target: &mut Target) -> bool {
        let key = &target.place.1;
        // A write would hide that the one before it is lost.
        let read = std::mem::take(&mut target.needs_read)
            .then(|| self.workload.last(vec![key.clone()]).pop().filter(Operation::is_read))
            .flatten();
        let operation = read.unwrap_or_else(|| self.draw(worker, target));
        let completion = worker.send(&operation, None, target.patience).await;
        let footprint = Footprint::of(&operation);
        let is_on_key = footprint.keys().any(|own| own == key);
        if !is_service(&completion) {
            if is_on_key && let Some(draws_left) = target.kinds.get_mut(&footprint.kind) {
                *draws_left = DRAWS;
                *target.asked.entry(footprint.kind.clone()).or_default() += 1;
            }
            target.patience = PATIENCE_MAX.min(2 * target.patience.max(worker.timeout()));
            return false;
        }
        let cost = if is_on_key && matches!(completion, Completion::Ok(_)) { 1 } else { FUTILE_DRAW };
        target.kinds.values_mut().for_each(|draws_left| *draws_left = draws_left.saturating_sub(cost));
        true
    }

    /// Prefers the missing kind that was asked least often. So a kind that hangs does not use up the time of the others.
    fn draw(&self, worker: &mut Worker, target: &Target) -> Operation {
        let missing = target.kinds.iter().filter(|&(kind, &left)| left > 0 && !self.has_served(target, kind));
        let wanted = missing.map(|(kind, _)| kind).min_by_key(|&kind| target.asked.get(kind));
        let mut next = || {
            // A generator that does not choose its keys freely ignores the pin.
            worker.pin.set(&target.place.1, wanted.map(|kind| &*kind.f));
            worker.generator.next()
        };
        // A generator may count on it that an operation without steps is sent, as with a watch that it has opened.
        let found = (0..CHOICES)
            .map(|_| next())
            .find(|one| one.steps.is_empty() || Some(&Footprint::of(one).kind) == wanted);
        found.unwrap_or_else(next)
    }

    fn has_served(&self, target: &Target, kind: &Kind) -> bool {
        self.recorder.service(|account| account.has_served(&target.place, kind, self.since_ns))
    }

    fn add_to(self, proof: &mut ServiceProof) {
        proof.failing.extend(self.still_failing().map(|(kind, reason)| (kind.f.to_string(), reason.clone())));
        let (open, done) = (self.open.take(), self.done.take());
        let mut keys = BTreeSet::new();
        for target in open.iter().chain(&done) {
            for kind in target.kinds.keys().filter(|kind| self.has_served(target, kind)) {
                keys.insert(&target.place.1);
                match proof
                    .served
                    .iter_mut()
                    .find(|(f, is_read, _)| (&**f, *is_read) == (&*kind.f, !kind.effect.writes()))
                {
                    Some((.., count)) => *count += 1,
                    None => proof.served.push((kind.f.to_string(), !kind.effect.writes(), 1)),
                }
            }
        }
        proof.keys += keys.len();
        for target in &open {
            let is_missing = |kind: &&Kind| target.kinds[*kind] > 0 && !self.has_served(target, kind);
            let streak = |kind| self.recorder.service(|account| account.streak(&target.place, kind).cloned());
            proof.unserved.extend(target.asked.keys().filter(is_missing).filter_map(streak));
        }
    }
}
