//! Which failures of a night get an entry of their own. Each other one stands below one of them.

use std::collections::{BTreeMap, BTreeSet};

use rafture_checker::sorting::SharedSort;
use rafture_reports::results::violations::Violation;

use crate::batch::triage::{Triage, Triaged};

/// The system and the signature of each failure with an entry of its own.
pub(super) struct Causes<'n>(BTreeSet<(&'n str, String)>);

impl<'n> Causes<'n> {
    /// A failure that leads in a run is one of them, unless a more frequent one in that run could as well have come first.
    pub(super) fn of(runs: &[Triaged<'n>]) -> Causes<'n> {
        let mut leaders = BTreeMap::<_, Vec<_>>::new();
        for run in runs {
            for one in run.with(Triage::Failure).filter(|one| run.cause_of(one).is_none()) {
                leaders.entry((without_version(&run.entry.system), one.signature())).or_default().push(run);
            }
        }
        let mut leaders = Vec::from_iter(leaders);
        leaders.order_by_key(|(_, runs)| std::cmp::Reverse(runs.len()));
        let mut causes = Causes(BTreeSet::new());
        for (leader, runs) in leaders {
            if runs.iter().any(|run| causes.in_place_of(run, &leader.1).is_none()) {
                causes.0.insert(leader);
            }
        }
        causes
    }

    /// The signature below which a failure with these runs is shown, if it has no entry of its own.
    pub(super) fn above(&self, runs: &[&Triaged<'n>], signature: &str) -> Option<String> {
        let mut counts = BTreeMap::<String, usize>::new();
        for run in runs.iter().filter(|run| !self.has(run, signature)) {
            let own = run.with(Triage::Failure).find(|one| one.signature() == signature)?;
            let leader = run.cause_of(own).unwrap_or(own).signature();
            let cause = if self.has(run, &leader) { leader } else { self.in_place_of(run, &leader)? };
            *counts.entry(cause).or_default() += 1;
        }
        counts.into_iter().max_by_key(|(_, count)| *count).map(|(signature, _)| signature)
    }

    fn has(&self, run: &Triaged<'n>, signature: &str) -> bool {
        self.0.contains(&(without_version(&run.entry.system), signature.into()))
    }

    /// One of them that came after `leader` in this run, and from which `leader` can follow.
    fn in_place_of(&self, run: &Triaged<'n>, leader: &str) -> Option<String> {
        let later =
            run.with(Triage::Failure).filter(|one| one.could_lead && one.follows.as_deref() == Some(leader));
        later.map(Violation::signature).find(|signature| self.has(run, signature))
    }
}

/// A new version keeps the failures of the old one.
pub(super) fn without_version(system: &str) -> &str {
    system.split('@').next().unwrap_or_default()
}
