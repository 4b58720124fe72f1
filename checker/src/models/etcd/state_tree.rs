//! All states of an etcd that a search has met, as a tree.
//!
//! Ranges of old revisions and watches read the past. So a state is a node in a tree of changes, and not only the
//! current keys.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use hashbrown::HashMap;

use super::request::{Change, Condition, Found, Key, KeyRange, Range, Request, Response, Step, StepResult};
use crate::history::{Datum, History};
use crate::sorting::SharedSort;

#[derive(Debug, Clone, PartialEq)]
struct Entry {
    value: Datum,
    /// The revision of its latest change.
    revision: u64,
    /// How often it was put since it was created.
    version: u64,
    /// 0 means no lease.
    lease: i64,
}

type Keys = BTreeMap<Key, Entry>;

#[derive(Debug, Clone)]
struct State {
    /// The state before the last change. The first state is its own parent.
    parent: u32,
    revision: u64,
    keys: Rc<Keys>,
    leases: Rc<BTreeSet<i64>>,
    /// The revision of the latest compaction, or 0.
    compacted: u64,
    /// What this revision changed; empty if the state has the same revision as its parent.
    changes: Rc<[Change]>,
}

/// States by number.
#[derive(Debug)]
pub(super) struct StateTree(RefCell<Tree>);

#[derive(Debug)]
struct Tree {
    states: Vec<State>,
    numbers: HashMap<Transition, u32>,
}

/// A parent, the changes, the lease that was granted or revoked, and the revision of the latest compaction.
type Transition = (u32, Rc<[Change]>, Option<i64>, u64);

impl Default for StateTree {
    /// An empty etcd, at revision 1.
    fn default() -> StateTree {
        let first = State {
            parent: 0,
            revision: 1,
            keys: Rc::default(),
            leases: Rc::default(),
            compacted: 0,
            changes: Rc::from([]),
        };
        StateTree(RefCell::new(Tree { states: vec![first], numbers: HashMap::new() }))
    }
}

/// A state that a request is changing.
struct Draft {
    state: State,
    changes: Vec<Change>,
}

impl StateTree {
    fn get(&self, number: u32) -> State {
        self.0.borrow().states[number as usize].clone()
    }

    pub(super) fn revision(&self, number: u32) -> u64 {
        self.0.borrow().states[number as usize].revision
    }

    pub(super) fn changes(&self, number: u32) -> Rc<[Change]> {
        Rc::clone(&self.0.borrow().states[number as usize].changes)
    }

    /// The state after a request, and the response that etcd would send; `None` if etcd would reject the request.
    pub(super) fn step(&self, number: u32, request: &Request) -> Option<(u32, Response)> {
        let state = self.get(number);
        let mut draft = Draft { state, changes: Vec::new() };
        let (mut lease, mut transaction) = (None, None);
        match request {
            &Request::Refused(revision) => {
                return (draft.state.compacted >= revision).then(|| (number, Response::default()));
            }
            &Request::Compact(revision) => {
                draft.state.compacted = draft.state.compacted.max(revision);
                return Some((self.after(number, draft, None), Response::default()));
            }
            Request::Watch { .. } | Request::Nothing => return Some((number, Response::default())),
            Request::Range(range) => {
                let keys = self.keys_at(number, range.revision)?;
                let found = Some(found(&keys, range));
                let revision = Some(draft.state.revision);
                return Some((number, Response { revision, found, transaction }));
            }
            Request::Transaction { conditions, then, otherwise } => {
                let holds = conditions.iter().all(|condition| condition.holds(&draft.state.keys));
                let steps = if holds { then } else { otherwise };
                let results = steps.iter().map(|step| draft.step(step)).collect::<Option<_>>()?;
                transaction = Some((holds, results));
            }
            &Request::GrantLease(new) => {
                lease = Rc::make_mut(&mut draft.state.leases).insert(new).then_some(new);
            }
            &Request::RevokeLease(old) => {
                lease = Rc::make_mut(&mut draft.state.leases).remove(&old).then_some(old);
                let keys = Rc::clone(&draft.state.keys);
                for (key, _) in keys.iter().filter(|(_, entry)| Some(entry.lease) == lease) {
                    draft.delete(key);
                }
            }
        }
        let next = self.after(number, draft, lease);
        Some((next, Response { revision: Some(self.revision(next)), found: None, transaction }))
    }

    /// The number of the state that a request produced.
    fn after(&self, parent: u32, draft: Draft, lease: Option<i64>) -> u32 {
        let Draft { mut state, changes } = draft;
        let tree = &mut *self.0.borrow_mut();
        let has_compacted = state.compacted > tree.states[parent as usize].compacted;
        if changes.is_empty() && lease.is_none() && !has_compacted {
            return parent;
        }
        let changes: Rc<[Change]> = changes.into();
        let next = u32::try_from(tree.states.len()).expect("fewer than 2^32 states");
        let number =
            *tree.numbers.entry((parent, Rc::clone(&changes), lease, state.compacted)).or_insert(next);
        if number == next {
            state.parent = parent;
            state.revision += u64::from(!changes.is_empty());
            state.changes = changes;
            tree.states.push(state);
        }
        number
    }

    /// The keys at a revision; 0 is the latest. `None` if the revision does not exist yet.
    fn keys_at(&self, number: u32, revision: u64) -> Option<Rc<Keys>> {
        let states = &self.0.borrow().states;
        let mut state = &states[number as usize];
        if revision > state.revision {
            return None;
        }
        while revision != 0 && state.revision > revision {
            state = &states[state.parent as usize];
        }
        Some(Rc::clone(&state.keys))
    }

    /// Whether `changes` are, in order, all changes of these keys after revision `after` up to revision `until`.
    pub(super) fn has_changed(
        &self,
        number: u32,
        keys: &KeyRange,
        (after, until): (u64, u64),
        changes: &[Change],
    ) -> bool {
        let states = &self.0.borrow().states;
        let mut state = &states[number as usize];
        if state.revision < until || until < after {
            return false;
        }
        let mut left = changes;
        while state.revision > after && state.revision > 1 {
            if state.revision <= until && !state.matches_end_of(keys, &mut left) {
                return false;
            }
            state = &states[state.parent as usize];
        }
        left.is_empty()
    }

    /// `with_compactions`: whether compactions matter.
    pub(super) fn show(&self, number: u32, history: &History, with_compactions: bool) -> String {
        let state = self.get(number);
        let shown = |(key, entry): (&Key, &Entry)| format!("{key} = {}", history.values.to_json(entry.value));
        let shown: Vec<String> = state.keys.iter().map(shown).collect();
        let compacted = match state.compacted {
            _ if !with_compactions => String::new(),
            0 => ", never compacted".to_owned(),
            revision => format!(", compacted at revision {revision}"),
        };
        format!("at revision {}{compacted}: {}", state.revision, shown.join(", "))
    }
}

impl State {
    /// Removes this revision's changes of these keys from the end of `left`; false if they are not there. A watch may
    /// report the changes of one revision in any order.
    fn matches_end_of(&self, keys: &KeyRange, left: &mut &[Change]) -> bool {
        let mut changed: Vec<&Change> = self.changes.iter().filter(|change| keys.has(&change.key)).collect();
        let Some(rest) = left.len().checked_sub(changed.len()) else {
            return false;
        };
        let (before, mut observed) = (&left[..rest], left[rest..].iter().collect::<Vec<_>>());
        changed.order_by(|one, other| one.key.cmp(&other.key));
        observed.order_by(|one, other| one.key.cmp(&other.key));
        *left = before;
        changed == observed
    }
}

impl Condition {
    fn holds(&self, keys: &Keys) -> bool {
        let entry = keys.get(&self.key);
        match self.version {
            0 => entry.map_or(0, |entry| entry.revision) == self.revision,
            version => entry.is_some_and(|entry| entry.version == version),
        }
    }
}

impl Draft {
    fn step(&mut self, step: &Step) -> Option<StepResult> {
        match step {
            Step::Put(key, value, lease) => {
                // Etcd rejects the whole request if the lease does not exist.
                if *lease != 0 && !self.state.leases.contains(lease) {
                    return None;
                }
                self.put(key, *value, *lease);
                Some(StepResult::Put)
            }
            Step::Delete(key) => Some(StepResult::Deleted(u64::from(self.delete(key)))),
            Step::Range(range) => Some(StepResult::Found(found(&self.state.keys, range))),
        }
    }

    fn put(&mut self, key: &Key, value: Datum, lease: i64) {
        let revision = self.state.revision + 1;
        let keys = Rc::make_mut(&mut self.state.keys);
        let version = keys.get(key).map_or(0, |entry| entry.version) + 1;
        keys.insert(Key::clone(key), Entry { value, revision, version, lease });
        self.change(key, Some(value));
    }

    fn delete(&mut self, key: &Key) -> bool {
        let was_there = self.state.keys.contains_key(key);
        if was_there {
            Rc::make_mut(&mut self.state.keys).remove(key);
            self.change(key, None);
        }
        was_there
    }

    fn change(&mut self, key: &Key, value: Option<Datum>) {
        let revision = self.state.revision + 1;
        self.changes.push(Change { revision, key: Key::clone(key), value });
    }
}

fn found(keys: &Keys, range: &Range) -> Found {
    let item = |(key, entry): (&Key, &Entry)| (Key::clone(key), entry.value, entry.revision);
    let items: Vec<_> = match &range.keys {
        KeyRange::One(key) => keys.get_key_value(key).map(item).into_iter().collect(),
        KeyRange::Prefix(start) | KeyRange::From(start) | KeyRange::Between(start, _) => {
            let from =
                keys.range::<str, _>((std::ops::Bound::Included(&**start), std::ops::Bound::Unbounded));
            from.take_while(|(key, _)| range.keys.has(key)).map(item).collect()
        }
    };
    let mut found = Found { count: items.len(), items };
    if range.limit != 0 {
        found.items.truncate(range.limit);
    }
    found
}
