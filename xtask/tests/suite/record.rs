//! `cargo xtask record`: the benchmark of real bugs, here with bugs of our own.

use std::fs;

use crate::command::{Ended, Folder, end, has, has_python, need};
use crate::programs::write_script;
use crate::{PROGRAM, REPOSITORY, xtask};

/// The number of packages in a cache.
fn cached(folder: &std::path::Path) -> usize {
    let entries = fs::read_dir(folder.join("rafture/packages")).into_iter().flatten().flatten();
    entries.filter(|entry| entry.path().is_dir()).count()
}

fn bug(id: &str, versions: &str, signature: &str) -> String {
    format!(
        "[[bug]]\nid = '{id}'\n{versions}\nsource = 'https://example.org'\nwhat = 'a | <b>'\nsignature = '{signature}'\n"
    )
}

fn row<'a>(ended: &'a Ended, id: &str) -> &'a str {
    let row = ended.out.lines().find(|line| line.starts_with(&format!("| `{id}`")));
    row.unwrap_or_else(|| panic!("{ended}"))
}

#[test]
#[ignore = "second tier: an adaptor"]
fn a_bug_counts_only_if_the_good_version_is_clean_and_shards_make_one_table() {
    need!(has_python());
    let folder = Folder::new();
    // Versions 1 and 2 vote twice in a term, version 3 has the fix, and version 4 does not exist.
    folder.end("init --adaptor python").with_code(0);
    folder.edit("adaptor/adaptor.py", " and self.vote in (None, candidate)", "");
    let folder = folder.path();
    let lab = format!("{REPOSITORY}/adaptors/lab/run");
    let versions = format!(
        "case $VERSION in [12]) exec adaptor/run ;; 3) exec '{lab}' ;; *) echo no such version >&2 ;; esac"
    );
    write_script(&folder.join("run"), &versions);
    let bugs = [
        bug("fixed", "bad = '1'\ngood = '3'", "^vote"),
        bug("not-fixed", "bad = '2'\ngood = '1'", "^vote"),
        bug("absent", "bad = '4'", "^vote"),
    ];
    fs::write(folder.join("lab.toml"), format!("system = 'Lab'\nadaptor = './run'\n{}", bugs.concat()))
        .expect("a file");
    let record =
        |flags: &str| end(xtask(&format!("record --bugs lab.toml --budget 8s {flags}")).current_dir(folder));

    let first = record("--searches 1 --shard 1/2 --store a");
    first.assert_says(0, "- `absent`: Skipped: ");
    assert!(first.out.contains("no such version") && row(&first, "not-fixed").contains("not searched"));
    record("--searches 1 --shard 2/2 --store b").assert_says(1, "has the signature too");
    end(xtask("campaign merge a b --store all").current_dir(folder)).assert_says(0, "");

    // Nothing runs again.
    fs::remove_file(folder.join("run")).expect("a file");
    let all = record("fixed not-fixed --searches 1 --store all");
    all.assert_says(1, "finds **1 of 2**, in 1 system: **1 without masks**, 0 with other");
    assert_eq!(all.err, "");
    let cells: Vec<&str> = row(&all, "fixed").split(" | ").collect();
    assert_eq!(cells[1..4], ["1 → 3", "[a \\| &lt;b>](https://example.org)", "default"]);
    assert!(cells[4].starts_with("**found** 1 of 1, ") && cells[4].ends_with(" s, vote"), "{cells:?}");
    assert_eq!(cells[5..], ["8.0 s |"]);
    record("absent --store all").assert_says(3, "there is no `./run`");
    record("fixd").assert_says(254, "there is no finding `fixd`");
}

#[test]
#[ignore = "second tier: real clusters"]
fn versions_of_a_server_are_installed_into_the_cache_and_a_missing_one_is_skipped() {
    let folder = Folder::new();
    let folder = folder.path();
    // This tool installs our own node. Version 1 has a planted bug, and version 9 does not exist.
    let node = format!("#!/bin/sh\nexec '{PROGRAM}' \"\\$@\" $defect");
    let tool = format!(
        "for word; do prefix=$package package=$word; done\n\
         case $package in *==1) defect='--defect mem-log' ;; *==9) mkdir \"$prefix\"; echo nothing provides it >&2; exit 1 ;; esac\n\
         mkdir -p \"$prefix/bin\" && cat >\"$prefix/bin/server\" <<END\n{node}\nEND\nchmod +x \"$prefix/bin/server\""
    );
    write_script(&folder.join("micromamba"), &tool);
    let system = format!(
        "system = 'Server'\ninstall = {{ tool = 'conda', package = 'store', program = 'server' }}\n\
         runs = [\"--system '{REPOSITORY}/examples/rafture-bare.toml' --nodes 3 --faults kill@all --interval 1s --time-limit 5s --rate 100\"]\n"
    );
    let bugs = [
        bug("lost", "bad = '1'", "^(lost write|stale read|non-linearizable)"),
        bug("absent", "bad = '9'", "lost"),
    ];
    fs::write(folder.join("server.toml"), system + &bugs.concat()).expect("a file");
    let path = format!("{}:{}", folder.display(), std::env::var("PATH").expect("a search path"));
    let ended = end(xtask("record --bugs server.toml --searches 1 --real-budget 3m")
        .current_dir(folder)
        .env("XDG_CACHE_HOME", folder)
        .env("PATH", path));
    ended.assert_says(0, "installing store 1 from conda-forge into");
    assert!(row(&ended, "lost").contains("| aimed | **found** 1 of 1, "), "{ended}");
    assert!(
        ended.out.contains("Skipped: cannot install store 9 from conda-forge: nothing provides it"),
        "{ended}"
    );
    assert_eq!(cached(folder), 1);
}

/// Makes a module proxy for Go in `folder`. Its one module starts the built-in node, and always reports a dead thread before that.
fn write_go_module(folder: &std::path::Path) {
    let main = r#"package main
import ("os"; "syscall")
func main() {
    println("Exception in thread \"a\" OldError")
    syscall.Exec(os.Getenv("NODE"), os.Args, os.Environ())
}"#;
    let versions = folder.join("example.org/store/@v");
    fs::create_dir_all(&versions).expect("a folder");
    fs::write(versions.join("v1.0.0.mod"), "module example.org/store\n").expect("a file");
    fs::write(versions.join("v1.0.0.info"), r#"{"Version":"v1.0.0"}"#).expect("a file");
    let zip = "import sys, zipfile\nwith zipfile.ZipFile('v1.0.0.zip', 'w') as z: z.writestr('example.org/store@v1.0.0/main.go', sys.argv[1])";
    end(std::process::Command::new("python3").args(["-c", zip, main]).current_dir(versions))
        .assert_says(0, "");
}

#[test]
#[ignore = "second tier: a build with Go, and nights"]
fn a_night_finds_a_regression_only_by_a_failure_that_the_unchanged_server_lacks() {
    need!(has("go", &["version"]) && has_python());
    let folder = Folder::new();
    let folder = folder.path();
    write_go_module(&folder.join("proxy"));
    fs::write(folder.join("own.toml"), include_str!("../../../examples/rafture-bare.toml")).expect("a file");
    let regression = |id: &str, line: &str| {
        format!(
            "[[bug]]\nid = '{id}'\nbad = '1.0.0'\nwhat = 'a | b'\nsignature = 'NewError'\n\
             schedule = '--system own.toml --nodes 1 --faults none --time-limit 1s --rate 100'\n\
             edit = [{{ file = 'example.org/store/main.go', old = 'syscall.Exec', new = 'if {{on}} {{ println(`{line}`) }}; {{old}}' }}]\n"
        )
    };
    let system =
        "system = 'Store'\ninstall = { tool = 'go', name = 'example.org/store', program = 'store' }\n";
    let text = [
        system,
        &regression("harmless", "hello"),
        &regression("harmful", r#"Exception in thread "b" NewError"#),
        "held-out = true\n",
        "mark = [{ file = 'example.org/store/main.go', old = 'syscall.Exec', new = 'if noted(`starts`) > 0 { {mark} }; note(`starts`, 1); {old}' }]",
    ]
    .concat();
    let record = |text: &str, flags: &str| {
        fs::write(folder.join("store.toml"), text).expect("a file");
        end(xtask(&format!("record --bugs store.toml --searches 1 --real-budget 2s {flags}"))
            .current_dir(folder)
            .env("NODE", PROGRAM)
            .env("XDG_CACHE_HOME", folder)
            .env("GOPROXY", format!("file://{}/proxy", folder.display()))
            .env("GOMODCACHE", folder.join("modules"))
            .envs([("GONOSUMDB", "example.org"), ("GOFLAGS", "-modcacherw")]))
    };
    record(&text, "harmful").assert_says(0, "| a \\| b | shows it | – |");
    // Only a restart reaches this mark, and the aimed run has none.
    record(&text, "--marks").assert_says(2, "| `harmful` | not reached | not reached | – |");
    let restarts = text.replace("--faults none", "--faults kill@n1+200ms..300ms --interval 500ms");
    record(&restarts, "--marks").assert_says(0, "| `harmful` | reached | not reached | – |");
    let nights = record(&text, "--nights");
    nights.assert_says(2, "find **1 of 2**, and **1 of 1** of those that are held out");
    assert!(
        row(&nights, "harmful").contains("`crash/newerror`")
            && row(&nights, "harmless").contains("**missed**")
    );
    assert_eq!(record(&text, "--nights").err, "", "nothing runs again");
    record(&format!("known = ['crash/newerror']\n{text}"), "--nights").assert_says(2, "find **0 of 2**");
    record(&text.replace("syscall.Exec", "os."), "harmful")
        .assert_says(3, "must occur once, but occurs 3 times");
    assert_eq!(cached(folder), 1);
}
