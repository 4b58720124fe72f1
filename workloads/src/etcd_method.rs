//! The operations of the workloads `revisions` and `kubernetes`. They have no steps: each value is a request of etcd's API.

/// The users that [`Method::AuthEnable`] creates besides `root`.
pub(crate) const USERS: [&str; 2] = ["alice", "bob"];

/// The kind of such an operation. `docs/etcd.md` has the values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Method {
    Range,
    SerializableRange,
    Put,
    Delete,
    Txn,
    ReadTxn,
    Compact,
    LeaseGrant,
    LeaseRevoke,
    WatchStream,
    Defragment,
    Hashes,
    AuthEnable,
    RoleGrant,
    RoleDelete,
}

const NAMES: [(&str, Method); 15] = [
    ("kv-range", Method::Range),
    ("member-range", Method::SerializableRange),
    ("kv-put", Method::Put),
    ("kv-delete", Method::Delete),
    ("kv-txn", Method::Txn),
    ("kv-read-txn", Method::ReadTxn),
    ("kv-compact", Method::Compact),
    ("lease-grant", Method::LeaseGrant),
    ("lease-revoke", Method::LeaseRevoke),
    ("watch-stream", Method::WatchStream),
    ("member-defragment", Method::Defragment),
    ("member-hashes", Method::Hashes),
    ("auth-enable", Method::AuthEnable),
    ("role-grant", Method::RoleGrant),
    ("role-delete", Method::RoleDelete),
];

impl Method {
    pub(crate) fn named(f: &str) -> Option<Method> {
        NAMES.iter().find(|(name, _)| *name == f).map(|&(_, method)| method)
    }

    pub(crate) fn name(self) -> &'static str {
        NAMES.iter().find(|(_, method)| *method == self).expect("the table is complete").0
    }
}
