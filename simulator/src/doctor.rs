//! Tries each part of an adaptor by itself, in a healthy cluster, and says what its status lacks.

use std::collections::BTreeSet;

use rafture_adaptor::host::Nodes;
use rafture_adaptor::{Network, Role, Status};
use rafture_checker::raft::rules::STEPS;

use crate::case::{Action, Case, Step, duration};
use crate::checks::leads;
use crate::generate::Generator;
use crate::play::{Outcome, play};
use crate::random::Random;
use crate::record::{Event, EventKind};
use crate::subject::Settings;
use crate::switch::{Group, Switch, Switches};
use crate::target::{Aim, Links, Target, Way};
use crate::{ProtocolError, Subject};

/// This many random cases are run twice.
const REPEATS: usize = 12;
const UNSENT: &str =
    "no snapshot was sent, because the log still had all entries (hint: a first setting that keeps none)";

/// A part of a status: its name, whether a status has it, and what it adds besides the checks in the catalogue.
type Part = (&'static str, fn(&Status) -> bool, &'static str);

const PARTS: [Part; 9] = [
    ("role", |status| status.role.is_some(), "; it also adds faults at leaders, and the scenarios"),
    ("term", |status| status.term.is_some(), ""),
    ("vote", |status| status.vote.is_some(), ""),
    ("commit", |status| status.commit.is_some(), ""),
    ("applied", |status| status.applied.is_some(), ""),
    ("last", |status| status.last.is_some(), ""),
    ("terms", |status| !status.terms.is_empty(), "; it also adds logs to the picture (Raft only)"),
    ("followers", |status| !status.followers.is_empty(), ""),
    ("voters", |status| !status.voters.is_empty(), "; it also allows the feature change"),
];

/// What one smoke test has shown.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct SmokeTest {
    /// What was tried.
    pub part: String,
    /// How it went.
    pub result: SmokeResult,
    /// What was seen. It may have several lines.
    pub text: String,
}

/// How a smoke test went.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SmokeResult {
    /// The part works.
    Works,
    /// The adaptor leaves it out. That is allowed.
    Absent,
    /// The adaptor or its library does it wrong.
    Fails,
}

struct Doctor<'a> {
    nodes: &'a mut dyn Nodes,
    subject: &'a Subject,
    tell: &'a mut dyn FnMut(SmokeTest),
    kinds: Vec<String>,
    /// The settings of the next smoke test, if they may differ from the usual ones.
    settings: Option<Settings>,
    /// The signatures of the warnings that were told.
    warned: BTreeSet<String>,
}

/// Tries an adaptor, and tells each result at once. `twin` is a second instance of it, which must give the same runs.
///
/// # Errors
/// If the adaptor does not follow the protocol.
pub fn examine(
    nodes: &mut dyn Nodes,
    twin: &mut dyn Nodes,
    subject: &Subject,
    tell: &mut dyn FnMut(SmokeTest),
) -> Result<(), ProtocolError> {
    let mut doctor =
        Doctor { nodes, subject, tell, kinds: Vec::new(), settings: None, warned: BTreeSet::new() };
    doctor.describe();
    let Some(first) =
        doctor.try_part("commits", Vec::new(), |_| Ok("all nodes have applied a command".into()))?
    else {
        return Ok(());
    };
    doctor.kinds.clone_from(&first.kinds);
    doctor.show_status(&first);
    let all = || Target::of(Aim::All);
    let restart = Action::Kill { at: all(), lasts: subject.timeout(), power_loss: false, in_step: false };
    if doctor.has(Switch::Kill.name()) {
        doctor.try_part("restarts", vec![restart, Action::Heal], |_| {
            Ok("nothing is lost in a crash of all nodes".into())
        })?;
    }
    doctor.try_features()?;
    doctor.try_repeats(twin)
}

fn statuses(events: &[Event]) -> impl Iterator<Item = &Status> + Clone {
    events.iter().filter_map(|event| Some(&event.state.as_ref()?.status))
}

impl Doctor<'_> {
    fn tell(&mut self, part: &str, result: SmokeResult, text: String) {
        (self.tell)(SmokeTest { part: part.to_owned(), result, text });
    }

    /// Whether a fault, a feature or a call is on with some settings. These are then used for the next smoke test.
    fn has(&mut self, name: &str) -> bool {
        self.settings = self.subject.settings_with(&[name]);
        self.settings.is_some()
    }

    fn describe(&mut self) {
        let (subject, description) = (self.subject, &self.subject.description);
        let network = if description.network == Network::Connections { "connections" } else { "datagrams" };
        let text = format!(
            "{}, over {network}, with election timeouts of up to {}; settings: {}",
            subject.name(),
            duration(subject.timeout()),
            description.settings.len()
        );
        self.tell("describes", SmokeResult::Works, text);
    }

    fn show_status(&mut self, outcome: &Outcome) {
        let is_of_leader = |event: &&Event| event.state.as_ref().is_some_and(|state| leads(&state.status));
        if let Some(Event { node: Some(node), time, .. }) = outcome.events.iter().find(is_of_leader) {
            self.tell("elects", SmokeResult::Works, format!("n{} leads after {}", node + 1, duration(*time)));
        }
        let (present, absent): (Vec<_>, Vec<_>) =
            PARTS.iter().partition(|(_, has, _)| statuses(&outcome.events).any(has));
        let names: Vec<&str> = present.iter().map(|(name, ..): &&(&str, _, _)| *name).collect();
        if !names.is_empty() {
            self.tell("status", SmokeResult::Works, names.join(", "));
        }
        for (name, _, gain) in absent {
            let checks = STEPS.0.iter().filter(|(.., needs)| needs.contains(name));
            let checks = Vec::from_iter(checks.map(|(_, id, _)| STEPS.title(id))).join(", ");
            self.tell("status", SmokeResult::Absent, format!("`{name}` would add checks of {checks}{gain}"));
        }
        if outcome.kinds == ["message"] {
            let text = "a `kind` would add faults for single kinds, and better signatures";
            self.tell("messages", SmokeResult::Absent, text.into());
        }
    }

    /// Lets the cluster serve, and then carries out the actions. `judge` gets the events from the first action on.
    fn try_part(
        &mut self,
        part: &str,
        actions: Vec<Action>,
        judge: impl Fn(&[Event]) -> Result<String, String>,
    ) -> Result<Option<Outcome>, ProtocolError> {
        let mut case = Case::plain(self.subject, self.subject.description.nodes[0], 1);
        case.settings = self.settings.take().unwrap_or(case.settings);
        let after = |place| if place == 0 { 0 } else { self.subject.timeout() };
        let actions = [Action::Heal].into_iter().chain(actions);
        case.steps = (0..)
            .zip(actions)
            .map(|(seed, action)| Step { until: None, after: after(seed), action, seed })
            .collect();
        let outcome = play(self.nodes, self.subject, &case, true)?;
        let mut actions = (0..).zip(&outcome.events).filter(|(_, event)| event.kind == EventKind::Action);
        let events = &outcome.events[actions.nth(1).map_or(outcome.events.len(), |(place, _)| place)..];
        let judged = match &outcome.violation {
            Some(violation) => {
                let last = outcome.events.iter().skip(outcome.events.len().saturating_sub(8));
                let lines: String = last.map(|event| format!("\n{event}")).collect();
                Err(format!("{}: {}; the last events:{lines}", violation.signature(), violation.sentence()))
            }
            None if outcome.acknowledged == 0 => {
                Err("no request was done (hint: do not turn off `serves`)".into())
            }
            None => judge(events),
        };
        let works = judged.is_ok();
        let (Ok(text) | Err(text)) = judged;
        let success = if text == UNSENT { SmokeResult::Absent } else { SmokeResult::Works };
        self.tell(part, if works { success } else { SmokeResult::Fails }, text);
        for warning in &outcome.warnings {
            if self.warned.insert(warning.signature().to_owned()) {
                self.tell("warning", SmokeResult::Absent, warning.to_string());
            }
        }
        Ok(works.then_some(outcome))
    }

    fn try_features(&mut self) -> Result<(), ProtocolError> {
        let (leader, follower, all) =
            (|| Target::of(Aim::Leader), || Target::of(Aim::Follower(0)), || Target::of(Aim::All));
        let require = |holds: bool, works: &str, fails: &str| {
            if holds { Ok(works.to_owned()) } else { Err(fails.to_owned()) }
        };
        if self.has(Switch::Read.name()) {
            self.try_part("read", vec![Action::Read { at: all() }, Action::Heal], |_| {
                Ok("a read sees the last write".into())
            })?;
        }
        if self.has(Switch::Snapshot.name()) {
            let links = Links { of: follower(), with: all(), way: Way::Both, kind: None };
            let behind = Action::Partition { links, lasts: 10 * self.subject.timeout() };
            let actions = vec![
                behind,
                Action::Propose { at: leader(), count: 10 },
                Action::Snapshot { at: all() },
                Action::Heal,
            ];
            self.try_part("snapshot", actions, |events| {
                let mut outputs = events.iter().flat_map(|event| &event.outputs);
                let has_restored = outputs.any(|output| output.starts_with("restores"));
                Ok(if has_restored {
                    "a node that was partitioned catches up with a snapshot"
                } else {
                    UNSENT
                }
                .into())
            })?;
        }
        if self.has(Switch::Transfer.name()) {
            let actions = vec![Action::Transfer { at: leader(), to: follower() }, Action::Heal];
            self.try_part("transfer", actions, |events| {
                let has_candidate = statuses(events).any(|status| status.role == Some(Role::Candidate));
                require(has_candidate, "the target begins an election", "no node became a candidate")
            })?;
        }
        if self.has(Switch::Change.name()) {
            let count = self.subject.description.nodes[0];
            let change = |add, remove| Action::Change { at: leader(), add, learners: false, remove };
            let actions =
                vec![change(1, Target::default()), Action::Heal, change(0, follower()), Action::Heal];
            self.try_part("change", actions, |events| {
                let mut sizes =
                    statuses(events).filter(|status| leads(status)).map(|status| status.voters.len());
                let is_done = sizes.any(|size| size == count + 1) && sizes.any(|size| size == count);
                require(
                    is_done,
                    "a voter is added, and another is removed",
                    "the `voters` of the leader did not grow and shrink",
                )
            })?;
        }
        for name in self.subject.calls(&Settings::new()) {
            if !self.has(&name) {
                continue;
            }
            let call = |at| Action::Call { name: name.clone(), at, peer: follower() };
            self.try_part(&name, vec![call(leader()), call(follower()), Action::Heal], |_| {
                Ok("the cluster serves after this call".into())
            })?;
        }
        let declared = self.subject.switches(&Settings::new(), &[]);
        let absent = Switches::of(Group::Feature).filter(|feature| !declared.has(feature));
        if absent != Switches::default() {
            self.tell("features", SmokeResult::Absent, format!("not declared: {}", absent.names()));
        }
        Ok(())
    }

    fn try_repeats(&mut self, twin: &mut dyn Nodes) -> Result<(), ProtocolError> {
        let (mut random, mut steps) = (Random::new(1, 0), 0);
        let mut generator =
            Generator { subject: self.subject, random: &mut random, kinds: &self.kinds, avoided: &[] };
        let cases: Vec<Case> = (0..REPEATS).map(|_| generator.new_case()).collect();
        for case in cases {
            let one = play(self.nodes, self.subject, &case, true)?.events;
            let other = play(twin, self.subject, &case, true)?.events;
            // A log may have addresses and wall-clock times.
            let [one, other] = [one, other].map(|events| {
                Vec::from_iter(events.into_iter().map(|event| Event { notes: Vec::new(), ..event }))
            });
            let difference =
                (0..one.len().max(other.len())).find(|&place| one.get(place) != other.get(place));
            if let Some(place) = difference {
                let [one, other] = [one, other]
                    .map(|events| events.get(place).map_or("the run has ended".to_owned(), Event::to_string));
                let hint = "hint: look for a clock, a thread, random numbers, the order of a hash map, or something left from the last run";
                let step = place + 1;
                let text =
                    format!("two runs of one case first differ at step {step} ({hint})\n{one}\n{other}");
                self.tell("repeats", SmokeResult::Fails, text);
                return Ok(());
            }
            steps += one.len();
        }
        let text = format!("{REPEATS} runs with faults are the same twice, in all {steps} steps");
        self.tell("repeats", SmokeResult::Works, text);
        Ok(())
    }
}
