//! The signatures of a failed run: names that come from its evidence, and stay the same across seeds and nights.
//!
//! Users keep them in their files of known failures. So a change here makes accepted failures new.

use serde::{Deserialize, Serialize};

use super::earlier;
use crate::fault::FaultSpan;
use crate::results::Results;
use crate::results::violations::{Kind, Violation};
use crate::story::{Story, order};
use crate::wording::capitalized;

const WORDS_MAX: usize = 10;

/// What a night keeps of the violations of one run that have one signature.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Symptom {
    pub signature: String,
    pub sentence: String,
    /// Its other signatures in earlier releases.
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
    /// The signature of the violation that came first in its run, if it can follow from that one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub follows: Option<String>,
    /// Whether that one could as well follow from this one, so that only the times have decided.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub could_lead: bool,
    /// See [`Violation::has_line`].
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub has_line: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub story: Option<Story>,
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
        let mut first = Vec::<Violation>::new();
        for mut one in found {
            match first.iter_mut().find(|known| known.signature() == one.signature()) {
                Some(known) => {
                    known.earlier_signatures.append(&mut one.earlier_signatures);
                    known.time_ns = known.time_ns.into_iter().chain(one.time_ns).min();
                }
                None => first.push(one),
            }
        }
        let leaders = order::leaders(&first).into_iter().zip(&first).map(|(place, one)| {
            let leader = &first[place?];
            // A crash has its own message and place, which must stay in view.
            Some((leader.signature(), leader.kind != Kind::Crash && order::can_lead(one, leader)))
        });
        let leaders = Vec::from_iter(leaders);
        let symptom = |(one, leader): (Violation, Option<(String, bool)>)| {
            let signature = one.signature();
            Symptom {
                corrected: one.corrected.filter(|other| *other != signature),
                earlier: one.earlier_signatures.into_iter().filter(|other| *other != signature).collect(),
                check: one.check,
                signature,
                sentence: capitalized(&one.evidence),
                is_starved: one.excuse.is_some(),
                could_lead: leader.as_ref().is_some_and(|(_, could_lead)| *could_lead),
                follows: leader.map(|(signature, _)| signature),
                has_line: one.has_line,
                story: one.story,
            }
        };
        first.into_iter().zip(leaders).map(symptom).collect()
    }

    /// The story of the violation that leads in a run, if it has anything to tell.
    pub(crate) fn leading_story(results: &Results) -> Option<Story> {
        let all = Symptom::all(results, &[]).into_iter();
        all.filter(|one| one.follows.is_none()).find_map(|one| one.story).filter(Story::has_content)
    }

    /// Whether this signature differs from its own only in the number of the line.
    pub fn has_moved_from(&self, signature: &str) -> bool {
        let split =
            |signature| str::rsplit_once(signature, '-').filter(|(_, line)| line.parse::<u32>().is_ok());
        self.has_line
            && split(&self.signature)
                .zip(split(signature))
                .is_some_and(|(own, other)| own.0 == other.0 && own != other)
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
pub(crate) fn field<'a>(line: &'a str, name: &str) -> Option<&'a str> {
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
