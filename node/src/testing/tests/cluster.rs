//! A small cluster with random requests and faults, for the tests of the self-checks.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::machine::{Proposal, Requests};
use crate::raft::{
    Body, Change, Config, Configuration, Limits, Message, NodeId, Recovered, RequestId, Time, Write,
};
use crate::replica::{Clock, Effect, Observer, Replica, ReplicaOptions, Request};
use crate::rules::Rules;
use crate::storage::{Storage, StorageOptions, read_chunk, save};
use crate::testing::inspect::DiskCopy;

pub(super) const SNAPSHOT_BYTES: u64 = 1500;
/// The fourth node is not a member at first.
const NODES: u32 = 4;
const MS: u64 = 1_000_000;

/// Makes the observers of a node that starts.
pub(super) type Observers<'a> = &'a mut dyn FnMut(&Config, &Recovered, Time) -> Vec<Box<dyn Observer>>;

struct Node {
    replica: Replica,
    storage: Storage<DiskCopy>,
    writes: Vec<Write>,
}

fn start(
    id: NodeId,
    disk: DiskCopy,
    rules: Rules,
    seed: u64,
    clock: Clock,
    observers: Observers<'_>,
) -> Node {
    let (storage, opened) =
        Storage::open(disk, StorageOptions { node: id, segment_bytes: 4096, rules }).expect("a disk");
    let founders = (1..NODES).filter(|_| id.0 < NODES).map(|id| (NodeId(id), String::new()));
    let config = Config {
        id,
        configuration: Configuration::of(founders.collect()),
        election_timeout: (Duration::from_millis(150), Duration::from_millis(300)),
        heartbeat: Duration::from_millis(50),
        pre_vote: true,
        limits: Limits { keep_bytes: 0, catch_up_bytes_max: 0, ..Limits::DEFAULT },
        lease_drift: None,
        seed,
        life: seed,
        rules,
    };
    let observers = observers(&config, &opened.recovered, clock.now);
    let options = ReplicaOptions {
        snapshot_bytes: SNAPSHOT_BYTES,
        addresses: BTreeMap::new(),
        traced: false,
        audited: false,
    };
    let mut replica = Replica::new(config, opened, options, clock);
    replica.observers = observers;
    Node { replica, storage, writes: Vec::new() }
}

fn request(random: &mut ChaCha8Rng, is_calm: bool) -> Request {
    let node = NodeId(random.random_range(1..=NODES));
    let add = |node| Request::Change(Change { voters: [(node, String::new())].into(), ..Change::default() });
    match random.random_range(0..100) {
        // This node does not exist, so it never catches up.
        0..3 if is_calm => add(NodeId(9)),
        0..3 => Request::Transfer(Some(node)),
        3..7 if !is_calm => add(node),
        7 if !is_calm => Request::Change(Change { remove: [node].into(), ..Change::default() }),
        8..40 => Request::Read { commands: Vec::new(), is_transaction: true, at_follower: random.random() },
        _ => Request::Write(Proposal::Plain(Requests::One(vec!["INCR".into(), "x".into()]))),
    }
}

/// Runs the cluster for 8 s, or until `is_done`. Messages are late, lost and repeated, and nodes are cut off and restarted.
pub(super) fn run(seed: u64, rules: Rules, observers: Observers<'_>, is_done: &dyn Fn() -> bool) {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let (is_calm, mut clock) = (seed.is_multiple_of(4), Clock { now: Time(MS), wall_ms: 1 });
    let mut nodes = Vec::from_iter(
        (1..=NODES)
            .map(|id| start(NodeId(id), DiskCopy::default(), rules, random.random(), clock, observers)),
    );
    let (mut network, mut isolated, mut requests) = (Vec::<(Time, Message)>::new(), None, 0);
    while clock.now.0 < 8000 * MS && !is_done() {
        clock.now.0 += random.random_range(MS..8 * MS);
        if !is_calm && random.random_bool(0.005) {
            isolated = isolated.xor(Some(NodeId(random.random_range(1..=NODES))));
        }
        if !is_calm && random.random_bool(0.002) {
            let old = nodes.swap_remove(random.random_range(0..nodes.len()));
            nodes.push(start(
                old.replica.raft().id(),
                old.storage.into_disk(),
                rules,
                random.random(),
                clock,
                observers,
            ));
        }
        for Node { replica, storage, writes } in &mut nodes {
            let id = replica.raft().id();
            if replica.deadline() <= clock.now {
                replica.tick(clock);
            }
            let arrives = |(due, sent): &mut (Time, Message)| {
                *due <= clock.now && (sent.to == id || random.random_bool(0.002))
            };
            network.extract_if(.., arrives).for_each(|(_, message)| replica.receive(message, clock));
            if random.random_bool(0.15) {
                requests += 2;
                replica.submit(
                    Vec::from([0, 1].map(|n| (RequestId(requests + n), request(&mut random, is_calm)))),
                    clock,
                );
            }
            if !writes.is_empty() && random.random_bool(0.5) {
                let restored = storage.write(writes).expect("room");
                replica.written(&std::mem::take(writes), restored, clock);
            }
            let mut effects = replica.effects();
            while !effects.is_empty() {
                match effects.remove(0) {
                    Effect::Write(write) => writes.push(write),
                    Effect::SaveSnapshot(saving) => {
                        let snapshot = save(storage.disk(), id, saving.0, &saving.1.image()).expect("room");
                        replica.saved(Ok(snapshot), clock);
                        effects.extend(replica.effects());
                    }
                    Effect::Send(mut message)
                        if ![Some(id), Some(message.to)].contains(&isolated) && message.to.0 <= NODES =>
                    {
                        if let Body::InstallSnapshot { snapshot, offset, data, .. } = &mut message.body {
                            *data = read_chunk(storage.disk(), snapshot, *offset, 32).unwrap_or_default();
                        }
                        let delays_ms: &[u64] = match random.random_range(0..40) {
                            0 => &[],
                            1 => &[1, 400],
                            _ => &[1],
                        };
                        network.extend(
                            delays_ms.iter().map(|ms| (Time(clock.now.0 + ms * MS), message.clone())),
                        );
                    }
                    _ => {}
                }
            }
        }
    }
}
