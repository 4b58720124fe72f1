//! One run: carries out the steps of a case.

use rafture_adaptor::host::Nodes;
use rafture_adaptor::{Input, Micros};

use crate::case::{Action, Case, Step, Until, duration};
use crate::excerpt::{excerpt, is_stuck};
use crate::node_set::{NODES_MAX, NodeSet, id};
use crate::record::{Event, EventKind};
use crate::subject::Subject;
use crate::target::{Cast, Links, Target, Way};
use crate::violation::Violation;
use crate::world::{Effect, End, Impairment, World};
use crate::{ProtocolError, members, recovery};

/// The result of a run.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct Outcome {
    /// The violation that has ended it.
    pub violation: Option<Violation>,
    /// The known violations after which it went on.
    pub passed: Vec<Violation>,
    /// The first violation of each signature whose rule is stricter than safety. The run went on after these too.
    pub warnings: Vec<Violation>,
    /// The inputs that the nodes got.
    pub steps: u64,
    /// The messages that they sent.
    pub messages: u64,
    /// The requests that were done.
    pub acknowledged: u64,
    /// The highest commit index.
    pub committed: u64,
    /// The virtual time that has passed.
    pub time: Micros,
    /// All that happened, if the run was recorded.
    pub events: Vec<Event>,
    /// The step of the case in which it ended, and whether its action had begun.
    pub(crate) ended_in: (usize, bool),
    /// The same for each warning.
    pub(crate) warned_in: Vec<(usize, bool)>,
    pub(crate) kinds: Vec<String>,
    /// After a violation of liveness: where the threads of its nodes wait.
    pub stacks: Vec<String>,
    /// The violation is the end of the adaptor's process. It is this error unless it repeats.
    death: Option<ProtocolError>,
}

/// Of the time in which a cluster is stuck, a trace has so many of the first events, and so many of the last.
const STUCK_EVENTS: usize = 150;

impl Outcome {
    pub(crate) fn of(mut world: World<'_>) -> Result<Outcome, ProtocolError> {
        let (stacks, mut death) = (world.stacks_if_stuck(), None);
        let with_case = |error| ProtocolError { case: Some(Box::new(world.case.clone())), ..error };
        let violation = match world.end {
            Some(End::Error(error)) => return Err(with_case(error)),
            Some(End::Death(violation, error)) => {
                death = Some(with_case(error));
                Some(violation)
            }
            Some(End::Violation(violation)) => Some(violation),
            None => None,
        };
        Ok(Outcome {
            violation,
            passed: world.passed,
            warnings: world.warnings,
            steps: world.counts.steps,
            messages: world.counts.messages,
            acknowledged: world.checks.lists.acknowledged,
            committed: world.checks.logs.committed(),
            time: world.now,
            events: world.events.unwrap_or_default(),
            kinds: world.kinds,
            stacks,
            death,
            ..Outcome::default()
        })
    }

    /// If the adaptor has died, it must do so at the same step of the run `again`. Otherwise the machine may be the cause.
    pub(crate) fn confirm(&self, again: impl FnOnce() -> Option<Outcome>) -> Result<(), ProtocolError> {
        let repeats = || again().is_some_and(|again| again.death.is_some() && again.steps == self.steps);
        self.death.clone().filter(|_| !repeats()).map_or(Ok(()), Err)
    }

    /// The events of a recorded run with their notes. A cluster that is stuck only repeats itself, so the middle of that time is left out.
    pub fn trace(&self) -> Vec<String> {
        let (events, is_stuck) =
            (&self.events, self.violation.as_ref().is_some_and(is_stuck) || !self.stacks.is_empty());
        let healed = events.iter().rposition(|event| event.kind == EventKind::Action).filter(|_| is_stuck);
        let gap =
            healed.map_or(0..0, |place| place + STUCK_EVENTS..events.len().saturating_sub(STUCK_EVENTS));
        let lines = |events: &[Event]| Vec::from_iter(events.iter().flat_map(Event::lines));
        if gap.len() < STUCK_EVENTS {
            return lines(events);
        }
        let remark = format!("{:11} -- {} events are left out", "", gap.len());
        [lines(&events[..gap.start]), vec![remark], lines(&events[gap.end..])].concat()
    }

    /// The events of a recorded run that its picture shows.
    pub fn excerpt(&self, violation: &Violation) -> Vec<&Event> {
        excerpt(&self.events, violation).shown.into_iter().map(|place| &self.events[place]).collect()
    }

    /// The faults and requests of a recorded run, with their times and nodes.
    pub fn schedule(&self) -> Vec<String> {
        let actions = self.events.iter().filter(|event| event.kind == EventKind::Action);
        actions.map(|event| format!("at {:.3} s: {}", event.time as f64 / 1e6, event.title)).collect()
    }
}

/// Runs a case. A case from a file must [fit](Case::fit) the subject. If `is_recorded`, the outcome has all events.
///
/// # Errors
/// If the adaptor does not follow the protocol.
pub fn play(
    nodes: &mut dyn Nodes,
    subject: &Subject,
    case: &Case,
    is_recorded: bool,
) -> Result<Outcome, ProtocolError> {
    let outcome = play_in(World::new(nodes, subject, case, is_recorded))?;
    outcome.confirm(|| play_in(World::new(nodes, subject, case, false)).ok())?;
    Ok(outcome)
}

fn play_in(mut world: World<'_>) -> Result<Outcome, ProtocolError> {
    let case = world.case;
    let (mut ended_in, mut warned_in) = ((0, false), Vec::new());
    for (number, Step { until, after, action, seed }) in case.steps.iter().enumerate() {
        if let Some(until) = until {
            let is_slow = matches!(until, Until::Leader | Until::Candidate);
            world.wait_until(until, world.timeout * if is_slow { 3 } else { 1 });
        }
        world.wait_for(*after, World::skips_wait);
        warned_in.resize(world.warnings.len(), (number, false));
        ended_in = (number, world.end.is_none());
        if world.end.is_none() {
            world.reseed(*seed);
            world.changed_at = world.now;
            if action.name().is_some() {
                world.set_healed(false);
            }
            members::stop_removed(&mut world, false);
            act(&mut world, action);
            warned_in.resize(world.warnings.len(), (number, true));
        }
        if world.end.is_some() {
            break;
        }
    }
    Ok(Outcome { ended_in, warned_in, ..Outcome::of(world)? })
}

fn act(world: &mut World<'_>, action: &Action) {
    let (cast, running) = (world.cast(), world.running());
    let nodes = |target: &Target| target.nodes(&cast) & running;
    let announce = |world: &mut World<'_>, nodes: NodeSet, title: &dyn Fn() -> String| {
        world
            .record(None, EventKind::Action, title)
            .filter(|_| nodes.is_empty())
            .into_iter()
            .for_each(|event| event.kind = EventKind::Local);
        nodes.iter()
    };
    match action {
        Action::Wait => {}
        Action::Propose { at, count } => {
            let (at, commands) =
                (nodes(at), if *count == 1 { "a command".into() } else { format!("{count} commands") });
            for node in announce(world, at, &|| format!("propose {commands} at {at}")) {
                (0..*count).for_each(|_| _ = world.propose(node, None));
            }
        }
        Action::Retry { at } => {
            let recent: Vec<u64> = world.checks.lists.commands().rev().take(3).collect();
            if !recent.is_empty() {
                let (at, command) = (nodes(at), *world.random.pick(&recent));
                for node in announce(world, at, &|| format!("propose command {command} again at {at}")) {
                    world.propose(node, Some(command));
                }
            }
        }
        Action::Read { at } => announce(world, nodes(at), &|| format!("read at {}", nodes(at)))
            .for_each(|node| _ = world.read(node)),
        Action::Snapshot { at } => {
            for node in announce(world, nodes(at), &|| format!("ask {} for a snapshot", nodes(at))) {
                world.request(node, Input::Snapshot, || "is asked for a snapshot".into());
            }
        }
        Action::Transfer { at, to } => {
            let Some(to) = to.nodes(&cast).iter().next().map(id) else { return };
            for node in announce(world, nodes(at), &|| {
                format!("ask {} to transfer the leadership to n{to}", nodes(at))
            }) {
                world.request(node, Input::Transfer { to }, || format!("is asked to transfer to n{to}"));
            }
        }
        Action::Change { at, add, learners, remove } => {
            if let Some(node) = nodes(at).iter().next() {
                members::change(world, node, usize::from(*add), *learners, remove.nodes(&cast));
            }
        }
        Action::Call { name, at, peer } => {
            // It may be a fault of the adaptor.
            world.faulty_until = world.faulty_until.max(world.now + world.timeout);
            let peer = id(peer.nodes(&cast).iter().next().unwrap_or(cast.leader));
            for node in announce(world, nodes(at), &|| format!("call {name} at {}, with n{peer}", nodes(at)))
            {
                world.request(node, Input::Call { name: name.clone(), peer }, || {
                    format!("gets the call {name}")
                });
            }
        }
        &Action::Kill { ref at, lasts, power_loss, in_step } => {
            let (at, until) = (nodes(at), world.expiry(lasts));
            let what = if power_loss { "cut the power of" } else { "kill" };
            let when = if in_step { " in its next step that writes," } else { "" };
            for node in announce(world, at, &|| format!("{what} {at}{when} for {}", duration(lasts))) {
                (world.nodes[node].down_until, world.nodes[node].crash_in_step) = (until, Some(power_loss));
                if !in_step {
                    world.crash(node, power_loss);
                }
            }
        }
        Action::Pause { at, lasts } => {
            let until = world.expiry(*lasts);
            for node in
                announce(world, nodes(at), &|| format!("pause {} for {}", nodes(at), duration(*lasts)))
            {
                world.nodes[node].paused_until = Some(until);
            }
        }
        Action::SlowDisk { at, lasts } => {
            world.faulty_until = world.faulty_until.max(world.now + lasts);
            for node in announce(world, nodes(at), &|| {
                format!("no write of {} ends for {}", nodes(at), duration(*lasts))
            }) {
                world.nodes[node].disk.hangs_until = world.now + lasts;
            }
        }
        Action::Clock { at, jump } => {
            for node in announce(world, nodes(at), &|| {
                format!("the clock of {} jumps {} ahead", nodes(at), duration(*jump))
            }) {
                world.nodes[node].jump_clock(*jump, world.now);
            }
        }
        Action::Partition { links, lasts } => impair(world, &cast, links, Effect::Cut, *lasts),
        Action::Loss { links, percent, lasts } => {
            impair(world, &cast, links, Effect::Loss((*percent).into()), *lasts);
        }
        Action::Hold { links, lasts } => impair(world, &cast, links, Effect::Hold, *lasts),
        Action::Delay { links, up_to, lasts } => impair(world, &cast, links, Effect::Delay(*up_to), *lasts),
        Action::Duplicate { links, up_to, lasts } => {
            impair(world, &cast, links, Effect::Duplicate(*up_to), *lasts);
        }
        Action::Heal => recovery::heal(world),
        Action::HealMajority => recovery::heal_majority(world),
        Action::CheckStability => recovery::check_stability(world),
        Action::CheckTransfer => recovery::check_transfer(world),
    }
}

fn impair(world: &mut World<'_>, cast: &Cast, chosen: &Links, effect: Effect, lasts: Micros) {
    let (one, way) = (chosen.of.nodes(cast), chosen.way);
    let other = chosen.with.nodes(cast) - one;
    let is_hit = |from: usize, to: usize| match way {
        Way::Both => one.has(from) && other.has(to) || other.has(from) && one.has(to),
        Way::Out => one.has(from) && other.has(to),
        Way::In => other.has(from) && one.has(to),
        Way::Any => from != to && (one | other).has(from) && (one | other).has(to),
    };
    let links: [NodeSet; NODES_MAX] =
        std::array::from_fn(|from| (0..NODES_MAX).filter(|&to| is_hit(from, to)).collect());
    if links.iter().all(|receivers| receivers.is_empty()) {
        return;
    }
    world.record(None, EventKind::Action, || {
        let kind = chosen.kind.as_ref().map(|kind| format!("{kind} ")).unwrap_or_default();
        let messages = match way {
            Way::Both if one.len() + other.len() == 2 => format!("{kind}messages between {one} and {other}"),
            Way::Both => format!("{kind}messages from {one} to {other}, and back,"),
            Way::Out => format!("{kind}messages from {one} to {other}"),
            Way::In => format!("{kind}messages from {other} to {one}"),
            Way::Any => format!("{kind}messages among {}", one | other),
        };
        let what = match effect {
            Effect::Cut => format!("cut all {messages}"),
            Effect::Loss(percent) => format!("lose {percent} % of the {messages}"),
            Effect::Hold => format!("hold back the {messages}"),
            Effect::Delay(up_to) => format!("delay the {messages} by up to {},", duration(up_to)),
            Effect::Duplicate(up_to) => format!("repeat the {messages} up to {} later,", duration(up_to)),
        };
        format!("{what} for {}", duration(lasts))
    });
    let name = match effect {
        Effect::Cut => "cut",
        Effect::Loss(_) => "loss",
        Effect::Hold => "hold",
        Effect::Delay(_) => "delay",
        Effect::Duplicate(_) => "repetition",
    };
    let until = world.expiry(lasts);
    world.impair(Impairment { links, kind: chosen.kind.clone(), effect, until, name });
}
