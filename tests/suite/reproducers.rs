//! Each reproducer in `reproducers` shows its bug without rafture, and its control passes.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use rafture_workloads::systems::package::Package;

use crate::command::{Load, end, has, need, reserve, skip};

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

#[track_caller]
fn assert_says(command: &mut Command, passes: bool, text: &str) {
    let ended = end(command.env("PYTHONDONTWRITEBYTECODE", "1"));
    let said = ended.out + &ended.err;
    assert!((ended.code == 0) == passes && said.contains(text), "{command:?}: {said}");
}

/// Runs the reproducers of the index with this end of their file name. `arguments` choose one test of a file, and `passed` shows that it ran.
fn assert_reproduces(end: &str, program: &str, arguments: fn(&str, &str) -> String, passed: &str) {
    need!(has(program, &[if program == "go" { "version" } else { "--version" }]));
    reserve(Load::Heavy);
    let links = include_str!("../../reproducers/README.md").split("[test](").skip(1);
    let files =
        Vec::from_iter(links.filter_map(|rest| rest.split_once(')')?.0.strip_suffix(end)?.split_once('/')));
    assert!(!files.is_empty());
    for (library, file) in files {
        let (folder, built) = (root().join("reproducers").join(library), root().join("target/reproducers"));
        if folder.join("requirements.txt").exists() && !built.join(library).exists() {
            let mut pip = Command::new(program);
            pip.args("-m pip install -r requirements.txt --target".split(' ')).arg(built.join(library));
            assert_says(pip.current_dir(&folder), true, "");
        }
        for (test, text) in [("control", passed), ("bug", "BUG: ")] {
            let mut command = Command::new(program);
            command.args(arguments(file.trim_start_matches("tests/"), test).split(' ')).current_dir(&folder);
            command.env("CARGO_TARGET_DIR", &built).env("PYTHONPATH", built.join(library));
            assert_says(&mut command, test == "control", text);
        }
    }
}

#[test]
#[ignore = "second tier: other libraries"]
fn in_rust() {
    assert_reproduces(
        ".rs",
        "cargo",
        |file, test| format!("test --locked --test {file} {test}"),
        " 1 passed",
    );
}

#[test]
#[ignore = "second tier: other libraries"]
fn in_go() {
    let arguments =
        |file: &str, test: &str| format!("test -v -count 1 -run (?i)^Test{}{test}$", file.replace('_', ""));
    assert_reproduces("_test.go", "go", arguments, "--- PASS");
}

#[test]
#[ignore = "second tier: other libraries"]
fn in_python() {
    assert_reproduces(
        ".py",
        "python3",
        |file, test| format!("-m unittest {file} -k test_{test}"),
        "Ran 1 test",
    );
}

/// `None` if the system cannot be installed.
fn script(system: &str, name: &str) -> Option<Command> {
    reserve(Load::Alone);
    let package = Package::named(system).expect("a recipe").expect("a version");
    if let Err(reason) = package.install(&|line| eprintln!("{line}")) {
        skip(&reason);
        return None;
    }
    let (program, mut command) = (package.program(), Command::new("python3"));
    if program.ends_with("java") {
        // This Python has the client library. The package's `java` must stay out of PATH, where it would call itself.
        command = Command::new(program.with_file_name("python3"));
        command.env("CLASSPATH", program.with_file_name("../lib/*"));
    } else {
        let inherited = env::var_os("PATH").unwrap_or_default();
        let folders = program.parent().map(PathBuf::from).into_iter().chain(env::split_paths(&inherited));
        command.env("PATH", env::join_paths(folders).expect("folders"));
    }
    let (folder, _version) = system.split_once('@').expect("a version");
    command.arg(root().join(format!("reproducers/{folder}/{name}.py")));
    Some(command)
}

fn assert_script_reproduces(system: &str, name: &str, harm: &str) {
    let Some(mut command) = script(system, name) else { return };
    assert_says(&mut command, false, harm);
    assert_says(command.arg("--control"), true, "");
}

/// Runs `Reproducer.java` of a folder for each bug. The last one needs a loop device.
fn assert_java_reproduces(package: &Package, folder: &str, bugs: &[&str]) {
    reserve(Load::Alone);
    if let Err(reason) = package.install(&|line| eprintln!("{line}")) {
        return skip(&reason);
    }
    for bug in bugs {
        if bugs.last() == Some(bug) && !has_loop_device() {
            return skip("there is no loop device");
        }
        let mut command = Command::new(package.program());
        command.arg(root().join(format!("reproducers/{folder}/Reproducer.java"))).arg(bug);
        assert_says(&mut command, false, "BUG: ");
        assert_says(command.arg("--control"), true, "no harm");
    }
}

fn has_loop_device() -> bool {
    fs::OpenOptions::new().write(true).open("/dev/loop-control").is_ok()
}

#[test]
#[ignore = "second tier: another system"]
fn of_jgroups_raft() {
    let description: toml::Table =
        include_str!("../../examples/jgroups-raft/store.toml").parse().expect("TOML");
    let recipe = description["package"].clone().try_into().expect("a recipe");
    let bugs =
        ["read-commits-alone", "early-snapshot-stops-writes", "term-goes-back", "snapshot-is-not-synced"];
    assert_java_reproduces(&Package::new(recipe, "1.1.4.Final").expect("a package"), "jgroups-raft", &bugs);
}

#[test]
#[ignore = "second tier: another system"]
fn of_ratis() {
    let package = Package::named("ratis@3.2.2").expect("a recipe").expect("a version");
    assert_java_reproduces(&package, "ratis", &["old-leader-stale-read", "vote-is-not-synced"]);
}

#[test]
#[ignore = "second tier: another system"]
fn of_nats() {
    assert_script_reproduces("nats@2.15.1", "nats-old-leader-stale-read", "the last message is `old`");
    assert_script_reproduces("nats@2.15.1", "nats-message-stored-twice", "the last message is `old`");
}

#[test]
#[ignore = "second tier: another system"]
fn of_vault() {
    assert_script_reproduces("vault@2.0.1", "vault-second-unseal", "reads {'value': 'old'}");
}

#[test]
#[ignore = "second tier: another system"]
fn of_kafka() {
    if !has_loop_device() {
        return skip("there is no loop device");
    }
    assert_script_reproduces("kafka@4.4.0", "kafka-retention-after-power-loss", "the first record is lost");
}

#[test]
#[ignore = "second tier: another system"]
fn of_etcd() {
    if has("strace", &["--version"]) {
        assert_script_reproduces("etcd@3.7.4", "etcd-read-during-snapshot-panics", "isOpPermitted");
        assert_script_reproduces("etcd@3.7.4", "etcd-snapshots-out-of-order", "slice bounds out of range");
    }
}

/// The race itself is too rare for a test.
#[test]
#[ignore = "second tier: another system"]
fn the_control_of_etcd_passes() {
    let Some(mut command) = script("etcd@3.7.4", "etcd-new-watch-lacks-prev-kv") else { return };
    assert_says(command.arg("--control"), true, "watches got prev_kv");
}
