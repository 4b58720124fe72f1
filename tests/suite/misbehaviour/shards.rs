//! What holds for a night whose shards are made one by one, and merged.

use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::switches::{Server, named};
use super::wait_for_the_next_second;
use crate::command::{at_once, has_python, need};

const MATRIX: &str = "name = 'n'\ncanary = false\nseed = 1\nmatrix.seeds = 2\n[run]\nsystem = 'store.toml'\nfaults = 'none'\n\
                      time-limit = '1s'\nrecovery-time = '200ms'";

/// One shard has a bug in its first job, and the other does not start in its first job. Then both jobs are repeated.
fn check(seed: u64, is_exploring: bool) {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    let bug = *named("rust java fatal foreign exit").choose(&mut random).expect("a switch");
    let (failing, server) = (random.random_range(1..=2), Server::new(&[], &[], "time-limit = '1s'"));
    let file =
        if is_exploring { format!("canary = false\n{}", server.read("night.toml")) } else { MATRIX.into() };
    server.write("night.toml", file);
    for (store, shard, switches, code) in [
        ("bug", failing, bug.name, 1),
        ("broken", 3 - failing, "start", 4),
        ("one", 1, "", 0),
        ("two", 2, "", 0),
    ] {
        server.write("switches", switches);
        // A repeated job has the seeds of the first one, which can end within a second.
        wait_for_the_next_second();
        let flags = format!("--night a --shard {shard}/2 --store {store} --time-budget 20s --stop-after 1");
        server.end(&format!("campaign night.toml {flags}")).with_code(code);
    }
    for (stores, code) in [("one", 2), ("bug broken", 1), ("broken one two", 0), ("bug broken one two", 1)] {
        let mut stores = Vec::from_iter(stores.split(' '));
        let summaries = ["x", "y"].map(|name| {
            stores.shuffle(&mut random);
            let merged = format!("{name}/{}", stores.len());
            server.end(&format!("campaign merge {} --store {merged}", stores.join(" "))).with_code(code);
            server.read(&format!("{merged}/n/nights/a/junit.xml"))
        });
        assert_eq!(summaries[0], summaries[1], "seed {seed}: {stores:?}");
    }
    assert!(server.read("x/4/n/nights/a/night.html").contains(bug.signature), "seed {seed}: {}", bug.name);
}

#[test]
#[ignore = "second tier: 12 shards"]
fn a_repeated_job_makes_up_for_a_broken_one_and_hides_no_bug() {
    need!(has_python());
    at_once(&[(1, false), (2, false), (3, true)], |&(seed, is_exploring)| check(seed, is_exploring));
}
