//! Counterexamples for counters and locks, whose state is a number.
//!
//! They come from sums, without trying any order. A read must include all additions that completed before it was invoked.
//! Of the others, it can include only those that were invoked before it completed. This gives a lower and an upper bound
//! for its result. If no bound is violated, the counterexample is shrunk like that of any other object.

use super::any_key::AnyKey;
use crate::accesses::failed_writer;
use crate::anomaly::Anomaly;
use crate::counterexample::{Counterexample, LongestOrder, ShownOperation, Stuck};
use crate::history::Datum;
use crate::monitors::{CounterCall, Timed};
use crate::sorting::SharedSort;

/// The maximum number of pairs of reads that are checked.
const PAIRS_MAX: usize = 200;

/// Larger numbers could overflow the sums.
const NUMBER_MAX: u64 = 1 << 30;

/// `None` if the state is not a number, or if the sums do not show the violation.
pub(super) fn failure(key: &AnyKey<'_, '_>) -> Option<Counterexample> {
    let timed = key.timed.iter().enumerate().map(|(at, timed)| Some(timed.with(key.calls.counter_call(at)?)));
    let timed: Vec<Timed<CounterCall>> = timed.collect::<Option<_>>()?;
    let bounds = key.calls.number_range();
    let mut reads: Vec<(u32, usize, i64)> = Vec::new();
    let (mut completed, mut invoked) = (Vec::new(), Vec::new());
    for (at, timed) in timed.iter().enumerate() {
        match timed.call {
            CounterCall::Add(number) if number.unsigned_abs() > NUMBER_MAX => return None,
            CounterCall::Add(number) => {
                completed.extend(timed.completed.map(|completed| (completed, number)));
                invoked.push((timed.invoked, number));
            }
            CounterCall::Read(result) => reads.extend(timed.completed.map(|end| (end, at, result))),
        }
    }
    reads.order();
    let numbers =
        Numbers { key, timed, bounds, completed: Adds::of(completed), invoked: Adds::of(invoked), reads };
    numbers.wrong_read().or_else(|| numbers.backwards()).or_else(|| numbers.out_of_range())
}

/// All calls of a key as operations on a counter.
struct Numbers<'k, 'h> {
    key: &'k AnyKey<'k, 'h>,
    timed: Vec<Timed<CounterCall>>,
    /// See [`Model::number_range`].
    bounds: (i64, i64),
    /// All additions by completion, and by invocation.
    completed: Adds,
    invoked: Adds,
    /// The completion, the index and the result of each read, in order of completion.
    reads: Vec<(u32, usize, i64)>,
}

/// The number of calls, and the sum of their numbers.
#[derive(Clone, Copy, Default)]
struct Sum {
    calls: usize,
    total: i64,
}

/// Additions by position. Each entry has the sums up to it: of negative numbers, and of the others.
struct Adds(Vec<(u32, [Sum; 2])>);

impl Adds {
    fn of(mut adds: Vec<(u32, i64)>) -> Adds {
        adds.order();
        let mut sums = [Sum::default(); 2];
        let all = adds.into_iter().map(|(place, number)| {
            let sum = &mut sums[usize::from(number >= 0)];
            *sum = Sum { calls: sum.calls + 1, total: sum.total + number };
            (place, sums)
        });
        Adds(all.collect())
    }

    /// The sums of all additions before `place`: of negative numbers, and of the others.
    fn before(&self, place: u32) -> [Sum; 2] {
        let count = self.0.partition_point(|&(other, _)| other < place);
        count.checked_sub(1).map_or_else(Default::default, |last| self.0[last].1)
    }
}

impl Numbers<'_, '_> {
    /// Describes some operations that a sentence names together.
    fn described<const N: usize>(&self, at: [usize; N]) -> [String; N] {
        let describer = self.key.describer(&at);
        at.map(|at| describer.operation(self.key.operation(at)))
    }

    /// A read that returned less or more than is possible.
    fn wrong_read(&self) -> Option<Counterexample> {
        self.reads.iter().find_map(|&(_, read, result)| {
            let [subtracted, added] = self.completed.before(self.timed[read].invoked);
            let [may_subtract, may_add] = self.invoked.before(self.timed[read].deadline());
            let (least, greatest) = (added.total + may_subtract.total, may_add.total + subtracted.total);
            let (anomaly, bound) = match result {
                _ if result < least => (Anomaly::LostIncrement, format!("at least {least}")),
                _ if result > greatest => (Anomaly::ImpossibleCount, format!("at most {greatest}")),
                _ => return None,
            };
            let [culprit] = self.described([read]);
            let sentence = format!("{culprit}, but it must have been {bound}{}", self.failed(read, result - greatest));
            let possible = range(least, greatest);
            let before = format!(
                "{} with the sum {} had completed before this read. With all others that may have taken effect by then, the read must return {possible}.",
                counted(subtracted.calls + added.calls, "addition"),
                subtracted.total + added.total,
            );
            let reason = format!("the counter was {possible}, but this read returned {result}");
            Some(self.counterexample(&[read], (anomaly, sentence), (before, reason)))
        })
    }

    /// The reason if a failed operation added exactly what a read returned too much.
    fn failed(&self, read: usize, excess: i64) -> String {
        let (key, until) = (self.key, self.timed[read].deadline());
        let excess = Datum::integer(excess).filter(|_| excess > 0);
        let writer = excess.and_then(|excess| failed_writer(key.history, (key.name, excess), until));
        let why = writer.map(|writer| key.describer(&[read]).aborted(writer, "added more"));
        why.map(|why| format!(", because {why}")).unwrap_or_default()
    }

    /// A read that returned less than an earlier one, although not enough was subtracted in between.
    fn backwards(&self) -> Option<Counterexample> {
        let timed = &self.timed;
        let mut highest: Vec<(u32, usize, i64)> = Vec::new();
        for &(completed, read, result) in &self.reads {
            if highest.last().is_none_or(|&(_, _, most)| result > most) {
                highest.push((completed, read, result));
            }
        }
        let earlier = |&(_, later, result): &(u32, usize, i64)| {
            let before = highest.partition_point(|&(completed, ..)| completed < timed[later].invoked);
            let (_, earlier, most) = highest[before.checked_sub(1)?];
            (most > result).then_some((earlier, later, (most, result)))
        };
        let mut pairs = self.reads.iter().filter_map(earlier).take(PAIRS_MAX);
        let (earlier, later, results) = pairs.find(|&(earlier, later, results)| {
            let between = |add: &&Timed<CounterCall>| {
                add.deadline() > timed[earlier].invoked && add.invoked < timed[later].deadline()
            };
            let subtracted = timed.iter().filter(between).map(|timed| match timed.call {
                CounterCall::Add(number) => number.min(0),
                CounterCall::Read(_) => 0,
            });
            results.1 < results.0 + subtracted.sum::<i64>()
        })?;
        let [earlier_read, later_read] = self.described([earlier, later]);
        let sentence = format!("{later_read}, but an earlier read returned more: {earlier_read}");
        let before = "Not enough was subtracted between these reads to explain the difference.".to_owned();
        let reason = format!("the counter had been {}, but this read returned {}", results.0, results.1);
        Some(self.counterexample(&[earlier, later], (Anomaly::StaleRead, sentence), (before, reason)))
    }

    /// Compares, at each completion, the completed additions with everything that may have been subtracted, and vice versa.
    fn out_of_range(&self) -> Option<Counterexample> {
        let (least, greatest) = self.bounds;
        if (least, greatest) == (i64::MIN, i64::MAX) {
            return None;
        }
        let mut completions: Vec<(u32, usize)> =
            self.timed.iter().enumerate().filter_map(|(at, timed)| Some((timed.completed?, at))).collect();
        completions.order();
        for (place, &(completed, at)) in completions.iter().enumerate() {
            let [subtracted, completed_adds] = self.completed.before(completed + 1);
            let [may_subtract, may_add] = self.invoked.before(completed);
            if completed_adds.total + may_subtract.total > greatest {
                // The last additions. The last of them is one too many.
                let is_add = |&&(_, at): &&(u32, usize)| matches!(self.timed[at].call, CounterCall::Add(number) if number > 0);
                let held = completions[..=place].iter().rev().filter(is_add).map(|&(_, at)| at);
                let mut added: Vec<usize> = held.take(usize::try_from(greatest).ok()? + 1).collect();
                added.reverse();
                return Some(self.too_many(&added, completed_adds, may_subtract));
            }
            if subtracted.total + may_add.total < least {
                let [culprit] = self.described([at]);
                let sentence = format!("{culprit}, but it was not held");
                let before = format!(
                    "By the end of this release, {} had succeeded, but only {} had been invoked.",
                    counted(subtracted.calls, "release"),
                    counted(may_add.calls, "acquire")
                );
                let finding = (Anomaly::ReleasedWhileFree, sentence);
                return Some(self.counterexample(&[at], finding, (before, "it was free".to_owned())));
            }
        }
        None
    }

    fn too_many(&self, added: &[usize], completed: Sum, removed: Sum) -> Counterexample {
        let describer = self.key.describer(added);
        let describe = |at: &usize| describer.operation(self.key.operation(*at));
        let (last, others) = added.split_last().expect("at least one call is too many");
        let (name, holders) = match others {
            [] => (Anomaly::TwoHolders, "this is never possible".to_owned()),
            [holder] => (Anomaly::TwoHolders, format!("it was still held: {}", describe(holder))),
            [holder, ..] => {
                let (permits, holder) = (others.len(), describe(holder));
                (
                    Anomaly::TooManyHolders,
                    format!("all {permits} permits were still held, one since {holder}"),
                )
            }
        };
        let culprit = describe(last);
        let before = format!(
            "Before these operations, {} had succeeded, and at most {} had taken effect by the end.",
            counted(completed.calls - added.len(), "acquire"),
            counted(removed.calls, "release")
        );
        let reason = "it was held, so it cannot be acquired".to_owned();
        self.counterexample(added, (name, format!("{culprit}, but {holders}")), (before, reason))
    }

    /// The last of the operations is the culprit.
    fn counterexample(
        &self,
        shown: &[usize],
        (anomaly, sentence): (Anomaly, String),
        (before, reason): (String, String),
    ) -> Counterexample {
        let mut operations: Vec<ShownOperation> =
            shown.iter().map(|&at| ShownOperation::of(self.key.history, self.key.operation(at))).collect();
        let last = operations.len() - 1;
        operations[last].culprit = true;
        Counterexample {
            key: self.key.history.key(self.key.operation(shown[last])),
            anomaly,
            sentence,
            minimal: true,
            necessity: match last {
                0 => "This operation contradicts the sum of all others.".to_owned(),
                _ => format!(
                    "Each of these {} operations is necessary. Of the others, only the sum matters.",
                    last + 1
                ),
            },
            before: Some(before),
            orders: vec![LongestOrder { steps: Vec::new(), stuck: vec![Stuck { operation: last, reason }] }],
            operations,
            ..Counterexample::default()
        }
    }
}

fn counted(calls: usize, noun: &str) -> String {
    format!("{calls} {noun}{}", if calls == 1 { "" } else { "s" })
}

fn range(least: i64, greatest: i64) -> String {
    if least == greatest { least.to_string() } else { format!("between {least} and {greatest}") }
}
