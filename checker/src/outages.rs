//! Which outages of a run are violations. [`liveness`] finds the outages; this module decides which faults and limits apply.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use crate::liveness::{self, AffectedSpan, MAJORITY, Stall, Window};
use crate::raft::learners::Learners;
use crate::sorting::SharedSort;

/// A node may need this long until it has all entries: TCP waits for some seconds before it uses a healed link.
const CATCH_UP: Duration = Duration::from_secs(6);
/// If this share of operations of one kind succeeded so far, the next ones must succeed, too.
const USUALLY: f64 = 0.8;
/// Fewer operations of a kind say nothing about it.
const ATTEMPTS_MIN: usize = 20;

/// When an operation was invoked, and when it succeeded, if it did.
type Attempt = (u64, Option<u64>);

/// How a cluster served its clients under faults. Times are nanoseconds since the start of the run.
#[derive(Debug)]
pub struct Service<'a> {
    /// For each kind of operation: when each was invoked, ascending, and when it succeeded, if it did.
    pub attempts: BTreeMap<String, Vec<Attempt>>,
    /// The time of the last event.
    pub end_ns: u64,
    /// The names of all nodes.
    pub nodes: &'a [String],
    /// When which of them did not vote.
    pub learners: &'a Learners,
    /// The times in which no service was demanded.
    pub idle: &'a [Range<u64>],
    /// The faults that began.
    pub faults: Vec<Disruption<'a>>,
    /// How long one election and the return of the clients take at most. Without it, only long outages count.
    pub usual_failover: Option<Duration>,
}

/// A fault, as far as it excuses an outage.
#[derive(Debug)]
pub struct Disruption<'a> {
    /// When it began.
    pub from_ns: u64,
    /// When it was undone, if it was.
    pub undone_ns: Option<u64>,
    /// The nodes that could not be relied on.
    pub affected: &'a [String],
    /// Whether it stops these nodes. Any other fault can slow the whole cluster down, as a leader with a bad link or disk does.
    pub stops_nodes: bool,
    /// Whether the system refused it.
    pub is_declined: bool,
}

/// An outage that is a violation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Outage {
    /// When nothing succeeded.
    pub time: Range<u64>,
    /// What happened, for the report.
    pub sentence: String,
}

/// When a cluster had to serve, and why.
pub struct Duty<'a> {
    /// The time spans up to the given end.
    pub windows: &'a dyn Fn(u64) -> Vec<Window>,
    /// The part of a sentence between "although" and the names of the healthy nodes.
    pub reason: &'a str,
}

impl Duty<'_> {
    fn outage(&self, stall: &Stall, what: &str) -> Outage {
        Outage { time: stall.from_ns..stall.to_ns, sentence: stall.describe_although(what, self.reason) }
    }
}

impl Service<'_> {
    /// Each outage before `end_ns` that lasted longer than `limit`, although a majority was healthy.
    pub fn outages(&self, limit: Duration, end_ns: u64) -> Vec<Outage> {
        let faults = self.affected(end_ns);
        let windows = &|end_ns| liveness::majority_windows(&faults, self.nodes, self.learners, None, end_ns);
        self.outages_despite(&Duty { windows, reason: MAJORITY }, limit, end_ns)
    }

    /// The same for a cluster that needs something else than a majority of all nodes.
    pub fn outages_despite(&self, duty: &Duty<'_>, limit: Duration, end_ns: u64) -> Vec<Outage> {
        let all = liveness::stalls_in(&completions(self.all_attempts()), (duty.windows)(end_ns), limit);
        if all.is_empty() {
            return self.stalls_of_kinds(duty, limit, end_ns, &self.slowed());
        }
        all.iter().map(|stall| duty.outage(stall, "operation")).collect()
    }

    /// How long the cluster may need to recover from stopped nodes, compared with its speed before the faults. `None` if that is not known.
    pub fn outage_limit(&self) -> Option<Duration> {
        let successes = self.all_attempts().filter_map(|(_, completed_ns)| *completed_ns);
        liveness::outage_limit(successes, self.first_fault_ns(), self.usual_failover?)
    }

    /// Each outage that lasted longer than `limit`, although no fault could slow the cluster down.
    pub fn failovers(&self, limit: Duration) -> Vec<Outage> {
        let faults = self.slowed();
        let windows = &|end_ns| liveness::majority_windows(&faults, self.nodes, self.learners, None, end_ns);
        self.stalls_of_kinds(&Duty { windows, reason: MAJORITY }, limit, self.end_ns, &[])
    }

    /// For how long a majority was healthy before `end_ns`. Only then an outage can be a violation.
    pub fn majority_ns(&self, end_ns: u64) -> u64 {
        let all = liveness::majority_windows(&self.affected(end_ns), self.nodes, self.learners, None, end_ns);
        all.iter().map(|(time, _)| time.end - time.start).sum()
    }

    /// For how long no node was affected by a fault before `end_ns`.
    pub fn calm_ns(&self, end_ns: u64) -> u64 {
        let are_all = |_, healthy: &[String]| healthy.len() == self.nodes.len();
        let all = liveness::windows(&self.affected(end_ns), self.nodes, &[], end_ns, &are_all);
        all.iter().map(|(time, _)| time.end - time.start).sum()
    }

    /// How many nanoseconds after `healed_ns` the cluster served again; `None` if it never served at all. `elections` are the times at
    /// which a node became leader.
    ///
    /// # Errors
    /// A sentence, if the cluster did not serve again, stayed slow, or has no stable leader.
    pub fn recovery(&self, healed_ns: u64, elections: &[u64]) -> Result<Option<u64>, String> {
        let completions = completions(self.all_attempts());
        if completions.is_empty() {
            return Ok(None);
        }
        let successes = self.all_attempts().filter_map(|&(invoked_ns, done_ns)| Some((invoked_ns, done_ns?)));
        let Some(served_ns) = liveness::first_success_after(successes, healed_ns) else {
            let seconds = self.end_ns.saturating_sub(healed_ns) as f64 / 1e9;
            return Err(format!("no operation succeeded in the {seconds:.1} s after all faults were healed"));
        };
        if let Some(slowdown) = liveness::slowdown(&completions, self.first_fault_ns(), served_ns) {
            return Err(slowdown.to_string());
        }
        match liveness::false_elections(elections, self.first_fault_ns(), healed_ns) {
            Some(count) => Err(format!(
                "the leader changed {count} times after all faults were healed, but never before the faults"
            )),
            None => Ok(Some(served_ns - healed_ns)),
        }
    }

    /// When `node` was healthy for long enough to catch up, ascending.
    pub fn healthy_times(&self, node: &str) -> Vec<Range<u64>> {
        let long = |faults: Vec<AffectedSpan>, least: Duration| {
            let mut all = liveness::healthy_times(&faults, self.nodes, self.learners, node, self.end_ns);
            all.retain(|time| time.end - time.start >= least.as_nanos() as u64);
            all
        };
        let mut times = long(self.affected(self.end_ns), CATCH_UP);
        for short in self.outage_limit().into_iter().flat_map(|limit| long(self.slowed(), limit)) {
            if times.iter().all(|time| time.end <= short.start || short.end <= time.start) {
                times.push(short);
            }
        }
        times.order_by_key(|time| time.start);
        times
    }

    fn all_attempts(&self) -> impl Iterator<Item = &Attempt> {
        self.attempts.values().flatten()
    }

    fn first_fault_ns(&self) -> u64 {
        self.faults.iter().map(|fault| fault.from_ns).min().unwrap_or(0)
    }

    /// The outages of each kind of operation. A system that answers reads may still refuse all writes. If there are none, the outages of
    /// all kinds together: clients that wait for their timeouts try each kind only a few times.
    ///
    /// With many faults, no kind usually succeeds. So it is enough if a kind has usually succeeded outside of the `excused` times.
    fn stalls_of_kinds(
        &self,
        duty: &Duty<'_>,
        limit: Duration,
        end_ns: u64,
        excused: &[AffectedSpan],
    ) -> Vec<Outage> {
        let unusual = |what: &str, attempts: &[Attempt]| {
            let end_ns = attempts.last().map_or(0, |&(invoked_ns, _)| invoked_ns).min(end_ns);
            let stalls = liveness::stalls_in(&completions(attempts.iter()), (duty.windows)(end_ns), limit);
            let unusual = stalls
                .iter()
                .filter(|stall| is_unusual(stall, attempts, &[]) || is_unusual(stall, attempts, excused));
            unusual.map(|stall| duty.outage(stall, what)).collect::<Vec<Outage>>()
        };
        let outages: Vec<Outage> =
            self.attempts.iter().flat_map(|(f, attempts)| unusual(&format!("`{f}`"), attempts)).collect();
        if !outages.is_empty() {
            return outages;
        }
        let mut all: Vec<Attempt> = self.all_attempts().copied().collect();
        all.order();
        unusual("operation", &all)
    }

    /// The faults and their nodes. Those that were not undone last until `end_ns`. An idle time counts as a fault of all nodes.
    pub fn affected(&self, end_ns: u64) -> Vec<AffectedSpan> {
        let span = |fault: &Disruption<'_>| AffectedSpan {
            from_ns: fault.from_ns,
            to_ns: fault.undone_ns.unwrap_or(end_ns),
            nodes: fault.affected.to_vec(),
        };
        let idle = |time: &Range<u64>| AffectedSpan {
            from_ns: time.start,
            to_ns: time.end,
            nodes: self.nodes.to_vec(),
        };
        let faults = self.faults.iter().filter(|fault| !fault.affected.is_empty());
        faults.map(span).chain(self.idle.iter().map(idle)).collect()
    }

    /// As [`Service::affected`], but a fault that does not stop its nodes affects all.
    fn slowed(&self) -> Vec<AffectedSpan> {
        let span = |fault: &Disruption<'_>| AffectedSpan {
            from_ns: fault.from_ns,
            to_ns: fault.undone_ns.unwrap_or(if fault.is_declined { fault.from_ns } else { self.end_ns }),
            nodes: self.nodes.to_vec(),
        };
        self.faults
            .iter()
            .filter(|fault| !fault.stops_nodes)
            .map(span)
            .chain(self.affected(self.end_ns))
            .collect()
    }
}

/// When these operations succeeded, ascending.
fn completions<'a>(attempts: impl Iterator<Item = &'a Attempt>) -> Vec<u64> {
    let mut times: Vec<u64> = attempts.filter_map(|(_, completed_ns)| *completed_ns).collect();
    times.order();
    times
}

/// Whether operations usually succeeded before a stall, and were tried during it. A compare-and-set may fail all the time, and an unlock
/// is rare.
fn is_unusual(stall: &Stall, attempts: &[Attempt], excused: &[AffectedSpan]) -> bool {
    let (before, later) = attempts.split_at(attempts.partition_point(|(at, _)| *at < stall.from_ns));
    let tried = later.partition_point(|(at, _)| *at < stall.to_ns);
    let before =
        before.iter().filter(|(at, _)| !excused.iter().any(|span| (span.from_ns..span.to_ns).contains(at)));
    let (count, succeeded) =
        (before.clone().count(), before.filter(|(_, completed_ns)| completed_ns.is_some()).count());
    count.min(tried) >= ATTEMPTS_MIN && succeeded as f64 >= USUALLY * count as f64
}
