//! Programs that are asked for their state from outside.

use std::fs;

use serde_json::Value;

use crate::command::{Load, at_once, end, rafture, reserve, run_if_possible};
use crate::own_system::has_python;

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples");

#[test]
fn a_planted_bug_is_found_from_outside() {
    let store = tempfile::tempdir().expect("a folder");
    // Its states differ from the first entry on, so the faults do not matter.
    let mut command = rafture("defects measure nondet-apply --outside --seeds 1 --budget 9s --json --store");
    let ended = end(command.arg(store.path()));
    let row: Value = serde_json::from_str(&ended.out).unwrap_or_else(|_| panic!("{}", ended.err));
    assert_eq!((&row["found"], &row["oracle"]), (&1.into(), &"observer".into()), "{row:#}");
}

#[test]
fn a_status_shows_terms_and_triggers_faults() {
    let folder = tempfile::tempdir().expect("a folder");
    let schedule = folder.path().join("schedule.toml");
    // The run waits for the election, however long that takes.
    let text = r#"
        [[fault]]
        fault = "kill@leader"
        at = "1s"
        for = "1s"
        [[fault]]
        fault = "pause@there"
        at = "900ms"
        when = "leader-elected"
        within = "30s"
        for = "200ms"
    "#;
    fs::write(&schedule, text).expect("a file");
    let (system, store) = (format!("{EXAMPLES}/rafture.toml"), folder.path().join("runs"));
    let schedule = schedule.to_str().expect("a path");
    let flags = ["--system", &system, "--nodes", "3", "--seed", "1", "--schedule", schedule];
    let Some((code, results)) = run_if_possible(&store, &flags) else { return };
    let observer = &results["checkers"]["observer"];
    assert!(code == 0 && observer["checked"].to_string().contains("one-leader"), "{results:#}");
    let read = |name: &str| fs::read_to_string(store.join("latest").join(name)).expect(name);
    assert!(read("faults.jsonl").contains("leader-elected in term"), "{}", read("faults.jsonl"));
    assert!(read("report.html").contains("Leaders and terms"));

    let refused = end(rafture("run --observer off --store").arg(&store).args(flags));
    assert!(refused.code == 254 && refused.err.contains("needs a trace or a status"), "{}", refused.err);
}

#[test]
#[ignore = "second tier: needs Python"]
fn copies_that_stay_different_are_found_by_local_reads() {
    if !has_python() {
        return;
    }
    let read = |name: &str| fs::read_to_string(format!("{EXAMPLES}/http-store/{name}")).expect(name);
    let server = read("server.py").replace("not arguments.read_copies", "not self.path.startswith('/copy')");
    // The example gives a change up if the other node is slow or has not started yet.
    let server = server.replace("timeout=1", "timeout=60").replace("data=value.", "data=values[key].");
    let server = server.replace("pass  # The copy misses this change.", "changes.put((key, value))");
    let description =
        read("store.toml").replace("missing = [404]", "missing = [404]\nlocal-path = '/copy/{key}'");
    let forgetful = server.replace("for node in nodes[1:]", "for node in []");
    at_once(&[(server, "valid"), (forgetful, "invalid")], |(server, expected)| {
        // On a busy machine, the verdict would be `harness`.
        reserve(Load::Alone);
        let folder = tempfile::tempdir().expect("a folder");
        let system = folder.path().join("store.toml");
        fs::write(folder.path().join("server.py"), server).expect("a file");
        fs::write(&system, &description).expect("a file");
        let flags =
            "--nodes 2 --faults none --time-limit 2s --recovery-time 0s --rate 10 --serve-within 5s --seed 1";
        let flags: Vec<&str> =
            ["--system", system.to_str().expect("a path")].into_iter().chain(flags.split(' ')).collect();
        let Some((code, results)) = run_if_possible(&folder.path().join("runs"), &flags) else { return };
        assert_eq!(code, i32::from(*expected == "invalid"), "{results:#}");
        assert_eq!(results["checkers"]["replicas"]["verdict"], *expected, "{results:#}");
    });
}
