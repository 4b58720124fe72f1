//! What a checker has measured. No verdict of a single check depends on it.
//!
//! All checkers share one type, and each fills its own fields. A figure that any code reads has a field.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::images::{FailedImage, Images};
use crate::groups::GroupFigures;
use crate::recovery_time::RecoveryTimes;

/// The figures of one checker. In `results.json`, they stand beside its verdict.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Figures {
    /// Of a history: how long its check took.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seconds: Option<f64>,
    /// Of a history: when the online check has found a violation, in seconds since the start of the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub found_at_s: Option<f64>,
    /// Of a history: the name of its model.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub model: Option<String>,
    /// Of a history: the consistency model that the run has asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consistency: Option<String>,
    /// Of the history of an own workload, and of no other: the operations that change nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reads: Option<Vec<String>>,
    /// Of traces: whether the nodes have checked themselves.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub self_checks: Option<bool>,
    /// Of `crashes`: when nodes were down.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub down: Vec<Down>,
    /// Of `recovery`: the recovery times, if any write has succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub times: Option<RecoveryTimes>,
    /// Of `groups`: the figures of each group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub groups: Option<GroupFigures>,
    /// Of `operations`: the share of its planned work that the run has done.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub work: Option<f64>,
    /// Of `operations`: when the schedule began, in milliseconds since the start of the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub began_ms: Option<u64>,
    /// Of `load`: the sentence which says that the run did far less than it had planned. It is a part of the verdict's sentence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shortfall: Option<String>,
    /// Of `faults`: what its power losses have assumed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub assumption: Option<String>,
    /// Of `faults`: the kind that the system has refused each time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refused: Option<String>,
    /// Of `faults`: the operations on files that the nodes have made, if a fault has waited for one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub crash_points: Option<Vec<CrashPoint>>,
    /// Of `crash-images`, or of `crashes` if no image was tried: what was tried, and what has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub images: Option<Images>,
    /// Of `crashes`, in a fork: the image that it has started from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<FailedImage>,
    /// Of `faults`: the attempts to reach a situation.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub situations: Vec<Visit>,
    /// Of `machine`: whether it was too busy for exact figures.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub overloaded: Option<bool>,
    /// Of `machine`: the largest share of the run for which a node has waited for a CPU.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_cpu_wait: Option<f64>,
    /// Further figures for people and scripts. Reports show them unchanged, and no code reads them.
    #[serde(flatten)]
    pub shown: Map<String, Value>,
}

/// A time in which a node was down after a crash, in nanoseconds since the start of the run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Down {
    /// The name of the node.
    pub node: String,
    /// When it crashed.
    pub from_ns: u64,
    /// `None` if it was down until the end.
    pub until_ns: Option<u64>,
    /// Whether it crashed while it restarted.
    pub at_restart: bool,
}

/// An operation on a file at which a fault can end a node.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct CrashPoint {
    /// Its kind and the pattern of its file: `sync snap/*.tmp`.
    pub operation: String,
    /// The operation before it on the same file.
    pub follows: Option<String>,
    /// How often any node carried it out, or was about to.
    pub seen: u64,
    /// Whether it was rare, so that faults preferred it.
    pub rare: bool,
    /// How often a node was ended just before it.
    pub hit_before: u64,
    /// How often a node was ended just after it.
    pub hit_after: u64,
    /// How many crash images from just before it were tried.
    #[serde(skip_serializing_if = "is_zero")]
    pub images_before: u64,
    /// The same from just after it.
    #[serde(skip_serializing_if = "is_zero")]
    pub images_after: u64,
}

/// One attempt to steer the cluster into a situation.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Visit {
    /// The name of the situation.
    pub name: String,
    /// The group in which it was tried, if the cluster has groups.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// When it began, since the start of the run.
    pub time_ns: u64,
    /// Whether the run has confirmed each of its steps.
    pub reached: bool,
    /// The first step that did not work.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<String>,
    /// The name of the fact that would prove the situation, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proof: Option<String>,
    /// Whether the nodes have reported that fact. `None` if they cannot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proved: Option<bool>,
}

impl CrashPoint {
    /// How often a fault has ended a node there.
    pub fn hits(&self) -> u64 {
        self.hit_before + self.hit_after
    }

    /// How often a fault or an image has tried it.
    pub fn tries(&self) -> u64 {
        self.hits() + self.images_before + self.images_after
    }
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes references")]
fn is_zero(count: &u64) -> bool {
    *count == 0
}
