//! Each promise is broken once, beside the nearest samples that a correct system can give.

use serde_json::{Value, json};

use super::*;
use crate::trace::TraceBody;

const MS: u64 = 1_000_000;

/// The answers of a cluster, one in each millisecond.
#[derive(Default)]
struct Run {
    answers: Vec<Answer>,
    now_ms: u64,
    lives: BTreeMap<usize, (u64, u64)>,
}

impl Run {
    fn say(&mut self, node: usize, sample: Value) -> &mut Run {
        let (life, disk) = self.lives.get(&node).copied().unwrap_or_default();
        let (asked, sample) = (self.now_ms * MS + 1, serde_json::from_value(sample).expect("a sample"));
        self.now_ms += 1;
        self.answers.push(Answer {
            group: None,
            time: self.now_ms * MS,
            asked,
            node: format!("n{node}"),
            life,
            disk,
            sample,
        });
        self
    }

    fn restart(&mut self, node: usize) -> &mut Run {
        self.lives.entry(node).or_default().0 += 1;
        self
    }

    fn replace(&mut self, node: usize) -> &mut Run {
        self.lives.entry(node).or_default().1 += 1;
        self.restart(node)
    }

    /// All three nodes answer every 20 ms until this time.
    fn until(&mut self, end_ms: u64, sample: impl Fn(usize, u64) -> Value) -> &mut Run {
        while self.now_ms < end_ms {
            for node in 1..=3 {
                self.say(node, sample(node, self.now_ms));
            }
            self.now_ms += 17;
        }
        self
    }

    fn violations(&self, change: impl FnOnce(&mut Circumstances)) -> Vec<BrokenPromise> {
        let mut circumstances = Circumstances {
            nodes: ["n1", "n2", "n3"].map(String::from).into(),
            promises: Promises::all(),
            catch_up: Duration::from_secs(3),
            election_timeout: Some(Duration::from_millis(300)),
            ..Circumstances::default()
        };
        change(&mut circumstances);
        check(&mut self.answers.iter().cloned(), &circumstances).violations
    }

    fn judged(&self, change: impl FnOnce(&mut Circumstances)) -> Vec<&'static str> {
        let mut names: Vec<_> = self.violations(change).iter().map(|one| one.invariant.name()).collect();
        names.dedup();
        names
    }

    fn broken(&self) -> Vec<&'static str> {
        self.judged(|_| {})
    }
}

const NONE: [&str; 0] = [];

fn state(role: &str, term: u64, last: u64, commit: u64) -> Value {
    json!({ "role": role, "term": term, "last": last, "commit": commit })
}

fn role_of(node: usize) -> &'static str {
    if node == 1 { "leader" } else { "follower" }
}

/// n1 leads term 2, and all nodes have ten entries.
fn healthy() -> Run {
    let mut run = Run::default();
    run.until(50, |node, _| state(role_of(node), 2, 10, 10));
    run
}

fn fault(node: &str, from_ms: u64, to_ms: u64, harm: Harm) -> Disturbance {
    Disturbance { time: from_ms * MS..to_ms * MS, nodes: vec![node.into()], harm }
}

fn cut(node: &str, from_ms: u64, to_ms: u64) -> Disturbance {
    fault(node, from_ms, to_ms, Harm::Cut(from_ms * MS..to_ms * MS))
}

#[test]
fn two_leaders_count_only_in_whole_samples() {
    let torn = |one: &mut Circumstances| one.promises = Promises::default();
    let mut run = healthy();
    // Its role is still that of term 1, and its term is already the next one.
    run.restart(2).say(2, state("leader", 1, 10, 10)).say(2, state("leader", 2, 10, 10));
    assert_eq!((run.broken(), run.judged(torn)), (vec!["one-leader"], vec![]));
    run.say(2, state("leader", 2, 10, 10)).say(2, state("leader", 2, 10, 10));
    assert_eq!(run.judged(torn), ["one-leader"]);
    assert_eq!(run.judged(|one| one.promises = Promises::all().without(&[Promise::OneLeader])), NONE);
    assert_eq!(run.judged(|one| one.has_data_loss = true), NONE);
}

#[test]
fn numbers_may_fall_only_in_a_restart() {
    assert_eq!(healthy().say(2, state("follower", 1, 10, 10)).broken(), ["term"]);
    assert_eq!(healthy().say(2, state("follower", 2, 10, 9)).broken(), ["commit"]);
    assert_eq!(healthy().restart(2).say(2, state("follower", 1, 9, 0)).broken(), NONE);
}

#[test]
fn a_leader_and_a_majority_keep_their_term() {
    assert_eq!(healthy().restart(1).say(1, state("follower", 1, 10, 0)).broken(), ["term"]);
    assert_eq!(healthy().replace(1).say(1, state("follower", 1, 0, 0)).broken(), NONE);
    let mut run = healthy();
    run.restart(2).restart(3).say(2, state("follower", 1, 10, 0)).say(3, state("follower", 1, 10, 0));
    assert_eq!(run.broken(), ["term"]);
}

#[test]
fn a_follower_may_store_its_leader_in_place_of_its_vote() {
    for (role, later, expected) in [
        ("follower", [(Some("n2"), Some("n2")); 2], &[][..]),
        ("candidate", [(None, Some("n2")), (None, None)], &[]),
        ("follower", [(None, Some("n2")), (Some("n3"), Some("n2"))], &["vote"]),
        ("leader", [(None, Some("n1")); 2], &["vote"]),
    ] {
        let mut run = Run::default();
        run.say(1, json!({ "term": 1, "role": role, "vote": "n1" }));
        for (vote, leader) in later {
            run.say(1, json!({ "term": 1, "role": "follower", "vote": vote, "leader": leader }));
        }
        assert_eq!(run.broken(), expected, "{role} {later:?}");
    }
}

#[test]
fn only_the_vote_of_a_leader_must_survive_a_restart() {
    let voted = |role: &str, vote: Option<&str>| json!({ "term": 1, "role": role, "vote": vote });
    for (role, restarts, vote, expected) in [
        ("follower", false, Some("n2"), &["vote"][..]),
        ("follower", false, None, &["vote"]),
        ("follower", true, Some("n2"), &[]),
        ("leader", true, None, &["vote"]),
        ("leader", true, Some("n1"), &[]),
    ] {
        let mut run = Run::default();
        run.say(1, voted(role, Some("n1")));
        if restarts {
            run.restart(1);
        }
        assert_eq!(run.say(1, voted("follower", vote)).broken(), expected, "{role} {restarts} {vote:?}");
    }
}

#[test]
fn a_committed_entry_is_on_a_majority() {
    let (ahead, behind) = (state("leader", 2, 12, 12), state("follower", 2, 11, 10));
    assert_eq!(healthy().say(1, ahead.clone()).say(2, behind.clone()).broken(), NONE);
    // The answer of n3 is older than the commit.
    assert_eq!(healthy().say(3, behind.clone()).say(1, ahead.clone()).say(2, behind.clone()).broken(), NONE);
    assert_eq!(
        healthy().say(1, ahead.clone()).say(2, behind.clone()).say(3, behind.clone()).broken(),
        ["durable"]
    );
    // n3 had the entry before it was replaced.
    assert_eq!(healthy().say(1, ahead).say(2, behind.clone()).replace(3).say(3, behind).broken(), NONE);
}

#[test]
fn an_entry_that_a_majority_never_had_is_not_called_lost() {
    let (ahead, behind) = (state("leader", 2, 12, 12), state("follower", 2, 11, 10));
    let has_hint = |run: &mut Run| {
        run.say(2, behind.clone()).say(3, behind.clone()).violations(|_| {})[0]
            .sentence
            .contains("without a majority")
    };
    assert!(has_hint(healthy().say(1, ahead.clone())));
    assert!(!has_hint(healthy().say(1, ahead.clone()).restart(2)));
    assert!(!has_hint(healthy().say(1, ahead).say(3, state("follower", 2, 12, 10))));
}

#[test]
fn a_leader_has_the_commits_of_earlier_terms() {
    let mut run = healthy();
    run.say(1, state("leader", 2, 12, 12));
    assert_eq!(run.say(3, state("leader", 3, 12, 10)).broken(), NONE);
    assert_eq!(run.say(2, state("leader", 4, 11, 10)).broken(), ["durable"]);
}

#[test]
fn equal_indexes_have_equal_hashes() {
    let hashed = |applied: u64, hash: &str| json!({ "applied": applied, "hash": hash });
    let torn = |one: &mut Circumstances| one.promises = Promises::default();
    let mut run = Run::default();
    run.until(100, |_, _| hashed(5, "a"))
        .say(2, hashed(5, "b"))
        .say(2, hashed(6, "b"))
        .say(2, hashed(6, "b"));
    assert_eq!((run.broken(), run.judged(torn)), (vec!["state"], vec![]));
    run.until(200, |node, _| hashed(7, if node == 3 { "c" } else { "d" }));
    assert_eq!(run.judged(torn), ["state"]);
}

#[test]
fn a_healthy_node_catches_up_also_without_load() {
    let lagging = |progress: fn(u64) -> u64| {
        let mut run = healthy();
        run.until(4000, |node, ms| state(role_of(node), 2, 900, if node == 3 { progress(ms) } else { 900 }));
        run
    };
    let stuck = lagging(|_| 10);
    assert_eq!(stuck.broken(), ["catch-up"]);
    assert_eq!(lagging(|ms| 10 + ms / 100).broken(), NONE);
    let mut busy = lagging(|_| 10);
    busy.answers
        .iter_mut()
        .filter(|one| one.node == "n1" && one.time / MS / 100 == 20)
        .for_each(|one| one.asked -= 300 * MS);
    assert_eq!(busy.broken(), NONE);
    assert_eq!(stuck.judged(|one| one.disturbances.push(fault("n2", 0, 4000, Harm::Stop))), ["catch-up"]);
    assert_eq!(stuck.judged(|one| one.disturbances.push(fault("n1", 1900, 2000, Harm::Slow))), NONE);
    assert_eq!(stuck.judged(|one| one.disturbances.push(fault("n3", 0, 2000, Harm::Stop))), NONE);
}

#[test]
fn a_machine_that_stands_still_accuses_nobody() {
    let lagging = |node, _| state(role_of(node), 2, 20, if node == 3 { 10 } else { 20 });
    let mut run = healthy();
    run.until(1000, lagging).now_ms = 9000;
    assert_eq!(run.until(10_000, lagging).broken(), NONE);
}

#[test]
fn healthy_nodes_agree_on_term_leader_and_members() {
    let base = json!({ "term": 2, "leader": "a", "members": ["a", "b", "c"] });
    for (key, value, expected) in [
        ("members", json!(["c", "b", "a"]), &[][..]),
        ("members", json!(["a", "b"]), &["members"]),
        ("leader", json!("b"), &["catch-up"]),
        ("term", json!(1), &["catch-up"]),
    ] {
        let sample = |node, _| {
            let mut sample = base.clone();
            sample["role"] = role_of(node).into();
            if node == 3 {
                sample[key] = value.clone();
            }
            sample
        };
        assert_eq!(Run::default().until(4000, sample).broken(), expected, "{key}: {value}");
    }
}

#[test]
fn a_node_that_is_cut_off_steps_down_and_begins_no_terms() {
    let mut leads = healthy();
    leads.until(2000, |node, _| state(role_of(node), 2, 10, 10));
    assert_eq!(leads.judged(|one| one.disturbances.push(cut("n1", 100, 1900))), ["check-quorum"]);
    assert_eq!(leads.judged(|one| one.disturbances.push(cut("n1", 100, 900))), NONE);
    let is_paused = [cut("n1", 100, 1900), fault("n1", 900, 1000, Harm::Stop)];
    assert_eq!(leads.judged(|one| one.disturbances.extend(is_paused)), NONE);
    for (terms, expected) in [(2, &[][..]), (3, &["pre-vote"])] {
        let sample = |node, ms: u64| match node {
            3 => state("candidate", 2 + terms.min(ms / 300), 10, 10),
            _ => state(role_of(node), 2, 10, 10),
        };
        let mut run = healthy();
        assert_eq!(
            run.until(2000, sample).judged(|one| one.disturbances.push(cut("n3", 100, 1900))),
            expected
        );
    }
}

#[test]
fn healthy_leaders_are_not_deposed_again_and_again() {
    let run = |terms: u64| {
        let mut run = Run::default();
        run.until(1000 * terms, |node, ms| state(role_of(node), 1 + ms / 1000, 10, 10));
        run
    };
    assert_eq!((run(2).broken(), run(3).broken()), (vec![], vec!["pre-vote"]));
    assert_eq!(run(3).judged(|one| one.disturbances.push(fault("n3", 0, 4000, Harm::Stop))), ["pre-vote"]);
    assert_eq!(run(3).judged(|one| one.disturbances.push(fault("n1", 1800, 1900, Harm::Stop))), NONE);
    assert_eq!(run(3).judged(|one| one.transfers.push(Transfer { time: 0..1, is_done: true })), NONE);
}

#[test]
fn a_healthy_majority_elects_a_leader_whatever_the_others_do() {
    let mut run = healthy();
    run.until(4000, |_, _| state("follower", 2, 10, 10));
    assert_eq!(run.judged(|one| one.disturbances.push(fault("n1", 0, 4000, Harm::Slow))), ["pre-vote"]);
    assert_eq!(run.judged(|one| one.disturbances.extend([cut("n1", 0, 4000), cut("n2", 0, 2000)])), NONE);
    assert_eq!(run.judged(|one| one.disturbances.extend([cut("n1", 0, 1999), cut("n2", 2300, 4000)])), NONE);
    // The node that does not answer may lead.
    run.answers.retain(|answer| answer.node != "n1" || answer.time < 50 * MS);
    assert_eq!(run.broken(), NONE);
}

#[test]
fn most_transfers_of_a_healthy_cluster_succeed() {
    let transfers = |done: u64| (0..6).map(move |n| Transfer { time: n * MS..n * MS + 1, is_done: n < done });
    assert_eq!(healthy().judged(|one| one.transfers.extend(transfers(3))), NONE);
    assert_eq!(healthy().judged(|one| one.transfers.extend(transfers(2))), ["transfer"]);
    let under_faults = |one: &mut Circumstances| {
        one.transfers.extend(transfers(0));
        one.disturbances.push(fault("n2", 0, 10, Harm::Stop));
    };
    assert_eq!(healthy().judged(under_faults), NONE);
}

#[test]
fn only_promises_with_all_their_parts_count_as_checked() {
    let nodes = vec!["n1".to_owned(), "n4".to_owned()];
    let circumstances = Circumstances { nodes, catch_up: Duration::from_secs(1), ..Circumstances::default() };
    let outcome = check(&mut healthy().answers.into_iter(), &circumstances);
    let checked: Vec<&str> = outcome.checked.iter().map(|promise| promise.name()).collect();
    assert_eq!(checked, ["one-leader", "term", "commit", "durable", "catch-up", "calm"]);
    assert_eq!(outcome.samples["n4"], 0);
}

#[test]
fn samples_show_elections_and_snapshots() {
    let sample = |role: &str, term: u64, last: u64, snapshot: u64| {
        let sample = json!({ "role": role, "term": term, "last": last, "snapshot": snapshot });
        serde_json::from_value::<Sample>(sample).expect("a sample")
    };
    let before = sample("follower", 1, 100, 50);
    let since = |now: Sample| events(Some(&before), &now);
    assert_eq!(since(sample("follower", 1, 120, 50)), []);
    assert!(matches!(
        since(sample("leader", 2, 101, 50))[..],
        [TraceBody::Save { term: 2, .. }, TraceBody::Role { role: Role::Leader, .. }]
    ));
    assert!(matches!(since(sample("follower", 1, 120, 98))[..], [TraceBody::Snapshot { index: 98, .. }]));
    assert!(matches!(since(sample("follower", 1, 910, 900))[..], [TraceBody::Install { index: 900, .. }]));
    assert!(matches!(events(None, &before)[..], [TraceBody::Start { term: 1, .. }]));
    let mut run = healthy();
    run.say(2, state("candidate", 3, 10, 10));
    let nodes = ["n1", "n2", "n3"].map(String::from);
    let reached = situations(&mut run.answers.into_iter(), &nodes).reached;
    assert!(reached.values().any(|sighting| sighting.state.role == Role::Candidate && sighting.node == 1));
}

#[test]
fn a_node_need_not_catch_up_while_the_others_are_still_starting() {
    let behind = |others_answer: bool| {
        let mut run = Run::default();
        run.say(2, json!({"commit": 9})).restart(1);
        while run.now_ms < 10_000 {
            run.say(1, json!({"commit": 0})).now_ms += 20;
            if others_answer {
                run.say(2, json!({"commit": 9}));
            }
        }
        run.judged(|_| {})
    };
    assert_eq!((behind(false), behind(true)), (vec![], vec!["catch-up"]));
}

#[test]
fn a_promise_has_the_name_of_its_rule_and_its_id_but_not_both_at_once() {
    let read = |table: Value| serde_json::from_value::<Promises>(table).map_err(|error| error.to_string());
    let by_id = read(json!({ "one-leader": false, "transfer": true })).expect("promises");
    assert_eq!(
        [Promise::OneLeader, Promise::Term, Promise::Transfer].map(|one| by_id.has(one)),
        [false, true, true]
    );
    assert_eq!(Vec::from_iter(by_id.asked()), [Promise::Transfer]);
    assert_eq!(read(json!({ "election-safety": false, "leadership-transfer": true })), Ok(by_id));
    let twice = read(json!({ "one-leader": false, "election-safety": true }));
    assert!(twice.is_err_and(|error| error.contains("two names of one rule")));
    // This rule has two checks.
    let ambiguous = read(json!({ "persistent-state": false }));
    assert!(ambiguous.is_err_and(|error| error.contains("`election-safety`, `term`, `vote`")));
}

#[test]
fn the_catalogue_has_exactly_the_promises_that_are_checks() {
    let checks = Promise::ALL.iter().filter(|(promise, _)| *promise <= Promise::Transfer);
    let listed = crate::raft::rules::SAMPLES.0.iter().map(|(_, id, _)| id);
    assert_eq!(Vec::from_iter(checks.map(|(_, id)| id)), Vec::from_iter(listed));
}

#[test]
fn the_time_in_which_no_node_answers_is_no_time_without_a_leader() {
    let judged = |step_ms: u64, kills: u64| {
        let mut run = Run::default();
        while run.now_ms < 6000 {
            run.say(1, json!({"term": 1, "role": "follower"})).now_ms += step_ms;
        }
        run.judged(|all| {
            all.nodes.truncate(1);
            let starts = (0..kills).map(|kill| kill * step_ms + 100);
            all.disturbances.extend(starts.map(|start| fault("n1", start, start + 500, Harm::Stop)));
        })
    };
    assert_eq!([judged(20, 0), judged(1000, 0)], [["pre-vote"]; 2]);
    assert_eq!(judged(5000, 0), NONE);
    assert_eq!(judged(1000, 6), NONE, "each kill lies between two answers");
}
