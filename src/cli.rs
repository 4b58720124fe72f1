//! The command line: subcommands, help, messages on standard error, exit codes.

use std::ffi::OsString;
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use nix::sys::signal::{SigHandler, Signal};
use rafture_checker::verdict::Verdict;

use crate::batch::campaign::{self, CampaignArguments};
use crate::batch::defects::{self, DefectsArguments};
use crate::batch::hunt::{self, HuntArguments};
use crate::batch::record::{self, RecordArguments};
use crate::commands::bench::{self, BenchArguments};
use crate::commands::check::{self, CheckArguments};
use crate::commands::history::{self, HistoryArguments};
use crate::commands::init::{self, InitArguments};
use crate::commands::machine::{self, DoctorArguments, StoreArguments};
use crate::commands::prune::{self, PruneArguments};
use crate::commands::replay::{self, ReplayArguments};
use crate::commands::report::{self, ReportArguments};
use crate::commands::run;
use crate::commands::serve::{self, ServeArguments};
use crate::commands::shell::{self, CompletionsArguments, ManArguments};
use crate::commands::shrink::{self, ShrinkArguments};
use crate::commands::sim::{self, SimArguments};
use crate::error::Error;
use crate::interrupt;
use crate::maelstrom_node::{self, MaelstromNodeArguments};
use crate::node::{self, NodeArguments};
use crate::run::{RunArguments, exact, flags};
use crate::tune::{self, TuneArguments};

mod help;
#[cfg(test)]
#[path = "../tests/releases/command_lines.rs"]
mod releases;

/// Chaos tests for consensus systems: inject faults, record operations, check the history
#[derive(Debug, Parser)]
#[command(name = "rafture", version, after_help = help::EXIT_CODES)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    #[command(args = flags::short_forms())]
    Run(Box<RunArguments>),
    Campaign(CampaignArguments),
    Shrink(ShrinkArguments),
    Replay(ReplayArguments),
    #[command(args = flags::short_forms())]
    Hunt(Box<HuntArguments>),
    Record(RecordArguments),
    Check(CheckArguments),
    History(HistoryArguments),
    Report(ReportArguments),
    Serve(ServeArguments),
    Prune(PruneArguments),
    /// List the systems and workloads, and whether each system can run on this machine
    Systems,
    Defects(DefectsArguments),
    /// Show what this machine allows, and which faults need more. With a description or an adaptor, try each of its parts
    Doctor(DoctorArguments),
    /// Remove what a killed run left behind, as every run does at its start
    Clean(StoreArguments),
    Tune(TuneArguments),
    Sim(Box<SimArguments>),
    Bench(BenchArguments),
    Init(InitArguments),
    Node(NodeArguments),
    #[command(hide = true)]
    MaelstromNode(MaelstromNodeArguments),
    /// Make the run that the host has requested, inside of an emulated machine
    #[command(hide = true)]
    InMachine,
    Completions(CompletionsArguments),
    Man(ManArguments),
}

/// Runs the command that the arguments name, and returns its exit code.
pub fn main() -> ExitCode {
    if exact::is_first_process() {
        return ExitCode::from(u8::from(exact::serve().is_err()));
    }
    let command = match parse(std::env::args_os()) {
        Ok(command) => command,
        Err(error) => {
            // `--help` and `--version` arrive here too. They are not errors.
            let code = if error.use_stderr() { 254 } else { 0 };
            let _ = error.print();
            return ExitCode::from(code);
        }
    };
    show_messages();
    match std::panic::catch_unwind(|| execute(command)) {
        Ok(Ok(verdict)) => ExitCode::from(verdict.exit_code()),
        Ok(Err(error)) => {
            eprintln!("rafture: {error}");
            ExitCode::from(error.exit_code())
        }
        // The panic handler has printed the message.
        Err(_) => ExitCode::from(255),
    }
}

fn parse(line: impl IntoIterator<Item = impl Into<OsString> + Clone>) -> Result<Command, clap::Error> {
    let matches = help::with_groups(Cli::command()).try_get_matches_from(line)?;
    let mut command = Cli::from_arg_matches(&matches)?.command;
    let run = match &mut command {
        Command::Run(run) => &mut **run,
        Command::Hunt(hunt) => &mut hunt.run,
        _ => return Ok(command),
    };
    let (_, line) = matches.subcommand().expect("it has one");
    *run = flags::meaning(&flags::typed(line)?)?;
    Ok(command)
}

/// Prints what the libraries report through `tracing` to standard error, the message alone.
fn show_messages() {
    let messages = tracing_subscriber::fmt()
        .with_writer(std::io::stderr)
        .without_time()
        .with_level(false)
        .with_target(false)
        .with_ansi(false);
    messages.init();
}

fn execute(command: Command) -> Result<Verdict, Error> {
    if matches!(command, Command::Check(_) | Command::History(_) | Command::Sim(_) | Command::Systems) {
        end_on_closed_pipe();
    }
    match command {
        Command::Run(arguments) => run::run(&arguments),
        Command::Campaign(arguments) => campaign::campaign(&arguments, || {
            interrupt::watch("no new run starts, and the current runs are finished")
        }),
        Command::Shrink(arguments) => shrink::shrink(&arguments, shrink::watch_interrupt),
        Command::Replay(arguments) => replay::replay(&arguments),
        Command::Hunt(arguments) => hunt::hunt(&arguments),
        Command::Record(arguments) => record::record(&arguments),
        Command::Check(arguments) => check::check(&arguments),
        Command::History(arguments) => history::history(&arguments),
        Command::Report(arguments) => report::report(&arguments),
        Command::Serve(arguments) => serve::serve(arguments),
        Command::Prune(arguments) => prune::prune(&arguments),
        Command::Systems => {
            machine::systems();
            Ok(Verdict::Valid)
        }
        Command::Defects(arguments) => {
            defects::defects(&arguments, || interrupt::watch("the runs so far are counted"))
        }
        Command::Doctor(arguments) => machine::doctor(&arguments),
        Command::Clean(arguments) => machine::clean(&arguments),
        Command::Bench(arguments) => bench::bench(&arguments),
        Command::Tune(arguments) => tune::tune(&arguments),
        Command::Sim(arguments) => sim::sim(&arguments),
        Command::Completions(arguments) => Ok(shell::completions(&arguments, Cli::command())),
        Command::Man(arguments) => shell::man(&arguments, Cli::command()),
        Command::Init(arguments) => init::init(arguments),
        Command::Node(arguments) => node::node(arguments).map(|()| Verdict::Valid),
        Command::MaelstromNode(arguments) => maelstrom_node::run(arguments),
        Command::InMachine => exact::run_request().map(|()| Verdict::Valid),
    }
}

/// Lets a command that only reads end quietly when its output is closed, as in `rafture check … | head`.
fn end_on_closed_pipe() {
    // SAFETY: the default action runs no code of this program.
    let _ = unsafe { nix::sys::signal::signal(Signal::SIGPIPE, SigHandler::SigDfl) };
}

#[cfg(test)]
mod tests;
