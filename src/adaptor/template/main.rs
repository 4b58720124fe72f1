//! An adaptor to begin with. Its protocol is the smallest that is correct: node 1 always leads, and a majority stores each command.
//!
//! Put your library in the place of that protocol. The manual has the interface: docs/adaptor-protocol.md.

use std::collections::BTreeMap;
use std::process::ExitCode;

use rafture_adaptor::{Adaptor, Answer, Description, Failure, Input, NodeId, Role, Start, Step};

const LEADER: NodeId = 1;
/// In microseconds, like all times.
const HEARTBEAT: u64 = 100_000;

struct MyAdaptor;

/// All that a node has in memory. A crash drops it.
struct Node {
    voters: Vec<NodeId>,
    log: Vec<u64>,
    applied: usize,
    /// For the leader: how many entries each node has.
    stored: BTreeMap<NodeId, usize>,
    /// The request that waits for each command.
    waiting: BTreeMap<u64, u64>,
}

#[derive(Debug, Clone)]
enum Message {
    Append { log: Vec<u64>, commit: usize },
    Stored(usize),
}

impl Adaptor for MyAdaptor {
    type Node = Node;
    type Message = Message;
    type Write = u64;

    fn describe(&self) -> Description {
        // Without elections, a majority that lacks node 1 cannot serve. Remove `without` for a real library.
        Description::new("my-library", 300_000).without(&["majority"])
    }

    fn start(&mut self, start: &Start, saved: Vec<u64>, step: &mut Step<Self>) -> Result<Node, Failure> {
        let voters = start.voters.clone();
        let node = Node { voters, log: saved, applied: 0, stored: BTreeMap::new(), waiting: BTreeMap::new() };
        if step.node == LEADER {
            step.deadline(step.now);
        }
        node.report(step);
        Ok(node)
    }

    fn step(&mut self, node: &mut Node, input: Input<Message>, step: &mut Step<Self>) -> Result<(), Failure> {
        match input {
            Input::Tick => node.send_log(step),
            Input::Propose { request, command } if step.node == LEADER => {
                node.waiting.insert(command, request);
                node.store(&[command], step);
                node.send_log(step);
            }
            Input::Propose { request, .. } => step.answer(request, Answer::Fail),
            Input::Message { from, message: Message::Append { log, commit } } => {
                node.store(log.get(node.log.len()..).unwrap_or_default(), step);
                node.apply(commit, step);
                step.send(from, Message::Stored(node.log.len()));
            }
            Input::Message { from, message: Message::Stored(count) } => {
                node.stored.insert(from, count);
                let mut counts: Vec<usize> = node.stored.values().copied().collect();
                counts.sort_by(|one, other| other.cmp(one));
                node.apply(counts.get(node.voters.len() / 2).copied().unwrap_or(0), step);
            }
            // The other inputs come only if the description asks for them.
            _ => {}
        }
        node.report(step);
        Ok(())
    }

    fn label(message: &Message) -> (&'static str, Option<u64>) {
        match message {
            Message::Append { .. } => ("append", None),
            Message::Stored(_) => ("stored", None),
        }
    }
}

impl Node {
    /// The commands are on disk before any later message is sent.
    fn store(&mut self, commands: &[u64], step: &mut Step<MyAdaptor>) {
        self.log.extend(commands);
        commands.iter().for_each(|&command| step.write_sync(command));
    }

    fn send_log(&self, step: &mut Step<MyAdaptor>) {
        step.deadline(step.now + HEARTBEAT);
        for &voter in &self.voters {
            step.send(voter, Message::Append { log: self.log.clone(), commit: self.applied });
        }
    }

    fn apply(&mut self, commit: usize, step: &mut Step<MyAdaptor>) {
        while self.applied < commit {
            let command = self.log[self.applied];
            self.applied += 1;
            step.apply(command);
            if let Some(request) = self.waiting.remove(&command) {
                step.answer(request, Answer::Ok(self.applied as u64));
            }
        }
    }

    /// The more the status says, the more is checked. `rafture doctor --adaptor` lists what is missing.
    fn report(&self, step: &mut Step<MyAdaptor>) {
        let role = if step.node == LEADER { Role::Leader } else { Role::Follower };
        let status = step.status();
        (status.role, status.last) = (Some(role), Some(self.log.len() as u64));
        (status.commit, status.applied) = (Some(self.applied as u64), Some(self.applied as u64));
    }
}

fn main() -> ExitCode {
    rafture_adaptor::serve(MyAdaptor)
}
