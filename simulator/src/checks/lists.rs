//! The state machines, and the history of the clients.
//!
//! Each state is a list of different commands, and all lists must be beginnings of one agreed list. That list is the only possible order of
//! the writes. So the history is linearizable exactly if each answer fits it and no read is stale, and that is checked at once.

use rafture_adaptor::Answer;

use super::Transition;
use crate::node_set::{NODES_MAX, NodeSet};
use crate::switch::Switch;
use crate::violation::{Variant, Violation};

#[derive(Default)]
pub(crate) struct Lists {
    /// The longest list, with the node that applied each command first.
    agreed: Vec<(u64, usize)>,
    /// The length of the list of each node.
    pub(crate) lengths: [usize; NODES_MAX],
    /// The nodes that have ever applied a command.
    pub(crate) appliers: NodeSet,
    /// By applied index: the length and the hash of the state there, and the first node that had it.
    states: Vec<Option<(usize, Option<u64>, usize)>>,
    /// The request with the number 1 comes first.
    requests: Vec<Request>,
    /// The greatest length that a client has been told, and the node that told it.
    told: (u64, usize),
    /// The number of requests that were done.
    pub(crate) acknowledged: u64,
}

struct Request {
    node: usize,
    /// `None` for a read.
    command: Option<u64>,
    /// [`Lists::told`] when it began.
    told: (u64, usize),
    answer: Option<Answer>,
    /// Whether its node has crashed since.
    is_orphan: bool,
    /// For the first request of a command: its place in the list, from 1, and how many of its requests were not refused.
    place: Option<usize>,
    open: u32,
}

impl Lists {
    /// The length of the longest list.
    pub(crate) fn length(&self) -> usize {
        self.agreed.len()
    }

    pub(crate) fn answer_of(&self, request: u64) -> Option<Answer> {
        self.request(request)?.answer
    }

    /// The commands of all proposals.
    pub(crate) fn commands(&self) -> impl DoubleEndedIterator<Item = u64> {
        self.requests.iter().filter_map(|request| request.command)
    }

    /// A request that a node should still answer, and that node.
    pub(crate) fn unanswered(&self, nodes: NodeSet) -> Option<(u64, usize)> {
        let is_open =
            |request: &Request| request.answer.is_none() && !request.is_orphan && nodes.has(request.node);
        (1..)
            .zip(&self.requests)
            .find(|(_, request)| is_open(request))
            .map(|(number, request)| (number, request.node))
    }

    fn request(&self, number: u64) -> Option<&Request> {
        self.requests.get((number as usize).checked_sub(1)?)
    }

    pub(super) fn start(&mut self, node: usize) {
        self.lengths[node] = 0;
        self.requests.iter_mut().for_each(|request| request.is_orphan |= request.node == node);
    }

    /// Notes a read, and returns the number of its request.
    pub(crate) fn read(&mut self, node: usize) -> u64 {
        let told = self.told;
        self.requests.push(Request {
            node,
            command: None,
            told,
            answer: None,
            is_orphan: false,
            place: None,
            open: 0,
        });
        self.requests.len() as u64
    }

    /// Notes the proposal of a new command, or of an `earlier` one. Returns the number of its request, and the command.
    pub(crate) fn propose(&mut self, node: usize, earlier: Option<u64>) -> (u64, u64) {
        let number = self.read(node);
        let command = earlier.unwrap_or(number);
        self.requests[number as usize - 1].command = Some(command);
        self.requests[command as usize - 1].open += 1;
        (number, command)
    }

    pub(crate) fn apply(&mut self, node: usize, command: u64, input: &str) -> Option<Violation> {
        self.lengths[node] += 1;
        let (place, name) = (self.lengths[node], NodeSet::only(node));
        self.appliers = self.appliers | name;
        if let Some(&(known, other)) = self.agreed.get(place - 1) {
            return (known != command).then(|| {
                let other = NodeSet::only(other);
                let sentence = format!("{name} has command {command} at place {place} of its list, but {other} had command {known} there");
                Violation::new(Switch::State, "differs", name | other, sentence).after(input)
            });
        }
        self.agreed.push((command, node));
        if self.request(command).is_none_or(|request| request.command != Some(command)) {
            let sentence = format!("{name} applied command {command}, which nobody has proposed");
            return Some(Violation::new(Switch::State, "invented", name, sentence).after(input));
        }
        let request = &mut self.requests[command as usize - 1];
        if request.open == 0 {
            let refuser = NodeSet::only(request.node);
            let sentence = format!("{name} applied command {command}, which {refuser} had refused");
            return Some(Violation::new(Switch::Answer, "refused", name | refuser, sentence));
        }
        let first = *request.place.get_or_insert(place);
        (first != place).then(|| {
            let sentence = format!(
                "{name} applied command {command} twice, at the places {first} and {place} of its list"
            );
            Violation::new(Switch::Once, "", name, sentence)
        })
    }

    pub(crate) fn restore(&mut self, node: usize, commands: &[u64], input: &str, found: &mut Vec<Violation>) {
        let (before, after) = (std::mem::take(&mut self.lengths[node]), commands.len());
        if after < before {
            let name = NodeSet::only(node);
            let sentence =
                format!("{name} had applied {before} commands, and then took a snapshot with only {after}");
            found.push(Violation::new(Switch::Commit, "old-snapshot", name, sentence).after(input));
        }
        found.extend(commands.iter().filter_map(|&command| self.apply(node, command, input)));
    }

    /// An equal applied index means an equal state. The `passive` nodes may be witnesses, which have no state.
    pub(super) fn step(&mut self, step: &Transition<'_>, passive: NodeSet, found: &mut Vec<Violation>) {
        let Some(index) = step.after.applied.filter(|&index| index > 0) else { return };
        self.states.resize(self.states.len().max(index as usize + 1), None);
        let (length, hash) = (self.lengths[step.node], step.after.hash);
        let (other_length, other_hash, other) =
            *self.states[index as usize].get_or_insert((length, hash, step.node));
        let variant = (passive.has(step.node) || passive.has(other)).then_some(Variant::Witness);
        // Later nodes must be compared with one that has a state.
        if passive.has(other) && length > 0 {
            self.states[index as usize] = Some((length, hash, step.node));
        }
        let (node, other) = (step.name(), NodeSet::only(other));
        let (detail, sentence) = if length != other_length {
            (
                "length",
                format!(
                    "at entry {index}, the list of {node} has the length {length}, but that of {other} had {other_length}"
                ),
            )
        } else if hash.zip(other_hash).is_some_and(|(own, other)| own != other) {
            (
                "hash",
                format!("at entry {index}, the state of {node} has another hash than that of {other} had"),
            )
        } else {
            return;
        };
        let variant = variant.filter(|_| length != other_length);
        found.push(
            Violation::new(Switch::State, detail, node | other, sentence).after(step.input).legal_as(variant),
        );
    }

    pub(crate) fn answer(&mut self, node: usize, number: u64, answer: Answer) -> Option<Violation> {
        let name = NodeSet::only(node);
        let wrong =
            |detail: &str, sentence: String| Some(Violation::new(Switch::Answer, detail, name, sentence));
        let Some(&Request { command, told, answer: earlier, .. }) = self.request(number) else {
            return wrong("unasked", format!("{name} answered request {number}, which nobody has made"));
        };
        if earlier.is_none_or(|earlier| earlier == Answer::Unknown) {
            self.requests[number as usize - 1].answer = Some(answer);
        }
        let length = match (answer, command) {
            (Answer::Ok(length), _) => length,
            (Answer::Fail, Some(command)) if earlier != Some(Answer::Fail) => {
                let first = &mut self.requests[command as usize - 1];
                first.open = first.open.saturating_sub(1);
                let place = first.place.filter(|_| first.open == 0)?;
                return wrong(
                    "refused",
                    format!("{name} refused command {command}, but it is at place {place} of the list"),
                );
            }
            (Answer::Fail | Answer::Unknown, _) => return None,
        };
        self.acknowledged += 1;
        self.told = self.told.max((length, node));
        let there = (length as usize).checked_sub(1).and_then(|place| self.agreed.get(place));
        match (command, there) {
            (Some(command), Some(&(there, other))) if there != command => {
                let other = NodeSet::only(other);
                let sentence = format!(
                    "{name} acknowledged command {command} at place {length}, but {other} had applied command {there} there"
                );
                Some(Violation::new(Switch::Answer, "of-another", name | other, sentence))
            }
            (Some(command), None) => wrong(
                "early",
                format!(
                    "{name} acknowledged command {command} at place {length}, but no node has applied a command there"
                ),
            ),
            (None, None) if length > 0 => wrong(
                "early",
                format!("{name} answered read {number} with the length {length}, but no list is so long"),
            ),
            (None, _) if length < told.0 => {
                let (told, other) = (told.0, NodeSet::only(told.1));
                let sentence = format!(
                    "{name} answered read {number} with the length {length}, but {other} had acknowledged the length {told} before that read began"
                );
                Some(Violation::new(Switch::FreshRead, "", name | other, sentence))
            }
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_answer_for_a_taken_place_names_the_node_that_took_it() {
        let mut lists = Lists::default();
        let ((_, first), (second, _)) = (lists.propose(2, None), lists.propose(0, None));
        assert!(lists.apply(2, first, "tick").is_none());
        let violation = lists.answer(0, second, Answer::Ok(1)).expect("a violation");
        assert_eq!(violation.nodes, NodeSet::of_ids(&[1, 3]));
        assert!(violation.sentence().contains("but n3 had applied command 1 there"));
    }
}
