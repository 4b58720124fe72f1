//! The signatures of a failed run: names that come from its evidence, and stay the same across seeds and nights.
//!
//! Users keep them in their files of known failures. So a change here makes accepted failures new.

use serde::{Deserialize, Serialize};

use super::earlier;
use crate::fault::FaultSpan;
use crate::results::Results;
use crate::results::violations::{Kind, Violation};
use crate::wording::capitalized;

const WORDS_MAX: usize = 10;

/// What a night keeps of the violations of one run that have one signature.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Symptom {
    pub signature: String,
    pub sentence: String,
    /// Its other signatures in release 0.3.0.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<String>,
    /// It is a missed time limit, and the machine may be the cause.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_starved: bool,
    /// The name of the checker that has found it. It is empty in the nights of release 0.4.0 and before.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub check: String,
    /// The signature that release 0.4.0 gave it wrongly. A line with that signature does not accept it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub corrected: Option<String>,
}

impl Symptom {
    /// All that is wrong in a run, causes before their consequences.
    pub fn all(results: &Results, faults: &[FaultSpan]) -> Vec<Symptom> {
        let mut found = Vec::new();
        // A counterexample explains most, and `answer` belongs to it.
        let (drawn, others): (Vec<_>, Vec<_>) =
            results.checkers.iter().partition(|(_, checker)| checker.failure().is_some());
        for (name, checker) in drawn.into_iter().chain(others) {
            let own = earlier::found(name, checker, faults).into_iter();
            found.extend(own.map(|one| Violation { check: name.clone(), ..one }));
        }
        if let Some((first, answer)) =
            found.iter_mut().find(|one| one.kind == Kind::History).zip(results.answer.as_ref())
        {
            first.evidence += &format!(". {answer}");
        }
        Symptom::each(found)
    }

    /// One for each signature among these violations.
    pub fn each(mut found: Vec<Violation>) -> Vec<Symptom> {
        found.sort_by_key(|one| (one.excuse.is_some(), one.kind));
        let mut all: Vec<Symptom> = Vec::new();
        for Violation { kind, name, evidence, excuse, earlier_signatures, check, corrected, .. } in found {
            let signature = signature(kind, &name);
            let mut earlier =
                Vec::from_iter(earlier_signatures.into_iter().filter(|other| *other != signature));
            match all.iter_mut().find(|known| known.signature == signature) {
                Some(known) => known.earlier.append(&mut earlier),
                None => all.push(Symptom {
                    corrected: corrected.filter(|other| *other != signature),
                    check,
                    signature,
                    sentence: capitalized(&evidence),
                    earlier,
                    is_starved: excuse.is_some(),
                }),
            }
        }
        all
    }

    /// Whether it is of this kind.
    pub fn is(&self, kind: Kind) -> bool {
        self.signature.starts_with(&prefix(kind))
    }

    /// The same as [`Symptom::is`] with [`Kind::Crash`].
    pub fn is_crash(&self) -> bool {
        self.is(Kind::Crash)
    }

    /// The same as [`Symptom::is`] with [`Kind::Liveness`].
    pub fn is_of_liveness(&self) -> bool {
        self.is(Kind::Liveness)
    }
}

pub(crate) fn signature(kind: Kind, name: &str) -> String {
    let words = name.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty());
    let name = Vec::from_iter(words).join("-").to_lowercase();
    prefix(kind) + if name.is_empty() { "unnamed" } else { &name }
}

fn prefix(kind: Kind) -> String {
    format!("{kind:?}/").to_lowercase()
}

/// A text field of a JSON log line. The line may be truncated, so a parser would refuse it.
pub(super) fn field<'a>(line: &'a str, name: &str) -> Option<&'a str> {
    line.split_once(&format!(r#""{name}":""#))?.1.split('"').next()
}

/// The first words of a line of a log, without times, numbers, ids and folders.
pub(super) fn stable_words(line: &str) -> String {
    let message = field(line, "msg").unwrap_or(line);
    let names = message.split_whitespace().filter_map(|part| part.rsplit('/').next());
    let words = names.flat_map(|name| name.split(|letter: char| !letter.is_alphanumeric()));
    let words = words.filter(|word| word.len() > 1 && word.chars().all(char::is_alphabetic));
    Vec::from_iter(words.take(WORDS_MAX)).join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sample;

    #[test]
    fn in_a_run_of_an_older_release_a_restart_between_the_write_and_the_read_makes_a_lost_write() {
        let results = sample::invalid_results();
        let read_ns = results.failures()[0].1.operations[2].invoked_ns;
        let signature = |kind: &str, at_ns: u64| {
            let time = Some(at_ns);
            let fault = FaultSpan {
                kind: kind.into(),
                planned_ns: at_ns,
                applied_ns: time,
                proven_ns: time,
                ..FaultSpan::default()
            };
            Symptom::all(&results, &[fault]).remove(0).signature
        };
        assert_eq!(signature("power-loss", read_ns - 1), "history/lost-write");
        assert_eq!(signature("power-loss", 1), "history/stale-read");
        assert_eq!(signature("partition", read_ns - 1), "history/stale-read");
    }
}
