//! What several crates must agree on, although none of them may import the other.
//!
//! - [`duration`]: durations as text, such as `150ms`;
//! - [`text`]: how the bytes of a file become text;
//! - [`topology`]: which nodes must be healthy for a cluster to serve;
//! - [`declare_records!`]: the records of a node's trace.

pub mod duration;
pub mod text;
pub mod topology;
mod trace;
