//! Sums up the runs of a night, and decides its verdict.
//!
//! | module | content |
//! |---|---|
//! | `failures` | one group for each signature, and the memory for the next night |
//! | `causes` | which failure stands below which |
//! | `untested` | what the night was not able to test |

mod causes;
mod failures;
#[cfg(test)]
mod properties;
#[cfg(test)]
mod tests;
pub(super) mod untested;

use std::collections::BTreeMap;

use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::circumstances::frequent_errors;
use rafture_reports::campaign::failures::Accepted;
use rafture_reports::campaign::{Canary, Entry, Facts, Night, NightTimes, Setup};
use rafture_reports::counted;
use rafture_reports::migrate::{self, Format};
use rafture_reports::results::violations::Violation;

use crate::batch::triage::{Triage, Triaged, accepting_line};

/// What a night knows beside its runs. The fields are those of [`Night`].
#[derive(Debug, Clone, Default)]
pub(super) struct Frame {
    pub(super) name: String,
    pub(super) night: String,
    pub(super) cells: usize,
    pub(super) share: usize,
    pub(super) canaries: Vec<Canary>,
    pub(super) stopped: Option<String>,
    pub(super) setup: Setup,
}

/// The night with these runs, and with the memory of the night before.
pub(super) fn of(frame: Frame, mut entries: Vec<Entry>, before: Option<&Night>) -> Night {
    let Frame { name, night, cells, share, mut canaries, stopped, mut setup } = frame;
    tell_causes_apart(&mut entries);
    let seen = Vec::from_iter(entries.iter().flat_map(|run| &run.facts.violations));
    let known = migrate::known_failures(&setup.accepted, &seen);
    let runs = Vec::from_iter(entries.iter().map(|entry| Triaged::new(entry, &known.lines)));
    let (failures, remembered) =
        failures::sum_up(&entries, &runs, &known, before.map_or(&[], |before| &before.remembered));

    let mut untested = untested::all(&entries, &runs, &canaries, &setup);
    canaries.retain(|canary| untested::confusion(canary, &entries).is_none());
    let mut coverage = std::mem::take(&mut setup.possible);
    before.iter().for_each(|before| coverage.add(&before.coverage));
    entries.iter().for_each(|run| coverage.add(&run.facts.reached));
    untested.extend(coverage.untested(&entries));
    setup.notes.extend(notes_on_overload(&runs));
    let served = entries.iter().filter(|run| run.throughput > 0.0);
    setup.started.extend(served.flat_map(|run| run.facts.example.features.settings()));

    let conclusiveness = setup.is_exploring.then(|| conclusiveness(&runs));
    let has_failed = runs.iter().any(|run| run.with(Triage::Failure).next().is_some());
    let is_blind = canaries.iter().any(|canary| !canary.is_found) || runs.is_empty() && share > 0;
    let limits = [
        Some(conclusiveness.unwrap_or_else(|| Verdict::worst(runs.iter().map(Triaged::verdict)))),
        has_failed.then_some(Verdict::Invalid),
        is_blind.then_some(Verdict::Vacuous),
        // The runs that a cancelled night has not made may fail.
        setup.is_unfinished.then_some(Verdict::Unknown),
    ];
    Night {
        format: Format,
        name,
        night,
        verdict: Verdict::worst(limits.into_iter().flatten().chain(untested.iter().map(|one| one.verdict))),
        conclusiveness,
        cells,
        share,
        canaries,
        stopped,
        before: before.map(Night::as_previous),
        recovery_times: NightTimes::of(&entries, before),
        setup,
        untested,
        failures,
        unmatched: known.lines.iter().filter(|line| !matches_any(line, &entries)).cloned().collect(),
        remainders: runs.iter().filter_map(|run| Some((run.entry.cell, run.remainder()?))).collect(),
        remembered,
        coverage,
        line_coverage: None,
        frequent_errors: frequent_errors(&entries),
        drawn_cells: entries.iter().filter(|run| run.facts.is_drawn).map(|run| run.cell).collect(),
        entries: entries.into_iter().map(|entry| Entry { facts: Facts::default(), ..entry }).collect(),
    }
}

/// Two causes with the same words can be in different runs. Each version of a system has its own lines of source.
fn tell_causes_apart(entries: &mut [Entry]) {
    let mut by_system = BTreeMap::<_, Vec<_>>::new();
    for Entry { system, facts, .. } in entries {
        for one in &facts.violations {
            let shrunk = facts.shrunk.get(&one.signature()).cloned();
            facts.shrunk.extend(shrunk.map(|shrunk| (one.most_exact(), shrunk)));
        }
        by_system.entry(system).or_default().push(&mut facts.violations);
    }
    by_system.into_values().for_each(|mut runs| Violation::tell_apart(&mut runs));
}

/// Whether a line accepts a violation in one of these runs, also if an earlier line does.
fn matches_any(line: &Accepted, entries: &[Entry]) -> bool {
    entries.iter().any(|Entry { facts, .. }| {
        let accepts =
            |one| accepting_line(one, &facts.example.features, std::slice::from_ref(line)).is_some();
        facts.violations.iter().any(accepts)
    })
}

/// Extreme settings make some drawn runs prove nothing. That is no reason to wake anybody.
/// Nor is an accepted failure that empties its runs, which the night repeats on purpose. The share of its work limits those.
fn conclusiveness(runs: &[Triaged<'_>]) -> Verdict {
    let counted =
        runs.iter().filter(|run| (run.entry.verdict, run.verdict()) != (Verdict::Invalid, Verdict::Vacuous));
    let open = Vec::from_iter(counted.clone().filter(|run| !run.is_conclusive()).map(Triaged::verdict));
    let has_drawn = runs.iter().any(|run| run.is_conclusive() && run.entry.facts.is_drawn);
    match has_drawn && 3 * open.len() <= counted.count() {
        true => Verdict::Valid,
        false => Verdict::worst(open.into_iter().chain([Verdict::Vacuous])),
    }
}

/// What has become of the time limits that starved runs have missed.
fn notes_on_overload(runs: &[Triaged<'_>]) -> Vec<String> {
    let refuted = runs.iter().filter(|run| run.with(Triage::Refuted).next().is_some());
    let led = runs.iter().filter(|run| run.with(Triage::NeedsRetry).count() > run.open_doubts().count());
    let notes = [
        (
            refuted.count(),
            "missed a time limit on an overloaded machine. A second try counts instead, although it can miss a rare outage.",
        ),
        (
            led.count(),
            "missed a time limit after another failure, on an overloaded machine. Such a run gets no second try, and that limit counts only as a doubt.",
        ),
    ];
    let notes = notes.into_iter().filter(|(count, _)| *count > 0);
    notes.map(|(count, note)| format!("{} {note}", counted(count as u64, "run"))).collect()
}
