//! `one-process = true`: one client process serves all clients and all nodes, with many requests in flight.
//!
//! Each request has an id that no other request to the process has, so a late response is never taken for that of another one.
//! The process is not started again. If it ends, the run has failed, and the server is not to blame.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::runtime::{self, Handle};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout};

use super::process::Process;
use crate::decimal::parse_json;
use crate::systems::NodeLayout;
use crate::systems::outcome::excerpt;

/// How often a process that starts is looked at.
const LOOK_INTERVAL: Duration = Duration::from_millis(500);
/// A process that has closed its output gets this long to exit, so that its exit code is known.
const EXIT_TIME: Duration = Duration::from_millis(500);
/// A failure quotes this much of the end of the log.
const TAIL_BYTES: u64 = 190;

/// The client processes of one description.
#[derive(Debug, Default)]
pub(crate) struct Processes {
    /// By command. Each runtime has its own, because it has its own host: faults of the network must not reach the controller's probes.
    shared: Mutex<Vec<(Place, Arc<Shared>)>>,
    /// The longest time that any client process has taken to answer `init`.
    slowest_start: Mutex<Duration>,
}

type Place = (runtime::Id, Vec<String>);

/// One process. It is killed with its runtime.
#[derive(Debug)]
pub(crate) struct Shared {
    lines: UnboundedSender<String>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    latest_id: u64,
    open: HashMap<u64, oneshot::Sender<Value>>,
    /// What is known of a process that has not answered `init` yet.
    starting: Option<String>,
    failure: Option<String>,
}

/// What one client has at one node. It has one request at a time.
pub(super) struct Connection {
    process: Arc<Shared>,
    /// The `src` and the `dest` of its messages, as JSON.
    envelope: String,
    pending: Option<(u64, oneshot::Receiver<Value>)>,
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no panic with the lock")
}

impl Processes {
    /// The process with this command. The first call starts it.
    pub(crate) fn shared(self: &Arc<Self>, words: &[String], log: &Path) -> Arc<Shared> {
        let (mut all, here) = (locked(&self.shared), Handle::current().id());
        if let Some((_, known)) = all.iter().find(|((runtime, other), _)| *runtime == here && other == words)
        {
            return Arc::clone(known);
        }
        let (lines, inbox) = unbounded_channel();
        let state = State {
            latest_id: 1,
            starting: Some("the client process is starting".into()),
            ..State::default()
        };
        let new = Arc::new(Shared { lines, state: state.into() });
        all.push(((here, words.to_vec()), Arc::clone(&new)));
        tokio::spawn(Arc::clone(&new).run(
            Process::start(words, log, true),
            inbox,
            log.into(),
            Arc::clone(self),
        ));
        new
    }

    pub(crate) fn is_empty(&self) -> bool {
        locked(&self.shared).is_empty()
    }

    /// An error unless each shared process has answered `init`, and still runs.
    pub(crate) fn check(&self) -> Result<(), String> {
        locked(&self.shared).iter().try_for_each(|(_, process)| process.check())
    }

    /// How a shared process has failed, if one has.
    pub(crate) fn failure(&self) -> Option<String> {
        locked(&self.shared).iter().find_map(|(_, process)| locked(&process.state).failure.clone())
    }

    pub(crate) fn slowest_start(&self) -> Duration {
        *locked(&self.slowest_start)
    }

    pub(super) fn note_start(&self, took: Duration) {
        let mut slowest = locked(&self.slowest_start);
        *slowest = took.max(*slowest);
    }
}

impl Shared {
    fn check(&self) -> Result<(), String> {
        let state = locked(&self.state);
        state.failure.clone().or_else(|| state.starting.clone()).map_or(Ok(()), Err)
    }

    /// Sends `connect`, and does not wait for the response.
    pub(super) fn connect(self: Arc<Self>, node: &NodeLayout) -> io::Result<Connection> {
        self.check().map_err(io::Error::other)?;
        let envelope = format!(r#""src":"c{}","dest":{}"#, self.next_id(), json!(node.name));
        let mut connection = Connection { process: self, envelope, pending: None };
        connection.ask(json!({ "type": "connect", "address": node.client }));
        Ok(connection)
    }

    fn next_id(&self) -> u64 {
        let mut state = locked(&self.state);
        state.latest_id += 1;
        state.latest_id
    }

    async fn run(
        self: Arc<Self>,
        process: io::Result<Process>,
        inbox: UnboundedReceiver<String>,
        log: PathBuf,
        all: Arc<Processes>,
    ) {
        let how = match process {
            Err(error) => error.to_string(),
            Ok(mut process) => match self.serve(&mut process, inbox, &log, &all).await {
                Err(error) if ![ErrorKind::UnexpectedEof, ErrorKind::BrokenPipe].contains(&error.kind()) => {
                    error.to_string()
                }
                _ => match timeout(EXIT_TIME, process.child.wait()).await {
                    Ok(Ok(status)) => format!("it has ended with {status}"),
                    _ => "it has closed its input or its output".into(),
                },
            },
        };
        let tail = tail(&log).ok().filter(|tail| !tail.is_empty());
        let tail = tail.map(|tail| format!("; `{}` ends with: {tail}", super::LOG)).unwrap_or_default();
        let mut state = locked(&self.state);
        state.failure = Some(format!("the client process has failed, not the server: {how}{tail}"));
        state.open.clear();
    }

    async fn serve(
        &self,
        process: &mut Process,
        mut inbox: UnboundedReceiver<String>,
        log: &Path,
        all: &Processes,
    ) -> io::Result<()> {
        let began = Instant::now();
        process.ask(super::init()).await?;
        while timeout(LOOK_INTERVAL, next_response(&mut process.output, log))
            .await
            .ok()
            .transpose()?
            .is_none()
        {
            locked(&self.state).starting = Some(process.why_not_started(began.elapsed()));
        }
        all.note_start(began.elapsed());
        locked(&self.state).starting = None;
        let writing = async {
            let mut lines = Vec::new();
            while inbox.recv_many(&mut lines, 1000).await > 0 {
                process.input.write_all(std::mem::take(&mut lines).concat().as_bytes()).await?;
            }
            Ok(())
        };
        let reading = async {
            loop {
                let (id, body) = next_response(&mut process.output, log).await?;
                // Nobody waits for a late one.
                if let Some(waiting) = locked(&self.state).open.remove(&id) {
                    let _ = waiting.send(body);
                }
            }
        };
        tokio::select! {
            ended = writing => ended,
            ended = reading => ended,
        }
    }
}

/// Its `in_reply_to` and its body. Drivers and the JVM print text of their own, which goes to the log. Nothing is lost if this is cancelled.
async fn next_response(
    output: &mut crate::systems::maelstrom::output::Output,
    log: &Path,
) -> io::Result<(u64, Value)> {
    loop {
        let Some(line) = output.read().await? else { continue };
        if !line.starts_with('{') && !line.contains("in_reply_to") {
            // If the nodes run on other machines, there is no log.
            let _ = File::options().append(true).open(log).and_then(|mut log| writeln!(log, "{line}"));
            continue;
        }
        let mut message = parse_json(line.as_bytes()).unwrap_or_default();
        return match message["body"]["in_reply_to"].as_u64() {
            Some(id) => Ok((id, message["body"].take())),
            None => Err(io::Error::other(format!(
                "it wrote `{}` (hint: a response is one line of JSON with `body.in_reply_to`; log to standard error)",
                excerpt(&line)
            ))),
        };
    }
}

fn tail(log: &Path) -> io::Result<String> {
    let (mut log, mut bytes) = (File::open(log)?, Vec::new());
    let start = log.seek(SeekFrom::Start(log.metadata()?.len().saturating_sub(TAIL_BYTES)))?;
    log.take(TAIL_BYTES).read_to_end(&mut bytes)?;
    Ok(format!("{}{}", if start > 0 { "…" } else { "" }, excerpt(&String::from_utf8_lossy(&bytes))))
}

impl Connection {
    pub(super) fn has_ended(&self) -> bool {
        self.process.check().is_err()
    }

    pub(super) fn ask(&mut self, mut body: Value) {
        let (id, (waiting, response)) = (self.process.next_id(), oneshot::channel());
        let mut state = locked(&self.process.state);
        if state.failure.is_none() {
            state.open.insert(id, waiting);
        }
        drop(state);
        self.pending = Some((id, response));
        body["msg_id"] = id.into();
        self.send(&body);
    }

    /// Waits for the response to the latest request. Nothing is lost if this is cancelled.
    pub(super) async fn answer(&mut self) -> io::Result<Value> {
        let response = (&mut self.pending.as_mut().expect("it has asked").1).await;
        self.pending = None;
        response.map_err(|_| io::Error::other("the client process has failed"))
    }

    fn send(&self, body: &Value) {
        // After a failure, nobody receives it.
        let _ = self.process.lines.send(format!("{{{},\"body\":{body}}}\n", self.envelope));
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        if let Some((id, _)) = self.pending {
            locked(&self.process.state).open.remove(&id);
        }
        self.send(&json!({ "type": "close" }));
    }
}
