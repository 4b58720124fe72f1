//! For how long each group did not serve, without the time that the faults forced.
//!
//! A group is out while it has no leader that could serve, and while its writes wait. A write can also wait at a node that is cut off. So
//! a wait counts only if the group had no such leader in it, or if several writes got no service.

use std::ops::Range;

use rafture_checker::sorting::SharedSort;

use super::group::{Group, Reign};
use super::keys::Service;
use super::needs::Faults;
use super::{Groups, State};

/// A wait with so many writes without service is an outage in any case.
const MISSES_MIN: u32 = 5;

/// One time in which a group did not serve.
#[derive(Debug, Clone)]
pub struct Outage {
    pub time: Range<u64>,
    /// The part of it in which the group lacked what it needs.
    pub forced_ns: u64,
}

/// What became of one group in a run.
#[derive(Debug, Clone)]
pub struct Summary {
    pub name: String,
    /// Whether it is of the table that has the data.
    pub has_data: bool,
    /// Its members at the end. It has none if it has vanished.
    pub members: Vec<usize>,
    /// `None` if it is not known which keys it has.
    pub requests: Option<u64>,
    pub outages: Vec<Outage>,
    /// The times in which it lacked what it needs.
    pub forced: Vec<Range<u64>>,
    pub reigns: Vec<Reign>,
}

impl Outage {
    /// Its length without the forced part.
    pub fn recovery_ns(&self) -> u64 {
        (self.time.end - self.time.start).saturating_sub(self.forced_ns)
    }
}

impl Groups {
    /// One for each group, in the order of their names.
    pub fn summaries(&self, faults: Faults<'_>) -> Vec<Summary> {
        let (keys, state) = (self.keys(), self.state());
        let summary = |(name, group): (&String, &Group)| {
            let has_data = self.file().data_table() == Some(group.table);
            let (service, forced) =
                (keys.service.get(name).filter(|_| has_data), union(self.forced(&state, group, faults)));
            let overlap = |time: &Range<u64>, other: &Range<u64>| {
                time.end.min(other.end).saturating_sub(time.start.max(other.start))
            };
            let leaderless = self.leaderless(&state, group, faults);
            let waits = waits(service, faults.end_ns).filter(|(time, misses)| {
                *misses >= MISSES_MIN || leaderless.iter().any(|other| overlap(time, other) > 0)
            });
            let times = union(waits.map(|(time, _)| time).chain(leaderless.iter().cloned()).collect());
            let outage =
                |time| Outage { forced_ns: forced.iter().map(|other| overlap(&time, other)).sum(), time };
            Summary {
                name: name.clone(),
                has_data,
                members: group.now().members.clone(),
                requests: (has_data && self.know_keys())
                    .then(|| service.map_or(0, |service| service.requests)),
                outages: times.into_iter().map(outage).collect(),
                forced,
                reigns: group.reigns.clone(),
            }
        };
        state.all.iter().map(summary).collect()
    }

    /// The times in which a group with data lacked what it needs, in order.
    pub fn forced_times(&self, summaries: &[Summary], faults: Faults<'_>) -> Vec<Range<u64>> {
        // A key that may be in any group, or in the only one, needs all of them.
        let needs_all = !self.know_keys() || self.main().is_some();
        let of_groups =
            summaries.iter().filter(|one| one.has_data || needs_all).flat_map(|one| one.forced.clone());
        union(of_groups.chain(self.forced_without_groups(faults)).collect())
    }

    /// The times between two leaders, and those in which the faults kept the leader from serving.
    fn leaderless(&self, state: &State, group: &Group, faults: Faults<'_>) -> Vec<Range<u64>> {
        let Some(last) = group.reigns.last() else { return Vec::new() };
        let between = group.reigns.windows(2).map(|two| two[0].time.end..two[1].time.start);
        let has_ended = group.exists() && group.leader(faults.end_ns).is_none();
        let mut all = Vec::from_iter(between.chain(has_ended.then_some(last.time.end..faults.end_ns)));
        for (links, time) in self.disturbances(state, group, faults) {
            let later = &group.reigns[group.reigns.partition_point(|reign| reign.time.end <= time.start)..];
            let blocked = later.iter().take_while(|reign| reign.time.start < time.end);
            let blocked = blocked.filter(|reign| !self.can_lead(state, group, reign.node, time.start, links));
            all.extend(blocked.map(|reign| time.start.max(reign.time.start)..time.end.min(reign.time.end)));
        }
        // A group that has vanished and returned was not out meanwhile.
        all.retain(|time| !group.at(time.start.midpoint(time.end)).members.is_empty());
        union(all.into_iter().map(|time| time.start..time.end.min(faults.end_ns)).collect())
    }
}

/// Each wait before `end_ns`, with its number of writes without service.
fn waits(service: Option<&Service>, end_ns: u64) -> impl Iterator<Item = (Range<u64>, u32)> {
    let all = service.into_iter().flat_map(|service| service.waits.iter().chain(&service.open));
    all.map(move |wait| (wait.time.start..wait.time.end.min(end_ns), wait.misses))
}

/// The same times in order. Those that touch are one, and empty ones are left out.
fn union(mut all: Vec<Range<u64>>) -> Vec<Range<u64>> {
    all.retain(|time| !time.is_empty());
    all.order_by_key(|time| time.start);
    all.dedup_by(|later, earlier| {
        let touches = later.start <= earlier.end;
        earlier.end = earlier.end.max(if touches { later.end } else { 0 });
        touches
    });
    all
}
