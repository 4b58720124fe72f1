//! The library's state machine and its snapshots.

use std::io;
use std::rc::Rc;

use futures_util::{Stream, TryStreamExt};
use openraft::RaftSnapshotBuilder;
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::type_config::alias::SnapshotMetaOf;

use crate::disk::{Disk, State};
use crate::{LogId, Members, Snapshot, Types};

type Meta = SnapshotMetaOf<Types>;

pub struct Machine(pub Rc<Disk>);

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
        Ok(self.0.applied_state())
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin,
    {
        let (entries, responders): (Vec<_>, Vec<_>) = entries.try_collect().await?;
        for (length, responder) in self.0.apply(&entries).await.into_iter().zip(responders) {
            if let Some(responder) = responder {
                responder.send(length);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder { disk: self.0.clone(), state: self.0.contents().state.clone() }
    }

    #[cfg(feature = "alpha-25")]
    async fn begin_receiving_snapshot(&mut self) -> io::Result<Vec<u64>> {
        Ok(Vec::new())
    }

    async fn install_snapshot(&mut self, meta: &Meta, list: Vec<u64>) -> io::Result<()> {
        let members = meta.last_membership.clone();
        let state = State { applied: meta.last_log_id, members, list, ..State::default() };
        // At a start, the library installs the snapshot that is on disk already.
        if self.0.contents().snapshot.as_ref().is_none_or(|kept| kept.applied != state.applied) {
            self.0.save_snapshot(&state).await;
        }
        self.0.restore(state);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        Ok(self.0.contents().snapshot.as_ref().map(snapshot_of))
    }
}
