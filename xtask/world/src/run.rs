//! One simulated run from its plan to its result, and how a failing plan is shrunk.
//!
//! The checker has the rules of safety. The checks here drive the healed cluster, or read what only this node shows.

use std::collections::BTreeMap;
use std::mem::discriminant;
use std::time::Duration;

use rafture_checker::abstract_states::{AbstractState, Sighting};
use rafture_checker::check::{self, Limits, Question};
use rafture_checker::history::{EventKind, History};
use rafture_checker::liveness::{self, AffectedSpan};
use rafture_checker::sorting::SharedSort;
use rafture_checker::verdict::Verdict;
use rafture_nemesis::fault::Simulated;
use rafture_nemesis::hosts::Link;
use rafture_nemesis::schedule::reduce::reduce;
use rafture_nemesis::schedule::{PlannedFault, Schedule};
use rafture_node::raft::{Change, NodeId};
use rafture_node::replica::Request;
use rafture_node::resp::Reply;
use rand::RngExt;

use crate::broken::{Broken, RECOVERY, SELF_CHECK};
use crate::fault::LONGEST_SYNC_US;
use crate::plan::Plan;
use crate::world::{MS, World};
use rafture_simulated_node::disk::Crash;
use rafture_simulated_node::node::address;

/// Attempts of a leadership transfer or a membership change. Messages may be lost even in a healthy cluster.
const ATTEMPTS: u32 = 4;
/// A leader must answer an administrator within this many of the longest election timeouts.
const ANSWER_TIMEOUTS: u32 = 30;
/// The id of the cut that leaves a node behind at the end.
const LAST_CUT: u64 = u64::MAX;
/// A node that catches up at the end crashes within this time, if it does.
const CATCH_UP_MS: u64 = 100;
/// Clients that wait for longer between two operations do not show whether the cluster serves.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// How long clients use the cluster after the last fault.
const QUIET_WINDOW: Duration = Duration::from_secs(2);
/// How long the last operations of the workload may take after that.
const FINISH_TIMEOUT: Duration = Duration::from_secs(20);
/// How long all members then have to reach the same state.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(20);
/// A healthy majority must serve clients within this many of the longest election timeouts.
const SERVE_WITHIN_TIMEOUTS: u32 = 20;
/// How often the end of a run looks at the cluster, in nanoseconds.
const POLL_NS: u64 = 50 * MS;
/// A leadership can end for a reason that is older than this many of the longest election timeouts.
const SETTLE_TIMEOUTS: u32 = 4;

/// The result of a run.
#[derive(Debug, Clone)]
pub struct Outcome {
    /// What is wrong, if anything.
    pub problem: Option<Problem>,
    /// Operations that succeeded.
    pub acknowledged: u64,
    /// Entries that were committed.
    pub committed: u64,
    /// Simulated events.
    pub events: u64,
    /// Messages between nodes, and their bytes.
    pub messages: (u64, u64),
    /// Virtual time that passed.
    pub simulated: Duration,
    /// The situations that the cluster reached.
    pub situations: BTreeMap<AbstractState, Sighting>,
    /// One line for each event, if the run was traced.
    pub trace: Vec<String>,
}

/// What is wrong.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Problem {
    /// An invariant of Raft does not hold.
    Invariant(Broken),
    /// A node panicked, with this message.
    Crash(String),
    /// The checker rejects the history of the clients, for this reason.
    History(String),
    /// Clients were not served although a majority of the members was healthy.
    Stall(String),
    /// The run proves nothing, for this reason.
    Vacuous(String),
    /// A scenario did not have the expected result, for this reason.
    Scenario(String),
}

impl std::fmt::Display for Problem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            // The sentence of a self-check has its name.
            Problem::Invariant(broken) if broken.name == SELF_CHECK => f.write_str(&broken.sentence),
            Problem::Invariant(broken) => write!(f, "{}: {}", broken.name, broken.sentence),
            Problem::Crash(panic) => write!(f, "a node crashed: {panic}"),
            Problem::History(sentence) => write!(f, "history of the clients: {sentence}"),
            Problem::Vacuous(sentence) => write!(f, "the run proves nothing: {sentence}"),
            Problem::Stall(sentence) | Problem::Scenario(sentence) => f.write_str(sentence),
        }
    }
}

impl Problem {
    /// The check that has found it.
    pub fn check(&self) -> &'static str {
        match self {
            Problem::Invariant(broken) if broken.name == SELF_CHECK => "steps",
            Problem::Invariant(broken) if broken.name == RECOVERY => "recovery",
            Problem::Invariant(_) => "invariants",
            Problem::Crash(_) => "crashes",
            Problem::History(_) => "history",
            Problem::Stall(_) => "liveness",
            Problem::Vacuous(_) => "vacuity",
            Problem::Scenario(_) => "scenario",
        }
    }

    /// Whether it is a bug of the nodes. A run that proves nothing shows none.
    pub fn is_violation(&self) -> bool {
        !matches!(self, Problem::Vacuous(_))
    }

    /// Whether two problems are probably the same bug.
    fn is_like(&self, other: &Problem) -> bool {
        match (self, other) {
            (Problem::Invariant(one), Problem::Invariant(other)) => one.name == other.name,
            _ => discriminant(self) == discriminant(other),
        }
    }
}

impl Outcome {
    pub(crate) fn of(world: World, problem: Option<Problem>) -> Outcome {
        Outcome {
            problem,
            acknowledged: world.acknowledged,
            committed: world.records.committed,
            events: world.events,
            messages: (world.messages, world.message_bytes),
            simulated: Duration::from_nanos(world.now),
            situations: world.situations.reached,
            trace: world.trace.into_lines(),
        }
    }
}

/// Runs a plan. If `traced`, the outcome has a line for each event.
pub fn run(plan: &Plan, traced: bool) -> Outcome {
    let mut world = World::new(plan, traced);
    let played = catch_panic(|| {
        follow_schedule(&mut world, &plan.schedule);
        if world.broken.is_none() {
            world.run_until(nanoseconds(plan.faults_end() + QUIET_WINDOW));
            let behind = plan.leaves_behind.then(|| leave_behind(&mut world)).flatten();
            finish(&mut world);
            if let Some(behind) = behind.filter(|_| world.broken.is_none()) {
                catch_up(&mut world, behind);
            }
            check_convergence(&mut world);
            if plan.ends_with_change {
                check_changes(&mut world);
            }
            check_transfer(&mut world);
            check_final_logs(&mut world);
        }
    });
    if let Err(panic) = played {
        return Outcome::of(world, Some(Problem::Crash(panic)));
    }
    let problem = world.broken.take().map(Problem::Invariant);
    let problem = problem.or_else(|| check_history(&world)).or_else(|| check_liveness(&world));
    let problem = problem.or_else(|| check_leaderships(&world));
    Outcome::of(world, problem)
}

/// Calls `simulate`. If a node panics, returns its place and message. A panic of the simulation itself goes on.
pub(crate) fn catch_panic<T>(simulate: impl FnOnce() -> T) -> Result<T, String> {
    let is_of_a_node = |file: &str| !file.is_empty() && !file.starts_with(file!().trim_end_matches("run.rs"));
    rafture_adaptor::catch(is_of_a_node, simulate)
}

/// Lets the clients carry out the last operations of the workload.
fn finish(world: &mut World) {
    world.begin_last_operations();
    world.run_until(world.now + nanoseconds(world.workload.quiet_time()));
    world.wait_for(nanoseconds(FINISH_TIMEOUT), POLL_NS, World::has_ended);
}

/// Partitions a follower, so that it misses the last operations.
fn leave_behind(world: &mut World) -> Option<usize> {
    let (leader, raft) = world.leading()?;
    let nodes = world.plan.options.nodes;
    let behind = (leader + 1) % nodes;
    let links = (0..world.nodes.len()).filter(|&node| node != behind);
    let links = links.flat_map(|node| [Link { from: node, to: behind }, Link { from: behind, to: node }]);
    // After the last change, fewer voters may be left than at the start.
    let is_possible = raft.configuration().is_quorum(|voter| voter.0 as usize != behind + 1);
    is_possible.then(|| {
        world.network.cuts.insert(LAST_CUT, links.collect());
        behind
    })
}

/// All nodes make a snapshot. Then the node that was partitioned returns, and nobody writes any more. It may crash while it catches up.
fn catch_up(world: &mut World, behind: usize) {
    world.is_closed = true;
    for node in 0..world.nodes.len() {
        if world.nodes[node].running.is_some() {
            world.submit(node, Request::Snapshot);
        }
    }
    world.run_until(world.now + 100_000_000);
    world.network.cuts.remove(&LAST_CUT);
    if world.random.random_bool(0.5) {
        let after_ms = world.random.random_range(1..CATCH_UP_MS);
        world.run_until(world.now + after_ms * 1_000_000);
        world.crash(behind, Crash::Process, u32::MAX);
        world.run_until(world.now + 10_000_000);
        world.start(behind);
    }
}

/// A healthy cluster adds a member and removes it again. In half of the runs, the new member is down at first.
fn check_changes(world: &mut World) {
    let Some((_, raft)) = world.leading().filter(|_| world.broken.is_none()) else { return };
    let members = raft.configuration().members();
    let Some(new) = world.nodes.iter().position(|node| !members.contains(&node.id)) else { return };
    let id = world.nodes[new].id;
    let add = Change { voters: [(id, address(id))].into(), ..Change::default() };
    if world.random.random_bool(0.5) {
        world.crash(new, Crash::Process, u32::MAX);
        is_made(world, &add);
        world.start(new);
    }
    for (change, what) in [(add, "add"), (Change { remove: [id].into(), ..Change::default() }, "remove")] {
        if !(0..ATTEMPTS).any(|_| is_made(world, &change)) {
            let sentence = format!("a healthy cluster did not {what} the member {id} in {ATTEMPTS} attempts");
            world.fail_check(RECOVERY, sentence);
        }
        check_convergence(world);
    }
}

/// Asks the leader for a change, and returns whether it has acknowledged it. If not, the cluster gets time for an election.
fn is_made(world: &mut World, change: &Change) -> bool {
    let timeout = nanoseconds(world.plan.options.election_timeout.1);
    if let Some(leader) = world.leader().filter(|_| world.broken.is_none()) {
        let request = world.submit(leader, Request::Change(change.clone()));
        let is_answered = |world: &World| world.replies.contains_key(&request);
        world.wait_for(u64::from(ANSWER_TIMEOUTS) * timeout, timeout / 10, is_answered);
        if world.replies.get(&request) == Some(&Reply::Simple("OK")) {
            return true;
        }
    }
    world.run_until(world.now + u64::from(SETTLE_TIMEOUTS) * timeout);
    false
}

/// A healthy cluster transfers its leadership at once, without waiting for an election timeout.
fn check_transfer(world: &mut World) {
    let options = world.plan.options.clone();
    for _ in 0..ATTEMPTS {
        let is_possible = world.broken.is_none() && options.nodes > 1;
        let Some((leader, raft)) = world.leading().filter(|_| is_possible) else { return };
        let Some(&target) = raft.configuration().voters.iter().find(|&&voter| voter != raft.id()) else {
            return;
        };
        world.submit(leader, Request::Transfer(Some(target)));
        world.run_until(world.now + nanoseconds(options.election_timeout.0));
        if world.leader() == Some(target.0 as usize - 1) {
            return;
        }
        world.run_until(world.now + nanoseconds(SETTLE_TIMEOUTS * options.election_timeout.1));
    }
    let sentence = format!("a healthy cluster did not transfer its leadership in {ATTEMPTS} attempts");
    world.fail_check(RECOVERY, sentence);
}

/// After a power loss of all nodes, a quorum still has all committed entries.
fn check_final_logs(world: &mut World) {
    let Some((_, raft)) = world.leading().filter(|_| world.broken.is_none()) else { return };
    let voters = raft.configuration().voters.clone();
    (0..world.nodes.len()).for_each(|node| world.crash(node, Crash::Torn, 0));
    (0..world.nodes.len()).for_each(|node| world.start(node));
    let log = |id: NodeId| (id.to_string(), Some(world.nodes[id.0 as usize - 1].synced.final_log()));
    world.records.monitor.check_final_logs(&voters.into_iter().map(log).collect());
    world.notice_violation();
}

fn nanoseconds(duration: Duration) -> u64 {
    duration.as_nanos() as u64
}

/// Injects and undoes all faults at their times.
fn follow_schedule(world: &mut World, schedule: &Schedule) {
    let weak_disk_us = world.plan.weak_disk_us;
    if weak_disk_us > 0 {
        world.repair_disks(weak_disk_us);
        let (to_ns, nodes) =
            (nanoseconds(world.plan.faults_end()), vec![format!("n{}", world.weakest_node() + 1)]);
        world.affected.push(AffectedSpan { from_ns: 0, to_ns, nodes });
    }
    let mut steps: Vec<(u64, bool, &PlannedFault)> = Vec::new();
    for planned in &schedule.faults {
        steps.push((planned.at_ms, true, planned));
        steps.push((planned.at_ms + planned.lasts_ms, false, planned));
    }
    steps.order_by_key(|(at_ms, is_start, planned)| (*at_ms, *is_start, planned.id));
    for (at_ms, is_start, planned) in steps {
        world.run_until(at_ms * 1_000_000);
        if world.broken.is_some() {
            break;
        }
        if !is_start {
            world.undo(planned);
            continue;
        }
        let (from_ns, nodes) = (world.now, world.inject(planned));
        let mut to_ns = from_ns + planned.lasts_ms * 1_000_000;
        if planned.fault.kind.simulated == Some(Simulated::SlowDisk) {
            // The last slow sync ends after the fault.
            to_ns += LONGEST_SYNC_US * 1000;
        }
        world.affected.push(AffectedSpan { from_ns, to_ns, nodes });
    }
    world.repair_disks(0);
}

/// Without new requests, all members reach the same entry and the same state.
fn check_convergence(world: &mut World) {
    world.is_closed = true;
    if world.broken.is_some() {
        return;
    }
    // Requests that are on their way must arrive first.
    world.run_until(world.now + POLL_NS);
    world.wait_for(nanoseconds(CONVERGENCE_TIMEOUT), POLL_NS, |world| compare_members(world).is_ok());
    if let Err(difference) = compare_members(world) {
        let sentence = format!("{CONVERGENCE_TIMEOUT:?} after the last fault, {difference}");
        world.fail_check(RECOVERY, sentence);
    }
}

/// An error that says how a member differs from the leader, if one does.
fn compare_members(world: &World) -> Result<(), String> {
    let leader = world.leader().ok_or("no node leads")?;
    let leader = world.nodes[leader].replica().expect("it leads");
    let (raft, digest) = (leader.raft(), leader.machine().digest());
    let last = raft.last().index;
    if raft.commit() != last {
        return Err(format!("the leader has committed {} of {last} entries", raft.commit()));
    }
    if raft.configuration().is_joint() {
        return Err("a membership change is not finished".into());
    }
    let followers = raft.followers().into_iter().flatten();
    if let Some((id, _)) = followers.into_iter().find(|(_, progress)| progress.state_name() != "replicate") {
        return Err(format!("the leader still sends {id} one message at a time"));
    }
    for id in raft.configuration().members() {
        let Some(replica) = world.nodes[id.0 as usize - 1].replica() else {
            return Err(format!("{id} is down"));
        };
        let commit = replica.raft().commit();
        if commit != last {
            return Err(format!("{id} has committed {commit} of {last} entries"));
        }
        if replica.machine().digest() != digest {
            return Err(format!("{id} has another state than the leader"));
        }
        if replica.leader() != Some(leader.raft().id()) {
            return Err(format!("{id} sends clients to another node than the leader"));
        }
        if world.nodes[id.0 as usize - 1].open_requests() > 0 {
            return Err(format!("{id} has not answered all requests"));
        }
    }
    Ok(())
}

fn check_history(world: &World) -> Option<Problem> {
    if world.clients.is_empty() {
        return None;
    }
    let last_success = world.history.iter().rev().find(|event| event.kind == EventKind::Ok);
    let Some(last_success) = last_success else {
        return Some(Problem::Vacuous("no operation ever succeeded".into()));
    };
    if last_success.time < nanoseconds(world.plan.faults_end()) {
        let sentence = "no operation succeeded after the last fault".to_owned();
        return Some(Problem::Invariant(Broken::new(RECOVERY, sentence)));
    }
    let history = match History::of(&world.history) {
        Ok(history) => history,
        Err(error) => return Some(Problem::History(error)),
    };
    let outcome = match check::check(&history, &Question::strongest(world.workload.model()), &Limits::NONE) {
        Ok(outcome) => outcome,
        Err(error) => return Some(Problem::History(error.to_string())),
    };
    match outcome.verdict {
        Verdict::Valid => None,
        Verdict::Invalid => {
            let failure = outcome.failure.as_ref();
            Some(Problem::History(failure.map_or_else(String::new, |failure| failure.sentence.clone())))
        }
        _ => Some(Problem::Vacuous(outcome.reason.unwrap_or_default())),
    }
}

/// While a majority of the members is healthy, it must serve clients.
fn check_liveness(world: &World) -> Option<Problem> {
    if world.clients.is_empty() || world.plan.client_pause > PAUSE_MAX {
        return None;
    }
    let members: Vec<String> = (1..=world.plan.options.nodes).map(|number| format!("n{number}")).collect();
    let end_ns = nanoseconds(world.plan.faults_end());
    let limit = SERVE_WITHIN_TIMEOUTS * world.plan.options.election_timeout.1;
    let successes = world.history.iter().filter(|event| event.kind == EventKind::Ok);
    let successes: Vec<u64> = successes.map(|event| event.time).collect();
    let mut affected = world.affected.clone();
    if let Some(from_ns) = world.has_other_voters_since {
        affected.push(AffectedSpan { from_ns, to_ns: end_ns, nodes: members.clone() });
    }
    let stalls = liveness::stalls(&successes, &affected, &members, limit, end_ns);
    stalls.first().map(|stall| Problem::Stall(stall.describe("operation")))
}

/// A healthy leader stays leader as long as a majority is healthy, and nobody asks for another one.
fn check_leaderships(world: &World) -> Option<Problem> {
    let options = &world.plan.options;
    let changes_leader = |planned: &PlannedFault| {
        matches!(
            planned.fault.kind.simulated,
            Some(Simulated::Transfer | Simulated::Membership | Simulated::Wipe)
        )
    };
    // A node with a slow disk handles old messages late. That can begin a new term.
    if world.plan.weak_disk_us > 0 || world.plan.schedule.faults.iter().any(changes_leader) {
        return None;
    }
    let settle_ns = nanoseconds(SETTLE_TIMEOUTS * options.election_timeout.1);
    let is_needless = |&&(node, to_ns): &&(NodeId, u64)| {
        let before = to_ns.saturating_sub(settle_ns)..to_ns;
        let is_healthy = |name: &String| {
            let mut spans =
                world.affected.iter().filter(|span| span.from_ns < before.end && span.to_ns > before.start);
            !spans.any(|span| span.nodes.contains(name))
        };
        let healthy = (1..=options.nodes).map(|number| format!("n{number}")).filter(is_healthy).count();
        healthy > options.nodes / 2 && is_healthy(&node.to_string())
    };
    // The transfer at the end is not needless.
    let ended = world.records.ended.iter().filter(|(_, to_ns)| *to_ns < nanoseconds(world.plan.faults_end()));
    let needless: Vec<_> = ended.filter(is_needless).collect();
    let [&(first, to_ns), _, ..] = needless[..] else { return None };
    let (count, seconds) = (needless.len(), to_ns as f64 / 1e9);
    let sentence = format!(
        "{count} leaders lost their leadership without need, the first one ({first}) at {seconds:.3} s"
    );
    Some(Problem::Stall(sentence))
}

/// The plan with the smallest schedule that still fails like `problem`. It takes at most `runs_max` runs.
pub fn shrink(plan: &Plan, problem: &Problem, runs_max: usize) -> Plan {
    let mut runs = 0;
    let with = |schedule: &Schedule| Plan { schedule: schedule.clone(), ..plan.clone() };
    let smallest = reduce(&plan.schedule, |candidate| {
        runs += 1;
        (runs <= runs_max).then(|| {
            let found = run(&with(candidate), false).problem;
            found.is_some_and(|found| found.is_like(problem))
        })
    });
    with(&smallest)
}
