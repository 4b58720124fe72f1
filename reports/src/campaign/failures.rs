//! One entry for each failure of a night, and what the next night must remember of it.

use std::collections::{BTreeMap, BTreeSet};

use rafture_checker::verdict::Verdict;
use serde::{Deserialize, Serialize};

use super::causes::{Causes, Circumstances, without_usual_errors, without_version};
use super::signature::Symptom;
use super::{Entry, Group, StoredEntry};
use crate::comparison::Repeats;
use crate::story::Story;
use crate::wording::counted;

/// A failure that stays away for so many nights is forgotten. If it comes back then, it is new.
const NIGHTS_MAX: u32 = 10;
/// The feature of a run that has lost unsynced data, by any fault.
pub const POWER_LOSS: &str = "power-loss";

/// What a run has: kinds of faults, `system=NAME`, `workload=NAME`, `nodes=3`, and `OPTION=VALUE`.
pub type Features = BTreeSet<String>;

/// A run that can be made again.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Example {
    /// Names and values.
    pub flags: Vec<(String, String)>,
    pub features: Features,
}

/// The smallest run that was found for a failure.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Shrunk {
    pub example: Example,
    pub command: String,
    /// Its faults and settings that could not be left out.
    pub needs: Vec<String>,
    pub failed: u32,
    pub tries: u32,
    /// Whether several trials with kills in place of its power losses have all passed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub needs_power_loss: bool,
}

/// A line of the user's file of known failures.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Accepted {
    pub signature: String,
    /// It accepts only runs with all these features.
    pub with: Features,
    pub reason: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    New,
    Seen,
    Accepted,
}

/// The runs of a night with one signature.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Failure {
    pub(super) signature: String,
    pub(super) status: Status,
    runs: usize,
    first_after_s: f64,
    pub command: String,
    pub(super) system: String,
    pub(super) sentence: String,
    /// Why it is accepted.
    reason: Option<String>,
    /// What to change, if a line has the signature that an earlier release gave it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// The command that asks whether another build has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) compare: Option<String>,
    pub(super) shrunk: Option<Shrunk>,
    needs_power_loss: bool,
    /// The best example comes first.
    pub(super) cells: Vec<usize>,
    /// The signature below which it is shown. Each of its runs has a failure with an entry of its own from which it can follow, most often this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) follows: Option<String>,
    /// That of the best example.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    story: Option<Story>,
    #[serde(default)]
    circumstances: Circumstances,
}

/// A failure of this night or of an earlier one.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Remembered {
    pub signature: String,
    /// See [`Symptom::earlier`].
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<String>,
    pub(super) system: String,
    pub example: Example,
    pub shrunk: Option<Shrunk>,
    /// Zero if this night has it.
    pub nights_without: u32,
    /// The runs of this night that have repeated the example without the failure.
    pub(super) passed: usize,
    /// The same for all nights since its last one.
    #[serde(default)]
    passed_since: u64,
    /// How often the example has failed until then. Release 0.3.0 has not counted that.
    repeats: Option<Repeats>,
}

impl Example {
    /// Whether a run had the same faults and settings.
    fn is_repeated_by(&self, run: &Example) -> bool {
        let decides = |(name, _): &&(String, String)| {
            ["faults", "interval", "time-limit", "rate", "files"].contains(&&**name)
        };
        self.features.is_subset(&run.features)
            && self.flags.iter().filter(decides).eq(run.flags.iter().filter(decides))
    }
}

impl Shrunk {
    /// How often it has repeated its failure.
    pub fn repeats(&self) -> Repeats {
        Repeats { failed: self.failed.into(), runs: self.tries.into() }.without_first()
    }
}

impl Accepted {
    /// The position of the line that accepts a failure in a run with these features.
    pub fn find(all: &[Accepted], signature: &str, earlier: &[String], features: &Features) -> Option<usize> {
        let find = |signature: &str| {
            all.iter().position(|line| line.signature == signature && line.with.is_subset(features))
        };
        find(signature).or_else(|| earlier.iter().find_map(|signature| find(signature)))
    }

    /// Whether it accepts a violation in one of these runs, also if an earlier line does.
    pub(super) fn matches_any(&self, entries: &[StoredEntry]) -> bool {
        let alone = std::slice::from_ref(self);
        entries.iter().any(|run| run.facts.failures(alone).any(|(_, line)| line.is_some()))
    }

    /// The line without its reason.
    pub(super) fn head(&self) -> String {
        let with = Vec::from_iter(self.with.iter().map(String::as_str)).join(" ");
        if with.is_empty() { self.signature.clone() } else { format!("{} with {with}", self.signature) }
    }

    /// The whole line with another signature.
    fn renamed(&self, signature: &str) -> String {
        format!("{}  # {}", Accepted { signature: signature.into(), ..self.clone() }.head(), self.reason)
    }

    fn warning(&self, signature: &str) -> Option<String> {
        let (old, line) = (&self.signature, self.renamed(signature));
        (old != signature).then(|| {
            format!(
                "`{old}` is a signature of an earlier release, which can accept several bugs or miss this one (hint: write `{line}`)"
            )
        })
    }

    /// The warning for an open failure that one of these lines has accepted under a wrong signature.
    fn correction(all: &[Accepted], symptom: &Symptom, run: &Example) -> Option<String> {
        let old = &all[Accepted::find(all, symptom.corrected.as_ref()?, &[], &run.features)?];
        let (new, head) = (&symptom.signature, old.head());
        let why = match symptom.exact {
            Some(_) => "which shares that signature with another failure",
            None => "to which release 0.4.0 gave that signature wrongly",
        };
        Some(format!(
            "the line `{head}` no longer accepts `{new}`, {why} (hint: if it is the bug that you know, add `{}`)",
            old.renamed(new)
        ))
    }
}

impl Remembered {
    fn repeats(&self) -> Repeats {
        self.repeats.or(self.shrunk.as_ref().map(Shrunk::repeats)).unwrap_or_default()
    }

    /// How many more runs of its example must pass until it is no longer seen. `None` if the example has never repeated it.
    pub fn passes_missing(&self) -> Option<u64> {
        Some(self.repeats().passes_needed()?.saturating_sub(self.passed_since))
    }

    /// What it means that a night lacks it. The test is that of `rafture compare`.
    pub(super) fn absence(&self) -> String {
        let (name, Repeats { failed, runs }) =
            (format!("{} ({})", self.signature, self.system), self.repeats());
        let (since, before) = (counted(self.passed_since, "run"), counted(runs, "run"));
        let numbers = format!("It came again in {failed} of {before} before, and in 0 of {since} since.");
        match self.passes_missing() {
            Some(0) => format!("no longer seen: {name}. {numbers}"),
            _ if self.passed == 0 => format!("not tried: {name}"),
            Some(missing) => {
                format!("may still be there: {name}. {numbers} {} must pass.", counted(missing, "more run"))
            }
            None => format!("may still be there: {name}. {since} passed, but no run has ever repeated it."),
        }
    }

    /// The position of the line that accepts it.
    pub fn line(&self, accepted: &[Accepted]) -> Option<usize> {
        Accepted::find(accepted, &self.signature, &self.earlier, &self.example.features)
    }
}

impl Failure {
    /// `None` if the night has none of its runs.
    pub(super) fn group<'n>(&'n self, by_cell: &BTreeMap<usize, &'n Entry>) -> Option<Group<'n>> {
        let entries = Vec::from_iter(self.cells.iter().filter_map(|cell| by_cell.get(cell).copied()));
        (!entries.is_empty()).then(|| Group {
            status: Some(self.status),
            verdict: Verdict::Invalid,
            is_failure: true,
            sentence: &self.sentence,
            command: &self.command,
            notes: self.notes(),
            story: self.story.as_ref().filter(|story| story.has_content()),
            quotes: self.circumstances.quotes(self.runs),
            ..Group::of(format!("{} ({})", self.signature, self.system), entries)
        })
    }

    pub(super) fn stands_below(&self, cause: &Failure) -> bool {
        self.follows.as_ref() == Some(&cause.signature)
            && self.system == cause.system
            && cause.status != Status::Accepted
    }

    /// What it needs, how often it repeats, and how to accept it.
    fn notes(&self) -> Vec<String> {
        let repeats = self.shrunk.as_ref().map(|Shrunk { needs, failed, tries, .. }| match failed {
            0 => format!("It did not happen again in {}.", counted((*tries).into(), "trial")),
            _ => format!(
                "The smallest run found has {}, and failed in {failed} of {}.",
                needs.join(", "),
                counted((*tries).into(), "trial")
            ),
        });
        // A missing sync is often accepted. The same loss after a mere kill is another bug.
        let with = if self.needs_power_loss { format!(" --with {POWER_LOSS}") } else { String::new() };
        let acceptance = match &self.reason {
            Some(reason) => format!("Accepted: {reason}"),
            None => format!("To accept it: `rafture campaign accept {}{with} --reason TEXT`", self.signature),
        };
        let compare = self.compare.as_ref().map(|command| format!("To test a fix: `{command}`"));
        let about =
            self.circumstances.notes(self.runs, &self.command).into_iter().chain(repeats).chain(compare);
        about.filter(|_| self.follows.is_none()).chain([acceptance]).chain(self.warning.clone()).collect()
    }
}

/// The failures in these entries, new ones first, and the memory for the next night.
pub(super) fn sum_up(
    entries: &[StoredEntry],
    accepted: &[Accepted],
    before: &[Remembered],
) -> (Vec<Failure>, Vec<Remembered>) {
    // The runs that a line does not accept may have another bug with the same signature.
    let key = |system: &str, signature: &str, line: Option<usize>| {
        (without_version(system).to_owned(), signature.to_owned(), line)
    };
    let mut groups: BTreeMap<_, Vec<(&StoredEntry, &Symptom, usize)>> = BTreeMap::new();
    for run in entries {
        for (rank, (symptom, line)) in run.facts.failures(accepted).enumerate() {
            groups
                .entry(key(&run.entry.system, &symptom.signature, line))
                .or_default()
                .push((run, symptom, rank));
        }
    }
    let mut earlier = BTreeMap::from_iter(
        before.iter().map(|old| (key(&old.system, &old.signature, old.line(accepted)), old)),
    );
    let (mut failures, mut memory, causes) = (Vec::new(), Vec::new(), Causes::of(entries, accepted));
    for (key, mut runs) in groups {
        let (old, (system, signature, line)) = (earlier.remove(&key), key);
        // The sentence and the picture of a run show its first symptom. Later examples have no report.
        runs.sort_by_key(|(run, symptom, rank)| {
            (run.entry.run.is_none(), run.facts.cause_of(symptom, accepted).is_some(), *rank)
        });
        let facts = || runs.iter().map(|(run, ..)| &run.facts);
        let (first, symptom, _) = runs[0];
        let old = old.or_else(|| {
            symptom.earlier.iter().find_map(|other| earlier.remove(&(system.clone(), other.clone(), line)))
        });
        let own = Vec::from_iter(runs.iter().map(|(run, ..)| *run));
        let trials = own.iter().filter_map(|run| Some((*run, run.facts.shrunk.get(&signature)?)));
        let trials = trials.min_by_key(|(_, shrunk)| shrunk.failed == 0);
        let tonight = trials.map(|(_, shrunk)| shrunk);
        let example = tonight.map_or(&first.facts.example, |shrunk| &shrunk.example).clone();
        // An earlier night's run is only the smallest one as long as it fails.
        let still_fails = |old: &&Shrunk| facts().any(|facts| facts.example.features == old.example.features);
        let shrunk = tonight.or(old.and_then(|old| old.shrunk.as_ref()).filter(still_fails)).cloned();
        let has_power_loss = |example: &Example| example.features.contains(POWER_LOSS);
        failures.push(Failure {
            signature: signature.clone(),
            status: match (line, old) {
                (Some(_), _) => Status::Accepted,
                (None, Some(_)) => Status::Seen,
                (None, None) => Status::New,
            },
            runs: runs.len(),
            first_after_s: facts().map(|facts| facts.after_s).fold(f64::INFINITY, f64::min),
            command: tonight.map_or(&first.entry.command, |shrunk| &shrunk.command).clone(),
            system: system.clone(),
            sentence: symptom.sentence.clone(),
            reason: line.map(|line| accepted[line].reason.clone()),
            warning: match line {
                Some(line) if accepted[line].signature == symptom.most_exact() => None,
                Some(line) => accepted[line].warning(&signature),
                None => runs.iter().find_map(|(run, symptom, _)| {
                    Accepted::correction(accepted, symptom, &run.facts.example)
                }),
            },
            compare: None,
            shrunk: shrunk.clone(),
            needs_power_loss: shrunk.as_ref().is_some_and(|shrunk| shrunk.needs_power_loss)
                && facts().all(|facts| has_power_loss(&facts.example)),
            cells: runs.iter().map(|(run, ..)| run.entry.cell).collect(),
            follows: causes.above(&own, &signature).filter(|_| line.is_none()),
            story: symptom.story.clone().map(|story| without_usual_errors(story, entries)),
            circumstances: Circumstances::of(&own, entries, trials),
        });
        let same = old.filter(|old| old.example.is_repeated_by(&example));
        let of_runs = repeats_among(entries, accepted, &signature, &example);
        let repeats = match (tonight, same) {
            (Some(shrunk), _) => shrunk.repeats(),
            (None, Some(old)) => {
                old.repeats().plus(of_runs).plus(Repeats { failed: 0, runs: old.passed_since })
            }
            (None, None) => of_runs.without_first(),
        };
        memory.push(Remembered {
            passed_since: 0,
            repeats: Some(repeats),
            signature,
            earlier: symptom.earlier.clone(),
            system,
            example,
            shrunk,
            nights_without: 0,
            passed: 0,
        });
    }
    for old in earlier.into_values().filter(|old| old.nights_without < NIGHTS_MAX) {
        let Repeats { failed, runs } = repeats_among(entries, accepted, &old.signature, &old.example);
        let (passed, passed_since) = ((runs - failed) as usize, old.passed_since + runs - failed);
        memory.push(Remembered {
            nights_without: old.nights_without + 1,
            passed,
            passed_since,
            ..old.clone()
        });
    }
    failures.sort_by_key(|failure| (failure.status, std::cmp::Reverse(failure.runs)));
    (failures, memory)
}

/// The runs that repeat the example, and either have this failure or are valid without their accepted violations.
fn repeats_among(
    entries: &[StoredEntry],
    accepted: &[Accepted],
    signature: &str,
    example: &Example,
) -> Repeats {
    let mut all = Repeats::default();
    for run in entries.iter().filter(|run| example.is_repeated_by(&run.facts.example)) {
        match run.facts.symptoms.iter().find(|one| one.signature == signature) {
            Some(symptom) if !symptom.is_starved => all.count(true),
            None if run.verdict(accepted) == Verdict::Valid => all.count(false),
            _ => {}
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::super::{Entry, Night, Setup, StoredNight};
    use super::*;
    use crate::sample;

    /// Each run is its verdict or its signatures with `+` between them, and then its features. `<` adds an earlier signature, `>` a corrected one.
    /// `?` marks a starved symptom, `!` one whose run has passed alone, and `^` one that follows the first of its run. `@` adds a line.
    fn night(runs: &[&str], setup: Setup, before: Option<&StoredNight>) -> StoredNight {
        let run = |(cell, text): (usize, &&str)| {
            let mut words = text.split(' ').map(str::to_owned);
            let signature = words.next().expect("a word");
            let verdict = serde_json::from_value(signature.as_str().into()).unwrap_or(Verdict::Invalid);
            let mut run = StoredEntry::new(
                Entry { verdict, ..Entry::of(cell, String::new(), &sample::results(), &[]) },
                None,
            );
            let symptom = |text: &str| {
                let follows = text.starts_with('^').then(|| signature.split('+').take(1).collect());
                let (text, could_lead) = (text.trim_start_matches('^'), text.starts_with("^^"));
                let (text, corrected) =
                    text.split_once('>').map_or((text, None), |(new, old)| (new, Some(old.into())));
                let mut names = text.trim_end_matches(['?', '!']).split('<').map(str::to_owned);
                let (signature, is_starved) = (names.next().expect("a name"), text.ends_with(['?', '!']));
                Symptom {
                    exact: signature.contains('@').then(|| signature.replace('@', "-")),
                    signature: signature.split('@').take(1).collect(),
                    earlier: names.collect(),
                    is_starved,
                    corrected,
                    follows,
                    could_lead,
                    ..Symptom::default()
                }
            };
            run.facts
                .symptoms
                .extend(signature.split('+').filter(|_| verdict == Verdict::Invalid).map(symptom));
            run.facts.has_passed_alone = signature.ends_with('!');
            (run.facts.example.features, run.facts.is_drawn) = (words.collect(), setup.is_exploring);
            run
        };
        let entries = Vec::from_iter(runs.iter().enumerate().map(run));
        let night: Night = super::super::tests::night(entries.iter().map(|run| run.entry.clone()).collect());
        StoredNight::new(night, &entries, before, setup)
    }

    #[test]
    fn a_line_that_fits_two_causes_in_different_runs_accepts_neither() {
        let status = |line: &str, runs: &[&str]| {
            Vec::from_iter(
                night(runs, accepting(line), None)
                    .failures
                    .iter()
                    .map(|one| (one.signature.clone(), one.status)),
            )
        };
        assert_eq!(status("a/step", &["a/step@120"; 2]), [("a/step".into(), Status::Accepted)]);
        assert_eq!(status("a/step-120", &["a/step@120"]), [("a/step".into(), Status::Accepted)]);
        let both = ["a/step@120", "a/step@480"];
        assert_eq!(
            status("a/step", &both),
            [("a/step-120".into(), Status::New), ("a/step-480".into(), Status::New)]
        );
        assert_eq!(
            status("a/step-120", &both),
            [("a/step-480".into(), Status::New), ("a/step-120".into(), Status::Accepted)]
        );
    }

    #[test]
    fn an_accepted_failure_is_green_only_with_its_features() {
        let line = Accepted {
            signature: "a/lost".into(),
            with: [POWER_LOSS.into()].into(),
            reason: "no sync".into(),
        };
        let setup = || Setup { accepted: vec![line.clone()], ..Setup::default() };
        let result = |night: &StoredNight| {
            (night.verdict(), Vec::from_iter(night.failures.iter().map(|one| one.status)))
        };
        let first = night(&["a/lost kill power-loss", "a/lost power-loss pause"], Setup::default(), None);
        assert_eq!(result(&first), (Verdict::Invalid, vec![Status::New]));
        assert!(first.terminal().contains("accept a/lost --reason"), "no trial has shown a need");
        let second = night(&["a/lost kill power-loss"], setup(), Some(&first));
        assert_eq!(result(&second), (Verdict::Valid, vec![Status::Accepted]));
        assert!(!second.junit().contains("<failure"));
        let junit = night(&["a/lost power-loss"], Setup { is_exploring: true, ..setup() }, None).junit();
        assert!(junit.contains(r#"name="a/lost (accepted)""#) && !junit.contains("<failure"), "{junit}");
        let third = night(&["a/lost kill power-loss", "a/lost kill"], setup(), Some(&second));
        assert_eq!(result(&third), (Verdict::Invalid, vec![Status::New, Status::Accepted]));
        assert_eq!(
            result(&night(&["a/lost kill"], setup(), Some(&third))),
            (Verdict::Invalid, vec![Status::Seen])
        );
    }

    fn accepting(signature: &str) -> Setup {
        let line = Accepted { signature: signature.into(), with: Features::new(), reason: "why".into() };
        Setup { accepted: vec![line], is_exploring: true, ..Setup::default() }
    }

    #[test]
    fn a_line_accepts_only_its_own_violation_and_a_doubt_is_not_green() {
        for (run, expected) in [
            ("a/known", Verdict::Valid),
            ("a/known+rule/two-leaders", Verdict::Invalid),
            ("a/known+liveness/outage?", Verdict::Harness),
            ("a/known+liveness/outage!", Verdict::Valid),
        ] {
            assert_eq!(
                night(&["valid", "valid", run], accepting("a/known"), None).verdict(),
                expected,
                "{run}"
            );
        }
    }

    #[test]
    fn a_consequence_stands_below_its_cause_unless_it_comes_alone_or_the_cause_is_accepted() {
        let entries =
            |night: &StoredNight| Vec::from_iter(night.groups().iter().map(|one| one.consequences.len()));
        let runs = ["a/dead+^a/outage kill", "a/dead+^a/outage pause"];
        let led = night(&runs, Setup::default(), None);
        assert_eq!((entries(&led), led.failures.len()), (vec![1], 2));
        for text in [led.terminal(), led.markdown(), led.html(&str::to_owned)] {
            assert!(text.contains("came only with it") && text.contains("accept a/outage"), "{text}");
        }
        assert_eq!(entries(&night(&[runs[0], "a/outage kill"], Setup::default(), None)), [0, 0]);
        let accepted = night(&runs, accepting("a/dead"), None);
        assert_eq!((entries(&accepted), accepted.verdict()), (vec![0, 0], Verdict::Invalid));
    }

    #[test]
    fn two_violations_that_come_together_in_either_order_are_one_entry() {
        let entries = |runs: &[&str]| {
            let night = night(runs, Setup::default(), None);
            Vec::from_iter(night.groups().iter().map(|one| one.consequences.len()))
        };
        assert_eq!(entries(&["a/rule", "a/rule+^^a/lost", "a/lost+^^a/rule+^a/outage"]), [2]);
        assert_eq!(entries(&["a/rule", "a/rule", "a/lost+^^a/rule", "a/lost"]), [0, 0], "it has come alone");
        assert_eq!(
            entries(&["a/outage", "a/outage", "a/dead+^a/outage"]),
            [0, 0],
            "an outage kills no thread"
        );
    }

    #[test]
    fn a_doubt_after_a_failure_needs_a_second_try_only_if_that_failure_is_accepted() {
        let is_asked_for =
            |setup| night(&["a/dead+^a/outage?"], setup, None).terminal().contains("quiet machine");
        assert!(!is_asked_for(Setup::default()) && is_asked_for(accepting("a/dead")));
    }

    #[test]
    fn an_earlier_signature_is_still_known_and_accepted() {
        let before = night(&["crash/old"], Setup::default(), None);
        let today = night(&["crash/new<crash/old"], Setup::default(), Some(&before));
        assert_eq!((today.failures[0].status, today.remembered.len()), (Status::Seen, 1));
        let today = night(&["crash/new<crash/old"], accepting("crash/old"), Some(&before));
        assert!(today.verdict() == Verdict::Valid && today.terminal().contains("write `crash/new  # why`"));
    }

    #[test]
    fn a_line_that_matches_nothing_is_named() {
        let mut setup = accepting("a/gone");
        setup.accepted.extend([accepting("a/known").accepted, accepting("a/known").accepted].concat());
        setup.accepted.push(Accepted { with: ["pause".into()].into(), ..setup.accepted[1].clone() });
        let today = night(&["a/known kill"], setup, None);
        assert_eq!(
            Vec::from_iter(today.unmatched.iter().map(Accepted::head)),
            ["a/gone", "a/known with pause"]
        );
        for text in [today.terminal(), today.markdown(), today.html(&str::to_owned)] {
            assert!(text.contains("matched nothing") && text.contains("a/gone"), "{text}");
        }
        assert!(!night(&["a/known"], accepting("a/known"), None).terminal().contains("matched nothing"));
    }

    #[test]
    fn a_line_with_a_corrected_signature_no_longer_accepts_and_the_night_prints_the_new_one() {
        let today = night(&["a/lost>a/stale kill"], accepting("a/stale"), None);
        assert_eq!(today.verdict(), Verdict::Invalid);
        let text = today.terminal();
        assert!(
            text.contains("`a/stale` no longer accepts") && text.contains("add `a/lost  # why`"),
            "{text}"
        );
        for other in [accepting("a/other"), accepting("a/lost")] {
            assert!(!night(&["a/lost>a/stale kill"], other, None).terminal().contains("no longer"));
        }
    }

    #[test]
    fn a_fault_whose_runs_all_fail_is_named_and_not_green() {
        let mut setup = accepting("a/known");
        setup.possible.faults.insert("membership".into(), BTreeMap::new());
        let mut runs = [&["valid kill"; 9][..], &["harness membership kill"; 2]].concat();
        let broken = night(&runs, setup.clone(), None);
        assert!(
            broken.verdict() == Verdict::Harness
                && broken.terminal().contains("No run has tested `membership`")
        );
        runs.push("valid membership");
        assert_eq!(night(&runs, setup, None).verdict(), Verdict::Valid);
    }

    #[test]
    fn a_failure_is_no_longer_seen_only_after_enough_passed_runs() {
        let first = night(
            &[&["a/lost kill", "a/once delay"][..], &["a/stale pause"; 6]].concat(),
            Setup::default(),
            None,
        );
        let second = night(&["valid pause", "vacuous kill", "valid delay"], Setup::default(), Some(&first));
        let third = night(&["valid pause"; 4], Setup::default(), Some(&second));
        for (night, expected) in [
            (&second, "not tried: a/lost"),
            (&second, "1 run passed, but no run has ever repeated it"),
            (&second, "5 of 5 runs before, and in 0 of 1 run since. 4 more runs must pass"),
            (&third, "no longer seen: a/stale"),
        ] {
            assert!(night.terminal().contains(expected), "{}", night.terminal());
        }
        assert!(!second.terminal().contains("no longer seen"));
    }

    #[test]
    fn a_night_of_drawn_runs_needs_most_of_them_to_be_conclusive() {
        let verdict =
            |runs: &[&str]| night(runs, Setup { is_exploring: true, ..Setup::default() }, None).verdict();
        assert_eq!(verdict(&["valid", "valid", "valid", "harness"]), Verdict::Valid);
        assert_eq!(verdict(&["valid", "harness"]), Verdict::Harness);
        assert_eq!(verdict(&[]), Verdict::Vacuous);
    }
}
