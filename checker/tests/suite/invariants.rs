//! Raft's invariants: a correct trace, a variant that violates each invariant, and unusual but legal traces.

use std::collections::BTreeMap;

use rafture_checker::raft::traces::{Circumstances, FinalLog, Monitor, check, leader_changes};
use rafture_checker::trace::{TraceEvent, parse_trace};
use rafture_checker::verdict::Verdict;

/// Two terms: `n1` leads term 1 and commits two entries, `n2` takes over and commits a third.
const N1: &str = r#"{"event":"start","time":1,"term":0,"vote":null,"last_index":0,"last_term":0,"last_chain":0}
{"event":"save","time":2,"term":1,"vote":"n1"}
{"event":"role","time":3,"role":"leader","term":1,"leader":"n1"}
{"event":"append","time":4,"first":1,"entries":[[1,11],[1,12]]}
{"event":"commit","time":5,"term":1,"index":2}
{"event":"apply","time":6,"first":1,"entries":[[1,11,100],[1,12,101]]}
{"event":"start","time":20,"term":1,"vote":"n1","last_index":2,"last_term":1,"last_chain":12}
{"event":"save","time":21,"term":2,"vote":null}
{"event":"append","time":22,"first":3,"entries":[[2,23]]}
{"event":"commit","time":23,"term":2,"index":3}
{"event":"apply","time":24,"first":1,"entries":[[1,11,100],[1,12,101],[2,23,102]]}
"#;
const N2: &str = r#"{"event":"start","time":1,"term":0,"vote":null,"last_index":0,"last_term":0,"last_chain":0}
{"event":"save","time":2,"term":1,"vote":"n1"}
{"event":"append","time":5,"first":1,"entries":[[1,11],[1,12]]}
{"event":"save","time":10,"term":2,"vote":"n2"}
{"event":"role","time":11,"role":"leader","term":2,"leader":"n2"}
{"event":"append","time":12,"first":3,"entries":[[2,23]]}
{"event":"commit","time":13,"term":2,"index":3}
{"event":"apply","time":14,"first":1,"entries":[[1,11,100],[1,12,101],[2,23,102]]}
"#;

type Traces = BTreeMap<String, Vec<TraceEvent>>;

fn traces(n1: &str, n2: &str) -> Traces {
    let trace = |text: &str| parse_trace(text.as_bytes()).expect("a trace");
    Traces::from([("n1".into(), trace(n1)), ("n2".into(), trace(n2))])
}

/// Each violation with the name of its invariant.
fn broken(n1: &str, n2: &str) -> Vec<String> {
    let outcome = check(&traces(n1, n2), &Circumstances::default());
    assert_eq!(outcome.verdict == Verdict::Valid, outcome.violations.is_empty());
    let line = |violation: &rafture_checker::raft::traces::BrokenInvariant| {
        format!("{}: {}", violation.invariant.name(), violation.sentence)
    };
    let traces = traces(n1, n2);
    let mut events = Vec::from_iter(
        traces.values().enumerate().flat_map(|(node, all)| all.iter().map(move |one| (node, one))),
    );
    events.sort_by_key(|(_, event)| event.time);
    let mut monitor = Monitor::default();
    assert!(traces.keys().map(|name| monitor.add_node(name)).eq(0..2));
    events.into_iter().for_each(|(node, event)| monitor.add(node, event.time, &event.body));
    assert_eq!(monitor.violations().is_empty(), outcome.violations.is_empty(), "a monitor agrees");
    outcome.violations.iter().map(line).collect()
}

/// Replaces the first `from`, which must exist.
fn with(text: &str, from: &str, to: &str) -> String {
    assert!(text.contains(from), "{from} in {text}");
    text.replacen(from, to, 1)
}

#[test]
fn a_correct_trace_is_valid_and_an_empty_one_unknown() {
    assert_eq!(broken(N1, N2), [""; 0]);
    assert_eq!(check(&Traces::new(), &Circumstances::default()).verdict, Verdict::Unknown);
    assert_eq!(leader_changes(&traces(N1, N2)), [(3, "n1", 1), (11, "n2", 2)]);
}

#[test]
fn two_leaders_of_a_term() {
    let n2 = with(
        N2,
        r#""time":5,"first""#,
        r#""time":5,"role":"leader","term":1,"leader":"n2","event":"role"}
{"event":"append","time":5,"first""#,
    );
    let n2 = with(&n2, r#"{"event":"append","time":5,"role""#, r#"{"time":5,"role""#);
    assert_eq!(broken(N1, &n2), ["election-safety: `n2` and `n1` were both leader of term 1"]);
}

#[test]
fn votes_terms_and_entries_lost_in_a_restart() {
    let start = r#""time":20,"term":1,"vote":"n1","last_index":2,"last_term":1,"last_chain":12"#;
    let restarted = |to: &str| broken(&with(N1, start, to), N2);
    let cases = [
        (
            r#""time":20,"term":0,"vote":null,"last_index":2,"last_term":1,"last_chain":12"#,
            "durable-state: `n1` went back from term 1 to term 0 after a restart",
        ),
        (
            r#""time":20,"term":1,"vote":null,"last_index":2,"last_term":1,"last_chain":12"#,
            "durable-state: `n1` lost its vote for `n1` in term 1 after a restart",
        ),
        (
            r#""time":20,"term":1,"vote":"n1","last_index":1,"last_term":1,"last_chain":11"#,
            "durable-state: `n1` lost synced entries 2 to 2 of its log in a restart",
        ),
        (
            r#""time":20,"term":1,"vote":"n1","last_index":0,"last_term":0,"last_chain":0"#,
            "durable-state: `n1` lost synced entries 1 to 2 of its log in a restart",
        ),
    ];
    for (to, expected) in cases {
        assert_eq!(restarted(to), [expected]);
        // If a fault destroyed data of this node, it is not a violation. Data loss of another node does not matter.
        let traces = traces(&with(N1, start, to), N2);
        let with_data_loss = |node: &str| {
            let nodes_with_data_loss = [node.to_owned()].into();
            check(&traces, &Circumstances { nodes_with_data_loss, ..Circumstances::default() }).verdict
        };
        assert_eq!([with_data_loss("n1"), with_data_loss("n2")], [Verdict::Valid, Verdict::Invalid], "{to}");
    }
    let twice = with(N2, r#""term":2,"vote":"n2"}"#, r#""term":1,"vote":"n2"}"#);
    assert_eq!(broken(N1, &twice), ["durable-state: `n2` voted for both `n1` and `n2` in term 1"]);
}

#[test]
fn equal_entries_after_different_logs() {
    let n2 = with(N2, r#""first":1,"entries":[[1,11],[1,12]]"#, r#""first":1,"entries":[[1,11],[1,99]]"#);
    let found = broken(N1, &n2);
    assert_eq!(
        found[0],
        "log-matching: entry 2 of term 1 has the checksum 00000063 on `n2`, but 0000000c on `n1`"
    );
}

#[test]
fn a_leader_without_a_committed_entry() {
    // Its log ended at index 1, so it writes its first entry at the index of a committed one.
    let n2 = r#"{"event":"append","time":5,"first":1,"entries":[[1,11]]}
{"event":"role","time":11,"role":"leader","term":2,"leader":"n2"}
{"event":"append","time":12,"first":2,"entries":[[2,22]]}
"#;
    let n1 = N1.split_inclusive('\n').take(6).collect::<String>();
    assert_eq!(
        broken(&n1, n2),
        [
            "leader-completeness: `n2` became leader of term 2 without entry 2, which `n1` had committed in term 1: its log ended at 1"
        ]
    );
    // Its log is long enough, but has another entry at the committed index.
    let n2 = n2.replace("[[1,11]]", "[[1,11],[0,77]]").replace(r#""first":2"#, r#""first":3"#);
    assert_eq!(
        broken(&n1, &n2),
        [
            "leader-completeness: `n2` became leader of term 2 without entry 2, which `n1` had committed in term 1: its log had another entry there"
        ]
    );
}

#[test]
fn different_entries_or_states_at_one_index() {
    let n2 = with(N2, "[2,23,102]", "[2,23,999]");
    assert_eq!(
        broken(N1, &n2),
        [
            "state-machine-safety: `n2` and `n1` applied the same entry at index 3, but have different states after it"
        ]
    );
    let n2 = with(N2, "[1,12,101]", "[0,12,101]");
    assert_eq!(
        broken(N1, &n2),
        ["state-machine-safety: `n2` applied an entry of term 0 at index 2, but `n1` one of term 1"]
    );
}

#[test]
fn an_overwritten_applied_entry() {
    let n1 = with(N1, r#""first":3,"entries":[[2,23]]"#, r#""first":2,"entries":[[0,7],[2,23]]"#);
    assert_eq!(
        broken(&n1, N2),
        [
            "committed-immutable: `n1` overwrote entry 2 of term 1, which it had applied, with an entry of term 0"
        ]
    );
}

#[test]
fn a_wrong_step() {
    let mistake = r#"{"event":"mistake","time":15,"sentence":"n2 votes for n1"}"#;
    assert_eq!(broken(N1, &format!("{N2}{mistake}\n")), ["self-check: n2 votes for n1"]);
}

#[test]
fn a_node_that_never_catches_up() {
    let n1 = with(N1, ",[2,23,102]]}", "]}");
    let behind = |healthy| {
        let healthy = [("n1".to_owned(), Vec::from([healthy]))].into();
        let found =
            check(&traces(&n1, N2), &Circumstances { healthy, ..Circumstances::default() }).violations;
        found.into_iter().map(|violation| violation.sentence).collect::<Vec<_>>()
    };
    let end = 4_000_000_000;
    assert_eq!(behind(14..100), [""; 0], "it has just applied another entry");
    assert_eq!(behind(13..end), [""; 0], "entry 3 was applied later");
    let expected = "`n1` has only 2 of 3 entries, although it and a majority were healthy for 4.0 s";
    assert_eq!(behind(14..end), [expected]);
}

#[test]
fn an_applied_entry_that_most_final_logs_lack() {
    let log = |first, entries: &[(u64, u32)]| Some(FinalLog { first, entries: entries.into() });
    let found = |n2, n3| {
        let final_logs = [("n1".into(), log(3, &[(2, 23)])), ("n2".into(), n2), ("n3".into(), n3)].into();
        let found = check(&traces(N1, N2), &Circumstances { final_logs, ..Circumstances::default() });
        found.violations.into_iter().map(|violation| violation.sentence).collect::<Vec<_>>()
    };
    let short = || log(1, &[(1, 11), (1, 12)]);
    assert_eq!(found(short(), log(4, &[(2, 24)])), [""; 0], "a snapshot has the entry");
    assert_eq!(found(short(), None), [""; 0], "an unknown log may have it");
    let lost = "`n1` applied entry 3, but the final logs of `n2`, `n3` do not have it (1 of 3 applied entries are lost)";
    assert_eq!(found(short(), short()), [lost]);
    assert_eq!(found(short(), log(3, &[(1, 13)])), [lost]);
}

#[test]
fn a_node_may_crash_after_it_removed_entries_that_are_not_committed() {
    let tail = with(N1, "[[1,11],[1,12]]}", "[[1,11],[1,12],[1,13]]}");
    assert_eq!(broken(&tail, N2), ["durable-state: `n1` lost synced entries 3 to 3 of its log in a restart"]);
    let cut = with(&tail, r#""time":20,"term":1,"vote":"n1""#, r#""time":20,"term":2,"vote":null"#);
    assert_eq!(broken(&cut, N2), [""; 0], "the leader of term 2 has another entry 3");
    let committed = with(&cut, r#"2,"last_term":1,"last_chain":12"#, r#"1,"last_term":1,"last_chain":11"#);
    assert_eq!(
        broken(&committed, N2),
        ["durable-state: `n1` lost synced entries 2 to 3 of its log in a restart"]
    );
}

#[test]
fn unusual_but_legal_traces_are_valid() {
    // The leader commits and applies entries that it has not synced yet.
    let early = r#"{"event":"commit","time":11,"term":2,"index":3}
{"event":"apply","time":11,"first":1,"entries":[[1,11,100],[1,12,101],[2,23,102]]}
{"event":"append","time":12"#;
    assert_eq!(broken(N1, &with(N2, r#"{"event":"append","time":12"#, early)), [""; 0]);
    // The node was killed after a sync and before it wrote the line: the recovered log is longer than the traced one.
    let longer = with(
        N1,
        r#""last_index":2,"last_term":1,"last_chain":12"#,
        r#""last_index":4,"last_term":1,"last_chain":14"#,
    );
    assert_eq!(broken(&longer, N2), [""; 0]);
    // Entries of the new leader replace uncommitted ones, in the trace or without a line in it.
    let tail = with(N1, "[[1,11],[1,12]]}", "[[1,11],[1,12],[1,13]]}");
    let tail = with(
        &tail,
        r#""last_index":2,"last_term":1,"last_chain":12"#,
        r#""last_index":3,"last_term":1,"last_chain":13"#,
    );
    assert_eq!(broken(&tail, N2), [""; 0]);
    let unseen = with(
        &tail,
        r#""term":1,"vote":"n1","last_index":3,"last_term":1,"last_chain":13"#,
        r#""term":2,"vote":null,"last_index":3,"last_term":2,"last_chain":23"#,
    );
    assert_eq!(broken(&unseen, N2), [""; 0]);
    // The leader has entries in memory when it is elected. It syncs them together with its own first entry.
    let memory = with(
        N2,
        r#"{"event":"append","time":5,"first":1,"entries":[[1,11],[1,12]]}
"#,
        "",
    );
    let memory =
        with(&memory, r#""first":3,"entries":[[2,23]]"#, r#""first":1,"entries":[[1,11],[1,12],[2,23]]"#);
    assert_eq!(broken(N1, &memory), [""; 0]);
}
