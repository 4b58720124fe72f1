//! `rafture compare`, on builds of the built-in node that lose their data at a restart, and on builds of the server of the tests.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::command::{Folder, end, has_python, need, rafture};
use crate::programs::write_script;

/// Returns the exit code and the JSON.
fn compare(folder: &Path, arguments: &str) -> (i32, Value) {
    let ended = end(rafture(&format!("compare --json {arguments}")).current_dir(folder));
    (ended.code, ended.json())
}

/// A build of the built-in node. One in `period` of its clusters loses its data at a restart. With 0, none does.
fn write_build(path: &Path, period: u32) {
    let (count, node) = (path.with_file_name("count").display().to_string(), env!("CARGO_BIN_EXE_rafture"));
    let bug = format!(
        r#"for data; do :; done  # the last argument
        if [ -e "$data.started" ]; then [ $(($(wc -l <{count}) % {period})) = 0 ] && rm -r "${{data:?}}"/*; echo >>{count}; fi
        touch "$data.started" {count}"#
    );
    write_script(path, &format!("{}\nexec {node} \"$@\"", if period == 0 { "" } else { &bug }));
}

/// A folder whose `runs/latest` has a lost write of the build `./bad`.
fn failed_run(period: u32) -> Option<Folder> {
    let folder = Folder::new();
    write_build(&folder.join("bad"), period);
    folder.write("mine.toml", include_str!("../../examples/rafture-bare.toml"));
    let run = "run --system mine.toml --program ./bad --nodes 1 --workload set --rate 80 --operation-timeout 2s --faults kill@n1+0s..50ms --interval 800ms --time-limit 1s --recovery-time 200ms";
    folder.end(run).if_possible()?.with_code(1);
    Some(folder)
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_failure_is_fixed_only_if_the_old_build_fails_and_the_new_one_works() {
    let Some(folder) = failed_run(1) else { return };
    let (folder, latest) = (folder.path(), || folder.join("runs/latest").canonicalize().expect("a link"));
    let run = latest();
    write_build(&folder.join("good"), 0);
    write_script(&folder.join("broken"), "echo no such flag >&2; exit 1");
    for (arguments, expected, words) in [
        ("--new ./good --jobs 2", (0, "fixed"), "the new one 0 of"),
        ("--new ./bad", (1, "still-there"), ""),
        ("--old ./good --new ./good --time-budget 1s", (2, "unknown"), "the old build failed 0 of"),
        ("--new ./broken --bisect", (125, "unknown"), "no such flag"),
        ("--new ./good --bisect --jobs 2", (0, "fixed"), "this one 0 of"),
    ] {
        let (code, json) = compare(folder, &format!("runs/latest {arguments}"));
        assert_eq!((code, json["answer"].as_str().unwrap_or_default()), expected, "{json:#}");
        assert!(json["sentence"].to_string().contains(words), "{json:#}");
        let files = folder.join(json["folder"].as_str().expect("a path"));
        assert_eq!(
            fs::read_to_string(files.join("junit.xml")).expect("a file").contains("<failure"),
            code == 1
        );
        for seen in json["violations"].as_array().expect("a list") {
            assert!(files.join(seen["example"].as_str().expect("a path")).join("report.html").exists());
        }
    }
    assert_eq!(latest(), run);
    for (arguments, code, words) in [
        ("runs/latest --new ./missing --bisect", 125, "there is no program"),
        ("runs/latest --new ./missing", 254, "there is no program"),
        ("runs/latest --new ./good --signature a/b", 254, "(hint: it has "),
        ("--system nats --old 1s..2s --new 2s..4s", 254, "no effect on this system"),
        ("--new ./good --bisect", 254, "either a failed run or `--old`"),
        ("runs/latest --old ./bad --new ./good --bisect", 254, "either a failed run or `--old`"),
        ("--system mine.toml --old ./good --new ./missing --bisect", 125, "there is no program"),
        ("--system mine.toml --old ./missing --new ./good --bisect", 254, "there is no program"),
        ("runs/latest --new ./good --known missing.txt", 254, "missing.txt"),
        ("--new 1s..2s --time-limit 5m", 254, "--time-budget"),
    ] {
        let ended = end(rafture(&format!("compare {arguments}")).current_dir(folder));
        assert!(ended.code == code && ended.err.contains(words), "{arguments}: {} {}", ended.code, ended.err);
    }
}

#[test]
#[ignore = "second tier: many runs"]
fn git_bisect_finds_the_commit_of_a_bug_that_shows_in_each_third_run() {
    let Some(folder) = failed_run(3) else { return };
    let git = |arguments: &str| {
        let arguments = format!("-c user.name=test -c user.email=test@example.invalid {arguments}");
        let ended = end(Command::new("git").args(arguments.split(' ')).current_dir(&folder));
        assert_eq!(ended.code, 0, "{arguments}: {ended}");
        ended.out
    };
    git("init");
    for number in 0..5 {
        write_build(&folder.join("server"), if number < 3 { 0 } else { 3 });
        git("add server");
        git(&format!("commit --allow-empty -m {number}"));
    }
    let step = "runs/latest --new ./server --bisect --jobs 2";
    assert_eq!(compare(folder.path(), step).0, 1);
    git("bisect start HEAD HEAD~4");
    git(&format!("bisect run {} compare {step}", env!("CARGO_BIN_EXE_rafture")));
    assert_eq!(git("log -1 --format=%s refs/bisect/bad"), "3\n");
}

/// Short runs of the server of the tests.
const SHORT: &str = "--system store.toml --faults none --time-limit 1s --recovery-time 200ms";

/// A folder with that server. For each of these switches, `SWITCH.py` is a build that has it.
fn builds(names: &str) -> Option<Folder> {
    let folder = Folder::copy_of(&["server"]);
    for name in names.split(' ') {
        let text = format!("from server import main\n\nmain('{name}')\n");
        folder.write(&format!("{name}.py"), text);
    }
    has_python().then_some(folder)
}

/// A build whose store answers with this Python expression.
fn write_variant(folder: &Path, name: &str, answer: &str, switches: &str) {
    let text = format!(
        "import time, server, store\nroute = store.Store.route\n\
        store.Store.route = lambda self, method, key, body: {answer}\nserver.main('{switches}')\n"
    );
    fs::write(folder.join(format!("{name}.py")), text).expect("a file");
}

/// Makes `runs/latest`, and returns the arguments that compare its only failure.
fn fail(folder: &Path, build: &str) -> &'static str {
    end(rafture(&format!("run {SHORT} --keep-going --program ./{build}.py")).current_dir(folder))
        .with_code(1);
    "runs/latest --jobs 2"
}

fn check(folder: &Path, arguments: &str, expected: (i32, &str), words: &str) {
    let (code, json) = compare(folder, arguments);
    assert_eq!((code, json["answer"].as_str().unwrap_or_default()), expected, "{arguments}: {json:#}");
    assert!(json["sentence"].to_string().contains(words), "{arguments}: {json:#}");
}

#[test]
#[ignore = "second tier: many runs of a Python server"]
fn a_fix_with_another_violation_passes_only_if_that_is_accepted() {
    let Some(folder) = builds("java rust") else { return };
    let (folder, run) = (folder.path(), fail(folder.path(), "java"));
    let (code, json) = compare(folder, &format!("{run} --new ./rust.py"));
    let signature = |role: &str| {
        let all = json["violations"].as_array().expect("a list");
        all.iter().find(|one| one["role"] == role).and_then(|one| one["signature"].as_str()).expect(role)
    };
    let (failure, other) = (signature("failure"), signature("open"));
    assert!(code == 1 && json["answer"] == "worse", "{json:#}");
    check(folder, &format!("{run} --new ./rust.py --bisect"), (125, "unknown"), &format!("`{other}  # WHY`"));

    fs::write(folder.join("kills.txt"), format!("{other} with kill # not in this run")).expect("a file");
    fs::write(folder.join("known-failures.txt"), format!("{other} # known\n{failure} # known too"))
        .expect("a file");
    check(
        folder,
        &format!("{run} --new ./rust.py --bisect --known kills.txt"),
        (125, "unknown"),
        "kills.txt",
    );
    check(folder, &format!("{run} --new ./rust.py"), (0, "fixed"), "the new one 0 of");
    check(folder, &format!("{run} --new ./rust.py --bisect"), (0, "fixed"), "this one 0 of");
    check(folder, &format!("{run} --new ./java.py"), (1, "still-there"), "");
}

#[test]
#[ignore = "second tier: many runs of a Python server"]
fn a_fix_that_refuses_writes_is_worse_and_one_that_rejects_more_comparisons_is_not() {
    let Some(folder) = builds("java unwilling=8") else { return };
    let (folder, run) = (folder.path(), fail(folder.path(), "java"));
    check(folder, &format!("{run} --new ./unwilling=8.py"), (1, "worse"), "share of `write`");
    check(folder, &format!("{run} --new ./unwilling=8.py --bisect"), (125, "unknown"), "share of `write`");

    // This build accepts every compare-and-set.
    write_variant(folder, "careless", "route(self, method, key, body.split(' ')[-1])", "java");
    check(folder, &format!("{run} --old ./careless.py --new ./server.py"), (0, "fixed"), "");
}

#[test]
#[ignore = "second tier: many runs of a Python server"]
fn a_bisection_of_times_calls_a_slower_commit_bad_and_skips_a_broken_one() {
    let Some(folder) = builds("start start-panic") else { return };
    write_variant(folder.path(), "slow", "time.sleep(0.03) or route(self, method, key, body)", "");
    for (new, expected, words) in [
        ("slow", (1, "worse"), "went from"),
        ("start", (125, "unknown"), "cannot open the cache"),
        ("start-panic", (125, "unknown"), "no first entry"),
    ] {
        let arguments = format!("{SHORT} --jobs 2 --bisect --old ./server.py --new ./{new}.py");
        check(folder.path(), &arguments, expected, words);
    }
}

#[test]
#[ignore = "second tier: needs Python"]
fn another_script_keeps_its_interpreter() {
    need!(has_python());
    let folder = Folder::new();
    folder.write("new.py", "raise SystemExit('the new script')");
    let description = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/http-store/store.toml");
    let ended =
        end(rafture("run --program ./new.py --faults none --system").arg(description).current_dir(&folder));
    assert!(ended.out.split_whitespace().collect::<String>().contains("thenewscript"), "{ended}");
}
