//! `rafture bench`, `rafture sim` and `rafture defects`: their output, exit codes and files.

use std::fs;
use std::process::Stdio;

use serde_json::Value;

use crate::command::{Ended, Folder, end, processes_with, rafture, wait_for};
use crate::node::Running;

#[test]
fn two_clusters_are_measured_in_turns_and_leave_no_files() {
    let folder = Folder::new();
    let arguments =
        "bench --system rafture,rafture --f mixed --concurrency 4 --keys 50 --duration 1s --rounds 2 --json";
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
    let arguments = "bench --rate 100 --concurrency 8 --keys 50 --duration 2s --rounds 1 --json";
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
            "bench --nodes 1 --duration 1m --election-timeout 200ms..400ms --heartbeat 20ms --seed {seed}"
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
fn a_simulation_has_as_many_threads_as_it_is_told() {
    let mut sim = rafture("sim --seeds 100000 --time-limit 10m --jobs 7");
    let sim = Running(sim.stdout(Stdio::null()).spawn().expect("a start"));
    let threads = || fs::read_dir(format!("/proc/{}/task", sim.0.id())).expect("threads").count();
    // The main thread waits for the others.
    wait_for("seven threads", || (threads() == 8).then_some(()));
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
        ("sim --heartbeat 5s", "must be shorter than the election timeout"),
        ("sim --faults meteor", "unknown fault `meteor`"),
        ("sim --faults hold", "`rafture sim --adaptor rafture --faults hold`"),
        ("sim --adaptor rafture --without persistent-state", "election-safety, term, vote"),
        ("sim --scenario atlantis", "atlantis"),
        ("sim --nodes 0", "hint"),
        ("sim --seed 1 --vary 400/kill@n9/1", "`kill@n9` is not possible"),
        ("sim --seed 1 --vary 400/cpu/1", "`cpu` cannot be simulated"),
        ("defects measure meteor", "unknown defect `meteor`"),
    ] {
        end(&mut rafture(arguments)).assert_refused(&[hint]);
    }
}

#[test]
fn the_simulation_is_valid_without_a_planted_bug_and_invalid_with_one() {
    let ended = end(&mut rafture("sim --seeds 4 --time-limit 10s --json"));
    let result = ended.json();
    assert_eq!(
        (ended.code, &result["verdict"], &result["seeds"]),
        (0, &"valid".into(), &4.into()),
        "{result}"
    );
    assert!(result["acknowledged"].as_u64().is_some_and(|count| count > 100), "{result}");

    let ended = end(&mut rafture("sim --seeds 4 --time-limit 20s --defect mem-vote --json"));
    let result = ended.json();
    assert_eq!((ended.code, &result["verdict"]), (1, &"invalid".into()), "{result}");
    let text = |name: &str| result[name].as_str().unwrap_or_default().to_owned();
    assert!(!text("finding").is_empty() && text("command").contains("--defect mem-vote"), "{result}");
    assert!(result["trace"].as_array().is_some_and(|lines| !lines.is_empty()), "{result}");
    // The printed command repeats the failure.
    let command = text("command");
    let again = end(&mut rafture(command.strip_prefix("rafture ").expect("a command")));
    assert_eq!(again.code, 1, "{command}: {again}");
    assert!(again.out.contains(&text("finding")), "{command}: {again}");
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
fn a_measured_bug_has_a_command_that_repeats_it() {
    let folder = Folder::new();
    let mut measure = rafture("defects measure single-change --sim --seeds 1 --json --store");
    let row = json_lines(&end(measure.arg(folder.path()))).remove(0);
    assert!(row["found"] == 1 && row["seeds"] == 1 && row["median_s"].is_f64(), "{row}");
    assert!(row["oracle"] == "steps" && row["schedule"][0].is_string(), "{row}");
    let command = row["command"].as_str().and_then(|command| command.strip_prefix("rafture "));
    let again = end(&mut rafture(command.expect("a command")));
    assert!(
        again.code == 1 && again.err.contains(row["finding"].as_str().expect("a text")),
        "{row}: {again}"
    );
}

#[test]
fn a_measurement_continues_where_it_stopped() {
    let folder = Folder::new();
    let searches = |flags: &str| {
        let command = format!("defects measure read-any correct --store . --output page.md {flags}");
        let ended = folder.end(&command).with_code(0);
        ended.err.lines().count()
    };
    assert_eq!(searches("--seeds 1 --budget 500ms"), 2);
    // A full disk has cut the last line off.
    let file = folder.join("defects.jsonl");
    let text = std::fs::read(&file).expect("results");
    std::fs::write(&file, &text[..text.len() - 9]).expect("a file");
    assert_eq!(searches("--seeds 2 --budget 500ms"), 3);
    assert_eq!(searches("--seeds 2 --budget 500ms"), 0);
    assert_eq!(searches("--seeds 1 --budget 600ms"), 2, "another budget is another search");
    let page = std::fs::read_to_string(folder.join("page.md")).expect("a page");
    assert!(
        page.contains("| `read-any` | 1 | 2 of 2 |") && page.contains("| `correct` | 0 | 0 of 2 |"),
        "{page}"
    );
}

#[test]
fn a_scenario_fails_only_with_its_planted_bug() {
    assert_eq!(end(&mut rafture("sim --scenario async-aba")).code, 0);
    assert_eq!(end(&mut rafture("sim --scenario async-aba --defect async-aba")).code, 1);
}

#[test]
fn scenarios_are_listed_and_run_as_json_with_and_without_an_adaptor() {
    for (flags, own_key) in [("", "bytes"), (" --adaptor rafture", "warnings")] {
        let sim = |name: &str| end(&mut rafture(&format!("sim --json --scenario {name}{flags}"))).json();
        let listed = &sim("list")["scenarios"][0];
        assert!(listed["source"].is_string() && listed["summary"].is_string(), "{listed}");
        let played = &sim(listed["scenario"].as_str().expect("a name"))["scenarios"][0];
        assert!(played["verdict"] == "valid" && !played[own_key].is_null(), "{played}");
    }
}

#[test]
fn a_finding_has_the_name_of_its_rule_and_keeps_its_signature() {
    let folder = Folder::new();
    let search = "sim --adaptor rafture --defect nondet-apply --option self-checks=false --seeds 2 --jobs 1";
    let sim = |flags: &str| folder.end(&format!("{search} {flags}"));
    let found = sim("--plain").out;
    assert!(found.contains("\nstate/hash") && found.contains("rule state-machine-safety: "), "{found}");
    for name in ["state-machine-safety", "state"] {
        assert_eq!(sim(&format!("--without {name}")).code, 0, "{name}");
    }
}
