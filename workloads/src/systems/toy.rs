//! `toy`: the smallest system, a key-value store in one process that speaks RESP. It is the example of `docs/extending.md`,
//! and the tests below run it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tokio::time::timeout;

use super::client::{self, Attempt, Protocol, Refusal};
use super::{Boxed, Client, Launch, Layout, NodeLayout, Route, Settings, Status, System};
use crate::operation::{Access, Completion, Operation, Step};
use crate::resp::{Connection, Reply};

pub(super) struct Toy;

pub(super) fn new() -> Toy {
    Toy
}

impl System for Toy {
    fn name(&self) -> &'static str {
        "toy"
    }

    fn summary(&self) -> &'static str {
        "a key-value store in one process"
    }

    fn launch(&self, node: usize, layout: &Layout, _: &Settings) -> Launch {
        let address = layout.nodes[node].client.to_string();
        let arguments = vec!["--listen".to_owned(), address];
        Launch { program: "toy-server".into(), arguments, ..Launch::default() }
    }

    fn status<'a>(&'a self, node: &'a NodeLayout, limit: Duration) -> Boxed<'a, Option<Status>> {
        Box::pin(async move {
            let ping = async { Connection::open(node.client).await?.call(&["PING"]).await };
            // A store in one process always leads.
            timeout(limit, ping).await.ok()?.ok().map(|_| Status { term: 1, leads: true, progress: 0 })
        })
    }

    fn client(&self, layout: Arc<Layout>, route: Route) -> Box<dyn Client> {
        let count = layout.nodes.len();
        client::new(ToyProtocol { layout }, count, route)
    }

    fn supports(&self, operation: &Operation) -> bool {
        matches!(&operation.steps[..], [Step { access: Access::Read | Access::Write(_), .. }])
    }
}

struct ToyProtocol {
    layout: Arc<Layout>,
}

impl Protocol for ToyProtocol {
    type Connection = Connection;

    async fn connect(&mut self, node: usize, previous: Option<Connection>) -> Result<Connection, Refusal> {
        Connection::reuse(previous, self.layout.nodes[node].client).await.map_err(Refusal::no_connection)
    }

    async fn execute(&mut self, connection: &mut Connection, operation: &Operation) -> Attempt {
        let Step { key, access } = &operation.steps[0];
        let reply = match access {
            Access::Write(value) => connection.call(&["SET", key, &value.to_string()]).await,
            _ => connection.call(&["GET", key]).await,
        };
        Attempt::Completed(match reply {
            Ok(Reply::Null) if operation.is_read() => operation.succeed(vec![Value::Null]),
            Ok(Reply::Simple(text)) if text == "OK" && !operation.is_read() => operation.done(),
            Ok(Reply::Bulk(text)) if operation.is_read() => match serde_json::from_slice(&text) {
                Ok(value) => operation.succeed(vec![value]),
                Err(error) => Completion::Info(format!("the value is not a number: {error}").into()),
            },
            // Only an error that is known to have no effect may be a `Completion::Fail`.
            Ok(Reply::Error(text)) => Completion::Info(text.into()),
            Ok(other) => Completion::Info(format!("unexpected reply: {other:?}").into()),
            // The request was sent, so it may have taken effect.
            Err(error) => Completion::Info(error.to_string().into()),
        })
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;
    use std::path::PathBuf;
    use std::sync::Mutex;
    use std::time::Instant;

    use rafture_checker::History;
    use rafture_checker::check::{Limits, Question, check};
    use rafture_checker::history::parse_jsonl;
    use rafture_checker::verdict::Verdict;
    use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
    use tokio::net::{TcpListener, TcpStream};
    use tokio::sync::watch;

    use super::*;
    use crate::load::{Load, drive};
    use crate::recorder::Recorder;
    use crate::workload;

    type Store = Arc<Mutex<BTreeMap<String, String>>>;

    /// Answers `PING`, `GET key` and `SET key value`.
    async fn serve(stream: TcpStream, store: Store) -> Option<()> {
        let mut stream = BufReader::new(stream);
        loop {
            let mut words = Vec::new();
            for _ in 0..number(&mut stream).await? {
                let mut word = vec![0; number(&mut stream).await? + 2];
                stream.read_exact(&mut word).await.ok()?;
                words.push(String::from_utf8_lossy(&word).trim_end().to_owned());
            }
            let reply = match &words[..] {
                [get, key] if get == "GET" => match store.lock().expect("no panic").get(key) {
                    Some(value) => format!("${}\r\n{value}\r\n", value.len()),
                    None => "$-1\r\n".to_owned(),
                },
                [_, key, value] => {
                    store.lock().expect("no panic").insert(key.clone(), value.clone());
                    "+OK\r\n".to_owned()
                }
                _ => "+PONG\r\n".to_owned(),
            };
            stream.write_all(reply.as_bytes()).await.ok()?;
        }
    }

    /// Reads the number in a line such as `*2` or `$3`.
    async fn number(stream: &mut BufReader<TcpStream>) -> Option<usize> {
        let mut line = String::new();
        stream.read_line(&mut line).await.ok()?;
        line.get(1..)?.trim().parse().ok()
    }

    async fn start() -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        tokio::spawn(async move {
            let store = Store::default();
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, Arc::clone(&store)));
            }
        });
        address
    }

    #[tokio::test]
    async fn the_example_system_works_with_a_workload() {
        let address = start().await;
        let node = NodeLayout {
            name: "n1".into(),
            client: address,
            peer: address,
            peers: vec![address],
            folder: PathBuf::new(),
        };
        let layout = Arc::new(Layout { nodes: vec![node] });
        let system = new();
        let status = system.status(&layout.nodes[0], Duration::from_secs(5)).await;
        assert!(status.is_some_and(|status| status.leads));

        let begin = Instant::now();
        let clock = Arc::new(move || begin.elapsed().as_nanos() as u64);
        let recorder = Recorder::new(clock);
        let workload = workload::find("register").expect("a workload");
        let load = Load { concurrency: 4, rate: None, operation_timeout: None, seed: 1 };
        let (stop, stopped) = watch::channel(false);
        let enough = async {
            while recorder.counts().ok < 200 {
                tokio::task::yield_now().await;
            }
            stop.send_replace(true);
        };
        tokio::join!(
            drive(&load, &system, &layout, std::slice::from_ref(&workload), &recorder, stopped),
            enough
        );
        let events = parse_jsonl(&recorder.take()).expect("lines of events");
        let history = History::of(&events).expect("a history");
        let outcome = check(&history, &Question::strongest(workload.model()), &Limits::NONE);
        assert_eq!(outcome.expect("register operations").verdict, Verdict::Valid);
    }
}
