//! Whole runs with real node processes, faults and reports.

use std::fs;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sys::signal::{Signal, kill};
use nix::sys::statvfs::statvfs;
use nix::unistd::{Pid, Uid};
use rafture::run::{RunArguments, RunPlan};
use rafture_reports::Index;
use serde_json::Value;
use tokio::sync::watch;

use crate::command::{Folder, Load, Run, at_once, end, rafture, reserve, skip};
use crate::programs::{copy_program, write_script};

/// Checks that a finished run has all its files.
fn check_files(run: &Path) {
    for file in ["plan.json", "history.jsonl", "faults.jsonl", "results.json", "report.html", "summary.md"] {
        assert!(run.join(file).metadata().is_ok_and(|file| file.len() > 0), "{file}");
    }
    for plot in ["latency", "quantiles", "throughput", "recovery"] {
        for kind in ["svg", "png"] {
            assert!(run.join(format!("plots/{plot}.{kind}")).exists(), "{plot}.{kind}");
        }
    }
    assert!(run.join("nodes/n1/trace.jsonl").exists());
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_run_that_measures_latency_has_no_self_checks_and_another_one_says_so() {
    for (load, has_self_checks) in [
        ("--rate 200", false),
        ("--concurrency 1", true),
        ("--rate 200 --self-checks on", true),
        ("--concurrency 1 --self-checks off", false),
    ] {
        let store = Folder::new();
        let line =
            format!("run --json --nodes 1 --faults none --time-limit 1s --recovery-time 0s {load} --store");
        let ended = end(rafture(&line).arg(store.path())).with_code(0);
        let results = ended.json();
        assert_eq!(results["checkers"]["raft-invariants"]["self_checks"], has_self_checks, "{results:#}");
        for page in ["report.html", "summary.md"] {
            let text = fs::read_to_string(store.join("latest").join(page)).expect(page);
            assert_eq!(text.contains("latencies include the self-checks"), has_self_checks, "{page}");
        }
    }
}

#[test]
fn a_run_with_all_faults_is_valid_and_its_history_can_be_checked_again() {
    let run = Run::plain("--nodes 5 --time-limit 6s --interval 1s --recovery-time 1s --seed 11");
    let (results, latest) = (run.assert_survives("kill,pause,partition"), run.store.join("latest"));
    check_files(&latest);
    assert!(results["command"].as_str().is_some_and(|command| command.contains("--seed 11")));
    assert!(
        results["raft-invariants"].is_null() && results["checkers"]["raft-invariants"]["verdict"] == "valid"
    );

    let again = end(rafture("check --json").arg(latest.join("history.jsonl")));
    let line = again.json();
    assert_eq!((again.code, &line["verdict"]), (0, &"valid".into()), "{again}");

    fs::remove_file(latest.join("report.html")).expect("a report");
    let rebuilt = end(rafture("report").arg(&latest)).with_code(0);
    let command = results["command"].as_str().and_then(|command| command.strip_prefix("rafture "));
    assert!(rebuilt.out.trim_end().ends_with(command.expect("a command")), "{rebuilt}");
    check_files(&latest);
}

#[test]
fn a_run_with_proxies_needs_no_privileges() {
    let arguments = "--network proxy --nodes 3 --time-limit 4s --interval 1s --recovery-time 1s --workload register --rate 300 --seed 3";
    assert_eq!(Run::plain(arguments).assert_survives("partition")["network"], "proxy: requested");
}

/// Faults of links. Not `corrupt`, because etcd does not promise to detect corrupted messages.
const LINKS: &str = "delay,loss,duplicate,reorder,bandwidth";

/// Makes a run with these faults, which must be valid. Each of them must take effect.
#[track_caller]
fn survive(faults: &str, flags: &str) -> Option<Run> {
    let run = Run::of(&format!("{flags} --faults {faults}"))?;
    run.assert_survives(faults);
    Some(run)
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_run_with_bad_links_is_valid() {
    survive(
        &format!("{LINKS},corrupt"),
        "--nodes 3 --time-limit 8s --interval 1s --recovery-time 1s --seed 21",
    );
}

#[test]
#[ignore = "second tier: another system"]
fn etcd_with_bad_links_is_valid() {
    survive(LINKS, "--system etcd --nodes 3 --time-limit 8s --interval 1s --recovery-time 1s --seed 22");
}

/// Again and again, more operations must start than clients are free.
#[test]
#[ignore = "second tier: slow, and always in CI"]
fn an_overloaded_open_loop_records_a_valid_history() {
    reserve(Load::Heavy);
    let arguments = "--nodes 3 --time-limit 5s --interval 1500ms --recovery-time 1s --faults pause@all --rate 6000 --operation-timeout 1s --seed 34";
    let run = Run::plain(arguments);
    run.assert_survives("");
    run.store.end("check latest/history.jsonl").with_code(0);
}

/// The clocks of nodes jump by minutes and run at wrong speeds. Leases are off.
fn check_clocks(flags: &str) {
    let flags = format!("--nodes 3 --time-limit 8s --interval 600ms --recovery-time 1s {flags}");
    let Some(run) = survive("clock", &flags) else { return };
    let results = &run.results;
    let counts = ["planned", "applied", "proven"].map(|what| results["faults"]["clock"][what].as_u64());
    assert!(counts[0] >= Some(5) && counts == [counts[0]; 3], "{:#}", results["faults"]);
    let ledger = run.file("faults.jsonl");
    assert!(
        ledger.contains("wall clock reads ") && ledger.contains("monotonic clock is right (to 0.0"),
        "{ledger}"
    );
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_run_with_wrong_clocks_is_valid() {
    check_clocks("--seed 32");
}

#[test]
#[ignore = "second tier: another system"]
fn etcd_with_wrong_clocks_is_valid() {
    check_clocks("--system etcd --seed 31");
}

const DISKS: &str = "power-loss,torn-write,slow-disk,io-error,disk-full";

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_run_with_bad_disks_is_valid() {
    let flags = "--nodes 5 --time-limit 10s --interval 1s --recovery-time 1s --workload cas-register --keep all --seed 31";
    let Some(Run { store, .. }) = survive(DISKS, flags) else { return };
    check_files(&store.join("latest"));
    let folder = store.join("latest/nodes/n1");
    assert!(
        fs::read_dir(folder.join("data")).expect("its data").count() > 1 && !folder.join("disk").exists()
    );
    // Other tests mount small disks meanwhile. `killed_controller.rs` compares all mounts.
    let mounts = fs::read_to_string("/proc/self/mounts").expect("mounts");
    assert!(!mounts.contains(store.path().to_str().expect("a path")), "{mounts}");
}

#[test]
#[ignore = "second tier: another system"]
fn etcd_with_power_losses_is_valid() {
    survive("power-loss,slow-disk", "--system etcd --nodes 3 --time-limit 10s --interval 2s --seed 32");
}

/// A node with this bug reports data as synced that is not, and a power loss deletes that data.
#[test]
#[ignore = "second tier: slow, and always in CI"]
fn power_losses_find_a_log_that_is_never_synced() {
    let flags =
        "--nodes 3 --time-limit 30s --interval 1s --seed 33 --defect no-fsync-log --faults power-loss@all";
    let Some(run) = Run::of(flags) else { return };
    // The nodes notice it at once, and the fault shows the loss.
    let checkers = &run.assert_ends(1, "")["checkers"];
    let violations = checkers["raft-invariants"]["found"].to_string();
    assert!(violations.contains("continues before `log-"), "{checkers:#}");
    let is_lost = violations.contains("durable-state") || checkers["linearizability"]["verdict"] == "invalid";
    assert!(is_lost, "{checkers:#}");
}

/// TCP alone never delivers an old message after a newer one.
#[test]
#[ignore = "second tier: slow, and always in CI"]
fn late_messages_find_a_bug_that_needs_them() {
    let arguments = "--nodes 3 --seed 1 --faults none --recovery-time 0s --late-messages --fail-fast";
    Run::plain(&format!("{arguments} --time-limit 2s")).assert_ends(0, "");
    Run::plain(&format!("{arguments} --time-limit 30s --defect trunc-always")).assert_ends(1, "");
}

/// Without a restart, neither clients nor traces can show this bug.
#[test]
fn final_logs_show_writes_that_were_never_stored() {
    let run =
        Run::plain("--nodes 3 --time-limit 1s --recovery-time 0s --seed 1 --faults none --defect mem-log");
    let violations = &run.assert_ends(1, "")["checkers"]["raft-invariants"]["found"];
    assert_eq!(violations[0]["name"], "final-logs", "{violations:#}");
}

#[test]
fn a_refused_run_does_not_replace_the_link_to_the_latest_run() {
    let store = Folder::new();
    let arguments = "--network proxy --nodes 3 --time-limit 2s --recovery-time 0s --seed 1 --faults";
    Run::command(store.path(), &format!("{arguments} none")).with_code(0);
    let latest = || fs::read_link(store.join("latest")).expect("a link");
    let before = latest();
    let ended = end(rafture(&format!("run {arguments} delay --store")).arg(store.path()));
    assert_eq!((ended.code, &*ended.out), (4, ""), "{ended}");
    let expected = "`delay` cannot run here: it needs network namespaces";
    assert!(ended.err.contains(expected), "{ended}");
    assert_eq!(latest(), before);
    let runs = fs::read_dir(store.join("rafture-register")).expect("runs").count();
    assert_eq!(runs, 2, "one run and the link to it");
}

/// An ordinary user gets network namespaces inside a user namespace.
#[test]
fn network_namespaces_work_without_root() {
    if !Uid::effective().is_root() {
        return skip("only root can become an ordinary user (hint: run the tests as root)");
    }
    // Other users may not be able to read the build folder.
    let folder = tempfile::tempdir_in("/tmp").expect("a folder");
    let binary = folder.path().join("rafture");
    copy_program(Path::new(env!("CARGO_BIN_EXE_rafture")), &binary);
    for path in [folder.path(), &binary] {
        std::os::unix::fs::chown(path, Some(65534), Some(65534)).expect("root can change the owner");
    }
    let mut command = std::process::Command::new(&binary);
    let arguments = "run --json --network netns --nodes 3 --time-limit 3s --interval 1s --recovery-time 1s --faults partition --rate 200 --seed 5";
    let ended = end(command.args(arguments.split(' ')).current_dir(&folder).uid(65534).gid(65534));
    let results = ended.json();
    assert_eq!((ended.code, &results["network"]), (0, &"netns: rootless, in a user namespace".into()));
}

#[test]
#[ignore = "second tier: another system"]
fn etcd_is_valid_under_all_faults() {
    let flags = "--system etcd --nodes 3 --time-limit 8s --interval 2s --workload cas-register --seed 6";
    let Some(run) = survive("kill,pause,partition", flags) else { return };
    assert!(run.results["checkers"]["raft-invariants"].is_null(), "etcd writes no traces");
    let log = run.file("nodes/n1/stderr.log");
    assert!(log.contains("\"heartbeat-interval\":\"30ms\""), "{log}");
}

/// A serializable read can return an old value at any time, and a very old value during a partition. Which read becomes the
/// counterexample, and so the name of the anomaly, differs from run to run.
#[test]
#[ignore = "second tier: another system"]
fn serializable_reads_of_etcd_are_not_linearizable() {
    // A read is stale only after a write. So the leader keeps its majority: elections could take all the time of the run.
    let arguments = "--system etcd --nodes 5 --time-limit 6s --interval 1s --faults partition:isolate@follower+0s..4s --option read=serializable --seed 7";
    let Some(run) = Run::of(arguments) else { return };
    let results = run.assert_ends(1, "");
    let linearizability = &results["checkers"]["linearizability"];
    let sentence = linearizability["failure"]["sentence"].as_str().expect("a sentence");
    assert!(linearizability["verdict"] == "invalid" && sentence.contains(" read k"), "{linearizability:#}");
    let command = results["command"].as_str().expect("a command");
    assert!(command.contains("--system etcd --option read=serializable"), "{command}");
}

#[test]
fn a_system_without_its_program_is_refused() {
    let store = Folder::new();
    let ended = end(rafture("run --system etcd --store").arg(store.path()).env("PATH", "/nowhere"));
    let expected =
        "rafture: `etcd` cannot run here: there is no program `etcd` (hint: apt-get install etcd-server)";
    assert_eq!((ended.code, ended.err.trim_end()), (4, expected));
    assert!(!store.join("latest").exists(), "there is no run yet");
    let listed = end(rafture("systems").env("PATH", "/nowhere"));
    assert!(listed.code == 0 && listed.out.contains("hint: apt-get install etcd-server"), "{}", listed.out);
}

#[test]
fn a_planted_bug_is_found_and_explained() {
    let arguments =
        "--defect ack-early --faults partition:isolate@leader --time-limit 60s --interval 1s --seed 1";
    let run = Run::plain(arguments);
    let linearizability = &run.assert_ends(1, "")["checkers"]["linearizability"];
    let found = linearizability["found_at_s"].as_f64().expect("a time");
    let history = run.file("history.jsonl");
    let last: Value = serde_json::from_str(history.lines().last().expect("events")).expect("an event");
    let ended = last["time"].as_u64().expect("a time") as f64 / 1e9;
    // The results round the time to a millisecond, and the run can end sooner than that after the find.
    // The end takes less than a second. The rest is for the wait for a CPU, beside other tests.
    assert!((found - 0.001..found + 2.0).contains(&ended), "found at {found} s, ended at {ended} s");
    let failure = &linearizability["failure"];
    let operations = failure["operations"].as_array().expect("evidence");
    assert!((1..=10).contains(&operations.len()), "{failure:#}");
    let page = run.file("report.html");
    let sentence = failure["sentence"].as_str().expect("a sentence");
    assert!(
        page.contains(sentence.split(',').next().expect("a beginning")),
        "the page explains the violation: {sentence}"
    );
    assert!(run.store.join("latest/plots/violation.svg").exists());
}

/// The only node is paused. The ledger has each pause only to some milliseconds, and the node needs time to wake up. So the exact
/// length of an outage comes from the history.
#[test]
#[ignore = "second tier: slow, and always in CI"]
fn an_outage_is_exactly_the_time_without_an_answer() {
    let arguments = "--nodes 1 --faults pause=1s@all --time-limit 6s --interval 2s --recovery-time 1s --seed 2 --concurrency 4 --operation-timeout 5s";
    let run = Run::plain(arguments);
    let results = run.assert_ends(0, "");
    let history = run.file("history.jsonl");
    let events = history.lines().map(|line| serde_json::from_str::<Value>(line).expect("an event"));
    let mut answers_ns = Vec::from_iter(
        events.filter(|event| event["type"] == "ok").filter_map(|event| event["time"].as_f64()),
    );
    answers_ns.sort_by(f64::total_cmp);
    // The time limit may cut a later pause short.
    for fault in &results["recovery"]["each"].as_array().expect("faults")[..2] {
        let number = |name: &str| fault[name].as_f64().expect("a number");
        let middle_ns = number("applied_ns").midpoint(number("undone_ns"));
        let next = answers_ns.partition_point(|time| *time < middle_ns);
        let silence_ms = (answers_ns[next] - answers_ns[next - 1]) / 1e6;
        assert!((number("outage_ms") - silence_ms).abs() < 0.001, "{silence_ms} ms: {fault:#}");
    }
}

/// Starts a run, and waits until `is_reached` returns a value.
fn start_until<T>(store: &Path, arguments: &str, is_reached: impl Fn() -> Option<T>) -> (Child, T) {
    let mut command = rafture("run --json --rate 100 --store");
    command.arg(store).args(arguments.split_whitespace()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("a run");
    let deadline = Instant::now() + Duration::from_secs(20);
    while Instant::now() < deadline {
        if let Some(reached) = is_reached() {
            return (child, reached);
        }
        std::thread::sleep(Duration::from_millis(20));
    }
    let _ = child.kill().and_then(|()| child.wait());
    panic!("the run did not come so far");
}

/// The exit code and the results of a run that must end soon.
fn end_soon(child: Child) -> (i32, Value) {
    let asked = Instant::now();
    let ended = child.wait_with_output().expect("it ends");
    assert!(asked.elapsed() < Duration::from_secs(10), "it took {:?}", asked.elapsed());
    let results = serde_json::from_slice(&ended.stdout);
    let results = results.unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&ended.stderr)));
    (ended.status.code().unwrap_or(-1), results)
}

#[test]
fn ctrl_c_heals_all_faults_and_writes_the_reports() {
    let store = Folder::new();
    let ledger = store.join("latest/faults.jsonl");
    let is_proven = || fs::read_to_string(&ledger).is_ok_and(|text| text.contains("proven")).then_some(());
    let (child, ()) = start_until(store.path(), "--nodes 3 --time-limit 60s --seed 4", is_proven);
    kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGINT).expect("it runs");
    let (code, results) = end_soon(child);
    assert_eq!((code, &results["verdict"]), (2, &"unknown".into()), "{results:#}");
    let reason = results["reasons"][0].as_str().expect("a reason");
    assert!(reason.starts_with("stopped after ") && reason.ends_with(" s of 60.0 s"), "{reason}");
    check_files(&store.join("latest"));
    for report in ["junit.xml", "summary.md"] {
        let text = fs::read_to_string(store.join("latest").join(report)).expect("a report");
        assert!(text.contains("topped after "), "{text}");
    }
    let text = fs::read_to_string(&ledger).expect("a ledger");
    assert!(text.lines().last().is_some_and(|line| line.contains("undone")), "{text}");
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_node_that_another_program_kills_is_not_a_bug_of_the_system() {
    let store = Folder::new();
    let folder = store.path().canonicalize().expect("a path");
    let is_second_node = |process: &Path| {
        let arguments = fs::read_to_string(process.join("cmdline")).unwrap_or_default();
        arguments.contains(folder.to_str().expect("a path")) && arguments.contains("/nodes/n2")
    };
    let history = store.join("latest/history.jsonl");
    let second_node = || {
        history.metadata().ok().filter(|history| history.len() > 0)?;
        let processes = fs::read_dir("/proc").expect("processes").flatten().map(|entry| entry.path());
        let found = processes.filter(|process| is_second_node(process)).max()?;
        found.file_name()?.to_str()?.parse::<i32>().ok()
    };
    let (child, node) = start_until(store.path(), "--nodes 3 --faults none --time-limit 60s", second_node);
    kill(Pid::from_raw(node), Signal::SIGKILL).expect("it runs");
    let (code, results) = end_soon(child);
    assert_eq!((code, &results["verdict"]), (4, &"harness".into()), "{results:#}");
    assert_eq!(results["reasons"][0], "the run was disturbed: n2 was ended by another program, with SIGKILL");
}

/// A small file system of its own. Dropping it removes it.
struct SmallDisk(Folder);

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = umount2(self.0.path(), MntFlags::MNT_DETACH);
    }
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_full_disk_is_not_a_bug_of_the_system() {
    if !Uid::effective().is_root() {
        return skip("only root can mount a small disk");
    }
    let disk = SmallDisk(Folder::new());
    let options = Some("size=400m");
    mount(Some("none"), disk.0.path(), Some("tmpfs"), MsFlags::empty(), options).expect("a small disk");
    let store = disk.0.path().join("runs");
    let history = store.join("latest/history.jsonl");
    let has_begun = || history.metadata().ok().filter(|history| history.len() > 0).map(drop);
    let arguments = "--nodes 3 --faults none --time-limit 60s";
    let (child, ()) = start_until(&store, arguments, has_begun);
    let free = statvfs(disk.0.path()).expect("a disk");
    let filling = free.blocks_available() * free.fragment_size() - (40 << 20);
    fs::write(disk.0.path().join("filling"), vec![1; filling as usize]).expect("there is room");
    let (code, results) = end_soon(child);
    assert_eq!((code, &results["verdict"]), (4, &"harness".into()), "{results:#}");
    let reason = results["reasons"][0].as_str().expect("a reason");
    assert!(reason.starts_with("the run was disturbed: the disk of `"), "{reason}");

    let refused = end(rafture("run --faults none --time-limit 1s --store").arg(&store));
    assert!(refused.code == 4 && refused.err.contains("is full: "), "{refused}");
}

/// Checks that a run whose cluster did not start is complete, with a verdict and a reason.
fn check_harness_failure(store: &Path, results: &Value, reason: &str) {
    assert_eq!(results["verdict"], "harness", "{results:#}");
    let found = results["reasons"][0].as_str().expect("a reason");
    assert!(found.contains(reason), "{found}");
    let latest = store.join("latest");
    let stored = fs::read_to_string(latest.join("results.json")).expect("results");
    assert_eq!(serde_json::from_str::<Value>(&stored).expect("JSON"), *results);
    for file in ["plan.json", "report.html", "summary.md", "junit.xml"] {
        assert!(latest.join(file).metadata().is_ok_and(|file| file.len() > 0), "{file}");
    }
    assert_eq!(end(rafture("report").arg(&latest)).code, 4, "the reports can be built again");
    let index = Index::open(store).expect("an index");
    let path =
        format!("{}/{}", results["name"].as_str().expect("a name"), results["run"].as_str().expect("a run"));
    let row = index.run(&path).expect("it can be read").expect("the index has the run");
    assert_eq!(row.verdict.as_deref(), Some("harness"));
}

/// Uses the suite as a library, with a program that is not a node.
#[test]
fn a_node_that_ends_at_once_is_a_harness_failure_with_its_last_log_lines() {
    let store = Folder::new();
    let program = store.join("node.sh");
    write_script(&program, "echo the disk is on fire >&2\nexit 7");
    let runs = store.join("runs");
    let plan =
        RunPlan::new(&RunArguments { store: runs.clone(), ..RunArguments::default() }).expect("a plan");
    let (_stop, stopped) = watch::channel(false);
    let finished = rafture::run::make(&plan, program, stopped).expect("results");
    let results = serde_json::to_value(&finished.results).expect("plain data");
    check_harness_failure(&runs, &results, "exited unexpectedly with exit code 7: the disk is on fire");
}

#[test]
fn a_system_that_does_not_start_has_results_and_prints_one_json_object() {
    let store = Folder::new();
    let programs = store.join("bin");
    fs::create_dir(&programs).expect("a folder");
    write_script(&programs.join("etcd"), "echo no such option >&2\nexit 2");
    let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap_or_default());
    let runs = store.join("runs");
    let mut command = rafture("run --json --system etcd --nodes 3 --faults none --time-limit 1s --store");
    let Some(ended) = end(command.arg(&runs).env("PATH", path)).if_possible() else { return };
    assert_eq!((ended.code, ended.out.lines().count()), (4, 1), "{ended}");
    let results = ended.json();
    check_harness_failure(&runs, &results, "exited unexpectedly with exit code 2: no such option");
    // The other nodes start only after the wait for the first one.
    let has_log = |node: &str| runs.join("latest/nodes").join(node).join("stderr.log").exists();
    assert!(has_log("n1") && !has_log("n2"));
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_cluster_without_a_leader_is_a_harness_failure() {
    // With these timeouts, no node starts an election in time.
    let arguments = "--nodes 1 --faults none --time-limit 1s --election-timeout 100h..200h --heartbeat 1s --network proxy";
    reserve(Load::Light);
    let started = Instant::now();
    let run = Run::plain(arguments);
    check_harness_failure(run.store.path(), run.assert_ends(4, ""), "the cluster has no leader after 15s");
    assert!(started.elapsed() < Duration::from_secs(25));
}

/// Most attempts to acquire a lease find it held. At a low rate, its holders still get their turn.
#[test]
#[ignore = "second tier: another system"]
fn leases_are_tested_at_any_rate() {
    at_once(&[10, 2000], |rate| {
        let arguments = format!(
            "--system etcd --nodes 1 --workload lease --faults none --time-limit 4s --concurrency 8 --seed 1 --rate {rate}"
        );
        let Some(run) = Run::of(&arguments) else { return };
        run.assert_ends(0, "");
    });
}
