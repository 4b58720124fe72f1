//! The rows of one run in the index.
//!
//! A run without `results.json` is described by its `plan.json`. If `results.json` is damaged or from another version, the row has
//! everything that can be read, and the reason.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rafture_checker::sorting::SharedSort;
use rafture_checker::verdict::Verdict;
use rusqlite::types::{FromSql, FromSqlError, FromSqlResult, Value as SqlValue, ValueRef};
use rusqlite::{Transaction, params, params_from_iter};
use serde_json::Value;

use crate::migrate::File;
use crate::recovery_time::{FaultTime, RecoveryTimes};
use crate::results::Results;
use crate::store::{UtcTime, is_run};
use crate::wording;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    /// It has results that this version can read.
    Finished,
    /// It has no results: it is still active, or was interrupted.
    Unfinished,
    /// It has results that this version cannot read.
    Unreadable,
}

impl State {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            State::Finished => "finished",
            State::Unfinished => "unfinished",
            State::Unreadable => "unreadable",
        }
    }
}

impl FromSql for State {
    fn column_result(value: ValueRef<'_>) -> FromSqlResult<State> {
        let states = [State::Finished, State::Unfinished, State::Unreadable];
        let name = value.as_str()?;
        states.into_iter().find(|state| state.as_str() == name).ok_or(FromSqlError::InvalidType)
    }
}

/// Identifies the content of the `results.json` in `folder` by its modification time in nanoseconds and its size. `None` without the file.
pub(super) fn fingerprint(folder: &Path) -> Option<(i64, i64)> {
    let metadata = fs::metadata(folder.join("results.json")).ok()?;
    let ns = metadata.mtime().saturating_mul(1_000_000_000).saturating_add(metadata.mtime_nsec());
    Some((ns, i64::try_from(metadata.len()).unwrap_or(i64::MAX)))
}

/// Columns of the table `runs` with their values.
type Columns = Vec<(&'static str, SqlValue)>;

pub(super) struct Facts {
    path: String,
    columns: Columns,
    /// For the other tables.
    results: Option<Results>,
}

impl Facts {
    /// Reads the folder `path` of `store`. `None` if it is not a run.
    pub(super) fn read(store: &Path, path: &str) -> Option<Facts> {
        let folder = store.join(path);
        if !is_run(&folder) {
            return None;
        }
        // If the file is replaced after this line, the row has an old fingerprint and is written again later.
        let fingerprint = fingerprint(&folder);
        let file = folder.join("results.json");
        let text = fs::read(&file).map_err(|error| format!("results.json cannot be read: {error}"));
        let text = text.and_then(|text| {
            File::Results
                .current(&file, text)
                .map_err(|error| error.to_string().replace(&*folder.to_string_lossy(), path))
        });
        let results = text.as_ref().map(|text| serde_json::from_slice::<Results>(text));
        // The folder may have been moved since the results were written, so its path decides the name of the run.
        let (name, run) = path.split_once('/').unwrap_or(("", path));
        let (state, complaint, mut columns) = match (fingerprint, &results) {
            (None, _) => (State::Unfinished, None, other_columns(&plan(&folder), run)),
            (Some(_), Ok(Ok(results))) => (State::Finished, None, columns(results, run)),
            (Some(_), Ok(Err(error))) => {
                let rest = text.as_ref().ok().and_then(|text| serde_json::from_slice(text).ok());
                let complaint = format!("results.json is damaged or from another version: {error}");
                (
                    State::Unreadable,
                    Some(complaint),
                    other_columns(&rest.unwrap_or_else(|| plan(&folder)), run),
                )
            }
            (Some(_), Err(complaint)) => {
                (State::Unreadable, Some((*complaint).clone()), other_columns(&plan(&folder), run))
            }
        };
        columns.extend([
            ("path", path.to_owned().into()),
            ("name", name.to_owned().into()),
            ("run", run.to_owned().into()),
            ("state", state.as_str().to_owned().into()),
            ("complaint", complaint.into()),
            ("results_mtime_ns", fingerprint.map(|(ns, _)| ns).into()),
            ("results_size", fingerprint.map(|(_, size)| size).into()),
        ]);
        let results = results.ok().and_then(Result::ok).filter(|_| state == State::Finished);
        Some(Facts { path: path.to_owned(), columns, results })
    }

    pub(super) fn insert(&self, transaction: &Transaction<'_>) -> rusqlite::Result<()> {
        let names: Vec<&str> = self.columns.iter().map(|(name, _)| *name).collect();
        let marks = vec!["?"; names.len()].join(", ");
        let sql = format!("INSERT INTO runs ({}) VALUES ({marks})", names.join(", "));
        let values = self.columns.iter().map(|(_, value)| value);
        transaction.prepare_cached(&sql)?.execute(params_from_iter(values))?;
        self.results.as_ref().map_or(Ok(()), |results| insert_details(transaction, &self.path, results))
    }
}

fn columns(results: &Results, run: &str) -> Columns {
    let anomaly = results.failures().first().map(|(_, failure)| failure.anomaly.to_string());
    let kinds: Vec<&str> = results.faults.keys().map(String::as_str).collect();
    let slowest_ms = results.latency.values().map(|latency| latency.p99_ms).reduce(f64::max);
    let ok: u64 = results.operations.values().map(|count| count.ok).sum();
    let started_s = seconds_since_1970(&results.started_at).or_else(|| seconds_of_folder(run));
    let times = RecoveryTimes::of(results).map(|times| times.summary);
    vec![
        ("system", results.system.clone().into()),
        ("workload", results.workload.clone().into()),
        ("nodes", integer(results.nodes as u64).into()),
        ("network", results.network.clone().into()),
        ("seed", results.seed.to_string().into()),
        ("verdict", results.verdict.to_string().into()),
        ("reason", wording::verdict_sentence(results).into()),
        ("anomaly", anomaly.into()),
        ("oracle", oracle(results).into()),
        ("recipe", recipe(&results.command).into()),
        ("faults", kinds.join(",").into()),
        ("started_at", results.started_at.clone().into()),
        ("started_s", started_s.into()),
        ("seconds", results.seconds.into()),
        ("throughput", results.throughput.into()),
        ("operations_ok", integer(ok).into()),
        ("recovery_p50_ms", results.recovery.all.p50_ms.into()),
        ("recovery_p99_ms", results.recovery.all.p99_ms.into()),
        ("recovery_max_ms", results.recovery.all.max_ms.into()),
        ("latency_p99_ms", slowest_ms.into()),
        ("commit_id", results.labels.get("commit").cloned().into()),
        ("campaign", results.labels.get("campaign").cloned().into()),
        ("overloaded", (results.is_overloaded() || results.has_images()).into()),
        ("recovery_time_count", times.map(|times| integer(times.count)).into()),
        ("recovery_time_p50_ms", times.and_then(|times| times.p50_ms).into()),
        ("recovery_time_max_ms", times.and_then(|times| times.max_ms).into()),
        ("recovery_time_at_least_from_ms", times.and_then(|times| times.at_least_from_ms).into()),
    ]
}

/// The columns that a plan, or results of another version, can fill.
fn other_columns(json: &Value, run: &str) -> Columns {
    let text = |key: &str| json.get(key).and_then(Value::as_str).map(str::to_owned);
    let label = |key: &str| Some(json.get("labels")?.get(key)?.as_str()?.to_owned());
    let verdict =
        json.get("verdict").and_then(|verdict| serde_json::from_value::<Verdict>(verdict.clone()).ok());
    let started_s = text("started_at").and_then(|text| seconds_since_1970(&text));
    let started_s = started_s.or_else(|| seconds_of_folder(run));
    let started_at =
        started_s.and_then(|s| u64::try_from(s).ok()).map(|s| UtcTime::from_seconds(s).to_string());
    vec![
        ("system", text("system").into()),
        ("workload", text("workload").into()),
        ("nodes", json.get("nodes").and_then(Value::as_i64).into()),
        ("network", text("network").into()),
        ("seed", json.get("seed").and_then(Value::as_u64).map(|seed| seed.to_string()).into()),
        ("verdict", verdict.map(|verdict| verdict.to_string()).into()),
        ("faults", faults(json).into()),
        ("started_at", started_at.into()),
        ("started_s", started_s.into()),
        ("commit_id", label("commit").into()),
        ("campaign", label("campaign").into()),
    ]
}

fn insert_details(transaction: &Transaction<'_>, path: &str, results: &Results) -> rusqlite::Result<()> {
    let mut faults =
        transaction.prepare_cached("INSERT INTO faults VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)")?;
    for (kind, count) in &results.faults {
        let outage = results.recovery.by_fault.get(kind).copied().unwrap_or_default();
        let [planned, applied, proven, measured] =
            [count.planned, count.applied, count.proven, outage.count].map(integer);
        let (p50, p99, max) = (outage.p50_ms, outage.p99_ms, outage.max_ms);
        faults.execute(params![path, kind, planned, applied, proven, measured, p50, p99, max])?;
    }
    let mut times =
        transaction.prepare_cached("INSERT OR IGNORE INTO recovery_times VALUES (?1, ?2, ?3, ?4, ?5, ?6)")?;
    for fault in RecoveryTimes::of(results).unwrap_or_default().counted() {
        let FaultTime { id, cause, recovery_ms, forced_ms, at_least, .. } = fault;
        times.execute(params![path, integer(*id), cause, recovery_ms, forced_ms, at_least])?;
    }
    let mut latency = transaction.prepare_cached("INSERT INTO latency VALUES (?1, ?2, ?3, ?4, ?5, ?6)")?;
    for (f, of_f) in &results.latency {
        latency.execute(params![path, f, of_f.p50_ms, of_f.p99_ms, of_f.p999_ms, of_f.max_ms])?;
    }
    let mut labels = transaction.prepare_cached("INSERT INTO labels VALUES (?1, ?2, ?3)")?;
    results.labels.iter().try_for_each(|(name, value)| labels.execute([path, name, value]).map(drop))
}

/// The checkers with the same verdict as the run, unless it is valid.
fn oracle(results: &Results) -> Option<String> {
    if results.verdict == Verdict::Valid {
        return None;
    }
    let worst = results.checkers.iter().filter(|(_, checker)| checker.verdict == results.verdict);
    Some(worst.map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(","))
}

/// The command of a run without seed, store and name, in which comparable runs differ.
pub(crate) fn recipe(command: &str) -> String {
    let differs =
        |part: &&str| ["seed ", "store ", "name ", "keep "].iter().any(|flag| part.starts_with(flag));
    command.split(" --").filter(|part| !differs(part)).collect::<Vec<&str>>().join(" --")
}

fn plan(folder: &Path) -> Value {
    File::Plan.read(&folder.join("plan.json")).unwrap_or_default()
}

/// The kinds of faults, from the keys of results or from the list of a plan.
fn faults(json: &Value) -> Option<String> {
    let mut kinds: Vec<&str> = match json.get("faults")? {
        Value::Object(by_kind) => by_kind.keys().map(String::as_str).collect(),
        Value::String(list) => list.split(',').filter_map(|fault| fault.split([':', '@']).next()).collect(),
        _ => return None,
    };
    kinds.retain(|kind| !kind.is_empty() && *kind != "none");
    kinds.order();
    kinds.dedup();
    Some(kinds.join(","))
}

fn integer(number: u64) -> i64 {
    i64::try_from(number).unwrap_or(i64::MAX)
}

/// Parses exactly the form `2026-07-24T09:15:02Z`.
fn seconds_since_1970(text: &str) -> Option<i64> {
    let compact: String = text.chars().filter(|c| !matches!(c, '-' | ':')).collect();
    seconds_of_compact(compact.strip_suffix('Z')?)
}

/// The name of a run's folder starts with its time: `20260724T091502-7`.
fn seconds_of_folder(run: &str) -> Option<i64> {
    seconds_of_compact(run.split('-').next()?)
}

fn seconds_of_compact(text: &str) -> Option<i64> {
    UtcTime::parse_compact(text).and_then(|time| i64::try_from(time.seconds()).ok())
}
