//! Trials for one table of `[groups]`. An outage ends when the statuses show a new leader for each group that the failed node has led.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use rafture_nemesis::clock::monotonic_ns;
use rafture_workloads::observer::{Observer, Surroundings};
use rafture_workloads::systems::described::groups::Groups;
use tokio::sync::watch;

use super::cluster::{Leadership, TestCluster};
use crate::error::Error;

/// The groups of one table, as an observer follows them. Its times are those of the machine's monotonic clock.
pub(super) struct Followed {
    groups: Groups,
    table: String,
    nodes: Vec<usize>,
}

impl Followed {
    /// The observer writes its samples to `folder`, and ends with the runtime.
    pub(super) fn start(
        cluster: &TestCluster,
        table: &str,
        folder: &Path,
    ) -> Result<Option<Followed>, Error> {
        let Some(groups) = Groups::of(&*cluster.system, &cluster.layout, Arc::new(monotonic_ns)) else {
            return Ok(None);
        };
        let starts = cluster.nodes.starts().clone();
        let surroundings = Surroundings {
            clock: Arc::new(monotonic_ns),
            start_ns: 0,
            lives: Arc::new(move |node| starts.life(node)),
            event_files: Vec::new(),
            slowness: 1,
            halt: watch::Sender::new(false),
        };
        let made = Observer::with_groups(
            &*cluster.system,
            &cluster.layout,
            Some(groups.clone()),
            folder,
            surroundings,
        )?;
        Ok(made.map(|(_, asking)| {
            tokio::spawn(asking);
            Followed { groups, table: table.into(), nodes: (0..cluster.nodes.len()).collect() }
        }))
    }

    /// The node that leads the most groups, and the sum of all terms. `None` while a group has no leader.
    pub(super) fn leadership(&self) -> Option<Leadership> {
        let (mut led, mut term) = (BTreeMap::<usize, usize>::new(), 0);
        for group in self.groups.in_table(&self.table) {
            *led.entry(self.groups.roles(&group)[0]?).or_default() += 1;
            term += self.groups.reigns(&group).last()?.term;
        }
        led.into_iter().max_by_key(|&(_, count)| count).map(|(leader, _)| Leadership { leader, term })
    }

    /// Whether the groups of all tables have leaders, and members that have caught up.
    pub(super) fn have_recovered(&self) -> bool {
        self.groups.silent_nodes().is_empty() && self.groups.have_recovered(&self.nodes)
    }

    /// The groups that a node leads, each with its term.
    pub(super) fn led_by(&self, node: usize) -> Vec<(String, u64)> {
        let with_term = |group: String| {
            let term = self.groups.reigns(&group).last().filter(|reign| reign.node == node)?.term;
            Some((group, term))
        };
        self.groups.in_table(&self.table).into_iter().filter_map(with_term).collect()
    }

    /// How long after `at_ns` the last of these groups had another leader than `old`, and the largest rise of a term. `None` until all have one.
    pub(super) fn failover(&self, led: &[(String, u64)], old: usize, at_ns: u64) -> Option<(u64, u64)> {
        led.iter().try_fold((0, 0), |(worst_ns, rise), (group, term)| {
            let reigns = self.groups.reigns(group);
            let new = reigns.iter().find(|reign| reign.time.start > at_ns && reign.node != old)?;
            Some((worst_ns.max(new.time.start - at_ns), rise.max(new.term.saturating_sub(*term))))
        })
    }
}
