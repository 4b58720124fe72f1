//! Locks that know their owner, as Hazelcast's Jepsen tests record them. There, only the value of a successful operation
//! has the `client` and the `fence`.
//!
//! `every_order` tests locks whose owner is the process.

use rafture_checker::check::{Limits, Question, check};
use rafture_checker::history::{History, Reader};
use rafture_checker::models::ModelKind;
use rafture_checker::witness;
use serde_json::Value;

/// Operations `process type f value`, one event a line.
fn history(script: &str) -> History {
    let event = |line: &str| {
        let mut words = line.trim().splitn(4, ' ');
        let [process, kind, f] = [(); 3].map(|()| words.next().expect("a word"));
        let value = words.next().unwrap_or("nil");
        format!("{{:process {process}, :type :{kind}, :f :{f}, :value {value}}}\n")
    };
    let text: String = script.trim().lines().map(event).collect();
    let mut reader = Reader::new(None);
    let read = reader.feed(text.as_bytes()).and_then(|()| reader.finish());
    read.unwrap_or_else(|error| panic!("{error}: {text}")).history
}

fn verdict(model: ModelKind, script: &str) -> String {
    let history = history(script);
    let limits = Limits { witness: true, memory_bytes: Some(16 << 20), ..Limits::NONE };
    match check(&history, &Question::strongest(model), &limits) {
        Ok(outcome) => {
            if outcome.failure.is_none() {
                assert_eq!(witness::verify(&history, (model, &Value::Null), &outcome.witness), Ok(()));
            }
            outcome.failure.map_or_else(|| outcome.verdict.to_string(), |failure| failure.anomaly.to_string())
        }
        Err(error) => format!("line {}: {error}", error.line.unwrap_or(0)),
    }
}

#[test]
fn a_client_keeps_its_lock_when_its_process_number_changes() {
    let script = |last: &str| {
        format!(
            r#"0 invoke acquire 1
               0 ok acquire {{:client "a", :fence 1}}
               0 invoke acquire 2
               0 info acquire 2
               7 invoke release 3
               7 ok release {{:client "a", :fence 0}}
               1 invoke acquire 4
               1 ok acquire {last}"#
        )
    };
    let later = script(r#"{:client "b", :fence 2}"#);
    assert_eq!(ModelKind::of(&history(&later)), Some(ModelKind::FencedMutex));
    assert_eq!(verdict(ModelKind::FencedMutex, &later), "valid");
    assert_eq!(verdict(ModelKind::ReentrantFencedMutex, &later), "valid");
    assert_eq!(verdict(ModelKind::OwnerMutex, &script(r#"{:client "b", :fence 1}"#)), "valid");
    let nameless = script("{:fence 2}");
    assert_eq!(
        verdict(ModelKind::FencedMutex, &nameless),
        "line 8: the value has no `client`, but that of other operations has one"
    );
}

#[test]
fn a_later_owner_has_a_higher_token() {
    let script = |fence: u64| {
        format!(
            r#"0 invoke acquire 1
               0 ok acquire {{:client "a", :fence 5}}
               0 invoke release 2
               0 ok release {{:client "a", :fence 0}}
               1 invoke acquire 3
               1 ok acquire {{:client "b", :fence {fence}}}"#
        )
    };
    assert_eq!(verdict(ModelKind::FencedMutex, &script(6)), "valid");
    assert_eq!(verdict(ModelKind::FencedMutex, &script(5)), "token not higher");
    assert_eq!(verdict(ModelKind::OwnerMutex, &script(5)), "valid");
}

/// The first operation of process 0 never completed, so its client has no name.
#[test]
fn an_unknown_client_may_be_any_client() {
    let script = |f: &str| {
        format!(
            r#"0 invoke {f} 1
               0 info {f} 1
               1 invoke release 2
               1 ok release {{:client "b", :fence 0}}"#
        )
    };
    for model in [ModelKind::OwnerMutex, ModelKind::ReentrantMutex, ModelKind::OwnerSemaphore(2)] {
        assert_eq!(verdict(model, &script("acquire")), "valid", "{model}");
        assert_eq!(verdict(model, &script("release")), "released by non-owner", "{model}");
    }
}

/// Only the user knows whether a lock may be reentrant.
#[test]
fn the_same_history_is_right_for_a_reentrant_lock_only() {
    let script = "0 invoke acquire
                  0 ok acquire {:fence 1}
                  0 invoke acquire
                  0 ok acquire {:fence 1}
                  0 invoke release
                  0 ok release";
    assert_eq!(ModelKind::of(&history(script)), Some(ModelKind::FencedMutex));
    assert_eq!(verdict(ModelKind::FencedMutex, script), "acquired twice");
    assert_eq!(verdict(ModelKind::ReentrantFencedMutex, script), "valid");
    let without_token = "0 invoke acquire\n0 ok acquire";
    assert_eq!(
        verdict(ModelKind::FencedMutex, without_token),
        r#"line 2: `acquire` returns a token such as `5` or `{"fence": 5}`, not `null` (hint: --model owner-mutex)"#
    );
}

/// Each subset of the 30 clients may have held the lock for a moment. The search must not try all subsets.
#[test]
fn many_unknown_outcomes_do_not_hide_a_violation() {
    let operation = |process: u32, outcome: &str, f: &str, client: u32, fence: u32| {
        let value = format!("{{:client {client}, :fence {fence}}}");
        format!("{process} invoke {f} {value}\n{process} {outcome} {f} {value}\n")
    };
    let mut script = String::new();
    for client in 1..=30 {
        script += &operation(client, "info", "acquire", client, 0);
        script += &operation(100 + client, "info", "release", client, 0);
    }
    for client in 1..=30 {
        script += &operation(200 + client, "ok", "acquire", client, client);
        script += &operation(200 + client, "ok", "release", client, 0);
    }
    // The counterexample is too long for an explanation with a more exact name.
    for (fence, expected) in [(31, "valid"), (30, "non-linearizable")] {
        let script = script.clone() + &operation(0, "ok", "acquire", 0, fence);
        assert_eq!(verdict(ModelKind::FencedMutex, &script), expected);
    }
}
