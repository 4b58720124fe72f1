//! Descriptions that need no program: gRPC, the headers of HTTP, and the clients of the built-in systems.

use crate::command::{Ended, Load, has, has_python, reserve, skip};
use crate::descriptions::doctor;

const GRPC: &str = r#"
client = "grpc"
flags = "--nodes 2"
node = { command = ["python3", "PROGRAMS/grpc_store.py", "{name}", "{client}"], environment.OTHERS = "{others}" }
grpc.read = { call = "Get", body = '{"key": "{key}"}', missing = ["NOT_FOUND", { if = "answer.value == 0" }], result = "/value", refused = [{ if = "answer['elsewhere']" }] }
grpc.write = { call = "Store/Put", body = '{"key": "{key}", "value": {value}}', refused = [{ if = "answer.elsewhere" }] }
status = { ask.call = "test.store.Store/Status", role = "answer.role", term = "headers.term" }
"#;

#[track_caller]
fn check(text: &str, expected_code: i32, parts: &[&str]) {
    reserve(Load::Heavy);
    let text = text.replace("PROGRAMS", concat!(env!("CARGO_MANIFEST_DIR"), "/tests/programs"));
    let Some(Ended { code, out, err }) = doctor(&text) else { return };
    assert!(code == expected_code && parts.iter().all(|part| out.contains(part)), "{code}: {out}{err}");
}

fn has_grpc() -> bool {
    has("python3", &["-c", "import grpc_reflection, grpc_tools"])
}

#[test]
#[ignore = "second tier: a server in Python"]
fn grpc_works_by_reflection_and_with_a_file_over_tls() {
    let secure = GRPC.replace(r#""{client}""#, r#""{client}", "{tls-key}""#)
        + "tls = {}\nproto = ['PROGRAMS/grpc_store.proto']";
    for text in [GRPC, &secure].into_iter().filter(|_| has_grpc()) {
        check(text, 0, &[r#""term":7"#, r#""role":"follower""#, "< NOT_FOUND", "refused with `OK"]);
    }
}

#[test]
#[ignore = "second tier: a server in Python"]
fn the_doctor_notices_a_refusal_that_passes_for_a_success_and_tries_each_operation() {
    let text = GRPC.replace("answer.elsewhere", "false") + "grpc.generate.call = 'Store/Next'";
    if has_grpc() {
        check(
            &text,
            4,
            &[
                "no read returns the value",
                "there is no method `Store/Next`",
                "next: correct the first of them, `write at n2`",
            ],
        );
    }
}

#[test]
#[ignore = "second tier: a server in Python"]
fn a_compare_and_set_works_with_etags() {
    let text = r#"client = "http"
node.command = ["python3", "PROGRAMS/etag_store.py", "{client-host}", "{client-port}"]
http.read = { path = "/{key}", result = "/{key}", version = "headers.etag" }
http.write = { method = "PUT", path = "/{key}", body = "{value}" }
http.cas = { method = "PUT", path = "/{key}", body = "{new}", headers.If-Match = "{version}" }"#;
    if has_python() {
        check(text, 0, &["ok: 2007"]);
        check(&text.replace("headers.etag", "headers.server"), 4, &["412 Precondition Failed"]);
    }
}

#[test]
#[ignore = "second tier: another system"]
fn a_description_can_choose_the_clients_of_zookeeper_and_nats() {
    let zookeeper = r#"client = "zookeeper"
node.command = ["java", "-cp", "/usr/share/java/*", "-Dzookeeper.admin.enableServer=false", "org.apache.zookeeper.server.ZooKeeperServerMain", "{client-port}", "{folder}"]"#;
    let nats = r#"client = "nats"
node.command = ["nats-server", "--name", "{name}", "--port", "{client-port}", "--jetstream", "--store_dir", "{folder}"]"#;
    if !std::path::Path::new("/usr/share/java/zookeeper.jar").exists() {
        return skip("there is no ZooKeeper (hint: apt-get install zookeeper)");
    }
    for text in [zookeeper, nats] {
        check(&format!("{text}\nstart.timeout = '60s'"), 0, &["it leads", "ok: 1006"]);
    }
}

#[test]
#[ignore = "second tier: another system"]
fn a_description_can_choose_the_clients_of_sql() {
    let postgres = r#"client = "postgres"
sql-arguments = ["-U", "tester", "-d", "template1"]
node.command = ["unshare", "--map-user=1000", "sh", "-c", """PATH=$PATH:$(ls -d /usr/lib/postgresql/*/bin | tail -1)
[ -e db ] || (initdb -D db -U tester --no-sync && echo host all all all trust >db/pg_hba.conf)
rm -f db/postmaster.pid; exec postgres -D db -c dynamic_shared_memory_type=mmap -h {name} -p {client-port} -k ''"""]"#;
    let mysql = r#"client = "mysql"
# InnoDB does not survive a kill just after it has created its files, so they are made first.
start.before-node = [{ command = ["mkdir", "test"] }, { command = ["mariadbd", "--no-defaults", "--user=root", "--datadir={folder}", "--bootstrap"] }]
node.command = ["mariadbd", "--no-defaults", "--user=root", "--datadir={folder}", "--port={client-port}", "--socket={node-folder}/s", "--skip-grant-tables", "--skip-name-resolve"]"#;
    for text in [postgres, mysql] {
        check(
            &format!("{text}\nstart.timeout = '60s'\nflags = '--workload cas-register'"),
            0,
            &["> commit", "ok: 2007"],
        );
    }
}

#[test]
fn a_description_can_make_an_error_of_resp_unknown() {
    let bare = include_str!("../../examples/rafture-bare.toml");
    check(bare, 0, &["refused with `another node leads`"]);
    check(&format!("resp.unknown = ['MOVED']\n{bare}"), 0, &["write at", " info: ", "MOVED"]);
}
