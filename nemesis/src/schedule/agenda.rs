//! The state of a schedule during a run: which faults are due, waiting, active or over.
//!
//! It has no clock. The caller passes the time, in milliseconds since the start of the run, and reports what happened to each fault.

use super::phases::span;
use super::{Anchor, PlannedFault, Schedule};
use crate::trigger::Trigger;

/// A schedule that is being carried out.
#[derive(Debug)]
pub struct Agenda<'a> {
    schedule: &'a Schedule,
    states: Vec<FaultState>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum FaultState {
    Pending,
    /// It waits for its trigger.
    Waiting {
        until_ms: u64,
    },
    Active {
        until_ms: u64,
    },
    Over {
        at_ms: u64,
    },
}

/// What must be done now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Due<'a> {
    /// Inject this fault.
    Inject(&'a PlannedFault),
    /// Undo this fault.
    Undo(&'a PlannedFault),
    /// Begin to wait for the trigger of this fault.
    Await(&'a PlannedFault, &'a Trigger),
    /// Record that this fault will not be injected, and why.
    Skip(&'a PlannedFault, String),
}

impl<'a> Agenda<'a> {
    /// A schedule of which nothing was done yet.
    pub fn new(schedule: &'a Schedule) -> Agenda<'a> {
        Agenda { schedule, states: vec![FaultState::Pending; schedule.faults.len()] }
    }

    /// What is due at `now_ms`, the earliest first. Report its result with one of the `set_…` functions before the next call.
    pub fn due(&self, now_ms: u64) -> Option<Due<'a>> {
        let (at_ms, _, id) = self.times().min()?;
        if at_ms > now_ms {
            return None;
        }
        let planned = &self.schedule.faults[id as usize];
        Some(match (self.states[id as usize], &planned.when, planned.until_ms) {
            (FaultState::Active { .. }, ..) => Due::Undo(planned),
            (FaultState::Pending, _, Some(until_ms)) if until_ms < now_ms => {
                Due::Skip(planned, format!("its latest start was {}", span(until_ms)))
            }
            (FaultState::Pending, Some(trigger), _) => Due::Await(planned, trigger),
            (FaultState::Waiting { .. }, Some(trigger), _) => {
                Due::Skip(planned, format!("no {trigger} within {}", span(trigger.within_ms)))
            }
            (FaultState::Pending | FaultState::Waiting { .. }, None, _) => Due::Inject(planned),
            (FaultState::Over { .. }, ..) => unreachable!("a fault that is over has no time"),
        })
    }

    /// When something will be due next, as far as that is known.
    pub(crate) fn next_ms(&self) -> Option<u64> {
        self.times().map(|(at_ms, _, _)| at_ms).min()
    }

    /// When each fault is due. At the same time, the end of one fault comes before the start of another.
    fn times(&self) -> impl Iterator<Item = (u64, bool, u64)> {
        let faults = self.schedule.faults.iter().zip(&self.states);
        faults.filter_map(|(planned, state)| match *state {
            FaultState::Pending => {
                self.base_ms(planned.after).map(|base| (base + planned.at_ms, true, planned.id))
            }
            FaultState::Waiting { until_ms } => Some((until_ms, true, planned.id)),
            FaultState::Active { until_ms } => Some((until_ms, false, planned.id)),
            FaultState::Over { .. } => None,
        })
    }

    /// The end of the fault `after`, which other times count from; `None` until it is over.
    fn base_ms(&self, after: Option<u64>) -> Option<u64> {
        match after.map(|after| self.states[after as usize]) {
            None => Some(0),
            Some(FaultState::Over { at_ms }) => Some(at_ms),
            Some(_) => None,
        }
    }

    /// The fault waits for its trigger from now on.
    pub(crate) fn set_waiting(&mut self, planned: &PlannedFault, now_ms: u64) {
        let within_ms = planned.when.as_ref().map_or(0, |trigger| trigger.within_ms);
        self.states[planned.id as usize] = FaultState::Waiting { until_ms: now_ms + within_ms };
    }

    /// The fault was injected.
    pub(crate) fn set_active(&mut self, planned: &PlannedFault, now_ms: u64) {
        // A fault with a fixed start has a fixed end, even if injecting it took long.
        let is_fixed = planned.after.is_none() && planned.when.is_none();
        let begun_ms = if is_fixed { planned.at_ms } else { now_ms };
        self.states[planned.id as usize] = FaultState::Active { until_ms: begun_ms + planned.lasts_ms };
    }

    /// The fault was undone or skipped.
    pub(crate) fn set_over(&mut self, planned: &PlannedFault, now_ms: u64) {
        self.states[planned.id as usize] = FaultState::Over { at_ms: now_ms };
    }

    /// The faults that were neither injected nor skipped.
    pub(crate) fn not_begun(&self) -> Vec<&'a PlannedFault> {
        let faults = self.schedule.faults.iter().zip(&self.states);
        let open = |state: &FaultState| matches!(state, FaultState::Pending | FaultState::Waiting { .. });
        faults.filter(|(_, state)| open(state)).map(|(planned, _)| planned).collect()
    }

    /// When a run ends that follows this schedule: at once if the schedule has no end. `None` until all faults are over.
    pub fn end_ms(&self) -> Option<u64> {
        let is_over = self.states.iter().all(|state| matches!(state, FaultState::Over { .. }));
        let Anchor { at_ms, after } = self.schedule.end.unwrap_or(Anchor { at_ms: 0, after: None });
        is_over.then(|| self.base_ms(after).unwrap_or(0) + at_ms)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::schedule::file::{Settings, read};

    fn schedule(text: &str) -> Schedule {
        read(text, Settings::new(5, 1, Duration::from_secs(3))).expect("a schedule").schedule
    }

    /// Carries out `schedule` in steps of 10 ms; triggers fire at `triggers`. Returns what was done, with its time.
    fn play(schedule: &Schedule, triggers: &[(u64, u64)]) -> Vec<String> {
        let mut agenda = Agenda::new(schedule);
        let mut lines = Vec::new();
        for now_ms in (0..20_000).step_by(10) {
            for (_, id) in triggers.iter().filter(|(at_ms, _)| *at_ms == now_ms) {
                agenda.set_active(&schedule.faults[*id as usize], now_ms);
                lines.push(format!("{now_ms} trigger {id}"));
            }
            while let Some(due) = agenda.due(now_ms) {
                let line = match due {
                    Due::Inject(planned) => {
                        agenda.set_active(planned, now_ms);
                        format!("inject {}", planned.id)
                    }
                    Due::Undo(planned) => {
                        agenda.set_over(planned, now_ms);
                        format!("undo {}", planned.id)
                    }
                    Due::Await(planned, _) => {
                        agenda.set_waiting(planned, now_ms);
                        format!("await {}", planned.id)
                    }
                    Due::Skip(planned, reason) => {
                        agenda.set_over(planned, now_ms);
                        format!("skip {}: {reason}", planned.id)
                    }
                };
                lines.push(format!("{now_ms} {line}"));
            }
            if agenda.end_ms().is_some_and(|end_ms| end_ms <= now_ms) {
                lines.push(format!("{now_ms} end"));
                return lines;
            }
        }
        panic!("the schedule does not end: {lines:?}");
    }

    #[test]
    fn a_fault_that_ends_when_another_begins_ends_first() {
        let text = r#"
            [[phase]]
            sequence = [{ fault = "partition", for = "1s" }, { fault = "partition", for = "1s" }, { wait = "500ms" }]
        "#;
        let lines = play(&schedule(text), &[]);
        assert_eq!(lines, ["0 inject 0", "1000 undo 0", "1000 inject 1", "2000 undo 1", "2500 end"]);
    }

    #[test]
    fn times_after_a_triggered_fault_count_from_its_end() {
        let text = r#"
            [[phase]]
            sequence = [
                { fault = "kill@there", when = "leader-elected", within = "3s", for = "500ms" },
                { wait = "1s" },
                { fault = "pause@leader", for = "200ms" },
            ]
            [[phase]]
            lasts = "1s"
        "#;
        let (schedule, waits) = (schedule(text), "0 await 0".to_owned());
        assert_eq!(
            play(&schedule, &[(700, 0)]),
            [&waits, "700 trigger 0", "1200 undo 0", "2200 inject 1", "2400 undo 1", "3400 end"]
        );
        assert_eq!(
            play(&schedule, &[]),
            [&waits, "3000 skip 0: no leader-elected within 3s", "4000 inject 1", "4200 undo 1", "5200 end"]
        );
    }

    #[test]
    fn a_fault_is_skipped_after_its_latest_start() {
        let text = r#"
            [[fault]]
            name = "first"
            fault = "kill@n1"
            when = { log = "elected" }
            within = "2s"
            for = "1s"
            [[fault]]
            fault = "pause@n2"
            after = "first"
            until = "2s"
            for = "1s"
        "#;
        let lines = play(&schedule(text), &[(500, 0)]);
        assert_eq!(lines[2..], ["1500 undo 0", "1500 inject 1", "2500 undo 1", "2500 end"]);
        let lines = play(&schedule(text), &[]);
        assert_eq!(
            lines[1..],
            [
                "2000 skip 0: no log line like \"elected\" within 2s",
                "2000 inject 1",
                "3000 undo 1",
                "3000 end"
            ]
        );
        let lines = play(&schedule(text), &[(1500, 0)]);
        assert_eq!(lines[3..], ["2500 skip 1: its latest start was 2s", "2500 end"]);
    }
}
