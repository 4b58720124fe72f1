//! Line coverage of the server under test, from the instruments of Go, LLVM and JaCoCo. A killed process writes no counters, so they
//! are saved before each signal.
//!
//! | module | content |
//! |---|---|
//! | `setup` | what is decided before the first run: where the sources are, and whether a JVM gets the agent |
//! | `collector`, `life` | the counters of one run, and of one node from a start to its end |
//! | `go`, `llvm`, `jvm` | how a toolchain's counters are saved, and how its own programs turn them into a `profile` |
//! | `program`, `tool` | what an executable says about itself; calls of those programs |
//! | `profile`, `source` | compares such a profile with the source files |
//! | `counts` | the lines that ran in one run, and the sum of many |
//! | `folder` | that sum on disk, and its reports |
//! | `gaps`, `report`, `lcov`, `changes` | the order of places, the page's content, LCOV, and the lines that git calls changed |
//!
//! An error is one line for the user. Nothing here can fail a run.

mod changes;
mod collector;
mod counts;
mod folder;
mod gaps;
mod go;
mod jvm;
mod lcov;
mod life;
mod llvm;
mod profile;
mod program;
mod report;
mod setup;
mod source;
mod tool;

pub use changes::Changes;
pub use collector::RunCollector;
pub use counts::{Circumstances, Problem, RunCounts};
pub use folder::{Sum, check_merge, merge, stored_summary, write_reports};
pub use setup::{Setup, toolchains};

/// The folder for coverage, in the folder of a run or a night.
const FOLDER: &str = "coverage";

/// The value behind a lock, also after a panic of another thread: some counts are better than none.
fn locked<T>(lock: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    lock.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
