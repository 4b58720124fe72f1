//! Operations as commands of the built-in node, and what its replies mean.
//!
//! They are those of Redis. So the clients of Redis and of described programs share this with the built-in node and the simulator.

use std::io::{self, ErrorKind};

use serde_json::{Value, json};

use crate::operation::{Access, Completion, Operation, Step, Unexpected};
use crate::resp::Reply;
use crate::systems::complaints::{is_conditional, says_mismatch};
use crate::systems::outcome::{self, NoEffect};
use crate::systems::{Attempt, Refusal};

/// The first words of errors without effect. `TIMEOUT` of RedisRaft is not among them: the entry may still be committed (`src/raft.c`).
const NO_EFFECT: NoEffect<'static, &str> = NoEffect {
    refusals: &[
        // The built-in node, before it appends anything (`node/src/replica/mod.rs`). It also has `MOVED` and `BUSY`.
        "NOLEADER",
        "FULL",
        // Redis, before it calls the command (`processCommand` in `src/server.c`).
        "BUSY",
        "LOADING",
        "MASTERDOWN",
        "MISCONF",
        "NOREPLICAS",
        "OOM",
        "READONLY",
        // The same in a cluster (`clusterRedirectClient` in `src/cluster.c`).
        "MOVED",
        "ASK",
        "CLUSTERDOWN",
        "TRYAGAIN",
        // RedisRaft, before it appends or forwards anything (`src/common.c`).
        "NOCLUSTER",
        "NOTLEADER",
        // Redis, if it has refused a command of a transaction (`execCommand` in `src/multi.c`).
        "EXECABORT",
    ],
    failures: &[
        // Redis, before it calls the command (`processCommand`).
        "NOAUTH",
        "NOPERM",
        "CROSSSLOT",
        "ERR unknown command",
        "ERR wrong number of arguments",
        // A command of Redis checks its arguments and the type of its key first (`src/t_string.c`).
        "ERR syntax error",
        "WRONGTYPE",
    ],
};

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
    let steps = &operation.steps;
    let results = match (steps[0].access, &reply) {
        (_, Reply::Error(text)) => {
            return known_error(text, node_at).unwrap_or_else(|| outcome::unknown_error(operation, text));
        }
        (Access::Expect(_), Reply::Null) | (Access::Release(_), Reply::Integer(0)) => {
            return Attempt::Completed(operation.unmet());
        }
        // A compare-and-set has two steps, but is one command.
        (Access::Expect(_), reply) => is_done(reply).then(|| vec![Value::Null; steps.len()]),
        (Access::Acquire(_), Reply::Array(replies)) => match &replies[..] {
            [Reply::Null, _] => return Attempt::Completed(Unexpected.into()),
            [set, Reply::Integer(token)] if is_done(set) => Some(vec![json!(token)]),
            _ => None,
        },
        (_, reply) if steps.len() == 1 => {
            result(operation, steps[0].access, reply).map(|result| vec![result])
        }
        (_, Reply::Array(replies)) if replies.len() == steps.len() => {
            steps.iter().zip(replies).map(|(step, reply)| result(operation, step.access, reply)).collect()
        }
        // Nobody watches keys, so a transaction always has results.
        _ => None,
    };
    let Some(results) = results else {
        let asked: Vec<String> = commands(operation).iter().map(|command| command.join(" ")).collect();
        return outcome::misfit(reply, format!("Redis does not answer `{}` like this", asked.join("; ")));
    };
    outcome::success(operation, results, reply)
}

/// What the replies to all commands of an operation mean. `listed` knows more errors, as a description does.
pub(crate) fn interpret_all(
    operation: &Operation,
    replies: io::Result<Vec<Reply>>,
    listed: &NoEffect<'_, String>,
    node_at: impl Fn(&str) -> Option<usize>,
) -> Attempt {
    let mut replies = match replies {
        Ok(replies) => replies,
        Err(error) if error.kind() == ErrorKind::InvalidData => {
            return outcome::misfit(error, "this is not RESP2");
        }
        Err(error) => return Attempt::Unknown(error.to_string().into()),
    };
    let known = |reply: &Reply| {
        let Reply::Error(text) = reply else { return None };
        match listed.find(|start| text.starts_with(start), text) {
            Some(Attempt::Completed(Completion::Fail(_)))
                if is_conditional(operation) && says_mismatch(text) =>
            {
                Some(Attempt::Completed(Unexpected.into()))
            }
            found => found.or_else(|| known_error(text, &node_at)),
        }
    };
    let last = replies.pop().expect("an operation has commands");
    if let [multi, queued @ ..] = &replies[..] {
        let is_error = |reply: &Reply| matches!(reply, Reply::Error(_));
        let is_queued = |reply: &Reply| matches!(reply, Reply::Simple(text) if text == "QUEUED");
        // Outside of a transaction, the server has carried out each command by itself, whatever it says to `EXEC`.
        if queued.iter().any(|reply| !is_error(reply) && !is_queued(reply))
            && !(is_done(multi) && matches!(last, Reply::Array(_)))
        {
            let problem = "the commands after `MULTI` were not queued (hint: without `MULTI`, choose a workload without transactions)";
            replies.push(last);
            return outcome::misfit(Reply::Array(replies), problem);
        }
        if is_error(multi) {
            return match replies.iter().find(|reply| matches!(known(reply), None | Some(Attempt::Unknown(_))))
            {
                Some(reply) => outcome::unknown_error(operation, &reply.to_string()),
                None => known(multi).expect("all errors are known"),
            };
        }
    }
    known(&last).unwrap_or_else(|| interpret(operation, last, &node_at))
}

/// Whether a reply says that a value was set.
fn is_done(reply: &Reply) -> bool {
    match reply {
        Reply::Simple(text) => text.eq_ignore_ascii_case("OK"),
        Reply::Bulk(text) => text.eq_ignore_ascii_case(b"OK"),
        other => *other == Reply::Integer(1),
    }
}

/// The result of one step, if the reply is one that its command can have.
fn result(operation: &Operation, access: Access, reply: &Reply) -> Option<Value> {
    // A history shows the sum of a counter and the length of a list only in these operations.
    let needs_number = ["generate", "send"].contains(&&*operation.f);
    match (access, reply) {
        (Access::Read | Access::Pop, reply) => stored(reply),
        (Access::Members | Access::Elements(_), Reply::Array(replies)) => {
            replies.iter().map(stored).collect()
        }
        (Access::Members | Access::Elements(_), Reply::Null) => Some(json!([])),
        (Access::Add(_), Reply::Integer(number))
        | (Access::Insert(_), Reply::Integer(number @ 0..))
        | (Access::Push(_), Reply::Integer(number @ 1..)) => Some(json!(number)),
        (_, reply) => (access.is_change() && !needs_number && is_done(reply)).then_some(Value::Null),
    }
}

/// The value in a reply.
fn stored(reply: &Reply) -> Option<Value> {
    match reply {
        Reply::Null => Some(Value::Null),
        Reply::Integer(number) => Some(json!(number)),
        Reply::Bulk(text) => Some(value(text)),
        Reply::Simple(text) => text.parse::<i64>().ok().map(Value::from),
        Reply::Error(_) | Reply::Array(_) => None,
    }
}

/// A reply that is no error, as the result of an operation of an own workload.
pub(crate) fn own_result(reply: &Reply) -> Attempt {
    fn json(reply: &Reply) -> Option<Value> {
        match reply {
            Reply::Array(items) => items.iter().map(json).collect(),
            Reply::Simple(text) => Some(value(text.as_bytes())),
            other => stored(other),
        }
    }
    json(reply).map_or_else(
        || outcome::misfit(reply, "a part of it is an error"),
        |result| Attempt::Completed(Completion::Ok(result)),
    )
}

/// What an error means, whichever command it answers. An error that is not known leaves the outcome open.
pub fn interpret_error(text: &str, node_at: impl Fn(&str) -> Option<usize>) -> Attempt {
    known_error(text, node_at).unwrap_or_else(|| Attempt::Unknown(text.to_owned().into()))
}

fn known_error(text: &str, node_at: impl Fn(&str) -> Option<usize>) -> Option<Attempt> {
    let (code, rest) = text.split_once(' ').unwrap_or((text, ""));
    match code {
        "UNKNOWN" => Some(Attempt::Unknown("the leader lost its leadership".into())),
        "MOVED" => {
            // `MOVED 0 10.0.0.2:6379`: the number would be a slot of a Redis cluster.
            let leader = rest.split_once(' ').and_then(|(_, address)| node_at(address));
            Some(Attempt::Refused(Refusal { reason: "another node leads".into(), leader }))
        }
        _ => {
            let begins = |words: &&str| {
                text.strip_prefix(words)
                    .is_some_and(|rest| !rest.starts_with(|next: char| next.is_alphanumeric() || next == '_'))
            };
            NO_EFFECT.find(begins, text)
        }
    }
}

/// A stored value: JSON, or any other text.
pub(crate) fn value(text: &[u8]) -> Value {
    crate::decimal::parse_json(text).unwrap_or_else(|_| json!(String::from_utf8_lossy(text)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resp::decode;
    use crate::workload::{Chooser, find};

    /// What these replies mean, in one word. A description lists `ERR not leader`.
    fn meaning(operation: &Operation, replies: &[&str]) -> &'static str {
        let reply =
            |text: &&str| decode(format!("{text}\r\n").as_bytes()).expect("RESP").expect("all of it").0;
        let listed = NoEffect { refusals: &["ERR not leader".to_owned()], failures: &[] };
        match interpret_all(operation, Ok(replies.iter().map(reply).collect()), &listed, |_| None) {
            Attempt::Completed(Completion::Ok(_)) => "ok",
            Attempt::Completed(Completion::Fail(_)) => "fail",
            Attempt::Completed(Completion::Info(_)) => "misfit",
            Attempt::Refused(_) => "refused",
            Attempt::Unknown(_) => "unknown",
        }
    }

    #[test]
    fn only_listed_errors_and_the_replies_of_redis_are_definite() {
        let (read, write, cas) = (Operation::read("k"), Operation::write("k", 5), Operation::cas("k", 5, 6));
        for (operation, reply, expected) in [
            (&write, "+OK", "ok"),
            (&write, "-TIMEOUT not committed yet", "unknown"),
            (&write, "-ERR no quorum", "unknown"),
            (&write, "-BUSYWAITING for a quorum", "unknown"),
            (&write, "-READONLY replica", "refused"),
            (&write, "-ERR not leader, ask n2", "refused"),
            (&write, "$-1", "misfit"),
            (&write, "$4\r\nfull", "misfit"),
            (&cas, "-ERR syntax error", "fail"),
            (&cas, ":0", "misfit"),
            (&read, "+OK", "misfit"),
            (&read, "-TIMEOUT no quorum for read", "refused"),
        ] {
            assert_eq!(meaning(operation, &[reply]), expected, "{}: {reply}", operation.f);
        }
    }

    #[test]
    fn a_transaction_has_failed_only_if_none_of_its_commands_was_carried_out() {
        let write = |key: &str| Step { key: key.into(), access: Access::Write(5) };
        let transaction = Operation::of_several("txn", Value::Null, vec![write("a"), write("b")]);
        let (unknown, moved) = ("-ERR unknown command", "-MOVED 0 n2:1");
        for (replies, expected) in [
            (["+OK", "+QUEUED", "+QUEUED", "*2\r\n+OK\r\n+OK"], "ok"),
            (["+OK", "+QUEUED", "+QUEUED", moved], "refused"),
            (["+OK", "+QUEUED", "-OOM", "-EXECABORT"], "refused"),
            ([moved, moved, moved, "-ERR EXEC without MULTI"], "refused"),
            ([moved, moved, "-TIMEOUT", moved], "unknown"),
            ([moved, moved, "-UNKNOWN", moved], "unknown"),
            ([unknown, "+OK", "+OK", unknown], "misfit"),
            (["+OK", "+OK", "+OK", unknown], "misfit"),
        ] {
            assert_eq!(meaning(&transaction, &replies), expected, "{replies:?}");
        }
    }

    #[test]
    fn a_listed_error_can_say_that_the_comparison_did_not_match() {
        let listed = NoEffect { refusals: &[], failures: &["ERR".to_owned()] };
        for (text, is_mismatch) in [("ERR value mismatch", true), ("ERR value too large", false)] {
            let replies = Ok(vec![Reply::Error(text.into())]);
            let attempt = interpret_all(&Operation::cas("k", 5, 6), replies, &listed, |_| None);
            assert_eq!(attempt == Attempt::Completed(Unexpected.into()), is_mismatch, "{text}");
        }
    }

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
