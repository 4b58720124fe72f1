//! The names under which each system has its metrics, and what they mean.

#[derive(Debug, PartialEq)]
pub(super) struct Product {
    /// As `--system` has it.
    pub(super) system: Option<&'static str>,
    /// The first histogram with durations counts, or the summary with the most.
    pub(super) syncs: &'static [&'static str],
    pub(super) round_trips: &'static [&'static str],
    /// Of both, in seconds.
    pub(super) unit: f64,
    /// It counts the first leader too.
    pub(super) leader_changes: &'static str,
    /// Each a metric and its label.
    pub(super) node: (&'static str, &'static str),
    pub(super) version: (&'static str, &'static str),
    /// Its leader sends no heartbeat while it waits for a sync.
    pub(super) waits_for_syncs: bool,
    /// The number of syncs in each measured duration. A commit of BoltDB has two.
    pub(super) syncs_each: f64,
    /// A node has at most so many of these durations at a time.
    pub(super) writers: f64,
}

/// For a system that is not known, the worse case is assumed.
pub(super) const OTHER: Product = Product {
    system: None,
    syncs: &[],
    round_trips: &[],
    unit: 1.0,
    leader_changes: "",
    node: ("", ""),
    version: ("", ""),
    waits_for_syncs: true,
    syncs_each: 1.0,
    writers: 1000.0,
};
const HASHICORP: Product =
    Product { unit: 1e-3, waits_for_syncs: false, syncs_each: 2.0, writers: 1.0, ..OTHER };

/// etcd records a moving average of its probes here.
pub(super) const ETCD_ROUND_TRIPS: &str = "etcd_network_peer_round_trip_time_seconds";
/// The built-in node has the number of its syncs, and a gauge for each of three quantiles.
pub(super) const OWN_SYNCS: &str = "rafture_syncs";
pub(super) const OWN_QUANTILES: [(f64, &str); 3] =
    [(0.5, "rafture_sync_p50_us"), (0.99, "rafture_sync_p99_us"), (1.0, "rafture_sync_max_us")];

pub(super) static PRODUCTS: [Product; 7] = [
    Product {
        system: Some("etcd"),
        syncs: &["etcd_disk_wal_fsync_duration_seconds"],
        round_trips: &[ETCD_ROUND_TRIPS],
        leader_changes: "etcd_server_leader_changes_seen_total",
        node: ("etcd_server_id", "server_id"),
        version: ("etcd_server_version", "server_version"),
        writers: 1.0,
        ..OTHER
    },
    // With Raft Engine or with RocksDB. Since version 8.0, a thread of its own writes the log.
    Product {
        system: Some("tikv"),
        syncs: &["raft_engine_sync_log_duration_seconds", "tikv_raftstore_append_log_duration_seconds"],
        waits_for_syncs: false,
        ..OTHER
    },
    Product {
        system: Some("cockroachdb"),
        syncs: &["raft_process_logcommit_latency"],
        round_trips: &["round_trip_latency"],
        unit: 1e-9,
        node: ("node_id", "advertise_addr"),
        ..OTHER
    },
    Product {
        system: Some("rafture"),
        syncs: &[OWN_SYNCS],
        leader_changes: "rafture_term",
        node: ("rafture_id", "value"),
        waits_for_syncs: false,
        ..OTHER
    },
    Product {
        system: Some("consul"),
        syncs: &["consul_raft_leader_dispatchLog", "consul_raft_rpc_appendEntries_storeLogs"],
        version: ("consul_version", "version"),
        ..HASHICORP
    },
    Product {
        system: Some("nomad"),
        syncs: &["nomad_raft_leader_dispatchLog", "nomad_raft_rpc_appendEntries_storeLogs"],
        ..HASHICORP
    },
    Product {
        system: Some("vault"),
        syncs: &[
            "vault_raft_leader_dispatchLog",
            "vault_raft_rpc_appendEntries_storeLogs",
            "vault_raft_boltdb_storeLogs",
        ],
        ..HASHICORP
    },
];
