//! Collects what the tasks of a node do, in order. Tasks outlive a step, so they cannot borrow it.

use std::cell::RefCell;
use std::rc::Rc;

use rafture_adaptor::{Answer, Failure, NodeId, Step};

use crate::OpenRaft;
use crate::calls::Message;
use crate::disk::Write;

pub enum Output {
    Send(NodeId, Message),
    SendWithReceipt(NodeId, Message),
    Write(Write),
    Apply(u64),
    Restore(Vec<u64>),
    Answer(u64, Answer),
    Failure(Failure),
}

#[derive(Clone, Default)]
pub struct Outbox(Rc<RefCell<Vec<Output>>>);

impl Outbox {
    pub fn push(&self, output: Output) {
        self.0.borrow_mut().push(output);
    }

    pub fn flush(&self, step: &mut Step<OpenRaft>) -> Result<(), Failure> {
        for output in self.0.borrow_mut().drain(..) {
            match output {
                Output::Send(to, message) => step.send(to, message),
                Output::SendWithReceipt(to, message) => step.send_with_receipt(to, message),
                Output::Write(write) => step.write(write),
                Output::Apply(command) => step.apply(command),
                Output::Restore(commands) => step.restore(commands),
                Output::Answer(request, answer) => step.answer(request, answer),
                Output::Failure(error) => return Err(error),
            }
        }
        Ok(())
    }
}
