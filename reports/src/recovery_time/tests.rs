//! Made-up runs of 20 s with a write in each millisecond. All times here are milliseconds.

use std::time::Duration;

use rafture_checker::raft::samples::Answer;
use rafture_checker::write_gaps::WriteGaps;
use serde_json::json;

use super::*;
use crate::FaultSpan;
use crate::measure::RunHistory;

const MS: u64 = 1_000_000;

#[derive(Default)]
struct Run<'a> {
    /// Kind, start and end. Each affects n1.
    faults: &'a [(&'a str, u64, u64)],
    gaps: &'a [(u64, u64)],
    dead_keys: &'a [(u64, u64)],
    forced: &'a [(u64, u64)],
    stalls: &'a [(u64, u64)],
    /// Time, node, role, term and commit index.
    statuses: &'a [(u64, &'a str, &'a str, u64, u64)],
    has_no_probes: bool,
}

impl Run<'_> {
    fn measure(&self) -> RecoveryTimes {
        let mut writes = WriteGaps::default();
        let served =
            (0..20_000).filter(|time| self.gaps.iter().all(|(from, until)| time <= from || time >= until));
        served.for_each(|time| writes.acknowledge(time * MS));
        let span = |(id, &(kind, from, until)): (u64, &(&str, u64, u64))| FaultSpan {
            id,
            kind: kind.into(),
            nodes: vec!["n1".into()],
            planned_ns: from * MS,
            applied_ns: Some(from * MS),
            undone_ns: Some(until * MS),
            ..FaultSpan::default()
        };
        let faults: Vec<FaultSpan> = (0..).zip(self.faults).map(span).collect();
        let taking = faults.iter().filter(|fault| !["loss", "delay"].contains(&&*fault.kind));
        let answer = |&(time, node, role, term, commit): &(u64, &str, &str, u64, u64)| {
            let sample = json!({"role": role, "term": term, "commit": commit});
            let line = json!({"time": time * MS, "asked": time * MS, "node": node, "life": 1, "disk": 0, "sample": sample});
            Answer::deserialize(line).expect("an answer")
        };
        let times =
            |all: &[(u64, u64)]| all.iter().map(|(from, until)| from * MS..until * MS).collect::<Vec<_>>();
        let observations = Observations {
            history: &RunHistory::default(),
            faults: &faults,
            writes: &writes,
            dead_keys: &times(self.dead_keys),
            end_ns: 20_000 * MS,
            forced: &times(self.forced),
            stalls: &times(self.stalls),
            returns: &taking.filter_map(|fault| Some((fault.id, fault.undone_ns?))).collect(),
            probe_interval: (!self.has_no_probes).then_some(Duration::from_millis(20)),
        };
        observations
            .measure(&Statuses::polled(&mut self.statuses.iter().map(answer)))
            .expect("there are writes")
    }

    #[track_caller]
    fn gives(&self, expected: &[&str]) {
        let text = |fault: &FaultTime| match (&fault.cause, fault.counted_with) {
            (Some(cause), _) => format!("{cause}: {}, forced {}", fault.time(), fault.forced_ms),
            (None, Some(id)) => format!("with {id}"),
            (None, None) => "harmless".into(),
        };
        assert_eq!(self.measure().each.iter().map(text).collect::<Vec<_>>(), expected);
    }
}

fn run<'a>(faults: &'a [(&'a str, u64, u64)], gaps: &'a [(u64, u64)], forced: &'a [(u64, u64)]) -> Run<'a> {
    Run { faults, gaps, forced, ..Run::default() }
}

#[test]
fn the_time_without_a_majority_is_forced() {
    let kill = &[("kill", 1000, 4000)];
    run(kill, &[(1000, 4300)], &[(1000, 4000)]).gives(&["kill: 300 ms, forced 3000"]);
    run(kill, &[(1000, 4300)], &[(1000, 2000), (2100, 4000)]).gives(&["kill: 400 ms, forced 2900"]);
    run(kill, &[(1000, 4010), (4020, 4220)], &[(1000, 4000)]).gives(&["kill: 200 ms, forced 3000"]);
}

#[test]
fn a_fault_is_not_harmless_while_a_key_is_dead() {
    let kill = &[("kill", 1000, 4000)];
    Run { dead_keys: &[(1010, 4200)], ..run(kill, &[], &[]) }.gives(&["kill: 3.19 s, forced 0"]);
    Run { dead_keys: &[(1010, 4200)], ..run(kill, &[(1000, 1300)], &[]) }.gives(&["kill: 3.20 s, forced 0"]);
    assert!(Run { dead_keys: &[(1010, 20_000)], ..run(kill, &[], &[]) }.measure().each[0].at_least);
}

#[test]
fn nothing_is_forced_on_a_system_that_serves_without_a_majority() {
    run(&[("kill", 1000, 4000)], &[(1000, 1700)], &[(1000, 4000)]).gives(&["kill: 700 ms, forced 0"]);
}

#[test]
fn a_gap_belongs_to_the_fault_that_began_it_and_not_to_those_that_overlap_it() {
    let faults = &[("loss", 500, 6000), ("partition", 1000, 3000), ("pause", 2000, 5000)];
    let overlapping = run(faults, &[(2003, 3953)], &[]);
    overlapping.gives(&["harmless", "harmless", "pause: 1.95 s, forced 0"]);
    assert_eq!(overlapping.measure().summary.count, 1);
}

#[test]
fn a_combination_is_named_and_counted_once() {
    let faults = &[("loss", 500, 6000), ("kill", 1000, 3000), ("pause", 2000, 5000)];
    run(faults, &[(2000, 3200)], &[(2000, 3000)]).gives(&[
        "harmless",
        "with 2",
        "kill + pause: 200 ms, forced 1000",
    ]);
    run(faults, &[(1000, 2500)], &[]).gives(&["harmless", "kill + pause: 1.50 s, forced 0", "with 1"]);
    run(faults, &[(1500, 1700)], &[]).gives(&["with 1", "kill + loss: 200 ms, forced 0", "harmless"]);
}

#[test]
fn the_end_of_a_fault_causes_a_gap_soon_or_not_at_all() {
    let partition = &[("partition", 1000, 2000)];
    run(partition, &[(2800, 3100)], &[]).gives(&["partition: 300 ms, forced 0"]);
    run(partition, &[(200, 900), (9000, 9300)], &[]).gives(&["harmless"]);
}

#[test]
fn a_stall_of_the_machine_is_no_recovery_time_unless_a_fault_began_the_gap() {
    let kill = run(&[("kill", 1000, 2000)], &[(1000, 1200), (2500, 3400)], &[]);
    let stalled = Run { stalls: &[(1000, 1500), (2500, 3500)], ..kill };
    stalled.gives(&["kill: 200 ms, forced 0"]);
    assert_eq!(stalled.measure().machine_gaps, 1);
}

#[test]
fn an_election_is_not_timed_by_a_leader_that_gave_no_status_meanwhile() {
    let before = [790, 890, 990].map(|time| (time, "n2", "follower", 1, 10));
    let statuses = &[&before[..], &[(3900, "n2", "leader", 2, 10)]].concat();
    assert_eq!(
        Run { statuses, ..run(&[("kill", 1000, 2000)], &[(1000, 4000)], &[]) }.measure().each[0].phases,
        None
    );
}

#[test]
fn the_pauses_of_a_light_load_are_no_recovery_time() {
    let kill = &[("kill", 1000, 2000)];
    run(kill, &[(400, 1020)], &[]).gives(&["harmless"]);
    run(kill, &[(400, 1300)], &[]).gives(&["kill: 300 ms, forced 0"]);
    let pauses: Vec<(u64, u64)> = (0..100).map(|number| (200 * number, 200 * (number + 1))).collect();
    Run { has_no_probes: true, ..run(kill, &pauses, &[]) }.gives(&["harmless"]);
}

#[test]
fn a_cluster_that_never_recovers_has_a_lower_bound() {
    run(&[("kill", 1000, 4000)], &[(1000, 30_000)], &[(1000, 4000)])
        .gives(&["kill: at least 16.00 s, forced 3000"]);
}

#[test]
fn statuses_split_a_recovery_and_show_when_a_node_has_caught_up() {
    let statuses = &[
        (990, "n1", "leader", 1, 10),
        (990, "n2", "follower", 1, 10),
        (990, "n3", "candidate", 7, 2),
        (1010, "n3", "candidate", 8, 2),
        (1200, "n2", "candidate", 2, 10),
        (1270, "n2", "leader", 2, 10),
        (1990, "n2", "leader", 2, 50),
        (2100, "n1", "follower", 2, 49),
        (2400, "n1", "follower", 2, 50),
    ];
    let first = |faults| Run { statuses, ..run(faults, &[(1000, 1300)], &[]) }.measure().each.remove(0);
    let kill = first(&[("kill", 1000, 2000)]);
    assert_eq!(kill.phases, Some(Phases { detection_ms: 200.0, election_ms: 70.0, first_commit_ms: 30.0 }));
    assert_eq!(kill.catch_up_ms, Some(400.0));
    assert_eq!(first(&[("kill", 1000, 2000), ("pause", 2150, 2390)]).catch_up_ms, None);
}

#[test]
fn a_summary_has_only_the_quantiles_that_its_count_supports() {
    let text = |count: u32, unrecovered: u32| {
        let time = |number| Time { ms: f64::from(100 + number), at_least: number == unrecovered };
        Summary::of(&(1..=count).map(time).collect::<Vec<_>>()).to_string()
    };
    assert_eq!(text(2, 0), "longest 102 ms");
    assert_eq!(text(5, 0), "median 103 ms, longest 105 ms");
    assert_eq!(text(10, 7), "median 105 ms, p90 at least 109 ms, longest at least 110 ms");
    assert!(!text(99, 0).contains("p99") && text(100, 0).contains("p99 199 ms"));
}
