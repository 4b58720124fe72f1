//! Finds the write that each read returned, and reads that no consistency model allows.
//!
//! If no value is written twice, a read has a unique writer. An operation with unknown outcome is kept only if its write was read, because
//! no other operation depends on it.

use hashbrown::HashMap;

use super::session_history::{Access, INITIAL, NO_WRITER, Unresolved};
use crate::history::{Datum, History, Operation, Outcome};
use crate::lists::Lists;
use crate::models::{MicroOperation, Model, ModelKind, Numbering, REGISTERS, Register, steps_of};
use crate::question::ShapeError;

/// A read that no consistency model allows. Operations have their positions in the history.
#[derive(Debug, Clone, Copy)]
pub(super) struct InvalidRead {
    pub(super) reader: u32,
    pub(super) read: MicroOperation,
    pub(super) flaw: Flaw,
}

/// Why a read is invalid.
#[derive(Debug, Clone, Copy)]
pub(super) enum Flaw {
    /// No operation wrote the value.
    NeverWritten,
    /// This operation wrote the value, and failed.
    Aborted(u32),
    /// This operation wrote the value, and overwrote it in the same transaction.
    Intermediate(u32),
    /// The same transaction had written this other value before.
    Internal(Datum),
    /// The reader itself wrote the value later.
    OwnFuture,
}

#[derive(Clone, Copy)]
pub(super) struct Version {
    pub(super) key: u32,
    value: Datum,
    /// A position in the history, [`INITIAL`] or [`NO_WRITER`].
    pub(super) writer: u32,
    /// Whether there are several writers.
    is_ambiguous: bool,
    /// Whether its writer overwrote it in the same transaction.
    is_intermediate: bool,
    /// A failed write of the value, or [`NO_WRITER`].
    failed: u32,
}

/// The accesses of all operations.
pub(super) struct ReadsFrom<'h> {
    history: &'h History,
    initial: Datum,
    pub(super) keys: Numbering<Datum>,
    version_numbers: HashMap<(u32, Datum), u32>,
    pub(super) versions: Vec<Version>,
    accesses: Lists<Access>,
    own_writes: OwnWrites,
    /// Whether each operation certainly took effect.
    pub(super) is_kept: Vec<bool>,
}

impl<'h> ReadsFrom<'h> {
    pub(super) fn of(
        history: &'h History,
        model: ModelKind,
        initial: Datum,
    ) -> Result<ReadsFrom<'h>, ShapeError> {
        let mut reads_from = ReadsFrom {
            history,
            initial,
            keys: Numbering::default(),
            version_numbers: HashMap::new(),
            versions: Vec::new(),
            accesses: Lists::default(),
            own_writes: OwnWrites::new(0),
            is_kept: Vec::new(),
        };
        let mut register = Register::new(model == ModelKind::CasRegister, initial);
        let is_single = matches!(model, ModelKind::Register | ModelKind::CasRegister);
        for (operation, at) in history.operations.iter().zip(0..) {
            let added = match is_single {
                true => register.call(history, operation).map(|_| reads_from.add_operation(operation, at)),
                false => reads_from.add_transaction(operation, at),
            };
            added.map_err(|message| ShapeError { line: operation.line(), message })?;
            reads_from.accesses.end();
        }
        reads_from.keep_observed();
        Ok(reads_from)
    }

    /// Adds an operation on one register, which the model has accepted. A compare-and-set is a read and a write.
    fn add_operation(&mut self, operation: &Operation, at: u32) {
        let Operation { key, argument, result, outcome, .. } = *operation;
        let read = |value| MicroOperation { key, value, is_read: true };
        let write = |value| MicroOperation { key, value, is_read: false };
        match (self.history.f(operation), self.history.values.as_list(argument)) {
            ("read", _) if outcome == Outcome::Ok => self.add(read(result), outcome, at),
            ("read", _) => {}
            ("cas", Some(&[old, new])) if outcome != Outcome::Fail => {
                self.add(read(old), outcome, at);
                self.add(write(new), outcome, at);
            }
            ("cas", _) => {}
            ("delete", _) => self.add(write(Datum::NULL), outcome, at),
            _ => self.add(write(argument), outcome, at),
        }
    }

    fn add_transaction(&mut self, operation: &Operation, at: u32) -> Result<(), String> {
        for &item in steps_of(self.history, operation)? {
            let micro_operation = MicroOperation::of(self.history, item, REGISTERS)?;
            if !micro_operation.is_read || operation.outcome == Outcome::Ok {
                self.add(micro_operation, operation.outcome, at);
            }
        }
        Ok(())
    }

    fn add(&mut self, access: MicroOperation, outcome: Outcome, at: u32) {
        let number = self.version(access.key, access.value);
        let version = &mut self.versions[number as usize];
        let key = version.key;
        if outcome == Outcome::Fail {
            version.failed = at;
            return;
        }
        if !access.is_read {
            version.is_ambiguous |= version.writer != NO_WRITER && version.writer != at;
            version.writer = at;
            version.is_intermediate = false;
            let old = self.own_writes.replace(at, key, Some(number)).filter(|&old| old != number);
            if let Some(old) = old {
                self.versions[old as usize].is_intermediate = true;
            }
        }
        self.accesses.push(Access { version: number, key, is_read: access.is_read });
    }

    fn version(&mut self, key: Datum, value: Datum) -> u32 {
        let key_number = self.keys.number(key);
        self.own_writes.0.resize(self.keys.values().len(), (NO_WRITER, 0));
        let next = self.versions.len() as u32;
        let number = *self.version_numbers.entry((key_number, value)).or_insert(next);
        if number == next {
            let writer = if value == self.initial { INITIAL } else { NO_WRITER };
            self.versions.push(Version {
                key: key_number,
                value,
                writer,
                is_ambiguous: false,
                is_intermediate: false,
                failed: NO_WRITER,
            });
        }
        number
    }

    pub(super) fn accesses(&self, at: u32) -> &[Access] {
        self.accesses.get(at)
    }

    /// Keeps all operations that are `ok`, and those with unknown outcome whose writes were read by one that is kept.
    fn keep_observed(&mut self) {
        let operations = &self.history.operations;
        self.is_kept = operations.iter().map(|operation| operation.outcome == Outcome::Ok).collect();
        let mut waiting: Vec<u32> = self.kept().collect();
        while let Some(reader) = waiting.pop() {
            for access in self.accesses.get(reader).iter().filter(|access| access.is_read) {
                let Version { writer, is_ambiguous, .. } = self.versions[access.version as usize];
                // If there are several writers, it is unknown which of them was read.
                if !is_ambiguous && writer < NO_WRITER && !self.is_kept[writer as usize] {
                    self.is_kept[writer as usize] = true;
                    waiting.push(writer);
                }
            }
        }
    }

    fn kept(&self) -> impl Iterator<Item = u32> {
        (0..).zip(&self.is_kept).filter(|&(_, &is_kept)| is_kept).map(|(at, _)| at)
    }

    /// Checks that each read has a unique writer.
    /// `Err`: the first read that no consistency model allows, or else the first read of a value with several writers.
    pub(super) fn check_reads(&self) -> Result<(), Unresolved> {
        let mut own = OwnWrites::new(self.keys.values().len());
        let mut ambiguous = None;
        for reader in self.kept() {
            for &Access { version: number, is_read, .. } in self.accesses(reader) {
                let version = self.versions[number as usize];
                let written = own.replace(reader, version.key, (!is_read).then_some(number));
                if !is_read {
                    continue;
                }
                let key = *self.keys.get(version.key);
                let read = MicroOperation { key, value: version.value, is_read: true };
                let flaw = match (written, version.writer) {
                    (Some(written), _) if written == number => continue,
                    (Some(written), _) => Flaw::Internal(self.versions[written as usize].value),
                    (None, NO_WRITER) if version.failed != NO_WRITER => Flaw::Aborted(version.failed),
                    (None, NO_WRITER) if self.history.is_excerpt => continue,
                    (None, NO_WRITER) => Flaw::NeverWritten,
                    _ if version.is_ambiguous => {
                        ambiguous.get_or_insert(read);
                        continue;
                    }
                    (None, writer) if writer == reader => Flaw::OwnFuture,
                    (None, writer) if version.is_intermediate => Flaw::Intermediate(writer),
                    _ => continue,
                };
                return Err(Unresolved::Invalid(InvalidRead { reader, read, flaw }));
            }
        }
        ambiguous.map_or(Ok(()), |read| Err(Unresolved::Ambiguous(read)))
    }
}

/// The last write of the current transaction to each key.
pub(super) struct OwnWrites(Vec<(u32, u32)>);

impl OwnWrites {
    pub(super) fn new(keys: usize) -> OwnWrites {
        OwnWrites(vec![(NO_WRITER, 0); keys])
    }

    /// Returns the version that the transaction last wrote to the key, and replaces it by `next`, if there is one.
    pub(super) fn replace(&mut self, transaction: u32, key: u32, next: Option<u32>) -> Option<u32> {
        let slot = &mut self.0[key as usize];
        let old = (slot.0 == transaction).then_some(slot.1);
        if let Some(next) = next {
            *slot = (transaction, next);
        }
        old
    }
}
