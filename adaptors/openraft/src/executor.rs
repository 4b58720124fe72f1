//! Runs the tasks and the timers of a node on the clock and the random numbers of the simulator. It knows no library.
//!
//! A timer fires only when all tasks wait, and only one at a time. So no `select!` finds a timer and something else ready together.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::{Add, AddAssign, Sub, SubAssign};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use rafture_adaptor::{Failure, Micros};

/// A step with more polls than this would never end.
const POLLS_MAX: u32 = 100_000;
/// The library subtracts timeouts from the time, so its clock begins an hour ahead.
const EPOCH: Micros = 3_600_000_000;

thread_local! {
    /// The node whose step it is. The methods of `AsyncRuntime` have no `self`.
    static CURRENT: RefCell<Rc<Shared>> = RefCell::default();
}

fn current() -> Rc<Shared> {
    CURRENT.with_borrow(Rc::clone)
}

/// The time of the current step.
pub fn now() -> Instant {
    CURRENT.with_borrow(|node| node.now.get())
}

/// A number below 2³² that follows from the random number of the step.
pub fn random() -> u64 {
    current().random()
}

/// One of the choices, by the next random number.
pub fn pick<T: Copy, const N: usize>(choices: [T; N]) -> T {
    choices[random() as usize % N]
}

/// Starts a task on the node whose step it is.
pub fn spawn(future: impl Future<Output = ()> + 'static) {
    current().spawn(Box::pin(future));
}

/// Owns the tasks of a node.
pub struct Executor(Rc<Shared>);

#[derive(Default)]
struct Shared {
    now: Cell<Instant>,
    seed: Cell<u64>,
    /// The last number that a task or a timer has got.
    numbers: Cell<u64>,
    polls: Cell<u32>,
    tasks: RefCell<BTreeMap<u64, Task>>,
    ready: Arc<Mutex<Vec<u64>>>,
    /// The timers that have not fired.
    timers: RefCell<BTreeMap<(Instant, u64), Option<Waker>>>,
}

struct Task {
    future: Pin<Box<dyn Future<Output = ()>>>,
    waker: Waker,
}

struct TaskWaker {
    task: u64,
    ready: Arc<Mutex<Vec<u64>>>,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        let mut ready = self.ready.lock().expect("nothing panics under this lock");
        if !ready.contains(&self.task) {
            ready.push(self.task);
        }
    }
}

impl Shared {
    fn number(&self) -> u64 {
        self.numbers.set(self.numbers.get() + 1);
        self.numbers.get()
    }

    /// A linear congruential generator, because seeding a `StdRng` in each step is slow.
    fn random(&self) -> u64 {
        self.seed.set(self.seed.get().wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
        self.seed.get() >> 32
    }

    fn spawn(&self, future: Pin<Box<dyn Future<Output = ()>>>) {
        let task = self.number();
        let waker = Waker::from(Arc::new(TaskWaker { task, ready: self.ready.clone() }));
        waker.wake_by_ref();
        self.tasks.borrow_mut().insert(task, Task { future, waker });
    }

    /// Any ready task may come next, as on a runtime with several threads.
    fn next_ready(&self) -> Option<u64> {
        let mut ready = self.ready.lock().expect("nothing panics under this lock");
        // Tokio's channels do not always wake their receivers in the same order.
        ready.sort_unstable();
        let place = self.random().checked_rem(ready.len() as u64)?;
        Some(ready.swap_remove(place as usize))
    }
}

impl Executor {
    pub fn new() -> Executor {
        Executor(Rc::default())
    }

    /// Begins a step of this node.
    pub fn enter(&self, now: Micros, random: u32) {
        self.0.now.set(Instant(EPOCH + now));
        self.0.seed.set(random.into());
        self.0.polls.set(0);
        CURRENT.set(self.0.clone());
    }

    /// Drops all tasks.
    pub fn clear(&self) {
        drop(self.0.tasks.take());
    }

    /// Polls tasks until all wait. A panic in a task ends the step.
    pub fn run(&self) -> Result<(), Failure> {
        while let Some(number) = self.0.next_ready() {
            if self.0.polls.replace(self.0.polls.get() + 1) > POLLS_MAX {
                return Err("the tasks wake each other without end".into());
            }
            let Some(mut task) = self.0.tasks.borrow_mut().remove(&number) else { continue };
            if task.future.as_mut().poll(&mut Context::from_waker(&task.waker)).is_pending() {
                self.0.tasks.borrow_mut().insert(number, task);
            }
        }
        Ok(())
    }

    pub fn fire_timers(&self) -> Result<(), Failure> {
        while self.deadline().is_some_and(|deadline| Instant(EPOCH + deadline) <= self.0.now.get()) {
            if let Some((_, Some(waker))) = self.0.timers.borrow_mut().pop_first() {
                waker.wake();
            }
            self.run()?;
        }
        Ok(())
    }

    /// The time of the next timer, on the clock of the simulator.
    pub fn deadline(&self) -> Option<Micros> {
        self.0.timers.borrow().keys().next().map(|(at, _)| at.0.saturating_sub(EPOCH))
    }
}

impl Drop for Executor {
    /// The timers in the tasks refer to the executor, so nothing else would free them.
    fn drop(&mut self) {
        self.clear();
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instant(pub Micros);

impl Add<Duration> for Instant {
    type Output = Instant;
    /// It rounds up, because 0.10.2 adds a nanosecond to get past the end of a lease.
    fn add(self, duration: Duration) -> Instant {
        Instant(self.0 + duration.as_nanos().div_ceil(1000) as Micros)
    }
}

impl Sub<Duration> for Instant {
    type Output = Instant;
    fn sub(self, duration: Duration) -> Instant {
        Instant(self.0 - duration.as_micros() as Micros)
    }
}

impl Sub for Instant {
    type Output = Duration;
    /// It saturates, as tokio's does.
    fn sub(self, earlier: Instant) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, duration: Duration) {
        *self = *self + duration;
    }
}

impl SubAssign<Duration> for Instant {
    fn sub_assign(&mut self, duration: Duration) {
        *self = *self - duration;
    }
}

/// It is ready when the executor has fired it, and not just because its time has passed.
pub struct Sleep {
    node: Rc<Shared>,
    key: (Instant, u64),
}

impl Sleep {
    pub fn until(deadline: Instant) -> Sleep {
        let node = current();
        let key = (deadline, node.number());
        node.timers.borrow_mut().insert(key, None);
        Sleep { node, key }
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(self: Pin<&mut Self>, context: &mut Context) -> Poll<()> {
        let mut timers = self.node.timers.borrow_mut();
        let Some(waker) = timers.get_mut(&self.key) else { return Poll::Ready(()) };
        *waker = Some(context.waker().clone());
        Poll::Pending
    }
}

impl Drop for Sleep {
    fn drop(&mut self) {
        self.node.timers.borrow_mut().remove(&self.key);
    }
}

pub struct Timeout<F> {
    future: Pin<Box<F>>,
    sleep: Sleep,
}

impl<F> Timeout<F> {
    pub fn at(deadline: Instant, future: F) -> Timeout<F> {
        Timeout { future: Box::pin(future), sleep: Sleep::until(deadline) }
    }
}

impl<F: Future> Future for Timeout<F> {
    type Output = Result<F::Output, &'static str>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context) -> Poll<Self::Output> {
        match self.future.as_mut().poll(context) {
            Poll::Ready(output) => Poll::Ready(Ok(output)),
            Poll::Pending => pin!(&mut self.sleep).poll(context).map(|()| Err("the time is up")),
        }
    }
}
