//! What a violation means for a night, and what the night was not able to test.
//!
//! [`Meaning::of`] is the only place that decides about a violation, and [`StoredEntry::verdict`] hands those that stay open to
//! [`CheckSummary::verdict`]. The search, the limit of failures, the pages and the exit code ask these two.

use std::collections::{BTreeMap, BTreeSet};

use rafture_checker::verdict::Verdict;
use serde::{Deserialize, Serialize};

use super::failures::{Accepted, POWER_LOSS};
use super::signature::Symptom;
use super::{Canary, Facts, Setup, StoredEntry};
use crate::results::RECOVERY;
use crate::results::violations::{Kind, LOST_WRITE, Violation};
use crate::wording::{capitalized, counted, ended, shortened_prose};
use rafture_checker::summary::{CheckState, CheckSummary, WORK_MIN};

/// The name of the gap of a night that needs no canary.
const NO_CANARY: &str = "canary";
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

/// A canary that a night must find.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PlannedCanary {
    /// Any of these may answer. See [`Canary::defect`].
    pub defects: Vec<String>,
    /// Why its last run could not tell.
    pub obstacle: Option<String>,
}

/// What a run is without its accepted and refuted violations.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct Remainder {
    pub(super) verdict: Verdict,
    /// Why it proves nothing, if so.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) sentence: String,
}

impl PlannedCanary {
    /// One that has had no run yet.
    pub fn new(defects: &[&str]) -> PlannedCanary {
        PlannedCanary { defects: defects.iter().map(|name| (*name).to_owned()).collect(), obstacle: None }
    }

    /// Whether a run has found it or missed it.
    pub fn is_answered(&self, canaries: &[Canary]) -> bool {
        // A fault may have been limited to one kind of node.
        let is_planned = |defect: &str| self.defects.iter().any(|one| defect.split(':').next() == Some(one));
        canaries.iter().any(|canary| is_planned(&canary.defect))
    }
}

impl Canary {
    /// The gap that takes its place if these runs have all of its signatures without it. Then a real bug may have passed for the canary.
    pub fn confusion(&self, runs: &[StoredEntry]) -> Option<Gap> {
        let lost_write = Violation::new(Kind::History, LOST_WRITE, "").signature();
        let has = |run: &StoredEntry, signature: &String| {
            // A write that a power loss has taken shows the same as the canary: faults of disks reach the data.
            let is_like_canary = *signature == lost_write && run.facts.example.features.contains(POWER_LOSS);
            !is_like_canary && run.facts.symptoms.iter().any(|one| one.signature == *signature)
        };
        let is_seen = |signature| runs.iter().any(|run| has(run, signature));
        (!self.signatures.is_empty() && self.signatures.iter().all(is_seen)).then(|| {
            let (defect, all) = (&self.defect, self.signatures.join("`, `"));
            let sentence = format!(
                "The canary `{defect}` proves nothing, because the night has `{all}` without it too."
            );
            // A night that has seen a lost write is not blind to one.
            let verdict =
                if self.signatures.contains(&lost_write) { Verdict::Valid } else { Verdict::Vacuous };
            Gap::new(NO_CANARY, verdict, sentence, "")
        })
    }
}

impl Gap {
    /// One without a command.
    pub fn new(name: &str, verdict: Verdict, sentence: String, advice: &str) -> Gap {
        Gap { name: name.into(), sentence, advice: advice.into(), command: String::new(), verdict }
    }

    /// That of a night which has no canary for a good reason.
    pub fn without_canary(why: &str) -> Gap {
        let sentence =
            format!("No canary has shown that this set-up can see a failure. {}", brief(&capitalized(why)));
        Gap::new(NO_CANARY, Verdict::Valid, sentence, "")
    }
}

impl StoredEntry {
    /// The verdict of the run without its accepted and refuted violations.
    pub fn verdict(&self, accepted: &[Accepted]) -> Verdict {
        let with = |meaning| self.facts.with(meaning, accepted);
        match &self.facts.proof {
            Some(proof) => proof.verdict(with(Meaning::Failure).chain(with(Meaning::Doubt))),
            None => without_proof(
                self.entry.verdict,
                self.facts.failures(accepted).count() > 0 && with(Meaning::Failure).count() == 0,
            ),
        }
    }

    /// Whether the run says something about the system.
    pub fn is_conclusive(&self, accepted: &[Accepted]) -> bool {
        is_conclusive(self.verdict(accepted))
    }

    /// Replaces its violations with what the night knows about them.
    pub fn set_symptoms(&mut self, symptoms: Vec<Symptom>) {
        self.facts.symptoms = symptoms;
        self.entry.verdict = self.verdict(&[]);
    }

    /// `None` if that is its own verdict.
    pub(super) fn remainder(&self, accepted: &[Accepted]) -> Option<Remainder> {
        let verdict = Some(self.verdict(accepted)).filter(|verdict| *verdict != self.entry.verdict)?;
        let obstacle = self.facts.proof.as_ref().and_then(CheckSummary::reason).map(|one| &one.sentence);
        let doubt = self.facts.with(Meaning::Doubt, accepted).next().map(|one| &one.sentence);
        let reason = doubt.or(obstacle).map_or("no check has proved anything", String::as_str);
        let sentence = (!is_conclusive(verdict)).then(|| {
            format!(
                "Without its accepted or refuted violations, the run is `{verdict}`. {}",
                capitalized(reason)
            )
        });
        Some(Remainder { verdict, sentence: sentence.unwrap_or_default() })
    }
}

impl Meaning {
    /// That of a symptom in the run with these facts.
    pub fn of(symptom: &Symptom, run: &Facts, accepted: &[Accepted]) -> Meaning {
        let find = |signature, earlier| Accepted::find(accepted, signature, earlier, &run.example.features);
        match find(symptom.most_exact(), &[]).or_else(|| find(&symptom.signature, &symptom.earlier)) {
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

    /// The failure of this run that leads a symptom. An accepted one leads nothing, or it would hide what is still open.
    pub fn cause_of<'f>(&'f self, symptom: &Symptom, accepted: &'f [Accepted]) -> Option<&'f Symptom> {
        self.with(Meaning::Failure, accepted).find(|first| symptom.follows.as_ref() == Some(&first.signature))
    }

    /// The time limits that need a second try. One that was missed after a failure needs none, because the run has failed anyway.
    pub fn open_doubts<'f>(&'f self, accepted: &'f [Accepted]) -> impl Iterator<Item = &'f Symptom> {
        self.with(Meaning::Doubt, accepted).filter(|doubt| self.cause_of(doubt, accepted).is_none())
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

/// Whether a run with this verdict says something about the system.
pub fn is_conclusive(verdict: Verdict) -> bool {
    matches!(verdict, Verdict::Valid | Verdict::Invalid)
}

/// Release 0.4.0 and earlier ones have kept no [`CheckSummary`]. Their nights keep the verdicts that they had.
pub(super) fn without_proof(own: Verdict, are_all_accepted: bool) -> Verdict {
    if own == Verdict::Invalid && are_all_accepted { Verdict::Valid } else { own }
}

/// A reason as the first screen of a page has it.
pub(super) fn brief(reason: &str) -> String {
    shortened_prose(&ended(reason), REASON_CHARACTERS)
}

/// All gaps of a night, the worst first.
pub(super) fn gaps(entries: &[StoredEntry], canaries: &[Canary], setup: &Setup) -> Vec<Gap> {
    let mut all =
        [setup.gaps.clone(), doubts(entries, &setup.accepted), untested_faults(entries, setup)].concat();
    all.extend(
        [
            never_served(entries),
            too_little_work(entries),
            unproved_service(entries),
            silent_canary(canaries, setup),
        ]
        .into_iter()
        .flatten(),
    );
    all.extend(canaries.iter().filter_map(|canary| canary.confusion(entries)));
    all.sort_by_key(|gap| std::cmp::Reverse(gap.verdict));
    all
}

/// The reason of such a run says that no operation succeeded, but not what is special about the run.
fn never_served(entries: &[StoredEntry]) -> Option<Gap> {
    let sizes = |serves: bool| {
        let runs =
            entries.iter().filter(|run| run.entry.driven_s > 0.0 && (run.entry.throughput > 0.0) == serves);
        BTreeSet::from_iter(
            runs.flat_map(|run| &run.facts.example.features).filter(|one| one.starts_with("nodes=")).cloned(),
        )
    };
    let (working, name) = (sizes(true), "each cluster size has served");
    let never = Vec::from_iter(&sizes(false) - &working).join("`, `");
    let advice = "Repeat a run of that size. If the system cannot have it, leave it out of `cluster-sizes` in the description.";
    (!never.is_empty() && !working.is_empty())
        .then(|| Gap::new(name, Verdict::Valid, format!("No cluster has served with `{never}`."), advice))
}

/// An accepted crash can end each run at its start.
fn too_little_work(entries: &[StoredEntry]) -> Option<Gap> {
    let measured =
        entries.iter().filter_map(|run| Some((run.facts.proof.as_ref()?.work?, run.facts.planned_s)));
    let (done_s, planned_s) = measured.fold((0.0, 0.0), |(done_s, all_s), (work, planned_s)| {
        (done_s + work.min(1.0) * planned_s, all_s + planned_s)
    });
    (done_s < WORK_MIN * planned_s).then(|| {
        let percent = (100.0 * done_s / planned_s).floor();
        Gap::new(
            "the runs did their work",
            Verdict::Vacuous,
            format!("The runs did only {percent} % of their planned work, and a night needs {:.0} %.", 100.0 * WORK_MIN),
            "Find out what ends the runs early or slows them down. If it is an accepted failure, fix it, or leave out what causes it.",
        )
    })
}

/// An accepted crash can also end each run before it asks whether the cluster serves.
fn unproved_service(entries: &[StoredEntry]) -> Option<Gap> {
    let has_judged = |run: &StoredEntry| match &run.facts.proof {
        Some(proof) => proof.checks.get(RECOVERY).is_some_and(|state| *state != CheckState::Inconclusive),
        None => run.entry.is_conclusive(),
    };
    (entries.iter().any(|run| run.facts.proof.is_some()) && !entries.iter().any(has_judged)).then(|| {
        Gap::new(
            "a run has reached its end",
            Verdict::Vacuous,
            "No run has shown whether the cluster serves at its end.".into(),
            "",
        )
    })
}

/// A canary that a run has missed is no gap. The night has that among its canaries.
fn silent_canary(canaries: &[Canary], setup: &Setup) -> Option<Gap> {
    let why = match setup.planned_canaries.iter().find(|planned| !planned.is_answered(canaries)) {
        Some(planned) => planned.obstacle.clone().unwrap_or_else(|| "the night has not come to it".into()),
        None if setup.shards_without_canary.is_empty() => return None,
        None => format!("these shards lack it: {}", setup.shards_without_canary.join(", ")),
    };
    Some(Gap::new(
        "the canary gave an answer",
        Verdict::Vacuous,
        format!("The canary gave no answer, so this set-up may be blind. {}", brief(&capitalized(&why))),
        "Give the canary enough time and a run that works. If your system cannot have one, write `canary = false` in a campaign file.",
    ))
}

/// One gap for each time limit that only starved runs have missed.
fn doubts(entries: &[StoredEntry], accepted: &[Accepted]) -> Vec<Gap> {
    let mut open = BTreeMap::new();
    for run in entries {
        for symptom in run.facts.open_doubts(accepted) {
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
        if runs.is_empty() || runs.iter().any(|run| run.is_conclusive(&setup.accepted)) {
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
        let is_broken = |run: &&&StoredEntry| run.verdict(&setup.accepted) == Verdict::Harness;
        let broken = Vec::from_iter(runs.iter().filter(is_broken));
        let (first, kinds) = (broken.first().map_or(runs[0], |run| **run), kinds.join("`, `"));
        let reason = first
            .remainder(&setup.accepted)
            .map_or_else(|| first.entry.sentence.clone(), |rest| rest.sentence);
        let (count, reason) = (counted(runs.len() as u64, "run"), brief(&reason));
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
