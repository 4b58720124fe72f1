//! The sequences of faults that lead to each situation, as data. Long runs (`sequences`) and nights (`steered`) both read this list.
//!
//! A good sequence has two parts. The first reaches the situation. The second lets a client or the observer see the harm, for example by
//! making the damaged node the leader. No sequence is written for one system or one known bug.
//!
//! - `n1` is the leader at the start. `follower` is the same node in each step, unless that node is down or leads.
//! - The time stands still during a wait. So in `step(0, 1, …), wait(0, …)`, the fault lasts until the wait is over.
//! - The load is light. A `burst` adds the requests that a short state needs: writes in flight at a crash, or reads at a new leader.
//! - No step may wait for more than the Raft paper guarantees. For example, a leader that can only send may lead for ever.
//! - `a|b@n2` are alternatives, of which the seed takes one. `none` leaves the step out, and `away` stands for [`AWAY`].
//! - After a short partition or pause, TCP delivers all that a node has missed. Only a kill or a `reset` makes it need a snapshot.

use crate::fault::steering::{
    BROKEN_CATCH_UP, CONFLICT, DISK_FAILS, FAR_BEHIND, FIGURE_8, FRESH_VOTE, LATE_MESSAGES, MEMBERS_CHANGE,
    MEMBERS_MISSED, MEMBERS_RESTART, MINORITY, NEW_LEADER_WAITS, OLD_LEADER, OLD_LOG, PARTIAL, RESTART,
    RIVALS, SECOND_TERM, SHORT_LOG, SPLIT_VOTE, Situation, TRANSFER, UNSYNCED,
};
use crate::fault::{FaultSpec, NodeNumber, Target};
use crate::trigger::RaftEvent;

/// The times below are for this longest election timeout, in milliseconds. They grow with a longer one.
pub(super) const ELECTION_MS: u64 = 300;
/// The ways to take a node away. A partition comes most often, because the node keeps its memory and its clients.
const AWAY: &str = "partition:isolate|partition:isolate|pause|kill";
/// Enough for a snapshot under the small thresholds that tests use. Many servers keep some entries behind a snapshot, and need more.
const MANY_WRITES: &str = "writes=70ops|writes=160ops";

/// Steps in the order of their starts.
pub(super) struct Sequence(pub(super) Situation, pub(super) &'static [Step]);

/// Its start and its end in milliseconds, its fault, and what it waits for.
#[derive(Clone, Copy)]
pub(super) struct Step(pub(super) u64, pub(super) u64, pub(super) &'static str, pub(super) Wait);

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Wait {
    No,
    Recovery,
    /// The node that reports the event is the target.
    Event(RaftEvent),
    /// The step has a fact instead of a fault.
    Fact,
}

pub(super) const fn step(from_ms: u64, to_ms: u64, fault: &'static str) -> Step {
    Step(from_ms, to_ms, fault, Wait::No)
}

const fn wait(at_ms: u64, fact: &'static str) -> Step {
    Step(at_ms, at_ms, fact, Wait::Fact)
}

impl Step {
    /// `None` leaves the step out.
    pub(super) fn alternatives(&self) -> impl Iterator<Item = Option<FaultSpec>> + use<> {
        let (names, target) = self.2.split_at(self.2.find('@').unwrap_or(self.2.len()));
        let (names, kind) =
            (if names == "away" { AWAY } else { names }, if self.3 == Wait::Fact { "wait:" } else { "" });
        names
            .split('|')
            .map(move |name| (name != "none").then(|| [kind, name, target].concat().parse().expect(name)))
    }
}

impl Sequence {
    /// Whether it waits for facts. The others have fixed times.
    pub(super) fn is_steered(&self) -> bool {
        self.1.iter().any(|step| step.3 == Wait::Fact)
    }

    pub(super) fn nodes_min(&self) -> usize {
        let nodes = self.1.iter().flat_map(Step::alternatives).flatten().map(|spec| match spec.target {
            None | Some(Target::All) if self.0 == RESTART => 1,
            Some(Target::Node(NodeNumber(number))) => number.max(3),
            _ => 3,
        });
        nodes.max().unwrap_or(1)
    }
}

/// The order of those with fixed times decides what a seed means for a long run.
#[rustfmt::skip]
pub(super) const SEQUENCES: &[Sequence] = &[
    // Each new leader is cut off. The logs in these elections conflict in many ways (paper, Figures 7 and 8).
    Sequence(FIGURE_8, &[step(0, 2000, "partition:moving@leader")]),
    // An old leader returns, with and without followers. Others hear only a part of the cluster.
    Sequence(OLD_LEADER, &[step(0, 500, "pause@leader")]),
    Sequence(OLD_LEADER, &[step(0, 700, "partition:halves@leader")]),
    Sequence(OLD_LEADER, &[step(0, 700, "partition:one-way@leader")]),
    Sequence(CONFLICT, &[step(0, 1500, "partition:isolate@leader")]),
    // A follower is alone for several election timeouts, and returns to a healthy leader.
    Sequence(PARTIAL, &[step(0, 1000, "partition:isolate@follower")]),
    // A follower hears nobody, and asks the others for votes again and again: while they have a leader, and when that one fails.
    Sequence(PARTIAL, &[
        step(0, 1300, "loss:to=100%@follower"), step(1000, 1300, "kill@leader"), Step(1100, 1110, "pause@follower", Wait::Recovery),
    ]),
    // The smallest majority has an old leader with a longer log that conflicts, and nobody writes.
    Sequence(OLD_LOG, &[
        step(0, 700, "partition:isolate@leader"), step(80, 900, "partition:clients@all"), step(650, 900, "kill@leader"),
        step(651, 900, "kill@follower"), Step(800, 810, "pause@follower", Wait::Recovery),
    ]),
    // The leader fails while a follower lacks entries.
    Sequence(SHORT_LOG, &[step(0, 400, "partition:isolate@follower"), step(380, 800, "kill@leader")]),
    Sequence(PARTIAL, &[step(0, 600, "partition:bridge@follower")]),
    // The same while nobody writes, so that the log of each node is good enough for an election.
    Sequence(RIVALS, &[step(0, 1300, "partition:clients@all"), step(50, 1300, "partition:bridge@follower")]),
    // All nodes start with what they have on disk.
    Sequence(RESTART, &[step(0, 150, "power-loss@all")]),
    // The same after the smallest majority has committed entries, and the disk of its leader was slow.
    Sequence(UNSYNCED, &[
        step(0, 500, "kill@follower"), step(1, 500, "kill@follower"), step(100, 480, "slow-disk=400ms@leader"),
        step(450, 500, "power-loss@all"),
    ]),
    // All nodes start again while nobody writes, so no later write has synced the last one. The last step only holds the clients back until the cluster has recovered.
    Sequence(RESTART, &[
        step(0, 400, "partition:clients@all"), step(100, 200, "power-loss@all"), Step(300, 310, "pause@follower", Wait::Recovery),
    ]),
    // The smallest majority of five nodes must elect a leader and serve.
    Sequence(TRANSFER, &[step(0, 400, "pause@follower"), step(0, 400, "kill@leader"), Step(10, 20, "transfer@follower", Wait::Recovery)]),
    // A transfer of the leadership fails, or goes to a node that must catch up first.
    Sequence(TRANSFER, &[step(0, 700, "partition:isolate@follower"), step(50, 60, "transfer@follower")]),
    Sequence(TRANSFER, &[step(0, 250, "partition:isolate@follower"), step(200, 210, "transfer@follower")]),
    // One follower fails again and again under the same leader. What the leader knows about it must not get worse each time.
    Sequence(BROKEN_CATCH_UP, &[
        step(0, 300, "kill@follower"), Step(310, 610, "kill@follower", Wait::Recovery), Step(620, 920, "kill@follower", Wait::Recovery),
        Step(930, 1230, "kill@follower", Wait::Recovery),
    ]),
    // A follower needs a snapshot. It fails while it receives it, or just after that.
    Sequence(BROKEN_CATCH_UP, &[step(0, 600, "kill@follower"), Step(599, 650, "kill@one", Wait::Event(RaftEvent::SnapshotArriving))]),
    Sequence(BROKEN_CATCH_UP, &[
        step(0, 600, "kill@follower"), Step(599, 700, "power-loss@one", Wait::Event(RaftEvent::SnapshotInstalled)),
    ]),
    // The transfer stops for so long that the leader makes the next snapshot.
    Sequence(BROKEN_CATCH_UP, &[step(0, 600, "kill@follower"), Step(599, 1100, "pause@one", Wait::Event(RaftEvent::SnapshotArriving))]),
    // The power fails in the middle of writes.
    Sequence(DISK_FAILS, &[step(0, 1000, "crash-point:torn-write@minority")]),
    // A new leader needs long to commit its first entry.
    Sequence(NEW_LEADER_WAITS, &[step(0, 900, "slow-disk=40ms@all"), step(150, 900, "kill@leader")]),
    // A follower fails at the rare operations of its start and of catching up.
    Sequence(BROKEN_CATCH_UP, &[step(0, 400, "kill@follower"), step(410, 1200, "crash-point:start@follower")]),
    // Old messages of a leader arrive after its newer ones, or after those of the next leader.
    Sequence(LATE_MESSAGES, &[step(0, 600, "hold:overtaken@leader")]),
    Sequence(LATE_MESSAGES, &[step(0, 700, "hold:election@leader"), step(50, 600, "pause@leader")]),
    // A follower catches up on a slow disk.
    Sequence(FAR_BEHIND, &[step(0, 500, "partition:isolate@follower"), step(450, 1000, "slow-disk=80ms@follower")]),
    // It catches up while nobody writes, from the log or from a snapshot that has all entries.
    Sequence(FAR_BEHIND, &[
        step(0, 500, "partition:isolate@follower"), step(300, 700, "partition:clients@all"),
        Step(600, 610, "pause@follower", Wait::Recovery),
    ]),
    Sequence(FAR_BEHIND, &[
        step(0, 600, "kill@follower"), step(300, 800, "partition:clients@all"), step(400, 410, "snapshot@leader"),
        Step(700, 710, "pause@follower", Wait::Recovery),
    ]),
    // A leader that is cut off begins a membership change. The next leader replaces that entry.
    Sequence(MEMBERS_CHANGE, &[step(0, 400, "partition:isolate@leader"), step(10, 600, "membership@follower")]),
    // The new members have no majority, so the next leader inherits the joint configuration.
    Sequence(MEMBERS_CHANGE, &[step(0, 600, "kill@follower"), step(1, 600, "kill@follower"), step(30, 1000, "membership@follower")]),
    // A member is removed and does not know of that. The leader fails while the member joins again.
    Sequence(MEMBERS_CHANGE, &[
        step(0, 400, "partition:isolate@follower"), step(50, 1000, "membership@follower"),
        Step(999, 1300, "kill@one", Wait::Event(RaftEvent::ConfigurationChanged)),
    ]),
    Sequence(MEMBERS_CHANGE, &[step(0, 500, "membership@leader")]),
    Sequence(MEMBERS_CHANGE, &[step(0, 300, "partition:isolate@follower"), step(50, 1200, "membership@follower")]),
    // A new member does not answer. The leader must give up after ten election timeouts (dissertation, 4.2.1).
    Sequence(MEMBERS_CHANGE, &[step(0, 200, "membership@follower"), step(100, 4200, "partition:isolate@follower")]),
    // A disk fails for a moment.
    Sequence(DISK_FAILS, &[step(0, 400, "io-error@follower")]),
    Sequence(DISK_FAILS, &[step(0, 400, "io-error@leader")]),
    Sequence(DISK_FAILS, &[step(0, 500, "disk-full@follower")]),
    Sequence(DISK_FAILS, &[step(0, 500, "disk-full@leader")]),

    // The leader collects entries alone. Its successor commits only a few, and fails. If the longer log wins, those are lost.
    Sequence(OLD_LOG, &[
        step(0, 101, "partition:clients|none@n2"), step(0, 101, "partition:clients|none@n3"), step(0, 102, "partition:isolate@n1"),
        wait(0, "burst=100ops"), wait(100, "new-leader"), wait(101, "writes"),
        step(101, 103, "partition:isolate|kill@leader"), wait(102, "new-leader"), wait(102, "writes"),
    ]),
    // The same while clients reach only the old leader, so that its log is surely the longest.
    Sequence(OLD_LOG, &[
        step(0, 152, "partition:clients@n2"), step(0, 152, "partition:clients@n3"), step(0, 151, "partition:isolate@n1"),
        wait(0, "burst=60ops"), wait(100, "new-leader"),
        step(150, 152, "partition:isolate|kill@leader"), wait(151, "new-leader"),
    ]),
    // The same, but the old leader has outlived its followers, and all restart. It has had more time to collect entries.
    Sequence(OLD_LOG, &[
        step(0, 21, "kill@n2"), step(0, 21, "kill@n3"), wait(0, "burst=100ops"),
        step(20, 42, "kill@n1"), step(20, 43, "partition:clients|none@all"), wait(21, "new-leader"),
        step(40, 44, "partition:isolate|kill@leader"), wait(42, "new-leader"), wait(43, "writes"),
    ]),
    // The voter has restarted, so it knows the term of its last entry only from its disk.
    Sequence(OLD_LOG, &[
        step(0, 3, "partition:isolate@n1"), wait(0, "burst=60ops"), wait(0, "new-leader"), wait(0, "writes"),
        step(0, 1, "snapshot|none@all"), step(1, 4, "partition:isolate@leader"), step(2, 3, "kill|kill:gentle@all"),
        wait(3, "new-leader"), wait(3, "writes"),
    ]),
    // Only n1 and n2 have the latest writes. n2 crashes, and must then hand them on without n1.
    Sequence(UNSYNCED, &[
        step(0, 153, "partition:isolate@n3"), wait(0, "writes"),
        step(0, 152, "slow-disk=80ms|slow-disk=200ms|none@n2"), wait(150, "burst"), wait(150, "writes"),
        step(150, 152, "power-loss|power-loss|torn-write|kill@n2"), step(150, 154, "away@n1"), wait(153, "new-leader"),
        wait(153, "writes"),
    ]),
    // The same for the leader, which may count its own entries before they are on its disk.
    Sequence(UNSYNCED, &[
        step(0, 153, "partition:isolate@n3"), wait(0, "writes"),
        step(0, 152, "slow-disk=60ms|slow-disk=60ms|none@n1"), wait(150, "burst"), wait(150, "writes"),
        step(150, 152, "power-loss|power-loss|torn-write|kill@n1"), step(150, 154, "away@n2"), wait(153, "writes=3ops"),
    ]),
    // The leader wakes up after its successor has committed, and hears nobody. Its timers have stood still.
    Sequence(OLD_LEADER, &[
        step(0, 1, "pause@n1"), wait(0, "new-leader"), wait(0, "writes=10ops"),
        step(0, 200, "partition:isolate|partition:isolate|none@n1"), wait(0, "burst"), wait(1, "burst"),
    ]),
    // The leader is alone, or has the largest minority on its side.
    Sequence(OLD_LEADER, &[
        step(0, 150, "partition:halves|partition:isolate@n1"), wait(0, "burst"), wait(0, "new-leader"), wait(0, "writes=10ops"),
        wait(0, "burst"),
    ]),
    // The leader hands over, and does not hear of the result. A lease must end with the transfer.
    Sequence(OLD_LEADER, &[
        wait(0, "writes"),
        step(0, 61, "partition@n2-n1"), step(0, 61, "partition@n3-n1"), step(0, 1, "transfer@n2"),
        step(60, 200, "partition:isolate@n1"), wait(61, "new-leader"), wait(61, "writes=10ops"), wait(61, "burst"),
    ]),
    // Many servers drop the entries behind their snapshot at a restart. The follower then restarts from what it got, and leads with it.
    Sequence(FAR_BEHIND, &[
        step(0, 3, "away@n3"), wait(0, MANY_WRITES),
        step(0, 1, "snapshot|none@all"), step(1, 2, "kill|kill:gentle@n2"), step(1, 2, "kill|kill:gentle@n1"), wait(2, "writes"),
        wait(3, "recovery"),
        step(3, 4, "kill|power-loss|none@n3"), wait(4, "recovery"),
        step(4, 5, "transfer|transfer|none@n3"), wait(5, "writes=10ops"),
    ]),
    // The same under one leader. The follower falls behind twice, because the first catch-up may leave wrong state at the leader.
    Sequence(FAR_BEHIND, &[
        step(0, 2, "kill|kill|partition:isolate@n3"), wait(0, MANY_WRITES), step(0, 1, "reset|reset|reset|none@n3"),
        step(0, 1, "snapshot|none@all"), wait(1, "writes"), wait(2, "recovery"),
        step(2, 3, "kill|power-loss|partition:isolate@n3"), wait(2, "writes=60ops"), wait(3, "recovery"),
        step(3, 4, "transfer|none@n3"), wait(4, "writes=10ops"),
    ]),
    // Nobody writes after the catch-up, so no later entry syncs or repairs what it has left. Then the follower's vote decides.
    Sequence(FAR_BEHIND, &[
        step(0, 2, "kill|kill|partition:isolate@n3"), wait(0, MANY_WRITES), step(0, 1, "reset|reset|reset|none@n3"),
        step(0, 5, "partition:clients@all"), step(1, 2, "snapshot|none@all"), wait(2, "recovery"),
        step(2, 3, "kill|power-loss@n3"), step(3, 6, "away@n1"), wait(4, "new-leader"), wait(5, "writes"),
    ]),
    // n3 is behind, so it elects n2. It crashes before it has an entry of n2. Then n1 asks for its vote in the same term.
    Sequence(FRESH_VOTE, &[
        step(0, 2, "partition@n1-n3"), wait(0, "writes=3ops"),
        step(0, 3, "delay=35ms|none@all"), step(1, 3, "partition:isolate|partition:isolate|kill@n1"), wait(2, "new-leader"),
        step(2, 3, "power-loss|power-loss|kill@n3"), step(2, 4, "partition:isolate@n2"), wait(3, "new-leader"), wait(3, "writes"),
    ]),
    // All nodes crash just after an election. None may return to an earlier term.
    Sequence(FRESH_VOTE, &[
        step(0, 2, "delay=35ms|slow-disk=35ms|none@all"), step(0, 2, "partition:isolate@n1"), wait(0, "new-leader"),
        step(0, 1, "power-loss|power-loss|kill@all"), wait(2, "writes"),
    ]),
    // The voter restarts, and hears only the old leader. If it has lost its term, it helps that leader to commit.
    Sequence(FRESH_VOTE, &[
        step(0, 2, "partition@n1-n3"), wait(0, "writes=3ops"),
        step(1, 100, "pause@n1"), wait(2, "new-leader"),
        step(2, 3, "power-loss|kill@n3"), step(2, 101, "partition:isolate@n2"), wait(100, "writes=3ops"),
    ]),
    // The followers do not know the latest commit yet, and the first commit of the new leader is slow. Reads must wait for it.
    Sequence(NEW_LEADER_WAITS, &[
        step(0, 102, "delay=35ms|delay=35ms|slow-disk=35ms@all"), wait(100, "burst"), wait(100, "writes"),
        step(100, 102, "kill|power-loss|partition:isolate@n1"), wait(101, "new-leader"), wait(101, "burst"), wait(101, "writes"),
    ]),
    // The same after transfers, which leave the new leader no time to apply its log.
    Sequence(NEW_LEADER_WAITS, &[
        step(0, 103, "delay=15ms|none@all"), step(0, 103, "slow-disk=20ms@all"), wait(100, "burst"),
        step(100, 101, "transfer@n2"), wait(101, "new-leader"), wait(101, "burst"), wait(101, "writes"),
        step(101, 102, "transfer@n3"), wait(102, "new-leader"), wait(102, "burst"), wait(102, "writes"),
    ]),
    // A restart has reset the commit index of all nodes.
    Sequence(NEW_LEADER_WAITS, &[
        step(0, 2, "delay=35ms|slow-disk=35ms@all"), wait(0, "writes"),
        step(0, 1, "kill|power-loss@all"), wait(1, "new-leader"), wait(1, "burst"), wait(1, "writes"),
    ]),
    // The only follower of the new leader must catch up first.
    Sequence(NEW_LEADER_WAITS, &[
        step(0, 2, "partition:isolate|pause@n3"), wait(0, "writes=20ops"),
        step(0, 3, "slow-disk=40ms|none@n3"), step(0, 3, "delay=25ms|none@all"), wait(0, "writes"),
        step(1, 3, "kill|partition:isolate@n1"), wait(2, "new-leader"), wait(2, "burst"), wait(2, "writes"),
    ]),
    // The replaced entries must not be applied, and must not return at a restart or when the node leads again.
    Sequence(CONFLICT, &[
        step(0, 1, "partition:isolate|partition:halves@n1"), wait(0, "burst"), wait(0, "new-leader"), wait(0, "writes=3ops"),
        wait(1, "recovery"),
        step(1, 2, "kill|power-loss|none@n1"), wait(2, "recovery"),
        step(2, 3, "transfer|none@n1"), wait(3, "writes=10ops"),
    ]),
    // The old leader restarts with its uncommitted entries, and may get a snapshot over them.
    Sequence(CONFLICT, &[
        step(0, 103, "partition:isolate@n1"), wait(0, "burst|burst=150ops"),
        step(100, 101, "kill|kill|kill:gentle|none@n1"), wait(101, "new-leader"), wait(101, "writes=20ops|writes=60ops"),
        step(101, 102, "reset|reset|none@n1"), step(101, 102, "snapshot|none@all"), wait(102, "writes"), wait(103, "recovery"),
        step(103, 104, "kill|power-loss|none@n1"), wait(104, "recovery"),
        step(104, 105, "transfer|none@n1"), wait(105, "writes=10ops"),
    ]),
    // The old leader is down while its entries are replaced. It starts with them, and at once meets the new leader.
    Sequence(CONFLICT, &[
        step(0, 21, "partition:isolate@n1"), wait(0, "burst"), step(20, 22, "kill@n1"),
        wait(20, "new-leader"), wait(21, "writes=3ops|writes=20ops"), wait(22, "recovery"),
        step(22, 23, "transfer|none@n1"), wait(23, "writes=10ops"),
    ]),
    // The new log is shorter than the one that it replaces, and the node crashes before more is written.
    Sequence(CONFLICT, &[
        step(0, 103, "partition:clients@n2"), step(0, 103, "partition:clients@n3"), step(0, 101, "partition:isolate@n1"),
        wait(0, "burst=60ops"), wait(100, "new-leader"),
        step(100, 103, "partition:clients@n1"), step(100, 101, "snapshot|none@all"), wait(101, "recovery"),
        step(101, 102, "kill|power-loss@n1"), wait(102, "recovery"),
    ]),
    // The old leader returns two terms later, to a leader that guesses the end of its log.
    Sequence(CONFLICT, &[
        step(0, 2, "partition:isolate@n1"), wait(0, "burst"), wait(0, "new-leader"), wait(0, "writes=3ops"),
        step(0, 1, "kill|kill:gentle@leader"), wait(1, "writes=3ops"), wait(2, "recovery"),
        step(2, 3, "transfer|none@n1"), wait(3, "writes=10ops"),
    ]),
    // A slow disk widens the time between an answer and its sync. The second crash shows what the first recovery has not saved.
    Sequence(RESTART, &[
        step(0, 101, "slow-disk=40ms|none@all"), wait(100, "burst"), wait(100, "writes"),
        step(100, 101, "power-loss|power-loss|torn-write|kill@all"), wait(101, "writes"),
        step(101, 102, "power-loss|kill|none@all"), wait(102, "writes"),
    ]),
    // The nodes start from a snapshot and the entries after it.
    Sequence(RESTART, &[
        wait(0, "writes=60ops"),
        step(0, 1, "snapshot|none@all"), wait(1, "writes"),
        step(1, 2, "kill:gentle|kill|power-loss@all"), wait(2, "writes=3ops"),
        step(2, 3, "power-loss|kill@all"), wait(3, "writes"),
    ]),
    // Many servers take a snapshot at an orderly stop. The node then crashes with entries after it, and leads with what it has recovered.
    Sequence(RESTART, &[
        wait(0, "writes=20ops"),
        step(0, 1, "kill:gentle@n2"), wait(1, "recovery"), wait(1, "writes=20ops"),
        step(1, 2, "kill|power-loss@n2"), wait(2, "recovery"),
        step(2, 3, "transfer|none@n2"), wait(3, "writes=10ops"), wait(3, "burst"),
    ]),
    // n3 lacks commits, and is the first to campaign. The voter may have restarted, or have only a snapshot.
    Sequence(SHORT_LOG, &[
        step(0, 3, "partition:isolate@n3"), wait(0, "writes=10ops"),
        step(0, 4, "away@n1"), step(0, 1, "snapshot|none@n2"), step(1, 2, "kill|kill:gentle|kill:gentle|none@n2"), wait(3, "new-leader"),
        wait(3, "writes"),
    ]),
    // n3 has missed a whole term.
    Sequence(SHORT_LOG, &[
        step(0, 3, "away@n3"), wait(0, "writes"),
        step(0, 1, "kill|kill:gentle@n1"), wait(1, "writes=10ops"),
        step(1, 4, "partition:isolate@n2"), wait(3, "writes=10ops"),
    ]),
    // n1 and its successor each have entries that nobody else has. The third leader copies those of n1, and fails. Then the second returns.
    Sequence(FIGURE_8, &[
        step(0, 182, "delay=35ms|none@all"), step(0, 101, "partition:isolate@n1"), wait(0, "burst"), wait(100, "new-leader"),
        step(100, 181, "partition:isolate|partition:isolate|kill@leader"), wait(100, "burst"), wait(101, "new-leader"),
        step(180, 183, "away@leader"), wait(182, "new-leader"), wait(182, "writes"),
    ]),
    // The same with entries that a majority has stored, although their leader never heard of that.
    Sequence(FIGURE_8, &[
        step(0, 101, "partition@n2-n1"), step(0, 101, "partition:isolate@n3"), wait(0, "burst"),
        step(100, 102, "away@n1"), wait(101, "new-leader"),
        step(101, 103, "partition:isolate@leader"), wait(102, "new-leader"),
        step(102, 104, "partition:isolate@leader"), wait(103, "new-leader"), wait(103, "writes"),
    ]),
    // The change is in the log or in a snapshot, and is newer than the members with which the nodes were started.
    Sequence(MEMBERS_RESTART, &[
        step(0, 3, "membership@n3"), wait(0, "writes|writes=60ops"),
        step(0, 1, "snapshot|none@n1"), step(1, 2, "kill|power-loss@n1"), step(1, 2, "kill|power-loss@n2"), wait(2, "writes"),
        wait(3, "recovery"),
        step(3, 4, "kill|power-loss@all"), wait(4, "recovery"),
        step(4, 5, "away@n1"), wait(4, "writes=10ops"),
    ]),
    // Each crash takes the next crash point, so the follower needs many starts to get through.
    Sequence(BROKEN_CATCH_UP, &[
        step(0, 3, "kill@n3"), wait(0, MANY_WRITES),
        step(0, 1, "snapshot|none@all"), step(1, 2, "kill|none@n2"), step(1, 2, "kill|none@n1"), wait(2, "writes"),
        step(3, 4, "crash-point|crash-point:kill@n3"), wait(3, "writes=200ops"),
    ]),
    // The transfer is slow, and breaks off. The leader must begin it again.
    Sequence(BROKEN_CATCH_UP, &[
        step(0, 2, "kill|kill|kill|partition:isolate@n3"), wait(0, MANY_WRITES),
        step(0, 1, "snapshot|none@all"), step(2, 200, "slow-disk=80ms|delay:to=50ms@n3"),
        step(120, 300, "power-loss|kill|reset|partition:isolate@n3"),
    ]),
    // The follower is the leader's only help while it catches up. What it has not stored must not count. Then the leader fails.
    Sequence(BROKEN_CATCH_UP, &[
        step(0, 2, "kill|kill|partition:isolate@n3"), wait(0, MANY_WRITES), step(0, 1, "reset|reset|reset|none@n3"),
        step(0, 1, "snapshot|none@all"), step(1, 102, "partition:isolate@n2"), step(2, 102, "slow-disk=40ms|none@n3"),
        step(100, 103, "away@n1"), wait(102, "new-leader"), wait(102, "writes"),
    ]),
    // n1 leads again after its log was replaced, and is cut off at once. What it knew of its followers in the first term is wrong.
    Sequence(SECOND_TERM, &[
        step(0, 1, "partition:halves@n1"), wait(0, "burst"), wait(0, "new-leader"), wait(0, "writes"), wait(1, "recovery"),
        step(1, 2, "transfer@n1"), wait(1, "new-leader"),
        step(1, 3, "partition:halves|partition:isolate@n1"), wait(1, "burst"), wait(2, "new-leader"), wait(2, "writes=10ops"),
    ]),
    // n1 has open requests when it steps down, and wins the next election itself.
    Sequence(SECOND_TERM, &[
        step(0, 500, "partition:isolate@n2"), step(0, 501, "partition:isolate@n3"), wait(0, "burst"), wait(500, "writes=3ops"),
        step(500, 502, "away@n1"), wait(501, "new-leader"), wait(501, "writes"),
    ]),
    // n2 and n3 do not hear each other, so both ask n1. Nobody writes, so their logs are equally good.
    Sequence(RIVALS, &[
        step(0, 400, "partition:clients|none@all"), step(0, 900, "delay=35ms|none@all"), step(50, 900, "partition@n2-n3"),
        step(50, 900, "partition@n3-n2"), step(50, 51, "kill@n1"), wait(51, "new-leader"),
    ]),
    // Both followers sleep beyond their election timeouts, so they campaign at the same moment. Their requests cross on slow links.
    Sequence(SPLIT_VOTE, &[
        step(0, 652, "kill|partition:isolate@n1"), step(10, 550, "pause@n2"), step(10, 550, "pause@n3"), step(500, 650, "delay=70ms@all"),
        wait(651, "burst"), wait(651, "writes"),
    ]),
    // All nodes campaign alone, and then meet on slow links. Votes of earlier rounds arrive late.
    Sequence(RIVALS, &[step(0, 900, "delay=70ms|none@all"), step(0, 400, "partition:isolate@all"), wait(900, "writes")]),
    // n5 misses that n4 is replaced. Afterwards the majority needs both of them.
    Sequence(MEMBERS_MISSED, &[
        step(0, 3, "kill@n5"), step(0, 1, "membership@n4"), wait(0, "writes"), wait(1, "recovery"), wait(1, MANY_WRITES),
        step(1, 2, "snapshot|none@n1"), wait(2, "writes"), wait(3, "recovery"),
        step(3, 4, "kill|power-loss|none|none@n5"), step(3, 4, "kill|kill|none@n4"), wait(4, "recovery"),
        step(4, 5, "transfer|none@n5"), wait(5, "writes"),
        step(5, 6, "partition:isolate@n1"), step(5, 6, "partition:isolate@n2"), wait(5, "recovery"),
    ]),
    // n5 misses that n4 is removed. While nobody writes, the observer can compare the members.
    Sequence(MEMBERS_MISSED, &[
        step(0, 3, "kill@n5"), step(0, 1000, "membership@n4"), wait(0, MANY_WRITES),
        step(1, 2, "snapshot|none@n1"), wait(2, "writes"), wait(3, "recovery"),
        step(3, 4, "transfer|none@n5"), wait(4, "writes"),
        step(4, 1000, "partition:clients|none@all"),
    ]),
    // Answers to the leader are under way while it is replaced. They must confirm no later read, and commit no later entry.
    Sequence(LATE_MESSAGES, &[
        step(0, 300, "delay:to=60ms|delay:to=250ms@n1"), step(60, 61, "pause@n1"), wait(60, "new-leader"), wait(60, "writes=10ops"),
        step(60, 300, "partition:isolate|none@n1"), wait(61, "burst"),
    ]),
    // One follower gets everything late, across an election. Its clients must still see the latest writes.
    Sequence(LATE_MESSAGES, &[
        step(0, 301, "delay:to=250ms|delay:from=250ms|hold:overtaken@n3"), wait(100, "burst"), wait(200, "burst"),
        step(300, 302, "away@n1"), wait(301, "new-leader"), wait(301, "writes"),
    ]),
    // The operator repeats the command, and the leader fails before it is done. It must serve when it leads again.
    Sequence(TRANSFER, &[
        step(0, 301, "partition:isolate|pause@n3"), wait(0, "writes=3ops"),
        step(0, 1, "transfer@n3"), step(150, 151, "transfer|none@n3"), step(300, 302, "partition:isolate|pause@n1"),
        wait(301, "new-leader"), wait(302, "recovery"),
        step(302, 303, "transfer@n1"), wait(303, "writes"),
    ]),
    // The target lacks commits, and returns just after the command.
    Sequence(TRANSFER, &[
        step(0, 10, "partition:isolate|pause@n3"), wait(0, "writes=20ops"),
        step(0, 100, "slow-disk=40ms|none@n3"), step(0, 1, "transfer@n3"), wait(100, "writes"),
    ]),
    // The target is up to date at the command, but acts only when the leader has given up and committed more.
    Sequence(TRANSFER, &[
        step(0, 150, "partition:clients@all"), wait(10, "recovery"),
        step(20, 151, "slow-disk=200ms|slow-disk=200ms|delay:to=200ms@n3"), step(20, 21, "transfer@n3"), step(40, 152, "pause@n3"),
        wait(150, "writes=10ops"), wait(250, "writes=10ops"),
    ]),
    // The target fails with the command. The leader must give up, and accept writes again.
    Sequence(TRANSFER, &[step(0, 2, "partition:isolate|pause@n3"), step(0, 1, "transfer@n3"), wait(1, "writes=10ops")]),
    // The number of voters is even, and the removed node still runs. Half of the voters are no majority.
    Sequence(MEMBERS_CHANGE, &[
        step(0, 702, "membership@n3"), wait(0, "writes"),
        step(0, 700, "partition:isolate@n2"), wait(701, "writes"),
    ]),
    // The leader fails when only some nodes know of the change, and again while the member joins.
    Sequence(MEMBERS_CHANGE, &[
        step(0, 60, "delay=20ms|none@all"), step(0, 400, "membership@n3"), step(50, 300, "away@n1"), wait(300, "writes"),
        step(450, 700, "partition:isolate|pause|none@leader"),
    ]),
    // The follower campaigns in vain, and still gets reads. Then the leader needs it.
    Sequence(PARTIAL, &[
        step(0, 600, "partition@n1-n3"), step(0, 600, "partition|none@n3-n1"), wait(0, "writes=10ops"), wait(0, "burst"),
        step(600, 601, "away@n2"), wait(600, "writes=10ops"),
    ]),
    // A node crashes between two operations on its disk, and later leads with what it has recovered.
    Sequence(DISK_FAILS, &[
        step(0, 1, "crash-point|crash-point:kill@n2"), wait(0, "writes=100ops"), wait(1, "recovery"),
        step(1, 2, "transfer|none@n2"), wait(2, "writes=10ops"),
    ]),
    // Two of five nodes have the latest entries. The other three go on without them, so nobody may have committed those.
    Sequence(MINORITY, &[
        step(0, 51, "partition:isolate@n3"), step(0, 51, "partition:isolate@n4"), step(0, 51, "partition:isolate@n5"), wait(0, "burst"),
        step(50, 52, "partition:isolate@n1"), step(50, 52, "partition:isolate@n2"), wait(51, "new-leader"), wait(51, "writes=10ops"),
    ]),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_are_in_order_and_each_fault_has_a_length() {
        for Sequence(situation, steps) in SEQUENCES {
            assert!(steps.is_sorted_by_key(|step| step.0), "{}", situation.name);
            assert!(
                steps.iter().all(|step| (step.0 < step.1) == (step.3 != Wait::Fact)),
                "{}",
                situation.name
            );
        }
    }
}
