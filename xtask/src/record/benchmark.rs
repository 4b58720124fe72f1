//! Makes the missing attempts of the benchmark: first on the bad versions, and then on the good version of each bug that has shown itself.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Mutex;

use rafture::error::Error;
use rafture::for_xtask::{Done, NO_PANIC, Runner};
use rafture_reports::counted;

use super::attempts::{Attempts, Kind, Marked, Task};
use super::bugs::Row;
use super::{Part, RecordArguments, marks, night_table, nights, real, simulated, table};

/// Why attempts could not be made on this machine, or `Ok`.
pub(super) type Made = Result<(), String>;

/// The time in seconds for the runs of a written schedule. Real processes may need several.
const SCHEDULE_SECONDS: f64 = 180.0;

/// For each bug that this machine cannot try, the reason.
pub(super) type Skipped = BTreeMap<String, String>;

/// Returns the part of the page, and the verdict. The rows are all regressions, or all published bugs.
pub(super) fn record(rows: &[Row<'_>], arguments: &RecordArguments, store: &Path) -> Result<Part, Error> {
    let (attempts, skipped) = (&Attempts::open(store)?, Mutex::new(Skipped::new()));
    let is_skipped = |task: &Task<'_>| skipped.lock().expect(NO_PANIC).contains_key(&task.row.bug.id);
    // Bugs of one version stay in one shard, because one search looks for all of them.
    let version = |Row { system, bug }: &Row<'_>| {
        (
            system.id.clone(),
            bug.bad.clone(),
            (bug.is_regression() && !arguments.marks).then(|| bug.id.clone()),
        )
    };
    let own_versions = arguments.shard.select(rows.iter().map(version).collect::<BTreeSet<_>>());
    let own = || rows.iter().filter(|row| arguments.searches > 0 && own_versions.contains(&version(row)));
    let series = |kind: fn(u64) -> Kind| Vec::from_iter((1..=arguments.searches).map(kind));
    // The results of each phase decide which attempts the next one needs.
    let phases = match (arguments.marks, arguments.nights) {
        (true, true) => vec![series(|number| Kind::Marked(Marked::Night(number)))],
        (true, false) => vec![vec![Kind::Marked(Marked::Aimed), Kind::Marked(Marked::Calm)]],
        (false, true) => vec![vec![Kind::GoodNight], series(Kind::Night)],
        (false, false) => {
            vec![series(Kind::Search), vec![Kind::Written], vec![Kind::GoodCase], vec![Kind::GoodSearch]]
        }
    };
    for kinds in phases {
        let tasks = kinds.into_iter().flat_map(|kind| own().filter_map(move |&row| attempts.task(row, kind)));
        let missing = tasks.filter(|task| is_needed(task) && !task.is_done(budget(task, arguments)));
        let groups = groups(missing.collect()).filter(|group| !group.iter().all(is_skipped));
        Runner::new(arguments.jobs).run(groups, |group| make(&group, arguments, &skipped))?;
    }
    let table = match arguments.nights || rows[0].bug.is_regression() {
        _ if arguments.marks => marks::table,
        true => night_table::table,
        false => table::table,
    };
    // Read again, because other shards may share the store.
    Ok(table(rows, &Attempts::open(store)?, &skipped.lock().expect(NO_PANIC)))
}

fn is_needed(&Task { row, kind, attempts, .. }: &Task<'_>) -> bool {
    let is_found = || attempts.series(row, Kind::Search).iter().any(|search| search.find.is_some());
    match kind {
        Kind::Search(_) | Kind::Night(_) | Kind::GoodNight | Kind::Marked(_) => true,
        Kind::Written => !is_found(),
        Kind::GoodSearch => is_found(),
        // A find with real processes has no case that repeats.
        Kind::GoodCase if is_found() => row.system.adaptor().is_some(),
        Kind::GoodCase => attempts.task(row, Kind::Written).and_then(|task| task.stored()?.find).is_some(),
    }
}

/// In seconds.
fn budget(task: &Task<'_>, arguments: &RecordArguments) -> f64 {
    match (task.row.system.adaptor().is_some(), task.is_search()) {
        (true, true) => arguments.budget.0.as_secs_f64(),
        (true, false) => 0.0,
        (false, true) => arguments.real_budget.0.as_secs_f64(),
        (false, false) => SCHEDULE_SECONDS.min(arguments.real_budget.0.as_secs_f64()),
    }
}

/// Searches that differ only in what they look for are made as one.
fn groups(tasks: Vec<Task<'_>>) -> impl Iterator<Item = Vec<Task<'_>>> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for task in tasks {
        let Row { system, bug } = task.row;
        let is_own =
            if task.is_night() { task.switch().is_some() } else { !task.is_search() || !bug.runs.is_empty() };
        let own = is_own.then_some(&bug.id);
        groups.entry((task.kind, &system.id, task.version, &bug.without, own)).or_default().push(task);
    }
    groups.into_values()
}

fn make(group: &[Task<'_>], arguments: &RecordArguments, skipped: &Mutex<Skipped>) -> Done<()> {
    let (first, budget) = (&group[0], budget(&group[0], arguments));
    let what = match first.kind {
        Kind::Night(number) | Kind::Marked(Marked::Night(number)) => format!("night {number}"),
        Kind::GoodNight => "night without regressions".into(),
        _ => first.seed().map_or("one case".into(), |seed| format!("search {seed}")),
    };
    let title = format!("{} {}, {what}", first.row.system.name, first.version);
    // A search can take many minutes.
    tracing::info!("{title}: started");
    let made = match first.row.system.adaptor() {
        Some(adaptor) => simulated::make(&adaptor, group, budget)?,
        None if matches!(first.kind, Kind::Marked(_)) => marks::make(group, budget)?,
        None if first.is_night() => nights::make(group, budget)?,
        None => real::make(group, budget)?,
    };
    if let Some(control) = first.stored().filter(|_| first.kind == Kind::GoodNight && made.is_ok()) {
        let failures = control.signatures.into_iter().reduce(|all, next| format!("{all}, {next}"));
        return Ok(((), format!("{title}: {}", failures.as_deref().unwrap_or("no failure"))));
    }
    let mut outcomes = Vec::new();
    for task in group {
        let id = &task.row.bug.id;
        outcomes.push(match (task.stored().filter(|attempt| attempt.find.is_some()), &made) {
            (Some(attempt), _) => format!("{id} found after {:.1} s", attempt.seconds),
            (None, Ok(())) => match task.stored().and_then(|attempt| attempt.marks) {
                Some(count) => format!("{id} reached {}", counted(count, "time")),
                None => format!("{id} not found"),
            },
            (None, Err(reason)) => {
                skipped.lock().expect(NO_PANIC).insert(id.clone(), reason.clone());
                format!("{id} skipped: {reason}")
            }
        });
    }
    Ok(((), format!("{title}: {}", outcomes.join(", "))))
}
