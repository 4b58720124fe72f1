//! The data of the time axis as compact JSON for the scripts of `report.html`. Its size is limited for runs of any length.
//!
//! Times are whole microseconds since the start of the run. Counts have fine slices, which the script adds up to match the
//! screen. Latency has coarser slices with quantiles, and single operations that represent their neighbours. The slowest
//! operations are included with their keys, values and errors.

use std::collections::{BTreeMap, BTreeSet};

use rafture_checker::history::EventKind;
use rafture_checker::sorting::SharedSort;
use serde::Serialize;
use serde_json::Value;

use super::report::ReportPage;
use crate::fault::LeaderChange;
use crate::measure::{self, RunHistory, Slices, SlowOperation};
use crate::plot;
use crate::violation;
use crate::wording::{shortened, visible};

/// The maximum number of slices for counts. This is about two for each pixel of a laptop screen.
const SLICES_MAX: u64 = 1_500;

/// The maximum number of slices for latency. With more, a slice would have too few operations for a 99th percentile.
const LATENCY_SLICES_MAX: u64 = 240;

/// The maximum number of single operations, besides the slowest ones.
pub(super) const POINTS_MAX: usize = 8_000;

const NODES_MAX: usize = 32;
const BANDS_MAX: usize = 1_000;
const LEADERS_MAX: usize = 2_000;

const CHARACTERS_MAX: usize = 120;

#[derive(Debug, Serialize)]
pub(super) struct Series {
    /// The end of the history.
    end: u64,
    /// The length of a slice for counts.
    slice: u64,
    ok: Vec<u32>,
    fail: Vec<u32>,
    info: Vec<u32>,
    nodes: Vec<Node>,
    /// The length of a slice for latency.
    latency_slice: u64,
    names: Vec<Name>,
    points: Points,
    bands: Vec<Band>,
    crashes: Vec<Crash>,
    leaders: Vec<Leader>,
    /// When each new term was first reached, and its number.
    terms: Vec<(u64, u64)>,
    violation: Option<(u64, u64)>,
}

#[derive(Debug, Serialize)]
struct Node {
    name: String,
    /// The operations that succeeded at this node, for each slice.
    served: Vec<u32>,
}

/// One kind of operation and the latency of its successes. Each list has one entry for each slice with a success.
#[derive(Debug, Serialize)]
struct Name {
    f: String,
    color: String,
    slice: Vec<usize>,
    p50: Vec<u64>,
    p99: Vec<u64>,
    max: Vec<u64>,
}

/// Single operations in order of invocation.
#[derive(Debug, Default, Serialize)]
struct Points {
    /// Time since the previous invocation.
    invoked: Vec<u64>,
    lasted: Vec<u64>,
    /// Three times the index of its name, plus 0 for ok, 1 for fail, 2 for info.
    kind: Vec<usize>,
    process: Vec<u64>,
    /// The index of its node, or -1.
    node: Vec<i64>,
    /// How many operations it represents.
    count: Vec<u32>,
    /// Details of the slowest operations, by index.
    details: BTreeMap<usize, OperationDetails>,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
pub(super) struct OperationDetails {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) key: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) argument: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) result: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) error: Option<String>,
}

/// An active fault.
#[derive(Debug, Serialize)]
struct Band {
    from: u64,
    until: u64,
    kind: String,
    label: String,
    color: String,
    /// The indexes of the affected nodes.
    nodes: Vec<usize>,
}

/// A node that is down after a crash.
#[derive(Debug, Serialize)]
struct Crash {
    from: u64,
    until: u64,
    /// The index of the node.
    node: usize,
    label: &'static str,
}

#[derive(Debug, Serialize)]
struct Leader {
    at: u64,
    /// When it was killed, or has crashed.
    died: Option<u64>,
    node: String,
    term: u64,
}

impl Series {
    pub(super) fn of(page: &ReportPage<'_>) -> Series {
        let history = page.run.history;
        let end_ns = history.end_ns;
        let slices = measure::slices(history, SLICES_MAX);
        let nodes = node_names(page, &slices);
        let (latency_slice_ns, names) = names(history);
        Series {
            end: us(end_ns),
            slice: us(slices.length_ns),
            latency_slice: us(latency_slice_ns),
            points: points(history, &nodes),
            names,
            bands: bands(page, end_ns, &nodes),
            crashes: crashes(page, end_ns, &nodes),
            leaders: leaders(page),
            terms: page
                .terms
                .iter()
                .take(LEADERS_MAX)
                .map(|change| (since(change.time_ns), change.term))
                .collect(),
            violation: page.violation.map(|span| (since(span.from_ns), since(span.until_ns))),
            nodes: nodes
                .into_iter()
                .map(|node| Node {
                    served: slices.served.get(&node).cloned().unwrap_or_default(),
                    name: text(&node),
                })
                .collect(),
            ok: slices.ok,
            fail: slices.fail,
            info: slices.info,
        }
    }
}

/// All nodes: `n1` and so on, and any others that answered or were affected by a fault.
pub(super) fn node_names(page: &ReportPage<'_>, slices: &Slices) -> Vec<String> {
    let numbered = (1..=page.run.results.nodes).map(|number| format!("n{number}"));
    let answered = slices.served.keys().cloned();
    let affected = page.run.faults.iter().flat_map(|fault| fault.affected_nodes().iter().cloned());
    let names: BTreeSet<(usize, String)> =
        numbered.chain(answered).chain(affected).map(|name| (name.len(), name)).collect();
    names.into_iter().map(|(_, name)| name).take(NODES_MAX).collect()
}

/// The kinds of operations in alphabetical order, which determines their colours.
fn names(history: &RunHistory) -> (u64, Vec<Name>) {
    let (length_ns, mut by_f) =
        measure::latency_slices(&history.operations, history.end_ns, LATENCY_SLICES_MAX);
    let named = history.fs().into_iter().enumerate().map(|(index, (f, number))| {
        let slices = by_f.remove(&number).unwrap_or_default();
        let [p50, p99, max] = slices.quantiles_ns.map(|quantiles| quantiles.into_iter().map(us).collect());
        let color = plot::operation_color(f, index).to_string();
        Name { f: text(f), color, slice: slices.slice, p50, p99, max }
    });
    (length_ns, named.collect())
}

fn points(history: &RunHistory, nodes: &[String]) -> Points {
    let operations = &history.operations;
    let slowest: BTreeMap<usize, &SlowOperation> =
        history.slowest.iter().map(|slow| (slow.operation, slow)).collect();
    let kept: Vec<usize> = slowest.keys().copied().collect();
    let names: BTreeMap<u16, usize> = history.fs().into_values().zip(0..).collect();
    let mut points = Points::default();
    let mut before_ns = 0;
    for point in measure::points(operations, history.end_ns, POINTS_MAX, &kept) {
        let operation = &operations[point.operation];
        if let Some(slow) = slowest.get(&point.operation) {
            points.details.insert(points.invoked.len(), details(slow));
        }
        let node = history.node(operation).and_then(|name| nodes.iter().position(|node| node == name));
        points.invoked.push(us(operation.invoked_ns) - us(before_ns));
        points.lasted.push(us(operation.latency_ns().unwrap_or(0)));
        points.kind.push(names[&operation.f] * 3 + operation.outcome as usize);
        points.process.push(operation.process);
        points.node.push(node.map_or(-1, |node| node as i64));
        points.count.push(point.count);
        before_ns = operation.invoked_ns;
    }
    points
}

pub(super) fn details(slow: &SlowOperation) -> OperationDetails {
    let SlowOperation { invocation, completion, .. } = slow;
    let argument = value(&invocation.value);
    let result = value(&completion.value).filter(|_| completion.kind == EventKind::Ok);
    OperationDetails {
        key: invocation.key.as_ref().and_then(value),
        // The result of a write repeats its argument.
        result: result.filter(|result| argument.as_ref() != Some(result)),
        argument,
        error: completion.error.as_deref().map(text),
    }
}

fn value(value: &Value) -> Option<String> {
    match value {
        Value::Null => None,
        Value::String(value) => Some(text(value)),
        other => Some(text(&other.to_string())),
    }
}

fn bands(page: &ReportPage<'_>, end_ns: u64, nodes: &[String]) -> Vec<Band> {
    let colors: BTreeMap<String, _> = plot::fault_colors(page.run.faults).into_iter().collect();
    let band = |fault: &crate::fault::FaultSpan| {
        let (from_ns, until_ns) = fault.active(end_ns)?;
        let affected = fault.affected_nodes().iter();
        Some(Band {
            from: us(from_ns),
            until: us(until_ns),
            kind: text(&fault.kind),
            label: text(&fault.label),
            color: colors.get(&fault.kind)?.to_string(),
            nodes: affected.filter_map(|name| nodes.iter().position(|node| node == name)).collect(),
        })
    };
    let mut bands: Vec<Band> = page.run.faults.iter().filter_map(band).take(BANDS_MAX).collect();
    bands.order_by_key(|band| (band.from, band.until));
    bands
}

fn crashes(page: &ReportPage<'_>, end_ns: u64, nodes: &[String]) -> Vec<Crash> {
    let crash = |down: crate::results::figures::Down| {
        Some(Crash {
            from: us(down.from_ns.min(end_ns)),
            until: us(down.until_ns.unwrap_or(end_ns)),
            node: nodes.iter().position(|node| *node == down.node)?,
            label: if down.at_restart { "down: crashed at a restart" } else { "down: crashed" },
        })
    };
    violation::downs(page.run.results).into_iter().filter_map(crash).take(BANDS_MAX).collect()
}

fn leaders(page: &ReportPage<'_>) -> Vec<Leader> {
    let downs = violation::downs(page.run.results);
    let shown = |leader: &LeaderChange| {
        let own = downs
            .iter()
            .filter(|down| down.node == leader.node && down.from_ns.cast_signed() >= leader.time_ns);
        let died = own.map(|down| down.from_ns).chain(leader.killed_ns(page.run.faults)).min().map(us);
        Leader { at: since(leader.time_ns), died, node: text(&leader.node), term: leader.term }
    };
    page.run.leaders.iter().take(LEADERS_MAX).map(shown).collect()
}

fn us(ns: u64) -> u64 {
    ns / 1_000
}

/// Microseconds since the start of the axis. Earlier times are moved to the start.
fn since(ns: i64) -> u64 {
    us(u64::try_from(ns).unwrap_or(0))
}

/// A text with a maximum length and without invisible characters.
fn text(text: &str) -> String {
    visible(&shortened(text, CHARACTERS_MAX)).into_owned()
}
