//! The state machine, and the answers to proposals.

use rafture_adaptor::{Answer, Failure};

use crate::Step;
use crate::message::{Commands, Snapshot};
use crate::version::library::{self, CommitStatus, LogEntry, LogIndex, LogPosition};

/// The list of commands, and the clients that wait for it.
#[derive(Default)]
pub struct Machine {
    pub list: Vec<u64>,
    /// The index of the last entry that it has applied.
    pub applied: u64,
    /// All commands that this node has seen, also those of entries that it did not take.
    pub commands: Commands,
    /// The requests that wait for their answer, each with its entry.
    proposals: Vec<(u64, LogPosition)>,
}

impl Machine {
    /// Proposes a command. It is refused at once if this node does not lead.
    pub fn propose(&mut self, raft: &mut library::Node, request: u64, command: u64, step: &mut Step) {
        let position = raft.propose_command();
        if position.is_invalid() {
            return step.answer(request, Answer::Fail);
        }
        self.commands.insert(position, command);
        self.proposals.push((request, position));
    }

    /// A snapshot of the state before the last `kept` applied entries.
    pub fn snapshot(&self, raft: &library::Node, kept: u64) -> Option<Snapshot> {
        let last = self.applied.checked_sub(kept).filter(|&last| last > 0)?;
        let (position, config) = raft.log().get_position_and_config(LogIndex::new(last))?;
        let later = (last + 1..=self.applied)
            .filter_map(|index| raft.log().entries().get_entry(LogIndex::new(index)));
        let length = self.list.len() - later.filter(|entry| *entry == LogEntry::Command).count();
        Some(Snapshot { position, config: config.clone(), list: self.list[..length].to_vec() })
    }

    /// Takes the state of a snapshot, if that is newer.
    pub fn restore(&mut self, snapshot: &Snapshot, step: &mut Step) {
        if snapshot.position.index.get() > self.applied {
            (self.applied, self.list) = (snapshot.position.index.get(), snapshot.list.clone());
            step.restore(self.list.clone());
        }
    }

    /// Applies all committed entries.
    pub fn apply(&mut self, raft: &library::Node, step: &mut Step) -> Result<(), Failure> {
        let entries = raft.log().entries();
        while self.applied < raft.commit_index().get() {
            self.applied += 1;
            let index = LogIndex::new(self.applied);
            let term = entries.get_term(index).ok_or("a committed entry is not in the log")?;
            if entries.get_entry(index) == Some(LogEntry::Command) {
                let command = self.commands.get(&LogPosition { term, index });
                let &command = command.ok_or("a committed entry was never proposed")?;
                self.list.push(command);
                step.apply(command);
            }
        }
        Ok(())
    }

    /// Answers the proposals whose fate the library knows.
    pub fn answer(&mut self, raft: &library::Node, step: &mut Step) {
        self.proposals.retain(|&(request, position)| {
            let answer = match raft.get_commit_status(position) {
                CommitStatus::InProgress => return true,
                CommitStatus::Committed => {
                    // If the list lacks the command, the answer names a place that the checks refuse.
                    let place = self.list.iter().rposition(|&own| own == self.commands[&position]);
                    Answer::Ok(place.unwrap_or(self.list.len()) as u64 + 1)
                }
                CommitStatus::Rejected => Answer::Fail,
                CommitStatus::Unknown => Answer::Unknown,
            };
            step.answer(request, answer);
            false
        });
    }
}
