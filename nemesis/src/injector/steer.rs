//! Steers a cluster into a situation: gives the nodes their parts, waits for facts, and notes whether each step has worked.

use std::time::{Duration, Instant};

use rand::SeedableRng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::{Injector, InjectorError, POLL_INTERVAL};
use crate::admin::Wish;
use crate::fault::steering::{Fact, LAST_REPLICA, Proof, Situation};
use crate::fault::{Fault, NamedLink, NodeNumber, Simulated, Target};
use crate::ledger::{LedgerLine, State};
use crate::schedule::PlannedFault;
use crate::topology::NodeState;
use crate::trigger::{Trigger, TriggerWatch};

/// How often a wait looks for its fact. The next fault must often come within one round trip.
const FACT_INTERVAL: Duration = Duration::from_millis(5);
/// The same for the election of a slow system, as a part of the time limit. The observer hurries only while it is asked every 20 ms.
const ELECTION_LOOKS: u32 = 1000;
const ELECTION_INTERVAL_MAX: Duration = Duration::from_millis(15);
/// The most extra operations in one short interval. More would each need a client and a connection of their own.
const BURST_STEP: u64 = 2;
/// The same for a burst of writes. A leader that is cut off takes them only until it steps down.
const WRITE_BURST_STEP: u64 = 5;
/// From this number of writes on, a wait only needs entries. A wait for fewer is also there to bring reads.
const MANY_WRITES: u64 = 20;
/// In such a wait, each acknowledged write brings this many extra writes.
const WRITES_PER_WRITE: u64 = 2;
/// While a situation waits for a few writes, each acknowledged one brings this many extra operations. About half of them write, so the
/// rate grows while the cluster keeps up, and an outage gets no extra load.
const OPERATIONS_PER_WRITE: u64 = 4;
/// A cluster serves when it has acknowledged this many writes. One may be a late answer.
const SERVICE_WRITES: u64 = 3;
/// A wait usually takes this share of its time limit. If no leader is known, a wait for the next one takes exactly that.
const USUAL_SHARE: f64 = 0.35;

/// One attempt to reach a situation.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Visit {
    /// The name of the situation.
    pub name: String,
    /// The group in which it was tried, if the cluster has groups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// When it began, since the start of the run.
    pub time_ns: u64,
    /// Whether the run has confirmed each of its steps.
    pub reached: bool,
    /// The first step that did not work.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub obstacle: Option<String>,
    /// The fact that would prove the situation, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proof: Option<Proof>,
    /// Whether the nodes have reported that fact. `None` if they cannot. Most facts are added after the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proved: Option<bool>,
}

/// What the injector knows for steering.
#[derive(Default)]
pub(super) struct Stage {
    /// The node that each of `n1`, `n2`, … means. It is empty outside of a situation.
    parts: Vec<usize>,
    /// The latest leader that was seen, with its term.
    leader: Option<(usize, u64)>,
    /// Whether a wait has just seen it win, so that the next fault need not ask for the leader.
    is_just_elected: bool,
    /// Whether the latest wait of this attempt has reached its time limit.
    has_waited_in_vain: bool,
    /// Whether `wait:service` has ended in an outage.
    pub(super) is_stuck: bool,
    visits: Vec<Visit>,
    /// The watch for the fact of the latest attempt, and whether that has come. `None` if the nodes do not report it.
    report: Option<(TriggerWatch, bool)>,
}

impl Stage {
    pub(super) fn is_in_situation(&self) -> bool {
        !self.parts.is_empty()
    }

    /// The group of the present situation.
    pub(super) fn group(&self) -> Option<&str> {
        self.visits.last().filter(|_| self.is_in_situation())?.group.as_deref()
    }

    /// Whether a node has reported the fact of the latest attempt. `None` if no node can.
    pub(super) fn has_report(&mut self) -> Option<bool> {
        let (watch, has_come) = self.report.as_mut()?;
        *has_come = *has_come || watch.poll().is_some();
        Some(*has_come)
    }

    /// A crash point gets less choosy towards the end of its fault. In a situation, that end comes early.
    pub(super) fn usual_length(&self, planned: &PlannedFault) -> Duration {
        let longest = Duration::from_millis(planned.lasts_ms);
        if self.is_in_situation() { longest.mul_f64(USUAL_SHARE) } else { longest }
    }

    /// The real target of a fault.
    pub(super) fn resolve(&mut self, Fault { kind, target, .. }: Fault) -> Target {
        let elected =
            self.leader.filter(|_| std::mem::take(&mut self.is_just_elected) && kind.scope().is_none());
        let node =
            |NodeNumber(part)| NodeNumber(self.parts.get(part - 1).map_or(part, |node: &usize| node + 1));
        match (target, elected) {
            (Target::Leader, Some((leader, _))) => Target::Node(NodeNumber(leader + 1)),
            (Target::Node(part), _) => Target::Node(node(part)),
            (Target::Link(NamedLink { from, to }), _) => {
                Target::Link(NamedLink { from: from.map(node), to: to.map(node) })
            }
            _ => target,
        }
    }

    /// A transfer to an absent node is meant to be declined. Where one must succeed, a wait for the new leader follows.
    pub(super) fn note(&mut self, line: &LedgerLine) {
        let is_transfer = line.fault.kind.simulated == Some(Simulated::Transfer) && !line.nodes.is_empty();
        if matches!(line.state, State::Failed | State::Declined | State::Skipped) && !is_transfer {
            self.miss(format!("`{}` had no effect", line.fault));
        }
    }

    fn miss(&mut self, obstacle: String) {
        if let Some(visit) = self.visits.last_mut().filter(|_| !self.parts.is_empty()) {
            visit.obstacle.get_or_insert(obstacle);
        }
    }

    /// A situation is not complete if the run ends first.
    fn leave(&mut self, is_complete: bool) {
        if !is_complete {
            self.miss("the run ended".into());
        }
        self.visits.last_mut().into_iter().for_each(|visit| visit.reached = visit.obstacle.is_none());
        (self.parts, self.is_just_elected, self.has_waited_in_vain) = (Vec::new(), false, false);
    }
}

impl Injector<'_> {
    /// The situations that the schedule has begun so far.
    pub fn visits(&self) -> &[Visit] {
        &self.stage.visits
    }

    /// From now on, `n1` is the present leader. The seed orders the other nodes. In a cluster with groups, the members of one come first.
    pub(super) async fn enter(&mut self, situation: Situation, heading: &PlannedFault, steps: &[Fault]) {
        let (scope, seed) = (heading.fault.kind.scope(), heading.seed);
        // Its steps work with any number of followers.
        let size = steps.iter().map(Fault::highest_node).max().filter(|_| situation != LAST_REPLICA);
        let size = size.unwrap_or(1);
        let needs_data = situation == LAST_REPLICA || steps.iter().any(|step| self.is_request(step));
        let wish = Wish { scope, needs_group: true, needs_data, size, seed, ..Wish::default() };
        let (group, members) = self.context.admin.parts().and_then(|parts| parts.choose(wish)).unzip();
        self.context.admin.parts().inspect(|parts| parts.focus(group.as_deref()));
        let (leader, stage) = (self.context.admin.latest_leader().await, &mut self.stage);
        (stage.parts, stage.leader) = (Vec::from_iter(0..self.context.cluster.len()), leader);
        stage.parts.shuffle(&mut ChaCha8Rng::seed_from_u64(seed));
        let is_outside = |node: &usize| members.as_ref().is_some_and(|members| !members.contains(node));
        stage.parts.sort_by_key(|node| (leader.is_none_or(|(leader, _)| *node != leader), is_outside(node)));
        let obstacle = match &members {
            None if scope.is_some() => Some("no node reports such a group".into()),
            Some(members) if members.len() < size => Some(format!("it needs a group with {size} members")),
            _ => (leader.is_none() && stage.parts.len() > 1).then(|| "the leader was not known".into()),
        };
        stage.visits.push(Visit {
            name: situation.name.into(),
            group,
            time_ns: self.clock.now(),
            reached: false,
            obstacle,
            proof: situation.proof(),
            proved: None,
        });
        self.watch_for(situation.proof());
    }

    /// Ends the situation. The load goes to all groups again.
    pub(super) fn leave(&mut self, is_complete: bool) {
        self.stage.leave(is_complete);
        self.context.admin.parts().inspect(|parts| parts.focus(None));
    }

    /// Waits for the fact of `planned`, but no longer than that lasts.
    pub(super) async fn await_fact(
        &mut self,
        fact: Fact,
        planned: &PlannedFault,
        stop: &watch::Receiver<bool>,
    ) -> Result<(), InjectorError> {
        let (admin, limit) = (self.context.admin, Duration::from_millis(planned.lasts_ms));
        if fact == Fact::Service {
            return self.await_service(stop).await;
        }
        let limit = limit.min(self.deadline.saturating_sub(self.elapsed()));
        match fact {
            Fact::Report(proof) => return self.await_report(proof, limit, stop).await,
            Fact::LogFile => return self.await_log_file(limit, stop).await,
            _ => {}
        }
        if !self.stage.is_in_situation() && fact == Fact::NewLeader {
            self.stage.leader = admin.latest_leader().await;
        }
        let is_blind = fact == Fact::NewLeader && self.stage.leader.is_none() && !admin.reports_leader();
        // A cluster that is stuck would use up each further limit, before the checkers can begin to judge it.
        let limit =
            if is_blind || self.stage.has_waited_in_vain { limit.mul_f64(USUAL_SHARE) } else { limit };
        let (began, mut watched, mut writes) = (Instant::now(), Instant::now(), admin.acknowledged_writes());
        let (mut is_met, mut added) = (false, 0);
        let only_writes = matches!(fact, Fact::WriteBurst(_) | Fact::Writes(MANY_WRITES..));
        let step = if matches!(fact, Fact::WriteBurst(_)) { WRITE_BURST_STEP } else { BURST_STEP };
        let add_up_to = |total: u64, added: &mut u64| {
            let count = total.saturating_sub(*added).min(step);
            if only_writes {
                admin.add_writes(count);
            } else {
                admin.add_operations(count);
            }
            *added += count;
        };
        let interval = match fact {
            Fact::NewLeader => (limit / ELECTION_LOOKS).clamp(FACT_INTERVAL, ELECTION_INTERVAL_MAX),
            _ => FACT_INTERVAL,
        };
        while !is_met && began.elapsed() < limit && !*stop.borrow() {
            sleep(interval).await;
            if watched.elapsed() >= POLL_INTERVAL {
                self.watch_nodes().await?;
                watched = Instant::now();
            }
            is_met = match fact {
                Fact::NewLeader => {
                    let new = admin.latest_leader().await.filter(|&leader| Some(leader) != self.stage.leader);
                    self.stage.leader = new.or(self.stage.leader);
                    new.is_some()
                }
                Fact::Burst(count) | Fact::WriteBurst(count) => {
                    let is_sent = added == count;
                    add_up_to(count, &mut added);
                    is_sent
                }
                // These facts count from the end of a command, such as a membership change.
                _ if !self.context.commands.is_empty() => {
                    writes = admin.acknowledged_writes();
                    false
                }
                Fact::Writes(count) => {
                    let done = admin.acknowledged_writes() - writes;
                    if done < count && (self.is_storm || self.stage.is_in_situation()) {
                        add_up_to(
                            done * if only_writes { WRITES_PER_WRITE } else { OPERATIONS_PER_WRITE },
                            &mut added,
                        );
                    }
                    done >= count
                }
                Fact::Report(_) | Fact::LogFile | Fact::Service => unreachable!("they have their own waits"),
                Fact::Recovery => {
                    let until = self.elapsed() + limit.saturating_sub(began.elapsed());
                    self.await_recovery(until, stop).await?
                }
            };
        }
        if let Fact::Burst(_) | Fact::WriteBurst(_) = fact {
            return Ok(());
        }
        self.stage.has_waited_in_vain = !is_met && !is_blind && self.stage.is_in_situation();
        self.stage.is_just_elected = is_met && fact == Fact::NewLeader;
        if fact != Fact::NewLeader {
            // An election meanwhile must not pass for the one that a later wait expects.
            self.stage.leader = admin.latest_leader().await.or(self.stage.leader);
        }
        if !is_met && !*stop.borrow() {
            self.stage.miss(format!("`{}` reached its time limit", planned.text()));
        }
        Ok(())
    }

    /// It has no time limit of its own. Nothing is owed while too few nodes are healthy, so then it does not wait.
    async fn await_service(&mut self, stop: &watch::Receiver<bool>) -> Result<(), InjectorError> {
        let (admin, began_ns) = (self.context.admin, self.clock.now());
        let mut before = None;
        for turn in 1.. {
            sleep(POLL_INTERVAL).await;
            self.watch_nodes().await?;
            // The answers that arrive in the first turn may be from before the fault.
            let is_served = admin.acknowledged_writes()
                >= *before.get_or_insert_with(|| admin.acknowledged_writes()) + SERVICE_WRITES;
            let has_crashed = !self.context.cluster.crashes().is_empty();
            if is_served || has_crashed || self.healthy_majority().is_none() || *stop.borrow() {
                break;
            } else if (self.is_outage)(began_ns) {
                self.stage.is_stuck = true;
                break;
            }
            // A low rate may have too few writes within the limit.
            admin.add_writes(u64::from(turn <= SERVICE_WRITES || turn % 25 == 0));
        }
        Ok(())
    }

    /// A missing report is no obstacle here. It shows in the proof of the attempt.
    async fn await_report(
        &mut self,
        proof: Proof,
        limit: Duration,
        stop: &watch::Receiver<bool>,
    ) -> Result<(), InjectorError> {
        // The report of an attempt may have come before its wait.
        if !self.stage.is_in_situation()
            || self.stage.visits.last().is_none_or(|visit| visit.proof != Some(proof))
        {
            self.watch_for(Some(proof));
        }
        let admin = self.context.admin;
        let (began, mut watched, goal) = (Instant::now(), Instant::now(), admin.progress().await);
        while self.stage.has_report() != Some(true) && began.elapsed() < limit && !*stop.borrow() {
            sleep(FACT_INTERVAL).await;
            if watched.elapsed() >= POLL_INTERVAL {
                self.watch_nodes().await?;
                watched = Instant::now();
                let cluster = &self.context.cluster;
                let up =
                    Vec::from_iter((0..cluster.len()).filter(|&node| cluster.state(node) == NodeState::Up));
                if admin.common_progress(&up).await >= goal {
                    break;
                }
            }
        }
        Ok(())
    }

    fn watch_for(&mut self, proof: Option<Proof>) {
        let event = match proof {
            Some(Proof::InstalledSnapshot) => self.context.admin.snapshot_report(),
            Some(Proof::TruncatedLog) => self.context.admin.truncation_report(),
            _ => None,
        };
        let trigger = event.map(|event| Trigger { event, node: None, within_ms: 0 });
        let watch =
            trigger.and_then(|trigger| TriggerWatch::begin(&trigger, &self.context.cluster.folders()).ok());
        self.stage.report = watch.map(|watch| (watch, false));
    }

    async fn await_log_file(
        &mut self,
        limit: Duration,
        stop: &watch::Receiver<bool>,
    ) -> Result<(), InjectorError> {
        let (began, mut filling) = (Instant::now(), self.context.admin.fill_log());
        let has_come = loop {
            match timeout(POLL_INTERVAL, &mut filling).await {
                Ok(has_come) => break has_come,
                Err(_) if *stop.borrow() => return Ok(()),
                Err(_) if began.elapsed() >= limit => {
                    self.stage.miss("`wait:log-file` reached its time limit".into());
                    break Some(false);
                }
                Err(_) => self.watch_nodes().await?,
            }
        };
        if has_come.is_none() {
            self.stage.miss("this run may have no writes outside of its history".into());
        }
        if let Some(visit) =
            self.stage.visits.last_mut().filter(|visit| visit.proof == Some(Proof::NewLogFile))
        {
            visit.proved = visit.proved.max(has_come);
        }
        Ok(())
    }
}
