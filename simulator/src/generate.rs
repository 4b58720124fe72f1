//! Makes random cases.
//!
//! Each case has only some kinds of steps, so that each comes often and others do not hide what it causes (swarm testing, ISSTA 2012).
//! Times are drawn from all orders of magnitude between one message and many election timeouts.

use rafture_adaptor::Micros;

use crate::case::{Action, Case, Step, Until};
use crate::random::Random;
use crate::subject::Subject;
use crate::switch::{Group, Switch, Switches};
use crate::target::{Aim, Links, Target, Way};

/// The fewest and the most steps of a new case.
const STEPS: (u64, u64) = (6, 100);
/// The most commands that one step proposes.
const COMMANDS_MAX: u64 = 15;
/// In one case, a kind of step is at most this many times as likely as another.
const WEIGHT_MAX: u64 = 7;

/// How many of a hundred draws have each property.
mod percent {
    /// Cases that first wait for a leader. The others disturb the first election.
    pub(super) const BEGINS_WITH_LEADER: u64 = 85;
    /// Cases with partitions, and cases with kills. Most known failures need a partition (Alquraan and others, OSDI 2018).
    pub(super) const HAS_COMMON_FAULT: u64 = 55;
    /// Cases that test a bare majority. This check and the next ones need much virtual time, so most cases skip them.
    pub(super) const CHECKS_MAJORITY: u64 = 20;
    /// Cases that test leader stability, and cases that test a leadership transfer.
    pub(super) const CHECKS_LEADER: u64 = 5;
    /// Cases that skip idle time, if nodes have threads. Their timers make such time as costly as any other.
    pub(super) const SKIPS_IDLE: u64 = 90;
    /// Steps without a delay.
    pub(super) const AT_ONCE: u64 = 20;
    /// The same after an event. The state that it has caused may last only for one message.
    pub(super) const AT_ONCE_AFTER_EVENT: u64 = 70;
    /// Steps after an event that aim at the node of that event.
    pub(super) const AT_CAUSE: u64 = 60;
    /// Message faults that hit all links.
    pub(super) const ALL_LINKS: u64 = 25;
    /// Other link faults that hit all links of their target.
    pub(super) const ALL_PEERS: u64 = 70;
    pub(super) const SINGLE_COMMAND: u64 = 70;
    pub(super) const READ_AT_ALL: u64 = 30;
    pub(super) const AS_LEARNER: u64 = 30;
    pub(super) const POWER_LOSS: u64 = 50;
    /// Kills after which the messages and the election that were going on still reach the node.
    pub(super) const QUICK_RESTART: u64 = 30;
    pub(super) const KILL_IN_STEP: u64 = 25;
}

/// Something without which a finding does not show. A case avoids the finding by leaving it out.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Need {
    /// A fault, a feature or a call.
    Named(String),
    /// Another value of this setting than its first.
    Setting(String),
    /// Another number of nodes than the first of the description.
    Nodes,
}

pub(crate) struct Generator<'a> {
    pub(crate) subject: &'a Subject,
    pub(crate) random: &'a mut Random,
    /// The kinds of messages that runs have sent.
    pub(crate) kinds: &'a [String],
    pub(crate) avoided: &'a [Need],
}

#[derive(Clone)]
enum Choice {
    Propose,
    Switch(Switch),
    Call(String),
}

/// The swarm configuration of one case: its kinds of steps, and their timing.
struct Swarm {
    switches: Switches,
    /// Each as often as it is likely.
    choices: Vec<Choice>,
    nodes: u64,
    latency: Micros,
    /// The longest wait between two steps, and the shortest and longest fault.
    gap: Micros,
    lasts: (Micros, Micros),
    /// The percentages of steps that wait for an event, and of faults that aim at a kind of message.
    awaiting: u64,
    aiming: u64,
    /// The percentage of faults after which the next leader is tried at once.
    probing: u64,
    /// The percentage of leadership transfers and membership changes that meet a new partition.
    disturbing: u64,
    /// The percentage of requests in the middle of which the leader fails.
    interrupting: u64,
}

impl Generator<'_> {
    pub(crate) fn new_case(&mut self) -> Case {
        let (subject, nodes) = (self.subject, *self.random.pick(&self.subject.description.nodes));
        let nodes = if self.avoided.contains(&Need::Nodes) { subject.description.nodes[0] } else { nodes };
        let mut case = Case::plain(subject, nodes, self.random.next() as u32);
        for (name, values) in &subject.description.settings {
            if !self.avoided.contains(&Need::Setting(name.clone())) {
                case.settings.insert(name.clone(), self.random.pick(values).clone());
            }
        }
        case.latency = self.random.magnitude(subject.latency() / 16, subject.latency());
        case.sync = self.random.magnitude(subject.latency() / 64, subject.latency());
        let count = self.random.magnitude(STEPS.0, STEPS.1);
        self.add_steps(&mut case, count);
        if self.random.percent(percent::BEGINS_WITH_LEADER) {
            case.steps[0].until = Some(Until::Leader);
        }
        case.skips_idle = subject.switches(&case.settings, &[]).has(Switch::Threads)
            && self.random.percent(percent::SKIPS_IDLE);
        case
    }

    fn add_steps(&mut self, case: &mut Case, count: u64) {
        let swarm = self.swarm(case);
        let mut left = 0..count;
        while left.next().is_some() {
            let until = self.random.percent(swarm.awaiting).then(|| self.until(&swarm));
            let chance = if until.is_some() { percent::AT_ONCE_AFTER_EVENT } else { percent::AT_ONCE };
            let at_once = self.random.percent(chance);
            let after = if at_once { 0 } else { self.random.magnitude(swarm.latency / 2, swarm.gap) };
            let action = self.action(&swarm, until.is_some());
            let is_fault = action
                .switch()
                .is_some_and(|switch| switch.group() == Group::Fault || switch == Switch::Transfer);
            let is_request = action.switch().is_none_or(|switch| switch.group() != Group::Fault);
            let mut step = Step { until, after, action, seed: self.random.next() as u32 };
            let disturbance = self.disturbance(&step.action, &swarm);
            let is_disturbed = disturbance.is_some();
            if let Some(action) = disturbance {
                let (until, seed) = (step.until.take(), self.random.next() as u32);
                case.steps.push(Step { until, after, action, seed });
                step.after = self.random.below(swarm.latency);
            }
            case.steps.push(step);
            if is_fault && (is_disturbed || self.random.percent(swarm.probing)) {
                self.add_probe(case, &swarm);
            } else if is_request && swarm.interrupting > 0 && self.random.percent(swarm.interrupting) {
                left.start += self.add_failover(case, &swarm);
            }
        }
        let has = |switches: &[Switch]| switches.iter().all(|&switch| swarm.switches.has(switch));
        let ending = [
            (Action::HealMajority, has(&[Switch::Majority, Switch::Partition]), percent::CHECKS_MAJORITY),
            (Action::Heal, true, 100),
            (Action::CheckStability, has(&[Switch::Stability]), percent::CHECKS_LEADER),
            (Action::CheckTransfer, has(&[Switch::TransferWorks, Switch::Transfer]), percent::CHECKS_LEADER),
        ];
        for (action, is_on, percent) in ending {
            if is_on && self.random.percent(percent) {
                let after = self.random.magnitude(swarm.latency, swarm.gap);
                case.steps.push(Step { until: None, after, action, seed: self.random.next() as u32 });
            }
        }
    }

    /// A partition that begins just before a request of the operator, at one of the nodes that the request is about.
    /// Such a request takes only a few messages, so a fault at a random time rarely meets it.
    fn disturbance(&mut self, request: &Action, swarm: &Swarm) -> Option<Action> {
        let nodes = match request {
            Action::Transfer { at, to } => [at, to],
            Action::Change { at, .. } => [at, at],
            _ => return None,
        };
        (swarm.switches.has(Switch::Partition) && self.random.percent(swarm.disturbing)).then(|| {
            let (of, way) = (*self.random.pick(&nodes), *self.random.pick(&[Way::Both, Way::Out, Way::In]));
            let links = Links { of: of.clone(), with: Target::of(Aim::All), way, kind: None };
            Action::Partition { links, lasts: self.random.magnitude(swarm.lasts.0, swarm.lasts.1) }
        })
    }

    /// A new leader gets a write at once. When that is done, the old leader gets a read. Random times would rarely be so close.
    fn add_probe(&mut self, case: &mut Case, swarm: &Swarm) {
        let write = (Until::Leader, Action::Propose { at: Target::of(Aim::Leader), count: 1 });
        let read =
            (Until::Answer, Action::Read { at: Target::of(*self.random.pick(&[Aim::OldLeader, Aim::All])) });
        for (until, action) in [write].into_iter().chain(swarm.switches.has(Switch::Read).then_some(read)) {
            case.steps.push(Step { until: Some(until), after: 0, action, seed: self.random.next() as u32 });
        }
    }

    /// The leader fails within a round trip, for long enough to be replaced. It returns with old messages and new requests.
    /// Returns the number of steps.
    fn add_failover(&mut self, case: &mut Case, swarm: &Swarm) -> u64 {
        let (timeout, before, leader) = (self.subject.timeout(), case.steps.len(), Target::of(Aim::Leader));
        let lasts = self.random.between(timeout, 3 * timeout);
        let links = Links { of: leader.clone(), with: Target::of(Aim::All), way: Way::Both, kind: None };
        let mut faults = vec![
            Action::Hold { links: links.clone(), lasts },
            Action::Partition { links, lasts },
            Action::Pause { at: leader, lasts },
        ];
        faults.retain(|fault| fault.switch().is_some_and(|switch| swarm.switches.has(switch)));
        if faults.is_empty() {
            return 0;
        }
        let (action, after) = (self.random.pick(&faults).clone(), self.random.below(2 * swarm.latency));
        case.steps.push(Step { until: None, after, action, seed: self.random.next() as u32 });
        self.add_probe(case, swarm);
        let (action, after) =
            (Action::Propose { at: Target::of(Aim::OldLeader), count: 1 }, self.random.below(lasts));
        case.steps.push(Step { until: None, after, action, seed: self.random.next() as u32 });
        (case.steps.len() - before) as u64
    }

    fn swarm(&mut self, case: &Case) -> Swarm {
        let is_avoided = |name: &str| {
            self.avoided.iter().any(|avoided| matches!(avoided, Need::Named(own) if own == name))
        };
        let switches = self.subject.switches(&case.settings, &[]).filter(|switch| !is_avoided(switch.name()));
        let requests = [Switch::Read, Switch::Snapshot, Switch::Transfer, Switch::Change, Switch::Retry];
        let faults = Switches::of(Group::Fault).iter().filter(|&fault| fault != Switch::PowerLoss);
        let possible = faults.chain(requests).filter(|&switch| switches.has(switch)).map(Choice::Switch);
        let calls =
            self.subject.calls(&case.settings).into_iter().filter(|call| !is_avoided(call)).map(Choice::Call);
        // The percentage of the other kinds of steps that this case has.
        let (share, mut choices) = (*self.random.pick(&[20, 35, 60]), Vec::new());
        for choice in possible.chain(calls).collect::<Vec<_>>() {
            let is_common = matches!(choice, Choice::Switch(Switch::Partition | Switch::Kill));
            if self.random.percent(if is_common { percent::HAS_COMMON_FAULT } else { share }) {
                choices.extend(std::iter::repeat_n(choice, self.random.magnitude(1, WEIGHT_MAX) as usize));
            }
        }
        // From a ninth to a half of the steps are proposals.
        let proposals = self.random.between(choices.len() as u64 / 8 + 1, choices.len() as u64);
        choices.extend(std::iter::repeat_n(Choice::Propose, proposals as usize));
        let timeout = self.subject.timeout();
        Swarm {
            // Nodes with threads get far fewer runs, so they cannot leave this to chance.
            interrupting: if switches.has(Switch::Threads) { *self.random.pick(&[0, 0, 15, 40]) } else { 0 },
            switches,
            choices,
            nodes: case.nodes as u64,
            latency: case.latency,
            gap: *self.random.pick(&[timeout / 8, timeout / 2, timeout, 2 * timeout]),
            lasts: *self.random.pick(&[
                (case.latency, timeout),
                (timeout / 8, 4 * timeout),
                (timeout, 8 * timeout),
            ]),
            probing: *self.random.pick(&[0, 0, 15, 50]),
            disturbing: *self.random.pick(&[0, 20, 60]),
            awaiting: *self.random.pick(&[0, 15, 30, 50]),
            aiming: if self.kinds.is_empty() { 0 } else { *self.random.pick(&[0, 30, 70]) },
        }
    }

    /// A new leader is the most likely event. It also replaces the events that this case cannot have.
    fn until(&mut self, swarm: &Swarm) -> Until {
        let weights = [
            (1, Until::Candidate),
            (1, Until::Commit),
            (1, Until::Write),
            (1, Until::Members),
            (2, Until::Sent(String::new())),
            (2, Until::Received(String::new())),
            (1, Until::Answer),
            (1, Until::Truncate),
            (4, Until::Leader),
        ];
        let has_kinds = !self.kinds.is_empty();
        match self.random.weighted(weights) {
            // Membership changes and snapshots share one weight equally.
            Until::Members if swarm.switches.has(Switch::Change) && self.random.percent(50) => Until::Members,
            Until::Members if swarm.switches.has(Switch::Snapshot) => Until::Restore,
            Until::Sent(_) if has_kinds => Until::Sent(self.random.pick(self.kinds).clone()),
            Until::Received(_) if has_kinds => Until::Received(self.random.pick(self.kinds).clone()),
            Until::Members | Until::Sent(_) | Until::Received(_) => Until::Leader,
            event => event,
        }
    }

    /// One node. After an event it is mostly the node of that event.
    fn aim(&mut self, swarm: &Swarm, has_cause: bool) -> Aim {
        let weights = [(4, Aim::Leader), (1, Aim::OldLeader), (3, Aim::Follower(0)), (2, Aim::Node(0))];
        match self.random.weighted(weights) {
            _ if has_cause && self.random.percent(percent::AT_CAUSE) => Aim::Cause,
            Aim::Follower(_) => self.follower(swarm),
            Aim::Node(_) => Aim::Node(self.random.below(swarm.nodes) as usize),
            role => role,
        }
    }

    fn follower(&mut self, swarm: &Swarm) -> Aim {
        Aim::Follower(self.random.below(swarm.nodes) as usize)
    }

    /// Rarely all nodes, sometimes two, and mostly one.
    fn target(&mut self, swarm: &Swarm, has_cause: bool) -> Target {
        match self.random.weighted([(1, None), (3, Some(2)), (8, Some(1))]) {
            None => Target::of(Aim::All),
            Some(count) => Target((0..count).map(|place| self.aim(swarm, has_cause && place == 0)).collect()),
        }
    }

    /// Requests mostly go to the leader. An old leader is where stale reads and lost writes show.
    fn server(&mut self, swarm: &Swarm, has_cause: bool) -> Target {
        let role = self.random.weighted([(6, Some(Aim::Leader)), (2, Some(Aim::OldLeader)), (2, None)]);
        Target::of(role.unwrap_or_else(|| self.aim(swarm, has_cause)))
    }

    fn links(&mut self, swarm: &Swarm, has_cause: bool, may_aim: bool) -> Links {
        let kind =
            (may_aim && self.random.percent(swarm.aiming)).then(|| self.random.pick(self.kinds).clone());
        let (of, all) = (self.target(swarm, has_cause), Target::of(Aim::All));
        if of == all || may_aim && self.random.percent(percent::ALL_LINKS) {
            return Links { of: all, with: Target::default(), way: Way::Any, kind };
        }
        let with = if self.random.percent(percent::ALL_PEERS) { all } else { self.target(swarm, false) };
        Links { of, with, way: *self.random.pick(&[Way::Both, Way::Both, Way::Out, Way::In]), kind }
    }

    fn action(&mut self, swarm: &Swarm, has_cause: bool) -> Action {
        let timeout = self.subject.timeout();
        let lasts = self.random.magnitude(swarm.lasts.0, swarm.lasts.1);
        let up_to = self.random.magnitude(2 * swarm.latency, 3 * timeout);
        let switch = match self.random.pick(&swarm.choices).clone() {
            Choice::Propose => {
                let is_single = self.random.percent(percent::SINGLE_COMMAND);
                let count = if is_single { 1 } else { self.random.magnitude(2, COMMANDS_MAX) as u32 };
                return Action::Propose { at: self.server(swarm, has_cause), count };
            }
            Choice::Call(name) => {
                let [at, peer] = [has_cause, false].map(|has_cause| Target::of(self.aim(swarm, has_cause)));
                return Action::Call { name, at, peer };
            }
            Choice::Switch(switch) => switch,
        };
        match switch {
            Switch::Read if self.random.percent(percent::READ_AT_ALL) => {
                Action::Read { at: Target::of(Aim::All) }
            }
            Switch::Read => Action::Read { at: self.server(swarm, has_cause) },
            Switch::Retry => Action::Retry { at: self.server(swarm, has_cause) },
            Switch::Snapshot => Action::Snapshot { at: self.target(swarm, has_cause) },
            Switch::Transfer => {
                Action::Transfer { at: self.server(swarm, has_cause), to: Target::of(self.follower(swarm)) }
            }
            Switch::Change => {
                let (add, removes) =
                    *self.random.pick(&[(1, false), (1, false), (0, true), (0, true), (1, true), (2, true)]);
                let remove = if removes { self.target(swarm, false) } else { Target::default() };
                let at = self.server(swarm, has_cause);
                Action::Change { at, add, learners: self.random.percent(percent::AS_LEARNER), remove }
            }
            Switch::Kill => {
                let power_loss =
                    swarm.switches.has(Switch::PowerLoss) && self.random.percent(percent::POWER_LOSS);
                let is_quick = self.random.percent(percent::QUICK_RESTART);
                let lasts = if is_quick { self.random.below(swarm.latency) } else { lasts };
                let at = self.target(swarm, has_cause);
                Action::Kill { at, lasts, power_loss, in_step: self.random.percent(percent::KILL_IN_STEP) }
            }
            Switch::Pause => Action::Pause { at: self.target(swarm, has_cause), lasts },
            Switch::SlowDisk => Action::SlowDisk { at: self.target(swarm, has_cause), lasts },
            Switch::Clock => Action::Clock {
                at: self.target(swarm, has_cause),
                jump: self.random.between(timeout / 4, timeout * 5 / 4),
            },
            Switch::Partition => Action::Partition { links: self.links(swarm, has_cause, false), lasts },
            Switch::Loss => Action::Loss {
                links: self.links(swarm, has_cause, true),
                percent: *self.random.pick(&[10, 40, 100]),
                lasts,
            },
            Switch::Hold => Action::Hold { links: self.links(swarm, has_cause, true), lasts },
            Switch::Delay => Action::Delay { links: self.links(swarm, has_cause, true), up_to, lasts },
            Switch::Duplicate => {
                Action::Duplicate { links: self.links(swarm, has_cause, true), up_to, lasts }
            }
            other => unreachable!("`{}` is no choice", other.name()),
        }
    }
}
