//! What a node stores. The log and the state machine share one disk, on which writes end in order.
//!
//! The storage traits of openraft 0.9 and 0.10 differ in names and types, but all do their work here.

use std::cell::{Cell, Ref, RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;
use std::ops::RangeBounds;

use openraft::{EntryPayload, LogState};
use rafture_adaptor::Start;
use tokio::sync::oneshot;

use crate::executor::{self, Instant};
use crate::leader::ballot;
use crate::outbox::{Outbox, Output};
use crate::{Entry, LogId, Members, Stored, Types, Vote};

#[derive(Clone)]
pub enum Write {
    Vote(Vote),
    Committed(Option<LogId>),
    Append(Vec<Entry>),
    /// Removes the entries from this index on.
    Truncate(u64),
    Purge(LogId),
    Apply(Vec<Entry>),
    Snapshot(State),
    /// Changes nothing. The simulator has no reads of a disk, so a slow read waits for this.
    Read,
}

/// The state machine, or a snapshot of it.
#[derive(Clone, Default)]
pub struct State {
    pub applied: Option<LogId>,
    pub members: Members,
    pub list: Vec<u64>,
    /// Version 0.9 needs it to know which chunks belong to one snapshot.
    pub snapshot_id: String,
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
    /// Whether the library has committed an entry since the start.
    pub has_committed: bool,
}

/// What is on disk besides the vote, the log and the snapshot.
#[derive(Clone, Copy, PartialEq)]
pub enum Persist {
    /// The commit index.
    Committed,
    /// The state machine, after each call of `apply`.
    Machine,
    /// Nothing. The state machine starts from the snapshot.
    Snapshot,
}

/// A freedom that the library's documentation gives to the storage.
#[derive(Clone, Copy, PartialEq)]
pub enum Behavior {
    Plain,
    /// Some reads wait for the disk, so other tasks run meanwhile.
    SlowReads,
    /// A truncation and a call of `apply` are several writes, and a crash can fall between them.
    Stepwise,
    /// `append` returns after its callback.
    Blocking,
}

pub struct Disk {
    pub behavior: Behavior,
    pub persist: Persist,
    pub outbox: Outbox,
    pub read_errors: ReadErrors,
    contents: RefCell<Contents>,
    /// What to do at the end of each unfinished write.
    unfinished: RefCell<VecDeque<Box<dyn FnOnce()>>>,
}

impl Persist {
    pub fn of(start: &Start) -> Persist {
        match start.text("persist") {
            "committed" => Persist::Committed,
            "machine" | "machine-only" => Persist::Machine,
            _ => Persist::Snapshot,
        }
    }
}

impl State {
    /// Returns the command of the entry, if it has one.
    fn apply(&mut self, entry: &Entry) -> Option<u64> {
        self.applied = Some(entry.log_id);
        if let EntryPayload::Membership(members) = &entry.payload {
            self.members = Members::new(self.applied, members.clone());
        }
        command_of(entry).inspect(|&command| self.list.push(command))
    }
}

fn command_of(entry: &Entry) -> Option<u64> {
    if let EntryPayload::Normal(command) = entry.payload { Some(command) } else { None }
}

impl Contents {
    pub fn recover(saved: Vec<Write>) -> Contents {
        let mut contents = Contents::default();
        saved.into_iter().for_each(|write| contents.change(write));
        contents
    }

    pub fn last(&self) -> Option<LogId> {
        self.log.values().next_back().map(|entry| entry.log_id).or(self.purged)
    }

    fn change(&mut self, write: Write) {
        match write {
            Write::Vote(vote) => {
                self.first_vote =
                    self.first_vote.filter(|first| ballot(first) == ballot(&vote)).or(Some(vote));
                (self.vote, self.voted_at) = (Some(vote), executor::now());
            }
            Write::Read => {}
            Write::Committed(committed) => self.committed = committed,
            Write::Append(entries) => {
                self.log.extend(entries.into_iter().map(|entry| (entry.log_id.index, entry)))
            }
            Write::Truncate(since) => drop(self.log.split_off(&since)),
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
    fn keep(&mut self, snapshot: State) {
        if self.snapshot.as_ref().is_none_or(|kept| kept.applied <= snapshot.applied) {
            self.snapshot = Some(snapshot);
        }
    }
}

impl Disk {
    pub fn new(mut contents: Contents, start: &Start, outbox: Outbox) -> Disk {
        // A persistent state machine need not keep its snapshot.
        if start.text("persist") == "machine-only" {
            contents.snapshot = None;
        }
        let behavior = match start.text("storage") {
            "slow-reads" => Behavior::SlowReads,
            "stepwise" => Behavior::Stepwise,
            "blocking" => Behavior::Blocking,
            _ => Behavior::Plain,
        };
        if contents.state.applied.is_some() {
            outbox.push(Output::Restore(contents.state.list.clone()));
        }
        let (contents, read_errors) = (RefCell::new(contents), ReadErrors::default());
        Disk {
            behavior,
            persist: Persist::of(start),
            outbox,
            read_errors,
            contents,
            unfinished: RefCell::default(),
        }
    }

    pub fn contents(&self) -> Ref<'_, Contents> {
        self.contents.borrow()
    }

    fn contents_mut(&self) -> RefMut<'_, Contents> {
        self.contents.borrow_mut()
    }

    pub async fn entries(&self, range: impl RangeBounds<u64>) -> Vec<Entry> {
        self.read(|contents| contents.log.range(range).map(|(_, entry)| entry.clone()).collect()).await
    }

    /// A read is atomic. But it may begin late, as behind a lock, and it may return late.
    pub async fn read<T>(&self, read: impl FnOnce(&Contents) -> T) -> T {
        self.maybe_wait().await;
        let result = read(&self.contents());
        self.maybe_wait().await;
        result
    }

    async fn maybe_wait(&self) {
        if self.behavior == Behavior::SlowReads && executor::pick([true, false, false]) {
            self.write(Write::Read).await;
        }
    }

    pub fn log_state(&self) -> LogState<Types> {
        let contents = self.contents();
        LogState { last_purged_log_id: contents.purged, last_log_id: contents.last() }
    }

    pub fn applied_state(&self) -> (Option<LogId>, Members) {
        let state = &self.contents().state;
        (state.applied, state.members.clone())
    }

    /// Changes the vote or the log at once, and returns when that is on disk.
    pub async fn save(&self, write: Write) -> Stored<()> {
        self.contents_mut().change(write.clone());
        self.write(write).await;
        Ok(())
    }

    /// Removes the entries from this index on. The later ones go first, so that a crash leaves no hole.
    pub async fn truncate(&self, since: u64) -> Stored<()> {
        if self.behavior == Behavior::Stepwise && self.contents().log.contains_key(&(since + 1)) {
            self.save(Write::Truncate(since + 1)).await?;
        }
        self.save(Write::Truncate(since)).await
    }

    /// The status takes the commit index from the contents, so they have it even if it is not saved.
    pub async fn save_committed(&self, committed: Option<LogId>) -> Stored<()> {
        self.contents_mut().committed = committed;
        self.contents_mut().has_committed = true;
        if self.persist == Persist::Committed {
            self.write(Write::Committed(committed)).await;
        }
        Ok(())
    }

    /// Calls `done` when the entries are on disk.
    pub fn append(&self, entries: impl IntoIterator<Item = Entry>, done: impl FnOnce() + 'static) {
        let (entries, mut contents) = (Vec::from_iter(entries), self.contents_mut());
        contents.appended.extend(entries.iter().filter_map(command_of));
        contents.change(Write::Append(entries.clone()));
        self.begin(Write::Append(entries), done);
    }

    /// The parts of a call of `apply` that are each atomic.
    pub fn transactions<'a>(&self, entries: &'a [Entry]) -> Vec<&'a [Entry]> {
        match self.behavior == Behavior::Stepwise && entries.len() > 1 {
            true => entries.chunks(entries.len().div_ceil(2)).collect(),
            false => vec![entries],
        }
    }

    /// Returns the result of each entry: the length of the list after it.
    pub async fn apply(&self, entries: &[Entry]) -> Vec<u64> {
        self.maybe_wait().await;
        if self.persist == Persist::Machine {
            self.write(Write::Apply(entries.to_vec())).await;
        }
        let state = &mut self.contents_mut().state;
        let lengths = entries.iter().map(|entry| {
            if let Some(command) = state.apply(entry) {
                self.outbox.push(Output::Apply(command));
            }
            state.list.len() as u64
        });
        lengths.collect()
    }

    /// A snapshot becomes visible only when it is on disk, because the library then purges the entries that it covers.
    pub async fn save_snapshot(&self, snapshot: &State) {
        self.write(Write::Snapshot(snapshot.clone())).await;
        self.contents_mut().keep(snapshot.clone());
    }

    /// Replaces the state machine with a snapshot that is on disk.
    pub fn restore(&self, snapshot: State) {
        self.outbox.push(Output::Restore(snapshot.list.clone()));
        self.contents_mut().state = snapshot;
    }

    /// Begins a write, and calls `done` when it is on disk.
    fn begin(&self, write: Write, done: impl FnOnce() + 'static) {
        self.outbox.push(Output::Write(write));
        self.unfinished.borrow_mut().push_back(Box::new(done));
    }

    /// Returns when the write is on disk.
    async fn write(&self, write: Write) {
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

/// Makes single reads of the log fail. Only the adaptor of 0.10 injects this fault.
#[derive(Default)]
pub struct ReadErrors {
    /// How many reads succeed before one fails.
    countdown: Cell<Option<u64>>,
    has_failed: Cell<bool>,
}

impl ReadErrors {
    pub fn fail_after(&self, reads: u64) {
        self.countdown.set(Some(reads));
    }

    pub fn has_failed(&self) -> bool {
        self.has_failed.get()
    }

    pub fn reset(&self) {
        self.countdown.set(None);
        self.has_failed.set(false);
    }

    pub fn read(&self) -> io::Result<()> {
        let left = self.countdown.get();
        self.countdown.set(left.and_then(|left| left.checked_sub(1)));
        if left == Some(0) {
            self.has_failed.set(true);
            return Err(io::Error::other("the disk cannot read the log"));
        }
        Ok(())
    }
}
