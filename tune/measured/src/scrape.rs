//! Which node and which moment each series belongs to, and what happened between its moments.
//!
//! Two states are subtracted only if the files or the user say that they are of one node.

use std::collections::{BTreeMap, BTreeSet};

use super::durations::{Durations, Timer};
use super::products::{ETCD_ROUND_TRIPS, OTHER, OWN_QUANTILES, OWN_SYNCS, PRODUCTS, Product};
use super::prometheus::Metrics;
use super::{Input, Kind, MeasuredArguments, Problem, Reading, lists};

/// Go collects its garbage at least every two minutes. A file whose time is farther from the last collection was copied. In seconds.
const COLLECTION_MAX: f64 = 180.0;
const COLLECTED: &str = "go_memstats_last_gc_time_seconds";
const STARTED: &str = "process_start_time_seconds";
const UPTIME: &str = "sys_uptime";

/// The metrics of all files.
#[derive(Default)]
pub(super) struct Scrapes<'a> {
    pub(super) product: Option<&'static Product>,
    pub(super) version: Option<String>,
    pub(super) has_wal: bool,
    nodes: BTreeMap<Node, BTreeMap<Key<'a>, Vec<State<'a>>>>,
}

/// What tells a node from others.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Node {
    /// Its name and its ID. One of them may be empty.
    Named(String, String),
    /// The start of its process, as bits.
    Started(u64),
    /// Nothing but the number of its file.
    Unknown(usize),
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Key<'a> {
    kind: Kind,
    metric: &'a str,
    labels: String,
}

/// A series at one moment.
struct State<'a> {
    input: &'a Input,
    /// The start of its process, the timestamp of its samples, and its best known time. All are seconds on one clock.
    started: Option<f64>,
    stamp: Option<f64>,
    time: Option<f64>,
    timer: Timer,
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

impl MeasuredArguments {
    /// Each metric with its unit.
    fn metrics_of(&self, product: &'static Product) -> Vec<(Kind, &str, f64)> {
        let changes = self.leader_changes_metric.as_deref().unwrap_or(product.leader_changes);
        let mut all = vec![(Kind::LeaderChanges, changes, 1.0)];
        for (kind, named, usual) in [
            (Kind::Syncs, &self.sync_metric, product.syncs),
            (Kind::RoundTrips, &self.rtt_metric, product.round_trips),
        ] {
            match named {
                Some((name, unit)) => all.push((kind, name, *unit)),
                None => all.extend(usual.iter().map(|name| (kind, *name, product.unit))),
            }
        }
        all
    }

    fn named(&self) -> impl Iterator<Item = &str> {
        let timers = self.sync_metric.iter().chain(&self.rtt_metric).map(|(name, _)| name);
        timers.chain(&self.leader_changes_metric).map(String::as_str)
    }

    /// An empty place for the metrics of a file.
    pub(super) fn wanted(&self) -> Metrics<'_> {
        let mut names = vec![COLLECTED, STARTED, UPTIME];
        names.extend(OWN_QUANTILES.map(|(_, name)| name));
        names.extend(self.named());
        for product in &PRODUCTS {
            names.extend(
                [
                    product.syncs,
                    product.round_trips,
                    &[product.leader_changes, product.node.0, product.version.0],
                ]
                .concat(),
            );
        }
        Metrics::new(names.into_iter().filter(|name| !name.is_empty()))
    }
}

impl<'a> Scrapes<'a> {
    /// `saved` is the time of the file in seconds since 1970.
    pub(super) fn add(
        &mut self,
        input: &'a Input,
        metrics: &Metrics<'_>,
        saved: Option<f64>,
        arguments: &'a MeasuredArguments,
    ) -> Result<(), Problem> {
        let product = self.product_of(metrics, arguments)?;
        self.has_wal |= metrics.has_wal;
        for (kind, metric, unit) in arguments.metrics_of(product) {
            for (instance, labels, series) in metrics.all(metric) {
                let value = |name: &str| metrics.value(name, instance);
                let mut states = series.states(metric, unit)?;
                if metric == OWN_SYNCS {
                    let quantile = |(share, name): &(f64, &str)| Some((*share, value(name).ok()?? / 1e6));
                    let quantiles: Vec<_> = OWN_QUANTILES.iter().filter_map(quantile).collect();
                    for (_, Timer { durations, .. }) in &mut states {
                        *durations =
                            Durations::of_quantiles(&quantiles, durations.count()).unwrap_or_default();
                    }
                } else if kind != Kind::LeaderChanges && !series.is_timer() {
                    return Err((
                        1,
                        format!("`{metric}` has neither buckets nor quantiles (hint: save all its lines)"),
                    ));
                }
                let (started, uptime) = (value(STARTED)?, value(UPTIME)?);
                let collected = value(COLLECTED)?.filter(|time| *time > 0.0);
                let saved =
                    saved.filter(|saved| collected.is_none_or(|time| (saved - time).abs() < COLLECTION_MAX));
                let node = match (&input.node, instance, metrics.label(product.node, instance)) {
                    (Some(name), ..) => Node::Named(name.clone(), instance.into()),
                    (None, "", None) => {
                        started.map_or(Node::Unknown(input.number), |time| Node::Started(time.to_bits()))
                    }
                    (None, name, id) => Node::Named(name.into(), id.unwrap_or_default().into()),
                };
                let uptime = uptime.filter(|_| states.len() == 1);
                let state = |(stamp, timer)| State {
                    input,
                    started: uptime.map(|_| 0.0).or(started),
                    stamp,
                    time: uptime.or(stamp).or(saved),
                    timer,
                };
                let key = Key { kind, metric, labels: labels.into() };
                self.nodes
                    .entry(node)
                    .or_default()
                    .entry(key)
                    .or_insert_with(|| Vec::with_capacity(1))
                    .extend(states.into_iter().map(state));
                self.version = self
                    .version
                    .take()
                    .or_else(|| metrics.label(product.version, instance).map(str::to_owned));
            }
        }
        Ok(())
    }

    fn product_of(
        &mut self,
        metrics: &Metrics<'_>,
        arguments: &MeasuredArguments,
    ) -> Result<&'static Product, Problem> {
        let has = |name: &&str| metrics.all(name).next().is_some();
        let mut found = PRODUCTS.iter().filter(|product| {
            product.syncs.iter().chain(product.round_trips).any(has) || has(&product.leader_changes)
        });
        let product = found.next().unwrap_or(&OTHER);
        let is_named = arguments.sync_metric.is_some() || arguments.rtt_metric.is_some();
        let missing = match arguments.named().find(|name| !has(name)) {
            Some(name) => Some(format!("`{name}`")),
            None => (*product == OTHER && !is_named).then(|| "known metric of syncs or round trips".into()),
        };
        if let Some(what) = missing {
            let likely = Vec::from_iter(metrics.likely.iter().map(String::as_str)).join(", ");
            let likely = if likely.is_empty() { likely } else { format!("; it has {likely}") };
            return Err((
                1,
                format!(
                    "it has no {what} (hint: name a histogram or a summary with --sync-metric or --rtt-metric{likely})"
                ),
            ));
        }
        if found.next().is_some() && !is_named || *self.product.get_or_insert(product) != product {
            return Err((
                1,
                "the files have metrics of several systems (hint: keep only those of one)".into(),
            ));
        }
        Ok(product)
    }

    /// What each series has counted, or why that is not known.
    pub(super) fn readings(self) -> Result<Vec<Reading>, String> {
        self.check_unknown()?;
        let (has_several, mut all) = (self.nodes.len() > 1, Vec::new());
        for (node, series) in self.nodes {
            let mut own = Vec::new();
            for (key, states) in series {
                own.push((key.metric, reading(key, states)?));
            }
            if own.iter().all(|(_, one)| one.count() == 0.0)
                && let [first, .., last] = &own[0].1.files[..]
            {
                return Err(format!(
                    "`{first}` and `{last}` have the same counts (hint: save the second file some minutes later)"
                ));
            }
            // A node of Consul has one summary from its time as the leader, and one from that as a follower.
            let syncs = own.iter().filter(|(_, one)| one.kind == Kind::Syncs);
            let is_better = |first: &Reading, next: &Reading| {
                first.count() <= if first.timer.is_summary { next.count() } else { 0.0 }
            };
            let chosen = syncs
                .reduce(|first, next| if is_better(&first.1, &next.1) { next } else { first })
                .map(|(metric, _)| *metric);
            own.retain(|(metric, one)| one.kind != Kind::Syncs || Some(*metric) == chosen);
            let files = own[0].1.files.clone();
            let (name, note) = match node {
                Node::Named(name, id) => (format!("{name} {id}").trim().to_owned(), None),
                Node::Started(_) => (
                    files[0].clone(),
                    (files.len() > 1).then_some("Files with the same start of the process count as one node"),
                ),
                Node::Unknown(_) => (
                    files[0].clone(),
                    has_several.then_some("A file that names no node counts as a node of its own"),
                ),
            };
            own[0].1.notes.extend(note.map(|note| format!("{note}. `--metrics NODE=FILE` names the node.")));
            all.extend(own.into_iter().map(|(_, one)| Reading { node: name.clone(), ..one }));
        }
        shorten_labels(&mut all);
        Ok(all)
    }

    /// After `grep`, a file does not name its node. If no bucket of another file is lower, both may be of one node.
    fn check_unknown(&self) -> Result<(), String> {
        let is_later = |later: &BTreeMap<Key<'a>, Vec<State<'a>>>,
                        earlier: &BTreeMap<Key<'a>, Vec<State<'a>>>| {
            let pairs = later
                .iter()
                .filter_map(|(key, states)| Some((&states[0].timer, &earlier.get(key)?[0].timer)));
            let histograms = pairs.filter(|(later, _)| !later.is_summary);
            let growth: Option<f64> =
                histograms.map(|(later, earlier)| Some(later.since(earlier)?.durations.count())).sum();
            growth > Some(0.0)
        };
        for (_, one) in self.nodes.range(Node::Unknown(0)..) {
            if let Some(other) =
                self.nodes.values().find(|other| is_later(one, other) || is_later(other, one))
            {
                let [one, other] = [one, other]
                    .map(|series| series.values().next().map_or("", |states| &states[0].input.name));
                return Err(format!(
                    "`{one}` and `{other}` may be two nodes, or two moments of one node (hint: name the node of each, as in --metrics n1={one} n1={other})"
                ));
            }
        }
        Ok(())
    }
}

/// Keeps the peer of each series, and the labels that tell it from other series of its node.
fn shorten_labels(all: &mut [Reading]) {
    for group in all.chunk_by_mut(|one, next| (&one.node, one.kind) == (&next.node, next.kind)) {
        let mut common: BTreeSet<String> = group[0].series.split(',').map(str::to_owned).collect();
        common.retain(|pair| {
            !pair.starts_with("To=") && group.iter().all(|one| one.series.split(',').any(|own| own == pair))
        });
        for one in group {
            let own = one.series.split(',').filter(|pair| !common.contains(*pair));
            one.series = own.map(|pair| pair.trim_start_matches("To=")).collect::<Vec<_>>().join(",");
        }
    }
}

/// All between the first state and the last one. With only one, all since the start of its process.
fn reading(Key { kind, metric, labels }: Key<'_>, mut states: Vec<State<'_>>) -> Result<Reading, String> {
    // The time of a file changes when it is copied, but counts only grow.
    let has_stamps = states.iter().all(|state| state.stamp.is_some());
    let order = |state: &State<'_>| {
        (state.stamp.filter(|_| has_stamps).unwrap_or(state.timer.durations.count()), state.time)
    };
    states.sort_by(|one, other| order(one).partial_cmp(&order(other)).unwrap_or(std::cmp::Ordering::Equal));
    let (first, last) = (&states[0], &states[states.len() - 1]);
    let files = vec![first.input.name.clone()];
    let mut reading = Reading {
        kind,
        series: labels,
        files,
        metric: metric.into(),
        is_smoothed: metric == ETCD_ROUND_TRIPS,
        ..Reading::default()
    };
    let began = if states.len() == 1 { first.started } else { first.time };
    // Two files that were copied together are less than a second apart.
    reading.seconds =
        last.time.zip(began).map(|(ended, began)| ended - began).filter(|seconds| *seconds >= 1.0);
    if states.len() == 1 {
        reading.timer = states.remove(0).timer;
        if kind == Kind::LeaderChanges {
            // The first leader is no change.
            reading.timer.durations = reading.timer.durations.scaled_to((reading.count() - 1.0).max(0.0));
        }
        return Ok(reading);
    }
    reading.timer = Timer { is_summary: last.timer.is_summary, sum: Some(0.0), ..Timer::default() };
    for (earlier, later) in states.iter().zip(&states[1..]) {
        let is_range = earlier.input.number == later.input.number;
        let has_restarted =
            later.started.zip(earlier.started).is_some_and(|(own, other)| (own - other).abs() > 1.0);
        match later.timer.since(&earlier.timer).filter(|_| !has_restarted) {
            Some(new) => reading.timer.add(&new),
            None if is_range => {
                reading.timer.add(&later.timer);
                reading.notes = vec!["The counts fall within the range. That is read as a restart, after which they begin at 0.".into()];
            }
            None => {
                let hint =
                    "give only the later file of a node that has restarted, or name two nodes with NODE=FILE";
                return Err(format!(
                    "`{}` and `{}` are not of one incarnation of one node (hint: {hint})",
                    earlier.input.name, later.input.name
                ));
            }
        }
        reading.is_timed |= is_range;
        reading.files.extend((!is_range).then(|| later.input.name.clone()));
    }
    Ok(reading)
}
