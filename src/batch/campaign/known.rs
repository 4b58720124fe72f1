//! The file in the user's repository that accepts known failures, and the command that adds a line to it.
//!
//! Its lines are like those for `rafture sim --known`: `SIGNATURE with FEATURE … # reason`.

use std::path::{Path, PathBuf};

use clap::Args;
use rafture_checker::verdict::Verdict;
use rafture_reports::campaign::failures::Accepted;
use rafture_simulator::KnownLine;

use super::spelling;
use crate::batch::journal::write;
use crate::error::{Error, require};
use crate::run::{read_text, warn};

pub(crate) const USUAL_FILE: &str = "known-failures.txt";
const NO_SIGNATURE: &str = "expected a signature (hint: such as `history/stale-read`; a night prints it)";

/// Accept a failure, so that it no longer makes a night invalid
#[derive(Debug, Args)]
pub(super) struct AcceptArguments {
    /// Signature of the failure, as a night prints it
    signature: String,
    /// Why it is accepted, such as the link to an issue
    #[arg(long, value_name = "TEXT")]
    reason: String,
    /// Only in runs with this fault or setting, such as `power-loss`; repeatable
    #[arg(long, value_name = "FEATURE")]
    with: Vec<String>,
    /// File of the known failures
    #[arg(long, default_value = USUAL_FILE, value_name = "FILE")]
    known: PathBuf,
}

/// The lines of this file, or of the usual one if that exists.
pub(crate) fn read(file: Option<&Path>) -> Result<Vec<Accepted>, Error> {
    match file.or(Some(Path::new(USUAL_FILE)).filter(|file| file.exists())) {
        Some(file) => parse(file, &read_text(file, " (hint: `rafture campaign accept` makes one)")?),
        None => Ok(Vec::new()),
    }
}

fn parse(file: &Path, text: &str) -> Result<Vec<Accepted>, Error> {
    let located = |line: KnownLine<'_>| {
        accepted(&line)
            .map_err(|why| Error::InvalidFile(file.to_owned(), format!("{}:1: {why}", line.number).into()))
    };
    // The value of an option can have commas, so they separate nothing here.
    KnownLine::all(text, &[]).map(located).collect()
}

fn accepted(KnownLine { head, needs, comment, .. }: &KnownLine<'_>) -> Result<Accepted, &'static str> {
    let is_letter = |letter: char| letter.is_alphanumeric() || matches!(letter, '-' | '/');
    if !(head[0].contains('/') && head[0].chars().all(is_letter)) {
        return Err(NO_SIGNATURE);
    }
    if head.len() > 1 {
        return Err(
            "expected `with` and features, or `#` and a reason (hint: `history/lost-write with power-loss # no sync yet`)",
        );
    }
    if comment.is_empty() {
        return Err("an accepted failure needs a reason (hint: in the file, it follows `#`)");
    }
    let with = needs.iter().copied().collect();
    Ok(Accepted { signature: head[0].to_owned(), with, reason: (*comment).to_owned() })
}

pub(super) fn accept(arguments: &AcceptArguments) -> Result<Verdict, Error> {
    let AcceptArguments { signature, reason, with, known } = arguments;
    let with = if with.is_empty() { String::new() } else { format!(" with {}", with.join(" ")) };
    let line = format!("{signature}{with}  # {reason}");
    require(
        !line.contains(['\n', '\r']),
        "an accepted failure is one line (hint: leave out the line break)",
    )?;
    let new = KnownLine::all(&line, &[]).next().map_or(Err(NO_SIGNATURE), |line| accepted(&line));
    let new = new.map_err(|why| Error::Argument(why.into()))?;
    warn(spelling::warnings(&new, &spelling::described));
    let text = if known.exists() { read_text(known, "")? } else { String::new() };
    if Accepted::find(&parse(known, &text)?, &new.signature, &new.with).is_some() {
        println!("`{}` accepts {signature} already", known.display());
        return Ok(Verdict::Valid);
    }
    let end = if text.contains("\r\n") { "\r\n" } else { "\n" };
    let start = if text.is_empty() || text.ends_with('\n') { "" } else { end };
    // A link into the user's repository must stay a link.
    write(&known.canonicalize().unwrap_or_else(|_| known.clone()), &format!("{text}{start}{line}{end}"))?;
    println!("added to `{}`: {line}", known.display());
    Ok(Verdict::Valid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_means_the_same_as_any_editor_saves_it_and_a_wrong_line_is_named() {
        let read = |text: &str| parse(Path::new("k.txt"), text).map_err(|error| error.to_string());
        let clean = "# ours\na/b # issue #7\n\nc/d with kill nodes=1 # soon\n";
        assert_eq!(
            read(clean).map(|all| (all[0].reason.clone(), all[1].with.len())),
            Ok(("issue #7".into(), 2))
        );
        for saved in [clean.replace('\n', " \r\n"), clean.replace('\n', "\r")] {
            assert_eq!(read(&saved), read(clean));
        }
        for wrong in ["a/b", "stale read # x", "a/b kill # x", "a/b with # x", "a/* # x"] {
            assert!(
                read(&format!("\n{wrong}")).is_err_and(|error| error.starts_with("k.txt:2:1: ")),
                "{wrong}"
            );
        }
    }
}
