//! The sequences with fixed times, in milliseconds. Their length is known beforehand, so a long run can fill its time limit with them.

use super::{Step, Wait, step};
use crate::fault::steering::{
    BROKEN_CATCH_UP, CONFLICT, DISK_FAILS, FAR_BEHIND, FIGURE_8, LATE_MESSAGES, MEMBERS_CHANGE,
    NEW_LEADER_WAITS, OLD_LEADER, OLD_LOG, PARTIAL, RESTART, RIVALS, SHORT_LOG, Situation, TRANSFER,
    UNSYNCED,
};
use crate::trigger::RaftEvent;

/// Their order decides what a seed means.
#[rustfmt::skip]
pub(in crate::schedule) const FIXED: &[(Situation, &[Step])] = &[
    // Each new leader is cut off. The logs in these elections conflict in many ways (paper, Figures 7 and 8).
    (FIGURE_8, &[step(0, 2000, "partition:moving@leader")]),
    // An old leader returns, with and without followers. Others hear only a part of the cluster.
    (OLD_LEADER, &[step(0, 500, "pause@leader")]),
    (OLD_LEADER, &[step(0, 700, "partition:halves@leader")]),
    (OLD_LEADER, &[step(0, 700, "partition:one-way@leader")]),
    (CONFLICT, &[step(0, 1500, "partition:isolate@leader")]),
    // A follower is alone for several election timeouts, and returns to a healthy leader.
    (PARTIAL, &[step(0, 1000, "partition:isolate@follower")]),
    // A follower hears nobody, and asks the others for votes again and again: while they have a leader, and when that one fails.
    (PARTIAL, &[
        step(0, 1300, "loss:to=100%@follower"), step(1000, 1300, "kill@leader"), Step(1100, 1110, "pause@follower", Wait::Recovery),
    ]),
    // The smallest majority has an old leader with a longer log that conflicts, and nobody writes.
    (OLD_LOG, &[
        step(0, 700, "partition:isolate@leader"), step(80, 900, "partition:clients@all"), step(650, 900, "kill@leader"),
        step(651, 900, "kill@follower"), Step(800, 810, "pause@follower", Wait::Recovery),
    ]),
    // The leader fails while a follower lacks entries.
    (SHORT_LOG, &[step(0, 400, "partition:isolate@follower"), step(380, 800, "kill@leader")]),
    (PARTIAL, &[step(0, 600, "partition:bridge@follower")]),
    // The same while nobody writes, so that the log of each node is good enough for an election.
    (RIVALS, &[step(0, 1300, "partition:clients@all"), step(50, 1300, "partition:bridge@follower")]),
    // All nodes start with what they have on disk.
    (RESTART, &[step(0, 150, "power-loss@all")]),
    // The same after the smallest majority has committed entries, and the disk of its leader was slow.
    (UNSYNCED, &[
        step(0, 500, "kill@follower"), step(1, 500, "kill@follower"), step(100, 480, "slow-disk=400ms@leader"),
        step(450, 500, "power-loss@all"),
    ]),
    // All nodes start again while nobody writes, so no later write has synced the last one. The last step only holds the clients back until the cluster has recovered.
    (RESTART, &[
        step(0, 400, "partition:clients@all"), step(100, 200, "power-loss@all"), Step(300, 310, "pause@follower", Wait::Recovery),
    ]),
    // The smallest majority of five nodes must elect a leader and serve.
    (TRANSFER, &[step(0, 400, "pause@follower"), step(0, 400, "kill@leader"), Step(10, 20, "transfer@follower", Wait::Recovery)]),
    // A transfer of the leadership fails, or goes to a node that must catch up first.
    (TRANSFER, &[step(0, 700, "partition:isolate@follower"), step(50, 60, "transfer@follower")]),
    (TRANSFER, &[step(0, 250, "partition:isolate@follower"), step(200, 210, "transfer@follower")]),
    // One follower fails again and again under the same leader. What the leader knows about it must not get worse each time.
    (BROKEN_CATCH_UP, &[
        step(0, 300, "kill@follower"), Step(310, 610, "kill@follower", Wait::Recovery), Step(620, 920, "kill@follower", Wait::Recovery),
        Step(930, 1230, "kill@follower", Wait::Recovery),
    ]),
    // A follower needs a snapshot. It fails while it receives it, or just after that.
    (BROKEN_CATCH_UP, &[step(0, 600, "kill@follower"), Step(599, 650, "kill@one", Wait::Event(RaftEvent::SnapshotArriving))]),
    (BROKEN_CATCH_UP, &[
        step(0, 600, "kill@follower"), Step(599, 700, "power-loss@one", Wait::Event(RaftEvent::SnapshotInstalled)),
    ]),
    // The transfer stops for so long that the leader makes the next snapshot.
    (BROKEN_CATCH_UP, &[step(0, 600, "kill@follower"), Step(599, 1100, "pause@one", Wait::Event(RaftEvent::SnapshotArriving))]),
    // The power fails in the middle of writes.
    (DISK_FAILS, &[step(0, 1000, "crash-point:torn-write@minority")]),
    // A new leader needs long to commit its first entry.
    (NEW_LEADER_WAITS, &[step(0, 900, "slow-disk=40ms@all"), step(150, 900, "kill@leader")]),
    // A follower fails at the rare operations of its start and of catching up.
    (BROKEN_CATCH_UP, &[step(0, 400, "kill@follower"), step(410, 1200, "crash-point:start@follower")]),
    // Old messages of a leader arrive after its newer ones, or after those of the next leader.
    (LATE_MESSAGES, &[step(0, 600, "hold:overtaken@leader")]),
    (LATE_MESSAGES, &[step(0, 700, "hold:election@leader"), step(50, 600, "pause@leader")]),
    // A follower catches up on a slow disk.
    (FAR_BEHIND, &[step(0, 500, "partition:isolate@follower"), step(450, 1000, "slow-disk=80ms@follower")]),
    // It catches up while nobody writes, from the log or from a snapshot that has all entries.
    (FAR_BEHIND, &[
        step(0, 500, "partition:isolate@follower"), step(300, 700, "partition:clients@all"),
        Step(600, 610, "pause@follower", Wait::Recovery),
    ]),
    (FAR_BEHIND, &[
        step(0, 600, "kill@follower"), step(300, 800, "partition:clients@all"), step(400, 410, "snapshot@leader"),
        Step(700, 710, "pause@follower", Wait::Recovery),
    ]),
    // A leader that is cut off begins a membership change. The next leader replaces that entry.
    (MEMBERS_CHANGE, &[step(0, 400, "partition:isolate@leader"), step(10, 600, "membership@follower")]),
    // The new members have no majority, so the next leader inherits the joint configuration.
    (MEMBERS_CHANGE, &[step(0, 600, "kill@follower"), step(1, 600, "kill@follower"), step(30, 1000, "membership@follower")]),
    // A member is removed and does not know of that. The leader fails while the member joins again.
    (MEMBERS_CHANGE, &[
        step(0, 400, "partition:isolate@follower"), step(50, 1000, "membership@follower"),
        Step(999, 1300, "kill@one", Wait::Event(RaftEvent::ConfigurationChanged)),
    ]),
    (MEMBERS_CHANGE, &[step(0, 500, "membership@leader")]),
    (MEMBERS_CHANGE, &[step(0, 300, "partition:isolate@follower"), step(50, 1200, "membership@follower")]),
    // A new member does not answer. The leader must give up after ten election timeouts (dissertation, 4.2.1).
    (MEMBERS_CHANGE, &[step(0, 200, "membership@follower"), step(100, 4200, "partition:isolate@follower")]),
    // A disk fails for a moment.
    (DISK_FAILS, &[step(0, 400, "io-error@follower")]),
    (DISK_FAILS, &[step(0, 400, "io-error@leader")]),
    (DISK_FAILS, &[step(0, 500, "disk-full@follower")]),
    (DISK_FAILS, &[step(0, 500, "disk-full@leader")]),
];
