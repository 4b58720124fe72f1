//! The library's `AsyncRuntime` on our executor. Channels and locks are those of its runtime for tokio.

use std::time::Duration;

use openraft::AsyncRuntime;
use openraft_rt_tokio::TokioRuntime;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use tokio::sync::oneshot;

use crate::executor::{self, Instant, Sleep, Timeout};

impl openraft::Instant for Instant {
    fn now() -> Instant {
        executor::now()
    }

    #[cfg(not(feature = "alpha-37"))]
    fn checked_add(&self, duration: Duration) -> Option<Instant> {
        self.0.checked_add(duration.as_nanos().div_ceil(1000).try_into().ok()?).map(Instant)
    }

    #[cfg(not(feature = "alpha-37"))]
    fn checked_sub(&self, duration: Duration) -> Option<Instant> {
        self.0.checked_sub(duration.as_micros().try_into().ok()?).map(Instant)
    }
}

#[derive(Debug)]
pub struct Simulated;

impl AsyncRuntime for Simulated {
    type JoinError = oneshot::error::RecvError;
    type JoinHandle<T: 'static> = oneshot::Receiver<T>;
    type Sleep = Sleep;
    type Instant = Instant;
    type TimeoutError = &'static str;
    type Timeout<R, F: Future<Output = R>> = Timeout<F>;
    type ThreadLocalRng = SmallRng;
    type Mpsc = <TokioRuntime as AsyncRuntime>::Mpsc;
    #[cfg(not(feature = "alpha-25"))]
    type Watch = <TokioRuntime as AsyncRuntime>::Watch;
    #[cfg(feature = "alpha-25")]
    type Watch = crate::turns::Watches;
    type Oneshot = <TokioRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: 'static> = <TokioRuntime as AsyncRuntime>::Mutex<T>;

    fn spawn<F: Future<Output: 'static> + 'static>(future: F) -> oneshot::Receiver<F::Output> {
        #[cfg(feature = "alpha-25")]
        let future = crate::turns::give_turns(future);
        let (sender, receiver) = oneshot::channel();
        executor::spawn(async move { drop(sender.send(future.await)) });
        receiver
    }

    fn sleep(duration: Duration) -> Sleep {
        // The library sleeps for a nanosecond to yield. That must not cost a microsecond.
        Sleep::until(Instant(executor::now().0 + duration.as_micros() as u64))
    }

    fn sleep_until(deadline: Instant) -> Sleep {
        Sleep::until(deadline)
    }

    fn timeout<R, F: Future<Output = R>>(duration: Duration, future: F) -> Timeout<F> {
        Timeout::at(executor::now() + duration, future)
    }

    fn timeout_at<R, F: Future<Output = R>>(deadline: Instant, future: F) -> Timeout<F> {
        Timeout::at(deadline, future)
    }

    fn is_panic(_: &Self::JoinError) -> bool {
        false
    }

    fn thread_rng() -> SmallRng {
        SmallRng::seed_from_u64(executor::random())
    }

    fn new(_threads: usize) -> Simulated {
        Simulated
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, _: F) -> T {
        unreachable!("only the library's tests block on a future")
    }
}
