//! `.ci/run` leaves out a slow part only if the rules of `tests/README.md` allow it, and `.ci/full` continues where it stopped.

use std::collections::BTreeSet;
use std::process::Command;

use crate::command::{Ended, Folder, end, has};

const COMMIT: &str = "git add -A; git -c user.name=a -c user.email=a@example.org commit -qm a --allow-empty";
const PASS_ALL: &str = ". .ci/steps.sh; . .ci/parts.sh; for name in ${parts[@]}; do record_pass $name; done";

/// A small repository with our scripts. The parts `t0` to `t3` take turns, and all have passed.
struct Repository(Folder);

impl Repository {
    fn new() -> Option<Repository> {
        has("git", &["--version"]).then_some(())?;
        let repository = Repository(Folder::new());
        repository.run(&format!(
            r#"git init -q; mkdir -p .ci/parts; cp "$OURS"/{{run,full,*.sh}} .ci; touch file
            for n in 0 1 2 3; do echo "turn=$n" >.ci/parts/t$n; done
            {COMMIT}; {PASS_ALL}; {COMMIT}"#
        ));
        Some(repository)
    }

    fn try_to_run(&self, script: &str) -> Ended {
        let mut bash = Command::new("bash");
        // In a hook of git, the environment would point to the real repository.
        bash.env_clear().envs(std::env::vars_os().filter(|(name, _)| name == "PATH"));
        bash.env("OURS", concat!(env!("CARGO_MANIFEST_DIR"), "/.ci"));
        end(bash.args(["-euc", script]).current_dir(&self.0))
    }

    fn run(&self, script: &str) -> String {
        let ended = self.try_to_run(script);
        assert_eq!(ended.code, 0, "{script}: {ended}");
        ended.out
    }

    /// The parts that would run after this change. The change is undone unless it is committed.
    fn due_after(&self, change: &str) -> Vec<String> {
        let log = self.run(&format!("{change}; bash .ci/run --dry-run; git reset -q --hard; git clean -qfd"));
        let due = log.lines().filter_map(|line| line.strip_prefix("ci: runs ")?.split(':').next());
        let due = Vec::from_iter(due.map(str::to_owned));
        assert_eq!(due.len() + log.matches("ci: leaves out ").count(), 4, "{log}");
        due
    }
}

#[test]
fn a_part_runs_in_its_turn_after_any_change_or_if_its_record_is_missing() {
    let Some(repository) = Repository::new() else { return };
    assert_eq!(repository.due_after(":"), [""; 0]);
    for change in ["echo >file", "touch new", "rm file", "chmod +x file", "echo >>.ci/parts/t0"] {
        assert_eq!(repository.due_after(change), ["t2"], "{change}");
    }
    assert_eq!(repository.due_after("sed -i '/^t1/s/ [0-9]*$//' .ci/passed"), ["t1"]);
    assert_eq!(repository.due_after("rm .ci/passed").len(), 4);
    assert_eq!(repository.run("bash .ci/full --dry-run").matches("ci: runs ").count(), 4);
}

#[test]
fn each_part_has_its_turn_in_four_commits_and_an_old_record_excuses_none() {
    let Some(repository) = Repository::new() else { return };
    let all = ["t0", "t1", "t2", "t3"];
    let turns = (0..4).map(|_| repository.due_after(&format!("echo >>other; {COMMIT}")).join(" "));
    assert_eq!(Vec::from_iter(BTreeSet::from_iter(turns)), all);
    assert_eq!(repository.due_after("git clone -q --depth 2 \"file://$PWD\" .git/a; cd .git/a"), all);
    assert_eq!(repository.due_after(&format!("for _ in {{1..15}}; do {COMMIT}; done")), all);
}

#[test]
fn only_a_step_that_has_passed_with_the_same_files_is_not_repeated() {
    let Some(repository) = Repository::new() else { return };
    let steps = |key: &str| {
        format!(
            ". .ci/steps.sh; a() {{ printf a >>log; }}; b() {{ printf b >>log; cat repaired; true; }}
            step_once {key} a; start step_once {key} b; finish"
        )
    };
    assert_eq!(repository.try_to_run(&steps("old")).code, 1);
    for script in ["touch repaired".into(), steps("old"), steps("old"), steps("new")] {
        repository.run(&script);
    }
    assert_eq!(repository.run("cat log"), "abbab");
}
