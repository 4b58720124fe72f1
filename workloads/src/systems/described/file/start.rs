//! `[node]`, `[start]` and `[settings]`: how a node and a new cluster are started.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use super::expression::{Expression, Variables};
use super::probe::Probe;
use super::values::{Element, Texts, Time};

#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Node {
    pub(crate) command: Vec<Words>,
    pub(crate) environment: Texts,
    /// Files in the folder of the node.
    pub(crate) files: Texts,
    /// A shell script that runs before the program, at every start.
    pub(crate) setup: Option<String>,
    /// How one node is named in `{members}` and `{others}`.
    pub(crate) member: Option<String>,
    pub(crate) separator: Option<String>,
    /// By default it does.
    pub(crate) keeps_data: Option<bool>,
    /// The names of further ports. They follow the port for other nodes.
    pub(crate) ports: Vec<String>,
    /// It reaches other nodes only at the addresses in `{members}` and `{others}`.
    pub(crate) proxies: bool,
    /// It relies on no order of unsynced changes that only some file systems keep.
    pub(crate) strict_disk: bool,
}

/// A part of the command of a node: one word, or words that depend on a condition.
#[derive(Debug, Deserialize)]
#[serde(try_from = "Element<Conditional>")]
pub(crate) struct Words {
    pub(crate) condition: Option<Expression>,
    pub(crate) then: Vec<String>,
    pub(crate) otherwise: Vec<String>,
}

/// Words that only some nodes get.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Conditional {
    #[serde(rename = "if")]
    condition: Expression,
    then: Vec<String>,
    #[serde(default, rename = "else")]
    otherwise: Vec<String>,
}

/// What a new cluster needs besides the programs of its nodes.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Start {
    pub(crate) timeout: Option<Time>,
    /// Its response says that a node is ready.
    pub(crate) ready: Option<Probe>,
    /// A node starts when the one before it is ready.
    pub(crate) one_by_one: bool,
    /// The number of initial members. The other nodes join them.
    pub(crate) founders: Option<Expression>,
    pub(crate) before_cluster: Vec<Probe>,
    pub(crate) before_node: Vec<Preparation>,
    pub(crate) after_cluster: Vec<Probe>,
    pub(crate) after_node: Vec<Probe>,
    /// The first start is among them, so that a wrong step ends the run before it can look like a node that does not recover.
    pub(crate) after_each_start: Vec<Probe>,
}

/// A command that runs on the host of a node before its first start.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Preparation {
    #[serde(rename = "if")]
    pub(crate) condition: Option<Expression>,
    pub(crate) command: Vec<String>,
    /// The command runs whenever this file is missing.
    pub(crate) creates: Option<String>,
}

/// Lists from which the seed chooses, by name.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub(crate) struct Choices {
    pub(crate) each_node: BTreeMap<String, Vec<Value>>,
    pub(crate) all_nodes: BTreeMap<String, Vec<Value>>,
}

impl TryFrom<Element<Conditional>> for Words {
    type Error = String;

    fn try_from(element: Element<Conditional>) -> Result<Words, String> {
        match element {
            Element::Text(word) => Ok(Words { condition: None, then: vec![word], otherwise: Vec::new() }),
            Element::Table(Conditional { condition, then, otherwise }) => {
                Ok(Words { condition: Some(condition), then, otherwise })
            }
            Element::Number(number) => Err(format!("a word of a command is a string (hint: \"{number}\")")),
        }
    }
}

impl Words {
    pub(crate) fn chosen(&self, variables: &Variables) -> &[String] {
        let holds = self.condition.as_ref().is_none_or(|condition| condition.holds(variables));
        if holds { &self.then } else { &self.otherwise }
    }
}

impl Choices {
    /// Each list: the key of its table, its name and its values. What a seed chooses depends on this order.
    pub(crate) fn lists(&self) -> impl Iterator<Item = (&str, &str, &[Value])> {
        let tables = [("all-nodes", &self.all_nodes), ("each-node", &self.each_node)].into_iter();
        tables.flat_map(|(key, lists)| lists.iter().map(move |(name, values)| (key, &**name, &**values)))
    }
}
