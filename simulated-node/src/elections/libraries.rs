//! Elections as other libraries make them. The model takes all logs as equal, and the old leader as silent.
//!
//! hashicorp/raft 1.7, in Consul and Nomad, takes much longer than our node with the same timeout T:
//!
//! - A follower does not wait for T after the last message. It looks every T to 2T whether that message is older than T.
//! - A follower refuses all votes until it has noticed the failure itself.
//! - A node saves its term and the two parts of its vote one after the other, and does nothing else meanwhile.
//! - Followers have no connections to each other. A candidate needs a round trip to open one.
//!
//! etcd-io/raft counts ticks of one heartbeat, and the nodes do not tick together. A node ignores candidates until it has counted T itself, and
//! a candidate does not ask twice.

use rafture_simulator::Queue;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::link::RETRANSMIT_MIN;
use super::{Conditions, Failover, Library, Setup};

/// A leader of hashicorp/raft without new entries still sends its commit index about this often. In nanoseconds.
const COMMIT_INTERVAL: u64 = 75_000_000;
/// The leader fails after this many timeouts, so that the followers look at unrelated moments by then.
const HEALTHY_TIMEOUTS: u64 = 30;

#[derive(Clone, Copy, PartialEq)]
struct Round {
    term: u64,
    is_pre_vote: bool,
}

#[derive(Clone, Copy)]
enum Event {
    Timer,
    Request { from: usize, round: Round },
    Reply { round: Round, is_granted: bool, term: u64 },
}

#[derive(Clone, Default)]
struct Node {
    term: u64,
    /// The last term in which it has voted.
    voted: u64,
    /// It refuses all votes before this time.
    loyal_until: u64,
    /// The time of one of its ticks.
    phase: u64,
    has_connections: bool,
    /// The last message of the leader, or the last vote that it has granted.
    contact: u64,
    timer: u64,
    /// It waits for its disk until then.
    busy: u64,
    /// Of a candidate: its round, and the votes in it.
    campaign: Option<(Round, usize)>,
}

struct Election<'a> {
    setup: &'a Setup,
    conditions: &'a Conditions,
    library: Library,
    random: ChaCha8Rng,
    nodes: Vec<Node>,
    /// Each with its node.
    events: Queue<(usize, Event)>,
    detected: Option<u64>,
}

/// The first node fails. Returns what follows, and the next leader.
pub(super) fn fail(
    setup: &Setup,
    conditions: &Conditions,
    library: Library,
    seed: u64,
) -> (Failover, Option<usize>) {
    let mut election = Election {
        setup,
        conditions,
        library,
        random: ChaCha8Rng::seed_from_u64(seed),
        nodes: vec![Node::default(); setup.nodes() - setup.down],
        events: Queue::EMPTY,
        detected: None,
    };
    let failed = HEALTHY_TIMEOUTS * setup.longest_timeout();
    let since = election.random.random_range(0..=setup.heartbeat_ns);
    election.survivors().for_each(|node| election.begin(node, failed, since));
    let winner = election.run(failed + setup.time_limit_ns());
    let elections = election.nodes.iter().map(|node| node.term).max().unwrap_or(0) as u32;
    let [heartbeat, write] = winner.map_or([None; 2], |leader| election.serve(leader).map(Some));
    let [detected_ns, heartbeat_ns, write_ns] =
        [election.detected, heartbeat, write].map(|at| at.map(|at| at.saturating_sub(failed)));
    let split_votes = elections - u32::from(winner.is_some());
    (Failover { detected_ns, heartbeat_ns, write_ns, elections, split_votes }, winner)
}

impl Election<'_> {
    fn survivors(&self) -> std::ops::Range<usize> {
        1..self.nodes.len()
    }

    fn quorum(&self) -> usize {
        self.setup.nodes() / 2 + 1
    }

    /// The leader has sent its last heartbeat at `since` before its failure.
    fn begin(&mut self, node: usize, failed: u64, since: u64) {
        let heartbeat = self.setup.heartbeat_ns;
        match self.library {
            Library::Hashicorp => {
                let since = self.random.random_range(0..=heartbeat.min(COMMIT_INTERVAL));
                self.nodes[node].contact = failed - since + self.delay(0, node);
                self.nodes[node].loyal_until = u64::MAX;
                self.set_timer(node, 0);
            }
            Library::Etcd => {
                let contact = failed - since + self.delay(0, node);
                self.nodes[node].phase = self.random.random_range(0..heartbeat);
                self.nodes[node].loyal_until =
                    self.after_ticks(node, contact, self.setup.timeouts_ns[node].0);
                self.set_timer(node, contact);
            }
        }
    }

    /// When a node that begins to count at `now` has counted this time in whole ticks.
    fn after_ticks(&self, node: usize, now: u64, time: u64) -> u64 {
        let tick = self.setup.heartbeat_ns;
        now - (now - self.nodes[node].phase) % tick + time / tick * tick
    }

    /// Returns the node that wins before `end`.
    fn run(&mut self, end: u64) -> Option<usize> {
        while let Some((at, (node, event))) = self.events.pop_before(end) {
            if matches!(event, Event::Timer) && at != self.nodes[node].timer {
                continue;
            }
            self.nodes[node].busy = self.nodes[node].busy.max(at);
            match event {
                Event::Timer => self.look(node),
                Event::Request { from, round } => {
                    let is_granted = self.vote(node, round);
                    self.send(node, from, Event::Reply { round, is_granted, term: self.nodes[node].term });
                }
                Event::Reply { round, term, .. } if term > round.term.max(self.nodes[node].term) => {
                    self.follow(node, term);
                }
                Event::Reply { round, is_granted: true, .. } if self.count(node, round) => return Some(node),
                Event::Reply { .. } => {}
            }
        }
        None
    }

    fn look(&mut self, node: usize) {
        let Node { busy: now, contact, campaign, term, .. } = self.nodes[node];
        if campaign.is_some() || now >= contact + self.setup.timeouts_ns[node].0 {
            self.nodes[node].loyal_until = 0;
            self.detected.get_or_insert(now);
            self.campaign(node, Round { term: term + 1, is_pre_vote: self.setup.pre_vote });
        } else {
            self.set_timer(node, now);
        }
    }

    fn campaign(&mut self, node: usize, round: Round) {
        if !round.is_pre_vote {
            (self.nodes[node].term, self.nodes[node].voted) = (round.term, round.term);
            self.sync(node, 1);
        }
        let has_connections =
            std::mem::replace(&mut self.nodes[node].has_connections, true) || self.library == Library::Etcd;
        for other in self.survivors().filter(|&other| other != node) {
            let handshake = if has_connections { 0 } else { self.setup.round_trip(node, other) };
            let at = self.nodes[node].busy + handshake + self.delay(node, other);
            self.events.push(at, (other, Event::Request { from: node, round }));
        }
        self.serial_syncs(node, if round.is_pre_vote { 0 } else { 2 });
        self.nodes[node].campaign = Some((round, 1));
        self.set_timer(node, self.nodes[node].busy);
    }

    fn vote(&mut self, node: usize, round: Round) -> bool {
        if self.nodes[node].busy < self.nodes[node].loyal_until || round.term < self.nodes[node].term {
            return false;
        }
        if round.is_pre_vote {
            return true;
        }
        if round.term > self.nodes[node].term {
            self.follow(node, round.term);
        }
        let is_free = self.nodes[node].voted < round.term;
        if is_free {
            self.serial_syncs(node, 2);
            (self.nodes[node].voted, self.nodes[node].contact) = (round.term, self.nodes[node].busy);
        }
        is_free
    }

    fn follow(&mut self, node: usize, term: u64) {
        self.nodes[node].term = term;
        self.sync(node, 1);
        if self.nodes[node].campaign.take().is_some() || self.library == Library::Etcd {
            self.set_timer(node, self.nodes[node].busy);
        }
    }

    /// Counts a granted vote. Returns whether the node leads now.
    fn count(&mut self, node: usize, round: Round) -> bool {
        let quorum = self.quorum();
        let Some((_, votes)) = self.nodes[node].campaign.as_mut().filter(|(own, _)| *own == round) else {
            return false;
        };
        *votes += 1;
        let has_won = *votes >= quorum;
        if has_won && round.is_pre_vote {
            self.campaign(node, Round { is_pre_vote: false, ..round });
        }
        has_won && !round.is_pre_vote
    }

    /// When a follower hears of the new leader, and when the first write of a client is done. That write waits for the leader's own first
    /// entry. A leader of hashicorp/raft saves each entry before it sends it.
    fn serve(&mut self, leader: usize) -> [u64; 2] {
        let followers: Vec<usize> = self.survivors().filter(|&node| node != leader).collect();
        let nearest = followers.iter().map(|&node| self.delay(leader, node)).min();
        let heard = self.nodes[leader].busy + nearest.unwrap_or(0);
        for _ in 0..2 {
            self.serial_syncs(leader, 1);
            let mut replies = Vec::new();
            for &node in &followers {
                let arrives = self.nodes[leader].busy + self.delay(leader, node);
                self.nodes[node].busy = self.nodes[node].busy.max(arrives);
                self.sync(node, 1);
                replies.push(self.nodes[node].busy + self.delay(node, leader));
            }
            replies.sort_unstable();
            self.nodes[leader].busy = replies[self.quorum() - 2];
        }
        [heard, self.nodes[leader].busy]
    }

    fn set_timer(&mut self, node: usize, now: u64) {
        let timeout = self.setup.timeouts_ns[node].0;
        let time = timeout + self.random.random_range(0..timeout);
        self.nodes[node].timer = match self.library {
            Library::Hashicorp => now + time,
            Library::Etcd => self.after_ticks(node, now, time),
        };
        self.events.push(self.nodes[node].timer, (node, Event::Timer));
    }

    fn send(&mut self, from: usize, to: usize, event: Event) {
        let at = self.nodes[from].busy + self.delay(from, to);
        self.events.push(at, (to, event));
    }

    /// Syncs that etcd joins with another one, or makes while its messages travel.
    fn serial_syncs(&mut self, node: usize, count: u32) {
        self.sync(node, if self.library == Library::Hashicorp { count } else { 0 });
    }

    fn sync(&mut self, node: usize, count: u32) {
        for _ in 0..count {
            self.nodes[node].busy += self.conditions.sync_ns(self.setup, &mut self.random);
        }
    }

    fn delay(&mut self, from: usize, to: usize) -> u64 {
        let link = self.conditions.link(self.setup.links[from][to], &mut self.random);
        let is_lost = self.random.random_bool(link.loss);
        link.delay.draw(&mut self.random) + if is_lost { RETRANSMIT_MIN } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Delay, LinkSpec};
    use super::*;

    const SECOND: u64 = 1_000_000_000;

    /// The medians of the first notice and of the outage, in timeouts; and the most terms.
    fn medians(library: Library, pre_vote: bool) -> ([f64; 2], u32) {
        let link = LinkSpec { delay: Delay { base_ns: 100_000, tail_ns: 0 }, loss: 0.0 };
        let setup = Setup { pre_vote, ..Setup::uniform(3, (SECOND, 3 * SECOND), SECOND / 5, link) };
        let trials: Vec<Failover> =
            (0..2000).map(|seed| fail(&setup, &Conditions::default(), library, seed).0).collect();
        let median = |time: fn(&Failover) -> Option<u64>| {
            let mut times: Vec<u64> = trials.iter().map(|trial| time(trial).expect("it ends")).collect();
            times.sort_unstable();
            times[times.len() / 2] as f64 / SECOND as f64
        };
        let terms = trials.iter().map(|trial| trial.elections).max().unwrap_or(0);
        ([median(|trial| trial.detected_ns), median(|trial| trial.write_ns)], terms)
    }

    /// A look comes within 0.75 T of a random moment in half of the cases, and within 0.44 T for the first of two followers. The second
    /// follower looks after 1.06 T. The last message was 0.04 T before the failure.
    #[test]
    fn the_outage_ends_when_a_majority_has_noticed_or_a_round_later() {
        let ([first, outage], terms) = medians(Library::Hashicorp, true);
        assert!((first - 1.40).abs() < 0.05 && (outage - 2.02).abs() < 0.05, "{first} {outage}");
        assert!(terms <= 2, "{terms}");
        // Without PreVote, the first follower has used its vote when the second one asks.
        let ([_, outage], _) = medians(Library::Hashicorp, false);
        assert!((2.6..3.1).contains(&outage), "{outage}");
    }

    /// Without ticks, the first of two followers would notice after 1.19 T. With five ticks in a timeout, it is one tick earlier.
    #[test]
    fn a_node_that_counts_ticks_can_ask_before_the_other_one_listens() {
        let ([first, outage], _) = medians(Library::Etcd, true);
        assert!((first - 1.0).abs() < 0.05 && outage > first + 0.03, "{first} {outage}");
    }
}
