//! A night owes all its shards, and a comparison needs two builds that both do their work.

use super::{check, files};
use crate::command::{has_python, need};

cases! {
    #[ignore = "second tier: several nights"]
    merge_drops_failed_runs;
    #[ignore = "second tier: several nights"]
    merge_hides_first_attempt;
    #[ignore = "second tier: several nights"]
    merge_lacks_a_shard;
    merge_without_a_shard_is_valid;
    #[ignore = "second tier: several nights"]
    finished_shard_passes_new_build,
        [("scenario.py", "server.py", "store.py")];
    #[ignore = "second tier: several nights"]
    rerun_of_failed_shard_is_refused,
        [("scenario.py", "again = \"again\"", "again = \"runs-1\"")];
    #[ignore = "second tier: a comparison"]
    compare_ignores_refused_transfers,
        [("store.toml", "[http.total]", "mismatch = [429]\n[http.total]")];
    #[ignore = "second tier: a comparison"]
    compare_passes_locks_that_stay_held,
        // The old build grants each request, and the new one is correct.
        [
            ("old.py", "if key in held:", "if False:"),
            ("new.py", "tokens[key] >= 2", "False"),
            ("scenario.py", "in (1, 2)", "== 0"),
        ];
    #[ignore = "second tier: a night"]
    canary_reaches_only_controllers;
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_build_is_compared_with_itself_only_on_request() {
    need!(has_python());
    let folder = files("merge-lacks-a-shard");
    folder.write("copy.py", folder.read("server.py"));
    folder.write("copy.toml", folder.read("store.toml"));
    let short = "--system store.toml --nodes 1 --faults none --time-limit 1s --recovery-time 200ms";
    for new in ["./server.py", "./copy.py", "copy.toml"] {
        let ended = folder.end(&format!("compare {short} --new {new}"));
        assert!(ended.code == 254 && ended.err.contains("the same build (hint: --old"), "{new}: {ended}");
    }
    folder.end(&format!("compare {short} --old ./server.py --new ./server.py --time-budget 1s")).with_code(2);
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_failed_run_is_no_old_side_after_a_rebuild_in_place() {
    need!(has_python());
    let folder = files("merge-lacks-a-shard");
    folder.write("switches", "rust");
    let short = "--nodes 1 --rate 100 --faults none --time-limit 1s --recovery-time 200ms";
    folder.end(&format!("run --system store.toml {short}")).with_code(1);
    folder.write("server.py", folder.read("server.py") + "# Fixed.\n");
    let ended = folder.end("compare runs/latest --new ./server.py");
    assert!(ended.code == 254 && ended.err.contains("the same build"), "{ended}");
}
