//! Every flag of `run` arrives: from the command line, from a campaign file, through `plan.json`, and from the line that repeats a run.

use std::any::TypeId;
use std::collections::BTreeSet;
use std::fs;
use std::os::unix::ffi::OsStringExt;
use std::os::unix::fs::PermissionsExt;

use super::*;
use crate::batch::campaign::campaign_file;
use crate::run::RunPlan;
use crate::run::flags::Switch;

/// Each flag with a value that is not its default, as in a campaign file, and then the keys that it needs. `DIR` is a folder.
const EXAMPLES: &[&str] = &[
    "system = 'etcd'",
    "option = ['read=serializable', 'fsync=off']; system = 'etcd'",
    "program = 'DIR/program'; system = 'etcd'",
    "nodes = 4",
    "workload = 'bank,set'",
    "consistency = 'sequential'",
    "faults = 'kill@leader,pause'",
    "schedule = 'DIR/my schedule.toml'",
    "interval = '700ms'",
    "time-limit = '90s'",
    "recovery-time = '3s'",
    "concurrency = '2n'",
    "rate = 12.5",
    "operation-timeout = '1s'",
    "hosts = 'DIR/hosts'",
    "checks = 'DIR/checks'",
    "seed = 8",
    "network = 'proxy'",
    "store = 'DIR/my runs'",
    "exact = true",
    "disturb = 3; exact = true",
    "crash-images = '5s'",
    "storm = true",
    "pack = true; exact = true",
    "with = ['DIR/hosts', 'DIR/checks']; exact = true",
    "kernel = 'DIR/program'; exact = true",
    "name = 'mine'",
    "keep = 'results'",
    "label = ['commit=4f2a9c1', 'branch=main']",
    "election-timeout = '200ms..400ms'",
    "heartbeat = '20ms'",
    "defect = 'read-local'",
    "fail-fast = true",
    "keep-going = 'on'",
    "trial-crashes = true; faults = 'kill'",
    "late-messages = true; faults = 'kill'",
    "serve-within = '4s'",
    "files = '*.wal'",
    "upgrade-to = 'DIR/program'; faults = 'upgrade'",
    "check-time-limit = '5s'",
    "json = true",
    "topology = 'line'; system = 'maelstrom:cat'; workload = 'broadcast'",
    "model = 'DIR/program'; workload = 'register'",
    "observer = 'off'; system = 'etcd'",
    "self-checks = 'on'; rate = 100",
    "latency = 100; system = 'maelstrom:cat'",
    "availability = 'total'; system = 'maelstrom:cat'",
];
/// A campaign sets these itself, and refuses them in its file.
const NOT_IN_CAMPAIGNS: [&str; 5] = ["seed", "store", "name", "label", "json"];
/// These say nothing about the test, so the line that repeats it leaves them out.
const NOT_REPEATED: [&str; 2] = ["label", "json"];

/// `command` and all below it that the help lists, each with the line that starts it.
pub(super) fn visible_commands(line: &str, command: &clap::Command) -> Vec<(String, clap::Command)> {
    let below = command.get_subcommands().filter(|inner| !inner.is_hide_set());
    let below = below.flat_map(|inner| visible_commands(&format!("{line} {}", inner.get_name()), inner));
    below.chain([(line.to_owned(), command.clone())]).collect()
}

fn name(example: &str) -> &str {
    example.split(' ').next().expect("a name")
}

/// The same as arguments, as a person types them.
fn words(keys: &str) -> Vec<String> {
    let mut words = Vec::new();
    for (name, value) in keys.parse::<toml::Table>().expect(keys) {
        for value in value.as_array().cloned().unwrap_or(vec![value]) {
            words.push(format!("--{name}"));
            match value {
                toml::Value::Boolean(true) => {}
                toml::Value::String(text) => words.push(text),
                toml::Value::Integer(number) => words.push(number.to_string()),
                toml::Value::Float(number) => words.push(number.to_string()),
                other => panic!("{other:?}"),
            }
        }
    }
    words
}

/// What a subcommand gets from these arguments.
fn arguments(subcommand: &str, words: &[String]) -> Arguments {
    match parse(["rafture", subcommand].into_iter().chain(words.iter().map(String::as_str)))
        .map(|parsed| parsed.command)
    {
        Ok(Command::Run { arguments, .. }) => *arguments,
        Ok(Command::Hunt(hunt)) => hunt.run,
        other => panic!("{words:?}: {other:?}"),
    }
}

/// All fields, also those that a later version adds.
#[track_caller]
fn assert_same(found: &Arguments, expected: &Arguments) {
    assert_eq!(format!("{found:?}"), format!("{expected:?}"));
}

#[test]
fn every_flag_of_run_has_an_example() {
    let run = flags::all();
    let flags: BTreeSet<&str> = run.get_arguments().map(|flag| flag.get_long().expect("a name")).collect();
    assert_eq!(flags, EXAMPLES.iter().copied().map(name).collect());
}

#[test]
fn no_flag_of_run_gets_lost() {
    let folder = tempfile::tempdir().expect("a folder");
    fs::create_dir(folder.path().join("checks")).expect("a folder");
    for (file, text) in [
        ("program", "#!/bin/sh\n"),
        ("checks/finally_check", "#!/bin/sh\n"),
        ("hosts", "a\nb\nc\n"),
        ("my schedule.toml", "[[fault]]\nfault = 'kill'\nfor = '1s'\n"),
    ] {
        fs::write(folder.path().join(file), text).expect("a file");
        fs::set_permissions(folder.path().join(file), PermissionsExt::from_mode(0o755)).expect("a mode");
    }
    for example in EXAMPLES {
        let (name, keys) = (name(example), example.replace("; ", "\n"));
        let keys = keys.replace("DIR", folder.path().to_str().expect("a path"));
        let seed = if name == "seed" { "" } else { "seed = 7" };
        let line = words(&format!("{keys}\n{seed}"));
        // Clap alone, without the code under test.
        let by_clap = |words: &[String]| {
            let mut words = [&["run".to_owned()], words].concat();
            let is_short = flags::short_forms().iter().any(|flag| flag.get_id() == name);
            if let Some(at) = words.iter().position(|word| is_short && *word == format!("--{name}")) {
                (words[at], words[at + 1]) = ("--option".into(), format!("{name}={}", words[at + 1]));
            }
            Arguments::parse_from(words)
        };
        let expected = by_clap(&line);
        let others = format!("{}\nseed = 7", keys.split_once('\n').unwrap_or_default().1);
        assert_ne!(
            format!("{expected:?}"),
            format!("{:?}", by_clap(&words(&others))),
            "{name} has no effect"
        );

        assert_same(&arguments("run", &line), &expected);
        assert_same(&arguments("hunt", &line), &expected);

        let campaign = campaign_file::parse(&format!("name = 'n'\nmatrix.seeds = [7]\n[run]\n{keys}"));
        if NOT_IN_CAMPAIGNS.contains(&name) {
            assert!(campaign.is_err_and(|error| error.message.contains("set by the campaign")), "{name}");
        } else {
            assert_same(&arguments("run", &campaign.expect(example).cells(0)[0].arguments), &expected);
        }

        // The plan fills in what depends on the machine. The command must have that, too.
        let plan = RunPlan::new(&expected).expect(example);
        assert_eq!(plan.command.contains(&format!(" --{name}")), !NOT_REPEATED.contains(&name), "{name}");
        let repeated = arguments("run", &shlex::split(&plan.command).expect("a command")[2..]);
        assert_same(&repeated, &Arguments { labels: Vec::new(), json: false, ..plan.arguments.clone() });

        let stored: RunPlan =
            serde_json::from_str(&serde_json::to_string(&plan).expect("JSON")).expect("a plan");
        assert_same(&stored.arguments, &Arguments { pack: false, ..repeated });
        assert_eq!(stored.labels.len(), expected.labels.len());
    }
}

#[test]
fn a_campaign_varies_switches_and_adds_to_lists() {
    let file = "name = 'n'\n[run]\nexact = true\nwith = ['/usr', '/etc']\n[matrix]\nfail-fast = [true, false]\nwith = ['/dev']";
    let cells = campaign_file::parse(file).expect("a campaign").cells(0);
    let runs = cells.iter().map(|cell| arguments("run", &cell.arguments));
    let with = ["/usr", "/etc", "/dev"].map(std::path::PathBuf::from).to_vec();
    assert_eq!(
        Vec::from_iter(runs.map(|run| (run.fail_fast, run.with))),
        [(true, with.clone()), (false, with)]
    );
}

#[test]
fn all_booleans_have_the_same_spellings() {
    let mut tried = BTreeSet::new();
    for (_, mut command) in visible_commands("rafture", &program()) {
        command.build();
        let is_boolean = |flag: &&clap::Arg| {
            let takes_value = flag.get_num_args().is_some_and(|count| count.takes_values());
            let parsed = flag.get_value_parser().type_id();
            takes_value && (parsed == TypeId::of::<bool>() || parsed == TypeId::of::<Switch>())
        };
        for flag in command.get_arguments().filter(is_boolean) {
            let name = flag.get_long().expect("a name");
            for (expected, values) in
                [(true, ["", " on", "=true", " YES"]), (false, [" off", "=false", "=no", " 0"])]
            {
                for value in values {
                    // The flags that a command requires are missing.
                    let line = format!("command --{name}{value}");
                    let matches = command.clone().ignore_errors(true).get_matches_from(line.split(' '));
                    let id = flag.get_id().as_str();
                    assert_eq!(
                        matches.value_source(id),
                        Some(clap::parser::ValueSource::CommandLine),
                        "{line}"
                    );
                    let switch = || Switch::value(&matches.get_one(id).cloned());
                    assert_eq!(
                        matches.try_get_one(id).map_or_else(|_| switch(), Option::<&bool>::copied),
                        Some(expected),
                        "{line}"
                    );
                }
            }
            tried.insert(name.to_owned());
        }
    }
    let all =
        "exact fail-fast keep-going late-messages observer pack pre-vote self-checks storm trial-crashes";
    assert_eq!(Vec::from_iter(tried).join(" "), all);
    let run =
        arguments("run", &["--observer=no", "--self-checks", "--pack=off", "--exact=1"].map(String::from));
    assert_eq!((run.has_observer(), run.wants_self_checks()), (false, Some(true)));
    assert_eq!((run.pack, run.exact), (false, true));
}

#[test]
fn a_path_that_no_plan_can_store_is_refused() {
    let line = ["rafture".into(), "run".into(), "--store".into(), OsString::from_vec(vec![0xff])];
    assert!(parse(line).is_err_and(|error| error.to_string().contains("`--store` is not UTF-8")));
}
