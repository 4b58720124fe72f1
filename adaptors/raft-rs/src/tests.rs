//! The simulator in the tests of a library: a short search, and a saved case.

use rafture_simulator::{Test, replay};

use crate::RaftRs;

#[test]
fn a_short_search_finds_nothing_new() {
    Test::new(RaftRs).known(include_str!("../known.txt")).run(300);
}

/// The bug of <https://github.com/tikv/raft-rs/issues/555>. No release has its fix.
#[test]
#[should_panic(expected = "progress/next-behind-match/append-reply")]
fn a_late_refusal_puts_the_next_index_behind_the_match_index() {
    replay(RaftRs, include_str!("next-behind-match.json"));
}
