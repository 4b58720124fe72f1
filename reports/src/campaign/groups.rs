//! The runs of a night that are not valid, in the groups that its summaries list.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use rafture_checker::sorting::SharedSort;
use rafture_checker::verdict::Verdict;

use super::failures::{FailureGroup, Remembered, Status};
use super::{Entry, Night, Remainder, is_conclusive};
use crate::timeline::Timeline;

/// Runs with the same signature, or with the same label if they have none.
pub(crate) struct Group<'a> {
    pub(crate) title: String,
    pub(crate) entries: Vec<&'a Entry>,
    pub(crate) verdict: Verdict,
    pub(crate) status: Option<Status>,
    /// Otherwise these runs prove nothing.
    pub(crate) is_failure: bool,
    pub(crate) sentence: &'a str,
    pub(crate) command: &'a str,
    pub(crate) notes: Vec<String>,
    /// What the user can do with it, each with a command.
    pub(crate) steps: Vec<String>,
    pub(crate) story: Option<&'a Timeline>,
    /// Lines of the logs, each after a sentence that counts it.
    pub(crate) quotes: Vec<(String, &'a str)>,
    /// The failures that have only come after this one.
    pub(crate) consequences: Vec<Group<'a>>,
}

impl<'a> Group<'a> {
    /// One of runs that prove nothing, with the sentence and the command of the first.
    fn of(title: String, entries: Vec<&'a Entry>) -> Group<'a> {
        let Entry { verdict, sentence, command, .. } = entries[0];
        let (status, is_failure, notes, steps, story, quotes, consequences) = Default::default();
        Group {
            title,
            verdict: *verdict,
            sentence,
            command,
            entries,
            status,
            is_failure,
            notes,
            steps,
            story,
            quotes,
            consequences,
        }
    }

    pub(super) fn all_notes(&self) -> impl Iterator<Item = &String> {
        self.notes.iter().chain(&self.steps)
    }

    /// `None` if the night has none of its runs.
    fn of_failure(failure: &'a FailureGroup, by_cell: &BTreeMap<usize, &'a Entry>) -> Option<Group<'a>> {
        let entries = Vec::from_iter(failure.cells.iter().filter_map(|cell| by_cell.get(cell).copied()));
        (!entries.is_empty()).then(|| Group {
            status: Some(failure.status),
            verdict: Verdict::Invalid,
            is_failure: true,
            sentence: &failure.sentence,
            command: &failure.command,
            notes: failure.notes(),
            steps: failure.steps(),
            story: failure.story.as_ref().filter(|story| story.has_content()),
            quotes: failure.circumstances.quotes(failure.runs),
            ..Group::of(format!("{} ({})", failure.signature, failure.system), entries)
        })
    }
}

impl Night {
    /// The failures by signature, and then the other runs that are not valid.
    pub(crate) fn groups(&self) -> Vec<Group<'_>> {
        let by_cell = BTreeMap::from_iter(self.entries.iter().map(|entry| (entry.cell, entry)));
        let group = |failure| Group::of_failure(failure, &by_cell);
        let failures = self.failures.iter().filter(|failure| failure.follows.is_none()).filter_map(|cause| {
            let consequences =
                self.failures.iter().filter(|other| other.stands_below(cause)).filter_map(group);
            Some(Group { consequences: consequences.collect(), ..group(cause)? })
        });
        failures.chain(self.unproved_groups()).chain(self.unsigned_groups()).collect()
    }

    /// The runs that prove nothing once their accepted violations are left out, by their verdict. The worst comes first.
    pub(super) fn unproved_groups(&self) -> Vec<Group<'_>> {
        let mut groups = BTreeMap::new();
        for entry in &self.entries {
            let rest = self.remainders.get(&entry.cell).filter(|rest| !is_conclusive(rest.verdict));
            let Some(Remainder { verdict, sentence }) = rest else { continue };
            let title =
                format!("inconclusive apart from an accepted or refuted violation ({})", entry.system);
            groups
                .entry(*verdict)
                .and_modify(|group: &mut Group<'_>| group.entries.push(entry))
                .or_insert_with(|| Group { verdict: *verdict, sentence, ..Group::of(title, vec![entry]) });
        }
        groups.into_values().rev().collect()
    }

    /// The runs that are not valid, and belong to no failure.
    pub(super) fn unsigned(&self) -> impl Iterator<Item = &Entry> {
        let signed = BTreeSet::from_iter(self.failures.iter().flat_map(|failure| &failure.cells));
        self.entries.iter().filter(move |entry| {
            entry.verdict != Verdict::Valid
                && !signed.contains(&entry.cell)
                && !self.remainders.contains_key(&entry.cell)
        })
    }

    /// The worst verdicts come first, then the most frequent causes.
    fn unsigned_groups(&self) -> Vec<Group<'_>> {
        let mut groups: BTreeMap<_, Vec<&Entry>> = BTreeMap::new();
        self.unsigned()
            .for_each(|entry| groups.entry((entry.cause(), entry.verdict)).or_default().push(entry));
        let before = self.before.as_ref().filter(|_| !self.setup.is_exploring);
        let mut groups = Vec::from_iter(groups.into_iter().map(|((cause, verdict), entries)| {
            let status =
                before.map(|before| if before.causes.contains(&cause) { Status::Seen } else { Status::New });
            let title = match verdict {
                // The label has lost the numbers and the end of its sentence.
                Verdict::Harness => format!("the test did not work ({})", entries[0].system),
                _ => cause,
            };
            Group { is_failure: is_conclusive(verdict), status, ..Group::of(title, entries) }
        }));
        groups.order_by_key(|group| (Reverse(group.verdict), Reverse(group.entries.len())));
        groups
    }

    /// One line for each earlier failure that this night lacks.
    pub(super) fn gone(&self) -> Vec<String> {
        if let Some(before) =
            self.before.as_ref().filter(|_| self.remembered.is_empty() && !self.setup.is_exploring)
        {
            let tonight = BTreeSet::from_iter(self.unsigned().map(Entry::cause));
            let gone = before.causes.difference(&tonight);
            return gone.map(|cause| format!("not seen since {}: {cause}", before.night)).collect();
        }
        self.remembered.iter().filter(|old| old.nights_without > 0).map(Remembered::absence).collect()
    }
}
