//! Samples: what the nodes of any system answer when they are asked for their status, and whether that follows the rules of Raft.
//!
//! [`check`] judges all answers of a run by the [`Promises`] of the system. `safety` has the checks that need no time limit, and its
//! [`Monitor`] also follows a run while it lasts. `timing` and `stability` have those that depend on the faults and on time. `events` says
//! what happened between two samples, and `coverage` how much of the run each check has seen. `groups` makes all checks for each of several groups.

mod coverage;
mod events;
mod groups;
mod majority;
mod promises;
mod safety;
mod stability;
#[cfg(test)]
mod tests;
mod timing;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::lines::{self, ParseError};
use crate::raft::learners::Learners;
use crate::sorting::inserted;
use crate::trace::Role;
use coverage::Coverage;
pub use events::{events, situations};
pub use groups::{Group, Period, check_groups};
pub use promises::{Promise, Promises};
pub use safety::Monitor;
use stability::Stability;
use timing::Timing;

/// One bug can cause thousands of violations. This many of each promise are reported.
const VIOLATIONS_MAX: usize = 3;
/// At least this many transfers must fail in a healthy cluster, and more than succeed.
const FAILED_TRANSFERS_MIN: usize = 3;
/// A check that has seen less than this share of a run was blind.
const SEEN_MIN: f64 = 0.5;

/// The status of a node. Each part is `None` if the system does not report it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Sample {
    /// Its current term.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub term: Option<u64>,
    /// Its role.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    /// Whether it follows without a vote.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub learner: bool,
    /// The candidate that it has voted for in this term, as the system names it. `None` also if it has not voted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vote: Option<String>,
    /// The leader of this term, as the system names it. `None` also if the node knows none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
    /// The index of the last entry in its log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last: Option<u64>,
    /// Its commit index.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commit: Option<u64>,
    /// The index of the last entry that it has applied.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub applied: Option<u64>,
    /// The index of the last entry that its latest snapshot covers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<u64>,
    /// The members of the cluster that vote, as the system names them, in any order.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub members: Option<Vec<String>>,
    /// A hash of its state machine.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hash: Option<String>,
    /// What names the state that has this hash, such as a revision. Without it, `applied` does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hash_at: Option<String>,
}

impl Sample {
    /// How many entries the node has applied, or else committed.
    pub fn progress(&self) -> Option<u64> {
        self.applied.or(self.commit)
    }

    /// The names of the parts that it has, as in [`Promise::needs`].
    fn parts(&self) -> impl Iterator<Item = &'static str> {
        let all = [
            ("term", self.term.is_some()),
            ("role", self.role.is_some()),
            ("vote", self.vote.is_some()),
            ("leader", self.leader.is_some()),
            ("last", self.last.is_some()),
            ("commit", self.commit.is_some()),
            ("applied", self.applied.is_some()),
            ("snapshot", self.snapshot.is_some()),
            ("members", self.members.is_some()),
            ("hash", self.hash.is_some()),
            ("hash-at", self.hash_at.is_some()),
        ];
        all.into_iter().filter_map(|(name, is_there)| is_there.then_some(name))
    }
}

/// A sample with its source: one line of `samples.jsonl`. Times are nanoseconds since the start of the run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    /// When the answer had arrived.
    pub time: u64,
    /// When the request was sent. The sample is from between these two times.
    pub asked: u64,
    /// The name of the node.
    pub node: String,
    /// The incarnation of the node. It grows with each start of the node.
    pub life: u64,
    /// The number of its disk. It grows when the node is replaced by an empty one.
    pub disk: u64,
    /// The group that the sample is about, if the description has `[groups]`. Then `life` and `disk` also grow when the node leaves that group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// What the node said.
    pub sample: Sample,
}

impl Answer {
    /// Reads line number `number` of a `samples.jsonl`. `None` if it is empty, or an incomplete last line.
    ///
    /// # Errors
    /// If it is not such a line.
    pub fn parse_line(line: &[u8], number: usize) -> Result<Option<Answer>, ParseError> {
        lines::read_line(line, number)
    }
}

/// A promise that was broken.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct BrokenPromise {
    /// The promise.
    pub invariant: Promise,
    /// The nodes whose answers show it. The first one broke the promise.
    pub nodes: Vec<String>,
    /// The times of these answers, in the same order.
    pub times_ns: Vec<u64>,
    /// What happened, for the report.
    pub sentence: String,
    /// The group in which it happened, if the description has `[groups]`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
}

#[derive(Default)]
struct Violations(Vec<BrokenPromise>);

impl Violations {
    fn add(&mut self, invariant: Promise, sources: &[(&str, u64)], sentence: String) {
        let mut same = self.0.iter().filter(|violation| violation.invariant == invariant);
        if same.clone().count() < VIOLATIONS_MAX && same.all(|violation| violation.sentence != sentence) {
            let (nodes, times_ns) = sources.iter().map(|&(node, time)| (node.to_owned(), time)).unzip();
            self.0.push(BrokenPromise { invariant, nodes, times_ns, sentence, group: None });
        }
    }
}

/// What a fault does to its nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Harm {
    /// They do nothing, or are no members.
    Stop,
    /// They can exchange no messages with a majority. That is certain in this time.
    Cut(Range<u64>),
    /// Anything else. It may slow down the whole cluster.
    Slow,
}

/// A fault, as far as it decides what nodes may do.
#[derive(Debug, Clone)]
pub struct Disturbance {
    /// The time in which it may have been active.
    pub time: Range<u64>,
    /// The nodes that could not be relied on.
    pub nodes: Vec<String>,
    /// What it did to them.
    pub harm: Harm,
}

/// A request for a leadership transfer.
#[derive(Debug, Clone)]
pub struct Transfer {
    /// From the request until it was done or given up.
    pub time: Range<u64>,
    /// Whether the cluster did it.
    pub is_done: bool,
}

/// What the system promises, and what happened to it in a run.
#[derive(Debug, Clone, Default)]
pub struct Circumstances {
    /// The names of all nodes.
    pub nodes: Vec<String>,
    /// When which of them did not vote.
    pub learners: Learners,
    /// What the system promises.
    pub promises: Promises,
    /// The faults, and the times in which a node had crashed.
    pub disturbances: Vec<Disturbance>,
    /// The requests for a leadership transfer.
    pub transfers: Vec<Transfer>,
    /// Whether a fault destroyed synced data.
    pub has_data_loss: bool,
    /// How long a healthy node may stay behind without any progress. If it is zero, no check with a time limit is made.
    pub catch_up: Duration,
    /// The longest election timeout, if it is known.
    pub election_timeout: Option<Duration>,
    /// The end of the run. If it is zero, each check counts as having seen the whole run.
    pub end_ns: u64,
}

impl Circumstances {
    fn is_majority(&self, time_ns: u64, is_healthy: &dyn Fn(&String) -> bool) -> bool {
        self.learners.is_majority(&self.nodes, time_ns, is_healthy)
    }

    fn during(&self, time: &Range<u64>) -> impl Iterator<Item = &Disturbance> {
        self.disturbances.iter().filter(|one| one.time.start <= time.end && time.start <= one.time.end)
    }

    /// The faults that affect one node at any moment of `time`.
    fn faults_of(&self, node: &str, time: &Range<u64>) -> impl Iterator<Item = &Disturbance> {
        self.during(time).filter(move |one| one.nodes.iter().any(|name| name == node))
    }

    fn is_healthy(&self, node: &str, time: &Range<u64>) -> bool {
        self.faults_of(node, time).next().is_none()
    }
}

/// The result of a check.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Outcome {
    /// The number of samples of each node.
    pub samples: BTreeMap<String, u64>,
    /// The promises for which the samples had all parts, for at least half of the run.
    pub checked: Vec<Promise>,
    /// The promises that had such samples for less than that. They have not passed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub blind: Vec<Promise>,
    /// For the promises of both lists: the share of the run that their checks have seen, from 0 to 1.
    pub seen_shares: BTreeMap<Promise, f64>,
    /// How often two nodes were seen with the same state, so that their hashes were compared.
    pub compared_states: u64,
    /// How many leaders lost their term although they and a majority were healthy.
    pub deposed_leaders: usize,
    /// The first few violations of each promise.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub violations: Vec<BrokenPromise>,
}

/// Checks the answers of all nodes, which come in the order of their arrival.
pub fn check(answers: &mut dyn Iterator<Item = Answer>, circumstances: &Circumstances) -> Outcome {
    let mut checker = Checker::new(circumstances);
    answers.for_each(|answer| checker.add(&answer));
    checker.finish()
}

/// All checks of one group whose members stay the same.
struct Checker<'c> {
    circumstances: &'c Circumstances,
    monitor: Monitor,
    timing: Timing<'c>,
    stability: Stability<'c>,
    samples: BTreeMap<String, u64>,
    parts: BTreeSet<&'static str>,
    coverage: Coverage,
}

impl<'c> Checker<'c> {
    fn new(circumstances: &'c Circumstances) -> Checker<'c> {
        let Circumstances { nodes, promises, .. } = circumstances;
        let mut monitor = Monitor::new(promises.clone(), nodes.len());
        if circumstances.has_data_loss {
            monitor.expect_data_loss();
        }
        Checker {
            circumstances,
            monitor,
            timing: Timing::new(circumstances),
            stability: Stability::new(circumstances),
            samples: inserted(nodes.iter().map(|node| (node.clone(), 0))),
            parts: BTreeSet::new(),
            coverage: Coverage::default(),
        }
    }

    fn add(&mut self, answer: &Answer) {
        self.samples.get_mut(&answer.node).into_iter().for_each(|count| *count += 1);
        self.parts.extend(answer.sample.parts());
        self.coverage.add(answer, self.circumstances.end_ns);
        self.monitor.add(answer);
        if !self.circumstances.catch_up.is_zero() {
            self.timing.add(answer, &mut self.monitor.violations);
            self.stability.add(answer);
        }
    }

    fn finish(self) -> Outcome {
        let Checker { circumstances, mut monitor, stability, samples, parts, coverage, .. } = self;
        let (promises, is_timed) = (&circumstances.promises, !circumstances.catch_up.is_zero());
        if is_timed {
            stability.check(&mut monitor.violations);
            check_transfers(circumstances, &mut monitor.violations);
        }
        let has_parts = |promise: Promise| {
            let needs = promise.needs();
            !needs.is_empty() && needs.iter().all(|group| group.iter().any(|part| parts.contains(part)))
        };
        let is_possible = |promise: Promise| match promise {
            Promise::OneLeader | Promise::Durable => !circumstances.has_data_loss,
            Promise::State => monitor.compared_states > 0,
            Promise::Members | Promise::CatchUp => is_timed && !circumstances.has_data_loss,
            Promise::CheckQuorum => is_timed && circumstances.election_timeout.is_some(),
            Promise::Transfer => is_timed && !circumstances.transfers.is_empty(),
            Promise::Calm | Promise::PreVote => is_timed,
            _ => true,
        };
        let all = Promise::ALL.iter().map(|&(promise, _)| promise);
        let made = all.filter(|&one| promises.has(one) && has_parts(one) && is_possible(one));
        let seen_shares: BTreeMap<Promise, f64> =
            inserted(made.map(|one| (one, (100.0 * coverage.share(one, circumstances)).floor() / 100.0)));
        let (checked, blind) = seen_shares.keys().partition(|one| seen_shares[one] >= SEEN_MIN);
        Outcome {
            samples,
            checked,
            blind,
            seen_shares,
            compared_states: monitor.compared_states,
            deposed_leaders: stability.deposed.len(),
            violations: monitor.violations.0,
        }
    }
}

fn check_transfers(circumstances: &Circumstances, violations: &mut Violations) {
    let is_undisturbed = |transfer: &&Transfer| circumstances.during(&transfer.time).next().is_none();
    let (done, failed): (Vec<&Transfer>, Vec<&Transfer>) =
        circumstances.transfers.iter().filter(is_undisturbed).partition(|transfer| transfer.is_done);
    if circumstances.promises.has(Promise::Transfer)
        && failed.len() >= FAILED_TRANSFERS_MIN.max(done.len() + 1)
    {
        let (count, all) = (failed.len(), failed.len() + done.len());
        let sentence =
            format!("{count} of {all} leadership transfers failed although all nodes were healthy");
        let times_ns = vec![failed[0].time.start];
        violations.0.push(BrokenPromise {
            invariant: Promise::Transfer,
            nodes: Vec::new(),
            times_ns,
            sentence,
            group: None,
        });
    }
}
