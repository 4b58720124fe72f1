//! The commands that make many runs. Each lists its tasks, gives them to the one runner, and prints the results.
//!
//! | module | content |
//! |---|---|
//! | `runner` | makes tasks: shards, jobs, progress, when to stop, and how to resume |
//! | `journal` | the results of finished tasks on disk, and the build that made them |
//! | `build` | which build of a server a run tests |
//! | `gate` | how many clusters run at once |
//! | `triage` | what a violation means for a night or a comparison |
//! | `campaign` | the runs of a night |
//! | `compare` | the same runs of two builds |
//! | `hunt` | exact runs, until one fails |
//! | `record` | searches for known bugs of real systems |
//! | `defects` | searches for planted bugs |

mod build;
pub mod campaign;
mod capacity;
pub(crate) mod compare;
pub(crate) mod defects;
mod gate;
pub(crate) mod hunt;
mod journal;
pub(crate) mod record;
mod runner;
pub(crate) mod triage;
