//! The names that earlier releases gave to failures. Users still have them in `known-failures.txt`, and nights in their memory.
//!
//! A run computes only today's signature. The old ones are derived from its evidence, and only for a name that matches nothing else.
//!
//! | release | its name for a crash | other names |
//! |---|---|---|
//! | 0.3.0 | the words of the last lines of the log | checks and assertions had the words of their sentence |
//! | 0.4.0 | the words of the message with its printed values, the file, and the function or the line | a restart decided between a lost write and a stale read |
//! | 0.5.0 | today's, without the comparisons in the message | no signature had an ending |

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use regex::Regex;

use crate::campaign::failures::Accepted;
use crate::results::Results;
use crate::results::signatures::signature;
use crate::results::violations::{Kind, LOST_OR_STALE, LOST_WRITE, STALE_READ, Violation};
use crate::timeline::logs::field;

/// How the message of a crash begins. Without one, a sentence quotes the last lines of the log.
const CRASH_WORDS: [&str; 7] =
    ["panic", "fatal error", "Exception", "Error", "ssertion", "terminate", "Sanitizer"];
/// The names that the checkers have for an operation that has missed an earlier write.
const MISSED_WRITE: [&str; 8] = [
    STALE_READ,
    LOST_WRITE,
    "lost update",
    "non-linearizable",
    "incompatible order",
    "conflicting offset",
    "duplicated id",
    "-realtime",
];
/// The words for an unexpected end of a node: today's, and those of the releases up to 0.2.0.
const EXIT_WORDS: [&str; 2] = ["exited unexpectedly", "ended by itself"];

/// The user's known failures with today's signatures.
#[derive(Debug)]
pub struct KnownFailures {
    /// The same lines at the same positions.
    pub lines: Vec<Accepted>,
    /// What the user should change, by the signature of a failure and by whether it is accepted.
    pub warnings: BTreeMap<(String, bool), String>,
}

/// The signature of a violation in a stored run, which a new run may give another one.
#[derive(Debug, Clone)]
pub struct OldName(String);

/// Gives today's signature to each line that matches none of these violations, and has the old signature of exactly one failure.
pub fn known_failures(lines: &[Accepted], seen: &[&Violation]) -> KnownFailures {
    let mut known = KnownFailures { lines: lines.to_vec(), warnings: BTreeMap::new() };
    for line in
        known.lines.iter_mut().filter(|line| !seen.iter().any(|one| one.has_signature(&line.signature)))
    {
        let old = line.signature.clone();
        let signatures = |fits: fn(&Violation, &str) -> bool| {
            BTreeSet::from_iter(seen.iter().filter(|one| fits(one, &old)).map(|one| one.signature()))
        };
        let (mut renamed, why) =
            (signatures(was_called), "to which an earlier release may have given that signature");
        if renamed.len() == 1 {
            line.signature = renamed.pop_first().expect("there is one");
            let warning = format!(
                "`{old}` is a signature of an earlier release, which can accept several bugs or miss this one (hint: write `{}`)",
                line.renamed(&line.signature)
            );
            known.warnings.insert((line.signature.clone(), true), warning);
        }
        for new in renamed.into_iter().chain(signatures(was_miscalled)) {
            known.warnings.insert((new.clone(), false), line.refusal(&new, why));
        }
    }
    known
}

/// Whether an earlier release gave this signature to the violation.
pub fn was_called(found: &Violation, old: &str) -> bool {
    let is = |name: &str| signature(found.kind, name) == old;
    // A signature that is exact because of another cause has today's rule.
    let lacks_ending = !found.is_exact && is(&found.name);
    match found.kind {
        Kind::Crash => old.starts_with("crash/") && was_crash_called(found, old),
        Kind::Assertions | Kind::Checks => lacks_ending || is(&of_sentence("", &found.evidence).name),
        Kind::Liveness => found.words() == "liveness/member-does-not-join" && old == "liveness/no-recovery",
        Kind::Start | Kind::History | Kind::Rule => lacks_ending,
    }
}

/// Whether release 0.4.0 could give this signature to the violation by its wrong rule.
fn was_miscalled(found: &Violation, old: &str) -> bool {
    found.kind == Kind::History
        && [LOST_WRITE, STALE_READ].iter().any(|name| signature(Kind::History, name) == old)
        && (has_missed_write(&found.name) || found.name == LOST_OR_STALE)
}

pub(super) fn has_missed_write(anomaly: &str) -> bool {
    MISSED_WRITE.iter().any(|name| anomaly.ends_with(name))
}

impl OldName {
    /// `None` if the run has named this violation by today's rules.
    pub fn of(results: &Results, found: &Violation) -> Option<OldName> {
        // Release 0.5.0 was the first to measure the work of a run, and the last whose crashes had no distinction.
        let is_old =
            results.summary().work.is_none() || found.kind == Kind::Crash && found.distinction.is_none();
        is_old.then(|| OldName(found.signature()))
    }

    /// Whether the release of that run could have given this name to a new violation.
    pub fn fits(&self, new: &Violation) -> bool {
        was_called(new, &self.0) || was_miscalled(new, &self.0)
    }
}

/// A sentence about a crash as the releases up to 0.2.0 had it. A user's file of bugs may have a pattern for that.
pub fn first_wording(sentence: &str) -> String {
    sentence.replace(EXIT_WORDS[0], EXIT_WORDS[1])
}

pub(super) fn todays_wording(sentence: &str) -> String {
    sentence.replace(EXIT_WORDS[1], EXIT_WORDS[0])
}

fn was_crash_called(found: &Violation, old: &str) -> bool {
    static COMPARISONS: LazyLock<Regex> = LazyLock::new(|| pattern("(-(lt|le|gt|ge|eq|ne))+$"));
    static PLACE: LazyLock<Regex> = LazyLock::new(|| pattern(r#"([\w+-]+\.\w+)(?::|", line )([0-9]+)"#));
    static AROUND_MESSAGE: LazyLock<Regex> = LazyLock::new(|| {
        pattern(concat!(
            r#"^(Caused by: |Exception in thread ".*?" )?([a-z0-9_]+\.)*"#,
            r"| \(at \S+\)$| \[recovered.*|, \S+:[0-9]+:[0-9]+$"
        ))
    });
    let (start, quoted) = found.evidence.split_once(": ").unwrap_or_default();
    let quoted = quoted.split("; before that restart").next().unwrap_or_default();
    let (quoted, fatal_line) = quoted.split_once("; its fatal line is: ").unwrap_or((quoted, ""));
    let (quoted, output) = quoted.split_once("; its output ").unwrap_or((quoted, ""));
    let (cause, last_lines) = quoted.split_once("; its log ends with: ").unwrap_or(("", quoted));
    let status = start.rsplit_once(" with ").map_or("", |(_, status)| status);
    let words = found.words();
    let plain = COMPARISONS.replace(&words, "");
    // The evidence quotes the message and the place in the form of each language, so each of its lines is tried as the message.
    let is_of_0_4 = |line: &str| {
        let line = line.split_once(" panicked at '").map_or(line, |(_, message)| message);
        let message = message_words(&AROUND_MESSAGE.replace_all(line, ""));
        PLACE.captures_iter(quoted).any(|place| {
            let rest = old.strip_prefix(&signature(Kind::Crash, &format!("{message} {}", &place[1])));
            rest.is_some_and(|rest| {
                rest.is_empty()
                    || rest.strip_prefix('-').is_some_and(|end| *end == place[2] || plain.ends_with(rest))
            })
        })
    };
    plain != words && plain == old
        || !fatal_line.is_empty() && signature(Kind::Crash, &crash_name("", fatal_line)) == old
        || !output.is_empty()
            && names_of_output(status, output).iter().any(|name| signature(Kind::Crash, name) == old)
        || signature(Kind::Crash, &crash_name(status, last_lines)) == old
        || last_lines.split(" / ").chain([cause]).filter(|line| !line.is_empty()).any(is_of_0_4)
}

/// Releases 0.3.0 and 0.4.0 did not read the log files of a server. They named its end by its output, or else by its status.
fn names_of_output(status: &str, output: &str) -> [String; 2] {
    let lines = output.strip_prefix("ends with: ").unwrap_or("its logs are empty");
    match lines.split_once("; the last message there is: ") {
        Some((lines, cause)) => {
            let (message, place) = cause.rsplit_once(" (at ").unwrap_or((cause, ""));
            let file = place.split(':').next().unwrap_or_default();
            [crash_name(status, lines), format!("{} {file}", message_words(message))]
        }
        None => [crash_name(status, lines), status.into()],
    }
}

/// The violation that release 0.3.0 made of a sentence of this checker.
pub(super) fn of_sentence(checker: &str, sentence: &str) -> Violation {
    let (start, quoted) = sentence.split_once(": ").unwrap_or((sentence, ""));
    let (kind, name) = match checker {
        "crashes" => (Kind::Crash, crash_name(start.rsplit(" with ").next().unwrap_or_default(), quoted)),
        "replicas" => (Kind::Rule, "state".into()),
        "nodes" => (Kind::Liveness, "node does not come back".into()),
        "liveness" | "availability" => (Kind::Liveness, "outage".into()),
        "recovery" => (Kind::Liveness, "no recovery".into()),
        "assertions" => (Kind::Assertions, stable_words(start)),
        _ => (Kind::Checks, stable_words(start)),
    };
    Violation::new(kind, &name, sentence).at(start.split(' ').next().filter(|_| kind == Kind::Crash), None)
}

fn crash_name(status: &str, quoted: &str) -> String {
    let quoted = quoted.split("; before that restart").next().unwrap_or_default();
    // In Java, one exception wraps many different root causes.
    let quoted = quoted.split_once(" / Caused by: ").map_or(quoted, |(_, cause)| cause);
    let lines = Vec::from_iter(quoted.split(" / "));
    if CRASH_WORDS.iter().any(|word| lines[0].contains(word)) {
        // Any thread can meet the same bug.
        let words =
            |line: &&str| with_error(line.split_once(" panicked at ").map_or(line, |(_, place)| place));
        return Vec::from_iter(lines.iter().filter(|line| !line.starts_with("[signal")).take(2).map(words))
            .join(" ");
    }
    match status.starts_with("signal") {
        // The last lines before a signal are whatever the node was doing.
        true => status.to_owned(),
        false => with_error(lines[lines.len() - 1]),
    }
}

/// In a JSON log, one message wraps many different errors.
fn with_error(line: &str) -> String {
    let error = field(line, "msg").and(field(line, "error"));
    Vec::from_iter([line].into_iter().chain(error).map(stable_words)).join(" ")
}

/// The words of a line of a log in release 0.3.0.
fn stable_words(line: &str) -> String {
    first_words(field(line, "msg").unwrap_or(line), 10)
}

/// The words of a message in release 0.4.0.
fn message_words(message: &str) -> String {
    static CHANGING: LazyLock<Regex> = LazyLock::new(|| {
        pattern(concat!(
            r"(?i-u)\b(mon|tues?|wed(nes)?|thu(rs)?|fri|sat(ur)?|sun)(day)?\b",
            r"|(\d+[ /-])?\b(jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)(r?uary|ch|il|e|y|ust|tember|ober|ember)?[ /-]+\d+",
            r"|\d:\d\d[\d.,]* (?-i:[AP]M|UTC|[A-Z]{2,3}T)\b|\b[0-9a-f]{8}[0-9a-f-]*\b|\d ?([nmu]s|[kmg]i?b)\b"
        ))
    });
    first_words(&CHANGING.replace_all(message, "0"), 24)
}

/// Numbers, ids and folders are no words.
fn first_words(text: &str, count: usize) -> String {
    let names = text.split_whitespace().filter_map(|part| part.rsplit('/').next());
    let words = names.flat_map(|name| name.split(|letter: char| !letter.is_alphanumeric()));
    let words = words.filter(|word| word.len() > 1 && word.chars().all(char::is_alphabetic));
    Vec::from_iter(words.take(count)).join(" ")
}

fn pattern(text: &str) -> Regex {
    Regex::new(text).expect("a pattern")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::results::signatures::distinguished;

    fn crash(name: &str, end: &str) -> Violation {
        Violation::new(Kind::Crash, name, format!("n2 exited unexpectedly with exit code 1: {end}"))
    }

    fn known(line: &str, seen: &[Violation]) -> (String, String) {
        let line = Accepted { signature: line.into(), with: <_>::default(), reason: "why".into() };
        let KnownFailures { mut lines, warnings } = known_failures(&[line], &Vec::from_iter(seen));
        (lines.remove(0).signature, warnings.into_values().collect())
    }

    #[test]
    fn a_crash_has_the_names_of_each_release_and_no_other() {
        let thread = Violation::new(
            Kind::Crash,
            "KeyError tick",
            "a thread of n1 died: KeyError: 'alpha' (at kv.py:4); its fatal line is: Exception in thread ticker:",
        );
        for (found, names) in [
            (thread, &["keyerror-alpha-kv-py-tick", "exception-in-thread-ticker"][..]),
            (
                crash("KeyError load_all", r#"KeyError: 'alpha' / File "/a/kv.py", line 4, in load_all"#),
                &["keyerror-alpha-kv-py-load-all", "keyerror-alpha-file-kv-py-line-in-load-all"],
            ),
            (
                crash("explicit panic a.rs step", "thread 'a' panicked at src/a.rs:9:5: / explicit panic"),
                &["explicit-panic-a-rs-9", "rs-explicit-panic"],
            ),
            (
                crash(
                    "assertion failed a.rs lt",
                    "thread 'a' panicked at 'assertion failed: a < b', src/a.rs:9:5",
                ),
                &["assertion-failed-a-rs"],
            ),
            (
                crash("panic no log.go apply", r#"panic: no "lease" / log.go:7"#),
                &["panic-no-lease-log-go-apply"],
            ),
            (
                crash(
                    "IOException Log.java open",
                    r#"Exception in thread "a" java.io.IOException: 'wal' / at a.Log.open(Log.java:7)"#,
                ),
                &["ioexception-wal-log-java-open"],
            ),
            (crash("torn record", "torn record 7; its log ends with: stopping / bye"), &["bye"]),
            (crash("no disk", "FATAL no disk; its output is empty"), &["its-logs-are-empty", "exit-code-1"]),
            (
                crash(
                    "no disk",
                    "FATAL no disk; its output ends with: INFO a.go:7 ready; the last message there is: ready (at a.go:7)",
                ),
                &["info-go-ready", "ready-a-go"],
            ),
        ] {
            for name in names {
                assert!(was_called(&found, &format!("crash/{name}")), "{name}: {found:?}");
                assert!(!was_called(&found, &format!("crash/{name}-other")), "{name}: {found:?}");
                assert!(!was_called(&found, &format!("crash/other-{name}")), "{name}: {found:?}");
            }
        }
    }

    #[test]
    fn other_kinds_have_their_old_names() {
        for (kind, name, evidence, old) in [
            (Kind::History, "total > 100", "", "history/total-100"),
            (Kind::Checks, "sum.sh", "`sum.sh` failed at 1.000 s: 7", "checks/sum-sh-failed-at"),
            (Kind::Liveness, "member does not join", "", "liveness/no-recovery"),
        ] {
            let found = distinguished(Violation::new(kind, name, evidence));
            assert_eq!(known(old, std::slice::from_ref(&found)).0, found.signature());
        }
    }

    #[test]
    fn an_old_line_accepts_one_failure_but_not_two_and_not_beside_one_of_its_own_name() {
        let [one, other, own] = ["one", "other", "bye"].map(|name| crash(name, "bye"));
        let (line, warning) = known("crash/bye", &[one.clone(), one.clone()]);
        assert!(line == "crash/one" && warning.contains("write `crash/one  # why`"), "{warning}");
        let (line, warning) = known("crash/bye", &[one.clone(), other]);
        assert!(line == "crash/bye" && warning.contains("add `crash/other  # why`"), "{warning}");
        assert_eq!(known("crash/bye", &[one, own]), ("crash/bye".into(), String::new()));
    }

    #[test]
    fn a_wrong_signature_accepts_nothing_and_the_warning_has_the_right_one() {
        let lost = [Violation::new(Kind::History, LOST_WRITE, "")];
        let (line, warning) = known("history/stale-read", &lost);
        assert!(
            line == "history/stale-read" && warning.contains("add `history/lost-write  # why`"),
            "{warning}"
        );
        assert_eq!(known("history/g0", &lost).1, "");
        // A comparison looks for the failure of an old run under its right name too.
        let stale = Violation::new(Kind::History, STALE_READ, "");
        assert!(OldName::of(&crate::sample::results(), &stale).is_some_and(|old| old.fits(&lost[0])));
    }

    #[test]
    fn a_crash_is_named_by_its_message_and_its_place() {
        for (end, expected) in [
            (
                "exit code 2: panic: tocommit(71) is out of range / /go/raft@v3/log.go:7",
                "panic tocommit is out of range log go",
            ),
            ("exit code 101: thread 'a' (7) panicked at src/log.rs:9:5: / no entry 7", "log rs no entry"),
            (
                "exit code 1: KeyError: 7 / File \"/ci/9/db.py\", line 4, in load",
                "KeyError File db py line in load",
            ),
            (
                r#"exit code 1: serving / {"ts":"2026","msg":"no WAL","id":"a"}; before that restart, it was killed"#,
                "no WAL",
            ),
            (
                "exit code 1: RuntimeException: no start / Caused by: EOFException / at Log.open(Log.java:7)",
                "EOFException at Log open Log java",
            ),
            (r#"exit code 1: {"msg":"no start","error":"torn record 7","stack":"ma"#, "no start torn record"),
            (r#"exit code 1: {"msg":"no start","error":"IO Error"}"#, "no start IO Error"),
            ("signal 11: sent a vote / got a vote", "signal 11"),
        ] {
            assert_eq!(
                of_sentence("crashes", &format!("n2 exited unexpectedly at a restart, with {end}")).name,
                expected
            );
        }
    }
}
