//! `rafture systems`, `rafture doctor` and `rafture clean`: what this machine can run and allows, and what killed runs left on it.

use std::path::PathBuf;

use clap::Args;
use rafture_checker::verdict::Verdict;
use rafture_exact::machine;
use rafture_nemesis::doctor::{self, Finding};
use rafture_nemesis::{clean, hosts};
use rafture_workloads::systems::described::{SHIPPED, Shipped};
use rafture_workloads::systems::package::{self, Package};
use rafture_workloads::{systems, workload};

use crate::coverage::CoverageFlags;
use crate::error::Error;
use crate::run::flags::{Flag, no_effect};
use crate::run::{exact, packages, trial, warn};

/// Where the runs are.
#[derive(Debug, Args)]
pub(crate) struct StoreArguments {
    /// Folder of all runs
    #[arg(long, default_value = "runs", value_name = "FOLDER")]
    store: PathBuf,
}

/// What `rafture doctor` examines.
#[derive(Debug, Args)]
pub(crate) struct DoctorArguments {
    /// A description, or the name of a shipped one: try each of its parts, and list what it lacks. NAME@VERSION installs that version
    #[arg(value_name = "FILE.toml")]
    description: Option<String>,
    /// Try the operations of this workload [default: the usual one of the description]
    #[arg(long, value_name = "NAME", requires = "description")]
    workload: Option<String>,
    /// The command of an adaptor for the simulator: try each of its parts, and whether its runs repeat
    #[arg(long, value_name = "COMMAND", conflicts_with_all = ["description", "store"])]
    adaptor: Option<String>,
    /// Folder of all runs
    #[arg(long, default_value = "runs", value_name = "FOLDER", conflicts_with = "description")]
    store: PathBuf,
    #[command(flatten)]
    coverage: CoverageFlags,
    /// With --coverage: try this build of the system
    #[arg(long, value_name = "PATH", conflicts_with = "adaptor")]
    program: Option<PathBuf>,
}

/// Prints every system, its options, whether it can run on this machine, and its workloads; then all workloads.
pub(crate) fn systems() {
    println!("systems");
    for system in systems::all().into_iter().chain(SHIPPED.iter().map(Shipped::system)) {
        println!("  {:<14} {}", system.name(), system.profile().summary);
        for option in &system.profile().options {
            println!("  {:<14} --option {}={}: {}", "", option.name, option.values.join("|"), option.summary);
        }
        if !system.profile().usual_run.is_empty() {
            println!("  {:<14} without other flags: {}", "", system.profile().usual_run);
        }
        if let Some(shipped) = Shipped::named(system.name()) {
            println!("  {:<14} install: {}", "", shipped.install());
            println!("  {:<14} its description: rafture init --like {}", "", shipped.name);
        }
        if let Ok(Some(recipe)) = package::recipe_of(system.name(), None) {
            println!("  {:<14} {}@VERSION installs it from {}", "", system.name(), recipe.registry());
        }
        match system.missing_requirement() {
            Some(missing) => println!("  {:<14} cannot run here: {missing}", ""),
            None => println!("  {:<14} can run here", ""),
        }
        println!("  {:<14} workloads: {}", "", systems::supported_workloads(&*system).join(", "));
    }
    println!("  {:<14} any program, described in a file: `rafture init FILE.toml` writes one", "FILE.toml");
    println!("  {:<14} a program that was written for Maelstrom", "maelstrom:PROGRAM");
    println!("workloads");
    for workload in workload::all() {
        println!("  {:<14} {}", workload.name(), workload.summary());
    }
    for (other, own) in workload::OTHER_NAMES {
        println!("  {other:<14} Maelstrom's name of `{own}`");
    }
}

/// Prints what this machine allows, and what is not possible without it. With a description, tries that.
pub(crate) fn doctor(arguments: &DoctorArguments) -> Result<Verdict, Error> {
    if let Some(command) = &arguments.adaptor {
        return crate::adaptor::doctor(command);
    }
    if arguments.coverage.is_on() {
        let program = arguments.program.as_ref().map(|program| program.display().to_string());
        let run =
            [("system", &arguments.description), ("program", &program), ("workload", &arguments.workload)];
        let run = run.into_iter().filter_map(|(name, value)| Some(Flag::new(name, value.as_ref()?)));
        return arguments.coverage.examine(&Vec::from_iter(run));
    }
    if let Some(description) = &arguments.description {
        packages::install_system(description)?;
        // A server whose protocol is built in has no responses that a description could have got wrong.
        if let Ok(Some(package)) = Package::named(description)
            && systems::named(description).is_ok_and(|system| !system.profile().has_described_responses)
        {
            warn(arguments.workload.iter().map(|_| no_effect("workload", "with a version of this system")));
            println!("yes {description:<20} is installed as {}", package.program().display());
            return Ok(Verdict::Valid);
        }
        if !systems::described::is_description(description) {
            let hint = "hint: a file that ends with `.toml`, or a name such as `consul`";
            return Err(Error::Argument(format!("`{description}` is no description ({hint})")));
        }
        return trial::examine(description, arguments.workload.as_deref());
    }
    // Like a run. If it is not allowed, the findings below show it.
    let _ = hosts::seek_privilege(hosts::NetworkChoice::Auto);
    let exact = machine::check(&exact::machines(&arguments.store));
    let exact = Finding {
        name: "exact runs",
        works: exact.is_ok(),
        detail: exact.unwrap_or_else(|error| error.to_string()),
        cost: "failures of real processes cannot be repeated exactly",
    };
    for finding in doctor::examine(&arguments.store).into_iter().chain([exact]) {
        let mark = if finding.works { "yes" } else { "no " };
        println!("{mark} {:<20} {}", finding.name, finding.detail);
        if !finding.works {
            println!("    {:<20} without it: {}", "", finding.cost);
        }
    }
    Ok(Verdict::Valid)
}

/// Kills processes and closes ledgers of runs whose controller is dead.
pub(crate) fn clean(arguments: &StoreArguments) -> Result<Verdict, Error> {
    let cleaned = crate::run::clean_up(&arguments.store)?;
    rafture_exact::clean(&exact::machines(&arguments.store)).map_err(Error::CleanUp)?;
    if cleaned == clean::Cleaned::default() {
        println!("nothing to clean up");
    }
    for process in cleaned.processes {
        println!("killed {process}: its controller is dead");
    }
    for run in cleaned.ledgers {
        println!("closed the fault ledger of {}", run.display());
    }
    Ok(Verdict::Valid)
}
