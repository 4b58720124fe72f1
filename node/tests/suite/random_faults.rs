//! The core under random faults: messages are lost, delayed, duplicated and reordered, disks are slow, nodes crash.
//!
//! After every step, the safety properties of the paper's Figure 3 must hold. When the faults end, the cluster must
//! recover. `SEED=17 cargo test -p rafture-node random_faults::` repeats one seed.

use std::collections::BTreeMap;
use std::time::Duration;

use rafture_node::raft::{Entry, EntryId, Index, Input, NodeId, Payload, Role, Term};
use rafture_node::rules::{Rule, Rules};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::world::World;

/// Facts that must never change.
#[derive(Default)]
struct Seen {
    leaders: BTreeMap<Term, NodeId>,
    committed: BTreeMap<Index, Entry>,
    chains: BTreeMap<EntryId, u32>,
}

impl Seen {
    /// Checks election safety, log matching, state machine safety, and that a leader never changes within a term.
    fn check(&mut self, world: &World) -> Result<(), String> {
        for (&id, node) in &world.nodes {
            let Some(raft) = &node.raft else { continue };
            let status = raft.status();
            if status.role == Role::Leader {
                let first = *self.leaders.entry(status.term).or_insert(id);
                ensure(first == id, || format!("{first} and {id} lead term {}", status.term))?;
            }
            for entry in &node.disk.log.entries {
                let chain = *self.chains.entry(entry.id).or_insert(entry.chain);
                ensure(chain == entry.chain, || format!("two different logs contain {}", entry.id))?;
            }
            for (index, entry) in &node.applied {
                let known = self.committed.entry(*index).or_insert_with(|| entry.clone());
                ensure(known == entry, || {
                    format!("{id} applies {}, but {} was applied before", entry.id, known.id)
                })?;
            }
        }
        Ok(())
    }
}

fn ensure(holds: bool, message: impl FnOnce() -> String) -> Result<(), String> {
    if holds { Ok(()) } else { Err(message()) }
}

/// Runs one cluster with random faults. Returns the violation, if there is one.
fn run(seed: u64, rules: Rules) -> Result<(), String> {
    let random = &mut ChaCha8Rng::seed_from_u64(seed);
    let count = [3, 3, 5, 5, 1, 2, 4][random.random_range(0..7)];
    let mut world = World::new(count, seed, rules);
    let mut seen = Seen::default();
    for step in 0..3000 {
        let id = world.members[random.random_range(0..world.members.len())];
        match random.random_range(0..100) {
            0..50 if !world.network.is_empty() => {
                let reach = world.network.len().min(if random.random_bool(0.9) { 1 } else { 8 });
                let position = random.random_range(0..reach);
                match random.random_range(0..20) {
                    0 => drop(world.network.remove(position)),
                    1 => world.network.push_back(world.network[position].clone()),
                    _ => world.deliver(position),
                }
            }
            50..75 => drop(world.sync(id)),
            75..85 => {
                world.now = world.now + Duration::from_millis(random.random_range(0..20));
                if world.raft(id).is_some_and(|raft| raft.deadline() <= world.now) {
                    world.step(id, Input::Tick);
                }
            }
            85..93 => drop(world.propose(id, &step.to_string())),
            93 => drop(world.read(id)),
            94 => drop(world.ask(id, |request| match random.random_bool(0.8) {
                true => Input::FollowerRead(vec![request]),
                false => Input::Transfer(request, None),
            })),
            95 => world.compact(id),
            96 if world.raft(id).is_some() => world.crash(id),
            97 if world.raft(id).is_none() => world.start(id),
            98 => {
                let other = world.members[random.random_range(0..world.members.len())];
                world.cut.insert((id, other));
            }
            99 => world.cut.clear(),
            _ => {}
        }
        seen.check(&world).map_err(|error| format!("{error}\n{}", world.log))?;
    }
    recover(&mut world, seen)
}

/// Ends all faults. The cluster must elect a leader and commit an entry on all nodes.
fn recover(world: &mut World, mut seen: Seen) -> Result<(), String> {
    world.cut.clear();
    for id in world.members.clone() {
        if world.raft(id).is_none() {
            world.start(id);
        }
    }
    let goal = Payload::Command("after".into());
    for _ in 0..200 {
        world.settle(|_| true);
        let due = world.members.iter().filter_map(|&id| Some((world.raft(id)?.deadline(), id))).min();
        let (_, id) = due.expect("everybody is up");
        world.timeout(id);
        world.settle(|_| true);
        let leads = |id: &NodeId| world.raft(*id).is_some_and(|raft| raft.status().role == Role::Leader);
        if let [leader] = world.members.iter().copied().filter(leads).collect::<Vec<_>>()[..] {
            world.propose(leader, "after");
        }
        world.settle(|_| true);
        seen.check(world).map_err(|error| format!("{error}\n{}", world.log))?;
        if world.nodes.values().all(|node| node.applied.values().any(|entry| entry.payload == goal)) {
            return Ok(());
        }
    }
    Err(format!("the cluster does not recover\n{}", world.log))
}

fn seeds() -> std::ops::Range<u64> {
    match std::env::var("SEED").ok().and_then(|seed| seed.parse().ok()) {
        Some(seed) => seed..seed + 1,
        None => 0..2000,
    }
}

#[test]
fn raft_is_safe_and_recovers_from_random_faults() {
    for seed in seeds() {
        run(seed, Rules::ALL).unwrap_or_else(|error| panic!("SEED={seed}: {error}"));
    }
}

/// Shows that the test above can fail: it soon finds a planted bug.
#[test]
fn random_faults_find_a_commit_without_majority() {
    let found = (0..400).find(|&seed| {
        let rules = Rules::without(Rule::CommitNeedsMajority);
        std::panic::catch_unwind(|| run(seed, rules)).map_or(true, |outcome| outcome.is_err())
    });
    assert!(found.is_some());
}
