//! Properties of a merge, on attempts that a seed draws.

use std::path::PathBuf;

use rafture_reports::results::violations::{Kind, Violation};
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::json;

use super::*;
use crate::batch::campaign::merge::merge_night;

const SEEDS: u64 = 60;
const CELLS: usize = 6;

#[derive(Debug, Clone, Copy, PartialEq)]
enum End {
    Passed,
    Violated,
    NeverStarted,
    Killed,
    KilledAfterViolation,
}

/// The attempt number `id` of a night. Its violation has a signature of its own.
fn attempt(id: usize, shards: &str, end: End, is_exploring: bool) -> Attempt {
    let shards = Vec::from_iter(shards.split(' ').map(|shard| shard.parse::<Shard>().expect(shard)));
    let is_killed = matches!(end, End::Killed | End::KilledAfterViolation);
    let cells = (0..CELLS).filter(|&cell| shards.iter().any(|shard| shard.has(cell)));
    let run = |(number, cell): (usize, usize)| {
        let verdict = match end {
            End::Violated | End::KilledAfterViolation if number == 0 => Verdict::Invalid,
            End::NeverStarted => Verdict::Harness,
            _ => Verdict::Valid,
        };
        let entry =
            Entry::broken(cell, format!("run {cell}"), "mine", String::new(), String::new(), id as f64);
        let mut run = Entry { verdict, ..entry };
        let found = Violation::new(Kind::History, &format!("of {id}"), "");
        run.facts.violations.extend((verdict == Verdict::Invalid).then_some(found));
        run.facts.is_drawn = is_exploring;
        run
    };
    let runs = cells.take(if is_killed { 1 } else { CELLS }).enumerate().map(run).collect();
    let record = json!({
        "name": "n", "night": "7", "file": "", "cells": if is_exploring { 1 } else { CELLS }, "shards": shards, "build": "a",
        "started_at": format!("2027-01-01T00:00:{id:02}Z"), "spent_s": 0.1 * id as f64, "ended": !is_killed,
        "setup": { "is_exploring": is_exploring },
    });
    Attempt {
        format: Format,
        record: serde_json::from_value(record).expect("a record"),
        canaries: Vec::new(),
        runs,
    }
}

fn verdict(all: &[Attempt]) -> Verdict {
    merged(all).expect("a night").summary(None).verdict
}

#[test]
fn attempts_in_any_order_and_grouping_make_one_night_with_all_violations() {
    let mut verdicts = BTreeSet::new();
    for seed in 0..SEEDS {
        let (mut random, folder) = (ChaCha8Rng::seed_from_u64(seed), tempfile::tempdir().expect("a folder"));
        let night = |store: &str| folder.path().join(store).join("n/nights/7");
        let (of, is_exploring) = (random.random_range(1..=3), seed % 2 == 0);
        let rare = [End::Violated, End::NeverStarted, End::Killed, End::KilledAfterViolation];
        let draw = |_| {
            let end = if random.random_bool(0.7) {
                End::Passed
            } else {
                *rare.choose(&mut random).expect("an end")
            };
            (random.random_range(1..=of), end)
        };
        let drawn = Vec::from_iter((0..=seed % 5).map(draw));
        let mut stores = Vec::<PathBuf>::new();
        for (id, &(number, end)) in drawn.iter().enumerate() {
            stores.push(night(&id.to_string()));
            attempt(id, &format!("{number}/{of}"), end, is_exploring).write(&stores[id]).expect("a night");
        }
        let at_once = merge_night(&stores, &night("all")).expect("a merge");

        // Each step merges some stores into another one, which may be that of a shard. Some stores come twice.
        let mut last = merge_night(&stores[..1], &night("copy")).expect("a merge");
        stores.push(night("copy"));
        while stores.len() > 1 {
            stores.shuffle(&mut random);
            let sources = stores.split_off(random.random_range(1..stores.len()));
            last = merge_night(&sources, &stores[0]).expect("a merge");
        }
        let context = format!("seed {seed}: {drawn:?} of {of}\n{}", at_once.terminal());
        assert_eq!(json!(last), json!(at_once), "{context}");

        let is_violated = |end| matches!(end, End::Violated | End::KilledAfterViolation);
        for (id, _) in drawn.iter().enumerate().filter(|(_, (_, end))| is_violated(*end)) {
            assert!(at_once.terminal().contains(&format!("1 × history/of-{id} ")), "{context}");
        }
        let has_violation = drawn.iter().any(|(_, end)| is_violated(*end));
        let is_complete = (1..=of).all(|number| drawn.contains(&(number, End::Passed)));
        let passes = is_complete && !has_violation;
        assert_eq!(at_once.verdict == Verdict::Invalid, has_violation, "{context}");
        assert_eq!(at_once.verdict == Verdict::Valid, passes, "{context}");
        assert_eq!(
            ["<error", "<failure"].iter().all(|tag| !at_once.junit().contains(tag)),
            passes,
            "{context}"
        );
        verdicts.insert(at_once.verdict);
    }
    assert_eq!(
        Vec::from_iter(verdicts),
        [Verdict::Valid, Verdict::Unknown, Verdict::Harness, Verdict::Invalid]
    );
}

#[test]
fn shards_of_different_sizes_must_cover_the_night() {
    for is_exploring in [false, true] {
        let night = |shards: &[&str]| {
            let all =
                shards.iter().enumerate().map(|(id, shard)| attempt(id, shard, End::Passed, is_exploring));
            merged(&Vec::from_iter(all)).expect("a night").record.stopped
        };
        assert_eq!(night(&["1/2", "2/4", "4/4", "1/4"]), None);
        assert_eq!(night(&["1/2", "2/4", "1/4"]).as_deref(), Some("Shard 4/4 is missing"));
    }
}

#[test]
fn shards_of_different_builds_make_no_valid_night() {
    for (build, expected) in
        [(Some("a"), Verdict::Valid), (Some("b"), Verdict::Harness), (None, Verdict::Valid)]
    {
        let mut all = [attempt(0, "1/2", End::Passed, false), attempt(1, "2/2", End::Passed, false)];
        all[1].record.build = build.map(Into::into);
        assert_eq!(verdict(&all), expected, "{build:?}");
    }
}

#[test]
fn a_shard_without_a_run_does_not_hide_behind_another() {
    let mut all = [attempt(0, "1/2", End::Passed, true), attempt(1, "2/2", End::Passed, true)];
    all[1].runs.clear();
    assert_eq!(verdict(&all), Verdict::Vacuous);
}

#[test]
fn a_stored_night_of_several_shards_takes_the_rest_of_its_unfinished_shard() {
    let mut old = attempt(0, "1/2 2/2", End::Passed, false);
    old.runs.pop();
    (old.record.ended, old.record.unfinished, old.record.build) = (false, vec![old.record.shards[1]], None);
    assert_eq!(verdict(std::slice::from_ref(&old)), Verdict::Unknown);
    assert_eq!(verdict(&[old, attempt(1, "2/2", End::Passed, false)]), Verdict::Valid);
}
