//! What `--topology`, `--latency` and `--availability` say. They are the options of a program for Maelstrom.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use crate::systems::Options;

/// The names of the options. Each is a flag of `rafture run`, too.
pub const OPTIONS: [&str; 3] = ["topology", "latency", "availability"];

/// With more, no replicas could agree in the ten seconds before the last reads.
const LATENCY_MAX: Duration = Duration::from_secs(5);
/// How long Maelstrom's clients wait for an answer.
pub(super) const TIMEOUT: Duration = Duration::from_secs(5);
/// If an unknown outcome is no violation, clients give up sooner, so that a fault does not hold up all of them.
const SHORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The options of one run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MaelstromOptions {
    /// The neighbours that nodes are told about.
    pub topology: Topology,
    /// The delay of each message that is neither from a client nor to one.
    pub latency: Duration,
    /// Every node must answer every request itself.
    pub is_totally_available: bool,
}

impl MaelstromOptions {
    /// Reads the values of [`OPTIONS`].
    ///
    /// # Errors
    /// What is wrong, with the possible options or values.
    pub fn read(options: &Options) -> Result<MaelstromOptions, String> {
        let mut read = MaelstromOptions::default();
        for (name, value) in options {
            let invalid = |hint: &str| format!("invalid {name} `{value}` (hint: {hint})");
            match &**name {
                "topology" => read.topology = value.parse().map_err(|hint: String| invalid(&hint))?,
                "latency" => {
                    read.latency = latency(value).ok_or_else(|| invalid("0ms to 5s, such as 100ms"))?;
                }
                "availability" if value == "total" => read.is_totally_available = true,
                "availability" => return Err(invalid("only `total` can be checked")),
                _ => {
                    let known = OPTIONS.join("`, `");
                    return Err(format!(
                        "programs for Maelstrom have no option `{name}` (hint: they have `{known}`)"
                    ));
                }
            }
        }
        Ok(read)
    }

    /// How long clients wait for an answer. `None` if the usual short time will do: a store of registers should have a leader that is fast.
    pub fn operation_timeout(&self, has_only_registers: bool) -> Option<Duration> {
        let least = if self.is_totally_available { TIMEOUT } else { SHORT_TIMEOUT };
        (!has_only_registers || self.is_totally_available || !self.latency.is_zero())
            .then(|| least.max(10 * self.latency))
    }
}

/// A number without a unit is milliseconds, as in Maelstrom.
fn latency(text: &str) -> Option<Duration> {
    let latency = rafture_types::duration::parse(text)
        .or_else(|| rafture_types::duration::parse(&format!("{text}ms")))?;
    (latency <= LATENCY_MAX).then_some(latency)
}

/// Which nodes are neighbours. It is only advice: every node can reach every other one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Topology {
    /// Rows of a square, filled one after the other.
    #[default]
    Grid,
    /// One row.
    Line,
    /// Each node has this many children, level by level.
    Tree(usize),
    /// All nodes are neighbours.
    Total,
}

const TOPOLOGIES: [(&str, Topology); 7] = [
    ("grid", Topology::Grid),
    ("line", Topology::Line),
    ("tree", Topology::Tree(2)),
    ("tree2", Topology::Tree(2)),
    ("tree3", Topology::Tree(3)),
    ("tree4", Topology::Tree(4)),
    ("total", Topology::Total),
];

impl Topology {
    /// The neighbours of a node among `count`. Nodes are numbered from 0.
    pub(super) fn neighbours(self, node: usize, count: usize) -> Vec<usize> {
        let side = count.saturating_sub(1).isqrt() + 1;
        let are_neighbours = |low: usize, high: usize| match self {
            Topology::Grid => high == low + side || high == low + 1 && !high.is_multiple_of(side),
            Topology::Line => high == low + 1,
            Topology::Tree(children) => (high - 1).checked_div(children) == Some(low),
            Topology::Total => true,
        };
        (0..count)
            .filter(|&other| other != node && are_neighbours(node.min(other), node.max(other)))
            .collect()
    }
}

impl FromStr for Topology {
    type Err = String;

    fn from_str(text: &str) -> Result<Topology, String> {
        let found = TOPOLOGIES.iter().find(|(name, _)| *name == text).map(|&(_, topology)| topology);
        found.ok_or_else(|| format!("one of {}", TOPOLOGIES.map(|(name, _)| name).join(", ")))
    }
}

impl fmt::Display for Topology {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Topology::Grid => out.write_str("grid"),
            Topology::Line => out.write_str("line"),
            Topology::Tree(children) => write!(out, "tree{children}"),
            Topology::Total => out.write_str("total"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbours_are_those_of_maelstrom() {
        for (name, count, expected) in [
            ("grid", 1, "[[]]"),
            ("grid", 3, "[[1, 2], [0], [0]]"),
            ("grid", 4, "[[1, 2], [0, 3], [0, 3], [1, 2]]"),
            ("grid", 5, "[[1, 3], [0, 2, 4], [1], [0, 4], [1, 3]]"),
            ("line", 3, "[[1], [0, 2], [1]]"),
            ("tree", 4, "[[1, 2], [0, 3], [0], [1]]"),
            ("tree3", 5, "[[1, 2, 3], [0, 4], [0], [0], [1]]"),
            ("total", 3, "[[1, 2], [0, 2], [0, 1]]"),
        ] {
            let topology: Topology = name.parse().expect("a topology");
            let all: Vec<_> = (0..count).map(|node| topology.neighbours(node, count)).collect();
            assert_eq!(format!("{all:?}"), expected, "{name}");
            assert_eq!(topology.to_string().parse(), Ok(topology));
        }
    }

    #[test]
    fn a_latency_without_a_unit_is_in_milliseconds() {
        for text in ["100", "100ms", "0.1s"] {
            assert_eq!(latency(text), Some(Duration::from_millis(100)), "{text}");
        }
        for text in ["", "-1", "6s", "1m", "fast", "inf"] {
            assert_eq!(latency(text), None, "{text}");
        }
    }
}
