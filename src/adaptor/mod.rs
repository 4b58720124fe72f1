//! `rafture sim --adaptor` and `rafture doctor --adaptor`: any library in the simulator. The simulator itself is a crate of its own.
//!
//! | module | content |
//! |---|---|
//! | `program` | starts an adaptor, and carries its lines |
//! | `search` | runs a search on several threads, within a budget |
//! | `findings` | stores and prints what was found |
//! | `scenarios` | runs and prints the named scenarios, also without an adaptor |
//! | `lab`, `lesson` | `--lab`: its scenarios, and its explanations |
//! | `shipped` | the adaptors that have a name |
//! | `template` | what `rafture init --adaptor` writes |

pub(crate) mod findings;
mod lab;
mod lesson;
mod program;
pub(crate) mod scenarios;
mod search;
mod shipped;
pub(crate) mod template;

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use rafture_checker::verdict::Verdict;
use rafture_node::rules::{Defect, Rules};
use rafture_reports::store::check_name;
use rafture_reports::text_drawing::plain;
use rafture_simulator::doctor::{self, Trial, TrialResult};
use rafture_simulator::{Case, Known, ProtocolError, Search, Subject, play, scenario};
use regex::Regex;

use crate::command_line::{as_started, quoted};
use crate::duration::{Span, time_limit};
use crate::error::{Error, require};
use crate::run::{pairs, read_text};
use crate::{bundle, workers};
use findings::{Printer, Standing};
pub(crate) use program::{Adaptor, Instance};
use search::Limits;

/// How long a search lasts without `--budget` and `--seeds`.
const BUDGET: Duration = Duration::from_secs(60);
const THREADS_MAX: usize = 256;

/// The flags of `rafture sim` that are only for adaptors.
#[derive(Debug, Args)]
#[command(next_help_heading = "Any library")]
pub(crate) struct AdaptorArguments {
    /// A shipped adaptor such as `etcd-raft` or `raft-rs@0.6.0`, a command such as `python3 adaptor.py`, or `rafture` for the built-in node
    #[arg(
        long,
        value_name = "COMMAND",
        conflicts_with_all = ["vary", "time_limit", "workload", "interval", "election_timeout", "heartbeat"]
    )]
    adaptor: Option<String>,
    /// A solution of MIT's Raft lab (6.5840 or 6.824), unchanged: runs the lab's scenarios, then searches
    #[arg(
        long,
        value_name = "FOLDER",
        // clap waives `requires = "adaptor"` for a flag that conflicts with it, so the flags below work with a lab too.
        conflicts_with_all = ["adaptor", "vary", "time_limit", "workload", "interval", "election_timeout", "heartbeat", "defect"]
    )]
    lab: Option<String>,
    /// Search for this long [default: 1m, or no limit with --seeds or --cpu-time]
    #[arg(long, value_name = "DURATION", value_parser = time_limit, requires = "adaptor", conflicts_with = "scenario")]
    budget: Option<Span>,
    /// Search until rafture and the adaptor have used this much CPU time, however busy the machine is
    #[arg(long, value_name = "DURATION", value_parser = time_limit, requires = "adaptor", conflicts_with = "scenario")]
    #[arg(alias = "processor-time")]
    cpu_time: Option<Span>,
    /// Go on until a signature matches this regular expression; other violations still fail the search; repeatable
    #[arg(long, value_name = "PATTERN", value_parser = pattern, requires = "adaptor", conflicts_with_all = ["scenario", "keep_going"])]
    look_for: Vec<Regex>,
    /// Go on after a finding, and keep the smallest case of each signature
    #[arg(long, requires = "adaptor", conflicts_with = "scenario")]
    keep_going: bool,
    /// A file with one accepted finding on each line, such as `fresh-read with lease=true`; only other findings fail
    #[arg(long, value_name = "FILE", requires = "adaptor", conflicts_with = "scenario")]
    known: Option<PathBuf>,
    /// Fail also for a rule that is stricter than safety, such as a next index behind the match index; otherwise that is a warning
    #[arg(long, requires = "adaptor")]
    strict: bool,
    /// Repeat a case that a search has saved
    #[arg(
        long,
        value_name = "FILE",
        requires = "adaptor",
        conflicts_with_all = ["budget", "cpu_time", "keep_going", "plain", "option", "seed", "seeds", "first", "nodes", "faults", "scenario"]
    )]
    case: Option<PathBuf>,
    /// Turn faults, features, calls or checks off, such as `kill,match-index`
    #[arg(long, value_name = "NAMES", value_delimiter = ',', requires = "adaptor")]
    without: Vec<String>,
    /// Give a setting of the adaptor one value in all runs; repeatable
    #[arg(long, alias = "set", value_name = "NAME=VALUE", requires = "adaptor")]
    option: Vec<String>,
    /// Folder of all runs; the case and the page of each finding go into STORE/NAME/findings
    #[arg(long, default_value = "runs", value_name = "FOLDER", requires = "adaptor")]
    store: PathBuf,
    /// Name of the folder in the store
    #[arg(long, default_value = "sim", value_name = "NAME", requires = "adaptor")]
    name: String,
}

// The flags of `rafture sim` that apply with and without an adaptor. A doc comment would replace the command's own in `--help`.
#[derive(Debug, Args)]
pub(crate) struct Shared {
    /// Number of runs [default: 100; with --adaptor, as many as --budget allows]
    #[arg(long, value_name = "COUNT")]
    pub(crate) seeds: Option<u64>,
    /// The first seed
    #[arg(long, default_value_t = 1, conflicts_with = "seed", value_name = "SEED")]
    first: u64,
    /// Simulate only this seed; with --adaptor, the seed of the search
    #[arg(long)]
    pub(crate) seed: Option<u64>,
    /// Number of initial members [default: the seed decides]
    #[arg(long)]
    pub(crate) nodes: Option<usize>,
    /// Faults, like `run --faults`, or `all`; with --adaptor, only their kinds [default: the seed decides]
    #[arg(long)]
    pub(crate) faults: Option<String>,
    /// Planted bug to switch on (see `rafture defects`)
    #[arg(long, value_name = "ID")]
    pub(crate) defect: Option<Defect>,
    /// Simulate a scenario by its name, `all`, or print their `list`
    #[arg(long, conflicts_with_all = ["seeds", "vary", "plain"], value_name = "NAME")]
    pub(crate) scenario: Option<String>,
    /// Runs at the same time [default: one for each CPU]
    #[arg(long, alias = "threads", value_name = "COUNT")]
    jobs: Option<usize>,
    /// Print every event of a --seed, a --case or a --scenario
    #[arg(long)]
    pub(crate) trace: bool,
    /// Print one JSON object on one line; with --adaptor, one for each finding
    #[arg(long)]
    pub(crate) json: bool,
}

impl Shared {
    pub(crate) fn first_seed(&self) -> u64 {
        self.seed.unwrap_or(self.first)
    }

    pub(crate) fn jobs(&self) -> usize {
        self.jobs.unwrap_or_else(workers::processors).clamp(1, THREADS_MAX)
    }

    pub(crate) fn rules(&self) -> Rules {
        self.defect.map_or(Rules::ALL, |defect| defect.rules)
    }
}

impl AdaptorArguments {
    pub(crate) fn is_given(&self) -> bool {
        self.adaptor.is_some() || self.lab.is_some()
    }

    /// The flags that change a scenario, each after a space.
    fn narrowing(&self) -> String {
        let flags = [("option", &self.option), ("without", &self.without)];
        let flags = flags.into_iter().flat_map(|(name, values)| {
            values.iter().map(move |value| format!(" --{name} {}", quoted(value)))
        });
        flags.chain(self.strict.then(|| " --strict".into())).collect()
    }

    /// The library as the flags narrow it.
    fn subject(&self, shared: &Shared, instance: &mut Instance) -> Result<Subject, Error> {
        let mut subject = instance.subject().map_err(|error| match &self.lab {
            // Go's own words are on the terminal already, with their line breaks.
            Some(folder) if instance.nodes.program().is_some_and(|program| program.has_died()) => {
                Error::Cluster(format!("cannot run the solution in `{folder}`; the lines above say why"))
            }
            _ => error,
        })?;
        let mut narrow = || {
            self.without.iter().try_for_each(|name| subject.turn_off(name.trim()))?;
            shared.nodes.map_or(Ok(()), |nodes| subject.fix_nodes(nodes))?;
            match shared.faults.as_deref() {
                None | Some("all") => Ok(()),
                Some("none") => subject.keep_faults(&[]),
                Some(list) => subject.keep_faults(&list.split(',').map(str::trim).collect::<Vec<_>>()),
            }
        };
        narrow().map_err(Error::Argument)?;
        for (name, value) in pairs("option", &self.option)? {
            subject.fix_setting(&name, &value).map_err(Error::Argument)?;
        }
        Ok(if self.strict { subject.strict() } else { subject })
    }
}

/// A regular expression, or what is wrong with it in one line.
pub(crate) fn pattern(text: &str) -> Result<Regex, String> {
    Regex::new(text).map_err(|error| {
        let error = error.to_string();
        let last = error.lines().last().unwrap_or_default();
        format!("`{text}` is no regular expression: {}", last.trim_start_matches("error: "))
    })
}

fn read<T>(file: &Path, parse: fn(&str) -> Result<T, String>) -> Result<T, Error> {
    parse(&read_text(&bundle::locate(file)?, "")?)
        .map_err(|message| Error::InvalidFile(file.to_owned(), plain(&message).into()))
}

/// Searches, repeats a case, or runs scenarios.
pub(crate) fn simulate(arguments: &AdaptorArguments, shared: &Shared) -> Result<Verdict, Error> {
    let is_one_run = arguments.case.is_some() || shared.scenario.is_some();
    require(
        !shared.trace || is_one_run,
        "`--trace` needs a single run (hint: --case FILE, or --scenario NAME)",
    )?;
    require(
        shared.scenario.is_none() || shared.nodes.is_none(),
        "a scenario has its own number of nodes (hint: leave `--nodes` out)",
    )?;
    check_name(&arguments.name)?;
    let known =
        arguments.known.as_deref().map(|file| read(file, Known::parse)).transpose()?.unwrap_or_default();
    let case = arguments.case.as_deref().map(|file| read(file, Case::parse)).transpose()?;
    let scenarios = shared.scenario.as_deref().map(scenarios::named).transpose()?;
    if shared.scenario.as_deref() == Some("list") {
        let all = scenario::all().into_iter().map(|one| [one.name, one.source, one.summary]);
        return Ok(scenarios::list(all, shared.json));
    }
    let command =
        arguments.lab.as_deref().map(lab::command).transpose()?.or_else(|| arguments.adaptor.clone());
    let mut adaptor = Adaptor::new(&command.unwrap_or_default(), shared.defect, !is_one_run)?;
    adaptor.lab.clone_from(&arguments.lab);
    let mut instance = adaptor.start(true)?;
    let subject = arguments.subject(shared, &mut instance)?;
    if let Some(warning) = known.warning_of_library(subject.name()) {
        tracing::warn!("warning: {}", plain(&warning));
    }
    let folder = arguments.store.join(&arguments.name).join(findings::FOLDER);
    let printer = Printer {
        adaptor: &adaptor,
        subject: &subject,
        folder,
        known: &known,
        sought: &arguments.look_for,
        json: shared.json,
    };
    if let Some(scenarios) = scenarios {
        let is_whole_lab = adaptor.lab.is_some() && scenarios.len() > 1;
        let scenarios = if is_whole_lab { scenario::course::scenarios(&subject) } else { scenarios };
        return scenarios::run(&scenarios, instance, &subject, shared);
    }
    if let Some(case) = case {
        return replay(case, instance, &printer, shared.trace);
    }
    let of_lab = adaptor
        .lab
        .as_ref()
        .map(|_| lab::scenarios(&mut instance, &printer, shared.first_seed(), &arguments.narrowing()));
    let of_lab = of_lab.transpose()?;
    let has_other_limit = shared.seeds.is_some() || arguments.cpu_time.is_some();
    let limits = Limits {
        budget: arguments.budget.map(|budget| budget.0).or((!has_other_limit).then_some(BUDGET)),
        cpu_time: arguments.cpu_time.map(|time| time.0),
        runs: shared.seeds,
        threads: shared.jobs(),
        keeps_going: arguments.keep_going,
        expects_answers: of_lab != Some(Verdict::Valid) || scenario::course::replicates(&subject),
        stop: adaptor.stop.clone(),
    };
    let search = Search::new(&subject, shared.first_seed()).accepting(&known);
    let verdict = search::search(instance, &printer, search, &limits)?;
    if of_lab == Some(Verdict::Invalid) && verdict != Verdict::Invalid {
        printer.say("invalid: the search has found nothing, but a scenario has failed");
        return Ok(Verdict::Invalid);
    }
    Ok(verdict)
}

fn replay(
    mut case: Case,
    mut instance: Instance,
    printer: &Printer<'_>,
    is_traced: bool,
) -> Result<Verdict, Error> {
    case.fit(printer.subject).map_err(|problem| Error::Argument(plain(&problem)))?;
    let (found_with, library) = (case.library(), printer.subject.name());
    if found_with != library {
        tracing::info!("the case is from {}, and now runs with {}", plain(found_with), plain(library));
    }
    let outcome = play(&mut *instance.nodes, printer.subject, &case, true).map_err(harness)?;
    drop(instance);
    for event in outcome.trace().iter().filter(|_| is_traced) {
        if printer.json { eprintln!("{event}") } else { println!("{event}") }
    }
    for warning in &outcome.warnings {
        printer.say(&format!("warning: {warning}"));
    }
    let Some(violation) = &outcome.violation else {
        printer.say(&format!("valid: the case passes with {library}, in {} steps", outcome.steps));
        return Ok(Verdict::Valid);
    };
    // A case that ends with a warning fails too: it was asked for by name.
    let standing = printer.standing(violation, &case, !outcome.passed.is_empty(), false);
    printer.print(&findings::Shown {
        violation,
        case: &case,
        outcome: Some(&outcome),
        standing,
        is_known: standing == Standing::Accepted,
        needs: Vec::new(),
        others: Vec::new(),
        runs: 1,
        seen: findings::Seen::default(),
    })?;
    Ok(if standing == Standing::Accepted { Verdict::Valid } else { Verdict::Invalid })
}

/// An adaptor that does not follow the protocol says nothing about its library.
fn harness(error: ProtocolError) -> Error {
    Error::Cluster(error.message)
}

/// Tries each part of an adaptor.
pub(crate) fn doctor(command: &str) -> Result<Verdict, Error> {
    let adaptor = Adaptor::new(command, None, false)?;
    let mut first = adaptor.start(true)?;
    let subject = first.subject()?;
    let mut second = adaptor.start(false)?;
    second.subject()?;
    let mut failures = 0;
    let mut tell = |Trial { part, result, text, .. }| {
        failures += usize::from(result == TrialResult::Fails);
        let mark = match result {
            TrialResult::Works => "yes",
            TrialResult::Absent => "-",
            TrialResult::Fails => "no",
        };
        println!(
            "{mark:<3} {:<16} {}",
            plain(&part),
            text.lines().map(plain).collect::<Vec<_>>().join("\n    ")
        );
    };
    doctor::examine(&mut *first.nodes, &mut *second.nodes, &subject, &mut tell).map_err(harness)?;
    if failures > 0 {
        println!("\nsome parts do not work; the cause is in the adaptor or in its library");
        return Ok(Verdict::Harness);
    }
    println!("\nall parts work; next: {}", as_started(&format!("rafture sim --adaptor {}", quoted(command))));
    Ok(Verdict::Valid)
}
