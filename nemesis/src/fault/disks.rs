//! Faults of disks: nodes lose what they had not synced, or even what they had; syncs are slow, and calls fail.

use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::effect::{Effect, Injection};
use super::info::{Strengths, WITHOUT_MAJORITY, cards, is_duration, needs_another_node};
use super::{ELECTION, Fault, FaultInfo, Imaging, Requirement, Shape, Simulated, Strength, Target};
use crate::disk::{ALWAYS, DiskCondition, Full, Hang, Loss, Promise};
use crate::topology::NodeState;

/// Of a power loss: nothing reaches the disk without a sync, however old it is.
const EVERYTHING: Shape = Shape("everything");
/// Of a power loss: the sync of a file does not save its name.
const NAMES: Shape = Shape("names");
/// Of a power loss or a torn write: see [`Promise::Unordered`].
const UNORDERED: Shape = Shape("unordered");
/// Of a power loss: all files but one had reached the disk.
const ONE_FILE: Shape = Shape("one-file");
/// Of a slow disk: most syncs are fast, and some hang.
const STALL: Shape = Shape("stall");
/// Of a slow disk: one sync hangs, and the others are fast.
const HANG: Shape = Shape("hang");
/// Of a slow disk: a sync that is a rare crash point hangs until the fault ends.
const RARE: Shape = Shape("rare");
/// Of crash points: the node is killed, and loses nothing.
const KILL: Shape = Shape("kill");
/// Of crash points: the node loses what it had not synced.
const POWER_LOSS: Shape = Shape("power-loss");
/// Of crash points: the node loses some sectors of what it had not synced.
const TORN_WRITE: Shape = Shape("torn-write");
/// Of crash points: the node is restarted whenever it has finished its start.
const START: Shape = Shape("start");
/// Of I/O errors: syncs fail.
const SYNC: Shape = Shape("sync");
/// Of I/O errors: writes fail.
const WRITE: Shape = Shape("write");
/// Of I/O errors: reads fail.
const READ: Shape = Shape("read");

const CRASH_POINT: &str = "crash-point";

pub(super) const KINDS: &[FaultInfo] = &[
    FaultInfo {
        name: "power-loss",
        color: "#117733",
        shapes: &[ONE_FILE, EVERYTHING, NAMES, UNORDERED],
        simulated: Some(Simulated::PowerLoss),
        effect: |injection, _| {
            let loss = match injection.fault.shape {
                Some(ONE_FILE) => Loss::OneFile(injection.seed),
                Some(EVERYTHING) => Loss::All,
                Some(NAMES) => Loss::Names,
                _ => Loss::Recent,
            };
            let is_unordered = injection.fault.shape == Some(UNORDERED);
            Effect::PowerOff(loss, if is_unordered { Promise::Unordered } else { loss.promise() })
        },
        ..POWER
    },
    FaultInfo {
        name: "torn-write",
        color: "#332288",
        simulated: Some(Simulated::TornWrite),
        shapes: &[UNORDERED],
        effect: |injection, _| {
            let promise =
                if injection.fault.shape == Some(UNORDERED) { Promise::Unordered } else { Promise::Ext4 };
            Effect::PowerOff(Loss::Torn(injection.seed), promise)
        },
        ..POWER
    },
    FaultInfo {
        name: CRASH_POINT,
        color: "#44aa99",
        shapes: &[KILL, POWER_LOSS, TORN_WRITE, START],
        deck: WITHOUT_MAJORITY,
        stops_nodes: true,
        undo: "let the nodes pass all crash points, and start those that ended at one",
        effect: crash_points,
        ..DISK
    },
    FaultInfo {
        name: "slow-disk",
        color: "#999933",
        shapes: &[STALL, HANG, RARE, ELECTION],
        strengths: |shape| match shape {
            Some(RARE | ELECTION) => (FaultInfo::DEFAULT.strengths)(shape),
            _ => Strengths::of("a duration up to an hour, as in `slow-disk=20ms`", is_duration),
        },
        simulated: Some(Simulated::SlowDisk),
        effect: |injection, random| match injection.fault.shape {
            Some(HANG) => Effect::Hang(Hang::Next(slow_disk(injection, random).stall)),
            Some(RARE) => Effect::Hang(Hang::Rare),
            Some(ELECTION) => Effect::Hang(Hang::UntilElection),
            _ => Effect::Disk(slow_disk(injection, random)),
        },
        ..DISK
    },
    FaultInfo {
        name: "io-error",
        images: Imaging::Never,
        color: "#882255",
        shapes: &[SYNC, WRITE, READ],
        simulated: Some(Simulated::IoError),
        effect: |injection, random| Effect::Disk(io_errors(injection, random)),
        ..DISK
    },
    FaultInfo {
        name: "disk-full",
        images: Imaging::Afterwards,
        color: "#bbbbbb",
        simulated: Some(Simulated::DiskFull),
        effect: |_, random| {
            let full = if random.random_bool(0.5) { Full::Growth } else { Full::Writes };
            Effect::Disk(DiskCondition { full, ..DiskCondition::default() })
        },
        ..DISK
    },
    FaultInfo {
        name: "bit-flip",
        color: "#aa4499",
        simulated: Some(Simulated::BitFlip),
        effect: |_, _| Effect::Disk(DiskCondition { flips: 1, ..DiskCondition::default() }),
        ..DAMAGE
    },
    FaultInfo {
        name: "lost-write",
        color: "#997700",
        effect: |_, random| {
            Effect::Disk(DiskCondition { lost_writes: once_or_always(random), ..DiskCondition::default() })
        },
        ..DAMAGE
    },
    FaultInfo {
        name: "misdirected-write",
        color: "#994455",
        effect: |_, random| {
            Effect::Disk(DiskCondition {
                misdirected_writes: once_or_always(random),
                ..DiskCondition::default()
            })
        },
        ..DAMAGE
    },
    FaultInfo { name: "rollback", color: "#6699cc", effect: |_, _| Effect::Rollback, ..REPLACEMENT },
    FaultInfo { name: "amnesia", color: "#ee99aa", effect: |_, _| Effect::Amnesia, ..REPLACEMENT },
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
    images: Imaging::Never,
    ..DISK
};

/// Faults that end the process, and replace its data.
const REPLACEMENT: FaultInfo = FaultInfo {
    candidates: POWER.candidates,
    undo: "start the nodes again; if they end because of what they find, with their own data",
    ..DAMAGE
};

pub(super) fn counts_operations(fault: &Fault) -> bool {
    fault.kind.name == CRASH_POINT || fault.shape == Some(RARE)
}

fn crash_points(injection: &Injection, random: &mut ChaCha8Rng) -> Effect {
    let chosen = [KILL, POWER_LOSS, TORN_WRITE][random.random_range(0..3)];
    let loss = match injection.fault.shape.filter(|&shape| shape != START).unwrap_or(chosen) {
        POWER_LOSS => Some(Loss::Recent),
        TORN_WRITE => Some(Loss::Torn(injection.seed)),
        _ => None,
    };
    Effect::CrashPoints { loss, in_start: injection.fault.shape == Some(START) }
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
