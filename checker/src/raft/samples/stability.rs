//! Leader stability: finds leaders that lose their term although they and a majority were healthy.
//!
//! With pre-votes, a node that is partitioned, comes back or was removed cannot cause that (dissertation, 9.6 and 4.2.3). A busy machine can,
//! in a way that samples do not always show. So it must happen twice in one run.

use hashbrown::HashMap;

use super::{Answer, Circumstances, Promise, Violations};
use crate::trace::Role;

/// It is a violation if at least this many leaders are deposed.
const DEPOSED_MIN: usize = 2;
/// The target of a transfer may get the leader's message this much later, and then begins a term without a pre-vote.
const TRANSFER_NS: u64 = 3_000_000_000;

/// Follows the answers of all nodes.
pub(super) struct Stability<'c> {
    circumstances: &'c Circumstances,
    nodes: HashMap<String, Node>,
    current: Option<Leadership>,
    /// The highest term that had a leader.
    term: u64,
    /// Each leader that was deposed, with its term and the time.
    pub(super) deposed: Vec<(String, u64, u64)>,
}

struct Leadership {
    leader: String,
    /// The first and the last answer in which it led.
    since: u64,
    until: u64,
}

#[derive(Default)]
struct Node {
    last_answer: u64,
    /// The end of the last time in which it did not answer often.
    slow_until: u64,
    /// Its last answer as the current leader, or as a follower of that leader.
    in_step: u64,
}

impl<'c> Stability<'c> {
    pub(super) fn new(circumstances: &'c Circumstances) -> Stability<'c> {
        Stability { circumstances, nodes: HashMap::new(), current: None, term: 0, deposed: Vec::new() }
    }

    pub(super) fn add(&mut self, now: &Answer) {
        let election = self.circumstances.election_timeout.map(|one| one.as_nanos() as u64);
        let (Some(election), Some(term), Some(role)) = (election, now.sample.term, now.sample.role) else {
            return;
        };
        let node = self.nodes.entry(now.node.clone()).or_default();
        if now.time.saturating_sub(node.last_answer) > election / 2 {
            node.slow_until = now.time;
        }
        node.last_answer = now.time;
        if term == self.term && matches!(role, Role::Leader | Role::Follower) {
            node.in_step = now.time;
        }
        if let Some(current) = self.current.take_if(|current| current.leader == now.node && term > self.term)
            && self.was_healthy(&current, now.time, election)
        {
            self.deposed.push((current.leader, self.term, now.time));
        }
        if role == Role::Leader && term > self.term {
            self.term = term;
            self.current = Some(Leadership { leader: now.node.clone(), since: now.time, until: now.time });
        }
        let leads = role == Role::Leader;
        if let Some(current) = self.current.as_mut().filter(|current| leads && current.leader == now.node) {
            current.until = now.time;
        }
    }

    /// Whether the leader and a majority worked together until the leader was found in a later term, at `end`.
    fn was_healthy(&self, current: &Leadership, end: u64, election: u64) -> bool {
        let (circumstances, time) = (self.circumstances, end.saturating_sub(election)..end);
        let whole = current.since.saturating_sub(TRANSFER_NS)..end;
        let is_transferred =
            circumstances.transfers.iter().any(|transfer| whole.contains(&transfer.time.start));
        let is_healthy = |name: &String| {
            let node = self.nodes.get(name).filter(|node| node.slow_until < time.start);
            let kept_following = node.is_some_and(|node| node.in_step + election / 2 >= current.until);
            kept_following && circumstances.is_healthy(name, &time)
        };
        let has_majority = circumstances.is_majority(end, &is_healthy);
        let was_leading = current.since < current.until && current.until + election / 2 >= end;
        was_leading && !is_transferred && is_healthy(&current.leader) && has_majority
    }

    pub(super) fn check(&self, violations: &mut Violations) {
        if self.circumstances.promises.has(Promise::PreVote) && self.deposed.len() >= DEPOSED_MIN {
            let (count, (leader, term, time)) = (self.deposed.len(), &self.deposed[0]);
            let sentence = format!(
                "{count} leaders lost their term although they and a majority were healthy, the first one `{leader}` in term {term}"
            );
            violations.add(Promise::PreVote, &[(leader, *time)], sentence);
        }
    }
}
