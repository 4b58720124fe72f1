//! Follows a schedule: injects and undoes faults when it is time, waits for triggers, and watches the nodes meanwhile.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::time::sleep;

use super::{Injector, InjectorError, POLL_INTERVAL};
use crate::ledger::{LedgerLine, State};
use crate::schedule::agenda::{Agenda, Due};
use crate::schedule::{PlannedFault, Schedule};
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
        let mut checked: Option<Instant> = None;
        while !*stop.borrow() {
            if checked.is_none_or(|checked| checked.elapsed() >= POLL_INTERVAL) {
                self.context.cluster.notice_crashes();
                if let Some(disturbance) = self.context.cluster.disturbance() {
                    return Err(InjectorError::Disturbed(disturbance.to_owned()));
                }
                if let Some(crashed) = &self.on_crash
                    && !self.context.cluster.crashes().is_empty()
                {
                    crashed.send_replace(true);
                }
                self.context.cluster.settle_clocks();
                self.take_steps().await?;
                for id in self.reached().await {
                    self.undo(id).await?;
                    agenda.set_over(&schedule.faults[id as usize], self.now_ms());
                }
                checked = Some(Instant::now());
            }
            if let Some((id, found)) = poll(&mut watches) {
                watches.remove(&id);
                self.begin(&mut agenda, &schedule.faults[id as usize], Some(&found)).await?;
                continue;
            }
            let is_too_late = Duration::from_nanos(self.clock.now()) > limit + OVERTIME_MAX;
            if !is_too_late && let Some(due) = agenda.due(self.now_ms()) {
                self.handle(due, &mut agenda, &mut watches).await?;
                continue;
            }
            let end = match schedule.end {
                Some(_) => agenda.end_ms().map(Duration::from_millis),
                None => Some(limit),
            };
            let now = Duration::from_nanos(self.clock.now());
            if is_too_late || end.is_some_and(|end| end <= now) {
                for planned in agenda.not_begun() {
                    if is_too_late && planned.when.is_none() {
                        self.note_missing(planned);
                    }
                    self.skip(planned, "the time of the run was over".into())?;
                }
                return Ok(());
            }
            let interval = if watches.is_empty() { POLL_INTERVAL } else { TRIGGER_INTERVAL };
            let next = agenda.next_ms().map(Duration::from_millis).into_iter().chain(end);
            let left = next.map(|next| next.saturating_sub(now)).chain([interval]).min().unwrap_or(interval);
            tokio::select! {
                () = sleep(left) => {}
                // If the sender is gone, it returns an error at once, and only the time counts.
                Ok(()) = stop.changed() => {}
            }
        }
        Ok(())
    }

    async fn handle(
        &mut self,
        due: Due<'_>,
        agenda: &mut Agenda<'_>,
        watches: &mut BTreeMap<u64, TriggerWatch>,
    ) -> Result<(), InjectorError> {
        let (planned, skipped) = match due {
            Due::Inject(planned) => return self.begin(agenda, planned, None).await,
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
    ) -> Result<(), InjectorError> {
        // The time that the proof takes is part of the fault's duration.
        let begun_ms = self.now_ms();
        self.inject(planned, found).await?;
        agenda.set_active(planned, begun_ms);
        Ok(())
    }

    /// Records that a fault is not injected, and why.
    fn skip(&mut self, planned: &PlannedFault, reason: String) -> Result<(), InjectorError> {
        let line = LedgerLine::of(self.clock.now(), planned.id, State::Skipped, planned.fault);
        self.write(&LedgerLine { error: Some(reason), ..line })
    }

    fn now_ms(&self) -> u64 {
        self.clock.now() / 1_000_000
    }
}

/// The first trigger that has fired, with the number of its fault.
fn poll(watches: &mut BTreeMap<u64, TriggerWatch>) -> Option<(u64, TriggerMatch)> {
    watches.iter_mut().find_map(|(&id, watch)| Some((id, watch.poll()?)))
}
