//! The workloads `revisions` and `kubernetes` on real versions of etcd.

use rafture_checker::check::{Limits, Question, check};
use rafture_checker::history::{Datum, History, Outcome, Reader};
use rafture_checker::{ModelKind, Verdict};
use serde_json::Value;

use crate::command::{Folder, Load, Run, reserve, skip};

/// n3 falls so far behind that it needs a snapshot.
const SCHEDULE: &str = r#"
end = { at = "14s" }
fault = [
    { fault = "partition:isolate@n3", at = "2s", for = "2s" },
    { fault = "pause@n1", at = "6s", for = "1s" },
    { fault = "kill@n2", at = "8s", for = "500ms" },
    { fault = "power-loss@n1", at = "11s", for = "500ms" },
]"#;

fn run(flags: &str) -> Option<Value> {
    reserve(Load::Alone);
    Some(Run::of(flags)?.results)
}

fn history(text: &str) -> History {
    let mut reader = Reader::new(None);
    reader.feed(text.as_bytes()).and_then(|()| reader.finish()).expect("a history").history
}

#[test]
#[ignore = "second tier: another system"]
fn version_3_7_is_valid_under_faults_however_many_answers_are_lost() {
    // This seed has users.
    for workload in ["revisions --seed 4", "kubernetes --seed 1"] {
        reserve(Load::Alone);
        let options = "--option snapshots=frequent --option snapshot-catchup-entries=100 --option compaction-batch-limit=100";
        let flags =
            format!("--system etcd@3.7.4 --nodes 3 --rate 400 --keep all --workload {workload} {options}");
        let Some(run) = Run::scheduled(SCHEDULE, &flags) else { return };
        let results = run.assert_survives("");
        let figures = &results["checkers"]["linearizability"]["figures"];
        for figure in ["responses", "watch_events", "compactions"] {
            assert!(figures[figure].as_u64() > Some(0), "{flags}: {figures}");
        }
        let whole = history(&run.file("history.jsonl"));
        for one_in in [2, 3, 7, 30, 100] {
            let mut history = whole.clone();
            for operation in history.operations.iter_mut().step_by(one_in) {
                (operation.outcome, operation.result) = (Outcome::Info, Datum::NULL);
            }
            let outcome =
                check(&history, &Question::strongest(ModelKind::Etcd), &Limits::NONE).expect("calls of etcd");
            assert_ne!(
                outcome.verdict,
                Verdict::Invalid,
                "{workload}, one in {one_in}: {:?}",
                outcome.failure
            );
        }
    }
}

/// In Debian's version 3.4.23, progress notifications overtake events. Its flags begin with `experimental-`.
#[test]
#[ignore = "second tier: another system"]
fn an_old_version_breaks_a_guarantee_of_watches_without_any_fault() {
    let flags = "--system etcd --nodes 1 --concurrency 6 --workload revisions --faults none --time-limit 5s --seed 1 --option compaction-batch-limit=100";
    // This version has another bug in its watches, which can come first.
    let Some(results) = run(&format!("{flags} --keep-going")) else { return };
    assert!(results["reasons"].to_string().contains("watch not bookmarkable"), "{}", results["reasons"]);
}

#[test]
#[ignore = "second tier: another system"]
fn etcd_can_be_described_by_its_proto_files() {
    let folder = Folder::new();
    let download = ["mod", "download", "-json", "go.etcd.io/etcd/api/v3@v3.7.4"];
    let Ok(found) = std::process::Command::new("go").args(download).current_dir(&folder).output() else {
        return skip("there is no program `go`");
    };
    let module: Value = serde_json::from_slice(&found.stdout).expect("JSON");
    std::os::unix::fs::symlink(module["Dir"].as_str().expect("a folder"), folder.join("api"))
        .expect("a link");
    let file = folder.write("etcd.toml", include_str!("../../examples/etcd-grpc.toml"));
    for (flags, verdict) in [
        ("--faults membership+0s..2s,kill@leader+6s..7s", "valid"),
        ("--faults partition:isolate@follower+0s..4s --option serializable=true", "invalid"),
    ] {
        let line = format!("--system {}@3.7.4 --interval 2s --time-limit 10s {flags}", file.display());
        let Some(results) = run(&line) else { return };
        assert_eq!(results["verdict"], verdict, "{}", results["reasons"]);
        assert_eq!(results["checkers"]["linearizability"]["verdict"], verdict);
    }
}

/// The partition keeps n3 from learning of its removal before the restart.
#[test]
#[ignore = "second tier: another system"]
fn a_removed_member_that_exits_after_a_restart_has_not_crashed() {
    let faults = "partition:isolate@n3+0s..7s,membership@n3+5s..11s,kill@n3+6s..7s";
    let flags =
        format!("--system etcd@3.7.4 --nodes 3 --rate 50 --interval 1s --time-limit 14s --faults {faults}");
    let Some(results) = run(&flags) else { return };
    assert_eq!(results["checkers"]["crashes"]["verdict"], "valid", "{}", results["reasons"]);
    assert_eq!(results["faults"]["kill"]["proven"], 1, "{}", results["faults"]);
}
