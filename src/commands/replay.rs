//! `rafture replay`: an exact run once more, completely or until a moment. From there a person can look around, or the run goes on in
//! other ways. Or the crash image of a failure once more.

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use clap::Args;
use rafture_checker::verdict::Verdict;
use rafture_reports::RunFolder;
use rafture_reports::results::Results;
use serde_json::json;

use super::run::print_results;
use crate::duration::Span;
use crate::error::{Error, require};
use crate::interrupt;
use crate::run::exact::{self, Recorded};
use crate::run::history::read_history;
use crate::run::images::replay::Stored;
use crate::run::{Arguments, Finished, RunPlan, process};

/// Start a failed crash image again, or replay a run that `--exact` has recorded in a deterministic VM
#[derive(Debug, Args)]
pub(crate) struct ReplayArguments {
    /// Folder of the run, a link to it, or a file that `--pack` wrote
    #[arg(default_value = "runs/latest")]
    run: PathBuf,
    /// Stop at this time of the run, such as `12.3s`, or just before the operation that completes the `violation`
    #[arg(long, value_name = "TIME|violation")]
    until: Option<Until>,
    /// Stop all processes there, and open a shell in the VM
    #[arg(long, requires = "until", conflicts_with = "fork")]
    shell: bool,
    /// Go on from there this many times, each time with other priorities of the threads; or start a crash image this many times
    #[arg(long, value_name = "COUNT", value_parser = clap::value_parser!(u64).range(1..))]
    fork: Option<u64>,
    /// Write the crash image into this file, which `rafture replay FILE` starts on another machine
    #[arg(long, value_name = "FILE.tar.gz", conflicts_with_all = ["until", "fork", "json"])]
    pack: Option<PathBuf>,
    /// Print one JSON object on one line
    #[arg(long)]
    json: bool,
}

/// A moment of a run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Until {
    Time(Duration),
    Violation,
}

impl FromStr for Until {
    type Err = String;

    fn from_str(text: &str) -> Result<Until, String> {
        match text {
            "violation" => Ok(Until::Violation),
            _ => Ok(Until::Time(text.parse::<Span>()?.0)),
        }
    }
}

/// Repeats a run.
pub(crate) fn replay(arguments: &ReplayArguments) -> Result<Verdict, Error> {
    let unpacked = tempfile::tempdir()?;
    let folder = match arguments.run.is_file() {
        true => RunFolder::open(exact::unpack(&arguments.run, unpacked.path())?)?,
        false => RunFolder::open(&arguments.run)?,
    };
    if let Some(image) = Stored::of(&folder)?.first() {
        return start_image(arguments, image);
    }
    require(
        arguments.pack.is_none(),
        "the run has no failed crash image to pack (hint: `rafture run --exact --pack` packs an exact run)",
    )?;
    require(
        arguments.fork.is_none() || arguments.until.is_some(),
        "`--fork` needs the time from which the run goes on (hint: --until 12.3s)",
    )?;
    let recorded = Recorded::open(folder.path())?;
    let Some(until) = arguments.until else {
        return compare(arguments, &folder, &recorded);
    };
    let results = folder.results()?;
    let until_ns = results.clock_start_ns + moment_ns(until, &results)?;
    let moment = recorded.visit(until_ns)?;
    let seconds = moment.now_ns.saturating_sub(results.clock_start_ns) as f64 / 1e9;
    tracing::info!("the run is at {seconds:.3} s");
    match arguments.fork {
        Some(count) => {
            let plan = recorded.plan.clone();
            let name = Some(format!("{}-future", plan.arguments.run_name()));
            let store = match folder.path().ancestors().nth(2) {
                Some(store) if !arguments.run.is_file() => store.to_owned(),
                _ => Arguments::default().store,
            };
            let plan = RunPlan { arguments: Arguments { name, store, ..plan.arguments.clone() }, ..plan };
            let stop = interrupt::watch("the futures so far are counted")?;
            let mut verdicts = Vec::new();
            for number in 1..=count {
                if *stop.borrow() {
                    break;
                }
                let future = recorded.go_on(&moment, &plan, number, &stop)?;
                tracing::info!("future {number}: {} {}", future.verdict, future.reasons.join("; "));
                verdicts.push(future.verdict);
            }
            print_futures(arguments, seconds, &verdicts);
            Ok(Verdict::worst(verdicts))
        }
        None => {
            require(
                arguments.shell,
                "`--until` needs to know what to do there (hint: --shell, or --fork 20)",
            )?;
            tracing::info!("all processes are stopped; `exit` ends the machine");
            moment.shell()?;
            Ok(Verdict::Valid)
        }
    }
}

/// Makes new forks of a crash image. They are runs in the store of the run that has taken it, if that is here.
fn start_image(arguments: &ReplayArguments, image: &Stored) -> Result<Verdict, Error> {
    require(
        arguments.until.is_none(),
        "`--until` is for exact runs, and a crash image has one instant (hint: leave it out)",
    )?;
    if let Some(file) = &arguments.pack {
        return image.pack(file).map(|()| Verdict::Valid);
    }
    process::prepare_run(image.plan.arguments.local_network()?);
    let stop = interrupt::watch("the nodes are stopped, then the fork is checked and reported")?;
    let own = &image.plan.arguments.store;
    let is_there = own
        .canonicalize()
        .is_ok_and(|own| arguments.run.canonicalize().is_ok_and(|run| run.starts_with(own)));
    let store = if is_there { own.clone() } else { Arguments::default().store };
    let start = || image.start(&store, &std::env::current_exe()?, &stop);
    let Some(count) = arguments.fork else {
        let Finished { results, folder } = start()?;
        return Ok(print_results(folder.path(), results, arguments.json));
    };
    let mut verdicts = Vec::new();
    for number in (1..=count).take_while(|_| !*stop.borrow()) {
        let Results { verdict, reasons, .. } = start()?.results;
        tracing::info!("fork {number}: {verdict} {}", reasons.first().map_or("", String::as_str));
        verdicts.push(verdict);
    }
    let failed = verdicts.iter().filter(|&&verdict| verdict == Verdict::Invalid).count();
    match arguments.json {
        true => println!("{}", json!({ "forks": verdicts.len(), "failed": failed })),
        false => println!("the image fails in {failed} of {} forks", verdicts.len()),
    }
    Ok(Verdict::worst(verdicts))
}

fn print_futures(arguments: &ReplayArguments, seconds: f64, verdicts: &[Verdict]) {
    let failed = verdicts.iter().filter(|&&verdict| verdict == Verdict::Invalid).count();
    match arguments.json {
        true => println!("{}", json!({ "at_s": seconds, "futures": verdicts.len(), "failed": failed })),
        false => println!("the run fails in {failed} of {} futures from {seconds:.3} s on", verdicts.len()),
    }
}

/// Nanoseconds since the start of the run.
fn moment_ns(until: Until, results: &Results) -> Result<u64, Error> {
    match until {
        Until::Time(time) => Ok(time.as_nanos() as u64),
        Until::Violation => {
            let failures = results.failures();
            let operations = failures.iter().flat_map(|(_, failure)| &failure.operations);
            let last = operations.max_by_key(|operation| operation.completed_ns);
            last.map(|operation| operation.invoked_ns).ok_or_else(|| {
                Error::Argument("no operation of this run completes a violation (hint: --until 12.3s)".into())
            })
        }
    }
}

/// Repeats the whole run, and compares its files with the recorded ones.
fn compare(arguments: &ReplayArguments, folder: &RunFolder, recorded: &Recorded) -> Result<Verdict, Error> {
    // Without a history there is nothing to compare. The error says why it is missing.
    read_history(&folder.path().join("history.jsonl"))?;
    let stop = interrupt::watch("the machine is switched off")?;
    let again = tempfile::tempdir()?;
    recorded.replay(again.path(), &stop)?;
    let mut files = vec![PathBuf::from("history.jsonl"), "faults.jsonl".into()];
    for node in std::fs::read_dir(folder.path().join("nodes")).into_iter().flatten().flatten() {
        let logs = ["stdout.log", "stderr.log", "trace.jsonl"].into_iter();
        let logs = logs.map(|name| Path::new("nodes").join(node.file_name()).join(name));
        files.extend(logs.filter(|log| folder.path().join(log).exists()));
    }
    files.sort();
    let mut difference = None;
    for file in &files {
        if let Some(line) = first_difference(&folder.path().join(file), &again.path().join(file))? {
            difference = Some(format!("{}:{line}", file.display()));
            break;
        }
    }
    match (&difference, arguments.json) {
        (_, true) => println!("{}", json!({ "identical": difference.is_none(), "difference": difference })),
        (None, false) => println!("identical: history, faults and logs of the nodes, {} files", files.len()),
        (Some(place), false) => {
            println!("different from the recorded run: the first difference is in {place}");
        }
    }
    Ok(if difference.is_none() { Verdict::Valid } else { Verdict::Harness })
}

/// The number of the first line in which two files differ.
fn first_difference(one: &Path, other: &Path) -> Result<Option<usize>, Error> {
    let open = |path: &Path| {
        let file = File::open(path).map_err(|source| Error::UnreadableFile(path.to_owned(), source, ""))?;
        Ok::<_, Error>(BufReader::new(file).split(b'\n'))
    };
    let (mut one, mut other) = (open(one)?, open(other)?);
    for number in 1.. {
        match (one.next().transpose()?, other.next().transpose()?) {
            (None, None) => return Ok(None),
            (one, other) if one != other => return Ok(Some(number)),
            _ => {}
        }
    }
    unreachable!("a file has an end")
}
