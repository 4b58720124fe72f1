//! The interface of the library from 0.2.3 on.

use omnipaxos::ServerConfig;
use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::{StopSign, Storage, StorageOp, StorageResult};
use rafture_adaptor::NodeId;

use crate::disk::{Disk, Operation};
use crate::message::{Command, Commands, LibraryMessage};
use crate::replica::Paxos;

pub type Index = usize;

pub const FLUSHES_BATCHES: bool = true;

/// The leader and a follower each wait for a flush. Both must fit into an election timeout, as a client waits no longer.
pub fn server_defaults(flush_ticks: u64) -> ServerConfig {
    ServerConfig { flush_batch_tick_timeout: flush_ticks, ..ServerConfig::default() }
}

pub fn take_messages(paxos: &mut Paxos) -> Vec<LibraryMessage> {
    let mut messages = Vec::new();
    paxos.take_outgoing_messages(&mut messages);
    messages
}

pub fn leader(paxos: &Paxos) -> Option<NodeId> {
    paxos.get_current_leader().map(|(leader, _)| leader)
}

pub fn try_become_leader(paxos: &mut Paxos) {
    paxos.try_become_leader();
}

/// The accepted index of each node as a leader knows it, by the number of the node.
pub fn accepted_indexes(paxos: &Paxos) -> Vec<Index> {
    paxos.get_ui_states().cluster_state.accepted_indexes
}

impl Storage<Command> for Disk {
    fn write_atomically(&mut self, operations: Vec<StorageOp<Command>>) -> StorageResult<()> {
        let convert = |operation| match operation {
            StorageOp::AppendEntry(entry) => Operation::Append(vec![entry]),
            StorageOp::AppendEntries(entries) => Operation::Append(entries),
            StorageOp::AppendOnPrefix(prefix, entries) => Operation::AppendOnPrefix(prefix, entries),
            StorageOp::Trim(index) => Operation::Trim(index),
            StorageOp::SetPromise(ballot) => Operation::Promise(ballot),
            StorageOp::SetAcceptedRound(ballot) => Operation::AcceptedRound(ballot),
            StorageOp::SetDecidedIndex(index) => Operation::Decided(index),
            StorageOp::SetCompactedIdx(index) => Operation::Compacted(index),
            StorageOp::SetStopsign(stop_sign) => Operation::StopSign(stop_sign),
            StorageOp::SetSnapshot(snapshot) => Operation::Snapshot(snapshot),
        };
        self.write(operations.into_iter().map(convert).collect())
    }

    fn append_entry(&mut self, entry: Command) -> StorageResult<()> {
        self.append_entries(vec![entry])
    }

    fn append_entries(&mut self, entries: Vec<Command>) -> StorageResult<()> {
        self.write(vec![Operation::Append(entries)])
    }

    fn append_on_prefix(&mut self, prefix: Index, entries: Vec<Command>) -> StorageResult<()> {
        self.write(vec![Operation::AppendOnPrefix(prefix, entries)])
    }

    fn trim(&mut self, index: Index) -> StorageResult<()> {
        self.write(vec![Operation::Trim(index)])
    }

    fn get_entries(&self, from: Index, to: Index) -> StorageResult<Vec<Command>> {
        Ok(self.contents().entries(from, to))
    }

    fn get_suffix(&self, from: Index) -> StorageResult<Vec<Command>> {
        self.get_entries(from, self.contents().end())
    }

    fn set_promise(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.write(vec![Operation::Promise(ballot)])
    }

    fn set_accepted_round(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.write(vec![Operation::AcceptedRound(ballot)])
    }

    fn set_decided_idx(&mut self, index: Index) -> StorageResult<()> {
        self.write(vec![Operation::Decided(index)])
    }

    fn set_compacted_idx(&mut self, index: Index) -> StorageResult<()> {
        self.write(vec![Operation::Compacted(index)])
    }

    fn set_stopsign(&mut self, stop_sign: Option<StopSign>) -> StorageResult<()> {
        self.write(vec![Operation::StopSign(stop_sign)])
    }

    fn set_snapshot(&mut self, snapshot: Option<Commands>) -> StorageResult<()> {
        self.write(vec![Operation::Snapshot(snapshot)])
    }

    fn get_log_len(&self) -> StorageResult<Index> {
        Ok(self.contents().log.len())
    }

    fn get_promise(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.contents().promise)
    }

    fn get_accepted_round(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.contents().accepted_round)
    }

    fn get_decided_idx(&self) -> StorageResult<Index> {
        Ok(self.contents().decided)
    }

    fn get_compacted_idx(&self) -> StorageResult<Index> {
        Ok(self.contents().compacted)
    }

    fn get_stopsign(&self) -> StorageResult<Option<StopSign>> {
        Ok(self.contents().stop_sign.clone())
    }

    fn get_snapshot(&self) -> StorageResult<Option<Commands>> {
        Ok(self.contents().snapshot.clone())
    }
}
