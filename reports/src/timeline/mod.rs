//! The timeline of a violation: what a maintainer would otherwise piece together from the faults, the statuses, the history and the logs.
//!
//! A timeline has only what was recorded, in the order of time. It names no cause. `tell` chooses the events, `logs` reads the lines of the
//! nodes, `order` says which violation of a run leads, and `shown` has the forms for people.

pub mod logs;
pub(crate) mod order;
mod shown;
mod tell;

use rafture_checker::raft::samples::Sample;
use serde::{Deserialize, Serialize};

use logs::LoggedError;
pub use tell::{Sources, add_timelines};

/// What led to one violation in one run. Times are nanoseconds since the start of the run.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Timeline {
    /// The role of the node with the first evidence at that time, and the faults that affected it.
    pub context: Option<String>,
    /// In the order of time.
    pub events: Vec<Event>,
    pub nodes: Vec<NodeState>,
    /// The most frequent errors until the violation: those of the accused node, or of all nodes if none is accused.
    pub errors: Vec<LoggedError>,
}

/// One step of a timeline.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Event {
    pub time_ns: i64,
    pub node: Option<String>,
    pub source: Source,
    pub text: String,
}

/// Where an event was recorded. The short form of a timeline leaves out the later kinds first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Source {
    Violation,
    Client,
    Fault,
    Status,
    Log,
}

/// What is known about one node.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeState {
    pub node: String,
    /// Its last status in the run, with its time.
    pub status: Option<(i64, Sample)>,
    /// Its answer for the key of a wrong answer, with its time: the first after that answer, or else the last before it.
    pub answer: Option<(i64, String)>,
}
