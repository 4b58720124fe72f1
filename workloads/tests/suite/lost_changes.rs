//! Each workload accepts a correct store in memory, and finds a change that the store loses.

use std::collections::BTreeMap;
use std::time::Duration;

use rafture_checker::check::{Limits, Question, check};
use rafture_checker::history::{Event, History};
use rafture_checker::models::ModelKind;
use rafture_checker::verdict::Verdict;
use rafture_workloads::operation::{Access, Completion, Operation, Step, Unexpected};
use rafture_workloads::workload::{Chooser, Workload, all, last_operations};
use serde_json::{Value, json};

/// How long an operation takes.
const OPERATION: Duration = Duration::from_millis(20);

/// A store in memory, whose steps can go wrong.
struct Store {
    stored: BTreeMap<String, Value>,
    /// The values that each register had.
    changes: BTreeMap<String, Vec<u64>>,
    /// For how many more operations each lease lasts, and its time to live.
    leases: BTreeMap<u64, (u32, u32)>,
    /// This access is forgotten once, although it succeeds.
    forgotten: Option<usize>,
}

impl Store {
    fn carry_out(&mut self, operation: &Operation) -> Completion {
        let mut results = Vec::new();
        for Step { key, access } in &operation.steps {
            let before = self.stored.entry(key.clone()).or_default().clone();
            match self.access(key, *access) {
                Ok(result) => results.push(result),
                Err(unexpected) => return unexpected.into(),
            }
            if access.is_change() && self.forgotten.is_some() {
                self.forgotten = self.forgotten.and_then(|left| left.checked_sub(1));
                if self.forgotten.is_none() {
                    self.stored.insert(key.clone(), before);
                    self.changes.entry(key.clone()).or_default().pop();
                }
            }
        }
        operation.succeed(results)
    }

    fn access(&mut self, key: &str, access: Access) -> Result<Value, Unexpected> {
        self.leases.values_mut().for_each(|(left, _)| *left = left.saturating_sub(1));
        let lives = |lease: u64| self.leases.get(&lease).is_some_and(|(left, _)| *left > 0);
        let stored = self.stored.get_mut(key).expect("it was read");
        match access {
            Access::Write(value) => {
                self.changes.entry(key.to_owned()).or_default().push(value);
                access.apply(stored)
            }
            Access::Changes(after) => {
                let changes = self.changes.get(key).map_or(&[][..], Vec::as_slice);
                Ok(json!({ "revision": changes.len(), "log": changes[after as usize..] }))
            }
            Access::Lease(..) if stored.as_u64().is_some_and(lives) => Err(Unexpected),
            Access::Lease(lease, ttl) => {
                *stored = lease.into();
                let ttl = ttl.div_duration_f64(OPERATION) as u32;
                self.leases.insert(lease, (ttl, ttl));
                Ok(Value::Null)
            }
            Access::KeepAlive(lease) => {
                let is_held = lives(lease) && *stored == lease;
                self.leases.entry(lease).and_modify(|(left, ttl)| *left = *ttl);
                Ok(is_held.into())
            }
            Access::EndLease(lease) if *stored == lease => {
                *stored = Value::Null;
                Ok(Value::Null)
            }
            Access::EndLease(_) => Err(Unexpected),
            simple => simple.apply(stored),
        }
    }
}

/// Carries out an operation, and adds its events.
fn invoke(store: &mut Store, events: &mut Vec<Event>, process: u64, operation: &Operation) -> Completion {
    let completion = store.carry_out(operation);
    for completion in [None, Some(&completion)] {
        let index = events.len() as u64;
        let time_ns = index * OPERATION.as_nanos() as u64 / 2;
        events.push(Event { index, ..operation.event(time_ns, process, completion) });
    }
    completion
}

/// The verdict on a workload of three clients, whose operations do not overlap.
fn verdict(workload: &dyn Workload, forgotten: Option<usize>) -> Verdict {
    let (stored, changes, leases) = <_>::default();
    let mut store = Store { stored, changes, leases, forgotten };
    let mut events = Vec::new();
    let mut generators: Vec<_> =
        (0..3).map(|client| workload.generator(Chooser::new(client, client == 2, 1))).collect();
    for client in (0..3).cycle().take(600) {
        let operation = generators[client].next();
        let completion = invoke(&mut store, &mut events, client as u64, &operation);
        generators[client].learn(&operation, &completion);
    }
    let keys = store.stored.keys().cloned().collect();
    let mut processes = 10..;
    let mut last = last_operations(workload, keys);
    while let Some(operation) = last.pop_front() {
        let process = processes.next().expect("there are enough numbers");
        let completion = invoke(&mut store, &mut events, process, &operation);
        if workload.is_done(&completion) {
            last.extend(workload.follow_up(&operation, &completion).map(|(next, _)| next));
        } else {
            last.push_front(operation);
        }
    }
    let history = History::of(&events).expect("a history");
    let outcome = check(&history, &Question::strongest(workload.model()), &Limits::NONE);
    outcome.unwrap_or_else(|error| panic!("{}: {error}", workload.name())).verdict
}

/// One change that is acknowledged and lost, early, late or at the very end.
#[test]
fn every_workload_accepts_a_right_store_and_finds_a_lost_change() {
    let has_steps = |model| !matches!(model, ModelKind::Echo | ModelKind::Etcd);
    for workload in all().into_iter().filter(|workload| has_steps(workload.model())) {
        assert_eq!(verdict(&*workload, None), Verdict::Valid, "{}", workload.name());
        if workload.name() == "long-fork" {
            // Two reads that disagree are another kind of bug.
            continue;
        }
        let found = (0..100).filter(|&change| verdict(&*workload, Some(change)) == Verdict::Invalid).count();
        let least = match workload.model() {
            ModelKind::Log => 100,
            // Most of its operations keep a lease alive, so it makes few changes.
            ModelKind::Lease => 20,
            // A register may be overwritten before anybody reads it.
            _ => 30,
        };
        assert!(found >= least, "{}: {found} of 100 lost changes were found", workload.name());
    }
}
