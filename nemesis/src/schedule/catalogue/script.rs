//! The words in which a sequence says its order, and the steps with times that follow from them.
//!
//! A script is a list of phases, which [`THEN`] or [`at_ms`] separate. The time stands still during a wait. So the faults of a phase last
//! through all of its waits.

use super::Compaction::{Restart, Transfer};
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
    MissedWrites(&'static str),
    Compact(&'static Compact),
    Then,
    At(u64),
}

/// The faults after which a node that is away needs a snapshot.
pub(super) struct Compact {
    /// Otherwise TCP delivers all that the node has missed, even after the sender has ended.
    pub(super) reset: &'static str,
    /// Of each node that may lead afterwards.
    pub(super) restarts: &'static [&'static str],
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

/// Waits for the writes that a node misses while it is away.
pub(super) const fn miss(writes: &'static str) -> Line {
    Line::MissedWrites(writes)
}

/// Makes the other nodes drop the entries that it lacks, and waits until they have recovered. Then the next phase begins.
pub(super) const fn compact(faults: &'static Compact) -> Line {
    Line::Compact(faults)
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
            Line::MissedWrites(fact) => steps.push(Step(now_ms, now_ms, fact, Wait::MissedWrites)),
            Line::Compact(Compact { reset, restarts }) => {
                let brief = |phase, fault, wait| {
                    Step(now_ms + phase * PHASE_MS, now_ms + (phase + 1) * PHASE_MS, fault, wait)
                };
                steps.push(brief(0, reset, Wait::No));
                steps.push(brief(0, "snapshot|else@all", Wait::No));
                steps.push(brief(1, "transfer|else@n2", Wait::Only(&[Transfer])));
                steps.extend(restarts.iter().map(|restart| brief(1, restart, Wait::Only(&[Restart]))));
                now_ms += 2 * PHASE_MS;
                steps.push(Step(now_ms, now_ms, "recovery", Wait::Fact));
                now_ms += PHASE_MS;
            }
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
