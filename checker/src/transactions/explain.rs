//! Explains anomalies in sentences: what each transaction did, and why one must come before another.
//!
//! Sentences call the transactions of an anomaly T1, T2, … in order of invocation. The [`Counterexample`] lists them in the same order.

use super::anomalies::Anomalies;
use super::conflicts::Fact;
use super::cycles::CycleEdge;
use super::graph::{EdgeKind, NO_KEY};
use super::micro_ops::Transactions;
use super::{Initial, list_append, rw_register};
use crate::anomaly::Anomaly;
use crate::counterexample::{Counterexample, Relation, ShownOperation, shortened};
use crate::describe::{Describer, RECORD_INFO};
use crate::history::{Datum, History, Operation, Outcome};
use crate::isolation::IsolationAnomaly;
use crate::lists::sorted;

/// Longer lists are cut: only this many items at the end are shown.
const ITEMS_MAX: usize = 12;

/// Of more dependencies than this, and of more micro-operations of a transaction, only this many are shown.
const STEPS_MAX: usize = 12;

/// The transactions of an anomaly.
pub(super) struct Evidence<'t> {
    pub(super) transactions: &'t Transactions<'t>,
    /// Sorted.
    involved: Vec<u32>,
    describer: Describer<'t>,
}

impl<'t> Evidence<'t> {
    pub(super) fn new(transactions: &'t Transactions<'t>, involved: &[u32]) -> Evidence<'t> {
        let involved = sorted(involved.iter().copied());
        let operations = involved.iter().map(|&transaction| transactions.operation(transaction));
        let describer = Describer::of(transactions.history, operations);
        Evidence { transactions, involved, describer }
    }

    fn position(&self, transaction: u32) -> usize {
        self.involved.binary_search(&transaction).expect("the transaction is involved")
    }

    /// `T1`.
    fn short_name(&self, transaction: u32) -> String {
        format!("T{}", self.position(transaction) + 1)
    }

    /// `T1 (client 3, at 1.204 s)`, with the time of its completion.
    pub(super) fn name(&self, transaction: u32) -> String {
        let operation = self.transactions.operation(transaction);
        let (client, moment) = (self.describer.client(operation), self.describer.moment(operation));
        format!("{} ({client}, {moment})", self.short_name(transaction))
    }

    /// `was aborted with the error "timeout"`, with advice.
    pub(super) fn aborted(&self, transaction: u32) -> String {
        let error = self.describer.error(self.transactions.operation(transaction));
        format!("was aborted{error} {RECORD_INFO}")
    }

    /// `T1 (client 3, at 1.204 s) read 5 = [1 2]`.
    pub(super) fn read(&self, transaction: u32, key: u32, value: Datum) -> String {
        let (key, value) = (self::key(self.transactions, key), self::value(self.transactions, value));
        format!("{} read {key} = {value}", self.name(transaction))
    }

    /// Why the source of an edge must come before `to`.
    fn relation(&self, initial: Initial, (edge, to): (CycleEdge, u32)) -> Relation {
        let reason = reason(self, initial, edge.key, (edge.from, to), edge.kind);
        let (before, after) = (self.short_name(edge.from), self.short_name(to));
        Relation {
            from: self.position(edge.from),
            to: self.position(to),
            kind: kind_name(edge.kind).to_owned(),
            sentence: format!("{reason}, so {before} must come before {after}"),
        }
    }

    fn failure(&self, anomaly: IsolationAnomaly, key: Option<u32>, sentence: String) -> Counterexample {
        let history = self.transactions.history;
        let involved = self.involved.iter().map(|&transaction| self.transactions.operation(transaction));
        let key = key.map(|key| history.values.to_json(self.transactions.keys[key as usize]));
        Counterexample { key, ..failure(history, anomaly, involved, sentence) }
    }
}

/// A key whose anomalies are reported.
#[derive(Clone, Copy)]
pub(super) struct Key<'t> {
    pub(super) transactions: &'t Transactions<'t>,
    pub(super) number: u32,
}

impl Key<'_> {
    /// Reports an anomaly of these transactions. `sentence` is called only for the first of each anomaly.
    pub(super) fn report(
        self,
        anomalies: &mut Anomalies,
        anomaly: IsolationAnomaly,
        involved: &[u32],
        sentence: impl FnOnce(&Evidence<'_>) -> String,
    ) {
        anomalies.add(anomaly, || {
            let evidence = Evidence::new(self.transactions, involved);
            evidence.failure(anomaly, Some(self.number), sentence(&evidence))
        });
    }

    /// Reports an impossible read. The sentence is `T2 read 5 = [1 2], ` and `reason`, which can name the `writers`.
    pub(super) fn report_read(
        self,
        anomalies: &mut Anomalies,
        anomaly: IsolationAnomaly,
        (reader, value): (u32, Datum),
        writers: &[u32],
        reason: impl FnOnce(&Evidence<'_>) -> String,
    ) {
        self.report(anomalies, anomaly, &[writers, &[reader]].concat(), |evidence| {
            format!("{}, {}", evidence.read(reader, self.number, value), reason(evidence))
        });
    }

    /// Reports two transactions that read the same version, `value`, and both updated it.
    pub(super) fn report_lost_update(
        self,
        anomalies: &mut Anomalies,
        readers: [u32; 2],
        value: impl FnOnce() -> String,
    ) {
        self.report(anomalies, IsolationAnomaly::LostUpdate, &readers, |evidence| {
            let [one, other] = readers.map(|reader| evidence.name(reader));
            let (key, value) = (key(self.transactions, self.number), value());
            format!("{one} and {other} both read {key} = {value} and updated that version")
        });
    }
}

/// The evidence of a cycle. Of a long one, only the beginning and the end are shown, where it leads back.
pub(super) fn cycle(
    transactions: &Transactions<'_>,
    initial: Initial,
    anomaly: IsolationAnomaly,
    cycle: &[CycleEdge],
) -> Counterexample {
    let count = cycle.len();
    let is_shown = |&at: &usize| at < STEPS_MAX / 2 || at + STEPS_MAX / 2 >= count;
    let steps: Vec<(CycleEdge, u32)> =
        (0..count).filter(is_shown).map(|at| (cycle[at], cycle[(at + 1) % count].from)).collect();
    let nodes: Vec<u32> = steps.iter().flat_map(|&(edge, to)| [edge.from, to]).collect();
    let evidence = Evidence::new(transactions, &nodes);
    let relations = steps.iter().map(|&step| evidence.relation(initial, step)).collect();
    let (first, back) = (evidence.name(nodes[0]), evidence.short_name(nodes[0]));
    let sentence = match count {
        0..=8 => {
            let others: Vec<String> = cycle[1..].iter().map(|edge| evidence.name(edge.from)).collect();
            let others = others.join(", which must come before ");
            format!("{first} must come before {others}, which must come before {back}: a cycle")
        }
        many => format!("{many} transactions form a cycle, from {first} back to {back}"),
    };
    let necessity = left_out(count - steps.len(), "in the middle of the cycle");
    Counterexample { relations, necessity, ..evidence.failure(anomaly, None, sentence) }
}

fn left_out(dependencies: usize, place: &str) -> String {
    if dependencies == 0 {
        String::new()
    } else {
        format!("Dependencies {place} that are not shown: {dependencies}.")
    }
}

/// The evidence that writers of the same key overlap in every order of snapshots and commits that respects these facts.
pub(super) fn conflict(
    transactions: &Transactions<'_>,
    initial: Initial,
    anomaly: IsolationAnomaly,
    facts: &[Fact],
) -> Counterexample {
    let (mut writes, mut steps, mut junctions) = (Vec::new(), Vec::new(), Vec::new());
    for &fact in facts {
        match fact {
            Fact::Write { transaction, key } => writes.push((key, transaction)),
            Fact::Edge { from, to, kind: EdgeKind::Junction, .. } => junctions.push((from, to)),
            Fact::Edge { from, to, kind, key } => steps.push((CycleEdge { from, kind, key }, to)),
        }
    }
    let hidden = steps.len().saturating_sub(STEPS_MAX);
    let mut steps: Vec<(CycleEdge, u32)> = steps
        .into_iter()
        .take(STEPS_MAX)
        .flat_map(|(edge, to)| {
            behind(&junctions, transactions.len() as u32, to).into_iter().map(move |to| (edge, to))
        })
        .collect();
    let hidden = hidden + steps.len().saturating_sub(STEPS_MAX);
    steps.truncate(STEPS_MAX);
    writes.truncate(STEPS_MAX);
    let of_steps = steps.iter().flat_map(|&(edge, to)| [edge.from, to]);
    let evidence =
        Evidence::new(transactions, &writes.iter().map(|write| write.1).chain(of_steps).collect::<Vec<_>>());
    let verb = if initial.is_none() { "appended to" } else { "wrote" };
    let writers = |writers: &[(u32, u32)]| {
        let names: Vec<String> = writers.iter().map(|write| evidence.name(write.1)).collect();
        format!("{} {verb} {}", names.join(" and "), key(transactions, writers[0].0))
    };
    let writers: Vec<String> = writes.chunk_by(|one, other| one.0 == other.0).map(writers).collect();
    let sentence = format!(
        "{}; of two writers of a key, one must commit before the other takes its snapshot, but the reads allow no such order",
        writers.join(", and ")
    );
    let relations = steps.iter().map(|&step| evidence.relation(initial, step)).collect();
    Counterexample {
        relations,
        necessity: left_out(hidden, "of other transactions"),
        ..evidence.failure(anomaly, None, sentence)
    }
}

/// The transactions that an edge to `node` leads to. `junctions` are the edges out of junctions, sorted by their source.
fn behind(junctions: &[(u32, u32)], transactions: u32, node: u32) -> Vec<u32> {
    let (mut waiting, mut found) = (vec![node], Vec::new());
    while let Some(node) = waiting.pop() {
        if node < transactions {
            found.push(node);
        }
        let rest = &junctions[junctions.partition_point(|edge| edge.0 < node)..];
        waiting.extend(rest.iter().take_while(|edge| edge.0 == node).map(|edge| edge.1));
    }
    found
}

fn kind_name(kind: EdgeKind) -> &'static str {
    match kind {
        EdgeKind::Ww | EdgeKind::RealtimeWw => "ww",
        EdgeKind::Wr => "wr",
        EdgeKind::Rw | EdgeKind::RealtimeRw => "rw",
        EdgeKind::Process => "process",
        EdgeKind::Realtime | EdgeKind::Junction => "realtime",
    }
}

/// Why the first transaction of `pair` must come before the second.
fn reason(evidence: &Evidence<'_>, initial: Initial, key: u32, pair: (u32, u32), kind: EdgeKind) -> String {
    let (before, after) = pair;
    match kind {
        EdgeKind::Process => {
            let client = evidence.describer.client(evidence.transactions.operation(before));
            let (before, after) = (evidence.short_name(before), evidence.short_name(after));
            format!("{client} executed {before} before {after}")
        }
        EdgeKind::Realtime | EdgeKind::Junction => {
            let invoked = evidence.describer.invocation(evidence.transactions.operation(after));
            let (before, after) = (evidence.name(before), evidence.short_name(after));
            format!("{before} completed before {after} was invoked{invoked}")
        }
        EdgeKind::Ww | EdgeKind::Wr | EdgeKind::Rw | EdgeKind::RealtimeWw | EdgeKind::RealtimeRw => {
            assert_ne!(key, NO_KEY, "a dependency has a key");
            match initial {
                None => list_append::reason(evidence, key, pair, kind),
                Some(initial) => rw_register::reason(evidence, initial, key, pair, kind),
            }
        }
    }
}

/// The evidence of an anomaly of these operations.
pub(super) fn failure<'h>(
    history: &History,
    anomaly: IsolationAnomaly,
    operations: impl Iterator<Item = &'h Operation>,
    sentence: String,
) -> Counterexample {
    let with_label = |operation: &Operation| ShownOperation {
        label: label(history, operation),
        ..ShownOperation::of(history, operation)
    };
    Counterexample {
        anomaly: Anomaly::Isolation(anomaly),
        sentence,
        operations: operations.map(with_label).collect(),
        ..Counterexample::default()
    }
}

/// `r 1 [2 3], append 2 5`.
pub(crate) fn label(history: &History, operation: &Operation) -> String {
    let is_known = operation.outcome == Outcome::Ok && !operation.result.is_null();
    let value = if is_known { operation.result } else { operation.argument };
    let values = &history.values;
    let micro_op = |item: &Datum| match values.as_list(*item) {
        Some(&[name, key, _]) if !is_known && values.as_text(name) == Some("r") => {
            format!("r {} ?", plain(history, key))
        }
        Some(&[name, key, value]) => {
            format!("{} {} {}", plain(history, name), plain(history, key), plain(history, value))
        }
        _ => plain(history, *item),
    };
    let label = match values.as_list(value) {
        Some(items) => {
            let shown: Vec<String> = items.iter().take(STEPS_MAX).map(micro_op).collect();
            shown.join(", ") + if items.len() > STEPS_MAX { ", …" } else { "" }
        }
        None => format!("{} {}", history.f(operation), plain(history, value)),
    };
    if operation.outcome == Outcome::Fail { label + " (failed)" } else { label }
}

/// A value without quotation marks and commas.
fn plain(history: &History, value: Datum) -> String {
    match (history.values.as_text(value), history.values.as_list(value)) {
        (Some(text), _) => shortened(text.to_owned()),
        (None, Some(items)) => list(history, items),
        (None, None) => shortened(history.values.to_json(value).to_string()),
    }
}

/// `[1 2 3]`, or only the end of a long list.
pub(super) fn list(history: &History, items: &[Datum]) -> String {
    let skipped = items.len().saturating_sub(ITEMS_MAX);
    let mut shown: Vec<String> = items[skipped..].iter().map(|&item| plain(history, item)).collect();
    if skipped > 0 {
        shown.insert(0, "…".to_owned());
    }
    format!("[{}]", shown.join(" "))
}

pub(super) fn value(transactions: &Transactions<'_>, value: Datum) -> String {
    plain(transactions.history, value)
}

pub(super) fn key(transactions: &Transactions<'_>, key: u32) -> String {
    plain(transactions.history, transactions.keys[key as usize])
}
