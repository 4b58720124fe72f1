//! What is special about the run of a program for Maelstrom: its flags, and the name `n0`.

use std::time::Duration;

use rafture_checker::models::ModelKind;
use rafture_workloads::systems::maelstrom::{self, MaelstromOptions, OPTIONS};
use rafture_workloads::workload::Workload;

use super::arguments::Arguments;
use crate::error::{Error, require};

/// The options of a program for Maelstrom. `None` for another system.
///
/// # Errors
/// If one of them has a wrong value, or can have no effect.
pub(super) fn options(arguments: &Arguments) -> Result<Option<MaelstromOptions>, Error> {
    let options = arguments.system_options()?;
    if !arguments.system.is_maelstrom() {
        let Some(flag) = OPTIONS.iter().find(|&&name| options.contains_key(name)) else { return Ok(None) };
        let hint = if *flag == "latency" { "--faults delay" } else { "leave it out" };
        return Err(Error::Argument(format!("`--{flag}` is only for programs for Maelstrom (hint: {hint})")));
    }
    require(
        !options.contains_key("topology") || maelstrom::has_topology(&arguments.workload),
        "`--topology` is only for the workload `broadcast` (hint: leave it out)",
    )?;
    MaelstromOptions::read(&options).map(Some).map_err(Error::Argument)
}

/// The default of `--operation-timeout`, if the run needs another one than other systems.
pub(super) fn operation_timeout(
    arguments: &Arguments,
    workloads: &[Box<dyn Workload>],
) -> Result<Option<Duration>, Error> {
    let has_only_registers =
        workloads.iter().all(|one| matches!(one.model(), ModelKind::Register | ModelKind::CasRegister));
    Ok(options(arguments)?.and_then(|options| options.operation_timeout(has_only_registers)))
}

/// The text of `--faults` or of a schedule, in which a target `n0` has the name of the last node.
pub(super) fn with_own_names(text: &str, arguments: &Arguments) -> String {
    if !arguments.system.is_maelstrom() {
        return text.to_owned();
    }
    let last = format!("n{}", arguments.nodes);
    let mut parts = text.split('@');
    let first = parts.next().unwrap_or_default().to_owned();
    parts.fold(first, |text, part| {
        let end = part.find(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-');
        let (target, rest) = part.split_at(end.unwrap_or(part.len()));
        let ends: Vec<&str> = target.split('-').map(|name| if name == "n0" { &last } else { name }).collect();
        format!("{text}@{}{rest}", ends.join("-"))
    })
}

/// The sentence that says which node the program calls `n0`.
pub(super) fn note_on_names(arguments: &Arguments) -> Option<String> {
    let others = if arguments.nodes > 1 { ", and the other nodes by their own names" } else { "" };
    arguments.system.is_maelstrom().then(|| format!("the program knows n{} as n0{others}", arguments.nodes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_target_n0_is_the_last_node_of_a_program_only() {
        let faults = "kill@n0,pause@n3,delay@n0-n1,loss@clients-n0,kill@n01 # n0";
        let program = Arguments { system: "maelstrom:cat".into(), ..Arguments::default() };
        assert_eq!(
            with_own_names(faults, &program),
            "kill@n5,pause@n3,delay@n5-n1,loss@clients-n5,kill@n01 # n0"
        );
        assert_eq!(with_own_names(faults, &Arguments::default()), faults);
    }
}
