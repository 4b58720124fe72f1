//! A night and its runs as their files have them: with recovery times, failures and coverage, for which the released structs have no field.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use rafture_checker::verdict::Verdict;
use serde::{Deserialize, Serialize};

use super::causes::{self, SharedError};
use super::coverage::Coverage;
use super::failures::{self, Accepted, Example, Failure, Features, Remembered, Shrunk, Status};
use super::signature::Symptom;
use super::situations;
use super::verdict::{self, Gap, Meaning, PlannedCanary, Remainder, is_conclusive};
use super::{Entry, Group, Night};
use crate::line_coverage::LineCoverage;
use crate::recovery_time::{FaultTime, RecoveryTimes, Summary, Time};
use crate::results::Results;
use crate::story::logs::{self, Level, LoggedError};
use crate::wording::counted;
use rafture_checker::summary::CheckSummary;

/// A passed run keeps so many of its errors as lines.
const QUOTED_MAX: usize = 3;

/// The file of one run in the folder of a night.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct StoredEntry {
    #[serde(flatten)]
    pub entry: Entry,
    #[serde(skip_serializing_if = "Option::is_none")]
    recovery_times: Option<Vec<Time>>,
    #[serde(default)]
    pub facts: Facts,
}

/// What a night knows of a run beyond its entry. It is empty for searches, and for the runs of earlier releases.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Facts {
    pub symptoms: Vec<Symptom>,
    /// What else decides its verdict. Release 0.4.0 and earlier ones have kept none.
    pub proof: Option<CheckSummary>,
    /// Its time limit.
    pub planned_s: f64,
    pub example: Example,
    /// The part of the budget that was spent when it ended.
    pub after_s: f64,
    /// Whether other nights have no such run, so that its figures cannot be compared.
    pub is_drawn: bool,
    /// Whether it was the second try of a starved run, without other runs beside it.
    pub was_alone: bool,
    /// Whether it was starved, and its second try has proved what it had violated.
    pub has_passed_alone: bool,
    pub reached: Coverage,
    /// The errors and warnings in its logs. `None` if those were not read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub errors: Option<Vec<LoggedError>>,
    /// By signature.
    pub shrunk: BTreeMap<String, Shrunk>,
}

/// What a night was given, and what it has decided by itself.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Setup {
    /// Whether it draws its runs.
    pub is_exploring: bool,
    /// Whether it still runs, or was interrupted.
    pub is_unfinished: bool,
    pub accepted: Vec<Accepted>,
    /// The file with these lines, if the user has named one.
    pub known_file: Option<String>,
    /// What it has measured and left out, one sentence each.
    pub notes: Vec<String>,
    /// All that it can draw, with counts of zero.
    pub possible: Coverage,
    /// What it could not test, apart from what its runs show.
    pub gaps: Vec<Gap>,
    pub planned_canaries: Vec<PlannedCanary>,
    /// In a merged night: the shards whose canary gave no answer. Each has a set-up of its own.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub shards_without_canary: Vec<String>,
    /// A checksum of the descriptions of its systems. Release 0.3.0 has stored none.
    pub descriptions: Option<String>,
    /// The settings with which a cluster has served since these descriptions were written, such as `nodes=5`.
    pub started: Features,
}

/// The content of `summary.json`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct StoredNight {
    #[serde(flatten)]
    pub night: Night,
    #[serde(default)]
    pub(super) recovery_times: NightTimes,
    #[serde(default)]
    pub setup: Setup,
    #[serde(default)]
    pub(super) gaps: Vec<Gap>,
    #[serde(default)]
    pub failures: Vec<Failure>,
    /// The lines of the known failures that match no violation of this night.
    #[serde(default)]
    pub unmatched: Vec<Accepted>,
    /// By cell: the runs that have another verdict without their accepted and refuted violations. Release 0.4.0 has not stored them.
    #[serde(default)]
    pub(super) remainders: Option<BTreeMap<usize, Remainder>>,
    #[serde(default)]
    pub remembered: Vec<Remembered>,
    /// Of this night and all earlier ones.
    #[serde(default)]
    pub coverage: Coverage,
    /// Of this night alone, if it has `--coverage`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub line_coverage: Option<LineCoverage>,
    /// The errors that most of its runs have logged.
    #[serde(default)]
    pub(super) frequent_errors: Vec<SharedError>,
    #[serde(default)]
    drawn_cells: BTreeSet<usize>,
}

/// Runs that have only outages are missing here.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct NightTimes {
    /// Of all gaps in the runs that count for figures. A single run has too few for a high quantile.
    pub(super) by_system: BTreeMap<String, Summary>,
    /// The same of the previous night.
    pub(super) before: BTreeMap<String, Summary>,
    pub(super) by_cell: BTreeMap<usize, Summary>,
}

impl StoredEntry {
    /// An entry, with the proof and the recovery times of its run if that has results.
    pub fn new(entry: Entry, results: Option<&Results>) -> StoredEntry {
        let times = results.and_then(RecoveryTimes::of);
        StoredEntry {
            entry,
            facts: Facts {
                proof: results.map(Results::summary),
                planned_s: results.map_or(0.0, |results| results.time_limit_s),
                ..Facts::default()
            },
            recovery_times: times.map(|times| times.counted().map(FaultTime::time).collect()),
        }
    }

    /// Reads the errors in the logs of its run. A night has thousands of passed runs, so those keep only the shapes of most.
    pub fn read_errors(&mut self, run: &Path) {
        self.facts.errors = logs::errors(run, |_, _| true);
        if self.entry.verdict == Verdict::Valid {
            self.facts.errors.iter_mut().flatten().skip(QUOTED_MAX).for_each(|error| error.line.clear());
        }
    }
}

/// Two causes with the same words can be in different runs. Each version of a system has its own lines of source.
fn with_causes_apart(entries: &[StoredEntry]) -> Cow<'_, [StoredEntry]> {
    if entries.iter().flat_map(|run| &run.facts.symptoms).all(|one| one.exact.is_none()) {
        return entries.into();
    }
    let (mut entries, mut by_system) = (entries.to_vec(), BTreeMap::<_, Vec<_>>::new());
    for StoredEntry { entry, facts, .. } in &mut entries {
        for one in &facts.symptoms {
            let shrunk = facts.shrunk.get(&one.signature).cloned();
            facts.shrunk.extend(one.exact.clone().zip(shrunk));
        }
        by_system.entry(&entry.system).or_default().push(&mut facts.symptoms);
    }
    by_system.into_values().for_each(|mut runs| Symptom::tell_apart(&mut runs));
    entries.into()
}

impl StoredNight {
    /// A night with the sums of its `entries`, and with the memory of the night before.
    pub fn new(
        mut night: Night,
        entries: &[StoredEntry],
        before: Option<&StoredNight>,
        mut setup: Setup,
    ) -> StoredNight {
        let entries = &*with_causes_apart(entries);
        let (mut by_cell, mut pooled) = (BTreeMap::new(), BTreeMap::<String, Vec<Time>>::new());
        for StoredEntry { entry, recovery_times, facts } in entries {
            let Some(times) = recovery_times else { continue };
            by_cell.insert(entry.cell, Summary::of(times));
            if entry.counts_for_figures() && !facts.is_drawn {
                pooled.entry(entry.system.clone()).or_default().extend(times);
            }
        }
        let by_system = pooled.into_iter().map(|(system, times)| (system, Summary::of(&times))).collect();
        let (failures, remembered) =
            failures::sum_up(entries, &setup.accepted, before.map_or(&[], |before| &before.remembered));
        let mut gaps = verdict::gaps(entries, &night.canaries, &setup);
        night.canaries.retain(|canary| canary.confusion(entries).is_none());
        let unmatched = setup.accepted.iter().filter(|line| !line.matches_any(entries)).cloned().collect();
        let remainders =
            entries.iter().filter_map(|run| Some((run.entry.cell, run.remainder(&setup.accepted)?)));
        let remainders = Some(remainders.collect());
        let refuted = entries
            .iter()
            .filter(|run| run.facts.with(Meaning::Refuted, &setup.accepted).count() > 0)
            .count();
        if refuted > 0 {
            let runs = counted(refuted as u64, "run");
            setup.notes.push(format!("{runs} missed a time limit on an overloaded machine. A second try without other runs counts instead, although it can miss a rare outage."));
        }
        let is_led = |run: &&StoredEntry| {
            run.facts.with(Meaning::Doubt, &setup.accepted).count()
                > run.facts.open_doubts(&setup.accepted).count()
        };
        let led = entries.iter().filter(is_led).count();
        if led > 0 {
            let runs = counted(led as u64, "run");
            setup.notes.push(format!("{runs} missed a time limit after another failure, on an overloaded machine. Such a run gets no second try, and that limit counts only as a doubt."));
        }
        let served = entries
            .iter()
            .filter(|run| run.entry.throughput > 0.0)
            .flat_map(|run| &run.facts.example.features);
        setup.started.extend(served.filter(|feature| feature.contains('=')).cloned());
        let mut coverage = std::mem::take(&mut setup.possible);
        before.iter().for_each(|before| coverage.add(&before.coverage));
        entries.iter().for_each(|run| coverage.add(&run.facts.reached));
        gaps.extend(situations::gap(&coverage.situations, entries));
        gaps.extend(coverage.gap_in_faults());
        let drawn_cells = entries.iter().filter(|run| run.facts.is_drawn).map(|run| run.entry.cell).collect();
        let before = before.map(|before| before.recovery_times.by_system.clone()).unwrap_or_default();
        let recovery_times = NightTimes { by_system, before, by_cell };
        StoredNight {
            night,
            recovery_times,
            setup,
            gaps,
            failures,
            unmatched,
            remainders,
            remembered,
            coverage,
            line_coverage: None,
            frequent_errors: causes::shared_errors(entries.iter(), |error| error.level == Level::Error),
            drawn_cells,
        }
    }

    /// Gives each failure its command `rafture compare`. `word` returns a run's folder in the store as a word for a shell, and `flags` follow it.
    pub fn add_comparisons(&mut self, word: &dyn Fn(&str) -> String, flags: &str) {
        for failure in &mut self.failures {
            let example = self.night.entries.iter().find(|entry| failure.cells.first() == Some(&entry.cell));
            let run = example.and_then(|entry| entry.run.as_deref());
            failure.compare = run.map(|run| {
                format!(
                    "rafture compare {}{flags} --signature {} --new PROGRAM",
                    word(run),
                    failure.signature
                )
            });
        }
    }

    /// The smallest run that repeats this failure of this run. `run` is its folder in the store.
    pub fn shrunk(&self, signature: &str, run: &str) -> Option<Shrunk> {
        let cell = self.night.entries.iter().find(|entry| entry.run.as_deref() == Some(run))?.cell;
        let failure =
            self.failures.iter().find(|one| one.signature == signature && one.cells.contains(&cell))?;
        failure.shrunk.clone().filter(|shrunk| shrunk.failed > 0)
    }

    /// For the released functions, which get only a night.
    pub(super) fn plain(night: &Night) -> StoredNight {
        StoredNight::new(night.clone(), &[], None, Setup::default())
    }

    /// The night with only those runs that each night has.
    pub fn comparable(&self) -> Night {
        let mut night = self.night.clone();
        night.entries.retain(|entry| !self.drawn_cells.contains(&entry.cell));
        night
    }

    /// The verdict without the accepted failures. The runs that a cancelled night has not made may fail, so it is never `valid`.
    pub fn verdict(&self) -> Verdict {
        Verdict::worst(
            self.setup.is_unfinished.then_some(Verdict::Unknown).into_iter().chain([self.judged().verdict()]),
        )
    }

    /// `junit.xml`.
    pub fn junit(&self) -> String {
        let mut night = self.judged();
        let groups = self.unproved_groups();
        if self.setup.is_exploring && !groups.is_empty() {
            let sentence = |group: &Group<'_>| {
                format!("{}: {}", counted(group.entries.len() as u64, "run"), group.sentence)
            };
            let sentences = Vec::from_iter(groups.iter().map(sentence)).join("\n");
            // This makes a skipped test. Whether there are too many such runs is the matter of another one.
            night.entries.push(test(
                "runs with accepted failures were conclusive",
                Verdict::Vacuous,
                &sentences,
                groups[0].command,
            ));
        }
        super::junit(&night)
    }

    /// What a run is without its accepted and refuted violations, if that is something else.
    pub(super) fn remainder(&self, run: &Entry) -> Option<Remainder> {
        if let Some(all) = &self.remainders {
            return all.get(&run.cell).cloned();
        }
        let mut own = self.failures.iter().filter(|one| one.cells.contains(&run.cell)).peekable();
        let are_all_accepted = own.peek().is_some() && own.all(|one| one.status == Status::Accepted);
        let verdict = verdict::without_proof(run.verdict, are_all_accepted);
        (verdict != run.verdict).then(|| Remainder { verdict, sentence: String::new() })
    }

    /// The night as a CI server should see it: accepted failures are left out, and each test has the same name in each night.
    fn judged(&self) -> Night {
        let mut night = self.night.clone();
        for run in &mut night.entries {
            if let Some(Remainder { verdict, sentence }) = self.remainder(run) {
                (run.verdict, run.sentence) = (verdict, sentence);
            }
        }
        let gaps = self.gaps.iter().filter(|gap| gap.verdict != Verdict::Valid);
        let gaps = gaps.map(|gap| test(&gap.name, gap.verdict, &gap.sentence, &gap.command));
        if !self.setup.is_exploring {
            night.entries.extend(gaps);
            return night;
        }
        // Extreme settings make some runs prove nothing. That is no reason to wake anybody.
        // Nor is an accepted failure that empties its runs, which the night repeats on purpose. The share of its work limits those.
        let is_emptied = |(run, own): &(&Entry, &Entry)| {
            (own.verdict, run.verdict) == (Verdict::Invalid, Verdict::Vacuous)
        };
        let counted = night.entries.iter().zip(&self.night.entries).filter(|pair| !is_emptied(pair));
        let open = counted.clone().filter(|(run, _)| !run.is_conclusive()).map(|(run, _)| run.verdict);
        let has_drawn =
            night.entries.iter().any(|run| run.is_conclusive() && self.drawn_cells.contains(&run.cell));
        let verdict = match has_drawn && 3 * open.clone().count() <= counted.count() {
            true => Verdict::Valid,
            false => Verdict::worst(open.chain([Verdict::Vacuous])),
        };
        let failures = self.failures.iter().map(|one| match one.status {
            Status::Accepted => {
                test(&format!("{} (accepted)", one.signature), Verdict::Valid, &one.sentence, &one.command)
            }
            _ => test(&one.signature, Verdict::Invalid, &one.sentence, &one.command),
        });
        let conclusive =
            test("most runs were conclusive", verdict, &super::text::sentence(&self.night, true), "");
        Night { entries: failures.chain(gaps).chain([conclusive]).collect(), ..night }
    }

    /// The failures by signature, and then the other runs that are not valid by cause.
    pub(crate) fn groups(&self) -> Vec<Group<'_>> {
        let by_cell = BTreeMap::from_iter(self.night.entries.iter().map(|entry| (entry.cell, entry)));
        let group = |failure| Failure::group(failure, &by_cell);
        let failures = self.failures.iter().filter(|failure| failure.follows.is_none()).filter_map(|cause| {
            let consequences =
                self.failures.iter().filter(|other| other.stands_below(cause)).filter_map(group);
            Some(Group { consequences: consequences.collect(), ..group(cause)? })
        });
        let signed = BTreeSet::from_iter(self.failures.iter().flat_map(|failure| &failure.cells));
        let others =
            self.night.groups(|entry| !signed.contains(&entry.cell) && self.remainder(entry).is_none());
        let others = others
            .into_iter()
            .map(|group| Group { status: group.status.filter(|_| !self.setup.is_exploring), ..group });
        failures.chain(self.unproved_groups()).chain(others).collect()
    }

    /// The runs that prove nothing once their accepted violations are left out, by their verdict. The worst comes first.
    fn unproved_groups(&self) -> Vec<Group<'_>> {
        let mut groups = BTreeMap::new();
        for entry in &self.night.entries {
            let rest = self.remainders.as_ref().and_then(|all| all.get(&entry.cell));
            let Some(Remainder { verdict, sentence }) = rest.filter(|rest| !is_conclusive(rest.verdict))
            else {
                continue;
            };
            let title = format!("behind an accepted or refuted violation ({})", entry.system);
            groups
                .entry(*verdict)
                .and_modify(|group: &mut Group<'_>| group.entries.push(entry))
                .or_insert_with(|| Group { verdict: *verdict, sentence, ..Group::of(title, vec![entry]) });
        }
        groups.into_values().rev().collect()
    }

    /// One line for each earlier failure that this night lacks.
    pub(super) fn gone(&self) -> Vec<String> {
        if self.remembered.is_empty() && !self.setup.is_exploring {
            let since = super::text::previous(&self.night);
            return self
                .night
                .gone()
                .iter()
                .map(|cause| format!("not seen since {since}: {cause}"))
                .collect();
        }
        self.remembered.iter().filter(|old| old.nights_without > 0).map(Remembered::absence).collect()
    }

    /// How the night was made.
    pub(super) fn notes(&self) -> Vec<String> {
        let canaries =
            self.night.canaries.iter().filter(|canary| canary.is_found).map(super::text::canary_sentence);
        let coverage = self.setup.is_exploring.then(|| self.coverage.sentence());
        canaries.chain(self.setup.notes.clone()).chain(coverage).collect()
    }
}

/// A test in `junit.xml` that is no run.
fn test(title: &str, verdict: Verdict, sentence: &str, command: &str) -> Entry {
    Entry { verdict, ..Entry::broken(0, title.into(), "", sentence.into(), command.into(), 0.0) }
}
