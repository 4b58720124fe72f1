//! Configurations and their majorities (paper, 6; dissertation, chapter 4).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{Before, Cause, Check, ensure, has_committed};
use crate::raft::{Configuration, Entry, Index, NodeId, Output, Payload, Raft, Recovered, Role, Snapshot};

#[derive(Debug)]
pub(super) struct Members {
    /// The configurations in the log that the node has written. The one before that log has index 0.
    log: BTreeMap<Index, Arc<Configuration>>,
}

impl Members {
    pub(super) fn new(initial: &Configuration, recovered: &Recovered) -> Members {
        let (covered, first) = match &recovered.snapshot {
            Some(snapshot) => (snapshot.last.index, Arc::clone(&snapshot.configuration)),
            None => (Index(0), Arc::new(initial.clone())),
        };
        let later = configurations(&recovered.log.entries).filter(|(index, _)| *index > covered);
        Members { log: later.chain([(Index(0), first)]).collect() }
    }

    /// The configuration that is in force at `index`, and its own index.
    fn at(&self, index: Index) -> (Index, &Arc<Configuration>) {
        let (since, configuration) = self.log.range(..=index).next_back().expect("index 0 has one");
        (*since, configuration)
    }

    pub(super) fn after_step(&mut self, before: &Before, raft: &Raft, outputs: &[Output]) -> Check {
        let (me, status) = (raft.id(), raft.status());
        let mut checked = Ok(());
        for output in outputs {
            match output {
                Output::Write(write) => {
                    let Some(first) = write.entries.first() else { continue };
                    self.log.retain(|&index, _| index < first.id.index || index == Index(0));
                    for (index, configuration) in configurations(&write.entries) {
                        if status.role == Role::Leader {
                            checked = checked.and(self.check_change(index, &configuration, raft));
                        }
                        self.log.insert(index, configuration);
                    }
                }
                Output::Restore(snapshot) => {
                    self.log = [(Index(0), Arc::clone(&snapshot.configuration))].into();
                }
                _ => {}
            }
        }
        checked?;
        let (since, latest) = self.at(raft.last().index);
        ensure(raft.configuration() == latest, || {
            format!("{me} does not use the latest configuration in its log")
        })?;
        let is_announced =
            outputs.iter().any(|output| matches!(output, Output::ConfigurationChanged(new) if new == latest));
        ensure(is_announced || *latest == before.configuration, || {
            format!("{me} has a new configuration, but does not update its peers")
        })?;
        let is_committed = since <= raft.commit();
        match status.role {
            _ if votes(latest, me) => Ok(()),
            Role::Leader => ensure(!is_committed || !has_committed(raft), || {
                format!("{me} leads after it has committed its own removal")
            }),
            // It may be the only node that can commit its removal (dissertation, 4.2.2).
            Role::PreCandidate | Role::Candidate if before.status.role == Role::Follower => {
                ensure(!is_committed && votes(self.at(since.previous()).1, me), || {
                    format!("{me} begins an election, but is not a voter")
                })
            }
            Role::Follower if matches!(before.cause, Cause::Tick) && before.now >= before.deadline => {
                let was_voter = !is_committed && votes(self.at(since.previous()).1, me);
                ensure(!was_voter || before.status.role == Role::Leader, || {
                    format!("{me} does not begin an election, although its removal is not committed")
                })
            }
            _ => Ok(()),
        }
    }

    /// Whether all changes in the log are complete and committed.
    pub(super) fn is_committed(&self, raft: &Raft) -> bool {
        let (since, latest) = self.at(raft.last().index);
        since <= raft.commit() && !latest.is_joint()
    }

    /// A leader makes one change at a time. Each majority of the old members must overlap each majority of the new ones.
    fn check_change(&self, index: Index, new: &Configuration, raft: &Raft) -> Check {
        let (me, (since, old)) = (raft.id(), self.at(index));
        ensure(since <= raft.commit(), || {
            format!("{me} changes the members before the previous change is committed")
        })?;
        ensure(new.members().iter().all(|node| new.addresses.contains_key(node)), || {
            format!("{me} has no address for a member in entry {index}")
        })?;
        let changed = old.voters.symmetric_difference(&new.voters).count();
        let overlaps = match (old.is_joint(), new.is_joint()) {
            (false, false) => changed <= 1,
            (false, true) => new.outgoing == old.voters,
            (true, _) => changed == 0 || new.voters == old.outgoing,
        };
        ensure(overlaps, || {
            format!(
                "{me} changes the members in entry {index}, so that old and new majorities need not overlap"
            )
        })?;
        ensure(old.is_joint() || has_committed(raft), || {
            format!("{me} changes the members before it has committed an entry of its term")
        })
    }

    pub(super) fn check_snapshot(&self, me: NodeId, snapshot: &Snapshot) -> Check {
        let index = snapshot.last.index;
        ensure(*self.at(index).1 == snapshot.configuration, || {
            format!("{me} makes a snapshot at entry {index} with the members of another entry")
        })
    }
}

fn configurations(entries: &[Entry]) -> impl Iterator<Item = (Index, Arc<Configuration>)> {
    entries.iter().filter_map(|entry| match &entry.payload {
        Payload::Configuration(configuration) => Some((entry.id.index, Arc::clone(configuration))),
        _ => None,
    })
}

fn votes(configuration: &Configuration, node: NodeId) -> bool {
    configuration.voters.contains(&node) || configuration.outgoing.contains(&node)
}

/// Whether the members for which `agree` is true decide. The core counts with its own code, which may be wrong.
pub(super) fn is_quorum(configuration: &Configuration, agree: impl Fn(NodeId) -> bool) -> bool {
    let has_majority =
        |voters: &BTreeSet<NodeId>| 2 * voters.iter().filter(|&&node| agree(node)).count() > voters.len();
    has_majority(&configuration.voters)
        && (configuration.outgoing.is_empty() || has_majority(&configuration.outgoing))
}

/// The greatest value that a quorum has reached; `None` without voters.
pub(super) fn reached_by<T: Ord + Copy>(
    configuration: &Configuration,
    value: impl Fn(NodeId) -> T,
) -> Option<T> {
    let median = |voters: &BTreeSet<NodeId>| {
        let mut values: Vec<T> = voters.iter().map(|&node| value(node)).collect();
        let middle = values.len().checked_sub(1)? / 2;
        Some(*values.select_nth_unstable(middle).1)
    };
    [&configuration.voters, &configuration.outgoing].into_iter().filter_map(median).min()
}
