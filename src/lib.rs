//! A chaos-testing suite for consensus systems: real node processes run under faults, and checkers judge what clients saw.
//!
//! In reading order:
//!
//! - [`cli`]: the subcommands and their exit codes;
//! - [`run`]: one test, from the plan to the verdict; start here to embed a run in your own tests;
//! - `adaptor`: any library in the simulator;
//! - `batch`: the commands that make many runs: `campaign`, `compare` and `hunt`;
//! - `tune`: the measurement of election timeouts;
//! - `commands`: the other subcommands, one file each;
//! - [`error`]: why a command failed;
//! - [`for_xtask`]: what our own instruments use of this crate.

#[macro_use]
mod console;

mod adaptor;
mod batch;
mod bundle;
pub mod cli;
mod command_line;
mod commands;
mod coverage;
pub mod error;
pub mod for_xtask;
mod history_reader;
mod interrupt;
mod line_program;
mod maelstrom_node;
mod model_program;
pub mod node;
mod output_file;
mod own_checker;
pub mod run;
mod screen;
mod trials;
mod tune;
mod workers;

pub use batch::campaign;
pub use rafture_nemesis::duration;
