//! What the makers of each system advise, and how its timing is changed in a running cluster.

use rafture_reports::tune::Timing;
use rafture_workloads::systems::timing::Election;

pub(crate) struct Vendor {
    /// As the reports have it. `--system` has it in lower case.
    pub(crate) name: &'static str,
    pub(crate) default: Timing,
    /// The shortest election timeout that it advises for production. That is its default, unless its manual names a shorter one.
    pub(crate) shortest_ms: f64,
    pub(crate) election: Option<Election>,
    /// The least and the most time that a new leader needs before it serves clients, if another system stands in for this one.
    pub(crate) takeover_ms: [f64; 2],
    /// The first version with PreVote.
    pre_vote_since: [u32; 2],
    /// The system with the same election, if rafture cannot run this one with a timing.
    pub(crate) stand_in: Option<&'static str>,
    /// The safe order of a change.
    pub(crate) rolling: &'static str,
}

/// In a mixed cluster, the longest heartbeat must stay well below the shortest timeout.
pub(crate) const TWO_ROUNDS: &str = "Restart one node at a time, the leader last. To lengthen, change the timeout on all nodes before the heartbeat; to shorten, the heartbeat first.";
/// The same for one number. An old lease of half a timeout must not outlast a new timeout either.
pub(crate) const SMALL_STEPS: &str =
    "Restart one node at a time, the leader last. In each round, at most double or halve the timeout.";
const AT_ONCE: &str = "One command at the leader changes all nodes, without a restart.";

const fn vendor(name: &'static str, election_timeout_ms: [f64; 2], heartbeat_ms: f64) -> Vendor {
    Vendor {
        name,
        default: Timing { heartbeat_ms, election_timeout_ms },
        shortest_ms: election_timeout_ms[0],
        election: None,
        takeover_ms: [0.0; 2],
        pre_vote_since: [0, 0],
        stand_in: None,
        rolling: TWO_ROUNDS,
    }
}

/// HashiCorp advises a multiplier of 1 for production, also where the default is 5.
const fn hashicorp(name: &'static str, default_ms: f64) -> Vendor {
    Vendor {
        shortest_ms: 1000.0,
        election: Some(Election::Hashicorp),
        rolling: SMALL_STEPS,
        ..vendor(name, [default_ms, 3.0 * default_ms], default_ms / 5.0)
    }
}

static VENDORS: [Vendor; 10] = [
    Vendor {
        pre_vote_since: [3, 5],
        election: Some(Election::Etcd),
        ..vendor("etcd", [1000.0, 2000.0], 100.0)
    },
    hashicorp("hashicorp/raft", 1000.0),
    Vendor { pre_vote_since: [1, 20], ..hashicorp("consul", 5000.0) },
    Vendor { pre_vote_since: [1, 9], ..hashicorp("nomad", 1000.0) },
    // Its time to become active is measured (`benches/tuning-accuracy.md`).
    Vendor {
        pre_vote_since: [1, 18],
        takeover_ms: [0.0, 3000.0],
        stand_in: Some("nomad"),
        ..hashicorp("Vault", 5000.0)
    },
    Vendor {
        pre_vote_since: [u32::MAX; 2],
        rolling: "Restart one node at a time, the leader last. In each round, at most double or halve the timeout. Use no lease reads meanwhile.",
        ..vendor("openraft", [450.0, 600.0], 50.0)
    },
    Vendor {
        stand_in: Some("rafture"),
        rolling: "Restart one node at a time, in two rounds. To shorten, change the lease on all nodes first; to lengthen, the lease last. Otherwise reads can be stale.",
        ..vendor("TiKV", [10_000.0, 20_000.0], 2000.0)
    },
    Vendor { stand_in: Some("rafture"), ..vendor("CockroachDB", [2000.0, 4000.0], 1000.0) },
    Vendor { rolling: AT_ONCE, ..vendor("mongodb", [10_000.0, 11_500.0], 2000.0) },
    Vendor { pre_vote_since: [3, 3], rolling: AT_ONCE, ..vendor("ovsdb", [1000.0, 2000.0], 333.0) },
];

impl Vendor {
    pub(crate) fn of(name: &str) -> Option<&'static Vendor> {
        VENDORS.iter().find(|vendor| vendor.name.eq_ignore_ascii_case(name))
    }

    pub(crate) fn has_pre_vote(&self, version: &str) -> bool {
        let parts = version.trim_start_matches('v').split('.').take(2);
        parts.map(|part| part.parse().unwrap_or(u32::MAX - 1)).ge(self.pre_vote_since)
    }

    /// Its default with all times scaled to this shortest timeout.
    pub(crate) fn scaled(&self, shortest_ms: f64) -> Timing {
        let scale = |ms: f64| ms * shortest_ms / self.default.election_timeout_ms[0];
        Timing {
            heartbeat_ms: scale(self.default.heartbeat_ms),
            election_timeout_ms: self.default.election_timeout_ms.map(scale),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn etcd_has_pre_vote_since_3_5() {
        let versions = ["3.4.23", "v3.5.0", "3.10.1", "4.0.0", "unknown"];
        assert_eq!(versions.map(|version| VENDORS[0].has_pre_vote(version)), [false, true, true, true, true]);
    }
}
