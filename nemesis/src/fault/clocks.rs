//! Faults of clocks: the wall clock or the monotonic clock of a process jumps, or runs at a wrong speed.

use std::ops::RangeInclusive;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::effect::{Effect, Injection};
use super::info::{Strengths, is_duration};
use super::{FaultInfo, Imaging, Requirement, Shape, Simulated, Strength};
use crate::clocks::{ClockChange, Deviation};

/// The wall clock jumps.
const WALL_JUMP: Shape = Shape("wall-jump");
/// The wall clock runs too fast or too slowly.
const WALL_SKEW: Shape = Shape("wall-skew");
/// The wall clock jumps back and forth.
const WALL_STROBE: Shape = Shape("wall-strobe");
/// The monotonic clock jumps ahead.
const MONOTONIC_JUMP: Shape = Shape("monotonic-jump");
/// The monotonic clock runs too fast or too slowly.
const MONOTONIC_SKEW: Shape = Shape("monotonic-skew");
/// The monotonic clock runs too fast and too slowly by turns.
const MONOTONIC_SWAY: Shape = Shape("monotonic-sway");

/// Turns of a strobe, as powers of two of nanoseconds: 8 to 134 ms.
const STROBES: RangeInclusive<u8> = 23..=27;
/// Turns of a sway: 67 to 537 ms, about as long as election timeouts.
const SWAYS: RangeInclusive<u8> = 26..=29;

pub(super) const KINDS: &[FaultInfo] = &[FaultInfo {
    name: "clock",
    images: Imaging::Never,
    color: "#44aa99",
    shapes: &[WALL_JUMP, WALL_SKEW, WALL_STROBE, MONOTONIC_JUMP, MONOTONIC_SKEW, MONOTONIC_SWAY],
    strengths: |shape| match shape {
        Some(WALL_JUMP | WALL_STROBE | MONOTONIC_JUMP) => {
            Strengths::of("a duration up to an hour, as in `clock:wall-jump=10s`", is_duration)
        }
        Some(_) => Strengths::of("a share up to one half, as in `clock:wall-skew=10%`", |strength| {
            matches!(strength, Strength::Millionths(1..=500_000))
        }),
        None => Strengths::of("a strength needs a shape, as in `clock:wall-jump=10s`", |_| false),
    },
    needs: |_| &[Requirement::Ptrace],
    simulated: Some(Simulated::Clock),
    undo: "set the clocks right",
    effect: |injection, random| {
        let Injection { fault, nodes, .. } = injection;
        let mut change = || match fault.shape {
            Some(shape) => shaped_change(shape, fault.strength, random),
            None => random_change(random),
        };
        Effect::Clocks(nodes.iter().map(|&node| (node, change())).collect())
    },
    ..FaultInfo::DEFAULT
}];

/// Changes one clock or both. A wall clock may be wrong by ten milliseconds to ten minutes, since programs that depend on it may fail
/// by little or by much. Both run 10 to 50 % too fast or too slowly: enough to end a lease of a second or two while others still rely on it.
fn random_change(random: &mut ChaCha8Rng) -> ClockChange {
    let (changes_wall, changes_monotonic) =
        [(true, false), (true, false), (false, true), (true, true)][random.random_range(0..4)];
    let wall = match changes_wall.then(|| random.random_range(0..4)) {
        None => Deviation::None,
        Some(0 | 1) => Deviation::Jump(random_jump_ns(600_000.0, random) * random_sign(random)),
        Some(2) => Deviation::Skew(random_rate(random)),
        Some(_) => {
            let jump_ns = random_jump_ns(60_000.0, random) * random_sign(random);
            Deviation::Strobe(jump_ns, random.random_range(STROBES))
        }
    };
    let monotonic = match changes_monotonic.then(|| random.random_range(0..4)) {
        None => Deviation::None,
        // Small enough for the true time to catch up with it within seconds.
        Some(0) => Deviation::Jump(random_jump_ns(3000.0, random)),
        Some(1 | 2) => Deviation::Skew(random_rate(random)),
        Some(_) => Deviation::Sway(random_rate(random), random.random_range(SWAYS)),
    };
    ClockChange::new(wall, monotonic)
}

/// A change of this shape, as strong as was asked for, or chosen at random.
fn shaped_change(shape: Shape, strength: Option<Strength>, random: &mut ChaCha8Rng) -> ClockChange {
    let sign = random_sign(random);
    let jump_ns = |drawn_ns: i64| match strength {
        Some(Strength::Micros(micros)) => micros.cast_signed() * 1000,
        _ => drawn_ns,
    };
    let rate = |chosen: f64| match strength {
        Some(Strength::Millionths(share)) => f64::from(share) / 1e6 * sign as f64,
        _ => chosen,
    };
    let (wall, monotonic) = match shape {
        WALL_JUMP => (Deviation::Jump(sign * jump_ns(random_jump_ns(600_000.0, random))), Deviation::None),
        WALL_SKEW => (Deviation::Skew(rate(random_rate(random))), Deviation::None),
        WALL_STROBE => {
            let by_ns = sign * jump_ns(random_jump_ns(60_000.0, random));
            (Deviation::Strobe(by_ns, random.random_range(STROBES)), Deviation::None)
        }
        MONOTONIC_JUMP => (Deviation::None, Deviation::Jump(jump_ns(random_jump_ns(3000.0, random)))),
        MONOTONIC_SKEW => (Deviation::None, Deviation::Skew(rate(random_rate(random)))),
        _ => (Deviation::None, Deviation::Sway(rate(random_rate(random)), random.random_range(SWAYS))),
    };
    ClockChange::new(wall, monotonic)
}

/// From 10 ms to `high_ms`, evenly on a logarithmic scale.
fn random_jump_ns(high_ms: f64, random: &mut ChaCha8Rng) -> i64 {
    random.random_range(10f64.ln()..high_ms.ln()).exp() as i64 * 1_000_000
}

/// 10 to 50 %, in either direction.
fn random_rate(random: &mut ChaCha8Rng) -> f64 {
    f64::from(random.random_range(100..=500)) / 1000.0 * random_sign(random) as f64
}

fn random_sign(random: &mut ChaCha8Rng) -> i64 {
    if random.random_bool(0.5) { 1 } else { -1 }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn every_kind_of_change_is_chosen_at_random() {
        let mut random = ChaCha8Rng::seed_from_u64(3);
        let changes: Vec<ClockChange> = (0..1000).map(|_| random_change(&mut random)).collect();
        for text in
            ["wall clock +", "wall clock -", "fast", "slow", "and back", "by turns", "monotonic clock +"]
        {
            assert!(changes.iter().any(|change| change.to_string().contains(text)), "{text}");
        }
    }
}
