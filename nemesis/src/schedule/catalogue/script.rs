//! The words in which a sequence says its order, and the steps with times that follow from them.
//!
//! A script is a list of phases, which [`THEN`] or [`at_ms`] separate. The time stands still during a wait. So the faults of a phase last
//! through all of its waits.

use super::{Step, Wait};

/// A schedule has only times, so each phase gets the shortest one.
const PHASE_MS: u64 = 1;

#[derive(Clone, Copy)]
pub(super) enum Line {
    Start(&'static str),
    Brief(&'static str),
    Heal(&'static str),
    HealAll,
    Wait(&'static str),
    Then,
    At(u64),
}

/// Begins the next phase.
pub(super) const THEN: Line = Line::Then;
/// Heals all faults that [`start`] has injected.
pub(super) const HEAL_ALL: Line = Line::HealAll;

/// Begins the next phase at this time after the start of the sequence. Waits do not count.
pub(super) const fn at_ms(ms: u64) -> Line {
    Line::At(ms)
}

/// Injects a fault that lasts until it is healed.
pub(super) const fn start(fault: &'static str) -> Line {
    Line::Start(fault)
}

/// Injects a fault that lasts for this phase.
pub(super) const fn brief(fault: &'static str) -> Line {
    Line::Brief(fault)
}

/// Heals the oldest fault that has this target, or that begins with this name.
pub(super) const fn heal(which: &'static str) -> Line {
    Line::Heal(which)
}

/// Waits for a fact, such as `new-leader`.
pub(super) const fn wait(fact: &'static str) -> Line {
    Line::Wait(fact)
}

/// # Panics
/// If a line heals nothing, or a fault is never healed.
pub(super) fn steps(script: &[Line]) -> Vec<Step> {
    let (mut steps, mut active, mut now_ms) = (Vec::<Step>::new(), Vec::new(), 0);
    for &line in script {
        match line {
            Line::Start(fault) | Line::Brief(fault) => {
                active.extend(matches!(line, Line::Start(_)).then_some(steps.len()));
                steps.push(Step(now_ms, now_ms + PHASE_MS, fault, Wait::No));
            }
            Line::Heal(which) => {
                let is_meant =
                    |fault: &str| fault.starts_with(which) || fault.rsplit('@').next() == Some(which);
                let oldest = active.iter().position(|&place| is_meant(steps[place].2)).expect(which);
                steps[active.remove(oldest)].1 = now_ms;
            }
            Line::HealAll => active.drain(..).for_each(|place| steps[place].1 = now_ms),
            Line::Wait(fact) => steps.push(Step(now_ms, now_ms, fact, Wait::Fact)),
            Line::Then => now_ms += PHASE_MS,
            Line::At(ms) => now_ms = ms,
        }
    }
    assert!(active.is_empty(), "`{}` is never healed", steps[active[0]].2);
    steps
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_lasts_for_its_phase_or_until_it_is_healed() {
        #[rustfmt::skip]
        let script = [
            start("pause@n1"), start("kill@n2"), start("delay@all"), brief("kill@n3"), wait("writes"),
            THEN, heal("n2"), at_ms(50), heal("delay"), wait("recovery"), THEN, HEAL_ALL,
        ];
        let times = Vec::from_iter(steps(&script).iter().map(|step| (step.0, step.1)));
        assert_eq!(times, [(0, 51), (0, 1), (0, 50), (0, 1), (0, 0), (50, 50)]);
    }
}
