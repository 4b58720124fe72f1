//! A broken rule, and its signature: what violations with the same cause probably have in common.

use std::fmt;

use rafture_adaptor::Micros;
use rafture_checker::raft::rules::Rule;

use crate::node_set::NodeSet;
use crate::switch::Switch;

/// A signature has at most this many words of the text of an error.
const WORDS_MAX: usize = 12;

/// A legal variant of Raft that breaks one of the rules. There, the rule is stricter than safety.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Variant {
    NextIndex,
    FallingIndex,
    SafeOldEntry,
    SpentVote,
    WithoutNoOp,
    Witness,
}

/// A rule that a run has broken.
#[derive(Debug, Clone, PartialEq)]
pub struct Violation {
    pub(crate) check: Switch,
    signature: String,
    sentence: String,
    /// The nodes whose states show it.
    pub(crate) nodes: NodeSet,
    pub(crate) time: Micros,
    /// The legal variant that would explain it.
    pub(crate) variant: Option<Variant>,
}

impl Violation {
    /// `detail` tells the ways apart in which the check can fail. It may be empty.
    pub(crate) fn new(check: Switch, detail: &str, nodes: NodeSet, sentence: String) -> Violation {
        let signature = check.name().to_owned();
        Violation { check, signature, sentence, nodes, time: 0, variant: None }.after(detail)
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

    /// The same, with the legal variant that would explain it, if there is one.
    #[must_use]
    pub(crate) fn legal_as(self, variant: Option<Variant>) -> Violation {
        Violation { variant, ..self }
    }

    /// Why a correct library may do this. `None` unless the rule is stricter than safety here.
    pub fn stricter_than_safety(&self) -> Option<&'static str> {
        Some(match self.variant? {
            Variant::NextIndex => {
                "Figure 2 of the Raft paper lowers the next index at each rejection, which only repeats entries"
            }
            Variant::FallingIndex => {
                "the specification of Raft lets the commit index and the match index decrease after a late message"
            }
            Variant::SafeOldEntry => "every later leader will have this entry (Raft paper, 5.4.2)",
            Variant::SpentVote => {
                "the term has its leader, and a follower may store that leader in place of its vote, as KRaft does"
            }
            Variant::WithoutNoOp => {
                "a leader without a no-op entry commits earlier entries only with the next command (Raft paper, 8)"
            }
            Variant::Witness => {
                "a node that applies nothing and never campaigns may be a witness; if so, set `witness` in its status"
            }
        })
    }

    /// Whether the other one has the same signature, and is as harmful.
    pub(crate) fn is_like(&self, other: &Violation) -> bool {
        (&self.signature, self.variant) == (&other.signature, other.variant)
    }

    /// The id of the check, as in signatures.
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
        self.broken_rule().entry().statement
    }

    /// The rule in the catalogue.
    pub fn broken_rule(&self) -> Rule {
        self.check.rule().expect("only a check can fail")
    }
}

/// Its signature and what happened, in one line. The line also says if the rule is stricter than safety.
impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.signature, self.sentence)?;
        self.stricter_than_safety().map_or(Ok(()), |reason| write!(f, " (stricter than safety: {reason})"))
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
