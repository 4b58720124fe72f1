//! Every kind of fault, with built-in nodes and with etcd: it is applied, proven and undone, and the run is valid.

mod each;

use std::path::Path;

use rafture_workloads::systems::find_program;
use serde_json::Value;

use crate::command::{Folder, Run, end, has, rafture};
use crate::programs::copy_program;

/// Makes a short run with one fault, which must be valid. `None` if it is not possible on this machine.
fn run_valid(system: &str, fault: &str, more: &str) -> Option<Run> {
    let run = run(system, fault, more)?;
    run.assert_survives("");
    Some(run)
}

/// Makes a run of etcd with a fault that it may not survive. The suite must still reach a verdict about etcd, and say what went wrong.
fn run_fragile_etcd(fault: &str, more: &str) -> Option<Run> {
    let run = run("etcd", fault, more)?;
    let (results, ending) = (&run.results, (run.ended.code, run.results["verdict"].as_str()));
    let has_reason = results["reasons"].as_array().is_some_and(|reasons| !reasons.is_empty());
    assert!(ending == (0, Some("valid")) || ending == (1, Some("invalid")) && has_reason, "{results:#}");
    Some(run)
}

/// Makes a short run with one fault, which must have taken effect.
fn run(system: &str, fault: &str, more: &str) -> Option<Run> {
    let seed = 1 + fault.bytes().map(u64::from).sum::<u64>();
    let short = "--nodes 3 --time-limit 4s --interval 1500ms --recovery-time 500ms --rate 100";
    let run = Run::of(&format!("{short} --system {system} --faults {fault} --seed {seed} {more}"))?;
    check_ledger(&run.file("faults.jsonl"));
    if system == "rafture" {
        assert_eq!(run.results["checkers"]["raft-invariants"]["self_checks"], true, "{:#}", run.results);
    }
    Some(run)
}

/// Checks that every applied fault was undone, and at least one was proven.
fn check_ledger(ledger: &str) {
    let lines: Vec<Value> =
        ledger.lines().map(|line| serde_json::from_str(line).expect("a line of the ledger")).collect();
    let with = |state: &str| -> Vec<&Value> {
        lines.iter().filter(|line| line["state"] == state).map(|line| &line["id"]).collect()
    };
    let undone = with("undone");
    assert!(with("applied").iter().all(|id| undone.contains(id)), "{ledger}");
    let proofs = lines.iter().filter(|line| line["state"] == "proven");
    let has_evidence = |line: &Value| line["evidence"].as_str().is_some_and(|evidence| !evidence.is_empty());
    assert!(proofs.clone().count() > 0 && proofs.clone().all(has_evidence), "{ledger}");
}

/// A run with built-in nodes must be valid. etcd can crash.
fn run_risky(system: &str, fault: &str, built_in_flags: &str) {
    match system {
        "etcd" => run_fragile_etcd(fault, ""),
        _ => run_valid(system, fault, built_in_flags),
    };
}

/// Makes two tests of each function that takes the name of a system.
macro_rules! for_both_systems {
    ($($name:ident,)*) => {$(
        mod $name {
            #[test]
            #[ignore = "second tier: slow, and always in CI"]
            fn built_in() {
                super::$name("rafture");
            }

            #[test]
            #[ignore = "second tier: another system"]
            fn etcd() {
                super::$name("etcd");
            }
        }
    )*};
}
pub(crate) use for_both_systems;

for_both_systems! {
    swap_addresses,
    corrupt,
    followers_lose_synced_data,
    followers_read_wrong_data,
    a_partition_moves_to_each_new_leader,
    results_and_report_list_the_crash_points,
    programs_are_upgraded_during_a_run,
}

/// etcd 3.4.23 accepts messages that are meant for another member, and sometimes crashes (etcd issue 17081).
fn swap_addresses(system: &str) {
    run_risky(system, "swap-addresses", "");
}

/// Built-in nodes detect corrupted messages with checksums. Nodes of etcd do not, and can crash.
fn corrupt(system: &str) {
    run_risky(system, "corrupt:to@follower", "");
}

/// A follower loses synced data that the leader still has. The leader must stay, also on a slow machine, because a new one may lack
/// the data as well. A node of etcd can crash when its leader refers to lost entries.
fn followers_lose_synced_data(system: &str) {
    for fault in ["rollback@follower", "amnesia@follower"] {
        run_risky(system, fault, "--election-timeout 1s..2s");
    }
}

/// A follower reads other data than it has written. It can detect that and end, or continue with the data that it has. Nodes of
/// etcd can crash as above. The leader must stay here too: two followers that have lost data cannot elect another one.
fn followers_read_wrong_data(system: &str) {
    for fault in ["bit-flip@follower", "lost-write@follower", "misdirected-write@follower"] {
        run_risky(system, fault, "--election-timeout 1s..2s");
    }
}

#[test]
#[ignore = "second tier: another system"]
fn bits_flip_only_in_chosen_files() {
    let Some(run) = run_fragile_etcd("bit-flip@follower", "--files *.wal") else { return };
    let proofs = run.faults("proven");
    assert!(proofs.iter().all(|line| line.to_string().contains(".wal` reads ")), "{proofs:?}");
}

/// In two seconds several leaders are elected, and each one is cut off.
fn a_partition_moves_to_each_new_leader(system: &str) {
    let Some(run) = run_valid(system, "partition:moving=2s", "") else { return };
    let (applied, undone) = (run.faults("applied"), run.faults("undone"));
    let moves =
        |end: &Value| !applied.iter().any(|one| one["id"] == end["id"] && one["nodes"] == end["nodes"]);
    // It may end at its first node again. Then there were more elections than the first one and one for each partition.
    let (log, elected) = match system {
        "etcd" => ("stderr.log", "became leader"),
        _ => ("trace.jsonl", r#""role":"leader""#),
    };
    let elections: usize =
        (1..=3).map(|n| run.file(&format!("nodes/n{n}/{log}")).matches(elected).count()).sum();
    assert!(undone.iter().any(moves) || elections > 1 + applied.len(), "{elections} elections: {undone:?}");
}

fn results_and_report_list_the_crash_points(system: &str) {
    let Some(run) = run_valid(system, "crash-point=2s@follower", "") else { return };
    let results = run.store.json("latest/results.json");
    let points = results["checkers"]["faults"]["crash_points"].as_array().expect("a list");
    let hits = points.iter().flat_map(|point| [&point["hit_before"], &point["hit_after"]]);
    let hits: u64 = hits.filter_map(Value::as_u64).sum();
    assert_eq!(hits, run.file("faults.jsonl").matches(" just ").count() as u64, "{points:#?}");
    let report = run.file("report.html");
    let table = report.split_once("<h2>Crash points</h2>").expect("a section").1;
    assert!(points.iter().all(|point| table.contains(point["operation"].as_str().expect("a name"))));
}

/// Makes a run of three built-in nodes with this schedule, which must be valid. Returns its ledger, or `None` if it is not possible here.
fn run_valid_schedule(text: &str) -> Option<String> {
    let run = Run::scheduled(text, "--nodes 3 --recovery-time 500ms")?;
    run.assert_ends(0, "");
    Some(run.file("faults.jsonl"))
}

/// The partition causes the election. It comes long before the planned end of the other two faults.
#[test]
#[ignore = "second tier: slow, and always in CI"]
fn an_election_releases_held_connections_and_hanging_syncs() {
    let text = r#"fault = [
        { fault = "hold:election@leader,slow-disk:election@leader", at = "500ms", for = "6s" },
        { fault = "partition:isolate@leader", at = "1500ms", for = "4s" },
    ]"#;
    let Some(ledger) = run_valid_schedule(text) else { return };
    assert!(
        ledger.contains("of them after an election") && ledger.contains("until the election"),
        "{ledger}"
    );
}

/// The partition keeps the new n3 from catching up until the last fault has killed it.
#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_member_that_is_killed_while_it_joins_comes_back_at_the_healing() {
    let text = r#"end = { at = "2500ms" }
    fault = [
        { fault = "partition:isolate@n3", at = "200ms", for = "2300ms" },
        { fault = "wipe@n3", at = "300ms", for = "1s" },
        { fault = "crash-point:start@n3", at = "2s", for = "500ms" },
    ]"#;
    run_valid_schedule(text).inspect(|ledger| check_ledger(ledger));
}

/// The partition makes sure that no write depends on the data of n3.
#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_replaced_node_is_not_blamed_for_data_that_a_fault_took() {
    let text = r#"fault = [
        { fault = "partition:isolate@n3", at = "300ms", for = "4s" },
        { fault = "amnesia@n3", at = "1500ms", for = "200ms" },
        { fault = "wipe@n3", at = "4500ms", for = "200ms" },
    ]"#;
    run_valid_schedule(text).inspect(|ledger| check_ledger(ledger));
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn built_in_nodes_make_snapshots_on_request() {
    run_valid("rafture", "snapshot", "");
}

#[test]
fn a_fault_that_the_system_does_not_support_is_refused() {
    let ended = end(&mut rafture("run --system etcd --faults snapshot"));
    assert_eq!((ended.code, ended.out.as_str()), (254, ""));
    assert_eq!(ended.err, "rafture: `etcd` does not support the fault `snapshot` (hint: leave it out)\n");
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_replaced_node_leaves_its_trace_beside_that_of_the_new_node() {
    let Some(run) = run_valid("rafture", "wipe@n2", "") else { return };
    assert!(
        !run.file("nodes/n2/replaced-1/trace.jsonl").is_empty()
            && !run.file("nodes/n2/trace.jsonl").is_empty()
    );
    assert!(!run.store.join("latest/nodes/n2/replaced-1/data").exists());
}

/// The ledger of a valid run that upgrades to a copy of the system's program.
fn upgrade(system: &str, fault: &str) -> Option<String> {
    let name = if system == "rafture" { env!("CARGO_BIN_EXE_rafture") } else { system };
    let (folder, program) =
        (Folder::new(), has(name, &["--version"]).then(|| find_program(Path::new(name)))??);
    copy_program(&program, &folder.join("other-build"));
    let flags = format!("--upgrade-to {}", folder.join("other-build").display());
    Some(run_valid(system, fault, &flags)?.file("faults.jsonl"))
}

fn programs_are_upgraded_during_a_run(system: &str) {
    let Some(ledger) = upgrade(system, "upgrade") else { return };
    assert!(ledger.contains("runs ") && ledger.contains("other-build"), "{ledger}");
}

#[test]
fn a_mixed_upgrade_is_rolled_back() {
    let Some(ledger) = upgrade("rafture", "upgrade:mixed=2s@n2") else { return };
    let programs = ledger.split("n2 runs ").skip(1).filter_map(|rest| rest.split('"').next());
    let names = programs.filter_map(|program| program.rsplit('/').next());
    assert_eq!(names.take(2).collect::<Vec<_>>(), ["other-build", "rafture"], "{ledger}");
}

#[test]
fn an_upgrade_needs_a_program_and_a_program_an_upgrade() {
    for (arguments, message) in [
        (
            "run --faults upgrade",
            "rafture: `upgrade` needs another build of the system (hint: --upgrade-to PROGRAM)\n",
        ),
        (
            "run --upgrade-to /bin/sh",
            "rafture: `--upgrade-to` has no effect without the fault `upgrade` (hint: --faults upgrade)\n",
        ),
    ] {
        let ended = end(&mut rafture(arguments));
        assert_eq!((ended.code, ended.err.as_str()), (254, message));
    }
}
