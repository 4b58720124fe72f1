//! Lab 2B: logs agree, with no more messages than necessary.

use super::lab::{ELECTION, Lab, ensure};
use super::{CUT, Scenario, Script};
use crate::switch::Switch;

pub(super) const SCENARIOS: [Scenario; 8] = [
    Scenario {
        name: "basic-agree",
        source: "MIT 2B BasicAgree",
        summary: "three commands get consecutive places, and none is committed before it is sent",
        script: Script(3, &[], basic),
    },
    Scenario {
        name: "follower-failure",
        source: "MIT 2B FollowerFailure",
        summary: "commands are committed without one follower, but not without both",
        script: Script(3, &[CUT], follower_failure),
    },
    Scenario {
        name: "leader-failure",
        source: "MIT 2B LeaderFailure",
        summary: "commands are committed after one leader is partitioned, but not after the second",
        script: Script(3, &[CUT], leader_failure),
    },
    Scenario {
        name: "fail-agree",
        source: "MIT 2B FailAgree",
        summary: "a follower that was partitioned catches up after it is connected again",
        script: Script(3, &[CUT], fail_agree),
    },
    Scenario {
        name: "fail-no-agree",
        source: "MIT 2B FailNoAgree",
        summary: "nothing is committed while three of five nodes are partitioned",
        script: Script(5, &[CUT], fail_no_agree),
    },
    Scenario {
        name: "concurrent-starts",
        source: "MIT 2B ConcurrentStarts",
        summary: "five concurrent commands are all committed",
        script: Script(3, &[], concurrent),
    },
    Scenario {
        name: "rejoin",
        source: "MIT 2B Rejoin",
        summary: "a leader that was partitioned comes back with uncommitted entries, and removes them",
        script: Script(3, &[CUT], rejoin),
    },
    Scenario {
        name: "backup",
        source: "MIT 2B Backup and Count",
        summary: "long logs that differ are repaired quickly, and an idle cluster sends few messages",
        script: Script(5, &[CUT], backup),
    },
];

fn basic(lab: &mut Lab<'_>) -> Result<(), String> {
    lab.one_leader()?;
    lab.wait(ELECTION);
    for count in 1..=3 {
        lab.one(3)?;
        ensure(lab.length() == count, || {
            format!("the list has {} commands instead of {count}", lab.length())
        })?;
    }
    Ok(())
}

fn follower_failure(lab: &mut Lab<'_>) -> Result<(), String> {
    lab.one(3)?;
    let leader = lab.one_leader()?;
    lab.disconnect((leader + 1) % 3);
    lab.one(2)?;
    lab.wait(ELECTION);
    lab.one(2)?;
    let leader = lab.one_leader()?;
    lab.disconnect((leader + 1) % 3);
    lab.disconnect((leader + 2) % 3);
    lab.submit(leader);
    lab.nothing_is_committed()
}

fn leader_failure(lab: &mut Lab<'_>) -> Result<(), String> {
    lab.one(3)?;
    let first = lab.one_leader()?;
    lab.disconnect(first);
    lab.many(2, 2)?;
    let second = lab.one_leader()?;
    lab.disconnect(second);
    (0..3).for_each(|node| _ = lab.submit(node));
    lab.nothing_is_committed()
}

fn fail_agree(lab: &mut Lab<'_>) -> Result<(), String> {
    lab.one(3)?;
    let away = (lab.one_leader()? + 1) % 3;
    lab.disconnect(away);
    lab.many(4, 2)?;
    lab.connect(away);
    lab.many(2, 3)
}

fn fail_no_agree(lab: &mut Lab<'_>) -> Result<(), String> {
    lab.one(5)?;
    let leader = lab.one_leader()?;
    (1..4).for_each(|step| lab.disconnect((leader + step) % 5));
    lab.submit(leader);
    lab.nothing_is_committed()?;
    lab.heal();
    lab.many(2, 5)
}

fn concurrent(lab: &mut Lab<'_>) -> Result<(), String> {
    lab.one(3)?;
    let leader = lab.one_leader()?;
    let requests: Vec<u64> = (0..5).map(|_| lab.submit(leader)).collect();
    lab.wait_for_success(&requests)
}

fn rejoin(lab: &mut Lab<'_>) -> Result<(), String> {
    lab.one(3)?;
    let first = lab.one_leader()?;
    lab.disconnect(first);
    (0..3).for_each(|_| _ = lab.submit(first));
    lab.one(2)?;
    let second = lab.one_leader()?;
    lab.disconnect(second);
    lab.connect(first);
    lab.one(2)?;
    lab.connect(second);
    lab.one(3)
}

fn backup(lab: &mut Lab<'_>) -> Result<(), String> {
    lab.one(5)?;
    let first = lab.one_leader()?;
    let with_first = (first + 1) % 5;
    let others: Vec<usize> = (2..5).map(|step| (first + step) % 5).collect();
    others.iter().for_each(|&node| lab.disconnect(node));
    (0..50).for_each(|_| _ = lab.submit(first));
    lab.wait(ELECTION / 2);
    lab.disconnect(first);
    lab.disconnect(with_first);
    others.iter().for_each(|&node| lab.connect(node));
    lab.many(50, 3)?;
    let second = lab.one_leader()?;
    let away = *others.iter().find(|&&node| node != second).expect("there are three");
    lab.disconnect(away);
    (0..50).for_each(|_| _ = lab.submit(second));
    lab.wait(ELECTION / 2);
    (0..5).for_each(|node| lab.disconnect(node));
    [first, with_first, away].iter().for_each(|&node| lab.connect(node));
    lab.many(50, 3)?;
    lab.heal();
    lab.one(5)?;
    if lab.promises(Switch::LabLimits) { count(lab) } else { Ok(()) }
}

/// The labs allow (10 + 1 + 3) × 3 calls for ten commands, and 60 in an idle second. Five nodes have twice as many followers as their three.
fn count(lab: &mut Lab<'_>) -> Result<(), String> {
    lab.wait(ELECTION);
    lab.reset_message_count();
    let leader = lab.one_leader()?;
    let requests: Vec<u64> = (0..10).map(|_| lab.submit(leader)).collect();
    lab.wait_for_success(&requests)?;
    ensure(lab.calls() <= 2 * 42, || format!("{} calls for ten commands", lab.calls()))?;
    lab.wait(100);
    lab.reset_message_count();
    // The labs count in a real second, however long the election timeout is.
    lab.world.wait(lab.time(ELECTION).min(1_000_000));
    ensure(lab.calls() <= 2 * 60, || format!("{} calls in an idle second", lab.calls()))
}
