//! What a user without a checkout gets: the packages of `.ci/release`, and the scripts of the GitHub Action.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::adaptors::with;
use crate::command::{Ended, Folder, end, has, has_python, need, skip};
use crate::programs::write_script;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// Runs a script in `folder`, whose programs come first in `PATH`.
fn bash(folder: &Path, script: &str) -> Ended {
    let mut bash = Command::new("bash");
    bash.args(["-ec", &format!("PATH=$PWD:$PATH ACTION=$ROOT/.github/actions/night\n{script}")]);
    end(bash.current_dir(folder).env("ROOT", ROOT).env("RAFTURE", env!("CARGO_BIN_EXE_rafture")))
}

#[test]
#[ignore = "second tier: pip and dpkg"]
fn each_package_has_a_working_program_and_the_action_verifies_its_archive() {
    need!(has("dpkg-deb", &["--version"]) && has_python());
    let folder = Folder::new();
    let script = r#"
        "$ROOT/.ci/release" . "$RAFTURE"
        sha256sum --check *.sha256
        tar -xf *.tar.gz
        dpkg-deb --extract *.deb deb
        python3 -m pip install --quiet --no-index --target wheel *.whl
        for prefix in rafture-*-linux deb/usr wheel; do
            ls $prefix/share/{man/man1/rafture-run.1*,bash-completion/completions/rafture}
            $prefix/bin/rafture init --examples $prefix/examples
            diff -r $prefix/examples/tutorial "$ROOT/examples/tutorial"
        done
        ARCHIVE=$(ls *.tar.gz) deb/usr/share/rafture/night/install.sh
        .rafture-program/rafture --version"#;
    bash(folder.path(), script).assert_says(0, concat!("rafture ", env!("CARGO_PKG_VERSION")));

    let install =
        |before: &str| bash(folder.path(), &format!(r#"{before}; ARCHIVE=$(ls *.gz) "$ACTION/install.sh""#));
    assert_eq!(install("echo >>*.gz").code, 0, "the cached program needs no archive");
    install("rm -r .rafture-program").assert_says(4, "does not have the checksum");
    install("rm *.sha256").assert_says(4, "has no checksum (hint: ");
    assert!(!folder.join(".rafture-program").exists());
}

#[test]
fn the_action_builds_with_its_own_rust_and_only_after_a_change() {
    let folder = Folder::new();
    write_script(&folder.join("rustup"), "echo $3 >>builds; echo /bin/true");
    let script = r#"
        mkdir ours
        cp -R "$ROOT"/{.ci,.github,Cargo.toml} ours
        for change in : : 'touch ours/new.rs'; do $change; ours/.github/actions/night/install.sh; done
        cat builds"#;
    assert_eq!(bash(folder.path(), script).out, concat!(env!("CARGO_PKG_RUST_VERSION"), ".0\n").repeat(2));
}

#[test]
fn a_night_under_sudo_has_the_environment_of_the_job() {
    let folder = Folder::new();
    for (name, text) in [
        ("id", "echo 1000"),
        ("go", "echo local"),
        ("sudo", r#"echo "$@" >>log; [ "$1" != bash ] || exec env -i SUDO_UID=1000 "$@""#),
        ("rafture", r#"echo "$1 $HOME $PYTHONPATH $GOTOOLCHAIN $SUDO_UID"; exit 1"#),
    ] {
        write_script(&folder.join(name), text);
    }
    let ended =
        bash(folder.path(), r#"HOME=$PWD/job PYTHONPATH='a "secret" $x' SUDO_UID=7 "$ACTION/night.sh""#);
    ended.assert_says(1, r#"/job a "secret" $x auto 1000"#);
    assert!(!folder.read("log").contains("secret"));
}

#[test]
fn a_go_that_is_too_old_is_replaced_only_if_its_setting_allows_downloads() {
    let folder = Folder::new();
    let go = r#"
        for word; do output=$main main=$word; done
        case "$1 $GOTOOLCHAIN" in
            env*) echo "$GOTOOLCHAIN" ;;
            'get go1.'*) ;;
            'build go1.'*) install -D /bin/true "$output" ;;
            *) echo 'go: server@v3.7.4 requires go >= 1.26 (running go 1.24.0)'; exit 1 ;;
        esac"#;
    write_script(&folder.join("go"), go);
    let install = |setting: &str| {
        bash(
            folder.path(),
            &format!(r#"XDG_CACHE_HOME=$PWD GOTOOLCHAIN={setting} "$RAFTURE" doctor etcd@3.7.4"#),
        )
    };
    install("local").assert_says(4, "GOTOOLCHAIN=auto lets Go download one");
    install("auto").assert_says(0, "installing");
    assert_eq!(crate::packages::cached(folder.path()), 1);
}

#[test]
#[ignore = "second tier: an adaptor"]
fn shipped_adaptors_and_their_known_findings_need_no_checkout() {
    need!(has_python());
    let folder = tempfile::Builder::new().prefix("my cache").tempdir().expect("a folder");
    let search = |name: &str, flags: &str| {
        end(with(folder.path(), &format!("sim --seeds 3 --jobs 1 {flags}"), name)
            .env("XDG_CACHE_HOME", folder.path()))
    };
    search("noraft", "--known adaptors/noraft/known.txt").assert_says(0, "3 runs of noraft");
    search("pysyncobj@0.3.15", "--keep-going").assert_says(1, "--adaptor pysyncobj@0.3.15 --case");
    search("lab@1", "").assert_says(254, "has no versions");
    search("raft", "").assert_says(4, "one of async-raft, etcd-raft, hashicorp-raft, lab, noraft");
    write_script(&folder.path().join("lab"), "echo my own >&2");
    search("lab", "").assert_says(4, "my own");
}

#[test]
fn the_list_of_bundled_examples_has_exactly_the_tracked_files() {
    let tracked = Command::new("git").args(["ls-files", ":!.bundled"]).current_dir("examples").output();
    let Some(tracked) = tracked.ok().filter(|ended| ended.status.success()) else {
        return skip("this is no checkout of git");
    };
    let listed = fs::read_to_string("examples/.bundled").expect("the list");
    let listed = Vec::from_iter(listed.lines().filter(|line| !line.starts_with('#')));
    assert_eq!(listed, Vec::from_iter(String::from_utf8_lossy(&tracked.stdout).lines()));
}
