//! Names anomalies of queues, stacks, sets and lists.

use super::{Explanation, LATE_NS, Suspects, gone, lost_write, times};
use crate::anomaly::Anomaly;
use crate::history::Datum;
use crate::models::ElementEffect;

/// The calls that insert or remove one value.
struct Uses {
    inserts: Vec<usize>,
    removes: Vec<usize>,
}

impl Suspects<'_, '_> {
    fn effect(&self, at: usize) -> ElementEffect {
        self.key.calls.element_effect(at)
    }

    fn uses(&self, value: Datum) -> Uses {
        let of = |effect: &ElementEffect| self.all().filter(|&at| self.effect(at) == *effect).collect();
        Uses { inserts: of(&ElementEffect::Insert(value)), removes: of(&ElementEffect::Remove(value)) }
    }

    /// The kept calls that insert a value.
    fn inserts(&self) -> impl Iterator<Item = (usize, Datum)> {
        self.kept().filter_map(|at| match self.effect(at) {
            ElementEffect::Insert(value) => Some((at, value)),
            _ => None,
        })
    }

    /// `None` if the object is not a collection, or if none of these anomalies explains the violation.
    pub(super) fn collection_anomaly(&self) -> Option<Explanation> {
        if matches!(self.key.history.f(self.key.operation(self.culprit)), "acquire" | "release") {
            return None;
        }
        match *self.culprit_effect.as_ref()? {
            ElementEffect::Remove(value) => self.wrong_remove(value),
            ElementEffect::Observe(_) if self.key.history.f(self.key.operation(self.culprit)) == "read" => {
                match self.effect(self.culprit) {
                    ElementEffect::Observe(observed) => self.wrong_read(&observed),
                    _ => None,
                }
            }
            ElementEffect::Observe(_) => self.wrong_empty(),
            ElementEffect::Insert(_) => self.wrong_order(),
            ElementEffect::RemoveUnknown | ElementEffect::Opaque => None,
        }
    }

    fn wrong_remove(&self, value: Datum) -> Option<Explanation> {
        let culprit = self.operation(self.culprit);
        let uses = self.uses(value);
        let Some(&first) = uses.inserts.first() else {
            let why = self.aborted(self.key.name, value);
            let why = why.unwrap_or_else(|| "no operation ever inserted this value".to_owned());
            return Some((Anomaly::PhantomElement, format!("{culprit}, but {why}")));
        };
        if self.precedes(self.culprit, first) {
            let insert = self.operation(first);
            let sentence = format!("{culprit}, but the value was inserted only later: {insert}");
            return Some((Anomaly::PhantomElement, sentence));
        }
        let removes = || uses.removes.iter().copied().filter(|&at| self.key.timed[at].completed.is_some());
        if removes().count() > uses.inserts.len() {
            let other = self.operation(removes().find(|&other| other != self.culprit)?);
            let sentence = format!("{culprit}, but the value was removed more often than inserted: {other}");
            return Some((Anomaly::DuplicatedElement, sentence));
        }
        self.wrong_order()
    }

    /// A value that should have been removed but never was, or values that were removed in the wrong order.
    fn wrong_order(&self) -> Option<Explanation> {
        let (culprit, own) = (self.operation(self.culprit), self.effect(self.culprit));
        let is_other =
            |&(at, value): &(usize, Datum)| at != self.culprit && ElementEffect::Remove(value) != own;
        let others = || self.inserts().filter(is_other);
        if let Some((insert, _)) = others().find(|&(_, value)| self.uses(value).removes.is_empty()) {
            let insert = self.operation(insert);
            let sentence = format!("{culprit}, but another value was next and was never removed: {insert}");
            return Some((Anomaly::LostElement, sentence));
        }
        let (insert, value) = others().next()?;
        let (insert, remove) = (self.operation(insert), self.operation(self.uses(value).removes[0]));
        let sentence =
            format!("{culprit}, but the values were removed in the wrong order: {insert}, and {remove}");
        Some((Anomaly::Reordered, sentence))
    }

    fn wrong_empty(&self) -> Option<Explanation> {
        let timed = &self.key.timed;
        let end = timed[self.culprit].deadline();
        let (insert, uses) = (self.inserts())
            .filter(|&(insert, _)| self.precedes(insert, self.culprit))
            .map(|(insert, value)| (insert, self.uses(value)))
            .find(|(_, uses)| uses.removes.iter().all(|&remove| timed[remove].invoked > end))?;
        let (culprit, insert) = (self.operation(self.culprit), self.operation(insert));
        Some(match uses.removes.first() {
            None => (Anomaly::LostElement, format!("{culprit}, but a value was never removed: {insert}")),
            Some(&remove) => {
                let remove = self.operation(remove);
                let sentence =
                    format!("{culprit}, but a value was removed only later: {insert}, and {remove}");
                (Anomaly::WrongEmpty, sentence)
            }
        })
    }

    fn wrong_read(&self, observed: &[Datum]) -> Option<Explanation> {
        let (timed, operation) = (&self.key.timed, self.key.operation(self.culprit));
        let when = self.describer.when(operation);
        let client = self.describer.client(operation);
        let read = |what: &str| format!("{client} read {what}{when}");
        for &value in self.values {
            let uses = self.uses(value);
            let shown = self.describer.value(value);
            let count = observed.iter().filter(|&&other| other == value).count();
            let is_later = |&insert: &usize| self.precedes(self.culprit, insert);
            if count > 0 && uses.inserts.first().is_none_or(is_later) {
                let why = self.aborted(self.key.name, value);
                let why = why.unwrap_or_else(|| "no operation had inserted it".to_owned());
                return Some((Anomaly::PhantomElement, format!("{}, but {why}", read(&shown))));
            }
            let is_set = uses
                .inserts
                .iter()
                .any(|&at| matches!(self.key.history.f(self.key.operation(at)), "add" | "write"));
            if count > 1 && is_set {
                let read = read(&format!("{shown} {}", times(count)));
                return Some((
                    Anomaly::DuplicatedElement,
                    format!("{read}, but a set contains each element once"),
                ));
            }
            if count > uses.inserts.len() {
                let read = read(&format!("{shown} {}", times(count)));
                return Some((Anomaly::DuplicatedElement, format!("{read}, but it was inserted less often")));
            }
            let insert = uses.inserts.iter().copied().find(|&insert| self.precedes(insert, self.culprit));
            let end = timed[self.culprit].deadline();
            let remove = uses.removes.iter().copied().find(|&at| timed[at].invoked < end);
            match (count > 0, insert, remove) {
                (false, Some(insert), None) => {
                    let (read, inserted) = (read(&self.without(&shown)), self.operation(insert));
                    let observes = |at: usize| self.observes(at, value) == Some(true);
                    return Some(match self.all().any(observes) {
                        true if self.is_gone(insert, observes) => {
                            gone(Anomaly::LostElement, &read, &inserted)
                        }
                        true if self.stays_missing(value) => missing_for_good(&read, &inserted),
                        true => (Anomaly::StaleRead, format!("{read}, but it was already there: {inserted}")),
                        false => lost_write(Anomaly::LostElement, &read, &inserted),
                    });
                }
                (true, _, Some(remove))
                    if uses.inserts.iter().all(|&insert| self.precedes(insert, remove)) =>
                {
                    let remove = self.operation(remove);
                    let sentence = format!("{}, but it had already been removed: {remove}", read(&shown));
                    return Some((Anomaly::StaleRead, sentence));
                }
                _ => {}
            }
        }
        self.reversal(observed, read).or_else(|| self.disagreement(observed, read))
    }

    /// The culprit has a value, but not another one whose insertion had completed before that of the first began.
    fn reversal(&self, observed: &[Datum], read: impl Fn(&str) -> String) -> Option<Explanation> {
        let is_plain = |(_, value): &(usize, Datum)| {
            let uses = self.uses(*value);
            uses.inserts.len() == 1 && uses.removes.is_empty()
        };
        let (seen, missed): (Vec<_>, Vec<_>) =
            self.inserts().filter(is_plain).partition(|(_, value)| observed.contains(value));
        let earlier = |later: &(usize, Datum)| {
            Some((*missed.iter().find(|(at, _)| self.precedes(*at, later.0))?, *later))
        };
        let (earlier, later) = seen.iter().find_map(earlier)?;
        let read =
            read(&format!("{} without {}", self.describer.value(later.1), self.describer.value(earlier.1)));
        let (earlier, later) = (self.operation(earlier.0), self.operation(later.0));
        Some((Anomaly::CausalReversal, format!("{read}, but {earlier}, and only after that {later}")))
    }

    /// Whether a read returned this value. `None` if the operation is no read.
    fn observes(&self, at: usize, value: Datum) -> Option<bool> {
        match self.effect(at) {
            ElementEffect::Observe(values) if self.key.timed[at].completed.is_some() => {
                Some(values.contains(&value))
            }
            _ => None,
        }
    }

    /// Whether a value that reads have returned is missing for good: nobody removed it, and the last read misses it, so late that no
    /// replica can still wait for it. Unless that is one of the last operations of a run, reads must have missed it for that long.
    fn stays_missing(&self, value: Datum) -> bool {
        let reads = |is_seen: bool| self.all().filter(move |&at| self.observes(at, value) == Some(is_seen));
        let (Some(last), Some(seen)) = (reads(false).next_back(), reads(true).next_back()) else {
            return false;
        };
        let read = self.key.operation(last);
        let is_long_before = |at: usize| {
            let completed_ns = self.key.operation(at).completed_ns();
            completed_ns.is_some_and(|completed_ns| completed_ns + LATE_NS < read.invoked_ns)
        };
        let is_late = read.is_final && reads(true).any(is_long_before)
            || reads(false).any(|at| at > seen && is_long_before(at));
        is_late && self.uses(value).removes.is_empty() && reads(true).all(|at| self.precedes(at, last))
    }

    /// `x without 3`.
    fn without(&self, value: &str) -> String {
        format!(
            "{} without {value}",
            self.describer.name(self.key.name).as_deref().unwrap_or("the collection")
        )
    }

    /// Another read that returned two values in the opposite order, or that already returned a value which this one
    /// misses.
    fn disagreement(&self, observed: &[Datum], read: impl Fn(&str) -> String) -> Option<Explanation> {
        let place = |values: &[Datum], value: Datum| values.iter().position(|&other| other == value);
        let known = self.values;
        for other in self.kept().filter(|&other| other != self.culprit) {
            let ElementEffect::Observe(values) = self.effect(other) else {
                continue;
            };
            let client = self.describer.client(self.key.operation(other));
            let pairs = known.iter().flat_map(|&one| known.iter().map(move |&two| (one, two)));
            for (one, two) in pairs {
                let (first, second) = (self.describer.value(one), self.describer.value(two));
                let here = (place(observed, one), place(observed, two));
                match (here, (place(&values, one), place(&values, two))) {
                    ((Some(one_here), Some(two_here)), (Some(one_there), Some(two_there)))
                        if one_here < two_here && two_there < one_there =>
                    {
                        let read = read(&format!("{first} before {second}"));
                        let sentence = format!("{read}, but {client} read them in the opposite order");
                        return Some((Anomaly::Reordered, sentence));
                    }
                    ((Some(_), None), (None, Some(_))) => {
                        let read = read(&format!("{first} without {second}"));
                        let sentence = format!("{read}, but {client} read {second} without {first}");
                        return Some((Anomaly::Reordered, sentence));
                    }
                    _ => {}
                }
            }
            let mut missing = known.iter().filter(|value| !observed.contains(value));
            if let Some(&value) = missing.find(|value| values.contains(value)) {
                let read = read(&self.without(&self.describer.value(value)));
                if self.stays_missing(value) {
                    return Some(missing_for_good(
                        &read,
                        &format!("{client} had read {}", self.describer.value(value)),
                    ));
                }
                return Some((Anomaly::StaleRead, format!("{read}, but {client} had already read it")));
            }
        }
        None
    }
}

/// The finding for an element that was there, and that the culprit and the last read miss.
fn missing_for_good(culprit: &str, known: &str) -> Explanation {
    (Anomaly::LostElement, format!("{known}, but {culprit}, and it was still missing at the end"))
}
