//! Follows what the nodes of a cluster log about elections: their current roles, all events since a given moment, and the times of the
//! election after a failure.

use std::collections::BTreeSet;
use std::time::{SystemTime, UNIX_EPOCH};

use rafture_nemesis::clock::monotonic_ns;
use rafture_nemesis::trigger::Tail;
use rafture_simulated_node::elections::Failover;
use rafture_workloads::systems::elections::{ElectionEvent, ElectionRole, EventTime};
use rafture_workloads::systems::{Layout, System};

use super::cluster::Leadership;

/// Log times of the wall clock are rounded down to milliseconds.
const WALL_STEP_NS: u64 = 1_000_000;

/// One event of an election, on the machine's monotonic clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Event {
    pub(super) node: usize,
    pub(super) at_ns: u64,
    /// It may have happened up to this much later.
    pub(super) uncertainty_ns: u64,
    pub(super) term: u64,
    pub(super) step: ElectionRole,
}

/// The election logs of all nodes.
pub(super) struct ElectionLogs {
    tails: Vec<Tail>,
    /// The latest event of each node since its last start.
    latest: Vec<Option<Event>>,
    /// All events since [`ElectionLogs::forget_events`]; those of one node are in order.
    pub(super) events: Vec<Event>,
}

impl ElectionLogs {
    /// Opens the logs. The nodes need not be started yet.
    pub(super) fn open(system: &dyn System, layout: &Layout) -> ElectionLogs {
        let logs = layout.nodes.iter().filter_map(|node| Some(system.measurable()?.election_log(node)));
        let tails: Vec<Tail> = logs.map(|log| Tail::at_end(log, |_| {})).collect();
        ElectionLogs { latest: vec![None; layout.nodes.len()], tails, events: Vec::new() }
    }

    /// Reads what was written since the last call.
    pub(super) fn read(&mut self, system: &dyn System) {
        let ElectionLogs { tails, latest, events } = self;
        for (node, tail) in tails.iter_mut().enumerate() {
            // Without a readable log the cluster never counts as stable, which the caller reports.
            let _ = tail.look(|line| {
                if let Some(event) = system.measurable().and_then(|system| system.election_event(line)) {
                    let event = on_monotonic_clock(node, event);
                    latest[node] = Some(event);
                    events.push(event);
                }
            });
        }
    }

    /// Forgets the role of a node that is down.
    pub(super) fn forget_node(&mut self, node: usize) {
        self.latest[node] = None;
    }

    /// Forgets all events so far, but not the roles.
    pub(super) fn forget_events(&mut self) {
        self.events.clear();
    }

    /// Whether there was a leader since [`ElectionLogs::forget_events`].
    pub(super) fn has_led(&self) -> bool {
        self.events.iter().any(|event| event.step == ElectionRole::Leader)
    }

    /// The time of the latest event of any node.
    pub(super) fn latest_ns(&self) -> u64 {
        let latest = self.latest.iter().flatten();
        latest.map(|event| event.at_ns + event.uncertainty_ns).max().unwrap_or(0)
    }

    /// The node that claims to lead, in the latest such term.
    pub(super) fn newest_leader(&self) -> Option<usize> {
        let leads = self.latest.iter().flatten().filter(|event| event.step == ElectionRole::Leader);
        leads.max_by_key(|event| event.term).map(|event| event.node)
    }

    /// The leader, if all other nodes follow it in the same term.
    pub(super) fn stable_leader(&self) -> Option<Leadership> {
        let all: Vec<Event> = self.latest.iter().copied().collect::<Option<_>>()?;
        let leader = *all.iter().find(|event| event.step == ElectionRole::Leader)?;
        let follows = |event: &Event| {
            event.term == leader.term && (event.node == leader.node || event.step == ElectionRole::Follower)
        };
        all.iter().all(follows).then_some(Leadership { leader: leader.node, term: leader.term })
    }
}

fn on_monotonic_clock(node: usize, event: ElectionEvent) -> Event {
    let ElectionEvent { time, term, role: step } = event;
    let (at_ns, uncertainty_ns) = match time {
        EventTime::Monotonic(at_ns) => (at_ns, 0),
        EventTime::Wall(wall_ns) => (monotonic_of(wall_ns), WALL_STEP_NS),
    };
    Event { node, at_ns, uncertainty_ns, term, step }
}

/// Converts a time of the wall clock. Wall clocks are corrected now and then, so both clocks are read each time; lines are read soon after they
/// are written.
fn monotonic_of(wall_ns: u64) -> u64 {
    let wall_now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |time| time.as_nanos() as u64);
    monotonic_ns().saturating_add(wall_ns).saturating_sub(wall_now)
}

/// A failed leader, and when it failed on the machine's monotonic clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Failed {
    pub(super) leadership: Leadership,
    pub(super) at_ns: u64,
}

/// The election after a failure. The time of the first write is missing, because nodes do not log it.
pub(super) fn observed(events: &[Event], failed: Failed) -> Failover {
    let Failed { leadership: old, at_ns } = failed;
    let since = |event: &Event| event.at_ns.saturating_sub(at_ns);
    let timed_out = |event: &&Event| {
        event.node != old.leader && matches!(event.step, ElectionRole::PreCandidate | ElectionRole::Candidate)
    };
    let follows = |event: &&Event| event.step == ElectionRole::Follower && event.term > old.term;
    let first_follower = events.iter().filter(follows).min_by_key(|event| (event.at_ns, event.term));
    let last_term = first_follower.map_or(u64::MAX, |event| event.term);
    let terms = |step: ElectionRole| -> BTreeSet<u64> {
        let counts = |event: &&Event| event.step == step && event.term > old.term && event.term <= last_term;
        events.iter().filter(counts).map(|event| event.term).collect()
    };
    let (stood, won) = (terms(ElectionRole::Candidate), terms(ElectionRole::Leader));
    Failover {
        detected_ns: events.iter().filter(timed_out).map(since).min(),
        heartbeat_ns: first_follower.map(since),
        write_ns: None,
        elections: stood.len() as u32,
        split_votes: stood.difference(&won).count() as u32,
    }
}

/// Whether an election certainly began before the failure: then the trial does not count.
pub(super) fn began_too_early(events: &[Event], at_ns: u64) -> bool {
    events.iter().any(|event| event.at_ns + event.uncertainty_ns < at_ns)
}

#[cfg(test)]
mod tests {
    use super::ElectionRole::{Candidate, Follower, Leader, Leaderless, PreCandidate};
    use super::*;

    const FAILED: Failed = Failed { leadership: Leadership { leader: 0, term: 3 }, at_ns: 1000 };

    fn events(events: &[(usize, u64, u64, ElectionRole)]) -> Vec<Event> {
        let event = |&(node, at_ns, term, step)| Event { node, at_ns, uncertainty_ns: 0, term, step };
        events.iter().map(event).collect()
    }

    #[test]
    fn the_times_of_one_election() {
        let events = events(&[
            (1, 1150, 3, PreCandidate),
            (1, 1151, 4, Candidate),
            (1, 1160, 4, Leader),
            (2, 1155, 4, Leaderless),
            (2, 1162, 4, Follower),
            // Events of the old leader do not count.
            (0, 1140, 3, Leaderless),
            (0, 1300, 4, Follower),
        ]);
        let expected =
            Failover { detected_ns: Some(150), heartbeat_ns: Some(162), elections: 1, ..Failover::default() };
        assert_eq!(observed(&events, FAILED), expected);
    }

    #[test]
    fn terms_without_a_winner_are_split_votes_and_later_terms_do_not_count() {
        let events = events(&[
            (1, 1150, 4, Candidate),
            (2, 1152, 4, Candidate),
            (1, 1350, 5, Candidate),
            (2, 1500, 6, Candidate),
            (2, 1510, 6, Leader),
            (1, 1515, 6, Follower),
            (1, 1700, 7, Candidate),
        ]);
        let outcome = observed(&events, FAILED);
        assert_eq!((outcome.elections, outcome.split_votes), (3, 2));
        assert_eq!(outcome.heartbeat_ns, Some(515));
    }

    #[test]
    fn an_unfinished_election_has_no_heartbeat() {
        let outcome = observed(&events(&[(1, 1150, 3, PreCandidate), (1, 1400, 3, PreCandidate)]), FAILED);
        assert_eq!(outcome, Failover { detected_ns: Some(150), ..Failover::default() });
        let outcome = observed(&events(&[(1, 1150, 4, Candidate), (1, 1400, 5, Candidate)]), FAILED);
        assert_eq!((outcome.elections, outcome.split_votes, outcome.heartbeat_ns), (2, 2, None));
    }

    /// Times of a wall clock are rounded down, so an event may seem to be earlier than the failure.
    #[test]
    fn an_election_before_the_failure_makes_the_trial_invalid() {
        let mut events = events(&[(1, 999, 3, PreCandidate)]);
        assert!(began_too_early(&events, 1000));
        events[0].uncertainty_ns = 5;
        assert!(!began_too_early(&events, 1000));
        assert_eq!(observed(&events, FAILED).detected_ns, Some(0));
    }

    fn logs(latest: &[Option<(u64, ElectionRole)>]) -> ElectionLogs {
        let event = |(node, latest): (usize, &Option<(u64, ElectionRole)>)| {
            latest.map(|(term, step)| Event { node, at_ns: 7, uncertainty_ns: 0, term, step })
        };
        let latest = latest.iter().enumerate().map(event).collect();
        ElectionLogs { tails: Vec::new(), latest, events: Vec::new() }
    }

    #[test]
    fn a_leader_is_stable_when_all_follow_it_in_one_term() {
        let stable = logs(&[Some((2, Follower)), Some((2, Leader)), Some((2, Follower))]);
        assert_eq!(stable.stable_leader(), Some(Leadership { leader: 1, term: 2 }));
        for unstable in [
            [Some((1, Follower)), Some((2, Leader)), Some((2, Follower))],
            [Some((2, PreCandidate)), Some((2, Leader)), Some((2, Follower))],
            [Some((2, Follower)), Some((2, Candidate)), Some((2, Follower))],
            [Some((2, Follower)), Some((2, Leader)), Some((2, Leaderless))],
            [Some((1, Leader)), Some((2, Leader)), Some((2, Follower))],
            [Some((2, Follower)), Some((2, Leader)), None],
        ] {
            assert_eq!(logs(&unstable).stable_leader(), None, "{unstable:?}");
        }
    }

    #[test]
    fn wall_clock_times_are_converted() {
        let wall_now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_nanos() as u64;
        let before = monotonic_ns();
        let converted = monotonic_of(wall_now - 5_000_000);
        assert!(converted.abs_diff(before - 5_000_000) < 2_000_000, "{converted} {before}");
    }
}
