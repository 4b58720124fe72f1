//! Three nodes with the library's `MemoryStorage`, in one thread.
//!
//! A connection keeps the order of its messages. When it comes back after a break, both ends call `reconnected`.

use omnipaxos::storage::Entry;
use omnipaxos::util::NodeId;
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};
use omnipaxos_storage::memory_storage::MemoryStorage;

const NODES: [NodeId; 3] = [1, 2, 3];

pub struct Cluster<T: Entry> {
    nodes: [OmniPaxos<T, MemoryStorage<T>>; 3],
    isolated: Option<NodeId>,
}

impl<T: Entry> Cluster<T> {
    /// A cluster that n1 leads.
    pub fn new(server: ServerConfig) -> Self {
        let nodes = NODES.map(|pid| {
            ClusterConfig { configuration_id: 1, nodes: NODES.to_vec(), flexible_quorum: None }
                .build_for_server(ServerConfig { pid, ..server.clone() }, MemoryStorage::default())
                .expect("the configuration is valid")
        });
        let mut cluster = Cluster { nodes, isolated: None };
        cluster.elect(1);
        cluster
    }

    pub fn node(&mut self, id: NodeId) -> &mut OmniPaxos<T, MemoryStorage<T>> {
        &mut self.nodes[id as usize - 1]
    }

    pub fn elect(&mut self, id: NodeId) {
        self.node(id).try_become_leader();
        self.settle();
        assert_eq!(self.node(id).get_current_leader(), Some((id, true)));
    }

    /// Proposes an entry at n1, and delivers all messages.
    pub fn write(&mut self, entry: T) {
        self.node(1).append(entry).expect("n1 takes the entry");
        self.settle();
    }

    /// Delivers the messages that wait at one node. Returns whether there were any.
    pub fn send(&mut self, from: NodeId) -> bool {
        let mut messages = Vec::new();
        self.node(from).take_outgoing_messages(&mut messages);
        let has_sent = !messages.is_empty();
        for message in messages {
            let to = message.get_receiver();
            if self.isolated != Some(from) && self.isolated != Some(to) {
                self.node(to).handle_incoming(message);
            }
        }
        has_sent
    }

    /// Delivers messages until there are none.
    pub fn settle(&mut self) {
        while NODES.map(|id| self.send(id)).contains(&true) {}
    }

    pub fn isolate(&mut self, id: NodeId) {
        self.isolated = Some(id);
    }

    /// Connects the isolated node again, and delivers all messages.
    pub fn heal(&mut self) {
        let isolated = self.isolated.take().expect("a node is isolated");
        for other in NODES.into_iter().filter(|&id| id != isolated) {
            self.node(isolated).reconnected(other);
            self.node(other).reconnected(isolated);
        }
        self.settle();
    }
}
