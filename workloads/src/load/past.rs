//! What new clients must know of earlier ones, so that they can continue their history from one instant on.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, Write};

use rafture_checker::effect::Effect;
use rafture_checker::history::{EventKind, Process};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{CLIENTS_MAX, Clients, Written};
use crate::footprint::Kind;

/// So many clients can continue a history in any case.
const NEW_CLIENTS_MAX: usize = 200;
/// A fork reads so many of the latest keys that were written once, and as many of the older ones.
const WRITTEN_MAX: usize = 48;
/// The error of an operation that was open at the instant.
const CRASHED: &str = "all nodes have crashed";

/// What clients have done. Times are nanoseconds since the start of the run.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Past {
    /// When each client was made. A number is never used twice, because values and locks have the number of their client.
    clients: Vec<u64>,
    /// For each workload: its keys, each with the time of its first use.
    keys: Vec<BTreeMap<String, u64>>,
    /// For each workload: the kinds of operations that get service from a healthy cluster, each with whether it writes.
    kinds: Vec<BTreeSet<(String, bool)>>,
    /// The keys that were written once.
    pub written: Vec<Written>,
}

/// Where a history goes on.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Position {
    /// The number of its events.
    pub(crate) events: u64,
    /// The first number that no process has had.
    pub(crate) process: u64,
}

impl Past {
    /// This, and what these clients have done after it.
    #[must_use]
    pub fn and(mut self, clients: &Clients) -> Past {
        self.keys.resize(clients.recorders.len(), BTreeMap::new());
        self.kinds.resize(clients.recorders.len(), BTreeSet::new());
        for worker in &clients.workers {
            self.clients.push(worker.made_ns);
            for (key, &used_ns) in &worker.keys {
                let first_ns = self.keys[worker.workload].entry(key.clone()).or_insert(used_ns);
                *first_ns = used_ns.min(*first_ns);
            }
        }
        for (kinds, recorder) in self.kinds.iter_mut().zip(&clients.recorders) {
            let served = recorder.service(|account| account.kinds(recorder.workload()));
            kinds.extend(served.into_iter().map(|kind| (kind.f.into_owned(), kind.effect.writes())));
        }
        self
    }

    /// Whether enough numbers are left for new clients at this instant.
    pub fn can_continue(&self, time_ns: u64) -> bool {
        self.clients.iter().filter(|&&made_ns| made_ns <= time_ns).count() + NEW_CLIENTS_MAX <= CLIENTS_MAX
    }

    /// What was known at this instant.
    #[must_use]
    pub fn until(&self, time_ns: u64) -> Past {
        let used = |keys: &BTreeMap<String, u64>| {
            keys.iter()
                .filter(|(_, used_ns)| **used_ns <= time_ns)
                .map(|(key, ns)| (key.clone(), *ns))
                .collect()
        };
        let written = &self.written[..self.written.partition_point(|write| write.time_ns <= time_ns)];
        let (older, latest) = written.split_at(written.len().saturating_sub(WRITTEN_MAX));
        let chosen = older.iter().step_by(older.len().div_ceil(WRITTEN_MAX).max(1)).chain(latest);
        Past {
            clients: self.clients.iter().copied().filter(|&made_ns| made_ns <= time_ns).collect(),
            keys: self.keys.iter().map(used).collect(),
            kinds: self.kinds.clone(),
            written: chosen.map(|write| Written { instead: None, ..write.clone() }).collect(),
        }
    }

    /// The number of the first new client.
    pub(super) fn next_client(&self) -> usize {
        self.clients.len()
    }

    /// The keys of a workload.
    pub(super) fn keys(&self, workload: usize) -> impl Iterator<Item = (&String, u64)> {
        self.keys.get(workload).into_iter().flatten().map(|(key, used_ns)| (key, *used_ns))
    }

    pub(super) fn kinds(&self, workload: usize) -> impl Iterator<Item = Kind> {
        let kind = |(f, writes): &(String, bool)| Kind {
            f: f.clone().into(),
            effect: if *writes { Effect::Write } else { Effect::Read },
        };
        self.kinds.get(workload).into_iter().flatten().map(kind)
    }
}

/// Copies a history up to an instant. The operations that were open then get an unknown outcome.
///
/// An operation of an open loop has the time at which it was due. If it is after the first later line, it was not sent before the instant.
///
/// # Errors
/// If `history` is not one that a [`crate::recorder::Recorder`] has written, or `out` cannot be written.
pub fn cut_history(history: &mut dyn BufRead, time_ns: u64, out: &mut dyn Write) -> io::Result<Position> {
    #[derive(Deserialize)]
    struct Head {
        time: u64,
        process: Process,
        #[serde(rename = "type")]
        kind: EventKind,
    }

    let (mut position, mut open, mut line) = (Position::default(), BTreeMap::new(), Vec::new());
    while history.read_until(b'\n', &mut line)? > 0 {
        let Head { time, process, kind } = serde_json::from_slice(&line)?;
        if time > time_ns {
            break;
        }
        out.write_all(&line)?;
        position.events += 1;
        if let Process::Client(number) = process {
            position.process = position.process.max(number + 1);
            match kind {
                EventKind::Invoke => open.insert(number, line.clone()),
                _ => open.remove(&number),
            };
        }
        line.clear();
    }
    for invocation in open.into_values() {
        let mut event: serde_json::Map<String, Value> = serde_json::from_slice(&invocation)?;
        let ending = [("index", json!(position.events)), ("time", json!(time_ns)), ("type", json!("info"))];
        event.extend(ending.map(|(name, value)| (name.to_owned(), value)));
        event.insert("error".into(), CRASHED.into());
        // The name of the workload must end the line.
        let workload = event.remove("workload");
        let text = Value::Object(event).to_string();
        match workload {
            Some(name) => writeln!(out, "{},\"workload\":{name}}}", &text[..text.len() - 1])?,
            None => writeln!(out, "{text}")?,
        }
        position.events += 1;
    }
    Ok(position)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

    use rafture_checker::history::parse_jsonl;

    use super::*;
    use crate::operation::Operation;
    use crate::recorder::{Recorder, lines_of};

    #[test]
    fn a_cut_keeps_what_was_acknowledged_and_leaves_open_operations_unknown() {
        let time = Arc::new(AtomicU64::new(0));
        let recorder = Recorder::new(Arc::new(move || time.fetch_add(1, Relaxed))).of_workload("register");
        let write = Operation::write("x", 7);
        let [early, open] = [3, 8].map(|process| recorder.invoke(process, &write, "n1", None));
        recorder.complete(early, &write.done(), "n1");
        recorder.complete(open, &write.done(), "n1");
        let _late = recorder.invoke(20, &write, "n1", Some(1));
        let mut cut = Vec::new();
        let position = cut_history(&mut &recorder.take()[..], 2, &mut cut).expect("a history");
        assert_eq!((position.events, position.process), (4, 9));
        let events = parse_jsonl(&lines_of("register", &cut)).expect("a history");
        let ends = Vec::from_iter(events[2..].iter().map(|event| (event.index, event.process, event.kind)));
        assert_eq!(ends, [(2, Process::Client(3), EventKind::Ok), (3, Process::Client(8), EventKind::Info)]);
    }
}
