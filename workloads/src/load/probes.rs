//! Probe writes: fresh requests during an outage, so that its end is seen at once.
//!
//! In an outage, all clients soon wait for their timeouts. The first acknowledged write would then show these timeouts, and not the
//! recovery of the system. A probe is sent only if no write was acknowledged for one interval. Probes have keys of their own, and are
//! not in the history.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use rafture_checker::sorting::SharedSort;
use tokio::sync::watch;
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::operation::{Access, Completion, Operation, Step};
use crate::recorder::Recorder;
use crate::systems::{Attempt, Boxed, Client, Layout, Refusal, Route, System};
use crate::workload::{self, Chooser, Generator};

/// The time between two probes.
const INTERVAL: Duration = Duration::from_millis(20);
/// The same for a system that bears few connections, or whose clients are processes.
const SPARING_INTERVAL: Duration = Duration::from_millis(200);
/// From this election timeout on, the longer interval is exact enough. Many probes would be most of the load of each long outage.
const SLOW_ELECTION: Duration = Duration::from_secs(8);
/// A probe waits this long for its answer. So at most 50 are open, or 5 with the longer interval.
const TIMEOUT: Duration = Duration::from_secs(1);
/// So many operations of a workload are drawn to find a write.
const DRAWS: usize = 100;

/// The probe writes of one run.
pub struct Probes<'a> {
    system: &'a dyn System,
    writes: Writes,
}

impl<'a> Probes<'a> {
    /// Probes with the writes of the first suitable workload among `names`, in a run with so many `workloads`. `None` if none has a
    /// write that the system supports, and that leaves the keys of the run alone.
    pub fn new(system: &'a dyn System, names: &[&str], workloads: usize) -> Option<Probes<'a>> {
        names.iter().find_map(|name| {
            let mut writes = Writes::of(name, workloads)?;
            system.supports(&writes.next()?).then_some(Probes { system, writes })
        })
    }

    /// The time between two probes.
    pub fn interval(&self) -> Duration {
        let elects_slowly = self.system.election_timeout(Duration::ZERO) >= Some(SLOW_ELECTION);
        if self.system.profile().needs_few_clients || elects_slowly { SPARING_INTERVAL } else { INTERVAL }
    }

    /// Sends probes until `stop` is true. `is_wanted` gets the start of the present gap, and says whether its end is of interest.
    pub fn run(
        mut self,
        layout: &'a Arc<Layout>,
        recorder: &'a Recorder,
        is_wanted: &'a (dyn Fn(u64) -> bool + Sync),
        mut stop: watch::Receiver<bool>,
    ) -> Boxed<'a, ()> {
        // The future is boxed so that it is compiled in this crate.
        Box::pin(async move {
            let mut ticks = interval(self.interval());
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            let (mut open, mut idle) = (FuturesUnordered::new(), Vec::new());
            let mut open_at = vec![0; layout.nodes.len()];
            let (mut round, mut untried, mut acknowledged_ns) = (0, Vec::new().into_iter(), 0);
            loop {
                let is_due = tokio::select! {
                    Some(Ended { client, first, round: sent_in, is_acknowledged }) = open.next() => {
                        open_at[first] -= 1;
                        idle.push(client);
                        if is_acknowledged {
                            acknowledged_ns = recorder.acknowledge_probe();
                        }
                        // A node that is down refuses at once. It must not use up the round.
                        !is_acknowledged && sent_in == round
                    }
                    _ = ticks.tick() => {
                        round += 1;
                        untried = order_of_nodes(&open_at, round).into_iter();
                        let changed_ns = recorder.latest_change_ns();
                        let is_silent = recorder.now() >= changed_ns + self.interval().as_nanos() as u64;
                        is_silent && is_wanted(changed_ns.max(acknowledged_ns))
                    }
                    _ = stop.wait_for(|&stop| stop) => return,
                };
                if is_due && let Some((node, write)) = untried.next().zip(self.writes.next()) {
                    open_at[node] += 1;
                    let new_client = || self.system.client(Arc::clone(layout), Route::Leader(node));
                    open.push(send(idle.pop().unwrap_or_else(new_client), node, write, round));
                }
            }
        })
    }
}

/// The nodes take turns. But one that lets its probes wait, as a paused node does, comes last.
fn order_of_nodes(open_at: &[usize], round: usize) -> Vec<usize> {
    let mut nodes: Vec<usize> = (0..open_at.len()).collect();
    nodes.order_by_key(|&node| (open_at[node], (node + round) % open_at.len()));
    nodes
}

/// A probe that is over.
struct Ended {
    client: Box<dyn Client>,
    /// The node to which it was sent first.
    first: usize,
    /// The number of the interval in which it was sent.
    round: usize,
    is_acknowledged: bool,
}

/// Sends a write to the node `first`, and follows one redirect.
async fn send(mut client: Box<dyn Client>, first: usize, write: Operation, round: usize) -> Ended {
    let deadline = Instant::now() + TIMEOUT;
    let mut attempt = client.attempt_at(first, &write, deadline).await;
    if let Attempt::Refused(Refusal { leader: Some(leader), .. }) = attempt {
        attempt = client.attempt_at(leader, &write, deadline).await;
    }
    let is_acknowledged = matches!(attempt, Attempt::Completed(Completion::Ok(_)));
    Ended { client, first, round, is_acknowledged }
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
        // Without steps, nothing says which keys an operation changes.
        (0..DRAWS).map(|_| self.0.next()).filter(|one| !one.steps.is_empty()).find(is_write)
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
            assert!(writes.next().is_none_or(|write| !write.steps.is_empty()), "{}", workload.name());
            probed.push(workload.name().to_owned());
        }
        assert!(
            ["register", "cas-register", "append", "set"]
                .iter()
                .all(|name| probed.iter().any(|one| one == name)),
            "{probed:?}"
        );
    }
}
