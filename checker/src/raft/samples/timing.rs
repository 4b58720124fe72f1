//! The checks with a time limit: healthy nodes catch up and agree, and partitioned nodes step down and keep their term.
//!
//! Time counts only while the nodes answer quickly and regularly. So a stalled machine gives no false positive.

use std::collections::BTreeMap;
use std::ops::Range;

use super::{Answer, Circumstances, Disturbance, Harm, Promise, Sample, Violations};
use crate::liveness::{self, AffectedSpan};
use crate::sorting::SharedSort;
use crate::trace::Role;

/// A node that needs longer for an answer may not have run meanwhile.
const ANSWER_NS_MAX: u64 = 250_000_000;
/// The same holds for a longer time between two answers.
const GAP_NS_MAX: u64 = 1_500_000_000;
/// A leader notices within two election timeouts that it hears no majority. The rest is for a busy machine.
const STEP_DOWN_ELECTIONS: u64 = 4;
/// Just before a partition, a node may have won a pre-vote, and the leader may have asked it to take over.
const PARTITIONED_TERMS_MAX: usize = 2;

/// Follows the answers of all nodes.
pub(super) struct Timing<'c> {
    circumstances: &'c Circumstances,
    nodes: BTreeMap<&'c str, Node>,
    /// The highest [`Sample::progress`] of any node so far.
    highest: u64,
    /// The latest answer of the leader with the highest term.
    leader: Option<Answer>,
    /// The end of the last answer that was slow although no fault affected its node.
    slow_until: u64,
    leaderless: Streak,
}

#[derive(Default)]
struct Node {
    /// The times in which it was healthy, with the same majority.
    healthy: Vec<Range<u64>>,
    last: Option<Answer>,
    stuck: Streak,
    other_leader: Streak,
    other_members: Streak,
    /// The progress of the leader when the two began to name different members.
    differs_at: Option<u64>,
    partitioned_leader: Streak,
    /// The start of the partition that it is in, and how many terms it has begun since.
    partitioned_terms: (u64, usize),
}

/// A violated rule, the time since when it is violated, and the sentence for the report.
type Overdue = (Promise, u64, String);

/// For how long something has been true of a node.
#[derive(Default)]
struct Streak {
    since: u64,
    lasted: u64,
}

impl Streak {
    /// Adds the time `credit` before an answer. Returns the start of the streak if it has become longer than `limit` just now.
    fn exceeds(&mut self, holds: bool, now: &Answer, credit: u64, limit: u64) -> Option<u64> {
        if !holds {
            *self = Streak { since: now.time, lasted: 0 };
            return None;
        }
        let before = self.lasted;
        self.lasted += credit;
        (before <= limit && limit < self.lasted).then_some(self.since)
    }
}

impl<'c> Timing<'c> {
    pub(super) fn new(circumstances: &'c Circumstances) -> Timing<'c> {
        let Circumstances { nodes, disturbances, .. } = circumstances;
        // A node with a bad link or disk can slow all others down, as a leader does.
        let span = |one: &Disturbance| AffectedSpan {
            from_ns: one.time.start,
            to_ns: one.time.end,
            nodes: if one.harm == Harm::Stop { one.nodes.clone() } else { nodes.clone() },
        };
        let spans: Vec<AffectedSpan> = disturbances.iter().map(span).collect();
        let node = |name: &'c String| {
            let healthy = liveness::healthy_times(&spans, nodes, &circumstances.learners, name, u64::MAX);
            (name.as_str(), Node { healthy, ..Node::default() })
        };
        Timing {
            circumstances,
            nodes: nodes.iter().map(node).collect(),
            highest: 0,
            leader: None,
            slow_until: 0,
            leaderless: Streak::default(),
        }
    }

    pub(super) fn add(&mut self, now: &Answer, violations: &mut Violations) {
        // While its answer is checked, `self.nodes` has only the other nodes.
        let Some((name, mut node)) = self.nodes.remove_entry(now.node.as_str()) else { return };
        let before = node.last.replace(now.clone()).filter(|before| before.life == now.life);
        let is_quick = now.time.saturating_sub(now.asked) <= ANSWER_NS_MAX;
        // The time since the last answer counts towards a limit only if the node has certainly run in it.
        let gap = before.as_ref().map_or(0, |before| now.time.saturating_sub(before.time));
        let credit = if is_quick && gap <= GAP_NS_MAX { gap } else { 0 };
        let is_healthy = self.circumstances.is_healthy(name, &(now.asked..now.time));
        if is_healthy && !is_quick {
            self.slow_until = now.time;
        }
        if now.sample.role == Some(Role::Leader)
            && self.leader.as_ref().is_none_or(|leader| leader.sample.term <= now.sample.term)
        {
            self.leader = Some(now.clone());
        }
        let mut found = self.check_healthy(&mut node, before.as_ref(), now, credit);
        found.extend(self.check_partitioned(&mut node, before.as_ref(), now, credit));
        found.extend(self.check_election(now, is_healthy));
        for (promise, since, sentence) in found {
            if self.circumstances.promises.has(promise) {
                violations.add(promise, &[(name, now.time), (name, since)], sentence);
            }
        }
        self.highest = self.highest.max(now.sample.progress().unwrap_or(0));
        self.nodes.insert(name, node);
    }

    fn check_healthy(
        &self,
        node: &mut Node,
        before: Option<&Answer>,
        now: &Answer,
        credit: u64,
    ) -> Vec<Overdue> {
        let (name, own, limit) = (&now.node, &now.sample, self.circumstances.catch_up.as_nanos() as u64);
        let window = node.healthy.get(node.healthy.partition_point(|window| window.end <= now.time));
        let before = before.filter(|before| window.is_some_and(|window| window.start <= before.asked));
        // A busy leader may need long to send a snapshot.
        let is_healthy =
            before.is_some_and(|before| self.slow_until < before.asked) && !self.circumstances.has_data_loss;
        // A node that runs and does not answer may still be starting.
        let answers =
            |other: &Node| other.last.as_ref().is_some_and(|last| last.time + GAP_NS_MAX > now.time);
        let has_majority =
            self.circumstances.is_majority(now.time, &|other| self.nodes.get(&**other).is_none_or(answers));
        let credit = if has_majority { credit } else { 0 };
        let lasting = format!("although it and a majority were healthy for {:.1} s", limit as f64 / 1e9);
        let mut found = Vec::new();

        let (highest, progress) = (self.highest, own.progress().unwrap_or(u64::MAX));
        let is_unchanged = before.is_some_and(|before| before.sample.progress() == own.progress());
        let is_stuck = is_healthy && is_unchanged && progress < highest;
        if let Some(since) = node.stuck.exceeds(is_stuck, now, credit, limit) {
            let sentence = format!("`{name}` stays at entry {progress} of {highest}, {lasting}");
            found.push((Promise::CatchUp, since, sentence));
        }

        // An earlier leader says nothing about today's cluster.
        let leader = self.leader.as_ref().filter(|leader| is_healthy && leader.time + GAP_NS_MAX > now.time);
        let how = leader.and_then(|leader| disagreement(own, leader));
        if let Some((since, how)) = node.other_leader.exceeds(how.is_some(), now, credit, limit).zip(how) {
            found.push((Promise::CatchUp, since, format!("`{name}` {how}, {lasting}")));
        }

        let lists = leader.and_then(|leader| Some((leader, sorted(own)?, sorted(&leader.sample)?)));
        let lists = lists.filter(|(_, own, theirs)| own != theirs);
        // A node that is still catching up may not have the latest change yet.
        let change = lists.as_ref().map(|(leader, ..)| leader.sample.progress().unwrap_or(0));
        node.differs_at = change.map(|change| node.differs_at.unwrap_or(change));
        let lists = lists.filter(|_| node.differs_at.is_some_and(|change| change <= progress));
        let since = node.other_members.exceeds(lists.is_some(), now, credit, limit);
        if let Some((since, (Answer { node: leader, .. }, own, theirs))) = since.zip(lists) {
            let sentence =
                format!("`{name}` names the members {own}, and its leader `{leader}` {theirs}, {lasting}");
            found.push((Promise::Members, since, sentence));
        }
        found
    }

    /// With pre-votes, a healthy majority elects a leader whatever the other nodes do.
    fn check_election(&mut self, now: &Answer, is_healthy: bool) -> Option<Overdue> {
        let recently = now.time.saturating_sub(ANSWER_NS_MAX)..now.time;
        // All nodes share this streak, so each answer adds only the time that no other has added.
        let credit = now.time.saturating_sub(self.leaderless.since + self.leaderless.lasted);
        // While all nodes are down, no answer ends the streak. That time must not count.
        let credited = recently.start.min(now.time - credit)..now.time;
        let is_due = credit <= GAP_NS_MAX
            && self.has_no_leader(now, &recently)
            && self.can_elect(is_healthy, &credited);
        let limit = self.circumstances.catch_up;
        let since = self.leaderless.exceeds(is_due, now, credit, limit.as_nanos() as u64)?;
        let seconds = limit.as_secs_f64();
        let sentence = format!("no node was the leader for {seconds:.1} s, although a majority was healthy");
        Some((Promise::PreVote, since, sentence))
    }

    /// Whether each node is stopped, or has reported another role in `time`. A silent node may be the leader.
    fn has_no_leader(&self, now: &Answer, time: &Range<u64>) -> bool {
        let has_other_role = |answer: &Answer| {
            time.contains(&answer.asked) && answer.sample.role.is_some_and(|role| role != Role::Leader)
        };
        let is_stopped = |name| self.circumstances.faults_of(name, time).any(|one| one.harm == Harm::Stop);
        let mut unknown =
            self.nodes.iter().filter(|(_, node)| !node.last.as_ref().is_some_and(has_other_role));
        has_other_role(now) && unknown.all(|(name, _)| is_stopped(name))
    }

    /// Whether an election must succeed in `time`. `is_healthy` is about the node that has just answered.
    fn can_elect(&self, is_healthy: bool, time: &Range<u64>) -> bool {
        let circumstances = self.circumstances;
        let counts = |name: &String| match self.nodes.contains_key(&**name) {
            true => circumstances.is_healthy(name, time),
            false => is_healthy,
        };
        // A majority is healthy,
        circumstances.is_majority(time.end, &counts)
            // and no new fault changes which majority that is,
            && !circumstances.during(time).any(|one| time.contains(&one.time.start))
            // and the machine is not overloaded,
            && self.slow_until < time.start
            // and the disks have all that Raft relies on.
            && !circumstances.has_data_loss
    }

    fn check_partitioned(
        &self,
        node: &mut Node,
        before: Option<&Answer>,
        now: &Answer,
        credit: u64,
    ) -> Vec<Overdue> {
        let (name, Sample { term, role, .. }) = (&now.node, &now.sample);
        let time = before.map_or(now.asked, |before| before.asked)..now.time;
        let own = || self.circumstances.faults_of(name, &time);
        let covers = |certain: &Range<u64>| certain.start <= time.start && time.end <= certain.end;
        let cut = own().find(|one| matches!(&one.harm, Harm::Cut(certain) if covers(certain)));
        // A node that is paused or slow, too, cannot be blamed for its timers.
        let cut = cut.filter(|_| own().all(|one| matches!(one.harm, Harm::Cut(_)))).zip(before);
        let mut found = Vec::new();

        let limit =
            self.circumstances.election_timeout.map(|one| STEP_DOWN_ELECTIONS * one.as_nanos() as u64);
        let leads = cut.is_some() && *role == Some(Role::Leader);
        if let Some(since) =
            limit.and_then(|limit| node.partitioned_leader.exceeds(leads, now, credit, limit))
        {
            let seconds = (now.time - since) as f64 / 1e9;
            let sentence =
                format!("`{name}` is still the leader after {seconds:.1} s in which it heard no majority");
            found.push((Promise::CheckQuorum, since, sentence));
        }

        if let Some((cut, before)) = cut {
            let (start, count) = &mut node.partitioned_terms;
            if *start != cut.time.start {
                (*start, *count) = (cut.time.start, 0);
            }
            // A follower may have heard of the term from others.
            let has_risen =
                *role == Some(Role::Candidate) && before.sample.term.is_some_and(|old| Some(old) < *term);
            *count += usize::from(has_risen);
            if has_risen && *count == PARTITIONED_TERMS_MAX + 1 {
                let sentence =
                    format!("`{name}` began {count} terms while it was partitioned from the majority");
                found.push((Promise::PreVote, cut.time.start, sentence));
            }
        }
        found
    }
}

/// How a node does not follow the leader, if so.
fn disagreement(own: &Sample, leader: &Answer) -> Option<String> {
    let (term, current, name) = (own.term?, leader.sample.term?, &leader.node);
    if term < current {
        return Some(format!("stays in term {term} while `{name}` is the leader of term {current}"));
    }
    let (named, right) = own.leader.as_ref().zip(leader.sample.leader.as_ref())?;
    (term == current && named != right)
        .then(|| format!("names `{named}` as the leader of term {term}, which is `{right}`"))
}

fn sorted(sample: &Sample) -> Option<String> {
    let mut members = sample.members.clone()?;
    members.order();
    Some(members.join(", "))
}
