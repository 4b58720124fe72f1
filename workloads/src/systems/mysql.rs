//! `client = "mysql"` and `client = "galera"`: the dialect of MariaDB, and whether a node accepts clients.

use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;

use super::outcome::NoEffect;
use super::sql::Dialect;
use super::{NodeLayout, Status};

/// At MySQL's default isolation level, our transactions may lose updates.
pub(super) static SERIALIZABLE: Dialect =
    Dialect { first: "set session transaction isolation level serializable", ..DIALECT };

/// For Galera, which is tested at the isolation level that its servers have.
pub(super) static DIALECT: Dialect = Dialect {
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
    create: "create table if not exists kv (name varchar(40) primary key, value longtext)",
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

/// The server greets clients with the version of the protocol, unless it does not accept any.
pub(super) async fn status(node: &NodeLayout) -> Option<Status> {
    let mut greeting = [0; 5];
    TcpStream::connect(node.client).await.ok()?.read_exact(&mut greeting).await.ok()?;
    // No node leads. The cluster has started when the first node has.
    (greeting[4] == 10).then(|| Status { term: 1, leads: node.name == "n1", progress: 0 })
}
