//! The application around the library: connections, timers, the list, and the way from one configuration to the next.
//!
//! A node drops its instance when it reads a decided stop sign. Whoever is still in an earlier configuration then gets the state from it.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use omnipaxos::util::LogEntry;
use rafture_adaptor::{Answer, Change, Failure, Input, Micros, NodeId, Role, Start};

use crate::Step;
use crate::disk::{Disk, Operation};
use crate::message::{CACHE_SIZE, Command, Epoch, Message, Parcel, USES_SNAPSHOTS, term};
use crate::replica::Replica;
use crate::settings::Settings;
use crate::version::{self, Index};

#[derive(Clone)]
pub enum Write {
    /// One call of the library's storage.
    Storage(Vec<Operation>),
    /// Without snapshots, the application must keep what a trim may remove.
    Applied(u64),
    /// It replaces all earlier writes.
    Epoch(Rc<Epoch>),
}

pub struct Node {
    settings: Settings,
    epoch: Rc<Epoch>,
    /// `None` if the node is no member of that configuration.
    replica: Option<Replica>,
    list: Vec<u64>,
    /// The number of entries of the present log that are in the list.
    applied: Index,
    /// The request that waits for each command.
    waiting: BTreeMap<u64, u64>,
    /// The nodes to which it has had a connection since its start.
    peers: BTreeSet<NodeId>,
    has_restarted: bool,
    tick_at: Micros,
    send_at: Option<Micros>,
}

impl Node {
    pub fn start(start: &Start, saved: Vec<Write>, step: &mut Step) -> Result<Node, Failure> {
        let settings = Settings::new(start, step.node);
        USES_SNAPSHOTS.set(settings.has_snapshots);
        CACHE_SIZE.set(settings.cache_size);
        let cluster = settings.cluster(1, start.voters.clone());
        let mut epoch = Rc::new(Epoch { cluster, entries: 0, commands: Vec::new() });
        let (mut operations, mut applied) = (Vec::new(), Vec::new());
        for write in saved {
            match write {
                Write::Storage(more) => operations.extend(more),
                Write::Applied(command) => applied.push(command),
                Write::Epoch(later) => epoch = later,
            }
        }
        let mut node = Node {
            replica: None,
            list: Vec::new(),
            applied: applied.len() as Index,
            waiting: BTreeMap::new(),
            peers: BTreeSet::new(),
            has_restarted: start.life > 1,
            // The library begins a round of heartbeats at once, so the first tick must not come early.
            tick_at: step.now + settings.tick + Micros::from(step.random) % settings.tick,
            send_at: None,
            settings,
            epoch,
        };
        node.open(Disk::recover(operations)?, &applied, step)?;
        node.finish(step)?;
        Ok(node)
    }

    pub fn step(&mut self, input: Input<Message>, step: &mut Step) -> Result<(), Failure> {
        match (input, &mut self.replica) {
            (Input::Tick, _) => self.tick(step),
            (Input::Message { from, message }, _) => self.receive(from, message, step)?,
            (Input::Connected { peer }, replica) => {
                let is_again = !self.peers.insert(peer) || self.has_restarted;
                if let Some(replica) = replica.as_mut().filter(|_| is_again)
                    && self.epoch.cluster.nodes.contains(&peer)
                {
                    replica.paxos.reconnected(peer);
                }
            }
            (Input::Propose { request, command }, replica) => {
                match replica.as_mut().map(|replica| replica.paxos.append(Command(command))) {
                    Some(Ok(())) => _ = self.waiting.insert(command, request),
                    Some(Err(_)) | None => step.answer(request, Answer::Fail),
                }
            }
            (Input::Change(Change { add, remove, .. }), Some(replica)) => {
                let cluster = &self.epoch.cluster;
                let mut nodes = BTreeSet::from_iter(cluster.nodes.iter().copied().chain(add));
                nodes.retain(|node| !remove.contains(node));
                let next = self.settings.cluster(cluster.configuration_id + 1, Vec::from_iter(nodes));
                let metadata = self.settings.metadata(&next);
                // The library refuses a second stop sign, and a cluster of one node.
                _ = replica.paxos.reconfigure(next, metadata);
            }
            (Input::Snapshot, Some(replica)) => replica.call("snapshot", step.node, step.random),
            (Input::Call { name, .. }, Some(replica)) if name == "read-entries" => {
                replica.check_entries(&self.list[self.epoch.commands.len()..], step.random)?;
                if self.settings.has_empty_reads {
                    replica.read_nothing(self.applied)?;
                }
            }
            (Input::Call { name, peer }, Some(replica)) => replica.call(&name, peer, step.random),
            _ => {}
        }
        self.finish(step)
    }

    fn tick(&mut self, step: &mut Step) {
        if step.now < self.tick_at {
            return;
        }
        self.tick_at = step.now + self.settings.tick;
        let ask = Message::AskEpoch(self.epoch.cluster.configuration_id);
        match &mut self.replica {
            Some(replica) => replica.paxos.tick(),
            // It may be a member of a later configuration, and the library tells nobody of that.
            None => self.peers.iter().for_each(|&peer| step.send(peer, ask.clone())),
        }
    }

    fn receive(&mut self, from: NodeId, message: Message, step: &mut Step) -> Result<(), Failure> {
        let own = self.epoch.cluster.configuration_id;
        match (message, &mut self.replica) {
            (Message::Library(other, _) | Message::AskEpoch(other), _) if other < own => {
                step.send(from, Message::Epoch(self.epoch.clone()));
            }
            (Message::Library(other, _), _) if other > own => step.send(from, Message::AskEpoch(own)),
            (Message::Library(_, parcel), Some(replica)) => replica.paxos.handle_incoming(parcel.open()),
            (Message::Epoch(epoch), _) if epoch.cluster.configuration_id > own => self.enter(epoch, step)?,
            _ => {}
        }
        Ok(())
    }

    /// Goes on to a later configuration, with an empty storage.
    fn enter(&mut self, epoch: Rc<Epoch>, step: &mut Step) -> Result<(), Failure> {
        self.send(step);
        step.replace_sync(Write::Epoch(epoch.clone()));
        (self.epoch, self.applied) = (epoch, 0);
        self.tick_at = step.now + self.settings.tick;
        self.open(Disk::default(), &[], step)
    }

    /// Starts the instance of the present configuration. The `applied` commands of its log are not read again.
    fn open(&mut self, disk: Disk, applied: &[u64], step: &mut Step) -> Result<(), Failure> {
        let is_member = self.epoch.cluster.nodes.contains(&step.node);
        self.replica = is_member.then(|| Replica::new(&self.epoch, &self.settings, disk)).transpose()?;
        self.restore(applied, step);
        Ok(())
    }

    /// Sets the list to the state at the beginning of the configuration, followed by `commands`.
    fn restore(&mut self, commands: &[u64], step: &mut Step) {
        let list = [&self.epoch.commands, commands].concat();
        if list == self.list {
            return;
        }
        step.restore(list.clone());
        for (length, command) in (1..).zip(&list) {
            if let Some(request) = self.waiting.remove(command) {
                step.answer(request, Answer::Ok(length));
            }
        }
        self.list = list;
    }

    /// Reports all that the library has done. Its writes come first, because it has waited for each of them.
    fn finish(&mut self, step: &mut Step) -> Result<(), Failure> {
        while let Some(replica) = &mut self.replica {
            if self.settings.has_final_snapshot && replica.paxos.is_reconfigured().is_some() {
                replica.paxos.snapshot(None, true)?;
            }
            replica.disk.take_writes().into_iter().for_each(|write| step.write_sync(Write::Storage(write)));
            let decided = replica.paxos.read_decided_suffix(self.applied).unwrap_or_default();
            if matches!(decided.last(), Some(LogEntry::StopSign(_, true)))
                && replica.paxos.is_reconfigured().is_none()
            {
                Err("a stop sign is decided, but `is_reconfigured` denies it")?;
            }
            match self.apply(decided, step)? {
                Some(next) => self.enter(Rc::new(next), step)?,
                None => break,
            }
        }
        if *self.send_at.get_or_insert(step.now + self.settings.send_delay) <= step.now {
            self.send(step);
        }
        step.deadline(self.send_at.map_or(self.tick_at, |at| at.min(self.tick_at)));
        self.report(step);
        Ok(())
    }

    /// Returns the next configuration, if the entries end with a stop sign.
    fn apply(&mut self, decided: Vec<LogEntry<Command>>, step: &mut Step) -> Result<Option<Epoch>, Failure> {
        for entry in decided {
            match entry {
                LogEntry::Decided(Command(command)) => {
                    if !self.settings.has_snapshots {
                        step.write_sync(Write::Applied(command));
                    }
                    self.applied += 1;
                    self.list.push(command);
                    step.apply(command);
                    if let Some(request) = self.waiting.remove(&command) {
                        step.answer(request, Answer::Ok(self.list.len() as u64));
                    }
                }
                LogEntry::Snapshotted(entry) => {
                    self.applied = entry.trimmed_idx;
                    self.restore(&entry.snapshot.0, step);
                }
                LogEntry::StopSign(stop_sign, true) => {
                    if stop_sign.metadata != self.settings.metadata(&stop_sign.next_config) {
                        Err("a stop sign has other metadata than it was given")?;
                    }
                    let (entries, commands) = (self.epoch.index(self.applied + 1), self.list.clone());
                    return Ok(Some(Epoch { cluster: stop_sign.next_config, entries, commands }));
                }
                LogEntry::Trimmed(_) => Err("entries are trimmed before they were read")?,
                LogEntry::Undecided(_) | LogEntry::StopSign(_, false) => {
                    Err("the decided suffix has an undecided entry")?;
                }
            }
        }
        Ok(None)
    }

    fn send(&mut self, step: &mut Step) {
        self.send_at = None;
        let Some(replica) = &mut self.replica else { return };
        // Early versions write to node 0 while they know no leader. A network has no such address.
        let messages = version::take_messages(&mut replica.paxos).into_iter();
        for message in messages.filter(|message| message.get_receiver() != 0) {
            step.send(
                message.get_receiver(),
                Message::Library(self.epoch.cluster.configuration_id, Parcel::new(message)),
            );
        }
    }

    fn report(&self, step: &mut Step) {
        let (node, status, cluster) = (step.node, step.status(), &self.epoch.cluster);
        status.applied = Some(self.epoch.index(self.applied));
        status.voters.clone_from(&cluster.nodes);
        // All nodes must read the same stop sign, so the members are part of the state.
        status.hash = Some(cluster.nodes.iter().map(|member| 1 << member).sum());
        status.followers.clear();
        if let Some(replica) = &self.replica {
            return replica.report(node, &self.epoch, status);
        }
        (status.role, status.vote, status.leader) = (Some(Role::Follower), None, None);
        status.term = Some(term(cluster.configuration_id, Default::default()));
        (status.last, status.commit) = (status.applied, status.applied);
    }
}
