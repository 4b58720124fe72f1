//! `NAME@VERSION`. A script stands in for conda, and installs the built-in node. `systems.rs` uses a real registry.

use std::fs::{self, File};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use crate::command::{Folder, end, rafture, wait_within};
use crate::programs::write_script;

/// It notes each call in `calls`, and does not finish while the file `hold` exists. Version 9 is not in its registry.
const TOOL: &str = r#"
for word; do prefix=$package package=$word; done
mkdir -p "$prefix/bin"
echo $$ >"$XDG_CACHE_HOME/pid"
echo "$package" >>"$XDG_CACHE_HOME/calls"
while [ -e "$XDG_CACHE_HOME/hold" ]; do sleep 0.02; done
case $package in *==9) echo nothing provides it >&2; exit 1 ;; esac
printf '#!/bin/sh\nexec "$NODE" "$@"\n' >"$prefix/bin/${package%==*}"
chmod +x "$prefix"/bin/*"#;

/// A folder with the tool, the cache, and the description `own.toml`.
struct Machine(Folder);

impl Machine {
    fn new() -> Machine {
        let folder = Folder::new();
        write_script(&folder.join("micromamba"), TOOL);
        let bare =
            include_str!("../../examples/rafture-bare.toml").replace("{rafture-program}", "own-server");
        let package = "package = { tool = 'conda', name = 'own-server', program = 'own-server' }";
        folder.write("own.toml", format!("{package}\n{bare}"));
        Machine(folder)
    }

    fn rafture(&self, line: &str) -> Command {
        let (mut command, folder) = (rafture(line), self.0.path());
        let path = format!("{}:{}", folder.display(), std::env::var("PATH").expect("a search path"));
        command.current_dir(folder).env("PATH", path).env("XDG_CACHE_HOME", folder);
        command.env("NODE", env!("CARGO_BIN_EXE_rafture"));
        command
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.0.join(name)).unwrap_or_default()
    }

    /// Starts an installation that does not finish, with its messages in the file `log`.
    fn start_held(&self, log: &str) -> Child {
        let [_, log] = ["hold", log].map(|name| File::create(self.0.join(name)).expect("a file"));
        self.rafture("doctor redis@1").stdout(Stdio::null()).stderr(log).spawn().expect("a process")
    }
}

#[track_caller]
fn wait_until(is_true: impl Fn() -> bool) {
    wait_within(Duration::from_secs(60), "the installation", || is_true().then_some(()));
}

/// The number of folders in the cache below `folder`, complete or not.
pub(crate) fn cached(folder: &Path) -> usize {
    let entries = fs::read_dir(folder.join("rafture/packages")).into_iter().flatten().flatten();
    entries.filter(|entry| entry.path().is_dir()).count()
}

#[test]
fn a_run_installs_both_versions_and_its_command_names_them() {
    let machine = Machine::new();
    let schedule = "end.at = '2s'\nfault = [{ fault = 'upgrade', at = '500ms', for = '500ms' }]";
    fs::write(machine.0.join("faults.toml"), schedule).expect("a file");
    let line = "run --system own.toml@1 --upgrade-to own.toml@2 --nodes 1 --schedule faults.toml --rate 100 --recovery-time 1s";
    end(machine.rafture(line).arg("--dry-run")).assert_says(0, "installs  own-server 2 from conda-forge");
    assert!(!machine.0.join("rafture").exists());

    end(&mut machine.rafture(line)).assert_says(0, "installing own-server 1 from conda-forge into");
    assert_eq!(machine.read("calls"), "own-server==1\nown-server==2\n");
    assert!(machine.read("runs/latest/faults.jsonl").contains("/own-server-2-"));
    let plan = machine.read("runs/own-1-register/latest/plan.json");
    assert!(
        plan.contains("--upgrade-to ") && plan.contains("own.toml@2") && !plan.contains("/packages/"),
        "{plan}"
    );
}

#[test]
fn what_cannot_be_installed_stops_each_command_and_leaves_nothing() {
    let machine = Machine::new();
    let campaign = "name = 'n'\nrun = { system = 'own.toml@9', faults = 'kill' }";
    fs::write(machine.0.join("night.toml"), campaign).expect("a file");
    let missing = "9 from conda-forge: nothing provides it (hint: ";
    for (line, code, message) in [
        ("run --system redis@9", 4, missing),
        ("hunt --system redis@9", 4, missing),
        ("bench --system redis@9", 4, missing),
        ("tune --system consul@9", 4, missing),
        ("doctor own.toml@9", 4, missing),
        ("campaign night.toml", 4, missing),
        ("doctor postgres@1", 4, "it has no program `postgres`"),
        ("run --system galera@1", 254, "cannot be installed by its version"),
        ("run --system redis@1 --program /bin/true", 254, "exclude each other"),
        ("run --system redis --faults upgrade --upgrade-to consul@1", 254, "cannot be upgraded"),
    ] {
        // `end` would wait until the machine has room for a cluster, but none starts.
        let ended = machine.rafture(line).output().expect("a process");
        let error = String::from_utf8_lossy(&ended.stderr);
        assert!(error.lines().last().is_some_and(|last| last.contains(message)), "{line}: {error}");
        assert_eq!((ended.status.code(), cached(machine.0.path())), (Some(code), 0), "{line}");
    }
    let without_tools = end(machine.rafture("doctor etcd@3.7.4").env("PATH", machine.0.path()));
    without_tools.assert_says(4, "there is no program `go` (hint: ");
}

#[test]
fn a_killed_installation_leaves_no_folder_and_no_process() {
    let machine = Machine::new();
    let mut installer = machine.start_held("log");
    wait_until(|| !machine.read("calls").is_empty());
    installer.kill().and_then(|()| installer.wait()).expect("it ends");
    let tool = format!("/proc/{}/exe", machine.read("pid").trim());
    wait_until(|| cached(machine.0.path()) == 0 && !Path::new(&tool).exists());
}

#[test]
fn two_commands_at_once_install_once() {
    let machine = Machine::new();
    let installers = ["first", "second"].map(|log| machine.start_held(log));
    wait_until(|| ["first", "second"].iter().any(|log| machine.read(log).contains("waiting for another")));
    fs::remove_file(machine.0.join("hold")).expect("a file");
    for mut installer in installers {
        assert!(installer.wait().expect("it ends").success());
    }
    assert_eq!(machine.read("calls"), "redis-server==1\n");
}
