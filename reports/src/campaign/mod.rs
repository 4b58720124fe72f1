//! One night of a campaign: which runs it had, what failed and why, what is new, and how the figures changed.
//!
//! This module starts no run, and only `coverage` reads files. `text` renders a night as Markdown and
//! for the terminal, `page` as HTML.

mod causes;
pub mod coverage;
pub mod earlier;
pub mod earlier_wording;
pub mod failures;
pub mod names;
mod overview;
mod page;
#[cfg(test)]
mod properties;
pub mod signature;
mod situations;
mod stored;
mod text;
pub mod verdict;

use std::collections::BTreeMap;

use rafture_checker::sorting::SharedSort;
use rafture_checker::verdict::Verdict;
use serde::{Deserialize, Serialize};

use crate::fault::FaultSpan;
use crate::measure;
use crate::results::{OutageQuantiles, Results};
use crate::story::Story;
use crate::wording;
use earlier_wording::error_name;
use failures::Status;

pub use page::html;
pub use stored::{Facts, Setup, StoredEntry, StoredNight};
pub use text::{junit, markdown, terminal};

/// The record of one run of a night. It remains when the folder of the run is deleted.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    /// The index of its combination in the whole matrix, from 0.
    pub cell: usize,
    /// The combination in one line. It is the same every night.
    pub title: String,
    /// The seed. Older records have none.
    #[serde(default)]
    pub seed: Option<u64>,
    /// The system under test.
    pub system: String,
    /// The folder of the run below the store. `None` if there is no folder.
    pub run: Option<String>,
    /// The verdict.
    pub verdict: Verdict,
    /// The cause of a verdict other than `valid`.
    pub cause: Option<Cause>,
    /// One sentence that explains the verdict.
    pub sentence: String,
    /// The command that repeats the run.
    pub command: String,
    /// Duration of the whole run, in seconds.
    pub seconds: f64,
    /// The part of it in which clients sent operations. The rest is start, stop, check and report.
    pub driven_s: f64,
    /// Successful operations per second.
    pub throughput: f64,
    /// The outages around all faults.
    pub recovery: OutageQuantiles,
    /// The machine was overloaded, so figures of recovery are not those of the system.
    pub is_overloaded: bool,
}

/// What failures of the same bug probably have in common.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Cause {
    /// The system that failed.
    pub system: String,
    /// The name of the checker that found the failure.
    pub oracle: String,
    /// The name of the violation.
    pub anomaly: String,
    /// The kind of the last fault before the failure. Empty if there was none.
    pub fault: String,
}

/// One night of a campaign, or a shard of it, or several merged shards.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Night {
    /// The name of the campaign.
    pub name: String,
    /// The name of the night. By default, its date.
    pub night: String,
    /// The number of runs in the whole matrix.
    pub cells: usize,
    /// The number of runs that belong to these shards.
    pub share: usize,
    /// The runs, in order of the matrix.
    pub entries: Vec<Entry>,
    /// The planted bugs that the night had to find.
    pub canaries: Vec<Canary>,
    /// Why some runs are missing, if so.
    pub stopped: Option<String>,
    /// The previous night, if there was one.
    pub before: Option<PreviousNight>,
}

/// A planted bug, or a fault that no system survives. A night must find it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Canary {
    /// The id of the planted bug, or the fault as `--faults` takes it.
    pub defect: String,
    /// Whether it was found.
    pub is_found: bool,
    /// The number of runs that searched for it.
    pub tries: usize,
    /// The verdict of the last of these runs, as a sentence.
    pub sentence: String,
    /// The command that repeats the last of these runs.
    pub command: String,
    /// The signatures by which a fault was found. A planted bug is in another program, so it has none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub signatures: Vec<String>,
}

/// What a night needs to know about the previous one.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PreviousNight {
    /// The name of the night.
    pub night: String,
    /// The causes of its failures.
    pub causes: Vec<Cause>,
    /// Its figures, by system.
    pub figures: BTreeMap<String, Figures>,
}

/// Figures of one system in one night: medians over the valid runs on a machine that was not overloaded.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Figures {
    /// The number of runs.
    pub runs: usize,
    /// Median over runs of the median outage.
    pub recovery_p50_ms: Option<f64>,
    /// Median over runs of the 99th percentile of outages.
    pub recovery_p99_ms: Option<f64>,
    /// Median over runs of successful operations per second.
    pub throughput: Option<f64>,
}

/// Runs with the same signature, or with the same cause if they have none.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Group<'a> {
    pub(crate) title: String,
    pub(crate) entries: Vec<&'a Entry>,
    pub(crate) verdict: Verdict,
    pub(crate) status: Option<Status>,
    /// Otherwise these runs prove nothing.
    pub(crate) is_failure: bool,
    pub(crate) sentence: &'a str,
    pub(crate) command: &'a str,
    pub(crate) notes: Vec<String>,
    pub(crate) story: Option<&'a Story>,
    /// Lines of the logs, each after a sentence that counts it.
    pub(crate) quotes: Vec<(String, &'a str)>,
    /// The failures that have only come after this one.
    pub(crate) consequences: Vec<Group<'a>>,
}

impl<'a> Group<'a> {
    /// One of runs that prove nothing, with the sentence and the command of the first.
    fn of(title: String, entries: Vec<&'a Entry>) -> Group<'a> {
        let Entry { verdict, sentence, command, .. } = entries[0];
        let (status, is_failure, notes, story, quotes, consequences) = Default::default();
        Group {
            title,
            verdict: *verdict,
            sentence,
            command,
            entries,
            status,
            is_failure,
            notes,
            story,
            quotes,
            consequences,
        }
    }
}

impl Entry {
    /// The record of a run with results.
    pub fn of(cell: usize, title: String, results: &Results, faults: &[FaultSpan]) -> Entry {
        Entry {
            cell,
            title,
            seed: Some(results.seed),
            system: results.system.clone(),
            run: Some(format!("{}/{}", results.name, results.run)),
            verdict: results.verdict,
            cause: (results.verdict != Verdict::Valid).then(|| Cause::of(results, faults)),
            sentence: wording::verdict_sentence(results),
            command: results.command.clone(),
            seconds: results.seconds,
            driven_s: results.driven_s(),
            throughput: results.throughput,
            recovery: results.recovery.all,
            is_overloaded: results.is_overloaded(),
        }
    }

    /// The record of a run without results, because the test suite failed.
    pub fn broken(
        cell: usize,
        title: String,
        system: &str,
        message: String,
        command: String,
        seconds: f64,
    ) -> Entry {
        let (anomaly, fault) = (error_name(&message), String::new());
        let cause = Cause { system: system.into(), oracle: Verdict::Harness.to_string(), anomaly, fault };
        Entry {
            cell,
            title,
            seed: None,
            system: system.into(),
            run: None,
            verdict: Verdict::Harness,
            cause: Some(cause),
            sentence: message,
            command,
            seconds,
            driven_s: 0.0,
            throughput: 0.0,
            recovery: OutageQuantiles::default(),
            is_overloaded: false,
        }
    }

    fn counts_for_figures(&self) -> bool {
        self.verdict == Verdict::Valid && !self.is_overloaded && self.driven_s > 0.0
    }

    /// Whether the run says something about the system, if none of its violations is accepted.
    pub fn is_conclusive(&self) -> bool {
        verdict::is_conclusive(self.verdict)
    }

    /// Whether the run counts as a failure.
    pub fn is_failure(&self) -> bool {
        matches!(self.verdict, Verdict::Invalid | Verdict::Harness)
    }
}

impl Cause {
    /// The cause of a run's verdict.
    pub fn of(results: &Results, faults: &[FaultSpan]) -> Cause {
        let (oracle, anomaly, time_ns) = violation(results);
        let time_ns = time_ns.unwrap_or(u64::MAX);
        let is_earlier = |fault: &&FaultSpan| fault.applied_ns.is_some_and(|applied| applied <= time_ns);
        let fault = match results.verdict {
            Verdict::Invalid => faults.iter().filter(is_earlier).max_by_key(|fault| fault.applied_ns),
            _ => None,
        };
        let fault = fault.map(|fault| fault.kind.clone()).unwrap_or_default();
        Cause { system: results.system.clone(), oracle, anomaly, fault }
    }
}

/// The checker, the name of the violation, and the time of the violation in nanoseconds.
fn violation(results: &Results) -> (String, String, Option<u64>) {
    if let Some((oracle, failure)) = results.failures().into_iter().next() {
        let ends =
            failure.operations.iter().map(|operation| operation.completed_ns.unwrap_or(operation.invoked_ns));
        return (oracle.into(), failure.anomaly.to_string(), ends.max());
    }
    if results.verdict == Verdict::Harness {
        return (results.verdict.to_string(), error_name(&wording::verdict_sentence(results)), None);
    }
    let worst = results.checkers.iter().find(|(_, checker)| checker.verdict == results.verdict);
    let Some((oracle, checker)) = worst else {
        return (results.verdict.to_string(), results.reasons.first().cloned().unwrap_or_default(), None);
    };
    let name = checker.broken_rules().next().and_then(|rule| rule.name);
    // A sentence without a name has numbers that differ from run to run, so the checker alone identifies the cause.
    (oracle.clone(), name.unwrap_or_default(), None)
}

impl std::fmt::Display for Cause {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(if self.anomaly.is_empty() { &self.oracle } else { &self.anomaly })?;
        if !self.fault.is_empty() {
            write!(f, " after `{}`", self.fault)?;
        }
        write!(f, " ({}, {})", self.system, self.oracle)
    }
}

impl Night {
    /// The worst verdict of all runs. It is `vacuous` if a planted bug was not found.
    pub fn verdict(&self) -> Verdict {
        let is_canary_missed = self.canaries.iter().any(|canary| !canary.is_found);
        let is_empty = self.entries.is_empty() && self.share > 0;
        let night = if is_canary_missed || is_empty { Verdict::Vacuous } else { Verdict::Valid };
        Verdict::worst(self.entries.iter().map(|entry| entry.verdict).chain([night]))
    }

    /// The failures by cause. The worst verdicts come first, then the most frequent causes.
    fn groups(&self, is_wanted: impl Fn(&Entry) -> bool) -> Vec<Group<'_>> {
        let mut groups: BTreeMap<_, Vec<&Entry>> = BTreeMap::new();
        for entry in self.entries.iter().filter(|entry| is_wanted(entry)) {
            if let Some(cause) = &entry.cause {
                groups.entry((cause, entry.verdict)).or_default().push(entry);
            }
        }
        let status = |cause: &Cause| {
            Some(if self.before.as_ref()?.causes.contains(cause) { Status::Seen } else { Status::New })
        };
        let mut groups: Vec<Group<'_>> = groups
            .into_iter()
            .map(|((cause, _), entries)| {
                let title = match entries[0].verdict {
                    // The cause has lost the numbers and the end of its sentence.
                    Verdict::Harness => format!("the test did not work ({})", cause.system),
                    _ => cause.to_string(),
                };
                Group {
                    is_failure: entries[0].is_conclusive(),
                    status: status(cause),
                    ..Group::of(title, entries)
                }
            })
            .collect();
        groups
            .order_by_key(|group| (std::cmp::Reverse(group.verdict), std::cmp::Reverse(group.entries.len())));
        groups
    }

    /// Causes of the previous night that did not occur again.
    pub(crate) fn gone(&self) -> Vec<&Cause> {
        let now: Vec<&Cause> = self.entries.iter().filter_map(|entry| entry.cause.as_ref()).collect();
        let before = self.before.iter().flat_map(|before| &before.causes);
        before.filter(|cause| !now.contains(cause)).collect()
    }

    /// Whether clients have sent operations in real time. Searches in the simulator have no recovery and no throughput.
    fn has_load(&self) -> bool {
        self.entries.iter().any(|entry| entry.driven_s > 0.0)
    }

    pub(crate) fn figures(&self) -> BTreeMap<String, Figures> {
        let mut systems: BTreeMap<String, Vec<&Entry>> = BTreeMap::new();
        for entry in &self.entries {
            if entry.counts_for_figures() {
                systems.entry(entry.system.clone()).or_default().push(entry);
            }
        }
        let median = |values: &mut dyn Iterator<Item = f64>| measure::median(&values.collect::<Vec<f64>>());
        let figures = |entries: Vec<&Entry>| Figures {
            runs: entries.len(),
            recovery_p50_ms: median(&mut entries.iter().filter_map(|entry| entry.recovery.p50_ms)),
            recovery_p99_ms: median(&mut entries.iter().filter_map(|entry| entry.recovery.p99_ms)),
            throughput: median(&mut entries.iter().map(|entry| entry.throughput)),
        };
        systems.into_iter().map(|(system, entries)| (system, figures(entries))).collect()
    }

    /// What the next night needs to know about this one.
    pub fn as_previous(&self) -> PreviousNight {
        let causes =
            self.groups(|_| true).into_iter().filter_map(|group| group.entries[0].cause.clone()).collect();
        PreviousNight { night: self.night.clone(), causes, figures: self.figures() }
    }

    pub(crate) fn count(&self, verdict: Verdict) -> usize {
        self.entries.iter().filter(|entry| entry.verdict == verdict).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;

    fn entry(cell: usize, verdict: Verdict, cause: Option<(&str, &str)>) -> Entry {
        let results = sample::results();
        let cause = cause.map(|(anomaly, fault)| Cause {
            system: "rafture".into(),
            oracle: "linearizability".into(),
            anomaly: anomaly.into(),
            fault: fault.into(),
        });
        Entry { verdict, cause, ..Entry::of(cell, format!("register · run {}", cell + 1), &results, &[]) }
    }

    pub(super) fn night(entries: Vec<Entry>) -> Night {
        Night {
            name: "nightly".into(),
            night: "20261126T020000".into(),
            cells: 8,
            share: 8,
            entries,
            canaries: Vec::new(),
            stopped: None,
            before: None,
        }
    }

    fn failing() -> Night {
        night(vec![
            entry(0, Verdict::Valid, None),
            entry(1, Verdict::Invalid, Some(("stale read", "partition"))),
            entry(2, Verdict::Invalid, Some(("lost update", "kill"))),
            entry(3, Verdict::Invalid, Some(("stale read", "partition"))),
            entry(4, Verdict::Vacuous, Some(("", ""))),
        ])
    }

    #[test]
    fn failures_with_one_cause_are_one_group_and_the_worst_group_comes_first() {
        let night = failing();
        let groups: Vec<(String, usize)> =
            night.groups(|_| true).iter().map(|group| (group.title.clone(), group.entries.len())).collect();
        assert_eq!(
            groups,
            [
                ("stale read after `partition` (rafture, linearizability)".to_owned(), 2),
                ("lost update after `kill` (rafture, linearizability)".to_owned(), 1),
                ("linearizability (rafture, linearizability)".to_owned(), 1),
            ]
        );
        assert_eq!(night.verdict(), Verdict::Invalid);
    }

    #[test]
    fn a_night_shows_new_and_fixed_causes_and_changed_figures() {
        let mut before = failing();
        before.night = "20261125T020000".into();
        let mut night = night(vec![
            Entry {
                recovery: OutageQuantiles { p50_ms: Some(504.0), ..Default::default() },
                ..entry(0, Verdict::Valid, None)
            },
            entry(1, Verdict::Invalid, Some(("stale read", "partition"))),
            entry(2, Verdict::Invalid, Some(("dirty read", "clock"))),
        ]);
        assert!(
            night.groups(|_| true).iter().all(|group| group.status.is_none()),
            "without a previous night, nothing is new or known"
        );
        night.before = Some(before.as_previous());
        let new: Vec<_> = night.groups(|_| true).iter().map(|group| group.status).collect();
        assert_eq!(new, [Some(Status::New), Some(Status::Seen)], "dirty read is new, stale read is not");
        let gone: Vec<String> = night.gone().iter().map(|cause| cause.anomaly.clone()).collect();
        assert_eq!(gone, ["lost update", ""]);
        let text = markdown(&night);
        assert!(text.contains("| **new** |") && text.contains("| known |"), "{text}");
        assert!(text.contains("outage +100 %"), "{text}");
        assert!(text.contains("not seen since 20261125T020000: lost update after"), "{text}");
    }

    #[test]
    fn a_night_pools_its_recovery_times_and_compares_them_only_with_recovery_times() {
        let results = sample::results();
        let stored = |results: Option<&Results>, before: Option<&StoredNight>| {
            let entries: Vec<Entry> = (0..10).map(|cell| entry(cell, Verdict::Valid, None)).collect();
            let files: Vec<_> =
                entries.iter().map(|entry| StoredEntry::new(entry.clone(), results)).collect();
            let night = Night { before: before.map(|before| before.night.as_previous()), ..night(entries) };
            let file = serde_json::to_string(&StoredNight::new(night, &files, before, Setup::default()))
                .expect("plain data");
            serde_json::from_str::<StoredNight>(&file).expect("a night")
        };
        let first = stored(Some(&results), Some(&stored(None, None)));
        let text = first.markdown();
        assert!(
            text.contains("| rafture | 10 | 10 | 251 ms | 251 ms | 251 ms | 469 | ok/s +0 % |"),
            "{text}"
        );
        assert!(stored(Some(&results), Some(&first)).terminal().contains("median recovery +0 %"));
    }

    #[test]
    fn failed_runs_and_runs_on_an_overloaded_machine_do_not_count_for_figures() {
        let mut entries = failing().entries;
        entries.push(Entry { is_overloaded: true, ..entry(5, Verdict::Valid, None) });
        let night = night(entries);
        assert_eq!(night.figures()["rafture"].runs, 1);
        assert!(
            markdown(&night).contains("1 of 6 comparable runs do not count for recovery and throughput"),
            "{}",
            markdown(&night)
        );
    }

    #[test]
    fn a_night_without_runs_or_with_a_missed_canary_is_vacuous() {
        let mut calm = night(vec![entry(0, Verdict::Valid, None)]);
        assert_eq!(calm.verdict(), Verdict::Valid);
        calm.canaries.push(Canary {
            defect: "read-local".into(),
            is_found: false,
            tries: 3,
            sentence: "All is well.".into(),
            command: "rafture run --defect read-local".into(),
            signatures: Vec::new(),
        });
        assert_eq!(calm.verdict(), Verdict::Vacuous);
        assert!(
            markdown(&calm).contains("3 runs did not find the planted bug `read-local`"),
            "{}",
            markdown(&calm)
        );
        calm.canaries[0].defect = "amnesia@all".into();
        assert!(markdown(&calm).contains("did not find the fault `amnesia@all`"), "{}", markdown(&calm));
        assert_eq!(night(Vec::new()).verdict(), Verdict::Vacuous);
    }

    #[test]
    fn a_stopped_night_says_so_and_its_tests_have_the_names_of_other_nights() {
        let complete = failing();
        let stopped = Night {
            share: 8,
            stopped: Some("The time budget of 8h is used up".into()),
            entries: failing().entries.into_iter().map(|entry| Entry { seed: Some(99), ..entry }).collect(),
            ..failing()
        };
        let said =
            "Stopped after 5 of 8 runs: 3 invalid, 1 vacuous, 1 valid. The time budget of 8h is used up.";
        for text in [terminal(&stopped), markdown(&stopped), junit(&stopped), html(&stopped, &str::to_owned)]
        {
            assert!(text.contains(said), "{text}");
        }
        let names = |night: &Night| -> Vec<String> {
            let xml = junit(night);
            let names = xml.split(r#"<testcase name=""#).skip(1).filter_map(|rest| rest.split('"').next());
            names.map(str::to_owned).collect()
        };
        assert_eq!(names(&stopped), names(&complete));
        assert_eq!(names(&stopped)[..2], ["all runs were made", "register · run 1"]);
        assert!(junit(&stopped).contains(r#"<property name="seed" value="99"/>"#));
    }

    #[test]
    fn a_long_night_with_one_vacuous_run_names_no_failure() {
        let vacuous = entry(0, Verdict::Vacuous, Some(("no fault took effect", "")));
        let entries = (1..1200).map(|cell| entry(cell, Verdict::Valid, None)).chain([vacuous]).collect();
        let night = Night { cells: 1200, share: 1200, ..night(entries) };
        let setup = Setup { is_exploring: true, ..Setup::default() };
        let stored = StoredNight::new(night, &[], None, setup);
        assert!(stored.markdown().contains("### Runs that prove nothing\n\n| cause |"));
        let page = stored.html(&str::to_owned);
        assert!(page.contains("1,200 runs: 1 vacuous, 1,199 valid."));
        assert!(page.contains("1 run proved nothing") && !page.contains("Each failure"));
    }

    #[test]
    fn texts_of_systems_cannot_become_markup() {
        let hostile = "<img src=x onerror=alert(1)> | `x`\n# heading\u{1b}[2J";
        let message = Entry::broken(0, hostile.into(), "etcd", hostile.into(), hostile.into(), 1.0);
        let night = night(vec![message]);
        let text = markdown(&night);
        for bad in ["\n# heading", "\u{1b}"] {
            assert!(!text.contains(bad) && !terminal(&night).contains(bad), "{bad:?} in {text}");
        }
        let page = html(&night, &|run| format!("../{run}"));
        assert!(!page.contains("<img") && !page.contains('\u{1b}'), "{page}");
        // Inside code, nothing is markup.
        let outside_of = |text: String, fence| text.split(fence).step_by(2).collect::<String>();
        let outside = ["```", "``", "`"].into_iter().fold(text.clone(), outside_of);
        assert!(!outside.contains("<img"), "{outside}");
        let fences = text.lines().filter(|line| line.trim_start().starts_with("```")).count();
        assert_eq!(fences, 2, "{text}");
    }
}
