//! The lines that ran in one run, and the sum of many runs. The sum has a fixed amount of data for each line, so it does not grow with them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use rafture_reports::counted;
use serde::{Deserialize, Serialize};

use crate::FOLDER;
use crate::folder::{read_json, write_json};

const RUN_FILE: &str = "run.json";
/// A sum keeps this many problems of each kind. The error of a tool can be new each time.
const PROBLEMS_MAX: usize = 2000;
const UNREADABLE_MAX: usize = 3;

/// A checksum of each program or class, by its name.
pub(crate) type Builds = BTreeMap<String, String>;
pub(crate) type Names = BTreeSet<String>;

/// What one run leaves.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct RunCounts {
    pub(crate) builds: Builds,
    pub(crate) files: BTreeMap<String, File<bool>>,
    pub(crate) starts: u64,
    /// The starts that have not left all their counts.
    pub(crate) lost: u64,
    /// Whether the toolchain computes some counts as differences of others.
    pub(crate) has_differences: bool,
    /// Why counts are missing.
    pub problems: BTreeSet<Problem>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct File<L> {
    pub(crate) path: PathBuf,
    /// By their first lines. A function ends where the next one begins.
    pub(crate) functions: BTreeMap<u32, String>,
    pub(crate) lines: BTreeMap<u32, L>,
}

/// Why counts are missing.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Problem {
    /// A JVM ran without the agent.
    NoAgent,
    /// The agent has seen no class that has a source.
    NoClasses,
    /// The sentence that names a program without instruments.
    NoInstruments(String),
    /// The error of a tool.
    Unreadable(String),
    /// The compiler has seen code in this line of this file, which has none.
    OtherSource(PathBuf, u32),
    /// This file was not found.
    NoSource(String),
    /// A run had another build of this program.
    OtherBuild(String),
}

/// What a run had.
#[derive(Debug, Clone, Default)]
pub struct Circumstances {
    /// The kinds of its faults.
    pub faults: BTreeSet<String>,
    /// Its workloads and options, as in `workload=set`.
    pub settings: BTreeSet<String>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Counts {
    pub(crate) builds: Builds,
    pub(crate) files: BTreeMap<String, File<Line>>,
    pub(crate) runs: u64,
    /// Those without faults.
    pub(crate) calm_runs: u64,
    pub(crate) starts: u64,
    pub(crate) lost: u64,
    pub(crate) has_differences: bool,
    pub(crate) problems: BTreeSet<Problem>,
    /// The settings that all runs had.
    pub(crate) settings: Option<Names>,
}

/// The number of the runs that have reached a line, and what they had in common.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Line(pub(crate) u64, pub(crate) Needs);

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) enum Needs {
    /// It never ran.
    #[default]
    #[serde(rename = "?")]
    Unknown,
    /// It ran without faults.
    #[serde(rename = "-")]
    Nothing,
    /// The faults and the settings that all its runs had, and the faults of the one with the fewest.
    #[serde(rename = "+")]
    Faults(Names, Names, Names),
}

impl Needs {
    fn add(&mut self, other: &Needs) {
        match (&mut *self, other) {
            (Needs::Nothing, _) | (_, Needs::Unknown) => {}
            (Needs::Unknown, _) | (_, Needs::Nothing) => self.clone_from(other),
            (
                Needs::Faults(faults, settings, fewest),
                Needs::Faults(its_faults, its_settings, its_fewest),
            ) => {
                faults.retain(|fault| its_faults.contains(fault));
                settings.retain(|setting| its_settings.contains(setting));
                if (its_fewest.len(), its_fewest) < (fewest.len(), fewest) {
                    fewest.clone_from(its_fewest);
                }
            }
        }
    }
}

impl Line {
    pub(crate) fn has_run(&self) -> bool {
        self.0 > 0
    }

    pub(crate) fn needs_faults(&self) -> bool {
        matches!(self.1, Needs::Faults(..))
    }
}

impl RunCounts {
    pub(crate) fn write(&self, run: &Path) -> Result<(), String> {
        write_json(&run.join(FOLDER).join(RUN_FILE), self)
    }

    /// Reads the counts in the folder of a run, and deletes them. `None` if it has none.
    pub fn take(run: &Path) -> Option<RunCounts> {
        let counts = read_json(&run.join(FOLDER).join(RUN_FILE)).ok();
        // Also what a killed run has left.
        let _ = fs::remove_dir_all(run.join(FOLDER));
        counts
    }

    /// Whether a run has left counts that nobody has taken.
    pub fn are_in(run: &Path) -> bool {
        run.join(FOLDER).exists()
    }

    /// The number of the files with counters, of their lines, and of those that ran.
    pub fn size(&self) -> [usize; 3] {
        let lines = || self.files.values().flat_map(|file| file.lines.values());
        [self.files.len(), lines().count(), lines().filter(|has_run| **has_run).count()]
    }

    /// Why a night with this set-up would give no report, or a wrong one. Some missing sources are no such reason.
    pub fn obstacle(&self) -> Option<String> {
        let counts = |problem: &&Problem| self.files.is_empty() || !matches!(problem, Problem::NoSource(_));
        let none = || {
            self.files
                .is_empty()
                .then(|| "only generated code has counters (hint: see `rafture doctor --coverage`)".into())
        };
        sentences(self.problems.iter().filter(counts)).into_iter().next().or_else(none)
    }

    /// One sentence for each kind of problem.
    pub fn warnings(&self) -> Vec<String> {
        sentences(self.problems.iter())
    }
}

/// Files with the same problem get one sentence.
pub(crate) fn sentences<'a>(problems: impl Iterator<Item = &'a Problem>) -> Vec<String> {
    let problems = Vec::from_iter(problems);
    let is_alike = |one: &&Problem, other: &&Problem| {
        matches!(
            (one, other),
            (Problem::OtherSource(..), Problem::OtherSource(..))
                | (Problem::NoSource(_), Problem::NoSource(_))
        )
    };
    let sentence = |group: &[&Problem]| {
        let others = Some(group.len() as u64 - 1).filter(|&others| others > 0);
        let others = others
            .map(|others| format!(", and the same holds for {}", counted(others, "other file")))
            .unwrap_or_default();
        match group[0] {
            Problem::NoAgent => {
                "a JVM ran without JaCoCo's agent (hint: its script must pass on JAVA_TOOL_OPTIONS)".into()
            }
            Problem::NoClasses => {
                "the JVM has loaded no class whose source was found (hint: --sources FOLDER)".into()
            }
            Problem::NoInstruments(sentence) | Problem::Unreadable(sentence) => sentence.clone(),
            Problem::OtherSource(file, line) => format!(
                "`{}` does not match the program in line {line}{others} (hint: build the program again, or name its source with --sources)",
                file.display()
            ),
            Problem::NoSource(name) => {
                format!("the source of `{name}` was not found{others} (hint: --sources FOLDER)")
            }
            Problem::OtherBuild(name) => {
                format!("some runs do not count, because they had another build of {name}")
            }
        }
    };
    problems.chunk_by(is_alike).map(sentence).collect()
}

impl Counts {
    /// The counts of one run. Without `circumstances` it is a trial, which only shows what runs without faults.
    pub(crate) fn of(run: RunCounts, circumstances: Option<&Circumstances>) -> Counts {
        let needs = match circumstances.filter(|run| !run.faults.is_empty()) {
            Some(Circumstances { faults, settings }) => {
                Needs::Faults(faults.clone(), settings.clone(), faults.clone())
            }
            None => Needs::Nothing,
        };
        let runs = u64::from(circumstances.is_some());
        let line =
            |(number, has_run)| (number, if has_run { Line(runs, needs.clone()) } else { Line::default() });
        let file = |(name, File { path, functions, lines }): (String, File<bool>)| {
            (name, File { path, functions, lines: lines.into_iter().map(line).collect() })
        };
        Counts {
            builds: run.builds,
            files: run.files.into_iter().map(file).collect(),
            runs,
            calm_runs: runs * u64::from(needs == Needs::Nothing),
            starts: runs * run.starts,
            lost: runs * run.lost,
            has_differences: run.has_differences,
            problems: if runs > 0 { run.problems } else { BTreeSet::new() },
            settings: circumstances.map(|run| run.settings.clone()),
        }
    }

    /// A program or class of which `other` has another build.
    pub(crate) fn conflict(&self, other: &Counts) -> Option<String> {
        let differs = |(name, id): &(&String, &String)| self.builds.get(*name).is_some_and(|own| own != *id);
        other.builds.iter().find(differs).map(|(name, _)| name.clone())
    }

    /// Adds the counts of `other`, unless they are of another build. The error names its program.
    pub(crate) fn add(&mut self, other: Counts) -> Result<(), String> {
        self.conflict(&other).map_or(Ok(()), Err)?;
        self.builds.extend(other.builds);
        for (name, File { path, functions, lines }) in other.files {
            let file = self.files.entry(name).or_insert_with(|| File {
                path,
                functions: BTreeMap::new(),
                lines: BTreeMap::new(),
            });
            // A JVM has only the classes that it has loaded.
            file.functions.extend(functions);
            for (number, Line(runs, needs)) in lines {
                let line = file.lines.entry(number).or_default();
                line.0 += runs;
                line.1.add(&needs);
            }
        }
        (self.runs, self.calm_runs) = (self.runs + other.runs, self.calm_runs + other.calm_runs);
        (self.starts, self.lost) = (self.starts + other.starts, self.lost + other.lost);
        self.has_differences |= other.has_differences;
        other.problems.into_iter().for_each(|problem| self.note(problem));
        self.settings = match (self.settings.take(), other.settings) {
            (Some(own), Some(its)) => Some(&own & &its),
            (own, its) => own.or(its),
        };
        Ok(())
    }

    pub(crate) fn note(&mut self, problem: Problem) {
        let most = if matches!(problem, Problem::Unreadable(_)) { UNREADABLE_MAX } else { PROBLEMS_MAX };
        let alike = self
            .problems
            .iter()
            .filter(|known| std::mem::discriminant(*known) == std::mem::discriminant(&problem));
        if alike.count() < most {
            self.problems.insert(problem);
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// A run of the file `raft.go`, in which `lines` has `x` for a line that ran, and `-` for one that did not.
    pub(crate) fn run(build: &str, lines: &str) -> RunCounts {
        let lines =
            (1..).zip(lines.chars()).filter(|(_, mark)| *mark != ' ').map(|(line, mark)| (line, mark == 'x'));
        let file = File { path: PathBuf::new(), functions: BTreeMap::new(), lines: lines.collect() };
        RunCounts {
            builds: [("`a`".into(), build.into())].into(),
            files: [("raft.go".into(), file)].into(),
            ..RunCounts::default()
        }
    }

    pub(crate) fn under(faults: &str) -> Circumstances {
        Circumstances { faults: faults.split_whitespace().map(Into::into).collect(), settings: Names::new() }
    }

    #[test]
    fn a_line_needs_what_all_its_runs_had_in_any_order() {
        let runs = [("xxx--", "kill pause"), ("xx-x-", "kill partition loss"), ("x----", "")];
        let sum = |order: [usize; 3]| {
            let mut sum = Counts::default();
            for (lines, faults) in order.map(|number| runs[number]) {
                sum.add(Counts::of(run("1", lines), Some(&under(faults)))).expect("one build");
            }
            Vec::from_iter(sum.files["raft.go"].lines.values().cloned())
        };
        let needs = |faults, fewest| Needs::Faults(under(faults).faults, Names::new(), under(fewest).faults);
        let lines = sum([0, 1, 2]);
        assert_eq!(
            lines[..3],
            [
                Line(3, Needs::Nothing),
                Line(2, needs("kill", "kill pause")),
                Line(1, needs("kill pause", "kill pause"))
            ]
        );
        assert_eq!((&lines[4], &sum([2, 1, 0])), (&Line::default(), &lines));
    }

    #[test]
    fn the_trial_counts_no_line_and_another_build_changes_nothing() {
        let mut sum = Counts::of(run("1", "xx-"), None);
        sum.add(Counts::of(run("1", "x-x"), Some(&under("kill")))).expect("one build");
        assert_eq!(sum.add(Counts::of(run("2", "xxx"), Some(&under("")))), Err("`a`".into()));
        let lines = sum.files["raft.go"].lines.values().map(|line| (line.has_run(), line.needs_faults()));
        assert_eq!((sum.runs, Vec::from_iter(lines)), (1, vec![(true, false), (false, false), (true, true)]));
    }
}
