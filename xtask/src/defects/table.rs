//! The results of searches for each planted bug: for the terminal, as JSON, and as a Markdown page.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use clap::ValueEnum;
use rafture::for_xtask::{OutputKind, as_started};
use rafture_checker::verdict::Verdict;
use rafture_nemesis::duration::Span;
use rafture_node::rules::Defect;
use rafture_reports::counted;
use rafture_reports::measure::median;
use serde_json::{Value, json};

use super::CORRECT;
use super::search::{Found, Searched};

pub(super) const PAGE: OutputKind = OutputKind {
    flag: "--output",
    starts: &["# How soon planted bugs are found\n"],
    is_own: |page| page.contains(" defects measure` wrote this page"),
};

const INTRODUCTION: &str = "\
# How soon planted bugs are found

`cargo xtask defects measure` wrote this page. `benches/planted-bugs.md` explains the methods and the columns.
";

/// All searches for one bug, with the same method and budget.
pub(super) struct Row<'t> {
    defect: &'static Defect,
    searches: Vec<&'t Searched>,
}

impl<'t> Row<'t> {
    /// One row for each bug that has searches, in the order of the list.
    pub(super) fn all(searches: &[&'t Searched]) -> Vec<Row<'t>> {
        let row = |defect: &'static Defect| {
            let mut searches: Vec<&Searched> =
                searches.iter().copied().filter(|search| search.task.id == defect.id).collect();
            searches.sort_by_key(|search| search.task.seed);
            (!searches.is_empty()).then_some(Row { defect, searches })
        };
        Defect::listed().chain([&Defect::ALL_LEGAL, &CORRECT]).filter_map(row).collect()
    }

    /// `invalid` after a false positive, and `vacuous` if no run proved anything. A bug that was missed is only a figure.
    pub(super) fn verdict(&self) -> Verdict {
        match self.findings().count() {
            0 if self.searches.iter().all(|search| search.valid_runs == 0) => Verdict::Vacuous,
            1.. if !self.defect.is_bug() => Verdict::Invalid,
            _ => Verdict::Valid,
        }
    }

    pub(super) fn json(&self) -> Value {
        let smallest = self.smallest();
        json!({
            "id": self.defect.id,
            "tier": self.defect.tier,
            "found": self.findings().count(),
            "seeds": self.searches.len(),
            "median_s": self.median(|search| search.seconds),
            "median_operations": self.median(|search| search.operations as f64),
            "oracle": smallest.map(|_| self.oracles()),
            "finding": smallest.map(|found| &found.sentence),
            "schedule": smallest.map(|found| &found.faults),
            "command": smallest.map(|found| &found.command),
        })
    }

    fn findings(&self) -> impl Iterator<Item = &'t Found> {
        self.searches.iter().filter_map(|search| search.finding.as_ref())
    }

    /// The finding with the fewest faults.
    fn smallest(&self) -> Option<&'t Found> {
        self.findings().min_by_key(|found| (found.faults.len(), found.command.len()))
    }

    /// The median of the searches that found something.
    fn median(&self, figure: fn(&Searched) -> f64) -> Option<f64> {
        let successful = self.searches.iter().copied().filter(|search| search.finding.is_some());
        median(&successful.map(figure).collect::<Vec<_>>())
    }

    fn oracles(&self) -> String {
        joined(self.findings().map(|found| &*found.oracle))
    }

    /// The same for people. JSON keeps the word `steps`, because programs compare it.
    fn named_oracles(&self) -> String {
        self.oracles().replace("steps", "self-checks")
    }

    /// How often it was found, the median time, and the median number of operations.
    fn figures(&self) -> [String; 3] {
        [
            format!("{} of {}", self.findings().count(), self.searches.len()),
            self.median(|search| search.seconds).map(time).unwrap_or_default(),
            self.median(|search| search.operations as f64)
                .map(|count| format!("{count:.0}"))
                .unwrap_or_default(),
        ]
    }
}

/// For each bug its figures, its smallest schedule, and the command that repeats it.
pub(super) fn terminal(rows: &[Row<'_>]) -> String {
    let mut text = String::new();
    for row in rows {
        let [count, time, operations] = row.figures();
        let _ = write!(text, "{}: found in {count} searches", row.defect);
        if let Some(Found { sentence, faults, command, .. }) = row.smallest() {
            let _ = writeln!(
                text,
                "; median {time} and {operations} operations; oracle: {}",
                row.named_oracles()
            );
            text.extend(faults.iter().chain([sentence]).map(|line| format!("  {line}\n")));
            let _ = write!(text, "  repeat: {}", as_started(command));
        }
        text.push('\n');
    }
    text + "\n" + &summary(rows)
}

/// One table for each method and budget.
pub(super) fn page(searches: &[Searched]) -> String {
    let mut groups: BTreeMap<_, Vec<&Searched>> = BTreeMap::new();
    for search in searches {
        groups.entry((search.task.method, search.task.budget.0)).or_default().push(search);
    }
    let mut page = INTRODUCTION.to_owned();
    for ((method, budget), searches) in groups {
        let method = method.to_possible_value().expect("no method is hidden");
        let title = method.get_help().expect("each method has a comment");
        let dates = joined(searches.iter().map(|search| &*search.date));
        let commits = joined(searches.iter().map(|search| search.commit.as_deref().unwrap_or("unknown")));
        let rows = Row::all(&searches);
        let _ = writeln!(page, "\n## {title}, budget {}\n", Span(budget));
        let _ = writeln!(page, "Measured on {dates} at commit {commits}.\n{}", summary(&rows));
        page += "| id | tier | found | median time | median operations | oracle | fewest faults | repeat with |\n";
        page += "|---|---|---|---|---|---|---|---|\n";
        for row in rows {
            let (Defect { id, tier, .. }, figures) = (row.defect, row.figures().join(" | "));
            let smallest = row
                .smallest()
                .map_or("|".into(), |found| format!("{} | `{}`", found.faults.len(), found.command));
            let _ = writeln!(page, "| `{id}` | {tier} | {figures} | {} | {smallest} |", row.named_oracles());
        }
    }
    page
}

/// One line about the searches for bugs, and one about those that must find nothing.
fn summary(rows: &[Row<'_>]) -> String {
    let line = |is_bug: bool| {
        let searches =
            || rows.iter().filter(|row| row.defect.is_bug() == is_bug).flat_map(|row| &row.searches);
        let seconds: Vec<f64> = searches().map(|search| search.seconds).collect();
        let (middle, total) = (time(median(&seconds)?), seconds.iter().sum::<f64>());
        let found = searches().filter(|search| search.finding.is_some()).count() as u64;
        if is_bug {
            let (count, total) = (seconds.len(), time(total));
            let bugs = || rows.iter().filter(|row| row.defect.is_bug());
            let bugs_found = bugs().filter(|row| row.findings().next().is_some()).count();
            let bugs = bugs().count();
            return Some(format!(
                "{bugs_found} of {bugs} bugs were found at least once. {found} of {count} searches found their bug. \
                 They took {total} together, and {middle} at the median.\n"
            ));
        }
        let (runs, valid) =
            searches().fold((0, 0), |(runs, valid), search| (runs + search.runs, valid + search.valid_runs));
        Some(format!(
            "Nodes without a bug: {} in {}; {valid} of {runs} runs were valid.\n",
            counted(found, "false positive"),
            time(total)
        ))
    };
    [true, false].into_iter().filter_map(line).collect()
}

fn time(seconds: f64) -> String {
    match seconds {
        ..1.0 => format!("{:.0} ms", seconds * 1e3),
        ..600.0 => format!("{seconds:.1} s"),
        _ => format!("{:.0} min", seconds / 60.0),
    }
}

/// The different words, in order.
fn joined<'w>(words: impl Iterator<Item = &'w str>) -> String {
    Vec::from_iter(words.collect::<BTreeSet<_>>()).join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    const MANUAL: &str = include_str!("../../../benches/planted-bugs.md");
    const RECORD: &str = include_str!("../../../docs/track-record.md");

    /// The store behind the manual is not in the repository. So the results are read from its table, and all counts must follow.
    #[test]
    fn the_manual_has_a_row_for_each_bug_and_its_counts_follow_from_the_rows() {
        let missed = MANUAL.lines().find(|line| line.starts_with("`general` missed")).expect("a list");
        let methods = [("outside", 3, 2), ("bare", 3, 2), ("general", 5, 1)];
        for (column, (method, tier_max, seeds)) in methods.into_iter().enumerate() {
            let finds = |defect: &Defect| {
                if method == "general" {
                    return usize::from(!missed.contains(&format!("`{defect}`")));
                }
                let row = MANUAL.split_once(&format!("\n| `{defect}` |")).expect(defect.id).1;
                match row.split('|').nth(column).expect("a cell").trim() {
                    "" => panic!("{defect} was not searched with {method}"),
                    "–" => 0,
                    cell if cell.contains('†') => 1,
                    _ => seeds,
                }
            };
            let searched = Defect::ALL.iter().filter(|defect| defect.tier <= tier_max);
            let finds: Vec<usize> = searched.map(finds).collect();
            let (bugs, found) = (finds.len(), finds.iter().filter(|&&count| count > 0).count());
            let searches = format!("{} of {}", finds.iter().sum::<usize>(), bugs * seeds);
            let summary = format!("| `{method}` | **{found} of {bugs}** | {searches} |");
            assert!(MANUAL.contains(&summary), "{summary}");
            let claim = format!("**{found} of the {bugs}**");
            assert!(method == "general" || RECORD.contains(&claim), "{claim}");
        }
    }

    #[test]
    fn the_count_for_nights_follows_from_the_list_of_their_misses() {
        let missed = MANUAL.lines().find(|line| line.starts_with("The nights missed")).expect("a list");
        let searched = || Defect::ALL.iter().filter(|defect| defect.tier <= 3);
        let found = searched().filter(|defect| !missed.contains(&format!("`{defect}`"))).count();
        let claim = format!("**{found} of the {}**", searched().count());
        for page in [MANUAL, RECORD, include_str!("../../../README.md")] {
            assert!(page.contains(&claim), "{claim}");
        }
    }
}
