//! What the nodes of a stored run reported: their traces, the leaders that these show, their final logs, and their assertions.

use std::collections::BTreeMap;
use std::error::Error;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use rafture_checker::assertions::Assertions;
use rafture_checker::raft::traces::{self, FinalLog};
use rafture_checker::trace::{Trace, TraceEvent, parse_line};
use rafture_nemesis::cluster::REPLACED;
use rafture_nemesis::process::{ASSERTIONS, DATA};
use rafture_node::raft::NodeId;
use rafture_node::storage;
use rafture_reports::fault::LeaderChange;
use rafture_reports::recovery_time::Statuses;

use super::observation;

/// The trace of each node, by its name.
pub type Traces = BTreeMap<String, TraceFile>;

/// A trace on disk.
#[derive(Debug)]
pub struct TraceFile {
    file: PathBuf,
    /// Only lines with this text are events. Parsing all lines takes much longer.
    only: Option<&'static [u8]>,
    /// Why it could not be read to its end, if so.
    pub(super) error: OnceLock<String>,
}

/// The size of a piece that is read at once.
const PIECE_BYTES: usize = 1 << 18;

/// Names of the nodes of a cluster: `n1`, `n2`, …
pub(super) fn node_names(nodes: usize) -> Vec<String> {
    (1..=nodes).map(|node| format!("n{node}")).collect()
}

/// The names and folders of all nodes of a run.
///
/// A fault can replace a node by a new one with the same name. The earlier nodes count as nodes of their own: `n1'1` was
/// the first `n1`.
fn folders(run: &Path, nodes: usize) -> Vec<(String, PathBuf)> {
    let mut folders = Vec::new();
    for node in node_names(nodes) {
        let folder = run.join("nodes").join(&node);
        let replaced =
            (1..).map(|number| (format!("{node}'{number}"), folder.join(format!("{REPLACED}{number}"))));
        folders.extend(replaced.take_while(|(_, folder)| folder.exists()));
        folders.push((node, folder));
    }
    folders
}

/// The node that has or had the trace with this name: `n1` for `n1'1`.
pub(super) fn node_of(trace: &str) -> &str {
    trace.split_once('\'').map_or(trace, |(node, _)| node)
}

/// The traces of the nodes of a run. They are read again each time, because those of a long run would fill the memory.
pub fn of_run(run: &Path, nodes: usize) -> Traces {
    let traces = folders(run, nodes).into_iter().map(|(name, folder)| (name, folder.join("trace.jsonl")));
    traces
        .filter(|(_, file)| file.exists())
        .map(|(name, file)| (name, TraceFile { file, only: None, error: OnceLock::new() }))
        .collect()
}

impl TraceFile {
    /// The same trace with only the lines that have this text.
    pub(super) fn only(&self, text: &'static [u8]) -> TraceFile {
        TraceFile { file: self.file.clone(), only: Some(text), error: OnceLock::new() }
    }
}

impl Trace for TraceFile {
    /// Ends with the first line that cannot be read, and reports it.
    fn events(&self) -> impl Iterator<Item = TraceEvent> {
        let mut source = File::open(&self.file).map(|file| BufReader::with_capacity(PIECE_BYTES, file));
        let (mut line, mut number) = (Vec::new(), 0);
        let mut next = move || -> Result<Option<TraceEvent>, Box<dyn Error>> {
            let source = source.as_mut().map_err(|error| error.to_string())?;
            loop {
                line.clear();
                number += 1;
                if source.read_until(b'\n', &mut line)? == 0 {
                    return Ok(None);
                }
                let is_wanted = self.only.is_none_or(|only| {
                    // Long lines are lists of entries.
                    line[..line.len().min(128)].windows(only.len()).any(|part| part == only)
                });
                if let Some(event) = if is_wanted { parse_line(&line, number)? } else { None } {
                    return Ok(Some(event));
                }
            }
        };
        std::iter::from_fn(move || {
            next().unwrap_or_else(|error| {
                let sentence = format!("cannot read `{}`: {error}", self.file.display());
                tracing::warn!("{sentence}");
                self.error.get_or_init(|| sentence);
                None
            })
        })
    }
}

/// The time of the last `apply` in any trace. `None` if they have no such events.
pub(super) fn last_apply(traces: &Traces) -> Option<u64> {
    let of_trace = |trace: &TraceFile| trace.only(br#""apply""#).events().map(|event| event.time).max();
    traces.values().filter_map(of_trace).max()
}

/// Role, term and commit index of each node over time: by the samples of a run, or else by its traces.
pub(super) fn statuses(
    run: &Path,
    group: Option<String>,
    traces: Option<&Traces>,
    start_ns: u64,
) -> Statuses {
    if let Some(mut answers) = observation::answers_in(run, group) {
        return Statuses::polled(&mut answers);
    }
    let mut statuses = Statuses::default();
    for (name, trace) in traces.into_iter().flatten() {
        // The long events, `append` and `apply`, have no such key.
        statuses.add_trace(node_of(name), &mut trace.only(br#""term""#).events(), start_ns);
    }
    statuses
}

/// The log that each of the `nodes` has left beside its trace; `None` if there is none, or it cannot be read.
pub(super) fn final_logs(traces: &Traces, nodes: &[String]) -> BTreeMap<String, Option<FinalLog>> {
    let read = |name: &String, id: u32| {
        let data = traces.get(name)?.file.with_file_name(DATA);
        data.read_dir().ok()?.next()?.ok()?;
        let log = storage::inspect(&data, NodeId(id)).ok()?.log;
        let entries = log.entries.iter().map(|entry| (entry.id.term.0, entry.chain));
        let entries = [(log.base.term.0, log.chain)].into_iter().chain(entries).collect();
        Some(FinalLog { first: log.base.index.0, entries })
    };
    nodes.iter().zip(1..).map(|(name, id)| (name.clone(), read(name, id))).collect()
}

/// The assertions that the nodes made with the SDK of Antithesis.
pub(super) fn assertions(run: &Path, nodes: usize) -> Assertions {
    let mut assertions = Assertions::default();
    for (name, folder) in folders(run, nodes) {
        let files = folder.read_dir().into_iter().flatten().flatten();
        let mut files: Vec<PathBuf> = files
            .filter(|file| file.file_name().to_string_lossy().contains(ASSERTIONS))
            .map(|file| file.path())
            .collect();
        files.sort();
        for text in files.iter().filter_map(|file| std::fs::read(file).ok()) {
            assertions.add(&name, &String::from_utf8_lossy(&text));
        }
    }
    assertions
}

/// The changes of leader in the traces. Times are relative to `start_ns`, the start of the run on the machine's monotonic
/// clock.
pub fn leader_changes(traces: &Traces, start_ns: u64) -> Vec<LeaderChange> {
    let roles = |(name, trace): (&String, &TraceFile)| (name.clone(), trace.only(br#""role""#));
    leaders_in(&traces.iter().map(roles).collect(), start_ns)
}

/// The same for traces of any kind.
pub(super) fn leaders_in(traces: &BTreeMap<String, impl Trace>, start_ns: u64) -> Vec<LeaderChange> {
    let relative = |time: u64| time.cast_signed() - start_ns.cast_signed();
    let change = |(time, node, term): (u64, &str, u64)| LeaderChange {
        time_ns: relative(time),
        node: node.to_owned(),
        term,
    };
    traces::leader_changes(traces).into_iter().map(change).collect()
}
