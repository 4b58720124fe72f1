//! The state of a Redis server and of its Sentinel, for the observer.
//!
//! It only shows who leads, and when that changes. Redis makes none of the promises of Raft. An old master stays a master until
//! a Sentinel tells it otherwise, also in a later epoch. Its replicas then go back to the data of the new master.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use rafture_checker::raft::samples::Sample;
use rafture_checker::trace::Role;

use super::super::{Boxed, NodeLayout, Sampler};
use super::{known_master, sentinel_address};
use crate::resp::{Connection, Reply};

/// A failover takes more than half a second.
const INTERVAL: Duration = Duration::from_millis(100);

pub(in crate::systems) struct RedisSampler {
    server: SocketAddr,
    sentinel: SocketAddr,
    /// Connections to both without an open request. Otherwise a paused node would get all requests at once when it resumes.
    idle: Option<(Connection, Connection)>,
}

impl RedisSampler {
    pub(in crate::systems) fn new(node: &NodeLayout) -> RedisSampler {
        RedisSampler { server: node.client, sentinel: sentinel_address(node), idle: None }
    }

    async fn ask(&mut self) -> io::Result<Sample> {
        let (server, sentinel) = match self.idle.take() {
            Some(both) => both,
            None => (Connection::open(self.server).await?, Connection::open(self.sentinel).await?),
        };
        let (role, master) = (server.call(&["ROLE"]).await?, known_master(&sentinel).await?);
        self.idle = Some((server, sentinel));
        let Reply::Array(role) = role else {
            return Err(io::Error::other(format!("`ROLE` got `{role}`")));
        };
        let leads = role.first() == Some(&Reply::Bulk("master".into()));
        let role = Some(if leads { Role::Leader } else { Role::Follower });
        let leader = master.get("ip").zip(master.get("port")).map(|(ip, port)| format!("{ip}:{port}"));
        // The epoch is that of the master that the Sentinel names. Another master does not lead in it.
        let is_replaced = leads && leader != Some(self.server.to_string());
        let term = master.get("config-epoch").filter(|_| !is_replaced).and_then(|epoch| epoch.parse().ok());
        Ok(Sample { role, leader, term, ..Sample::default() })
    }
}

impl Sampler for RedisSampler {
    fn sample(&mut self) -> Boxed<'_, Result<Sample, String>> {
        Box::pin(async move { self.ask().await.map_err(|error| format!("{}: {error}", self.server.ip())) })
    }

    fn interval(&self) -> Duration {
        INTERVAL
    }
}
