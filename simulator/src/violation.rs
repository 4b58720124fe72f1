//! A broken rule, and its signature: what violations with the same cause probably have in common.

use rafture_adaptor::Micros;

use crate::node_set::NodeSet;
use crate::switch::Switch;

/// A signature has at most this many words of the text of an error.
const WORDS_MAX: usize = 12;

/// A rule that a run has broken.
#[derive(Debug, Clone, PartialEq)]
pub struct Violation {
    pub(crate) check: Switch,
    signature: String,
    sentence: String,
    /// The nodes whose states show it.
    pub(crate) nodes: NodeSet,
    pub(crate) time: Micros,
}

impl Violation {
    /// `detail` tells the ways apart in which the check can fail. It may be empty.
    pub(crate) fn new(check: Switch, detail: &str, nodes: NodeSet, sentence: String) -> Violation {
        let signature = check.name().to_owned();
        Violation { check, signature, sentence, nodes, time: 0 }.after(detail)
    }

    /// A panic or an error of the library.
    pub(crate) fn failure(node: usize, error: &str) -> Violation {
        let nodes = NodeSet::only(node);
        let error: String =
            error.split_whitespace().collect::<Vec<_>>().join(" ").chars().take(600).collect();
        Violation::new(Switch::Failure, &outline(&error), nodes, format!("{nodes} failed: {error}"))
    }

    /// The same with one more part in its signature, such as the kind of the last input.
    #[must_use]
    pub(crate) fn after(mut self, part: &str) -> Violation {
        if !part.is_empty() {
            let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "_.".contains(letter);
            self.signature.push('/');
            self.signature.extend(part.chars().map(|letter| if is_plain(letter) { letter } else { '-' }));
        }
        self
    }

    /// The name of the check.
    pub fn check(&self) -> &'static str {
        self.check.name()
    }

    /// The check, the way in which it failed, and often the kind of the last input. It has no spaces.
    pub fn signature(&self) -> &str {
        &self.signature
    }

    /// What happened.
    pub fn sentence(&self) -> &str {
        &self.sentence
    }

    /// What should have held.
    pub fn rule(&self) -> &'static str {
        self.check.rule()
    }
}

/// The words of an error without what differs from run to run and from version to version: numbers, folders and the values in brackets.
fn outline(error: &str) -> String {
    let (head, _) = error.split_once(['[', '{']).unwrap_or((error, ""));
    let words = head.split_whitespace().map(|word| word.rsplit('/').next().unwrap_or(word));
    let words = words.flat_map(|word| {
        word.split(|letter: char| !letter.is_ascii_alphanumeric() && !"_.".contains(letter))
    });
    let words = words
        .map(|word| word.trim_matches('.'))
        .filter(|word| !word.contains(|letter: char| letter.is_ascii_digit()));
    words.filter(|word| !word.is_empty()).take(WORDS_MAX).collect::<Vec<_>>().join("-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_that_differ_in_numbers_and_values_have_one_signature() {
        let signature = |error: &str| Violation::failure(0, error).after("append entries").signature;
        let one =
            signature("raft-0.7.0/src/raft_log.rs:292: to_commit 7 of n2 is out of range [last 5], id: 3");
        assert_eq!(one, "failure/raft_log.rs-to_commit-of-is-out-of-range/append-entries");
        assert_eq!(one, signature("raft-0.6.0/src/raft_log.rs:280: to_commit 19 of n1 is out of range [x]"));
        assert_eq!(signature("[]"), "failure/append-entries");
    }
}
