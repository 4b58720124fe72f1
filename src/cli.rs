//! The command line: subcommands, help, messages on standard error, exit codes.

use std::ffi::OsString;
use std::panic::UnwindSafe;
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use nix::sys::signal::{SigHandler, Signal};
use rafture_checker::verdict::Verdict;

use crate::batch::{campaign, compare, hunt};
use crate::commands::{
    bench, check, defects, history, init, machine, prune, replay, report, run, serve, shell, shrink,
};
use crate::error::Error;
use crate::run::flags::{self, Flag, OnOrOff};
use crate::run::{Arguments, exact, warn};
use crate::{adaptor, interrupt, maelstrom_node, node, tune};

mod help;
mod ignored;
#[cfg(test)]
#[path = "../tests/releases/command_lines.rs"]
mod releases;

/// Chaos tests for consensus systems: inject faults, record operations, check the history
#[derive(Debug, Parser)]
#[command(name = "rafture", version, after_long_help = help::EXIT_CODES)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Start a cluster, inject faults while clients use it, and check the history
    #[command(args = flags::short_forms())]
    Run {
        #[command(flatten)]
        arguments: Box<Arguments>,
        #[command(flatten)]
        command: run::CommandFlags,
    },
    Campaign(campaign::CampaignArguments),
    #[command(args = flags::short_forms())]
    Compare(Box<compare::CompareArguments>),
    Shrink(shrink::ShrinkArguments),
    Replay(replay::ReplayArguments),
    #[command(args = flags::short_forms())]
    Hunt(Box<hunt::HuntArguments>),
    Check(check::CheckArguments),
    History(history::HistoryArguments),
    Report(report::ReportArguments),
    Serve(serve::ServeArguments),
    Prune(prune::PruneArguments),
    /// List the systems and workloads, and whether each system can run on this machine
    Systems,
    Defects(defects::DefectsArguments),
    /// Show what this machine allows, and which faults need more. With a description or an adaptor, try each of its parts
    Doctor(machine::DoctorArguments),
    /// Remove what a killed run left behind, as every run does at its start
    Clean(machine::StoreArguments),
    Tune(Box<tune::TuneArguments>),
    Sim(Box<adaptor::SimArguments>),
    Bench(bench::BenchArguments),
    Init(init::InitArguments),
    Node(node::NodeArguments),
    #[command(hide = true)]
    MaelstromNode(maelstrom_node::MaelstromNodeArguments),
    /// Make the run that the host has requested, inside of the VM
    #[command(hide = true)]
    InMachine,
    Completions(shell::CompletionsArguments),
    Man(shell::ManArguments),
}

/// A command line that was understood.
#[derive(Debug)]
struct Parsed {
    command: Command,
    /// The flags of `run`, `hunt` or `compare` as they were typed.
    typed: Vec<Flag>,
    /// One line for each flag that the mode of the command ignores.
    warnings: Vec<String>,
}

/// Runs the command that the arguments name, and returns its exit code.
pub fn main() -> ExitCode {
    if exact::is_first_process() {
        return ExitCode::from(u8::from(exact::serve().is_err()));
    }
    let Parsed { command, typed, warnings } = match parse(std::env::args_os()) {
        Ok(parsed) => parsed,
        Err(error) => return refuse(&error),
    };
    let is_bisecting = matches!(&command, Command::Compare(compare) if compare.bisect);
    let code = exit_code(matches!(command, Command::Node(_)), || {
        warn(warnings);
        execute(command, &typed)
    });
    // `git bisect run` takes all codes up to 127 for a bad commit, except 125. A higher one ends the bisection.
    ExitCode::from(if is_bisecting && (2..128).contains(&code) { 125 } else { code })
}

/// Whether this process is meant to be `rafture`. A program that contains this one asks, because runs and nodes start their own executable.
pub fn is_called() -> bool {
    let first = std::env::args_os().nth(1);
    exact::is_first_process()
        || first.as_ref().and_then(|name| name.to_str()).is_some_and(Command::has_subcommand)
}

/// Prints why a command line starts nothing, and returns the exit code. `--help` and `--version` arrive here too. They are not errors.
pub fn refuse(error: &clap::Error) -> ExitCode {
    let _ = error.print();
    ExitCode::from(if error.use_stderr() { 254 } else { 0 })
}

/// Runs a command, shows its messages and its error, and returns its exit code.
pub fn exit_code(is_server: bool, command: impl FnOnce() -> Result<Verdict, Error> + UnwindSafe) -> u8 {
    show_messages(is_server);
    match std::panic::catch_unwind(command) {
        Ok(Ok(verdict)) => {
            let loss = crate::console::loss().inspect(|error| {
                eprintln!("rafture: cannot write the standard output: {error} (hint: free some space; stored results are complete)");
            });
            Verdict::worst(loss.map(|_| Verdict::Harness).into_iter().chain([verdict])).exit_code()
        }
        Ok(Err(error)) => {
            eprintln!("rafture: {error}");
            error.exit_code()
        }
        // The panic handler has printed the message.
        Err(_) => 255,
    }
}

/// All commands. Each flag whose value is named `on|off` gets the same spellings.
fn program() -> clap::Command {
    let spell = |flag: clap::Arg| match flag.get_value_names() {
        Some([name]) if name == "on|off" && flag.get_num_args().is_none() => flag.on_or_off(),
        _ => flag,
    };
    Cli::command().mut_subcommands(|command| command.mut_args(spell))
}

fn parse(line: impl IntoIterator<Item = impl Into<OsString> + Clone>) -> Result<Parsed, clap::Error> {
    let mut program = help::arrange(program());
    let matches = program.try_get_matches_from_mut(line)?;
    let mut command = Cli::from_arg_matches(&matches)?.command;
    let warnings = ignored::warnings(&command, &program, &matches);
    let run = match &mut command {
        Command::Run { arguments, .. } => &mut **arguments,
        Command::Hunt(hunt) => &mut hunt.run,
        Command::Compare(compare) => &mut compare.run,
        _ => return Ok(Parsed { command, typed: Vec::new(), warnings }),
    };
    let (_, line) = matches.subcommand().expect("it has one");
    let typed = flags::typed(line)?;
    *run = flags::meaning(&typed)?;
    Ok(Parsed { command, typed, warnings })
}

/// Prints what the libraries report through `tracing` to standard error. In the log of a server, each message has its time.
fn show_messages(is_server: bool) {
    let messages = tracing_subscriber::fmt()
        .with_writer(|| crate::console::Messages)
        .with_level(false)
        .with_target(false)
        .with_ansi(false)
        // It would report a failed write with another one, and panic.
        .log_internal_errors(false);
    if is_server { messages.init() } else { messages.without_time().init() }
}

fn execute(command: Command, typed: &[Flag]) -> Result<Verdict, Error> {
    let only_prints = matches!(
        command,
        Command::Systems | Command::Run { command: run::CommandFlags { dry_run: true, .. }, .. }
    );
    if only_prints || matches!(command, Command::Check(_) | Command::History(_) | Command::Sim(_)) {
        end_on_closed_pipe();
    }
    match command {
        Command::Run { arguments, command } => run::run(&arguments, typed, &command),
        Command::Campaign(arguments) => campaign::campaign(&arguments, || {
            interrupt::watch(
                "the current runs end early and are checked; the same command continues the night",
            )
        }),
        Command::Compare(arguments) => compare::compare(&arguments, typed),
        Command::Shrink(arguments) => shrink::shrink(&arguments, shrink::watch_interrupt),
        Command::Replay(arguments) => replay::replay(&arguments),
        Command::Hunt(arguments) => {
            // Its runs write their warnings only into logs that are deleted.
            run::plan(&Arguments { exact: true, ..arguments.run.clone() }, typed)?;
            hunt::hunt(&arguments)
        }
        Command::Check(arguments) => check::check(&arguments),
        Command::History(arguments) => history::history(&arguments),
        Command::Report(arguments) => report::report(&arguments),
        Command::Serve(arguments) => serve::serve(arguments),
        Command::Prune(arguments) => prune::prune(&arguments),
        Command::Systems => {
            machine::systems();
            Ok(Verdict::Valid)
        }
        Command::Defects(arguments) => Ok(defects::defects(&arguments)),
        Command::Doctor(arguments) => machine::doctor(&arguments),
        Command::Clean(arguments) => machine::clean(&arguments),
        Command::Bench(arguments) => bench::bench(&arguments),
        Command::Tune(arguments) => tune::tune(&arguments),
        Command::Sim(arguments) => adaptor::sim(&arguments),
        Command::Completions(arguments) => Ok(shell::completions(&arguments, program())),
        Command::Man(arguments) => shell::man(&arguments, program()),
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
