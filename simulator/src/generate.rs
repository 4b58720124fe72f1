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

/// What a case must not have.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Ingredient {
    /// A fault, a feature or a call.
    Named(String),
    /// Another value of this setting than its first.
    Setting(String),
}

pub(crate) struct Generator<'a> {
    pub(crate) subject: &'a Subject,
    pub(crate) random: &'a mut Random,
    /// The kinds of messages that runs have sent.
    pub(crate) kinds: &'a [String],
    pub(crate) avoided: &'a [Ingredient],
}

#[derive(Clone)]
enum Choice {
    Propose,
    Switch(Switch),
    Call(String),
}

/// The habits of one case.
struct Style {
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
    /// The percentage of transfers and changes of the members that meet a new partition.
    disturbing: u64,
}

impl Generator<'_> {
    pub(crate) fn new_case(&mut self) -> Case {
        let (subject, nodes) = (self.subject, *self.random.pick(&self.subject.description.nodes));
        let mut case = Case::plain(subject, nodes, self.random.next() as u32);
        for (name, values) in &subject.description.settings {
            if !self.avoided.contains(&Ingredient::Setting(name.clone())) {
                case.settings.insert(name.clone(), self.random.pick(values).clone());
            }
        }
        case.latency = self.random.magnitude(subject.latency() / 16, subject.latency());
        case.sync = self.random.magnitude(subject.latency() / 64, subject.latency());
        let count = self.random.magnitude(STEPS.0, STEPS.1);
        self.add_steps(&mut case, count);
        if self.random.percent(85) {
            case.steps[0].until = Some(Until::Leader);
        }
        case
    }

    /// The same run before the action of this step, and other steps from then on.
    pub(crate) fn varied(&mut self, earlier: &Case, step: usize) -> Case {
        let mut case = Case { steps: earlier.steps[..step].to_vec(), ..earlier.clone() };
        let count = self.random.magnitude(STEPS.0 / 2, STEPS.1 / 3);
        self.add_steps(&mut case, count);
        (case.steps[step].until, case.steps[step].after) =
            (earlier.steps[step].until.clone(), earlier.steps[step].after);
        case
    }

    fn add_steps(&mut self, case: &mut Case, count: u64) {
        let style = self.style(case);
        for _ in 0..count {
            let until = self.random.percent(style.awaiting).then(|| self.until(&style));
            let at_once = self.random.percent(if until.is_some() { 70 } else { 20 });
            let after = if at_once { 0 } else { self.random.magnitude(style.latency / 2, style.gap) };
            let action = self.action(&style, until.is_some());
            let is_fault = action
                .switch()
                .is_some_and(|switch| switch.group() == Group::Fault || switch == Switch::Transfer);
            let mut step = Step { until, after, action, seed: self.random.next() as u32 };
            let disturbance = self.disturbance(&step.action, &style);
            let is_disturbed = disturbance.is_some();
            if let Some(action) = disturbance {
                let (until, seed) = (step.until.take(), self.random.next() as u32);
                case.steps.push(Step { until, after, action, seed });
                step.after = self.random.below(style.latency);
            }
            case.steps.push(step);
            if is_fault && (is_disturbed || self.random.percent(style.probing)) {
                self.add_probe(case, &style);
            }
        }
        let has = |switches: &[Switch]| switches.iter().all(|&switch| style.switches.has(switch));
        let ending = [
            (Action::HealMajority, has(&[Switch::Majority, Switch::Partition]), 20),
            (Action::Heal, true, 100),
            (Action::CheckCalm, has(&[Switch::Calm]), 5),
            (Action::CheckHandover, has(&[Switch::Handover, Switch::Transfer]), 5),
        ];
        for (action, is_on, percent) in ending {
            if is_on && self.random.percent(percent) {
                let after = self.random.magnitude(style.latency, style.gap);
                case.steps.push(Step { until: None, after, action, seed: self.random.next() as u32 });
            }
        }
    }

    /// A partition that begins just before a request of the operator, at one of the nodes that the request is about.
    /// Such a request takes only a few messages, so a fault at a random time rarely meets it.
    fn disturbance(&mut self, request: &Action, style: &Style) -> Option<Action> {
        let nodes = match request {
            Action::Transfer { at, to } => [at, to],
            Action::Change { at, .. } => [at, at],
            _ => return None,
        };
        (style.switches.has(Switch::Partition) && self.random.percent(style.disturbing)).then(|| {
            let (of, way) = (*self.random.pick(&nodes), *self.random.pick(&[Way::Both, Way::Out, Way::In]));
            let links = Links { of: of.clone(), with: Target::of(Aim::All), way, kind: None };
            Action::Partition { links, lasts: self.random.magnitude(style.lasts.0, style.lasts.1) }
        })
    }

    /// A new leader gets a write at once. When that is done, the old leader gets a read. Random times would rarely be so close.
    fn add_probe(&mut self, case: &mut Case, style: &Style) {
        let write = (Until::Leader, Action::Propose { at: Target::of(Aim::Leader), count: 1 });
        let read =
            (Until::Answer, Action::Read { at: Target::of(*self.random.pick(&[Aim::OldLeader, Aim::All])) });
        for (until, action) in [write].into_iter().chain(style.switches.has(Switch::Read).then_some(read)) {
            case.steps.push(Step { until: Some(until), after: 0, action, seed: self.random.next() as u32 });
        }
    }

    fn style(&mut self, case: &Case) -> Style {
        let is_avoided = |name: &str| {
            self.avoided.iter().any(|avoided| matches!(avoided, Ingredient::Named(own) if own == name))
        };
        let switches = self.subject.switches(&case.settings, &[]);
        let switches: Switches = switches.iter().filter(|switch| !is_avoided(switch.name())).collect();
        let requests = [Switch::Read, Switch::Snapshot, Switch::Transfer, Switch::Change, Switch::Retry];
        let faults = Switches::of(Group::Fault).iter().filter(|&fault| fault != Switch::PowerLoss);
        let possible = faults.chain(requests).filter(|&switch| switches.has(switch)).map(Choice::Switch);
        let calls =
            self.subject.calls(&case.settings).into_iter().filter(|call| !is_avoided(call)).map(Choice::Call);
        let (share, mut choices) = (*self.random.pick(&[20, 35, 60]), Vec::new());
        for choice in possible.chain(calls).collect::<Vec<_>>() {
            // Most known failures of distributed systems need a partition (Alquraan and others, OSDI 2018).
            let is_common = matches!(choice, Choice::Switch(Switch::Partition | Switch::Kill));
            if self.random.percent(if is_common { 55 } else { share }) {
                choices.extend(std::iter::repeat_n(choice, self.random.magnitude(1, 7) as usize));
            }
        }
        let proposals = self.random.between(choices.len() as u64 / 8 + 1, choices.len() as u64);
        choices.extend(std::iter::repeat_n(Choice::Propose, proposals as usize));
        let timeout = self.subject.timeout();
        Style {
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

    fn until(&mut self, style: &Style) -> Until {
        match self.random.below(14) {
            0 => Until::Candidate,
            9 => Until::Truncate,
            8 => Until::Answer,
            1 => Until::Commit,
            2 => Until::Write,
            3 if style.switches.has(Switch::Change) && self.random.percent(50) => Until::Members,
            3 if style.switches.has(Switch::Snapshot) => Until::Restore,
            4 | 5 if !self.kinds.is_empty() => Until::Sent(self.random.pick(self.kinds).clone()),
            6 | 7 if !self.kinds.is_empty() => Until::Received(self.random.pick(self.kinds).clone()),
            _ => Until::Leader,
        }
    }

    /// One node. After an event it is mostly the node of that event.
    fn aim(&mut self, style: &Style, has_cause: bool) -> Aim {
        match self.random.below(10) {
            _ if has_cause && self.random.percent(60) => Aim::Cause,
            0..4 => Aim::Leader,
            4 => Aim::OldLeader,
            5..8 => self.follower(style),
            _ => Aim::Node(self.random.below(style.nodes) as usize),
        }
    }

    fn follower(&mut self, style: &Style) -> Aim {
        Aim::Follower(self.random.below(style.nodes) as usize)
    }

    fn target(&mut self, style: &Style, has_cause: bool) -> Target {
        match self.random.below(12) {
            0 => Target::of(Aim::All),
            1..4 => Target(vec![self.aim(style, has_cause), self.aim(style, false)]),
            _ => Target::of(self.aim(style, has_cause)),
        }
    }

    /// Requests mostly go to the leader.
    fn server(&mut self, style: &Style, has_cause: bool) -> Target {
        match self.random.below(10) {
            0..6 => Target::of(Aim::Leader),
            6 | 7 => Target::of(Aim::OldLeader),
            _ => Target::of(self.aim(style, has_cause)),
        }
    }

    fn links(&mut self, style: &Style, has_cause: bool, may_aim: bool) -> Links {
        let kind =
            (may_aim && self.random.percent(style.aiming)).then(|| self.random.pick(self.kinds).clone());
        let (of, all) = (self.target(style, has_cause), Target::of(Aim::All));
        if of == all || may_aim && self.random.percent(25) {
            return Links { of: all, with: Target::default(), way: Way::Any, kind };
        }
        let with = if self.random.percent(70) { all } else { self.target(style, false) };
        Links { of, with, way: *self.random.pick(&[Way::Both, Way::Both, Way::Out, Way::In]), kind }
    }

    fn action(&mut self, style: &Style, has_cause: bool) -> Action {
        let timeout = self.subject.timeout();
        let lasts = self.random.magnitude(style.lasts.0, style.lasts.1);
        let up_to = self.random.magnitude(2 * style.latency, 3 * timeout);
        let switch = match self.random.pick(&style.choices).clone() {
            Choice::Propose => {
                let count = if self.random.percent(70) { 1 } else { self.random.magnitude(2, 15) as u32 };
                return Action::Propose { at: self.server(style, has_cause), count };
            }
            Choice::Call(name) => {
                let [at, peer] = [has_cause, false].map(|has_cause| Target::of(self.aim(style, has_cause)));
                return Action::Call { name, at, peer };
            }
            Choice::Switch(switch) => switch,
        };
        match switch {
            Switch::Read if self.random.percent(30) => Action::Read { at: Target::of(Aim::All) },
            Switch::Read => Action::Read { at: self.server(style, has_cause) },
            Switch::Retry => Action::Retry { at: self.server(style, has_cause) },
            Switch::Snapshot => Action::Snapshot { at: self.target(style, has_cause) },
            Switch::Transfer => {
                Action::Transfer { at: self.server(style, has_cause), to: Target::of(self.follower(style)) }
            }
            Switch::Change => {
                let (add, removes) =
                    *self.random.pick(&[(1, false), (1, false), (0, true), (0, true), (1, true), (2, true)]);
                let remove = if removes { self.target(style, false) } else { Target::default() };
                Action::Change {
                    at: self.server(style, has_cause),
                    add,
                    learners: self.random.percent(30),
                    remove,
                }
            }
            Switch::Kill => {
                let power_loss = style.switches.has(Switch::PowerLoss) && self.random.percent(50);
                // A quick restart keeps the messages and the election that were going on.
                let lasts = if self.random.percent(30) { self.random.below(style.latency) } else { lasts };
                Action::Kill {
                    at: self.target(style, has_cause),
                    lasts,
                    power_loss,
                    in_step: self.random.percent(25),
                }
            }
            Switch::Pause => Action::Pause { at: self.target(style, has_cause), lasts },
            Switch::SlowDisk => Action::SlowDisk { at: self.target(style, has_cause), lasts },
            Switch::Clock => Action::Clock {
                at: self.target(style, has_cause),
                jump: self.random.between(timeout / 4, timeout * 5 / 4),
            },
            Switch::Partition => Action::Partition { links: self.links(style, has_cause, false), lasts },
            Switch::Loss => Action::Loss {
                links: self.links(style, has_cause, true),
                percent: *self.random.pick(&[10, 40, 100]),
                lasts,
            },
            Switch::Hold => Action::Hold { links: self.links(style, has_cause, true), lasts },
            Switch::Delay => Action::Delay { links: self.links(style, has_cause, true), up_to, lasts },
            Switch::Duplicate => {
                Action::Duplicate { links: self.links(style, has_cause, true), up_to, lasts }
            }
            other => unreachable!("`{}` is no choice", other.name()),
        }
    }
}
