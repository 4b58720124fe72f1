//! `rafture sim --lab`: a solution of MIT's Raft lab. Its adaptor is `adaptors/mit-lab`, of which this program has a copy.

use std::path::Path;

use rafture_checker::verdict::Verdict;
use rafture_reports::visible;
use rafture_simulator::diagram;
use rafture_simulator::scenario::{self, Ending, Scenario, course};

use super::findings::{self, Printer};
use super::program::Instance;
use super::{harness, lesson};
use crate::bundle;
use crate::command_line::{as_started, quoted};
use crate::error::{Error, require};

/// The command of the adaptor for the solution in `folder`.
pub(super) fn command(folder: &str) -> Result<String, Error> {
    require(
        Path::new(folder).is_dir(),
        &format!("`{folder}` is no folder (hint: --lab takes the folder of the labs, which has `src`)"),
    )?;
    let script = bundle::unpack()?.join("adaptors/mit-lab/run");
    Ok(format!("exec sh {} {}", quoted(&script.to_string_lossy()), quoted(folder)))
}

/// Runs the scenarios of the finished parts, and explains the first that fails. `flags` narrow the runs.
pub(super) fn scenarios(
    instance: &mut Instance,
    printer: &Printer<'_>,
    seed: u64,
    flags: &str,
) -> Result<Verdict, Error> {
    printer.say(printer.subject.name());
    let (mut failed, mut verdict) = (None, Verdict::Vacuous);
    for one in course::scenarios(printer.subject).into_iter().take_while(|_| !*printer.adaptor.stop.borrow())
    {
        let ending =
            scenario::run(&one, &mut *instance.nodes, printer.subject, seed, false).map_err(harness)?;
        let result = match ending {
            Ending::Skipped(lack) => format!("skipped: it needs {lack}"),
            Ending::Played(outcome, expected) => {
                let failure = course::failure(&one, &outcome, expected);
                (failed, verdict) = (failed.or(failure.as_ref().map(|_| one)), Verdict::Valid);
                failure.map_or("valid".into(), |failure| format!("invalid: {}", failure.sentence()))
            }
        };
        printer.say(&format!("{:<28} {result}", one.name));
    }
    let Some(one) = failed else { return Ok(verdict) };
    explain(&one, instance, printer, seed)?;
    let command = format!(
        "rafture sim {}{flags} --scenario {} --seed {seed} --trace",
        printer.adaptor.flags(),
        one.name
    );
    printer.say(&format!("  repeat: {}", as_started(&command)));
    printer.say("");
    Ok(Verdict::Invalid)
}

fn explain(one: &Scenario, instance: &mut Instance, printer: &Printer<'_>, seed: u64) -> Result<(), Error> {
    printer.say("");
    printer.say(&format!("{}: {}", one.name, one.summary));
    if let Ending::Played(outcome, expected) =
        scenario::run(one, &mut *instance.nodes, printer.subject, seed, true).map_err(harness)?
        && let Some(failure) = course::failure(one, &outcome, expected)
    {
        let picture = printer.folder.join(format!("scenario-{}-{seed}/diagram.svg", one.name));
        findings::write(&picture, &visible(&diagram(&failure, &outcome)))?;
        printer.say(&format!("  {}", failure.sentence()));
        lesson::of(&failure, &outcome, &course::beyond_test(one))
            .into_iter()
            .chain(findings::stacks(&outcome.stacks))
            .for_each(|line| printer.say(&line));
        printer.say(&format!("  picture: {}", picture.display()));
    }
    Ok(())
}
