//! Names anomalies of registers, of any other model with the hints `needs` and `makes`, and of transactions that access
//! several registers.

use super::{Explanation, Suspects, aborted_read, future_read, gone, lost_write, overwritten};
use crate::accesses::accesses;
use crate::anomaly::Anomaly;
use crate::history::Datum;
use crate::models::Access;

impl Suspects<'_, '_> {
    fn needs(&self, at: usize) -> Option<u32> {
        self.key.calls.needs(at)
    }

    fn makes(&self, at: usize) -> Option<u32> {
        self.key.calls.makes(at)
    }

    /// `None` if the culprit needs no particular state, or if none of these anomalies explains why the state is missing.
    pub(super) fn register_anomaly(&self) -> Option<Explanation> {
        let needed = self.needs(self.culprit)?;
        let culprit = self.operation(self.culprit);
        let makers: Vec<usize> = self.all().filter(|&at| self.makes(at) == Some(needed)).collect();
        let is_initial = self.key.initial == Some(needed);
        if !is_initial && makers.is_empty() {
            let operation = self.key.operation(self.culprit);
            let observed = accesses(self.key.history, operation).into_iter().find(|access| access.is_read);
            let observed = observed.map(|access| (access.key, access.value));
            let aborted = observed.and_then(|(key, value)| self.aborted(key, value));
            return Some(match aborted {
                Some(why) => aborted_read(&culprit, &why),
                None => self.phantom_read(&culprit, observed),
            });
        }
        if !is_initial && self.precedes(self.culprit, makers[0]) {
            return Some(future_read(&culprit, &self.operation(makers[0])));
        }
        if let Some(between) = self.between(needed) {
            return Some(self.replaced(between));
        }
        // Another successful call replaced the culprit's value, which was written only once.
        let replaces = |at: usize| {
            self.needs(at) == Some(needed)
                && self.makes(at).is_some_and(|makes| makes != needed)
                && self.key.timed[at].completed.is_some()
        };
        let is_update = makers.len() + usize::from(is_initial) == 1 && replaces(self.culprit);
        let rival = self.kept().find(|&at| is_update && at != self.culprit && replaces(at))?;
        let rival = self.operation(rival);
        Some((
            Anomaly::LostUpdate,
            format!("{culprit}, but another operation also replaced the same value: {rival}"),
        ))
    }

    /// `None` if the counterexample has no compare-and-set that has found another value.
    pub(super) fn wrong_mismatch(&self) -> Option<Explanation> {
        let is_mismatch = |&at: &usize| self.key.history.is_mismatch(self.key.operation(at));
        let mismatch = self.operation([self.culprit].into_iter().chain(self.kept()).find(is_mismatch)?);
        Some((
            Anomaly::WrongMismatch,
            format!("{mismatch}, but no order has another value there at that time"),
        ))
    }

    /// An operation that came between the writes of the culprit's value and the culprit, and wrote or read another value.
    /// Prefers writes, and among these the last one.
    fn between(&self, needed: u32) -> Option<usize> {
        let makers = || self.kept().filter(|&at| self.makes(at) == Some(needed));
        // A value that was written only once is gone after a compare-and-set has replaced it.
        let is_used_up = |at: usize| self.needs(at) == Some(needed) && makers().count() == 1;
        let is_between = |&at: &usize| {
            let state = self.makes(at).or_else(|| self.needs(at));
            let is_outside = |maker: usize| self.precedes(maker, at) || self.precedes(self.culprit, maker);
            state.is_some_and(|state| state != needed)
                && self.precedes(at, self.culprit)
                && (is_used_up(at) || makers().all(is_outside))
        };
        let between = || self.kept().filter(is_between);
        between().rfind(|&at| self.makes(at).is_some()).or_else(|| between().next_back())
    }

    /// The finding for a culprit whose value had been replaced, as `between` shows.
    fn replaced(&self, between: usize) -> Explanation {
        let (culprit, other) = (self.operation(self.culprit), self.operation(between));
        let is_read = self.key.calls.is_read(self.culprit);
        let name = if is_read { Anomaly::StaleRead } else { Anomaly::LostUpdate };
        let Some(made) = self.makes(between) else {
            return (name, format!("{culprit}, but the value had already been replaced: {other}"));
        };
        let was_observed = |at: usize| self.key.timed[at].completed.is_some() && self.needs(at) == Some(made);
        match self.all().any(was_observed) {
            true if is_read && self.is_gone(between, was_observed) => {
                gone(Anomaly::LostWrite, &culprit, &other)
            }
            true => (name, overwritten(&culprit, &other)),
            false => lost_write(Anomaly::LostWrite, &culprit, &other),
        }
    }
}

struct Accesses<'c, 'k, 'h> {
    found: &'c Suspects<'k, 'h>,
    of: Vec<Vec<Access>>,
}

impl Suspects<'_, '_> {
    /// `None` if the object does not consist of registers, or if none of these anomalies explains the violation.
    pub(super) fn transaction_anomaly(&self) -> Option<Explanation> {
        let calls = self.all().map(|at| self.key.calls.accesses(at));
        let accesses = Accesses { found: self, of: calls.collect::<Option<_>>()? };
        let reads = || accesses.of[self.culprit].iter().filter(|access| access.is_read);
        let phantom = reads().find_map(|read| accesses.phantom(read));
        let fractured = || reads().find_map(|read| accesses.fractured(read));
        phantom.or_else(fractured).or_else(|| reads().find_map(|read| accesses.replaced(read)))
    }
}

impl Accesses<'_, '_, '_> {
    /// The culprit, described by this read alone.
    fn culprit(&self, read: &Access) -> String {
        self.found.describer.read(self.found.key.operation(self.found.culprit), (read.register, read.value))
    }

    fn write(&self, at: usize, register: Datum) -> Option<&Access> {
        self.of[at].iter().find(|access| !access.is_read && access.register == register)
    }

    /// The other operations that wrote the value of `read`.
    fn writers<'a>(&'a self, read: &'a Access) -> impl Iterator<Item = usize> + Clone + 'a {
        let wrote =
            |at: usize| self.write(at, read.register).is_some_and(|written| written.value == read.value);
        (0..self.of.len()).filter(move |&at| at != self.found.culprit && wrote(at))
    }

    fn phantom(&self, read: &Access) -> Option<Explanation> {
        if read.is_initial {
            return None;
        }
        let Some(first) = self.writers(read).next() else {
            return Some(self.unwritten(read));
        };
        let is_later = self.found.precedes(self.found.culprit, first);
        is_later.then(|| future_read(&self.culprit(read), &self.found.operation(first)))
    }

    /// The finding for a value that no other operation left in the register.
    fn unwritten(&self, read: &Access) -> Explanation {
        let (found, culprit) = (self.found, self.culprit(read));
        let wrote = |&at: &usize| {
            let steps = accesses(found.key.history, found.key.operation(at));
            steps.iter().any(|step| !step.is_read && (step.key, step.value) == (read.register, read.value))
        };
        let writer = found.all().find(|at| *at != found.culprit && wrote(at));
        if let Some(writer) = writer {
            let writer = found.operation(writer);
            let sentence =
                format!("{culprit}, but the transaction that wrote this value replaced it itself: {writer}");
            return (Anomaly::IntermediateRead, sentence);
        }
        if let Some(why) = found.aborted(read.register, read.value) {
            return aborted_read(&culprit, &why);
        }
        match wrote(&found.culprit) {
            true => (
                Anomaly::FutureRead,
                format!("{culprit}, but it wrote this value itself, and only after the read"),
            ),
            false => found.phantom_read(&culprit, Some((read.register, read.value))),
        }
    }

    /// Another transaction wrote several registers, and the culprit observed only a part of these writes.
    fn fractured(&self, read: &Access) -> Option<Explanation> {
        let mut writers = self.writers(read);
        let writer = writers.next().filter(|_| writers.next().is_none() && !read.is_initial)?;
        let reads = self.of[self.found.culprit].iter().filter(|access| access.is_read);
        let older = reads.filter(|other| other.register != read.register).find(|other| {
            let is_other = self.write(writer, other.register).is_some_and(|own| own.value != other.value);
            is_other && self.writers(other).all(|before| self.found.precedes(before, writer))
        })?;
        let (culprit, writer) = (self.culprit(read), self.found.operation(writer));
        let older = self.found.describer.assignment((older.register, older.value));
        let sentence = format!("{culprit} together with {older}, but one transaction wrote both: {writer}");
        Some((Anomaly::FracturedRead, sentence))
    }

    /// Another operation wrote the register after all writers of the value, and before the culprit.
    fn replaced(&self, read: &Access) -> Option<Explanation> {
        let (found, last) = (self.found, self.found.culprit);
        let is_between = |&at: &usize| {
            let is_outside = |writer: usize| found.precedes(writer, at) || found.precedes(last, writer);
            self.write(at, read.register).is_some_and(|written| written.value != read.value)
                && found.precedes(at, last)
                && self.writers(read).all(is_outside)
        };
        let between = found.all().rev().find(is_between)?;
        let written = self.write(between, read.register)?.value;
        let observes =
            |access: &Access| access.is_read && access.register == read.register && access.value == written;
        let (culprit, other) = (self.culprit(read), found.operation(between));
        Some(match self.of.iter().flatten().any(observes) {
            true if found.is_gone(between, |at| self.of[at].iter().any(observes)) => {
                gone(Anomaly::LostWrite, &culprit, &other)
            }
            true => (Anomaly::StaleRead, overwritten(&culprit, &other)),
            false => lost_write(Anomaly::LostWrite, &culprit, &other),
        })
    }
}
