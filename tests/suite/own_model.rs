//! `--model PROGRAM`: the examples, and programs that break.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::command::{Ended, Folder, Run, end, has, has_python, need, rafture};
use crate::programs::write_script;

fn example(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/models").join(name)
}

fn check(model: &Path, flags: &str, files: &[&Path]) -> Ended {
    end(rafture(&format!("check {flags}")).arg("--model").arg(model).args(files))
}

/// Porcupine's operations on the versioned store, one after the other: the operation, a value, a version and the error.
fn versioned(path: &Path, operations: &[(u8, &str, u8, &str)]) {
    let line = |(&(op, value, version, error), time): (&(u8, &str, u8, &str), u32)| {
        let (given, none) = ((value, version), ("", 0));
        let (input, output) = if op == 1 { (given, none) } else { (none, given) };
        let operation = json!({
            "ClientId": 0, "Call": 2 * time, "Return": 2 * time + 1,
            "Input": {"Op": op, "Key": "k", "Value": input.0, "Version": input.1},
            "Output": {"Value": output.0, "Version": output.1, "Err": error},
        });
        format!("{operation}\n")
    };
    fs::write(path, operations.iter().zip(1..).map(line).collect::<String>()).expect("a file");
}

fn assert_is_versioned_store(model: &Path) {
    let folder = Folder::new();
    let (file, witness) = (folder.join("history"), folder.join("witness"));
    let before = [(1, "a", 0, "OK"), (1, "b", 0, "ErrVersion"), (1, "c", 1, "ErrMaybe")];
    for (last, code) in
        [((0, "a", 1, "OK"), 0), ((0, "b", 1, "OK"), 1), ((1, "d", 0, "OK"), 1), ((0, "c", 2, "OK"), 0)]
    {
        versioned(&file, &[&before[..], &[last]].concat());
        let ended = check(model, &format!("--witness {}", witness.display()), &[&file]);
        assert_eq!(ended.code, code, "{last:?}: {ended}");
    }
    let verify = || {
        let mut command = rafture("history verify");
        command.args([&file, &witness]);
        command
    };
    assert_eq!(end(verify().arg("--model").arg(model)).code, 0);
    assert!(end(&mut verify()).err.contains("(hint: --model PROGRAM)"), "a witness starts no program");
}

#[test]
#[ignore = "second tier: needs Python"]
fn the_versioned_store_in_python() {
    if has_python() {
        assert_is_versioned_store(&example("versioned_store.py"));
    }
}

#[test]
#[ignore = "second tier: needs Go"]
fn the_versioned_store_in_go() {
    let folder = Folder::new();
    let model = folder.join("model");
    if has("go", &["version"]) {
        end(Command::new("go").args(["build", "-o"]).arg(&model).arg(example("versioned_store.go")))
            .with_code(0);
        assert_is_versioned_store(&model);
    }
}

const STALE: &str = r#"{"process":0,"type":"invoke","f":"write","value":1}
{"process":0,"type":"ok","f":"write","value":1}
{"process":0,"type":"invoke","f":"write","value":2}
{"process":0,"type":"ok","f":"write","value":2}
{"process":0,"type":"invoke","f":"write","value":3}
{"process":0,"type":"ok","f":"write","value":3}
{"process":1,"type":"invoke","f":"read"}
{"process":1,"type":"ok","f":"read","value":2}
"#;

#[test]
#[ignore = "second tier: needs Python"]
fn the_register_in_python_has_the_counterexample_of_the_built_in_one() {
    need!(has_python());
    let folder = Folder::new();
    let (file, page) = (folder.join("history"), folder.join("page.html"));
    fs::write(&file, STALE).expect("a file");
    let failure = |model: &Path| {
        let ended = check(model, &format!("--json --html {}", page.display()), &[&file]);
        ended.json()["failure"].clone()
    };
    let own = failure(&example("register.py"));
    assert!(fs::read_to_string(&page).expect("a page").contains("register.py"));
    assert_eq!(own["operations"].as_array().map(Vec::len), Some(3));
    assert_eq!(own, failure(Path::new("register")));
}

/// A shell script that answers `init`, and then runs `step` for each question.
fn script(folder: &Path, step: &str) -> PathBuf {
    let path = folder.join("model.sh");
    let init = r#"*init*) echo '{"state": null}';;"#;
    write_script(&path, &format!("while read -r line; do case $line in {init} *) {step};; esac; done"));
    path
}

#[test]
fn a_program_that_breaks_is_an_error_that_quotes_it() {
    let folder = Folder::new();
    let file = folder.write("history", STALE);
    for (step, flags, quoted) in [
        (
            "echo no such luck >&2; exit 3",
            "",
            ["ended with exit code 3 when it was asked `{", "it wrote: no such luck"],
        ),
        (
            "echo thinking >&2; sleep 600",
            "--time-limit 6s",
            ["did not answer within 3s", "it wrote: thinking"],
        ),
        ("echo debug output", "", ["answered `debug output`", "other output belongs on standard error"]),
        (r#"echo '{"states": [1]}'; echo '{"states": [1]}'"#, "", ["answered `{", "in one line"]),
    ] {
        let ended = check(&script(folder.path(), step), flags, &[&file]);
        assert_eq!((ended.code, ended.err.lines().count()), (254, 1), "{step}: {ended}");
        assert!(quoted.iter().all(|text| ended.err.contains(text)), "{step}: {ended}");
    }
    assert!(check(&file, "", &[&file]).err.contains("(hint: chmod +x "));
}

#[test]
fn a_file_that_breaks_the_program_does_not_stop_the_others() {
    let folder = Folder::new();
    let (good, bad) = (folder.join("good"), folder.join("bad"));
    fs::write(&good, STALE).expect("a file");
    fs::write(&bad, STALE.replace("write", "explode")).expect("a file");
    let model = script(folder.path(), r#"case $line in *explode*) exit 1;; esac; echo '{"states": [null]}'"#);
    let ended = check(&model, "--json", &[&bad, &good]);
    let verdict = |line| serde_json::from_str::<Value>(line).expect("an object")["verdict"].clone();
    assert_eq!(ended.out.lines().map(verdict).collect::<Vec<_>>(), ["error", "valid"], "{ended}");
}

#[test]
fn a_run_is_judged_by_the_program() {
    let folder = Folder::new();
    let model = script(folder.path(), r#"echo '{"states": []}'"#);
    let flags = format!(
        "--nodes 3 --faults none --time-limit 1s --recovery-time 100ms --rate 50 --model {}",
        model.display()
    );
    let results = Run::command(&folder.join("runs"), &flags).with_code(1).json();
    assert_eq!(results["checkers"]["linearizability"]["model"], json!(model), "{results}");
    assert!(results["command"].as_str().is_some_and(|command| command.contains(" --model ")), "{results}");
}
