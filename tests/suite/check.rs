//! `rafture check` and `rafture history`.

use std::fs;
use std::io::Write;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::Stdio;

use crate::command::{Ended, Folder, end, rafture};

const VALID: &str = r#"{"index":0,"time":10,"process":1,"type":"invoke","f":"write","key":"x","value":1,"node":"n1"}
{"index":1,"time":20,"process":2,"type":"invoke","f":"read","key":"x","value":null}
{"index":2,"time":30,"process":2,"type":"ok","f":"read","key":"x","value":1,"node":"n2"}
{"index":3,"time":35,"process":"nemesis","type":"info","f":"kill","value":{"target":"leader"}}
{"index":4,"time":40,"process":1,"type":"info","f":"write","key":"x","value":1}
"#;

fn with(arguments: &str, files: &[&Path]) -> Ended {
    end(rafture(arguments).args(files))
}

fn write_gz(path: &Path, text: &str) {
    let file = fs::File::create(path).expect("a file");
    let mut encoder = flate2::write::GzEncoder::new(file, flate2::Compression::fast());
    encoder.write_all(text.as_bytes()).expect("room");
    encoder.finish().expect("room");
}

#[test]
fn every_format_and_packing_has_the_same_history() {
    let folder = Folder::new();
    let plain = folder.write("plain", VALID);
    let converted = |to: &str, from: &Path| {
        let ended = with(&format!("history convert --to {to}"), &[from]).with_code(0);
        let path = folder.join(to);
        fs::write(&path, ended.out).expect("a file");
        path
    };
    let edn = converted("edn", &plain);
    let first = fs::read_to_string(&edn).expect("text").lines().next().expect("a line").to_owned();
    assert_eq!(
        first,
        r#"{:index 0, :time 10, :type :invoke, :process 1, :f :write, :value 1, :key "x", :node "n1"}"#
    );
    let jsonl = converted("jsonl", &edn);
    assert_eq!(fs::read_to_string(&jsonl).expect("text"), VALID, "conversion does not change the history");
    let packed = folder.join("packed.gz");
    write_gz(&packed, VALID);
    for file in [&plain, &edn, &jsonl, &packed] {
        let ended = with("check --json", &[file]);
        assert_eq!(ended.code, 0, "{}: {}", file.display(), ended.err);
        let outcome = ended.json();
        assert_eq!((&outcome["operations"], &outcome["model"]), (&2.into(), &"register".into()), "{outcome}");
    }
    let shown = with("history show", &[&packed]).with_code(0);
    for line in [
        "format     jsonl",
        "model      register",
        "events     5, 1 of the nemesis",
        "keys       1",
        "processes  2",
    ] {
        assert!(shown.out.contains(line), "`{line}` is not in {shown}");
    }
}

const TWO_KEYS: &str = r#"{"index":0,"time":10,"process":1,"type":"invoke","f":"write","key":"x","value":1}
{"index":1,"time":20,"process":1,"type":"ok","f":"write","key":"x","value":1}
{"index":2,"time":30,"process":2,"type":"invoke","f":"read","key":"y","value":null}
{"index":3,"time":35,"process":"nemesis","type":"info","f":"kill","value":null}
{"index":4,"time":2000000000,"process":1,"type":"invoke","f":"read","key":"x","value":null}
{"index":5,"time":2000000010,"process":2,"type":"ok","f":"read","key":"y","value":null}
{"index":6,"time":2000000020,"process":1,"type":"ok","f":"read","key":"x","value":1}
"#;

#[test]
fn a_part_of_a_history_can_be_checked() {
    let folder = Folder::new();
    let (whole, part) = (folder.join("whole"), folder.join("part"));
    fs::write(&whole, TWO_KEYS).expect("a file");
    // Arguments, the events that remain, and the exit code of their check.
    let cases = [
        ("--key x", &[0, 1, 3, 4, 6][..], 0),
        ("--key y --until 1s", &[2, 3], 3),
        ("--until 1s", &[0, 1, 2, 3], 3),
        ("-n 2", &[0, 1, 2, 3], 3),
        ("--key x --operations 1", &[0, 1, 3], 3),
        ("--from 1s", &[2, 3, 4, 5, 6], 1),
        ("--process 2", &[2, 3, 5], 0),
    ];
    for (arguments, places, code) in cases {
        let arguments = format!("history cut {arguments} --output {}", part.display());
        let ended = with(&arguments, &[&whole]);
        assert_eq!((ended.code, &*ended.out), (0, ""), "{arguments}: {ended}");
        let is_warned = arguments.contains("--from") || arguments.contains("--process");
        assert_eq!(ended.err.contains("the part can be invalid"), is_warned, "{arguments}: {ended}");
        let lines: Vec<&str> = TWO_KEYS.lines().collect();
        let expected = places.iter().zip(0..).map(|(&place, index): (&usize, usize)| {
            lines[place].replace(&format!("\"index\":{place},"), &format!("\"index\":{index},")) + "\n"
        });
        let expected = format!("{} \t\n", expected.collect::<String>().trim_end());
        assert_eq!(fs::read_to_string(&part).expect("text"), expected, "{arguments}");
        assert_eq!(with("check", &[&part]).code, code, "{arguments}");
    }
    for (arguments, expected) in
        [("--key z", "the history has no key `z`"), ("--process 9", "the history has no process 9")]
    {
        let ended = with(&format!("history cut {arguments}"), &[&whole]);
        assert!(ended.code == 254 && ended.err.contains(expected), "{arguments}: {ended}");
    }
}

const REPORT: [(&str, &str); 3] = [
    (
        "client-1/operations.json",
        r#"{"ClientId":1,"Input":{"Type":"txn","Txn":{"OperationsOnSuccess":[{"Type":"put-operation","Put":{"Key":"a","Value":{"Value":"1"}}}]}},"Call":5,"Output":{"Txn":{"Results":[{}]},"Revision":2},"Return":9}"#,
    ),
    (
        "client-2/operations.json",
        r#"{"ClientId":2,"Input":{"Type":"range","Range":{"Start":"a"}},"Call":10,"Output":{"Range":{"KVs":[{"Key":"a","Value":{"Value":"1"},"ModRevision":2}],"Count":1},"Revision":2},"Return":11}"#,
    ),
    (
        "client-2/watch.json",
        r#"{"Request":{"Key":"a","Revision":1,"WithPrefix":true},"Responses":[{"Events":[{"Type":"put-operation","Key":"a","Value":{"Value":"1"},"Revision":2}],"Revision":2,"Time":14}]}"#,
    ),
];

#[test]
fn a_report_of_etcd_can_be_a_folder_or_one_of_its_files() {
    let folder = Folder::new();
    let write = |lie: (&str, &str)| {
        for (name, text) in REPORT {
            let path = folder.join(name);
            fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
            fs::write(path, text.replace(lie.0, lie.1)).expect("a file");
        }
    };
    write(("", ""));
    let part = folder.join(REPORT[1].0);
    for file in [folder.path(), &part] {
        let ended = with("check --json", &[file]);
        let outcome = ended.json();
        assert_eq!((ended.code, &outcome["model"]), (0, &"etcd".into()), "{ended}");
        assert_eq!((&outcome["operations"], &outcome["format"]), (&3.into(), &"etcd-report".into()));
    }
    // Converted, it is still the same operations on the same model.
    let converted = folder.join("converted");
    assert_eq!(with(&format!("history convert --output {}", converted.display()), &[folder.path()]).code, 0);
    assert_eq!(with("check", &[&converted]).code, 0);
    write((r#""Value":"1"},"Mod"#, r#""Value":"2"},"Mod"#));
    assert_eq!(with("check", &[folder.path()]).code, 1, "a range found another value");
    write((r#""Value":"1"},"Revision""#, r#""Value":"2"},"Revision""#));
    assert_eq!(with("check", &[folder.path()]).code, 1, "a watch received another value");
    write(("\"Return\":11}", "\"Return\":11"));
    let ended = with("check", &[folder.path()]);
    assert!(
        ended.code == 254 && ended.err.contains("client-2/operations.json:1:1: the file ends within"),
        "{ended}"
    );
}

/// 300,000 operations without a completion. The file is packed, so that it is large only in memory.
fn large(folder: &Path) -> std::path::PathBuf {
    let path = folder.join("large.gz");
    let file = fs::File::create(&path).expect("a file");
    let mut encoder = flate2::write::GzEncoder::new(file, flate2::Compression::fast());
    for number in 0..300_000 {
        let (process, value) = (number % 100 + 1000 * (number / 100), number);
        writeln!(encoder, r#"{{"index":{number},"time":{number},"process":{process},"type":"invoke","f":"write","value":{value}}}"#)
            .expect("room");
    }
    encoder.finish().expect("room");
    path
}

#[test]
fn more_than_the_memory_limit_is_unknown() {
    let folder = Folder::new();
    let path = large(folder.path());
    let ended = with("check --memory-limit 5", &[&path]).with_code(2);
    for expected in [
        "the memory limit was reached while reading; ",
        "GB of text had been read",
        "hint: a higher `--memory-limit`",
    ] {
        assert!(ended.out.contains(expected), "`{expected}` is not in {ended}");
    }
    let ended = with("check --json --memory-limit 5", &[&path]);
    let outcome = ended.json();
    assert_eq!(outcome["verdict"], "unknown", "{outcome}");
    assert!(outcome["operations"].as_u64().is_some_and(|count| count > 1000 && count < 300_000), "{outcome}");
}

/// Additions with unknown outcome, and a read that no combination of them explains.
#[test]
fn a_search_that_reaches_a_limit_is_unknown_with_a_hint() {
    let folder = Folder::new();
    let path = folder.join("history.jsonl");
    let mut text = String::new();
    let mut line = |process: usize, kind: &str, f: &str, value: serde_json::Value| {
        let index = text.lines().count();
        text += &format!(
            "{{\"index\":{index},\"time\":{index},\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":{value}}}\n"
        );
    };
    // Each addition took effect or not, so there are 2^30 sums, and none of them was read.
    for process in 0..30 {
        line(process, "invoke", "add", serde_json::json!(1 << process));
    }
    line(100, "invoke", "read", serde_json::Value::Null);
    line(100, "ok", "read", serde_json::json!(1u64 << 40));
    fs::write(&path, &text).expect("a file");
    for (arguments, reason) in [
        (
            "--time-limit 300ms",
            "the time limit was reached; 0 of 1 completed operations had been ordered (hint: a higher `--time-limit`",
        ),
        (
            "--memory-limit 20 --time-limit 60s",
            "the memory limit was reached; 0 of 1 completed operations had been ordered (hint: a higher `--memory-limit`",
        ),
    ] {
        let start = std::time::Instant::now();
        let ended = with(&format!("check --model counter {arguments}"), &[&path]);
        assert_eq!(ended.code, 2, "{arguments}: {ended}");
        assert!(ended.out.contains(reason), "{arguments}: {ended}");
        assert!(start.elapsed().as_secs() < 30, "{arguments}: {:?}", start.elapsed());
    }
}

#[test]
fn a_witness_is_accepted_and_a_wrong_one_is_not() {
    let folder = Folder::new();
    let (history, witness) = (folder.join("history"), folder.join("witness"));
    fs::write(&history, VALID).expect("a file");
    let arguments = format!("check --witness {}", witness.display());
    assert_eq!(with(&arguments, &[&history]).code, 0);
    let text = fs::read_to_string(&witness).expect("a witness");
    assert_eq!(text, "{\"model\":\"register\",\"initial\":null}\n{\"key\":\"x\",\"order\":[0,1]}\n");
    let verify = || with("history verify", &[&history, &witness]);
    let ended = verify();
    assert_eq!(ended.code, 0, "{ended}");
    fs::write(&witness, text.replace("[0,1]", "[1,0]")).expect("a file");
    let ended = verify();
    assert_eq!(ended.code, 2, "{ended}");
    assert!(ended.out.contains("operation 1 (read) cannot have its result at this position"), "{ended}");
    fs::write(&witness, text.replace("[0,1]", "[0,7]")).expect("a file");
    let ended = verify();
    assert_eq!(ended.code, 254, "{ended}");
    assert!(ended.err.contains("witness:2:1: event 7 of the history is not an invocation"), "{ended}");
}

#[test]
fn the_model_is_found_by_the_names_of_operations() {
    let folder = Folder::new();
    let path = folder.join("history.edn");
    let check = |text: &str| {
        fs::write(&path, text).expect("a file");
        with("check --json", &[&path])
    };
    let queue = "{:process 0 :type :invoke :f :enqueue :value 1}\n{:process 0 :type :ok :f :enqueue :value 1}\n\
                 {:process 0 :type :invoke :f :dequeue}\n{:process 0 :type :ok :f :dequeue :value 2}\n";
    let ended = check(queue);
    assert!(ended.code == 1 && ended.out.contains(r#""model":"queue""#), "{ended}");
    let ended = check("{:process 0 :type :invoke :f :fly}");
    assert_eq!(ended.code, 254);
    assert!(ended.err.contains("no model has the operations `fly` (hint: --model NAME)"), "{ended}");
    let ended = check("{:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read :value 0}\n");
    assert_eq!(ended.code, 0, "a register of Knossos may hold 0 at first: {ended}");
    let ended = check("{:process 0 :type :invoke :f :read}\n{:process 0, :type \n");
    assert!(ended.code == 3 && ended.err.contains("line 2: the file ends within the history"), "{ended}");
    let ended = check("{:process 0 :type :invoke :f :read}\n  {:process 0, :type :maybe}\n");
    assert!(ended.code == 254 && ended.err.contains(":2:3: `type` is not one of"), "{ended}");
}

#[test]
fn a_closed_output_ends_the_command_without_a_message() {
    let folder = Folder::new();
    let file = folder.join("history.jsonl");
    // Much more than fits into a pipe.
    let invoke = |number: u64| {
        let process = 10 + number;
        format!(
            r#"{{"index":{number},"time":10,"process":{process},"type":"invoke","f":"read","value":null}}"#
        )
    };
    let lines: Vec<String> = (0..20_000).map(invoke).collect();
    fs::write(&file, lines.join("\n")).expect("a file");
    let mut command = rafture("history convert");
    let mut child =
        command.arg(&file).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("a command");
    drop(child.stdout.take());
    let ended = child.wait_with_output().expect("it ends");
    assert_eq!(String::from_utf8_lossy(&ended.stderr), "");
    assert_eq!(ended.status.signal(), Some(13));
}

/// Small histories after public reports, with their right verdicts.
#[test]
fn histories_of_public_reports_have_the_right_verdict() {
    assert_right_verdicts("reported");
}

#[test]
fn histories_as_people_save_them_have_the_right_verdict() {
    assert_right_verdicts("saved");
}

fn assert_right_verdicts(cases: &str) {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/check-cases").join(cases);
    let table = fs::read_to_string(folder.join("expected.tsv")).expect("a table");
    let mut wrong = Vec::new();
    for line in table.lines().skip(1) {
        let columns: Vec<&str> = line.split('\t').collect();
        let [file, arguments, right, ..] = columns[..] else { panic!("`{line}` has too few columns") };
        let ended = with(&format!("check {arguments}"), &[&folder.join(file)]);
        let found = match ended.code {
            0 => "valid",
            1 => "invalid",
            2 => "unknown",
            3 => "vacuous",
            _ => "error",
        };
        if found != right {
            wrong.push(format!("{file} {arguments}: {found}, not {right}\n{ended}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_history_without_success_is_vacuous_for_every_model() {
    let folder = Folder::new();
    let file = folder.join("history.jsonl");
    for f in ["read", "generate", "enqueue"] {
        let line = format!(r#"{{"process":1,"type":"invoke","f":"{f}","value":null}}"#);
        fs::write(&file, format!("{line}\n{}\n", line.replace("invoke", "fail"))).expect("a file");
        let ended = with("check", &[&file]);
        assert_eq!(ended.code, 3, "{f}: {ended}");
    }
}

#[test]
fn a_file_that_cannot_be_read_does_not_stop_the_others() {
    let folder = Folder::new();
    let [good, broken, last] = ["good", "broken", "last"].map(|name| folder.join(name));
    fs::write(&good, VALID).expect("a file");
    fs::write(&broken, "{\"process\":1}\n").expect("a file");
    fs::write(&last, VALID).expect("a file");
    let ended = with("check", &[&good, &broken, &last]).with_code(254);
    for (file, verdict) in [(&good, "valid"), (&broken, "error"), (&last, "valid")] {
        let line = format!("{}: {verdict}", file.display());
        assert!(ended.out.contains(&line), "`{line}` is not in {ended}");
    }
    assert!(ended.err.contains("1 of 3 files could not be checked"), "{ended}");
}

const NAMED: &str = "{:process :writer :type :invoke :f :write :value 5}
{:process :writer :type :ok :f :write :value 5}
{:process :reader :type :invoke :f :read :value nil}
{:process :reader :type :ok :f :read :value 4}
";

#[test]
fn the_folder_of_a_run_is_its_history() {
    let store = Folder::new();
    let run = store.join("latest");
    fs::create_dir(&run).expect("a folder");
    fs::write(run.join("history.edn"), NAMED).expect("a file");
    fs::write(run.join("test.jepsen"), "JEPSEN").expect("a file");
    for path in [store.path(), &run] {
        let ended = with("check", &[path]).with_code(1);
        assert!(ended.err.contains("history.edn"), "{ended}");
        // Clients have their names in the sentence and in the drawing.
        for expected in ["client reader read 4", "\nclient reader  ├─"] {
            assert!(ended.out.contains(expected), "{ended}");
        }
    }
    fs::remove_file(run.join("history.edn")).expect("it was there");
    write_gz(&run.join("history.edn.gz"), NAMED);
    let ended = with("check", &[&run]);
    assert!(ended.code == 1 && ended.err.contains("history.edn.gz"), "{ended}");
}
