//! The Raft node: a replicated key-value store with the protocol of Redis (RESP).
//!
//! The modules, in reading order:
//!
//! - [`rules`]: the safety rules, which planted bugs can switch off;
//! - [`raft`]: the consensus core, without IO;
//! - [`storage`]: the data on disk;
//! - [`machine`]: the replicated state machine;
//! - [`resp`]: the protocol of clients; [`wire`]: that of nodes;
//! - [`replica`]: core and state machine together, still without IO;
//! - `audit`: checks each step of a replica;
//! - [`server`]: a replica as a process.

mod audit;
mod codec;
pub mod machine;
pub mod raft;
pub mod replica;
pub mod resp;
pub mod rules;
pub mod server;
pub mod storage;
pub mod wire;
