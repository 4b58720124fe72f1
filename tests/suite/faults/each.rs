//! One test for each plain fault. With built-in nodes, a few tests share one cluster, which gets their faults one after the other.

use std::sync::OnceLock;

use rafture_nemesis::fault::FaultSpec;
use serde_json::Value;

use super::{check_ledger, for_both_systems, run_valid};
use crate::command::{Ended, Folder, Run};

/// Faults of different kinds. The ledger tells faults apart by their kind, and a run retries each kind that has not taken effect.
struct Group {
    faults: &'static [&'static str],
    /// The run and its ledger. `None` if this machine does not allow one of the faults.
    ended: OnceLock<Option<(Ended, String)>>,
}

impl Group {
    fn run(&self) -> Option<(Ended, String)> {
        let step = |fault| format!("{{ wait = '400ms' }}, {{ fault = '{fault}', for = '1s' }},");
        let (store, steps) = (Folder::new(), String::from_iter(self.faults.iter().map(step)));
        let schedule = store.write("schedule.toml", format!("[[phase]]\nsequence = [{steps}]"));
        let flags =
            format!("--nodes 3 --recovery-time 500ms --rate 100 --seed 1 --schedule {}", schedule.display());
        let ended = Run::command(store.path(), &flags);
        // This skips no test. Each one then finds out whether its own fault is possible.
        (!ended.lacks_something()).then(|| (ended, store.read("latest/faults.jsonl")))
    }

    fn check(&self, system: &str, fault: &str) {
        let kind = spec(fault).kind;
        assert_eq!(self.faults.iter().filter(|other| spec(other).kind == kind).count(), 1, "{fault}");
        let shared = if system == "rafture" { self.ended.get_or_init(|| self.run()).as_ref() } else { None };
        if shared.is_none_or(|(ended, _)| ended.code != 0) {
            // After a failure of the group, this shows whether the fault fails by itself.
            run_valid(system, fault, "");
        }
        let Some((ended, ledger)) = shared else { return };
        let results = ended.json();
        let is_its = |line: &&str| line.parse::<Value>().expect("a line")["kind"] == kind.to_string();
        check_ledger(&Vec::from_iter(ledger.lines().filter(is_its)).join("\n"));
        let is_valid = ended.code == 0 && results["verdict"] == "valid";
        assert!(is_valid, "`{fault}` passes alone, but {:?} fail: {results:#}", self.faults);
        assert_eq!(results["checkers"]["raft-invariants"]["self_checks"], true, "{results:#}");
    }
}

fn spec(fault: &str) -> FaultSpec {
    fault.parse().expect("a fault")
}

macro_rules! groups {
    ($([$($name:ident: $fault:literal,)*])*) => {
        static GROUPS: [Group; 8] = [$(Group { faults: &[$($fault),*], ended: OnceLock::new() }),*];
        $($(fn $name(system: &str) {
            GROUPS.iter().find(|group| group.faults.contains(&$fault)).expect("its group").check(system, $fault);
        })*)*
        for_both_systems! { $($($name,)*)* }
    };
}

// The fault from which a cluster recovers most slowly is the last one of its group.
groups! {
    [
        delay: "delay",
        slow_disk: "slow-disk=20ms",
        clock: "clock",
        kill: "kill",
        membership: "membership",
    ]
    [
        duplicate: "duplicate",
        syncs_hang: "slow-disk:stall=400ms",
        partition: "partition",
        kill_gently: "kill:gentle",
        wipe: "wipe",
    ]
    [
        delay_to_clients: "delay:clients=60ms@leader",
        wall_clock_jumps: "clock:wall-jump=1m@leader",
        one_link_is_cut: "partition@n1-n2",
        pause: "pause",
        kill_again_and_again: "kill:storm",
    ]
    [
        partition_from_clients: "partition:clients",
        loss: "loss:from@leader",
        monotonic_clock_is_slow: "clock:monotonic-skew=20%",
        power_loss: "power-loss",
        kill_one_after_another: "kill:rolling",
    ]
    [
        transfer: "transfer",
        reorder: "reorder",
        bandwidth: "bandwidth",
        torn_write: "torn-write",
        io_error: "io-error@follower",
    ]
    [
        one_link_is_slow: "bandwidth=50kB/s@clients-n3",
        reset: "reset",
        cpu: "cpu=1%@leader",
        power_loss_for_one_file: "power-loss:one-file",
        reads_fail: "io-error:read@follower",
    ]
    [
        a_connection_is_held: "hold=1s",
        memory: "memory@follower",
        twin: "twin",
        writes_fail: "io-error:write@follower",
    ]
    [
        a_rare_sync_hangs: "slow-disk:rare=1s",
        disk_full: "disk-full@follower",
        crash_points_of_the_start: "crash-point:start=1s@follower",
    ]
}
