//! `broadcast`: every message that one node gets must reach all nodes (Maelstrom's `broadcast`).
//!
//! What a bug looks like in a history: a message was accepted, and the last reads of some nodes do not have it.

use super::definition::Definition;
use super::g_set::growing_set;

pub(super) fn new() -> Definition {
    growing_set("broadcast", "every message reaches all nodes in the end", &["broadcast", "read"])
}
