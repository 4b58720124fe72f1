//! The self-checks: an observer that holds every step of one node against the paper.
//!
//! It remembers what the node was asked and told: votes, entries, replies, and when. After each step it decides whether the step was
//! right. A wrong step is found at once, even if it does no harm this time. It reads the state of the core, but makes every decision
//! itself. It does not check the invariants of Raft: `rafture-checker` does that with the traces of all nodes.
//!
//! - `step`: what all checks know of a step.
//! - `elections`: terms, timers and votes.
//! - `leader`, `follower`: the two sides of replication.
//! - `persistence`: what must be written and synced, and when.
//! - `members`: configurations and majorities.
//! - `clients`: when reads and writes may be answered.
//! - `requests`: membership changes, transfers, and the reasons for refusals.
//! - `sessions`: writes that clients repeat.

mod clients;
mod elections;
mod follower;
mod leader;
mod members;
mod persistence;
mod requests;
mod sessions;
mod step;

use std::collections::BTreeMap;

use bytes::BytesMut;

use super::TraceRecord;
use super::findings::Findings;
use crate::raft::{Config, Input, Message, Output, Raft, Recovered, Time};
use crate::replica::{Effect, Event, Observer, Request, State};
use crate::wire::{self, Hello};
use clients::Clients;
use elections::Elections;
use follower::Leaders;
use leader::Followers;
use members::Members;
use persistence::Persistence;
use requests::Requests;
use sessions::Sessions;
use step::{Before, Cause, Settings, Step};

/// What a node was asked and told, as far as its next steps depend on it.
#[derive(Debug)]
pub(super) struct SelfChecks {
    settings: Settings,
    /// The step in progress.
    before: Option<Before>,
    /// The message that has just arrived, if it is for another node.
    misrouted: Option<Message>,
    elections: Elections,
    followers: Followers,
    leaders: Leaders,
    persistence: Persistence,
    members: Members,
    clients: Clients,
    requests: Requests,
    sessions: Sessions,
    /// Room for the encoding of a message.
    encoded: BytesMut,
}

impl Observer for SelfChecks {
    fn observe(&mut self, event: Event<'_>, state: &State<'_>, effects: &mut Vec<Effect>) {
        let found = Findings::default();
        self.judge(event, state, &found);
        // Further findings mostly follow from the first one.
        if let Some(first) = found.into_vec().first() {
            effects.push(Effect::Trace(TraceRecord::Mistake { sentence: first.sentence(state.raft.id()) }));
        }
    }
}

impl SelfChecks {
    /// Begins with a node that starts at `now`, and should make a snapshot every `snapshot_bytes`.
    pub(super) fn new(config: &Config, recovered: &Recovered, snapshot_bytes: u64, now: Time) -> SelfChecks {
        SelfChecks {
            settings: Settings::of(config),
            before: None,
            misrouted: None,
            elections: Elections::new(now),
            followers: Followers::default(),
            leaders: Leaders::default(),
            persistence: Persistence::new(recovered, snapshot_bytes),
            members: Members::new(&config.configuration, recovered),
            clients: Clients::default(),
            requests: Requests::new(recovered),
            sessions: Sessions::default(),
            encoded: BytesMut::new(),
        }
    }

    /// Notes an event, and adds the checks that it fails to `found`.
    pub(super) fn judge(&mut self, event: Event<'_>, state: &State<'_>, found: &Findings) {
        let &State { raft, machine, now, .. } = state;
        match event {
            Event::Started | Event::Restored(_) => self.sessions = Sessions::new(machine),
            Event::Arrived(message) => self.misrouted = (message.to != raft.id()).then(|| message.clone()),
            Event::Submitted(id, Request::Write(_) | Request::Read { .. }) => self.clients.submitted(id),
            Event::DiskFull => self.persistence.is_full = true,
            Event::StepBegins(input) => self.begin_step(input, raft, now, found),
            Event::Stepped(outputs) => self.check_step(outputs, raft, now, found),
            Event::StepEnded => {
                self.clients.check_hints(state, self.elections.leader_of(raft.term()), found);
                self.persistence.check_log_size(raft, found);
            }
            Event::Applied(entry, reply) => self.sessions.applied(entry, reply, machine, found),
            Event::SnapshotBegun(snapshot) => {
                self.persistence.begin_snapshot(snapshot, raft, found);
                self.members.check_snapshot(snapshot, found);
            }
            Event::SnapshotEnded => self.persistence.end_snapshot(raft),
            Event::Compacted(last, in_use) => self.persistence.note_compaction(last, in_use),
            Event::Answered(id, reply) => {
                self.clients.check_answer(id, reply, raft, self.persistence.is_full, found);
            }
            _ => {}
        }
    }

    fn begin_step(&mut self, input: &Input, raft: &Raft, now: Time, found: &Findings) {
        let before = self.before.insert(Before::of(raft, input));
        self.requests.asked(input, raft, now);
        match (input, &before.cause) {
            (Input::Receive(message), Cause::Message(received)) => {
                if let Some(Message { from, to, .. }) = self.misrouted.take() {
                    found.check("receiver", false, || format!("handles a message from {from} to {to}"));
                }
                self.elections.before_receipt(raft, message, now, &self.settings);
                self.followers.before_receipt(raft, message, now);
                self.leaders.before_receipt(raft, received);
                self.clients.before_receipt(raft, message, now);
            }
            (Input::Read(requests) | Input::FollowerRead(requests), _) => {
                self.clients.asked(requests, raft, now);
            }
            (Input::Written(id), _) => self.persistence.note_sync(*id),
            _ => {}
        }
    }

    fn check_step(&mut self, outputs: &[Output], raft: &Raft, now: Time, found: &Findings) {
        let before = self.before.as_ref().expect("the step has begun");
        let step =
            &Step { before, raft, status: raft.status(), now, outputs, settings: &self.settings, found };
        self.elections.after_step(step);
        self.persistence.after_step(step);
        self.members.after_step(step);
        self.elections.check_victory(step, self.persistence.is_idle());
        self.followers.before_outputs(step);
        for output in outputs {
            if let Output::Send(message) = output {
                self.leaders.before_send(message, step);
                self.followers.before_send(message, step);
                check_encoding(message, &mut self.encoded, step);
                self.elections.before_send(message, step);
                self.persistence.before_send(message, step);
            }
            if let Output::ConfigurationChanged(configuration) = output {
                self.followers.members_changed(configuration, now);
            }
            self.clients.check_output(output, step, &self.followers);
            self.requests.check_output(output, step, &self.members, &self.followers);
        }
        self.leaders.after_step(step, &self.persistence);
        if step.leads() {
            self.followers.after_step(step);
            self.clients.check_leader(step, &self.followers);
            self.requests.check_leader(step, &self.followers);
        } else {
            self.followers.check_step_down(step);
            self.clients.check_follower(step, self.persistence.is_installing());
            self.requests.check_follower(step);
        }
    }
}

/// The receiver must get the message that the node sends.
fn check_encoding(message: &Message, buffer: &mut BytesMut, step: &Step<'_>) {
    let &Message { from, to, .. } = message;
    wire::encode(message, false, buffer);
    let decoded = wire::decode(buffer, Hello { cluster: 0, from, to });
    buffer.clear();
    step.check("encoding", matches!(decoded, Ok(Some(frame)) if frame.message == *message), || {
        format!("sends {to} a message that is different after it was encoded and decoded")
    });
}

/// Removes the oldest half if there are too many. Requests without an answer would fill the memory.
fn limit<K: Ord + Clone, V>(map: &mut BTreeMap<K, V>) {
    const ENTRIES_MAX: usize = 10_000;
    if map.len() > ENTRIES_MAX
        && let Some(middle) = map.keys().nth(ENTRIES_MAX / 2).cloned()
    {
        *map = map.split_off(&middle);
    }
}
