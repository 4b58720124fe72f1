//! Repeats a run that fails only sometimes. `rafture shrink` and a night make different smaller runs, and try them in this one way.

/// How often a run was tried, and how often it had the failure.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Trials {
    pub(crate) failed: u32,
    /// Those that have failed or passed.
    pub(crate) tries: u32,
    pub(crate) futile: u32,
}

/// What one trial has shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Outcome {
    Failed,
    Passed,
    /// It proves nothing. It takes the place of a trial, and counts in no rate.
    Futile,
}

/// What the trials of one run must show.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Goal {
    /// One failure, within this many tries.
    Failure(u32),
    /// How often it fails. This takes [`REPEATS`] tries, and up to this many while it has fewer failures than that.
    Rate(u32),
}

/// How often the smallest run is tried at least.
pub(crate) const REPEATS: u32 = 3;

impl Trials {
    /// Makes trials until the goal is reached. A trial returns `None` if no more runs can be made.
    /// Returns whether one has failed so far, or `None` if they were cut short.
    pub(crate) fn repeat<E>(
        &mut self,
        goal: Goal,
        mut trial: impl FnMut() -> Result<Option<Outcome>, E>,
    ) -> Result<Option<bool>, E> {
        while !self.has_reached(goal) {
            match trial()? {
                None => return Ok(None),
                Some(Outcome::Failed) => (self.failed, self.tries) = (self.failed + 1, self.tries + 1),
                Some(Outcome::Passed) => self.tries += 1,
                Some(Outcome::Futile) => self.futile += 1,
            }
        }
        Ok(Some(self.failed > 0))
    }

    /// All that were made.
    pub(crate) fn runs(self) -> u32 {
        self.tries + self.futile
    }

    fn has_reached(self, goal: Goal) -> bool {
        match goal {
            Goal::Failure(most) => self.failed > 0 || self.runs() >= most,
            Goal::Rate(most) => {
                self.runs() >= if (1..REPEATS).contains(&self.failed) { most } else { REPEATS }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trials_end_at_their_goal_and_say_if_they_were_cut_short() {
        for (goal, outcomes, answer, failed, tries) in [
            (Goal::Failure(3), ".xx", Some(true), 1, 2),
            (Goal::Failure(2), "..x", Some(false), 0, 2),
            (Goal::Failure(3), "..", None, 0, 2),
            (Goal::Rate(7), "x.x.xxx", Some(true), 3, 5),
            (Goal::Rate(4), "x......", Some(true), 1, 4),
            (Goal::Failure(3), "?.?x", Some(false), 0, 1),
            (Goal::Rate(4), "x?x?x", Some(true), 2, 2),
            (Goal::Rate(7), "...x", Some(false), 0, 3),
        ] {
            let (mut trials, mut rest) = (Trials::default(), outcomes.chars());
            let outcome = |letter| match letter {
                'x' => Outcome::Failed,
                '.' => Outcome::Passed,
                _ => Outcome::Futile,
            };
            let ended = trials.repeat(goal, || Ok::<_, ()>(rest.next().map(outcome)));
            assert_eq!((ended, trials.failed, trials.tries), (Ok(answer), failed, tries), "{outcomes}");
        }
    }
}
