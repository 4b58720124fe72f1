//! Which run comes next in a search: a new seed, or a variation of an earlier run.
//!
//! A guided search has three kinds of runs:
//!
//! - A short run of a new seed, with many faults close together. Most bugs need no more.
//! - A variation of a run that reached a rare situation (see [`crate::guide`]). It can build on an earlier variation.
//! - Now and then, the whole run of a new seed. Some bugs need a long log, or a long time without faults.
//!
//! Runs come in rounds. Those of one round do not depend on each other, so the search is the same with any number of threads.

use std::sync::Arc;

use crate::guide::{Coverage, Place, Variation};
use rafture_checker::abstract_states::{AbstractState, Sighting};
use rafture_nemesis::fault::NodeNumber;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::{Outcome, Plan};

/// Fewest runs of a round.
const ROUND_MIN: u64 = 8;
/// Most runs of a round.
const ROUND_MAX: u64 = 256;
/// One in so many runs is a whole one.
const WHOLE_EVERY: u64 = 16;
/// The faults of a short run begin after the first election, in milliseconds.
const FIRST_FAULT_MS: u64 = 400;
/// Situations count until so long after the last fault, in milliseconds. Later ones come from the final checks.
const RECOVERY_MS: u64 = 1000;

/// How a search chooses its runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Strategy {
    /// The whole run of one seed after the other.
    Plain,
    /// Short runs, and variations of those that reached rare situations.
    Guided,
}

/// The state of a search.
#[derive(Debug)]
pub struct Search {
    strategy: Strategy,
    first: u64,
    planned: u64,
    coverage: Coverage<AbstractState, Arc<Plan>>,
    random: ChaCha8Rng,
}

impl Search {
    /// A search whose seeds begin with `first`.
    pub fn new(first: u64, strategy: Strategy) -> Search {
        let mut random = ChaCha8Rng::seed_from_u64(first);
        random.set_stream(3);
        Search { strategy, first, planned: 0, coverage: Coverage::default(), random }
    }

    /// The plans of the next round, at most `runs_max`. `plan_of` makes the plan of a seed.
    pub fn next_round(&mut self, runs_max: u64, plan_of: impl Fn(u64) -> Plan) -> Vec<Plan> {
        let count = (self.planned / 4).clamp(ROUND_MIN, ROUND_MAX).min(runs_max);
        (0..count).map(|_| self.next_plan(&plan_of)).collect()
    }

    /// Notes the situations of a run. The runs of a round must come in their order.
    pub fn add(&mut self, plan: Plan, outcome: &Outcome) {
        let (end_ms, nodes) = (plan.faults_end().as_millis() as u64 + RECOVERY_MS, plan.options.nodes);
        let place = |&Sighting { time_ns, node, .. }| Place {
            at_ms: time_ns / 1_000_000 + 1,
            node: (node < nodes).then_some(NodeNumber(node + 1)),
        };
        let places = outcome.situations.iter().map(|(situation, sighting)| (*situation, place(sighting)));
        self.coverage.add(&Arc::new(plan), places.filter(|(_, place)| place.at_ms < end_ms));
    }

    /// The number of different situations that its runs have reached.
    pub fn situations(&self) -> usize {
        self.coverage.count()
    }

    /// Makes runs in this thread, one for each item, without end.
    pub fn runs(mut self, plan_of: impl Fn(u64) -> Plan) -> impl Iterator<Item = (Plan, Outcome)> {
        let mut round = Vec::new().into_iter();
        std::iter::from_fn(move || {
            if round.len() == 0 {
                round = self.next_round(u64::MAX, &plan_of).into_iter();
            }
            let plan: Plan = round.next()?;
            let outcome = crate::run(&plan, false);
            self.add(plan.clone(), &outcome);
            Some((plan, outcome))
        })
    }

    fn next_plan(&mut self, plan_of: impl Fn(u64) -> Plan) -> Plan {
        let seed = self.first.wrapping_add(self.planned);
        self.planned += 1;
        if self.strategy == Strategy::Plain || self.planned.is_multiple_of(WHOLE_EVERY) {
            return plan_of(seed);
        }
        if self.planned.is_multiple_of(2)
            && let Some((plan, variation)) =
                self.coverage.choose(|plan| plan.possible_faults(), &mut self.random)
        {
            return plan.varied(variation);
        }
        let plan = plan_of(seed);
        let fault = *plan.possible_faults().choose(&mut self.random).expect("any node can be killed");
        plan.varied(Variation { at_ms: FIRST_FAULT_MS, fault, seed: self.random.random() })
    }
}
