//! The built-in node as an adaptor like any other: `rafture sim` runs it unless `--adaptor` names another.
//!
//! It keeps its files on a disk of its own, which can lose and tear what was not synced. So a write has no content for the simulator,
//! which only decides when the write ends. The list of commands is the key `log`.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use rafture_adaptor::{self as adaptor, Adaptor, Answer, Description, Failure, Input, Progress, Start, Step};
use rafture_node::machine::Command;
use rafture_node::raft::{Body, Change, Index, Limits, Message, NodeId, RequestId, Role};
use rafture_node::replica::{Clock, Effect, Request, TraceRecord};
use rafture_node::resp::Reply;
use rafture_node::rules::Rules;
use rafture_node::storage;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::clock::NodeClock;
use crate::disk::Crash;
use crate::messages;
use crate::node::{Node, Observers, Running, Settings, address};

/// The name for `--adaptor`.
pub const NAME: &str = "rafture";
/// The setting that turns the self-checks of the node on.
pub const SELF_CHECKS: &str = "self-checks";
const KEY: &str = "log";
const ELECTION_TIMEOUT: (Duration, Duration) = (Duration::from_millis(150), Duration::from_millis(300));
const HEARTBEAT: Duration = Duration::from_millis(50);
/// A snapshot is saved in the background, within this many microseconds.
const SAVE_MAX: u64 = 40_000;

/// The nodes of one run.
pub struct BuiltIn {
    rules: Rules,
    /// The settings of the run, from its first start on.
    settings: Option<Settings>,
    /// The nodes that are down, with their disks.
    down: BTreeMap<adaptor::NodeId, Member>,
    /// With the setting `sessions`, each command has a session. Its client uses that again for a retry.
    sessions: Option<BTreeMap<u64, u64>>,
    bytes: u64,
}

/// A node and what the adaptor knows of it.
pub struct Member {
    node: Node,
    asked: BTreeMap<RequestId, Asked>,
    /// The length of the list that the simulator knows.
    length: i64,
    /// When the snapshot in progress is saved.
    saved_at: Option<u64>,
    /// A bit of its disk flips before its next start.
    is_damaged: bool,
}

#[derive(Clone, Copy)]
enum Asked {
    Request(u64),
    Session { request: u64, command: u64 },
}

/// A message, with the text that traces have for it.
#[derive(Clone)]
pub struct Packet(Message);

impl fmt::Debug for Packet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&messages::body(&self.0.body))
    }
}

fn node_id(id: adaptor::NodeId) -> NodeId {
    NodeId(id as u32)
}

impl BuiltIn {
    /// Nodes that follow these rules. A planted bug is a missing rule.
    pub fn new(rules: Rules) -> BuiltIn {
        BuiltIn { rules, settings: None, down: BTreeMap::new(), sessions: None, bytes: 0 }
    }

    /// The bytes of all messages of the run.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    fn settings(&self, start: &Start) -> Settings {
        let limits = Limits {
            message_bytes_max: start.number("message-bytes") as usize,
            in_flight_messages_max: start.number("in-flight-messages") as usize,
            in_flight_bytes_max: 4 << 10,
            uncommitted_bytes_max: start.number("uncommitted-bytes"),
            chunk_bytes: start.number("chunk-bytes"),
            keep_bytes: start.number("keep-bytes"),
            catch_up_bytes_max: start.number("catch-up-bytes"),
        };
        Settings {
            seed: 0,
            nodes: start.voters.len(),
            rules: self.rules,
            election_timeout: ELECTION_TIMEOUT,
            heartbeat: HEARTBEAT,
            limits,
            lease_drift: start.flag("lease").then_some(0.1),
            snapshot_bytes: start.number("snapshot-bytes"),
            segment_bytes: start.number("segment-bytes"),
            audits_disks: false,
        }
    }

    fn propose(&mut self, member: &mut Member, request: u64, command: u64, clock: Clock) {
        let text = command.to_string();
        let write = ["RPUSH", KEY, &text];
        let (asked, request) = match self.sessions.as_ref().map(|sessions| sessions.get(&command)) {
            None => (Asked::Request(request), messages::request(&[write], false)),
            Some(None) => {
                (Asked::Session { request, command }, messages::request(&[["RAFT.SESSION", "OPEN"]], false))
            }
            Some(Some(session)) => {
                let session = session.to_string();
                (
                    Asked::Request(request),
                    messages::request(
                        &[[&["RAFT.SESSION", "DO", &session, "1"][..], &write].concat()],
                        false,
                    ),
                )
            }
        };
        member.submit(Some(asked), request, clock);
    }

    fn reply(&mut self, member: &mut Member, asked: Asked, reply: &Reply, step: &mut Step<'_, Self>) {
        let is_refusal =
            |text: &str| ["MOVED", "NOLEADER", "BUSY", "FULL"].iter().any(|word| text.starts_with(word));
        match (asked, reply) {
            (Asked::Request(request), Reply::Integer(length)) => {
                step.answer(request, Answer::Ok(length.cast_unsigned()));
            }
            (Asked::Request(request), Reply::Error(text)) if is_refusal(text) => {
                step.answer(request, Answer::Fail);
            }
            (Asked::Request(request), _) => step.answer(request, Answer::Unknown),
            (Asked::Session { request, command }, Reply::Integer(session)) => {
                self.sessions
                    .iter_mut()
                    .for_each(|sessions| _ = sessions.entry(command).or_insert(session.cast_unsigned()));
                self.propose(member, request, command, member.clock(step));
            }
            (Asked::Session { request, .. }, _) => step.answer(request, Answer::Fail),
        }
    }

    /// Passes the effects and the state of a node on. With `is_restored`, its state machine was replaced.
    fn report(
        &mut self,
        member: &mut Member,
        is_restored: bool,
        step: &mut Step<'_, Self>,
    ) -> Result<(), Failure> {
        let chunk_bytes = self.settings.as_ref().map_or(0, |settings| settings.limits.chunk_bytes);
        while let effects = member.running().replica.effects()
            && !effects.is_empty()
        {
            for effect in effects {
                match effect {
                    Effect::Send(mut message) => {
                        member.running().fill_chunk(&mut message, chunk_bytes)?;
                        self.bytes += messages::size(&message);
                        step.send(message.to.0.into(), Packet(message));
                    }
                    Effect::Write(write) => {
                        member.running().queue.push(write);
                        step.write(());
                    }
                    Effect::SaveSnapshot(save) => {
                        member.running().saving = Some(save);
                        member.saved_at = Some(step.now + 1 + u64::from(step.random) % SAVE_MAX);
                    }
                    Effect::Compact(last, in_use) => member.running().obsolete = Some((last, in_use)),
                    Effect::Reply(id, reply) => {
                        if let Some(asked) = member.asked.remove(&id) {
                            self.reply(member, asked, &reply, step);
                        }
                    }
                    Effect::Trace(TraceRecord::Mistake { sentence }) => return Err(sentence.into()),
                    Effect::Trace(_) | Effect::ConfigurationChanged(_) => {}
                }
            }
        }
        member.report_list(is_restored, step);
        member.report_status(step);
        Ok(())
    }
}

impl Adaptor for BuiltIn {
    type Node = Member;
    type Message = Packet;
    type Write = ();

    fn describe(&self) -> Description {
        Description::new(NAME, ELECTION_TIMEOUT.1.as_micros() as u64)
            .drift(0.09)
            .features(&[
                "read",
                "snapshot",
                "transfer",
                "change",
                "joint-change",
                "learners",
                "rejoin",
                "retry",
            ])
            .calls(&["set-wall-clock", "flip-bit"])
            .promises(&["pre-vote", "check-quorum", "leadership-transfer", "replies", "lab-limits"])
            .setting(SELF_CHECKS, [true])
            .setting("lease", [false, true])
            .setting("sessions", [false, true])
            .setting("message-bytes", [1 << 10, 1, 100])
            .setting("in-flight-messages", [8, 1, 3])
            .setting("uncommitted-bytes", [32 << 10, 256])
            .setting("chunk-bytes", [1 << 10, 32, 128])
            .setting("keep-bytes", [0, 256, 2 << 10])
            .setting("catch-up-bytes", [2 << 10, 0])
            .setting("snapshot-bytes", [1 << 20, 256, 1 << 10])
            .setting("segment-bytes", [8 << 10, 2 << 10])
            .except("lease", true, &["clock"])
            .except("sessions", false, &["retry"])
    }

    fn reset(&mut self) {
        *self = BuiltIn::new(self.rules);
    }

    fn start(&mut self, start: &Start, _: Vec<()>, step: &mut Step<'_, Self>) -> Result<Member, Failure> {
        let mut settings = self.settings.take().unwrap_or_else(|| {
            self.sessions = start.flag("sessions").then(BTreeMap::new);
            self.settings(start)
        });
        settings.seed = step.random.into();
        let settings = self.settings.insert(settings);
        let mut member = self.down.remove(&step.node).unwrap_or_else(|| {
            let mut node =
                Node::new(node_id(step.node), NodeClock::new(0, 1_000_000, u64::from(step.random) % 5000));
            node.observers = Observers { traced: false, audited: start.flag(SELF_CHECKS) };
            Member { node, asked: BTreeMap::new(), length: 0, saved_at: None, is_damaged: false }
        });
        let (node, now) = (&mut member.node, step.now * 1000);
        let is_damaged = std::mem::take(&mut member.is_damaged)
            && node.damage(&mut ChaCha8Rng::seed_from_u64(settings.seed));
        // A node may refuse a damaged disk. Its operator then repairs the disk.
        if is_damaged && node.start(settings, now).is_err() {
            node.repair();
        }
        node.start(settings, now)?;
        self.report(&mut member, true, step)?;
        Ok(member)
    }

    fn step(
        &mut self,
        member: &mut Member,
        input: Input<Packet>,
        step: &mut Step<'_, Self>,
    ) -> Result<(), Failure> {
        let (clock, mut is_restored) = (member.clock(step), false);
        match input {
            Input::Tick => member.tick(clock, step.now)?,
            Input::Message { message, .. } => member.running().replica.receive(message.0, clock),
            Input::Written { count } => is_restored = member.write(count, clock)?,
            Input::Propose { request, command } => self.propose(member, request, command, clock),
            Input::Read { request } => {
                let at_follower = step.random.is_multiple_of(2);
                member.submit(
                    Some(Asked::Request(request)),
                    messages::request(&[["LLEN", KEY]], at_follower),
                    clock,
                );
            }
            Input::Snapshot => member.submit(None, Request::Snapshot, clock),
            Input::Transfer { to } => member.submit(None, Request::Transfer(Some(node_id(to))), clock),
            Input::Change(change) => {
                let addresses =
                    |ids: Vec<u64>| ids.into_iter().map(node_id).map(|id| (id, address(id))).collect();
                let remove = change.remove.into_iter().map(node_id).collect();
                let change =
                    Change { voters: addresses(change.add), learners: addresses(change.learners), remove };
                member.submit(None, Request::Change(change), clock);
            }
            Input::Call { name, .. } if name == "flip-bit" => member.is_damaged = true,
            // Less than the time after which a session expires.
            Input::Call { .. } => {
                member.node.clock.change(step.now * 1000, 1_000_000, u64::from(step.random) % 1_000_000);
            }
            _ => {}
        }
        self.report(member, is_restored, step)
    }

    fn crash(&mut self, mut member: Member, crash: adaptor::Crash) {
        let mut random = ChaCha8Rng::seed_from_u64(crash.random.into());
        let kind = match (crash.power_loss, random.random_bool(0.5)) {
            (false, _) => Crash::Process,
            (true, false) => Crash::Power,
            (true, true) => Crash::Torn,
        };
        let running = member.running();
        running.writing = std::mem::take(&mut running.queue);
        member.node.crash(kind, random.random_range(0..8), &mut random);
        self.down.insert(crash.node, Member { asked: BTreeMap::new(), length: 0, saved_at: None, ..member });
    }

    fn label(Packet(message): &Packet) -> (&'static str, Option<u64>) {
        let kind = match &message.body {
            Body::PreVote { .. } => "pre-vote",
            Body::PreVoteReply { .. } => "pre-vote-reply",
            Body::RequestVote { .. } => "vote",
            Body::RequestVoteReply { .. } => "vote-reply",
            Body::AppendEntries { entries, .. } if entries.is_empty() => "heartbeat",
            Body::AppendEntries { .. } => "append",
            Body::AppendEntriesReply { .. } => "append-reply",
            Body::InstallSnapshot { .. } => "chunk",
            Body::InstallSnapshotReply { .. } => "chunk-reply",
            Body::TimeoutNow => "timeout-now",
            Body::ReadIndex { .. } => "read-index",
            Body::ReadIndexReply { .. } => "read-index-reply",
        };
        (kind, Some(message.term.0))
    }
}

impl Member {
    fn running(&mut self) -> &mut Running {
        self.node.running.as_mut().expect("the simulator calls only running nodes")
    }

    fn clock(&self, step: &Step<'_, BuiltIn>) -> Clock {
        self.node.clock.read(step.now * 1000)
    }

    fn submit(&mut self, asked: Option<Asked>, request: Request, clock: Clock) {
        let running = self.running();
        running.latest_request += 1;
        let id = RequestId(running.latest_request);
        running.replica.submit(vec![(id, request)], clock);
        self.asked.extend(asked.map(|asked| (id, asked)));
    }

    fn tick(&mut self, clock: Clock, now: u64) -> Result<(), Failure> {
        let (id, is_saved) = (self.node.id, self.saved_at.take_if(|at| *at <= now).is_some());
        let running = self.running();
        if let Some(save) = running.saving.take_if(|_| is_saved) {
            let snapshot = storage::save(running.storage.disk(), id, save.0, &save.1.image())?;
            running.replica.saved(Ok(snapshot), clock);
        } else {
            running.compact()?;
        }
        if running.replica.deadline() <= clock.now {
            running.replica.tick(clock);
        }
        Ok(())
    }

    /// Carries out the oldest writes. Returns whether they have installed a snapshot.
    fn write(&mut self, count: usize, clock: Clock) -> Result<bool, Failure> {
        let running = self.running();
        let writes: Vec<_> = running.queue.drain(..count).collect();
        let restored = running.storage.write(&writes)?;
        let is_restored = restored.is_some();
        running.replica.written(&writes, restored, clock);
        running.compact()?;
        Ok(is_restored)
    }

    fn report_list(&mut self, is_restored: bool, step: &mut Step<'_, BuiltIn>) {
        let (replica, key) = (self.node.replica().expect("it runs"), || Bytes::from_static(KEY.as_bytes()));
        if !is_restored && step.status().applied == Some(replica.raft().commit().0) {
            return;
        }
        let first = if is_restored { 0 } else { self.length };
        let Reply::Array(values) = replica.machine().read(&Command::LRange(key(), first, -1)) else { return };
        self.length = first + values.len() as i64;
        let number = |value: Reply| match value {
            Reply::Bulk(text) => str::from_utf8(&text).ok().and_then(|text| text.parse().ok()).unwrap_or(0),
            _ => 0,
        };
        let commands = values.into_iter().map(number);
        if is_restored {
            step.restore(commands.collect());
        } else {
            commands.for_each(|command| step.apply(command));
        }
    }

    fn report_status(&self, step: &mut Step<'_, BuiltIn>) {
        let replica = self.node.replica().expect("it runs");
        step.deadline(replica.deadline().0.div_ceil(1000).min(self.saved_at.unwrap_or(u64::MAX)));
        let (raft, status, id) = (replica.raft(), step.status(), |node: NodeId| u64::from(node.0));
        status.role = Some(match raft.status().role {
            Role::Follower => adaptor::Role::Follower,
            Role::PreCandidate => adaptor::Role::PreCandidate,
            Role::Candidate => adaptor::Role::Candidate,
            Role::Leader => adaptor::Role::Leader,
        });
        (status.term, status.vote) = (Some(raft.status().term.0), raft.hard_state().vote.map(id));
        (status.leader, status.hash) = (replica.leader().map(id), Some(replica.machine().digest()));
        (status.commit, status.applied) = (Some(raft.commit().0), Some(raft.commit().0));
        let term_at = |index| raft.term_and_chain_at(Index(index)).map_or(0, |(term, _)| term.0);
        status.set_log(raft.base().index.0 + 1, raft.last().index.0, term_at);
        let members = raft.configuration();
        let groups = [&mut status.voters, &mut status.old_voters, &mut status.learners];
        for (group, nodes) in groups.into_iter().zip([&members.voters, &members.outgoing, &members.learners])
        {
            group.clear();
            group.extend(nodes.iter().copied().map(id));
        }
        status.followers.clear();
        for (&node, progress) in raft.followers().into_iter().flatten() {
            status.followers.push(Progress {
                node: id(node),
                matched: progress.matched.0,
                next: Some(progress.next.0),
            });
        }
    }
}
