//! Measures the time and the memory of checks. It produces the figures in `benches/checker-speed.md`.
//!
//!     cargo bench -p rafture-checker --bench checking -- [FILTER] [--growth] [--into FOLDER]
//!         [--time-limit SECONDS] [--with NAME=COMMAND]… [--only-others] [--logs FOLDER]
//!
//! Without `--logs` it checks generated histories (`cases`), otherwise recorded logs of etcd. Each check runs in a
//! process of its own, so that its peak memory can be measured.
//!
//! A *judge* is any command that reads a history from standard input and prints one line. So other checkers can be
//! measured in the same run. There are two ways to call a judge:
//!
//! - `COMMAND MODEL SECONDS` prints `VERDICT SECONDS MEBIBYTES [ENGINE]`, or `none` if it does not have the model.
//! - `COMMAND logs FOLDER PASSES` prints `FILE VERDICT MICROSECONDS FIRST` for each log: the median of all passes, and
//!   the first pass.
//!
//! With `--into`, the results of each judge are stored in a file of its own, so that one judge can be measured
//! again without the others. Cargo starts a benchmark in the folder of its package, so `FOLDER` should be absolute.

mod cases;
mod judge;
mod logs;

#[path = "../../tests/suite/database/mod.rs"]
mod database;
#[path = "../../tests/suite/generator/mod.rs"]
mod generator;

use std::fs;
use std::io::{self, BufWriter, Write};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use cases::Case;

/// The options of the command line.
struct Options {
    filter: String,
    is_growth: bool,
    into: Option<PathBuf>,
    time_limit: u64,
    judges: Vec<Judge>,
}

/// A checker to measure. `command` is run by a shell.
struct Judge {
    name: String,
    command: String,
}

fn main() -> io::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).filter(|argument| argument != "--bench").collect();
    let value = |name: &str| {
        arguments.iter().position(|argument| argument == name).and_then(|at| arguments.get(at + 1))
    };
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["judge", "logs", folder, passes] => return logs::answer(folder, passes.parse().expect("a number")),
        ["judge", model, seconds] => return judge::answer(model, seconds.parse().expect("a number")),
        _ => {}
    }
    let ourselves = std::env::current_exe()?;
    let has = |name: &str| arguments.iter().any(|argument| argument == name);
    let mut judges = Vec::new();
    if !has("--only-others") {
        judges
            .push(Judge { name: "rafture".to_owned(), command: format!("'{}' judge", ourselves.display()) });
    }
    for (at, argument) in arguments.iter().enumerate() {
        if argument == "--with" {
            let (name, command) = arguments[at + 1].split_once('=').expect("NAME=COMMAND");
            judges.push(Judge { name: name.to_owned(), command: command.to_owned() });
        }
    }
    if let Some(folder) = value("--logs") {
        return logs::compare(folder, &judges);
    }
    compare(&Options {
        filter: arguments.first().filter(|argument| !argument.starts_with("--")).cloned().unwrap_or_default(),
        is_growth: has("--growth"),
        into: value("--into").map(PathBuf::from),
        time_limit: value("--time-limit").map_or(60, |argument| argument.parse().expect("seconds")),
        judges,
    })
}

fn compare(options: &Options) -> io::Result<()> {
    let all = if options.is_growth { cases::growth() } else { cases::figures() };
    let names: Vec<String> = all.iter().map(Case::name).collect();
    println!("{:<56} {:<16} {:<8} {:>9} {:>9}  engine", "history", "checker", "verdict", "s", "MiB");
    let kind = if options.is_growth { "growth" } else { "figures" };
    let open = |judge: &Judge| {
        let folder = options.into.as_ref()?;
        Some(Rows::open(folder.join(format!("{kind}-{}.csv", judge.name))))
    };
    let mut rows: Vec<Option<Rows>> = options.judges.iter().map(open).collect();
    // A judge that gave up on one case of a series does not get larger ones.
    let mut given_up: Vec<(&str, &str)> = Vec::new();
    for (case, name) in all.iter().zip(&names).filter(|(_, name)| name.contains(&options.filter)) {
        let mut history: Option<Vec<u8>> = None;
        for (judge, rows) in options.judges.iter().zip(&mut rows) {
            let series = (judge.name.as_str(), case.series);
            let answer = if options.is_growth && given_up.contains(&series) {
                None
            } else {
                let history = history.get_or_insert_with(|| case.history());
                Some(run(judge, case, options.time_limit, history)?)
            };
            if let Some(rows) = rows {
                rows.put(case, answer.as_ref().filter(|answer| answer[0] != "none"));
                rows.save(&names)?;
            }
            let Some(answer) = answer else { continue };
            let [verdict, seconds, mebibytes, engine] = &answer;
            if matches!(verdict.as_str(), "unknown" | "none") {
                given_up.push(series);
            }
            println!("{name:<56} {:<16} {verdict:<8} {seconds:>9} {mebibytes:>9}  {engine}", judge.name);
        }
    }
    Ok(())
}

/// Returns verdict, seconds, mebibytes and engine; `unknown` if the judge ended without output.
fn run(judge: &Judge, case: &Case, time_limit: u64, history: &[u8]) -> io::Result<[String; 4]> {
    let command = format!("{} {} {time_limit}", judge.command, case.model());
    let mut child = Command::new("sh")
        .args(["-c", &command])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()?;
    let mut input = BufWriter::new(child.stdin.take().expect("it is piped"));
    // The write fails if the judge ends early. Its output then says enough.
    let _ = input.write_all(history).and_then(|()| input.flush());
    drop(input);
    let output = child.wait_with_output()?;
    let output = String::from_utf8_lossy(&output.stdout);
    let mut arguments = output.lines().last().unwrap_or_default().split_whitespace();
    Ok(["unknown", "-", "-", "-"].map(|default| arguments.next().unwrap_or(default).to_owned()))
}

const HEADER: &str = "series,x,verdict,seconds,mebibytes,engine,history";

/// The results of one judge: the lines of a CSV file, each with the name of its history. Histories that are not measured this
/// time keep their line.
struct Rows {
    path: PathBuf,
    rows: Vec<(String, String)>,
}

impl Rows {
    /// Reads the file; empty if it does not exist.
    fn open(path: PathBuf) -> Rows {
        let text = fs::read_to_string(&path).unwrap_or_default();
        let row = |line: &str| Some((line.split('"').nth(1)?.to_owned(), line.to_owned()));
        Rows { path, rows: text.lines().skip(1).filter_map(row).collect() }
    }

    /// Replaces the result of a case. `None` removes it: the judge did not run because it had given up on a smaller
    /// case.
    fn put(&mut self, case: &Case, answer: Option<&[String; 4]>) {
        let name = case.name();
        self.rows.retain(|(known, _)| *known != name);
        if let Some(answer) = answer {
            let line = format!("{},{},{},\"{name}\"", case.series, case.x, answer.join(","));
            self.rows.push((name, line));
        }
    }

    /// Writes the lines in the order of `names`. Lines of other histories are dropped.
    fn save(&self, names: &[String]) -> io::Result<()> {
        let lines = names.iter().filter_map(|name| self.rows.iter().find(|(known, _)| known == name));
        let lines: Vec<&str> = std::iter::once(HEADER).chain(lines.map(|(_, line)| line.as_str())).collect();
        fs::write(&self.path, lines.join("\n") + "\n")
    }
}
