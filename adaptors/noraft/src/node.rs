//! One node: passes each input to the library, and reports the status.

use std::collections::BTreeSet;

use rafture_adaptor::{Answer, Change, Failure, Input, Micros, NodeId, Progress, Role, Start, Status};

use crate::disk::{Disk, Record};
use crate::in_flight::InFlight;
use crate::machine::Machine;
use crate::message::Message;
use crate::reads::Reads;
use crate::settings::Habits;
use crate::version::library::{self, LogIndex, LogPosition};
use crate::{Step, version};

/// The longest time for which a caller puts the actions off.
const DELAY_MAX: Micros = 5_000;

/// All that a node has in memory.
pub struct Node {
    pub raft: library::Node,
    pub habits: Habits,
    pub disk: Disk,
    pub machine: Machine,
    pub reads: Reads,
    pub in_flight: InFlight,
    /// When the timer of the library expires.
    pub timeout_at: Option<Micros>,
    /// When it carries out the actions that it has put off.
    work_at: Option<Micros>,
}

impl Node {
    /// Starts a node from its records. A first voter without a log may create the cluster.
    pub fn start(start: &Start, saved: &[Record], step: &mut Step) -> Result<Node, Failure> {
        let (mut disk, mut machine, habits) =
            (Disk::new(start.flag("append_suffix")), Machine::default(), Habits::of(start));
        for record in saved {
            disk.change(record)?;
            if let Record::Entries(_, commands) = record {
                machine.commands.extend(commands);
            }
        }
        if let Some(snapshot) = &disk.snapshot {
            machine.restore(snapshot, step);
        }
        let id = library::NodeId::new(step.node);
        let mut raft = match saved {
            [] => library::Node::start(id),
            _ => version::restart(id, start.life, disk.term, disk.vote, disk.log()),
        };
        let creators = if habits.all_create { &start.voters[..] } else { &start.voters[..1] };
        if creators.contains(&step.node) && raft.log().last_position() == LogPosition::ZERO {
            raft.create_cluster(&ids(&start.voters));
        }
        let mut node = Node {
            raft,
            habits,
            disk,
            machine,
            reads: Reads::default(),
            in_flight: InFlight::default(),
            timeout_at: None,
            work_at: None,
        };
        node.finish(step)?;
        node.set_deadline(step);
        Ok(node)
    }

    /// Takes an input. The actions follow now, or after further inputs.
    pub fn step(&mut self, input: Input<Message>, step: &mut Step) -> Result<(), Failure> {
        self.in_flight.expire(step.now);
        let led = self.raft.role().is_leader();
        let may_wait = self.habits.gathers
            && !matches!(
                input,
                Input::Tick | Input::Snapshot | Input::Message { message: Message::Snapshot(_), .. }
            );
        self.take(input, step)?;
        // The checks must see each leader, so a won election ends the gathering.
        if may_wait && (led || !self.raft.role().is_leader()) {
            self.work_at.get_or_insert(step.now + 1 + Micros::from(step.random >> 8) % DELAY_MAX);
        } else {
            self.finish(step)?;
        }
        self.set_deadline(step);
        Ok(())
    }

    fn take(&mut self, input: Input<Message>, step: &mut Step) -> Result<(), Failure> {
        match input {
            Input::Tick => {
                let has_expired = self.timeout_at.take_if(|at| *at <= step.now).is_some();
                // An action that still waits would have cancelled this timeout.
                if has_expired && !self.raft.actions().set_election_timeout {
                    self.raft.handle_election_timeout();
                }
            }
            Input::Message { message, .. } => self.receive(message, step)?,
            Input::Propose { request, command } => {
                self.machine.propose(&mut self.raft, request, command, step)
            }
            Input::Read { request } if !self.reads.begin(&mut self.raft, request) => {
                step.answer(request, Answer::Fail)
            }
            Input::Snapshot => {
                if let Some(snapshot) = self.machine.snapshot(&self.raft, self.habits.kept_entries) {
                    self.install(snapshot, step)?;
                }
            }
            Input::Change(change) => self.propose_change(&change),
            Input::Call { name, .. } if name == "campaign" => self.raft.handle_election_timeout(),
            Input::Call { .. } => _ = self.raft.heartbeat(),
            _ => {}
        }
        Ok(())
    }

    fn receive(&mut self, message: Message, step: &mut Step) -> Result<(), Failure> {
        match message {
            Message::Snapshot(snapshot)
                if !self.habits.takes_old_snapshots
                    && snapshot.position.index.get() <= self.machine.applied =>
            {
                Ok(())
            }
            Message::Snapshot(snapshot) => self.install(snapshot, step),
            Message::Rpc { rpc, .. }
                if self.habits.filters_votes && version::is_disruptive(&self.raft, &rpc) =>
            {
                Ok(())
            }
            Message::Rpc { rpc, commands, read } => {
                self.machine.commands.extend(commands);
                if let Some(request) = read {
                    self.reads.hear(&rpc, request);
                }
                version::handle(&mut self.raft, &rpc)
            }
        }
    }

    fn propose_change(&mut self, change: &Change) {
        let (add, remove) = (ids(&change.add), ids(&change.remove));
        let mut config = self.raft.config().to_joint_consensus(&add, &remove);
        // A change of only the learners needs no joint consensus.
        if config.new_voters == config.voters {
            config.new_voters.clear();
        }
        config.non_voters.extend(ids(&change.learners));
        config.non_voters.retain(|node| !add.contains(node) && !remove.contains(node));
        self.raft.propose_config(config);
    }

    /// Carries out the actions. Only then may clients and checks see the new state.
    fn finish(&mut self, step: &mut Step) -> Result<(), Failure> {
        self.work_at = None;
        self.act(step)?;
        self.machine.apply(&self.raft, step)?;
        self.machine.answer(&self.raft, step);
        for request in self.reads.take_confirmed(&self.raft, self.habits.reads_wait) {
            step.answer(request, Answer::Ok(self.machine.list.len() as u64));
        }
        self.report(step.status());
        Ok(())
    }

    fn set_deadline(&self, step: &mut Step) {
        step.deadline(self.timeout_at.into_iter().chain(self.work_at).min().unwrap_or(Micros::MAX));
    }

    /// The vote is left out, because the library keeps the leader in that field too.
    fn report(&self, status: &mut Status) {
        let (raft, log, config) = (&self.raft, self.raft.log().entries(), self.raft.config());
        status.role = Some(match raft.role() {
            library::Role::Follower => Role::Follower,
            library::Role::Candidate => Role::Candidate,
            library::Role::Leader => Role::Leader,
        });
        status.term = Some(raft.current_term().get());
        (status.commit, status.applied) = (Some(raft.commit_index().get()), Some(self.machine.applied));
        let term_at = |index| log.get_term(LogIndex::new(index)).expect("it is in the log").get();
        status.set_log(log.prev_position().index.get() + 1, log.last_position().index.get(), term_at);
        (status.voters, status.old_voters) = match config.is_joint_consensus() {
            true => (numbers(&config.new_voters), numbers(&config.voters)),
            false => (numbers(&config.voters), Vec::new()),
        };
        status.learners = numbers(&config.non_voters);
        let progress = |peer: library::NodeId| {
            Some(Progress { node: peer.get(), matched: version::match_index(raft, peer)?, next: None })
        };
        status.followers = raft.peers().filter_map(progress).collect();
    }
}

fn ids(nodes: &[NodeId]) -> Vec<library::NodeId> {
    nodes.iter().copied().map(library::NodeId::new).collect()
}

fn numbers(ids: &BTreeSet<library::NodeId>) -> Vec<NodeId> {
    ids.iter().map(|id| id.get()).collect()
}
