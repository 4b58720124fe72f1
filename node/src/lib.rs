//! The Raft node: a replicated key-value store with the protocol of Redis (RESP).
//!
//! The modules, in reading order:
//!
//! - [`raft`]: the consensus core, without IO;
//! - [`storage`]: the data on disk;
//! - [`machine`]: the replicated state machine;
//! - [`resp`]: the protocol of clients; [`wire`]: that of nodes;
//! - [`replica`]: core and state machine together, still without IO;
//! - [`server`]: a replica as a process;
//! - [`rules`]: the list of the planted bugs; `testing`: their code, the trace and the self-checks.
//!
//! `raft`, `machine`, `replica` and `storage` contain only correct code. Tests attach to it in two ways:
//!
//! - A function that is marked `#[decision]` holds one rule of the paper. `testing/planted/` has a constant of the same name with
//!   its wrong variants. The attribute calls a variant if the node was started with that bug.
//! - A replica reports what happens to one hook, `replica/observer.rs`. The trace and the self-checks are observers.
//!   Trial crashes wrap the disk, and late messages stand before the replica, so they need no hook.
//!
//! Each self-check has a name. `testing/tests/` makes every one fail by that name, and fails if a check has no such case.

mod codec;
pub mod machine;
pub mod raft;
pub mod replica;
pub mod resp;
pub mod rules;
pub mod server;
pub mod storage;
mod testing;
pub mod wire;
