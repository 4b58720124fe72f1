//! `client = "nats"`: NATS JetStream. Every key is a subject of one replicated stream, and the latest message of a subject is its value.
//!
//! The protocol is text: a request is a message with a subject to reply to.

pub(super) mod sampler;
pub(super) mod transfer;

use std::io::{self, ErrorKind};
use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

use super::built_in::has;
use super::client::{Attempt, Protocol, Refusal};
use super::outcome::{self, NoEffect};
use super::value_sizes::ValueSizes;
use super::{Layout, NodeLayout, Options, Status};
use crate::node_commands;
use crate::operation::{Access, Operation, Step};

const STREAM: &str = "rafture";
/// The error of JetStream if there is no such message.
const NO_MESSAGE: u64 = 10037;
/// Errors of JetStream for a message that no replica stores. Others, such as a lack of resources, can come from one replica after the
/// message was committed (`processJetStreamMsg` in `server/stream.go`).
const NO_EFFECT: NoEffect<'static, u64> = NoEffect {
    refusals: &[],
    // The message is too large, or the stream is sealed (`processClusteredInboundMsg` in `server/jetstream_cluster.go`).
    failures: &[10054, 10109],
};

pub(super) async fn status(node: &NodeLayout) -> Option<Status> {
    let subject = format!("$JS.API.STREAM.INFO.{STREAM}");
    let stream = Connection::open(node).await.ok()?.request(&subject, "").await.ok()?.json().ok()?;
    let progress = stream["state"]["last_seq"].as_u64().unwrap_or(0);
    let leads = stream["cluster"]["leader"] == node.name || stream["config"]["num_replicas"] == 1;
    // No answer has the term. Of two leaders, the new one soon has more messages.
    Some(Status { term: progress, leads, progress })
}

pub(super) fn supports(operation: &Operation) -> bool {
    let is_supported =
        |access| matches!(access, Access::Read | Access::Write(_) | Access::Insert(_) | Access::Members);
    matches!(&operation.steps[..], [Step { access, .. }] if is_supported(*access)) && !operation.is_repeatable
}

/// Makes the stream, with a replica on each of these nodes.
pub(super) async fn prepare(nodes: &[&NodeLayout], options: &Options) -> Result<(), String> {
    let stream = json!({
        "name": STREAM, "subjects": [format!("{STREAM}.>")], "num_replicas": nodes.len(),
        "storage": "file", "retention": "limits", "discard": "old", "allow_direct": is_direct(options),
    });
    let creating = async {
        let subject = format!("$JS.API.STREAM.CREATE.{STREAM}");
        Connection::open(nodes[0]).await?.request(&subject, &stream.to_string()).await?.json()
    };
    let answer = creating.await.map_err(|error| format!("there is no stream: {error}"))?;
    match &answer["error"] {
        Value::Null => Ok(()),
        error => Err(format!("there is no stream: {}", error["description"])),
    }
}

/// Whether any replica answers reads, and not only the leader of the stream.
fn is_direct(options: &Options) -> bool {
    has(options, "read", "direct")
}

/// A connection to one server. Only one request is open at a time.
pub(super) struct Connection {
    stream: BufReader<TcpStream>,
    /// The subject that replies come to, without the number of the request.
    inbox: String,
    requests: u64,
}

/// A message that answers a request.
struct Message {
    /// The code in the header, if there is one: 503 if nobody receives the request, 404 if there is no such message.
    code: Option<u64>,
    payload: Vec<u8>,
}

impl Message {
    fn json(&self) -> io::Result<Value> {
        match self.code {
            Some(503) => Err(io::Error::other("nobody answers")),
            _ => Ok(serde_json::from_slice(&self.payload)?),
        }
    }
}

impl Connection {
    /// Connects, and waits until the server has answered.
    async fn open(node: &NodeLayout) -> io::Result<Connection> {
        let stream = TcpStream::connect(node.client).await?;
        stream.set_nodelay(true)?;
        let mut connection = Connection { stream: BufReader::new(stream), inbox: String::new(), requests: 0 };
        let greeting = connection.line().await?;
        connection.inbox = inbox(&greeting)?;
        let options = json!({ "verbose": false, "pedantic": false, "headers": true, "no_responders": true, "protocol": 1 });
        let hello = format!("CONNECT {options}\r\nSUB {}.* 1\r\nPING\r\n", connection.inbox);
        connection.stream.write_all(hello.as_bytes()).await?;
        while connection.line().await? != "PONG" {}
        Ok(connection)
    }

    async fn line(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.stream.read_line(&mut line).await?;
        match line.strip_suffix("\r\n") {
            Some(line) if line.starts_with("-ERR") => Err(io::Error::other(line)),
            Some(line) => Ok(line.to_owned()),
            None => Err(io::Error::other("the node closed the connection")),
        }
    }

    /// Publishes a message, and waits for the answer.
    async fn request(&mut self, subject: &str, payload: &str) -> io::Result<Message> {
        self.requests += 1;
        let reply_to = format!("{}.{}", self.inbox, self.requests);
        let message = format!("PUB {subject} {reply_to} {}\r\n{payload}\r\n", payload.len());
        self.stream.write_all(message.as_bytes()).await?;
        loop {
            let line = self.line().await?;
            let words: Vec<&str> = line.split(' ').collect();
            let number = |word: &str| word.parse::<usize>().map_err(io::Error::other);
            let (subject, header_bytes, bytes) = match words[..] {
                ["PING"] => {
                    self.stream.write_all(b"PONG\r\n").await?;
                    continue;
                }
                ["MSG", subject, .., bytes] => (subject, 0, number(bytes)?),
                ["HMSG", subject, .., header, bytes] => (subject, number(header)?, number(bytes)?),
                _ => continue,
            };
            let is_answer = subject == reply_to;
            let mut content = vec![0; bytes + 2];
            self.stream.read_exact(&mut content).await?;
            if is_answer {
                let payload = content[header_bytes..bytes].to_vec();
                // The first line of a header is `NATS/1.0 503`, or has no code.
                let header = String::from_utf8_lossy(&content[..header_bytes]).into_owned();
                let code = header.lines().next().and_then(|line| line.split(' ').nth(1)?.parse().ok());
                return Ok(Message { code, payload });
            }
        }
    }
}

pub(super) struct NatsProtocol {
    layout: Arc<Layout>,
    is_direct: bool,
    sizes: ValueSizes,
}

impl NatsProtocol {
    pub(super) fn new(layout: Arc<Layout>, options: &Options) -> NatsProtocol {
        NatsProtocol { layout, is_direct: is_direct(options), sizes: ValueSizes::of(options) }
    }
}

impl Protocol for NatsProtocol {
    type Connection = Connection;

    async fn connect(&mut self, node: usize, previous: Option<Connection>) -> Result<Connection, Refusal> {
        match previous {
            Some(connection) => Ok(connection),
            None => Connection::open(&self.layout.nodes[node]).await.map_err(Refusal::no_connection),
        }
    }

    async fn execute(&mut self, connection: &mut Connection, operation: &Operation) -> Attempt {
        let Step { key, access } = &operation.steps[0];
        let subject = format!("{STREAM}.{key}");
        let done = match access {
            Access::Write(value) | Access::Insert(value) => {
                return publish(connection, operation, &subject, &self.sizes.padded(*value, operation)).await;
            }
            Access::Members => members(connection, &subject).await,
            _ if self.is_direct => read_direct(connection, &subject).await,
            _ => read(connection, &json!({ "last_by_subj": subject }))
                .await
                .map(|found| found.map_or(Value::Null, |(_, value)| value)),
        };
        match done {
            Ok(result) => Attempt::Completed(operation.succeed(vec![result])),
            Err(error) if error.kind() == ErrorKind::InvalidData => {
                outcome::misfit(error, "expected a stored message")
            }
            Err(error) => Attempt::Unknown(error.to_string().into()),
        }
    }
}

/// A subject that no other connection has had. Otherwise a late reply would acknowledge the request of another client.
/// `client_id` begins again at each start of a server, and `server_id` is new then.
fn inbox(greeting: &str) -> io::Result<String> {
    let about: Value = serde_json::from_str(greeting.strip_prefix("INFO ").unwrap_or_default())?;
    let server = about["server_id"].as_str().ok_or_else(|| io::Error::other("`INFO` has no `server_id`"))?;
    Ok(format!("_INBOX.{server}.{}", about["client_id"]))
}

async fn publish(connection: &mut Connection, operation: &Operation, subject: &str, value: &str) -> Attempt {
    let message = match connection.request(subject, value).await {
        Ok(message) => message,
        Err(error) => return Attempt::Unknown(error.to_string().into()),
    };
    match message.json() {
        // No stream received it.
        Err(error) if message.code == Some(503) => Attempt::Refused(Refusal::new(error.to_string())),
        Ok(answer) => acknowledgement(operation, &answer),
        Err(_) => outcome::misfit(String::from_utf8_lossy(&message.payload), "expected JSON"),
    }
}

/// What the answer to a message means. An error has a `seq`, too, which is 0 (`PubAck` in `server/stream.go`).
fn acknowledgement(operation: &Operation, answer: &Value) -> Attempt {
    match (&answer["error"], answer["seq"].as_u64()) {
        (Value::Null, Some(1..)) => Attempt::Completed(operation.done()),
        (Value::Null, _) => outcome::misfit(answer, "expected the number of the message in `seq`"),
        (error, _) => {
            let reason =
                format!("{} {}", error["err_code"], error["description"].as_str().unwrap_or_default());
            NO_EFFECT.interpret(operation, |&listed| error["err_code"] == listed, &reason)
        }
    }
}

/// The message that `which` selects: its number and its value. `None` if there is none.
async fn read(connection: &mut Connection, which: &Value) -> io::Result<Option<(u64, Value)>> {
    let subject = format!("$JS.API.STREAM.MSG.GET.{STREAM}");
    let answer = connection.request(&subject, &which.to_string()).await?.json()?;
    match &answer["error"] {
        Value::Null => {}
        error if error["err_code"] == NO_MESSAGE => return Ok(None),
        error => return Err(io::Error::other(error["description"].to_string())),
    }
    let message = &answer["message"];
    let data = message["data"].as_str().and_then(|data| BASE64_STANDARD.decode(data).ok());
    match message["seq"].as_u64().zip(data) {
        Some((number, data)) => Ok(Some((number, node_commands::value(&data)))),
        None => Err(io::Error::new(ErrorKind::InvalidData, answer.to_string())),
    }
}

async fn read_direct(connection: &mut Connection, subject: &str) -> io::Result<Value> {
    let message = connection.request(&format!("$JS.API.DIRECT.GET.{STREAM}.{subject}"), "").await?;
    match message.code {
        Some(404) => Ok(Value::Null),
        Some(code) => Err(io::Error::other(format!("the node answered with code {code}"))),
        None => Ok(node_commands::value(&message.payload)),
    }
}

/// The values of all messages of a subject.
async fn members(connection: &mut Connection, subject: &str) -> io::Result<Value> {
    let (mut values, mut next) = (Vec::new(), 1);
    while let Some((number, value)) =
        read(connection, &json!({ "seq": next, "next_by_subj": subject })).await?
    {
        values.push(value);
        next = number + 1;
    }
    Ok(values.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::operation::Completion;

    #[test]
    fn only_a_message_with_a_number_and_without_an_error_is_stored() {
        let write = Operation::write("k", 5);
        let meaning = |answer: Value| acknowledgement(&write, &answer);
        let error = |code: u64| json!({ "error": { "err_code": code, "description": "no" }, "stream": STREAM, "seq": 0 });
        assert_eq!(meaning(json!({ "stream": STREAM, "seq": 1 })), Attempt::Completed(write.done()));
        assert_eq!(meaning(error(10054)), Attempt::Completed(Completion::Fail("10054 no".into())));
        assert_eq!(meaning(error(10077)), Attempt::Unknown("unknown error: 10077 no".into()));
        assert!(matches!(meaning(json!({ "seq": 0 })), Attempt::Completed(Completion::Info(_))));
    }

    #[test]
    fn a_restarted_server_gives_no_inbox_twice() {
        let [first, second, restarted] = [("NA", 7), ("NA", 8), ("NB", 7)].map(|(server, client)| {
            let about = json!({ "server_name": "n1", "server_id": server, "client_id": client });
            inbox(&format!("INFO {about}")).expect("an inbox")
        });
        assert!(first != second && first != restarted);
    }
}
