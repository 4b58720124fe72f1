//! Tests the crash images of a run, when its own cluster has stopped. [`rafture_nemesis::disk::images`] has taken them.
//!
//! A quick test starts one node on its image. A fork starts the whole cluster, and continues the history. A failed
//! fork is an ordinary run, in a folder below that of its parent.
//!
//! | module | content |
//! |---|---|
//! | `fairness` | which images a system must survive |
//! | `source` | the run that has taken an image, and its history up to that instant |
//! | `start` | what a fork must know beside the files of the nodes |
//! | `quick`, `fork` | the two tests |
//! | `queue`, `memory` | which image comes next, by what earlier runs have tried |
//! | `pace` | how many tests run at once, and for how long |
//! | `search` | makes the tests, and counts them |
//! | `failure` | repeats a failed fork, tries its neighbours, and stores it |
//! | [`replay`] | starts a stored image again |

mod failure;
pub(super) mod fairness;
mod fork;
mod memory;
mod pace;
mod queue;
mod quick;
pub mod replay;
mod search;
mod source;
mod start;

pub(super) use fork::Site;
pub use memory::FILE as MEMORY_FILE;
pub(super) use search::{Tested, test};
pub(super) use source::Taken;
pub(super) use start::{Known, Start};
