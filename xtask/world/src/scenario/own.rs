//! The scenarios that only the built-in node can run, because they choose its values or its timeouts.

use rafture_node::raft::Limits;
use rafture_node::resp::Reply;
use rafture_node::rules::Rules;

use super::{Scenario, Script};
use crate::network::Impairment;
use crate::plan::{NetworkQuality, Plan, PlanOptions};
use crate::world::{MS, World};
use rafture_simulated_node::disk::Crash;
use rafture_simulated_node::messages::request;

pub(super) const SCENARIOS: [Scenario; 3] = [
    Scenario {
        name: "rpc-bytes",
        source: "MIT 2B RPCBytes",
        summary: "every command is sent to every node only once",
        script: Script::Steps(3, bytes),
    },
    Scenario {
        name: "snapshot-size",
        source: "MIT 3B SnapshotSize",
        summary: "a snapshot contains the state, not its history",
        script: Script::Steps(3, snapshot_size),
    },
    Scenario {
        name: "split-votes",
        source: "paper, 5.2 and 9.3",
        summary: "all nodes are candidates at the same time and none wins, until their timeouts differ",
        script: Script::Steps(5, split_votes),
    },
];

/// Small, so that scenarios reach every limit.
const LIMITS: Limits = Limits {
    message_bytes_max: 1 << 10,
    in_flight_messages_max: 8,
    in_flight_bytes_max: 4 << 10,
    uncommitted_bytes_max: 32 << 10,
    chunk_bytes: 1 << 10,
    keep_bytes: 2 << 10,
    catch_up_bytes_max: 2 << 10,
};

/// A cluster without faults and clients.
pub(super) fn cluster(nodes: usize, seed: u64, rules: Rules, traced: bool) -> World {
    let options = PlanOptions { nodes, ..PlanOptions::without_faults(rules) };
    let mut plan = Plan::new(seed, options).expect("a schedule without faults");
    plan.network = NetworkQuality { delay_us: 100, jitter_us: 400, loss: 0.0, duplicates: 0.0 };
    (plan.lease_drift, plan.drift_ppm, plan.clients) = (None, 1000, 0);
    (plan.sync_us, plan.snapshot_bytes) = ((100, 300), u64::MAX);
    (plan.limits, plan.segment_bytes, plan.reuses_addresses) = (LIMITS, 8 << 10, false);
    World::new(&plan, traced)
}

/// Waits until `find` finds something, for 5 s at most.
fn wait_for<T>(world: &mut World, what: &str, find: impl Fn(&World) -> Option<T>) -> Result<T, String> {
    world.wait_for(5000 * MS, MS, |world| find(world).is_some());
    find(world).filter(|_| world.broken.is_none()).ok_or_else(|| format!("not within 5 s: {what}"))
}

/// Lets the leader set a key, and returns the leader.
fn set(world: &mut World, value: &str) -> Result<usize, String> {
    let leader = wait_for(world, "a leader", World::leader)?;
    let request = world.submit(leader, request(&[["SET", "x", value]], false));
    match wait_for(world, "a reply", |world| world.replies.get(&request).cloned())? {
        Reply::Error(error) => Err(format!("a write failed: {error}")),
        _ => Ok(leader),
    }
}

fn restart_all(world: &mut World) {
    (0..world.plan.options.nodes).for_each(|node| world.crash(node, Crash::Process, 0));
    (0..world.plan.options.nodes).for_each(|node| world.start(node));
}

fn note(world: &mut World, text: &str) {
    world.trace.add(world.now, "scenario", || text.to_owned());
}

fn bytes(world: &mut World) -> Result<(), String> {
    set(world, "first")?;
    let (before, long) = (world.message_bytes, "x".repeat(5000));
    (0..10).try_for_each(|_| set(world, &long).map(drop))?;
    match world.message_bytes - before {
        ..=200_000 => Ok(()),
        bytes => Err(format!("{bytes} bytes for 50000 to two followers")),
    }
}

fn snapshot_size(world: &mut World) -> Result<(), String> {
    world.plan.snapshot_bytes = 1000;
    restart_all(world);
    (0..400).try_for_each(|round| set(world, &format!("v{}", round % 20)).map(drop))?;
    let size = |world: &World| Some(world.nodes[world.leader()?].replica()?.raft().snapshot()?.size);
    match wait_for(world, "a snapshot", size)? {
        ..=500 => Ok(()),
        bytes => Err(format!("the snapshot has {bytes} bytes")),
    }
}

fn split_votes(world: &mut World) -> Result<(), String> {
    let term = |world: &World| {
        world.nodes.iter().filter_map(|node| Some(node.replica()?.raft().status().term.0)).max()
    };
    wait_for(world, "a leader", World::leader)?;
    note(
        world,
        "all election timeouts are now the same and messages are slow, so all nodes become candidates at once",
    );
    let wide = world.plan.options.election_timeout;
    world.plan.options.election_timeout = (wide.0, wide.0);
    let all = (0..world.nodes.len()).collect();
    world.network.impairments.insert(0, (all, Impairment { delay_us: 40_000, ..Impairment::default() }));
    restart_all(world);
    world.run_until(world.now + 3000 * MS);
    let before = term(world).unwrap_or(0);
    note(world, "election timeouts are random again");
    world.plan.options.election_timeout = wide;
    world.network.impairments.clear();
    restart_all(world);
    let leader = set(world, "after")?;
    match term(world).unwrap_or(0) - before {
        ..=4 => Ok(()),
        terms => Err(format!("it took {terms} terms to elect n{}", leader + 1)),
    }
}
