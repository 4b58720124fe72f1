//! The protocols of real servers that a description can choose with `client`. Each knows its operations and how to ask a node for its
//! state. How a node is started is up to the description.

use std::path::Path;
use std::sync::Arc;

use rafture_checker::raft::samples::Promises;

use super::sql::Dialect;
use super::{
    Client, Layout, Leadership, NodeLayout, Options, Sampler, Status, client, etcd, mysql, nats, postgres,
    redis, value_sizes, zookeeper,
};
use crate::operation::Operation;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BuiltIn {
    Etcd,
    Zookeeper,
    Nats,
    Sentinel,
    Postgres,
    Mysql,
    Galera,
}

use BuiltIn::{Etcd, Galera, Mysql, Nats, Postgres, Sentinel, Zookeeper};

impl BuiltIn {
    /// The options of a description that this code reads, if the description has them.
    pub(super) fn option_names(self) -> &'static [&'static str] {
        match self {
            Zookeeper => &["read", "exceptions", value_sizes::NAME],
            Nats => &["read", "sync", value_sizes::NAME],
            Sentinel => &["wait"],
            Etcd | Postgres | Mysql | Galera => &[],
        }
    }

    /// `None` if its clients do not speak SQL.
    pub(super) fn dialect(self) -> Option<&'static Dialect> {
        match self {
            Postgres => Some(&postgres::DIALECT),
            Mysql => Some(&mysql::SERIALIZABLE),
            Galera => Some(&mysql::DIALECT),
            Etcd | Zookeeper | Nats | Sentinel => None,
        }
    }

    pub(super) fn supports(self, operation: &Operation) -> bool {
        match self {
            Etcd => etcd::supports(operation),
            Zookeeper => zookeeper::supports(operation),
            Nats => nats::supports(operation),
            Sentinel => redis::supports(operation),
            Postgres | Mysql | Galera => super::sql::supports(operation),
        }
    }

    /// The status of a node, or why it gave none.
    pub(super) async fn status(self, node: &NodeLayout) -> Result<Status, String> {
        let (status, request) = match self {
            Etcd => return etcd::status(node).await,
            Zookeeper => (zookeeper::status(node).await, "`srvr`"),
            Nats => (nats::status(node).await, "the stream's information"),
            Sentinel => (redis::status(node).await, "its role and the master of its Sentinel"),
            Postgres => (postgres::status(node).await, "its role"),
            Mysql | Galera => (mysql::status(node).await, "a session"),
        };
        let hint = "hint: `[status]` with `role` replaces it";
        status.ok_or_else(|| format!("{} does not answer the request for {request} ({hint})", node.client))
    }

    pub(super) fn leadership(self) -> Leadership {
        match self {
            Mysql | Galera => Leadership::Unknown("name a node, because all are equal"),
            Etcd | Zookeeper | Nats | Sentinel | Postgres => Leadership::Reported,
        }
    }

    pub(super) fn sampler(self, node: &NodeLayout) -> Option<Box<dyn Sampler>> {
        Some(match self {
            Etcd => Box::new(etcd::sampler::EtcdSampler::new(node)),
            Zookeeper => Box::new(zookeeper::sampler::ZooKeeperSampler::new(node.client)),
            Nats => Box::new(nats::sampler::NatsSampler::new(node)),
            Sentinel => Box::new(redis::sampler::RedisSampler::new(node)),
            Postgres | Mysql | Galera => return None,
        })
    }

    /// What the observer can demand of these samples.
    pub(super) fn promises(self, options: &Options) -> Promises {
        match self {
            Etcd => etcd::sampler::promises(),
            Zookeeper => zookeeper::sampler::promises(),
            Nats => nats::sampler::promises(has(options, "sync", "always")),
            // It is not Raft; `redis/sampler.rs` says how it differs.
            Sentinel => Promises::none(),
            Postgres | Mysql | Galera => Promises::default(),
        }
    }

    /// A client whose reads come from the copy of this node alone.
    pub(super) fn local_reader(self, layout: Arc<Layout>, node: usize) -> Option<Box<dyn Client>> {
        match self {
            Etcd => Some(etcd::local_reader(layout, node)),
            Zookeeper => Some(client::only_at(zookeeper::ZooKeeperProtocol::local(layout), node)),
            Sentinel => Some(client::only_at(redis::RedisProtocol::local(layout), node)),
            Nats | Postgres | Mysql | Galera => None,
        }
    }

    /// What the logs in the folder of a node say that a correct node never writes, beyond the patterns of `fatal`.
    pub(super) fn fatal_line(self, options: &Options, folder: &Path) -> Option<String> {
        let is_asked = self == Zookeeper && has(options, "exceptions", "fatal");
        is_asked.then(|| zookeeper::log::programming_errors(folder))?
    }
}

/// Whether an option has this value.
pub(super) fn has(options: &Options, name: &str, value: &str) -> bool {
    options.get(name).is_some_and(|chosen| chosen == value)
}
