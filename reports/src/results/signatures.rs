//! The signatures of a failed run: names that come from its evidence, and stay the same across seeds and nights.
//!
//! Users keep them in their files of known failures. So a change here makes accepted failures new, unless `migrate` learns the old name.
//!
//! A signature has only the words of a name. Where that is too little, it ends with the [`Violation::distinction`]: always if the name
//! has signs, and otherwise as soon as a run or a night has two causes with these words.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use rafture_checker::sorting::SharedSort;
use regex::Regex;

use super::Results;
use super::violations::{Kind, Violation};
use crate::campaign::names;
use crate::timeline::{Timeline, order};

impl Results {
    /// All that is wrong in the run: one violation for each signature, causes before their consequences.
    pub fn violations(&self) -> Vec<Violation> {
        let mut found = Vec::new();
        // A counterexample explains most, and `answer` belongs to it.
        let (drawn, others): (Vec<_>, Vec<_>) =
            self.checkers.iter().partition(|(_, checker)| checker.counterexample.is_some());
        for (name, checker) in drawn.into_iter().chain(others) {
            found.extend(checker.found.iter().cloned().map(|one| Violation { check: name.clone(), ..one }));
        }
        if let Some((first, answer)) =
            found.iter_mut().find(|one| one.kind == Kind::History).zip(self.answer.as_ref())
        {
            first.evidence += &format!(". {answer}");
        }
        Violation::distinct(found)
    }

    /// The timeline of the violation that leads in the run, if it has anything to tell.
    pub(crate) fn leading_timeline(&self) -> Option<Timeline> {
        let mut leading = self.violations().into_iter().filter(|one| one.follows.is_none());
        leading.find_map(|one| one.story).filter(Timeline::has_content)
    }
}

impl Violation {
    /// The name under which users accept it.
    pub fn signature(&self) -> String {
        let has_signs = || self.distinction.is_some() && self.kind != Kind::Crash && !is_plain(&self.name);
        if self.is_exact || has_signs() { self.most_exact() } else { self.words() }
    }

    /// Its signature without the [`Violation::distinction`].
    pub fn words(&self) -> String {
        signature(self.kind, &self.name)
    }

    /// Its signature with the [`Violation::distinction`], if it has one. No other cause has this signature.
    pub fn most_exact(&self) -> String {
        self.distinction.iter().fold(self.words(), |words, ending| format!("{words}-{ending}"))
    }

    /// Whether a user who writes this signature means it.
    pub fn has_signature(&self, signature: &str) -> bool {
        self.most_exact() == signature || self.signature() == signature
    }

    /// Whether this signature differs from its own only in the number of the line.
    pub fn has_moved_from(&self, signature: &str) -> bool {
        let split =
            |signature| str::rsplit_once(signature, '-').filter(|(_, line)| line.parse::<u32>().is_ok());
        let own = if self.has_line { self.signature() } else { self.most_exact() };
        (self.has_line || self.distinction.is_some())
            && split(&own).zip(split(signature)).is_some_and(|(own, other)| own.0 == other.0 && own != other)
    }

    /// The first of these violations of one run for each signature, each with the one that it [follows](Violation::follows).
    pub fn distinct(mut found: Vec<Violation>) -> Vec<Violation> {
        found.order_by_key(|one| (one.excuse.is_some(), one.kind));
        let mut first = Vec::<Violation>::new();
        for one in found {
            match first.iter_mut().find(|known| known.most_exact() == one.most_exact()) {
                Some(known) => known.time_ns = known.time_ns.into_iter().chain(one.time_ns).min(),
                None => first.push(one),
            }
        }
        for (place, leader) in order::leaders(&first).into_iter().enumerate() {
            let Some(leader) = leader.map(|leader| &first[leader]) else { continue };
            // A crash has its own message and place, which must stay in view.
            let could_lead = leader.kind != Kind::Crash && order::can_lead(&first[place], leader);
            (first[place].follows, first[place].could_lead) = (Some(leader.signature()), could_lead);
        }
        Violation::tell_apart(&mut [&mut first]);
        first
    }

    /// Gives different causes in these runs of one build different signatures. A signature that fits several then accepts none.
    pub fn tell_apart(runs: &mut [&mut Vec<Violation>]) {
        let mut causes = BTreeMap::<String, BTreeSet<String>>::new();
        for one in runs.iter().flat_map(|run| run.iter()) {
            causes.entry(one.words()).or_default().insert(one.most_exact());
        }
        for run in runs {
            let mut renamed = BTreeMap::new();
            for one in
                run.iter_mut().filter(|one| one.distinction.is_some() && causes[&one.words()].len() > 1)
            {
                renamed.entry(one.signature()).or_insert_with(|| one.most_exact());
                one.is_exact = true;
            }
            for one in run.iter_mut() {
                let leader = one.follows.take().map(|old| renamed.get(&old).cloned().unwrap_or(old));
                one.follows = leader.filter(|leader| *leader != one.signature());
            }
        }
    }
}

pub(crate) fn signature(kind: Kind, name: &str) -> String {
    let words = name.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty());
    let name = Vec::from_iter(words).join("-").to_lowercase();
    format!("{kind:?}/").to_lowercase() + if name.is_empty() { "unnamed" } else { &name }
}

/// A violation that is about to be stored, with its [`Violation::distinction`].
pub(crate) fn distinguished(mut found: Violation) -> Violation {
    let words = found.words();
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
    found
}

/// Whether the words of a name say all of it: it has no signs, and no capital but its first letter.
fn is_plain(name: &str) -> bool {
    static SHAPE: LazyLock<Regex> =
        LazyLock::new(|| Regex::new(r"^a+(([ _.'-]|[,:] )a+)*\.?$").expect("a pattern"));
    let shape = name.replace(char::is_alphanumeric, "a");
    SHAPE.is_match(&shape) && !name.chars().skip(1).any(char::is_uppercase)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(kind: Kind, names: &[&str]) -> Vec<Violation> {
        Violation::distinct(names.iter().map(|name| distinguished(Violation::new(kind, name, ""))).collect())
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
                let [one, other] = pair.map(|name| run(kind, &[name]).remove(0));
                assert_ne!(one.signature(), other.signature());
                assert!(!one.has_signature(&other.words()), "{pair:?}");
            }
        }
    }

    #[test]
    fn a_plain_name_keeps_its_signature_until_another_has_the_same_words() {
        for (name, expected) in [("Disk_full.sh", "history/disk-full-sh"), ("G-single", "history/g-single")] {
            assert_eq!(run(Kind::History, &[name, name])[0].signature(), expected);
        }
        let [mut one, mut other] = ["a-b.sh", "a_b.sh"].map(|name| run(Kind::Checks, &[name]));
        Violation::tell_apart(&mut [&mut one, &mut other]);
        assert_ne!(one[0].signature(), other[0].signature());
        assert!(one[0].words() == "checks/a-b-sh" && !one[0].has_signature("checks/a-b-sh"));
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
            let all = Violation::distinct(lines.iter().map(|line| at(line)).collect());
            Vec::from_iter(all.iter().map(Violation::signature))
        };
        assert_eq!(signatures(&["120", "120"]), ["crash/step"]);
        assert_eq!(signatures(&["120", "480"]), ["crash/step-120", "crash/step-480"]);
        assert!(at("123").has_moved_from("crash/step-120"));
    }
}
