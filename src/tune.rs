//! The command `rafture tune`. The crate `rafture-tune` does the work.

use std::time::{Instant, SystemTime};

use rafture_checker::verdict::Verdict;
use rafture_reports::store::{Store, UtcTime};
use rafture_reports::tune as reports;
use rafture_tune::Library;
pub(crate) use rafture_tune::TuneArguments;

use crate::adaptor::Adaptor;
use crate::command_line::quoted;
use crate::error::Error;
use crate::{interrupt, run, screen};

/// Runs the command.
pub(crate) fn tune(arguments: &TuneArguments) -> Result<Verdict, Error> {
    let (began, started) = (Instant::now(), SystemTime::now());
    let plan = arguments.plan(run::pairs("option", &arguments.option)?)?;
    run::warn(plan.system.profile().warnings.clone());
    if !plan.is_simulated_only {
        run::packages::install_system(&plan.system_name)?;
        run::process::prepare_run(arguments.network);
    }
    let store = Store::open(&arguments.store)?;
    let workplace = store.tunings()?;
    let (mut tuning, trials) = if let Some(command) = &arguments.adaptor {
        // Its program ends with this block. That must come before any output, because a closed output ends this process at once.
        let adaptor = Adaptor::new(command, None, false)?;
        let mut instance = adaptor.start(true)?;
        let library = Library::new(instance.subject()?, instance.nodes, &plan)?;
        rafture_tune::tune(arguments, plan, Some(library), &workplace, adaptor.stop)?
    } else {
        let stop = interrupt::watch("all clusters are stopped and removed")?;
        rafture_tune::tune(arguments, plan, None, &workplace, stop)?
    };
    let words: Vec<String> = std::env::args().skip(1).map(|argument| quoted(&argument)).collect();
    tuning.command = format!("rafture {}", words.join(" "));
    tuning.started = UtcTime::from(started).to_string();
    tuning.seconds = began.elapsed().as_secs_f64();
    let folder = store.create_tuning(tuning.seed, started)?;
    reports::write(&folder, &tuning, &trials)?;
    let text = reports::terminal(&tuning, screen::screen());
    run::hand_over(&store, &folder);
    if arguments.json {
        println!("{}", serde_json::json!(tuning));
    } else {
        println!("{text}report: {}", folder.join("report.html").display());
    }
    Ok(if tuning.unmet.is_some() { Verdict::Invalid } else { Verdict::Valid })
}
