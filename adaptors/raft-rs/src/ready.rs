//! The duties that come with each `Ready`: save, send, apply, answer, and tell the library what is done.

use std::collections::VecDeque;

use raft::eraftpb::{Entry, EntryType, Message, MessageType};
use raft::{ReadState, Ready};
use rafture_adaptor::{Answer, Failure};

use crate::Step;
use crate::machine::decode;
use crate::node::Node;
use crate::settings::Apply;
use crate::store::{LogChange, Record};

/// The work that a node has taken from the library and not finished.
#[derive(Default)]
pub struct Backlog {
    writes_begun: usize,
    writes_done: usize,
    /// The number of the last write that must be on disk before a `Ready` counts as persisted.
    write_needed: usize,
    unpersisted: VecDeque<Unpersisted>,
    pub unapplied: VecDeque<Entry>,
    /// The number of applied entries that the library will hand out again, because it was not told of them at the start.
    pub repeated: u64,
    reads: Vec<ReadState>,
    /// The commands that wait for their answer, each with its request.
    pub proposals: Vec<(u64, u64)>,
}

/// A `Ready` that waits for the disk.
struct Unpersisted {
    write: usize,
    number: u64,
    messages: Vec<Message>,
}

impl Node {
    /// Works until the library has nothing more.
    pub(crate) fn handle_readies(&mut self, step: &mut Step) -> Result<(), Failure> {
        while self.raw.has_ready() {
            let mut ready = self.raw.ready();
            send(ready.take_messages(), step);
            self.save(&mut ready, step);
            self.backlog.reads.append(&mut ready.take_read_states());
            self.backlog.unapplied.extend(ready.take_committed_entries());
            // A leader can step down only outside of a `Ready`, so such a caller leaves changes of the members for later.
            if self.habits.apply == Apply::BeforeAdvance
                && !(self.habits.steps_down && self.has_unapplied_change())
            {
                self.apply(usize::MAX, step)?;
            }
            self.advance(ready, step);
            if self.habits.apply != Apply::Later {
                self.apply(usize::MAX, step)?;
                self.step_down_if_removed();
            }
            self.report_applied();
        }
        let machine = &self.raw.store().machine;
        for read in self.backlog.reads.extract_if(.., |read| read.index <= machine.index) {
            step.answer(decode(&read.request_ctx), Answer::Ok(machine.commands.len() as u64));
        }
        Ok(())
    }

    fn has_unapplied_change(&self) -> bool {
        self.backlog.unapplied.iter().any(|entry| entry.get_entry_type() != EntryType::EntryNormal)
    }

    fn save(&mut self, ready: &mut Ready, step: &mut Step) {
        if ready.hs().is_none() && !ready.must_sync() {
            return;
        }
        let record = Record {
            hard_state: ready.hs().unwrap_or(&self.raw.store().hard_state).clone(),
            snapshot: Some(ready.snapshot()).filter(|snapshot| !snapshot.is_empty()).cloned(),
            log: LogChange::Append(ready.take_entries()),
        };
        let has_snapshot = record.snapshot.is_some();
        self.write(record, ready.must_sync(), step);
        if has_snapshot {
            self.backlog.repeated = 0;
            self.assign_groups();
            let machine = &self.raw.store().machine;
            step.restore(machine.commands.clone());
            self.backlog.proposals.retain(|&(command, request)| {
                machine.place(command).inspect(|&place| step.answer(request, Answer::Ok(place))).is_none()
            });
        }
    }

    fn write(&mut self, record: Record, must_sync: bool, step: &mut Step) {
        self.raw.mut_store().change(&record);
        if must_sync && !self.habits.async_ready {
            return step.write_sync(record);
        }
        step.write(record);
        self.backlog.writes_begun += 1;
        if must_sync {
            self.backlog.write_needed = self.backlog.writes_begun;
        }
    }

    fn advance(&mut self, mut ready: Ready, step: &mut Step) {
        let messages = ready.take_persisted_messages();
        if self.habits.async_ready {
            // A `Ready` without a write still waits for the earlier ones.
            let (write, number) = (self.backlog.write_needed, ready.number());
            self.backlog.unpersisted.push_back(Unpersisted { write, number, messages });
            self.raw.advance_append_async(ready);
            return self.written(0, step);
        }
        send(messages, step);
        let is_applied = self.habits.apply == Apply::BeforeAdvance && self.backlog.unapplied.is_empty();
        let mut light = if is_applied { self.raw.advance(ready) } else { self.raw.advance_append(ready) };
        // No later `Ready` repeats this commit index, so the next record must have it.
        if let Some(commit) = light.commit_index() {
            self.raw.mut_store().hard_state.commit = commit;
        }
        send(light.take_messages(), step);
        self.backlog.unapplied.extend(light.take_committed_entries());
    }

    /// So many more writes are on disk.
    pub(crate) fn written(&mut self, count: usize, step: &mut Step) {
        self.backlog.writes_done += count;
        let (done, mut last) = (self.backlog.writes_done, None);
        while self.backlog.unpersisted.front().is_some_and(|ready| ready.write <= done) {
            let Some(Unpersisted { number, messages, .. }) = self.backlog.unpersisted.pop_front() else {
                break;
            };
            send(messages, step);
            last = Some(number);
        }
        if let Some(number) = last {
            self.raw.on_persist_ready(number);
        }
    }

    /// Applies up to `count` committed entries.
    pub(crate) fn apply(&mut self, count: usize, step: &mut Step) -> Result<(), Failure> {
        for _ in 0..count {
            let Some(entry) = self.backlog.unapplied.pop_front() else { break };
            if self.backlog.repeated > 0 {
                self.backlog.repeated -= 1;
                continue;
            }
            // The entry that ends a joint change has no data either, so the type comes first.
            if entry.get_entry_type() != EntryType::EntryNormal {
                self.apply_change(&entry)?;
            } else if !entry.data.is_empty() {
                self.apply_command(decode(&entry.data), step);
            }
            let machine = &mut self.raw.mut_store().machine;
            (machine.index, machine.term) = (entry.index, entry.term);
        }
        Ok(())
    }

    fn apply_command(&mut self, command: u64, step: &mut Step) {
        let machine = &mut self.raw.mut_store().machine;
        // The network can repeat a forwarded proposal, and a client can too.
        let place = machine.place(command).unwrap_or_else(|| {
            machine.commands.push(command);
            step.apply(command);
            machine.commands.len() as u64
        });
        for (_, request) in self.backlog.proposals.extract_if(.., |&mut (own, _)| own == command) {
            step.answer(request, Answer::Ok(place));
        }
    }

    /// Tells the library how far the state machine is. A snapshot counts only when it is on disk.
    pub(crate) fn report_applied(&mut self) {
        let (index, log) = (self.raw.store().machine.index - self.backlog.repeated, &self.raw.raft.raft_log);
        if log.applied < index && index <= log.persisted {
            self.raw.advance_apply_to(index);
        }
    }

    /// Saves the state machine, and removes the entries that the library knows to be applied.
    pub(crate) fn compact(&mut self, step: &mut Step) {
        let store = self.raw.store();
        let index = self.raw.raft.raft_log.applied.saturating_sub(self.habits.kept_entries);
        if store.machine.index > 0 {
            let (hard_state, snapshot) = (store.hard_state.clone(), Some(store.machine.snapshot()));
            self.write(Record { hard_state, snapshot, log: LogChange::Compact(index) }, false, step);
        }
    }
}

fn send(messages: Vec<Message>, step: &mut Step) {
    for message in messages {
        match message.get_msg_type() {
            MessageType::MsgSnapshot => step.send_with_receipt(message.to, message),
            _ => step.send(message.to, message),
        }
    }
}
