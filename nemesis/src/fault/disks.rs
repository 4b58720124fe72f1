//! Faults of disks: nodes lose what they had not synced, or even what they had; syncs are slow, and calls fail.

use std::ops::Range;
use std::rc::Rc;
use std::thread;
use std::time::{Duration, Instant};

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::info::{Strengths, cards, is_duration, needs_another_node};
use super::{FaultInfo, Requirement, Shape, Simulated, Strength, Target};
use crate::cluster::NodeState;
use crate::disk::{ALWAYS, DiskCondition, DiskProbe, Disks, Full, Loss, ONCE};
use crate::injector::{
    Action, Context, Facts, Injection, InjectionError, POLL_INTERVAL, Pending, Proof, RETRY_INTERVAL,
};

/// Of a power loss: nothing reaches the disk without a sync, however old it is.
const EVERYTHING: Shape = Shape("everything");
/// Of a power loss: the sync of a file does not save its name.
const NAMES: Shape = Shape("names");
/// Of a power loss: all files but one had reached the disk.
const ONE_FILE: Shape = Shape("one-file");
/// Of a slow disk: most syncs are fast, and some hang.
const STALL: Shape = Shape("stall");
/// Of a slow disk: one sync hangs, and the others are fast.
const HANG: Shape = Shape("hang");
/// Of I/O errors: syncs fail.
const SYNC: Shape = Shape("sync");
/// Of I/O errors: writes fail.
const WRITE: Shape = Shape("write");
/// Of I/O errors: reads fail.
const READ: Shape = Shape("read");

/// How long a node may take to end because of an error of its disk.
const EXIT_TIMEOUT: Duration = Duration::from_millis(300);
/// How often a node is checked that has to live with foreign data, [`RETRY_INTERVAL`] apart.
const CHECKS: u64 = 7;
/// How much longer a sync takes before a torn write. Meanwhile, the next write becomes large.
const BUSY_SYNC: Duration = Duration::from_millis(60);
/// How long the disk is busy before the power fails.
const BUSY_TIME: Duration = Duration::from_millis(150);
/// How far a folder is set back, in milliseconds: the time between the copy and the end of the process.
const BACK_MS: Range<u64> = 100..1500;

pub(super) const KINDS: &[FaultInfo] = &[
    FaultInfo {
        name: "power-loss",
        color: "#117733",
        shapes: &[ONE_FILE, EVERYTHING, NAMES],
        simulated: Some(Simulated::PowerLoss),
        prepare: |injection, _| {
            Rc::new(DiskAction::PowerOff(match injection.fault.shape {
                Some(ONE_FILE) => Loss::OneFile(injection.seed),
                Some(EVERYTHING) => Loss::All,
                Some(NAMES) => Loss::Names,
                _ => Loss::Recent,
            }))
        },
        ..POWER
    },
    FaultInfo {
        name: "torn-write",
        color: "#332288",
        simulated: Some(Simulated::TornWrite),
        prepare: |injection, _| Rc::new(DiskAction::PowerOff(Loss::Torn(injection.seed))),
        ..POWER
    },
    FaultInfo {
        name: "slow-disk",
        color: "#999933",
        shapes: &[STALL, HANG],
        strengths: |_| Strengths::of("a duration up to an hour, as in `slow-disk=20ms`", is_duration),
        simulated: Some(Simulated::SlowDisk),
        prepare: |injection, random| with_condition(slow_disk(injection, random)),
        ..DISK
    },
    FaultInfo {
        name: "io-error",
        color: "#882255",
        shapes: &[SYNC, WRITE, READ],
        simulated: Some(Simulated::IoError),
        prepare: |injection, random| with_condition(io_errors(injection, random)),
        ..DISK
    },
    FaultInfo {
        name: "disk-full",
        color: "#bbbbbb",
        simulated: Some(Simulated::DiskFull),
        prepare: |_, random| {
            let full = if random.random_bool(0.5) { Full::Growth } else { Full::Writes };
            with_condition(DiskCondition { full, ..DiskCondition::default() })
        },
        ..DISK
    },
    FaultInfo {
        name: "bit-flip",
        color: "#aa4499",
        simulated: Some(Simulated::BitFlip),
        prepare: |_, _| with_condition(DiskCondition { flips: 1, ..DiskCondition::default() }),
        ..DAMAGE
    },
    FaultInfo {
        name: "lost-write",
        color: "#997700",
        prepare: |_, random| {
            with_condition(DiskCondition { lost_writes: once_or_always(random), ..DiskCondition::default() })
        },
        ..DAMAGE
    },
    FaultInfo {
        name: "misdirected-write",
        color: "#994455",
        prepare: |_, random| {
            with_condition(DiskCondition {
                misdirected_writes: once_or_always(random),
                ..DiskCondition::default()
            })
        },
        ..DAMAGE
    },
    FaultInfo {
        name: "rollback",
        color: "#6699cc",
        prepare: |_, _| Rc::new(DiskAction::Rollback),
        ..REPLACEMENT
    },
    FaultInfo {
        name: "amnesia",
        color: "#ee99aa",
        prepare: |_, _| Rc::new(DiskAction::Amnesia),
        ..REPLACEMENT
    },
];

/// What all faults of disks have in common.
const DISK: FaultInfo = FaultInfo {
    needs: |_| &[Requirement::Fuse],
    // The disk does this to nodes in any state.
    candidates: &[NodeState::Up, NodeState::Paused, NodeState::Down],
    undo: "repair the disks, and start the nodes that ended because of them",
    ..FaultInfo::DEFAULT
};

/// Faults that end the process, and take what it had not synced.
const POWER: FaultInfo = FaultInfo {
    stops_nodes: true,
    conflict: needs_another_node,
    candidates: &[NodeState::Up, NodeState::Paused],
    undo: "start the nodes again",
    ..DISK
};

/// Faults that take what was synced. On several nodes at once, a correct cluster may lose acknowledged writes.
const DAMAGE: FaultInfo = FaultInfo {
    deck: |spec, _, _| cards(spec.shape, &[Target::One, Target::Leader, Target::Follower]),
    loses_synced_data: true,
    ..DISK
};

/// Faults that end the process, and replace its data.
const REPLACEMENT: FaultInfo = FaultInfo {
    candidates: POWER.candidates,
    undo: "start the nodes again; if they end because of what they find, with their own data",
    ..DAMAGE
};

fn with_condition(condition: DiskCondition) -> Rc<dyn Action> {
    Rc::new(DiskAction::Condition(condition))
}

/// Every sync takes 3 to 300 ms longer, or the next one and then one in a few dozen hang for 0.3 to 3 s: evenly on a logarithmic scale.
fn slow_disk(injection: &Injection, random: &mut ChaCha8Rng) -> DiskCondition {
    let asked = match injection.fault.strength {
        Some(Strength::Micros(micros)) => Some(micros),
        _ => None,
    };
    let hangs = injection.fault.shape.is_some() || asked.is_none() && random.random_bool(0.3);
    let (least, orders) = if hangs { (300_000.0, 1.0) } else { (3_000.0, 2.0) };
    let chosen = (least * 10f64.powf(random.random_range(0.0..orders))) as u64;
    let by = Duration::from_micros(asked.unwrap_or(chosen));
    let none = DiskCondition::default();
    if hangs {
        let stall_in = random.random_range(20..=200);
        let stall_in = if injection.fault.shape == Some(HANG) { ONCE } else { stall_in };
        return DiskCondition { stall: by, stall_in, ..none };
    }
    DiskCondition { slow_sync: by, uneven_sync: by / 4, ..none }
}

fn io_errors(injection: &Injection, random: &mut ChaCha8Rng) -> DiskCondition {
    let errors = once_or_always(random);
    // Syncs fail most often, because programs handle their errors wrong most often.
    let chosen = match random.random_range(0..10) {
        0..6 => SYNC,
        6..8 => WRITE,
        _ => READ,
    };
    let none = DiskCondition::default();
    match injection.fault.shape.unwrap_or(chosen) {
        READ => DiskCondition { read_errors: errors, ..none },
        WRITE => DiskCondition { write_errors: errors, ..none },
        _ => DiskCondition { sync_errors: errors, ..none },
    }
}

fn once_or_always(random: &mut ChaCha8Rng) -> u32 {
    if random.random_bool(0.5) { 1 } else { ALWAYS }
}

/// What an active fault does to the disks of its nodes.
#[derive(Debug, Clone, Copy)]
enum DiskAction {
    /// The processes are killed, and lose data that was not synced.
    PowerOff(Loss),
    /// The processes are killed, and find their folders as they were a while ago.
    Rollback,
    /// The processes are killed, and find their folders empty.
    Amnesia,
    /// The disks do something wrong for a while.
    Condition(DiskCondition),
}

impl Action for DiskAction {
    fn describe(&self, injection: &Injection) -> String {
        let names = injection.names();
        match self {
            DiskAction::PowerOff(Loss::Recent | Loss::All | Loss::Names) => format!("power off {names}"),
            DiskAction::PowerOff(Loss::Torn(_)) => format!("power off {names}, in the middle of writes"),
            DiskAction::PowerOff(Loss::OneFile(_)) => {
                format!("power off {names}, with all files but one on the disk")
            }
            DiskAction::Rollback => format!("kill -9 {names}, and set the data folder back"),
            DiskAction::Amnesia => format!("kill -9 {names}, and empty the data folder"),
            DiskAction::Condition(condition) => format!("disk of {names}: {condition}"),
        }
    }

    fn may_end_nodes(&self) -> bool {
        match self {
            DiskAction::PowerOff(_) => false,
            DiskAction::Rollback | DiskAction::Amnesia => true,
            DiskAction::Condition(condition) => condition.may_end_programs(),
        }
    }

    fn keeps_nodes_down(&self) -> bool {
        !matches!(self, DiskAction::Condition(_))
    }

    fn has_steps(&self) -> bool {
        matches!(self, DiskAction::Condition(condition) if condition.corrupts_data())
    }

    fn apply<'a>(&'a self, injection: &'a Injection, context: &'a mut Context<'_>) -> Pending<'a, Facts> {
        Box::pin(async move {
            let nodes = &injection.nodes;
            let processes = match self {
                DiskAction::PowerOff(loss) => {
                    if matches!(loss, Loss::Torn(_)) {
                        // An idle disk has nothing to tear.
                        set_conditions(context, injection.seed);
                        sleep(BUSY_TIME).await;
                    }
                    on_disks(context, nodes, DiskProbe::mark).await;
                    // A killed process ends only when its sync does. That sync must not save anything.
                    let processes = context.cluster.begin_kill(nodes)?;
                    disks(context).power_off(nodes);
                    context.cluster.kill(nodes)?;
                    disks(context).lose(nodes, *loss)?;
                    processes
                }
                DiskAction::Rollback => {
                    context.allow_exits();
                    nodes.iter().try_for_each(|&node| disks(context).save_copy(node))?;
                    let back_ms = ChaCha8Rng::seed_from_u64(injection.seed).random_range(BACK_MS);
                    sleep(Duration::from_millis(back_ms)).await;
                    let processes = context.cluster.kill(nodes)?;
                    nodes.iter().try_for_each(|&node| disks(context).roll_back(node))?;
                    processes
                }
                DiskAction::Amnesia => {
                    context.allow_exits();
                    let processes = context.cluster.kill(nodes)?;
                    nodes.iter().try_for_each(|&node| disks(context).wipe(node))?;
                    processes
                }
                DiskAction::Condition(condition) => {
                    context.allow_exits();
                    // Otherwise the node would go on with the good copy that it holds in memory or has mapped.
                    let processes =
                        if condition.flips > 0 { context.cluster.kill(nodes)? } else { Vec::new() };
                    set_conditions(context, injection.seed);
                    if condition.flips > 0 {
                        nodes.iter().try_for_each(|&node| disks(context).before_start(node))?;
                    }
                    processes
                }
            };
            Ok(processes.into_iter().map(|process| format!("process {process} is gone")).collect())
        })
    }

    fn prove<'a>(
        &'a self,
        injection: &'a Injection,
        context: &'a mut Context<'_>,
        _: &'a Facts,
    ) -> Proof<'a> {
        let action = *self;
        let prove = move |probe: &DiskProbe| match action {
            DiskAction::PowerOff(loss) => probe.prove_lost(matches!(loss, Loss::Torn(_))),
            DiskAction::Rollback | DiskAction::Amnesia => probe.prove_replaced(),
            DiskAction::Condition(condition) => probe.prove_condition(condition),
        };
        Box::pin(async move {
            let results = on_disks(context, &injection.nodes, prove).await.ok_or("a probe crashed")?;
            let lines = results.into_iter().zip(&injection.nodes).map(|(result, &node)| {
                result.map(|evidence| format!("{}: {evidence}", context.cluster.name(node)))
            });
            Ok(lines.collect::<Result<Vec<_>, _>>()?.join("; "))
        })
    }

    /// Restarts the nodes, because a process reads its files when it starts. Nodes stay down that another fault keeps down.
    fn step<'a>(
        &'a self,
        injection: &'a mut Injection,
        context: &'a mut Context<'_>,
    ) -> Pending<'a, Option<Duration>> {
        Box::pin(async move {
            let down = context.targets(Action::keeps_nodes_down);
            let nodes: Vec<usize> =
                injection.nodes.iter().copied().filter(|node| !down.contains(node)).collect();
            context.cluster.kill(&nodes)?;
            context.start(&nodes)?;
            Ok(None)
        })
    }

    fn undo<'a>(&'a self, injection: &'a mut Injection, context: &'a mut Context<'_>) -> Pending<'a, ()> {
        Box::pin(async move {
            match self {
                DiskAction::PowerOff(_) => {
                    set_conditions(context, injection.seed);
                    Ok(context.start(&injection.nodes)?)
                }
                DiskAction::Rollback | DiskAction::Amnesia => live_with_data(injection, context).await,
                DiskAction::Condition(_) => repair(injection, context, self.may_end_nodes()).await,
            }
        })
    }
}

fn disks<'a>(context: &'a mut Context<'_>) -> &'a mut Disks {
    context.cluster.disks.as_mut().expect("a plan with such faults mounts our file system for each node")
}

/// Sets each disk to the sum of all active conditions.
fn set_conditions(context: &mut Context<'_>, seed: u64) {
    for node in 0..context.cluster.len() {
        let of_node = context.active::<DiskAction>().filter(|(injection, _)| injection.nodes.contains(&node));
        let sum = of_node.fold(DiskCondition::default(), |sum, (_, action)| match action {
            DiskAction::Condition(condition) => sum.and(*condition),
            DiskAction::PowerOff(Loss::Torn(_)) => {
                sum.and(DiskCondition { slow_sync: BUSY_SYNC, ..DiskCondition::default() })
            }
            _ => sum,
        });
        disks(context).set(node, sum, seed ^ node as u64);
    }
}

/// Tries something on the disks of these nodes, on all at once, because each may have to wait. `None` if a trial panicked.
async fn on_disks<T: Send + 'static>(
    context: &mut Context<'_>,
    nodes: &[usize],
    attempt: impl Fn(&DiskProbe) -> T + Send + Sync + 'static,
) -> Option<Vec<T>> {
    let probes: Vec<DiskProbe> = nodes.iter().map(|&node| disks(context).probe(node).clone()).collect();
    let all = spawn_blocking(move || {
        thread::scope(|scope| {
            let attempts: Vec<_> = probes.iter().map(|probe| scope.spawn(|| attempt(probe))).collect();
            attempts.into_iter().map(|attempt| attempt.join().ok()).collect()
        })
    });
    all.await.ok()?
}

/// Repairs the disks, and starts the nodes that ended because of them.
async fn repair(
    injection: &Injection,
    context: &mut Context<'_>,
    may_end_nodes: bool,
) -> Result<(), InjectionError> {
    let is_hit = |node: &&usize| may_end_nodes && disks(context).probe(**node).has_failed();
    let hit: Vec<usize> = injection.nodes.iter().filter(is_hit).copied().collect();
    set_conditions(context, injection.seed);
    // A node that has seen an error may be about to end. While the cluster still expects that, it is no crash.
    let deadline = Instant::now() + EXIT_TIMEOUT;
    while hit.iter().any(|&node| context.cluster.state(node) == NodeState::Up) && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
        context.cluster.notice_crashes();
    }
    // These would end later, and that would look like a crash.
    context.cluster.end_blocked(&hit)?;
    Ok(context.restart_ended()?)
}

/// Starts nodes with the data that they find. Nodes that end because of it within a while get their own data back.
async fn live_with_data(injection: &mut Injection, context: &mut Context<'_>) -> Result<(), InjectionError> {
    let ended = |context: &mut Context<'_>| -> Vec<usize> {
        context.cluster.notice_crashes();
        context.cluster.ended_by_fault().into_iter().filter(|node| injection.nodes.contains(node)).collect()
    };
    if injection.steps == 0 {
        context.start(&injection.nodes)?;
    }
    while injection.steps < CHECKS && ended(context).len() < injection.nodes.len() {
        injection.steps += 1;
        if !context.is_healing {
            // Other faults are due meanwhile.
            return Err(InjectionError::Declined("a node may still notice what is missing".into()));
        }
        sleep(RETRY_INTERVAL).await;
    }
    let ended = ended(context);
    for &node in &injection.nodes {
        match ended.contains(&node) {
            true => disks(context).restore_original(node)?,
            false => disks(context).discard_original(node)?,
        }
    }
    Ok(context.restart_ended()?)
}
