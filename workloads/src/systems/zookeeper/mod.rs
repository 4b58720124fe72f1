//! `client = "zookeeper"`: Apache ZooKeeper. Every key is a node of its tree. The elements of a set are the children of its key.
//!
//! The protocol (Jute) consists of numbers and texts with their lengths.

pub(super) mod log;
pub(super) mod sampler;

use std::io;
use std::sync::Arc;

use bytes::{Buf, BufMut};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::client::{Attempt, Protocol, Refusal};
use super::value_sizes::ValueSizes;
use super::{Layout, NodeLayout, Options, Status};
use crate::node_commands;
use crate::operation::{Access, Operation, Step, UNKNOWN_ERROR, Unexpected};

/// Time without a request after which a server ends a session.
const SESSION_MS: i32 = 10_000;
/// Types of requests.
const CREATE: i32 = 1;
const GET_DATA: i32 = 4;
const SET_DATA: i32 = 5;
const GET_CHILDREN: i32 = 8;
const SYNC: i32 = 9;
/// Errors of requests.
const NO_NODE: i32 = -101;
const BAD_VERSION: i32 = -103;
const NODE_EXISTS: i32 = -110;
/// Matches every version.
const ANY_VERSION: i32 = -1;

/// The key that clients write before they read. No workload uses it.
const BARRIER: &str = "barrier";

/// What a client sends before a read.
#[derive(Clone, Copy)]
enum BeforeRead {
    Nothing,
    Sync,
    Write,
}

pub(super) async fn status(node: &NodeLayout) -> Option<Status> {
    sampler::status(&sampler::command(node.client, "srvr").await.ok()?)
}

pub(super) fn supports(operation: &Operation) -> bool {
    let accesses: Vec<Access> = operation.steps.iter().map(|step| step.access).collect();
    matches!(
        accesses[..],
        [Access::Read | Access::Write(_) | Access::Insert(_) | Access::Members]
            | [Access::Expect(_), Access::Write(_)]
    ) && !operation.is_repeatable
}

pub(super) struct ZooKeeperProtocol {
    layout: Arc<Layout>,
    before_read: BeforeRead,
    sizes: ValueSizes,
    /// The latest change that the client has seen. A server that does not have it refuses the client.
    latest: i64,
}

/// A session with one server.
pub(super) struct Session {
    stream: TcpStream,
    requests: i32,
}

/// The answer to a request.
struct Answer {
    /// The latest change that the server has.
    latest: i64,
    /// 0 if the request succeeded.
    error: i32,
    content: Vec<u8>,
}

impl Session {
    async fn open(node: &NodeLayout, latest: i64) -> io::Result<Session> {
        let stream = TcpStream::connect(node.client).await?;
        stream.set_nodelay(true)?;
        let mut session = Session { stream, requests: 0 };
        let mut request = Vec::new();
        request.put_i32(0);
        request.put_i64(latest);
        request.put_i32(SESSION_MS);
        request.put_i64(0);
        put_bytes(&mut request, &[0; 16]);
        request.put_u8(0);
        session.send(&request).await?;
        session.receive().await?;
        Ok(session)
    }

    async fn send(&mut self, request: &[u8]) -> io::Result<()> {
        let mut framed = Vec::with_capacity(request.len() + 4);
        put_bytes(&mut framed, request);
        self.stream.write_all(&framed).await
    }

    async fn receive(&mut self) -> io::Result<Vec<u8>> {
        let mut content = vec![0; self.stream.read_u32().await? as usize];
        self.stream.read_exact(&mut content).await?;
        Ok(content)
    }

    async fn call(&mut self, kind: i32, content: &[u8]) -> io::Result<Answer> {
        self.requests += 1;
        let mut request = Vec::with_capacity(content.len() + 8);
        request.put_i32(self.requests);
        request.put_i32(kind);
        request.extend_from_slice(content);
        self.send(&request).await?;
        let answer = self.receive().await?;
        let mut header = &answer[..];
        if header.len() < 16 {
            return Err(io::Error::other("the answer is too short"));
        }
        let (request, latest, error) = (header.get_i32(), header.get_i64(), header.get_i32());
        if request != self.requests {
            return Err(io::Error::other("the answer belongs to another request"));
        }
        Ok(Answer { latest, error, content: header.to_vec() })
    }
}

/// It leaves the outcome unknown, as a lost connection does.
fn unknown_error(code: i32) -> io::Error {
    io::Error::other(format!("{UNKNOWN_ERROR}code {code}"))
}

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    out.put_i32(bytes.len() as i32);
    out.extend_from_slice(bytes);
}

impl Protocol for ZooKeeperProtocol {
    type Connection = Session;

    async fn connect(&mut self, node: usize, previous: Option<Session>) -> Result<Session, Refusal> {
        match previous {
            Some(session) => Ok(session),
            None => {
                Session::open(&self.layout.nodes[node], self.latest).await.map_err(Refusal::no_connection)
            }
        }
    }

    async fn execute(&mut self, session: &mut Session, operation: &Operation) -> Attempt {
        let done = match &operation.steps[..] {
            [Step { key, access: Access::Write(value) }] => self
                .write(session, key, &self.sizes.padded(*value, operation))
                .await
                .map(|()| Some(Value::Null)),
            [Step { key, access: Access::Expect(old) }, Step { access: Access::Write(new), .. }] => {
                match self.read(session, key).await {
                    Ok((stored, _)) if stored != *old => return Attempt::Completed(operation.unmet()),
                    Ok((_, version)) => {
                        let error =
                            self.set(session, key, &self.sizes.padded(*new, operation), version).await;
                        error.map(|error| (error == 0).then_some(Value::Null))
                    }
                    Err(error) => Err(error),
                }
            }
            [Step { key, access: Access::Insert(element) }] => {
                self.insert(session, key, *element).await.map(|()| Some(Value::Null))
            }
            [Step { key, access: Access::Members }] => self.members(session, key).await.map(Some),
            [Step { key, .. }, ..] => self.read(session, key).await.map(|(value, _)| Some(value)),
            [] => unreachable!("an operation has steps"),
        };
        match done {
            Ok(Some(result)) => Attempt::Completed(operation.succeed(vec![result; operation.steps.len()])),
            Ok(None) => Attempt::Completed(Unexpected.into()),
            Err(error) => Attempt::Unknown(error.to_string().into()),
        }
    }
}

impl ZooKeeperProtocol {
    pub(super) fn new(layout: Arc<Layout>, options: &Options) -> ZooKeeperProtocol {
        let before_read = match options.get("read").map(String::as_str) {
            Some("local") => BeforeRead::Nothing,
            Some("sync") => BeforeRead::Sync,
            // The protocol promises linearizability for no other read.
            _ => BeforeRead::Write,
        };
        ZooKeeperProtocol { layout, before_read, sizes: ValueSizes::of(options), latest: 0 }
    }

    /// For reads from the copy of one server.
    pub(super) fn local(layout: Arc<Layout>) -> ZooKeeperProtocol {
        ZooKeeperProtocol {
            layout,
            before_read: BeforeRead::Nothing,
            sizes: ValueSizes::default(),
            latest: 0,
        }
    }

    async fn call(
        &mut self,
        session: &mut Session,
        kind: i32,
        key: &str,
        rest: impl FnOnce(&mut Vec<u8>),
    ) -> io::Result<Answer> {
        let mut content = Vec::new();
        put_bytes(&mut content, format!("/{key}").as_bytes());
        rest(&mut content);
        let answer = session.call(kind, &content).await?;
        self.latest = self.latest.max(answer.latest);
        match (kind, answer.error) {
            // The requests for which `ZooKeeper.java` documents these errors. Nothing is changed then.
            (_, 0)
            | (CREATE | GET_CHILDREN | GET_DATA | SET_DATA, NO_NODE)
            | (SET_DATA, BAD_VERSION)
            | (CREATE, NODE_EXISTS) => Ok(answer),
            (_, error) => Err(unknown_error(error)),
        }
    }

    /// Sends a request that reads, without a watch.
    async fn get(&mut self, session: &mut Session, kind: i32, key: &str) -> io::Result<Answer> {
        match self.before_read {
            BeforeRead::Nothing => {}
            BeforeRead::Sync => drop(self.call(session, SYNC, "", |_| {}).await?),
            BeforeRead::Write => self.write(session, BARRIER, "0").await?,
        }
        self.call(session, kind, key, |content| content.put_u8(0)).await
    }

    async fn members(&mut self, session: &mut Session, key: &str) -> io::Result<Value> {
        let answer = self.get(session, GET_CHILDREN, key).await?;
        let mut content = &answer.content[..];
        let count = if answer.error == NO_NODE { 0 } else { content.try_get_i32()? };
        let mut next = || {
            let length = content.try_get_u32()? as usize;
            let name =
                content.split_off(..length).ok_or_else(|| io::Error::other("the answer is too short"))?;
            Ok(node_commands::value(name))
        };
        (0..count).map(|_| next()).collect()
    }

    async fn insert(&mut self, session: &mut Session, key: &str, element: u64) -> io::Result<()> {
        let child = format!("{key}/{element}");
        let mut error = self.create(session, &child, "").await?;
        if error == NO_NODE {
            self.create(session, key, "").await?;
            error = self.create(session, &child, "").await?;
        }
        if error == NO_NODE { Err(unknown_error(error)) } else { Ok(()) }
    }

    async fn create(&mut self, session: &mut Session, key: &str, value: &str) -> io::Result<i32> {
        let answer = self.call(session, CREATE, key, |content| {
            put_bytes(content, value.as_bytes());
            // Everyone may do everything.
            content.put_i32(1);
            content.put_i32(31);
            put_bytes(content, b"world");
            put_bytes(content, b"anyone");
            content.put_i32(0);
        });
        Ok(answer.await?.error)
    }

    /// The value of a key, and its version.
    async fn read(&mut self, session: &mut Session, key: &str) -> io::Result<(Value, i32)> {
        let answer = self.get(session, GET_DATA, key).await?;
        let mut content = &answer.content[..];
        if answer.error != 0 {
            return Ok((Value::Null, ANY_VERSION));
        }
        let length = content.try_get_i32().map_err(io::Error::other)?.max(0) as usize;
        // After the value come the numbers of two changes, two times, and the version.
        if content.len() < length + 36 {
            return Err(io::Error::other("the answer is too short"));
        }
        let value = node_commands::value(&content[..length]);
        content.advance(length + 32);
        Ok((value, content.get_i32()))
    }

    async fn write(&mut self, session: &mut Session, key: &str, value: &str) -> io::Result<()> {
        let mut error = self.set(session, key, value, ANY_VERSION).await?;
        if error == NO_NODE {
            error = self.create(session, key, value).await?;
        }
        if error == NODE_EXISTS {
            error = self.set(session, key, value, ANY_VERSION).await?;
        }
        if error == 0 { Ok(()) } else { Err(unknown_error(error)) }
    }

    async fn set(&mut self, session: &mut Session, key: &str, value: &str, version: i32) -> io::Result<i32> {
        let answer = self.call(session, SET_DATA, key, |content| {
            put_bytes(content, value.as_bytes());
            content.put_i32(version);
        });
        Ok(answer.await?.error)
    }
}
