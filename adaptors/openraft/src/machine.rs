//! The library's state machine and its snapshots. The bytes of a snapshot are the commands, with eight for each.

use std::io::Cursor;
use std::rc::Rc;

use openraft::{EmptyNode, RaftSnapshotBuilder, SnapshotMeta, StoredMembership};
use rafture_adaptor::NodeId;

use crate::disk::{Disk, Snapshot, State, Write};
use crate::outbox::Output;
use crate::settings::{Persist, Settings};
use crate::{Entry, LogId, Stored, Types};

pub type Bytes = Box<Cursor<Vec<u8>>>;

pub struct Machine {
    /// The node and its life. With `built`, it makes the id of each snapshot unique.
    name: String,
    built: u64,
    disk: Rc<Disk>,
    is_persistent: bool,
}

pub struct Builder {
    disk: Rc<Disk>,
    snapshot: Snapshot,
}

impl Machine {
    pub fn new(name: String, disk: Rc<Disk>, settings: Settings) -> Machine {
        Machine { name, built: 0, disk, is_persistent: settings.persist == Persist::Machine }
    }

    pub async fn applied_state(&mut self) -> Stored<(Option<LogId>, StoredMembership<NodeId, EmptyNode>)> {
        let state = &self.disk.contents().state;
        Ok((state.applied, state.members.clone()))
    }

    pub async fn apply<I: IntoIterator<Item = Entry>>(&mut self, entries: I) -> Stored<Vec<u64>> {
        let entries = Vec::from_iter(entries);
        if self.is_persistent {
            self.disk.write(Write::Apply(entries.clone())).await;
        }
        let state = &mut self.disk.contents_mut().state;
        let lengths = entries.iter().map(|entry| {
            if let Some(command) = state.apply(entry) {
                self.disk.outbox.push(Output::Apply(command));
            }
            state.list.len() as u64
        });
        Ok(lengths.collect())
    }

    pub async fn get_snapshot_builder(&mut self) -> Builder {
        self.built += 1;
        let (id, state) = (format!("{}-{}", self.name, self.built), self.disk.contents().state.clone());
        Builder { disk: self.disk.clone(), snapshot: Snapshot { id, state } }
    }

    pub async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta<NodeId, EmptyNode>,
        bytes: Bytes,
    ) -> Stored<()> {
        let list = bytes.get_ref().as_chunks().0.iter().copied().map(u64::from_le_bytes).collect();
        let state = State { applied: meta.last_log_id, members: meta.last_membership.clone(), list };
        let snapshot = Snapshot { id: meta.snapshot_id.clone(), state };
        self.disk.write(Write::Snapshot(snapshot.clone())).await;
        self.disk.outbox.push(Output::Restore(snapshot.state.list.clone()));
        let mut contents = self.disk.contents_mut();
        contents.state = snapshot.state.clone();
        contents.keep(snapshot);
        Ok(())
    }

    pub async fn get_current_snapshot(&mut self) -> Stored<Option<openraft::Snapshot<Types>>> {
        Ok(self.disk.contents().snapshot.as_ref().map(encode))
    }
}

fn encode(Snapshot { id, state }: &Snapshot) -> openraft::Snapshot<Types> {
    let meta = SnapshotMeta {
        last_log_id: state.applied,
        last_membership: state.members.clone(),
        snapshot_id: id.clone(),
    };
    let bytes = state.list.iter().flat_map(|command| command.to_le_bytes()).collect();
    openraft::Snapshot { meta, snapshot: Box::new(Cursor::new(bytes)) }
}

impl RaftSnapshotBuilder<Types> for Builder {
    async fn build_snapshot(&mut self) -> Stored<openraft::Snapshot<Types>> {
        self.disk.write(Write::Snapshot(self.snapshot.clone())).await;
        self.disk.contents_mut().keep(self.snapshot.clone());
        Ok(encode(&self.snapshot))
    }
}
