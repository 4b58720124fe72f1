//! Repeats a run that fails only sometimes. `rafture shrink` and a night make different smaller runs, and try them in this one way.

/// How often a run was tried, and how often it had the failure.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Trials {
    pub(crate) failed: u32,
    pub(crate) tries: u32,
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
    /// Makes trials until the goal is reached. A trial says whether it had the failure, or `None` if no more runs can be made.
    /// Returns whether one has failed so far, or `None` if they were cut short.
    pub(crate) fn repeat<E>(
        &mut self,
        goal: Goal,
        mut trial: impl FnMut() -> Result<Option<bool>, E>,
    ) -> Result<Option<bool>, E> {
        while !self.has_reached(goal) {
            let Some(has_failed) = trial()? else { return Ok(None) };
            self.tries += 1;
            self.failed += u32::from(has_failed);
        }
        Ok(Some(self.failed > 0))
    }

    fn has_reached(self, goal: Goal) -> bool {
        match goal {
            Goal::Failure(most) => self.failed > 0 || self.tries >= most,
            Goal::Rate(most) => {
                self.tries >= if (1..REPEATS).contains(&self.failed) { most } else { REPEATS }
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
            (Goal::Rate(7), "...x", Some(false), 0, 3),
        ] {
            let (mut trials, mut rest) = (Trials::default(), outcomes.chars());
            let ended = trials.repeat(goal, || Ok::<_, ()>(rest.next().map(|one| one == 'x')));
            assert_eq!((ended, trials), (Ok(answer), Trials { failed, tries }), "{outcomes}");
        }
    }
}
