//! Known bugs and weaknesses that one aimed command shows. `findings.toml` has them.
//!
//! Each has a control: a run that must be valid, so that the bug and not the suite is what was found.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::path::{Path, PathBuf};

use rafture_checker::verdict::Verdict;
use rafture_reports::measure::median;
use rafture_reports::{Results, Store};
use serde::Deserialize;

use super::RecordArguments;
use crate::command_line::quoted;
use crate::error::Error;
use crate::git::commit_before;
use crate::run::process::RunProcess;
use crate::workers;

const FINDINGS: &str = include_str!("findings.toml");
/// The folder for drawings, beside the page.
const IMAGES: &str = "images";

const INTRODUCTION: &str = "\
Each of these has one command that aims at it, and a control. The control is the same test with one difference, and it must be valid.
Install the systems first: `rafture systems` says how. A power loss takes what a node has written in the last 30 s and has not synced. Older data is on
the disk, because a kernel writes it there by itself.
";

/// A finding in a program that no package has, so that no run repeats it: its id and its text.
const OBSERVATION: (&str, &str) = (
    "maelstrom-raft",
    "[Maelstrom's demo `raft.py`](https://github.com/jepsen-io/maelstrom/blob/cb7f072/demo/python/raft.py) commits entries that only two of \
     five nodes have, because it counts the reply of one follower for another one. No package has that program, so it is not measured here.",
);

#[derive(Debug, Deserialize)]
struct Findings {
    finding: Vec<Finding>,
}

/// A bug of a system, and how to show it.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct Finding {
    id: String,
    /// The name of the system.
    system: String,
    /// What the system does wrong, after its name.
    what: String,
    /// Where it is described. `None` if we know of no description.
    known: Option<String>,
    /// Whether the manual of the system says so. Otherwise it is a bug.
    #[serde(default)]
    is_documented: bool,
    /// Flags of a run that shows it, as in a shell.
    run: String,
    /// Flags that replace or extend them in a valid run.
    control: String,
    /// What is different then.
    control_is: String,
    /// Whether the page shows a drawing of the violation.
    #[serde(default)]
    has_picture: bool,
}

/// One of the two kinds of runs of a finding.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Bug,
    Control,
}

impl Finding {
    /// The name of its runs in the store.
    fn name(&self, kind: Kind) -> String {
        match kind {
            Kind::Bug => self.id.clone(),
            Kind::Control => format!("{}-control", self.id),
        }
    }

    /// The flags of a run. A flag of the control replaces the same flag of the run.
    fn flags(&self, kind: Kind) -> Vec<String> {
        let words = |text| shlex::split(text).expect("the quotes match");
        let (mut flags, control) = (words(&self.run), words(&self.control));
        if kind == Kind::Control {
            for pair in control.chunks(2) {
                if let Some(at) = flags.iter().position(|flag| *flag == pair[0]) {
                    flags.drain(at..at + 2);
                }
                flags.extend_from_slice(pair);
            }
        }
        flags
    }

    fn command(&self, kind: Kind) -> String {
        let flags: Vec<String> = self.flags(kind).iter().map(|flag| quoted(flag)).collect();
        format!("rafture run {}", flags.join(" "))
    }

    /// The drawing of the latest violation, if the page shows it.
    fn drawing(&self, store: &Store) -> Option<PathBuf> {
        let drawings = store.runs_of(&self.name(Kind::Bug)).into_iter().rev();
        let mut drawings = drawings.map(|run| run.path().join("plots/violation.svg"));
        drawings.find(|drawing| self.has_picture && drawing.is_file())
    }

    /// The results of its runs that have ended, the oldest first.
    fn results(&self, kind: Kind, store: &Store) -> Vec<Results> {
        store.runs_of(&self.name(kind)).iter().filter_map(|run| run.results().ok()).collect()
    }
}

/// A run that is still to be made.
struct Task<'f> {
    finding: &'f Finding,
    kind: Kind,
    seed: usize,
}

fn all() -> Vec<Finding> {
    toml::from_str::<Findings>(FINDINGS).expect("the file is part of the program").finding
}

/// The names by which they are chosen.
pub(super) fn ids() -> Vec<String> {
    all().into_iter().map(|finding| finding.id).chain([OBSERVATION.0.to_owned()]).collect()
}

/// Makes the missing runs, and copies the drawings. The verdict is `invalid` if a control failed, and `unknown` if a bug was not found.
pub(super) fn record(arguments: &RecordArguments, store: &Store) -> Result<(String, Verdict), Error> {
    let findings: Vec<Finding> = all().into_iter().filter(|finding| arguments.has(&[&finding.id])).collect();
    let mut missing = Vec::new();
    for (_, finding) in findings.iter().enumerate().filter(|(number, _)| arguments.shard.has(*number)) {
        for (kind, count) in [(Kind::Bug, arguments.runs), (Kind::Control, arguments.controls)] {
            let made = finding.results(kind, store).len();
            missing.extend((made + 1..=count).map(|seed| Task { finding, kind, seed }));
        }
    }
    let rafture = std::env::current_exe()?;
    workers::for_each(missing.into_iter(), arguments.jobs, |task| task.run(&rafture, store.path()))?;
    if let Some(images) = arguments.output.as_ref().map(|file| file.with_file_name(IMAGES)) {
        for (finding, drawing) in
            findings.iter().filter_map(|finding| Some((finding, finding.drawing(store)?)))
        {
            let file = images.join(format!("{}.svg", finding.id));
            let copied = fs::create_dir_all(&images).and_then(|()| fs::copy(drawing, &file));
            copied.map_err(|source| Error::UnwritableFile(file, source))?;
        }
    }
    Ok(page(&findings, store))
}

impl Task<'_> {
    fn run(&self, rafture: &Path, store: &Path) -> Result<(), Error> {
        let Task { finding, kind, seed } = self;
        let name = finding.name(*kind);
        let log = store.join(format!("{name}-{seed}.log"));
        let own =
            [format!("--name={name}"), format!("--seed={seed}"), format!("--store={}", store.display())];
        let arguments = finding.flags(*kind).into_iter().chain(own).collect();
        let (results, seconds) =
            RunProcess { rafture: rafture.to_owned(), subcommand: "run", arguments, log: log.clone() }
                .run()?;
        match results {
            Ok(results) => {
                let _ = fs::remove_file(log);
                tracing::info!("{name}, seed {seed}: {} in {seconds:.0} s", results.verdict);
            }
            // The program may not be installed here. The others go on.
            Err(error) => tracing::warn!("{name}, seed {seed}: {error} (hint: see `{}`)", log.display()),
        }
        Ok(())
    }
}

/// Their part of the page, and the verdict about all findings that have runs.
fn page(findings: &[Finding], store: &Store) -> (String, Verdict) {
    let (mut table, mut details, mut verdict) = (String::new(), String::new(), Verdict::Valid);
    let (mut dates, mut commits) = (BTreeSet::new(), BTreeSet::new());
    for finding in findings {
        let [bug, control] = [Kind::Bug, Kind::Control].map(|kind| finding.results(kind, store));
        let Some(last) = bug.last() else { continue };
        dates.extend(last.started_at.get(..10).map(str::to_owned));
        commits.extend(commit_before(&last.started_at));
        let found: Vec<&Results> = bug.iter().filter(|run| run.verdict == Verdict::Invalid).collect();
        let valid = control.iter().filter(|run| run.verdict == Verdict::Valid).count();
        if control.iter().any(|run| run.verdict == Verdict::Invalid) {
            verdict = Verdict::Invalid;
        } else if found.is_empty() {
            verdict = Verdict::worst([verdict, Verdict::Unknown]);
        }
        let seconds: Vec<f64> = found.iter().map(|run| run.seconds).collect();
        let time = median(&seconds).map_or("–".to_owned(), |seconds| format!("{seconds:.0} s"));
        let version = version(finding, last);
        let (id, what) = (&finding.id, &finding.what);
        let _ = writeln!(
            table,
            "| [{id}](#{id}) | {version} | {} | {} of {} | {time} | {valid} of {} |",
            if finding.is_documented { "documented behaviour" } else { "bug" },
            found.len(),
            bug.len(),
            control.len()
        );
        let known = finding.known.as_ref().map(|known| format!("It is described in {known}."));
        let known = known.as_deref().unwrap_or("We know of no report about it.");
        let _ = writeln!(details, "\n### {id}\n\n{version} {what}. {known}\n");
        let _ = writeln!(details, "```sh\n{}\n```\n", finding.command(Kind::Bug));
        if let Some(run) = found.last() {
            // The sentence begins with the name of the anomaly.
            let anomaly = run.reasons.first().and_then(|reason| reason.split(':').next()).unwrap_or_default();
            let _ = writeln!(details, "The run reports: {anomaly}.\n");
        }
        if finding.drawing(store).is_some() {
            let _ = writeln!(details, "![The violation]({IMAGES}/{id}.svg)\n");
        }
        let _ = writeln!(
            details,
            "Control, {}:\n\n```sh\n{}\n```",
            finding.control_is,
            finding.command(Kind::Control)
        );
    }
    let head = "| finding | version | kind | found in | median time of a run | control valid |\n|---|---|---|---|---|---|\n";
    let (id, observation) = OBSERVATION;
    let measured = measured(dates, commits);
    (format!("{INTRODUCTION}{measured}\n{head}{table}{details}\n### {id}\n\n{observation}\n"), verdict)
}

/// The line that says when the runs were made. Outside of a repository there are no commits.
fn measured(dates: BTreeSet<String>, commits: BTreeSet<String>) -> String {
    match [dates, commits].map(|words| Vec::from_iter(words).join(", ")) {
        [dates, _] if dates.is_empty() => String::new(),
        [dates, commits] if commits.is_empty() => format!("Measured on {dates}.\n"),
        [dates, commits] => format!("Measured on {dates} at commit {commits}.\n"),
    }
}

/// The name of a system with the number of its version.
fn version(Finding { system, .. }: &Finding, results: &Results) -> String {
    let words = results.version.as_deref().unwrap_or_default().split([' ', '-', '=']);
    let number = |word: &str| {
        let number = word.trim_start_matches('v');
        (number.contains('.') && number.starts_with(|first: char| first.is_ascii_digit()))
            .then(|| number.to_owned())
    };
    words.into_iter().find_map(number).map_or_else(|| system.clone(), |number| format!("{system} {number}"))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::run::{Plan, RunArguments};

    #[test]
    fn every_finding_and_every_control_is_a_possible_run() {
        for finding in &all() {
            assert_ne!(finding.command(Kind::Bug), finding.command(Kind::Control), "{}", finding.id);
            for kind in [Kind::Bug, Kind::Control] {
                let line = std::iter::once("run".to_owned()).chain(finding.flags(kind));
                let mut arguments = RunArguments::try_parse_from(line).expect(&finding.id);
                // The program may not be installed here.
                arguments.program = arguments.program.map(|_| "/bin/true".into());
                Plan::new(&arguments).unwrap_or_else(|error| panic!("{}: {error}", finding.id));
            }
        }
    }
}
