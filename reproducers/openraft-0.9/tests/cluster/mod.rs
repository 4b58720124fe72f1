//! Nodes with `openraft-memstore` in one process. A request is a call, and the test cuts the links.
//! The tests pause the clock of tokio, so all times are virtual.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use openraft::error::{Infallible, InstallSnapshotError, RPCError, RaftError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::*;
use openraft::storage::Adaptor;
use openraft::{AnyError, Config, RaftNetwork, RaftNetworkFactory};
use openraft_memstore::{ClientRequest, IntoMemClientRequest, MemStore, TypeConfig};

pub type Node = Raft<TypeConfig>;

#[derive(Clone, Default)]
pub struct Cluster {
    pub config: Config,
    nodes: Arc<Mutex<BTreeMap<u64, Node>>>,
    groups: Arc<Mutex<&'static [&'static [u64]]>>,
}

impl Cluster {
    /// Starts a node. Its election timer is random, so it is off and the test begins each election.
    pub async fn start(&self, id: u64, store: &Arc<MemStore>) -> Node {
        let config = Arc::new(Config { enable_elect: false, ..self.config.clone() });
        let (log, machine) = Adaptor::new(store.clone());
        let network = Link { cluster: self.clone(), from: id, to: id };
        let node = Raft::new(id, config, network, log, machine).await.unwrap();
        self.nodes.lock().unwrap().insert(id, node.clone());
        node
    }

    /// From now on, two nodes reach each other only if one group has both.
    pub fn connect(&self, groups: &'static [&'static [u64]]) {
        *self.groups.lock().unwrap() = groups;
    }
}

pub async fn pass_ms(time: u64) {
    tokio::time::sleep(Duration::from_millis(time)).await;
}

/// A write that adds this key to the state.
pub fn put(key: impl ToString) -> ClientRequest {
    ClientRequest::make_request(key, 0)
}

pub async fn keys(store: &MemStore) -> BTreeSet<String> {
    store.get_state_machine().await.client_status.into_keys().collect()
}

#[derive(Clone)]
struct Link {
    cluster: Cluster,
    from: u64,
    to: u64,
}

impl Link {
    /// A request takes 1 ms.
    async fn reach(&self) -> Result<Node, Unreachable> {
        pass_ms(1).await;
        let groups = *self.cluster.groups.lock().unwrap();
        match groups.iter().any(|group| group.contains(&self.from) && group.contains(&self.to)) {
            true => Ok(self.cluster.nodes.lock().unwrap()[&self.to].clone()),
            false => Err(Unreachable::new(&AnyError::error("the link is cut"))),
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for Link {
    type Network = Link;

    async fn new_client(&mut self, to: u64, _: &()) -> Link {
        Link { to, ..self.clone() }
    }
}

type Reply<T, E = Infallible> = Result<T, RPCError<u64, (), RaftError<u64, E>>>;

impl RaftNetwork<TypeConfig> for Link {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        _: RPCOption,
    ) -> Reply<AppendEntriesResponse<u64>> {
        Ok(self.reach().await?.append_entries(request).await.unwrap())
    }

    async fn vote(&mut self, request: VoteRequest<u64>, _: RPCOption) -> Reply<VoteResponse<u64>> {
        Ok(self.reach().await?.vote(request).await.unwrap())
    }

    async fn install_snapshot(
        &mut self,
        _: InstallSnapshotRequest<TypeConfig>,
        _: RPCOption,
    ) -> Reply<InstallSnapshotResponse<u64>, InstallSnapshotError> {
        unreachable!("no log is purged")
    }
}
