//! What the table of a family says about each kind of fault, and the rules that several families share.

use rand_chacha::ChaCha8Rng;

use super::Target::{All, Leader, Majority, Minority, One};
use super::effect::{Effect, Injection};
use super::{Fault, FaultSpec, Requirement, Shape, Strength, Target};
use crate::topology::NodeState;

/// Everything about a kind of fault that does not depend on a run. Write an entry as
/// `FaultInfo { name: "kill", color: "#cc6677", effect: kill, ..FaultInfo::DEFAULT }`.
pub struct FaultInfo {
    /// Its name in `--faults`, schedules and reports.
    pub name: &'static str,
    /// Its colour in plots, as `#rrggbb`.
    pub color: &'static str,
    /// Its variants. Without one, the seed decides, or the plainest variant is injected.
    pub(crate) shapes: &'static [Shape],
    /// Which strengths it accepts.
    pub(crate) strengths: fn(Option<Shape>) -> Strengths,
    /// Variants and targets for a fault that leaves them open; see [`FaultSpec::deck`].
    pub(crate) deck: Deck,
    /// The smallest cluster that it makes sense for.
    pub(crate) nodes_min: fn(Option<Shape>) -> usize,
    /// Why a second fault of this kind cannot be injected while the first one is active; `None` if it can.
    pub(crate) conflict: fn(first: &Fault, second: &Fault) -> Option<&'static str>,
    /// What must be there for it.
    pub(crate) needs: fn(&Fault) -> &'static [Requirement],
    /// Whether it is possible on other machines, over ssh.
    pub(crate) is_remote: bool,
    /// What the simulator does for it, if it supports it.
    pub simulated: Option<Simulated>,
    /// Variants that the simulator supports.
    pub(crate) simulated_shapes: &'static [Shape],
    /// Whether an affected node loses data that it had synced. Such a node may break Raft's rules without a bug.
    pub loses_synced_data: bool,
    /// Whether it stops its nodes, and leaves the others alone. Then one election ends the outage.
    pub stops_nodes: bool,
    /// When a crash image is fair in a run with this fault.
    pub images: Imaging,
    /// States in which a node can be a target.
    pub(crate) candidates: &'static [NodeState],
    /// How it is undone, in one line for the ledger.
    pub(crate) undo: &'static str,
    /// Decides at random what the fault and its targets leave open. Nothing happens to the cluster yet.
    pub(crate) effect: fn(&Injection, &mut ChaCha8Rng) -> Effect,
}

/// Which crash images a fault allows. A fork starts with healthy nodes, links and disks, so it ends most faults by itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Imaging {
    /// All.
    Always,
    /// While it is active, its targets are neither members nor strangers. A fork leaves them out.
    WithoutTargets,
    /// None while it is active, because it takes further steps to end it.
    Afterwards,
    /// None from its start on: it spoils data, or changes the program or its clock.
    Never,
}

/// Returns variants and targets; several equal entries make a combination more likely.
pub(crate) type Deck = fn(&FaultSpec, usize, &mut ChaCha8Rng) -> Vec<(Option<Shape>, Target)>;

/// The strengths that a fault accepts.
#[derive(Clone, Copy)]
pub(crate) struct Strengths {
    /// Says what it accepts, with an example.
    pub(crate) hint: &'static str,
    /// Whether it accepts a strength.
    pub(crate) accepts: fn(Strength) -> bool,
    /// The strength says how long the fault lasts.
    pub(crate) are_lengths: bool,
}

impl Strengths {
    const NONE: Strengths = Strengths::of("this fault takes no strength", |_| false);
    const LENGTHS: Strengths =
        Strengths { are_lengths: true, ..Strengths::of("how long it lasts, as in `pause=6s`", is_length) };

    pub(crate) const fn of(hint: &'static str, accepts: fn(Strength) -> bool) -> Strengths {
        Strengths { hint, accepts, are_lengths: false }
    }
}

/// What the simulator does for a fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Simulated {
    /// Processes end and start again.
    Kill,
    /// Processes stop and continue.
    Pause,
    /// Links carry nothing.
    Partition,
    /// Messages arrive late.
    Delay,
    /// Messages are lost.
    Loss,
    /// Messages arrive twice.
    Duplicate,
    /// Messages overtake each other.
    Reorder,
    /// Clocks jump and run at a wrong speed.
    Clock,
    /// Nodes lose what they had not synced.
    PowerLoss,
    /// Nodes lose some sectors of what they had not synced.
    TornWrite,
    /// Syncs take long.
    SlowDisk,
    /// A sync fails, and the disk forgets what it had not synced.
    IoError,
    /// Writes find no room.
    DiskFull,
    /// A synced bit of the log is flipped.
    BitFlip,
    /// Members are added and removed.
    Membership,
    /// A member is removed, and joins again with an empty disk.
    Wipe,
    /// Another node is made the leader.
    Transfer,
}

impl FaultInfo {
    /// What most kinds have in common.
    pub(crate) const DEFAULT: FaultInfo = FaultInfo {
        name: "",
        color: "",
        shapes: &[],
        strengths: |_| Strengths::LENGTHS,
        deck: |spec, _, _| cards(spec.shape, &[Leader, Leader, Minority, One, Majority, All]),
        nodes_min: |_| 1,
        conflict: |first, second| {
            first
                .may_share_node(second)
                .then_some("both may affect the same node, and the end of the first one would end both")
        },
        needs: |_| &[],
        is_remote: false,
        simulated: None,
        simulated_shapes: &[],
        loses_synced_data: false,
        stops_nodes: false,
        images: Imaging::Always,
        candidates: &[NodeState::Up],
        undo: "",
        effect: |_, _| unreachable!("each entry of a table says what its fault does"),
    };
}

/// For faults that happen at once.
pub(super) const NO_STRENGTH: fn(Option<Shape>) -> Strengths = |_| Strengths::NONE;

/// The usual targets, except for a majority.
pub(super) const WITHOUT_MAJORITY: Deck =
    |spec, _, _| cards(spec.shape, &[Leader, Leader, Minority, One, All]);

/// One variant with each of these targets.
pub(super) fn cards(shape: Option<Shape>, targets: &[Target]) -> Vec<(Option<Shape>, Target)> {
    targets.iter().map(|&target| (shape, target)).collect()
}

/// The conflict of faults that choose among the nodes that still run: the second one needs a node that is left.
pub(super) fn needs_another_node(first: &Fault, second: &Fault) -> Option<&'static str> {
    let is_none_left = first.target == Target::All || first.shares_named_node(second);
    is_none_left.then_some("no node would be left for the second one")
}

/// For strengths that are a share of all packets, or of one processor.
pub(super) fn is_share(strength: Strength) -> bool {
    matches!(strength, Strength::Millionths(1..=1_000_000))
}

/// For strengths that say how long a fault lasts.
fn is_length(strength: Strength) -> bool {
    is_duration(strength) || matches!(strength, Strength::Operations(1..))
}

/// For strengths that are a duration, at most an hour.
pub(super) fn is_duration(strength: Strength) -> bool {
    matches!(strength, Strength::Micros(1..=3_600_000_000))
}
