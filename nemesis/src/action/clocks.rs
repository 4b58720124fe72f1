//! Proves faults of clocks: it makes the processes read their clocks.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::context::{Context, POLL_INTERVAL, Proof};
use crate::clocks::{ClockChange, ClockReading, SKEW_SHOWS_AFTER_MS};

/// A process must be able to read its clocks within this time.
const READ_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) async fn prove(changes: &BTreeMap<usize, ClockChange>, context: &mut Context<'_>) -> Proof {
    if changes.values().any(ClockChange::is_gradual) {
        sleep(Duration::from_millis(SKEW_SHOWS_AFTER_MS)).await;
    }
    let mut lines = Vec::new();
    for (&node, change) in changes {
        let seen = read_clocks(node, context).await?;
        let took_ms = context.cluster.clocks_took(node).as_secs_f64() * 1e3;
        let name = context.cluster.name(node);
        let seen = seen.ok_or_else(|| format!("{name} is down"))?;
        let evidence = change.check(seen).map_err(|error| format!("{name}: {error}"))?;
        lines.push(format!("{name}, changed within {took_ms:.3} ms: {evidence}"));
    }
    Ok(lines.join("; "))
}

/// Makes a process read its clocks. On a busy machine, all of its threads can wait for the disk for some time.
async fn read_clocks(node: usize, context: &mut Context<'_>) -> Result<Option<[ClockReading; 2]>, String> {
    let deadline = Instant::now() + READ_TIMEOUT;
    loop {
        match context.cluster.read_clocks(node) {
            Err(_) if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
            seen => return seen.map_err(|error| error.to_string()),
        }
    }
}
