//! Attempts in the simulator. Each group of them is one process of `rafture sim`, and its adaptor installs the version.

use std::path::{Path, PathBuf};

use rafture::error::Error;
use rafture::for_xtask::{Line, child, locate, quoted};
use rafture_checker::verdict::Verdict;

use super::attempts::{Attempt, Find, Kind, NAME, Task};
use super::benchmark::Made;

/// Makes attempts that differ only in their signatures. The budget is CPU time in seconds.
pub(super) fn make(adaptor: &Path, group: &[Task<'_>], budget: f64) -> Result<Made, Error> {
    let adaptor = locate(adaptor)?;
    if !adaptor.is_file() {
        return Ok(Err(format!("there is no `{}` (hint: check the key `adaptor`)", adaptor.display())));
    }
    let first = &group[0];
    let mut arguments = vec![
        format!("--adaptor=VERSION={} {}", first.version, quoted(&adaptor.to_string_lossy())),
        format!("--store={}", first.store.display()),
        format!("--name={NAME}"),
        // Some known bugs show only in a rule that is stricter than safety.
        "--strict".into(),
    ];
    arguments.extend(first.row.bug.without.iter().map(|checks| format!("--without={checks}")));
    arguments.extend(group.iter().map(|task| format!("--look-for={}", task.signature)));
    if let Some(seed) = first.seed() {
        arguments.extend(["--jobs=1".into(), format!("--seed={seed}"), format!("--cpu-time={budget}s")]);
        arguments.extend_from_slice(&first.row.system.flags.0);
    }
    arguments.extend(case(first).map(|case| format!("--case={}", case.display())));
    let process = child("sim", arguments, first.log()?)?;
    let (ended, _) = process.output()?;
    let is_whole = [Verdict::Valid, Verdict::Invalid]
        .iter()
        .any(|verdict| ended.status.code() == Some(verdict.exit_code().into()));
    let mut lines: Vec<Line> = Line::all(&ended.stdout).filter(|line| line.sought).collect();
    let seconds = |line: &Line| line.processor_seconds.unwrap_or(budget);
    lines.sort_by(|one, other| seconds(one).total_cmp(&seconds(other)));
    for task in group {
        match lines.iter().find(|line| task.signature.is_match(&line.signature)) {
            Some(line) => task.save(Attempt::simulated(seconds(line), Some(find(line, task.store))))?,
            None if is_whole => task.save(Attempt::simulated(budget, None))?,
            None => {}
        }
    }
    Ok(if is_whole { Ok(()) } else { Err(process.last_message()) })
}

/// The case of an attempt that is no search.
fn case(task: &Task<'_>) -> Option<PathBuf> {
    let found =
        || task.attempts.series(task.row, Kind::Search).into_iter().find_map(|search| search.find?.case);
    match task.kind {
        Kind::Search(_) | Kind::GoodSearch | Kind::Night(_) | Kind::GoodNight | Kind::Marked(_) => None,
        Kind::Written => task.row.bug.case.clone(),
        Kind::GoodCase => found().map(|case| task.store.join(case)).or_else(|| task.row.bug.case.clone()),
    }
}

fn find(line: &Line, store: &Path) -> Find {
    Find {
        check: line.check.clone(),
        sentence: line.sentence.clone(),
        command: line.command.clone(),
        case: line.case.strip_prefix(store).ok().map(Path::to_owned),
    }
}
