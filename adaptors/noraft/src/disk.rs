//! What a node has saved, and the records from which a start builds it again.

use rafture_adaptor::Failure;

use crate::message::{Commands, Snapshot};
use crate::version::append_suffix;
use crate::version::library::{Log, LogEntries, LogPosition, NodeId, Term};

/// One write. It reaches the disk whole or not at all.
#[derive(Clone)]
pub enum Record {
    Term(Term),
    Vote(Option<NodeId>),
    /// These entries replace all after their predecessor.
    Entries(LogEntries, Commands),
    /// The entries after the snapshot stay, if the log has its last entry.
    Snapshot(Snapshot),
}

/// The result of all records.
pub struct Disk {
    pub term: Term,
    pub vote: Option<NodeId>,
    pub snapshot: Option<Snapshot>,
    entries: LogEntries,
    /// Whether it leaves the joining of entries to the library.
    uses_append_suffix: bool,
}

impl Disk {
    /// An empty disk.
    pub fn new(uses_append_suffix: bool) -> Disk {
        Disk {
            term: Term::ZERO,
            vote: None,
            snapshot: None,
            entries: LogEntries::new(LogPosition::ZERO),
            uses_append_suffix,
        }
    }

    /// Takes a record. It fails for entries whose predecessor was never saved.
    pub fn change(&mut self, record: &Record) -> Result<(), Failure> {
        let first = self.entries.prev_position().index.get();
        match record {
            Record::Term(term) => self.term = *term,
            Record::Vote(vote) => self.vote = *vote,
            Record::Entries(entries, _) => {
                if !self.entries.contains(entries.prev_position()) {
                    return Err("the entries to save do not follow the saved log".into());
                }
                if self.uses_append_suffix && append_suffix(&mut self.entries, entries) {
                    return Ok(());
                }
                self.entries.truncate((entries.prev_position().index.get() - first) as usize);
                self.entries.extend(entries.iter());
            }
            Record::Snapshot(snapshot) => {
                let covered = match self.entries.contains(snapshot.position) {
                    true => (snapshot.position.index.get() - first) as usize,
                    false => self.entries.len(),
                };
                self.entries = LogEntries::from_iter(snapshot.position, self.entries.iter().skip(covered));
                self.snapshot = Some(snapshot.clone());
            }
        }
        Ok(())
    }

    /// The log for a restart.
    pub fn log(&self) -> Log {
        let config = self.snapshot.as_ref().map(|snapshot| snapshot.config.clone());
        Log::new(config.unwrap_or_default(), self.entries.clone())
    }
}
