//! Clusters with several kinds of nodes, or with many groups. `case.txt` explains each case of `tests/cluster-cases`.

use std::fs;

use regex::bytes::RegexBuilder;
use serde_json::Value;

use crate::command::{Folder, Load, Run, at_once, has_disk_faults, has_python, in_repository, reserve};

const SHORT: &str = "--rate 100 --seed 1 --serve-within 3s --time-limit 9s --interval 500ms";

/// Old texts, each with the one that replaces it.
type Changes<'a> = [(&'a str, &'a str)];

/// `tests/programs/shards.toml` with these texts replaced, beside its server.
fn shards(changes: &Changes<'_>) -> Folder {
    let folder = Folder::copy_of(&["cluster-cases/servers/web"]);
    folder.write("shards.py", include_str!("../programs/shards.py"));
    folder.write("shards.toml", include_str!("../programs/shards.toml"));
    changes.iter().for_each(|(old, new)| folder.edit("shards.toml", old, new));
    folder
}

fn run_shards(changes: &Changes<'_>, flags: &str) -> Option<Run> {
    Run::in_folder(shards(changes), &format!("run --system shards.toml {flags}"))
}

/// On a busy machine, an outage is no violation.
fn load(expects_outage: bool) -> Load {
    if expects_outage { Load::Alone } else { Load::Heavy }
}

fn groups(run: &Run) -> &Vec<Value> {
    run.results["checkers"]["groups"]["groups"]["each"].as_array().expect("groups")
}

#[test]
#[ignore = "second tier: needs Python"]
fn each_case_gets_its_verdict() {
    let all = fs::read_dir(in_repository("tests/cluster-cases")).expect("cases").flatten();
    let names =
        Vec::from_iter(all.flat_map(|one| one.file_name().into_string()).filter(|one| one != "servers"));
    assert_eq!(names.len(), 7);
    at_once(&names, |name| {
        let server = format!("cluster-cases/servers/{}", name.split('-').next().expect("a word"));
        let folder =
            Folder::copy_of(&["cluster-cases/servers/web", &server, &format!("cluster-cases/{name}")]);
        let case = folder.read("case.txt");
        let lines = Vec::from_iter(case.lines());
        reserve(load(lines[1] == "1"));
        let Some(run) = Run::in_folder(folder, lines[0]) else { return };
        let reasons = run.assert_ends(lines[1].parse().expect("an exit code"), "")["reasons"].to_string();
        for pattern in lines.iter().filter_map(|line| line.strip_prefix("must: ")) {
            let pattern = RegexBuilder::new(pattern).unicode(false).build().expect("a pattern");
            assert!(pattern.is_match(reasons.as_bytes()), "{name}: {reasons}");
        }
    });
}

/// A shipped system, the table of kinds that its `serves` needs, what else differs from `shards.toml`, the faults that it cannot
/// survive, and a `serves` that only counts nodes.
type Needs<'a> = (&'a str, &'a str, [&'a str; 2], &'a str, &'a str);

#[test]
#[ignore = "second tier: needs Python"]
fn a_group_need_not_serve_without_its_in_sync_replica_its_other_leaders_or_its_standby() {
    let systems: [Needs<'_>; 3] = [
        (
            "kafka-cluster",
            "kind = 'broker'\n[kinds]\ncontroller = { count = 3, clients = false }\nbroker = { count = 3 }",
            [r#""{broker-members}", "3", "none""#, "% 3"],
            "kill@n4+1s..7s",
            "up.controller >= 2 and up.broker >= 2",
        ),
        (
            "valkey-cluster",
            "",
            [r#""{members}", "3", "pairs""#, "% 3"],
            "kill@n1+1s..7s,kill@n2+1s..7s --nodes 6",
            "up.node == 2",
        ),
        (
            "patroni",
            "kind = 'db'\n[kinds]\netcd = { count = 3, clients = false }\ndb = { count = 2 }",
            [r#""{db-members}", "1", "none""#, "% 1"],
            "kill@n4+1s..7s",
            "up.etcd >= 2 and up.db >= 1",
        ),
    ];
    let twins = Vec::from_iter(systems.iter().flat_map(|one| [(one, false), (one, true)]));
    at_once(&twins, |&(&(name, kinds, [arguments, of_key], faults, weak), is_weak)| {
        let file = in_repository(&format!("workloads/src/systems/described/shipped/{name}.toml"));
        let shipped = fs::read_to_string(file).expect("a description");
        let own = shipped.lines().find(|line| line.starts_with("serves = ")).expect("`serves`");
        let serves = format!("{}\n{kinds}", if is_weak { format!("serves = '{weak}'") } else { own.into() });
        let changes = [
            (r#""{members}", "100", "none""#, arguments),
            ("% 100", of_key),
            (r#"serves = "healthy(leader) == 1""#, &*serves),
        ];
        reserve(load(is_weak));
        let Some(run) = run_shards(&changes, &format!("{SHORT} --faults {faults}")) else { return };
        run.assert_ends(is_weak.into(), if is_weak { "healthy" } else { "" });
    });
}

#[test]
#[ignore = "second tier: needs Python"]
fn one_wrong_group_of_100_is_named_and_its_signature_has_no_group() {
    let without_keys = ("of-key = \"key_number % 100\"\n", "");
    let cases = [
        ("\"second-leader\"", None, "shard/57"),
        ("\"stops\"", None, "shard/57"),
        ("\"stops\"", Some(without_keys), "57`"),
    ];
    at_once(&cases, |&(habit, change, named)| {
        reserve(load(habit == "\"stops\""));
        let changes = Vec::from_iter([("\"none\"", habit)].into_iter().chain(change));
        let Some(run) = run_shards(&changes, &format!("{SHORT} --nodes 3 --faults none")) else { return };
        let checkers = run.assert_ends(1, named)["checkers"].as_object().expect("checkers");
        let found = checkers.values().flat_map(|checker| checker["found"].as_array()).flatten();
        let names = Vec::from_iter(found.map(|violation| violation["name"].to_string()));
        assert!(!names.is_empty() && !names.concat().contains("57"), "{names:?}");
    });
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_group_that_vanishes_with_its_keys_is_an_outage_and_one_without_a_request_is_counted() {
    let flags = format!("{SHORT} --nodes 3 --faults none");
    reserve(load(true));
    let Some(run) = run_shards(&[("\"none\"", "\"vanishes\"")], &flags) else { return };
    let checkers = &run.assert_ends(1, "in `shard/57`")["checkers"];
    assert_eq!(checkers["groups"]["verdict"], "vacuous", "`of-key` puts no key into the new group");
    let named = |name: &str| groups(&run).iter().find(|group| group["name"] == name).expect(name);
    assert_eq!(named("shard/57")["members"].as_array().map(Vec::len), Some(0));
    let unasked = groups(&run).iter().filter(|group| group["requests"] == 0);
    assert_eq!(Vec::from_iter(unasked), [named("shard/100")]);
    assert!(run.file("report.html").contains("of which 1 got no request"));
}

#[test]
#[ignore = "second tier: needs Python"]
fn a_fault_in_a_named_group_hits_its_leader_and_the_time_is_forced_there() {
    let flags = format!("{SHORT} --nodes 3 --faults pause@leader:shard/5+1s..2s");
    let Some(run) = run_shards(&[], &flags) else { return };
    run.assert_ends(0, "");
    assert_eq!(run.faults("proven")[0]["nodes"], serde_json::json!(["n3"]));
    for group in groups(&run) {
        let number: usize = group["name"].as_str().expect("a name")[6..].parse().expect("a number");
        assert_eq!(group["worst"]["forced_ms"].as_f64() > Some(500.0), number % 3 == 2, "{group}");
    }
}

#[test]
fn a_mistake_in_the_tables_gets_one_line_with_its_place() {
    let kinds = ("[groups.shard]", "[kinds]\nstore = { count = 3 }\ngateway = { count = 1 }\n[groups.shard]");
    let mistakes: [(&Changes<'_>, &str, &str); 8] = [
        (&[("healthy(leader)", "healthy(leder)")], "", "shards.toml:16"),
        (&[("healthy(leader)", "up.store")], "", "there is no `up.store`"),
        (&[("key_number", "keys")], "", "`groups.shard.of-key` is wrong"),
        (&[("each = \"answer.groups\"\n", "")], "", "needs several groups"),
        (&[kinds], "", "does not say which nodes to ask"),
        (&[kinds, ("raft = false", "kind = 'stor'")], "", "unknown kind `stor`"),
        (&[kinds, ("raft = false", "kind = 'store'")], "--nodes 3", "have 4 nodes"),
        (&[], "--faults kill@leader:shards", "shard"),
    ];
    for (changes, flags, text) in mistakes {
        shards(changes).end(&format!("run --system shards.toml {flags}")).assert_refused(&[text]);
    }
    let folder = shards(&[]);
    folder.end("run --system shards.toml --exact").assert_refused(&["group"]);
    folder.end("tune --system shards.toml").assert_refused(&["--group shard"]);
    folder.end("tune --system shards.toml --group shard").assert_refused(&["does not run Raft", "--real"]);
    folder.end("tune --system rafture --group shard").assert_refused(&["omit --group"]);
}

#[test]
#[ignore = "second tier: needs Python"]
fn the_doctor_shows_the_groups_and_a_fault_in_one() {
    let doctor = |changes| has_python().then(|| shards(changes).end("doctor shards.toml"))?.if_possible();
    let Some(right) = doctor(&[]) else { return };
    for text in
        ["100 groups: shard/0 on n1 n2 n3", "`k0` is in `shard/0`", "it has no leader, and need not serve"]
    {
        right.assert_says(0, text);
    }
    let wrong = doctor(&[("% 100", "% 100 + 1")]).expect("it was possible");
    assert!(wrong.code != 0 && wrong.out.contains("`shard/100`, which no node reports"), "{}", wrong.out);
}

fn two_rafts() -> Folder {
    Folder::with(&[("two.toml", include_str!("../programs/two_rafts.toml"))])
}

#[test]
#[ignore = "second tier: takes long"]
fn a_situation_stays_in_its_group_and_is_proved_by_a_fact() {
    let situations =
        ["two-groups", "last-replica", "move", "old-leader"].map(|name| format!("situation:{name}"));
    let flags = format!("--faults {},kill,pause,partition,membership", situations.join(","));
    let line = format!("run --system two.toml {flags} --time-limit 80s --seed 1");
    let Some(run) = Run::in_folder(two_rafts(), &line) else { return };
    let visits = run.assert_ends(0, "")["checkers"]["faults"]["situations"].as_array().expect("visits");
    for (name, key) in
        [("two-groups", "proved"), ("last-replica", "proved"), ("move", "proved"), ("old-leader", "reached")]
    {
        assert!(
            visits.iter().any(|visit| visit["name"] == name && visit[key] == true),
            "{name}: {visits:#?}"
        );
    }
    for fault in run.faults("applied").iter().filter(|fault| fault["kind"] != "partition") {
        let nodes = fault["nodes"].as_array().expect("nodes").iter().flat_map(Value::as_str);
        let is_meta = fault["target"].as_str().is_some_and(|target| target.ends_with(":meta"));
        assert!(nodes.into_iter().all(|node| (node <= "n3") == is_meta), "{fault}");
    }
}

#[test]
#[ignore = "second tier: takes long"]
fn a_tuning_measures_the_named_group() {
    let flags = "--group data --real --candidates 150ms..300ms --failures kill --trials 3 --steady 1s --json";
    let Some(ended) = two_rafts().end(&format!("tune --system two.toml {flags}")).if_possible() else {
        return;
    };
    let text = ended.json().to_string();
    assert!(text.contains("the outage of a group ends when a status shows its new leader"), "{text}");
}

#[test]
#[ignore = "second tier: takes long"]
fn the_canary_of_a_night_hits_the_kind_that_has_the_data() {
    if !has_disk_faults() {
        return;
    }
    let Some(ended) = two_rafts().end("campaign --system two.toml --time-budget 40s").if_possible() else {
        return;
    };
    ended.assert_says(0, "`rollback@all` was found");
}
