//! What a run adds to a comparison, and when there have been enough runs.
//!
//! A pair counts for `fixed`, `same` or `better` only if its run of the new build is `valid` without the accepted violations. Each pair
//! counts against the new build. A failure of the new build decides by itself.

use std::collections::{BTreeMap, BTreeSet};

use rafture_reports::capitalized;
use rafture_reports::comparison::{
    Answer, Batches, Duel, Repeats, Role, Samples, Service, Share, Side, Sighting, Times,
    VIOLATIONS_ERROR_RATE,
};

use super::Evidence;

/// A comparison ends if this many runs of one build prove nothing before any pair counts.
const BROKEN_RUNS: u64 = 6;
/// Runs that cannot lead to a pass may still show that the build is bad. A comparison gives up after this many of them.
const BLIND_RUNS: u64 = 30;

/// What one run has shown.
#[derive(Debug, Clone, Default)]
pub(crate) struct Observation {
    /// Whether its cluster has started.
    pub(crate) has_started: bool,
    pub(crate) violations: Vec<Sighting>,
    /// Why it proves nothing even without the violations that are certain.
    pub(crate) obstacle: Option<String>,
    pub(crate) samples: Samples,
    pub(crate) service: Service,
}

/// What the failed run says about the old build.
#[derive(Debug, Clone, Default)]
pub(crate) struct Reference {
    pub(crate) signatures: BTreeSet<String>,
    pub(crate) service: Service,
}

/// The evidence from all pairs in which both clusters have started, also from those that do not count for a pass.
#[derive(Debug, Clone, Default)]
pub(super) struct Charges {
    pairs: u64,
    /// By signature, without the accepted ones and the failure that is looked for.
    pub(super) violations: BTreeMap<String, Duel>,
    batches: Batches,
    pub(super) times: Times,
    /// The runs that prove nothing. Here a cluster need not have started.
    pub(super) obstacles: Duel,
}

impl Observation {
    /// Whether it has the failure that is looked for.
    pub(crate) fn has_failed(&self) -> bool {
        self.certain(Role::Failure).next().is_some()
    }

    /// Whether it has neither that failure, nor any other reason not to be `valid`.
    pub(crate) fn has_passed(&self) -> bool {
        !self.has_failed() && self.obstacle.is_none() && self.certain(Role::Open).next().is_none()
    }

    fn certain(&self, role: Role) -> impl Iterator<Item = &String> {
        self.violations
            .iter()
            .filter(move |one| one.role == role && !one.is_starved)
            .map(|one| &one.signature)
    }

    fn is_hindered(&self) -> bool {
        !self.has_failed() && self.obstacle.is_some()
    }
}

impl Charges {
    fn add(&mut self, runs: [&Observation; 2]) {
        self.obstacles.count(runs.map(Observation::is_hindered));
        if !runs.iter().all(|run| run.has_started) {
            return;
        }
        let seen = runs.map(|run| BTreeSet::from_iter(run.certain(Role::Open)));
        let unseen =
            Vec::from_iter(seen[0].union(&seen[1]).filter(|one| !self.violations.contains_key(**one)));
        // A signature is tested because a run has shown it. That can double its evidence.
        let error_rate = self.batches.part(VIOLATIONS_ERROR_RATE / 2.0, unseen.len());
        self.violations
            .extend(unseen.into_iter().map(|&one| (one.clone(), Duel::new(error_rate, self.pairs))));
        for (signature, duel) in &mut self.violations {
            duel.count(seen.each_ref().map(|seen| seen.contains(signature)));
        }
        self.pairs += 1;
        if runs.iter().all(|run| run.obstacle.is_none()) {
            self.times.add(runs[0].samples.clone(), runs[1].samples.clone());
        }
    }
}

impl Evidence {
    /// Lists the violations of a run as soon as it has ended. Returns whether one of them is new for its build.
    pub(crate) fn note_violations(&mut self, run: &Observation) -> bool {
        let known = self.violations.len();
        for seen in &run.violations {
            let is_same = |one: &&mut Sighting| {
                (one.side, &one.signature, one.is_starved, one.role)
                    == (seen.side, &seen.signature, seen.is_starved, seen.role)
            };
            match self.violations.iter_mut().find(is_same) {
                Some(one) => one.runs += seen.runs,
                None => self.violations.push(seen.clone()),
            }
        }
        self.violations.len() > known
    }

    /// Counts a run if it proves nothing. Returns whether it is the first such run of its build.
    pub(crate) fn note_obstacle(&mut self, side: Side, run: &Observation) -> bool {
        let violation = run.certain(Role::Open).next().filter(|_| side == Side::New);
        let violation = violation.map(|signature| format!("a run had `{signature}`, which is not accepted"));
        let Some(obstacle) = violation.or_else(|| run.obstacle.clone()).filter(|_| !run.has_failed()) else {
            return false;
        };
        let build = self.build(side);
        build.inconclusive += 1;
        build.obstacle.get_or_insert(capitalized(&obstacle));
        build.inconclusive == 1
    }

    /// Adds two runs with the same plan. `old` is `None` if that run was not made.
    pub(crate) fn add_pair(&mut self, old: Option<Observation>, new: Observation) {
        match &old {
            Some(old) => {
                self.charges.add([old, &new]);
                self.shares.add(&old.service, &new.service);
            }
            None if self.is_alone() => {
                self.comparison.shares.add_alone(&self.reference.service, &new.service);
            }
            None => {}
        }
        let old = old.filter(|old| self.counts_for_old(old));
        if new.has_failed() || new.has_passed() && (old.is_some() || self.is_alone()) {
            self.new.repeats.count(new.has_failed());
            if let Some(old) = old {
                self.old.repeats.count(old.has_failed());
                self.times.add(old.samples, new.samples);
            }
        }
    }

    /// The old build need not be correct. But a run that would not count for the new build must not make the old one look slower.
    fn counts_for_old(&self, run: &Observation) -> bool {
        let is_shared = |signature: &String| self.has_shown(Side::New, signature);
        !run.is_hindered() && (self.signature.is_some() || !run.certain(Role::Open).any(is_shared))
    }

    /// Whether more runs can change the answer.
    pub(crate) fn needs_more_runs(&self) -> bool {
        let (old, new) = (&self.old, &self.new);
        let (failures, useless) =
            (old.repeats.failed + new.repeats.failed, old.inconclusive.max(new.inconclusive));
        match new.repeats {
            // The later steps of the bisection need the rate, and only a build with the bug can show it.
            Repeats { failed: 1.., .. } if self.is_alone() => failures < Repeats::ENOUGH_FAILURES,
            _ if matches!(self.current_answer(), Answer::StillThere | Answer::Worse) => false,
            Repeats { runs: 0, .. } => useless < if self.may_be_worse() { BLIND_RUNS } else { BROKEN_RUNS },
            // If the rate of a failure is not known, passed runs prove nothing.
            Repeats { runs, .. } if self.is_alone() && failures <= 1 => runs < BLIND_RUNS,
            // Only pairs of runs can settle a doubt.
            _ => !self.is_question_decided() || !self.is_alone() && self.doubt().is_some(),
        }
    }

    fn may_be_worse(&self) -> bool {
        !self.is_alone()
            && (self.charges.violations.values().any(Duel::is_suspect)
                || self.shares.find(Share::is_suspect).is_some()
                || self.charges.times.is_suspect())
    }
}
