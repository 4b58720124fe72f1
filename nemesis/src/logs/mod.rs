//! What the logs of a node say about a crash.
//!
//! | module | its question |
//! |---|---|
//! | `files` | which files of a node are logs, and what is new in them? |
//! | `last_words` | which lines tell why a process has ended? |
//! | `dead_threads` | where in a log has a thread died, perhaps while its process lives on? |
//! | `report` | how would the runtime have printed such lines by itself? |
//! | `cause` | which message and which place do they have? |
//! | `name` | which words of a message are the same each time? |

/// A regular expression that is compiled at its first use.
macro_rules! pattern {
    ($text:expr) => {{
        static PATTERN: std::sync::LazyLock<regex::Regex> =
            std::sync::LazyLock::new(|| regex::Regex::new($text).expect("a pattern"));
        &*PATTERN
    }};
}

mod cause;
pub(crate) mod dead_threads;
pub(crate) mod files;
pub(crate) mod last_words;
mod name;
mod report;

use std::borrow::Cow;

pub(crate) use crate::node_spec::{FILES, LOGS};
pub use cause::Cause;

/// Prefix of folders in the folder of a node. `replaced-1` has the logs and traces of the first node that had the same address.
pub const REPLACED: &str = "replaced-";

fn without_colors(text: &str) -> Cow<'_, str> {
    pattern!("\x1b\\[[0-9;]*m").replace_all(text, "")
}

fn is_in_stack(line: &str) -> bool {
    line.starts_with([' ', '\t']) || line == "stack backtrace:"
}
