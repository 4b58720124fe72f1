//! One `rafture run`, with its results and its files.

use std::fs;
use std::path::Path;

use serde_json::Value;

use super::{Ended, Folder, end, has_python, in_repository, rafture};

/// A run that has ended, with a store of its own. Its constructors skip the test if this machine does not have what the run needs.
pub(crate) struct Run {
    pub(crate) ended: Ended,
    pub(crate) results: Value,
    pub(crate) store: Folder,
}

impl Run {
    /// A run that needs nothing of the machine.
    pub(crate) fn plain(flags: &str) -> Run {
        Run::of(flags).expect("every machine can make this run")
    }

    pub(crate) fn of(flags: &str) -> Option<Run> {
        Run::in_store(Folder::new(), flags)
    }

    /// `schedule` is the text of the file.
    pub(crate) fn scheduled(schedule: &str, flags: &str) -> Option<Run> {
        let store = Folder::new();
        let flags = format!("{flags} --schedule '{}'", store.write("by hand.toml", schedule).display());
        Run::in_store(store, &flags)
    }

    pub(crate) fn in_store(store: Folder, flags: &str) -> Option<Run> {
        let ended = Run::command(store.path(), flags).if_possible()?;
        Some(Run { results: ended.json(), ended, store })
    }

    /// A run of a server in Python, started in `folder`. The line has all its arguments.
    pub(crate) fn in_folder(folder: impl AsRef<Path>, line: &str) -> Option<Run> {
        let store = has_python().then(Folder::new)?;
        let mut command = rafture("");
        command.args(shlex::split(line).expect(line)).args(["--json", "--store"]).arg(store.path());
        let ended = end(command.current_dir(&folder)).if_possible()?;
        Some(Run { results: ended.json(), ended, store })
    }

    /// The run that the first line of `case.txt` names, in a folder of `tests/run-cases`.
    pub(crate) fn of_case(name: &str) -> Option<Run> {
        let case = in_repository("tests/run-cases").join(name);
        let text = fs::read_to_string(case.join("case.txt")).expect("a case");
        Run::in_folder(case, text.lines().next().expect("arguments"))
    }

    /// Flags are quoted as in a shell. If they do not choose the load, it is low, so that several tests can run at the same time.
    /// Built-in nodes have their self-checks, which `--rate` would turn off.
    pub(crate) fn command(store: &Path, flags: &str) -> Ended {
        let words = shlex::split(flags).expect(flags);
        let has = |names: [&str; 2]| words.iter().any(|word| names.contains(&&**word));
        let load = if has(["--rate", "--concurrency"]) { "" } else { "--rate 200" };
        let is_built_in = words.windows(2).all(|pair| pair[0] != "--system" || pair[1] == "rafture");
        let checks = if is_built_in && !has(["--self-checks", "--hosts"]) { "--self-checks on" } else { "" };
        end(rafture(&format!("run --json {load} {checks} --store")).arg(store).args(words))
    }

    /// `reason` is a part of the reasons for the verdict.
    #[track_caller]
    pub(crate) fn assert_ends(&self, code: i32, reason: &str) -> &Value {
        let Run { ended, results, .. } = self;
        let has_reason = results["reasons"].to_string().contains(reason);
        assert!(ended.code == code && has_reason, "not {code} and `{reason}`: {}{results:#}", ended.err);
        results
    }

    /// It is valid, and each of these faults has taken effect.
    #[track_caller]
    pub(crate) fn assert_survives(&self, faults: &str) -> &Value {
        let results = self.assert_ends(0, "");
        let is_proven = |kind| results["faults"][kind]["proven"].as_u64() > Some(0);
        assert!(results["verdict"] == "valid" && faults.split_terminator(',').all(is_proven), "{results:#}");
        results
    }

    #[track_caller]
    pub(crate) fn file(&self, name: &str) -> String {
        self.store.read(&format!("latest/{name}"))
    }

    /// The lines of the ledger with this state.
    pub(crate) fn faults(&self, state: &str) -> Vec<Value> {
        let ledger = self.file("faults.jsonl");
        let lines = ledger.lines().map(|line| line.parse::<Value>().expect("a line of the ledger"));
        lines.filter(|line| line["state"] == state).collect()
    }
}
