//! What a leader may count: votes and entries that are on disk.
//!
//! Writes are opaque, but the simulator knows when they end. What a node's status gained in a step with a write is not on its disk until
//! that write is done, unless the step also reports the end of an earlier write.
//! All the rest is taken to be on disk. That may be too much, and then a check misses a bug. It is never too little.

use std::collections::{BTreeMap, VecDeque};

use rafture_adaptor::{NodeId, Progress, Role, Status};

use super::{Transition, leads, term_at};
use crate::node_set::{NODES_MAX, NodeSet, id};
use crate::switch::Switch;
use crate::violation::{Variant, Violation};

#[derive(Default)]
pub(crate) struct Quorums {
    /// The initial members.
    initial: NodeSet,
    /// For each node and each of its steps with unfinished writes: what it had before that step.
    before_writes: [VecDeque<Stored<Vec<u64>>>; NODES_MAX],
    /// The nodes that have voted for each candidate of each term.
    votes: BTreeMap<(u64, NodeId), NodeSet>,
    /// The first leader of each term.
    leaders: BTreeMap<u64, usize>,
    /// With threads, one step may handle several requests. Its status then shows only the last vote.
    has_threads: bool,
    /// The voters of each node before its last change. One thread may have counted with them before another one shows the result.
    earlier_voters: [Option<(NodeSet, NodeSet)>; NODES_MAX],
}

/// The writes of a step.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Wrote {
    Nothing,
    /// They are not done yet.
    Begun,
    /// At least one is done, and so are all of earlier steps.
    Synced,
}

/// The parts of a status that belong on disk.
struct Stored<Terms> {
    term: Option<u64>,
    vote: Option<NodeId>,
    last: Option<u64>,
    terms: Terms,
}

/// Returns what is on the disk of a node.
type Disks<'a> = dyn Fn(usize) -> Stored<&'a [u64]> + 'a;

impl Stored<Vec<u64>> {
    fn of(status: &Status) -> Self {
        Stored { term: status.term, vote: status.vote, last: status.last, terms: status.terms.clone() }
    }

    /// Takes over what a step without a write has changed. It may show an earlier write only now, such as that of a snapshot.
    fn gain(&mut self, before: &Status, after: &Status) {
        if (before.term, before.vote) != (after.term, after.vote) {
            (self.term, self.vote) = (after.term, after.vote);
        }
        // A compaction shortens `terms` and changes no entry.
        let is_replaced = before.terms.last().zip(after.terms.last()).is_some_and(|(then, now)| then != now);
        if before.last != after.last || is_replaced {
            *self = Stored::of(after);
        }
    }
}

impl Stored<&[u64]> {
    /// Whether it has the entry that a leader has at `index`, as far as the terms say.
    fn has_entry(&self, leader: &Status, index: u64) -> bool {
        let terms = term_at(self.last, self.terms, index).zip(term_at(leader.last, &leader.terms, index));
        self.last >= Some(index) && terms.is_none_or(|(own, wanted)| own == wanted)
    }
}

impl Quorums {
    pub(super) fn new(initial: NodeSet, has_threads: bool) -> Quorums {
        Quorums { initial, has_threads, ..Quorums::default() }
    }

    /// Notes the writes of a step of a running node, whose status went from `before` to `after`.
    pub(crate) fn wrote(&mut self, node: usize, wrote: Wrote, before: &Status, after: &Status) {
        match wrote {
            Wrote::Nothing => self.before_writes[node].iter_mut().for_each(|disk| disk.gain(before, after)),
            Wrote::Begun => self.before_writes[node].push_back(Stored::of(before)),
            Wrote::Synced => self.before_writes[node].clear(),
        }
    }

    /// The writes of a node are done, except those of its last `steps_left` steps with writes.
    pub(crate) fn synced(&mut self, node: usize, steps_left: usize) {
        let steps = &mut self.before_writes[node];
        steps.drain(..steps.len().saturating_sub(steps_left));
    }

    /// A node has crashed in the middle of a step. If a write was done before that, it may have sent what the whole step promises.
    pub(crate) fn interrupted(&mut self, node: usize, wrote: Wrote, after: &Status) {
        self.note_vote(node, after);
        self.note_leader(node, after);
        if wrote == Wrote::Synced {
            self.before_writes[node] = [Stored::of(after)].into();
        }
    }

    pub(super) fn has_unsynced(&self, node: usize) -> bool {
        !self.before_writes[node].is_empty()
    }

    /// The voters of a node, and those of the old configuration during joint consensus.
    pub(crate) fn voters(&self, status: &Status) -> (NodeSet, NodeSet) {
        let voters = NodeSet::of_ids(&status.voters);
        (if voters.is_empty() { self.initial } else { voters }, NodeSet::of_ids(&status.old_voters))
    }

    pub(super) fn step(
        &mut self,
        step: &Transition<'_>,
        statuses: &[Status],
        committed: u64,
        found: &mut Vec<Violation>,
    ) {
        let Transition { node, before, after, .. } = *step;
        if (before.term, before.vote) != (after.term, after.vote) {
            self.note_vote(node, after);
        }
        self.earlier_voters[node].take_if(|_| !step.stays_leader());
        if !leads(after) {
            return;
        }
        // Some libraries resume a leadership after a restart. The voters may have changed since its election.
        let resumes = step.becomes_leader()
            && before.role != Some(Role::Candidate)
            && after.term.and_then(|term| self.leader_of(term)) == Some(node);
        if step.becomes_leader() {
            self.note_leader(node, after);
        }
        let disk = |other: usize| self.disk(other, if other == node { after } else { &statuses[other] });
        if step.becomes_leader() {
            found.extend(self.check_votes(step, &disk).filter(|_| !resumes));
        } else if let Some(commit) = after.commit.filter(|&commit| commit > committed) {
            found.extend(self.check_commit(step, commit, &disk));
            found.extend(self.check_own_term(step, commit, &disk));
        }
        if before.followers != after.followers {
            let others = after.followers.iter().filter(|follower| follower.node != id(node));
            others.for_each(|follower| {
                check_progress(step, follower, &disk(follower.node as usize - 1), found);
            });
        }
        if self.has_threads && step.stays_leader() && step.changes_members() {
            self.earlier_voters[node] = Some(self.voters(before));
        }
    }

    /// What the disk of a node has: its status before its oldest unfinished write, or else its present `status`.
    fn disk<'a>(&'a self, node: usize, status: &'a Status) -> Stored<&'a [u64]> {
        match self.before_writes[node].front() {
            Some(&Stored { term, vote, last, ref terms }) => Stored { term, vote, last, terms },
            None => Stored { term: status.term, vote: status.vote, last: status.last, terms: &status.terms },
        }
    }

    fn note_vote(&mut self, node: usize, status: &Status) {
        if let Some(ballot) = status.term.zip(status.vote) {
            let voters = self.votes.entry(ballot).or_default();
            *voters = *voters | NodeSet::only(node);
        }
    }

    fn note_leader(&mut self, node: usize, status: &Status) {
        if let Some(term) = status.term.filter(|_| leads(status)) {
            self.leaders.entry(term).or_insert(node);
        }
    }

    /// The node that has won this term.
    pub(super) fn leader_of(&self, term: u64) -> Option<usize> {
        self.leaders.get(&term).copied()
    }

    /// A step may change the members after it has counted, or before.
    fn is_quorum(&self, step: &Transition<'_>, nodes: NodeSet) -> bool {
        let both = [step.before, step.after].map(|status| self.voters(status));
        // The only voter commits without a message. So one step can remove the others, commit that, and add a new one.
        let was_alone =
            both[0].0 & both[1].0 == step.name() && step.after.last > step.before.last.map(|last| last + 1);
        both.iter()
            .chain(&was_alone.then_some((step.name(), NodeSet::NONE)))
            .chain(&self.earlier_voters[step.node])
            .any(|&(new, old)| nodes.is_majority_of(new) && nodes.is_majority_of(old))
    }

    fn all_voters(&self, step: &Transition<'_>) -> NodeSet {
        let (new, old) = self.voters(step.after);
        new | old
    }

    fn check_votes(&self, step: &Transition<'_>, disk: &Disks<'_>) -> Option<Violation> {
        let (term, vote) = (step.after.term?, step.after.vote.filter(|&vote| vote == id(step.node))?);
        let is_stored = |&voter: &usize| {
            let disk = disk(voter);
            voter == step.node || disk.term > Some(term) || (disk.term, disk.vote) == (Some(term), Some(vote))
        };
        let voted =
            if self.has_threads { NodeSet::first(NODES_MAX) } else { *self.votes.get(&(term, vote))? };
        let stored: NodeSet = voted.iter().filter(is_stored).collect();
        (!self.is_quorum(step, stored)).then(|| {
            let (leader, voters) = (step.name(), self.all_voters(step));
            let sentence =
                format!("{leader} became the leader of term {term}, but of the voters {voters} only {} had that vote on disk", stored & voters);
            Violation::new(Switch::Quorum, "votes", voters | leader, sentence)
        })
    }

    fn check_commit(&self, step: &Transition<'_>, commit: u64, disk: &Disks<'_>) -> Option<Violation> {
        step.after.last?;
        let holders = holders(step, commit, disk);
        (!self.is_quorum(step, holders)).then(|| {
            let (leader, voters) = (step.name(), self.all_voters(step));
            let stored = holders & voters;
            let who = if stored.is_empty() { "none".to_owned() } else { format!("only {stored}") };
            let sentence =
                format!("{leader} committed entry {commit}, but of the voters {voters} {who} had it on disk");
            Violation::new(Switch::Quorum, "entries", voters | leader, sentence)
        })
    }

    fn check_own_term(&self, step: &Transition<'_>, commit: u64, disk: &Disks<'_>) -> Option<Violation> {
        let Status { term, last, ref terms, .. } = *step.after;
        let entry_term = term_at(last, terms, commit).filter(|&entry_term| Some(entry_term) != term)?;
        let sentence = format!(
            "{}, the leader of term {}, committed entry {commit} of term {entry_term} without a later entry of its own term",
            step.name(),
            term?
        );
        // No node without the entry can win an election if all voters have it, or if a quorum has an entry of this term after it.
        let first_own = (commit..=last?).find(|&index| term_at(last, terms, index) == term);
        let is_safe = (self.all_voters(step) - step.name() - holders(step, commit, disk)).is_empty()
            || first_own.is_some_and(|index| self.is_quorum(step, holders(step, index, disk)));
        let violation = Violation::new(Switch::OwnTerm, "", step.name(), sentence);
        Some(violation.legal_as(is_safe.then_some(Variant::SafeOldEntry)))
    }
}

/// The nodes whose disks have the entry that the leader of this step has at `index`.
fn holders(step: &Transition<'_>, index: u64, disk: &Disks<'_>) -> NodeSet {
    (0..NODES_MAX).filter(|&node| disk(node).has_entry(step.after, index)).collect()
}

fn check_progress(step: &Transition<'_>, now: &Progress, disk: &Stored<&[u64]>, found: &mut Vec<Violation>) {
    // A member that leaves and joins again begins at 0.
    let earlier = step.before.followers.iter().filter(|_| step.stays_leader() && !step.changes_members());
    let earlier = earlier.copied().find(|earlier| earlier.node == now.node);
    let (matched, matched_before) = (now.matched, earlier.map_or(0, |earlier| earlier.matched));
    let passed = |progress: &Progress| progress.next.filter(|&next| next <= progress.matched);
    let (leader, follower) = (step.name(), NodeSet::only(now.node as usize - 1));
    let mut report = |detail: &str, variant: Option<Variant>, sentence: String| {
        let violation = Violation::new(Switch::Progress, detail, leader | follower, sentence);
        found.push(violation.after(step.input).legal_as(variant));
    };
    if matched < matched_before {
        let sentence = format!(
            "the match index that {leader} has for {follower} decreased from {matched_before} to {matched}"
        );
        report("match-falls", Some(Variant::FallingIndex), sentence);
    } else if let Some(next) = passed(now).filter(|_| earlier.as_ref().and_then(passed).is_none()) {
        let sentence = format!(
            "the next index that {leader} has for {follower} is {next}, although its match index is {matched}"
        );
        report("next-behind-match", Some(Variant::NextIndex), sentence);
    }
    // A later leader may have replaced the entry.
    if matched > matched_before
        && disk.last.is_some()
        && disk.term <= step.after.term
        && !disk.has_entry(step.after, matched)
    {
        let sentence = format!(
            "{leader} has the match index {matched} for {follower}, whose disk does not have that entry"
        );
        report("match-untrue", None, sentence);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn status(last: u64, terms: &[u64]) -> Status {
        let mut status = Status::default();
        (status.term, status.last, status.terms) = (Some(1), Some(last), terms.to_vec());
        status
    }

    #[test]
    fn a_leader_is_a_quorum_between_two_changes_of_one_step() {
        let is_quorum = |last, voters: &[u64]| {
            let (mut before, mut after) = (status(3, &[]), status(last, &[]));
            (before.voters, after.voters) = (vec![1, 2], voters.to_vec());
            let step = Transition { node: 0, before: &before, after: &after, input: "" };
            Quorums::new(NodeSet::first(2), true).is_quorum(&step, NodeSet::only(0))
        };
        assert!(is_quorum(5, &[1, 3]) && !is_quorum(4, &[1, 3]) && !is_quorum(5, &[1, 2, 3]));
    }

    #[test]
    fn a_leader_that_resumes_its_term_needs_no_votes_of_later_members() {
        let node = |role, term, voters: &[NodeId]| {
            let mut status = status(3, &[]);
            (status.role, status.term, status.vote, status.voters) =
                (Some(role), Some(term), Some(1), voters.to_vec());
            status
        };
        for (role, term, is_legal) in
            [(Role::Follower, 1, true), (Role::Follower, 2, false), (Role::Candidate, 1, false)]
        {
            let (mut quorums, mut found) = (Quorums::new(NodeSet::only(0), false), Vec::new());
            let all = [
                Status::default(),
                node(Role::Leader, 1, &[1]),
                node(role, term, &[1, 2]),
                node(Role::Leader, term, &[1, 2]),
            ];
            for pair in all.windows(2) {
                let step = Transition { node: 0, before: &pair[0], after: &pair[1], input: "" };
                quorums.step(&step, &<[Status; NODES_MAX]>::default(), 0, &mut found);
            }
            assert_eq!(found.is_empty(), is_legal, "{role:?} in term {term}");
        }
    }

    /// Whether n1 may have the match index 3 for n2. n2 has gone through these statuses, with a write in its first step that is not done.
    fn may_match(follower: &[Status]) -> bool {
        let mut quorums = Quorums::new(NodeSet::of_ids(&[1, 2]), false);
        for (number, pair) in follower.windows(2).enumerate() {
            quorums.wrote(1, if number == 0 { Wrote::Begun } else { Wrote::Nothing }, &pair[0], &pair[1]);
        }
        let mut before = status(3, &[1, 1, 1]);
        before.role = Some(Role::Leader);
        let mut after = before.clone();
        after.followers.push(Progress { node: 2, matched: 3, next: None });
        let statuses = [before.clone(), follower.last().expect("a status").clone()];
        let step = Transition { node: 0, before: &before, after: &after, input: "reply" };
        let mut found = Vec::new();
        quorums.step(&step, &statuses, 0, &mut found);
        found.is_empty()
    }

    #[test]
    fn what_a_step_without_a_write_gains_is_on_disk_although_another_write_is_under_way() {
        assert!(may_match(&[status(1, &[1]), status(1, &[1]), status(3, &[])]));
    }

    #[test]
    fn with_threads_a_commit_may_show_only_after_the_next_membership_change() {
        let leader = |voters: &[NodeId], commit| {
            let mut status = status(3, &[1, 1, 1]);
            (status.role, status.voters, status.commit) = (Some(Role::Leader), voters.to_vec(), Some(commit));
            status
        };
        for has_threads in [false, true] {
            let (mut quorums, mut found) = (Quorums::new(NodeSet::only(0), has_threads), Vec::new());
            for pair in [leader(&[1], 1), leader(&[1, 2], 1), leader(&[2], 2)].windows(2) {
                let step = Transition { node: 0, before: &pair[0], after: &pair[1], input: "" };
                quorums.step(&step, &<[Status; NODES_MAX]>::default(), 1, &mut found);
            }
            assert_eq!(found.is_empty(), has_threads);
        }
    }

    #[test]
    fn a_compaction_does_not_bring_unfinished_entries_to_the_disk() {
        assert!(!may_match(&[status(1, &[1]), status(3, &[1, 1, 1]), status(3, &[1, 1])]));
    }
}
