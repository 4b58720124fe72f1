//! All that is known of a run when its cluster has stopped. The checkers judge it, and an emulated machine passes it on as JSON.

use std::ops::Range;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rafture_checker::raft::learners::Learners;
use rafture_nemesis::clock::RunClock;
use rafture_nemesis::disk::CrashPoint;
use rafture_nemesis::injector::Visit;
use rafture_reports::LostFiles;
use rafture_reports::measure::RunHistory;
use rafture_workloads::history_writer::OnlineChecks;
use rafture_workloads::load::Gaps;
use rafture_workloads::service::Streak;
use rafture_workloads::systems::described::groups::Groups;
use serde::{Deserialize, Serialize};

use super::deaths::Deaths;
use super::ending::Ending;
use super::images::{Start, Taken};
use super::own_checks::Ended;
use super::recovery::Availability;
use super::starvation::Machine;
use super::verdict::Downtime;
use crate::error::Error;

#[derive(Serialize, Deserialize)]
pub(crate) struct Record {
    /// It is in its file anyway.
    #[serde(skip)]
    pub(super) history: RunHistory,
    /// The online checks of the history. Without them, the whole history is checked at the end.
    #[serde(skip)]
    pub(super) online: OnlineChecks,
    /// What the clients did not get done.
    #[serde(default)]
    pub(super) gaps: Gaps,
    #[serde(default)]
    pub(super) streaks: Vec<Streak>,
    #[serde(flatten)]
    pub(super) ending: Ending,
    /// The checks of the owner.
    pub(super) own_checks: Vec<Ended>,
    #[serde(default)]
    pub(super) deaths: Deaths,
    #[serde(default)]
    pub(super) named_logs: u64,
    #[serde(default)]
    pub(super) downtime: Downtime,
    #[serde(default)]
    pub(super) availability: Availability,
    /// `None` if no fault waited for one.
    pub(super) crash_points: Option<Vec<CrashPoint>>,
    #[serde(default)]
    pub(super) visits: Vec<Visit>,
    /// An emulated machine refuses such a cluster.
    #[serde(skip)]
    pub(super) groups: Option<Groups>,
    /// What the power losses assumed beyond ext4.
    #[serde(default)]
    pub(super) assumptions: Vec<String>,
    #[serde(default)]
    pub(super) losses: Vec<LostFiles>,
    pub(super) clock: RunClock,
    pub(super) wall_start: SystemTime,
    #[serde(default)]
    pub(super) learners: Learners,
    /// The wait for the first write, and then each pause of the load.
    #[serde(default)]
    pub(super) idle: Vec<Range<u64>>,
    /// How long the run has waited for its first write, if none has come.
    pub(super) waited_in_vain: Option<Duration>,
    /// When all faults were healed; `None` if the run ended before its recovery time was over.
    pub(super) healed_ns: Option<u64>,
    /// Only an emulated machine passes a record on, and it measures nothing.
    #[serde(skip)]
    pub(super) machine: Machine,
    /// When the user stopped the run, if that was before its end.
    pub(super) stopped_ns: Option<u64>,
    /// What it has started from, if it is a fork.
    #[serde(skip)]
    pub(super) start: Option<Start>,
    /// Its crash images.
    #[serde(skip)]
    pub(super) taken: Option<Taken>,
    /// Why the run could not be finished, if so.
    #[serde(with = "as_sentence")]
    pub(super) failure: Option<Error>,
}

/// Another process needs only the message of an error.
mod as_sentence {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use crate::error::Error;

    pub(super) fn serialize<S: Serializer>(error: &Option<Error>, out: S) -> Result<S::Ok, S::Error> {
        error.as_ref().map(Error::to_string).serialize(out)
    }

    pub(super) fn deserialize<'d, D: Deserializer<'d>>(text: D) -> Result<Option<Error>, D::Error> {
        Ok(Option::<String>::deserialize(text)?.map(Error::Cluster))
    }
}

impl Record {
    pub(super) fn new() -> Record {
        Record {
            history: RunHistory::default(),
            online: Vec::new(),
            gaps: Gaps::default(),
            streaks: Vec::new(),
            ending: Ending::default(),
            own_checks: Vec::new(),
            deaths: Deaths::default(),
            named_logs: 0,
            downtime: Downtime::default(),
            availability: Availability::default(),
            crash_points: None,
            visits: Vec::new(),
            groups: None,
            assumptions: Vec::new(),
            losses: Vec::new(),
            clock: RunClock::start(),
            wall_start: SystemTime::now(),
            learners: Learners::default(),
            idle: Vec::new(),
            waited_in_vain: None,
            healed_ns: None,
            machine: Machine::default(),
            stopped_ns: None,
            start: None,
            taken: None,
            failure: None,
        }
    }

    /// Its start in nanoseconds since 1970.
    pub(super) fn wall_start_ns(&self) -> Option<i64> {
        self.wall_start.duration_since(UNIX_EPOCH).ok().map(|time| time.as_nanos() as i64)
    }
}
