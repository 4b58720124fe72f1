//! A list of faults with times, such as `partition:isolate@n3+0s..2s,kill@leader+1900ms..2s`. It is one sequence, and repeats.
//!
//! A schedule file can say the same. But a list fits into a command, so it can be drawn, shrunk and pasted without a file.

use std::ops::Range;
use std::time::Duration;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::phases::span;
use super::{PlannedFault, Schedule, window};
use crate::fault::{FaultError, FaultSpec, Vocabulary};

/// The check of conflicts compares all pairs of faults.
const STEPS_MAX: usize = 100;
pub(super) const FAULTS_MAX: usize = 100_000;

/// The faults of one round, each with its time in milliseconds.
pub struct Sequence(Vec<(FaultSpec, Range<u64>)>);

/// A fault without its times, and its start and end if it has them.
pub fn split(fault: &str) -> (&str, Option<(&str, &str)>) {
    let timed =
        fault.rsplit_once('+').and_then(|(fault, times)| Some((fault, Some(times.split_once("..")?))));
    timed.unwrap_or((fault, None))
}

/// The faults of a list with or without times.
///
/// # Errors
/// As [`Vocabulary::faults`].
pub fn specs(list: &str, names: &Vocabulary) -> Result<Vec<FaultSpec>, FaultError> {
    names.faults(&Vec::from_iter(list.split(',').map(|fault| split(fault).0)).join(","))
}

impl Sequence {
    /// `None` if no fault in the list has times.
    ///
    /// # Errors
    /// A line for the user.
    pub fn parse(list: &str, names: &Vocabulary) -> Result<Option<Sequence>, String> {
        if list.split(',').all(|fault| split(fault).1.is_none()) {
            return Ok(None);
        }
        if list.split(',').count() > STEPS_MAX {
            return Err(format!("a sequence has at most {STEPS_MAX} faults (hint: --schedule)"));
        }
        let ms =
            |text: &str| u32::try_from(rafture_types::duration::parse(text)?.as_millis()).ok().map(u64::from);
        let steps = list.split(',').map(str::trim).map(|text| {
            let (fault, times) = split(text);
            let spec = names.completed(names.fault(fault).map_err(|error| error.to_string())?);
            match times.and_then(|(from, to)| Some(ms(from)?..ms(to)?)).filter(|time| !time.is_empty()) {
                None => Err(format!("`{text}` needs a start and a later end, because it is in a sequence (hint: as in `kill+1s..1500ms`)")),
                Some(_) if spec.length_ms().is_some() => Err(format!("`{text}` has two lengths (hint: leave out the one after `=`)")),
                Some(time) => Ok((spec, time)),
            }
        });
        let mut steps = steps.collect::<Result<Vec<_>, _>>()?;
        steps.sort_by_key(|(_, time)| time.start);
        Ok(Some(Sequence(steps)))
    }

    /// The end of its last fault.
    pub fn length_ms(&self) -> u64 {
        self.0.iter().map(|(_, time)| time.end).max().unwrap_or(0)
    }

    /// As many rounds as fit into `limit`, each after a `pause` without faults. Later rounds also wait until the cluster has recovered,
    /// because another fault would free a node that is stuck.
    ///
    /// # Errors
    /// A line for the user, if a fault is not possible or no round fits.
    pub fn repeat(
        &self,
        seed: u64,
        pause: Duration,
        limit: Duration,
        nodes: usize,
    ) -> Result<Schedule, String> {
        self.0.iter().try_for_each(|(spec, _)| spec.check(nodes)).map_err(|error| error.to_string())?;
        let (pause_ms, limit_ms) = (pause.as_millis() as u64, limit.as_millis() as u64);
        let round_ms = pause_ms.saturating_add(self.length_ms());
        let rounds = limit_ms / round_ms;
        if rounds == 0 {
            return Err(format!(
                "the interval and the sequence do not fit into {} (hint: --time-limit {})",
                span(limit_ms),
                span(round_ms)
            ));
        } else if rounds > (FAULTS_MAX / self.0.len()) as u64 {
            return Err(format!(
                "the run would have more than {FAULTS_MAX} faults (hint: a longer --interval)"
            ));
        }
        let (mut random, mut all) = (ChaCha8Rng::seed_from_u64(seed), Vec::new());
        for round in 0..rounds {
            // With one seed, `follower` is the same node in all faults of a round.
            let (start_ms, seed) = (round * round_ms + pause_ms, random.random());
            let mut faults = Vec::from_iter(self.0.iter().zip(0..).map(|((spec, time), id)| {
                let fault = *spec.deck(nodes, &mut random).choose(&mut random).expect("a deck has cards");
                PlannedFault::at(id, start_ms + time.start, time.end - time.start, fault, seed)
            }));
            if let Some((later, earlier, reason)) = window::conflict(&faults) {
                return Err(format!(
                    "`{}` may not overlap `{}`: {reason} (hint: other times or targets)",
                    later.fault, earlier.fault
                ));
            }
            faults[0].recovery_ms = (round > 0).then_some(limit_ms);
            all.extend(faults);
        }
        Ok(Schedule { faults: all, end: None }.in_order())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schedule(list: &str) -> Result<Schedule, String> {
        Sequence::parse(list, &Vocabulary::default())?.expect("it has times").repeat(
            1,
            Duration::from_secs(1),
            Duration::from_secs(8),
            3,
        )
    }

    #[test]
    fn whole_rounds_repeat_and_wait_for_the_recovery() {
        let faults = schedule("kill@n1+1900ms..2s, delay=5ms@n3+0s..2s").expect("a schedule").faults;
        let times =
            Vec::from_iter(faults.iter().map(|one| (one.at_ms, one.lasts_ms, one.recovery_ms.is_some())));
        assert_eq!(times, [(1000, 2000, false), (2900, 100, false), (4000, 2000, true), (5900, 100, false)]);
        assert!(faults[0].seed == faults[1].seed && faults[1].seed != faults[2].seed);
        assert!(
            Sequence::parse("kill,delay=1e+2ms", &Vocabulary::default())
                .is_ok_and(|sequence| sequence.is_none())
        );
    }

    #[test]
    fn a_wrong_sequence_is_refused() {
        for (list, message) in [
            ("kill+0s..1s,pause", "`pause` needs a start"),
            ("kill+2s..1s", "a later end"),
            ("kill+soon..1s", "needs a start"),
            ("kill=1s+0s..2s", "two lengths"),
            ("kil+0s..1s", "unknown fault `kil`"),
            ("kill@n4+0s..1s", "not possible with 3 nodes"),
            ("kill+0s..8s", "--time-limit 9s"),
            ("kill@n1+0s..2s,kill@n1+1s..3s", "may not overlap"),
        ] {
            let error = schedule(list).expect_err(list);
            assert!(error.contains(message), "{error}");
        }
    }
}
