//! The keys that bring load to every group, and how long the writes of each group have waited.
//!
//! A workload has five keys, so that operations meet each other. Half of the operations keep those. The others take turns on further
//! keys: one for each group if `of-key` says where a key is, and otherwise so many that hardly any group has none.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::MutexGuard;

use serde_json::Value;

use super::{File, Groups, name};
use crate::footprint::Footprint;
use crate::operation::{Completion, Operation};
use crate::service::is_service;
use crate::systems::described::file::Speaks;
use crate::systems::described::file::expression::{Variables, shown};
use crate::systems::maelstrom::bodies;

/// The variables of `of-key`.
pub(in crate::systems::described) const OF_KEY: [&str; 2] = ["key", "key_number"];
/// The number of the first further key. A client process gets keys as numbers, and those of the workloads are below it.
const FIRST_KEY: u64 = 100_000_000;
/// If a server hashes its keys, a group has none of so many keys for each group in one run of a thousand.
const KEYS_PER_GROUP: usize = 7;
/// The account of service forgets keys beyond this number.
const KEYS_MAX: usize = 3000;
/// `of-key` is tried on so many keys for each group, to find one for each.
const TRIES_PER_GROUP: usize = 30;
/// A collection is replaced after so many operations, because each read returns all of it.
const COLLECTION_USES: u32 = 100;
/// The share of operations that go to the further keys, and that which goes to the group of a situation.
const FURTHER_SHARE: f64 = 0.5;
const FOCUS_SHARE: f64 = 0.8;
/// The share of operations that go to keys whose last request got no service. They show when that ends.
const RETRY_SHARE: f64 = 0.15;
/// A shorter wait is not kept.
const WAIT_NS_MIN: u64 = 50_000_000;

#[derive(Default)]
pub(super) struct Keys {
    /// By the number of the workload. One that chooses no keys has no entry.
    spreads: BTreeMap<usize, Spread>,
    /// How many further keys were tried or used.
    numbers: u64,
    /// The group of each key that was used.
    groups: BTreeMap<String, Option<String>>,
    /// By the name of the group. Where the group of a key is not known, by the key.
    pub(super) service: BTreeMap<String, Service>,
    /// The group of the present situation, if its keys are known.
    focus: Option<String>,
    /// Whether an operation has had several keys. It needs all of their groups.
    pub(super) has_transactions: bool,
}

/// The further keys of one workload.
#[derive(Default)]
struct Spread {
    slots: Vec<Slot>,
    /// [`super::State::changes`] when they were last made to fit the groups.
    changes: Option<u64>,
    turn: usize,
    retries: usize,
    /// The places of the slots without service, the oldest first, each with whether a write has missed it.
    failing: Vec<(usize, bool)>,
    places: BTreeMap<String, usize>,
}

struct Slot {
    key: String,
    group: Option<String>,
    uses: u32,
}

/// The requests for one group.
#[derive(Default)]
pub(super) struct Service {
    pub(super) requests: u64,
    writes: u64,
    acknowledged_ns: u64,
    /// When a request that got service was last invoked.
    pub(super) served_ns: Option<u64>,
    /// The writes without service since the last acknowledgement.
    pub(super) open: Option<Wait>,
    pub(super) waits: Vec<Wait>,
}

/// From the invocation of a write until the next acknowledgement in its group.
#[derive(Clone)]
pub(super) struct Wait {
    pub(super) time: Range<u64>,
    /// The writes that got no service in it.
    pub(super) misses: u32,
}

/// A client process gets the number of a key, and all other clients its name.
fn as_sent(file: &File, key: &str) -> Value {
    if file.client == Some(Speaks::Exec) { bodies::number(key) } else { key.into() }
}

pub(in crate::systems::described) fn key_variables(file: &File, key: &str) -> Variables {
    Variables::new(OF_KEY.map(str::to_owned).into_iter().zip([as_sent(file, key), bodies::number(key)]))
}

impl Groups {
    pub(super) fn keys(&self) -> MutexGuard<'_, Keys> {
        self.0.keys.lock().expect("no panic with the lock")
    }

    /// Whether the description says which group has a key.
    pub fn know_keys(&self) -> bool {
        self.file()
            .status_of(self.file().data_table())
            .is_some_and(|table| table.each.is_none() || table.of_key.is_some())
    }

    /// The name of the group that has a key, if the description says so.
    pub fn of_key(&self, key: &str) -> Option<String> {
        let (table, status) = &self.file().groups.0[self.file().data_table()?];
        let Some(of_key) = &status.of_key else { return self.main() };
        let id = of_key.value(&key_variables(self.file(), key)).ok().filter(|_| !key.is_empty())?;
        Some(name(table, Some(&shown(&id))))
    }

    /// A further key for the next operation of a workload, or `None` for one of its own. `draw` is a random number from 0 to 1.
    pub(crate) fn further_key(&self, workload: usize, is_collection: bool, draw: f64) -> Option<String> {
        self.file().status_of(self.file().data_table())?.each.as_ref()?;
        let Keys { spreads, numbers, focus, .. } = &mut *self.keys();
        let spread = spreads.entry(workload).or_default();
        self.cover_groups(spread, numbers);
        let focused = || spread.slots.iter().position(|slot| slot.group == *focus);
        let place = match focus.as_ref().filter(|_| draw < FOCUS_SHARE).and_then(|_| focused()) {
            Some(place) => place,
            None if draw < RETRY_SHARE && !spread.failing.is_empty() => {
                // With hundreds of them, the oldest one still gets enough requests to show an outage.
                spread.retries += 1;
                let among = if spread.retries.is_multiple_of(2) { 1 } else { spread.failing.len() };
                spread.failing[spread.retries / 2 % among].0
            }
            None if draw < FURTHER_SHARE && !spread.slots.is_empty() => {
                spread.turn += 1;
                spread.turn % spread.slots.len()
            }
            None => return None,
        };
        let is_failing = spread.failing.iter().any(|(failing, _)| *failing == place);
        let slot = &mut spread.slots[place];
        slot.uses += u32::from(is_collection && !is_failing);
        if slot.uses > COLLECTION_USES {
            let tries = TRIES_PER_GROUP * self.state().all.len();
            if let Some((key, _)) = self.new_keys(numbers).take(tries).find(|(_, group)| *group == slot.group)
            {
                spread.places.remove(&std::mem::replace(&mut slot.key, key.clone()));
                spread.places.insert(key, place);
            }
            slot.uses = 0;
        }
        Some(slot.key.clone())
    }

    /// Keys that nobody has used, each with its group.
    fn new_keys<'a>(&'a self, numbers: &'a mut u64) -> impl Iterator<Item = (String, Option<String>)> + 'a {
        std::iter::repeat_with(move || {
            let key = format!("k{}", FIRST_KEY + std::mem::replace(numbers, *numbers + 1));
            let group = self.of_key(&key);
            (key, group)
        })
    }

    /// Adds keys for the groups that have appeared, and drops those of the groups that have vanished.
    fn cover_groups(&self, spread: &mut Spread, numbers: &mut u64) {
        let mut wanted = {
            let state = self.state();
            if spread.changes.replace(state.changes) == Some(state.changes) {
                return;
            }
            let of_data = state
                .all
                .iter()
                .filter(|(_, one)| Some(one.table) == self.file().data_table() && one.exists());
            BTreeSet::from_iter(of_data.map(|(name, _)| name.clone()))
        };
        let (count, slot) = (wanted.len(), |(key, group)| Slot { key, group, uses: 0 });
        if self.know_keys() {
            spread.slots.retain(|slot| slot.group.as_ref().is_some_and(|group| wanted.remove(group)));
            let mut keys = self.new_keys(numbers).take(TRIES_PER_GROUP * count.max(TRIES_PER_GROUP));
            while let Some((key, group)) = (!wanted.is_empty()).then(|| keys.next()).flatten() {
                if group.as_ref().is_some_and(|group| wanted.remove(group)) {
                    spread.slots.push(slot((key, group)));
                }
            }
            spread.failing.clear();
        } else {
            let missing = (KEYS_PER_GROUP * count).min(KEYS_MAX).saturating_sub(spread.slots.len());
            spread.slots.extend(self.new_keys(numbers).take(missing).map(slot));
        }
        spread.places =
            spread.slots.iter().enumerate().map(|(place, slot)| (slot.key.clone(), place)).collect();
    }

    /// The further keys that a workload has now.
    pub(crate) fn further_keys(&self, workload: usize) -> Vec<String> {
        let Keys { spreads, numbers, .. } = &mut *self.keys();
        let Some(spread) = spreads.get_mut(&workload) else { return Vec::new() };
        self.cover_groups(spread, numbers);
        spread.slots.iter().map(|slot| slot.key.clone()).collect()
    }

    /// Notes an operation that took this `time`.
    pub(crate) fn note_operation(&self, operation: &Operation, completion: &Completion, time: Range<u64>) {
        let (footprint, keys) = (Footprint::of(operation), &mut *self.keys());
        let (writes, is_served) = (footprint.kind.effect.writes(), is_service(completion));
        let touched = BTreeSet::from_iter(footprint.keys());
        keys.has_transactions |= touched.len() > 1;
        for key in touched {
            for spread in keys.spreads.values_mut() {
                let Some(&place) = spread.places.get(key) else { continue };
                match spread.failing.iter().position(|(failing, _)| *failing == place) {
                    None if !is_served => spread.failing.push((place, writes)),
                    Some(at) if !is_served => spread.failing[at].1 |= writes,
                    Some(at) if writes || !spread.failing[at].1 => drop(spread.failing.remove(at)),
                    _ => {}
                }
            }
            if !keys.groups.contains_key(key) {
                keys.groups.insert(key.into(), self.of_key(key));
            }
            let unit = keys.groups[key].clone().unwrap_or_else(|| key.into());
            keys.service.entry(unit).or_default().note(writes, is_served, &time);
        }
    }

    /// From now on, most operations go to this group, if its keys are known.
    pub fn focus(&self, group: Option<&str>) {
        let has_key = group.is_some_and(|group| self.key_in(group).is_some());
        self.keys().focus = group.filter(|_| has_key).map(Into::into);
    }

    /// How many writes that group has acknowledged. `None` while the operations go to all groups.
    pub fn writes_in_focus(&self) -> Option<u64> {
        let keys = self.keys();
        Some(keys.service.get(keys.focus.as_ref()?).map_or(0, |service| service.writes))
    }

    /// A further key in a group, as clients send it.
    pub(super) fn key_in(&self, group: &str) -> Option<String> {
        let keys = self.keys();
        let slot = keys
            .spreads
            .values()
            .flat_map(|spread| &spread.slots)
            .find(|slot| slot.group.as_deref() == Some(group))?;
        Some(shown(&as_sent(self.file(), &slot.key)))
    }

    /// The groups that have got a request.
    pub(super) fn with_load(&self) -> BTreeSet<String> {
        self.keys().service.keys().filter(|_| self.know_keys()).cloned().collect()
    }
}

impl Service {
    fn note(&mut self, writes: bool, is_served: bool, time: &Range<u64>) {
        self.requests += 1;
        self.served_ns = self.served_ns.max(is_served.then_some(time.start));
        let own = Wait { time: time.start.max(self.acknowledged_ns)..time.end, misses: 0 };
        if writes && is_served {
            let wait = self.open.take().unwrap_or(own);
            (self.writes, self.acknowledged_ns) = (self.writes + 1, time.end);
            self.waits.extend(
                (time.end >= wait.time.start + WAIT_NS_MIN)
                    .then_some(Wait { time: wait.time.start..time.end, ..wait }),
            );
        // An earlier write has waited at a slow node, while another one was acknowledged.
        } else if writes && time.start >= self.acknowledged_ns {
            let open = self.open.get_or_insert(own);
            (open.time, open.misses) = (open.time.start.min(time.start)..time.end, open.misses + 1);
        }
    }
}
