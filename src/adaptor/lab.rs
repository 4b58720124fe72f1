//! `rafture sim --lab`: a solution of MIT's Raft lab. Its adaptor is `adaptors/mit-lab`, of which this program has a copy.

use std::fs;
use std::path::{Path, PathBuf};

use rafture_checker::verdict::Verdict;
use rafture_reports::visible;
use rafture_simulator::diagram;
use rafture_simulator::scenario::{self, Ending, Scenario, course};
use rafture_workloads::systems::package::{CACHE_VARIABLE, user_cache};

use super::findings::{self, Printer};
use super::program::Instance;
use super::{go_sources, harness, lesson};
use crate::command_line::{as_started, quoted};
use crate::error::{Error, require};

/// The command of the adaptor for the solution in `folder`.
pub(super) fn command(folder: &str) -> Result<String, Error> {
    require(
        Path::new(folder).is_dir(),
        &format!("`{folder}` is no folder (hint: --lab takes the folder of the labs, which has `src`)"),
    )?;
    let script = unpack()?.join("mit-lab/run");
    Ok(format!("exec sh {} {}", quoted(&script.to_string_lossy()), quoted(folder)))
}

/// Puts the sources into the user's cache. Go reuses what it has compiled only while their path stays the same.
fn unpack() -> Result<PathBuf, Error> {
    let homeless =
        || Error::Argument(format!("there is no home folder for the build (hint: set {CACHE_VARIABLE})"));
    let (sources, mut sum) = ([go_sources::PACKAGE, go_sources::LAB].concat(), flate2::Crc::new());
    sources.iter().for_each(|(_, text)| sum.update(text.as_bytes()));
    let folder = user_cache().ok_or_else(homeless)?.join(format!("rafture/go/sources-{:08x}", sum.sum()));
    for (name, text) in
        sources.into_iter().filter(|(name, _)| !fs::exists(folder.join(name)).unwrap_or(false))
    {
        findings::write(&folder.join(name), text)?;
    }
    Ok(folder)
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
