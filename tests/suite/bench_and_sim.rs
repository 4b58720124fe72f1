//! `rafture bench`, `rafture sim` and `rafture defects`: their output, exit codes and files.

use std::fs;
use std::process::Stdio;

use serde_json::Value;

use crate::command::{Ended, Folder, end, processes_with, rafture, wait_for};
use crate::node::Running;

#[test]
fn two_clusters_are_measured_in_turns_and_leave_no_files() {
    let folder = Folder::new();
    let arguments = "bench --system rafture,rafture --f mixed --concurrency 4 --keys 50 --time-limit 1s --rounds 2 --json";
    let ended = end(rafture(arguments).arg("--folder").arg(folder.path())).with_code(0);
    let measured = ended.json();
    for name in ["rafture", "rafture-2"] {
        let figures = &measured[name];
        assert!(figures["ok"].as_u64().is_some_and(|ok| ok > 10), "{name}: {measured}");
        assert_eq!(figures["errors"], 0, "{name}: {measured}");
        assert_eq!(figures["throughputs"].as_array().map(Vec::len), Some(2), "{name}: {measured}");
        let quantile = |name: &str| figures[name].as_f64().expect("a number");
        assert!(0.0 < quantile("p50_ms") && quantile("p50_ms") <= quantile("p99_ms"), "{name}: {measured}");
    }
    assert!(measured["ratio"]["rafture-2"].as_f64().is_some_and(|ratio| ratio > 0.0), "{measured}");
    assert_eq!(std::fs::read_dir(folder.path()).expect("a folder").count(), 0, "files were left behind");
}

#[test]
fn an_open_loop_keeps_to_its_rate() {
    let folder = Folder::new();
    let arguments = "bench --rate 100 --concurrency 8 --keys 50 --time-limit 2s --rounds 1 --json";
    let ended = end(rafture(arguments).arg("--folder").arg(folder.path())).with_code(0);
    let ok = ended.json()["rafture"]["ok"].as_u64().expect("a number");
    // 200 operations at random times: six standard deviations are 85.
    assert!((115..=285).contains(&ok), "{ok} operations in two seconds");
}

#[test]
fn the_nodes_of_a_benchmark_get_its_timing_and_its_seed() {
    let folder = Folder::new();
    let place = folder.path().canonicalize().expect("a path").display().to_string();
    let flags = |seed: u64| {
        let mut bench = rafture(&format!(
            "bench --nodes 1 --time-limit 1m --election-timeout 200ms..400ms --heartbeat 20ms --seed {seed}"
        ));
        let own = format!("{place}/{seed}");
        fs::create_dir(&own).expect("a folder");
        let _bench = Running(bench.args(["--folder", &own]).stderr(Stdio::null()).spawn().expect("a start"));
        let line = wait_for("a node", || processes_with(own.as_ref()).find(|line| line.contains("\0node\0")));
        ["--election-timeout", "--heartbeat", "--seed"]
            .map(|flag| line.split('\0').skip_while(|word| *word != flag).nth(1).expect(flag).to_owned())
    };
    let [[timeout, heartbeat, seed], [.., other_seed]] = [1, 2].map(flags);
    let range: rafture::duration::Range = timeout.parse().expect("a range");
    let heartbeat: rafture::duration::Span = heartbeat.parse().expect("a duration");
    assert_eq!([range.low, range.high, heartbeat.0].map(|time| time.as_millis()), [200, 400, 20]);
    assert_ne!(seed, other_seed);
}

#[test]
fn bad_arguments_are_refused_in_one_line() {
    for (arguments, hint) in [
        ("bench --concurrency 0", "hint: --concurrency 32"),
        ("bench --rate 0", "hint: --rate 1000"),
        ("bench --system mongo", "unknown system `mongo`"),
        ("bench --folder /proc/nowhere", "cannot read `/proc/nowhere`"),
        ("bench --rounds 0", "`--rounds` must be 1 to 1000"),
        ("bench --heartbeat 5s", "must be shorter than the election timeout"),
        ("sim --faults meteor", "`meteor`"),
        ("sim --seeds 0", "hint: --seeds 100"),
        ("sim --without persistent-state", "election-safety, term, vote"),
        ("sim --scenario atlantis", "atlantis"),
        ("sim --nodes 0", "hint"),
    ] {
        end(&mut rafture(arguments)).assert_refused(&[hint]);
    }
}

#[test]
fn without_an_adaptor_the_built_in_node_is_simulated() {
    let folder = Folder::new();
    folder.end("sim --seeds 2").assert_says(0, "no new finding in 2 runs");
    let finding = |flags: &str| {
        let ended =
            folder.end(&format!("sim {flags} --defect mem-log --seeds 50 --jobs 1 --json")).with_code(1);
        let first: Value = serde_json::from_str(ended.out.lines().next().expect("a finding")).expect("JSON");
        ["sentence", "command"].map(|key| first[key].as_str().expect(key).to_owned())
    };
    let [sentence, command] = finding("");
    folder.end(command.strip_prefix("rafture ").expect("a command")).assert_says(1, &sentence);
    assert_eq!(finding("--adaptor rafture"), [sentence, command]);
}

#[test]
fn scenarios_are_listed_and_run_as_json() {
    let sim = |name: &str| end(&mut rafture(&format!("sim --json --scenario {name}"))).json();
    let listed = &sim("list")["scenarios"][0];
    assert!(listed["source"].is_string() && listed["summary"].is_string(), "{listed}");
    let played = &sim(listed["scenario"].as_str().expect("a name"))["scenarios"][0];
    assert!(played["verdict"] == "valid" && played["warnings"].is_array(), "{played}");
}

fn json_lines(ended: &Ended) -> Vec<Value> {
    assert_eq!(ended.code, 0, "{ended}");
    ended.out.lines().map(|line| serde_json::from_str(line).expect(line)).collect()
}

#[test]
fn planted_bugs_and_legal_changes_are_listed() {
    let listed = json_lines(&end(&mut rafture("defects --json")));
    let benign = listed.iter().filter(|defect| defect["benign"] == true).count();
    assert_eq!((listed.len() - benign, benign), (66, 8));
    for key in ["id", "change", "symptom", "faults", "source", "tier", "file"] {
        assert!(listed.iter().all(|defect| !defect[key].is_null()), "{key}");
    }
}

#[test]
fn a_finding_has_the_name_of_its_rule_and_keeps_its_signature() {
    let folder = Folder::new();
    let search = "sim --defect nondet-apply --option self-checks=false --seeds 2 --jobs 1";
    let sim = |flags: &str| folder.end(&format!("{search} {flags}"));
    let found = sim("").out;
    assert!(found.contains("\nstate/hash") && found.contains("rule state-machine-safety: "), "{found}");
    for name in ["state-machine-safety", "state"] {
        assert_eq!(sim(&format!("--without {name}")).code, 0, "{name}");
    }
}
