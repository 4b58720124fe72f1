//! `rafture check`: checks recorded histories, one after the other, each within its time and memory limits. Traces are checked
//! together, in `traces`.

pub(crate) mod budget;
mod doubts;
mod history;
mod own_model;
mod own_workload;
mod promise;
mod trace_files;
mod traces;

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use rafture_checker::check::{self, Outcome};
use rafture_checker::consistency::Consistency;
use rafture_checker::history::{Datum, FieldMap, Format, History, ParsedHistory};
use rafture_checker::models::ModelKind;
use rafture_checker::verdict::Verdict;
use rafture_reports::text_drawing::{drawing, plain};
use rafture_reports::{CounterexamplePage, counterexample_html, own_counterexample_html};
use serde_json::json;

use super::history::witness_file;
use crate::duration::{Span, time_limit};
use crate::error::{Error, require, shown};
use crate::history_reader::{self, Stopped};
use crate::model_program::{SharedModel, is_program};
use crate::output_file::OutputKind;
use crate::screen::screen;
use budget::{Budget, Worker};
use history::read_and_check;
use own_model::OwnModel;
use promise::Promise;

const PAGE: OutputKind = OutputKind {
    flag: "--html",
    starts: &["<!DOCTYPE html>"],
    is_own: |page| {
        page.contains(r#"<script type="application/json" id="history">"#) && page.contains("rafture check ")
    },
};
const NAMES: &str = "\
Formats:
  jsonl, edn, json-array, jepsen-log (also for csv and other tables), porcupine-kv,
  collection-log, awdit, plume, etcd-report;
  trace: what the nodes of a Raft cluster did, one JSON event a line
Models:
  register, cas-register, kv, multi-register, counter, number, set, queue, stack, list, etcd;
  locks: mutex, semaphore:N; with an owner: owner-mutex, reentrant-mutex, fenced-mutex,
  reentrant-fenced-mutex, owner-semaphore:N;
  for each element: unique-ids, total-queue, set-full, log, lease, watch, eventual-counter, echo;
  for transactions: append, rw-register, bank, bank-overdraft, long-fork;
  your own, in any language: the path of a program that answers JSON lines
Consistency models:
  linearizable, sequential, causal, read-your-writes, monotonic-reads;
  for each element: integrity;
  for transactions: strict-serializable, strong-session-serializable, serializable,
  serializable-linearizable-keys, strong-snapshot-isolation, strong-session-snapshot-isolation,
  snapshot-isolation, repeatable-read, read-atomic, read-committed, read-uncommitted,
  causal";

/// Check recorded histories, or the traces of Raft nodes
#[derive(Debug, Clone, Args)]
#[command(after_long_help = NAMES)]
pub(crate) struct CheckArguments {
    /// History files, plain or packed (gzip, zstd); `-` for standard input; or folders: a run of rafture, Jepsen or Maelstrom, one
    /// file for each client, or a report of etcd's robustness tests. Or one trace for each node of a cluster, or a folder with them
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Format of the files (`--help` lists them)
    #[arg(long, default_value = "auto", value_name = "NAME")]
    format: String,
    /// Names of the fields or columns, such as `process=client,value=result,ignore=site`
    #[arg(long, value_name = "PART=FIELD,…")]
    map: Option<FieldMap>,
    /// Model that must explain the history (`--help` lists them)
    #[arg(long, default_value = "auto", value_name = "NAME|PROGRAM")]
    model: String,
    /// Description whose own workload has the checker [default: that of the run]
    #[arg(long, value_name = "FILE", conflicts_with = "model")]
    system: Option<String>,
    /// Name of that workload [default: that of the run, or the only one]
    #[arg(long, value_name = "NAME", conflicts_with = "model")]
    workload: Option<String>,
    /// Consistency model (`--help` lists them) [default: that of the run, or the strongest possible]
    #[arg(long, value_name = "NAME", value_parser = |name: &str| name.parse().map(|level: Consistency| (level, name.to_owned())))]
    consistency: Option<(Consistency, String)>,
    /// First value of every register, as JSON, or `unknown`: each key may have held something else before the recording [default:
    /// null; null or 0 if the file is not from rafture]
    #[arg(long, value_name = "JSON")]
    initial: Option<String>,
    /// Time limit for each file
    #[arg(long, default_value = "60s", value_name = "DURATION", value_parser = time_limit)]
    time_limit: Span,
    /// Memory limit for each file, in megabytes
    #[arg(long, default_value_t = 4096, value_name = "MB")]
    memory_limit: usize,
    /// Number of keys to check at the same time
    #[arg(long, default_value_t = 2, value_name = "COUNT")]
    threads: usize,
    /// Write an order that explains a valid history
    #[arg(long, value_name = "FILE")]
    witness: Option<PathBuf>,
    /// Write a web page that explains the verdict
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Print one JSON object on one line for each file
    #[arg(long)]
    json: bool,
}

impl CheckArguments {
    pub(crate) fn are_traces(&self) -> bool {
        let is_unnamed = self.format == "auto" && self.map.is_none();
        self.format == traces::FORMAT || is_unnamed && trace_files::are_traces(&self.files)
    }
}

/// Checks each file. Returns the worst verdict. A file that cannot be checked does not stop the others.
pub(crate) fn check(arguments: &CheckArguments) -> Result<Verdict, Error> {
    if arguments.are_traces() {
        return traces::check(arguments);
    }
    for (flag, file) in [("--witness", &arguments.witness), ("--html", &arguments.html)] {
        let message = format!("`{flag}` needs a single history (hint: check the files one by one)");
        require(file.is_none() || arguments.files.len() == 1, &message)?;
    }
    PAGE.require_replaceable(arguments.html.as_deref())?;
    witness_file::OUTPUT.require_replaceable(arguments.witness.as_deref())?;
    let mut question = Question::new(arguments)?;
    let mut own_model = OwnModel::start(arguments)?;
    let (mut verdicts, mut failed) = (Vec::new(), 0);
    let (count, shared, mut idle) = (arguments.files.len(), Arc::new(arguments.clone()), None);
    for (number, file) in (1..).zip(&arguments.files) {
        question.program = own_model.for_file(arguments)?;
        match check_file(file, &question, &shared, &mut idle, number == count) {
            Ok(verdict) => verdicts.push(verdict),
            Err(error) if count == 1 => return Err(error),
            Err(error) => {
                failed += 1;
                print_error(file, &error, arguments.json);
            }
        }
    }
    require(failed == 0, &format!("{failed} of {count} files could not be checked"))?;
    Ok(Verdict::worst(verdicts))
}

/// What to check every file for. `None` means that the file decides.
#[derive(Clone)]
struct Question {
    format: Option<Format>,
    model: Option<ModelKind>,
    /// The model, if it is a program.
    program: Option<SharedModel>,
    initial: Option<serde_json::Value>,
    /// Whether each key may have held something else before the recording.
    has_leftovers: bool,
}

impl Question {
    fn new(arguments: &CheckArguments) -> Result<Question, Error> {
        let is_given = |text: &&String| *text != "auto";
        let format = Some(&arguments.format).filter(is_given).map(|name| name.parse());
        let model = Some(&arguments.model).filter(is_given).filter(|name| !is_program(name));
        let model = model.map(|name| name.parse::<ModelKind>());
        let with_trace =
            |error: String| Error::Argument(format!("{}, {})", error.trim_end_matches(')'), traces::FORMAT));
        let has_leftovers = arguments.initial.as_deref() == Some("unknown");
        let initial = arguments.initial.as_ref().filter(|_| !has_leftovers).map(|text| {
            serde_json::from_str(text).map_err(|error| {
                Error::Argument(format!(
                    "`--initial` is not JSON: {error} (hint: --initial 0, or --initial unknown)"
                ))
            })
        });
        Ok(Question {
            format: format.transpose().map_err(with_trace)?,
            model: model.transpose().map_err(Error::Argument)?,
            program: None,
            initial: initial.transpose()?,
            has_leftovers,
        })
    }

    fn model(&self, file: &Path, history: &History) -> Result<ModelKind, Error> {
        self.model.or_else(|| ModelKind::of(history)).ok_or_else(|| {
            let names: Vec<&str> = history.names().map(|(_, name)| name).collect();
            let (file, names) = (shown(file), names.join("`, `"));
            Error::Argument(format!("{file}: no model has the operations `{names}` (hint: --model NAME)"))
        })
    }

    /// The values that registers may have at first. There is a guess only if neither the format nor the workload defines that value.
    fn initials(&self, recorded: &mut ParsedHistory, promise: Option<&Promise>) -> Vec<Datum> {
        match (&self.initial, recorded.initial, recorded.format) {
            (Some(value), ..) => vec![recorded.history.values.intern(value)],
            (None, Some(initial), _) => vec![initial],
            (None, None, Format::Jsonl | Format::Awdit | Format::Plume) => vec![Datum::NULL],
            _ if promise.is_some_and(Promise::begins_empty) => vec![Datum::NULL],
            _ => {
                let zero = Datum::integer(0).expect("a small integer");
                check::initial_values(&recorded.history, &[Datum::NULL, zero])
            }
        }
    }
}

/// A history and the outcome of its check.
struct Answer {
    recorded: ParsedHistory,
    /// `None` if it is a program.
    model: Option<ModelKind>,
    consistency: Consistency,
    /// The first value of every register. `None`: each key may have held something else.
    initial: Option<Datum>,
    outcome: Outcome,
    /// The flags that choose the checker, if a description has it.
    flags: Option<String>,
}

fn check_file(
    file: &Path,
    question: &Question,
    arguments: &Arc<CheckArguments>,
    idle: &mut Option<Worker>,
    is_last: bool,
) -> Result<Verdict, Error> {
    let budget = Arc::new(Budget::new(arguments.time_limit.0, memory_bytes(arguments)));
    let (path, question, copied) = (file.to_owned(), question.clone(), Arc::clone(arguments));
    match budget.run(idle, move |budget| read_and_check(&path, &question, &copied, budget)) {
        Ok(Ok(Ok(mut answer))) => {
            answer.outcome.reason = answer.outcome.reason.map(|reason| budget.correct_reason(&reason));
            write_files(file, &answer, arguments)?;
            match arguments.json {
                true => print_json(file, &answer, budget.elapsed()),
                false => print!("{}", text(file, &answer, budget.elapsed())),
            }
            Ok(answer.outcome.verdict)
        }
        Ok(Ok(Err(Stopped { reason, operations }))) => {
            print_unread(file, &budget.correct_reason(&reason), operations, arguments.json);
            Ok(Verdict::Unknown)
        }
        Ok(Err(_)) if trace_files::begins_as_trace(file) == Some(true) => Err(Error::Argument(format!(
            "`{}` is a trace, not a history (hint: check the traces of all nodes by themselves, without other flags)",
            shown(file)
        ))),
        Ok(Err(error)) => Err(error),
        Err(abandoned) => {
            print_unread(file, &abandoned.reason, abandoned.operations, arguments.json);
            if !is_last {
                // The thread would take time and memory from the next file. Its result does not matter.
                let _ = abandoned.thread.join();
            }
            Ok(Verdict::Unknown)
        }
    }
}

fn memory_bytes(arguments: &CheckArguments) -> usize {
    history_reader::within_process_limits(arguments.memory_limit.saturating_mul(1 << 20))
}

/// Writes the witness and the page, if they were asked for.
fn write_files(file: &Path, answer: &Answer, arguments: &CheckArguments) -> Result<(), Error> {
    let Answer { recorded, model, initial, outcome, .. } = answer;
    let history = &recorded.history;
    if let Some(path) = &arguments.witness
        && outcome.verdict == Verdict::Valid
    {
        let has_none = model.is_some_and(ModelKind::is_transactional) && outcome.witness.is_empty();
        let name = shown(file);
        let message = format!(
            "{name}: valid, but no order in real time explains the whole history (hint: leave out --witness)"
        );
        require(!has_none, &message)?;
        let initial = initial.map_or(serde_json::Value::Null, |initial| history.values.to_json(initial));
        witness_file::write(path, history, &outcome.model, &initial, &outcome.witness)?;
    }
    match &arguments.html {
        Some(path) => write_page(path, file, answer, arguments),
        None => Ok(()),
    }
}

fn print_json(file: &Path, answer: &Answer, elapsed: Duration) {
    let outcome = &answer.outcome;
    let line = json!({
        "file": file,
        "verdict": outcome.verdict,
        "model": outcome.model,
        "consistency": outcome.consistency,
        "scope": outcome.scope,
        "initial": initial_value(answer),
        "engine": outcome.engine,
        "format": answer.recorded.format.to_string(),
        "operations": outcome.operations,
        "keys": outcome.keys,
        "seconds": elapsed.as_secs_f64(),
        "reason": outcome.reason,
        "anomalies": outcome.anomalies,
        "figures": outcome.figures,
        "holds": outcome.holds,
        "failure": outcome.failure,
        "notices": answer.recorded.notices,
    });
    println!("{line}");
}

/// The result for a reader. It is printed at once, because each line would be a system call.
fn text(file: &Path, answer: &Answer, elapsed: Duration) -> String {
    let Answer { model, consistency, outcome, .. } = answer;
    let initial = initial_value(answer).map(|initial| match answer.initial {
        Some(_) => format!(", initially {initial}"),
        None => ", initially unknown".to_owned(),
    });
    let initial = initial.unwrap_or_default();
    let scope = outcome.scope.as_ref().map(|scope| format!(" (only {scope})")).unwrap_or_default();
    let mut text = format!(
        "{}: {} ({} operations on {} key{}, {}{initial}, {}{scope}, {}, {elapsed:.2?})\n",
        shown(file),
        outcome.verdict,
        outcome.operations,
        outcome.keys,
        if outcome.keys == 1 { "" } else { "s" },
        outcome.model,
        outcome.consistency,
        outcome.engine,
    );
    if let Some(reason) = &outcome.reason {
        let _ = writeln!(text, "  {reason}");
    }
    if !outcome.anomalies.is_empty() {
        let count = |(name, count): (&String, &u64)| format!("{count} x {name}");
        let _ =
            writeln!(text, "  found: {}", outcome.anomalies.iter().map(count).collect::<Vec<_>>().join(", "));
    }
    if !outcome.figures.is_empty() {
        let figure = |(name, number): (&String, &u64)| format!("{name}: {number}");
        let _ = writeln!(text, "  {}", outcome.figures.iter().map(figure).collect::<Vec<_>>().join(", "));
    }
    if let Some(holds) = outcome.holds.as_ref().filter(|holds| **holds != outcome.consistency) {
        let _ = writeln!(text, "  strongest consistency model without a violation: {holds}");
    }
    if let Some(failure) = &outcome.failure {
        let _ = writeln!(text, "  {}: {}", plain(&failure.anomaly.to_string()), plain(&failure.sentence));
        let may_be_unknown =
            matches!(model, Some(ModelKind::Register | ModelKind::CasRegister | ModelKind::Kv));
        if failure.anomaly == rafture_checker::Anomaly::PhantomRead
            && may_be_unknown
            && answer.initial.is_some()
            && *consistency == Consistency::Linearizable
        {
            let _ = writeln!(
                text,
                "  (hint: `--initial unknown` if the keys may have held something before the recording)"
            );
        }
        let _ = write!(text, "\n{}", drawing(failure, screen()));
    }
    text
}

/// The initial value that was assumed, if the model has registers. `"unknown"` if each key may have held something else.
fn initial_value(answer: &Answer) -> Option<serde_json::Value> {
    let Some(initial) = answer.initial else {
        return Some("unknown".into());
    };
    let has_registers = matches!(
        answer.model,
        Some(ModelKind::Register | ModelKind::CasRegister | ModelKind::MultiRegister | ModelKind::RwRegister)
    );
    has_registers.then(|| answer.recorded.history.values.to_json(initial))
}

/// Prints why a file among several could not be checked.
fn print_error(file: &Path, error: &Error, is_json: bool) {
    match is_json {
        true => println!("{}", json!({ "file": file, "verdict": "error", "reason": error.to_string() })),
        false => println!("{}: error\n  {}", shown(file), plain(&error.to_string())),
    }
}

/// Prints the result for a file whose check reached a limit.
fn print_unread(file: &Path, reason: &str, operations: usize, is_json: bool) {
    let verdict = Verdict::Unknown;
    match is_json {
        true => println!(
            "{}",
            json!({ "file": file, "verdict": verdict, "engine": "none", "operations": operations, "reason": reason })
        ),
        false => println!("{}: {verdict}\n  {reason}", shown(file)),
    }
}

fn write_page(path: &Path, file: &Path, answer: &Answer, arguments: &CheckArguments) -> Result<(), Error> {
    let outcome = &answer.outcome;
    let facts = [
        ("model", outcome.model.clone()),
        ("consistency", outcome.consistency.clone()),
        ("checked by", outcome.engine.clone()),
        ("operations", outcome.operations.to_string()),
        ("keys", outcome.keys.to_string()),
    ];
    let title = shown(file);
    let map = arguments.map.as_ref().map(|map| format!(" --map {map}")).unwrap_or_default();
    let flags = format!("--model {} --consistency {}", outcome.model, outcome.consistency);
    let command = format!("rafture check {title}{map} {}", answer.flags.as_ref().unwrap_or(&flags));
    let html = if answer.flags.is_some() { own_counterexample_html } else { counterexample_html };
    let page = html(&CounterexamplePage {
        title: &title,
        verdict: outcome.verdict,
        facts: &facts,
        reason: outcome.reason.as_deref(),
        consistency: answer.consistency,
        failure: outcome.failure.as_ref(),
        answer: None,
        history: &answer.recorded.history,
        faults: &[],
        command: Some(&command),
        has_report: false,
    });
    std::fs::write(path, page).map_err(|source| Error::UnwritableFile(path.to_owned(), source))
}
