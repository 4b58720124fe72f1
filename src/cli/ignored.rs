//! The table of the flags that a mode of a command accepts and does not use. Each gets one warning line.
//!
//! They are not refused, so that a script can give the same flags to several modes. For a run, the plan decides: see `run/plan/warnings.rs`.

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches};

use super::Command;
use crate::model_program::is_program;
use crate::run::flags::{boolean, no_effect};

/// Whether the command line has a mode, the mode in words, and the flags that it ignores.
type Mode = (bool, &'static str, &'static str);

/// One line for each ignored flag. If several modes ignore a flag, the first one is named.
pub(super) fn warnings(command: &Command, program: &clap::Command, matches: &ArgMatches) -> Vec<String> {
    if let Some((name, inner)) = matches.subcommand() {
        return warnings(command, program.find_subcommand(name).expect("clap has found it"), inner);
    }
    let is_typed =
        |flag: &&Arg| matches.value_source(flag.get_id().as_str()) == Some(ValueSource::CommandLine);
    let typed: Vec<&Arg> = program.get_arguments().filter(is_typed).collect();
    let modes = modes(command, &|names| {
        let flag = typed.iter().find(|flag| is_among(flag, names))?;
        Some(matches.get_raw(flag.get_id().as_str())?.next()?.to_str().unwrap_or_default())
    });
    let warning = |flag: &&Arg| {
        let (_, mode, _) = modes.iter().find(|(is_on, _, names)| *is_on && is_among(flag, names))?;
        Some(no_effect(flag.get_long()?, mode))
    };
    typed.iter().filter_map(warning).collect()
}

/// Whether the long name of `flag` is one of these `names`, which are separated by spaces.
pub(super) fn is_among(flag: &Arg, names: &str) -> bool {
    names.split(' ').any(|name| flag.get_long() == Some(name))
}

/// The table. `value` returns what was typed for any of some flags.
///
/// clap drops a `requires` if the required flag conflicts with one that is given. So some rows repeat a `requires`.
fn modes<'a>(command: &Command, value: &dyn Fn(&str) -> Option<&'a str>) -> Vec<Mode> {
    let has = |names| value(names).is_some();
    let is = |name, expected| value(name) == Some(expected);
    let is_turned = |name, on| value(name).map(boolean) == Some(Ok(on));
    match command {
        Command::Sim(_) => vec![
            (has("scenario"), "with `--scenario`", "jobs store name"),
            (has("scenario") && has("json"), "with `--scenario` and `--json`", "trace"),
            (is("scenario", "list"), "on a list", "seed faults defect trace strict without option"),
            (has("case"), "on a single run", "jobs"),
        ],
        Command::Tune(_) => {
            // `--checks` simulates false elections even with `--real`, because they are too rare to measure.
            let simulates_checks = has("checks") && !is("checks", "0") && !has("target-outage");
            vec![
                (has("sim adaptor"), "without real clusters", "steady jobs network option"),
                (has("real"), "with `--real`", "simulated-trials"),
                (has("real") && !simulates_checks, "with `--real`", "stalls stall"),
                (is("stalls", "0"), "with `--stalls 0`", "stall"),
                (!has("metrics"), "without `--metrics`", "sync-metric rtt-metric leader-changes-metric"),
            ]
        }
        Command::Hunt(_) => vec![
            (true, "in a hunt: each run gets its own priorities", "disturb"),
            (is_turned("exact", false), "in a hunt: all its runs are recorded in a VM", "exact"),
        ],
        Command::Check(check) => vec![
            (has("threads") && check.are_traces(), "on traces", "threads"),
            (value("model").is_some_and(is_program), "with a model that is a program", "threads"),
        ],
        Command::Bench(_) => vec![(has("rate"), "with `--rate`", "concurrency")],
        Command::Replay(_) => vec![(has("shell"), "with `--shell`", "json")],
        Command::Doctor(_) => vec![
            (has("adaptor"), "with `--adaptor`", "coverage sources changed-since"),
            (has("adaptor store"), "without a description", "workload"),
            (has("coverage sources changed-since"), "with `--coverage`", "store"),
            (!has("coverage sources changed-since"), "without `--coverage`", "program"),
        ],
        Command::Node(_) => {
            vec![(is_turned("self-checks", true) && !has("trace"), "without `--trace`", "self-checks")]
        }
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests;
