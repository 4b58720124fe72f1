//! The storage of one configuration. Each call that changes it becomes one write, so a crash can fall between two calls.

use std::cell::{Ref, RefCell};
use std::rc::Rc;

use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::{StopSign, StorageResult};

use crate::message::{Command, Commands};

/// One change of the storage. Indexes count from the beginning of the log, also after a trim.
#[derive(Clone)]
pub enum Operation {
    Append(Vec<Command>),
    AppendOnPrefix(usize, Vec<Command>),
    Trim(usize),
    Promise(Ballot),
    AcceptedRound(Ballot),
    Decided(usize),
    Compacted(usize),
    StopSign(Option<StopSign>),
    Snapshot(Option<Commands>),
}

#[derive(Default)]
pub struct Contents {
    /// The number of entries that were removed before `log`.
    pub trimmed: usize,
    pub log: Vec<Command>,
    pub promise: Option<Ballot>,
    pub accepted_round: Option<Ballot>,
    pub decided: usize,
    pub compacted: usize,
    pub stop_sign: Option<StopSign>,
    pub snapshot: Option<Commands>,
    /// The writes that the simulator has not got yet.
    unreported: Vec<Vec<Operation>>,
}

impl Contents {
    /// The accepted index, as the library would compute it at a start.
    pub fn accepted(&self) -> usize {
        self.compacted + self.log.len() + usize::from(self.stop_sign.is_some())
    }

    pub fn end(&self) -> usize {
        self.trimmed + self.log.len()
    }

    /// The trait demands an empty result if any of the entries is missing.
    pub fn entries(&self, from: usize, to: usize) -> Vec<Command> {
        let places = from.checked_sub(self.trimmed).zip(to.checked_sub(self.trimmed));
        places.and_then(|(from, to)| self.log.get(from..to)).unwrap_or_default().to_vec()
    }

    fn change(&mut self, operation: Operation) -> StorageResult<()> {
        match operation {
            Operation::Append(entries) => self.log.extend(entries),
            // No storage can put entries at such places. One that goes on has them at wrong indexes, which shows much later.
            Operation::AppendOnPrefix(prefix, _) if prefix > self.end() => {
                let is_stop_sign = self.stop_sign.is_some() && prefix == self.end() + 1;
                Err(if is_stop_sign { "append after the stop sign" } else { "gap in the log" })?;
            }
            Operation::AppendOnPrefix(prefix, _) if prefix < self.trimmed => Err("prefix is trimmed")?,
            Operation::AppendOnPrefix(prefix, entries) => {
                self.log.truncate(prefix - self.trimmed);
                self.log.extend(entries);
            }
            Operation::Trim(index) if index < self.trimmed => Err("trim goes back")?,
            Operation::Trim(index) => {
                self.log.drain(..index.min(self.end()) - self.trimmed);
                self.trimmed = index;
            }
            Operation::Promise(ballot) => self.promise = Some(ballot),
            Operation::AcceptedRound(ballot) => self.accepted_round = Some(ballot),
            Operation::Decided(index) => self.decided = index,
            Operation::Compacted(index) => self.compacted = index,
            Operation::StopSign(stop_sign) => self.stop_sign = stop_sign,
            Operation::Snapshot(snapshot) => self.snapshot = snapshot,
        }
        Ok(())
    }
}

/// The library owns one handle, and the adaptor another. `version` implements the trait `Storage` for it.
#[derive(Clone, Default)]
pub struct Disk(Rc<RefCell<Contents>>);

impl Disk {
    pub fn recover(operations: Vec<Operation>) -> StorageResult<Disk> {
        let mut contents = Contents::default();
        operations.into_iter().try_for_each(|operation| contents.change(operation))?;
        Ok(Disk(Rc::new(RefCell::new(contents))))
    }

    pub fn contents(&self) -> Ref<'_, Contents> {
        self.0.borrow()
    }

    /// An error ends the run, so nothing is rolled back.
    pub fn write(&self, operations: Vec<Operation>) -> StorageResult<()> {
        // The library flushes its batch also when that is empty. A crash at such a write would show nothing.
        if matches!(&operations[..], [Operation::Append(entries)] if entries.is_empty()) {
            return Ok(());
        }
        let mut contents = self.0.borrow_mut();
        operations.iter().try_for_each(|operation| contents.change(operation.clone()))?;
        contents.unreported.push(operations);
        Ok(())
    }

    pub fn take_writes(&self) -> Vec<Vec<Operation>> {
        std::mem::take(&mut self.0.borrow_mut().unreported)
    }
}
