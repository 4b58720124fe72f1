//! Infers dependencies between transactions that write and read registers (Kingsbury & Alvaro 2020, Section 4.3).
//!
//! If each value is written once, a read has a unique writer, but the version order is unknown. So two versions are ordered only if a
//! consistency model requires it:
//!
//! - The initial value comes before all others.
//! - If a transaction reads a version and then writes the register, its version is the next one. Otherwise an update was lost.
//! - For models that respect real time: if a version was visible before the transaction that wrote another one was invoked, it is the
//!   earlier version.

use super::anomalies::Anomalies;
use super::dependencies::{Dependencies, Write, Writes, committed};
use super::explain::{self, Evidence, Key};
use super::graph::{EdgeKind, Edges};
use super::micro_ops::{MicroOp, Transactions};
use crate::history::{Datum, Outcome};
use crate::isolation::IsolationAnomaly;

struct Register<'t> {
    key: Key<'t>,
    initial: Datum,
    writes: Writes,
    reads: Vec<Read>,
    /// Reads that contradict earlier reads or writes of the same transaction.
    contradictions: Vec<(u32, Datum, IsolationAnomaly)>,
}

/// A read before any write of the same transaction.
#[derive(Debug, Clone, Copy)]
struct Read {
    value: Datum,
    transaction: u32,
    /// Whether the reader then wrote the register.
    is_update: bool,
}

/// Infers the dependencies of registers with this initial value. When time runs out, the remaining keys are skipped.
pub(super) fn infer(
    transactions: &Transactions<'_>,
    initial: Datum,
    out_of_time: &dyn Fn() -> bool,
) -> Dependencies {
    let mut found = Dependencies::new(committed(transactions, |key| {
        let register = Register::of(transactions, key, initial);
        let reads = register.reads.iter().filter(|_| register.writes.duplicate.is_none());
        reads.filter_map(|read| Some(register.writes.of(read.value)?.transaction)).collect()
    }));
    for key in (0..transactions.keys.len() as u32).take_while(|_| !out_of_time()) {
        let register = Register::of(transactions, key, initial);
        register.report_contradictions(&mut found.anomalies);
        if let Some(value) = register.writes.duplicate {
            found.skip_key(transactions, key, value);
            continue;
        }
        register.report_reads(&mut found.anomalies);
        register.report_lost_updates(&mut found.anomalies);
        register.add_edges(&mut found);
    }
    found
}

impl<'t> Register<'t> {
    fn of(transactions: &'t Transactions<'t>, key: u32, initial: Datum) -> Register<'t> {
        let mut register = Register {
            key: Key { transactions, number: key },
            initial,
            writes: Writes::default(),
            reads: Vec::new(),
            contradictions: Vec::new(),
        };
        for (transaction, micro_ops) in transactions.of_key(key) {
            register.add(transaction, micro_ops);
        }
        register.writes.index(Some(initial));
        register.reads.sort_unstable_by_key(|read| (read.value, read.transaction));
        register.reads.dedup_by_key(|read| (read.value, read.transaction));
        register
    }

    fn add(&mut self, transaction: u32, micro_ops: impl Iterator<Item = MicroOp>) {
        let (first_write, first_read) = (self.writes.list.len(), self.reads.len());
        for MicroOp { value, is_read, .. } in micro_ops {
            if !is_read {
                self.writes.push(transaction, value);
                continue;
            }
            if let Some(own) = self.writes.list[first_write..].last() {
                if own.value != value {
                    self.contradictions.push((transaction, value, IsolationAnomaly::Internal));
                }
                continue;
            }
            if self.reads[first_read..].last().is_some_and(|before| before.value != value) {
                self.contradictions.push((transaction, value, IsolationAnomaly::NonRepeatableRead));
            }
            self.reads.push(Read { value, transaction, is_update: false });
        }
        let is_update = self.writes.list.len() > first_write;
        self.reads[first_read..].iter_mut().for_each(|read| read.is_update = is_update);
    }

    /// The reads of each version that was read, in order of invocation.
    fn versions(&self) -> impl Iterator<Item = &[Read]> {
        self.reads.chunk_by(|one, other| one.value == other.value)
    }

    fn report_contradictions(&self, anomalies: &mut Anomalies) {
        for &(reader, value, anomaly) in &self.contradictions {
            self.key.report_read(anomalies, anomaly, (reader, value), &[], |_| {
                "which contradicts its own earlier reads and writes of that key".to_owned()
            });
        }
    }

    /// Reports anomalies that a single read shows.
    fn report_reads(&self, anomalies: &mut Anomalies) {
        for read in self.reads.iter().filter(|read| read.value != self.initial) {
            let reader = read.transaction;
            let Some(write) = self.writes.of(read.value) else {
                let anomaly = match self.key.transactions.history.is_excerpt {
                    true => IsolationAnomaly::UnexplainedRead,
                    false => IsolationAnomaly::GarbageRead,
                };
                self.key.report_read(anomalies, anomaly, (reader, read.value), &[], |_| {
                    "but no transaction wrote that value".to_owned()
                });
                continue;
            };
            let writer = write.transaction;
            let anomaly = if self.key.transactions.outcome(writer) == Outcome::Fail {
                IsolationAnomaly::G1a
            } else if writer == reader {
                IsolationAnomaly::Internal
            } else if !write.is_last {
                IsolationAnomaly::G1b
            } else {
                continue;
            };
            self.key.report_read(anomalies, anomaly, (reader, read.value), &[writer], |evidence| {
                let name = evidence.name(writer);
                match anomaly {
                    IsolationAnomaly::G1a => {
                        format!("but {name}, which wrote that value, {}", evidence.aborted(writer))
                    }
                    IsolationAnomaly::G1b => format!("an intermediate version: {name} overwrote it itself"),
                    _ => "but it wrote that value only after the read".to_owned(),
                }
            });
        }
    }

    /// Reports transactions that read the same version and both overwrote it.
    fn report_lost_updates(&self, anomalies: &mut Anomalies) {
        for reads in self.versions() {
            let mut updates = reads.iter().filter(|read| read.is_update);
            if let (Some(one), Some(other)) = (updates.next(), updates.next()) {
                self.key.report_lost_update(anomalies, [one.transaction, other.transaction], || {
                    explain::value(self.key.transactions, one.value)
                });
            }
        }
    }

    fn add_edges(&self, found: &mut Dependencies) {
        let Dependencies { is_committed, edges, unordered, .. } = found;
        let key = self.key.number;
        let mut writers: Vec<u32> = self.writes.list.iter().map(|write| write.transaction).collect();
        writers.retain(|&writer| is_committed[writer as usize]);
        writers.dedup();
        unordered.extend(writers.iter().map(|&writer| (writer, key)));
        let realtime = self.key.transactions.history.is_timed().then(|| RealtimeOrder::of(self, &writers));
        for reads in self.versions() {
            let readers: Vec<u32> = reads.iter().map(|read| read.transaction).collect();
            let value = reads[0].value;
            if value == self.initial {
                edges.add_all(&readers, &writers, EdgeKind::Rw, key);
                continue;
            }
            let updates = reads.iter().filter(|read| read.is_update);
            let updates: Vec<u32> = updates.map(|read| read.transaction).collect();
            edges.add_all(&readers, &updates, EdgeKind::Rw, key);
            let is_committed = |write: &Write| is_committed[write.transaction as usize];
            if let Some(Write { transaction: writer, .. }) = self.writes.of(value).filter(is_committed) {
                readers.iter().for_each(|&reader| edges.add(writer, reader, EdgeKind::Wr, key));
                if let Some(realtime) = &realtime {
                    realtime.add_edges(self.key, writer, &readers, edges);
                }
            }
        }
    }
}

/// Real time orders a version directly only with this many neighbours on each side. The transactions between them order it with all
/// others.
const NEIGHBOURS_MAX: usize = 32;

/// The times of the versions of one register, as positions in the history.
struct RealtimeOrder {
    /// The invocation of each writer, and the writer. Sorted.
    invoked: Vec<(u32, u32)>,
    /// When each version was certainly visible, and its writer. Sorted.
    visible: Vec<(u32, u32)>,
    /// Each writer, and when its version was certainly visible: the first completion of the writer or a reader. Sorted.
    by_writer: Vec<(u32, u32)>,
}

impl RealtimeOrder {
    fn of(register: &Register<'_>, writers: &[u32]) -> RealtimeOrder {
        let operation = |transaction: u32| register.key.transactions.operation(transaction);
        let completed = |transaction: u32| match operation(transaction).outcome {
            Outcome::Ok => operation(transaction).completed_at().unwrap_or(u32::MAX),
            Outcome::Fail | Outcome::Info => u32::MAX,
        };
        let mut by_writer: Vec<(u32, u32)> =
            writers.iter().map(|&writer| (writer, completed(writer))).collect();
        for reads in register.versions() {
            let writer = register.writes.of(reads[0].value).map(|write| write.transaction);
            let place =
                writer.and_then(|writer| by_writer.binary_search_by_key(&writer, |entry| entry.0).ok());
            let read = reads.iter().map(|read| completed(read.transaction)).min();
            if let (Some(place), Some(read)) = (place, read) {
                by_writer[place].1 = by_writer[place].1.min(read);
            }
        }
        let mut visible: Vec<(u32, u32)> =
            by_writer.iter().map(|&(writer, visible)| (visible, writer)).collect();
        visible.sort_unstable();
        let invoked = writers.iter().map(|&writer| (operation(writer).invoked_at, writer)).collect();
        RealtimeOrder { invoked, visible, by_writer }
    }

    /// Orders the version of `writer` with its neighbours.
    fn add_edges(&self, key: Key<'_>, writer: u32, readers: &[u32], edges: &mut Edges) {
        let operation = |transaction: u32| key.transactions.operation(transaction);
        let Ok(place) = self.by_writer.binary_search_by_key(&writer, |entry| entry.0) else {
            return;
        };
        let visible = self.by_writer[place].1;
        // Writers that were invoked after this version was visible wrote a later one, so the readers of this version come before
        // them. Writers that were invoked after a reader completed follow it anyway.
        let from = self.invoked.partition_point(|&(invoked, _)| invoked <= visible);
        for &reader in readers {
            let completed = operation(reader).completed_at().unwrap_or(u32::MAX);
            let later = self.invoked[from..].iter().take_while(|&&(invoked, _)| invoked < completed);
            for &(_, later) in later.take(NEIGHBOURS_MAX) {
                edges.add(reader, later, EdgeKind::RealtimeRw, key.number);
            }
        }
        // Versions that were visible when a reader of this version was invoked are earlier ones. Writers that completed before this
        // writer was invoked precede it anyway, and the rule above orders those that were invoked after this version was visible.
        let invoked = operation(writer).invoked_at;
        let last = readers.iter().map(|&reader| operation(reader).invoked_at).max().unwrap_or(0);
        let until = self.visible.partition_point(|&(visible, _)| visible < last);
        let earlier = self.visible[..until].iter().rev().take_while(|&&(visible, _)| visible > invoked);
        let earlier = earlier.filter(|&&(_, earlier)| operation(earlier).invoked_at < visible);
        for &(_, earlier) in earlier.take(NEIGHBOURS_MAX) {
            edges.add(earlier, writer, EdgeKind::RealtimeWw, key.number);
        }
    }
}

/// Why the transaction `before` must come before `after`, by their operations on `key`.
pub(super) fn reason(
    evidence: &Evidence<'_>,
    initial: Datum,
    key: u32,
    (before, after): (u32, u32),
    kind: EdgeKind,
) -> String {
    let register = Register::of(evidence.transactions, key, initial);
    let [before_name, after_name] = [before, after].map(|transaction| evidence.name(transaction));
    let written = |writer: u32| {
        let mut writes = register.writes.list.iter().rev();
        let write = writes.find(|write| write.transaction == writer);
        explain::value(evidence.transactions, write.expect("the edge comes from a write of it").value)
    };
    let read_by = |reader: u32, is_cause: &dyn Fn(&Read) -> bool| {
        let mut reads = register.reads.iter().filter(|read| read.transaction == reader);
        reads.find(|read| is_cause(read)).expect("the edge comes from such a read").value
    };
    match kind {
        EdgeKind::Wr => {
            let is_cause =
                |read: &Read| register.writes.of(read.value).is_some_and(|write| write.transaction == before);
            let value = read_by(after, &is_cause);
            format!("{}, which {before_name} wrote", evidence.read(after, key, value))
        }
        EdgeKind::Rw => {
            let is_updated = |value: Datum| {
                let mut reads = register.reads.iter().filter(|read| read.transaction == after);
                reads.any(|read| read.is_update && read.value == value)
            };
            let value = read_by(before, &|read| read.value == initial || is_updated(read.value));
            let version = if value == initial { "the initial value" } else { "the same version" };
            let did = evidence.read(before, key, value);
            format!("{did}, and {after_name} replaced {version} by {}", written(after))
        }
        EdgeKind::RealtimeRw => {
            let did = evidence.read(before, key, read_by(before, &|_| true));
            format!("{did}, and {after_name} wrote {} after that value was visible", written(after))
        }
        _ => {
            let (key, first, second) =
                (explain::key(evidence.transactions, key), written(before), written(after));
            format!(
                "{before_name} wrote {key} = {first}, which was visible before a transaction was invoked that read {second}, written by {after_name}"
            )
        }
    }
}
