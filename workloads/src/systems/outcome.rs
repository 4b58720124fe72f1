//! What an answer says about an operation. The rule is the same for the clients of all systems.
//!
//! | answer | outcome | made by |
//! |---|---|---|
//! | it has the expected shape | `ok` | [`success`] |
//! | an error in a list of errors without effect | `fail`, or another node is asked | [`NoEffect::interpret`] |
//! | any other error | `info`; the operation is not sent again | [`unknown_error`] |
//! | anything else | `info`; the verdict of the run quotes the answer | [`misfit`] |
//!
//! A wrong `fail` or `ok` accuses a correct system, and a needless `info` only hides a little. So each entry of a list has a comment
//! with its source.

use std::fmt::Display;

use serde_json::Value;

use super::client::{Attempt, Refusal};
use crate::operation::{Access, Completion, DECLINED, Operation, UNKNOWN_ERROR, WRONG_ANSWER};

/// A reason has at most this many characters of an answer.
const ANSWER_MAX: usize = 200;

/// The errors of a protocol which prove that an operation had no effect, and never will.
#[derive(Debug, Clone, Copy)]
pub(crate) struct NoEffect<'a, Code> {
    /// Another node may carry the operation out, or this one later.
    pub(crate) refusals: &'a [Code],
    /// The operation has failed.
    pub(crate) failures: &'a [Code],
}

impl<Code> NoEffect<'_, Code> {
    /// What an error means. `is_it` says whether the error is the one with this code.
    pub(crate) fn interpret(
        &self,
        operation: &Operation,
        is_it: impl Fn(&Code) -> bool,
        reason: &str,
    ) -> Attempt {
        self.find(is_it, reason).unwrap_or_else(|| unknown_error(operation, reason))
    }

    /// The same, or `None` if the error is not in the lists.
    pub(crate) fn find(&self, is_it: impl Fn(&Code) -> bool, reason: &str) -> Option<Attempt> {
        if self.refusals.iter().any(&is_it) {
            return Some(Attempt::Refused(Refusal::new(excerpt(reason))));
        }
        self.failures.iter().any(is_it).then(|| Attempt::Completed(Completion::Fail(excerpt(reason).into())))
    }
}

/// An error that is in no list. Only a read needs none: it has no effect in any case, so another node is asked.
pub(crate) fn unknown_error(operation: &Operation, reason: &str) -> Attempt {
    if operation.is_read() {
        return Attempt::Refused(Refusal::new(excerpt(reason)));
    }
    Attempt::Unknown(format!("{UNKNOWN_ERROR}{}", excerpt(reason)).into())
}

/// The server has decided against an operation of an own workload, for example because a lock is held. That is service, too.
pub(crate) fn declined(reason: &str) -> Completion {
    Completion::Fail(format!("{DECLINED}{}", excerpt(reason)).into())
}

/// An answer that does not fit the request. `problem` says what is wrong with it, and may end with a hint.
///
/// If this happens before the first fault, the run is neither `valid` nor `invalid`, and its verdict shows both texts.
pub(crate) fn misfit(answer: impl Display, problem: impl Display) -> Attempt {
    let reason = format!("{WRONG_ANSWER}`{}`: {problem}", excerpt(&answer.to_string()));
    Attempt::Completed(Completion::Info(reason.into()))
}

/// Success, if `results` has one result of the right shape for each step. Otherwise `answer` is a [`misfit`].
///
/// The values themselves are not judged here. After a fault, a value that nobody wrote can be damaged data, which a checker must see.
pub(crate) fn success(operation: &Operation, results: Vec<Value>, answer: impl Display) -> Attempt {
    // An operation without steps, such as an echo, has one result.
    if results.len() != operation.steps.len().max(1) {
        return misfit(answer, format!("{} results for {} steps", results.len(), operation.steps.len()));
    }
    let mut steps = operation.steps.iter().zip(&results);
    match steps.find_map(|(step, result)| missing_shape(step.access, result)) {
        Some(expected) => misfit(answer, format!("expected {expected}")),
        None => Attempt::Completed(operation.succeed(results)),
    }
}

/// What the result of a step should be, if it is something else. `null` says that nothing is stored.
fn missing_shape(access: Access, result: &Value) -> Option<&'static str> {
    let (fits, expected) = match access {
        Access::Read | Access::Pop => (!result.is_array() && !result.is_object(), "one value"),
        Access::Members | Access::Elements(_) => (result.is_array() || result.is_null(), "a list"),
        Access::Acquire(_) => (result.is_u64() || result.is_null(), "a number as the token"),
        Access::KeepAlive(_) => (result.is_boolean(), "`true` or `false`"),
        Access::Changes(_) => {
            (result["revision"].is_u64() && result["log"].is_array(), "`revision` and `log`")
        }
        Access::Write(_)
        | Access::Expect(_)
        | Access::Add(_)
        | Access::Insert(_)
        | Access::Push(_)
        | Access::Release(_)
        | Access::Lease(..)
        | Access::EndLease(_) => return None,
    };
    (!fits).then_some(expected)
}

/// The beginning of a text from a system, as one line.
pub(crate) fn excerpt(text: &str) -> String {
    shortened(text, ANSWER_MAX)
}

/// One line of at most `letters_max` characters, and an ellipsis if that is not all.
pub(super) fn shortened(text: &str, letters_max: usize) -> String {
    let words = text.split_whitespace().flat_map(|word| [" ", word]).skip(1);
    let mut letters = words.flat_map(str::chars);
    let mut line: String = letters.by_ref().take(letters_max).collect();
    line.extend(letters.next().map(|_| '…'));
    line
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_an_error_in_a_list_is_definite() {
        let errors = NoEffect { refusals: &[1], failures: &[2] };
        let (read, write) = (Operation::read("k"), Operation::write("k", 5));
        let interpret = |operation, code: u8| errors.interpret(operation, |&listed| listed == code, "no");
        assert_eq!(interpret(&write, 1), Attempt::Refused(Refusal::new("no")));
        assert_eq!(interpret(&write, 2), Attempt::Completed(Completion::Fail("no".into())));
        assert_eq!(interpret(&write, 3), Attempt::Unknown("unknown error: no".into()));
        assert_eq!(interpret(&read, 3), Attempt::Refused(Refusal::new("no")));
    }

    #[test]
    fn success_needs_a_result_of_the_right_shape_for_each_step() {
        let read = Operation::read("k");
        let info = |reason: &'static str| Attempt::Completed(Completion::Info(reason.into()));
        assert_eq!(success(&read, vec![json!(7)], "7"), Attempt::Completed(Completion::Ok(json!(7))));
        assert_eq!(
            success(&read, vec![json!([7])], "[\n 7]"),
            info("wrong answer: `[ 7]`: expected one value")
        );
        assert_eq!(success(&read, Vec::new(), "[]"), info("wrong answer: `[]`: 0 results for 1 steps"));
    }
}
