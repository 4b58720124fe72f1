//! The queries of the pages: lists with filters, the values of the filters, single runs, and the runs of a trend.

use std::collections::{BTreeMap, BTreeSet};

use rusqlite::types::{ToSql, Value as SqlValue};
use rusqlite::{OptionalExtension, Params, params_from_iter};

use super::{Index, IndexError, State};
use crate::recovery_time::Summary;

/// Defines a record that is read from a row of a query. Each field has the name of its column, which `schema.sql` describes.
macro_rules! record {
    ($(#[$about:meta])* $visible:vis struct $name:ident {
        $($(#[$meaning:meta])* $readable:vis $field:ident: $type:ty,)*
    }) => {
        $(#[$about])*
        $visible struct $name {
            $($(#[$meaning])* $readable $field: $type,)*
        }

        impl $name {
            fn read(row: &rusqlite::Row<'_>) -> rusqlite::Result<$name> {
                Ok($name { $($field: row.get(stringify!($field))?,)* })
            }
        }
    };
}

/// Selects runs: values by the names in `FILTERS`. An empty value selects everything.
pub(crate) type Filter = BTreeMap<String, String>;

/// All filters with their conditions. Each `?` is the value.
const FILTERS: [(&str, &str); 9] = [
    ("system", "system = ?"),
    // One of the workloads of a run.
    ("workload", "instr(',' || workload || ',', ',' || ? || ',') > 0"),
    // A kind of fault, or `none` for runs without faults.
    ("fault", "iif(? = 'none', faults = '', instr(',' || faults || ',', ',' || ? || ',') > 0)"),
    // A verdict, `unfinished` or `unreadable`.
    ("verdict", "iif(state = 'finished', verdict, state) = ?"),
    // The first and the last day in UTC, as `2026-07-24`.
    ("from", "substr(started_at, 1, 10) >= ?"),
    ("until", "substr(started_at, 1, 10) <= ?"),
    // The start of the commit. `LIKE` would interpret wildcards in the input.
    ("commit", "instr(commit_id, ?) = 1"),
    ("name", "name = ?"),
    ("campaign", "campaign = ?"),
];

record! {
    #[derive(Debug, Clone, PartialEq)]
    pub struct Row {
        pub(crate) path: String,
        pub(crate) name: String,
        pub(crate) run: String,
        pub(crate) state: State,
        pub(crate) complaint: Option<String>,
        pub(crate) system: Option<String>,
        pub(crate) workload: Option<String>,
        pub(crate) nodes: Option<i64>,
        pub(crate) network: Option<String>,
        pub(crate) seed: Option<String>,
        pub verdict: Option<String>,
        pub(crate) reason: Option<String>,
        pub(crate) anomaly: Option<String>,
        pub(crate) oracle: Option<String>,
        pub(crate) faults: Option<String>,
        pub(crate) started_at: Option<String>,
        pub(crate) seconds: Option<f64>,
        pub(crate) throughput: Option<f64>,
        pub(crate) operations_ok: Option<i64>,
        pub(crate) recovery_max_ms: Option<f64>,
        pub(crate) recovery_time_count: Option<u64>,
        pub(crate) recovery_time_p50_ms: Option<f64>,
        pub(crate) recovery_time_max_ms: Option<f64>,
        pub(crate) recovery_time_at_least_from_ms: Option<f64>,
        pub(crate) latency_p99_ms: Option<f64>,
        pub(crate) commit_id: Option<String>,
        pub(crate) campaign: Option<String>,
        pub(crate) overloaded: bool,
    }
}

impl Row {
    /// `None` if the run has only outages.
    pub(crate) fn recovery_times(&self) -> Option<Summary> {
        Some(Summary {
            count: self.recovery_time_count?,
            p50_ms: self.recovery_time_p50_ms,
            max_ms: self.recovery_time_max_ms,
            at_least_from_ms: self.recovery_time_at_least_from_ms,
            ..Summary::default()
        })
    }
}

/// One page of a list, newest first.
#[derive(Debug, Clone, PartialEq, Default)]
pub(crate) struct Listing {
    pub(crate) rows: Vec<Row>,
    /// The number of matching runs for each verdict, or for the state of runs without verdict. The most frequent comes first.
    pub(crate) tally: Vec<(String, u64)>,
}

impl Listing {
    pub(crate) fn total(&self) -> u64 {
        self.tally.iter().map(|(_, count)| count).sum()
    }
}

record! {
    #[derive(Debug, Clone, PartialEq)]
    pub(crate) struct Sample {
        pub(crate) path: String,
        /// The commit of the system under test. For runs without a commit, the day.
        pub(crate) commit: String,
        /// Whether `commit` is a commit.
        pub(crate) is_commit: bool,
        pub(crate) started_s: i64,
        pub(crate) recovery_p50_ms: Option<f64>,
        pub(crate) recovery_max_ms: Option<f64>,
        pub(crate) recovery_time_count: Option<u64>,
        pub(crate) recovery_time_p50_ms: Option<f64>,
        pub(crate) recovery_time_max_ms: Option<f64>,
        pub(crate) throughput: Option<f64>,
        /// The 99th percentile of the slowest kind of operation.
        pub(crate) latency_p99_ms: Option<f64>,
    }
}

record! {
    /// Runs that can be compared, because they differ only in seed, store and name.
    #[derive(Debug, Clone, PartialEq, Eq)]
    pub(crate) struct Setting {
        pub(crate) system: String,
        pub(crate) workload: String,
        /// Kinds of faults, separated by commas. Empty for none.
        pub(crate) faults: String,
        pub(crate) nodes: i64,
        /// The command without the options in which these runs differ.
        pub(crate) recipe: String,
        pub(crate) runs: u64,
    }
}

impl Setting {
    /// The values for the placeholders of the queries.
    fn values(&self) -> [&dyn ToSql; 5] {
        [&self.system, &self.workload, &self.faults, &self.nodes, &self.recipe]
    }
}

/// Runs whose figures are those of the system: finished, not vacuous, on a machine that was not overloaded. An invalid run stops at
/// its violation, so its figures are from a shorter time.
const MEASURED: &str = "state = 'finished' AND verdict IN ('valid', 'unknown') AND overloaded = 0";

impl Index {
    /// `limit` runs that match the filter, newest first, from the `offset`th.
    pub(crate) fn list(&self, filter: &Filter, offset: u64, limit: u64) -> Result<Listing, IndexError> {
        let (condition, mut values) = condition(filter);
        let tally = format!(
            "SELECT iif(state = 'finished', verdict, state), count(*) AS runs FROM runs WHERE {condition}
             GROUP BY 1 ORDER BY runs DESC, 1"
        );
        let page = format!(
            "SELECT * FROM runs WHERE {condition} ORDER BY started_s DESC, path DESC LIMIT ? OFFSET ?"
        );
        let tally = self.rows(&tally, params_from_iter(&values), |row| Ok((row.get(0)?, row.get(1)?)))?;
        values
            .extend([limit, offset].map(|number| SqlValue::from(i64::try_from(number).unwrap_or(i64::MAX))));
        Ok(Listing { rows: self.rows(&page, params_from_iter(&values), Row::read)?, tally })
    }

    /// The run with the path `name/run`.
    ///
    /// # Errors
    /// If the index cannot be read.
    pub fn run(&self, path: &str) -> Result<Option<Row>, IndexError> {
        let sql = "SELECT * FROM runs WHERE path = ?1";
        self.ask(|connection| connection.prepare_cached(sql)?.query_row([path], Row::read).optional())
    }

    /// The values that the runs of the store have for a filter.
    pub(crate) fn choices(&self, filter: &str) -> Result<Vec<String>, IndexError> {
        let (column, table) = match filter {
            "fault" => ("kind", "faults"),
            "verdict" => ("iif(state = 'finished', verdict, state)", "runs"),
            column => (column, "runs"),
        };
        let sql = format!("SELECT DISTINCT {column} FROM {table} WHERE {column} IS NOT NULL ORDER BY 1");
        let all: Vec<String> = self.rows(&sql, [], |row| row.get(0))?;
        if filter != "workload" {
            return Ok(all);
        }
        Ok(Vec::from_iter(BTreeSet::from_iter(
            all.iter().flat_map(|list| list.split(',').map(str::to_owned)),
        )))
    }

    /// The settings of all runs with comparable figures, the most frequent first.
    pub(crate) fn settings(&self) -> Result<Vec<Setting>, IndexError> {
        let sql = format!(
            "SELECT system, workload, faults, nodes, recipe, count(*) AS runs FROM runs WHERE {MEASURED}
             GROUP BY 1, 2, 3, 4, 5 ORDER BY runs DESC, 1, 2, 3, 4, 5"
        );
        self.rows(&sql, [], Setting::read)
    }

    /// The runs of a setting, oldest first.
    pub(crate) fn samples(&self, setting: &Setting) -> Result<Vec<Sample>, IndexError> {
        let sql = format!(
            "SELECT path, coalesce(commit_id, substr(started_at, 1, 10)) AS [commit], commit_id IS NOT NULL AS is_commit, started_s,
                    recovery_p50_ms, recovery_max_ms, recovery_time_count, recovery_time_p50_ms, recovery_time_max_ms,
                    throughput, latency_p99_ms
             FROM runs WHERE {MEASURED} AND started_s IS NOT NULL
               AND system = ?1 AND workload = ?2 AND faults = ?3 AND nodes = ?4 AND recipe = ?5 ORDER BY started_s, path"
        );
        self.rows(&sql, &setting.values()[..], Sample::read)
    }

    pub(super) fn rows<T>(
        &self,
        sql: &str,
        values: impl Params,
        read: impl FnMut(&rusqlite::Row<'_>) -> rusqlite::Result<T>,
    ) -> Result<Vec<T>, IndexError> {
        self.ask(|connection| connection.prepare_cached(sql)?.query_map(values, read)?.collect())
    }

    /// The number of runs of a setting on an overloaded machine.
    pub(crate) fn overloaded(&self, setting: &Setting) -> Result<u64, IndexError> {
        let sql =
            "SELECT count(*) FROM runs WHERE overloaded = 1 AND system = ?1 AND workload = ?2 AND faults = ?3
                   AND nodes = ?4 AND recipe = ?5";
        let values = setting.values();
        self.ask(|connection| connection.prepare_cached(sql)?.query_row(values, |row| row.get(0)))
    }
}

/// A condition, and the value for each `?` in it.
fn condition(filter: &Filter) -> (String, Vec<SqlValue>) {
    let (mut conditions, mut values) = (vec!["1".to_owned()], Vec::new());
    for (name, condition) in FILTERS {
        if let Some(value) = filter.get(name).filter(|value| !value.is_empty()) {
            values.push(SqlValue::from(value.clone()));
            conditions.push(condition.replace('?', &format!("?{}", values.len())));
        }
    }
    (conditions.join(" AND "), values)
}
