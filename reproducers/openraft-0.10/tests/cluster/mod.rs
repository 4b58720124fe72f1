//! Nodes in one process. A request is a call, and the test cuts the links.
//! `openraft-memstore` 0.10.0-alpha.37 does not build with 0.10.2, so the store is ours. It only appends.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeBounds;
use std::sync::{Arc, Mutex};

use futures_util::{Stream, TryStreamExt};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, v2::RaftNetworkV2};
use openraft::raft::*;
use openraft::storage::*;
use openraft::type_config::alias::{
    EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf,
};
use openraft::{AnyError, Config, EntryPayload, RaftNetworkFactory};

openraft::declare_raft_types!(pub C: D = String, R = (), Node = ());

#[derive(Clone, Default)]
pub struct Cluster {
    nodes: Arc<Mutex<BTreeMap<u64, Raft<C, Store>>>>,
    cuts: Arc<Mutex<Vec<(u64, u64)>>>,
}

impl Cluster {
    /// Starts a node. Its election timer is random, so it is off and the test begins each election.
    pub async fn start(&self, id: u64) -> (Raft<C, Store>, Store) {
        let config = Arc::new(Config { enable_elect: false, ..Config::default() });
        let (network, store) = (Link { cluster: self.clone(), from: id, to: id }, Store::default());
        let node = Raft::new(id, config, network, store.clone(), store.clone()).await.unwrap();
        self.nodes.lock().unwrap().insert(id, node.clone());
        (node, store)
    }

    pub fn cut(&self, a: u64, b: u64) {
        self.cuts.lock().unwrap().extend([(a, b), (b, a)]);
    }
}

#[derive(Clone)]
struct Link {
    cluster: Cluster,
    from: u64,
    to: u64,
}

impl Link {
    fn reach(&self) -> Result<Raft<C, Store>, Unreachable<C>> {
        match self.cluster.cuts.lock().unwrap().contains(&(self.from, self.to)) {
            true => Err(Unreachable::new(&AnyError::error("the link is cut"))),
            false => Ok(self.cluster.nodes.lock().unwrap()[&self.to].clone()),
        }
    }
}

impl RaftNetworkFactory<C> for Link {
    type Network = Link;
    async fn new_client(&mut self, to: u64, _: &()) -> Link {
        Link { to, ..self.clone() }
    }
}

type Reply<T> = Result<T, RPCError<C>>;

impl RaftNetworkV2<C> for Link {
    type SnapshotData = ();
    async fn append_entries(&mut self, rpc: AppendEntriesRequest<C>, _: RPCOption) -> Reply<AppendResult<C>> {
        Ok(self.reach()?.append_entries(rpc).await.unwrap())
    }
    async fn vote(&mut self, rpc: VoteRequest<C>, _: RPCOption) -> Reply<VoteResponse<C>> {
        Ok(self.reach()?.vote(rpc).await.unwrap())
    }
    async fn pre_vote(&mut self, rpc: VoteRequest<C>, _: RPCOption) -> Reply<VoteResponse<C>> {
        Ok(self.reach()?.pre_vote(rpc).await.unwrap())
    }
    async fn full_snapshot(
        &mut self,
        _: VoteOf<C>,
        _: SnapshotOf<C, Self::SnapshotData>,
        _: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<C>, StreamingError<C>> {
        unreachable!("no log is purged")
    }
}

/// No node restarts, so the library asks for the state of a store only while that is empty.
#[derive(Clone, Default)]
pub struct Store {
    vote: Arc<Mutex<Option<VoteOf<C>>>>,
    log: Arc<Mutex<BTreeMap<u64, EntryOf<C>>>>,
    pub applied: Arc<Mutex<Vec<String>>>,
}

impl RaftLogReader<C> for Store {
    async fn try_get_log_entries<R: RangeBounds<u64>>(&mut self, range: R) -> io::Result<Vec<EntryOf<C>>> {
        Ok(self.log.lock().unwrap().range(range).map(|(_, entry)| entry.clone()).collect())
    }
    async fn read_vote(&mut self) -> io::Result<Option<VoteOf<C>>> {
        Ok(*self.vote.lock().unwrap())
    }
}

impl RaftLogStorage<C> for Store {
    type LogReader = Store;
    async fn get_log_state(&mut self) -> io::Result<LogState<C>> {
        Ok(LogState::default())
    }
    async fn get_log_reader(&mut self) -> Store {
        self.clone()
    }
    async fn save_vote(&mut self, vote: &VoteOf<C>) -> io::Result<()> {
        *self.vote.lock().unwrap() = Some(*vote);
        Ok(())
    }
    async fn append<I>(&mut self, entries: I, flushed: IOFlushed<C>) -> io::Result<()>
    where
        I: IntoIterator<Item = EntryOf<C>>,
    {
        self.log.lock().unwrap().extend(entries.into_iter().map(|entry| (entry.log_id.index, entry)));
        flushed.io_completed(Ok(()));
        Ok(())
    }
    async fn truncate_after(&mut self, _: Option<LogIdOf<C>>) -> io::Result<()> {
        unreachable!("no logs conflict")
    }
    async fn purge(&mut self, _: LogIdOf<C>) -> io::Result<()> {
        unreachable!("no snapshot is built")
    }
}

impl RaftStateMachine<C> for Store {
    type SnapshotData = ();
    type SnapshotBuilder = Store;
    async fn applied_state(&mut self) -> io::Result<(Option<LogIdOf<C>>, StoredMembershipOf<C>)> {
        Ok(Default::default())
    }
    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<C>>> + Unpin,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            if let EntryPayload::Normal(write) = entry.payload {
                self.applied.lock().unwrap().push(write);
            }
            if let Some(responder) = responder {
                responder.send(());
            }
        }
        Ok(())
    }
    async fn get_snapshot_builder(&mut self) -> Store {
        self.clone()
    }
    async fn install_snapshot(&mut self, _: &SnapshotMetaOf<C>, _: ()) -> io::Result<()> {
        unreachable!("no snapshot is built")
    }
    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<C, ()>>> {
        Ok(None)
    }
}

impl RaftSnapshotBuilder<C> for Store {
    type SnapshotData = ();
    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<C, ()>> {
        unreachable!("the log stays short")
    }
}
