//! The messages between nodes and clients around a violation, if the nodes recorded them. Programs for Maelstrom do.

use std::collections::{HashMap, VecDeque};
use std::path::Path;

use rafture_checker::sorting::SharedSort;
use serde::Deserialize;
use serde_json::Value;

use crate::node_log::{end_of, nodes};
use crate::results::Results;
use crate::violation::ViolationSpan;

/// So many messages are shown.
const MESSAGES_MAX: usize = 40;
/// Only this much is read from the end of a file.
const BYTES_MAX: u64 = 256 << 20;
/// So many messages of each node are searched for the wrong answer.
const LATEST_MAX: usize = 1000;
/// The messages about so many values.
const VALUES_MAX: usize = 2;
/// Smaller numbers can mean anything.
const UNIQUE_MIN: u64 = 1000;
/// So many characters of a result are compared.
const RESULT_BEGIN: usize = 10;

/// Programs for Maelstrom know the last node as `n0`. It is shown with both names.
const AS_N0: &str = " (n0)";

/// The results of Maelstrom's reads.
const RESULTS: [&str; 2] = ["value", "messages"];

/// A message from one program to another.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Message {
    pub(crate) from: String,
    pub(crate) to: String,
    /// Nanoseconds since the start of the run.
    pub(crate) sent_ns: i64,
    /// `None` if it was lost, or is still on its way.
    pub(crate) received_ns: Option<i64>,
    pub(crate) body: Value,
    /// It has the result that no order explains.
    pub(crate) is_wrong: bool,
}

#[derive(Deserialize)]
struct Line {
    time: u64,
    sent: Option<Sent>,
    received: Option<u64>,
}

#[derive(Deserialize)]
struct Sent {
    id: u64,
    src: String,
    dest: String,
    body: Value,
}

/// The messages that explain a violation, in the order in which they were sent.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Messages {
    /// The values whose way through the cluster they show. If there are none, these are the last messages before the violation.
    pub(crate) about: Vec<String>,
    pub(crate) all: Vec<Message>,
}

/// The messages about the values that the violation concerns, and the wrong answer.
pub(crate) fn explaining(folder: &Path, results: &Results, span: ViolationSpan) -> Messages {
    let failures = results.failures();
    let about = values(failures.first().map_or("", |(_, failure)| &failure.sentence));
    let since = |time: u64| time.cast_signed() - results.clock_start_ns.cast_signed();
    let nodes = nodes(folder);
    // Messages about the values, and the latest of all others.
    let (mut chosen, mut others) = (Vec::new(), Vec::new());
    let mut received = HashMap::new();
    for (_, folder) in &nodes {
        let mut latest = VecDeque::new();
        let lines = end_of(&folder.join("messages.jsonl"), BYTES_MAX);
        for line in lines.split(|&byte| byte == b'\n') {
            let Ok(Line { time, sent, received: id }) = serde_json::from_slice(line) else { continue };
            let time_ns = since(time);
            if time_ns > span.moment_ns {
                break;
            }
            received.extend(id.map(|id| (id, time_ns)));
            match sent {
                // An answer to a client may have all values.
                Some(sent) if !is_client(&sent.dest) && mentions(&String::from_utf8_lossy(line), &about) => {
                    chosen.push((time_ns, sent));
                }
                Some(sent) => {
                    latest.push_back((time_ns, sent));
                    if latest.len() > LATEST_MAX {
                        latest.pop_front();
                    }
                }
                None => {}
            }
        }
        others.extend(latest);
    }
    let message = |(sent_ns, Sent { id, src, dest, body }): (i64, Sent)| {
        let [src, dest] =
            [src, dest].map(|name| if name == "n0" { format!("n{}{AS_N0}", results.nodes) } else { name });
        // Clients and services do not record what they receive.
        let is_recorded = nodes.iter().any(|(node, _)| node == dest.trim_end_matches(AS_N0));
        let received_ns = if is_recorded { received.get(&id).copied() } else { Some(sent_ns) };
        Message { from: src, to: dest, sent_ns, received_ns, body, is_wrong: false }
    };
    let in_order = |mut sent: Vec<(i64, Sent)>| -> Vec<Message> {
        sent.order_by_key(|(time_ns, sent)| (*time_ns, sent.id));
        sent.into_iter().map(message).collect()
    };
    let (mut chosen, mut others) = (in_order(chosen), in_order(others));
    mark_wrong(&mut others, results);
    if chosen.is_empty() {
        return Messages {
            about: Vec::new(),
            all: others.split_off(others.len().saturating_sub(MESSAGES_MAX)),
        };
    }
    chosen.truncate(MESSAGES_MAX - 1);
    chosen.extend(others.into_iter().find(|message| message.is_wrong));
    Messages { about, all: chosen }
}

/// The first values that a sentence names. Clients write each of them once, so they can be found in messages.
fn values(sentence: &str) -> Vec<String> {
    let words = sentence.split(|letter: char| !letter.is_ascii_digit() && letter != '.');
    let mut values: Vec<String> = Vec::new();
    for word in words.filter(|word| word.parse::<u64>().is_ok_and(|value| value >= UNIQUE_MIN)) {
        if !values.iter().any(|known| known == word) && values.len() < VALUES_MAX {
            values.push(word.to_owned());
        }
    }
    values
}

fn mentions(body: &str, values: &[String]) -> bool {
    body.split(|letter: char| !letter.is_ascii_digit()).any(|word| values.iter().any(|value| value == word))
}

/// Marks the answer to the operation that no order explains: the last one of its node with its result.
fn mark_wrong(messages: &mut [Message], results: &Results) {
    let failures = results.failures();
    let culprit = failures.first().and_then(|(_, failure)| failure.operations.iter().find(|one| one.culprit));
    let Some(culprit) = culprit else { return };
    let is_answer = |message: &Message| {
        let result = RESULTS.iter().find_map(|name| message.body.get(name)).map(Value::to_string);
        // The label of a long result has only its beginning.
        let begin = result.as_deref().map(|result| result.get(..RESULT_BEGIN).unwrap_or(result));
        is_client(&message.to)
            && Some(message.from.trim_end_matches(AS_N0)) == culprit.node.as_deref()
            && message.sent_ns >= culprit.invoked_ns.cast_signed()
            && begin.is_none_or(|begin| culprit.label.contains(begin))
    };
    if let Some(answer) = messages.iter_mut().rev().find(|message| is_answer(message)) {
        answer.is_wrong = true;
    }
}

/// Whether this is the name of a client: `c7`.
pub(crate) fn is_client(name: &str) -> bool {
    name.strip_prefix('c').is_some_and(|number| number.parse::<u64>().is_ok())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::{sample, violation};

    #[test]
    fn lost_messages_and_the_wrong_answer_are_found() {
        let folder = tempfile::tempdir().expect("a folder");
        let mut results = sample::invalid_results();
        let checker = results.checkers.values_mut().find_map(|checker| checker.counterexample.as_mut());
        let culprit = checker.expect("a counterexample").operations.iter_mut().find(|one| one.culprit);
        let culprit = culprit.expect("a culprit");
        culprit.node = Some("n1".into());
        let (start, invoked) = (results.clock_start_ns, culprit.invoked_ns);
        let sent = |after: u64, id: u64, to: &str, kind: &str| {
            let time = start + invoked + after;
            format!(
                r#"{{"time":{time},"sent":{{"id":{id},"src":"n1","dest":"{to}","body":{{"type":"{kind}"}}}}}}"#
            )
        };
        let write = |node: &str, lines: &[String]| {
            let folder = folder.path().join("nodes").join(node);
            fs::create_dir_all(&folder).expect("a folder");
            fs::write(folder.join("messages.jsonl"), lines.join("\n")).expect("a file");
        };
        write(
            "n1",
            &[
                sent(1, 1, "n2", "a"),
                sent(2, 2, "n2", "b"),
                sent(3, 3, "c4", "read_ok"),
                sent(u64::MAX >> 8, 4, "n2", "c"),
            ],
        );
        write("n2", &[format!(r#"{{"time":{},"received":2}}"#, start + invoked + 9)]);
        let span = violation::span(&results).expect("a violation");
        let Messages { all: found, about } = explaining(folder.path(), &results, span);
        assert_eq!(about, Vec::<String>::new());
        let seen: Vec<_> = found
            .iter()
            .map(|one| (one.body["type"].to_string(), one.received_ns.is_some(), one.is_wrong))
            .collect();
        let expected = [("\"a\"", false, false), ("\"b\"", true, false), ("\"read_ok\"", true, true)];
        assert_eq!(seen, expected.map(|(kind, received, wrong)| (kind.to_owned(), received, wrong)));
    }

    #[test]
    fn values_are_found_in_the_sentence_and_in_messages() {
        let values =
            values("lost write: client 3 wrote 17003 at 1.2004 s, but 18004, 17003 and 19005 at 2.5 s");
        assert_eq!(values, ["17003", "18004"]);
        assert!(mentions(r#"{"entries":[[1,{"value":18004}]]}"#, &values));
        assert!(!mentions(r#"{"value":180045}"#, &values));
    }
}
