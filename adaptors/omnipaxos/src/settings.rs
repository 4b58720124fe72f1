//! The description of the library, and its configuration for the settings of a run.

use omnipaxos::util::FlexibleQuorum;
use omnipaxos::{ClusterConfig, ServerConfig};
use rafture_adaptor::{Description, Micros, Network, NodeId, Start};

use crate::version;

/// The length of a round of heartbeats.
const ROUND: Micros = 100_000;
/// The library uses `buffer_size` only as the first capacity of a vector. Its default would make each start slow.
const BUFFER_SIZE: usize = 1;
const BATCH_SIZES: [u64; 4] = [1, 1, 2, 5];
const CACHE_SIZES: &[u64] = if cfg!(feature = "unicache") { &[0, 0, 0, 2, 4] } else { &[0] };

pub fn describe() -> Description {
    let name = format!("omnipaxos {}", std::env::var("VERSION").unwrap_or_default());
    // One round shows that the leader is gone, the next one that the others agree, and then a node takes over.
    let mut description = Description::new(name.trim_end(), 3 * ROUND)
        // The protocol assumes sessions with messages in order, and `reconnected` announces a new one.
        .network(Network::Connections)
        .drift(0.1)
        .features(&["snapshot", "change", "joint-change", "rejoin"])
        .calls(&["snapshot-all", "trim", "set-priority", "try-become-leader", "read-entries"])
        // Each call of the storage waits for the disk, so a slow disk is a pause.
        .without(&["slow-disk"])
        .setting("batch_size", BATCH_SIZES)
        // With this, the nodes with an even number make no batches.
        .setting("mixed_batches", [false, false, true])
        .setting("flush", ["each-tick", "each-round"])
        .setting("metadata", [false, true])
        .setting("empty_reads", [false, false, true])
        .setting("election_ticks", [1, 1, 3])
        .setting("resend_rounds", [5, 1, 20])
        .setting("send_delay", [0, 0, ROUND / 10])
        // The size of the cache. The entries have four different values for it.
        .setting("unicache", CACHE_SIZES.iter().copied())
        .setting("priorities", [false, true])
        // A trim drops commands for good, so later snapshots would lack them. A run uses only one of the two.
        .setting("snapshots", [false, true])
        .setting("final_snapshot", [false, true])
        .except("snapshots", false, &["snapshot", "snapshot-all"])
        .except("snapshots", true, &["trim"])
        // As few as two nodes decide then, and a bare majority may not be able to elect.
        .setting("flexible_quorum", [false, false, false, true])
        .setting("quorum_sizes", ["small-write", "small-write", "full-read", "full"])
        .except("flexible_quorum", true, &["quorum", "durable", "majority"]);
    // A heartbeat and its reply must fit into a round, also with `send_delay`.
    description.latency = Some(ROUND / 10);
    description.nodes = vec![3, 5, 3, 4, 3, 2];
    if !version::FLUSHES_BATCHES {
        // The manual of these versions says that entries wait until their batch is full.
        for size in BATCH_SIZES.into_iter().filter(|&size| size > 1) {
            description = description.except("batch_size", size, &["catch-up", "serves", "majority"]);
        }
    }
    description
}

type QuorumSizes = fn(usize) -> (usize, usize);

/// The settings of a run, for one node.
pub struct Settings {
    pub server: ServerConfig,
    /// The time between two calls of `tick`.
    pub tick: Micros,
    /// Messages wait so long in the library, which merges some of them meanwhile.
    pub send_delay: Micros,
    pub has_snapshots: bool,
    /// Whether it makes a snapshot after the stop sign, as the state for the next configuration.
    pub has_final_snapshot: bool,
    pub cache_size: usize,
    /// Whether a stop sign has metadata.
    has_metadata: bool,
    /// Whether it also reads ranges without entries.
    pub has_empty_reads: bool,
    /// The flexible read and write quorum for a number of nodes.
    quorum_sizes: Option<QuorumSizes>,
}

impl Settings {
    pub fn new(start: &Start, node: NodeId) -> Settings {
        let election_ticks = start.number("election_ticks");
        let has_batches = !(start.flag("mixed_batches") && node.is_multiple_of(2));
        let flush_ticks = if start.text("flush") == "each-round" { election_ticks } else { 1 };
        let quorum_sizes: QuorumSizes = match start.text("quorum_sizes") {
            "full" => |nodes| (nodes, nodes),
            "full-read" => |nodes| (nodes, nodes / 2 + 1),
            _ => |nodes| (nodes.max(3) - 1, 2),
        };
        #[allow(clippy::needless_update, reason = "recent versions have more fields")]
        let server = ServerConfig {
            pid: node,
            election_tick_timeout: election_ticks,
            // A shorter time than a round trip would begin each synchronisation again before it ends.
            resend_message_tick_timeout: start.number("resend_rounds") * election_ticks,
            buffer_size: BUFFER_SIZE,
            batch_size: if has_batches { start.number("batch_size") as usize } else { 1 },
            // Without priorities, the highest number wins a tie. These turn the order round.
            leader_priority: if start.flag("priorities") { 9 - node as u32 } else { 0 },
            ..version::server_defaults(flush_ticks)
        };
        Settings {
            server,
            tick: ROUND / election_ticks,
            send_delay: start.number("send_delay"),
            has_snapshots: start.flag("snapshots"),
            has_final_snapshot: start.flag("snapshots") && start.flag("final_snapshot"),
            cache_size: start.number("unicache") as usize,
            has_metadata: start.flag("metadata"),
            has_empty_reads: start.flag("empty_reads"),
            quorum_sizes: start.flag("flexible_quorum").then_some(quorum_sizes),
        }
    }

    /// The metadata of the stop sign that leads to this configuration.
    pub fn metadata(&self, next: &ClusterConfig) -> Option<Vec<u8>> {
        self.has_metadata.then(|| next.nodes.iter().map(|&node| node as u8).collect())
    }

    pub fn cluster(&self, configuration_id: u32, nodes: Vec<NodeId>) -> ClusterConfig {
        let flexible_quorum = self.quorum_sizes.map(|sizes| {
            let (read_quorum_size, write_quorum_size) = sizes(nodes.len());
            FlexibleQuorum { read_quorum_size, write_quorum_size }
        });
        ClusterConfig { configuration_id, nodes, flexible_quorum }
    }
}
