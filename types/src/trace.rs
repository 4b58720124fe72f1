//! The records of a Raft node's trace, declared once for those who write them and those who read them.
//!
//! The node and the checker must not import each other, and each exports the records as a type of its own. So this is a macro.

/// Declares the enum of records, with the given attributes, name and type of a role. The attributes must derive a trait of serde.
#[macro_export]
macro_rules! declare_records {
    ($(#[$attribute:meta])* $name:ident, role: $role:ty) => {
        $(#[$attribute])*
        #[serde(tag = "event", rename_all = "kebab-case")]
        pub enum $name {
            /// The process started and recovered this state from its disk. All volatile state was reset.
            Start {
                /// Recovered current term.
                term: u64,
                /// The candidate that the node voted for in that term.
                vote: Option<String>,
                /// Index of the last recovered entry; 0 when the log is empty.
                last_index: u64,
                /// Term of that entry.
                last_term: u64,
                /// Checksum of all entries up to that one.
                last_chain: u32,
            },
            /// Term and vote were synced to disk.
            Save {
                /// Current term.
                term: u64,
                /// The candidate that the node voted for in that term.
                vote: Option<String>,
            },
            /// Entries were synced to disk. They replaced all entries from `first` on.
            Append {
                /// Index of the first of `entries`.
                first: u64,
                /// `[term, chain]` for each entry; `chain` is a checksum of the entry and all entries before it.
                entries: Vec<(u64, u32)>,
            },
            /// The role of the node changed.
            Role {
                /// `follower`, `pre-candidate`, `candidate` or `leader`.
                role: $role,
                /// Current term.
                term: u64,
                /// The leader of this term, if the node knows it.
                leader: Option<String>,
            },
            /// The commit index increased.
            Commit {
                /// Current term of the node.
                term: u64,
                /// New commit index.
                index: u64,
            },
            /// Committed entries were applied to the state machine.
            Apply {
                /// Index of the first of `entries`.
                first: u64,
                /// `[term, chain, digest]` for each entry; `digest` is a hash of the state machine after it.
                entries: Vec<(u64, u32, u64)>,
            },
            /// The first part of a snapshot from another node has arrived, and more must follow.
            Receive {
                /// Index of the last entry that the snapshot covers.
                index: u64,
                /// Term of that entry.
                term: u64,
            },
            /// A snapshot from another node was synced to disk. It replaced the whole log.
            Install {
                /// Index of the last entry that the snapshot covers.
                index: u64,
                /// Term of that entry.
                term: u64,
                /// Checksum of all entries up to that one.
                chain: u32,
            },
            /// The state machine was restored from a snapshot.
            Restore {
                /// Index of the last entry that the snapshot covers.
                index: u64,
                /// Term of that entry.
                term: u64,
                /// Checksum of all entries up to that one.
                chain: u32,
                /// Hash of the state machine.
                digest: u64,
            },
            /// The node began to write a snapshot of its state machine.
            Snapshot {
                /// Index of the last entry that the snapshot covers.
                index: u64,
                /// Term of that entry.
                term: u64,
            },
            /// The latest configuration in the node's log changed. It may not be committed yet.
            Configuration {
                /// The voting members.
                voters: Vec<String>,
                /// In a joint configuration, the voting members of the old configuration.
                outgoing: Vec<String>,
                /// Members that receive the log but do not vote.
                learners: Vec<String>,
            },
            /// A self-check of the node has failed.
            Mistake {
                /// What the node did.
                sentence: String,
            },
        }
    };
}
