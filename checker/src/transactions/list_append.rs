//! Infers dependencies between transactions that append to lists and read whole lists (Kingsbury & Alvaro 2020, Section 4.2).
//!
//! A list contains the history of its key. So the longest list that was read is the version order, and each read is between two appends.
//! Nothing is guessed: if two reads contradict each other, or a value was appended twice, the key has no edges.

use super::anomalies::Anomalies;
use super::dependencies::{Dependencies, Write, Writes, committed};
use super::explain::{self, Evidence, Key};
use super::graph::EdgeKind;
use super::micro_ops::{MicroOp, Transactions};
use crate::history::{Datum, Outcome};
use crate::isolation::IsolationAnomaly;
use crate::lists::sorted;
use crate::sorting::ordered;

struct List<'t> {
    key: Key<'t>,
    appends: Writes,
    reads: Vec<Read>,
    /// Reads that contradict earlier reads or appends of the same transaction.
    contradictions: Vec<(u32, Datum, IsolationAnomaly)>,
    /// The version order: the longest list that was read.
    order: &'t [Datum],
}

#[derive(Debug, Clone, Copy)]
struct Read {
    transaction: u32,
    /// The list that was read.
    list: Datum,
    /// The length of the list without the reader's own appends.
    length: u32,
    /// Whether the reader also appended to the list.
    is_update: bool,
}

/// An append or a read in the version order of its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    pub(super) key: u32,
    /// How many elements come before it; `u32::MAX` for an append that no transaction read.
    pub(super) position: u32,
    pub(super) transaction: u32,
}

/// The appends and the reads of a key, both sorted. None if a value was appended twice.
pub(super) fn places(transactions: &Transactions<'_>, key: u32) -> [Vec<Place>; 2] {
    let list = List::of(transactions, key);
    if list.appends.duplicate.is_some() {
        return [Vec::new(), Vec::new()];
    }
    let place = |position, transaction| Place { key, position, transaction };
    let appends = list.appends.list.iter().zip(list.positions());
    let appends = appends.map(|(append, position)| place(position, append.transaction));
    [ordered(appends), ordered(list.reads.iter().map(|read| place(read.length, read.transaction)))]
}

/// Infers the dependencies. When time runs out, the remaining keys are skipped.
pub(super) fn infer(transactions: &Transactions<'_>, out_of_time: &dyn Fn() -> bool) -> Dependencies {
    let mut found = Dependencies::new(committed(transactions, |key| {
        let list = List::of(transactions, key);
        list.order.iter().filter_map(|&element| Some(list.appends.of(element)?.transaction)).collect()
    }));
    for key in (0..transactions.keys.len() as u32).take_while(|_| !out_of_time()) {
        let list = List::of(transactions, key);
        if let Some(value) = list.appends.duplicate {
            found.skip_key(transactions, key, value);
            continue;
        }
        list.report_contradictions(&mut found.anomalies);
        list.report_reads(&mut found.anomalies);
        if list.has_clear_order(&mut found.anomalies) {
            list.report_lost_updates(&mut found.anomalies);
            if !list.has_appends_together(&mut found.anomalies) {
                found.interleaved.push(key);
            }
            list.add_edges(&mut found);
        }
    }
    found
}

impl<'t> List<'t> {
    fn of(transactions: &'t Transactions<'t>, key: u32) -> List<'t> {
        let mut list = List {
            key: Key { transactions, number: key },
            appends: Writes::default(),
            reads: Vec::new(),
            contradictions: Vec::new(),
            order: &[],
        };
        for (transaction, micro_ops) in transactions.of_key(key) {
            list.add(transaction, micro_ops);
        }
        list.appends.index(None);
        let longest = list.reads.iter().max_by_key(|read| read.length);
        list.order = longest.map_or(&[], |read| list.seen(read));
        list
    }

    /// Adds the micro-operations of one transaction. Its own appends are removed from the end of the lists that it read.
    fn add(&mut self, transaction: u32, micro_ops: impl Iterator<Item = MicroOp>) {
        let (first_append, first_read) = (self.appends.list.len(), self.reads.len());
        for micro_op in micro_ops {
            if !micro_op.is_read {
                self.appends.push(transaction, micro_op.value);
                continue;
            }
            let items = self.items(micro_op.value);
            let own = &self.appends.list[first_append..];
            let length = items.len().checked_sub(own.len());
            let ends_with_own = |length: &usize| {
                own.iter().zip(&items[*length..]).all(|(append, item)| append.value == *item)
            };
            let Some(length) = length.filter(ends_with_own) else {
                self.contradictions.push((transaction, micro_op.value, IsolationAnomaly::Internal));
                continue;
            };
            let before = self.reads[first_read..].last().map(|before| self.seen(before));
            if before.is_some_and(|before| *before != items[..length]) {
                self.contradictions.push((transaction, micro_op.value, IsolationAnomaly::NonRepeatableRead));
                if !own.is_empty() {
                    continue;
                }
            }
            let (list, length) = (micro_op.value, length as u32);
            self.reads.push(Read { transaction, list, length, is_update: false });
        }
        let is_update = self.appends.list.len() > first_append;
        self.reads[first_read..].iter_mut().for_each(|read| read.is_update = is_update);
    }

    /// The items of a list. Some histories contain `null` for an empty list.
    fn items(&self, list: Datum) -> &'t [Datum] {
        self.key.transactions.history.values.as_list(list).unwrap_or(&[])
    }

    /// The list that was read, without the reader's own appends.
    fn seen(&self, read: &Read) -> &'t [Datum] {
        &self.items(read.list)[..read.length as usize]
    }

    fn is_aborted(&self, append: Write) -> bool {
        self.key.transactions.outcome(append.transaction) == Outcome::Fail
    }

    fn is_prefix(&self, read: &Read) -> bool {
        let seen = self.seen(read);
        // Without an early exit, the compiler compares several elements at once.
        seen.len() <= self.order.len()
            && seen.iter().zip(self.order.iter()).fold(true, |all, (one, other)| all & (one == other))
    }

    fn show(&self, value: Datum) -> String {
        explain::value(self.key.transactions, value)
    }

    fn report_contradictions(&self, anomalies: &mut Anomalies) {
        for &(reader, list, anomaly) in &self.contradictions {
            self.key.report_read(anomalies, anomaly, (reader, list), &[], |_| {
                "which contradicts its own earlier reads and appends of that key".to_owned()
            });
            self.report_invalid_elements((reader, list), self.items(list), anomalies);
        }
    }

    /// Whether no transaction appended the element, or an aborted one.
    fn is_invalid(&self, element: Datum) -> bool {
        self.appends.of(element).is_none_or(|append| self.is_aborted(append))
    }

    /// Reports anomalies that a single read shows.
    fn report_reads(&self, anomalies: &mut Anomalies) {
        let first_invalid = self.order.iter().position(|&element| self.is_invalid(element));
        for read in &self.reads {
            let (reader, seen) = (read.transaction, self.seen(read));
            // Most reads are a prefix of the version order, whose elements have been checked already.
            if !self.is_prefix(read) || first_invalid.is_some_and(|first| first < seen.len()) {
                self.report_invalid_elements((reader, read.list), seen, anomalies);
            }
            let Some(last) = seen.last().and_then(|&last| self.appends.of(last)) else {
                continue;
            };
            let (writer, element) = (last.transaction, last.value);
            if writer == reader {
                self.key.report_read(anomalies, IsolationAnomaly::Internal, (reader, read.list), &[], |_| {
                    format!("but it appended {} only after that read", self.show(element))
                });
            } else if !last.is_last {
                self.key.report_read(
                    anomalies,
                    IsolationAnomaly::G1b,
                    (reader, read.list),
                    &[writer],
                    |evidence| {
                        let writer = evidence.name(writer);
                        format!(
                            "an intermediate version: {writer} appended more after {}",
                            self.show(element)
                        )
                    },
                );
            }
        }
    }

    /// Reports elements that no transaction appended, or an aborted one.
    fn report_invalid_elements(&self, read: (u32, Datum), seen: &[Datum], anomalies: &mut Anomalies) {
        let Some(first) = seen.iter().position(|&element| self.is_invalid(element)) else {
            return;
        };
        let rest = &seen[first..];
        if let Some(&element) = rest.iter().find(|element| self.appends.of(**element).is_none()) {
            self.key.report_read(anomalies, IsolationAnomaly::GarbageRead, read, &[], |_| {
                format!("but no transaction appended {}", self.show(element))
            });
        }
        let mut appends = rest.iter().filter_map(|&element| self.appends.of(element));
        let Some(aborted) = appends.find(|&append| self.is_aborted(append)) else {
            return;
        };
        let (writer, element) = (aborted.transaction, aborted.value);
        self.key.report_read(anomalies, IsolationAnomaly::G1a, read, &[writer], |evidence| {
            let (name, element) = (evidence.name(writer), self.show(element));
            format!("but {name}, which appended {element}, {}", evidence.aborted(writer))
        });
        let Some(next) = appends.find(|&append| !self.is_aborted(append)) else {
            return;
        };
        let writers = [writer, next.transaction];
        self.key.report_read(anomalies, IsolationAnomaly::DirtyUpdate, read, &writers, |evidence| {
            let [writer, next_writer] = writers.map(|writer| evidence.name(writer));
            let [next, element] = [next.value, element].map(|value| self.show(value));
            format!("in which {next}, appended by {next_writer}, follows {element}, appended by {writer}, which was aborted")
        });
    }

    /// Whether all reads are prefixes of one list without duplicates.
    fn has_clear_order(&self, anomalies: &mut Anomalies) -> bool {
        let Some(longest) = self.reads.iter().max_by_key(|read| read.length) else {
            return true;
        };
        let mut elements = self.order.to_vec();
        elements.sort_unstable();
        let repeated = elements.windows(2).find(|pair| pair[0] == pair[1]).map(|pair| pair[0]);
        if let Some(element) = repeated {
            let read = (longest.transaction, longest.list);
            self.key.report_read(anomalies, IsolationAnomaly::DuplicateElements, read, &[], |_| {
                format!("which contains {} twice, but it was appended once", self.show(element))
            });
        }
        let mut is_clear = repeated.is_none();
        for read in self.reads.iter().filter(|read| !self.is_prefix(read)) {
            is_clear = false;
            let readers = [longest.transaction, read.transaction];
            self.key.report(anomalies, IsolationAnomaly::IncompatibleOrder, &readers, |evidence| {
                let one = evidence.read(longest.transaction, self.key.number, longest.list);
                let other = evidence.read(read.transaction, self.key.number, read.list);
                format!("{one}, and {other}, but neither list is a prefix of the other")
            });
        }
        is_clear
    }

    /// Whether the version order has the appends of each transaction together, or none of them. Reports two that are in reverse order.
    fn has_appends_together(&self, anomalies: &mut Anomalies) -> bool {
        let (mut is_together, mut before) = (true, None::<usize>);
        for at in self.order.iter().filter_map(|&element| self.appends.position(element)) {
            let append = self.appends.list[at];
            let is_first = at == 0 || self.appends.list[at - 1].is_last;
            is_together &= match before.filter(|&before| !self.appends.list[before].is_last) {
                Some(before) => at == before + 1,
                None => is_first,
            };
            if let Some(later) =
                before.replace(at).filter(|&before| before > at).map(|before| self.appends.list[before])
                && later.transaction == append.transaction
                && let Some(longest) = self.reads.iter().max_by_key(|read| read.length)
            {
                let (read, writer) = ((longest.transaction, longest.list), append.transaction);
                self.key.report_read(anomalies, IsolationAnomaly::Internal, read, &[writer], |evidence| {
                    let [first, second] = [append.value, later.value].map(|value| self.show(value));
                    format!("but {} appended {first} before {second}", evidence.name(writer))
                });
            }
        }
        is_together && before.is_none_or(|last| self.appends.list[last].is_last)
    }

    /// Reports transactions that read the same version and both appended to it.
    fn report_lost_updates(&self, anomalies: &mut Anomalies) {
        let updates = self.reads.iter().filter(|read| read.is_update);
        let updates = sorted(updates.map(|read| (read.length, read.transaction)));
        for same in updates.chunk_by(|one, other| one.0 == other.0).filter(|same| same.len() > 1) {
            self.key.report_lost_update(anomalies, [same[0].1, same[1].1], || {
                explain::list(self.key.transactions.history, &self.order[..same[0].0 as usize])
            });
        }
    }

    /// For each position in the version order, and for its end, the first committed append from there on.
    fn next_appends(&self) -> Vec<Option<Write>> {
        let mut next = vec![None; self.order.len() + 1];
        for (at, &element) in self.order.iter().enumerate().rev() {
            let append = self.appends.of(element).filter(|&append| !self.is_aborted(append));
            next[at] = append.or(next[at + 1]);
        }
        next
    }

    fn add_edges(&self, found: &mut Dependencies) {
        let Dependencies { is_committed, edges, unordered, .. } = found;
        let key = self.key.number;
        let next = self.next_appends();
        let writer = |position: usize| next[position].map(|append| append.transaction);
        let is_committed_at =
            |position: usize| next[position].is_some_and(|append| append.value == self.order[position]);
        let mut last = None;
        for writer in (0..self.order.len()).filter(|&position| is_committed_at(position)).filter_map(writer) {
            if let Some(before) = last.replace(writer) {
                edges.add(before, writer, EdgeKind::Ww, key);
            }
        }
        let mut readers_of_all = Vec::new();
        for read in &self.reads {
            let length = read.length as usize;
            if length > 0 && is_committed_at(length - 1) {
                let writer = writer(length - 1).expect("there is an append");
                edges.add(writer, read.transaction, EdgeKind::Wr, key);
            }
            match writer(length) {
                Some(next) => edges.add(read.transaction, next, EdgeKind::Rw, key),
                None => readers_of_all.push(read.transaction),
            }
        }
        // Committed appends that are in no list that was read come after all others.
        let mut unseen = self.unseen(is_committed);
        unseen.dedup();
        unordered.extend(unseen.iter().map(|&transaction| (transaction, key)));
        readers_of_all.dedup();
        if let Some(last) = last {
            unseen.iter().for_each(|&transaction| edges.add(last, transaction, EdgeKind::Ww, key));
        }
        edges.add_all(&readers_of_all, &unseen, EdgeKind::Rw, key);
    }

    /// The position of each append in the version order; `u32::MAX` if it is not there.
    fn positions(&self) -> Vec<u32> {
        let mut positions = vec![u32::MAX; self.appends.list.len()];
        for (&element, position) in self.order.iter().zip(0..) {
            if let Some(append) = self.appends.position(element) {
                positions[append] = position;
            }
        }
        positions
    }

    /// Committed transactions with an append that is not in the version order, sorted.
    fn unseen(&self, is_committed: &[bool]) -> Vec<u32> {
        let unseen =
            self.appends.list.iter().zip(self.positions()).filter(|&(_, position)| position == u32::MAX);
        let transactions = unseen.map(|(append, _)| append.transaction);
        transactions.filter(|&transaction| is_committed[transaction as usize]).collect()
    }
}

/// Why the transaction `before` must come before `after`, by their operations on `key`.
pub(super) fn reason(
    evidence: &Evidence<'_>,
    key: u32,
    (before, after): (u32, u32),
    kind: EdgeKind,
) -> String {
    let list = List::of(evidence.transactions, key);
    let names = [before, after].map(|transaction| evidence.name(transaction));
    let reads = |reader: u32| list.reads.iter().filter(move |read| read.transaction == reader);
    // The appends of both transactions, each with its position in the version order.
    let [earlier, later] = [before, after].map(|writer| {
        let appends = list.positions().into_iter().zip(&list.appends.list);
        ordered(
            appends.filter(|(_, append)| append.transaction == writer).map(|(at, append)| (at, append.value)),
        )
    });
    if kind == EdgeKind::Wr {
        let cause =
            reads(after).find_map(|read| Some((read, earlier.iter().rfind(|(at, _)| *at < read.length)?.1)));
        let (read, element) = cause.expect("the edge comes from such a read");
        return format!(
            "{}, and {} appended {}",
            evidence.read(after, key, read.list),
            names[0],
            list.show(element)
        );
    }
    let first_from = |position: u32| later.iter().copied().find(|(at, _)| *at >= position);
    // What `after` appended at a position, for one who stands at `from`.
    let appended = |from: u32, (at, element): (u32, Datum)| match (at, list.show(element)) {
        (u32::MAX, element) => format!("{} appended {element}, which no transaction read", names[1]),
        (at, element) if at == from => format!("{} appended the next element, {element}", names[1]),
        (_, element) => format!("{} appended a later element, {element}", names[1]),
    };
    if kind.is_rw() {
        let cause = reads(before).find_map(|read| Some((read, first_from(read.length)?)));
        let (read, missed) = cause.expect("the edge comes from such a read");
        let did = evidence.read(before, key, read.list);
        // The element does not follow the list that was read, if that ends with the reader's own appends.
        if list.items(read.list).len() > read.length as usize && missed.0 != u32::MAX {
            let order = explain::list(
                evidence.transactions.history,
                &list.order[..list.order.len().min(missed.0 as usize + 2)],
            );
            let (element, name) = (list.show(missed.1), &names[1]);
            return format!(
                "{did}, which ends with its own append and lacks {element}, but {name} appended {element}, and the list begins {order}"
            );
        }
        return format!("{did}, and {}", appended(read.length, missed));
    }
    let seen = earlier.iter().filter(|(at, _)| *at != u32::MAX);
    let causes = seen.filter_map(|&(at, element)| Some((at + 1, element, first_from(at + 1)?)));
    let (from, element, next) =
        causes.min_by_key(|(from, _, next)| next.0 - from).expect("the edge comes from such appends");
    let key = explain::key(evidence.transactions, key);
    format!("{} appended {} to {key}, and {}", names[0], list.show(element), appended(from, next))
}
