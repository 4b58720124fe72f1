//! The old keys of a campaign file. Its errors name places in the user's text, so its reader converts one key at a time.

/// A table that has become a flag in `[run]`.
#[derive(Debug, Clone, Copy)]
pub struct Table {
    /// The name of the table.
    pub name: &'static str,
    /// Its only key, which has the value of the flag.
    pub key: &'static str,
    /// The name of the flag.
    pub flag: &'static str,
    /// The value of the flag if the table is empty.
    pub default: &'static str,
}

/// `[retention]` of the commit 4b444a4.
pub const TABLE: Table = Table { name: "retention", key: "passed", flag: "keep", default: "reports" };

/// Today's name of a key in `[run]`, `[matrix]` or `[canary]` of a campaign of runs.
pub fn key_of_run(key: &str) -> &str {
    match key {
        "quiet" => "recovery-time",
        "patience" => "operation-timeout",
        "audit-disks" => "trial-crashes",
        key => key,
    }
}

/// The same in a campaign of searches.
pub fn key_of_search(key: &str) -> &str {
    match key {
        "set" => "option",
        "threads" => "jobs",
        key => key,
    }
}
