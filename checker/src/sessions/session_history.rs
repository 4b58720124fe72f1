//! A history as in the literature about weak isolation: transactions, session order, and the write that each read returned (Biswas &
//! Enea 2019, Section 2).
//!
//! A session is a process. An operation on one register is a transaction with one access, a compare-and-set has a read and a write.

use std::ops::Range;

use hashbrown::HashMap;

use super::reads_from::{InvalidRead, OwnWrites, ReadsFrom, Version};
use crate::history::{Datum, History};
use crate::lists::Lists;
use crate::models::{MicroOperation, ModelKind};
use crate::question::ShapeError;
use crate::sorting::SharedSort;

/// The writer of the initial value.
pub(super) const INITIAL: u32 = u32::MAX;
/// The writer of values that no operation wrote.
pub(super) const NO_WRITER: u32 = u32::MAX - 1;

/// A read or write of a transaction. Reads of its own writes are left out, and so are all writes to a key except the last.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Access {
    pub(super) version: u32,
    pub(super) key: u32,
    pub(super) is_read: bool,
}

/// Why there is no session history.
#[derive(Debug)]
pub(super) enum Unresolved {
    Shape(ShapeError),
    Invalid(InvalidRead),
    /// A read of a value with several writers.
    Ambiguous(MicroOperation),
}

/// Transactions are numbered session by session.
pub(super) struct SessionHistory<'h> {
    pub(super) history: &'h History,
    /// The position of each transaction in the history.
    pub(super) positions: Vec<u32>,
    /// Where each session ends among the transactions.
    session_ends: Vec<u32>,
    pub(super) session_of: Vec<u32>,
    /// The writer of each version: a transaction, [`INITIAL`] or [`NO_WRITER`].
    pub(super) writer_of: Vec<u32>,
    /// The number of keys.
    pub(super) keys: usize,
    accesses: Lists<Access>,
}

impl<'h> SessionHistory<'h> {
    /// Resolves the reads of a history of registers with this initial value. If a consistency model promises nothing about the order of
    /// one process (`has_sessions` is false), each transaction is a session of its own.
    pub(super) fn of(
        history: &'h History,
        model: ModelKind,
        initial: Datum,
        has_sessions: bool,
    ) -> Result<SessionHistory<'h>, Unresolved> {
        let reads_from = ReadsFrom::of(history, model, initial).map_err(Unresolved::Shape)?;
        reads_from.check_reads()?;
        let mut sessions = SessionHistory::empty(history, reads_from.keys.values().len());
        let numbers = sessions.add_transactions(&reads_from, has_sessions);
        sessions.add_accesses(&reads_from, &numbers);
        Ok(sessions)
    }

    fn empty(history: &'h History, keys: usize) -> SessionHistory<'h> {
        SessionHistory {
            history,
            positions: Vec::new(),
            session_ends: Vec::new(),
            session_of: Vec::new(),
            writer_of: Vec::new(),
            keys,
            accesses: Lists::default(),
        }
    }

    pub(super) fn by_key(self) -> Vec<SessionHistory<'h>> {
        if self.keys < 2 {
            return vec![self];
        }
        let mut of_keys: Vec<Vec<u32>> = vec![Vec::new(); self.keys];
        for at in 0..self.len() as u32 {
            for access in self.accesses(at) {
                let of_key = &mut of_keys[access.key as usize];
                if of_key.last() != Some(&at) {
                    of_key.push(at);
                }
            }
        }
        let mut numbers = vec![NO_WRITER; self.len()];
        let only = |(transactions, key): (Vec<u32>, u32)| self.only(key, &transactions, &mut numbers);
        of_keys.into_iter().zip(0..).map(only).collect()
    }

    /// The history of one key and the `transactions` that access it. `numbers` is a buffer for their new numbers.
    fn only(&self, key: u32, transactions: &[u32], numbers: &mut [u32]) -> SessionHistory<'h> {
        let mut sessions = SessionHistory::empty(self.history, 1);
        let mut last = NO_WRITER;
        for (&at, number) in transactions.iter().zip(0..) {
            numbers[at as usize] = number;
            let session = self.session_of[at as usize];
            if session != last {
                sessions.session_ends.push(number);
                last = session;
            }
            *sessions.session_ends.last_mut().expect("the session has begun") = number + 1;
            sessions.session_of.push(sessions.session_ends.len() as u32 - 1);
            sessions.positions.push(self.positions[at as usize]);
            sessions.writer_of.push(number);
        }
        let initial = transactions.len() as u32;
        sessions.writer_of.push(INITIAL);
        for &at in transactions {
            for &access in self.accesses(at).iter().filter(|access| access.key == key) {
                let writer = if access.is_read { self.writer(access) } else { Some(at) };
                let version = writer.map_or(initial, |writer| numbers[writer as usize]);
                sessions.accesses.push(Access { version, key: 0, is_read: access.is_read });
            }
            sessions.accesses.end();
        }
        sessions
    }

    pub(super) fn len(&self) -> usize {
        self.positions.len()
    }

    pub(super) fn session_count(&self) -> usize {
        self.session_ends.len()
    }

    pub(super) fn session(&self, session: usize) -> Range<u32> {
        let start = session.checked_sub(1).map_or(0, |last| self.session_ends[last]);
        start..self.session_ends[session]
    }

    /// The previous transaction of the same session.
    pub(super) fn before(&self, at: u32) -> Option<u32> {
        let start = self.session(self.session_of[at as usize] as usize).start;
        (at > start).then(|| at - 1)
    }

    /// The next transaction of the same session.
    pub(super) fn after(&self, at: u32) -> Option<u32> {
        let end = self.session_ends[self.session_of[at as usize] as usize];
        (at + 1 < end).then_some(at + 1)
    }

    /// The entry of a transaction in a vector clock: its session, and its number there, from 1.
    pub(super) fn tick(&self, at: u32) -> (usize, u32) {
        let session = self.session_of[at as usize] as usize;
        (session, at - self.session(session).start + 1)
    }

    /// First the reads, in the order of the transaction, then the writes, sorted by key.
    pub(super) fn accesses(&self, at: u32) -> &[Access] {
        self.accesses.get(at)
    }

    pub(super) fn reads(&self, at: u32) -> impl Iterator<Item = Access> + Clone {
        self.accesses(at).iter().copied().filter(|access| access.is_read)
    }

    pub(super) fn writes(&self, at: u32) -> impl Iterator<Item = Access> + Clone {
        self.accesses(at).iter().copied().filter(|access| !access.is_read)
    }

    pub(super) fn write_to(&self, at: u32, key: u32) -> Option<Access> {
        let accesses = self.accesses(at);
        let writes = &accesses[accesses.partition_point(|access| access.is_read)..];
        writes.binary_search_by_key(&key, |access| access.key).ok().map(|found| writes[found])
    }

    /// The transaction whose write this read returned; `None` for the initial value.
    pub(super) fn writer(&self, read: Access) -> Option<u32> {
        let writer = self.writer_of[read.version as usize];
        (writer < NO_WRITER).then_some(writer)
    }

    /// The writers of all reads of a transaction.
    pub(super) fn writers(&self, at: u32) -> impl Iterator<Item = u32> + Clone {
        self.reads(at).filter_map(|read| self.writer(read))
    }

    /// All pairs of a reader and the writer of one of its reads.
    pub(super) fn reads_from(&self) -> impl Iterator<Item = (u32, u32)> + Clone {
        (0..self.len() as u32).flat_map(|reader| self.writers(reader).map(move |writer| (reader, writer)))
    }

    /// Numbers the operations that are kept, session by session. Returns the number of each operation.
    fn add_transactions(&mut self, reads_from: &ReadsFrom<'_>, has_sessions: bool) -> Vec<u32> {
        let operations = &self.history.operations;
        let mut session_of_process: HashMap<u64, u32> = HashMap::new();
        let mut kept: Vec<(u32, u32)> = Vec::with_capacity(operations.len());
        for ((operation, &is_kept), position) in operations.iter().zip(&reads_from.is_kept).zip(0..) {
            if is_kept {
                let next = session_of_process.len() as u32;
                let process = if has_sessions { operation.process } else { u64::from(position) };
                let session = *session_of_process.entry(process).or_insert(next);
                kept.push((session, position));
            }
        }
        let by_session = Lists::group(session_of_process.len(), kept.iter().copied());
        let mut numbers = vec![NO_WRITER; operations.len()];
        for session in 0..session_of_process.len() as u32 {
            for &position in by_session.get(session) {
                numbers[position as usize] = self.positions.len() as u32;
                self.positions.push(position);
                self.session_of.push(session);
            }
            self.session_ends.push(self.positions.len() as u32);
        }
        numbers
    }

    fn add_accesses(&mut self, reads_from: &ReadsFrom<'_>, numbers: &[u32]) {
        let writer = |version: &Version| match version.writer {
            INITIAL | NO_WRITER => version.writer,
            position => numbers[position as usize],
        };
        self.writer_of = reads_from.versions.iter().map(writer).collect();
        let mut own = OwnWrites::new(self.keys);
        for &position in &self.positions {
            for &Access { version, key, is_read } in reads_from.accesses(position) {
                if is_read && self.writer_of[version as usize] == NO_WRITER {
                    // Its write is missing in an excerpt, so nothing is known about it.
                    continue;
                }
                let written = own.replace(position, key, (!is_read).then_some(version));
                match (is_read, written) {
                    (true, Some(_)) => {}
                    (false, Some(old)) => {
                        let mut accesses = self.accesses.last().iter_mut();
                        let write = accesses.find(|access| !access.is_read && access.version == old);
                        write.expect("the write was added").version = version;
                    }
                    (_, None) => self.accesses.push(Access { version, key, is_read }),
                }
            }
            self.accesses.last().order_by_number(|access| if access.is_read { 0 } else { access.key + 1 });
            self.accesses.end();
        }
    }
}
