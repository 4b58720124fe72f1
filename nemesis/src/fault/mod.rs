//! Faults as data: what can be injected into a cluster, and what exactly each injection does. Nothing here touches a cluster; the
//! module `action` does.
//!
//! Each family of faults has one file with a table of [`FaultInfo`]: names, shapes, strengths, default targets, conflicts,
//! requirements, colours, and the random choices that make an effect of a fault. To add a kind, add an entry to its family's table.
//!
//! | file | faults |
//! |---|---|
//! | `addresses` | nodes get the address of another one |
//! | `processes` | kill, pause, processor time, memory, a second process, an upgrade |
//! | `links` | partitions, slow and lossy links, connections that are reset or held |
//! | `disks` | power loss, crash points, slow and failing disks, damaged data |
//! | `clocks` | jumps and wrong speeds |
//! | `members` | changes that the cluster makes to itself |
//! | `own` | those that the system under test defines |
//! | `steering` | situations and waits, which are written like faults |
//!
//! The rest is the same for all: this file has the data types, `info` says what a table entry contains, `text` reads and writes
//! `kill:gentle@leader`, `scope` limits a fault to a kind of node or a group, `vocabulary` has the names that a system adds,
//! [`grudge`] chooses nodes and links, `effect` is the result of all choices, and `requirement` what it needs.

mod addresses;
mod clocks;
mod disks;
pub(crate) mod effect;
pub mod grudge;
mod info;
mod links;
mod members;
mod own;
mod processes;
mod requirement;
mod scope;
pub mod steering;
mod text;
mod vocabulary;

use std::ops::Deref;

use rafture_types::topology::Topology;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

pub use crate::topology::{NamedLink, NodeNumber};
pub use grudge::{HALVES, ISOLATE, MOVING};
pub use info::{FaultInfo, Imaging, Simulated};
pub use requirement::{Available, Requirement};
pub(crate) use scope::OTHER;
pub use text::{FaultError, parse};
pub use vocabulary::Vocabulary;

/// All families. Their order is the order in which messages and `rafture sim` list the kinds.
const FAMILIES: [&[FaultInfo]; 6] =
    [processes::KINDS, addresses::KINDS, links::KINDS, disks::KINDS, clocks::KINDS, members::KINDS];

/// How long a fault lasts at most that waits for a number of operations.
const OPERATIONS_MAX_MS: u64 = 15_000;

/// Of a fault that holds something back: it lets go when another node has become the leader.
pub(crate) const ELECTION: Shape = Shape("election");

/// A name from the table of a family. (With the type written out, serde would want to borrow it from the input.)
type Name = &'static str;

/// A kind of fault by its name, such as `kill`. It dereferences to the [`FaultInfo`] in the table of its family.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(into = "String")]
// The second field is the scope of the fault.
pub struct FaultKind(Name, Option<Name>);

/// A variant of a kind by its name, such as `gentle` of `kill:gentle`. The families define them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Shape(Name);

/// Which nodes or links a fault affects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Target {
    /// One node, chosen at random.
    One,
    /// The largest number of nodes that is not a majority.
    Minority,
    /// The smallest majority.
    Majority,
    /// Every node.
    All,
    /// The node that leads when the fault is injected.
    Leader,
    /// A node that does not lead.
    Follower,
    /// The node that has applied the fewest entries.
    Behind,
    /// The node that led before the current leader.
    OldLeader,
    /// The leader, and as many others as make up a minority with it.
    LeaderAndMinority,
    /// This node, by its number from 1: `n3`.
    Node(NodeNumber),
    /// One direction of one link, between two nodes or between a node and the clients: `n1-n3`, `clients-n1`.
    Link(NamedLink),
}

/// How strong a fault is, for kinds where one number says it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum Strength {
    /// A duration in microseconds: `50ms`. For faults without another strength, it says how long they last.
    Micros(u64),
    /// A share in millionths: `30%`.
    Millionths(u32),
    /// Bytes per second: `100kB/s`.
    Bytes(u64),
    /// The fault lasts until the cluster has carried out so many operations: `5000ops`.
    Operations(u64),
}

/// A fault as a person asks for it. The seed decides everything that is `None`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FaultSpec {
    /// Its kind.
    pub kind: FaultKind,
    /// Its variant.
    pub shape: Option<Shape>,
    /// How strong it is.
    pub strength: Option<Strength>,
    /// What it affects.
    pub target: Option<Target>,
}

/// A fault as it stands in a plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "scope::StoredFault", into = "scope::StoredFault")]
pub struct Fault {
    /// Its kind.
    pub kind: FaultKind,
    /// Its variant. A partition always has one.
    pub shape: Option<Shape>,
    /// How strong it is; chosen at random when it is injected if it is `None`.
    pub strength: Option<Strength>,
    /// What it affects.
    pub target: Target,
}

/// Every built-in kind of fault.
pub fn kinds() -> impl Iterator<Item = FaultKind> + Clone {
    FAMILIES.into_iter().flatten().map(|info| FaultKind(info.name, None))
}

/// Every kind of fault that the simulator supports.
pub fn kinds_of_simulation() -> impl Iterator<Item = FaultKind> {
    kinds().filter(|kind| kind.simulated.is_some())
}

impl Deref for FaultKind {
    type Target = FaultInfo;

    fn deref(&self) -> &FaultInfo {
        let found = FAMILIES.into_iter().flatten().find(|info| info.name == self.0);
        found.unwrap_or(&own::INFO)
    }
}

impl FaultSpec {
    /// This kind, with everything else left to the seed.
    pub fn of(kind: FaultKind) -> FaultSpec {
        FaultSpec { kind, shape: None, strength: None, target: None }
    }

    /// How long it lasts at most, if its strength says so.
    pub fn length_ms(&self) -> Option<u64> {
        match self.strength {
            _ if self.steers() => None,
            Some(Strength::Operations(_)) => Some(OPERATIONS_MAX_MS),
            Some(Strength::Micros(micros)) if (self.kind.strengths)(self.shape).are_lengths => {
                Some((micros / 1000).max(1))
            }
            _ => None,
        }
    }

    /// The faults that this may become, as a deck of cards to be dealt: whatever was left open, in the proportions that find
    /// bugs. Leaders are targets most often, because that is where most bugs are. A leader that is cut off with a minority shows
    /// more than anything else. Whole clusters are targets less often, because a run must also make progress.
    pub fn deck(&self, nodes: usize, random: &mut ChaCha8Rng) -> Vec<Fault> {
        if self.steers() {
            return vec![self.as_steering()];
        }
        let cards = (self.kind.deck)(self, nodes, random).into_iter();
        let fault = |(shape, target)| Fault {
            kind: self.kind,
            shape,
            // A duration is a matter of the schedule.
            strength: self
                .strength
                .filter(|strength| self.length_ms().is_none() || matches!(strength, Strength::Operations(_))),
            target: self.target.unwrap_or(target),
        };
        cards.map(fault).collect()
    }

    /// Whether the simulator supports it.
    pub fn is_in_simulation(&self) -> bool {
        let has_target = !matches!(self.target, Some(Target::Behind | Target::OldLeader | Target::Link(_)));
        let has_shape = self.shape.is_none_or(|shape| self.kind.simulated_shapes.contains(&shape));
        self.kind.simulated.is_some() && has_shape && has_target && self.strength.is_none()
    }

    /// Checks that a cluster of `nodes` is large enough for it.
    ///
    /// # Errors
    /// When it is too small, with the size that is needed.
    pub fn check(&self, nodes: usize) -> Result<(), FaultError> {
        let size = (self.kind.nodes_min)(self.shape);
        let needed = match self.target {
            Some(Target::Node(NodeNumber(number))) => number.max(size),
            Some(Target::Link(NamedLink { from, to })) => {
                from.max(to).map_or(size, |NodeNumber(number)| number)
            }
            _ => size,
        };
        if nodes < needed {
            return Err(FaultError::TooFew { fault: self.to_string(), nodes, needed });
        }
        Ok(())
    }
}

impl Target {
    /// Whether it means nodes by their role in the cluster.
    pub(crate) fn is_role(self) -> bool {
        use Target::{Behind, Follower, Leader, LeaderAndMinority, OldLeader};
        matches!(self, Leader | LeaderAndMinority | Follower | Behind | OldLeader)
    }
}

impl Fault {
    /// Whether it can be injected only if the leader is known.
    pub fn needs_leader(&self) -> bool {
        self.target.is_role() || matches!(self.shape, Some(MOVING | ELECTION))
    }

    /// Whether it chooses among the operations of the nodes on their disks, by how rare they are.
    pub(crate) fn counts_operations(&self) -> bool {
        disks::counts_operations(self)
    }

    /// The most nodes of a cluster that it can take away from the others.
    pub(crate) fn affected_max(&self, nodes: usize) -> usize {
        let topology = Topology::new(nodes);
        match self.target {
            _ if self.shape == Some(HALVES) => (nodes / 2).max(1),
            _ if self.shape == Some(MOVING) => nodes,
            Target::All => nodes,
            Target::Majority => topology.quorum(),
            Target::Minority | Target::LeaderAndMinority => topology.tolerated_failures().max(1),
            _ => 1,
        }
    }

    /// The highest number of a node that its target names, or 0.
    pub(crate) fn highest_node(&self) -> usize {
        match self.target {
            Target::Node(NodeNumber(number)) => number,
            Target::Link(NamedLink { from, to }) => from.max(to).map_or(0, |NodeNumber(number)| number),
            _ => 0,
        }
    }

    /// The one node that both faults name as their target, if they do.
    fn shares_named_node(&self, other: &Fault) -> bool {
        matches!((self.target, other.target), (Target::Node(one), Target::Node(two)) if one == two)
    }

    /// Whether both may affect the same node: unless they name different ones.
    fn may_share_node(&self, other: &Fault) -> bool {
        !matches!((self.target, other.target), (Target::Node(one), Target::Node(two)) if one != two)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng;

    use super::*;

    #[test]
    fn a_deck_has_all_that_was_left_open_and_nothing_else() {
        let random = &mut ChaCha8Rng::seed_from_u64(1);
        let mut deck = |text: &str, nodes| text.parse::<FaultSpec>().expect("a fault").deck(nodes, random);
        assert_eq!(deck("kill", 5).len(), 6);
        assert!(deck("pause@minority", 5).iter().all(|fault| fault.target == Target::Minority));
        let halves: Vec<String> = deck("partition:halves@n2", 5).iter().map(Fault::to_string).collect();
        assert_eq!(halves, ["partition:halves@n2"; 2]);
        let link: Vec<String> = deck("partition@n2-n1", 5).iter().map(Fault::to_string).collect();
        assert_eq!(link, ["partition:one-way@n2-n1"]);
        assert_eq!(deck("partition:ring", 5).len(), 1);
        for _ in 0..20 {
            assert!(deck("partition", 3).iter().all(|fault| fault.shape != Some(grudge::RING)));
            let partitions = deck("partition", 5);
            let leaders = partitions.iter().filter(|fault| fault.target == Target::Leader).count();
            assert!(partitions.len() == 6 && leaders >= 4, "{partitions:?}");
        }
    }

    #[test]
    fn faults_that_need_a_larger_cluster_are_refused() {
        for (text, nodes) in [("partition:ring", 3), ("partition", 1), ("kill@n4", 3), ("delay@n1-n5", 4)] {
            let spec: FaultSpec = text.parse().expect("a fault");
            assert!(spec.check(nodes).is_err() && spec.check(5).is_ok(), "{text}");
        }
    }

    #[test]
    fn names_are_unique_and_colours_can_be_drawn() {
        let names: BTreeSet<FaultKind> = kinds().collect();
        assert_eq!(names.len(), kinds().count());
        for kind in kinds() {
            let digits = kind.color.strip_prefix('#').expect(kind.color);
            assert!(digits.len() == 6 && u32::from_str_radix(digits, 16).is_ok(), "{}", kind.color);
        }
        let colors: BTreeSet<&str> =
            ["kill", "pause", "partition", "power-loss"].map(|name| FaultKind(name, None).color).into();
        assert_eq!(colors.len(), 4, "the usual faults can be told apart");
    }
}
