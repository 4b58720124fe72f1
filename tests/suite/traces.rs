//! `rafture check` with the traces of nodes.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::command::{Ended, end, rafture, run};

/// The two traces of the manual.
fn examples() -> [String; 2] {
    let page = include_str!("../../docs/trace-format.md");
    let mut blocks = page.split("```json\n").skip(1).filter_map(|rest| rest.split("```").next());
    [(); 2].map(|()| blocks.next().expect("an example").to_owned())
}

fn folder(files: &[(&str, &str)]) -> TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    for (name, text) in files {
        let file = folder.path().join(name);
        fs::create_dir_all(file.parent().expect("its folder")).expect("a folder");
        fs::write(file, text).expect("a file");
    }
    folder
}

fn check(folder: impl AsRef<Path>, arguments: &str) -> Ended {
    end(rafture(&format!("check {arguments}")).current_dir(folder))
}

fn result(ended: &Ended) -> Value {
    serde_json::from_str(&ended.out).unwrap_or_else(|error| panic!("{error}: {}{}", ended.out, ended.err))
}

#[test]
fn files_and_folders_of_traces_are_one_cluster() {
    let [n1, n2] = examples();
    let cut = format!("\u{feff}{n2}{{\"time\":9,\"eve");
    let all = folder(&[
        ("flat/n0.jsonl", ""),
        ("flat/n1.jsonl", &n1),
        ("flat/n2.log", &cut),
        ("flat/notes.txt", "hello"),
        ("deep/n1/trace.jsonl", &n1),
        ("deep/n1/other.jsonl", "{}"),
        ("deep/n2/trace.jsonl", &n2),
    ]);
    for arguments in
        ["flat", "flat/n0.jsonl flat/n1.jsonl flat/n2.log", "deep", "deep/n1 deep/n2/trace.jsonl"]
    {
        let ended = check(&all, &format!("--json {arguments}"));
        let result = result(&ended);
        assert_eq!((ended.code, &result["verdict"], &result["events"]), (0, &json!("valid"), &json!(5)));
        assert_eq!(result["tested"], json!({ "election-safety": 1, "state-machine-safety": 2 }));
        assert!(
            result["nodes"]["n1"].is_string() && result["untested"]["durable-state"].is_string(),
            "{result}"
        );
    }
    let notices = check(&all, "flat").err;
    for notice in
        ["`flat/notes.txt` is not a trace", "n2.log: line 3 is truncated", "n0.jsonl: the file is empty"]
    {
        assert!(notices.contains(notice), "{notices}");
    }
}

#[test]
fn a_violation_names_its_lines() {
    let [n1, n2] = examples();
    let all = folder(&[("n1.jsonl", &n1), ("n2.jsonl", &format!("\n{}", n2.replace("follower", "leader")))]);
    let ended = check(&all, "n1.jsonl n2.jsonl");
    let expected = "traces of n1, n2: invalid (5 events)
  election-safety: `n2` and `n1` were both leader of term 1
    n2.jsonl:2
    n1.jsonl:1
";
    assert!(ended.code == 1 && ended.out.starts_with(expected), "{}{}", ended.out, ended.err);
    let line = json!({ "node": "n2", "file": "n2.jsonl", "line": 2 });
    assert_eq!(result(&check(&all, "--json n1.jsonl n2.jsonl"))["violations"][0]["lines"][0], line);
}

#[test]
fn traces_that_compare_no_two_nodes_are_vacuous() {
    let [n1, _] = examples();
    let follower = r#"{"time":1,"event":"role","role":"follower","term":0}"#;
    let all = folder(&[("n1", &n1), ("empty", ""), ("a", follower), ("b", follower)]);
    for arguments in ["n1", "n1 empty", "a b", "--format trace empty"] {
        let ended = check(&all, arguments);
        assert!(
            ended.code == 3 && ended.out.contains("prove nothing"),
            "{arguments}: {}{}",
            ended.out,
            ended.err
        );
    }
}

#[test]
fn bad_input_gets_one_line() {
    let [n1, n2] = examples();
    let history = r#"{"process":1,"type":"invoke","f":"read","value":null}"#;
    let all = folder(&[
        ("n1", &n1),
        ("kind", &n2.replace("\"role\",\"role\"", "\"rule\",\"role\"")),
        ("field", &n2.replace("\"first\":1,", "")),
        ("zero", &n2.replace("\"first\":1", "\"first\":0")),
        ("large", &n2.replace("\"first\":1", &format!("\"first\":{}", u64::MAX))),
        ("history", history),
        ("nothing/.hidden", ""),
    ]);
    for (arguments, begin, part) in [
        ("kind n1", "kind:1:", "unknown variant `rule`"),
        ("n1 field", "field:2:", "missing field `first`"),
        ("n1 zero", "zero:2:", "add 1 to all indexes"),
        ("n1 large", "large:2:", "too large"),
        ("n1 history", "history:1:", "docs/trace-format.md"),
        ("n1 missing", "cannot read `missing`", ""),
        ("n1 ./n1", "`./n1` is given twice", ""),
        ("n1 --html page", "`--html` is for histories", ""),
        ("n1 --format jsonl", "`n1` is a trace, not a history", ""),
        ("nothing --format trace", "`nothing` is a folder without traces", ""),
    ] {
        let Ended { code, out, err } = check(&all, arguments);
        let is_right = err.starts_with(&format!("rafture: {begin}")) && err.contains(part);
        assert!(
            code == 254 && is_right && err.lines().count() == 1 && out.is_empty(),
            "{arguments}: {out}{err}"
        );
    }
}

#[test]
fn the_traces_of_a_run_are_valid() {
    let store = tempfile::tempdir().expect("a folder");
    let (code, results) = run(store.path(), "--nodes 3 --faults none --time-limit 1s --recovery-time 200ms");
    assert_eq!(code, 0, "{results}");
    for arguments in ["--json latest/nodes", "--json --format trace latest"] {
        let result = result(&check(&store, arguments));
        assert_eq!(result["verdict"], "valid", "{result}");
        assert!(result["tested"]["log-matching"].is_u64() && result["nodes"]["n3"].is_string(), "{result}");
    }
    assert_eq!(result(&check(&store, "--json latest"))["format"], "jsonl", "a run stands for its history");
}
