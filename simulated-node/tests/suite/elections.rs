//! Simulated elections, compared with known results.

use std::ops::Range;
use std::sync::Mutex;
use std::thread;

use rafture_simulated_node::elections::closed_form::split_vote_share;
use rafture_simulated_node::elections::{Delay, Failover, LeaderFault, LinkSpec, Settled, Setup};

const MS: u64 = 1_000_000;

fn link(ms: f64) -> LinkSpec {
    LinkSpec { delay: Delay { base_ns: (ms * MS as f64) as u64, tail_ns: 0 }, loss: 0.0 }
}

fn trials(setup: &Setup, failure: LeaderFault, count: u64) -> Vec<Failover> {
    trials_from(setup, failure, 0..count)
}

fn trials_from(setup: &Setup, failure: LeaderFault, seeds: Range<u64>) -> Vec<Failover> {
    println!("seeds {seeds:?}");
    let settled = Settled::new(setup);
    let mut arena = settled.arena();
    seeds.map(|seed| arena.fail(failure, seed).expect("the cluster is stable")).collect()
}

/// Every cell of the table in chapter 9 of the dissertation: timeouts from 1 to 2 seconds, no PreVote, equal nodes. `TRIALS=1000000` runs more trials.
#[test]
#[ignore = "second tier: a long search"]
fn split_votes_are_as_frequent_as_the_closed_form_says() {
    let least = std::env::var("TRIALS").map_or(2_000, |text| text.parse().expect("a number"));
    let sizes = [(3, 2), (5, 4), (5, 3), (7, 6), (7, 4), (9, 8), (9, 5)];
    let cells = sizes.into_iter().flat_map(|size| [0.01, 0.05, 0.1, 0.2].map(|latency| (size, latency)));
    let check = |cell: u64, (nodes, live): (usize, usize), latency: f64| {
        let mut setup = Setup::uniform(nodes, (1000 * MS, 2000 * MS), 500 * MS, link(1000.0 * latency));
        setup.pre_vote = false;
        // The leader fails in addition.
        setup.down = nodes - 1 - live;
        let share = split_vote_share(nodes as u32, live as u32, latency);
        // The standard error needs about a hundred split votes.
        let count = ((100.0 / share) as u64).clamp(least, 20 * least);
        // With the same seeds, the errors of all cells would be correlated.
        let seen = trials_from(&setup, LeaderFault::Kill, cell << 32..(cell << 32) + count);
        let seen = seen.iter().filter(|trial| trial.split_votes > 0).count();
        let error = (share * (1.0 - share) / count as f64).sqrt();
        let off = (seen as f64 / count as f64 - share) / error.max(1.0 / count as f64);
        println!(
            "{nodes} nodes, {live} live, latency {latency}: {seen} of {count}, {share:.5}: {off:+.2} errors"
        );
        assert!(off.abs() < 3.0);
    };
    let cells = Mutex::new((0..).zip(cells));
    let work = || {
        while let Some((cell, (size, latency))) = { cells.lock().expect("no panic").next() } {
            check(cell, size, latency);
        }
    };
    let threads = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(work))));
}

#[test]
fn a_seed_repeats_a_trial_whatever_ran_before() {
    let mut setup = Setup::uniform(5, (150 * MS, 160 * MS), 50 * MS, link(2.0));
    setup.sync = Delay { base_ns: MS, tail_ns: MS };
    setup.links[1][2].loss = 0.2;
    let settled = Settled::new(&setup);
    let first = settled.arena().fail(LeaderFault::Kill, 7);
    let mut arena = settled.arena();
    let again: Vec<_> = (0..10).map(|seed| arena.fail(LeaderFault::Kill, seed)).collect();
    assert_eq!(again[7], first);
    assert!(again.iter().any(|trial| *trial != first), "another seed, another trial");
}

/// With PreVote: two round trips until there is a leader, one delay for its first heartbeat, and one for the answer.
#[test]
fn each_step_of_an_election_takes_a_message_delay() {
    let setup = Setup::uniform(3, (100 * MS, 200 * MS), 20 * MS, link(5.0));
    for (failure, least) in [
        (LeaderFault::Kill, 80),
        (LeaderFault::Pause, 80),
        (LeaderFault::CutOff, 80),
        (LeaderFault::Slow(200 * MS), 80),
    ] {
        for trial in trials(&setup, failure, 200) {
            let [detected, heartbeat, write] =
                [trial.detected_ns, trial.heartbeat_ns, trial.write_ns].map(|ns| ns.expect("seen") / MS);
            assert!((least..=205).contains(&detected) || trial.split_votes > 0, "{failure:?}: {trial:?}");
            assert!(heartbeat >= detected + 25 && write >= detected + 30, "{failure:?}: {trial:?}");
            assert!(
                trial.elections >= 1 && trial.split_votes == trial.elections - 1,
                "{failure:?}: {trial:?}"
            );
        }
    }
}

#[test]
fn nodes_with_short_logs_never_win_and_make_elections_longer() {
    let mut setup = Setup::uniform(5, (150 * MS, 300 * MS), 75 * MS, link(2.0));
    setup.pre_vote = false;
    let mean = |setup: &Setup| {
        let trials = trials(setup, LeaderFault::Kill, 2000);
        trials.iter().map(|trial| trial.heartbeat_ns.expect("a leader") as f64).sum::<f64>() / 2000.0
    };
    let whole = mean(&setup);
    setup.short_logs = 2;
    let short = mean(&setup);
    assert!(short > 1.1 * whole, "{short} {whole}");
    // The other two always find a leader.
    assert!(trials(&setup, LeaderFault::Kill, 100).iter().all(|trial| trial.write_ns.is_some()));
}

#[test]
fn a_long_stall_of_the_leader_causes_an_election_and_one_of_a_follower_does_not() {
    let setup = Setup::uniform(5, (150 * MS, 300 * MS), 50 * MS, link(1.0));
    let settled = Settled::new(&setup);
    let mut arena = settled.arena();
    let mut elections = |node, ms: u64| {
        (0..200).filter(|seed| arena.stall(node, ms * MS, *seed).expect("the cluster is stable")).count()
    };
    assert_eq!((elections(0, 90), elections(0, 400)), (0, 200), "the leader");
    assert_eq!(elections(1, 2000), 0, "a follower: PreVote refuses it");
    let without = Setup { pre_vote: false, ..setup.clone() };
    let settled = Settled::new(&without);
    let mut arena = settled.arena();
    let elections =
        (0..200).filter(|seed| arena.stall(1, 2000 * MS, *seed).expect("the cluster is stable")).count();
    assert_eq!(elections, 200, "without PreVote it comes back with a higher term");
}

#[test]
fn there_are_no_false_elections_unless_the_network_is_very_bad() {
    let hour = 3_600_000 * MS;
    let mut setup = Setup::uniform(3, (150 * MS, 300 * MS), 50 * MS, link(1.0));
    assert_eq!(Settled::new(&setup).arena().quiet(hour / 60, 1), 0);
    for from in 0..3 {
        for to in 0..3 {
            setup.links[from][to].delay.tail_ns = 60 * MS;
        }
    }
    assert!(Settled::new(&setup).arena().quiet(hour / 60, 1) > 0);
}

/// The estimate replaces the simulation where it is tiny. So it must be too high where a simulation can tell.
#[test]
fn jitter_and_loss_cause_no_more_elections_than_estimated() {
    for (nodes, pre_vote, tail_ms, loss) in
        [(3, true, 0, 0.1), (3, false, 0, 0.1), (3, true, 20, 0.0), (5, false, 12, 0.01)]
    {
        let link = LinkSpec { delay: Delay { base_ns: MS, tail_ns: tail_ms * MS }, loss };
        let setup = Setup { pre_vote, ..Setup::uniform(nodes, (100 * MS, 200 * MS), 20 * MS, link) };
        let elections = Settled::new(&setup).arena().quiet(3_600_000 * MS, 1);
        let most = setup.network_elections_max();
        assert!(elections as f64 <= most, "{nodes} {pre_vote} {tail_ms} {loss}: {elections} {most}");
        assert!(elections > 0 || pre_vote, "{nodes} {tail_ms} {loss}: this case shows nothing");
    }
}
