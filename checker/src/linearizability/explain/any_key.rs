//! A key without the type of its model.
//!
//! Explaining a violation takes much code, but spends its time in the searches. With this type, that code is compiled once, and not once for each model.

use super::orders::{self, Longest};
use super::shrink::Subset;
use crate::anomaly::Anomaly;
use crate::describe::Describer;
use crate::history::{Datum, History, Operation};
use crate::linearizability::keys::Key;
use crate::linearizability::search::{Bounds, SearchEnd, search};
use crate::models::{Access, ElementEffect, Model, TextEffect};
use crate::monitors::{CounterCall, Decision, Timed};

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
    fn avoids(&self, at: usize) -> Option<u32>;
    fn makes(&self, at: usize) -> Option<u32>;
    fn element_effect(&self, at: usize) -> ElementEffect;
    fn text_effect(&self, at: usize) -> Option<TextEffect>;
    fn accesses(&self, at: usize) -> Option<Vec<Access>>;
    fn counter_call(&self, at: usize) -> Option<CounterCall>;
    fn number_range(&self) -> (i64, i64);
    fn shown_initial(&self) -> String;
    /// The calls of a subset. With `hides_values`, they are as if only the values of the subset had ever existed.
    fn part(&self, subset: &Subset, hides_values: bool) -> Box<dyn Part + '_>;
}

/// Some calls of a key, as a history of their own. A *place* is an index into these calls.
pub(super) trait Part {
    /// See [`Model::decide`].
    fn decide(&self) -> Option<Decision>;
    fn search(&self, bounds: &Bounds<'_>) -> (SearchEnd, u64);
    fn element_effect(&self, place: usize) -> ElementEffect;
    /// Whether the call at this place differs from the call `at` of the key.
    fn differs(&self, place: usize, at: usize) -> bool;
    /// The longest valid orders, with their states as text. Each comes with the [`Model::refusal`] of the key's call `culprit` at its end.
    fn longest_orders(&self, culprit: usize) -> Vec<ShownOrder>;
}

pub(super) type ShownOrder = (Longest<String>, Option<Anomaly>);

struct PartOf<'k, 'h, M: Model> {
    key: &'k Key<'h, M>,
    timed: Vec<Timed<M::Call>>,
}

impl<M: Model> Calls for Key<'_, M> {
    fn is_read(&self, at: usize) -> bool {
        self.model.is_read(&self.timed[at].call)
    }

    fn needs(&self, at: usize) -> Option<u32> {
        self.model.needs(&self.timed[at].call)
    }

    fn avoids(&self, at: usize) -> Option<u32> {
        self.model.avoids(&self.timed[at].call)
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

    fn counter_call(&self, at: usize) -> Option<CounterCall> {
        self.model.counter_call(&self.timed[at].call)
    }

    fn number_range(&self) -> (i64, i64) {
        self.model.number_range()
    }

    fn shown_initial(&self) -> String {
        self.model.show(self.history, &self.model.initial())
    }

    fn part(&self, subset: &Subset, hides_values: bool) -> Box<dyn Part + '_> {
        let is_gone = |value: Datum| subset.values.binary_search(&value).is_err();
        let call = |&at: &usize| {
            let timed = &self.timed[at];
            let call = match hides_values {
                true => self.model.without_elements(&timed.call, &is_gone),
                false => timed.call.clone(),
            };
            Timed { completed: timed.completed.filter(|&at| at <= subset.end), ..timed.with(call) }
        };
        Box::new(PartOf { key: self, timed: subset.kept.iter().map(call).collect() })
    }
}

impl<M: Model> Part for PartOf<'_, '_, M> {
    fn decide(&self) -> Option<Decision> {
        Some(self.key.model.decide(&self.timed)?.1)
    }

    fn search(&self, bounds: &Bounds<'_>) -> (SearchEnd, u64) {
        search(&self.key.model, &self.timed, bounds)
    }

    fn element_effect(&self, place: usize) -> ElementEffect {
        self.key.model.element_effect(&self.timed[place].call)
    }

    fn differs(&self, place: usize, at: usize) -> bool {
        self.timed[place].call != self.key.timed[at].call
    }

    fn longest_orders(&self, culprit: usize) -> Vec<ShownOrder> {
        let Key { model, history, timed, .. } = self.key;
        let (initial, mut shown) = (model.initial(), Vec::new());
        for order in orders::longest(model, &self.timed) {
            let refusal = model.refusal(order.end(&initial), &timed[culprit].call);
            shown.push((order.shown(&|state| model.show(history, state)), refusal));
        }
        shown
    }
}
