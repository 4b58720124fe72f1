//! The part of the page that says which bugs the nights have found. Regressions also have a column for their aimed runs.

use std::fmt::Write as _;

use rafture_checker::verdict::Verdict;

use super::Part;
use super::attempts::{Attempt, Attempts, Kind};
use super::benchmark::Skipped;
use super::bugs::Row;
use super::table::{cell, length};

/// What most nights for a bug have shown.
struct Outcome {
    is_held_out: bool,
    is_found: bool,
    /// It is also found without the runs that ended after the budget.
    is_in_time: bool,
}

/// The rows are all regressions, or all published bugs.
pub(super) fn table(rows: &[Row<'_>], attempts: &Attempts<'_>, skipped: &Skipped) -> Part {
    let (mut lines, mut verdicts, mut outcomes) = (String::new(), Vec::new(), Vec::new());
    for &row in rows {
        let (bug, nights) = (row.bug, attempts.series(row, Kind::Night));
        let most = |holds: fn(&&Attempt) -> bool| 2 * nights.iter().filter(holds).count() > nights.len();
        let is_found = most(|night| night.find.is_some());
        if !nights.is_empty() {
            let is_in_time = most(|night| night.find.is_some() && !night.is_late);
            outcomes.push(Outcome { is_held_out: bug.held_out, is_found, is_in_time });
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

fn counts(outcomes: &[Outcome]) -> String {
    let share = |among: fn(&&Outcome) -> bool, counts: fn(&&Outcome) -> bool| {
        let all = outcomes.iter().filter(among);
        let (found, total) = (all.clone().filter(counts).count(), all.count());
        (total > 0).then(|| format!("**{found} of {total}**"))
    };
    let Some(found) = share(|_| true, |one| one.is_found) else { return String::new() };
    let held_out = share(|one| one.is_held_out, |one| one.is_found)
        .map(|share| format!(", and {share} of those that are held out"));
    let in_time = share(|_| true, |one| one.is_in_time)
        .filter(|in_time| *in_time != found)
        .map(|share| format!(" Without the runs that ended after the budget, they find {share}."));
    format!(
        "The nights find {found}{}. A bug counts if more than half of its nights find it.{}\n\n",
        held_out.unwrap_or_default(),
        in_time.unwrap_or_default()
    )
}

fn result(night: &Attempt) -> String {
    match &night.find {
        Some(find) => {
            let late = if night.is_late { " (**late**)" } else { "" };
            format!("after {:.0} s{late}, `{}`", night.seconds, cell(&find.check))
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finds_after_the_budget_get_a_count_of_their_own() {
        let outcome = |(is_found, is_in_time)| Outcome { is_held_out: false, is_found, is_in_time };
        let with_late = counts(&[(true, true), (true, false), (false, false)].map(outcome));
        assert!(with_late.contains("nights find **2 of 3**."), "{with_late}");
        assert!(with_late.contains("after the budget, they find **1 of 3**."), "{with_late}");
        assert!(!counts(&[(true, true), (false, false)].map(outcome)).contains("budget"));
    }
}
