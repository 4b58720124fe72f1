//! Invariants of Raft, checked after every event with a view of all nodes at once. The nodes check their own steps (`audit`).
//!
//! Their numbers are those of the list that implementers use (Raft paper, Figure 3; the checks of LogCabin and openraft).

use std::collections::BTreeMap;
use std::sync::Arc;

use rafture_node::raft::{
    AppendResult, Body, Configuration, Index, Message, NodeId, Payload, Progress, Role, Snapshot, Term, Write,
};

use crate::node::Node;

/// The number of the invariant that each step of a node is correct.
pub(crate) const STEPS: u8 = 12;

/// What has happened so far, and must stay true.
#[derive(Debug, Default)]
pub(crate) struct Invariants {
    leaders: BTreeMap<Term, NodeId>,
    /// The chain hash of every entry that any node ever had.
    chains: BTreeMap<(Index, Term), u32>,
    /// Term and chain hash of every committed entry, from index 1.
    pub(crate) committed: Vec<(Term, u32)>,
    /// The term of the node that committed each of them first.
    committed_in: Vec<Term>,
    /// The configuration of every entry that has one.
    configurations: BTreeMap<(Index, Term), Arc<Configuration>>,
    /// The committed ones.
    pub(crate) committed_configurations: BTreeMap<Index, Arc<Configuration>>,
    /// The digest of the state after an entry, if any node had just that state after an event.
    digests: BTreeMap<Index, u64>,
    /// The earlier state of each node.
    earlier: Vec<Observed>,
    /// Leaderships that ended although the node did not.
    pub(crate) ended: Vec<Leadership>,
}

/// The end of a leadership.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Leadership {
    pub(crate) node: NodeId,
    pub(crate) to_ns: u64,
}

/// The state of a node after its latest event.
#[derive(Debug, Clone, Default)]
struct Observed {
    incarnation: u64,
    term: Term,
    vote: Option<NodeId>,
    leads: bool,
    last: Index,
    last_entry: Option<(Term, u32)>,
    commit: Index,
    configuration: Arc<Configuration>,
    matched: Vec<(NodeId, Index)>,
}

/// An invariant that does not hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Broken {
    /// Its number.
    pub number: u8,
    /// What is wrong.
    pub sentence: String,
}

pub(crate) type Check = Result<(), Broken>;

pub(crate) fn ensure(holds: bool, number: u8, sentence: impl FnOnce() -> String) -> Check {
    if holds { Ok(()) } else { Err(Broken { number, sentence: sentence() }) }
}

impl Invariants {
    /// Checks `node` after an event.
    pub(crate) fn after_event(&mut self, node: usize, nodes: &[Node], now: u64) -> Check {
        let (number, node, id) = (node, &nodes[node], nodes[node].id);
        self.earlier.resize_with(nodes.len().max(self.earlier.len()), Observed::default);
        let Some(replica) = node.replica() else {
            return Ok(());
        };
        let raft = replica.raft();
        let standing = raft.status();
        let hard_state = raft.hard_state();
        let mut earlier = std::mem::take(&mut self.earlier[number]);
        if earlier.incarnation != node.incarnation {
            // The term and the vote on disk survive a restart. The rest starts from zero.
            earlier = Observed {
                incarnation: node.incarnation,
                term: node.synced.term,
                vote: node.synced.vote,
                ..Observed::default()
            };
        }
        let leads = standing.role == Role::Leader;
        if earlier.leads && !leads {
            self.ended.push(Leadership { node: id, to_ns: now });
        }

        // 2, 10: term and vote.
        ensure(hard_state.term >= earlier.term, 2, || {
            format!("{id} went back from term {} to term {}", earlier.term, hard_state.term)
        })?;
        if hard_state.term == earlier.term && earlier.vote.is_some() {
            ensure(hard_state.vote == earlier.vote, 2, || {
                format!(
                    "{id} changed its vote in term {}: {:?}, then {:?}",
                    earlier.term, earlier.vote, hard_state.vote
                )
            })?;
        }
        // 1: one leader per term.
        if leads {
            let first = *self.leaders.entry(standing.term).or_insert(id);
            ensure(first == id, 1, || format!("{first} and {id} lead term {}", standing.term))?;
        }
        // 10: a leader only appends, and no entry has a later term than the node.
        let last = raft.last();
        ensure(last.term <= hard_state.term, 10, || format!("{id} has {last} in term {}", hard_state.term))?;
        if leads && earlier.leads && earlier.term == hard_state.term {
            ensure(last.index >= earlier.last, 10, || {
                format!("{id} leads and cut its log at {}", last.index)
            })?;
            let entry = raft.term_and_chain_at(earlier.last);
            ensure(entry.is_none() || entry == earlier.last_entry, 10, || {
                format!("{id} leads and replaced its entry {}", earlier.last)
            })?;
        }
        // 1: a new leader has the votes of a quorum. A voter may have moved on since.
        if leads && !(earlier.leads && earlier.term == hard_state.term) {
            let has_voted = |member: NodeId| {
                let synced = &nodes[member.0 as usize - 1].synced;
                synced.term > standing.term || synced.term == standing.term && synced.vote == Some(id)
            };
            let is_elected = [raft.configuration(), &earlier.configuration]
                .into_iter()
                .any(|voters| voters.is_quorum(has_voted));
            ensure(is_elected, 1, || {
                format!("{id} leads term {} without a majority of votes", standing.term)
            })?;
        }
        // 4: a new leader has all entries that were committed in earlier terms. It may still win an old election after entries of
        // a later term were committed.
        if leads && !(earlier.leads && earlier.term == hard_state.term) {
            let committed = self.committed_in.partition_point(|&term| term < standing.term);
            let own = raft.term_and_chain_at(Index(committed as u64));
            let has =
                committed as u64 <= raft.base().index.0 || own == self.committed.get(committed - 1).copied();
            ensure(has, 4, || {
                format!("{id} leads term {} without entry {committed}, which is committed", standing.term)
            })?;
        }
        // 8: the commit index never goes back, and indexes are in order.
        let (base, commit) = (raft.base().index, raft.commit());
        let snapshot = raft.snapshot().map_or(Index(0), |snapshot| snapshot.last.index);
        ensure(commit >= earlier.commit, 8, || {
            format!("the commit index of {id} went back from {} to {commit}", earlier.commit)
        })?;
        ensure(base <= snapshot && snapshot <= commit && commit <= last.index, 8, || {
            format!("{id} has base {base}, snapshot {snapshot}, commit {commit}, last {}", last.index)
        })?;
        self.check_committed(id, earlier.commit, node)?;
        if commit != earlier.commit || !Arc::ptr_eq(raft.configuration(), &earlier.configuration) {
            let is_committed = raft.configurations_after(commit) == 0;
            ensure(!is_committed || self.is_configuration(commit, raft.configuration()), 11, || {
                format!("{id} uses other members than those that were committed until entry {commit}")
            })?;
        }
        // 7: a leader commits only what a quorum has on disk.
        match leads {
            true => self.check_leader(id, &mut earlier, (node, nodes))?,
            false => earlier.matched.clear(),
        }

        (earlier.term, earlier.vote, earlier.leads) = (hard_state.term, hard_state.vote, leads);
        (earlier.last, earlier.last_entry, earlier.commit) =
            (last.index, raft.term_and_chain_at(last.index), commit);
        earlier.configuration = Arc::clone(raft.configuration());
        self.earlier[number] = earlier;
        Ok(())
    }

    /// 3, 5, 6: committed entries are the same on all nodes and never change. So is the state after them.
    fn check_committed(&mut self, id: NodeId, before: Index, node: &Node) -> Check {
        let replica = node.replica().expect("it runs");
        let raft = replica.raft();
        let commit = raft.commit();
        for index in before.next().0.max(raft.base().index.0.max(1))..=commit.0 {
            let Some(own) = raft.term_and_chain_at(Index(index)) else {
                continue;
            };
            match self.committed.get(index as usize - 1) {
                Some(known) => ensure(*known == own, 5, || {
                    format!(
                        "{id} committed an entry of term {} at {index}, where one of term {} was committed",
                        own.0, known.0
                    )
                })?,
                None => {
                    let next = self.committed.len() as u64 + 1;
                    ensure(index == next, 5, || {
                        format!("{id} committed {index}, but no node has committed {next}")
                    })?;
                    self.committed.push(own);
                    if let Some(configuration) = self.configurations.get(&(Index(index), own.0)) {
                        self.committed_configurations.insert(Index(index), Arc::clone(configuration));
                    }
                    let latest = self.committed_in.last().copied().unwrap_or_default();
                    self.committed_in.push(raft.status().term.max(latest));
                }
            }
        }
        if commit.0 > 0 {
            let own = raft.term_and_chain_at(commit);
            ensure(own.is_none() || own == self.committed.get(commit.0 as usize - 1).copied(), 6, || {
                format!("{id} replaced entry {commit}, which was committed")
            })?;
            if commit != before {
                let digest = replica.machine().digest();
                let known = *self.digests.entry(commit).or_insert(digest);
                ensure(known == digest, 5, || format!("{id} has another state after entry {commit}"))?;
            }
        }
        Ok(())
    }

    fn check_leader(&self, id: NodeId, earlier: &mut Observed, (node, nodes): (&Node, &[Node])) -> Check {
        let raft = node.replica().expect("it runs").raft();
        let (commit, term) = (raft.commit(), raft.status().term);
        let configuration = raft.configuration();
        let disk_of = |member: NodeId| &nodes[member.0 as usize - 1].synced;
        if commit > earlier.commit && raft.term_and_chain_at(commit).is_some_and(|(own, _)| own == term) {
            let entry = raft.term_and_chain_at(commit).expect("it is known");
            // The next configuration may follow at once.
            let is_safe = [configuration, &earlier.configuration]
                .into_iter()
                .any(|voters| voters.is_quorum(|member| disk_of(member).holds(commit, entry)));
            ensure(is_safe, 7, || format!("{id} committed {commit}, which is not on the disks of a quorum"))?;
        }
        let is_own = |index| raft.term_and_chain_at(index).is_some_and(|(own, _)| own == term);
        if earlier.leads && earlier.term == term {
            // 7: Figure 8 of the paper shows why.
            ensure(commit <= earlier.commit || is_own(commit), 7, || {
                format!("{id} committed {commit}, which is of an earlier term, by itself")
            })?;
            // 11: otherwise, another leader may have committed another change (raft-dev, 2015).
            ensure(*configuration == earlier.configuration || is_own(commit), 11, || {
                format!("{id} changes the members before it has committed an entry of its term")
            })?;
            // 11: only one membership change at a time. Of the changes of an earlier leader, more can have been committed than any node
            // that still runs has seen.
            let pending = raft.configurations_after(Index(self.committed.len() as u64));
            ensure(*configuration == earlier.configuration || pending <= 1, 11, || {
                format!("{id} has {pending} membership changes at once")
            })?;
        }
        // 9: what a leader knows about its followers is true.
        let followers = || raft.followers().into_iter().flatten().map(|(&id, progress)| (id, progress));
        let was_leader = earlier.leads && earlier.term == term;
        for (follower, Progress { matched, next, .. }) in followers() {
            // A follower that was removed and added again starts from zero.
            let known = earlier.matched.iter().find(|(id, _)| *id == follower);
            let before = known.filter(|_| was_leader).map_or(Index(0), |(_, matched)| *matched);
            ensure(*matched >= before && next > matched, 9, || {
                format!("{id} set the matched index of {follower} to {matched}, after {before}")
            })?;
            let entry = raft.term_and_chain_at(*matched);
            let there = disk_of(follower).last();
            // A follower of a later leader may have cut its log.
            let has_moved_on = disk_of(follower).term > term;
            let is_there =
                *matched <= there && entry.is_none_or(|entry| disk_of(follower).holds(*matched, entry));
            ensure(is_there || has_moved_on || matched.0 == 0, 9, || {
                format!(
                    "{id} believes that {follower} has {matched}, but its disk has {there}, or another entry"
                )
            })?;
        }
        earlier.matched.clear();
        earlier.matched.extend(followers().map(|(id, progress)| (id, progress.matched)));
        Ok(())
    }

    /// Whether this is the latest configuration that was committed until `index`.
    fn is_configuration(&self, index: Index, configuration: &Arc<Configuration>) -> bool {
        let latest = self.committed_configurations.range(..=index).next_back();
        latest.is_none_or(|(_, latest)| latest == configuration)
    }

    /// 11: a snapshot has the members that were committed with its entries.
    pub(crate) fn check_snapshot(&self, id: NodeId, snapshot: &Snapshot) -> Check {
        let last = snapshot.last.index;
        ensure(self.is_configuration(last, &snapshot.configuration), 11, || {
            format!("{id} has a snapshot at entry {last} with other members than those that were committed")
        })
    }

    /// 3: entries with the same index and term have the same entries before them.
    pub(crate) fn before_write(&mut self, id: NodeId, write: &Write) -> Check {
        if let Some(chunk) = &write.chunk {
            self.check_snapshot(id, &chunk.snapshot)?;
        }
        for entry in &write.entries {
            if let Payload::Configuration(configuration) = &entry.payload {
                self.configurations.insert((entry.id.index, entry.id.term), Arc::clone(configuration));
            }
            let known = *self.chains.entry((entry.id.index, entry.id.term)).or_insert(entry.chain);
            ensure(known == entry.chain, 3, || {
                format!("{id} has other entries before {} than another node", entry.id)
            })?;
        }
        Ok(())
    }

    /// 2, 9: what a message promises is on the disk of its sender. `nodes` are all nodes.
    pub(crate) fn before_send(&self, node: &Node, message: &Message, nodes: &[Node]) -> Check {
        let (id, synced) = (node.id, &node.synced);
        let has_promised = synced.term >= message.term;
        match &message.body {
            Body::RequestVoteReply { granted: true } => {
                let voted = synced.term > message.term || synced.vote == Some(message.to);
                ensure(has_promised && voted, 2, || {
                    format!("{id} voted for {}, but the vote is not on its disk", message.to)
                })
            }
            Body::TimeoutNow => {
                let last = node.replica().map_or(Index(0), |replica| replica.raft().last().index);
                let target = &nodes[message.to.0 as usize - 1].synced;
                let there = target.last();
                // A later leader may have cut its log.
                ensure(there >= last || target.term > message.term, 4, || {
                    format!("{id} transfers its leadership to {}, which has {there} of {last}", message.to)
                })
            }
            Body::RequestVote { .. } => {
                let voted = synced.term > message.term || synced.vote == Some(id);
                ensure(has_promised && voted, 2, || {
                    format!(
                        "{id} is a candidate in term {}, but its own vote is not on its disk",
                        message.term
                    )
                })
            }
            Body::AppendEntriesReply { result: AppendResult::Accepted { matched }, .. } => {
                // The log may have been cut since. Then the message is from an earlier term.
                let is_there = synced.last() >= *matched || synced.term > message.term;
                ensure(has_promised && is_there, 9, || {
                    format!("{id} acknowledged {matched}, but its disk has {}", synced.last())
                })
            }
            _ => Ok(()),
        }
    }
}

/// 4: a node answers a read with all entries that were committed when the read arrived.
pub(crate) fn check_read(node: &Node, committed: u64) -> Check {
    let own = node.replica().map_or(committed, |replica| replica.raft().commit().0);
    ensure(own >= committed, 4, || {
        format!("{} answered a read at entry {own}, although {committed} was committed before", node.id)
    })
}
