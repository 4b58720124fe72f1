//! Finds the cause of each gap between acknowledged writes, and takes out the time that our faults forced.
//!
//! Only times are known, so a cause is an inference. Where times cannot decide between faults, the gap belongs to their combination.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use rafture_checker::sorting::SharedSort;
use rafture_checker::write_gaps::WriteGaps;

use super::statuses::Statuses;
use super::{FaultTime, Phases, RecoveryTimes, Summary, ms};
use crate::fault::FaultSpan;
use crate::measure::{RunHistory, latency_by_f};

/// The end of a fault can cause a gap for this long. A node that returns may depose the leader only after its election timeout.
pub const AFTERMATH_NS: u64 = 3_000_000_000;
/// A healthy cluster has shorter gaps all the time, because of its disk and the scheduler.
const THRESHOLD_NS_MIN: u64 = 50_000_000;
/// The controller may notice this late that a majority is back, because it polls.
const NOTICE_NS: u64 = 50_000_000;

/// What a run has recorded. Times are nanoseconds since its start.
pub struct Observations<'a> {
    /// What the clients did.
    pub history: &'a RunHistory,
    /// The faults of the ledger.
    pub faults: &'a [FaultSpan],
    /// The writes of clients and probes.
    pub writes: &'a WriteGaps,
    /// When the writes to one key failed, although other keys were written. One that lasts until the end reaches `end_ns`.
    pub dead_keys: &'a [Range<u64>],
    /// When the load ended.
    pub end_ns: u64,
    /// When the faults left no majority running and connected, in order.
    pub forced: &'a [Range<u64>],
    /// The faults that took nodes or links away, and when each gave them back.
    pub returns: &'a BTreeMap<u64, u64>,
    /// When the machine or its real disk stood still, in order.
    pub stalls: &'a [Range<u64>],
    /// `None` if the run had no probe writes.
    pub probe_interval: Option<Duration>,
}

/// A fault that was applied.
struct Fault<'a> {
    span: &'a FaultSpan,
    /// It took effect at some time in here,
    beginning: Range<u64>,
    /// and ended at some time in here.
    ending: Range<u64>,
    takes_nodes: bool,
}

struct WriteGap {
    time: Range<u64>,
    forced: Vec<Range<u64>>,
}

impl WriteGap {
    /// The time from its start until then that was not forced.
    fn recovery_until(&self, time_ns: u64) -> u64 {
        let time_ns = time_ns.clamp(self.time.start, self.time.end);
        let forced: u64 =
            self.forced.iter().map(|part| part.end.min(time_ns).saturating_sub(part.start)).sum();
        time_ns - self.time.start - forced
    }

    fn phases(&self, statuses: &Statuses) -> Option<Phases> {
        let election = statuses.election(&self.time)?;
        let [detected, elected, served] =
            [election.start, election.end, self.time.end].map(|time| self.recovery_until(time));
        Some(Phases {
            detection_ms: ms(detected),
            election_ms: ms(elected - detected),
            first_commit_ms: ms(served - elected),
        })
    }
}

impl<'a> Observations<'a> {
    /// The recovery times. `None` if no write was ever acknowledged.
    pub fn measure(&self, statuses: &Statuses) -> Option<RecoveryTimes> {
        let last_gap = self.writes.latest_ns()?..self.end_ns;
        let faults = self.applied_faults();
        let threshold_ns = self.threshold_ns(faults.first().map_or(0, |first| first.beginning.start));
        let unaffected = |fault: &Fault<'_>| FaultTime {
            id: fault.span.id,
            catch_up_ms: catch_up_ns(fault, &faults, statuses).map(ms),
            ..FaultTime::default()
        };
        let mut each: Vec<FaultTime> = faults.iter().map(unaffected).collect();
        let mut machine_gaps = 0;
        let is_long = |time: &Range<u64>| time.end >= time.start + threshold_ns;
        for time in self.gaps(last_gap).iter().filter(|time| is_long(time)) {
            let is_open = time.end >= self.end_ns;
            let suspects = suspects(time, &faults, threshold_ns);
            let Some(earliest_ns) = suspects.iter().map(|&at| faults[at].beginning.start).min() else {
                continue;
            };
            // Under a light load, the last write can be long before the fault.
            let time = time.start.max(earliest_ns)..time.end;
            if !is_long(&time) {
                continue;
            }
            let gap = WriteGap { forced: self.forced_parts(&time, is_open), time };
            let owner = suspects[0];
            let is_at_step = [&faults[owner].beginning, &faults[owner].ending]
                .into_iter()
                .any(|step| is_at_start(step, &gap.time, threshold_ns));
            if !is_at_step
                && !is_open
                && prolonging(&gap, &faults).next().is_none()
                && self.is_stall(&gap.time)
            {
                machine_gaps += 1;
                continue;
            }
            let causes: BTreeSet<usize> = suspects.into_iter().chain(prolonging(&gap, &faults)).collect();
            for &other in causes.iter().filter(|&&other| other != owner) {
                each[other].counted_with = Some(faults[owner].span.id);
            }
            let (counted, recovery_ns) = (&mut each[owner], gap.recovery_until(gap.time.end));
            counted.forced_ms += ms(gap.time.end - gap.time.start - recovery_ns);
            counted.at_least |= is_open;
            if ms(recovery_ns) >= counted.recovery_ms {
                let kinds: BTreeSet<&str> = causes.iter().map(|&at| faults[at].span.kind.as_str()).collect();
                counted.cause = Some(Vec::from_iter(kinds).join(" + "));
                counted.recovery_ms = ms(recovery_ns);
                counted.phases = gap.phases(statuses).filter(|_| !is_open);
            }
        }
        Some(RecoveryTimes {
            summary: Summary::of_faults(&each),
            resolution_ms: self.probe_interval.map(|interval| ms(interval.as_nanos() as u64)),
            status_resolution_ms: statuses.interval_ns.map(ms),
            threshold_ms: ms(threshold_ns),
            machine_gaps,
            each,
            are_outages: false,
        })
    }

    /// The times in which all keys or one of them could not be written, in order. Those that overlap are one gap.
    fn gaps(&self, last_gap: Range<u64>) -> Vec<Range<u64>> {
        let mut all = [self.writes.long(), self.dead_keys, &[last_gap]].concat();
        all.order_by_key(|time| time.start);
        all.dedup_by(|later, earlier| {
            let overlaps = later.start < earlier.end;
            if overlaps {
                earlier.end = earlier.end.max(later.end);
            }
            overlaps
        });
        all
    }

    /// In the order in which they were applied.
    fn applied_faults(&self) -> Vec<Fault<'a>> {
        let applied = |span: &'a FaultSpan| {
            let (applied_ns, undone_ns) = span.active(self.end_ns)?;
            let returned_ns = self.returns.get(&span.id);
            Some(Fault {
                span,
                beginning: span.planned_ns..applied_ns,
                ending: returned_ns.map_or(undone_ns, |&time| time.min(undone_ns))..undone_ns,
                takes_nodes: returned_ns.is_some(),
            })
        };
        let mut faults: Vec<Fault<'a>> = self.faults.iter().filter_map(applied).collect();
        faults.order_by_key(|fault| (fault.beginning.end, fault.span.id));
        faults
    }

    /// The shortest gap that neither the pace of the requests nor the usual latency explains.
    fn threshold_ns(&self, first_fault_ns: u64) -> u64 {
        // With random arrivals, one gap in 2^15 is so much longer than the median.
        let by_clients = 15 * self.writes.median_ns();
        // The first probe of a gap comes after one to two intervals.
        let by_probes = self.probe_interval.map_or(u64::MAX, |interval| interval.as_nanos() as u64 * 5 / 2);
        let operations = &self.history.operations;
        let calm =
            operations.iter().take_while(|one| one.completed_ns().is_none_or(|end| end < first_fault_ns));
        let latencies = latency_by_f(&operations[..calm.count()]);
        let latency_ms = latencies.values().map(|latency| latency.p50_ms).fold(0.0, f64::max);
        THRESHOLD_NS_MIN.max(by_clients.min(by_probes) + (3e6 * latency_ms) as u64)
    }

    /// Whether the machine stood still for most of this time.
    fn is_stall(&self, gap: &Range<u64>) -> bool {
        let overlap = |stall: &Range<u64>| stall.end.min(gap.end).saturating_sub(stall.start.max(gap.start));
        2 * self.stalls.iter().map(overlap).sum::<u64>() > gap.end - gap.start
    }

    fn forced_parts(&self, gap: &Range<u64>, is_open: bool) -> Vec<Range<u64>> {
        // A system that recovers while it has no majority does not need one. An example is a primary with one replica.
        let has_forced = |lost: &&Range<u64>| is_open || lost.end <= gap.end + NOTICE_NS;
        let later = &self.forced[self.forced.partition_point(|lost| lost.end <= gap.start)..];
        let inside = later.iter().take_while(|lost| lost.start < gap.end).filter(has_forced);
        inside.map(|lost| lost.start.max(gap.start)..lost.end.min(gap.end)).collect()
    }
}

/// The faults that may have begun a gap, by their places in `faults`. The most likely one comes first.
fn suspects(gap: &Range<u64>, faults: &[Fault<'_>], tolerance_ns: u64) -> Vec<usize> {
    let steps = faults.iter().flat_map(|fault| [fault.beginning.start, fault.ending.end]);
    let last_step_ns = steps.filter(|&time| time <= gap.start).max();
    let is_active = |fault: &Fault<'_>| (fault.beginning.start..fault.ending.end).contains(&gap.start);
    let has_just_ended = |fault: &Fault<'_>| {
        Some(fault.ending.end) == last_step_ns && gap.start <= fault.ending.end + AFTERMATH_NS
    };
    // From the strongest evidence to the weakest.
    let rules: [&dyn Fn(&Fault<'_>) -> bool; 4] = [
        &|fault| is_at_start(&fault.beginning, gap, tolerance_ns),
        &|fault| is_at_start(&fault.ending, gap, tolerance_ns),
        &|fault| is_active(fault) || has_just_ended(fault),
        &|fault| gap.contains(&fault.beginning.start),
    ];
    let Some(rule) = rules.into_iter().find(|rule| faults.iter().any(rule)) else { return Vec::new() };
    let mut suspects: Vec<usize> = (0..faults.len()).filter(|&at| rule(&faults[at])).collect();
    suspects.order_by_key(|&at| {
        let Fault { beginning, ending, takes_nodes, .. } = &faults[at];
        let is_later = beginning.start > gap.start + tolerance_ns;
        let since_step =
            gap.start.abs_diff(if ending.start <= gap.start { ending.start } else { beginning.start });
        (is_later || !takes_nodes, since_step)
    });
    suspects
}

/// Whether a gap began with this step of a fault. Acknowledgements that are on their way arrive after the step, and the last one may as
/// well be a moment before it.
fn is_at_start(step: &Range<u64>, gap: &Range<u64>, tolerance_ns: u64) -> bool {
    step.start <= gap.start + tolerance_ns && gap.start <= step.end + tolerance_ns
}

/// The faults that may have made a gap longer: they began in it, or they helped to take the majority away.
fn prolonging(gap: &WriteGap, faults: &[Fault<'_>]) -> impl Iterator<Item = usize> {
    (0..faults.len()).filter(|&at| {
        let Fault { beginning, ending, takes_nodes, .. } = &faults[at];
        let overlaps = |part: &Range<u64>| beginning.start < part.end && part.start < ending.start;
        gap.time.contains(&beginning.end) || (*takes_nodes && gap.forced.iter().any(overlaps))
    })
}

/// How long the nodes that a fault gave back needed to catch up. `None` if another fault held one of them meanwhile.
fn catch_up_ns(fault: &Fault<'_>, faults: &[Fault<'_>], statuses: &Statuses) -> Option<u64> {
    fault.span.undone_ns.filter(|_| fault.takes_nodes)?;
    let (nodes, back_ns) = (fault.span.affected_nodes(), fault.ending.start);
    let done_ns = statuses.caught_up_ns(nodes, back_ns)?;
    let interferes = |other: &Fault<'_>| {
        other.takes_nodes
            && other.beginning.start < done_ns
            && other.ending.start > back_ns + NOTICE_NS
            && other.span.affected_nodes().iter().any(|node| nodes.contains(node))
    };
    (!faults.iter().any(interferes)).then_some(done_ns - back_ns)
}
