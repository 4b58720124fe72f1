//! The programming errors in the log of a ZooKeeper server. Each takes two lines, so `fatal` in a description cannot find them.
//!
//! A server catches every exception of its protocol, logs it, and begins a new election. So only the log shows such an error.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;

use crate::systems::outcome::excerpt;

/// No fault of a network or a disk is reported as one of these.
const PROGRAMMING_ERRORS: [&str; 3] = ["NullPointerException", "ClassCastException", "AssertionError"];
/// How a line of a stack trace begins in the code for elections and replication.
const IN_PROTOCOL: &str = "\tat org.apache.zookeeper.server.quorum.";

/// Each programming error that the protocol has thrown on the node with this folder, and where. A frequent one must not hide the others.
pub(in crate::systems) fn programming_errors(folder: &Path) -> Option<String> {
    let logs = ["stdout.log", "stderr.log"].into_iter().filter_map(|name| File::open(folder.join(name)).ok());
    let errors: Vec<String> = logs.map(BufReader::new).flat_map(errors_in).collect();
    (!errors.is_empty()).then(|| errors.join("; "))
}

fn errors_in(log: impl BufRead) -> BTreeSet<String> {
    let (mut errors, mut thrown) = (BTreeSet::new(), None);
    for line in log.split(b'\n').map_while(Result::ok) {
        let line = String::from_utf8_lossy(&line);
        if let Some((error, place)) = thrown.zip(line.strip_prefix(IN_PROTOCOL)) {
            errors.insert(excerpt(&format!("{error} at {place}")));
        }
        let class = line.strip_prefix("java.lang.").unwrap_or_default();
        thrown = PROGRAMMING_ERRORS.into_iter().find(|error| class.starts_with(error));
    }
    errors
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_programming_error_of_the_protocol_counts() {
        let found =
            |start: &str| errors_in(format!("{start}\n{IN_PROTOCOL}A.b(A.java:1)\n").as_bytes()).pop_first();
        let expected = "NullPointerException at A.b(A.java:1)";
        assert_eq!(found("java.lang.NullPointerException: why").as_deref(), Some(expected));
        assert_eq!(found("java.lang.InterruptedException"), None);
        assert_eq!(found("java.lang.NullPointerException\n\tat other.C.d(C.java:2)"), None);
    }
}
