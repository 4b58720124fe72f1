//! A campaign whose runs are searches in the simulator. Its keys are flags of `rafture sim`, and one of them is `adaptor`.

use std::path::Path;

use clap::{Args, Command};
use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::Entry;

use super::campaign_file::Cell;
use crate::adaptor::SimArguments;
use crate::adaptor::findings::Line;
use crate::error::Error;
use crate::run::flags::Flag;
use crate::run::process::RunProcess;

/// The key that makes a campaign one of searches.
pub(super) const ADAPTOR: &str = "adaptor";
/// The keys of such a campaign, and those among them that take a list.
const KEYS: [&str; 11] =
    [ADAPTOR, "budget", "seeds", "known", "without", "option", "faults", "nodes", "jobs", "defect", "strict"];
pub(super) const REPEATABLE: [&str; 2] = ["without", "option"];
/// The most signatures of a search that its entry names beside the first.
const OTHERS_MAX: usize = 10;

/// The flag that a key stands for. Two flags have two names each, and must count as one in a file that uses both.
pub(super) fn flag_name(key: &str) -> Result<&str, String> {
    match key {
        "option" | "set" => Ok("option"),
        "jobs" | "threads" => Ok("jobs"),
        _ if KEYS.contains(&key) => Ok(key),
        _ => Err(format!("unknown key `{key}` (hint: with `adaptor`, the keys are {})", KEYS.join(", "))),
    }
}

/// The arguments of a search. Several run at the same time, so each has one thread unless the file says otherwise.
pub(super) fn words(flags: &[Flag]) -> Vec<String> {
    let has = |name: &str| flags.iter().any(|flag| flag.name == name);
    let word = |Flag { name, value }: &Flag| match (name.as_str(), value.as_str()) {
        ("strict", "true") => Some("--strict".to_owned()),
        ("strict", "false") => None,
        _ => Some(format!("--{name}={value}")),
    };
    let usual = [("adaptor", "--adaptor=rafture"), ("jobs", "--jobs=1")];
    flags
        .iter()
        .filter_map(word)
        .chain(usual.iter().filter(|(name, _)| !has(name)).map(|(_, word)| (*word).to_owned()))
        .collect()
}

/// Checks the form of the flags. Only the adaptor knows its settings and calls.
pub(super) fn check(flags: &[Flag]) -> Result<(), clap::Error> {
    let command = SimArguments::augment_args(Command::new("sim").no_binary_name(true));
    command.try_get_matches_from(words(flags)).map(drop)
}

/// Makes a search. Its first new finding is the label of its entry.
pub(super) fn make(process: &RunProcess, cell: &Cell, store: &Path) -> Result<Entry, Error> {
    let (ended, seconds) = process.output()?;
    let new: Vec<Line> = Line::all(&ended.stdout).filter(|line| line.sought).collect();
    let entry = cell.broken(process, process.last_message(), seconds);
    let verdicts = [Verdict::Valid, Verdict::Unknown, Verdict::Vacuous];
    let verdict =
        verdicts.into_iter().find(|verdict| ended.status.code() == Some(verdict.exit_code().into()));
    Ok(match (new.split_first(), verdict) {
        (Some((first, others)), _) => {
            let names: Vec<String> =
                others.iter().take(OTHERS_MAX).map(|line| format!("`{}`", line.signature)).collect();
            let more = if others.len() > OTHERS_MAX { " and more" } else { "" };
            let also = if names.is_empty() {
                String::new()
            } else {
                format!(". Also found: {}{more}", names.join(", "))
            };
            let folder = first.page.as_deref().and_then(|page| page.parent()?.strip_prefix(store).ok());
            Entry {
                run: folder.map(|folder| folder.to_string_lossy().into_owned()),
                verdict: Verdict::Invalid,
                label: first.signature.clone(),
                sentence: format!("{}: {}{also}", first.library, first.sentence),
                command: first.command.clone(),
                ..entry
            }
        }
        (None, Some(verdict)) => Entry { verdict, label: String::new(), ..entry },
        (None, None) => entry,
    })
}
