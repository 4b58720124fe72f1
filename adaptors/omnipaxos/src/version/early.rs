//! The interface of 0.2.0 and 0.2.1. Their storage counts places from the first entry that it still has.

use omnipaxos::ServerConfig;
use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::storage::{StopSign, Storage, StorageResult};
use rafture_adaptor::NodeId;

use crate::disk::{Disk, Operation};
use crate::message::{Command, Commands, LibraryMessage};
use crate::replica::Paxos;

pub type Index = u64;

pub const FLUSHES_BATCHES: bool = false;

pub fn server_defaults(_flush_ticks: u64) -> ServerConfig {
    ServerConfig::default()
}

pub fn take_messages(paxos: &mut Paxos) -> Vec<LibraryMessage> {
    paxos.outgoing_messages()
}

pub fn leader(paxos: &Paxos) -> Option<NodeId> {
    paxos.get_current_leader()
}

/// These versions lack the call.
pub fn try_become_leader(_: &mut Paxos) {}

/// These versions do not tell them.
pub fn accepted_indexes(_: &Paxos) -> Vec<Index> {
    Vec::new()
}

impl Disk {
    fn index_of(&self, place: Index) -> usize {
        self.contents().trimmed + place as usize
    }
}

impl Storage<Command> for Disk {
    fn append_entry(&mut self, entry: Command) -> StorageResult<Index> {
        self.append_entries(vec![entry])
    }

    fn append_entries(&mut self, entries: Vec<Command>) -> StorageResult<Index> {
        self.write(vec![Operation::Append(entries)])?;
        self.get_log_len()
    }

    fn append_on_prefix(&mut self, prefix: Index, entries: Vec<Command>) -> StorageResult<Index> {
        self.write(vec![Operation::AppendOnPrefix(self.index_of(prefix), entries)])?;
        self.get_log_len()
    }

    fn trim(&mut self, place: Index) -> StorageResult<()> {
        self.write(vec![Operation::Trim(self.index_of(place))])
    }

    fn get_entries(&self, from: Index, to: Index) -> StorageResult<Vec<Command>> {
        Ok(self.contents().entries(self.index_of(from), self.index_of(to)))
    }

    fn get_suffix(&self, from: Index) -> StorageResult<Vec<Command>> {
        self.get_entries(from, self.get_log_len()?)
    }

    fn set_promise(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.write(vec![Operation::Promise(ballot)])
    }

    fn set_accepted_round(&mut self, ballot: Ballot) -> StorageResult<()> {
        self.write(vec![Operation::AcceptedRound(ballot)])
    }

    fn set_decided_idx(&mut self, index: Index) -> StorageResult<()> {
        self.write(vec![Operation::Decided(index as usize)])
    }

    fn set_compacted_idx(&mut self, index: Index) -> StorageResult<()> {
        self.write(vec![Operation::Compacted(index as usize)])
    }

    fn set_stopsign(&mut self, stop_sign: Option<StopSign>) -> StorageResult<()> {
        self.write(vec![Operation::StopSign(stop_sign)])
    }

    fn set_snapshot(&mut self, snapshot: Option<Commands>) -> StorageResult<()> {
        self.write(vec![Operation::Snapshot(snapshot)])
    }

    fn get_log_len(&self) -> StorageResult<Index> {
        Ok(self.contents().log.len() as Index)
    }

    fn get_promise(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.contents().promise)
    }

    fn get_accepted_round(&self) -> StorageResult<Option<Ballot>> {
        Ok(self.contents().accepted_round)
    }

    fn get_decided_idx(&self) -> StorageResult<Index> {
        Ok(self.contents().decided as Index)
    }

    fn get_compacted_idx(&self) -> StorageResult<Index> {
        Ok(self.contents().compacted as Index)
    }

    fn get_stopsign(&self) -> StorageResult<Option<StopSign>> {
        Ok(self.contents().stop_sign.clone())
    }

    fn get_snapshot(&self) -> StorageResult<Option<Commands>> {
        Ok(self.contents().snapshot.clone())
    }
}
