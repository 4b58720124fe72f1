//! When a group must serve: while the same healthy nodes satisfy its `serves`, and clients reach one of them.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use rafture_checker::liveness::{self, AffectedSpan, Window};
use rafture_types::topology::{Connectivity, Topology};
use serde_json::{Value, json};

use super::group::Group;
use super::{Groups, State};
use crate::systems::described::file::expression::Variables;
use crate::systems::described::plan::variable;

/// The variables and functions of `serves`.
pub(in crate::systems::described) const OF_SERVES: [&str; 8] =
    ["up", "nodes", "members", "leader", "leaders", "answer", "healthy", "reached"];

/// The value of `serves` for each input so far. Most groups have the same input, and `leaders` has an entry for each group. So without
/// this table, the time would grow with the square of their number.
pub(super) type Judged = RefCell<BTreeMap<Input, Result<bool, String>>>;

/// All that the value of `serves` depends on. A part is empty if `serves` does not use it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Input {
    table: usize,
    /// For each kind.
    up: Vec<usize>,
    members: Vec<usize>,
    leader: Option<usize>,
    /// How often `leaders` had changed.
    leaders: usize,
    /// As JSON.
    answer: String,
    healthy: Vec<usize>,
    /// The nodes that are stopped, and the links that are cut.
    links: (BTreeSet<usize>, BTreeSet<(usize, usize)>),
}

/// What the faults of a run have done.
#[derive(Clone, Copy)]
pub struct Faults<'a> {
    /// When which nodes were not healthy.
    pub affected: &'a [AffectedSpan],
    /// Which nodes and links were taken away, from each of these times on.
    pub changes: &'a [(u64, Connectivity)],
    /// Later times are not judged.
    pub end_ns: u64,
}

impl Faults<'_> {
    fn at(&self, time_ns: u64) -> Option<&Connectivity> {
        self.changes[..self.changes.partition_point(|(from_ns, _)| *from_ns <= time_ns)]
            .last()
            .map(|(_, now)| now)
    }
}

impl Groups {
    /// Whether these healthy nodes are enough for a group, with what was known at a time. The error says why `serves` has no value.
    pub(super) fn has_needs(
        &self,
        state: &State,
        group: &Group,
        time_ns: u64,
        healthy: &[usize],
        links: Option<&Connectivity>,
    ) -> Result<bool, String> {
        let (file, known) = (self.file(), group.at(time_ns));
        let (name, table) = &file.groups.0[group.table];
        if known.members.is_empty() || !self.reach_clients(healthy) {
            return Ok(false);
        }
        let Some(serves) = &table.serves else {
            return Ok(is_majority(known.voters.iter().copied(), healthy) && self.have_plain_kinds(healthy));
        };
        let uses = |variable: &str| self.0.used[group.table].contains(variable);
        // No node has said it yet.
        if known.answer.is_null() && uses("answer") {
            return Ok(false);
        }
        let up = file.setups().map(|setup| {
            let counts = |node: &usize| {
                setup.number != file.kind_of_table(group.table) || known.members.contains(node)
            };
            file.nodes_of(setup.number, self.size())
                .filter(|node| counts(node) && healthy.contains(node))
                .count()
        });
        let links = links.filter(|_| uses("reached")).cloned().unwrap_or_default();
        let input = Input {
            table: group.table,
            up: up.filter(|_| uses("up")).collect(),
            members: if uses("members") { known.members.clone() } else { Vec::new() },
            leader: known.leader.filter(|_| uses("leader")),
            leaders: if uses("leaders") { state.leaders_ns.partition_point(|&ns| ns <= time_ns) } else { 0 },
            answer: known.answer.to_string(),
            healthy: healthy.to_vec(),
            links: (links.stopped, links.cut),
        };
        let judge = |input: &Input| match serves.value(&self.variables(state, input, &known.answer, time_ns))
        {
            Ok(Value::Bool(is_met)) => Ok(is_met),
            Ok(other) => Err(format!("`groups.{name}.serves` is {other}, and not true or false")),
            Err(error) => Err(format!("`groups.{name}.serves` is wrong: {error}")),
        };
        state.judged.borrow_mut().entry(input).or_insert_with_key(judge).clone()
    }

    fn reach_clients(&self, healthy: &[usize]) -> bool {
        let kinds = || healthy.iter().map(|&node| self.file().setup_at(node, self.size()));
        kinds().any(|kind| kind.has_clients)
            && self.file().named_kinds().all(|named| kinds().any(|kind| kind.number == named.number))
    }

    /// Nobody has said what a kind without groups needs, so it needs its majority. If there are groups, one node for clients is enough.
    fn have_plain_kinds(&self, healthy: &[usize]) -> bool {
        let file = self.file();
        let mut plain = file.setups().filter(|setup| file.tables_of(setup.number).next().is_none());
        plain.all(|setup| {
            setup.has_clients && self.are_observed()
                || is_majority(file.nodes_of(setup.number, self.size()), healthy)
        })
    }

    fn variables(&self, state: &State, input: &Input, answer: &Value, time_ns: u64) -> Variables {
        let (file, Input { table, up, members, leader, healthy, links: (stopped, cut), .. }) =
            (self.file(), input.clone());
        let numbers = |nodes: &mut dyn Iterator<Item = usize>| Value::from_iter(nodes.map(|node| node + 1));
        let nodes = |kind: usize| file.nodes_of(kind, self.size());
        let tables = file.groups.0.iter().enumerate().filter(|_| self.0.used[table].contains("leaders"));
        let leaders = tables.map(|(table, (name, _))| {
            let all = state.all.values().filter(|other| other.table == table).map(|other| other.at(time_ns));
            (
                variable(name),
                Value::from_iter(
                    all.filter(|one| !one.members.is_empty()).map(|one| one.leader.map(|node| node + 1)),
                ),
            )
        });
        let values = [
            Value::from_iter(file.setups().map(|setup| variable(setup.name)).zip(up)),
            Value::from_iter(
                file.setups().map(|setup| (variable(setup.name), numbers(&mut nodes(setup.number)))),
            ),
            numbers(&mut members.into_iter()),
            json!(leader.map(|node| node + 1)),
            Value::from_iter(leaders),
            answer.clone(),
        ];
        let names = Arc::clone(&self.0.names);
        let count_healthy = move |nodes: Value, more: Option<Value>| match more {
            None => Ok(names.nodes(&nodes)?.iter().filter(|node| healthy.contains(node)).count()),
            Some(_) => Err("`healthy` has one argument".into()),
        };
        let (names, links) = (Arc::clone(&self.0.names), Connectivity { stopped, cut });
        let count_reached = move |from: Value, to: Option<Value>| {
            let (from, to) = (names.nodes(&from)?, names.nodes(&to.ok_or("`reached` has two arguments")?)?);
            Ok(to.iter().filter(|&&to| from.iter().any(|&from| links.connects(from, to))).count())
        };
        let variables = Variables::new(OF_SERVES.map(str::to_owned).into_iter().zip(values));
        variables.with_counter("healthy", count_healthy).with_counter("reached", count_reached)
    }

    /// Whether these healthy nodes are enough now for a group, or for all.
    ///
    /// # Errors
    /// Why `serves` has no value.
    pub fn can_serve(&self, group: Option<&str>, healthy: &[usize]) -> Result<bool, String> {
        let state = self.state();
        let mut asked =
            state.all.iter().filter(|(name, one)| one.exists() && group.is_none_or(|group| group == *name));
        let without_groups =
            self.are_observed() || self.reach_clients(healthy) && self.have_plain_kinds(healthy);
        asked.try_fold(without_groups, |all, (_, one)| {
            Ok(self.has_needs(&state, one, u64::MAX, healthy, None)? && all)
        })
    }

    /// The times at which the answer of [`Groups::has_needs`] may change for the same healthy nodes.
    fn changes_of(&self, state: &State, group: &Group, faults: Faults<'_>) -> Vec<u64> {
        let used = &self.0.used[group.table];
        (group.history.iter().map(|known| known.time_ns))
            .chain(state.leaders_ns.iter().copied().filter(|_| used.contains("leaders")))
            .chain(faults.changes.iter().filter(|_| used.contains("reached")).map(|(time, _)| *time))
            .collect()
    }

    /// The times in which a group had to serve. With `is_free_without_members`, it also counts as content while it does not exist.
    fn windows_in(
        &self,
        state: &State,
        group: &Group,
        faults: Faults<'_>,
        is_free_without_members: bool,
    ) -> (Vec<Window>, Option<String>) {
        let (names, problem) = (self.node_names(0..self.size()), std::cell::OnceCell::new());
        let are_enough = |time_ns, healthy: &[String]| {
            let healthy = Vec::from_iter((0..names.len()).filter(|&node| healthy.contains(&names[node])));
            let is_met = self.has_needs(state, group, time_ns, &healthy, faults.at(time_ns));
            is_met.map_err(|error| problem.set(error)).unwrap_or(false)
                || is_free_without_members && group.at(time_ns).members.is_empty()
        };
        let windows = liveness::windows(
            faults.affected,
            &names,
            &self.changes_of(state, group, faults),
            faults.end_ns,
            &are_enough,
        );
        (windows, problem.into_inner())
    }

    /// The times in which all groups had what they need.
    pub fn windows(&self, faults: Faults<'_>) -> Vec<Window> {
        let (names, mut state) = (self.node_names(0..self.size()), self.state());
        let are_enough = |_, healthy: &[String]| {
            let healthy = Vec::from_iter((0..names.len()).filter(|&node| healthy.contains(&names[node])));
            self.reach_clients(&healthy) && (self.are_observed() || self.have_plain_kinds(&healthy))
        };
        let (mut common, mut problem) =
            (liveness::windows(faults.affected, &names, &[], faults.end_ns, &are_enough), None);
        for group in state.all.values() {
            let (own, error) = self.windows_in(&state, group, faults, true);
            (common, problem) = (intersection(&common, &own), problem.or(error));
        }
        state.problem = state.problem.take().or(problem);
        common
    }

    /// For each of these keys whose group is known: that group, and the times in which it had what it needs. An operation with several
    /// keys needs all of their groups, so after one of those no key has such times of its own.
    pub fn windows_of_keys<'k>(
        &self,
        keys: impl Iterator<Item = &'k str>,
        faults: Faults<'_>,
    ) -> BTreeMap<&'k str, (String, Vec<Window>)> {
        if self.keys().has_transactions || self.main().is_some() {
            return BTreeMap::new();
        }
        let state = self.state();
        let of_key = |key| {
            let name = self.of_key(key)?;
            let (windows, _) = self.windows_in(&state, state.all.get(&name)?, faults, false);
            Some((key, (name, windows)))
        };
        BTreeSet::from_iter(keys).into_iter().filter_map(of_key).collect()
    }

    /// Whether a node could lead a group, with the nodes that it reaches.
    pub(super) fn can_lead(
        &self,
        state: &State,
        group: &Group,
        node: usize,
        time_ns: u64,
        links: &Connectivity,
    ) -> bool {
        let reached = Vec::from_iter((0..self.size()).filter(|&other| links.connects(node, other)));
        let has_client = |&other: &usize| self.reach_clients(&[other]) && links.connects(other, self.size());
        reached.iter().any(has_client)
            && self.has_needs(state, group, time_ns, &reached, Some(links)) == Ok(true)
    }

    /// The times in which something was taken away. They are split wherever the needs of a group may change, because a status can show
    /// only later what a fault has done.
    pub(super) fn disturbances<'f>(
        &self,
        state: &State,
        group: &Group,
        faults: Faults<'f>,
    ) -> Vec<(&'f Connectivity, Range<u64>)> {
        let (changes, mut all) = (BTreeSet::from_iter(self.changes_of(state, group, faults)), Vec::new());
        for ((_, links), time) in disturbed_times(faults) {
            let inside = changes.range(time.start + 1..time.end).copied();
            let parts = [time.start].into_iter().chain(inside.clone()).zip(inside.chain([time.end]));
            all.extend(parts.map(|(from_ns, to_ns)| (links, from_ns..to_ns)));
        }
        all
    }

    /// The times in which the faults left no member of a group able to lead.
    pub(super) fn forced(&self, state: &State, group: &Group, faults: Faults<'_>) -> Vec<Range<u64>> {
        let is_forced = |(links, time): &(&Connectivity, Range<u64>)| {
            let members = &group.at(time.start).members;
            !members.is_empty()
                && members.iter().all(|&node| !self.can_lead(state, group, node, time.start, links))
        };
        self.disturbances(state, group, faults).into_iter().filter(is_forced).map(|(_, time)| time).collect()
    }

    /// The same for a cluster that has kinds, and no groups.
    pub(super) fn forced_without_groups(&self, faults: Faults<'_>) -> Vec<Range<u64>> {
        let can_serve = |links: &Connectivity, node| {
            self.have_plain_kinds(&Vec::from_iter(
                (0..self.size()).filter(|&other| links.connects(node, other)),
            ))
        };
        let all = disturbed_times(faults).filter(|_| !self.are_observed());
        all.filter(|((_, links), _)| !(0..self.size()).any(|node| can_serve(links, node)))
            .map(|(_, time)| time)
            .collect()
    }
}

/// Each state in which something was taken away, with its time.
fn disturbed_times(faults: Faults<'_>) -> impl Iterator<Item = (&(u64, Connectivity), Range<u64>)> {
    let ends = faults.changes.iter().skip(1).map(|(time_ns, _)| *time_ns).chain([faults.end_ns]);
    let all = faults.changes.iter().zip(ends).map(|(change, end_ns)| (change, change.0..end_ns));
    all.filter(|((_, links), time)| *links != Connectivity::default() && !time.is_empty())
}

fn is_majority(nodes: impl Iterator<Item = usize>, healthy: &[usize]) -> bool {
    let nodes = Vec::from_iter(nodes);
    Topology::new(nodes.len()).can_serve(|place| healthy.contains(&nodes[place]))
}

/// The times that are in both lists, each with the nodes that both need.
fn intersection(one: &[Window], other: &[Window]) -> Vec<Window> {
    let mut all = Vec::new();
    for (time, healthy) in one {
        let later = &other[other.partition_point(|(own, _)| own.end <= time.start)..];
        for (own, theirs) in later.iter().take_while(|(own, _)| own.start < time.end) {
            let nodes = healthy.iter().filter(|node| theirs.contains(node)).cloned().collect();
            all.push((time.start.max(own.start)..time.end.min(own.end), nodes));
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::super::tests::{SECOND, groups, report};
    use super::*;

    #[test]
    fn groups_with_the_same_input_share_one_evaluation_of_serves() {
        let groups = groups("serves = '2 * healthy(leaders.shard) > leaders.shard | length'");
        // n1 leads all groups, and from the fifth second on n2 leads most of them.
        report(&groups, 0, 1, 0..300, |_| (1, true));
        report(&groups, 1, 5, 0..300, |id| (2, id < 200));
        let affected = [AffectedSpan { from_ns: 3 * SECOND, to_ns: 9 * SECOND, nodes: vec!["n1".into()] }];
        let windows = groups.windows(Faults { affected: &affected, changes: &[], end_ns: 9 * SECOND });
        let seconds = windows.iter().map(|(time, _)| (time.start / SECOND, time.end / SECOND));
        assert_eq!(Vec::from_iter(seconds), [(0, 3), (5, 9)]);
        assert!(groups.state().judged.borrow().len() < 10);
    }

    #[test]
    fn the_forced_time_follows_the_statuses_during_a_fault() {
        let groups = groups("serves = 'healthy(leader) == 1'");
        report(&groups, 0, 1, 0..1, |_| (1, true));
        report(&groups, 1, 5, 0..1, |_| (2, true));
        let changes = [(3 * SECOND, Connectivity { stopped: [0].into(), ..Connectivity::default() })];
        let summaries = groups.summaries(Faults { affected: &[], changes: &changes, end_ns: 9 * SECOND });
        let forced = summaries[0].forced.iter().map(|time| (time.start / SECOND, time.end / SECOND));
        assert_eq!(Vec::from_iter(forced), [(3, 5)]);
    }
}
