//! Crash points, and syncs that hang or fail, with a shell script as the node.

use std::fs;
use std::path::Path;
use std::time::Duration;

use rafture_nemesis::cluster::Cluster;
use rafture_nemesis::disk::CrashPoint;
use rafture_nemesis::ledger::{LedgerLine, State};

use crate::scripted::{await_fact, carry_out, line, with_disk};

/// At each start, it appends a line without a sync, and saves a snapshot. The step after the rename shows outside of its disk.
const SAVES_AT_START: &str = "
    echo $$ >> data/journal
    echo state > data/snap-$$.tmp
    mv data/snap-$$.tmp data/snap-$$.done
    echo $$ >> passed
    exec sleep 100";

fn lines(path: &Path) -> u64 {
    fs::read_to_string(path).unwrap_or_default().lines().count() as u64
}

fn files(node: &Path, ending: &str) -> u64 {
    let names = fs::read_dir(node.join("data")).expect("a folder").flatten().map(|entry| entry.file_name());
    names.filter(|name| name.to_string_lossy().ends_with(ending)).count() as u64
}

/// Restarts the node while this fault waits for its rename. Returns the ledger, and the point of the rename.
fn crash_at_rename(cluster: &mut Cluster, node: &Path, fault: &str) -> (Vec<LedgerLine>, CrashPoint) {
    await_fact("the first start", || lines(&node.join("passed")) == 1);
    let disks = cluster.disks.as_ref().expect("disks");
    disks.write_back().expect("a sync");
    disks.select_files(0, "*.done");
    let text = format!(
        r#"fault = [{{ fault = "{fault}@n1", for = "5s" }}, {{ fault = "kill@n1", at = "10ms", for = "10ms" }}]"#
    );
    let ledger = carry_out(cluster, &text, Duration::from_secs(5));
    let points = cluster.disks.as_ref().and_then(rafture_nemesis::disk::Disks::crash_points).expect("a list");
    let (renames, others): (Vec<_>, Vec<_>) =
        points.into_iter().partition(|point| point.operation == "rename snap-*.tmp to snap-*.done");
    assert!(
        others.len() >= 3 && others.iter().all(|point| point.hit_before + point.hit_after == 0),
        "{others:?}"
    );
    assert_eq!(
        renames.iter().map(|point| point.follows.as_deref()).collect::<Vec<_>>(),
        [Some("write snap-*.tmp")]
    );
    (ledger, renames[0].clone())
}

#[test]
fn a_node_gets_no_step_beyond_its_crash_point() {
    with_disk(SAVES_AT_START, |cluster, node| {
        let (ledger, rename) = crash_at_rename(cluster, node, "crash-point:kill");
        await_fact("the last start", || lines(&node.join("passed")) >= 2);
        let CrashPoint { hit_before, hit_after, .. } = rename;
        assert!(hit_before.min(hit_after) > 0 && hit_before.abs_diff(hit_after) <= 1, "{rename:?}");
        // Only the first and the last start got through.
        assert_eq!(lines(&node.join("passed")), 2);
        assert_eq!([files(node, ".tmp"), files(node, ".done")], [hit_before, 2 + hit_after]);
        assert_eq!(lines(&node.join("data/journal")), 2 + hit_before + hit_after, "a kill loses nothing");
        assert_eq!(cluster.unexpected_end(), None);
        let proofs = ledger.iter().filter(|line| line.id == 0 && line.state == State::Proven);
        assert_eq!(proofs.count() as u64, hit_before + hit_after);
    });
}

#[test]
fn a_power_loss_at_a_crash_point_takes_the_unsynced_data() {
    with_disk(SAVES_AT_START, |cluster, node| {
        let (ledger, _) = crash_at_rename(cluster, node, "crash-point:power-loss");
        await_fact("the last start", || lines(&node.join("passed")) >= 2);
        assert_eq!(lines(&node.join("data/journal")), 2);
        let proof = line(&ledger, 0, State::Proven).evidence.as_deref().unwrap_or_default();
        assert!(proof.starts_with("n1 lost its power just ") && proof.contains("not synced: `"), "{proof}");
        assert_eq!(cluster.unexpected_end(), None);
    });
}

#[test]
fn a_node_that_does_not_recover_is_a_crash_that_names_its_point() {
    let script = format!("[ -e data/*.tmp ] && echo a file is left >&2 && exit 3\n{SAVES_AT_START}");
    with_disk(&script, |cluster, node| {
        crash_at_rename(cluster, node, "crash-point:kill");
        let expected = "n1 exited unexpectedly at a restart, with exit code 3: a file is left; before that restart, it was killed \
                        just before `rename snap-*.tmp to snap-*.done` (follows `write snap-*.tmp`)";
        assert_eq!(cluster.crashes(), [expected]);
    });
}

#[test]
fn a_removed_file_keeps_its_name() {
    with_disk("exec 3> data/old; rm data/old; while sleep 0.02; do echo x >&3; done", |cluster, _| {
        let text = r#"fault = [{ fault = "crash-point:kill@n1", for = "200ms" }]"#;
        cluster.disks.as_ref().expect("disks").select_files(0, "other");
        carry_out(cluster, text, Duration::from_millis(200));
        let disks = cluster.disks.as_ref().expect("disks");
        await_fact("a write to the removed file", || {
            disks.crash_points().iter().flatten().any(|point| point.operation == "write old")
        });
    });
}

#[test]
fn a_fault_that_no_operation_reaches_is_not_proven() {
    with_disk("exec sleep 100", |cluster, _| {
        let text = r#"fault = [{ fault = "crash-point:kill@n1,slow-disk:hang@n1", for = "100ms" }]"#;
        let ledger = carry_out(cluster, text, Duration::from_millis(100));
        assert!(ledger.iter().all(|line| line.state != State::Proven), "{ledger:#?}");
        for id in 0..2 {
            assert!(line(&ledger, id, State::Failed).time <= line(&ledger, id, State::Undone).time);
        }
    });
}

/// The sync would hang for ten minutes. The fault outlasts its time, and the kill neither waits for its proof nor for the sync.
#[test]
fn a_sync_hangs_from_an_event_until_its_node_is_killed() {
    let script = "while sleep 0.05; do echo saving >&2; echo x >> data/log; sync data/log; done";
    with_disk(script, |cluster, _| {
        let text = r#"fault = [
            { name = "hang", fault = "slow-disk:hang=10m@there", when = { log = "saving" }, for = "3s" },
            { fault = "kill@n1", after = "hang", at = "300ms", for = "100ms" },
        ]"#;
        let ledger = carry_out(cluster, text, Duration::from_secs(5));
        let proof = line(&ledger, 0, State::Proven).evidence.as_deref().unwrap_or_default();
        assert!(
            proof.starts_with("n1: a sync of `log` hung for ") && proof.ends_with("until the node ended"),
            "{proof}"
        );
        assert!(line(&ledger, 0, State::Undone).time > line(&ledger, 1, State::Applied).time);
    });
}

/// The node exits during the longer run, and after the shorter one.
#[test]
fn a_slow_exit_after_a_failed_sync_is_no_crash() {
    let script =
        "echo x > data/log; echo $$ >> starts; while sync data/log; do sleep 0.01; done; sleep 1.5; exit 4";
    for seconds in [1, 4] {
        with_disk(script, |cluster, node| {
            await_fact("the first start", || lines(&node.join("starts")) == 1);
            carry_out(
                cluster,
                r#"fault = [{ fault = "io-error:sync@n1", for = "800ms" }]"#,
                Duration::from_secs(seconds),
            );
            assert_eq!(cluster.unexpected_end(), None);
            await_fact("the restart", || lines(&node.join("starts")) == 2);
        });
    }
}
