//! Judges the attempts of the benchmark, and writes their part of the page.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use rafture_checker::verdict::Verdict;
use rafture_reports::counted;
use rafture_reports::measure::median;
use rafture_reports::text_drawing::plain;

use super::Part;
use super::attempts::{Attempt, Attempts, Kind};
use super::benchmark::Skipped;
use super::bugs::{Aim, Row};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// A search has its signature, and the good version is clean of it for at least as long.
    Found,
    /// The same, but only as a warning. A search with default flags passes, so the bug does not count as found.
    Warned,
    /// Only a written case or schedule shows it.
    Reproduced,
    /// A search has its signature, but the good version has not been searched for as long.
    Unconfirmed,
    /// The good version has the signature too.
    Mistaken,
    Missed,
    NotSearched,
}

/// What the store has about one bug.
struct Evidence {
    searches: Vec<Attempt>,
    good_search: Option<Attempt>,
    written: Option<Attempt>,
    good_case: Option<Attempt>,
    has_good: bool,
    is_warning: bool,
}

impl Evidence {
    fn of(row: Row<'_>, attempts: &Attempts<'_>) -> Evidence {
        let stored = |kind| attempts.task(row, kind)?.stored().filter(Attempt::counts);
        Evidence {
            searches: attempts.series(row, Kind::Search),
            good_search: stored(Kind::GoodSearch),
            written: stored(Kind::Written),
            good_case: stored(Kind::GoodCase),
            has_good: row.bug.good.is_some(),
            is_warning: row.bug.warning,
        }
    }

    /// The searches that have found it within the time for which the good version is clean.
    fn finds(&self) -> impl Iterator<Item = &Attempt> {
        let clean = if self.has_good {
            self.good_search.as_ref().map_or(-1.0, |good| good.seconds)
        } else {
            f64::MAX
        };
        self.searches.iter().filter(move |search| search.find.is_some() && search.seconds <= clean)
    }

    fn outcome(&self) -> Outcome {
        let shows = |attempt: &Attempt| attempt.find.is_some();
        let is_written = self.written.iter().any(shows) && (!self.has_good || self.good_case.is_some());
        if self.good_search.iter().chain(&self.good_case).any(shows) {
            Outcome::Mistaken
        } else if self.finds().next().is_some() {
            if self.is_warning { Outcome::Warned } else { Outcome::Found }
        } else if self.searches.iter().any(shows) {
            Outcome::Unconfirmed
        } else if is_written {
            Outcome::Reproduced
        } else if self.searches.iter().any(Attempt::counts) {
            Outcome::Missed
        } else {
            Outcome::NotSearched
        }
    }

    /// The cells `result` and `good version clean for`.
    fn cells(&self) -> [String; 2] {
        let outcome = self.outcome();
        let seconds: Vec<f64> = self.finds().map(|search| search.processor_seconds).collect();
        let mut result = vec![match outcome {
            Outcome::Found => format!("**found** {} of {}", seconds.len(), self.searches.len()),
            Outcome::Warned => format!("only a warning, in {} of {}", seconds.len(), self.searches.len()),
            Outcome::Reproduced => "reproduced".into(),
            Outcome::Unconfirmed => "not confirmed".into(),
            Outcome::Mistaken | Outcome::Missed => "missed".into(),
            Outcome::NotSearched => "not searched".into(),
        }];
        let time = median(&seconds).filter(|_| outcome == Outcome::Found).map(time);
        result.extend(time.map(|time| if seconds.len() > 1 { time + " (median)" } else { time }));
        let find = self.searches.iter().chain(&self.written).find_map(|attempt| attempt.find.as_ref());
        result.extend(find.map(|find| cell(&find.check)));
        let good = match outcome {
            Outcome::Mistaken => "has the signature too".into(),
            Outcome::Reproduced if self.has_good => "the case".into(),
            _ => self.good_search.as_ref().map(length).unwrap_or_default(),
        };
        [result.join(", "), good]
    }

    /// What was tried in vain.
    fn tried(&self) -> String {
        let searches = self.searches.iter().filter(|search| search.find.is_none()).map(length);
        let searches = searches.collect::<Vec<_>>().join(" and ");
        if searches.is_empty() { searches } else { format!(" Searched for {searches}.") }
    }
}

fn time(seconds: f64) -> String {
    match seconds {
        ..10.0 => format!("{seconds:.1} s"),
        ..120.0 => format!("{seconds:.0} s"),
        _ => format!("{:.0} min", (seconds / 60.0).floor()),
    }
}

pub(super) fn length(attempt: &Attempt) -> String {
    let Attempt { seconds, runs, verdicts, .. } = *attempt;
    match runs {
        0 => time(seconds),
        _ if verdicts == runs => format!("{} ({})", time(seconds), counted(runs, "run")),
        _ => format!("{} ({verdicts} of {} with a verdict)", time(seconds), counted(runs, "run")),
    }
}

/// Text that stays text in a table.
pub(super) fn cell(text: &str) -> String {
    plain(text).replace('|', "\\|").replace('<', "&lt;").replace('[', "\\[")
}

/// The part of the page, and the verdict. `skipped` has the reason for each bug that this machine could not try.
pub(super) fn table(rows: &[Row<'_>], attempts: &Attempts<'_>, skipped: &Skipped) -> Part {
    let judged: Vec<(Row<'_>, Evidence)> =
        rows.iter().map(|&row| (row, Evidence::of(row, attempts))).collect();
    let mut page = String::new();
    for has_good in [true, false] {
        let part: Vec<_> = judged.iter().filter(|(_, evidence)| evidence.has_good == has_good).collect();
        if part.is_empty() {
            continue;
        }
        let outcomes: Vec<_> = part.iter().map(|(row, evidence)| (*row, evidence.outcome())).collect();
        page.push_str(&head(has_good, &outcomes));
        part.iter().for_each(|(row, evidence)| page.push_str(&line(*row, evidence)));
        page.push('\n');
    }
    page.push_str("`cargo xtask record BUG` measures one row.\n");
    let notes: String = judged.iter().filter_map(|(row, evidence)| note(*row, evidence, skipped)).collect();
    if !notes.is_empty() {
        let _ = write!(page, "\n### Misses and remarks\n\n{notes}");
    }
    (page, verdict(&judged))
}

/// The counts of one table, and its heading.
fn head(has_good: bool, outcomes: &[(Row<'_>, Outcome)]) -> String {
    let with = |wanted| outcomes.iter().filter(move |(_, outcome)| *outcome == wanted).map(|(row, _)| row);
    let systems: BTreeSet<&str> = with(Outcome::Found).map(|row| row.system.name.as_str()).collect();
    let [default, masked, aimed] = [Aim::Default, Aim::Masked, Aim::Aimed]
        .map(|aim| with(Outcome::Found).filter(|row| row.aim() == aim).count());
    let warnings = match with(Outcome::Warned).count() {
        0 => String::new(),
        count => format!(" A search only warns of {count} more."),
    };
    format!(
        "Of the bugs that have {} fixed version, rafture finds **{} of {}**, in {}: **{default} without masks**, {masked} with other bugs masked,\n\
         and {aimed} with aimed runs.{warnings} A written schedule reproduces {} more. Not searched for, but part of the total: {}.\n\n\
         | bug | versions | what goes wrong | search | result, CPU time, check | good version clean for |\n\
         |---|---|---|---|---|---|\n",
        if has_good { "a" } else { "no" },
        with(Outcome::Found).count(),
        outcomes.len(),
        counted(systems.len() as u64, "system"),
        with(Outcome::Reproduced).count(),
        with(Outcome::NotSearched).count(),
    )
}

fn line(row: Row<'_>, evidence: &Evidence) -> String {
    format!("{} | {} |\n", first_cells(row), evidence.cells().join(" | "))
}

/// The cells that do not depend on the attempts.
fn first_cells(row: Row<'_>) -> String {
    let bug = row.bug;
    let versions = bug.good.as_ref().map_or_else(|| bug.bad.clone(), |good| format!("{} → {good}", bug.bad));
    let aim = match row.aim() {
        _ if bug.signature.is_none() => "–",
        Aim::Default => "default",
        Aim::Masked => "masked",
        Aim::Aimed => "aimed",
    };
    let mark = if bug.warning { ", warning" } else { "" };
    let source = plain(&bug.source).replace(')', "%29").replace('|', "%7C").replace(' ', "%20");
    format!("| `{}` | {versions} | [{}]({source}) | {aim}{mark}", bug.id, cell(&bug.what))
}

fn note(Row { bug, .. }: Row<'_>, evidence: &Evidence, skipped: &Skipped) -> Option<String> {
    let mut note = String::new();
    if !matches!(evidence.outcome(), Outcome::Found | Outcome::Warned) {
        note.extend(
            skipped
                .get(bug.id.as_str())
                .map(|reason| format!(" Skipped: {}.", cell(reason.trim_end_matches('.')))),
        );
        note.extend(bug.missed.iter().map(|reason| {
            let (first, rest) = reason.split_at_checked(1).unwrap_or(("", reason));
            format!(" {}{}.", cell(&first.to_uppercase()), cell(rest.trim_end_matches('.')))
        }));
        note.push_str(&evidence.tried());
    }
    note.extend(
        bug.without.iter().map(|checks| format!(" Its searches have `--without {}`.", plain(checks))),
    );
    (!note.is_empty()).then(|| format!("- `{}`:{note}\n", bug.id))
}

/// A bug with a reason in `missed` is not expected. If no bug was searched, nothing is proven.
fn verdict(judged: &[(Row<'_>, Evidence)]) -> Verdict {
    let tried = judged.iter().filter(|(_, evidence)| evidence.outcome() != Outcome::NotSearched);
    let verdicts: Vec<Verdict> = tried
        .map(|(row, evidence)| match evidence.outcome() {
            _ if row.bug.missed.is_some() => Verdict::Valid,
            Outcome::Found | Outcome::Warned | Outcome::Reproduced => Verdict::Valid,
            Outcome::Mistaken => Verdict::Invalid,
            Outcome::Unconfirmed | Outcome::Missed | Outcome::NotSearched => Verdict::Unknown,
        })
        .collect();
    if verdicts.is_empty() { Verdict::Vacuous } else { Verdict::worst(verdicts) }
}

#[cfg(test)]
mod tests {
    use super::super::attempts::Find;
    use super::super::bugs;
    use super::*;

    /// The store behind the page is not in the repository. So the results are read from its tables, and the counts must follow from them.
    #[test]
    fn the_track_record_has_every_bug_and_its_counts_follow_from_its_rows() {
        let (page, systems) =
            (include_str!("../../../benches/published-bugs.md"), bugs::systems(&[]).expect("the files"));
        let (mut nights, mut aimed, mut simulated) = (Vec::new(), Vec::new(), Vec::new());
        for Row { bug, .. } in bugs::rows(&systems).into_iter().filter(|row| !row.bug.is_regression()) {
            let id = format!("| `{}` |", bug.id);
            let line = page.lines().find(|line| line.ends_with(&id)).expect(&id);
            assert!(line.contains(&bug.source), "{line}");
            let if_fixed = |result| bug.good.as_ref().map(|_| result);
            match Vec::from_iter(line.split(" | "))[2..] {
                [night, runs, _] => {
                    nights.extend((night != "–").then_some(night));
                    aimed.extend(if_fixed(runs));
                }
                [result, _] => simulated.extend(if_fixed(result)),
                _ => panic!("{line}"),
            }
        }
        for (results, is_in_readme) in [(nights, true), (aimed, false), (simulated, true)] {
            let found = results.iter().filter(|result| result.starts_with("**found**")).count();
            let claim = format!("**{found} of the {}**", results.len());
            assert!(include_str!("../../../docs/track-record.md").contains(&claim), "{claim}");
            assert!(!is_in_readme || include_str!("../../../README.md").contains(&claim), "{claim}");
        }
    }

    #[test]
    fn a_find_counts_only_if_the_good_version_is_clean_for_as_long() {
        let find = Find { check: "vote".into(), sentence: String::new(), command: String::new(), case: None };
        let shows = |seconds| Some(Attempt::simulated(seconds, Some(find.clone())));
        let clean = |seconds| Some(Attempt::simulated(seconds, None));
        for (search, good_search, written, good_case, outcome) in [
            (shows(9.0), clean(10.0), None, clean(0.0), Outcome::Found),
            (shows(11.0), clean(10.0), None, clean(0.0), Outcome::Unconfirmed),
            (shows(9.0), None, None, None, Outcome::Unconfirmed),
            (shows(1.0), shows(10.0), None, clean(0.0), Outcome::Mistaken),
            (shows(9.0), clean(10.0), None, shows(0.0), Outcome::Mistaken),
            (clean(10.0), None, shows(0.0), clean(0.0), Outcome::Reproduced),
            (clean(10.0), None, shows(0.0), shows(0.0), Outcome::Mistaken),
            (clean(10.0), None, shows(0.0), None, Outcome::Missed),
            (None, None, None, None, Outcome::NotSearched),
        ] {
            let evidence = Evidence {
                searches: Vec::from_iter(search),
                good_search,
                written,
                good_case,
                has_good: true,
                is_warning: false,
            };
            assert_eq!(evidence.outcome(), outcome, "{:?}", evidence.cells());
            let warned = if outcome == Outcome::Found { Outcome::Warned } else { outcome };
            assert_eq!(Evidence { is_warning: true, ..evidence }.outcome(), warned);
        }
    }
}
