//! `client = "postgres"`: the dialect of PostgreSQL, and the role of a node.

use bytes::BufMut;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use super::outcome::NoEffect;
use super::sql::Dialect;
use super::{NodeLayout, Status};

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
    create: "create table if not exists kv (name varchar(40) primary key, value text)",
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

/// Asks over a socket, because `psql` takes too long to start. `None` if the server does not let the user `postgres` in without a password.
pub(super) async fn status(node: &NodeLayout) -> Option<Status> {
    let (user, query) = (b"user\0postgres\0\0", b"select pg_is_in_recovery()\0");
    let mut request = Vec::new();
    request.put_i32(user.len() as i32 + 8);
    request.put_i32(PROTOCOL);
    request.put_slice(user);
    request.put_u8(b'Q');
    request.put_i32(query.len() as i32 + 4);
    request.put_slice(query);
    // The end of the session.
    request.put_slice(b"X\0\0\0\x04");
    let mut stream = BufReader::new(TcpStream::connect(node.client).await.ok()?);
    stream.write_all(&request).await.ok()?;
    // A server that is starting answers with an error, and closes the connection.
    loop {
        let (kind, length) = (stream.read_u8().await.ok()?, stream.read_u32().await.ok()?);
        let mut content = Vec::new();
        (&mut stream).take(length.checked_sub(4)?.into()).read_to_end(&mut content).await.ok()?;
        // The row ends with its only value, `t` or `f`.
        if kind == b'D' {
            return Some(Status { term: 1, leads: content.last()? == &b'f', progress: 0 });
        }
    }
}
