//! Chooses the few events of a recorded run that explain its violation.
//!
//! An event matters if it has changed what a reader sees of a node, and if a chain of messages leads from it to the nodes of the violation.

use std::collections::BTreeSet;

use crate::node_set::{NODES_MAX, NodeSet};
use crate::record::{Event, EventKind, State};
use crate::switch::Switch;
use crate::violation::Violation;

/// The most events of a story, without the messages of batches. Earlier ones are left out.
const EVENTS_MAX: usize = 48;
/// A cluster that is stuck changes nothing. So many of its last messages are shown instead.
const LAST_MESSAGES: usize = 4;
/// The most messages that are shown for one step that has handled a batch of them.
const BATCH_MAX: usize = 2;

pub(crate) struct Story {
    /// Positions in the record, in order.
    pub(crate) shown: Vec<usize>,
    /// The state of each node before the first of them, and whether it ran.
    pub(crate) opening: [Option<(State, bool)>; NODES_MAX],
}

pub(crate) fn story(events: &[Event], violation: &Violation) -> Story {
    let (is_cause, is_change) = (causes(events, violation), changes(events, violation));
    let first_action = events.iter().position(|event| event.kind == EventKind::Action).unwrap_or(0);
    // The first election is the same in most runs.
    let first = if is_change[first_action..].contains(&true) { first_action } else { 0 };
    let matters = |&place: &usize| match events[place].kind {
        EventKind::Action | EventKind::Remark | EventKind::Crash => true,
        EventKind::Start => events[place].time > 0,
        EventKind::Request => is_change[place] || events[place].title.starts_with("gets"),
        EventKind::Message | EventKind::Local => is_cause[place] && is_change[place],
        EventKind::Lost => false,
    };
    let mut shown: BTreeSet<usize> = (first..events.len()).filter(matters).collect();
    if is_stuck(violation) {
        let is_own = |&place: &usize| {
            events[place].kind == EventKind::Message
                && events[place].node.is_some_and(|node| violation.nodes.has(node))
        };
        shown.extend((first..events.len()).rev().filter(is_own).take(LAST_MESSAGES));
    } else {
        shown.extend(events.len().checked_sub(1));
    }
    let sources: Vec<usize> = shown.iter().filter_map(|&place| events[place].source).collect();
    shown.extend(sources);
    // Of the messages that a link loses, the first of each kind shows the fault.
    let mut lost = BTreeSet::new();
    for (place, event) in
        events.iter().enumerate().skip(first).filter(|(_, event)| event.kind == EventKind::Lost)
    {
        if event.source.is_some_and(|source| shown.contains(&source) && is_change[source])
            && lost.insert((event.node, &event.title))
        {
            shown.insert(place);
        }
    }
    let begin = shown.iter().copied().nth_back(EVENTS_MAX - 1).unwrap_or(0);
    // The messages of batches take little room, so they push no earlier event out.
    let batched: Vec<usize> =
        shown.iter().filter(|&&place| is_change[place]).flat_map(|&place| batch(events, place)).collect();
    shown.extend(batched.iter().flat_map(|&place| events[place].source.into_iter().chain([place])));
    let shown: Vec<usize> = shown.range(begin..).copied().collect();
    let mut opening: [Option<(State, bool)>; NODES_MAX] = Default::default();
    for event in &events[..shown.first().copied().unwrap_or(0)] {
        match (event.node.map(|node| &mut opening[node]), &event.state) {
            (Some(own), Some(state)) => *own = Some((state.clone(), true)),
            (Some(Some((_, is_up))), None) if event.kind == EventKind::Crash => *is_up = false,
            _ => {}
        }
    }
    Story { shown, opening }
}

/// Whether the violation is something that has not happened in time.
pub(crate) fn is_stuck(violation: &Violation) -> bool {
    use Switch::{CatchUp, Majority, Members, Quiescence, Replies, Serves, Stability, TransferWorks};
    let timed = [CatchUp, Serves, Majority, Members, Stability, Quiescence, TransferWorks, Replies];
    timed.contains(&violation.check)
}

/// The last messages that a node got without any effect, just before the timer or write at `place`. Some libraries handle their messages
/// in batches, so the effect shows only there.
fn batch(events: &[Event], place: usize) -> impl Iterator<Item = usize> {
    let step = &events[place];
    let earlier = if step.kind == EventKind::Local { &events[..place] } else { &[] };
    let own = earlier
        .iter()
        .enumerate()
        .rev()
        .filter(|(_, event)| event.node == step.node && event.kind != EventKind::Lost);
    let is_waiting = |event: &Event| {
        let has_effect = event.state.is_some() || !event.outputs.is_empty() || !event.answers.is_empty();
        matches!(event.kind, EventKind::Message | EventKind::Request) && !has_effect
    };
    own.take_while(move |(_, event)| is_waiting(event))
        .filter(|(_, event)| event.kind == EventKind::Message)
        .map(|(place, _)| place)
        .take(BATCH_MAX)
}

/// For each event, whether it happened before the end at a node of the violation, in Lamport's sense.
fn causes(events: &[Event], violation: &Violation) -> Vec<bool> {
    let (mut is_cause, mut nodes) = (vec![false; events.len()], violation.nodes);
    for (place, event) in events.iter().enumerate().rev().filter(|(_, event)| event.kind != EventKind::Lost) {
        if let Some(node) = event.node.filter(|&node| nodes.has(node) || is_cause[place]) {
            (is_cause[place], nodes) = (true, nodes | NodeSet::only(node));
            event.source.into_iter().for_each(|source| is_cause[source] = true);
        }
    }
    is_cause
}

/// For each event, whether it has changed what the picture shows. Commits count only at the nodes of the violation, and at the leader.
fn changes(events: &[Event], violation: &Violation) -> Vec<bool> {
    let empty = State::default();
    let mut states = [&empty; NODES_MAX];
    let is_change = |event: &'_ Event, before: &State, node: usize| {
        let Some(after) = &event.state else { return false };
        let (old, new) = (&before.status, &after.status);
        let is_watched = violation.nodes.has(node) || crate::checks::leads(new);
        (old.term, old.role, old.last, &old.terms, before.members())
            != (new.term, new.role, new.last, &new.terms, after.members())
            || is_watched && (before.commit(), before.length) != (after.commit(), after.length)
            || violation.check == Switch::Progress
                && before.followers(violation.nodes) != after.followers(violation.nodes)
    };
    let mut all = Vec::new();
    for event in events {
        let is_answered = event.answers.iter().any(|answer| answer.contains("length"));
        all.push(event.node.is_some_and(|node| is_answered || is_change(event, states[node], node)));
        event.node.zip(event.state.as_ref()).into_iter().for_each(|(node, state)| states[node] = state);
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The story of a run in which n2 gets a message of n1, with these outputs, and then applies a command at its timer.
    fn shown(outputs: Vec<String>) -> Vec<usize> {
        let event = |node, kind| Event::new(1, Some(node), kind, String::new());
        let events = [
            event(0, EventKind::Local),
            Event { source: Some(0), outputs, ..event(1, EventKind::Message) },
            Event { state: Some(State { length: 1, ..State::default() }), ..event(1, EventKind::Local) },
        ];
        story(&events, &Violation::new(Switch::State, "", NodeSet::only(1), String::new())).shown
    }

    #[test]
    fn a_message_is_shown_if_only_the_next_timer_can_have_handled_it() {
        assert_eq!(shown(Vec::new()), [0, 1, 2]);
        assert_eq!(shown(vec!["sends a reply".into()]), [2]);
    }
}
