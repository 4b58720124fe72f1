//! The interface as the simulator sees it: without the types of a library, so that the simulator is compiled once.
//!
//! Authors of adaptors do not need this module.

use std::any::Any;
use std::borrow::Cow;
use std::rc::Rc;

use crate::{
    Adaptor, Answer, Crash, Description, Failure, Input, Micros, NodeId, Start, Status, Step, catch,
};

/// A message or a write. Only the adaptor knows its type.
pub type Opaque = Rc<dyn Any>;

/// Where and when a step happens. The fields are those of [`Step`].
#[derive(Debug, Clone, Copy)]
pub struct Moment {
    /// The node.
    pub node: NodeId,
    /// Its clock.
    pub now: Micros,
    /// A random number.
    pub random: u32,
}

/// What a node has reported. The simulator takes the outputs after each step, and the rest stays.
#[derive(Debug, Default)]
pub struct Report {
    /// What the node did, in order.
    pub outputs: Vec<Output>,
    /// Its status.
    pub status: Status,
    /// When it wants its next tick, by its own clock.
    pub deadline: Option<Micros>,
    /// Whether messages need their text.
    pub is_verbose: bool,
}

/// One call of a method of [`Step`].
#[derive(Debug)]
pub enum Output {
    /// A message.
    Send(Sent),
    /// A write.
    Write {
        /// Its content.
        data: Opaque,
        /// Whether it is on disk at once.
        is_sync: bool,
        /// Whether earlier writes are gone when it is on disk.
        replaces: bool,
    },
    /// A command was appended to the list.
    Apply(u64),
    /// The list was replaced.
    Restore(Vec<u64>),
    /// The answer to the request with this number.
    Answer(u64, Answer),
}

/// A message that a node has sent.
#[derive(Debug, Clone)]
pub struct Sent {
    /// The receiver.
    pub to: NodeId,
    /// The content.
    pub message: Opaque,
    /// Its kind.
    pub kind: Cow<'static, str>,
    /// Its term.
    pub term: Option<u64>,
    /// Its text, in a verbose run.
    pub text: Option<Rc<str>>,
    /// Whether the sender wants to know its fate.
    pub wants_receipt: bool,
}

/// Why a call gave no result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stop {
    /// The library has panicked or returned an error. That is a finding.
    Failed(String),
    /// The adaptor does not follow the protocol. That says nothing about the library.
    Broken(String),
}

/// All nodes of a run. The methods are those of [`Adaptor`], and each fails with a [`Stop`].
#[expect(clippy::missing_errors_doc, reason = "the line above covers all methods")]
pub trait Nodes {
    /// See [`Adaptor::describe`].
    fn describe(&mut self) -> Result<Description, Stop>;
    /// Drops all nodes, and begins a new run.
    fn reset(&mut self) -> Result<(), Stop>;
    /// See [`Adaptor::start`].
    fn start(&mut self, at: Moment, start: &Start, saved: &[Opaque], report: &mut Report)
    -> Result<(), Stop>;
    /// See [`Adaptor::step`].
    fn step(&mut self, at: Moment, input: Input<Opaque>, report: &mut Report) -> Result<(), Stop>;
    /// See [`Adaptor::crash`].
    fn crash(&mut self, at: Moment, power_loss: bool) -> Result<(), Stop>;
    /// The further abilities of an adaptor that is a program.
    fn program(&mut self) -> Option<&mut dyn Program> {
        None
    }
}

/// What the protocol has beyond [`Adaptor`].
pub trait Program {
    /// The notes of the last reply.
    fn take_notes(&mut self) -> Vec<String>;
    /// Whether later requests say that the faults have ended.
    fn set_healed(&mut self, is_healed: bool);
    /// Asks where the threads of a node wait. The answer comes as notes, and a deadlock is a failure.
    fn stacks(&mut self, at: Moment) -> Result<(), Stop>;
    /// Whether the process has ended at the last request.
    fn has_died(&self) -> bool;
}

/// The nodes of an adaptor in this process.
pub struct Host<A: Adaptor> {
    /// By their numbers. They are dropped before the adaptor.
    nodes: Vec<Option<A::Node>>,
    adaptor: A,
}

impl<A: Adaptor> Host<A> {
    /// A host without nodes.
    pub fn new(adaptor: A) -> Host<A> {
        Host { nodes: Vec::new(), adaptor }
    }

    /// The adaptor.
    pub fn adaptor(&self) -> &A {
        &self.adaptor
    }
}

fn guarded<T>(call: impl FnOnce() -> Result<T, Failure>) -> Result<T, Stop> {
    catch(|_| true, call).and_then(|result| result.map_err(|error| error.to_string())).map_err(Stop::Failed)
}

fn typed<T: Clone + 'static>(value: Opaque) -> T {
    Rc::unwrap_or_clone(value.downcast().expect("the simulator returns what the adaptor gave it"))
}

fn not_running(node: NodeId) -> Stop {
    Stop::Broken(format!("node {node} is not running"))
}

impl<A: Adaptor> Nodes for Host<A> {
    fn describe(&mut self) -> Result<Description, Stop> {
        guarded(|| Ok(self.adaptor.describe()))
    }

    fn reset(&mut self) -> Result<(), Stop> {
        // A node that has panicked may panic again when it is dropped. That was reported in its own run.
        for node in self.nodes.drain(..) {
            let _ = catch(|_| true, || drop(node));
        }
        guarded(|| {
            self.adaptor.reset();
            Ok(())
        })
    }

    fn start(
        &mut self,
        at: Moment,
        start: &Start,
        saved: &[Opaque],
        report: &mut Report,
    ) -> Result<(), Stop> {
        let saved = saved.iter().cloned().map(typed).collect();
        let node = guarded(|| self.adaptor.start(start, saved, &mut Step::new(at, report)))?;
        self.nodes.resize_with(self.nodes.len().max(at.node as usize + 1), || None);
        self.nodes[at.node as usize] = Some(node);
        Ok(())
    }

    fn step(&mut self, at: Moment, input: Input<Opaque>, report: &mut Report) -> Result<(), Stop> {
        let node = self.nodes.get_mut(at.node as usize).and_then(Option::as_mut);
        let (node, input) = (node.ok_or_else(|| not_running(at.node))?, input.map(typed));
        guarded(|| self.adaptor.step(node, input, &mut Step::new(at, report)))
    }

    fn crash(&mut self, at: Moment, power_loss: bool) -> Result<(), Stop> {
        let node = self.nodes.get_mut(at.node as usize).and_then(Option::take);
        let node = node.ok_or_else(|| not_running(at.node))?;
        guarded(|| {
            self.adaptor.crash(node, Crash { node: at.node, power_loss, random: at.random });
            Ok(())
        })
    }
}
