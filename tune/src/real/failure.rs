//! Injects a leader failure, checks that it took effect, and undoes it.

use std::collections::BTreeSet;
use std::time::Duration;

use rafture_nemesis::clock::monotonic_ns;
use rafture_nemesis::cluster::{Cluster, NodeState};
use rafture_nemesis::hosts::{Condition, Link};
use rafture_reports::tune::FailureKind;

use super::cluster::TestCluster;
use crate::error::Error;

/// Datagrams that measure the delay of a slow link; few, since heartbeats use the same link.
const SAMPLES: u64 = 2;
/// How long to wait for a datagram, beyond its expected delay.
const SAMPLE_TIMEOUT: Duration = Duration::from_millis(100);

/// Makes the leader fail. Returns when it failed, on the machine's monotonic clock.
pub(super) fn inject(cluster: &mut TestCluster, failure: FailureKind, leader: usize) -> Result<u64, Error> {
    let links = links_of(leader, cluster.nodes.len());
    match failure {
        // A signal takes effect within microseconds. Until the process state shows it may take longer, so `process_has_failed` checks it later.
        FailureKind::Kill => {
            let at_ns = monotonic_ns();
            cluster.nodes.begin_kill(&[leader])?;
            Ok(at_ns)
        }
        FailureKind::Pause => {
            let at_ns = monotonic_ns();
            cluster.nodes.begin_pause(&[leader])?;
            Ok(at_ns)
        }
        // Changes of the network take effect at the end of the call.
        FailureKind::CutOff => {
            cluster.nodes.hosts.cut(&links)?;
            Ok(monotonic_ns())
        }
        FailureKind::Slow => {
            let delay = cluster.timing.election_timeout.1;
            cluster.set_links(&links, Condition { delay, ..Condition::default() })?;
            Ok(monotonic_ns())
        }
    }
}

/// Waits until the process is killed or paused. Returns whether it is.
pub(super) fn process_has_failed(
    cluster: &mut Cluster,
    failure: FailureKind,
    leader: usize,
) -> Result<bool, Error> {
    match failure {
        FailureKind::Kill => {
            cluster.kill(&[leader])?;
            Ok(cluster.state(leader) == NodeState::Down)
        }
        FailureKind::Pause => {
            cluster.pause(&[leader])?;
            Ok(cluster.state(leader) == NodeState::Paused)
        }
        FailureKind::CutOff | FailureKind::Slow => Ok(true),
    }
}

/// Sends datagrams over the leader's links. Returns whether they are lost, or late by `delay`.
pub(super) async fn network_has_failed(
    cluster: &Cluster,
    failure: FailureKind,
    leader: usize,
    delay: Duration,
) -> Result<bool, Error> {
    let links = links_of(leader, cluster.len());
    match failure {
        FailureKind::Kill | FailureKind::Pause => Ok(true),
        FailureKind::CutOff => {
            let carried = cluster.hosts.probe(&BTreeSet::new()).await?;
            Ok(carried.is_disjoint(&links))
        }
        FailureKind::Slow => {
            let measured = cluster.hosts.measure(&links, SAMPLES, delay + SAMPLE_TIMEOUT).await;
            Ok(measured?.latencies.first().is_some_and(|&fastest| fastest >= delay))
        }
    }
}

/// Undoes the failure.
pub(super) fn undo(cluster: &mut TestCluster, failure: FailureKind, leader: usize) -> Result<(), Error> {
    match failure {
        FailureKind::Kill => cluster.start(leader),
        FailureKind::Pause => cluster.nodes.resume(&[leader]).map_err(Error::from),
        FailureKind::CutOff => {
            cluster.nodes.hosts.cut(&BTreeSet::new())?;
            reconnect(&mut cluster.nodes, leader)
        }
        FailureKind::Slow => {
            cluster.set_links(&BTreeSet::new(), Condition::default())?;
            reconnect(&mut cluster.nodes, leader)
        }
    }
}

/// Closes the connections of a node, so that it opens new ones: after a network fault, TCP waits longer and longer before it sends again. With
/// proxies this is not possible, and the next trial waits for TCP.
fn reconnect(cluster: &mut Cluster, node: usize) -> Result<(), Error> {
    match cluster.hosts.has_namespaces() {
        true => cluster.hosts.reset(&[node]).map(drop).map_err(Error::from),
        false => Ok(()),
    }
}

/// Both directions between a node and all others, but not those to clients.
pub(super) fn links_of(node: usize, count: usize) -> BTreeSet<Link> {
    Link::all(count).filter(|link| link.from == node || link.to == node).collect()
}
