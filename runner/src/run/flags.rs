//! The flags of a run as they were typed: on a command line, in a campaign file, or by a system that has usual flags.
//!
//! Flags from these sources are joined as text, and then parsed once. So no code here knows what a flag means, and none can lose one.
//!
//! Some flags are short for an option of the system: `--topology line` is `--option topology=line`.

use std::fmt;
use std::iter::once;
use std::str::FromStr;
use std::sync::LazyLock;

use clap::error::ErrorKind;
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, CommandFactory, Parser};
use rafture_checker::consistency::Consistency;
use rafture_workloads::systems;
use rafture_workloads::systems::maelstrom::OPTIONS;
use serde_json::{Value, json};

use super::arguments::{Arguments, TIME_LIMIT};
use crate::command_line::quoted;

pub const OBSERVER: &str = "observer";
pub const SELF_CHECKS: &str = "self-checks";
pub const STORM: &str = "storm";
pub const KEEP_GOING: &str = "keep-going";
/// A schedule decides these itself.
pub const SCHEDULED: [&str; 4] = [STORM, "faults", "time-limit", "interval"];

/// The flags of [`Arguments`]. A night looks at them many times for each run that it draws.
static DEFINED: LazyLock<clap::Command> = LazyLock::new(Arguments::command);

/// A flag of `rafture run` with one value. The value of a switch such as `--pack` is `true` or `false`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Flag {
    /// Its long name, without dashes.
    pub name: String,
    pub value: String,
}

impl Flag {
    pub fn new(name: &str, value: impl ToString) -> Flag {
        Flag { name: name.to_owned(), value: value.to_string() }
    }
}

/// Gives all booleans the same spellings. It is a trait so that `#[arg(on_or_off())]` can call it.
pub trait OnOrOff {
    fn on_or_off(self) -> Arg;
    /// The same for a [`Switch`].
    fn switch(self) -> Arg;
}

impl OnOrOff for Arg {
    fn on_or_off(self) -> Arg {
        self.value_name("on|off").value_parser(boolean).num_args(0..=1).default_missing_value("on")
    }

    fn switch(self) -> Arg {
        self.on_or_off().value_parser(Switch::from_str)
    }
}

/// A boolean that keeps its spelling, because a line of `known-failures.txt` can name it, as in `observer=false`.
#[derive(Debug, Clone)]
pub struct Switch {
    is_on: bool,
    text: String,
}

impl Switch {
    /// `None` if the flag was not given.
    pub fn value(flag: &Option<Switch>) -> Option<bool> {
        flag.as_ref().map(|switch| switch.is_on)
    }
}

impl FromStr for Switch {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Switch, &'static str> {
        Ok(Switch { is_on: boolean(text)?, text: text.into() })
    }
}

impl fmt::Display for Switch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

pub fn boolean(text: &str) -> Result<bool, &'static str> {
    match &*text.to_lowercase() {
        "on" | "true" | "t" | "yes" | "y" | "1" => Ok(true),
        "off" | "false" | "f" | "no" | "n" | "0" => Ok(false),
        _ => Err("it is not a boolean (hint: `on` or `off`)"),
    }
}

/// The warning for a flag of any command that is ignored in this `circumstance`.
pub fn no_effect(flag: &str, circumstance: &str) -> String {
    format!("`--{flag}` has no effect {circumstance} (hint: leave it out)")
}

/// The flags that are short for an option.
pub fn short_forms() -> [Arg; 3] {
    let [topology, latency, availability] =
        OPTIONS.map(|name| Arg::new(name).long(name).help_heading("Programs for Maelstrom"));
    [
        topology
            .value_name("NAME")
            .help("Neighbours for `broadcast`: grid, line, tree2, tree3, tree4 or total [default: grid]"),
        latency
            .value_name("DURATION")
            .help("Delay of each message between nodes and services, such as 100ms [default: 0ms]"),
        availability.value_name("total").help("Every node must answer every request, also during partitions"),
    ]
}

/// All flags of `rafture run`.
pub fn all() -> clap::Command {
    DEFINED.clone().args(short_forms())
}

/// Whether the flag with this name may be given several times.
pub fn is_repeatable(name: &str) -> bool {
    matches!(action(name), Some(ArgAction::Append))
}

/// The flags of `run` that a command line has.
pub fn typed(line: &ArgMatches) -> Result<Vec<Flag>, clap::Error> {
    let mut flags = Vec::new();
    for known in all().get_arguments() {
        let (id, name) = (known.get_id().as_str(), known.get_long().unwrap_or_default());
        if line.value_source(id) == Some(ValueSource::CommandLine) {
            for value in line.get_raw(id).into_iter().flatten() {
                let message = format!("the value of `--{name}` is not UTF-8 (hint: use another name)\n");
                let text = value.to_str().ok_or_else(|| clap::Error::raw(ErrorKind::InvalidUtf8, message))?;
                flags.push(Flag::new(name, text));
            }
        }
    }
    Ok(flags)
}

/// What these flags mean. A system has flags that suit it; they are used where none was typed.
pub fn meaning(typed: &[Flag]) -> Result<Arguments, clap::Error> {
    let mut flags = usual(&parse(typed)?, typed.iter().any(|flag| flag.name == "workload"))?;
    flags.retain(|usual| typed.iter().all(|flag| flag.name != usual.name));
    parse(&[&flags, typed].concat())
}

/// The flags that mean these `arguments`: those that differ from what is usual for the system, and the seed, whose default is random.
pub fn of(arguments: &Arguments) -> Vec<Flag> {
    // Wrong flags in a description are reported when a command line is read.
    let usual = usual(arguments, true).and_then(|flags| parse(&flags)).unwrap_or_default();
    // A program may have left out the time limit, for which the system has another default.
    let time_limit = arguments.time_limit.or(usual.time_limit.and(Some(TIME_LIMIT)));
    let (given, usual) = (fields(&Arguments { time_limit, ..arguments.clone() }), fields(&usual));
    let mut flags = Vec::new();
    for known in DEFINED.get_arguments() {
        let (field, name) = (known.get_id().as_str(), known.get_long().unwrap_or_default());
        if given[field] != usual[field] || name == "seed" {
            flags.extend(texts(&given[field]).into_iter().map(|text| match text.split_once('=') {
                Some((option, value)) if name == "option" && OPTIONS.contains(&option) => {
                    Flag::new(option, value)
                }
                _ => Flag::new(name, text),
            }));
        }
    }
    flags
}

/// Each field by its name, as in `plan.json`. `json` is missing: it belongs to the command that prints the results.
fn fields(arguments: &Arguments) -> Value {
    // JSON cannot hold a path that is not UTF-8. `RunPlan::new` refuses such arguments.
    let mut fields = serde_json::to_value(arguments).unwrap_or_default();
    fields["labels"] = json!(arguments.labels);
    fields["pack"] = json!(arguments.pack);
    fields
}

/// The values of a field as a user types them.
fn texts(field: &Value) -> Vec<String> {
    match field {
        Value::Null => Vec::new(),
        Value::Array(values) => values.iter().flat_map(texts).collect(),
        Value::String(text) => vec![text.clone()],
        // JSON has `500.0` for a rate of 500.
        other => vec![other.to_string().trim_end_matches(".0").to_owned()],
    }
}

/// The flags as arguments of a process. Each is one argument, so that a value which begins with `--` cannot become a flag.
pub fn words(flags: &[Flag]) -> Vec<String> {
    let word = |flag: &Flag| match (action(&flag.name), &*flag.value) {
        (Some(ArgAction::SetTrue), "true") => Some(format!("--{}", flag.name)),
        (Some(ArgAction::SetTrue), "false") => None,
        (_, value) => Some(format!("--{}={value}", flag.name)),
    };
    flags.iter().filter_map(word).collect()
}

/// The command that a person can copy to repeat a run. It has no labels: they say where the first run came from.
pub fn command_line(arguments: &Arguments) -> String {
    let is_switch = |name: &str| {
        let keeps_spelling = [OBSERVER, SELF_CHECKS, KEEP_GOING].contains(&name);
        !keeps_spelling && Arguments::try_parse_from(["run", &format!("--{name}")]).is_ok()
    };
    let word = |Flag { name, value }: Flag| match &*value {
        "true" if is_switch(&name) => format!(" --{name}"),
        value if value.starts_with('-') => format!(" --{name}={}", quoted(value)),
        value => format!(" --{name} {}", quoted(value)),
    };
    let flags = of(arguments).into_iter().filter(|flag| flag.name != "label");
    once("rafture run".to_owned()).chain(flags.map(word)).collect()
}

fn action(name: &str) -> Option<&'static ArgAction> {
    DEFINED.get_arguments().find(|known| known.get_long() == Some(name)).map(clap::Arg::get_action)
}

fn parse(flags: &[Flag]) -> Result<Arguments, clap::Error> {
    let long_form = |flag: &Flag| match flag {
        Flag { name, value } if OPTIONS.contains(&&**name) => Flag::new("option", format!("{name}={value}")),
        _ => flag.clone(),
    };
    let flags: Vec<Flag> = flags.iter().map(long_form).collect();
    Arguments::try_parse_from(once("run".to_owned()).chain(words(&flags)))
}

/// The usual flags of the system of `given`, as far as they fit its schedule and its workload, if that was chosen.
fn usual(given: &Arguments, has_workload: bool) -> Result<Vec<Flag>, clap::Error> {
    let system = systems::named(&given.system);
    let line = system.as_ref().map_or("", |system| &system.profile().usual_run).split_whitespace();
    let line = all().try_get_matches_from(once("run").chain(line));
    let mut flags = line.and_then(|line| typed(&line)).map_err(|error| {
        let error = error.to_string();
        let reason = error.lines().next().unwrap_or_default().trim_start_matches("error: ");
        let message = format!("`flags` in `{}`: {reason} (hint: see `rafture run --help`)\n", given.system);
        clap::Error::raw(ErrorKind::InvalidValue, message)
    })?;
    let workloads = given.workloads().unwrap_or_default();
    let fits = |asked: Consistency| workloads.iter().any(|workload| asked.fits(workload.model()));
    flags.retain(|flag| match &*flag.name {
        "consistency" if given.model.is_some() => false,
        "consistency" => !has_workload || flag.value.parse().is_ok_and(fits),
        name => given.schedule_file.is_none() || !SCHEDULED.contains(&name),
    });
    Ok(flags)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arguments(line: &str) -> Arguments {
        let line = all().get_matches_from(shlex::split(line).expect("a line"));
        meaning(&typed(&line).expect("flags")).expect("arguments")
    }

    #[test]
    fn a_system_has_its_usual_flags_where_none_is_typed() {
        let usual = arguments("run --system galera");
        assert_eq!((usual.nodes, &*usual.workload), (3, "append"));
        assert_eq!(
            (usual.consistency.as_deref(), usual.faults),
            (Some("snapshot-isolation"), Some("none".into()))
        );
        let chosen = arguments("run --system galera --nodes 5 --workload set --schedule my.toml");
        assert_eq!(
            (chosen.nodes, chosen.consistency, chosen.faults, chosen.time_limit),
            (5, None, None, None)
        );
    }

    #[test]
    fn the_command_has_what_is_not_usual() {
        for line in [
            "--system galera --seed 1",
            "--system galera --nodes 5 --workload set --seed 1",
            "--seed 1 --exact --pack --name true --fail-fast --trial-crashes --late-messages false",
            "--seed 1 --store 'my runs' --name=-x",
        ] {
            assert_eq!(command_line(&arguments(&format!("run {line}"))), format!("rafture run {line}"));
        }
        let of_program = Arguments { time_limit: None, ..arguments("run --system galera --seed 1") };
        assert_eq!(command_line(&of_program), "rafture run --system galera --time-limit 30s --seed 1");
    }
}
