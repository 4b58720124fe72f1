//! A key without the type of its model.
//!
//! Naming an anomaly takes much code and little time. With this type, that code is compiled once, and not once for each model.

use crate::describe::Describer;
use crate::history::{Datum, History, Operation};
use crate::linearizability::keys::Key;
use crate::models::{Access, ElementEffect, Model, TextEffect};
use crate::monitors::Timed;

/// See [`Key`].
pub(super) struct AnyKey<'k, 'h> {
    pub(super) history: &'h History,
    pub(super) name: Datum,
    places: &'k [u32],
    pub(super) timed: Vec<Timed<()>>,
    /// [`Model::number`] of the initial state.
    pub(super) initial: Option<u32>,
    pub(super) calls: &'k dyn Calls,
}

impl<'k, 'h> AnyKey<'k, 'h> {
    pub(super) fn of<M: Model>(key: &'k Key<'h, M>) -> AnyKey<'k, 'h> {
        let timed = key.timed.iter().map(|timed| timed.with(())).collect();
        let initial = key.model.number(&key.model.initial());
        AnyKey { history: key.history, name: key.name, places: &key.places, timed, initial, calls: key }
    }

    pub(super) fn operation(&self, at: usize) -> &'h Operation {
        &self.history.operations[self.places[at] as usize]
    }

    /// Describes operations. Those at these indices decide the precision of times.
    pub(super) fn describer(&self, at: &[usize]) -> Describer<'h> {
        Describer::of(self.history, at.iter().map(|&at| self.operation(at)))
    }
}

/// The methods of [`Model`] with the same names, for the call at an index of a key.
pub(super) trait Calls {
    fn is_read(&self, at: usize) -> bool;
    fn needs(&self, at: usize) -> Option<u32>;
    fn makes(&self, at: usize) -> Option<u32>;
    fn element_effect(&self, at: usize) -> ElementEffect;
    fn text_effect(&self, at: usize) -> Option<TextEffect>;
    fn accesses(&self, at: usize) -> Option<Vec<Access>>;
}

impl<M: Model> Calls for Key<'_, M> {
    fn is_read(&self, at: usize) -> bool {
        self.model.is_read(&self.timed[at].call)
    }

    fn needs(&self, at: usize) -> Option<u32> {
        self.model.needs(&self.timed[at].call)
    }

    fn makes(&self, at: usize) -> Option<u32> {
        self.model.makes(&self.timed[at].call)
    }

    fn element_effect(&self, at: usize) -> ElementEffect {
        self.model.element_effect(&self.timed[at].call)
    }

    fn text_effect(&self, at: usize) -> Option<TextEffect> {
        self.model.text_effect(&self.timed[at].call)
    }

    fn accesses(&self, at: usize) -> Option<Vec<Access>> {
        self.model.accesses(&self.timed[at].call)
    }
}
