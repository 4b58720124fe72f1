//! The names of the first release keep their meaning: Rust items of this crate, `defects --measure`, and `[retention]` in a campaign.

#![expect(deprecated, reason = "these names are what is tested")]

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clap::{Args, Command, FromArgMatches};
use rafture::error::Error;
use rafture::run::{Plan, RunArguments, judge};
use rafture_checker::history::parse_jsonl;
use rafture_checker::{ModelKind, Verdict, trace};
use serde_json::json;
use tokio::sync::watch;

use crate::command::{Folder, at_once, end, rafture};

const HISTORY: &str = r#"{"index":0,"time":1,"process":0,"type":"invoke","f":"read","value":null}
{"index":1,"time":2,"process":0,"type":"ok","f":"read","value":null}
"#;

/// The arguments of a subcommand, as a program gets them that embeds it. `DIR` stands for `folder`.
fn parsed<A: Args + FromArgMatches>(line: &str, folder: &Path) -> A {
    let words = line.split(' ').map(|word| word.replace("DIR", folder.to_str().expect("a path")));
    let matches = A::augment_args(Command::new("test")).try_get_matches_from(words).expect(line);
    A::from_arg_matches(&matches).expect(line)
}

#[track_caller]
fn assert_refused<T: std::fmt::Debug>(result: Result<T, Error>, reason: &str) {
    let error = result.expect_err(reason);
    assert!(error.to_string().contains(reason) && error.exit_code() == 254, "{error}");
}

#[test]
fn subcommands_can_be_called() {
    use rafture::{bench, campaign, check, defects, history, lists, node, report, serve, shrink, sim};
    let folder = Folder::new();
    let folder = folder.path();
    fs::write(folder.join("history.jsonl"), HISTORY).expect("a file");
    let stopped = || Ok(watch::channel(true).1);

    let arguments: check::CheckArguments = parsed("check DIR/history.jsonl", folder);
    assert_eq!(check::check(&arguments).expect("a verdict"), Verdict::Valid);
    // The caller's channel stops the measurement before its first run.
    let arguments = parsed("defects --measure --only read-local --store DIR/runs", folder);
    assert_eq!(defects::defects(&arguments, stopped).expect("a verdict"), Verdict::Valid);
    assert!(!folder.join("runs").exists());
    assert_refused(bench::bench(&parsed("bench --system meteor", folder)), "meteor");
    assert_refused(campaign::campaign(&parsed("campaign DIR/none", folder), stopped), "cannot read");
    assert_refused(history::history(&parsed("history show DIR/none", folder)), "cannot read");
    assert_refused(report::report(&parsed("report DIR/none", folder)), "not a stored run");
    assert_refused(shrink::shrink(&parsed("shrink DIR/none", folder), stopped), "not a stored run");
    assert_refused(sim::sim(&parsed("sim --faults meteor", folder)), "meteor");
    // These have no result without side effects. Their types must fit.
    #[expect(clippy::type_complexity, reason = "the old signature is what is tested")]
    let _: (fn(), fn(node::NodeArguments) -> Result<(), Error>) = (lists::systems, node::node);
    let _: fn(serve::ServeArguments) -> Result<Verdict, Error> = serve::serve;
    let _: campaign::MergeArguments = parsed("merge one --store other", folder);
    assert_eq!((Error::input("typo").exit_code(), Error::harness("no node").exit_code()), (254, 4));
}

#[test]
fn histories_and_witnesses_can_be_read_within_a_budget() {
    use rafture::{budget, history_file, witness_file};
    let folder = Folder::new();
    let (file, witness) = (folder.join("history.jsonl"), folder.join("witness"));
    fs::write(&file, HISTORY).expect("a file");
    assert_eq!(history_file::read_tape(&file).expect("a history").events.len(), 2);

    let budget = Arc::new(budget::Budget::new(Duration::from_secs(600), 1 << 40));
    let read: Result<_, budget::Left> = budget.spend(move |_| history_file::read(&file, None));
    let history = read.ok().expect("enough time").expect("a history").history;
    assert_eq!(budget.put_right("the time limit"), "the time limit");

    witness_file::write(&witness, &history, (ModelKind::Register, &json!(7)), &[vec![0]]).expect("a file");
    let witness_file::Witness { model, initial, orders } =
        witness_file::read(&witness, &history).expect("a witness");
    assert_eq!((model, initial, orders), (ModelKind::Register, json!(7), vec![vec![0]]));
}

#[test]
fn a_plan_has_its_flags_and_the_judge_its_functions() {
    let plan = Plan::new(&RunArguments { nodes: 3, seed: 7, ..RunArguments::default() }).expect("a plan");
    assert_eq!((plan.nodes, plan.seed, &*plan.system), (3, 7, "rafture"));

    let checkers = json!({ "faults": { "verdict": "vacuous", "reason": "no fault" }, "crashes": { "verdict": "valid" } });
    let checkers: judge::Checkers = serde_json::from_value(checkers).expect("checkers");
    assert_eq!(judge::reasons(&checkers), ["no fault"]);

    let line = br#"{"time":50,"event":"role","role":"leader","term":2,"leader":"n2"}"#;
    let traces =
        BTreeMap::from([("n2".to_owned(), Vec::from_iter(trace::parse_line(line, 1).expect("an event")))]);
    let leaders = judge::leader_changes(&traces, 20);
    assert_eq!(
        Vec::from_iter(leaders.iter().map(|new| (new.time_ns, &*new.node, new.term))),
        [(30, "n2", 2)]
    );

    let events = parse_jsonl(HISTORY.as_bytes()).expect("events");
    assert_eq!(judge::figures(&events, &[], &leaders).operations["read"].ok, 1);
}

/// A log in memory is lost when all nodes are killed. A log that is not synced needs a power loss, so it is not found without faults.
#[test]
fn defects_measure_runs_each_bug_under_each_mix() {
    let store = Folder::new();
    let measure = |flags: &str| {
        let line = format!("defects --measure --interval 500ms --rate 200 --json {flags} --store");
        let ended = end(rafture(&line).arg(store.path())).with_code(0);
        ended.json()
    };
    let measured = measure("--only mem-log --mix kill@all --seeds 1 --time-limit 4s");
    let (mix, seconds) = (&measured["mixes"][0], &measured["mixes"][0]["median_s"]);
    let defects = json!([{ "id": "mem-log", "found": 1, "runs": 1, "median_s": seconds }]);
    assert_eq!(
        *mix,
        json!({ "faults": "kill@all", "found": 1, "runs": 1, "median_s": seconds, "defects": defects })
    );
    assert!(seconds.is_f64(), "{measured}");
    assert_eq!(store.path().read_dir().expect("a store").count(), 0, "no run is kept");

    let measured = measure("--only no-fsync-log --mix none --seeds 2 --time-limit 1s --keep");
    let defects = json!([{ "id": "no-fsync-log", "found": 0, "runs": 2, "median_s": null }]);
    assert_eq!(measured["mixes"][0]["defects"], defects);
    let plan = fs::read(store.join("defects/latest/plan.json")).expect("a run");
    let plan: Plan = serde_json::from_slice(&plan).expect("a plan");
    assert_eq!((plan.seed, plan.rate, plan.interval.0.as_millis()), (2, Some(200.0), 500));
    assert_eq!(plan.time_limit(), Duration::from_secs(1));
}

#[test]
fn defects_measure_checks_all_flags_before_its_first_run() {
    let folder = Folder::new();
    for (flags, expected) in [
        ("--measure --mix kill --mix meteor", "unknown fault `meteor`"),
        ("--measure --only read-local,typo", "unknown defect `typo`"),
        ("--seeds 2", "--measure"),
        ("--measure measure", "`--measure` and `measure` exclude each other"),
    ] {
        let ended = folder.end(&format!("defects {flags}"));
        assert!(ended.code == 254 && ended.err.contains(expected), "{flags}: {ended}");
    }
    assert!(!folder.join("runs").exists());
    assert!(!end(&mut rafture("defects --help")).out.contains("--mix"));
}

#[test]
fn retention_says_what_a_valid_run_of_a_campaign_keeps() {
    let tables =
        [("passed = 'all'", [true, true]), ("", [false, true]), ("passed = 'results'", [false, false])];
    at_once(&tables, |(keys, expected)| {
        let folder = Folder::new();
        let short = "faults = 'none'\ntime-limit = '1s'\nquiet = '100ms'\nrate = 300\nnodes = 1";
        let file = format!("name = 'n'\n[run]\n{short}\n[canary]\n{short}\ntries = 1\n[retention]\n{keys}");
        folder.write("night.toml", file);
        let ended = folder.end("campaign night.toml --json");
        let results = ended.json();
        let entry = &results["night"]["entries"][0];
        assert_eq!(entry["verdict"], "valid", "{entry}");
        let run = folder.join("runs").join(entry["run"].as_str().expect("a run"));
        assert_eq!(["nodes/n1/data", "report.html"].map(|file| run.join(file).exists()), *expected, "{keys}");
        assert_eq!(run.join("history.jsonl").exists(), expected[0], "{keys}");
    });
}
