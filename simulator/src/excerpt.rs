//! Chooses the few events of a recorded run that explain its violation.
//!
//! An event matters if it has changed what a reader sees of a node, and if a chain of messages leads from it to the nodes of the violation.

use std::collections::{BTreeMap, BTreeSet};

use crate::checks::term_at;
use crate::node_set::{NODES_MAX, NodeSet};
use crate::record::{Event, EventKind, State};
use crate::switch::Switch;
use crate::violation::Violation;

/// The most steps of an excerpt, without the messages of batches. Those just before a broken rule stay.
const STEPS_MAX: usize = 36;
/// So many of them show how a run ends, long after it went wrong.
const LAST_STEPS: usize = 8;
/// The most faults and requests of an excerpt.
const ACTIONS_MAX: usize = 40;
/// So many messages before a broken rule are followed back to their senders.
const CHAIN: usize = 2;
/// A cluster that is stuck changes nothing. So many of its last messages are shown instead.
const LAST_MESSAGES: usize = 4;
/// The most messages that are shown for one step that has handled a batch of them.
const BATCH_MAX: usize = 2;

pub(crate) struct Excerpt {
    /// Positions in the record.
    pub(crate) shown: BTreeSet<usize>,
    /// Where the reader needs the states of all nodes, with the number of steps that matter and are left out before it.
    pub(crate) openings: BTreeMap<usize, usize>,
    /// The first step that breaks a rule, if the run went on after it.
    pub(crate) first_broken: Option<usize>,
    /// The steps and messages that led directly to the first broken rule.
    pub(crate) chain: BTreeSet<usize>,
    /// The steps up to that rule in which a log lost a committed entry, with its index.
    pub(crate) losses: BTreeMap<usize, u64>,
}

pub(crate) fn excerpt(events: &[Event], violation: &Violation) -> Excerpt {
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
    // After the first broken rule, only the harm is left to show.
    let first_broken = events.iter().position(|event| event.broken.is_some());
    let detailed = first..=first_broken.unwrap_or(events.len());
    // Of the messages that a link loses, the first one shows the fault.
    let mut lost = BTreeSet::new();
    for (place, event) in events
        .iter()
        .enumerate()
        .filter(|(place, event)| event.kind == EventKind::Lost && detailed.contains(place))
    {
        if event.source.is_some_and(|source| shown.contains(&source) && is_change[source])
            && lost.insert((event.node, event.source.map(|source| events[source].node)))
        {
            shown.insert(place);
        }
    }
    let guilty = first_broken.or(events.len().checked_sub(1).filter(|_| !is_stuck(violation)));
    let losses = guilty.map(|place| losses(&events[..=place])).unwrap_or_default();
    let mut chain = guilty.map(|place| chain(events, place)).unwrap_or_default();
    chain.extend(losses.keys().rev().take(CHAIN));
    // A cluster gets stuck before the faults end, or soon after that.
    let healed =
        events.iter().rposition(|event| event.kind == EventKind::Action).filter(|_| is_stuck(violation));
    let stuck = healed.and_then(|place| shown.range(place..).nth(LAST_STEPS).copied());
    let mut openings = shorten(events, &mut shown, first_broken.or(stuck));
    // The messages of batches take little room, so they push no earlier event out.
    let batched = shown.iter().filter(|&&place| is_change[place]).flat_map(|&place| batch(events, place));
    let added = Vec::from_iter(batched.filter(|place| detailed.contains(place)).chain(chain.iter().copied()));
    shown.extend(added.iter().flat_map(|&place| events[place].source.into_iter().chain([place])));
    // The picture has more to say there than this remark.
    let repeats = |place: usize| {
        events[place]
            .broken
            .as_ref()
            .zip(events.get(place + 1))
            .is_some_and(|(broken, next)| next.title.ends_with(broken.sentence()))
    };
    first_broken.filter(|&place| repeats(place)).into_iter().for_each(|place| _ = shown.remove(&(place + 1)));
    openings.entry(shown.first().copied().unwrap_or(0)).or_default();
    Excerpt { shown, openings, first_broken, chain, losses }
}

/// Keeps the steps before the run went `wrong`, those before its end, and the actions. Returns the end and the length of each gap.
fn shorten(events: &[Event], shown: &mut BTreeSet<usize>, wrong: Option<usize>) -> BTreeMap<usize, usize> {
    let (actions, steps): (Vec<usize>, Vec<usize>) =
        shown.iter().partition(|&&place| events[place].kind == EventKind::Action);
    let (early, late) =
        steps.split_at(steps.partition_point(|&place| wrong.is_none_or(|wrong| place <= wrong)));
    let late_kept = if steps.len() <= STEPS_MAX { late.len() } else { late.len().min(LAST_STEPS) };
    *shown = actions.into_iter().rev().take(ACTIONS_MAX).collect();
    let mut gaps = BTreeMap::new();
    for (part, kept) in [(early, STEPS_MAX - late_kept), (late, late_kept)] {
        let omitted = part.len().saturating_sub(kept);
        shown.extend(&part[omitted..]);
        gaps.extend(part.get(omitted).filter(|_| omitted > 0).map(|&place| (place, omitted)));
    }
    gaps
}

/// A minority may lose a committed entry, so no rule forbids that. But if a write is lost later, this is mostly where it began.
fn losses(events: &[Event]) -> BTreeMap<usize, u64> {
    let (mut committed, mut states, mut all) = (BTreeMap::new(), [None; NODES_MAX], BTreeMap::new());
    let term = |state: &State, index| term_at(state.status.last, &state.status.terms, index);
    for (place, event) in events.iter().enumerate() {
        let Some((node, after)) = event.node.zip(event.state.as_ref()) else { continue };
        if let Some(before) = states[node].replace(after) {
            let is_lost = |&(&index, &own): &(&u64, &u64)| {
                let is_gone = after.status.last.is_some_and(|last| last < index);
                term(before, index) == Some(own)
                    && (is_gone || term(after, index).is_some_and(|now| now != own))
            };
            all.extend(committed.iter().find(is_lost).map(|(&index, _)| (place, index)));
        }
        let next = committed.last_key_value().map_or(1, |(index, _)| index + 1);
        committed.extend((next..=after.commit()).filter_map(|index| Some((index, term(after, index)?))));
    }
    all
}

/// The step at `place`, the message that it has handled, the message that the sender had handled, and so on.
fn chain(events: &[Event], mut place: usize) -> BTreeSet<usize> {
    let mut all = BTreeSet::new();
    for _ in 0..CHAIN {
        let message = batch(events, place).next().unwrap_or(place);
        all.extend([place, message]);
        let Some(source) = events[message].source else { break };
        place = source;
    }
    all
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

    /// The excerpt of a run in which n2 gets a message of n1, with these outputs, and then applies a command at its timer.
    fn shown(outputs: Vec<String>) -> Vec<usize> {
        let event = |node, kind| Event::new(1, Some(node), kind, String::new());
        let events = [
            event(0, EventKind::Local),
            Event { source: Some(0), outputs, ..event(1, EventKind::Message) },
            Event { state: Some(State { length: 1, ..State::default() }), ..event(1, EventKind::Local) },
        ];
        Vec::from_iter(
            excerpt(&events, &Violation::new(Switch::State, "", NodeSet::only(1), String::new())).shown,
        )
    }

    #[test]
    fn a_message_is_shown_if_only_the_next_timer_can_have_handled_it() {
        assert_eq!(shown(Vec::new()), [0, 1, 2]);
        assert_eq!(shown(vec!["sends a reply".into()]), [2]);
    }
}
