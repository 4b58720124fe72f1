//! The workloads that a description defines in `[workloads.NAME]`.
//!
//! | module | content |
//! |---|---|
//! | `generator` | draws the operations of one client, and remembers results |
//! | `requests` | the placeholders of an operation, and what its result means |
//! | `rules` | judges a history by the expressions in `rules` |
//!
//! Such an operation has one step, which says only its key and whether it writes. Its name may be that of a built-in operation, so it
//! needs a client that knows its workload.

mod generator;
pub(super) mod requests;
mod rules;

use std::sync::Arc;

use rafture_checker::models::ModelKind;

use super::clients::inferred_leader::Accepting;
pub use super::file::workload::Program;
use super::file::workload::{Action, WorkloadDescription};
use super::plan::{Clients, Plan};
use super::system::Described;
use crate::operation::{Completion, Operation};
use crate::service::is_service;
use crate::systems::{Client, Layout, Route};
use crate::workload::{self, Chooser, Generator, Workload};
pub(super) use generator::{OF_DRAW, OF_RESULT, is_drawn_first};
pub(super) use rules::OF_RULE;
pub use rules::Ruling;

/// One workload of a description.
#[derive(Clone)]
pub struct OwnWorkload {
    plan: Arc<Plan>,
    /// Its place among the workloads of the file.
    number: usize,
    accepting: Accepting,
}

/// The model of such a workload.
#[derive(Debug, Clone, Copy)]
pub enum OwnModel<'a> {
    /// One that `rafture check --model` knows by its name.
    BuiltIn(ModelKind),
    /// One of the user.
    Program(&'a Program),
}

impl Described {
    /// The workloads that it defines, in the order of its file.
    pub fn workloads(&self) -> Vec<OwnWorkload> {
        let workload = |number| OwnWorkload {
            plan: Arc::clone(&self.plan),
            number,
            accepting: self.health.accepting.clone(),
        };
        (0..self.plan.file.workloads.0.len()).map(workload).collect()
    }

    /// Whether it also has built-in workloads.
    pub fn has_built_in_workloads(&self) -> bool {
        crate::systems::supported_workloads(self).len() > self.plan.file.workloads.0.len()
    }

    /// Whether a built-in workload may run without being asked for by name. Beside own workloads, the description must offer it: a request
    /// of theirs may mean something else, and a client process may know nothing but them.
    pub(in crate::systems) fn offers(&self, built_in: &dyn Workload) -> bool {
        let (file, clients) = (&self.plan.file, &self.plan.clients);
        let is_own = |f: &&str| file.workloads.0.iter().any(|(_, own)| own.action(f).is_some());
        let is_usual = file.flags.split([' ', ',', '=']).any(|word| word == built_in.name());
        file.workloads.0.is_empty()
            || is_usual
            || match clients {
                Clients::Http(_) => !built_in.operations().iter().any(is_own),
                Clients::Exec { operations, .. } => operations.is_some(),
                Clients::Resp(_) | Clients::BuiltIn(_) => true,
            }
    }
}

impl OwnWorkload {
    fn described(&self) -> &WorkloadDescription {
        &self.plan.file.workloads.0[self.number].1
    }

    fn actions(&self) -> impl Iterator<Item = (&str, &Action)> + Clone {
        self.described().operations.0.iter().map(|(name, action)| (&**name, action))
    }

    /// The kind of an operation that this workload has drawn.
    pub(super) fn action(&self, operation: &Operation) -> &Action {
        self.described().action(&operation.f).expect("the workload has drawn it")
    }

    /// What `model` names.
    pub fn own_model(&self) -> Option<OwnModel<'_>> {
        let model = self.described().model.as_ref()?;
        Some(model.built_in().map_or(OwnModel::Program(model), OwnModel::BuiltIn))
    }

    /// Whether nothing else judges it. Then the history can be checked while it grows.
    pub fn has_only_built_in_model(&self) -> bool {
        let is_alone = self.check().is_none() && !self.has_rules();
        is_alone && matches!(self.own_model(), Some(OwnModel::BuiltIn(_)))
    }

    /// Whether it has `rules`.
    pub fn has_rules(&self) -> bool {
        !self.described().rules.0.is_empty()
    }

    /// The program that reads the whole history.
    pub fn check(&self) -> Option<&Program> {
        self.described().check.as_ref()
    }

    /// All that judges it, in a few words.
    pub fn judges(&self) -> String {
        let WorkloadDescription { rules, model, check, .. } = self.described();
        let programs = model.iter().chain(check).map(|program| &*program.name);
        Vec::from_iter(programs.chain(rules.0.iter().map(|(name, _)| &**name))).join(", ")
    }

    /// The operations that change nothing.
    pub fn reads(&self) -> Vec<&str> {
        self.actions().filter(|(_, action)| !action.writes).map(|(name, _)| name).collect()
    }

    /// Whether its load has an operation that changes something.
    pub fn has_writes(&self) -> bool {
        self.actions().any(|(_, action)| action.writes && !action.is_final)
    }

    /// Whether its operations follow from earlier ones. A client that an outage has added would then rest with a lock in its hands.
    pub(crate) fn has_sequences(&self) -> bool {
        self.actions().any(|(_, action)| !action.keep.is_empty())
    }

    pub(in crate::systems) fn client(&self, layout: Arc<Layout>, route: Route) -> Box<dyn Client> {
        let (file, size) = (&self.plan.file, layout.nodes.len());
        let among = |nodes, seen: &Accepting| {
            super::clients::new(&self.plan, Arc::clone(&layout), (nodes, route), seen, Some(self))
        };
        let own = file
            .named_kinds()
            .filter(|kind| self.actions().any(|(_, action)| action.kind.as_deref() == Some(kind.name)));
        // The leader is inferred only from the answers of the nodes for clients.
        let of_kinds = own.map(|kind| {
            (kind.name.into(), among(file.nodes_of(kind.number, size).collect(), &Accepting::default()))
        });
        let (client, of_kinds) = (among(file.client_nodes(size), &self.accepting), of_kinds.collect());
        Box::new(requests::OwnClient { client, of_kinds, workload: self.clone() })
    }

    /// Notes that an expression of an operation has no value. That ends the run, and no further operation is sent.
    fn note_mistake(&self, f: &str, key: &str, error: &str) {
        let place = format!("workloads.{}.operations.{f}.{key}", self.name());
        self.plan
            .mistake
            .get_or_init(|| format!("`{place}` is wrong: {error} (hint: see docs/own-workload.md)"));
    }
}

impl Workload for OwnWorkload {
    fn name(&self) -> &str {
        &self.plan.file.workloads.0[self.number].0
    }

    fn summary(&self) -> &'static str {
        "operations that a description defines"
    }

    /// Without a built-in model it is `echo`, which says nothing about stored values.
    fn model(&self) -> ModelKind {
        self.described().model.as_ref().and_then(Program::built_in).unwrap_or(ModelKind::Echo)
    }

    fn operations(&self) -> Vec<&str> {
        self.actions().map(|(name, _)| name).collect()
    }

    fn generator(&self, chooser: Chooser) -> Box<dyn Generator> {
        Box::new(generator::OwnGenerator::new(self.clone(), chooser))
    }

    fn last(&self, keys: Vec<String>) -> Vec<Operation> {
        let finals = || self.actions().filter(|(_, action)| action.is_final);
        let of_key = |key| finals().map(move |(f, action)| generator::last_operation(self, f, action, key));
        keys.iter().flat_map(|key| of_key(key)).collect()
    }

    fn is_done(&self, completion: &Completion) -> bool {
        is_service(completion)
    }

    fn as_own(&self) -> Option<&OwnWorkload> {
        Some(self)
    }
}

/// Whether a built-in workload has this name.
pub(super) fn is_taken(name: &str) -> bool {
    workload::named(name).is_ok()
}
