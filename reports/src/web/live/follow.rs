//! Reads the files of an active run: each time, only what was added.
//!
//! Anything that cannot be parsed is ignored. An incomplete line is read again when it is complete.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Instant;

use rafture_checker::history::{EventKind, Process};
use serde::Deserialize;
use serde_json::Value;

use crate::fault::{FaultSpan, LeaderChange, parse_ledger, restarts_nodes, seen_leaders};

/// If the history is already longer at the first request, only its end is read.
const HISTORY_MAX: u64 = 32 << 20;
/// The end of a trace that is searched for the leader.
const TRACE_MAX: u64 = 256 << 10;
/// The number of seconds in the charts.
const SECONDS: u64 = 300;

/// The state of a run, as far as its files show it.
#[derive(Debug)]
pub(in crate::web) struct Live {
    folder: PathBuf,
    history: Tail,
    open: BTreeMap<Process, u64>,
    seconds: BTreeMap<u64, Second>,
    /// The time of the last request.
    pub(super) requested: Instant,
    /// Completed operations by outcome.
    pub(super) ok: u64,
    pub(super) fail: u64,
    pub(super) info: u64,
    /// The time of the last event, in nanoseconds since the start of the run.
    pub(super) time_ns: u64,
    pub(super) faults: Vec<FaultSpan>,
    pub(super) leader: Option<LeaderChange>,
    pub(super) is_alive: bool,
    /// Whether the start of the history was not read.
    pub(super) is_cut: bool,
}

#[derive(Debug, Default)]
pub(super) struct Second {
    pub(super) ok: u64,
    /// The latencies of its successful operations, in microseconds.
    latencies_us: Vec<u32>,
}

#[derive(Deserialize)]
struct Line {
    time: u64,
    process: Process,
    #[serde(rename = "type")]
    kind: EventKind,
}

impl Live {
    pub(in crate::web) fn new(folder: &Path) -> Live {
        let history = Tail::new(folder.join("history.jsonl"), HISTORY_MAX);
        Live {
            folder: folder.to_path_buf(),
            is_cut: history.offset > 0,
            history,
            open: BTreeMap::new(),
            seconds: BTreeMap::new(),
            requested: Instant::now(),
            ok: 0,
            fail: 0,
            info: 0,
            time_ns: 0,
            faults: Vec::new(),
            leader: None,
            is_alive: false,
        }
    }

    /// Reads what was added since the last call.
    pub(super) fn read(&mut self) {
        self.requested = Instant::now();
        for line in self.history.read().split(|byte| *byte == b'\n') {
            if let Ok(line) = serde_json::from_slice::<Line>(line) {
                self.add(&line);
            }
        }
        let first = (self.time_ns / 1_000_000_000).saturating_sub(SECONDS);
        self.seconds = self.seconds.split_off(&first);
        let ledger = fs::read_to_string(self.folder.join("faults.jsonl")).unwrap_or_default();
        if let Ok(faults) = parse_ledger(&ledger) {
            self.faults = faults;
        }
        let is_down = |node: &String| {
            self.active_faults().any(|fault| {
                restarts_nodes(&fault.kind) && !fault.kills_later() && fault.nodes.contains(node)
            })
        };
        let traced = traced_leader(&self.folder).filter(|leader| !is_down(&leader.node));
        let seen = || seen_leaders(&self.folder).pop().filter(|leader| !is_down(&leader.node));
        self.leader = traced.or_else(seen);
        self.is_alive = is_running(&self.folder);
    }

    fn add(&mut self, line: &Line) {
        self.time_ns = self.time_ns.max(line.time);
        if line.process == Process::Nemesis {
            return;
        }
        match line.kind {
            EventKind::Invoke => {
                self.open.insert(line.process, line.time);
                return;
            }
            EventKind::Ok => self.ok += 1,
            EventKind::Fail => self.fail += 1,
            EventKind::Info => self.info += 1,
        }
        let invoked_ns = self.open.remove(&line.process);
        let second = self.seconds.entry(line.time / 1_000_000_000).or_default();
        if line.kind == EventKind::Ok {
            second.ok += 1;
            let latency_us = invoked_ns.map(|invoked_ns| line.time.saturating_sub(invoked_ns) / 1_000);
            second.latencies_us.extend(latency_us.and_then(|us| u32::try_from(us).ok()));
        }
    }

    pub(super) fn active_faults(&self) -> impl Iterator<Item = &FaultSpan> {
        self.faults
            .iter()
            .filter(|fault| fault.applied_ns.is_some() && fault.undone_ns.is_none() && !fault.is_declined)
    }

    /// Every second from the first one that is kept, also those without a success. The current second is incomplete and not included.
    pub(super) fn seconds(&self) -> impl Iterator<Item = (u64, &Second)> {
        static NOTHING: Second = Second { ok: 0, latencies_us: Vec::new() };
        let now = self.time_ns / 1_000_000_000;
        let first = self.seconds.keys().next().copied().unwrap_or(0).max(now.saturating_sub(SECONDS));
        (first..now).map(|second| (second, self.seconds.get(&second).unwrap_or(&NOTHING)))
    }
}

impl Second {
    pub(super) fn quantile_ms(&self, quantile: f64) -> Option<f64> {
        let mut latencies = self.latencies_us.clone();
        let place = (latencies.len().checked_sub(1)? as f64 * quantile).round() as usize;
        let (_, us, _) = latencies.select_nth_unstable(place);
        Some(f64::from(*us) / 1e3)
    }
}

/// Reads the complete lines that are added to a file.
#[derive(Debug)]
struct Tail {
    path: PathBuf,
    offset: u64,
}

impl Tail {
    fn new(path: PathBuf, at_most: u64) -> Tail {
        let length = fs::metadata(&path).map_or(0, |metadata| metadata.len());
        Tail { path, offset: length.saturating_sub(at_most) }
    }

    /// The lines that were added since the last call. The first line may be incomplete, if the start of the file was skipped.
    fn read(&mut self) -> Vec<u8> {
        let mut added = Vec::new();
        let read = File::open(&self.path).and_then(|mut file| {
            file.seek(SeekFrom::Start(self.offset))?;
            // Bytes that are added during this read are left for the next one.
            file.take(HISTORY_MAX).read_to_end(&mut added)
        });
        if read.is_err() {
            return Vec::new();
        }
        added.truncate(added.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1));
        self.offset += added.len() as u64;
        added
    }
}

/// The node that became leader in the highest term, according to the traces of the nodes.
fn traced_leader(folder: &Path) -> Option<LeaderChange> {
    let nodes = fs::read_dir(folder.join("nodes")).ok()?.flatten();
    let elected = nodes.filter_map(|node| {
        let name = node.file_name().into_string().ok()?;
        let trace = Tail::new(node.path().join("trace.jsonl"), TRACE_MAX).read();
        let roles = trace.split(|byte| *byte == b'\n').rev().filter(|line| {
            let role = br#""event":"role""#;
            line.windows(role.len()).any(|window| window == role)
        });
        let last = roles.filter_map(|line| serde_json::from_slice::<Value>(line).ok()).next()?;
        (last["role"] == "leader")
            .then(|| Some(LeaderChange { time_ns: 0, node: name, term: last["term"].as_u64()? }))?
    });
    elected.max_by_key(|leader| leader.term)
}

/// Whether the controller of this run still works on it. Otherwise, a run without results will never have any.
pub(in crate::web) fn is_running(folder: &Path) -> bool {
    controller(folder).is_some_and(|controller| is_alive(&controller))
}

/// The controller process of the run, as `pid:starttime`.
fn controller(folder: &Path) -> Option<String> {
    let plan: Value = crate::migrate::File::Plan.read(&folder.join("plan.json")).ok()?;
    Some(plan["controller"].as_str()?.to_owned())
}

/// Whether the process still runs. Its start time distinguishes it from a later process with the same pid.
fn is_alive(controller: &str) -> bool {
    let Some((pid, start)) = controller.split_once(':') else { return false };
    let stat = pid.parse().ok().and_then(|pid| procfs::process::Process::new(pid).ok()?.stat().ok());
    stat.is_some_and(|stat| stat.starttime.to_string() == start && !matches!(stat.state, 'Z' | 'X'))
}
