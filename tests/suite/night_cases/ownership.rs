//! rafture deletes, replaces and publishes only what it has made.

use std::fs;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::{check, files};
use crate::command::{Folder, end, has_python, need, wait_for};

const SHORT_RUN: &str = "run --nodes 1 --faults none --time-limit 300ms --recovery-time 0s --rate 50";
/// A shell, JSON and HTML each spell it in their own way.
const PASSWORD: &str = "Zq9^x'Wombat\"<&$Tk7";

cases! {
    prune_deletes_foreign_folder,
        [("case.txt", "--keep-last 1", "--verdict unfinished")],
        [("case.txt", "--keep-last 1", "--max-size 0")];
    check_writes_page_over_history,
        [("case.txt", "--html", "--witness")],
        [("case.txt", "check --html", "history convert --output")],
        [("case.txt", "check --html", "history cut --operations 1 --output")];
    help_describes_run_wrongly;
}

#[test]
fn a_flag_replaces_only_its_own_output_or_an_empty_file() {
    let folder = files("check-writes-page-over-history");
    let flags = ["check --html", "check --witness", "history convert --output"];
    for (number, flag) in flags.iter().enumerate() {
        folder.write(&number.to_string(), "");
        for file in [&*number.to_string(), &number.to_string(), "/dev/null", "/dev/stdout"] {
            folder.end(&format!("{flag} {file} monday.jsonl")).with_code(0);
        }
    }
    // The history of a run has the same form as a converted one.
    folder.write("3", folder.end("history convert monday.jsonl").out);
    folder.write("4", "<!DOCTYPE html><html lang=\"en\"><title>my page on rafture check </title>");
    for (own, flag) in flags.iter().enumerate() {
        for file in (0..5).filter(|&number| number != own).map(|number| number.to_string()) {
            let before = folder.read(&file);
            folder.end(&format!("{flag} {file} monday.jsonl")).assert_refused(&["would replace"]);
            assert_eq!(folder.read(&file), before);
        }
    }
    folder.end("check 2").with_code(0);
}

#[test]
fn a_folder_that_only_looks_like_ours_stays() {
    let folder = Folder::new();
    let foreign = [
        "runs/train/20200101T000000-1/plan.json",
        "runs/train/20200101T000000-2/history.jsonl",
        "runs/train/.deleted-drafts/results.json",
        "runs/.machines/work-notes/states",
    ]
    .map(|file| folder.write(file, r#"{"controller":"1:0"}"#));
    let link = folder.join("runs/train/latest");
    symlink("unmounted", &link).expect("a link");
    folder.end("prune --max-size 0").assert_says(0, "0 runs deleted");
    folder.end("clean").with_code(0);
    folder.end(&format!("{SHORT_RUN} --name train")).assert_refused(&["runs/train/latest"]);
    let file = folder.write("runs/latest", "exp2");
    folder.end(SHORT_RUN).assert_refused(&["runs/latest"]);
    assert!(foreign.iter().all(|file| file.exists()) && link.is_symlink() && !file.is_symlink());
}

#[test]
fn sudo_gives_away_only_what_the_run_has_created() {
    need!(nix::unistd::geteuid().is_root());
    let folder = Folder::with(&[("shared/notes", "of another user"), ("shared/a/notes", "too")]);
    for flags in ["--store shared --name a", "--store new/runs --name a"] {
        end(folder
            .command(&format!("{SHORT_RUN} {flags}"))
            .envs([("SUDO_UID", "4242"), ("SUDO_GID", "4242")]));
    }
    let owner = |path: &str| folder.join(path).symlink_metadata().expect(path).uid();
    assert_eq!([".", "shared", "shared/notes", "shared/a", "shared/a/notes"].map(owner), [0; 5]);
    let created = [
        "shared/latest",
        "shared/a/latest",
        "shared/index.sqlite",
        "shared/latest/plan.json",
        "new",
        "new/runs/a",
    ];
    assert_eq!(created.map(owner), [4242; 6]);
}

/// The test server, behind a script that does this first.
fn server_after(script: &str, keys: &str) -> Folder {
    let folder = Folder::copy_of(&["server"]);
    folder.edit(
        "store.toml",
        r#"["python3", "#,
        &format!("['sh', '-c', '''{script}; exec python3 \"$@\"''', '-', "),
    );
    folder.write("store.toml", folder.read("store.toml") + keys);
    folder
}

/// The files below a folder that have one of these texts.
fn files_with(folder: &Path, texts: &[&str]) -> String {
    let patterns = texts.iter().flat_map(|text| ["-e", text]);
    end(Command::new("grep").arg("-rliF").args(patterns).arg(folder)).out
}

/// Its server writes the password wherever it can.
fn careless_server(last_step: &str) -> Folder {
    let keys =
        "headers.Authorization = '{env-DB_PASSWORD}'\nnode.files.conf = 'password={env-DB_PASSWORD}'\n";
    let script = format!("cat conf; echo; cp conf copy; chmod 400 copy; {last_step}");
    let folder = server_after(&script, keys);
    folder.edit("store.toml", r#""--tells""#, r#""--tells", "--", "{env-DB_PASSWORD}""#);
    folder.edit("store.toml", r#"exec python3 "$@""#, r#"exec python3 "$1" "$2" "$3" "$4""#);
    folder
}

#[test]
#[ignore = "second tier: waits for a cluster"]
fn a_password_from_the_environment_is_in_no_stored_file() {
    need!(has_python());
    let folder = careless_server("echo checksum mismatch for $(cat conf) >&2");
    folder.edit("store.toml", "node.member", "node.environment.SAME = '{env-DB_PASSWORD}'\nnode.member");
    let run = "run --system store.toml --faults none --time-limit 1s";
    folder.end(run).assert_refused(&["store.toml:", "the environment has no `DB_PASSWORD`"]);
    for (command, code) in [(run, 1), ("report", 1), (&format!("{run} --exact"), 254)] {
        let ended = end(folder.command(command).env("DB_PASSWORD", PASSWORD)).with_code(code);
        assert!(!ended.to_string().to_lowercase().contains("wombat"), "{ended}");
    }
    let doctor =
        end(folder.command("doctor store.toml").env("DB_PASSWORD", PASSWORD).env("TMPDIR", folder.path()));
    assert!(doctor.out.contains("****") && !doctor.to_string().contains("Wombat"), "{doctor}");
    assert_eq!(files_with(folder.path(), &["wombat", "zq9^", "$tk7"]), "");
    assert_eq!(
        folder.read("runs/latest/nodes/n1/data/copy"),
        format!("password={}", "*".repeat(PASSWORD.len()))
    );
    assert_eq!(
        folder.join("runs/latest").metadata().expect("a run").mode(),
        folder.join("runs").metadata().expect("a store").mode()
    );
}

#[test]
#[ignore = "second tier: waits for a cluster"]
fn a_killed_run_is_private_until_its_password_is_masked() {
    need!(has_python());
    let folder = careless_server("touch written");
    let mut run = folder.command("run --system store.toml --faults none --time-limit 10m");
    let mut run =
        run.env("DB_PASSWORD", PASSWORD).stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("a run");
    wait_for("the node", || folder.join("runs/latest/nodes/n1/data/written").exists().then_some(()));
    run.kill().and_then(|()| run.wait()).expect("its end");
    folder.end("clean").with_code(0);
    assert_eq!(folder.join("runs/latest").metadata().expect("a run").mode() & 0o044, 0);
    end(folder.command("clean").env("DB_PASSWORD", PASSWORD)).with_code(0);
    assert_eq!(files_with(&folder.join("runs"), &["wombat"]), "");
}

#[test]
#[ignore = "second tier: waits for a cluster"]
fn a_dump_in_the_data_of_a_node_leaves_the_store_and_ends_with_its_run() {
    need!(has_python());
    // As if two children of the server had crashed, on a machine with any `core_pattern`.
    let dump = r"printf '\177ELF............\4\0JOB_TOKEN' | tee db/a.dump >db/b.dump";
    let folder = server_after(&format!("mkdir db; {}", dump.replace("JOB_TOKEN'", "%s' $SECRET")), "");
    let mut run = folder.command("run --system store.toml --faults none --time-limit 1s --keep all");
    let ended = end(run.env("SECRET", "JOB_TOKEN"));
    let kept = PathBuf::from(folder.read("runs/latest/nodes/n1.core-dump.txt").trim_end());
    assert_eq!(files_with(folder.path(), &["JOB_TOKEN"]), "", "{ended}");
    assert!(folder.read("runs/latest/report.html").contains(&*kept.to_string_lossy()), "{ended}");
    assert!(fs::read(&kept).expect("a dump").ends_with(b"JOB_TOKEN"));
    assert_eq!(kept.with_file_name("").metadata().expect("a folder").mode() & 0o077, 0);
    folder.end("prune --max-size 0").with_code(0);
    assert!(!kept.exists());
}
