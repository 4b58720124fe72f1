//! The steps that a system needs from its first process until clients can use it.
//!
//! The caller owns the processes. A test needs hosts that can inject faults, and a benchmark must have nothing between its nodes.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use rafture_workloads::systems::{self, Layout, Status, System};
use tokio::time::{sleep, timeout};

use super::start_failure::explain;

/// How long a node may take at first to report its status.
const STATUS_TIMEOUT: Duration = Duration::from_millis(50);
/// How long the first attempts to prepare the cluster for clients may take. Later ones get more time.
const PREPARATION_TIMEOUT: Duration = Duration::from_secs(2);

/// Why a cluster did not start, in one line.
#[derive(Debug)]
pub struct StartFailure(pub String);

/// Does what the system needs before its first node, and then calls `start` for each node.
pub async fn start_nodes<E: From<StartFailure>>(
    system: &dyn System,
    layout: &Layout,
    start: impl FnMut(usize) -> Result<(), E>,
) -> Result<(), E> {
    let limit = system.profile().start_timeout;
    if let Some(described) = system.described() {
        let before = timeout(limit, described.before_start(layout)).await;
        let before =
            before.unwrap_or_else(|_| Err(format!("a step before the start takes more than {limit:?}")));
        before.map_err(|error| StartFailure(format!("the cluster did not start: {error}")))?;
    }
    systems::start_cluster(system, layout, start).await
}

/// Waits until the cluster is prepared for clients, and `find` has found what the caller needs, such as a leader.
///
/// `find` gets the statuses again and again. It should fail if a node has exited, so that nobody waits for `limit` in vain.
/// `kept_logs` are the folders in which the user finds the logs afterwards. Without them, the folders of the layout are temporary.
pub async fn await_ready<T, E: From<StartFailure>>(
    system: &dyn System,
    layout: &Layout,
    kept_logs: Option<&[PathBuf]>,
    limit: Duration,
    mut find: impl FnMut(&[Option<Status>]) -> Result<Option<T>, E>,
) -> Result<T, E> {
    let began = Instant::now();
    let mut prepared = Err(String::new());
    loop {
        // A slow server gets more and more time to respond.
        let status_timeout = (began.elapsed() / 10).clamp(STATUS_TIMEOUT, PREPARATION_TIMEOUT);
        let statuses = systems::statuses(system, layout, status_timeout).await;
        let found = find(&statuses)?;
        if prepared.is_err() {
            let attempt = timeout(PREPARATION_TIMEOUT.max(began.elapsed() / 2), system.prepare(layout));
            prepared = attempt.await.unwrap_or_else(|_| Err("a node does not answer".into()));
        }
        if let (Some(found), Ok(())) = (found, &prepared) {
            return Ok(found);
        }
        if began.elapsed() > limit {
            let message = explain(system, layout, &statuses, prepared.err(), kept_logs, limit).await;
            return Err(StartFailure(message).into());
        }
        sleep(Duration::from_millis(10)).await;
    }
}
