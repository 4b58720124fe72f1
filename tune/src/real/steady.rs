//! Time without failures: every election is a false one.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use rafture_nemesis::clock::monotonic_ns;
use rafture_nemesis::hosts::{Condition, Link};
use rafture_reports::tune::{Source, Steady};
use rafture_workloads::bench::connect;
use rafture_workloads::systems::elections::ElectionRole;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::cluster::TestCluster;
use super::outside;
use super::writers::Writers;
use crate::error::Error;
use crate::results::steady;

/// Clients that write one value after the other.
const CLIENTS: usize = 4;
const WRITE_TIMEOUT: Duration = Duration::from_secs(1);
/// After a failed write a client waits this long and tries the next node.
const RETRY_PAUSE: Duration = Duration::from_millis(1);
/// Mean random delay of the links, as a share of a heartbeat.
const JITTER_SHARE: f64 = 0.3;
/// Additional time of each sync.
const SLOW_SYNC: Duration = Duration::from_millis(20);
/// Logs contain the time of each event, so they need not be read often.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// What a healthy cluster has to cope with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Disturbance {
    Idle,
    /// Clients that write.
    Load,
    /// Links with random delays.
    Jitter,
    /// Disks that sync slowly. They need FUSE.
    SlowDisks,
}

impl Disturbance {
    /// Those that do not need simulated disks.
    pub(super) const WITHOUT_DISKS: [Disturbance; 3] =
        [Disturbance::Idle, Disturbance::Load, Disturbance::Jitter];

    pub(super) fn name(self) -> &'static str {
        match self {
            Disturbance::Idle => "idle",
            Disturbance::Load => "load",
            Disturbance::Jitter => "jitter",
            Disturbance::SlowDisks => "slow disks",
        }
    }
}

/// Counts elections for a while; `None` if there is no stable leader at the start.
pub(super) async fn observe(
    cluster: &mut TestCluster,
    disturbance: Disturbance,
    duration: Duration,
) -> Result<Option<Steady>, Error> {
    let mut writers = cluster.is_seen_from_outside().then(|| Writers::start(cluster));
    let stable = match &writers {
        Some(writers) => outside::await_stable_leader(cluster, writers).await?,
        None => cluster.await_stable_leader(cluster.timeout()).await?,
    };
    let Some(leadership) = stable else { return Ok(None) };
    writers.take_if(|_| disturbance == Disturbance::Idle);
    cluster.logs.forget_events();
    let began_ns = monotonic_ns();
    let links: BTreeSet<Link> = Link::all(cluster.nodes.len()).collect();
    let mut clients = JoinSet::new();
    match disturbance {
        Disturbance::Idle => {}
        Disturbance::Load if writers.is_some() => {}
        Disturbance::Load => start_clients(cluster, &mut clients).await.map_err(Error::Cluster)?,
        Disturbance::Jitter => {
            let jitter = cluster.timing.heartbeat.mul_f64(JITTER_SHARE);
            cluster.set_links(&links, Condition { jitter, ..Condition::default() })?;
        }
        Disturbance::SlowDisks => cluster.set_disks(SLOW_SYNC),
    }
    let end = Instant::now() + duration;
    let counted = if cluster.is_seen_from_outside() {
        outside::count_elections(cluster, leadership, end).await
    } else {
        0
    };
    while Instant::now() < end {
        sleep_until(end.min(Instant::now() + POLL_INTERVAL)).await;
        cluster.read_logs();
    }
    clients.shutdown().await;
    let hours = Duration::from_nanos(monotonic_ns() - began_ns).as_secs_f64() / 3600.0;
    match disturbance {
        Disturbance::Idle | Disturbance::Load => {}
        Disturbance::Jitter => cluster.set_links(&BTreeSet::new(), Condition::default())?,
        Disturbance::SlowDisks => cluster.set_disks(Duration::ZERO),
    }
    let stood = cluster.logs.events.iter().filter(|event| event.step == ElectionRole::Candidate);
    let terms: BTreeSet<u64> = stood.map(|event| event.term).filter(|&term| term > leadership.term).collect();
    let elections = counted + terms.len() as u64;
    Ok(Some(steady(Source::Real, disturbance.name(), elections, hours)))
}

/// Starts clients that write to the leader. A client whose write fails goes on to the next node, since there may be a new leader.
async fn start_clients(cluster: &TestCluster, clients: &mut JoinSet<()>) -> Result<(), String> {
    let nodes = &cluster.layout.nodes;
    let mut connections: Vec<Vec<_>> = (0..CLIENTS).map(|_| Vec::new()).collect();
    for place in nodes {
        let opened = connect(&*cluster.system, place, CLIENTS).await?;
        connections.iter_mut().zip(opened).for_each(|(client, connection)| client.push(connection));
    }
    for (client, connections) in connections.into_iter().enumerate() {
        let (key, value) = (format!("load-{client}"), Bytes::from_static(b"value"));
        clients.spawn_local(async move {
            for node in (0..connections.len()).cycle() {
                while let Ok(Ok(())) = timeout(WRITE_TIMEOUT, connections[node].put(&key, &value)).await {}
                sleep(RETRY_PAUSE).await;
            }
        });
    }
    Ok(())
}
