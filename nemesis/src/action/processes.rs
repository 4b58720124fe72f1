//! What faults do to the processes of nodes: kills, limits, second processes, upgrades, and starts with other addresses.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use tokio::time::sleep;

use super::context::{Context, Facts, InjectionError, POLL_INTERVAL, Proof};
use crate::error::ClusterError;
use crate::fault::effect::Injection;
use crate::quota::PERIOD;
use crate::topology::NodeState;

/// How long a process may take to end after SIGTERM.
const TERM_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the script of a node may take before it starts the program.
const SETUP_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the second process of a node may take to notice the first one.
const TWIN_TIMEOUT: Duration = Duration::from_millis(1500);
/// How long a process may take to use up its processor time.
const QUOTA_TIMEOUT: Duration = PERIOD.saturating_mul(10);
/// How long a process that ran out of memory may take to end. It may write a long report first.
const MEMORY_TIMEOUT: Duration = Duration::from_secs(3);
/// How long it may still take after it has answered. Its other threads go on while the one that was refused memory waits for a CPU.
const MEMORY_GRACE: Duration = Duration::from_secs(1);

/// A step of a storm starts the nodes or kills them, by turns. Returns the time until the next step.
pub(super) fn storm(injection: &Injection, context: &mut Context<'_>) -> Result<Duration, ClusterError> {
    if injection.steps.is_multiple_of(2) {
        context.start(&injection.nodes)?;
        // Some processes die before they know the cluster, and some just after.
        return Ok(injection.random_delay(20..600));
    }
    context.cluster.kill(&injection.nodes)?;
    Ok(injection.random_delay(5..100))
}

/// A step of a rolling kill starts the nodes or kills the next one, by turns. Returns the time until the next step.
pub(super) fn roll(injection: &Injection, context: &mut Context<'_>) -> Result<Duration, ClusterError> {
    let Injection { nodes, steps, .. } = injection;
    if steps.is_multiple_of(2) {
        context.start(nodes)?;
        return Ok(injection.random_delay(200..1000));
    }
    context.cluster.kill(&[nodes[(steps / 2 + 1) as usize % nodes.len()]])?;
    Ok(injection.random_delay(50..400))
}

/// Upgrades the next node. Returns the time until the one after it, if there is one.
pub(super) async fn upgrade_next(
    injection: &Injection,
    context: &mut Context<'_>,
) -> Result<Option<Duration>, InjectionError> {
    let [node, others @ ..] = &injection.nodes[injection.steps as usize + 1..] else {
        return Ok(None);
    };
    upgrade(context, *node).await?;
    Ok((!others.is_empty()).then(|| injection.random_delay(300..1000)))
}

/// Restarts two nodes, each with the address of the other one.
pub(super) fn swap(pair: &[usize], context: &mut Context<'_>) -> Result<Facts, ClusterError> {
    let hosts = [pair[1], pair[0]];
    restart_on(pair, &hosts, context)?;
    let cluster = &*context.cluster;
    let moved = pair.iter().zip(hosts).filter(|&(&node, host)| cluster.running_on(node) == Some(host));
    let fact = |(&node, host)| {
        let address = cluster.hosts.addresses(host).peer;
        format!("{} runs at {address}, the address of {}", cluster.name(node), cluster.name(host))
    };
    Ok(moved.map(fact).collect())
}

/// Restarts the nodes, each on one of these hosts. Another fault may keep one of them down. That fault starts it later.
pub(super) fn restart_on(
    nodes: &[usize],
    hosts: &[usize],
    context: &mut Context<'_>,
) -> Result<(), ClusterError> {
    // First, because it can fail. It takes effect when they start.
    nodes.iter().zip(hosts).try_for_each(|(&node, &host)| context.cluster.move_to(node, host))?;
    context.cluster.kill(nodes)?;
    context.start(&context.not_kept_down(nodes))
}

/// Removes the limit of memory, waits until each node has ended or answers, and starts those that ended. A node that was refused
/// memory may be about to end, and while the cluster still expects that, it is no crash.
pub(super) async fn free_memory(context: &mut Context<'_>, nodes: &[usize]) -> Result<(), ClusterError> {
    context.cluster.free_memory(nodes);
    let deadline = Instant::now() + MEMORY_TIMEOUT;
    for &node in nodes {
        while context.cluster.state(node) == NodeState::Up
            && !context.admin.is_up_to_date(node).await
            && Instant::now() < deadline
        {
            sleep(POLL_INTERVAL).await;
            context.cluster.notice_crashes();
        }
    }
    context.await_ends(nodes, MEMORY_GRACE).await;
    context.restart_ended()
}

/// Asks nodes to end, and kills those that do not. Returns the processes.
pub(super) async fn end_gently(context: &mut Context<'_>, nodes: &[usize]) -> Result<Vec<u32>, ClusterError> {
    let processes = context.cluster.ask_to_end(nodes)?;
    context.await_ends(nodes, TERM_TIMEOUT).await;
    context.cluster.kill(nodes)?;
    Ok(processes)
}

/// Restarts a node with the program that the cluster is upgraded to. Returns which program it runs.
pub(super) async fn upgrade(context: &mut Context<'_>, node: usize) -> Result<String, InjectionError> {
    let program = context.cluster.upgrade.clone().ok_or(InjectionError::NoUpgrade)?;
    let first = context.cluster.spec(node).program.clone();
    context.first_programs.entry(node).or_insert(first);
    restart_with(&program, node, context).await
}

/// Gives the upgraded nodes their first program again, one after the other.
pub(super) async fn roll_back(
    injection: &mut Injection,
    context: &mut Context<'_>,
) -> Result<(), InjectionError> {
    let mut is_first = true;
    for &node in &injection.nodes {
        let Some(first) = context.first_programs.get(&node).cloned() else { continue };
        if !std::mem::take(&mut is_first) && !context.is_healing {
            // Other faults are due meanwhile.
            return Err(InjectionError::Declined("a node still has the other program".into()));
        }
        match restart_with(&first, node, context).await {
            Ok(fact) => injection.progress.facts.push(fact),
            // The first program may refuse the data of the other one. That is for the checkers to judge.
            Err(InjectionError::WrongProgram(..)) => {}
            Err(error) => return Err(error),
        }
        context.first_programs.remove(&node);
    }
    Ok(())
}

/// Returns which program the node runs afterwards. Another fault may keep it down, and starts it later.
async fn restart_with(
    program: &Path,
    node: usize,
    context: &mut Context<'_>,
) -> Result<String, InjectionError> {
    let name = context.cluster.name(node).to_owned();
    context.cluster.spec(node).program = program.to_owned();
    if context.not_kept_down(&[node]).is_empty() {
        return Ok(format!("{name} will start with {}", program.display()));
    }
    end_gently(context, &[node]).await?;
    context.cluster.start(node)?;
    // The name of a program is looked up in `PATH`.
    let places = which::which_all(program).into_iter().flatten().chain([program.to_owned()]);
    let files: Vec<PathBuf> = places.filter_map(|place| place.canonicalize().ok()).collect();
    // For a script, the kernel reports its interpreter or the program that it has become, such as Java.
    let is_script = files.first().is_some_and(|file| {
        let mut start = [0; 2];
        File::open(file).and_then(|mut file| file.read_exact(&mut start)).is_ok() && &start == b"#!"
    });
    let has_setup = !context.cluster.spec(node).setup.is_empty();
    let deadline = Instant::now() + if has_setup { SETUP_TIMEOUT } else { Duration::ZERO };
    loop {
        match context.cluster.running_program(node).unwrap_or_default() {
            running if files.contains(&running) => return Ok(format!("{name} runs {}", running.display())),
            running if is_script && running.is_absolute() => {
                return Ok(format!("{name} runs the script {}", program.display()));
            }
            running if Instant::now() >= deadline => return Err(InjectionError::WrongProgram(name, running)),
            _ => sleep(POLL_INTERVAL).await,
        }
    }
}

/// Waits until each node has used up its processor time at least once.
pub(super) async fn prove_quota(context: &Context<'_>, nodes: &[usize]) -> Proof {
    let deadline = Instant::now() + QUOTA_TIMEOUT;
    loop {
        let quotas = context.cluster.quotas(nodes);
        let counts = || {
            let counts = quotas.iter().map(|quota| format!("{} of {}", quota.stopped, quota.periods));
            counts.collect::<Vec<_>>().join(", ")
        };
        if !quotas.is_empty() && quotas.iter().all(|quota| quota.stopped > 0 && quota.periods > 1) {
            return Ok(format!("stopped for the rest of {} periods of {PERIOD:?}", counts()));
        }
        if Instant::now() > deadline {
            return Err(format!("used up its processor time in {} periods", counts()));
        }
        sleep(POLL_INTERVAL).await;
    }
}

pub(super) fn start_twins(context: &mut Context<'_>, nodes: &[usize]) -> Result<Facts, ClusterError> {
    let mut facts = Vec::new();
    for &node in nodes {
        let process = context.cluster.start_twin(node)?;
        let name = context.cluster.name(node);
        facts.push(format!("process {process} of {name} was started beside the first"));
    }
    Ok(facts)
}

/// Waits for the second processes to end, which they should when they find the address or data in use. Returns what they did.
pub(super) async fn watch_twins(context: &mut Context<'_>, nodes: &[usize], facts: &[String]) -> String {
    let deadline = Instant::now() + TWIN_TIMEOUT;
    let mut ends: Vec<Option<String>> = vec![None; nodes.len()];
    while ends.iter().any(Option::is_none) && Instant::now() < deadline {
        for (end, &node) in ends.iter_mut().zip(nodes).filter(|(end, _)| end.is_none()) {
            *end = context.cluster.twin_ended(node);
        }
        sleep(POLL_INTERVAL).await;
    }
    let lines = facts.iter().zip(ends).map(|(fact, end)| match end {
        Some(end) => format!("{fact}, and ended with {end}"),
        None => format!("{fact}, and still runs"),
    });
    lines.collect::<Vec<_>>().join("; ")
}

/// Returns no facts if a node is still starting, because then the limit may reach only its start script.
pub(super) async fn limit_memory(context: &mut Context<'_>, nodes: &[usize]) -> Result<Facts, ClusterError> {
    if context.await_programs(nodes).await.is_err() {
        return Ok(Facts::new());
    }
    context.allow_exits();
    let mut facts = Facts::new();
    for &node in nodes {
        let server = context.cluster.server(node).unwrap_or_else(|| "its process".into());
        for bytes in context.cluster.limit_memory(&[node])? {
            let (name, size) = (context.cluster.name(node), bytes >> 20);
            facts.push(format!("{name}: {server} has {size} MiB of address space, and gets no further page"));
        }
    }
    Ok(facts)
}
