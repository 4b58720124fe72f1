//! The part of the page that says which bugs the nights have found. Regressions also have a column for their aimed runs.

use std::fmt::Write as _;

use rafture_checker::verdict::Verdict;

use super::Part;
use super::attempts::{Attempt, Attempts, Kind};
use super::benchmark::Skipped;
use super::bugs::Row;
use super::table::{cell, length};

/// The rows are all regressions, or all published bugs.
pub(super) fn table(rows: &[Row<'_>], attempts: &Attempts<'_>, skipped: &Skipped) -> Part {
    let (mut lines, mut verdicts, mut outcomes) = (String::new(), Vec::new(), Vec::new());
    for &row in rows {
        let (bug, nights) = (row.bug, attempts.series(row, Kind::Night));
        let is_found = 2 * nights.iter().filter(|night| night.find.is_some()).count() > nights.len();
        if !nights.is_empty() {
            outcomes.push((bug.held_out, is_found));
            verdicts.push(if is_found { Verdict::Valid } else { Verdict::Unknown });
        }
        let middle = if bug.is_regression() {
            let aimed = aimed_run(row, attempts);
            verdicts.extend(aimed.map(|(_, verdict)| verdict));
            format!("{} | {}", cell(&bug.what), aimed.map_or("–", |(text, _)| text))
        } else {
            bug.bad.clone()
        };
        let skipped = skipped.get(&bug.id).map(|reason| format!("skipped: {}", cell(reason)));
        let results = nights.iter().map(result).chain(skipped).reduce(|all, next| format!("{all}; {next}"));
        let mark = if bug.held_out { " (held out)" } else { "" };
        let _ = writeln!(lines, "| `{}`{mark} | {middle} | {} |", bug.id, results.as_deref().unwrap_or("–"));
    }
    let heading = match rows[0].bug.is_regression() {
        true => "| regression | mistake | aimed run | nights |\n|---|---|---|---|",
        false => "| bug | version | nights |\n|---|---|---|",
    };
    let verdict = if verdicts.is_empty() { Verdict::Vacuous } else { Verdict::worst(verdicts) };
    (format!("{}{heading}\n{lines}", counts(&outcomes)), verdict)
}

/// Each outcome says whether its bug is held out, and whether it was found.
fn counts(outcomes: &[(bool, bool)]) -> String {
    let share = |only_held_out: bool| {
        let all = outcomes.iter().filter(|(is_held_out, _)| *is_held_out || !only_held_out);
        let (found, total) = (all.clone().filter(|(_, is_found)| *is_found).count(), all.count());
        (total > 0).then(|| format!("**{found} of {total}**"))
    };
    let held_out =
        share(true).map(|share| format!(", and {share} of those that are held out")).unwrap_or_default();
    let sentences = |share| {
        format!(
            "The nights find {share}{held_out}. A bug counts if more than half of its nights find it.\n\n"
        )
    };
    share(false).map(sentences).unwrap_or_default()
}

fn result(night: &Attempt) -> String {
    match &night.find {
        Some(find) => format!("after {:.0} s, `{}`", night.seconds, cell(&find.check)),
        None => format!("**missed** in {}", length(night)),
    }
}

/// `None` until the store has all attempts that decide it.
fn aimed_run(row: Row<'_>, attempts: &Attempts<'_>) -> Option<(&'static str, Verdict)> {
    let fails = |kind| Some(attempts.task(row, kind)?.stored().filter(Attempt::counts)?.find.is_some());
    Some(if !fails(Kind::Written)? {
        ("does not show it", Verdict::Unknown)
    } else if fails(Kind::GoodCase)? {
        ("also fails without the edit", Verdict::Invalid)
    } else {
        ("shows it", Verdict::Valid)
    })
}
