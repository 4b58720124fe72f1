//! Searches for an order that explains transactions on registers: for serializability and for snapshot isolation.
//!
//! The dependency graph has only a part of the version order of registers, so it can miss a violation. This search misses none.
//!
//! A transaction has two events: at its snapshot it reads, at its commit it writes. A serial order has both together. Under snapshot
//! isolation, other transactions may commit between them, unless they write the same register (Berenson et al. 1995).
//!
//! The search begins with the order of the completions, and replays it. If a read finds a wrong value, another write stands between the
//! read and its writer. That write must come before the writer or after the read (Papadimitriou 1979). The search chooses one of the two
//! edges, and replays the part that has moved. An order counts only when its replay has reached the end.
//!
//! If both edges close a cycle, the search goes back to the latest choice that is part of these cycles (Prosser 1993). So it never tries
//! the choices of independent parts in combination. Its time is nearly linear for most histories, and exponential in the worst case.

use super::anomalies::Level;
use super::micro_ops::Transactions;
use super::precedence::Precedence;
use crate::history::{Datum, Outcome};
use crate::isolation::{CycleOrder, IsolationLevel};
use crate::lists::{Lists, sorted};
use crate::models::Numbering;
use crate::sorting::ordered;

/// What a search found.
#[derive(Debug, PartialEq)]
pub(super) enum SearchResult {
    /// The transactions that may have committed, in the order of their commits.
    Order(Vec<u32>),
    /// There is no order.
    NoOrder,
    /// The search stopped at a limit.
    Unclear,
}

/// A transaction that a search considers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Member {
    pub(super) transaction: u32,
    /// Whether its reads need no explanation.
    pub(super) only_writes: bool,
}

/// How long a search may take.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Effort {
    /// No verdict depends on the search.
    Brief,
    /// Another search follows if this one finds no order.
    Guess,
    Full,
}

impl Effort {
    /// A step takes a few nanoseconds.
    fn steps(self, transactions: usize) -> usize {
        match self {
            Effort::Brief => 1_000_000 + 1000 * transactions,
            Effort::Guess => 100_000_000 + 10_000 * transactions,
            Effort::Full => 1_000_000_000 + 10_000 * transactions,
        }
    }
}

/// The clock is read once in this many steps.
const STEPS_PER_CHECK: usize = 1 << 14;

/// Each possible writer of a read counts as this many steps, which limits the memory for values that are written again and again.
const STEPS_PER_WRITER: usize = 64;

/// The transaction that has written the initial values. The others are numbered in order of completion.
const INITIAL: u32 = 0;

/// Searches for an order of these transactions.
pub(super) fn find(
    (transactions, initial): (&Transactions<'_>, Datum),
    members: &[Member],
    (level, effort): (Level, Effort),
    out_of_time: &dyn Fn() -> bool,
) -> SearchResult {
    let Some(problem) = Problem::of(transactions, initial, members, level) else {
        return SearchResult::NoOrder;
    };
    let search = |has_timely_writes: bool, effort: Effort| {
        let (events, edges) = problem.edges(transactions, level.1, has_timely_writes);
        let Some(precedence) = Precedence::of(events, &edges) else {
            return SearchResult::NoOrder;
        };
        drop(edges);
        let search = Search {
            spans: problem.spans(transactions, &precedence),
            current: problem.initial.iter().map(|&version| (INITIAL, version)).collect(),
            assigned: hashbrown::HashMap::new(),
            problem: &problem,
            precedence,
            choices: Vec::new(),
            replayed: 0,
            replaced: Vec::new(),
        };
        search.run(effort.steps(members.len()), out_of_time)
    };
    // Most systems commit their writes in real time, even if their reads are stale. To assume that spares the search many wrong choices.
    if level.1 != CycleOrder::Realtime
        && transactions.history.is_timed()
        && let found @ SearchResult::Order(_) = search(true, effort.min(Effort::Guess))
    {
        return found;
    }
    search(false, effort)
}

/// A register and one of its values, both by number. No two registers have a version with the same number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Access {
    key: u32,
    version: u32,
}

struct Problem {
    /// The number in the history of each transaction after [`INITIAL`].
    numbers: Vec<u32>,
    /// What each transaction read of other transactions.
    reads: Lists<Access>,
    /// The last write of each transaction to each register.
    writes: Lists<Access>,
    /// The transactions that wrote each version.
    writers: Lists<u32>,
    /// The first version of each register.
    initial: Vec<u32>,
    /// The number of events of a transaction: 1 if its snapshot is its commit, else 2.
    width: u32,
}

impl Problem {
    /// `None` if a transaction contradicts itself.
    fn of(
        transactions: &Transactions<'_>,
        initial: Datum,
        members: &[Member],
        level: Level,
    ) -> Option<Problem> {
        let members =
            members.iter().filter(|member| transactions.outcome(member.transaction) != Outcome::Fail);
        let members = ordered(members.map(|&member| (completion(transactions, member.transaction), member)));
        let (mut keys, mut versions) = (Numbering::default(), Numbering::default());
        let (mut reads, mut writes) = (Lists::<Access>::default(), Lists::<Access>::default());
        reads.end();
        writes.end();
        for (_, member) in &members {
            for micro_op in transactions.micro_ops(member.transaction) {
                if micro_op.is_read && member.only_writes {
                    continue;
                }
                let key = keys.number(micro_op.key);
                let access = Access { key, version: versions.number((key, micro_op.value)) };
                let own = writes.last().iter_mut().find(|write| write.key == key);
                match (micro_op.is_read, own, reads.last().iter().find(|read| read.key == key)) {
                    (false, Some(own), _) => *own = access,
                    (false, None, _) => writes.push(access),
                    (true, Some(&mut known), _) | (true, None, Some(&known)) => {
                        (known == access).then_some(())?;
                    }
                    (true, None, None) => reads.push(access),
                }
            }
            reads.end();
            writes.end();
        }
        let initial =
            Vec::from_iter((0..keys.values().len() as u32).map(|key| versions.number((key, initial))));
        let of = |writer: u32| writes.get(writer).iter().map(move |write| (write.version, writer));
        let written = initial.iter().map(|&version| (version, INITIAL));
        let writers =
            Lists::group(versions.values().len(), written.chain((0..writes.len() as u32).flat_map(of)));
        // The writer of a value may be missing in an excerpt. Then the read says nothing.
        let mut known = Lists::default();
        for reader in 0..reads.len() as u32 {
            for &read in reads.get(reader) {
                match writers.get(read.version) {
                    [] if transactions.history.is_excerpt => {}
                    writers if writers.iter().all(|&writer| writer == reader) => return None,
                    _ => known.push(read),
                }
            }
            known.end();
        }
        let numbers = members.iter().map(|(_, member)| member.transaction).collect();
        let width = if level.0 == IsolationLevel::Serializable { 1 } else { 2 };
        Some(Problem { numbers, reads: known, writes, writers, initial, width })
    }

    fn snapshot(&self, transaction: u32) -> u32 {
        transaction * self.width
    }

    fn commit(&self, transaction: u32) -> u32 {
        (transaction + 1) * self.width - 1
    }

    /// The number of events, and the edges that every order has. Nothing must follow a transaction with unknown outcome, unless it was
    /// read. So it stays at the end, where it has no effect.
    ///
    /// `has_timely_writes` adds real time among the commits that write.
    fn edges(
        &self,
        transactions: &Transactions<'_>,
        order: CycleOrder,
        has_timely_writes: bool,
    ) -> (usize, Vec<(u32, u32)>) {
        let (mut edges, mut latest) = (Vec::new(), hashbrown::HashMap::new());
        // Real time is a chain of junctions, one for each completion.
        let (junctions, mut completions) = (self.snapshot(self.reads.len() as u32), Vec::new());
        for (&number, at) in self.numbers.iter().zip(1..) {
            let (snapshot, commit, operation) =
                (self.snapshot(at), self.commit(at), transactions.operation(number));
            edges.extend((snapshot != commit).then_some((snapshot, commit)));
            if order == CycleOrder::Process {
                // An operation with unknown outcome is the last one of its client.
                edges.extend(latest.insert(operation.process, commit).map(|before| (before, snapshot)));
            }
            let timely = match order {
                CycleOrder::Realtime => Some(snapshot),
                _ => (has_timely_writes && !self.writes.get(at).is_empty()).then_some(commit),
            };
            if let Some(event) = timely {
                let done = completions.partition_point(|&completed| completed < operation.invoked_at) as u32;
                edges.extend((done > 0).then(|| (junctions + done - 1, event)));
                let junction = junctions + completions.len() as u32;
                edges.extend((junction > junctions).then(|| (junction - 1, junction)));
                edges.push((commit, junction));
                completions.push(completion(transactions, number));
            }
            for read in self.reads.get(at) {
                if let &[writer] = self.writers.get(read.version) {
                    edges.push((self.commit(writer), snapshot));
                }
            }
        }
        (junctions as usize + completions.len(), edges)
    }

    /// When each transaction has probably committed: after its invocation, and before it or one of its readers completed. Only the order
    /// in which choices are tried depends on these times.
    fn spans(&self, transactions: &Transactions<'_>, first: &Precedence) -> Vec<(i64, i64)> {
        let span = |(&number, at): (&u32, u32)| match transactions.history.is_timed() {
            true => {
                (transactions.operation(number).invoked_at.into(), completion(transactions, number).into())
            }
            false => (first.place(self.commit(at)).into(), first.place(self.commit(at)).into()),
        };
        let mut spans: Vec<(i64, i64)> =
            [(-1, -1)].into_iter().chain(self.numbers.iter().zip(1..).map(span)).collect();
        for reader in (0..spans.len()).rev() {
            for read in self.reads.get(reader as u32) {
                if let &[writer] = self.writers.get(read.version) {
                    spans[writer as usize].1 = spans[writer as usize].1.min(spans[reader].1);
                }
            }
        }
        spans
    }
}

/// The position of the completion; `u32::MAX` if the outcome is unknown.
fn completion(transactions: &Transactions<'_>, transaction: u32) -> u32 {
    let operation = transactions.operation(transaction);
    operation.completed_at().filter(|_| operation.outcome == Outcome::Ok).unwrap_or(u32::MAX)
}

/// Edges of which every order has one. The choice has the same number as its edge in [`Precedence`].
struct Choice {
    /// The edges that were not tried yet, the likeliest last.
    edges: Vec<(u32, u32)>,
    /// The earlier choices that have made this one necessary, or have excluded its other edges.
    causes: Vec<u32>,
    /// The reader and the register, if the edges lead from the possible writers to that read.
    read: Option<(u32, u32)>,
}

struct Search<'p> {
    problem: &'p Problem,
    precedence: Precedence,
    /// See [`Problem::spans`].
    spans: Vec<(i64, i64)>,
    choices: Vec<Choice>,
    /// For reads with several possible writers: the chosen writer, and the number of that choice.
    assigned: hashbrown::HashMap<(u32, u32), (u32, u32)>,
    /// How many events of the order were replayed.
    replayed: u32,
    /// The last writer of each register after these events, and its version.
    current: Vec<(u32, u32)>,
    /// For each write of these events: its position, its register, and the entry of `current` that it replaced.
    replaced: Vec<(u32, u32, (u32, u32))>,
}

impl Search<'_> {
    fn run(mut self, steps_max: usize, out_of_time: &dyn Fn() -> bool) -> SearchResult {
        let (problem, mut next_check) = (self.problem, 0);
        while let Some(&event) = self.precedence.order().get(self.replayed as usize) {
            self.precedence.steps += 1;
            if self.precedence.steps >= next_check {
                if self.precedence.steps > steps_max || out_of_time() {
                    return SearchResult::Unclear;
                }
                next_check = self.precedence.steps + STEPS_PER_CHECK;
            }
            let Some(choice) = self.replay(event) else { continue };
            if !self.choose(choice) {
                return SearchResult::NoOrder;
            }
        }
        assert!(self.precedence.is_sorted(), "the order respects clients and real time");
        let commits =
            self.precedence.order().iter().filter(|&&event| event == problem.commit(event / problem.width));
        let number = |event: &u32| problem.numbers.get((event / problem.width).checked_sub(1)? as usize);
        SearchResult::Order(commits.filter_map(number).copied().collect())
    }

    /// Carries out the next event. If that is not possible, it returns the ways to change the order.
    fn replay(&mut self, event: u32) -> Option<Choice> {
        let (problem, at) = (self.problem, event / self.problem.width);
        let is_transaction = (at as usize) < problem.reads.len();
        if is_transaction && event == problem.snapshot(at) {
            let is_wrong = |read: &&Access| self.current[read.key as usize].1 != read.version;
            if let Some(&read) = problem.reads.get(at).iter().find(is_wrong) {
                return Some(self.wrong_read(at, read));
            }
        }
        if is_transaction && event == problem.commit(at) {
            let mut writers = problem.writes.get(at).iter().map(|write| self.current[write.key as usize].0);
            let snapshot = self.precedence.place(problem.snapshot(at));
            if let Some(other) =
                writers.find(|&other| self.precedence.place(problem.commit(other)) > snapshot)
            {
                let edges = self.by_chance([self.before(other, at), self.before(at, other)]);
                return Some(Choice { edges, causes: Vec::new(), read: None });
            }
            for &Access { key, version } in problem.writes.get(at) {
                let old = std::mem::replace(&mut self.current[key as usize], (at, version));
                self.replaced.push((self.replayed, key, old));
            }
        }
        self.replayed += 1;
        None
    }

    fn wrong_read(&mut self, reader: u32, Access { key, version }: Access) -> Choice {
        let problem = self.problem;
        let (writer, causes) = match (problem.writers.get(version), self.assigned.get(&(reader, key))) {
            (&[writer], _) => (writer, Vec::new()),
            (_, Some(&(writer, choice))) => (writer, vec![choice]),
            (writers, None) => {
                self.precedence.steps += STEPS_PER_WRITER * writers.len();
                let (invoked, due) = self.spans[reader as usize];
                let distance = |writer: u32| {
                    let (begin, end) = self.spans[writer as usize];
                    (begin > due, (end - invoked).abs())
                };
                let others = writers.iter().filter(|&&writer| writer != reader);
                let nearest = ordered(others.map(|&writer| (distance(writer), writer))).into_iter();
                let edges =
                    nearest.rev().map(|(_, writer)| (problem.commit(writer), problem.snapshot(reader)));
                return Choice { edges: edges.collect(), causes: Vec::new(), read: Some((reader, key)) };
            }
        };
        let other = self.current[key as usize].0;
        let after_read = match problem.writes.get(reader).iter().any(|write| write.key == key) {
            true => self.before(reader, other),
            false => (problem.snapshot(reader), problem.commit(other)),
        };
        let edges = match writer {
            INITIAL => vec![after_read],
            _ => self.by_chance([after_read, self.before(other, writer)]),
        };
        Choice { edges, causes, read: None }
    }

    /// The edge between two transactions that write the same register, and therefore do not overlap.
    fn before(&self, earlier: u32, later: u32) -> (u32, u32) {
        (self.problem.commit(earlier), self.problem.snapshot(later))
    }

    /// The two edges, the likelier one last. That is the `usual` one, unless real time leaves more room for the other. Reads are stale
    /// more often than writes change places.
    fn by_chance(&self, [usual, other]: [(u32, u32); 2]) -> Vec<(u32, u32)> {
        let span = |event: u32| self.spans[(event / self.problem.width) as usize];
        let room = |(from, to): (u32, u32)| span(to).1 - span(from).0;
        if room(other) > room(usual).max(0) { vec![usual, other] } else { vec![other, usual] }
    }

    /// Adds an edge of this choice, or else changes an earlier choice that is a cause. Returns false if nothing is left to change.
    fn choose(&mut self, mut choice: Choice) -> bool {
        loop {
            while let Some((from, to)) = choice.edges.pop() {
                match self.precedence.push(from, to) {
                    Ok(changed) => {
                        self.rewind(changed.unwrap_or(u32::MAX));
                        let source = (from / self.problem.width, self.choices.len() as u32);
                        self.assigned.extend(choice.read.map(|read| (read, source)));
                        self.choices.push(choice);
                        return true;
                    }
                    Err(cycle) => choice.causes.extend(cycle),
                }
            }
            self.precedence.steps += choice.causes.len();
            let mut causes = sorted(choice.causes);
            let Some(latest) = causes.pop() else { return false };
            self.precedence.truncate(latest as usize);
            for read in self.choices[latest as usize..].iter().filter_map(|undone| undone.read) {
                self.assigned.remove(&read);
            }
            choice = self.choices.drain(latest as usize..).next().expect("a cause is an earlier choice");
            choice.causes.extend(causes);
        }
    }

    /// Takes back the events from this position on.
    fn rewind(&mut self, position: u32) {
        self.replayed = self.replayed.min(position);
        while let Some((_, key, old)) = self.replaced.pop_if(|write| write.0 >= position) {
            self.current[key as usize] = old;
        }
    }
}
