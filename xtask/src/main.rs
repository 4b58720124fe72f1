//! `cargo xtask`: the instruments that measure rafture itself. Users of rafture need none of them, so they are no part of its program.
//!
//! | module | content |
//! |---|---|
//! | `record` | finds known bugs of real systems again. `bugs/` has published bugs as data, and `regressions/` has mistakes that we put into real servers |
//! | `defects` | how soon each planted bug is found |
//! | `world` | the built-in node in its own simulated world, which is the crate in `xtask/world` |
//! | `tuning` | Figure 16 of the Raft paper, and studies of elections |
//! | `git` | the commit of a measurement |
//!
//! The instruments start `rafture` and read its `--json`, so they measure what users get. This executable is that `rafture` too: with the
//! first argument `run`, `sim` or `node`, it does what the program does. So no measurement can use a program from an older build.

/// As in `rafture`, a closed pipe or a full disk for the console causes no panic.
macro_rules! print {
    ($($part:tt)+) => { rafture::for_xtask::print(format_args!($($part)+)) };
}

macro_rules! println {
    () => { print!("\n") };
    ($($part:tt)+) => { print!("{}\n", format_args!($($part)+)) };
}

mod defects;
mod git;
mod record;
mod tuning;
mod world;

use std::process::ExitCode;

use clap::{Parser, Subcommand};
use rafture::cli;

use defects::DefectsCommand;

/// The instruments that measure rafture itself
#[derive(Debug, Parser)]
#[command(bin_name = "cargo xtask")]
enum Command {
    Record(record::RecordArguments),
    #[command(subcommand)]
    Defects(DefectsCommand),
    World(world::WorldArguments),
    Figure16(tuning::figure16::Figure16Arguments),
    Study(tuning::studies::StudyArguments),
}

fn main() -> ExitCode {
    let is_own =
        std::env::args_os().nth(1).is_some_and(|name| name.to_str().is_some_and(Command::has_subcommand));
    if !is_own && cli::is_called() {
        return cli::main();
    }
    let command = match Command::try_parse() {
        Ok(command) => command,
        Err(error) => return cli::refuse(&error),
    };
    ExitCode::from(cli::exit_code(false, || match &command {
        Command::Record(arguments) => record::record(arguments),
        Command::Defects(DefectsCommand::Measure(arguments)) => defects::measure(arguments),
        Command::World(arguments) => world::world(arguments),
        Command::Figure16(arguments) => tuning::figure16::figure16(arguments),
        Command::Study(arguments) => tuning::studies::study(arguments),
    }))
}
