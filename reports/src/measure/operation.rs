//! One operation of a run, with only what figures and plots need. It has no values, so a run can have many millions of them.

use std::num::NonZeroU16;

pub(crate) use rafture_checker::history::Outcome;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Operation {
    /// The intended start, nanoseconds since the start of the run.
    pub(crate) invoked_ns: u64,
    /// Nanoseconds since the start of the run, or [`NEVER_NS`].
    pub(super) completed_ns: u64,
    pub(crate) process: u64,
    /// The number of its function. [`super::RunHistory::f`] is the name.
    pub(crate) f: u16,
    /// The number of its node plus one. [`super::RunHistory::node`] is the name.
    pub(super) node: Option<NonZeroU16>,
    pub(crate) outcome: Outcome,
    /// See [`super::Request::is_mismatch`].
    pub(super) is_mismatch: bool,
}

const NEVER_NS: u64 = u64::MAX;

impl Operation {
    /// An operation without a completion. Its outcome is unknown.
    pub(super) fn open(invoked_ns: u64) -> Operation {
        let outcome = Outcome::Info;
        Operation {
            invoked_ns,
            completed_ns: NEVER_NS,
            process: 0,
            f: 0,
            node: None,
            outcome,
            is_mismatch: false,
        }
    }

    pub(super) fn complete(&mut self, completed_ns: u64, outcome: Outcome) {
        (self.completed_ns, self.outcome) = (completed_ns, outcome);
    }

    /// When its outcome was recorded. `None` if the run ended first.
    pub(crate) fn completed_ns(&self) -> Option<u64> {
        (self.completed_ns != NEVER_NS).then_some(self.completed_ns)
    }

    /// From the intended start to the recorded outcome.
    pub(crate) fn latency_ns(&self) -> Option<u64> {
        Some(self.completed_ns()?.saturating_sub(self.invoked_ns))
    }

    pub(crate) fn succeeded_ns(&self) -> Option<u64> {
        self.completed_ns().filter(|_| self.outcome == Outcome::Ok)
    }
}

#[cfg(test)]
impl Operation {
    /// An operation that completed, with the function number 0.
    pub(crate) fn completed(invoked_ns: u64, completed_ns: u64, outcome: Outcome) -> Operation {
        Operation { completed_ns, outcome, ..Operation::open(invoked_ns) }
    }
}
