//! Compares the isolation levels below serializability with their definitions, tried by brute force on small random histories.
//!
//! `HISTORIES=1000000 cargo test --release -p rafture-checker isolation_definitions::` sets the number of histories.

use rafture_checker::check::{Limits, Question, check};
use rafture_checker::consistency::Consistency;
use rafture_checker::history::EventKind;
use rafture_checker::models::ModelKind;
use rafture_checker::verdict::Verdict;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::claims::repeat_values;
use crate::database::{GeneratedHistory, Isolation, MicroOp, Shape, Transaction, generated};
use crate::transactions::{mutate, shape};

#[test]
fn small_histories_have_the_verdict_of_the_definition() {
    let histories = std::env::var("HISTORIES").ok().and_then(|text| text.parse().ok()).unwrap_or(12_000u64);
    let seed = std::env::var("SEED").ok().and_then(|text| text.parse().ok()).unwrap_or(20_261_226);
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let (mut invalid, mut hidden) = ([0; LEVELS.len()], 0);
    for number in 0..histories {
        // Concurrent transactions that read from their start and are never aborted have write skews with writes that nobody read.
        let skewed = Shape {
            isolation: Isolation::SnapshotReads,
            clients: 4,
            keys: 3,
            micro_ops_max: 4,
            ..shape(&mut random)
        };
        let shape = if random.random() { skewed } else { shape(&mut random) };
        let mut made =
            generated(&Shape { transactions: shape.transactions.min(5), ..shape }, random.random());
        for _ in 0..random.random_range(0..2) {
            mutate(&mut random, &mut made.transactions);
        }
        if number % 4 == 0 {
            made = with_chain(&mut random);
        }
        if !made.lists && number % 5 == 0 {
            repeat_values(&mut made);
        }
        let (history, model) =
            (made.history(), if made.lists { ModelKind::Append } else { ModelKind::RwRegister });
        for (at, &consistency) in
            LEVELS.iter().enumerate().filter(|&(at, _)| made.lists || at < SNAPSHOT_LEVELS)
        {
            let question = Question { consistency, ..Question::strongest(model) };
            let outcome = check(&history, &question, &Limits::NONE).expect("transactions of this model");
            let holds = Definition { made: &made, consistency }.holds(&mut Vec::new());
            let expected = if holds { Verdict::Valid } else { Verdict::Invalid };
            assert_eq!(
                outcome.verdict, expected,
                "history {number}, seed {seed}, {consistency}: {made:#?}\n{outcome:#?}"
            );
            invalid[at] += u64::from(!holds);
            hidden += u64::from(made.lists && at == 0 && outcome.anomalies.contains_key("no snapshots"));
        }
    }
    println!("{invalid:?} invalid, {hidden} of them only by appends that nobody read");
    assert!(invalid.iter().all(|&invalid| invalid > histories / 50) && hidden > histories / 2000);
    assert!(invalid[4] > invalid[3] + histories / 1000, "some histories are read atomic and not causal");
}

/// A serial history in which each transaction reads one list and appends to one, and a last one reads two. One read lacks its last
/// element, so the writer may be visible to it only through others.
fn with_chain(random: &mut ChaCha8Rng) -> GeneratedHistory {
    let shape = Shape {
        lists: true,
        isolation: Isolation::Serializable,
        transactions: 4,
        crashes: 0.0,
        ..shape(random)
    };
    let mut made = generated(&shape, random.random());
    let mut lists = [const { Vec::new() }; 3];
    for (transaction, value) in made.transactions.iter_mut().zip(1..) {
        transaction.micro_ops = Vec::from([None, (value < 4).then_some(value)].map(|written| {
            let key = random.random_range(0..lists.len());
            let seen = if written.is_none() { lists[key].clone() } else { Vec::new() };
            lists[key].extend(written);
            MicroOp { key: key as u64, written, seen }
        }));
    }
    made.transactions[random.random_range(2..4)].micro_ops[0].seen.pop();
    made
}

const LEVELS: [Consistency; 5] = [
    Consistency::SnapshotIsolation,
    Consistency::StrongSessionSnapshotIsolation,
    Consistency::StrongSnapshotIsolation,
    Consistency::ReadAtomic,
    Consistency::Causal,
];

/// These come first. Of the others, `session_definitions` has those of registers.
const SNAPSHOT_LEVELS: usize = 3;

/// There is an order of commits, and each transaction reads what some of those before it wrote. The level says which these may be.
struct Definition<'m> {
    made: &'m GeneratedHistory,
    consistency: Consistency,
}

/// A transaction that has committed, and the set of those that were visible to it.
type Commit = (usize, u32);

impl Definition<'_> {
    fn holds(&self, order: &mut Vec<Commit>) -> bool {
        let all = &self.made.transactions;
        let left: Vec<usize> =
            (0..all.len()).filter(|&at| order.iter().all(|commit| commit.0 != at)).collect();
        if left.iter().all(|&at| all[at].kind != EventKind::Ok) {
            return true;
        }
        for at in left.into_iter().filter(|&at| all[at].kind != EventKind::Fail) {
            // To see less is never worse for those that follow.
            let fitting = (0..1u32 << all.len())
                .filter(|&visible| self.may_see(order, at, visible) && self.reads_fit(order, at, visible));
            if let Some(visible) = fitting.min_by_key(|visible| visible.count_ones()) {
                order.push((at, visible));
                if self.holds(order) {
                    return true;
                }
                order.pop();
            }
        }
        false
    }

    fn may_see(&self, order: &[Commit], at: usize, visible: u32) -> bool {
        let (all, sees) = (&self.made.transactions, |other: usize| visible & 1 << other != 0);
        let seen = || order.iter().filter(|commit| sees(commit.0));
        let must_be_seen = |other: &Transaction| {
            let is_earlier = other.kind == EventKind::Ok && other.completed < all[at].invoked;
            match self.consistency {
                Consistency::SnapshotIsolation => false,
                Consistency::StrongSnapshotIsolation => is_earlier,
                _ => is_earlier && other.process == all[at].process,
            }
        };
        if seen().count() != visible.count_ones() as usize
            || (0..all.len()).any(|other| must_be_seen(&all[other]) && !sees(other))
        {
            return false;
        }
        match self.consistency {
            Consistency::ReadAtomic => true,
            Consistency::Causal => seen().all(|commit| commit.1 & !visible == 0),
            // A snapshot is a prefix of the commits, and has all earlier writers of the same keys.
            _ => {
                let conflicts =
                    |other: usize| keys(&all[other]).any(|key| keys(&all[at]).any(|own| own == key));
                order
                    .iter()
                    .skip_while(|commit| sees(commit.0))
                    .all(|commit| !sees(commit.0) && !conflicts(commit.0))
            }
        }
    }

    fn reads_fit(&self, order: &[Commit], at: usize, visible: u32) -> bool {
        let all = &self.made.transactions;
        let own = &all[at].micro_ops;
        let fits = |read: usize| {
            let values = |transaction: usize, until: usize| {
                let before = all[transaction].micro_ops.iter().take(until);
                before.filter(move |other| other.key == own[read].key).filter_map(|other| other.written)
            };
            let written = |among: u32| -> Vec<u64> {
                order
                    .iter()
                    .filter(|commit| among & 1 << commit.0 != 0)
                    .flat_map(|commit| values(commit.0, usize::MAX))
                    .collect()
            };
            let list: Vec<u64> = written(visible).into_iter().chain(values(at, read)).collect();
            // A list has one history: what a read has of others is its beginning.
            if self.made.lists {
                list == own[read].seen && written(u32::MAX).starts_with(&written(visible))
            } else {
                list.last() == own[read].seen.last()
            }
        };
        all[at].kind != EventKind::Ok || (0..own.len()).filter(|&read| own[read].written.is_none()).all(fits)
    }
}

fn keys(transaction: &Transaction) -> impl Iterator<Item = u64> {
    transaction.micro_ops.iter().filter(|micro_op| micro_op.written.is_some()).map(|micro_op| micro_op.key)
}
