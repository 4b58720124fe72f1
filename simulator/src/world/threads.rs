//! The feature `threads`: the adaptor may stall its threads until the faults end, and it can say where they wait.

use rafture_adaptor::host::Stop;

use super::{End, World};
use crate::excerpt::is_stuck;
use crate::node_set::{NodeSet, id};
use crate::switch::Switch;
use crate::violation::Violation;

/// The most stacks of one node.
const STACKS_MAX: usize = 40;

impl World<'_> {
    pub(crate) fn set_healed(&mut self, is_healed: bool) {
        if let Some(program) = self.adaptor.program().filter(|_| self.switches.has(Switch::Threads)) {
            program.set_healed(is_healed);
        }
    }

    /// The input as a part of signatures. A thread may do its work at any later input, and one bug would get many signatures.
    pub(super) fn input_in_signature<'a>(&self, input: &'a str) -> &'a str {
        if self.switches.has(Switch::Threads) && input != "start" { "" } else { input }
    }

    /// After a violation of liveness, where the threads of its nodes wait.
    pub(crate) fn stacks_if_stuck(&mut self) -> Vec<String> {
        match &self.end {
            Some(End::Violation(violation)) if is_stuck(violation) => self.stacks(violation.nodes),
            _ => Vec::new(),
        }
    }

    /// Where the threads of these nodes wait. A deadlock at any node is nearer to the cause, so it becomes the end of the run.
    pub(crate) fn stacks(&mut self, nodes: NodeSet) -> Vec<String> {
        let mut all = Vec::new();
        for node in self.running().iter() {
            let at = self.moment(node);
            let Some(program) = self.adaptor.program().filter(|_| self.switches.has(Switch::Threads)) else {
                break;
            };
            let result = program.stacks(at);
            let own = program
                .take_notes()
                .into_iter()
                .take(STACKS_MAX)
                .map(|stack| format!("n{}: {stack}", id(node)));
            match result {
                Ok(()) => all.extend(own.filter(|_| nodes.has(node))),
                Err(Stop::Failed(error)) => {
                    self.end = None;
                    self.report(Violation::failure(node, &error));
                    return own.collect();
                }
                Err(broken) => {
                    self.end = None;
                    self.accept(node, "stacks", Err(broken));
                    break;
                }
            }
        }
        all
    }
}
