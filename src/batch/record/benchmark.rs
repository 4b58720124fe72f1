//! Makes the missing attempts of the benchmark: first on the bad versions, and then on the good version of each bug that has shown itself.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Mutex;

use rafture_checker::verdict::Verdict;

use super::attempts::{Kind, Task, searches};
use super::bugs::Row;
use super::{RecordArguments, real, simulated, table};
use crate::error::Error;
use crate::workers::{self, NO_PANIC};

/// Why attempts could not be made on this machine, or `Ok`.
pub(super) type Made = Result<(), String>;

/// The time in seconds for the runs of a written schedule. Real processes may need several.
const SCHEDULE_SECONDS: f64 = 180.0;

struct Benchmark<'a> {
    arguments: &'a RecordArguments,
    /// For each bug, why it was skipped.
    skipped: Mutex<BTreeMap<&'a str, String>>,
}

/// Returns the part of the page, and the verdict.
pub(super) fn record<'a>(
    rows: &[Row<'a>],
    arguments: &'a RecordArguments,
    store: &'a Path,
) -> Result<(String, Verdict), Error> {
    let benchmark = Benchmark { arguments, skipped: Mutex::default() };
    // Bugs of one version stay in one shard, because one search looks for all of them.
    let version = |row: &Row<'a>| (&row.system.id, &row.bug.bad);
    let mut versions: Vec<_> = rows.iter().map(version).collect();
    versions.sort();
    versions.dedup();
    let is_own = |row: &&Row<'a>| {
        versions.binary_search(&version(row)).is_ok_and(|number| arguments.shard.has(number))
    };
    let own = || rows.iter().filter(is_own).filter(|_| arguments.searches > 0).copied();
    let tasks = |kind: Kind| own().filter_map(move |row| Task::new(row, kind, store));
    benchmark.make((1..=arguments.searches).flat_map(|seed| tasks(Kind::Search(seed))))?;

    let is_found = |task: &Task<'_>| searches(task.row, store).iter().any(|search| search.find.is_some());
    benchmark.make(tasks(Kind::Written).filter(|task| !is_found(task)))?;
    let has_case = |task: &Task<'_>| match (is_found(task), Task::new(task.row, Kind::Written, store)) {
        (true, _) => task.row.system.adaptor().is_some(),
        (false, written) => written.and_then(|task| task.stored()?.find).is_some(),
    };
    benchmark.make(tasks(Kind::GoodCase).filter(has_case))?;
    benchmark.make(tasks(Kind::GoodSearch).filter(is_found))?;
    Ok(table::table(rows, store, &benchmark.skipped.lock().expect(NO_PANIC)))
}

impl<'a> Benchmark<'a> {
    /// In seconds.
    fn budget(&self, task: &Task<'_>) -> f64 {
        match (task.row.system.adaptor().is_some(), task.is_search()) {
            (true, true) => self.arguments.budget.0.as_secs_f64(),
            (true, false) => 0.0,
            (false, true) => self.arguments.real_budget.0.as_secs_f64(),
            (false, false) => SCHEDULE_SECONDS.min(self.arguments.real_budget.0.as_secs_f64()),
        }
    }

    /// Searches that differ only in what they look for are made as one.
    fn make(&self, tasks: impl Iterator<Item = Task<'a>>) -> Result<(), Error> {
        let mut groups: BTreeMap<_, Vec<Task<'a>>> = BTreeMap::new();
        for task in tasks.filter(|task| !task.is_done(self.budget(task))) {
            let Row { system, bug } = task.row;
            let own = (!task.is_search()).then_some(&bug.id);
            groups.entry((task.kind, &system.id, task.version, &bug.without, own)).or_default().push(task);
        }
        workers::for_each(groups.into_values(), self.arguments.jobs, |group| self.make_group(&group))
    }

    fn make_group(&self, group: &[Task<'a>]) -> Result<(), Error> {
        let ids = || group.iter().map(|task| task.row.bug.id.as_str());
        let skipped = || self.skipped.lock().expect(NO_PANIC);
        if ids().all(|id| skipped().contains_key(id)) {
            return Ok(());
        }
        let (first, budget) = (&group[0], self.budget(&group[0]));
        let title = format!("{} {}", first.row.system.name, first.version);
        let what = first.seed().map_or("one case".into(), |seed| format!("search {seed}"));
        tracing::info!("{title}, {what}: {}", ids().collect::<Vec<_>>().join(", "));
        let made = match first.row.system.adaptor() {
            Some(adaptor) => simulated::make(&adaptor, group, budget)?,
            None => real::make(group, budget)?,
        };
        for task in group {
            let id = task.row.bug.id.as_str();
            match (task.stored().filter(|attempt| attempt.find.is_some()), &made) {
                (Some(attempt), _) => {
                    tracing::info!("{title}, {what}: {id} found after {:.1} s", attempt.seconds);
                }
                (None, Ok(())) => tracing::info!("{title}, {what}: {id} not found"),
                (None, Err(reason)) => {
                    tracing::warn!("{title}, {what}: {id} skipped: {reason}");
                    skipped().insert(id, reason.clone());
                }
            }
        }
        Ok(())
    }
}
