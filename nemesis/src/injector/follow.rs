//! Follows a schedule: injects and undoes faults when it is time, waits for triggers, and watches the nodes meanwhile.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::time::sleep;

use super::{Injector, InjectorError, POLL_INTERVAL};
use crate::action::context::Active;
use crate::fault::effect::Effect;
use crate::fault::grudge::CLIENTS;
use crate::fault::steering::{Fact, Steering};
use crate::ledger::{LedgerLine, State};
use crate::schedule::agenda::{Agenda, Due};
use crate::schedule::{PlannedFault, Schedule};
use crate::topology::NodeState;
use crate::trigger::{TriggerMatch, TriggerWatch};

/// How often files are read for a trigger.
const TRIGGER_INTERVAL: Duration = Duration::from_millis(1);

/// Faults that wait for a leader or a proof delay the next ones. Those that are so long after the time limit are skipped.
const OVERTIME_MAX: Duration = Duration::from_secs(10);

impl Injector<'_> {
    pub(super) async fn follow(
        &mut self,
        schedule: &Schedule,
        limit: Duration,
        stop: &mut watch::Receiver<bool>,
    ) -> Result<(), InjectorError> {
        let mut agenda = Agenda::new(schedule);
        let mut watches: BTreeMap<u64, TriggerWatch> = BTreeMap::new();
        let mut waited = BTreeSet::new();
        let mut checked: Option<Instant> = None;
        while !*stop.borrow() {
            if checked.is_none_or(|checked| checked.elapsed() >= POLL_INTERVAL) {
                self.watch_nodes().await?;
                for id in self.reached().await {
                    self.undo(id).await?;
                    agenda.set_over(&schedule.faults[id as usize], self.now_ms());
                }
                checked = Some(Instant::now());
            }
            if let Some((id, found)) = poll(&mut watches) {
                watches.remove(&id);
                self.begin(&mut agenda, &schedule.faults[id as usize], Some(&found), stop).await?;
                continue;
            }
            if self.elapsed() >= self.deadline {
                return Ok(());
            } else if self.stage.is_stuck {
                return self
                    .give_up(&agenda, "the cluster did not serve without the targets of the faults before");
            }
            let overtime = if self.postponed_ms == 0 { OVERTIME_MAX } else { Duration::ZERO };
            let is_too_late = self.elapsed() > limit + overtime;
            if !is_too_late && let Some(due) = agenda.due(self.now_ms()) {
                if let Due::Inject(retry) = due
                    && matches!(retry.fault.steering(), Some(Steering::Retry(_)))
                    && self.stage.has_report() != Some(false)
                {
                    self.leave_out(retry, &mut agenda);
                    continue;
                }
                if let Due::Inject(planned) | Due::Await(planned, _) = due
                    && let Some(within_ms) = planned.recovery_ms
                    && waited.insert(planned.id)
                {
                    let due_ms = agenda.next_ms().expect("a fault is due");
                    let patience = if planned.fault.steers() { self.patience } else { Duration::MAX };
                    let until = self.elapsed() + patience.min(Duration::from_millis(within_ms));
                    if !self.await_recovery(until.min(limit), stop).await?
                        && planned.fault.steers()
                        && !*stop.borrow()
                    {
                        return self
                            .give_up(&agenda, "the cluster had not recovered from the situation before");
                    }
                    self.postponed_ms += self.now_ms() - due_ms;
                    continue;
                }
                let due_ms = agenda.next_ms().expect("a fault is due");
                let (Due::Inject(planned)
                | Due::Undo(planned)
                | Due::Await(planned, _)
                | Due::Skip(planned, _)) = due;
                let is_wait = matches!(planned.fault.steering(), Some(Steering::Wait(_)));
                self.handle(due, &mut agenda, &mut watches, stop).await?;
                // The steps of a situation or a storm keep their distances, however long an injection takes.
                if (self.is_storm || self.stage.is_in_situation()) && !is_wait {
                    self.postponed_ms += self.now_ms() - due_ms;
                }
                continue;
            }
            let end = match schedule.end {
                Some(_) => {
                    agenda.end_ms().map(|end_ms| Duration::from_millis(end_ms.saturating_sub(self.saved_ms)))
                }
                None => Some(limit),
            };
            let now = self.elapsed();
            if is_too_late || end.is_some_and(|end| end <= now) {
                for planned in agenda.not_begun() {
                    if is_too_late && planned.when.is_none() && !planned.fault.steers() {
                        self.note_missing(planned);
                    }
                    self.skip(planned, "the time of the run was over".into())?;
                }
                return Ok(());
            }
            let interval = if watches.is_empty() { POLL_INTERVAL } else { TRIGGER_INTERVAL };
            let next = agenda
                .next_ms()
                .map(|next_ms| {
                    Duration::from_millis((next_ms + self.postponed_ms).saturating_sub(self.saved_ms))
                })
                .into_iter()
                .chain(end);
            let left = next.map(|next| next.saturating_sub(now)).chain([interval]).min().unwrap_or(interval);
            tokio::select! {
                () = sleep(left) => {}
                // If the sender is gone, it returns an error at once, and only the time counts.
                Ok(()) = stop.changed() => {}
            }
        }
        Ok(())
    }

    /// Notices nodes that have ended, and takes the steps of faults that are due.
    pub(super) async fn watch_nodes(&mut self) -> Result<(), InjectorError> {
        self.context.cluster.notice_crashes();
        if let Some(disturbance) = self.context.cluster.disturbance() {
            return Err(InjectorError::Disturbed(disturbance.to_owned()));
        }
        let cluster = &mut *self.context.cluster;
        cluster.quorum.set_learners(self.context.admin.learners());
        if let Some(crashed) = &self.on_crash
            && (!cluster.crashes().is_empty()
                || self.is_fatal.is_some_and(|is_fatal| cluster.dead_threads_so_far().iter().any(is_fatal)))
        {
            crashed.send_replace(true);
        }
        self.context.restart_late().map_err(|error| InjectorError::Heal(error.to_string()))?;
        self.context.cluster.settle_clocks();
        // One look reads only a part of a long trace.
        self.stage.has_report();
        self.take_steps().await
    }

    /// Waits until all nodes that no fault affects follow one leader, and have a new entry of it. While no client reaches a node, they
    /// need only the entries that exist. It does not wait beyond the time `until` since the schedule began, or without a healthy majority.
    /// Returns false if the time was over first.
    pub(super) async fn await_recovery(
        &mut self,
        until: Duration,
        stop: &watch::Receiver<bool>,
    ) -> Result<bool, InjectorError> {
        let mut goal = None;
        while self.elapsed() < until && !*stop.borrow() {
            self.watch_nodes().await?;
            // A member is still joining, or a command is still running.
            if !self.context.active.values().any(|active| active.is_overdue) {
                let Some(healthy) = self.healthy_majority() else { return Ok(true) };
                let new_entries = u64::from(!self.context.active.values().any(hides_from_clients));
                match (self.context.admin.common_progress(&healthy).await, goal) {
                    (Some(reached), Some(goal)) if reached >= goal + new_entries => return Ok(true),
                    (Some(_), None) => goal = self.context.admin.progress().await,
                    _ => {}
                }
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(false)
    }

    /// The nodes that no fault affects, if they are enough to serve. A node that has crashed stays down, so no wait may count on it.
    pub(super) fn healthy_majority(&self) -> Option<Vec<usize>> {
        let harming = self.context.active.values().filter(|active| !hides_from_clients(active));
        let mut affected =
            Vec::from_iter(harming.flat_map(|active| active.effect.affected(&active.injection)));
        let crashed = self.context.cluster.crash_times().iter().map(|crash| crash.node);
        affected.extend(crashed.filter(|&node| self.context.cluster.state(node) == NodeState::Down));
        let healthy = Vec::from_iter((0..self.context.cluster.len()).filter(|node| !affected.contains(node)));
        let has_majority = self.context.cluster.quorum.is_majority(|node| healthy.contains(&node));
        self.context.admin.parts().map_or(has_majority, |parts| parts.can_serve(&healthy)).then_some(healthy)
    }

    /// Ends the faults, so that the checkers can judge a cluster that is stuck.
    fn give_up(&mut self, agenda: &Agenda<'_>, reason: &str) -> Result<(), InjectorError> {
        let due = if self.is_storm { Vec::new() } else { agenda.not_begun() };
        due.into_iter().try_for_each(|planned| self.skip(planned, reason.into()))
    }

    async fn handle(
        &mut self,
        due: Due<'_>,
        agenda: &mut Agenda<'_>,
        watches: &mut BTreeMap<u64, TriggerWatch>,
        stop: &watch::Receiver<bool>,
    ) -> Result<(), InjectorError> {
        let (planned, skipped) = match due {
            Due::Inject(planned)
                if self.waits_for_starts && self.context.cluster.starts().needs_time(Instant::now()) =>
            {
                self.note_missing(planned);
                (planned, Some("a node needed the time for its restart".into()))
            }
            Due::Inject(planned) => return self.begin(agenda, planned, None, stop).await,
            Due::Await(planned, trigger) => {
                match TriggerWatch::begin(trigger, &self.context.cluster.folders()) {
                    Ok(watch) => {
                        watches.insert(planned.id, watch);
                        agenda.set_waiting(planned, self.now_ms());
                        return Ok(());
                    }
                    Err(reason) => (planned, Some(reason)),
                }
            }
            Due::Undo(planned) => {
                if planned.fault.is_situation() {
                    self.leave(true);
                }
                self.undo(planned.id).await?;
                (planned, None)
            }
            Due::Skip(planned, reason) => {
                watches.remove(&planned.id);
                (planned, Some(reason))
            }
        };
        if let Some(reason) = skipped {
            self.skip(planned, reason)?;
        }
        agenda.set_over(planned, self.now_ms());
        Ok(())
    }

    async fn begin(
        &mut self,
        agenda: &mut Agenda<'_>,
        planned: &PlannedFault,
        found: Option<&TriggerMatch>,
        stop: &watch::Receiver<bool>,
    ) -> Result<(), InjectorError> {
        // The time that the proof takes is part of the fault's duration.
        let begun_ms = self.now_ms();
        match planned.fault.steering() {
            None => self.inject(planned, found).await?,
            Some(Steering::Situation(situation) | Steering::Retry(situation)) => {
                let steps = agenda.not_begun().into_iter().filter(|step| planned.spans(step));
                self.enter(situation, planned, &Vec::from_iter(steps.map(|step| step.fault))).await;
            }
            Some(Steering::Wait(fact)) => {
                self.await_fact(fact, planned, stop).await?;
                let late_ms = self.now_ms().saturating_sub(begun_ms + planned.lasts_ms);
                self.postponed_ms += if fact == Fact::Service { late_ms } else { 0 };
                self.saved_ms += (begun_ms + planned.lasts_ms).saturating_sub(self.now_ms());
            }
        }
        agenda.set_active(planned, begun_ms);
        Ok(())
    }

    /// Jumps over a second attempt, and over the wait that follows it. They were not needed, so the ledger does not get them.
    fn leave_out(&mut self, retry: &PlannedFault, agenda: &mut Agenda<'_>) {
        let mut end_ms = 0;
        for planned in agenda.not_begun().into_iter().filter(|planned| retry.spans(planned)) {
            end_ms = end_ms.max(planned.at_ms + planned.lasts_ms);
            agenda.set_over(planned, self.now_ms());
        }
        self.saved_ms += end_ms - retry.at_ms;
    }

    /// Records that a fault is not injected, and why.
    fn skip(&mut self, planned: &PlannedFault, reason: String) -> Result<(), InjectorError> {
        if planned.fault.steers() {
            return Ok(());
        }
        let line = LedgerLine::of(self.clock.now(), planned.id, State::Skipped, planned.fault);
        self.write(&LedgerLine { error: Some(reason), ..line })
    }

    /// The time since the schedule began.
    pub(super) fn elapsed(&self) -> Duration {
        Duration::from_nanos(self.clock.now() - self.began_ns)
    }

    /// The time in the schedule. It stands still during a wait for the recovery.
    fn now_ms(&self) -> u64 {
        self.elapsed().as_millis() as u64 + self.saved_ms - self.postponed_ms
    }
}

fn hides_from_clients(active: &Active) -> bool {
    matches!(active.effect, Effect::Cut(_)) && active.injection.fault.shape == Some(CLIENTS)
}

/// The first trigger that has fired, with the number of its fault.
fn poll(watches: &mut BTreeMap<u64, TriggerWatch>) -> Option<(u64, TriggerMatch)> {
    watches.iter_mut().find_map(|(&id, watch)| Some((id, watch.poll()?)))
}
