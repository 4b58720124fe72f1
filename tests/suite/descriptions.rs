//! Descriptions with a status, commands and steps: those that are shipped, `rafture init --like`, and `rafture doctor FILE.toml`.

use std::fs;
use std::path::Path;

use crate::command::{Ended, end, rafture, run_if_possible, skip};
use crate::own_system::has_python;

fn in_repository(path: &str) -> String {
    format!("{}/{path}", env!("CARGO_MANIFEST_DIR"))
}

fn samples(store: &Path) -> String {
    fs::read_to_string(store.join("latest/samples.jsonl")).expect("samples")
}

#[test]
#[ignore = "second tier: another system"]
fn the_doctor_tries_a_copy_of_a_shipped_description() {
    let folder = tempfile::tempdir().expect("a folder");
    assert_eq!(end(rafture("init --like dqlite").current_dir(&folder)).code, 0);
    let text = fs::read_to_string(folder.path().join("dqlite.toml")).expect("a copy");
    let Some(Ended { code, out, err }) = doctor(&text) else { return };
    assert!(code == 0 && out.contains(r#"{"role":"leader"}"#) && out.contains("yes add"), "{out}{err}");
}

#[test]
fn a_shipped_description_is_copied_with_its_script() {
    let folder = tempfile::tempdir().expect("a folder");
    let init = |arguments: &str| end(rafture(&format!("init {arguments}")).current_dir(&folder));
    assert_eq!((init("--like ovsdb").code, init("--like ovsdb second").code), (0, 0));
    let read = |name: &str| fs::read_to_string(folder.path().join(name)).expect(name);
    assert!(read("ovsdb.toml").contains("ovsdb_client.py") && read("ovsdb_client.py").contains("transact"));
    // A script that the user has changed stays, and no description is left without its script.
    fs::write(folder.path().join("ovsdb_client.py"), "mine").expect("a file");
    assert_eq!((init("--like ovsdb third").code, read("ovsdb_client.py")), (254, "mine".into()));
    assert!(!folder.path().join("third.toml").exists());
    assert!(init("--like chess").err.contains("(hint: one of consul, "));
    assert!(end(&mut rafture("systems")).out.contains("install: apt-get install go-dqlite"));
}

/// What the doctor says about a description. `None` if it cannot run here.
fn doctor(text: &str) -> Option<Ended> {
    let folder = tempfile::tempdir().expect("a folder");
    fs::write(folder.path().join("my.toml"), text).expect("a file");
    let ended = end(rafture("doctor my.toml").current_dir(&folder).env("TMPDIR", folder.path()));
    if ended.err.contains("cannot run here") {
        skip(&ended.err);
        return None;
    }
    Some(ended)
}

#[test]
fn the_doctor_tries_each_part_of_the_built_in_node() {
    let text = fs::read_to_string(in_repository("examples/rafture.toml")).expect("an example");
    let Some(Ended { code, out, err, .. }) = doctor(&text.replace("hash = ", "# hash = ")) else { return };
    assert_eq!(code, 0, "{out}{err}");
    for part in
        ["yes status of n3", "> RAFT.INFO", "< +OK", "yes snapshot", "yes transfer", "yes add", "yes restart"]
    {
        assert!(out.contains(part), "{part}: {out}");
    }
    assert!(
        out.lines()
            .any(|line| line.contains("status.hash") && line.ends_with("checks: state-machine-safety")),
        "{out}"
    );
}

#[test]
#[ignore = "second tier: needs Python"]
fn the_doctor_shows_an_answer_that_does_not_fit_and_infers_the_leader() {
    if !has_python() {
        return;
    }
    let case = in_repository("tests/run-cases/leader-unknown");
    let text = fs::read_to_string(format!("{case}/store.toml")).expect("a description");
    let text = text.replace("server.py", &format!("{case}/server.py"));
    let Some(Ended { code, out, .. }) =
        doctor(&text.replace("missing = [404]", "missing = [404]\nvalue = 'answer + 1'"))
    else {
        return;
    };
    assert_eq!(code, 4, "{out}");
    for part in
        ["ok: 1007; expected `ok: 1006`", "< 200 OK 1006", "inferred: only n1 accepts writes", "status.role"]
    {
        assert!(out.contains(part), "{part}: {out}");
    }
}

#[test]
#[ignore = "second tier: needs Python"]
fn steps_run_and_the_log_gives_a_status_and_fatal_lines() {
    if !has_python() {
        return;
    }
    let folder = tempfile::tempdir().expect("a folder");
    let store = in_repository("tests/programs/store.py");
    let text = format!(
        r#"client = "resp"
flags = "--nodes 1 --faults none --rate 50 --time-limit 1s --recovery-time 1s"
fatal = ['^PANIC']
node.command = ["sh", "-c", "cat {{cluster-folder}}/lines; exec python3 {store} {{client-host}} {{client-port}} none"]
start.before-cluster = [{{ command = ["sh", "-c", "printf 'leader in 7\\nPANIC at {{name}}\\n' >{{cluster-folder}}/lines"] }}]
start.after-node = [{{ resp = ["SET", "seen", "{{number}}"] }}, {{ resp = ["GET", "seen"], ok = "answer == number" }}]
status = {{ log = '(?<role>\w+) in (?<term>\d+)', role = "answer.role", term = "answer.term" }}
"#
    );
    let file = folder.path().join("my.toml");
    fs::write(&file, text).expect("a file");
    let Some((code, results)) = run_if_possible(folder.path(), &["--system", &file.display().to_string()])
    else {
        return;
    };
    assert_eq!(code, 1, "{results:#}");
    assert!(results["reasons"].to_string().contains("n1 logged a fatal line: PANIC at n1"), "{results:#}");
    assert!(samples(folder.path()).contains(r#""term":7"#), "{results:#}");
}

#[test]
fn wrong_flags_and_faults_in_a_description_are_one_line() {
    let folder = tempfile::tempdir().expect("a folder");
    for (key, expected) in [
        ("flags = '--nodse 3'", "`flags` in `my.toml`: unexpected argument '--nodse'"),
        ("flags = '--nodes many'", "`flags` in `my.toml`: invalid value 'many'"),
        ("avoid-faults = ['meteor']", "`avoid-faults` in `my.toml`: "),
    ] {
        fs::write(folder.path().join("my.toml"), format!("client = 'resp'\n{key}\nnode.command = ['cat']"))
            .expect("a file");
        let Ended { code, err, .. } = end(rafture("run --nodes 1 --system my.toml").current_dir(&folder));
        assert!(code == 254 && err.contains(expected) && err.lines().count() == 1, "{code}: {err}");
    }
}
