//! `rafture history`: shows, converts, cuts and verifies history files.

mod cut;
pub(crate) mod witness_file;

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

use clap::{Args, Subcommand, ValueEnum};
use rafture_checker::history::{FieldMap, History, Outcome, ParsedHistory, Process, Reader, RecordedEvent};
use rafture_checker::models::ModelKind;
use rafture_checker::verdict::Verdict;
use rafture_checker::{statistics, witness};
use rafture_reports::text_drawing::plain;

use crate::error::{Error, require, shown};
use crate::history_reader;
use crate::model_program::RunningModel;
use crate::output_file::OutputKind;

/// Show, convert, cut and verify history files
#[derive(Debug, Args)]
pub(crate) struct HistoryArguments {
    #[command(subcommand)]
    command: HistoryCommand,
    /// Names of the fields or columns, such as `process=client,value=result,ignore=site`
    #[arg(long, global = true, value_name = "PART=FIELD,…")]
    map: Option<FieldMap>,
}

#[derive(Debug, Subcommand)]
enum HistoryCommand {
    /// Show the format, the model, the number of keys, processes and operations, and how the first operations were understood
    Show {
        /// History file in any format
        file: PathBuf,
    },
    /// Write a history in another format
    Convert {
        /// History file in any format
        file: PathBuf,
        #[command(flatten)]
        output: Output,
    },
    /// Write a part of a history, which is a history too
    Cut {
        /// History file in any format
        file: PathBuf,
        #[command(flatten)]
        part: cut::Part,
        #[command(flatten)]
        output: Output,
    },
    /// Verify the witness of a valid history
    Verify {
        /// History file in any format
        file: PathBuf,
        /// File that `rafture check --witness` wrote
        witness: PathBuf,
        /// The model of the check, if it was a program
        #[arg(long, value_name = "PROGRAM")]
        model: Option<String>,
    },
}

/// A written history looks like a recorded one, which must never be replaced. So the last line of a file has this white space at its end,
/// which readers of JSON and EDN skip.
const FILE_END: &str = " \t\n";
const OUTPUT: OutputKind = OutputKind {
    flag: "--output",
    starts: &[r#"{"index":0,"#, "{:index 0,"],
    is_own: |text| text.ends_with(FILE_END),
};

/// Where to write, and in which format.
#[derive(Debug, Args)]
struct Output {
    /// Format to write
    #[arg(long, value_enum, default_value_t = OutputFormat::Jsonl, value_name = "FORMAT")]
    to: OutputFormat,
    /// File to write [default: standard output]
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
}

/// The formats that can be written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum OutputFormat {
    /// One JSON event a line, like the histories of runs
    Jsonl,
    /// One Jepsen map a line
    Edn,
}

/// Executes a subcommand.
pub(crate) fn history(arguments: &HistoryArguments) -> Result<Verdict, Error> {
    let map = &arguments.map.clone().unwrap_or_default();
    match &arguments.command {
        HistoryCommand::Show { file } => {
            show(&read(file, map)?);
            Ok(Verdict::Valid)
        }
        HistoryCommand::Convert { file, output } => {
            OUTPUT.require_replaceable(output.output.as_deref())?;
            let recorded = read(file, map)?;
            write(&recorded, &recorded.events, output)
        }
        HistoryCommand::Cut { file, part, output } => {
            OUTPUT.require_replaceable(output.output.as_deref())?;
            let recorded = read(file, map)?;
            let tape = cut::cut(&recorded, part)?;
            write(&recorded, &tape, output)
        }
        HistoryCommand::Verify { file, witness, model } => verify(file, witness, model.as_deref(), map),
    }
}

fn read(file: &Path, map: &FieldMap) -> Result<ParsedHistory, Error> {
    let recorded =
        history_reader::read(file, None, |format| Reader::keeping_events(format).with_fields(map.clone()))?;
    for notice in &recorded.notices {
        tracing::warn!("{}: {}", shown(file), plain(notice));
    }
    Ok(recorded)
}

fn verify(file: &Path, path: &Path, program: Option<&str>, map: &FieldMap) -> Result<Verdict, Error> {
    let reader = if program.is_some() { Reader::verbatim } else { Reader::new };
    let history = history_reader::read(file, None, |format| reader(format).with_fields(map.clone()))?.history;
    let verified = if let Some(program) = program {
        let orders = witness_file::read_orders(path, &history)?;
        let running = RunningModel::start(program, std::time::Duration::MAX)?;
        let violated =
            witness::verify_program(&history, &mut running.model.lock(), &orders).map_err(Error::Argument)?;
        violated.map_or(Ok(()), Err)
    } else {
        let claimed = witness_file::read(path, &history)?;
        witness::verify(&history, (claimed.model, &claimed.initial), &claimed.orders)
    };
    match verified {
        Ok(()) => {
            println!("valid: the witness explains all {} operations", history.operations.len());
            Ok(Verdict::Valid)
        }
        Err(reason) => {
            println!("the witness does not explain the history: {reason}");
            Ok(Verdict::Unknown)
        }
    }
}

fn show(recorded: &ParsedHistory) {
    let ParsedHistory { history, events: tape, format, .. } = recorded;
    let mut keys: Vec<_> = history.operations.iter().map(|operation| operation.key).collect();
    keys.sort_unstable();
    keys.dedup();
    let mut processes: Vec<u64> = history.operations.iter().map(|operation| operation.process).collect();
    processes.sort_unstable();
    processes.dedup();
    let times = || tape.iter().map(|event| event.time);
    let duration_ns = times().max().unwrap_or_default() - times().min().unwrap_or_default();
    let faults = tape.iter().filter(|event| event.process == Process::Nemesis).count();
    let model = ModelKind::of(history).map_or("unknown".into(), |kind| kind.to_string());
    println!("format     {format}");
    println!("model      {model}");
    println!("operations {}", history.operations.len());
    println!("events     {}, {faults} of the nemesis", history.event_count());
    println!("keys       {}", keys.len());
    println!("processes  {}", processes.len());
    println!("duration   {:.3} s", duration_ns as f64 / 1e9);
    println!();
    let counts = statistics::counts(history);
    let width = counts.keys().map(String::len).max().unwrap_or_default().max(12);
    println!("{:<width$} {:>10} {:>10} {:>10} {:>10}", "", "invoked", "ok", "fail", "info");
    for (f, counts) in counts {
        let statistics::Counts { invoked, ok, fail, info } = counts;
        println!("{f:<width$} {invoked:>10} {ok:>10} {fail:>10} {info:>10}");
    }
    println!();
    show_first(history);
}

/// Prints the first operations as the checkers see them.
fn show_first(history: &History) {
    const OPERATIONS: usize = 10;
    const CELL_LETTERS: usize = 40;
    let mut rows = vec![["line", "process", "f", "key", "argument", "outcome", "result"].map(String::from)];
    for operation in history.operations.iter().take(OPERATIONS) {
        let [key, argument, result] = [operation.key, operation.argument, operation.result]
            .map(|value| history.values.to_json(value).to_string());
        let outcome = match operation.outcome {
            Outcome::Ok => "ok",
            Outcome::Fail => "fail",
            Outcome::Info => "info",
        };
        let (line, process) =
            (operation.line().unwrap_or(0).to_string(), history.process_name(operation).to_string());
        let row = [line, process, history.f(operation).into(), key, argument, outcome.into(), result];
        rows.push(row.map(|cell| match cell.char_indices().nth(CELL_LETTERS) {
            Some((end, _)) => plain(&cell[..end]) + "…",
            None => plain(&cell),
        }));
    }
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    for row in &rows {
        let cells = row.iter().enumerate().map(|(column, cell)| format!("{cell:<0$}  ", width(column)));
        println!("{}", cells.collect::<String>().trim_end());
    }
}

fn write(recorded: &ParsedHistory, tape: &[RecordedEvent], output: &Output) -> Result<Verdict, Error> {
    require(
        recorded.history.is_timed(),
        "the history has no times, and all output formats need them (hint: check the file as it is)",
    )?;
    let write = || -> io::Result<()> {
        let out: Box<dyn Write> = match &output.output {
            Some(path) => Box::new(File::create(path)?),
            None => Box::new(io::stdout().lock()),
        };
        let mut out = BufWriter::new(out);
        let values = &recorded.history.values;
        for (event, index) in tape.iter().zip(0..) {
            let line = match output.to {
                OutputFormat::Jsonl => event.to_jsonl(values, index),
                OutputFormat::Edn => event.to_edn(values, index),
            };
            let ends_file = output.output.is_some() && std::ptr::eq(event, &tape[tape.len() - 1]);
            write!(out, "{line}{}", if ends_file { FILE_END } else { "\n" })?;
        }
        out.flush()
    };
    let path = || output.output.clone().unwrap_or_else(|| "standard output".into());
    write().map_err(|source| Error::UnwritableFile(path(), source))?;
    Ok(Verdict::Valid)
}
