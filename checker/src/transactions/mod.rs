//! Checks transactions against isolation levels, as Elle does (Kingsbury & Alvaro 2020).
//!
//! 1. `list_append` and `rw_register` infer dependencies: which transaction must come before which.
//! 2. `graph` stores them as edges, `components` and `cycles` find cycles.
//! 3. `crate::isolation` names the cycles. `anomalies` counts them and knows the levels that forbid them, and `explain` describes them.
//!
//! Each reported anomaly is certain. Appends to lists reveal all dependencies, so a graph without a cycle proves a level, and
//! `serial_order` makes a witness of it. Registers reveal only a part of them. So snapshot isolation and serializability of registers hold
//! only if `order_search` finds an order of commits. It keeps that order in `precedence`, and `no_order` explains why there is none.
//! `conflicts` finds writes that snapshot isolation forbids although nobody read them. `visibility` decides read atomic and causal
//! consistency of lists. `bank` and `long_fork` are workloads with their own rules.

mod anomalies;
mod balances;
mod bank;
mod components;
mod conflicts;
mod cycles;
mod dependencies;
pub(crate) mod explain;
mod graph;
mod list_append;
mod long_fork;
mod micro_ops;
mod no_order;
mod order_search;
mod precedence;
mod rw_register;
mod serial_order;
mod visibility;

use crate::anomaly::Anomaly;
use crate::consistency::Consistency;
use crate::history::{Datum, History};
use crate::isolation::{CycleKind, CycleOrder, IsolationAnomaly, IsolationLevel};
use crate::lists::sorted;
use crate::models::{LISTS, ModelKind, REGISTERS};
use crate::question::{Examined, Limits, Outcome, ShapeError};
use crate::verdict::Verdict;
use anomalies::{Anomalies, Level};
use conflicts::Conflict;
use dependencies::Dependencies;
use graph::EdgeKind;
use micro_ops::Transactions;
use order_search::{Effort, Member, SearchResult};
use visibility::Visibility;

/// The initial value of registers; `None` if the objects are lists.
type Initial = Option<Datum>;

/// The result of a check.
struct Found {
    anomalies: Anomalies,
    /// The algorithms that were used.
    engine: &'static str,
    keys: usize,
    /// Why the verdict is unknown if there is no anomaly.
    unclear: Option<String>,
    /// A serial order that explains the history, if the caller wants one and it was found.
    order: Option<Vec<u32>>,
    /// The strongest levels that were checked completely, and hold.
    proven: Vec<Consistency>,
}

impl Found {
    /// A result that proves no level yet.
    fn of(anomalies: Anomalies, engine: &'static str, keys: usize, unclear: Option<String>) -> Found {
        Found { anomalies, engine, keys, unclear, order: None, proven: Vec::new() }
    }

    fn proves(&self, consistency: Consistency) -> bool {
        self.proven.iter().any(|proven| proven.implies(consistency))
    }
}

/// Whether this module decides `consistency` for `model`.
pub(crate) fn decides(model: ModelKind, consistency: Consistency) -> bool {
    match consistency {
        Consistency::SerializableLinearizableKeys => {
            matches!(model, ModelKind::Append | ModelKind::RwRegister)
        }
        Consistency::ReadAtomic | Consistency::Causal => model == ModelKind::Append,
        _ => model.is_transactional() && anomalies::level(consistency).is_some(),
    }
}

/// Checks a history of transactions. Registers have the value `initial` at first.
pub(crate) fn examine(
    history: &History,
    (model, consistency): (ModelKind, Consistency),
    initial: Datum,
    limits: &Limits<'_>,
) -> Result<Examined, ShapeError> {
    let found = match model {
        ModelKind::Bank => bank::find(history, false)?,
        ModelKind::BankOverdraft => bank::find(history, true)?,
        ModelKind::LongFork => long_fork::find(history)?,
        _ => {
            let initial = Some(initial).filter(|_| model == ModelKind::RwRegister);
            let transactions = Transactions::of(history, if initial.is_none() { LISTS } else { REGISTERS })?;
            if consistency == Consistency::SerializableLinearizableKeys {
                return Ok((check_keys(&transactions, model, initial, limits), Vec::new()));
            }
            if matches!(consistency, Consistency::ReadAtomic | Consistency::Causal) {
                return Ok((check_visibility(&transactions, consistency, limits), Vec::new()));
            }
            find_cycles(&transactions, initial, consistency, limits).0
        }
    };
    let all = found.anomalies.violations(consistency);
    Ok((outcome(history, (model, consistency), found), all))
}

/// Checks that a history is serializable, and that each key by itself is linearizable.
///
/// Linearizability is local (Herlihy & Wing 1990, Theorem 1). So if each transaction is split into one for each of its keys, these are
/// strictly serializable exactly if each key is linearizable.
fn check_keys(
    transactions: &Transactions<'_>,
    model: ModelKind,
    initial: Initial,
    limits: &Limits<'_>,
) -> Outcome {
    let check = |transactions: &Transactions<'_>, consistency| {
        // No single order explains both parts.
        let limits = Limits { witness: false, ..*limits };
        let (found, _) = find_cycles(transactions, initial, consistency, &limits);
        Outcome { witness: Vec::new(), ..outcome(transactions.history, (model, consistency), found) }
    };
    let whole = check(transactions, Consistency::Serializable);
    let consistency = Consistency::SerializableLinearizableKeys.to_string();
    if whole.verdict == Verdict::Invalid {
        return Outcome { consistency, ..whole };
    }
    let keys = check(&transactions.split(), Consistency::StrictSerializable);
    let engine = whole.engine.clone().max(keys.engine.clone());
    match keys.verdict {
        Verdict::Valid => Outcome { consistency, engine, ..whole },
        _ => Outcome { consistency, engine, holds: whole.holds, ..keys },
    }
}

/// Checks read atomic or causal consistency of lists.
fn check_visibility(
    transactions: &Transactions<'_>,
    consistency: Consistency,
    limits: &Limits<'_>,
) -> Outcome {
    let (found, read_skewed) = find_cycles(transactions, None, Consistency::ReadCommitted, limits);
    // These two are not among the levels that `holds` compares.
    let outcome =
        Outcome { holds: None, ..outcome(transactions.history, (ModelKind::Append, consistency), found) };
    if outcome.verdict == Verdict::Invalid || read_skewed.is_empty() {
        return outcome;
    }
    let visibility = Visibility::of(transactions, &read_skewed);
    let indirect = || {
        (consistency == Consistency::Causal).then(|| visibility.missed_cause(limits.out_of_time)).flatten()
    };
    let Some(cycle) = visibility.fractured_read().or_else(indirect) else {
        if !(limits.out_of_time)() {
            return outcome;
        }
        return Outcome {
            verdict: Verdict::Unknown,
            reason: Some(out_of_time("all reads were checked")),
            ..outcome
        };
    };
    let mut failure = explain::cycle(
        transactions,
        None,
        IsolationAnomaly::Cycle(CycleOrder::None, CycleKind::GSingle),
        &cycle,
    );
    failure.anomaly = match (cycle.len(), cycle[0].kind) {
        (2, EdgeKind::Process) => Anomaly::LostOwnWrite,
        (2, _) => Anomaly::FracturedRead,
        _ => Anomaly::CausalityViolation,
    };
    Outcome { verdict: Verdict::Invalid, failure: Some(failure), reason: None, ..outcome }
}

fn out_of_time(progress: &str) -> String {
    format!(
        "the time limit was reached before {progress} (hint: a higher `--time-limit`, or fewer transactions)"
    )
}

fn outcome(history: &History, (model, consistency): (ModelKind, Consistency), found: Found) -> Outcome {
    let Found { anomalies, engine, keys, unclear, order, proven } = found;
    let holds = match &proven[..] {
        [] => anomalies.unrefuted(history.is_timed()).is_empty().then(|| "none".to_owned()),
        _ => Some(Vec::from_iter(proven.iter().map(Consistency::to_string)).join(" and ")),
    };
    let failure = anomalies.violation(consistency);
    let reason = unclear.filter(|_| failure.is_none());
    let verdict = match (&failure, &reason) {
        (Some(_), _) => Verdict::Invalid,
        (None, Some(_)) => Verdict::Unknown,
        (None, None) => Verdict::Valid,
    };
    let scope = match model {
        ModelKind::Bank | ModelKind::BankOverdraft => Some("totals and balances"),
        ModelKind::LongFork => Some("long forks"),
        _ => None,
    };
    Outcome {
        verdict,
        scope: scope.map(str::to_owned),
        engine: engine.to_owned(),
        keys,
        reason,
        anomalies: anomalies.counts(),
        holds,
        failure,
        witness: order.into_iter().collect(),
        ..Outcome::valid(history, model.to_string(), consistency)
    }
}

/// Builds the dependency graph and finds its cycles. Also returns the transactions in read skews, sorted.
fn find_cycles(
    transactions: &Transactions<'_>,
    initial: Initial,
    consistency: Consistency,
    limits: &Limits<'_>,
) -> (Found, Vec<u32>) {
    let Dependencies { mut edges, is_committed, unordered, interleaved, mut anomalies, mut unclear } =
        match initial {
            None => list_append::infer(transactions, limits.out_of_time),
            Some(initial) => rw_register::infer(transactions, initial, limits.out_of_time),
        };
    let (engine, keys) = ("graph", transactions.keys.len());
    if (limits.out_of_time)() {
        unclear.get_or_insert_with(|| out_of_time("the search for cycles began"));
        return (Found::of(anomalies, engine, keys, unclear), Vec::new());
    }
    let operations = (0..transactions.len() as u32).map(|at| transactions.operation(at));
    edges.add_orders(operations, transactions.history.is_timed());
    let graph = edges.grouped();
    let cycles = cycles::find(&graph, transactions.len(), &interleaved, limits.out_of_time);
    for (&anomaly, (count, cycle)) in &cycles.shortest {
        anomalies.insert(anomaly, *count, explain::cycle(transactions, initial, anomaly, cycle));
    }
    let writes = if cycles.write_skews.is_empty() { Vec::new() } else { sorted(unordered) };
    let (mut is_complete, mut undecided) = (cycles.is_complete, Vec::new());
    for order in [CycleOrder::None, CycleOrder::Process, CycleOrder::Realtime] {
        for (_, component) in cycles.write_skews.iter().filter(|(of, _)| *of == order) {
            is_complete &= !(limits.out_of_time)();
            if !is_complete || anomalies.refute_snapshots(order) {
                break;
            }
            match conflicts::find((&graph, transactions.len() as u32), (order, component), &writes) {
                Conflict::None => {}
                Conflict::Among(facts) => {
                    let anomaly = IsolationAnomaly::NoOrder(order, IsolationLevel::SnapshotIsolation);
                    anomalies.insert(anomaly, 1, explain::conflict(transactions, initial, anomaly, &facts));
                }
                Conflict::Unclear => {
                    undecided.push((IsolationLevel::SnapshotIsolation, order));
                    break;
                }
            }
        }
    }
    if !is_complete {
        unclear.get_or_insert_with(|| out_of_time("all kinds of cycles were checked"));
    }
    let mut found = Found::of(anomalies, engine, keys, unclear);
    if limits.witness && initial.is_none() && found.unclear.is_none() && found.anomalies.is_empty() {
        found.order = serial_order::find(&graph, transactions, &is_committed);
    }
    drop(graph);
    for (candidate, level) in found.anomalies.unrefuted(transactions.history.is_timed()) {
        // The levels of split transactions say nothing about the history.
        if found.proves(candidate) || transactions.is_split && candidate != consistency {
            continue;
        }
        let holds = match initial.filter(|_| level.0 >= IsolationLevel::SnapshotIsolation) {
            Some(initial) => {
                search(&mut found, (transactions, initial), level, candidate == consistency, limits)
            }
            None => found.unclear.is_none() && !undecided.contains(&level),
        };
        found.proven.extend(holds.then_some(candidate));
    }
    let level = anomalies::level(consistency).expect("`decides` was asked");
    if initial.is_some() && level.0 >= IsolationLevel::SnapshotIsolation && found.proves(consistency) {
        found.engine = SEARCH;
    }
    found.unclear = match found.unclear.take() {
        _ if found.proves(consistency) => None,
        None if initial.is_none() => Some(TOO_MANY_UNREAD.to_owned()),
        None if (limits.out_of_time)() => Some(out_of_time("an order of the transactions was found")),
        None => Some(TOO_MANY_ORDERS.to_owned()),
        reason => reason,
    };
    (found, sorted(cycles.read_skewed))
}

const TOO_MANY_UNREAD: &str =
    "appends that nobody read have too many possible orders to try them all (hint: read all keys at the end)";

const TOO_MANY_ORDERS: &str = "the writes have too many possible orders to try them all \
    (hint: fewer clients, more keys, or a read of each key before it is written)";

/// The name of the algorithm that also searches for an order of commits.
const SEARCH: &str = "graph+search";

/// Whether transactions on registers have an order of commits at this level. If the level `is_asked` and has none, that is an anomaly.
fn search(
    found: &mut Found,
    registers: (&Transactions<'_>, Datum),
    level: Level,
    is_asked: bool,
    limits: &Limits<'_>,
) -> bool {
    let all = (0..registers.0.len() as u32).map(|transaction| Member { transaction, only_writes: false });
    let (members, effort) = (Vec::from_iter(all), if is_asked { Effort::Full } else { Effort::Brief });
    match order_search::find(registers, &members, (level, effort), limits.out_of_time) {
        SearchResult::Order(order) => {
            // Only an order in real time is a witness.
            if limits.witness && level == (IsolationLevel::Serializable, CycleOrder::Realtime) {
                found.order = Some(order);
            }
            return true;
        }
        SearchResult::NoOrder if is_asked => {
            let evidence = || no_order::explain(registers, members, level, limits.out_of_time);
            found.anomalies.add(IsolationAnomaly::NoOrder(level.1, level.0), evidence);
            found.engine = SEARCH;
        }
        SearchResult::NoOrder | SearchResult::Unclear => {}
    }
    false
}
