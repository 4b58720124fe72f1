//! The library's state machine and its snapshots.

use std::io;
use std::rc::Rc;

use futures_util::{Stream, TryStreamExt};
use openraft::RaftSnapshotBuilder;
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::type_config::alias::SnapshotMetaOf;

use crate::disk::{Disk, State};
use crate::settings::Settings;
use crate::{LogId, Members, Snapshot, Types, executor};

type Meta = SnapshotMetaOf<Types>;

pub struct Machine {
    pub disk: Rc<Disk>,
    pub settings: Settings,
}

pub struct Builder {
    disk: Rc<Disk>,
    state: State,
}

fn snapshot_of(state: &State) -> Snapshot {
    let meta = Meta {
        last_log_id: state.applied,
        last_membership: state.members.clone(),
        // Snapshots with the same last entry have the same data.
        #[cfg(feature = "alpha-25")]
        snapshot_id: state.applied.map(|last| last.to_string()).unwrap_or_default(),
    };
    Snapshot { meta, snapshot: state.list.clone() }
}

impl RaftSnapshotBuilder<Types> for Builder {
    #[cfg(not(feature = "alpha-25"))]
    type SnapshotData = Vec<u64>;

    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        self.disk.save_snapshot(&self.state).await;
        Ok(snapshot_of(&self.state))
    }
}

impl RaftStateMachine<Types> for Machine {
    #[cfg(not(feature = "alpha-25"))]
    type SnapshotData = Vec<u64>;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, Members)> {
        Ok(self.disk.applied_state())
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin,
    {
        let (entries, responders): (Vec<_>, Vec<_>) = entries.try_collect().await?;
        let mut responders = responders.into_iter();
        for entries in self.disk.transactions(&entries) {
            for (length, responder) in self.disk.apply(entries).await.into_iter().zip(&mut responders) {
                if let Some(responder) = responder {
                    responder.send(length);
                }
            }
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Builder> {
        if self.settings.defer_snapshots && !force && executor::pick([false, true]) {
            return None;
        }
        Some(self.get_snapshot_builder().await)
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder { disk: self.disk.clone(), state: self.disk.contents().state.clone() }
    }

    #[cfg(feature = "alpha-25")]
    async fn begin_receiving_snapshot(&mut self) -> io::Result<Vec<u64>> {
        Ok(Vec::new())
    }

    async fn install_snapshot(&mut self, meta: &Meta, list: Vec<u64>) -> io::Result<()> {
        let members = meta.last_membership.clone();
        let state = State { applied: meta.last_log_id, members, list, ..State::default() };
        // At a start, the library installs the snapshot that is on disk already.
        if self.disk.contents().snapshot.as_ref().is_none_or(|kept| kept.applied != state.applied) {
            self.disk.save_snapshot(&state).await;
        }
        self.disk.restore(state);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        Ok(self.disk.read(|contents| contents.snapshot.as_ref().map(snapshot_of)).await)
    }
}
