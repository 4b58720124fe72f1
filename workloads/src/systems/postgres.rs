//! `postgres`: PostgreSQL, a primary with hot standbys. Clients write to the primary and read at all nodes.
//!
//! No node replaces the primary. A standby shows transactions some time later, and in the order of the log. The primary may show them in
//! another order.

use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::BufMut;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::outcome::NoEffect;
use super::sql::{self, Dialect, Session};
use super::{
    Boxed, Client, Launch, Layout, NodeLayout, Route, Settings, Status, System, as_ordinary_user, is_program,
};

/// Where Debian has the programs of each version.
const VERSIONS: &str = "/usr/lib/postgresql";
/// The version of the protocol, 3.0.
const PROTOCOL: i32 = 3 << 16;

pub(super) static DIALECT: Dialect = Dialect {
    program: ("psql", "postgresql-client"),
    client: |node| {
        let (host, port) = (node.client.ip().to_string(), node.client.port().to_string());
        ["-XqAt", "-F", "\t", "-U", "postgres", "-h", &host, "-p", &port].map(str::to_owned).into()
    },
    end: r"\warn --end-- :SQLSTATE",
    // Only serializable transactions are checked against each other (`README-SSI`), and a standby has none.
    first: "select set_config('default_transaction_isolation', \
            case when pg_is_in_recovery() then 'repeatable read' else 'serializable' end, false)",
    begin: "begin isolation level serializable",
    write: "insert into kv values ('{key}', '{value}') on conflict (name) do update set value = excluded.value",
    // An error of `psql` itself has an empty code.
    error_code: |line| line.strip_prefix("--end--").map(str::trim).filter(|code| *code != "00000"),
    no_effect: NoEffect {
        // A standby accepts neither writes nor serializable transactions: `read_only_sql_transaction`, `feature_not_supported`.
        refusals: &["25006", "0A000"],
        // The transaction was rolled back: `serialization_failure`, `deadlock_detected`. The names are those of `errcodes.txt`.
        failures: &["40001", "40P01"],
    },
    // `CommitTransaction` in `xact.c` looks for conflicts before it writes the commit record.
    uncertain_at_commit: &[],
};

pub(super) struct Postgres;

pub(super) fn new() -> Postgres {
    Postgres
}

impl System for Postgres {
    fn name(&self) -> &'static str {
        "postgres"
    }

    fn summary(&self) -> &'static str {
        "PostgreSQL, a primary with hot standbys"
    }

    fn launch(&self, node: usize, layout: &Layout, _: &Settings) -> Launch {
        let (own, first) = (&layout.nodes[node], &layout.nodes[0]);
        let settings = [
            format!("listen_addresses={}", own.client.ip()),
            format!("port={}", own.client.port()),
            format!("cluster_name={}", own.name),
            "unix_socket_directories=".into(),
        ];
        let arguments = ["-D".to_owned(), "data/db".into()];
        let settings = settings.into_iter().flat_map(|setting| ["-c".into(), setting]);
        let data = match node {
            0 => "initdb -D data/db -A trust -U postgres --no-sync >/dev/null
                  printf 'host all all all trust\\nhost replication all all trust\\n' >>data/db/pg_hba.conf"
                .to_owned(),
            _ => format!(
                "until pg_basebackup -h {} -p {} -U postgres -D data/db -R -X stream -c fast --no-sync; do sleep 0.1; done",
                first.client.ip(),
                first.client.port()
            ),
        };
        Launch {
            program: program().unwrap_or_else(|| "postgres".into()),
            arguments: arguments.into_iter().chain(settings).collect(),
            setup: as_ordinary_user(&format!(
                "PATH=$(dirname \"$0\"):$PATH\nif ! [ -e data/db ]; then\n{data}\nfi"
            )),
            ..Launch::default()
        }
    }

    fn status<'a>(&'a self, node: &'a NodeLayout, limit: Duration) -> Boxed<'a, Option<Status>> {
        Box::pin(async move {
            let mut greeting = Vec::new();
            greeting.put_i32(PROTOCOL);
            greeting.extend_from_slice(b"user\0postgres\0\0");
            let asking = async {
                let mut stream = TcpStream::connect(node.client).await?;
                stream.write_i32(greeting.len() as i32 + 4).await?;
                stream.write_all(&greeting).await?;
                stream.read_u8().await
            };
            // `R` asks for a password, or says that none is needed. A server that is starting answers with an error.
            let answer = timeout(limit, asking).await.ok()?.ok()?;
            (answer == b'R').then(|| Status { term: 1, leads: node.name == "n1", progress: 0 })
        })
    }

    fn client(&self, layout: Arc<Layout>, route: Route) -> Box<dyn Client> {
        sql::client(layout, &DIALECT, route)
    }

    fn start_timeout(&self) -> Duration {
        Duration::from_secs(60)
    }

    fn wait_for_node<'a>(&'a self, layout: &'a Layout, node: usize) -> Boxed<'a, ()> {
        Box::pin(async move {
            while node == 0 && self.status(&layout.nodes[0], Duration::from_secs(1)).await.is_none() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        })
    }

    fn prepare<'a>(&'a self, layout: &'a Layout) -> Boxed<'a, Result<(), String>> {
        Box::pin(async move {
            let preparing = async {
                let mut session = Session::open(&DIALECT, &layout.nodes[0]).await?;
                session.call("create table if not exists kv (name text primary key, value text)").await?;
                session.call("select count(*) from pg_stat_replication where state = 'streaming'").await
            };
            let standbys = (layout.nodes.len() - 1).to_string();
            match preparing.await {
                Ok(lines) if lines.last() == Some(&standbys) => Ok(()),
                Ok(_) => Err("not all standbys follow the primary yet".into()),
                Err(error) => Err(error.message),
            }
        })
    }

    fn needs_few_clients(&self) -> bool {
        true
    }

    fn usual_run(&self) -> &'static str {
        "--nodes 3 --workload long-fork --faults none --time-limit 60s --concurrency 20"
    }

    fn program(&self) -> Option<PathBuf> {
        program()
    }

    fn missing_requirement(&self) -> Option<String> {
        let missing = "there is no program `postgres` (hint: apt-get install postgresql)";
        program().is_none().then(|| missing.into())
    }
}

/// The server of the newest installed version.
fn program() -> Option<PathBuf> {
    let versions = fs::read_dir(VERSIONS).into_iter().flatten().flatten();
    let version = |folder: &PathBuf| folder.file_name()?.to_str()?.parse::<u32>().ok();
    let newest = versions.map(|entry| entry.path()).max_by_key(version)?;
    Some(newest.join("bin/postgres")).filter(|program| is_program(program))
}
