//! Correct systems with unusual answers are not accused. The programs are in `tests/run-cases`, where `case.txt` explains each.

use regex::Regex;

use crate::command::{Folder, Load, Run, at_once, has_python, in_repository, reserve};
use crate::fault_cases::run_store;

/// The clients are patient, because the machine may be slow.
const SHORT: &str = "--faults none --recovery-time 500ms --operation-timeout 3s --seed 1";

/// `None` if it is not possible here.
fn run(system: &str, flags: &str) -> Option<Run> {
    let limit = if flags.contains("--time-limit") { "" } else { "--time-limit 3s" };
    Run::of(&format!("--system {system} {SHORT} {limit} {flags}"))
}

/// A run of the server of a case, after these texts were replaced in it and in its description.
fn run_changed(name: &str, changes: &[(&str, &str)], flags: &str) -> Option<Run> {
    let folder = has_python().then(|| Folder::copy_of(&["server", &format!("run-cases/{name}")]))?;
    for (old, new) in changes {
        folder.edit(
            if folder.read("server.py").contains(old) { "server.py" } else { "store.toml" },
            old,
            new,
        );
    }
    run(&folder.join("store.toml").display().to_string(), &format!("--nodes 1 --rate 40 {flags}"))
}

fn count(run: &Run, f: &str, outcome: &str) -> u64 {
    run.results["operations"][f][outcome].as_u64().expect("a number")
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_write_with_an_unknown_answer_is_sent_once() {
    at_once(&["-TIMEOUT", "303"], |&name| {
        let run = match name {
            "303" => run_changed("http-303", &[("int(value) % 10", "int(value) // 1000 % 4")], ""),
            _ => run_store(
                "timeout",
                "--faults none --recovery-time 500ms --operation-timeout 3s --time-limit 3s",
            ),
        };
        let Some(run) = run else { return };
        run.assert_ends(0, "");
        assert!(count(&run, "write", "info") > 0, "{name}: {}", run.results["operations"]);
        // The servers log each write. Those of the keys `k1000`, `k1001`, … are not in the history.
        let log = run.file("nodes/n1/stderr.log");
        let writes = Regex::new(r"(SET|PUT).*\bk\d\b").expect("a pattern").find_iter(&log).count();
        assert!((1..=count(&run, "write", "invoked")).contains(&(writes as u64)), "{name}: {writes} writes");
    });
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_swap_that_answers_false_has_failed() {
    // Half of the swaps fail although the value is the old one.
    let unwilling = ("== asked[\"old\"]", "== asked[\"old\"] and asked[\"new\"] // 1000 % 2 == 0");
    let Some(run) = run_changed("http-cas-false", &[unwilling], "--workload cas-register") else { return };
    run.assert_ends(0, "");
    assert!(count(&run, "cas", "fail") > 0, "{}", run.results["operations"]);
}

#[test]
#[ignore = "second tier: needs Python"]
fn answers_that_do_not_fit_are_quoted_until_the_description_explains_them() {
    let quoted = ("(200, values[path])", "(200, '\"%s\"' % values[path])");
    let no_key = ("(404, \"\")", "(200, 'error: no such key')");
    let sometimes = "303 if int(value) % 10 == 0 else 200";
    // The last digit of a value is the number of its client, so "sometimes" can be most writes.
    let (never, always) = ((sometimes, "200"), (sometimes, "303"));
    let cases = [
        (quoted, "which no client has written", ("missing = [404]", "missing = [404]\ndecode = 'text'")),
        (no_key, "such as `200 OK error: no such key`", ("missing = [404]", "missing = ['no such key']")),
        (
            always,
            "with answers such as `303 See Other`",
            ("method = \"PUT\"", "method = 'PUT'\nsuccess = [303]"),
        ),
    ];
    at_once(&cases, |(server, reason, description)| {
        let server = if *server == always { vec![always] } else { vec![*server, never] };
        let explained = [&server[..], &[*description]].concat();
        for (changes, code, reason) in [(server, 4, *reason), (explained, 0, "")] {
            let Some(run) = run_changed("http-303", &changes, "") else { return };
            run.assert_ends(code, reason);
        }
    });
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_server_that_ends_at_its_start_is_quoted_from_both_logs() {
    let ends = ("values = {}", "print('no such table', flush=True); sys.exit('giving up')");
    let Some(run) = run_changed("http-303", &[ends], "") else { return };
    run.assert_ends(4, "no such table");
    run.assert_ends(4, "giving up");
}

#[test]
#[ignore = "second tier: needs Python"]
fn the_report_of_a_described_system_has_its_leader() {
    let system = format!("{}/examples/http-store/store.toml", env!("CARGO_MANIFEST_DIR"));
    let Some(run) = has_python().then(|| run(&system, "--nodes 2 --rate 20")).flatten() else { return };
    let page = run.file("report.html");
    assert!(
        page.contains("first seen at") && page.contains(r#""node":"n1","term":0"#),
        "{}",
        run.results["reasons"]
    );
}

/// The check limits the size of messages, so NATS rejects all later ones.
#[test]
#[ignore = "second tier: another system"]
fn a_message_that_nats_rejects_is_not_lost() {
    let checks = in_repository("tests/run-cases/nats-seq-0/checks");
    // The check must set its limit while the clients still send.
    reserve(Load::Heavy);
    let flags = format!(
        "--nodes 3 --workload set --rate 40 --time-limit 10s --serve-within 3s --checks {}",
        checks.display()
    );
    let Some(run) = has_python().then(|| run("nats", &flags)).flatten() else { return };
    // NATS rejects each later message, which is an outage. If the limit comes before the first one, the run has tested nothing.
    let (checkers, has_worked) = (&run.results["checkers"], count(&run, "add", "ok") > 0);
    run.assert_ends(if has_worked { 1 } else { 3 }, "");
    assert_eq!(checkers["linearizability"]["verdict"], "valid", "{checkers:#}");
    assert_eq!(checkers["recovery"]["found"][0]["name"] == "write outage", has_worked, "{checkers:#}");
    assert!(count(&run, "add", "fail") > 0, "NATS rejected no message");
}

#[test]
#[ignore = "second tier: another system"]
fn single_statements_of_postgres_are_serializable() {
    let Some(run) = run("postgres", "--nodes 1 --workload rw-register --concurrency 10") else { return };
    run.assert_ends(0, "");
}
