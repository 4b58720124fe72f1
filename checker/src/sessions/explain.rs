//! Explains violations: the name of the anomaly, a sentence, the involved operations, and why one must come before another.
//!
//! | anomaly | meaning |
//! |---|---|
//! | `phantom read` | no operation wrote the value |
//! | `aborted read` | the write of the value failed (Adya 1999: G1a) |
//! | `intermediate read` | the writer overwrote the value in the same transaction (G1b) |
//! | `internal inconsistency` | a transaction did not read its own write |
//! | `future read` | the value was written later, by the reader or by an operation that depends on the reader |
//! | `non-monotonic read` | a process or a transaction read an older version than before |
//! | `lost own write` | a process did not read its own write |
//! | `causality violation` | an operation did not see a write that precedes it |
//! | `fractured read` | a transaction read only a part of another transaction |
//! | `non-sequential` | no order that respects the order of each client explains the results |

use crate::anomaly::Anomaly;
use crate::consistency::Consistency;
use crate::counterexample::{self, Counterexample, Relation, ShownOperation};
use crate::describe::Describer;
use crate::history::{History, Operation, Outcome};
use crate::lists::sorted;
use crate::transactions::explain::label as transaction_label;

use super::constraints::{Constraint, Contradiction, Reason, implied, path};
use super::reads_from::{Flaw, InvalidRead};
use super::session_history::SessionHistory;

/// More operations than this would make a drawing unreadable.
const OPERATIONS_MAX: usize = 20;

/// The evidence of a read that no consistency model allows.
pub(super) fn invalid_read(history: &History, invalid: &InvalidRead) -> Counterexample {
    let describe = Describe::of(history);
    let &InvalidRead { reader, read, flaw } = invalid;
    let (anomaly, writer, reason) = match flaw {
        Flaw::NeverWritten => (Anomaly::PhantomRead, None, "no operation wrote that value".to_owned()),
        Flaw::Aborted(writer) => (
            Anomaly::AbortedRead,
            Some(writer),
            describe.words.aborted(describe.get(writer), "wrote that value"),
        ),
        Flaw::Intermediate(writer) => {
            let reason = format!("{} overwrote that value in the same transaction", describe.process(writer));
            (Anomaly::IntermediateRead, Some(writer), reason)
        }
        Flaw::Internal(written) => {
            let reason = format!("the same transaction had written {} before", describe.words.value(written));
            (Anomaly::InternalInconsistency, None, reason)
        }
        Flaw::OwnFuture => (Anomaly::FutureRead, None, "it wrote that value only after the read".to_owned()),
    };
    let did = describe.words.read(describe.get(reader), (read.key, read.value));
    let sentence = format!("{did}, but {reason}");
    let positions = sorted(writer.into_iter().chain([reader]));
    describe.failure(&positions, reader, anomaly, sentence)
}

/// The evidence that a search found no order. `next` are the possible next operations where it came farthest.
pub(super) fn no_order(history: &History, next: &[u32]) -> Counterexample {
    let operations = history.operations.iter().filter(|operation| operation.outcome != Outcome::Fail).count();
    let describe = Describe::of(history);
    let mut positions = sorted(next.iter().copied());
    positions.truncate(OPERATIONS_MAX);
    let culprit = *positions.last().expect("an operation has no place in the order");
    let sentence = format!(
        "no order of the {operations} operations that respects the order of each client explains that {}",
        describe.operation(culprit)
    );
    describe.failure(&positions, culprit, Anomaly::NonSequential, sentence)
}

pub(super) fn failure(
    sessions: &SessionHistory<'_>,
    violation: &Contradiction,
    consistency: Consistency,
) -> Counterexample {
    let describe = Describe::of(sessions.history);
    let evidence = Evidence { sessions, describe, transactions: Vec::new(), constraints: Vec::new() };
    let anomaly = match consistency {
        Consistency::ReadCommitted => Anomaly::NonMonotonicRead,
        Consistency::ReadAtomic => Anomaly::FracturedRead,
        Consistency::Sequential => Anomaly::NonSequential,
        _ => Anomaly::CausalityViolation,
    };
    match violation {
        Contradiction::InitialValue { overwriter, reader } => {
            evidence.initial_value(*overwriter, *reader, anomaly)
        }
        Contradiction::OlderVersion { reader, earlier, is_own_write } => {
            evidence.older_version(*reader, *earlier, *is_own_write)
        }
        Contradiction::Cycle(constraints) => evidence.cycle(constraints, anomaly),
    }
}

/// The transactions of a violation, and the constraints between them.
struct Evidence<'s, 'h> {
    sessions: &'s SessionHistory<'h>,
    describe: Describe<'h>,
    transactions: Vec<u32>,
    constraints: Vec<Constraint>,
}

impl Evidence<'_, '_> {
    fn add(&mut self, from: u32, to: u32, reason: Reason) {
        self.transactions.extend([from, to]);
        self.constraints.push(Constraint { from, to, reason });
    }

    fn add_path(&mut self, path: &[u32]) {
        self.transactions.extend(path);
        self.constraints.extend(path.windows(2).filter_map(|pair| implied(self.sessions, pair[0], pair[1])));
    }

    fn position(&self, transaction: u32) -> u32 {
        self.sessions.positions[transaction as usize]
    }

    /// `client 3 read x = 4 at 1.204 s`.
    fn operation(&self, transaction: u32) -> String {
        self.describe.operation(self.position(transaction))
    }

    fn initial_value(mut self, overwriter: u32, reader: u32, anomaly: Anomaly) -> Counterexample {
        let path = path(self.sessions, overwriter, &|at| at == reader);
        self.add_path(&path.unwrap_or_else(|| vec![overwriter, reader]));
        let sentence = format!(
            "{}, but a write that precedes it had replaced the initial value: {}",
            self.operation(reader),
            self.operation(overwriter)
        );
        self.failure(reader, anomaly, sentence)
    }

    fn older_version(mut self, reader: u32, earlier: u32, is_own_write: bool) -> Counterexample {
        let writer = self.sessions.writers(reader).next();
        let newer = self.sessions.writers(earlier).next().filter(|_| !is_own_write);
        let mut reason = "";
        if let Some(writer) = writer {
            self.add(writer, reader, Reason::WriteRead);
            let target = newer.unwrap_or(earlier);
            reason = match path(self.sessions, writer, &|at| at == target) {
                Some(path) => {
                    self.add_path(&path);
                    ", which is a newer version"
                }
                None => ", which had replaced that value for this client",
            };
        }
        if let Some(newer) = newer {
            self.add(newer, earlier, Reason::WriteRead);
        }
        self.add(earlier, reader, Reason::Session);
        let anomaly = if is_own_write { Anomaly::LostOwnWrite } else { Anomaly::NonMonotonicRead };
        let had = self.describe.had_done(self.position(earlier));
        let sentence = format!("{}, but it had already {had}{reason}", self.operation(reader));
        self.failure(reader, anomaly, sentence)
    }

    fn cycle(mut self, cycle: &[Constraint], anomaly: Anomaly) -> Counterexample {
        cycle.iter().for_each(|&Constraint { from, to, reason }| self.add(from, to, reason));
        let mut culprit = None;
        for &Constraint { from, to, reason } in cycle {
            let (reader, writer) = match reason {
                Reason::Session | Reason::WriteRead => continue,
                Reason::Overwritten { reader } => (reader, Some(to)),
                Reason::Unread { writer } => (from, writer),
            };
            culprit = culprit.max(Some((self.position(reader), reader)));
            if let Some(writer) = writer {
                self.add(writer, reader, Reason::WriteRead);
            }
            if let Reason::Overwritten { .. } = reason
                && let Some(path) = path(self.sessions, from, &|at| at == reader)
                && path.len() <= 4
            {
                self.add_path(&path);
            }
        }
        let anomaly = if culprit.is_some() { anomaly } else { Anomaly::FutureRead };
        let reads = cycle.iter().filter(|constraint| constraint.reason == Reason::WriteRead);
        let last_read = || reads.map(|read| (self.position(read.to), read.to)).max();
        let (_, culprit) = culprit.or_else(last_read).expect("session order alone has no cycle");
        let steps: Vec<String> = cycle.iter().map(|constraint| self.reason(constraint)).collect();
        let sentence = format!("{}, which requires a cycle: {}", self.operation(culprit), steps.join("; "));
        self.failure(culprit, anomaly, sentence)
    }

    fn failure(&self, culprit: u32, anomaly: Anomaly, sentence: String) -> Counterexample {
        let culprit = self.position(culprit);
        let mut positions = sorted(self.transactions.iter().map(|&at| self.position(at)).chain([culprit]));
        positions.truncate(OPERATIONS_MAX);
        if positions.binary_search(&culprit).is_err() {
            positions.pop();
            positions.push(culprit);
        }
        let index = |transaction: u32| positions.binary_search(&self.position(transaction)).ok();
        let mut relations: Vec<Relation> = Vec::new();
        for constraint in &self.constraints {
            let (Some(from), Some(to)) = (index(constraint.from), index(constraint.to)) else {
                continue;
            };
            let kind = match constraint.reason {
                Reason::Session => "process",
                Reason::WriteRead => "wr",
                Reason::Overwritten { .. } => "ww",
                Reason::Unread { .. } => "rw",
            };
            let relation = Relation { from, to, kind: kind.to_owned(), sentence: self.reason(constraint) };
            if !relations.contains(&relation) {
                relations.push(relation);
            }
        }
        Counterexample { relations, ..self.describe.failure(&positions, culprit, anomaly, sentence) }
    }

    /// Why one transaction comes before the other, as a sentence.
    fn reason(&self, constraint: &Constraint) -> String {
        let name = |transaction: u32| self.describe.name(self.position(transaction));
        let (from, to) = (name(constraint.from), name(constraint.to));
        let reason = match constraint.reason {
            Reason::Session => "because one client executed them in this order".to_owned(),
            Reason::WriteRead => "which read its value".to_owned(),
            Reason::Overwritten { reader } => {
                format!("because both were visible to {}, which read the value of the second", name(reader))
            }
            Reason::Unread { .. } => "because it read an older value".to_owned(),
        };
        format!("{from} comes before {to}, {reason}")
    }
}

/// Describes operations, given by their positions in the history.
struct Describe<'h> {
    history: &'h History,
    words: Describer<'h>,
}

impl<'h> Describe<'h> {
    fn of(history: &'h History) -> Describe<'h> {
        Describe { history, words: Describer::of(history, history.operations.iter()) }
    }

    fn failure(&self, positions: &[u32], culprit: u32, anomaly: Anomaly, sentence: String) -> Counterexample {
        let operation = |&position: &u32| ShownOperation {
            label: self.label(self.get(position)),
            culprit: position == culprit,
            ..ShownOperation::of(self.history, self.get(position))
        };
        Counterexample {
            key: self.history.key(self.get(culprit)),
            anomaly,
            sentence,
            operations: positions.iter().map(operation).collect(),
            ..Counterexample::default()
        }
    }

    fn get(&self, position: u32) -> &Operation {
        &self.history.operations[position as usize]
    }

    fn process(&self, position: u32) -> String {
        self.words.client(self.get(position))
    }

    /// `client 3 wrote x = 4 at 1.204 s`.
    fn operation(&self, position: u32) -> String {
        self.words.operation(self.get(position))
    }

    /// `written x = 4 at 1.204 s`, to follow `had`.
    fn had_done(&self, position: u32) -> String {
        let operation = self.get(position);
        let action = self.words.action(operation).replacen("wrote", "written", 1);
        action + &self.words.when(operation)
    }

    fn label(&self, operation: &Operation) -> String {
        match self.history.f(operation) {
            "txn" => transaction_label(self.history, operation),
            _ => counterexample::label(self.history, operation),
        }
    }

    /// `` `x write 1` of client 3``.
    fn name(&self, position: u32) -> String {
        let operation = self.get(position);
        let key = self.words.name(operation.key).map_or_else(String::new, |key| key + " ");
        format!("`{key}{}` of {}", self.label(operation), self.process(position))
    }
}
