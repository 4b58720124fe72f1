//! `image.json`: what a fork must know beside the files of the nodes and the history.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

use rafture_nemesis::clock::{RunClock, monotonic_ns};
use rafture_nemesis::disk::images::Form;
use rafture_nemesis::fault::{Fault, FaultSpec, Target};
use rafture_nemesis::ledger::{LedgerLine, State};
use rafture_nemesis::process::TRACE;
use rafture_reports::migrate::{self, Format};
use rafture_workloads::load::{Past, Position};
use rafture_workloads::systems::described::Kept;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::error::Error;
use crate::run::traces::node_names;

/// The folder with the image, in the folder of a fork that has failed.
pub(super) const IMAGE: &str = "image";
pub(super) const FILE: &str = "image.json";
/// The history of a fork shows the time that has really passed since the crash, because leases expire in it. It shows at most this much.
const PAUSE_MAX: Duration = Duration::from_secs(3600);

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(in crate::run) struct Start {
    #[serde(skip_deserializing)]
    pub(super) format: Format,
    /// The number of the [`rafture_nemesis::fixed_path::FixedPath`] at which the nodes have had their folders.
    pub(super) path: u64,
    /// The instant of the crash, since the start of the run.
    pub(in crate::run) time_ns: u64,
    pub(in crate::run) clock: RunClock,
    pub(in crate::run) wall_start: SystemTime,
    /// The node of the crash point.
    pub(in crate::run) node: usize,
    pub(super) form: Form,
    /// What has happened to it: `was killed just after …`.
    pub(in crate::run) end: String,
    /// What has happened to all nodes, as a sentence.
    pub(super) crash: String,
    /// The number of the crash in the ledger.
    pub(super) fault: u64,
    /// Whether the node of the crash point is asked to lead.
    pub(in crate::run) leads: bool,
    /// The nodes that were joining or leaving. They stay down.
    pub(in crate::run) absent: Vec<usize>,
    pub(in crate::run) position: Position,
    /// No sample has a higher number of a process.
    pub(in crate::run) lives: u64,
    #[serde(flatten)]
    pub(in crate::run) known: Known,
}

/// What the controller has learned about a cluster.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(in crate::run) struct Known {
    pub(in crate::run) past: Past,
    pub(in crate::run) kept: Kept,
    /// The nodes whose servers go into the background.
    pub(in crate::run) daemons: Vec<usize>,
    /// The refusals of healthy nodes.
    pub(in crate::run) refusals: Option<BTreeSet<String>>,
}

impl Start {
    /// Reads it from the folder of an image.
    pub(super) fn read(image: &Path) -> Result<Start, Error> {
        let file = image.join(FILE);
        migrate::refuse_later(&file)?;
        let text = fs::read(&file).map_err(|source| Error::UnreadableFile(file.clone(), source, ""))?;
        let invalid =
            |error: serde_json::Error| format!("{}:{}: {error}", error.line(), error.column()).into();
        serde_json::from_slice(&text).map_err(|error| Error::InvalidFile(file, invalid(error)))
    }

    /// The line of the ledger in which the crash reaches a state.
    pub(in crate::run) fn line(&self, state: State, time_ns: u64, nodes: usize) -> LedgerLine {
        let FaultSpec { kind, shape, .. } = FaultSpec::recorded(&format!("crash-point:{}", self.form));
        LedgerLine {
            nodes: node_names(nodes),
            affected: node_names(nodes),
            detail: self.crash.clone(),
            color: (state == State::Planned).then(|| kind.color.into()),
            ..LedgerLine::of(
                time_ns,
                self.fault,
                state,
                Fault { kind, shape, strength: None, target: Target::All },
            )
        }
    }

    /// Moves the clock of a stored image to this machine, so that it does not go back. `nodes` has the folders of the nodes, whose traces
    /// have times of that clock.
    pub(super) fn move_clock(&mut self, nodes: &Path) -> std::io::Result<()> {
        let crashed = self.wall_start + Duration::from_nanos(self.time_ns);
        let pause = crashed.elapsed().unwrap_or_default().min(PAUSE_MAX);
        let (old_ns, now_ns) = (self.clock.start_ns(), monotonic_ns());
        let new_ns = now_ns.saturating_sub(self.time_ns + pause.as_nanos() as u64);
        self.clock = RunClock::started_at(new_ns);
        self.wall_start = SystemTime::now() - Duration::from_nanos(now_ns - new_ns);
        let moved = |line: &str| {
            let mut record: Value = serde_json::from_str(line).ok()?;
            // A far later time is from another clock.
            let time_ns = record["time"]
                .as_u64()
                .filter(|&ns| ns < old_ns + self.time_ns + PAUSE_MAX.as_nanos() as u64)?;
            record["time"] = (time_ns + new_ns).saturating_sub(old_ns).into();
            // Readers look for the kind of an event at the beginning of its line.
            let event = record.as_object_mut()?.remove("event")?;
            Some(format!("{{\"event\":{event},{}\n", &record.to_string()[1..]))
        };
        for entry in walkdir::WalkDir::new(nodes).max_depth(3) {
            let entry = entry?;
            if entry.file_name() == TRACE && entry.file_type().is_file() {
                let text = fs::read_to_string(entry.path())?;
                let lines = text.split_inclusive('\n').map(|line| moved(line).unwrap_or_else(|| line.into()));
                fs::write(entry.path(), String::from_iter(lines))?;
            }
        }
        Ok(())
    }
}
