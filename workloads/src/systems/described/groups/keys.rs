//! The keys that bring load to every group, and how long the writes of each group have waited.
//!
//! A workload has five keys, so that operations meet each other. Half of the operations keep those. The others take turns on further
//! keys: one for each group if `of-key` says where a key is, and otherwise so many that hardly any group has none.
//! A group keeps its key when it leaves the status, because `of-key` still leads there.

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
use crate::systems::described::file::status::GROUPS_MAX;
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
/// So many workloads of a run get different keys from [`scattered`].
const WORKLOADS_MAX: u64 = 25;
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
    /// The groups that `of-key` names again and again, whether a status lists them or not.
    named: BTreeSet<String>,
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
    /// The keys of a workload that has a fixed number of them. It gets a further key only for a group that these miss.
    counted: Vec<String>,
    /// The groups for which a key was sought, with or without success.
    sought: BTreeSet<String>,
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
    successes: u64,
    writes: u64,
    acknowledged_ns: u64,
    /// When a request that got service was last invoked.
    served_ns: Option<u64>,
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

/// What a run has shown of a group that it must reach.
#[derive(Debug, Clone)]
pub struct Reach {
    pub group: String,
    /// Whether any status has listed the group.
    pub is_listed: bool,
    pub requests: u64,
    pub successes: u64,
    /// When a request that got service was last invoked.
    pub served_ns: Option<u64>,
}

/// Keys of all sizes for one workload, which find the groups of a cluster with ranges of keys. They leave out the numbers of all other
/// keys: those of the workloads and their collections, the keys that are written once, and the further keys.
fn scattered(workload: usize) -> impl Iterator<Item = String> {
    let steps = std::iter::successors(Some(1), |step| Some(step + 1 + step / 200));
    let numbers = steps.map(move |step| step * WORKLOADS_MAX + workload as u64 % WORKLOADS_MAX);
    let is_free = |number: &u64| {
        (200..999).contains(&(number % 1000))
            && !(1000..10_000).contains(number)
            && !(FIRST_KEY..FIRST_KEY + FIRST_KEY / 2).contains(number)
    };
    numbers.take_while(|&number| number < 1 << 31).filter(is_free).map(|number| format!("k{number}"))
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

    /// Whether there are several groups with data, and `of-key` says which one has a key.
    fn have_of_key(&self) -> bool {
        self.know_keys() && self.main().is_none()
    }

    /// Finds the groups that `of-key` names in two distant ranges of keys. An `of-key` that makes new groups without end names none twice.
    pub(super) fn find_named(&self) {
        let of_range = |mut first: u64| {
            BTreeSet::from_iter(self.new_keys(&mut first).take(GROUPS_MAX).filter_map(|(_, group)| group))
        };
        if self.have_of_key() {
            self.keys().named = &of_range(0) & &of_range(FIRST_KEY);
        }
    }

    /// Notes the keys of a workload that has a fixed number of them. Returns whether it gets further keys, too.
    pub(crate) fn note_counted(&self, workload: usize, keys: impl FnOnce() -> Vec<String>) -> bool {
        if self.have_of_key() {
            let spread = || Spread { counted: keys(), ..Spread::default() };
            self.keys().spreads.entry(workload).or_insert_with(spread);
        }
        self.have_of_key()
    }

    /// A further key for the next operation of a workload, or `None` for one of its own. `draw` is a random number from 0 to 1.
    pub(crate) fn further_key(&self, workload: usize, is_collection: bool, draw: f64) -> Option<String> {
        self.file().status_of(self.file().data_table())?.each.as_ref()?;
        let keys = &mut *self.keys();
        self.cover_groups(keys, workload);
        let Keys { spreads, numbers, focus, .. } = keys;
        let spread = spreads.get_mut(&workload)?;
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

    /// Adds keys for the groups that are new to a workload.
    fn cover_groups(&self, Keys { spreads, numbers, named, .. }: &mut Keys, workload: usize) {
        let spread = spreads.entry(workload).or_default();
        let mut wanted = {
            let state = self.state();
            if spread.changes.replace(state.changes) == Some(state.changes) {
                return;
            }
            let of_data = state
                .all
                .iter()
                .filter(|(_, one)| Some(one.table) == self.file().data_table() && one.exists());
            BTreeSet::from_iter(of_data.map(|(name, _)| name).chain(&*named).cloned())
        };
        let (count, slot) = (wanted.len(), |(key, group)| Slot { key, group, uses: 0 });
        if self.know_keys() {
            wanted.retain(|group| spread.sought.insert(group.clone()));
            let with_group = |key: String| {
                let group = self.of_key(&key);
                (key, group)
            };
            let mut keys = (spread.counted.iter().cloned().map(with_group))
                .chain(self.new_keys(numbers).take(TRIES_PER_GROUP * count.max(TRIES_PER_GROUP)))
                .chain(scattered(workload).map(with_group));
            while let Some((key, group)) = (!wanted.is_empty()).then(|| keys.next()).flatten() {
                if group.as_ref().is_some_and(|group| wanted.remove(group)) {
                    spread.slots.push(slot((key, group)));
                }
            }
        } else {
            let missing = (KEYS_PER_GROUP * count).min(KEYS_MAX).saturating_sub(spread.slots.len());
            spread.slots.extend(self.new_keys(numbers).take(missing).map(slot));
        }
        let added = spread.slots.iter().enumerate().skip(spread.places.len());
        spread.places.extend(added.map(|(place, slot)| (slot.key.clone(), place)));
    }

    /// Keys of a workload that reach all groups: its further keys, and one of the keys that it has `used` for each group that has none.
    pub(crate) fn keys_for_all(&self, workload: usize, used: Vec<String>) -> Vec<String> {
        let keys = &mut *self.keys();
        if !keys.spreads.contains_key(&workload) {
            return Vec::new();
        }
        self.cover_groups(keys, workload);
        let slots = &keys.spreads[&workload].slots;
        let mut reached = BTreeSet::from_iter(slots.iter().map(|slot| slot.group.clone()));
        let others = used.into_iter().filter(|key| reached.insert(self.of_key(key)));
        slots.iter().map(|slot| slot.key.clone()).chain(others).collect()
    }

    /// If no workload chooses its keys, as with the accounts of a bank: a key in each group that has not served since this time.
    pub(crate) fn keys_beside_workloads(&self, since_ns: u64) -> Vec<String> {
        let keys = &mut *self.keys();
        if !self.have_of_key() || !keys.spreads.is_empty() {
            return Vec::new();
        }
        self.cover_groups(keys, 0);
        let slots = std::mem::take(&mut keys.spreads).into_values().flat_map(|spread| spread.slots);
        let served_ns = |slot: &Slot| keys.service.get(slot.group.as_ref()?)?.served_ns;
        slots.filter(|slot| served_ns(slot) < Some(since_ns)).map(|slot| slot.key).collect()
    }

    /// Each group that `of-key` names, and each that the statuses have listed from `healed_ns` until the end. It is empty without `of-key`.
    pub fn reach(&self, healed_ns: u64) -> Vec<Reach> {
        let (keys, state) = (self.keys(), self.state());
        let listed = state.all.iter().filter(|(_, one)| {
            let has_data = self.have_of_key() && Some(one.table) == self.file().data_table();
            has_data && one.exists() && !one.at(healed_ns).members.is_empty()
        });
        let reach = |group: &String| {
            let service = keys.service.get(group);
            Reach {
                group: group.clone(),
                is_listed: state.all.contains_key(group),
                requests: service.map_or(0, |service| service.requests),
                successes: service.map_or(0, |service| service.successes),
                served_ns: service.and_then(|service| service.served_ns),
            }
        };
        BTreeSet::from_iter(listed.map(|(name, _)| name).chain(&keys.named)).into_iter().map(reach).collect()
    }

    /// Whether the group of a key has left the status, or has never carried out an operation.
    pub fn may_lack(&self, key: &str) -> bool {
        self.of_key(key).filter(|_| self.have_of_key()).is_some_and(|group| {
            let has_worked = self.keys().service.get(&group).is_some_and(|service| service.successes > 0);
            !has_worked || self.state().all.get(&group).is_some_and(|group| !group.exists())
        })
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
            let service = keys.service.entry(unit).or_default();
            service.successes += u64::from(matches!(completion, Completion::Ok(_)));
            service.note(writes, is_served, &time);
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

#[cfg(test)]
mod tests {
    use super::super::tests::{groups, report};
    use super::*;

    /// The groups of the keys that reach all groups, if a status lists `0` to `3`.
    fn reached(of_key: &str, counted: &[&str]) -> (Groups, Vec<String>, String) {
        let groups = groups(&format!("of-key = '{of_key}'"));
        report(&groups, 0, 1, 0..4, |_| (1, true));
        if !counted.is_empty() {
            groups.note_counted(0, || counted.iter().map(|&key| key.into()).collect());
        }
        groups.further_key(0, false, 0.9);
        let keys = groups.keys_for_all(0, vec!["k0".into(), "k1".into()]);
        let ids = BTreeSet::from_iter(keys.iter().filter_map(|key| groups.of_key(key)));
        (groups, keys, String::from_iter(ids).replace("shard/", ""))
    }

    #[test]
    fn each_group_that_is_listed_or_named_gets_a_key() {
        for (of_key, expected) in [
            ("key_number % 4", "0123"),
            ("key_number % 6", "012345"),
            ("key_number // 50000 % 4", "0123"),
            ("[key_number // 300, 3] | min", "0123"),
            ("0 if key_number < 2 else 1 + key_number % 3", "0123"),
            ("key_number", "01"),
        ] {
            assert_eq!(reached(of_key, &[]).2, expected, "{of_key}");
        }
    }

    #[test]
    fn a_workload_with_few_keys_gets_further_ones_only_for_the_groups_that_they_miss() {
        assert_eq!(reached("key_number % 4", &["k0", "k1", "k2"]).1, ["k0", "k1", "k2", "k100000003"]);
    }

    #[test]
    fn a_group_that_leaves_the_status_keeps_its_key_and_must_still_be_reached() {
        let (groups, keys, _) = reached("1 + key_number % 4", &[]);
        report(&groups, 0, 2, 0..3, |_| (1, true));
        assert_eq!(groups.keys_for_all(0, Vec::new()), keys);
        let all = groups.reach(u64::MAX).into_iter();
        let listed = Vec::from_iter(all.map(|one| one.is_listed));
        assert_eq!(listed, [true, true, true, true, false], "0 has no key, 3 has left, and 4 never came");
    }
}
