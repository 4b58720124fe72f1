//! Which nodes and links a step aims at. Roles become nodes only when the step is carried out.

use serde::{Deserialize, Serialize};

use crate::node_set::{NODES_MAX, NodeSet};

/// Some nodes. In a file it is a text such as `leader+follower1`.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(crate) struct Target(pub(crate) Vec<Aim>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Aim {
    /// The leader of the latest term, or else the node that has led last.
    Leader,
    /// The other nodes that believe that they lead. Without one, the node that led before the leader.
    OldLeader,
    /// The node at which the last awaited event happened.
    Cause,
    /// The node that comes so many places after the leader, from 0.
    Follower(usize),
    Node(usize),
    All,
}

/// The nodes that have the roles of [`Aim`] now.
pub(crate) struct Cast {
    pub(crate) all: NodeSet,
    pub(crate) leader: usize,
    pub(crate) old_leaders: NodeSet,
    pub(crate) cause: usize,
}

/// The messages between two groups of nodes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Links {
    pub(crate) of: Target,
    /// The other group. The nodes of the first one do not belong to it.
    pub(crate) with: Target,
    pub(crate) way: Way,
    /// Only the messages of this kind.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) kind: Option<String>,
}

/// The direction of messages, as the first group sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Way {
    Both,
    Out,
    In,
    /// Also the messages within each group.
    Any,
}

impl Target {
    pub(crate) fn of(aim: Aim) -> Target {
        Target(vec![aim])
    }

    pub(crate) fn nodes(&self, cast: &Cast) -> NodeSet {
        let after_leader = (1..NODES_MAX).map(|step| (cast.leader + step) % NODES_MAX);
        let followers = after_leader.filter(|&node| cast.all.has(node));
        let nodes = |aim: &Aim| match *aim {
            Aim::Leader => NodeSet::only(cast.leader),
            Aim::OldLeader => cast.old_leaders,
            Aim::Cause => NodeSet::only(cast.cause),
            Aim::Follower(place) => followers.clone().cycle().nth(place).into_iter().collect(),
            Aim::Node(node) => NodeSet::only(node),
            Aim::All => cast.all,
        };
        self.0.iter().map(nodes).fold(NodeSet::NONE, |all, more| all | more) & cast.all
    }
}

impl From<Target> for String {
    fn from(target: Target) -> String {
        let name = |aim: &Aim| match aim {
            Aim::Leader => "leader".to_owned(),
            Aim::OldLeader => "old-leader".to_owned(),
            Aim::Cause => "cause".to_owned(),
            Aim::Follower(place) => format!("follower{}", place + 1),
            Aim::Node(node) => format!("n{}", node + 1),
            Aim::All => "all".to_owned(),
        };
        target.0.iter().map(name).collect::<Vec<_>>().join("+")
    }
}

impl TryFrom<String> for Target {
    type Error = String;

    fn try_from(text: String) -> Result<Target, String> {
        let numbered = (0..NODES_MAX).flat_map(|place| [Aim::Follower(place), Aim::Node(place)]);
        let all = [Aim::Leader, Aim::OldLeader, Aim::Cause, Aim::All].into_iter().chain(numbered);
        let aim = |name: &str| {
            let aim = all.clone().find(|&aim| String::from(Target::of(aim)) == name);
            aim.ok_or(format!(
                "`{name}` is none of leader, old-leader, cause, all, follower1 and n1 to n{NODES_MAX}"
            ))
        };
        text.split_terminator('+').map(aim).collect::<Result<_, _>>().map(Target)
    }
}
