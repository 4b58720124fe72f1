//! Lab 2C: crashes, and a network that loses and reorders messages.

use super::cluster::{ELECTION, TestCluster, ensure};
use super::{Scenario, Script};

pub(super) const SCENARIOS: [Scenario; 7] = [
    Scenario {
        name: "persist-1",
        source: "MIT 2C Persist1",
        summary: "all restart, then the leader, then a follower: nothing is lost",
        script: Script::Steps(3, persist_1),
    },
    Scenario {
        name: "persist-2",
        source: "MIT 2C Persist2",
        summary: "in five rounds, some nodes are cut off and restarted",
        script: Script::Steps(5, persist_2),
    },
    Scenario {
        name: "persist-3",
        source: "MIT 2C Persist3",
        summary: "leader and follower crash while the third node is cut off; then the leader restarts",
        script: Script::Steps(3, persist_3),
    },
    Scenario {
        name: "figure-8",
        source: "MIT 2C Figure8",
        summary: "a thousand leaders crash right after they have accepted a command (paper, Figure 8)",
        script: Script::Steps(5, |cluster| figure_8(cluster, false)),
    },
    Scenario {
        name: "unreliable-agree",
        source: "MIT 2C UnreliableAgree",
        summary: "250 commands over a network that loses a tenth of all messages",
        script: Script::Steps(5, unreliable_agree),
    },
    Scenario {
        name: "figure-8-unreliable",
        source: "MIT 2C Figure8Unreliable",
        summary: "like figure-8, but leaders are cut off, and the network loses and reorders messages",
        script: Script::Steps(5, |cluster| figure_8(cluster, true)),
    },
    Scenario {
        name: "churn",
        source: "MIT 2C ReliableChurn and UnreliableChurn",
        summary: "twenty rounds of cuts, crashes and restarts under load lose no acknowledged command",
        script: Script::Steps(5, churn),
    },
];

fn restart(cluster: &mut TestCluster, node: usize) {
    cluster.crash(node);
    cluster.start(node);
}

fn persist_1(cluster: &mut TestCluster) -> Result<(), String> {
    cluster.one("11", 3)?;
    (0..3).for_each(|node| restart(cluster, node));
    cluster.one("12", 3)?;
    let leader = cluster.one_leader()?;
    restart(cluster, leader);
    cluster.one("13", 3)?;
    let leader = cluster.one_leader()?;
    cluster.crash(leader);
    cluster.one("14", 2)?;
    cluster.start(leader);
    cluster.one("15", 3)?;
    let leader = cluster.one_leader()?;
    let follower = (leader + 1) % 3;
    cluster.crash(follower);
    cluster.one("16", 2)?;
    cluster.start(follower);
    cluster.one("17", 3)?;
    ensure(cluster.agreed(follower) == ["11", "12", "13", "14", "15", "16", "17"], || {
        "values were lost".into()
    })
}

fn persist_2(cluster: &mut TestCluster) -> Result<(), String> {
    for round in 0..5 {
        cluster.one(&format!("{round}a"), 5)?;
        let leader = cluster.one_leader()?;
        let at = |step: usize| (leader + step) % 5;
        cluster.disconnect(at(1));
        cluster.disconnect(at(2));
        cluster.one(&format!("{round}b"), 3)?;
        [0, 3, 4].iter().for_each(|&step| cluster.disconnect(at(step)));
        [1, 2].iter().for_each(|&step| {
            restart(cluster, at(step));
            cluster.connect(at(step));
        });
        cluster.wait(ELECTION);
        restart(cluster, at(3));
        cluster.connect(at(3));
        cluster.one(&format!("{round}c"), 3)?;
        [4, 0].iter().for_each(|&step| cluster.connect(at(step)));
    }
    cluster.one("last", 5).map(drop)
}

fn persist_3(cluster: &mut TestCluster) -> Result<(), String> {
    cluster.one("101", 3)?;
    let leader = cluster.one_leader()?;
    cluster.disconnect((leader + 2) % 3);
    cluster.one("102", 2)?;
    cluster.crash(leader);
    cluster.crash((leader + 1) % 3);
    cluster.connect((leader + 2) % 3);
    cluster.start(leader);
    cluster.one("103", 2)?;
    cluster.start((leader + 1) % 3);
    cluster.one("104", 3).map(drop)
}

/// Leaders are taken away right after they have accepted a command: they crash, or on an unreliable network they are cut
/// off.
fn figure_8(cluster: &mut TestCluster, is_unreliable: bool) -> Result<(), String> {
    let remove = if is_unreliable { TestCluster::disconnect } else { TestCluster::crash };
    let restore = if is_unreliable { TestCluster::connect } else { TestCluster::start };
    if is_unreliable {
        cluster.unreliable(false);
    }
    cluster.one("first", 1)?;
    let mut present = [true; 5];
    for round in 0..1000 {
        if is_unreliable && round == 200 {
            cluster.unreliable(true);
        }
        let leaders = cluster.leaders();
        for &node in &leaders {
            cluster.submit(node, &["RPUSH", "log", &round.to_string()]);
        }
        let wait = if cluster.chance(0.1) { cluster.random(500) } else { cluster.random(13) };
        cluster.wait(wait);
        if let Some(&leader) = leaders.last().filter(|&&leader| present[leader])
            && (!is_unreliable || cluster.chance(0.5))
        {
            remove(cluster, leader);
            present[leader] = false;
        }
        if present.iter().filter(|&&is_present| is_present).count() < 3 {
            let node = cluster.random(5) as usize;
            if !present[node] {
                restore(cluster, node);
                present[node] = true;
            }
        }
    }
    (0..5).for_each(|node| restore(cluster, node));
    cluster.one("last", 5).map(drop)
}

fn unreliable_agree(cluster: &mut TestCluster) -> Result<(), String> {
    cluster.unreliable(false);
    for round in 1..50 {
        let mut numbers = Vec::new();
        if let [leader, ..] = cluster.leaders()[..] {
            for part in 0..4 {
                numbers.push(cluster.submit(leader, &["RPUSH", "log", &format!("{round}.{part}")]));
            }
        }
        cluster.one(&format!("{round}.4"), 1)?;
    }
    cluster.reliable();
    cluster.wait(100);
    cluster.one("last", 5).map(drop)
}

fn churn(cluster: &mut TestCluster) -> Result<(), String> {
    for unreliable in [false, true] {
        if unreliable {
            cluster.unreliable(false);
        }
        let mut asked: Vec<(u64, String)> = Vec::new();
        for round in 0..20 {
            // Three clients, a command each every 100 ms.
            for part in 0..7 {
                for client in 0..3 {
                    let value = format!("{unreliable} {round} {part} {client}");
                    if let [leader, ..] = cluster.leaders()[..] {
                        asked.push((cluster.submit(leader, &["RPUSH", "log", &value]), value));
                    }
                }
                cluster.wait(100);
            }
            if cluster.chance(0.2) {
                let node = cluster.random(5) as usize;
                cluster.disconnect(node);
            }
            if cluster.chance(0.5) {
                let node = cluster.random(5) as usize;
                cluster.start(node);
                cluster.connect(node);
            }
            if cluster.chance(0.2) {
                let node = cluster.random(5) as usize;
                cluster.crash(node);
            }
        }
        (0..5).for_each(|node| {
            cluster.start(node);
            cluster.connect(node);
        });
        cluster.reliable();
        cluster.wait(ELECTION);
        cluster.one("last", 5)?;
        let agreed = cluster.agreed(0);
        let lost = asked.iter().find(|(number, value)| cluster.succeeded(*number) && !agreed.contains(value));
        ensure(lost.is_none(), || format!("acknowledged and lost: {lost:?}"))?;
        let done = asked.iter().filter(|(number, _)| cluster.succeeded(*number)).count();
        ensure(done * 4 > asked.len(), || format!("only {done} of {} were acknowledged", asked.len()))?;
    }
    Ok(())
}
