//! Rules of own workloads, and input beyond a limit.

use super::{VALID, check, files};

cases! {
    rule_compares_text_with_number,
        [("server.py", "20 - n", "2000 - n"), VALID];
    #[ignore = "second tier: waits for a cluster"]
    rule_on_pair_of_numbers,
        [("server.py", "15 if", "25 if"), VALID];
    #[ignore = "second tier: waits for a cluster"]
    rule_rounds_large_timestamp,
        [("store.toml", " | int", "")],
        [("store.toml", " | int", ""), ("server.py", "f\"{1732007504013000000 + n}.0000000000\"", "2**70 + n")],
        [("server.py", "f\"{1732007504013000000 + n}.0000000000\"", "2**70 - n"), ("case.txt", "\n0\n", "\n1\n")];
    response_without_end,
        [("server.py", "\"Transfer-Encoding\", \"chunked\"", "\"Content-Length\", 200 << 20")];
}

#[test]
#[ignore = "second tier: waits for a cluster"]
fn an_endless_status_and_a_response_of_many_objects_end_a_run() {
    let status = "[status]\nask.command = ['yes']\nterm = 'answer.term'\n[node]";
    check("response_without_end", &[("store.toml", "[node]", status)]);
    let objects = "web.serve(sys.argv[1], lambda *_: (200, str([{}] * 100_001)))\ndef answer";
    check("response_without_end", &[("server.py", "def answer", objects)]);
}

#[test]
fn a_description_beyond_a_limit_is_refused_in_one_short_line() {
    let numbered =
        |count: usize, line: &str| String::from_iter((0..count).map(|n| line.replace('#', &n.to_string())));
    for (old, new, expected) in [
        ("result | length", "1+".repeat(30_000) + "1", "exceeds the limit of 250 operators"),
        ("operations.take = {}", numbered(5001, "operations.f# = {}\n"), "more than 5000 entries"),
        ("[node]", numbered(51, "[kinds.k#]\ncount = 1\n") + "[node]", "more than 50 kinds"),
        ("[node]", format!("[kinds.a]\ncount = [{}]\n[node]", numbered(5000, "1#, ")), "from 1 to 1000"),
        ("[node]", format!("{} = 1\n[node]", "x".repeat(50_000)), "unknown field"),
        ("[node]", numbered(1 << 19, "  \n") + "[node]", "more than 1 MiB"),
    ] {
        let folder = files("response-without-end");
        folder.edit("store.toml", old, &new);
        let ended = folder.end("run --system store.toml --nodes 1 --faults none --dry-run");
        let is_short = ended.err.lines().count() == 1 && ended.err.len() < 1200;
        assert!(ended.code == 254 && ended.err.contains(expected) && is_short, "{ended}");
    }
}
