//! The built-in node in the simulator for any library: the general checks accept it, and find its planted bugs.

use std::panic::catch_unwind;

use rafture_adaptor::host::Host;
use rafture_node::rules::{Defect, Rules};
use rafture_simulated_node::adaptor::{BuiltIn, SELF_CHECKS};
use rafture_simulator::{Case, Finding, Search, Subject, Test, play, replay, shrink};

fn rules(id: &str) -> Rules {
    id.parse::<Defect>().expect("a planted bug").rules
}

/// The first finding of a check in so many strict runs without the self-checks.
fn find(rules: Rules, check: &str, runs: usize) -> Option<(Host<BuiltIn>, Subject, Finding)> {
    let mut host = Host::new(BuiltIn::new(rules));
    let mut subject = Subject::of(&mut host).expect("a description").strict();
    subject.fix_setting(SELF_CHECKS, "false").expect("a setting");
    let mut search = Search::new(&subject, 1);
    let found = (0..runs).find_map(|_| {
        let case = search.next_case();
        let outcome = play(&mut host, &subject, &case, false).expect("it follows the protocol");
        search.add(case, &outcome).filter(|found| found.violation.signature().starts_with(check))
    });
    Some((host, subject, found?))
}

#[test]
#[ignore = "second tier: a long search"]
fn correct_nodes_are_not_accused() {
    assert!(Test::new(BuiltIn::new(Rules::ALL)).strict().run(500).acknowledged > 1000);
    assert!(find(Defect::ALL_LEGAL.rules, "", 500).is_none());
}

#[test]
fn each_check_finds_a_planted_bug() {
    let bugs = [
        ("mem-vote", "term"),
        ("vote-q-1", "quorum/votes"),
        ("vote-q-1", "one-leader"),
        ("self-ack", "quorum/entries"),
        ("fig8", "own-term"),
        ("match-regress", "progress/match-falls"),
        ("nack-as-match", "progress/match-untrue"),
        ("vote-no-logcheck", "durable"),
        ("no-prev-check", "log/"),
        ("nondet-apply", "state/hash"),
        ("no-dedup", "once"),
        ("read-local", "fresh-read"),
        ("no-noop", "catch-up"),
        ("hint-sticky", "members/leader"),
        ("no-prevote", "pre-vote"),
        ("no-checkquorum", "check-quorum/leads"),
        ("no-sticky", "check-quorum/deposed"),
        ("tl-sticky", "handover"),
        ("wait-leak", "replies"),
    ];
    let missed: Vec<_> = bugs.iter().filter(|(id, check)| find(rules(id), check, 3000).is_none()).collect();
    assert!(missed.is_empty(), "{missed:?}");
}

#[test]
fn a_case_gets_smaller_and_repeats_from_its_text() {
    let (mut host, subject, found) = find(rules("read-local"), "fresh-read", 3000).expect("a finding");
    let mut left = 0..1000;
    let small =
        shrink(&mut host, &subject, found, &mut || left.next().is_some()).expect("it follows the protocol");
    // A cut, a write at the new leader, and a read at the old one.
    assert!(small.case.size() <= 5, "{}", small.case);
    let text = small.case.to_string();
    let case = Case::parse(&text.replace('\n', "\r\n")).expect("a case");
    let [one, other] = [(); 2].map(|()| play(&mut host, &subject, &case, true).expect("a run"));
    assert!(one.events == other.events && one.violation == Some(small.violation));
    replay(BuiltIn::new(Rules::ALL), &text);
    assert!(catch_unwind(|| replay(BuiltIn::new(rules("read-local")), &text)).is_err());
}

#[test]
fn a_test_fails_with_the_case_unless_the_signature_is_known() {
    let run =
        |known: &str| catch_unwind(|| Test::new(BuiltIn::new(rules("tl-sticky"))).known(known).run(100));
    let mut known = String::new();
    while let Err(panic) = run(&known) {
        let message = panic.downcast::<String>().expect("a message");
        let signature = message.split(": ").next().expect("a signature");
        assert!(message.contains("{\"case\":1,") && !known.contains(signature), "{message}");
        known += &format!("{signature}\n");
    }
    assert!(!known.is_empty());
}
