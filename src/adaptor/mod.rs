//! `rafture sim` and `rafture doctor --adaptor`: any library in the simulator. The simulator itself is a crate of its own.
//!
//! | module | content |
//! |---|---|
//! | `arguments` | the flags of `sim` |
//! | `program` | starts an adaptor, and carries its lines |
//! | `search` | runs a search on several threads, within a budget |
//! | `findings` | stores and prints what was found |
//! | `scenarios` | runs and prints the named scenarios |
//! | `lab`, `lesson` | `--lab`: its scenarios, and its explanations |
//! | `shipped` | the adaptors that have a name |
//! | `template` | what `rafture init --adaptor` writes |

mod arguments;
pub(crate) mod findings;
mod lab;
mod lesson;
mod program;
pub(crate) mod scenarios;
mod search;
mod shipped;
pub(crate) mod template;

use std::path::Path;
use std::time::Duration;

use rafture_checker::verdict::Verdict;
use rafture_reports::store::check_name;
use rafture_reports::text_drawing::plain;
use rafture_simulator::doctor::{self, SmokeResult, SmokeTest};
use rafture_simulator::{Case, Known, ProtocolError, Search, play, scenario};

use crate::bundle;
use crate::command_line::{as_started, quoted};
use crate::error::{Error, require};
use crate::run::read_text;
pub(crate) use arguments::SimArguments;
pub use arguments::pattern;
use findings::{Printer, Standing};
pub(crate) use program::{Adaptor, Instance};
use search::Limits;

/// How long a search lasts without `--budget` and `--seeds`.
const BUDGET: Duration = Duration::from_secs(60);

fn read<T>(file: &Path, parse: fn(&str) -> Result<T, String>) -> Result<T, Error> {
    parse(&read_text(&bundle::locate(file)?, "")?)
        .map_err(|message| Error::InvalidFile(file.to_owned(), plain(&message).into()))
}

/// Searches, repeats a case, or runs scenarios.
pub(crate) fn sim(arguments: &SimArguments) -> Result<Verdict, Error> {
    require(arguments.seeds != Some(0), "`--seeds` must be at least 1 (hint: --seeds 100)")?;
    let is_one_run = arguments.case.is_some() || arguments.scenario.is_some();
    require(
        !arguments.trace || is_one_run,
        "`--trace` needs a single run (hint: --case FILE, or --scenario NAME)",
    )?;
    require(
        arguments.scenario.is_none() || arguments.nodes.is_none(),
        "a scenario has its own number of nodes (hint: leave `--nodes` out)",
    )?;
    check_name(&arguments.name)?;
    let known =
        arguments.known.as_deref().map(|file| read(file, Known::parse)).transpose()?.unwrap_or_default();
    let case = arguments.case.as_deref().map(|file| read(file, Case::parse)).transpose()?;
    let scenarios = arguments.scenario.as_deref().map(scenarios::named).transpose()?;
    if arguments.scenario.as_deref() == Some("list") {
        let all = scenario::all().into_iter().map(|one| [one.name, one.source, one.summary]);
        return Ok(scenarios::list(all, arguments.json));
    }
    let command = arguments.lab.as_deref().map_or_else(|| Ok(arguments.adaptor.clone()), lab::command)?;
    let mut adaptor = Adaptor::new(&command, arguments.defect, !is_one_run)?;
    adaptor.lab.clone_from(&arguments.lab);
    let mut instance = adaptor.start(true)?;
    let subject = arguments.subject(&mut instance)?;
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
        json: arguments.json,
    };
    if let Some(scenarios) = scenarios {
        let is_whole_lab = adaptor.lab.is_some() && scenarios.len() > 1;
        let scenarios = if is_whole_lab { scenario::course::scenarios(&subject) } else { scenarios };
        return scenarios::run(&scenarios, instance, &subject, arguments);
    }
    if let Some(case) = case {
        return replay(case, instance, &printer, arguments.trace);
    }
    let of_lab = adaptor
        .lab
        .as_ref()
        .map(|_| lab::scenarios(&mut instance, &printer, arguments.seed, &arguments.narrowing()));
    let of_lab = of_lab.transpose()?;
    let has_other_limit = arguments.seeds.is_some() || arguments.cpu_time.is_some();
    let limits = Limits {
        budget: arguments.budget.map(|budget| budget.0).or((!has_other_limit).then_some(BUDGET)),
        cpu_time: arguments.cpu_time.map(|time| time.0),
        runs: arguments.seeds,
        threads: arguments.jobs(),
        keeps_going: arguments.keep_going,
        expects_answers: of_lab != Some(Verdict::Valid) || scenario::course::replicates(&subject),
        stop: adaptor.stop.clone(),
    };
    let search = Search::new(&subject, arguments.seed).accepting(&known);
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
    let mut tell = |SmokeTest { part, result, text, .. }| {
        failures += usize::from(result == SmokeResult::Fails);
        let mark = match result {
            SmokeResult::Works => "yes",
            SmokeResult::Absent => "-",
            SmokeResult::Fails => "no",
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
