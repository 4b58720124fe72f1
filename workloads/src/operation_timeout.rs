//! How long clients wait for an answer.
//!
//! After a short time, a client must give up: a paused node never answers, and the client should use another one. But a slow
//! machine can need longer for every answer, and then a short timeout would let nearly all operations end with an unknown
//! outcome. So the timeout follows the latency that clients see, as retransmission timeouts do in TCP (RFC 6298).

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The timeout while the system answers quickly.
const SHORTEST: Duration = Duration::from_millis(200);
const LONGEST: Duration = Duration::from_secs(2);

/// The slowest recent success decreases by this part with each success, so that it is forgotten after some hundreds.
const DECAY: u64 = 256;

/// The timeout of operations. All clients of a run share it.
#[derive(Debug)]
pub(crate) struct OperationTimeout {
    fixed: Option<Duration>,
    /// The latency of the slowest recent success.
    slowest_ns: AtomicU64,
    /// The time of the latest success, on the clock of the run.
    succeeded_ns: AtomicU64,
}

impl OperationTimeout {
    /// A timeout that is always `fixed`, or follows the latency if that is `None`.
    pub(crate) fn new(fixed: Option<Duration>) -> OperationTimeout {
        OperationTimeout { fixed, slowest_ns: AtomicU64::new(0), succeeded_ns: AtomicU64::new(0) }
    }

    /// Notes that an operation succeeded after `latency` at this time of the run.
    pub(crate) fn learn(&self, latency: Duration, now_ns: u64) {
        // Clients may overwrite each other's values. The next success repairs that.
        let slowest_ns = self.slowest_ns.load(Ordering::Relaxed);
        let slowest_ns = (slowest_ns - slowest_ns.div_ceil(DECAY)).max(latency.as_nanos() as u64);
        self.slowest_ns.store(slowest_ns, Ordering::Relaxed);
        self.succeeded_ns.store(now_ns, Ordering::Relaxed);
    }

    /// The timeout of an operation that starts at this time of the run.
    pub(crate) fn at(&self, now_ns: u64) -> Duration {
        self.fixed.unwrap_or_else(|| {
            let slowest_ns = self.slowest_ns.load(Ordering::Relaxed);
            // If no answer comes in time, there is nothing to learn from. So the timeout also grows with the outage, but slowly,
            // because clients that wait do not notice the end of the outage.
            let silent_ns = now_ns.saturating_sub(self.succeeded_ns.load(Ordering::Relaxed));
            Duration::from_nanos((2 * slowest_ns).max(silent_ns / 4)).clamp(SHORTEST, LONGEST)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    /// Sends operations one after the other to a system that needs `latency_ms` for each. Returns how many succeed of 1000.
    fn successes(latency_ms: u64) -> usize {
        let (timeout, mut now_ns) = (OperationTimeout::new(None), 0);
        let mut operate = || {
            let (needed, allowed) = (Duration::from_millis(latency_ms), timeout.at(now_ns));
            now_ns += needed.min(allowed).as_nanos() as u64;
            let is_success = needed < allowed;
            if is_success {
                timeout.learn(needed, now_ns);
            }
            is_success
        };
        (0..1000).filter(|_| operate()).count()
    }

    #[test]
    fn a_slow_system_gets_more_time() {
        assert_eq!(successes(100), 1000);
        assert!(successes(300) > 990, "{}", successes(300));
        assert!(successes(1500) > 980, "{}", successes(1500));
        assert_eq!(successes(2500), 0, "at some point, a node that does not answer is dead");
    }

    #[test]
    fn a_slow_answer_is_forgotten() {
        let timeout = OperationTimeout::new(None);
        timeout.learn(Duration::from_millis(800), 800 * MS);
        assert_eq!(timeout.at(800 * MS), Duration::from_millis(1600));
        (0..2000).for_each(|_| timeout.learn(Duration::from_millis(1), 900 * MS));
        assert_eq!(timeout.at(900 * MS), SHORTEST);
    }

    #[test]
    fn a_fixed_timeout_never_changes() {
        let timeout = OperationTimeout::new(Some(Duration::from_millis(50)));
        timeout.learn(Duration::from_secs(1), 1000 * MS);
        assert_eq!(timeout.at(9000 * MS), Duration::from_millis(50));
    }
}
