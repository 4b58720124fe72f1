//! What the workloads `revisions` and `kubernetes` have in common: the mix of requests, maintenance, and what clients know.

pub(super) mod knowledge;
pub(super) mod watcher;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use serde_json::{Value, json};

use super::definition::Ending;
use super::{Chooser, Generator};
use crate::etcd_method::Method;
use crate::operation::{Completion, Operation};
use knowledge::Knowledge;
use watcher::Watcher;

/// The pause after a failure. A member that is down refuses a watch stream at once.
const RETRY_PAUSE: Duration = Duration::from_millis(5);

/// One kind of request in a workload.
pub(super) struct Share {
    /// Each phase of a run takes one of these weights.
    pub(super) weights: &'static [u32],
    /// Whether a client that only reads leaves it out.
    pub(super) writes: bool,
    pub(super) draw: fn(&mut Draw<'_>) -> Operation,
}

/// All that a request is drawn from.
pub(super) struct Draw<'a> {
    pub(super) choose: &'a mut Chooser,
    pub(super) known: &'a mut Knowledge,
    pub(super) watcher: &'a mut Watcher,
}

/// The operation that must follow an operation with this result, if any.
pub(super) type Sequel = fn(&mut Draw<'_>, &Operation, &Value) -> Option<Operation>;

struct MixGenerator {
    mix: &'static [Share],
    sequel: Sequel,
    choose: Chooser,
    known: Arc<Mutex<Knowledge>>,
    watcher: Watcher,
    next: Option<Operation>,
    has_failed: bool,
}

pub(super) fn generators(
    mix: &'static [Share],
    sequel: Sequel,
) -> Box<dyn Fn(Chooser) -> Box<dyn Generator> + Send + Sync> {
    // The knowledge ends with its clients, so a sample of the workload leaves nothing behind for the run.
    let shared = Mutex::new(std::sync::Weak::new());
    Box::new(move |choose| {
        let mut shared = shared.lock().expect("no holder panics");
        let known = shared
            .upgrade()
            .unwrap_or_else(|| Arc::new(Mutex::new(Knowledge::new(choose.random.get_seed()))));
        *shared = Arc::downgrade(&known);
        Box::new(MixGenerator {
            mix,
            sequel,
            choose,
            known,
            watcher: Watcher::default(),
            next: None,
            has_failed: false,
        })
    })
}

impl Generator for MixGenerator {
    fn next(&mut self) -> Operation {
        if let Some(next) = self.next.take() {
            return next;
        }
        let known = &mut *self.known.lock().expect("no holder panics");
        let weighted = self.mix.iter().zip(known.next_weights(self.mix));
        let allowed: Vec<_> =
            weighted.filter(|(share, _)| !(share.writes && self.choose.reads_only)).collect();
        let chosen = allowed.choose_weighted(&mut self.choose.random, |(_, weight)| **weight);
        let draw = chosen.expect("a read always has a weight").0.draw;
        draw(&mut Draw { choose: &mut self.choose, known, watcher: &mut self.watcher })
    }

    fn learn(&mut self, operation: &Operation, completion: &Completion) {
        let known = &mut *self.known.lock().expect("no holder panics");
        self.has_failed = !matches!(completion, Completion::Ok(_));
        if operation.f == Method::WatchStream.name() {
            self.watcher.learn(completion);
        }
        if let Completion::Ok(result) = completion {
            known.learn(operation, result);
            self.next = (self.sequel)(
                &mut Draw { choose: &mut self.choose, known, watcher: &mut self.watcher },
                operation,
                result,
            );
        }
    }

    fn pause(&self) -> Duration {
        if self.has_failed { RETRY_PAUSE } else { Duration::ZERO }
    }
}

impl Draw<'_> {
    pub(super) fn chance(&mut self, probability: f64) -> bool {
        self.choose.random.random_bool(probability)
    }

    pub(super) fn one_of<T: Clone>(&mut self, all: &[T]) -> T {
        all.choose(&mut self.choose.random).expect("there is a choice").clone()
    }

    /// Sets a boolean field with this probability.
    pub(super) fn maybe_set(&mut self, request: &mut Value, field: &str, probability: f64) {
        if self.chance(probability) {
            request[field] = true.into();
        }
    }

    /// A unique value. `+1000` stands for so many bytes of padding.
    pub(super) fn value(&mut self) -> String {
        match (self.choose.unique_value(), self.known.padding) {
            (value, 0) => value.to_string(),
            (value, padding) => format!("{value}+{padding}"),
        }
    }

    /// A revision at one of the two ends of what the store has, next to an end, or between them.
    pub(super) fn revision(&mut self) -> i64 {
        let Knowledge { revision: latest, compacted, .. } = *self.known;
        let between = self.choose.random.random_range(compacted.min(latest).max(latest - 100)..=latest);
        (self.one_of(&[latest, compacted, between]) + self.one_of(&[0, 0, 0, -1, 1])).max(1)
    }
}

pub(super) fn operation(method: Method, request: Value) -> Operation {
    Operation::of_several(method.name(), request, Vec::new())
}

/// The fields for all keys with a prefix that ends with `/`.
pub(super) fn prefix(prefix: &str) -> Value {
    json!({ "key": prefix, "range_end": format!("{}0", prefix.trim_end_matches('/')) })
}

pub(super) fn compact(draw: &mut Draw<'_>) -> Operation {
    let revision = if draw.chance(0.6) { draw.known.revision } else { draw.revision() };
    if revision <= draw.known.revision {
        // A crash may take the answer, but not the compaction.
        draw.known.compacted = revision.max(draw.known.compacted);
    }
    let mut request = json!({ "revision": revision });
    draw.maybe_set(&mut request, "physical", if draw.known.features.awaited_compactions { 1.0 } else { 0.2 });
    operation(Method::Compact, request)
}

pub(super) fn defragment(_: &mut Draw<'_>) -> Operation {
    operation(Method::Defragment, json!({}))
}

pub(super) fn compare_members(_: &mut Draw<'_>) -> Operation {
    operation(Method::Hashes, json!({}))
}

/// A run ends with a read of all keys, and a comparison of the members.
pub(super) fn ending(root: &'static str) -> Ending {
    Ending::with(|_| vec![operation(Method::Range, prefix(root)), operation(Method::Hashes, json!({}))])
}
