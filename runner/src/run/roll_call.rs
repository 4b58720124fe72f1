//! Asks each node after the faults whether it is back. `verdict/nodes.rs` judges the answers.
//!
//! A node is back if it gives a status, serves a read, or redirects to the leader. A description may not say what a redirect looks
//! like. So its nodes are also asked before the first fault, and a refusal that a healthy node gave then counts as an answer.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use rafture_checker::raft::samples::Promise;
use rafture_nemesis::clock::RunClock;
use rafture_workloads::load::ServiceProof;
use rafture_workloads::operation::{Completion, Operation};
use rafture_workloads::recorder::Recorder;
use rafture_workloads::systems::described::groups::Outline;
use rafture_workloads::systems::{Attempt, Layout, Refusal, Route, System};
use rafture_workloads::workload::{self, Workload};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::Arguments;
use super::patience::Patience;

/// How long a node may take for one answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
const PAUSE: Duration = Duration::from_millis(100);
/// Without `--serve-within`, a node gets at least this time after the healing, as it does for a start.
const RETURN_TIME_MIN: Duration = Duration::from_secs(30);

/// A node that did not answer.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Absent {
    pub(super) node: String,
    /// When it was asked, in nanoseconds since the start of the run.
    pub(super) asked: Range<u64>,
    /// The time that it had to get. On a busy machine, it is asked for longer.
    pub(super) limit: Option<Duration>,
    /// What the last question got.
    pub(super) got: String,
    /// False if a healthy node may give the same refusal, for all that is known.
    pub(super) is_certain: bool,
}

pub(super) struct RollCall<'a> {
    system: &'a dyn System,
    layout: &'a Arc<Layout>,
    read: Option<Operation>,
    /// For each node, whether its status says more than that a port is open.
    has_status: Vec<bool>,
    /// The nodes to which clients go. Of the others, it is enough that they are ready.
    client_nodes: Vec<usize>,
    /// The refusals of healthy nodes, once they are known.
    usual: RefCell<Option<BTreeSet<String>>>,
}

impl<'a> RollCall<'a> {
    pub(super) fn new(
        arguments: &Arguments,
        system: &'a dyn System,
        layout: &'a Arc<Layout>,
        workloads: &[Box<dyn Workload>],
    ) -> RollCall<'a> {
        let is_foreign = system.profile().has_described_responses || arguments.system.is_maelstrom();
        let nodes = layout.nodes.len();
        RollCall {
            system,
            layout,
            read: workloads.iter().find_map(|workload| workload::plain_read(workload.name())),
            has_status: (0..nodes)
                .map(|node| !is_foreign || system.sampler(Arc::clone(layout), node).is_some())
                .collect(),
            client_nodes: Outline::of(system, nodes).client_nodes,
            // The built-in clients know all redirects.
            usual: RefCell::new((!is_foreign).then(BTreeSet::new)),
        }
    }

    /// Asks each node once, as soon as the cluster serves. The answers count only if `is_healthy` still holds then.
    pub(super) async fn learn_refusals(&self, recorder: &Recorder, is_healthy: impl Fn() -> bool) {
        if self.usual.borrow().is_some() {
            return;
        }
        while !recorder.has_served(0) {
            sleep(PAUSE).await;
        }
        // The followers hear of a new leader a moment after it serves.
        sleep(PAUSE).await;
        let answers = join_all((0..self.layout.nodes.len()).map(|node| self.read_at(node))).await;
        if is_healthy() {
            let refusals = answers.into_iter().filter_map(|answer| answer?.err());
            self.usual.replace(Some(refusals.map(|refusal| without_numbers(&refusal)).collect()));
        }
    }

    /// The refusals of healthy nodes, if they are known.
    pub(super) fn refusals(&self) -> Option<BTreeSet<String>> {
        self.usual.borrow().clone()
    }

    /// Takes over those of an earlier run.
    pub(super) fn set_refusals(&self, refusals: Option<BTreeSet<String>>) {
        self.usual.replace(refusals);
    }

    /// Whether its answers would say nothing, because it has only a read, and no node serves that one.
    pub(super) fn is_blind(&self, proof: &ServiceProof) -> bool {
        let key = self.read.as_ref().map(|read| &read.steps[0].key);
        self.has_status.contains(&false)
            && proof.unserved.iter().any(|streak| streak.is_read && Some(&streak.key) == key)
    }

    /// Asks each node until it answers, or until its time is over. Each is asked at least once.
    pub(super) async fn call(
        &self,
        time_of: impl Fn(&str) -> Duration,
        clock: RunClock,
        patience: &Patience,
    ) -> Vec<Absent> {
        let of_node = async |node: usize| {
            let (name, from_ns) = (&self.layout.nodes[node].name, clock.now());
            let limit = time_of(name);
            loop {
                let is_last = patience.is_over(from_ns, limit);
                let (got, is_certain) = self.ask(node).await.err()?;
                if is_last || !is_certain {
                    return Some(Absent {
                        node: name.clone(),
                        asked: from_ns..clock.now(),
                        limit: Some(limit),
                        got,
                        is_certain,
                    });
                }
                sleep(PAUSE).await;
            }
        };
        join_all((0..self.layout.nodes.len()).map(of_node)).await.into_iter().flatten().collect()
    }

    /// The error says what the question got, and whether a healthy node would certainly answer otherwise.
    async fn ask(&self, node: usize) -> Result<(), (String, bool)> {
        let is_up = self.system.status(&self.layout.nodes[node], ANSWER_TIMEOUT).await.is_some();
        if is_up && self.has_status[node] {
            return Ok(());
        }
        match (self.read_at(node).await, &*self.usual.borrow()) {
            (Some(Ok(())), _) => Ok(()),
            (Some(Err(got)), Some(usual)) if usual.contains(&without_numbers(&got)) => Ok(()),
            (Some(Err(got)), usual) => Err((got, usual.is_some() || !is_up)),
            (None, _) if is_up => Ok(()),
            (None, _) => Err(("no status".into(), true)),
        }
    }

    /// `None` if the workloads have no read, or the node has no clients.
    async fn read_at(&self, node: usize) -> Option<Result<(), String>> {
        let read = self.read.as_ref().filter(|_| self.client_nodes.contains(&node))?;
        let mut client = self.system.client(Arc::clone(self.layout), Route::Fixed(node));
        Some(match client.attempt_at(node, read, Instant::now() + ANSWER_TIMEOUT).await {
            Attempt::Completed(Completion::Ok(_)) | Attempt::Refused(Refusal { leader: Some(_), .. }) => {
                Ok(())
            }
            Attempt::Completed(Completion::Fail(reason) | Completion::Info(reason))
            | Attempt::Refused(Refusal { reason, .. })
            | Attempt::Unknown(reason) => Err(reason.into_owned()),
        })
    }
}

/// How long a node is asked, if the faults were healed so long ago.
pub(super) fn return_time(arguments: &Arguments, system: &dyn System, since_healing: Duration) -> Duration {
    let has_limit = arguments.serve_within.is_some() || system.profile().promises.has(Promise::QuickRecovery);
    let for_start =
        if has_limit { Duration::ZERO } else { RETURN_TIME_MIN.max(system.profile().start_timeout) };
    arguments.longest_outage().max(for_start.saturating_sub(since_healing))
}

/// A refusal names another address or term each time. Its first number is kept if that is a status of HTTP.
fn without_numbers(refusal: &str) -> String {
    let is_status = |word: &&str| word.len() == 3 && word.starts_with(['3', '4', '5']);
    let first = refusal.split(|letter: char| !letter.is_ascii_digit()).find(|word| !word.is_empty());
    let words = refusal
        .split(|letter: char| !letter.is_alphanumeric())
        .filter(|word| !word.contains(char::is_numeric));
    first.filter(is_status).into_iter().chain(words).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_that_differ_only_in_addresses_and_terms_are_the_same() {
        assert_eq!(
            without_numbers("421 ask n1 at 10.0.0.1:80, term 3"),
            without_numbers("421 ask n2 at 10.0.0.12:80, term 15")
        );
        assert_ne!(without_numbers("421 ask n1"), without_numbers("503 locked"));
        assert_ne!(without_numbers("status 421"), without_numbers("status 503"));
    }
}
