//! Errors that leave open what an operation did: `key not found` may be the answer of a read, and an `ok` with an error may be none.
//!
//! No reader decides that. A history keeps the outcome that was recorded, and gives the other reading on request. A verdict is certain
//! if both readings have it.

use super::formats::names;
use super::operation::{History, Operation, Outcome};
use super::values::Datum;

/// Parts of errors that say that no answer arrived, or that the wrong server was asked.
const NO_ANSWER: &str = "timeout timedout deadline cancel connect refused reset brokenpipe eof closed socket network unreachable \
    unavailable host route leader quorum majority primary node server session maybe unknownoutcome outcomeunknown indeterminate \
    ambiguous busy overload toomany retry again abort conflict shutdown shuttingdown stopped crash interrupt 502 503 504";

/// Parts of errors that say that there is no such key or element.
const NOTHING_THERE: &str = "notfound nosuch notexist doesntexist nonexist nokey unknownkey missing absent novalue norows \
    nodocument noentry enoent nil empty exhausted 404";

/// A history with another outcome for the operations whose errors leave it open.
#[derive(Debug)]
pub struct OtherReading {
    /// The history with these outcomes.
    pub history: History,
    /// The number of these operations.
    pub count: usize,
    /// The first of them, as it was recorded.
    pub first: Operation,
    /// Its error.
    pub error: String,
}

/// Whether a read with this error may have found that there is nothing. In a format without types of outcomes, every error may say
/// that, unless it is a known one.
pub(super) fn may_be_answer(error: &str, lacks_outcomes: bool) -> bool {
    let letters: String = error.chars().filter(char::is_ascii_alphanumeric).collect();
    let letters = letters.to_ascii_lowercase();
    let has = |parts: &str| parts.split(' ').any(|part| letters.contains(part));
    // ZooKeeper calls its keys nodes.
    has("nonode") && !has("available") || !has(NO_ANSWER) && (lacks_outcomes || has(NOTHING_THERE))
}

/// Whether this is what programs write if there is no error.
pub(super) fn is_no_error(error: &str) -> bool {
    let words = ["", "ok", "none", "null", "nil", "<nil>", "false", "0", "success", "-", "[]"];
    words.iter().any(|word| word.eq_ignore_ascii_case(error))
}

impl History {
    /// The history in which reads with an error such as `key not found` have returned `nothing`. `None` if there is no such read.
    pub fn with_errors_as_answers(&self, nothing: Datum) -> Option<OtherReading> {
        let is_doubtful = |operation: &Operation, error: &str| {
            operation.outcome != Outcome::Ok
                && names::has_result(self.f(operation))
                && may_be_answer(error, self.lacks_outcomes)
        };
        self.other_reading(&is_doubtful, Outcome::Ok, nothing)
    }

    /// The history in which each `ok` with an error has an unknown outcome. `None` if there is no such `ok`.
    pub fn with_errors_as_unknown(&self) -> Option<OtherReading> {
        self.other_reading(&|operation, _| operation.outcome == Outcome::Ok, Outcome::Info, Datum::NULL)
    }

    fn other_reading(
        &self,
        is_doubtful: &dyn Fn(&Operation, &str) -> bool,
        outcome: Outcome,
        result: Datum,
    ) -> Option<OtherReading> {
        let mut other: Option<OtherReading> = None;
        for (at, operation) in self.operations.iter().enumerate() {
            let Some(error) = self.kept_error(operation).filter(|error| is_doubtful(operation, error)) else {
                continue;
            };
            let other = other.get_or_insert_with(|| OtherReading {
                history: self.clone(),
                count: 0,
                first: *operation,
                error: error.to_owned(),
            });
            other.count += 1;
            let changed = &mut other.history.operations[at];
            (changed.outcome, changed.result) = (outcome, result);
        }
        other
    }
}
