//! `cargo xtask` as we run it, and the node's own world. All tests are one program, so that they are built and run quickly.

#[path = "../../../tests/command/mod.rs"]
#[expect(dead_code, unused_imports, reason = "the tests of rafture use the rest")]
mod command;
mod deep_bugs;
mod defects;
mod experiments;
mod guide;
#[path = "../../../tests/suite/programs.rs"]
mod programs;
mod record;
mod releases;
mod simulation;
mod world;

use command::rafture as xtask;

/// It has the commands of `rafture` too.
const PROGRAM: &str = env!("CARGO_BIN_EXE_xtask");
const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
