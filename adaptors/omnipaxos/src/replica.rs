//! The library's instance for one configuration: its further calls, and its status.

use std::ops::{Bound, Range};

use omnipaxos::OmniPaxos;
use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::util::LogEntry;
use rafture_adaptor::{Failure, NodeId, Progress, Role, Status};

use crate::disk::Disk;
use crate::message::{Command, Epoch, term};
use crate::settings::Settings;
use crate::version::{self, Index};

pub type Paxos = OmniPaxos<Command, Disk>;

pub struct Replica {
    pub paxos: Paxos,
    pub disk: Disk,
    /// The promise at the start. A node does not lead with a ballot of an earlier life.
    recovered: Option<Ballot>,
}

impl Replica {
    pub fn new(epoch: &Epoch, settings: &Settings, disk: Disk) -> Result<Replica, Failure> {
        let recovered = disk.contents().promise;
        let paxos = epoch.cluster.clone().build_for_server(settings.server.clone(), disk.clone())?;
        Ok(Replica { paxos, disk, recovered })
    }

    /// The library may refuse a compaction, which does no harm.
    pub fn call(&mut self, name: &str, peer: NodeId, random: u32) {
        // Half of the compactions leave the index to the library. The others take any, also one that is not decided.
        let indexes = self.disk.contents().accepted() + 1;
        let index = random.is_multiple_of(2).then_some((random as usize / 2 % indexes) as Index);
        match name {
            "snapshot" => _ = self.paxos.snapshot(index, true),
            "snapshot-all" => _ = self.paxos.snapshot(index, false),
            "trim" => _ = self.paxos.trim(index),
            // The number of a node is one digit, as `term` needs it.
            "set-priority" => self.paxos.set_priority(peer as u32),
            "try-become-leader" => version::try_become_leader(&mut self.paxos),
            _ => unreachable!("the description has no call `{name}`"),
        }
    }

    /// Reads any range of the log. What it has of the decided entries must be the `applied` commands, and all else must be undecided.
    pub fn check_entries(&self, applied: &[u64], random: u32) -> Result<(), Failure> {
        let length = self.disk.contents().accepted();
        let Some(from) = (random as usize).checked_rem(length) else { return Ok(()) };
        let to = from + 1 + (random as usize >> 16) % (length - from);
        let mut index = from;
        for entry in self.read(from as Index..to as Index, length as Index, random >> 8).unwrap_or_default() {
            index = match entry {
                LogEntry::Decided(Command(command)) if applied.get(index) == Some(&command) => index + 1,
                LogEntry::Undecided(_) | LogEntry::StopSign(_, false) if index >= applied.len() => index + 1,
                LogEntry::Snapshotted(entry) if applied.starts_with(&entry.snapshot.0) => {
                    entry.snapshot.0.len()
                }
                LogEntry::Trimmed(_) => self.disk.contents().compacted,
                entry => Err(format!("a read differs from the decided suffix [{entry:?} at {index}]"))?,
            };
        }
        if index < to {
            Err(format!("a read lacks entries [it ends at {index}, and not at {to}]"))?;
        }
        Ok(())
    }

    /// Reads a range in one of the forms that can express it.
    fn read(
        &self,
        Range { start, end }: Range<Index>,
        length: Index,
        random: u32,
    ) -> Option<Vec<LogEntry<Command>>> {
        match random % 4 {
            0 if end == start + 1 => self.paxos.read(start).map(|entry| vec![entry]),
            1 if end == length => self.paxos.read_entries(start..),
            2 if start == 0 => self.paxos.read_entries(..end),
            2 => self.paxos.read_entries((Bound::Excluded(start - 1), Bound::Included(end - 1))),
            _ => self.paxos.read_entries(start..end),
        }
    }

    /// Asks for new decided entries when there are none, as a caller does that polls.
    pub fn read_nothing(&self, applied: Index) -> Result<(), Failure> {
        let entries = self.paxos.read_entries(applied..applied).unwrap_or_default();
        if entries.iter().any(|entry| matches!(entry, LogEntry::Decided(_) | LogEntry::Undecided(_))) {
            Err("an empty range has a command")?;
        }
        Ok(())
    }

    /// Indexes go on from one configuration to the next.
    pub fn report(&self, node: NodeId, epoch: &Epoch, status: &mut Status) {
        let (disk, leader) = (self.disk.contents(), version::leader(&self.paxos));
        let promise = disk.promise.unwrap_or_default();
        let role = if leader != Some(node) || disk.promise == self.recovered {
            Role::Follower
        } else if disk.accepted_round == disk.promise {
            Role::Leader
        } else {
            Role::Candidate
        };
        (status.role, status.leader) = (Some(role), leader);
        status.term = Some(term(epoch.cluster.configuration_id, promise));
        status.vote = Some(promise.pid).filter(|&candidate| candidate != 0);
        status.last = Some(epoch.entries + disk.accepted() as u64);
        status.commit = Some(epoch.index(self.paxos.get_decided_idx()));
        if role == Role::Leader {
            let indexes = version::accepted_indexes(&self.paxos);
            let followers = epoch.cluster.nodes.iter().filter(|&&other| other != node);
            status.followers.extend(followers.filter_map(|&node| {
                // A follower that has accepted nothing may still be in an earlier configuration.
                let accepted = *indexes.get(node as usize).filter(|&&accepted| accepted > 0)?;
                Some(Progress { node, matched: epoch.index(accepted), next: None })
            }));
        }
    }
}
