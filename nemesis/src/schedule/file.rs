//! Reads a schedule from a TOML file that a person has written.
//!
//! ```toml
//! [[phase]]
//! lasts = "2s"                                            # no faults
//!
//! [[phase]]                                               # one fault after the other, three times
//! repeat = 3
//! sequence = [
//!     { fault = "kill@leader", for = "500ms" },
//!     { wait = "1s" },
//! ]
//! ```
//!
//! `syntax` reads the keys and values, and `phases` turns them into planned faults. `docs/schedules.md` describes the format.

use thiserror::Error;

pub use super::phases::Settings;
use super::phases::expand;
use super::syntax;
pub use super::syntax::Position;
use super::{PlannedFault, Schedule};
use crate::toml_file::TomlError;

/// A schedule with the positions of its faults in the file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ParsedSchedule {
    /// The schedule.
    pub schedule: Schedule,
    positions: Vec<Position>,
}

/// What is wrong with a schedule file.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{position}: {message}")]
pub struct ScheduleFileError {
    /// Where it is wrong.
    pub position: Position,
    /// What is wrong, in one line.
    pub message: String,
}

/// Reads a schedule from the text of a file.
///
/// # Errors
/// The first thing that is wrong with it.
pub fn read(text: &str, settings: Settings) -> Result<ParsedSchedule, ScheduleFileError> {
    let located = |TomlError { at, message }| ScheduleFileError { position: Position::of(text, at), message };
    let document = syntax::parse(text, &settings.names).map_err(located)?;
    let (schedule, positions) = expand(&document, text, &settings).map_err(located)?;
    Ok(ParsedSchedule {
        schedule,
        positions: positions.into_iter().map(|at| Position::of(text, at)).collect(),
    })
}

impl ParsedSchedule {
    /// The position of a planned fault.
    pub fn position(&self, planned: &PlannedFault) -> Position {
        self.positions[planned.id as usize]
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::fault::Target;

    fn settings() -> Settings {
        Settings::new(5, 7, Duration::from_secs(3))
    }

    /// One line for each planned fault, with all its fields.
    fn lines(text: &str) -> Vec<String> {
        let script = read(text, settings()).unwrap_or_else(|error| panic!("{error}: {text}"));
        let line = |planned: &PlannedFault| {
            let PlannedFault { id, at_ms, lasts_ms, fault, after, when, until_ms, there, .. } = planned;
            let mut line = format!("{id} {at_ms}+{lasts_ms} {fault}");
            line += &after.map(|after| format!(" after {after}")).unwrap_or_default();
            line += &when.as_ref().map(|when| format!(" when {when}/{}", when.within_ms)).unwrap_or_default();
            line += &until_ms.map(|until| format!(" until {until}")).unwrap_or_default();
            line + if *there { " there" } else { "" }
        };
        let mut lines: Vec<String> = script.schedule.faults.iter().map(line).collect();
        let end = script.schedule.end.expect("an end");
        let after = end.after.map(|after| format!(" after {after}")).unwrap_or_default();
        lines.push(format!("end {}{after}", end.at_ms));
        lines
    }

    #[test]
    fn phases_come_one_after_the_other() {
        let text = r#"
            [[phase]]
            lasts = "2s"

            [[phase]]
            faults = "partition:halves@n2, kill@n5"
            lasts = "3s"

            [[phase]]
            repeat = 2
            sequence = [
                { fault = "kill@leader", for = "500ms" },
                { wait = "1s" },
                { fault = "pause@minority", for = "250ms" },
            ]

            [[phase]]
            [[phase.fault]]
            fault = "pause@n1"
            at = "100ms"
            for = "1s"
            [[phase.fault]]
            fault = "pause@n2"
            at = "500ms"
            for = "1s"
        "#;
        assert_eq!(
            lines(text),
            [
                "0 2000+3000 partition:halves@n2",
                "1 2000+3000 kill@n5",
                "2 5000+500 kill@leader",
                "3 6500+250 pause@minority",
                "4 6750+500 kill@leader",
                "5 8250+250 pause@minority",
                "6 8600+1000 pause@n1",
                "7 9000+1000 pause@n2",
                "end 10000"
            ]
        );
    }

    #[test]
    fn faults_after_a_trigger_count_from_its_end() {
        let text = r#"
            [[phase]]
            repeat = 2
            sequence = [
                { fault = "kill@there", when = "leader-elected@n2", within = "4s", for = "500ms" },
                { wait = "1s" },
                { fault = "pause@all", for = "250ms" },
            ]
            [[phase]]
            lasts = "3s"
            [[phase.fault]]
            fault = "partition:isolate@there"
            when = { log = "became (leader|candidate)", node = "n1" }
            within = "2s"
            for = "1s"
            [[phase]]
            lasts = "1s"
        "#;
        assert_eq!(
            lines(text),
            [
                "0 0+500 kill@one when leader-elected@n2/4000 there",
                "1 1000+250 pause@all after 0",
                "2 1250+500 kill@one after 0 when leader-elected@n2/4000 there",
                "3 1000+250 pause@all after 2",
                "4 1250+1000 partition:isolate@one after 2 when log line like \"became (leader|candidate)\"@n1/2000 there",
                "end 5250 after 2"
            ]
        );
    }

    #[test]
    fn repeats_end_at_their_time() {
        let text = r#"
            [[phase]]
            until = "3s"
            sequence = [{ fault = "kill", for = "500ms" }, { wait = "500ms" }]
        "#;
        let found = lines(text);
        assert_eq!(found.len(), 4);
        assert!(found[2].starts_with("2 2000+500 kill@") && found[2].ends_with("until 3000"), "{found:?}");
        let waiting = r#"
            [[phase]]
            until = "3s"
            sequence = [{ fault = "kill", for = "500ms", when = "term-begun", within = "1s" }]
        "#;
        assert_eq!(lines(waiting).len(), 7, "as many as may fit");
    }

    #[test]
    fn random_faults_stay_within_their_phase() {
        let text = r#"
            seed = 12
            [[phase]]
            lasts = "2s"
            [[phase]]
            random = "kill@leader,pause"
            interval = "500ms"
            lasts = "5s"
        "#;
        let script = read(text, settings()).expect("a schedule");
        let faults = &script.schedule.faults;
        assert!(faults.len() > 4);
        assert!(
            faults.iter().all(|planned| planned.at_ms >= 2000 && planned.at_ms + planned.lasts_ms <= 7000)
        );
        let kills = || faults.iter().filter(|planned| planned.fault.kind.name == "kill");
        assert!(kills().count() > 0 && kills().all(|planned| planned.fault.target == Target::Leader));
        assert_eq!(script.position(&faults[0]), Position { line: 6, column: 22 });
        // The seed of the file counts, not that of the run.
        let other = Settings::new(5, 8, Duration::from_secs(3));
        assert_eq!(read(text, other.clone()).expect("a schedule"), script);
        let without = text.replace("seed = 12", "");
        let chosen =
            [settings(), other].map(|settings| read(&without, settings).expect("a schedule").schedule);
        assert_ne!(chosen[0], chosen[1]);
    }

    #[test]
    fn errors_have_a_position_and_a_hint() {
        let fault = |rest: &str| format!("[[fault]]\nfault = \"kill\"\nfor = \"1s\"\n{rest}");
        let two = |one: &str, other: &str| {
            format!(
                "[[fault]]\nfault = \"{one}\"\nfor = \"2s\"\n[[fault]]\nfault = \"{other}\"\nat = \"1s\"\nfor = \"2s\"\n"
            )
        };
        for (text, expected) in [
            (
                "",
                "1:1: this schedule is empty (hint: [[phase]] with lasts = \"10s\" and random = \"kill,pause\")",
            ),
            ("[[phase]]\nlasts = \"1s\nx", "2:12: invalid basic string, expected `\"`"),
            ("[[stage]]\n", "1:3: unknown key `stage` (hint: one of seed, end, phase, fault)"),
            (
                &fault("untli = \"3s\"\n"),
                "4:1: unknown key `untli` (hint: one of name, fault, at, after, for, when, within, until, recovery, seed)",
            ),
            (
                "[[phase]]\nsequence = [{ fault = \"kill\", for = \"1s\", at = \"1s\" }]",
                "2:43: unknown key `at` (hint: one of fault, for, when, within, until, seed)",
            ),
            (
                "[[fault]]\nfault = \"kill,pause@everyone\"\nfor = \"1s\"",
                "2:15: unknown target `everyone` (hint: one of one, minority, majority, all, leader, follower, behind, old-leader, leader-and-minority)",
            ),
            (
                "[[fault]]\nfault = \"partition:star\"\nfor = \"1s\"",
                "2:10: unknown shape `star` (hint: one of isolate, halves, ring, bridge, one-way, moving, clients)",
            ),
            (
                "[[fault]]\nfault = \"kill@n9\"\nfor = \"1s\"",
                "2:10: `kill@n9` is not possible with 5 nodes (hint: at least 9)",
            ),
            (
                "[[fault]]\nfault = \"kill@there\"\nfor = \"1s\"",
                "2:10: `there` is the node that reports the event of `when`, which is missing (hint: when = \"leader-elected\")",
            ),
            ("[[fault]]\nfault = \"kill\"\n", "1:1: a fault needs `for` (hint: for = \"500ms\")"),
            ("[[fault]]\nfor = \"1s\"\n", "1:1: a fault needs `fault` (hint: fault = \"kill@leader\")"),
            (
                "[[fault]]\nfault = \"none\"\nfor = \"1s\"\n",
                "2:9: a fault is missing (hint: \"kill@leader\")",
            ),
            (
                "[[fault]]\nfault = \"kill\"\nfor = \"1 day\"\n",
                "3:7: `1 day` is not a duration (hint: a number with a unit, such as 150ms, 10s or 2m)",
            ),
            (
                "[[fault]]\nfault = \"kill\"\nfor = 3\n",
                "3:7: this must be a duration in quotes, such as \"150ms\"",
            ),
            (
                "[[fault]]\nfault = \"kill\"\nfor = \"1500us\"\n",
                "3:7: `1500us` is not a whole number of milliseconds",
            ),
            ("[[fault]]\nfault = \"kill\"\nfor = \"0s\"\n", "3:7: `for` must be longer than 0"),
            (
                &fault("when = \"full-moon\"\n"),
                "4:8: unknown event `full-moon` (hint: one of leader-elected, election-begun, term-begun, snapshot-begun, snapshot-arriving, snapshot-installed, configuration-changed, node-started, mistake, or { log = \"a line that matches\" })",
            ),
            (&fault("when = { log = \"(\" }\n"), "4:16: `(` is not a regular expression: unclosed group"),
            (
                &fault("when = { log = \"x\", event = \"term-begun\" }\n"),
                "4:8: `when` needs either `event` or `log`",
            ),
            (
                &fault("when = { log = \"x\", node = \"5\" }\n"),
                "4:28: `5` is not a node (hint: `n1` is the first)",
            ),
            (
                &fault("when = \"term-begun@n7\"\n"),
                "4:8: there is no node `n7` (hint: the cluster has 5 nodes)",
            ),
            (&fault("within = \"1s\"\n"), "4:10: `within` needs `when` (hint: when = \"leader-elected\")"),
            (
                &fault("after = \"first\"\n"),
                "4:9: no fault with the name `first` (hint: give a fault before this one that `name`)",
            ),
            (&fault("seed = -1\n"), "4:8: this must be a whole number"),
            (&fault("seed = \"x\"\n"), "4:8: `x` is not a seed"),
            ("[[phase]]\nrandom = \"kill\"\n", "1:1: this phase needs a duration (hint: lasts = \"10s\")"),
            (
                "[[phase]]\nlasts = \"1s\"\ninterval = \"1s\"\n",
                "3:12: `interval` needs `random` (hint: random = \"kill,pause\")",
            ),
            (
                "[[phase]]\nlasts = \"1s\"\nrandom = \"kill,pause,partition\"\n",
                "3:10: 3 kinds of faults do not fit into 1s (hint: at least 1.5s)",
            ),
            ("[[phase]]\nlasts = \"1s\"\nrepeat = 0\n", "3:10: `repeat` must be at least 1"),
            (
                "[[phase]]\nlasts = \"1s\"\nuntil = \"2h\"\nfaults = \"kill\"\n",
                "4:11: this schedule has more than 2000 faults",
            ),
            (
                "[[phase]]\nlasts = \"1s\"\nrepeat = 9000000000000000000\n",
                "1:1: this phase would be repeated more than 10000 times",
            ),
            (
                "[[phase]]\nlasts = \"1s\"\nsequence = [{ fault = \"kill\", for = \"1200ms\" }]",
                "1:1: this phase lasts 1s, but its faults may take 1200ms (hint: make `lasts` longer or `within` shorter)",
            ),
            (
                "[[phase]]\nsequence = [{ wait = \"1s\" }]\n[[phase.fault]]\nfault = \"kill\"\nwhen = \"term-begun\"\nfor = \"1s\"\n",
                "1:1: the end of this phase is unknown, because a fault in it waits for an event (hint: add `lasts`)",
            ),
            (
                &two("delay:to=5ms@n1", "delay@n2"),
                "5:10: `delay@n2` may begin while `delay:to=5ms@n1` of line 2 is active: a probe could not tell which of them it measures (hint: let one end before the other)",
            ),
            (
                &two("kill@n1", "kill@n1"),
                "5:10: `kill@n1` may begin while `kill@n1` of line 2 is active: no node would be left for the second one (hint: let one end before the other)",
            ),
            (
                &two("clock@n1", "clock@leader"),
                "5:10: `clock@leader` may begin while `clock@n1` of line 2 is active: both may affect the same node, and the end of the first one would end both (hint: let one end before the other)",
            ),
        ] {
            let found = read(text, settings()).map(|script| script.schedule.faults);
            let found = found.expect_err(text).to_string();
            assert_eq!(found, expected, "{text}");
            assert!(!found.contains('\n'));
        }
    }

    /// Two faults of one kind are refused only if they conflict.
    #[test]
    fn faults_that_do_not_conflict_may_overlap() {
        let two = |one: &str, other: &str| {
            format!(
                "[[fault]]\nfault = \"{one}\"\nfor = \"2s\"\n[[fault]]\nfault = \"{other}\"\nat = \"1s\"\nfor = \"2s\"\n"
            )
        };
        for (one, other) in [
            ("kill@n1", "kill@n2"),
            ("partition:halves", "partition:ring"),
            ("delay:to@n1", "delay:to@n2"),
            ("loss@n1-n2", "loss@n2-n1"),
            ("kill@leader", "kill@leader"),
            ("kill@n1", "pause@n1"),
            ("clock@n1", "clock@n2"),
        ] {
            assert!(read(&two(one, other), settings()).is_ok(), "{one} {other}");
        }
        // Each begins after the other has ended, whenever that is.
        let chain = r#"
            [[phase]]
            repeat = 3
            sequence = [{ fault = "partition:isolate@there", when = "leader-elected", for = "1s" }]
        "#;
        assert_eq!(lines(chain).len(), 4);
    }

    /// Damaged examples are either schedules that can be recorded, or have an error with a position.
    #[test]
    fn damaged_files_never_cause_a_panic() {
        use rand::{RngExt, SeedableRng};
        let mut random = rand_chacha::ChaCha8Rng::seed_from_u64(1);
        let page = include_str!("../../../docs/schedules.md");
        let examples: Vec<&str> =
            page.split("```toml\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
        let pieces = [
            "\"",
            "[",
            "]",
            "[[phase]]\n",
            "{",
            "=",
            "\n",
            "9",
            "e18s",
            "@there",
            "0",
            "repeat = 7\n",
            "-",
            "ä",
            ",",
        ];
        let mut good = 0;
        for _ in 0..3000 {
            let mut text: Vec<char> = examples[random.random_range(0..examples.len())].chars().collect();
            for _ in 0..random.random_range(1..4) {
                let at = random.random_range(0..text.len());
                match random.random_bool(0.5) {
                    true => drop(text.drain(at..(at + random.random_range(1..12)).min(text.len()))),
                    false => drop(text.splice(at..at, pieces[random.random_range(0..pieces.len())].chars())),
                }
            }
            let text: String = text.into_iter().collect();
            match read(&text, settings()) {
                Ok(script) => {
                    let recorded = crate::schedule::record::write(&script.schedule, "");
                    let again = read(&recorded, settings()).map(|script| script.schedule);
                    assert_eq!(again.as_ref(), Ok(&script.schedule), "{text}\n{recorded}");
                    good += 1;
                }
                Err(error) => {
                    assert!(!error.message.contains('\n') && error.position.line <= text.lines().count() + 1);
                }
            }
        }
        assert!(good > 100, "{good}");
    }

    #[test]
    fn the_examples_in_the_documentation_are_schedules() {
        let page = include_str!("../../../docs/schedules.md");
        let examples: Vec<&str> =
            page.split("```toml\n").skip(1).filter_map(|rest| rest.split("```").next()).collect();
        assert!(examples.len() >= 5);
        for example in examples {
            let script = read(example, settings()).unwrap_or_else(|error| panic!("{error} in\n{example}"));
            assert!(!script.schedule.faults.is_empty(), "{example}");
        }
    }
}
