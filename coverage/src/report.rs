//! Chooses what the summary and the page show of a sum.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;

use rafture_reports::counted;
use rafture_reports::line_coverage::{
    ChangedLines, Details, Excerpt, FaultGroup, FileRow, LineCoverage, Mark, Place,
};

use crate::changes::Changes;
use crate::counts::{Counts, Line, Names, Needs, sentences};
use crate::folder::Sources;
use crate::gaps::{Part, layer};
use crate::source::Code;

/// The page has the source of this many gaps, error paths, changed places, and places of a group of faults.
const GAPS_MAX: usize = 400;
const ERROR_PATHS_MAX: usize = 100;
const CHANGES_MAX: usize = 400;
const GROUP_MAX: usize = 12;
/// So many functions that never ran are listed apart from their files.
const FUNCTIONS_MAX: usize = 20;
/// The JSON has this many gaps.
const SUMMARY_GAPS: usize = 20;
/// An excerpt has so many lines before its place, and at most so many in all.
const CONTEXT_LINES: u32 = 3;
const EXCERPT_LINES: usize = 20;
const LINE_LETTERS: usize = 240;
const DIFFERENCES: &str = "LLVM computes the counts of some branches from those of others. So if a thread was killed between a function's start and a branch, a line of that function can count wrongly.";

/// A place, and what decides its position in a list.
struct Found<'a> {
    weight: (u32, usize),
    file: &'a str,
    part: Part<'a>,
    remark: String,
}

pub(crate) fn of(counts: &Counts, sources: &Sources) -> (LineCoverage, Details) {
    let (mut gaps, mut error_paths, mut files) = (Vec::new(), Vec::new(), Vec::new());
    let mut never_entered = Vec::new();
    let mut groups = BTreeMap::<&Names, Vec<Found<'_>>>::new();
    for (name, file) in counts.files.iter().filter(|(_, file)| !file.lines.is_empty()) {
        let code = Code::new(sources.texts.get(name).map_or("", String::as_str));
        let (entered, unused): (Vec<_>, Vec<_>) = file.by_function().partition(Part::has_run);
        for function in &entered {
            let found = |part, remark| Found {
                weight: Part::weight(&part, name, function, &code),
                file: name,
                part,
                remark,
            };
            for ((), part) in function.stretches(|_, line| (!line.has_run()).then_some(())) {
                let list = if part.is_error_path(&code) { &mut error_paths } else { &mut gaps };
                let remark = if function.needs_faults() { "the function ran only under faults" } else { "" };
                list.push(found(part, remark.into()));
            }
            for (faults, part) in
                function.stretches(
                    |_, line| if let Needs::Faults(faults, ..) = &line.1 { Some(faults) } else { None },
                )
            {
                let remark = remark(part.lines[0].1, counts);
                groups.entry(faults).or_default().push(found(part, remark));
            }
        }
        for function in unused.iter().filter(|function| function.is_recovery() && layer(name) > 0) {
            never_entered.push((Reverse(function.lines.len()), place(name, function)));
        }
        let count =
            |counts: fn(&Line) -> bool| file.lines.values().filter(|line| counts(line)).count() as u64;
        let unused =
            unused.iter().map(|function| function.name.to_owned()).filter(|name| !name.is_empty()).collect();
        files.push(FileRow {
            name: name.clone(),
            counts: [|_: &Line| true, Line::has_run, Line::needs_faults].map(count),
            unused,
        });
    }
    files.sort_by_key(|file| Reverse(layer(&file.name)));
    let group = |(faults, places): (&Names, Vec<Found<'_>>)| FaultGroup {
        faults: faults.iter().cloned().collect(),
        lines: places.iter().map(|found| found.part.lines.len() as u64).sum(),
        places: first(places, GROUP_MAX, sources),
    };
    let mut groups = Vec::from_iter(groups.into_iter().map(group));
    groups.sort_by_key(|group| Reverse(group.lines));
    let (changes, changed) =
        sources.changes.as_ref().map(|changes| changed(changes, counts, sources)).unzip();
    let (gaps, error_paths) = (first(gaps, GAPS_MAX, sources), first(error_paths, ERROR_PATHS_MAX, sources));
    let [lines, ran, only_under_faults] =
        [0, 1, 2].map(|column| files.iter().map(|file| file.counts[column]).sum());
    let missing = sentences(counts.problems.iter())
        .into_iter()
        .map(|sentence| format!("Some counts are missing: {sentence}."));
    let summary = LineCoverage {
        runs: counts.runs,
        lines,
        ran,
        only_under_faults,
        starts: counts.starts,
        lost: counts.lost,
        gaps: gaps.0.iter().take(SUMMARY_GAPS).map(|gap| gap.place.clone()).collect(),
        notes: missing.chain(counts.has_differences.then(|| DIFFERENCES.into())).collect(),
        changes,
    };
    let changed = changed.unwrap_or_default();
    never_entered.sort_by_key(|(length, _)| *length);
    let functions = never_entered.into_iter().take(FUNCTIONS_MAX).map(|(_, place)| place).collect();
    (summary, Details { changed, gaps, error_paths, groups, calm_runs: counts.calm_runs, functions, files })
}

/// How often a line ran under faults, and what its group does not say.
fn remark(Line(runs, needs): &Line, counts: &Counts) -> String {
    let mut remark = format!("in {runs} of {}", counted(counts.runs, "run"));
    if let Needs::Faults(faults, settings, fewest) = needs {
        let list = |names: &Names| Vec::from_iter(names.iter().map(String::as_str)).join(", ");
        let own = settings - counts.settings.as_ref().unwrap_or(settings);
        // One run has all of its settings in common with itself.
        remark.extend((*runs > 1 && !own.is_empty()).then(|| format!(", always with {}", list(&own))));
        remark.extend(faults.is_empty().then(|| format!("; one had only {}", list(fewest))));
    }
    remark
}

/// The excerpts of the first places, and the number of all. Each function has one place before any has a second.
fn first(mut places: Vec<Found<'_>>, most: usize, sources: &Sources) -> (Vec<Excerpt>, usize) {
    places.sort_by_key(|found| Reverse(found.weight));
    let mut earlier = BTreeMap::<(&str, &str), u32>::new();
    for found in &mut places {
        let count = earlier.entry((found.file, found.part.name)).or_default();
        found.weight.0 = found.weight.0.saturating_sub(u32::from(*count > 0) + *count / 3);
        *count += 1;
    }
    places.sort_by_key(|found| Reverse(found.weight));
    let total = places.len();
    (
        places
            .into_iter()
            .take(most)
            .map(|found| excerpt(found.file, &found.part, found.remark, sources))
            .collect(),
        total,
    )
}

fn place(file: &str, part: &Part<'_>) -> Place {
    Place {
        file: file.into(),
        function: part.name.into(),
        first: part.lines[0].0,
        last: part.lines[part.lines.len() - 1].0,
    }
}

fn excerpt(file: &str, part: &Part<'_>, remark: String, sources: &Sources) -> Excerpt {
    let place = place(file, part);
    let shown = place.first.saturating_sub(CONTEXT_LINES)..=place.last + 1;
    let text = (1..).zip(sources.texts.get(file).map_or("", String::as_str).lines());
    let line = |(number, text): (u32, &str)| {
        let own = part.lines.iter().find(|(own, _)| *own == number);
        let mark =
            own.map_or(Mark::Context, |(_, line)| if line.has_run() { Mark::Ran } else { Mark::Never });
        (number, mark, text.replace('\t', "    ").chars().take(LINE_LETTERS).collect())
    };
    let lines = text.filter(|(number, _)| shown.contains(number)).take(EXCERPT_LINES).map(line).collect();
    Excerpt { place, remark, lines }
}

fn changed(changes: &Changes, counts: &Counts, sources: &Sources) -> (ChangedLines, Vec<Excerpt>) {
    let (mut all, mut excerpts) =
        (ChangedLines { revision: changes.revision.clone(), ..ChangedLines::default() }, Vec::new());
    let is_counted = |path: &str| {
        counts.files.keys().any(|name| Path::new(name).extension() == Path::new(path).extension())
    };
    for (path, hunks) in &changes.files {
        let Some((name, file)) = counts.files.iter().find(|(_, file)| file.path == changes.top.join(path))
        else {
            let is_test = path.ends_with("_test.go")
                || Path::new(path).iter().any(|part| part == "test" || part == "tests");
            all.not_counted.extend((is_counted(path) && !is_test).then(|| path.clone()));
            continue;
        };
        let is_changed =
            |number: u32| hunks.iter().any(|&(first, count)| number >= first && number - first < count);
        for function in file.by_function() {
            for (has_run, part) in
                function.stretches(|number, line| is_changed(number).then_some(line.has_run()))
            {
                all.lines += part.lines.len() as u64;
                if has_run {
                    all.ran += part.lines.len() as u64;
                    continue;
                }
                // A reviewer knows a file by its path in the repository.
                all.never_ran.push(place(path, &part));
                if excerpts.len() < CHANGES_MAX {
                    excerpts.push(Excerpt {
                        place: place(path, &part),
                        ..excerpt(name, &part, String::new(), sources)
                    });
                }
            }
        }
    }
    (all, excerpts)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::counts::tests::{run, under};

    const SOURCE: &str = "func name() {
    if short {
        name = <b>
    }
    if err != nil {
        return err
    }
}
func restore() {
    if known {
        commitTo(index)
    }
}
func unused() {
    commitTo(index)
}";

    #[test]
    fn recovery_comes_first_and_error_paths_and_unused_functions_stand_apart() {
        let mut run = run("1", "xx- x-  xx-  --");
        run.files.values_mut().for_each(|file| file.functions = Code::new(SOURCE).declared_functions());
        let sources = Sources { texts: [("raft.go".into(), SOURCE.into())].into(), changes: None };
        let (summary, details) = of(&Counts::of(run, Some(&under("kill"))), &sources);
        let gaps = Vec::from_iter(summary.gaps.iter().map(Place::to_string));
        assert_eq!(gaps, ["raft.go:11 in restore", "raft.go:3 in name"]);
        assert_eq!(
            (details.error_paths.0[0].place.first, &details.files[0].unused[..]),
            (6, &["unused".to_owned()][..])
        );
        assert_eq!((&details.groups[0].faults[..], details.groups[0].lines), (&["kill".to_owned()][..], 5));
        let page = rafture_reports::line_coverage::page("a night", &summary, &details);
        assert!(page.contains("name = &lt;b&gt;") && !page.contains("<b>"));
    }
}
