//! Makes pairs of runs, one of each build with the same plan, until the evidence suffices.
//!
//! A pair counts only if both of its runs prove something. The exception is a failure of the new build, which decides by itself.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard};

use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::Entry;
use rafture_reports::campaign::signature::Symptom;
use rafture_reports::comparison::{Comparison, Repeats, Samples, Side, Sighting};
use rafture_reports::results::INTERRUPTION;
use rafture_reports::results::violations::Kind;
use rafture_reports::{Results, RunFolder, Store};

use super::builds::changed;
use crate::batch::gate::Gate;
use crate::batch::journal::unwritable;
use crate::batch::runner::{Runner, child};
use crate::error::Error;
use crate::run::flags::{self, Flag};
use crate::run::history::read_history;
use crate::run::process::RunProcess;
use crate::run::{KEEP_GOING, RunArguments, quiet, retention};
use crate::workers::{self, NO_PANIC};

/// A comparison ends if this many runs of one build prove nothing before any pair counts.
const BROKEN_RUNS: u64 = 6;
/// If the rate of a failure is not known, passed runs prove nothing. A bisection gives up after this many.
const BLIND_RUNS: u64 = 30;

pub(super) struct Setup<'a> {
    /// The runs of the old build and of the new one.
    pub(super) sides: [RunArguments; 2],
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
    comparison: Mutex<Comparison>,
    /// The number of the next pair that counts, and the later ones that have ended.
    ended: Mutex<(u64, BTreeMap<u64, Pair>)>,
    is_decided: AtomicBool,
}

/// The runs of the old build and of the new one.
type Pair = [Option<Outcome>; 2];

/// A run that proves something.
struct Outcome {
    has_failed: bool,
    samples: Samples,
}

/// Adds runs to `comparison`, and gives it its answer.
pub(super) fn make(comparison: Comparison, setup: &Setup<'_>) -> Result<Comparison, Error> {
    let mut gate = Gate::new(workers::processors() as f64 / 2.0, setup.has_fixed_jobs);
    // A folder can be locked like a file.
    gate.quiet = Some(setup.folder.into());
    let pairs = Pairs {
        setup,
        gate,
        comparison: comparison.into(),
        ended: Mutex::default(),
        is_decided: false.into(),
    };
    let numbers = (0..).map(|number| (number, pairs.gate.enter(1.0))).take_while(|_| !pairs.must_stop());
    setup.runner.run(numbers, |(number, _permit)| Ok(((), pairs.pair(number)?)))?;
    // This repairs the links to deleted runs.
    Store::open(setup.folder)?.delete_runs(&[])?;
    let mut comparison = pairs.comparison.into_inner().expect(NO_PANIC);
    comparison.seconds = setup.runner.spent().as_secs_f64().round();
    comparison.conclude();
    Ok(comparison)
}

fn needs_more_runs(comparison: &Comparison) -> bool {
    let Comparison { old, new, is_bisecting, .. } = comparison;
    let failures = old.repeats.failed + new.repeats.failed;
    match new.repeats {
        Repeats { runs: 0, .. } => old.inconclusive.max(new.inconclusive) < BROKEN_RUNS,
        // The later steps of the bisection need the rate, and only a build with the bug can show it.
        Repeats { failed: 1.., .. } if *is_bisecting => failures < Repeats::ENOUGH_FAILURES,
        Repeats { runs, .. } if *is_bisecting && failures <= 1 => runs < BLIND_RUNS,
        _ => !comparison.is_decided(),
    }
}

impl Pairs<'_> {
    fn comparison(&self) -> MutexGuard<'_, Comparison> {
        self.comparison.lock().expect(NO_PANIC)
    }

    fn must_stop(&self) -> bool {
        self.is_decided.load(Relaxed) || self.setup.runner.is_interrupted()
    }

    /// Returns the line for the user.
    fn pair(&self, number: u64) -> Result<String, Error> {
        let (is_bisecting, changes) = (self.is_bisecting(), self.changes(number));
        // The first run of a pair may meet other noise than the second, so the builds take turns.
        let order = if number.is_multiple_of(2) { [Side::New, Side::Old] } else { [Side::Old, Side::New] };
        let (mut outcomes, mut line) = ([None, None], Vec::new());
        for side in order.into_iter().filter(|&side| !is_bisecting || side == Side::New) {
            let is_settled =
                self.must_stop() || matches!(outcomes[1], Some(Outcome { has_failed: true, .. }));
            let outcome = if is_settled { None } else { self.run(side, number, &changes)? };
            let result = match &outcome {
                Some(Outcome { has_failed: true, .. }) => "failed",
                Some(_) if self.comparison().signature.is_some() => "passed",
                Some(_) => "measured",
                None if is_settled || self.must_stop() => "not needed",
                None => "proved nothing",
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
            let is_wanted = !self.is_decided.load(Relaxed) && (comparison.is_bisecting || old.is_some());
            if let Some(new) =
                new.filter(|new| is_wanted || new.has_failed && comparison.new.repeats.failed == 0)
            {
                comparison.new.repeats.count(new.has_failed);
                if let Some(old) = old {
                    comparison.old.repeats.count(old.has_failed);
                    comparison.times.add(old.samples, new.samples);
                }
            }
            self.is_decided.fetch_or(!needs_more_runs(comparison), Relaxed);
        }
    }

    fn is_bisecting(&self) -> bool {
        self.comparison().is_bisecting
    }

    /// The flags that both runs of a pair get. A failure keeps its seed, which chooses its faults.
    fn changes(&self, number: u64) -> Vec<Flag> {
        let Comparison { signature, violations, .. } = &*self.comparison();
        let change = match signature {
            None => Some(Flag::new("seed", self.setup.sides[1].seed.wrapping_add(number))),
            // Another violation must not end a run before the wanted one can show.
            Some(wanted) => {
                violations.iter().any(|one| one.signature != *wanted).then(|| Flag::new(KEEP_GOING, "on"))
            }
        };
        change.into_iter().chain([Flag::new("store", self.setup.folder.display())]).collect()
    }

    /// `None` if the run proves nothing.
    fn run(&self, side: Side, number: u64, changes: &[Flag]) -> Result<Option<Outcome>, Error> {
        let Setup { sides, folder: store, keeps_runs, .. } = self.setup;
        // The history is read after the run.
        let run = changed(
            &sides[side as usize],
            &[changes, &[Flag::new("name", side.name()), Flag::new("keep", "all")]].concat(),
        )?;
        let log = store.join(format!("{}-{number}.log", side.name()));
        let process = RunProcess {
            is_disposable: !keeps_runs,
            quiet: self.gate.quiet.clone(),
            ..child("run", flags::words(&flags::of(&run)), log)?
        };
        let (results, _) = process.run_until(&|| self.must_stop())?;
        let _ = fs::remove_file(&process.log);
        let results = match results {
            Ok(results) => results,
            Err(message) => {
                self.note_obstacle(side, message);
                return Ok(None);
            }
        };
        let folder = RunFolder::open(store.join(&results.name).join(&results.run))?;
        let faults = folder.faults()?;
        let (mut symptoms, entry) =
            (Symptom::all(&results, &faults), Entry::of(0, String::new(), &results, &faults));
        if side == Side::New && entry.is_overloaded && self.setup.runner.jobs > 1 {
            quiet::doubt_time_limits(&results, &mut symptoms);
        }
        let outcome = self.judge(&run, &results, &symptoms, &folder)?;
        self.gate.note(entry.is_overloaded && outcome.is_none());
        // The next runs go on after such a violation.
        let has_ended_early = results.verdict == Verdict::Invalid
            && run.oracles().keep_going != Some(true)
            && symptoms.iter().any(|one| !one.is_starved);
        let is_first_obstacle =
            outcome.is_none() && !has_ended_early && self.note_obstacle(side, entry.sentence);
        let is_example = self.note_violations(side, symptoms, &results) || is_first_obstacle;
        match (keeps_runs, is_example) {
            (true, _) if results.verdict == Verdict::Valid => {
                retention::apply(&Store::open(store)?, &folder, side.name(), sides[1].keep)?;
            }
            (true, _) => {}
            (false, true) => retention::delete_node_data(&folder)?,
            (false, false) => fs::remove_dir_all(folder.path()).map_err(unwritable(folder.path()))?,
        }
        Ok(outcome)
    }

    fn judge(
        &self,
        run: &RunArguments,
        results: &Results,
        symptoms: &[Symptom],
        folder: &RunFolder,
    ) -> Result<Option<Outcome>, Error> {
        let went_on = results.verdict == Verdict::Invalid
            && run.oracles().keep_going == Some(true)
            && !results.checkers.contains_key(INTERRUPTION);
        let Some(wanted) = self.comparison().signature.clone() else {
            let samples = || {
                Ok(Outcome {
                    has_failed: false,
                    samples: Samples::of(results, &read_history(&folder.path().join("history.jsonl"))?),
                })
            };
            return (results.verdict == Verdict::Valid || went_on && results.throughput > 0.0)
                .then(samples)
                .transpose();
        };
        let has_failed = symptoms.iter().any(|one| one.signature == wanted && !one.is_starved);
        // A cluster that has crashed or stalled for another reason may never have come to the failure.
        let hides_it = |one: &Symptom| {
            one.signature == wanted
                || [Kind::Start, Kind::Crash, Kind::Liveness].iter().any(|&kind| one.is(kind))
        };
        let has_passed = results.verdict == Verdict::Valid || went_on && !symptoms.iter().any(hides_it);
        Ok((has_failed || has_passed).then(|| Outcome { has_failed, samples: Samples::default() }))
    }

    /// Returns whether it is the first one of this build. A run that we have stopped has none.
    fn note_obstacle(&self, side: Side, sentence: String) -> bool {
        if self.must_stop() {
            return false;
        }
        let mut comparison = self.comparison();
        let build = comparison.build(side);
        build.inconclusive += 1;
        build.obstacle.get_or_insert(sentence);
        build.inconclusive == 1
    }

    /// Returns whether one of them is new for this build.
    fn note_violations(&self, side: Side, symptoms: Vec<Symptom>, results: &Results) -> bool {
        let all = &mut self.comparison().violations;
        let known = all.len();
        for Symptom { signature, sentence, is_starved, .. } in symptoms {
            match all
                .iter_mut()
                .find(|one| (one.side, &one.signature, one.is_starved) == (side, &signature, is_starved))
            {
                Some(one) => one.runs += 1,
                None => all.push(Sighting {
                    side,
                    signature,
                    sentence,
                    is_starved,
                    runs: 1,
                    example: format!("{}/{}", results.name, results.run),
                }),
            }
        }
        all.len() > known
    }
}
