//! Marks: a server with all regressions off counts how often each of them would have acted, and could have done harm.
//!
//! So one night shows for all regressions of a server whether the search gets there. The marks go to a file outside of the night's store,
//! and the night never reads it.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::time::{SystemTime, UNIX_EPOCH};

use rafture::error::Error;
use rafture::for_xtask::{child, unwritable};
use rafture_checker::verdict::Verdict;
use rafture_reports::counted;
use rafture_workloads::systems::package::MARKS_VARIABLE;

use super::Part;
use super::attempts::{Attempt, Attempts, Kind, Marked, Task};
use super::benchmark::{Made, Skipped};
use super::bugs::Row;
use super::nights::{self, VERDICT_CODES};
use super::packages::{Prepared, prepare};
use super::table::cell;

/// The flags of an aimed run that its twin without faults does not get. Each has a value.
const FAULT_FLAGS: [&str; 4] = ["--faults", "--schedule", "--interval", "--time-limit"];
const CALM_FLAGS: [&str; 2] = ["--faults=none", "--time-limit=10s"];

/// Makes one night for all these tasks, or the runs of a single one. The budget is in seconds.
pub(super) fn make(group: &[Task<'_>], budget: f64) -> Result<Made, Error> {
    let first = &group[0];
    let prepared = match first.is_night() {
        true => nights::prepared(first, budget)?.map(|(night, _)| night),
        false => single_run(first),
    };
    let prepared = match prepared {
        Ok(prepared) => prepared,
        Err(reason) => return Ok(Err(reason)),
    };
    let file = std::path::absolute(first.log()?.with_file_name("marks"))?;
    fs::write(&file, "").map_err(unwritable(&file))?;
    let (command, began_s) = (if first.is_night() { "campaign" } else { "run" }, now_s());
    loop {
        let process = child(command, prepared.arguments.clone(), first.log()?)?;
        let mut program = process.process()?;
        program.env("PATH", prepared.search_path()).env(MARKS_VARIABLE, &file).stdout(Stdio::null());
        if !program.status()?.code().is_some_and(|code| VERDICT_CODES.contains(&code)) {
            return Ok(Err(format!("`{command}` has no verdict: {}", process.last_message())));
        }
        // Real processes do not repeat exactly, so an aimed run may need several tries.
        let is_aimed = first.kind == Kind::Marked(Marked::Aimed);
        if !is_aimed || now_s() > began_s + budget || !times_s(&file, &first.row.bug.id)?.is_empty() {
            break;
        }
    }
    for task in group {
        let mut times = times_s(&file, &task.row.bug.id)?;
        times.retain(|time_s| !task.is_night() || *time_s <= began_s + budget);
        let seconds = times.iter().map(|time_s| time_s - began_s).fold(budget, f64::min);
        task.save(Attempt { seconds, marks: Some(times.len() as u64), ..Attempt::default() })?;
    }
    Ok(Ok(()))
}

fn single_run(task: &Task<'_>) -> Result<Prepared, String> {
    let mut run = prepare(&task.runs()[0], task)?;
    if task.kind == Kind::Marked(Marked::Calm) {
        run.arguments = without_faults(run.arguments);
    }
    run.arguments.extend([format!("--store={}", task.store.display()), "--keep=results".into()]);
    Ok(run)
}

fn without_faults(arguments: Vec<String>) -> Vec<String> {
    let (mut words, mut kept) = (arguments.into_iter(), Vec::new());
    while let Some(word) = words.next() {
        match word.split_once('=') {
            Some((flag, _)) if FAULT_FLAGS.contains(&flag) => {}
            None if FAULT_FLAGS.contains(&&*word) => drop(words.next()),
            _ => kept.push(word),
        }
    }
    kept.into_iter().chain(CALM_FLAGS.map(String::from)).collect()
}

fn now_s() -> f64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs_f64()
}

/// When the mark of this regression was reached. Each line has its name, the Unix time in milliseconds, and the folder of a node.
fn times_s(file: &Path, id: &str) -> Result<Vec<f64>, Error> {
    let time_s = |line: &str| {
        let time_ms: f64 = line.strip_prefix(id)?.strip_prefix(' ')?.split(' ').next()?.parse().ok()?;
        Some(time_ms / 1e3)
    };
    Ok(String::from_utf8_lossy(&fs::read(file)?).lines().filter_map(time_s).collect())
}

/// The verdict is `invalid` if a run without faults reaches a mark, and `unknown` if an aimed run or most nights miss one.
pub(super) fn table(rows: &[Row<'_>], attempts: &Attempts<'_>, skipped: &Skipped) -> Part {
    let (mut lines, mut verdicts, mut nights_of_rows) = (String::new(), Vec::new(), Vec::new());
    for &row in rows {
        let is_reached = |run| Some(attempts.task(row, Kind::Marked(run))?.stored()?.marks? > 0);
        let (aimed, calm) = (is_reached(Marked::Aimed), is_reached(Marked::Calm));
        let nights = attempts.series(row, |number| Kind::Marked(Marked::Night(number)));
        let reached = Vec::from_iter(nights.iter().map(|night| night.marks > Some(0)));
        let in_most = (!nights.is_empty()).then(|| 2 * count(&reached) > nights.len());
        verdicts.extend([aimed, in_most].into_iter().flatten().map(|is_reached| match is_reached {
            true => Verdict::Valid,
            false => Verdict::Unknown,
        }));
        verdicts.extend(calm.map(|is_reached| if is_reached { Verdict::Invalid } else { Verdict::Valid }));
        nights_of_rows.push((&row.system.id, reached));
        let skipped = skipped.get(&row.bug.id).map(|reason| format!("skipped: {}", cell(reason)));
        let results = nights.iter().map(result).chain(skipped).reduce(|all, next| format!("{all}; {next}"));
        let word = |is_reached| match is_reached {
            Some(true) => "reached",
            Some(false) => "not reached",
            None => "–",
        };
        let results = results.as_deref().unwrap_or("–");
        let _ = writeln!(lines, "| `{}` | {} | {} | {results} |", row.bug.id, word(aimed), word(calm));
    }
    let servers = nights_of_rows.chunk_by(|one, other| one.0 == other.0);
    let medians = servers.filter_map(|rows| {
        let nights = Vec::from_iter(rows.iter().map(|(_, nights)| &nights[..]));
        Some((median_reached(&nights)?, rows.len()))
    });
    let sentence = medians.reduce(|all, next| (all.0 + next.0, all.1 + next.1)).map(|(reached, all)| {
        format!("A night reaches **{reached} of {all}** marks. That is the median night of each server.\n\n")
    });
    let heading = "| regression | aimed run | without faults | nights |\n|---|---|---|---|";
    let verdict = if verdicts.is_empty() { Verdict::Vacuous } else { Verdict::worst(verdicts) };
    (format!("{}{heading}\n{lines}", sentence.unwrap_or_default()), verdict)
}

fn count(reached: &[bool]) -> usize {
    reached.iter().filter(|is_reached| **is_reached).count()
}

/// The number of marks in the median night, or in the lower of two. Each row says for one mark which nights have reached it.
fn median_reached(rows: &[&[bool]]) -> Option<usize> {
    let nights = rows.iter().map(|nights| nights.len()).min()?;
    let of_night = |night: usize| rows.iter().filter(|nights| nights[night]).count();
    let mut counts = Vec::from_iter((0..nights).map(of_night));
    counts.sort_unstable();
    counts.get(nights.checked_sub(1)? / 2).copied()
}

fn result(night: &Attempt) -> String {
    match night.marks.unwrap_or(0) {
        0 => "**not reached**".into(),
        count => format!("{}, from {:.0} s", counted(count, "time"), night.seconds),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_is_that_of_whole_nights() {
        // Each mark is reached by most nights, but no night reaches all three.
        assert_eq!(
            median_reached(&[&[true, true, false], &[true, false, true], &[false, true, true]]),
            Some(2)
        );
        assert_eq!(median_reached(&[&[true, true], &[true, false]]), Some(1));
        assert_eq!(median_reached(&[&[true], &[]]), None);
    }

    #[test]
    fn the_twin_of_an_aimed_run_has_its_flags_and_no_faults() {
        let aimed =
            "--nodes 3 --faults kill@n1+0s..1s --schedule=a.toml --rate=5 --time-limit 1m --fail-fast";
        let calm = without_faults(aimed.split(' ').map(String::from).collect());
        assert_eq!(calm.join(" "), "--nodes 3 --rate=5 --fail-fast --faults=none --time-limit=10s");
    }

    #[test]
    fn a_mark_is_not_taken_for_one_with_a_longer_name() {
        let file = tempfile::NamedTempFile::new().expect("a file");
        fs::write(&file, "vote 1500 /a b/n1\nvote-twice 2000 /n2\nvote 3000 /n1\nvo").expect("room");
        assert_eq!(times_s(file.path(), "vote").expect("a file"), [1.5, 3.0]);
    }
}
