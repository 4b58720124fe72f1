//! The commands that make many runs. Each lists its tasks, gives them to the one runner, and prints the results.
//!
//! | module | content |
//! |---|---|
//! | `runner` | makes tasks: shards, jobs, progress, when to stop, and how to resume |
//! | `journal` | the results of finished tasks on disk, and the build that made them |
//! | `gate` | how many clusters run at once |
//! | `triage` | what a violation means for a night or a comparison |
//! | `campaign` | the runs of a night |
//! | `compare` | the same runs of two builds |
//! | `hunt` | exact runs, until one fails |

pub mod campaign;
mod capacity;
pub(crate) mod compare;
mod gate;
pub(crate) mod hunt;
pub(crate) mod journal;
pub(crate) mod runner;
pub(crate) mod triage;

/// The folder with the attempts of `cargo xtask record`, below that of their name in the store. `campaign merge` joins them too.
pub const ATTEMPTS: &str = "attempts";
