//! Shrinks the case of a finding, as long as it ends with the same signature.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use rafture_adaptor::host::Nodes;

use crate::ProtocolError;
use crate::case::{Action, Case, Step, Until};
use crate::excerpt::is_stuck;
use crate::play::play;
use crate::search::Finding;
use crate::subject::Subject;
use crate::target::Target;

/// A step that cannot be removed is tried with this many other seeds around it. Often it was only needed for the timing.
const RESEEDS: u32 = 6;

struct Shrinker<'a> {
    nodes: &'a mut dyn Nodes,
    subject: &'a Subject,
    best: Finding,
    /// Each that was the best one before, in order.
    earlier: Vec<Finding>,
    /// The hashes of the cases that were run. Later rounds come back to many of them.
    tried: BTreeSet<u64>,
    has_time: &'a mut dyn FnMut() -> bool,
}

/// The smallest case that is found while `has_time` says so.
///
/// # Errors
/// If the adaptor does not follow the protocol.
pub fn shrink(
    nodes: &mut dyn Nodes,
    subject: &Subject,
    finding: Finding,
    has_time: &mut dyn FnMut() -> bool,
) -> Result<Finding, ProtocolError> {
    let mut shrinker =
        Shrinker { nodes, subject, best: finding, earlier: Vec::new(), tried: BTreeSet::new(), has_time };
    // Most of a stuck run is the wait for its limit.
    if is_stuck(&shrinker.best.violation) && shrinker.try_change(|case| case.is_hasty = true)? {
        shrinker.shrink()?;
        if shrinker.confirm()? {
            return Ok(shrinker.best);
        }
    }
    shrinker.shrink().map(|()| shrinker.best)
}

impl Shrinker<'_> {
    fn shrink(&mut self) -> Result<(), ProtocolError> {
        self.keep_last_steps()?;
        for reseeds in [0, RESEEDS] {
            loop {
                let before = self.best.case.clone();
                self.remove_kinds()?;
                self.remove_steps(reseeds)?;
                self.simplify_cluster(reseeds)?;
                self.simplify_steps()?;
                if self.best.case == before {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Goes back to a case that also fails with the whole limit. Returns whether the smallest one does.
    fn confirm(&mut self) -> Result<bool, ProtocolError> {
        let (mut earlier, mut is_smallest) = (std::mem::take(&mut self.earlier), true);
        while self.best.case.is_hasty
            && !self.take_if_same(Case { is_hasty: false, ..self.best.case.clone() })?
        {
            earlier.truncate(earlier.len().div_ceil(2));
            (self.best, is_smallest) = (earlier.pop().expect("the first case is not hasty"), false);
        }
        Ok(is_smallest)
    }

    /// Takes the changed case if it fails in the same way.
    fn try_change(&mut self, change: impl FnOnce(&mut Case)) -> Result<bool, ProtocolError> {
        let mut case = self.best.case.clone();
        change(&mut case);
        // Other settings may exclude a step.
        if case == self.best.case || !(self.has_time)() || case.fit(self.subject).is_err() {
            return Ok(false);
        }
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one((case.to_string(), case.is_hasty));
        Ok(self.tried.insert(hash) && self.take_if_same(case)?)
    }

    fn take_if_same(&mut self, case: Case) -> Result<bool, ProtocolError> {
        let outcome = play(self.nodes, self.subject, &case, false)?;
        let same = Finding::of(case, &outcome).filter(|found| found.violation.is_like(&self.best.violation));
        let Some(found) = same else { return Ok(false) };
        self.earlier.push(self.best.clone());
        (self.best.violation, self.best.case) = (found.violation, found.case);
        Ok(true)
    }

    /// The same, also with other seeds from the step before `first` on.
    fn try_with_seeds(
        &mut self,
        first: usize,
        reseeds: u32,
        change: impl Fn(&mut Case),
    ) -> Result<bool, ProtocolError> {
        for attempt in 0..=reseeds {
            let reseeded = |case: &mut Case| {
                change(case);
                case.seed = case.seed.wrapping_add(if first == 0 { attempt } else { 0 });
                case.steps
                    .iter_mut()
                    .skip(first.saturating_sub(1))
                    .for_each(|step| step.seed = step.seed.wrapping_add(attempt));
            };
            if self.try_change(reseeded)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The last steps are often enough. Such trials are short, and a success makes all later ones short too.
    fn keep_last_steps(&mut self) -> Result<(), ProtocolError> {
        let length = self.best.case.steps.len();
        for kept in [4, 8, 16, 32].into_iter().filter(|kept| 2 * kept <= length) {
            let cut = |case: &mut Case| {
                case.steps.drain(..length - kept);
                case.steps[0].until = Some(Until::Leader);
            };
            if self.try_change(cut)? {
                break;
            }
        }
        Ok(())
    }

    /// Most steps of a long case are of kinds that it does not need at all.
    fn remove_kinds(&mut self) -> Result<(), ProtocolError> {
        let names = self.best.case.steps.iter().filter_map(|step| step.action.name().map(str::to_owned));
        for name in names.collect::<BTreeSet<_>>() {
            self.try_change(|case| {
                case.steps
                    .iter_mut()
                    .filter(|step| step.action.name() == Some(&name))
                    .for_each(|step| step.action = Action::Wait);
            })?;
        }
        Ok(())
    }

    /// Removes parts of the steps, from halves to single ones. The last step stays, because the violation happens in it.
    fn remove_steps(&mut self, reseeds: u32) -> Result<(), ProtocolError> {
        let mut size = self.best.case.steps.len() / 2;
        while size > 0 {
            let mut end = self.best.case.steps.len().saturating_sub(1);
            while end > 0 {
                let part = end.saturating_sub(size)..end;
                let reseeds = if size == 1 { reseeds } else { 0 };
                let remove = |case: &mut Case| drop(case.steps.drain(part.clone()));
                let keep_time = |case: &mut Case| {
                    let removed: Vec<Step> = case.steps.drain(part.clone()).collect();
                    let next = &mut case.steps[part.start];
                    next.after += removed.iter().map(|step| step.after).sum::<u64>();
                    next.until = next.until.take().or(removed.into_iter().rev().find_map(|step| step.until));
                };
                let only_wait = |case: &mut Case| {
                    case.steps[part.clone()].iter_mut().for_each(|step| step.action = Action::Wait);
                };
                let _ = self.try_change(remove)?
                    || self.try_with_seeds(part.start, reseeds, keep_time)?
                    || self.try_change(only_wait)?;
                end = part.start.min(self.best.case.steps.len().saturating_sub(1));
            }
            size /= 2;
        }
        Ok(())
    }

    fn simplify_cluster(&mut self, reseeds: u32) -> Result<(), ProtocolError> {
        for (name, value) in self.subject.usual_settings() {
            if self.best.case.settings.get(&name) != Some(&value) {
                self.try_with_seeds(0, reseeds / 2, |case| {
                    drop(case.settings.insert(name.clone(), value.clone()));
                })?;
            }
        }
        for fewer in BTreeSet::from_iter(self.subject.description.nodes.iter().copied()) {
            if fewer < self.best.case.nodes {
                self.try_with_seeds(0, 4 * reseeds, |case| case.nodes = fewer)?;
            }
        }
        Ok(())
    }

    fn simplify_steps(&mut self) -> Result<(), ProtocolError> {
        let changes: [fn(&mut Step); 5] = [
            |step| {
                if let Action::Propose { count, .. } = &mut step.action {
                    *count = 1;
                }
            },
            |step| {
                if let Action::Propose { count, .. } = &mut step.action {
                    *count = (*count * 2 / 3).max(1);
                }
            },
            |step| {
                if let Action::Kill { power_loss, in_step, .. } = &mut step.action {
                    (*power_loss, *in_step) = (false, false);
                }
            },
            |step| target(&mut step.action).into_iter().for_each(|target| target.0.truncate(1)),
            |step| {
                target(&mut step.action)
                    .into_iter()
                    .for_each(|target| drop(target.0.drain(..target.0.len().saturating_sub(1))));
            },
        ];
        for number in (0..self.best.case.steps.len()).rev() {
            for change in changes {
                self.try_change(|case| case.steps.get_mut(number).into_iter().for_each(change))?;
            }
        }
        Ok(())
    }
}

fn target(action: &mut Action) -> Option<&mut Target> {
    match action {
        Action::Kill { at, .. }
        | Action::Pause { at, .. }
        | Action::SlowDisk { at, .. }
        | Action::Clock { at, .. }
        | Action::Snapshot { at } => Some(at),
        Action::Partition { links, .. }
        | Action::Loss { links, .. }
        | Action::Hold { links, .. }
        | Action::Delay { links, .. }
        | Action::Duplicate { links, .. } => Some(&mut links.of),
        _ => None,
    }
}
