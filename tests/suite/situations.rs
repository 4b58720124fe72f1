//! Storms, and runs that steer the cluster into situations. The time limits of those are long, because a healthy cluster ends each wait early.

use rafture_reports::RunFolder;
use serde_json::Value;

use crate::command::{Folder, Run, has_python, need};

fn visits(results: &Value) -> &[Value] {
    results["checkers"]["faults"]["situations"].as_array().unwrap_or_else(|| panic!("{results:#}"))
}

#[test]
fn a_storm_has_its_situations_and_its_own_faults_and_begins_none_after_its_time_limit() {
    let run = Run::plain(
        "--nodes 3 --rate 100 --storm --faults situation:restart,kill,pause --time-limit 6s --recovery-time 0s --seed 1",
    );
    let results = run.assert_ends(0, "");
    assert_eq!(visits(results)[0]["name"], "restart");
    let faults = RunFolder::open(run.store.join("latest")).and_then(|run| run.faults()).expect("a ledger");
    // A fault that was skipped has no time.
    let times = Vec::from_iter(faults.iter().map(|fault| fault.planned_ns).filter(|&time_ns| time_ns > 0));
    assert!(times[times.len() - 1] - times[0] < 7_000_000_000, "{faults:?}");
    assert!(!run.file("faults.jsonl").contains("skipped"), "the rest of a storm is not due");
}

/// The nodes end before the first fault, and no fault restarts them.
#[test]
#[ignore = "second tier: a server in Python"]
fn a_storm_does_not_wait_for_nodes_that_have_crashed() {
    need!(has_python());
    for (switches, nodes, code) in [("exit", 5, 1), ("exit signal", 5, 1), ("signal", 3, 1), ("", 3, 0)] {
        let folder = Folder::copy_of(&["server"]);
        folder.write("switches", switches);
        let line = format!(
            "run --system store.toml --nodes {nodes} --rate 100 --storm --faults pause=100ms@n2 --interval 1s --time-limit 4s \
             --recovery-time 0s --keep-going --seed 1"
        );
        let Some(run) = Run::in_folder(folder, &line) else { return };
        let faults = &run.assert_ends(code, "")["faults"];
        assert!(faults["pause"]["proven"].as_u64() > Some(0), "{switches}: {faults}");
    }
}

#[test]
#[ignore = "second tier: a server in Python"]
fn a_wait_for_service_outlasts_its_length_until_the_outage_is_a_violation() {
    need!(has_python());
    let description =
        include_str!("../../README.md").split("```").find_map(|block| block.strip_prefix("toml\n"));
    for (node, code, text) in [("n1", 1, "although a majority was healthy"), ("n2", 0, "")] {
        let server = include_str!("../../examples/http-store/server.py");
        let folder =
            Folder::with(&[("mine.toml", description.expect("a description")), ("server.py", server)]);
        let faults = format!("pause@{node}+0s..100ms,wait:service+0s..100ms --interval 1s --time-limit 2s");
        let line = format!(
            "run --system mine.toml --nodes 3 --rate 50 --serve-within 3s --recovery-time 0s --faults {faults}"
        );
        let Some(run) = Run::in_folder(folder, &line) else { return };
        run.assert_ends(code, text);
    }
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn the_parts_follow_the_leader_and_a_wait_ends_at_its_fact() {
    let steps =
        "situation:old-leader+0s..61s,kill@n1+0s..60s,wait:new-leader+0s..30s,wait:writes=5ops+30s..60s";
    let run = Run::plain(&format!("--nodes 3 --rate 100 --faults {steps} --interval 1s --time-limit 124s"));
    let results = run.assert_ends(0, "");
    assert_eq!(Vec::from_iter(visits(results).iter().map(|visit| &visit["reached"])), [true, true]);
    let faults = RunFolder::open(run.store.join("latest")).and_then(|run| run.faults()).expect("a ledger");
    assert_eq!(Vec::from_iter(faults.iter().map(|fault| &fault.kind)), ["kill", "kill"]);
    assert!(faults[1].planned_ns < 60_000_000_000, "the schedule has not jumped: {faults:?}");
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_fact_that_never_comes_is_the_obstacle() {
    let steps = "situation:restart+0s..700ms,pause@all+0s..600ms,wait:writes=100ops+0s..500ms";
    let Run { results, .. } =
        Run::plain(&format!("--nodes 1 --rate 50 --faults {steps} --interval 2s --time-limit 5s"));
    let visit = &visits(&results)[0];
    assert!(
        visit["reached"] == false && visit["obstacle"] == "`wait:writes=100ops` reached its time limit",
        "{visit}"
    );
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn the_same_situation_is_proved_only_by_steps_that_truncate_a_log() {
    let proofs = |steps: &str, limit: &str| {
        let faults =
            format!("--faults situation:conflict+0s..61s,{steps} --interval 1s --time-limit {limit}");
        let run = Run::plain(&format!("--nodes 3 --rate 100 --workload set {faults}"));
        Vec::from_iter(visits(run.assert_ends(0, "")).iter().map(|visit| visit["proved"].as_bool()))
    };
    let alone = "partition:isolate@n1+0s..60s,wait:burst+0s..1s,wait:new-leader+1s..30s,wait:writes+30s..60s";
    assert!(proofs(alone, "186s").contains(&Some(true)));
    assert_eq!(proofs("wait:writes+0s..61s", "62s"), [Some(false)]);
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_second_attempt_comes_only_if_the_first_has_had_no_snapshot() {
    let attempts = |first: &str| {
        let second = "retry:far-behind+122s..123s,pause@n2+122s..122100ms";
        let faults = format!(
            "--faults situation:far-behind+0s..121s,{first},{second} --interval 1s --time-limit 125s"
        );
        let run = Run::plain(&format!("--nodes 3 --rate 100 --seed 1 {faults}"));
        let proved =
            Vec::from_iter(visits(run.assert_ends(0, "")).iter().map(|visit| visit["proved"] == true));
        (proved, run.file("faults.jsonl").contains("pause"))
    };
    let behind = "kill@n3+0s..61s,wait:writes=3000ops+0s..50s,snapshot@all+50s..50001ms,wait:recovery+50001ms..61s,wait:snapshot+61s..121s";
    assert_eq!(attempts(behind), (vec![true], false));
    assert_eq!(attempts("wait:writes+0s..121s"), (vec![false, false], true));
}

#[test]
#[ignore = "second tier: several runs"]
fn the_situations_with_snapshots_and_log_files_are_proved_on_the_built_in_node() {
    for name in ["far-behind", "from-snapshot", "new-log-file"] {
        // After a partition, TCP may still deliver what the follower has missed.
        let faults = format!("--faults situation:{name},kill,snapshot --time-limit 2m");
        let run = Run::plain(&format!("--nodes 3 --rate 100 --seed 3 {faults}"));
        // The seed chooses this limit for each node. A leader that keeps entries behind its snapshot would send those instead.
        assert_eq!(run.file("commands.txt").matches("--keep-bytes 0 ").count(), 3);
        let results = run.assert_ends(0, "");
        assert!(visits(results).iter().any(|visit| visit["proved"] == true), "{name}: {:?}", visits(results));
    }
}

#[test]
#[ignore = "second tier: several runs"]
fn a_situation_shows_a_planted_bug_and_its_recorded_schedule_passes_without_the_bug() {
    let faults = "--faults situation:old-leader,pause,partition --time-limit 2m";
    let failed = Run::plain(&format!("--nodes 3 --rate 200 --seed 1 {faults} --defect read-local"));
    failed.assert_ends(1, "");
    let again = Run::scheduled(&failed.file("schedule.toml"), "--nodes 3 --rate 200").expect("it ran before");
    let results = again.assert_ends(0, "");
    assert!(visits(results).iter().any(|visit| visit["reached"] == true), "{results:#}");
}
