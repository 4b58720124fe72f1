//! The signatures of a failed run: names that come from its evidence, and stay the same across seeds and nights.
//!
//! Users keep them in their files of known failures. So a change here makes accepted failures new.
//!
//! A signature has only the words of a name. Where that is too little, it ends with the [`Violation::distinction`]: always if the name
//! has signs, and otherwise as soon as a run or a night has two causes with these words.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use regex::Regex;
use serde::{Deserialize, Serialize};

use super::{earlier, names};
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
    /// The same with the [`Violation::distinction`] at its end. A line with this signature always accepts it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exact: Option<String>,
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
    /// A signature that it shares with another cause, or that release 0.4.0 gave it wrongly. A line with that signature does not accept it.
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

impl rafture_checker::summary::Excusable for Symptom {
    fn has_excuse(&self) -> bool {
        self.is_starved
    }
}

impl Symptom {
    /// All that is wrong in a run, causes before their consequences.
    pub fn all(results: &Results, faults: &[FaultSpan]) -> Vec<Symptom> {
        let mut found = Vec::new();
        // A counterexample explains most, and `answer` belongs to it.
        let (drawn, others): (Vec<_>, Vec<_>) =
            results.checkers.iter().partition(|(_, checker)| checker.counterexample.is_some());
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
            let is_same = |known: &&mut Violation| {
                known.signature() == one.signature() && known.distinction == one.distinction
            };
            match first.iter_mut().find(is_same) {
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
                exact: one.exact_signature(),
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
        let mut all = Vec::from_iter(first.into_iter().zip(leaders).map(symptom));
        Symptom::tell_apart(&mut [&mut all]);
        all
    }

    /// Gives different causes in these runs of one build different signatures. A signature that fits several then accepts none.
    pub(super) fn tell_apart(runs: &mut [&mut Vec<Symptom>]) {
        let mut causes = BTreeMap::<String, BTreeSet<String>>::new();
        for one in runs.iter().flat_map(|run| run.iter()) {
            for name in one.earlier.iter().map(String::as_str).chain([one.words()]) {
                causes.entry(name.into()).or_default().insert(one.most_exact().into());
            }
        }
        let is_shared = |name: &str| causes.get(name).is_some_and(|causes| causes.len() > 1);
        for run in runs {
            let mut renamed = BTreeMap::new();
            for one in run.iter_mut() {
                let Some(exact) = one.exact.clone() else { continue };
                let shared = one.earlier.extract_if(.., |name| is_shared(name)).reduce(|first, _| first);
                one.corrected = one.corrected.take().or(shared);
                if is_shared(one.words()) {
                    one.corrected = Some(one.words().into());
                    renamed.entry(std::mem::replace(&mut one.signature, exact.clone())).or_insert(exact);
                }
            }
            for one in run.iter_mut() {
                let leader = one.follows.take().map(|old| renamed.get(&old).cloned().unwrap_or(old));
                one.follows = leader.filter(|leader| *leader != one.signature);
            }
        }
    }

    /// Its signature without the [`Violation::distinction`].
    pub fn words(&self) -> &str {
        self.exact
            .as_ref()
            .and_then(|exact| exact.rsplit_once('-'))
            .map_or(&self.signature, |(words, _)| words)
    }

    /// Its signature with the [`Violation::distinction`], if it has one.
    pub fn most_exact(&self) -> &str {
        self.exact.as_ref().unwrap_or(&self.signature)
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
        let own = if self.has_line { Some(&self.signature) } else { self.exact.as_ref() };
        own.and_then(|own| split(own))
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

/// A violation that is about to be stored, with its [`Violation::distinction`].
pub(crate) fn distinguished(mut found: Violation) -> Violation {
    let words = signature(found.kind, &found.name);
    let is_ours = match found.kind {
        Kind::Start | Kind::Rule | Kind::Liveness => true,
        Kind::History => is_plain(&found.name.to_lowercase()) && names::fixed().contains(&words),
        Kind::Crash | Kind::Assertions | Kind::Checks => false,
    };
    if !is_ours && found.distinction.is_none() {
        // The letter keeps the hash from looking like the number of a line.
        let cause = if found.kind == Kind::Crash { &words } else { &found.name };
        found.distinction = Some(format!("x{:06x}", crc32c::crc32c(cause.as_bytes()) >> 8));
    }
    if found.signature() != words {
        found.earlier_signatures.insert(0, words);
    }
    found
}

/// Whether the words of a name say all of it: it has no signs, and no capital but its first letter.
pub(crate) fn is_plain(name: &str) -> bool {
    static SHAPE: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"^a+(([ _.'-]|[,:] )a+)*\.?$").expect("a pattern"));
    let shape = name.replace(char::is_alphanumeric, "a");
    SHAPE.is_match(&shape) && !name.chars().skip(1).any(char::is_uppercase)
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

    fn symptoms(kind: Kind, names: &[&str]) -> Vec<Symptom> {
        Symptom::each(names.iter().map(|name| distinguished(Violation::new(kind, name, ""))).collect())
    }

    #[test]
    fn names_that_differ_in_more_than_their_words_differ_in_each_run() {
        for pair in [
            ["total > 100", "total < 100"],
            ["total -5", "total 5"],
            ["key A lost", "key a lost"],
            ["余额 ≥ 0", "余额 ≤ 0"],
            ["ไม่", "ไม้"],
            ["lost > write", "lost write"],
            ["✓", "✗"],
        ] {
            for kind in [Kind::History, Kind::Assertions, Kind::Checks] {
                let [one, other] = pair.map(|name| symptoms(kind, &[name]).remove(0));
                assert_ne!(one.signature, other.signature);
                assert_eq!(one.earlier, [signature(kind, pair[0])], "the stored line still matches");
                assert!(symptoms(kind, &pair).iter().all(|one| one.earlier.is_empty()), "{pair:?}");
            }
        }
    }

    #[test]
    fn a_plain_name_keeps_its_signature_until_another_has_the_same_words() {
        for (name, expected) in [("Disk_full.sh", "history/disk-full-sh"), ("G-single", "history/g-single")] {
            assert_eq!(symptoms(Kind::History, &[name, name])[0].signature, expected);
        }
        let [mut one, mut other] = ["a-b.sh", "a_b.sh"].map(|name| symptoms(Kind::Checks, &[name]));
        Symptom::tell_apart(&mut [&mut one, &mut other]);
        assert_ne!(one[0].signature, other[0].signature);
        assert_eq!(one[0].corrected.as_deref(), Some("checks/a-b-sh"));
    }

    #[test]
    fn a_stored_violation_keeps_its_signature() {
        let stored = r#"{"kind": "history", "name": "total > 100", "evidence": ""}"#;
        assert_eq!(serde_json::from_str::<Violation>(stored).expect(stored).signature(), "history/total-100");
    }

    #[test]
    fn a_crash_has_its_line_only_beside_another_of_the_same_name() {
        let at = |line: &str| Violation {
            distinction: Some(line.into()),
            ..Violation::new(Kind::Crash, "step", "")
        };
        let signatures = |lines: &[&str]| {
            Vec::from_iter(
                Symptom::each(lines.iter().map(|line| at(line)).collect())
                    .into_iter()
                    .map(|one| one.signature),
            )
        };
        assert_eq!(signatures(&["120", "120"]), ["crash/step"]);
        assert_eq!(signatures(&["120", "480"]), ["crash/step-120", "crash/step-480"]);
        assert!(Symptom::each(vec![at("123")])[0].has_moved_from("crash/step-120"));
    }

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
