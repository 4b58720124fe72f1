//! What one file of metrics says about its node, and what two files of one node say about the time between them.

use super::durations::Durations;
use super::prometheus::{Metrics, Timer};
use super::{MeasuredArguments, Problem, lists};

/// Go collects its garbage at least every two minutes. A file whose time is farther from the last collection was copied. In seconds.
const COLLECTION_MAX: f64 = 180.0;

/// The names under which a system has its metrics.
#[derive(Debug, PartialEq)]
pub(crate) struct Product {
    /// As `--system` has it, if rafture can run it.
    pub(crate) system: Option<&'static str>,
    /// Each with its unit in seconds. The first histogram with durations counts, or the summary with the most.
    syncs: &'static [(&'static str, f64)],
    round_trips: &'static [(&'static str, f64)],
    /// It counts the first leader too.
    leader_changes: &'static str,
    /// A metric and a label that tell nodes apart.
    node: (&'static str, &'static str),
    /// Its leader sends no heartbeat while it waits for a sync.
    pub(crate) waits_for_syncs: bool,
    /// The number of syncs in each measured duration. A commit of BoltDB has two.
    pub(crate) syncs_each: f64,
}

/// For a system that is not known, the worse case is assumed.
const OTHER: Product = Product {
    system: None,
    syncs: &[],
    round_trips: &[],
    leader_changes: "",
    node: ("", ""),
    waits_for_syncs: true,
    syncs_each: 1.0,
};

static PRODUCTS: [Product; 6] = [
    Product {
        system: Some("etcd"),
        syncs: &[("etcd_disk_wal_fsync_duration_seconds", 1.0)],
        round_trips: &[("etcd_network_peer_round_trip_time_seconds", 1.0)],
        leader_changes: "etcd_server_leader_changes_seen_total",
        node: ("etcd_server_id", "server_id"),
        ..OTHER
    },
    // TiKV, with Raft Engine or with RocksDB.
    Product {
        syncs: &[
            ("raft_engine_sync_log_duration_seconds", 1.0),
            ("tikv_raftstore_append_log_duration_seconds", 1.0),
        ],
        ..OTHER
    },
    Product {
        system: Some("rafture"),
        syncs: &[(OWN_SYNCS, 1.0)],
        leader_changes: "rafture_term",
        node: ("rafture_id", "value"),
        waits_for_syncs: false,
        ..OTHER
    },
    Product {
        system: Some("consul"),
        syncs: &[("consul_raft_leader_dispatchLog", 1e-3), ("consul_raft_rpc_appendEntries_storeLogs", 1e-3)],
        waits_for_syncs: false,
        syncs_each: 2.0,
        ..OTHER
    },
    Product {
        system: Some("nomad"),
        syncs: &[("nomad_raft_leader_dispatchLog", 1e-3), ("nomad_raft_rpc_appendEntries_storeLogs", 1e-3)],
        waits_for_syncs: false,
        syncs_each: 2.0,
        ..OTHER
    },
    OTHER,
];

/// The built-in node has the number of its syncs, and a gauge for each of three quantiles.
const OWN_SYNCS: &str = "rafture_syncs";
const OWN_QUANTILES: [(f64, &str); 3] =
    [(0.5, "rafture_sync_p50_us"), (0.99, "rafture_sync_p99_us"), (1.0, "rafture_sync_max_us")];

#[derive(Debug, Clone)]
pub(super) struct Scrape {
    pub(super) file: String,
    pub(super) product: &'static Product,
    /// What tells its node from others, if anything does.
    pub(super) node: Option<String>,
    /// Whether its version uses PreVote by default, if that is known.
    pub(super) pre_vote: Option<bool>,
    /// The start of its process, and the time of the file, in seconds since 1970.
    started: Option<f64>,
    time: Option<f64>,
    syncs: Option<Timer>,
    round_trips: Option<Timer>,
    leader_changes: Option<f64>,
}

/// What happened on one node.
#[derive(Debug, Default)]
pub(super) struct Period {
    pub(super) seconds: Option<f64>,
    pub(super) syncs: Option<Timer>,
    pub(super) round_trips: Option<Timer>,
    pub(super) leader_changes: Option<f64>,
}

/// A metric that a flag names: `NAME` with its unit at its end, or `NAME:UNIT`.
pub(super) fn metric(text: &str) -> Result<(String, f64), String> {
    let stated = text.rsplit_once(':').and_then(|(name, unit)| Some((name, lists::unit(unit)?)));
    let (name, stated) = stated.map_or((text, None), |(name, unit)| (name, Some(unit)));
    let name = name.strip_suffix("_bucket").unwrap_or(name);
    let unit = stated.or_else(|| lists::unit(name.rsplit('_').next()?));
    unit.map(|unit| (name.to_owned(), unit))
        .ok_or_else(|| format!("`{name}` does not end with a unit (hint: {name}:ms, or {name}:s)"))
}

fn timer(metrics: &Metrics<'_>, (name, unit): (&str, f64)) -> Result<Option<Timer>, Problem> {
    if name != OWN_SYNCS {
        return metrics.timer(name, unit);
    }
    let mut quantiles = Vec::new();
    for (share, name) in OWN_QUANTILES {
        quantiles.extend(metrics.value(name)?.map(|us| (share, us / 1e6)));
    }
    let durations = metrics.value(name)?.and_then(|count| Durations::of_quantiles(&quantiles, count));
    Ok(durations.map(|durations| Timer { durations, is_summary: true, sum: None }))
}

/// etcd has it on since version 3.5.
fn has_pre_vote(etcd_version: &str) -> bool {
    etcd_version.split('.').take(2).map(|part| part.parse().unwrap_or(u32::MAX)).ge([3, 5])
}

impl Scrape {
    /// `saved` is the time of the file in seconds since 1970.
    pub(super) fn of(
        file: String,
        text: &str,
        saved: Option<f64>,
        arguments: &MeasuredArguments,
    ) -> Result<Scrape, Problem> {
        let metrics = Metrics::parse(text)?;
        let has = |product: &&Product| {
            product
                .syncs
                .iter()
                .chain(product.round_trips)
                .any(|&own| !matches!(timer(&metrics, own), Ok(None)))
        };
        let product = PRODUCTS.iter().find(has).unwrap_or(&PRODUCTS[PRODUCTS.len() - 1]);
        let missing = |what: String| {
            let is_likely = |name: &&str| {
                ["sync", "disk", "wal", "trip", "rtt"].iter().any(|word| name.to_lowercase().contains(word))
            };
            let likely: Vec<&str> = metrics.timers().filter(is_likely).take(5).collect();
            let likely =
                if likely.is_empty() { String::new() } else { format!("; it has {}", likely.join(", ")) };
            (
                1,
                format!(
                    "it has no {what} (hint: name a histogram or a summary with --sync-metric or --rtt-metric{likely})"
                ),
            )
        };
        let find = |named: &Option<(String, f64)>, usual: &[(&str, f64)]| match named {
            Some((name, unit)) => {
                timer(&metrics, (name, *unit))?.map(Some).ok_or_else(|| missing(format!("`{name}`")))
            }
            None => {
                let all: Vec<_> = usual.iter().map(|&own| timer(&metrics, own)).collect::<Result<_, _>>()?;
                // A node of Consul has one summary from its time as the leader, and one from that as a follower.
                let is_better = |first: &Timer, next: &Timer| {
                    first.durations.count() <= if first.is_summary { next.durations.count() } else { 0.0 }
                };
                Ok(all
                    .into_iter()
                    .flatten()
                    .reduce(|first, next| if is_better(&first, &next) { next } else { first }))
            }
        };
        let (syncs, round_trips) =
            (find(&arguments.sync_metric, product.syncs)?, find(&arguments.rtt_metric, product.round_trips)?);
        if syncs.is_none() && round_trips.is_none() {
            return Err(missing("known metric of syncs or round trips".into()));
        }
        let leader_changes = match &arguments.leader_changes_metric {
            Some(name) => Some(metrics.value(name)?.ok_or_else(|| (1, format!("it has no `{name}`")))?),
            None => metrics.value(product.leader_changes)?,
        };
        let started = metrics.value("process_start_time_seconds")?;
        let collected = metrics.value("go_memstats_last_gc_time_seconds")?.filter(|time| *time > 0.0);
        let saved = saved.filter(|saved| {
            collected.is_none_or(|time| (-COLLECTION_MAX..COLLECTION_MAX).contains(&(saved - time)))
        });
        let node = metrics.label(product.node.0, product.node.1).map(str::to_owned);
        let node = node.or_else(|| started.map(|time| time.to_string()));
        Ok(Scrape {
            file,
            product,
            node,
            pre_vote: metrics.label("etcd_server_version", "server_version").map(has_pre_vote),
            started,
            time: metrics.time().or(saved),
            syncs,
            round_trips,
            leader_changes,
        })
    }

    /// It grows with time.
    pub(super) fn progress(&self) -> f64 {
        self.syncs.iter().chain(&self.round_trips).map(|timer| timer.durations.count()).sum()
    }

    /// All since the start of its process.
    pub(super) fn since_start(self) -> Period {
        Period {
            seconds: self.time.zip(self.started).map(|(time, started)| time - started),
            syncs: self.syncs,
            round_trips: self.round_trips,
            leader_changes: self.leader_changes.map(|count| (count - 1.0).max(0.0)),
        }
    }

    /// All since an earlier file of the same node, or why that is not known.
    pub(super) fn since(&self, earlier: &Scrape) -> Result<Period, String> {
        let wrong = |what: &str| format!("`{}` and `{}` {what}", earlier.file, self.file);
        let restarted = || {
            wrong(
                "are not of one incarnation of one node (hint: give only the later file of a node that has restarted)",
            )
        };
        if self.started.zip(earlier.started).is_some_and(|(own, other)| (own - other).abs() > 1.0) {
            return Err(restarted());
        }
        if self.progress() == earlier.progress() {
            return Err(wrong("have the same counts (hint: save the second file some minutes later)"));
        }
        let since =
            |later: &Option<Timer>, earlier: &Option<Timer>| match later.as_ref().zip(earlier.as_ref()) {
                Some((Timer { durations, is_summary, sum }, earlier)) => {
                    let new = if *is_summary {
                        Some(durations.scaled_to((durations.count() - earlier.durations.count()).max(0.0)))
                    } else {
                        durations.since(&earlier.durations)
                    };
                    let sum = sum.zip(earlier.sum).map(|(later, earlier)| later - earlier);
                    new.map(|durations| Some(Timer { durations, is_summary: *is_summary, sum }))
                        .ok_or_else(restarted)
                }
                None => Ok(later.clone()),
            };
        Ok(Period {
            seconds: self.time.zip(earlier.time).map(|(later, earlier)| later - earlier),
            syncs: since(&self.syncs, &earlier.syncs)?,
            round_trips: since(&self.round_trips, &earlier.round_trips)?,
            leader_changes: self
                .leader_changes
                .zip(earlier.leader_changes)
                .map(|(later, earlier)| later - earlier),
        })
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn etcd_has_pre_vote_since_3_5() {
        let versions = ["3.4.23", "3.5.0", "3.10.1", "4.0.0", "unknown"];
        assert_eq!(versions.map(super::has_pre_vote), [false, true, true, true, true]);
    }
}
