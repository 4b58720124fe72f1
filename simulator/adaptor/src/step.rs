//! What a node does in one step. The order counts: a crash in the middle of a step keeps only the first outputs.

use std::marker::PhantomData;
use std::rc::Rc;

use crate::host::{Moment, Output, Report, Sent};
use crate::{Adaptor, Micros, NodeId, Status};

/// One step of one node: when it happens, and where its outputs go.
pub struct Step<'a, A> {
    /// The node.
    pub node: NodeId,
    /// The monotonic clock of the node. Clocks of different nodes differ.
    pub now: Micros,
    /// A new random number in each step, for election timeouts.
    pub random: u32,
    report: &'a mut Report,
    adaptor: PhantomData<A>,
}

/// The answer to a proposal or a read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Answer {
    /// It is done, and the list had this length then.
    Ok(u64),
    /// It is refused, and certainly never takes effect.
    Fail,
    /// It may still take effect.
    Unknown,
}

impl<'a, A: Adaptor> Step<'a, A> {
    pub(crate) fn new(Moment { node, now, random }: Moment, report: &'a mut Report) -> Step<'a, A> {
        Step { node, now, random, report, adaptor: PhantomData }
    }

    /// Sends a message.
    pub fn send(&mut self, to: NodeId, message: A::Message) {
        self.add_message(to, message, false);
    }

    /// Sends a message, such as a snapshot. An [`Input::Receipt`](crate::Input::Receipt) says later whether it has arrived.
    pub fn send_with_receipt(&mut self, to: NodeId, message: A::Message) {
        self.add_message(to, message, true);
    }

    fn add_message(&mut self, to: NodeId, message: A::Message, wants_receipt: bool) {
        let (kind, term) = A::label(&message);
        let text = self.report.is_verbose.then(|| format!("{message:?}").into());
        let message = Rc::new(message);
        self.report.outputs.push(Output::Send(Sent {
            to,
            message,
            kind: kind.into(),
            term,
            text,
            wants_receipt,
        }));
    }

    /// Begins a write. An [`Input::Written`](crate::Input::Written) says when it is on disk. A crash before that may lose it.
    pub fn write(&mut self, data: A::Write) {
        self.report.outputs.push(Output::Write { data: Rc::new(data), is_sync: false, replaces: false });
    }

    /// A write that is on disk before the next output takes effect. It gets no `Written`.
    pub fn write_sync(&mut self, data: A::Write) {
        self.report.outputs.push(Output::Write { data: Rc::new(data), is_sync: true, replaces: false });
    }

    /// Like [`Step::write_sync`], but it replaces all earlier writes at once.
    pub fn replace_sync(&mut self, data: A::Write) {
        self.report.outputs.push(Output::Write { data: Rc::new(data), is_sync: true, replaces: true });
    }

    /// The state machine has appended this command to its list.
    pub fn apply(&mut self, command: u64) {
        self.report.outputs.push(Output::Apply(command));
    }

    /// The state machine has taken this list from a snapshot. After each start, the list is empty until then.
    pub fn restore(&mut self, commands: Vec<u64>) {
        self.report.outputs.push(Output::Restore(commands));
    }

    /// Answers a proposal or a read.
    pub fn answer(&mut self, request: u64, answer: Answer) {
        self.report.outputs.push(Output::Answer(request, answer));
    }

    /// Asks for an [`Input::Tick`](crate::Input::Tick) when the clock of the node shows this time. It replaces an earlier deadline.
    pub fn deadline(&mut self, at: Micros) {
        self.report.deadline = Some(at);
    }

    /// The status of the node, to be brought up to date. It is empty at each start, and kept from step to step.
    pub fn status(&mut self) -> &mut Status {
        &mut self.report.status
    }
}
