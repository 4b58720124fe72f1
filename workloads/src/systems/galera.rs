//! `galera`: MariaDB with Galera. Every node accepts writes, and all of them apply transactions in the same order.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::outcome::NoEffect;
use super::sql::{self, Dialect, Session, SqlError};
use super::{
    Boxed, Client, Launch, Layout, NodeLayout, Route, Settings, Status, System, SystemOption,
    as_ordinary_user, missing_program,
};

const SNAPSHOT: SystemOption = SystemOption {
    name: "snapshot",
    values: &["off", "on"],
    summary: "whether a transaction fails that changes what others have changed since it began (`innodb_snapshot_isolation`)",
};

/// The library of the Debian package.
const LIBRARY: &str = "/usr/lib/galera/libgalera_smm.so";

/// For descriptions. At MySQL's default isolation level, our transactions may lose updates.
pub(super) static SERIALIZABLE: Dialect =
    Dialect { first: "set session transaction isolation level serializable", ..DIALECT };

static DIALECT: Dialect = Dialect {
    program: ("mariadb", "mariadb-client"),
    client: |node| {
        let (host, port) = (format!("--host={}", node.client.ip()), format!("--port={}", node.client.port()));
        let flags = [
            "--user=root",
            "--batch",
            "--raw",
            "--skip-column-names",
            "--unbuffered",
            "--force",
            "--skip-reconnect",
        ];
        let words = ["--no-defaults", &host, &port].into_iter().chain(flags).chain(["--database=test"]);
        words.map(str::to_owned).collect()
    },
    end: "select '--end--';",
    first: "select 1",
    begin: "begin",
    write: "replace into kv values ('{key}', '{value}')",
    // `ERROR 1213 (40001) at line 7: Deadlock found …`
    error_code: |line| line.strip_prefix("ERROR ")?.split(' ').next(),
    no_effect: NoEffect {
        // The node is not connected to a majority, and refuses commands (the manual, "Known Limitations").
        refusals: &["1047"],
        // Another transaction has changed the same row, here or on another node, and this one was rolled back.
        failures: &["1213", "1020"],
    },
    // It is also the error of a transaction that was aborted while its node lost the connection to the others, which may have got the
    // transaction (`certify_commit` in `src/transaction.cpp` of wsrep-lib).
    uncertain_at_commit: &["1213"],
};

#[derive(Default)]
pub(super) struct Galera {
    has_snapshots: bool,
}

pub(super) fn new() -> Galera {
    Galera::default()
}

impl System for Galera {
    fn name(&self) -> &'static str {
        "galera"
    }

    fn summary(&self) -> &'static str {
        "MariaDB with Galera, where every node accepts writes"
    }

    fn launch(&self, node: usize, layout: &Layout, _: &Settings) -> Launch {
        let own = &layout.nodes[node];
        let (ip, folder) = (own.client.ip(), own.folder.display());
        let members: Vec<String> = layout.nodes.iter().map(|node| node.client.ip().to_string()).collect();
        let settings = [
            "--no-defaults".to_owned(),
            format!("--datadir={folder}/data/db"),
            format!("--bind-address={ip}"),
            format!("--port={}", own.client.port()),
            format!("--socket={folder}/socket"),
            format!("--pid-file={folder}/pid"),
            "--wsrep_on=ON".into(),
            format!("--wsrep_provider={LIBRARY}"),
            "--wsrep_cluster_name=rafture".into(),
            format!("--wsrep_cluster_address=gcomm://{}", members.join(",")),
            format!("--wsrep_node_address={ip}"),
            format!("--wsrep_node_name={}", own.name),
            "--wsrep_provider_options=gcache.size=32M".into(),
            "--wsrep_sst_method=rsync".into(),
            "--binlog_format=ROW".into(),
            "--innodb_autoinc_lock_mode=2".into(),
            "--innodb_flush_log_at_trx_commit=0".into(),
            "--innodb_buffer_pool_size=64M".into(),
        ];
        // The default differs between versions. With `loose`, a version without the setting starts, too.
        let snapshot = if self.has_snapshots {
            "--innodb_snapshot_isolation=ON"
        } else {
            "--loose-innodb_snapshot_isolation=OFF"
        };
        // Only the first node begins a cluster. The others copy its data.
        let setup = match node {
            0 => {
                r#"if ! [ -e data/db ]; then
    # Names of temporary files are not unique if several clusters are made at once.
    export TMPDIR="$PWD"
    echo "insert into mysql.global_priv select '%', user, priv from mysql.global_priv where user = 'root' and host = 'localhost';" >users.sql
    mariadb-install-db --no-defaults --datadir="$PWD/data/db" --auth-root-authentication-method=normal --extra-file="$PWD/users.sql" >/dev/null
    set -- "$@" --wsrep-new-cluster
fi"#
            }
            _ => "mkdir -p data/db",
        };
        Launch {
            program: "mariadbd".into(),
            arguments: settings.into_iter().chain([snapshot.into()]).collect(),
            setup: as_ordinary_user(setup),
            ..Launch::default()
        }
    }

    /// The server greets clients, unless it does not accept any.
    fn status<'a>(&'a self, node: &'a NodeLayout, limit: Duration) -> Boxed<'a, Option<Status>> {
        Box::pin(async move {
            let asking = async {
                let mut greeting = [0; 5];
                TcpStream::connect(node.client).await?.read_exact(&mut greeting).await.map(|_| greeting[4])
            };
            let version = timeout(limit, asking).await.ok()?.ok()?;
            // No node leads. The cluster has started when the first node has.
            (version == 10).then(|| Status { term: 1, leads: node.name == "n1", progress: 0 })
        })
    }

    fn client(&self, layout: Arc<Layout>, route: Route) -> Box<dyn Client> {
        sql::client(layout, &DIALECT, route)
    }

    fn start_timeout(&self) -> Duration {
        Duration::from_secs(90)
    }

    /// A node copies all data to the next one, and cannot serve two at once.
    fn wait_for_node<'a>(&'a self, layout: &'a Layout, node: usize) -> Boxed<'a, ()> {
        Box::pin(async move {
            while is_ready(&layout.nodes[node]).await.is_err() {
                sleep(Duration::from_millis(50)).await;
            }
        })
    }

    fn prepare<'a>(&'a self, layout: &'a Layout) -> Boxed<'a, Result<(), String>> {
        Box::pin(async move {
            for node in &layout.nodes {
                is_ready(node).await.map_err(|reason| format!("{}: {reason}", node.name))?;
            }
            Ok(())
        })
    }

    fn needs_few_clients(&self) -> bool {
        true
    }

    fn leadership(&self) -> super::Leadership {
        super::Leadership::Unknown("name a node, because all are equal")
    }

    fn usual_run(&self) -> &'static str {
        "--nodes 3 --workload append --consistency snapshot-isolation --faults none --time-limit 10s"
    }

    fn program(&self) -> Option<PathBuf> {
        Some("mariadbd".into())
    }

    fn missing_requirement(&self) -> Option<String> {
        let library = (!Path::new(LIBRARY).exists())
            .then(|| format!("there is no `{LIBRARY}` (hint: apt-get install galera-4)"));
        missing_program("mariadbd", "mariadb-server")
            .or(library)
            .or_else(|| missing_program("rsync", "rsync"))
    }

    fn options(&self) -> &'static [SystemOption] {
        &[SNAPSHOT]
    }

    fn set_option(&mut self, _: &str, value: &str) {
        self.has_snapshots = value == "on";
    }
}

/// Whether a node is in the cluster and has the table.
async fn is_ready(node: &NodeLayout) -> Result<(), String> {
    let asking = async {
        let mut session = Session::open(&DIALECT, node).await?;
        let lines = session.call("show status like 'wsrep_ready'").await?;
        if !lines.iter().any(|line| line.ends_with("ON")) {
            return Ok::<_, SqlError>(false);
        }
        session.call("create table if not exists kv (name varchar(40) primary key, value longtext)").await?;
        Ok(true)
    };
    match asking.await {
        Ok(true) => Ok(()),
        Ok(false) => Err("it is not in the cluster yet".into()),
        Err(error) => Err(error.message),
    }
}
