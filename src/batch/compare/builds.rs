//! What `--old` and `--new` mean: each changes one flag of the same run.

use std::path::Path;

use rafture_reports::store::{RunFolder, UtcTime};
use rafture_workloads::systems::{self, package};

use super::{CompareArguments, recipe};
use crate::duration::Range;
use crate::error::{Error, require};
use crate::run::flags::{self, Flag};
use crate::run::{Arguments, RunPlan, program, warn};
use rafture_runner::run::build::Build;

/// The runs of the old and the new build. They are possible, and their versions are installed.
pub(super) fn of(
    arguments: &CompareArguments,
    recipe: Option<&Arguments>,
    typed: &[Flag],
) -> Result<[Arguments; 2], Error> {
    let mut changes = [arguments.old.as_deref().map(flag), Some(flag(&arguments.new))];
    let both = match recipe {
        Some(recipe) => recipe.clone(),
        None => recipe::light_run(
            typed.iter().chain(changes.iter().flatten()).find(|flag| flag.name == "system"),
            typed,
        )?,
    };
    for flag in changes.iter_mut().flatten() {
        require(
            !flags::SCHEDULED.contains(&&*flag.name) && flag.name != "schedule",
            "both builds must get the same faults (hint: --faults, beside --old and --new)",
        )?;
        if flag.name == "program" && both.system.is_maelstrom() {
            *flag = Flag::new("system", format!("maelstrom:{}", flag.value));
        }
    }
    let sides = [changed(&both, changes[0].as_slice())?, changed(&both, changes[1].as_slice())?];
    let is_alone = arguments.bisect && recipe.is_some();
    for ((side, change), is_new) in sides.iter().zip(&changes).zip([false, true]).skip(is_alone.into()) {
        if let Some(program) = side
            .program
            .as_ref()
            .filter(|path| side.hosts.is_none() && !path.exists() && systems::find_program(path).is_none())
        {
            let message = format!(
                "there is no program `{}` (hint: --old and --new take a program, NAME@VERSION, FILE.toml or NAME=VALUE)",
                program.display()
            );
            // For `git bisect`, that is a commit which does not build.
            return Err(if arguments.bisect && is_new {
                Error::MissingRequirement(message)
            } else {
                Error::Argument(message)
            });
        }
        let (plan, system) = (RunPlan::new(side)?, side.configured_system()?);
        if let Some((flag, circumstance)) =
            change.as_ref().and_then(|flag| Some((flag, plan.ignores(flag, &*system)?)))
        {
            return Err(Error::Argument(format!(
                "`{}` has no effect {circumstance}, so it cannot be compared",
                flag.name
            )));
        }
        warn(plan.warnings_for(typed, &*system));
        side.install()?;
    }
    if !is_alone {
        check_difference(arguments, &sides)?;
    }
    Ok(sides)
}

/// A build that is compared with itself is always `same`. That happens by accident after a rebuild in place.
fn check_difference(arguments: &CompareArguments, [old, new]: &[Arguments; 2]) -> Result<(), Error> {
    let settings = |side: &Arguments| {
        // The build has the text of a description, so its path does not matter.
        let system = side.system.to_string();
        let name = if side.system.is_description() { package::split(&system).1 } else { Some(&*system) };
        let others = Arguments { program: None, system: new.system.clone(), ..side.clone() };
        (name.map(str::to_owned), flags::of(&others))
    };
    if settings(old) != settings(new) {
        return Ok(());
    }
    let (mut builds, rafture) = (<[Build; 2]>::default(), std::env::current_exe()?);
    builds.iter_mut().zip([old, new]).try_for_each(|(build, side)| build.add_run(side, &rafture))?;
    if builds[0].checksum() != builds[1].checksum() {
        return Ok(());
    }
    // The build that has made a failed run can only show that its failure is still there.
    let failed = arguments.failed.as_deref().map(|run| RunFolder::open(run)?.results()).transpose()?;
    let modified = builds[0].modified().map(|time| UtcTime::from(time).to_string());
    let has_made_run = failed.is_some_and(|run| modified <= Some(run.started_at));
    let message = "both sides are the same build (hint: --old names the build from before the change)";
    require(arguments.old.is_some() || has_made_run, message)?;
    warn([message.into()]);
    Ok(())
}

fn flag(build: &str) -> Flag {
    let is_description =
        Path::new(build).extension().is_some_and(|ending| ending.eq_ignore_ascii_case("toml"));
    let is_flag = |name| flags::all().get_arguments().any(|known| known.get_long() == Some(name));
    match build.split_once('=') {
        _ if !is_description && build.starts_with(['.', '/']) => Flag::new("program", build),
        // A bare name would mean the program in `PATH`.
        _ if !is_description && Path::new(build).is_file() => Flag::new("program", format!("./{build}")),
        Some((name, value)) if is_flag(name) => Flag::new(name, value),
        _ if is_description => Flag::new("system", build),
        Some(_) => Flag::new("option", build),
        None if build.contains("..") && build.parse::<Range>().is_ok() => {
            Flag::new("election-timeout", build)
        }
        None if systems::named(package::split(build).0).is_ok() => Flag::new("system", build),
        None => Flag::new("program", build),
    }
}

/// The same run with these flags in place of its own. An empty value leaves a flag out.
pub(super) fn changed(run: &Arguments, changes: &[Flag]) -> Result<Arguments, Error> {
    let (mut run, has) = (run.clone(), |name| changes.iter().any(|flag| flag.name == name));
    // Then all flags are named that differ from the usual ones of the other system, so the plan stays the same.
    changes
        .iter()
        .filter(|flag| flag.name == "system")
        .for_each(|flag| run.system = flag.value.as_str().into());
    // These pairs of flags exclude each other.
    run.program.take_if(|_| has("system"));
    run.schedule_file.take_if(|_| has("faults"));
    // A jar needs the other jars of its version.
    if changes.iter().any(|flag| flag.name == "program" && !program::is_library(flag.value.as_ref())) {
        run.system = run.system.without_version().into();
    }
    let is_scheduled = |flag: &Flag| has("schedule") && flags::SCHEDULED.contains(&&*flag.name);
    // Any `--option` replaces all usual options of a system, so each one is named.
    let options = run.options.iter().map(|option| Flag::new("option", option));
    let others = flags::of(&Arguments { options: Vec::new(), ..run.clone() });
    let kept = others
        .into_iter()
        .chain(options)
        .filter(|own| !is_scheduled(own) && changes.iter().all(|flag| subject(flag) != subject(own)));
    let given = changes.iter().filter(|flag| !flag.value.is_empty()).cloned();
    let run = crate::batch::campaign::campaign_file::meaning(&Vec::from_iter(kept.chain(given)))
        .map_err(Error::Argument)?;
    require(
        !run.exact,
        "an exact run has the same result each time, so it gives no rate (hint: leave `--exact` out)",
    )?;
    Ok(run)
}

/// What a flag sets.
fn subject(flag: &Flag) -> &str {
    if flag.name == "option" { flag.value.split('=').next().unwrap_or_default() } else { &flag.name }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_changes_one_flag_and_keeps_the_others() {
        let options = vec!["fsync=off".into(), "snapshots=frequent".into()];
        let run = Arguments {
            system: "etcd@3.5.15".into(),
            options,
            rate: Some(9.0),
            seed: 1,
            ..Arguments::default()
        };
        for (build, before, after) in [
            ("etcd@3.5.16", "@3.5.15", "@3.5.16"),
            (
                "./a=b",
                "@3.5.15 --option fsync=off --option snapshots=frequent",
                " --option fsync=off --option snapshots=frequent --program ./a=b",
            ),
            ("snapshots=rare", "=frequent", "=rare"),
            ("election-timeout=1s..2s", "--seed 1", "--seed 1 --election-timeout 1s..2s"),
            ("1s..2s", "--seed 1", "--seed 1 --election-timeout 1s..2s"),
            ("rate=", " --rate 9", ""),
        ] {
            let side = changed(&run, &[flag(build)]).expect(build);
            assert_eq!(flags::command_line(&side), flags::command_line(&run).replace(before, after));
        }
    }
}
