//! One group: which nodes have a replica of it, who is a member, and who leads.

use std::collections::BTreeMap;
use std::ops::Range;

use rafture_checker::raft::samples::{Answer, Monitor, Promises, Sample};
use rafture_checker::trace::Role;
use serde_json::Value;

use super::Names;
use crate::systems::described::file::status::Replica;

/// After a start, a node may need this long until its status has all of its groups.
const LOADING_NS: u64 = 3_000_000_000;
/// An answer says who leads for this long, and for two intervals between answers.
const FRESH_NS: u64 = 300_000_000;
const INTERVAL_NS_MAX: u64 = 1_000_000_000;
/// A member has caught up if it has what its leader had about this long ago.
const MARK_NS: u64 = 500_000_000;

/// A time in which one node said that it leads, and no later leader was known.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reign {
    pub node: usize,
    /// 0 if the status has none.
    pub term: u64,
    /// From its first such answer to its last one.
    pub time: Range<u64>,
}

/// What `serves` can know of a group, from some time on.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Known {
    pub(super) time_ns: u64,
    /// It is empty before the group has appeared, and after it has vanished.
    pub(super) members: Vec<usize>,
    /// The members that do not say that they are learners.
    pub(super) voters: Vec<usize>,
    /// The last node that has led.
    pub(super) leader: Option<usize>,
    /// The status with the highest term. Within one term, that of the leader.
    pub(super) answer: Value,
}

pub(super) struct Group {
    /// The place of its table in the file.
    pub(super) table: usize,
    pub(super) id: Option<String>,
    pub(super) promises: Promises,
    /// It has an entry for each change, and is never empty.
    pub(super) history: Vec<Known>,
    pub(super) reigns: Vec<Reign>,
    /// The life of the last leader, until it says that it does not lead.
    leading_life: Option<u64>,
    /// The term and the last status of the last leader.
    led: Option<(Option<u64>, Value)>,
    /// The members that the status names. They replace the nodes that report the group.
    named: Option<Vec<usize>>,
    /// The members of a group without `each`, unless the status names others.
    fixed: Vec<usize>,
    nodes: BTreeMap<usize, Node>,
    /// The time and the progress of two answers of the leader. The first is at least [`MARK_NS`] older.
    marks: [(u64, u64); 2],
    monitor: Monitor,
}

/// A node that has reported the group.
#[derive(Default)]
struct Node {
    latest: Answer,
    /// The fields of that status that `serves` needs.
    fields: Value,
    interval_ns: u64,
    has_left: bool,
    /// How often it has returned. Its replica is a new one then.
    returns: u64,
    /// The life in which it has first answered without the group, and when.
    absent: Option<(u64, u64)>,
}

impl Group {
    pub(super) fn new(table: usize, id: Option<String>, promises: Promises, fixed: Vec<usize>) -> Group {
        Group {
            table,
            id,
            history: vec![Known {
                time_ns: 0,
                members: fixed.clone(),
                voters: fixed.clone(),
                leader: None,
                answer: Value::Null,
            }],
            reigns: Vec::new(),
            leading_life: None,
            led: None,
            named: None,
            fixed,
            nodes: BTreeMap::new(),
            marks: Default::default(),
            monitor: Monitor::for_any_members(promises.clone()),
            promises,
        }
    }

    pub(super) fn now(&self) -> &Known {
        self.at(u64::MAX)
    }

    pub(super) fn at(&self, time_ns: u64) -> &Known {
        &self.history[self.history.partition_point(|known| known.time_ns <= time_ns).max(1) - 1]
    }

    pub(super) fn exists(&self) -> bool {
        !self.now().members.is_empty()
    }

    /// Takes in what a node says. Returns the answer as the checks get it, and the sample before it from the same replica.
    pub(super) fn hear(
        &mut self,
        number: usize,
        mut answer: Answer,
        replica: &Replica,
        names: &Names,
    ) -> (Answer, Option<Sample>) {
        let node = self.nodes.entry(number).or_default();
        node.returns += u64::from(std::mem::take(&mut node.has_left));
        (answer.life, answer.disk) = (answer.life + node.returns, answer.disk + node.returns);
        answer.sample = replica.sample.clone();
        node.fields.clone_from(&replica.answer);
        let before = std::mem::replace(&mut node.latest, answer.clone());
        (node.interval_ns, node.absent) = ((answer.time - before.time).min(INTERVAL_NS_MAX), None);
        let before = (before.time > 0 && before.life == answer.life).then_some(before.sample);

        let leads = self.follow_leader(number, &answer, before.as_ref());
        let mut known = self.now().clone();
        // Until a leader has spoken, any node may say who the members are.
        if leads || self.reigns.is_empty() {
            let named = answer.sample.members.as_ref().filter(|all| !all.is_empty());
            let named =
                named.map(|all| all.iter().map(|name| names.node(name)).collect::<Option<Vec<usize>>>());
            self.named = named.unwrap_or(self.named.take());
        }
        if leads {
            (known.leader, self.led) = (Some(number), Some((answer.sample.term, replica.answer.clone())));
            let progress = answer.sample.progress().unwrap_or(0);
            if answer.time >= self.marks[1].0 + MARK_NS {
                self.marks = [self.marks[1], (answer.time, progress)];
            }
        }
        self.record(Known { time_ns: answer.time, answer: self.newest_status().clone(), ..known });
        (answer, before)
    }

    /// A group without a leader can change, as when Kafka takes replicas out of its lists. Then only the other members say so.
    fn newest_status(&self) -> &Value {
        let is_newer = |node: &&Node| {
            self.led.as_ref().is_none_or(|(term, fields)| {
                // A candidate may lack the fields that only a leader has.
                let has = |(name, value): (&String, &Value)| value.is_null() || !node.fields[name].is_null();
                node.latest.sample.term > *term && fields.as_object().into_iter().flatten().all(has)
            })
        };
        let newer = self.nodes.values().filter(|node| !node.has_left).filter(is_newer);
        let newest = newer.max_by_key(|node| (node.latest.sample.term, node.latest.time));
        newest
            .map(|node| &node.fields)
            .or(self.led.as_ref().map(|(_, fields)| fields))
            .unwrap_or(&Value::Null)
    }

    /// Returns whether the node is the latest leader, and says so.
    fn follow_leader(&mut self, node: usize, answer: &Answer, before: Option<&Sample>) -> bool {
        let (term, says_so) = (answer.sample.term.unwrap_or(0), answer.sample.role == Some(Role::Leader));
        let last = self.reigns.last().filter(|_| self.now().leader.is_some()).cloned();
        if let Some(reign) = self.reigns.last_mut().filter(|reign| reign.node == node) {
            if says_so && reign.term == term && self.leading_life == Some(answer.life) {
                reign.time.end = answer.time;
                return true;
            }
            self.leading_life = None;
        }
        // Without terms, two nodes that both believe that they lead would take turns here.
        let has_just_won = before.is_none_or(|before| before.role != Some(Role::Leader));
        let is_new = |last: &Reign| match term.cmp(&last.term) {
            std::cmp::Ordering::Equal => has_just_won || self.leading_life.is_none(),
            // Some systems lose their terms with their data.
            order => {
                order.is_gt() || has_just_won && self.leading_life.is_none() && !self.has_later_term(term)
            }
        };
        let wins = says_so && last.as_ref().is_none_or(is_new);
        if wins {
            self.reigns.push(Reign { node, term, time: answer.time..answer.time });
            (self.leading_life, self.marks) =
                (Some(answer.life), [(0, self.marks[0].1.min(answer.sample.progress().unwrap_or(0))); 2]);
        }
        wins
    }

    fn has_later_term(&self, term: u64) -> bool {
        self.nodes.values().any(|node| !node.has_left && node.latest.sample.term > Some(term))
    }

    /// Notes a response of a node. It has left the group if the response does not have it.
    pub(super) fn note_absence(&mut self, number: usize, response: &Answer) {
        let is_named = self.named.as_ref().is_none_or(|named| named.contains(&number));
        let Some(node) =
            self.nodes.get_mut(&number).filter(|node| !node.has_left && node.latest.time != response.time)
        else {
            return;
        };
        let (_, since_ns) = *node.absent.insert(
            node.absent.filter(|(life, _)| *life == response.life).unwrap_or((response.life, response.time)),
        );
        let has_restarted = node.latest.life != response.life + node.returns;
        node.has_left = !has_restarted || !is_named || response.time > since_ns + LOADING_NS;
        if node.has_left {
            self.leading_life.take_if(|_| self.reigns.last().is_some_and(|reign| reign.node == number));
            self.record(Known { time_ns: response.time, ..self.now().clone() });
        }
    }

    /// Works out the members, and adds an entry to the history if anything has changed.
    fn record(&mut self, mut known: Known) {
        let present =
            Vec::from_iter(self.nodes.iter().filter(|(_, node)| !node.has_left).map(|(&number, _)| number));
        if present.is_empty() {
            (self.named, self.led, known.leader, known.answer) = (None, None, None, Value::Null);
            self.monitor = Monitor::for_any_members(self.promises.clone());
        }
        known.members =
            self.named.clone().unwrap_or(if self.id.is_some() { present } else { self.fixed.clone() });
        known.members.sort_unstable();
        known.members.dedup();
        let votes = |number: &usize| self.nodes.get(number).is_none_or(|node| !node.latest.sample.learner);
        known.voters = known.members.iter().copied().filter(votes).collect();
        let last = self.now();
        if (&known.members, &known.voters, known.leader, &known.answer)
            != (&last.members, &last.voters, last.leader, &last.answer)
        {
            self.history.push(known);
        }
    }

    /// Makes the checks that need no time limit. Returns whether all have passed so far.
    pub(super) fn check(&mut self, answer: &Answer, has_data_loss: bool) -> bool {
        if has_data_loss {
            self.monitor.expect_data_loss();
        }
        self.monitor.add(answer);
        self.monitor.violations().is_empty()
    }

    /// The sample of a member, if it has answered a moment ago.
    pub(super) fn fresh(&self, node: usize, now_ns: u64) -> Option<&Sample> {
        let node = self.nodes.get(&node).filter(|node| !node.has_left && node.absent.is_none())?;
        (node.latest.time + FRESH_NS + 2 * node.interval_ns > now_ns).then_some(&node.latest.sample)
    }

    /// The node that has said a moment ago that it leads.
    pub(super) fn leader(&self, now_ns: u64) -> Option<usize> {
        self.leading_life.and(self.now().leader).filter(|&node| self.fresh(node, now_ns).is_some())
    }

    /// Whether a member answers, and has what its leader had a moment ago.
    pub(super) fn has_caught_up(&self, node: usize, now_ns: u64) -> bool {
        self.fresh(node, now_ns)
            .is_some_and(|sample| sample.progress().is_none_or(|own| own >= self.marks[0].1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    /// Each step is a second, a node, its life, and its term with whether it leads. Without a term, its response lacks the group.
    type Step = (u64, usize, u64, Option<(u64, bool)>);

    fn after(steps: &[Step]) -> (Group, bool) {
        let promises = Promises::default().with(&[rafture_checker::raft::samples::Promise::AtomicStatus]);
        let (mut group, mut has_passed) = (Group::new(0, Some("a".into()), promises, Vec::new()), true);
        for &(second, node, life, status) in steps {
            let mut response = Answer::default();
            (response.time, response.node, response.life) = (second * SECOND, format!("n{}", node + 1), life);
            if let Some((term, leads)) = status {
                let mut replica = Replica::default();
                (replica.sample.term, replica.sample.role) =
                    (Some(term), Some(if leads { Role::Leader } else { Role::Follower }));
                let (answer, _) = group.hear(node, response.clone(), &replica, &Names(BTreeMap::new()));
                has_passed &= group.check(&answer, false);
            }
            group.note_absence(node, &response);
        }
        (group, has_passed)
    }

    #[test]
    fn a_replica_that_leaves_and_returns_starts_afresh_but_one_that_restarts_does_not() {
        let start = [(1, 0, 1, Some((5, true))), (2, 1, 1, Some((5, false)))];
        let with = |more: &[Step]| after(&[&start, more].concat());
        assert!(!with(&[(3, 0, 1, Some((1, false)))]).1, "its term has decreased");
        assert!(with(&[(3, 0, 1, None), (4, 0, 1, Some((1, false)))]).1);
        assert_eq!(with(&[(3, 0, 1, None)]).0.now().members, [1]);
        assert_eq!(with(&[(3, 0, 2, None), (4, 0, 2, None)]).0.now().members, [0, 1], "it is loading");
        assert!(!with(&[(3, 0, 2, None), (4, 0, 2, Some((1, false)))]).1, "a leader has forgotten its term");
        assert!(with(&[(3, 0, 2, None), (7, 0, 2, None), (8, 0, 2, Some((1, false)))]).1);
    }

    #[test]
    fn a_group_that_has_vanished_may_begin_again_with_another_leader() {
        let (first, second) = ((1, 0, 1, Some((1, true))), (4, 1, 1, Some((1, true))));
        assert!(!after(&[first, second]).1);
        let (group, has_passed) = after(&[first, (2, 0, 1, None), second]);
        assert!(has_passed);
        assert_eq!(Vec::from_iter(group.history.iter().map(|known| known.members.len())), [0, 1, 0, 1]);
        assert_eq!(group.leader(4 * SECOND), Some(1));
    }

    #[test]
    fn serves_gets_the_status_with_the_highest_term_and_within_a_term_that_of_the_leader() {
        let mut group = Group::new(0, Some("a".into()), Promises::default(), Vec::new());
        for (second, (node, term, leads, isr, expected)) in (1..).zip([
            (0, 1, true, Some(1), 1),
            (1, 1, false, Some(2), 1),
            (1, 2, false, Some(3), 3),
            (0, 1, true, Some(4), 3),
            (2, 2, false, Some(5), 5),
            (2, 3, true, Some(6), 6),
            (1, 4, false, None, 6),
        ]) {
            let (mut response, mut replica) = (Answer::default(), Replica::default());
            (response.time, replica.answer) = (second * SECOND, serde_json::json!({ "isr": isr }));
            (replica.sample.term, replica.sample.role) = (Some(term), leads.then_some(Role::Leader));
            group.hear(node, response, &replica, &Names(BTreeMap::new()));
            assert_eq!(group.now().answer["isr"], expected, "second {second}");
        }
    }

    #[test]
    fn a_learner_is_a_member_but_no_voter() {
        let mut group = Group::new(0, None, Promises::default(), vec![0, 1, 2]);
        for (learner, voters) in [(true, &[0, 1][..]), (false, &[0, 1, 2])] {
            let mut replica = Replica::default();
            replica.sample.learner = learner;
            group.hear(2, Answer::default(), &replica, &Names(BTreeMap::new()));
            assert_eq!((group.now().members.len(), &group.now().voters[..]), (3, voters));
        }
    }

    #[test]
    fn a_deposed_leader_that_does_not_know_it_is_not_the_leader() {
        let (old, new) = (Some((1, true)), Some((2, true)));
        let (group, _) =
            after(&[(1, 0, 1, old), (2, 0, 1, old), (3, 1, 1, new), (4, 0, 1, old), (5, 1, 1, new)]);
        let reigns =
            group.reigns.iter().map(|one| (one.node, one.time.start / SECOND, one.time.end / SECOND));
        assert_eq!(Vec::from_iter(reigns), [(0, 1, 2), (1, 3, 5)]);
        assert_eq!((group.leader(5 * SECOND), group.leader(9 * SECOND)), (Some(1), None));
    }
}
