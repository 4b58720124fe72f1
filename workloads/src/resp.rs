//! RESP, the protocol of Redis (version 2): a connection, and what is sent over it.
//!
//! Requests are lists of strings, replies are [`Reply`]s. Several clients can share a [`Connection`], as programs do that
//! want speed: a task sends their requests together, and replies come back in the same order.

use std::collections::VecDeque;
use std::fmt;
use std::io::{self, ErrorKind, Write as _};
use std::net::SocketAddr;
use std::sync::Arc;

use bytes::{Buf, Bytes, BytesMut};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::{mpsc, oneshot};

use crate::endpoint::{Endpoint, Stream};
use crate::response_limits::{RESPONSE_BYTES_MAX, ResponseLimits};

/// An error shows this many bytes of something that is not RESP.
const NOT_RESP_BYTES_MAX: usize = 100;
/// Arrays are read by recursion, so deeper ones count as no RESP.
const DEPTH_MAX: usize = 64;

/// The reply to a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// A short text such as `OK`.
    Simple(String),
    /// An error. Its first word is a code in capitals.
    Error(String),
    /// A number.
    Integer(i64),
    /// A value.
    Bulk(Bytes),
    /// No value.
    Null,
    /// Several replies in one.
    Array(Vec<Reply>),
}

/// For messages: `+OK`, `-ERR no`, `:1`, a value as it is, `nil`, `[:1, nil]`.
impl fmt::Display for Reply {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Reply::Simple(text) => write!(out, "+{text}"),
            Reply::Error(text) => write!(out, "-{text}"),
            Reply::Integer(number) => write!(out, ":{number}"),
            Reply::Bulk(bytes) => write!(out, "{}", String::from_utf8_lossy(bytes)),
            Reply::Null => write!(out, "nil"),
            Reply::Array(replies) => {
                write!(out, "[{}]", replies.iter().map(Reply::to_string).collect::<Vec<_>>().join(", "))
            }
        }
    }
}

/// A connection to a server. Clones share it. It closes when the last clone is dropped.
#[derive(Debug, Clone)]
pub struct Connection {
    requests: mpsc::UnboundedSender<Request>,
}

#[derive(Debug)]
struct Request {
    bytes: Vec<u8>,
    reply: oneshot::Sender<io::Result<Reply>>,
}

impl Connection {
    /// Connects to a server. A server whose process is paused accepts connections, too.
    ///
    /// # Errors
    /// If no server listens at the address.
    pub async fn open(address: SocketAddr) -> io::Result<Connection> {
        Connection::to(&address.into()).await
    }

    pub(crate) async fn to(endpoint: &Endpoint) -> io::Result<Connection> {
        let stream = endpoint.connect().await?;
        let (requests, inbox) = mpsc::unbounded_channel();
        tokio::spawn(carry(stream, inbox, Arc::clone(&endpoint.limits)));
        Ok(Connection { requests })
    }

    /// `previous` if it is still open, or else a new connection.
    pub(crate) async fn reuse(previous: Option<Connection>, address: SocketAddr) -> io::Result<Connection> {
        match previous.filter(|connection| !connection.is_closed()) {
            Some(connection) => Ok(connection),
            None => Connection::open(address).await,
        }
    }

    /// Sends a command such as `AUTH`, unless it is empty. Returns a sentence if the server refuses it.
    pub(crate) async fn authenticate(&self, command: &[String]) -> io::Result<Option<String>> {
        let Some(name) = command.first() else { return Ok(None) };
        let Reply::Error(error) = self.call(command).await? else { return Ok(None) };
        Ok(Some(format!("`{name}` got `{error}`")))
    }

    /// Whether the server has closed the connection, as far as this side knows.
    pub fn is_closed(&self) -> bool {
        self.requests.is_closed()
    }

    /// Sends a request and waits for the reply.
    ///
    /// # Errors
    /// If the connection ends before the reply arrives. The request may have been carried out. If the server sent something
    /// that is not RESP, the kind of the error is [`ErrorKind::InvalidData`], and its text is what was sent.
    pub async fn call(&self, arguments: &[impl AsRef<[u8]>]) -> io::Result<Reply> {
        self.send(arguments)?.await.map_err(|_| closed())?
    }

    /// Sends several requests, and waits for the reply to the last one. Nobody else may use the connection meanwhile.
    ///
    /// # Errors
    /// As [`Connection::call`].
    pub(crate) async fn call_together(&self, requests: &[Vec<String>]) -> io::Result<Reply> {
        let (last, others) = requests.split_last().expect("at least one request");
        for request in others {
            self.send(request)?;
        }
        self.call(last).await
    }

    /// The same, with all replies.
    pub(crate) async fn call_all(&self, requests: &[Vec<String>]) -> io::Result<Vec<Reply>> {
        let sent: Vec<_> = requests.iter().map(|request| self.send(request)).collect::<io::Result<_>>()?;
        let mut replies = Vec::with_capacity(sent.len());
        for reply in sent {
            replies.push(reply.await.map_err(|_| closed())??);
        }
        Ok(replies)
    }

    fn send(&self, arguments: &[impl AsRef<[u8]>]) -> io::Result<oneshot::Receiver<io::Result<Reply>>> {
        let (reply, replied) = oneshot::channel();
        self.requests.send(Request { bytes: encode(arguments), reply }).map_err(|_| closed())?;
        Ok(replied)
    }
}

fn closed() -> io::Error {
    io::Error::new(ErrorKind::ConnectionReset, "the node closed the connection")
}

/// Sends requests and hands out replies until all clients or the server are gone.
async fn carry(
    mut stream: Box<dyn Stream>,
    mut requests: mpsc::UnboundedReceiver<Request>,
    limits: Arc<ResponseLimits>,
) {
    let (mut output, mut input) = (Vec::new(), BytesMut::new());
    let mut waiting = VecDeque::new();
    loop {
        tokio::select! {
            request = requests.recv() => {
                if request.is_none() {
                    return;
                }
                let mut next = request;
                while let Some(Request { bytes, reply }) = next {
                    output.extend_from_slice(&bytes);
                    waiting.push_back(reply);
                    next = requests.try_recv().ok();
                }
                if stream.write_all(&output).await.is_err() || stream.flush().await.is_err() {
                    return;
                }
                output.clear();
            }
            count = stream.read_buf(&mut input) => {
                if !matches!(count, Ok(1..)) {
                    return;
                }
                loop {
                    match decode(&input) {
                        Ok(Some((reply, end))) => {
                            input.advance(end);
                            if let Some(client) = waiting.pop_front() {
                                // The client may have stopped waiting.
                                let _ = client.send(Ok(reply));
                            }
                        }
                        Ok(None) if input.len() > RESPONSE_BYTES_MAX => {
                            requests.close();
                            let error = io::Error::other(limits.refuse());
                            if let Some(client) = waiting.pop_front() {
                                let _ = client.send(Err(error));
                            }
                            return;
                        }
                        Ok(None) => {
                            // Each read decodes the reply from its start, so a long one needs large reads.
                            input.reserve(input.len().min(RESPONSE_BYTES_MAX + 1 - input.len()));
                            break;
                        }
                        Err(NotResp) => {
                            // Before the client hears of it, so that it does not use the connection again.
                            requests.close();
                            let text = input[..input.len().min(NOT_RESP_BYTES_MAX)].escape_ascii().to_string();
                            if let Some(client) = waiting.pop_front() {
                                let _ = client.send(Err(io::Error::new(ErrorKind::InvalidData, text)));
                            }
                            return;
                        }
                    }
                }
            }
        }
    }
}

/// The bytes of a request.
fn encode(arguments: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let length: usize = arguments.iter().map(|argument| argument.as_ref().len() + 16).sum();
    let mut bytes = Vec::with_capacity(length + 16);
    // Writing to a vector cannot fail.
    let _ = write!(bytes, "*{}\r\n", arguments.len());
    for argument in arguments {
        let argument = argument.as_ref();
        let _ = write!(bytes, "${}\r\n", argument.len());
        bytes.extend_from_slice(argument);
        bytes.extend_from_slice(b"\r\n");
    }
    bytes
}

/// The bytes are not a reply in RESP.
#[derive(Debug, PartialEq, Eq)]
pub struct NotResp;

/// The first reply in `input`, and its length in bytes; `None` if not all of it has arrived.
///
/// # Errors
/// If the bytes are not RESP.
pub fn decode(input: &[u8]) -> Result<Option<(Reply, usize)>, NotResp> {
    decode_at(input, 0)
}

fn decode_at(input: &[u8], depth: usize) -> Result<Option<(Reply, usize)>, NotResp> {
    let Some(length) = input.iter().position(|&byte| byte == b'\n') else {
        return Ok(None);
    };
    let mut end = length + 1;
    let line = input[..end].strip_suffix(b"\r\n").ok_or(NotResp)?;
    let (kind, text) = line.split_first().ok_or(NotResp)?;
    let text = String::from_utf8_lossy(text);
    let number = || text.parse::<i64>().map_err(|_| NotResp);
    let reply = match kind {
        b'+' => Reply::Simple(text.into_owned()),
        b'-' => Reply::Error(text.into_owned()),
        b':' => Reply::Integer(number()?),
        b'$' | b'*' if number()? < 0 => Reply::Null,
        b'$' => {
            let start = end;
            end += number()? as usize + 2;
            if input.len() < end {
                return Ok(None);
            }
            Reply::Bulk(Bytes::copy_from_slice(&input[start..end - 2]))
        }
        b'*' if depth < DEPTH_MAX => {
            let mut replies = Vec::new();
            for _ in 0..number()? {
                let Some((reply, length)) = decode_at(&input[end..], depth + 1)? else {
                    return Ok(None);
                };
                replies.push(reply);
                end += length;
            }
            Reply::Array(replies)
        }
        _ => return Err(NotResp),
    };
    Ok(Some((reply, end)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_are_lists_of_strings() {
        assert_eq!(encode(&["SET", "a", "häh"]), "*3\r\n$3\r\nSET\r\n$1\r\na\r\n$4\r\nhäh\r\n".as_bytes());
    }

    #[test]
    fn every_kind_of_reply_is_decoded_once_all_of_it_has_arrived() {
        let bulk = |text: &'static str| Reply::Bulk(text.into());
        for (text, reply) in [
            ("+OK\r\n", Reply::Simple("OK".into())),
            ("-MOVED 0 n2:1\r\n", Reply::Error("MOVED 0 n2:1".into())),
            (":-7\r\n", Reply::Integer(-7)),
            ("$-1\r\n", Reply::Null),
            ("*-1\r\n", Reply::Null),
            ("$0\r\n\r\n", bulk("")),
            ("$4\r\na\r\nb\r\n", bulk("a\r\nb")),
            ("*0\r\n", Reply::Array(Vec::new())),
            (
                "*2\r\n*1\r\n:1\r\n$1\r\nx\r\n",
                Reply::Array(vec![Reply::Array(vec![Reply::Integer(1)]), bulk("x")]),
            ),
        ] {
            let followed = format!("{text}+next\r\n");
            assert_eq!(decode(followed.as_bytes()), Ok(Some((reply, text.len()))), "{text:?}");
            for end in 0..text.len() {
                assert_eq!(decode(&text.as_bytes()[..end]), Ok(None), "{end} bytes of {text:?}");
            }
        }
    }

    #[test]
    fn other_protocols_are_noticed() {
        for text in ["HTTP/1.1 400 Bad Request\r\n", "\r\n", "+OK\n", ":one\r\n", "$x\r\n"] {
            assert_eq!(decode(text.as_bytes()), Err(NotResp), "{text:?}");
        }
    }
}
