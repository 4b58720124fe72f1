//! Schedules: which fault is injected when. All of it is data; [`crate::injector`] carries it out.
//!
//! | module | what it does |
//! |---|---|
//! | [`default_faults`] | which faults a run gets if its user names none |
//! | [`random`] | makes a schedule from a seed |
//! | `catalogue` | the sequences of faults that lead to rare situations |
//! | `sequences` | adds them to a long run |
//! | `steered` | visits the situations that a list of faults names |
//! | `storm` | dense faults, with these situations between them |
//! | `timed` | repeats a sequence that a list of faults gives |
//! | [`mod@file`] | reads one from a file: `syntax` has its keys, `phases` what they mean |
//! | [`record`] | writes any schedule as such a file |
//! | [`window`] | the earliest and latest times of each fault, and which faults exclude each other |
//! | [`agenda`] | the state of a schedule during a run |
//! | [`reduce`] | looks for a smaller schedule that still makes a run fail |

pub mod agenda;
mod catalogue;
pub mod default_faults;
pub mod file;
mod phases;
pub mod random;
pub mod record;
pub mod reduce;
mod sequences;
pub mod steered;
pub mod storm;
mod syntax;
pub mod timed;
pub mod window;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::fault::Fault;
use crate::fault::steering::Steering;
use crate::ledger::is_false;
use crate::trigger::Trigger;

pub use file::{ParsedSchedule, ScheduleFileError};
pub use random::ScheduleError;
pub use sequences::SEQUENCES_FROM;

/// Faults over time.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Schedule {
    /// The index of each fault is its `id`.
    pub faults: Vec<PlannedFault>,
    /// When the run ends, if the schedule decides it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<Anchor>,
}

/// One fault of a schedule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedFault {
    /// Its number, from 0.
    pub id: u64,
    /// Its start: milliseconds since the start of the run, or since the end of the fault `after`. A fault with a trigger waits for
    /// it from then on.
    pub at_ms: u64,
    /// How long it is active.
    pub lasts_ms: u64,
    /// What is injected.
    #[serde(flatten)]
    pub fault: Fault,
    /// Seed for what is decided when it is injected: nodes, links and strength.
    pub seed: u64,
    /// The fault whose end its start counts from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<u64>,
    /// The event that it waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub when: Option<Trigger>,
    /// Its latest start, in milliseconds since the start of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until_ms: Option<u64>,
    /// Its target is the node that reports the event, whatever the target of `fault` is.
    #[serde(default, skip_serializing_if = "is_false")]
    pub there: bool,
    /// Before it begins, the run waits at most so many milliseconds until the cluster has recovered. The wait postpones all later times of
    /// the schedule, but not the end of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery_ms: Option<u64>,
}

/// A point in time, such as the end of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Anchor {
    /// Milliseconds since the start of the run, or since the end of the fault `after`.
    pub at_ms: u64,
    /// The fault whose end it counts from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<u64>,
}

impl Anchor {
    fn later(self, ms: u64) -> Anchor {
        Anchor { at_ms: self.at_ms + ms, ..self }
    }
}

impl PlannedFault {
    /// A fault at a fixed time.
    pub fn at(id: u64, at_ms: u64, lasts_ms: u64, fault: Fault, seed: u64) -> PlannedFault {
        PlannedFault {
            id,
            at_ms,
            lasts_ms,
            fault,
            seed,
            after: None,
            when: None,
            until_ms: None,
            there: false,
            recovery_ms: None,
        }
    }
}

impl PlannedFault {
    /// Whether `other` is planned to begin while this entry lasts, or at its end.
    pub fn spans(&self, other: &PlannedFault) -> bool {
        self.after == other.after && (self.at_ms..=self.at_ms + self.lasts_ms).contains(&other.at_ms)
    }
}

impl Schedule {
    /// Its faults, without the situations and waits that steer them, and without the second attempts that may be left out.
    pub fn injected(&self) -> impl Iterator<Item = Fault> {
        let is_retry = |planned: &&PlannedFault| matches!(planned.fault.steering(), Some(Steering::Retry(_)));
        let retries = Vec::from_iter(self.faults.iter().filter(is_retry));
        let certain =
            self.faults.iter().filter(move |planned| !retries.iter().any(|retry| retry.spans(planned)));
        certain.map(|planned| planned.fault).filter(|fault| !fault.steers())
    }

    /// The schedule with the times that it had in a run, and without waits for the recovery. `began_ms` says when a fault was injected, if
    /// it was. Faults that were postponed beyond a fixed end are left out.
    #[must_use]
    pub fn as_postponed(&self, began_ms: impl Fn(u64) -> Option<u64>) -> Schedule {
        let is_fixed = |planned: &PlannedFault| planned.after.is_none();
        // From each of these times on, the schedule was so much later.
        let mut delays: BTreeMap<u64, u64> = BTreeMap::new();
        for planned in self.faults.iter().filter(|planned| planned.recovery_ms.is_some() && is_fixed(planned))
        {
            delays.extend(
                began_ms(planned.id).map(|began_ms| (planned.at_ms, began_ms.saturating_sub(planned.at_ms))),
            );
        }
        let delay = |until_ms: u64| delays.range(..=until_ms).map(|(_, &delay)| delay).max().unwrap_or(0);
        let mut postponed = self.clone();
        for planned in postponed.faults.iter_mut().filter(|planned| is_fixed(planned)) {
            let (first, last) =
                (delay(planned.at_ms), delay(planned.at_ms + planned.lasts_ms.saturating_sub(1)));
            (planned.at_ms, planned.lasts_ms, planned.recovery_ms) =
                (planned.at_ms + first, planned.lasts_ms + last - first, None);
        }
        let end_ms = self
            .end
            .filter(|end| end.after.is_none() && !delays.is_empty())
            .map_or(u64::MAX, |end| end.at_ms);
        postponed.without(|planned| is_fixed(planned) && planned.latest_end() > end_ms)
    }

    /// The schedule without some of its faults. The others keep their times: what counted from the end of a removed fault counts from
    /// the same point as that one did, plus the time that it would have taken.
    pub fn without(&self, is_removed: impl Fn(&PlannedFault) -> bool) -> Schedule {
        // For each fault, what to count from instead of its end.
        let mut ends: BTreeMap<u64, Anchor> = BTreeMap::new();
        let moved = |ends: &BTreeMap<u64, Anchor>, old: Anchor| match old.after {
            Some(after) => ends[&after].later(old.at_ms),
            None => old,
        };
        let mut faults: Vec<PlannedFault> = Vec::new();
        // A fault only ever counts from one before it.
        for planned in &self.faults {
            let begin = moved(&ends, Anchor { at_ms: planned.at_ms, after: planned.after });
            if is_removed(planned) {
                ends.insert(planned.id, begin.later(planned.lasts_ms));
                continue;
            }
            let (id, Anchor { at_ms, after }) = (faults.len() as u64, begin);
            ends.insert(planned.id, Anchor { at_ms: 0, after: Some(id) });
            faults.push(PlannedFault { id, at_ms, after, ..planned.clone() });
        }
        Schedule { faults, end: self.end.map(|end| moved(&ends, end)) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fault::parse;
    use crate::fault::{FaultSpec, Target};

    fn fault() -> Fault {
        let FaultSpec { kind, .. } = parse("kill").expect("a fault")[0];
        serde_json::from_value(serde_json::json!({ "kind": kind, "target": Target::One })).expect("a fault")
    }

    #[test]
    fn a_stored_schedule_comes_back() {
        let text = r#"{"faults":[{"id":0,"at_ms":1000,"lasts_ms":700,"kind":"partition","shape":"bridge","target":"leader","seed":18446744073709551615}]}"#;
        let schedule: Schedule = serde_json::from_str(text).expect("a schedule");
        assert_eq!((schedule.faults[0].at_ms, schedule.end), (1000, None));
        assert_eq!(serde_json::to_string(&schedule).expect("plain data"), text);
    }

    #[test]
    fn a_wait_for_the_recovery_postpones_later_starts_and_ends() {
        let planned = |id, at_ms, recovery_ms| PlannedFault {
            recovery_ms,
            ..PlannedFault::at(id, at_ms, 100, fault(), id)
        };
        let faults = vec![
            planned(0, 0, None),
            planned(1, 50, Some(900)),
            planned(2, 200, None),
            planned(3, 800, None),
        ];
        let schedule = Schedule { faults, end: Some(Anchor { at_ms: 1000, after: None }) };
        let postponed = schedule.as_postponed(|id| (id == 1).then_some(350));
        let times =
            postponed.faults.iter().map(|planned| (planned.at_ms, planned.lasts_ms, planned.recovery_ms));
        assert_eq!(times.collect::<Vec<_>>(), [(0, 400, None), (350, 100, None), (500, 100, None)]);
    }

    #[test]
    fn the_other_faults_keep_their_times_when_one_is_removed() {
        let chained =
            |id: u64, at_ms, after| PlannedFault { after, ..PlannedFault::at(id, at_ms, 100, fault(), id) };
        let schedule = Schedule {
            faults: vec![
                chained(0, 1000, None),
                chained(1, 10, Some(0)),
                chained(2, 20, Some(1)),
                chained(3, 5, Some(0)),
            ],
            end: Some(Anchor { at_ms: 7, after: Some(2) }),
        };
        let positions = |schedule: &Schedule| {
            let faults = schedule.faults.iter();
            faults.map(|planned| (planned.id, planned.at_ms, planned.after, planned.seed)).collect::<Vec<_>>()
        };
        let less = schedule.without(|planned| planned.id == 1);
        assert_eq!(positions(&less), [(0, 1000, None, 0), (1, 130, Some(0), 2), (2, 5, Some(0), 3)]);
        assert_eq!(less.end, Some(Anchor { at_ms: 7, after: Some(1) }));
        let least = schedule.without(|planned| planned.id != 2);
        assert_eq!(positions(&least), [(0, 1230, None, 2)]);
        let none = schedule.without(|_| true);
        assert_eq!(none.end, Some(Anchor { at_ms: 1337, after: None }));
    }
}
