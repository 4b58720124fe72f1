//! Tests of the plan: what flags mean, what is refused, and what gets a warning.

use clap::Parser;

use rafture_nemesis::schedule::Anchor;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::faults::end_at;
use super::*;
use crate::run::arguments::TIME_LIMIT;
use crate::run::flags;

fn plan(flags: &str) -> Result<RunPlan, String> {
    let arguments = Arguments::try_parse_from(std::iter::once("run").chain(flags.split_whitespace()));
    RunPlan::new(&arguments.map_err(|error| error.to_string())?).map_err(|error| error.to_string())
}

#[test]
fn only_the_seed_of_a_long_run_aims_at_an_inferred_leader() {
    let plan = |flags: &str| plan(&format!("--system ../examples/rafture-bare.toml --seed 1 {flags}"));
    let aims = |flags| plan(flags).expect(flags).schedule.faults.iter().any(|one| one.fault.needs_leader());
    let many = "--time-limit 2m --faults kill,pause,partition,power-loss,torn-write,slow-disk,loss,hold";
    assert_eq!((aims("--faults kill,partition"), aims(many)), (false, true));
}

#[test]
fn an_open_loop_has_enough_clients_for_any_workloads() {
    let six = "--workload set,bank,counter,register,queue,append";
    assert_eq!([plan(six).is_ok(), plan(&format!("{six} --rate 100")).is_ok()], [false, true]);
}

fn warnings(flags: &str) -> Vec<String> {
    let plan = plan(flags).expect(flags);
    plan.warnings(&*plan.arguments.configured_system().expect("a system"))
}

#[test]
fn what_cannot_take_effect_is_a_warning() {
    let bare = "--system ../examples/rafture-bare.toml";
    for (flags, start) in [
        (format!("{bare} --faults kill@leader"), "`kill@leader` needs the leader, and"),
        (format!("{bare} --faults hold:election"), "`hold:election"),
        ("--system galera --faults pause@follower".into(), "`pause@follower` needs the leader, and"),
        ("--pack".into(), "`--pack` has no effect without `--exact`"),
        ("--system etcd --self-checks on".into(), "`--self-checks` has no effect"),
    ] {
        let warnings = warnings(&flags);
        assert!(matches!(&warnings[..], [only] if only.starts_with(start)), "{flags}: {warnings:?}");
    }
    for flags in ["--faults kill@leader --nodes 1", "--time-limit 2m", "--faults kill,pause --time-limit 2m"]
    {
        assert_eq!(warnings(&format!("{bare} {flags}")), [""; 0], "{flags}");
    }
    assert_eq!(warnings("--exact --pack --faults kill@leader --self-checks on"), [""; 0]);
}

#[test]
fn no_shipped_description_has_a_warning() {
    for shipped in systems::described::SHIPPED {
        assert_eq!(systems::named(shipped.name).expect("a system").profile().warnings, [""; 0]);
    }
}

#[test]
fn the_flag_for_self_checks_wins_over_all_others() {
    for (flags, expected) in [
        ("", true),
        ("--rate 100", false),
        ("--rate 100 --defect mem-log", true),
        ("--rate 100 --self-checks on", true),
        ("--defect mem-log --self-checks off", false),
    ] {
        assert_eq!(
            plan(&format!("--faults kill {flags}")).expect(flags).has_self_checks(),
            expected,
            "{flags}"
        );
    }
    let without = plan("--faults power-loss --self-checks off").expect("a plan");
    assert_eq!((without.has_self_checks(), without.arguments.audit_disks), (false, None));
}

/// The plan of a command line, with the usual flags of its system.
fn plan_of_line(line: &str) -> Result<RunPlan, Box<dyn std::error::Error>> {
    let line = flags::all().try_get_matches_from(shlex::split(line).expect("a line").into_iter().skip(1))?;
    Ok(RunPlan::new(&flags::meaning(&flags::typed(&line)?)?)?)
}

#[test]
fn the_command_of_a_plan_makes_the_same_plan() {
    const CHOICES: &[&[&str]] = &[
        &[
            "--system etcd --option read=serializable",
            "--system galera",
            "--system 'maelstrom:cat -u' --latency 5ms",
            "--system kafka",
        ],
        &["--nodes 3", "--nodes 5", "--nodes 7"],
        &[
            "--faults none",
            "--faults 'kill=0.5s@n2, pause'",
            "--faults kill+0s..1s,pause@n1+2s..2500ms",
            "--faults situation:restart,kill",
        ],
        &["--time-limit 40s", "--time-limit 1.5m"],
        &["--interval 2s", "--interval 700ms"],
        &["--rate 12.5", "--rate 500", "--concurrency 2n"],
        &["--observer off", "--observer", "--observer=false"],
        &["--keep-going", "--keep-going=true", "--fail-fast", "--keep-going no"],
        &["--self-checks off", "--late-messages false", "--model ./model.py"],
        &["--name=-x", "--store 'my runs'", "--keep all"],
    ];
    let (mut random, mut plans) = (ChaCha8Rng::seed_from_u64(1), 0);
    for _ in 0..100 {
        let chosen =
            CHOICES.iter().filter_map(|one| one.choose(&mut random).filter(|_| random.random_bool(0.6)));
        let line = chosen.fold("rafture run".to_owned(), |line, flag| format!("{line} {flag}"));
        let Ok(one) = plan_of_line(&line) else { continue };
        let other = plan_of_line(&one.command).expect(&one.command);
        assert_eq!(serde_json::json!(one), serde_json::json!(other), "{line}");
        plans += 1;
    }
    assert!(plans > 50, "only {plans} lines had a plan");
}

#[test]
fn faults_turn_flags_of_the_node_on_unless_the_user_turns_them_off() {
    for (flags, expected) in [
        ("--faults kill", (None, None)),
        ("--faults kill --trial-crashes", (Some(true), None)),
        ("--faults power-loss,loss", (Some(true), Some(true))),
        ("--faults power-loss,loss --trial-crashes false --late-messages false", (Some(false), Some(false))),
    ] {
        let arguments = plan(flags).expect("a plan").arguments;
        assert_eq!((arguments.audit_disks, arguments.late_messages), expected, "{flags}");
    }
}

#[test]
fn the_default_faults_are_possible_with_any_number_of_nodes() {
    for (nodes, expected) in [(1, "kill,pause"), (2, "kill,pause,partition"), (5, "kill,pause,partition")] {
        let plan = plan(&format!("--time-limit 5s --nodes {nodes}")).expect("a plan");
        assert_eq!(plan.arguments.faults, Some(expected.into()), "{nodes} nodes");
    }
}

/// A plan with a schedule in a file. Errors show the path of the file as `FILE`.
fn plan_with(schedule: &str, flags: &str) -> Result<RunPlan, String> {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("my schedule.toml");
    std::fs::write(&path, schedule).expect("a file");
    let words = ["run", "--schedule"].into_iter().chain([path.to_str().expect("a path")]);
    let arguments = Arguments::try_parse_from(words.chain(flags.split_whitespace()));
    let plan =
        RunPlan::new(&arguments.map_err(|error| error.to_string())?).map_err(|error| error.to_string());
    plan.map_err(|error| error.replace(path.to_str().expect("a path"), "FILE"))
}

const LEADERS: &str = r#"
[[phase]]
lasts = "1s"
[[phase]]
sequence = [{ fault = "kill@leader", for = "500ms" }, { fault = "pause@there", when = "leader-elected", within = "2s", for = "1s" }]
[[phase]]
lasts = "1s"
"#;

#[test]
fn a_schedule_decides_the_length_of_the_run() {
    let plan = plan_with(LEADERS, "--seed 3").expect("a plan");
    assert_eq!((plan.time_limit(), &plan.arguments.faults), (Duration::from_millis(5500), &None));
    assert_eq!(plan.schedule.end, Some(Anchor { at_ms: 1000, after: Some(1) }));
    assert!(plan.command.starts_with("rafture run --schedule '/"), "{}", plan.command);
    assert!(plan.command.ends_with("my schedule.toml' --seed 3"), "{}", plan.command);
    let longer = plan_with(LEADERS, "--time-limit 30s").expect("a plan");
    assert_eq!((longer.time_limit(), longer.schedule.end), (TIME_LIMIT.0, Some(end_at(TIME_LIMIT.0))));
    assert!(longer.command.contains(" --time-limit 30s "), "{}", longer.command);
}

/// Random, written by hand, or with a time limit: the recorded schedule has the same faults, and records the same again.
#[test]
fn a_recorded_schedule_makes_the_same_plan() {
    let folder = tempfile::tempdir().expect("a folder");
    let random = plan("--seed 5 --interval 1s --time-limit 20s --nodes 3 --store here").expect("a plan");
    let waiting = plan_with(LEADERS, "--seed 3 --nodes 3 --store here").expect("a plan");
    let longer = plan_with(LEADERS, "--seed 3 --nodes 3 --store here --time-limit 20s").expect("a plan");
    for one in [random, waiting, longer] {
        let text = one.recorded(folder.path());
        let path = folder.path().join(SCHEDULE_FILE);
        std::fs::write(&path, &text).expect("a file");
        let command = text.lines().nth(1).and_then(|line| line.strip_prefix("# rafture run")).expect(&text);
        let other = plan(command).expect("a plan");
        assert_eq!(other.schedule.faults, one.schedule.faults, "{command}");
        let given = |plan: &RunPlan| (plan.time_limit(), plan.arguments.seed, plan.arguments.nodes);
        assert_eq!(given(&other), given(&one));
        assert_eq!(other.recorded(folder.path()), text);
        assert_eq!(other.in_folder(folder.path()).command, format!("rafture run{command}"));
    }
}

#[test]
fn a_wrong_schedule_is_refused_with_file_line_and_column() {
    for (schedule, flags, expected) in [
        (
            LEADERS,
            "--faults kill",
            "`--schedule` and `--faults` exclude each other (hint: leave one of them out)",
        ),
        (
            LEADERS,
            "--time-limit 4s",
            "FILE:5:66: `pause@there` can last until 4500ms, but the time limit is 4s (hint: --time-limit 4500ms, or leave it out)",
        ),
        (
            LEADERS,
            "--system etcd --observer off",
            "FILE:5:66: `leader-elected` needs a trace or a status, and `etcd` has none in this run (hint: when = { log = \"a line that matches\" })",
        ),
        ("[end]\nat = \"0s\"", "", "FILE:1:1: the schedule is empty (hint: lasts = \"10s\")"),
        (
            "[[fault]]\nfault = \"kill@n4\"\nfor = \"1s\"",
            "--nodes 3",
            "FILE:2:10: `kill@n4` is not possible with 3 nodes (hint: at least 4)",
        ),
    ] {
        assert_eq!(plan_with(schedule, flags).expect_err(flags), expected);
    }
    assert!(
        plan("--schedule /nowhere").is_err_and(|error| { error.starts_with("cannot read `/nowhere`: ") })
    );
    assert!(plan("--schedule /dev/zero").is_err_and(|error| error.contains("too large")));
}

#[test]
fn a_wrong_argument_is_one_line() {
    for (flags, start) in [
        ("--system mongo", "unknown system `mongo` (hint: one of"),
        ("--option read=fast", "`rafture` has no option `read` (hint: it has none)"),
        (
            "--system etcd --option speed=high",
            "`etcd` has no option `speed` (hint: it has `read`, `fsync`, `snapshots`, `verify`, `watches`, `snapshot-catchup-entries`, \
             `compaction-batch-limit`, `compaction-sleep-interval`, `backend-batch-interval`, `backend-batch-limit`, \
             `watch-progress-notify-interval`)",
        ),
        (
            "--system etcd --option read=fast",
            "the option `read` of `etcd` cannot be `fast` (hint: one of linearizable, serializable)",
        ),
        ("--option read", "invalid option `read` (hint: --option NAME=VALUE)"),
        ("--option a=1 --option a=2", "the option `a` is given twice"),
        ("--system etcd --network proxy", "`etcd` cannot be tested with `--network proxy`"),
        ("--system etcd --defect read-local", "`etcd` has no planted bugs"),
        (
            "--self-checks off --faults kill --trial-crashes",
            "`--trial-crashes` does not work with `--self-checks off`",
        ),
        ("--system etcd --late-messages", "`--late-messages` is only for the built-in node"),
        ("--faults bit-flip --trial-crashes", "`--trial-crashes` does not work with faults that destroy"),
        ("--program /bin/true", "`--program` does not work with `rafture`"),
        ("--system etcd --program /no/etcd", "cannot read `/no/etcd`: "),
        ("--option latency=5ms", "`--latency` is only for programs for Maelstrom"),
        (
            "--system maelstrom:cat --option topology=line",
            "`--topology` is only for the workload `broadcast`",
        ),
        ("--system maelstrom:cat --option latency=soon", "invalid latency `soon` (hint: "),
        ("--system maelstrom:cat --option availability=0.9", "invalid availability `0.9` (hint: "),
        ("--system maelstrom:cat --workload set", "`maelstrom:cat` does not support `"),
        ("--workload chess", "unknown workload `chess` (hint: one of"),
        ("--consistency best", "unknown consistency `best` (hint: one of"),
        ("--consistency serializable", "`serializable` does not apply to the workload `register`"),
        ("--workload set,bank,set", "`set,bank,set` has a workload twice (hint: leave one out)"),
        (
            "--workload set,bank --concurrency 3",
            "3 clients are too few for these workloads (hint: --concurrency 4)",
        ),
        ("--defect bugs", "unknown defect `bugs` (hint: one of"),
        ("--nodes 0", "a cluster cannot have 0 nodes"),
        ("--concurrency 0", "invalid number of clients `0`"),
        ("--concurrency 300n", "invalid number of clients `300n`"),
        ("--heartbeat 200ms", "a heartbeat every 200ms is too slow"),
        ("--rate -1", "error: unexpected argument"),
        ("--time-limit 0s", "`--time-limit`, `--interval` and `--operation-timeout` must be longer"),
    ] {
        let error = plan(flags).expect_err(flags);
        assert!(error.starts_with(start), "{flags}: {error}");
        assert!(start.starts_with("error") || !error.contains('\n'), "{error}");
    }
    assert!(plan("--faults meteor").is_err_and(|error| error.contains("meteor")));
}

#[test]
fn no_fault_of_a_sequence_gives_way_to_a_slow_restart() {
    for (faults, is_open) in [("kill,pause", true), ("kill+0s..1s,pause+1s..2s", false)] {
        let plan = RunPlan::new(&Arguments { faults: Some(faults.into()), ..Arguments::default() });
        assert_eq!(plan.expect(faults).has_open_pace(), is_open);
    }
}
