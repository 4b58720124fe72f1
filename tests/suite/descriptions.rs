//! Descriptions with a status, commands and steps: those that are shipped, `rafture init --like`, and `rafture doctor FILE.toml`.

use std::fs;

use crate::command::{
    Ended, Folder, Load, Run, at_once, end, has_python, in_repository, need, rafture, reserve,
};

#[test]
#[ignore = "second tier: another system"]
fn the_doctor_tries_a_copy_of_a_shipped_description() {
    let folder = Folder::new();
    assert_eq!(folder.end("init --like dqlite").code, 0);
    let text = folder.read("dqlite.toml");
    let Some(Ended { code, out, err }) = doctor(&text) else { return };
    assert!(code == 0 && out.contains(r#"{"role":"leader"}"#) && out.contains("yes add"), "{out}{err}");
}

#[test]
fn a_shipped_description_is_copied_with_its_script() {
    let folder = Folder::new();
    let init = |arguments: &str| folder.end(&format!("init {arguments}"));
    assert_eq!((init("--like ovsdb").code, init("--like ovsdb second").code), (0, 0));
    let read = |name: &str| fs::read_to_string(folder.join(name)).expect(name);
    assert!(read("ovsdb.toml").contains("ovsdb_client.py") && read("ovsdb_client.py").contains("transact"));
    // A script that the user has changed stays, and no description is left without its script.
    folder.write("ovsdb_client.py", "mine");
    assert_eq!((init("--like ovsdb third").code, read("ovsdb_client.py")), (254, "mine".into()));
    assert!(!folder.join("third.toml").exists());
    assert!(init("--like ratis").code == 0 && read("RatisClient.java").contains("class Kit"));
    assert!(init("--like chess").err.contains("(hint: one of redis, "));
    assert!(end(&mut rafture("systems")).out.contains("install: apt-get install go-dqlite"));
}

/// What the doctor says about a description. `None` if it cannot run here.
pub(crate) fn doctor(text: &str) -> Option<Ended> {
    let folder = Folder::with(&[("my.toml", text)]);
    end(folder.command("doctor my.toml").env("TMPDIR", folder.path())).if_possible()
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
    need!(has_python());
    let text = include_str!("../run-cases/leader-unknown/store.toml");
    let text =
        text.replace("../../server/server.py", &in_repository("tests/server/server.py").to_string_lossy());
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
    let store = in_repository("tests/programs/store.py").display().to_string();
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
    let Some(run) = Run::in_folder(Folder::with(&[("my.toml", &text)]), "run --system my.toml --rate 200")
    else {
        return;
    };
    let results = run.assert_ends(1, "n1 logged a fatal line: PANIC at n1");
    assert!(run.file("samples.jsonl").contains(r#""term":7"#), "{results:#}");
}

#[test]
fn wrong_flags_and_faults_in_a_description_are_one_line() {
    let folder = Folder::new();
    for (key, expected) in [
        ("flags = '--nodse 3'", "`flags` in `my.toml`: unexpected argument '--nodse'"),
        ("flags = '--nodes many'", "`flags` in `my.toml`: invalid value 'many'"),
        ("avoid-faults = ['meteor']", "`avoid-faults` in `my.toml`: "),
        ("faults.kill.apply.resp = ['A']", "my.toml: `faults.kill` has the name of a built-in fault"),
        ("faults.a = { apply.resp = ['A'], target = 'some' }", "`faults.a.target`: unknown target `some`"),
        ("faults.seal.apply.resp = ['A']\nflags = '--faults sael'", "snapshot, seal)"),
        ("options.a.values = [1, 2]\nflags = '--option a=3'", "cannot be `3` (hint: one of 1, 2)"),
    ] {
        folder.write("my.toml", format!("client = 'resp'\n{key}\nnode.command = ['cat']"));
        folder.end("run --nodes 1 --system my.toml").assert_refused(&[expected]);
    }
}

/// A Redis that serves only a client with a certificate and a password. It forgets that client's user at each restart.
const LOCKED_REDIS: &str = r#"client = "resp"
flags = "--nodes 1 --concurrency 2 --operation-timeout 5s --recovery-time 2s --serve-within 30s --option limit=2"
tls = {}
resp.auth = ["AUTH", "tester", "{password}"]
options.limit = { values = [1, 2], summary = "bytes of memory" }
node.command = ["redis-server", "./redis.conf"]
node.files."redis.conf" = """
bind {client-host}
port 0
protected-mode no
tls-port {client-port}
tls-cert-file {tls-cert}
tls-key-file {tls-key}
tls-ca-cert-file {tls-ca}
tls-auth-clients yes
appendonly yes
appendfsync always
user default on nopass -@all +acl
"""
start.after-cluster = [{ resp = ["ACL", "GENPASS"], keep.password = "text" }]
start.after-each-start = [{ resp = ["ACL", "SETUSER", "tester", "on", ">{password}", "~*", "+@all"] }]
[faults.full]
apply = { resp = ["CONFIG", "SET", "maxmemory", "{limit}"] }
proof = { resp = ["SET", "proof", "1"], ok = "'OOM' in text" }
undo = { resp = ["CONFIG", "SET", "maxmemory", "0"] }
"#;

/// Runs a description with a schedule. The description is gone afterwards.
fn run_described(text: &str, schedule: &str) -> Option<Run> {
    let folder = Folder::new();
    Run::scheduled(
        schedule,
        &format!("--system {} --rate 30 --seed 1", folder.write("my.toml", text).display()),
    )
}

const FULL_THEN_KILL: &str =
    r#"fault = [{ fault = "full", at = "1s", for = "300ms" }, { fault = "kill", at = "3s", for = "200ms" }]"#;

#[test]
#[ignore = "second tier: another system"]
fn a_server_with_tls_and_a_password_survives_a_restart_and_a_fault_of_its_own() {
    let Some(run) = run_described(LOCKED_REDIS, FULL_THEN_KILL) else { return };
    let (results, ledger) = (run.assert_ends(0, ""), run.file("faults.jsonl"));
    assert_eq!(results["faults"]["full"]["proven"], 1, "{results:#}");
    assert!(ledger.contains(r#""undo":"CONFIG SET maxmemory 0""#) && ledger.contains("OOM"), "{ledger}");
    // A stored run needs no description.
    run.store.end("report latest").with_code(0);
    assert!(run.file("report.html").contains("full@"));
}

#[test]
#[ignore = "second tier: another system"]
fn a_wrong_fault_is_never_valid_and_accuses_nobody() {
    let cases = [
        // It takes effect although it seems to fail, so the server stays full unless it is undone.
        (r#""{limit}"] }"#, r#""{limit}"], ok = "false" }"#, 3, "`full` never took effect"),
        (r#""0"]"#, r#""none"]"#, 4, "`faults.full.undo` does not succeed"),
        ("'OOM' in text", "false", 3, "its proof failed"),
    ];
    // The handshakes of three runs at once would overload a busy machine.
    let plain = LOCKED_REDIS.replace("tls = {}", "tls.ports = []").replace("tls-port", "port");
    at_once(&cases, |&(right, wrong, expected, reason)| {
        let Some(run) = run_described(&plain.replace(right, wrong), FULL_THEN_KILL) else { return };
        run.assert_ends(expected, reason);
    });
}

#[test]
#[ignore = "second tier: another system"]
fn the_doctor_shows_progress_options_kept_values_and_faults() {
    let slow = LOCKED_REDIS.replace("after-cluster = [", "after-cluster = [{ command = ['sleep', '4'] }, ");
    let wrong = r#"[faults]
        save = { apply.resp = ["SAVE"], proof.resp = ["PING"] }
        mark = { apply.resp = ["SET", "m", "1"], proof = { resp = ["GET", "m"], ok = "answer == 1" }, undo.resp = ["PING"] }"#;
    let Some(Ended { code, out, err }) = doctor(&(slow + wrong)) else { return };
    assert!(code == 4 && err.contains("the step `sleep 4` has not ended"), "{out}{err}");
    for part in [
        "--option limit=1|2",
        "yes kept {password}",
        "yes restart",
        "maxmemory 2",
        "yes proof of full",
        "no  proof of save",
        "yes undo of full  ",
        "no  undo of mark",
    ] {
        assert!(out.contains(part), "{part}: {out}");
    }
}

#[test]
#[ignore = "second tier: another system"]
fn vault_survives_faults_and_is_unsealed_after_each_restart() {
    reserve(Load::Heavy);
    let schedule = r#"fault = [
        { fault = "rotate-key", at = "2s", for = "1s" },
        { fault = "kill@follower", at = "3s", for = "1s" },
        { fault = "pause@leader", at = "7s", for = "3s" },
        { fault = "partition:isolate@one", at = "13s", for = "2s" },
        { fault = "seal", at = "19s", for = "1s" },
        { fault = "power-loss@all", at = "25s", for = "1s" },
    ]"#;
    let Some(run) = Run::scheduled(schedule, "--system vault --rate 30 --seed 1") else { return };
    let results = run.assert_ends(0, "");
    assert_eq!(results["faults"]["seal"]["proven"], 1, "{results:#}");
    assert!(run.file("samples.jsonl").contains(r#""role":"leader""#), "{results:#}");
}

#[test]
#[ignore = "second tier: needs Python"]
fn requests_over_https_have_the_client_certificate_and_the_token_of_the_latest_start() {
    need!(has_python());
    let text = r#"client = "http"
flags = "--nodes 1 --concurrency 2 --operation-timeout 5s --recovery-time 3s --serve-within 30s"
tls.client-name = "tester"
headers.Token = "{token}"
node.command = ["python3", "STORE", "{client-host}", "{client-port}", "{tls-ca}", "{tls-key}"]
start.after-each-start = [{ path = "/login", keep.token = "answer.tester" }]
http.read = { path = "/{key}", missing = [404] }
http.write = { method = "PUT", path = "/{key}", body = "{value}" }
"#;
    let text = text.replace("STORE", &in_repository("tests/programs/https_store.py").to_string_lossy());
    let schedule = r#"fault = [{ fault = "kill", at = "3s", for = "200ms" }]"#;
    let Some(run) = run_described(&text, schedule) else { return };
    run.assert_ends(0, "");
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_server_gets_large_values_only_with_the_option_that_its_placeholder_adds() {
    let folder = Folder::copy_of(&["small-store"]);
    folder.edit("store.toml", "{value}", "{value}{value-padding}");
    for sizes in ["small", "mixed"] {
        let line = "run --system store.toml --faults none --time-limit 3s --rate 200 --keep all --seed 1";
        let Some(run) = Run::in_folder(&folder, &format!("{line} --option value-sizes={sizes}")) else {
            return;
        };
        run.assert_ends(0, "");
        let log = run.file("nodes/n1/data/changes.log");
        assert_eq!(log.lines().any(|line| line.len() > 100), sizes == "mixed");
    }
}
