//! Read atomic and causal consistency of transactions on lists: each read must contain the appends of all transactions that are visible to
//! the reader (Cerone, Bernardi & Gotsman 2015).
//!
//! - Read atomic: the transactions of which the reader saw an element, and the earlier ones of its process, are visible.
//! - Causal: so are those that were visible to them.
//!
//! A violation is a cycle with one `rw` edge. So only the transactions in such cycles are looked at here.

use std::collections::VecDeque;

use hashbrown::HashMap;

use super::cycles::CycleEdge;
use super::graph::{EdgeKind, NO_KEY};
use super::list_append::{Place, places};
use super::micro_ops::Transactions;
use crate::lists::{Lists, sorted};
use crate::sorting::ordered;

/// The appends and reads of some transactions.
pub(super) struct Visibility<'t> {
    transactions: &'t Transactions<'t>,
    /// Sorted.
    involved: &'t [u32],
    /// By transaction, each list in order of the keys.
    appends: Lists<Place>,
    reads: Lists<Place>,
    /// By key, each list in order of the positions.
    appends_to: Lists<Place>,
    reads_of: Lists<Place>,
}

fn group(len: usize, places: &[Place], list: fn(&Place) -> u32) -> Lists<Place> {
    Lists::group(len, places.iter().map(|place| (list(place), *place)))
}

impl<'t> Visibility<'t> {
    /// `involved` are committed transactions, sorted.
    pub(super) fn of(transactions: &'t Transactions<'t>, involved: &'t [u32]) -> Visibility<'t> {
        let micro_ops = involved.iter().flat_map(|&transaction| transactions.micro_ops(transaction));
        let (mut appends, mut reads) = (Vec::new(), Vec::new());
        for key in sorted(micro_ops.map(|micro_op| micro_op.key)) {
            for (all, of_key) in [&mut appends, &mut reads].into_iter().zip(places(transactions, key)) {
                all.extend(
                    of_key.into_iter().filter(|place| involved.binary_search(&place.transaction).is_ok()),
                );
            }
        }
        let by_transaction = |places| group(transactions.len(), places, |place| place.transaction);
        let by_key = |places| group(transactions.keys.len(), places, |place| place.key);
        Visibility {
            transactions,
            involved,
            appends: by_transaction(&appends),
            reads: by_transaction(&reads),
            appends_to: by_key(&appends),
            reads_of: by_key(&reads),
        }
    }

    fn process(&self, transaction: u32) -> u64 {
        self.transactions.operation(transaction).process
    }

    /// The first violation of read atomic: why a writer is visible to a reader, and the edge back.
    pub(super) fn fractured_read(&self) -> Option<Vec<CycleEdge>> {
        let mut own: HashMap<(u64, u32), Place> = HashMap::new();
        // The last reader that each writer was compared with.
        let mut compared = vec![u32::MAX; self.transactions.len()];
        for &reader in self.involved {
            let (reads, process) = (self.reads.get(reader), self.process(reader));
            let misses = |append: &&Place| {
                let shortest = reads.get(reads.partition_point(|read| read.key < append.key));
                shortest.is_some_and(|read| read.key == append.key && read.position <= append.position)
            };
            let cycle = |missed: &Place, kind, key| {
                vec![CycleEdge { from: missed.transaction, kind, key }, edge_back(reader, missed)]
            };
            for read in reads {
                if let Some(missed) = own.get(&(process, read.key)).filter(misses) {
                    return Some(cycle(missed, EdgeKind::Process, NO_KEY));
                }
                for seen in
                    self.appends_to.get(read.key).iter().take_while(|append| append.position < read.position)
                {
                    if std::mem::replace(&mut compared[seen.transaction as usize], reader) != reader
                        && let Some(missed) = self.appends.get(seen.transaction).iter().find(misses)
                    {
                        return Some(cycle(missed, EdgeKind::Wr, read.key));
                    }
                }
            }
            own.extend(self.appends.get(reader).iter().map(|append| ((process, append.key), *append)));
        }
        None
    }

    /// A violation of causal consistency: the chain by which a writer is visible to a reader, and the edge back. The time is linear for
    /// each process. When it runs out, the remaining processes are skipped.
    pub(super) fn missed_cause(&self, out_of_time: &dyn Fn() -> bool) -> Option<Vec<CycleEdge>> {
        let sessions =
            ordered(self.involved.iter().map(|&transaction| (self.process(transaction), transaction)));
        let sessions = || sessions.chunk_by(|one, other| one.0 == other.0);
        let mut flood = Flood {
            visibility: self,
            next: vec![None; self.transactions.len()],
            reached: vec![(0, None); self.transactions.len()],
            unreached: vec![(0, 0); self.transactions.keys.len()],
            round: 0,
        };
        for pair in sessions().flat_map(|session| session.windows(2)) {
            flood.next[pair[0].1 as usize] = Some(pair[1].1);
        }
        sessions().take_while(|_| !out_of_time()).find_map(|session| flood.missed(session))
    }
}

fn edge_back(reader: u32, missed: &Place) -> CycleEdge {
    CycleEdge { from: reader, kind: EdgeKind::Rw, key: missed.key }
}

/// Finds the transactions to which those of one process are visible. Each process has a round.
struct Flood<'v, 't> {
    visibility: &'v Visibility<'t>,
    /// The next transaction of the same process.
    next: Vec<Option<u32>>,
    /// The last round that reached each transaction, and by which edge.
    reached: Vec<(u32, Option<CycleEdge>)>,
    /// The last round that reached reads of each key, and how many of the shortest reads it has not reached.
    unreached: Vec<(u32, usize)>,
    round: u32,
}

impl Flood<'_, '_> {
    /// A chain to a read that misses an append of this process. Later transactions come first: who sees one also sees all before it.
    fn missed(&mut self, session: &[(u64, u32)]) -> Option<Vec<CycleEdge>> {
        let Visibility { appends, reads, .. } = self.visibility;
        let own = ordered(session.iter().flat_map(|&(_, transaction)| appends.get(transaction)).copied());
        let first = own.iter().map(|append| append.transaction).min()?;
        self.round += 1;
        for &(_, source) in session.iter().rev().take_while(|&&(_, source)| source >= first) {
            let missed_by = |read: &Place| {
                let from =
                    own.partition_point(|append| (append.key, append.position) < (read.key, read.position));
                own.get(from).filter(|append| append.key == read.key && append.transaction <= source)
            };
            let mut queue = VecDeque::new();
            self.spread(source, &mut queue);
            while let Some(reader) = queue.pop_front() {
                if let Some(missed) = reads.get(reader).iter().find_map(missed_by) {
                    return Some(self.chain(missed, source, reader));
                }
                self.spread(reader, &mut queue);
            }
        }
        None
    }

    /// Queues the transactions to which `from` is directly visible, unless they were reached before.
    fn spread(&mut self, from: u32, queue: &mut VecDeque<u32>) {
        let round = self.round;
        let mut reach = |to: u32, kind, key| {
            if self.reached[to as usize].0 != round {
                self.reached[to as usize] = (round, Some(CycleEdge { from, kind, key }));
                queue.push_back(to);
            }
        };
        if let Some(next) = self.next[from as usize] {
            reach(next, EdgeKind::Process, NO_KEY);
        }
        for append in self.visibility.appends.get(from) {
            let reads = self.visibility.reads_of.get(append.key);
            let (last_round, unreached) = self.unreached[append.key as usize];
            let reads = if last_round == round { &reads[..unreached] } else { reads };
            let shorter = reads.partition_point(|read| read.position <= append.position);
            reads[shorter..].iter().for_each(|read| reach(read.transaction, EdgeKind::Wr, append.key));
            self.unreached[append.key as usize] = (round, shorter);
        }
    }

    fn chain(&self, missed: &Place, source: u32, reader: u32) -> Vec<CycleEdge> {
        let (mut edges, mut at) = (vec![edge_back(reader, missed)], reader);
        while at != source {
            let edge = self.reached[at as usize].1.expect("it was reached from the source");
            edges.push(edge);
            at = edge.from;
        }
        if missed.transaction != source {
            edges.push(CycleEdge { from: missed.transaction, kind: EdgeKind::Process, key: NO_KEY });
        }
        edges.dedup_by(|earlier, later| {
            let is_one_step = earlier.kind == EdgeKind::Process && later.kind == EdgeKind::Process;
            later.from = if is_one_step { earlier.from } else { later.from };
            is_one_step
        });
        edges.reverse();
        edges
    }
}
