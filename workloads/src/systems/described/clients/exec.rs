//! Clients that are processes of the owner. They get messages as Maelstrom's programs do.
//!
//! A client has at most one link to each node, and keeps it: an interpreter takes long to start, and a driver to connect. A link that is late
//! with an answer gets no other request until it has answered.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use serde_json::Value;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

use crate::operation::{Completion, Operation};
use crate::systems::client::{Attempt, Protocol, Refusal};
use crate::systems::client_process::{LOG, Link};
use crate::systems::described::plan::Plan;
use crate::systems::maelstrom::extensions;
use crate::systems::{Layout, outcome, transcript};

/// After a failed `connect`, a client leaves the node alone for this long. A driver may start threads for each attempt.
const CONNECT_PAUSE: Duration = Duration::from_millis(100);
/// The time to see whether a late response has come.
const GLANCE: Duration = Duration::from_millis(1);
/// One in so many operations of a session is sent again although it has succeeded. Faults alone cause few repeats.
const REPEAT_EVERY: u64 = 7;

/// The number of the next session.
static SESSIONS: AtomicU64 = AtomicU64::new(1);

pub(crate) struct ExecProtocol {
    /// For each node.
    commands: Vec<Vec<String>>,
    log: PathBuf,
    layout: Arc<Layout>,
    plan: Arc<Plan>,
    /// By node.
    links: BTreeMap<usize, Link>,
    /// Links that are starting, by node. That can take longer than an operation may wait.
    starting: BTreeMap<usize, JoinHandle<io::Result<Link>>>,
    /// The latest failed `connect` to each node.
    refusals: BTreeMap<usize, (Instant, Refusal)>,
    /// All processes of a client share its session, because an operation may be repeated at another node.
    session: u64,
    /// The number of the present operation in the session.
    serial: u64,
    /// Whether the operations are those of an own workload.
    is_own: bool,
}

impl Drop for ExecProtocol {
    fn drop(&mut self) {
        self.starting.values().for_each(JoinHandle::abort);
    }
}

impl ExecProtocol {
    pub(crate) fn new(layout: &Arc<Layout>, plan: &Arc<Plan>, command: &[String]) -> ExecProtocol {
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
            layout: Arc::clone(layout),
            plan: Arc::clone(plan),
            links: BTreeMap::new(),
            refusals: BTreeMap::new(),
            starting: BTreeMap::new(),
            session,
            serial: 0,
            is_own: false,
        }
    }

    pub(super) fn for_own(mut self, is_own: bool) -> ExecProtocol {
        self.is_own = is_own;
        self
    }

    /// Starts the shared process of this command, unless it runs or needs a value that no step has kept yet.
    pub(crate) fn start_shared(&self) {
        if self.plan.file.one_process
            && !self.commands[0].is_empty()
            && self.plan.check_kept(&self.commands[0].join(" ")).is_ok()
        {
            self.plan.processes.shared(&self.commands[0], &self.log);
        }
    }

    async fn open(&mut self, node: usize) -> Result<Link, Refusal> {
        let is_shared = self.plan.file.one_process;
        if let Some((_, refusal)) =
            self.refusals.get(&node).filter(|(at, _)| is_shared && at.elapsed() < CONNECT_PAUSE)
        {
            return Err(refusal.clone());
        }
        let start = || {
            let (log, all) = (self.log.clone(), Arc::clone(&self.plan.processes));
            match is_shared {
                true => tokio::spawn(Link::shared(
                    self.commands[0].clone(),
                    log,
                    all,
                    self.layout.nodes[node].clone(),
                )),
                false => tokio::spawn(Link::own(self.commands[node].clone(), log, all)),
            }
        };
        let started = self.starting.entry(node).or_insert_with(start).await;
        self.starting.remove(&node);
        let started = started
            .map_err(io::Error::from)
            .flatten()
            .map_err(|error| Refusal::new(noted(&self.plan, error).to_string()));
        started.inspect_err(|refusal| _ = self.refusals.insert(node, (Instant::now(), refusal.clone())))
    }

    /// Sends any message to the process for a node, and returns the body of the response.
    pub(crate) async fn call(&mut self, node: usize, body: Value) -> Result<Value, String> {
        self.connect(node, None).await.map_err(|refusal| refusal.reason)?;
        self.exchange(node, body).await.map_err(|error| error.to_string())
    }

    async fn attempt(&mut self, node: usize, operation: &Operation, body: &Value) -> Attempt {
        match self.exchange(node, body.clone()).await {
            Ok(answer) => match extensions::interpret(operation, body, &answer) {
                Attempt::Refused(refusal) if self.plan.file.one_process => {
                    let leader = named_node(answer["text"].as_str().unwrap_or_default(), node, &self.layout);
                    Attempt::Refused(Refusal { leader, ..refusal })
                }
                other => other,
            },
            Err(error) if error.kind() == ErrorKind::InvalidData => {
                outcome::misfit(error, "each line must be a message")
            }
            Err(error) => Attempt::Unknown(error.to_string().into()),
        }
    }

    async fn exchange(&mut self, node: usize, body: Value) -> io::Result<Value> {
        let link = self.links.get_mut(&node).expect("it is connected");
        transcript::sent(|| body.to_string());
        let calling = async {
            link.ask(body).await?;
            link.answer().await
        };
        let answer = calling.await.map_err(|error| noted(&self.plan, error));
        let answer = answer.inspect(|answer| transcript::received(|| answer.to_string()));
        if answer.as_ref().map_or(true, |answer| link.is_spoiled_by(answer)) {
            self.links.remove(&node);
        }
        answer
    }
}

impl Protocol for ExecProtocol {
    /// The number of the node. The link outlives an operation that has no response in time.
    type Connection = usize;

    async fn connect(&mut self, node: usize, _: Option<usize>) -> Result<usize, Refusal> {
        if self.links.get_mut(&node).is_none_or(Link::has_ended) {
            self.links.remove(&node);
            let link = self.open(node).await?;
            self.links.insert(node, link);
        }
        let link = self.links.get_mut(&node).expect("it has started");
        let Some(asked) = link.asked else { return Ok(node) };
        let (why, is_over) = match timeout(GLANCE, link.answer()).await {
            Ok(Ok(late)) if link.is_spoiled_by(&late) => {
                ("the last request has ended with an error".into(), true)
            }
            Ok(Ok(_)) => return Ok(node),
            Ok(Err(error)) => (noted(&self.plan, error).to_string(), true),
            Err(_) => link.lateness(asked.elapsed()),
        };
        if is_over {
            self.links.remove(&node);
        }
        Err(Refusal::new(why))
    }

    fn begin(&mut self) {
        self.serial += 1;
    }

    async fn execute(&mut self, node: &mut usize, operation: &Operation) -> Attempt {
        if self.is_own {
            return self.attempt(*node, operation, &extensions::own_request(operation)).await;
        }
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

/// Ends the run if the error is that of a response beyond the limit.
fn noted(plan: &Plan, error: io::Error) -> io::Error {
    if error.kind() == ErrorKind::FileTooLarge { io::Error::other(plan.limits().refuse()) } else { error }
}

/// The only node besides `asked` whose name or address is in the text of a refusal. It decides only where the client tries next.
fn named_node(text: &str, asked: usize, layout: &Layout) -> Option<usize> {
    let has = |name: &String| {
        text.match_indices(name).any(|(at, _)| {
            !text[..at].ends_with(char::is_alphanumeric)
                && !text[at + name.len()..].starts_with(char::is_alphanumeric)
        })
    };
    let mut named = layout.nodes.iter().enumerate().filter(|&(number, node)| {
        number != asked && [node.name.clone(), node.client.to_string(), node.peer.to_string()].iter().any(has)
    });
    named.next().filter(|_| named.next().is_none()).map(|(number, _)| number)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::systems::NodeLayout;

    #[test]
    fn a_refusal_can_name_the_leader() {
        let node = |number: u8| NodeLayout {
            name: format!("n{number}"),
            client: ([10, 0, 0, number], 7000).into(),
            peer: ([10, 0, 0, number], 7001).into(),
            peers: Vec::new(),
            folder: PathBuf::new(),
            tokens: Arc::default(),
        };
        let layout = Layout { nodes: (1..=3).map(node).collect() };
        for (text, leader) in [
            ("-MOVED 0 10.0.0.3:7000", Some(2)),
            ("n1 is not the leader, try n2.", Some(1)),
            ("leader=10.0.0.2:7001", Some(1)),
            ("no leader among n2, n3", None),
            ("session2 at n21", None),
        ] {
            assert_eq!(named_node(text, 0, &layout), leader, "{text}");
        }
    }
}
