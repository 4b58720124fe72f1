//! What a violation means for a night, and what the night was not able to test.
//!
//! [`Meaning::of`] is the only place that decides about a violation. The search, the limit of failures, the pages and the exit code ask it.

use std::collections::BTreeMap;

use rafture_checker::verdict::Verdict;
use serde::{Deserialize, Serialize};

use super::failures::Accepted;
use super::signature::Symptom;
use super::{Facts, Setup, StoredEntry};
use crate::wording::{counted, ended, shortened_prose};

/// A fault is broken if this many runs with it are `harness`, and no run has tested it.
const BROKEN_RUNS: usize = 2;
/// The first screen of a page quotes this much of a reason.
const REASON_CHARACTERS: usize = 240;

/// What a violation means for its night.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Meaning {
    /// The night is `invalid`.
    Failure,
    /// This line of the known failures accepts it.
    Accepted(usize),
    /// A time limit was missed on a starved machine. Without a second try, the night is `harness`.
    Doubt,
    /// The same, but the run has passed when it was alone on the machine.
    Refuted,
}

/// Something that a night was not able to test.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Gap {
    /// It is the same in each night, and names a test in `junit.xml`.
    pub name: String,
    /// What was not tested, and why.
    pub sentence: String,
    /// What the user can do.
    pub advice: String,
    /// The command that the advice means. It may be empty.
    pub command: String,
    /// The night is at best this.
    pub verdict: Verdict,
}

impl Meaning {
    /// That of a symptom in the run with these facts.
    pub fn of(symptom: &Symptom, run: &Facts, accepted: &[Accepted]) -> Meaning {
        match Accepted::find(accepted, &symptom.signature, &symptom.earlier, &run.example.features) {
            Some(line) => Meaning::Accepted(line),
            None if !symptom.is_starved => Meaning::Failure,
            None if run.has_passed_alone => Meaning::Refuted,
            None => Meaning::Doubt,
        }
    }
}

impl Facts {
    /// The symptoms that have this meaning.
    pub fn with<'f>(
        &'f self,
        meaning: Meaning,
        accepted: &'f [Accepted],
    ) -> impl Iterator<Item = &'f Symptom> {
        self.symptoms.iter().filter(move |symptom| Meaning::of(symptom, self, accepted) == meaning)
    }

    /// The symptoms that get an entry among the failures, each with the line that accepts it.
    pub fn failures<'f>(
        &'f self,
        accepted: &'f [Accepted],
    ) -> impl Iterator<Item = (&'f Symptom, Option<usize>)> {
        self.symptoms.iter().filter_map(|symptom| match Meaning::of(symptom, self, accepted) {
            Meaning::Failure => Some((symptom, None)),
            Meaning::Accepted(line) => Some((symptom, Some(line))),
            Meaning::Doubt | Meaning::Refuted => None,
        })
    }
}

/// A reason as the first screen of a page has it.
pub(super) fn brief(reason: &str) -> String {
    shortened_prose(&ended(reason), REASON_CHARACTERS)
}

/// All gaps of a night, the worst first.
pub(super) fn gaps(entries: &[StoredEntry], setup: &Setup) -> Vec<Gap> {
    let mut all =
        [setup.gaps.clone(), doubts(entries, &setup.accepted), untested_faults(entries, setup)].concat();
    all.sort_by_key(|gap| std::cmp::Reverse(gap.verdict));
    all
}

/// One gap for each time limit that only starved runs have missed.
fn doubts(entries: &[StoredEntry], accepted: &[Accepted]) -> Vec<Gap> {
    let mut open = BTreeMap::new();
    for run in entries {
        for symptom in run.facts.with(Meaning::Doubt, accepted) {
            open.entry(&symptom.signature).or_insert((symptom, run, 0)).2 += 1;
        }
    }
    for certain in entries.iter().flat_map(|run| run.facts.with(Meaning::Failure, accepted)) {
        open.remove(&certain.signature);
    }
    let gap = |(Symptom { signature, sentence, .. }, run, runs): (&Symptom, &StoredEntry, u64)| Gap {
        name: signature.clone(),
        sentence: format!(
            "`{signature}` in {} may be a bug or an overload, and no run on a quiet machine has decided that. {}",
            counted(runs, "run"),
            brief(sentence)
        ),
        advice: format!("Repeat the run with `{signature}` on a quiet machine."),
        command: run.entry.command.clone(),
        verdict: Verdict::Harness,
    };
    open.into_values().map(gap).collect()
}

/// One gap for each kind of fault whose runs have all proved nothing.
fn untested_faults(entries: &[StoredEntry], setup: &Setup) -> Vec<Gap> {
    let mut gaps: Vec<(Vec<&str>, Vec<&StoredEntry>)> = Vec::new();
    for kind in setup.possible.faults.keys() {
        let runs = Vec::from_iter(entries.iter().filter(|run| run.facts.example.features.contains(kind)));
        if runs.is_empty() || runs.iter().any(|run| run.entry.is_conclusive()) {
            continue;
        }
        match gaps
            .iter_mut()
            .find(|(_, others)| others[0].entry.cell == runs[0].entry.cell && others.len() == runs.len())
        {
            Some((kinds, _)) => kinds.push(kind),
            None => gaps.push((vec![kind], runs)),
        }
    }
    let gap = |(kinds, runs): (Vec<&str>, Vec<&StoredEntry>)| {
        let broken = Vec::from_iter(runs.iter().filter(|run| run.entry.verdict == Verdict::Harness));
        let (first, kinds) = (&broken.first().unwrap_or(&&runs[0]).entry, kinds.join("`, `"));
        let (count, reason) = (counted(runs.len() as u64, "run"), brief(&first.sentence));
        Gap {
            name: format!("a run has tested `{kinds}`"),
            sentence: format!("No run has tested `{kinds}`: {count} tried, and proved nothing. {reason}"),
            advice: format!(
                "Try `rafture run --faults` with `{kinds}` alone. If the system cannot have a fault, list it in `avoid-faults`."
            ),
            command: String::new(),
            verdict: if broken.len() >= BROKEN_RUNS { Verdict::Harness } else { Verdict::Valid },
        }
    };
    gaps.into_iter().map(gap).collect()
}
