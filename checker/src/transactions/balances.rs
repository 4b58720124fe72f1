//! Whether each balance that a read of the bank returned fits the transfers before it.
//!
//! A read sees all transfers that completed before it was invoked, and any of those that it overlaps. So each read limits what an account
//! can have held at first. If two reads leave no common amount, one of them is not from one point in time.

use std::collections::BTreeMap;

use crate::history::{History, Operation, Outcome};
use crate::sorting::{SharedSort, inserted};

/// The transfers of one account, as prefix sums of what they added and took.
#[derive(Default)]
struct Account {
    /// By invocation: all transfers that may have happened.
    possible: Vec<(u32, Amounts)>,
    /// By completion: those that succeeded.
    certain: Vec<(u32, Amounts)>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Amounts {
    added: i64,
    taken: i64,
}

/// The sums of all entries before `position`.
fn before(sums: &[(u32, Amounts)], position: u32) -> Amounts {
    let count = sums.partition_point(|&(at, _)| at < position);
    count.checked_sub(1).map_or(Amounts::default(), |last| sums[last].1)
}

fn add_up(sums: &mut [(u32, Amounts)]) {
    sums.order_by_key(|&(at, _)| at);
    let mut total = Amounts::default();
    for (_, amounts) in sums {
        total.added = total.added.saturating_add(amounts.added);
        total.taken = total.taken.saturating_add(amounts.taken);
        *amounts = total;
    }
}

/// Two reads of an account that the transfers between them do not explain, by their places in `reads`. Accounts that a read leaves out
/// are empty. `None` if there are no such reads, or if a transfer does not say how much it moved.
pub(super) fn contradiction(
    history: &History,
    reads: &[(&Operation, BTreeMap<String, i64>)],
) -> Option<(String, [usize; 2])> {
    let named = reads.iter().flat_map(|(_, balances)| balances.keys());
    let mut accounts: BTreeMap<String, Account> =
        inserted(named.map(|name| (name.clone(), Account::default())));
    let transfers = history.operations.iter().filter(|operation| may_have_moved(history, operation));
    for operation in transfers {
        let (from, to, amount) = transfer(history, operation)?;
        let gained = Amounts { added: amount.max(0), taken: (-amount).max(0) };
        let lost = Amounts { added: gained.taken, taken: gained.added };
        for (name, amounts) in [(from, lost), (to, gained)] {
            let account = accounts.entry(name).or_default();
            account.possible.push((operation.invoked_at, amounts));
            if let Some(completed_at) = operation.completed_at().filter(|_| operation.outcome == Outcome::Ok)
            {
                account.certain.push((completed_at, amounts));
            }
        }
    }
    for (name, account) in &mut accounts {
        add_up(&mut account.possible);
        add_up(&mut account.certain);
        // What the account can have held at first: at least and at most, each with the read that says so.
        let (mut least, mut most) = ((i64::MIN, 0), (i64::MAX, 0));
        for ((read, balances), at) in reads.iter().zip(0..) {
            let balance = balances.get(name).copied().unwrap_or(0);
            let certain = before(&account.certain, read.invoked_at);
            let possible = before(&account.possible, read.completed_at().unwrap_or(u32::MAX));
            let first = |added: i64, taken: i64| balance.saturating_sub(added).saturating_add(taken);
            least = least.max((first(possible.added, certain.taken), at));
            most = most.min((first(certain.added, possible.taken), at));
        }
        if least.0 > most.0 {
            return Some((name.clone(), [least.1.min(most.1), least.1.max(most.1)]));
        }
    }
    None
}

/// Whether the operation is a transfer that did not fail.
pub(super) fn may_have_moved(history: &History, operation: &Operation) -> bool {
    history.f(operation) == "transfer" && operation.outcome != Outcome::Fail
}

/// Two reads, and the transfers between them of an account or of all, in order of invocation.
pub(super) fn involved<'h>(
    history: &'h History,
    account: Option<&str>,
    reads: [&'h Operation; 2],
) -> Vec<&'h Operation> {
    let [from, until] = reads.map(|read| read.invoked_at);
    let of_account = |operation: &&Operation| {
        let touches = |account| {
            transfer(history, operation).is_some_and(|(from, to, _)| from == account || to == account)
        };
        may_have_moved(history, operation)
            && (from..until).contains(&operation.invoked_at)
            && account.is_none_or(touches)
    };
    let mut involved: Vec<&Operation> =
        history.operations.iter().filter(of_account).take(SHOWN_MAX).collect();
    involved.extend(reads);
    involved.order_by_key(|operation| operation.invoked_at);
    involved
}

/// At most this many transfers are evidence for a wrong balance.
const SHOWN_MAX: usize = 10;

/// From which account to which, and how much.
fn transfer(history: &History, operation: &Operation) -> Option<(String, String, i64)> {
    let values = &history.values;
    let pairs = values.as_map(operation.argument)?.as_chunks::<2>().0;
    let field = |name: &str| {
        let pair = pairs.iter().find(|pair| values.as_text(pair[0]) == Some(name))?;
        Some(pair[1])
    };
    let amount = field("amount")?.as_integer()?;
    Some((values.key_name(field("from")?), values.key_name(field("to")?), amount))
}
