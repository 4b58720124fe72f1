//! `rafture tune` as users and scripts run it.

mod real;

use std::fs;
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::command::{Ended, Folder, end, processes_with, rafture, skip, wait_within};

/// Runs `rafture tune` with a store of its own.
fn tune(store: &Path, arguments: &str) -> Ended {
    end(rafture(&format!("tune {arguments} --store")).arg(store))
}

fn json(ended: &Ended) -> Value {
    assert_eq!(ended.out.lines().count(), 1, "one line: {ended}");
    ended.json()
}

#[test]
fn a_recommendation_has_its_results_lines_and_files() {
    let store = Folder::new();
    let ended = tune(
        store.path(),
        "--sim --trials 500 --candidates 20ms..40ms,150ms..300ms,1s..2s --target-outage 500ms --json",
    )
    .with_code(0);
    let found = json(&ended);
    let recommendation = &found["recommendation"];
    assert_eq!(recommendation["election_timeout_ms"], serde_json::json!([150.0, 300.0]));
    assert_eq!(recommendation["heartbeat_ms"], 30.0);
    let candidates = found["candidates"].as_array().expect("candidates");
    for candidate in candidates.iter().chain([recommendation]) {
        for key in ["heartbeat_ms", "outage_p50_ms", "outage_p99_ms", "false_elections_per_hour"] {
            assert!(candidate[key].is_number(), "{key}: {candidate}");
        }
    }
    let of = |index: usize, key: &str| found["candidates"][index][key].as_f64().expect("a number");
    assert!(
        of(0, "outage_p99_ms") < of(1, "outage_p99_ms") && of(1, "outage_p99_ms") < of(2, "outage_p99_ms")
    );
    assert!(of(0, "false_elections_per_hour") > 100.0 * of(1, "false_elections_per_hour"));
    // The default is tried without being asked for.
    assert_eq!((candidates.len(), &found["default"]), (4, &serde_json::json!(3)));
    assert_eq!(candidates[3]["election_timeout_ms"], serde_json::json!([150.0, 300.0]));
    assert_eq!(candidates[3]["heartbeat_ms"], 50.0);
    let help = end(&mut rafture("node --help")).out;
    assert!(help.contains("[default: 150ms..300ms]") && help.contains("[default: 50ms]"), "{help}");
    let lines = recommendation["configuration"].as_array().expect("lines");
    assert!(lines.iter().any(|told| told["lines"][0] == "--election-timeout 150ms..300ms --heartbeat 30ms"));
    assert!(lines.iter().any(|told| told["system"] == "etcd"
        && told["lines"][0] == "--election-timeout 150 --heartbeat-interval 30"));
    let folder = store.join("tunings/latest");
    for file in ["report.html", "tune.json", "summary.md", "trials.csv", "trials.jsonl", "simulated.csv.gz"] {
        assert!(folder.join(file).is_file(), "{file}");
    }
    let page = fs::read_to_string(folder.join("report.html")).expect("a page");
    let text: String =
        page.split('<').filter_map(|part| part.split_once('>')).map(|(_, text)| text).collect();
    assert!(text.contains("--election-timeout 150ms..300ms --heartbeat 30ms"));
}

/// The shortest timeout with one false election per day depends on how long processes stall.
#[test]
fn the_advice_says_what_longer_stalls_change() {
    let store = Folder::new();
    let arguments = "--sim --trials 100 --candidates 210ms..420ms,1s..2s --json";
    let found = json(&tune(store.path(), arguments));
    let recommendation = &found["recommendation"];
    assert_eq!(recommendation["election_timeout_ms"], serde_json::json!([210.0, 420.0]));
    let longer = &recommendation["longer_stalls"];
    assert_eq!((&longer["assumed_ms"], &longer["longer_ms"]), (&20.0.into(), &100.0.into()));
    assert_eq!(longer["timing"]["election_timeout_ms"], serde_json::json!([1000.0, 2000.0]));
    let now = recommendation["false_elections_per_hour"].as_f64().expect("a rate");
    let then = longer["false_elections_per_hour"].as_f64().expect("a rate");
    assert!(then > 100.0 * now, "{now} {then}");
    assert_eq!(recommendation["what_if"][0]["timing"], longer["timing"], "it matters most");
}

#[test]
fn a_default_that_is_no_candidate_can_stay_the_advice_under_worse_inputs() {
    let store = Folder::new();
    let arguments = "--sim --trials 200 --failures kill --sync 1ms --stall 2ms --candidates 1s..2s --json";
    let best = json(&tune(store.path(), arguments))["recommendation"].take();
    let stalls = &best["longer_stalls"]["timing"];
    assert_eq!((&best["heartbeat_ms"], &stalls["heartbeat_ms"]), (&50.0.into(), &50.0.into()));
}

#[test]
fn jitter_and_loss_are_varied_unless_they_are_given() {
    let store = Folder::new();
    let varied = |flags: &str| {
        let arguments = format!("--sim --system etcd --trials 100 --failures kill --rtt 40ms {flags} --json");
        let all = json(&tune(store.path(), &arguments))["recommendation"]["what_if"].to_string();
        ["--jitter", "--loss"].map(|flag| all.contains(flag))
    };
    assert_eq!(["", "--jitter 0ms", "--loss 0"].map(varied), [[true, true], [false, true], [true, false]]);
}

#[test]
fn the_answer_for_one_system_fits_a_screen_and_has_settings_on_both_sides() {
    let store = Folder::new();
    let ended = tune(store.path(), "--sim --system etcd --matrix us-eu --sync 1ms").with_code(0);
    let lines = Vec::from_iter(ended.out.lines().filter(|line| !line.starts_with("report: ")));
    assert!(lines.len() < 30 && lines.iter().all(|line| line.chars().count() <= 100), "{ended}");
    let found: Value = serde_json::from_str(&store.read("tunings/latest/tune.json")).expect("JSON");
    let candidates = found["candidates"].as_array().expect("candidates").iter();
    let marked = candidates.map(|one| format!("{} {}", one["election_timeout_ms"][0], one["below_limit"]));
    let expected = "440.0 true, 670.0 true, 1000.0 true, 1500.0 false, 2300.0 false, 3400.0 false";
    assert_eq!(Vec::from_iter(marked).join(", "), expected);
    assert_eq!((&found["recommendation"]["candidate"], &found["default"]), (&3.into(), &2.into()));
    for file in ["tune.json", "summary.md", "report.html"] {
        assert!(!store.read(&format!("tunings/latest/{file}")).contains("TiKV"), "{file}");
    }
}

#[test]
fn other_systems_are_only_on_the_page_and_in_the_record() {
    let store = Folder::new();
    let ended = tune(store.path(), "--sim --trials 100 --failures kill --candidates 1s..2s").with_code(0);
    let has_others = |file| store.read(&format!("tunings/latest/{file}")).contains("TiKV");
    assert_eq!(["tune.json", "report.html", "summary.md"].map(has_others), [true, true, false]);
    assert!(!ended.out.contains("TiKV"), "{ended}");
}

#[test]
fn a_target_is_met_only_if_the_whole_interval_meets_it() {
    let store = Folder::new();
    let with_target = |ms: f64| {
        let fixed = "--sim --system etcd --sync 1ms --trials 1000 --failures kill --candidates 1s..2s --heartbeat 100ms";
        tune(store.path(), &format!("{fixed} --target-outage {}ms --json", ms.ceil()))
    };
    let setting = json(&with_target(9000.0))["candidates"][0].take();
    let [p99, most] = [&setting["outage_p99_ms"], &setting["outage_p99_interval_ms"][1]]
        .map(|ms| ms.as_f64().expect("a time"));
    assert_eq!([1.1 * p99, most].map(|ms| with_target(ms).code), [1, 0]);
}

#[test]
fn a_rate_near_the_target_gets_more_trials_unless_their_number_is_given() {
    let store = Folder::new();
    let fixed =
        "--sim --sync 1ms --failures kill --candidates 100ms..200ms --stall 100ms --target-false-elections";
    let first = json(&tune(store.path(), &format!("{fixed} 1000/h --json")))["candidates"][0].take();
    let [rate, most] = [&first["false_elections_per_hour"], &first["false_elections_per_hour_interval"][1]]
        .map(|rate| rate.as_f64().expect("a rate"));
    let near = format!("{fixed} {}/h --json", 0.1 * rate + 0.9 * most);
    let hours = |flags: &str| {
        json(&tune(store.path(), &format!("{near} {flags}")))["candidates"][0]["steady"][0]["hours"]
            .as_f64()
            .expect("a time")
    };
    assert!(hours("") > 3.9 * hours("--trials 2000"));
}

#[test]
fn a_log_shows_the_progress() {
    let store = Folder::new();
    let ended =
        tune(store.path(), "--sim --trials 10 --failures kill --candidates 1s..2s --checks 1").with_code(0);
    assert!(ended.err.starts_with("simulation: 0 % after "), "{ended}");
    assert!(ended.err.contains("\nchecks: 0 % after "), "{ended}");
}

#[test]
fn a_partition_has_its_released_name_in_the_record() {
    let store = Folder::new();
    let found =
        json(&tune(store.path(), "--sim --trials 10 --failures partition --candidates 1s..2s --json"));
    assert_eq!(found["candidates"][0]["simulated"]["cut-off"]["trials"], 10);
}

#[test]
fn a_seed_repeats_a_simulation() {
    let store = Folder::new();
    let run = |seed: u64| {
        let arguments = format!(
            "--sim --trials 100 --jitter 2ms --sync 200us --candidates 50ms..100ms --seed {seed} --json"
        );
        json(&tune(store.path(), &arguments))["candidates"].clone()
    };
    let first = run(5);
    assert_eq!(first, run(5));
    assert_ne!(first[0]["steady"], run(6)[0]["steady"]);
}

#[test]
fn slower_disks_make_elections_longer() {
    let store = Folder::new();
    let heartbeat_ms = |sync: &str| {
        let arguments =
            format!("--sim --trials 500 --failures kill --candidates 300ms..600ms --sync {sync} --json");
        let found = json(&tune(store.path(), &arguments));
        let p50 = &found["candidates"][0]["simulated"]["kill"]["heartbeat"]["p50"];
        p50.as_f64().unwrap_or_else(|| panic!("{found}"))
    };
    // The candidate syncs its own vote, then the other nodes sync theirs.
    let (quick, slow) = (heartbeat_ms("1ms"), heartbeat_ms("31ms"));
    assert!((55.0..90.0).contains(&(slow - quick)), "{quick} and {slow}");
}

#[test]
fn pre_vote_jitter_of_syncs_and_the_number_of_trials_reach_the_simulation() {
    let store = Folder::new();
    let simulate = |more: &str| {
        let fixed = "--sim --trials 200 --failures kill,pause --rtt 40ms --sync 1ms --heartbeat 50ms";
        let arguments = format!("{fixed} --candidates 150ms..300ms --target-outage 5s {more} --json");
        json(&tune(store.path(), &arguments))["candidates"][0]["simulated"]["kill"].take()
    };
    let usual = simulate("");
    assert_eq!((&usual["trials"], &simulate("--simulated-trials 100")["trials"]), (&200.into(), &50.into()));
    let later_ms = |more: &str| {
        let [other, usual] = [&simulate(more), &usual].map(|kill| kill["heartbeat"]["p50"].as_f64());
        other.expect("a time") - usual.expect("a time")
    };
    // Without PreVote, an election has one round trip less.
    assert!(later_ms("--pre-vote off") < -20.0);
    assert!(later_ms("--sync-jitter 20ms") > 10.0);
}

#[test]
fn real_nodes_run_on_the_chosen_network() {
    let store = Folder::new();
    let arguments = "--real --network proxy --nodes 3 --candidates 150ms..300ms --heartbeat 50ms --failures kill --trials 1";
    // Proxies cannot delay packets.
    let ended = tune(store.path(), &format!("{arguments} --rtt 5ms"));
    assert!(ended.code == 4 && ended.err.contains("needs network namespaces"), "{ended}");
}

#[test]
fn an_unmet_target_comes_with_the_nearest_setting() {
    let store = Folder::new();
    // Without `--sync`, each command measures the disk, and its figures differ.
    let arguments =
        "--sim --trials 500 --sync 1ms --candidates 150ms..300ms,400ms..800ms --target-outage 50ms";
    let ended = tune(store.path(), arguments);
    assert_eq!(ended.code, 1);
    let text = Vec::from_iter(ended.out.split_whitespace()).join(" ");
    assert!(text.contains("no setting has a p99 outage below 50"), "{ended}");
    assert!(
        // The default has the same timeout and another heartbeat. Either can be nearer.
        text.contains("the nearest is election timeout 150–300 ms, heartbeat "),
        "{ended}"
    );
    assert!(ended.out.contains("report.html"), "the report is written: {ended}");
    let (_, hint) = text.split_once("(hint: leave out --candidates, or ").expect("a hint");
    let flag = hint.split(')').next().expect("a flag");
    let ended = tune(store.path(), &arguments.replace("--target-outage 50ms", flag));
    assert_eq!(ended.code, 0, "the hint helps: {ended}");
    // The simulation already shows it, so no real processes are started. With them, `--sync` would need FUSE.
    let arguments =
        "--failures kill --simulated-trials 100 --stalls 0 --candidates 150ms..300ms --target-outage 50ms";
    tune(store.path(), arguments).with_code(1);
    let record = store.read("tunings/latest/tune.json");
    let record: Value = serde_json::from_str(&record).expect("JSON");
    assert_eq!(record["candidates"][0]["real"], serde_json::json!({}));
}

#[test]
fn wrong_arguments_give_one_line_with_a_hint() {
    let store = Folder::new();
    let matrix = store.write("matrix.txt", "0 1 2\n1 0\n2 1 0\n");
    let matrix = matrix.display().to_string();
    let cases = [
        (
            "--candidates 150ms..300ms --heartbeat 150ms".to_owned(),
            "not shorter than the election timeout of 150ms..300ms",
        ),
        ("--candidates 150ms..150ms".into(), "the range `150ms..150ms` is empty"),
        ("--candidates 300ms..150ms".into(), "goes from high to low"),
        (format!("--matrix {matrix}"), ":2: the matrix is not square: this row has 2 of 3 columns"),
        ("--matrix nowhere.txt".into(), "us-eu-5"),
        ("--nodes 2".into(), "a cluster of 2 nodes is not possible here"),
        ("--matrix us-eu --nodes 5".into(), "the network has 3 nodes"),
        ("--target-false-elections 1".into(), "1/day"),
        ("--loss 100%".into(), "at most 90%"),
        ("--system etcd --candidates 60s..120s".into(), "etcd"),
        ("--hosts localhost:1,localhost:2".into(), "one for each node, at least 3"),
        ("--trials 0".into(), "--trials must be between 1 and 1000000"),
        ("--real --steady 0s".into(), "needs time without failures"),
        ("--sync 2s".into(), "--sync must be at most 1s"),
        ("--sync-jitter 2s".into(), "--sync-jitter must be at most 1s"),
        ("--simulated-trials 5".into(), "--simulated-trials must be between 100 and"),
        ("--network wifi".into(), "unknown network `wifi`"),
        ("--system etcd --option fsync=maybe".into(), "the option `fsync` of `etcd` cannot be `maybe`"),
    ];
    for (arguments, text) in cases {
        let ended = tune(store.path(), &arguments);
        assert_eq!(ended.code, 254, "{arguments}: {ended}");
        assert!(ended.err.contains(text) && ended.err.contains("hint"), "{arguments}: {ended}");
    }
    assert!(!store.join("tunings").exists(), "nothing was started");
}

/// Compares both distributions with the Kolmogorov–Smirnov test (1 %). The real one may be up to 30 ms late, because the machine may be busy.
#[test]
#[ignore = "second tier: a long search"]
fn real_elections_are_as_simulated_ones() {
    const TRIALS: usize = 40;
    let store = Folder::new();
    let arguments = format!(
        "--candidates 300ms..600ms --heartbeat 60ms --rtt 4ms --failures kill,pause --trials {} --steady 0s --restarts 0 --seed 11 --json",
        TRIALS / 2
    );
    println!("seed 11");
    let ended = tune(store.path(), &arguments);
    // Only network namespaces can delay packets.
    let last = ended.err.lines().last().unwrap_or_default();
    if ended.code == 4 && last.contains("needs network namespaces") {
        return skip(last);
    }
    assert_eq!(ended.code, 0, "{ended}");
    let folder = store.join("tunings/latest");
    let real = fs::read_to_string(folder.join("trials.jsonl")).expect("trials");
    let real = real.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    // The second setting is the default.
    let real = real.filter(|trial| trial["setting"] == 0);
    let mut real: Vec<f64> = real.map(|trial| trial["heartbeat_ms"].as_f64().expect("a leader")).collect();
    real.sort_by(f64::total_cmp);
    assert!(real.len() >= TRIALS * 9 / 10, "{}", real.len());
    let text = fs::File::open(folder.join("simulated.csv.gz")).expect("simulated trials");
    let mut simulated = String::new();
    std::io::Read::read_to_string(&mut flate2::read::GzDecoder::new(text), &mut simulated).expect("text");
    let header = simulated.lines().next().expect("a header");
    let column = header.split(',').position(|name| name == "new_leader_heard_ms").expect("a column");
    let mut simulated: Vec<f64> = (simulated.lines().filter(|line| line.starts_with("0,")))
        .map(|line| line.split(',').nth(column).expect("a field").parse().expect("a leader"))
        .collect();
    simulated.sort_by(f64::total_cmp);
    let share =
        |sorted: &[f64], ms: f64| sorted.partition_point(|&other| other <= ms) as f64 / sorted.len() as f64;
    let allowed = 1.63 / (real.len() as f64).sqrt();
    for &ms in &real {
        let (measured, earlier, later) =
            (share(&real, ms), share(&simulated, ms - 30.0), share(&simulated, ms + 5.0));
        assert!(
            earlier - allowed <= measured && measured <= later + allowed,
            "{ms}: {earlier} {measured} {later}; {real:?}"
        );
    }
}

/// The nodes of a killed command die with it, and its files are removed by the next one.
#[test]
fn a_killed_command_leaves_nothing_behind() {
    let store = Folder::new();
    let mut command = rafture("tune --real --candidates 150ms..300ms --trials 1000 --store");
    let mut child =
        command.arg(store.path()).stderr(Stdio::null()).stdout(Stdio::null()).spawn().expect("a start");
    let nodes = || processes_with(store.path()).filter(|line| line.contains("\0node\0")).count();
    let deadline = Instant::now() + Duration::from_secs(60);
    while nodes() < 5 {
        if let Some(status) = child.try_wait().expect("a child") {
            return skip(&format!("no cluster comes up here: `rafture tune` ended with {status}"));
        }
        assert!(Instant::now() < deadline, "five nodes come up");
        std::thread::sleep(Duration::from_millis(20));
    }
    child.kill().expect("a kill");
    child.wait().expect("an exit status");
    wait_within(Duration::from_secs(10), "the end of the nodes", || (nodes() == 0).then_some(()));
    // A few seconds cannot prove that false elections are as rare as once a day.
    let arguments = "--real --candidates 150ms..300ms --heartbeat 50ms --nodes 3 --trials 1 --failures kill --steady 200ms";
    let ended = tune(store.path(), &format!("{arguments} --json")).with_code(1);
    assert!(ended.out.contains("(hint: leave out --real"), "{ended}");
    let left = fs::read_dir(store.join("tunings")).expect("tunings").flatten();
    let names: Vec<String> = left.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect();
    assert_eq!(names.len(), 2, "the finished one and `latest`: {names:?}");
}
