//! Trials that need no election log: they see only the status of each node, and whether writes succeed.

use std::time::Duration;

use rafture_nemesis::clock::monotonic_ns;
use rafture_reports::tune::FailureKind;
use rafture_simulated_node::elections::Failover;
use rafture_workloads::systems::{self, Status};
use tokio::time::{Instant, sleep};

use super::cluster::{Leadership, TestCluster};
use super::failure;
use super::writers::Writers;
use crate::error::Error;

/// A status may come from a command, so it gets more time than one of our own node.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

async fn statuses(cluster: &TestCluster) -> Vec<Option<Status>> {
    systems::statuses(&*cluster.system, &cluster.layout, STATUS_TIMEOUT).await
}

/// The node that says that it leads, in the latest term.
pub(super) async fn leader(cluster: &TestCluster) -> Option<Leadership> {
    if let Some(groups) = &cluster.followed {
        return groups.leadership();
    }
    systems::leader(&*cluster.system, &cluster.layout, STATUS_TIMEOUT)
        .await
        .map(|(leader, status)| Leadership { leader, term: status.term })
}

/// The leader, if it is the only one and all nodes are in its term.
async fn only_leader(cluster: &TestCluster) -> Option<Leadership> {
    if let Some(groups) = &cluster.followed {
        return groups.leadership().filter(|_| groups.have_recovered());
    }
    let all = statuses(cluster).await;
    let (leader, Status { term, .. }) = systems::leader_of(&all)?;
    let follows = |(node, status): (usize, &Option<Status>)| {
        status.is_some_and(|own| own.term == term && own.leads == (node == leader))
    };
    all.iter().enumerate().all(follows).then_some(Leadership { leader, term })
}

/// Waits until one leader has lasted for two heartbeats and a write; `None` if none does in time.
pub(super) async fn await_stable_leader(
    cluster: &mut TestCluster,
    writers: &Writers,
) -> Result<Option<Leadership>, Error> {
    let (deadline, mut since) = (Instant::now() + cluster.recovery_timeout(), None);
    while Instant::now() < deadline {
        cluster.check_alive()?;
        match (only_leader(cluster).await, since) {
            (Some(leadership), Some((same, at_ns))) if leadership == same => {
                let settled_ns = at_ns + 2 * cluster.timing.heartbeat.as_nanos() as u64;
                // A replica can become leader only some time after it has returned, and its status may not show when.
                let has_settled = match cluster.followed {
                    Some(_) => {
                        monotonic_ns() > settled_ns + cluster.timing.election_timeout.1.as_nanos() as u64
                    }
                    None => !writers.since(settled_ns).is_empty(),
                };
                if has_settled {
                    return Ok(Some(leadership));
                }
            }
            (leadership, _) => since = leadership.map(|leadership| (leadership, monotonic_ns())),
        }
        sleep(POLL_INTERVAL).await;
    }
    Ok(None)
}

/// The leader fails after this share of a heartbeat, and comes back when a write has succeeded. `None` if no leader is stable, or the failure
/// does not take effect.
pub(super) async fn trial(
    cluster: &mut TestCluster,
    writers: &Writers,
    failure: FailureKind,
    share: f64,
) -> Result<Option<Failover>, Error> {
    let Some(old) = await_stable_leader(cluster, writers).await? else { return Ok(None) };
    sleep(cluster.timing.heartbeat.mul_f64(share)).await;
    let led = cluster.followed.as_ref().map(|groups| groups.led_by(old.leader)).unwrap_or_default();
    let at_ns = failure::inject(cluster, failure, old.leader)?;
    let (deadline, delay) = (Instant::now() + cluster.timeout(), cluster.timing.election_timeout.1);
    let has_failed = failure::network_has_failed(&cluster.nodes, failure, old.leader, delay).await?
        && failure::process_has_failed(&mut cluster.nodes, failure, old.leader)?;
    let failover = || cluster.followed.as_ref()?.failover(&led, old.leader, at_ns);
    let first_write = || writers.since(at_ns).into_iter().find(|write| write.node != old.leader);
    let outage_ns = || match cluster.followed {
        Some(_) => failover().map(|(worst_ns, _)| worst_ns),
        None => first_write().map(|write| write.ended_ns - at_ns),
    };
    while outage_ns().is_none() && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
    }
    let write_ns = outage_ns();
    let rise = match cluster.followed {
        Some(_) => failover().map(|(_, rise)| rise),
        None => {
            statuses(cluster).await.into_iter().flatten().map(|one| one.term.saturating_sub(old.term)).max()
        }
    };
    // A system may report no terms.
    let elections = (rise.unwrap_or(0) as u32).max(write_ns.is_some().into());
    failure::undo(cluster, failure, old.leader)?;
    let split_votes = elections - u32::from(write_ns.is_some());
    // A write needs a follower of the new leader, so that follower has heard of it by then.
    Ok(has_failed.then_some(Failover {
        detected_ns: None,
        heartbeat_ns: write_ns,
        write_ns,
        elections,
        split_votes,
    }))
}

/// The elections from a stable leader on until `end`: the rise of the term, or else the changes of the leader.
pub(super) async fn count_elections(cluster: &TestCluster, first: Leadership, end: Instant) -> u64 {
    let (mut last, mut changes) = (first, 0);
    while Instant::now() < end {
        sleep(POLL_INTERVAL).await;
        let now = leader(cluster).await.unwrap_or(last);
        changes += u64::from(now.leader != std::mem::replace(&mut last, now).leader);
    }
    changes.max(last.term.saturating_sub(first.term))
}
