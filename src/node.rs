//! `rafture node`: runs one Raft node.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use clap::builder::BoolishValueParser;
use clap::{ArgAction, Args};
use rafture_node::raft::{Config, Configuration, Limits, NodeId};
use rafture_node::rules::{Defect, Rules};
use rafture_node::server::{self, Member, Membership, NodeError, Options};
use rafture_node::storage::SEGMENT_BYTES;

use crate::duration::{Range, Span};
use crate::error::Error;
use crate::output_file::OutputKind;

/// A node cuts an incomplete last line off its trace, and then appends to it.
const TRACE: OutputKind = OutputKind {
    flag: "--trace",
    starts: &[r#"{"time":"#],
    is_own: |trace| trace.lines().next().is_some_and(|line| line.contains(r#","event":"#)),
};

/// One Raft node process.
#[derive(Debug, Args)]
pub struct NodeArguments {
    /// Name of this node: `n` and a number
    #[arg(long)]
    id: NodeId,
    /// Address to listen on for clients (RESP, the protocol of Redis)
    #[arg(long)]
    client: SocketAddr,
    /// Address to listen on for other nodes
    #[arg(long)]
    peer: SocketAddr,
    /// All nodes including this one: name=peer-address/client-address. After a membership change, the node's log takes
    /// precedence
    #[arg(long, value_delimiter = ',', value_parser = member, required = true)]
    members: Vec<(NodeId, Member)>,
    /// Join an existing cluster: wait until RAFT.ADD adds this node
    #[arg(long)]
    join: bool,
    /// Data folder; created if it does not exist
    #[arg(long)]
    data: PathBuf,
    /// File for the trace of the node's inner state, in JSON lines
    #[arg(long)]
    trace: Option<PathBuf>,
    /// Check each step, and write the self-checks that fail to the trace. Only a node with --trace does so
    #[arg(long, default_value = "on", value_name = "on|off", value_parser = BoolishValueParser::new(), action = ArgAction::Set)]
    self_checks: bool,
    /// Address to serve metrics on for Prometheus, at /metrics
    #[arg(long, value_name = "ADDRESS")]
    metrics: Option<SocketAddr>,
    /// Answer reads from a leader lease. DRIFT is the largest clock error: 0.05 is 5 %. All nodes need this flag. With 1, this
    /// node has no lease itself, but respects those of the others
    #[arg(long, value_name = "DRIFT", value_parser = drift)]
    lease: Option<f64>,
    /// Make a snapshot after this many bytes of log entries
    #[arg(long, default_value_t = 64 << 20, value_name = "BYTES")]
    snapshot_bytes: u64,
    /// Also make a snapshot this often, if there are new entries
    #[arg(long, value_name = "DURATION")]
    snapshot_interval: Option<Span>,
    /// Size of a log segment. Each segment is filled with zeros in advance, one at every start
    #[arg(long, default_value_t = SEGMENT_BYTES, value_name = "BYTES", value_parser = clap::value_parser!(u64).range(4 << 10..))]
    segment_bytes: u64,
    /// Bytes of log entries that stay after a snapshot, for slow followers
    #[arg(long, default_value_t = Limits::DEFAULT.keep_bytes, value_name = "BYTES")]
    keep_bytes: u64,
    /// Most bytes of log entries in one message
    #[arg(long, default_value_t = Limits::DEFAULT.message_bytes_max, value_name = "BYTES")]
    message_bytes: usize,
    /// Most bytes of log entries that are not committed. A leader refuses writes beyond it
    #[arg(long, default_value_t = Limits::DEFAULT.uncommitted_bytes_max, value_name = "BYTES")]
    uncommitted_bytes: u64,
    /// Most messages to a follower without a reply
    #[arg(long, default_value_t = Limits::DEFAULT.in_flight_messages_max, value_name = "COUNT")]
    in_flight: usize,
    /// Most bytes of log entries to a follower without a reply
    #[arg(long, default_value_t = Limits::DEFAULT.in_flight_bytes_max, value_name = "BYTES")]
    in_flight_bytes: usize,
    /// Bytes of a snapshot in one message. Large snapshots get larger chunks, up to the default
    #[arg(long, default_value_t = Limits::DEFAULT.chunk_bytes, value_name = "BYTES", value_parser = clap::value_parser!(u64).range(1..=1 << 20))]
    chunk_bytes: u64,
    /// Range of the random election timeouts
    #[arg(long, default_value = "150ms..300ms")]
    election_timeout: Range,
    /// Time between heartbeats
    #[arg(long, default_value = "50ms")]
    heartbeat: Span,
    /// Ask for pre-votes before an election. `off` is the algorithm of the Raft paper
    #[arg(long, default_value = "on", value_name = "on|off", value_parser = BoolishValueParser::new(), action = ArgAction::Set)]
    pre_vote: bool,
    /// How long to poll for requests before sleeping, while they arrive quickly: lower latency, at the cost of CPU time while
    /// idle. 0ms to sleep at once
    #[arg(long, default_value = "1ms")]
    busy_poll: Span,
    /// How long to collect writes that no commit waits for, before syncing them: fewer syncs, which helps if nodes share a
    /// disk. 0ms to sync at once
    #[arg(long, default_value = "1ms")]
    lazy_sync: Span,
    /// Id of the cluster. Nodes of other clusters are refused
    #[arg(long, default_value_t = 0)]
    cluster: u64,
    /// Seed of the random election timeouts
    #[arg(long, default_value_t = 0)]
    seed: u64,
    /// For tests: check that the data would survive a power loss, and write the self-checks that fail to the trace
    #[arg(long = "trial-crashes", requires = "trace")]
    audit_disk: bool,
    /// For tests: handle some messages of other nodes late or twice
    #[arg(long)]
    late_messages: bool,
    /// Planted bug (see `rafture defects`)
    #[arg(long)]
    defect: Option<Defect>,
}

fn drift(text: &str) -> Result<f64, String> {
    let drift = text.parse::<f64>().ok().filter(|drift| (0.0..=1.0).contains(drift));
    drift.ok_or_else(|| format!("`{text}` is not a clock drift (hint: 0.05 is 5 %, the largest value is 1)"))
}

fn member(text: &str) -> Result<(NodeId, Member), String> {
    let invalid = || format!("`{text}` is not a member (hint: n1=10.0.0.1:7001/10.0.0.1:7000)");
    let (name, addresses) = text.split_once('=').ok_or_else(invalid)?;
    let (peer, client) = addresses.split_once('/').ok_or_else(invalid)?;
    let address = |text: &str| text.parse().map_err(|_| invalid());
    Ok((name.parse()?, Member { peer: address(peer)?, client: address(client)? }))
}

/// Runs a node until the process receives SIGTERM or SIGINT.
pub fn node(arguments: NodeArguments) -> Result<(), Error> {
    let NodeArguments { id, client, peer, data, trace, election_timeout, seed, .. } = arguments;
    TRACE.require_replaceable(trace.as_deref())?;
    let members: BTreeMap<NodeId, Member> = arguments.members.into_iter().collect();
    if !members.contains_key(&id) {
        return Err(Error::Argument(format!("`{id}` is not among the members (hint: add it to --members)")));
    }
    if arguments.heartbeat.0 >= election_timeout.low {
        return Err(Error::Argument(format!(
            "a heartbeat every {} is too slow for election timeouts of {election_timeout} (hint: try a tenth)",
            arguments.heartbeat
        )));
    }
    let options = Options {
        membership: Membership { id, cluster: arguments.cluster, members },
        data,
        client,
        peer,
        joins: arguments.join,
        metrics: arguments.metrics,
        config: Config {
            id,
            configuration: Configuration::default(),
            election_timeout: (election_timeout.low, election_timeout.high),
            heartbeat: arguments.heartbeat.0,
            pre_vote: arguments.pre_vote,
            limits: Limits {
                keep_bytes: arguments.keep_bytes,
                message_bytes_max: arguments.message_bytes,
                uncommitted_bytes_max: arguments.uncommitted_bytes,
                in_flight_messages_max: arguments.in_flight.max(1),
                in_flight_bytes_max: arguments.in_flight_bytes,
                chunk_bytes: arguments.chunk_bytes,
                ..Limits::DEFAULT
            },
            lease_drift: arguments.lease,
            // Nodes with equal timeouts would split every vote.
            seed: seed.wrapping_mul(31).wrapping_add(u64::from(id.0)),
            life: 0,
            rules: arguments.defect.map_or(Rules::ALL, |defect| defect.rules),
        },
        snapshot_bytes: arguments.snapshot_bytes.max(1),
        snapshot_interval: arguments.snapshot_interval.map(|interval| interval.0),
        segment_bytes: arguments.segment_bytes,
        busy_poll: arguments.busy_poll.0,
        lazy_sync: arguments.lazy_sync.0,
        trace,
        audits_disk: arguments.audit_disk,
        has_late_messages: arguments.late_messages,
    };
    server::run_with(options, arguments.self_checks).map_err(|error| match error {
        NodeError::Listen { .. } => Error::Argument(format!("{id}: {error}")),
        NodeError::Storage(_) | NodeError::Io { .. } => Error::Cluster(format!("{id}: {error}")),
    })
}
