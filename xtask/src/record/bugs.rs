//! The benchmark as data. Each file has one system, its general configuration and its bugs. `CONTRIBUTING.md` has the format.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use rafture::error::Error;
use rafture::for_xtask::{pattern, quoted, read_text};
use rafture_nemesis::schedule::file::Position;
use rafture_reports::store::check_name;
use rafture_reports::text_drawing::plain;
use rafture_workloads::systems::package::{Edit, Recipe, check_word};
use regex::Regex;
use serde::{Deserialize, Deserializer};

macro_rules! shipped {
    ($($name:literal),*) => { [$(($name, include_str!(concat!("bugs/", $name, ".toml")))),*] };
}

const REGRESSIONS: [(&str, &str); 2] = [
    ("etcd-regressions", include_str!("regressions/etcd.toml")),
    ("nats-regressions", include_str!("regressions/nats.toml")),
];

const SHIPPED: &[(&str, &str)] = &shipped!(
    "pysyncobj",
    "omnipaxos",
    "raft-rs",
    "noraft",
    "openraft",
    "openraft-0.10",
    "openraft-0.6",
    "async-raft",
    "nats",
    "etcd",
    "nomad",
    "zookeeper",
    "rabbitmq"
);

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct System {
    /// The name of its file.
    #[serde(skip)]
    pub(super) id: String,
    #[serde(rename = "system")]
    pub(super) name: String,
    /// The name of an adaptor that comes with rafture, or the path of a program.
    adaptor: Option<String>,
    /// Flags of each search in the simulator.
    #[serde(default)]
    pub(super) flags: Words,
    /// It replaces the recipe of the system that the runs name.
    pub(super) install: Option<Recipe>,
    /// The flags of runs with real processes, which take turns.
    #[serde(default)]
    pub(super) runs: Vec<Words>,
    /// Signatures of failures that the unchanged server has. They count for no regression.
    #[serde(default)]
    pub(super) known: Vec<String>,
    /// Edits that write down what several marks must know.
    #[serde(default, rename = "note")]
    pub(super) notes: Vec<Edit>,
    bug: Vec<Bug>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Bug {
    pub(super) id: String,
    pub(super) bad: String,
    /// The first version with the fix. `None` if no release has one.
    pub(super) good: Option<String>,
    /// The address of its report or its fix.
    #[serde(default)]
    pub(super) source: String,
    pub(super) what: String,
    /// What a finding must match. A bug without it is not searched.
    pub(super) signature: Option<Pattern>,
    /// They replace the `runs` of its system.
    #[serde(default)]
    pub(super) runs: Vec<Words>,
    /// Checks of the simulator that both versions break at once.
    pub(super) without: Option<String>,
    /// Whether its signature is that of a rule which is stricter than safety, so that a search without `--strict` only warns.
    #[serde(default)]
    pub(super) warning: bool,
    /// Why no search finds it.
    pub(super) missed: Option<String>,
    /// A written case, or the flags of a run, that shows it.
    pub(super) case: Option<PathBuf>,
    pub(super) schedule: Option<Words>,
    #[serde(default)]
    pub(super) night: InNight,
    /// They put a regression into the version `bad`. The good version is the same build without them.
    #[serde(default, rename = "edit")]
    pub(super) edits: Vec<Edit>,
    /// Edits that count how often the regression would have acted, and could have done harm. They change no behaviour.
    #[serde(default, rename = "mark")]
    pub(super) marks: Vec<Edit>,
    /// Whether it is part of the test set, on which nobody may tune the search.
    #[serde(default, rename = "held-out")]
    pub(super) held_out: bool,
}

/// How a published bug is told from the other bugs of its version, in runs that were not aimed at it.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct InNight {
    /// It replaces the signature of the bug.
    pub(super) signature: Option<Pattern>,
    /// Features that the run must have, such as `kill` or `nodes=1`.
    needs: BTreeSet<String>,
    /// Features that it must not have, and the signatures of other bugs that cause the same symptom.
    lacks: BTreeSet<String>,
}

impl InNight {
    /// Whether a run with these features, and with failures of these signatures, can count for the bug.
    pub(super) fn fits<'s>(
        &self,
        features: &BTreeSet<String>,
        mut signatures: impl Iterator<Item = &'s str>,
    ) -> bool {
        features.is_superset(&self.needs)
            && features.is_disjoint(&self.lacks)
            && !signatures.any(|signature| self.lacks.contains(signature))
    }
}

/// Flags, written as in a shell.
#[derive(Debug, Default)]
pub(super) struct Words(pub(super) Vec<String>);

#[derive(Debug)]
pub(super) struct Pattern(pub(super) Regex);

/// A bug with its system.
#[derive(Debug, Clone, Copy)]
pub(super) struct Row<'a> {
    pub(super) system: &'a System,
    pub(super) bug: &'a Bug,
}

/// How far the searches for a bug were fitted to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Aim {
    /// The simulator without further flags.
    Default,
    /// The simulator with `--without`, so that other bugs do not come first.
    Masked,
    /// Other flags, and all runs with real processes: their flags are written for the system's bugs.
    Aimed,
}

impl Row<'_> {
    /// The value of `--system` in its runs with real processes.
    pub(super) fn server(&self) -> Option<&str> {
        let mut runs = self.bug.runs.iter().chain(&self.system.runs).chain(&self.bug.schedule);
        runs.find_map(|flags| Some(flags.system()?.1))
    }

    /// The edits of all regressions that are built with this one, each with the id of its regression.
    pub(super) fn all_edits(&self) -> Vec<(String, Edit)> {
        let together = self.system.bug.iter().filter(|bug| bug.bad == self.bug.bad);
        // The edits come first, so a mark cannot take their place in the source.
        let edits = together.clone().flat_map(|bug| bug.edits.iter().map(move |edit| (&bug.id, edit)));
        let notes = self.system.notes.iter().map(|edit| (&self.system.id, edit));
        let marks = together.flat_map(|bug| bug.marks.iter().map(move |edit| (&bug.id, edit)));
        edits.chain(notes).chain(marks).map(|(id, edit)| (id.clone(), edit.clone())).collect()
    }

    pub(super) fn aim(&self) -> Aim {
        let flags = &self.system.flags.0;
        let is_mask = |flag: &String| flag.split('=').next() == Some("--without");
        if self.system.adaptor.is_none() {
            Aim::Aimed
        } else if self.bug.without.is_some() || flags.iter().any(is_mask) {
            Aim::Masked
        } else if flags.is_empty() {
            Aim::Default
        } else {
            Aim::Aimed
        }
    }
}

impl Words {
    /// The value of `--system`, and the position of the word that ends with it.
    pub(super) fn system(&self) -> Option<(usize, &str)> {
        self.0.iter().enumerate().find_map(|(place, word)| match word.as_str() {
            "--system" => Some((place + 1, self.0.get(place + 1)?.as_str())),
            word => Some((place, word.strip_prefix("--system=")?)),
        })
    }
}

impl<'de> Deserialize<'de> for Words {
    fn deserialize<D: Deserializer<'de>>(text: D) -> Result<Words, D::Error> {
        let words = shlex::split(&String::deserialize(text)?);
        words.map(Words).ok_or_else(|| serde::de::Error::custom("a quote in these flags is not closed"))
    }
}

impl<'de> Deserialize<'de> for Pattern {
    fn deserialize<D: Deserializer<'de>>(text: D) -> Result<Pattern, D::Error> {
        pattern(&String::deserialize(text)?).map(Pattern).map_err(serde::de::Error::custom)
    }
}

impl std::fmt::Display for Words {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0.iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" "))
    }
}

impl System {
    /// The program of its adaptor. `None` for a system of real processes.
    pub(super) fn adaptor(&self) -> Option<PathBuf> {
        let name = self.adaptor.as_deref()?;
        Some(if name.contains('/') { name.into() } else { Path::new("adaptors").join(name).join("run") })
    }

    /// An error begins with `line:column: `.
    fn parse(id: &str, text: &str) -> Result<System, String> {
        let at = |place: usize, problem: &str| format!("{}: {}", Position::of(text, place), plain(problem));
        let system: System = toml::from_str(text)
            .map_err(|error| at(error.span().map_or(0, |span| span.start), error.message()))?;
        let is_real = system.install.is_some()
            || !system.runs.is_empty()
            || system.bug.iter().any(|bug| !bug.runs.is_empty());
        let is_searched = system.bug.iter().any(|bug| bug.signature.is_some() && !bug.is_regression());
        let mut runs =
            system.runs.iter().chain(system.bug.iter().flat_map(|bug| bug.runs.iter().chain(&bug.schedule)));
        let has_server = system.install.is_some() || runs.all(|flags| flags.system().is_some());
        let is_whole = match &system.adaptor {
            Some(_) => !is_real,
            None => system.flags.0.is_empty() && (!is_searched || has_server && !system.runs.is_empty()),
        };
        if !is_whole {
            return Err(at(
                0,
                "a system needs either `adaptor` and perhaps `flags`, or `runs` that name a `--system`",
            ));
        }
        for bug in &system.bug {
            let place = text.find(&bug.id).unwrap_or(0);
            bug.check(system.adaptor.is_some())
                .map_err(|problem| at(place, &format!("`{}`: {problem}", bug.id)))?;
        }
        Ok(System { id: id.to_owned(), ..system })
    }
}

impl Bug {
    pub(super) fn is_regression(&self) -> bool {
        !self.edits.is_empty()
    }

    fn check(&self, is_simulated: bool) -> Result<(), String> {
        check_name(&self.id).map_err(|error| error.to_string())?;
        self.good.iter().chain([&self.bad]).try_for_each(|version| check_word(version))?;
        let has_written = self.case.is_some() || self.schedule.is_some();
        let problems = [
            (self.good.as_ref() == Some(&self.bad), "`good` and `bad` are the same version"),
            (
                self.signature.is_none() && self.missed.is_none(),
                "it needs a `signature`, or a reason in `missed`",
            ),
            (self.signature.is_none() && has_written, "a `case` or a `schedule` needs a `signature`"),
            (is_simulated && self.schedule.is_some(), "`schedule` is for real processes (hint: `case`)"),
            (
                !is_simulated && (self.case.is_some() || self.without.is_some()),
                "`case` and `without` are for an adaptor",
            ),
            (
                self.is_regression() && self.schedule.as_ref().and_then(Words::system).is_none(),
                "a regression needs a `schedule` that names a `--system`",
            ),
            (
                self.is_regression() && (self.good.is_some() || !self.runs.is_empty()),
                "a regression has no `good` and no `runs`",
            ),
            (!self.is_regression() && !self.marks.is_empty(), "a `mark` needs an `edit`"),
            (!is_simulated && self.warning, "`warning` is for an adaptor"),
        ];
        problems
            .into_iter()
            .find(|(is_wrong, _)| *is_wrong)
            .map_or(Ok(()), |(_, problem)| Err(problem.into()))
    }
}

/// The systems in these files. Without any, those that come with rafture.
pub(super) fn systems(files: &[PathBuf]) -> Result<Vec<System>, Error> {
    let read = |file: &PathBuf| {
        let id = file.file_stem().unwrap_or_default().to_string_lossy();
        System::parse(&id, &read_text(file, "")?)
            .map_err(|problem| Error::InvalidFile(file.clone(), problem.into()))
    };
    let mut systems = files.iter().map(read).collect::<Result<Vec<_>, _>>()?;
    if files.is_empty() {
        systems
            .extend(SHIPPED.iter().chain(&REGRESSIONS).map(|(id, text)| System::parse(id, text).expect(id)));
    }
    let mut ids = BTreeSet::new();
    match rows(&systems).into_iter().find(|row| !ids.insert(&row.bug.id)) {
        Some(row) => {
            Err(Error::Argument(format!("two bugs have the id `{}` (hint: rename one)", row.bug.id)))
        }
        None => Ok(systems),
    }
}

pub(super) fn rows(systems: &[System]) -> Vec<Row<'_>> {
    systems.iter().flat_map(|system| system.bug.iter().map(move |bug| Row { system, bug })).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_files_are_shipped_and_name_what_exists() {
        let (systems, root) =
            (systems(&[]).expect("all are right"), Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/..")));
        let files = std::fs::read_dir(root.join("xtask/src/record/bugs")).expect("a folder");
        assert_eq!(files.count() + REGRESSIONS.len(), systems.len());
        std::env::set_current_dir(root).expect("the flags name files of the repository");
        for Row { system, bug } in rows(&systems) {
            for file in system.adaptor().iter().chain(&bug.case) {
                assert!(root.join(file).is_file(), "{}", file.display());
            }
            for flags in system.runs.iter().chain(&bug.runs).chain(&bug.schedule) {
                rafture::for_xtask::Search::parse(&flags.0).expect(&bug.id);
            }
        }
    }

    #[test]
    fn a_run_that_shows_another_bug_with_the_same_symptom_does_not_count() {
        let night: InNight =
            toml::from_str("needs = ['kill']\nlacks = ['pause', 'history/other']").expect("right");
        let fits = |features: &[&str], signatures: &[&str]| {
            night.fits(&features.iter().map(|&name| name.to_owned()).collect(), signatures.iter().copied())
        };
        assert!(fits(&["kill"], &["history/own"]));
        assert!(!fits(&["kill"], &["history/own", "history/other"]));
        assert!(!fits(&["kill", "pause"], &["history/own"]));
        assert!(!fits(&[], &["history/own"]));
    }

    #[test]
    fn only_a_search_without_flags_counts_as_default() {
        for (system, bug, aim) in [
            ("adaptor = 'lab'", "", Aim::Default),
            ("adaptor = 'lab'", "without = 'term'", Aim::Masked),
            ("adaptor = 'lab'\nflags = '--nodes 3 --without=kill'", "", Aim::Masked),
            ("adaptor = 'lab'\nflags = '--faults kill'", "", Aim::Aimed),
            ("runs = ['--system etcd']", "", Aim::Aimed),
        ] {
            let text = format!(
                "system = 'x'\n{system}\n[[bug]]\nid = 'one'\nbad = '1'\nsource = ''\nwhat = ''\nmissed = 'why'\n{bug}"
            );
            assert_eq!(rows(&[System::parse("x", &text).expect(&text)])[0].aim(), aim, "{text}");
        }
    }

    #[test]
    fn a_wrong_file_is_refused_with_its_place() {
        let right = "system = 'x'\nadaptor = 'lab'\n[[bug]]\nid = 'one'\nbad = '1'\nsource = ''\nwhat = ''\nsignature = 'vote'\n";
        assert!(System::parse("x", &right.replace('\n', "\r\n")).is_ok());
        for (old, new, message) in [
            ("'vote'", "'('", "8:13: `(` is no regular expression"),
            ("signature", "signatur", "8:1: unknown field `signatur`"),
            ("signature = 'vote'", "", "4:7: `one`: it needs a `signature`"),
            ("'1'", "'1; ls'", "`1; ls` is no version"),
            ("'1'", "'1'\ngood = '1'", "the same version"),
            ("adaptor = 'lab'", "", "either `adaptor`"),
            (
                "adaptor = 'lab'\n[[bug]]",
                "install = { tool = 'pip', package = 'a', program = 'a' }\nruns = ['']\n[[bug]]\nwarning = true",
                "`warning` is for an adaptor",
            ),
            ("'lab'", "'lab'\nflags = '\"'", "3:9: a quote"),
        ] {
            let error = System::parse("x", &right.replace(old, new)).expect_err(new);
            assert!(error.contains(message), "{error}");
        }
    }
}
