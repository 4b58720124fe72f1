//! The model of one etcd: keys with revisions, transactions, ranges (also of old revisions), leases, compactions, and watches.
//!
//! The revision in a response is a strong hint. A write that returned revision 7 must follow the write that made
//! revision 6, so there is hardly any choice among the operations that were answered.
//!
//! The hard part is requests with unknown outcome. Each may have made one of the revisions that no response contains.
//! If a watch or a range observed such a revision, it also shows what changed there. So the search tries only requests
//! that make exactly this change.
//!
//! Compactions matter only to requests that etcd refused because of them. Such a request needs an earlier compaction.
//!
//! Responses are not trusted: each is compared with what a correct etcd would return in the same state.

mod request;
mod state_tree;

use std::collections::{BTreeMap, BTreeSet};

use hashbrown::HashMap;

use super::Model;
use super::interned::Numbering;
use crate::anomaly::Anomaly;
use crate::history::{Datum, History, Operation};
use request::{Change, Exchange, Key, KeyRange, Request, Response, Step};
use state_tree::StateTree;

/// The model of one etcd. It is initially empty, at revision 1.
#[derive(Debug, Default)]
pub struct Etcd {
    exchanges: Numbering<Exchange>,
    states: StateTree,
    /// Revisions that a successful write returned.
    claimed: BTreeSet<u64>,
    /// For each revision the changes that ranges and watches observed.
    observed: HashMap<u64, Vec<(Key, Option<Datum>)>>,
    /// The watches, by the revision after which each started: the last revision that it covers, and its keys.
    watched: BTreeMap<u64, Vec<(u64, KeyRange)>>,
    /// The revisions at which a compaction is needed to explain a refused request.
    refused: BTreeSet<u64>,
}

impl Etcd {
    /// Records what an operation reveals about requests with unknown outcome.
    fn learn(&mut self, (request, response): &Exchange) {
        let mut observe = |revision: u64, key: &Key, value: Option<Datum>| {
            self.observed.entry(revision).or_default().push((Key::clone(key), value));
        };
        match (request, response) {
            (Request::Watch { keys, after, until, changes }, _) => {
                for change in changes {
                    observe(change.revision, &change.key, change.value);
                }
                self.watched.entry(*after).or_default().push((*until, keys.clone()));
            }
            (&Request::Refused(revision), _) => drop(self.refused.insert(revision)),
            (Request::Range(_), Some(Response { found: Some(found), .. })) => {
                found.items.iter().for_each(|(key, value, revision)| observe(*revision, key, Some(*value)));
            }
            (_, Some(Response { revision: Some(revision), transaction: Some(_), .. }))
                if self.writes(request, response.as_ref()) =>
            {
                self.claimed.insert(*revision);
            }
            _ => {}
        }
    }

    /// Whether the request changed something. Without a response: whether it may have.
    fn writes(&self, request: &Request, response: Option<&Response>) -> bool {
        let Request::Transaction { then, otherwise, .. } = request else {
            return matches!(request, Request::GrantLease(_) | Request::RevokeLease(_) | Request::Compact(_));
        };
        let puts = |steps: &[Step]| steps.iter().any(|step| matches!(step, Step::Put(..)));
        let changes = |steps: &[Step]| steps.iter().any(|step| !matches!(step, Step::Range(_)));
        match response.and_then(|response| response.transaction.as_ref()) {
            None => changes(then) || changes(otherwise),
            Some((holds, results)) => {
                let deleted = |result: &request::StepResult| matches!(result, request::StepResult::Deleted(count) if *count > 0);
                puts(if *holds { then } else { otherwise }) || results.iter().any(deleted)
            }
        }
    }

    /// Whether a request with unknown outcome can have made this revision: no other write returned it, and the changes
    /// match all observations.
    fn can_have_made(&self, revision: u64, changes: &[Change]) -> bool {
        if self.claimed.contains(&revision) {
            return false;
        }
        let does = |key: &Key, value: &Option<Datum>| {
            changes.iter().any(|change| change.key == *key && change.value == *value)
        };
        let observed = self.observed.get(&revision).map_or(&[][..], Vec::as_slice);
        if !observed.iter().all(|(key, value)| does(key, value)) {
            return false;
        }
        // A watch that covers this revision must have observed these changes.
        let is_missing = |(until, keys): &(u64, KeyRange)| {
            *until >= revision
                && changes.iter().any(|change| {
                    keys.has(&change.key) && !observed.contains(&(Key::clone(&change.key), change.value))
                })
        };
        let before = self.watched.range(..revision).next_back();
        !before.is_some_and(|(_, watches)| watches.iter().any(is_missing))
    }
}

impl Model for Etcd {
    /// The number of a state in the `StateTree`.
    type State = u32;
    /// The number of an exchange.
    type Call = u32;

    fn call(&mut self, history: &History, operation: &Operation) -> Result<u32, String> {
        let exchange = request::exchange(history, operation)?;
        self.learn(&exchange);
        Ok(self.exchanges.number(exchange))
    }

    fn initial(&self) -> u32 {
        0
    }

    fn step(&self, &state: &u32, &call: &u32) -> Option<u32> {
        let (request, response) = self.exchanges.get(call);
        if let Request::Watch { keys, after, until, changes } = request {
            return self.states.has_changed(state, keys, (*after, *until), changes).then_some(state);
        }
        let (next, expected) = match *request {
            // Only the refused requests tell one compaction from another. So there are few states.
            Request::Compact(revision) => match self.refused.range(..=revision).next_back() {
                Some(&needed) => self.states.step(state, &Request::Compact(needed))?,
                None => (state, Response::default()),
            },
            _ => self.states.step(state, request)?,
        };
        match response {
            Some(actual) => expected.agrees(actual).then_some(next),
            // A request with unknown outcome that changes nothing is not needed in any order.
            None if next == state => None,
            None => {
                let revision = self.states.revision(next);
                let is_new = revision > self.states.revision(state);
                let can_have_made = !is_new || self.can_have_made(revision, &self.states.changes(next));
                can_have_made.then_some(next)
            }
        }
    }

    fn is_read(&self, &call: &u32) -> bool {
        let (request, response) = self.exchanges.get(call);
        !self.writes(request, response.as_ref())
    }

    fn refusal(&self, _: &u32, &call: &u32) -> Option<Anomaly> {
        matches!(self.exchanges.get(call), (Request::Refused(_), _)).then_some(Anomaly::UnexplainedCompaction)
    }

    fn show(&self, history: &History, &state: &u32) -> String {
        self.states.show(state, history, !self.refused.is_empty())
    }
}

impl Response {
    /// Whether an etcd that would respond with `self` can have sent `actual`.
    fn agrees(&self, actual: &Response) -> bool {
        // Parts of the response that are not known match everything.
        fn holds<T: PartialEq>(expected: &Option<T>, actual: &Option<T>) -> bool {
            actual.is_none() || expected == actual
        }
        holds(&self.revision, &actual.revision)
            && holds(&self.found, &actual.found)
            && holds(&self.transaction, &actual.transaction)
    }
}
