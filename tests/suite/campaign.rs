//! Campaigns as a CI job uses them: started, interrupted, continued, divided and merged.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use serde_json::Value;

use crate::command::{Folder, end, processes_with, wait_within};

/// Short runs without faults, and a canary that one kill finds.
const CALM: &str = "[run]\nfaults = \"none\"\ntime-limit = \"1s\"\nrecovery-time = \"100ms\"\nrate = 300\nnodes = 3\n\
                    [canary]\ndefect = \"mem-log\"\nfaults = \"kill@all\"\ntime-limit = \"4s\"\ninterval = \"500ms\"\n";

/// So many runs that the campaign is not complete after ten interruptions.
const RUNS: usize = 20;

/// A folder with this campaign file as `night.toml`. Its store is `runs`.
fn campaign(file: &str) -> Folder {
    Folder::with(&[("night.toml", file)])
}

/// Makes a night, which must end with this code. Returns its JSON.
#[track_caller]
fn night(campaign: &Folder, flags: &str, code: i32) -> Value {
    let mut command = campaign.command(&format!("campaign night.toml --json {flags} --store"));
    end(command.arg(campaign.join("runs"))).with_code(code).json()
}

/// Runs in a store, by the cell they are for.
fn cells(store: &Path, name: &str) -> BTreeMap<String, Vec<PathBuf>> {
    let mut cells: BTreeMap<String, Vec<PathBuf>> = BTreeMap::new();
    for entry in fs::read_dir(store.join(name)).expect("a folder").flatten() {
        if entry.file_type().expect("a type").is_symlink() {
            continue;
        }
        let Ok(plan) = fs::read(entry.path().join("plan.json")) else { continue };
        let plan: Value = serde_json::from_slice(&plan).expect("a plan");
        let cell = plan["labels"]["cell"].as_str().expect("a label").to_owned();
        cells.entry(cell).or_default().push(entry.path());
    }
    cells
}

#[test]
#[ignore = "second tier: a long run"]
fn a_killed_campaign_continues_without_losing_or_repeating_runs() {
    let campaign = campaign(&format!("name = \"night\"\n[matrix]\nseeds = {RUNS}\n{CALM}"));
    for kill in 0..10_u64 {
        let mut command = campaign.command("campaign night.toml --jobs 2 --store");
        command.arg(campaign.join("runs"));
        let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("a campaign");
        // Kill at many different times. The golden ratio spreads them evenly.
        let share = (kill as f64 * 0.618_034).fract();
        std::thread::sleep(Duration::from_millis(300 + (share * 3000.0) as u64));
        child.kill().and_then(|()| child.wait()).expect("it dies");
    }
    let results = night(&campaign, "--jobs 2", 0);
    assert_eq!(results["night"]["entries"].as_array().map(Vec::len), Some(RUNS), "{results}");
    let cells = cells(&campaign.join("runs"), "night");
    assert_eq!(cells.len(), RUNS, "the canary's runs are gone as well: {cells:?}");
    for (cell, runs) in &cells {
        assert_eq!(runs.len(), 1, "cell {cell} was run more than once: {runs:?}");
        assert!(runs[0].join("results.json").exists(), "cell {cell} is not complete");
    }
    let nights = fs::read_dir(campaign.join("runs").join("night/nights")).expect("nights").count();
    assert_eq!(nights, 1, "it is still the same night");
    let are_gone = || processes_with(campaign.path()).next().is_none().then_some(());
    wait_within(Duration::from_secs(5), "the end of all processes", are_gone);
}

#[test]
#[ignore = "second tier: a long run"]
fn failed_runs_keep_all_files_and_are_in_every_summary() {
    let file = "name = \"night\"\n[matrix]\nseeds = [3, 4]\nworkload = [\"register\", \"cas-register\"]\n\
                [run]\ndefect = \"mem-log\"\nfaults = \"kill@all\"\ninterval = \"500ms\"\ntime-limit = \"4s\"\nnodes = 3\n\
                [canary]\ndefect = \"mem-log\"\nfaults = \"kill@all\"\ntime-limit = \"4s\"\ninterval = \"500ms\"\n";
    let campaign = campaign(file);
    let results = night(&campaign, "--label commit=4f2a9c1", 1);
    let folder = PathBuf::from(results["folder"].as_str().expect("a folder"));
    let entries = results["night"]["entries"].as_array().expect("entries");
    assert_eq!(entries.len(), 4);
    let failed: Vec<&Value> = entries.iter().filter(|entry| entry["verdict"] == "invalid").collect();
    assert!(!failed.is_empty(), "{results}");
    for entry in &failed {
        let run = campaign.join("runs").join(entry["run"].as_str().expect("a run"));
        assert!(run.join("nodes/n1/stderr.log").exists(), "failed runs keep all files");
        let stored: Value =
            serde_json::from_slice(&fs::read(run.join("results.json")).expect("results")).expect("json");
        assert_eq!(stored["labels"]["commit"], "4f2a9c1");
        let has_run = |failure: &Value| failure["cells"].as_array().expect("cells").contains(&entry["cell"]);
        assert!(results["failures"].as_array().expect("failures").iter().any(has_run), "{entry}");
    }
    let summary = fs::read_to_string(folder.join("summary.md")).expect("a summary");
    assert!(summary.starts_with("## night, ") && summary.contains("### What failed"), "{summary}");
    assert!(summary.contains("rafture run ") && summary.contains("--seed 3"), "{summary}");
    let junit = fs::read_to_string(folder.join("junit.xml")).expect("a file");
    assert!(
        junit.contains("<failure")
            && junit.contains("register · run 1")
            && !junit.contains("name=\"register · seed"),
        "{junit}"
    );

    // The next night knows which failures are not new.
    let next = night(&campaign, "--night next", 1);
    let before = &next["night"]["before"];
    assert_eq!(before["night"], results["night"]["night"], "{next}");
    let is_known = |failure: &Value| failure["status"] == "seen";
    assert!(next["failures"].as_array().expect("failures").iter().any(is_known), "{next}");
    let summary =
        fs::read_to_string(campaign.join("runs").join("night/nights/next/summary.md")).expect("a summary");
    assert!(summary.contains("| known |") || summary.contains("may still be there"), "{summary}");
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn the_usual_canary_is_found_without_self_checks_if_the_night_has_none() {
    let campaign = campaign(
        "name = 'night'\n[run]\nfaults = 'none'\ntime-limit = '1s'\nrecovery-time = '100ms'\nrate = 100\nnodes = 1\n\
         [canary]\ntime-limit = '8s'\nnodes = 3\n",
    );
    let results = night(&campaign, "", 0);
    let canary = &results["night"]["canaries"][0];
    let says = |key: &str, text: &str| canary[key].as_str().expect(key).contains(text);
    assert!(says("command", "--self-checks off") && !says("sentence", "self-check"), "{canary}");
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_campaign_that_does_not_find_its_canary_is_vacuous() {
    let campaign = campaign(
        "name = \"night\"\n[run]\nfaults = \"none\"\ntime-limit = \"1s\"\nrecovery-time = \"100ms\"\nrate = 300\nnodes = 3\n\
         [canary]\ndefect = \"no-fsync-log\"\nfaults = \"none\"\ntime-limit = \"1s\"\ntries = 1\n",
    );
    let results = night(&campaign, "", 3);
    assert_eq!(results["night"]["entries"][0]["verdict"], "valid", "{results}");
    assert_eq!(results["night"]["canaries"][0]["is_found"], false, "{results}");
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn several_runs_are_made_at_the_same_time() {
    let run = CALM.replacen("1s", "3s", 1);
    let campaign = campaign(&format!("name = \"night\"\n[matrix]\nseeds = 2\n{run}"));
    night(&campaign, "--jobs 2", 0);
    let span = |run: &Path| {
        let results = fs::read(run.join("results.json")).expect("results");
        let results: Value = serde_json::from_slice(&results).expect("JSON");
        let number = |name: &str| results[name].as_f64().expect("a number");
        let start_s = number("clock_start_ns") / 1e9;
        start_s..start_s + number("time_limit_s")
    };
    let spans: Vec<_> = cells(&campaign.join("runs"), "night").values().map(|runs| span(&runs[0])).collect();
    let [one, other] = &spans[..] else { panic!("two runs, not {spans:?}") };
    assert!(one.start < other.end && other.start < one.end, "one after the other: {spans:?}");
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn shards_are_merged_into_one_night() {
    let campaign = campaign(&format!("name = \"night\"\n[matrix]\nseeds = 3\n{CALM}"));
    for shard in [1, 2] {
        campaign
            .end(&format!("campaign night.toml --store shard{shard} --night tonight --shard {shard}/2"))
            .with_code(0);
    }
    let merge = || campaign.end("campaign merge shard1 shard2 --store runs");
    let merged = merge().with_code(0);
    assert!(merged.out.contains("3 of 3 runs: 3 valid"), "{merged}");
    let cells = cells(&campaign.join("runs"), "night");
    assert_eq!(cells.values().map(Vec::len).collect::<Vec<usize>>(), [1, 1, 1], "{cells:?}");
    let part = campaign.join("runs").join("night/.merging-999999999-half");
    fs::create_dir_all(&part).expect("a folder");
    let again = merge();
    assert!(!part.exists(), "the rest of a killed merge is deleted");
    assert!(again.out.starts_with("0 runs copied, 3 were there already"), "{again}");

    // The canary of one shard does not answer for another.
    let (answer, aside) =
        (campaign.join("shard2/night/nights/tonight/canaries.json"), campaign.join("aside"));
    fs::rename(&answer, &aside).expect("a file");
    let lacking = campaign.end("campaign merge shard1 shard2 --store lacking");
    assert!(lacking.code == 3 && lacking.says("lack it: 2/2"), "{}", lacking.out);
    fs::rename(&aside, &answer).expect("a file");
    campaign.end("campaign merge shard2 --store lacking").with_code(0);
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_campaign_stops_after_too_many_failures() {
    let wrong = "name = \"night\"\nstop-after = 1\njobs = 1\n[matrix]\nseeds = [3, 4, 5, 6]\n\
         [run]\nnodes = 3\nfaults = \"none\"\ntime-limit = \"1s\"\nsystem = \"rafture\"\nupgrade-to = \"/bin/false\"\n";
    // A wrong combination is refused before the first run.
    campaign(wrong).end("campaign night.toml").with_code(254);
    let file = "name = \"night\"\nstop-after = 1\njobs = 1\n[matrix]\nseeds = [3, 4, 5, 6, 7, 8]\n\
         [run]\ndefect = \"mem-log\"\nfaults = \"kill@all\"\ninterval = \"500ms\"\ntime-limit = \"4s\"\nnodes = 3\n\
         [canary]\ndefect = \"mem-log\"\nfaults = \"kill@all\"\ntime-limit = \"4s\"\ninterval = \"500ms\"\n";
    let campaign = campaign(file);
    let results = night(&campaign, "", 1);
    let entries = results["night"]["entries"].as_array().expect("entries");
    assert!(entries.len() < 6, "{results}");
    assert!(
        results["night"]["stopped"].as_str().is_some_and(|why| why.contains("the limit is 1")),
        "{results}"
    );
}

#[test]
fn each_combination_gets_a_run_before_any_gets_its_second() {
    let file = "name = \"night\"\njobs = 1\n[matrix]\nadaptor = [\"rafture\"]\nnodes = [3, 5]\nseeds = 2\n[run]\nseeds = 5\n";
    let ended = campaign(file).end("campaign night.toml --json");
    let place = |title: &str| ended.err.find(title).unwrap_or_else(|| panic!("{title}: {ended}"));
    assert!(["3 · run 1", "5 · run 1", "3 · run 2", "5 · run 2"].map(place).is_sorted(), "{ended}");
}

/// One short run of one node.
const BRIEF: &str =
    "[run]\nfaults = 'none'\ntime-limit = '1s'\nrecovery-time = '100ms'\nrate = 100\nnodes = 1\n";

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_night_whose_canary_is_turned_off_is_valid_and_says_so() {
    let campaign = campaign(&format!("name = 'night'\ncanary = false\n{BRIEF}"));
    let known = campaign.write("known.txt", "history/lost-update # long ago");
    let results = night(&campaign, &format!("--known {}", known.display()), 0);
    assert_eq!(results["night"]["canaries"], Value::Array(Vec::new()));
    assert_eq!(results["unmatched"][0]["signature"], "history/lost-update", "{results}");
    let page = Path::new(results["folder"].as_str().expect("a folder")).join("night.html");
    let page = fs::read_to_string(page).expect("a page");
    let first_screen = page.split_once("What to do now").expect("an overview").0;
    assert!(first_screen.contains("turns it off") && first_screen.contains("history/lost-update"));
    self::campaign("name = 'night'\ncanary = true").end("campaign night.toml").with_code(254);
}

#[test]
fn accept_warns_of_a_name_that_cannot_exist_and_adds_the_line() {
    let folder = Folder::new();
    folder.write("mine.toml", "[faults.seal]");
    for (line, right) in [
        ("history/lost-write --with powerloss", Some("`power-loss`")),
        ("history/lost-writes", Some("`history/lost-write`")),
        ("history/lost-write --with power-loss --with seal", None),
    ] {
        let ended = folder.end(&format!("campaign accept {line} --reason later"));
        assert!(ended.code == 0 && ended.out.contains("added"), "{ended}");
        assert!(right.map_or(ended.err.is_empty(), |right| ended.err.contains(right)), "{line}: {ended}");
    }
}
