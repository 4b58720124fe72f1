//! A real cluster of each shipped system survives a kill and a partition. Vault is in `descriptions.rs`, and Kafka in `brokers.rs`.

use std::fs;
use std::path::{Path, PathBuf};

use rafture_workloads::systems::package::Package;

use crate::command::{Folder, Load, Run, end, has, need, reserve, skip};
use crate::programs::write_script;

/// Both faults hit n3, which is no primary at the start. Some of these systems lose data in a failover by design, or have no failover.
/// The first seconds are for the clients, whose processes may need that long to start.
const SCHEDULE: &str = r#"
end = { at = "12s" }
fault = [
    { fault = "partition:isolate@n3", at = "4s", for = "2s" },
    { fault = "kill@n3", at = "9s", for = "1s" },
]"#;

/// Makes a run with [`SCHEDULE`], which must be valid.
fn check_survives(system: &str, flags: &str) {
    check_survives_all(SCHEDULE, &["kill", "partition"], system, flags);
}

/// The same for a schedule that has each of these `faults` once. Returns the status samples, or `None` if this machine cannot make the run.
fn check_survives_all(text: &str, faults: &[&str], system: &str, flags: &str) -> Option<String> {
    reserve(Load::Heavy);
    let common = "--nodes 3 --rate 20 --concurrency 4 --serve-within 60s --seed 1";
    let run = Run::scheduled(text, &format!("--system {system} {common} {flags}"))?;
    let results = run.assert_ends(0, "");
    assert!(faults.iter().all(|fault| results["faults"][fault]["proven"] == 1), "{results:#}");
    assert!(results["version"].is_string() || system.ends_with(".toml"), "{results:#}");
    Some(fs::read_to_string(run.store.join("latest/samples.jsonl")).unwrap_or_default())
}

/// The status of a shipped description must also find the leader.
fn check_description(system: &str, flags: &str) {
    // Any node can win the first election, and a partitioned leader of Ratis gives stale reads: see `reproducers/ratis`.
    let schedule = SCHEDULE.replace("isolate@n3", "isolate@follower");
    let Some(samples) = check_survives_all(&schedule, &["kill", "partition"], system, flags) else { return };
    assert!(samples.contains(r#""role":"leader""#), "{samples}");
}

#[test]
#[ignore = "second tier: another system"]
fn etcd() {
    check_survives("etcd", "--workload cas-register");
}

#[test]
#[ignore = "second tier: another system"]
fn redis() {
    check_survives("redis", "--workload append --option wait=on");
}

#[test]
#[ignore = "second tier: another system"]
fn nats() {
    check_survives("nats", "--workload set");
}

#[test]
#[ignore = "second tier: another system"]
fn nats_has_registers_with_one_node_and_with_several() {
    for nodes in [1, 3] {
        let line = format!(
            "--system nats --workload register --nodes {nodes} --option value-sizes=mixed --faults none --time-limit 3s --seed 1"
        );
        let Some(run) = Run::of(&line) else { return };
        run.assert_ends(0, "");
    }
}

/// Reads can return old values, but each client sees all changes in the same order.
#[test]
#[ignore = "second tier: another system"]
fn zookeeper() {
    check_survives("zookeeper", "--workload register --consistency sequential");
}

/// The folder of the newest ZooKeeper from Maven. `None` if this machine cannot have it.
fn zookeeper_from_maven() -> Option<PathBuf> {
    let package = Package::named("zookeeper@3.9.6").expect("a version").expect("a package");
    package.install(&|_| ()).inspect_err(|why| skip(why)).ok()?;
    package.program().ancestors().nth(2).map(Path::to_owned)
}

#[test]
#[ignore = "second tier: another system"]
fn zookeeper_by_version_is_linearizable_if_it_is_configured_safely() {
    // The leader is known at the start. Later faults name their nodes, so that none is declined during an election.
    let schedule = r#"
        end = { at = "20s" }
        fault = [
            { fault = "partition:isolate@leader", at = "3s", for = "3s" },
            { fault = "pause@n1", at = "9s", for = "3s" },
            { fault = "kill@n2", at = "13s", for = "500ms" },
            { fault = "power-loss@all", at = "18s", for = "500ms" },
        ]"#;
    let Some(_) = zookeeper_from_maven() else { return };
    let faults = ["partition", "pause", "kill", "power-loss"];
    let flags = "--workload set,register --option read=write --option restart=sync --option value-sizes=mixed --operation-timeout 2s";
    let Some(samples) = check_survives_all(schedule, &faults, "zookeeper@3.9.6", flags) else { return };
    assert!(samples.contains(r#""role":"leader""#) && samples.contains(r#""hash""#), "{samples}");
}

#[test]
#[ignore = "second tier: another system"]
fn zookeeper_runs_from_a_folder_like_the_archive_of_apache() {
    let Some(package) = zookeeper_from_maven() else { return };
    let folder = Folder::new();
    let archive = folder.path();
    fs::create_dir(archive.join("bin")).expect("a folder");
    write_script(&archive.join("bin/zkServer.sh"), "exit 1");
    std::os::unix::fs::symlink(package.join("lib"), archive.join("lib")).expect("a link");
    let line =
        format!("--system zookeeper --program {} --nodes 1 --faults none --time-limit 3s", archive.display());
    let Some(run) = Run::of(&line) else { return };
    run.assert_ends(0, "");
    let log = run.file("nodes/n1/stdout.log");
    assert!(log.contains("zookeeper.version=3.9.6"), "{log}");
}

/// Reads at a standby return old values, so this workload has none.
#[test]
#[ignore = "second tier: another system"]
fn postgres() {
    check_survives("postgres", "--workload unique-ids");
}

#[test]
#[ignore = "second tier: another system"]
fn galera() {
    check_survives("galera", "--workload unique-ids --option snapshot=on");
}

#[test]
#[ignore = "second tier: another system"]
fn consul() {
    check_description("consul", "--workload cas-register");
}

#[test]
#[ignore = "second tier: another system"]
fn nomad() {
    check_description("nomad", "--workload cas-register");
}

#[test]
#[ignore = "second tier: another system"]
fn dqlite() {
    check_description("dqlite", "--workload register");
}

#[test]
#[ignore = "second tier: another system"]
fn ovsdb() {
    check_description("ovsdb", "--workload cas-register");
}

#[test]
#[ignore = "second tier: another system"]
fn mongodb() {
    check_description("mongodb", "--workload cas-register");
}

#[test]
#[ignore = "second tier: another system"]
fn pysyncobj() {
    need!(has("python3", &["-c", "import pysyncobj"]));
    check_survives("examples/pysyncobj/store.toml", "--operation-timeout 1s");
}

#[test]
#[ignore = "second tier: another system"]
fn ratis() {
    reserve(Load::Alone);
    check_description("ratis@3.2.2", "");
}

/// Its runs break a rule even without faults, so only the description is tested.
#[test]
#[ignore = "second tier: another system"]
fn jgroups_raft() {
    reserve(Load::Alone);
    let folder = Folder::copy_of(&["../examples/jgroups-raft"]);
    let doctor = end(folder.command("doctor store.toml@1.1.4.Final").env("TMPDIR", folder.path()));
    let Some(ended) = doctor.if_possible() else { return };
    // The doctor restarts a follower, and any node can win the first election.
    ended.assert_says(0, "yes restart of n");
}
