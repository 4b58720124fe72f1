//! What `rafture::run` exported in the first release. New code does not use it.

use super::{Plan, RunArguments};

/// The plan had the flags as fields of its own, such as `plan.seed`.
impl std::ops::Deref for Plan {
    type Target = RunArguments;

    fn deref(&self) -> &RunArguments {
        &self.arguments
    }
}

#[deprecated(note = "the results of a run have the checkers, the reasons and the figures")]
pub mod judge {
    use std::collections::BTreeMap;

    use rafture_checker::{Event, trace::TraceEvent};
    use rafture_reports::fault::{FaultSpan, LeaderChange};
    use rafture_reports::measure::{Measures, RunHistory, measure};

    use crate::run::verdict;

    pub type Checkers = verdict::Checkers;

    pub fn reasons(checkers: &Checkers) -> Vec<String> {
        verdict::reasons(checkers)
    }

    pub fn figures(history: &[Event], faults: &[FaultSpan], leaders: &[LeaderChange]) -> Measures {
        measure(&RunHistory::of(history), faults, leaders)
    }

    pub fn leader_changes(traces: &BTreeMap<String, Vec<TraceEvent>>, start_ns: u64) -> Vec<LeaderChange> {
        crate::run::traces::leaders_in(traces, start_ns)
    }
}
