//! What holds for any set of switches. The place of a switch in the list is the seed that draws the others.

use std::collections::BTreeSet;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use super::assert_red;
use super::switches::{OF_CLUSTER, OF_LOCKS, SWITCHES, Server, Switch, all, keys, named, words};
use crate::command::{Ended, at_once, has_python, need};

/// A night ends at its first new failure, so only a bug that is missed needs the whole budget.
const NIGHT: &str = "campaign night.toml --night a --time-budget 40s --stop-after 1";
const SHORT: &str = "time-limit = '3s'";

/// Each of these switches, with others that are accepted.
fn drawn(switches: &[Switch]) -> Vec<(Switch, Vec<Switch>)> {
    let seed = |switch: &Switch| all().position(|one| one == *switch).expect("a switch") as u64;
    switches.iter().map(|switch| (*switch, switch.draw_others(seed(switch)))).collect()
}

fn is_found_beside_accepted_ones(switches: &[Switch]) {
    need!(has_python());
    at_once(&drawn(switches), |(switch, accepted)| {
        let server = Server::new(&[*switch], accepted, SHORT);
        // Otherwise they would end the night, and make it red without this switch.
        let consequences = accepted.iter().flat_map(Switch::consequences).copied();
        server.accept(consequences.filter(|one| !switch.explains(one)));
        let ended = server.end(NIGHT);
        let context = format!("{}: {}{}", words(&[*switch], accepted), ended.err, ended.out);
        assert_red(&server, Some(ended.code), switch, &context);
        assert!(ended.code != 1 || server.new_failures().iter().any(|one| switch.explains(one)), "{context}");
    });
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn twenty_signatures_have_a_switch() {
    assert!(BTreeSet::from_iter(SWITCHES.map(|switch| switch.signature)).len() >= 20);
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn accepted_bugs_hide_no_lost_write_outage_or_dead_thread() {
    is_found_beside_accepted_ones(&named("lost-write refused-writes java"));
}

#[test]
#[ignore = "second tier: 25 nights"]
fn accepted_bugs_hide_no_other_one() {
    is_found_beside_accepted_ones(&SWITCHES);
}

#[test]
#[ignore = "second tier: 25 nights"]
fn each_bug_alone_has_its_signature() {
    need!(has_python());
    at_once(&SWITCHES, |switch| {
        let server = Server::new(&[*switch], &[], SHORT);
        let ended = server.end(NIGHT);
        let context = format!("{}: {}{}", switch.name, ended.err, ended.out);
        assert_red(&server, Some(ended.code), switch, &context);
        let failures = server.new_failures();
        assert!(ended.code != 1 || failures.iter().any(|one| one == switch.signature), "{context}");
        // To accept a stale read must not accept a lost write, nor the other way round.
        let is_other_miss = |one: &String| {
            one != switch.signature && named("stale lost-write").iter().any(|miss| miss.signature == one)
        };
        assert!(!failures.iter().any(is_other_miss), "{context}");
    });
}

#[test]
#[ignore = "second tier: 7 nights"]
fn accepted_bugs_hide_none_of_a_group_a_gateway_or_an_own_workload() {
    is_found_beside_accepted_ones(&[&OF_CLUSTER[..], &OF_LOCKS].concat());
}

/// A run on `parts.toml`. The seed draws the number of groups, that of the own keys, and habits that are no bugs.
fn run_with_parts(seed: u64, workload: &str, switch: &str) -> (Ended, String) {
    let (server, mut random) = (Server::new(&[], &[], ""), ChaCha8Rng::seed_from_u64(seed));
    let (groups, keys) = (random.random_range(6..30), random.random_range(1..=5));
    server.edit("parts.toml", "--groups=8", &format!("--groups={groups}"));
    server.edit("parts.toml", "% 8", &format!("% {groups}"));
    server.edit("parts.toml", "keys = 3", &format!("keys = {keys}"));
    let habits = Vec::from_iter(["sharded", "late-group"].into_iter().filter(|_| random.random())).join(" ");
    server.write("switches", format!("{switch} {habits}"));
    let flags =
        format!("--workload {workload} --faults none --time-limit 2s --recovery-time 200ms --seed {seed}");
    let ended =
        server.end(&format!("run --system parts.toml --serve-within 2s --operation-timeout 2s {flags}"));
    let context = format!("`{switch} {habits}`, {groups} groups, {keys} keys, {flags}: {ended}");
    (ended, context)
}

#[test]
#[ignore = "second tier: 4 runs"]
fn a_correct_cluster_is_valid_with_any_number_of_groups_and_own_keys() {
    need!(has_python());
    at_once(
        &[(0, "locks"), (1, "locks"), (2, "cas-register"), (3, "locks,register")],
        |&(seed, workload)| {
            let (ended, context) = run_with_parts(seed, workload, "");
            assert!(ended.code == 0 && ended.out.contains("of which 0 got no request"), "{context}");
        },
    );
}

/// The last two switches give no wrong answer, but take away the evidence.
#[test]
#[ignore = "second tier: 5 runs"]
fn an_own_workload_is_never_valid_with_a_broken_group_or_an_operation_that_fails_for_good() {
    need!(has_python());
    let cases = [
        ("lossy-group", "token"),
        ("dead-group", "shard/"),
        ("missing-group", "shard/"),
        ("failed-release", "`release`"),
        ("failed-final", "last operations"),
    ];
    at_once(&Vec::from_iter((10..).zip(cases)), |&(seed, (switch, reason))| {
        let (ended, context) = run_with_parts(seed, "locks", switch);
        assert!(ended.code != 0 && ended.out.contains(reason), "{context}");
    });
}

fn is_green(accepted: &[Switch]) {
    let server = Server::new(&[], accepted, SHORT);
    let ended = server.end("campaign night.toml --night a --time-budget 10s");
    assert_eq!(ended.code, 0, "{}: {}{}", words(&[], accepted), ended.err, ended.out);
}

#[test]
#[ignore = "second tier: slow, and always in CI"]
fn a_night_with_all_switches_off_is_valid() {
    if has_python() {
        is_green(&[]);
    }
}

#[test]
#[ignore = "second tier: several nights"]
fn a_night_with_only_accepted_bugs_is_valid() {
    if has_python() {
        at_once(&["stale rust", "rare-stale java fatal", "stale-after-restart"], |names| {
            is_green(&named(names));
        });
    }
}

/// Compares two builds that both have the `accepted` bugs. If the old one has a bug, its failed run is repeated. Returns the JSON.
fn compare(old: &[Switch], new: &str, accepted: &[Switch], all: &[Switch]) -> (Ended, Value) {
    let server = Server::new(&[], accepted, "");
    server.write("old.py", format!("import server\nserver.main('{}')", words(old, &[])));
    server.write("new.py", format!("import server\nserver.main('{new}')"));
    let flags = String::from_iter(keys(all).map(|(key, value)| format!("--{key} {value} ")));
    let interval = if flags.contains("kill") { "--interval 1s" } else { "" };
    let flags = format!("{flags} {interval} --time-limit 2s --recovery-time 300ms --rate 100 --seed 1");
    let sides = match old {
        [] => format!("{flags} --old ./old.py"),
        [bug, ..] => {
            let run = server.end(&format!("run {flags} --program ./old.py --keep-going"));
            assert_eq!(run.code, 1, "{}: {}{}", bug.name, run.err, run.out);
            format!("runs/latest --signature {}", bug.signature)
        }
    };
    let ended = server.end(&format!("compare {sides} --new ./new.py --jobs 2 --time-budget 40s --json"));
    let answer = ended.json();
    (ended, answer)
}

/// Every other comparison repeats a failure that the new build has fixed. The rest compare times.
fn is_never_passed(switches: &[Switch]) {
    need!(has_python());
    at_once(&Vec::from_iter(drawn(switches).into_iter().enumerate()), |(number, (further, others))| {
        // Each run with an outage waits for its end in vain, so only the further bug may be one.
        let mut others = Vec::from_iter(others.iter().copied().filter(|one| !one.is_outage()));
        let crash = others.iter().position(|one| one.signature.starts_with("crash/"));
        let all = [&others[..], &[*further]].concat();
        let fixed = crash.filter(|_| number % 2 == 0).map(|place| others.remove(place));
        let (ended, answer) = compare(fixed.as_slice(), further.name, &others, &all);
        let context = format!("{}, fixed {fixed:?}: {}{answer:#}", words(&[*further], &others), ended.err);
        assert!(
            ended.code != 0 && (answer["answer"] == "worse" || answer["answer"] == "unknown"),
            "{context}"
        );
        // An answer that is `unknown` for no reason would pass too.
        let is_named = |one: &Value| {
            one["side"] == "new" && one["signature"].as_str().is_some_and(|name| further.explains(name))
        };
        let is_seen = answer["violations"].as_array().expect("a list").iter().any(is_named);
        assert!(is_seen || answer["answer"] == "worse", "{context}");
    });
}

#[test]
#[ignore = "second tier: 6 comparisons"]
fn a_build_with_a_further_bug_never_passes() {
    is_never_passed(&named("rare-lost-write stale refused-writes dead-key rare-stale go"));
}

#[test]
#[ignore = "second tier: a comparison"]
fn a_build_without_a_further_bug_is_fixed() {
    if has_python() {
        let (ended, answer) = compare(&named("lost-write"), "", &named("rust java"), &[]);
        assert!(ended.code == 0 && answer["answer"] == "fixed", "{}{answer:#}", ended.err);
    }
}

/// The keys of n2 get no service for longer than `--serve-within`, but only while the fault lasts.
#[test]
#[ignore = "second tier: needs Python"]
fn a_store_that_keeps_each_key_on_one_node_is_valid_and_has_recovery_times() {
    need!(has_python());
    at_once(&["kill@n2", "pause@n2", "kill@n1"], |fault| {
        let server = Server::new(&[], &[], "");
        server.write("switches", "sharded");
        server.write(
            "faults.toml",
            format!("[[fault]]\nfault = '{fault}'\nat = '1s'\nfor = '3s'\n[end]\nat = '5s'"),
        );
        // The gap of a key begins with its first failed write. At a low rate, that can come more than a second after the fault.
        let ended = server.end(
            "run --system store.toml --nodes 3 --schedule faults.toml --rate 300 --serve-within 2s --recovery-time 500ms --seed 1 --json",
        );
        let Some(results) = ended.if_possible().map(|ended| ended.json()) else { return };
        assert_eq!(results["verdict"], "valid", "{fault}: {}", results["reasons"]);
        let times = &results["checkers"]["recovery"]["times"];
        assert!(times["max_ms"].as_f64() > Some(2000.0), "{fault}: {times}");
    });
}

/// The evidence is there only for a moment after the restart, and the first wrong answer may end the run before the next write.
#[test]
#[ignore = "second tier: needs Python"]
fn reads_that_are_stale_only_after_a_restart_are_not_doubtful() {
    need!(has_python());
    let cases = [
        ("stale-after-restart", "--fail-fast"),
        ("stale-after-restart", "--keep-going"),
        ("", "--fail-fast"),
    ];
    at_once(&cases, |(switch, flags)| {
        for faults in ["kill=100ms@all --interval 600ms", "kill=1s@all --interval 1s"] {
            let server = Server::new(&named(switch), &[], "");
            let ended = server.end(&format!(
                "run --system store.toml --faults {faults} {flags} --time-limit 3s --serve-within 10s --recovery-time 1s --seed 1 --json"
            ));
            let results = ended.json();
            let checkers = results["checkers"].as_object().expect("the checkers").values();
            let found = checkers.filter_map(|checker| checker["found"].as_array()).flatten();
            let names = BTreeSet::from_iter(found.filter_map(|one| one["name"].as_str()));
            let expected = BTreeSet::from_iter((!switch.is_empty()).then_some("stale read"));
            assert_eq!(names, expected, "{switch} {flags} {faults}: {}", results["reasons"]);
        }
    });
}
