//! How many stalls of a healthy cluster cause an election.
//!
//! Most stalls are too short to matter. So only those beyond a harmless length are simulated, and their share of all stalls is computed.

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::link::exponential;
use super::{Distribution, Settled, Setup};

/// The result of many stalls.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Stalls {
    /// Simulated stalls.
    pub trials: u64,
    /// Those of them that caused an election.
    pub elections: u64,
    /// The share of all stalls that are long enough to be simulated; shorter ones are harmless.
    pub harmful_share: f64,
}

/// Why a node is silent for a while.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Silence<'a> {
    /// A process stalls. The durations have an exponential distribution with this mean in nanoseconds.
    Process(f64),
    /// The leader waits for a sync, and sends nothing meanwhile.
    Sync(&'a Distribution),
    /// The packets of a node are late. The distribution is that of round trips at random moments.
    Network(&'a Distribution),
}

impl Silence<'_> {
    /// The share of the durations that are longer than `harmless_ns`.
    pub fn share_above(self, harmless_ns: f64) -> f64 {
        match self {
            Silence::Process(mean_ns) => (-harmless_ns / mean_ns).exp(),
            Silence::Sync(durations) | Silence::Network(durations) => durations.share_above(harmless_ns),
        }
    }

    /// The length in nanoseconds of a stall beyond `harmless_ns`. `None` if this draw stands for no stall.
    pub fn draw_above(self, harmless_ns: f64, random: &mut ChaCha8Rng) -> Option<f64> {
        match self {
            // This distribution has no memory.
            Silence::Process(mean_ns) => Some(harmless_ns + exponential(random, mean_ns)),
            Silence::Sync(durations) => Some(durations.draw_above(harmless_ns, random)),
            // A delay that is twice as long is seen by twice as many probes, but it is still one stall.
            Silence::Network(durations) => Some(durations.draw_above(harmless_ns, random))
                .filter(|ns| random.random::<f64>() * ns <= harmless_ns),
        }
    }
}

/// In each trial one random node of a healthy cluster stalls. `mean_ns` is the mean duration of all stalls, which have an exponential distribution.
pub fn stalls(setup: &Setup, mean_ns: f64, trials: u64, seed: u64) -> Stalls {
    Settled::new(setup).stalls(Silence::Process(mean_ns), trials, seed)
}

impl Settled<'_> {
    /// Simulates stalls that are longer than [`Settled::harmless_ns`].
    pub fn stalls(&self, cause: Silence<'_>, trials: u64, seed: u64) -> Stalls {
        let (harmless, mut arena) = (self.harmless_ns(), self.arena());
        let harmful_share = cause.share_above(harmless);
        let is_possible = harmful_share > 0.0 || matches!(cause, Silence::Process(_));
        let harmful = (0..if is_possible { trials } else { 0 }).filter(|number| {
            let seed = seed.wrapping_add(*number);
            let mut random = ChaCha8Rng::seed_from_u64(seed);
            let any = random.random_range(0..self.setup.nodes() - self.setup.down);
            let node = if matches!(cause, Silence::Sync(_)) { 0 } else { any };
            // An unstable cluster has an election in any case.
            let lasts = cause.draw_above(harmless, &mut random);
            lasts.is_some_and(|lasts| arena.stall(node, lasts as u64, seed).unwrap_or(true))
        });
        Stalls { trials, elections: harmful.count() as u64, harmful_share }
    }

    /// A node that continues within this time can send or receive a heartbeat before any timeout.
    pub fn harmless_ns(&self) -> f64 {
        let setup = self.setup;
        let shortest = setup.timeouts_ns.iter().map(|(low, _)| *low).chain(self.conditions.lease_ns).min();
        shortest.unwrap_or(0).saturating_sub(setup.heartbeat_ns + 2 * setup.longest_delay()) as f64
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Conditions, Delay, LinkSpec};
    use super::*;

    const MS: u64 = 1_000_000;

    /// The rate must be the same if all stalls are simulated. The mean is long, so that enough of them are harmful.
    #[test]
    fn stalls_that_are_left_out_are_harmless() {
        let link = LinkSpec { delay: Delay { base_ns: MS, tail_ns: 0 }, loss: 0.0 };
        let setup = Setup::uniform(5, (100 * MS, 200 * MS), 20 * MS, link);
        let mean = 40.0 * MS as f64;
        let found = stalls(&setup, mean, 8_000, 5);
        let share = found.harmful_share * found.elections as f64 / found.trials as f64;
        let settled = Settled::new(&setup);
        let mut arena = settled.arena();
        let mut random = ChaCha8Rng::seed_from_u64(9);
        let all = (0..8_000).filter(|seed| {
            let (node, lasts) = (random.random_range(0..5), exponential(&mut random, mean));
            arena.stall(node, lasts as u64, *seed).expect("the cluster is stable")
        });
        let plain = all.count() as f64 / 8_000.0;
        let error = (plain / 8_000.0).sqrt();
        println!("seeds 5, 9: {share:.5} {plain:.5} ± {error:.5}");
        assert!(plain > 0.0 && (share - plain).abs() < 4.0 * error);
    }

    /// Each stall lasts 60 to 70 ms. That is less than any timeout, and more than the lease.
    #[test]
    fn a_leader_steps_down_when_its_lease_runs_out() {
        let link = LinkSpec { delay: Delay { base_ns: MS, tail_ns: 0 }, loss: 0.0 };
        let setup = Setup::uniform(3, (100 * MS, 200 * MS), 20 * MS, link);
        let syncs = Distribution::new(vec![(60e6, 1.0), (70e6, 0.0)]).expect("a distribution");
        let elections = |lease_ns| {
            let conditions = Conditions { lease_ns, ..Conditions::default() };
            Settled::with(&setup, &conditions).stalls(Silence::Sync(&syncs), 100, 1).elections
        };
        assert_eq!([None, Some(95 * MS), Some(50 * MS)].map(elections), [0, 0, 100]);
    }
}
