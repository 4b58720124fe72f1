//! Operations as commands of the built-in node, and what its replies mean.
//!
//! The client of real nodes and the simulator share this.

use serde_json::{Value, json};

use crate::operation::{Access, Completion, Operation, Step, Unexpected};
use crate::resp::Reply;
use crate::systems::{Attempt, Refusal};

/// The commands for an operation, word by word, as one would type them into `redis-cli`. The reply to the last one is that of
/// the operation: several steps are one transaction.
pub fn commands(operation: &Operation) -> Vec<Vec<String>> {
    match &operation.steps[..] {
        // The token also grows if the lock is held. It only has to be higher than those before.
        [Step { key, access: Access::Acquire(client) }] => {
            let acquire = ["SET", key, &client.to_string(), "NX"].map(str::to_owned).into();
            let token = vec!["INCRBY".into(), format!("{key}-token"), "1".into()];
            vec![vec!["MULTI".into()], acquire, token, vec!["EXEC".into()]]
        }
        [only] => vec![command(only)],
        [Step { key, access: Access::Expect(old) }, Step { key: same, access: Access::Write(new) }]
            if key == same =>
        {
            vec![vec!["SET".into(), key.clone(), new.to_string(), "IFEQ".into(), old.to_string()]]
        }
        steps => {
            let word = |word: &str| vec![word.to_owned()];
            [word("MULTI")].into_iter().chain(steps.iter().map(command)).chain([word("EXEC")]).collect()
        }
    }
}

/// Whether the node has commands for the operation. It compares values only for a single compare-and-set.
pub fn supports(operation: &Operation) -> bool {
    let is_conditional =
        |step: &Step| matches!(step.access, Access::Expect(_) | Access::Acquire(_) | Access::Release(_));
    let is_simple = operation.steps.iter().all(|step| step.access.is_simple());
    let is_single = operation.steps.len() == 1 || is_simple && commands(operation).len() == 1;
    !operation.steps.is_empty() && is_simple && (is_single || !operation.steps.iter().any(is_conditional))
}

fn command(Step { key, access }: &Step) -> Vec<String> {
    let words = |name: &str, arguments: &[String]| {
        [name.to_owned(), key.clone()].into_iter().chain(arguments.iter().cloned()).collect()
    };
    match access {
        Access::Read => words("GET", &[]),
        Access::Write(value) => words("SET", &[value.to_string()]),
        Access::Expect(value) => words("SET", &[value.to_string(), "IFEQ".into(), value.to_string()]),
        Access::Add(number) => words("INCRBY", &[number.to_string()]),
        Access::Insert(element) => words("SADD", &[element.to_string()]),
        Access::Members => words("SMEMBERS", &[]),
        Access::Push(element) => words("RPUSH", &[element.to_string()]),
        Access::Elements(from) => words("LRANGE", &[from.to_string(), "-1".into()]),
        Access::Pop => words("LPOP", &[]),
        Access::Release(client) => words("DELEX", &["IFEQ".into(), client.to_string()]),
        Access::Acquire(_)
        | Access::Lease(..)
        | Access::KeepAlive(_)
        | Access::EndLease(_)
        | Access::Changes(_) => unreachable!("the node has no single command for {access:?}"),
    }
}

/// What a node's reply to the commands of an operation means. `node_at` returns the number of the node that has a
/// client address.
pub fn interpret(operation: &Operation, reply: Reply, node_at: impl Fn(&str) -> Option<usize>) -> Attempt {
    let results = match (operation.steps[0].access, reply) {
        (_, Reply::Error(text)) => return interpret_error(&text, node_at),
        (Access::Expect(_), Reply::Null) | (Access::Release(_), Reply::Integer(0)) => {
            return Attempt::Completed(Unexpected.into());
        }
        (Access::Acquire(_), Reply::Array(mut replies)) if replies.len() == 2 => match replies[0] {
            Reply::Null => return Attempt::Completed(Unexpected.into()),
            _ => result(replies.remove(1)).map(|token| vec![token]),
        },
        (_, Reply::Array(replies)) if operation.steps.len() > 1 => {
            match replies.len() == operation.steps.len() {
                true => replies.into_iter().map(result).collect(),
                false => Err(Reply::Array(replies)),
            }
        }
        // Nobody watches keys, so a transaction always has results. A compare-and-set has two steps, but is one command.
        (first, other) if operation.steps.len() > 1 && !matches!(first, Access::Expect(_)) => Err(other),
        (_, other) => result(other).map(|result| vec![result]),
    };
    Attempt::Completed(match results {
        Ok(results) => operation.succeed(results),
        Err(reply) => Completion::Info(format!("unexpected reply: {reply:?}").into()),
    })
}

fn result(reply: Reply) -> Result<Value, Reply> {
    match reply {
        Reply::Null => Ok(Value::Null),
        Reply::Simple(text) if text == "OK" => Ok(Value::Null),
        Reply::Integer(number) => Ok(number.into()),
        Reply::Bulk(text) => Ok(value(&text)),
        Reply::Array(replies) => replies.into_iter().map(result).collect(),
        Reply::Simple(_) | Reply::Error(_) => Err(reply),
    }
}

/// What an error means, whichever command it answers. Only `UNKNOWN` leaves the outcome open.
pub fn interpret_error(text: &str, node_at: impl Fn(&str) -> Option<usize>) -> Attempt {
    let (code, rest) = text.split_once(' ').unwrap_or((text, ""));
    match code {
        "UNKNOWN" => Attempt::Unknown("the leader lost its leadership".into()),
        "MOVED" => {
            // `MOVED 0 10.0.0.2:6379`: the number would be a slot of a Redis cluster.
            let leader = rest.split_once(' ').and_then(|(_, address)| node_at(address));
            Attempt::Refused(Refusal { reason: "another node leads".into(), leader })
        }
        _ => Attempt::Refused(Refusal::new(text.to_owned())),
    }
}

/// A stored value: JSON, or any other text.
pub(crate) fn value(text: &[u8]) -> Value {
    serde_json::from_slice(text).unwrap_or_else(|_| json!(String::from_utf8_lossy(text)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::workload::{Chooser, find};

    /// A history with such a result could not be checked at all.
    #[test]
    fn one_value_is_not_the_result_of_a_transaction() {
        let mut generator = find("append").expect("a workload").generator(Chooser::new(0, false, 1));
        let mut operations = std::iter::repeat_with(|| generator.next());
        let transaction = operations.find(|operation| operation.steps.len() > 1).expect("a transaction");
        let attempt = interpret(&transaction, Reply::Integer(1), |_| None);
        assert!(matches!(attempt, Attempt::Completed(Completion::Info(_))), "{attempt:?}");
    }
}
