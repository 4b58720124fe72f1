//! Makes pairs of runs, one of each build with the same plan, until the evidence suffices.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard};

use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::Entry;
use rafture_reports::comparison::{Comparison, Role, Side};
use rafture_reports::{RunFolder, Store};

use super::answer::{Evidence, Observation};
use super::builds::changed;
use super::observe::{Question, Run};
use crate::batch::gate::Gate;
use crate::batch::journal::unwritable;
use crate::batch::runner::{Runner, child};
use crate::error::Error;
use crate::run::flags::{self, Flag};
use crate::run::process::RunProcess;
use crate::run::{Arguments, KEEP_GOING, retention};
use crate::workers::{self, NO_PANIC};

pub(super) struct Setup<'a> {
    /// The runs of the old build and of the new one.
    pub(super) sides: [Arguments; 2],
    pub(super) question: Question<'a>,
    /// It is also the store of the runs, so they change neither the trends nor the link `latest` of the user's store.
    pub(super) folder: &'a Path,
    pub(super) runner: Runner,
    pub(super) has_fixed_jobs: bool,
    /// Otherwise only the first example of each violation stays.
    pub(super) keeps_runs: bool,
}

struct Pairs<'a> {
    setup: &'a Setup<'a>,
    gate: Gate,
    comparison: Mutex<Evidence>,
    /// The number of the next pair that counts, and the later ones that have ended.
    ended: Mutex<(u64, BTreeMap<u64, Pair>)>,
    is_decided: AtomicBool,
}

/// The runs of the old build and of the new one. `None` for a run that was not made to its end.
type Pair = [Option<Observation>; 2];

/// Adds runs to `comparison`, and gives it its answer.
pub(super) fn make(comparison: Evidence, setup: &Setup<'_>) -> Result<Comparison, Error> {
    let gate = Gate::new(workers::processors() as f64 / 2.0, setup.has_fixed_jobs);
    let pairs = Pairs {
        setup,
        gate,
        comparison: comparison.into(),
        ended: Mutex::default(),
        is_decided: false.into(),
    };
    // A run that was under way at the decision can show a violation that opens the answer again.
    while setup.runner.reason_to_stop().is_none() && pairs.comparison().needs_more_runs() {
        pairs.is_decided.store(false, Relaxed);
        let first = pairs.ended.lock().expect(NO_PANIC).0;
        let numbers =
            (first..).map(|number| (number, pairs.gate.enter(1.0))).take_while(|_| !pairs.must_stop());
        setup.runner.run(numbers, |(number, _permit)| Ok(((), pairs.pair(number)?)))?;
    }
    // This repairs the links to deleted runs.
    Store::open(setup.folder)?.delete_runs(&[])?;
    let mut evidence = pairs.comparison.into_inner().expect(NO_PANIC);
    evidence.seconds = setup.runner.spent().as_secs_f64().round();
    evidence.conclude();
    Ok(evidence.comparison)
}

impl Pairs<'_> {
    fn comparison(&self) -> MutexGuard<'_, Evidence> {
        self.comparison.lock().expect(NO_PANIC)
    }

    fn must_stop(&self) -> bool {
        self.is_decided.load(Relaxed) || self.setup.runner.is_interrupted()
    }

    /// Returns the line for the user.
    fn pair(&self, number: u64) -> Result<String, Error> {
        let is_alone = self.comparison().is_alone();
        let changes = self.changes(number);
        // The first run of a pair may meet other noise than the second, so the builds take turns.
        let order = if number.is_multiple_of(2) { [Side::New, Side::Old] } else { [Side::Old, Side::New] };
        let (mut outcomes, mut line): (Pair, _) = ([None, None], Vec::new());
        for side in order.into_iter().filter(|&side| !is_alone || side == Side::New) {
            let is_settled = self.must_stop() || outcomes[1].as_ref().is_some_and(Observation::has_failed);
            let outcome = if is_settled { None } else { self.run(side, number, &changes)? };
            let result = match &outcome {
                None => "not needed",
                Some(run) if run.has_failed() => "failed",
                Some(run) if run.obstacle.is_some() => "proved nothing",
                Some(run) if !run.has_passed() => "had another violation",
                Some(_) if self.setup.question.failure.is_some() => "passed",
                Some(_) => "measured",
            };
            line.push(format!("{} {result}", side.name()));
            outcomes[side as usize] = outcome;
        }
        self.count(number, outcomes);
        Ok(format!("{:5.0} s  {}", self.setup.runner.spent().as_secs_f64(), line.join(", ")))
    }

    /// Pairs count in the order of their starts. A failure makes a run shorter or longer, so the order of their ends would bend the rate.
    fn count(&self, number: u64, pair: Pair) {
        let (comparison, (next, ended)) = (&mut *self.comparison(), &mut *self.ended.lock().expect(NO_PANIC));
        ended.insert(number, pair);
        while let Some([old, new]) = ended.remove(next) {
            *next += 1;
            let is_wanted = |new: &Observation| {
                !self.is_decided.load(Relaxed) || new.has_failed() && comparison.new.repeats.failed == 0
            };
            if let Some(new) = new.filter(is_wanted) {
                comparison.add_pair(old, new);
            }
            self.is_decided.fetch_or(!comparison.needs_more_runs(), Relaxed);
        }
    }

    /// The flags that both runs of a pair get. A failure keeps its seed, which chooses its faults.
    fn changes(&self, number: u64) -> Vec<Flag> {
        let Comparison { signature, violations, .. } = &self.comparison().comparison;
        let change = match signature {
            None => Some(Flag::new("seed", self.setup.sides[1].seed.wrapping_add(number))),
            // Another violation must not end a run before the wanted one can show.
            Some(_) => {
                violations.iter().any(|one| one.role != Role::Failure).then(|| Flag::new(KEEP_GOING, "on"))
            }
        };
        change.into_iter().chain([Flag::new("store", self.setup.folder.display())]).collect()
    }

    /// `None` if we have stopped the run.
    fn run(&self, side: Side, number: u64, changes: &[Flag]) -> Result<Option<Observation>, Error> {
        let Setup { sides, question, folder: store, keeps_runs, .. } = self.setup;
        // The history is read after the run.
        let run = changed(
            &sides[side as usize],
            &[changes, &[Flag::new("name", side.name()), Flag::new("keep", "all")]].concat(),
        )?;
        let log = store.join(format!("{}-{number}.log", side.name()));
        let process =
            RunProcess { is_disposable: !keeps_runs, ..child("run", flags::words(&flags::of(&run)), log)? };
        let (results, _) = process.run_until(&|| self.must_stop())?;
        let _ = fs::remove_file(&process.log);
        let is_stopped = self.must_stop();
        let results = match results {
            Ok(results) => results,
            Err(_) if is_stopped => return Ok(None),
            Err(message) => {
                let seen = Observation { obstacle: Some(message), ..Observation::default() };
                self.comparison().note_obstacle(side, &seen);
                return Ok(Some(seen));
            }
        };
        let folder = RunFolder::open(store.join(&results.name).join(&results.run))?;
        let faults = folder.faults()?;
        let Entry { is_overloaded, sentence, .. } = Entry::of(0, String::new(), &results);
        let ended = Run {
            side,
            arguments: &run,
            results: &results,
            faults: &faults,
            sentence: &sentence,
            is_stopped,
        };
        let seen = question.observe(&ended, &folder)?;
        self.gate.note(is_overloaded && !seen.has_failed() && seen.obstacle.is_some());
        let is_first_obstacle = !is_stopped && self.comparison().note_obstacle(side, &seen);
        let is_example = self.comparison().note_violations(&seen) || is_first_obstacle;
        match (keeps_runs, is_example) {
            (true, _) if results.verdict == Verdict::Valid => {
                retention::apply(&Store::open(store)?, &folder, side.name(), sides[1].keep)?;
            }
            (true, _) => {}
            (false, true) => retention::delete_node_data(&folder)?,
            (false, false) => fs::remove_dir_all(folder.path()).map_err(unwritable(folder.path()))?,
        }
        Ok((!is_stopped || side == Side::New && seen.has_failed()).then_some(seen))
    }
}
