//! What clients have seen of each revision, and which request has written a value.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use hashbrown::HashMap;

use super::call::{Call, Method};
use super::message::{KeyValue, Message};
use super::store::State;

/// A change of one key that a response shows.
#[derive(Clone, Copy)]
pub(super) struct Sighting<'h> {
    pub(super) revision: i64,
    pub(super) key: &'h str,
    /// `None` for a delete.
    pub(super) put: Option<KeyValue<'h>>,
    pub(super) call: &'h Call<'h>,
}

impl<'h> Sighting<'h> {
    fn of(put: KeyValue<'h>, call: &'h Call<'h>) -> Sighting<'h> {
        Sighting { revision: put.mod_revision, key: put.key, put: Some(put), call }
    }

    pub(super) fn of_event(event: Message<'h>, call: &'h Call<'h>) -> Sighting<'h> {
        let seen = Sighting::of(event.at("kv").key_value().unwrap_or_default(), call);
        Sighting { put: seen.put.filter(|_| event.number("type") == 0), ..seen }
    }

    pub(super) fn state(&self) -> State<'h> {
        self.put.map_or(State::Absent, State::Present)
    }
}

impl fmt::Display for Sighting<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.put {
            Some(put) => put.fmt(f),
            None => write!(f, "a delete of {} at revision {}", self.key, self.revision),
        }
    }
}

#[derive(Default)]
pub(super) struct Sightings<'h> {
    /// The different sightings of each revision.
    pub(super) by_revision: BTreeMap<i64, Vec<Sighting<'h>>>,
    /// The keys that any request has tried to put.
    pub(super) keys: BTreeSet<&'h str>,
    /// The writer of each value of a key; `None` if there are several.
    writers: HashMap<(&'h str, &'h str), Option<&'h Call<'h>>>,
    /// A put with `ignore_value` writes an old value again, so the values of these keys name no writer.
    copied: BTreeSet<&'h str>,
}

impl<'h> Sightings<'h> {
    pub(super) fn of(calls: &'h [Call<'h>]) -> Sightings<'h> {
        let mut all = Sightings::default();
        for call in calls {
            for leaf in call.step.all_leaves() {
                let (request, response) = (leaf.request, leaf.response);
                if leaf.method == Method::Put {
                    let key = request.text("key");
                    all.keys.insert(key);
                    all.copied.extend(request.flag("ignore_value").then_some(key));
                    all.writers
                        .entry((key, request.text("value")))
                        .and_modify(|known| *known = None)
                        .or_insert(Some(call));
                }
                let mut returned =
                    if request.flag("keys_only") { Vec::new() } else { response.key_values("kvs") };
                returned.extend(response.key_values("prev_kvs"));
                returned.extend(response.at("prev_kv").key_value());
                returned.into_iter().for_each(|put| all.add(Sighting::of(put, call)));
                for part in response.list("responses") {
                    part.list("events")
                        .into_iter()
                        .for_each(|event| all.add(Sighting::of_event(event, call)));
                }
            }
        }
        all
    }

    fn add(&mut self, seen: Sighting<'h>) {
        // Most revisions change one key.
        let known = self.by_revision.entry(seen.revision).or_insert_with(|| Vec::with_capacity(1));
        if !known.iter().any(|other| (other.key, other.put) == (seen.key, seen.put)) {
            known.push(seen);
        }
    }

    pub(super) fn at(&self, revision: i64) -> &[Sighting<'h>] {
        self.by_revision.get(&revision).map_or(&[], Vec::as_slice)
    }

    /// The only request that can have written what was seen.
    pub(super) fn writer(&self, seen: &Sighting<'h>) -> Option<&'h Call<'h>> {
        let put = seen.put.filter(|put| !self.copied.contains(put.key))?;
        *self.writers.get(&(put.key, put.value))?
    }
}
