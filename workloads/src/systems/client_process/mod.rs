//! The processes that carry out operations for a description. `docs/client-protocol.md` has their messages.

mod link;
mod process;
mod shared;

use serde_json::{Value, json};

pub(super) use link::Link;
pub(super) use shared::Processes;

/// The client processes write their errors to this file, in the folder of the run.
pub(super) const LOG: &str = "clients.log";

/// Libraries for Maelstrom expect it.
fn init() -> Value {
    json!({ "type": "init", "node_id": "client", "node_ids": ["client"] })
}
