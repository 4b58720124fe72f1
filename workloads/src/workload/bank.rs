//! `bank`: transfers between accounts, and reads of all accounts. The sum of all balances is always 0.
//!
//! What a bug looks like in a history:
//! - wrong total: a read saw only half of a transfer, or half of it was lost;
//! - wrong balance: two reads do not fit the transfers between them.

use rafture_checker::models::ModelKind;
use rand::RngExt;
use serde_json::{Value, json};

use super::Chooser;
use super::definition::{Definition, Ending, stateless};
use crate::operation::{Access, Operation, Step};

const ACCOUNTS: usize = 6;

pub(super) fn new() -> Definition {
    Definition {
        name: "bank",
        summary: "transfers between accounts, whose sum must not change",
        model: ModelKind::BankOverdraft,
        operations: &["transfer", "read"],
        generator: stateless(next),
        ending: Ending::with(|_| vec![read_all()]),
    }
}

fn next(choose: &mut Chooser) -> Operation {
    if choose.reads_only || choose.random.random_bool(0.5) {
        return read_all();
    }
    let from = choose.random.random_range(0..ACCOUNTS);
    let to = (from + choose.random.random_range(1..ACCOUNTS)) % ACCOUNTS;
    let amount = choose.random.random_range(1..6);
    let add = |account, number| Step { key: name(account), access: Access::Add(number) };
    let value = json!({ "from": name(from), "to": name(to), "amount": amount });
    Operation::of_several("transfer", value, vec![add(from, -amount), add(to, amount)])
}

fn name(account: usize) -> String {
    format!("a{account}")
}

fn read_all() -> Operation {
    let read = |account| Step { key: name(account), access: Access::Read };
    let steps = (0..ACCOUNTS).map(read).collect();
    Operation::of_several("read", Value::Null, steps).returning(|operation, results| {
        // An account that was never used has no balance yet.
        let balance = |balance: Value| if balance.is_null() { 0.into() } else { balance };
        let names = operation.steps.iter().map(|step| step.key.clone());
        names.zip(results.into_iter().map(balance)).collect()
    })
}
