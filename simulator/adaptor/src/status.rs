//! What a node says about itself after a step. Each part is optional, and each part that is there allows more checks.

use serde::{Deserialize, Serialize};

use crate::NodeId;

/// The state of a node in memory, whether it is on disk or not.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Status {
    /// Its term. For ballots: any number that orders them, and that differs for different ballots.
    pub term: Option<u64>,
    /// Its role.
    pub role: Option<Role>,
    /// In place of `role`, for a library that does not tell followers from candidates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leads: Option<bool>,
    /// The candidate that it has voted for in this term.
    pub vote: Option<NodeId>,
    /// The node that it takes for the leader.
    pub leader: Option<NodeId>,
    /// The index of the last entry in its log, or in its snapshot if the log is empty.
    pub last: Option<u64>,
    /// The terms of its last entries, up to `last`. Earlier entries count as covered by a snapshot. Leave it empty for Paxos.
    pub terms: Vec<u64>,
    /// Its commit index.
    pub commit: Option<u64>,
    /// The index of the last entry that it has applied.
    pub applied: Option<u64>,
    /// A hash of its state at `applied`, if the state is more than the list of commands.
    pub hash: Option<u64>,
    /// The voters, in any order.
    pub voters: Vec<NodeId>,
    /// During a joint change, the voters before it.
    pub old_voters: Vec<NodeId>,
    /// The members that do not vote.
    pub learners: Vec<NodeId>,
    /// What a leader knows of each other member.
    pub followers: Vec<Progress>,
    /// Whether it is a witness: it votes and stores entries, but applies no command and never leads.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub witness: bool,
}

/// The role of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// Also a learner.
    Follower,
    /// It asks for pre-votes.
    PreCandidate,
    /// It asks for votes. In Paxos: it is in the prepare phase.
    Candidate,
    /// It has won its term.
    Leader,
}

/// What a leader knows of a follower.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Progress {
    /// The follower.
    pub node: NodeId,
    /// The follower has the leader's log on disk up to this index.
    pub matched: u64,
    /// The index of the next entry to send.
    #[serde(default)]
    pub next: Option<u64>,
}

impl Status {
    /// Sets `last` and `terms` for a log with the entries `first..=last`. It asks only for the terms that may have changed since the last call.
    pub fn set_log(&mut self, first: u64, last: u64, term_at: impl Fn(u64) -> u64) {
        let mut next = self.last.unwrap_or(0) + 1;
        let known_first = next - self.terms.len() as u64;
        // If an entry is as before, so are all entries before it.
        while next > first.max(known_first)
            && (next > last + 1 || self.terms.last() != Some(&term_at(next - 1)))
        {
            self.terms.pop();
            next -= 1;
        }
        if first < known_first || next < first {
            self.terms.clear();
            next = first;
        } else {
            self.terms.drain(..(first - known_first) as usize);
        }
        self.terms.extend((next..=last).map(term_at));
        self.last = Some(last);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_is_followed_through_appends_cuts_and_snapshots() {
        let logs: [(u64, &[u64]); 9] = [
            (1, &[]),
            (1, &[1, 1, 2]),
            (1, &[1, 1, 3, 3]),
            (1, &[1]),
            (2, &[4, 4, 4]),
            (4, &[4, 5]),
            (10, &[]),
            (10, &[7]),
            (3, &[2, 2]),
        ];
        for (before, after) in logs.iter().flat_map(|one| logs.iter().map(move |other| (one, other))) {
            let mut status = Status::default();
            for &(first, terms) in [before, after] {
                let last = first + terms.len() as u64 - 1;
                status.set_log(first, last, |index| terms[(index - first) as usize]);
                assert_eq!((status.last, &status.terms[..]), (Some(last), terms), "after {before:?}");
            }
        }
    }
}
