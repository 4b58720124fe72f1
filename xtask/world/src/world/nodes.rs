//! What happens to nodes: they start and crash, receive messages and requests, and write to disk.

use rafture_checker::abstract_states::{Membership, NodeState, Writing};
use rafture_checker::liveness::AffectedSpan;
use rafture_checker::trace::Role as TraceRole;
use rafture_node::raft::{Body, Message, Raft, RequestId, Role};
use rafture_node::replica::{Effect, Request};
use rafture_node::resp::Reply;
use rafture_node::storage::{self, StorageError};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::{MS, SimEvent, World};
use crate::broken::{FRESH_READS, RECOVERY, SELF_CHECK};
use crate::trace;
use rafture_simulated_node::disk::Crash;
use rafture_simulated_node::messages::size;
use rafture_simulated_node::node::{Node, Requester};

/// A node with a full disk tries to write again after this time.
const FULL_DISK_RETRY: u64 = 200 * MS;
/// With late messages, the order to take over the leadership arrives up to so much later. The leader may have given up by then.
const LATE_TRANSFER_MAX: u64 = 600 * MS;

impl World {
    pub(crate) fn start(&mut self, node: usize) {
        if self.nodes[node].running.is_some() {
            return;
        }
        if let Err(error) = self.nodes[node].start(&self.plan.settings(), self.now) {
            let error = format!("n{} cannot start: {error}", node + 1);
            self.fail_check(RECOVERY, error);
            return;
        }
        self.trace_node(node, || "starts".into());
        self.after_event(node);
    }

    /// Crashes a node and starts it again with a damaged log. Returns whether it has started. If not, its disk is as before.
    pub(crate) fn restart_damaged(&mut self, node: usize, random: &mut ChaCha8Rng) -> bool {
        self.crash(node, Crash::Process, u32::MAX);
        let is_damaged = self.nodes[node].damage(random);
        self.trace_node(node, || format!("is damaged: {is_damaged}"));
        match self.nodes[node].start(&self.plan.settings(), self.now) {
            Ok(()) => {
                self.after_event(node);
                true
            }
            Err(error) => {
                self.trace_node(node, || format!("does not start: {error}"));
                self.nodes[node].repair();
                false
            }
        }
    }

    /// Crashes a node after `operations` more operations on its disk.
    pub(crate) fn crash(&mut self, node: usize, crash: Crash, operations: u32) {
        if self.nodes[node].running.is_none() {
            return;
        }
        self.trace_node(node, || format!("crashes ({crash:?})"));
        let mut random = ChaCha8Rng::seed_from_u64(self.random.random());
        self.nodes[node].crash(crash, operations, &mut random);
        self.situations.update(self.now, node, None);
        // Clients that wait for a reply never get one.
        self.delayed.retain(|(paused, _)| *paused != node);
    }

    /// Replaces a node by one with the same name and an empty disk. Messages from and to the old one are lost.
    pub(crate) fn wipe(&mut self, node: usize) {
        self.crash(node, Crash::Process, 0);
        self.trace_node(node, || "gets an empty disk".into());
        self.nodes[node].wipe();
        let id = self.nodes[node].id;
        let is_lost =
            |event: &SimEvent| matches!(event, SimEvent::Message(sent) if sent.from == id || sent.to == id);
        self.queue.retain(|event| !is_lost(event));
        self.delayed.retain(|(_, event)| !is_lost(event));
        self.start(node);
    }

    pub(crate) fn pause(&mut self, node: usize) {
        self.trace_node(node, || "is paused".into());
        self.nodes[node].is_paused = true;
    }

    pub(crate) fn resume(&mut self, node: usize) {
        if !std::mem::take(&mut self.nodes[node].is_paused) {
            return;
        }
        self.trace_node(node, || "is resumed".into());
        let (own, others) =
            std::mem::take(&mut self.delayed).into_iter().partition(|(paused, _)| *paused == node);
        self.delayed = others;
        let own: Vec<(usize, SimEvent)> = own;
        // A resumed process first notices that its timers have expired.
        let (ticks, rest): (Vec<_>, Vec<_>) =
            own.into_iter().map(|(_, event)| event).partition(|event| matches!(event, SimEvent::Tick { .. }));
        for event in ticks.into_iter().chain(rest) {
            self.queue.push(self.now, event);
        }
    }

    /// The node that leads. If several nodes believe that they lead, the one with the latest term.
    pub(crate) fn leader(&self) -> Option<usize> {
        let standing = |node: usize| Some((node, self.nodes[node].replica()?.raft().status()));
        let all = (0..self.nodes.len()).filter_map(standing);
        let leading = all.filter(|(_, standing)| standing.role == Role::Leader);
        leading.max_by_key(|(_, standing)| standing.term).map(|(node, _)| node)
    }

    /// The same with its Raft core.
    pub(crate) fn leading(&self) -> Option<(usize, &Raft)> {
        let leader = self.leader()?;
        Some((leader, self.nodes[leader].replica()?.raft()))
    }

    /// Sends an admin command to the leader, if there is one.
    pub(crate) fn administer(&mut self, request: Request) {
        if let Some(node) = self.leader() {
            self.trace_node(node, || format!("receives the admin command {request:?}"));
            let request = Box::new(request);
            self.queue.push(self.now + MS, SimEvent::Request { node, requester: Requester::Admin, request });
        }
    }

    /// Sends a request of a scenario, and returns the number under which its reply will be found.
    pub(crate) fn submit(&mut self, node: usize, request: Request) -> u64 {
        self.latest_submission += 1;
        let number = self.latest_submission;
        self.trace_node(node, || format!("receives the request {}", trace::request(&request)));
        self.request(node, Requester::Scenario(number), request);
        number
    }

    pub(super) fn receive(&mut self, message: Message) {
        let mut node = message.to.0 as usize - 1;
        if self.plan.reuses_addresses && self.nodes[node].running.is_none() {
            node = (node + 1) % self.nodes.len();
        }
        let clock = self.nodes[node].clock.read(self.now);
        self.trace_node(node, || format!("receives {}", trace::message(&message)));
        if let Some(running) = &mut self.nodes[node].running {
            running.replica.receive(message, clock);
            self.after_event(node);
        }
    }

    pub(super) fn tick(&mut self, node: usize, incarnation: u64, at: u64) {
        let clock = self.nodes[node].clock.read(self.now);
        let Some(running) = self.nodes[node].running_as(incarnation) else {
            return;
        };
        // The timer was set to an earlier time in the meantime, which has its own tick.
        if running.tick_at != at {
            return;
        }
        running.tick_at = u64::MAX;
        if running.replica.deadline() <= clock.now {
            running.replica.tick(clock);
        }
        self.after_event(node);
    }

    fn start_write(&mut self, node: usize) {
        let (low, high) = self.plan.sync_us;
        let micros = self.random.random_range(low..=high) + self.nodes[node].disk_delay_us;
        let at = (self.now + micros * 1000).max(self.nodes[node].disk_hangs_until);
        let incarnation = self.nodes[node].incarnation;
        let Some(running) = &mut self.nodes[node].running else {
            return;
        };
        if running.writing.is_empty() && !running.queue.is_empty() {
            running.writing = std::mem::take(&mut running.queue);
            self.queue.push(at, SimEvent::Written { node, incarnation });
            if let Some((crash, operations)) = self.nodes[node].crashes_in_write.take() {
                self.crash(node, crash, operations);
            }
        }
    }

    pub(super) fn written(&mut self, node: usize, incarnation: u64) {
        let clock = self.nodes[node].clock.read(self.now);
        let Some(running) = self.nodes[node].running_as(incarnation) else {
            return;
        };
        match running.storage.write(&running.writing) {
            Ok(restored) => {
                let writes = std::mem::take(&mut running.writing);
                running.storage.disk().note_writes(&writes);
                running.replica.written(&writes, restored, clock);
                writes.iter().for_each(|write| self.nodes[node].synced.written(write));
                self.remove_old_files(node);
                self.check_disk(node);
                self.after_event(node);
            }
            Err(StorageError::Full { .. }) => {
                running.replica.disk_is_full(clock);
                self.queue.push(self.now + FULL_DISK_RETRY, SimEvent::Written { node, incarnation });
            }
            Err(error) => match self.nodes[node].failing.take() {
                // The node ends, because nobody knows what is on the disk.
                Some(fault) => {
                    self.crash(node, Crash::Process, 0);
                    self.nodes[node].downed_by.insert(fault);
                }
                None => self.fail(node, "cannot write", &error),
            },
        }
    }

    /// A node must survive a power loss whenever its disk is idle.
    fn check_disk(&mut self, node: usize) {
        let own = &mut self.nodes[node];
        let running = own.running.as_mut().filter(|_| self.plan.audits_disks);
        if let Some(sentence) = running.and_then(|running| running.storage.disk().mistake(own.id)) {
            self.fail_check(SELF_CHECK, sentence);
        }
    }

    fn remove_old_files(&mut self, node: usize) {
        let own = &mut self.nodes[node];
        let Some(running) = own.running.as_mut().filter(|running| running.may_compact()) else {
            return;
        };
        if let Some((crash, operations)) = own.crashes_in_removal.take() {
            return self.crash(node, crash, operations);
        }
        if let Err(error) = running.compact() {
            self.fail(node, "cannot remove old files", &error);
        }
    }

    pub(super) fn saved(&mut self, node: usize, incarnation: u64) {
        let clock = self.nodes[node].clock.read(self.now);
        let id = self.nodes[node].id;
        let Some(running) = self.nodes[node].running_as(incarnation) else {
            return;
        };
        let Some(save) = running.saving.take() else {
            return;
        };
        let (snapshot, machine) = *save;
        match storage::save(running.storage.disk(), id, snapshot, &machine.image()) {
            Ok(snapshot) => {
                running.replica.saved(Ok(snapshot.clone()), clock);
                self.nodes[node].synced.saved(&snapshot);
            }
            Err(error) => running.replica.saved(Err(error.to_string()), clock),
        }
        self.after_event(node);
        // Files are only removed between two writes.
        if self.nodes[node].running.as_ref().is_some_and(|running| running.writing.is_empty()) {
            self.remove_old_files(node);
        }
    }

    pub(super) fn request(&mut self, node: usize, requester: Requester, request: Request) {
        let clock = self.nodes[node].clock.read(self.now);
        let Some(running) = &mut self.nodes[node].running else {
            // The connection is refused, so the request certainly has no effect.
            let reply = Reply::Error("NOLEADER the connection was refused".into());
            match requester {
                Requester::Client { client, attempt } => self.reply(client, attempt, reply),
                Requester::Scenario(number) => drop(self.replies.insert(number, reply)),
                Requester::Admin => {}
            }
            return;
        };
        if matches!(request, Request::Change(_)) {
            self.has_other_voters_since.get_or_insert(self.now);
        }
        running.latest_request += 1;
        let id = RequestId(running.latest_request);
        running.requesters.insert(id, requester);
        if matches!(request, Request::Read { .. }) {
            running.reads.insert(id, self.records.committed);
        }
        running.replica.submit(vec![(id, request)], clock);
        self.after_event(node);
    }

    /// Carries out the effects of an event at a node, and checks the invariants.
    fn after_event(&mut self, node: usize) {
        let now = self.now;
        if self.moving.is_some() && self.leader() == Some(node) {
            self.move_partition(node);
        }
        let Some(running) = &mut self.nodes[node].running else {
            return;
        };
        let (mut messages, commit) = (std::mem::take(&mut self.outgoing), running.replica.raft().commit().0);
        for effect in running.replica.effects() {
            let running = self.nodes[node].running.as_mut().expect("no effect crashes a node");
            match effect {
                Effect::Send(message) => messages.push(message),
                Effect::Write(write) => {
                    self.records.note_write(&write);
                    running.queue.push(write);
                }
                Effect::SaveSnapshot(save) => {
                    running.saving = Some(save);
                    let at = now + self.random.random_range(MS..40 * MS);
                    let incarnation = self.nodes[node].incarnation;
                    self.queue.push(at, SimEvent::Saved { node, incarnation });
                }
                Effect::Compact(last, in_use) => running.obsolete = Some((last, in_use)),
                Effect::Reply(request, reply) => {
                    let requester = running.requesters.remove(&request);
                    // A read must see all that was committed when it arrived.
                    let needed = running.reads.remove(&request).unwrap_or(0);
                    if commit < needed && !matches!(reply, Reply::Error(_)) {
                        let id = self.nodes[node].id;
                        let sentence = format!(
                            "{id} answered a read at entry {commit}, although {needed} was committed before"
                        );
                        self.fail_check(FRESH_READS, sentence);
                    }
                    match requester {
                        Some(Requester::Client { client, attempt }) => self.reply(client, attempt, reply),
                        Some(Requester::Scenario(number)) => {
                            self.trace_node(node, || format!("replies {reply:?}"));
                            self.replies.insert(number, reply);
                        }
                        Some(Requester::Admin) => {
                            self.trace_node(node, || format!("replies to the admin command: {reply:?}"));
                        }
                        None => {}
                    }
                }
                Effect::ConfigurationChanged(configuration) => {
                    self.trace_node(node, || {
                        format!("uses the configuration: {}", trace::configuration(&configuration))
                    });
                }
                Effect::Trace(record) => self.add_record(node, record),
            }
        }
        messages.drain(..).for_each(|message| self.send(node, message));
        self.outgoing = messages;
        self.set_timer(node);
        self.notice_usual_voters(node);
        // After the checks, because the node may crash in this write.
        self.start_write(node);
        self.situations.update(now, node, state(&self.nodes[node]));
    }

    /// Ends the time with other voters when a leader has committed that those from the start are back. Before that, nobody can say which
    /// nodes are a majority.
    fn notice_usual_voters(&mut self, node: usize) {
        let Some(from_ns) = self.has_other_voters_since.filter(|_| self.leader() == Some(node)) else {
            return;
        };
        let raft = self.nodes[node].replica().expect("it leads").raft();
        let configuration = raft.configuration();
        let voters = &configuration.voters;
        // Learners may be about to become voters.
        let are_usual = configuration.learners.is_empty()
            && voters.iter().map(|voter| voter.0 as usize).eq(1..=self.plan.options.nodes);
        if are_usual && !configuration.is_joint() && raft.commit() == raft.last().index {
            self.has_other_voters_since = None;
            let nodes = voters.iter().map(ToString::to_string).collect();
            self.affected.push(AffectedSpan { from_ns, to_ns: self.now, nodes });
        }
    }

    fn send(&mut self, node: usize, mut message: Message) {
        let chunk_bytes = self.plan.limits.chunk_bytes;
        let running = self.nodes[node].running.as_mut();
        if let Some(Err(error)) = running.map(|running| running.fill_chunk(&mut message, chunk_bytes)) {
            self.fail(node, "cannot read its snapshot", &error);
        }
        let to = message.to.0 as usize - 1;
        self.messages += 1;
        self.message_bytes += size(&message);
        let mut arrivals = self.network.arrivals(node, to, self.now, &mut self.random);
        // A run has so few of these that no fault would hit one.
        if message.body == Body::TimeoutNow && self.plan.has_late_messages && !self.is_closed {
            arrivals.iter_mut().for_each(|at| *at += self.random.random_range(0..LATE_TRANSFER_MAX));
        }
        if arrivals.is_empty() {
            self.trace_node(node, || format!("sends a message that is lost: {}", trace::message(&message)));
        }
        for (&at, copy) in arrivals.iter().zip(std::iter::repeat_n(message, arrivals.len())) {
            self.queue.push(at, SimEvent::Message(Box::new(copy)));
        }
    }

    fn set_timer(&mut self, node: usize) {
        let (clock, incarnation) = (self.nodes[node].clock, self.nodes[node].incarnation);
        let Some(running) = &mut self.nodes[node].running else {
            return;
        };
        let at = clock.when(running.replica.deadline()).max(self.now);
        if at < running.tick_at {
            running.tick_at = at;
            self.queue.push(at, SimEvent::Tick { node, incarnation, at });
        }
    }

    /// No simulated fault may make a disk unusable, so an error of the storage is a problem.
    fn fail(&mut self, node: usize, what: &str, error: &dyn std::fmt::Display) {
        let sentence = format!("n{} {what}: {error}", node + 1);
        self.fail_check(RECOVERY, sentence);
    }

    pub(super) fn trace_node(&mut self, node: usize, what: impl FnOnce() -> String) {
        self.trace.add(self.now, format_args!("n{}", node + 1), what);
    }
}

/// What decides the situation of a node; `None` if it is down.
fn state(node: &Node) -> Option<NodeState> {
    let running = node.running.as_ref()?;
    let raft = running.replica.raft();
    let (status, last, members) = (raft.status(), raft.last(), raft.configuration());
    Some(NodeState {
        role: match status.role {
            Role::Follower => TraceRole::Follower,
            Role::PreCandidate => TraceRole::PreCandidate,
            Role::Candidate => TraceRole::Candidate,
            Role::Leader => TraceRole::Leader,
        },
        term: status.term.0,
        synced_term: node.synced.term.0,
        commit_term: raft.term_and_chain_at(raft.commit()).map_or(0, |(term, _)| term.0),
        last_term: last.term.0,
        last_index: last.index.0,
        membership: Membership::of(
            members.is_voter(node.id),
            members.is_joint(),
            !members.learners.is_empty(),
        ),
        writing: match running.writing.last() {
            Some(write) if write.chunk.is_some() => Writing::ReceivedSnapshot,
            _ if running.saving.is_some() => Writing::OwnSnapshot,
            _ if raft.durable() < last.index => Writing::Entries,
            _ => Writing::Nothing,
        },
    })
}
