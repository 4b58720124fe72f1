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
extern crate rafture_runner;

mod adaptor;
mod batch;
mod bundle;
pub mod cli;
mod commands;
mod coverage;
pub mod for_xtask;
mod maelstrom_node;
pub mod node;
mod output_file;
mod screen;
mod trials;
mod tune;

pub use batch::campaign;
pub use rafture_nemesis::duration;
use rafture_runner::{
    command_line, console, history_reader, interrupt, line_program, model_program, own_checker, workers,
};
pub use rafture_runner::{error, run};
