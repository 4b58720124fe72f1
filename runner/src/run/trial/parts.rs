//! The part of `rafture doctor` for kinds of nodes and groups: what the statuses show, and whether they show a fault in its group.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use rafture_nemesis::clock::RunClock;
use rafture_reports::counted;
use rafture_workloads::systems::described::groups::{Choice, Faults, Groups, Outline, Summary};
use rafture_workloads::systems::described::smoke_test::PartResult;
use tokio::sync::watch;
use tokio::time::sleep;

use super::{Examination, START_INTERVAL};
use crate::error::Error;
use crate::run::cluster::TestCluster;
use crate::run::observation;

/// A line names so many groups of a table.
const NAMED_MAX: usize = 3;
/// `of-key` is tried on so many keys.
const KEYS: usize = 100;

impl Examination<'_> {
    /// Starts to follow the groups, and shows them.
    pub(super) async fn try_parts(&mut self, cluster: &TestCluster, folder: &Path) -> Result<(), Error> {
        let (clock, size) = (RunClock::start(), cluster.layout.nodes.len());
        let Some(groups) = Groups::of(&*cluster.system, &cluster.layout, Arc::new(move || clock.now()))
        else {
            return Ok(());
        };
        observation::start(
            self.plan,
            cluster,
            Some(groups.clone()),
            folder,
            clock,
            &watch::Sender::new(false),
        )?;
        let Outline { tables, client_nodes, .. } = Outline::of(&*cluster.system, size);
        for (kind, nodes) in groups.kinds() {
            let has_clients = client_nodes.iter().any(|&node| groups.kind_of(node) == kind);
            let clients = if has_clients { "clients go there" } else { "no client goes there" };
            self.show(PartResult::new(format!("kind {kind}"), Ok(format!("{}; {clients}", nodes.join(" ")))));
        }
        let all = Vec::from_iter(0..size);
        let is_whole = async || {
            match (&groups.silent_nodes()[..], groups.can_serve(None, &all)?) {
            ([], true) => Ok("with all nodes healthy, each group has what it needs".into()),
            ([], false) => Err("it does not hold although all nodes are healthy, so no outage would count (hint: check its numbers)".into()),
            (silent, _) => Err(format!("{} gave no status", silent.join(" "))),
        }
        };
        let serves = PartResult::of("", is_whole).await.understood;
        let summaries = groups.summaries(Faults { affected: &[], changes: &[], end_ns: clock.now() });
        for table in &tables {
            let own =
                Vec::from_iter(summaries.iter().filter(|group| group.name.split('/').next() == Some(table)));
            let named = Vec::from_iter(own.iter().take(NAMED_MAX).map(|group| described(group)));
            let more = if own.len() > NAMED_MAX { "; …" } else { "" };
            self.show(PartResult::new(
                format!("groups {table}"),
                Ok(format!("{}: {}{more}", counted(own.len() as u64, "group"), named.join("; "))),
            ));
        }
        if groups.are_observed() {
            self.show(PartResult::new("serves", serves));
        }
        if groups.know_keys() && groups.main().is_none() {
            let mut keys = (0..KEYS)
                .map(|number| format!("k{number}"))
                .map(|key| (groups.of_key(&key).unwrap_or_default(), key));
            let (first, wrong) = (
                groups.of_key("k0").unwrap_or_default(),
                keys.find(|(name, _)| summaries.iter().all(|one| one.name != *name)),
            );
            let wrong = wrong.map(|(name, key)| format!("it puts `{key}` into `{name}`, which no node reports (hint: it must give an id of `each`)"));
            self.show(PartResult::new("of-key", wrong.map_or(Ok(format!("`k0` is in `{first}`")), Err)));
        }
        self.groups = Some(groups);
        Ok(())
    }

    /// Kills the leader of a group with data. The statuses must show that in this group.
    pub(super) async fn try_fault_in_group(&mut self, cluster: &mut TestCluster) -> Result<(), Error> {
        let Some(groups) = self
            .groups
            .clone()
            .filter(|groups| groups.know_leaders() && !cluster.system.profile().forgets_when_killed)
        else {
            return Ok(());
        };
        let Some((group, _)) = self.data_group() else { return Ok(()) };
        let part = format!("fault in {group}");
        let has_leader = async || {
            groups.roles(&group)[0].map(|_| String::new()).ok_or_else(|| "no node leads it".to_owned())
        };
        let led = PartResult::of("", has_leader).await.understood;
        let Some(leader) = groups.roles(&group)[0] else {
            self.show(PartResult::new(part, led));
            return Ok(());
        };
        cluster.cluster.kill(&[leader])?;
        let (began, limit, name) =
            (Instant::now(), self.plan.arguments.longest_outage(), |node| format!("n{}", node + 1));
        let others = Vec::from_iter((0..cluster.layout.nodes.len()).filter(|&node| node != leader));
        let must_serve = groups.can_serve(Some(&group), &others) == Ok(true);
        let seen = loop {
            let is_over = began.elapsed() > limit.max(Duration::from_secs(3));
            break match groups.roles(&group)[0] {
                Some(new) if new != leader => Ok(format!(
                    "after the kill of its leader {}, {} leads within {:.1?}",
                    name(leader),
                    name(new),
                    began.elapsed()
                )),
                None if !must_serve => {
                    Ok(format!("after the kill of {}, it has no leader, and need not serve", name(leader)))
                }
                _ if is_over => Err(format!(
                    "after the kill of its leader {}, no other node leads within {limit:?} (hint: check `role` and `term`; if it needs that node, say so in `serves`)",
                    name(leader)
                )),
                _ => {
                    sleep(START_INTERVAL).await;
                    continue;
                }
            };
        };
        self.show(PartResult::new(part, seen));
        cluster.cluster.start(leader)?;
        self.try_return("restart", cluster, leader).await;
        Ok(())
    }

    /// A group with data, and its members.
    pub(super) fn data_group(&self) -> Option<(String, Vec<usize>)> {
        self.group_in(&self.groups.as_ref()?.first()?)
    }

    pub(super) fn group_in(&self, scope: &str) -> Option<(String, Vec<usize>)> {
        self.groups.as_ref()?.choose(Choice { scope: Some(scope), needs_group: true, ..Choice::default() })
    }
}

fn described(group: &Summary) -> String {
    let members = Vec::from_iter(group.members.iter().map(|node| format!("n{}", node + 1))).join(" ");
    let leader = group.reigns.last().map(|reign| format!(", led by n{}", reign.node + 1));
    format!("{} on {members}{}", group.name, leader.unwrap_or_default())
}
