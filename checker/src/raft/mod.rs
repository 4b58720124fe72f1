//! Whether the nodes of a cluster follow the rules of Raft.
//!
//! `rules` is the catalogue. Three engines check its rules, because their evidence proves different things:
//!
//! - [`traces`] have every change of a node, and say what is on its disk.
//! - [`samples`] come from any system with a status, but show only some moments, and only the memory.
//! - The simulator, a crate of its own, sees the status after each step and knows when each write ends.

pub mod learners;
pub mod rules;
pub mod samples;
pub mod traces;
