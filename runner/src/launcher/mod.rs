//! Starts a cluster of a system under test, for `rafture run`, `tune` and `bench`.
//!
//! `rafture-workloads` knows the systems, and `rafture-nemesis` runs processes. Neither imports the other, so this module joins them.
//!
//! | module | content |
//! |---|---|
//! | `nodes` | the addresses, folders and command lines of the nodes |
//! | `start` | starts the nodes, and waits until the cluster is ready |
//! | `start_failure` | why it did not become ready |
//! | `lateness` | whether the machine is overloaded while it runs |

mod lateness;
mod nodes;
mod start;
mod start_failure;

pub(crate) use start_failure::log_end;
pub use {
    lateness::LatenessMonitor,
    nodes::{cluster, layout, layout_on, node_spec, settings},
    start::{StartFailure, await_ready, start_nodes},
};
