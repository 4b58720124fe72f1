//! One node: passes each input to the library, and reports the status.

use raft::eraftpb::{Message, MessageType};
use raft::{Error, INVALID_ID, RawNode, SnapshotStatus, StateRole};
use rafture_adaptor::{Answer, Failure, Input, Micros, NodeId, Progress, Role, Start, Status};

use crate::clock::{Clock, TICK};
use crate::machine::encode;
use crate::ready::Backlog;
use crate::settings::{self, Habits};
use crate::store::{Record, Store};
use crate::{Step, version};

/// The longest time for which a caller puts work off.
const DELAY_MAX: Micros = TICK / 2;

/// All that a node has in memory.
pub struct Node {
    pub(crate) raw: RawNode<Store>,
    pub(crate) habits: Habits,
    pub(crate) backlog: Backlog,
    clock: Clock,
    /// When it does the work that it has put off.
    work_at: Option<Micros>,
    /// It has asked for a snapshot in vain, for example without a leader. So it asks again after each input.
    wants_snapshot: bool,
}

impl Node {
    pub(crate) fn start(start: &Start, saved: Vec<Record>, step: &mut Step) -> Result<Node, Failure> {
        let store = Store::open(start, step.node, saved);
        if !store.machine.commands.is_empty() {
            step.restore(store.machine.commands.clone());
        }
        let config = settings::config(start, step.node, store.machine.index);
        let mut node = Node {
            raw: RawNode::new(&config, store, &slog::Logger::root(slog::Discard, slog::o!()))?,
            habits: Habits::of(start),
            backlog: Backlog::default(),
            clock: Clock::new(step.now, config.min_election_tick()),
            work_at: None,
            wants_snapshot: false,
        };
        node.backlog.repeated = node.raw.store().machine.index - node.raw.raft.raft_log.applied;
        node.raw.raft.enable_group_commit(start.flag("group_commit"));
        node.assign_groups();
        node.finish(step)?;
        node.set_deadline(false, step);
        Ok(node)
    }

    pub(crate) fn step(&mut self, input: Input<Message>, step: &mut Step) -> Result<(), Failure> {
        let standing = |node: &Node| (node.raw.raft.term, node.raw.raft.vote, node.raw.raft.state);
        let before = standing(self);
        let may_wait = self.habits.gathers
            && match &input {
                Input::Message { message, .. } => message.get_msg_type() != MessageType::MsgSnapshot,
                Input::Tick | Input::Written { .. } | Input::Snapshot => false,
                _ => true,
            };
        self.clock.catch_up(&mut self.raw, step.now, matches!(input, Input::Tick));
        self.take(input, step)?;
        self.wants_snapshot = self.wants_snapshot && version::request_snapshot(&mut self.raw).is_err();
        // The checks must see each vote and each role, so those end the gathering.
        let waits = may_wait && standing(self) == before;
        if !waits {
            self.finish(step)?;
        }
        self.set_deadline(waits && self.raw.has_ready(), step);
        Ok(())
    }

    fn take(&mut self, input: Input<Message>, step: &mut Step) -> Result<(), Failure> {
        match input {
            Input::Tick => self.work(step)?,
            Input::Message { message, .. } => self.receive(message, step)?,
            Input::Written { count } => {
                self.written(count, step);
                self.report_applied();
            }
            Input::Propose { request, command } => {
                match is_taken(self.raw.propose(Vec::new(), encode(command)))? {
                    true => self.backlog.proposals.push((command, request)),
                    false => step.answer(request, Answer::Fail),
                }
            }
            Input::Read { request } => self.raw.read_index(encode(request)),
            Input::Snapshot => {
                self.handle_readies(step)?;
                self.compact(step);
            }
            Input::Change(change) => _ = is_taken(self.propose_change(&change))?,
            Input::Transfer { to } => self.raw.transfer_leader(to),
            Input::Receipt { peer, delivered: true } => {
                self.raw.report_snapshot(peer, SnapshotStatus::Finish)
            }
            Input::Receipt { peer, .. } => self.raw.report_snapshot(peer, SnapshotStatus::Failure),
            Input::Call { name, peer } => self.call(&name, peer, step.random)?,
            _ => {}
        }
        Ok(())
    }

    fn receive(&mut self, message: Message, step: &mut Step) -> Result<(), Failure> {
        // The library takes the members of a snapshot at once. An older change must not be applied to them.
        if message.get_msg_type() == MessageType::MsgSnapshot {
            self.apply_now(usize::MAX, step)?;
        }
        self.raw.mut_store().note_request(message.request_snapshot, message.log_term);
        is_taken(self.raw.step(message)).map(drop)
    }

    fn call(&mut self, name: &str, peer: NodeId, random: u32) -> raft::Result<()> {
        match name {
            "campaign" if !self.raw.raft.promotable() => {}
            // The documentation does not say that only a voter may campaign.
            "campaign" | "campaign-unchecked" => self.raw.campaign()?,
            "request-snapshot" => self.wants_snapshot = true,
            "set-options" => self.set_options(random),
            "ping" => self.raw.ping(),
            "unreachable" if peer == self.raw.raft.id => {}
            "unreachable" => self.raw.report_unreachable(peer),
            _ => version::call(&mut self.raw, name, peer, random),
        }
        Ok(())
    }

    /// Does the work that was put off.
    fn work(&mut self, step: &mut Step) -> Result<(), Failure> {
        if self.work_at.take_if(|at| *at <= step.now).is_some() {
            version::fetch(&mut self.raw);
            self.apply_now(if step.random & 1 << 16 == 0 { 1 } else { usize::MAX }, step)?;
        }
        is_taken(self.leave_joint()).map(drop)
    }

    fn apply_now(&mut self, count: usize, step: &mut Step) -> Result<(), Failure> {
        self.apply(count, step)?;
        self.step_down_if_removed();
        self.report_applied();
        Ok(())
    }

    fn finish(&mut self, step: &mut Step) -> Result<(), Failure> {
        self.handle_readies(step)?;
        self.report(step.status());
        Ok(())
    }

    fn set_deadline(&mut self, has_ready: bool, step: &mut Step) {
        if has_ready || !self.backlog.unapplied.is_empty() || self.raw.store().fetches.are_open() {
            self.work_at.get_or_insert(step.now + 1 + Micros::from(step.random >> 8) % DELAY_MAX);
        }
        let tick_at = self.clock.deadline(&self.raw, step.random);
        step.deadline(tick_at.unwrap_or(Micros::MAX).min(self.work_at.unwrap_or(Micros::MAX)));
    }

    /// All that the library has is in the store now, because no `Ready` is left.
    fn report(&self, status: &mut Status) {
        let (raft, store) = (&self.raw.raft, self.raw.store());
        let known = |node: NodeId| Some(node).filter(|&node| node != INVALID_ID);
        (status.term, status.vote, status.leader) =
            (Some(raft.term), known(raft.vote), known(raft.leader_id));
        status.role = Some(match raft.state {
            StateRole::Follower => Role::Follower,
            StateRole::PreCandidate => Role::PreCandidate,
            StateRole::Candidate => Role::Candidate,
            StateRole::Leader => Role::Leader,
        });
        status.set_log(store.first(), store.last(), |index| store.term_at(index).expect("it is in the log"));
        (status.commit, status.applied) = (Some(raft.raft_log.committed), Some(store.machine.index));
        let members = &store.machine.members;
        status.voters.clone_from(&members.voters);
        status.old_voters.clone_from(&members.voters_outgoing);
        status.learners.clone_from(&members.learners);
        status.followers.clear();
        if raft.state == StateRole::Leader {
            let others = raft.prs().iter().filter(|&(&node, _)| node != raft.id);
            status.followers.extend(others.map(|(&node, own)| Progress {
                node,
                matched: own.matched,
                next: Some(own.next_idx),
            }));
        }
    }
}

/// Tells the refusals that a caller must expect from the errors that it must not get.
fn is_taken(result: raft::Result<()>) -> Result<bool, Failure> {
    match result {
        Ok(()) => Ok(true),
        Err(Error::ProposalDropped | Error::StepPeerNotFound) => Ok(false),
        Err(error) => Err(error.into()),
    }
}
