//! Workloads that a description defines: their operations, their three kinds of checkers, and the tests of those checkers.

use serde_json::{Value, json};

use crate::command::{
    Ended, Folder, Load, Run, at_once, has, has_disk_faults, has_python, in_repository, need, reserve,
};

const SHORT: &str = "--rate 200 --seed 1 --time-limit 2s --recovery-time 200ms";
const CHECK: &str = r#"import json, sys
done = [one for one in map(json.loads, sys.stdin) if one["outcome"] == "ok"]
last = {one["key"]: one for one in done if one["final"]}
lost = [(one, last[one["key"]]) for one in done if one["f"] == "add" and one["value"] not in last[one["key"]]["result"]]
print(json.dumps({"violations": [{"name": "lost member", "text": f"{add['value']} is gone", "operations": [add["index"], read["index"]]} for add, read in lost]}))
"#;

/// `tests/programs/own_workloads.toml` with these texts replaced, beside its programs.
fn own(changes: &[(&str, &str)]) -> Folder {
    let folder = Folder::with(&[
        ("own.toml", include_str!("../programs/own_workloads.toml")),
        ("register.py", include_str!("../../examples/models/register.py")),
        ("check.py", CHECK),
    ]);
    changes.iter().for_each(|(old, new)| folder.edit("own.toml", old, new));
    folder
}

/// Checks a history. Each operation is `f key value result`, and ends before the next one begins unless `|` stands before that one.
fn check(folder: &Folder, workload: &str, operations: &str) -> Ended {
    let (mut events, mut open) = (Vec::new(), Vec::new());
    for (process, operation) in operations.split(", ").enumerate() {
        if !operation.starts_with('|') {
            events.append(&mut open);
        }
        let words = Vec::from_iter(operation.trim_start_matches('|').split(' '));
        let event = |kind, value: &str| json!({"process": process, "type": kind, "f": words[0], "key": words[1], "value": value.parse::<Value>().ok(), "final?": words[0] == "members"});
        events.push(event("invoke", words[2]));
        open.push(event(if words[3] == "?" { "info" } else { "ok" }, words[3]));
    }
    let lines = events.iter().chain(&open).map(|event| format!("{event}\n"));
    folder.write("history.jsonl", String::from_iter(lines));
    folder.end(&format!("check history.jsonl --system own.toml --workload {workload} --time-limit 6s"))
}

#[test]
fn a_number_may_fall_only_between_operations_that_overlap() {
    let folder = own(&[]);
    for (operations, code, text) in [
        ("take a 1 1, take a 1 2, latest a null 2, take b 1 1", 0, "valid"),
        ("take a 1 1, take a 1 3, |take a 1 2, |latest a null 1", 0, "valid"),
        ("take a 1 1, take a 1 ?, take a 1 2", 0, "valid"),
        ("take a 1 9007199254740992, take a 1 9007199254740993", 0, "valid"),
        ("take a 1 2, take a 1 2", 1, "given-twice: `result` must grow, but it went from 2 to 2"),
        ("take a 1 1, take a 1 3, take b 1 1, latest a null 2", 1, "forgotten: `result` must not fall"),
        ("take a 1 1, latest a null null", 1, "from 1 to none"),
        ("take a 1 1, take b 1 1", 3, "no two operations to compare"),
        ("take a 1 1, take a 1 \"2\"", 0, "valid"),
        ("take a 1 1, take a 1 \"two\"", 254, "could not judge: the rule `given-twice` cannot judge"),
        ("take a 1 1, give a 1 1", 254, "has no operation `give`"),
    ] {
        check(&folder, "tickets", operations).assert_says(code, text);
    }
    let across = own(&[("grows = \"result\"", "grows = \"result\", across-keys = true")]);
    check(&across, "tickets", "take a 1 1, take b 1 1").assert_says(1, "given-twice");
}

#[test]
fn a_condition_judges_each_result() {
    let rule = "sum = { of = \"latest\", if = \"key != 'b'\", always = \"result | sum == 10\" }\n#";
    let folder = own(&[("given-twice = ", rule), ("forgotten = ", "#")]);
    check(&folder, "tickets", "latest a null [3,7], latest b null [1]").assert_says(0, "valid");
    check(&folder, "tickets", "latest a null [3,7], latest a null [3,6]")
        .assert_says(1, "`latest → [3,6]` on a");
    check(&folder, "tickets", "latest b null [1]").assert_says(3, "has applied to no operation");
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_broken_program_is_never_a_verdict() {
    need!(has_python());
    let (folder, kept, lost) = (own(&[]), "add a 5 1, members a null [5]", "add a 5 1, members a null []");
    check(&folder, "checked", kept).assert_says(0, "valid");
    check(&folder, "checked", lost).assert_says(1, "lost member: 5 is gone");
    let violation = |fields| format!("print('{{\"violations\": [{{{fields}}}]}}')");
    for (program, text) in [
        ("1 / 0", "ZeroDivisionError"),
        ("import time; time.sleep(60)", "did not answer within 3s"),
        ("", "printed ``"),
        ("print('[[]]')", "printed `[[]]`"),
        ("print('{\"valid\": true}')", "unknown field `valid`"),
        ("print('{\"violations\": []}'); exit(1)", "exit code 1"),
        (&violation(r#""name": "x", "text": "", "operations": [99]"#), "the operation 99"),
        (&violation(r#""name": "", "text": """#), "named a violation"),
    ] {
        folder.write("check.py", program);
        check(&folder, "checked", kept).assert_refused(&["could not judge", text]);
    }
    check(&folder, "modelled", "write a 1 null, read a null 2").assert_says(1, "read → 2");
    folder.edit("register.py", "return [value]", "return 1 / 0");
    check(&folder, "modelled", "write a 1 null, read a null 2").assert_refused(&["ZeroDivisionError"]);
}

#[test]
fn a_mistake_in_a_workload_gets_one_line_with_its_place() {
    for (old, new, text) in [
        ("random(3)", "randon(3)", "own.toml:13:10: `workloads.tickets.operations.take.value` is wrong"),
        ("[seen, unique]", "[sen, unique]", "unknown variable `sen`"),
        ("final = true, weight = 0", "weight = 0", "nobody sends it"),
        ("operations.add = { value", "operations.add = { if = 'false', value", "none that can be first"),
        ("final = true, weight = 0", "final = true, value = 'unique'", "unknown variable `unique`"),
        ("keep.seen", "keep.client", "cannot have this name"),
        ("keep.seen", "forget = 'sean', keep.seen", "`sean`, which no operation keeps"),
        (", resp = [\"SADD\", \"{key}\", \"{value}\"]", "", "has no command"),
        ("of = \"take\"", "of = \"takes\"", "(hint: latest, take)"),
        ("grows = ", "always = 'true', grows = ", "exactly one of"),
        ("model = \"register.py\"", "", "nothing that judges it"),
        ("\"cas-register\"", "\"cas-registr\"", "names no file"),
        ("keep.seen", "kind = 'store', keep.seen", "names no kind of nodes"),
        ("keys = 7", "keys = 0", "from 1 to 1000"),
        ("workloads.modelled", "workloads.bank", "name of a built-in workload"),
        ("client = \"resp\"", "client = \"etcd\"", "needs another `client`"),
    ] {
        own(&[(old, new)]).end("run --system own.toml --dry-run").assert_refused(&[text]);
    }
    own(&[]).end("run --system own.toml --workload ticket").assert_refused(&["one of tickets, built-in"]);
    let missing = own(&[("register.py", "missing.py")]);
    missing.end("run --system own.toml --workload modelled").assert_refused(&["cannot start the model"]);
}

#[test]
#[ignore = "second tier: needs Python"]
fn own_and_built_in_workloads_share_a_run_and_its_history_is_judged_again() {
    let (folder, faults) = (own(&[]), "--faults kill@leader+500ms..1s --interval 200ms");
    let line = format!(
        "run --system own.toml --workload tickets,built-in,modelled,checked,register {SHORT} {faults}"
    );
    let Some(run) = Run::in_folder(&folder, &line) else { return };
    let results = run.assert_survives("kill");
    assert_eq!(results["checkers"]["linearizability: modelled"]["keys"], 7);
    assert!(results["checkers"]["durability"].is_null(), "its keys could be those of an own workload");
    assert!(
        run.file("history.jsonl").contains("declined: the result is false"),
        "a `cas` has found another value"
    );
    let again = || folder.end(&format!("check {}", run.store.join("latest").display()));
    again().assert_says(0, "not checked again: the built-in `register`");
    folder.edit("own.toml", "grows = \"result\"", "grows = \"-result\"");
    again().assert_says(1, "given-twice");
}

#[test]
fn a_broken_rule_ends_its_run_and_a_kept_one_does_not() {
    for (rule, workloads, code) in
        [("-result", "tickets", 1), ("-result", "tickets,register", 1), ("result", "tickets", 0)]
    {
        let folder = own(&[("grows = \"result\"", &format!("grows = \"{rule}\""))]);
        let limit = if code == 0 { "2s" } else { "1h" };
        let line = format!(
            "run --system own.toml --workload {workloads} --rate 100 --faults none --time-limit {limit} --recovery-time 0s"
        );
        let Some(run) = Run::in_folder(folder, &line) else { return };
        run.assert_ends(code, if code == 0 { "" } else { "given-twice" });
    }
}

#[test]
#[ignore = "second tier: needs Python"]
fn each_kind_of_checker_finds_lost_data() {
    need!(has_disk_faults());
    let names = [("tickets", "forgotten"), ("built-in", ""), ("modelled", ""), ("checked", "lost member")];
    at_once(&names, |(workload, name)| {
        let line = format!(
            "run --system own.toml --workload {workload} --rate 200 --time-limit 4s --faults amnesia@all+1s..1200ms"
        );
        let Some(run) = Run::in_folder(own(&[]), &line) else { return };
        let found =
            run.assert_ends(1, name)["checkers"]["linearizability"]["found"].as_array().expect("violations");
        assert!(found.iter().all(|one| one["kind"] == "history"), "{found:?}");
        let page = run.file("report.html");
        assert!(page.to_lowercase().contains(name) && page.contains("own checker"));
        assert!(!page.contains("The violated guarantee"), "only the user knows it");
    });
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_mistake_that_shows_only_in_a_run_accuses_nobody() {
    let mistakes = [
        (
            "built-in",
            "keep.seen = \"result\"",
            "keep.seen = \"result.value\"",
            "`workloads.built-in.operations.read.keep.seen` is wrong",
        ),
        ("tickets", "1 + random(3)", "random(0)", "nothing to choose from"),
        ("tickets", "grows = \"result\"", "grows = \"result.token\"", "the rule `given-twice` cannot judge"),
        ("built-in", "\"cas-register\"", "\"queue\"", "queue"),
        ("checked", "check.py", "register.py", "the check `python3 register.py`"),
    ];
    at_once(&mistakes, |&(workload, old, new, text)| {
        let line = format!("run --system own.toml --workload {workload} {SHORT} --faults none");
        let Some(run) = Run::in_folder(own(&[(old, new)]), &line) else { return };
        run.assert_ends(4, text);
    });
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_lock_that_is_never_free_again_is_no_outage() {
    let take = "take = { value = \"client\", declined = \"result is none\", resp = [\"SET\", \"{key}\", \"{value}\", \"NX\"] }\n#";
    let rule = "stored = { of = \"take\", always = \"result == 'OK'\" }\n#";
    let folder =
        own(&[("take = { value", take), ("latest = ", "#"), ("given-twice = ", rule), ("forgotten = ", "#")]);
    let line = "run --system own.toml --rate 200 --time-limit 6s --serve-within 2s --faults none";
    let Some(run) = Run::in_folder(folder, line) else { return };
    assert_eq!(run.assert_ends(0, "")["operations"]["take"]["ok"], 5);
}

/// Its only rule holds for each result, also after a loss of data.
fn weak(condition: &str) -> Folder {
    let rule = format!("weak = {{ of = \"take\", always = \"{condition}\" }}\n#");
    let folder = own(&[("given-twice = ", &rule), ("forgotten = ", "#")]);
    let text = folder.read("own.toml");
    folder.write("own.toml", text.split("[workloads.built-in]").next().expect("a part"));
    folder
}

#[test]
#[ignore = "second tier: needs Python"]
fn the_doctor_tests_the_checker() {
    need!(has_python());
    reserve(Load::Heavy);
    let Some(ended) = own(&[]).end("doctor own.toml").if_possible() else { return };
    for text in
        ["> INCRBY k", "rejects a changed result of `take`, `latest`", "of `members`, but none of `add`"]
    {
        ended.assert_says(0, text);
    }
    weak("result is defined").end("doctor own.toml").assert_says(0, "has accepted every changed result");
    let wrong = weak("result < 5");
    crate::command::end(wrong.command("doctor own.toml").env("TMPDIR", wrong.path()))
        .assert_says(4, "a run without faults is invalid: weak");
}

#[test]
#[ignore = "second tier: takes long"]
fn the_canary_of_a_checker_that_cannot_see_lost_data_is_a_changed_result() {
    need!(has_disk_faults());
    // The runs that measure the system come before the canary.
    reserve(Load::Alone);
    for (condition, is_found) in [("result > 0", true), ("result is defined", false)] {
        let folder = weak(condition);
        let Some(ended) = folder.end("campaign --system own.toml --time-budget 30s").if_possible() else {
            return;
        };
        assert!(
            ended
                .err
                .contains(&format!("canary changed result: {}found", if is_found { "" } else { "not " })),
            "{ended}"
        );
        assert!(is_found || ended.code != 0, "{ended}");
    }
}

#[test]
#[ignore = "second tier: needs etcd"]
fn the_locks_of_etcd_lose_an_update_only_without_a_fencing_token() {
    need!(has("etcd", &["--version"]));
    // The clients of one node hold their locks for longer than the leases last.
    let flags = "--faults pause@follower --interval 4s --time-limit 40s --operation-timeout 5s --seed 1";
    at_once(&[("fenced", 0), ("unfenced", 1)], |(workload, code)| {
        let line = format!("run --system etcd-lock.toml --workload {workload} {flags}");
        let Some(run) = Run::in_folder(in_repository("examples/workloads"), &line) else { return };
        run.assert_ends(*code, "");
    });
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn an_operation_goes_to_the_kind_that_it_names_and_that_kind_may_be_down() {
    need!(has_python());
    let folder = Folder::copy_of(&["server"]);
    folder.edit("parts.toml", "[kinds]", "[kinds]\ndoor = { count = 1, clients = false }");
    folder.edit(
        "parts.toml",
        "--{kind}\"",
        "--store\", { if = \"kind != 'store'\", then = [\"--gateway\"] }",
    );
    folder.edit("parts.toml", "raft = false", "raft = false\nserves = 'up.store == 2'");
    folder.edit("parts.toml", "operations.acquire = { ", "operations.acquire = { kind = 'door', ");
    let faults = "--faults kill@all:door+0s..3s --interval 1s --time-limit 5s";
    folder
        .end(&format!("run --system parts.toml --workload locks --seed 1 {faults}"))
        .assert_says(0, "valid");
    let history = folder.read("runs/latest/history.jsonl");
    let events = Vec::from_iter(history.lines().filter_map(|line| line.parse::<Value>().ok()));
    for (f, node) in [("acquire", "n1"), ("release", "n4")] {
        let mut own = events.iter().filter(|event| event["f"] == f).peekable();
        assert!(own.peek().is_some() && own.all(|event| event["node"] == node), "{f}: {history}");
    }
}
