//! What a planned restart costs. Each node in turn gets SIGTERM and starts again, the leader last, while clients write.

use std::time::Duration;

use rafture_nemesis::clock::monotonic_ns;
use rafture_nemesis::cluster::NodeState;
use rafture_reports::measure::median;
use rafture_reports::tune::{Section, duration};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::cluster::TestCluster;
use super::outside::await_stable_leader;
use super::writers::Writers;
use crate::error::Error;

/// A node that needs longer to end is killed, as a service manager would do.
const END_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The restart of one node, or of all.
#[derive(Debug, Clone, Copy, Default)]
struct Restart {
    /// The longest time between two writes.
    gap_ms: f64,
    /// The time until the cluster was stable again.
    lasts_ms: f64,
    leader_changes: u32,
}

/// The restarts of followers, those of leaders, and the rounds.
#[derive(Debug, Default)]
pub(crate) struct Restarts([Vec<Restart>; 3]);

/// Makes up to this many rounds. They end when no leader is stable.
pub(super) async fn measure(cluster: &mut TestCluster, rounds: u64) -> Result<Restarts, Error> {
    let (writers, mut all) = (Writers::start(cluster), Restarts::default());
    let Some(mut leadership) = await_stable_leader(cluster, &writers).await? else { return Ok(all) };
    for _ in 0..rounds {
        let (count, last, mut round) = (cluster.nodes.len(), leadership.leader, Restart::default());
        for node in (1..=count).map(|later| (last + later) % count) {
            let began_ns = monotonic_ns();
            restart(cluster, node).await?;
            let Some(next) = await_stable_leader(cluster, &writers).await? else { return Ok(all) };
            let ends: Vec<u64> = [began_ns]
                .into_iter()
                .chain(writers.since(began_ns).iter().map(|write| write.ended_ns))
                .collect();
            let one = Restart {
                gap_ms: ends.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(0) as f64 / 1e6,
                lasts_ms: (monotonic_ns() - began_ns) as f64 / 1e6,
                leader_changes: u32::from(next != leadership),
            };
            all.0[usize::from(node == leadership.leader)].push(one);
            round.gap_ms = round.gap_ms.max(one.gap_ms);
            round.lasts_ms += one.lasts_ms;
            round.leader_changes += one.leader_changes;
            leadership = next;
        }
        all.0[2].push(round);
    }
    Ok(all)
}

async fn restart(cluster: &mut TestCluster, node: usize) -> Result<(), Error> {
    cluster.nodes.ask_to_end(&[node])?;
    let deadline = Instant::now() + END_TIMEOUT;
    while cluster.nodes.state(node) != NodeState::Down && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
        cluster.nodes.notice_crashes();
    }
    cluster.nodes.kill(&[node])?;
    cluster.nodes.expect_end(node, false);
    cluster.start(node)
}

impl Restarts {
    /// The section, and the same for the JSON record.
    pub(crate) fn report(&self) -> (Section, Value) {
        let head = ["restart of", "count", "no write for (median)", "longest", "takes", "leader changes"];
        let (mut table, mut record) = (vec![head.map(str::to_owned).to_vec()], json!({}));
        let rows = [("follower", "a follower"), ("leader", "the leader"), ("rolling", "all, in turn")];
        for ((key, name), restarts) in rows.into_iter().zip(&self.0) {
            let all = |figure: fn(&Restart) -> f64| restarts.iter().map(figure).collect::<Vec<_>>();
            let (gaps, changes) =
                (all(|one| one.gap_ms), restarts.iter().map(|one| one.leader_changes).sum::<u32>());
            let Some((gap, lasts)) = median(&gaps).zip(median(&all(|one| one.lasts_ms))) else { continue };
            let longest = gaps.iter().copied().fold(0.0, f64::max);
            table.push(vec![
                name.into(),
                gaps.len().to_string(),
                duration(gap),
                duration(longest),
                duration(lasts),
                changes.to_string(),
            ]);
            record[key] =
                json!({ "outages_ms": gaps, "median_duration_ms": lasts, "leader_changes": changes });
        }
        let text = if self.0[2].is_empty() {
            "No round came to its end, because no leader was stable."
        } else {
            "With the recommended setting, each node got SIGTERM and was started again at once. A system that makes a leadership transfer \
             then has a short outage. For any other, transfer the leadership first."
        };
        let title = "Planned restarts".into();
        (Section { title, table, paragraphs: vec![text.into()], ..Section::default() }, record)
    }
}
