//! What a node stores. The log and the state machine share one disk, on which writes end in order.

use std::cell::{Ref, RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use openraft::{EntryPayload, LogIdOptionExt};
use tokio::sync::oneshot;

use crate::executor::{self, Instant};
use crate::leader::ballot;
use crate::log::ReadErrors;
use crate::outbox::{Outbox, Output};
use crate::settings::Persist;
use crate::{Entry, LogId, Members, Vote};

#[derive(Clone)]
pub enum Write {
    Vote(Vote),
    Committed(Option<LogId>),
    Append(Vec<Entry>),
    TruncateAfter(Option<LogId>),
    Purge(LogId),
    Apply(Vec<Entry>),
    Snapshot(State),
}

/// The state machine, or a snapshot of it.
#[derive(Clone, Default)]
pub struct State {
    pub applied: Option<LogId>,
    pub members: Members,
    pub list: Vec<u64>,
}

/// The contents as the node sees them. The vote and the log include the unfinished writes.
#[derive(Default)]
pub struct Contents {
    pub vote: Option<Vote>,
    /// The first vote of this ballot. With standard leader ids, the winner of the term replaces it in `vote`.
    pub first_vote: Option<Vote>,
    /// When the vote was saved or loaded.
    pub voted_at: Instant,
    pub committed: Option<LogId>,
    pub purged: Option<LogId>,
    pub log: BTreeMap<u64, Entry>,
    pub state: State,
    pub snapshot: Option<State>,
    /// The commands that have been in the log since the start.
    pub appended: BTreeSet<u64>,
}

pub struct Disk {
    pub outbox: Outbox,
    pub read_errors: ReadErrors,
    contents: RefCell<Contents>,
    /// What to do at the end of each unfinished write.
    unfinished: RefCell<VecDeque<Box<dyn FnOnce()>>>,
}

impl State {
    /// Returns the command of the entry, if it has one.
    pub fn apply(&mut self, entry: &Entry) -> Option<u64> {
        self.applied = Some(entry.log_id);
        if let EntryPayload::Membership(members) = &entry.payload {
            self.members = Members::new(self.applied, members.clone());
        }
        command_of(entry).inspect(|&command| self.list.push(command))
    }
}

pub fn command_of(entry: &Entry) -> Option<u64> {
    if let EntryPayload::Normal(command) = entry.payload { Some(command) } else { None }
}

impl Contents {
    pub fn last(&self) -> Option<LogId> {
        self.log.values().next_back().map(|entry| entry.log_id).or(self.purged)
    }

    pub fn change(&mut self, write: Write) {
        match write {
            Write::Vote(vote) => {
                self.first_vote =
                    self.first_vote.filter(|first| ballot(first) == ballot(&vote)).or(Some(vote));
                (self.vote, self.voted_at) = (Some(vote), executor::now());
            }
            Write::Committed(committed) => self.committed = committed,
            Write::Append(entries) => {
                self.log.extend(entries.into_iter().map(|entry| (entry.log_id.index, entry)))
            }
            Write::TruncateAfter(last) => drop(self.log.split_off(&last.next_index())),
            Write::Purge(upto) => {
                (self.purged, self.log) = (Some(upto), self.log.split_off(&(upto.index + 1)))
            }
            Write::Apply(entries) => entries.iter().for_each(|entry| _ = self.state.apply(entry)),
            Write::Snapshot(snapshot) => {
                if self.state.applied < snapshot.applied {
                    self.state = snapshot.clone();
                }
                self.keep(snapshot);
            }
        }
    }

    /// Building a snapshot can end after a later one was installed. The later one must stay.
    pub fn keep(&mut self, snapshot: State) {
        if self.snapshot.as_ref().is_none_or(|kept| kept.applied <= snapshot.applied) {
            self.snapshot = Some(snapshot);
        }
    }
}

impl Disk {
    pub fn recover(saved: Vec<Write>, persist: Persist, outbox: Outbox) -> Disk {
        let mut contents = Contents::default();
        saved.into_iter().for_each(|write| contents.change(write));
        if persist == Persist::Committed {
            contents.state = State::default();
        }
        if contents.state.applied.is_some() {
            outbox.push(Output::Restore(contents.state.list.clone()));
        }
        let (contents, read_errors) = (RefCell::new(contents), ReadErrors::default());
        Disk { outbox, read_errors, contents, unfinished: RefCell::default() }
    }

    pub fn contents(&self) -> Ref<'_, Contents> {
        self.contents.borrow()
    }

    pub fn contents_mut(&self) -> RefMut<'_, Contents> {
        self.contents.borrow_mut()
    }

    /// Begins a write, and calls `done` when it is on disk.
    pub fn begin(&self, write: Write, done: impl FnOnce() + 'static) {
        self.outbox.push(Output::Write(write));
        self.unfinished.borrow_mut().push_back(Box::new(done));
    }

    /// Returns when the write is on disk.
    pub async fn write(&self, write: Write) {
        let (sender, receiver) = oneshot::channel();
        self.begin(write, || _ = sender.send(()));
        receiver.await.expect("the disk outlives its writes");
    }

    pub fn written(&self, count: usize) {
        self.unfinished.borrow_mut().drain(..count).for_each(|done| done());
    }

    pub fn is_idle(&self) -> bool {
        self.unfinished.borrow().is_empty()
    }
}
