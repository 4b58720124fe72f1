//! Why a new cluster does not serve, in one line: what its nodes were asked and have answered, and how their logs end.

use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rafture_workloads::systems::{self, Layout, Leadership, NodeLayout, Status, System};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// How long a node may take to say why it is not ready.
const COMPLAINT_TIMEOUT: Duration = Duration::from_secs(1);
/// The message has the answers of this many nodes.
const NODES_MAX: usize = 3;
/// The message has this many lines of each log, and this many characters of each line.
const LINES_MAX: usize = 3;
const CHARACTERS_MAX: usize = 300;
/// Those lines are taken from this many bytes.
const TAIL_BYTES: u64 = 16 << 10;

/// The message for a cluster that had these statuses after `limit`. `missing` is what its preparation has said.
pub(super) async fn explain(
    system: &dyn System,
    layout: &Layout,
    statuses: &[Option<Status>],
    missing: Option<String>,
    kept_logs: Option<&[PathBuf]>,
    limit: Duration,
) -> String {
    let problem = match systems::leader_of(statuses) {
        Some(_) => "does not serve",
        None if statuses.iter().all(Option::is_none) => "has no node that is ready",
        None => "has no leader",
    };
    let missing = missing.filter(|missing| !missing.is_empty()).map(|missing| format!(": {missing}"));
    let mut parts = vec![format!("the cluster {problem} after {limit:?}{}", missing.unwrap_or_default())];
    // Silent nodes come first.
    let mut nodes: Vec<usize> = (0..statuses.len()).collect();
    nodes.sort_by_key(|&node| statuses[node].is_some());
    nodes.truncate(NODES_MAX);
    let mut answers: Vec<(String, String)> = Vec::new();
    for &node in &nodes {
        let (name, answer) =
            (&layout.nodes[node].name, answer(system, &layout.nodes[node], statuses[node]).await);
        match answers.iter_mut().find(|(_, other)| *other == answer) {
            Some((names, _)) => *names += &format!(", {name}"),
            None => answers.push((name.clone(), answer)),
        }
    }
    let answers = answers.iter().map(|(names, answer)| format!("{names}: {answer}"));
    let new: Vec<String> = answers.filter(|answer| !parts[0].contains(answer)).collect();
    parts.extend(new);
    let NodeLayout { name, folder, .. } = &layout.nodes[nodes[0]];
    let folder = kept_logs.map_or(folder, |folders| &folders[nodes[0]]);
    parts.extend(["stdout", "stderr"].map(|log| match log_end(folder, log) {
        Some(end) => format!("{log} of {name} ends with: {end}"),
        None => format!("{log} of {name} is empty"),
    }));
    let hint = match kept_logs {
        Some(_) => format!("the logs are in `{}`", folder.display()),
        None => "`rafture run` with the same `--system` keeps the whole logs".into(),
    };
    let is_described = system.described().is_some();
    let slow = if is_described { "; if it only starts slowly, raise `start.timeout`" } else { "" };
    format!("{} (hint: {hint}{slow})", parts.join("; "))
}

/// What a node answers. A system that does not say more has only its status.
async fn answer(system: &dyn System, node: &NodeLayout, status: Option<Status>) -> String {
    let asking = async {
        match (system.complaint(node).await, status) {
            (Some(complaint), _) => complaint,
            (None, Some(_)) if system.profile().leadership == Leadership::Inferred => "it is ready".into(),
            (None, Some(Status { leads: true, .. })) => "it leads".into(),
            // A system without terms has one of these.
            (None, Some(Status { term: 0 | 1, .. })) => "it does not lead".into(),
            (None, Some(Status { term, .. })) => format!("it reports term {term}, and does not lead"),
            (None, None) => match TcpStream::connect(node.client).await {
                Ok(_) => format!(
                    "{} accepts connections, but a request for its status gets no answer in time",
                    node.client
                ),
                Err(error) => format!("no connection to {}: {error}", node.client),
            },
        }
    };
    let silent = |_| format!("{} gives no answer within {COMPLAINT_TIMEOUT:?}", node.client);
    timeout(COMPLAINT_TIMEOUT, asking).await.unwrap_or_else(silent)
}

/// The last lines of `stdout` or `stderr` of the node with this folder, as one line. `None` if there are none.
pub(crate) fn log_end(folder: &Path, log: &str) -> Option<String> {
    let mut file = File::open(folder.join(format!("{log}.log"))).ok()?;
    file.seek(SeekFrom::Start(file.metadata().ok()?.len().saturating_sub(TAIL_BYTES))).ok()?;
    let mut bytes = Vec::new();
    file.read_to_end(&mut bytes).ok()?;
    let text = String::from_utf8_lossy(&bytes);
    let lines: Vec<&str> = text.lines().map(str::trim).filter(|line| !line.is_empty()).collect();
    let last = lines[lines.len().saturating_sub(LINES_MAX)..].iter();
    let last: Vec<String> = last.map(|line| line.chars().take(CHARACTERS_MAX).collect()).collect();
    (!last.is_empty()).then(|| last.join(" / "))
}
