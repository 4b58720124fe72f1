//! `[kinds.NAME]`: nodes that differ in their command, their files or their steps.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::{Deserialize, Deserializer, de};
use serde_json::Value;

use super::Description;
use super::probe::Probe;
use super::start::{Preparation, Words};
use super::values::{Texts, Time};
use crate::systems::NodeLayout;
use crate::systems::outcome::excerpt;
use crate::systems::package::Recipe;

/// The name of the only kind of a description without `[kinds]`.
const ONLY_KIND: &str = "node";
/// The most nodes of a kind. A cluster has a lower limit, which the plan of a run checks.
const COUNT_MAX: u64 = 1000;

/// A key that it has replaces that of `[node]` or `[start]`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case", expecting = "a table with `count`")]
pub(crate) struct Kind {
    pub(crate) count: Counts,
    clients: Option<bool>,
    /// Placeholders that differ from kind to kind.
    #[serde(default)]
    pub(crate) values: BTreeMap<String, Value>,
    pub(crate) package: Option<Recipe>,
    /// Of its package. By default that of the system.
    pub(crate) version: Option<String>,
    pub(crate) command: Option<Vec<Words>>,
    pub(crate) environment: Option<Texts>,
    pub(crate) files: Option<Texts>,
    member: Option<String>,
    separator: Option<String>,
    pub(crate) ready: Option<Probe>,
    one_by_one: Option<bool>,
    pub(crate) before_node: Option<Vec<Preparation>>,
    /// These steps come before the next kind starts. They replace none.
    #[serde(default)]
    pub(crate) after_cluster: Vec<Probe>,
    pub(crate) after_node: Option<Vec<Probe>>,
    pub(crate) after_each_start: Option<Vec<Probe>>,
    /// The last three are about the whole cluster. So they move to `[node]` and `[start]`.
    #[serde(default)]
    ports: Vec<String>,
    timeout: Option<Time>,
    #[serde(default)]
    before_cluster: Vec<Probe>,
}

/// The numbers of nodes that a kind may have. The first is the usual one.
#[derive(Debug)]
pub(crate) struct Counts(pub(crate) Vec<usize>);

impl<'d> Deserialize<'d> for Counts {
    fn deserialize<D: Deserializer<'d>>(value: D) -> Result<Counts, D::Error> {
        let value = Value::deserialize(value)?;
        let all = value.as_array().map_or(std::slice::from_ref(&value), Vec::as_slice).iter();
        let counts = all.map(|one| one.as_u64().filter(|count| (1..=COUNT_MAX).contains(count)));
        let counts: Option<Vec<usize>> = counts.map(|count| Some(count? as usize)).collect();
        let wrong = || {
            de::Error::custom(format!(
                "{} is no number of nodes from 1 to {COUNT_MAX} (hint: `count = 3`, or `count = [3, 5]`)",
                excerpt(&value.to_string())
            ))
        };
        let (mut counts, mut seen) =
            (counts.filter(|counts| !counts.is_empty()).ok_or_else(wrong)?, BTreeSet::new());
        counts.retain(|count| seen.insert(*count));
        Ok(Counts(counts))
    }
}

/// The keys that hold for the nodes of one kind, wherever the file has them.
#[derive(Clone, Copy)]
pub(crate) struct Setup<'f> {
    /// The place of the kind in the file.
    pub(crate) number: usize,
    pub(crate) name: &'f str,
    /// `None` if the file has no `[kinds]`.
    pub(crate) kind: Option<&'f Kind>,
    pub(crate) has_clients: bool,
    pub(crate) command: &'f [Words],
    pub(crate) environment: &'f Texts,
    pub(crate) files: &'f Texts,
    pub(crate) member: &'f str,
    pub(crate) separator: &'f str,
    pub(crate) ready: Option<&'f Probe>,
    pub(crate) one_by_one: bool,
    pub(crate) before_node: &'f [Preparation],
    pub(crate) after_node: &'f [Probe],
    pub(crate) after_each_start: &'f [Probe],
}

impl<'f> Setup<'f> {
    /// The first word of its command.
    pub(crate) fn program(self) -> Option<&'f String> {
        self.command.first().filter(|words| words.condition.is_none())?.then.first()
    }

    /// `kind`, and the `values` of the kind.
    pub(crate) fn values(self) -> impl Iterator<Item = (&'f str, Value)> {
        let own = self.kind.into_iter().flat_map(|kind| &kind.values);
        own.map(|(name, value)| (&**name, value.clone())).chain(self.kind.map(|_| ("kind", self.name.into())))
    }
}

impl Description {
    /// Moves the keys about the whole cluster out of the kinds, and lists the possible sizes.
    pub(crate) fn combine_kinds(&mut self) {
        let mut sizes: Vec<(usize, Vec<usize>)> = vec![(0, Vec::new())];
        for (_, kind) in &mut self.kinds.0 {
            let ports = Vec::from_iter(kind.ports.drain(..).filter(|port| !self.node.ports.contains(port)));
            self.node.ports.extend(ports);
            self.start.before_cluster.append(&mut kind.before_cluster);
            self.start.timeout = self.start.timeout.into_iter().chain(kind.timeout).max_by_key(|time| time.0);
            let (mut larger, mut is_taken) = (Vec::new(), [false; COUNT_MAX as usize + 1]);
            for (sum, counts) in &sizes {
                for &count in &kind.count.0 {
                    // Of two choices with the same sum, `--nodes` can name only one.
                    if let Some(is_taken @ false) = is_taken.get_mut(sum + count) {
                        *is_taken = true;
                        larger.push((sum + count, [&counts[..], &[count]].concat()));
                    }
                }
            }
            sizes = larger;
        }
        self.sizes = if self.kinds.0.is_empty() { Vec::new() } else { sizes };
    }

    /// One for each kind, in the order in which they start.
    pub(crate) fn setups(&self) -> impl Iterator<Item = Setup<'_>> + Clone {
        (0..self.kinds.0.len().max(1)).map(|number| self.setup(number))
    }

    pub(crate) fn setup(&self, number: usize) -> Setup<'_> {
        let (name, kind) = self.kinds.0.get(number).map(|(name, kind)| (name.as_str(), kind)).unzip();
        let Description { node, start, .. } = self;
        macro_rules! own {
            ($key:ident) => {
                kind.and_then(|kind| kind.$key.as_ref())
            };
        }
        Setup {
            number,
            name: name.unwrap_or(ONLY_KIND),
            kind,
            has_clients: own!(clients) != Some(&false),
            command: own!(command).unwrap_or(&node.command),
            environment: own!(environment).unwrap_or(&node.environment),
            files: own!(files).unwrap_or(&node.files),
            member: own!(member).or(node.member.as_ref()).map_or("{name}={peer}", String::as_str),
            separator: own!(separator).or(node.separator.as_ref()).map_or(",", String::as_str),
            ready: own!(ready).or(start.ready.as_ref()),
            one_by_one: *own!(one_by_one).unwrap_or(&start.one_by_one),
            before_node: own!(before_node).unwrap_or(&start.before_node),
            after_node: own!(after_node).unwrap_or(&start.after_node),
            after_each_start: own!(after_each_start).unwrap_or(&start.after_each_start),
        }
    }

    /// The nodes of a kind in a cluster of this size. If the kinds do not allow the size, the first kind has all.
    pub(crate) fn nodes_of(&self, kind: usize, size: usize) -> Range<usize> {
        let Some((_, counts)) = self.sizes.iter().find(|(sum, _)| *sum == size) else {
            return if kind == 0 { 0..size } else { size..size };
        };
        let first: usize = counts[..kind].iter().sum();
        first..first + counts[kind]
    }

    /// The keys for a node, which has its number from 0.
    pub(crate) fn setup_at(&self, node: usize, size: usize) -> Setup<'_> {
        self.setup(
            (0..self.kinds.0.len()).find(|&kind| self.nodes_of(kind, size).contains(&node)).unwrap_or(0),
        )
    }

    /// The same for a node without its cluster.
    pub(crate) fn setup_of(&self, node: &NodeLayout) -> Setup<'_> {
        let number = node.name.trim_start_matches('n').parse::<usize>().unwrap_or(1);
        self.setup_at(number.saturating_sub(1), node.peers.len())
    }

    /// The kinds that operations of own workloads name.
    pub(crate) fn named_kinds(&self) -> impl Iterator<Item = Setup<'_>> {
        let actions = self.workloads.0.iter().flat_map(|(_, workload)| &workload.operations.0);
        self.setups().filter(move |setup| {
            actions.clone().any(|(_, action)| action.kind.as_deref() == Some(setup.name))
        })
    }

    /// The nodes to which clients go.
    pub(crate) fn client_nodes(&self, size: usize) -> Vec<usize> {
        let serving = self.setups().filter(|setup| setup.has_clients);
        let nodes = Vec::from_iter(serving.flat_map(|setup| self.nodes_of(setup.number, size)));
        if nodes.is_empty() { (0..size).collect() } else { nodes }
    }
}
