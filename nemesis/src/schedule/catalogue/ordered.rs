//! The sequences that wait for facts. Each says what happens in which order, and has a time only where that time matters.
//!
//! `script` explains the words. For example, `brief("pause@n1"), wait("new-leader"), THEN, wait("writes")` pauses the leader until
//! there is another one, lets it go on, and waits for a write.

use super::script::{Compact, HEAL_ALL, Line, THEN, at_ms, brief, compact, heal, miss, start, wait};
use crate::fault::steering::{
    BROKEN_CATCH_UP, CONFLICT, DISK_FAILS, FAR_BEHIND, FIGURE_8, FRESH_VOTE, FROM_SNAPSHOT, LAST_REPLICA,
    LATE_MESSAGES, MEMBERS_CHANGE, MEMBERS_MISSED, MEMBERS_RESTART, MINORITY, MOVE, NEW_LEADER_WAITS,
    NEW_LOG_FILE, NO_CONTROLLERS, OLD_LEADER, OLD_LOG, PARTIAL, RESTART, RIVALS, SECOND_TERM, SHORT_LOG,
    SPLIT_VOTE, Situation, TRANSFER, TWO_GROUPS, UNSYNCED,
};

/// Enough for a snapshot under the small thresholds that tests use. Many servers keep some entries behind a snapshot, and need more.
const MANY_WRITES: Line = miss("writes=160ops");
const COMPACT_WITHOUT_N3: Line =
    compact(&Compact { reset: "reset|else@n3", restarts: &["kill:gentle|else@n2", "kill:gentle|else@n1"] });
const COMPACT_WITHOUT_N1: Line =
    compact(&Compact { reset: "reset|else@n1", restarts: &["kill:gentle|else@n2", "kill:gentle|else@n3"] });
/// n4 is removed, or has just joined with a snapshot.
const COMPACT_WITHOUT_N5: Line = compact(&Compact {
    reset: "reset|else@n5",
    restarts: &["kill:gentle|else@n3", "kill:gentle|else@n2", "kill:gentle|else@n1"],
});

/// Their order decides what a seed means.
#[rustfmt::skip]
pub(super) const ORDERED: &[(Situation, &[Line])] = &[
    // The leader collects entries alone. Its successor commits only a few, and fails. If the longer log wins, those are lost.
    (OLD_LOG, &[
        start("partition:clients|none@n2"), start("partition:clients|none@n3"), start("partition:isolate@n1"), wait("write-burst=80ops"),
        at_ms(100), wait("new-leader"), THEN, heal("n2"), heal("n3"), wait("writes=3ops"), start("partition:isolate|kill@leader"),
        THEN, heal("n1"), wait("new-leader"), wait("burst"), wait("writes"), THEN, HEAL_ALL,
    ]),
    // The same while clients reach only the old leader, so that its log is surely the longest.
    (OLD_LOG, &[
        start("partition:clients@n2"), start("partition:clients@n3"), start("partition:isolate@n1"), wait("write-burst"),
        at_ms(100), wait("new-leader"), at_ms(150), start("partition:isolate|kill@leader"), THEN, heal("n1"), wait("new-leader"),
        THEN, HEAL_ALL,
    ]),
    // The same, but the old leader has outlived its followers, and all restart. It has had more time to collect entries.
    (OLD_LOG, &[
        start("kill@n2"), start("kill@n3"), wait("write-burst=60ops"), at_ms(20), start("kill@n1"), start("partition:clients|none@all"),
        THEN, heal("n2"), heal("n3"), wait("new-leader"), at_ms(40), start("partition:isolate|kill@leader"),
        THEN, THEN, heal("n1"), wait("new-leader"), THEN, heal("partition:clients"), wait("burst"), wait("writes"), THEN, HEAL_ALL,
    ]),
    // The voter has restarted, so it knows the term of its last entry only from its disk.
    (OLD_LOG, &[
        start("partition:isolate@n1"), wait("write-burst=80ops"), wait("new-leader"), wait("writes"), brief("snapshot|none@all"),
        THEN, start("partition:isolate@leader"), THEN, brief("kill|kill:gentle@all"), THEN, heal("n1"), wait("new-leader"), wait("burst"),
        wait("writes"), THEN, HEAL_ALL,
    ]),
    // Only n1 and n2 have the latest writes. n2 crashes, and must then hand them on without n1.
    (UNSYNCED, &[
        start("partition:isolate@n3"), wait("writes"), start("slow-disk=80ms|slow-disk=200ms|none@n2"),
        at_ms(150), wait("write-burst=15ops"), wait("writes"), start("power-loss|power-loss|torn-write|kill@n2"), start("away@n1"),
        THEN, THEN, heal("slow-disk"), heal("n2"), THEN, heal("n3"), wait("new-leader"), wait("burst"), wait("writes"), THEN, HEAL_ALL,
    ]),
    // The same for the leader, which may count its own entries before they are on its disk.
    (UNSYNCED, &[
        start("partition:isolate@n3"), wait("writes"), start("slow-disk=60ms|slow-disk=60ms|none@n1"),
        at_ms(150), wait("write-burst=15ops"), wait("writes"), start("power-loss|power-loss|torn-write|kill@n1"), start("away@n2"),
        THEN, THEN, heal("slow-disk"), heal("n1"), THEN, heal("n3"), wait("writes=3ops"), THEN, HEAL_ALL,
    ]),
    // The leader wakes up after its successor has committed, and hears nobody. Its timers have stood still.
    (OLD_LEADER, &[
        brief("pause@n1"), wait("new-leader"), wait("writes=10ops"), start("partition:isolate|partition:isolate|none@n1"), wait("burst"),
        THEN, wait("burst"), at_ms(200), HEAL_ALL,
    ]),
    // The leader is alone, or has the largest minority on its side.
    (OLD_LEADER, &[
        start("partition:halves|partition:isolate@n1"), wait("burst"), wait("new-leader"), wait("writes=10ops"), wait("burst"),
        at_ms(150), HEAL_ALL,
    ]),
    // The leader hands over, and does not hear of the result. A lease must end with the transfer.
    (OLD_LEADER, &[
        wait("writes"), start("partition@n2-n1"), start("partition@n3-n1"), brief("transfer@n2"), THEN,
        at_ms(60), start("partition:isolate@n1"),
        THEN, heal("n2-n1"), heal("n3-n1"), wait("new-leader"), wait("writes=10ops"), wait("burst"), at_ms(200), HEAL_ALL,
    ]),
    // The follower restarts from what it got, and leads with it.
    (FAR_BEHIND, &[
        start("away@n3"), MANY_WRITES, start("partition:clients|none@all"), THEN, COMPACT_WITHOUT_N3,
        heal("n3"), wait("recovery"), brief("kill|power-loss|none@n3"),
        THEN, wait("recovery"), brief("transfer|else@n3"), THEN, HEAL_ALL, wait("writes=10ops"),
    ]),
    // The follower keeps its clients. It falls behind twice, because the first catch-up may leave wrong state at the leader.
    (FAR_BEHIND, &[
        start("partition:isolate|partition:isolate|kill@n3"), MANY_WRITES, COMPACT_WITHOUT_N3, heal("n3"), wait("recovery"), wait("burst"),
        brief("kill|power-loss|partition:isolate@n3"), wait("writes=60ops"),
        THEN, wait("recovery"), brief("transfer|else@n3"), THEN, wait("writes=10ops"),
    ]),
    // Nobody writes after the snapshot, so no later entry syncs or repairs what it has left. Then the follower's vote decides.
    (FAR_BEHIND, &[
        start("kill|kill|partition:isolate@n3"), MANY_WRITES, start("partition:clients@all"), THEN, COMPACT_WITHOUT_N3,
        heal("n3"), wait("recovery"), at_ms(40), brief("kill|power-loss@n3"), THEN, start("away@leader"),
        THEN, wait("new-leader"), THEN, heal("partition:clients"), wait("burst"), wait("writes"), THEN, HEAL_ALL,
    ]),
    // The snapshot goes to an old leader. Its log may be longer than the snapshot, and none of its latest entries is committed.
    (FAR_BEHIND, &[
        start("partition:isolate@n1"), wait("write-burst=60ops"), wait("new-leader"), miss("writes=3ops|writes=10ops"),
        start("partition:clients|else@all"), THEN, COMPACT_WITHOUT_N1, heal("n1"), wait("recovery"), brief("kill|power-loss|none|none@n1"),
        THEN, wait("recovery"), brief("transfer|else@n1"), THEN, HEAL_ALL, wait("writes=10ops"),
    ]),
    // n3 is behind, so it elects n2. It crashes before it has an entry of n2. Then n1 asks for its vote in the same term.
    (FRESH_VOTE, &[
        start("partition@n1-n3"), wait("writes=3ops"), start("delay=35ms|none@all"),
        THEN, start("partition:isolate|partition:isolate|kill@n1"),
        THEN, heal("n1-n3"), wait("new-leader"), brief("power-loss|power-loss|kill@n3"), start("partition:isolate@n2"),
        THEN, heal("delay"), heal("n1"), wait("new-leader"), wait("burst"), wait("writes"), THEN, HEAL_ALL,
    ]),
    // All nodes crash just after an election. None may return to an earlier term.
    (FRESH_VOTE, &[
        start("delay=35ms|slow-disk=35ms|none@all"), start("partition:isolate@n1"), wait("new-leader"),
        brief("power-loss|power-loss|kill@all"), THEN, THEN, HEAL_ALL, wait("writes"),
    ]),
    // The voter restarts, and hears only the old leader. If it has lost its term, it helps that leader to commit.
    (FRESH_VOTE, &[
        start("partition@n1-n3"), wait("writes=3ops"), THEN, start("pause@n1"),
        THEN, heal("n1-n3"), wait("new-leader"), brief("power-loss|kill@n3"), start("partition:isolate@n2"), THEN,
        at_ms(100), heal("n1"), wait("writes=3ops"), THEN, HEAL_ALL,
    ]),
    // The followers do not know the latest commit yet, and the first commit of the new leader is slow. Reads must wait for it.
    (NEW_LEADER_WAITS, &[
        start("delay=35ms|delay=35ms|slow-disk=35ms@all"),
        at_ms(100), wait("burst"), wait("writes"), start("kill|power-loss|partition:isolate@n1"),
        THEN, wait("new-leader"), wait("burst"), wait("writes"), THEN, HEAL_ALL,
    ]),
    // The same after transfers, which leave the new leader no time to apply its log.
    (NEW_LEADER_WAITS, &[
        start("delay=15ms|none@all"), start("slow-disk=20ms@all"), at_ms(100), wait("burst"), brief("transfer@n2"),
        THEN, wait("new-leader"), wait("burst"), wait("writes"), brief("transfer@n3"),
        THEN, wait("new-leader"), wait("burst"), wait("writes"), THEN, HEAL_ALL,
    ]),
    // A restart has reset the commit index of all nodes.
    (NEW_LEADER_WAITS, &[
        start("delay=35ms|slow-disk=35ms@all"), wait("writes"), brief("kill|power-loss@all"),
        THEN, wait("new-leader"), wait("burst"), wait("writes"), THEN, HEAL_ALL,
    ]),
    // The only follower of the new leader must catch up first. Its answers confirm the leader long before they commit an entry.
    (NEW_LEADER_WAITS, &[
        start("partition:isolate|kill@n3"), wait("writes=20ops"), brief("reset|else@n3"), start("slow-disk=40ms|none@n3"),
        start("delay=35ms|else@all"), THEN, wait("write-burst=15ops"), wait("writes=3ops"), start("partition:isolate|partition:isolate|kill@n1"),
        THEN, heal("n3"), wait("new-leader"), wait("burst=60ops"), wait("writes"), THEN, HEAL_ALL,
    ]),
    // The replaced entries must not be applied, and must not return at a restart or when the node leads again.
    (CONFLICT, &[
        brief("partition:isolate|partition:halves@n1"), wait("write-burst|write-burst=80ops"), wait("new-leader"), wait("writes=3ops"),
        THEN, wait("recovery"), brief("kill|power-loss|none@n1"), THEN, wait("recovery"), brief("transfer|else@n1"),
        THEN, wait("writes=10ops"),
    ]),
    // It crashes as soon as the first new entries are committed, before its state machine has saved them.
    (CONFLICT, &[
        brief("partition:isolate@n1"), wait("write-burst=60ops"), wait("new-leader"), wait("writes"),
        THEN, wait("truncation"), wait("writes|writes=3ops"), brief("kill|power-loss@n1"),
        THEN, wait("recovery"), brief("transfer|else@n1"), THEN, wait("writes=10ops"),
    ]),
    // The old leader restarts with its uncommitted entries.
    (CONFLICT, &[
        start("partition:isolate@n1"), wait("write-burst|write-burst=80ops"), at_ms(100), brief("kill|kill|kill:gentle@n1"),
        THEN, wait("new-leader"), wait("writes=3ops|writes=20ops"), THEN, heal("n1"), wait("recovery"), brief("kill|power-loss|none@n1"),
        THEN, wait("recovery"), brief("transfer|else@n1"), THEN, wait("writes=10ops"),
    ]),
    // The old leader is down while its entries are replaced. It starts with them, and at once meets the new leader.
    (CONFLICT, &[
        start("partition:isolate@n1"), wait("write-burst"), at_ms(20), start("kill@n1"), wait("new-leader"),
        THEN, heal("partition"), wait("writes=3ops|writes=20ops"), THEN, heal("n1"), wait("recovery"), brief("transfer|else@n1"),
        THEN, wait("writes=10ops"),
    ]),
    // The new log is shorter than the one that it replaces, and the node crashes before more is written.
    (CONFLICT, &[
        start("partition:clients@n2"), start("partition:clients@n3"), start("partition:isolate@n1"), wait("write-burst"),
        at_ms(100), wait("new-leader"), start("partition:clients@n1"), brief("snapshot|none@all"),
        THEN, heal("partition:isolate"), wait("recovery"), brief("kill|power-loss@n1"), THEN, wait("recovery"), THEN, HEAL_ALL,
    ]),
    // The old leader returns two terms later, to a leader that guesses the end of its log.
    (CONFLICT, &[
        start("partition:isolate@n1"), wait("write-burst"), wait("new-leader"), wait("writes=3ops"), brief("kill|kill:gentle@leader"),
        THEN, wait("writes=3ops"), THEN, heal("n1"), wait("recovery"), brief("transfer|else@n1"), THEN, wait("writes=10ops"),
    ]),
    // A slow disk widens the time between an answer and its sync. The second crash shows what the first recovery has not saved.
    (RESTART, &[
        start("slow-disk=40ms|none@all"), at_ms(100), wait("burst"), wait("writes"), brief("power-loss|power-loss|torn-write|kill@all"),
        THEN, heal("slow-disk"), wait("writes"), brief("power-loss|kill|none@all"), THEN, wait("writes"),
    ]),
    // The nodes start from a snapshot and the entries after it.
    (FROM_SNAPSHOT, &[
        wait("writes=60ops"), brief("snapshot|else@all"), THEN, wait("writes"), brief("kill:gentle|kill|power-loss@all"),
        THEN, wait("writes=3ops"), brief("power-loss|kill@all"), THEN, wait("writes"),
    ]),
    // The node takes a snapshot, perhaps at its orderly stop. It then crashes with entries after it, and leads with what it has recovered.
    (FROM_SNAPSHOT, &[
        wait("writes=60ops"), brief("snapshot|else@n2"), THEN, brief("kill:gentle@n2"), THEN, wait("recovery"), wait("writes=10ops"),
        brief("kill|power-loss@n2"), THEN, wait("recovery"), brief("transfer|else@n2"), THEN, wait("writes=10ops"), wait("burst"),
    ]),
    // Each node has led, and has taken a snapshot. Then all lose what only the dropped entries could have brought back.
    (FROM_SNAPSHOT, &[
        wait("writes=60ops"), brief("transfer|else@n2"), THEN, wait("writes=3ops"), brief("transfer|else@n3"), THEN, wait("writes=3ops"),
        brief("snapshot|else@all"), THEN, brief("power-loss|power-loss|power-loss|kill@all"), THEN, wait("writes"), wait("burst"),
    ]),
    // n3 lacks commits, and is the first to campaign. The voter may have restarted, or have only a snapshot.
    (SHORT_LOG, &[
        start("partition:isolate@n3"), wait("writes=10ops"), start("away@n1"), brief("snapshot|none@n2"),
        THEN, brief("kill|kill:gentle|kill:gentle|none@n2"), THEN, THEN, heal("n3"), wait("new-leader"), wait("burst"), wait("writes"),
        THEN, HEAL_ALL,
    ]),
    // n3 has missed a whole term.
    (SHORT_LOG, &[
        start("away@n3"), wait("writes"), brief("kill|kill:gentle@n1"), THEN, wait("writes=10ops"), start("partition:isolate@n2"),
        THEN, THEN, heal("n3"), wait("writes=10ops"), THEN, HEAL_ALL,
    ]),
    // n1 and its successor each have entries that nobody else has. The third leader copies those of n1, and fails. Then the second returns.
    (FIGURE_8, &[
        start("delay=35ms|none@all"), start("partition:isolate@n1"), wait("write-burst=15ops"),
        at_ms(100), wait("new-leader"), start("partition:isolate|partition:isolate|kill@leader"), wait("write-burst=15ops"),
        THEN, heal("n1"), wait("new-leader"), at_ms(180), start("away@leader"), THEN, heal("partition"),
        THEN, heal("delay"), wait("new-leader"), wait("burst"), wait("writes"), THEN, HEAL_ALL,
    ]),
    // The same with entries that a majority has stored, although their leader never heard of that.
    (FIGURE_8, &[
        start("partition@n2-n1"), start("partition:isolate@n3"), wait("write-burst=15ops"), at_ms(100), start("away@n1"),
        THEN, heal("n2-n1"), heal("n3"), wait("new-leader"), start("partition:isolate@leader"),
        THEN, heal("n1"), wait("new-leader"), start("partition:isolate@leader"), THEN, heal("leader"), wait("new-leader"), wait("burst"),
        wait("writes"), THEN, HEAL_ALL,
    ]),
    // The change is in the log or in a snapshot, and is newer than the members with which the nodes were started.
    (MEMBERS_RESTART, &[
        start("membership@n3"), wait("writes|writes=60ops"), brief("snapshot|none@n1"),
        THEN, brief("kill|power-loss@n1"), brief("kill|power-loss@n2"), THEN, wait("writes"),
        THEN, heal("n3"), wait("recovery"), brief("kill|power-loss@all"), THEN, wait("recovery"), brief("away@n1"), wait("writes=10ops"),
        THEN,
    ]),
    // The follower crashes between two operations on its disk, again and again, while it saves and applies the snapshot.
    (BROKEN_CATCH_UP, &[
        start("partition:isolate|partition:isolate|kill@n3"), MANY_WRITES, COMPACT_WITHOUT_N3,
        start("crash-point|crash-point:kill@n3"), THEN, heal("n3"), wait("snapshot"), at_ms(300), HEAL_ALL,
    ]),
    // Its disk is slow, so it gets requests while it installs the snapshot. It crashes sooner or later in that time.
    (BROKEN_CATCH_UP, &[
        start("partition:isolate|partition:isolate|kill@n3"), MANY_WRITES, COMPACT_WITHOUT_N3,
        heal("n3"), start("slow-disk=30ms|slow-disk=80ms@n3"), wait("snapshot"), wait("burst=60ops"), wait("writes|writes=10ops|writes=18ops"),
        brief("kill|kill|power-loss|torn-write@n3"), THEN, HEAL_ALL,
    ]),
    // The leader or the membership changes in that time.
    (BROKEN_CATCH_UP, &[
        start("kill|partition:isolate@n3"), MANY_WRITES, COMPACT_WITHOUT_N3,
        heal("n3"), start("slow-disk=80ms|else@n3"), wait("snapshot"), start("kill|partition:isolate|membership@leader"),
        at_ms(150), heal("slow-disk"), wait("writes"), THEN, HEAL_ALL,
    ]),
    // The transfer is slow, and breaks off. The leader must begin it again.
    (BROKEN_CATCH_UP, &[
        start("kill|kill|kill|partition:isolate@n3"), MANY_WRITES, COMPACT_WITHOUT_N3,
        heal("n3"), start("slow-disk=80ms|delay:to=50ms@n3"), at_ms(120), start("power-loss|kill|reset|partition:isolate@n3"),
        at_ms(200), heal("slow-disk"), at_ms(300), HEAL_ALL,
    ]),
    // The follower is the leader's only help while it catches up. What it has not stored must not count. Then the leader fails.
    (BROKEN_CATCH_UP, &[
        start("kill|kill|partition:isolate@n3"), MANY_WRITES, COMPACT_WITHOUT_N3, brief("transfer|else@n1"),
        THEN, wait("writes"), start("partition:isolate@n2"),
        THEN, heal("n3"), start("slow-disk=40ms|none@n3"), at_ms(100), start("away@n1"),
        THEN, THEN, heal("n2"), heal("n3"), wait("new-leader"), wait("burst"), wait("writes"), THEN, HEAL_ALL,
    ]),
    // n1 leads again after its log was replaced, and is cut off at once. What it knew of its followers in the first term is wrong.
    (SECOND_TERM, &[
        brief("partition:halves@n1"), wait("burst"), wait("new-leader"), wait("writes"),
        THEN, wait("recovery"), brief("transfer@n1"), wait("new-leader"), start("partition:halves|partition:isolate@n1"), wait("burst"),
        THEN, wait("new-leader"), wait("writes=10ops"), THEN, HEAL_ALL,
    ]),
    // n1 has open requests when it steps down, and wins the next election itself.
    (SECOND_TERM, &[
        start("partition:isolate@n2"), start("partition:isolate@n3"), wait("burst"),
        at_ms(500), heal("n2"), wait("writes=3ops"), start("away@n1"), THEN, heal("n3"), wait("new-leader"), wait("writes"), THEN, HEAL_ALL,
    ]),
    // n2 and n3 do not hear each other, so both ask n1. Nobody writes, so their logs are equally good.
    (RIVALS, &[
        start("partition:clients|none@all"), start("delay=35ms|none@all"),
        at_ms(50), start("partition@n2-n3"), start("partition@n3-n2"), brief("kill@n1"), THEN, wait("new-leader"),
        at_ms(400), heal("partition:clients"), at_ms(900), HEAL_ALL,
    ]),
    // Both followers sleep beyond their election timeouts, so they campaign at the same moment. Their requests cross on slow links.
    (SPLIT_VOTE, &[
        start("kill|partition:isolate@n1"), at_ms(10), start("pause@n2"), start("pause@n3"), at_ms(500), start("delay=70ms@all"),
        at_ms(550), heal("n2"), heal("n3"), at_ms(650), heal("delay"), THEN, wait("burst"), wait("writes"), THEN, HEAL_ALL,
    ]),
    // All nodes campaign alone, and then meet on slow links. Votes of earlier rounds arrive late.
    (RIVALS, &[
        start("delay=70ms|none@all"), start("partition:isolate@all"), at_ms(400), heal("partition"), at_ms(900), HEAL_ALL, wait("writes"),
    ]),
    // n5 misses that n4 is replaced. Afterwards the majority needs both of them.
    (MEMBERS_MISSED, &[
        start("kill@n5"), brief("membership@n4"), wait("writes"), THEN, wait("recovery"), MANY_WRITES, COMPACT_WITHOUT_N5,
        heal("n5"), wait("recovery"), brief("kill|power-loss|none|none@n5"), brief("kill|kill|none@n4"),
        THEN, wait("recovery"), brief("transfer|else@n5"),
        THEN, wait("writes"), brief("partition:isolate@n1"), brief("partition:isolate@n2"), wait("recovery"), THEN,
    ]),
    // n5 misses that n4 is removed. While nobody writes, the observer can compare the members.
    (MEMBERS_MISSED, &[
        start("kill@n5"), start("membership@n4"), MANY_WRITES, COMPACT_WITHOUT_N5,
        heal("n5"), wait("recovery"), brief("transfer|else@n5"), THEN, wait("writes"), start("partition:clients|else@all"),
        at_ms(1000), HEAL_ALL,
    ]),
    // Answers to the leader are under way while it is replaced. They must confirm no later read, and commit no later entry.
    (LATE_MESSAGES, &[
        start("delay:to=60ms|delay:to=250ms@n1"),
        at_ms(60), brief("pause@n1"), wait("new-leader"), wait("writes=10ops"), start("partition:isolate|none@n1"), THEN, wait("burst"),
        at_ms(300), HEAL_ALL,
    ]),
    // One follower gets everything late, across an election. Its clients must still see the latest writes.
    (LATE_MESSAGES, &[
        start("delay:to=250ms|delay:from=250ms|hold:overtaken@n3"), at_ms(100), wait("burst"), at_ms(200), wait("burst"),
        at_ms(300), start("away@n1"), THEN, heal("n3"), wait("new-leader"), wait("writes"), THEN, HEAL_ALL,
    ]),
    // The operator repeats the command, and the leader fails before it is done. It must serve when it leads again.
    (TRANSFER, &[
        start("partition:isolate|pause@n3"), wait("writes=3ops"), brief("transfer@n3"), THEN, at_ms(150), brief("transfer|none@n3"), THEN,
        at_ms(300), start("partition:isolate|pause@n1"), THEN, heal("n3"), wait("new-leader"),
        THEN, heal("n1"), wait("recovery"), brief("transfer@n1"), THEN, wait("writes"),
    ]),
    // The target lacks commits, and returns just after the command.
    (TRANSFER, &[
        start("partition:isolate|pause@n3"), wait("writes=20ops"), start("slow-disk=40ms|none@n3"), brief("transfer@n3"), THEN,
        at_ms(10), heal("partition"), at_ms(100), HEAL_ALL, wait("writes"),
    ]),
    // The target is up to date at the command, but acts only when the leader has given up and committed more.
    (TRANSFER, &[
        start("partition:clients@all"), at_ms(10), wait("recovery"),
        at_ms(20), start("slow-disk=200ms|slow-disk=200ms|delay:to=200ms@n3"), brief("transfer@n3"), THEN, at_ms(40), start("pause@n3"),
        at_ms(150), heal("partition"), wait("writes=10ops"), THEN, heal("slow-disk"), THEN, heal("n3"), at_ms(250), wait("writes=10ops"),
    ]),
    // The target fails with the command. The leader must give up, and accept writes again.
    (TRANSFER, &[
        start("partition:isolate|pause@n3"), brief("transfer@n3"), THEN, wait("writes=10ops"), THEN, HEAL_ALL,
    ]),
    // The number of voters is even, and the removed node still runs. Half of the voters are no majority.
    (MEMBERS_CHANGE, &[
        start("membership@n3"), wait("writes"), start("partition:isolate@n2"), at_ms(700), heal("n2"), THEN, wait("writes"), THEN, HEAL_ALL,
    ]),
    // The leader fails when only some nodes know of the change, and again while the member joins.
    (MEMBERS_CHANGE, &[
        start("delay=20ms|none@all"), start("membership@n3"), at_ms(50), start("away@n1"), at_ms(60), heal("delay"),
        at_ms(300), heal("n1"), wait("writes"), at_ms(400), heal("n3"), at_ms(450), start("partition:isolate|pause|none@leader"),
        at_ms(700), HEAL_ALL,
    ]),
    // The follower campaigns in vain, and still gets reads. Then the leader needs it.
    (PARTIAL, &[
        start("partition@n1-n3"), start("partition|none@n3-n1"), wait("writes=10ops"), wait("burst"),
        at_ms(600), HEAL_ALL, brief("away@n2"), wait("writes=10ops"), THEN,
    ]),
    // A node crashes between two operations on its disk, and later leads with what it has recovered.
    (DISK_FAILS, &[
        start("crash-point|crash-point:kill@n2"), wait("writes=100ops"), at_ms(400), HEAL_ALL, wait("recovery"), brief("transfer|else@n2"),
        THEN, wait("writes=10ops"),
    ]),
    // The same in its start, again and again.
    (DISK_FAILS, &[
        wait("writes=20ops"), start("crash-point:start@n2"), at_ms(700), HEAL_ALL, wait("recovery"), brief("transfer|else@n2"),
        THEN, wait("writes=10ops"),
    ]),
    // A sync fails, and its data is lost. The node may stop, but it must not acknowledge that data. It restarts, and leads with what it has.
    (DISK_FAILS, &[
        wait("writes"), start("io-error:sync|io-error:sync|io-error:write@n2"), wait("write-burst=15ops"), wait("writes=3ops"),
        at_ms(100), heal("io-error"), wait("writes"), brief("kill@n2"), THEN, wait("recovery"), brief("transfer|else@n2"),
        THEN, wait("writes=10ops"),
    ]),
    // The new file has only a few entries when all nodes crash. They must read both files.
    (NEW_LOG_FILE, &[
        wait("log-file"), wait("writes"), brief("power-loss|power-loss|torn-write|kill@all"), THEN, wait("writes=3ops"),
        brief("power-loss|kill@all"), THEN, wait("writes"), wait("burst"),
    ]),
    // A node crashes while it changes to the new file.
    (NEW_LOG_FILE, &[
        start("crash-point|crash-point:kill@n2"), wait("log-file"), at_ms(300), HEAL_ALL, wait("recovery"), brief("power-loss|kill@all"),
        THEN, wait("writes"), wait("burst"),
    ]),
    // Two of five nodes have the latest entries. The other three go on without them, so nobody may have committed those.
    (MINORITY, &[
        start("partition:isolate@n3"), start("partition:isolate@n4"), start("partition:isolate@n5"), wait("write-burst=15ops"),
        at_ms(50), start("partition:isolate@n1"), start("partition:isolate@n2"),
        THEN, heal("n3"), heal("n4"), heal("n5"), wait("new-leader"), wait("writes=10ops"), THEN, HEAL_ALL,
    ]),
    // The other group may be the one that must appoint the new leader, or that says where the data is.
    (TWO_GROUPS, &[
        wait("write-burst=15ops"), start("away@leader:other"), start("away@n1"), wait("new-leader"), wait("burst"), wait("writes"),
        at_ms(300), HEAL_ALL, wait("writes=10ops"),
    ]),
    // The leader keeps its followers and its clients, and does not hear that it is replaced.
    (NO_CONTROLLERS, &[
        start("partition:other@n1"), wait("burst"), wait("new-leader"), wait("burst"), wait("writes=10ops"), at_ms(200), HEAL_ALL, wait("writes"),
    ]),
    // The leader fails, and so does the source of the move if that is the leader's replica.
    (MOVE, &[
        wait("writes=20ops"), start("move|membership@n2"), at_ms(30), start("kill|power-loss|partition:isolate@n1"), wait("new-leader"),
        wait("burst"), wait("writes"), THEN, HEAL_ALL, wait("writes=10ops"),
    ]),
    // A member that stays is needed for the new majority, and restarts meanwhile.
    (MOVE, &[
        wait("writes=20ops"), start("move|membership@n1"), at_ms(30), brief("kill|power-loss@n2"), THEN, wait("writes"),
        at_ms(300), HEAL_ALL, wait("writes=10ops"),
    ]),
    // The followers leave in turn, and return before the leader. They must not lead without the writes that it has acknowledged alone.
    (LAST_REPLICA, &[
        start("kill|pause@n3"), wait("writes=3ops"), start("kill|pause@n2"), wait("burst"), at_ms(600), wait("burst"), start("kill@n1"),
        THEN, heal("n2"), heal("n3"), at_ms(1500), wait("burst"), THEN, HEAL_ALL, wait("writes=10ops"),
    ]),
    // The leader returns first, without what it had not synced. The followers must not drop what they have more.
    (LAST_REPLICA, &[
        start("pause@n3"), at_ms(500), wait("writes=3ops"), start("pause@n2"), wait("burst"), at_ms(1100), brief("power-loss|kill@n1"),
        THEN, at_ms(2000), HEAL_ALL, wait("writes=10ops"),
    ]),
];
