//! `--coverage` on the small stores in `tests/coverage`.
//!
//! Each of the first three lives of a store runs one line that is marked `// once`, and a fault ends that life right after it. No life runs
//! the line that is marked `// never`. The line `// last` ends the shutdown of the store in Go.

use std::collections::BTreeMap;
use std::process::Command;

use serde_json::{Value, json};

use crate::command::{Ended, Folder, Load, end, has, has_disk_faults, in_repository, need, reserve};

const GO: &str = "go build -cover -buildvcs=false -ldflags=-s -o store .";
const RUST: &str =
    "rustc --edition 2024 -C instrument-coverage -C llvm-args=-runtime-counter-relocation others/store.rs";
/// A script, so that only its processes show the JVM.
const JAVA: &str = r#"javac -d classes others/Store.java && printf '#!/bin/sh\njava -cp "%s" Store "$@"\n' "$PWD/classes" >store && chmod +x store"#;
const CALM: &str = "run --system store.toml --faults none --time-limit 1s --recovery-time 100ms";

fn shell(folder: &Folder, script: &str) -> Ended {
    reserve(Load::Heavy);
    end(Command::new("sh").args(["-c", script]).current_dir(folder)).with_code(0)
}

fn built(script: &str) -> Folder {
    let folder = Folder::copy_of(&["coverage"]);
    shell(&folder, script);
    folder
}

/// For each marked line of the source, whether LCOV says that it ran.
fn marked_lines(folder: &Folder, source: &str, lcov: &str) -> Vec<bool> {
    lines_with(&["// once", "// never"], folder, source, lcov)
}

fn lines_with(marks: &[&str], folder: &Folder, source: &str, lcov: &str) -> Vec<bool> {
    let lcov = folder.read(lcov);
    let record =
        lcov.split("end_of_record").find(|record| record.contains(&format!("/{source}\n"))).expect(source);
    let counts =
        BTreeMap::from_iter(record.lines().filter_map(|line| line.strip_prefix("DA:")?.split_once(',')));
    let text = folder.read(source);
    let marked = (1..).zip(text.lines()).filter(|(_, line)| marks.iter().any(|mark| line.ends_with(mark)));
    marked.map(|(number, _)| counts[&*format!("{number}")] != "0").collect()
}

fn assert_counts_survive(build: &str, source: &str) {
    let folder = built(build);
    let results =
        folder.end("run --system store.toml --schedule faults.toml --coverage --json").with_code(0).json();
    assert_eq!(folder.read("runs/latest/nodes/marks")[..3], *"abc");
    assert_eq!(marked_lines(&folder, source, "runs/latest/coverage/lcov.info"), [true, true, true, false]);
    let lines = &results["line_coverage"];
    assert!(
        lines["starts"].as_u64() >= Some(4)
            && lines["lost"] == 0
            && lines["only_under_faults"].as_u64() >= Some(2),
        "{lines}\n{}",
        folder.read("runs/latest/faults.jsonl")
    );
    assert!(folder.read("runs/latest/coverage/index.html").contains("// never"));
    assert!(folder.read("runs/latest/summary.md").contains("### Line coverage"));
    assert_eq!(shell(&folder, "ls runs/latest/coverage").out, "index.html\nlcov.info\nsummary.json\n");
    shell(&folder, "genhtml --quiet --output-directory html runs/latest/coverage/lcov.info");
}

#[test]
#[ignore = "second tier: Go"]
fn the_counts_of_go_survive_kills_power_losses_and_crash_points() {
    need!(has_disk_faults() && has("go", &["version"]) && has("genhtml", &["--version"]));
    assert_counts_survive(GO, "main.go");
}

#[test]
#[ignore = "second tier: the tools of LLVM"]
fn the_counts_of_rust_survive_kills_power_losses_and_crash_points() {
    need!(has_disk_faults() && has("llvm-cov-22", &["--version"]) && has("genhtml", &["--version"]));
    assert_counts_survive(RUST, "others/store.rs");
}

#[test]
#[ignore = "second tier: Java and Maven"]
fn the_counts_of_a_jvm_survive_resets_kills_power_losses_and_crash_points() {
    need!(has_disk_faults() && has("mvn", &["--version"]) && has("genhtml", &["--version"]));
    assert_counts_survive(JAVA, "others/Store.java");
}

#[test]
#[ignore = "second tier: Go"]
fn the_last_line_of_a_shutdown_counts_also_behind_a_script() {
    need!(has("go", &["version"]));
    let script =
        r#"mv store real && printf '#!/bin/sh\n"%s" "$@"\nexit\n' "$PWD/real" >store && chmod +x store"#;
    for build in [GO.into(), format!("{GO} && {script}")] {
        let folder = built(&build);
        let results = folder.end(&format!("{CALM} --coverage --json")).with_code(0).json();
        assert_eq!(results["line_coverage"]["lost"], 0);
        let lcov = "runs/latest/coverage/lcov.info";
        assert_eq!(lines_with(&["// never", "// last"], &folder, "main.go", lcov), [false, true]);
    }
}

#[test]
#[ignore = "second tier: Go"]
fn a_panic_keeps_its_verdict_and_the_report_says_that_counts_are_lost() {
    need!(has("go", &["version"]));
    let folder = built(GO);
    let ended = end(folder.command(&format!("{CALM} --fail-fast --coverage")).env("PANIC", "1"));
    ended.assert_says(1, "In 1 of 1 start, the node ended before its last counts were saved");
}

#[test]
#[ignore = "second tier: Go"]
fn a_start_script_that_drops_the_variable_of_go_is_named() {
    need!(has("go", &["version"]));
    let script =
        r#"printf '#!/bin/sh\nunset GOCOVERDIR\nexec "%s" "$@"\n' "$PWD/server" >store && chmod +x store"#;
    let folder = built(&format!("{GO} && mv store server && {script}"));
    folder
        .end("campaign --system store.toml --time-budget 1s --coverage")
        .assert_says(4, "server` has no variable GOCOVERDIR (hint: its start script must pass on");
}

#[test]
#[ignore = "second tier: Go"]
fn a_program_without_instruments_or_with_other_sources_is_refused_before_the_night() {
    need!(has("go", &["version"]));
    let folder = built(&GO.replace("-cover", ""));
    let night = |flags: &str| folder.end(&format!("campaign --system store.toml --time-budget 1s {flags}"));
    night("--coverage")
        .assert_says(4, "store` has no instruments for coverage (hint: build it with `go build -cover");
    shell(&folder, GO);
    folder.end("doctor store.toml --coverage").assert_says(0, "counts arrive");
    night("--sources others").assert_says(4, "the source of `example.com/store/main.go` was not found");
    night("--sources nowhere").assert_refused(&["`nowhere` is no folder"]);
    night("--changed-since main").assert_refused(&["needs a git repository"]);
    let without_go = end(folder.command("doctor store.toml --coverage").env("PATH", "/nowhere"));
    without_go.assert_says(4, "cannot start `go`");
    folder.edit("main.go", "func once() {\n", "func once() {\n\t// A new line.\n");
    night("--coverage").assert_says(4, "main.go` does not match the program in line");
    assert!(!folder.join("runs").exists());
}

#[test]
#[ignore = "second tier: Go"]
fn counts_of_both_programs_of_an_upgrade_add_up() {
    need!(has("go", &["version"]));
    let folder = built(&format!("{GO} && {}", GO.replace("-o store", "-buildmode=pie -o new")));
    folder.write(
        "upgrade.toml",
        "[[phase]]\nsequence = [{ fault = 'upgrade', when = { log = 'now' }, for = '2s' }]\n",
    );
    folder.end("run --system store.toml --schedule upgrade.toml --upgrade-to ./new --coverage").with_code(0);
    let lives = folder.read("runs/latest/nodes/marks").len();
    assert!(lives >= 2);
    assert_eq!(
        marked_lines(&folder, "main.go", "runs/latest/coverage/lcov.info"),
        [true, true, lives > 2, false]
    );
}

#[test]
#[ignore = "second tier: Go"]
fn shards_add_up_unless_their_builds_differ_and_the_action_names_changed_lines() {
    need!(has("go", &["version"]));
    let folder = built("git init -q && git add . && git -c user.name=a -c user.email=a@b commit -qm base");
    folder.edit("main.go", r#"mark("a")"#, r#"mark("A")"#);
    folder.edit("main.go", r#"mark("z")"#, r#"mark("Z")"#);
    folder.write("tool/new.go", "package tool\n");
    let file = "name = 'n'\ncanary = false\n[matrix]\nseeds = 2\n[run]\nsystem = 'store.toml'\nfaults = 'none'\ntime-limit = '1s'\n";
    folder.write("night.toml", file);
    shell(&folder, GO);
    let shard = |shard: u32, store: &str| {
        folder.end(&format!("campaign night.toml --night x --shard {shard}/2 --store {store} --coverage"))
    };
    let merged = |stores: &str| folder.end(&format!("campaign merge {stores} --store all"));
    shard(1, "one").assert_says(0, "lines ran in 1 run");
    shard(2, "two").assert_says(0, "lines ran in 1 run");
    merged("one two").assert_says(0, "lines ran in 2 runs");
    merged("two").assert_says(0, "lines ran in 2 runs");
    assert!(folder.read("all/n/nights/x/night.html").contains("href=\"coverage/index.html\""));
    assert_eq!(
        shell(&folder, "find one -name coverage").out,
        "one/n/nights/x/coverage\n",
        "no run keeps counts"
    );

    let programs = std::path::Path::new(env!("CARGO_BIN_EXE_rafture")).with_file_name("");
    let mut action = Command::new(in_repository(".github/actions/night/night.sh"));
    action.env("PATH", format!("{}:{}", programs.display(), std::env::var("PATH").expect("a path")));
    action.envs([("FILE", "night.toml"), ("CHANGED_SINCE", "HEAD"), ("GITHUB_STEP_SUMMARY", "job.md")]);
    let line =
        1 + folder.read("main.go").lines().position(|line| line.ends_with("// never")).expect("a line");
    end(action.current_dir(&folder))
        .assert_says(0, &format!("and 1 never ran:\n      main.go:{line} in once\n"));
    assert!(folder.read("job.md").contains(&format!("- `main.go:{line} in once`")));
    let summary: Value = shell(&folder, "cat runs/n/nights/*/summary.json").json();
    let never = json!([{ "file": "main.go", "function": "once", "first": line, "last": line }]);
    let changes = json!({ "revision": "HEAD", "lines": 2, "ran": 1, "never_ran": never, "not_counted": ["tool/new.go"] });
    assert_eq!(summary["line_coverage"]["changes"], changes);

    folder.edit("main.go", "case 1000", "case 2000");
    shell(&folder, GO);
    shard(1, "one").assert_says(254, "has tested another build of the server");
    shard(2, "other").with_code(0);
    merged("other").assert_says(254, "have counts of different builds of `store`");
}
