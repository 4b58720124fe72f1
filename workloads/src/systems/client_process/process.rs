//! One client process, and why it does not answer.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use nix::libc;
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, ChildStdin, Command};

use super::LOG;
use crate::decimal::parse_json;
use crate::systems::maelstrom::output::{Output, Unfinished};
use crate::systems::outcome;

/// It is killed when it is dropped.
pub(super) struct Process {
    pub(super) child: Child,
    pub(super) input: ChildStdin,
    pub(super) output: Output,
    latest_id: u64,
}

impl Process {
    pub(super) fn start(words: &[String], log: &Path, is_shared: bool) -> io::Result<Process> {
        let (program, arguments) = words.split_first().expect("the command was checked");
        // If the nodes run on other machines, there is no such folder here.
        let log =
            File::options().create(true).append(true).open(log).map_or_else(|_| Stdio::null(), Stdio::from);
        let mut command = Command::new(program);
        command.args(arguments).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log).kill_on_drop(true);
        if is_shared {
            // Otherwise Ctrl-C would end it, and that would count as its failure.
            command.process_group(0);
        }
        let mut child = command
            .spawn()
            .map_err(|error| io::Error::other(format!("cannot start `{program}`: {error}")))?;
        let (input, output) = (child.stdin.take().expect("a pipe"), child.stdout.take().expect("a pipe"));
        Ok(Process { child, input, output: Output::new(output), latest_id: 0 })
    }

    /// Whether a request is still in the pipe. Before the first response, that tells a slow start from a response that was not flushed.
    pub(super) fn has_unread_input(&self) -> bool {
        let mut bytes: libc::c_int = 0;
        // SAFETY: the call writes one integer, and the pipe is open.
        unsafe { libc::ioctl(self.input.as_raw_fd(), libc::FIONREAD, &raw mut bytes) };
        bytes > 0
    }

    pub(super) fn why_not_started(&self, waited: Duration) -> String {
        match self.output.unfinished().and_then(Unfinished::complaint) {
            Some(complaint) => format!("the client process has not answered `init`: {complaint}"),
            None if self.has_unread_input() => format!("the client process is slow: after {} s, it has not read `init` yet (hint: if the start fails, set a higher `start.timeout`)", waited.as_secs()),
            None => "the client process has read `init`, and has not answered: it is slow, or it does not flush its output after each message".into(),
        }
    }

    pub(super) async fn ask(&mut self, mut body: Value) -> io::Result<()> {
        self.latest_id += 1;
        body["msg_id"] = json!(self.latest_id);
        let message = json!({ "src": "c0", "dest": "client", "body": body });
        self.input.write_all(format!("{message}\n").as_bytes()).await
    }

    /// Waits for the response to the latest request. Nothing is lost if this is cancelled.
    pub(super) async fn answer(&mut self) -> io::Result<Value> {
        let ended = |error: io::Error| match error.kind() {
            ErrorKind::UnexpectedEof => {
                io::Error::other(format!("the client process ended (hint: see `{LOG}`)"))
            }
            _ => error,
        };
        loop {
            let Some(line) = self.output.read().await.map_err(ended)? else { continue };
            let mut answer = parse_json(line.as_bytes()).map_err(|_| {
                let line = outcome::excerpt(&line);
                io::Error::new(
                    ErrorKind::InvalidData,
                    format!("the client process wrote a line that is not JSON: {line}"),
                )
            })?;
            if answer["body"]["in_reply_to"] == self.latest_id {
                return Ok(answer["body"].take());
            }
        }
    }
}
