//! A workload as data. All built-in workloads have this form.

use std::time::Duration;

use rafture_checker::models::ModelKind;

use super::{Chooser, Generator, Workload};
use crate::operation::{Completion, Operation};

/// How long eventually consistent replicas have to agree, as in Maelstrom.
const CONVERGENCE_TIME: Duration = Duration::from_secs(10);
/// Reads after that time, for the simulator, whose clients share them. A real run sends one to each node.
const CONVERGED_READS: usize = 20;

/// Each field is the answer to the method of [`Workload`] with the same name.
pub(super) struct Definition {
    pub(super) name: &'static str,
    pub(super) summary: &'static str,
    pub(super) model: ModelKind,
    pub(super) operations: &'static [&'static str],
    pub(super) generator: Box<MakeGenerator>,
    pub(super) ending: Ending,
}

type MakeGenerator = dyn Fn(Chooser) -> Box<dyn Generator> + Send + Sync;

/// The last operations of a run: [`Workload::last`], [`Workload::quiet_time`], [`Workload::is_done`] and [`Workload::follow_up`].
pub(super) struct Ending {
    pub(super) last: Box<dyn Fn(Vec<String>) -> Vec<Operation> + Send + Sync>,
    pub(super) quiet_time: Duration,
    pub(super) is_done: fn(&Completion) -> bool,
    pub(super) follow_up: Box<FollowUp>,
}

type FollowUp = dyn Fn(&Operation, &Completion) -> Option<(Operation, Duration)> + Send + Sync;

impl Ending {
    /// The operations that `last` makes from all keys of the run. Each must succeed.
    pub(super) fn with(last: impl Fn(Vec<String>) -> Vec<Operation> + Send + Sync + 'static) -> Ending {
        let is_done = |completion: &Completion| matches!(completion, Completion::Ok(_));
        Ending { last: Box::new(last), quiet_time: Duration::ZERO, is_done, follow_up: Box::new(|_, _| None) }
    }

    pub(super) fn none() -> Ending {
        Ending::with(|_| Vec::new())
    }

    pub(super) fn for_each_key(operation: fn(String) -> Operation) -> Ending {
        Ending::with(move |keys| keys.into_iter().map(operation).collect())
    }

    /// Reads of one object, after its replicas have had time to agree.
    pub(super) fn converged(read: Operation) -> Ending {
        Ending { quiet_time: CONVERGENCE_TIME, ..Ending::with(move |_| vec![read.clone(); CONVERGED_READS]) }
    }
}

/// Generators that ignore the outcomes of their operations.
pub(super) fn stateless(
    next: impl Fn(&mut Chooser) -> Operation + Clone + Send + Sync + 'static,
) -> Box<MakeGenerator> {
    Box::new(move |choose| Box::new(Stateless { choose, next: next.clone() }))
}

struct Stateless<F> {
    choose: Chooser,
    next: F,
}

impl<F: Fn(&mut Chooser) -> Operation + Send> Generator for Stateless<F> {
    fn next(&mut self) -> Operation {
        (self.next)(&mut self.choose)
    }
}

impl Workload for Definition {
    fn name(&self) -> &str {
        self.name
    }

    fn summary(&self) -> &'static str {
        self.summary
    }

    fn model(&self) -> ModelKind {
        self.model
    }

    fn operations(&self) -> Vec<&str> {
        self.operations.to_vec()
    }

    fn generator(&self, chooser: Chooser) -> Box<dyn Generator> {
        (self.generator)(chooser)
    }

    fn last(&self, keys: Vec<String>) -> Vec<Operation> {
        (self.ending.last)(keys)
    }

    fn quiet_time(&self) -> Duration {
        self.ending.quiet_time
    }

    fn is_done(&self, completion: &Completion) -> bool {
        (self.ending.is_done)(completion)
    }

    fn follow_up(&self, operation: &Operation, completion: &Completion) -> Option<(Operation, Duration)> {
        (self.ending.follow_up)(operation, completion)
    }
}
