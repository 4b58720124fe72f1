//! The two promises of `docs/compatibility.md`, held against what the releases really printed and stored. `tests/releases/README.md` says how
//! that data was made. The test of their command lines is `tests/releases/command_lines.rs`.

mod clusters;
mod comparisons;
mod formats;
mod nights;

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::Stdio;

use flate2::read::GzDecoder;
use rafture::run::RunPlan;
use rafture_checker::ModelKind;
use rafture_checker::consistency::Consistency;
use rafture_nemesis::fault;
use rafture_nemesis::schedule::file::{self, Settings};
use rafture_reports::RunFolder;
use rafture_reports::migrate::File;
use rafture_reports::tune::Tuning;
use rafture_workloads::{systems, workload};
use serde_json::{Value, json};

use crate::command::{Ended, Folder, at_once, has_python, in_repository, need, wait_for};
use crate::node::{Connection, Running, addresses};

const FIRST: &str = "4b444a4";
const SECOND: &str = "3367b60";
const THIRD: &str = "d5153fe";
const FOURTH: &str = "0fb9686c";
const FIFTH: &str = "08d8ff00";
/// Its archive has only what is new in it. `clusters` has its tests.
const SIXTH: &str = "65f40556";
const RELEASES: [&str; 5] = [FIRST, SECOND, THIRD, FOURTH, FIFTH];

/// The keys that no user page shows, and that have an upgrade step in the changelog.
const REMOVED_KEYS: &str = "quiet patience harmed moment entries.cause without_end burden \
    longest_silence_ms terms_mean mean p5 p25 p75 p90 figure16 studies earlier_signatures corrected earlier";

/// A copy of what one release has written.
fn stored_by(release: &str) -> Folder {
    let file =
        fs::File::open(in_repository(&format!("tests/releases/{release}.tar.gz"))).expect("an archive");
    let folder = Folder::new();
    tar::Archive::new(GzDecoder::new(file)).unpack(&folder).expect("it can be unpacked");
    folder
}

/// The name of the folder that a link in the store points to.
fn latest(stored: &Folder, name: &str) -> String {
    fs::read_link(stored.join(format!("runs/{name}/latest"))).expect("a link").display().to_string()
}

fn lines(text: &str) -> Vec<Value> {
    text.lines()
        .map(|line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {line}")))
        .collect()
}

/// Adds every key in `value` with its type, such as `.candidates[].heartbeat_ms: number`. A key whose value is `null` has no type.
fn add_keys(path: &str, value: &Value, keys: &mut BTreeSet<String>) {
    let kind = match value {
        Value::Null => "",
        Value::Bool(_) => ": boolean",
        Value::Number(_) => ": number",
        Value::String(_) => ": string",
        Value::Array(values) => {
            values.iter().for_each(|value| add_keys(&format!("{path}[]"), value, keys));
            ": list"
        }
        Value::Object(object) => {
            object.iter().for_each(|(key, value)| add_keys(&format!("{path}.{key}"), value, keys));
            ": object"
        }
    };
    keys.extend([path.to_owned(), format!("{path}{kind}")]);
}

/// Fails unless the JSON lines of today have all keys of the old ones with the same types, apart from the [`REMOVED_KEYS`].
fn assert_keys_stay(what: &str, old: &str, today: &str) {
    let [old, today] = [old, today].map(|text| {
        let mut keys = BTreeSet::new();
        lines(text).iter().for_each(|line| add_keys("", line, &mut keys));
        keys
    });
    assert!(old.len() > 2, "{what} has printed nothing");
    let is_removed = |path: &&String| {
        let path = path.replace("[]", "").replace(':', ".") + ".";
        REMOVED_KEYS.split(' ').any(|key| path.contains(&format!(".{key}.")))
    };
    assert_eq!(
        old.difference(&today).filter(|path| !is_removed(path)).collect::<Vec<_>>(),
        [""; 0],
        "{what}: these keys are gone"
    );
}

#[test]
fn all_names_are_still_known() {
    for release in RELEASES {
        let stored = stored_by(release);
        let defects = stored.end("defects").out;
        let names = stored.read("names.txt");
        assert!(names.lines().count() > 100, "{names}");
        for (kind, name) in names.lines().map(|line| line.split_once(' ').expect("a kind and a name")) {
            let is_known = match kind {
                "system" => systems::named(name).is_ok(),
                "workload" => workload::find(name).is_ok(),
                "fault" => fault::parse(name).is_ok(),
                "model" => name.parse::<ModelKind>().is_ok(),
                "consistency" => name.parse::<Consistency>().is_ok(),
                "format" => {
                    !stored.end(&format!("check --format {name} names.txt")).err.contains("unknown format")
                }
                "defect" => defects.split_whitespace().any(|word| word == name),
                // Only `cargo xtask world` has all of them, so the tests of xtask look for these.
                "scenario" => continue,
                _ => panic!("unknown kind `{kind}`"),
            };
            assert!(is_known, "the {kind} `{name}` of {release} is gone");
        }
    }
}

/// `outputs/NAME.txt` has a command, its exit code, and what it printed. This is the last release whose archive has these.
#[test]
fn every_output_keeps_its_keys_and_its_exit_code() {
    let names = [
        "bench",
        "check-invalid",
        "check-traces",
        "check-valid",
        "defects",
        "dry-run",
        "prune",
        "run",
        "search",
    ];
    at_once(&names, |name| {
        let stored = stored_by(FIFTH);
        let text = stored.read(&format!("outputs/{name}.txt"));
        let [command, code, old] = text.splitn(3, '\n').collect::<Vec<_>>()[..] else { panic!("{text}") };
        let flags = [("--set ", "--option "), ("--threads ", "--jobs "), ("--duration ", "--time-limit ")];
        let today =
            stored.end(&flags.iter().fold(command.to_owned(), |line, (old, new)| line.replace(old, new)));
        assert_eq!(today.code.to_string(), code, "{command}: {today}");
        // This list of sentences may be empty, because a planted bug may need no fault.
        assert_keys_stay(command, old, &today.out.replace(r#""schedule":[]"#, r#""schedule":[""]"#));
    });
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_schedule_runs_again_and_its_files_keep_their_keys() {
    at_once(&RELEASES, |release| {
        let stored = stored_by(release);
        let ended = stored.end(
            "run --nodes 3 --schedule runs/valid/latest/schedule.toml --rate 30 --seed 1 --name again --json",
        );
        assert_eq!(ended.code, 0, "{release}: {ended}");
        let old = stored.json("runs/valid/latest/results.json");
        assert_eq!(lines(&ended.out)[0]["faults"], old["faults"], "{release}");
        for file in ["faults.jsonl", "nodes/n1/trace.jsonl"] {
            let [old, today] =
                ["valid", "again"].map(|name| stored.read(&format!("runs/{name}/latest/{file}")));
            assert_keys_stay(&format!("{release} {file}"), &old, &today);
        }
    });
}

#[test]
fn the_schedules_of_the_manuals_have_the_same_faults() {
    for release in RELEASES {
        let stored = stored_by(release);
        let expected = stored.json("schedules/faults.json");
        for (name, expected) in expected.as_object().expect("the faults of each schedule") {
            let settings = Settings::new(5, 1, std::time::Duration::from_secs(2));
            let text = stored.read(&format!("schedules/{name}"));
            let faults = json!(file::read(&text, settings).expect(name).schedule.faults);
            if text.contains("random =") {
                // A seed draws other faults in each release, but of the same kinds.
                let kinds = |faults: &Value| -> BTreeSet<String> {
                    faults.as_array().expect("faults").iter().map(|fault| fault["kind"].to_string()).collect()
                };
                assert_eq!(kinds(&faults), kinds(expected), "{release} {name}");
            } else {
                assert_eq!(&faults, expected, "{release} {name}");
            }
        }
    }
}

#[test]
fn a_run_opens_with_all_operations_and_faults() {
    let runs = [
        (FIRST, "valid", 0),
        (FIRST, "invalid", 1),
        (SECOND, "valid", 0),
        (SECOND, "invalid", 1),
        (SECOND, "exact", 0),
        (THIRD, "valid", 0),
        (THIRD, "invalid", 1),
        (FOURTH, "valid", 0),
        (FOURTH, "invalid", 1),
        (FIFTH, "valid", 0),
        (FIFTH, "invalid", 1),
    ];
    at_once(&runs, |&(release, name, code)| {
        let (stored, run) = (stored_by(release), format!("runs/{name}/latest"));
        let mut old = stored.json(&format!("{run}/results.json"));
        let ended = stored.end(&format!("report {run}"));
        assert_eq!((ended.code, ended.err.as_str()), (code, ""), "{release} {name}");
        assert_eq!(stored.json(&format!("{run}/results.json")), old, "a report changes no result");
        let folder = RunFolder::open(stored.join(&run)).expect("a run");
        let results = folder.results().expect("results");
        // The list of broken rules has become a part of `found`.
        let rules = old.pointer_mut("/checkers/raft-invariants").and_then(Value::as_object_mut);
        let listed = rules.and_then(|rules| rules.remove("violations")).unwrap_or(json!([]));
        let found = &json!(results)["checkers"]["raft-invariants"]["found"];
        for rule in listed.as_array().expect("a list") {
            let is_it = |one: &Value| one["evidence"] == rule["sentence"] && one["span_ns"].is_object();
            assert!(found.as_array().expect("a list").iter().any(is_it), "{release}: {rule} in {found}");
        }
        assert_keys_stay(&format!("{release} {name}"), &old.to_string(), &json!(results).to_string());

        let history = lines(&stored.read(&format!("{run}/history.jsonl")));
        let count = |kind: &str| {
            history.iter().filter(|event| event["type"] == kind && event["process"].is_u64()).count()
        };
        assert_eq!(results.operations.values().map(|counts| counts.ok).sum::<u64>(), count("ok") as u64);
        let checked = stored.end(&format!("check --json {run}/history.jsonl"));
        assert_eq!(checked.code, code, "{}", checked.out);
        assert_eq!(lines(&checked.out)[0]["operations"], count("invoke") - count("fail"), "{release} {name}");

        let ledger = lines(&stored.read(&format!("{run}/faults.jsonl")));
        let faults = folder.faults().expect("faults");
        let page = stored.read(&format!("{run}/report.html"));
        assert!(!faults.is_empty());
        for line in ledger.iter().filter(|line| line["state"] == "applied") {
            let fault = faults.iter().find(|fault| line["id"] == fault.id).expect("a fault");
            assert_eq!(json!(fault.applied_ns), line["time"]);
            assert!(!fault.affected.is_empty() && page.contains(&fault.label), "{release} {name}: {fault:?}");
        }
        if let Some((_, failure)) = results.failures().first() {
            let page = stored.read(&format!("{run}/counterexample.html"));
            assert!(
                page.to_lowercase().contains(&failure.anomaly.to_string()),
                "{release}: {}",
                failure.anomaly
            );
        }
        assert_eq!(results.failures().len(), code as usize);
    });
}

/// The request is the plan that the emulated machine got.
#[test]
fn the_plan_of_an_exact_run_opens() {
    let stored = stored_by(SECOND);
    let request = stored.json("runs/exact/latest/exact/request.json");
    stored.write("plan.json", request["plan"].to_string());
    let plan: RunPlan = File::Plan.read(&stored.join("plan.json")).expect("a plan");
    assert!(plan.arguments.exact);
    assert_eq!(json!(plan.schedule), request["plan"]["schedule"]);
    assert_keys_stay("the plan", &request["plan"].to_string(), &json!(plan).to_string());
}

#[test]
fn each_stored_run_counts_as_ours_also_if_it_is_unfinished() {
    for release in RELEASES {
        let stored = stored_by(release);
        fs::remove_file(stored.join("runs/invalid/latest/results.json")).expect("results");
        stored.end("prune --max-size 0").with_code(0);
        let left = ["valid", "invalid"]
            .map(|name| fs::read_dir(stored.join("runs").join(name)).expect(name).count());
        assert_eq!((left, stored.join("runs/tunings/latest").exists()), ([0, 0], true), "{release}");
    }
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_failed_run_can_be_shrunk() {
    at_once(&RELEASES, |release| {
        let stored = stored_by(release);
        let ended = stored.end("shrink runs/invalid/latest --runs 1 --json");
        // One run may or may not fail again.
        let has_failed = lines(&ended.out)[0]["failed"] != 0;
        assert_eq!(ended.code, if has_failed { 1 } else { 2 }, "{release}: {ended}");
        assert_eq!(lines(&ended.out)[0]["runs"], 1, "{release}");
        assert!(ended.out.contains(r#""checker":"linearizability""#), "{release}: {ended}");
    });
}

/// The release was interrupted after two of three runs. Without the entry of the second one, that run must be found by its plan.
#[test]
#[ignore = "second tier: slow, and always in CI"]
fn an_interrupted_night_goes_on() {
    at_once(&RELEASES, |release| {
        let stored = stored_by(release);
        let old = [0, 1].map(|cell| stored.json(&format!("runs/nightly/nights/first/cells/{cell}.json")));
        fs::remove_file(stored.join("runs/nightly/nights/first/cells/1.json")).expect("an entry");
        // 4b444a4 deleted the ledger after it had written the entry. This run has no faults.
        let run = old[1]["run"].as_str().expect("a run");
        stored.write(&format!("runs/{run}/faults.jsonl"), "");
        let ended = stored.end("campaign nightly.toml --json");
        assert_eq!(ended.code, 0, "{release}: {ended}");
        assert_keys_stay(
            release,
            &stored.read("campaign.json"),
            &ended.out.replace(r#""stopped":null"#, r#""stopped":"""#),
        );
        let night = &lines(&ended.out)[0]["night"];
        assert_eq!(
            (&night["night"], &night["canaries"]),
            (&json!("first"), &stored.json("campaign.json")["night"]["canaries"])
        );
        let entries = night["entries"].as_array().expect("entries");
        assert_eq!(entries.len(), 3, "{release}");
        for (old, entry) in old.iter().zip(entries) {
            assert!(["run", "verdict", "command"].iter().all(|key| old[key] == entry[key]), "{old} {entry}");
        }
        let run = stored.join("runs").join(entries[2]["run"].as_str().expect("a run"));
        assert!(
            run.join("results.json").exists() && !run.join("report.html").exists(),
            "only the results are kept"
        );
    });
}

#[test]
fn a_tuning_opens_with_all_candidates() {
    for release in RELEASES {
        let (stored, file) = (stored_by(release), "runs/tunings/latest/tune.json");
        let (old, tuning): (_, Tuning) =
            (stored.json(file), File::Tuning.read(&stored.join(file)).expect("a record"));
        let candidates = old["candidates"].as_array().expect("candidates");
        assert_eq!((tuning.settings.len(), candidates.len() >= 2), (candidates.len(), true));
        for (setting, old) in tuning.settings.iter().zip(candidates) {
            assert_eq!(json!(setting.outage_p99_ms), old["outage_p99_ms"]);
            assert_eq!(
                json!(setting.false_elections_per_hour_interval),
                old["false_elections_per_hour_interval"]
            );
            assert_eq!((setting.simulated.len(), setting.steady[0].condition.as_str()), (4, "stalls"));
        }
        assert_eq!(json!(tuning.recommendation.map(|one| one.setting)), old["recommendation"]["candidate"]);
    }
}

#[test]
fn every_route_shows_the_old_store() {
    at_once(&RELEASES, |release| {
        let stored = stored_by(release);
        let mut serve = stored.command("serve --listen 127.0.0.1:0");
        let mut server =
            Running(serve.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().expect("a server"));
        let mut url = String::new();
        BufReader::new(server.0.stdout.take().expect("a pipe")).read_line(&mut url).expect("an address");
        let address = url.trim().trim_start_matches("http://").trim_end_matches('/');
        let get = |route: &str| {
            let mut stream = TcpStream::connect(address).expect("a connection");
            write!(stream, "GET {route} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n")
                .expect("a request");
            let mut answer = Vec::new();
            stream.read_to_end(&mut answer).expect("an answer");
            String::from_utf8_lossy(&answer).into_owned()
        };
        let [valid, invalid] = ["valid", "invalid"].map(|name| format!("{name}/{}", latest(&stored, name)));
        let tuning = latest(&stored, "tunings");
        let filters = "system=rafture&workload=register&fault=kill&verdict=valid&name=valid&commit=4f2a9c1&from=2020-01-01&until=2999-01-01&page=1";
        for (route, status, text) in [
            ("/".to_owned(), "200", format!("/run/{invalid}/")),
            (format!("/?{filters}"), "200", format!("/run/{valid}/")),
            ("/?campaign=nightly".into(), "200", "/run/nightly/".into()),
            ("/trends?system=rafture&workload=register&nodes=3".into(), "200", "register".into()),
            (format!("/compare?a={valid}&b={invalid}"), "200", invalid.clone()),
            (format!("/compare?run={valid}&run={invalid}"), "200", invalid.clone()),
            ("/nights".into(), "200", "/night/nightly/first/".into()),
            ("/night/nightly/first/".into(), "200", "mem-log".into()),
            ("/tunings".into(), "200", "300–600 ms".into()),
            (format!("/tuning/{tuning}/"), "303", format!("/tuning/{tuning}/report.html")),
            (format!("/tuning/{tuning}/tune.json"), "200", "candidates".into()),
            (format!("/run/{valid}"), "30", format!("/run/{valid}/")),
            (format!("/run/{valid}/"), "200", "history.jsonl".into()),
            (format!("/run/{valid}/archive.tar.gz"), "200", "gzip".into()),
            (format!("/run/{valid}/faults.jsonl"), "200", r#""state":"proven""#.into()),
            (format!("/live/{valid}/"), "307", format!("/run/{valid}/")),
            (format!("/live/{valid}/state"), "200", "finished".into()),
            ("/style.css".into(), "200", "text/css".into()),
            ("/live.js".into(), "200", "javascript".into()),
        ] {
            let answer = get(&route);
            assert!(
                answer[9..].starts_with(status) && answer.contains(&text),
                "{release} {route}: no `{text}` in {answer}"
            );
        }
        for filter in filters.split('&').filter(|filter| !filter.starts_with("page")) {
            let (name, _) = filter.split_once('=').expect("a value");
            let other = match name {
                "from" => "2999-01-01",
                "until" => "2020-01-01",
                _ => "other",
            };
            assert!(
                !get(&format!("/?{name}={other}")).contains(&format!("/run/{valid}/")),
                "{release} {name}"
            );
        }
        assert!(!get("/tunings").contains("not readable"), "{release}");
    });
}

/// The release wrote four keys, made a snapshot, changed two of them, and was killed.
#[test]
fn a_node_starts_on_old_data() {
    at_once(&RELEASES, |release| {
        let stored = stored_by(release);
        let [client, peer] = addresses(2)[..] else { panic!("two addresses") };
        let mut node = stored.command(&format!(
            "node --id n1 --client {client} --peer {peer} --members n1={peer}/{client} --data node"
        ));
        let _node = Running(node.stderr(Stdio::null()).spawn().expect("a node"));
        let ask = |request: &str| {
            wait_for(request, || {
                Connection::open(client)?.ask(request).filter(|reply| !reply.starts_with("-NOLEADER"))
            })
        };
        let replies =
            ["GET text", "GET counter", "LRANGE list 0 -1", "SMEMBERS set", "INCRBY counter 1"].map(ask);
        assert_eq!(replies, ["old", "12", "[a b c]", "[x y]", ":13"], "{release}");
        let info = ask("RAFT.INFO");
        assert!(info.lines().any(|line| line.trim() == "snapshot:5"), "{release}: {info}");
    });
}

/// Makes a short, valid run of the server of `examples/http-store` with `store.toml`. `None` if that is not possible here.
fn run_http_store(stored: &Folder, flags: &str) -> Option<Ended> {
    has_python().then_some(())?;
    let server = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/http-store/server.py");
    fs::copy(server, stored.join("server.py")).expect("a copy");
    let ended = stored.end(&format!(
        "run --system store.toml --faults none --time-limit 1s --recovery-time 0s --rate 50 --json {flags}"
    ));
    let ended = ended.if_possible()?.with_code(0);
    let operations = &lines(&ended.out)[0]["operations"];
    assert!(["read", "write"].iter().all(|f| operations[f]["ok"].as_u64() > Some(0)), "{operations}");
    Some(ended)
}

/// The descriptions are those of `examples/http-store` and of `rafture init`.
#[test]
#[ignore = "second tier: needs Python"]
fn a_description_still_describes_its_system() {
    let copies = ["consul", "nomad", "dqlite", "ovsdb", "mongodb", "rafture", "vault", "kafka", "ratis"]
        .map(|name| format!("like/{name}.toml"));
    for (release, more) in
        [(SECOND, &[][..]), (THIRD, &copies[..6]), (FOURTH, &copies[..8]), (FIFTH, &copies[..])]
    {
        let stored = stored_by(release);
        let files = ["init.toml", "store.toml", "stale-store.toml", "own-client.toml"];
        for file in files.into_iter().chain(more.iter().map(String::as_str)) {
            let system = systems::named(&stored.join(file).to_string_lossy());
            system.unwrap_or_else(|error| panic!("{release} {file}: {error}"));
        }
        run_http_store(&stored, "--nodes 3");
    }
}

/// Each kit has its own copy of the protocol. The one for Python needs no build.
#[test]
#[ignore = "second tier: needs Python"]
fn an_old_kit_is_understood() {
    need!(has_python());
    let stored = stored_by(FIFTH);
    for language in ["python", "go", "java", "rust"] {
        let file = stored.join(format!("kits/{language}/store.toml"));
        systems::named(&file.to_string_lossy()).unwrap_or_else(|error| panic!("{language}: {error}"));
    }
    let ended = stored.end(
        "run --system kits/python/store.toml --workload cas-register --faults kill@n1 --interval 1s --time-limit 3s --rate 100 --seed 1 --json",
    );
    let Some(ended) = ended.if_possible().map(|ended| ended.with_code(0)) else { return };
    let operations = &lines(&ended.out)[0]["operations"];
    assert!(["read", "write", "cas"].iter().all(|f| operations[f]["ok"].as_u64() > Some(0)), "{operations}");
}

/// 3367b60 made this run, and d5153fe refused it.
#[test]
#[ignore = "second tier: needs Python"]
fn keys_and_flags_without_effect_get_a_warning_each() {
    let stored = stored_by(SECOND);
    let text = format!("exec = ['no-such-client']\n{}", stored.read("store.toml"));
    stored.write("store.toml", text);
    let Some(ended) = run_http_store(&stored, "--nodes 1 --pack") else { return };
    let warnings: Vec<&str> = ended.err.lines().filter_map(|line| line.strip_prefix("warning: ")).collect();
    let expected = [
        "store.toml:1:1: `exec` has no effect unless `client = \"exec\"` (hint: remove it)",
        "`--pack` has no effect without `--exact` or `--crash-images` (hint: leave it out)",
    ];
    assert_eq!(warnings, expected);
}

/// The adaptor is that of `init --adaptor python`, with its own copy of the protocol. Its nodes vote twice in a term.
#[test]
#[ignore = "second tier: needs Python"]
fn an_old_adaptor_is_understood_and_its_case_still_fails() {
    need!(has_python());
    let stored = stored_by(THIRD);
    for flags in ["--case runs/lab/findings/vote-vote-1df6ca47/case.json", "--seeds 200 --jobs 1"] {
        let ended = stored.end(&format!("sim --adaptor adaptor/run --json {flags}"));
        assert_eq!(ended.code, 1, "{flags}: {ended}");
        assert!(lines(&ended.out).iter().any(|finding| finding["check"] == "vote"), "{flags}: {ended}");
    }
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_night_of_searches_opens_and_its_commands_repeat_its_findings() {
    let stored = stored_by(THIRD);
    let old = stored.json("runs/searches/nights/first/summary.json");
    let ended = stored.end("campaign searches.toml --night first --json").with_code(1);
    let night = &lines(&ended.out)[0]["night"];
    for list in ["canaries", "entries"] {
        assert_eq!(night[list][0]["sentence"], old[list][0]["sentence"]);
        let command = night[list][0]["command"].as_str().and_then(|line| line.strip_prefix("rafture "));
        let again = stored.end(command.expect("a command"));
        assert_eq!(again.code, 1, "{list}: {again}");
    }
}
