//! The share of the operations that succeed, for each kind of operation.
//!
//! The failures within one run come in bursts, so they are not independent. A run therefore gives each kind only one value.

use std::collections::BTreeMap;

use serde::Serialize;

use super::statistics::{Batches, Duel, SHARES_ERROR_RATE, SUSPECT_ERRORS};
use crate::fault::{FaultSpan, restarts_nodes};
use crate::measure::{Request, RunHistory};

/// A smaller fall of a share is no difference, even if it is certain.
const FALL_MIN: f64 = 0.005;
/// A larger fall is suspect, however noisy the runs are.
const FALL_MAX: f64 = 0.15;
/// Connections need this time to notice that a partition or a pause is over.
const AFTERMATH_NS: u64 = 1_000_000_000;
/// A correct server aborts these when they conflict with other clients, and a history does not mark that as a mismatch.
/// A build that was wrong to accept them aborts more of them once it is fixed.
const MAY_CONFLICT: [&str; 4] = ["txn", "transfer", "kv-compact", "lease-revoke"];

/// The operations of one run, by their kind.
#[derive(Debug, Clone, Default)]
pub struct Service(pub(super) BTreeMap<String, Served>);

#[derive(Debug, Clone, Copy)]
pub(super) struct Served {
    pub(super) served: usize,
    /// At least one.
    pub(super) asked: usize,
}

/// The shares of all pairs of runs, by the kind of operation.
#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Shares {
    #[serde(rename = "shares")]
    pub(super) kinds: BTreeMap<String, Share>,
    #[serde(skip)]
    batches: Batches,
}

#[derive(Debug, Clone, Default, Serialize)]
pub(super) struct Share {
    /// The mean of the runs, from 0 to 1.
    pub(super) old: f64,
    pub(super) new: f64,
    pairs: usize,
    /// The sum of the squares of old minus new, over all pairs.
    #[serde(skip)]
    squares: f64,
    /// If `old` is only one stored run: by how much chance may have raised it.
    #[serde(skip)]
    margin: Option<f64>,
    /// The runs below the middle between `old` and `new`. Only earlier pairs choose that line, so equal builds fall below it equally often.
    #[serde(skip)]
    low: Duel,
}

impl Service {
    /// Leaves out the operations that one of the `faults` may have hit, until their kind has worked again.
    pub fn of(history: &RunHistory, faults: &[FaultSpan]) -> Service {
        let mut kinds = BTreeMap::<&str, Vec<Request<'_>>>::new();
        history.requests().for_each(|request| kinds.entry(request.f).or_default().push(request));
        let count = |(kind, requests): (&str, Vec<Request<'_>>)| {
            let hit = Vec::from_iter(faults.iter().filter_map(|fault| time_hit(fault, &requests)));
            let calm = requests.iter().filter(|one| {
                hit.iter().all(|&(from_ns, to_ns)| one.completed_ns < from_ns || to_ns < one.invoked_ns)
            });
            let served = calm.clone().filter(|one| is_served(one)).count();
            Some((kind.to_owned(), Served { served, asked: calm.count() })).filter(|(_, all)| all.asked > 0)
        };
        Service(kinds.into_iter().filter_map(count).collect())
    }
}

fn is_served(request: &Request<'_>) -> bool {
    request.is_ok || request.is_mismatch || request.is_fail && MAY_CONFLICT.contains(&request.f)
}

fn time_hit(fault: &FaultSpan, requests: &[Request<'_>]) -> Option<(u64, u64)> {
    let (_, over_ns) = fault.active(u64::MAX)?;
    let later = &requests[requests.partition_point(|one| one.invoked_ns < over_ns)..];
    let works_ns = later.iter().find(|one| one.is_ok).map_or(over_ns, |one| one.completed_ns);
    let aftermath_ns = if restarts_nodes(&fault.kind) { 0 } else { AFTERMATH_NS };
    Some((fault.planned_ns, works_ns.max(over_ns.saturating_add(aftermath_ns))))
}

impl Served {
    fn share(self) -> f64 {
        self.served as f64 / self.asked as f64
    }

    /// The lower end of Wilson's interval.
    fn lowest_share(self) -> f64 {
        let (share, weight) = (self.share(), SUSPECT_ERRORS.powi(2) / self.asked as f64);
        let radius = (weight * share * (1.0 - share) + weight.powi(2) / 4.0).sqrt();
        (share + weight / 2.0 - radius) / (1.0 + weight)
    }
}

impl Shares {
    /// Adds a pair of runs with the same plan.
    pub(super) fn add(&mut self, old: &Service, new: &Service) {
        let both = Vec::from_iter(both(old, new));
        let unseen = both.iter().map(|(kind, _)| *kind).filter(|kind| !self.kinds.contains_key(*kind));
        let error_rate = self.batches.part(SHARES_ERROR_RATE, unseen.count());
        for (kind, runs) in both {
            let first = || Share { low: Duel::new(error_rate, 0), ..Share::default() };
            let (figure, shares) =
                (self.kinds.entry(kind.clone()).or_insert_with(first), runs.map(Served::share));
            if figure.pairs > 0 {
                let line = f64::midpoint(figure.old, figure.new);
                figure.low.count(shares.map(|share| share < line));
            }
            figure.add(shares);
        }
    }

    /// Adds a run that has no partner. One `stored` run can make a share suspect, but it cannot prove it worse.
    pub(super) fn add_alone(&mut self, stored: &Service, new: &Service) {
        for (kind, [old, new]) in both(stored, new) {
            let figure = self.kinds.entry(kind.clone()).or_default();
            figure.margin = Some(old.share() - old.lowest_share());
            figure.add([old.share(), new.share()]);
        }
    }

    /// The first kind of operation whose share has this property, in words.
    pub(super) fn find(&self, has: fn(&Share) -> bool) -> Option<String> {
        let (kind, Share { old, new, .. }) = self.kinds.iter().find(|(_, share)| has(share))?;
        let (old, new) = (percent(*old), percent(*new));
        Some(format!("the share of `{kind}` operations that succeed went from {old} to {new}"))
    }
}

fn both<'s>(old: &'s Service, new: &'s Service) -> impl Iterator<Item = (&'s String, [Served; 2])> {
    old.0.iter().filter_map(|(kind, &old)| Some((kind, [old, *new.0.get(kind)?])))
}

impl Share {
    fn add(&mut self, [old, new]: [f64; 2]) {
        self.pairs += 1;
        self.old += (old - self.old) / self.pairs as f64;
        self.new += (new - self.new) / self.pairs as f64;
        self.squares += (old - new).powi(2);
    }

    pub(super) fn is_worse(&self) -> bool {
        self.old - self.new >= FALL_MIN && self.low.is_proved()
    }

    /// Whether more runs may well prove it worse.
    pub(super) fn is_suspect(&self) -> bool {
        let (fall, pairs) = (self.old - self.new, self.pairs as f64);
        let variance = (self.squares / pairs - fall.powi(2)).max(0.0);
        let error = (variance / (pairs - 1.0).max(1.0)).sqrt();
        fall >= FALL_MIN && fall > self.margin.unwrap_or(FALL_MAX.min(SUSPECT_ERRORS * error))
    }
}

pub(super) fn percent(share: f64) -> String {
    format!("{:.1} %", 100.0 * share)
}

#[cfg(test)]
mod tests {
    use rafture_checker::history::EventKind::{self, Fail, Info, Invoke, Ok};

    use super::*;
    use crate::sample::event;

    const SECOND_NS: u64 = 1_000_000_000;

    /// Served and asked, for one operation in each second.
    fn counts(f: &'static str, outcomes: &[EventKind], faults: &[FaultSpan]) -> (usize, usize) {
        let events = outcomes.iter().zip(0..).flat_map(|(&outcome, second)| {
            [event(second * SECOND_NS, second, Invoke, f), event(second * SECOND_NS + 1, second, outcome, f)]
        });
        let Served { served, asked } = Service::of(&RunHistory::of(&Vec::from_iter(events)), faults).0[f];
        (served, asked)
    }

    #[test]
    fn an_aborted_transaction_is_service_and_a_timeout_is_not() {
        assert_eq!(counts("txn", &[Ok, Fail, Info], &[]), (2, 3));
        assert_eq!(counts("write", &[Ok, Fail, Info], &[]), (1, 3));
    }

    #[test]
    fn a_fault_excuses_failures_until_their_kind_works_again() {
        let kill = [FaultSpan {
            kind: "kill".into(),
            planned_ns: SECOND_NS,
            applied_ns: Some(SECOND_NS),
            undone_ns: Some(2 * SECOND_NS),
            ..FaultSpan::default()
        }];
        assert_eq!(counts("write", &[Ok, Info, Fail, Fail, Ok, Fail, Ok], &kill), (2, 3));
        assert_eq!(counts("write", &[Ok, Info, Fail, Fail, Fail], &kill), (1, 3), "it never works again");
    }
}
