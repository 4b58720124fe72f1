//! The kinds of nodes and the groups of a cluster during a run, as its statuses show them.
//!
//! | module | content |
//! |---|---|
//! | `group` | one group: its members and leaders over time, and the checks that follow it |
//! | `aim` | what faults ask: a scope, its leader, and whether it has recovered |
//! | `keys` | the keys that bring load to every group, and how long writes have waited |
//! | `needs` | when a group must serve |
//! | `outages` | for how long each group did not serve |
//!
//! Times are nanoseconds since the start of the run, and nodes have numbers from 0.

mod aim;
mod group;
mod keys;
mod needs;
mod outages;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard};

use rafture_checker::raft::samples::{self, Answer, Sample};
use serde_json::Value;

pub(crate) use super::clients::sampler::StatusSampler;
use super::file::Description as File;
use super::file::expression::{Expression, shown};
use super::file::status::{GROUPS_MAX, Replica};
use super::health::Health;
use super::plan::Plan;
use super::system::Described;
use crate::recorder::Clock;
use crate::systems::{Layout, System};
pub use aim::{Choice, Subject};
use group::Group;
pub use group::Reign;
pub use keys::Reach;
pub(super) use keys::{OF_KEY, key_variables};
pub use needs::Faults;
pub(super) use needs::OF_SERVES;
pub use outages::{Outage, Summary};

/// The members that situations assume of a group that `each` lists.
const USUAL_MEMBERS: usize = 3;

/// What a description says about the parts of its cluster, before that runs.
#[derive(Debug, Clone, Default)]
pub struct Outline {
    /// The names of `[kinds]`.
    pub kinds: Vec<String>,
    /// The names of `[groups]`.
    pub tables: Vec<String>,
    /// For each of them, the usual number of members of a group. `None` if it does not run Raft.
    pub raft_members: Vec<Option<usize>>,
    /// Whether the cluster may have more than one group.
    pub has_several_groups: bool,
    /// The kind that has the data, if there are several kinds and a group says so.
    pub data_kind: Option<String>,
    /// The nodes that run the program of that kind, or of the last one.
    pub tested: Vec<usize>,
    /// The nodes to which clients go.
    pub client_nodes: Vec<usize>,
    /// The number of nodes for which situations are planned.
    pub parts: usize,
}

impl Outline {
    /// For a cluster with this number of nodes. A system without kinds and groups has one too.
    pub fn of(system: &dyn System, nodes: usize) -> Outline {
        let all = Vec::from_iter(0..nodes);
        let Some(Described { plan, .. }) = system.described().filter(|one| one.plan.file.has_parts()) else {
            return Outline { tested: all.clone(), client_nodes: all, parts: nodes, ..Outline::default() };
        };
        let (file, data) = (&plan.file, plan.file.data_setup());
        let has_each = file.groups.0.iter().any(|(_, table)| table.each.is_some());
        let is_tested = |&node: &usize| file.setup_at(node, nodes).program() == data.program();
        let members = if has_each { USUAL_MEMBERS } else { file.nodes_of(data.number, nodes).len() };
        Outline {
            kinds: file.kinds.0.iter().map(|(name, _)| name.clone()).collect(),
            tables: file.groups.0.iter().map(|(name, _)| name.clone()).collect(),
            raft_members: (file.groups.0.iter().enumerate())
                .map(|(place, (_, table))| {
                    let size = file.nodes_of(file.kind_of_table(place), nodes).len();
                    let most = if table.each.is_some() { USUAL_MEMBERS } else { size };
                    (table.raft != Some(false)).then_some(size.min(most))
                })
                .collect(),
            has_several_groups: has_each || file.groups.0.len() > 1,
            data_kind: file.data_table().filter(|_| file.kinds.0.len() > 1).map(|_| data.name.into()),
            tested: all.into_iter().filter(is_tested).collect(),
            client_nodes: file.client_nodes(nodes),
            parts: members.max(USUAL_MEMBERS).min(nodes),
        }
    }

    /// Whether the cluster is more than one group of equal nodes.
    pub fn has_parts(&self) -> bool {
        !self.kinds.is_empty() || !self.tables.is_empty()
    }

    /// 0 or 1, or 2 for any larger number.
    pub fn groups(&self) -> usize {
        self.tables.len().min(1) + usize::from(self.has_several_groups)
    }
}

/// The name of a group, as faults and reports have it.
pub(super) fn name(table: &str, id: Option<&str>) -> String {
    id.map_or_else(|| table.into(), |id| format!("{table}/{id}"))
}

/// The parts of one cluster. All clones share one state.
#[derive(Clone)]
pub struct Groups(Arc<Shared>);

struct Shared {
    plan: Arc<Plan>,
    health: Arc<Health>,
    layout: Arc<Layout>,
    clock: Clock,
    names: Arc<Names>,
    /// The variables that the `serves` of each table uses.
    used: Vec<BTreeSet<String>>,
    /// Who needs both locks takes this one first.
    keys: Mutex<keys::Keys>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    all: BTreeMap<String, Group>,
    /// The nodes that have answered, each with the place of a table.
    heard: BTreeSet<(usize, usize)>,
    /// It grows whenever a group appears or vanishes.
    changes: u64,
    /// The times at which `leaders` has changed, in order.
    leaders_ns: Vec<u64>,
    judged: needs::Judged,
    has_data_loss: bool,
    /// The first group in which a check has failed.
    violated: Option<String>,
    /// The first reason why a part of the run cannot be judged.
    problem: Option<String>,
}

/// All names by which a status may mean a node.
struct Names(BTreeMap<String, usize>);

impl Names {
    fn new(plan: &Plan, layout: &Layout) -> Names {
        let mut all: BTreeMap<String, Option<usize>> = BTreeMap::new();
        for (number, node) in layout.nodes.iter().enumerate() {
            let addresses = plan.addresses(node).flat_map(|(_, one)| [one.to_string(), one.ip().to_string()]);
            for name in addresses.chain([node.name.clone(), (number + 1).to_string(), plan.member(node)]) {
                // Nodes may share a host.
                all.entry(name)
                    .and_modify(|one| *one = one.filter(|&one| one == number))
                    .or_insert(Some(number));
            }
        }
        Names(all.into_iter().filter_map(|(name, node)| Some((name, node?))).collect())
    }

    fn node(&self, name: &str) -> Option<usize> {
        self.0.get(name).copied()
    }

    /// The nodes that one name or a list of names means. `none` means no node.
    fn nodes(&self, names: &Value) -> Result<Vec<usize>, String> {
        let all = names.as_array().map_or(std::slice::from_ref(names), Vec::as_slice).iter();
        let node = |name: &Value| {
            self.node(&shown(name)).ok_or_else(|| format!("{name} is no number, name or address of a node"))
        };
        all.filter(|name| !name.is_null()).map(node).collect()
    }
}

impl fmt::Debug for Groups {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str("Groups")
    }
}

impl Groups {
    /// `None` if the cluster is one group of equal nodes.
    pub fn of(system: &dyn System, layout: &Arc<Layout>, clock: Clock) -> Option<Groups> {
        let Described { plan, health, .. } = system.described().filter(|one| one.plan.file.has_parts())?;
        Some(Groups::new(Arc::clone(plan), Arc::clone(health), layout, clock))
    }

    fn new(plan: Arc<Plan>, health: Arc<Health>, layout: &Arc<Layout>, clock: Clock) -> Groups {
        let (names, layout) = (Arc::new(Names::new(&plan, layout)), Arc::clone(layout));
        let serves = plan.file.groups.0.iter().map(|(_, table)| table.serves.as_ref());
        let used = serves.map(|serves| serves.map(Expression::variables).unwrap_or_default()).collect();
        let groups = Groups(Arc::new(Shared {
            plan,
            health,
            layout,
            clock,
            names,
            used,
            keys: Mutex::default(),
            state: Mutex::default(),
        }));
        for (place, (table, _)) in
            groups.file().groups.0.iter().enumerate().filter(|(_, (_, one))| one.each.is_none())
        {
            let members = groups.nodes_of_table(place).collect();
            groups
                .state()
                .all
                .insert(table.clone(), Group::new(place, None, groups.0.plan.promises(Some(place)), members));
        }
        groups.find_named();
        groups
    }

    fn file(&self) -> &File {
        &self.0.plan.file
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().expect("no panic with the lock")
    }

    fn size(&self) -> usize {
        self.0.layout.nodes.len()
    }

    fn nodes_of_table(&self, table: usize) -> Range<usize> {
        self.file().nodes_of(self.file().kind_of_table(table), self.size())
    }

    fn node_names(&self, nodes: impl IntoIterator<Item = usize>) -> Vec<String> {
        nodes.into_iter().map(|node| self.0.layout.nodes[node].name.clone()).collect()
    }

    /// The name of each kind, and the names of its nodes. It is empty without `[kinds]`.
    pub fn kinds(&self) -> Vec<(String, Vec<String>)> {
        let named = self.file().setups().filter(|setup| setup.kind.is_some());
        named
            .map(|setup| {
                (setup.name.into(), self.node_names(self.file().nodes_of(setup.number, self.size())))
            })
            .collect()
    }

    /// Whether the description defines this kind of fault.
    pub fn is_own_fault(&self, kind: &str) -> bool {
        self.file().faults.contains_key(kind)
    }

    /// Whether the description has `[groups]`.
    pub fn are_observed(&self) -> bool {
        !self.file().groups.0.is_empty()
    }

    /// A sampler for each table and each node that it asks.
    pub(crate) fn samplers(&self) -> Vec<(usize, usize, StatusSampler)> {
        let pairs = (0..self.file().groups.0.len())
            .flat_map(|table| self.nodes_of_table(table).map(move |node| (table, node)));
        pairs
            .map(|(table, node)| (table, node, self.0.health.sampler(&self.0.layout, Some(table), node)))
            .collect()
    }

    /// Takes in a response of a node. `response` has its times and the life of the node. `each` gets the answer about each group, the sample
    /// before it, and whether the group has data. Returns whether a check has failed so far.
    pub(crate) fn note(
        &self,
        (table, node): (usize, usize),
        response: &Answer,
        replicas: &[Replica],
        mut each: impl FnMut(&Answer, Option<&Sample>, bool),
    ) -> bool {
        let (state, (table_name, status)) = (&mut *self.state(), &self.file().groups.0[table]);
        state.heard.insert((table, node));
        let (changes, mut has_new_leader) = (state.changes, false);
        for replica in replicas {
            let name = name(table_name, replica.id.as_deref());
            if !state.all.contains_key(&name) {
                if state.all.len() >= GROUPS_MAX + self.file().groups.0.len() {
                    let problem = || {
                        format!(
                            "the run has seen more than {GROUPS_MAX} groups, which is the limit, so the later ones are not judged"
                        )
                    };
                    state.problem.get_or_insert_with(problem);
                    continue;
                }
                state.all.insert(
                    name.clone(),
                    Group::new(table, replica.id.clone(), self.0.plan.promises(Some(table)), Vec::new()),
                );
            }
            let group = state.all.get_mut(&name).expect("it was just added");
            let (had_members, leader) = (group.exists(), group.now().leader);
            let mut answer = response.clone();
            answer.group = Some(name);
            let (answer, before) = group.hear(node, answer, replica, &self.0.names);
            each(&answer, before.as_ref(), self.file().data_table() == Some(table));
            if !group.check(&answer, state.has_data_loss) && state.violated.is_none() {
                state.violated = answer.group;
            }
            has_new_leader |= leader != group.now().leader;
            state.changes += u64::from(had_members != group.exists());
        }
        for group in state.all.values_mut().filter(|group| group.table == table && status.each.is_some()) {
            let had_members = group.exists();
            group.note_absence(node, response);
            state.changes += u64::from(had_members != group.exists());
        }
        if has_new_leader || changes != state.changes {
            state.leaders_ns.push(response.time);
        }
        state.violated.is_some()
    }

    /// See [`samples::Monitor::expect_data_loss`].
    pub(crate) fn expect_data_loss(&self) {
        self.state().has_data_loss = true;
    }

    /// The nodes that should report groups, and have not answered yet.
    pub fn silent_nodes(&self) -> Vec<String> {
        let state = self.state();
        let pairs = (0..self.file().groups.0.len())
            .flat_map(|table| self.nodes_of_table(table).map(move |node| (table, node)));
        self.node_names(BTreeSet::from_iter(
            pairs.filter(|pair| !state.heard.contains(pair)).map(|(_, node)| node),
        ))
    }

    /// Each group with its voters over time, for the checks of samples.
    pub fn for_checks(&self) -> Vec<samples::Group> {
        let checked = |(name, group): (&String, &Group)| {
            let mut periods =
                Vec::from_iter(group.history.iter().map(|known| (known.time_ns, &known.voters)));
            periods.dedup_by_key(|(_, members)| *members);
            let period = |(from_ns, members): (u64, &Vec<usize>)| samples::Period {
                from_ns,
                members: self.node_names(members.iter().copied()),
            };
            samples::Group {
                name: name.clone(),
                promises: group.promises.clone(),
                periods: periods.into_iter().map(period).collect(),
            }
        };
        self.state().all.iter().map(checked).collect()
    }

    /// The group that has all data, if there is such a one. Reports show its leaders and statuses as those of the cluster.
    pub fn main(&self) -> Option<String> {
        let (name, table) = &self.file().groups.0[self.file().data_table()?];
        table.each.is_none().then(|| name.clone())
    }

    /// The group whose statuses tell the story of a violation.
    pub fn of_interest(&self) -> Option<String> {
        self.state().violated.clone().or_else(|| self.main())
    }

    /// The names of the groups that a table has now.
    pub fn in_table(&self, table: &str) -> Vec<String> {
        let state = self.state();
        let is_own = |group: &Group| group.exists() && self.file().groups.0[group.table].0 == table;
        state.all.iter().filter(|(_, group)| is_own(group)).map(|(name, _)| name.clone()).collect()
    }

    /// The leaders of a group, in order.
    pub fn reigns(&self, group: &str) -> Vec<Reign> {
        self.state().all.get(group).map(|group| group.reigns.clone()).unwrap_or_default()
    }

    /// Why a part of the run cannot be judged, if so.
    pub fn problem(&self) -> Option<String> {
        self.state().problem.clone()
    }
}

#[cfg(test)]
mod tests {
    use rafture_checker::trace::Role;

    use super::*;
    use crate::systems::described::tests::{described, layout};

    pub(super) const SECOND: u64 = 1_000_000_000;

    /// Three nodes with the table `shard`, which has these further keys.
    pub(super) fn groups(more: &str) -> Groups {
        let table = "[groups.shard]\nask.resp = ['STATUS']\neach = 'answer'\nterm = 'answer.term'\nrole = 'answer.leads'";
        let plan = described(&format!("client = 'resp'\nnode.command = ['a']\n{table}\n{more}"));
        Groups::new(Arc::clone(&plan), Arc::new(Health::new(&plan)), &Arc::new(layout(3)), Arc::new(|| 0))
    }

    /// In this second, a node lists these groups. `status` gives the term of each, and whether the node leads it.
    pub(super) fn report(
        groups: &Groups,
        node: usize,
        second: u64,
        ids: Range<usize>,
        status: impl Fn(usize) -> (u64, bool),
    ) {
        let replica = |id: usize| {
            let (mut replica, (term, leads)) = (Replica::default(), status(id));
            (replica.id, replica.sample.term) = (Some(id.to_string()), Some(term));
            replica.sample.role = Some(if leads { Role::Leader } else { Role::Follower });
            replica
        };
        let mut response = Answer::default();
        (response.time, response.node) = (second * SECOND, format!("n{}", node + 1));
        groups.note((0, node), &response, &Vec::from_iter(ids.map(replica)), |_, _, _| {});
    }
}
