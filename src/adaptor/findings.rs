//! Stores the case and the page of each finding, and prints it.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use rafture_checker::raft::rules::STEPS;
use rafture_reports::store::replace;
use rafture_reports::text_drawing::plain;
use rafture_reports::{counted, visible};
use rafture_simulator::scenario::course;
use rafture_simulator::{Case, Known, Outcome, ProtocolError, Subject, Violation, diagram, page};
use regex::Regex;
use serde::{Deserialize, Serialize};

use super::lesson;
use super::program::Adaptor;
use crate::command_line::{as_started, quoted};
use crate::error::Error;

/// The folder of all findings, below that of their name in the store.
pub(crate) const FOLDER: &str = "findings";
/// A folder has this many letters of its signature in its name.
const NAME_LETTERS: usize = 60;

pub(super) struct Printer<'a> {
    pub(super) adaptor: &'a Adaptor,
    pub(super) subject: &'a Subject,
    pub(super) folder: PathBuf,
    pub(super) known: &'a Known,
    /// The patterns of `--look-for`.
    pub(super) sought: &'a [Regex],
    pub(super) json: bool,
}

/// What a finding means for the user.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    /// What the search is for.
    New,
    /// A violation that `--look-for` does not ask for. The search goes on, but it is not valid any more.
    Unsought,
    /// Its rule is stricter than safety.
    Warning,
    /// The file of `--known` has it.
    Accepted,
}

/// When a search had a signature, in seconds.
#[derive(Clone, Copy, Default)]
pub(super) struct Seen {
    pub(super) seconds: f64,
    /// The CPU time until its first run without another violation before it, less that of shrinking. `None` without such a run.
    pub(super) alone: Option<f64>,
}

/// A finding that is about to be printed.
pub(super) struct Shown<'a> {
    pub(super) violation: &'a Violation,
    pub(super) case: &'a Case,
    /// The recorded run of the case. `None` if the violation did not come again.
    pub(super) outcome: Option<&'a Outcome>,
    pub(super) standing: Standing,
    /// Whether it is only named, beside the findings that the search was for.
    pub(super) is_known: bool,
    /// The settings that all its runs had.
    pub(super) needs: Vec<String>,
    /// Further cases with this signature, each with what it does not need.
    pub(super) others: Vec<(&'a Case, BTreeSet<String>)>,
    pub(super) runs: u64,
    pub(super) seen: Seen,
}

/// The line of a finding with `--json`.
#[derive(Serialize, Deserialize)]
pub struct Line {
    /// The check that has failed.
    pub check: String,
    /// What all findings of the same bug probably have in common.
    pub signature: String,
    /// The number of faults and requests of its case.
    steps: usize,
    /// The command that repeats its case.
    pub command: String,
    /// What is wrong.
    pub sentence: String,
    pub(crate) known: bool,
    /// Whether it leaves the verdict as it is, because its rule is stricter than safety.
    #[serde(default)]
    pub(crate) warning: bool,
    /// Why a correct library may do this, also if that is an error on request.
    stricter_than_safety: Option<String>,
    /// Whether it is what the search was for: not accepted, no warning, and a match of `--look-for` if that is given.
    #[serde(default)]
    pub sought: bool,
    /// The settings that all its runs had. In a file for `--known`, they tie the line.
    #[serde(default)]
    needs: Vec<String>,
    pub(crate) library: String,
    /// Whether the case has failed in the same way again.
    repeats: bool,
    /// The runs with this signature, and the time of the first.
    runs: u64,
    seconds: f64,
    /// The CPU time until its first run without another violation before it, less that of shrinking.
    pub processor_seconds: Option<f64>,
    schedule: Vec<String>,
    /// The known violations that come before it in its case.
    after: Vec<String>,
    /// The file of its case.
    pub case: PathBuf,
    pub(crate) page: Option<PathBuf>,
    #[serde(default)]
    stacks: Vec<String>,
    #[serde(default)]
    others: Vec<Other>,
}

/// A case with the same signature that may show another bug.
#[derive(Serialize, Deserialize)]
struct Other {
    without: BTreeSet<String>,
    case: PathBuf,
    command: String,
}

impl Printer<'_> {
    /// What may be a consequence of another violation is not the bug that is looked for. A warning that is looked for is a finding.
    pub(super) fn standing(
        &self,
        violation: &Violation,
        case: &Case,
        may_be_consequence: bool,
        is_warning: bool,
    ) -> Standing {
        let signature = violation.signature();
        if self.known.accepts(signature, self.subject.name(), case) {
            Standing::Accepted
        } else if !may_be_consequence && self.sought.iter().any(|pattern| pattern.is_match(signature)) {
            Standing::New
        } else if is_warning {
            Standing::Warning
        } else if self.sought.is_empty() {
            Standing::New
        } else {
            Standing::Unsought
        }
    }

    /// Prints a line for people. With `--json`, standard output has only findings.
    pub(super) fn say(&self, line: &str) {
        if self.json { tracing::info!("{}", plain(line)) } else { println!("{}", plain(line)) }
    }

    /// The error for an adaptor that has broken in a run, with the command that repeats the run.
    pub(super) fn broken(&self, error: &ProtocolError) -> Error {
        let saved = error.case.as_ref().and_then(|case| self.save("broken", case).ok());
        let repeat =
            saved.map(|(_, command)| format!("; repeat: {}", as_started(&command))).unwrap_or_default();
        Error::Cluster(format!("{error}{repeat}"))
    }

    /// Stores the case of a finding that is not printed yet, for a search that is killed. Returns its file.
    ///
    /// A failure does not end the search: the disk may have room again at the end.
    pub(super) fn save_draft(&self, signature: &str, case: &Case) -> Option<PathBuf> {
        let text = case.to_string();
        let file = self.folder.join(format!("{}.json", name(signature, &text)));
        write(&file, &text).ok().map(|()| file)
    }

    /// Stores a case. Returns its file, and the command that repeats it.
    fn save(&self, signature: &str, case: &Case) -> Result<(PathBuf, String), Error> {
        let text = case.to_string();
        let file = self.folder.join(name(signature, &text)).join("case.json");
        write(&file, &text)?;
        let command =
            format!("rafture sim {} --case {}", self.adaptor.flags(), quoted(&file.to_string_lossy()));
        Ok((file, command))
    }

    pub(super) fn print(&self, shown: &Shown<'_>) -> Result<(), Error> {
        let Shown { violation, case, outcome, standing, is_known, ref needs, ref others, runs, seen } =
            *shown;
        let other = |(case, without): &(&Case, BTreeSet<String>)| {
            self.save(violation.signature(), case).map(|(case, command)| Other {
                without: without.clone(),
                case,
                command,
            })
        };
        let (file, command) = self.save(violation.signature(), case)?;
        let page_file = file.with_file_name("report.html");
        if let Some(outcome) = outcome {
            write(&page_file, &visible(&page(self.subject, violation, case, outcome, &command)))?;
            write(&file.with_file_name("diagram.svg"), &visible(&diagram(violation, outcome)))?;
        }
        let rounded = |seconds: f64| (seconds * 1e3).round() / 1e3;
        let line = Line {
            check: violation.check().into(),
            signature: violation.signature().into(),
            steps: case.size(),
            command,
            sentence: violation.sentence().into(),
            known: is_known,
            warning: standing == Standing::Warning,
            stricter_than_safety: violation.stricter_than_safety().map(Into::into),
            sought: standing == Standing::New,
            needs: needs.clone(),
            library: self.subject.name().into(),
            repeats: outcome.is_some(),
            runs,
            seconds: rounded(seen.seconds),
            processor_seconds: seen.alone.map(rounded),
            schedule: outcome.map(Outcome::schedule).unwrap_or_default(),
            after: outcome
                .iter()
                .flat_map(|outcome| &outcome.passed)
                .map(|passed| passed.signature().into())
                .collect(),
            case: file,
            page: outcome.map(|_| page_file),
            stacks: outcome.map(|outcome| outcome.stacks.clone()).unwrap_or_default(),
            others: others.iter().map(other).collect::<Result<_, _>>()?,
        };
        if self.json {
            println!("{}", serde_json::to_string(&line).map_err(std::io::Error::other)?);
        } else {
            let lesson = outcome
                .filter(|_| self.adaptor.lab.is_some())
                .map(|outcome| lesson::of(violation, outcome, &course::beyond_tester(case)));
            let text = line.text(violation, &case.cluster(self.subject), lesson.unwrap_or_default());
            text.iter().for_each(|line| println!("{}", plain(line)));
        }
        if let Some(warning) = self.known.warning_of_breadth(violation, self.subject.name(), case) {
            tracing::warn!("warning: {}", plain(&warning));
        }
        Ok(())
    }
}

impl Line {
    /// The findings in the output of `rafture sim --json`.
    pub fn all(output: &[u8]) -> impl Iterator<Item = Line> {
        output.split(|&byte| byte == b'\n').filter_map(|line| serde_json::from_slice(line).ok())
    }

    fn text(&self, violation: &Violation, cluster: &str, lesson: Vec<String>) -> Vec<String> {
        let runs = counted(self.runs, "run");
        if self.known {
            return vec![format!("known: {} in {runs}", self.signature)];
        }
        let title = format!("{}{} in {runs}", if self.warning { "warning: " } else { "" }, self.signature);
        let mut lines = vec![String::new(), title, format!("  {}", self.sentence)];
        lines.push(format!("  rule {}: {}", violation.broken_rule().entry().name, violation.rule()));
        if let Some(reason) = &self.stricter_than_safety {
            lines.push(format!("  this rule is stricter than safety: {reason}"));
        }
        if self.warning {
            let check = STEPS.title(&self.check);
            lines
                .push(format!("  `--strict` makes it an error, and `--without {check}` turns its check off"));
        }
        lines.extend(self.after.iter().map(|passed| format!("  it may be a consequence of {passed}")));
        lines.push(format!("  with {cluster}"));
        lines.extend(self.schedule.iter().map(|step| format!("    {step}")));
        lines.extend(lesson.into_iter().chain(stacks(&self.stacks)));
        lines.push(match &self.page {
            Some(page) => format!("  page: {}", page.display()),
            None => {
                "  its case did not fail again (hint: `rafture doctor --adaptor` shows where two runs differ)"
                    .into()
            }
        });
        if !self.needs.is_empty() {
            lines.push(format!("  its line for --known: {} with {}", self.signature, self.needs.join(" ")));
        }
        lines.push(format!("  repeat: {}", as_started(&self.command)));
        for Other { without, command, .. } in &self.others {
            let without = Vec::from_iter(without.iter().map(String::as_str)).join(", ");
            lines
                .push(format!("  also without {without}, which may be another bug: {}", as_started(command)));
        }
        lines.push(String::new());
        lines
    }
}

/// The first stacks, for the terminal.
pub(super) fn stacks(all: &[String]) -> impl Iterator<Item = String> {
    const SHOWN: usize = 20;
    let heading = (!all.is_empty()).then(|| "  where the threads wait:".to_owned());
    let rest = (all.len() > SHOWN).then(|| format!("    and at {} more places", all.len() - SHOWN));
    heading.into_iter().chain(all.iter().take(SHOWN).map(|stack| format!("    {stack}"))).chain(rest)
}

/// Other cases get other names, so a command stays right.
fn name(signature: &str, case: &str) -> String {
    let mut sum = flate2::Crc::new();
    sum.update(case.as_bytes());
    let letters: String = signature.replace('/', "-").chars().take(NAME_LETTERS).collect();
    format!("{letters}-{:08x}", sum.sum())
}

pub(super) fn write(file: &Path, text: &str) -> Result<(), Error> {
    let written =
        fs::create_dir_all(file.parent().unwrap_or(file)).and_then(|()| replace(file, text.as_bytes()));
    written.map_err(|source| Error::UnwritableFile(file.to_owned(), source))
}
