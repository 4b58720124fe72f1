//! The record of a run for people: one event for each step, fault and lost message.

use std::fmt::{self, Write};

use rafture_adaptor::{Micros, Role, Status};

use crate::node_set::{NodeSet, id};
use crate::violation::Violation;

/// The text of a message is cut after this many characters.
const TEXT_MAX: usize = 400;
/// The most notes of one step.
const NOTES_MAX: usize = 200;
/// The first words of the outputs for the state machine.
pub(crate) const APPLIES: &str = "applies ";
pub(crate) const RESTORES: &str = "restores ";

/// One thing that happened in a run. Its text is one line of the trace.
#[derive(Debug, Clone, PartialEq)]
pub struct Event {
    pub(crate) time: Micros,
    /// `None` for a fault or a remark.
    pub(crate) node: Option<usize>,
    pub(crate) kind: EventKind,
    /// A few words.
    pub(crate) title: String,
    /// The whole text of a message.
    pub(crate) text: String,
    /// Its terms, indexes and flags.
    pub(crate) label: String,
    /// A violation of safety in this step, after which the run went on.
    pub(crate) broken: Option<Box<Violation>>,
    /// For a message: the event in which it was sent.
    pub(crate) source: Option<usize>,
    /// The state after it, if that has changed.
    pub(crate) state: Option<State>,
    /// What clients can see of it.
    pub(crate) answers: Vec<String>,
    /// Its other outputs.
    pub(crate) outputs: Vec<String>,
    /// What the node has logged.
    pub(crate) notes: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum EventKind {
    /// A fault or a request of the case.
    Action,
    /// The end of a fault, or a note of a check or a scenario.
    Remark,
    Start,
    Crash,
    Request,
    Message,
    Lost,
    /// A tick, the end of a write, or news of a connection.
    Local,
}

/// The status of a node, and the length of its list.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct State {
    pub(crate) status: Status,
    pub(crate) length: usize,
}

impl Event {
    pub(crate) fn new(time: Micros, node: Option<usize>, kind: EventKind, title: String) -> Event {
        Event {
            time,
            node,
            kind,
            title,
            text: String::new(),
            label: String::new(),
            broken: None,
            source: None,
            state: None,
            answers: Vec::new(),
            outputs: Vec::new(),
            notes: Vec::new(),
        }
    }

    pub(crate) fn set_text(&mut self, text: Option<&str>) {
        self.text = cut(text.unwrap_or_default());
        self.label = crate::label::label(&self.title, text.unwrap_or_default());
    }

    /// What it has done to the state machine and to clients, such as `applies 3 4, answers 4: length 2`.
    pub(crate) fn effects(&self) -> String {
        let applied = Vec::from_iter(self.outputs.iter().filter_map(|output| output.strip_prefix(APPLIES)));
        let applied = (!applied.is_empty()).then(|| format!("{APPLIES}{}", applied.join(" ")));
        let restored = self.outputs.iter().filter(|output| output.starts_with(RESTORES));
        Vec::from_iter(restored.chain(&applied).chain(&self.answers).map(String::as_str)).join(", ")
    }

    pub(crate) fn set_notes(&mut self, notes: &[String]) {
        self.notes =
            notes.iter().take(NOTES_MAX).map(|note| cut(note).replace(char::is_control, " ")).collect();
        self.notes.extend((notes.len() > NOTES_MAX).then(|| "…".into()));
    }

    /// Its line of the trace, and a line for each note.
    pub(crate) fn lines(&self) -> impl Iterator<Item = String> {
        [self.to_string()].into_iter().chain(self.notes.iter().map(|note| format!("{:14} | {note}", "")))
    }
}

fn cut(text: &str) -> String {
    let mut start: String = text.chars().take(TEXT_MAX).collect();
    start.extend((start.len() < text.len()).then_some('…'));
    start
}

impl State {
    /// Its commit index, or else its applied index.
    pub(crate) fn commit(&self) -> u64 {
        self.status.commit.or(self.status.applied).unwrap_or(0)
    }

    /// Such as `commit 7, list 5`.
    pub(crate) fn progress(&self) -> String {
        let index = match (self.status.commit, self.status.applied) {
            (Some(commit), _) => format!("commit {commit}, "),
            (None, Some(applied)) => format!("applied {applied}, "),
            (None, None) => String::new(),
        };
        format!("{index}list {}", self.length)
    }

    /// Such as `leader, term 3`.
    pub(crate) fn standing(&self) -> String {
        let role = self.status.role.map(|role| match role {
            Role::Follower if self.status.leads.is_some() => "not leader".to_owned(),
            Role::Follower => "follower".to_owned(),
            Role::PreCandidate => "pre-candidate".to_owned(),
            Role::Candidate => "candidate".to_owned(),
            Role::Leader => "leader".to_owned(),
        });
        let term = self.status.term.map(|term| format!("term {term}"));
        role.into_iter().chain(term).collect::<Vec<_>>().join(", ")
    }

    pub(crate) fn members(&self) -> String {
        let Status { voters, old_voters, learners, .. } = &self.status;
        let groups = [("voters", voters), ("were", old_voters), ("learners", learners)];
        let group = |(name, ids): &(&str, &Vec<u64>)| {
            let numbers: Vec<String> = NodeSet::of_ids(ids).ids().iter().map(u64::to_string).collect();
            (!ids.is_empty()).then(|| format!("{name} {}", numbers.join(" ")))
        };
        groups.iter().filter_map(group).collect::<Vec<_>>().join(", ")
    }

    /// The match index and the next index of each follower.
    pub(crate) fn followers(&self, nodes: NodeSet) -> String {
        let followers = self.status.followers.iter().filter(|follower| nodes.has(follower.node as usize - 1));
        let text = |follower: &rafture_adaptor::Progress| {
            let next = follower.next.map(|next| format!(" next {next}")).unwrap_or_default();
            format!("n{}: match {}{next}", follower.node, follower.matched)
        };
        followers.map(text).collect::<Vec<_>>().join(", ")
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let status = &self.status;
        let last_term = status.terms.last().map(|term| format!(" of term {term}")).unwrap_or_default();
        let parts = [
            self.standing(),
            status.vote.map(|vote| format!("vote n{vote}")).unwrap_or_default(),
            status.last.map(|last| format!("last {last}{last_term}")).unwrap_or_default(),
            self.progress(),
            self.members(),
            self.followers(NodeSet::first(crate::node_set::NODES_MAX)),
        ];
        f.write_str(&parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(", "))
    }
}

impl fmt::Display for Event {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let node = self.node.map_or("--".to_owned(), |node| format!("n{}", id(node)));
        let mut line = format!("{:>11.6} {node} {}", self.time as f64 / 1e6, self.title);
        if !self.text.is_empty() {
            write!(line, ": {}", self.text)?;
        }
        self.outputs.iter().chain(&self.answers).try_for_each(|output| write!(line, "; {output}"))?;
        if let Some(state) = &self.state {
            write!(line, " => {state}")?;
        }
        // Texts come from the library, and must not control a terminal.
        f.write_str(&line.replace(char::is_control, " "))
    }
}
