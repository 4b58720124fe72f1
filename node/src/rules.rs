//! The rules that keep Raft safe and live, and the planted bugs that break one of them.
//!
//! The suite is tested with known bugs: `--defect` switches one rule off. This is their list. The bugs are real ones of other
//! implementations. Each rule stands in a function that is marked `#[decision]`, and `testing/planted/` has its wrong variants.

use std::fmt;
use std::str::FromStr;

/// The rules in force. The default is all.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Rules {
    /// One bit for each rule that is not in force.
    broken: u128,
}

/// A planted bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Defect {
    /// The id for `--defect`.
    pub id: &'static str,
    /// How hard it is to find, from 1 (seconds of random faults) to 5 (a special schedule). 0 if it is no bug.
    pub tier: u8,
    /// Describes the bug in one sentence.
    pub change: &'static str,
    /// What clients see of it.
    pub symptom: &'static str,
    /// The faults that it needs at least, as for `--faults`.
    pub faults: &'static str,
    /// Where it was found.
    pub source: &'static str,
    /// The file that has the rule.
    pub file: &'static str,
    /// All rules except the one that it breaks.
    pub rules: Rules,
}

/// Declares the rules, and with each one the planted bug that breaks it: tier, id, file, faults, symptom, source, change. After `legal`
/// come those that a correct node may break.
macro_rules! rules {
    ($($(#[$meaning:meta])+ $rule:ident: $tier:literal, $id:literal, $file:literal, $faults:literal,
        $symptom:literal, $source:literal, $change:literal;)+
    legal $($(#[$legal_meaning:meta])+ $legal_rule:ident: $legal_id:literal, $legal_file:literal, $legal_faults:literal,
        $legal_symptom:literal, $legal_source:literal, $legal_change:literal;)+) => {
        /// A rule that every node must follow.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Rule {
            $($(#[$meaning])+ $rule,)+
            $($(#[$legal_meaning])+ $legal_rule,)+
        }

        /// The rule of each planted bug, and then of each legal change.
        #[cfg(test)]
        const RULES: &[Rule] = &[$(Rule::$rule,)+ $(Rule::$legal_rule,)+];

        impl Defect {
            /// Every planted bug, the easiest ones first.
            pub const ALL: &'static [Defect] = &[$(Defect {
                id: $id,
                tier: $tier,
                change: $change,
                symptom: $symptom,
                faults: $faults,
                source: $source,
                file: $file,
                rules: Rules::without(Rule::$rule),
            },)+];

            /// Changes that are no bugs. No check may ever report one.
            pub const LEGAL: &'static [Defect] = &[$(Defect {
                id: $legal_id,
                tier: 0,
                change: $legal_change,
                symptom: $legal_symptom,
                faults: $legal_faults,
                source: $legal_source,
                file: $legal_file,
                rules: Rules::without(Rule::$legal_rule),
            },)+];

            /// All legal changes in one node, so that one long search tests each of them.
            pub const ALL_LEGAL: Defect = Defect {
                rules: Rules { broken: $(Rules::without(Rule::$legal_rule).broken)|+ },
                ..Defect::built_in("ok-all", "rules.rs", "", "all legal changes at once")
            };
        }
    };
}

rules! {
    /// A leader confirms its leadership with a quorum before it answers a read (dissertation, 6.4).
    ReadsConfirmLeadership: 1, "read-local", "raft/read.rs", "partition",
        "stale reads", "Jepsen on etcd and Consul, 2014",
        "the leader answers reads from its local state, without a quorum";
    /// Only the leader knows what is committed.
    OnlyLeadersAnswer: 1, "read-any", "raft/read.rs", "none",
        "stale reads", "Pillai and others, OSDI 2018",
        "every node answers reads from its local state";
    /// A client gets the reply to a write after the entry is committed and applied (paper, 5.3).
    AnswersWaitForCommit: 1, "ack-early", "replica/mod.rs", "kill",
        "lost writes", "MIT's Raft labs",
        "the leader acknowledges a write before it is committed";
    /// A write that a client repeats in its session is applied once (dissertation, 6.3).
    RepeatsApplyOnce: 1, "no-dedup", "replica/mod.rs", "kill",
        "writes that take effect twice", "dissertation, 6.3",
        "a write that a client repeats in its session is applied again";
    /// The log is written to disk (paper, Figure 2).
    LogIsPersistent: 1, "mem-log", "storage/segments.rs", "kill@all",
        "lost writes", "MIT's Raft labs",
        "the log is never written to disk";
    /// An entry is committed when a majority has stored it (paper, 5.3).
    CommitNeedsMajority: 1, "commit-q-1", "raft/replication.rs", "partition,kill",
        "lost writes", "akka-raft 42, hashicorp/raft 163a55f, openraft d60f1e85",
        "half of the members, rounded down, can commit an entry";
    /// A leader has the votes of a majority (paper, 5.2).
    ElectionNeedsMajority: 1, "vote-q-1", "raft/election.rs", "partition",
        "two leaders, then lost writes", "the same kind as `commit-q-1`",
        "half of the members, rounded down, can elect a leader";
    /// Election timeouts are random, so that one node wins soon (paper, 5.2).
    TimeoutsAreRandom: 1, "fixed-timeout", "raft/election.rs", "kill",
        "no leader for a long time", "paper, Figure 16; hashicorp/raft 50",
        "all nodes have the same election timeout";
    /// Of two logs, the one with the later last term is more up to date, whatever their lengths (paper, 5.4.1).
    LaterTermWins: 1, "vec-cmp", "raft/election.rs", "kill",
        "no leader", "openraft a48a3282",
        "a candidate needs a later term and also a longer log than the voter";
    /// The state depends on the log alone, not on the clock of a node.
    StateDependsOnLog: 1, "nondet-apply", "replica/mod.rs", "none",
        "replicas that differ", "dissertation, 6.3",
        "sessions expire by the clock of each node";
    /// A node that loses leadership says so to the clients that wait.
    WaitingClientsAreTold: 1, "wait-leak", "replica/mod.rs", "partition",
        "requests without an answer", "openraft 43dd8b6f",
        "clients of a node that loses leadership never get an answer";
    /// A redirection names the leader of the latest term.
    LeaderHintIsCurrent: 1, "hint-sticky", "replica/mod.rs", "kill",
        "redirections to a node that does not lead", "dissertation, 6.2",
        "a node sends clients to the first leader that it has ever known";

    /// A voter refuses a candidate whose log is older than its own (paper, 5.4.1).
    VotersCompareLogs: 2, "vote-no-logcheck", "raft/election.rs", "pause,kill",
        "lost writes", "paper, 5.4.1",
        "nodes vote for a candidate whatever its log has";
    /// Term and vote are written to disk (paper, Figure 2).
    VoteIsPersistent: 2, "mem-vote", "storage/segments.rs", "kill",
        "two leaders in one term", "akka-raft 62, Zeebe 19290",
        "term and vote are never written to disk";
    /// A follower accepts entries only after one that it has (paper, 5.3).
    PreviousEntryMustMatch: 2, "no-prev-check", "raft/replication.rs", "partition",
        "replicas that differ", "Students' Guide to Raft, akka-raft 58",
        "a follower accepts entries although the one before them differs";
    /// Entries that differ from the leader's are replaced (paper, 5.3).
    ConflictsAreReplaced: 2, "no-truncate", "raft/replication.rs", "partition",
        "replicas that differ", "MIT's Raft labs",
        "a follower keeps its own entries where the leader has others";
    /// Committing an entry commits all before it, also those of earlier terms (paper, 5.4.2).
    CommitCoversEarlierTerms: 2, "scan-break", "raft/replication.rs", "kill",
        "no write succeeds any more", "RaftOS, SandTable",
        "a leader stops to look for committed entries at the first one of an earlier term";
    /// A new leader begins with an entry of its term (paper, 8).
    LeadersBeginWithAnEntry: 2, "no-noop", "raft/election.rs", "kill",
        "reads hang until the next write", "dissertation, 6.4",
        "a new leader waits for the first write of a client";
    /// A leader that hears of a later term steps down (paper, 5.1).
    LaterTermEndsLeadership: 2, "no-stepdown", "raft/election.rs", "partition:one-way",
        "requests hang at an old leader", "paper, Figure 2",
        "a leader ignores the later term in replies";
    /// Only the leader, or a vote for a candidate, postpones an election (paper, 5.2).
    OnlyLeadersPostponeElections: 2, "timer-any-rpc", "raft/election.rs", "partition",
        "no leader for a long time", "Students' Guide to Raft, openraft 228077a6",
        "every message postpones the next election";
    /// Heartbeats do not wait for a disk.
    HeartbeatsSkipTheDisk: 2, "hb-blocked", "raft/replication.rs", "slow-disk",
        "elections without need", "LogCabin 200, etcd 15247, redisraft d33344d",
        "heartbeats wait until the disk has synced";
    /// A node asks whether it could win before it begins a term (dissertation, 9.6).
    ElectionsBeginWithPreVote: 2, "no-prevote", "raft/election.rs", "partition",
        "elections without need", "dissertation, 9.6",
        "a node that hears no leader begins a new term at once";
    /// A node that hears from its leader votes for no other (dissertation, 4.2.3).
    VotersKeepTheirLeader: 2, "no-sticky", "raft/election.rs", "partition:bridge",
        "elections without end", "Cloudflare's failure of 2020",
        "nodes vote for others although they hear from their leader";
    /// A leader that reaches no majority steps down (dissertation, 6.2).
    LeadersNeedContact: 2, "no-checkquorum", "raft/election.rs", "partition:one-way",
        "no write succeeds any more", "dissertation, 6.2; CCF",
        "a leader stays leader although no reply reaches it";
    /// A node that was removed cannot disturb the others (dissertation, 4.2.3).
    RemovedNodesAreHarmless: 2, "removed-disrupts", "raft/election.rs", "membership",
        "elections without need", "dissertation, 4.2.3",
        "a node that was removed makes the leader step down";
    /// A pre-vote changes neither the term nor the timer of the receiver (dissertation, 9.6).
    PreVotesChangeNothing: 2, "pv-side-effect", "raft/election.rs", "partition",
        "elections without need", "RabbitMQ ra bbd00102",
        "a node begins the term that a pre-vote asks about";
    /// A node that is behind learns the term from the replies to its pre-votes.
    PreVoteRepliesTellTheTerm: 2, "pv-reply-term", "raft/election.rs", "partition,kill",
        "no leader", "etcd-io/raft d4471b2, openraft 1796",
        "a node ignores the later term in replies to its pre-votes";
    /// A voter repeats its vote if the candidate asks again.
    VotesCanBeRepeated: 2, "revote-refused", "raft/election.rs", "duplicate",
        "slow elections", "NebulaGraph 2419",
        "a voter refuses the candidate that it has voted for when it asks again";

    /// A leader answers reads after it has committed an entry of its own term (dissertation, 6.4).
    ReadsWaitForOwnTerm: 3, "read-before-term", "raft/read.rs", "kill",
        "stale reads", "dissertation, 6.4; SOFAJRaft 1049",
        "a new leader answers reads before it knows what is committed";
    /// A lease is shorter than an election timeout by the drift of clocks, and begins with the request (dissertation, 6.4.1).
    LeasesAllowForDrift: 3, "lease-no-margin", "raft/read.rs", "pause,partition",
        "stale reads", "dissertation, 6.4.1",
        "a lease begins with the reply, and lasts a whole election timeout";
    /// The log is synced before a node acknowledges its entries.
    LogIsSynced: 3, "no-fsync-log", "storage/segments.rs", "power-loss@majority",
        "lost writes", "etcd 14140 and 14143",
        "entries are written to disk but not synced";
    /// A sync comes after the write.
    SyncFollowsTheWrite: 3, "fsync-before-flush", "storage/segments.rs", "power-loss",
        "lost writes", "SOFAJRaft 480",
        "the disk is synced before the entries are written";
    /// The leader's own copy counts when it is synced.
    LeadersSyncTheirCopy: 3, "self-ack", "raft/replication.rs", "power-loss,kill",
        "lost writes", "etcd 14370, openraft a9f696a9",
        "a leader counts its own copy before it is synced";
    /// The end of an interrupted write is removed.
    TornWritesAreCleared: 3, "torn-tail", "storage/segments.rs", "torn-write",
        "a node does not start again", "canonical/raft ba549c6; FAST 2018",
        "a node refuses to start after an interrupted write";
    /// A follower commits only what certainly equals the leader's log (paper, Figure 2).
    FollowersCommitWhatMatches: 3, "hb-commit-raw", "raft/replication.rs", "partition",
        "replicas that differ", "etcd-io/raft, testdata/lagging_commit",
        "a follower commits as far as the leader, also entries that differ";
    /// A snapshot never replaces a newer state.
    OldSnapshotsAreIgnored: 3, "old-snapshot", "raft/snapshot.rs", "pause,duplicate",
        "the state goes back", "MIT's Raft labs, redisraft dcc2fea, openraft ac3e5a89",
        "a follower installs a snapshot that is older than its state";
    /// A follower that needs entries which were removed gets a snapshot.
    EmptyLogsNeedSnapshots: 3, "no-snap-sent", "raft/replication.rs", "partition",
        "a node never catches up", "openraft 1828 and cf4badd0",
        "a leader whose log is empty after a snapshot sends nothing";
    /// Messages that were lost no longer count as on the way.
    LostMessagesLeaveTheWindow: 3, "inflight-leak", "raft/replication.rs", "partition",
        "a node never catches up", "etcd-io/raft e419ba5 and 85e68cf",
        "messages that were lost count as on the way for ever";
    /// The size of waiting entries is exact.
    WaitingBytesAreExact: 3, "quota-leak", "raft/replication.rs", "none",
        "all writes are refused after a while", "etcd-io/raft a370b6f",
        "the counter of waiting bytes grows a little with every write";
    /// After a success, a leader sends at full speed again.
    SuccessEndsTheBackoff: 3, "backoff-stuck", "raft/replication.rs", "partition",
        "slow writes", "openraft 50f7269d",
        "after a follower has once refused entries, it gets one message for each heartbeat";
    /// A message has entries without a gap.
    MessagesHaveNoGaps: 3, "batch-gap", "raft/replication.rs", "pause",
        "a damaged log", "LogCabin 160",
        "a message that reaches its limit misses an entry in the middle";
    /// Learners do not count for a commit.
    LearnersDoNotCount: 3, "learner-in-q", "raft/replication.rs", "membership,kill",
        "lost writes", "openraft beb0302b",
        "learners count as voters when an entry is committed";
    /// A transfer stops writes until its target has the whole log (dissertation, 3.10).
    TransfersStopWrites: 3, "tl-no-fence", "raft/transfer.rs", "transfer",
        "failed transfers, stale reads", "hashicorp/raft 581, openraft 1747",
        "a leader goes on during a transfer, and does not wait for its target";
    /// Voters ignore that they have a leader if it transfers its leadership (dissertation, 4.2.3).
    TransfersIgnoreTheLeader: 3, "tl-sticky", "raft/election.rs", "transfer",
        "failed transfers", "braft 3cfb1f1",
        "nodes do not vote for the target of a transfer";
    /// Timers do not depend on the wall clock.
    TimersAreMonotonic: 3, "wall-clock", "replica/mod.rs", "clock",
        "no leader, stale reads", "dissertation, 6.4.1",
        "timers use the wall clock";
    /// A node handles only messages that are for it.
    MessagesNameTheirReceiver: 3, "misroute", "replica/mod.rs", "swap-addresses",
        "lost writes", "redisraft bbd44d0",
        "a node answers messages that were sent to another one";

    /// An entry of an earlier term is committed only together with one of the leader's term (paper, 5.4.2).
    OldEntriesNeedANewOne: 4, "fig8", "raft/replication.rs", "kill",
        "lost writes", "LogCabin 44; PySyncObj, SandTable; CCF",
        "a leader commits an entry of an earlier term when a majority has it";
    /// A vote counts only in its term.
    OldVotesDoNotCount: 4, "stale-vote", "raft/election.rs", "delay",
        "two leaders in one term", "Xraft, SandTable; akka-raft 46",
        "a candidate counts votes of earlier terms";
    /// A vote is on disk before it is sent (paper, Figure 2).
    VotesWaitForTheDisk: 4, "vote-then-persist", "raft/election.rs", "kill",
        "two leaders in one term", "SOFAJRaft 1243 and 1245",
        "a vote is sent before it is on disk";
    /// Term and vote are synced, also without an entry.
    VoteIsSynced: 4, "no-fsync-meta", "storage/segments.rs", "power-loss",
        "two leaders in one term", "the same kind as `vote-then-persist`",
        "term and vote are synced only together with the next entry";
    /// A new log keeps term and vote.
    NewLogsKeepTheVote: 4, "meta-dropped", "storage/segments.rs", "partition,kill",
        "two leaders in one term", "redisraft 46a6ad0",
        "term and vote are lost when a snapshot replaces the log";
    /// Entries that match the leader's stay, because a message may be old (paper, Figure 2).
    MatchingEntriesStay: 4, "trunc-always", "raft/replication.rs", "reorder",
        "lost writes", "RaftOS, SandTable; akka-raft 66; CCF 5991",
        "a follower cuts its log at every message with entries";
    /// A rejection does not say what matches.
    RejectionsProveNoMatch: 4, "nack-as-match", "raft/replication.rs", "partition",
        "lost writes", "CCF 5325",
        "the hint in a rejection counts as matching";
    /// What a follower has stored never decreases.
    MatchesNeverDecrease: 4, "match-regress", "raft/replication.rs", "reorder",
        "slow commits", "RaftOS and PySyncObj, SandTable",
        "a late reply sets back what a follower is known to have";
    /// A follower that needs the last entry of a snapshot needs the snapshot.
    SnapshotsCoverTheirEnd: 4, "snap-boundary", "raft/replication.rs", "partition",
        "replicas that differ", "WRaft, SandTable",
        "the entry after a snapshot takes the place of the last one in it";
    /// Entries that were removed match nothing.
    RemovedEntriesDoNotMatch: 4, "term0-match", "raft/replication.rs", "pause",
        "nodes crash", "etcd-io/raft 31",
        "entries that are not in a log have term 0, and match each other";
    /// A snapshot does not change the term of a node.
    SnapshotsKeepTheTerm: 4, "snap-term-back", "raft/snapshot.rs", "partition",
        "two leaders in one term", "WRaft, SandTable",
        "a node that installs a snapshot goes back to the term of its last entry";
    /// Only a first chunk begins a snapshot.
    FirstChunksBeginSnapshots: 4, "chunk-mix", "raft/snapshot.rs", "kill,duplicate",
        "a damaged state, crashes", "openraft 2eccb9e1 and 946dc3f9, LogCabin 174",
        "any chunk can begin a snapshot";
    /// A node whose synced data is damaged does not start (FAST 2018).
    SyncedDamageIsFatal: 4, "crc-trunc", "storage/segments.rs", "bit-flip",
        "lost writes", "Protocol-Aware Recovery, FAST 2018",
        "a damaged record in the middle of the log is cut off with all that follow";
    /// A quorum is found among sorted values.
    MatchesAreSorted: 4, "quorum-unsorted", "raft/replication.rs", "pause",
        "lost writes", "openraft 1802",
        "a leader finds the commit index in an order that is out of date";
    /// A node votes even if it does not know yet that it is a voter (dissertation, 4.1).
    EveryNodeVotes: 4, "unknowing-voter", "raft/election.rs", "membership,kill",
        "no leader", "etcd 10998",
        "a node that does not know that it is a voter refuses to vote";
    /// In a membership change, the old and the new majority must both agree (paper, 6).
    BothMajoritiesDecide: 4, "joint-union", "raft/mod.rs", "membership,partition",
        "two leaders in one term, lost writes", "CCF, openraft 6c0ccaf3",
        "in a membership change, a majority of all voters together decides";

    /// A leader changes members after it has committed an entry of its term.
    ChangesWaitForOwnTerm: 5, "single-change", "raft/membership.rs", "membership,partition,kill",
        "lost writes", "Ongaro's mail of 2015 to raft-dev",
        "one voter can be changed in one step, even before the leader has committed an entry";
    /// A late reply belongs to no other read.
    ReadIdsAreUnique: 5, "read-ctx-reuse", "raft/read.rs", "pause,delay",
        "stale reads", "etcd-io/raft 397, etcd 20418",
        "all reads of a node have the same id, so that the reply to one confirms later ones";
    /// An entry that was replaced is not durable, even if its write ends later.
    ReplacedEntriesAreNotDurable: 5, "stale-ack-revert", "raft/replication.rs", "partition,slow-disk",
        "lost writes", "openraft cecb5de8, RabbitMQ ra 39490978",
        "the end of an old write counts for the entries that have replaced it";
    /// Each write counts only for what it has written.
    EachWriteCountsForItself: 5, "async-aba", "raft/mod.rs", "partition,slow-disk",
        "lost writes", "etcd-io/raft, testdata/async_storage_writes_append_aba_race; openraft 1960",
        "the end of a write counts for a later write of the same entry";

    legal
    /// A leader accepts requests until it steps down.
    LeadersTryUntilTheyStepDown: "ok-refuse-reads", "raft/election.rs", "partition",
        "earlier refusals", "dissertation, 6.2",
        "a leader that has not heard from a majority for a while refuses requests before it steps down";
    /// A request adds one entry to the log.
    RequestsAddOneEntry: "ok-duplicate-entries", "replica/mod.rs", "none",
        "nothing", "dissertation, 6.3",
        "each write of a session is in the log twice, and is applied once";
    /// A write is proposed when it arrives.
    WritesAreProposedAtOnce: "ok-late-write", "replica/mod.rs", "none",
        "unknown outcomes", "Herlihy and Wing, 1990",
        "some writes have an unknown outcome, and take effect much later or never";
    /// One write replaces all entries that differ from the leader's.
    LogsAreCutAtOnce: "ok-cut-back-to-front", "raft/replication.rs", "partition",
        "nothing", "paper, 5.3",
        "a follower removes conflicting entries one by one, from the end of its log";
}

impl Defect {
    /// Behaviour that looks wrong, but is correct. The node always has it, so each of these has all rules.
    pub(crate) const BUILT_IN: &'static [Defect] = &[
        Defect::built_in(
            "ok-commit-before-own-fsync",
            "raft/replication.rs",
            "dissertation, 10.2.1",
            "a leader commits an entry before its own disk has synced it, if a majority of others has",
        ),
        Defect::built_in(
            "ok-outside-config",
            "raft/election.rs",
            "dissertation, 4.1",
            "a node accepts entries from nodes that are not in its configuration, and votes for them",
        ),
        Defect::built_in(
            "ok-commit-index-forgotten",
            "raft/mod.rs",
            "paper, Figure 2",
            "after a restart, the commit index starts at the snapshot",
        ),
        Defect::built_in(
            "ok-regrant",
            "raft/election.rs",
            "paper, Figure 2",
            "a node grants the same vote again when the candidate asks again",
        ),
    ];

    const fn built_in(
        id: &'static str,
        file: &'static str,
        source: &'static str,
        change: &'static str,
    ) -> Defect {
        Defect { id, tier: 0, change, symptom: "nothing", faults: "none", source, file, rules: Rules::ALL }
    }

    /// The planted bugs, and then all that are no bugs.
    pub fn listed() -> impl Iterator<Item = &'static Defect> {
        Defect::ALL.iter().chain(Defect::LEGAL).chain(Defect::BUILT_IN)
    }

    /// Whether the suite should report it.
    pub fn is_bug(&self) -> bool {
        self.tier > 0
    }
}

impl Rules {
    /// All rules.
    pub const ALL: Rules = Rules { broken: 0 };

    /// All rules but one.
    pub const fn without(rule: Rule) -> Rules {
        Rules { broken: 1 << rule as u32 }
    }

    /// Whether this rule is in force.
    pub fn has(self, rule: Rule) -> bool {
        self.broken & Rules::without(rule).broken == 0
    }
}

impl fmt::Display for Defect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.id)
    }
}

impl FromStr for Defect {
    type Err = String;
    fn from_str(text: &str) -> Result<Defect, String> {
        let found = Defect::listed().chain([&Defect::ALL_LEGAL]).find(|defect| defect.id == text);
        found.copied().ok_or_else(|| {
            let ids: Vec<&str> = Defect::ALL.iter().map(|defect| defect.id).collect();
            format!("unknown defect `{text}` (hint: one of {})", ids.join(", "))
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::*;

    #[test]
    fn each_defect_has_its_own_id_and_its_rule_is_in_its_file() {
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
        let read = |file: &Path| std::fs::read_to_string(file).expect("a source file");
        let files = source.join("testing/planted").read_dir().expect("a folder");
        let planted: String = files.map(|file| read(&file.expect("a file").path())).collect();
        let all = || Defect::ALL.iter().chain(Defect::LEGAL);
        let ids: BTreeSet<&str> = all().map(|defect| defect.id).collect();
        assert_eq!(ids.len(), all().count());
        for (defect, &rule) in all().zip(RULES) {
            assert_eq!(defect.id.parse(), Ok(*defect));
            assert!(RULES.iter().all(|&other| defect.rules.has(other) == (other != rule)), "{defect}");
            assert_eq!(Defect::ALL_LEGAL.rules.has(rule), defect.is_bug(), "{defect}");
            let code = read(&source.join(defect.file));
            let is_decided_there = |variants: &str| {
                let name = variants.split(':').next().expect("a name");
                variants.contains(&format!("({rule:?},")) && code.contains(&format!("fn {name}"))
            };
            assert!(
                planted.split("pub(crate) const ").any(is_decided_there),
                "{defect} is not in {}",
                defect.file
            );
        }
    }
}
