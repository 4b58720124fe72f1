//! Bad arguments and bad input files: one line that says what is wrong, where, and what to do, and exit code 254.

use std::fs;
use std::net::TcpListener;

use crate::command::{Folder, end, rafture};

#[track_caller]
fn refused(arguments: &str, expected: &[&str]) {
    end(&mut rafture(arguments)).assert_refused(expected);
}

#[test]
fn bad_arguments_of_a_run() {
    refused("run --system mongo", &["unknown system `mongo`", "hint: one of rafture"]);
    refused("run --system etcd --option read=fast", &["cannot be `fast`", "linearizable, serializable"]);
    refused("run --option read=fast", &["`rafture` has no option `read`"]);
    refused("run --system etcd --network proxy", &["`etcd` cannot be tested with", "hint: --network netns"]);
    refused("run --workload chess", &["unknown workload `chess`", "register, cas-register"]);
    refused("run --faults meteor", &["unknown fault `meteor`", "kill, pause, cpu"]);
    refused("run --faults partition:star", &["unknown shape `star`", "isolate"]);
    refused("run --faults kill@n9 --nodes 5", &["`kill@n9` is not possible with 5 nodes"]);
    refused("run --network carrier-pigeon", &["unknown network", "auto, netns, proxy"]);
    refused("run --defect typo", &["unknown defect `typo`", "read-local"]);
    refused("run --time-limit 1s", &["do not fit into 1s", "hint: at least 1.5s"]);
    refused("run --store /proc/nowhere", &["cannot write the store `/proc/nowhere`"]);
    let store = Folder::new();
    refused(&format!("run --name ../up --store {}", store.path().display()), &["../up"]);
}

#[test]
fn a_dry_run_prints_the_plan_and_its_warnings_and_writes_nothing() {
    let folder = Folder::new();
    let line = "run --dry-run --system nats --faults kill --seed 7 --heartbeat 50ms";
    let text = folder.end(line);
    assert_eq!(text.err, "warning: `--heartbeat` has no effect on this system (hint: leave it out)\n");
    for row in
        ["system    nats\nnodes     3\nworkload  set\n", "(set), crashes", "seed      7\n", "fault-0: kill"]
    {
        assert!(text.out.contains(row), "{row}: {text}");
    }
    let json = end(rafture(line).arg("--json").current_dir(&folder));
    let plan: rafture::run::RunPlan = serde_json::from_str(&json.out).expect("a plan");
    assert!(plan.schedule.faults.iter().all(|fault| text.out.contains(&fault.describe())), "{text}");
    for ended in [text, json] {
        assert!(ended.code == 0 && !ended.out.contains("valid") && !ended.out.contains("dry-run"), "{ended}");
    }
    assert_eq!(fs::read_dir(&folder).expect("a folder").count(), 0);
    refused("run --dry-run --faults meteor", &["unknown fault `meteor`"]);
}

#[test]
fn flags_that_a_scenario_ignores_get_a_warning_each() {
    let simulate = |flags: &str| {
        let ended = end(&mut rafture(&format!("sim --scenario minority-leader --json {flags}")));
        let results = ended.json();
        (
            results["scenarios"][0]["messages"].as_u64().expect("a count"),
            ended.err.matches("has no effect").count(),
        )
    };
    let (messages, warnings) = simulate("");
    assert_eq!(warnings, 0);
    assert_eq!(simulate("--jobs 9 --store nowhere --name other"), (messages, 3));
}

#[test]
fn bad_campaigns() {
    let folder = Folder::new();
    let path = folder.join("night.toml");
    let file = path.display().to_string();
    let check = |text: &str, expected: &[&str]| {
        fs::write(&path, text).expect("a file");
        let store = folder.join("runs");
        refused(&format!("campaign {file} --store {}", store.display()), expected);
        assert!(!store.exists(), "there is no run yet");
    };
    let named = |rest: &str| format!("rafture: {file}:{rest}");
    check("", &[&named("1:1: the campaign has no name")]);
    check("name = \"../up\"", &[&named("1:8: `../up` cannot name a run")]);
    check(
        "name = \"n\"\ntime = \"8h\"",
        &[&named("2:1: unknown key `time`"), "hint: one of name, time-budget"],
    );
    check("name = \"n\"\n[matrix]\nfualts = [\"kill\"]", &[&named("3:1: unknown key `fualts`"), "interval"]);
    check(
        "name = \"n\"\n[matrix]\nfaults = \"kill\"",
        &[&named("3:10: `faults` in [matrix] must be a list")],
    );
    check("name = \"n\"\n[matrix]\nfaults = []", &[&named("3:10: the list is empty")]);
    check("name = \"n\"\n[matrix]\nseeds = 0", &[&named("3:9: expected at least 1")]);
    check("name = \"n\"\n[run]\nseed = 3", &[&named("3:1: `seed` is set by the campaign itself")]);
    check("name = \"n\"\n[run]\ntime-limit = \"6 parsecs\"", &[&named("3:14: "), "is not a duration"]);
    check("name = \"n\"\n[run]\nfaults = \"meteor\"", &[&named("3:10: unknown fault `meteor`")]);
    check(
        "name = \"n\"\n[matrix]\nnodes = [3, 99]",
        &[&named("3:13: a cluster cannot have 99 nodes"), "nodes = 99"],
    );
    check(
        "name = \"n\"\n[matrix]\nsystem = [\"rafture\", \"etcd\"]\nfaults = [\"kill\", \"snapshot\"]",
        &[
            &named("3:22: `etcd` does not support the fault `snapshot`"),
            "in the combination system = etcd, faults = snapshot",
        ],
    );
    check(
        "name = \"n\"\n[run]\nfaults = \"kill\"\n[matrix]\nfaults = [\"pause\"]",
        &[&named("3:10: `faults` is in [matrix]")],
    );
    check("name = \"n\"\n[canary]\ndefect = \"typo\"", &[&named("2:1: unknown defect `typo`")]);
    check("name = \"n\"\n[run]\nkeep = \"some\"", &[&named("3:8: invalid value 'some' for '--keep <KEEP>'")]);
    check("name = \"n\"\n[run]\nfail-fast = \"maybe\"", &[&named("3:13: "), "'maybe' for '--fail-fast"]);
    check("name = \"n\"\n[run]\nnodes = [3]", &[&named("3:9: `nodes` in [run] must be one value")]);
    check(
        "name = \"n\"\n[run]\nquiet = \"1s\"\nrecovery-time = \"2s\"",
        &[&named("3:9: "), "multiple times"],
    );
    check("name = \"n\"\n[retention]\npassed = \"some\"", &[&named("3:10: invalid value 'some'")]);
    check("name = \"n\"\n[retention]\nfailed = \"all\"", &[&named("3:1: unknown key `failed`")]);
    check("name = \"n\"\n[matrix\n", &[&named("2:8: ")]);
    fs::write(&path, "name = \"n\"").expect("a file");
    refused(&format!("campaign {file} --shard 3/2"), &["invalid shard `3/2`", "1/4"]);
    refused(&format!("campaign {file} --jobs 0"), &["cannot make 0 runs at the same time"]);
    refused(&format!("campaign {file} --label commit"), &["invalid label `commit`"]);
    refused("campaign /nowhere.toml", &["cannot read `/nowhere.toml`"]);
    refused(
        &format!("campaign merge /nowhere --store {}", folder.join("merged").display()),
        &["`/nowhere` is not a store"],
    );
}

#[test]
fn bad_schedules() {
    let folder = Folder::new();
    let path = folder.join("night.toml");
    let file = path.display().to_string();
    let check = |text: &str, expected: &[&str]| {
        fs::write(&path, text).expect("a file");
        let store = folder.join("runs").display().to_string();
        refused(&format!("run --store {store} --schedule {file}"), expected);
        assert!(!folder.join("runs").exists(), "there is no run yet");
    };
    let named = |rest: &str| format!("rafture: {file}:{rest}");
    check(
        "[[fault]]\nfault = \"meteor\"\nfor = \"1s\"\n",
        &[&named("2:10: unknown fault `meteor`"), "kill, pause"],
    );
    check("[[fault]]\nfault = \"kill@n6\"\nfor = \"1s\"\n", &[&named("2:10: `kill@n6` is not possible")]);
    check(
        "[[phase]]\nlasts = \"1s\"\nfualts = \"kill\"",
        &[&named("3:1: unknown key `fualts`"), "hint: one of"],
    );
    check("[[phase]\n", &[&named("1:9: ")]);
    refused(&format!("run --schedule {file} --faults kill"), &["`--schedule` and `--faults`", "hint: "]);
    refused("run --schedule /nowhere.toml", &["cannot read `/nowhere.toml`", "hint: "]);
}

#[test]
fn a_port_in_use() {
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = taken.local_addr().expect("an address");
    let folder = Folder::new();
    let data = folder.path().display();
    let arguments = format!(
        "node --id n1 --client {address} --peer 127.0.0.1:0 --data {data} --members n1=127.0.0.1:1/{address}"
    );
    refused(&arguments, &["cannot listen on", "hint: is the port in use?"]);
}

#[test]
fn bad_histories() {
    let folder = Folder::new();
    let path = folder.join("history.jsonl");
    let file = path.display().to_string();
    let line = |index: u64, kind: &str| {
        format!(r#"{{"index":{index},"time":{index},"process":3,"type":"{kind}","f":"read","value":null}}"#)
    };
    let check = |text: String, expected: &str| {
        fs::write(&path, text).expect("a file");
        refused(&format!("check {file}"), &[&format!("{file}:{expected}")]);
    };
    check(line(0, "ok") + "\n", "1:1: process 3 completes an operation that it never invoked");
    check(
        [line(0, "invoke"), line(1, "ok"), line(2, "ok")].join("\n"),
        "3:1: process 3 completes its operation twice",
    );
    check(format!("{}\n{{\"index\" 1}}\n", line(0, "invoke")), "2:10: expected `:`");
    check(String::new(), "1:1: no events");
    check("\u{89}PNG\r\n".into(), "1:1: unknown format, or not a history");
    check([line(1, "invoke"), line(0, "ok")].join("\n"), "2:1: the index goes back from 1 to 0");
    let archive = folder.join("history\u{1b}.zip");
    std::fs::write(&archive, "PK\u{3}\u{4}").expect("room");
    refused(
        &format!("check {}", archive.display()),
        &["history\\u{1b}.zip`: it is a zip archive", "| rafture check -"],
    );
    let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    std::io::Write::write_all(&mut packed, (line(0, "invoke") + "\n").repeat(100).as_bytes()).expect("room");
    let packed = packed.finish().expect("room");
    fs::write(&path, &packed[..packed.len() / 2]).expect("a file");
    refused(&format!("check {file}"), &[&file]);
    refused("check /dev/zero", &["/dev/zero:1:1: unknown format, or not a history"]);
    let empty = Folder::new();
    refused(&format!("check {}", empty.path().display()), &["is a folder without a history"]);
    refused("check /nowhere/history.jsonl", &["cannot read `/nowhere/history.jsonl`"]);
    refused("report /nowhere", &["/nowhere"]);
    refused(&format!("check --model chair {file}"), &["unknown model `chair`", "register, cas-register"]);
    refused(&format!("check --format pdf {file}"), &["unknown format `pdf`", "jsonl, edn"]);
    refused(&format!("check --initial x {file}"), &["`--initial` is not JSON"]);
    refused(&format!("check --witness w {file} {file}"), &["needs a single history"]);
}

#[test]
fn an_initial_value_that_the_model_ignores_gets_a_warning() {
    let file = tempfile::NamedTempFile::new().expect("a file");
    let event = |kind| format!(r#"{{"process":0,"type":"{kind}","f":"read","value":5}}"#);
    fs::write(&file, ["invoke", "ok"].map(event).join("\n")).expect("a history");
    for (model, expected) in [("register", (0, false)), ("counter", (1, true))] {
        let ended = end(rafture("check --initial 5 --model").arg(model).arg(file.path()));
        assert_eq!((ended.code, ended.err.contains("`--initial` has no effect")), expected, "{ended}");
    }
}

#[test]
fn a_cut_last_line_is_left_out_with_a_notice() {
    let folder = Folder::new();
    let path = folder.join("history.jsonl");
    let line = r#"{"index":0,"time":0,"process":3,"type":"invoke","f":"read","value":null}"#;
    fs::write(&path, format!("{line}\n{}", &line[..30])).expect("a file");
    let ended = end(rafture("check").arg(&path));
    assert!(ended.out.contains("vacuous") && ended.out.contains("no operation succeeded"), "{ended}");
    assert!(ended.err.contains("line 2 is truncated and was left out"), "{ended}");
}

#[test]
fn completions_and_manual_pages_know_all_commands() {
    let completions = end(&mut rafture("completions bash"));
    assert!(completions.code == 0 && completions.out.contains("--recovery-time"), "{}", completions.err);
    let folder = Folder::new();
    assert_eq!(end(rafture("man").arg(folder.path())).code, 0);
    let page = folder.read("rafture-run.1");
    assert!(page.contains("recovery\\-time"), "{page}");
}

#[test]
fn help_names_the_exit_codes_and_wrong_flags_are_254() {
    let help = end(&mut rafture("--help"));
    assert!(help.code == 0 && help.out.contains("vacuous"), "{}", help.out);
    assert_eq!(end(&mut rafture("run --no-such-flag")).code, 254);
    assert_eq!(end(&mut rafture("")).code, 254);
}
