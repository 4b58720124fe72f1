//! One trial: from a stable leader, through its failure and the election of a new one, back to a complete cluster.

use std::collections::BTreeSet;
use std::time::Duration;

use rafture_nemesis::clock::monotonic_ns;
use rafture_nemesis::hosts::Link;
use rafture_reports::tune::FailureKind;
use rafture_simulated_node::elections::Failover;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use super::cluster::{Leadership, TestCluster};
use super::elections::{Failed, began_too_early, observed};
use super::failure::{self, links_of};
use super::outside;
use super::write_probe::WriteProbe;
use super::writers::Writers;
use crate::error::Error;

/// Logs are read so often in the shortest election timeout, within these limits. Each time, a write is started.
const STEPS_PER_TIMEOUT: u32 = 200;
const STEP: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(10));
/// Nodes that do not claim to lead get a write in one of so many steps. More would queue up there, and delay the election.
const STEPS_PER_GUESS: u64 = 10;
/// An invalid trial is repeated this often.
const ATTEMPTS_MAX: u64 = 10;

/// Runs trials with one cluster.
pub(super) struct Trials<'c> {
    cluster: &'c mut TestCluster,
    writes: WriteProbe,
    /// The clients of a system without election logs.
    writers: Option<Writers>,
    random: ChaCha8Rng,
    /// As in [`super::TrialPlan`].
    short_logs: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Attempt {
    /// The trial is valid, after `repeated` invalid ones.
    Finished { outcome: Failover, repeated: u64 },
    /// No leader lasted long enough.
    NoStableLeader,
}

impl<'c> Trials<'c> {
    pub(super) fn new(cluster: &'c mut TestCluster, short_logs: usize) -> Trials<'c> {
        let writes = WriteProbe::new(cluster.nodes.len(), cluster.longest_delay());
        let writers = cluster.is_seen_from_outside().then(|| Writers::start(cluster));
        let random = ChaCha8Rng::seed_from_u64(cluster.settings.seed);
        Trials { cluster, writes, writers, random, short_logs }
    }

    pub(super) async fn run(&mut self, failure: FailureKind) -> Result<Attempt, Error> {
        if let Some(writers) = &self.writers {
            let outcome = outside::trial(self.cluster, writers, failure, self.random.random()).await?;
            return Ok(
                outcome.map_or(Attempt::NoStableLeader, |outcome| Attempt::Finished { outcome, repeated: 0 })
            );
        }
        for repeated in 0..ATTEMPTS_MAX {
            let timeout = self.cluster.timeout();
            let Some(leadership) = self.cluster.await_stable_leader(timeout).await? else {
                return Ok(Attempt::NoStableLeader);
            };
            // Connections to the leader are only needed to write before it fails.
            let without = (self.short_logs == 0).then_some(leadership.leader);
            let (system, layout) = (&*self.cluster.system, &self.cluster.layout);
            if self.writes.connect(system, layout, without).await.is_err() {
                continue;
            }
            if let Some(outcome) = self.fail(failure, leadership).await? {
                return Ok(Attempt::Finished { outcome, repeated });
            }
        }
        Ok(Attempt::NoStableLeader)
    }

    /// Makes the leader fail at a random moment between two heartbeats, and observes the election. `None` if the trial is invalid.
    async fn fail(
        &mut self,
        failure: FailureKind,
        leadership: Leadership,
    ) -> Result<Option<Failover>, Error> {
        let heartbeat_ns = self.cluster.timing.heartbeat.as_nanos() as u64;
        let heard_ns = match self.short_logs {
            // An election does not end at the time of a heartbeat, so the first interval after it does not count.
            0 => Some((self.cluster.logs.latest_ns() + heartbeat_ns).max(monotonic_ns())),
            _ => self.shorten_logs(leadership.leader).await?,
        };
        let share: f64 = self.random.random();
        let moment_ns = heard_ns.map(|heard_ns| heard_ns + (heartbeat_ns as f64 * share) as u64);
        if let Some(moment) = moment_ns {
            sleep(Duration::from_nanos(moment.saturating_sub(monotonic_ns()))).await;
        }
        let is_ready = moment_ns.is_some() && self.cluster.still_leads(leadership);
        let outcome = match moment_ns.filter(|_| is_ready) {
            Some(moment_ns) => self.observe(failure, leadership, moment_ns).await,
            None => Ok(None),
        };
        if self.short_logs > 0 {
            self.cluster.nodes.hosts.cut(&BTreeSet::new())?;
        }
        if is_ready {
            failure::undo(self.cluster, failure, leadership.leader)?;
        }
        outcome
    }

    /// Makes some followers miss the leader's last entry, so that they cannot win the next election. Returns when all followers have last
    /// received a heartbeat; the leader stays partitioned from them. `None` if that did not work.
    ///
    /// A read makes the leader send a heartbeat at once. So the timers of all followers start together, and the partition of a few milliseconds
    /// that follows does not change them.
    async fn shorten_logs(&mut self, leader: usize) -> Result<Option<u64>, Error> {
        let count = self.cluster.nodes.len();
        let first = self.random.random_range(1..count);
        let lagging: Vec<usize> =
            (0..self.short_logs).map(|next| (leader + 1 + (first + next) % (count - 1)) % count).collect();
        let is_lagging = |link: &Link| lagging.contains(&link.from) || lagging.contains(&link.to);
        let links: BTreeSet<Link> = links_of(leader, count).into_iter().filter(is_lagging).collect();
        // The read needs a value.
        if !self.writes.write(leader).await {
            return Ok(None);
        }
        let heard_ns = monotonic_ns();
        if !self.writes.read(leader).await {
            return Ok(None);
        }
        self.cluster.nodes.hosts.cut(&links)?;
        let is_written = self.writes.write(leader).await;
        self.cluster.nodes.hosts.cut(&links_of(leader, count))?;
        Ok(is_written.then_some(heard_ns))
    }

    /// Injects the failure and waits until a write succeeds and a follower knows the new leader.
    async fn observe(
        &mut self,
        failure: FailureKind,
        leadership: Leadership,
        moment_ns: u64,
    ) -> Result<Option<Failover>, Error> {
        self.cluster.logs.forget_events();
        let injected_ns = failure::inject(self.cluster, failure, leadership.leader)?;
        // A leader that is partitioned already has failed for its followers, even if the injection came a little late.
        let at_ns = if self.short_logs > 0 { moment_ns } else { injected_ns };
        let failed = Failed { leadership, at_ns };
        let deadline = Instant::now() + self.cluster.timeout();
        let (shortest, delay) = self.cluster.timing.election_timeout;
        let Trials { cluster, writes, .. } = self;
        let TestCluster { system, nodes, logs, .. } = &mut **cluster;
        let proof = failure::network_has_failed(nodes, failure, leadership.leader, delay);
        let watching = async {
            let mut ticks = interval((shortest / STEPS_PER_TIMEOUT).clamp(STEP.0, STEP.1));
            ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
            let mut outcome = Failover::default();
            for step in 0.. {
                ticks.tick().await;
                logs.read(&**system);
                let since = |at_ns: u64| at_ns.saturating_sub(failed.at_ns);
                let write_ns = outcome.write_ns.or_else(|| writes.first_success().map(since));
                outcome = Failover { write_ns, ..observed(&logs.events, failed) };
                let is_over = outcome.write_ns.is_some() && outcome.heartbeat_ns.is_some();
                if is_over || Instant::now() > deadline {
                    break;
                }
                if outcome.write_ns.is_none() {
                    start_writes(writes, step, logs.newest_leader(), (leadership.leader, nodes.len()));
                }
            }
            outcome
        };
        let (outcome, network_has_failed) = tokio::join!(watching, proof);
        let has_failed =
            network_has_failed? && failure::process_has_failed(nodes, failure, leadership.leader)?;
        let is_valid = has_failed && !began_too_early(&logs.events, at_ns);
        Ok(is_valid.then_some(outcome))
    }
}

/// Starts a write at the node that claims to lead. Now and then it also starts one at another node in turn, so that the result does not
/// depend on logs alone. The failed leader gets no writes.
fn start_writes(writes: &mut WriteProbe, step: u64, leader: Option<usize>, (failed, count): (usize, usize)) {
    if let Some(leader) = leader.filter(|&leader| leader != failed) {
        writes.start(leader);
    }
    if step.is_multiple_of(STEPS_PER_GUESS) {
        let turn = (step / STEPS_PER_GUESS) as usize % (count - 1);
        writes.start((failed + 1 + turn) % count);
    }
}
