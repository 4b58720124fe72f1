//! Nodes and the links between them, as data. Faults name them, and hosts carry them; this file knows neither.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::duration::as_text;

/// The clients as an end of a link.
const CLIENTS: &str = "clients";

/// A link by its ends, written `n1-n3`, `n1-clients` or `clients-n1`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct NamedLink {
    /// The sender; `None` stands for the clients.
    pub from: Option<NodeNumber>,
    /// The receiver; `None` stands for the clients.
    pub to: Option<NodeNumber>,
}

/// A node by its number from 1, written `n3`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct NodeNumber(pub usize);

/// One direction between two nodes, which have numbers from 0. [`Link::clients`] is the number of the clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Link {
    /// The sender.
    pub from: usize,
    /// The receiver.
    pub to: usize,
}

/// The state of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeState {
    /// It runs.
    Up,
    /// It is stopped.
    Paused,
    /// It has no process.
    Down,
}

impl Link {
    /// All links between `count` nodes.
    pub fn all(count: usize) -> impl Iterator<Item = Link> {
        let pairs = (0..count).flat_map(move |from| (0..count).map(move |to| Link { from, to }));
        pairs.filter(|link| link.from != link.to)
    }

    /// The number of the clients in links, if there are `count` nodes.
    pub fn clients(count: usize) -> usize {
        count
    }

    /// The link with this name in a cluster of `count` nodes.
    pub fn named(NamedLink { from, to }: NamedLink, count: usize) -> Link {
        let number =
            |end: Option<NodeNumber>| end.map_or(Link::clients(count), |NodeNumber(number)| number - 1);
        Link { from: number(from), to: number(to) }
    }

    /// The other direction.
    pub fn reversed(self) -> Link {
        Link { from: self.to, to: self.from }
    }
}

impl FromStr for NodeNumber {
    type Err = String;
    fn from_str(text: &str) -> Result<NodeNumber, String> {
        let digits = text.strip_prefix('n').filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()));
        let number = digits.and_then(|digits| digits.parse().ok());
        let number = number.filter(|&number| number > 0);
        number.map(NodeNumber).ok_or_else(|| format!("`{text}` is not a node"))
    }
}

impl FromStr for NamedLink {
    type Err = String;
    fn from_str(text: &str) -> Result<NamedLink, String> {
        let end = |name: &str| if name == CLIENTS { Ok(None) } else { name.parse().map(Some) };
        let (from, to) = text.split_once('-').ok_or_else(|| format!("`{text}` is not a link"))?;
        match (NamedLink { from: end(from)?, to: end(to)? }) {
            NamedLink { from, to } if from == to => Err(format!("`{text}` is not a link")),
            link => Ok(link),
        }
    }
}

impl fmt::Display for NodeNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

impl fmt::Display for NamedLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = |end: Option<NodeNumber>| end.map_or(CLIENTS.into(), |node| node.to_string());
        write!(f, "{}-{}", name(self.from), name(self.to))
    }
}

as_text!(NodeNumber, NamedLink);
