//! How much a server may answer.
//!
//! A stream may never end, and a few bytes can unpack to any size. Such a response would come again at each retry, so it ends the run.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use serde_json::Value;

/// Each client can hold one response.
pub(crate) const RESPONSE_BYTES_MAX: usize = 16 << 20;
/// Once parsed, an object of JSON takes more than 600 bytes, and any value takes 32.
const OBJECTS_MAX: usize = 100_000;
const VALUES_MAX: usize = 1_000_000;
/// A result above this size counts for [`LARGE_RESULTS_BYTES_MAX`].
const LARGE_BYTES: usize = 256 << 10;
/// Results go into the history, which the checkers hold in memory.
const LARGE_RESULTS_BYTES_MAX: usize = 128 << 20;
/// What a checker needs for one value besides its text.
const VALUE_BYTES: usize = 8;

/// Whether the responses of one run have exceeded a limit.
#[derive(Debug, Default)]
pub(crate) struct ResponseLimits {
    exceeded: OnceLock<String>,
    large_results_bytes: AtomicUsize,
}

impl ResponseLimits {
    /// Notes that a response is too large, and returns the error for it.
    pub(crate) fn refuse(&self) -> String {
        self.note(format!("a response has {}", too_large()))
    }

    /// The text of a response, unless it is too large to be parsed.
    pub(crate) fn text(&self, bytes: &[u8]) -> Result<String, String> {
        if is_too_large(bytes) { Err(self.refuse()) } else { Ok(String::from_utf8_lossy(bytes).into_owned()) }
    }

    /// An error if the history has no room for this result.
    pub(crate) fn admit(&self, f: &str, result: &Value) -> Result<(), String> {
        let bytes = size(result);
        if bytes <= LARGE_BYTES
            || self.large_results_bytes.fetch_add(bytes, Relaxed) + bytes <= LARGE_RESULTS_BYTES_MAX
        {
            return Ok(());
        }
        let (large, all) = (LARGE_BYTES >> 10, LARGE_RESULTS_BYTES_MAX >> 20);
        Err(self.note(format!(
            "the results above {large} KiB, such as those of `{f}`, have more than {all} MiB in all"
        )))
    }

    /// The first such error.
    pub(crate) fn exceeded(&self) -> Option<&String> {
        self.exceeded.get()
    }

    fn note(&self, what: String) -> String {
        let error = format!("{what}, which is the limit (hint: ask the server for less)");
        self.exceeded.get_or_init(|| error.clone());
        error
    }
}

/// Braces and commas in strings count too, because a string may be parsed as well.
pub(crate) fn is_too_large(response: &[u8]) -> bool {
    let has_more = |sign: u8, most: usize| {
        response.len() > most && response.iter().filter(|byte| **byte == sign).nth(most).is_some()
    };
    response.len() > RESPONSE_BYTES_MAX || has_more(b'{', OBJECTS_MAX) || has_more(b',', VALUES_MAX)
}

/// The limits of one response, in words.
pub(crate) fn too_large() -> String {
    format!("more than {} MiB, {OBJECTS_MAX} objects or {VALUES_MAX} values", RESPONSE_BYTES_MAX >> 20)
}

fn size(value: &Value) -> usize {
    VALUE_BYTES
        + match value {
            Value::String(text) => text.len(),
            Value::Array(items) => items.iter().map(size).sum(),
            Value::Object(fields) => fields.iter().map(|(name, field)| name.len() + size(field)).sum(),
            Value::Null | Value::Bool(_) | Value::Number(_) => 0,
        }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_large_results_use_up_the_room_in_the_history() {
        let limits = ResponseLimits::default();
        let [small, large] = [LARGE_BYTES / 2, 10 << 20].map(|bytes| Value::from("x".repeat(bytes)));
        assert!((0..10_000).all(|_| limits.admit("read", &small).is_ok()) && limits.exceeded().is_none());
        assert_eq!((0..20).filter(|_| limits.admit("read", &large).is_ok()).count(), 12);
        assert!(limits.exceeded().is_some_and(|error| error.contains("`read`")));
    }
}
