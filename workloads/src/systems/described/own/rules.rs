//! Judges a history by the expressions in `[workloads.NAME.rules]`. Only successful operations count.

use std::collections::{BTreeSet, HashMap};

use rafture_checker::counterexample::{Counterexample, ShownOperation, shortened};
use rafture_checker::history::{Datum, History, Operation, Outcome};
use rafture_checker::sorting::SharedSort;
use serde_json::Value;

use super::OwnWorkload;
use crate::decimal::{Decimal, EXACT_DIGITS};
use crate::systems::described::file::expression::{self, Expression, Variables};
use crate::systems::described::file::workload::Rule;

/// The variables of a rule.
pub(in crate::systems::described) const OF_RULE: [&str; 4] = ["f", "key", "value", "result"];

/// What one rule says about a history.
#[derive(Debug)]
pub enum Ruling {
    /// It has applied to some operations, and all keep it.
    Kept,
    /// Its first violation.
    Broken(Box<Counterexample>),
    /// It has applied to no operation, or to no two that it could compare. The sentence says so.
    Unused(String),
    /// One of its expressions has no value. The sentence says where.
    Wrong(String),
}

/// A value in a sentence.
pub(super) fn shown(value: &Value) -> String {
    format!("`{}`", shortened(value.to_string()))
}

impl OwnWorkload {
    /// One for each rule.
    pub fn rulings(&self, history: &History) -> Vec<Ruling> {
        let rulings = self.described().rules.0.iter().map(|(name, rule)| {
            let judge = Judge { name, rule, history };
            let ruling = match (&rule.always, rule.grows.as_ref().or(rule.never_falls.as_ref())) {
                (Some(condition), _) => judge.always(condition),
                (None, number) => judge.in_order(number.expect("the plan has checked it")),
            };
            ruling.unwrap_or_else(Ruling::Wrong)
        });
        rulings.collect()
    }
}

struct Judge<'a> {
    name: &'a str,
    rule: &'a Rule,
    history: &'a History,
}

impl<'a> Judge<'a> {
    /// The operations to which the rule applies, each with what `evaluate` makes of its variables.
    fn applied<T>(
        &self,
        evaluate: impl Fn(&Variables) -> Result<T, String>,
    ) -> impl Iterator<Item = Result<(&'a Operation, T), String>> {
        let Judge { name, rule, history } = *self;
        let is_named = move |one: &&Operation| rule.of.0.iter().any(|f| f == history.f(one));
        let named = history.operations.iter().filter(|one| one.outcome == Outcome::Ok).filter(is_named);
        named.filter_map(move |one| {
            let [key, value, result] =
                [one.key, one.argument, one.result].map(|part| history.values.to_json(part));
            let values = [history.f(one).into(), key, value, result];
            let variables = Variables::new(OF_RULE.map(str::to_owned).into_iter().zip(values));
            let applies = rule.condition.as_ref().map_or(Ok(true), |condition| condition.truth(&variables));
            let found = applies.and_then(|applies| applies.then(|| evaluate(&variables)).transpose());
            let wrong = |error| {
                format!(
                    "the rule `{name}` cannot judge `{}`: {error}",
                    ShownOperation::of(history, one).label
                )
            };
            Some(found.map_err(wrong).transpose()?.map(|found| (one, found)))
        })
    }

    fn always(&self, condition: &Expression) -> Result<Ruling, String> {
        let mut ruling = Ruling::Unused(format!("the rule `{}` has applied to no operation", self.name));
        let mut judged = self.applied(|variables| condition.truth(variables));
        while let Some((operation, holds)) = judged.next().transpose()? {
            if !holds {
                let later = Vec::from_iter(judged.flatten());
                let (first, more) = (self.told(operation), self.further(&later));
                let sentence = format!("{first}, but `{condition}` does not hold for it{more}");
                return Ok(Ruling::Broken(self.failure(&[operation], sentence).into()));
            }
            ruling = Ruling::Kept;
        }
        Ok(ruling)
    }

    /// `. Later answers break it too: 12 of 30, from n1, n3, until 2.950 s`. `later` says for each whether it keeps the rule.
    fn further(&self, later: &[(&Operation, bool)]) -> String {
        let wrong = || later.iter().filter(|(_, holds)| !holds).map(|(one, _)| *one);
        if wrong().next().is_none() {
            return String::new();
        }
        let nodes = BTreeSet::from_iter(wrong().filter_map(|one| self.history.node(one)));
        let nodes = (!nodes.is_empty()).then(|| format!(", from {}", Vec::from_iter(nodes).join(", ")));
        let until_ns = wrong().filter_map(Operation::completed_ns).max().filter(|_| self.history.has_times());
        format!(
            ". Later answers break it too: {} of {}{}{}",
            wrong().count(),
            later.len(),
            nodes.unwrap_or_default(),
            until_ns.map(|ns| format!(", until {:.3} s", (ns / 1_000_000) as f64 / 1e3)).unwrap_or_default()
        )
    }

    /// Compares each number with the greatest one of the operations that had ended before it began.
    fn in_order(&self, number: &Expression) -> Result<Ruling, String> {
        let evaluate = |variables: &Variables| match number.value(variables)? {
            Value::Null => Ok(None),
            found => {
                Rank::of(&found).map(Some).map_err(|why| format!("`{number}` is {}, {why}", shown(&found)))
            }
        };
        let begun = self.applied(evaluate).collect::<Result<Vec<_>, String>>()?;
        let mut ended = Vec::from_iter(begun.iter().filter_map(|(one, found)| Some((*one, found.as_ref()?))));
        ended.order_by_key(|(one, _)| one.completed_at());
        let (mut ended, mut greatest) = (ended.into_iter().peekable(), HashMap::new());
        let object = |one: &Operation| if self.rule.across_keys { Datum::NULL } else { one.key };
        let mut ruling =
            Ruling::Unused(format!("the rule `{}` has found no two operations to compare", self.name));
        for (later, found) in &begun {
            while let Some(next) = ended.next_if(|(one, _)| one.completed_at() < Some(later.invoked_at)) {
                let known = greatest.entry(object(next.0)).or_insert(next);
                *known = if next.1.parts >= known.1.parts { next } else { *known };
            }
            let Some(&(earlier, bound)) = greatest.get(&object(later)) else { continue };
            // Nothing is less than every number, so a value that is lost has fallen.
            let order = found.as_ref().map(|found| &found.parts).cmp(&Some(&bound.parts));
            if order.is_lt() || order.is_eq() && self.rule.grows.is_some() {
                let found = found.as_ref().map_or("none", |found| &found.text);
                let bound = &bound.text;
                let demand = if self.rule.grows.is_some() { "must grow" } else { "must not fall" };
                let (first, second) = (self.told(earlier), self.told(later));
                let sentence = format!(
                    "`{number}` {demand}, but it went from {bound} to {found}: {first}. After that, {second}"
                );
                return Ok(Ruling::Broken(self.failure(&[earlier, later], sentence).into()));
            }
            ruling = Ruling::Kept;
        }
        Ok(ruling)
    }

    /// ``client 3 completed `take → 7` on k1 at 1.204 s``.
    fn told(&self, operation: &Operation) -> String {
        let ShownOperation { process, label, completed_ns, .. } = ShownOperation::of(self.history, operation);
        let key =
            self.history.values.as_text(operation.key).map(|key| format!(" on {key}")).unwrap_or_default();
        let time = completed_ns
            .filter(|_| self.history.has_times())
            .map(|ns| format!(" at {:.3} s", (ns / 1_000_000) as f64 / 1e3));
        format!("{} completed `{label}`{key}{}", process.client(), time.unwrap_or_default())
    }

    fn failure(&self, operations: &[&Operation], sentence: String) -> Counterexample {
        Counterexample::named(self.name, sentence, self.history, operations)
    }
}

/// What `grows` and `never-falls` compare: a number, or a list of numbers whose first counts most.
struct Rank {
    parts: Vec<Decimal>,
    text: String,
}

impl Rank {
    fn of(value: &Value) -> Result<Rank, &'static str> {
        let part = |part: &Value| match (Decimal::of_json(part), part.as_str()) {
            (None, _) => {
                Err("and no number (hint: give a number, or a list such as `[result.term, result.index]`)")
            }
            // `5.10` may come before `5.9` or after it. A long fraction is that of a timestamp.
            (_, Some(text)) if text.contains('.') && text.len() <= EXACT_DIGITS => {
                Err("which may be a fraction or a pair (hint: add `| float`, or `| split('.')`)")
            }
            (Some(number), _) => Ok(number),
        };
        let parts = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
        Ok(Rank {
            parts: parts.iter().map(part).collect::<Result<_, _>>()?,
            text: shortened(expression::shown(value)),
        })
    }
}
