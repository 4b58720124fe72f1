//! Programs that are asked for their state from outside.

use std::fs;

use crate::command::{Folder, Load, Run, at_once, reserve};

const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples");

#[test]
fn a_status_shows_terms_and_triggers_faults() {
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
    let flags = format!("--system {EXAMPLES}/rafture.toml --nodes 3 --seed 1");
    let Some(run) = Run::scheduled(text, &flags) else { return };
    let observer = &run.assert_ends(0, "")["checkers"]["observer"];
    assert!(observer["checked"].to_string().contains("one-leader"), "{observer:#}");
    assert!(run.file("faults.jsonl").contains("leader-elected in term"), "{}", run.file("faults.jsonl"));
    assert!(run.file("report.html").contains("Leaders and terms"));

    let blind = run.store.end(&format!("run {flags} --observer off --schedule latest/schedule.toml"));
    blind.assert_says(254, "needs a trace or a status");
}

#[test]
#[ignore = "second tier: needs Python"]
fn copies_that_stay_different_are_found_by_local_reads() {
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
        let folder = Folder::with(&[("server.py", server), ("store.toml", &description)]);
        let line = "run --system store.toml --nodes 2 --faults none --time-limit 2s --recovery-time 0s --rate 10 --serve-within 5s --seed 1";
        let Some(run) = Run::in_folder(&folder, line) else { return };
        let results = run.assert_ends(i32::from(*expected == "invalid"), "");
        assert_eq!(results["checkers"]["replicas"]["verdict"], *expected, "{results:#}");
    });
}
