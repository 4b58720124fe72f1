//! Carries out a schedule on a cluster.
//!
//! Each fault goes through the same steps: choose its targets, write it into the ledger, apply it, prove that it took effect, and
//! undo it when its time is over. This file has these steps. `follow` decides when they are due, `aim` in which group, and `steer` leads into situations. The module `action` does
//! what is particular to each fault.
//!
//! All active faults are in one map, so that whatever ends the run, everything can be healed.

mod aim;
mod follow;
mod steer;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::{Duration, Instant};

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use thiserror::Error;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::action::context::{Active, Context, InjectionError, POLL_INTERVAL, RETRY_INTERVAL};
use crate::action::{self, links::prove_cuts};
use crate::admin::{ClusterAdmin, OwnFault, Parts};
use crate::clock::RunClock;
use crate::cluster::{Cluster, DeadThread};
use crate::fault::effect::{Effect, Injection, Progress};
use crate::fault::grudge::{Roles, choose, missing_role};
use crate::fault::{Fault, FaultKind, NodeNumber, Strength, Target};
use crate::ledger::{Ledger, LedgerLine, LedgerTrigger, State};
use crate::schedule::{PlannedFault, Schedule};
use crate::trigger::{RaftEvent, TriggerEvent, TriggerMatch};
pub use steer::Visit;

/// How long a fault that is aimed at the leader waits for one.
const LEADER_TIMEOUT: Duration = Duration::from_secs(1);
/// How long it waits after the schedule, when all nodes are healthy again.
const HEALTHY_LEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// Longest duration of a fault that is injected after the schedule.
const LATE_FAULT_MAX: Duration = Duration::from_secs(1);
/// How often such a fault is tried. Just after the healing, its target may still be catching up.
const LATE_ATTEMPTS: usize = 3;
/// No such fault begins later than this after the healing.
const LATE_FAULTS_TIMEOUT: Duration = Duration::from_secs(15);
/// The waits for nodes that start slowly postpone that by this much at most.
const LATE_STARTS_TIMEOUT: Duration = Duration::from_secs(25);
/// Time between applying a fault and its first step.
const FIRST_STEP_AFTER: Duration = Duration::from_millis(100);

/// Why the injector cannot continue.
#[derive(Debug, Error)]
pub enum InjectorError {
    /// No fault may be injected that is not in the ledger.
    #[error("cannot write the fault ledger: {0} (hint: is the disk full?)")]
    Ledger(#[from] io::Error),
    /// A fault cannot be undone.
    #[error("cannot heal: {0}")]
    Heal(String),
    /// The machine or another program ended a node.
    #[error("the run was disturbed: {0}")]
    Disturbed(String),
}

/// Carries out one schedule.
pub struct Injector<'a> {
    context: Context<'a>,
    ledger: Ledger,
    clock: RunClock,
    /// When the schedule began, by that clock.
    began_ns: u64,
    /// How much later than planned the faults are, because the run has waited for the recovery of the cluster.
    postponed_ms: u64,
    /// How much earlier they are, because waits have ended before their time limits.
    saved_ms: u64,
    /// The time since the start of the schedule at which all waits end, except that for service.
    deadline: Duration,
    stage: steer::Stage,
    /// For each kind that was due: a fault that did not take effect, or `None` if one did.
    missing: BTreeMap<FaultKind, Option<PlannedFault>>,
    /// Receives each line of the ledger.
    on_line: Box<dyn FnMut(&LedgerLine) + 'a>,
    /// Is set to true when a node ends by itself.
    pub on_crash: Option<watch::Sender<bool>>,
    /// The dead threads that count as such a crash.
    pub is_fatal: Option<&'a dyn Fn(&DeadThread) -> bool>,
    /// Whether faults are skipped while a node of a system that starts slowly needs time; see [`Cluster::starts`].
    pub waits_for_starts: bool,
    /// Whether a fault takes a random node if no node is known to have its role. The ledger then names no role.
    pub may_drop_roles: bool,
    /// If the cluster has not recovered from a situation after this time, the faults end, so that the checkers can judge it.
    pub patience: Duration,
    /// Whether an outage since this time of the run is a violation by now. That ends `wait:service`, and all faults with it.
    pub is_outage: &'a dyn Fn(u64) -> bool,
    /// Whether the schedule is a storm. It is left at the time limit, and nothing of its rest is due.
    pub is_storm: bool,
}

impl<'a> Injector<'a> {
    /// An injector with no active faults, whose schedule begins now. It writes each fault into `ledger` first, and passes each line to `on_line`.
    pub fn new(
        cluster: &'a mut Cluster,
        admin: &'a dyn ClusterAdmin,
        ledger: Ledger,
        clock: RunClock,
        on_line: impl FnMut(&LedgerLine) + 'a,
    ) -> Injector<'a> {
        let context = Context {
            cluster,
            admin,
            is_healing: false,
            commands: BTreeMap::new(),
            active: BTreeMap::new(),
            damaged: BTreeSet::new(),
            first_programs: BTreeMap::new(),
        };
        Injector {
            context,
            ledger,
            clock,
            began_ns: clock.now(),
            postponed_ms: 0,
            saved_ms: 0,
            deadline: Duration::MAX,
            stage: steer::Stage::default(),
            missing: BTreeMap::new(),
            on_line: Box::new(on_line),
            on_crash: None,
            is_fatal: None,
            waits_for_starts: false,
            patience: Duration::MAX,
            may_drop_roles: false,
            is_outage: &|_| true,
            is_storm: false,
        }
    }

    /// Carries out `schedule`, and then heals everything. It ends when the schedule says so, or else after `limit`, or as soon as
    /// `stop` becomes true.
    ///
    /// # Errors
    /// When the ledger cannot be written, or something cannot be healed.
    pub async fn run(
        &mut self,
        schedule: &Schedule,
        limit: Duration,
        mut stop: watch::Receiver<bool>,
    ) -> Result<(), InjectorError> {
        // From the start on, so that the first such fault knows what is rare.
        if let Some(disks) = &self.context.cluster.disks
            && schedule.faults.iter().any(|planned| planned.fault.counts_operations())
        {
            disks.watch_operations();
        }
        self.deadline = if self.is_storm { limit } else { Duration::MAX };
        let done = self.follow(schedule, limit, &mut stop).await;
        self.leave(false);
        // Heal after an error, too.
        let healed = self.heal().await;
        done.and(healed)?;
        if self.is_storm { Ok(()) } else { self.catch_up(schedule, &stop).await }
    }

    /// Injects one fault of each kind that never took effect: there was no leader, the cluster declined it, the node was idle at
    /// that moment, or the run was behind its schedule. Now all nodes are healthy. Without this, such a run would prove nothing about the kind.
    async fn catch_up(
        &mut self,
        schedule: &Schedule,
        stop: &watch::Receiver<bool>,
    ) -> Result<(), InjectorError> {
        let kinds: Vec<FaultKind> = self.missing.keys().copied().collect();
        let mut last_start = Instant::now() + LATE_FAULTS_TIMEOUT;
        let latest_start = last_start + LATE_STARTS_TIMEOUT;
        let mut id = schedule.faults.len() as u64;
        for kind in kinds.repeat(LATE_ATTEMPTS) {
            let Some(planned) = self.missing[&kind].clone() else { continue };
            let began = Instant::now();
            while self.waits_for_starts
                && self.context.cluster.is_starting()
                && !*stop.borrow()
                && Instant::now() < latest_start
            {
                sleep(POLL_INTERVAL).await;
                self.watch_nodes().await?;
            }
            last_start = latest_start.min(last_start + began.elapsed());
            let deadline = Instant::now() + HEALTHY_LEADER_TIMEOUT;
            while !self.is_healthy().await && Instant::now() < deadline {
                sleep(POLL_INTERVAL).await;
                self.watch_nodes().await?;
            }
            if *stop.borrow() || Instant::now() > last_start {
                break;
            }
            self.context.is_healing = false;
            let lasts = Duration::from_millis(planned.lasts_ms).min(LATE_FAULT_MAX);
            self.inject(&PlannedFault { id, lasts_ms: lasts.as_millis() as u64, ..planned }, None).await?;
            // A fault that takes effect only when a node does something needs the time.
            let waits = self.context.active.get(&id).is_some_and(|active| active.effect.miss().is_some());
            id += 1;
            let end = Instant::now() + if waits { LATE_FAULT_MAX } else { lasts };
            while Instant::now() < end && !*stop.borrow() {
                self.watch_nodes().await?;
                sleep(POLL_INTERVAL).await;
            }
            self.heal().await?;
        }
        Ok(())
    }

    /// Whether the cluster has a leader. If it cannot say so: whether all nodes have started.
    async fn is_healthy(&self) -> bool {
        if self.context.admin.reports_leader() {
            return self.context.admin.roles().await.leader.is_some();
        }
        self.context.cluster.starts().pending().is_empty()
    }

    /// Remembers a fault for [`Injector::catch_up`], unless its kind has taken effect.
    fn note_missing(&mut self, planned: &PlannedFault) {
        self.missing.entry(planned.fault.kind.anywhere()).or_insert_with(|| Some(planned.clone()));
    }

    /// Takes the steps that are due, and tries again to undo faults that could not be undone.
    async fn take_steps(&mut self) -> Result<(), InjectorError> {
        let now = Instant::now();
        let due =
            self.context.active.iter().filter(|(_, active)| active.next.is_some_and(|next| next <= now));
        for id in due.map(|(&id, _)| id).collect::<Vec<_>>() {
            let mut fault = self.context.active[&id].clone();
            if !fault.is_applied {
                self.apply(id).await?;
                continue;
            }
            if fault.is_overdue {
                self.undo(id).await?;
                continue;
            }
            let mut stepped = action::step(&fault.effect, &mut fault.injection, &mut self.context).await;
            fault.next = stepped.as_ref().ok().copied().flatten().map(|after| Instant::now() + after);
            fault.injection.steps += 1;
            self.note_facts(&mut fault)?;
            if let Some(before) = self.context.active.insert(id, fault.clone())
                && before.injection.nodes != fault.injection.nodes
            {
                let moved = action::apply(&fault.effect, &fault.injection, &mut self.context).await;
                stepped = moved.and(stepped);
            }
            action::note_obstacles(&mut self.context);
            if let Err(error) = stepped {
                self.fail_with(&fault, State::Failed, &error)?;
            }
        }
        Ok(())
    }

    /// The active faults that waited for a number of operations, which the cluster has now carried out.
    async fn reached(&self) -> Vec<u64> {
        let waiting = |active: &Active| active.until_progress.filter(|_| !active.is_overdue);
        if !self.context.active.values().any(|active| waiting(active).is_some()) {
            return Vec::new();
        }
        let progress = self.context.admin.progress().await;
        let reached = |active: &Active| waiting(active).is_some_and(|until| progress >= Some(until));
        self.context.active.iter().filter(|(_, active)| reached(active)).map(|(&id, _)| id).collect()
    }

    /// Undoes all active faults, as far as possible, and checks that every link works again. Returns the first error.
    async fn heal(&mut self) -> Result<(), InjectorError> {
        self.context.is_healing = true;
        let mut healed = Ok(());
        // Members come late: a cluster can add them when everything else is healed.
        // The faults of the system are undone by requests, so their targets must run by then.
        let mut turns: [Vec<u64>; 4] = Default::default();
        let removed = self.context.targets(Effect::removes_members);
        for (&id, Active { effect, injection, .. }) in &self.context.active {
            let turn = match effect {
                Effect::Own(_) if injection.nodes.iter().any(|node| removed.contains(node)) => 3,
                _ if effect.removes_members() => 2,
                Effect::Own(_) => 1,
                _ => 0,
            };
            turns[turn].push(id);
        }
        for ids in turns {
            for id in ids {
                healed = healed.and(self.undo(id).await);
            }
            self.context.await_late_exits().await;
            // A node may have noticed only now that it lost data.
            self.context.cluster.notice_crashes();
            let started = self.context.start(&self.context.cluster.ended_by_fault());
            healed = healed.and(started.map_err(|error| InjectorError::Heal(error.to_string())));
        }
        healed.and(prove_cuts(&self.context).await.map(drop).map_err(InjectorError::Heal))
    }

    /// Injects a planned fault; `found` is what it waited for, if it has a trigger.
    async fn inject(
        &mut self,
        planned: &PlannedFault,
        found: Option<&TriggerMatch>,
    ) -> Result<(), InjectorError> {
        let id = planned.id;
        let mut fault = planned.fault;
        fault.target = self.stage.resolve(fault);
        if let Some(found) = found.filter(|_| planned.there) {
            fault.target = Target::Node(NodeNumber(found.node + 1));
        }
        let Some(members) = self.aim(&mut fault, planned.seed, found.map(|found| found.node)) else {
            self.note_missing(planned);
            let line = LedgerLine::of(self.clock.now(), id, State::Declined, fault);
            return self.write(&LedgerLine { error: Some("no node reports such a group".into()), ..line });
        };
        // A later attempt is outside of the situation, where the same number may mean a node of another kind.
        let aimed = self.context.admin.parts().map(|_| PlannedFault { fault, ..planned.clone() });
        let roles = self.roles(planned, fault, found).await;
        if self.may_drop_roles && roles.leader.is_none() {
            fault = fault.without_role();
        }
        let decided = Instant::now();
        let mut random = ChaCha8Rng::seed_from_u64(planned.seed);
        let cluster = &self.context.cluster;
        let cluster_size = cluster.len();
        let is_named = matches!(fault.target, Target::Node(_) | Target::Link(_));
        // A link to the clients carries nothing at a node that has no clients.
        let with_clients =
            self.context.admin.parts().filter(|_| fault.concerns_clients()).map(Parts::client_nodes);
        let in_scope = (0..cluster_size).filter(|node| is_named || members.contains(node));
        let in_scope = in_scope.filter(|node| with_clients.is_none_or(|all| all.contains(node)));
        let available =
            Vec::from_iter(in_scope.filter(|&node| fault.kind.candidates.contains(&cluster.state(node))));
        let nodes = choose(fault.target, members.len(), &available, roles, &mut random);
        let lost = aim::lost_nodes(self.context.admin.parts(), &fault, &nodes, cluster_size);
        let missing_role = missing_role(fault.target, &nodes, roles);
        let (seed, lasts, progress) = (planned.seed, self.stage.usual_length(planned), Progress::default());
        let is_steered = self.stage.is_in_situation();
        let injection = Injection {
            id,
            fault,
            nodes,
            members,
            lost,
            cluster_size,
            seed,
            steps: 0,
            lasts,
            is_steered,
            progress,
        };
        let own = self.context.admin.own_fault(&fault.kind.to_string());
        let undo = own.as_ref().and_then(|own| own.undo.clone()).unwrap_or_else(|| fault.kind.undo.into());
        let color = own.as_ref().map_or(fault.kind.color, OwnFault::color);
        let effect = own.map_or_else(|| (fault.kind.effect)(&injection, &mut random), Effect::Own);

        let is_member_missing = self.context.active.values().any(|active| active.effect.removes_members());
        let refusal = if with_clients.is_some() && injection.nodes.is_empty() {
            Some((State::Declined, "no client goes to its target"))
        } else if !effect.has_target(&injection) {
            Some((State::Failed, "each node that it could affect is down or paused already"))
        } else if let Some(reason) = missing_role {
            Some((State::Declined, reason))
        } else if effect.removes_members() && is_member_missing {
            Some((State::Declined, "an earlier membership change is not finished"))
        } else {
            None
        };
        if let Some((state, reason)) = refusal {
            if missing_role.is_some() {
                self.note_missing(aimed.as_ref().unwrap_or(planned));
            }
            let line = LedgerLine::of(self.clock.now(), id, state, fault);
            return self.write(&LedgerLine { error: Some(reason.into()), ..line });
        }

        // It is missing until it is proven.
        self.note_missing(aimed.as_ref().unwrap_or(planned));
        let active = Active {
            injection,
            effect,
            begun: decided,
            is_applied: false,
            next: None,
            until_progress: None,
            is_overdue: false,
        };
        let line = self.line(&active, State::Planned);
        self.write(&LedgerLine {
            undo: Some(undo),
            trigger: found.map(|found| LedgerTrigger {
                node: self.context.cluster.name(found.node).to_owned(),
                time: found.time_ns.map(|time| time.saturating_sub(self.clock.start_ns())),
                text: found.text.clone(),
            }),
            color: Some(color.into()),
            loses_synced_data: fault.kind.loses_synced_data,
            ..line
        })?;
        if fault.kind.loses_synced_data {
            self.context.damaged.extend(&active.injection.nodes);
        }
        self.context.active.insert(id, active);
        self.apply(id).await
    }

    /// Applies a planned fault and proves that it took effect. If it waits for the cluster, a later step goes on with it.
    async fn apply(&mut self, id: u64) -> Result<(), InjectorError> {
        let active = self.context.active[&id].clone();
        let Active { injection, effect, .. } = &active;
        // The kernel cuts a link some milliseconds before its call returns.
        action::note_obstacles(&mut self.context);
        let applied = action::apply(effect, injection, &mut self.context).await;
        let waiting = self.context.active.get_mut(&id).expect("it is active");
        if matches!(applied, Err(InjectionError::Unfinished)) {
            waiting.next = Some(Instant::now());
            return Ok(());
        }
        waiting.is_applied = true;
        // If its time was over meanwhile, the next step undoes it.
        waiting.next = waiting.is_overdue.then(Instant::now);
        let facts = match applied {
            Ok(facts) => facts,
            Err(error @ InjectionError::Declined(_)) => {
                match &mut waiting.effect {
                    // A request that has failed may have taken effect. So it is undone, but it does not count.
                    Effect::Own(fault) => fault.has_proof = false,
                    // The cluster may still remove a member that it was asked to remove. Then it must be added again.
                    _ if effect.removes_members() => {}
                    _ => drop(self.context.active.remove(&id)),
                }
                return self.fail_with(&active, State::Declined, &error);
            }
            Err(error) => return self.fail_with(&active, State::Failed, &error),
        };
        if effect.has_steps() {
            // A hanging sync can take the majority away at once, and only a step notices that.
            let after = if matches!(effect, Effect::Hang(_)) { POLL_INTERVAL } else { FIRST_STEP_AFTER };
            waiting.next = Some(Instant::now() + after);
        }
        action::note_obstacles(&mut self.context);
        let line = self.line(&active, State::Applied);
        self.write(&LedgerLine { took_us: Some(active.begun.elapsed().as_micros() as u64), ..line })?;
        if let Some(Strength::Operations(count)) = injection.fault.strength {
            let progress = self.context.admin.progress().await;
            if let Some(active) = self.context.active.get_mut(&id) {
                active.until_progress = progress.map(|progress| progress + count);
            }
        }
        if effect.miss().is_some() {
            return Ok(());
        }
        match action::prove(effect, &injection.nodes, &mut self.context, &facts).await {
            Ok(evidence) => {
                self.missing.insert(injection.fault.kind.anywhere(), None);
                let line = self.line(&active, State::Proven);
                self.write(&LedgerLine { evidence: Some(evidence), ..line })
            }
            Err(error) => self.fail(&active, State::Failed, error),
        }
    }

    /// Writes the proofs that a step or the undo of a fault has found.
    fn note_facts(&mut self, active: &mut Active) -> Result<(), InjectorError> {
        let facts = std::mem::take(&mut active.injection.progress.facts);
        if facts.is_empty() {
            return Ok(());
        }
        active.injection.progress.is_proven = true;
        self.missing.insert(active.injection.fault.kind.anywhere(), None);
        let line = self.line(active, State::Proven);
        self.write(&LedgerLine { evidence: Some(facts.join("; ")), ..line })
    }

    /// The roles that a target needs. Between two leaders, it waits for the next one.
    async fn roles(
        &self,
        planned: &PlannedFault,
        Fault { kind, target, .. }: Fault,
        found: Option<&TriggerMatch>,
    ) -> Roles {
        use Target::{Leader, LeaderAndMinority};
        let event = planned.when.as_ref().map(|trigger| &trigger.event);
        match (target, found) {
            // The node that was just elected leads.
            (Leader | LeaderAndMinority, Some(found))
                if event == Some(&TriggerEvent::Event(RaftEvent::LeaderElected)) =>
            {
                return Roles { leader: Some(found.node), ..Roles::default() };
            }
            _ if target.is_role() => {}
            _ => return Roles::default(),
        }
        let deadline = Instant::now() + if self.may_drop_roles { LEADER_TIMEOUT / 4 } else { LEADER_TIMEOUT };
        loop {
            match self.context.admin.roles_in(kind.scope()).await {
                Roles { leader: None, .. } if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
                roles => return roles,
            }
        }
    }

    async fn undo(&mut self, id: u64) -> Result<(), InjectorError> {
        if self.context.active.get(&id).is_some_and(|active| !active.is_applied) {
            if !self.context.is_healing {
                self.context.active.entry(id).and_modify(|active| active.is_overdue = true);
                return Ok(());
            }
            self.apply(id).await?;
        }
        let Some(mut active) = self.context.active.remove(&id) else {
            return Ok(());
        };
        // Before the undo, which may wait until the nodes have recovered.
        action::note_obstacles(&mut self.context);
        let undone = action::undo(&active.effect, &mut active.injection, &mut self.context).await;
        self.note_facts(&mut active)?;
        match undone {
            Ok(()) => {
                let Progress { is_proven, miss, .. } = &active.injection.progress;
                if let Some(usual) = active.effect.miss().filter(|_| !is_proven) {
                    self.fail(&active, State::Failed, miss.clone().unwrap_or_else(|| usual.into()))?;
                }
                let line = self.line(&active, State::Undone);
                self.write(&LedgerLine { evidence: active.effect.summary(&active.injection), ..line })
            }
            Err(error @ (InjectionError::Declined(_) | InjectionError::Unfinished))
                if !self.context.is_healing =>
            {
                let is_declined = matches!(error, InjectionError::Declined(_));
                let after = if is_declined { RETRY_INTERVAL } else { POLL_INTERVAL };
                (active.is_overdue, active.next) = (true, Some(Instant::now() + after));
                self.context.active.insert(id, active);
                action::note_obstacles(&mut self.context);
                Ok(())
            }
            Err(error) => {
                self.fail_with(&active, State::Failed, &error)?;
                // A cluster that does not add a member again is for the checkers to judge. All else is tried again at the end.
                if active.effect.removes_members() {
                    return Ok(());
                }
                self.context.active.insert(id, active);
                Err(InjectorError::Heal(error.to_string()))
            }
        }
    }

    fn line(&self, Active { injection, effect, .. }: &Active, state: State) -> LedgerLine {
        let names =
            |nodes: &[usize]| nodes.iter().map(|&node| self.context.cluster.name(node).into()).collect();
        LedgerLine {
            nodes: names(&injection.nodes),
            affected: names(&effect.affected(injection)),
            detail: effect.describe(injection),
            ..LedgerLine::of(self.clock.now(), injection.id, state, injection.fault)
        }
    }

    fn fail(&mut self, active: &Active, state: State, error: String) -> Result<(), InjectorError> {
        let line = self.line(active, state);
        self.write(&LedgerLine { error: Some(error), ..line })
    }

    fn fail_with(
        &mut self,
        active: &Active,
        state: State,
        error: &InjectionError,
    ) -> Result<(), InjectorError> {
        let refusal =
            if let InjectionError::Declined(response) = error { Some(response.clone()) } else { None };
        let line = self.line(active, state);
        self.write(&LedgerLine { error: Some(error.to_string()), refusal, ..line })
    }

    fn write(&mut self, line: &LedgerLine) -> Result<(), InjectorError> {
        self.ledger.write(line)?;
        self.stage.note(line);
        (self.on_line)(line);
        Ok(())
    }
}
