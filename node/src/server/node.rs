//! The task that owns the node's state. It passes events of connections and disk threads to the replica, and carries out the
//! effects.
//!
//! All waiting events are handled together, so that many requests share a write, a sync and a message. Messages and
//! replies are sent last, after the trace is written.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};

use super::disk::{self, Job, Jobs};
use super::inbox::Inbox;
use super::peers::Peer;
use super::report::DiskMetrics;
use super::trace::Trace;
use super::{Membership, clock, now, report};
use crate::raft::{Body, Configuration, Limits, Message, NodeId, RequestId, Snapshot, Time, Write};
use crate::replica::{Effect, Replica, ReportFormat, Request, TraceRecord};
use crate::resp::Reply;
use crate::storage::{Folder, StorageError, read_chunk};
use crate::testing::LateMessages;
use crate::wire::{Frame, Hello};

/// Each chunk takes a round trip. So small chunks become larger if a snapshot would need more of them.
const CHUNKS_MAX: u64 = 16;

/// Receives the replies to the requests of one event, in the order of the requests.
pub(super) type Replies = oneshot::Sender<Vec<Reply>>;

/// An event from a connection.
#[derive(Debug)]
pub(super) enum Event {
    /// A message of another member.
    Message(Frame),
    /// Requests of a client.
    Requests(Vec<Request>, Replies),
    /// A request for the node's status. The reply is text.
    Report(ReportFormat, Replies),
}

/// An event from a disk thread.
#[derive(Debug)]
pub(super) enum DiskEvent {
    /// These writes were synced, in this time. With them, a snapshot with this content was installed.
    Written(Vec<Write>, Option<Bytes>, Duration),
    /// The disk is full. The write is repeated until there is room.
    Full(StorageError),
    /// A self-check of the disk has failed. The sentence says why.
    Finding(String),
    /// The disk failed.
    Failed(StorageError),
    /// A snapshot was saved, or saving it failed.
    SnapshotSaved(Result<Snapshot, StorageError>),
}

/// The state of a running node.
pub(super) struct Node {
    pub(super) replica: Replica,
    pub(super) membership: Membership,
    pub(super) data: PathBuf,
    /// Bytes of one snapshot chunk.
    pub(super) chunk_bytes: u64,
    /// The time between snapshots, if it is limited, and when the next one is due.
    pub(super) snapshot_timer: Option<(Duration, Time)>,
    pub(super) has_trial_crashes: bool,
    pub(super) late: Option<LateMessages>,
    pub(super) trace: Trace,
    pub(super) jobs: Jobs,
    pub(super) done: mpsc::UnboundedSender<DiskEvent>,
    pub(super) peers: BTreeMap<NodeId, Peer>,
    pub(super) pending: PendingRequests,
    pub(super) disk_metrics: DiskMetrics,
    /// Messages to send after the current events.
    pub(super) messages: Vec<Message>,
    pub(super) next_jobs: Vec<Job>,
    /// Whether all events that led to these jobs can wait.
    pub(super) can_wait: bool,
}

/// Requests whose replies are missing. Requests that arrived in one event are answered together.
#[derive(Default)]
pub(super) struct PendingRequests {
    latest: u64,
    /// Groups by the number of their first request.
    groups: BTreeMap<u64, Group>,
    answered: Vec<Group>,
}

struct Group {
    replies: Vec<Option<Reply>>,
    missing: usize,
    sender: Replies,
}

impl Node {
    /// Runs until no more events can arrive.
    ///
    /// # Errors
    /// When the disk fails. Then the node must stop, because it cannot keep its promises.
    pub(super) async fn run(mut self, mut inbox: Inbox) -> Result<(), StorageError> {
        self.apply_effects();
        self.send_all();
        while inbox.wait(self.replica.deadline()).await {
            // Timers come first: after a pause of the process, this node may no longer be the leader.
            self.can_wait = inbox.disk_events.is_empty();
            if now() >= self.replica.deadline() {
                self.can_wait = false;
                self.replica.tick(clock());
            }
            self.handle_events(inbox.events.drain(..));
            for event in inbox.disk_events.drain(..) {
                self.handle_disk_event(event)?;
            }
            if let Some((interval, due)) = self.snapshot_timer.as_mut().filter(|(_, due)| *due <= now()) {
                *due = now() + *interval;
                self.replica.make_snapshot();
            }
            self.apply_effects();
            self.send_all();
        }
        Ok(())
    }

    fn handle_events(&mut self, events: impl Iterator<Item = Event>) {
        let mut requests: Vec<(RequestId, Request)> = Vec::new();
        let mut reports = Vec::new();
        for event in events {
            match event {
                Event::Message(Frame { message, can_wait }) => {
                    self.can_wait &= can_wait;
                    self.receive(message);
                }
                Event::Requests(group, sender) => {
                    self.can_wait = false;
                    self.pending.add(group, sender, &mut requests);
                }
                Event::Report(format, replies) => reports.push((format, replies)),
            }
        }
        if !requests.is_empty() {
            self.replica.submit(requests, clock());
        }
        for (format, replies) in reports {
            // The receiver may be gone.
            let _ = replies.send(vec![Reply::Bulk(self.report(format).into())]);
        }
    }

    fn receive(&mut self, message: Message) {
        match &mut self.late {
            Some(late) => late.deliver(message, &mut self.replica, clock()),
            None => self.replica.receive(message, clock()),
        }
    }

    fn report(&self, format: ReportFormat) -> String {
        let metrics = report::metrics(&self.replica, &self.disk_metrics, self.pending.groups.len());
        match format {
            ReportFormat::Redis => report::redis(&self.replica),
            ReportFormat::Raft => report::lines(&metrics),
            ReportFormat::Prometheus => report::prometheus(&metrics),
        }
    }

    fn handle_disk_event(&mut self, event: DiskEvent) -> Result<(), StorageError> {
        match event {
            DiskEvent::Written(writes, restored, took) => {
                self.disk_metrics.record_sync(took);
                if restored.is_some() {
                    tracing::info!("{}: installed a snapshot from the leader", self.membership.id);
                }
                self.replica.written(&writes, restored, clock());
            }
            DiskEvent::Full(error) => {
                if self.disk_metrics.set_full(true) {
                    tracing::warn!("{}: {error}", self.membership.id);
                }
                self.replica.disk_is_full(clock());
                return Ok(());
            }
            DiskEvent::Finding(sentence) => {
                self.trace.write(now(), &TraceRecord::Mistake { sentence });
                return Ok(());
            }
            DiskEvent::Failed(error) => return Err(error),
            DiskEvent::SnapshotSaved(Err(error @ StorageError::Full { .. })) => {
                tracing::warn!("{}: {error}", self.membership.id);
                self.replica.saved(Err(error.to_string()), clock());
            }
            DiskEvent::SnapshotSaved(Err(error)) => return Err(error),
            DiskEvent::SnapshotSaved(Ok(snapshot)) => self.replica.saved(Ok(snapshot), clock()),
        }
        if self.disk_metrics.set_full(false) {
            tracing::info!("{}: the disk has room again and accepts writes", self.membership.id);
        }
        Ok(())
    }

    fn apply_effects(&mut self) {
        for effect in self.replica.effects() {
            match effect {
                Effect::Send(message) => self.messages.push(message),
                Effect::Write(write) => self.next_jobs.push(Job::Write(write)),
                Effect::Compact(last, in_use) => self.next_jobs.push(Job::Compact(last, in_use)),
                Effect::SaveSnapshot(save) => {
                    let (snapshot, machine) = *save;
                    disk::save(
                        &self.data,
                        self.membership.id,
                        snapshot,
                        machine,
                        self.has_trial_crashes,
                        self.done.clone(),
                    );
                }
                Effect::Reply(request, reply) => self.pending.answer(request, reply),
                Effect::ConfigurationChanged(configuration) => self.update_peers(&configuration),
                Effect::Trace(record) => self.trace.write(now(), &record),
            }
        }
    }

    /// Connects to new members, and disconnects from removed ones.
    fn update_peers(&mut self, configuration: &Arc<Configuration>) {
        if let Some(late) = &mut self.late {
            late.clear();
        }
        let Membership { id, cluster, members } = &self.membership;
        let known = |node: &NodeId| members.contains_key(node) || configuration.addresses.contains_key(node);
        self.peers.retain(|node, _| known(node));
        for (&node, address) in &configuration.addresses {
            if node == *id || self.peers.contains_key(&node) {
                continue;
            }
            if let Some(peer) = address.split_once('/').and_then(|(peer, _)| peer.parse().ok()) {
                let hello = Hello { cluster: *cluster, from: *id, to: node };
                self.peers.insert(node, Peer::open(hello, peer));
            }
        }
    }

    /// Passes writes to the disk, and sends all messages and replies.
    fn send_all(&mut self) {
        self.trace.flush();
        // The disk comes first: it works while the messages are sent.
        for job in take(&mut self.next_jobs) {
            self.jobs.send(job, self.can_wait);
        }
        let commit_quorum = if self.messages.is_empty() { BTreeSet::new() } else { self.commit_quorum() };
        for mut message in take(&mut self.messages) {
            if !self.add_chunk_data(&mut message) {
                continue;
            }
            if let Some(peer) = self.peers.get(&message.to) {
                peer.send(&message, !commit_quorum.contains(&message.to));
            }
        }
        self.peers.values().for_each(|peer| peer.link.flush());
        for Group { replies, sender, .. } in take(&mut self.pending.answered) {
            let replies =
                replies.into_iter().map(|reply| reply.expect("all requests of the group have a reply"));
            // The client may be gone.
            let _ = sender.send(replies.collect());
        }
    }

    /// The smallest quorum of the most up-to-date nodes. A commit waits only for their disks; the other followers may
    /// sync later. A slow follower in the quorum is soon replaced by a faster one.
    fn commit_quorum(&self) -> BTreeSet<NodeId> {
        let raft = self.replica.raft();
        let mut followers: Vec<_> = raft.followers().into_iter().flatten().collect();
        followers.sort_by_key(|(id, follower)| (Reverse(follower.matched), **id));
        let mut quorum = BTreeSet::from([self.membership.id]);
        for (id, _) in followers {
            if raft.configuration().is_quorum(|node| quorum.contains(&node)) {
                break;
            }
            quorum.insert(*id);
        }
        quorum
    }

    /// Adds the data to a snapshot chunk. Returns whether the message can be sent.
    fn add_chunk_data(&mut self, message: &mut Message) -> bool {
        let Body::InstallSnapshot { snapshot, offset, data, .. } = &mut message.body else {
            return true;
        };
        let length = (snapshot.size / CHUNKS_MAX).min(Limits::DEFAULT.chunk_bytes).max(self.chunk_bytes);
        // The data are probably in the page cache, since the snapshot is recent.
        match read_chunk(&Folder::open(&self.data), snapshot, *offset, length) {
            Ok(content) => {
                *data = content;
                true
            }
            Err(error) => {
                let (id, last) = (self.membership.id, snapshot.last);
                tracing::warn!("{id}: cannot read the snapshot at {last}: {error}");
                false
            }
        }
    }
}

impl PendingRequests {
    fn add(&mut self, group: Vec<Request>, sender: Replies, requests: &mut Vec<(RequestId, Request)>) {
        let first = self.latest + 1;
        let missing = group.len();
        self.latest += missing as u64;
        self.groups.insert(first, Group { replies: vec![None; missing], missing, sender });
        requests.extend((first..).map(RequestId).zip(group));
    }

    fn answer(&mut self, RequestId(request): RequestId, reply: Reply) {
        let Some(mut entry) = self.groups.range_mut(..=request).next_back() else {
            return;
        };
        let (&first, group) = (entry.0, &mut entry.1);
        let slot = &mut group.replies[(request - first) as usize];
        assert!(slot.is_none(), "request {request} was answered twice");
        *slot = Some(reply);
        group.missing -= 1;
        if group.missing == 0 {
            self.answered.extend(self.groups.remove(&first));
        }
    }
}
