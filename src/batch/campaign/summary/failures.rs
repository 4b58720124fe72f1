//! One group for each failure of a night, and what the next night must remember of it.

use std::collections::{BTreeMap, BTreeSet};

use rafture_checker::sorting::SharedSort;
use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::circumstances::{Circumstances, without_usual_errors};
use rafture_reports::campaign::failures::{Accepted, Example, FailureGroup, Remembered, Shrunk, Status};
use rafture_reports::campaign::{Entry, POWER_LOSS};
use rafture_reports::comparison::Repeats;
use rafture_reports::migrate::{self, KnownFailures};
use rafture_reports::results::violations::Violation;

use super::causes::{Causes, without_version};
use crate::batch::triage::Triaged;

/// A failure that stays away for so many nights is forgotten. If it comes back then, it is new.
const NIGHTS_MAX: u32 = 10;

/// The failures in these runs, new ones first, and the memory for the next night. `runs` are the `entries` with their triage.
pub(super) fn sum_up(
    entries: &[Entry],
    runs: &[Triaged<'_>],
    known: &KnownFailures,
    before: &[Remembered],
) -> (Vec<FailureGroup>, Vec<Remembered>) {
    // The runs that a line does not accept may have another bug with the same signature.
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for run in runs {
        for (rank, (found, line)) in run.failures().enumerate() {
            let key = (without_version(&run.entry.system), found.signature(), line);
            groups.entry(key).or_default().push((run, found, rank));
        }
    }
    let signatures = BTreeSet::from_iter(groups.keys().map(|(_, signature, _)| signature.clone()));
    let mut unseen = BTreeMap::from_iter(
        before
            .iter()
            .map(|old| ((without_version(&old.system), old.signature.clone(), old.line(&known.lines)), old)),
    );
    let (mut failures, mut memory, causes) = (Vec::new(), Vec::new(), Causes::of(runs));
    for (key, mut examples) in groups {
        let (old, (system, signature, line)) = (unseen.remove(&key), key);
        // The sentence and the picture of a run show its first violation. Later examples have no report.
        examples.order_by_key(|(run, found, rank)| {
            (run.entry.run.is_none(), run.cause_of(found).is_some(), *rank)
        });
        let (first, found) = (examples[0].0.entry, examples[0].1);
        let old = old.or_else(|| {
            let mut renamed = unseen.extract_if(.., |(other_system, other, _), _| {
                *other_system == system && !signatures.contains(other) && migrate::was_called(found, other)
            });
            renamed.next().map(|(_, old)| old)
        });
        let triaged = Vec::from_iter(examples.iter().map(|(run, ..)| *run));
        let own = Vec::from_iter(triaged.iter().map(|run| run.entry));
        let facts = || own.iter().map(|run| &run.facts);
        let trials = own.iter().filter_map(|run| Some((*run, run.facts.shrunk.get(&signature)?)));
        let trials = trials.min_by_key(|(_, shrunk)| shrunk.failed == 0);
        let tonight = trials.map(|(_, shrunk)| shrunk);
        let example = tonight.map_or(&first.facts.example, |shrunk| &shrunk.example).clone();
        // An earlier night's run is only the smallest one as long as it fails.
        let still_fails = |old: &&Shrunk| facts().any(|facts| facts.example.features == old.example.features);
        let shrunk = tonight.or(old.and_then(|old| old.shrunk.as_ref()).filter(still_fails)).cloned();
        let warning = known.warnings.get(&(signature.clone(), line.is_some())).cloned();
        failures.push(FailureGroup {
            signature: signature.clone(),
            status: match (line, old) {
                (Some(_), _) => Status::Accepted,
                (None, Some(_)) => Status::Seen,
                (None, None) => Status::New,
            },
            runs: own.len(),
            first_after_s: facts().map(|facts| facts.after_s).fold(f64::INFINITY, f64::min),
            command: tonight.map_or(&first.command, |shrunk| &shrunk.command).clone(),
            system: system.into(),
            sentence: found.sentence(),
            reason: line.map(|line| known.lines[line].reason.clone()),
            warning: shared_words(found, &own, &known.lines).filter(|_| line.is_none()).or(warning),
            compare: None,
            shrunk: shrunk.clone(),
            needs_power_loss: shrunk.as_ref().is_some_and(|shrunk| shrunk.needs_power_loss)
                && facts().all(|facts| facts.example.features.has(POWER_LOSS)),
            cells: own.iter().map(|run| run.cell).collect(),
            follows: causes.above(&triaged, &signature).filter(|_| line.is_none()),
            story: found.story.clone().map(|story| without_usual_errors(story, entries)),
            circumstances: Circumstances::of(&own, entries, trials),
        });
        let of_runs = repeats_among(runs, &signature, &example);
        let repeats = match (tonight, old.filter(|old| old.example.is_repeated_by(&example))) {
            (Some(shrunk), _) => shrunk.repeats(),
            (None, Some(old)) => {
                old.repeats.plus(of_runs).plus(Repeats { failed: 0, runs: old.passed_since })
            }
            (None, None) => of_runs.without_first(),
        };
        let (system, nights_without, passed, passed_since) = (system.into(), 0, 0, 0);
        memory.push(Remembered {
            signature,
            system,
            example,
            shrunk,
            nights_without,
            passed,
            passed_since,
            repeats,
        });
    }
    for old in unseen.into_values().filter(|old| old.nights_without < NIGHTS_MAX) {
        let Repeats { failed, runs } = repeats_among(runs, &old.signature, &old.example);
        let (passed, passed_since) = ((runs - failed) as usize, old.passed_since + runs - failed);
        memory.push(Remembered {
            nights_without: old.nights_without + 1,
            passed,
            passed_since,
            ..old.clone()
        });
    }
    failures.order_by_key(|failure| (failure.status, std::cmp::Reverse(failure.runs)));
    (failures, memory)
}

/// The warning for a failure that a line would accept if no other failure had the same words.
fn shared_words(found: &Violation, runs: &[&Entry], lines: &[Accepted]) -> Option<String> {
    let words = found.is_exact.then(|| found.words())?;
    let line = runs.iter().find_map(|run| Accepted::find(lines, &words, &run.facts.example.features))?;
    Some(lines[line].refusal(&found.signature(), "which shares that signature with another failure"))
}

/// The runs that repeat the example, and either have this failure or are valid without their accepted violations.
fn repeats_among(runs: &[Triaged<'_>], signature: &str, example: &Example) -> Repeats {
    let mut all = Repeats::default();
    for run in runs.iter().filter(|run| example.is_repeated_by(&run.entry.facts.example)) {
        match run.entry.facts.violations.iter().find(|one| one.signature() == signature) {
            Some(found) if found.excuse.is_none() => all.count(true),
            None if run.verdict() == Verdict::Valid => all.count(false),
            _ => {}
        }
    }
    all
}
