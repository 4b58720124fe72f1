//! Faults of processes: they are killed, paused, run out of processor time or memory, get a twin, or are upgraded.

use std::ops::Range;
use std::rc::Rc;
use std::time::{Duration, Instant};

use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tokio::time::sleep;

use super::info::{NO_STRENGTH, Strengths, cards, is_share, needs_another_node};
use super::{FaultInfo, FaultSpec, Requirement, Shape, Simulated, Strength, Target};
use crate::cluster::NodeState;
use crate::error::ClusterError;
use crate::injector::{Action, Context, Facts, Injection, InjectionError, POLL_INTERVAL, Pending, Proof};
use crate::quota::PERIOD;

/// Of a kill: SIGTERM first, and SIGKILL only if the process does not end.
const GENTLE: Shape = Shape("gentle");
/// Of a kill: the target is killed again and again, soon after each start.
const STORM: Shape = Shape("storm");
/// Of a kill: one target after the other.
const ROLLING: Shape = Shape("rolling");

/// How long a process may take to end after SIGTERM.
const TERM_TIMEOUT: Duration = Duration::from_secs(1);
/// How long the second process of a node may take to notice the first one.
const TWIN_TIMEOUT: Duration = Duration::from_millis(1500);
/// How long a process may take to use up its processor time.
const QUOTA_TIMEOUT: Duration = PERIOD.saturating_mul(10);
/// Shares of one processor that are far less than a busy node needs.
const SHARES: Range<f64> = 0.005..0.05;
/// How long a process that ran out of memory may take to end. It may write a long report first.
const MEMORY_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) const KINDS: &[FaultInfo] = &[
    FaultInfo {
        name: "kill",
        color: "#cc6677",
        shapes: &[GENTLE, STORM, ROLLING],
        deck: kill_deck,
        conflict: needs_another_node,
        is_remote: true,
        simulated: Some(Simulated::Kill),
        stops_nodes: true,
        candidates: &[NodeState::Up, NodeState::Paused],
        undo: "start the nodes again",
        prepare: |injection, _| Rc::new(ProcessAction::Kill(injection.fault.shape)),
        ..FaultInfo::DEFAULT
    },
    FaultInfo {
        name: "pause",
        color: "#ddcc77",
        conflict: needs_another_node,
        is_remote: true,
        simulated: Some(Simulated::Pause),
        stops_nodes: true,
        undo: "kill -CONT",
        prepare: |_, _| Rc::new(ProcessAction::Pause),
        ..FaultInfo::DEFAULT
    },
    FaultInfo {
        name: "cpu",
        color: "#999933",
        strengths: |_| Strengths::of("a share of one processor, as in `cpu=10%`", is_share),
        deck: starve_deck,
        undo: "remove the limit of processor time",
        prepare: |injection, random| {
            Rc::new(ProcessAction::Quota(match injection.fault.strength {
                Some(Strength::Millionths(share)) => f64::from(share) / 1e6,
                _ => random.random_range(SHARES),
            }))
        },
        ..FaultInfo::DEFAULT
    },
    FaultInfo {
        name: "memory",
        color: "#aa4499",
        deck: starve_deck,
        undo: "remove the limit of memory, and start the nodes that ended because of it",
        prepare: |_, _| Rc::new(ProcessAction::Memory),
        ..FaultInfo::DEFAULT
    },
    FaultInfo {
        name: "twin",
        color: "#882255",
        deck: |spec, _, _| cards(spec.shape, &[Target::Leader, Target::Follower]),
        undo: "kill the second processes",
        prepare: |_, _| Rc::new(ProcessAction::Twin),
        ..FaultInfo::DEFAULT
    },
    FaultInfo {
        name: "upgrade",
        color: "#bbbbbb",
        strengths: NO_STRENGTH,
        deck: |spec, _, _| cards(spec.shape, &[Target::All]),
        conflict: |_, _| Some("a cluster is upgraded only once"),
        needs: |_| &[Requirement::OtherProgram],
        undo: "none: the nodes keep the other program",
        prepare: |_, _| Rc::new(ProcessAction::Upgrade),
        ..FaultInfo::DEFAULT
    },
];

fn kill_deck(spec: &FaultSpec, nodes: usize, random: &mut ChaCha8Rng) -> Vec<(Option<Shape>, Target)> {
    match spec.shape {
        Some(ROLLING) => cards(spec.shape, &[Target::All]),
        Some(STORM) => cards(spec.shape, &[Target::Leader, Target::Minority, Target::One]),
        _ => (FaultInfo::DEFAULT.deck)(spec, nodes, random),
    }
}

fn starve_deck(spec: &FaultSpec, _: usize, _: &mut ChaCha8Rng) -> Vec<(Option<Shape>, Target)> {
    use Target::{All, Leader, Minority, One};
    cards(spec.shape, &[Leader, Leader, Minority, One, All])
}

/// What an active fault does to the processes of its nodes.
#[derive(Debug)]
enum ProcessAction {
    Kill(Option<Shape>),
    Pause,
    /// Each process gets this share of one processor.
    Quota(f64),
    /// The kernel refuses every further page of memory.
    Memory,
    /// A second process of each node runs beside the first.
    Twin,
    /// The nodes go on with another program, one after the other.
    Upgrade,
}

impl Action for ProcessAction {
    fn describe(&self, injection: &Injection) -> String {
        let names = injection.names();
        match self {
            ProcessAction::Kill(Some(GENTLE)) => format!("kill -15 {names}"),
            ProcessAction::Kill(Some(STORM)) => format!("kill -9 {names} again and again"),
            ProcessAction::Kill(Some(ROLLING)) => format!("kill -9 {names}, one after the other"),
            ProcessAction::Kill(_) => format!("kill -9 {names}"),
            ProcessAction::Pause => format!("kill -STOP {names}"),
            ProcessAction::Quota(share) => format!("{:.1} % of a processor for {names}", 100.0 * share),
            ProcessAction::Memory => format!("no more memory for {names}"),
            ProcessAction::Twin => format!("start a second process of {names}"),
            ProcessAction::Upgrade => format!("start another program on {names}, one after the other"),
        }
    }

    fn affected(&self, injection: &Injection) -> Vec<usize> {
        if matches!(self, ProcessAction::Twin) { Vec::new() } else { injection.nodes.clone() }
    }

    fn may_end_nodes(&self) -> bool {
        matches!(self, ProcessAction::Memory)
    }

    fn keeps_nodes_down(&self) -> bool {
        matches!(self, ProcessAction::Kill(_))
    }

    fn has_steps(&self) -> bool {
        matches!(self, ProcessAction::Kill(Some(STORM | ROLLING)) | ProcessAction::Upgrade)
    }

    fn summary(&self, injection: &Injection) -> Option<String> {
        match self {
            ProcessAction::Kill(Some(STORM | ROLLING)) => {
                Some(format!("killed {} times", 1 + injection.steps / 2))
            }
            ProcessAction::Upgrade => {
                Some(format!("{} nodes upgraded", (1 + injection.steps).min(injection.nodes.len() as u64)))
            }
            _ => None,
        }
    }

    fn apply<'a>(&'a self, injection: &'a Injection, context: &'a mut Context<'_>) -> Pending<'a, Facts> {
        Box::pin(async move {
            let nodes = &injection.nodes;
            let cluster = &mut *context.cluster;
            let processes = match self {
                ProcessAction::Kill(Some(GENTLE)) => end_gently(context, nodes).await?,
                ProcessAction::Kill(Some(ROLLING)) => cluster.kill(&nodes[..1])?,
                ProcessAction::Kill(_) => cluster.kill(nodes)?,
                ProcessAction::Pause => cluster.pause(nodes)?,
                ProcessAction::Quota(share) => cluster.set_quota(nodes, Some(*share))?,
                ProcessAction::Memory => return limit_memory(context, nodes),
                ProcessAction::Twin => return start_twins(context, nodes),
                ProcessAction::Upgrade => return Ok(vec![upgrade(context, nodes[0]).await?]),
            };
            let fact = match self {
                ProcessAction::Pause => "is stopped",
                ProcessAction::Quota(_) => "has a quota",
                _ => "is gone",
            };
            Ok(processes.into_iter().map(|process| format!("process {process} {fact}")).collect())
        })
    }

    fn prove<'a>(
        &'a self,
        injection: &'a Injection,
        context: &'a mut Context<'_>,
        facts: &'a Facts,
    ) -> Proof<'a> {
        Box::pin(async move {
            match self {
                ProcessAction::Quota(_) => prove_quota(context, &injection.nodes).await,
                ProcessAction::Twin => Ok(watch_twins(context, &injection.nodes, facts).await),
                // The cluster has waited until the processes were reaped or stopped.
                _ if facts.is_empty() => Err("no process was running".into()),
                _ => Ok(facts.join(", ")),
            }
        })
    }

    fn step<'a>(
        &'a self,
        injection: &'a mut Injection,
        context: &'a mut Context<'_>,
    ) -> Pending<'a, Option<Duration>> {
        Box::pin(async move {
            let (nodes, step) = (&injection.nodes, injection.steps);
            let is_start = step.is_multiple_of(2);
            let next_ms = match self {
                ProcessAction::Kill(shape) if is_start => {
                    context.start(nodes)?;
                    // In a storm, some processes die before they know the cluster, and some just after.
                    if *shape == Some(STORM) { 20..600 } else { 200..1000 }
                }
                ProcessAction::Kill(Some(STORM)) => {
                    context.cluster.kill(nodes)?;
                    5..100
                }
                ProcessAction::Kill(_) => {
                    let next = (step / 2 + 1) as usize % nodes.len();
                    context.cluster.kill(&[nodes[next]])?;
                    50..400
                }
                _ => {
                    let upgraded = step as usize + 1;
                    let Some(&node) = nodes.get(upgraded) else {
                        return Ok(None);
                    };
                    upgrade(context, node).await?;
                    if upgraded + 1 == nodes.len() {
                        return Ok(None);
                    }
                    300..1000
                }
            };
            Ok(Some(injection.random_delay(next_ms)))
        })
    }

    fn undo<'a>(&'a self, injection: &'a mut Injection, context: &'a mut Context<'_>) -> Pending<'a, ()> {
        Box::pin(async move {
            let nodes = &injection.nodes;
            match self {
                ProcessAction::Kill(_) => context.start(nodes)?,
                ProcessAction::Pause => context.cluster.resume(nodes)?,
                ProcessAction::Quota(_) => drop(context.cluster.set_quota(nodes, None)?),
                ProcessAction::Memory => {
                    context.cluster.free_memory(nodes);
                    await_ends_or_answers(context, nodes).await;
                    context.restart_ended()?;
                }
                ProcessAction::Twin => context.cluster.kill_twins(nodes)?,
                ProcessAction::Upgrade => {}
            }
            Ok(())
        })
    }
}

/// Waits until each node has ended or answers. A node that was refused memory may be about to end, and while the cluster still
/// expects that, it is no crash.
async fn await_ends_or_answers(context: &mut Context<'_>, nodes: &[usize]) {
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
}

/// Asks nodes to end, and kills those that do not. Returns the processes.
async fn end_gently(context: &mut Context<'_>, nodes: &[usize]) -> Result<Vec<u32>, ClusterError> {
    let cluster = &mut *context.cluster;
    let processes = cluster.ask_to_end(nodes)?;
    let deadline = Instant::now() + TERM_TIMEOUT;
    while nodes.iter().any(|&node| cluster.state(node) == NodeState::Up) && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
        cluster.notice_crashes();
    }
    cluster.kill(nodes)?;
    Ok(processes)
}

/// Restarts a node with the program that the cluster is upgraded to. Returns which program it runs.
async fn upgrade(context: &mut Context<'_>, node: usize) -> Result<String, InjectionError> {
    let program = context.cluster.upgrade.clone().ok_or(InjectionError::NoUpgrade)?;
    end_gently(context, &[node]).await?;
    let cluster = &mut *context.cluster;
    cluster.spec(node).program.clone_from(&program);
    cluster.start(node)?;
    let name = cluster.name(node).to_owned();
    let running = cluster.running_program(node).unwrap_or_default();
    match program.canonicalize().is_ok_and(|program| program == running) {
        true => Ok(format!("{name} runs {}", running.display())),
        false => Err(InjectionError::WrongProgram(name, running)),
    }
}

/// Waits until each node has used up its processor time at least once.
async fn prove_quota(context: &Context<'_>, nodes: &[usize]) -> Result<String, String> {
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

fn start_twins(context: &mut Context<'_>, nodes: &[usize]) -> Result<Vec<String>, InjectionError> {
    let mut facts = Vec::new();
    for &node in nodes {
        let process = context.cluster.start_twin(node)?;
        let name = context.cluster.name(node);
        facts.push(format!("process {process} of {name} was started beside the first"));
    }
    Ok(facts)
}

/// Waits for the second processes to end, which they should when they find the address or data in use. Returns what they did.
async fn watch_twins(context: &mut Context<'_>, nodes: &[usize], facts: &[String]) -> String {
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

fn limit_memory(context: &mut Context<'_>, nodes: &[usize]) -> Result<Vec<String>, InjectionError> {
    context.allow_exits();
    let sizes = context.cluster.limit_memory(nodes)?;
    let names = nodes.iter().map(|&node| context.cluster.name(node));
    let facts = names.zip(sizes).map(|(name, bytes)| {
        format!("{name} has {} MiB of address space, and gets no further page", bytes >> 20)
    });
    Ok(facts.collect())
}
