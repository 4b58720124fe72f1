//! A client process for rafture. Change `Connection`; the rest is the protocol.
//!
//! Each connection has its own thread, so it can block, or call `block_on` of a runtime. An error or a panic leaves the outcome of a
//! request unknown, and ends the connection. Only `Definite` errors say more. Log with `eprintln!`.
//! A method returns only when the server has answered.

// A future that nobody awaits sends nothing, and a `Result` that nobody reads hides an error. Both would pass for a success.
#![deny(unused_must_use)]

use std::collections::HashMap;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::mpsc;
use std::time::Duration;

use serde_json::{Value, json};

/// For the calls of your driver. rafture stops waiting by itself, but only this frees the thread.
const TIMEOUT: Duration = Duration::from_secs(10);

/// One client at one node. It must never send a write twice.
struct Connection(BufReader<TcpStream>);

impl Connection {
    /// Connects to a node, such as `n1`. It must change no data.
    fn connect(_node: &str, address: SocketAddr) -> Result<Connection> {
        let stream = TcpStream::connect_timeout(&address, TIMEOUT)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        Ok(Connection(BufReader::new(stream)))
    }

    /// `None` if the key has no value.
    fn read(&mut self, key: &str) -> Result<Option<u64>> {
        Ok(if self.call(format!("GET {key}"))? == "$-1" { None } else { Some(self.line()?.parse()?) })
    }

    fn write(&mut self, key: &str, value: u64) -> Result<()> {
        self.call(format!("SET {key} {value}")).map(drop)
    }

    /// Writes `new` if the key has `old`. Returns whether it did.
    fn cas(&mut self, key: &str, old: u64, new: u64) -> Result<bool> {
        Ok(self.call(format!("SET {key} {new} IFEQ {old}"))? == "+OK")
    }

    /// Optional: carries out an operation of `[workloads]`, and returns its result.
    fn operation(&mut self, name: &str, key: &str, value: &Value) -> Result<Value> {
        Ok(match name {
            "take" => {
                self.call(format!("INCRBY {key} {value}"))?.trim_start_matches(':').parse::<u64>()?.into()
            }
            _ => self.read(key)?.into(),
        })
    }

    /// Optional: answers a `message` of the description, such as `status`, with an object.
    fn request(&mut self, kind: &str, _argument: &str) -> Result<Value> {
        Err(Definite::Failed(format!("the client does not know `{kind}`")).into())
    }

    fn call(&mut self, command: String) -> Result<String> {
        self.0.get_mut().write_all((command + "\r\n").as_bytes())?;
        let reply = self.line()?;
        if reply.starts_with("-MOVED") || reply.starts_with("-NOLEADER") {
            return Err(Definite::Refused(reply).into());
        }
        if reply.starts_with('-') { Err(reply.into()) } else { Ok(reply) }
    }

    fn line(&mut self) -> Result<String> {
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        Ok(line.strip_suffix("\r\n").ok_or("the node has closed the connection")?.into())
    }
}

// ---- The kit. Nothing below needs a change. ----

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

/// The request certainly had no effect.
#[derive(Debug)]
pub(crate) enum Definite {
    /// Another node may carry it out.
    Refused(String),
    Failed(String),
}

impl std::fmt::Display for Definite {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (Definite::Refused(text) | Definite::Failed(text)) = self;
        out.write_str(text)
    }
}

impl std::error::Error for Definite {}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn carry_out(connection: &mut Option<Connection>, message: &Value) -> Result<Value> {
    let body = &message["body"];
    let (kind, key) = (text(&body["type"]), format!("k{}", body["key"]));
    let number = |name| body[name].as_u64().ok_or("the request lacks a number");
    let mut answer = json!({});
    match (kind, connection.as_mut()) {
        ("init", _) => {}
        (_, None) => {
            *connection = Some(Connection::connect(text(&message["dest"]), text(&body["address"]).parse()?)?)
        }
        ("read", Some(open)) => answer["value"] = open.read(&key)?.into(),
        ("write", Some(open)) => open.write(&key, number("value")?)?,
        ("operation", Some(open)) => {
            answer["value"] = open.operation(text(&body["f"]), &key, &body["value"])?
        }
        ("cas", Some(open)) => {
            if !open.cas(&key, number("from")?, number("to")?)? {
                return Ok(json!({"type": "error", "code": 22, "text": "the key has another value"}));
            }
        }
        (_, Some(open)) => answer = open.request(kind, text(&body["argument"]))?,
    }
    if answer["type"] != "error" {
        answer["type"] = format!("{kind}_ok").into();
    }
    Ok(answer)
}

fn serve(inbox: mpsc::Receiver<Value>) {
    let mut connection = None;
    for message in inbox {
        let done = catch_unwind(AssertUnwindSafe(|| carry_out(&mut connection, &message)));
        let mut body =
            done.unwrap_or_else(|_| Err("a panic; see clients.log".into())).unwrap_or_else(|error| {
                let code = match error.downcast_ref() {
                    Some(Definite::Refused(_)) => 11,
                    Some(Definite::Failed(_)) => 14,
                    None => 13,
                };
                json!({"type": "error", "code": code, "text": error.to_string()})
            });
        body["in_reply_to"] = message["body"]["msg_id"].clone();
        println!("{}", json!({"body": body}));
    }
}

fn main() -> Result<()> {
    let mut inboxes = HashMap::new();
    for line in std::io::stdin().lines() {
        let message: Value = serde_json::from_str(&line?)?;
        let name = message["src"].to_string();
        if message["body"]["type"] == "close" {
            inboxes.remove(&name);
            continue;
        }
        let start = || {
            let (sender, inbox) = mpsc::channel();
            std::thread::spawn(|| serve(inbox));
            sender
        };
        inboxes.entry(name).or_insert_with(start).send(message)?;
    }
    Ok(())
}
