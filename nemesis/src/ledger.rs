//! The ledger, `faults.jsonl`: each fault with its undo, written before it is injected, and then each state that it reaches.
//!
//! When a controller is killed, its ledger says what must be cleaned up.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::fault::Fault;

/// The state of a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// It is about to be injected.
    Planned,
    /// It is active.
    Applied,
    /// A probe showed that it took effect.
    Proven,
    /// It is over.
    Undone,
    /// It could not be applied, proven or undone.
    Failed,
    /// The cluster did not do what the fault asked of it, or had no leader for it. A correct cluster may do so.
    Declined,
    /// Its trigger did not fire in time, or its latest start had passed.
    Skipped,
}

/// The event that a fault waited for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LedgerTrigger {
    /// The node that reported it.
    pub node: String,
    /// Nanoseconds since the start of the run, if the node reported a time. The clock of the node may have been changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<u64>,
    /// The event, or the line of the log.
    pub text: String,
}

/// One line of the ledger.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LedgerLine {
    /// Nanoseconds since the start of the run.
    pub time: u64,
    /// Number of the fault.
    pub id: u64,
    /// The state that it has reached.
    pub state: State,
    /// The fault.
    #[serde(flatten)]
    pub fault: Fault,
    /// Its target nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub nodes: Vec<String>,
    /// Nodes that cannot be relied on while it is active.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub affected: Vec<String>,
    /// What exactly it does.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub detail: String,
    /// How it is undone. Only in the state `planned`, like the next three.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub undo: Option<String>,
    /// The event that it waited for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub trigger: Option<LedgerTrigger>,
    /// Its colour in plots, as `#rrggbb`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub color: Option<String>,
    /// Whether its target nodes lose data that they had synced.
    #[serde(default, skip_serializing_if = "is_false")]
    pub loses_synced_data: bool,
    /// Microseconds from the choice of its targets until it was active.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub took_us: Option<u64>,
    /// What a probe saw.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub evidence: Option<String>,
    /// Why it failed, was declined or was skipped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// What the cluster has responded, if it has refused a command or has not finished it. Any other error is one of the harness.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refusal: Option<String>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes references")]
pub(crate) fn is_false(flag: &bool) -> bool {
    !flag
}

impl LedgerLine {
    /// A line with nothing but the state of a fault.
    pub fn of(time: u64, id: u64, state: State, fault: Fault) -> LedgerLine {
        LedgerLine {
            time,
            id,
            state,
            fault,
            nodes: Vec::new(),
            affected: Vec::new(),
            detail: String::new(),
            undo: None,
            trigger: None,
            color: None,
            loses_synced_data: false,
            took_us: None,
            evidence: None,
            error: None,
            refusal: None,
        }
    }
}

/// The ledger of one run.
#[derive(Debug)]
pub struct Ledger {
    file: File,
}

impl Ledger {
    /// Creates the ledger at `path`, or continues it.
    pub fn create(path: &Path) -> io::Result<Ledger> {
        Ok(Ledger { file: File::options().append(true).create(true).open(path)? })
    }

    /// Writes a line. When this returns, the line survives the end of this process.
    ///
    /// # Errors
    /// When it cannot be written; then the fault must not be injected.
    pub fn write(&mut self, line: &LedgerLine) -> io::Result<()> {
        let mut text = serde_json::to_vec(line)?;
        text.push(b'\n');
        self.file.write_all(&text)
    }
}
