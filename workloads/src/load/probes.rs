//! Probe writes: fresh requests during an outage, so that its end is seen at once.
//!
//! In an outage, all clients soon wait for their timeouts. The first acknowledged write would then show these timeouts, and not the
//! recovery of the system. A probe is sent only if no write was acknowledged for one interval. Probes have keys of their own, and are
//! not in the history.

use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::operation::{Access, Completion, Operation, Step};
use crate::recorder::Recorder;
use crate::systems::{Attempt, Boxed, Client, Layout, Refusal, Route, System};
use crate::workload::{self, Chooser, Generator, Workload};

/// The time between two probes.
const INTERVAL: Duration = Duration::from_millis(20);
/// A probe waits this long for its answer. So at most 50 are open.
const TIMEOUT: Duration = Duration::from_secs(1);
/// So many operations of a workload are drawn to find a write.
const DRAWS: usize = 100;

/// Sends probe writes while `is_wanted` says so, until `stop` is true. Returns the text of `probes.jsonl`. It is empty if no probe was
/// acknowledged, or if the workloads have no write that leaves their own keys alone.
pub fn probe<'a>(
    system: &'a dyn System,
    layout: &'a Arc<Layout>,
    workloads: &'a [Box<dyn Workload>],
    recorder: &'a Recorder,
    is_wanted: &'a (dyn Fn() -> bool + Sync),
    mut stop: watch::Receiver<bool>,
) -> Boxed<'a, String> {
    // The future is boxed so that it is compiled in this crate.
    Box::pin(async move {
        let Some(mut writes) = workloads.iter().find_map(|one| Writes::of(one.name(), workloads.len()))
        else {
            return String::new();
        };
        let mut ticks = interval(INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let (mut open, mut idle) = (FuturesUnordered::new(), Vec::new());
        let mut open_at = vec![0_usize; layout.nodes.len()];
        let (mut text, mut last) = (String::new(), 0);
        loop {
            tokio::select! {
                Some(Ended { client, first, sent_ns, acknowledged_by }) = open.next() => {
                    open_at[first] -= 1;
                    idle.push(client);
                    if let Some(node) = acknowledged_by {
                        if text.is_empty() {
                            text = format!("{{\"interval_ms\":{}}}\n", INTERVAL.as_millis());
                        }
                        let (time, name) = (recorder.now(), &layout.nodes[node].name);
                        writeln!(text, r#"{{"sent":{sent_ns},"time":{time},"node":"{name}"}}"#).expect("memory can be written");
                    }
                }
                _ = ticks.tick() => {
                    let sent_ns = recorder.now();
                    let is_silent = sent_ns >= recorder.latest_change_ns() + INTERVAL.as_nanos() as u64;
                    if is_silent && is_wanted() && let Some(write) = writes.next() {
                        // In turns, but not to a node that lets its probes wait, as a paused node does.
                        let turns = (1..=open_at.len()).map(|turn| (last + turn) % open_at.len());
                        last = turns.min_by_key(|&node| open_at[node]).unwrap_or(0);
                        open_at[last] += 1;
                        let client = idle.pop().unwrap_or_else(|| system.client(Arc::clone(layout), Route::Leader(last)));
                        open.push(send(client, last, write, sent_ns));
                    }
                }
                _ = stop.wait_for(|&stop| stop) => return text,
            }
        }
    })
}

/// A probe that is over.
struct Ended {
    client: Box<dyn Client>,
    /// The node to which it was sent first.
    first: usize,
    sent_ns: u64,
    acknowledged_by: Option<usize>,
}

/// Sends a write to the node `first`, and follows one redirect.
async fn send(mut client: Box<dyn Client>, first: usize, write: Operation, sent_ns: u64) -> Ended {
    let (deadline, mut node) = (Instant::now() + TIMEOUT, first);
    let mut attempt = client.attempt_at(node, &write, deadline).await;
    if let Attempt::Refused(Refusal { leader: Some(leader), .. }) = attempt {
        node = leader;
        attempt = client.attempt_at(node, &write, deadline).await;
    }
    let acknowledged_by = matches!(attempt, Attempt::Completed(Completion::Ok(_))).then_some(node);
    Ended { client, first, sent_ns, acknowledged_by }
}

/// The unconditional writes of a workload. A server may know no other commands than those of its workload.
struct Writes(Box<dyn Generator>);

impl Writes {
    /// The writes of the workload `name`, on the keys after those of the run's `workloads`. `None` if its keys are fixed.
    fn of(name: &str, workloads: usize) -> Option<Writes> {
        // A new instance each time, because the clients of a workload may share a counter.
        let at = |place| {
            let chooser = Chooser::new(0, false, 0).of_workload(place);
            Some(Writes(workload::find(name).ok()?.generator(chooser)))
        };
        let (usual, own) = (at(0)?.next()?, at(workloads)?.next()?);
        let is_own = |step: &Step| usual.steps.iter().all(|other| other.key != step.key);
        at(workloads).filter(|_| own.steps.iter().all(is_own))
    }

    fn next(&mut self) -> Option<Operation> {
        use Access::{Add, Elements, Insert, Push, Read, Write};
        let is_plain =
            |step: &Step| matches!(step.access, Read | Elements(_) | Write(_) | Add(_) | Insert(_) | Push(_));
        let is_write =
            |one: &Operation| !one.is_read() && !one.is_repeatable && one.steps.iter().all(is_plain);
        (0..DRAWS).map(|_| self.0.next()).find(is_write)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_probe_never_touches_a_key_of_the_workload() {
        let mut probed = Vec::new();
        for workload in workload::all() {
            let Some(mut writes) = Writes::of(workload.name(), 1) else { continue };
            let mut generator = workload.generator(Chooser::new(0, false, 0));
            let keys: BTreeSet<String> =
                (0..1000).flat_map(|_| generator.next().steps).map(|step| step.key).collect();
            let mut steps = (0..1000).filter_map(|_| writes.next()).flat_map(|write| write.steps);
            assert!(steps.all(|step| !keys.contains(&step.key)), "{}", workload.name());
            probed.push(workload.name());
        }
        assert!(
            ["register", "cas-register", "append", "set"].iter().all(|name| probed.contains(name)),
            "{probed:?}"
        );
    }
}
