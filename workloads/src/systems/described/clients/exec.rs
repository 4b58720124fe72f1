//! Clients that are processes of the owner. They get messages as Maelstrom's programs do.
//!
//! A client has at most one process for each node, and keeps it: an interpreter takes long to start. A process that is late with an
//! answer gets no other request until it has answered.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::available_parallelism;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::Semaphore;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

use crate::operation::{Completion, Operation};
use crate::systems::client::{Attempt, Protocol, Refusal};
use crate::systems::described::plan::Plan;
use crate::systems::maelstrom::extensions;
use crate::systems::maelstrom::output::{Output, SILENT, Unfinished};
use crate::systems::{Layout, outcome, transcript};

/// The client processes write their errors to this file, in the folder of the run.
const LOG: &str = "clients.log";
/// A process that takes longer to start no longer holds up the start of others.
const START_TIME: Duration = Duration::from_secs(2);
/// A process that has owed a response for this long is replaced. Its connection may hang for ever.
const ANSWER_TIME: Duration = Duration::from_secs(3);
/// The same for the response to `init`.
const INIT_TIME: Duration = Duration::from_secs(60);
/// The time to see whether a late response has come.
const GLANCE: Duration = Duration::from_millis(1);
/// One in so many operations of a session is sent again although it has succeeded. Faults alone cause few repeats.
const REPEAT_EVERY: u64 = 7;

/// The number of the next session.
static SESSIONS: AtomicU64 = AtomicU64::new(1);
/// One process starts on each processor. If all started at once, none would be ready for a long time.
static STARTS: LazyLock<Semaphore> =
    LazyLock::new(|| Semaphore::new(available_parallelism().map_or(1, usize::from)));

pub(crate) struct ExecProtocol {
    /// For each node.
    commands: Vec<Vec<String>>,
    log: PathBuf,
    /// By node.
    processes: BTreeMap<usize, Process>,
    /// Processes that are starting, by node. That can take longer than an operation may wait.
    starting: BTreeMap<usize, JoinHandle<io::Result<Process>>>,
    /// All processes of a client share its session, because an operation may be repeated at another node.
    session: u64,
    /// The number of the present operation in the session.
    serial: u64,
}

impl Drop for ExecProtocol {
    fn drop(&mut self) {
        self.starting.values().for_each(JoinHandle::abort);
    }
}

impl ExecProtocol {
    pub(crate) fn new(layout: &Layout, plan: &Plan, command: &[String]) -> ExecProtocol {
        let fill = |word: &str, node| match plan.script {
            Some(script) if script == word => word.to_owned(),
            _ => plan.fill(word, node, layout),
        };
        let words = |node| command.iter().map(|word| fill(word, node)).collect();
        let log = layout.nodes[0].folder.ancestors().nth(2).unwrap_or(Path::new("/")).join(LOG);
        let commands = (0..layout.nodes.len()).map(words).collect();
        let session = SESSIONS.fetch_add(1, Ordering::Relaxed);
        ExecProtocol {
            commands,
            log,
            processes: BTreeMap::new(),
            starting: BTreeMap::new(),
            session,
            serial: 0,
        }
    }

    /// Sends any message to the process for a node, and returns the body of the response.
    pub(crate) async fn call(&mut self, node: usize, body: Value) -> Result<Value, String> {
        self.connect(node, None).await.map_err(|refusal| refusal.reason)?;
        self.exchange(node, body).await.map_err(|error| error.to_string())
    }

    async fn attempt(&mut self, node: usize, operation: &Operation, body: &Value) -> Attempt {
        match self.exchange(node, body.clone()).await {
            Ok(answer) => extensions::interpret(operation, body, &answer),
            Err(error) if error.kind() == ErrorKind::InvalidData => {
                outcome::misfit(error, "each line must be a message")
            }
            Err(error) => Attempt::Unknown(error.to_string().into()),
        }
    }

    async fn exchange(&mut self, node: usize, body: Value) -> io::Result<Value> {
        let process = self.processes.get_mut(&node).expect("it is connected");
        transcript::sent(|| body.to_string());
        let calling = async {
            process.ask(body).await?;
            process.answer().await
        };
        let answer = calling.await;
        match &answer {
            Ok(answer) => transcript::received(|| answer.to_string()),
            Err(_) => drop(self.processes.remove(&node)),
        }
        answer
    }
}

impl Protocol for ExecProtocol {
    /// The number of the node. The process outlives an operation that has no response in time.
    type Connection = usize;

    async fn connect(&mut self, node: usize, _: Option<usize>) -> Result<usize, Refusal> {
        let refusal = |error: io::Error| Refusal::new(error.to_string());
        if self.processes.get_mut(&node).is_some_and(Process::has_ended) {
            self.processes.remove(&node);
        }
        if !self.processes.contains_key(&node) {
            let start = || tokio::spawn(start(self.commands[node].clone(), self.log.clone()));
            let started = self.starting.entry(node).or_insert_with(start).await;
            self.starting.remove(&node);
            self.processes.insert(node, started.map_err(io::Error::from).flatten().map_err(refusal)?);
        }
        let process = self.processes.get_mut(&node).expect("it has started");
        let Some(asked) = process.asked else { return Ok(node) };
        let is_starting = process.latest_id == 1;
        match timeout(GLANCE, process.answer()).await {
            Ok(Ok(_)) => Ok(node),
            Ok(Err(error)) => {
                self.processes.remove(&node);
                Err(refusal(error))
            }
            Err(_) => {
                let unfinished = process.output.unfinished().and_then(Unfinished::complaint);
                let why = unfinished.or_else(|| is_starting.then(|| SILENT.to_owned()));
                let why = why.map(|why| format!(": {why}")).unwrap_or_default();
                let (request, limit) =
                    if is_starting { ("`init`", INIT_TIME) } else { ("its last request", ANSWER_TIME) };
                if asked.elapsed() > limit {
                    self.processes.remove(&node);
                }
                Err(Refusal::new(format!("the client process has not answered {request}{why}")))
            }
        }
    }

    fn begin(&mut self) {
        self.serial += 1;
    }

    async fn execute(&mut self, node: &mut usize, operation: &Operation) -> Attempt {
        let mut body = extensions::request(operation).expect("the workload was checked");
        if operation.is_repeatable {
            body["session"] = self.session.into();
            body["serial"] = self.serial.into();
        }
        let is_ok = |attempt: &Attempt| matches!(attempt, Attempt::Completed(Completion::Ok(_)));
        let first = self.attempt(*node, operation, &body).await;
        if !(operation.is_repeatable && is_ok(&first) && self.serial.is_multiple_of(REPEAT_EVERY)) {
            return first;
        }
        // The checker judges the second response. An error there does not undo the first.
        Some(self.attempt(*node, operation, &body).await).filter(is_ok).unwrap_or(first)
    }
}

/// A client process for one node. It is killed when it is dropped.
struct Process {
    child: Child,
    input: ChildStdin,
    output: Output,
    latest_id: u64,
    /// When it got the request that it has not answered yet.
    asked: Option<Instant>,
}

impl Process {
    fn has_ended(&mut self) -> bool {
        self.child.try_wait().is_ok_and(|status| status.is_some())
    }

    async fn ask(&mut self, mut body: Value) -> io::Result<()> {
        self.latest_id += 1;
        self.asked = Some(Instant::now());
        body["msg_id"] = json!(self.latest_id);
        let message = json!({ "src": "c0", "dest": "client", "body": body });
        self.input.write_all(format!("{message}\n").as_bytes()).await
    }

    /// Waits for the response to the latest request. Nothing is lost if this is cancelled.
    async fn answer(&mut self) -> io::Result<Value> {
        let ended = |error: io::Error| match error.kind() {
            ErrorKind::UnexpectedEof => {
                io::Error::other(format!("the client process ended (hint: see `{LOG}`)"))
            }
            _ => error,
        };
        loop {
            let Some(line) = self.output.read().await.map_err(ended)? else { continue };
            let mut answer: Value = serde_json::from_str(&line).map_err(|_| {
                let line = outcome::excerpt(&line);
                io::Error::new(
                    ErrorKind::InvalidData,
                    format!("the client process wrote a line that is not JSON: {line}"),
                )
            })?;
            if answer["body"]["in_reply_to"] == self.latest_id {
                self.asked = None;
                return Ok(answer["body"].take());
            }
        }
    }
}

/// Starts a process when it is its turn. A slow one may not have answered `init` yet.
async fn start(words: Vec<String>, log: PathBuf) -> io::Result<Process> {
    let _turn = STARTS.acquire().await;
    let mut words = words.into_iter();
    // If the nodes run on other machines, there is no such folder here.
    let log = File::options().create(true).append(true).open(log);
    let log = log.map_or_else(|_| Stdio::null(), Stdio::from);
    let program = words.next().expect("the command was checked");
    let mut command = Command::new(&program);
    command.args(words).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log).kill_on_drop(true);
    let mut child =
        command.spawn().map_err(|error| io::Error::other(format!("cannot start `{program}`: {error}")))?;
    let (input, output) = (child.stdin.take().expect("a pipe"), child.stdout.take().expect("a pipe"));
    let mut process = Process { child, input, output: Output::new(output), latest_id: 0, asked: None };
    // Libraries for Maelstrom expect it.
    process.ask(json!({ "type": "init", "node_id": "client", "node_ids": ["client"] })).await?;
    timeout(START_TIME, process.answer()).await.ok().transpose()?;
    Ok(process)
}
