//! Three `RawNode`s with `MemStorage` in one thread. The test decides which messages arrive.
//! The state machine is the list of all writes.

use std::collections::BTreeMap;

use protobuf::Message as _;
use raft::prelude::*;
use raft::storage::MemStorage;

pub struct Node {
    pub raw: RawNode<MemStorage>,
    /// A write is acknowledged when it is in this list at the leader.
    pub applied: Vec<String>,
    /// The answer to each read, by its context.
    pub answers: BTreeMap<String, Vec<String>>,
}

pub struct Cluster(Vec<Node>);

impl Cluster {
    /// Starts n1 to n3 and elects n1. Their election timeouts are exactly 11, 12 and 13 ticks.
    pub fn new(voters: &[u64], config: Config) -> Cluster {
        let start = |id: u64| {
            let mut config = Config { id, election_tick: 10, heartbeat_tick: 1, ..config.clone() };
            config.min_election_tick = 10 + id as usize;
            config.max_election_tick = config.min_election_tick + 1;
            let store = MemStorage::new_with_conf_state((voters.to_vec(), vec![]));
            let raw = RawNode::new(&config, store, &slog::Logger::root(slog::Discard, slog::o!())).unwrap();
            Node { raw, applied: vec![], answers: BTreeMap::new() }
        };
        let mut cluster = Cluster((1..=3).map(start).collect());
        cluster.node(1).raw.campaign().unwrap();
        cluster.deliver(among(voters));
        cluster
    }

    pub fn node(&mut self, id: u64) -> &mut Node {
        &mut self.0[id as usize - 1]
    }

    pub fn propose(&mut self, id: u64, write: &str) {
        self.node(id).raw.propose(vec![], write.into()).unwrap();
    }

    /// Runs until no node has work. Returns the messages that did not arrive.
    pub fn deliver(&mut self, arrives: impl Fn(&Message) -> bool) -> Vec<Message> {
        let mut held = vec![];
        while let Some(node) = self.0.iter_mut().find(|node| node.raw.has_ready()) {
            for message in node.handle_ready() {
                match arrives(&message) {
                    true => self.node(message.to).raw.step(message).unwrap(),
                    false => held.push(message),
                }
            }
        }
        held
    }
}

/// Only the messages between these nodes arrive.
pub fn among(ids: &[u64]) -> impl Fn(&Message) -> bool {
    |message| ids.contains(&message.from) && ids.contains(&message.to)
}

impl Node {
    fn handle_ready(&mut self) -> Vec<Message> {
        let (mut ready, store) = (self.raw.ready(), self.raw.store().clone());
        if !ready.snapshot().is_empty() {
            // A snapshot of `MemStorage` has no data, so the list must already be at its index.
            assert_eq!(ready.snapshot().get_metadata().index, self.raw.raft.raft_log.applied);
            store.wl().apply_snapshot(ready.snapshot().clone()).unwrap();
        }
        self.apply(ready.take_committed_entries());
        store.wl().append(ready.entries()).unwrap();
        if let Some(state) = ready.hs() {
            store.wl().set_hardstate(state.clone());
        }
        let reads = ready.take_read_states();
        let messages = [ready.take_messages(), ready.take_persisted_messages()].concat();
        let mut light = self.raw.advance(ready);
        if let Some(commit) = light.commit_index() {
            store.wl().mut_hard_state().commit = commit;
        }
        self.apply(light.take_committed_entries());
        self.raw.advance_apply();
        for read in reads {
            assert!(read.index <= self.raw.raft.raft_log.applied, "no read of these tests has to wait");
            self.answers.insert(String::from_utf8(read.request_ctx).unwrap(), self.applied.clone());
        }
        [messages, light.take_messages()].concat()
    }

    fn apply(&mut self, entries: Vec<Entry>) {
        for entry in entries {
            if entry.entry_type == EntryType::EntryConfChange {
                let change = ConfChange::parse_from_bytes(&entry.data).unwrap();
                let members = self.raw.apply_conf_change(&change).unwrap();
                self.raw.store().wl().set_conf_state(members);
            } else if !entry.data.is_empty() {
                self.applied.push(String::from_utf8(entry.data.to_vec()).unwrap());
            }
        }
    }
}
