//! What speaks against the new build, whatever the answer to the question is. Each objection is a sentence.
//!
//! A regression is proved, and gives `worse`. A doubt only keeps the build from passing, so it adds nothing to the error rate.

use std::collections::BTreeSet;

use rafture_reports::comparison::{Duel, Role, Share, Side, Sighting};
use rafture_reports::counted;

use super::Evidence;

impl Evidence {
    /// Another violation that the new build has more often, or a lower share of operations that succeed.
    pub(super) fn regression(&self) -> Option<String> {
        let violation = self.charges.violations.iter().find(|(_, duel)| duel.is_proved());
        violation
            .map(|(signature, duel)| format!("{} {}", had(signature, duel), self.hint(signature)))
            .or_else(|| self.shares.find(Share::is_worse))
    }

    /// The same with too little evidence, or runs that prove nothing mainly with the new build.
    pub(super) fn doubt(&self) -> Option<String> {
        let share = || Some(self.shares.find(Share::is_suspect)? + ", but that may be chance");
        let obstacles = || {
            let duel @ Duel { old, new, .. } = &self.charges.obstacles;
            let runs = counted(new.runs, "run");
            duel.is_suspect().then(|| {
                format!(
                    "{} of {runs} of the new build proved nothing, but only {} of the old one",
                    new.failed, old.failed
                )
            })
        };
        self.doubtful_violation().or_else(share).or_else(obstacles)
    }

    /// One that only the new build has shown, or that it seems to have more often.
    pub(super) fn doubtful_violation(&self) -> Option<String> {
        self.open_violations().find_map(|Sighting { signature, runs, .. }| {
            let (hint, runs) = (self.hint(signature), counted(*runs, "run"));
            if self.has_shown(Side::Old, signature) {
                let duel = self.charges.violations.get(signature).filter(|duel| duel.is_suspect())?;
                Some(format!("{}, but that may be chance {hint}", had(signature, duel)))
            } else if self.is_alone() {
                Some(format!("this build had another violation in {runs}: `{signature}` {hint}"))
            } else {
                Some(format!("only the new build had `{signature}`, but {runs} with it may be chance {hint}"))
            }
        })
    }

    /// One that has kept most runs of the new build from counting.
    pub(super) fn hindering_violation(&self) -> Option<String> {
        let Sighting { signature, runs, .. } =
            self.open_violations().find(|one| one.runs > self.new.repeats.runs)?;
        let (hint, runs) = (self.hint(signature), counted(*runs, "run"));
        Some(format!("both builds had `{signature}`, so {runs} of the new one did not count {hint}"))
    }

    /// The end of a sentence that names them. It is empty if the new build had none.
    pub(super) fn other_violations(&self) -> String {
        let all = BTreeSet::from_iter(self.open_violations().map(|one| &*one.signature));
        let (shared, own): (Vec<_>, Vec<_>) = all.into_iter().partition(|one| self.has_shown(Side::Old, one));
        [("both builds", shared), ("the new build", own)]
            .into_iter()
            .filter(|(_, signatures)| !signatures.is_empty())
            .fold(String::new(), |text, (who, signatures)| {
                format!("{text}; {who} also had `{}`", signatures.join("`, `"))
            })
    }

    pub(super) fn has_shown(&self, side: Side, signature: &str) -> bool {
        self.violations.iter().any(|one| one.side == side && one.signature == signature)
            || side == Side::Old && self.reference.signatures.contains(signature)
    }

    fn open_violations(&self) -> impl Iterator<Item = &Sighting> {
        self.violations
            .iter()
            .filter(|one| one.side == Side::New && one.role == Role::Open && !one.is_starved)
    }

    fn hint(&self, signature: &str) -> String {
        let (flag, file) = match &self.known {
            Some(file) => (format!(" --known {file}"), &**file),
            None => (String::new(), "known-failures.txt"),
        };
        format!(
            "(hint: to accept it, `rafture campaign accept {signature} --reason WHY{flag}` adds the line `{signature}  # WHY` to {file})"
        )
    }
}

fn had(signature: &str, Duel { old, new, .. }: &Duel) -> String {
    let runs = counted(new.runs, "run");
    format!("the new build had `{signature}` in {} of {runs}, the old one in {}", new.failed, old.failed)
}
