//! What the terminal says about a failed run. `case.txt` explains each case of `tests/run-cases`.

use crate::command::{Ended, Folder, Load, has_python, reserve};

/// The end of the run that the first line of `case.txt` names.
fn run(case: &str) -> Option<Ended> {
    let folder = has_python().then(|| Folder::copy_of(&["server", &format!("run-cases/{case}")]))?;
    folder.end(folder.read("case.txt").lines().next().expect("arguments")).if_possible()
}

#[test]
#[ignore = "second tier: needs Python"]
fn two_broken_rules_are_two_violations_and_no_order_is_mentioned() {
    let Some(ended) = run("two-broken-rules") else { return };
    for text in [
        "invalid: Overbooked: ",
        "\nalso: wrong-price: ",
        "which breaks the rule",
        "Later answers break it too",
    ] {
        ended.assert_says(1, text);
    }
    assert!(!ended.out.contains("no order"), "{}", ended.out);
}

#[test]
#[ignore = "second tier: needs Python"]
fn an_outage_quotes_the_leader_although_followers_refuse_too() {
    // On a busy machine, an outage is no violation.
    reserve(Load::Alone);
    let Some(ended) = run("outage-quotes-a-follower") else { return };
    ended.assert_says(1, "has no services");
}

#[test]
#[ignore = "second tier: needs Python"]
fn the_story_quotes_a_log_line_in_local_time() {
    let Some(ended) = run("log-in-local-time") else { return };
    ended.assert_says(1, "the cache is corrupt");
}
