//! Lab 2C: crashes, and a network that loses and reorders messages.

use super::lab::{ELECTION, Lab, ensure};
use super::{CUT, KILL, LOSS, Need, Scenario, Script};

pub(super) const SCENARIOS: [Scenario; 7] = [
    Scenario {
        name: "persist-1",
        source: "MIT 2C Persist1",
        summary: "all restart, then the leader, then a follower: nothing is lost",
        script: Script(3, &[KILL], persist_1),
    },
    Scenario {
        name: "persist-2",
        source: "MIT 2C Persist2",
        summary: "in five rounds, some nodes are partitioned and restarted",
        script: Script(5, &[KILL, CUT], persist_2),
    },
    Scenario {
        name: "persist-3",
        source: "MIT 2C Persist3",
        summary: "leader and follower crash while the third node is partitioned; then the leader restarts",
        script: Script(3, &[KILL, CUT], persist_3),
    },
    Scenario {
        name: "figure-8",
        source: "MIT 2C Figure8",
        summary: "a thousand leaders crash right after they have accepted a command (paper, Figure 8)",
        script: Script(5, &[KILL], |lab| figure_8(lab, false)),
    },
    Scenario {
        name: "unreliable-agree",
        source: "MIT 2C UnreliableAgree",
        summary: "250 commands over a network that loses a tenth of all messages",
        script: Script(5, &[LOSS, Need::Datagrams], unreliable_agree),
    },
    Scenario {
        name: "figure-8-unreliable",
        source: "MIT 2C Figure8Unreliable",
        summary: "like figure-8, but leaders are partitioned, and the network loses and reorders messages",
        script: Script(5, &[CUT, LOSS, Need::Datagrams], |lab| figure_8(lab, true)),
    },
    Scenario {
        name: "churn",
        source: "MIT 2C ReliableChurn and UnreliableChurn",
        summary: "twenty rounds of cuts, crashes and restarts under load lose no acknowledged command",
        script: Script(5, &[KILL, CUT, LOSS, Need::Datagrams], churn),
    },
];

fn restart(lab: &mut Lab<'_>, node: usize) {
    lab.crash(node);
    lab.start(node);
}

fn persist_1(lab: &mut Lab<'_>) -> Result<(), String> {
    lab.one(3)?;
    (0..3).for_each(|node| restart(lab, node));
    lab.one(3)?;
    let leader = lab.one_leader()?;
    restart(lab, leader);
    lab.one(3)?;
    let leader = lab.one_leader()?;
    lab.crash(leader);
    lab.one(2)?;
    lab.start(leader);
    lab.one(3)?;
    let leader = lab.one_leader()?;
    let follower = (leader + 1) % 3;
    lab.crash(follower);
    lab.one(2)?;
    lab.start(follower);
    lab.one(3)
}

fn persist_2(lab: &mut Lab<'_>) -> Result<(), String> {
    for _ in 0..5 {
        lab.one(5)?;
        let leader = lab.one_leader()?;
        let at = |step: usize| (leader + step) % 5;
        lab.disconnect(at(1));
        lab.disconnect(at(2));
        lab.one(3)?;
        [0, 3, 4].iter().for_each(|&step| lab.disconnect(at(step)));
        [1, 2].iter().for_each(|&step| {
            restart(lab, at(step));
            lab.connect(at(step));
        });
        lab.wait(ELECTION);
        restart(lab, at(3));
        lab.connect(at(3));
        lab.one(3)?;
        [4, 0].iter().for_each(|&step| lab.connect(at(step)));
    }
    lab.one(5)
}

fn persist_3(lab: &mut Lab<'_>) -> Result<(), String> {
    lab.one(3)?;
    let leader = lab.one_leader()?;
    lab.disconnect((leader + 2) % 3);
    lab.one(2)?;
    lab.crash(leader);
    lab.crash((leader + 1) % 3);
    lab.connect((leader + 2) % 3);
    lab.start(leader);
    lab.one(2)?;
    lab.start((leader + 1) % 3);
    lab.one(3)
}

/// Leaders are taken away right after they have accepted a command: they crash, or on an unreliable network they are cut
/// off.
fn figure_8(lab: &mut Lab<'_>, is_unreliable: bool) -> Result<(), String> {
    let remove = if is_unreliable { Lab::disconnect } else { Lab::crash };
    let restore = if is_unreliable { Lab::connect } else { Lab::start };
    if is_unreliable {
        lab.unreliable(false);
    }
    lab.one(1)?;
    let mut present = [true; 5];
    for round in 0..1000 {
        if is_unreliable && round == 200 {
            lab.unreliable(true);
        }
        let leaders = lab.leaders();
        for &node in &leaders {
            lab.submit(node);
        }
        let wait = if lab.chance(10) { lab.random(500) } else { lab.random(13) };
        lab.wait(wait);
        if let Some(&leader) = leaders.last().filter(|&&leader| present[leader])
            && (!is_unreliable || lab.chance(50))
        {
            remove(lab, leader);
            present[leader] = false;
        }
        if present.iter().filter(|&&is_present| is_present).count() < 3 {
            let node = lab.random(5) as usize;
            if !present[node] {
                restore(lab, node);
                present[node] = true;
            }
        }
    }
    (0..5).for_each(|node| restore(lab, node));
    lab.reliable();
    lab.one(5)
}

fn unreliable_agree(lab: &mut Lab<'_>) -> Result<(), String> {
    lab.unreliable(false);
    for _ in 1..50 {
        if let [leader, ..] = lab.leaders()[..] {
            (0..4).for_each(|_| _ = lab.submit(leader));
        }
        lab.one(1)?;
    }
    lab.reliable();
    lab.wait(100);
    lab.one(5)
}

fn churn(lab: &mut Lab<'_>) -> Result<(), String> {
    for unreliable in [false, true] {
        if unreliable {
            lab.unreliable(false);
        }
        let mut asked = Vec::new();
        for _ in 0..20 {
            // Three clients, a command each every 100 ms.
            for _ in 0..7 {
                if let [leader, ..] = lab.leaders()[..] {
                    asked.extend((0..3).map(|_| lab.submit(leader)));
                }
                lab.wait(100);
            }
            if lab.chance(20) {
                let node = lab.random(5) as usize;
                lab.disconnect(node);
            }
            if lab.chance(50) {
                let node = lab.random(5) as usize;
                lab.start(node);
                lab.connect(node);
            }
            if lab.chance(20) {
                let node = lab.random(5) as usize;
                lab.crash(node);
            }
        }
        (0..5).for_each(|node| {
            lab.start(node);
            lab.connect(node);
        });
        lab.reliable();
        lab.wait(ELECTION);
        lab.one(5)?;
        let done = asked.iter().filter(|&&request| lab.succeeded(request)).count();
        ensure(done > 0, || format!("none of {} commands was acknowledged", asked.len()))?;
    }
    Ok(())
}
