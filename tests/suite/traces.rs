//! `rafture check` with the traces of nodes.

use std::path::Path;

use serde_json::json;

use crate::command::{Ended, Folder, Run, end, rafture};

/// The two traces of the manual.
fn examples() -> [String; 2] {
    let page = include_str!("../../docs/trace-format.md");
    let mut blocks = page.split("```json\n").skip(1).filter_map(|rest| rest.split("```").next());
    [(); 2].map(|()| blocks.next().expect("an example").to_owned())
}

fn check(folder: impl AsRef<Path>, arguments: &str) -> Ended {
    end(rafture(&format!("check {arguments}")).current_dir(folder))
}

#[test]
fn files_and_folders_of_traces_are_one_cluster() {
    let [n1, n2] = examples();
    let cut = format!("\u{feff}{n2}{{\"time\":9,\"eve");
    let all = Folder::with(&[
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
        let result = ended.json();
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
    let all =
        Folder::with(&[("n1.jsonl", &n1), ("n2.jsonl", &format!("\n{}", n2.replace("follower", "leader")))]);
    let ended = check(&all, "n1.jsonl n2.jsonl");
    let expected = "traces of n1, n2: invalid (5 events)
  election-safety: `n2` and `n1` were both leader of term 1
    n2.jsonl:2
    n1.jsonl:1
";
    assert!(ended.code == 1 && ended.out.starts_with(expected), "{ended}");
    let line = json!({ "node": "n2", "file": "n2.jsonl", "line": 2 });
    assert_eq!(check(&all, "--json n1.jsonl n2.jsonl").json()["violations"][0]["lines"][0], line);
}

#[test]
fn traces_that_compare_no_two_nodes_are_vacuous() {
    let [n1, _] = examples();
    let follower = r#"{"time":1,"event":"role","role":"follower","term":0}"#;
    let all = Folder::with(&[("n1", &n1), ("empty", ""), ("a", follower), ("b", follower)]);
    for arguments in ["n1", "n1 empty", "a b", "--format trace empty"] {
        let ended = check(&all, arguments);
        assert!(ended.code == 3 && ended.out.contains("prove nothing"), "{arguments}: {ended}");
    }
}

#[test]
fn bad_input_gets_one_line() {
    let [n1, n2] = examples();
    let history = r#"{"process":1,"type":"invoke","f":"read","value":null}"#;
    let all = Folder::with(&[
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
        check(&all, arguments).assert_refused(&[&format!("rafture: {begin}"), part]);
    }
}

#[test]
fn the_traces_of_a_run_are_valid() {
    let store = Folder::new();
    Run::command(store.path(), "--nodes 3 --faults none --time-limit 1s --recovery-time 200ms").with_code(0);
    for arguments in ["--json latest/nodes", "--json --format trace latest"] {
        let result = check(&store, arguments).json();
        assert_eq!(result["verdict"], "valid", "{result}");
        assert!(result["tested"]["log-matching"].is_u64() && result["nodes"]["n3"].is_string(), "{result}");
    }
    assert_eq!(check(&store, "--json latest").json()["format"], "jsonl", "a run stands for its history");
}
