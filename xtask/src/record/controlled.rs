//! Known bugs and weaknesses that one aimed command shows. `findings.toml` has them.
//!
//! Each has a control: a run that must be valid, so that the bug and not the suite is what was found.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use rafture::error::Error;
use rafture::for_xtask::{BUILD, Done, OutputKind, Runner, check_build, child, unwritable};
use rafture_checker::verdict::Verdict;
use rafture_reports::measure::median;
use rafture_reports::{Results, Store};
use serde::Deserialize;

use super::{Part, RecordArguments};
use crate::git::commit_before;

const FINDINGS: &str = include_str!("findings.toml");
/// The folder for drawings, beside the page.
const IMAGES: &str = "images";
const DRAWING: OutputKind = OutputKind {
    flag: "--output",
    starts: &[r#"<svg xmlns="http://www.w3.org/2000/svg" width=""#],
    is_own: |drawing| drawing.contains(r#"><rect width="100%" height="100%" fill=""#),
};
/// The folders of the runs are the journal here, so each names its build in a label.
const BUILD_LABEL: &str = "build";

const INTRODUCTION: &str = "\
Each finding has one aimed command. Its control is the same command with other values for some flags, and must be valid. Times are medians of a run.
`rafture systems` says how to install the systems. A power loss drops unsynced writes of the last 30 s; the kernel has flushed older ones.
";

/// A finding in a program that no package has, so that no run repeats it: its id and its text.
const OBSERVATION: (&str, &str) = (
    "maelstrom-raft",
    "[Maelstrom's demo `raft.py`](https://github.com/jepsen-io/maelstrom/blob/cb7f072/demo/python/raft.py) commits entries that only two of \
     five nodes have, because it counts the reply of one follower for another one. No package has that program, so it is not measured here.",
);

#[derive(Debug, Deserialize)]
struct Findings {
    finding: Vec<ControlledFinding>,
}

/// A bug of a system, and how to show it.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
struct ControlledFinding {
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

impl ControlledFinding {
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

    fn make_run(&self, kind: Kind, seed: usize, store: &Path) -> Done<()> {
        let (name, mut arguments) = (self.name(kind), self.flags(kind));
        arguments.extend([format!("--name={name}"), format!("--seed={seed}")]);
        arguments.push(format!("--store={}", store.display()));
        arguments.extend(BUILD.iter().map(|build| format!("--label={BUILD_LABEL}={build}")));
        let process = child("run", arguments, store.join(format!("{name}-{seed}.log")))?;
        let outcome = match process.run()? {
            (Ok(results), seconds) => {
                let _ = fs::remove_file(&process.log);
                format!("{} in {seconds:.0} s", results.verdict)
            }
            // The program may not be installed here. The other findings go on.
            (Err(error), _) => format!("{error} (hint: see `{}`)", process.log.display()),
        };
        Ok(((), format!("{name}, seed {seed}: {outcome}")))
    }

    /// Its section of the page, and its verdict. `None` without runs.
    fn section(&self, runs: &[Results], store: &Store) -> Option<Part> {
        let ControlledFinding { id, what, run, control, control_is, .. } = self;
        let version = version(self, runs.last()?);
        let kind = if self.is_documented { "Documented behaviour" } else { "Bug" };
        let known = self.known.as_deref().unwrap_or("we know of no report");
        let mut text = format!("\n### {id}\n\n{version} {what}. {kind}: {known}.\n\n");
        let found: Vec<&Results> = runs.iter().filter(|run| run.verdict == Verdict::Invalid).collect();
        text += &format!("```sh\nrafture run {run}\n```\n\nFound in {} of {}", found.len(), runs.len());
        let seconds: Vec<f64> = found.iter().map(|run| run.seconds).collect();
        text.extend(median(&seconds).map(|seconds| format!(", {seconds:.0} s")));
        let anomaly = found.last().and_then(|run| name_of_violation(run));
        text.extend(anomaly.map(|anomaly| format!(": {anomaly}")));
        let controls = self.results(Kind::Control, store);
        let controls_with = |verdict| controls.iter().filter(|run| run.verdict == verdict).count();
        let valid = format!("{} of {} valid", controls_with(Verdict::Valid), controls.len());
        text += &format!(". Control `{control}`, {valid}: {control_is}.\n");
        text.extend(self.drawing(store).map(|_| format!("\n![The violation]({IMAGES}/{id}.svg)\n")));
        let verdict = match controls_with(Verdict::Invalid) {
            0 if found.is_empty() || controls_with(Verdict::Valid) == 0 => Verdict::Unknown,
            0 => Verdict::Valid,
            _ => Verdict::Invalid,
        };
        Some((text, verdict))
    }
}

/// The anomaly in the history of a run, or else the signature of its first violation.
fn name_of_violation(run: &Results) -> Option<String> {
    let anomaly = run.failures().into_iter().next().map(|(_, failure)| failure.anomaly.to_string());
    anomaly.or_else(|| Some(format!("`{}`", run.violations().first()?.signature())))
}

fn all() -> Vec<ControlledFinding> {
    toml::from_str::<Findings>(FINDINGS).expect("the file is part of the program").finding
}

/// The names by which they are chosen.
pub(super) fn ids() -> Vec<String> {
    all().into_iter().map(|finding| finding.id).chain([OBSERVATION.0.to_owned()]).collect()
}

/// Makes the missing runs, and copies the drawings. The verdict is `invalid` if a control failed, and `unknown` if a bug was not found.
pub(super) fn record(arguments: &RecordArguments, store: &Store) -> Result<Part, Error> {
    let findings: Vec<ControlledFinding> =
        all().into_iter().filter(|finding| arguments.has(&[&finding.id])).collect();
    let mut missing = Vec::new();
    for finding in arguments.shard.select(&findings) {
        for (kind, count) in [(Kind::Bug, arguments.runs), (Kind::Control, arguments.controls)] {
            let made = finding.results(kind, store);
            made.iter().for_each(|run| check_build(run.labels.get(BUILD_LABEL), store.path()));
            missing.extend((made.len() + 1..=count).map(|seed| (finding, kind, seed)));
        }
    }
    let runner = Runner::new(arguments.jobs);
    runner.run(missing.into_iter(), |(finding, kind, seed)| finding.make_run(kind, seed, store.path()))?;
    for finding in &findings {
        let (Some(output), Some(drawing)) = (&arguments.output, finding.drawing(store)) else { continue };
        let images = output.with_file_name(IMAGES);
        let file = images.join(format!("{}.svg", finding.id));
        DRAWING.require_replaceable(Some(&file))?;
        fs::create_dir_all(&images).and_then(|()| fs::copy(drawing, &file)).map_err(unwritable(&file))?;
    }
    Ok(page(&findings, store))
}

/// Their part of the page, and the verdict about all findings that have runs.
fn page(findings: &[ControlledFinding], store: &Store) -> Part {
    let (mut sections, mut dates, mut commits) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
    for finding in findings {
        let runs = finding.results(Kind::Bug, store);
        let Some(last) = runs.last() else { continue };
        dates.extend(last.started_at.get(..10).map(str::to_owned));
        commits.extend(commit_before(&last.started_at));
        sections.extend(finding.section(&runs, store));
    }
    let (sections, verdicts): (String, Vec<Verdict>) = sections.into_iter().unzip();
    let (measured, (id, observation)) = (measured(dates, commits), OBSERVATION);
    (format!("{INTRODUCTION}{measured}{sections}\n### {id}\n\n{observation}\n"), Verdict::worst(verdicts))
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
fn version(ControlledFinding { system, .. }: &ControlledFinding, results: &Results) -> String {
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
    use rafture::for_xtask::Search;

    use super::*;

    #[test]
    fn the_manual_has_the_command_and_the_control_of_every_finding() {
        let manual = include_str!("../../../benches/server-failures.md");
        assert!(manual.contains(INTRODUCTION));
        for ControlledFinding { what, run, control, .. } in all() {
            for text in [what, format!("\nrafture run {run}\n"), format!("Control `{control}`")] {
                assert!(manual.contains(&text), "{text}");
            }
        }
    }

    #[test]
    fn every_finding_and_every_control_is_a_possible_run() {
        let root = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
        std::env::set_current_dir(root).expect("the flags name files of the repository");
        for finding in &all() {
            assert_ne!(finding.flags(Kind::Bug), finding.flags(Kind::Control), "{}", finding.id);
            for kind in [Kind::Bug, Kind::Control] {
                let mut flags = finding.flags(kind);
                // The program may not be installed here.
                if let Some(at) = flags.iter().position(|word| word == "--program") {
                    flags[at + 1] = "/bin/true".into();
                }
                let checked = Search::parse(&flags).and_then(|search| search.check());
                checked.unwrap_or_else(|error| panic!("{}: {error}", finding.id));
            }
        }
    }
}
