//! One run, from its flags to its verdict and its files. The commands of `rafture` are above this crate.
//!
//! | module | content |
//! |---|---|
//! | [`run`] | the plan, the phases of a run, and the checkers that judge it; start here |
//! | [`launcher`] | starts a cluster, also for `tune` and `bench` |
//! | [`own_checker`] | judges a workload that a description defines, and tests that checker with changed results |
//! | [`history_reader`] | reads a history from a file, a folder or an archive |
//! | [`line_program`], [`model_program`] | a program of the user that answers lines: an adaptor, a check program or a model |
//! | [`error`] | why a command failed, with its exit code |
//! | [`console`], [`command_line`] | printing that cannot panic; commands that a user can copy |
//! | [`interrupt`], [`workers`] | Ctrl-C; work on several threads |

#[macro_use]
pub mod console;

pub mod command_line;
pub mod error;
pub mod history_reader;
pub mod interrupt;
pub mod launcher;
pub mod line_program;
pub mod model_program;
pub mod own_checker;
pub mod run;
pub mod workers;

use rafture_nemesis::duration;
