//! The descriptions that come with rafture. Their files are in `shipped/`. They have no power that the file of a user does not have.

use std::path::Path;

use super::plan::{Clients, Plan};
use super::system::Described;
use crate::systems::package::Package;
use crate::systems::{Options, System};

/// A description that `--system` knows by its name.
#[derive(Debug)]
pub struct Shipped {
    /// That name.
    pub name: &'static str,
    summary: &'static str,
    /// The text of the description.
    pub text: &'static str,
    /// The name and the text of its client process, if it has one. The description expects the file beside it.
    pub script: Option<(&'static str, &'static str)>,
    /// The same for files that must be on the disk: a step compiles them, or a script imports them.
    pub sources: &'static [(&'static str, &'static str)],
}

/// The kit for client processes, which a script in `sources` imports.
const KIT: (&str, &str) = ("kit.py", include_str!("kits/client.py"));

/// All of them.
pub const SHIPPED: &[Shipped] = &[
    alone("redis", "Redis or Valkey with Sentinel", include_str!("shipped/redis.toml")),
    alone("nats", "NATS JetStream, a replicated stream of messages", include_str!("shipped/nats.toml")),
    alone(
        "zookeeper",
        "Apache ZooKeeper, a replicated tree of values",
        include_str!("shipped/zookeeper.toml"),
    ),
    alone("postgres", "PostgreSQL, a primary with hot standbys", include_str!("shipped/postgres.toml")),
    alone(
        "galera",
        "MariaDB with Galera, where every node accepts writes",
        include_str!("shipped/galera.toml"),
    ),
    alone(
        "consul",
        "the key-value store of Consul, with consistent reads",
        include_str!("shipped/consul.toml"),
    ),
    alone("nomad", "the variables of Nomad's servers", include_str!("shipped/nomad.toml")),
    alone(
        "dqlite",
        "SQLite with Raft, through the key-value store `dqlite-demo`",
        include_str!("shipped/dqlite.toml"),
    ),
    Shipped {
        name: "ovsdb",
        summary: "the clustered database of Open vSwitch, with reads through its log",
        text: include_str!("shipped/ovsdb.toml"),
        script: Some(("ovsdb_client.py", include_str!("shipped/ovsdb_client.py"))),
        sources: &[],
    },
    Shipped {
        name: "mongodb",
        summary: "a replica set of MongoDB, with majority writes and linearizable reads",
        text: include_str!("shipped/mongodb.toml"),
        script: Some(("mongodb_client.py", include_str!("shipped/mongodb_client.py"))),
        sources: &[],
    },
    alone(
        "vault",
        "the key-value secrets of Vault with integrated storage, over TLS",
        include_str!("shipped/vault.toml"),
    ),
    Shipped {
        name: "kafka",
        summary: "a topic of Apache Kafka with KRaft, `acks=all` and an idempotent producer",
        text: include_str!("shipped/kafka.toml"),
        script: Some(("kafka_client.py", include_str!("shipped/kafka_client.py"))),
        sources: &[],
    },
    Shipped {
        name: "ratis",
        summary: "a small key-value store on Apache Ratis, with linearizable reads",
        text: include_str!("shipped/ratis.toml"),
        script: None,
        sources: &[
            ("RatisServer.java", include_str!("shipped/RatisServer.java")),
            (
                "RatisClient.java",
                concat!(include_str!("shipped/RatisClient.java"), include_str!("kits/Kit.java")),
            ),
        ],
    },
    Shipped {
        name: "kafka-cluster",
        summary: "Apache Kafka with three controllers and three brokers",
        text: include_str!("shipped/kafka-cluster.toml"),
        script: Some(("kafka_client.py", include_str!("shipped/kafka_client.py"))),
        sources: &[],
    },
    Shipped {
        name: "nats-streams",
        summary: "NATS JetStream with eight streams on five servers, and confirmed reads",
        text: include_str!("shipped/nats-streams.toml"),
        script: None,
        sources: &[("nats_client.py", include_str!("shipped/nats_client.py")), KIT],
    },
    Shipped {
        name: "valkey-cluster",
        summary: "three shards of Valkey Cluster, with `WAITAOF` after each operation",
        text: include_str!("shipped/valkey-cluster.toml"),
        script: None,
        sources: &[("valkey_client.py", include_str!("shipped/valkey_client.py")), KIT],
    },
    Shipped {
        name: "patroni",
        summary: "two nodes of PostgreSQL under Patroni in synchronous mode, with three of etcd",
        text: include_str!("shipped/patroni.toml"),
        script: None,
        sources: &[("patroni_client.py", include_str!("shipped/patroni_client.py")), KIT],
    },
];

/// A description that needs no other file.
const fn alone(name: &'static str, summary: &'static str, text: &'static str) -> Shipped {
    Shipped { name, summary, text, script: None, sources: &[] }
}

impl Shipped {
    /// The one with this name.
    pub fn named(name: &str) -> Option<&'static Shipped> {
        SHIPPED.iter().find(|shipped| shipped.name == name)
    }

    /// The system that it describes.
    pub fn system(&self) -> Box<dyn System> {
        Box::new(self.described())
    }

    /// How to get its programs.
    pub fn install(&self) -> String {
        self.described().plan.file.install.clone().unwrap_or_default()
    }

    pub(super) fn described(&self) -> Described {
        self.described_as(self.name, None, &Options::new())
    }

    /// The same with the programs of a package, whose version is in `name`.
    pub(super) fn described_as(&self, name: &str, package: Option<Package>, options: &Options) -> Described {
        // No file is below a device, so no word is taken for a file of the working directory.
        let mut plan =
            Plan::parse_with(self.text, Path::new("/dev/null"), package).expect("a test reads each");
        if let Some((file, script)) = self.script
            && let Clients::Exec { command, local_command, .. } = &mut plan.clients
        {
            // The interpreter gets the script as an argument, so no file is left behind.
            let inline = |word: &String| {
                if word == file { vec!["-c".into(), script.into()] } else { vec![word.clone()] }
            };
            for command in [command, local_command] {
                *command = command.iter().flat_map(inline).collect();
            }
            plan.script = Some(script);
        }
        let of_clients =
            if let Clients::Exec { command, .. } = &mut plan.clients { &mut command[..] } else { &mut [] };
        let words = plan.file.words_mut().map(|(_, word)| word).chain(of_clients);
        for word in words.filter(|word| self.sources.iter().any(|(name, _)| name == word)) {
            word.insert_str(0, "{cluster-folder}/");
        }
        plan.sources = self.sources;
        Described::new(name, self.summary, plan, options)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_has_a_status_and_commands_in_at_most_80_lines() {
        for shipped in SHIPPED {
            let Described { plan, .. } = shipped.described();
            assert!(plan.reports_leader() && plan.file.install.is_some(), "{}", shipped.name);
            let has_commands = !plan.file.commands.described().is_empty() || !plan.file.faults.is_empty();
            let needs_none = shipped.name.starts_with("kafka") || plan.file.built_in_status;
            assert!(has_commands || needs_none, "{}", shipped.name);
            assert!(
                shipped.text.lines().count() <= if plan.file.has_parts() { 70 } else { 80 },
                "{}",
                shipped.name
            );
        }
    }
}
