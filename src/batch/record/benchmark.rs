//! Makes the missing attempts of the benchmark: first on the bad versions, and then on the good version of each bug that has shown itself.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Mutex;

use super::attempts::{Attempts, Kind, Task};
use super::bugs::Row;
use super::{Part, RecordArguments, real, simulated, table};
use crate::batch::runner::{Done, Runner};
use crate::error::Error;
use crate::workers::NO_PANIC;

/// Why attempts could not be made on this machine, or `Ok`.
pub(super) type Made = Result<(), String>;

/// The time in seconds for the runs of a written schedule. Real processes may need several.
const SCHEDULE_SECONDS: f64 = 180.0;

/// For each bug that this machine cannot try, the reason.
pub(super) type Skipped = BTreeMap<String, String>;

/// Returns the part of the page, and the verdict.
pub(super) fn record(rows: &[Row<'_>], arguments: &RecordArguments, store: &Path) -> Result<Part, Error> {
    let (attempts, skipped) = (&Attempts::open(store)?, Mutex::new(Skipped::new()));
    let is_skipped = |task: &Task<'_>| skipped.lock().expect(NO_PANIC).contains_key(&task.row.bug.id);
    // Bugs of one version stay in one shard, because one search looks for all of them.
    let version = |row: &Row<'_>| (row.system.id.clone(), row.bug.bad.clone());
    let own_versions = arguments.shard.select(rows.iter().map(version).collect::<BTreeSet<_>>());
    let own = || rows.iter().filter(|row| arguments.searches > 0 && own_versions.contains(&version(row)));
    let searches = (1..=arguments.searches).map(Kind::Search).collect();
    // The results of each phase decide which attempts the next one needs.
    for kinds in [searches, vec![Kind::Written], vec![Kind::GoodCase], vec![Kind::GoodSearch]] {
        let tasks = kinds.into_iter().flat_map(|kind| own().filter_map(move |&row| attempts.task(row, kind)));
        let missing = tasks.filter(|task| is_needed(task) && !task.is_done(budget(task, arguments)));
        let groups = groups(missing.collect()).filter(|group| !group.iter().all(is_skipped));
        Runner::new(arguments.jobs).run(groups, |group| make(&group, arguments, &skipped))?;
    }
    // Read again, because other shards may share the store.
    Ok(table::table(rows, &Attempts::open(store)?, &skipped.lock().expect(NO_PANIC)))
}

fn is_needed(&Task { row, kind, attempts, .. }: &Task<'_>) -> bool {
    let is_found = || attempts.searches(row).iter().any(|search| search.find.is_some());
    match kind {
        Kind::Search(_) => true,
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
        let own = (!task.is_search() || !bug.runs.is_empty()).then_some(&bug.id);
        groups.entry((task.kind, &system.id, task.version, &bug.without, own)).or_default().push(task);
    }
    groups.into_values()
}

fn make(group: &[Task<'_>], arguments: &RecordArguments, skipped: &Mutex<Skipped>) -> Done<()> {
    let (first, budget) = (&group[0], budget(&group[0], arguments));
    let what = first.seed().map_or("one case".into(), |seed| format!("search {seed}"));
    let title = format!("{} {}, {what}", first.row.system.name, first.version);
    // A search can take many minutes.
    tracing::info!("{title}: started");
    let made = match first.row.system.adaptor() {
        Some(adaptor) => simulated::make(&adaptor, group, budget)?,
        None => real::make(group, budget)?,
    };
    let mut outcomes = Vec::new();
    for task in group {
        let id = &task.row.bug.id;
        outcomes.push(match (task.stored().filter(|attempt| attempt.find.is_some()), &made) {
            (Some(attempt), _) => format!("{id} found after {:.1} s", attempt.seconds),
            (None, Ok(())) => format!("{id} not found"),
            (None, Err(reason)) => {
                skipped.lock().expect(NO_PANIC).insert(id.clone(), reason.clone());
                format!("{id} skipped: {reason}")
            }
        });
    }
    Ok(((), format!("{title}: {}", outcomes.join(", "))))
}
