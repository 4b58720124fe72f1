//! The steps of nodes: an input goes to the adaptor, its outputs are carried out, and the checks see the result.

use rafture_adaptor::host::{Moment, Opaque, Output, Report, Sent, Stop};
use rafture_adaptor::{Answer, Input, NodeId, Role, Status};

use super::network::Envelope;
use super::node::Waiting;
use super::{NEVER, Storm, World};
use crate::case::Until;
use crate::checks::{Transition, Wrote, committed, is_same};
use crate::node_set::{NODES_MAX, NodeSet, id};
use crate::record::{APPLIES, EventKind, RESTORES, State};

/// No index of a status is greater. The checks keep something for each index.
const INDEX_MAX: u64 = 1 << 20;

impl World<'_> {
    /// Starts a node with what is on its disk.
    pub(crate) fn start(&mut self, node: usize) {
        if self.nodes[node].is_up || self.end.is_some() {
            return;
        }
        self.record(Some(node), EventKind::Start, || "starts".into());
        self.checks.start(node);
        let (at, own) = (self.moment(node), &mut self.nodes[node]);
        (own.is_up, own.life, own.down_until) = (true, own.life + 1, 0);
        own.report = Report { is_verbose: self.start.verbose, ..Report::default() };
        (self.start.life, self.start.joins) = (own.life, own.joins.clone());
        let result = self.adaptor.start(at, &self.start, &own.disk.saved(), &mut own.report);
        self.finish_step(node, "start", result);
        self.plan_reconnect(node);
    }

    /// Crashes a node. It starts again at its time `down_until`.
    pub(crate) fn crash(&mut self, node: usize, power_loss: bool) {
        if !self.nodes[node].is_up || self.end.is_some() {
            return;
        }
        let (at, own) = (self.moment(node), &mut self.nodes[node]);
        (own.is_up, own.paused_until, own.crash_in_step) = (false, None, None);
        own.backlog.clear();
        let lost = own.disk.crash(&mut own.random);
        self.record(Some(node), EventKind::Crash, || match lost {
            0 => "crashes".into(),
            1 => "crashes, and loses 1 write".into(),
            _ => format!("crashes, and loses {lost} writes"),
        });
        self.checks.crash(node);
        let result = self.adaptor.crash(at, power_loss);
        self.accept(node, "crash", result);
        self.close_connections(node);
    }

    /// Proposes a new command, or an `earlier` one. Returns the number of the request.
    pub(crate) fn propose(&mut self, node: usize, earlier: Option<u64>) -> u64 {
        let (request, command) = self.checks.lists.propose(node, earlier);
        self.request(node, Input::Propose { request, command }, || format!("is asked to append {command}"));
        request
    }

    /// Asks for the length of the list. Returns the number of the request.
    pub(crate) fn read(&mut self, node: usize) -> u64 {
        let request = self.checks.lists.read(node);
        self.request(node, Input::Read { request }, || format!("gets read {request}"));
        request
    }

    /// Gives a request of a client or an operator to a node.
    pub(crate) fn request(&mut self, node: usize, input: Input<Opaque>, title: impl FnOnce() -> String) {
        // Work that was asked for is no storm.
        self.storm = Storm::default();
        if self.is_ready(node) {
            self.record(Some(node), EventKind::Request, title);
            self.step(node, input.name(), input);
        } else {
            self.give(node, input);
        }
    }

    fn is_ready(&self, node: usize) -> bool {
        self.nodes[node].is_up && self.nodes[node].paused_until.is_none()
    }

    /// Gives any input but a message to a node, at once or after its pause.
    pub(super) fn give(&mut self, node: usize, input: Input<Opaque>) {
        if self.is_ready(node) {
            self.record(Some(node), EventKind::Local, || title(&input));
            self.step(node, input.name(), input);
        } else if self.nodes[node].is_up {
            self.nodes[node].backlog.push(Waiting::Input(input));
        }
    }

    pub(super) fn receive(&mut self, envelope: Envelope) {
        let node = envelope.to();
        if let Some(event) = self.record(Some(node), EventKind::Message, || envelope.title()) {
            event.source = Some(envelope.source);
            event.set_text(envelope.sent.text.as_deref());
        }
        let Sent { kind, message, .. } = envelope.sent;
        self.step(node, &kind, Input::Message { from: id(envelope.from), message });
        self.notice(node, |until| matches!(until, Until::Received(awaited) if *awaited == kind));
    }

    /// A node that goes on may first see its expired timer, or first what has come meanwhile.
    pub(super) fn resume(&mut self, node: usize) {
        self.plan_reconnect(node);
        let own = &mut self.nodes[node];
        let backlog = std::mem::take(&mut own.backlog);
        if own.tick_at <= self.now && own.random.percent(50) {
            self.tick(node);
        }
        for waiting in backlog {
            match waiting {
                _ if !self.nodes[node].is_up => return,
                Waiting::Message(envelope) => self.receive(envelope),
                Waiting::Input(input) => self.give(node, input),
            }
        }
    }

    pub(super) fn run_local(&mut self, node: usize) {
        let own = &mut self.nodes[node];
        if own.tick_at < own.disk.done_at() {
            return self.tick(node);
        }
        let (count, steps_left) = own.disk.finish();
        self.checks.quorums.synced(node, steps_left);
        self.give(node, Input::Written { count });
    }

    fn tick(&mut self, node: usize) {
        (self.nodes[node].report.deadline, self.nodes[node].tick_at) = (None, NEVER);
        self.give(node, Input::Tick);
    }

    pub(super) fn moment(&mut self, node: usize) -> Moment {
        let own = &mut self.nodes[node];
        Moment { node: id(node), now: own.clock(self.now), random: own.random.next() as u32 }
    }

    fn step(&mut self, node: usize, kind: &str, input: Input<Opaque>) {
        if self.end.is_none() {
            let at = self.moment(node);
            let result = self.adaptor.step(at, input, &mut self.nodes[node].report);
            self.finish_step(node, kind, result);
        }
    }

    fn finish_step(&mut self, node: usize, input: &str, result: Result<(), Stop>) {
        self.counts.steps += 1;
        if let Some(event) = self.events.as_mut().and_then(|events| events.last_mut())
            && let Some(program) = self.adaptor.program()
        {
            event.set_notes(&program.take_notes());
        }
        self.nodes[node].inputs.add(input);
        let (follows_write, input) = (input == "written", self.input_in_signature(input));
        let own = &mut self.nodes[node];
        if let Some(leads) = own.report.status.leads {
            own.report.status.role = Some(if leads { Role::Leader } else { Role::Follower });
        }
        let is_changed = !is_same(&own.report.status, &self.checks.statuses[node]);
        let result = result.and_then(|()| check_report(&own.report, is_changed).map_err(Stop::Broken));
        if !self.accept(node, input, result) {
            return;
        }
        let own = &mut self.nodes[node];
        let mut outputs = std::mem::take(&mut own.report.outputs);
        let crash =
            own.crash_in_step.filter(|_| outputs.iter().any(|output| matches!(output, Output::Write { .. })));
        if crash.is_some() {
            outputs.truncate(own.random.between(0, outputs.len() as u64) as usize);
            // An answer may stand before the command that it is about, which may be cut off.
            outputs.retain(|output| !matches!(output, Output::Answer(..)));
        }
        let length = self.checks.lists.lengths[node];
        let wrote = self.carry_out(node, input, &mut outputs);
        self.nodes[node].report.outputs = outputs;
        if crash.is_some() {
            self.checks.quorums.interrupted(node, wrote, &self.nodes[node].report.status);
        } else {
            // At a start, nothing is known of the disk but the new status.
            if input != "start" {
                let (before, after) = (&self.checks.statuses[node], &self.nodes[node].report.status);
                self.checks.quorums.wrote(node, wrote, before, after);
                if follows_write && wrote == Wrote::Begun {
                    // A node with blocking writes shows the finished write only now, while it begins the next one.
                    self.checks.quorums.wrote(node, Wrote::Nothing, before, after);
                }
            }
            if is_changed {
                self.changed_at = self.now;
                self.observe(node, input);
            }
        }
        if let Some(event) = self.events.as_mut().and_then(|events| events.last_mut())
            && (is_changed && crash.is_none() || length != self.checks.lists.lengths[node])
        {
            event.state = Some(State {
                status: self.checks.statuses[node].clone(),
                length: self.checks.lists.lengths[node],
            });
        }
        std::mem::take(&mut self.found).into_iter().for_each(|violation| self.report(violation));
        let own = &mut self.nodes[node];
        own.set_tick(self.now);
        own.disk.work(self.now, self.case.sync, &mut own.random);
        if let Some(power_loss) = crash {
            self.crash(node, power_loss);
        }
    }

    fn carry_out(&mut self, node: usize, input: &str, outputs: &mut Vec<Output>) -> Wrote {
        let source = self.events.as_ref().map_or(0, |events| events.len() - 1);
        if let Some(event) = self.events.as_mut().and_then(|events| events.last_mut()) {
            for output in outputs.iter() {
                let is_answer = matches!(output, Output::Answer(..));
                if is_answer { &mut event.answers } else { &mut event.outputs }.push(describe(output));
            }
        }
        let (mut begun, mut has_synced, mut answers) = (0, false, Vec::new());
        for output in outputs.drain(..) {
            match output {
                Output::Send(sent) => {
                    self.notice(node, |until| matches!(until, Until::Sent(awaited) if *awaited == sent.kind));
                    self.send(node, sent, source);
                }
                Output::Write { data, is_sync, replaces } => {
                    self.notice(node, |until| *until == Until::Write);
                    self.nodes[node].disk.write(data, is_sync, replaces);
                    (begun, has_synced) = (begun + usize::from(!is_sync), has_synced || is_sync);
                }
                Output::Apply(command) => self.found.extend(self.checks.lists.apply(node, command, input)),
                Output::Restore(commands) => {
                    self.notice(node, |until| *until == Until::Restore);
                    self.checks.lists.restore(node, &commands, input, &mut self.found);
                }
                Output::Answer(request, answer) => answers.push((request, answer)),
            }
        }
        for (request, answer) in answers {
            self.found.extend(self.checks.lists.answer(node, request, answer));
            self.notice(node, |until| *until == Until::Answer && matches!(answer, Answer::Ok(_)));
            // Without roles, the node that carries requests out stands for the leader.
            if matches!(answer, Answer::Ok(_)) && self.status(node).role.is_none() {
                self.note_leader(node);
            }
        }
        if begun > 0 {
            self.nodes[node].disk.begun(begun);
        }
        match (has_synced, begun) {
            (true, _) => Wrote::Synced,
            (false, 0) => Wrote::Nothing,
            (false, _) => Wrote::Begun,
        }
    }

    /// A node has a new status.
    fn observe(&mut self, node: usize, input: &str) {
        let (before, after) = (&self.checks.statuses[node], &self.nodes[node].report.status);
        let step = Transition { node, before, after, input };
        let (is_elected, has_new_members) = (step.becomes_leader(), step.changes_members());
        let is_awaited = match self.awaited {
            Some(Until::Leader) => is_elected,
            Some(Until::Candidate) => after.term > before.term && input != "start",
            Some(Until::Commit) => committed(after) > self.checks.logs.committed(),
            Some(Until::Members) => has_new_members && input != "start",
            Some(Until::Truncate) => step.truncates(),
            _ => false,
        };
        if has_new_members {
            self.listed = self.listed | (NodeSet::members(after) - NodeSet::only(node));
            let sets = [&after.voters, &after.old_voters].map(|voters| NodeSet::of_ids(voters));
            sets.into_iter().for_each(|voters| self.note_configuration(voters));
        }
        // What the status shows is nearer to the cause than what the lists show.
        let later = std::mem::take(&mut self.found);
        self.checks.step(node, input, &self.nodes[node].report.status, &mut self.found);
        self.found.extend(later);
        self.notice(node, |_| is_awaited);
        if is_elected {
            self.note_leader(node);
        }
    }

    pub(crate) fn note_configuration(&mut self, voters: NodeSet) {
        if !self.configurations.contains(&voters) {
            self.configurations.push(voters);
        }
    }

    fn note_leader(&mut self, node: usize) {
        if self.leaders[0] != node {
            self.leaders = [node, self.leaders[0]];
        }
    }

    fn notice(&mut self, node: usize, is_it: impl FnOnce(&Until) -> bool) {
        if self.awaited.take_if(|until| is_it(until)).is_some() {
            self.cause = node;
        }
    }
}

/// Refuses what no library can mean, so that the checks can trust it.
fn check_report(report: &Report, has_new_status: bool) -> Result<(), String> {
    let check_node = |key: &str, node: NodeId| {
        let hint = || format!("hint: nodes have the numbers 1 to {NODES_MAX}; leave out what is not known");
        let is_node = (1..=NODES_MAX as NodeId).contains(&node);
        is_node.then_some(()).ok_or_else(|| format!("the adaptor names node {node} in `{key}` ({})", hint()))
    };
    for output in &report.outputs {
        if let Output::Send(sent) = output {
            check_node("to", sent.to)?;
        }
    }
    if !has_new_status {
        return Ok(());
    }
    let Status {
        vote, leader, voters, old_voters, learners, followers, last, terms, commit, applied, ..
    } = &report.status;
    let groups = [
        ("vote", vote.as_slice()),
        ("leader", leader.as_slice()),
        ("voters", voters),
        ("old_voters", old_voters),
        ("learners", learners),
    ];
    groups.iter().try_for_each(|(key, nodes)| nodes.iter().try_for_each(|&node| check_node(key, node)))?;
    followers.iter().try_for_each(|follower| check_node("followers", follower.node))?;
    if let Some(index) = last.max(commit).max(applied).filter(|&index| index > INDEX_MAX) {
        return Err(format!(
            "a status of the adaptor has the index {index} (hint: count entries from 1, up to {INDEX_MAX})"
        ));
    }
    if terms.len() as u64 > last.unwrap_or(0) {
        let hint = "hint: `terms` are those of the entries up to `last`, and the first entry has the index 1";
        return Err(format!(
            "a status of the adaptor has {} terms, but its `last` is {} ({hint})",
            terms.len(),
            last.unwrap_or(0)
        ));
    }
    Ok(())
}

fn title(input: &Input<Opaque>) -> String {
    match input {
        Input::Tick => "timer".into(),
        Input::Written { .. } => "write is on disk".into(),
        Input::Connected { peer } => format!("connected with n{peer}"),
        Input::Disconnected { peer } => format!("disconnected from n{peer}"),
        Input::Receipt { peer, delivered } => {
            format!("receipt: n{peer} {} the message", if *delivered { "has" } else { "lacks" })
        }
        Input::Propose { command, .. } => format!("is asked to append {command}"),
        other => other.name().into(),
    }
}

fn describe(output: &Output) -> String {
    match output {
        Output::Send(sent) => format!("sends {} to n{}", sent.kind, sent.to),
        Output::Write { .. } => "writes".into(),
        Output::Apply(command) => format!("{APPLIES}{command}"),
        Output::Restore(commands) if commands.len() <= 8 => format!("{RESTORES}{commands:?}"),
        Output::Restore(commands) => format!("{RESTORES}{} commands", commands.len()),
        Output::Answer(request, Answer::Ok(length)) => format!("answers {request}: length {length}"),
        Output::Answer(request, Answer::Fail) => format!("refuses {request}"),
        Output::Answer(request, Answer::Unknown) => format!("answers {request}: unknown"),
    }
}
