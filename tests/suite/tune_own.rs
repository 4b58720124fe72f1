//! `rafture tune` for the operator's own system: his measurements, a description, and an adaptor.

use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, UNIX_EPOCH};

use serde_json::{Value, json};

use crate::command::{Ended, Folder, end, rafture, skip};
use crate::night_cases::assert_fits;

/// When the processes of the metrics have started, in seconds since 1970.
const STARTED: u64 = 1_790_000_000;

fn tune(folder: &Path, arguments: &str) -> Ended {
    end(rafture(&format!("tune {arguments}")).current_dir(folder))
}

#[track_caller]
fn record(folder: &Path, arguments: &str) -> Value {
    tune(folder, &format!("{arguments} --json")).with_code(0).json()
}

/// The metrics of a node of etcd after some hours. In each hour, 1,000 syncs are quick, and 30 take 1 to 2 s.
fn etcd(node: u64, hours: u64) -> String {
    let buckets = [("0.002", 1000), ("1", 1000), ("2", 1030), ("+Inf", 1030)];
    let bucket = |(bound, count): (&str, u64)| {
        format!("etcd_disk_wal_fsync_duration_seconds_bucket{{le=\"{bound}\"}} {}\n", count * hours)
    };
    let others = format!(
        "etcd_server_id{{server_id=\"{node}\"}} 1\netcd_server_leader_changes_seen_total {}\n",
        1 + 30 * hours
    );
    format!(
        "# TYPE etcd_server_id gauge\n{others}{}process_start_time_seconds {STARTED}\n",
        buckets.map(bucket).concat()
    )
}

/// Writes a file as if it was saved this many hours after the start.
fn save(folder: &Path, name: &str, bytes: &[u8], hours: u64) {
    let mut file = fs::File::create(folder.join(name)).expect("a file");
    file.write_all(bytes).expect("room");
    file.set_modified(UNIX_EPOCH + Duration::from_secs(STARTED + 3600 * hours)).expect("a time");
}

#[test]
fn each_sync_that_is_longer_than_the_timeout_is_an_election() {
    let folder = Folder::new();
    let folder = folder.path();
    for (name, node, hours) in [("a1", 1, 1), ("a3", 1, 3), ("b", 2, 5)] {
        save(folder, name, etcd(node, hours).as_bytes(), hours);
    }
    let found = record(
        folder,
        "--sim --trials 300 --metrics a3 b a1 --candidates 200ms..400ms,3s..6s --current 200ms..400ms",
    );
    let measured = &found["measurements"];
    assert_eq!((&found["system"], &measured["syncs"]["count"]), (&json!("etcd"), &json!(7.0 * 1030.0)));
    assert_eq!(measured["syncs_per_hour"].as_f64().map(f64::round), Some(1030.0));
    assert_eq!(found["candidates"][0]["false_elections_per_hour"].as_f64().map(f64::round), Some(30.0));
    assert_eq!(found["recommendation"]["election_timeout_ms"], json!([3000.0, 6000.0]));
    assert!(found["warnings"][0].as_str().is_some_and(|text| text.ends_with("(hint: measure for longer)")));
    let changes = &measured["leader_changes"];
    assert_eq!(
        (&changes["counted"], changes["predicted"].as_f64().map(f64::round)),
        (&json!(150.0), Some(150.0))
    );
    for file in ["report.html", "summary.md"] {
        let text = fs::read_to_string(folder.join("runs/tunings/latest").join(file)).expect(file);
        assert!(text.contains("have counted 150 leader changes. That fits."), "{text}");
    }
}

/// The names are those of Consul 1.7.3 and Nomad 1.11.3. Only the sum shows that some syncs took seconds.
#[test]
fn consul_and_nomad_get_their_own_elections_and_the_stalls_behind_a_summary() {
    let folder = Folder::new();
    let found = |system: &str, flags: &str| {
        let lines = [r#"{quantile="0.5"} 1"#, r#"{quantile="0.99"} 2"#, "_sum 11000", "_count 1000"];
        let text = lines.map(|line| format!("{system}_raft_leader_dispatchLog{line}\n")).concat();
        folder.write("metrics", text);
        let fixed = "--metrics metrics --nodes 3 --sim --trials 2000 --failures kill --candidates 2s..6s";
        record(folder.path(), &format!("{fixed} --target-outage 1m {flags}"))
    };
    let timeouts = |found: &Value| found["candidates"][0]["outage_p50_ms"].as_f64().expect("a time") / 2000.0;
    let (consul, nomad) = (found("consul", ""), found("nomad", ""));
    assert!((2.7..3.3).contains(&timeouts(&consul)), "{}", timeouts(&consul));
    let with_pre_vote = timeouts(&found("consul", "--pre-vote on"));
    assert!((1.9..2.3).contains(&with_pre_vote), "{with_pre_vote}");
    // A new leader of Nomad waits for a second, which is half a timeout here.
    assert!((timeouts(&nomad) - with_pre_vote - 0.5).abs() < 0.01, "{}", timeouts(&nomad));
    let longest = consul["measurements"]["syncs"]["share_above_ms"].as_array().and_then(|all| all.last());
    assert_eq!(longest.and_then(|point| point[0].as_f64()).map(|ms| (ms / 100.0).round()), Some(20.0));
}

#[test]
fn the_advice_says_what_an_open_bucket_changes() {
    let folder = Folder::new();
    save(folder.path(), "open", etcd(1, 1).replace("le=\"2\"} 1030", "le=\"2\"} 1000").as_bytes(), 1);
    let found = record(folder.path(), "--sim --trials 300 --metrics open --candidates 5s..10s,25s..50s");
    let longer = &found["measurements"]["longer_open_bucket"];
    assert_eq!(found["recommendation"]["election_timeout_ms"][0], 5000.0);
    assert_eq!(longer["timing"]["election_timeout_ms"][0], 25_000.0);
}

#[test]
fn files_as_people_save_them_give_the_same_result_or_a_cause() {
    let folder = Folder::new();
    let (folder, clean) = (folder.path(), etcd(1, 1));
    let simulate = |files: &str| format!("--sim --trials 10 --failures kill --candidates 9s..18s {files}");
    let mut packed = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packed.write_all(clean.as_bytes()).expect("memory");
    let windows = format!("\u{feff}{}", clean.replace('\n', "\r\n"))
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    let forms = [clean.clone().into_bytes(), windows, packed.finish().expect("memory")];
    let results = forms.map(|bytes| {
        save(folder, "m", &bytes, 1);
        record(folder, &simulate("--metrics m"))["measurements"].take()
    });
    assert!(results.iter().all(|result| *result == results[0]));

    save(folder, "restarted", etcd(1, 2).replace(&STARTED.to_string(), "1790000500").as_bytes(), 2);
    save(folder, "copied", format!("{clean}go_memstats_last_gc_time_seconds {STARTED}\n").as_bytes(), 900);
    save(folder, "other", clean.replace("etcd_", "my_").as_bytes(), 1);
    save(folder, "column", b"sync (ms)\n2\n3,5\n", 1);
    save(folder, "latin1", b"sync (\xb5s)\n2\n3\n", 1);
    save(folder, "ping", b"64 bytes from a: icmp_seq=1 ttl=64 time=40 ms\n", 1);
    for (files, code, text) in [
        ("--metrics m restarted", 254, "not of one incarnation of one node"),
        ("--syncs latin1", 254, "latin1:1:1: this line has bytes that are not UTF-8"),
        ("--metrics m m", 254, "have the same counts"),
        ("--metrics copied", 254, "(hint: give --interval;"),
        ("--metrics copied --interval 1h", 0, "syncs"),
        ("--metrics other", 254, "it has my_disk_wal_fsync_duration_seconds"),
        ("--metrics other --sync-metric my_disk_wal_fsync_duration_seconds", 0, "1030"),
        ("--metrics other --sync-metric my_disk", 254, "does not end with a unit"),
        ("--metrics column", 254, "use --syncs or --round-trips"),
        ("--syncs column --interval 1m --metrics ping", 0, "ping → a"),
        ("--metrics ping --rtt 1ms", 254, "the files have round trips"),
        ("--matrix /dev/zero", 254, "more than 64 MiB"),
        ("--sync 2.7s", 254, "--stall 2700ms"),
    ] {
        tune(folder, &simulate(files)).assert_says(code, text);
    }
}

/// `case.txt` has the arguments, the exit code, the reason, and patterns for the output.
#[test]
fn the_files_of_operators_are_read_right_or_refused() {
    let store = Folder::new();
    let all = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/run-cases")).expect("cases").flatten();
    let cases: Vec<_> =
        all.filter(|entry| entry.file_name().to_string_lossy().starts_with("tune-")).collect();
    assert!(!cases.is_empty());
    for case in cases {
        let text = fs::read_to_string(case.path().join("case.txt")).expect("a case");
        let mut command = rafture(text.lines().next().expect("arguments"));
        let ended = end(command.arg("--store").arg(store.path()).current_dir(case.path()));
        assert_fits(&text, ended.code, &ended.out);
    }
}

#[test]
fn the_advice_goes_below_the_guidance_only_on_request_and_says_what_decides() {
    let folder = Folder::new();
    for (flags, shortest_ms, sentence) in [
        ("etcd", 1000.0, "The default of etcd is fine: keep it."),
        ("etcd --rtt 150ms", 1500.0, "If round trips take twice as long, choose 3400–6800 ms."),
        (
            "etcd --candidates 400ms..800ms",
            400.0,
            "Because of your flags, the recommendation is below 1.00 s",
        ),
        ("nomad --rtt 400ms --candidates 1s..3s,5s..15s", 5000.0, "so each leader steps down"),
    ] {
        let found = record(
            folder.path(),
            &format!("--sim --nodes 3 --sync 1ms --trials 30 --failures kill --system {flags}"),
        );
        assert_eq!(found["recommendation"]["election_timeout_ms"][0], shortest_ms, "{flags}");
        let summary = folder.read("runs/tunings/latest/summary.md");
        assert!(summary.contains(sentence), "{summary}");
    }
}

#[test]
fn the_lines_for_other_systems_fit_the_network() {
    let folder = Folder::new();
    let found = record(folder.path(), "--sim --nodes 3 --rtt 80ms --sync 1ms --trials 30 --failures kill");
    let all = found["recommendation"]["configuration"].to_string();
    for part in [
        "ETCD_ELECTION_TIMEOUT=1000 ",
        "heartbeat_interval: 164,",
        "LeaderLeaseTimeout: 500*",
        "the lease on all nodes first",
    ] {
        assert!(all.contains(part), "{part}: {all}");
    }
}

#[test]
fn longer_timeouts_keep_the_leader_from_a_remote_site() {
    let folder = Folder::new();
    let site = |nodes| {
        record(folder.path(), &format!("--sim --trials 100 --candidates 1s..2s --remote {nodes}"))["remote_site"].take()
    };
    let (one, two) = (site("n5"), site("n4,n5"));
    let figure = |site: &Value, row: usize, key: &str| site[row][key].as_f64().expect("a number");
    assert!((0.2..0.3).contains(&figure(&one, 0, "leads")) && figure(&one, 3, "leads") < 0.01, "{one}");
    // Without n1, the other site has no majority.
    assert!(
        figure(&one, 3, "outage_p50_ms") < 1500.0 && figure(&two, 3, "outage_p50_ms") > 3500.0,
        "{one} {two}"
    );
    tune(folder.path(), "--sim --remote n6").assert_says(254, "hint: n2 to n5");
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_library_through_its_adaptor_has_the_outages_of_its_timeouts() {
    let folder = Folder::new();
    let arguments =
        "--trials 200 --failures kill,partition --sync 1ms --candidates 1s..2s --target-outage 9s";
    let [own, adapted] =
        ["--sim", "--adaptor rafture"].map(|how| record(folder.path(), &format!("{how} {arguments}")));
    let [own_ms, adapted_ms] =
        [&own, &adapted].map(|found| found["candidates"][0]["outage_p50_ms"].as_f64().expect("a median"));
    assert!((0.8..1.2).contains(&(adapted_ms / own_ms)), "{own_ms} and {adapted_ms}");
    let note = adapted["recommendation"]["configuration"][0]["note"].as_str().expect("a note");
    assert!(note.starts_with("Multiply all timers of the adaptor by "), "{note}");
    let slow = record(
        folder.path(),
        "--adaptor rafture --trials 200 --failures slow --candidates 1s..2s --target-outage 9s",
    );
    assert_eq!(slow["candidates"][0]["simulated"]["slow"]["unfinished"], 0);
    tune(folder.path(), "--adaptor no-such-program").assert_says(4, "not found");
}

#[test]
#[ignore = "second tier: a long run"]
fn only_the_best_of_the_default_settings_gets_real_trials_and_restarts() {
    let folder = Folder::new();
    let arguments = "--nodes 3 --rtt 0ms --failures kill --trials 2 --simulated-trials 1000 --steady 0s --stalls 0 --target-outage 20s";
    let found = record(folder.path(), arguments);
    let candidates = found["candidates"].as_array().expect("settings");
    let real: Vec<usize> =
        (0..candidates.len()).filter(|&index| candidates[index]["source"] == "real").collect();
    assert_eq!(json!(real), json!([found["recommendation"]["candidate"]]));
    let [leader, rolling] =
        ["leader", "rolling"].map(|key| found["restarts"][key]["outages_ms"][0].as_f64().expect(key));
    assert!(rolling >= leader && leader > 0.0, "{}", found["restarts"]);
}

/// Measures a described server with a setting that is not its default. Returns the first line of the advice.
fn advised(system: &str, timeout: &str) -> Option<String> {
    let folder = Folder::new();
    let fixed =
        "--real --nodes 3 --failures kill --trials 1 --steady 1s --restarts 0 --target-outage 10m --json";
    // The default would be measured too, and is slow.
    folder.end(&format!("init --like {system} own.toml")).assert_says(0, "own.toml");
    let file = folder.join("own.toml");
    let text = fs::read_to_string(&file).expect("a description");
    fs::write(&file, text.replace("\ndefault = ", "\n# default = ").replace(" default = 1,", ""))
        .expect("a file");
    let ended = tune(folder.path(), &format!("--system own.toml --candidates {timeout} {fixed}"));
    if ended.code == 4
        && ["cannot run here", "needs network namespaces"].iter().any(|text| ended.err.contains(text))
    {
        skip(ended.err.lines().last().expect("a reason"));
        return None;
    }
    assert_eq!(ended.code, 0, "{ended}");
    let best = &ended.json()["recommendation"];
    let [outage, shortest] =
        [&best["outage_p50_ms"], &best["election_timeout_ms"][0]].map(|ms| ms.as_f64().expect("a time"));
    // With the timeout that the server has in other runs, the outage would be shorter.
    assert!(outage > shortest / 2.0, "{best}");
    Some(best["configuration"][0]["lines"][0].as_str().unwrap_or_default().to_owned())
}

/// The server accepts a file with these settings.
fn validate(command: &[&str], settings: &str) {
    let folder = Folder::new();
    let file = folder.join("server.hcl");
    fs::write(
        &file,
        format!("data_dir = \"{}\"\nbind_addr = \"127.0.0.1\"\n{settings}\n", folder.path().display()),
    )
    .expect("a file");
    let ended = Command::new(command[0])
        .args(&command[1..])
        .arg(&file)
        .env("CHECKPOINT_DISABLE", "1")
        .output()
        .expect("a start");
    assert!(ended.status.success(), "{ended:?}");
}

#[test]
#[ignore = "second tier: another system"]
fn consul_runs_with_the_advised_multiplier() {
    let Some(line) = advised("consul", "3s..6s") else { return };
    assert_eq!(line, "performance { raft_multiplier = 3 }");
    validate(&["consul", "validate"], &line);
}

#[test]
#[ignore = "second tier: another system"]
fn nomad_runs_with_the_advised_multiplier() {
    let Some(line) = advised("nomad", "2s..4s") else { return };
    assert_eq!(line, "server { raft_multiplier = 2 }");
    validate(&["nomad", "config", "validate"], &format!("{line}\nserver {{ enabled = true }}"));
}

#[test]
#[ignore = "second tier: another system"]
fn ovsdb_runs_with_the_advised_timer() {
    let Some(line) = advised("ovsdb", "4s..8s") else { return };
    assert!(line.contains("--election-timer=4000 "), "{line}");

    // Both lines as they are printed: one makes a cluster, and the other doubles its timer while it runs.
    let folder = Folder::new();
    let found = record(folder.path(), "--system ovsdb --sim --trials 100 --candidates 8s..9s --stall 500ms");
    let change = found["recommendation"]["configuration"][0]["lines"][1].as_str().expect("a line");
    let script = format!(
        r#"set -e
        echo '{{"name": "kv", "tables": {{"t": {{"columns": {{"c": {{"type": "integer"}}}}}}}}}}' > schema
        {}
        timeout 60 ovsdb-server -vconsole:err --pidfile --remote=punix:$PWD/client kv.db &
        trap "kill $!; wait" EXIT
        ovsdb-client --timeout=50 wait unix:$PWD/client kv connected
        {}
        until ovs-appctl -t ovsdb-server cluster/status kv | grep -x 'Election timer: 8000'; do kill -0 $!; sleep 0.1; done"#,
        line.replace('…', "kv.db schema unix:$PWD/raft"),
        change.replace("DATABASE", "kv")
    );
    let mut shell = Command::new("sh");
    let ended = shell.args(["-c", &script]).current_dir(&folder).env("OVS_RUNDIR", folder.path()).output();
    assert!(ended.as_ref().is_ok_and(|ended| ended.status.success()), "{ended:?}");
}

#[test]
#[ignore = "second tier: another system"]
fn mongodb_runs_with_the_advised_timeout() {
    advised("mongodb", "5s..6s")
        .inspect(|line| assert!(line.contains("electionTimeoutMillis = 5000;"), "{line}"));
}
