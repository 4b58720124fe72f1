//! What an operation does to the stored values. This says nothing about its result; the models do that.

/// Whether an operation writes, and whether it needs a quorum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    /// It may change a stored value.
    Write,
    /// It changes nothing.
    Read,
    /// It changes nothing, and a node answers it without a quorum. So its success does not show that the cluster serves.
    Local,
}

impl Effect {
    /// The effect of an operation of which only the name is known, as in a history. An unknown name may write, and so may `txn`.
    pub fn named(f: &str) -> Effect {
        match f {
            "read" | "get" | "poll" | "watch" | "final-watch" | "keep-alive" | "echo" => Effect::Read,
            "list_committed_offsets" | "kv-range" | "kv-read-txn" | "member-hashes" => Effect::Read,
            "member-range" | "watch-stream" | "member-defragment" => Effect::Local,
            _ => Effect::Write,
        }
    }

    /// Whether it may change a stored value.
    pub fn writes(self) -> bool {
        self == Effect::Write
    }
}
