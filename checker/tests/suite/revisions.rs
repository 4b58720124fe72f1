//! Histories of etcd's API. Each anomaly is one small change of a valid history.

use rafture_checker::check::{Limits, Outcome, Question, ShapeError, check};
use rafture_checker::history::Reader;
use rafture_checker::{ModelKind, Verdict};

/// Each line is `F REQUEST -> RESPONSE`, and one operation ends before the next begins. The response `?` is an unknown outcome.
/// `@5` is a header with revision 5, and `ALL` is a range of all keys.
fn checked(lines: &str) -> Result<Outcome, ShapeError> {
    let mut text = lines.replace("ALL", r#""key":"a","range_end":"z""#);
    for revision in 1..10 {
        text = text.replace(&format!("@{revision}"), &format!(r#""header":{{"revision":{revision}}}"#));
    }
    let mut reader = Reader::new(None);
    for (process, line) in text.trim().lines().enumerate() {
        let (f, rest) = line.split_once(' ').expect("a function");
        let (request, response) = rest.split_once(" -> ").expect("a response");
        for (kind, value) in
            [("invoke", request), if response == "?" { ("info", request) } else { ("ok", response) }]
        {
            let event = format!(r#"{{"process":{process},"type":"{kind}","f":"{f}","value":{value}}}"#);
            reader.feed((event + "\n").as_bytes()).expect(line);
        }
    }
    check(&reader.finish().expect("a history").history, &Question::strongest(ModelKind::Etcd), &Limits::NONE)
}

/// Each change is a text of `valid`, its replacement, and the anomaly; `""` if the history stays valid.
fn check_changes(valid: &str, changes: &[(&str, &str, &str)]) {
    assert_eq!(checked(valid).map(|outcome| (outcome.verdict, outcome.failure)), Ok((Verdict::Valid, None)));
    for (old, new, anomaly) in changes {
        assert_eq!(valid.matches(old).count(), 1, "{old}");
        let failure = checked(&valid.replace(old, new)).expect(new).failure;
        let name = failure.as_ref().map_or("", |failure| failure.anomaly.name());
        assert_eq!(name, *anomaly, "{old} → {new}: {failure:?}");
        assert!(failure.iter().all(|failure| failure.operations.len() <= 4), "{failure:?}");
    }
}

const STORE: &str = r#"
kv-put {"key":"a","value":"1"} -> {@2}
kv-put {"key":"b","value":"2"} -> {@3}
kv-txn {"compare":[{"key":"a","target":2,"mod_revision":2}],"success":[{"request_put":{"key":"a","value":"3"}},{"request_range":{"key":"a"}}]} -> {@4,"succeeded":true,"responses":[{"response_put":{}},{"response_range":{"count":1,"kvs":[["a","3",4,2,2,0]]}}]}
member-range {"key":"c","serializable":true} -> {@1}
kv-range {ALL,"limit":1,"sort_order":1,"sort_target":3} -> {@4,"count":2,"more":true,"kvs":[["b","2",3,3,1,0]]}
kv-compact {"revision":3} -> {@4}
kv-txn {"success":[{"request_range":{"key":"a","revision":2}},{"request_put":{"key":"b","value":"4"}}]} -> {"error":"compacted"}
kv-range {"key":"a","revision":3} -> {@4,"count":1,"kvs":[["a","1",2,2,1,0]]}
kv-range {"key":"a","revision":5} -> {"error":"future revision"}
kv-put {"key":"c","ignore_value":true} -> {"error":"key not found"}
kv-delete {ALL} -> {@5,"deleted":2}
member-hashes {} -> {"revision":5,"members":[{"node":"n1","revision":5,"hash":7,"compact_revision":3},{"node":"n2","revision":5,"compact_revision":3,"hash":7}]}
"#;

#[test]
fn without_a_sort_order_etcd_sorts_only_the_keys_that_it_has_read() {
    let history = r#"
kv-put {"key":"c","value":"1"} -> {@2}
kv-put {"key":"b","value":"2"} -> {@3}
kv-put {"key":"a","value":"3"} -> {@4}
kv-range {ALL,"limit":1,"sort_target":3} -> {@4,"count":3,"more":true,"kvs":[["b","2",3,3,1,0]]}
"#;
    let changes = [
        (r#""limit":1"#, r#""limit":1,"sort_order":1"#, "wrong response"),
        (r#"["b","2",3,3,1,0]"#, r#"["a","3",4,4,1,0]"#, "wrong response"),
        (r#"["b","2",3,3,1,0]"#, r#"["c","1",2,2,1,0]"#, ""),
    ];
    check_changes(history, &changes);
}

#[test]
fn responses_must_fit_one_store_and_real_time() {
    let changes = [
        (r#"["b","2",3,3,1,0]"#, r#"["b","4",3,3,1,0]"#, "rejected write took effect"),
        (r#"["b","2",3,3,1,0]"#, r#"["b","2",4,4,1,0]"#, "write at a higher revision"),
        (r#"["b","2",3,3,1,0]"#, r#"["b","2",2,2,1,0]"#, "write at a lower revision"),
        (r#"["b","2",3,3,1,0]"#, r#"["b","9",4,3,2,0]"#, "phantom change"),
        (r#"["b","2",3,3,1,0]"#, r#"["b","2",3,3,2,0]"#, "wrong response"),
        ("{@5,", "{@4,", "revision went back"),
        (r#","serializable":true"#, "", "stale read"),
        (r#""mod_revision":2"#, r#""mod_revision":1"#, "wrong response"),
        (r#""sort_order":1"#, r#""sort_order":2"#, "wrong response"),
        (r#""more":true,"#, "", "wrong response"),
        (r#""deleted":2"#, r#""deleted":1"#, "wrong response"),
        (r#"compact {"revision":3}"#, r#"compact {"revision":4}"#, "wrong response"),
        (r#"compact {"revision":3}"#, r#"compact {"revision":2}"#, "wrong error"),
        (r#"compact {"revision":3} -> {@4}"#, r#"compact {"revision":4} -> ?"#, ""),
        (r#""a","revision":5"#, r#""a","revision":4"#, "wrong error"),
        (r#""c","ignore_value""#, r#""a","ignore_value""#, "wrong error"),
        (r#"3,"hash":7"#, r#"3,"hash":8"#, "hash mismatch"),
        (r#"3,"hash":7"#, r#"-1,"hash":8"#, ""),
        (r#""n2","revision":5"#, r#""n2","revision":4"#, "stale read"),
    ];
    check_changes(STORE, &changes);
}

#[test]
fn a_violation_is_explained_in_the_words_of_etcd() {
    let failure = checked(&STORE.replace(r#"["b","2",3"#, r#"["b","2",4"#))
        .expect("a history")
        .failure
        .expect("a failure");
    let expected = "`Range [a, z)` of client 4 in line 10 returned b = \"2\" (mod_revision 4, create_revision 3, version 1), \
        but that write made revision 3: `Put b = 2 → revision 3` of client 1 in line 4";
    assert_eq!(failure.sentence, expected);
}

#[test]
fn a_write_with_an_unknown_outcome_takes_effect_once_or_never() {
    let valid = r#"
kv-put {"key":"a","value":"1"} -> {@2}
kv-put {"key":"b","value":"2"} -> ?
kv-range {"key":"b"} -> {@3,"count":1,"kvs":[["b","2",3,3,1,0]]}
kv-delete {"key":"a"} -> ?
kv-put {"key":"c","value":"3"} -> {@5}
kv-range {ALL} -> {@5,"count":2,"kvs":[["b","2",3,3,1,0],["c","3",5,5,1,0]]}
"#;
    let changes = [
        ("5,1,0]]}", "5,1,0]]}\nkv-range {ALL,\"count_only\":true} -> {@5,\"count\":3}", "wrong response"),
        (r#"delete {"key":"a"}"#, r#"delete {"key":"d"}"#, "wrong response"),
        (r#"3,3,1,0],"#, r#"4,3,2,0],"#, "write at a higher revision"),
        (r#"2,"kvs":["#, r#"3,"kvs":[["a","1",2,2,1,0],"#, ""),
        (r#""1"} -> {@2}"#, "\"1\"} -> {@2}\nkv-range {\"key\":\"d\"} -> {@3}", "phantom change"),
    ];
    check_changes(valid, &changes);
    let figures = checked(valid).expect("a history").figures;
    assert_eq!((figures["settled_writes"], figures["partly_checked_responses"]), (1, 1));
    let blind = "kv-put {\"key\":\"a\",\"value\":\"1\"} -> ?\nkv-range {ALL} -> {@2}";
    assert_eq!(checked(blind).expect("a history").verdict, Verdict::Unknown);
}

#[test]
fn each_guarantee_of_a_watch_is_checked() {
    const PUT: &str = r#"{@5,"events":[{"kv":["a","1",2,2,1,0]}]}"#;
    const DELETE: &str = r#"{"type":1,"kv":["b","",4,0,0,0]},"#;
    let valid = r#"
kv-put {"key":"a","value":"1"} -> {@2}
kv-put {"key":"b","value":"2"} -> {@3}
kv-delete {ALL} -> {@4,"deleted":2}
kv-put {"key":"c","value":"3"} -> {@5}
watch-stream {"stream":1,"requests":[{"create_request":{ALL,"start_revision":2}},{"progress_request":{}}]} -> {"responses":[{@5,"created":true},{@5,"events":[{"kv":["a","1",2,2,1,0]}]}]}
kv-compact {"revision":1} -> {@5}
watch-stream {"stream":1} -> {"responses":[{@5,"events":[{"kv":["b","2",3,3,1,0]},{"type":1,"kv":["a","",4,0,0,0],"prev_kv":["a","1",2,2,1,0]},{"type":1,"kv":["b","",4,0,0,0]},{"kv":["c","3",5,5,1,0]}]},{@5,"watch_id":-1}]}
watch-stream {"stream":2,"requests":[{"create_request":{"key":"a","start_revision":6}}]} -> {"responses":[{@5,"created":true},{@5}]}
"#;
    let changes: [(&str, &str, &str); _] = [
        (PUT, &format!("{PUT},{PUT}"), "watch not unique"),
        (PUT, &format!(r#"{{@5,"events":[{{"kv":["b","2",3,3,1,0]}}]}},{PUT}"#), "watch not ordered"),
        (PUT, &format!(r#"{PUT},{{@3,"watch_id":-1}}"#), "watch not bookmarkable"),
        (PUT, "{@1}", "watch not reliable"),
        (DELETE, "", "watch not reliable"),
        (r#",{"kv":["c","3",5,5,1,0]}"#, "", "watch not reliable"),
        (&format!(",{DELETE}"), &format!(r#"]}},{{@5,"events":[{DELETE}"#), "watch not atomic"),
        (r#""start_revision":2"#, r#""start_revision":3"#, "watch event before the start revision"),
        (r#""start_revision":2"#, r#""start_revision":0"#, ""),
        (r#""start_revision":2"#, r#""start_revision":2,"filters":[1]"#, "watch event not requested"),
        (r#""start_revision":2"#, r#""start_revision":2,"prev_kv":true"#, "watch event with wrong prev_kv"),
        (r#""prev_kv":["a","1""#, r#""prev_kv":["a","0""#, "watch event with wrong prev_kv"),
        (r#"["c","3",5,5,1,0]"#, r#"["c","3",5,2,1,0]"#, "wrong response"),
        (r#""start_revision":6"#, r#""start_revision":7"#, "watch progress before the start revision"),
        ("{@5}]", r#"{"canceled":true,"compact_revision":7}]"#, "wrong error"),
    ];
    check_changes(valid, &changes);
    for (compacted, anomaly) in
        [(4, "watch not reliable at a compaction"), (5, "watch not reliable below a compaction")]
    {
        check_changes(
            &valid.replace(r#"{"revision":1}"#, &format!(r#"{{"revision":{compacted}}}"#)),
            &[(DELETE, "", anomaly)],
        );
    }
}

#[test]
fn leases_and_roles_hold_from_their_grant_to_their_end() {
    let valid = r#"
lease-grant {"id":7,"ttl":100} -> {@1}
kv-put {"key":"a","value":"1","lease":7} -> {@2}
lease-revoke {"id":7} -> {@3}
kv-range {ALL} -> {@3}
kv-put {"key":"a","value":"2","lease":7} -> {"error":"lease not found"}
auth-enable {} -> {}
role-grant {"user":"bob","role":"r",ALL} -> {}
kv-range {"key":"b","user":"bob"} -> {@4}
role-delete {"role":"r"} -> {}
kv-range {"key":"c","user":"bob"} -> {"error":"permission denied"}
"#;
    let changes = [
        (r#"{"id":7} -> {@3}"#, r#"{"id":7} -> {@2}"#, "wrong response"),
        (r#"{"id":7} -> {@3}"#, r#"{"id":7} -> ?"#, ""),
        ("{ALL} -> {@3}", r#"{ALL} -> {@3,"count":1,"kvs":[["a","1",2,2,1,7]]}"#, "wrong response"),
        (r#"{"error":"lease not found"}"#, "{@4}", "wrong response"),
        ("{@2}", r#"{"error":"lease not found"}"#, "wrong error"),
        ("{@4}", r#"{"error":"permission denied"}"#, "wrong permission"),
        (r#"{"error":"permission denied"}"#, "{@4}", "wrong permission"),
    ];
    check_changes(valid, &changes);
}

#[test]
fn what_is_not_understood_is_named() {
    for (line, expected) in [
        (r#"kv-range {"key":"a","limti":1} -> {@1}"#, "the field `limti` is unknown"),
        (r#"kv-range {"key":"a","limit":"1"} -> {@1}"#, "`limit` is not an integer"),
        (r#"kv-range {"key":"a"} -> {}"#, "no `header.revision`"),
        (r#"kv-range {"key":"a"} -> {"error":"timeout"}"#, "unknown error `timeout`"),
    ] {
        let error = checked(line).expect_err(line);
        assert!(error.message.contains(expected) && error.line == Some(2), "{error}");
    }
}
