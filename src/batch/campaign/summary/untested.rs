//! What a night was not able to test. Most of it limits the night's verdict.

use std::collections::{BTreeMap, BTreeSet};

use rafture_checker::sorting::SharedSort;
use rafture_checker::summary::{CheckState, WORK_MIN};
use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::{Canary, Entry, POWER_LOSS, Setup, Untested, brief};
use rafture_reports::results::RECOVERY;
use rafture_reports::results::violations::{Kind, LOST_WRITE, Violation};
use rafture_reports::{capitalized, counted};

use crate::batch::triage::{Triage, Triaged};

/// The name of what a night without a canary has not tested.
const NO_CANARY: &str = "canary";
/// A fault is broken if this many runs with it are `harness`, and no run has tested it.
const BROKEN_RUNS: usize = 2;

/// All of it, the worst first. `runs` are the `entries` with their triage.
pub(super) fn all(
    entries: &[Entry],
    runs: &[Triaged<'_>],
    canaries: &[Canary],
    setup: &Setup,
) -> Vec<Untested> {
    let mut all = [setup.untested.clone(), doubts(runs), untested_faults(runs, setup)].concat();
    let single =
        [never_served(runs), too_little_work(runs), unproved_service(runs), silent_canary(canaries, setup)];
    all.extend(single.into_iter().flatten());
    all.extend(canaries.iter().filter_map(|canary| confusion(canary, entries)));
    all.order_by_key(|one| std::cmp::Reverse(one.verdict));
    all
}

/// For a night that has no canary for a good reason.
pub(in crate::batch::campaign) fn without_canary(why: &str) -> Untested {
    let sentence =
        format!("No canary has shown that this set-up can see a failure. {}", brief(&capitalized(why)));
    Untested::new(NO_CANARY, Verdict::Valid, sentence, "")
}

/// What takes the place of a canary if these runs have all of its signatures without it. Then a real bug may have passed for the canary.
pub(in crate::batch::campaign) fn confusion(canary: &Canary, runs: &[Entry]) -> Option<Untested> {
    let lost_write = Violation::new(Kind::History, LOST_WRITE, "").signature();
    let has = |run: &Entry, signature: &String| {
        // A write that a power loss has taken shows the same as the canary: faults of disks reach the data.
        let is_like_canary = *signature == lost_write && run.facts.example.features.has(POWER_LOSS);
        !is_like_canary && run.facts.violations.iter().any(|one| one.signature() == *signature)
    };
    let is_seen = |signature| runs.iter().any(|run| has(run, signature));
    (!canary.signatures.is_empty() && canary.signatures.iter().all(is_seen)).then(|| {
        let (defect, all) = (&canary.defect, canary.signatures.join("`, `"));
        let sentence =
            format!("The canary `{defect}` proves nothing, because the night has `{all}` without it too.");
        // A night that has seen a lost write is not blind to one.
        let verdict = if canary.signatures.contains(&lost_write) { Verdict::Valid } else { Verdict::Vacuous };
        Untested::new(NO_CANARY, verdict, sentence, "")
    })
}

/// The reason of such a run says that no operation succeeded, but not what is special about the run.
fn never_served(entries: &[Triaged<'_>]) -> Option<Untested> {
    let sizes = |serves: bool| {
        let runs =
            entries.iter().filter(|run| run.entry.driven_s > 0.0 && (run.entry.throughput > 0.0) == serves);
        BTreeSet::from_iter(runs.filter_map(|run| run.entry.facts.example.features.nodes()))
    };
    let (working, name) = (sizes(true), "each cluster size has served");
    let never =
        Vec::from_iter(sizes(false).difference(&working).map(|count| format!("nodes={count}"))).join("`, `");
    let advice = "Repeat a run of that size. If the system cannot have it, leave it out of `cluster-sizes` in the description.";
    (!never.is_empty() && !working.is_empty()).then(|| {
        Untested::new(name, Verdict::Valid, format!("No cluster has served with `{never}`."), advice)
    })
}

/// An accepted crash can end each run at its start.
fn too_little_work(entries: &[Triaged<'_>]) -> Option<Untested> {
    let measured = entries
        .iter()
        .filter_map(|run| Some((run.entry.facts.proof.as_ref()?.work?, run.entry.facts.planned_s)));
    let (done_s, planned_s) = measured.fold((0.0, 0.0), |(done_s, all_s), (work, planned_s)| {
        (done_s + work.min(1.0) * planned_s, all_s + planned_s)
    });
    (done_s < WORK_MIN * planned_s).then(|| {
        let percent = (100.0 * done_s / planned_s).floor();
        Untested::new(
            "the runs did their work",
            Verdict::Vacuous,
            format!("The runs did only {percent} % of their planned work, and a night needs {:.0} %.", 100.0 * WORK_MIN),
            "Find out what ends the runs early or slows them down. If it is an accepted failure, fix it, or leave out what causes it.",
        )
    })
}

/// An accepted crash can also end each run before it asks whether the cluster serves.
fn unproved_service(entries: &[Triaged<'_>]) -> Option<Untested> {
    let has_judged = |run: &Triaged<'_>| match &run.entry.facts.proof {
        Some(proof) => proof.checks.get(RECOVERY).is_some_and(|state| *state != CheckState::Inconclusive),
        None => run.is_conclusive(),
    };
    (entries.iter().any(|run| run.entry.facts.proof.is_some()) && !entries.iter().any(has_judged)).then(
        || {
            Untested::new(
                "a run has reached its end",
                Verdict::Vacuous,
                "No run has shown whether the cluster serves at its end.".into(),
                "",
            )
        },
    )
}

/// A canary that a run has missed is not listed here. The night has that among its canaries.
fn silent_canary(canaries: &[Canary], setup: &Setup) -> Option<Untested> {
    let why = match setup.planned_canaries.iter().find(|planned| !planned.is_answered(canaries)) {
        Some(planned) => planned.obstacle.clone().unwrap_or_else(|| "the night has not come to it".into()),
        None if setup.shards_without_canary.is_empty() => return None,
        None => format!("these shards lack it: {}", setup.shards_without_canary.join(", ")),
    };
    Some(Untested::new(
        "the canary gave an answer",
        Verdict::Vacuous,
        format!("The canary gave no answer, so this set-up may be blind. {}", brief(&capitalized(&why))),
        "Give the canary enough time and a run that works. If your system cannot have one, write `canary = false` in a campaign file.",
    ))
}

/// One for each time limit that only starved runs have missed.
fn doubts(entries: &[Triaged<'_>]) -> Vec<Untested> {
    let mut open = BTreeMap::new();
    for run in entries {
        for doubt in run.open_doubts() {
            open.entry(doubt.signature()).or_insert((doubt, run, 0)).2 += 1;
        }
    }
    for certain in entries.iter().flat_map(|run| run.with(Triage::Failure)) {
        open.remove(&certain.signature());
    }
    let untested = |(signature, (doubt, run, runs)): (String, (&Violation, &Triaged<'_>, u64))| Untested {
        name: signature.clone(),
        sentence: format!(
            "`{signature}` in {} may be a bug or an overload, and no second try has decided that. {}",
            counted(runs, "run"),
            brief(&doubt.sentence())
        ),
        advice: format!("Repeat the run with `{signature}` on a quiet machine."),
        command: run.entry.command.clone(),
        verdict: Verdict::Harness,
    };
    open.into_iter().map(untested).collect()
}

/// One for each kind of fault whose runs have all proved nothing.
fn untested_faults(entries: &[Triaged<'_>], setup: &Setup) -> Vec<Untested> {
    let mut all: Vec<(Vec<&str>, Vec<&Triaged<'_>>)> = Vec::new();
    for kind in setup.possible.faults.keys() {
        let runs = Vec::from_iter(entries.iter().filter(|run| run.entry.facts.example.features.has(kind)));
        if runs.is_empty() || runs.iter().any(|run| run.is_conclusive()) {
            continue;
        }
        match all
            .iter_mut()
            .find(|(_, others)| others[0].entry.cell == runs[0].entry.cell && others.len() == runs.len())
        {
            Some((kinds, _)) => kinds.push(kind),
            None => all.push((vec![kind], runs)),
        }
    }
    let untested = |(kinds, runs): (Vec<&str>, Vec<&Triaged<'_>>)| {
        let is_broken = |run: &&&Triaged<'_>| run.verdict() == Verdict::Harness;
        let broken = Vec::from_iter(runs.iter().filter(is_broken));
        let (first, kinds) = (broken.first().map_or(runs[0], |run| **run), kinds.join("`, `"));
        let reason = first.remainder().map_or_else(|| first.entry.sentence.clone(), |rest| rest.sentence);
        let (count, reason) = (counted(runs.len() as u64, "run"), brief(&reason));
        Untested {
            name: format!("a run has tested `{kinds}`"),
            sentence: format!("No run has tested `{kinds}`: {count} tried, and proved nothing. {reason}"),
            advice: format!(
                "Try `rafture run --faults` with `{kinds}` alone. If the system cannot have a fault, list it in `avoid-faults`."
            ),
            command: String::new(),
            verdict: if broken.len() >= BROKEN_RUNS { Verdict::Harness } else { Verdict::Valid },
        }
    };
    all.into_iter().map(untested).collect()
}
