//! What one client does with its watch stream: it reads, stops reading, asks for progress, and resumes its watches on a new stream.

use std::collections::{BTreeMap, VecDeque};

use serde_json::{Value, json};

use super::knowledge::MOD_REVISION;
use super::{Draw, operation};
use crate::etcd_method::Method;
use crate::operation::{Completion, Operation};

#[derive(Default)]
pub(crate) struct Watcher {
    /// The number of the open stream.
    stream: Option<u64>,
    /// The requests to create a watch that have no answer yet.
    requested: VecDeque<Value>,
    /// The request that would resume each watch, by `watch_id`.
    watches: BTreeMap<i64, Value>,
    /// The turns until the client gives the stream up.
    life: u32,
    /// The turns in which it does not read.
    stall: u32,
    /// The probabilities of a stall and of a progress request in each turn.
    stall_chance: f64,
    progress_chance: f64,
}

/// What a client does when it is the turn of its stream.
pub(crate) enum Turn {
    Send(Operation),
    /// It is a slow reader, and does something else.
    Skip,
    /// It needs new watches: see [`Draw::open_stream`].
    Begin,
}

impl Draw<'_> {
    /// `extra` is one more watch for an open stream. It replaces another watch, if there are several.
    pub(crate) fn watch_turn(&mut self, extra: Option<Value>) -> Turn {
        let watcher = &mut *self.watcher;
        if watcher.life == 0 || (watcher.watches.is_empty() && watcher.requested.is_empty()) {
            return Turn::Begin;
        }
        let Some(stream) = watcher.stream else {
            let resumed = watcher.watches.values().chain(&watcher.requested).cloned().collect();
            return if self.chance(0.7) { Turn::Send(self.open_stream(resumed)) } else { Turn::Begin };
        };
        if watcher.stall > 0 {
            watcher.stall -= 1;
            return Turn::Skip;
        }
        watcher.life -= 1;
        let replaced = watcher.watches.keys().nth(1).filter(|_| extra.is_some());
        let cancel = replaced.map(|id| json!({ "cancel_request": { "watch_id": id } }));
        Turn::Send(self.send(stream, Vec::from_iter(extra), cancel))
    }

    pub(crate) fn open_stream(&mut self, watches: Vec<Value>) -> Operation {
        let stream = self.choose.unique_value();
        *self.watcher = Watcher {
            stream: Some(stream),
            life: self.one_of(&[10, 30, 100, 300]),
            stall_chance: self.one_of(&[0.0, 0.0, 0.05]),
            progress_chance: self.one_of(&[0.0, 0.1, 0.7]),
            ..Watcher::default()
        };
        self.send(stream, watches, None)
    }

    fn send(&mut self, stream: u64, watches: Vec<Value>, cancel: Option<Value>) -> Operation {
        let mut requests: Vec<Value> =
            watches.iter().map(|watch| json!({ "create_request": watch })).chain(cancel).collect();
        self.watcher.requested.extend(watches);
        if self.chance(self.watcher.progress_chance) {
            requests.push(json!({ "progress_request": {} }));
        }
        if self.chance(self.watcher.stall_chance) {
            self.watcher.stall = self.one_of(&[10, 50, 200]);
        }
        operation(Method::WatchStream, json!({ "stream": stream, "requests": requests }))
    }
}

impl Watcher {
    pub(super) fn learn(&mut self, completion: &Completion) {
        let Completion::Ok(result) = completion else {
            self.stream = None;
            return;
        };
        self.stream.take_if(|_| result["closed"].is_string());
        for response in result["responses"].as_array().into_iter().flatten() {
            let id = response["watch_id"].as_i64().unwrap_or(0);
            if response["created"] == true {
                self.watches.extend(self.requested.pop_front().map(|request| (id, request)));
            }
            if response["canceled"] == true {
                self.watches.remove(&id);
            }
            let last =
                response["events"].as_array().and_then(|events| events.last()?["kv"][MOD_REVISION].as_i64());
            if let Some((watch, last)) = self.watches.get_mut(&id).zip(last) {
                watch["start_revision"] = (last + 1).into();
            }
        }
    }
}
