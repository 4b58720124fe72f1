//! What faults and situations ask about a cluster with kinds or groups: where to strike, who leads there, and whether it has recovered.

use std::ops::Range;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::Groups;
use super::group::Group;

/// The share of open choices that go to the groups with the data.
const DATA_SHARE: f64 = 0.75;
/// The share that goes to a kind without groups, if a fault can use one.
const PLAIN_KIND_SHARE: f64 = 0.25;

/// What a fault or a situation needs of its scope. The nemesis has the same type.
#[derive(Debug, Clone, Copy, Default)]
pub struct Choice<'a> {
    pub scope: Option<&'a str>,
    pub needs_group: bool,
    pub needs_data: bool,
    pub node: Option<usize>,
    pub size: usize,
    pub other_than: Option<&'a str>,
    pub seed: u64,
}

/// The group that a request of a fault is about.
#[derive(Debug, Clone)]
pub struct Subject {
    /// Its id, or the name of its table if that has only one group.
    id: String,
    /// A key that it has, as the clients of the description know keys.
    key: Option<String>,
    pub leader: Option<usize>,
}

impl Subject {
    pub(in crate::systems::described) fn placeholders(&self) -> Vec<(&'static str, String)> {
        [("group", self.id.clone())].into_iter().chain(self.key.clone().map(|key| ("key", key))).collect()
    }
}

/// Keeps those for which `is_better` holds, unless there are none.
fn prefer<T>(all: &mut Vec<T>, is_better: impl Fn(&T) -> bool) {
    if all.iter().any(&is_better) {
        all.retain(is_better);
    }
}

impl Groups {
    /// A kind or a group that fits, and its nodes.
    pub fn choose(
        &self,
        Choice { scope, needs_group, needs_data, node, size, other_than, seed }: Choice<'_>,
    ) -> Option<(String, Vec<usize>)> {
        let (file, mut random) = (self.file(), ChaCha8Rng::seed_from_u64(seed));
        // The seed also chooses the nodes within the scope.
        random.set_stream(1);
        let is_table = file.groups.0.iter().any(|(name, _)| Some(&**name) == scope);
        let kind =
            file.setups().find(|setup| Some(setup.name) == scope && !is_table).map(|setup| setup.number);
        let plain = Vec::from_iter(
            file.setups().map(|setup| setup.number).filter(|&kind| file.tables_of(kind).next().is_none()),
        );
        let wants_plain =
            scope.is_none() && !needs_group && (!self.are_observed() || random.random_bool(PLAIN_KIND_SHARE));
        let whole = kind
            .filter(|kind| !needs_group || plain.contains(kind))
            .or(plain.choose(&mut random).copied().filter(|_| wants_plain));
        if let Some(kind) = whole {
            return Some((file.setup(kind).name.into(), file.nodes_of(kind, self.size()).collect()));
        }
        let (loaded, state, now_ns) = (self.with_load(), self.state(), (self.0.clock)());
        let fits = |(name, group): &(&String, &Group)| {
            let is_named =
                [&**name, &file.groups.0[group.table].0].iter().any(|one| Some(one.as_str()) == scope);
            let is_in_scope = scope.is_none() || is_named || kind == Some(file.kind_of_table(group.table));
            is_in_scope && group.exists() && Some(name.as_str()) != other_than
        };
        let mut all = Vec::from_iter(state.all.iter().filter(fits));
        prefer(&mut all, |(_, group)| node.is_none_or(|node| group.now().members.contains(&node)));
        prefer(&mut all, |(_, group)| !needs_data || file.data_table() == Some(group.table));
        prefer(&mut all, |(_, group)| group.now().members.len() >= size);
        if let Some(other) = other_than.and_then(|name| state.all.get(name)) {
            prefer(&mut all, |(_, group)| {
                group.leader(now_ns).is_some_and(|one| Some(one) != other.now().leader)
            });
            prefer(&mut all, |(_, group)| group.table != other.table);
        }
        let wants_data = random.random_bool(DATA_SHARE);
        prefer(&mut all, |(_, group)| (file.data_table() == Some(group.table)) == wants_data);
        prefer(&mut all, |(name, _)| loaded.contains(*name));
        all.choose(&mut random).map(|(name, group)| ((*name).clone(), group.now().members.clone()))
    }

    /// The name of the kind of a node.
    pub fn kind_of(&self, node: usize) -> &str {
        self.file().setup_at(node, self.size()).name
    }

    /// Whether the statuses say who leads the groups with the data.
    pub fn know_leaders(&self) -> bool {
        self.are_observed() && self.0.plan.reports_leader()
    }

    /// The group that stands for the cluster while none is chosen.
    pub fn first(&self) -> Option<String> {
        let state = self.state();
        let mut of_data = state.all.iter().filter(|(_, group)| Some(group.table) == self.file().data_table());
        of_data.find(|(_, group)| group.exists()).map(|(name, _)| name.clone())
    }

    /// How many groups have a leader now, and how many there are.
    pub fn count_led(&self) -> (usize, usize) {
        let (state, now_ns) = (self.state(), (self.0.clock)());
        let all = || state.all.values().filter(|group| group.exists());
        (all().filter(|group| group.leader(now_ns).is_some()).count(), all().count())
    }

    /// The leader of a group, the one before it, and the member that has the fewest entries.
    pub fn roles(&self, group: &str) -> [Option<usize>; 3] {
        let (state, now_ns) = (self.state(), (self.0.clock)());
        let Some(group) = state.all.get(group) else { return [None; 3] };
        let Some(leader) = group.leader(now_ns) else { return [None; 3] };
        let before = group.reigns.iter().rev().map(|reign| reign.node).find(|&node| node != leader);
        let followers = group.now().members.iter().copied().filter(|&node| node != leader);
        let behind = followers.filter_map(|node| Some((group.fresh(node, now_ns)?.progress()?, node))).min();
        [Some(leader), before, behind.map(|(_, node)| node)]
    }

    /// What the requests of a fault know of a group. `None` if the scope is no group.
    pub fn subject(&self, group: &str) -> Option<Subject> {
        let (key, state) = (self.key_in(group), self.state());
        let found = state.all.get(group)?;
        Some(Subject {
            id: found.id.clone().unwrap_or_else(|| group.into()),
            key,
            leader: found.leader((self.0.clock)()),
        })
    }

    /// Whether each group for which these healthy nodes are enough has its leader among them, and these members have caught up with it.
    pub fn have_recovered(&self, healthy: &[usize]) -> bool {
        let (state, now_ns) = (self.state(), (self.0.clock)());
        let has_recovered = |group: &Group| {
            let has_role = self.file().groups.0[group.table].1.role.is_some();
            let mut members = group.now().members.iter().filter(|node| healthy.contains(node));
            (!has_role || group.leader(now_ns).is_some_and(|leader| healthy.contains(&leader)))
                && members.all(|&node| group.has_caught_up(node, now_ns))
        };
        state.all.values().all(|group| {
            has_recovered(group) || self.has_needs(&state, group, u64::MAX, healthy, None) != Ok(true)
        })
    }

    /// Whether a node has caught up in each group of which it is a member.
    pub fn is_up_to_date(&self, node: usize) -> bool {
        let (state, now_ns) = (self.state(), (self.0.clock)());
        state
            .all
            .values()
            .filter(|group| group.now().members.contains(&node))
            .all(|group| group.has_caught_up(node, now_ns))
    }

    /// The groups that have got another leader in this time.
    pub fn with_new_leader(&self, time: &Range<u64>) -> Vec<String> {
        let has_new = |group: &Group| {
            group.reigns.windows(2).any(|two| two[0].node != two[1].node && time.contains(&two[1].time.start))
        };
        self.state().all.iter().filter(|(_, group)| has_new(group)).map(|(name, _)| name.clone()).collect()
    }

    /// The members of a group at the start of this time, and after each change in it.
    pub fn members_during(&self, group: &str, time: &Range<u64>) -> Vec<Vec<usize>> {
        let state = self.state();
        let Some(group) = state.all.get(group) else { return Vec::new() };
        let later = group.history.iter().filter(|known| time.contains(&known.time_ns));
        let mut all = Vec::from_iter(
            [group.at(time.start)].into_iter().chain(later).map(|known| known.members.clone()),
        );
        all.dedup();
        all
    }
}
