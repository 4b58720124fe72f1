//! Three nodes in one thread. The test decides which messages arrive.
//! The library has no storage, so a disk is a `Log` that takes each `AppendLogEntries` action.

use noraft::{Action, ClusterConfig, Log, LogEntries, LogPosition, Message, Node, NodeId};

pub struct Cluster {
    nodes: [Node; 3],
    /// The saved logs of n1, n2 and n3.
    pub disks: [Log; 3],
}

impl Cluster {
    /// Starts n1 to n3. n1 leads in term 1, and all have the entries 1 and 2.
    pub fn new() -> Cluster {
        let ids = [1, 2, 3].map(NodeId::new);
        let mut cluster = Cluster {
            nodes: ids.map(Node::start),
            disks: ids.map(|_| Log::new(ClusterConfig::new(), LogEntries::new(LogPosition::ZERO))),
        };
        cluster.node(1).create_cluster(&ids);
        cluster.deliver(among(&[1, 2, 3]));
        assert_eq!(cluster.node(1).commit_index().get(), 2);
        cluster
    }

    pub fn node(&mut self, id: u64) -> &mut Node {
        &mut self.nodes[id as usize - 1]
    }

    /// Carries out actions until none is left. Returns the messages that did not arrive, with their receivers.
    pub fn deliver(&mut self, arrives: impl Fn(u64, &Message) -> bool) -> Vec<(u64, Message)> {
        let mut held = vec![];
        while let Some(at) = self.nodes.iter().position(|node| !node.actions().is_empty()) {
            let mut sent = vec![];
            while let Some(action) = self.nodes[at].actions_mut().next() {
                match action {
                    Action::AppendLogEntries(entries) => {
                        // A disk gets what a caller can serialize: the predecessor and the entries.
                        let saved = LogEntries::from_iter(entries.prev_position(), entries.iter());
                        assert!(self.disks[at].append_suffix(&saved));
                    }
                    Action::SendMessage(to, message) => sent.push((to.get(), message)),
                    Action::BroadcastMessage(message) => {
                        sent.extend(self.nodes[at].peers().map(|to| (to.get(), message.clone())));
                    }
                    // A test fires the timers itself, and keeps the term and the vote over a restart.
                    Action::SetElectionTimeout | Action::SaveCurrentTerm | Action::SaveVotedFor => {}
                    Action::InstallSnapshot(_) => unreachable!("no log is compacted"),
                }
            }
            for (to, message) in sent {
                match arrives(to, &message) {
                    true => self.node(to).handle_message(&message).unwrap(),
                    false => held.push((to, message)),
                }
            }
        }
        held
    }
}

/// Only the messages between these nodes arrive.
pub fn among(ids: &[u64]) -> impl Fn(u64, &Message) -> bool {
    |to, message| ids.contains(&to) && ids.contains(&message.from().get())
}

/// Only the messages of an election between these nodes arrive.
pub fn votes_among(ids: &[u64]) -> impl Fn(u64, &Message) -> bool {
    |to, message| {
        among(ids)(to, message)
            && matches!(message, Message::RequestVoteCall { .. } | Message::RequestVoteReply { .. })
    }
}
