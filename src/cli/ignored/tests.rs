//! Tries each flag in each mode of its command: it is used, gets a warning, or is refused. `modes.toml` says which.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde::Deserialize;

use super::is_among;
use crate::cli::tests::visible_commands;
use crate::cli::{Command, Parsed, parse, program};
use crate::run::{Arguments, RunPlan, preview_launch};

/// The effect of these flags of a run shows in its summary, or in the command of a node.
const COMPARED: &str =
    "nodes faults schedule interval time-limit recovery-time election-timeout heartbeat defect checks";

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields)]
struct Classification {
    flags: String,
    modes: BTreeMap<String, String>,
}

/// What a command line leads to.
struct Outcome {
    warnings: Vec<String>,
    /// What a run would do. `None` for other commands.
    effect: Option<String>,
}

fn outcome(line: &str) -> Result<Outcome, Box<dyn std::error::Error>> {
    let Parsed { command, typed, mut warnings } = parse(line.split_whitespace())?;
    let arguments = match command {
        Command::Run { arguments, .. } => *arguments,
        Command::Hunt(hunt) => Arguments { exact: true, ..hunt.run },
        _ => return Ok(Outcome { warnings, effect: None }),
    };
    let system = arguments.configured_system()?;
    // The command repeats every flag, also one without effect.
    let plan = RunPlan { command: String::new(), ..RunPlan::new(&Arguments { seed: 1, ..arguments })? };
    warnings.extend(plan.warnings_for(&typed, &*system));
    let launch = preview_launch(&plan, &*system, Path::new("rafture"));
    let election_timeout = system.election_timeout(plan.arguments.election_timeout.high);
    let effect = format!("{}{launch:?}{election_timeout:?}", plan.summary(&*system)?);
    Ok(Outcome { warnings, effect: Some(effect) })
}

/// What is wrong with the classification of one flag. `example` is the flag as it is typed.
fn check_flag(start: &str, flag: &clap::Arg, example: &str, classified: &Classification) -> Vec<String> {
    let (mut problems, mut is_accepted) = (Vec::new(), false);
    let warning = format!("`--{}` has no effect", flag.get_long().expect("a name"));
    for (mode, ignored) in &classified.modes {
        let (base, is_ignored) = (format!("{start} {mode}"), is_among(flag, ignored));
        let is_in_mode =
            mode.split(' ').any(|word| word.strip_prefix("--").is_some_and(|name| is_among(flag, name)));
        let line = if is_in_mode { base.clone() } else { format!("{base} --{example}") };
        let Ok(Outcome { warnings, effect }) = outcome(&line) else {
            problems.extend((is_ignored || is_in_mode).then(|| format!("{line}: it is refused")));
            continue;
        };
        is_accepted = true;
        if warnings.iter().filter(|line| line.starts_with(&warning)).count() != usize::from(is_ignored) {
            problems.push(format!("{line}: the warnings are {warnings:?}"));
        }
        if effect.is_some() && !is_in_mode && (is_ignored || is_among(flag, COMPARED)) {
            let is_same = effect == outcome(&base).expect(&base).effect;
            problems.extend((is_same != is_ignored).then(|| format!("{line}: same plan: {is_same}")));
        }
    }
    // A hunt needs a VM, so it always refuses other machines and crash images. Any other flag that is never accepted has a wrong example.
    let is_always_refused = start == "rafture hunt" && is_among(flag, "hosts crash-images");
    problems.extend(
        (is_accepted == is_always_refused).then(|| format!("{start} --{example}: no mode accepts it")),
    );
    problems
}

#[test]
fn no_flag_is_ignored_silently() {
    let folder = tempfile::tempdir().expect("a folder");
    std::os::unix::fs::symlink("/bin/true", folder.path().join("finally_true")).expect("a link");
    for (file, text) in [
        ("hosts", "a\nb\nc\n"),
        ("fixed.toml", "[[fault]]\nfault = 'kill'\nfor = '1s'\n"),
        ("random.toml", "[[phase]]\nlasts = '20s'\nrandom = 'kill'\n"),
    ] {
        fs::write(folder.path().join(file), text).expect("a file");
    }
    let text = include_str!("modes.toml").replace("DIR", folder.path().to_str().expect("a path"));
    let mut all: BTreeMap<String, Classification> = toml::from_str(&text).expect("a table");
    let of_run = all["run"].flags.clone();
    for command in ["hunt", "compare"] {
        all.get_mut(command).expect("a command").flags += &format!(" {of_run}");
    }
    let mut problems = Vec::new();
    for (start, command) in visible_commands("rafture", &program()) {
        let classified = all.remove(start.trim_start_matches("rafture ")).unwrap_or_default();
        for flag in command.get_arguments().filter(|flag| !flag.is_positional()) {
            let is_its = |example: &&str| is_among(flag, example.split('=').next().expect("a name"));
            match classified.flags.split_whitespace().find(is_its) {
                Some(example) => problems.extend(check_flag(&start, flag, example, &classified)),
                None => problems.push(format!("{start}: classify `{}` in modes.toml", flag.get_id())),
            }
        }
    }
    assert!(problems.is_empty(), "{}", problems.join("\n"));
}
