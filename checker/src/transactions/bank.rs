//! Jepsen's `bank` workload: transfers move money between accounts, a read returns all balances, and their sum must not change.
//!
//! If two reads have different sums, money appeared or disappeared, or one of them is not from one point in time.
//! `balances` also compares
//! each balance with the transfers. The checker does not search for an order of all transfers.

use std::collections::BTreeMap;

use hashbrown::HashMap;

use super::anomalies::Anomalies;
use super::explain::failure;
use super::{Found, balances};
use crate::counterexample::Counterexample;
use crate::describe::Describer;
use crate::history::{Datum, History, Operation, Outcome};
use crate::isolation::IsolationAnomaly;
use crate::question::ShapeError;

/// Finds reads with a wrong sum, and negative balances unless they are allowed.
pub(super) fn find(history: &History, allows_negative: bool) -> Result<Found, ShapeError> {
    let (mut reads, mut accounts) = (Vec::new(), 0);
    for operation in &history.operations {
        let wrong = |message: String| ShapeError { line: operation.line(), message };
        match history.f(operation) {
            "transfer" => {}
            "read" if operation.outcome != Outcome::Ok => {}
            "read" => {
                let balances = read_balances(history, operation).map_err(wrong)?;
                accounts = accounts.max(balances.len());
                reads.push((operation, balances));
            }
            f => {
                let hint = "it has `transfer` and `read`";
                return Err(wrong(format!("the model `bank` has no operation `{f}` (hint: {hint})")));
            }
        }
    }
    let sum = |balances: &BTreeMap<String, i64>| {
        balances.values().fold(0i64, |sum, &balance| sum.saturating_add(balance))
    };
    let totals: Vec<(&Operation, i64)> =
        reads.iter().map(|(operation, balances)| (*operation, sum(balances))).collect();
    let right = right_total(history, &totals);
    let mut anomalies = Anomalies::default();
    for (at, (operation, balances)) in reads.iter().enumerate() {
        if let Some(right) = right.filter(|&right| right != totals[at].1) {
            anomalies.add(IsolationAnomaly::WrongTotal, || wrong_total(history, &totals, at, right));
        }
        if let Some(balance) = balances.values().find(|&&balance| balance < 0 && !allows_negative) {
            anomalies.add(IsolationAnomaly::NegativeBalance, || {
                let describer = Describer::of(history, std::iter::once(*operation));
                let (client, when) = (describer.client(operation), describer.when(operation));
                let sentence = format!("{client} read a balance of {balance}{when}");
                failure(history, IsolationAnomaly::NegativeBalance, [*operation].into_iter(), sentence)
            });
        }
    }
    if let Some((account, pair)) = balances::contradiction(history, &reads).filter(|_| history.is_timed()) {
        anomalies.add(IsolationAnomaly::WrongBalance, || {
            let describer = Describer::of(history, pair.iter().map(|&at| reads[at].0));
            let [one, other] = pair.map(|at| {
                let (operation, balances) = &reads[at];
                let balance = balances.get(&account).copied().unwrap_or(0);
                let (client, when) = (describer.client(operation), describer.when(operation));
                format!("{client} read {account} = {balance}{when}")
            });
            let sentence =
                format!("{one}, and {other}, but the transfers before these reads do not fit both");
            let operations = balances::involved(history, Some(&account), pair.map(|at| reads[at].0));
            failure(history, IsolationAnomaly::WrongBalance, operations.into_iter(), sentence)
        });
    }
    Ok(Found::of(anomalies, "balances", accounts, None))
}

/// The sum that the bank began with. The first read has it, unless a transfer was under way: then the first sum that is read twice is more
/// likely. Most reads need not have it, because money that is lost stays lost.
fn right_total(history: &History, totals: &[(&Operation, i64)]) -> Option<i64> {
    let &(first, total) = totals.first()?;
    let overlaps = |transfer: &Operation| {
        let is_over = transfer.outcome == Outcome::Ok && transfer.completed_at() < Some(first.invoked_at);
        balances::may_have_moved(history, transfer)
            && !is_over
            && Some(transfer.invoked_at) < first.completed_at()
    };
    let mut counts: HashMap<i64, usize> = HashMap::new();
    totals.iter().for_each(|&(_, total)| *counts.entry(total).or_default() += 1);
    let repeated = totals.iter().map(|&(_, total)| total).find(|total| counts[total] > 1);
    Some(repeated.filter(|_| history.operations.iter().any(overlaps)).unwrap_or(total))
}

/// The evidence for the first read with a wrong sum: the closest read with the right one, and the transfers between them.
fn wrong_total(history: &History, totals: &[(&Operation, i64)], wrong: usize, right: i64) -> Counterexample {
    let mut closest = (0..wrong).rev().chain(wrong..totals.len());
    let good = closest.find(|&at| totals[at].1 == right).expect("a read has the right sum");
    let reads = [wrong.min(good), wrong.max(good)].map(|at| totals[at].0);
    let describer = Describer::of(history, reads.into_iter());
    let [culprit, other] = [wrong, good].map(|at| {
        let (read, total) = totals[at];
        (describer.client(read), format!("the sum {total}{}", describer.when(read)))
    });
    let sentence =
        format!("{} read balances with {}, but {} read {}", culprit.0, culprit.1, other.0, other.1);
    let mut failure = failure(
        history,
        IsolationAnomaly::WrongTotal,
        balances::involved(history, None, reads).into_iter(),
        sentence,
    );
    for operation in &mut failure.operations {
        operation.culprit = operation.index == Some(totals[wrong].0.invoked_at);
    }
    failure
}

/// The balances of a read: a map from accounts to balances, or a list. An account without a balance has 0.
fn read_balances(history: &History, operation: &Operation) -> Result<BTreeMap<String, i64>, String> {
    let (values, result) = (&history.values, operation.result);
    let items: Vec<(String, Datum)> = match (values.as_map(result), values.as_list(result)) {
        (Some(pairs), _) => {
            let pairs = pairs.as_chunks::<2>().0.iter();
            pairs.map(|&[account, balance]| (values.key_name(account), balance)).collect()
        }
        (None, Some(items)) => {
            items.iter().zip(0..).map(|(&balance, account)| (format!("{account}"), balance)).collect()
        }
        (None, None) => {
            return Err(format!("a read of the bank is a map of balances, not `{}`", values.to_json(result)));
        }
    };
    let balance = |item: &Datum| match item.is_null() {
        true => Ok(0),
        false => item.as_integer().ok_or_else(|| format!("`{}` is not a balance", values.to_json(*item))),
    };
    items.into_iter().map(|(account, item)| Ok((account, balance(&item)?))).collect()
}
