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
