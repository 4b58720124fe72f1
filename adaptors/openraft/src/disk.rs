//! What a node stores. The log and the state machine share one disk, on which writes end in order.

use std::cell::{Ref, RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

use openraft::{EmptyNode, EntryPayload, StoredMembership};
use rafture_adaptor::NodeId;
use tokio::sync::oneshot;

use crate::leader::ballot;
use crate::outbox::{Outbox, Output};
use crate::{Entry, LogId, Vote};

#[derive(Clone)]
pub enum Write {
    Vote(Vote),
    Committed(Option<LogId>),
    Append(Vec<Entry>),
    Truncate(LogId),
    Purge(LogId),
    Apply(Vec<Entry>),
    Snapshot(Snapshot),
}

/// The state machine.
#[derive(Clone, Default)]
pub struct State {
    pub applied: Option<LogId>,
    pub members: StoredMembership<NodeId, EmptyNode>,
    pub list: Vec<u64>,
}

#[derive(Clone)]
pub struct Snapshot {
    pub id: String,
    pub state: State,
}

/// The contents as the node sees them. The vote and the log include the unfinished writes.
#[derive(Default)]
pub struct Contents {
    pub vote: Option<Vote>,
    /// The first vote of this ballot. With standard leader ids, the winner of the term replaces it in `vote`.
    pub first_vote: Option<Vote>,
    pub committed: Option<LogId>,
    pub purged: Option<LogId>,
    pub log: BTreeMap<u64, Entry>,
    pub state: State,
    pub snapshot: Option<Snapshot>,
    /// The commands that have been in the log since the start.
    pub appended: BTreeSet<u64>,
    /// Whether the library has committed an entry since the start.
    pub has_committed: bool,
}

pub struct Disk {
    pub outbox: Outbox,
    contents: RefCell<Contents>,
    /// What to do at the end of each unfinished write.
    unfinished: RefCell<VecDeque<Box<dyn FnOnce()>>>,
}

impl State {
    /// Returns the command of the entry, if it has one.
    pub fn apply(&mut self, entry: &Entry) -> Option<u64> {
        self.applied = Some(entry.log_id);
        match &entry.payload {
            EntryPayload::Blank => {}
            EntryPayload::Normal(command) => {
                self.list.push(*command);
                return Some(*command);
            }
            EntryPayload::Membership(members) => {
                self.members = StoredMembership::new(self.applied, members.clone());
            }
        }
        None
    }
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
                self.vote = Some(vote);
            }
            Write::Committed(committed) => self.committed = committed,
            Write::Append(entries) => {
                self.log.extend(entries.into_iter().map(|entry| (entry.log_id.index, entry)))
            }
            Write::Truncate(since) => drop(self.log.split_off(&since.index)),
            Write::Purge(upto) => {
                (self.purged, self.log) = (Some(upto), self.log.split_off(&(upto.index + 1)))
            }
            Write::Apply(entries) => entries.iter().for_each(|entry| _ = self.state.apply(entry)),
            Write::Snapshot(snapshot) => {
                if self.state.applied < snapshot.state.applied {
                    self.state = snapshot.state.clone();
                }
                self.keep(snapshot);
            }
        }
    }

    /// Building a snapshot can end after a later one was installed. The later one must stay.
    pub fn keep(&mut self, snapshot: Snapshot) {
        if self.snapshot.as_ref().is_none_or(|kept| kept.state.applied <= snapshot.state.applied) {
            self.snapshot = Some(snapshot);
        }
    }
}

impl Disk {
    pub fn recover(saved: Vec<Write>, outbox: Outbox) -> Disk {
        let mut contents = Contents::default();
        saved.into_iter().for_each(|write| contents.change(write));
        if contents.state.applied.is_some() {
            outbox.push(Output::Restore(contents.state.list.clone()));
        }
        Disk { outbox, contents: RefCell::new(contents), unfinished: RefCell::default() }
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
