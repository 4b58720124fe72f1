//! Recovery time: how long the system, and not our fault, kept clients from writing.
//!
//! ```text
//!  kill@all       ├───────────────┤
//!  writes     • • •                               • • •
//!                 └─── forced ────┴── recovery ───┘
//! ```
//!
//! This file has the stored figures. `gaps` finds the cause of each gap between acknowledged writes, `statuses` splits the gap by what
//! the nodes reported, and `summary` has the quantiles. `docs/report.md` has the definitions for users.

mod gaps;
mod statuses;
mod summary;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::results::{FaultRecovery, Recovery, Results};
pub use gaps::{AFTERMATH_NS, Observations};
pub use statuses::Statuses;
pub(crate) use summary::{Summary, Time, supports};

/// The recovery times of one run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct RecoveryTimes {
    #[serde(flatten)]
    pub(crate) summary: Summary,
    /// The time between two probe writes. `None` if the run had none, so that timeouts of clients may be included.
    pub(crate) resolution_ms: Option<f64>,
    /// The usual time between two statuses of a node. `None` if they come from traces, or if there are none.
    pub(crate) status_resolution_ms: Option<f64>,
    /// A shorter gap is no disturbance.
    pub(crate) threshold_ms: f64,
    /// The number of gaps that are left out, because the machine caused them.
    pub(crate) machine_gaps: u64,
    /// In the order in which the faults were applied.
    pub(crate) each: Vec<FaultTime>,
    /// The run has no recovery times, and these are its outages.
    #[serde(skip)]
    pub(crate) are_outages: bool,
}

/// What one fault did to the writes.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct FaultTime {
    pub(crate) id: u64,
    /// Its kind, or the kinds of a combination: `kill + pause`. `None` if no gap is counted for this fault.
    pub(crate) cause: Option<String>,
    /// Another fault, for which a gap is counted that this one had a part in.
    pub(crate) counted_with: Option<u64>,
    /// Of its longest gap.
    pub(crate) recovery_ms: f64,
    /// Of all its gaps.
    pub(crate) forced_ms: f64,
    /// The load ended before a write was acknowledged again.
    pub(crate) at_least: bool,
    pub(crate) phases: Option<Phases>,
    pub(crate) catch_up_ms: Option<f64>,
}

/// The parts of a recovery time that has an election.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct Phases {
    pub(crate) detection_ms: f64,
    pub(crate) election_ms: f64,
    pub(crate) first_commit_ms: f64,
}

impl Phases {
    pub(crate) fn named(self) -> [(&'static str, f64); 3] {
        [
            ("detection", self.detection_ms),
            ("election", self.election_ms),
            ("first commit", self.first_commit_ms),
        ]
    }
}

impl FaultTime {
    pub(crate) fn time(&self) -> Time {
        Time { ms: self.recovery_ms, at_least: self.at_least }
    }

    /// Whether it disturbed no client, alone or with others.
    pub(crate) fn is_harmless(&self) -> bool {
        self.cause.is_none() && self.counted_with.is_none()
    }
}

impl RecoveryTimes {
    /// Gives each fault among these outages its recovery time.
    pub fn add_to(&self, outages: &mut Recovery) {
        let times = self.by_id();
        for fault in &mut outages.each {
            if let Some(time) = times.get(&fault.id) {
                (fault.recovery_ms, fault.forced_ms) = (Some(time.recovery_ms), Some(time.forced_ms));
                (fault.at_least, fault.cause) = (Some(time.at_least), time.cause.clone());
            }
        }
    }

    /// `None` for a run that has not measured them, such as one without writes.
    pub(crate) fn of(results: &Results) -> Option<RecoveryTimes> {
        results.figure(|figures| figures.times.clone())
    }

    /// What the reports of a single run show: its recovery times, or else its outages under that name.
    pub(crate) fn or_outages(results: &Results) -> RecoveryTimes {
        RecoveryTimes::of(results).unwrap_or_else(|| RecoveryTimes::outages(results))
    }

    pub(crate) fn outages(results: &Results) -> RecoveryTimes {
        let outage = |fault: &FaultRecovery| FaultTime {
            id: fault.id,
            cause: Some(fault.kind.clone()),
            recovery_ms: fault.outage_ms,
            at_least: !fault.recovered,
            ..FaultTime::default()
        };
        let each: Vec<FaultTime> = results.recovery.each.iter().map(outage).collect();
        RecoveryTimes {
            summary: Summary::of_faults(&each),
            each,
            are_outages: true,
            ..RecoveryTimes::default()
        }
    }

    /// The name of the figure.
    pub(crate) fn name(&self) -> &'static str {
        if self.are_outages { "outage" } else { "recovery time" }
    }

    pub(crate) fn by_id(&self) -> BTreeMap<u64, &FaultTime> {
        self.each.iter().map(|fault| (fault.id, fault)).collect()
    }

    /// The faults for which a gap is counted.
    pub(crate) fn counted(&self) -> impl Iterator<Item = &FaultTime> {
        self.each.iter().filter(|fault| fault.cause.is_some())
    }

    /// The same by their causes.
    pub(crate) fn by_cause(&self) -> BTreeMap<&str, Vec<FaultTime>> {
        let mut causes = BTreeMap::<&str, Vec<FaultTime>>::new();
        for fault in &self.each {
            if let Some(cause) = &fault.cause {
                causes.entry(cause).or_default().push(fault.clone());
            }
        }
        causes
    }
}

fn ms(ns: u64) -> f64 {
    ns as f64 / 1e6
}
