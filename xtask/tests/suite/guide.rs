//! The guided search of the node's own world chooses rare situations, and its variations are valid schedules.

use std::collections::BTreeSet;
use std::time::Duration;

use rafture_nemesis::fault::{FaultSpec, NodeNumber, Target, parse};
use rafture_nemesis::schedule::{PlannedFault, Schedule, file, record};
use rafture_world::guide::{Coverage, Place, Variation};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

#[test]
fn a_rare_situation_is_varied_first_and_gets_each_fault_once() {
    let specs = parse("kill,pause,partition").expect("faults");
    let (mut coverage, random) = (Coverage::default(), &mut ChaCha8Rng::seed_from_u64(1));
    assert!(coverage.choose(|_| specs.clone(), random).is_none());
    let at = |at_ms| Place { at_ms, node: Some(NodeNumber(2)) };
    (0..1000).for_each(|run| coverage.add(&run, [("usual", at(100))]));
    coverage.add(&1001, [("rare", at(900))]);
    coverage.add(&1002, [("rare", at(700))]);
    let mut kinds = BTreeSet::new();
    for _ in &specs {
        let (run, variation) = coverage.choose(|_| specs.clone(), random).expect("a variation");
        assert_eq!((run, variation.at_ms), (1002, 700));
        assert_eq!(variation.to_string().parse(), Ok(variation));
        assert!(kinds.insert(variation.fault.kind));
    }
}

/// The reader of schedules refuses faults that exclude each other.
#[test]
fn a_variation_keeps_the_earlier_faults_and_is_a_valid_schedule() {
    let specs = parse("kill,pause,partition,power-loss,membership,transfer,loss,delay").expect("faults");
    let (interval, limit) = (Duration::from_secs(1), Duration::from_secs(20));
    for seed in 0..300_u32 {
        let schedule = Schedule::random(seed.into(), &specs, interval, limit, 5).expect("a schedule");
        let fault =
            FaultSpec { target: Some(Target::Node(NodeNumber(2))), ..specs[seed as usize % specs.len()] };
        let varied = Variation { at_ms: 9000, fault, seed }.apply(&schedule, &specs, 5, 3000);
        let kept = |old: &PlannedFault| {
            varied.faults.iter().any(|new| (new.seed, new.at_ms) == (old.seed, old.at_ms))
        };
        assert!(schedule.faults.iter().all(|old| kept(old) == (old.at_ms < 9000)), "seed {seed}");
        assert!(varied.faults.iter().any(|new| new.at_ms >= 9000), "seed {seed}");
        let read = file::read(&record::write(&varied, ""), file::Settings::new(5, 1, interval));
        let read = read.unwrap_or_else(|error| panic!("seed {seed}: {error}"));
        assert_eq!(read.schedule.faults.len(), varied.faults.len(), "seed {seed}");
    }
}
