//! Finds out when writes succeed again: it starts a write every few milliseconds and does not wait for the earlier ones. Connections are opened
//! before the leader fails.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rafture_nemesis::clock::monotonic_ns;
use rafture_workloads::bench::{BenchConnection, connect};
use rafture_workloads::systems::{Layout, System};
use tokio::sync::mpsc;
use tokio::time::timeout;

/// Writes in flight to one node; no more are started.
const IN_FLIGHT_MAX: usize = 32;
/// How long to wait for a write, besides the time of the network. Some systems queue writes for seconds while they have no leader.
const WRITE_TIMEOUT: Duration = Duration::from_millis(250);
const KEY: &str = "tune";

/// Connections to all nodes.
pub(super) struct WriteProbe {
    /// Free connections, by node.
    idle: Vec<Vec<Arc<dyn BenchConnection>>>,
    sender: mpsc::UnboundedSender<Finished>,
    finished: mpsc::UnboundedReceiver<Finished>,
    timeout: Duration,
    value: Bytes,
    /// Writes of an earlier round are ignored.
    round: u64,
}

struct Finished {
    round: u64,
    node: usize,
    connection: Arc<dyn BenchConnection>,
    /// When the write was acknowledged; `None` if it failed.
    acknowledged_ns: Option<u64>,
}

impl WriteProbe {
    pub(super) fn new(nodes: usize, longest_delay: Duration) -> WriteProbe {
        let (sender, finished) = mpsc::unbounded_channel();
        WriteProbe {
            idle: (0..nodes).map(|_| Vec::new()).collect(),
            sender,
            finished,
            // A write takes two round trips, one of them to the quorum; this allows for twice as many.
            timeout: WRITE_TIMEOUT + 8 * longest_delay,
            value: Bytes::from_static(b"value"),
            round: 0,
        }
    }

    /// Opens new connections to all nodes but one, and ignores all earlier writes.
    pub(super) async fn connect(
        &mut self,
        system: &dyn System,
        layout: &Layout,
        without: Option<usize>,
    ) -> Result<(), String> {
        self.round += 1;
        for (node, place) in layout.nodes.iter().enumerate() {
            self.idle[node] = match without == Some(node) {
                true => Vec::new(),
                false => connect(system, place, IN_FLIGHT_MAX).await?,
            };
        }
        Ok(())
    }

    /// Starts a write to a node, unless too many are in flight.
    pub(super) fn start(&mut self, node: usize) {
        let Some(connection) = self.idle[node].pop() else { return };
        let (sender, value, limit, round) =
            (self.sender.clone(), self.value.clone(), self.timeout, self.round);
        tokio::task::spawn_local(async move {
            let done = timeout(limit, connection.put(KEY, &value)).await;
            let acknowledged_ns = matches!(done, Ok(Ok(()))).then(monotonic_ns);
            // The probe may be gone.
            let _ = sender.send(Finished { round, node, connection, acknowledged_ns });
        });
    }

    /// When the first write was acknowledged, of those that have finished since the last call.
    pub(super) fn first_success(&mut self) -> Option<u64> {
        let mut first: Option<u64> = None;
        while let Ok(Finished { round, node, connection, acknowledged_ns }) = self.finished.try_recv() {
            if round == self.round {
                self.idle[node].push(connection);
                first = first.into_iter().chain(acknowledged_ns).min();
            }
        }
        first
    }

    /// Writes to a node and waits for the acknowledgement. Returns whether it came in time.
    pub(super) async fn write(&mut self, node: usize) -> bool {
        let Some(connection) = self.idle[node].last_mut() else { return false };
        matches!(timeout(self.timeout, connection.put(KEY, &self.value)).await, Ok(Ok(())))
    }

    /// Reads from a node. Returns whether the value came in time. The leader sends a heartbeat for it.
    pub(super) async fn read(&mut self, node: usize) -> bool {
        let Some(connection) = self.idle[node].last_mut() else { return false };
        matches!(timeout(self.timeout, connection.get(KEY)).await, Ok(Ok(())))
    }
}
