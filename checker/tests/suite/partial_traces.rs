//! A system may leave out any kinds of events. Its correct traces stay correct then.

use std::collections::BTreeMap;

use rafture_checker::raft::traces::{Circumstances, check};
use rafture_checker::trace::{TraceEvent, parse_trace};

const KINDS: [&str; 8] = ["start", "save", "role", "append", "commit", "apply", "install", "restore"];

/// It leads term 1, and crashes with three entries that nobody else has. It removes them for the leader of term 2, and crashes again. Then it
/// gets a snapshot, and leads term 3.
const N1: &str = r#"{"time":1,"event":"start","term":0,"last_index":0,"last_term":0,"last_chain":0}
{"time":2,"event":"save","term":1,"vote":"n1"}
{"time":3,"event":"role","role":"leader","term":1}
{"time":4,"event":"append","first":1,"entries":[[1,11],[1,12]]}
{"time":5,"event":"commit","term":1,"index":1}
{"time":6,"event":"apply","first":1,"entries":[[1,11,100]]}
{"time":7,"event":"start","term":1,"vote":"n1","last_index":2,"last_term":1,"last_chain":12}
{"time":8,"event":"append","first":3,"entries":[[1,13],[1,14],[1,15]]}
{"time":9,"event":"start","term":1,"vote":"n1","last_index":5,"last_term":1,"last_chain":15}
{"time":20,"event":"save","term":2}
{"time":21,"event":"start","term":2,"last_index":2,"last_term":1,"last_chain":12}
{"time":22,"event":"install","index":3,"term":2,"chain":23}
{"time":23,"event":"restore","index":3,"term":2,"chain":23,"digest":102}
{"time":24,"event":"save","term":3,"vote":"n1"}
{"time":25,"event":"role","role":"leader","term":3}
{"time":26,"event":"append","first":4,"entries":[[3,34]]}
{"time":27,"event":"commit","term":3,"index":4}
{"time":28,"event":"apply","first":4,"entries":[[3,34,103]]}
"#;

/// It leads term 2. Its state machine is on disk, so it applies nothing after its last start.
const N2: &str = r#"{"time":1,"event":"start","term":0,"last_index":0,"last_term":0,"last_chain":0}
{"time":2,"event":"save","term":1,"vote":"n1"}
{"time":4,"event":"append","first":1,"entries":[[1,11],[1,12]]}
{"time":10,"event":"save","term":2,"vote":"n2"}
{"time":11,"event":"role","role":"leader","term":2}
{"time":12,"event":"append","first":3,"entries":[[2,23]]}
{"time":13,"event":"commit","term":2,"index":3}
{"time":14,"event":"apply","first":1,"entries":[[1,11,100],[1,12,101],[2,23,102]]}
{"time":24,"event":"save","term":3,"vote":"n1"}
{"time":26,"event":"append","first":4,"entries":[[3,34]]}
{"time":29,"event":"apply","first":4,"entries":[[3,34,103]]}
{"time":30,"event":"start","term":3,"vote":"n1","last_index":4,"last_term":3,"last_chain":34}
{"time":31,"event":"restore","index":4,"term":3,"chain":34,"digest":103}
"#;

/// The violations in these traces, if the system writes only these kinds. Both nodes are healthy for ten seconds at the end.
fn violations(texts: [&str; 2], kinds: &[&str]) -> Vec<String> {
    let is_written = |line: &&str| kinds.iter().any(|kind| line.contains(&format!(r#""event":"{kind}""#)));
    let trace = |text: &str| {
        parse_trace(text.split_inclusive('\n').filter(is_written).collect::<String>().as_bytes())
            .expect("a trace")
    };
    let names = ["n1", "n2"].map(str::to_owned);
    let traces: BTreeMap<String, Vec<TraceEvent>> = names.clone().into_iter().zip(texts.map(trace)).collect();
    let healthy = names.map(|name| (name, Vec::from_iter(Some(100..10_000_000_000)))).into();
    let outcome = check(&traces, &Circumstances { healthy, ..Circumstances::default() });
    outcome.violations.into_iter().map(|violation| violation.sentence).collect()
}

#[test]
fn no_choice_of_kinds_makes_correct_traces_invalid() {
    // Here the snapshot replaces an entry that the log still has.
    let stale = N1.replace(
        r#""term":2,"last_index":2,"last_term":1,"last_chain":12"#,
        r#""term":2,"last_index":5,"last_term":1,"last_chain":15"#,
    );
    assert_ne!(stale, N1);
    for choice in 0..1 << KINDS.len() {
        let kinds = KINDS.into_iter().enumerate().filter(|(bit, _)| choice >> bit & 1 == 1);
        let kinds: Vec<&str> = kinds.map(|(_, kind)| kind).collect();
        assert_eq!(violations([N1, N2], &kinds), [""; 0], "{kinds:?}");
        assert_eq!(violations([&stale, N2], &kinds), [""; 0], "{kinds:?}");
    }
}

#[test]
fn a_few_kinds_still_show_violations() {
    let shorter = N1.replace(
        r#"2,"last_index":2,"last_term":1,"last_chain":12"#,
        r#"1,"vote":"n1","last_index":0,"last_term":0,"last_chain":0"#,
    );
    assert_eq!(
        violations([&shorter, N2], &["start"]),
        ["`n1` lost synced entries 1 to 5 of its log in a restart"]
    );
    let behind = N2.replace(r#""first":4,"entries":[[3,34,103]]"#, r#""first":4,"entries":[]"#);
    let stuck = "`n2` has only 3 of 4 entries, although it and a majority were healthy for 10.0 s";
    assert_eq!(violations([N1, &behind], &["start", "apply"]), [stuck]);
}

#[test]
fn a_log_of_any_length_is_cut_at_once() {
    let long = format!(
        "{{\"time\":1,\"event\":\"install\",\"index\":{},\"term\":1,\"chain\":1}}\n{}\n",
        i64::MAX,
        r#"{"time":2,"event":"append","first":1,"entries":[]}"#
    );
    assert_eq!(violations([&long, ""], &KINDS), [""; 0]);
}
