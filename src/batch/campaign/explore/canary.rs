//! The canary: a fault that takes acknowledged writes from all nodes. No system survives it, so it needs no planted code.
//! If such a run is valid, the data is elsewhere, or the clients do not read it.

use std::collections::VecDeque;

use rafture_checker::verdict::Verdict;
use rafture_reports::Results;
use rafture_reports::campaign::Canary;
use rafture_reports::campaign::signature::Symptom;
use rafture_reports::results::violations::{Kind, LOST_WRITE, Violation};

use super::draw::time;
use super::{Explorer, Made, Purpose};
use crate::error::Error;
use crate::run::KEEP_GOING;

/// Each with what it does. They take turns. An empty cluster shows its loss most surely, but may lack the tables that its first start has
/// made, and then its run waits for a minute in vain.
const FAULTS: [(&str, &str); 2] = [
    ("rollback@all", "removes the latest writes from all nodes"),
    ("amnesia@all", "erases the data of all nodes"),
];
const TRIES: usize = 3;

/// What one try has shown.
enum Sight {
    Loss,
    Nothing,
    /// Why the run cannot tell.
    Obstacle(String),
}

impl Explorer<'_> {
    pub(super) fn has_own_canary(&self) -> bool {
        self.night.has_canary(&FAULTS.map(|(fault, _)| fault))
    }

    /// Returns the line for the user.
    pub(super) fn find_own_canary(&self) -> Result<String, Error> {
        let mut faults = VecDeque::from(FAULTS);
        // One run that cannot tell is replaced.
        let runs = (1..=TRIES + 1).filter_map(|number| self.run_canary(&mut faults, number).transpose());
        self.night.try_canary(TRIES, runs)
    }

    /// Tries the first of these faults. `None` if the run cannot tell.
    fn run_canary(
        &self,
        faults: &mut VecDeque<(&str, &str)>,
        number: usize,
    ) -> Result<Option<Canary>, Error> {
        let Some((fault, effect)) = faults.pop_front().filter(|_| !self.is_over()) else { return Ok(None) };
        // The load must go on after the restart, or nobody reads what is lost.
        let limit = time(4.0 + self.state().measured.restart_s);
        let run = self.light().with("time-limit", limit).with("interval", "1s").with(KEEP_GOING, true);
        let settings = run.with("faults", fault).with("seed", self.seed(number));
        if let Err(error) = self.space.plan(&settings) {
            self.state().canary_obstacle = Some(error.to_string());
            faults.clear();
            return Ok(None);
        }
        let made = self.make(&settings, Purpose::Canary)?;
        let command = made.stored.entry.command.clone();
        let sight = self.end_canary(made)?;
        if let Sight::Obstacle(why) = sight {
            self.state().canary_obstacle = Some(format!("the run with `{fault}` did not work. {why}"));
            // A rollback can fail by chance, so it gets another try.
            faults.extend(Some((fault, effect)).filter(|one| *one == FAULTS[0]));
            return Ok(None);
        }
        faults.push_back((fault, effect));
        let sentence = format!("This fault {effect}, so a working set-up must report a lost write.");
        Ok(Some(Canary {
            defect: fault.into(),
            is_found: matches!(sight, Sight::Loss),
            tries: 1,
            sentence,
            command,
        }))
    }

    /// A violation from before the fault counts like any other. After the fault, the system guarantees nothing.
    fn end_canary(&self, mut made: Made) -> Result<Sight, Error> {
        let faults =
            self.folder(&made.stored)?.map(|folder| folder.faults()).transpose()?.unwrap_or_default();
        let first_ns = faults.iter().map(|fault| fault.planned_ns).filter(|&ns| ns > 0).min();
        let is_early =
            |found: &Violation| first_ns.is_none() || found.time_ns.is_some() && found.time_ns < first_ns;
        let (early, late): (Vec<_>, Vec<_>) =
            made.results.iter().flat_map(Results::found).partition(is_early);
        let sight = if early.iter().any(|found| found.kind == Kind::History) {
            Sight::Obstacle("Clients got wrong answers even before the fault".into())
        } else if late.iter().any(|found| found.kind == Kind::History && found.name == LOST_WRITE) {
            Sight::Loss
        } else if made.stored.entry.verdict == Verdict::Valid {
            Sight::Nothing
        } else {
            Sight::Obstacle(made.stored.entry.sentence.clone())
        };
        made.stored.facts.symptoms = Symptom::each(early);
        // A later run of this example would have the violations after the fault, too.
        let example = &mut made.stored.facts.example;
        example
            .flags
            .iter_mut()
            .filter(|(name, _)| name == "faults")
            .for_each(|(_, list)| *list = "none".into());
        example.features.retain(|feature| feature.contains('='));
        self.end_trial(made).map(|()| sight)
    }
}
