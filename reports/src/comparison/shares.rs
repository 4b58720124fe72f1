//! The share of the operations that succeed, and of those that are really carried out, for each kind of operation.
//!
//! A server may rightly decline an operation, as when a lock is held, and a fix often declines more. So a declined operation succeeds,
//! and two further shares notice a build that declines nearly everything, or that stops carrying a kind out.
//!
//! The failures within one run come in bursts, so they are not independent. A run therefore gives each kind only one value.

use std::collections::BTreeMap;

use serde::{Serialize, Serializer};

use super::statistics::{Batches, Duel, SHARES_ERROR_RATE, SUSPECT_ERRORS};
use crate::fault::{FaultSpan, restarts_nodes};
use crate::measure::{Request, RunHistory};

/// A smaller fall of a share is no difference, even if it is certain.
const FALL_MIN: f64 = 0.005;
/// A larger fall is suspect, however noisy the runs are.
const FALL_MAX: f64 = 0.15;
/// Of the operations that the old build carries out, the new one must carry out this part.
const CARRIED_OUT_MIN: f64 = 1.0 / 3.0;
/// The same for [`Figure::Unstalled`].
const UNSTALLED_MIN: f64 = 0.5;
/// Connections need this time to notice that a partition or a pause is over.
const AFTERMATH_NS: u64 = 1_000_000_000;
/// Operations of built-in workloads. A correct server aborts these when they conflict with other clients, and a history does not mark that as a mismatch.
/// A build that was wrong to accept them aborts more of them once it is fixed.
const MAY_CONFLICT: [&str; 4] = ["txn", "transfer", "kv-compact", "lease-revoke"];

/// The operations of one run, by their kind.
#[derive(Debug, Clone, Default)]
pub struct Service(pub BTreeMap<String, Served>);

/// The operations of one kind.
#[derive(Debug, Clone, Copy)]
pub struct Served {
    /// Those that were carried out or declined.
    pub served: usize,
    /// Those that were carried out.
    pub carried_out: usize,
    /// The most operations in a row of which none was carried out.
    pub stalled: usize,
    /// At least one.
    pub asked: usize,
    /// Whether a violation of the run may come from carrying out too many of them.
    pub is_blamed: bool,
}

/// Which operations a share counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Figure {
    /// Those that were carried out or declined.
    #[default]
    Served,
    CarriedOut,
    /// All but the longest series in which none was carried out.
    Unstalled,
}

/// The shares of all pairs of runs, by the kind of operation.
#[derive(Debug, Clone, Default)]
pub struct Shares {
    pub(super) kinds: BTreeMap<(Figure, String), Share>,
    batches: Batches,
}

/// One share of one kind of operation, in both builds.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Share {
    #[serde(skip)]
    figure: Figure,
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
    /// The operations of a workload that `is_own` may have any names.
    pub fn of(history: &RunHistory, faults: &[FaultSpan], is_own: bool) -> Service {
        let mut kinds = BTreeMap::<&str, Vec<Request<'_>>>::new();
        history.requests().for_each(|request| kinds.entry(request.f).or_default().push(request));
        let count = |(kind, requests): (&str, Vec<Request<'_>>)| {
            let hit = Vec::from_iter(faults.iter().filter_map(|fault| time_hit(fault, &requests)));
            let calm = requests.iter().filter(|one| {
                hit.iter().all(|&(from_ns, to_ns)| one.completed_ns < from_ns || to_ns < one.invoked_ns)
            });
            let (calm, may_conflict) = (Vec::from_iter(calm), !is_own && MAY_CONFLICT.contains(&kind));
            let is_served = |one: &&&Request<'_>| one.is_ok || one.is_mismatch || one.is_fail && may_conflict;
            let all = Served {
                served: calm.iter().filter(is_served).count(),
                carried_out: calm.iter().filter(|one| one.is_ok).count(),
                stalled: calm.split(|one| one.is_ok).map(<[_]>::len).max().unwrap_or(0),
                asked: calm.len(),
                is_blamed: false,
            };
            (all.asked > 0).then(|| (kind.to_owned(), all))
        };
        Service(kinds.into_iter().filter_map(count).collect())
    }

    /// Notes the kinds of the operations in a violation. A violation without operations may come from any kind.
    pub fn blame<'f>(&mut self, kinds: impl Iterator<Item = &'f str>) {
        let kinds = Vec::from_iter(kinds);
        for (kind, all) in &mut self.0 {
            all.is_blamed |= kinds.is_empty() || kinds.contains(&kind.as_str());
        }
    }
}

fn time_hit(fault: &FaultSpan, requests: &[Request<'_>]) -> Option<(u64, u64)> {
    let (_, over_ns) = fault.active(u64::MAX)?;
    let later = &requests[requests.partition_point(|one| one.invoked_ns < over_ns)..];
    let works_ns = later.iter().find(|one| one.is_ok).map_or(over_ns, |one| one.completed_ns);
    let aftermath_ns = if restarts_nodes(&fault.kind) { 0 } else { AFTERMATH_NS };
    Some((fault.planned_ns, works_ns.max(over_ns.saturating_add(aftermath_ns))))
}

impl Served {
    fn share(self, figure: Figure) -> f64 {
        let counted = match figure {
            Figure::Served => self.served,
            Figure::CarriedOut => self.carried_out,
            Figure::Unstalled => self.asked - self.stalled,
        };
        counted as f64 / self.asked as f64
    }

    /// The lower end of Wilson's interval.
    fn lowest_share(self, figure: Figure) -> f64 {
        let (share, weight) = (self.share(figure), SUSPECT_ERRORS.powi(2) / self.asked as f64);
        let radius = (weight * share * (1.0 - share) + weight.powi(2) / 4.0).sqrt();
        (share + weight / 2.0 - radius) / (1.0 + weight)
    }
}

impl Shares {
    /// Adds a pair of runs with the same plan.
    pub fn add(&mut self, old: &Service, new: &Service) {
        let both = Vec::from_iter(both(old, new));
        let unseen = both.iter().filter(|(key, _)| !self.kinds.contains_key(key));
        let error_rate = self.batches.part(SHARES_ERROR_RATE, unseen.count());
        for (key @ (figure, _), runs) in &both {
            let first = || Share { figure: *figure, low: Duel::new(error_rate, 0), ..Share::default() };
            let (share, shares) =
                (self.kinds.entry(key.clone()).or_insert_with(first), runs.map(|run| run.share(*figure)));
            if share.pairs > 0 {
                let line = f64::midpoint(share.old, share.new);
                share.low.count(shares.map(|share| share < line));
            }
            share.add(shares);
        }
    }

    /// Adds a run that has no partner. One `stored` run can make a share suspect, but it cannot prove it worse.
    pub fn add_alone(&mut self, stored: &Service, new: &Service) {
        for ((figure, kind), [old, new]) in both(stored, new) {
            let share =
                self.kinds.entry((figure, kind)).or_insert_with(|| Share { figure, ..Share::default() });
            share.margin = Some(old.share(figure) - old.lowest_share(figure));
            share.add([old.share(figure), new.share(figure)]);
        }
    }

    /// The first share that has this property, in words.
    pub fn find(&self, has: fn(&Share) -> bool) -> Option<String> {
        let ((figure, kind), Share { old, new, .. }) = self.kinds.iter().find(|(_, share)| has(share))?;
        let (which, old, new) = (figure.words(), percent(*old), percent(*new));
        Some(format!("the share of `{kind}` operations that {which} went from {old} to {new}"))
    }
}

impl Serialize for Shares {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let keys = [
            ("shares", Figure::Served),
            ("carried_out", Figure::CarriedOut),
            ("unstalled", Figure::Unstalled),
        ];
        serializer.collect_map(keys.map(|(key, figure)| {
            let shares = self.kinds.iter().filter(|(_, share)| share.figure == figure);
            (key, BTreeMap::from_iter(shares.map(|((_, kind), share)| (kind, share))))
        }))
    }
}

/// The shares that two runs can be compared by.
fn both(old: &Service, new: &Service) -> impl Iterator<Item = ((Figure, String), [Served; 2])> {
    let kinds = old.0.iter().filter_map(|(kind, &old)| Some((kind, [old, *new.0.get(kind)?])));
    kinds.flat_map(|(kind, runs)| {
        let has_declined = runs.iter().any(|run| run.carried_out < run.served);
        // A build that has granted a held lock is no measure of how many requests a correct one grants.
        let has_measure = has_declined && runs.iter().all(|run| !run.is_blamed);
        let figures =
            [(Figure::Served, true), (Figure::CarriedOut, has_measure), (Figure::Unstalled, has_declined)];
        figures
            .into_iter()
            .filter(|(_, counts)| *counts)
            .map(move |(figure, _)| ((figure, kind.clone()), runs))
    })
}

impl Figure {
    /// What the counted operations do.
    pub(super) fn words(self) -> &'static str {
        match self {
            Figure::Served => "succeed",
            Figure::CarriedOut => "are carried out",
            Figure::Unstalled => "are outside the longest stall",
        }
    }
}

impl Share {
    fn add(&mut self, [old, new]: [f64; 2]) {
        self.pairs += 1;
        self.old += (old - self.old) / self.pairs as f64;
        self.new += (new - self.new) / self.pairs as f64;
        self.squares += (old - new).powi(2);
    }

    /// Whether its fall matters, if that is no chance.
    fn has_fallen(&self) -> bool {
        let part = match self.figure {
            Figure::Served => 1.0,
            Figure::CarriedOut => CARRIED_OUT_MIN,
            Figure::Unstalled => UNSTALLED_MIN,
        };
        part * self.old - self.new >= FALL_MIN
    }

    /// Whether its fall is proved.
    pub fn is_worse(&self) -> bool {
        self.has_fallen() && self.low.is_proved()
    }

    /// Whether more runs may well prove it worse.
    pub fn is_suspect(&self) -> bool {
        let (fall, pairs) = (self.old - self.new, self.pairs as f64);
        let variance = (self.squares / pairs - fall.powi(2)).max(0.0);
        let error = (variance / (pairs - 1.0).max(1.0)).sqrt();
        self.has_fallen() && fall > self.margin.unwrap_or(FALL_MAX.min(SUSPECT_ERRORS * error))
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
        let Served { served, asked, .. } =
            Service::of(&RunHistory::of(&Vec::from_iter(events)), faults, false).0[f];
        (served, asked)
    }

    #[test]
    fn an_aborted_transaction_is_service_and_a_timeout_is_not() {
        assert_eq!(counts("txn", &[Ok, Fail, Info], &[]), (2, 3));
        assert_eq!(counts("write", &[Ok, Fail, Info], &[]), (1, 3));
    }

    /// A run of one kind of operation, which was carried out at each `+`, and has failed at each other sign.
    fn run(f: &'static str, outcomes: &str, is_own: bool) -> Service {
        let events = outcomes.chars().zip(0..).flat_map(|(sign, at)| {
            [event(2 * at, at, Invoke, f), event(2 * at + 1, at, if sign == '+' { Ok } else { Fail }, f)]
        });
        Service::of(&RunHistory::of(&Vec::from_iter(events)), &[], is_own)
    }

    #[test]
    fn a_fix_may_decline_more_but_must_go_on_working() {
        let (all, tenth) = ("+".repeat(40), "+.........".repeat(4));
        let (half, stalled) = ("+.".repeat(20), "+".repeat(10) + &".".repeat(30));
        // The violation of the old build has operations of the kind `blamed`.
        for (old, blamed, new, is_own, expected) in [
            (&all, "read", &half, true, Some("that succeed")),
            (&all, "read", &half, false, None),
            (&all, "read", &tenth, false, Some("carried out")),
            (&all, "transfer", &tenth, false, None),
            (&all, "transfer", &stalled, false, Some("stall")),
            (&tenth, "transfer", &stalled, false, Some("stall")),
            (&tenth, "read", &tenth, false, None),
        ] {
            let (mut shares, mut before) = (Shares::default(), run("transfer", old, is_own));
            before.blame([blamed].into_iter());
            (0..20).for_each(|_| shares.add(&before, &run("transfer", new, is_own)));
            for found in [shares.find(Share::is_worse), shares.find(Share::is_suspect)] {
                let is_right =
                    expected.map_or(found.is_none(), |words| found.iter().any(|one| one.contains(words)));
                assert!(is_right, "{old} {blamed} {new}: {found:?}");
            }
        }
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
