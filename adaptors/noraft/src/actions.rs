//! Carries out the actions of the library in their order: the timer, then the writes, then the messages.

use rafture_adaptor::{Failure, Micros};

use crate::Step;
use crate::disk::Record;
use crate::message::{Commands, Message, Snapshot, commands_of};
use crate::node::Node;
use crate::settings::{ELECTION, HEARTBEAT};
use crate::version::library::{self, Action, NodeId, Role};
use crate::version::strip_prefix;

impl Node {
    /// Works until the library has no action left.
    pub fn act(&mut self, step: &mut Step) -> Result<(), Failure> {
        while let Some(action) = self.raft.actions_mut().next() {
            match action {
                Action::SetElectionTimeout => {
                    let timeout = match self.raft.role() {
                        Role::Leader => HEARTBEAT,
                        Role::Follower if self.habits.fixes_follower_timeout => ELECTION,
                        Role::Follower | Role::Candidate => ELECTION + Micros::from(step.random) % ELECTION,
                    };
                    self.timeout_at = Some(step.now + timeout);
                }
                Action::SaveCurrentTerm => self.save(Record::Term(self.raft.current_term()), step)?,
                Action::SaveVotedFor => self.save(Record::Vote(self.raft.voted_for()), step)?,
                Action::AppendLogEntries(entries) => {
                    let commands = commands_of(&entries, &self.machine.commands);
                    self.save(Record::Entries(entries, commands), step)?;
                }
                Action::BroadcastMessage(rpc) => {
                    for to in Vec::from_iter(self.raft.peers()) {
                        self.send(to, rpc.clone(), step);
                    }
                }
                Action::SendMessage(to, rpc) => self.send(to, rpc, step),
                Action::InstallSnapshot(to) => {
                    let snapshot = self.disk.snapshot.clone().ok_or("there is no snapshot to send")?;
                    step.send(to.get(), Message::Snapshot(snapshot));
                }
            }
        }
        Ok(())
    }

    /// Installs a snapshot of this node or of a leader, unless the library refuses it.
    pub fn install(&mut self, snapshot: Snapshot, step: &mut Step) -> Result<(), Failure> {
        if !self.raft.handle_snapshot_installed(snapshot.position, snapshot.config.clone()) {
            return Ok(());
        }
        // The term may still wait for its action, and no saved entry may have a later one.
        if self.disk.term < self.raft.current_term() {
            self.save(Record::Term(self.raft.current_term()), step)?;
        }
        self.save(Record::Snapshot(snapshot.clone()), step)?;
        self.machine.restore(&snapshot, step);
        Ok(())
    }

    /// The library counts each write as done at once, so each is synced.
    fn save(&mut self, record: Record, step: &mut Step) -> Result<(), Failure> {
        self.disk.change(&record)?;
        step.write_sync(record);
        Ok(())
    }

    /// Sends a message, a long append in parts.
    fn send(&mut self, to: NodeId, mut rest: library::Message, step: &mut Step) {
        let (read, max_entries) = (self.reads.name_for(to, &rest), self.habits.max_entries);
        if self.habits.skips_in_flight && !self.in_flight.shorten(to, &mut rest) {
            return;
        }
        loop {
            let (mut rpc, mut commands, mut is_cut) = (rest.clone(), Commands::new(), false);
            if let library::Message::AppendEntriesCall { entries, .. } = &mut rpc {
                is_cut = entries.len() > max_entries;
                entries.truncate(max_entries);
                self.in_flight.note(to, entries);
                commands = commands_of(entries, &self.machine.commands);
            }
            step.send(to.get(), Message::Rpc { rpc, commands, read });
            if !(is_cut && self.habits.splits && strip_prefix(&mut rest, max_entries)) {
                return;
            }
        }
    }
}
