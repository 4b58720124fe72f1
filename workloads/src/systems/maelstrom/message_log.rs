//! Records the messages of a Maelstrom program, so that a report can draw them: `messages.jsonl` in the folder of the node.
//!
//! ```json
//! {"time":81200,"sent":{"id":81201,"src":"n1","dest":"n2","body":{"type":"append_entries"}}}
//! {"time":95100,"received":77003}
//! ```
//!
//! Of a long body, only the type and the length are recorded: reads of a growing set would fill the disk.
//!
//! `time` is the machine's monotonic clock in nanoseconds, as in traces. As in Maelstrom, the network gives each message an `id`.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Write};
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use nix::time::{ClockId, clock_gettime};
use serde::Deserialize;
use serde_json::{Value, json};

/// The longest message that is recorded in full.
const BYTES_MAX: usize = 2000;
/// The name of the file.
const FILE: &str = "messages.jsonl";
/// What a line with an id begins with.
const BEGIN: &str = r#"{"id":"#;

pub(super) struct MessageLog {
    /// The number of this node, from 0, and of all nodes.
    place: (u64, u64),
    inner: Mutex<Inner>,
}

struct Inner {
    file: File,
    latest_id: u64,
}

impl MessageLog {
    /// Continues the file in the working directory.
    pub(super) fn open(place: (u64, u64)) -> io::Result<MessageLog> {
        let file = File::options().create(true).append(true).open(FILE)?;
        Ok(MessageLog { place, inner: Mutex::new(Inner { file, latest_id: 0 }) })
    }

    /// Records that this message is sent, and returns its text with an id. `text` is the JSON of `message`.
    pub(super) fn send(&self, text: &str, message: &Value) -> String {
        let (number, count) = self.place;
        let time = now();
        let mut inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
        // No other node has these ids, nor has an earlier process of this one.
        inner.latest_id = (time / count * count + number).max(inner.latest_id + count);
        let id = inner.latest_id;
        let text = format!("{BEGIN}{id},{}", text.trim().trim_start_matches('{'));
        let recorded = match text.len() {
            ..=BYTES_MAX => Cow::Borrowed(&text),
            bytes => {
                let body = json!({ "type": message["body"]["type"], "bytes": bytes });
                let short = json!({ "id": id, "src": message["src"], "dest": message["dest"], "body": body });
                Cow::Owned(short.to_string())
            }
        };
        inner.write(&format!("{{\"time\":{time},\"sent\":{recorded}}}\n"));
        text
    }

    /// Records that the program gets this message.
    pub(super) fn receive(&self, message: &str) {
        let id = message.strip_prefix(BEGIN).and_then(|rest| rest.split(',').next());
        if let Some(id) = id {
            let mut inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
            inner.write(&format!("{{\"time\":{},\"received\":{id}}}\n", now()));
        }
    }
}

impl Inner {
    /// A program goes on without the log. The drawing will lack some messages.
    fn write(&mut self, line: &str) {
        let _ = self.file.write_all(line.as_bytes());
    }
}

/// How many messages were sent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MessageCounts {
    /// All of them.
    pub all: u64,
    /// Those that are neither from a client nor to one. Services count as servers.
    pub between_servers: u64,
}

/// Counts the messages that the nodes with these folders have recorded.
///
/// # Errors
/// If a file cannot be read, for example because it is on another machine.
pub fn count_messages(folders: impl IntoIterator<Item = impl AsRef<Path>>) -> io::Result<MessageCounts> {
    let mut counts = MessageCounts::default();
    folders.into_iter().try_for_each(|folder| counts.add(folder.as_ref()))?;
    Ok(counts)
}

impl MessageCounts {
    fn add(&mut self, folder: &Path) -> io::Result<()> {
        #[derive(Deserialize)]
        struct Line {
            sent: Sent,
        }
        #[derive(Deserialize)]
        struct Sent {
            src: String,
            dest: String,
        }
        for line in BufReader::new(File::open(folder.join(FILE))?).split(b'\n') {
            if let Ok(Line { sent: Sent { src, dest } }) = serde_json::from_slice(&line?) {
                self.all += 1;
                self.between_servers += u64::from(!is_client(&src) && !is_client(&dest));
            }
        }
        Ok(())
    }
}

/// Whether this is the name of a client: `c7`.
pub(super) fn is_client(name: &str) -> bool {
    name.strip_prefix('c').is_some_and(|number| number.parse::<u64>().is_ok())
}

fn now() -> u64 {
    let time = clock_gettime(ClockId::CLOCK_MONOTONIC).expect("there is a monotonic clock");
    time.tv_sec() as u64 * 1_000_000_000 + time.tv_nsec() as u64
}
