//! `rafture init --client`, and the one client process that serves a whole run.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use rafture_workloads::systems::described::kits::KITS;
use serde_json::{Value, json};

use crate::command::{Ended, Folder, Load, Run, end, has_python, need, rafture, reserve, skip};

/// The body of `write` in the kit for Python.
const WRITE: &str = r#"self.call(f"SET {key} {value}")"#;

struct Kit(Folder);

impl Kit {
    fn new(language: &str) -> Kit {
        reserve(Load::Heavy);
        let kit = Kit(Folder::new());
        assert_eq!(kit.command(&format!("init --client {language}")).code, 0);
        kit
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.join("client").join(name)
    }

    fn read(&self, name: &str) -> String {
        self.0.read(&format!("client/{name}"))
    }

    fn with(self, name: &str, old: &str, new: &str) -> Kit {
        assert!(self.read(name).contains(old), "{name} lacks {old}");
        fs::write(self.path(name), self.read(name).replacen(old, new, 1)).expect("a file");
        self
    }

    fn command(&self, line: &str) -> Ended {
        end(rafture(line).current_dir(&self.0).env("TMPDIR", self.0.path()))
    }

    fn run(&self, flags: &str) -> Option<(i32, Value)> {
        let line = format!("--system {} --rate 100 --seed 1 {flags}", self.path("store.toml").display());
        let ended = Run::command(&self.path("runs"), &line).if_possible()?;
        Some((ended.code, ended.json()))
    }
}

#[test]
fn a_kit_replaces_no_file() {
    let kit = Kit::new("python");
    assert!(kit.command("init --client go").err.contains("exists already"));
    assert!(kit.read("store.toml").contains("client.py") && !kit.path("client.go").exists());
}

/// Each form of a function gets one request. `sent` says whether its request had been sent when the kit answered.
#[test]
fn the_python_kit_reports_only_what_has_happened() {
    let forms = [
        ("write", "def f(*_): send()", "write_ok sent"),
        ("write", "async def f(*_): await later()", "write_ok sent"),
        ("write", "def f(*_): return later()", "write_ok sent"),
        ("write", "async def f(*_): return later()", "write_ok sent"),
        ("write", "async def f(*_): await asyncio.create_task(later())", "write_ok sent"),
        ("write", "def f(*_): return ThreadPoolExecutor().submit(send)", "write_ok sent"),
        ("write", "def f(*_): later()", "13"),
        ("write", "async def f(*_): later()", "13"),
        ("write", "async def f(*_): asyncio.create_task(asyncio.Event().wait())", "13"),
        ("write", "def f(*_): yield send()", "13"),
        ("write", "async def f(*_): yield send()", "13"),
        ("write", "def f(*_): return map(send, [1])", "13"),
        ("write", "def f(*_): return send", "13"),
        ("write", "def f(*_): return False", "13"),
        ("write", "def f(*_): return None, OSError()", "13"),
        ("write", "def f(*_): return OSError()", "13"),
        ("write", "def f(*_): return client.Refused()", "11"),
        ("write", "async def f(*_): raise client.Failed()", "14"),
        ("read", "async def f(*_): return 7", "read_ok"),
        ("read", "def f(*_): later()", "13"),
        ("read", "def f(*_): return OSError()", "13"),
        ("operation", "async def f(*_): return [await later()]", "operation_ok sent"),
        ("operation", "def f(*_): return [OSError()]", "13"),
        ("operation", "def f(*_): return {'token': send}", "13"),
        ("cas", "async def f(*_): return False", "22"),
        ("cas", "async def f(*_): return await later() is None", "cas_ok sent"),
        ("cas", "def f(*_): return later()", "13 sent"),
    ];
    let driver = r#"import asyncio, sys, client
from concurrent.futures import ThreadPoolExecutor
sent = []
def send(*_): sent.append(1)
async def later(): await asyncio.sleep(0); send()
class Connection:
    async def connect(self, node, *_):
        sent.clear()
        exec(node, globals())
        self.read = self.write = self.cas = self.operation = f
reply = client.reply
client.reply = lambda message, fields: reply(message, {**fields, "sent": bool(sent)})
client.Connection = Connection
client.main()"#;
    need!(has_python());
    let kit = Kit::new("python");
    let mut python = Command::new("python3");
    python.args(["-c", driver]).current_dir(kit.path("")).stderr(Stdio::null());
    let mut process = python.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("Python");
    let mut input = process.stdin.take().expect("a pipe");
    let mut output = BufReader::new(process.stdout.take().expect("a pipe")).lines();
    for (kind, form, expected) in forms {
        let [_, answer] = ["connect", kind].map(|kind| {
            let body = json!({"type": kind, "msg_id": 1, "address": "n1:1", "f": "take", "key": 1, "value": 5, "from": 5, "to": 6});
            writeln!(input, "{}", json!({"src": form, "dest": form, "body": body})).expect("a pipe");
            let line = output.next().expect("an answer").expect("a pipe");
            serde_json::from_str::<Value>(&line).expect("JSON")["body"].take()
        });
        let outcome = answer.get("code").unwrap_or(&answer["type"]).to_string().replace('"', "");
        assert_eq!(outcome + if answer["sent"] == true { " sent" } else { "" }, expected, "{form}: {answer}");
    }
    drop(input);
    assert!(process.wait().expect("an exit status").success());
}

#[test]
#[ignore = "second tier: needs Python, Go and Java"]
fn each_kit_works_under_faults() {
    let faults = "pause@n1+0s..3500ms,kill@all+4s..4200ms,partition:isolate@n2+5s..6s";
    for shipped in KITS {
        let kit = Kit::new(shipped.language);
        if let Some((program, arguments)) = shipped.build.and_then(|build| build.split_once(' ')) {
            let Ok(built) =
                Command::new(program).args(arguments.split(' ')).current_dir(kit.path("")).output()
            else {
                skip(&format!("there is no program `{program}`"));
                continue;
            };
            let errors = String::from_utf8_lossy(&built.stderr);
            assert!(built.status.success() && !errors.contains("warning: unused"), "{errors}");
        }
        let Some((code, results)) =
            kit.run(&format!("--workload cas-register --faults {faults} --interval 1s --time-limit 7s"))
        else {
            continue;
        };
        assert_eq!(code, 0, "{}: {}", shipped.language, results["reasons"]);
        assert!(results["operations"]["cas"]["ok"].as_u64() > Some(0), "{results:#}");
        assert_eq!(kit.read("runs/latest/clients.log"), "", "{}", shipped.language);
        // A kit that cannot read this value would end.
        let value = r#"value = "1" }
nested = { writes = false, value = '''[none, true, -2, 1.5, {'a"\\': ['], é\u0001', {}]}]''' }"#;
        let kit = kit.with("tickets.toml", r#"value = "1 + random(3)" }"#, value);
        kit.command("doctor client/tickets.toml")
            .assert_says(0, "rejects a changed result of `take`, `latest`");
    }
}

/// If one of them counted as `fail`, or if the next request got its reply, the history would be invalid.
#[test]
#[ignore = "second tier: needs Python"]
fn late_writes_and_exceptions_are_unknown_and_delay_no_other_request() {
    let odd = r#"turn = value // 1000 % 7
        if turn == 1: self.stream.write(f"SET {key} {value}\r\n".encode()); self.stream.flush(); raise KeyError("mine")
        if turn == 2: threading.Event().wait(0.7)
        if value // 1000 == 3 and value % 1000 == 0: threading.Event().wait()
        self.call(f"SET {key} {value}")"#;
    let kit = Kit::new("python").with("client.py", WRITE, odd).with(
        "client.py",
        "    socket.setdefault",
        "    print('started', flush=True)\n    socket.setdefault",
    );
    let Some((code, results)) = kit.run("--nodes 1 --faults none --time-limit 5s --operation-timeout 500ms")
    else {
        return;
    };
    assert_eq!(code, 0, "{}", results["reasons"]);
    let history = kit.read("runs/latest/history.jsonl");
    assert!(
        history.contains("unknown error: 13 KeyError") && history.contains("no reply in time"),
        "{results:#}"
    );
    assert_eq!(kit.read("runs/latest/clients.log"), "started\n");
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_client_that_dies_is_blamed_and_its_write_is_unknown() {
    for (death, expected) in [
        ("os._exit(7)", "exit status: 7"),
        ("os.kill(os.getpid(), 9)", "signal: 9"),
        ("print('{oops', file=output, flush=True); threading.Event().wait()", "it wrote `{oops`"),
    ] {
        let kit = Kit::new("python").with(
            "client.py",
            WRITE,
            &format!("{WRITE}\n        if value > 3000: {death}"),
        );
        let Some((code, results)) = kit.run("--faults pause") else { return };
        let reasons = results["reasons"].to_string();
        assert!(
            code == 4
                && reasons.contains("the client process has failed, not the server")
                && reasons.contains(expected),
            "{reasons}"
        );
        assert!(results["operations"]["write"]["info"].as_u64() > Some(0), "{results:#}");
    }
}

#[test]
#[ignore = "second tier: needs Python"]
fn the_doctor_tells_a_slow_client_from_a_broken_one() {
    for (old, new, expected) in [
        ("import json", "import jsno", "No module named 'jsno'"),
        ("import json", "import json, time; time.sleep(60)", "the client process is slow"),
        ("output.flush()", "pass", "does not flush"),
    ]
    .into_iter()
    .filter(|_| has_python())
    {
        let kit = Kit::new("python").with("client.py", old, new).with("store.toml", "30s", "4s");
        let Ended { code, out, .. } = kit.command("doctor client/store.toml");
        assert!(code == 4 && out.contains(expected), "{out}");
    }
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_slow_process_for_one_node_gets_through_the_start() {
    let client = r#"import json, sys, time
time.sleep(3.5)
for line in sys.stdin:
    body = json.loads(line)["body"]
    print(json.dumps({"body": body | {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}}), flush=True)"#;
    let kit = Kit::new("python")
        .with("store.toml", "one-process = true", "")
        .with("store.toml", r#""read", "write", "cas""#, "'echo'")
        .with("store.toml", "--nodes 3", "--nodes 1")
        .with("store.toml", "[start]", "[start]\nready.message.type = 'ready'");
    fs::write(kit.path("client.py"), client).expect("a file");
    if has_python() {
        let Ended { code, out, err } = kit.command("doctor client/store.toml");
        assert!(code == 0 && out.contains("That is slow"), "{out}{err}");
    }
}
