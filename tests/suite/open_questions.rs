//! What an input leaves open never ends in a plain `valid`, or in an accusation. `case.txt` explains each case of `tests/run-cases`.

use std::fs;
use std::path::Path;

use crate::command::{Folder, end, has_python, need, rafture};

/// Runs the first line of `case.txt`, and checks the exit code and a part of the output.
#[track_caller]
fn case(name: &str, code: i32, part: &str) -> String {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/run-cases").join(name);
    let text = fs::read_to_string(folder.join("case.txt")).expect("a case");
    let store = Folder::new();
    let mut command = rafture(text.lines().next().expect("arguments"));
    if text.starts_with("run ") {
        command.arg("--store").arg(store.path());
    }
    let Some(ended) = end(command.current_dir(folder)).if_possible() else { return String::new() };
    ended.assert_says(code, part);
    ended.out + &ended.err
}

/// Checks a folder with these files.
#[track_caller]
fn files(files: &[(&str, &str)], arguments: &str, code: i32, part: &str) -> String {
    let ended = Folder::with(files).end(&format!("check {arguments}"));
    println!("{files:?} {arguments}");
    ended.assert_says(code, part);
    ended.out + &ended.err
}

#[track_caller]
fn history(text: &str, flags: &str, code: i32, part: &str) -> String {
    files(&[("h", text)], &format!("h {flags}"), code, part)
}

/// Operations one after the other, as Jepsen logs them: client, function, argument and result.
fn log(operations: &[(u8, &str, &str, &str)]) -> String {
    let lines = |(client, f, argument, result): &(u8, &str, &str, &str)| {
        format!("{client}\t:invoke\t:{f}\t{argument}\n{client}\t:ok\t:{f}\t{result}\n")
    };
    operations.iter().map(lines).collect()
}

/// A successful operation, and then one that completes with these fields.
fn edn(first: &str, f: &str, completion: &str) -> String {
    format!(
        "{{:process 0 :type :invoke {first}}}\n{{:process 0 :type :ok {first}}}\n{{:process 1 :type :invoke :f :{f}}}\n\
         {{:process 1 :f :{f} {completion}}}\n"
    )
}

/// Operations of two clients in turns: function, value, and the time of the call.
fn timed(operations: &[(&str, u32, u32)]) -> String {
    let event = |process: usize, kind, f: &str, value: u32, time: u32| {
        let value = if (f, kind) == ("read", "invoke") { "null".into() } else { value.to_string() };
        format!(
            "{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":{value},\"time\":{time}}}\n"
        )
    };
    let lines = |(number, &(f, value, time))| {
        event(number % 2, "invoke", f, value, time) + &event(number % 2, "ok", f, value, time + 5)
    };
    operations.iter().enumerate().map(lines).collect()
}

#[test]
fn a_clock_that_was_set_back_neither_hides_nor_invents_a_violation() {
    let last_read =
        |value, time| timed(&[("write", 1, 10), ("read", 1, 100), ("write", 2, 200), ("read", value, time)]);
    history(&last_read(2, 150), "", 2, "set back before line 7 may explain this");
    history(&last_read(1, 150), "", 2, "may hide a violation");
    let overlapping = "process,type,f,value,time\n0,invoke,read,,10\n1,invoke,write,1,100\n0,ok,read,1,50\n1,ok,write,1,120\n";
    history(overlapping, "", 2, "set back before line 4");
    history(&last_read(9, 150), "", 1, "phantom read");
    history(&last_read(2, 50), "", 254, "--map ignore=time");
    history(&last_read(2, 50), "--map ignore=time", 0, "valid");
}

#[test]
fn writes_without_values_prove_nothing() {
    history(
        "process,type,f,value\n0,invoke,put,\n0,ok,put,\n1,invoke,get,\n1,ok,get,\n",
        "",
        3,
        "no event has a value",
    );
    history(&edn(":f :write", "read", ":type :ok"), "", 3, "no event has a value");
    let numbered = |op| format!(r#"[{{"Input":{{"Op":{op},"Key":"a"}},"Call":1,"Return":2}}]"#);
    history(&numbered(1), "", 254, "never has a value, so it is not `put`");
    history(&numbered(2), "", 254, "never has a value, so it is not `append`");
}

#[test]
fn a_trace_has_one_node_and_any_kind_of_time() {
    let role = |fields: &str| format!("{{{fields}\"event\":\"role\",\"role\":\"leader\",\"term\":1}}\n");
    for name in ["node_id", "server"] {
        let both = [1, 2].map(|node| role(&format!(r#""time":1,"{name}":{node},"#))).concat();
        files(&[("all.jsonl", &both)], "all.jsonl", 254, "several nodes");
    }
    for time in [r#""time":1.5,"#, ""] {
        files(&[("n1.jsonl", &role(time)), ("n2.jsonl", &role(time))], ".", 1, "term 1");
    }
}

#[test]
fn a_log_without_final_marks_neither_hides_nor_invents_a_loss() {
    case("check-broadcast-lost-in-log", 2, "may be lost or only late");
    let late = |f, missed, whole| {
        log(&[
            (0, f, "7", "7"),
            (1, "read", "nil", missed),
            (0, "read", "nil", whole),
            (1, "read", "nil", whole),
        ])
    };
    history(&late("broadcast", "[]", "[7]"), "", 0, "stale: 1");
    for (text, model) in [(late("add", "[]", "[7]"), "set"), (late("add", "0", "7"), "counter")] {
        history(&text, "", 2, "replicas that agree only in the end may explain this");
        history(&text, &format!("--model {model}"), 1, "invalid");
    }
    history(&late("add", "[]", "[]"), "", 1, "invalid");
    history(&late("add", "0", "0"), "", 1, "invalid");
    let tail = log(&[
        (0, "send", "[[:send 1 7]]", "[[:send 1 [0 7]]]"),
        (0, "send", "[[:send 1 8]]", "[[:send 1 [1 8]]]"),
        (1, "poll", "[[:poll]]", "[[:poll {1 [[0 7]]}]]"),
    ]);
    history(&tail, "", 2, "nobody read 1 of the messages");
}

#[test]
fn a_final_mark_counts_on_a_completion_and_in_other_spellings() {
    for mark in [":final? true", ":final true", ":is_final 1"] {
        history(&edn(":f :add :value 2", "read", &format!(":type :ok :value 1 {mark}")), "", 1, "wrong sum");
    }
}

#[test]
fn an_error_that_may_be_an_answer_is_not_dropped() {
    case("check-porcupine-not-found", 2, "`key not found` of the `read`");
    let porcupine = |key: &str, output: &str| {
        format!(
            r#"[{{"Input":{{"Op":"put","Key":"a","Value":"x"}},"Call":1,"Output":{{}},"Return":2}},
                {{"Input":{{"Op":"get","Key":"{key}"}},"Call":3,"Output":{{{output}}},"Return":4}}]"#
        )
    };
    for output in [r#""Err":"ErrGone""#, r#""Error":404"#, r#""Value":"","Ok":false"#] {
        history(&porcupine("a", output), "", 2, "may be the answer");
        history(&porcupine("b", output), "", 3, "not understood");
    }
    for output in [
        r#""Err":"context deadline exceeded""#,
        r#""Err":"leader not found""#,
        r#""Err":"ErrGone","Unknown":true"#,
    ] {
        history(&porcupine("a", output), "", 3, "no read succeeded");
    }
    for (first, f, completion, code) in [
        (":f :write :value 1", "read", ":type :fail :error :not-found", 2),
        (":f :write :value 1", "read", ":type :info :error \"NoSuchKey\"", 2),
        (":f :write :value 1", "read", ":type :fail :error :timeout", 3),
        (":f :enqueue :value 1", "dequeue", ":type :fail :error :empty", 2),
        (":f :add :value 1", "read", ":type :fail :error :key-does-not-exist", 2),
    ] {
        history(&edn(first, f, completion), "", code, "");
    }
}

#[test]
fn an_ok_with_an_error_accuses_nobody() {
    let read = |error| edn(":f :write :value 1", "read", &format!(":type :ok :value nil :error {error}"));
    history(&read(":timeout"), "", 2, "whose type is `ok`");
    history(&read(":timeout"), "--map ignore=error", 1, "invalid");
    history(&read("\"\""), "", 1, "invalid");
}

#[test]
fn a_valid_says_what_the_history_did_not_test() {
    case("check-one-kind-never-succeeds", 0, "partly vacuous: no `cas` succeeded (20 tried)");
    history(&log(&[(0, "write", "1", "1")]), "", 3, "no read succeeded, so the history proves nothing");
    let whole = history(&log(&[(0, "write", "1", "1"), (0, "read", "nil", "1")]), "", 0, "valid");
    assert!(!whole.contains("vacuous"), "{whole}");
}

#[test]
fn the_folder_of_a_run_names_its_promise() {
    case("check-folder-weaker-promise", 0, "checking `read-uncommitted`");
    let stale = log(&[(0, "txn", "[[:w 1 5]]", "[[:w 1 5]]"), (1, "txn", "[[:r 1 nil]]", "[[:r 1 nil]]")]);
    let late = log(&[(0, "add", "7", "7"), (1, "read", "nil", "[]"), (1, "read", "nil", "[7]")]);
    for (text, flags, arguments, code, part) in [
        (
            &stale,
            "--consistency-models=read-committed,serializable",
            "history.txt",
            0,
            "checking `serializable`",
        ),
        (&stale, "--consistency-models read-committed", ". --consistency strict-serializable", 1, "invalid"),
        (
            &stale,
            "--expected-consistency-model cursor-stability",
            ".",
            2,
            "`cursor-stability`, which cannot be checked",
        ),
        (&stale, "--nodes 3", ".", 1, "invalid"),
        (&late, "-w g-set", ".", 0, "set-full"),
    ] {
        let command = format!("INFO jepsen.core: Command line:\nlein run test {flags}\n");
        files(&[("history.txt", text), ("jepsen.log", &command)], arguments, code, part);
    }
    files(
        &[("history.txt", &stale), ("plan.json", r#"{"consistency":"serializable"}"#)],
        ".",
        0,
        "checking `serializable`",
    );
}

#[test]
fn without_times_nothing_is_said_about_real_time() {
    let registers = "{:process 0 :type :ok :value [[:r 1 5]]}\n{:process 1 :type :ok :value [[:w 1 5]]}\n";
    for output in [
        case("check-realtime-without-times", 0, "valid"),
        history(registers, "--consistency serializable", 0, "valid"),
    ] {
        assert!(!output.contains("realtime") && !output.contains("strict-"), "{output}");
    }
}

#[test]
fn traces_may_number_their_nodes_and_spell_no_vote_in_many_ways() {
    case("trace-empty-vote", 0, "valid");
    case("trace-numeric-node", 0, "valid");
    let other = r#"{"time":1,"event":"role","role":"leader","term":1}"#;
    for (name, field, votes, code, part) in [
        ("n2", "vote", ["-1", "1"], 0, "valid"),
        ("n2", "vote", ["\"None\"", "1"], 0, "valid"),
        ("n2", "vote", ["0", "1"], 0, "a vote for 0 is read as no vote"),
        ("n0", "vote", ["0", "1"], 1, "voted for both `0` and `1`"),
        ("n2", "vote", ["1", "0"], 1, "lost its vote"),
        ("n2", "vote", ["1", "\"1\""], 0, "valid"),
        ("n2", "votedFor", ["1", "2"], 1, "voted for both"),
        ("n2", "ballot", ["1", "2"], 0, "not used: `ballot`"),
    ] {
        let saves =
            votes.map(|vote| format!("{{\"time\":1,\"event\":\"save\",\"term\":1,\"{field}\":{vote}}}\n"));
        let trace = saves.concat() + &other.replace("leader", "follower");
        files(&[("n1", other), (name, &trace)], &format!("n1 {name}"), code, part);
    }
}

#[test]
fn a_file_is_never_called_an_unknown_system() {
    case("description-upper-case-name", 254, "store.TOML:");
    let ended = end(rafture("run --system README.md").current_dir(env!("CARGO_MANIFEST_DIR")));
    ended.assert_says(254, "the name of one ends with `.toml`");
}

#[test]
#[ignore = "second tier: needs Python"]
fn descriptions_of_unusual_servers_do_what_the_manual_says() {
    need!(has_python());
    for name in ["cluster-folder-file", "disk-tmpfile", "ok-not-missing-field", "start-step-once"] {
        case(name, 0, "valid");
    }
    case("fatal-last-line", 1, "logged a fatal line: assertion failed: index 7 < 9");
}
