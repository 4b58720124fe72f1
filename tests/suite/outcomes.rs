//! Correct systems with unusual answers are not accused. The programs are in `tests/run-cases`, where `case.txt` explains each.

use std::fs;
use std::path::{Path, PathBuf};

use regex::Regex;
use serde_json::Value;
use tempfile::TempDir;

use crate::command::{Load, at_once, reserve, run_if_possible};
use crate::own_system::has_python;

/// The clients are patient, because the machine may be slow.
const SHORT: &str = "--faults none --recovery-time 500ms --operation-timeout 3s --seed 1";

fn case(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/run-cases").join(name)
}

/// A run that has ended.
struct Run {
    code: i32,
    results: Value,
    store: TempDir,
}

impl Run {
    /// `None` if it is not possible here.
    fn of(system: &str, flags: &str) -> Option<Run> {
        let store = tempfile::tempdir().expect("a folder");
        let limit = if flags.contains("--time-limit") { "" } else { "--time-limit 3s" };
        let flags = [SHORT, limit, flags].into_iter().flat_map(str::split_whitespace);
        let flags = ["--system", system].into_iter().chain(flags);
        let (code, results) = run_if_possible(store.path(), &flags.collect::<Vec<_>>())?;
        Some(Run { code, results, store })
    }

    /// A run of the server of a case, after these texts were replaced in it and in its description.
    fn changed(name: &str, changes: &[(&str, &str)], flags: &str) -> Option<Run> {
        let folder = tempfile::tempdir().expect("a folder");
        let files = ["server.py", "store.toml"];
        let mut texts =
            files.map(|file| fs::read_to_string(case(name).join(file)).expect("a file of the case"));
        for (old, new) in changes {
            let text = texts.iter_mut().find(|text| text.contains(old)).expect(old);
            *text = text.replace(old, new);
        }
        for (file, text) in files.iter().zip(texts) {
            fs::write(folder.path().join(file), text).expect("a file");
        }
        let system = folder.path().join("store.toml").display().to_string();
        has_python().then(|| Run::of(&system, &format!("--nodes 1 --rate 40 {flags}")))?
    }

    fn count(&self, f: &str, outcome: &str) -> u64 {
        self.results["operations"][f][outcome].as_u64().expect("a number")
    }

    #[track_caller]
    fn ends(&self, code: i32, reason: &str) {
        let reasons = self.results["reasons"].to_string();
        assert!(self.code == code && reasons.contains(reason), "{}: {reasons}", self.code);
    }
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_write_with_an_unknown_answer_is_sent_once() {
    let cases = [
        ("resp-timeout", ("count % 20", "count % 5")),
        ("http-303", ("int(value) % 10", "int(value) // 1000 % 4")),
    ];
    at_once(&cases, |(name, more_often)| {
        let Some(run) = Run::changed(name, &[*more_often], "") else { return };
        run.ends(0, "");
        assert!(run.count("write", "info") > 0, "{name}: {}", run.results["operations"]);
        // The servers log each write. Those of the keys `k1000`, `k1001`, … are not in the history.
        let log = fs::read_to_string(run.store.path().join("latest/nodes/n1/stderr.log")).expect("a log");
        let writes = Regex::new(r"(SET|PUT).*\bk\d\b").expect("a pattern").find_iter(&log).count();
        assert!((1..=run.count("write", "invoked")).contains(&(writes as u64)), "{name}: {writes} writes");
    });
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_swap_that_answers_false_has_failed() {
    // Half of the swaps fail although the value is the old one.
    let unwilling = ("== asked[\"old\"]", "== asked[\"old\"] and asked[\"new\"] // 1000 % 2 == 0");
    let Some(run) = Run::changed("http-cas-false", &[unwilling], "--workload cas-register") else { return };
    run.ends(0, "");
    assert!(run.count("cas", "fail") > 0, "{}", run.results["operations"]);
}

#[test]
#[ignore = "second tier: needs Python"]
fn answers_that_do_not_fit_are_quoted_until_the_description_explains_them() {
    let quoted = ("self.answer(200, value)", "self.answer(200, b'\"%s\"' % value)");
    let no_key = ("self.answer(404)", "self.answer(200, b'error: no such key')");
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
            let Some(run) = Run::changed("http-303", &changes, "") else { return };
            run.ends(code, reason);
        }
    });
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_server_that_ends_at_its_start_is_quoted_from_both_logs() {
    let ends = ("values = {}", "print('no such table', flush=True); sys.exit('giving up')");
    let Some(run) = Run::changed("http-303", &[ends], "") else { return };
    run.ends(4, "no such table");
    run.ends(4, "giving up");
}

#[test]
#[ignore = "second tier: needs Python"]
fn the_report_of_a_described_system_has_its_leader() {
    let system = format!("{}/examples/http-store/store.toml", env!("CARGO_MANIFEST_DIR"));
    let Some(run) = has_python().then(|| Run::of(&system, "--nodes 2 --rate 20")).flatten() else { return };
    let page = fs::read_to_string(run.store.path().join("latest/report.html")).expect("a report");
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
    let checks = case("nats-seq-0/checks");
    // The check must set its limit while the clients still send.
    reserve(Load::Heavy);
    let flags = format!(
        "--nodes 3 --workload set --rate 40 --time-limit 10s --serve-within 3s --checks {}",
        checks.display()
    );
    let Some(run) = has_python().then(|| Run::of("nats", &flags)).flatten() else { return };
    // NATS rejects each later message, which is an outage. If the limit comes before the first one, the run has tested nothing.
    let (checkers, has_worked) = (&run.results["checkers"], run.count("add", "ok") > 0);
    run.ends(if has_worked { 1 } else { 3 }, "");
    assert_eq!(checkers["linearizability"]["verdict"], "valid", "{checkers:#}");
    assert_eq!(checkers["recovery"]["found"][0]["name"] == "write outage", has_worked, "{checkers:#}");
    assert!(run.count("add", "fail") > 0, "NATS rejected no message");
}

#[test]
#[ignore = "second tier: another system"]
fn single_statements_of_postgres_are_serializable() {
    let Some(run) = Run::of("postgres", "--nodes 1 --workload rw-register --concurrency 10") else { return };
    run.ends(0, "");
}
