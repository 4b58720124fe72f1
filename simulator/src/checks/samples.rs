//! Passes statuses to the checks of the observer. These are right for any selection of statuses, so they get only those that can fail.

use rafture_adaptor::{Role, Status};
use rafture_checker::raft::samples::{Answer, Monitor, Promise, Promises};
use rafture_checker::trace;

use super::Transition;
use crate::node_set::{NODES_MAX, id};
use crate::switch::{Switch, Switches};
use crate::violation::{Variant, Violation};

/// These checks have the same id in the observer and in the simulator.
const CHECKS: [Promise; 5] =
    [Promise::OneLeader, Promise::Term, Promise::Vote, Promise::Commit, Promise::Durable];

pub(super) struct Samples {
    monitor: Monitor,
    /// The number of its violations that were passed on.
    reported: usize,
    incarnations: [u64; NODES_MAX],
    /// Kept for its allocations. Its time counts the samples.
    answer: Answer,
}

impl Samples {
    pub(super) fn new(size: usize, switches: Switches, changes_members: bool) -> Samples {
        let on = CHECKS.into_iter().filter(|promise| switches.has_named(promise.name()));
        let promises = Promises::none().with(&Vec::from_iter(on)).with(&[Promise::AtomicStatus]);
        // The observer counts majorities of a fixed number of nodes. `logs` and `quorums` follow the members.
        let promises = promises.without(if changes_members { &[Promise::Durable] } else { &[] });
        let mut monitor = Monitor::new(promises, size);
        monitor.expect_read_disks();
        Samples { monitor, reported: 0, incarnations: [0; NODES_MAX], answer: Answer::default() }
    }

    pub(super) fn end_incarnation(&mut self, node: usize, last: &Status) {
        self.add(node, last, true, None);
        self.incarnations[node] += 1;
    }

    /// With `hides_role`, the node does not count as a leader yet. `leader` is the other node that has won its term.
    pub(super) fn step(
        &mut self,
        step: &Transition<'_>,
        hides_role: bool,
        leader: Option<usize>,
        found: &mut Vec<Violation>,
    ) {
        let Transition { node, before, after, .. } = *step;
        let decreases = after.commit < before.commit || after.applied < before.applied;
        if decreases {
            self.add(node, before, hides_role, None);
        } else if (before.term, before.role, before.vote) == (after.term, after.role, after.vote) {
            return;
        }
        self.add(node, after, hides_role, leader);
        for broken in &self.monitor.violations()[self.reported..] {
            let check = Switch::named(broken.invariant.name()).expect("it is one of `CHECKS`");
            let number = |name: &String| name[1..].parse::<usize>().expect("it was written here") - 1;
            let nodes = broken.nodes.iter().map(number).collect();
            let input = if check.is_passable() { step.input } else { "" };
            // An index that decreases with the end of the log has another cause than one that decreases alone.
            let is_truncated = check == Switch::Commit && after.last.is_some() && after.last < before.commit;
            // If that leads to harm, the checks of the lists see it.
            let variant = (check == Switch::Commit && !is_truncated).then_some(Variant::FallingIndex);
            let sentence = broken.sentence.replace('`', "");
            let detail = if is_truncated { "beyond-log" } else { "" };
            found.push(Violation::new(check, detail, nodes, sentence).after(input).legal_as(variant));
        }
        self.reported = self.monitor.violations().len();
        found.extend(leader.and_then(|leader| check_spent_vote(step, leader)));
    }

    fn add(&mut self, node: usize, status: &Status, hides_role: bool, leader: Option<usize>) {
        let answer = &mut self.answer;
        answer.time += 1;
        (answer.asked, answer.life, answer.node) =
            (answer.time, self.incarnations[node], format!("n{}", id(node)));
        let sample = &mut answer.sample;
        (sample.term, sample.last) = (status.term, status.last);
        (sample.commit, sample.applied) = (status.commit, status.applied);
        sample.vote = status.vote.map(|vote| format!("n{vote}"));
        sample.leader = leader.map(|leader| format!("n{}", id(leader)));
        sample.role = status.role.filter(|_| !hides_role).map(|role| match role {
            Role::Follower => trace::Role::Follower,
            Role::PreCandidate => trace::Role::PreCandidate,
            Role::Candidate => trace::Role::Candidate,
            Role::Leader => trace::Role::Leader,
        });
        self.monitor.add(answer);
    }
}

/// The observer lets a node drop its vote once the term has a leader, or replace the vote with that leader. Here that is a warning.
fn check_spent_vote(step: &Transition<'_>, leader: usize) -> Option<Violation> {
    let (name, term) = (step.name(), step.after.term.filter(|_| step.before.term == step.after.term)?);
    let voted = step.before.vote.filter(|&voted| Some(voted) != step.after.vote)?;
    let sentence = match step.after.vote {
        None => format!("{name} lost its vote for n{voted} in term {term}"),
        Some(vote) if vote == id(leader) => {
            format!("{name} voted for both n{voted} and n{vote} in term {term}")
        }
        Some(_) => return None,
    };
    Some(
        Violation::new(Switch::Vote, "", name, sentence).after(step.input).legal_as(Some(Variant::SpentVote)),
    )
}
